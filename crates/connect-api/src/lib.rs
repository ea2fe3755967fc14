//! What connectors and the Connect worker share. Pure.
//!
//! * [`data`] has Kafka Connect's types: schemas, values, records.
//! * [`config`] describes the properties of connectors, converters and transformations, and checks them.
//! * [`Converter`] turns data into bytes and back; [`converters`] has Kafka's and those of the schema registry.
//! * [`Transformation`] changes records on their way; [`transforms`] has Kafka's, with its predicates.
//! * [`connector`] has the traits of connectors and their tasks. A [`History`] is a topic that one keeps for itself.
//! * [`sink`] has the trait of sink tasks, with an example.

#![cfg_attr(test, allow(clippy::unwrap_used))]

#[doc(hidden)]
pub mod capture;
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
pub use ottla_env::error_class::{DataError, ErrorClass};
pub use transformation::{Predicate, Transformation};

/// A future that a trait object returns.
pub type Work<'a, T> = std::pin::Pin<Box<dyn Future<Output = T> + Send + 'a>>;
