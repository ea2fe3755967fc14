//! Deletes the remote segments of deleted topics, also after a restart.
//!
//! The evidence is the `RemoveTopicRecord`, which the next metadata snapshot discards. Each broker that replays it
//! therefore keeps the partitions in a file until their segments are gone. The last leader deletes them, and any other
//! broker takes over if that makes no progress.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::log_limit::LogLimit;
use ottla_env::sync::Mutex;
use ottla_env::{fs, random, task, time};
use ottla_metadata::delta::RemovedTopic;
use ottla_metadata::{MetadataDelta, MetadataImage, MetadataPublisher};
use ottla_remote_log::TopicIdPartition;
use ottla_storage::removal::remote::DeleteReason;

use super::metadata::{DELETE_ON_DISABLE, ENABLE, is_set};
use super::problems::{Problem, SLOW};
use super::{RemoteLogError, RemoteLogManager, copy};
use crate::broker_context::BrokerContext;

/// The file in the first log directory. Each line has a topic ID, a topic, a partition and its last leader.
const FILE_NAME: &str = "remote-log-deletions";
/// Most partitions in the file.
const PARTITIONS_MAX: usize = 100_000;
/// A broker takes over after one to two times this period without progress.
const TAKE_OVER_MS: u64 = 60_000;

static FAILED: LogLimit = LogLimit::new();

type LastLeaders = BTreeMap<TopicIdPartition, i32>;

/// Collects the deletions that a node replays while it catches up, before its log directories are open.
#[doc(hidden)]
#[derive(Debug)]
pub struct StartupDeletions(Mutex<Option<LastLeaders>>);

impl Default for StartupDeletions {
    fn default() -> Self {
        Self(Mutex::new(Some(LastLeaders::new())))
    }
}

impl MetadataPublisher for StartupDeletions {
    fn name(&self) -> &str {
        "deleted tiered topics"
    }

    fn publish(&self, delta: &MetadataDelta, _: &Arc<MetadataImage>) {
        if let Some(pending) = &mut *self.0.lock() {
            extend(pending, deleted_partitions(delta));
        }
    }
}

/// The partitions of the tiered topics whose `RemoveTopicRecord` a delta has replayed.
fn deleted_partitions(delta: &MetadataDelta) -> LastLeaders {
    // The second property covers an interrupted deletion after remote storage was disabled.
    let is_tiered = |configs| is_set(configs, ENABLE) || is_set(configs, DELETE_ON_DISABLE);
    let absent = delta.topics().deleted.values().filter(|_| delta.is_snapshot());
    for topic in absent.filter(|topic| is_tiered(delta.base().configs.topic(&topic.name))) {
        tracing::warn!(topic = %topic.name, topic_id = %topic.id,
            "a metadata snapshot lacks a tiered topic; this broker does not delete its remote segments");
    }
    let mut deleted = LastLeaders::new();
    for RemovedTopic { topic, configs } in delta.removed_topics() {
        if is_tiered(Some(configs)) || is_tiered(delta.base().configs.topic(&topic.name)) {
            let id = |partition| TopicIdPartition { topic_id: topic.id, topic: Arc::clone(&topic.name), partition };
            deleted.extend(topic.partitions.iter().map(|(index, p)| (id(*index), p.leader)));
        }
    }
    deleted
}

/// Adds partitions up to [`PARTITIONS_MAX`].
fn extend(pending: &mut LastLeaders, deleted: LastLeaders) {
    let mut skipped = None;
    for (id, leader) in deleted {
        if pending.len() < PARTITIONS_MAX || pending.contains_key(&id) {
            pending.insert(id, leader);
        } else if skipped.replace(id.topic_id) != Some(id.topic_id) {
            tracing::warn!(topic = %id.topic, topic_id = %id.topic_id,
                "too many deletions are pending; this broker does not delete all remote segments of the topic");
        }
    }
}

/// The partitions of deleted topics that may still have remote segments.
#[derive(Debug)]
pub(super) struct DeletedTopics {
    path: PathBuf,
    /// Held while the file is written. `state` is not, because the tasks of all log directories depend on it.
    writing: Mutex<()>,
    state: Mutex<State>,
    /// Differs between brokers, so that one of them takes over first. It is the same for all partitions, so that their
    /// metadata is loaded together.
    take_over_after: Duration,
}

#[derive(Debug)]
struct State {
    last_leaders: BTreeMap<TopicIdPartition, i32>,
    is_saved: bool,
}

impl DeletedTopics {
    /// Reads the file. Segments of partitions whose lines are unreadable are left to the other brokers.
    pub(super) fn load(log_dir: &Path) -> Self {
        let path = log_dir.join(FILE_NAME);
        let bytes = fs::read(&path).unwrap_or_else(|cause| {
            if cause.kind() != ErrorKind::NotFound {
                tracing::warn!(path = %path.display(), %cause, "could not read the pending deletions of remote segments");
            }
            Vec::new()
        });
        let last_leaders = String::from_utf8_lossy(&bytes).lines().filter_map(parse).take(PARTITIONS_MAX).collect();
        let take_over_after = Duration::from_millis(TAKE_OVER_MS + random::below(TAKE_OVER_MS));
        let state = Mutex::new(State { last_leaders, is_saved: true });
        Self { path, writing: Mutex::default(), state, take_over_after }
    }

    /// Records the tiered topics that a delta deletes. Blocks for a sync if there are any.
    pub(super) fn record(&self, delta: &MetadataDelta) {
        self.add(deleted_partitions(delta));
    }

    /// Records the deletions that the node has replayed so far. Blocks for a sync if there are any.
    pub(super) fn adopt(&self, startup: &StartupDeletions) {
        let replayed = startup.0.lock().take();
        self.add(replayed.unwrap_or_default());
    }

    fn add(&self, deleted: LastLeaders) {
        if deleted.is_empty() {
            return;
        }
        let mut state = self.state.lock();
        extend(&mut state.last_leaders, deleted);
        state.is_saved = false;
        drop(state);
        task::blocking_here(|| self.save());
    }

    /// The partitions with their last leaders.
    pub(super) fn pending(&self) -> BTreeMap<TopicIdPartition, i32> {
        self.state.lock().last_leaders.clone()
    }

    /// Forgets a partition.
    pub(super) fn remove(&self, id: &TopicIdPartition) {
        let mut state = self.state.lock();
        state.last_leaders.remove(id);
        state.is_saved = false;
    }

    /// Writes the file if it is out of date. Blocks for a sync.
    pub(super) fn save(&self) {
        let _one_at_a_time = self.writing.lock();
        // Inside `writing`, so that an older list cannot replace a newer one.
        let mut state = self.state.lock();
        if std::mem::replace(&mut state.is_saved, true) {
            return;
        }
        let text = to_text(&state.last_leaders);
        drop(state);
        let Err(cause) = fs::write_atomically(&self.path, text) else { return };
        self.state.lock().is_saved = false;
        if let Some(suppressed) = FAILED.allow("save") {
            tracing::warn!(path = %self.path.display(), %cause, suppressed,
                "could not write the pending deletions of remote segments; retrying");
        }
    }
}

fn to_text(last_leaders: &LastLeaders) -> String {
    let line =
        |(id, leader): (&TopicIdPartition, &i32)| format!("{} {} {} {leader}\n", id.topic_id, id.topic, id.partition);
    last_leaders.iter().map(line).collect()
}

fn parse(line: &str) -> Option<(TopicIdPartition, i32)> {
    let [topic_id, topic, partition, leader] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
    let id =
        TopicIdPartition { topic_id: topic_id.parse().ok()?, topic: topic.into(), partition: partition.parse().ok()? };
    Some((id, leader.parse().ok()?))
}

/// Returns when a partition of a deleted topic has no remote segments.
pub(super) async fn run(context: &BrokerContext, manager: &RemoteLogManager, id: &TopicIdPartition, last_leader: i32) {
    let pause = manager.deleted_topics.take_over_after;
    let is_standby = last_leader != manager.node_id;
    if is_standby {
        time::sleep(pause).await;
    }
    manager.metadata.on_partition_leadership_changes(&[], slice::from_ref(id));
    manager.problems.watch(id, Problem::Metadata, SLOW, manager.metadata.ready(id)).await;
    manager.problems.clear(id);
    let count = || manager.metadata.list_remote_log_segments(id).map_or(0, |segments| segments.len());
    let mut before = usize::MAX;
    while is_standby && (1..before).contains(&count()) {
        before = count();
        time::sleep(pause).await;
    }
    let mut failures = 0;
    while let Err(cause) = delete_all(context, manager, id).await {
        if matches!(cause, RemoteLogError::Kept { .. }) {
            break;
        }
        if let Some(suppressed) = FAILED.allow("delete") {
            tracing::warn!(topic = %id.topic, partition = id.partition, %cause, suppressed,
                "could not delete the remote segments of a deleted topic; retrying");
        }
        time::sleep(copy::retry_pause(&context.config, failures)).await;
        failures += 1;
    }
    manager.metadata.on_stop_partitions(slice::from_ref(id));
    manager.deleted_topics.remove(id);
}

async fn delete_all(
    context: &BrokerContext,
    manager: &RemoteLogManager,
    id: &TopicIdPartition,
) -> Result<(), RemoteLogError> {
    let mut segments = manager.metadata.list_remote_log_segments(id)?;
    // Segments whose deletion has failed come last, so that they do not block the others.
    segments.sort_by_key(|segment| segment.state);
    for segment in segments {
        let limit = || context.dynamic_config.load().remote_log_manager_expiration_thread_pool_size;
        let _slot = manager.expirations.take(limit).await;
        let reason = DeleteReason::TopicDeleted { exists_again: context.image().topics.by_id(id.topic_id).is_some() };
        manager.delete_and_report(&segment, reason).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_metadata::records::{ConfigRecord, PartitionRecord, RemoveTopicRecord, TopicRecord};
    use ottla_protocol::Uuid;

    use super::*;

    #[test]
    fn only_the_record_of_a_deletion_is_evidence() {
        let (topic_id, mut created) = (Uuid([1; 16]), MetadataDelta::new(Arc::default()));
        let (name, value) = ("remote.storage.enable".to_owned(), Some("true".to_owned()));
        created.replay(&TopicRecord { name: "t".to_owned(), topic_id }.into()).unwrap();
        created.replay(&PartitionRecord { topic_id, leader: 2, ..PartitionRecord::default() }.into()).unwrap();
        created.replay(&ConfigRecord { resource_type: 2, resource_name: "t".to_owned(), name, value }.into()).unwrap();
        let (image, dir) = (Arc::new(created.apply(3, 1)), tempfile::tempdir().unwrap());
        let leaders_after_restart = |delta: &MetadataDelta| {
            DeletedTopics::load(dir.path()).record(delta);
            DeletedTopics::load(dir.path()).pending().into_values().collect::<Vec<_>>()
        };
        let mut absent = MetadataDelta::for_snapshot(Arc::clone(&image));
        absent.finish_snapshot();
        assert!(leaders_after_restart(&absent).is_empty());
        let mut deleted = MetadataDelta::new(image);
        deleted.replay(&RemoveTopicRecord { topic_id }.into()).unwrap();
        assert_eq!(leaders_after_restart(&deleted), [2]);
        created.replay(&RemoveTopicRecord { topic_id }.into()).unwrap();
        assert_eq!(deleted_partitions(&created).len(), 1, "a node that catches up merges the records");
    }

    #[test]
    fn pending_deletions_are_bounded() {
        let id = |partition| TopicIdPartition { topic_id: Uuid([1; 16]), topic: "t".into(), partition };
        let mut pending = LastLeaders::new();
        extend(&mut pending, (0..).take(PARTITIONS_MAX + 1).map(|index| (id(index), 1)).collect());
        assert_eq!(pending.len(), PARTITIONS_MAX);
    }
}
