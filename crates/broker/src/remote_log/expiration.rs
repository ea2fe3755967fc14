//! Deletes remote segments that `retention.ms` or `retention.bytes` does not keep, whose records were deleted, or that
//! failed copies left. Kafka class: `RemoteLogManager.RLMExpirationTask`.
//!
//! ```text
//!   log start ──────────> log start                                             log end
//!   ├─ expired ─┼─ expired ─┼─ remote ─┼─ remote ─┼─ copied, local too ─┼─ local ─┤
//! ```
//! The log start offset moves first, durably: no offset of the log is without its records. If this leader ends before
//! the segments are deleted, the next one deletes them, because they are below the log start offset.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_env::collections::HashSet;
use ottla_env::log_limit::LogLimit;
use ottla_env::time;
use ottla_protocol::Uuid;
use ottla_remote_log::{RemoteLogSegmentMetadata, RemoteLogSegmentState};
use ottla_storage::{Log, LogConfig};

use super::RemoteLogError;
use super::copy::millis;
use super::leading::Leading;
use super::lineage::Lineage;

type Segment = Arc<RemoteLogSegmentMetadata>;

static FAILED: LogLimit = LogLimit::new();

/// What the decision needs to know of a log.
#[derive(Debug)]
struct Facts {
    lineage: Lineage,
    log_start_offset: i64,
    /// Offset of the last copied record.
    highest_copied: i64,
    /// Bytes of the segments that are not copied.
    only_local_bytes: u64,
    /// `retention.ms`; negative for no limit.
    retention_ms: i64,
    /// `retention.bytes`; negative for no limit.
    retention_bytes: i64,
    now_ms: i64,
}

/// What to do with the remote segments of a partition.
#[derive(Debug, Default, PartialEq, Eq)]
struct Plan {
    /// The new log start offset, if a segment expired.
    log_start_offset: Option<i64>,
    delete: VecDeque<Segment>,
}

/// Deletes segments until the role ends.
pub(super) async fn run(mut leading: Leading) {
    loop {
        if let Err(cause) = expire(&mut leading).await
            && let Some(suppressed) = FAILED.allow("expiration")
        {
            tracing::warn!(topic = %leading.id.topic, partition = leading.id.partition, %cause, suppressed,
                "could not delete remote segments; retrying");
        }
        if leading.ends_within(millis(leading.context.config.remote_log_manager_task_interval_ms)).await {
            return;
        }
    }
}

async fn expire(leading: &mut Leading) -> Result<(), RemoteLogError> {
    let log = leading.log().await?;
    let manager = &leading.manager;
    if log.highest_offset_in_remote_storage() < 0 || log.config().remote.is_some_and(|remote| remote.copy_disable) {
        // No copy has told the log how far remote storage has it.
        manager.follow_copies(&leading.id, &log)?;
    }
    // A copy may finish meanwhile. If the list came first, its segment would look like the rest of a failed copy.
    let copying = manager.copying.lock().clone();
    let facts = facts(&log, &log.config());
    let segments = manager.metadata.list_remote_log_segments(&leading.id)?;
    let plan = plan(&facts, &segments, &copying);
    if let Some(offset) = plan.log_start_offset.filter(|_| leading.is_current()) {
        leading.raise_log_start(offset).await?;
        tracing::info!(topic = %leading.id.topic, partition = leading.id.partition, log_start_offset = offset,
            "remote segments expired; moved the log start offset");
    }
    let dynamic_config = &leading.context.dynamic_config;
    for segment in plan.delete {
        let limit = || dynamic_config.load().remote_log_manager_expiration_thread_pool_size;
        let _slot = manager.expirations.take(limit).await;
        if !leading.is_current() {
            return Ok(());
        }
        leading.delete_segment(&segment).await?;
        tracing::info!(topic = %leading.id.topic, partition = leading.id.partition, segment = %segment.id.id,
            start_offset = segment.start_offset, end_offset = segment.end_offset, "deleted a remote segment");
    }
    Ok(())
}

fn facts(log: &Log, config: &LogConfig) -> Facts {
    let limit = |limit| if config.cleanup_policy.delete { limit } else { -1 };
    Facts {
        lineage: Lineage::of(log),
        log_start_offset: log.log_start_offset(),
        highest_copied: log.highest_offset_in_remote_storage(),
        only_local_bytes: log.only_local_bytes(),
        retention_ms: limit(config.retention_ms),
        retention_bytes: limit(config.retention_bytes),
        now_ms: log.dir().expiration_time(time::wall_clock_ms()),
    }
}

/// Whether a segment is a part of the log.
fn is_live(facts: &Facts, segment: &RemoteLogSegmentMetadata) -> bool {
    segment.state == RemoteLogSegmentState::CopySegmentFinished
        && segment.end_offset >= facts.log_start_offset
        && facts.lineage.contains(segment)
}

/// The size that each segment adds to the log. Two leaders may have copied the same records, which count once.
fn added_bytes(facts: &Facts, segments: &[Segment]) -> Vec<u64> {
    let mut counted_to = facts.log_start_offset;
    let mut added = |segment: &Segment| {
        if !is_live(facts, segment) {
            return 0;
        }
        let next = segment.end_offset + 1;
        let (new, all) = (next - counted_to.max(segment.start_offset), next - segment.start_offset);
        counted_to = counted_to.max(next);
        let number = |n: i64| u64::try_from(n).unwrap_or(0);
        number(i64::from(segment.segment_size_in_bytes)).saturating_mul(number(new)) / number(all).max(1)
    };
    segments.iter().map(&mut added).collect()
}

/// Bytes of a log with its remote segments.
pub(super) fn log_bytes(log: &Log, segments: &[Segment]) -> u64 {
    let facts = facts(log, &log.config());
    facts.only_local_bytes + added_bytes(&facts, segments).iter().sum::<u64>()
}

/// Decides about all segments, which are ordered by start offset. `copying` has those that this process copies now.
fn plan(facts: &Facts, segments: &[Segment], copying: &HashSet<Uuid>) -> Plan {
    let added = added_bytes(facts, segments);
    let total = facts.only_local_bytes + added.iter().sum::<u64>();
    let mut excess = u64::try_from(facts.retention_bytes).map_or(0, |keep| total.saturating_sub(keep));
    let mut plan = Plan::default();
    let mut may_expire = true;
    for (segment, bytes) in segments.iter().zip(added).filter(|(segment, _)| !copying.contains(&segment.id.id)) {
        if !is_live(facts, segment) {
            if is_useless(facts, segment) {
                plan.delete.push_back(Arc::clone(segment));
            }
            continue;
        }
        let age_ms = facts.now_ms.saturating_sub(segment.max_timestamp_ms);
        let by_time = facts.retention_ms >= 0 && age_ms >= facts.retention_ms;
        let by_size = excess > 0 && excess >= bytes;
        may_expire &= by_time || by_size;
        if may_expire {
            excess = excess.saturating_sub(bytes);
            plan.log_start_offset = plan.log_start_offset.max(Some(segment.end_offset + 1));
            plan.delete.push_back(Arc::clone(segment));
        }
    }
    plan
}

/// Whether no reader needs a segment that is not part of the log.
fn is_useless(facts: &Facts, segment: &RemoteLogSegmentMetadata) -> bool {
    let is_before = |epoch: &i32| facts.lineage.first().is_some_and(|(first, _)| *epoch < first);
    match segment.state {
        // An earlier deletion failed.
        RemoteLogSegmentState::DeleteSegmentStarted => true,
        RemoteLogSegmentState::DeleteSegmentFinished => false,
        // Its copy failed, or its leader ended. It may still become complete, so its records must be in another
        // segment.
        RemoteLogSegmentState::CopySegmentStarted => {
            segment.end_offset <= facts.highest_copied || segment.end_offset < facts.log_start_offset
        }
        // After an unclean election the log may have none of its leader epochs.
        RemoteLogSegmentState::CopySegmentFinished => {
            segment.end_offset < facts.log_start_offset || segment.segment_leader_epochs.keys().all(is_before)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::lineage::tests::{lineage, segment};
    use super::*;

    /// Three segments of ten records of epoch 1, and ten local records.
    fn segments() -> Vec<Segment> {
        (0..3).map(|n| Arc::new(segment(n * 10, n * 10 + 9, &[(1, n * 10)]))).collect()
    }

    fn facts() -> Facts {
        Facts {
            lineage: lineage(&[(1, 0)], 40),
            log_start_offset: 0,
            highest_copied: 29,
            only_local_bytes: 100,
            retention_ms: -1,
            retention_bytes: -1,
            now_ms: 100,
        }
    }

    /// The new log start offset, and the start offsets of deleted segments.
    fn planned(facts: &Facts, segments: &[Segment]) -> (Option<i64>, Vec<i64>) {
        let plan = plan(facts, segments, &HashSet::default());
        (plan.log_start_offset, plan.delete.iter().map(|segment| segment.start_offset).collect())
    }

    #[test]
    fn segments_expire_in_order_by_time_and_by_the_size_of_the_whole_log() {
        let (s, by_time) = (segments(), |retention_ms| Facts { retention_ms, ..facts() });
        assert_eq!(planned(&facts(), &s), (None, vec![]));
        assert_eq!(planned(&by_time(81), &s), (Some(20), vec![0, 10]), "timestamps are 9, 19 and 29");
        assert_eq!(planned(&by_time(0), &s), (Some(30), vec![0, 10, 20]));
        let by_size = |retention_bytes| Facts { retention_bytes, ..facts() };
        assert_eq!(planned(&by_size(301), &s), (None, vec![]), "only whole segments of excess");
        assert_eq!(planned(&by_size(300), &s), (Some(10), vec![0]));
        assert_eq!(planned(&by_size(0), &s), (Some(30), vec![0, 10, 20]), "local segments stay until they are copied");
        let mut late = segments();
        late[0] = Arc::new(RemoteLogSegmentMetadata { max_timestamp_ms: 99, ..segment(0, 9, &[(1, 0)]) });
        assert_eq!(planned(&by_time(50), &late), (None, vec![]), "an old segment waits for the one before");
    }

    #[test]
    fn records_that_two_leaders_copied_count_once() {
        let mut s = segments();
        s.insert(1, Arc::new(segment(0, 9, &[(1, 0)])));
        s.push(Arc::new(segment(25, 34, &[(1, 25)])));
        let by_size = |retention_bytes| Facts { retention_bytes, ..facts() };
        assert_eq!(planned(&by_size(450), &s), (None, vec![]), "35 records in remote storage, and ten local ones");
        assert_eq!(planned(&by_size(350), &s), (Some(10), vec![0]));
        let next = Facts { log_start_offset: 10, lineage: lineage(&[(1, 10)], 40), ..by_size(350) };
        assert_eq!(planned(&next, &s[1..]), (None, vec![0]), "the other copy");
    }

    #[test]
    fn what_nobody_can_read_is_deleted() {
        let with = |state, segment| Arc::new(RemoteLogSegmentMetadata { state, ..segment });
        let mut s = segments();
        s.push(with(RemoteLogSegmentState::CopySegmentStarted, segment(20, 29, &[(1, 20)])));
        s.push(with(RemoteLogSegmentState::CopySegmentStarted, segment(30, 39, &[(1, 30)])));
        s.push(with(RemoteLogSegmentState::DeleteSegmentStarted, segment(31, 35, &[(1, 31)])));
        s.push(Arc::new(segment(32, 50, &[(0, 32)])));
        assert_eq!(planned(&facts(), &s), (None, vec![20, 31, 32]), "the copy from 30 on may still be finished");
        let deleted = Facts { log_start_offset: 15, lineage: lineage(&[(1, 15)], 40), ..facts() };
        assert_eq!(planned(&deleted, &segments()), (None, vec![0]), "DeleteRecords before 15");
        let copying = HashSet::from_iter(s.iter().map(|segment| segment.id.id));
        assert_eq!(plan(&facts(), &s, &copying), Plan::default());
    }
}
