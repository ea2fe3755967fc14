//! Runs the blocking work that requests need from one log directory, and notices when that work makes no progress.

use std::sync::Arc;

use ottla_env::task::{self, BlockingPool};
use ottla_env::time;
use parking_lot::Mutex;

/// A blocking pool of a log directory.
#[derive(Debug, Default)]
pub struct DiskPool {
    pool: BlockingPool,
    progress: Arc<Mutex<Progress>>,
}

#[derive(Debug, Default)]
struct Progress {
    pending: usize,
    /// When work last finished, or began in an idle pool, by the monotonic clock. A long queue alone is no stall.
    last_ms: i64,
    /// Since when a write has been waiting for space.
    postponed_ms: Option<i64>,
}

struct Pending(Arc<Mutex<Progress>>);

impl Drop for Pending {
    fn drop(&mut self) {
        let (last_ms, mut progress) = (time::monotonic_ms(), self.0.lock());
        *progress = Progress { pending: progress.pending - 1, last_ms, ..*progress };
    }
}

impl DiskPool {
    pub(crate) fn for_syncs() -> Self {
        Self { pool: BlockingPool::for_syncs(), progress: Arc::default() }
    }

    /// As [`ottla_env::task::blocking`].
    pub async fn run<T: Send + 'static>(&self, name: &'static str, work: impl FnOnce() -> T + Send + 'static) -> T {
        let pending = self.begin();
        self.pool.run(name, move || task::holding(pending, work)).await
    }

    /// Runs work on the calling thread, and includes it in [`Self::wait_ms`].
    pub fn measure<T>(&self, work: impl FnOnce() -> T) -> T {
        task::holding(self.begin(), work)
    }

    fn begin(&self) -> Pending {
        let (now_ms, mut progress) = (time::monotonic_ms(), self.progress.lock());
        if progress.pending == 0 {
            progress.last_ms = now_ms;
        }
        progress.pending += 1;
        Pending(Arc::clone(&self.progress))
    }

    /// Includes a write in [`Self::wait_ms`] that waits for space, and without which the node cannot work. Returns
    /// whether one was waiting before.
    #[doc(hidden)]
    pub fn set_postponed(&self, is_postponed: bool) -> bool {
        let (now_ms, mut progress) = (time::monotonic_ms(), self.progress.lock());
        let before_ms = progress.postponed_ms;
        progress.postponed_ms = is_postponed.then_some(before_ms.unwrap_or(now_ms));
        before_ms.is_some()
    }

    /// For how long work has been waiting while none has finished.
    #[must_use]
    pub fn wait_ms(&self, now_ms: i64) -> i64 {
        let progress = self.progress.lock();
        let since_ms = progress.postponed_ms.or((progress.pending > 0).then_some(progress.last_ms));
        since_ms.map_or(0, |since_ms| now_ms - since_ms)
    }
}
