//! [`KTable`]: rows, each the last value of a key.

mod filter;
mod foreign_key;
mod global;
mod grouped;
mod join;
mod retries;
mod rows;
mod source;
mod subscription;
mod suppress;
mod table;
mod version;

use std::collections::BTreeSet;
use std::sync::Arc;

pub use global::GlobalKTable;
pub use grouped::KGroupedTable;
pub use rows::ValueTransformer;

pub(crate) use table::{Getter, StoreRef, StoreView, Switch, TableNode, TableStore, View, emit_window};
pub(crate) use version::Version;

use crate::graph::SharedGraph;
use crate::kstream::KStream;
use crate::processor::each;
use crate::serde::SharedSerde;

/// Rows, each the last value of a key.
///
/// Functions see rows only: a key without a value is a deleted row, which goes on as such.
pub struct KTable<K, V> {
    pub(crate) graph: SharedGraph,
    pub(crate) node: usize,
    pub(crate) name: String,
    pub(crate) key: Option<SharedSerde<K>>,
    pub(crate) value: Option<SharedSerde<V>>,
    pub(crate) sources: BTreeSet<String>,
    /// The store that queries may read.
    store: Option<String>,
    pub(crate) table: Arc<dyn TableNode<K, V>>,
    pub(crate) next_name: Option<String>,
}

impl<K, V> Clone for KTable<K, V> {
    fn clone(&self) -> Self {
        Self {
            graph: self.graph.clone(),
            node: self.node,
            name: self.name.clone(),
            key: self.key.clone(),
            value: self.value.clone(),
            sources: self.sources.clone(),
            store: self.store.clone(),
            table: self.table.clone(),
            next_name: self.next_name.clone(),
        }
    }
}

impl<K, V> std::fmt::Debug for KTable<K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KTable").field("name", &self.name).field("store", &self.store).finish_non_exhaustive()
    }
}

impl<K: 'static, V: 'static> KTable<K, V> {
    pub(crate) fn new(
        graph: &SharedGraph,
        node: usize,
        name: &str,
        sources: BTreeSet<String>,
        table: Arc<dyn TableNode<K, V>>,
    ) -> Self {
        let (graph, name) = (graph.clone(), name.to_owned());
        Self { graph, node, name, key: None, value: None, sources, store: None, table, next_name: None }
    }

    pub(crate) fn with_serdes(self, key: Option<SharedSerde<K>>, value: Option<SharedSerde<V>>) -> Self {
        Self { key, value, ..self }
    }

    pub(crate) fn queryable(self, store: Option<String>) -> Self {
        Self { store, ..self }
    }

    /// The store that queries can read: the one that was named when the table was made.
    #[must_use]
    pub fn queryable_store_name(&self) -> Option<&str> {
        self.store.as_deref()
    }

    /// Names the next operation.
    #[must_use]
    pub fn named(&self, name: impl Into<String>) -> Self {
        Self { next_name: Some(name.into()), ..self.clone() }
    }

    /// The changes of the rows. A deleted row is a record without a value.
    pub fn to_stream(&self) -> KStream<K, V> {
        let stream = KStream::<K, V>::new(self.graph.clone(), self.node, &self.name, self.sources.clone());
        let changes: KStream<K, V> = stream.called(self.next_name.clone()).then(
            "KTABLE-TOSTREAM-",
            each(|state, node, record| state.forward(node, record.with_value(record.value::<V>()?))),
        );
        changes.with_serdes(self.key.clone(), self.value.clone())
    }
}
