//! [`SourceTask`]: reads partitions of the source, and writes down which offsets their records get in the target.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_client::{
    Cluster, Consumer, ConsumerRecord, Delivery, Error, ErrorCode, Producer, ProducerRecord, TopicPartition,
};
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{self, OffsetReader, SourceKey, SourceRecord};
use ottla_connect_api::data::{Data, Record, Schema, Type, Value};
use ottla_connect_api::position::{CompactRecord, OffsetSeries, SourcePosition, expand};
use ottla_connect_api::{DataError, Health, Work};
use ottla_env::task::{self, AbortOnDrop};
use ottla_env::time::{self, Instant};
use ottla_schemas::json::Json;

use super::properties as p;
use super::records::OffsetSync;
use super::settings::{Settings, Side, failed};
use super::source_connector::TASK_PARTITIONS;
use super::syncs::Pace;
use super::{number, text};
use crate::warnings;

/// The member of a stored offset that has `TOPIC_ID@CLUSTER_ID`. Apache Kafka's connector ignores it.
const SOURCE_ID: &str = "source_id";
/// Pairs of offsets that wait for the producer.
const MAX_PENDING: usize = 1000;
/// How long a missing topic of offset pairs holds up the task.
const MAX_BLOCK: Duration = Duration::from_secs(2);
/// The wait after pairs could not be written.
const RETRY: Duration = Duration::from_secs(30);
/// The wait after the source could not be read.
const PAUSE: Duration = Duration::from_secs(1);
/// The time between checks that the source cluster responds.
const PROBE_INTERVAL: Duration = Duration::from_secs(20);

/// Reads partitions of the source, and writes down which offsets their records get in the target.
#[derive(Debug)]
pub(super) struct SourceTask {
    probe: Option<AbortOnDrop>,
    settings: Settings,
    partitions: Vec<TopicPartition>,
    poll_timeout: Duration,
    offsets: Arc<dyn OffsetReader>,
    consumer: Option<Consumer>,
    syncs: Option<Syncs>,
    /// The schema of keys, values and headers.
    schema: Arc<Schema>,
    health: Health,
}

/// Checks that the source cluster responds, and that the task's partitions have leaders.
async fn probe(cluster: Cluster, partitions: Vec<TopicPartition>, health: Health) {
    loop {
        match crate::leaders::check(&cluster, &partitions).await {
            Ok(()) => health.working(),
            Err(error) => health.blocked(failed(Side::Source, error)),
        }
        time::sleep(PROBE_INTERVAL).await;
    }
}

impl SourceTask {
    pub(super) fn new(config: Config, offsets: Arc<dyn OffsetReader>) -> Result<Self, DataError> {
        let settings = Settings::new(config)?;
        let config = &settings.config;
        let assigned = config.0.get(TASK_PARTITIONS).map_or("", String::as_str);
        let partitions =
            assigned.split(',').filter(|name| !name.is_empty()).map(partition).collect::<Result<_, _>>()?;
        let poll_timeout = Duration::from_millis(u64::try_from(config.long(&p::POLL_TIMEOUT)?).unwrap_or_default());
        let syncs = if config.boolean(&p::EMIT_SYNCS)? { Some(Syncs::new(&settings)?) } else { None };
        Ok(Self {
            partitions,
            poll_timeout,
            offsets,
            consumer: None,
            syncs,
            schema: Arc::new(Schema::new(Type::Bytes).optional()),
            settings,
            health: Health::default(),
            probe: None,
        })
    }

    /// Makes the consumer, at the positions after the stored offsets.
    async fn connect(&mut self) -> Result<(), DataError> {
        let config = self.settings.consumer(Side::Source, "replication-consumer")?;
        let connected = Consumer::connect(config).await.inspect_err(|error| self.health.blocked(error));
        let Some(mut consumer) = or_later(connected).await? else { return Ok(()) };
        consumer.assign(self.partitions.iter().cloned());
        let mut unidentified = 0;
        for tp in &self.partitions {
            let stored = self.offsets.offset(&self.source_partition(&tp.topic, tp.partition)).await?;
            if let Some(offset) = stored.as_ref().and_then(|stored| number(stored, "offset")) {
                consumer.seek(tp, offset.saturating_add(1)).map_err(|e| failed(Side::Source, e))?;
                let id = stored.as_ref().and_then(|stored| text(stored, SOURCE_ID));
                let identity = id.and_then(|id| id.split_once('@'));
                if let Some((Ok(topic_id), cluster_id)) = identity.map(|(topic, cluster)| (topic.parse(), cluster)) {
                    consumer.expect_topic(tp, cluster_id, topic_id);
                } else {
                    unidentified += 1;
                }
            }
        }
        if unidentified > 0 {
            tracing::warn!(
                partitions = unidentified,
                "stored offsets have no topic ID; reset them if their topics were recreated while the task was stopped"
            );
            warnings::OFFSET_UNVERIFIED.report("");
        }
        // Refreshing the consumer's own metadata would suppress its refreshes.
        let cluster = Cluster::lazy(consumer.cluster().config()).map_err(|e| failed(Side::Source, e))?;
        let probe = task::spawn("mirror-probe", probe(cluster, self.partitions.clone(), self.health.clone()));
        self.probe = Some(probe.abort_on_drop());
        self.consumer = Some(consumer);
        Ok(())
    }

    fn source_partition(&self, topic: &str, partition: i32) -> SourceKey {
        let members = [
            ("cluster", Json::String(self.settings.source.clone())),
            ("partition", Json::Number(partition.into())),
            ("topic", Json::String(topic.to_owned())),
        ];
        members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }

    fn convert_all(&self, records: Vec<ConsumerRecord>) -> Vec<CompactRecord> {
        let mut converted = Vec::with_capacity(records.len());
        let mut records = records.into_iter();
        while let [first, rest @ ..] = records.as_slice() {
            let tp = first.topic_partition();
            let same = rest.iter().take_while(|next| next.partition == tp.partition && next.topic == tp.topic);
            let (count, series) = (1 + same.count(), Arc::new(self.series(&tp)));
            let topic = self.settings.policy.remote(&self.settings.source, &tp.topic);
            converted.extend(records.by_ref().take(count).map(|record| self.convert(record, &series, &topic)));
        }
        converted
    }

    /// What the positions of consecutive records of a partition have in common.
    fn series(&self, tp: &TopicPartition) -> OffsetSeries {
        let identity = self.consumer.as_ref().and_then(|consumer| consumer.topic_identity(tp));
        let id = identity.map(|(cluster_id, topic_id)| format!("{topic_id}@{cluster_id}"));
        OffsetSeries {
            partition: self.source_partition(&tp.topic, tp.partition),
            common: id.into_iter().map(|id| (SOURCE_ID.to_owned(), Json::String(id))).collect(),
            member: "offset",
            reports_each_write: self.syncs.is_some(),
        }
    }

    fn convert(&self, record: ConsumerRecord, series: &Arc<OffsetSeries>, topic: &str) -> CompactRecord {
        let data = |bytes: Option<bytes::Bytes>| Data {
            schema: Some(Arc::clone(&self.schema)),
            value: bytes.map_or(Value::Null, Value::Bytes),
        };
        let header = |(name, value): (bytes::Bytes, _)| (String::from_utf8_lossy(&name).into_owned(), data(value));
        CompactRecord {
            position: SourcePosition::InSeries(Arc::clone(series), record.offset.into()),
            record: Record {
                topic: topic.to_owned(),
                partition: Some(record.partition),
                key: data(record.key),
                value: data(record.value),
                timestamp_ms: Some(record.timestamp_ms).filter(|timestamp| *timestamp >= 0),
                headers: record.headers.into_iter().map(header).collect(),
            },
        }
    }
}

impl connector::SourceTask for SourceTask {
    fn health(&self) -> Health {
        self.health.clone()
    }

    fn poll(&mut self) -> Work<'_, Result<Vec<SourceRecord>, DataError>> {
        expand(self.poll_compact())
    }

    fn poll_compact(&mut self) -> Work<'_, Result<Vec<CompactRecord>, DataError>> {
        Box::pin(async {
            if let Some(syncs) = &mut self.syncs {
                syncs.write().await;
            }
            if self.consumer.is_none() {
                self.connect().await?;
            }
            let Some(consumer) = &mut self.consumer else { return Ok(Vec::new()) };
            let records = or_later(consumer.poll(self.poll_timeout).await).await?;
            Ok(self.convert_all(records.unwrap_or_default()))
        })
    }

    fn written(&mut self, source_partition: &SourceKey, source_offset: &SourceKey, offset: i64) {
        let place =
            (text(source_partition, "topic"), number(source_partition, "partition"), number(source_offset, "offset"));
        let (Some(syncs), (Some(topic), Some(partition), Some(upstream))) = (&mut self.syncs, place) else { return };
        // With acks=0 the offset is unknown.
        if offset >= 0 {
            syncs.add(topic, i32::try_from(partition).unwrap_or_default(), upstream, offset);
        }
    }

    fn committed(&mut self) -> Work<'_, Result<(), DataError>> {
        Box::pin(async {
            if let Some(syncs) = &mut self.syncs {
                syncs.push_delayed();
                syncs.write().await;
            }
            Ok(())
        })
    }
}

/// The records of a partition that are in the target.
#[derive(Debug, Default)]
struct Progress {
    pace: Pace,
    /// The last pair, if it can wait until the worker has stored its offsets.
    delayed: Option<(i64, i64)>,
}

/// The pairs of offsets that are to be written down.
#[derive(Debug)]
struct Syncs {
    settings: Settings,
    side: Side,
    topic: String,
    most_lag: i64,
    producer: Option<Producer>,
    /// The last pair that was sent. Its outcome reveals a missing permission.
    last_sent: Option<Delivery>,
    retry_at: Instant,
    /// By topic and partition.
    progress: BTreeMap<Arc<str>, BTreeMap<i32, Progress>>,
    /// At most [`MAX_PENDING`], and one of each partition beyond.
    pending: VecDeque<(TopicPartition, (i64, i64))>,
}

impl Syncs {
    fn new(settings: &Settings) -> Result<Self, DataError> {
        let (side, topic) = settings.offset_syncs()?;
        Ok(Self {
            settings: settings.clone(),
            side,
            topic,
            most_lag: settings.config.long(&p::OFFSET_LAG)?,
            producer: None,
            last_sent: None,
            retry_at: Instant::now(),
            progress: BTreeMap::new(),
            pending: VecDeque::new(),
        })
    }

    fn add(&mut self, topic: &str, partition: i32, upstream: i64, downstream: i64) {
        let partitions = match self.progress.get_mut(topic) {
            Some(partitions) => partitions,
            None => self.progress.entry(Arc::from(topic)).or_default(),
        };
        let progress = partitions.entry(partition).or_default();
        if progress.pace.is_due(upstream, downstream, self.most_lag) {
            progress.delayed = None;
            self.push(TopicPartition::new(topic, partition), (upstream, downstream));
        } else {
            progress.delayed = Some((upstream, downstream));
        }
    }

    /// Adds a pair to those that are written next. When there are many, it replaces an earlier one of its partition.
    fn push(&mut self, tp: TopicPartition, pair: (i64, i64)) {
        let is_full = self.pending.len() >= MAX_PENDING;
        match self.pending.iter_mut().rev().find(|(other, _)| is_full && *other == tp) {
            Some((_, earlier)) => *earlier = pair,
            None => self.pending.push_back((tp, pair)),
        }
    }

    fn push_delayed(&mut self) {
        let mut delayed = Vec::new();
        for (topic, partitions) in &mut self.progress {
            for (partition, progress) in partitions {
                if let Some(pair) = progress.delayed.take() {
                    delayed.push((TopicPartition::new(Arc::clone(topic), *partition), pair));
                }
            }
        }
        for (tp, pair) in delayed {
            self.push(tp, pair);
        }
    }

    /// Hands the pending pairs to the producer. Records are replicated also while that is not possible.
    async fn write(&mut self) {
        if Instant::now() < self.retry_at {
            return;
        }
        if let Err(e) = self.send_pending().await {
            tracing::warn!("offsets cannot be written to topic {}: {e}", self.topic);
            self.retry_at = Instant::now() + RETRY;
        }
    }

    async fn send_pending(&mut self) -> Result<(), DataError> {
        if let Some(Err(e)) = self.last_sent.take().and_then(|delivery| delivery.into_future().now_or_never()) {
            return Err(failed(self.side, e));
        }
        while let Some((tp, (upstream, downstream))) = self.pending.front() {
            let sync = OffsetSync {
                topic: tp.topic.to_string(),
                partition: tp.partition,
                upstream: *upstream,
                downstream: *downstream,
            };
            let (key, value) = (sync.key()?, sync.value());
            let record = ProducerRecord::new(&self.topic, &value).with_key(&key).with_partition(0);
            let producer = match &self.producer {
                Some(producer) => producer,
                None => {
                    let mut config = self.settings.producer(self.side, "offset-syncs-producer")?;
                    config.max_block = MAX_BLOCK;
                    let producer = Producer::connect(config).await.map_err(|e| failed(self.side, e))?;
                    self.producer.insert(producer)
                }
            };
            // A pair that is lost makes translated offsets less exact, until the next one.
            self.last_sent = Some(producer.send(record).await.map_err(|e| failed(self.side, e))?);
            self.pending.pop_front();
        }
        Ok(())
    }
}

/// The value, or `None` after an error that may pass. It waits then, because the caller tries again.
async fn or_later<T>(outcome: Result<T, Error>) -> Result<Option<T>, DataError> {
    match outcome {
        Err(e) if e.is_retriable() => {
            tracing::warn!("the source cluster cannot be read: {e}");
            time::sleep(PAUSE).await;
            Ok(None)
        }
        Err(e) if e.code() == Some(ErrorCode::TopicAuthorizationFailed) => {
            Err(failed(Side::Source, format!("{e}. Grant Read on the topic, or add it to topics.exclude")))
        }
        outcome => outcome.map(Some).map_err(|e| failed(Side::Source, e)),
    }
}

/// The partition in a text such as `orders-3`.
fn partition(name: &str) -> Result<TopicPartition, DataError> {
    let parts = name.rsplit_once('-').and_then(|(topic, partition)| Some((topic, partition.parse().ok()?)));
    let (topic, partition): (_, i32) =
        parts.ok_or_else(|| DataError::new(format!("`{name}` is not a valid partition")))?;
    Ok(TopicPartition::new(topic, partition))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_delayed_pair_of_a_partition_is_written_and_only_once() {
        let config = Config([("source.cluster.alias".to_owned(), "A".to_owned())].into());
        let mut syncs = Syncs::new(&Settings::new(config).unwrap()).unwrap();
        // The first pair of a partition is due at once, and so is one after a gap.
        for (partition, upstream, downstream) in [(0, 0, 10), (0, 1, 11), (1, 0, 0), (1, 1, 1), (0, 2, 12), (1, 5, 2)] {
            syncs.add("t", partition, upstream, downstream);
        }
        syncs.push_delayed();
        syncs.push_delayed();
        let pending: Vec<_> = syncs.pending.iter().map(|(tp, pair)| (tp.partition, *pair)).collect();
        assert_eq!(pending, [(0, (0, 10)), (1, (0, 0)), (1, (5, 2)), (0, (2, 12))]);
    }

    #[test]
    fn a_full_queue_keeps_the_latest_pair_of_each_partition() {
        let config = Config([("source.cluster.alias".to_owned(), "A".to_owned())].into());
        let mut syncs = Syncs::new(&Settings::new(config).unwrap()).unwrap();
        let ([busy, late], last) = ([0, 1].map(|number| TopicPartition::new("t", number)), 2 * MAX_PENDING as i64);
        (0..=last).for_each(|offset| syncs.push(busy.clone(), (offset, offset)));
        syncs.push(late.clone(), (7, 8));
        assert_eq!(syncs.pending.split_off(MAX_PENDING - 1), [(busy, (last, last)), (late, (7, 8))]);
    }
}
