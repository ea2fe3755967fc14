//! The metadata of committed offsets, in the bytes of Kafka Streams: times that a task has to remember.
//!
//! ```text
//! base64 of:  2 u8 | partition time i64 | (count i32 | (name length i32 | name | time i64)*)?
//! ```
//!
//! Version 1 ends after the partition time.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::BufMut;

use crate::event_time::CommittedTime;
use crate::serde::{take, take_slice};
use crate::{BoxError, RecordCounts};

/// `offset.metadata.max.bytes`: brokers refuse longer metadata by default.
const MAX_LENGTH: usize = 4096;
/// Versions without watermarks discard an entry with this suffix.
const TIMED_OFFSET: &str = "/offset/observed";
/// The initial partition count of the topic. Earlier versions discard names that end in `/observed`.
pub(super) const INITIAL_PARTITIONS: &str = "/partitions/observed";

/// The times of a task that belong to a committed offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OffsetTimes {
    /// The highest timestamp of the partition; -1 without a record.
    pub(crate) partition_ms: i64,
    /// What [`Task::processor_metadata`](crate::Task::processor_metadata) returns.
    pub(crate) processors: BTreeMap<String, i64>,
    /// See [`Task::timed_offset`](crate::Task::timed_offset).
    pub(crate) timed_offset: Option<i64>,
    pub(crate) task: CommittedTime,
}

impl Default for OffsetTimes {
    fn default() -> Self {
        Self { partition_ms: -1, processors: BTreeMap::new(), timed_offset: None, task: CommittedTime::default() }
    }
}

impl RecordCounts {
    /// The counts that a task has committed with an offset.
    #[must_use]
    pub fn of_metadata(metadata: &str) -> Self {
        OffsetTimes::read(metadata).unwrap_or_default().task.counts
    }
}

impl OffsetTimes {
    /// The metadata of an offset. It omits the times of the processors if it would be too long otherwise.
    pub(crate) fn encode(&self) -> String {
        let encoded = self.encode_entries(self.processors.clone().into_iter().chain(self.task.entries()).collect());
        if encoded.len() <= MAX_LENGTH {
            return encoded;
        }
        tracing::debug!(length = encoded.len(), "the processor timestamps are too large for the offset metadata");
        self.encode_entries(self.task.entries().collect())
    }

    fn encode_entries(&self, mut entries: Vec<(String, i64)>) -> String {
        entries.extend(self.timed_offset.map(|offset| (TIMED_OFFSET.to_owned(), offset)));
        let mut bytes = Vec::new();
        bytes.put_u8(2);
        bytes.put_i64(self.partition_ms);
        if !entries.is_empty() {
            bytes.put_i32(i32::try_from(entries.len()).unwrap_or(i32::MAX));
        }
        for (name, value) in entries {
            bytes.put_i32(i32::try_from(name.len()).unwrap_or(i32::MAX));
            bytes.put_slice(name.as_bytes());
            bytes.put_i64(value);
        }
        STANDARD.encode(&bytes)
    }

    /// The times in the metadata of an offset. Other metadata has none.
    pub(crate) fn decode(metadata: &str) -> Self {
        if metadata.is_empty() {
            return Self::default();
        }
        Self::read(metadata).unwrap_or_else(|error| {
            tracing::warn!(%error, "the metadata of a committed offset has no partition time");
            Self::default()
        })
    }

    pub(super) fn read(metadata: &str) -> Result<Self, BoxError> {
        let bytes = STANDARD.decode(metadata)?;
        let mut rest = &*bytes;
        let [version] = take(&mut rest)?;
        if !(1..=2).contains(&version) {
            return Err(format!("unknown version {version}").into());
        }
        let partition_ms = i64::from_be_bytes(take(&mut rest)?);
        let mut processors = BTreeMap::new();
        if version == 2 && !rest.is_empty() {
            for _ in 0..i32::from_be_bytes(take(&mut rest)?) {
                let length = usize::try_from(i32::from_be_bytes(take(&mut rest)?))?;
                let name = std::str::from_utf8(take_slice(&mut rest, length)?)?;
                processors.insert(name.to_owned(), i64::from_be_bytes(take(&mut rest)?));
            }
        }
        let timed_offset = processors.remove(TIMED_OFFSET);
        Ok(Self { partition_ms, timed_offset, task: CommittedTime::take(&mut processors), processors })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_has_the_bytes_of_kafka_streams() {
        let times = OffsetTimes {
            partition_ms: 258,
            processors: BTreeMap::from([("a".to_owned(), 7)]),
            ..OffsetTimes::default()
        };
        let bytes = [&[2, 0, 0, 0, 0, 0, 0, 1, 2, 0, 0, 0, 1, 0, 0, 0, 1, b'a'][..], &7_i64.to_be_bytes()].concat();
        assert_eq!(times.encode(), STANDARD.encode(&bytes));
        assert_eq!(OffsetTimes::decode(&times.encode()), times);
        let first_version = STANDARD.encode([&[1][..], &bytes[1..9]].concat());
        let partition_only = OffsetTimes { partition_ms: 258, ..OffsetTimes::default() };
        assert_eq!(OffsetTimes::decode(&first_version), partition_only);
        let many = (0..200).map(|number| (format!("a store with the number {number}"), 1)).collect();
        let counts = RecordCounts { late: 3, future: 4, skipped: 5, failed: 6, delay_ms: 7 };
        let task = CommittedTime { watermark_ms: Some(9), output_ms: Some(-1), counts };
        let oversized = OffsetTimes { partition_ms: 258, processors: many, timed_offset: None, task };
        assert_eq!(OffsetTimes::decode(&oversized.encode()), OffsetTimes { task, ..partition_only });
    }

    #[test]
    fn metadata_of_others_has_no_times() {
        let truncated = STANDARD.encode([2, 0, 0, 0, 0, 0, 0, 1, 2, 127, 127, 127, 127, 0]);
        for metadata in ["", "mine", "AwAAAAAAAAEC", truncated.as_str()] {
            assert_eq!(OffsetTimes::decode(metadata).partition_ms, -1, "{metadata}");
        }
    }
}
