//! [`MemoryWaits`]: tracks the requests that wait for memory, so that silent partial frames give way to them.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use ottla_env::memory::Pool;
use ottla_env::time::{self, Instant};
use ottla_security::Transport;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Longest silence within a frame while other requests wait for memory.
const SILENCE: Duration = Duration::from_secs(2);
/// Time for a socket to report the bytes that had arrived below its low-water mark.
const LAST_CHECK: Duration = Duration::from_millis(250);
/// The memory counts as exhausted once a request has been waiting for this long.
const EXHAUSTED_MS: i64 = 5_000;
/// Largest frame that may use all of the pool.
const SMALL_REQUEST: usize = 128 << 10;

/// The bytes of the pool that a frame of this size must leave free, so that large uploads cannot block small requests.
pub(super) fn headroom(memory: &Pool, frame_size: usize) -> usize {
    if frame_size > SMALL_REQUEST { memory.limit() / 8 } else { 0 }
}

/// The requests of a node that wait for memory.
#[derive(Debug, Default)]
pub(crate) struct MemoryWaits {
    count: AtomicUsize,
    /// When each wait began, by the monotonic clock, oldest first.
    since_ms: Mutex<BTreeMap<u64, i64>>,
    began: Notify,
}

struct Waiting<'a>(&'a MemoryWaits, u64);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, SeqCst);
        self.0.since_ms.lock().remove(&self.1);
    }
}

impl MemoryWaits {
    /// Runs a reservation of memory, and counts it while it waits.
    pub(crate) async fn track(&self, reservation: impl Future<Output = ()>) {
        let (mut reservation, mut waiting) = (pin!(reservation), None);
        poll_fn(|cx| {
            let polled = reservation.as_mut().poll(cx);
            if polled.is_pending() {
                waiting.get_or_insert_with(|| self.begin());
            }
            polled
        })
        .await;
    }

    fn begin(&self) -> Waiting<'_> {
        if self.count.fetch_add(1, SeqCst) == 0 {
            self.began.notify_waiters();
        }
        let (now_ms, mut since_ms) = (time::monotonic_ms(), self.since_ms.lock());
        let number = since_ms.last_key_value().map_or(0, |(last, _)| last + 1);
        since_ms.insert(number, now_ms);
        Waiting(self, number)
    }

    fn is_empty(&self) -> bool {
        self.count.load(SeqCst) == 0
    }

    /// Whether a request has been waiting for [`EXHAUSTED_MS`].
    pub(crate) fn is_exhausted(&self, now_ms: i64) -> bool {
        self.since_ms.lock().first_key_value().is_some_and(|(_, since_ms)| now_ms - since_ms >= EXHAUSTED_MS)
    }

    /// Waits for more bytes of a partial frame. Returns false if none arrives for [`SILENCE`] and other requests wait
    /// for memory. It arms no timer while none does.
    pub(super) async fn readable(&self, transport: &Transport, missing: usize) -> io::Result<bool> {
        let due = Instant::now() + SILENCE;
        loop {
            let began = self.began.notified();
            if self.is_empty() {
                tokio::select! {
                    biased;
                    readable = transport.readable_in_bulk(missing) => return readable.map(|()| true),
                    () = began => {}
                }
            }
            // With a low-water mark, a slow client would look silent.
            let left = due.saturating_duration_since(Instant::now()).max(LAST_CHECK);
            match Box::pin(time::timeout(left, transport.readable_in_bulk(0))).await {
                Ok(readable) => return readable.map(|()| true),
                Err(_) if self.is_empty() => {}
                Err(_) => return Ok(false),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn only_a_lasting_wait_counts_as_exhaustion() {
        let (waits, memory) = (MemoryWaits::default(), Pool::new(10));
        let (permit, cx) = (memory.permit(0), &mut Context::from_waker(Waker::noop()));
        let reserve = || Box::pin(waits.track(memory.grow(&permit, 10, None)));
        assert!(reserve().as_mut().poll(cx).is_ready() && waits.is_empty());
        let mut second = reserve();
        assert!(second.as_mut().poll(cx).is_pending());
        let due_ms = waits.since_ms.lock()[&0] + EXHAUSTED_MS;
        assert!(!waits.is_exhausted(due_ms - 1) && waits.is_exhausted(due_ms));
        drop(second);
        assert!(!waits.is_exhausted(due_ms), "its connection has closed");
    }
}
