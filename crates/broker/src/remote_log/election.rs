//! Completes a deferred election: a replica whose log ends before its remote segments do continues after them.
//!
//! ```text
//!   remote      ├──────────┼──────────┼──────────┤
//!   local       ├──────┤ or nothing              └ the new leader appends here
//! ```

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use ottla_env::time;
use ottla_metadata::topic_name::REMOTE_LOG_METADATA;
use ottla_remote_log::{IndexType, RemoteLogSegmentMetadata};
use ottla_storage::removal::Reason;
use ottla_storage::{Log, RemoteState, StorageError};

use super::leading::Leading;
use super::lineage::{finished, last_record};
use super::problems::{Problem, SLOW};
use super::{RemoteLogError, copy};
use crate::replica::manager::ReplicaManager;

type Segment = Arc<RemoteLogSegmentMetadata>;

/// Longest wait for the segment metadata if there is other evidence that the log has all copied offsets. Such a
/// replica must not depend on another topic for longer. Any other replica waits without a limit.
const METADATA_TIMEOUT: Duration = Duration::from_secs(15);
/// Time between two checks of whether the wait can end without the metadata.
const RECHECK: Duration = Duration::from_millis(200);

/// Where the new leader appends.
#[derive(Debug, PartialEq, Eq)]
enum Start {
    AtLogEnd,
    After(Segment),
    /// The log is empty, and all segments before this offset were deleted.
    At(i64),
}

/// Retries until the replica leads, or the role ends.
pub(super) async fn run(leading: Leading, replicas: Arc<ReplicaManager>) {
    let Leading { manager, id, context, .. } = &leading;
    let has_copied_offsets = leading.partition.has_copied_offsets();
    // The evidence refers to the previous leader epoch, so it would not count in another election.
    let renewing = async {
        if has_copied_offsets {
            let (replicas, partition, epoch) =
                (Arc::clone(&replicas), Arc::clone(&leading.partition), leading.leader_epoch);
            let start = move || replicas.start_deferred_epoch(&partition, epoch);
            if leading.partition.maintain("start a leader epoch", start).await.is_ok() {
                checkpoint(&leading).await;
            }
        }
    };
    let attempt = || complete(&leading, &replicas, has_copied_offsets);
    let completing = async {
        let mut failures = 0;
        while let Err(cause) = manager.problems.watch(id, Problem::Election, SLOW, attempt()).await {
            if manager.problems.set(id, Problem::Election, Some(cause.to_string())) {
                tracing::warn!(topic = %id.topic, partition = id.partition, %cause,
                    "the partition is unavailable until its log can continue after the last remote segment; retrying");
            }
            time::sleep(copy::retry_pause(&context.config, failures)).await;
            failures += 1;
        }
        manager.changed.wake();
    };
    let mut stopped = leading.stopped.clone();
    tokio::select! {
        biased;
        _ = stopped.wait_for(|stop| *stop) => {}
        _ = join(renewing, completing) => {}
    }
}

async fn complete(
    leading: &Leading,
    replicas: &Arc<ReplicaManager>,
    has_copied_offsets: bool,
) -> Result<(), RemoteLogError> {
    let Leading { manager, id, partition, .. } = leading;
    if !await_metadata(leading, has_copied_offsets).await {
        return lead(leading, replicas, |_| Ok(())).await;
    }
    let (log, segments) = (partition.log(), manager.metadata.list_remote_log_segments(id)?);
    let local = log.local_log_start_offset()..partition.end_for_election();
    let last_epoch = log.epoch_at(local.end - 1);
    match decide(&local, last_epoch, &segments, &manager.metadata.deleted_offsets(id)?) {
        Start::AtLogEnd => return lead(leading, replicas, |_| Ok(())).await,
        Start::At(offset) => lead(leading, replicas, move |log| log.restart_for_reason(offset, Reason::EMPTY)).await?,
        Start::After(segment) => {
            let leader_epochs = manager.storage.fetch_index(&segment, IndexType::LeaderEpoch).await?;
            let producer_snapshot = manager.storage.fetch_index(&segment, IndexType::ProducerSnapshot).await?;
            let restart = move |log: &Log| {
                let next_offset = segment.end_offset.saturating_add(1);
                log.lead_after_remote_segment(&RemoteState {
                    next_offset,
                    log_start_offset: log.log_start_offset(),
                    leader_epochs: &leader_epochs,
                    producer_snapshot: &producer_snapshot,
                })
            };
            lead(leading, replicas, restart).await?;
        }
    }
    Ok(())
}

async fn lead(
    leading: &Leading,
    replicas: &Arc<ReplicaManager>,
    prepare: impl FnOnce(&Log) -> Result<(), StorageError> + Send + 'static,
) -> Result<(), RemoteLogError> {
    let prepare = |log: &Log| {
        let (previous_start, previous_end_offset) = (log.local_log_start_offset(), log.log_end_offset());
        if log.is_remote() {
            prepare(log)?;
        }
        if (log.local_log_start_offset(), log.log_end_offset()) != (previous_start, previous_end_offset) {
            tracing::warn!(event = "continued_after_remote_segments", topic = %log.topic(), partition = log.partition(),
                previous_end_offset, log_end_offset = log.log_end_offset(),
                "the new leader lacked records, and continues after the last remote segment; records that were not copied are lost");
        }
        Ok(())
    };
    let (replicas, partition, epoch) = (Arc::clone(replicas), Arc::clone(&leading.partition), leading.leader_epoch);
    let work = move || replicas.complete_election(&partition, epoch, prepare);
    Ok(leading.partition.maintain("complete an election", work).await?)
}

/// Stores the evidence with which this leader can return after a power failure without the segment metadata.
pub(super) async fn checkpoint(leading: &Leading) {
    // The limit keeps the checkpoints after a failover from queuing ahead of elections.
    let dir = Arc::clone(leading.partition.log().dir());
    let _slot = leading.manager.checkpoints.take(dir.path(), || leading.copiers()).await;
    let log = leading.partition.log();
    if log.latest_epoch() == Some(leading.leader_epoch)
        && let Err(cause) =
            leading.partition.maintain("checkpoint a leader epoch", move || log.checkpoint_leader_epoch()).await
    {
        tracing::debug!(topic = %leading.id.topic, partition = leading.id.partition, %cause,
            "could not checkpoint the leader epoch");
    }
}

/// Waits for the segment metadata. Returns false if the replica leads without it.
async fn await_metadata(leading: &Leading, has_copied_offsets: bool) -> bool {
    let Leading { manager, id, partition, context, .. } = leading;
    let began = time::Instant::now();
    while partition.log().is_remote() {
        if time::timeout(RECHECK, manager.metadata.ready(id)).await.is_ok() {
            return true;
        }
        // A cluster may have too few brokers to create the topic. It has copied no segment then.
        if context.image().topics.by_name(REMOTE_LOG_METADATA).is_none() {
            break;
        }
        if began.elapsed() >= METADATA_TIMEOUT && has_copied_offsets {
            let log = partition.log();
            tracing::warn!(topic = %id.topic, partition = id.partition, log_end_offset = log.log_end_offset(),
                "the remote log metadata is unavailable; the new leader continues at the end of its local log");
            break;
        }
    }
    false
}

/// Replaces the `local` records only if remote storage has a longer history that is at least as recent, and each of
/// their offsets is in a finished segment or was deleted. `last_epoch` is that of the last record of the log.
fn decide(local: &Range<i64>, last_epoch: Option<i32>, segments: &[Segment], deleted: &BTreeMap<i32, i64>) -> Start {
    let deleted_to = deleted.values().next_back().map_or(0, |end| end.saturating_add(1));
    let newest_epoch = last_epoch.max(deleted.keys().next_back().copied());
    let stored_to = finished(segments).fold(local.start.max(deleted_to), |to, segment| {
        if segment.start_offset <= to { to.max(segment.end_offset.saturating_add(1)) } else { to }
    });
    match finished(segments).max_by_key(|segment| last_record(segment)) {
        Some(last) if last.end_offset >= local.end && last_record(last).0 >= newest_epoch && stored_to >= local.end => {
            Start::After(Arc::clone(last))
        }
        None if local.is_empty() && last_epoch.is_none() && deleted_to > local.end => Start::At(deleted_to),
        _ => Start::AtLogEnd,
    }
}

#[cfg(test)]
mod tests {
    use super::super::lineage::tests::segment;
    use super::*;

    #[test]
    fn a_log_is_replaced_only_by_a_longer_history_that_covers_it() {
        let segments = [segment(10, 19, &[(1, 10)]), segment(20, 49, &[(1, 20)]), segment(20, 29, &[(2, 20)])];
        let (segments, none) = (segments.map(Arc::new), BTreeMap::new());
        let after = Start::After(Arc::clone(&segments[2]));
        assert_eq!(decide(&(0..0), None, &segments, &none), after, "the most recent history");
        assert_eq!(decide(&(10..15), Some(1), &segments, &none), after);
        assert_eq!(decide(&(30..30), Some(2), &segments, &none), Start::AtLogEnd, "a complete log");
        assert_eq!(decide(&(10..15), Some(3), &segments, &none), Start::AtLogEnd, "more recent local records");
        assert_eq!(decide(&(5..15), Some(1), &segments, &none), Start::AtLogEnd, "the only copy of 5 to 9");
        assert_eq!(decide(&(5..15), Some(1), &segments, &[(1, 9)].into()), after);
        assert_eq!(decide(&(0..0), None, &[], &[(1, 9)].into()), Start::At(10));
        assert_eq!(decide(&(0..0), None, &[], &none), Start::AtLogEnd);
    }
}
