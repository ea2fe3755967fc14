//! Measures how long a partition has been waiting for its disk, without a lock that the disk could block.

use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use ottla_env::time;

use super::partition::Partition;

/// When an operation that is still running began, by the monotonic clock; 0 if there is none.
#[derive(Debug, Default)]
pub(super) struct DiskWait(AtomicI64);

/// Ends the measurement when it is dropped.
pub(super) struct Waiting<'a>(&'a DiskWait);

impl DiskWait {
    /// Starts a measurement, unless an earlier operation is still being measured.
    pub(super) fn begin(&self) -> Option<Waiting<'_>> {
        self.0.compare_exchange(0, time::monotonic_ms(), Relaxed, Relaxed).ok().map(|_| Waiting(self))
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.0.store(0, Relaxed);
    }
}

impl Partition {
    /// For how long the current append has been running.
    pub(crate) fn disk_wait_ms(&self, now_ms: i64) -> i64 {
        match self.append_wait.0.load(Relaxed) {
            0 => 0,
            began_ms => now_ms - began_ms,
        }
    }
}
