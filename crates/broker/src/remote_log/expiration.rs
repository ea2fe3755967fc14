//! Deletes remote segments that `retention.ms` or `retention.bytes` does not keep, whose records were deleted, or that
//! failed copies left. Kafka class: `RemoteLogManager.RLMExpirationTask`.
//!
//! ```text
//!   log start ──────────> log start                                             log end
//!   ├─ expired ─┼─ expired ─┼─ remote ─┼─ remote ─┼─ copied, local too ─┼─ local ─┤
//! ```
//! The log start offset moves first, durably: no offset of the log is without its records. If this leader ends before
//! the segments are deleted, the next one deletes them, because they are below the log start offset.

use std::ops::Range;
use std::sync::Arc;

use ottla_env::collections::HashSet;
use ottla_env::log_limit::LogLimit;
use ottla_env::time;
use ottla_protocol::Uuid;
use ottla_remote_log::{RemoteLogSegmentMetadata, RemoteLogSegmentState};
use ottla_storage::removal::remote::{self, DeleteReason, LogStartReason, Retention};
use ottla_storage::{ClosedSegment, Log, LogConfig};

use super::RemoteLogError;
use super::copy::millis;
use super::leading::Leading;
use super::lineage::{Lineage, finished};
use super::problems::Problem;
use super::removal::{self, summary};

type Segment = Arc<RemoteLogSegmentMetadata>;

static FAILED: LogLimit = LogLimit::new();

/// What the decision needs to know of a log.
#[derive(Debug)]
struct Facts {
    lineage: Lineage,
    log_start_offset: i64,
    local_log_start_offset: i64,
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
    /// Set if a segment of the log expired.
    log_start: Option<LogStartReason>,
    delete: Vec<(Segment, DeleteReason)>,
    /// Finished segments that are kept although the log does not contain them.
    unknown: Vec<Segment>,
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
    if leading.is_current() {
        leading.restore_log_start(&log).await?;
    }
    // A copy may finish meanwhile. If the list came first, its segment would look like the rest of a failed copy.
    let copying = manager.copying.lock().clone();
    let facts = facts(&log, &log.config());
    let segments = manager.metadata.list_remote_log_segments(&leading.id)?;
    let plan = plan(&facts, &segments, &copying);
    // The log of a follower may be in the middle of a truncation.
    if !leading.is_current() {
        return Ok(());
    }
    report(leading, missing(&facts, &segments), &plan.unknown);
    if let Some(reason) = plan.log_start {
        removal::raise_log_start(&leading.partition, reason).await?;
    }
    let dynamic_config = &leading.context.dynamic_config;
    for (segment, reason) in plan.delete {
        let limit = || dynamic_config.load().remote_log_manager_expiration_thread_pool_size;
        let _slot = manager.expirations.take(limit).await;
        if !leading.is_current() {
            return Ok(());
        }
        manager.delete_and_report(&segment, reason).await?;
    }
    manager.problems.set(&leading.id, Problem::Delete, None);
    Ok(())
}

/// Reports where the log and the segment metadata disagree.
fn report(leading: &Leading, missing: Option<Range<i64>>, unknown: &[Segment]) {
    let (problems, id) = (&leading.manager.problems, &leading.id);
    let offsets = missing.map(|range| format!("offsets {} to {}", range.start, range.end - 1));
    if problems.set(id, Problem::MissingSegments, offsets.clone()) {
        tracing::error!(event = "remote_segments_missing", topic = %id.topic, partition = id.partition, range = offsets,
            "records cannot be read, because __remote_log_metadata has no segment for them");
    }
    let bounds = unknown.first().zip(unknown.iter().map(|segment| segment.end_offset).max());
    let offsets = bounds.map(|(first, end)| format!("offsets {} to {end}", first.start_offset));
    if problems.set(id, Problem::UnknownSegments, offsets.clone()) {
        tracing::warn!(event = "remote_segments_unknown", topic = %id.topic, partition = id.partition, range = offsets,
            segments = unknown.len(), "remote segments are not part of the log; keeping them until retention expires them");
    }
}

/// The first offsets of the log that are neither local nor in a finished segment.
fn missing(facts: &Facts, segments: &[Segment]) -> Option<Range<i64>> {
    let start = facts.lineage.copied_to(segments, facts.log_start_offset);
    let next = finished(segments).find(|segment| segment.start_offset > start && facts.lineage.has_begin_of(segment));
    let end = next.map_or(i64::MAX, |segment| segment.start_offset).min(facts.local_log_start_offset);
    (start < end).then_some(start..end)
}

fn facts(log: &Log, config: &LogConfig) -> Facts {
    let limit = |limit| if config.cleanup_policy.delete && config.remote.is_some() { limit } else { -1 };
    Facts {
        lineage: Lineage::of(log),
        log_start_offset: log.log_start_offset(),
        local_log_start_offset: log.local_log_start_offset(),
        only_local_bytes: log.only_local_bytes(),
        retention_ms: limit(config.retention_ms),
        retention_bytes: limit(config.retention_bytes),
        now_ms: log.dir().expiration_time(time::wall_clock_ms()),
    }
}

/// Why a local segment has expired, if it is the oldest of the whole log.
pub(super) fn of_uncopied(log: &Log, closed: &ClosedSegment) -> Option<LogStartReason> {
    let Facts { log_start_offset, retention_ms, retention_bytes, now_ms, .. } = facts(log, &log.config());
    let (end_offset, bytes) = (closed.next_offset - 1, closed.size_bytes);
    let segment = remote::Segment { end_offset, max_timestamp_ms: closed.max_timestamp, state: remote::State::Copying };
    let excess = u64::try_from(retention_bytes).map_or(0, |keep| (bytes + closed.bytes_after).saturating_sub(keep));
    let by_time = LogStartReason::RetentionTime(segment, Retention { retention_ms, now_ms });
    let by_size = LogStartReason::RetentionSize { segment, bytes, excess };
    [by_time, by_size].into_iter().find(|reason| closed.base_offset() <= log_start_offset && reason.offset().is_some())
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
    let retention = Retention { retention_ms: facts.retention_ms, now_ms: facts.now_ms };
    for (segment, bytes) in segments.iter().zip(added).filter(|(segment, _)| !copying.contains(&segment.id.id)) {
        if !is_live(facts, segment) {
            match reason_to_delete(facts, retention, segment, segments) {
                Some(reason) => plan.delete.push((Arc::clone(segment), reason)),
                None => plan.unknown.extend(finished(std::slice::from_ref(segment)).cloned()),
            }
            continue;
        }
        let by_time = LogStartReason::RetentionTime(summary(segment), retention);
        let by_size = LogStartReason::RetentionSize { segment: summary(segment), bytes, excess };
        match [by_time, by_size].into_iter().find_map(|reason| Some((reason, reason.offset()?))) {
            Some((reason, offset)) if may_expire => {
                excess = excess.saturating_sub(bytes);
                if plan.log_start.and_then(LogStartReason::offset) < Some(offset) {
                    plan.log_start = Some(reason);
                }
                plan.delete.push((Arc::clone(segment), DeleteReason::BelowLogStart(offset)));
            }
            _ => may_expire = false,
        }
    }
    plan
}

/// Why a segment that is not part of the log may be deleted. Unknown leader epochs are no reason: this replica may have
/// lost the records.
fn reason_to_delete(facts: &Facts, retention: Retention, segment: &Segment, all: &[Segment]) -> Option<DeleteReason> {
    let permitted = |reason: DeleteReason| reason.permits(&summary(segment)).then_some(reason);
    let certain = [DeleteReason::Resumed, DeleteReason::BelowLogStart(facts.log_start_offset)];
    certain.into_iter().find_map(permitted).or_else(|| {
        if facts.lineage.contains(segment) {
            let copied_to = facts.lineage.copied_to(all, segment.start_offset.max(facts.log_start_offset));
            permitted(DeleteReason::Superseded { copied_to })
        } else {
            // After an unclean election, the log may still need the first records of the segment.
            permitted(DeleteReason::Expired(retention)).filter(|_| !facts.lineage.has_begin_of(segment))
        }
    })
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
            local_log_start_offset: 30,
            only_local_bytes: 100,
            retention_ms: -1,
            retention_bytes: -1,
            now_ms: 100,
        }
    }

    /// The new log start offset, and the start offsets of deleted segments.
    fn planned(facts: &Facts, segments: &[Segment]) -> (Option<i64>, Vec<i64>) {
        let plan = plan(facts, segments, &HashSet::default());
        (
            plan.log_start.and_then(LogStartReason::offset),
            plan.delete.iter().map(|(segment, _)| segment.start_offset).collect(),
        )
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
    fn segments_of_another_history_stay_until_they_expire() {
        let restarted = || Facts { lineage: lineage(&[(5, 0)], 3), local_log_start_offset: 0, ..facts() };
        let kept = Plan { unknown: segments(), ..Plan::default() };
        assert_eq!(plan(&restarted(), &segments(), &HashSet::default()), kept);
        assert_eq!(planned(&Facts { retention_ms: 81, ..restarted() }, &segments()), (None, vec![0, 10]));
    }

    #[test]
    fn an_unfinished_copy_stays_while_no_other_segment_has_its_records() {
        let (mut s, state) = (segments(), RemoteLogSegmentState::CopySegmentStarted);
        assert_eq!(missing(&facts(), &s), None);
        s[1] = Arc::new(RemoteLogSegmentMetadata { state, ..segment(10, 19, &[(1, 10)]) });
        assert_eq!((planned(&facts(), &s), missing(&facts(), &s)), ((None, vec![]), Some(10..20)));
    }

    #[test]
    fn what_nobody_can_read_is_deleted() {
        let with = |state, segment| Arc::new(RemoteLogSegmentMetadata { state, ..segment });
        let mut s = segments();
        s.push(with(RemoteLogSegmentState::CopySegmentStarted, segment(20, 29, &[(1, 20)])));
        s.push(with(RemoteLogSegmentState::CopySegmentStarted, segment(30, 39, &[(1, 30)])));
        s.push(with(RemoteLogSegmentState::DeleteSegmentStarted, segment(31, 35, &[(1, 31)])));
        s.push(Arc::new(segment(32, 50, &[(0, 32)])));
        assert_eq!(planned(&facts(), &s), (None, vec![20, 31]), "the copy from 30 on may still be finished");
        let deleted = Facts { log_start_offset: 15, lineage: lineage(&[(1, 15)], 40), ..facts() };
        assert_eq!(planned(&deleted, &segments()), (None, vec![0]), "DeleteRecords before 15");
        let copying = HashSet::from_iter(s.iter().map(|segment| segment.id.id));
        assert_eq!(plan(&facts(), &s, &copying), Plan::default());
    }
}
