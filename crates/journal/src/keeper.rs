//! [`Keeper`]: reads the topic, and writes changes to it in transactions. One task owns it.

mod checkpoint;
mod replicas;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::state_topic::{self, CatchUp, ReadError, Timeout};
use ottla_client::{
    Admin, Cluster, Consumer, ConsumerConfig, ConsumerRecord, Error, ErrorCode, Producer, ProducerConfig,
    ProducerRecord, TopicPartition, Uuid,
};
use ottla_env::time::{self, Instant};
use ottla_env::{random, task, watch};
use tokio::sync::mpsc;

use crate::journal::{Change, Command, Position, Published};
use crate::{Connect, Entry, JournalError, Replayed, TopicOptions};
use checkpoint::Checkpoint;

/// Time for a request to see the end of the topic.
const READ_PATIENCE: Duration = Duration::from_secs(60);
/// Waits for records while the end of the topic is not reached. Transaction markers move the position without a record.
const STEPS: [Duration; 2] = [Duration::from_millis(2), Duration::from_millis(50)];
/// Time after which the waits are longer.
const SOON: Duration = Duration::from_millis(200);
/// Time for a transaction of another server to end.
const TRANSACTION_PATIENCE: Duration = Duration::from_secs(1);
/// Time for the end of the topic before the topic may be deleted. The client asks on for `default.api.timeout.ms`.
const DELETION_PATIENCE: Duration = Duration::from_secs(3);
/// One wait for the records of other servers. The keeper then looks whether the topic still exists, since a deleted one
/// has no records.
const IDLE: Duration = Duration::from_secs(10);
/// How long a read waits for the topic's `delete.retention.ms` before it uses the last known value.
const RETENTION_TIMEOUT: Duration = Duration::from_secs(3);
/// The minimum time between requests for `delete.retention.ms`.
const RETENTION_INTERVAL: Duration = Duration::from_secs(10);
/// The default of `delete.retention.ms`, which applies until the topic's value is known.
const DEFAULT_RETENTION: Duration = Duration::from_hours(24);
/// Pause after a failed read.
const PAUSE: Duration = Duration::from_secs(1);
/// Time for a change while other servers write.
const CHANGE_PATIENCE: Duration = Duration::from_secs(60);
/// Longest pause after the first change of another server, in milliseconds. It doubles with each further one.
const FIRST_TURN_MS: u64 = 10;
/// Times that the pause doubles.
const MOST_DOUBLINGS: u32 = 6;

/// Reads the topic, and writes changes to it in transactions.
pub struct Keeper<S> {
    topic: TopicOptions,
    transactional_id: String,
    initial: S,
    connect: Arc<Connect>,
    is_factor_explicit: bool,
    published: watch::Sender<Published<S>>,
    commands: mpsc::Receiver<Command<S>>,
    cluster: Option<Cluster>,
    consumer: Option<Consumer>,
    producer: Option<Producer>,
    /// The topic that `consumer` reads. One that was deleted and created again has another id.
    topic_id: Uuid,
    /// The end of the topic when it was read last.
    end: i64,
    /// The offset of a record that may have been committed; `None` once it is replayed.
    awaited: Option<i64>,
    /// The start of the last complete read, or its end if it read the whole topic.
    checkpoint: Checkpoint,
    /// The last known `delete.retention.ms`.
    retention: Duration,
    retention_requested_at: Option<Instant>,
    after_loss: fn(&mut S, &S),
    after_reload: fn(&mut S, &S),
}

impl<S> fmt::Debug for Keeper<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keeper").field("topic", &self.topic.name).finish_non_exhaustive()
    }
}

/// Why a change is not known to be written.
enum Unwritten {
    /// Another server has written.
    Fenced,
    /// The answer to the commit was lost, or came after another server had written. The record at this offset tells the
    /// outcome.
    Unknown(i64),
    Failed(JournalError),
}

impl<S: Replayed> Keeper<S> {
    pub(crate) fn new(
        topic: TopicOptions,
        transactional_id: String,
        initial: S,
        connect: Connect,
        published: watch::Sender<Published<S>>,
        commands: mpsc::Receiver<Command<S>>,
    ) -> Self {
        Self {
            topic,
            transactional_id,
            initial,
            connect: Arc::new(connect),
            is_factor_explicit: false,
            published,
            commands,
            cluster: None,
            consumer: None,
            producer: None,
            topic_id: Uuid::default(),
            end: 0,
            awaited: None,
            checkpoint: Checkpoint::now(),
            retention: DEFAULT_RETENTION,
            retention_requested_at: None,
            after_loss: |_, _| {},
            after_reload: |_, _| {},
        }
    }

    /// Sets what a new state takes from the previous one. `after_loss` gets the initial state when the topic has been
    /// deleted or truncated, and `after_reload` gets the complete state when the same topic has been read again.
    #[doc(hidden)]
    #[must_use]
    pub fn with_inheritance(self, after_loss: fn(&mut S, &S), after_reload: fn(&mut S, &S)) -> Self {
        Self { after_loss, after_reload, ..self }
    }

    /// Sets whether the user has configured the replication factor. If so, the keeper adds the replicas that the topic
    /// lacks once the cluster has enough brokers.
    #[doc(hidden)]
    #[must_use]
    pub fn with_explicit_factor(self, is_factor_explicit: bool) -> Self {
        Self { is_factor_explicit, ..self }
    }

    /// Serves the journal until nobody has it.
    pub async fn run(mut self) {
        let wanted = usize::try_from(self.topic.replication_factor).unwrap_or_default();
        let _replicas = (self.is_factor_explicit && wanted > 1).then(|| {
            let completion = replicas::complete(self.topic.name.clone(), wanted, Arc::clone(&self.connect));
            task::spawn("journal replicas", completion).abort_on_drop()
        });
        while let Some(command) = self.next().await {
            match command {
                // The client has gone.
                Command::Refresh(done) if done.is_closed() => {}
                Command::Change(change) if change.is_abandoned() => {}
                Command::Refresh(done) => drop(done.send(self.refresh().await)),
                Command::Change(mut change) => {
                    let outcome = self.change(&mut *change).await;
                    change.finish(outcome);
                }
            }
        }
    }

    /// Waits for a command, and replays what other servers write meanwhile.
    async fn next(&mut self) -> Option<Command<S>> {
        loop {
            let Some(consumer) = &mut self.consumer else { return self.commands.recv().await };
            let polled = tokio::select! {
                biased;
                command = self.commands.recv() => return command,
                polled = consumer.poll(IDLE) => polled,
            };
            let replayed = match polled {
                Ok(records) if records.is_empty() => self.refresh().await,
                Ok(records) => match self.replay(&records).await {
                    Ok(()) if self.topic.is_compacted() && self.checkpoint.age() > IDLE => self.refresh().await,
                    replayed => replayed,
                },
                Err(error) => Err(error.into()),
            };
            if let Err(error) = replayed {
                tracing::warn!(%error, topic = self.topic.name, "cannot read the topic");
                time::sleep(PAUSE).await;
            }
        }
    }

    async fn replay(&mut self, records: &[ConsumerRecord]) -> Result<(), JournalError> {
        let Some(last) = records.last() else { return Ok(()) };
        // A reversed link turns the topic into a mirror topic while it is being read.
        if !S::READS_MIRROR {
            self.check_writable().await.inspect_err(|_| self.reset())?;
        }
        self.end = self.end.max(last.offset + 1);
        self.awaited = self.awaited.filter(|awaited| records.iter().all(|record| record.offset != *awaited));
        self.published.send_modify(|published| {
            let state = Arc::make_mut(&mut published.state);
            records.iter().for_each(|record| state.replay(record));
        });
        Ok(())
    }

    fn cluster(&mut self) -> Result<Cluster, JournalError> {
        if let Some(cluster) = &self.cluster {
            return Ok(cluster.clone());
        }
        let config = (self.connect)().ok_or(JournalError::NotReady)?;
        let cluster = Cluster::lazy(&config)?;
        self.cluster = Some(cluster.clone());
        Ok(cluster)
    }

    fn partition(&self) -> TopicPartition {
        TopicPartition::new(self.topic.name.as_str(), 0)
    }

    /// Reads to the end of the topic. The state stays empty while there is no topic.
    async fn refresh(&mut self) -> Result<(), JournalError> {
        let Some(read) = self.read_to_end().await? else { return Ok(()) };
        self.advance_checkpoint(read).await
    }

    /// As [`Self::refresh`], but a failed reload does not fail a change that has been replayed. The next read retries.
    async fn refresh_after_write(&mut self) -> Result<(), JournalError> {
        let Some(read) = self.read_to_end().await? else { return Ok(()) };
        if let Err(error) = self.advance_checkpoint(read).await {
            tracing::warn!(%error, topic = self.topic.name, "cannot reload the topic");
        }
        Ok(())
    }

    /// Returns when the read began and the offset that it reached, or `None` if there is no topic.
    async fn read_to_end(&mut self) -> Result<Option<Checkpoint>, JournalError> {
        let admin = Admin::with_cluster(self.cluster()?);
        let began = Checkpoint::now();
        let end = loop {
            if self.consumer.is_none() {
                let Some(id) = self.topic.id(&admin).await? else { return Ok(None) };
                self.topic.check(&admin).await?;
                if !S::READS_MIRROR {
                    self.topic.check_writable(&admin).await?;
                }
                let mut consumer = Consumer::with_cluster(reader()?, self.cluster()?);
                consumer.assign([self.partition()]);
                (self.consumer, self.topic_id, self.checkpoint) = (Some(consumer), id, began);
                self.retention_requested_at = None;
            }
            let end = match time::timeout(DELETION_PATIENCE, self.end(&admin)).await {
                Ok(end) => end,
                Err(_) if self.topic.id(&admin).await? == Some(self.topic_id) => self.end(&admin).await,
                Err(_) => Err(self.unknown()),
            };
            let id = self.topic.id(&admin).await?;
            match end {
                // Not every broker knows a new topic at once, but its leader does.
                Ok(end) if end >= self.end && id.is_none_or(|id| id == self.topic_id) => break end,
                Ok(_) => self.forget(),
                Err(error) if id == Some(self.topic_id) => return Err(error),
                Err(_) => self.forget(),
            }
        };
        self.end = end;
        self.read_to(end).await?;
        let partition = self.partition();
        let offset = self.consumer.as_ref().and_then(|consumer| consumer.position(&partition)).unwrap_or(end);
        Ok(Some(Checkpoint { offset, ..began }))
    }

    /// Publishes the position of a complete read, after a reload if that read may have missed tombstones.
    async fn advance_checkpoint(&mut self, read: Checkpoint) -> Result<(), JournalError> {
        let (admin, offset) = (Admin::with_cluster(self.cluster()?), read.offset);
        let is_first_load = self.published.borrow().position.is_none();
        // The duration of a load does not count as lag afterwards, or each slow load would cause another.
        let mut since = if is_first_load { Checkpoint::now() } else { read };
        if self.topic.is_compacted() && offset > self.checkpoint.offset {
            self.update_retention(&admin).await;
            if self.checkpoint.is_expired(self.retention, is_first_load) {
                Box::pin(self.reload(&admin, offset)).await?;
                since = Checkpoint::now();
            }
        }
        self.checkpoint = Checkpoint { offset, ..since };
        let position = Position { cluster: self.cluster()?, partition: self.partition(), offset };
        self.published.send_if_modified(|published| published.position.replace(position).is_none());
        Ok(())
    }

    async fn update_retention(&mut self, admin: &Admin) {
        if self.retention_requested_at.is_none_or(|at| at.elapsed() >= RETENTION_INTERVAL) {
            let retention = time::timeout(RETENTION_TIMEOUT, self.topic.tombstone_retention(admin)).await;
            self.retention = retention.ok().flatten().unwrap_or(self.retention);
            self.retention_requested_at = Some(Instant::now());
        }
    }

    /// Reads the topic again, at least to `end`. Readers keep the previous state until the new one is complete.
    async fn reload(&mut self, admin: &Admin, end: i64) -> Result<(), JournalError> {
        tracing::info!(
            topic = self.topic.name,
            "tombstones may have expired before they were read; reloading the topic"
        );
        let (mut state, mut consumer) = (self.initial.clone(), Consumer::with_cluster(reader()?, self.cluster()?));
        consumer.assign([self.partition()]);
        let catch_up = CatchUp::new(vec![(self.partition(), end)], Timeout::Idle(READ_PATIENCE));
        let replay = |records: &[ConsumerRecord]| records.iter().for_each(|record| state.replay(record));
        catch_up.read(&mut consumer, STEPS[1], replay).await.map_err(|error| match error {
            ReadError::Client(error) => JournalError::from(error),
            ReadError::TimedOut { after, .. } => JournalError::Slow(after),
        })?;
        if self.topic.id(admin).await?.is_some_and(|id| id != self.topic_id) {
            return Err(self.unknown());
        }
        if !S::READS_MIRROR {
            self.check_writable().await.inspect_err(|_| self.reset())?;
        }
        (self.after_reload)(&mut state, &self.published.borrow().state);
        self.consumer = Some(consumer);
        self.published.send_modify(|published| published.state = Arc::new(state));
        Ok(())
    }

    async fn read_to(&mut self, end: i64) -> Result<(), JournalError> {
        let (began, mut is_freed) = (Instant::now(), false);
        let mut catch_up = CatchUp::new(vec![(self.partition(), end)], Timeout::Total(READ_PATIENCE));
        while let Some(consumer) = &mut self.consumer
            && !catch_up.is_complete(consumer).map_err(|_| JournalError::Slow(READ_PATIENCE))?
        {
            if began.elapsed() > TRANSACTION_PATIENCE && !is_freed {
                is_freed = true;
                if self.check_writable().await.is_ok() {
                    // A server that crashed has left its transaction open, and readers stop there. A new producer
                    // aborts it.
                    self.producer = self.writer().await.ok();
                } else {
                    // Only the source cluster can end a copied transaction, and it may be unavailable.
                    catch_up.ends = vec![(self.partition(), end.min(self.last_stable_offset().await?))];
                }
                continue;
            }
            let records = consumer.poll(STEPS[usize::from(began.elapsed() > SOON)]).await?;
            self.replay(&records).await?;
        }
        Ok(())
    }

    async fn last_stable_offset(&mut self) -> Result<i64, JournalError> {
        let (partition, began) = (self.partition(), Instant::now());
        let mut consumer = Consumer::with_cluster(reader()?, self.cluster()?);
        consumer.assign([partition.clone()]);
        consumer.seek_to_end(&partition)?;
        while began.elapsed() < READ_PATIENCE {
            consumer.poll(STEPS[1]).await?;
            if let Some(position) = consumer.position(&partition) {
                return Ok(position);
            }
        }
        Err(JournalError::Slow(READ_PATIENCE))
    }

    /// Fails if the topic is a mirror topic.
    async fn check_writable(&mut self) -> Result<(), JournalError> {
        let admin = Admin::with_cluster(self.cluster()?);
        let checked = if self.consumer.is_some() { self.topic.check_writable(&admin).await } else { Ok(()) };
        // If the properties cannot be read, the leader still rejects the write.
        if matches!(checked, Err(JournalError::ReadOnly { .. })) { checked } else { Ok(()) }
    }

    /// The end of the topic.
    async fn end(&mut self, admin: &Admin) -> Result<i64, JournalError> {
        let partition = self.partition();
        Ok(state_topic::offset(admin, &partition, OffsetSpec::Latest).await?)
    }

    fn unknown(&self) -> JournalError {
        JournalError::Topic { topic: self.topic.name.clone(), code: ErrorCode::UnknownTopicOrPartition }
    }

    /// Forgets the records of a topic that was deleted.
    fn forget(&mut self) {
        tracing::warn!(topic = self.topic.name, "the topic was deleted; reloading it");
        self.reset();
    }

    fn reset(&mut self) {
        (self.consumer, self.producer, self.end) = (None, None, 0);
        let mut state = self.initial.clone();
        (self.after_loss)(&mut state, &self.published.borrow().state);
        self.published.send_replace(Published { state: Arc::new(state), position: None });
    }

    /// Decides a change on the newest state, writes its records, and waits until they are replayed.
    async fn change(&mut self, change: &mut dyn Change<S>) -> Result<(), JournalError> {
        let (began, mut fencings) = (Instant::now(), 0);
        while began.elapsed() < CHANGE_PATIENCE && !change.is_abandoned() {
            self.refresh().await?;
            let state = Arc::clone(&self.published.borrow().state);
            let Some(records) = change.decide(&state).filter(|records| !records.is_empty()) else { return Ok(()) };
            drop(state);
            let Some(producer) = &self.producer else {
                self.check_writable().await?;
                self.producer = Some(self.writer().await?);
                // Another server may have written before this one had fenced it.
                continue;
            };
            if self.consumer.is_none() {
                // Not every broker knows a new topic at once. One that was deleted meanwhile is created again.
                time::sleep(PAUSE / 20).await;
                let admin = Admin::with_cluster(self.cluster()?);
                self.topic.create(&admin, &self.transactional_id, self.is_factor_explicit).await?;
                continue;
            }
            match write(producer, &self.topic.name, &records).await {
                Ok(()) => return self.refresh_after_write().await,
                Err(Unwritten::Fenced) => {
                    self.producer = None;
                    give_way(fencings).await;
                    fencings += 1;
                }
                Err(Unwritten::Unknown(offset)) => {
                    if self.settle(offset).await? {
                        return Ok(());
                    }
                }
                Err(Unwritten::Failed(error)) => {
                    self.producer = None;
                    if matches!(&error, JournalError::Client(e) if e.code() == Some(ErrorCode::PolicyViolation)) {
                        self.check_writable().await?;
                    }
                    return Err(error);
                }
            }
        }
        Err(JournalError::Contended)
    }

    /// Ends a transaction whose outcome is unknown. Returns whether its record at an offset was committed.
    async fn settle(&mut self, offset: i64) -> Result<bool, JournalError> {
        self.producer = None;
        // The coordinator finishes the last transaction before it initializes a producer.
        self.producer = Some(self.writer().await?);
        self.awaited = Some(offset);
        self.refresh_after_write().await?;
        Ok(self.awaited.take().is_none())
    }

    /// A producer that fences those of all other servers.
    async fn writer(&mut self) -> Result<Producer, JournalError> {
        if self.consumer.is_none() {
            let admin = Admin::with_cluster(self.cluster()?);
            self.topic.create(&admin, &self.transactional_id, self.is_factor_explicit).await?;
        }
        let properties = [
            ("transactional.id", self.transactional_id.as_str()),
            ("transaction.timeout.ms", "10000"),
            ("linger.ms", "0"),
            // Other requests wait meanwhile.
            ("max.block.ms", "10000"),
            ("request.timeout.ms", "9000"),
            ("delivery.timeout.ms", "10000"),
            // The topic says how large a record may be.
            ("max.request.size", "16777216"),
        ];
        let mut config = ProducerConfig::default();
        for (name, value) in properties {
            config.set(name, value)?;
        }
        let producer = Producer::with_cluster(config, self.cluster()?)?;
        producer.init_transactions().await?;
        Ok(producer)
    }
}

/// Lets other servers write before this one fences them. Servers that write at once would else fence each other for
/// ever.
async fn give_way(fencings: u32) {
    let longest = FIRST_TURN_MS << fencings.min(MOST_DOUBLINGS);
    time::sleep(Duration::from_millis(random::below(longest))).await;
}

fn reader() -> Result<ConsumerConfig, JournalError> {
    let mut config = ConsumerConfig::default();
    let properties = [
        ("isolation.level", "read_committed"),
        ("auto.offset.reset", "earliest"),
        // Brokers create a topic that loses its records after a week.
        ("allow.auto.create.topics", "false"),
    ];
    for (name, value) in properties {
        config.set(name, value)?;
    }
    Ok(config)
}

async fn write(producer: &Producer, topic: &str, records: &[Entry]) -> Result<(), Unwritten> {
    let failed = |error: Error| match error.code() {
        _ if error.is_fenced() => Unwritten::Fenced,
        Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge) => {
            Unwritten::Failed(JournalError::TooLarge(error))
        }
        None if matches!(error, Error::RecordTooLarge { .. }) => Unwritten::Failed(JournalError::TooLarge(error)),
        _ => Unwritten::Failed(error.into()),
    };
    producer.begin_transaction().map_err(failed)?;
    let (mut outcome, mut first) = (Ok(()), None);
    for Entry { key, value } in records {
        let record = ProducerRecord {
            topic,
            partition: Some(0),
            key: Some(key),
            value: value.as_deref(),
            ..ProducerRecord::default()
        };
        // The commit tells whether all records were written, so their deliveries need not be awaited.
        match producer.send(record).await {
            Ok(delivery) => first = first.or(Some(delivery)),
            Err(error) => {
                outcome = Err(error);
                break;
            }
        }
    }
    let has_all = outcome.is_ok();
    let outcome = match outcome {
        Ok(()) => producer.commit_transaction().await,
        Err(error) => Err(error),
    };
    let Err(error) = outcome else { return Ok(()) };
    // The next producer aborts the transaction if this one cannot.
    let _ = producer.abort_transaction().await;
    let unwritten = failed(error);
    let is_decided = !has_all || matches!(unwritten, Unwritten::Failed(JournalError::TooLarge(_)));
    match first.filter(|_| !is_decided) {
        Some(first) => Err(first.wait().await.map_or(unwritten, |written| Unwritten::Unknown(written.offset))),
        None => Err(unwritten),
    }
}

#[cfg(test)]
mod tests;
