//! [`RecordCache`]: the updates of a store since the last commit, so that only the last one of each key goes on.
//!
//! The store has each update at once. Its changelog, and the operations behind it, get the updates when the cache is
//! flushed. Table joins combine the changes that they receive with rows that they read, so they read the rows as they
//! were before the pending updates.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::key_value::split_timestamp;
use super::{StateStore, StoreAccess, StoreKind};
use crate::{BoxError, Header, RecordMetadata};

/// What Kafka Streams counts for an entry beside its data.
const OVERHEAD: usize = 40;

/// The updates of a store since the last commit, so that only the last one of each key goes on.
#[derive(Debug)]
pub(crate) struct RecordCache {
    /// The node that hands the updates on.
    pub(crate) node: usize,
    updates: BTreeMap<Bytes, (u64, Update)>,
    /// Numbers the updates in the order in which they came.
    next: u64,
    bytes: usize,
    /// False if caching is disabled for the store, and only `in_flight` is used.
    defers: bool,
    /// Present if a self-join reads the store.
    in_flight: Option<InFlight>,
}

/// The change that a table is forwarding to its downstream processors.
#[derive(Debug, Default)]
pub(crate) struct InFlight {
    /// Increases with every change.
    pub(crate) number: u64,
    /// The serialized key and old value; `None` between changes.
    pub(crate) change: Option<(Bytes, Option<Bytes>)>,
}

/// An update that has not gone on, with the record that it came with.
#[derive(Debug)]
pub(crate) struct Update {
    /// The key as the changelog has it.
    pub(crate) key: Bytes,
    /// The row before the first update of the key.
    pub(crate) old: Option<Bytes>,
    pub(crate) new: Option<Bytes>,
    pub(crate) timestamp_ms: i64,
    pub(crate) metadata: Option<RecordMetadata>,
    pub(crate) headers: Vec<Header>,
}

impl Update {
    fn size(&self) -> usize {
        let length = |row: &Option<Bytes>| row.as_ref().map_or(0, Bytes::len);
        OVERHEAD + self.key.len() + length(&self.old) + length(&self.new)
    }
}

impl RecordCache {
    pub(crate) fn new(node: usize) -> Self {
        Self { node, updates: BTreeMap::new(), next: 0, bytes: 0, defers: true, in_flight: None }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.updates.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.updates.len()
    }

    /// Size of the updates.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Takes out the last update of each key, in their order. A row that came and went since the last time leaves no
    /// trace.
    pub(crate) fn take(&mut self) -> impl Iterator<Item = Update> + use<> {
        self.bytes = 0;
        let mut updates: Vec<_> = std::mem::take(&mut self.updates).into_values().collect();
        updates.sort_unstable_by_key(|(number, _)| *number);
        updates.into_iter().map(|(_, update)| update).filter(|update| update.new.is_some() || update.old.is_some())
    }
}

impl StateStore {
    /// Whether updates are forwarded only when the cache is flushed.
    pub(crate) fn defers_updates(&self) -> bool {
        self.cache.as_ref().is_some_and(|cache| cache.defers)
    }

    /// The cached update of a changelog key.
    pub(crate) fn pending_update(&self, key: &[u8]) -> Option<&Update> {
        self.cache.as_ref()?.updates.get(key).map(|(_, update)| update)
    }

    /// Enables [`in_flight`](Self::in_flight) for a node downstream of the store.
    pub(crate) fn track_changes(&mut self, node: usize) {
        let cache = self.cache.get_or_insert_with(|| RecordCache { defers: false, ..RecordCache::new(node) });
        cache.in_flight.get_or_insert_default();
    }

    /// The change that is being forwarded, if changes are tracked.
    pub(crate) fn in_flight(&mut self) -> Option<&mut InFlight> {
        self.cache.as_mut()?.in_flight.as_mut()
    }
}

impl StoreAccess<'_> {
    /// Keeps the update of a row, if the store has a cache. To be called before the row is written. Returns whether the
    /// store has one.
    pub(super) fn defer(&mut self, key: &Bytes, row_key: &[u8], new: Option<Bytes>) -> Result<bool, BoxError> {
        let Some(cache) = self.store.cache.as_mut().filter(|cache| cache.defers) else { return Ok(false) };
        let mut update = Update {
            key: key.clone(),
            old: None,
            new,
            timestamp_ms: self.timestamp_ms,
            metadata: self.metadata.cloned(),
            headers: self.headers.to_vec(),
        };
        let before = cache.bytes;
        cache.next += 1;
        update.old = match cache.updates.remove(key) {
            Some((_, before)) => {
                cache.bytes -= before.size();
                before.old
            }
            None => self.store.bytes.get(row_key)?,
        };
        cache.bytes += update.size();
        cache.updates.insert(key.clone(), (cache.next, update));
        self.unsent.add(cache.bytes.saturating_sub(before) + size_of_val(self.headers))?;
        Ok(true)
    }

    /// Writes the changelog of an update that was kept.
    pub(crate) fn log_deferred(&mut self, update: &Update) -> Result<(), BoxError> {
        let is_timestamped = self.store.spec.kind.is_timestamped();
        let (timestamp_ms, value) = match &update.new {
            Some(row) if is_timestamped => {
                let (timestamp_ms, value) = split_timestamp(row)?;
                (timestamp_ms, Some(row.slice_ref(value)))
            }
            row => (update.timestamp_ms, row.clone()),
        };
        self.log(update.key.clone(), value, Some(timestamp_ms), Vec::new())?;
        Ok(())
    }
}

impl StoreKind {
    /// Whether a store can have a cache.
    pub(crate) fn has_cache(self) -> bool {
        matches!(
            self,
            Self::KeyValue { .. } | Self::Window { duplicates: false, time_ordered: false, .. } | Self::Session { .. }
        )
    }
}
