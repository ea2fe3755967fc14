//! Markers that a partition refuses, or that an earlier release left out: looks at the records that wait for them, and
//! writes a marker that the partition accepts, if what was decided gives all these records one outcome.
//!
//! ```text
//!   DescribeProducers ── no open transaction ──> nothing waits for a marker
//!           └─ open since offset 16,880 ── Fetch: epoch and time of each batch of the producer ──> Outcome ──> WriteTxnMarkers
//! ```

use std::time::Duration;

use ottla_coordinator::transaction::Producer;
use ottla_coordinator::transaction::api::TopicPartition;
use ottla_coordinator::transaction::overdue::{Decision, Outcome};
use ottla_metadata::image::NO_LEADER;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_producers_request::{DescribeProducersRequest, TopicRequest};
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use ottla_protocol::record_batch::{self, NO_SEQUENCE};

use super::marker::Marker;
use super::markers::{self, MarkerChannels};
use crate::peers::PeerError;

/// Longest wait for the response of a partition leader.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes of records in one response.
const FETCH_BYTES: i32 = 8 << 20;
/// ListOffsets returns the log start offset for this timestamp.
const EARLIEST: i64 = -2;

/// Why no marker is written.
#[derive(Debug, thiserror::Error)]
pub(super) enum Obstacle {
    /// It may be gone soon.
    #[error("the partition leader is not responding: {0}")]
    NoAnswer(String),
    /// The leader refuses the marker.
    #[error("the partition leader returned {0}")]
    Refused(ErrorCode),
    /// Another marker would be wrong for some of the records.
    #[error(
        "the producer's records since offset {first_offset} belong to transactions with different or unknown outcomes"
    )]
    Disputed {
        /// Offset of the first of them.
        first_offset: i64,
    },
}

impl From<PeerError> for Obstacle {
    fn from(cause: PeerError) -> Self {
        Self::NoAnswer(cause.to_string())
    }
}

/// The open transaction of a producer in a partition, as the leader has it.
#[derive(Debug, Clone, Copy)]
struct Open {
    producer: Producer,
    first_offset: i64,
    last_sequence: i32,
}

/// Writes the missing marker of a producer into a partition. Does nothing if the partition has no open transaction of
/// the producer. With `may_be_open`, records after the last decision may belong to a transaction that has not ended.
pub(super) async fn settle(
    channels: &MarkerChannels,
    (topic, index): &TopicPartition,
    decisions: &[Decision],
    may_be_open: bool,
    coordinator_epoch: i32,
) -> Result<(), Obstacle> {
    let Some(last) = decisions.last() else { return Ok(()) };
    let leadership = channels.context.image().topics.partition(topic, *index).map(|p| (p.leader, p.leader_epoch));
    let Some((leader, leader_epoch)) = leadership else { return Ok(()) };
    if leader == NO_LEADER {
        return Err(Obstacle::NoAnswer("the partition has no leader".to_owned()));
    }
    // A follower answers DescribeProducers too, from a log that may differ. Only the leader answers ListOffsets.
    log_start_offset(channels, leader, leader_epoch, topic, *index).await?;
    let open = open_transaction(channels, leader, topic, *index, last.producer.id).await?;
    log_start_offset(channels, leader, leader_epoch, topic, *index).await?;
    let Some(open) = open else { return Ok(()) };
    let decided_to_ms = if may_be_open { last.decided_ms } else { i64::MAX };
    let commit = match outcome(channels, leader, topic, *index, open, decisions, decided_to_ms).await? {
        Outcome::Commit => true,
        Outcome::Abort => false,
        // Retention has deleted them.
        Outcome::NoRecords => last.commit,
        Outcome::Unknown => return Err(Obstacle::Disputed { first_offset: open.first_offset }),
    };
    // Version 0: the marker may have the epoch of the records.
    let marker = Marker { producer: open.producer, commit, coordinator_epoch, transaction_version: 0 };
    let place = (topic.clone(), *index);
    let codes = if leader == channels.context.config.node_id {
        markers::write_here(channels, vec![place], marker).await
    } else {
        markers::write_there(channels, leader, vec![place], marker).await
    };
    match codes.first() {
        Some((_, ErrorCode::None)) => {
            tracing::info!(%topic, partition = index, producer_id = open.producer.id, first_offset = open.first_offset,
                commit, "completed a transaction whose marker was missing from the partition");
            Ok(())
        }
        Some((_, code)) => Err(Obstacle::Refused(*code)),
        None => Err(Obstacle::NoAnswer("its response is empty".to_owned())),
    }
}

async fn open_transaction(
    channels: &MarkerChannels,
    leader: i32,
    topic: &str,
    index: i32,
    producer_id: i64,
) -> Result<Option<Open>, Obstacle> {
    let asked = TopicRequest { name: topic, partition_indexes: vec![index], ..TopicRequest::default() };
    let request = DescribeProducersRequest { topics: vec![asked], ..DescribeProducersRequest::default() };
    let response = channels.peers.request(leader, &request, TIMEOUT).await?;
    let response = response.decode().map_err(|cause| Obstacle::NoAnswer(cause.to_string()))?;
    let partition = response.topics.first().and_then(|topic| topic.partitions.first());
    let partition = partition.ok_or_else(|| Obstacle::NoAnswer("its response is empty".to_owned()))?;
    check(partition.error_code)?;
    let mut open = partition.active_producers.iter().filter(|producer| producer.current_txn_start_offset >= 0);
    let Some(producer) = open.find(|producer| producer.producer_id == producer_id) else { return Ok(None) };
    let no_epoch = |_| Obstacle::NoAnswer(format!("it reported producer epoch {}", producer.producer_epoch));
    Ok(Some(Open {
        producer: Producer { id: producer_id, epoch: i16::try_from(producer.producer_epoch).map_err(no_epoch)? },
        first_offset: producer.current_txn_start_offset,
        last_sequence: producer.last_sequence,
    }))
}

/// Reads the batches of the open transaction, as far as they are committed to all replicas in sync.
async fn outcome(
    channels: &MarkerChannels,
    leader: i32,
    topic: &str,
    index: i32,
    open: Open,
    decisions: &[Decision],
    decided_to_ms: i64,
) -> Result<Outcome, Obstacle> {
    let topic_id = channels.context.image().topics.by_name(topic).map(|topic| topic.id).unwrap_or_default();
    let (mut outcome, mut offset) = (Outcome::default(), open.first_offset);
    loop {
        let partition = FetchPartition {
            partition: index,
            fetch_offset: offset,
            partition_max_bytes: FETCH_BYTES,
            ..FetchPartition::default()
        };
        let asked = FetchTopic { topic, topic_id, partitions: vec![partition], ..FetchTopic::default() };
        let request = FetchRequest { max_bytes: FETCH_BYTES, topics: vec![asked], ..FetchRequest::default() };
        let response = channels.peers.request(leader, &request, TIMEOUT).await?;
        let response = response.decode().map_err(|cause| Obstacle::NoAnswer(cause.to_string()))?;
        check(response.error_code)?;
        let partition = response.responses.first().and_then(|topic| topic.partitions.first());
        let partition = partition.ok_or_else(|| Obstacle::NoAnswer("its response is empty".to_owned()))?;
        let before = offset;
        if partition.error_code == ErrorCode::OffsetOutOfRange.code() {
            // Retention has deleted the first records of the transaction.
            offset = log_start_offset(channels, leader, -1, topic, index).await?.max(offset);
            if offset > before {
                continue;
            }
        }
        check(partition.error_code)?;
        let mut last_sequence = None;
        for (header, _) in record_batch::batches(partition.records.bytes()).flatten() {
            offset = header.next_offset();
            if header.producer_id == open.producer.id && !header.is_control() {
                if header.max_timestamp > decided_to_ms {
                    return Ok(Outcome::Unknown);
                }
                outcome = outcome.with_batch(decisions, header.producer_epoch, header.max_timestamp);
                last_sequence = Some((header.producer_epoch, header.last_sequence()));
            }
        }
        // The group coordinator's batches have no sequences.
        let has_sequences = open.last_sequence != NO_SEQUENCE;
        let is_last = has_sequences && last_sequence == Some((open.producer.epoch, open.last_sequence));
        let is_all = offset >= partition.high_watermark && (!has_sequences || outcome == Outcome::NoRecords);
        if is_last || is_all || outcome == Outcome::Unknown {
            return Ok(outcome);
        }
        if offset == before {
            return Err(Obstacle::NoAnswer(format!("it has no replicated records at or after offset {offset}")));
        }
    }
}

async fn log_start_offset(
    channels: &MarkerChannels,
    leader: i32,
    current_leader_epoch: i32,
    topic: &str,
    index: i32,
) -> Result<i64, Obstacle> {
    let partition = ListOffsetsPartition {
        partition_index: index,
        current_leader_epoch,
        timestamp: EARLIEST,
        ..ListOffsetsPartition::default()
    };
    let asked = ListOffsetsTopic { name: topic, partitions: vec![partition], ..ListOffsetsTopic::default() };
    let request = ListOffsetsRequest { replica_id: -1, topics: vec![asked], ..ListOffsetsRequest::default() };
    let response = channels.peers.request(leader, &request, TIMEOUT).await?;
    let response = response.decode().map_err(|cause| Obstacle::NoAnswer(cause.to_string()))?;
    let partition = response.topics.first().and_then(|topic| topic.partitions.first());
    let partition = partition.ok_or_else(|| Obstacle::NoAnswer("its response is empty".to_owned()))?;
    check(partition.error_code).map(|()| partition.offset)
}

fn check(code: i16) -> Result<(), Obstacle> {
    match ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError) {
        ErrorCode::None => Ok(()),
        code => Err(Obstacle::NoAnswer(code.to_string())),
    }
}
