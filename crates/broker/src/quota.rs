//! Client quotas: how long to throttle a client. The response leaves at once with `throttle_time_ms`, and the
//! connection is muted for that time (KIP-219).
//!
//! ```text
//!   dispatch ── handler ──────────────── response ── longest throttle time of all quotas ──> connection: send, then mute
//!      │          └─ bytes produced or fetched ─> Quota
//!      └─ thread time of each request ─> Quota
//! ```
//!
//! [`ClientQuotas`] has the limits of the metadata. The controller applies `controller_mutation_rate`, and the acceptor
//! `connection_creation_rate`.

mod client_quotas;
mod rate;
mod request_timer;
mod thread_time;
mod usage;

use std::net::IpAddr;

pub use client_quotas::ClientQuotas;
pub(crate) use rate::{Rate, Window};
pub(crate) use request_timer::RequestTimer;
pub(crate) use thread_time::ThreadTime;
#[doc(hidden)]
pub use usage::QuotaUsage;

use crate::context::ConnectionInfo;

/// Longest user name or client ID in metrics.
pub(crate) const NAME_BYTES_MAX: usize = 256;

/// Computes throttle times. Runs on network threads, so an implementation must not block.
pub trait Quota: Send + Sync + std::fmt::Debug {
    /// Records the usage of a client and returns its throttle time in milliseconds.
    fn throttle_ms(&self, connection: &ConnectionInfo, client_id: Option<&str>, kind: QuotaKind, amount: u64) -> i32;

    /// Takes back recorded usage: the client is throttled and gets nothing.
    fn take_back(&self, _: &ConnectionInfo, _: Option<&str>, _: QuotaKind, _amount: u64) {}

    /// The largest amount that a client can use at once without being throttled; `None` without a limit.
    fn burst(&self, _: &ConnectionInfo, _: Option<&str>, _: QuotaKind) -> Option<u64> {
        None
    }

    /// Counts a new connection of an address. If it exceeds the quota, returns the time after which to close it.
    fn throttle_connection_ms(&self, _: IpAddr) -> i32 {
        0
    }

    /// The recent usage of clients, for metrics.
    #[doc(hidden)]
    fn usage(&self, _: QuotaKind) -> Vec<QuotaUsage> {
        Vec::new()
    }

    /// Whether no client is ever throttled. Requests are not timed then.
    fn is_unlimited(&self) -> bool {
        false
    }
}

/// Type of a quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QuotaKind {
    /// Bytes produced (`producer_byte_rate`).
    Produce,
    /// Bytes fetched (`consumer_byte_rate`).
    Fetch,
    /// Nanoseconds of thread time of a request (`request_percentage`, KIP-124). Requests between nodes are exempt.
    Request,
}

/// No quota: clients are never throttled.
#[derive(Debug, Clone, Copy)]
pub struct Unlimited;

impl Quota for Unlimited {
    fn throttle_ms(&self, _: &ConnectionInfo, _: Option<&str>, _: QuotaKind, _: u64) -> i32 {
        0
    }

    fn is_unlimited(&self) -> bool {
        true
    }
}
