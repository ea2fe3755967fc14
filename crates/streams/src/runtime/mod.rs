//! Runs a topology against a Kafka cluster.
//!
//! ```text
//!   KafkaStreams ──> supervisor ──> stream threads ──> tasks
//!                        │             │  └── member of the group (KIP-1071), consumers, producer
//!                        └──> global stores
//!
//!   LocalStreams ──> tasks, without a group: for a single reader of their output
//! ```

mod alignment;
mod application;
mod backlog;
pub(crate) mod caller;
mod changelogs;
mod cleaner;
mod collector;
mod config;
mod error;
mod failure;
mod global;
mod group;
mod handlers;
mod initial_topic;
mod local;
mod metadata;
mod partitions;
mod query;
mod relay;
mod retention;
mod retention_marker;
mod slice_clock;
mod sources;
mod stale;
mod start_offsets;
mod state;
mod streams;
mod supervisor;
mod tasks;
mod thread;
mod throttle;
mod watermark;
mod window_changelogs;
#[doc(hidden)]
pub mod work_memory;

pub use ottla_client::config::ConfigError;
pub use ottla_client::streams_group::EndpointPartitions;

pub use application::{TaskStatus, Totals};
pub use changelogs::{RestoreListener, RestoreProgress};
pub use collector::{ProductionExceptionHandler, ProductionExceptionResponse};
pub use config::{ProcessingGuarantee, StreamsConfig, TaskIdle};
pub use error::RuntimeError;
pub use handlers::{Handlers, UncaughtExceptionHandler, UncaughtExceptionResponse};
#[doc(hidden)]
pub use initial_topic::InitialTopic;
pub use local::LocalStreams;
pub use query::{Freshness, QueryError};
#[doc(hidden)]
pub use retention_marker::marker_compaction_warning;
pub use state::{State, StateListener};
pub use streams::KafkaStreams;
pub use tasks::TaskPhase;
#[doc(hidden)]
pub use throttle::{Grant, Throttle};
#[doc(hidden)]
pub use watermark::poll::EventTimeStatus;
