//! Shares of the process: what a server beside the Kafka listeners may use of threads, connections and places for
//! blocking work.
//!
//! Such a server runs the statements of its clients. It has a [`Runtime`](crate::task::Runtime) with a share of its
//! own. When the share is used up, only that server waits or gets an error. Broker and controller have no share, and no
//! limit here.

use std::cell::RefCell;
use std::io;
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::memory::{Pool, scaled};

mod kept;
mod room;
#[deprecated = "only Ottla's own servers have resource limits within a process"]
pub mod turn;
#[doc(hidden)]
pub mod work_memory;

pub use kept::Kept;
pub use room::{Room, Taken};

/// Bytes of all caches of a share.
const CACHE_BYTES: usize = 128 << 20;
/// Bytes for work on large records.
const WORK_BYTES: usize = 128 << 20;

/// The most that a share allows at the same time.
#[derive(Copy, Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Blocking tasks ([`task::blocking`](crate::task::blocking)). Further ones wait.
    pub blocking: usize,
    /// Connections that the server opens to others. Further ones fail.
    pub connections: usize,
    /// Threads for long-running work ([`task::thread`](crate::task::thread)). Further ones fail.
    pub threads: usize,
}

/// How much of a share is in use.
#[derive(Copy, Clone, Debug, PartialEq, Eq)]
pub struct InUse {
    /// Running blocking tasks.
    pub blocking: usize,
    /// Connections that the server has opened.
    pub connections: usize,
    /// Running threads.
    pub threads: usize,
}

/// The share of one server. Clones are the same share.
#[derive(Clone, Debug)]
pub struct Share(Arc<Pools>);

#[derive(Debug)]
struct Pools {
    name: &'static str,
    limits: Limits,
    blocking: Arc<Semaphore>,
    connections: Arc<Semaphore>,
    threads: Arc<Semaphore>,
    room: Option<Room>,
    /// The parent of the server's memory pools.
    memory: Pool,
    caches: Pool,
    work: Pool,
}

/// Counts as one place of a share until it is dropped. Threads without a share need none.
pub(crate) type Place = Option<OwnedSemaphorePermit>;

thread_local! {
    /// The share of the code that runs on this thread.
    static CURRENT: RefCell<Option<Share>> = const { RefCell::new(None) };
}

impl Share {
    /// Creates a share, named after its server.
    #[must_use]
    pub fn new(name: &'static str, limits: Limits) -> Self {
        Self::make(name, limits, None)
    }

    /// As [`Self::new`]. What the server decompresses takes room that it shares with others.
    #[must_use]
    pub fn with_room(name: &'static str, limits: Limits, room: Room) -> Self {
        Self::make(name, limits, Some(room))
    }

    fn make(name: &'static str, limits: Limits, room: Option<Room>) -> Self {
        let pool = |size: usize| Arc::new(Semaphore::new(size.min(Semaphore::MAX_PERMITS)));
        let memory = Pool::of_process(name, usize::MAX);
        Self(Arc::new(Pools {
            name,
            limits,
            blocking: pool(limits.blocking),
            connections: pool(limits.connections),
            threads: pool(limits.threads),
            room,
            caches: memory.child(scaled(CACHE_BYTES)),
            work: memory.child(scaled(WORK_BYTES)),
            memory,
        }))
    }

    /// The share of the calling code; `None` for broker and controller.
    #[must_use]
    pub fn current() -> Option<Self> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// The server's name.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.0.name
    }

    /// The most that the share allows.
    #[must_use]
    pub fn limits(&self) -> Limits {
        self.0.limits
    }

    /// The memory for what the server decompresses; `None` without a limit.
    #[must_use]
    pub fn room(&self) -> Option<&Room> {
        self.0.room.as_ref()
    }

    /// The parent of the server's memory pools.
    #[doc(hidden)]
    #[must_use]
    pub fn memory(&self) -> &Pool {
        &self.0.memory
    }

    /// The memory for the caches of which each query has its own.
    pub(crate) fn caches(&self) -> &Pool {
        &self.0.caches
    }

    /// What is in use now.
    #[must_use]
    pub fn in_use(&self) -> InUse {
        let used = |limit: usize, pool: &Semaphore| limit.saturating_sub(pool.available_permits());
        let Limits { blocking, connections, threads } = self.0.limits;
        InUse {
            blocking: used(blocking, &self.0.blocking),
            connections: used(connections, &self.0.connections),
            threads: used(threads, &self.0.threads),
        }
    }

    /// The places for blocking tasks.
    pub(crate) fn blocking(&self) -> Arc<Semaphore> {
        Arc::clone(&self.0.blocking)
    }

    /// Lets `work` run with a share, or without one. The thread has its earlier share again afterwards.
    pub(crate) fn within<T>(share: Option<Self>, work: impl FnOnce() -> T) -> T {
        /// Restores the share even if `work` panics.
        struct Earlier(Option<Share>);
        impl Drop for Earlier {
            fn drop(&mut self) {
                CURRENT.set(self.0.take());
            }
        }
        let _earlier = Earlier(CURRENT.replace(share));
        work()
    }

    /// Gives the thread a share for the rest of its life.
    pub(crate) fn enter(share: Option<Self>) {
        CURRENT.set(share);
    }
}

/// Takes a place for a connection to another server.
///
/// # Errors
/// `QuotaExceeded` if the calling server has as many connections as its share allows.
pub(crate) fn connection() -> io::Result<Place> {
    take("connections", |pools| (&pools.connections, pools.limits.connections))
}

/// Takes a place for a thread.
///
/// # Errors
/// `QuotaExceeded` if the calling server has as many threads as its share allows.
pub(crate) fn thread() -> io::Result<Place> {
    take("threads", |pools| (&pools.threads, pools.limits.threads))
}

fn take(what: &str, pool: impl FnOnce(&Pools) -> (&Arc<Semaphore>, usize)) -> io::Result<Place> {
    let Some(share) = Share::current() else { return Ok(None) };
    let (places, limit) = pool(&share.0);
    let taken = Arc::clone(places).try_acquire_owned();
    taken.map(Some).map_err(|_| {
        let text = format!("the {} has reached its limit of {limit} {what} in this process", share.name());
        io::Error::new(io::ErrorKind::QuotaExceeded, text)
    })
}

#[cfg(test)]
mod tests;
