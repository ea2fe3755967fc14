//! [`Topics`]: keeps the records of a cluster of workers in the topics of Kafka's worker.
//!
//! One task owns it, as in the schema registry. A change is decided on the newest state: the keeper reads to the end of
//! the topics, decides, and writes. All workers share a transactional id, so the write of a worker fails if another has
//! written or may write since: then it reads on and decides again. So every worker takes changes, and none needs a
//! leader for them.

mod create;
mod identity;
mod read;
mod replicas;

use std::sync::Arc;
use std::time::Duration;

use ottla_client::state_topic::{self, CatchUp};
use ottla_client::{
    Admin, Cluster, Consumer, ConsumerConfig, ConsumerRecord, Error, Producer, ProducerConfig, ProducerRecord,
    TopicPartition,
};
use ottla_env::time;
use tokio::sync::{mpsc, oneshot};

use super::config::WorkerConfig;
use super::fault::Fault;
use super::journal::{Change, Command, Journal, Scope};
use super::offsets::Offsets;
use super::record::Record;
pub(crate) use create::{await_brokers, ensure};
use identity::Identity;
pub(crate) use read::read_to_end;
use read::{READ_TIMEOUT, STEP};
pub(crate) use replicas::complete_replicas;

/// One wait for the records of other workers.
const IDLE: Duration = Duration::from_secs(2);
/// Pause after a failed read.
const PAUSE: Duration = Duration::from_secs(1);
/// Times that a change is decided again because other workers have written.
const MAX_ATTEMPTS: usize = 20;

/// Keeps the records of a cluster of workers in the topics of Kafka's worker.
pub(crate) struct Topics {
    config: Arc<WorkerConfig>,
    journal: Journal,
    offsets: Arc<Offsets>,
    admin: Admin,
    identity: Identity,
    consumer: Consumer,
    partitions: Vec<TopicPartition>,
    /// Writes changes in transactions, and fences the other workers'.
    changes: Option<Producer>,
    /// Writes statuses.
    statuses: Producer,
    /// Those who wait until the offsets of source connectors are read.
    readers: Vec<(CatchUp, Done)>,
    /// Whether the topics have been read once. Until then, they may be too new for some brokers to know them.
    is_open: bool,
}

/// Tells a reader that the topics are read.
type Done = oneshot::Sender<Result<(), Fault>>;

/// Why a change was not written.
enum Unwritten {
    /// Another worker has written.
    Fenced,
    Failed(Fault),
}

/// A producer of the worker itself, for offsets and statuses.
pub(crate) fn producer(cluster: &Cluster) -> Result<Producer, Error> {
    let mut config = ProducerConfig::default();
    config.set("linger.ms", "0")?;
    Producer::with_cluster(config, cluster.clone())
}

impl Topics {
    /// Creates missing topics, and reads all of them.
    ///
    /// # Errors
    /// When a topic cannot be created or read, or would lose records.
    pub(crate) async fn open(
        config: Arc<WorkerConfig>,
        cluster: &Cluster,
        journal: Journal,
        offsets: Arc<Offsets>,
    ) -> Result<Self, Fault> {
        let admin = Admin::with_cluster(cluster.clone());
        let (mut partitions, statuses) = (Vec::new(), producer(cluster)?);
        // The status topic comes first, so that the record of a reduced topic is stored even if a later step fails.
        for topic in [&config.status_topic, &config.config_topic, &config.offset_topic] {
            await_brokers(&admin, &create::definition(topic), &config.group_id).await?;
            if let Some(record) = Box::pin(replicas::create_reduced(&admin, topic)).await? {
                write_statuses(&statuses, &config.status_topic.name, &[record]).await;
                statuses.flush().await;
            }
            let count = ensure(&admin, topic).await?;
            partitions.extend((0..count).map(|partition| TopicPartition::new(topic.name.as_str(), partition)));
        }
        let mut reader = ConsumerConfig::default();
        for (name, value) in [("isolation.level", "read_committed"), ("auto.offset.reset", "earliest")] {
            reader.set(name, value).map_err(Error::from)?;
        }
        let mut consumer = Consumer::with_cluster(reader, cluster.clone());
        consumer.assign(partitions.iter().cloned());
        let (changes, readers, identity) = (None, Vec::new(), Identity::new(cluster));
        let mut topics = Self {
            config,
            journal,
            offsets,
            admin,
            identity,
            consumer,
            partitions,
            changes,
            statuses,
            readers,
            is_open: false,
        };
        topics.refresh().await?;
        topics.is_open = true;
        Ok(topics)
    }

    /// Serves commands until there can be none.
    pub(crate) async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        let configs = TopicPartition::new(self.config.config_topic.name.as_str(), 0);
        loop {
            self.journal.set_config_position(self.consumer.position(&configs).unwrap_or_default());
            let is_intact = self.check_topics().is_ok();
            let patience = if self.readers.is_empty() { IDLE } else { STEP };
            let command = tokio::select! {
                biased;
                command = commands.recv() => command,
                polled = self.consumer.poll(patience) => {
                    match polled {
                        Ok(records) => self.replay(&records),
                        Err(error) => {
                            tracing::warn!(%error, "cannot read the internal Connect topics");
                            time::sleep(PAUSE).await;
                        }
                    }
                    self.tell_readers();
                    continue;
                }
            };
            match command {
                None => return,
                // Abandoned reads would fill the queue while a topic is unreadable.
                Some(Command::Refresh(_, done)) if done.is_closed() => {}
                Some(Command::Refresh(scope, done)) => self.refresh_for(scope, done).await,
                Some(Command::Change(mut change)) => {
                    let outcome = self.change(&mut *change).await;
                    change.finish(outcome);
                }
                Some(Command::Write(records)) if is_intact => {
                    write_statuses(&self.statuses, &self.config.status_topic.name, &records).await
                }
                Some(Command::Write(_)) => {}
            }
        }
    }

    /// Fails if an internal topic was deleted, and publishes the result for health checks.
    fn check_topics(&mut self) -> Result<(), Fault> {
        let outcome = self.identity.check(&self.admin.cluster().view());
        let previous = self.journal.failure.send_replace(outcome.clone().err());
        if let (None, Err(error)) = (previous, &outcome) {
            tracing::error!(%error, "cannot use the internal Connect topics");
        }
        outcome
    }

    fn replay(&self, records: &[ConsumerRecord]) {
        replay(&self.journal, &self.offsets, &self.config, records);
    }

    /// Tells a reader when the topics are read. Offsets may wait for transactions, and others do not wait for them.
    async fn refresh_for(&mut self, scope: Scope, done: Done) {
        let outcome = match (self.refresh().await, scope) {
            (Ok(()), Scope::Offsets) => {
                let partitions = self.partitions_of(Scope::Offsets);
                match state_topic::await_confirmed_leaders(&self.admin, &partitions).await {
                    Ok(()) => CatchUp::start(&self.admin, partitions, READ_TIMEOUT).await,
                    Err(error) => Err(error),
                }
            }
            (outcome, _) => {
                // A client that has gone needs no answer.
                let _ = done.send(outcome);
                return;
            }
        };
        match outcome {
            Ok(ends) => self.readers.push((ends, done)),
            Err(error) => drop(done.send(Err(error.into()))),
        }
        self.tell_readers();
    }

    fn tell_readers(&mut self) {
        for (mut ends, done) in std::mem::take(&mut self.readers) {
            match ends.is_complete(&self.consumer).map_err(Fault::from) {
                Ok(false) if !done.is_closed() => self.readers.push((ends, done)),
                outcome => drop(done.send(outcome.map(drop))),
            }
        }
    }

    fn partitions_of(&self, scope: Scope) -> Vec<TopicPartition> {
        let has_offsets = |partition: &TopicPartition| *partition.topic == *self.config.offset_topic.name;
        self.partitions
            .iter()
            .filter(move |partition| has_offsets(partition) == (scope == Scope::Offsets))
            .cloned()
            .collect()
    }

    /// Reads to the end of the topics with connectors and statuses.
    async fn refresh(&mut self) -> Result<(), Fault> {
        self.check_topics()?;
        while time::timeout(IDLE, self.statuses.flush()).await.is_err() {
            self.check_topics()?;
        }
        let (journal, offsets, config) = (&self.journal, &self.offsets, &self.config);
        let wanted = self.partitions_of(Scope::Connectors);
        let replay = |records: &[ConsumerRecord]| replay(journal, offsets, config, records);
        let outcome = tokio::select! {
            biased;
            outcome = read_to_end(&self.admin, &mut self.consumer, wanted, replay) => outcome,
            // The read of a deleted topic would continue until its timeout.
            fault = self.identity.deleted(self.admin.cluster()), if self.is_open => Err(fault),
        };
        self.check_topics().and(outcome)
    }

    /// Decides a change on the newest state, writes its records, and waits until they are replayed.
    async fn change(&mut self, change: &mut dyn Change) -> Result<(), Fault> {
        for _ in 0..MAX_ATTEMPTS {
            self.refresh().await?;
            let records = change.decide(&self.journal.state())?;
            if records.is_empty() {
                return Ok(());
            }
            let Some(producer) = &self.changes else {
                self.changes = Some(self.writer().await?);
                // Another worker may have written before this one had fenced it.
                continue;
            };
            match write(producer, &self.config.config_topic.name, &records).await {
                Ok(()) => return self.refresh().await,
                Err(Unwritten::Fenced) => self.changes = None,
                Err(Unwritten::Failed(fault)) => {
                    self.changes = None;
                    return Err(fault);
                }
            }
        }
        Err(Fault::new(409, "Too many concurrent writes by other workers"))
    }

    /// A producer that fences those of all other workers.
    async fn writer(&mut self) -> Result<Producer, Fault> {
        let id = format!("connect-cluster-{}", self.config.group_id);
        let properties = [("transactional.id", id.as_str()), ("transaction.timeout.ms", "10000"), ("linger.ms", "0")];
        let mut config = ProducerConfig::default();
        for (name, value) in properties {
            config.set(name, value).map_err(Error::from)?;
        }
        let producer = Producer::with_cluster(config, self.admin.cluster().clone())?;
        producer.init_transactions().await?;
        Ok(producer)
    }
}

/// Writes records that need no decision. Their order is kept, and nobody waits for them.
async fn write_statuses(producer: &Producer, topic: &str, records: &[Record]) {
    for record in records {
        let (key, value) = record.encode();
        let value = value.map(|value| value.to_string());
        let record = ProducerRecord {
            topic,
            key: Some(key.as_bytes()),
            value: value.as_deref().map(str::as_bytes),
            ..ProducerRecord::default()
        };
        if let Err(error) = producer.send(record).await {
            tracing::warn!(%error, key, "failed to write a status record");
        }
    }
}

/// Applies records of the topics of the workers.
fn replay(journal: &Journal, offsets: &Offsets, config: &WorkerConfig, records: &[ConsumerRecord]) {
    let mut decoded = Vec::new();
    for record in records {
        let (Some(key), value) = (&record.key, record.value.as_deref()) else { continue };
        if *record.topic == *config.offset_topic.name {
            offsets.replay(key, value);
            continue;
        }
        match Record::decode(key, value) {
            Ok(found) => decoded.extend(found),
            Err(error) => {
                tracing::warn!(%error, offset = record.offset, "ignored an unrecognized record in an internal topic")
            }
        }
    }
    if !decoded.is_empty() {
        journal.observe_stored(&decoded);
        journal.replay(decoded);
    }
    let last = records.iter().rev().find(|record| *record.topic == *config.config_topic.name);
    if let Some(record) = last {
        journal.has_read(record.offset + 1);
    }
}

async fn write(producer: &Producer, topic: &str, records: &[Record]) -> Result<(), Unwritten> {
    let failed = |error: Error| if error.is_fenced() { Unwritten::Fenced } else { Unwritten::Failed(error.into()) };
    producer.begin_transaction().map_err(failed)?;
    let mut outcome = Ok(());
    for record in records {
        let (key, value) = record.encode();
        let value = value.map(|value| value.to_string());
        let (key, value) = (Some(key.as_bytes()), value.as_deref().map(str::as_bytes));
        // The commit tells whether all records were written, so their deliveries need not be awaited.
        let sent = producer.send(ProducerRecord { topic, partition: Some(0), key, value, ..Default::default() }).await;
        outcome = sent.map(drop);
        if outcome.is_err() {
            break;
        }
    }
    let outcome = match outcome {
        Ok(()) => producer.commit_transaction().await,
        Err(error) => Err(error),
    };
    if outcome.is_err() {
        // The next producer aborts the transaction if this one cannot.
        let _ = producer.abort_transaction().await;
    }
    outcome.map_err(failed)
}
