//! The records and offsets of a consumer.

use std::sync::Arc;

use bytes::Bytes;
use ottla_protocol::record_batch::TimestampType;

use crate::TopicPartition;
use crate::trace::TraceContext;

/// A record of a topic. Keys and values of uncompressed batches share the memory of the fetch response.
#[derive(Debug, Clone)]
pub struct ConsumerRecord {
    /// Topic.
    pub topic: Arc<str>,
    /// Partition.
    pub partition: i32,
    /// Offset.
    pub offset: i64,
    /// Epoch of the leader that appended it; -1 in batches older than KIP-101.
    pub leader_epoch: i32,
    /// Milliseconds since the Unix epoch; -1 if the record has no timestamp.
    pub timestamp_ms: i64,
    /// Whether the producer or the broker set the timestamp.
    pub timestamp_type: TimestampType,
    /// Key.
    pub key: Option<Bytes>,
    /// Value; `None` is a tombstone.
    pub value: Option<Bytes>,
    /// Headers in order. Keys are bytes, because Kafka does not verify that they are UTF-8.
    pub headers: Vec<(Bytes, Option<Bytes>)>,
}

impl ConsumerRecord {
    /// Its partition.
    #[must_use]
    pub fn topic_partition(&self) -> TopicPartition {
        TopicPartition { topic: Arc::clone(&self.topic), partition: self.partition }
    }

    /// The span that sent it, from the last `traceparent` header and all `tracestate` headers. `None` if that
    /// `traceparent` is missing or invalid.
    #[must_use]
    pub fn trace_context(&self) -> Option<TraceContext> {
        TraceContext::from_headers(&self.headers)
    }
}

/// Bytes of a record.
pub(super) fn size(record: &ConsumerRecord) -> usize {
    let headers = record.headers.iter().map(|(name, value)| name.len() + value.as_ref().map_or(0, Bytes::len));
    [&record.key, &record.value].into_iter().flatten().map(Bytes::len).sum::<usize>() + headers.sum::<usize>()
}

/// A committed offset, or one to commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetAndMetadata {
    /// The next offset to read.
    pub offset: i64,
    /// Epoch of the last record read; -1 when unknown.
    pub leader_epoch: i32,
    /// Any text of the application.
    pub metadata: String,
}

impl OffsetAndMetadata {
    /// An offset without metadata.
    #[must_use]
    pub fn new(offset: i64) -> Self {
        Self { offset, leader_epoch: -1, metadata: String::new() }
    }
}

/// The membership of a consumer, for [`crate::Producer::send_offsets_to_transaction`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerGroupMetadata {
    /// Group id.
    pub group_id: String,
    /// Generation; -1 for a consumer that assigns partitions to itself.
    pub generation: i32,
    /// Member id; empty for a consumer that assigns partitions to itself.
    pub member_id: String,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<String>,
}
