//! [`CheckpointConnector`]: finds the consumer groups to replicate, and divides them among tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_client::{Admin, ErrorCode, OffsetAndMetadata, TopicPartition};
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::Connector;
use ottla_connect_api::{DataError, Work};
use ottla_env::time;

use super::failure::{classify, ignore_retriable};
use super::filter::Filter;
use super::properties as p;
use super::settings::{Job, Settings, Side};
use super::source_connector::TASK_INDEX;
use super::topics;
use crate::selection::try_filter;
use crate::warnings;

/// The groups of a task, in its configuration.
pub(super) const TASK_GROUPS: &str = "task.assigned.groups";

/// Finds the consumer groups to replicate, and divides them among tasks.
#[derive(Debug)]
pub(super) struct CheckpointConnector {
    settings: Settings,
    groups: Filter,
    topics: Filter,
    source: Option<Admin>,
    /// Those of the tasks.
    known: BTreeSet<String>,
    refresh: Job,
}

impl CheckpointConnector {
    pub(super) fn new(config: Config) -> Result<Self, DataError> {
        let settings = Settings::new(config)?;
        Ok(Self {
            groups: Filter::new(&settings.config, &p::GROUPS, &p::GROUPS_EXCLUDE)?,
            topics: Filter::new(&settings.config, &p::TOPICS, &p::TOPICS_EXCLUDE)?,
            source: None,
            known: BTreeSet::new(),
            refresh: Job::new(settings.interval(&p::REFRESH_GROUPS, &p::REFRESH_GROUPS_INTERVAL)?, Duration::ZERO),
            settings,
        })
    }

    fn has_tasks(&self) -> Result<bool, DataError> {
        Ok(self.settings.config.boolean(&p::ENABLED)? && self.settings.config.boolean(&p::EMIT_CHECKPOINTS)?)
    }

    async fn source(&mut self) -> Result<Admin, DataError> {
        if let Some(source) = &self.source {
            return Ok(source.clone());
        }
        let source = self.settings.admin(Side::Source, "checkpoint-source-admin").await?;
        let target = self.settings.admin(Side::Target, "checkpoint-target-admin").await?;
        let topic = self.settings.policy.checkpoints(&self.settings.source);
        let replicas = self.settings.config.int(&p::CHECKPOINTS_REPLICATION_FACTOR)?;
        topics::create_compacted(&target, Side::Target, &topic, replicas).await?;
        self.source = Some(source.clone());
        Ok(source)
    }

    /// Looks for new groups; `true` if the tasks must be divided again.
    async fn refresh_groups(&mut self) -> Result<bool, DataError> {
        let source = self.source().await?;
        let listing = source.group_listing().await.map_err(|e| classify(Side::Source, &e))?;
        let mut wanted = BTreeSet::new();
        if let Some(error) = listing.outage() {
            tracing::warn!(source = self.settings.source, %error, "some groups may not be discovered");
        }
        for group in listing.items {
            // A group that only has offsets has no protocol type.
            let is_consumers = matches!(group.protocol_type.as_str(), "consumer" | "");
            if !is_consumers || !self.groups.selects(&group.id)? {
                continue;
            }
            let offsets = readable_offsets(&source, &group.id).await?;
            if !try_filter(offsets.keys(), |tp| self.topics.selects(&tp.topic))?.is_empty() {
                wanted.insert(group.id);
            }
        }
        if wanted.is_empty() {
            tracing::warn!(
                source = self.settings.source,
                "no tasks: no group that the user may describe matches `groups` and `topics`"
            );
        }
        let is_changed = wanted != self.known;
        self.known = wanted;
        Ok(is_changed)
    }

    fn task(&self, index: usize, groups: &[&str]) -> Config {
        let mut config = self.settings.config.clone();
        config.0.insert(TASK_GROUPS.to_owned(), groups.join(","));
        config.0.insert(TASK_INDEX.to_owned(), index.to_string());
        config
    }
}

/// The offsets of a group; none if the user may not describe it. ListGroups can return such groups.
pub(super) async fn readable_offsets(
    source: &Admin,
    group: &str,
) -> Result<BTreeMap<TopicPartition, OffsetAndMetadata>, DataError> {
    match source.group_offsets(group).await {
        Err(error) if error.code() == Some(ErrorCode::GroupAuthorizationFailed) => {
            tracing::warn!(group, %error, "failed to replicate the offsets of a group");
            warnings::MIRROR_GROUP.report(group);
            Ok(BTreeMap::new())
        }
        offsets => offsets.map_err(|e| classify(Side::Source, &e)),
    }
}

impl Connector for CheckpointConnector {
    fn task_configs(&mut self, max: usize) -> Work<'_, Result<Vec<Config>, DataError>> {
        Box::pin(async move {
            if !self.has_tasks()? {
                return Ok(Vec::new());
            }
            if self.known.is_empty() {
                let outcome = self.refresh_groups().await;
                self.refresh.ended(&outcome, "discovering groups");
                ignore_retriable(outcome)?;
            }
            let groups: Vec<&str> = self.known.iter().map(String::as_str).collect();
            let tasks = max.min(groups.len());
            let parts = (0..tasks).map(|index| {
                let bound = |index: usize| (index * groups.len()).div_ceil(tasks);
                self.task(index, groups.get(bound(index)..bound(index + 1)).unwrap_or_default())
            });
            Ok(parts.collect())
        })
    }

    fn changed(&mut self) -> Work<'_, ()> {
        Box::pin(async {
            while let Some(due) = self.refresh.due().filter(|_| self.has_tasks().unwrap_or_default()) {
                time::sleep_until(due).await;
                let outcome = self.refresh_groups().await;
                self.refresh.ended(&outcome, "discovering groups");
                // Without tasks, `task_configs` reports the failure in the status of the connector.
                if ignore_retriable(outcome).unwrap_or(self.known.is_empty()) {
                    return;
                }
            }
            std::future::pending().await
        })
    }
}
