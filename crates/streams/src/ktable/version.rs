//! [`Version`]: which value a join reads for a row whose change has not reached all downstream processors.

use super::table::Row;
use super::{Getter, TableStore};
use crate::BoxError;
use crate::state::TaskState;
use crate::store::ValueAndTimestamp;

/// Which value of a row a [`Getter`] returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Version {
    /// The value in the store, including cached updates. Stream-table joins read it.
    Latest,
    /// The value that the table forwarded last. Table joins read it: a cached value may be overwritten before it is
    /// forwarded, and no change would then retract a result that was computed from it.
    Emitted,
    /// As `Emitted`, except that the getter's first read during a change returns the old value, without a timestamp.
    /// A self-join receives one change on both sides, and reads this version to find its previous result.
    Previous,
}

impl<K: 'static, V: 'static> TableStore<K, V> {
    pub(super) fn into_getter(self, version: Version) -> Box<dyn Getter<K, V>> {
        match version {
            Version::Latest => Box::new(self),
            Version::Emitted => Box::new(EmittedRows(self)),
            Version::Previous => Box::new(PreviousRows { emitted: EmittedRows(self), last_change: 0 }),
        }
    }

    /// Makes the old value of a row available as [`Version::Previous`] while `forward` runs.
    pub(super) fn while_in_flight(
        &mut self,
        state: &mut TaskState,
        key: &K,
        old: Option<&V>,
        forward: impl FnOnce(&mut TaskState) -> Result<(), BoxError>,
    ) -> Result<(), BoxError> {
        let store = self.store.access(state)?.store;
        if store.in_flight().is_none() {
            return forward(state);
        }
        let (serdes, topic) = (store.spec.serdes::<K, V>()?, &store.serde_topic);
        let change = (serdes.key_bytes(topic, key)?, serdes.value_bytes(topic, old)?);
        if let Some(in_flight) = store.in_flight() {
            in_flight.number += 1;
            in_flight.change = Some(change);
        }
        let outcome = forward(state);
        if let Some(in_flight) = self.store.access(state)?.store.in_flight() {
            in_flight.change = None;
        }
        outcome
    }
}

struct EmittedRows<K, V>(TableStore<K, V>);

impl<K: 'static, V: 'static> Getter<K, V> for EmittedRows<K, V> {
    fn get(&mut self, state: &mut TaskState, key: &K, as_of_ms: Option<i64>) -> Result<Row<V>, BoxError> {
        let store = self.0.store.access(state)?.store;
        if !store.defers_updates() {
            return Getter::get(&mut self.0, state, key, as_of_ms);
        }
        let rows = store.key_value::<K, V>()?;
        let key = rows.serdes.key_bytes(&store.serde_topic, key)?;
        match store.pending_update(&key) {
            Some(update) => update.old.as_ref().map_or(Ok(None), |old| rows.value(old)),
            None => rows.row(&key),
        }
    }
}

struct PreviousRows<K, V> {
    emitted: EmittedRows<K, V>,
    /// The number of the last change whose old value was returned.
    last_change: u64,
}

impl<K: 'static, V: 'static> Getter<K, V> for PreviousRows<K, V> {
    fn get(&mut self, state: &mut TaskState, key: &K, as_of_ms: Option<i64>) -> Result<Row<V>, BoxError> {
        let store = self.emitted.0.store.access(state)?.store;
        let unread = store.in_flight().filter(|in_flight| in_flight.number != self.last_change);
        if let Some((number, (changed, old))) = unread.and_then(|unread| Some((unread.number, unread.change.clone()?)))
        {
            let (serdes, topic) = (store.spec.serdes::<K, V>()?, &store.serde_topic);
            if serdes.key_bytes(topic, key)? == changed {
                self.last_change = number;
                let old = old.map_or(Ok(None), |old| serdes.value_of(topic, &old))?;
                return Ok(old.map(|value| ValueAndTimestamp { value, timestamp_ms: -1 }));
            }
        }
        self.emitted.get(state, key, as_of_ms)
    }
}
