//! [`Slots`]: limits how much work of one kind runs at the same time. The limit can change meanwhile.

use std::path::{Path, PathBuf};
use std::time::Duration;

use ottla_env::time;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// How soon a higher limit is noticed while all slots are taken.
const RECHECK: Duration = Duration::from_secs(1);

/// Slots for work of one kind.
#[derive(Debug, Default)]
pub(super) struct Slots {
    taken: Mutex<usize>,
    freed: Notify,
}

/// One taken slot of [`Slots`]. Dropping it frees the slot.
#[derive(Debug)]
pub(crate) struct Slot<'a>(&'a Slots);

impl Slots {
    /// Waits for one of `limit()` slots.
    pub(super) async fn take(&self, limit: impl Fn() -> usize) -> Slot<'_> {
        loop {
            {
                let mut taken = self.taken.lock();
                if *taken < limit().max(1) {
                    *taken += 1;
                    return Slot(self);
                }
            }
            // A permit of `notify_one` is kept, so a slot that is freed before this line wakes the waiter.
            let _is_woken = time::timeout(RECHECK, self.freed.notified()).await;
        }
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        *self.0.taken.lock() -= 1;
        self.0.freed.notify_one();
    }
}

/// Slots that are divided among the log directories, so that a slow directory cannot take those of another.
#[derive(Debug)]
pub(super) struct DirectorySlots(Vec<(PathBuf, Slots)>);

impl DirectorySlots {
    pub(super) fn new(log_dirs: &[String]) -> Self {
        Self(log_dirs.iter().map(|dir| (PathBuf::from(dir), Slots::default())).collect())
    }

    /// Waits for a slot in the directory's share of `total()`, which is at least one. Returns `None` at once for a path
    /// that is not a log directory.
    pub(super) async fn take(&self, dir: &Path, total: impl Fn() -> usize) -> Option<Slot<'_>> {
        let place = self.0.iter().position(|(path, _)| path == dir)?;
        let (slots, count) = (&self.0.get(place)?.1, self.0.len());
        Some(slots.take(move || share(total(), count, place)).await)
    }
}

/// One of `count` almost equal parts of `total`.
fn share(total: usize, count: usize, place: usize) -> usize {
    total / count + usize::from(place < total % count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shares_of_the_directories_add_up_to_the_limit() {
        let shares = |total, count| (0..count).map(|place| share(total, count, place)).collect::<Vec<_>>();
        assert_eq!(shares(10, 1), [10]);
        assert_eq!(shares(10, 2), [5, 5]);
        assert_eq!(shares(10, 6), [2, 2, 2, 2, 1, 1]);
    }
}
