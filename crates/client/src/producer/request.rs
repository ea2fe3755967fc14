//! The requests of a producer, and their responses.

use std::collections::BTreeSet;
use std::future::Future;
use std::pin::Pin;

use ottla_protocol::message::Records;
use ottla_protocol::messages::init_producer_id_request::InitProducerIdRequest;
use ottla_protocol::messages::produce_request::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ottla_protocol::messages::produce_response::{PartitionProduceResponse, ProduceResponse, TopicProduceResponse};

use super::accumulator::{Drained, ProducerIdAndEpoch};
use super::answer::PartitionAnswer;
use super::batch::Acknowledged;
use super::transactions::Transactions;
use crate::cluster::Cluster;
use crate::config::{Acks, ProducerConfig};
use crate::connection::{Connection, Response};
use crate::error::{ConnectionError, Error, check};

/// The last version of Produce with topic names; later ones have only ids (KIP-516).
const LAST_VERSION_WITH_NAMES: i16 = 12;

/// The last version of Produce for transactions that the producer adds partitions to (KIP-890).
const LAST_VERSION_1: i16 = 11;

/// The response to a queued request; `None` with acks=0.
pub(super) type Started =
    Pin<Box<dyn Future<Output = Result<Option<Response<ProduceRequest<'static>>>, ConnectionError>> + Send>>;

/// Queues a Produce request without waiting.
pub(super) fn start(
    connection: &Connection,
    config: &ProducerConfig,
    transactions: Option<&Transactions>,
    drained: &[Drained],
) -> Result<Started, ConnectionError> {
    let newest = match transactions {
        Some(t) if !t.is_version_2() => connection.version_at_most::<ProduceRequest<'_>>(LAST_VERSION_1)?,
        _ => connection.version::<ProduceRequest<'_>>()?,
    };
    let with_ids = drained.iter().all(|d| !d.topic_id.is_zero());
    let version = if with_ids {
        newest
    } else {
        connection.version_at_most::<ProduceRequest<'_>>(newest.min(LAST_VERSION_WITH_NAMES))?
    };
    let request = ProduceRequest {
        transactional_id: transactions.map(Transactions::id),
        acks: config.acks.code(),
        timeout_ms: i32::try_from(config.client.request_timeout.as_millis()).unwrap_or(i32::MAX),
        topic_data: topic_data(drained),
        ..Default::default()
    };
    if config.acks == Acks::None {
        let written = connection.start_unanswered(version, &request)?;
        let address = connection.address().to_owned();
        return Ok(Box::pin(async move {
            let lost = |_| Err(ConnectionError::Lost { address, cause: "closed".into() });
            written.await.unwrap_or_else(lost).map(|()| None)
        }));
    }
    let pending = connection.start(version, &request)?;
    let timeout = config.client.request_timeout;
    Ok(Box::pin(async move { pending.wait(timeout).await.map(Some) }))
}

fn topic_data(drained: &[Drained]) -> Vec<TopicProduceData<'_>> {
    let mut topics: Vec<TopicProduceData<'_>> = Vec::new();
    // Batches are sorted by topic.
    for d in drained {
        let partition =
            PartitionProduceData { index: d.partition, records: Records::Bytes(d.batch.bytes()), ..Default::default() };
        match topics.last_mut() {
            Some(last) if last.name == &*d.topic => last.partition_data.push(partition),
            _ => topics.push(TopicProduceData {
                name: &d.topic,
                topic_id: d.topic_id,
                partition_data: vec![partition],
                ..Default::default()
            }),
        }
    }
    topics
}

/// The part of a response for one batch. Compares the topic id of the request: metadata may have changed since.
pub(super) fn find<'r, 'f>(response: &'r ProduceResponse<'f>, d: &Drained) -> Option<&'r PartitionProduceResponse<'f>> {
    let same_topic = |t: &&'r TopicProduceResponse<'f>| {
        if t.topic_id.is_zero() { t.name == &*d.topic } else { t.topic_id == d.topic_id }
    };
    let topic = response.responses.iter().find(same_topic)?;
    topic.partition_responses.iter().find(|p| p.index == d.partition)
}

pub(super) fn owned(p: &PartitionProduceResponse<'_>) -> PartitionAnswer {
    let of_record = p.record_errors.first().and_then(|error| error.batch_index_error_message);
    PartitionAnswer {
        code: p.error_code,
        message: of_record.or(p.error_message).map(str::to_owned),
        invalid_records: p.record_errors.iter().map(|error| error.batch_index).collect::<BTreeSet<_>>().len(),
        acknowledged: Acknowledged { base_offset: p.base_offset, log_append_time_ms: p.log_append_time_ms },
    }
}

/// Gets a producer id from any broker: an idempotent producer without transactions has no coordinator.
pub(super) async fn init_producer_id(cluster: &Cluster) -> Result<ProducerIdAndEpoch, Error> {
    let connection = cluster.any_broker().await?;
    let request =
        InitProducerIdRequest { transactional_id: None, transaction_timeout_ms: i32::MAX, ..Default::default() };
    let response = connection.send(&request).await?;
    let decoded = response.decode()?;
    check(decoded.error_code, || "getting a producer ID".to_owned(), None)?;
    Ok(ProducerIdAndEpoch { id: decoded.producer_id, epoch: decoded.producer_epoch })
}
