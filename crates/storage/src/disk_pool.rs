//! Runs the blocking work that requests need from one log directory, and measures how long it waits for the disk.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_env::task::BlockingPool;
use ottla_env::time;
use parking_lot::Mutex;

/// The monotonic start times of unfinished work, by ascending number.
type Pending = Arc<Mutex<BTreeMap<u64, i64>>>;

/// The blocking pool of a log directory.
#[derive(Debug, Default)]
pub struct DiskPool {
    pool: BlockingPool,
    pending: Pending,
}

struct Entry(Pending, u64);

impl Drop for Entry {
    fn drop(&mut self) {
        self.0.lock().remove(&self.1);
    }
}

impl DiskPool {
    /// As [`ottla_env::task::blocking`].
    pub async fn run<T: Send + 'static>(&self, name: &'static str, work: impl FnOnce() -> T + Send + 'static) -> T {
        let entry = self.enter();
        let measured = move || {
            let _until_done = entry;
            work()
        };
        self.pool.run(name, measured).await
    }

    fn enter(&self) -> Entry {
        let (now_ms, mut pending) = (time::monotonic_ms(), self.pending.lock());
        let number = pending.last_key_value().map_or(0, |(last, _)| last + 1);
        pending.insert(number, now_ms);
        Entry(Arc::clone(&self.pending), number)
    }

    /// The age of the oldest unfinished work.
    #[must_use]
    pub fn wait_ms(&self, now_ms: i64) -> i64 {
        self.pending.lock().first_key_value().map_or(0, |(_, began_ms)| now_ms - began_ms)
    }
}
