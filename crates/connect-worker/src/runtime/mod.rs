//! The worker: runs connectors, and serves the REST interface of Kafka Connect.
//!
//! ```text
//!   curl, consoles                                      connectors that make tasks
//!        │ HTTP                                                   │
//!   rest ──── change/ decides records ──── Journal keeps them ────┘
//!                                             │ replay
//!   Herder starts and stops units as  <──── State
//!   the state wants ── units: connectors, source tasks, sink tasks
//! ```

mod access;
mod change;
mod config;
mod connector_file;
mod context;
mod converters;
mod counters;
mod definitions;
mod embedded;
mod failures;
mod fault;
mod files;
mod given;
mod group;
mod handover;
mod herder;
mod history;
mod journal;
mod lease;
mod login;
mod offsets;
mod plan;
mod plugins;
mod providers;
mod record;
mod rest;
mod secrets;
mod state;
mod statuses;
mod topics;
mod units;
mod urls;
mod worker;

pub use config::{OverridePolicy, StorageTopic, WorkerConfig};
pub use connector_file::{InvalidFile, read_connector};
pub use definitions::{properties_of_all, unserved_of_all};
#[doc(hidden)]
pub use embedded::EmbeddedWorker;
pub use plugins::Plugins;
pub use providers::with_values;
#[doc(hidden)]
pub use secrets::redact;
pub use worker::{Mode, Options, StartError, Worker, start};
