//! Validation of a batch before a leader appends it. Pure, and allocates nothing per record. Kafka class:
//! `LogValidator`.
//!
//! It walks every record, in compressed batches too. Otherwise a consumer would be the first to find a wrong length,
//! offset or count.

use std::ops::ControlFlow;

use ottla_protocol::compression::CompressionError;
use ottla_protocol::record_batch::{self, BatchError, BatchHeader, RecordShape, TimestampType};

use crate::config::LogConfig;
use crate::error::{AppendError, RecordError};
use crate::key_index::AppendedKeys;

/// Maximum number of record errors in a response. The whole batch is refused in any case.
const RECORD_ERRORS_MAX: usize = 1000;

const TIMESTAMP_REFUSED: &str =
    "timestamps are outside the range allowed by message.timestamp.before.max.ms and message.timestamp.after.max.ms";

/// Who appends batches to the leader's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A producer. It must send exactly one batch, and nothing in it is trusted.
    Client,
    /// A coordinator of this broker. It may write control records.
    Coordinator,
    /// A transaction coordinator that ends a transaction (WriteTxnMarkers), under the rules of this
    /// `transaction.version`.
    TransactionMarker {
        /// From 2 on, a marker's epoch must be greater than that of its records (KIP-890, KIP-1228).
        transaction_version: i16,
    },
    /// A follower that replicates from its leader. Batches keep their offsets.
    Replication,
    /// The leader of the metadata quorum.
    RaftLeader,
}

impl AppendOrigin {
    /// Whether `max.message.bytes` applies. Records of coordinators have the limit too, such as the metadata of a large
    /// group.
    pub(crate) fn has_size_limit(self) -> bool {
        match self {
            Self::Client | Self::Coordinator | Self::TransactionMarker { .. } => true,
            Self::Replication | Self::RaftLeader => false,
        }
    }
}

/// Result of the validation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Validated {
    /// Largest timestamp of the records; -1 without records.
    pub(crate) max_timestamp: i64,
}

/// Validates one whole batch. `window` is a reusable buffer. `keys` gets the keys of the records.
pub(crate) fn validate(
    batch: &[u8],
    header: &BatchHeader,
    origin: AppendOrigin,
    config: &LogConfig,
    now_ms: i64,
    window: &mut Vec<u8>,
    keys: Option<&mut AppendedKeys>,
) -> Result<Validated, AppendError> {
    if header.size_bytes() > config.max_message_bytes && origin.has_size_limit() {
        return Err(AppendError::MessageTooLarge { size: header.size_bytes(), max: config.max_message_bytes });
    }
    if !record_batch::check_crc(batch) {
        return Err(AppendError::Corrupt("checksum mismatch".to_owned()));
    }
    if origin == AppendOrigin::Client {
        check_head(header)?;
        record_batch::check_compatible(batch).map_err(|e| refused(&e, config.max_decompressed_batch_bytes()))?;
    }
    walk(batch, header, origin, config, now_ms, window, keys)
}

/// Validates the header of a producer's batch.
fn check_head(header: &BatchHeader) -> Result<(), AppendError> {
    let count = header.record_count;
    let reason = if header.base_offset != 0 {
        format!("the base offset of a produced batch must be 0, but is {}", header.base_offset)
    } else if header.is_control() {
        "clients may not write control records".to_owned()
    } else if header.has_producer_id() && header.base_sequence < 0 {
        format!("sequence {} of producer {} is negative", header.base_sequence, header.producer_id)
    } else if count <= 0 || i64::from(count) != i64::from(header.last_offset_delta) + 1 {
        format!("the record count {count} does not match the last offset delta {}", header.last_offset_delta)
    } else if header.has_delete_horizon() {
        "only compaction can set a delete horizon".to_owned()
    } else {
        return Ok(());
    };
    Err(AppendError::InvalidRecords { reason, errors: Vec::new() })
}

fn walk(
    batch: &[u8],
    header: &BatchHeader,
    origin: AppendOrigin,
    config: &LogConfig,
    now_ms: i64,
    window: &mut Vec<u8>,
    keys: Option<&mut AppendedKeys>,
) -> Result<Validated, AppendError> {
    let client = origin == AppendOrigin::Client;
    if client && header.timestamp_type() == TimestampType::LogAppendTime {
        let reason = "a producer's batch must have the timestamp type CreateTime".to_owned();
        return Err(AppendError::InvalidTimestamp { reason, errors: Vec::new() });
    }
    let (mut limit, record_limit) = (config.max_decompressed_batch_bytes(), config.max_decompressed_message_bytes);
    if let Some(max) = config.max_produced_batch_bytes.filter(|_| client) {
        // The walk applies its limit only to compressed batches.
        if batch.len() > record_batch::HEADER_BYTES + max {
            return Err(AppendError::DecompressedTooLarge { max });
        }
        limit = limit.min(max);
    }
    // Collect only these four values per record, and look for the wrong record only if one is wrong. Comparing each
    // timestamp with the clock cost 27 instructions per record.
    let (mut index, mut oldest, mut newest, mut has_no_key) = (0, i64::MAX, i64::MIN, false);
    let look = |record: RecordShape| {
        if client && record.offset_delta != index {
            return ControlFlow::Break(record.offset_delta);
        }
        index += 1;
        oldest = oldest.min(record.timestamp_delta);
        newest = newest.max(record.timestamp_delta);
        has_no_key |= record.key_bytes.is_none();
        ControlFlow::Continue(())
    };
    let ended = match keys {
        Some(keys) => {
            record_batch::walk_limited(batch, window, limit, record_limit, |delta, key| keys.add(delta, key), look)
        }
        None => record_batch::walk_limited(batch, window, limit, record_limit, |_, _| (), look),
    };
    if let ControlFlow::Break(offset_delta) = ended.map_err(|e| refused(&e, limit))? {
        let reason = format!("record {index} of the batch has the offset delta {offset_delta}");
        return Err(AppendError::InvalidRecords { reason, errors: Vec::new() });
    }
    let timestamp = |delta| header.base_timestamp.saturating_add(delta);
    if client && has_no_key && config.cleanup_policy.compact {
        let reason = "records without a key cannot be written to a compacted topic".to_owned();
        let errors = each(batch, window, limit, |record| {
            record.key_bytes.is_none().then(|| "a compacted topic cannot accept a record without a key".to_owned())
        })?;
        return Err(AppendError::InvalidRecords { reason, errors });
    }
    if client && !config.log_append_time && is_suspect([timestamp(oldest), timestamp(newest)], config, now_ms) {
        let errors = each(batch, window, limit, |record| {
            let timestamp = timestamp(record.timestamp_delta);
            let is_wrong = timestamp != record_batch::NO_TIMESTAMP && is_too_far(timestamp, config, now_ms);
            is_wrong.then(|| format!("timestamp {timestamp} is too far from the broker's clock, {now_ms}"))
        })?;
        if !errors.is_empty() {
            let reason = TIMESTAMP_REFUSED.to_owned();
            return Err(AppendError::InvalidTimestamp { reason, errors });
        }
    }
    Ok(Validated { max_timestamp: timestamp(newest).max(record_batch::NO_TIMESTAMP) })
}

/// Whether any record's timestamp may be too far from the broker's clock, judged by the oldest and the newest one. A
/// timestamp of -1 is allowed, but may hide a wrong one among the others.
fn is_suspect(extremes: [i64; 2], config: &LogConfig, now_ms: i64) -> bool {
    extremes != [record_batch::NO_TIMESTAMP; 2] && extremes.iter().any(|extreme| is_too_far(*extreme, config, now_ms))
}

fn is_too_far(timestamp: i64, config: &LogConfig, now_ms: i64) -> bool {
    now_ms.saturating_sub(timestamp) > config.message_timestamp_before_max_ms
        || timestamp.saturating_sub(now_ms) > config.message_timestamp_after_max_ms
}

/// Collects the errors of single records.
fn each(
    batch: &[u8],
    window: &mut Vec<u8>,
    limit: usize,
    what: impl Fn(RecordShape) -> Option<String>,
) -> Result<Vec<RecordError>, AppendError> {
    let (mut index, mut errors) = (0, Vec::new());
    let ended = record_batch::walk(batch, window, limit, |record| {
        errors.extend(what(record).map(|message| RecordError { index, message }));
        index += 1;
        if errors.len() < RECORD_ERRORS_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    ended.map(|_| errors).map_err(|e| refused(&e, limit))
}

/// The error for a batch whose checksum is valid but whose records are not. Its producer wrote it so, and a retry
/// would not help.
pub(crate) fn refused(error: &BatchError, limit: usize) -> AppendError {
    match error {
        BatchError::Compression(CompressionError::TooLarge { .. }) => AppendError::DecompressedTooLarge { max: limit },
        other => AppendError::InvalidRecords { reason: other.to_string(), errors: Vec::new() },
    }
}

#[cfg(test)]
#[path = "validator_tests.rs"]
mod tests;
