//! [`RemoteReads`]: reads of consumers that are under way, and results that no fetch has taken yet.

use std::sync::Arc;

use bytes::Bytes;
use ottla_env::collections::HashMap;
use ottla_env::memory::Permit;
use ottla_env::{time, watch};
use ottla_protocol::{ErrorCode, Uuid};
use ottla_storage::AbortedTransaction;
use parking_lot::Mutex;

/// How long the result of a read waits for the next fetch.
const UNCLAIMED_MS: i64 = 30_000;

/// Records from remote storage.
#[derive(Debug, Clone, Default)]
pub(crate) struct RemoteRecords {
    pub(crate) records: Bytes,
    pub(crate) aborted_transactions: Vec<AbortedTransaction>,
}

/// Identifies equal reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Key {
    pub(super) partition: (Uuid, i32),
    pub(super) offset: i64,
    pub(super) max_bytes: u32,
    pub(super) at_least_one_batch: bool,
    pub(super) is_committed: bool,
}

pub(crate) type Outcome = Result<RemoteRecords, ErrorCode>;

/// Reads that are under way, and results that no fetch has taken yet.
#[derive(Debug, Default)]
pub(super) struct RemoteReads {
    pub(super) by_key: Mutex<HashMap<Key, RemoteRead>>,
}

#[derive(Debug)]
pub(super) struct RemoteRead {
    pub(super) outcome: watch::Receiver<Option<Outcome>>,
    /// When the result was there; None while the read is under way.
    pub(super) done_ms: Option<i64>,
    #[expect(dead_code, reason = "held with the records: their bytes count into the memory budget")]
    pub(super) permit: Arc<Permit>,
}

impl RemoteReads {
    /// Drops results that no fetch has taken in time.
    pub(super) fn expire(&self) {
        let now_ms = time::monotonic_ms();
        self.by_key.lock().retain(|_, read| read.done_ms.is_none_or(|done_ms| now_ms - done_ms < UNCLAIMED_MS));
    }
}
