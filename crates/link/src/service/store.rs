//! The durable state of all links, in a compacted internal topic that only brokers can write.
//!
//! Keys and values are JSON. Every broker keeps the latest value of each key in memory, and ignores records that it
//! cannot parse. A late write by a former leader only replaces a checkpoint with an older one, which is safe.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::Context as _;
use ottla_client::admin::{Candidate, ConfigChange, ConfigResource, Coordinators, NewTopic, OffsetSpec};
use ottla_client::state_topic::offset;
use ottla_client::{Admin, ClientConfig, Cluster, ConsumerRecord, Error, RangeReader, TopicPartition, Uuid};
use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use ottla_env::{time, watch};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::link::STATE_TOPIC;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::{TICK, is_coordinator, names, read, topic_property};
use crate::catalog::Note;
use crate::source::{Divergence, Position};
use crate::status::PartitionStatus;
use crate::target::MirrorPartition;

const REPLICATION_FACTOR: i16 = 3;
const POLICY: (&str, &str) = ("cleanup.policy", "compact");
const CONFIGS: [(&str, &str); 4] =
    [POLICY, ("segment.bytes", "16777216"), ("max.message.bytes", "8388608"), ("flush.messages", "1")];
const READ_BYTES: i32 = 1 << 20;
const TICKS_PER_PURGE: u64 = 60;
const TICKS_PER_REPLICA_CHECK: u32 = 5;

/// The first field is the ID of a link. Topic IDs are those of this cluster, so a recreated mirror topic has no state.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Key {
    Checkpoint(String, String, i32),
    Stop(String, String),
    Final(String, String, i32),
    Acls(String),
    /// The topics because of which ACLs are narrowed.
    Narrowing(String),
    Notes(String),
    Properties(String),
    /// The end of the last batches from which compaction may have removed a tombstone or marker.
    Gap(String, String, i32),
    /// The offset up to which the copy was found to lack none.
    Compared(String, String, i32),
    /// The state topic has had its intended replicas, so a lower number is the choice of an operator.
    Replicated,
}

impl Key {
    pub(super) fn checkpoint(link: &str, at: &MirrorPartition) -> Self {
        Self::of_partition(Self::Checkpoint, link, at)
    }

    pub(super) fn of_partition(kind: fn(String, String, i32) -> Self, link: &str, at: &MirrorPartition) -> Self {
        kind(link.to_owned(), at.topic_id.to_string(), at.partition.partition)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Value {
    Checkpoint(Checkpoint),
    /// The partition whose source has diverged, and the reason. [`Entry`] stores the kind.
    Stop(i32, String, #[serde(skip)] StopKind),
    /// The status of a partition when its copy ended.
    Final(PartitionStatus),
    /// Digests of the ACLs that the link has created.
    Acls(BTreeSet<u64>),
    /// The notes of the last pass that reached the source.
    Notes(Vec<Note>),
    Properties(Copied),
    Offset(i64),
    Topics(BTreeSet<String>),
    Done,
}

/// Why the copy of a topic has stopped.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum StopKind {
    /// Retention or compaction, which leave the original in place.
    Cleanup,
    #[default]
    #[serde(other)]
    Other,
}

impl StopKind {
    pub(super) fn of(divergence: &Divergence) -> Self {
        match divergence {
            Divergence::Overtaken { .. } | Divergence::Compacted { .. } => Self::Cleanup,
            _ => Self::Other,
        }
    }

    /// Releases up to 0.3.0 stored only the reason.
    fn of_old_reason(reason: &str) -> Self {
        let is_cleanup = reason.contains("the source deleted offsets") || reason.contains("compaction in the source");
        if is_cleanup { Self::Cleanup } else { Self::Other }
    }
}

/// Properties by the name of their topic or group.
pub(super) type ByName = BTreeMap<String, BTreeMap<String, String>>;

/// The properties that a link removes when its source does.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Copied {
    pub(super) topics: ByName,
    pub(super) groups: ByName,
}

/// A position of a partition, which may be ahead of its log or behind it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    pub(super) position: Position,
    pub(super) source_end: i64,
    /// See [`PartitionStatus::skipped`].
    pub(super) skipped: i64,
}

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    /// The writer's metadata offset. A broker with older metadata cannot tell whether the link or topic was deleted.
    metadata_offset: i64,
    value: Value,
    /// Releases up to 0.3.0 ignore this field, but could not parse a longer [`Value::Stop`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stop_kind: Option<StopKind>,
}

impl Entry {
    fn new(metadata_offset: i64, value: Value) -> Self {
        let stop_kind = if let Value::Stop(_, _, kind) = &value { Some(*kind) } else { None };
        Self { metadata_offset, value, stop_kind }
    }

    fn parse(json: &[u8]) -> Option<Self> {
        let mut entry: Self = serde_json::from_slice(json).ok()?;
        if let Value::Stop(_, reason, kind) = &mut entry.value {
            *kind = entry.stop_kind.unwrap_or_else(|| StopKind::of_old_reason(reason));
        }
        Some(entry)
    }
}

#[derive(Debug, Default)]
struct Replayed {
    topic_id: Uuid,
    next_offset: i64,
    entries: BTreeMap<Key, Entry>,
}

impl Replayed {
    fn apply(&mut self, record: &ConsumerRecord) -> Option<Entry> {
        let key = serde_json::from_slice(record.key.as_deref()?).ok()?;
        match &record.value {
            Some(value) => self.entries.insert(key, Entry::parse(value)?),
            None => self.entries.remove(&key),
        }
    }
}

#[derive(Debug)]
pub(super) struct Store {
    admin: Admin,
    reader: RangeReader,
    producer: Producer,
    images: watch::Receiver<Arc<MetadataImage>>,
    replayed: Mutex<Replayed>,
}

impl Store {
    pub(super) fn new(local: &ClientConfig, images: watch::Receiver<Arc<MetadataImage>>) -> anyhow::Result<Self> {
        let mut config = ProducerConfig { client: local.clone(), ..ProducerConfig::default() };
        for (name, value) in [
            // Brokers accept writes to internal topics only with this client ID.
            ("client.id", "__admin_client"),
            ("enable.idempotence", "false"),
            ("max.in.flight.requests.per.connection", "1"),
            ("batch.size", "262144"),
            ("max.request.size", "8388608"),
            ("max.block.ms", "10000"),
            ("delivery.timeout.ms", "15000"),
        ] {
            config.set(name, value)?;
        }
        let cluster = Cluster::lazy(&config.client)?;
        let producer = Producer::with_cluster(config, cluster.with_own_connections())?;
        let reader = RangeReader::new(&cluster);
        Ok(Self { admin: Admin::with_cluster(cluster), reader, producer, images, replayed: Mutex::default() })
    }

    fn get(&self, key: &Key) -> Option<Value> {
        self.replayed.lock().entries.get(key).map(|entry| entry.value.clone())
    }

    pub(super) fn checkpoint(&self, link: &str, at: &MirrorPartition) -> Option<Checkpoint> {
        let Value::Checkpoint(checkpoint) = self.get(&Key::checkpoint(link, at))? else { return None };
        Some(checkpoint)
    }

    pub(super) fn stop(&self, link: &str, topic: Uuid) -> Option<(i32, String, StopKind)> {
        let Value::Stop(partition, why, kind) = self.get(&Key::Stop(link.into(), topic.to_string()))? else {
            return None;
        };
        Some((partition, why, kind))
    }

    pub(super) fn final_status(&self, link: &str, topic: Uuid, index: i32) -> Option<PartitionStatus> {
        let Value::Final(status) = self.get(&Key::Final(link.into(), topic.to_string(), index))? else { return None };
        Some(status)
    }

    pub(super) fn acls(&self, link: &str) -> BTreeSet<u64> {
        let Some(Value::Acls(digests)) = self.get(&Key::Acls(link.into())) else { return BTreeSet::new() };
        digests
    }

    pub(super) fn narrowing_topics(&self, link: &str) -> BTreeSet<String> {
        let Some(Value::Topics(names)) = self.get(&Key::Narrowing(link.into())) else { return BTreeSet::new() };
        names
    }

    pub(super) fn notes(&self, link: &str) -> Vec<Note> {
        let Some(Value::Notes(notes)) = self.get(&Key::Notes(link.into())) else { return Vec::new() };
        notes
    }

    pub(super) fn properties(&self, link: &str) -> Copied {
        let Some(Value::Properties(copied)) = self.get(&Key::Properties(link.into())) else { return Copied::default() };
        copied
    }

    /// The offset up to which a partition has yet to be compared with the source.
    pub(super) fn uncompared_gap(&self, link: &str, at: &MirrorPartition) -> Option<i64> {
        let Value::Offset(end) = self.get(&Key::of_partition(Key::Gap, link, at))? else { return None };
        (self.get(&Key::of_partition(Key::Compared, link, at)) != Some(Value::Offset(end))).then_some(end)
    }

    /// Writes values, and returns when they can be read.
    pub(super) async fn put(&self, values: Vec<(Key, Value)>) -> anyhow::Result<()> {
        let metadata_offset = self.images.borrow().offset;
        let entries = values.into_iter().map(|(key, value)| (key, Some(Entry::new(metadata_offset, value)))).collect();
        self.write(entries).await.with_context(|| format!("cannot write to {STATE_TOPIC}"))
    }

    async fn write(&self, entries: Vec<(Key, Option<Entry>)>) -> anyhow::Result<()> {
        if entries.is_empty() {
            return Ok(());
        }
        self.prepare_topic().await?;
        let mut deliveries = Vec::with_capacity(entries.len());
        for (key, entry) in entries {
            let (key, value) = (serde_json::to_vec(&key)?, entry.as_ref().map(serde_json::to_vec).transpose()?);
            let mut record = ProducerRecord::new(STATE_TOPIC, &[]).with_key(&key).with_partition(0);
            record.value = value.as_deref();
            deliveries.push(self.producer.send(record).await?);
        }
        for delivery in deliveries {
            delivery.wait().await?;
        }
        self.refresh().await
    }

    /// Reads everything that was written before the call.
    pub(super) async fn refresh(&self) -> anyhow::Result<()> {
        Box::pin(self.read_to_end()).await.map_err(|error| {
            let is_denied = error.downcast_ref().is_some_and(Error::is_unsupported_or_denied);
            let hint = if is_denied { ", because the brokers' principal is not in super.users" } else { "" };
            error.context(format!("cannot read {STATE_TOPIC}{hint}"))
        })
    }

    async fn read_to_end(&self) -> anyhow::Result<()> {
        let (topic_id, partition) = (self.prepare_topic().await?, TopicPartition::new(STATE_TOPIC, 0));
        // ListOffsets would report a missing permission as a missing leader.
        let cluster = self.admin.cluster();
        cluster.topic(STATE_TOPIC, false, cluster.config().default_api_timeout).await?;
        let end = offset(&self.admin, &partition, OffsetSpec::Latest).await?;
        loop {
            let from = {
                let mut replayed = self.replayed.lock();
                if replayed.topic_id != topic_id {
                    (replayed.topic_id, replayed.next_offset) = (topic_id, 0);
                }
                replayed.next_offset
            };
            if from >= end {
                return Ok(());
            }
            let (records, next_offset) = match self.reader.read(&partition, from..end, READ_BYTES, |_| true).await {
                // A new leader's high watermark can be below the offset that its predecessor reported.
                Ok(piece) if piece.end < end => anyhow::bail!("the leader has changed"),
                Ok(piece) => (piece.records, piece.next_offset),
                Err(Error::NoOffset { .. }) => {
                    (Vec::new(), offset(&self.admin, &partition, OffsetSpec::Earliest).await?)
                }
                Err(error) => return Err(error.into()),
            };
            let mut replayed = self.replayed.lock();
            // A concurrent call may have applied these records and later ones.
            if (replayed.topic_id, replayed.next_offset) == (topic_id, from) {
                records.iter().for_each(|record| drop(replayed.apply(record)));
                replayed.next_offset = next_offset;
            }
        }
    }

    /// Creates the topic, or configures one that a client has created automatically. Returns its ID.
    async fn prepare_topic(&self) -> anyhow::Result<Uuid> {
        let mut images = self.images.clone();
        let image = Arc::clone(&images.borrow());
        let configs = CONFIGS.map(|(name, value)| (name.to_owned(), value.to_owned()));
        if let Some(topic) = image.topics.by_name(STATE_TOPIC) {
            if topic_property(&image, STATE_TOPIC, POLICY.0) != Some(POLICY.1) {
                let changes = configs.map(|(name, value)| (name, ConfigChange::Set(value)));
                self.admin.alter_configs(&ConfigResource::Topic(STATE_TOPIC.to_owned()), &changes, false).await?;
            }
            return Ok(topic.id);
        }
        let topic = NewTopic {
            name: STATE_TOPIC.to_owned(),
            partitions: Some(1),
            replication_factor: Some(REPLICATION_FACTOR),
            configs: configs.into(),
            ..NewTopic::default()
        };
        // Links also work without a group coordinator, so the wait is bounded, and a single node does not wait.
        // `complete_replicas` adds the brokers that start later.
        if BTreeSet::from_iter(image.cluster.brokers.keys().chain(image.cluster.controllers.keys())).len() > 1 {
            let timeout = self.admin.cluster().config().request_timeout;
            match self.admin.await_brokers(&topic, Coordinators::GROUPS, STATE_TOPIC, timeout).await {
                Ok(()) | Err(Error::Timeout { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.admin.create_topic_to_complete(topic).await?;
        let image = images.wait_for(|image| image.topics.by_name(STATE_TOPIC).is_some()).await?;
        Ok(image.topics.by_name(STATE_TOPIC).map_or(Uuid::ZERO, |topic| topic.id))
    }

    /// Reads the writes of other brokers periodically. The tasks that depend on the store report its errors.
    pub(super) async fn follow(self: Arc<Self>, node_id: i32) {
        for tick in 1..=u64::MAX {
            time::sleep(TICK).await;
            let _ = self.refresh().await;
            let image = Arc::clone(&self.images.borrow());
            if tick % TICKS_PER_PURGE == 0 && is_coordinator(&image, node_id) {
                let _ = self.write(self.tombstones(&image)).await;
            }
        }
    }

    /// Adds replicas once if the topic was created while the cluster had fewer brokers than expected.
    pub(super) async fn complete_replicas(self: Arc<Self>, node_id: i32, expected_brokers: i16) {
        let wanted = usize::try_from(expected_brokers.min(REPLICATION_FACTOR)).unwrap_or(1);
        let mut has_warned = false;
        while wanted > 1 && self.get(&Key::Replicated).is_none() {
            time::sleep(TICK * TICKS_PER_REPLICA_CHECK).await;
            let is_responsible = is_coordinator(&self.images.borrow(), node_id);
            if is_responsible
                && self.refresh().await.is_ok()
                && self.get(&Key::Replicated).is_none()
                && let Err(error) = Box::pin(self.add_replicas(wanted)).await
                && !std::mem::replace(&mut has_warned, true)
            {
                tracing::warn!(
                    event = "link_replicas_incomplete",
                    topic = STATE_TOPIC,
                    error = format!("{error:#}"),
                    "cannot complete the replicas of the state topic; retrying"
                );
            }
        }
    }

    /// Starts a reassignment if enough brokers are available, or records that none is needed.
    async fn add_replicas(&self, wanted: usize) -> anyhow::Result<()> {
        let image = Arc::clone(&self.images.borrow());
        let partition = image.topics.by_name(STATE_TOPIC).and_then(|topic| topic.partitions.get(&0));
        let Some(partition) = partition.filter(|p| p.adding_replicas.is_empty() && p.removing_replicas.is_empty())
        else {
            return Ok(());
        };
        if partition.replicas.len() >= wanted {
            return self.put(vec![(Key::Replicated, Value::Done)]).await;
        }
        let brokers = Vec::from_iter(image.cluster.brokers.values().map(|broker| Candidate {
            id: broker.id,
            rack: broker.rack.as_deref(),
            is_available: broker.is_active() && !broker.is_cordoned(),
        }));
        let mut replicas = [partition.replicas.clone()];
        Ok(self.admin.add_replicas(STATE_TOPIC, &mut replicas, wanted, &brokers, 0).await?)
    }

    /// Tombstones for the state of deleted links and topics.
    fn tombstones(&self, image: &MetadataImage) -> Vec<(Key, Option<Entry>)> {
        let ids = names(image).into_iter().map(|name| Some(read(image, name).ok()?.0.definition.id));
        let Some(links) = ids.collect::<Option<BTreeSet<_>>>() else { return Vec::new() };
        let exists = |key: &Key| match key {
            Key::Replicated => true,
            Key::Acls(link) | Key::Narrowing(link) | Key::Notes(link) | Key::Properties(link) => links.contains(link),
            Key::Checkpoint(link, topic, _)
            | Key::Stop(link, topic)
            | Key::Final(link, topic, _)
            | Key::Gap(link, topic, _)
            | Key::Compared(link, topic, _) => {
                links.contains(link) && topic.parse().is_ok_and(|id| image.topics.by_id(id).is_some())
            }
        };
        let replayed = self.replayed.lock();
        let known = replayed.entries.iter().filter(|(_, entry)| entry.metadata_offset <= image.offset);
        known.filter(|(key, _)| !exists(key)).map(|(key, _)| (key.clone(), None)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stop_keeps_its_kind_and_its_earlier_form() {
        let stop = |reason: &str, kind| Value::Stop(0, reason.to_owned(), kind);
        let overtaken = stop("reworded", StopKind::of(&Divergence::Overtaken { position: 1, log_start: 2 }));
        let json = serde_json::to_string(&Entry::new(1, overtaken.clone())).unwrap();
        assert_eq!(json, r#"{"metadata_offset":1,"value":{"stop":[0,"reworded"]},"stop_kind":"cleanup"}"#);
        assert_eq!(Entry::parse(json.as_bytes()).unwrap().value, overtaken);
        for (reason, field, kind) in [
            ("the source deleted offsets 1 to 2 before they were copied", "", StopKind::Cleanup),
            ("compaction in the source removed a tombstone", "", StopKind::Cleanup),
            ("the topic was deleted in the source", "", StopKind::Other),
            ("compaction in the source", r#","stop_kind":"of_a_later_release""#, StopKind::Other),
        ] {
            let json = format!(r#"{{"metadata_offset":1,"value":{{"stop":[0,"{reason}"]}}{field}}}"#);
            assert_eq!(Entry::parse(json.as_bytes()).unwrap().value, stop(reason, kind));
        }
    }

    #[test]
    fn stored_records_remain_readable() {
        for (key, value) in [
            (r#"{"checkpoint":["l","t",0]}"#, r#"{"checkpoint":{"position":{},"source_end":9,"skipped":0}}"#),
            (r#"{"stop":["l","t"]}"#, r#"{"stop":[0,"reason"]}"#),
            (r#"{"final":["l","t",0]}"#, r#"{"final":{"copied":5,"aborted":[{"producer_id":1,"first_offset":4}]}}"#),
            (r#"{"acls":"l"}"#, r#"{"acls":[18446744073709551615]}"#),
            (r#""replicated""#, r#""done""#),
            (r#"{"narrowing":"l"}"#, r#"{"topics":["t"]}"#),
        ] {
            assert_eq!(serde_json::to_string(&serde_json::from_str::<Key>(key).unwrap()).unwrap(), key);
            serde_json::from_str::<Entry>(&format!(r#"{{"metadata_offset":1,"value":{value}}}"#)).unwrap();
        }
    }
}
