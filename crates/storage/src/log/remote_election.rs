//! What a log knows about whether it reaches the end of its remote segments, without their metadata.
//!
//! A leader syncs each segment before it copies it, and earlier leaders have copied only records below the start of
//! its leader epoch. So the last leader has all copied offsets after a power failure, if its log reaches that start.

use std::sync::atomic::Ordering;

use super::Log;
use crate::error::StorageError;

#[doc(hidden)]
impl Log {
    /// Checkpoints the start of the latest leader epoch, even if it has no records. Blocks for a sync.
    pub fn checkpoint_leader_epoch(&self) -> Result<(), StorageError> {
        let _no_flush = self.flushing.lock();
        self.check_usable()?;
        // The first record of an epoch has marked the checkpoint as changed.
        if self.epochs.read().latest().is_some_and(|latest| latest.start_offset >= self.log_end_offset()) {
            self.epochs_dirty.store(true, Ordering::Release);
        }
        self.write_epochs_now()
    }

    /// The latest leader epoch whose start the log is known to reach.
    #[must_use]
    pub fn reached_epoch(&self) -> Option<i32> {
        self.latest_epoch().max(self.checkpointed_epoch)
    }
}
