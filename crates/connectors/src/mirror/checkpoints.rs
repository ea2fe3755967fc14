//! [`CheckpointTask`]: translates the offsets of groups, writes them down, and commits them in the target.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::{Admin, ErrorCode, OffsetAndMetadata, TopicPartition};
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{SourceKey, SourceRecord, SourceTask};
use ottla_connect_api::data::Record;
use ottla_connect_api::{DataError, Health, Work};
use ottla_env::time::{self, Instant};
use ottla_schemas::json::Json;

use super::data;
use super::failure::ignore_retriable;
use super::filter::Filter;
use super::groups::{TASK_GROUPS, readable_offsets};
use super::properties as p;
use super::records::{Checkpoint, OffsetSync};
use super::settings::{Job, Settings, Side};
use super::syncs::Pairs;
use super::tail::Tail;
use crate::selection::try_filter;
use crate::warnings;

/// The last checkpoints of a group, by partition of the target.
type Checkpoints = BTreeMap<TopicPartition, Checkpoint>;

/// Translates the offsets of groups, writes them down, and commits them in the target.
#[derive(Debug)]
pub(super) struct CheckpointTask {
    settings: Settings,
    /// The task's groups with their last checkpoints.
    groups: BTreeMap<String, Checkpoints>,
    topics: Filter,
    poll_timeout: Duration,
    emit: Job,
    sync: Job,
    clients: Option<(Admin, Admin)>,
    /// The topic with offset pairs, once it is there.
    syncs: Option<Tail>,
    pairs: BTreeMap<TopicPartition, Pairs>,
    health: Health,
}

impl CheckpointTask {
    pub(super) fn new(config: Config) -> Result<Self, DataError> {
        let settings = Settings::new(config)?;
        let config = &settings.config;
        let groups = config.0.get(TASK_GROUPS).map_or("", String::as_str).split(',').filter(|group| !group.is_empty());
        let poll_timeout = u64::try_from(config.long(&p::POLL_TIMEOUT)?).unwrap_or_default();
        Ok(Self {
            groups: groups.map(|group| (group.to_owned(), Checkpoints::new())).collect(),
            topics: Filter::new(config, &p::TOPICS, &p::TOPICS_EXCLUDE)?,
            poll_timeout: Duration::from_millis(poll_timeout),
            emit: Job::new(settings.interval(&p::EMIT_CHECKPOINTS, &p::EMIT_CHECKPOINTS_INTERVAL)?, Duration::ZERO),
            sync: Job::new(settings.interval(&p::SYNC_GROUPS, &p::SYNC_GROUPS_INTERVAL)?, Duration::ZERO),
            clients: None,
            syncs: None,
            pairs: BTreeMap::new(),
            health: Health::default(),
            settings,
        })
    }

    /// Connects, and reads the checkpoints of earlier tasks.
    async fn clients(&mut self) -> Result<(Admin, Admin), DataError> {
        if let Some(clients) = &self.clients {
            return Ok(clients.clone());
        }
        let source = self.settings.admin(Side::Source, "checkpoint-source-admin").await?;
        let target = self.settings.admin(Side::Target, "checkpoint-target-admin").await?;
        let topic = self.settings.policy.checkpoints(&self.settings.source);
        if let Some(mut tail) = Tail::open(&self.settings, Side::Target, &target, &topic).await? {
            let groups = &mut self.groups;
            tail.read_to_end(|record| {
                let value = record.value.as_deref().unwrap_or_default();
                let read = Checkpoint::read(record.key.as_deref().unwrap_or_default(), value);
                if let Some((checkpoint, group)) =
                    read.and_then(|read| Some((read.clone(), groups.get_mut(&read.group)?)))
                {
                    group.insert(TopicPartition::new(checkpoint.topic.as_str(), checkpoint.partition), checkpoint);
                }
            })
            .await?;
        }
        self.clients = Some((source.clone(), target.clone()));
        Ok((source, target))
    }

    /// Reads the new pairs of offsets.
    async fn read_pairs(&mut self, source: &Admin, target: &Admin) -> Result<(), DataError> {
        if self.syncs.is_none() {
            let (side, topic) = self.settings.offset_syncs()?;
            let admin = if side == Side::Source { source } else { target };
            self.syncs = Tail::open(&self.settings, side, admin, &topic).await?;
        }
        let Some(syncs) = &mut self.syncs else { return Ok(()) };
        let pairs = &mut self.pairs;
        let reading = syncs.read_to_end(|record| {
            let value = record.value.as_deref().unwrap_or_default();
            if let Some(sync) = OffsetSync::read(record.key.as_deref().unwrap_or_default(), value) {
                let partition = TopicPartition::new(sync.topic, sync.partition);
                pairs.entry(partition).or_default().push(sync.upstream, sync.downstream);
            }
        });
        reading.await
    }

    /// The checkpoints that are new since the last call.
    async fn checkpoints(&mut self) -> Result<Vec<SourceRecord>, DataError> {
        let (source, target) = self.clients().await?;
        self.read_pairs(&source, &target).await?;
        let mut found = Vec::new();
        for (group, last) in &self.groups {
            let offsets = readable_offsets(&source, group).await?;
            let offsets = try_filter(&offsets, |(tp, _)| self.topics.selects(&tp.topic))?.into_iter();
            let checkpoints = offsets.filter_map(|(tp, offset)| self.checkpoint(group, tp, offset));
            found.extend(checkpoints.filter(|new| last.get(&partition(new)).is_none_or(|last| is_news(new, last))));
        }
        let records = found.iter().map(|checkpoint| self.record(checkpoint)).collect::<Result<_, _>>()?;
        for checkpoint in found {
            let group = self.groups.entry(checkpoint.group.clone()).or_default();
            group.insert(partition(&checkpoint), checkpoint);
        }
        Ok(records)
    }

    fn checkpoint(&self, group: &str, tp: &TopicPartition, committed: &OffsetAndMetadata) -> Option<Checkpoint> {
        let downstream = self.pairs.get(tp)?.translate(committed.offset)?;
        let policy = &self.settings.policy;
        // The copy of a topic that the target has itself.
        let is_targets = policy.source(&tp.topic) == Some(self.settings.target.as_str());
        let topic = match is_targets {
            true => policy.original(&tp.topic).to_owned(),
            false => policy.remote(&self.settings.source, &tp.topic),
        };
        Some(Checkpoint {
            group: group.to_owned(),
            topic,
            partition: tp.partition,
            upstream: committed.offset,
            downstream,
            metadata: committed.metadata.clone(),
        })
    }

    fn record(&self, checkpoint: &Checkpoint) -> Result<SourceRecord, DataError> {
        let members = [
            ("group", Json::String(checkpoint.group.clone())),
            ("partition", Json::Number(checkpoint.partition.into())),
            ("topic", Json::String(checkpoint.topic.clone())),
        ];
        Ok(SourceRecord {
            source_partition: members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
            source_offset: SourceKey::from([("offset".to_owned(), Json::Number(0.into()))]),
            record: Record {
                topic: self.settings.policy.checkpoints(&self.settings.source),
                partition: Some(0),
                key: data(Some(checkpoint.key()?.into())),
                value: data(Some(checkpoint.value()?.into())),
                timestamp_ms: Some(time::wall_clock_ms()),
                headers: Vec::new(),
            },
        })
    }

    /// Commits the translated offsets of groups without members in the target.
    async fn sync_groups(&mut self) -> Result<(), DataError> {
        let (_, target) = self.clients().await?;
        for (group, checkpoints) in self.groups.iter().filter(|(_, checkpoints)| !checkpoints.is_empty()) {
            if let Err(e) = sync_group(&target, group, checkpoints).await {
                tracing::warn!("the offsets of group {group} cannot be committed in the target cluster: {e}");
                if !e.is_retriable() {
                    warnings::MIRROR_GROUP.report(group);
                }
            }
        }
        Ok(())
    }
}

async fn sync_group(target: &Admin, group: &str, checkpoints: &Checkpoints) -> Result<(), ottla_client::Error> {
    match target.describe_group(group).await {
        Ok(described) if !described.members.is_empty() => return Ok(()),
        Err(e) if e.code() != Some(ErrorCode::GroupIdNotFound) => return Err(e),
        _ => {}
    }
    let committed = target.group_offsets(group).await?;
    let is_ahead = |(tp, checkpoint): &(&TopicPartition, &Checkpoint)| {
        committed.get(tp).is_none_or(|committed| committed.offset < checkpoint.downstream)
    };
    let offset = |checkpoint: &Checkpoint| OffsetAndMetadata {
        offset: checkpoint.downstream,
        leader_epoch: -1,
        metadata: checkpoint.metadata.clone(),
    };
    let offsets = checkpoints.iter().filter(is_ahead).map(|(tp, checkpoint)| (tp.clone(), offset(checkpoint)));
    target.alter_group_offsets(group, &offsets.collect()).await
}

fn partition(checkpoint: &Checkpoint) -> TopicPartition {
    TopicPartition::new(checkpoint.topic.as_str(), checkpoint.partition)
}

/// Whether a group has gone on, or back. A less exact translation of the same offset is no news.
fn is_news(new: &Checkpoint, last: &Checkpoint) -> bool {
    new.upstream < last.upstream || new.downstream > last.downstream
}

impl SourceTask for CheckpointTask {
    fn health(&self) -> Health {
        self.health.clone()
    }

    fn poll(&mut self) -> Work<'_, Result<Vec<SourceRecord>, DataError>> {
        Box::pin(async {
            if self.emit.is_due() {
                let outcome = self.checkpoints().await;
                self.emit.ended(&outcome, "translating group offsets");
                match &outcome {
                    Ok(_) => self.health.working(),
                    Err(failure) => self.health.blocked(failure),
                }
                // A task that has never read an offset sync probably lacks a permission, and must not look healthy.
                return if self.pairs.is_empty() { ignore_retriable(outcome) } else { Ok(outcome.unwrap_or_default()) };
            }
            if self.sync.is_due() {
                let outcome = self.sync_groups().await;
                self.sync.ended(&outcome, "committing group offsets");
            }
            let due = [self.emit.due(), self.sync.due()].into_iter().flatten().min();
            let end = Instant::now() + self.poll_timeout;
            time::sleep_until(due.unwrap_or(end).min(end)).await;
            Ok(Vec::new())
        })
    }
}
