//! What stands behind a [`KTable`](super::KTable): whether its changes carry the old row, and how others read its rows.

use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;

use super::Version;
use crate::record::AnyRecord;
use crate::serde::split_window_key;
use crate::state::TaskState;
use crate::store::{PutOutcome, StoreAccess, StoreKind, Update, ValueAndTimestamp};
use crate::{BoxError, Window, Windowed};

/// The operation that a table comes from.
pub(crate) trait TableNode<K, V>: Send + Sync {
    /// Asks for the old row in each change. Without `force`, a table answers no that would need a store for it.
    fn send_old_values(&self, force: bool) -> bool;

    /// How others read the rows. A source gets a store for it.
    fn view(&self) -> Arc<dyn View<K, V>>;
}

/// The rows of a table, for joins.
pub(crate) trait View<K, V>: Send + Sync {
    /// The stores that a processor has to be connected with.
    fn stores(&self) -> Vec<String>;

    /// What a task reads with.
    fn getter(&self) -> Box<dyn Getter<K, V>> {
        self.getter_at(Version::Latest)
    }

    /// A getter for a specific version of the rows.
    fn getter_at(&self, version: Version) -> Box<dyn Getter<K, V>>;
}

/// Reads the rows of a table in a task.
pub(crate) trait Getter<K, V>: Send {
    /// The row of a key; in a versioned table the one that was valid at `as_of_ms`.
    fn get(
        &mut self,
        state: &mut TaskState,
        key: &K,
        as_of_ms: Option<i64>,
    ) -> Result<Option<ValueAndTimestamp<V>>, BoxError>;
}

/// A switch that operations turn on while the program is built, and tasks read when they start.
#[derive(Debug, Clone, Default)]
pub(crate) struct Switch(Arc<AtomicBool>);

impl Switch {
    pub(crate) fn turn_on(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_on(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// The index of a store, looked up once.
#[derive(Debug, Clone)]
pub(crate) struct StoreRef {
    name: Arc<str>,
    index: Option<usize>,
}

impl StoreRef {
    pub(crate) fn new(name: &str) -> Self {
        Self { name: name.into(), index: None }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Whether the updates of the store go on with the next commit.
    pub(crate) fn is_cached(&mut self, state: &mut TaskState) -> Result<bool, BoxError> {
        Ok(self.access(state)?.store.defers_updates())
    }

    pub(crate) fn access<'a>(&mut self, state: &'a mut TaskState) -> Result<StoreAccess<'a>, BoxError> {
        let index = match self.index {
            Some(index) => index,
            None => *self.index.insert(state.store_index(&self.name)?),
        };
        state.store(index)
    }
}

/// The bytes of a key whose row was found; `None` to make them again.
#[derive(Debug)]
pub(crate) struct Place(Option<Bytes>);

/// The store of a table: timestamped, or versioned.
#[derive(Debug)]
pub(crate) struct TableStore<K, V> {
    pub(crate) store: StoreRef,
    rows: PhantomData<fn(K, V)>,
}

impl<K: 'static, V: 'static> TableStore<K, V> {
    pub(crate) fn new(name: &str) -> Self {
        Self { store: StoreRef::new(name), rows: PhantomData }
    }

    pub(crate) fn get(&mut self, state: &mut TaskState, key: &K) -> Result<Option<ValueAndTimestamp<V>>, BoxError> {
        self.get_as_of(state, key, None)
    }

    /// The row of a key, and its place for [`replace`](Self::replace).
    pub(crate) fn find(&mut self, state: &mut TaskState, key: &K) -> Result<(Place, Row<V>), BoxError> {
        let access = self.store.access(state)?;
        if matches!(access.store.spec.kind, StoreKind::Versioned { .. }) {
            return Ok((Place(None), self.get(state, key)?));
        }
        let rows = access.store.key_value::<K, V>()?;
        let key = rows.serdes.key_bytes(&rows.store.serde_topic, key)?;
        let row = rows.row(&key)?;
        Ok((Place(Some(key)), row))
    }

    fn get_as_of(
        &mut self,
        state: &mut TaskState,
        key: &K,
        as_of_ms: Option<i64>,
    ) -> Result<Option<ValueAndTimestamp<V>>, BoxError> {
        let access = self.store.access(state)?;
        if matches!(access.store.spec.kind, StoreKind::Versioned { .. }) {
            let found = access.store.versioned::<K, V>()?.get_as_of(key, as_of_ms.unwrap_or(i64::MAX))?;
            Ok(found.map(|found| ValueAndTimestamp { value: found.value, timestamp_ms: found.timestamp_ms }))
        } else {
            access.store.key_value::<K, V>()?.get_with_timestamp(key)
        }
    }

    /// Writes a row. Answers whether it is the latest of its key; `None` when it is too old to be kept.
    fn put(
        &mut self,
        state: &mut TaskState,
        (place, key): (Place, &K),
        value: Option<&V>,
        timestamp_ms: i64,
    ) -> Result<Option<bool>, BoxError> {
        let access = self.store.access(state)?;
        if matches!(access.store.spec.kind, StoreKind::Versioned { .. }) {
            return Ok(match access.versioned::<K, V>()?.put(key, value, timestamp_ms)? {
                PutOutcome::Latest => Some(true),
                PutOutcome::ValidTo(_) => Some(false),
                PutOutcome::Expired => None,
            });
        }
        let mut rows = access.key_value::<K, V>()?;
        match place.0 {
            Some(key) => rows.put_row(key, value, timestamp_ms)?,
            None => rows.put_with_timestamp(key, value, timestamp_ms)?,
        }
        Ok(Some(true))
    }

    /// Writes a row and hands its change on.
    pub(crate) fn put_and_forward(
        &mut self,
        state: &mut TaskState,
        node: usize,
        record: AnyRecord<'_>,
        change: (Option<&V>, Option<&V>),
    ) -> Result<(), BoxError> {
        self.replace(state, node, record, Place(None), change)
    }

    /// As [`put_and_forward`](Self::put_and_forward), at the place of a row that was found.
    pub(crate) fn replace(
        &mut self,
        state: &mut TaskState,
        node: usize,
        record: AnyRecord<'_>,
        place: Place,
        (new, old): (Option<&V>, Option<&V>),
    ) -> Result<(), BoxError> {
        let key = record.key::<K>()?.ok_or("a table row has no key")?;
        let store = self.store.access(state)?.store;
        if store.defers_updates() {
            return self.put(state, (place, key), new, record.timestamp_ms).map(drop);
        }
        // Callers provide `old` only if a downstream operation has requested it.
        let stored = if store.in_flight().is_some() { self.get(state, key)? } else { None };
        let Some(is_latest) = self.put(state, (place, key), new, record.timestamp_ms)? else { return Ok(()) };
        self.while_in_flight(state, key, stored.as_ref().map(|stored| &stored.value), |state| {
            state.forward(node, AnyRecord { is_latest, ..record.with_change(new, old) })
        })
    }
}

impl<K: 'static, V: 'static> TableStore<K, V> {
    /// Hands on an update that the cache has kept.
    pub(crate) fn emit(&mut self, state: &mut TaskState, node: usize, update: &Update) -> Result<(), BoxError> {
        let access = self.store.access(state)?;
        let rows = access.store.key_value::<K, V>()?;
        let key = rows.serdes.key_of(&rows.store.serde_topic, &update.key)?;
        let row = |row: &Option<Bytes>| row.as_ref().map_or(Ok(None), |row| rows.value(row));
        let (new, old) = (row(&update.new)?, row(&update.old)?);
        self.while_in_flight(state, &key, old.as_ref().map(|old| &old.value), |state| {
            forward(state, node, update, (&key, &new, &old))
        })
    }
}

/// Hands on the update of a window that the cache of its store has kept.
pub(crate) fn emit_window<K: 'static, A: 'static>(
    store: &mut StoreRef,
    state: &mut TaskState,
    node: usize,
    update: &Update,
) -> Result<(), BoxError> {
    let access = store.access(state)?;
    let rows = access.store.window::<K, A>()?;
    let (key, start_ms) = split_window_key(&update.key).ok_or("a window key is too short")?;
    let key = rows.serdes.key_of(&rows.store.serde_topic, key)?;
    let StoreKind::Window { size_ms, .. } = rows.store.spec.kind else { return Ok(()) };
    let row = |row: &Option<Bytes>| row.as_ref().map_or(Ok(None), |row| rows.value(row));
    let (new, old) = (row(&update.new)?, row(&update.old)?);
    forward(state, node, update, (&Windowed { key, window: Window::of_size(start_ms, size_ms) }, &new, &old))
}

pub(super) type Row<V> = Option<ValueAndTimestamp<V>>;

fn forward<K: 'static, V: 'static>(
    state: &mut TaskState,
    node: usize,
    update: &Update,
    (key, new, old): (&K, &Row<V>, &Row<V>),
) -> Result<(), BoxError> {
    let timestamp_ms = new.as_ref().map_or(update.timestamp_ms, |new| new.timestamp_ms);
    let record = AnyRecord { timestamp_ms, headers: &update.headers, ..AnyRecord::default() }.with_key(Some(key));
    state.forward(node, record.with_change(new.as_ref().map(|new| &new.value), old.as_ref().map(|old| &old.value)))
}

impl<K: 'static, V: 'static> Getter<K, V> for TableStore<K, V> {
    fn get(
        &mut self,
        state: &mut TaskState,
        key: &K,
        as_of_ms: Option<i64>,
    ) -> Result<Option<ValueAndTimestamp<V>>, BoxError> {
        self.get_as_of(state, key, as_of_ms)
    }
}

/// The rows of a table that has a store.
pub(crate) struct StoreView(pub(crate) String);

impl<K: 'static, V: 'static> View<K, V> for StoreView {
    fn stores(&self) -> Vec<String> {
        vec![self.0.clone()]
    }

    fn getter_at(&self, version: Version) -> Box<dyn Getter<K, V>> {
        TableStore::new(&self.0).into_getter(version)
    }
}
