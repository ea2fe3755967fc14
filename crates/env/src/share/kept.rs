//! [`Kept`]: memory for the caches of a server, of which each of its queries may have some.

use tokio::sync::OwnedSemaphorePermit;

use super::Share;

/// Bytes of all caches of a share.
pub(super) const MOST: usize = 128 << 20;

/// Bytes of a cache that count in the share of its server, until this is dropped.
#[derive(Debug, Default)]
pub struct Kept(Option<OwnedSemaphorePermit>);

impl Kept {
    /// Counts so many bytes in all. Returns false, and counts no more, if the share of the caller does not have them.
    /// Code without a share has no limit.
    #[must_use]
    pub fn grow_to(&mut self, bytes: usize) -> bool {
        let more = bytes.saturating_sub(self.0.as_ref().map_or(0, OwnedSemaphorePermit::num_permits));
        // A cache stays with the share that it began with.
        let pool = self.0.as_ref().map(|kept| kept.semaphore().clone());
        let Some(pool) = pool.or_else(|| Share::current().map(|share| share.0.kept.clone())) else { return true };
        let Ok(taken) = pool.try_acquire_many_owned(u32::try_from(more).unwrap_or(u32::MAX)) else { return false };
        match &mut self.0 {
            Some(kept) => kept.merge(taken),
            None => self.0 = Some(taken),
        }
        true
    }
}
