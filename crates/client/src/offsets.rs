//! Offsets of partitions: of logs (ListOffsets, from leaders) and of groups (OffsetFetch, OffsetCommit, from the
//! coordinator). Used by consumers and by the admin client.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use ottla_protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_protocol::messages::offset_fetch_request::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use ottla_protocol::{ErrorCode, Uuid};

use crate::TopicPartition;
use crate::cluster::{Cluster, Lane, Topics};
use crate::config::IsolationLevel;
use crate::connection::Connection;
use crate::consumer::OffsetAndMetadata;
use crate::coordinator::Coordinator;
use crate::error::{Error, check};
use crate::topic_partition::{ByTopic, by_topic};

/// The last version of OffsetCommit and OffsetFetch with topic names; later ones have only ids (KIP-848).
const LAST_VERSION_WITH_NAMES: i16 = 9;
/// The first version of OffsetFetch for several groups.
const FIRST_VERSION_WITH_GROUPS: i16 = 8;

/// The result of ListOffsets for a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FoundOffset {
    /// The offset; -1 when there is none, as for a timestamp after the last record.
    pub offset: i64,
    /// Timestamp of that record; -1 for the start and the end of the log.
    pub timestamp_ms: i64,
    /// Epoch of that record's batch; -1 when unknown.
    pub leader_epoch: i32,
}

/// A partition with the timestamp to look for and the known leader epoch.
type Asked<'a> = (&'a TopicPartition, (i64, i32));

/// Sends ListOffsets with (special) timestamps to the leaders, one request each.
///
/// Special timestamps: -1 latest, -2 earliest, -3 that of the largest timestamp.
pub(crate) async fn list_offsets(
    cluster: &Cluster,
    wanted: &BTreeMap<TopicPartition, i64>,
    isolation: IsolationLevel,
) -> BTreeMap<TopicPartition, Result<FoundOffset, Error>> {
    let view = cluster.view();
    let mut found = BTreeMap::new();
    let mut leaders: BTreeMap<i32, Vec<Asked<'_>>> = BTreeMap::new();
    for (tp, timestamp) in wanted {
        match view.leader(&tp.topic, tp.partition) {
            Some((leader, epoch)) => leaders.entry(leader).or_default().push((tp, (*timestamp, epoch))),
            None => {
                cluster.use_topic(&tp.topic);
                cluster.mark_stale();
                found.insert(tp.clone(), Err(leader_unknown(tp)));
            }
        }
    }
    for (leader, partitions) in leaders {
        match ask_leader(cluster, leader, &partitions, isolation).await {
            Ok(answers) => found.extend(answers),
            Err(e) => {
                cluster.mark_stale();
                found.extend(partitions.iter().map(|(tp, _)| ((*tp).clone(), Err(e.clone()))));
            }
        }
    }
    found
}

pub(crate) fn leader_unknown(tp: &TopicPartition) -> Error {
    Error::broker(tp.to_string(), ErrorCode::LeaderNotAvailable.code(), None)
}

async fn ask_leader(
    cluster: &Cluster,
    leader: i32,
    partitions: &[Asked<'_>],
    isolation: IsolationLevel,
) -> Result<BTreeMap<TopicPartition, Result<FoundOffset, Error>>, Error> {
    let connection = cluster.broker(Lane::General, leader).await?;
    let topics = by_topic(partitions.iter().copied()).into_iter().map(|(name, list)| ListOffsetsTopic {
        name,
        partitions: list
            .into_iter()
            .map(|(partition_index, (timestamp, epoch))| ListOffsetsPartition {
                partition_index,
                current_leader_epoch: epoch,
                timestamp,
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    });
    let timeout_ms = i32::try_from(cluster.config().request_timeout.as_millis()).unwrap_or(i32::MAX);
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: isolation.code(),
        topics: topics.collect(),
        timeout_ms,
        ..Default::default()
    };
    let response = connection.send(&request).await?;
    let mut answers = BTreeMap::new();
    for topic in &response.decode()?.topics {
        for p in &topic.partitions {
            let tp = TopicPartition::new(topic.name, p.partition_index);
            let outcome = check(p.error_code, || tp.to_string(), None).map(|()| FoundOffset {
                offset: p.offset,
                timestamp_ms: p.timestamp,
                leader_epoch: p.leader_epoch,
            });
            if outcome.is_err() {
                cluster.mark_stale();
            }
            answers.insert(tp, outcome);
        }
    }
    for (tp, _) in partitions {
        answers.entry((*tp).clone()).or_insert_with(|| Err(leader_unknown(tp)));
    }
    Ok(answers)
}

/// Sends one OffsetFetch request; `None` for all partitions. The result lacks partitions without a committed offset.
pub(crate) async fn fetch_committed(
    coordinator: &Coordinator,
    partitions: Option<&[TopicPartition]>,
    require_stable: bool,
) -> Result<BTreeMap<TopicPartition, OffsetAndMetadata>, Error> {
    fetch_from(coordinator, &coordinator.connection().await?, partitions, require_stable).await
}

/// Fetches the stable offsets from which a consumer resumes. A member of the group asks only a broker that has accepted
/// its membership, because another one may lack the commits of the previous owners.
pub(crate) async fn fetch_stable(
    coordinator: &Coordinator,
    partitions: &[TopicPartition],
    is_member: bool,
) -> Result<BTreeMap<TopicPartition, OffsetAndMetadata>, Error> {
    let connection = coordinator.connection().await?;
    if is_member {
        coordinator.check_accepted(&connection)?;
    }
    fetch_from(coordinator, &connection, Some(partitions), true).await
}

async fn fetch_from(
    coordinator: &Coordinator,
    connection: &Connection,
    partitions: Option<&[TopicPartition]>,
    require_stable: bool,
) -> Result<BTreeMap<TopicPartition, OffsetAndMetadata>, Error> {
    let version = connection.version_at_most::<OffsetFetchRequest<'_>>(LAST_VERSION_WITH_NAMES)?;
    let topics = partitions.map(|list| by_topic(list.iter().map(|tp| (tp, ()))));
    let mut request = committed_request(coordinator.group(), topics.as_ref(), version);
    request.require_stable = require_stable && version >= 7;
    let response = connection.send_at(version, &request, coordinator.request_timeout()).await;
    let response = response.map_err(|e| coordinator.lost(e))?;
    let decoded = response.decode()?;
    let mut committed = Committed::default();
    coordinator.check(decoded.error_code)?;
    for t in &decoded.topics {
        for p in &t.partitions {
            let at = (p.committed_offset, p.committed_leader_epoch);
            committed.take(t.name, p.partition_index, p.error_code, at, p.metadata)?;
        }
    }
    for group in &decoded.groups {
        coordinator.check(group.error_code)?;
        for t in &group.topics {
            for p in &t.partitions {
                let at = (p.committed_offset, p.committed_leader_epoch);
                committed.take(t.name, p.partition_index, p.error_code, at, p.metadata)?;
            }
        }
    }
    Ok(committed.0)
}

fn committed_request<'a>(group_id: &'a str, topics: Option<&ByTopic<'a, ()>>, version: i16) -> OffsetFetchRequest<'a> {
    let indexes = |list: &[(i32, ())]| list.iter().map(|(p, ())| *p).collect();
    if version < FIRST_VERSION_WITH_GROUPS {
        let topic = |(name, list): &(&'a str, Vec<(i32, ())>)| OffsetFetchRequestTopic {
            name,
            partition_indexes: indexes(list),
            ..Default::default()
        };
        let topics = topics.map(|t| t.iter().map(topic).collect());
        return OffsetFetchRequest { group_id, topics, ..Default::default() };
    }
    let topic = |(name, list): &(&'a str, Vec<(i32, ())>)| OffsetFetchRequestTopics {
        name,
        partition_indexes: indexes(list),
        ..Default::default()
    };
    let topics = topics.map(|t| t.iter().map(topic).collect());
    let group = OffsetFetchRequestGroup { group_id, topics, ..Default::default() };
    OffsetFetchRequest { groups: vec![group], ..Default::default() }
}

#[derive(Default)]
struct Committed(BTreeMap<TopicPartition, OffsetAndMetadata>);

impl Committed {
    fn take(
        &mut self,
        topic: &str,
        partition: i32,
        code: i16,
        (offset, leader_epoch): (i64, i32),
        note: Option<&str>,
    ) -> Result<(), Error> {
        let tp = TopicPartition::new(topic, partition);
        check(code, || tp.to_string(), None)?;
        if offset >= 0 {
            let metadata = note.unwrap_or_default().to_owned();
            self.0.insert(tp, OffsetAndMetadata { offset, leader_epoch, metadata });
        }
        Ok(())
    }
}

/// The identity in an OffsetCommit request: a member of a generation, or generation -1 without a member id.
#[derive(Debug, Clone)]
pub(crate) struct Committer {
    pub(crate) generation: i32,
    pub(crate) member_id: String,
    pub(crate) instance_id: Option<String>,
}

impl Committer {
    /// For a consumer that assigned partitions to itself, and for admin clients. The coordinator accepts it while the
    /// group has no members.
    pub(crate) fn outsider() -> Self {
        Self { generation: -1, member_id: String::new(), instance_id: None }
    }
}

/// Commits offsets; retries for `default.api.timeout.ms`.
pub(crate) async fn commit_retrying(
    coordinator: &Coordinator,
    committer: &Committer,
    offsets: &BTreeMap<TopicPartition, OffsetAndMetadata>,
) -> Result<(), Error> {
    coordinator.retrying("committing offsets", || commit(coordinator, committer, offsets)).await
}

/// Sends one OffsetCommit request.
pub(crate) async fn commit(
    coordinator: &Coordinator,
    committer: &Committer,
    offsets: &BTreeMap<TopicPartition, OffsetAndMetadata>,
) -> Result<(), Error> {
    if offsets.is_empty() {
        return Ok(());
    }
    let connection = coordinator.connection().await?;
    let (topics, has_ids) = by_topic_id(coordinator, offsets);
    let most = if has_ids { i16::MAX } else { LAST_VERSION_WITH_NAMES };
    let version = connection.version_at_most::<OffsetCommitRequest<'_>>(most)?;
    coordinator.commits_by_name.fetch_or(has_ids && version <= LAST_VERSION_WITH_NAMES, Ordering::Relaxed);
    let topics = topics.into_iter().map(|((name, topic_id), list)| OffsetCommitRequestTopic {
        name,
        topic_id,
        partitions: list
            .into_iter()
            .map(|(partition_index, o)| OffsetCommitRequestPartition {
                partition_index,
                committed_offset: o.offset,
                committed_leader_epoch: o.leader_epoch,
                committed_metadata: Some(&o.metadata),
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    });
    let request = OffsetCommitRequest {
        group_id: coordinator.group(),
        generation_id_or_member_epoch: committer.generation,
        member_id: &committer.member_id,
        group_instance_id: committer.instance_id.as_deref(),
        topics: topics.collect(),
        ..Default::default()
    };
    let response = connection.send_at(version, &request, coordinator.request_timeout()).await;
    let response = response.map_err(|e| coordinator.lost(e))?;
    for t in &response.decode()?.topics {
        if t.partitions.iter().any(|p| p.error_code == ErrorCode::UnknownTopicId.code())
            && let Some(sent) = request.topics.iter().find(|sent| sent.topic_id == t.topic_id)
        {
            Box::pin(check_recreated(coordinator, sent.name, sent.topic_id)).await?;
            continue;
        }
        for p in &t.partitions {
            if p.error_code == ErrorCode::TopicAuthorizationFailed.code() {
                let sent = request.topics.iter().find(|sent| sent.topic_id == t.topic_id);
                let name = if t.name.is_empty() { sent.map_or("", |sent| sent.name) } else { t.name };
                coordinator.check_with(p.error_code, Some(&format!("committing requires Read on the topic {name}")))?;
            }
            coordinator.check(p.error_code)?;
        }
    }
    Ok(())
}

type ByTopicId<'a> = BTreeMap<(&'a str, Uuid), Vec<(i32, &'a OffsetAndMetadata)>>;

/// Groups offsets by topic name and ID, and returns whether the IDs are known.
pub(crate) fn by_topic_id<'a>(
    coordinator: &Coordinator,
    offsets: &'a BTreeMap<TopicPartition, OffsetAndMetadata>,
) -> (ByTopicId<'a>, bool) {
    let (mut topics, ids) = (ByTopicId::new(), topic_ids(coordinator, offsets));
    for (index, (tp, offset)) in offsets.iter().enumerate() {
        let topic_id = ids.as_ref().and_then(|ids| ids.get(index)).copied().unwrap_or_default();
        topics.entry((&*tp.topic, topic_id)).or_default().push((tp.partition, offset));
    }
    (topics, ids.is_some())
}

/// The topic ID of each offset. `None` if one is unknown, or if the offsets do not come from a consumer's fetches.
fn topic_ids(coordinator: &Coordinator, offsets: &BTreeMap<TopicPartition, OffsetAndMetadata>) -> Option<Vec<Uuid>> {
    let view = coordinator.cluster().view();
    let read = coordinator.topic_ids.lock();
    let current = |tp: &TopicPartition| view.topic(&tp.topic).map(|topic| topic.id).filter(|id| !id.is_zero());
    if !offsets.keys().any(|tp| read.contains_key(tp)) {
        return None;
    }
    offsets.keys().map(|tp| read.get(tp).copied().or_else(|| current(tp))).collect()
}

/// Succeeds if a topic has another ID now, which makes its old offsets meaningless.
pub(crate) async fn check_recreated(coordinator: &Coordinator, topic: &str, old_id: Uuid) -> Result<(), Error> {
    let cluster = coordinator.cluster();
    cluster.use_topic(topic);
    let view = cluster.refresh(Topics::Used, false).await?;
    // The consumer reacts only to its own refreshes.
    cluster.mark_stale();
    if view.topic(topic).is_none_or(|found| found.id.is_zero() || found.id == old_id) {
        return coordinator.check(ErrorCode::UnknownTopicOrPartition.code());
    }
    tracing::warn!(group = coordinator.group(), topic, "the topic was recreated; not committing its old offsets");
    Ok(())
}
