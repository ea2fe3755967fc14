//! Writes records that a share group has given up to its dead-letter topic (KIP-1191).
//!
//! A dead letter names the record and the reason in its headers. With `errors.deadletterqueue.copy.record.enable` it
//! has the key and the value, too, and with `ottla.deadletterqueue.copy.headers.enable` the original headers.
//! Partition `p` of the source writes to partition `p` modulo the partitions of the dead-letter topic.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use ottla_client::backoff::Backoff;
use ottla_env::{random, task, time};
use ottla_metadata::config::TopicConfig;
use ottla_protocol::ErrorCode;
use ottla_protocol::message::Records;
use ottla_protocol::messages::produce_request::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ottla_protocol::record_batch::{self, BatchBuilder, BatchOptions};
use ottla_protocol::records::Record;
use ottla_protocol::share_status::EXPIRED_MESSAGE;
use ottla_storage::{AppendOrigin, ReadError};

use super::dead_letter_counters::DeadLetterCounters;
use super::partition::{Cause, DeadLetters};
use super::settings;
use crate::auto_topics::AutoTopicCreationManager;
use crate::broker_context::BrokerContext;
use crate::delayed::produce::wait_until_committed;
use crate::remote_log::fetch::{RemoteFetch, RemoteLogReader};
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;
use crate::replica::partition_errors;
use crate::replica::read::{Read, ReadOutcome, ReadRefused, Reader};

/// Attempts to write a batch.
const ATTEMPTS: u32 = 5;
/// First and longest pause between two attempts.
const PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));
/// Longest wait for followers, and for the response of another broker.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Bytes of source records that are in memory at a time. A larger batch is read alone.
const READ_BYTES: u32 = 1 << 20;
/// The assumed size of a record, which keeps the read for a few letters small.
const RECORD_BYTES: u64 = 4 << 10;
/// Prefix of the headers that identify the origin and the cause.
const HEADER_PREFIX: &[u8] = b"__dlq.errors.";

/// Why a dead-letter topic does not get records.
#[derive(Debug, thiserror::Error)]
enum Undeliverable {
    #[error("the group has no dead-letter topic")]
    NoTopic,
    #[error("topic {0} does not exist, and errors.deadletterqueue.auto.create.topics.enable is false")]
    Missing(String),
    #[error("dead letters require share.version=2")]
    ShareVersion,
    #[error("topic {0} is internal")]
    Internal(String),
    #[error("topic {0} does not have errors.deadletterqueue.group.enable=true")]
    NotEnabled(String),
    #[error("the name of topic {0} does not begin with errors.deadletterqueue.topic.name.prefix={1}")]
    Prefix(String, String),
    #[error("topic {0} could not be created: {1}")]
    NotCreated(String, String),
    #[error("topic {0}: {1}")]
    Topic(String, ErrorCode),
}

/// Builds the dead letters of one partition for one group.
struct Composer {
    group: String,
    source: Arc<Partition>,
    /// Headers from which `ottla redrive` determines whether an offset still has the same record.
    identity: Vec<(&'static str, String)>,
    copies_record: bool,
    copies_headers: bool,
    /// `ottla.record.max.age.ms`. It tells `ottla redrive` that the record needs a new timestamp.
    max_age_ms: Option<String>,
    /// `max.message.bytes` of the dead-letter topic.
    max_bytes: usize,
    /// The records that have no letter yet, ascending.
    left: VecDeque<DeadLetters>,
    /// Letters that have not been sent yet.
    batches: Vec<BatchBuilder>,
}

/// Writes to the dead-letter topics of share groups. Kafka class: `ShareGroupDLQManager`.
#[derive(Debug)]
pub(crate) struct DeadLetterTopics {
    context: Arc<BrokerContext>,
    replicas: Arc<ReplicaManager>,
    topics: Arc<AutoTopicCreationManager>,
    /// Set by the first fetch, because remote storage starts after the broker.
    pub(super) remote_log: OnceLock<RemoteLogReader>,
    pub(crate) counters: DeadLetterCounters,
}

impl DeadLetterTopics {
    pub(super) fn new(
        context: Arc<BrokerContext>,
        replicas: Arc<ReplicaManager>,
        topics: Arc<AutoTopicCreationManager>,
    ) -> Self {
        Self { context, replicas, topics, remote_log: OnceLock::new(), counters: DeadLetterCounters::default() }
    }
}

/// Writes dead letters. Logs a failure: the records are lost to the topic then, but not in the source.
pub(super) async fn write(
    topics: &DeadLetterTopics,
    group: &str,
    source: &Arc<Partition>,
    leader_epoch: i32,
    letters: &[DeadLetters],
) {
    let (Some(first), Some(last)) = (letters.first(), letters.last()) else { return };
    if let Err(cause) = try_write(topics, group, source, leader_epoch, letters).await {
        let (first_offset, last_offset) = (first.first_offset, last.last_offset);
        tracing::warn!(group, topic = %source.topic, partition = source.index, first_offset, last_offset, %cause,
            "failed to write records to the dead-letter topic");
    }
}

async fn try_write(
    topics: &DeadLetterTopics,
    group: &str,
    source: &Arc<Partition>,
    leader_epoch: i32,
    letters: &[DeadLetters],
) -> Result<(), Undeliverable> {
    let count = letters.iter().map(|range| range.last_offset.abs_diff(range.first_offset) + 1).sum();
    let found = find_topic(topics, group).await;
    let topic = found.inspect_err(|cause| topics.counters.add_dropped(group, count, &cause.to_string()))?;
    let (config, image) = (&topics.context.config, topics.context.image());
    let mut identity = vec![
        ("__dlq.errors.topic.id", source.topic_id.to_string()),
        ("__dlq.errors.leader.epoch", leader_epoch.to_string()),
    ];
    identity.extend(image.topics.by_name(&topic).map(|own| ("__dlq.errors.dlq.topic.id", own.id.to_string())));
    let mut composer = Composer {
        group: group.to_owned(),
        source: Arc::clone(source),
        identity,
        copies_record: settings::copies_dead_letters(&image, group),
        copies_headers: settings::copies_dead_letter_headers(&image, group),
        max_age_ms: settings::expiry(&image, group).max_age_ms.map(|ms| ms.to_string()),
        max_bytes: TopicConfig::resolve(config, &image.configs, &topic).max_message_bytes,
        left: letters.iter().copied().collect(),
        batches: Vec::new(),
    };
    let mut outcome = Ok(());
    while let Some(next) = composer.left.front().copied() {
        let offsets = composer.left.back().map_or(0, |last| last.last_offset.abs_diff(next.first_offset));
        let max_bytes = offsets.saturating_add(1).saturating_mul(RECORD_BYTES).min(READ_BYTES.into()) as u32;
        // The timestamp alone does not justify waiting for remote storage.
        let remote_log = topics.remote_log.get().filter(|_| composer.copies_record || composer.copies_headers);
        let records = read(remote_log, source, next.first_offset, max_bytes).await;
        composer = task::blocking("dead letters", move || composer.compose(&next, &records.unwrap_or_default())).await;
        for batch in std::mem::take(&mut composer.batches) {
            let count = batch.record_count() as u64;
            let sent = send(topics, &topic, source.index, batch).await;
            match &sent {
                Ok(()) => topics.counters.add_written(group, count, &topic),
                Err(cause) => topics.counters.add_dropped(group, count, &cause.to_string()),
            }
            outcome = outcome.and(sent);
        }
    }
    outcome
}

/// Whether two ranges are written together. Expired records can be numerous and scattered.
pub(super) fn share_batches(a: &DeadLetters, b: &DeadLetters) -> bool {
    a.cause == Cause::Expired && b.cause == Cause::Expired
}

/// Finds the dead-letter topic of a group, or creates it.
async fn find_topic(topics: &DeadLetterTopics, group: &str) -> Result<String, Undeliverable> {
    let image = topics.context.image();
    let topic = settings::dead_letter_topic(&image, group).ok_or(Undeliverable::NoTopic)?.to_owned();
    if !settings::supports_dead_letters(&image) {
        return Err(Undeliverable::ShareVersion);
    }
    let config = topics.context.dynamic_config.load();
    let exists = image.topics.by_name(&topic).is_some();
    if !exists && !config.dead_letter_auto_create_topics {
        return Err(Undeliverable::Missing(topic));
    }
    if topic.starts_with("__") {
        return Err(Undeliverable::Internal(topic));
    }
    let own = TopicConfig::resolve(&topics.context.config, &image.configs, &topic);
    if exists && !own.errors_deadletterqueue_group_enable {
        return Err(Undeliverable::NotEnabled(topic));
    }
    if !topic.starts_with(&config.dead_letter_topic_prefix) {
        return Err(Undeliverable::Prefix(topic, config.dead_letter_topic_prefix.clone()));
    }
    if !exists && let Err(refusal) = topics.topics.create_dead_letter_topic(&topic).await {
        return Err(Undeliverable::NotCreated(topic, refusal.message));
    }
    Ok(topic)
}

/// Reads source batches from an offset on, locally or from remote storage.
async fn read(
    remote_log: Option<&RemoteLogReader>,
    source: &Arc<Partition>,
    offset: i64,
    max_bytes: u32,
) -> Option<Bytes> {
    let request = Read {
        offset,
        current_leader_epoch: -1,
        last_fetched_epoch: -1,
        max_bytes,
        at_least_one_batch: true,
        reader: Reader::Uncommitted,
        from_any_replica: false,
        may_wait: true,
    };
    let (partition, dir) = (Arc::clone(source), Arc::clone(source.log().dir()));
    let local = dir.reads.run("dead letters", move || {
        partition.read(&request).map(|outcome| {
            let ReadOutcome::Records(mut info, log) = outcome else { return None };
            log.verify(&mut info).ok()?;
            info.slice?.read().ok().map(Bytes::from)
        })
    });
    match local.await {
        Err(ReadRefused::Log(ReadError::MovedToTieredStorage { .. })) => {}
        local => return local.ok()?,
    }
    let partition = Arc::clone(source);
    let fetch = RemoteFetch { partition, offset, max_bytes, at_least_one_batch: true, is_committed: false };
    Some(time::timeout(TIMEOUT, remote_log?.read(&fetch)).await.ok()?.ok()?.records)
}

impl Composer {
    /// Finishes at least one offset of the next range. Records that are missing or unreadable have no content.
    fn compose(mut self, next: &DeadLetters, records: &[u8]) -> Self {
        self.copy_from(records);
        if self.left.front() == Some(next) {
            self.append_missing(next.last_offset + 1);
        }
        self
    }

    /// Builds the letters for batches of the source. Stops at the first error.
    fn copy_from(&mut self, records: &[u8]) -> Option<()> {
        let (limit, mut scratch) = (self.source.log().config().max_decompressed_batch_bytes(), Vec::new());
        for found in record_batch::batches(records) {
            let (header, batch) = found.ok()?;
            if header.last_offset() < self.left.front()?.first_offset {
                continue;
            }
            for record in record_batch::records(batch, &mut scratch, limit).ok()? {
                let record = record.ok()?;
                self.append_missing(header.offset_of(&record));
                if self.left.front()?.first_offset == header.offset_of(&record) {
                    // The stored state of Apache Kafka or an earlier release can include transaction markers.
                    if header.is_control() {
                        self.advance()
                    } else {
                        self.append(Some(&record), Some(header.timestamp_of(&record)))
                    }
                }
            }
            self.append_missing(header.next_offset());
            if self.batches.iter().map(BatchBuilder::len_bytes).sum::<usize>() >= READ_BYTES as usize {
                break;
            }
        }
        Some(())
    }

    /// Builds letters without content for the remaining records before `end`.
    fn append_missing(&mut self, end: i64) {
        while self.left.front().is_some_and(|next| next.first_offset < end) {
            self.append(None, None);
        }
    }

    /// Builds the letter of the next record. If it exceeds the topic's size limit, it only identifies the record.
    fn append(&mut self, record: Option<&Record<'_>>, timestamp_ms: Option<i64>) {
        let Some(next) = self.left.front().copied() else { return };
        let mut alone = BatchBuilder::new(BatchOptions::default());
        self.encode(&mut alone, &next, record, timestamp_ms);
        if alone.len_bytes() > self.max_bytes && record.is_some() {
            return self.append(None, timestamp_ms);
        }
        let max_bytes = self.max_bytes;
        match self.batches.pop_if(|last| last.len_bytes() + alone.len_bytes() <= max_bytes) {
            Some(mut last) => {
                self.encode(&mut last, &next, record, timestamp_ms);
                self.batches.push(last);
            }
            None => self.batches.push(alone),
        }
        self.advance();
    }

    /// Removes the next offset from those that need a letter.
    fn advance(&mut self) {
        if let Some(next) = self.left.pop_front().filter(|next| next.first_offset < next.last_offset) {
            self.left.push_front(DeadLetters { first_offset: next.first_offset + 1, ..next });
        }
    }

    fn encode(
        &self,
        batch: &mut BatchBuilder,
        letters: &DeadLetters,
        record: Option<&Record<'_>>,
        timestamp_ms: Option<i64>,
    ) {
        let (partition, offset) = (self.source.index.to_string(), letters.first_offset.to_string());
        let deliveries = letters.deliveries.to_string();
        let message = match letters.cause {
            Cause::Rejected => "Offset rejected by client.",
            Cause::DeliveryLimit => "Offset delivery count exceeded the threshold.",
            Cause::Expired => EXPIRED_MESSAGE,
        };
        let added = [
            ("__dlq.errors.topic", &*self.source.topic),
            ("__dlq.errors.partition", &partition),
            ("__dlq.errors.offset", &offset),
            ("__dlq.errors.group", &self.group),
            ("__dlq.errors.delivery.count", &deliveries),
            ("__dlq.errors.message", message),
        ]
        .map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())));
        let max_age = self.max_age_ms.as_ref().map(|ms| ("__dlq.errors.max.age.ms".as_bytes(), Some(ms.as_bytes())));
        let timestamp = timestamp_ms.map(|ms| ("__dlq.errors.timestamp", ms.to_string()));
        let own = record.filter(|_| self.copies_headers).map(|record| record.headers).unwrap_or_default();
        // Tools trust the added headers, so a producer must not be able to supply them.
        let headers = own.filter(|(name, _)| !name.starts_with(HEADER_PREFIX)).chain(added).chain(max_age);
        let identity = self.identity.iter().chain(&timestamp);
        let headers = headers.chain(identity.map(|(name, value)| (name.as_bytes(), Some(value.as_bytes()))));
        let (key, value) = record.filter(|_| self.copies_record).map_or((None, None), |r| (r.key, r.value));
        batch.append_at(batch.record_count() as i64, time::wall_clock_ms(), key, value, headers);
    }
}

/// Writes a batch to the leader of its partition. Tries again after an error that may pass.
async fn send(topics: &DeadLetterTopics, topic: &str, source: i32, batch: BatchBuilder) -> Result<(), Undeliverable> {
    let batch = batch.build();
    let mut backoff = Backoff::new(PAUSE.0, PAUSE.1);
    loop {
        match send_once(topics, topic, source, &batch).await {
            Ok(()) => return Ok(()),
            Err(code) if !code.is_retriable() || backoff.attempts() + 1 >= ATTEMPTS => {
                return Err(Undeliverable::Topic(topic.to_owned(), code));
            }
            Err(_) => time::sleep(backoff.next(random::next_u64())).await,
        }
    }
}

async fn send_once(topics: &DeadLetterTopics, topic: &str, source: i32, batch: &[u8]) -> Result<(), ErrorCode> {
    let image = topics.context.image();
    let found = image.topics.by_name(topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let count = i32::try_from(found.partitions.len()).unwrap_or(i32::MAX).max(1);
    let index = source % count;
    let leader = found.partitions.get(&index).ok_or(ErrorCode::UnknownTopicOrPartition)?.leader;
    if leader == topics.context.config.node_id {
        let partition = topics.replicas.find(topic, index).map_err(partition_errors::missing)?;
        let appended = partition.append(&mut batch.to_vec(), true, AppendOrigin::Client, time::wall_clock_ms());
        let appended = appended.map_err(|cause| partition_errors::append_refused(&cause))?;
        return wait_until_committed(&partition, appended.leader_epoch, appended.info.last_offset + 1, TIMEOUT).await;
    }
    let data = PartitionProduceData { index, records: Records::Bytes(batch), ..PartitionProduceData::default() };
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: i32::try_from(TIMEOUT.as_millis()).unwrap_or(i32::MAX),
        topic_data: vec![TopicProduceData {
            name: topic,
            topic_id: found.id,
            partition_data: vec![data],
            ..TopicProduceData::default()
        }],
        ..ProduceRequest::default()
    };
    let response = topics.context.peers.request(leader, &request, TIMEOUT).await;
    let response = response.map_err(|_| ErrorCode::NetworkException)?;
    let response = response.decode().map_err(|_| ErrorCode::UnknownServerError)?;
    let partition = response.responses.first().and_then(|topic| topic.partition_responses.first());
    match partition.and_then(|partition| ErrorCode::from_code(partition.error_code)) {
        Some(ErrorCode::None) => Ok(()),
        code => Err(code.unwrap_or(ErrorCode::UnknownServerError)),
    }
}
