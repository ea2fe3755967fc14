//! [`Budget`]: what a server may use of its process, and what it uses now.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use ottla_env::process;
use ottla_env::share::Share;
use ottla_metrics::Exposition;
use parking_lot::Mutex;

use crate::body::MAX_BODIES;
use crate::memory::Memory;
use crate::places::Places;
use crate::requests::Requests;

/// Most connections to a server.
const MAX_CONNECTIONS: usize = 512;
/// Least connections to a server, however few file descriptors the process has.
const MIN_CONNECTIONS: usize = 8;

/// `memory.max.bytes` of a server that has its process to itself.
static STANDALONE_MEMORY: AtomicUsize = AtomicUsize::new(usize::MAX);

/// What a server may use, and what it uses. It is made before the server, so that others can watch it.
#[derive(Debug)]
pub struct Budget {
    share: Option<Share>,
    pub(crate) places: Arc<Places>,
    pub(crate) bodies: Memory,
    memory: Memory,
    /// Bytes that the server keeps for all clients together.
    kept: AtomicUsize,
    pub(crate) failed_logins: AtomicU64,
    pub(crate) requests: Requests,
    /// The handler of the server, while it runs.
    handler: Mutex<Option<Weak<dyn Measured>>>,
}

/// Has metrics beside those of its server.
pub(crate) trait Measured: Send + Sync {
    /// Writes them.
    fn measure(&self, out: &mut Exposition);
}

/// How much of one resource is in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InUse {
    /// The resource, such as `connections`.
    pub resource: &'static str,
    /// What is in use.
    pub used: usize,
    /// The most that may be in use.
    pub limit: usize,
}

impl Budget {
    /// A budget with a share of the process, and this many bytes for what the server keeps for its clients: results,
    /// rows, schemas.
    #[must_use]
    pub fn new(share: Share, memory_bytes: usize) -> Arc<Self> {
        let connections = share.limits().connections;
        Self::make(Some(share), connections, memory_bytes)
    }

    /// The budget of a server that has its process to itself.
    #[must_use]
    pub fn whole_process() -> Arc<Self> {
        let descriptors = usize::try_from(process::descriptor_limit()).unwrap_or(usize::MAX);
        Self::make(None, descriptors / 4, STANDALONE_MEMORY.load(Ordering::Relaxed))
    }

    /// Limits the memory of the budgets that [`Self::whole_process`] returns from now on.
    #[doc(hidden)]
    pub fn set_standalone_memory(bytes: usize) {
        STANDALONE_MEMORY.store(bytes, Ordering::Relaxed);
    }

    fn make(share: Option<Share>, connections: usize, memory_bytes: usize) -> Arc<Self> {
        Arc::new(Self {
            places: Places::new(connections.clamp(MIN_CONNECTIONS, MAX_CONNECTIONS)),
            bodies: Memory::within(share.as_ref(), MAX_BODIES.min(memory_bytes)),
            memory: Memory::within(share.as_ref(), memory_bytes),
            share,
            kept: AtomicUsize::new(0),
            failed_logins: AtomicU64::new(0),
            requests: Requests::default(),
            handler: Mutex::new(None),
        })
    }

    /// The share of the process; `None` for a server that has it to itself.
    #[must_use]
    pub fn share(&self) -> Option<&Share> {
        self.share.as_ref()
    }

    /// The bytes for what the server keeps for its clients.
    #[must_use]
    pub fn memory(&self) -> &Memory {
        &self.memory
    }

    /// Notes how many bytes the server keeps for all clients together, such as schemas. They are shown as memory in
    /// use.
    pub fn keeps(&self, bytes: usize) {
        self.kept.store(bytes, Ordering::Relaxed);
    }

    /// Requests with a wrong user or password since the start.
    #[must_use]
    pub fn failed_logins(&self) -> u64 {
        self.failed_logins.load(Ordering::Relaxed)
    }

    /// Notes the handler of the server.
    pub(crate) fn set_handler(&self, handler: Weak<dyn Measured>) {
        *self.handler.lock() = Some(handler);
    }

    /// Writes the metrics of the handler, if the server runs.
    pub(crate) fn measure_handler(&self, out: &mut Exposition) {
        let handler = self.handler.lock().as_ref().and_then(Weak::upgrade);
        if let Some(handler) = handler {
            handler.measure(out);
        }
    }

    /// What is in use of each resource.
    #[must_use]
    pub fn in_use(&self) -> Vec<InUse> {
        let of = |resource, (used, limit)| InUse { resource, used, limit };
        let (counted, most) = self.memory.in_use();
        let mut all = vec![
            of("connections", self.places.count()),
            of("request bytes", self.bodies.in_use()),
            of("memory bytes", (counted + self.kept.load(Ordering::Relaxed), most)),
        ];
        if let Some(share) = &self.share {
            let (used, limits) = (share.in_use(), share.limits());
            all.push(of("client connections", (used.connections, limits.connections)));
            all.push(of("blocking tasks", (used.blocking, limits.blocking)));
            all.push(of("threads", (used.threads, limits.threads)));
        }
        all
    }
}
