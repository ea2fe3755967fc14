//! Joins of two tables with the same keys.
//!
//! ```text
//! left table ──▶ join-this ──┐          Each side reads the rows of the other one.
//!                            ├─▶ merge
//! right table ─▶ join-other ─┘
//! ```
//!
//! A side reads the row that the other table emitted last, so the old value of each result is the previous result. In a
//! self-join, whose tables have a common source, one record can change both rows at once. The merge node then
//! determines the old value, because only it sees the results of both sides.

use std::sync::Arc;

use super::source::table_kind;
use super::{Getter, KTable, StoreView, Switch, TableNode, TableStore, Version, View};
use crate::graph::GraphNode;
use crate::kstream::build_store;
use crate::processor::{AnyProcessor, ProcessorSupplier};
use crate::record::AnyRecord;
use crate::state::TaskState;
use crate::store::{StoreKind, Update, ValueAndTimestamp};
use crate::topology::hash_order;
use crate::{BoxError, Materialized};

type Joiner<K, V, VO, VR> = Arc<dyn Fn(&K, Option<&V>, Option<&VO>) -> Option<VR> + Send + Sync>;

/// Whether a row needs the row of this table, and whether it needs that of the other one.
#[derive(Debug, Clone, Copy)]
struct Needs {
    this: bool,
    other: bool,
}

impl Needs {
    /// The joined row of two rows, if the join has one.
    fn join<K, V, VO, VR>(
        self,
        joiner: &Joiner<K, V, VO, VR>,
        key: &K,
        this: Option<&V>,
        other: Option<&VO>,
    ) -> Option<VR> {
        let lacks = self.this && this.is_none() || self.other && other.is_none() || this.is_none() && other.is_none();
        if lacks { None } else { joiner(key, this, other) }
    }
}

/// Sent in place of a row by a side of a self-join that has no result. It deletes the previous result, if there is one.
struct Unmatched {
    /// Whether the row of the sending side was deleted.
    is_deleted: bool,
}

/// One side of a join: the changes of this table with the rows of the other one.
struct JoinSide<K, V, VO, VR> {
    other: Box<dyn Getter<K, VO>>,
    joiner: Joiner<K, V, VO, VR>,
    needs: Needs,
    old_values: bool,
    is_versioned: bool,
    is_self_join: bool,
    rows: std::marker::PhantomData<fn(V)>,
}

impl<K: 'static, V: 'static, VO: 'static, VR: 'static> AnyProcessor for JoinSide<K, V, VO, VR> {
    fn process(&mut self, state: &mut TaskState, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let Some(key) = record.key::<K>()? else {
            state.drop_record("a row requires a key");
            return Ok(());
        };
        if self.is_versioned && !record.is_latest {
            return Ok(());
        }
        let other = self.other.get(state, key, None)?;
        let (new, old) = (record.value::<V>()?, record.old::<V>()?);
        if other.is_none() && (self.needs.other || new.is_none() && old.is_none()) {
            let unmatched = Unmatched { is_deleted: new.is_none() };
            return if self.is_self_join { state.forward(node, record.with_value(Some(&unmatched))) } else { Ok(()) };
        }
        let timestamp_ms = other.as_ref().map_or(-1, |other| other.timestamp_ms).max(record.timestamp_ms);
        let row = other.as_ref().map(|other| &other.value);
        let joined = self.needs.join(&self.joiner, key, new, row);
        let before = if self.old_values { self.needs.join(&self.joiner, key, old, row) } else { None };
        state.forward(node, record.with_change(joined.as_ref(), before.as_ref()).with_timestamp(timestamp_ms))
    }
}

/// The table of a join.
struct JoinTable<K, V, VO, VR> {
    this: Arc<dyn TableNode<K, V>>,
    other: Arc<dyn TableNode<K, VO>>,
    joiner: Joiner<K, V, VO, VR>,
    needs: Needs,
    store: Option<String>,
    old_values: Switch,
}

impl<K, V, VO, VR> JoinTable<K, V, VO, VR> {
    /// The joined rows, computed from those of both tables.
    fn computed(&self) -> JoinView<K, V, VO, VR> {
        JoinView { this: self.this.view(), other: self.other.view(), joiner: self.joiner.clone(), needs: self.needs }
    }
}

impl<K: 'static, V: 'static, VO: 'static, VR: 'static> TableNode<K, VR> for JoinTable<K, V, VO, VR> {
    fn send_old_values(&self, _: bool) -> bool {
        self.this.send_old_values(true);
        self.other.send_old_values(true);
        self.old_values.turn_on();
        true
    }

    fn view(&self) -> Arc<dyn View<K, VR>> {
        match &self.store {
            Some(store) => Arc::new(StoreView(store.clone())),
            None => Arc::new(self.computed()),
        }
    }
}

struct JoinView<K, V, VO, VR> {
    this: Arc<dyn View<K, V>>,
    other: Arc<dyn View<K, VO>>,
    joiner: Joiner<K, V, VO, VR>,
    needs: Needs,
}

impl<K: 'static, V: 'static, VO: 'static, VR: 'static> View<K, VR> for JoinView<K, V, VO, VR> {
    fn stores(&self) -> Vec<String> {
        let mut stores = self.this.stores();
        let others = self.other.stores();
        let capacity = stores.len() + others.len();
        stores.extend(others.into_iter().filter(|other| !stores.contains(other)).collect::<Vec<_>>());
        // Kafka Streams unites the stores of each side, and then both sides, which have the same ones.
        let capacity_of_both = stores.len() * 2;
        hash_order(hash_order(stores, capacity), capacity_of_both)
    }

    fn getter_at(&self, version: Version) -> Box<dyn Getter<K, VR>> {
        let (this, other) = (self.this.getter_at(version), self.other.getter_at(version));
        Box::new(JoinGetter { this, other, joiner: self.joiner.clone(), needs: self.needs })
    }
}

struct JoinGetter<K, V, VO, VR> {
    this: Box<dyn Getter<K, V>>,
    other: Box<dyn Getter<K, VO>>,
    joiner: Joiner<K, V, VO, VR>,
    needs: Needs,
}

impl<K, V, VO, VR> Getter<K, VR> for JoinGetter<K, V, VO, VR> {
    fn get(
        &mut self,
        state: &mut TaskState,
        key: &K,
        _: Option<i64>,
    ) -> Result<Option<ValueAndTimestamp<VR>>, BoxError> {
        let (this, other) = (self.this.get(state, key, None)?, self.other.get(state, key, None)?);
        let latest = |this_ms: Option<i64>, other_ms: Option<i64>| this_ms.max(other_ms).unwrap_or(-1);
        let timestamp_ms =
            latest(this.as_ref().map(|row| row.timestamp_ms), other.as_ref().map(|row| row.timestamp_ms));
        let (this, other) = (this.as_ref().map(|row| &row.value), other.as_ref().map(|row| &row.value));
        Ok(self.needs.join(&self.joiner, key, this, other).map(|value| ValueAndTimestamp { value, timestamp_ms }))
    }
}

/// Brings the changes of both sides together, and keeps the joined rows if they have a store.
struct Merger<K, VR> {
    store: Option<TableStore<K, VR>>,
    old_values: bool,
    /// The computed rows, in a self-join.
    self_join: Option<Arc<dyn View<K, VR>>>,
    /// Reads the previous result of a self-join. Windowed and suppressed tables cannot provide it.
    previous: Option<Box<dyn Getter<K, VR>>>,
}

impl<K: 'static, VR: 'static> AnyProcessor for Merger<K, VR> {
    fn init(&mut self, state: &mut TaskState, node: usize) -> Result<(), BoxError> {
        let Some(rows) = &self.self_join else { return Ok(()) };
        let names = rows.stores();
        let stores: Vec<_> = state.stores.iter_mut().filter(|store| names.contains(&store.spec.name)).collect();
        if stores
            .iter()
            .all(|store| matches!(store.spec.kind, StoreKind::KeyValue { .. } | StoreKind::Versioned { .. }))
        {
            stores.into_iter().for_each(|store| store.track_changes(node));
            self.previous = Some(rows.getter_at(Version::Previous));
        }
        Ok(())
    }

    fn process(&mut self, state: &mut TaskState, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let previous = match &mut self.previous {
            Some(rows) => Some(rows.get(state, record.key()?.ok_or("a table row has no key")?, None)?),
            None => None,
        };
        let new = match record.value.and_then(|value| value.downcast_ref::<Unmatched>()) {
            None => record.value::<VR>()?,
            Some(unmatched) if previous.as_ref().map_or(unmatched.is_deleted, Option::is_some) => None,
            Some(_) => return Ok(()),
        };
        let old = match &previous {
            _ if !self.old_values => None,
            Some(previous) => previous.as_ref().map(|previous| &previous.value),
            None => record.old()?,
        };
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
    /// The rows whose key is in both tables.
    pub fn join<VO: 'static, VR: 'static>(
        &self,
        other: &KTable<K, VO>,
        joiner: impl Fn(&K, &V, &VO) -> VR + Send + Sync + 'static,
    ) -> KTable<K, VR> {
        self.joined(other, Arc::new(move |key, value, other| Some(joiner(key, value?, other?))), INNER, None)
    }

    /// The same, kept in a store.
    pub fn join_with<VO: 'static, VR: 'static>(
        &self,
        other: &KTable<K, VO>,
        joiner: impl Fn(&K, &V, &VO) -> VR + Send + Sync + 'static,
        materialized: Materialized<K, VR>,
    ) -> KTable<K, VR> {
        self.joined(
            other,
            Arc::new(move |key, value, other| Some(joiner(key, value?, other?))),
            INNER,
            Some(materialized),
        )
    }

    /// The rows of this table, with those of the other one where there are any.
    pub fn left_join<VO: 'static, VR: 'static>(
        &self,
        other: &KTable<K, VO>,
        joiner: impl Fn(&K, &V, Option<&VO>) -> VR + Send + Sync + 'static,
    ) -> KTable<K, VR> {
        self.joined(other, Arc::new(move |key, value, other| Some(joiner(key, value?, other))), LEFT, None)
    }

    /// The same, kept in a store.
    pub fn left_join_with<VO: 'static, VR: 'static>(
        &self,
        other: &KTable<K, VO>,
        joiner: impl Fn(&K, &V, Option<&VO>) -> VR + Send + Sync + 'static,
        materialized: Materialized<K, VR>,
    ) -> KTable<K, VR> {
        self.joined(
            other,
            Arc::new(move |key, value, other| Some(joiner(key, value?, other))),
            LEFT,
            Some(materialized),
        )
    }

    /// The rows of both tables, joined where both have the key.
    pub fn outer_join<VO: 'static, VR: 'static>(
        &self,
        other: &KTable<K, VO>,
        joiner: impl Fn(&K, Option<&V>, Option<&VO>) -> VR + Send + Sync + 'static,
    ) -> KTable<K, VR> {
        self.joined(other, Arc::new(move |key, value, other| Some(joiner(key, value, other))), OUTER, None)
    }

    /// The same, kept in a store.
    pub fn outer_join_with<VO: 'static, VR: 'static>(
        &self,
        other: &KTable<K, VO>,
        joiner: impl Fn(&K, Option<&V>, Option<&VO>) -> VR + Send + Sync + 'static,
        materialized: Materialized<K, VR>,
    ) -> KTable<K, VR> {
        self.joined(
            other,
            Arc::new(move |key, value, other| Some(joiner(key, value, other))),
            OUTER,
            Some(materialized),
        )
    }

    fn joined<VO: 'static, VR: 'static>(
        &self,
        other: &KTable<K, VO>,
        joiner: Joiner<K, V, VO, VR>,
        needs: Needs,
        materialized: Option<Materialized<K, VR>>,
    ) -> KTable<K, VR> {
        let mut graph = self.graph.lock();
        let store_name =
            materialized.as_ref().map(|materialized| graph.store_name(materialized.store.as_deref(), "KTABLE-MERGE-"));
        let name = graph.name_or(self.next_name.as_deref(), "KTABLE-MERGE-");
        let sources = self.sources.union(&other.sources).cloned().collect::<std::collections::BTreeSet<_>>();
        graph.copartition(sources.clone());
        if !needs.other {
            self.table.send_old_values(true);
        }
        if !needs.this {
            other.table.send_old_values(true);
        }
        let this_name = graph.suffixed_or(self.next_name.as_deref(), "-join-this", "KTABLE-JOINTHIS-");
        let other_name = graph.suffixed_or(self.next_name.as_deref(), "-join-other", "KTABLE-JOINOTHER-");
        let key = materialized.as_ref().and_then(|materialized| materialized.key.clone()).or_else(|| self.key.clone());
        let value = materialized.as_ref().and_then(|materialized| materialized.value.clone());
        let kind = materialized.as_ref().map(table_kind);
        let store = match (&store_name, materialized, kind) {
            (Some(store), Some(materialized), Some(kind)) => {
                build_store(&mut graph, store, kind, Materialized { key: key.clone(), ..materialized })
            }
            _ => None,
        };
        let (this, others) = (self.table.clone(), other.table.clone());
        let table =
            JoinTable { this, other: others, joiner, needs, store: store_name.clone(), old_values: Switch::default() };
        let table = Arc::new(table);
        let is_versioned = [graph.is_versioned(self.node), graph.is_versioned(other.node)];
        let [this_side, other_side, merger] =
            suppliers(&table, is_versioned, !self.sources.is_disjoint(&other.sources));
        let stores = [self.table.view().stores(), other.table.view().stores()];
        let (parents, merge) = ([self.name.clone(), other.name.clone()], name.clone());
        let write = GraphNode::new(&name, move |topology, _| {
            let ([this_parent, other_parent], [this_stores, other_stores]) = (&parents, &stores);
            topology.add_processor_node(&this_name, this_side.clone(), &[this_parent])?;
            topology.add_processor_node(&other_name, other_side.clone(), &[other_parent])?;
            topology.add_processor_node(&merge, merger.clone(), &[&this_name, &other_name])?;
            other_stores.iter().try_for_each(|store| topology.connect(&this_name, store))?;
            this_stores.iter().try_for_each(|store| topology.connect(&other_name, store))?;
            store.iter().try_for_each(|store| topology.add_store(store.clone(), &[&merge]))
        });
        let versioned = matches!(kind, Some(StoreKind::Versioned { .. }));
        let node = graph.add(&[self.node, other.node], write.versioned(versioned));
        drop(graph);
        KTable::new(&self.graph, node, &name, sources, table).with_serdes(key, value).queryable(store_name)
    }
}

const INNER: Needs = Needs { this: true, other: true };
const LEFT: Needs = Needs { this: true, other: false };
const OUTER: Needs = Needs { this: false, other: false };

/// The processors of a join: those of its sides, and the one that merges them.
fn suppliers<K: 'static, V: 'static, VO: 'static, VR: 'static>(
    table: &Arc<JoinTable<K, V, VO, VR>>,
    [this_versioned, other_versioned]: [bool; 2],
    is_self_join: bool,
) -> [ProcessorSupplier; 3] {
    let (this, other, merger) = (table.clone(), table.clone(), table.clone());
    let (others, rows) = (table.other.view(), table.this.view());
    let this_side: ProcessorSupplier = Arc::new(move || {
        Box::new(JoinSide {
            other: others.getter_at(Version::Emitted),
            joiner: this.joiner.clone(),
            needs: this.needs,
            old_values: this.old_values.is_on(),
            is_versioned: this_versioned,
            is_self_join,
            rows: std::marker::PhantomData,
        })
    });
    let reversed: Joiner<K, VO, V, VR> = {
        let joiner = table.joiner.clone();
        Arc::new(move |key, value, other| joiner(key, other, value))
    };
    let needs = Needs { this: table.needs.other, other: table.needs.this };
    let other_side: ProcessorSupplier = Arc::new(move || {
        Box::new(JoinSide {
            other: rows.getter_at(Version::Emitted),
            joiner: reversed.clone(),
            needs,
            old_values: other.old_values.is_on(),
            is_versioned: other_versioned,
            is_self_join,
            rows: std::marker::PhantomData,
        })
    });
    let self_join = is_self_join.then(|| Arc::new(table.computed()) as Arc<dyn View<K, VR>>);
    let merger: ProcessorSupplier = Arc::new(move || {
        Box::new(Merger {
            store: merger.store.as_deref().map(TableStore::<K, VR>::new),
            old_values: merger.old_values.is_on(),
            self_join: self_join.clone(),
            previous: None,
        })
    });
    [this_side, other_side, merger]
}
