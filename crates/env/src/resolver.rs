//! Name lookups of one process: at most one in flight for each name, and the last addresses of each name.
//!
//! A lookup of the C library cannot be cancelled. Without this limit, retries during a DNS outage would occupy all
//! threads that disk I/O needs.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::watch;

/// Maximum number of names whose addresses are remembered.
const NAMES_MAX: usize = 4_096;

/// The result of a lookup; `None` while it is in flight.
pub(crate) type Outcome = Option<Result<Vec<SocketAddr>, Arc<io::Error>>>;

/// A lookup in flight.
#[derive(Debug, Clone)]
pub(crate) struct Lookup {
    pub(crate) began_ms: i64,
    pub(crate) outcome: watch::Receiver<Outcome>,
}

#[derive(Debug, Default)]
pub(crate) struct Resolver {
    in_flight: Mutex<BTreeMap<String, Lookup>>,
    known: Mutex<BTreeMap<String, Vec<SocketAddr>>>,
}

impl Resolver {
    /// Joins the lookup of a name. If none is in flight, the caller gets a sender and must perform the lookup.
    pub(crate) fn join(&self, host: &str, now_ms: i64) -> (Lookup, Option<watch::Sender<Outcome>>) {
        let mut in_flight = self.in_flight.lock();
        // The sender is dropped after the lookup, or with its runtime.
        in_flight.retain(|_, lookup| lookup.outcome.has_changed().is_ok());
        if let Some(lookup) = in_flight.get(host) {
            return (lookup.clone(), None);
        }
        let (sender, outcome) = watch::channel(None);
        let lookup = Lookup { began_ms: now_ms, outcome };
        in_flight.insert(host.to_owned(), lookup.clone());
        (lookup, Some(sender))
    }

    /// The last addresses of a name. Later results are remembered from the first call on.
    pub(crate) fn last_addresses(&self, host: &str) -> Vec<SocketAddr> {
        let mut known = self.known.lock();
        if known.len() >= NAMES_MAX && !known.contains_key(host) {
            known.pop_first();
        }
        known.entry(host.to_owned()).or_default().clone()
    }

    /// Records the result of a successful lookup.
    pub(crate) fn found(&self, host: &str, addresses: &[SocketAddr]) {
        if let Some(known) = self.known.lock().get_mut(host) {
            *known = addresses.to_vec();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_one_lookup_in_flight() {
        let resolver = Resolver::default();
        let (_, first) = resolver.join("a", 1);
        let (joined, second) = resolver.join("a", 2);
        assert_eq!((first.is_some(), second.is_some(), joined.began_ms), (true, false, 1));
        assert!(resolver.join("b", 3).1.is_some());
        drop(first);
        assert!(resolver.join("a", 4).1.is_some());
    }

    #[test]
    fn remembered_names_are_bounded() {
        let (resolver, address) = (Resolver::default(), SocketAddr::from(([127, 0, 0, 1], 0)));
        for name in (0..NAMES_MAX + 10).map(|n| n.to_string()) {
            assert!(resolver.last_addresses(&name).is_empty());
            resolver.found(&name, &[address]);
            assert_eq!(resolver.last_addresses(&name), [address]);
        }
        assert_eq!(resolver.known.lock().len(), NAMES_MAX);
    }
}
