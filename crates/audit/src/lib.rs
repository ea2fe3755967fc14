//! The audit log that all servers of a process share. Its items are internal to Ottla.
//!
//! ```text
//!   changes, logins, denials ──┐                     ┌── a node: files ── search
//!                              ├── queue ── writer ──┤
//!   reads, writes ── traffic ──┘                     └── a standalone server: a broker of its cluster
//! ```

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod event;
mod files;
mod log;
mod queue;
mod search;
#[cfg(test)]
mod tests;
mod traffic;

#[doc(hidden)]
pub use {
    event::{Action, Event, Kind, OTHERS, Outcome},
    log::{AuditLog, Pending},
    search::{DEFAULT_LIMIT, MAX_LIMIT, Query, Report, Request, Warning},
};

/// A standalone server needs Write on this topic name to send events to a broker. The topic does not exist.
#[doc(hidden)]
pub const APPEND_TOPIC: &str = "__ottla_audit";
