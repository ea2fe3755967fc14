//! [`Sink`]: the task of a sink connector. It receives a [`SinkContext`] and batches of records, and returns its
//! [`Progress`] or a [`SinkError`].
//!
//! ```
//! use ottla_connect_api::Work;
//! use ottla_connect_api::connector::Plugin;
//! use ottla_connect_api::sink::{Progress, Sink, SinkBatch, SinkPlugin, SinkResult};
//!
//! #[derive(Debug, Default)]
//! struct Counter(usize);
//!
//! impl Sink for Counter {
//!     fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult> {
//!         self.0 += batch.records.len();
//!         Box::pin(async { Ok(Progress::default()) })
//!     }
//!
//!     fn flush(&mut self) -> Work<'_, SinkResult> {
//!         Box::pin(async move {
//!             println!("{} records", self.0);
//!             Ok(Progress::default())
//!         })
//!     }
//! }
//!
//! const COUNTER: SinkPlugin = SinkPlugin::new("Counter", &[], |_config| Ok(Box::new(Counter::default())));
//! assert!(COUNTER.sink(Default::default()).is_ok());
//! ```

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use crate::config::{Config, ConfigKey};
use crate::connector::{Direction, Errant, Guard, Offsets, Origin, Plugin, SinkRecord};
use crate::{DataError, Health, Work};

/// Writes records to a target system. Only [`Self::put`] and [`Self::flush`] are required.
///
/// The worker commits the offsets of records after a flush, so each record is delivered at least once. A task that
/// buffers records beyond a flush, for example to write them exactly once, provides its own [`Self::offsets`]. After an
/// error or a canceled call, the worker lets the task write nothing more, and calls [`Self::close`]. A restart creates
/// a new task.
pub trait Sink: Debug + Send {
    /// Receives what the worker provides for the task. The worker calls it once, when it has created the task.
    fn open(&mut self, context: &mut SinkContext) {
        let _ = context;
    }
    /// Writes records, or buffers them until [`Self::flush`].
    fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult>;
    /// Writes the buffered records. The worker then commits their offsets.
    fn flush(&mut self) -> Work<'_, SinkResult>;
    /// After an error of [`Self::put`], how many of the first records of its batch are written, as are those of all
    /// earlier batches. The worker commits them, so that a restart does not repeat them. `None` commits nothing.
    fn written_before_error(&self) -> Option<usize> {
        None
    }
    /// The longest time without records before the worker calls [`Self::put`] with an empty batch. With `None`, no
    /// batch is empty.
    fn idle_timeout(&self) -> Option<Duration> {
        None
    }
    /// The offsets to commit, if the task buffers records beyond [`Self::flush`]. `None` commits those of all records.
    ///
    /// A task returns either always `Some` or always `None`, also before its first [`Self::put`].
    fn offsets(&self) -> Option<Offsets> {
        None
    }
    /// Whether the next batch with records of this partition needs [`SinkBatch::group_offsets`]. It applies only to a
    /// task with its own [`Self::offsets`].
    fn needs_group_offset(&self, topic: &str, partition: i32) -> bool {
        let _ = (topic, partition);
        false
    }
    /// Reports those of the task's own [`Self::offsets`] that the worker has committed.
    fn committed(&mut self, offsets: Offsets) -> Work<'_, Result<(), SinkError>> {
        let _ = offsets;
        Box::pin(async { Ok(()) })
    }
    /// Whether the worker should commit [`Self::offsets`] now, and then call [`Self::finish_commit`].
    fn wants_commit(&self) -> bool {
        false
    }
    /// Completes writes that only the owner of the partitions may make. The requested commit has succeeded, which
    /// shows that they still belong to this task.
    fn finish_commit(&mut self) -> Work<'_, SinkResult> {
        self.flush()
    }
    /// Writes the records of a deleted topic that the task buffers beyond [`Self::flush`]. They cannot be read again.
    fn finish_topic<'a>(&'a mut self, topic: &'a str) -> Work<'a, Result<(), SinkError>> {
        let _ = topic;
        Box::pin(async { Ok(()) })
    }
    /// Discards the buffered records of partitions that the task has lost. It must not write them, because another
    /// task reads them from the committed offsets. The worker also calls it before it drops the task.
    fn close<'a>(&'a mut self, partitions: &'a [(String, i32)]) -> Work<'a, ()> {
        let _ = partitions;
        Box::pin(async {})
    }
}

/// What the worker provides for a task. The default is for tests without a worker.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct SinkContext {
    /// Checks the servers and files that the configuration does not name. `None` without a worker.
    pub guard: Option<Arc<dyn Guard>>,
    /// The worker watches this handle. A task that retries by itself keeps a clone, or replaces it with its own.
    pub health: Health,
    /// The consumer's `max.poll.interval.ms`, after which the worker cancels a write and restarts the task.
    pub max_poll_interval: Duration,
}

impl Default for SinkContext {
    fn default() -> Self {
        Self { guard: None, health: Health::default(), max_poll_interval: Duration::MAX }
    }
}

/// Records, and where they were read.
#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct SinkBatch {
    /// The records. Those of a partition are in order.
    pub records: Vec<SinkRecord>,
    /// The topics that the records were read from, in the order of the records.
    pub origins: Vec<Origin>,
    /// The committed offsets that [`Sink::needs_group_offset`] has requested. A partition without one is absent.
    pub group_offsets: Offsets,
}

impl SinkBatch {
    /// A batch without origins and group offsets.
    #[must_use]
    pub fn new(records: Vec<SinkRecord>) -> Self {
        Self { records, ..Self::default() }
    }
}

/// The outcome of a write.
pub type SinkResult = Result<Progress, SinkError>;

/// What a successful call has done with the records. The default accepts all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Progress {
    /// The records that the target system has rejected, each once. The worker skips them, writes them to the dead
    /// letter queue or fails the task, as `errors.tolerance` specifies.
    pub rejected: Vec<Errant>,
    /// How many of the latest records a later call may still reject. If a rejection fails the task, the worker commits
    /// only the records before both the rejected one and these.
    pub pending: usize,
    /// The offsets from which the worker must read partitions again, because the task has discarded their records.
    pub rewind: Offsets,
}

impl Progress {
    /// Sets [`Self::rejected`].
    #[must_use]
    pub fn with_rejected(self, rejected: Vec<Errant>) -> Self {
        Self { rejected, ..self }
    }

    /// Sets [`Self::pending`].
    #[must_use]
    pub fn with_pending(self, pending: usize) -> Self {
        Self { pending, ..self }
    }

    /// Sets [`Self::rewind`].
    #[must_use]
    pub fn with_rewind(self, rewind: Offsets) -> Self {
        Self { rewind, ..self }
    }
}

/// Why a task fails. No record is skipped, whatever `errors.tolerance` is: a restart reads from the committed offsets.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SinkError {
    /// Another attempt can succeed. The worker restarts the task, as `ottla.task.restart.*` specifies.
    #[error("{0}")]
    Retriable(DataError),
    /// Another attempt would fail or cause harm. The task remains `FAILED` until an operator restarts it.
    #[error("{0}")]
    Permanent(DataError),
}

impl SinkError {
    /// Whether the worker may restart the task automatically.
    #[must_use]
    pub fn is_retriable(&self) -> bool {
        matches!(self, Self::Retriable(_))
    }

    /// The cause, which the task's status shows.
    #[must_use]
    pub fn cause(&self) -> &DataError {
        let (Self::Retriable(cause) | Self::Permanent(cause)) = self;
        cause
    }
}

/// The error is retriable.
impl From<std::io::Error> for SinkError {
    fn from(error: std::io::Error) -> Self {
        Self::Retriable(DataError::new(error.to_string()))
    }
}

/// An invalid record that the task cannot report in [`Progress::rejected`] is permanent.
impl From<DataError> for SinkError {
    fn from(error: DataError) -> Self {
        if error.allows_restart() { Self::Retriable(error) } else { Self::Permanent(error) }
    }
}

/// Creates a task from the configuration of its connector.
pub type MakeSink = fn(Config) -> Result<Box<dyn Sink>, DataError>;

/// The [`Plugin`] of a sink connector whose tasks all have the connector's configuration.
#[derive(Debug, Clone, Copy)]
pub struct SinkPlugin {
    class: &'static str,
    properties: &'static [ConfigKey],
    make: MakeSink,
}

impl SinkPlugin {
    /// `class` is the name in `connector.class`. The worker validates `properties` before it calls `make`.
    #[must_use]
    pub const fn new(class: &'static str, properties: &'static [ConfigKey], make: MakeSink) -> Self {
        Self { class, properties, make }
    }
}

impl Plugin for SinkPlugin {
    fn class(&self) -> &'static str {
        self.class
    }

    fn direction(&self) -> Direction {
        Direction::Sink
    }

    fn properties(&self) -> &'static [ConfigKey] {
        self.properties
    }

    fn sink(&self, config: Config) -> Result<Box<dyn Sink>, DataError> {
        (self.make)(config)
    }
}
