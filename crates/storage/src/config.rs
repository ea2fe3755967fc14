//! The topic settings that this crate uses, with Kafka's defaults.

use ottla_protocol::compression::Compression;

use crate::key_index::KeyIndexing;

/// `cleanup.policy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanupPolicy {
    /// `delete`: retention deletes segments that are too old, or that exceed the size limit.
    pub delete: bool,
    /// `compact`: compaction keeps the latest record of each key. Records need keys.
    pub compact: bool,
}

/// Settings of one log. Names end with their unit.
#[derive(Debug, Clone, PartialEq)]
pub struct LogConfig {
    /// `cleanup.policy`
    pub cleanup_policy: CleanupPolicy,
    /// `max.message.bytes`: size limit of a batch, compressed, with its header
    pub max_message_bytes: usize,
    /// `max.decompressed.message.bytes` (4.4): size limit of a record in a compressed batch
    pub max_decompressed_message_bytes: usize,
    /// Size limit of the decompressed records of a producer's batch, if the topic's reader needs one
    pub max_produced_batch_bytes: Option<usize>,
    /// `min.insync.replicas`: for the replica layer, which reads it here
    pub min_insync_replicas: usize,
    /// `segment.bytes`
    pub segment_bytes: usize,
    /// `segment.ms`: age at which a segment rolls, by the timestamps of its records
    pub segment_ms: i64,
    /// `segment.jitter.ms`: maximum random reduction of `segment.ms`, drawn for each segment
    pub segment_jitter_ms: i64,
    /// `segment.index.bytes`: size limit of an index file
    pub segment_index_bytes: usize,
    /// `index.interval.bytes`: bytes of batches between two index entries
    pub index_interval_bytes: usize,
    /// `retention.ms`; -1 for no limit
    pub retention_ms: i64,
    /// `retention.bytes`; -1 for no limit
    pub retention_bytes: i64,
    /// `file.delete.delay.ms`
    pub file_delete_delay_ms: i64,
    /// `message.timestamp.type`: true for LogAppendTime
    pub log_append_time: bool,
    /// `message.timestamp.before.max.ms`
    pub message_timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`
    pub message_timestamp_after_max_ms: i64,
    /// `delete.retention.ms`: how long compaction keeps tombstones and transaction markers
    pub delete_retention_ms: i64,
    /// `min.cleanable.dirty.ratio`: share of uncompacted bytes from which the log is compacted
    pub min_cleanable_dirty_ratio: f64,
    /// `min.compaction.lag.ms`: minimum age of a record before it is compacted
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`: maximum age of a record before it is compacted, whatever the ratio
    pub max_compaction_lag_ms: i64,
    /// `flush.messages`: number of unsynced records that forces a flush before they are acknowledged
    pub flush_messages: i64,
    /// `flush.ms`: maximum time before the flusher syncs appended records
    pub flush_ms: i64,
    /// `preallocate`: whether a new segment's file is created with `segment.bytes`, and truncated at the roll
    pub preallocate: bool,
    /// `compression.type` with its level: the codec for stored batches; None keeps the producer's codec
    pub compression: Option<(Compression, Option<i32>)>,
    /// `ottla.key.index`: whether the log has an index by key
    pub key_index: KeyIndexing,
    /// Disk space reserved for later appends
    pub reserve: Reserve,
    /// `remote.storage.enable`; None keeps all segments on the local disk
    pub remote: Option<RemoteConfig>,
}

/// Settings of remote storage (KIP-405). The values in effect: none of them stands for another property.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RemoteConfig {
    /// `remote.log.copy.disable`: no more segments are copied. Local ones then follow `retention.ms` and
    /// `retention.bytes`
    pub copy_disable: bool,
    /// `local.retention.ms`; -1 for no limit
    pub local_retention_ms: i64,
    /// `local.retention.bytes`; -1 for no limit
    pub local_retention_bytes: i64,
    /// `remote.copy.lag.ms`: age at which a segment is copied; -1 if its age does not matter
    pub copy_lag_ms: i64,
    /// `remote.copy.lag.bytes`: bytes after a segment from which on it is copied; -1 if they do not matter
    pub copy_lag_bytes: i64,
}

/// Disk blocks reserved after a log's end. They do not change the file's length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reserve {
    /// No reserve.
    None,
    /// A constant reserve, for a log that must continue when other logs have filled the disk.
    Always(u64),
    /// A maximum reserve for a busy log, if the disk has room. It holds the appends of the next seconds: appends to
    /// blocks that were allocated at once are a tenth cheaper.
    WhileBusy(u64),
}

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            cleanup_policy: CleanupPolicy { delete: true, compact: false },
            max_message_bytes: 1_048_588,
            max_decompressed_message_bytes: 2_147_483_639,
            max_produced_batch_bytes: None,
            min_insync_replicas: 1,
            segment_bytes: 1 << 30,
            segment_ms: 604_800_000,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            retention_ms: 604_800_000,
            retention_bytes: -1,
            file_delete_delay_ms: 60_000,
            log_append_time: false,
            message_timestamp_before_max_ms: i64::MAX,
            message_timestamp_after_max_ms: 3_600_000,
            delete_retention_ms: 86_400_000,
            min_cleanable_dirty_ratio: 0.5,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            flush_messages: i64::MAX,
            flush_ms: i64::MAX,
            preallocate: false,
            compression: None,
            key_index: KeyIndexing::Auto,
            reserve: Reserve::None,
            remote: None,
        }
    }
}

impl LogConfig {
    /// Size limit of a decompressed batch. Kafka limits only its records, but the log cleaner and the index by key
    /// hold a whole batch in memory.
    #[doc(hidden)]
    #[must_use]
    pub fn max_decompressed_batch_bytes(&self) -> usize {
        const OTHER_RECORDS_BYTES: usize = 64 << 20;
        self.max_decompressed_message_bytes.saturating_add(OTHER_RECORDS_BYTES).min(i32::MAX as usize)
    }

    /// The age at which a segment rolls. Compaction skips the active segment, so this is at most
    /// `max.compaction.lag.ms`.
    pub(crate) fn max_segment_ms(&self) -> i64 {
        if self.cleanup_policy.compact && self.max_compaction_lag_ms > 0 {
            self.segment_ms.min(self.max_compaction_lag_ms)
        } else {
            self.segment_ms
        }
    }

    /// Whether the log has an index by key before its first look-up.
    pub(crate) fn begins_with_key_index(&self) -> bool {
        match self.key_index {
            KeyIndexing::Always => true,
            KeyIndexing::Never => false,
            KeyIndexing::Auto => self.cleanup_policy.compact,
        }
    }
}
