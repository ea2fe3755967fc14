//! [`ObjectTask`]: writes the files of its partitions.
//!
//! ```text
//!   record ──partitioner──> directory ──> open file ──format──> ObjectWriter ──parts──> store
//!                                            │
//!   rotation: flush.size, time, schema ──> finish all files of the partition ──> offset to commit
//! ```
//! An offset is committed only when the records before it are in finished files. A task that starts again reads from
//! there, and writes files with the same names and the same records, if neither the time of day nor other tasks decide
//! where files end.

mod file;
mod overlaps;
mod overwrite;
mod partition;
mod partitioner;
mod path_format;
mod rotation;
mod settings;
#[cfg(test)]
pub(super) mod tests;
mod zone;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::connector::{Errant, Offsets, SinkRecord};
use ottla_connect_api::data::Value;
use ottla_connect_api::sink::{Progress, Sink, SinkBatch, SinkContext, SinkError, SinkResult};
use ottla_connect_api::{DataError, Health, Work};
use ottla_env::time;
use ottla_object_store::open;

use file::{Target, UploadError};
use partition::Partition;
use settings::OnNull;
pub(super) use settings::Settings;

/// How often the task looks whether a scheduled time is over.
const LOOK: Duration = Duration::from_secs(1);

/// Writes the files of its partitions.
#[derive(Debug)]
pub(super) struct ObjectTask {
    target: Target,
    /// By topic and number.
    partitions: BTreeMap<(String, i32), Partition>,
    errant: Vec<Errant>,
    /// The worker reads these partitions again after a failed upload.
    rewound: Offsets,
    /// Where the last failed upload of each partition began.
    failures: Offsets,
    health: Health,
}

impl ObjectTask {
    pub(super) fn new(settings: Settings) -> Result<Self, DataError> {
        let store = open(&settings.store).map_err(|error| DataError::new(error.to_string()))?;
        let target = Target {
            settings: Arc::new(settings),
            store,
            overwrites: Arc::default(),
            listings: Arc::default(),
            topic_ids: Arc::default(),
        };
        Ok(Self {
            target,
            partitions: BTreeMap::new(),
            errant: Vec::new(),
            rewound: Offsets::new(),
            failures: Offsets::new(),
            health: Health::default(),
        })
    }

    /// Writes a record. Returns the cause if it is left out and the worker must hear of it.
    async fn write(&mut self, id: &(String, i32), record: &SinkRecord) -> Result<Option<DataError>, DataError> {
        let partition = self.partitions.entry(id.clone()).or_default();
        let refused = match &self.target.settings.on_null {
            OnNull::Ignore { reports } if record.record.value.value == Value::Null => {
                partition.skip(record.offset);
                return Ok(reports.then(|| DataError::new("the record has no value")));
            }
            OnNull::Fail if record.record.value.value == Value::Null => {
                DataError::new("the record has no value; behavior.on.null.values=ignore discards such records")
            }
            _ => match partition.write(&self.target, record, time::wall_clock_ms()).await {
                Ok(Ok(())) => return Ok(None),
                Ok(Err(refused)) => refused,
                Err(failure) => return self.recover(id, failure).await.map(|()| None),
            },
        };
        partition.skip(record.offset);
        Ok(Some(refused))
    }

    /// Gives up the files of a partition after a failure of the store, so that their records are read again.
    async fn recover(&mut self, id: &(String, i32), failure: UploadError) -> Result<(), DataError> {
        let cause = match failure {
            UploadError::Content(cause) => return Err(cause),
            UploadError::Store(cause) => cause,
        };
        if let Some(partition) = self.partitions.get_mut(id) {
            let offset = partition.abort().await;
            let is_repeated = self.failures.insert(id.clone(), offset) == Some(offset);
            // The first error can also mean that the store has dropped an upload that took too long.
            if is_repeated && !cause.is_retriable() {
                return Err(cause);
            }
            self.health.blocked(&cause);
            let (topic, number) = id;
            tracing::warn!("rereading {topic}-{number} from offset {offset}: its files cannot be written: {cause}");
            self.rewound.insert(id.clone(), offset);
        }
        Ok(())
    }

    /// Forgets the failures of partitions that have since been written or closed.
    fn note_progress(&mut self) {
        let Self { failures, partitions, health, .. } = self;
        failures
            .retain(|id, offset| partitions.get(id).is_some_and(|partition| partition.committable() <= Some(*offset)));
        if failures.is_empty() {
            health.working();
        }
    }

    /// The store retries a request for minutes before it returns an error, so the wait itself is reported.
    fn begin_write(&mut self) {
        self.note_progress();
        if self.failures.is_empty() {
            self.health.blocked("the object store is slow, or is rejecting an upload");
        }
    }

    /// The wait after a failed upload.
    fn pause(&self) -> Option<Duration> {
        (!self.rewound.is_empty()).then_some(self.target.settings.retry_backoff)
    }

    /// What has happened to the records since the last call.
    fn progress(&mut self) -> Progress {
        let rejected = std::mem::take(&mut self.errant);
        Progress::default().with_rejected(rejected).with_rewind(std::mem::take(&mut self.rewound))
    }
}

impl Sink for ObjectTask {
    fn open(&mut self, context: &mut SinkContext) {
        self.health = context.health.clone();
    }

    fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult> {
        let SinkBatch { records, origins, .. } = batch;
        let ids = origins.into_iter().filter_map(|origin| Some((origin.topic, origin.topic_id?)));
        self.target.topic_ids = Arc::new(ids.collect());
        Box::pin(async move {
            for (place, record) in records.iter().enumerate() {
                let id = (record.record.topic.clone(), record.partition);
                if self.rewound.contains_key(&id) {
                    continue;
                }
                self.begin_write();
                let refused = self.write(&id, record).await?;
                self.errant.extend(refused.map(|cause| Errant { place, cause }));
            }
            self.note_progress();
            if let Some(pause) = self.pause() {
                time::sleep(pause).await;
            }
            Ok(self.progress())
        })
    }

    fn idle_timeout(&self) -> Option<Duration> {
        self.target.settings.rotation.is_scheduled().then_some(LOOK)
    }

    /// Only a member that still has a partition ends its files by the clock: another one could end them elsewhere.
    fn wants_commit(&self) -> bool {
        let now_ms = time::wall_clock_ms();
        self.partitions.values().any(|partition| partition.is_due(&self.target, now_ms))
    }

    fn finish_commit(&mut self) -> Work<'_, SinkResult> {
        Box::pin(async move {
            let now_ms = time::wall_clock_ms();
            let due = self.partitions.iter().filter(|(_, partition)| partition.is_due(&self.target, now_ms));
            let due: Vec<(String, i32)> = due.map(|(id, _)| id.clone()).collect();
            for id in due {
                self.begin_write();
                let Some(partition) = self.partitions.get_mut(&id) else { continue };
                if let Err(failure) = partition.finish(&self.target).await {
                    self.recover(&id, failure).await?;
                }
            }
            self.note_progress();
            if let Some(pause) = self.pause() {
                time::sleep(pause).await;
            }
            Ok(self.progress())
        })
    }

    fn flush(&mut self) -> Work<'_, SinkResult> {
        // Files go on beyond a commit.
        Box::pin(async move { Ok(self.progress()) })
    }

    fn offsets(&self) -> Option<Offsets> {
        let committable = |(id, partition): (&(String, i32), &Partition)| Some((id.clone(), partition.committable()?));
        Some(self.partitions.iter().filter_map(committable).collect())
    }

    fn finish_topic<'a>(&'a mut self, topic: &'a str) -> Work<'a, Result<(), SinkError>> {
        Box::pin(async move {
            for (_, partition) in self.partitions.iter_mut().filter(|(id, _)| id.0 == topic) {
                let cause = match partition.finish(&self.target).await {
                    Ok(()) => continue,
                    Err(UploadError::Content(cause)) => cause.message,
                    Err(UploadError::Store(cause)) => cause.to_string(),
                };
                let cause = format!("the last records of the deleted topic {topic} were not written: {cause}");
                return Err(SinkError::Retriable(DataError::new(cause)));
            }
            Ok(())
        })
    }

    fn close<'a>(&'a mut self, partitions: &'a [(String, i32)]) -> Work<'a, ()> {
        Box::pin(async move {
            for id in partitions {
                if let Some(mut partition) = self.partitions.remove(id) {
                    partition.abort().await;
                }
            }
            self.note_progress();
        })
    }
}
