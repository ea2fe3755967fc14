//! [`Task`]: the processors and stores of one partition. Pure: records and time in, records out.

mod batch;
mod event_time;
mod queue;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::batch::BatchProcessor;
use crate::config::{ErrorAction, ErrorContext, TaskConfig};
use crate::error::{ProcessingError, StreamsError, TopologyError, forbids_skipping};
use crate::event_time::{EventTime, UNLIMITED};
use crate::global::GlobalStores;
use crate::inputs::Inputs;
use crate::processor::{Punctuation, PunctuationType};
use crate::state::{CloseTimes, CurrentRecord, TaskNode, TaskState};
use crate::store::{RecordCache, StateStore, StoreKind, StoreSpec, Unsent};
use crate::topology::{AnySource, Node, NodeKind, ReadError, Topics, changelog_name};
use crate::{BoxError, InputRecord, OutputRecord, TaskId, Topology};
pub(crate) use queue::Progress;

/// Follows the name of a node in the processor metadata. Names of stores, which Kafka Streams has there, contain no
/// slash.
const OBSERVED: &str = "/observed";
/// Follows the name of a store in the processor metadata, for [`CloseTimes::uncertain_ms`].
const UNCERTAIN: &str = "/uncertain";

/// The processors and stores of one partition.
///
/// A runtime calls [`process`](Self::process), [`punctuate`](Self::punctuate) and [`commit`](Self::commit), and after
/// each of them carries out what [`take_outbox`](Self::take_outbox) returns.
pub struct Task {
    state: TaskState,
    sources: Vec<TaskSource>,
    inputs: Inputs,
    /// See [`Topology::retry_deserialization`].
    is_transient: Option<fn(&BoxError) -> bool>,
    /// Runs in place of the nodes.
    batch: Option<Box<dyn BatchProcessor>>,
}

struct TaskSource {
    node: usize,
    topics: Topics,
    source: Arc<dyn AnySource>,
    is_repartitioned: bool,
}

impl TaskSource {
    /// The timestamp that the extractor chooses for a record.
    fn timestamp_of(&self, record: &InputRecord, partition_time_ms: i64) -> Result<i64, ReadError> {
        let mut timestamp_ms = -1;
        let read = self.source.read(record, partition_time_ms, &mut |read| {
            timestamp_ms = read.timestamp_ms;
            Ok(())
        });
        read.map(|()| timestamp_ms)
    }
}

impl fmt::Debug for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Task").field("id", &self.state.id).field("stores", &self.state.stores).finish_non_exhaustive()
    }
}

impl Task {
    /// Makes the processors of a sub-topology and opens its stores.
    ///
    /// # Errors
    /// When there is no such sub-topology, a store cannot be opened, or a processor cannot start.
    pub fn new(
        topology: &Topology,
        id: TaskId,
        config: Arc<TaskConfig>,
        globals: Arc<GlobalStores>,
        wall_clock_ms: i64,
    ) -> Result<Self, StreamsError> {
        let groups = topology.groups();
        let group = groups.iter().find(|group| group.id == id.subtopology && !group.is_global);
        let group = group.ok_or_else(|| TopologyError::new(format!("there is no sub-topology {}", id.subtopology)))?;
        let stores = topology.stores_of(group).into_iter().filter_map(|store| topology.stores.get(store));
        let specs = stores.map(|store| store.spec.clone()).collect();
        let mut task = Self::build(topology, id, config, globals, group.nodes.clone(), specs)?;
        task.state.wall_clock_ms = wall_clock_ms;
        Ok(task)
    }

    pub(crate) fn build(
        topology: &Topology,
        id: TaskId,
        config: Arc<TaskConfig>,
        globals: Arc<GlobalStores>,
        members: Vec<usize>,
        specs: Vec<Arc<StoreSpec>>,
    ) -> Result<Self, StreamsError> {
        let mut stores = Vec::new();
        for spec in specs {
            let opened = config.stores.open(id, &spec.name);
            let bytes = opened.map_err(|cause| StreamsError::Start { task: id, node: spec.name.clone(), cause })?;
            let changelog = topology.changelog(&spec, &config.application_id);
            let serde_topic = changelog.clone().unwrap_or_else(|| changelog_name(&spec.name, &config.application_id));
            // A source topic has the changes already.
            let changelog = changelog.filter(|_| !topology.source_changelogs.contains_key(&spec.name));
            let store = StateStore::new(spec.clone(), serde_topic.into(), changelog.map(Into::into), bytes);
            stores.push(store.map_err(|cause| StreamsError::Start { task: id, node: spec.name.clone(), cause })?);
        }
        let mut sources = Vec::new();
        let mut nodes = Vec::new();
        for (index, member) in members.iter().enumerate() {
            let Some(node) = topology.nodes.get(*member) else { continue };
            if let NodeKind::Source { topics, source, .. } = &node.kind {
                let is_repartitioned = topology.internal_topics.keys().any(|topic| topics.matches(topic));
                let topics = match topics {
                    Topics::Names(names) => Topics::Names(
                        names.iter().map(|topic| topology.decorate(topic, &config.application_id)).collect(),
                    ),
                    pattern @ Topics::Pattern(_) => pattern.clone(),
                };
                sources.push(TaskSource { node: index, topics, source: source.clone(), is_repartitioned });
            }
            nodes.push(task_node(topology, node, *member, &members, &stores, &config));
        }
        let state = TaskState {
            id,
            config,
            nodes,
            stores,
            globals,
            outbox: Vec::new(),
            unsent: Unsent::default(),
            stream_time_ms: -1,
            wall_clock_ms: 0,
            current: CurrentRecord::default(),
            schedules: Vec::new(),
            next_schedule: 0,
            dropped_records: 0,
            emits_all_closed: topology.emits_all_closed,
            emitted_ms: BTreeMap::new(),
            time: EventTime::default(),
            has_resumed: false,
        };
        let batch = members.iter().find_map(|member| topology.batches.get(member)).map(|supplier| supplier());
        Ok(Self { state, sources, inputs: Inputs::default(), is_transient: topology.is_transient, batch })
    }

    /// Calls the processors' `init`, once the stores are restored.
    ///
    /// # Errors
    /// When a processor cannot start.
    pub fn start(&mut self, wall_clock_ms: i64) -> Result<(), StreamsError> {
        self.state.wall_clock_ms = wall_clock_ms;
        self.note_lost_close_times();
        for index in 0..self.state.nodes.len() {
            let Some(mut processor) = self.state.nodes.get_mut(index).and_then(|node| node.processor.take()) else {
                continue;
            };
            let started = processor.init(&mut self.state, index);
            if let Some(name) = processor.cached_store().filter(|_| self.state.config.caches_records) {
                let found = self.state.stores.iter_mut().find(|store| store.name() == name);
                if let Some(store) = found.filter(|store| store.spec.caches && store.spec.kind.has_cache()) {
                    store.cache = Some(RecordCache::new(index));
                }
            }
            if let Some(node) = self.state.nodes.get_mut(index) {
                node.processor = Some(processor);
            }
            let (task, node) = (self.state.id, self.state.node_name(index).to_owned());
            started.map_err(|cause| StreamsError::Start { task, node, cause })?;
        }
        self.with_batch(|processor, context| processor.start(context))
    }

    /// The number of the task.
    #[must_use]
    pub fn id(&self) -> TaskId {
        self.state.id
    }

    /// The highest timestamp that the task has seen; -1 before the first record.
    #[must_use]
    pub fn stream_time_ms(&self) -> i64 {
        self.state.stream_time_ms
    }

    /// Number of records that operations have left out, because they had no key or came late.
    #[must_use]
    pub fn dropped_records(&self) -> u64 {
        self.state.dropped_records
    }

    /// The highest timestamp of a partition; -1 before its first record. The runtime commits it with the offset.
    #[must_use]
    pub fn partition_time_ms(&self, topic: &Arc<str>, partition: i32) -> i64 {
        self.inputs.find(topic, partition).map_or(-1, |input| input.time_ms)
    }

    /// The times that operations with windows have to remember, by names. The runtime commits them with the offsets.
    #[must_use]
    pub fn processor_metadata(&self) -> BTreeMap<String, i64> {
        let aggregating = self.state.nodes.iter().filter(|node| node.observed_ms >= 0);
        let observed = aggregating.map(|node| (format!("{}{OBSERVED}", node.name), node.observed_ms));
        self.state.emitted_ms.clone().into_iter().chain(observed).collect()
    }

    /// Goes on at the time of a commit, so that windows that have closed stay closed, and no result is emitted twice.
    /// To be called for each partition before [`start`](Self::start).
    pub fn resume(
        &mut self,
        topic: &Arc<str>,
        partition: i32,
        partition_time_ms: i64,
        processor_metadata: BTreeMap<String, i64>,
    ) {
        let number = self.input(topic, partition);
        if let Some(input) = self.inputs.get_mut(number) {
            (input.time_ms, input.first_ms) = (partition_time_ms, None);
        }
        self.state.stream_time_ms = self.state.stream_time_ms.max(partition_time_ms);
        self.state.has_resumed |= partition_time_ms >= 0;
        for (name, time_ms) in processor_metadata {
            let Some(observer) = name.strip_suffix(OBSERVED) else {
                let emitted_ms = self.state.emitted_ms.entry(name).or_insert(time_ms);
                *emitted_ms = time_ms.max(*emitted_ms);
                continue;
            };
            if let Some(node) = self.state.nodes.iter_mut().find(|node| &*node.name == observer) {
                node.observed_ms = node.observed_ms.max(time_ms);
            }
        }
    }

    /// Sends a record through the processors.
    ///
    /// # Errors
    /// When the task has to fail: what it did with the record must not be committed.
    pub fn process(&mut self, record: &InputRecord, wall_clock_ms: i64) -> Result<(), StreamsError> {
        let number = self.input(&record.topic, record.partition);
        self.process_of(number, record, wall_clock_ms)
    }

    /// The number of a source partition.
    fn input(&mut self, topic: &Arc<str>, partition: i32) -> usize {
        let sources = &self.sources;
        self.inputs.number(topic, partition, |topic| sources.iter().position(|source| source.topics.matches(topic)))
    }

    fn process_of(&mut self, number: usize, record: &InputRecord, wall_clock_ms: i64) -> Result<(), StreamsError> {
        let input = self.inputs.get_mut(number);
        let Some((source, input)) = input.and_then(|input| Some((self.sources.get(input.source?)?, input))) else {
            return Err(StreamsError::UnknownTopic { task: self.state.id, topic: record.topic.to_string() });
        };
        let (node, state) = (source.node, &mut self.state);
        state.wall_clock_ms = wall_clock_ms;
        state.current.begin(record);
        if self.batch.is_some() {
            let outcome = self.process_batch(number, record);
            self.state.current.release();
            return outcome;
        }
        let before_ms = input.time_ms;
        let outcome = source.source.read(record, before_ms, &mut |read| {
            if read.timestamp_ms < 0 {
                tracing::warn!(topic = %record.topic, partition = record.partition, offset = record.offset, "skipping a record with a negative timestamp");
                return Ok(());
            }
            if state.check_timestamp(read.timestamp_ms, source.is_repartitioned) {
                (input.time_ms, input.timed_offset) = (read.timestamp_ms.max(before_ms), record.offset);
                state.stream_time_ms = state.stream_time_ms.max(read.timestamp_ms);
            }
            state.current.timestamp_ms = read.timestamp_ms;
            state.forward(node, read)
        });
        let outcome = match outcome {
            Ok(()) => Ok(()),
            Err(ReadError::Deserialization(cause)) => self.unreadable(record, cause),
            Err(ReadError::Timestamp(cause)) => {
                let (topic, partition, offset) = (record.topic.to_string(), record.partition, record.offset);
                Err(StreamsError::Timestamp { topic, partition, offset, cause })
            }
            Err(ReadError::Processing(cause)) => Err(self.failed(cause)),
        };
        self.state.current.release();
        outcome
    }

    /// Asks the deserialization exception handler.
    fn unreadable(&mut self, record: &InputRecord, cause: BoxError) -> Result<(), StreamsError> {
        let (topic, partition, offset) = (record.topic.to_string(), record.partition, record.offset);
        if self.is_transient(&cause) || forbids_skipping(&cause) {
            return Err(StreamsError::Deserialization { topic, partition, offset, cause });
        }
        let config = self.state.config.clone();
        let response = (config.deserialization_exception_handler)(record, &cause);
        let context = ErrorContext {
            node: "",
            task: self.state.id,
            metadata: self.state.current.metadata.as_ref(),
            timestamp_ms: record.timestamp_ms,
            key: record.key.as_ref(),
            value: record.value.as_ref(),
            headers: &record.headers,
        };
        let dead_letters = response.dead_letters.unwrap_or_else(|| config.dead_letters(&context, &cause));
        self.state.outbox.extend(dead_letters);
        match response.action {
            ErrorAction::Continue => {
                tracing::warn!(topic, partition, offset, %cause, "skipping a record that cannot be deserialized");
                Ok(())
            }
            ErrorAction::Fail => Err(StreamsError::Deserialization { topic, partition, offset, cause }),
        }
    }

    fn failed(&self, cause: BoxError) -> StreamsError {
        match cause.downcast::<ProcessingError>() {
            Ok(error) => StreamsError::Processing(*error),
            Err(cause) => {
                let metadata = self.state.metadata();
                StreamsError::Processing(ProcessingError {
                    node: String::new(),
                    task: self.state.id,
                    topic: metadata.map_or_else(String::new, |metadata| metadata.topic.to_string()),
                    partition: metadata.map_or(-1, |metadata| metadata.partition),
                    offset: metadata.map_or(-1, |metadata| metadata.offset),
                    cause,
                })
            }
        }
    }

    /// Whether a source of the task reads a topic.
    #[must_use]
    pub fn reads(&self, topic: &str) -> bool {
        self.sources.iter().any(|source| source.topics.matches(topic))
    }

    /// Calls the punctuations that are due on a clock. Answers whether there were any.
    ///
    /// # Errors
    /// When the task has to fail.
    pub fn punctuate(&mut self, kind: PunctuationType, wall_clock_ms: i64) -> Result<bool, StreamsError> {
        self.state.wall_clock_ms = wall_clock_ms;
        let now_ms = match kind {
            PunctuationType::StreamTime if self.state.stream_time_ms < 0 => return Ok(false),
            PunctuationType::StreamTime => self.state.stream_time_ms,
            PunctuationType::WallClockTime => wall_clock_ms,
        };
        let mut any = false;
        loop {
            let due =
                self.state.schedules.iter_mut().filter(|schedule| schedule.kind == kind && schedule.next_ms <= now_ms);
            let Some(schedule) = due.min_by_key(|schedule| schedule.next_ms) else { return Ok(any) };
            let missed = (now_ms - schedule.next_ms) / schedule.interval_ms;
            schedule.next_ms = schedule.next_ms.saturating_add((missed + 1).saturating_mul(schedule.interval_ms));
            let (node, due) = (schedule.node, Punctuation { id: schedule.id, kind, timestamp_ms: now_ms });
            self.state.current = CurrentRecord { timestamp_ms: now_ms, ..CurrentRecord::default() };
            let outcome = self.state.punctuate(node, due);
            outcome.map_err(|cause| self.failed(cause))?;
            any = true;
        }
    }

    /// Whether a punctuation on wall-clock time is due.
    pub(crate) fn has_due_punctuation(&self, wall_clock_ms: i64) -> bool {
        let mut schedules = self.state.schedules.iter();
        schedules.any(|schedule| schedule.kind == PunctuationType::WallClockTime && schedule.next_ms <= wall_clock_ms)
    }

    /// Size of the updates that tables hold back.
    #[must_use]
    pub fn cached_bytes(&self) -> usize {
        let caches = self.state.stores.iter().filter_map(|store| store.cache.as_ref()).map(RecordCache::bytes);
        caches.chain(self.batch.as_ref().map(|processor| processor.buffered_bytes())).sum()
    }

    /// Bytes of the state that has no other place than memory.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.state.stores.iter().map(StateStore::memory_bytes).sum()
    }

    /// Bytes of the records that wait, in some topics.
    pub(crate) fn queued_bytes(&self, is_wanted: impl Fn(&str) -> bool) -> usize {
        self.inputs.bytes(is_wanted)
    }

    /// Hands on what tables hold back. [`commit`](Self::commit) does it as well.
    ///
    /// # Errors
    /// When the task has to fail.
    pub fn flush_caches(&mut self) -> Result<(), StreamsError> {
        self.with_batch(|processor, context| {
            context.0.unsent.flushes(processor.buffered_bytes());
            processor.flush(context)
        })?;
        self.state.flush_caches().map_err(|cause| self.failed(cause))
    }

    /// Puts the last changes of the stores into the outbox. The runtime commits offsets after it has carried out what
    /// is there.
    ///
    /// # Errors
    /// When a store cannot be written.
    pub fn commit(&mut self) -> Result<(), StreamsError> {
        self.flush_caches()?;
        for index in 0..self.state.stores.len() {
            let flushed = self.state.store(index).and_then(|mut access| match access.store.spec.kind {
                StoreKind::TimeOrdered => access.flush_buffer(),
                _ => Ok(()),
            });
            let name = || self.state.stores.get(index).map_or("", StateStore::name).to_owned();
            flushed.map_err(|cause| StreamsError::Store { store: name(), cause })?;
        }
        Ok(())
    }

    /// Makes the stores durable, if they are on disk. `offset` knows for the name of a store the next offset of its
    /// changelog; stores for which it has none stay as they are. To be called after a commit, and before the next
    /// record.
    ///
    /// # Errors
    /// When a store cannot be written.
    pub fn checkpoint(&mut self, wall_clock_ms: i64, offset: impl Fn(&str) -> Option<i64>) -> Result<(), StreamsError> {
        for store in &mut self.state.stores {
            let offset = offset(store.name()).or_else(|| store.changelog.is_none().then(|| store.offset()));
            let written = offset.map_or(Ok(()), |offset| store.write_checkpoint(offset, wall_clock_ms));
            written.map_err(|cause| StreamsError::Store { store: store.name().to_owned(), cause })?;
        }
        Ok(())
    }

    /// What the task has written for topics since the last call, in its order.
    pub fn take_outbox(&mut self) -> Vec<OutputRecord> {
        self.state.unsent.clear();
        std::mem::take(&mut self.state.outbox)
    }

    /// Moves what the task has written to the end of a list.
    pub(crate) fn write_outbox(&mut self, output: &mut Vec<OutputRecord>) {
        self.state.unsent.clear();
        // Most slices of work begin with an empty list.
        if output.is_empty() {
            std::mem::swap(output, &mut self.state.outbox);
        } else {
            output.append(&mut self.state.outbox);
        }
    }

    /// Exchanges the list of what the task has written.
    pub(crate) fn swap_outbox(&mut self, output: &mut Vec<OutputRecord>) {
        self.state.unsent.clear();
        std::mem::swap(output, &mut self.state.outbox);
    }

    /// The bytes that the task has written since the last call of [`write_outbox`](Self::write_outbox).
    pub(crate) fn unsent(&mut self) -> &mut Unsent {
        &mut self.state.unsent
    }

    /// Number of records that the task has written since the last call of [`write_outbox`](Self::write_outbox).
    pub(crate) fn outbox_len(&self) -> usize {
        self.state.outbox.len()
    }

    /// The stores, for queries.
    #[must_use]
    pub fn stores(&self) -> &[StateStore] {
        &self.state.stores
    }

    /// A store by its name, for queries.
    ///
    /// # Errors
    /// When the task has no such store.
    pub fn store(&self, name: &str) -> Result<&StateStore, StreamsError> {
        let found = self.state.stores.iter().find(|store| store.name() == name);
        found.ok_or_else(|| StreamsError::Store {
            store: name.to_owned(),
            cause: format!("not found in task {}", self.state.id).into(),
        })
    }

    /// Which windows of a store have been emitted.
    pub(crate) fn close_times(&self, store: &StateStore) -> CloseTimes {
        if !store.spec.kind.has_final_results() {
            return CloseTimes::default();
        }
        let time = |suffix: &str| self.state.emitted_ms.get(&format!("{}{suffix}", store.name())).copied();
        CloseTimes { emitted_ms: time(""), uncertain_ms: time(UNCERTAIN) }
    }

    /// Records the latest window of each store that was restored without the times of its processor. Those are
    /// committed with the offsets, so they are lost when the offsets expire or are reset.
    fn note_lost_close_times(&mut self) {
        let TaskState { nodes, stores, emitted_ms, .. } = &mut self.state;
        if nodes.iter().any(|node| node.observed_ms >= 0) {
            return;
        }
        for store in stores.iter().filter(|store| store.spec.kind.has_final_results()) {
            if store.segments.observed_ms >= 0 && !emitted_ms.contains_key(store.name()) {
                emitted_ms.insert(format!("{}{UNCERTAIN}", store.name()), store.segments.observed_ms);
            }
        }
    }

    /// Applies a record of a store's changelog, before [`start`](Self::start).
    ///
    /// # Errors
    /// When the task has no such store, or the record is not one of its changelog.
    pub fn restore(&mut self, store: &str, record: &InputRecord) -> Result<(), StreamsError> {
        let found = self.state.stores.iter_mut().find(|found| found.name() == store);
        let restored = found.ok_or_else(|| "not found in the task".into()).and_then(|found| found.restore(record));
        restored.map_err(|cause| StreamsError::Store { store: store.to_owned(), cause })
    }

    /// Closes the processors.
    pub fn close(mut self) {
        self.state.nodes.iter_mut().filter_map(|node| node.processor.as_mut()).for_each(|processor| processor.close());
    }

    pub(crate) fn stores_mut(&mut self) -> &mut Vec<StateStore> {
        &mut self.state.stores
    }
}

fn task_node(
    topology: &Topology,
    node: &Node,
    number: usize,
    members: &[usize],
    stores: &[StateStore],
    config: &TaskConfig,
) -> TaskNode {
    let is_child = |member: &usize| topology.nodes.get(*member).is_some_and(|child| child.parents.contains(&number));
    let children = members.iter().enumerate().filter(|(_, member)| is_child(member)).map(|(index, _)| index).collect();
    let (processor, names) = match &node.kind {
        NodeKind::Source { .. } => (None, &[][..]),
        NodeKind::Processor { supplier, stores } => (Some(supplier()), &stores[..]),
        NodeKind::Sink { topic, sink } => {
            let topic = topic.as_ref().map(|topic| topology.decorate(topic, &config.application_id).into());
            (Some(sink.clone().processor(topic)), &[][..])
        }
    };
    let connected = stores.iter().enumerate().filter(|(_, store)| names.iter().any(|name| name == store.name()));
    TaskNode {
        name: node.name.as_str().into(),
        children,
        stores: connected.map(|(index, _)| index).collect(),
        processor,
        observed_ms: -1,
        watermark_ms: UNLIMITED,
    }
}
