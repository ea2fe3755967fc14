//! [`Writes`]: lets a sink task write only while its partitions cannot belong to another task.

use crate::runtime::lease::{self, Expired, Expiry};
use crate::runtime::units::stall::Stalls;

/// Runs the calls of a sink task that can write to its target.
pub(super) struct Writes<'c> {
    pub(super) stalls: &'c Stalls,
    /// The lease of the task's consumer.
    pub(super) expiry: Box<Expiry>,
    /// Whether the task has received records since it last closed all its partitions. Otherwise it has nothing to
    /// write, and needs no lease while it waits for a rebalance.
    pub(super) has_records: bool,
}

impl Writes<'_> {
    /// Waits for a valid lease, and cancels the write if it expires. After an error, the task may only be closed.
    pub(super) async fn run<T>(&self, write: impl Future<Output = T>) -> Result<T, Expired> {
        if !self.has_records {
            return Ok(self.stalls.write(write).await);
        }
        lease::await_renewal(&*self.expiry).await;
        lease::hold(&*self.expiry, self.stalls.write(write)).await
    }
}
