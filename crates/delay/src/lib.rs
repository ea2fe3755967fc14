//! Delayed delivery: moves records from a waiting topic to its target when they are due.
//!
//! ```text
//!   producers ──> orders.later ──> schedule: due time and offset ──┬──> orders            ┐
//!                      └── read again when due ────────────────────┼──> orders.later.dlq  ├ one transaction
//!                                                                  └──> checkpoint        ┘
//! ```
//!
//! The service is a client of any Kafka cluster, and has no files. `headers`, `schedule` and `checkpoint` decide
//! without I/O, and `worker` drives them for one partition. See `docs/develop/design/delay.md`.
//!
//! This crate is internal to the `ottla` binary: its items are not a stable API.
#![doc(hidden)]

mod checkpoint;
mod error;
pub mod forwarding;
mod headers;
pub mod manage;
mod memory;
mod metrics;
mod output;
mod schedule;
pub mod server;
mod service;
mod session;
pub mod status;
mod target;
pub mod times;
mod topics;
mod waiting_log;
mod worker;

pub use checkpoint::{BROKER_OWNER, Counts, LATE_DELIVERY_MS, Latest, Rules};
pub use error::Error;
pub use headers::due_ms;
pub use output::{INVALID_DELAY, KIND_HEADER};
pub use service::Service;
pub use topics::{Names, TOPICS_PROPERTY};
