//! Tables with some of the rows of another.

use std::sync::Arc;

use super::{Getter, KTable, StoreView, Switch, TableNode, TableStore, Version, View};
use crate::kstream::skip_number;
use crate::processor::{AnyProcessor, ProcessorSupplier};
use crate::record::AnyRecord;
use crate::state::TaskState;
use crate::store::{Update, ValueAndTimestamp};
use crate::{BoxError, Materialized};

type Predicate<K, V> = Arc<dyn Fn(&K, &V) -> bool + Send + Sync>;

struct FilterTable<K, V> {
    parent: Arc<dyn TableNode<K, V>>,
    predicate: Predicate<K, V>,
    store: Option<String>,
    old_values: Switch,
}

impl<K: 'static, V: 'static> TableNode<K, V> for FilterTable<K, V> {
    fn send_old_values(&self, force: bool) -> bool {
        if self.store.is_some() || self.parent.send_old_values(force) {
            self.old_values.turn_on();
        }
        self.old_values.is_on()
    }

    fn view(&self) -> Arc<dyn View<K, V>> {
        match &self.store {
            Some(store) => Arc::new(StoreView(store.clone())),
            None => Arc::new(FilterView { parent: self.parent.view(), predicate: self.predicate.clone() }),
        }
    }
}

struct FilterView<K, V> {
    parent: Arc<dyn View<K, V>>,
    predicate: Predicate<K, V>,
}

impl<K: 'static, V: 'static> View<K, V> for FilterView<K, V> {
    fn stores(&self) -> Vec<String> {
        self.parent.stores()
    }

    fn getter_at(&self, version: Version) -> Box<dyn Getter<K, V>> {
        Box::new(FilterGetter { parent: self.parent.getter_at(version), predicate: self.predicate.clone() })
    }
}

struct FilterGetter<K, V> {
    parent: Box<dyn Getter<K, V>>,
    predicate: Predicate<K, V>,
}

impl<K, V> Getter<K, V> for FilterGetter<K, V> {
    fn get(
        &mut self,
        state: &mut TaskState,
        key: &K,
        as_of_ms: Option<i64>,
    ) -> Result<Option<ValueAndTimestamp<V>>, BoxError> {
        let found = self.parent.get(state, key, as_of_ms)?;
        Ok(found.filter(|found| (self.predicate)(key, &found.value)))
    }
}

struct FilterProcessor<K, V> {
    predicate: Predicate<K, V>,
    /// Whether a row that `predicate` rejects may have been accepted when it arrived.
    may_have_passed: fn(&V) -> bool,
    store: Option<TableStore<K, V>>,
    old_values: bool,
    /// A versioned table hands on changes that had no row and have none.
    parent_is_versioned: bool,
}

impl<K: 'static, V: 'static> AnyProcessor for FilterProcessor<K, V> {
    fn process(&mut self, state: &mut TaskState, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let key = record.key::<K>()?.ok_or("a table row has no key")?;
        let new = record.value::<V>()?.filter(|value| (self.predicate)(key, value));
        let stored = match &mut self.store {
            Some(store) if self.old_values => store.get(state, key)?.map(|old| old.value),
            _ => None,
        };
        let old = match &self.store {
            _ if !self.old_values => None,
            Some(_) => stored.as_ref(),
            None => record.old::<V>()?.filter(|value| (self.predicate)(key, value)),
        };
        let had_row = old.is_some() || record.old::<V>()?.is_some_and(self.may_have_passed);
        if !self.parent_is_versioned && self.old_values && new.is_none() && !had_row {
            return Ok(());
        }
        match &mut self.store {
            Some(store) => store.put_and_forward(state, node, record, (new, old)),
            None => state.forward(node, record.with_change(new, old)),
        }
    }

    fn cached_store(&self) -> Option<&str> {
        self.store.as_ref().map(|store| store.store.name())
    }

    fn emit(&mut self, state: &mut TaskState, node: usize, update: &Update) -> Result<(), BoxError> {
        self.store.as_mut().map_or(Ok(()), |store| store.emit(state, node, update))
    }
}

impl<K: 'static, V: 'static> KTable<K, V> {
    /// Keeps the rows for which `predicate` holds. A row that no longer does is deleted.
    pub fn filter(&self, predicate: impl Fn(&K, &V) -> bool + Send + Sync + 'static) -> Self {
        self.filtered(Arc::new(predicate), |_| false, None)
    }

    /// The same, kept in a store.
    pub fn filter_with(
        &self,
        predicate: impl Fn(&K, &V) -> bool + Send + Sync + 'static,
        materialized: Materialized<K, V>,
    ) -> Self {
        skip_number(&mut self.graph.lock(), materialized.store.as_deref());
        self.filtered(Arc::new(predicate), |_| false, Some(materialized))
    }

    /// Keeps the rows for which `predicate` does not hold.
    pub fn filter_not(&self, predicate: impl Fn(&K, &V) -> bool + Send + Sync + 'static) -> Self {
        self.filter(move |key, value| !predicate(key, value))
    }

    /// As [`filter`](Self::filter), for a predicate that changes over time. A rejected change also produces a tombstone
    /// if `may_have_passed` is true for its old row.
    #[doc(hidden)]
    pub fn filter_changing(&self, predicate: fn(&K, &V) -> bool, may_have_passed: fn(&V) -> bool) -> Self {
        self.filtered(Arc::new(predicate), may_have_passed, None)
    }

    fn filtered(
        &self,
        predicate: Predicate<K, V>,
        may_have_passed: fn(&V) -> bool,
        materialized: Option<Materialized<K, V>>,
    ) -> Self {
        let materialized = materialized.unwrap_or_default();
        let materialized = Materialized { value: materialized.value.or_else(|| self.value.clone()), ..materialized };
        let parent_is_versioned = self.graph.lock().is_versioned(self.node);
        self.operation("KTABLE-FILTER-", Some(materialized), &[], |store| {
            let table =
                Arc::new(FilterTable { parent: self.table.clone(), predicate, store, old_values: Switch::default() });
            if self.table.send_old_values(false) {
                table.old_values.turn_on();
            }
            let own = table.clone();
            let supplier: ProcessorSupplier = Arc::new(move || {
                let store = own.store.as_deref().map(TableStore::new);
                Box::new(FilterProcessor {
                    predicate: own.predicate.clone(),
                    may_have_passed,
                    store,
                    old_values: own.old_values.is_on(),
                    parent_is_versioned,
                })
            });
            (table, supplier)
        })
    }
}
