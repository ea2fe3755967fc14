//! Finds the offset at which a consumer must start to get all records since a time.

use ottla_storage::{Log, ReadError, TimestampAndOffset};

/// As [`Log::offset_for_timestamp`], but returns the start of the lost records that directly precede the match or the
/// end of the log. Their timestamps are unknown, so a consumer must not skip them without an error.
pub(crate) fn first_possible_offset(log: &Log, timestamp: i64) -> Result<Option<TimestampAndOffset>, ReadError> {
    let found = log.offset_for_timestamp(timestamp)?;
    let next = found.map_or_else(|| log.log_end_offset(), |found| found.offset);
    let offset = log.readable_end(next);
    let lost = || TimestampAndOffset { timestamp, offset, leader_epoch: log.epoch_at(offset).unwrap_or(-1) };
    Ok((offset < next).then(lost).or(found))
}
