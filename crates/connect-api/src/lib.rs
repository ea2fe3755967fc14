//! What connectors and the Connect worker share. Pure.
//!
//! * [`data`] has Kafka Connect's types: schemas, values, records.
//! * [`config`] describes the properties of connectors, converters and transformations, and checks them.
//! * [`Converter`] turns data into bytes and back; [`converters`] has Kafka's and those of the schema registry.
//! * [`Transformation`] changes records on their way; [`transforms`] has Kafka's, with its predicates.
//! * [`connector`] has the traits of connectors and their tasks. A [`History`] is a topic that one keeps for itself.
//! * [`sink`] has the trait of sink tasks, with an example.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod config;
pub mod connector;
mod converter;
pub mod converters;
pub mod data;
#[doc(hidden)]
pub mod framing;
mod health;
mod history;
mod memory;
#[doc(hidden)]
pub mod position;
pub mod sink;
mod transformation;
pub mod transforms;
#[doc(hidden)]
pub mod warnings;

pub use converter::{Converter, SchemaStore, StoredSchema};
#[doc(hidden)]
pub use converter::{StoreError, StoreErrorKind, Versions};
pub use health::Health;
pub use history::{History, HistoryTopic};
pub use memory::MemorySchemaStore;
#[doc(hidden)]
pub use ottla_env::error_class::{ClassifiedError, ErrorClass};
pub use transformation::{Predicate, Transformation};

/// A future that a trait object returns.
pub type Work<'a, T> = std::pin::Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Data that cannot be converted, transformed, read or written. The worker skips the record, reports it, or fails the
/// task, as `errors.tolerance` says.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct DataError(pub String);

impl DataError {
    /// An error with its cause in a sentence.
    #[must_use]
    pub fn new(cause: impl Into<String>) -> Self {
        Self(cause.into())
    }
}

impl From<ClassifiedError> for DataError {
    fn from(error: ClassifiedError) -> Self {
        Self(error.message)
    }
}

/// An unclassified error never allows skipping a record.
impl From<DataError> for ClassifiedError {
    fn from(error: DataError) -> Self {
        Self::needs_operator(error)
    }
}

impl From<config::InvalidConfig> for ClassifiedError {
    fn from(error: config::InvalidConfig) -> Self {
        Self::needs_operator(error)
    }
}
