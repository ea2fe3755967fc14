//! Keeps a runtime responsive while file operations block some of its workers.
//!
//! Workers write to the page cache themselves, because a handoff to another thread costs as much as the write. Any such
//! call can block for seconds on a throttled disk. Two rules limit the effect:
//!
//! * The last worker that is not in a file operation hands its tasks to another thread before it begins one.
//! * While an operation lasts, a thread wakes an idle worker periodically. Tokio does not notice if the only worker
//!   that polls the sockets is blocked.

use std::cell::Cell;
use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use tokio::runtime::Handle;

const INTERVAL: Duration = Duration::from_millis(20);

thread_local! {
    /// Set while this thread runs the tasks of a watched runtime.
    static CURRENT: Cell<Option<&'static Watchdog>> = const { Cell::new(None) };
}

/// The state of one runtime. It lives until the process exits.
#[derive(Debug, Default)]
pub(super) struct Watchdog {
    workers: usize,
    /// Workers that are in a file operation.
    busy: AtomicUsize,
    /// Whether an operation has begun in this interval. Otherwise the thread is parked, so an idle node uses no CPU.
    is_active: AtomicBool,
    thread: OnceLock<std::thread::Thread>,
}

impl Watchdog {
    pub(super) fn new(workers: usize) -> &'static Self {
        Box::leak(Box::new(Self { workers, ..Self::default() }))
    }

    /// Marks the calling thread as a worker.
    pub(super) fn attach(&'static self) {
        CURRENT.set(Some(self));
    }

    pub(super) fn start(&'static self, runtime: Handle) -> io::Result<()> {
        let watch = move || {
            loop {
                std::thread::sleep(INTERVAL);
                let was_active = self.is_active.swap(false, SeqCst);
                if self.busy.load(SeqCst) > 0 {
                    runtime.spawn(async {});
                } else if !was_active {
                    std::thread::park();
                }
            }
        };
        let handle = std::thread::Builder::new().name("disk-watchdog".to_owned()).spawn(watch)?;
        self.thread.get_or_init(|| handle.thread().clone());
        Ok(())
    }

    /// Counts a worker as busy, unless it is the last one.
    #[inline]
    fn enter(&self) -> Option<Busy<'_>> {
        let (others, busy) = (self.busy.fetch_add(1, SeqCst), Busy(self));
        if !self.is_active.load(SeqCst) {
            self.is_active.store(true, SeqCst);
            self.thread.get().inspect(|thread| thread.unpark());
        }
        (others + 1 < self.workers).then_some(busy)
    }
}

struct Busy<'a>(&'a Watchdog);

impl Drop for Busy<'_> {
    #[inline]
    fn drop(&mut self) {
        self.0.busy.fetch_sub(1, SeqCst);
    }
}

/// Runs a system call that may wait for a disk.
#[inline]
pub(super) fn watched<T>(mut call: impl FnMut() -> T) -> T {
    match CURRENT.get().map(Watchdog::enter) {
        Some(None) => super::task::blocking_here(&mut call as &mut dyn FnMut() -> T),
        _busy => call(),
    }
}

/// Runs work for which no other task waits. Tokio uses the same threads for workers and for such work.
pub(super) fn unwatched<T>(work: impl FnOnce() -> T) -> T {
    struct Restore(Option<&'static Watchdog>);
    impl Drop for Restore {
        fn drop(&mut self) {
            CURRENT.set(self.0);
        }
    }
    let _restore = Restore(CURRENT.take());
    work()
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::sync::{Arc, mpsc};

    use super::*;
    use crate::real::task::Runtime;
    use crate::sync::Mutex;

    /// Each connection blocks in a file operation, or on the lock of one that does. The next must still be served.
    #[test]
    fn sockets_are_polled_while_more_tasks_block_than_there_are_workers() {
        for (workers, shares_lock) in [(1, false), (3, false), (3, true)] {
            let runtime = Runtime::with_watchdog(workers, 16).unwrap();
            let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
            let address = listener.local_addr().unwrap();
            let (lock, (arrived, arrivals)) = (Arc::new(Mutex::new(())), mpsc::channel());
            let accept = async move {
                while let Ok((stream, _)) = listener.accept().await {
                    let (lock, arrived) = (Arc::clone(&lock), arrived.clone());
                    tokio::spawn(async move {
                        stream.readable().await.unwrap();
                        let mut stream = stream.into_std().unwrap();
                        stream.set_nonblocking(false).unwrap();
                        arrived.send(()).unwrap();
                        let _held = shares_lock.then(|| lock.lock());
                        watched(|| stream.read_to_end(&mut Vec::new())).unwrap();
                    });
                }
            };
            let _accepting = runtime.workers().enter(|| tokio::spawn(accept));
            let mut clients = Vec::new();
            for _ in 0..10 {
                let mut client = std::net::TcpStream::connect(address).unwrap();
                client.write_all(b"x").unwrap();
                arrivals.recv_timeout(crate::polling::TEST_TIMEOUT).expect("a worker serves the connection");
                clients.push(client);
            }
            drop(clients);
        }
    }
}
