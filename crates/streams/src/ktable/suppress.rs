//! [`KTable::suppress`]: fewer changes, or only the last one of a window.

use std::marker::PhantomData;
use std::sync::Arc;

use super::{Getter, KTable, StoreRef, TableNode, Version, View};
use crate::graph::GraphNode;
use crate::processor::{AnyProcessor, ProcessorSupplier};
use crate::record::AnyRecord;
use crate::state::TaskState;
use crate::store::{Buffered, StoreBuilder, StoreKind, ValueAndTimestamp};
use crate::window::millis;
use crate::{BoxError, BufferConfig, Suppressed};

/// A table whose changes come later. Its rows are those before the changes that wait.
struct SuppressedTable<K, V> {
    parent: Arc<dyn TableNode<K, V>>,
    store: String,
}

impl<K: 'static, V: 'static> TableNode<K, V> for SuppressedTable<K, V> {
    fn send_old_values(&self, force: bool) -> bool {
        self.parent.send_old_values(force)
    }

    fn view(&self) -> Arc<dyn View<K, V>> {
        Arc::new(SuppressedView { parent: self.parent.view(), store: self.store.clone() })
    }
}

struct SuppressedView<K, V> {
    parent: Arc<dyn View<K, V>>,
    store: String,
}

impl<K: 'static, V: 'static> View<K, V> for SuppressedView<K, V> {
    fn stores(&self) -> Vec<String> {
        let mut stores = self.parent.stores();
        stores.insert(0, self.store.clone());
        stores
    }

    fn getter_at(&self, version: Version) -> Box<dyn Getter<K, V>> {
        Box::new(SuppressedGetter { parent: self.parent.getter_at(version), store: StoreRef::new(&self.store) })
    }
}

struct SuppressedGetter<K, V> {
    parent: Box<dyn Getter<K, V>>,
    store: StoreRef,
}

impl<K: 'static, V: 'static> Getter<K, V> for SuppressedGetter<K, V> {
    fn get(
        &mut self,
        state: &mut TaskState,
        key: &K,
        as_of_ms: Option<i64>,
    ) -> Result<Option<ValueAndTimestamp<V>>, BoxError> {
        let store = self.store.access(state)?.store;
        let (serdes, topic) = (store.spec.serdes::<K, V>()?, store.serde_topic.clone());
        match store.buffer.get(&serdes.key_bytes(&topic, key)?) {
            Some(waiting) => {
                let prior = waiting.prior.as_ref().map_or(Ok(None), |prior| serdes.value_of(&topic, prior))?;
                Ok(prior.map(|value| ValueAndTimestamp { value, timestamp_ms: -1 }))
            }
            None => self.parent.get(state, key, as_of_ms),
        }
    }
}

struct Suppress<K, V> {
    store: StoreRef,
    wait_ms: i64,
    time: fn(&K, i64) -> i64,
    config: BufferConfig,
    /// Nobody has seen a window before it closes, so nobody has to see that it is deleted.
    drops_tombstones: bool,
    rows: PhantomData<fn(V)>,
}

impl<K: 'static, V: 'static> AnyProcessor for Suppress<K, V> {
    fn process(&mut self, state: &mut TaskState, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let key = record.key::<K>()?.ok_or("a table row has no key")?;
        let expiry_ms = state.observe(node, record.timestamp_ms).saturating_sub(self.wait_ms);
        let metadata = state.metadata().cloned();
        let store = self.store.access(state)?.store;
        let (serdes, topic) = (store.spec.serdes::<K, V>()?, &store.serde_topic);
        let change = Buffered {
            prior: None,
            old: serdes.value_bytes(topic, record.old()?)?,
            new: serdes.value_bytes(topic, record.value()?)?,
            timestamp_ms: record.timestamp_ms,
            metadata,
            headers: record.headers.to_vec(),
        };
        let key_bytes = serdes.key_bytes(topic, key)?;
        store.buffer.put((self.time)(key, record.timestamp_ms), &key_bytes, change);
        self.emit_due(state, node, expiry_ms)
    }

    fn advance(&mut self, state: &mut TaskState, node: usize, watermark_ms: i64) -> Result<i64, BoxError> {
        // The changes are already in memory, so they need no batches.
        self.emit_due(state, node, state.clock_at(node, watermark_ms).saturating_sub(self.wait_ms))?;
        Ok(watermark_ms)
    }
}

impl<K: 'static, V: 'static> Suppress<K, V> {
    /// Emits the changes whose time is not after `expiry_ms`, and more while the buffer is too full.
    fn emit_due(&mut self, state: &mut TaskState, node: usize, expiry_ms: i64) -> Result<(), BoxError> {
        loop {
            let buffer = &self.store.access(state)?.store.buffer;
            let is_full = buffer.len() > self.config.max_records || buffer.bytes() > self.config.max_bytes;
            if buffer.first_time_ms().is_none_or(|time_ms| time_ms > expiry_ms) {
                if !is_full {
                    return Ok(());
                }
                if !self.config.emit_early {
                    let (records, bytes) = (buffer.len(), buffer.bytes());
                    return Err(
                        format!("the suppression buffer is full, with {records} records and {bytes} bytes").into()
                    );
                }
            }
            self.emit_next(state, node)?;
        }
    }

    fn emit_next(&mut self, state: &mut TaskState, node: usize) -> Result<(), BoxError> {
        let store = self.store.access(state)?.store;
        let Some((key, change)) = store.buffer.pop() else { return Ok(()) };
        if change.new.is_none() && self.drops_tombstones {
            return Ok(());
        }
        let (serdes, topic) = (store.spec.serdes::<K, V>()?, store.serde_topic.clone());
        let key = serdes.key_of(&topic, &key)?;
        let new = change.new.as_ref().map_or(Ok(None), |value| serdes.value_of(&topic, value))?;
        let old = change.old.as_ref().map_or(Ok(None), |value| serdes.value_of(&topic, value))?;
        let record = AnyRecord { timestamp_ms: change.timestamp_ms, headers: &change.headers, ..AnyRecord::default() };
        let before = std::mem::replace(&mut state.current.metadata, change.metadata);
        let outcome = state.forward_result(node, record.with_key(Some(&key)).with_change(new.as_ref(), old.as_ref()));
        state.current.metadata = before;
        outcome
    }
}

impl<K: 'static, V: 'static> KTable<K, V> {
    /// Holds changes back, so that fewer come through, or only the final result of each window.
    ///
    /// Time passes with records: the last changes wait until another record comes.
    pub fn suppress(&self, suppressed: Suppressed<K>) -> Self {
        let Suppressed { wait, time, buffer } = suppressed;
        self.table.send_old_values(true);
        let mut graph = self.graph.lock();
        let name = match &self.next_name {
            Some(name) => name.clone(),
            None => graph.new_name("KTABLE-SUPPRESS-"),
        };
        let store_name = match &self.next_name {
            Some(name) => format!("{name}-store"),
            None => graph.store_name(None, "KTABLE-SUPPRESS-"),
        };
        if graph.is_versioned(self.node) {
            graph.fail("suppress is not supported for versioned tables");
        }
        let wait_ms = wait.map(millis).or_else(|| graph.grace_before(self.node));
        let wait_ms = wait_ms.unwrap_or_else(|| {
            graph.fail(format!("{name} waits until windows close, but the table is not windowed"));
            0
        });
        let store = StoreBuilder::<K, V>::of(&store_name, StoreKind::TimeOrdered);
        let store = store.with_shared_serdes(self.key.clone(), self.value.clone()).with_log(buffer.log.clone()).build();
        let store = store.map_err(|error| graph.fail(error.0)).ok();
        let supplier = suppress_supplier::<K, V>(store_name.clone(), wait_ms, time, buffer, wait.is_none());
        let own = name.clone();
        let write = GraphNode::new(&name, move |topology, place| {
            topology.add_processor_node(&own, supplier.clone(), &place.parents)?;
            store.iter().try_for_each(|store| topology.add_store(store.clone(), &[&own]))
        });
        let node = graph.add(&[self.node], write.versioned(false));
        drop(graph);
        let table = Arc::new(SuppressedTable { parent: self.table.clone(), store: store_name });
        Self::new(&self.graph, node, &name, self.sources.clone(), table)
            .with_serdes(self.key.clone(), self.value.clone())
    }
}

fn suppress_supplier<K: 'static, V: 'static>(
    store: String,
    wait_ms: i64,
    time: fn(&K, i64) -> i64,
    config: BufferConfig,
    drops_tombstones: bool,
) -> ProcessorSupplier {
    Arc::new(move || {
        Box::new(Suppress::<K, V> {
            store: StoreRef::new(&store),
            wait_ms,
            time,
            config: config.clone(),
            drops_tombstones,
            rows: PhantomData,
        })
    })
}
