//! [`TaskState`]: what the processors of a task act on.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::config::{ErrorAction, ErrorContext, TaskConfig};
use crate::error::{ProcessingError, forbids_skipping};
use crate::event_time::EventTime;
use crate::global::GlobalStores;
use crate::processor::{AnyProcessor, Punctuation, PunctuationId, PunctuationType};
use crate::record::AnyRecord;
use crate::store::{RecordCache, StateFull, StateStore, StoreAccess, StoreFailure, Unsent};
use crate::{BoxError, Header, InputRecord, OutputRecord, RecordMetadata, TaskId};

/// What the processors of a task act on.
pub(crate) struct TaskState {
    pub(crate) id: TaskId,
    pub(crate) config: Arc<TaskConfig>,
    pub(crate) nodes: Vec<TaskNode>,
    pub(crate) stores: Vec<StateStore>,
    pub(crate) globals: Arc<GlobalStores>,
    /// What the runtime has to carry out.
    pub(crate) outbox: Vec<OutputRecord>,
    pub(crate) unsent: Unsent,
    pub(crate) stream_time_ms: i64,
    pub(crate) wall_clock_ms: i64,
    /// The record that is processed; its timestamp changes as processors forward it with another.
    pub(crate) current: CurrentRecord,
    pub(crate) schedules: Vec<Schedule>,
    pub(crate) next_schedule: u64,
    /// Number of records that operations left out: without a key, or late.
    pub(crate) dropped_records: u64,
    /// See [`Topology::emit_all_closed`](crate::Topology::emit_all_closed).
    pub(crate) emits_all_closed: bool,
    /// The [`CloseTimes`] of the stores of windows that are emitted when they close, by their names in a commit.
    pub(crate) emitted_ms: BTreeMap<String, i64>,
    pub(crate) time: EventTime,
    /// Whether an earlier instance of the task has processed records.
    pub(crate) has_resumed: bool,
}

/// Which windows of a store have been emitted on closing.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CloseTimes {
    /// The windows that end before this time have been emitted.
    pub emitted_ms: Option<i64>,
    /// Windows that start, and sessions that end, up to this time may have been emitted before `emitted_ms` was lost.
    pub uncertain_ms: Option<i64>,
}

/// Where the record came from that is processed, and its bytes, for the dead letter queue.
#[derive(Debug, Clone, Default)]
pub(crate) struct CurrentRecord {
    pub(crate) metadata: Option<RecordMetadata>,
    pub(crate) timestamp_ms: i64,
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Option<Bytes>,
    pub(crate) headers: Vec<Header>,
    /// Whether it has been counted as late.
    pub(crate) is_late: bool,
}

impl CurrentRecord {
    /// Takes note of the record that is processed next.
    pub(crate) fn begin(&mut self, record: &InputRecord) {
        let InputRecord { topic, partition, offset, .. } = record;
        match &mut self.metadata {
            // Most records come from the topic of the one before.
            Some(last) if Arc::ptr_eq(&last.topic, topic) => (last.partition, last.offset) = (*partition, *offset),
            metadata => {
                *metadata = Some(RecordMetadata { topic: topic.clone(), partition: *partition, offset: *offset });
            }
        }
        (self.timestamp_ms, self.is_late) = (record.timestamp_ms, false);
        (self.key, self.value) = (record.key.clone(), record.value.clone());
        self.headers.clone_from(&record.headers);
    }

    /// Drops the bytes of a processed record, which keep its whole fetch response in memory.
    pub(crate) fn release(&mut self) {
        (self.key, self.value) = (None, None);
        self.headers.clear();
    }
}

/// A node of a task.
pub(crate) struct TaskNode {
    pub(crate) name: Arc<str>,
    pub(crate) children: Arc<[usize]>,
    /// The indexes of the stores that it is connected with.
    pub(crate) stores: Vec<usize>,
    /// Taken out while it runs.
    pub(crate) processor: Option<Box<dyn AnyProcessor>>,
    /// The highest timestamp of a record that it has aggregated; -1 before the first one.
    pub(crate) observed_ms: i64,
    /// Its windows do not close beyond this time.
    pub(crate) watermark_ms: i64,
}

/// A punctuation that comes again and again.
pub(crate) struct Schedule {
    pub(crate) id: PunctuationId,
    pub(crate) node: usize,
    pub(crate) kind: PunctuationType,
    pub(crate) interval_ms: i64,
    pub(crate) next_ms: i64,
}

impl TaskState {
    /// Hands a record to the children of a node.
    #[inline]
    pub(crate) fn forward(&mut self, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let mut position = 0;
        while let Some(child) = self.nodes.get(node).and_then(|node| node.children.get(position)).copied() {
            self.process(child, record)?;
            position += 1;
        }
        Ok(())
    }

    /// Hands on a result that a node has held back. If it is late downstream, it counts as a record of its own.
    pub(crate) fn forward_result(&mut self, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let was_late = std::mem::take(&mut self.current.is_late);
        let outcome = self.forward(node, record);
        self.current.is_late = was_late;
        outcome
    }

    /// Hands a record to one child of a node.
    pub(crate) fn forward_to(&mut self, node: usize, child: &str, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let children = self.nodes.get(node).map(|node| node.children.clone()).unwrap_or_default();
        let named = |index: &&usize| self.nodes.get(**index).is_some_and(|node| &*node.name == child);
        let child =
            children.iter().find(named).ok_or_else(|| format!("{} has no successor {child}", self.node_name(node)))?;
        self.process(*child, record)
    }

    /// Runs the processor of a node. An error that the handler forgives ends the way of the record here.
    #[inline]
    pub(crate) fn process(&mut self, node: usize, record: AnyRecord<'_>) -> Result<(), BoxError> {
        let before = std::mem::replace(&mut self.current.timestamp_ms, record.timestamp_ms);
        let outcome = self.run(node, |processor, state| processor.process(state, node, record));
        self.current.timestamp_ms = before;
        outcome
    }

    pub(crate) fn punctuate(&mut self, node: usize, due: Punctuation) -> Result<(), BoxError> {
        self.run(node, |processor, state| processor.punctuate(state, node, due))
    }

    /// Writes the changelogs of the updates that caches have kept, and hands the updates on. Updates of a table can be
    /// updates of others.
    pub(crate) fn flush_caches(&mut self) -> Result<(), BoxError> {
        let first = |state: &Self| {
            let caches =
                state.stores.iter().enumerate().filter_map(|(index, store)| Some((index, store.cache.as_ref()?)));
            let kept = caches.filter(|(_, cache)| !cache.is_empty());
            kept.min_by_key(|(_, cache)| cache.node).map(|(index, cache)| (index, cache.node))
        };
        while let Some((index, node)) = first(self) {
            let cache = self.stores.get_mut(index).and_then(|store| store.cache.as_mut());
            self.unsent.flushes(cache.as_deref().map_or(0, RecordCache::bytes));
            let kept = cache.map(RecordCache::take);
            for update in kept.into_iter().flatten() {
                self.current = CurrentRecord {
                    metadata: update.metadata.clone(),
                    timestamp_ms: update.timestamp_ms,
                    headers: update.headers.clone(),
                    ..CurrentRecord::default()
                };
                self.store(index)?.log_deferred(&update)?;
                self.run(node, |processor, state| processor.emit(state, node, &update))?;
            }
        }
        Ok(())
    }

    #[inline]
    pub(crate) fn run(
        &mut self,
        node: usize,
        act: impl FnOnce(&mut dyn AnyProcessor, &mut Self) -> Result<(), BoxError>,
    ) -> Result<(), BoxError> {
        let Some(mut processor) = self.nodes.get_mut(node).and_then(|node| node.processor.take()) else {
            return Err(self.circle_at(node));
        };
        let outcome = act(&mut *processor, self);
        if let Some(node) = self.nodes.get_mut(node) {
            node.processor = Some(processor);
        }
        outcome.or_else(|cause| self.handle(node, cause))
    }

    #[cold]
    fn circle_at(&self, node: usize) -> BoxError {
        format!("{} received a record from itself", self.node_name(node)).into()
    }

    /// Asks the processing exception handler, unless it has been asked about this error.
    #[cold]
    fn handle(&mut self, node: usize, cause: BoxError) -> Result<(), BoxError> {
        // Without a place for its state the task cannot process the next record either.
        if cause.is::<ProcessingError>() || cause.is::<StateFull>() || cause.is::<StoreFailure>() {
            return Err(cause);
        }
        if forbids_skipping(&cause) {
            return Err(cause);
        }
        let config = self.config.clone();
        let context = ErrorContext {
            node: self.node_name(node),
            task: self.id,
            metadata: self.current.metadata.as_ref(),
            timestamp_ms: self.current.timestamp_ms,
            key: self.current.key.as_ref(),
            value: self.current.value.as_ref(),
            headers: &self.current.headers,
        };
        let response = (config.processing_exception_handler)(&context, &cause);
        let dead_letters = response.dead_letters.unwrap_or_else(|| config.dead_letters(&context, &cause));
        if response.action == ErrorAction::Continue {
            tracing::warn!(node = context.node, task = %self.id, %cause, "processor failed; skipping the record");
            self.outbox.extend(dead_letters);
            return Ok(());
        }
        let metadata = self.current.metadata.clone();
        let node = self.node_name(node).to_owned();
        let (topic, partition, offset) =
            metadata.map_or((String::new(), -1, -1), |found| (found.topic.to_string(), found.partition, found.offset));
        self.outbox.extend(dead_letters);
        Err(Box::new(ProcessingError { node, task: self.id, topic, partition, offset, cause }))
    }

    /// Puts a record into the outbox, if the budget has memory for it.
    #[inline]
    pub(crate) fn send(&mut self, record: OutputRecord) -> Result<(), BoxError> {
        Ok(self.unsent.push(&mut self.outbox, record)?)
    }

    /// Takes note of a timestamp, and returns the highest one that a node has seen, also before its task has moved
    /// here. The result is at most the node's watermark.
    pub(crate) fn observe(&mut self, node: usize, timestamp_ms: i64) -> i64 {
        let Some(node) = self.nodes.get_mut(node) else { return timestamp_ms };
        node.observed_ms = node.observed_ms.max(timestamp_ms);
        node.observed_ms.min(node.watermark_ms)
    }

    /// Takes note of a record that an operation leaves out.
    pub(crate) fn drop_record(&mut self, why: &str) {
        self.dropped_records += 1;
        let metadata = self.current.metadata.as_ref();
        let (topic, partition, offset) =
            metadata.map_or(("", -1, -1), |found| (&*found.topic, found.partition, found.offset));
        tracing::debug!(task = %self.id, topic, partition, offset, why, "dropping a record");
    }

    pub(crate) fn node_name(&self, node: usize) -> &str {
        self.nodes.get(node).map_or("", |node| &node.name)
    }

    pub(crate) fn metadata(&self) -> Option<&RecordMetadata> {
        self.current.metadata.as_ref()
    }

    pub(crate) fn partitions_of(&self, topic: &str) -> i32 {
        (self.config.partitions_of)(topic)
    }

    /// A store that a processor is connected with.
    pub(crate) fn connected(&mut self, node: usize, name: &str) -> Result<StoreAccess<'_>, BoxError> {
        let indexes = self.nodes.get(node).map_or(&[][..], |node| &node.stores);
        let found =
            indexes.iter().copied().find(|index| self.stores.get(*index).is_some_and(|store| store.name() == name));
        match found {
            Some(index) => self.store(index),
            None => Err(format!("processor {} is not connected to a store {name}", self.node_name(node)).into()),
        }
    }

    /// A store by its index.
    pub(crate) fn store(&mut self, index: usize) -> Result<StoreAccess<'_>, BoxError> {
        let store = self.stores.get_mut(index).ok_or("the task has no such store")?;
        let (partition, timestamp_ms) = (self.id.partition, self.current.timestamp_ms);
        let (metadata, headers) = (self.current.metadata.as_ref(), &*self.current.headers);
        let (outbox, unsent) = (&mut self.outbox, &mut self.unsent);
        Ok(StoreAccess { store, outbox, unsent, partition, timestamp_ms, metadata, headers })
    }

    /// The index of a store.
    pub(crate) fn store_index(&self, name: &str) -> Result<usize, BoxError> {
        let found = self.stores.iter().position(|store| store.name() == name);
        found.ok_or_else(|| format!("the task has no store {name}").into())
    }

    pub(crate) fn schedule(&mut self, node: usize, interval_ms: i64, kind: PunctuationType) -> PunctuationId {
        let id = PunctuationId(self.next_schedule);
        self.next_schedule += 1;
        let next_ms = match kind {
            PunctuationType::StreamTime => 0,
            PunctuationType::WallClockTime => self.wall_clock_ms.saturating_add(interval_ms),
        };
        self.schedules.push(Schedule { id, node, kind, interval_ms, next_ms });
        id
    }

    pub(crate) fn cancel(&mut self, id: PunctuationId) {
        self.schedules.retain(|schedule| schedule.id != id);
    }
}
