//! [`Meter`]: the counts of one connection since they were last collected.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI16, AtomicU64};

use ottla_protocol::ErrorCode;
use ottla_protocol::api::ApiKey;
use parking_lot::Mutex;

/// The types by which requests are counted. They are the first counts of a meter.
pub(super) const REQUEST_TYPES: [&str; 8] =
    ["Produce", "Fetch", "Metadata", "ListOffsets", "OffsetCommit", "Heartbeat", "ApiVersions", "other"];
pub(super) const BYTES_IN: usize = REQUEST_TYPES.len();
pub(super) const BYTES_OUT: usize = BYTES_IN + 1;
pub(super) const ERRORS: usize = BYTES_IN + 2;
pub(super) const THROTTLED_MS: usize = BYTES_IN + 3;
pub(super) const COUNTS: usize = BYTES_IN + 4;

/// A client, or without some of its parts, the sum of several.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Client {
    pub(crate) user: Option<String>,
    pub(crate) host: Option<IpAddr>,
    pub(crate) id: Option<String>,
    pub(crate) software: Option<String>,
}

impl Client {
    /// The sum of the clients of this user and host.
    pub(super) fn without_id(&self) -> Self {
        Self { user: self.user.clone(), host: self.host, ..Self::default() }
    }
}

/// Only the task of the connection adds to the counts.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    counts: [AtomicU64; COUNTS],
    last_error: AtomicI16,
    /// `None` on a controller listener, and during the TLS handshake.
    client: Mutex<Option<Arc<Client>>>,
    is_authenticated: AtomicBool,
    is_of_follower: AtomicBool,
}

impl Meter {
    /// Names the client of the counts that have not been collected yet.
    pub(crate) fn identify(&self, client: Client, is_authenticated: bool) {
        *self.client.lock() = Some(Arc::new(client));
        self.is_authenticated.store(is_authenticated, Relaxed);
    }

    /// Excludes the connection, because it replicates partitions.
    pub(crate) fn of_follower(&self) {
        self.is_of_follower.store(true, Relaxed);
    }

    #[inline]
    pub(crate) fn request(&self, api: ApiKey, bytes: usize) {
        let request_type = match api {
            ApiKey::Produce => 0,
            ApiKey::Fetch | ApiKey::ShareFetch => 1,
            ApiKey::Metadata | ApiKey::DescribeTopicPartitions => 2,
            ApiKey::ListOffsets => 3,
            ApiKey::OffsetCommit | ApiKey::TxnOffsetCommit | ApiKey::ShareAcknowledge => 4,
            ApiKey::Heartbeat
            | ApiKey::ConsumerGroupHeartbeat
            | ApiKey::ShareGroupHeartbeat
            | ApiKey::StreamsGroupHeartbeat => 5,
            ApiKey::ApiVersions => 6,
            _ => 7,
        };
        self.counts[request_type].fetch_add(1, Relaxed);
        self.counts[BYTES_IN].fetch_add(bytes as u64, Relaxed);
    }

    #[inline]
    pub(crate) fn sent(&self, bytes: usize) {
        self.counts[BYTES_OUT].fetch_add(bytes as u64, Relaxed);
    }

    #[cold]
    pub(crate) fn error(&self, code: ErrorCode) {
        self.last_error.store(code.code(), Relaxed);
        self.counts[ERRORS].fetch_add(1, Relaxed);
    }

    pub(crate) fn throttled(&self, ms: u64) {
        self.counts[THROTTLED_MS].fetch_add(ms, Relaxed);
    }

    /// Until then the counts stay in the meter, so that a login counts toward its user.
    pub(crate) fn is_authenticated(&self) -> bool {
        self.is_authenticated.load(Relaxed)
    }

    pub(super) fn client(&self) -> Option<Arc<Client>> {
        if self.is_of_follower.load(Relaxed) { None } else { self.client.lock().clone() }
    }

    /// Resets the counts, and returns them with the last error. Returns `None` if there is nothing to list.
    pub(super) fn take(&self) -> Option<(Arc<Client>, [u64; COUNTS], Option<ErrorCode>)> {
        if self.counts.iter().all(|count| count.load(Relaxed) == 0) {
            return None;
        }
        let client = self.client()?;
        let counts = self.counts.each_ref().map(|count| count.swap(0, Relaxed));
        Some((client, counts, ErrorCode::from_code(self.last_error.load(Relaxed)).filter(|_| counts[ERRORS] > 0)))
    }
}
