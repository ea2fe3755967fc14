//! Aggregations by key.

use std::sync::Arc;

use crate::BoxError;
use crate::ktable::{StoreView, Switch, TableNode, TableStore, View};
use crate::processor::{AnyProcessor, ProcessorSupplier};
use crate::record::AnyRecord;
use crate::state::TaskState;
use crate::store::Update;

/// Adds a record to an aggregate.
type Aggregator<K, V, A> = dyn Fn(&K, Option<&V>, Option<A>) -> Option<A> + Send + Sync;

/// How an aggregate begins, and how a record is added to it. `None` is no aggregate.
pub(crate) struct Aggregation<K, V, A> {
    /// Whether windows take records without a value: `count` does.
    takes_null_values: bool,
    initializer: Box<dyn Fn() -> Option<A> + Send + Sync>,
    aggregator: Box<Aggregator<K, V, A>>,
}

impl<K: 'static, V: 'static, A: 'static> Aggregation<K, V, A> {
    pub(crate) fn new(
        initializer: impl Fn() -> A + Send + Sync + 'static,
        aggregator: impl Fn(&K, &V, A) -> A + Send + Sync + 'static,
    ) -> Self {
        Self::nullable(
            move || Some(initializer()),
            move |key, value, aggregate| aggregate.map(|aggregate| aggregator(key, value, aggregate)),
        )
    }

    pub(crate) fn nullable(
        initializer: impl Fn() -> Option<A> + Send + Sync + 'static,
        aggregator: impl Fn(&K, &V, Option<A>) -> Option<A> + Send + Sync + 'static,
    ) -> Self {
        let aggregator = move |key: &K, value: Option<&V>, aggregate| match value {
            Some(value) => aggregator(key, value, aggregate),
            None => aggregate,
        };
        Self { takes_null_values: false, initializer: Box::new(initializer), aggregator: Box::new(aggregator) }
    }

    /// The value of a record as a window takes it, or nothing for a record that is left out.
    pub(crate) fn accept<'a>(&self, value: Option<&'a V>) -> Option<Option<&'a V>> {
        (value.is_some() || self.takes_null_values).then_some(value)
    }

    pub(crate) fn initial(&self) -> Option<A> {
        (self.initializer)()
    }

    pub(crate) fn add(&self, key: &K, value: Option<&V>, aggregate: Option<A>) -> Option<A> {
        (self.aggregator)(key, value, aggregate)
    }
}

impl<K: 'static, V: 'static> Aggregation<K, V, i64> {
    /// Counts records.
    pub(crate) fn count() -> Self {
        let aggregator = Box::new(|_: &K, _: Option<&V>, count: Option<i64>| count.map(|count| count + 1));
        Self { takes_null_values: true, initializer: Box::new(|| Some(0)), aggregator }
    }
}

/// The table of an aggregation.
pub(crate) struct AggregateTable<K, A> {
    pub(crate) store: String,
    pub(crate) old_values: Switch,
    /// As in Kafka Streams, the old value of a new row is the initial aggregate. A joined table omits it, because the
    /// join would retract a result that it never emitted.
    pub(crate) is_joined: Switch,
    view: Arc<dyn View<K, A>>,
}

impl<K: 'static, A: 'static> AggregateTable<K, A> {
    pub(crate) fn new(store: &str) -> Self {
        Self::with_view(store, StoreView(store.to_owned()))
    }

    pub(crate) fn with_view(store: &str, view: impl View<K, A> + 'static) -> Self {
        Self {
            store: store.to_owned(),
            old_values: Switch::default(),
            is_joined: Switch::default(),
            view: Arc::new(view),
        }
    }
}

impl<K: 'static, A: 'static> TableNode<K, A> for AggregateTable<K, A> {
    fn send_old_values(&self, _: bool) -> bool {
        self.old_values.turn_on();
        true
    }

    fn view(&self) -> Arc<dyn View<K, A>> {
        self.is_joined.turn_on();
        self.view.clone()
    }
}

/// The processors of an aggregation by key.
pub(crate) fn keyed<K: 'static, V: 'static, A: 'static>(
    table: &Arc<AggregateTable<K, A>>,
    aggregation: Arc<Aggregation<K, V, A>>,
) -> ProcessorSupplier {
    let table = table.clone();
    Arc::new(move || {
        let (store, old_values) = (TableStore::new(&table.store), table.old_values.is_on());
        Box::new(Aggregate { store, old_values, is_joined: table.is_joined.is_on(), aggregation: aggregation.clone() })
    })
}

struct Aggregate<K, V, A> {
    store: TableStore<K, A>,
    old_values: bool,
    is_joined: bool,
    aggregation: Arc<Aggregation<K, V, A>>,
}

impl<K: 'static, V: 'static, A: 'static> AnyProcessor for Aggregate<K, V, A> {
    fn process(&mut self, state: &mut TaskState, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let (Some(key), Some(value)) = (record.key::<K>()?, record.value::<V>()?) else {
            state.drop_record("it has no key or no value");
            return Ok(());
        };
        let (place, found) = self.store.find(state, key)?;
        let timestamp_ms =
            found.as_ref().map_or(record.timestamp_ms, |found| found.timestamp_ms.max(record.timestamp_ms));
        // The aggregator takes the aggregate, so an old row for the change is read once more.
        let old = match &found {
            _ if !self.old_values => None,
            Some(_) => self.store.get(state, key)?.map(|old| old.value),
            None if self.is_joined => None,
            None => self.aggregation.initial(),
        };
        let aggregate = found.map_or_else(|| self.aggregation.initial(), |found| Some(found.value));
        let new = self.aggregation.add(key, Some(value), aggregate);
        let record = record.with_timestamp(timestamp_ms);
        self.store.replace(state, node, record, place, (new.as_ref(), old.as_ref()))
    }

    fn cached_store(&self) -> Option<&str> {
        Some(self.store.store.name())
    }

    fn emit(&mut self, state: &mut TaskState, node: usize, update: &Update) -> Result<(), BoxError> {
        self.store.emit(state, node, update)
    }
}
