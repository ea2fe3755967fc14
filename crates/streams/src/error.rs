//! What can go wrong while a topology is built or runs.

use ottla_env::error_class::{DataError, ErrorClass};

use crate::TaskId;
use crate::serde::SerdeFailure;
use crate::store::StateFull;

/// The error of a serde, a store, a processor, or a function that an application gives to the DSL.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The class of an error, if the code that raised it has classified it.
pub(crate) fn class_of(cause: &BoxError) -> Option<ErrorClass> {
    cause.downcast_ref::<DataError>().map(|error| error.class)
}

/// Whether the record may be valid, so that no exception handler may skip it.
pub(crate) fn forbids_skipping(cause: &BoxError) -> bool {
    cause.is::<SerdeFailure>() || class_of(cause).is_some_and(|class| class != ErrorClass::InvalidRecord)
}

/// A topology that cannot be built.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid topology: {0}")]
pub struct TopologyError(pub String);

impl TopologyError {
    pub(crate) fn new(cause: impl Into<String>) -> Self {
        Self(cause.into())
    }
}

/// A task that cannot go on.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StreamsError {
    /// The topology has a fault that shows only when a task starts.
    #[error(transparent)]
    Topology(#[from] TopologyError),
    /// A processor, a store or a serde failed while the task started.
    #[error("task {task} cannot start: {node}: {cause}")]
    Start {
        /// Task.
        task: TaskId,
        /// Node or store.
        node: String,
        /// Cause.
        cause: BoxError,
    },
    /// The task has no source for the topic of a record.
    #[error("task {task} has no source node for topic {topic}")]
    UnknownTopic {
        /// Task.
        task: TaskId,
        /// Topic.
        topic: String,
    },
    /// The deserialization exception handler answered to fail.
    #[error("cannot deserialize the record at offset {offset} of {topic}-{partition}: {cause}")]
    Deserialization {
        /// Topic.
        topic: String,
        /// Partition.
        partition: i32,
        /// Offset.
        offset: i64,
        /// Cause.
        cause: BoxError,
    },
    /// The timestamp extractor failed.
    #[error("cannot extract a timestamp from the record at offset {offset} of {topic}-{partition}: {cause}")]
    Timestamp {
        /// Topic.
        topic: String,
        /// Partition.
        partition: i32,
        /// Offset.
        offset: i64,
        /// Cause.
        cause: BoxError,
    },
    /// The processing exception handler answered to fail.
    #[error(transparent)]
    Processing(#[from] ProcessingError),
    /// A serde is lacking or fails. Only the topics of [`crate::TopologyTestDriver`] return it.
    #[error("topic {topic}: {cause}")]
    Serde {
        /// Topic.
        topic: String,
        /// Cause.
        cause: BoxError,
    },
    /// A store does not exist, has other types, or cannot be read.
    #[error("state store {store}: {cause}")]
    Store {
        /// Store.
        store: String,
        /// Cause.
        cause: BoxError,
    },
}

impl StreamsError {
    /// The cause, if the state of the task has no more place.
    #[must_use]
    pub fn state_full(&self) -> Option<&StateFull> {
        match self {
            Self::Start { cause, .. } | Self::Store { cause, .. } | Self::Processing(ProcessingError { cause, .. }) => {
                cause.downcast_ref()
            }
            _ => None,
        }
    }
}

/// A record that a processor could not process.
#[derive(Debug, thiserror::Error)]
#[error("processor {node} of task {task} failed{}: {cause}", self.place())]
pub struct ProcessingError {
    /// Processor.
    pub node: String,
    /// Task.
    pub task: TaskId,
    /// Topic of the record; empty for a punctuation.
    pub topic: String,
    /// Partition of the record.
    pub partition: i32,
    /// Offset of the record.
    pub offset: i64,
    /// Cause.
    pub cause: BoxError,
}

impl ProcessingError {
    fn place(&self) -> String {
        let Self { topic, partition, offset, .. } = self;
        if topic.is_empty() { String::new() } else { format!(" at offset {offset} of {topic}-{partition}") }
    }
}
