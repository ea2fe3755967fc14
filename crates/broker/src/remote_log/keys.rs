//! The indexes by key of remote segments.
//!
//! ```text
//!   leader ── copies a segment with its index by key ──> remote storage ── the index ──> a later leader, without the
//!                                                                                        segment on its disk
//! ```
//! The later leader adds them from the newest segment to the oldest, up to the first segment without such an index: it
//! was copied before the topic had one, or by Apache Kafka. Look-ups by key then read that part of the log, up to a
//! limit.

use std::sync::Arc;

use ottla_protocol::Uuid;
use ottla_remote_log::{IndexType, RemoteLogSegmentState, RemoteStorageError};
use ottla_storage::{ClosedSegment, Log};

use super::RemoteLogError;
use super::copy::millis;
use super::leading::Leading;
use super::lineage::Lineage;

/// The index by key of a closed segment, for its copy. A copy does not need it. Reads the segment.
pub(super) fn of_segment(log: &Log, closed: &ClosedSegment) -> Option<Vec<u8>> {
    log.keys_of_segment(closed).unwrap_or_else(|cause| {
        tracing::debug!(topic = %log.topic(), partition = log.partition(), start_offset = closed.base_offset(), %cause,
            "copying a segment without its key index");
        None
    })
}

/// Adds the indexes of remote segments to the index of the log until the role ends.
pub(super) async fn run(mut leading: Leading) {
    let mut last = None;
    loop {
        if let Err(cause) = add_all(&leading, &mut last).await {
            tracing::debug!(topic = %leading.id.topic, partition = leading.id.partition, %cause,
                "could not fetch the key index of a remote segment; retrying");
        }
        let pause = millis(leading.context.config.remote_log_manager_task_interval_ms);
        if leading.ends_within(pause).await {
            return;
        }
    }
}

/// `last` is the segment that ends the search, because it has no usable index.
async fn add_all(leading: &Leading, last: &mut Option<Uuid>) -> Result<(), RemoteLogError> {
    let log = leading.partition.log();
    let mut before = i64::MAX;
    loop {
        let indexed = Arc::clone(&log);
        let gap = leading.partition.maintain("gap in a key index", move || indexed.remote_range_without_keys()).await;
        let Some(range) = gap.filter(|range| range.end < before) else { return Ok(()) };
        before = range.end;
        let lineage = Lineage::of(&log);
        let segments = leading.manager.metadata.list_remote_log_segments(&leading.id)?;
        let found = segments.iter().find(|segment| {
            let has_newest = (segment.start_offset..=segment.end_offset).contains(&(range.end - 1));
            has_newest && segment.state == RemoteLogSegmentState::CopySegmentFinished && lineage.contains(segment)
        });
        let Some(segment) = found.filter(|segment| *last != Some(segment.id.id)) else { return Ok(()) };
        let keys = match leading.manager.storage.fetch_index(segment, IndexType::Keys).await {
            Err(RemoteStorageError::NotFound(_)) => None,
            keys => Some(keys?),
        };
        let log = Arc::clone(&log);
        let add = move || keys.map_or(Ok(false), |keys| log.add_keys_of_segment(&keys));
        match leading.partition.maintain("index of a remote segment", add).await {
            Ok(true) => {}
            Err(cause) if cause.may_pass() => return Err(cause.into()),
            refused => {
                *last = Some(segment.id.id);
                return refused.map(drop).map_err(Into::into);
            }
        }
    }
}
