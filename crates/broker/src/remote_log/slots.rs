//! [`Slots`]: limits how much work of one kind runs at the same time. The limit can change meanwhile.

use std::path::{Path, PathBuf};
use std::time::Duration;

use ottla_env::time;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};

/// How soon a higher limit is noticed while all slots are taken.
const RECHECK: Duration = Duration::from_secs(1);

/// Slots for work of one kind. They are granted in the order of the requests.
#[derive(Debug)]
pub(super) struct Slots {
    taken: Mutex<usize>,
    freed: Notify,
    /// Its single permit belongs to the first waiter. Otherwise a task could retake the slot that it has just freed.
    queue: Semaphore,
}

impl Default for Slots {
    fn default() -> Self {
        Self { taken: Mutex::new(0), freed: Notify::new(), queue: Semaphore::new(1) }
    }
}

/// One taken slot of [`Slots`]. Dropping it frees the slot.
#[derive(Debug)]
pub(crate) struct Slot<'a>(&'a Slots);

impl Slots {
    /// Waits for one of `limit()` slots.
    pub(super) async fn take(&self, limit: impl Fn() -> usize) -> Slot<'_> {
        let _first = self.queue.acquire().await;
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

/// Slots for each log directory. One of several gets half of a limit, so that a slow one leaves the rest to the others.
#[derive(Debug)]
pub(super) struct DirectorySlots(Vec<(PathBuf, Slots)>);

impl DirectorySlots {
    pub(super) fn new(log_dirs: &[String]) -> Self {
        Self(log_dirs.iter().map(|dir| (PathBuf::from(dir), Slots::default())).collect())
    }

    /// Waits for a slot in the directory's share of `total()`. Returns `None` at once for a path that is not a log
    /// directory.
    pub(super) async fn take(&self, dir: &Path, total: impl Fn() -> usize) -> Option<Slot<'_>> {
        let (_, slots) = self.0.iter().find(|(path, _)| path == dir)?;
        let parts = self.0.len().min(2);
        Some(slots.take(move || total().div_ceil(parts)).await)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;
    use ottla_env::task::Runtime;

    use super::*;

    #[test]
    fn a_freed_slot_goes_to_the_first_waiter() {
        Runtime::new(1).unwrap().block_on(async {
            let slots = Slots::default();
            let (held, mut waiter) = (slots.take(|| 1).await, pin!(slots.take(|| 1)));
            assert!((&mut waiter).now_or_never().is_none());
            drop(held);
            assert!(slots.take(|| 1).now_or_never().is_none());
            assert!(waiter.now_or_never().is_some());
        });
    }

    #[test]
    fn one_of_several_directories_gets_half_of_the_limit() {
        Runtime::new(1).unwrap().block_on(async {
            for (count, expected) in [(1, 10), (2, 5), (12, 5)] {
                let slots = DirectorySlots::new(&Vec::from_iter((0..count).map(|dir| dir.to_string())));
                let take = || slots.take(Path::new("0"), || 10).now_or_never();
                assert_eq!(Vec::from_iter(std::iter::from_fn(take).take(11)).len(), expected);
            }
        });
    }
}
