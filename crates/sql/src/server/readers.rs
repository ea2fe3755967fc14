//! [`Readers`]: limits the statements that read a topic over connections of their own: `PRINT`, push queries and scans.

use std::sync::Arc;

use ottla_env::share::Share;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::fault::Fault;

/// The code of the error when all places are taken.
pub(super) const NO_PLACE: u32 = 40003;
/// Most readers of a server at a time.
const MAX_READERS: usize = 1_000;
/// A reader needs one connection for offsets and one for fetches, at least.
const READER_CONNECTIONS: usize = 2;
/// Connections for the command topic and for requests of the server itself.
const SERVER_CONNECTIONS: usize = 4;

/// The places for readers. With more readers, each could hold one connection of the share and wait for its second.
#[derive(Debug)]
pub(crate) struct Readers {
    places: Arc<Semaphore>,
    pub(super) limit: usize,
}

impl Readers {
    /// Creates as many places as the share has connections for.
    pub(crate) fn new(share: Option<&Share>) -> Self {
        let connections = share.map_or(usize::MAX, |share| share.limits().connections);
        let limit = (connections.saturating_sub(SERVER_CONNECTIONS) / READER_CONNECTIONS).clamp(1, MAX_READERS);
        Self { places: Arc::new(Semaphore::new(limit)), limit }
    }

    /// Completes when a place is free.
    pub(crate) async fn has_place(&self) {
        drop(self.places.acquire().await);
    }

    /// Takes a place, which the reader keeps until it ends.
    pub(crate) fn enter(&self) -> Result<OwnedSemaphorePermit, Fault> {
        let limit = self.limit;
        let full =
            || format!("A server can run at most {limit} push queries, including PRINT and pull queries on streams");
        Arc::clone(&self.places).try_acquire_owned().map_err(|_| Fault::new(NO_PLACE, full()))
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::share::Limits;

    use super::*;

    #[test]
    fn each_reader_has_two_connections_of_the_share() {
        let share = |connections| Share::new("SQL server", Limits { blocking: 1, connections, threads: 1 });
        let readers = Readers::new(Some(&share(32)));
        let mut places: Vec<_> = std::iter::from_fn(|| readers.enter().ok()).collect();
        assert_eq!(places.len(), 14);
        let refusal = readers.enter().expect_err("all places are taken").message;
        assert!(refusal.starts_with("A server can run at most 14 push queries"), "{refusal}");
        places.pop();
        assert!(readers.enter().is_ok(), "a reader that ends leaves its place");
        assert_eq!([Some(&share(2)), None].map(|share| Readers::new(share).limit), [1, MAX_READERS]);
    }
}
