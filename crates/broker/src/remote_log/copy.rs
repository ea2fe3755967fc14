//! Copies the closed segments of a partition to remote storage, as its leader. Kafka class:
//! `RemoteLogManager.RLMCopyTask`.
//!
//! ```text
//!   CopySegmentStarted ──> files copied ──> CopySegmentFinished ──> local retention may delete the segment
//!                            └ failed ────> DeleteSegmentStarted ──> deleted ──> DeleteSegmentFinished, and again later
//! ```
//! Segments are copied in order, and only below the last stable offset: remote storage has committed records only.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::backoff::doubled_ms;
use ottla_env::log_limit::LogLimit;
use ottla_env::{random, task, time};
use ottla_metadata::config::BrokerConfig;
use ottla_protocol::Uuid;
use ottla_remote_log::{LogSegmentData, RemoteLogSegmentId, RemoteLogSegmentMetadata, RemoteLogSegmentState};
use ottla_storage::removal::remote::DeleteReason;
use ottla_storage::{ClosedSegment, Log, ReadError, RemoteConfig, SegmentData};

use super::leading::Leading;
use super::problems::{Problem, SLOW};
use super::{RemoteLogError, RemoteLogManager, expiration, keys, removal};

/// Lines about failed copies: all partitions fail together if remote storage is out of reach.
static FAILED: LogLimit = LogLimit::new();

/// A copy that is slower than this is reported.
const SLOW_BYTES_PER_SECOND: u64 = 1 << 20;

/// Copies segments until the role ends. A copy that has begun is finished first.
pub(super) async fn run(mut leading: Leading) {
    let mut failures = 0;
    loop {
        let copied = copy_segments(&mut leading).await;
        leading.manager.note_copies(&leading.id, copied.as_ref().err());
        let pause = match copied {
            Ok(()) => millis(leading.context.config.remote_log_manager_task_interval_ms),
            Err(RemoteLogError::CustomMetadataTooLarge { size }) => {
                tracing::error!(topic = %leading.id.topic, partition = leading.id.partition, size,
                    "stopped copying segments: their custom metadata exceeds remote.log.metadata.custom.metadata.max.bytes");
                return;
            }
            Err(ref cause) => {
                if let Some(suppressed) = FAILED.allow("copy") {
                    tracing::warn!(topic = %leading.id.topic, partition = leading.id.partition, %cause, suppressed,
                        "could not copy a segment to remote storage; retrying");
                }
                retry_pause(&leading.context.config, failures)
            }
        };
        failures = if copied.is_ok() { 0 } else { failures + 1 };
        if leading.ends_within(pause).await {
            return;
        }
    }
}

/// `remote.log.manager.task.retry.backoff.ms`, doubled with each failure.
pub(super) fn retry_pause(config: &BrokerConfig, failures: u32) -> Duration {
    let first_ms = config.remote_log_manager_task_retry_backoff_ms;
    let pause = millis(doubled_ms(first_ms, failures.min(20), config.remote_log_manager_task_retry_backoff_max_ms));
    let jitter = config.remote_log_manager_task_retry_jitter * (random::below(2001) as f64 / 1000.0 - 1.0);
    pause.mul_f64((1.0 + jitter).max(0.0))
}

pub(super) fn millis(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or(0))
}

/// Copies all segments that are due.
async fn copy_segments(leading: &mut Leading) -> Result<(), RemoteLogError> {
    let log = leading.log().await?;
    if log.highest_offset_in_remote_storage() < 0 {
        // The topic may have left remote storage and come back at once.
        leading.manager.follow_copies(&leading.id, &log)?;
    }
    let from = (log.highest_offset_in_remote_storage() + 1).max(log.log_start_offset());
    let listed = Arc::clone(&log);
    let closed = leading.partition.maintain("list closed segments", move || listed.closed_segments(from)).await?;
    let leading = &*leading;
    for segment in closed {
        let Some(config) = log.config().remote else { return Ok(()) };
        let is_committed = segment.next_offset <= log.last_stable_offset();
        if !is_committed || !is_due(&config, &segment, time::wall_clock_ms()) || !leading.is_current() {
            return Ok(());
        }
        let _slot = leading.manager.copies.take(log.dir().path(), || leading.copiers()).await;
        keep_to_quota(leading, segment.size_bytes).await;
        if !leading.is_current() {
            return Ok(());
        }
        let Leading { manager, id, .. } = leading;
        if let Err(cause) = copy(leading, &log, &segment).await {
            manager.counters.copy_errors.add(1);
            // A damaged segment may never be copied, and would keep all later segments from expiring.
            let is_local = matches!(cause, RemoteLogError::Read(_) | RemoteLogError::Log(_));
            let expired = expiration::of_uncopied(&log, &segment).filter(|_| is_local && leading.is_current());
            removal::raise_log_start(&leading.partition, expired.ok_or(cause)?).await?;
        }
        manager.note_copies(id, None);
    }
    Ok(())
}

/// Whether a segment is old enough or far enough from the log end to be copied (KIP-1241).
fn is_due(config: &RemoteConfig, segment: &ClosedSegment, now_ms: i64) -> bool {
    is_lag_reached(config, now_ms.saturating_sub(segment.max_timestamp), segment.bytes_after)
}

fn is_lag_reached(config: &RemoteConfig, age_ms: i64, bytes_after: u64) -> bool {
    let by_time = config.copy_lag_ms > 0 && (age_ms < 0 || age_ms >= config.copy_lag_ms);
    let by_size = u64::try_from(config.copy_lag_bytes).is_ok_and(|lag| lag > 0 && bytes_after >= lag);
    config.copy_lag_ms == 0 || config.copy_lag_bytes == 0 || by_time || by_size
}

/// Waits until `remote.log.manager.copy.max.bytes.per.second` allows the copy.
async fn keep_to_quota(leading: &Leading, bytes: u64) {
    let throttle = &leading.manager.copy_throttle;
    loop {
        let rate = leading.context.dynamic_config.load().remote_log_manager_copy_max_bytes_per_second;
        let pause = throttle.lock().pause(time::monotonic_ms(), Some(rate));
        if pause.is_zero() {
            return throttle.lock().copied(bytes);
        }
        time::sleep(pause).await;
    }
}

/// Marks a segment as being copied by this process.
struct Copying<'a>(&'a RemoteLogManager, Uuid);

impl<'a> Copying<'a> {
    fn begin(manager: &'a RemoteLogManager) -> Self {
        let id = Uuid::from_random_bytes(random::bytes16());
        manager.copying.lock().insert(id);
        Self(manager, id)
    }
}

impl Drop for Copying<'_> {
    fn drop(&mut self) {
        self.0.copying.lock().remove(&self.1);
    }
}

/// Verifies a segment, and marks its lost offsets. Followers delete their own copy of a segment once it is in remote
/// storage, so damage is an error unless no other replica has the records.
///
/// For a rewritten segment, also returns its size, and a guard that removes the temporary files.
fn prepare(
    log: &Log,
    closed: &ClosedSegment,
    is_only_replica: bool,
) -> Result<(SegmentData, Option<(u64, impl Send + use<>)>), ReadError> {
    let with_marks = |closed: &ClosedSegment| -> Result<_, ReadError> {
        let rewritten = log.rewrite_if_damaged(closed)?;
        let mut data = log.segment_data(closed, true)?;
        if let Some(files) = &rewritten {
            (data.log, data.offset_index) = (files.log.clone(), files.offset_index.clone());
        }
        Ok((data, rewritten.map(|files| (files.size_bytes, files))))
    };
    if is_only_replica {
        return with_marks(closed);
    }
    let error = match log.segment_data(closed, false) {
        Err(error @ ReadError::Damaged { .. }) => error,
        other => return other.map(|data| (data, None)),
    };
    let (start, end) = (closed.base_offset(), closed.next_offset);
    let confirmed_losses = || {
        let mut damaged = log.damaged_offsets();
        damaged.retain(|range| range.start < end && range.end > start);
        (!log.is_distrusted() && damaged.iter().all(|range| log.is_lost(range))).then_some(damaged)
    };
    let Some(lost) = confirmed_losses() else { return Err(error) };
    // A repair may have replaced the segment since it was listed.
    let current =
        log.closed_segments(start)?.into_iter().find(|found| (found.base_offset(), found.next_offset) == (start, end));
    let Some(current) = current else { return Err(error) };
    let (data, rewritten) = with_marks(&current)?;
    // The rewrite may have found more damage, and a repair may have restored records meanwhile.
    if rewritten.is_some() && confirmed_losses() == Some(lost) { Ok((data, rewritten)) } else { Err(error) }
}

async fn copy(leading: &Leading, log: &Arc<Log>, closed: &ClosedSegment) -> Result<(), RemoteLogError> {
    let Leading { manager, id, .. } = leading;
    manager.counters.copy_requests.add(1);
    let slow = SLOW + Duration::from_secs(closed.size_bytes / SLOW_BYTES_PER_SECOND);
    let is_only_replica = leading.partition.status().leader.is_some_and(|leader| leader.replicas == 1);
    let (data, rewritten, keys) = {
        let (log, closed) = (Arc::clone(log), closed.clone());
        let work = move || {
            prepare(&log, &closed, is_only_replica)
                .map(|(data, rewritten)| (data, rewritten, keys::of_segment(&log, &closed)))
        };
        // Reading a whole segment must delay neither other directories nor elections, and the copies have a limit.
        let own_pool = task::BlockingPool::default();
        manager.problems.watch(id, Problem::Copy, slow, own_pool.run("prepare a copy", work)).await?
    };
    let _slot = manager.uploads.take(|| leading.copiers()).await;
    if !leading.is_current() {
        return Ok(());
    }
    manager.problems.watch(id, Problem::Copy, slow, upload(leading, log, closed, data, rewritten, keys)).await
}

/// Copies a prepared segment to remote storage, and records both steps.
async fn upload(
    leading: &Leading,
    log: &Log,
    closed: &ClosedSegment,
    data: SegmentData,
    rewritten: Option<(u64, impl Send)>,
    keys: Option<Vec<u8>>,
) -> Result<(), RemoteLogError> {
    let manager = &leading.manager;
    let mut closed = closed.clone();
    if let Some((size_bytes, _)) = &rewritten {
        closed.size_bytes = *size_bytes;
    }
    let copying = Copying::begin(manager);
    let segment = describe(leading, log, &closed, copying.1, &data)?;
    manager.metadata.add_remote_log_segment_metadata(segment.clone()).await?;
    let copied = manager.storage.copy_log_segment_data(&segment, &files(data, keys)).await;
    if let Some(rewritten) = rewritten {
        task::blocking_here(|| drop(rewritten));
    }
    let max = leading.context.config.remote_log_metadata_custom_metadata_max_bytes;
    let refused = match &copied {
        Err(cause) => Some(cause.clone().into()),
        Ok(Some(custom)) if custom.len() > max => Some(RemoteLogError::CustomMetadataTooLarge { size: custom.len() }),
        Ok(_) => None,
    };
    let segment = RemoteLogSegmentMetadata { custom_metadata: copied.ok().flatten(), ..segment };
    // Another leader may have other records by now.
    if refused.is_some() || !leading.is_current() {
        let deleted = manager.delete_segment(&segment, DeleteReason::AbandonedCopy).await;
        return refused.map_or(deleted, Err);
    }
    manager.finish_copy(&segment).await?;
    // The topic may have left remote storage meanwhile, and come back without this segment.
    if leading.is_current() {
        log.update_highest_offset_in_remote_storage(segment.end_offset);
    }
    manager.counters.copy_bytes.add(closed.size_bytes);
    tracing::info!(topic = %leading.id.topic, partition = leading.id.partition, segment = %segment.id.id,
        start_offset = segment.start_offset, end_offset = segment.end_offset, "copied a segment to remote storage");
    Ok(())
}

fn describe(
    leading: &Leading,
    log: &Log,
    closed: &ClosedSegment,
    id: Uuid,
    data: &SegmentData,
) -> Result<RemoteLogSegmentMetadata, RemoteLogError> {
    let start_offset = closed.base_offset();
    let segment_leader_epochs = log.leader_epochs_in(start_offset, closed.next_offset);
    if segment_leader_epochs.is_empty() {
        return Err(RemoteLogError::NoLeaderEpochs(start_offset));
    }
    Ok(RemoteLogSegmentMetadata {
        id: RemoteLogSegmentId { partition: leading.id.clone(), id },
        start_offset,
        end_offset: closed.next_offset - 1,
        broker_id: leading.context.config.node_id,
        max_timestamp_ms: closed.max_timestamp,
        event_timestamp_ms: time::wall_clock_ms(),
        segment_size_in_bytes: i32::try_from(closed.size_bytes).unwrap_or(i32::MAX),
        segment_leader_epochs,
        custom_metadata: None,
        state: RemoteLogSegmentState::CopySegmentStarted,
        is_txn_index_empty: data.transaction_index.is_none(),
    })
}

fn files(data: SegmentData, keys: Option<Vec<u8>>) -> LogSegmentData {
    LogSegmentData {
        log: data.log,
        offset_index: data.offset_index,
        time_index: data.time_index,
        transaction_index: data.transaction_index,
        producer_snapshot: data.producer_snapshot,
        leader_epoch_index: data.leader_epochs.into(),
        key_index: keys.map(Into::into),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_of_two_lags_is_enough() {
        let due = |copy_lag_ms, copy_lag_bytes, age_ms, bytes_after| {
            let config = RemoteConfig {
                copy_disable: false,
                local_retention_ms: -1,
                local_retention_bytes: -1,
                copy_lag_ms,
                copy_lag_bytes,
            };
            is_lag_reached(&config, age_ms, bytes_after)
        };
        assert!(due(0, -1, 0, 0) && due(100, 0, 0, 0), "0 copies at once");
        assert!(!due(100, 50, 99, 49) && due(100, 50, 100, 0) && due(100, 50, 0, 50));
        assert!(due(100, -1, -1, 0), "a timestamp in the future");
        assert!(!due(-1, -1, i64::MAX, u64::MAX), "unlimited local retention");
    }
}
