//! Tables that are read from a topic, or from a stream.

use std::marker::PhantomData;
use std::sync::Arc;

use super::{KTable, StoreView, Switch, TableNode, TableStore, View};
use crate::graph::{GraphNode, ROOT, SharedGraph};
use crate::kstream::{KStream, RepartitionTopic, build_store};
use crate::processor::{AnyProcessor, ProcessorSupplier};
use crate::record::AnyRecord;
use crate::state::TaskState;
use crate::store::{StoreKind, Update};
use crate::topology::TypedSource;
use crate::window::millis;
use crate::{BoxError, Consumed, Materialized};

/// A table whose rows are records. It has a store once somebody needs one.
pub(crate) struct SourceTable<K, V> {
    pub(crate) store: String,
    pub(crate) materialized: Switch,
    pub(crate) old_values: Switch,
    rows: PhantomData<fn(K, V)>,
}

impl<K: 'static, V: 'static> SourceTable<K, V> {
    pub(crate) fn new(store: &str, is_queryable: bool) -> Self {
        let materialized = Switch::default();
        if is_queryable {
            materialized.turn_on();
        }
        Self { store: store.to_owned(), materialized, old_values: Switch::default(), rows: PhantomData }
    }

    pub(crate) fn supplier(self: &Arc<Self>) -> ProcessorSupplier {
        let table = self.clone();
        Arc::new(move || {
            let store = table.materialized.is_on().then(|| TableStore::<K, V>::new(&table.store));
            Box::new(SourceProcessor { store, old_values: table.old_values.is_on() })
        })
    }
}

impl<K: 'static, V: 'static> TableNode<K, V> for SourceTable<K, V> {
    fn send_old_values(&self, force: bool) -> bool {
        if !force && !self.materialized.is_on() {
            return false;
        }
        self.materialized.turn_on();
        self.old_values.turn_on();
        true
    }

    fn view(&self) -> Arc<dyn View<K, V>> {
        self.materialized.turn_on();
        Arc::new(StoreView(self.store.clone()))
    }
}

struct SourceProcessor<K, V> {
    store: Option<TableStore<K, V>>,
    old_values: bool,
}

impl<K: 'static, V: 'static> AnyProcessor for SourceProcessor<K, V> {
    fn process(&mut self, state: &mut TaskState, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let Some(key) = record.key::<K>()? else {
            state.drop_record("a row requires a key");
            return Ok(());
        };
        let Some(store) = &mut self.store else { return state.forward(node, record) };
        // A cache reads the old values itself.
        if !self.old_values || store.store.is_cached(state)? {
            return store.put_and_forward(state, node, record, (record.value()?, None));
        }
        let (place, old) = store.find(state, key)?;
        store.replace(state, node, record, place, (record.value()?, old.as_ref().map(|old| &old.value)))
    }

    fn cached_store(&self) -> Option<&str> {
        self.store.as_ref().map(|store| store.store.name())
    }

    fn emit(&mut self, state: &mut TaskState, node: usize, update: &Update) -> Result<(), BoxError> {
        self.store.as_mut().map_or(Ok(()), |store| store.emit(state, node, update))
    }
}

/// The kind of store that a table of keys wants.
pub(crate) fn table_kind<K, V>(materialized: &Materialized<K, V>) -> StoreKind {
    match materialized.history_retention {
        Some(retention) => StoreKind::Versioned { retention_ms: millis(retention) },
        None => StoreKind::KeyValue { timestamped: true },
    }
}

impl<K: 'static, V: 'static> KTable<K, V> {
    pub(crate) fn from_topic(
        shared: &SharedGraph,
        topic: &str,
        consumed: Consumed<K, V>,
        materialized: Materialized<K, V>,
    ) -> Self {
        let mut graph = shared.lock();
        let store_name = graph.store_name(materialized.store.as_deref(), &format!("{topic}-"));
        let source_name = graph.suffixed_or(consumed.name.as_deref(), "-source", "KSTREAM-SOURCE-");
        let name = graph.name_or(consumed.name.as_deref(), "KTABLE-SOURCE-");
        let (key, value) = (consumed.key.clone(), consumed.value.clone());
        let queryable = materialized.store.clone();
        let kind = table_kind(&materialized);
        let materialized = Materialized {
            key: materialized.key.or_else(|| key.clone()),
            value: materialized.value.or_else(|| value.clone()),
            ..materialized
        };
        let (key, value) = (materialized.key.clone(), materialized.value.clone());
        let table = Arc::new(SourceTable::<K, V>::new(&store_name, queryable.is_some()));
        let store = build_store(&mut graph, &store_name, kind, materialized);
        let (reset, topic) = (consumed.reset, topic.to_owned());
        let source = TypedSource::new(&source_name, consumed).map(Arc::new).map_err(|error| graph.fail(error.0)).ok();
        let node = match (store, source) {
            (Some(store), Some(source)) => {
                let (own, source_name, supplier, switch) =
                    (name.clone(), source_name.clone(), table.supplier(), table.materialized.clone());
                let write = GraphNode::new(&name, move |topology, place| {
                    topology.add_source_node(&source_name, topic.as_str().into(), reset, source.clone())?;
                    topology.add_processor_node(&own, supplier.clone(), &[&source_name])?;
                    if !switch.is_on() {
                        return Ok(());
                    }
                    if place.reuses_source_topics {
                        topology.source_changelogs.insert(store.name.clone(), topic.clone());
                    }
                    topology.add_store(store.clone(), &[&own])
                });
                graph.add(&[ROOT], write.versioned(matches!(kind, StoreKind::Versioned { .. })))
            }
            _ => ROOT,
        };
        drop(graph);
        Self::new(shared, node, &name, [source_name].into(), table).with_serdes(key, value).queryable(queryable)
    }
}

impl<K: 'static, V: 'static> KStream<K, V> {
    /// The records as rows: the last value of each key.
    pub fn to_table(&self) -> KTable<K, V> {
        self.to_table_with(Materialized::default())
    }

    /// The same, kept in a store.
    pub fn to_table_with(&self, materialized: Materialized<K, V>) -> KTable<K, V> {
        let mut graph = self.graph.lock();
        let name = graph.name_or(self.next_name.as_deref(), "KSTREAM-TOTABLE-");
        let store_name = graph.store_name(materialized.store.as_deref(), "KSTREAM-TOTABLE-");
        let queryable = materialized.store.clone();
        let kind = table_kind(&materialized);
        let materialized = Materialized {
            key: materialized.key.or_else(|| self.key.clone()),
            value: materialized.value.or_else(|| self.value.clone()),
            ..materialized
        };
        let (key, value) = (materialized.key.clone(), materialized.value.clone());
        let (parent, sources) = if self.repartition_required {
            let node = RepartitionTopic::new(key.clone(), value.clone()).node(&mut graph, &name);
            let sources = [node.name.clone()].into();
            (graph.add(&[self.node], node), sources)
        } else {
            (self.node, self.sources.clone())
        };
        let table = Arc::new(SourceTable::<K, V>::new(&store_name, queryable.is_some()));
        let node = match build_store(&mut graph, &store_name, kind, materialized) {
            Some(store) => {
                let (own, supplier, switch) = (name.clone(), table.supplier(), table.materialized.clone());
                let write = GraphNode::new(&name, move |topology, place| {
                    topology.add_processor_node(&own, supplier.clone(), &place.parents)?;
                    if switch.is_on() { topology.add_store(store.clone(), &[&own]) } else { Ok(()) }
                });
                graph.add(&[parent], write.versioned(matches!(kind, StoreKind::Versioned { .. })))
            }
            None => ROOT,
        };
        drop(graph);
        KTable::new(&self.graph, node, &name, sources, table).with_serdes(key, value).queryable(queryable)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use bytes::Bytes;

    use crate::serde::{Serde, StringSerde};
    use crate::{BoxError, Consumed, Header, Materialized, StreamsBuilder, TopologyTestDriver};

    /// Counts the values that it reads.
    struct Counting(Arc<AtomicUsize>);

    impl Serde<String> for Counting {
        fn serialize(&self, topic: &str, headers: &mut Vec<Header>, data: &String) -> Result<Option<Bytes>, BoxError> {
            StringSerde.serialize(topic, headers, data)
        }

        fn deserialize(&self, topic: &str, headers: &[Header], bytes: &[u8]) -> Result<Option<String>, BoxError> {
            self.0.fetch_add(1, Ordering::Relaxed);
            StringSerde.deserialize(topic, headers, bytes)
        }
    }

    #[test]
    fn a_table_that_is_only_looked_up_reads_no_old_values() {
        for is_mapped in [false, true] {
            let (builder, reads) = (StreamsBuilder::new(), Arc::new(AtomicUsize::new(0)));
            let store = Materialized::<String, String>::with(StringSerde, Counting(Arc::clone(&reads)));
            let table = builder.table_with("rows", Consumed::with(StringSerde, StringSerde), store);
            let table = if is_mapped { table.map_values(|_, row: &String| row.clone()) } else { table };
            builder.stream::<String, String>("events").join_table(&table, |_, _, row: &String| row.clone()).to("out");
            let driver = TopologyTestDriver::new(&builder.build().unwrap(), "app").unwrap();
            for (topic, value) in [("rows", "first"), ("rows", "second"), ("rows", "third"), ("events", "event")] {
                let input = driver.create_input_topic::<String, String>(topic);
                input.pipe_input("key".to_owned(), value.to_owned(), 0).unwrap();
            }
            let joined = driver.create_output_topic::<String, String>("out").read_record().unwrap().unwrap();
            assert_eq!((joined.value.as_deref(), reads.load(Ordering::Relaxed)), (Some("third"), 1));
        }
    }
}
