//! Requests of a share consumer to one broker: ShareFetch with the acknowledgements of earlier records, and
//! ShareAcknowledge.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_protocol::messages::share_acknowledge_request as a;
use ottla_protocol::messages::share_fetch_request as f;
use ottla_protocol::messages::share_fetch_response::PartitionData;
use ottla_protocol::{ErrorCode, Uuid};

use super::SharedRecord;
use super::acknowledgements::{Acknowledgements, Acquired};
use crate::TopicPartition;
use crate::cluster::{Cluster, Lane};
use crate::config::ConsumerConfig;
use crate::consumer::decode::{DecodeOptions, FetchedRecords};
use crate::error::{Error, check};

/// Session epoch that ends a session.
const FINAL: i32 = -1;

/// Ranges of offsets with one acknowledgement type.
type Ranges = Vec<(i64, i64, i8)>;

/// A partition with its topic id.
#[derive(Debug, Clone)]
pub(super) struct Partition {
    pub(super) topic_id: Uuid,
    pub(super) partition: TopicPartition,
}

/// The share session with a broker.
#[derive(Debug, Default)]
pub(super) struct Session {
    epoch: i32,
    partitions: BTreeMap<TopicPartition, Uuid>,
}

/// A fetch, and the session that it belongs to.
#[derive(Debug)]
pub(super) struct Request {
    session: Session,
    /// Partitions that are new to the session, or have acknowledgements.
    named: Vec<(Partition, Ranges)>,
    forgotten: Vec<Partition>,
}

/// The outcome of a fetch.
pub(super) struct Fetched {
    pub(super) broker: i32,
    pub(super) session: Session,
    pub(super) records: Result<Vec<SharedRecord>, Error>,
    pub(super) acquired: Vec<(TopicPartition, Vec<Acquired>)>,
    /// Partitions of a session that has ended. Their records are no longer acquired.
    pub(super) lost: Vec<TopicPartition>,
    /// A partition whose acknowledgements in the request may not be stored.
    pub(super) unacknowledged: Option<TopicPartition>,
    /// Another broker leads one of the partitions.
    pub(super) has_moved: bool,
    /// The uncompressed bytes of the fetched records.
    pub(super) bytes: usize,
    /// `None` without a response.
    pub(super) throttle_time_ms: Option<i32>,
}

impl Session {
    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// The next fetch of the session. The first one carries no acknowledgements.
    pub(super) fn request(mut self, wanted: Vec<Partition>, acknowledgements: &mut Acknowledgements) -> Request {
        let mut named = Vec::new();
        let forgotten: Vec<Partition> = self
            .partitions
            .iter()
            .filter(|(partition, _)| !wanted.iter().any(|wanted| wanted.partition == **partition))
            .map(|(partition, topic_id)| Partition { topic_id: *topic_id, partition: partition.clone() })
            .collect();
        for partition in wanted.into_iter().chain(forgotten.iter().cloned()) {
            let ranges = if self.epoch == 0 { Ranges::new() } else { acknowledgements.take(&partition.partition) };
            let is_new = self.partitions.insert(partition.partition.clone(), partition.topic_id).is_none();
            if is_new || !ranges.is_empty() {
                named.push((partition, ranges));
            }
        }
        for gone in &forgotten {
            self.partitions.remove(&gone.partition);
        }
        Request { session: self, named, forgotten }
    }

    /// The session after an answered request.
    fn advanced(self) -> Self {
        Self { epoch: self.epoch.checked_add(1).unwrap_or(1), ..self }
    }
}

/// Sends a ShareFetch. An error ends the session.
pub(super) async fn send(
    cluster: &Cluster,
    config: &ConsumerConfig,
    member: &Arc<str>,
    broker: i32,
    request: Request,
) -> Fetched {
    let mut fetched = Fetched {
        broker,
        session: Session::default(),
        records: Ok(Vec::new()),
        acquired: Vec::new(),
        lost: Vec::new(),
        unacknowledged: None,
        has_moved: false,
        bytes: 0,
        throttle_time_ms: None,
    };
    let partitions: Vec<TopicPartition> = request.session.partitions.keys().cloned().collect();
    let acknowledged = request.named.iter().find(|(_, ranges)| !ranges.is_empty());
    let acknowledged = acknowledged.map(|(partition, _)| partition.partition.clone());
    if let Err(error) = exchange(cluster, config, member, request, &mut fetched).await {
        fetched.unacknowledged = acknowledged;
        // The broker has lost the session, or the connection is gone: the next request begins another one.
        (fetched.has_moved, fetched.lost) = (true, partitions);
        (fetched.session, fetched.acquired) = (Session::default(), Vec::new());
        let is_lost =
            matches!(error.code(), Some(ErrorCode::ShareSessionNotFound | ErrorCode::InvalidShareSessionEpoch));
        if !is_lost && !error.is_retriable() {
            fetched.records = Err(error);
        }
    }
    fetched
}

async fn exchange(
    cluster: &Cluster,
    config: &ConsumerConfig,
    member: &str,
    request: Request,
    fetched: &mut Fetched,
) -> Result<(), Error> {
    let connection = cluster.broker(Lane::Fetch, fetched.broker).await?;
    let message = message(config, member, &request);
    let version = connection.version::<f::ShareFetchRequest<'_>>()?;
    let timeout = config.client.request_timeout + config.fetch_max_wait;
    let response = connection.send_at(version, &message, timeout).await?;
    let decoded = response.decode()?;
    fetched.throttle_time_ms = Some(decoded.throttle_time_ms);
    check(decoded.error_code, || format!("the share session with broker {}", fetched.broker), None)?;
    let mut records = Vec::new();
    for topic in &decoded.responses {
        for partition in &topic.partitions {
            let is_this = |(tp, id): &(&TopicPartition, &Uuid)| {
                **id == topic.topic_id && tp.partition == partition.partition_index
            };
            // A forgotten partition has left the session, but the request may have its last acknowledgements.
            let mut named = request.named.iter().map(|(named, _)| (&named.partition, &named.topic_id));
            if partition.acknowledge_error_code != 0
                && let Some((tp, _)) = named.find(is_this)
            {
                fetched.unacknowledged = Some(tp.clone());
                let code = partition.acknowledge_error_code;
                tracing::warn!(partition = %tp, code, "acknowledgements failed; records may be delivered again");
            }
            let Some((tp, _)) = request.session.partitions.iter().find(is_this) else { continue };
            if partition.error_code == ErrorCode::TopicAuthorizationFailed.code() {
                check(partition.error_code, || tp.to_string(), None)?;
            }
            if partition.error_code != 0 {
                fetched.has_moved = true;
                tracing::debug!(partition = %tp, code = partition.error_code, "share fetch failed; retrying");
                continue;
            }
            let bytes = response.share(partition.records.bytes());
            let (acquired, decoded_bytes) = decode(config, tp, partition, bytes, &mut records)?;
            fetched.bytes += decoded_bytes;
            if !acquired.is_empty() {
                fetched.acquired.push((tp.clone(), acquired));
            }
        }
    }
    fetched.records = Ok(records);
    fetched.session = request.session.advanced();
    Ok(())
}

fn message<'a>(config: &'a ConsumerConfig, member: &'a str, request: &Request) -> f::ShareFetchRequest<'a> {
    let records = i32::try_from(config.max_poll_records).unwrap_or(i32::MAX);
    f::ShareFetchRequest {
        group_id: config.group_id.as_deref(),
        member_id: Some(member),
        share_session_epoch: request.session.epoch,
        max_wait_ms: i32::try_from(config.fetch_max_wait.as_millis()).unwrap_or(i32::MAX),
        min_bytes: config.fetch_min_bytes,
        max_bytes: config.fetch_max_bytes,
        max_records: records,
        batch_size: records,
        topics: request.named.iter().map(fetch_topic).collect(),
        forgotten_topics_data: request
            .forgotten
            .iter()
            .map(|gone| f::ForgottenTopic {
                topic_id: gone.topic_id,
                partitions: vec![gone.partition.partition],
                ..Default::default()
            })
            .collect(),
        ..Default::default()
    }
}

fn fetch_topic((partition, ranges): &(Partition, Ranges)) -> f::FetchTopic<'static> {
    let batch = |(first_offset, last_offset, kind): &(i64, i64, i8)| f::AcknowledgementBatch {
        first_offset: *first_offset,
        last_offset: *last_offset,
        acknowledge_types: vec![*kind],
        ..Default::default()
    };
    let data = f::FetchPartition {
        partition_index: partition.partition.partition,
        acknowledgement_batches: ranges.iter().map(batch).collect(),
        ..Default::default()
    };
    f::FetchTopic { topic_id: partition.topic_id, partitions: vec![data], ..Default::default() }
}

/// Decodes the acquired records of a partition. Returns the acquired ranges, and the decoded bytes.
fn decode(
    config: &ConsumerConfig,
    tp: &TopicPartition,
    partition: &PartitionData<'_>,
    bytes: bytes::Bytes,
    records: &mut Vec<SharedRecord>,
) -> Result<(Vec<Acquired>, usize), Error> {
    let range = |range: &ottla_protocol::messages::share_fetch_response::AcquiredRecords<'_>| Acquired {
        first_offset: range.first_offset,
        last_offset: range.last_offset,
        records: BTreeSet::new(),
    };
    let mut acquired: Vec<Acquired> = partition.acquired_records.iter().map(range).collect();
    let mut fetched = FetchedRecords::new(tp.clone(), bytes, 0, [], DecodeOptions::of(config).without_room());
    while let Some(record) = fetched.next()? {
        let contains = |range: &Acquired| (range.first_offset..=range.last_offset).contains(&record.offset);
        let Some(index) = acquired.iter().position(contains) else { continue };
        if let (Some(range), Some(of_range)) = (acquired.get_mut(index), partition.acquired_records.get(index)) {
            range.records.insert(record.offset);
            records.push(SharedRecord { record, delivery_count: of_range.delivery_count });
        }
    }
    Ok((acquired, fetched.take_decoded_bytes()))
}

/// Sends all acknowledgements for a broker, and ends the session if `is_last`.
pub(super) async fn acknowledge(
    cluster: &Cluster,
    config: &ConsumerConfig,
    member: &str,
    broker: i32,
    session: &mut Session,
    acknowledgements: &mut Acknowledgements,
    is_last: bool,
) -> Result<(), Error> {
    let partitions = session.partitions.iter();
    let ranges: Vec<_> = partitions.map(|(tp, id)| (tp, *id, acknowledgements.take(tp))).collect();
    let is_empty = ranges.iter().all(|(_, _, ranges)| ranges.is_empty());
    if session.epoch == 0 || !is_last && is_empty {
        return Ok(());
    }
    let batch = |(first_offset, last_offset, kind): &(i64, i64, i8)| a::AcknowledgementBatch {
        first_offset: *first_offset,
        last_offset: *last_offset,
        acknowledge_types: vec![*kind],
        ..Default::default()
    };
    let topic = |(tp, topic_id, ranges): &(&TopicPartition, Uuid, Ranges)| a::AcknowledgeTopic {
        topic_id: *topic_id,
        partitions: vec![a::AcknowledgePartition {
            partition_index: tp.partition,
            acknowledgement_batches: ranges.iter().map(batch).collect(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let request = a::ShareAcknowledgeRequest {
        group_id: config.group_id.as_deref(),
        member_id: Some(member),
        share_session_epoch: if is_last { FINAL } else { session.epoch },
        topics: ranges.iter().filter(|(_, _, ranges)| !ranges.is_empty()).map(topic).collect(),
        ..Default::default()
    };
    let connection = cluster.broker(Lane::Fetch, broker).await?;
    let response = connection.send(&request).await?;
    let decoded = response.decode()?;
    if let Err(error) = check(decoded.error_code, || format!("the share session with broker {broker}"), None) {
        // The broker has ended an idle session, and the next fetch begins a new one.
        *session = Session::default();
        return if is_empty { Ok(()) } else { Err(error) };
    }
    *session = std::mem::take(session).advanced();
    for partition in decoded.responses.iter().flat_map(|topic| &topic.partitions) {
        check(partition.error_code, || format!("records of partition {}", partition.partition_index), None)?;
    }
    Ok(())
}
