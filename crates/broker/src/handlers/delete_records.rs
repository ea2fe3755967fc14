//! DeleteRecords (21), versions 0-2: raises the log start offset of partitions. Retention deletes segments below it
//! later.
//!
//! * The log start offset is checkpointed before the response, unless the disk is full. Kafka checkpoints it once a
//!   minute.
//! * Offset -1 means the high watermark. An offset above the high watermark or below -1: OFFSET_OUT_OF_RANGE. An offset
//!   at or below the log start offset succeeds without a change.
//! * A topic with `cleanup.policy=compact` only, or a mirror topic: POLICY_VIOLATION. Internal topics:
//!   INVALID_TOPIC_EXCEPTION.
//! * The response has the low watermark: the lowest log start offset of all live replicas. It leaves when every one of
//!   them has deleted the records, or with REQUEST_TIMED_OUT after `timeout_ms`.
//! * Delete on the topic: else TOPIC_AUTHORIZATION_FAILED.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::log_limit::LogLimit;
use ottla_env::task;
use ottla_env::time::{self, Instant};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::delete_records_request::DeleteRecordsRequest;
use ottla_protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsResponse, DeleteRecordsTopicResult,
};

use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::internal_topics::is_internal;
use crate::purgatory::Waiter;
use crate::replica::partition::Partition;
use crate::replica::partition_errors;
use crate::security::authorizer::{Operation, Resource};

/// Offset that means the high watermark.
const TO_HIGH_WATERMARK: i64 = -1;
/// Low watermark of a partition with an error.
const NO_LOW_WATERMARK: i64 = -1;

/// A partition whose leader has deleted its records.
struct Deleted {
    partition: Arc<Partition>,
    /// The leader's log start offset. Followers must reach it.
    log_start_offset: i64,
}

pub(crate) async fn handle(cx: &BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: DeleteRecordsRequest<'_> = cx.decode()?;
    let deadline = Instant::now() + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    // Delete everywhere before waiting for followers.
    let mut deleted = delete_all(cx, &request).into_iter();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in &request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (partition, deleted) in topic.partitions.iter().zip(&mut deleted) {
            let low_watermark = match deleted {
                Ok(deleted) => low_watermark(&deleted, deadline).await,
                Err(code) => Err(code),
            };
            let code = low_watermark.err().unwrap_or(ErrorCode::None);
            cx.count_error(code);
            partitions.push(DeleteRecordsPartitionResult {
                partition_index: partition.partition_index,
                low_watermark: low_watermark.unwrap_or(NO_LOW_WATERMARK),
                error_code: code.code(),
                ..DeleteRecordsPartitionResult::default()
            });
        }
        topics.push(DeleteRecordsTopicResult { name: topic.name, partitions, ..DeleteRecordsTopicResult::default() });
    }
    cx.answer(&DeleteRecordsResponse { topics, ..DeleteRecordsResponse::default() })
}

/// Deletes the records of all partitions, in the order of the request. The new log start offsets need one write of
/// their checkpoint.
fn delete_all(cx: &BrokerRequest, request: &DeleteRecordsRequest<'_>) -> Vec<Result<Deleted, ErrorCode>> {
    let partitions = request.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |p| (topic.name, p)));
    let checked: Vec<_> = partitions.map(|(topic, p)| check(cx, topic, p.partition_index, p.offset)).collect();
    let starts: Vec<_> = checked.iter().flatten().map(|(partition, before)| (partition.log(), *before)).collect();
    task::blocking_here(|| {
        cx.broker.replicas.logs().checkpoint_log_starts(&starts);
        checked.into_iter().map(|checked| checked.and_then(|(partition, before)| delete(partition, before))).collect()
    })
}

static FAILED: LogLimit = LogLimit::new();

fn delete(partition: Arc<Partition>, before: i64) -> Result<Deleted, ErrorCode> {
    let log_start_offset = partition.delete_records_before(before).map_err(|cause| {
        if let Some(suppressed) = FAILED.allow("DeleteRecords") {
            tracing::warn!(topic = %partition.topic, partition = partition.index, %cause, suppressed, "DeleteRecords failed");
        }
        ErrorCode::KafkaStorageError
    })?;
    Ok(Deleted { partition, log_start_offset })
}

/// Waits until all live replicas have deleted the records. Returns the low watermark.
async fn low_watermark(deleted: &Deleted, deadline: Instant) -> Result<i64, ErrorCode> {
    let waiter = Waiter::new();
    let _subscription = deleted.partition.deleted().subscribe(deleted.log_start_offset, &waiter);
    // Fetches of followers complete this request, so the partition must not stay idle in their sessions.
    deleted.partition.appended().wake_all();
    loop {
        let low_watermark = deleted.partition.low_watermark().map_err(partition_errors::not_leader)?;
        if low_watermark >= deleted.log_start_offset {
            return Ok(low_watermark);
        }
        let left = deadline.saturating_duration_since(Instant::now());
        time::timeout(left, waiter.woken()).await.map_err(|_| ErrorCode::RequestTimedOut)?;
    }
}

/// The partition, and the offset before which its records are to be deleted.
fn check(cx: &BrokerRequest, topic: &str, index: i32, offset: i64) -> Result<(Arc<Partition>, i64), ErrorCode> {
    if !cx.authorized(Operation::Delete, Resource::Topic(topic)) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    if is_internal(topic) {
        return Err(ErrorCode::InvalidTopicException);
    }
    let partition = cx.broker.replicas.find(topic, index).map_err(partition_errors::missing)?;
    partition.check_leader(-1).and(partition.check_not_suspended()).map_err(partition_errors::not_leader)?;
    let log = partition.log();
    let policy = log.config().cleanup_policy;
    if (policy.compact && !policy.delete) || partition.mirror.is_on() {
        return Err(ErrorCode::PolicyViolation);
    }
    let high_watermark = log.high_watermark();
    let before = if offset == TO_HIGH_WATERMARK { high_watermark } else { offset };
    if !(0..=high_watermark).contains(&before) {
        return Err(ErrorCode::OffsetOutOfRange);
    }
    Ok((partition, before))
}
