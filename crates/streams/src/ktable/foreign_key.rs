//! Joins of a table with one that has other keys: each row names the row that it belongs to.
//!
//! The rows of the two tables lie in different partitions, so each row subscribes to its foreign key, and gets
//! responses.
//!
//! ```text
//! this table ──▶ send ──▶ [subscription topic] ──▶ receive ──▶ join-subscription ──┐
//!      │                                              │ store of subscriptions     ├─▶ [response topic]
//!      │                  other table ────────────────┴▶ join-foreign ─────────────┘          │
//!      └── current row ──▶ resolve: a response to an older version of the row is dropped ◀────┘
//! ```
//!
//! In an inner join, most subscriptions get no response if the foreign row is missing. An outdated response without a
//! foreign row may therefore be the only notice that the result must be deleted. It cannot be applied, because a newer
//! response from another partition may have overtaken it. The row instead subscribes again, and requires a response.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::KTable;
use super::source::{SourceTable, table_kind};
use super::subscription::{ForeignKey, Joiner, Parts, Response, ResponseSerde, Serdes, SubscriptionSerde};
use crate::graph::{Graph, GraphNode, ROOT};
use crate::kstream::build_store;
use crate::processor::ProcessorSupplier;
use crate::serde::{BytesSerde, Serde, SharedSerde};
use crate::store::{StoreBuilder, StoreKind};
use crate::topology::{SinkTopic, TypedSink, TypedSource};
use crate::{Consumed, Materialized, Produced, StreamPartitioner};

impl<K: 'static, V: 'static> KTable<K, V> {
    /// The rows with those of another table whose keys `foreign_key` takes out of them. The joiner gets the key first.
    pub fn join_by<KO: 'static, VO: 'static, VR: 'static>(
        &self,
        other: &KTable<KO, VO>,
        foreign_key: impl Fn(&K, &V) -> Option<KO> + Send + Sync + 'static,
        joiner: impl Fn(&K, &V, &VO) -> VR + Send + Sync + 'static,
    ) -> KTable<K, VR> {
        self.join_by_with(other, foreign_key, joiner, Materialized::default())
    }

    /// The same, kept in a store.
    pub fn join_by_with<KO: 'static, VO: 'static, VR: 'static>(
        &self,
        other: &KTable<KO, VO>,
        foreign_key: impl Fn(&K, &V) -> Option<KO> + Send + Sync + 'static,
        joiner: impl Fn(&K, &V, &VO) -> VR + Send + Sync + 'static,
        materialized: Materialized<K, VR>,
    ) -> KTable<K, VR> {
        let joiner = Arc::new(move |key: &K, row: &V, other: Option<&VO>| Some(joiner(key, row, other?)));
        self.joined_on(other, Arc::new(foreign_key), joiner, false, materialized)
    }

    /// The same as [`join_by`](Self::join_by), and the rows without one in the other table.
    pub fn left_join_by<KO: 'static, VO: 'static, VR: 'static>(
        &self,
        other: &KTable<KO, VO>,
        foreign_key: impl Fn(&K, &V) -> Option<KO> + Send + Sync + 'static,
        joiner: impl Fn(&K, &V, Option<&VO>) -> VR + Send + Sync + 'static,
    ) -> KTable<K, VR> {
        self.left_join_by_with(other, foreign_key, joiner, Materialized::default())
    }

    /// The same, kept in a store.
    pub fn left_join_by_with<KO: 'static, VO: 'static, VR: 'static>(
        &self,
        other: &KTable<KO, VO>,
        foreign_key: impl Fn(&K, &V) -> Option<KO> + Send + Sync + 'static,
        joiner: impl Fn(&K, &V, Option<&VO>) -> VR + Send + Sync + 'static,
        materialized: Materialized<K, VR>,
    ) -> KTable<K, VR> {
        let joiner = Arc::new(move |key: &K, row: &V, other: Option<&VO>| Some(joiner(key, row, other)));
        self.joined_on(other, Arc::new(foreign_key), joiner, true, materialized)
    }

    /// As [`join_by`](Self::join_by), with a joiner that gets the two rows only.
    pub fn join_on<KO: 'static, VO: 'static, VR: 'static>(
        &self,
        other: &KTable<KO, VO>,
        foreign_key: impl Fn(&K, &V) -> Option<KO> + Send + Sync + 'static,
        joiner: impl Fn(&V, &VO) -> VR + Send + Sync + 'static,
    ) -> KTable<K, VR> {
        self.join_on_with(other, foreign_key, joiner, Materialized::default())
    }

    /// The same, kept in a store.
    pub fn join_on_with<KO: 'static, VO: 'static, VR: 'static>(
        &self,
        other: &KTable<KO, VO>,
        foreign_key: impl Fn(&K, &V) -> Option<KO> + Send + Sync + 'static,
        joiner: impl Fn(&V, &VO) -> VR + Send + Sync + 'static,
        materialized: Materialized<K, VR>,
    ) -> KTable<K, VR> {
        self.join_by_with(other, foreign_key, move |_, row, other| joiner(row, other), materialized)
    }

    /// As [`left_join_by`](Self::left_join_by), with a joiner that gets the two rows only.
    pub fn left_join_on<KO: 'static, VO: 'static, VR: 'static>(
        &self,
        other: &KTable<KO, VO>,
        foreign_key: impl Fn(&K, &V) -> Option<KO> + Send + Sync + 'static,
        joiner: impl Fn(&V, Option<&VO>) -> VR + Send + Sync + 'static,
    ) -> KTable<K, VR> {
        self.left_join_on_with(other, foreign_key, joiner, Materialized::default())
    }

    /// The same, kept in a store.
    pub fn left_join_on_with<KO: 'static, VO: 'static, VR: 'static>(
        &self,
        other: &KTable<KO, VO>,
        foreign_key: impl Fn(&K, &V) -> Option<KO> + Send + Sync + 'static,
        joiner: impl Fn(&V, Option<&VO>) -> VR + Send + Sync + 'static,
        materialized: Materialized<K, VR>,
    ) -> KTable<K, VR> {
        self.left_join_by_with(other, foreign_key, move |_, row, other| joiner(row, other), materialized)
    }

    fn joined_on<KO: 'static, VO: 'static, VR: 'static>(
        &self,
        other: &KTable<KO, VO>,
        foreign_key: ForeignKey<K, V, KO>,
        joiner: Joiner<K, V, VO, VR>,
        is_left: bool,
        materialized: Materialized<K, VR>,
    ) -> KTable<K, VR> {
        other.table.send_old_values(true);
        self.table.send_old_values(true);
        let mut graph = self.graph.lock();
        let names = Names::new(&mut graph, self.next_name.as_deref());
        let result_store = graph.store_name(materialized.store.as_deref(), "KTABLE-FK-JOIN-OUTPUT-");
        let serdes = Serdes::new(&names.send, self, other).map_err(|error| graph.fail(error.0));
        let result = Arc::new(SourceTable::<K, VR>::new(&result_store, materialized.store.is_some()));
        let Ok(serdes) = serdes else {
            drop(graph);
            return KTable::new(&self.graph, ROOT, &names.result, BTreeSet::new(), result);
        };
        let (key, other_key) = (serdes.key.clone(), serdes.other_key.clone());
        let parts = Arc::new(Parts {
            foreign_key,
            joiner,
            is_left,
            rows: self.table.view(),
            others: other.table.view(),
            serdes,
            store: names.store.clone(),
            sender: names.send.clone(),
            subscription_topic: names.subscription_topic.clone(),
            response_topic: names.response_topic.clone(),
            is_versioned: [graph.is_versioned(self.node), graph.is_versioned(other.node)],
        });

        let send = add_processor(&mut graph, &[self.node], &names.send, parts.send(), Vec::new());
        let topic = Hop {
            sink: &names.subscription_sink,
            topic: &names.subscription_topic,
            source: &names.subscription_source,
        };
        let subscriptions = topic.add(&mut graph, &[send], other_key, SubscriptionSerde, None);
        graph.copartition(other.sources.iter().cloned().chain([names.subscription_source.clone()]).collect());
        add_subscription_store(&mut graph, &names.store);
        let stores = vec![names.store.clone()];
        let receive = add_processor(&mut graph, &[subscriptions], &names.receive, parts.receive(), stores.clone());
        let subscribed = add_processor(
            &mut graph,
            &[receive],
            &names.join_subscription,
            parts.join_subscription(),
            parts.others.stores(),
        );
        let changed = add_processor(&mut graph, &[other.node], &names.join_foreign, parts.join_foreign(), stores);

        let topic = Hop { sink: &names.response_sink, topic: &names.response_topic, source: &names.response_source };
        let partitioner: StreamPartitioner<K, Response> =
            Arc::new(|_, _, response, _| response.map(|response| vec![response.partition]));
        let responses = topic.add(&mut graph, &[subscribed, changed], key.clone(), ResponseSerde, Some(partitioner));
        let sources: BTreeSet<String> = self.sources.iter().cloned().chain([names.response_source.clone()]).collect();
        graph.copartition(sources.clone());
        let resolve = add_processor(&mut graph, &[responses], &names.resolve, parts.resolve(), parts.rows.stores());

        let (queryable, value, kind) =
            (materialized.store.clone(), materialized.value.clone(), table_kind(&materialized));
        let materialized = Materialized { key: materialized.key.or_else(|| Some(key.clone())), ..materialized };
        let store = build_store(&mut graph, &result_store, kind, materialized);
        let (own, supplier, switch) = (names.result.clone(), result.supplier(), result.materialized.clone());
        let write = GraphNode::new(&names.result, move |topology, place| {
            topology.add_processor_node(&own, supplier.clone(), &place.parents)?;
            let store = store.as_ref().filter(|_| switch.is_on());
            store.map_or(Ok(()), |store| topology.add_store(store.clone(), &[&own]))
        });
        let node = graph.add(&[resolve], write.versioned(matches!(kind, StoreKind::Versioned { .. })));
        drop(graph);
        KTable::new(&self.graph, node, &names.result, sources, result)
            .with_serdes(Some(key), value)
            .queryable(queryable)
    }
}

/// The names of a join, in the order in which Kafka Streams numbers them.
struct Names {
    subscription_topic: String,
    send: String,
    subscription_sink: String,
    subscription_source: String,
    store: String,
    receive: String,
    join_subscription: String,
    join_foreign: String,
    response_topic: String,
    response_sink: String,
    response_source: String,
    resolve: String,
    result: String,
}

impl Names {
    fn new(graph: &mut Graph, given: Option<&str>) -> Self {
        let mut name = |suffix: &str, prefix: &str| graph.suffixed_or(given, suffix, prefix);
        let (registration, response) =
            ("KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-", "KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-");
        let processor = "KTABLE-FK-JOIN-SUBSCRIPTION-PROCESSOR-";
        Self {
            subscription_topic: name("-subscription-registration", registration) + "-topic",
            send: name("-subscription-registration-processor", registration),
            subscription_sink: name("-subscription-registration-sink", "KTABLE-SINK-"),
            subscription_source: name("-subscription-registration-source", "KTABLE-SOURCE-"),
            store: name("-subscription-store", "KTABLE-FK-JOIN-SUBSCRIPTION-STATE-STORE-"),
            receive: name("-subscription-receive", processor),
            join_subscription: name("-subscription-join-foreign", processor),
            join_foreign: name("-foreign-join-subscription", processor),
            response_topic: name("-subscription-response", response) + "-topic",
            response_sink: name("-subscription-response-sink", "KTABLE-SINK-"),
            response_source: name("-subscription-response-source", "KTABLE-SOURCE-"),
            resolve: name(
                "-subscription-response-resolver",
                "KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-RESOLVER-PROCESSOR-",
            ),
            result: name("-result", "KTABLE-FK-JOIN-OUTPUT-"),
        }
    }
}

fn add_processor(
    graph: &mut Graph,
    parents: &[usize],
    name: &str,
    supplier: ProcessorSupplier,
    stores: Vec<String>,
) -> usize {
    let own = name.to_owned();
    let write = GraphNode::new(name, move |topology, place| {
        topology.add_processor_node(&own, supplier.clone(), &place.parents)?;
        stores.iter().try_for_each(|store| topology.connect(&own, store))
    });
    graph.add(parents, write)
}

/// A topic of the join, with its sink and its source.
struct Hop<'a> {
    sink: &'a str,
    topic: &'a str,
    source: &'a str,
}

impl Hop<'_> {
    /// Adds the hop. Answers with its source.
    fn add<K: 'static, V: 'static>(
        &self,
        graph: &mut Graph,
        parents: &[usize],
        key: SharedSerde<K>,
        value: impl Serde<V> + 'static,
        partitioner: Option<StreamPartitioner<K, V>>,
    ) -> usize {
        let (sink, topic, source) = (self.sink.to_owned(), self.topic.to_owned(), self.source.to_owned());
        graph.internal_topics.insert(topic.clone(), None);
        let value: SharedSerde<V> = Arc::new(value);
        let (produced_key, produced_value, sink_topic) = (key.clone(), value.clone(), topic.clone());
        let write = GraphNode::new(self.sink, move |topology, place| {
            let (key, value) = (Some(produced_key.clone()), Some(produced_value.clone()));
            let produced = Produced { key, value, partitioner: partitioner.clone() };
            let writer = TypedSink::new(&sink, SinkTopic::Name(sink_topic.clone()), produced)?;
            topology.add_sink_node(&sink, Some(sink_topic.clone()), Arc::new(writer), &place.parents)
        });
        let sink = graph.add(parents, write);
        let write = GraphNode::new(self.source, move |topology, _| {
            let consumed = Consumed { key: Some(key.clone()), value: Some(value.clone()), ..Consumed::default() };
            topology.add_source_node(
                &source,
                topic.as_str().into(),
                None,
                Arc::new(TypedSource::new(&source, consumed)?),
            )
        });
        graph.add(&[sink], write)
    }
}

/// The subscriptions of the rows, by foreign key and key. The join writes its bytes itself.
fn add_subscription_store(graph: &mut Graph, name: &str) {
    let store = StoreBuilder::<Bytes, Bytes>::timestamped_key_value(name).with_serdes(BytesSerde, BytesSerde);
    if let Ok(store) = store.build() {
        graph.add(&[ROOT], GraphNode::new(name, move |topology, _| topology.add_store(store.clone(), &[])));
    }
}
