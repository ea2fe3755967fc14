//! Connects a partition to the one fetcher that may write to it, so that fetchers need not scan for role changes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use ottla_protocol::Uuid;
use parking_lot::Mutex;

/// Leader, and number of the fetcher.
pub(crate) type FetcherId = (i32, usize);

/// The partitions that a fetcher must look at before its next request, by topic id and partition.
pub(super) type ChangedPartitions = Arc<Mutex<BTreeSet<(Uuid, i32)>>>;

/// The fetcher to which a partition was last assigned.
#[derive(Debug)]
pub(super) struct FetcherLink {
    fetcher: Mutex<Option<(FetcherId, ChangedPartitions)>>,
    /// Offsets below the leader's high watermark that the log lacked after the last fetch; -1 before the first one.
    lag: AtomicI64,
}

impl Default for FetcherLink {
    fn default() -> Self {
        Self { fetcher: Mutex::default(), lag: AtomicI64::new(-1) }
    }
}

impl FetcherLink {
    pub(super) fn id(&self) -> Option<FetcherId> {
        self.fetcher.lock().as_ref().map(|(id, _)| *id)
    }

    pub(super) fn set(&self, id: FetcherId, changed: &ChangedPartitions) {
        *self.fetcher.lock() = Some((id, Arc::clone(changed)));
    }

    pub(super) fn lag(&self) -> Option<i64> {
        Some(self.lag.load(Ordering::Relaxed)).filter(|lag| *lag >= 0)
    }

    pub(super) fn set_lag(&self, lag: Option<i64>) {
        self.lag.store(lag.map_or(-1, |lag| lag.max(0)), Ordering::Relaxed);
    }

    /// Call this before releasing the role's write lock: a fetcher that sees the new role must also see the notice.
    pub(super) fn role_changed(&self, partition: (Uuid, i32)) {
        if let Some((_, changed)) = &*self.fetcher.lock() {
            // Lock order: the link, then the set.
            changed.lock().insert(partition);
        }
    }
}
