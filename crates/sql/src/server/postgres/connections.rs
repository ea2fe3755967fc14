//! [`Connections`]: the open sessions, so that they can be counted and their statements canceled.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_env::random;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// As `max_connections` in PostgreSQL.
const MAX_SESSIONS: usize = 100;

/// The process ID and the secret with which a client cancels a statement.
pub(super) type Key = (i32, i32);

#[derive(Debug, Default)]
pub(in crate::server) struct Connections(Mutex<BTreeMap<Key, Arc<Cancellation>>>);

#[derive(Debug, Default)]
pub(super) struct Cancellation {
    is_requested: AtomicBool,
    requested: Notify,
}

/// A session counts until this is dropped.
pub(super) struct Registration<'c> {
    connections: &'c Connections,
    pub(super) key: Key,
    pub(super) cancellation: Arc<Cancellation>,
}

impl Connections {
    /// Sessions get at most half of a server's connections, because they stay open while they are idle. The error is
    /// the limit.
    pub(super) fn register(&self, of_server: usize) -> Result<Registration<'_>, usize> {
        let (mut open, most) = (self.0.lock(), MAX_SESSIONS.min(of_server / 2));
        if open.len() >= most {
            return Err(most);
        }
        let bits = u128::from_be_bytes(random::bytes16());
        let (key, cancellation) = ((bits as i32 & i32::MAX, (bits >> 32) as i32), Arc::<Cancellation>::default());
        open.insert(key, Arc::clone(&cancellation));
        Ok(Registration { connections: self, key, cancellation })
    }

    pub(super) fn cancel(&self, key: Key) {
        if let Some(cancellation) = self.0.lock().get(&key) {
            cancellation.is_requested.store(true, Ordering::Relaxed);
            cancellation.requested.notify_one();
        }
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.connections.0.lock().remove(&self.key);
    }
}

impl Cancellation {
    /// Forgets a request that came while no statement ran.
    pub(super) fn reset(&self) {
        self.is_requested.store(false, Ordering::Relaxed);
    }

    pub(super) async fn requested(&self) {
        while !self.is_requested.load(Ordering::Relaxed) {
            self.requested.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_are_limited_until_one_ends() {
        let connections = Connections::default();
        let mut open = Vec::from_iter(std::iter::from_fn(|| connections.register(512).ok()));
        assert_eq!((open.len(), connections.register(8).err()), (MAX_SESSIONS, Some(4)));
        open.pop();
        assert!(connections.register(512).is_ok());
    }
}
