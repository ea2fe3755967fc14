//! Operations that look at one row at a time.

use std::marker::PhantomData;
use std::sync::Arc;

use super::source::table_kind;
use super::{Getter, KTable, StoreView, Switch, TableNode, TableStore, Version, View};
use crate::graph::GraphNode;
use crate::kstream::{build_store, skip_number};
use crate::processor::{AnyProcessor, Context, ProcessorSupplier};
use crate::record::AnyRecord;
use crate::state::TaskState;
use crate::store::{StoreKind, Update, ValueAndTimestamp};
use crate::{BoxError, Materialized};

/// Gives rows new values, and may use stores. A task has two instances: one for changes, one for those who read the
/// table.
pub trait ValueTransformer<K, V, V2>: Send {
    /// The new value of a row; `None` deletes it. A deleted row has no value.
    ///
    /// # Errors
    /// The processing exception handler decides whether the task fails or goes on.
    fn transform(
        &mut self,
        context: &mut Context<'_, (), ()>,
        key: &K,
        value: Option<&V>,
    ) -> Result<Option<V2>, BoxError>;
}

/// How an operation makes a row of a row.
trait RowFunction<K, V, V2>: Send {
    fn apply(&mut self, state: &mut TaskState, node: usize, key: &K, value: Option<&V>)
    -> Result<Option<V2>, BoxError>;
}

type MakeFunction<K, V, V2> = Arc<dyn Fn() -> Box<dyn RowFunction<K, V, V2>> + Send + Sync>;

struct Mapper<F>(Arc<F>);

impl<K, V, V2, F: Fn(&K, &V) -> Option<V2> + Send + Sync> RowFunction<K, V, V2> for Mapper<F> {
    fn apply(&mut self, _: &mut TaskState, _: usize, key: &K, value: Option<&V>) -> Result<Option<V2>, BoxError> {
        Ok(value.and_then(|value| (self.0)(key, value)))
    }
}

struct Transformer<T>(T);

impl<K, V, V2, T: ValueTransformer<K, V, V2>> RowFunction<K, V, V2> for Transformer<T> {
    fn apply(
        &mut self,
        state: &mut TaskState,
        node: usize,
        key: &K,
        value: Option<&V>,
    ) -> Result<Option<V2>, BoxError> {
        self.0.transform(&mut Context::new(state, node), key, value)
    }
}

/// A table whose rows are made of those of another.
struct RowsTable<K, V, V2> {
    parent: Arc<dyn TableNode<K, V>>,
    function: MakeFunction<K, V, V2>,
    store: Option<String>,
    old_values: Switch,
}

impl<K: 'static, V: 'static, V2: 'static> TableNode<K, V2> for RowsTable<K, V, V2> {
    fn send_old_values(&self, force: bool) -> bool {
        if self.store.is_some() || self.parent.send_old_values(force) {
            self.old_values.turn_on();
        }
        self.old_values.is_on()
    }

    fn view(&self) -> Arc<dyn View<K, V2>> {
        match &self.store {
            Some(store) => Arc::new(StoreView(store.clone())),
            None => Arc::new(RowsView { parent: self.parent.view(), function: self.function.clone() }),
        }
    }
}

struct RowsView<K, V, V2> {
    parent: Arc<dyn View<K, V>>,
    function: MakeFunction<K, V, V2>,
}

impl<K: 'static, V: 'static, V2: 'static> View<K, V2> for RowsView<K, V, V2> {
    fn stores(&self) -> Vec<String> {
        self.parent.stores()
    }

    fn getter_at(&self, version: Version) -> Box<dyn Getter<K, V2>> {
        Box::new(RowsGetter { parent: self.parent.getter_at(version), function: (self.function)() })
    }
}

struct RowsGetter<K, V, V2> {
    parent: Box<dyn Getter<K, V>>,
    function: Box<dyn RowFunction<K, V, V2>>,
}

impl<K, V, V2> Getter<K, V2> for RowsGetter<K, V, V2> {
    fn get(
        &mut self,
        state: &mut TaskState,
        key: &K,
        as_of_ms: Option<i64>,
    ) -> Result<Option<ValueAndTimestamp<V2>>, BoxError> {
        let found = self.parent.get(state, key, as_of_ms)?;
        let timestamp_ms = found.as_ref().map_or(-1, |found| found.timestamp_ms);
        let value = self.function.apply(state, usize::MAX, key, found.as_ref().map(|found| &found.value))?;
        Ok(value.map(|value| ValueAndTimestamp { value, timestamp_ms }))
    }
}

/// Makes each change into one of the new rows.
struct RowsProcessor<K, V, V2> {
    function: Box<dyn RowFunction<K, V, V2>>,
    store: Option<TableStore<K, V2>>,
    old_values: bool,
    rows: PhantomData<fn(V)>,
}

impl<K: 'static, V: 'static, V2: 'static> AnyProcessor for RowsProcessor<K, V, V2> {
    fn process(&mut self, state: &mut TaskState, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let key = record.key::<K>()?.ok_or("a table row has no key")?;
        let new = self.function.apply(state, node, key, record.value()?)?;
        let old = match &mut self.store {
            _ if !self.old_values => None,
            Some(store) => store.get(state, key)?.map(|old| old.value),
            None => self.function.apply(state, node, key, record.old()?)?,
        };
        let change = (new.as_ref(), old.as_ref());
        match &mut self.store {
            Some(store) => store.put_and_forward(state, node, record, change),
            None => state.forward(node, record.with_change(change.0, change.1)),
        }
    }

    fn cached_store(&self) -> Option<&str> {
        self.store.as_ref().map(|store| store.store.name())
    }

    fn emit(&mut self, state: &mut TaskState, node: usize, update: &Update) -> Result<(), BoxError> {
        self.store.as_mut().map_or(Ok(()), |store| store.emit(state, node, update))
    }
}

/// What [`KTable::operation`] puts into the graph: the table after it, and its processors.
pub(super) type Operation<K, V> = (Arc<dyn TableNode<K, V>>, ProcessorSupplier);

impl<K: 'static, V: 'static> KTable<K, V> {
    /// Gives each row a new value.
    pub fn map_values<V2: 'static>(&self, mapper: impl Fn(&K, &V) -> V2 + Send + Sync + 'static) -> KTable<K, V2> {
        self.mapped(mapper, None)
    }

    /// The same, kept in a store.
    pub fn map_values_with<V2: 'static>(
        &self,
        mapper: impl Fn(&K, &V) -> V2 + Send + Sync + 'static,
        materialized: Materialized<K, V2>,
    ) -> KTable<K, V2> {
        skip_number(&mut self.graph.lock(), materialized.store.as_deref());
        self.mapped(mapper, Some(materialized))
    }

    fn mapped<V2: 'static>(
        &self,
        mapper: impl Fn(&K, &V) -> V2 + Send + Sync + 'static,
        materialized: Option<Materialized<K, V2>>,
    ) -> KTable<K, V2> {
        let mapper = Arc::new(move |key: &K, value: &V| Some(mapper(key, value)));
        let function: MakeFunction<K, V, V2> = Arc::new(move || Box::new(Mapper(mapper.clone())));
        self.operation("KTABLE-MAPVALUES-", materialized, &[], |store| self.rows(function, store))
    }

    /// Gives each row a new value with the help of stores.
    pub fn transform_values<T, V2: 'static>(
        &self,
        supplier: impl Fn() -> T + Send + Sync + 'static,
        stores: &[&str],
    ) -> KTable<K, V2>
    where
        T: ValueTransformer<K, V, V2> + 'static,
    {
        self.transformed(supplier, None, stores)
    }

    /// The same, kept in a store.
    pub fn transform_values_with<T, V2: 'static>(
        &self,
        supplier: impl Fn() -> T + Send + Sync + 'static,
        materialized: Materialized<K, V2>,
        stores: &[&str],
    ) -> KTable<K, V2>
    where
        T: ValueTransformer<K, V, V2> + 'static,
    {
        self.transformed(supplier, Some(materialized), stores)
    }

    fn transformed<T, V2: 'static>(
        &self,
        supplier: impl Fn() -> T + Send + Sync + 'static,
        materialized: Option<Materialized<K, V2>>,
        stores: &[&str],
    ) -> KTable<K, V2>
    where
        T: ValueTransformer<K, V, V2> + 'static,
    {
        let function: MakeFunction<K, V, V2> = Arc::new(move || Box::new(Transformer(supplier())));
        self.operation("KTABLE-TRANSFORMVALUES-", materialized, stores, |store| self.rows(function, store))
    }

    fn rows<V2: 'static>(&self, function: MakeFunction<K, V, V2>, store: Option<String>) -> Operation<K, V2> {
        let table = Arc::new(RowsTable { parent: self.table.clone(), function, store, old_values: Switch::default() });
        let own = table.clone();
        let supplier: ProcessorSupplier = Arc::new(move || {
            let store = own.store.as_deref().map(TableStore::new);
            Box::new(RowsProcessor {
                function: (own.function)(),
                store,
                old_values: own.old_values.is_on(),
                rows: PhantomData,
            })
        });
        (table, supplier)
    }

    /// Puts an operation behind the table. Without a name for its store, it has none.
    pub(super) fn operation<V2: 'static>(
        &self,
        prefix: &str,
        materialized: Option<Materialized<K, V2>>,
        stores: &[&str],
        make: impl FnOnce(Option<String>) -> Operation<K, V2>,
    ) -> KTable<K, V2> {
        let materialized = materialized.unwrap_or_default();
        let mut graph = self.graph.lock();
        let name = graph.name_or(self.next_name.as_deref(), prefix);
        let (key, value) = (materialized.key.clone().or_else(|| self.key.clone()), materialized.value.clone());
        let store_name = materialized.store.clone();
        let kind = table_kind(&materialized);
        let materialized = Materialized { key: key.clone(), ..materialized };
        let store = store_name.as_ref().and_then(|store| build_store(&mut graph, store, kind, materialized));
        let (table, supplier) = make(store_name.clone());
        let (own, stores) = (name.clone(), stores.iter().map(|store| (*store).to_owned()).collect::<Vec<_>>());
        let mut write = GraphNode::new(&name, move |topology, place| {
            topology.add_processor_node(&own, supplier.clone(), &place.parents)?;
            stores.iter().try_for_each(|store| topology.connect(&own, store))?;
            store.iter().try_for_each(|store| topology.add_store(store.clone(), &[&own]))
        });
        write.versioned = store_name.is_some().then_some(matches!(kind, StoreKind::Versioned { .. }));
        let node = graph.add(&[self.node], write);
        drop(graph);
        KTable::new(&self.graph, node, &name, self.sources.clone(), table).with_serdes(key, value).queryable(store_name)
    }
}
