//! Builds an index from the committed records of its view, and keeps it up to date.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_client::{Consumer, ConsumerRecord, TopicPartition};
use ottla_env::task;
use ottla_env::time::{self, Instant};
use ottla_streams::BoxError;

use super::entries::{Entries, Update};
use super::registry::{Index, Position, Progress};
use crate::formats::ReadError;
use crate::planner::column;
use crate::relational::Reading;
use crate::scan::{Outcome, ReaderSettings, Record, SourceReader};
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::pull::checks::DEFAULT_TOMBSTONE_RETENTION;
use crate::server::pull::snapshot::Snapshot;
use crate::server::replacement::Replacement;

/// Transaction markers advance the position without ending a poll.
const POLL_TIMEOUT: Duration = Duration::from_millis(200);
/// How often the end offsets are looked up, to find out for how long the index has been behind.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// A shorter delay cannot have hidden a tombstone, because the log cleaner needs two passes to remove one.
const MIN_TOMBSTONE_RETENTION: Duration = Duration::from_secs(15);
/// The size of the updates that wait for the end of their transactions.
const MAX_PENDING_BYTES: usize = 4 << 20;
/// The pause after a failure doubles up to the maximum, because each attempt reads the whole view.
const MIN_RETRY_PAUSE: Duration = Duration::from_secs(1);
const MAX_RETRY_PAUSE: Duration = Duration::from_mins(30);

/// One build of an index.
struct Follower<'f> {
    engine: &'f Arc<Engine>,
    index: &'f Arc<Index>,
    consumer: Consumer,
    /// It is on the blocking pool while it works.
    updater: Option<Updater>,
    /// The last stable offsets up to which the pending updates are applied together, so that a lookup never sees a part
    /// of a transaction.
    ends: Option<Offsets>,
    position: Position,
    /// The index has all records that were committed at this time.
    complete: Instant,
    tombstone_retention: Duration,
}

type Offsets = BTreeMap<i32, i64>;

/// Turns records into updates, and applies these.
struct Updater {
    index: Arc<Index>,
    reader: SourceReader,
    /// Each with the partition, the offset and the key of its record.
    pending: Vec<(i32, i64, Vec<u8>, Update)>,
}

impl Engine {
    pub(super) async fn snapshot_of(&self, topic: &str) -> Result<Snapshot, Fault> {
        Snapshot::take(self.admin.cluster(), topic, self.budget.memory()).await
    }

    /// Never returns.
    pub(super) async fn follow_view(self: Arc<Self>, index: Arc<Index>) {
        let mut pause = MIN_RETRY_PAUSE;
        for build in 0..=u64::MAX {
            let began = Instant::now();
            let Err(error) = Box::pin(self.build_index(&index, build)).await.map_err(|error| error.to_string());
            tracing::warn!(view = index.source.name, error, "cannot maintain an index; lookups scan the view");
            index.progress.send_replace(Progress::Failed(error));
            let own = Arc::clone(&index);
            task::blocking("index", move || drop(own.entries.write().take())).await;
            pause = if began.elapsed() > MAX_RETRY_PAUSE { MIN_RETRY_PAUSE } else { MAX_RETRY_PAUSE.min(2 * pause) };
            time::sleep(pause).await;
        }
    }

    async fn build_index(self: &Arc<Self>, index: &Arc<Index>, build: u64) -> Result<Infallible, BoxError> {
        let (_place, engine, own) = (self.readers.enter()?, Arc::clone(self), Arc::clone(index));
        let permit = self.registry_permit(index.source.topic.uses_registry()).await?;
        let open = move || {
            let (_permit, fields) = (permit, Vec::from_iter(own.fields.iter().map(|field| field.name.clone())));
            let reading = Reading { uses: fields.iter().map(column).collect(), fields, ..Reading::default() };
            let settings = engine.settings(&Default::default());
            own.is_partial.store(false, Ordering::Relaxed);
            let reader =
                ReaderSettings::new((*own.source).clone(), reading, None, &engine.environment(&settings))?.reader()?;
            *own.entries.write() = Some(Entries::new(engine.queries.state.temporary.create()?, build));
            Ok::<_, BoxError>(reader)
        };
        let updater = Some(Updater {
            index: Arc::clone(index),
            reader: task::blocking("index", open).await?,
            pending: Vec::new(),
        });
        let (consumer, position) = (self.view_consumer()?, Position { build, ..Position::default() });
        let mut follower = Follower {
            engine: self,
            index,
            consumer,
            updater,
            ends: None,
            position,
            complete: Instant::now(),
            tombstone_retention: DEFAULT_TOMBSTONE_RETENTION,
        };
        let query = self.journal.state().queries.get(&index.query).cloned();
        let mut starts = Vec::new();
        if let Some(topic) = query.filter(|query| query.is_staged()).map(|query| query.staging_topic()) {
            let finished = || match &self.journal.state().queries.get(&index.query)?.replacement {
                Some(Replacement::Finished { ends }) => Some(ends.clone()),
                _ => None,
            };
            follower.assign(&topic, &[]).await?;
            starts = follower.follow(&topic, finished).await?;
            let last = self.snapshot_of(&topic).await?;
            while !follower.position.covers(&last) {
                follower.poll(POLL_TIMEOUT).await?;
            }
        }
        follower.assign(&index.source.topic.name, &starts).await?;
        follower.follow(&index.source.topic.name, || None).await
    }
}

impl Follower<'_> {
    /// Reads a topic from these offsets, or else from its beginning.
    async fn assign(&mut self, name: &str, starts: &[i64]) -> Result<(), BoxError> {
        let topic = self.engine.snapshot_of(name).await?.topic;
        let partitions = Vec::from_iter(topic.partitions.iter().map(|view| TopicPartition::new(name, view.partition)));
        self.consumer.assign(partitions.iter().cloned());
        for partition in &partitions {
            match starts.get(partition.partition as usize) {
                Some(start) => self.consumer.seek(partition, *start)?,
                None => self.consumer.seek_to_beginning(partition)?,
            }
        }
        (self.position.topic, self.position.offsets) = (Some(topic), BTreeMap::new());
        Ok(())
    }

    /// Applies the records of the assigned topic until `end` returns something.
    async fn follow<T>(&mut self, topic: &str, end: impl Fn() -> Option<T>) -> Result<T, BoxError> {
        let (mut checked, mut target) = (self.complete, None::<Snapshot>);
        let mut timeout = Duration::ZERO;
        loop {
            if let Some(end) = end() {
                return Ok(end);
            }
            timeout = if self.poll(timeout).await? { Duration::ZERO } else { POLL_TIMEOUT };
            if target.take_if(|target| self.position.covers(target)).is_some() {
                self.complete = checked;
            }
            if target.is_none() && checked.elapsed() >= CHECK_INTERVAL {
                // Unavailable brokers are no reason to build the index again.
                (checked, target) = (Instant::now(), self.engine.snapshot_of(topic).await.ok());
                if target.as_ref().is_some_and(|target| !self.position.is_in(target)) {
                    return Err("its topic was recreated".into());
                }
                self.tombstone_retention =
                    self.engine.tombstone_retention(topic).await.unwrap_or(self.tombstone_retention);
            }
        }
    }

    /// Applies the next records, and publishes the position. Returns whether it has made progress.
    async fn poll(&mut self, timeout: Duration) -> Result<bool, BoxError> {
        self.engine.queries.state.temporary.check_room()?;
        let records = self.consumer.poll(timeout).await?;
        if self.complete.elapsed() > self.tombstone_retention.max(MIN_TOMBSTONE_RETENTION) {
            return Err("it was behind its view for longer than delete.retention.ms".into());
        }
        let (has_records, mut read, mut stable) = (!records.is_empty(), Offsets::new(), Offsets::new());
        for own in self.consumer.assignment() {
            let Some(position) = self.consumer.position(&own) else { continue };
            read.insert(own.partition, position);
            stable.insert(own.partition, self.consumer.high_watermark(&own).unwrap_or(0).max(position));
        }
        if has_records || self.updater.as_ref().is_some_and(|updater| !updater.pending.is_empty()) {
            self.ends.get_or_insert(stable);
        }
        let is_idle = self.ends.is_none();
        let reached = self.ends.take_if(|ends| ends.iter().all(|(partition, end)| read.get(partition) >= Some(end)));
        for own in self.consumer.assignment() {
            match self.ends.as_ref().is_some_and(|ends| read.get(&own.partition) >= ends.get(&own.partition)) {
                true => self.consumer.pause(&own),
                false => self.consumer.resume(&own),
            }
        }
        if let Some(mut updater) = self.updater.take_if(|_| has_records || reached.is_some()) {
            let permit = self.engine.registry_permit(self.index.source.topic.uses_registry()).await?;
            let (engine, ends) =
                (Arc::clone(self.engine), reached.clone().or_else(|| self.ends.clone()).unwrap_or_default());
            let has_all = reached.is_some();
            let apply = move || {
                let _permit = permit;
                updater.add(&records, &ends, has_all)?;
                engine.queries.state.temporary.check_room().map(|()| updater)
            };
            self.updater = Some(task::blocking("index", apply).await?);
        }
        if let Some(offsets) = if is_idle { Some(read) } else { reached.clone() } {
            self.position.offsets = offsets;
            self.index.progress.send_replace(Progress::At(self.position.clone()));
        }
        Ok(has_records || reached.is_some())
    }
}

impl Updater {
    /// Applies the updates before some offsets. Unless it has all of these, it does so only if too many are pending.
    fn add(&mut self, records: &[ConsumerRecord], ends: &Offsets, has_all: bool) -> Result<(), BoxError> {
        for record in records {
            let update = self.decode(record)?;
            self.pending.push((
                record.partition,
                record.offset,
                record.key.as_deref().unwrap_or_default().to_vec(),
                update,
            ));
        }
        let bytes = self.pending.iter().map(|(.., key, update)| key.len() + update.bytes()).sum::<usize>();
        if !has_all && bytes <= MAX_PENDING_BYTES {
            return Ok(());
        }
        let mut locked = self.index.entries.write();
        let entries = locked.as_mut().ok_or("the index has no entries")?;
        // It stays set after a failure, which can leave a row without its entry.
        self.index.is_partial.store(true, Ordering::Relaxed);
        let is_due = |partition: &i32, offset: &i64| Some(offset) < ends.get(partition);
        for (.., key, update) in self.pending.extract_if(.., |(partition, offset, ..)| is_due(partition, offset)) {
            entries.apply(&key, update)?;
        }
        self.index.is_partial.store(!has_all, Ordering::Relaxed);
        Ok(())
    }

    fn decode(&mut self, record: &ConsumerRecord) -> Result<Update, BoxError> {
        let ConsumerRecord { partition, offset, timestamp_ms, .. } = *record;
        let (key, value, headers) = (record.key.as_deref(), record.value.as_deref(), &record.headers[..]);
        Ok(match self.reader.read(&Record { partition, offset, timestamp_ms, key, value, headers }) {
            Ok(Outcome::Row { .. }) => {
                Update::of_row(&Vec::from_iter((0..).map_while(|at| self.reader.field(at).ok())), &self.index.indexed)
            }
            Ok(Outcome::Tombstone | Outcome::Skipped(_)) => Update::Deleted,
            Err(ReadError::Registry(cause)) => return Err(cause.into()),
            Err(_) => Update::Unreadable,
        })
    }
}
