//! [`Redrive`]: writes the records of a dead-letter topic back to the topics that they came from.
//!
//! ```text
//!   dead-letter topic ── from the offsets of a group on ──> filters ──> topics of origin
//!                                   └── records and offsets in one transaction ──┘
//! ```

mod letter;
mod originals;
mod origins;
mod tally;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use letter::{Letter, has_content, own_headers, resembles_marker};
use originals::Originals;
use origins::Origins;
use ottla_client::admin::OffsetSpec;
use ottla_client::cluster::TopicView;
use ottla_client::{
    Admin, Compression, Consumer, ConsumerConfig, ConsumerGroupMetadata, ConsumerRecord, Error, OffsetAndMetadata,
    Producer, ProducerConfig, ProducerRecord, TopicPartition, Uuid,
};
use ottla_delay::{INVALID_DELAY, KIND_HEADER, forwarding};
use ottla_env::memory::scaled;
use ottla_env::time::Instant;
use ottla_protocol::share_status::{EXPIRED_MESSAGE, EXPIRES_AT_HEADER};
use serde::{Deserialize, Serialize};

pub use tally::{Counted, Tally};

use crate::AdminError;
use crate::offsets::offsets;
use crate::report;

/// How the causes for an invalid delay begin in letters without [`KIND_HEADER`], which 0.3.0 and earlier stored.
const LEGACY_INVALID_DELAYS: [&str; 4] = ["Invalid ", "Unknown header ", "No ottla-deliver-", "The delay "];
/// Timeout of one poll for records.
const POLL: Duration = Duration::from_millis(200);
/// Time without a record after which the redrive fails: a partition has no leader, or a transaction is open.
const PATIENCE: Duration = Duration::from_secs(30);
/// Limit of an uncompressed record. Brokers apply the limit of a topic to the compressed size.
const MAX_RECORD_BYTES: usize = 64 << 20;

/// Which dead letters are written back, and where.
#[derive(Debug, Clone, Default)]
pub struct Redrive {
    /// Topic with dead letters of a share group, a sink connector or a Streams application.
    pub topic: String,
    /// Write all records to this topic instead of their topics of origin.
    pub to: Option<String>,
    /// Only records that came from this topic; `*` for all. If the cluster has an authorizer, this is required unless
    /// the dead-letter topic is named `dlq.ORIGIN` or `ORIGIN.dlq`.
    pub origin: Option<String>,
    /// Only records whose cause contains this text.
    pub cause: Option<String>,
    /// The group whose committed offsets are the progress of the redrive; `redrive-TOPIC` without one.
    pub group: Option<String>,
    /// Begin at the first record, whatever the group has passed.
    pub from_beginning: bool,
    /// Stop after this time. The next call continues there.
    pub budget: Option<Duration>,
    /// Only the letters that [`Self::extent`] found earlier.
    pub extent: Option<Extent>,
}

/// The part of a dead-letter topic that a redrive reads.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Extent {
    topic_id: String,
    /// The first offset and the end of each partition.
    offsets: BTreeMap<i32, (i64, i64)>,
}

/// The clients that read and write. The properties are those of the user.
#[derive(Debug)]
pub struct Clients {
    /// The cluster.
    pub admin: Admin,
    /// Properties of the producer.
    pub producer: ProducerConfig,
    /// Properties of the consumers.
    pub consumer: ConsumerConfig,
}

impl Clients {
    /// The producer's defaults. A record may fit its topic only when compressed, and every client can read gzip.
    #[doc(hidden)]
    #[must_use]
    pub fn default_producer() -> ProducerConfig {
        let (max_request_size, buffer_memory) = (MAX_RECORD_BYTES, MAX_RECORD_BYTES);
        ProducerConfig { compression: Compression::Gzip, max_request_size, buffer_memory, ..ProducerConfig::default() }
    }

    /// Clients with the connection of an [`Admin`].
    #[must_use]
    pub fn of(admin: &Admin) -> Self {
        let (mut producer, mut consumer) = (Self::default_producer(), ConsumerConfig::default());
        producer.client.clone_from(admin.cluster().config());
        consumer.client.clone_from(admin.cluster().config());
        consumer.fetch_max_bytes = scaled(consumer.fetch_max_bytes as usize) as i32;
        Self { admin: admin.clone(), producer, consumer }
    }
}

/// Result of a redrive.
#[derive(Debug, Default)]
pub struct Redriven {
    /// Letters that were written, or would be written by a redrive.
    pub tally: Tally,
    /// Letters that the filters left out.
    pub left_out: usize,
    /// Letters without a topic of origin.
    pub without_origin: usize,
    /// Whether the time was over before the end.
    pub is_cut_short: bool,
}

/// Properties, some of which are replaced.
fn with(config: &ConsumerConfig, properties: &[(&str, &str)]) -> Result<ConsumerConfig, AdminError> {
    let mut config = config.clone();
    let set = properties.iter().try_for_each(|(name, value)| config.set(name, value));
    set.map_err(|error| AdminError::Invalid(error.to_string()))?;
    Ok(config)
}

impl Redrive {
    fn group(&self) -> String {
        self.group.clone().unwrap_or_else(|| format!("redrive-{}", self.topic))
    }

    fn is_wanted(&self, letter: &Letter) -> bool {
        let origin = letter.origin.as_ref().map(|(tp, _)| &*tp.topic);
        self.origin.as_deref().is_none_or(|wanted| wanted == origins::ALL || origin == Some(wanted))
            && self.cause.as_deref().is_none_or(|text| letter.cause.contains(text))
    }

    fn is_over(&self, began: Instant) -> bool {
        self.budget.is_some_and(|budget| began.elapsed() > budget)
    }

    /// The letters that a redrive would read now. Changes nothing.
    ///
    /// # Errors
    /// When the topic cannot be described.
    pub async fn extent(&self, clients: &Clients) -> Result<Extent, AdminError> {
        let Letters { consumer, topic_id, ends, .. } = Letters::open(self, clients).await?;
        let offsets = ends.iter().map(|(tp, end)| (tp.partition, (consumer.position(tp).unwrap_or_default(), *end)));
        Ok(Extent { topic_id: topic_id.to_string(), offsets: offsets.collect() })
    }

    /// Counts the letters by origin and cause. Changes nothing.
    ///
    /// # Errors
    /// When the topic cannot be read.
    pub async fn count(&self, clients: &Clients) -> Result<Redriven, AdminError> {
        let (mut letters, mut outcome, began) =
            (Letters::open(self, clients).await?, Redriven::default(), Instant::now());
        while let Some(records) = letters.next().await? {
            let wanted: Vec<Letter> =
                records.iter().map(Letter::read).filter(|letter| self.is_wanted(letter)).collect();
            outcome.left_out += records.len() - wanted.len();
            wanted.iter().for_each(|letter| outcome.tally.add(letter));
            outcome.without_origin += wanted.iter().filter(|letter| letter.origin.is_none()).count();
            if self.is_over(began) {
                outcome.is_cut_short = true;
                break;
            }
        }
        Ok(outcome)
    }

    /// A sentence about what [`Self::execute`] would write, from the result of [`Self::count`].
    #[must_use]
    pub fn summary(&self, counted: &Redriven) -> String {
        let letters = crate::units::count(counted.tally.total(), "dead letter");
        let more = if counted.is_cut_short { ", and more that were not counted," } else { "" };
        format!(
            "Writes {letters}{more} from {} to {}.",
            self.topic,
            self.to.as_deref().unwrap_or("their source topics")
        )
    }

    /// Writes the records. `note` gets a sentence for each letter whose original record is unavailable.
    ///
    /// # Errors
    /// When records cannot be read or written. The group has committed the offsets of the letters that were written
    /// before.
    pub async fn execute(
        &self,
        clients: &Clients,
        note: &mut (dyn FnMut(&str) + Send),
    ) -> Result<Redriven, AdminError> {
        if self.to.as_deref() == Some(self.topic.as_str()) {
            return Err(AdminError::Invalid("a topic cannot be redriven to itself".to_owned()));
        }
        if let Some(to) = &self.to {
            describe_destination(&clients.admin, to, note).await?;
        }
        let mut config = clients.producer.clone();
        config.set("transactional.id", &self.group()).map_err(|error| AdminError::Invalid(error.to_string()))?;
        // The producer fences the producer of an earlier call before this call reads the offsets.
        let producer = Producer::with_cluster(config, clients.admin.cluster().clone())?;
        producer.init_transactions().await?;
        let mut letters = Letters::open(self, clients).await?;
        if letters.committed.is_empty() {
            note(&format!("group {} has no offsets: starting at the earliest record", self.group()));
        }
        let origins = Origins::of(&clients.admin, &self.topic, self.origin.is_some()).await;
        let mut originals = Originals::new(&clients.admin, letters.topic_id);
        let (mut outcome, began) = (Redriven::default(), Instant::now());
        while let Some(records) = letters.next().await? {
            let failed = |error| {
                AdminError::Partial(
                    format!("{} records written before this error", outcome.tally.total()),
                    Box::new(error),
                )
            };
            let (found, unavailable) = self.find(&records, &origins, &mut originals, note).await.map_err(failed)?;
            outcome.left_out += records.len() - found.len() - unavailable;
            let (passed, group) = (letters.passed(&records), letters.consumer.group_metadata()?);
            let written = self.write(&clients.admin, &found, &passed, &producer, &group, note).await;
            written.map_err(failed)?;
            outcome.tally.unavailable += unavailable;
            found.iter().for_each(|(letter, _)| outcome.tally.add(letter));
            if self.is_over(began) {
                outcome.is_cut_short = true;
                break;
            }
        }
        Ok(outcome)
    }

    /// The wanted letters, each with the record to write, and the number of those that have none.
    async fn find(
        &self,
        records: &[ConsumerRecord],
        origins: &Origins<'_>,
        originals: &mut Originals,
        note: &mut (dyn FnMut(&str) + Send),
    ) -> Result<(Vec<(Letter, ConsumerRecord)>, usize), AdminError> {
        let (mut wanted, mut offsets) = (Vec::new(), BTreeMap::<_, BTreeSet<_>>::new());
        for record in records {
            let letter = Letter::read(record);
            if !self.is_wanted(&letter) {
                continue;
            }
            if record.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case(b"ottla-deliver-cancel")) {
                note(&format!("{}: a cancellation of a delayed record is not sent again", place(record)));
                continue;
            }
            if let Some((partition, offset)) = letter.reference(record) {
                origins.check(&partition.topic)?;
                offsets.entry(partition.clone()).or_default().insert(*offset);
            } else if let (Some((partition, _)), None) = (&letter.origin, &self.to) {
                origins.check(&partition.topic)?;
            }
            wanted.push((letter, record));
        }
        originals.load(offsets).await?;
        let (mut found, mut unavailable) = (Vec::new(), 0);
        for (letter, record) in wanted {
            let source =
                || letter.origin.as_ref().map(|(tp, offset)| format!("{tp} offset {offset}")).unwrap_or_default();
            match letter.reference(record).map_or(Ok(record), |_| originals.get(&letter, record)) {
                Ok(original) => {
                    if let Some(warning) = self.warning(&letter, record, originals) {
                        note(&format!("{}: warning: {warning} ({})", place(record), source()));
                    }
                    found.push((letter, original.clone()));
                }
                Err(_) if letter.source_log.is_none() && resembles_marker(record) => {
                    note(&format!("{}: not sent, because it is a transaction marker", place(record)));
                }
                Err(reason) if has_content(record) => {
                    let copy = "the letter's own key, value, headers and timestamp";
                    note(&format!("{}: sending {copy}, because {reason} ({})", place(record), source()));
                    found.push((letter, record.clone()));
                }
                Err(reason) => {
                    note(&format!("{}: not sent, because {reason} ({})", place(record), source()));
                    unavailable += 1;
                }
            }
        }
        Ok((found, unavailable))
    }

    /// Why sending the record of a letter may not have the intended effect.
    fn warning(&self, letter: &Letter, record: &ConsumerRecord, originals: &Originals) -> Option<&'static str> {
        if letter.is_from_waiting_topic() {
            return (has_invalid_delay(letter, record) && self.to.is_none()).then_some(
                "an invalid delay makes it a dead letter again; to deliver it now, set the option `to` to its target",
            );
        }
        let is_unverified =
            letter.reference(record).is_some() && !has_content(record) && !originals.has_topic_id(letter);
        is_unverified
            .then_some("matched only by offset and time, so it may be another record if the topic was recreated")
    }

    /// Writes records and the offsets of the group in one transaction.
    async fn write(
        &self,
        admin: &Admin,
        found: &[(Letter, ConsumerRecord)],
        passed: &BTreeMap<TopicPartition, OffsetAndMetadata>,
        producer: &Producer,
        group: &ConsumerGroupMetadata,
        note: &mut (dyn FnMut(&str) + Send),
    ) -> Result<(), AdminError> {
        let mut topics = BTreeMap::new();
        for (letter, _) in found {
            if let (Some((TopicPartition { topic, .. }, _)), None) = (&letter.origin, &self.to)
                && !topics.contains_key(topic)
            {
                topics.insert(topic.clone(), describe_destination(admin, topic, note).await?);
            }
        }
        producer.begin_transaction()?;
        let sent = async {
            for (letter, record) in found {
                // A recreated topic may have fewer partitions.
                let partition = letter.origin.as_ref().and_then(|(origin, _)| {
                    Some(topics.get(&origin.topic)?.as_ref()?.partition(origin.partition)?.partition)
                });
                self.send(letter, record, partition, producer).await?;
            }
            Ok::<_, AdminError>(producer.send_offsets_to_transaction(passed, group).await?)
        };
        if let Err(error) = sent.await {
            // The transaction times out if it cannot be aborted.
            let _ = producer.abort_transaction().await;
            return Err(error);
        }
        match producer.commit_transaction().await {
            // The outcome of the commit is unknown, and a retry returns it.
            Err(Error::Timeout { .. }) => Ok(producer.commit_transaction().await?),
            Err(error) => {
                let _ = producer.abort_transaction().await;
                Err(error.into())
            }
            Ok(()) => Ok(()),
        }
    }

    async fn send(
        &self,
        letter: &Letter,
        record: &ConsumerRecord,
        partition: Option<i32>,
        producer: &Producer,
    ) -> Result<(), AdminError> {
        let origin = letter.origin.as_ref().map(|(tp, _)| tp).filter(|_| self.to.is_none());
        let unknown =
            || format!("{} has no source topic in its headers: specify a topic with the option `to`", place(record));
        let topic = self.to.as_deref().or(origin.map(|tp| &*tp.topic)).ok_or_else(|| AdminError::Invalid(unknown()))?;
        if topic == self.topic {
            let reason = format!(
                "{} came from the dead-letter topic itself: specify another topic with the option `to`",
                place(record)
            );
            return Err(AdminError::Invalid(reason));
        }
        // With its old timestamp or expiration time, the record could expire immediately.
        let has_expired = letter.is_from_share_group && letter.cause == EXPIRED_MESSAGE;
        let mut headers = own_headers(record);
        headers.retain(|(name, _)| !has_expired || !name.eq_ignore_ascii_case(EXPIRES_AT_HEADER));
        // With its ID, an old record would replace a newer one that is waiting.
        let waits = ottla_delay::Names::of_waiting(topic).is_some();
        headers.retain(|(name, _)| !waits || !name.eq_ignore_ascii_case("ottla-deliver-id"));
        if letter.is_from_waiting_topic() && !waits {
            let applied =
                forwarding::header_value(headers.iter().map(|(name, value)| (name.as_bytes(), value.as_deref())));
            headers.retain(|(name, _)| !name.eq_ignore_ascii_case(forwarding::HEADER));
            headers.extend(applied.map(|value| (forwarding::HEADER.to_owned(), Some(value.into()))));
        }
        let headers: Vec<_> = headers.iter().map(|(name, value)| (name.as_str(), value.as_deref())).collect();
        let record = ProducerRecord {
            topic,
            partition,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &headers,
            timestamp_ms: Some(record.timestamp_ms).filter(|ms| *ms >= 0 && !letter.has_max_age),
        };
        // The commit of the transaction waits for the delivery.
        let _ = producer.send(record).await?;
        Ok(())
    }
}

async fn describe_destination(
    admin: &Admin,
    topic: &str,
    note: &mut (dyn FnMut(&str) + Send),
) -> Result<Option<Arc<TopicView>>, Error> {
    let described = originals::describe(admin, topic).await?;
    if described.is_none() {
        note(&format!("warning: topic {topic} does not exist, and will be created if the brokers allow that"));
    }
    Ok(described)
}

fn place(record: &ConsumerRecord) -> String {
    format!("{}-{} offset {}", record.topic, record.partition, record.offset)
}

/// The dead letters from the offsets of the group to the end that the topic had at the beginning. The next call handles
/// later letters.
struct Letters {
    consumer: Consumer,
    topic_id: Uuid,
    ends: BTreeMap<TopicPartition, i64>,
    committed: BTreeMap<TopicPartition, OffsetAndMetadata>,
}

impl Letters {
    async fn open(redrive: &Redrive, clients: &Clients) -> Result<Self, AdminError> {
        let group = redrive.group();
        let properties = [
            ("group.id", group.as_str()),
            ("enable.auto.commit", "false"),
            ("isolation.level", "read_committed"),
            ("allow.auto.create.topics", "false"),
        ];
        let mut consumer =
            Consumer::with_cluster(with(&clients.consumer, &properties)?, clients.admin.cluster().clone());
        let topic = report::view(&clients.admin, &redrive.topic).await?;
        let partitions: Vec<_> =
            topic.partitions.iter().map(|p| TopicPartition::new(redrive.topic.as_str(), p.partition)).collect();
        let mut starts = offsets(&clients.admin, &partitions, OffsetSpec::Earliest).await?;
        let mut ends = offsets(&clients.admin, &partitions, OffsetSpec::Latest).await?;
        if let Some(extent) = &redrive.extent {
            if extent.topic_id != topic.id.to_string() {
                return Err(AdminError::Invalid(format!("topic {} was recreated after the preview", redrive.topic)));
            }
            let range = |tp: &TopicPartition| extent.offsets.get(&tp.partition).copied().unwrap_or_default();
            starts.iter_mut().for_each(|(tp, start)| *start = range(tp).0.max(*start));
            ends.iter_mut().for_each(|(tp, end)| *end = range(tp).1.min(*end));
        }
        let committed = consumer.committed(&partitions).await?;
        consumer.assign(partitions.iter().cloned());
        for (tp, start) in starts {
            let passed = committed.get(&tp).filter(|_| !redrive.from_beginning);
            consumer.seek(&tp, passed.map_or(start, |passed| passed.offset.max(start)))?;
        }
        Ok(Self { consumer, topic_id: topic.id, ends, committed })
    }

    /// The next letters; `None` at the end.
    async fn next(&mut self) -> Result<Option<Vec<ConsumerRecord>>, AdminError> {
        let began = Instant::now();
        let is_left = |consumer: &Consumer, (tp, end): (&TopicPartition, &i64)| {
            consumer.position(tp).is_none_or(|position| position < *end)
        };
        while self.ends.iter().any(|end| is_left(&self.consumer, end)) {
            let mut records = self.consumer.poll(POLL).await?;
            records.retain(|record| self.ends.get(&record.topic_partition()).is_some_and(|end| record.offset < *end));
            if !records.is_empty() {
                return Ok(Some(records));
            }
            if began.elapsed() > PATIENCE {
                let reason = format!(
                    "no record arrived within {PATIENCE:?}: a partition has no leader, or a transaction is open"
                );
                return Err(AdminError::Timeout(reason));
            }
        }
        Ok(None)
    }

    /// The offsets to commit after these records. A redrive from the beginning does not move the committed offsets
    /// back.
    fn passed(&self, records: &[ConsumerRecord]) -> BTreeMap<TopicPartition, OffsetAndMetadata> {
        let next = |record: &ConsumerRecord| (record.topic_partition(), OffsetAndMetadata::new(record.offset + 1));
        let mut passed: BTreeMap<_, _> = records.iter().map(next).collect();
        passed.retain(|tp, next| self.committed.get(tp).is_none_or(|committed| committed.offset < next.offset));
        passed
    }
}

/// Whether the delay service rejected the delay headers of a record, which a redrive does not change.
fn has_invalid_delay(letter: &Letter, record: &ConsumerRecord) -> bool {
    match record.headers.iter().rev().find(|(name, _)| name == KIND_HEADER.as_bytes()) {
        Some((_, kind)) => kind.as_deref() == Some(INVALID_DELAY.as_bytes()),
        None => LEGACY_INVALID_DELAYS.iter().any(|start| letter.cause.starts_with(start)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_letter_without_a_kind_is_classified_by_its_cause() {
        for (kind, cause, expected) in [
            (Some(INVALID_DELAY), "An ID requires a record key.", true),
            (Some("rejected"), "Invalid record.", false),
            (None, "The delay exceeds the maximum of 5 ms.", true),
            (None, "The record is too large.", false),
        ] {
            let record = letter::tests::record(kind.map(|kind| (KIND_HEADER, kind)).as_slice());
            let letter = Letter { cause: cause.to_owned(), ..Letter::default() };
            assert_eq!(has_invalid_delay(&letter, &record), expected, "{cause}");
        }
    }
}
