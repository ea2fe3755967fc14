//! Builds an index from the committed records of its view, and keeps it up to date.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::{Consumer, ConsumerRecord, TopicPartition};
use ottla_env::task;
use ottla_env::time::{self, Instant};
use ottla_streams::BoxError;

use super::entries::{Entries, Update};
use super::{Index, Position, Progress};
use crate::formats::ReadError;
use crate::planner::column;
use crate::relational::Reading;
use crate::scan::{Outcome, ReaderSettings, Record, SourceReader};
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::pull::snapshot::Snapshot;
use crate::server::replacement::Replacement;

/// Transaction markers advance the position without ending a poll.
const POLL_TIMEOUT: Duration = Duration::from_millis(200);
/// How often the end offsets are looked up, to find out for how long the index has been behind.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The updates between which a lookup can run.
const UPDATES_PER_LOCK: usize = 500;
/// The pause after a failure doubles up to the maximum, because each attempt reads the whole view.
const MIN_RETRY_PAUSE: Duration = Duration::from_secs(1);
const MAX_RETRY_PAUSE: Duration = Duration::from_mins(30);

/// One build of an index.
struct Follower<'f> {
    engine: &'f Arc<Engine>,
    index: &'f Arc<Index>,
    consumer: Consumer,
    /// It is on the blocking pool while it decodes.
    reader: Option<SourceReader>,
    position: Position,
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
            let reader =
                ReaderSettings::new((*own.source).clone(), reading, None, &engine.environment(&settings))?.reader()?;
            *own.entries.write() = Some(Entries::new(engine.queries.state.temporary.create()?, build));
            Ok::<_, BoxError>(reader)
        };
        let (reader, position) =
            (Some(task::blocking("index", open).await?), Position { build, ..Position::default() });
        let mut follower = Follower { engine: self, index, consumer: self.view_consumer()?, reader, position };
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
        // The index has all records that were committed at `complete`, and will have those of the target.
        let (mut complete, mut checked, mut target) = (Instant::now(), Instant::now(), None::<Snapshot>);
        let mut timeout = Duration::ZERO;
        loop {
            if let Some(end) = end() {
                return Ok(end);
            }
            timeout = if self.poll(timeout).await? { Duration::ZERO } else { POLL_TIMEOUT };
            if target.take_if(|target| self.position.covers(target)).is_some() {
                if complete.elapsed() > 5 * CHECK_INTERVAL
                    && self.engine.tombstone_warning(topic, complete.elapsed()).await.is_some()
                {
                    return Err("it was behind its view for longer than delete.retention.ms".into());
                }
                complete = checked;
            }
            if target.is_none() && checked.elapsed() >= CHECK_INTERVAL {
                // Unavailable brokers are no reason to build the index again.
                (checked, target) = (Instant::now(), self.engine.snapshot_of(topic).await.ok());
                if target.as_ref().is_some_and(|target| !self.position.is_in(target)) {
                    return Err("its topic was recreated".into());
                }
            }
        }
    }

    /// Applies the next records, and publishes the position. Returns whether there were any.
    async fn poll(&mut self, timeout: Duration) -> Result<bool, BoxError> {
        let records = self.consumer.poll(timeout).await?;
        let has_records = !records.is_empty();
        if let Some(mut reader) = self.reader.take_if(|_| has_records) {
            let index = Arc::clone(self.index);
            let permit = self.engine.registry_permit(index.source.topic.uses_registry()).await?;
            let apply = move || index.apply(&mut reader, &records).map(|()| (reader, permit));
            self.reader = Some(task::blocking("index", apply).await?.0);
        }
        let offsets = self.consumer.assignment().into_iter();
        self.position.offsets =
            offsets.filter_map(|own| Some((own.partition, self.consumer.position(&own)?))).collect();
        self.index.progress.send_replace(Progress::At(self.position.clone()));
        Ok(has_records)
    }
}

impl Index {
    fn apply(&self, reader: &mut SourceReader, records: &[ConsumerRecord]) -> Result<(), BoxError> {
        for some in records.chunks(UPDATES_PER_LOCK) {
            let updates = some.iter().map(|record| self.decode(reader, record)).collect::<Result<Vec<_>, _>>()?;
            let mut locked = self.entries.write();
            let entries = locked.as_mut().ok_or("the index has no entries")?;
            // A failure can leave a row without its entry.
            updates
                .into_iter()
                .try_for_each(|(key, update)| entries.apply(&key, update))
                .inspect_err(|_| *locked = None)?;
        }
        Ok(())
    }

    fn decode(&self, reader: &mut SourceReader, record: &ConsumerRecord) -> Result<(Bytes, Update), BoxError> {
        let ConsumerRecord { partition, offset, timestamp_ms, .. } = *record;
        let (key, value, headers) = (record.key.as_deref(), record.value.as_deref(), &record.headers[..]);
        let update = match reader.read(&Record { partition, offset, timestamp_ms, key, value, headers }) {
            Ok(Outcome::Row { .. }) => {
                Update::of_row(&Vec::from_iter((0..).map_while(|at| reader.field(at).ok())), &self.indexed)
            }
            Ok(Outcome::Tombstone | Outcome::Skipped(_)) => Update::Deleted,
            Err(ReadError::Registry(cause)) => return Err(cause.into()),
            Err(_) => Update::Unreadable,
        };
        Ok((record.key.clone().unwrap_or_default(), update))
    }
}
