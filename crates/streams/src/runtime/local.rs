//! [`LocalStreams`]: runs a topology in one process, without a group and without internal topics.
//!
//! ```text
//!   source topics ──consumer──> tasks ──> outbox ──repartition topics──> queues of other tasks
//!                                            └─────everything else─────> dropped
//! ```
//!
//! Its tasks are those of a stream thread: they choose records and call punctuations in the same way.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::cluster::Topics;
use ottla_client::config::OffsetReset;
use ottla_client::end_offsets::EndOffsets;
use ottla_client::{Admin, Cluster, Consumer, TopicPartition};
use ottla_env::task;
use ottla_env::time::{self, Instant};
use parking_lot::Mutex;

use super::config::StreamsConfig;
use super::error::RuntimeError;
use super::handlers::Handlers;
use super::partitions::REFRESH_INTERVAL;
use super::relay::Relay;
use super::sources::{Sources, seek_to_reset, source_consumer};
use super::streams::task_config;
use super::tasks::{LiveTask, TaskPhase, Tasks, Work};
use super::thread::{WATERMARK_INTERVAL, lag};
use super::watermark::{Positions, Watermarks};
use crate::{AutoOffsetReset, RecordCounts, Subtopology, Task, TaskConfig, TaskId, Topology, TopologyError};

/// Runs a topology in one process, without a group and without internal topics.
///
/// It begins at once where its sources say, and leaves nothing behind: it writes no topic, commits no offset, and its
/// state is in memory. Topologies with global tables or patterns of topics need
/// [`KafkaStreams`](super::KafkaStreams).
pub struct LocalStreams {
    tasks: Tasks,
    consumer: Consumer,
    relay: Relay,
    committed_at: Instant,
    watermarks: Watermarks,
    /// The positions up to which the output of each task has been relayed.
    relayed: Positions,
    raised_at: Instant,
    topology: Topology,
    config: StreamsConfig,
    task_config: Arc<TaskConfig>,
    /// The partition counts of the source and repartition topics.
    partitions: BTreeMap<String, i32>,
    /// The latest state of the sources, and the task that fetches it.
    observed: (Arc<Mutex<Observed>>, task::AbortOnDrop),
}

#[derive(Debug, Default)]
struct Observed {
    /// The partition count of each topic.
    counts: BTreeMap<String, i32>,
    /// The end offsets of the partitions whose current leader has answered the last poll.
    ends: BTreeMap<TopicPartition, i64>,
}

impl std::fmt::Debug for LocalStreams {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LocalStreams").field("partitions", &self.partitions()).finish_non_exhaustive()
    }
}

impl LocalStreams {
    /// Finds the partitions of the sources, and starts a task for each. Sources that begin at the end get all records
    /// that are written after this returns.
    ///
    /// # Errors
    /// When the cluster does not answer, a topic does not exist, or a task cannot start.
    pub async fn open(
        topology: &Topology,
        config: &StreamsConfig,
        handlers: &Handlers,
        cluster: &Cluster,
    ) -> Result<Self, RuntimeError> {
        let subtopologies = topology.subtopologies(&config.application_id);
        if !topology.global_topics().is_empty() || subtopologies.iter().any(|found| !found.source_patterns.is_empty()) {
            return Err(TopologyError::new("global tables and topic patterns require a group").into());
        }
        let sources = Vec::from_iter(subtopologies.iter().flat_map(|found| &found.source_topics).cloned());
        // With outdated metadata, an existing partition would count as an added one.
        sources.iter().for_each(|topic| cluster.use_topic(topic));
        cluster.refresh(Topics::Used, false).await?;
        let mut partitions = BTreeMap::new();
        for topic in &sources {
            let view = cluster.topic(topic, false, cluster.config().default_api_timeout).await?;
            partitions.insert(topic.clone(), i32::try_from(view.partitions.len()).unwrap_or(i32::MAX));
        }
        let relay = Relay::new(&subtopologies, &mut partitions);
        let mut tasks = task_config(config, handlers, cluster);
        let (known, others) = (partitions.clone(), Arc::clone(&tasks.partitions_of));
        tasks.partitions_of = Arc::new(move |topic| known.get(topic).copied().unwrap_or_else(|| others(topic)));
        let consumer = source_consumer(config, cluster)?;
        let (observed, watermarks) = (Arc::default(), Watermarks::new(topology, config));
        let watching = watch(cluster.clone(), sources, watermarks.has_windows(), Arc::clone(&observed));
        let watcher = task::spawn("streams-partitions", watching);
        let mut streams = Self {
            tasks: Tasks::new(config.statestore_cache_max_bytes, &config.state_budget),
            consumer,
            relay,
            committed_at: Instant::now(),
            watermarks,
            relayed: Positions::new(),
            raised_at: Instant::now(),
            topology: topology.clone(),
            config: config.clone(),
            task_config: Arc::new(tasks),
            partitions,
            observed: (observed, watcher.abort_on_drop()),
        };
        task::blocking_here(|| streams.start_tasks(&subtopologies))?;
        streams.tasks.raise_watermarks(&streams.watermarks, |_| None);
        begin(&mut streams.consumer, &subtopologies, cluster).await?;
        Ok(streams)
    }

    /// Gives every partition to its task, which starts if it is new, and to the consumer.
    fn start_tasks(&mut self, subtopologies: &[Subtopology]) -> Result<(), RuntimeError> {
        self.watermarks.set_partitions(self.partitions.clone());
        for found in subtopologies {
            let internal = found.repartition_source_topics.iter().map(|topic| &topic.name);
            for tp in found.source_topics.iter().chain(internal).flat_map(|topic| self.watermarks.partitions_of(topic))
            {
                let id = TaskId { subtopology: found.id, partition: tp.partition };
                if !self.tasks.live.contains_key(&id) {
                    let (config, now_ms) = (Arc::clone(&self.task_config), time::wall_clock_ms());
                    let mut task = Task::new(&self.topology, id, config, Arc::default(), now_ms)?;
                    task.configure(self.config.time_settings(self.watermarks.has_windows()));
                    let (phase, sources) = (TaskPhase::Created, Sources::new([], self.config.max_task_idle));
                    self.tasks.live.insert(id, LiveTask { task, phase, sources, restored: BTreeMap::new() });
                    self.tasks.start(id)?;
                }
                if let Some(live) = self.tasks.live.get_mut(&id).filter(|live| !live.sources.has(&tp)) {
                    live.sources.add(tp, None);
                }
            }
        }
        self.consumer.assign(self.tasks.running_partitions().into_iter().filter(|tp| !self.relay.has(&tp.topic)));
        Ok(())
    }

    /// Reads the partitions that were added to the sources from their beginning.
    fn add_partitions(&mut self) -> Result<(), RuntimeError> {
        let mut changed = std::mem::take(&mut self.observed.0.lock().counts);
        changed.retain(|topic, count| self.partitions.get(topic) != Some(count));
        if changed.is_empty() {
            return Ok(());
        }
        for (topic, count) in &changed {
            if self.tasks.live.values().any(|live| live.task.reads(topic) && !live.task.stores().is_empty()) {
                return Err(RuntimeError::Topics(format!(
                    "{topic} now has {count} partitions, and existing state cannot follow keys to other partitions. \
                     Start the query again"
                )));
            }
        }
        self.partitions.extend(changed);
        let (before, subtopologies) = (self.partitions(), self.topology.subtopologies(&self.config.application_id));
        task::blocking_here(|| self.start_tasks(&subtopologies))?;
        self.partitions().difference(&before).try_for_each(|tp| self.seek_to_first(tp))
    }

    fn seek_to_first(&mut self, tp: &TopicPartition) -> Result<(), RuntimeError> {
        Ok(match self.config.main_consumer()?.auto_offset_reset {
            // If this offset was deleted, the consumer reports that and continues at the log start.
            OffsetReset::Earliest => self.consumer.seek(tp, 0),
            OffsetReset::Latest | OffsetReset::None => self.consumer.seek_to_beginning(tp),
        }?)
    }

    /// As [`KafkaStreams::expect_complete`](super::KafkaStreams::expect_complete). To be called before the first poll.
    ///
    /// # Errors
    /// When a consumer property is invalid.
    #[doc(hidden)]
    pub fn expect_complete(&mut self, topics: &BTreeSet<String>) -> Result<(), RuntimeError> {
        let subtopologies = self.topology.subtopologies(&self.config.application_id);
        let is_expected = |tp: &&TopicPartition| {
            let reset = subtopologies.iter().find_map(|found| found.offset_resets.get(&*tp.topic));
            topics.contains(&*tp.topic) && reset == Some(&AutoOffsetReset::Earliest)
        };
        self.partitions().iter().filter(is_expected).try_for_each(|tp| self.seek_to_first(tp))
    }

    /// The partitions of its source topics.
    #[must_use]
    pub fn partitions(&self) -> BTreeSet<TopicPartition> {
        self.consumer.assignment()
    }

    /// Whether it has processed its sources up to these offsets.
    #[must_use]
    pub fn has_reached(&self, ends: &BTreeMap<TopicPartition, i64>) -> bool {
        let is_read = |(tp, end): (&TopicPartition, &i64)| {
            *end == 0 || self.consumer.position(tp).is_some_and(|position| position >= *end)
        };
        ends.iter().all(is_read) && self.queued().all(|(_, count)| count == 0)
    }

    /// The number of records that wait for each partition, those of repartition topics included.
    fn queued(&self) -> impl Iterator<Item = (&TopicPartition, usize)> {
        self.tasks.live.values().flat_map(|live| live.sources.lengths())
    }

    /// Reads records of partitions of which none wait. Returns as soon as there are some, or after `timeout`.
    ///
    /// # Errors
    /// When a partition cannot be read, or the partition count has changed for a source whose tasks have stores.
    pub async fn poll(&mut self, timeout: Duration) -> Result<(), RuntimeError> {
        self.add_partitions()?;
        let queued: Vec<(TopicPartition, usize)> = self.queued().map(|(tp, count)| (tp.clone(), count)).collect();
        for (tp, count) in &queued {
            if *count > 0 { self.consumer.pause(tp) } else { self.consumer.resume(tp) }
        }
        let records = self.consumer.poll(timeout).await?;
        self.tasks.enqueue(records, &self.consumer);
        self.tasks.count_input(false);
        Ok(())
    }

    /// Processes records that wait and calls punctuations that are due, for a short time or until `is_full`. Returns
    /// whether there was a record.
    ///
    /// # Errors
    /// When a task has to fail.
    pub fn process(&mut self, is_full: &(dyn Fn() -> bool + Sync)) -> Result<bool, RuntimeError> {
        let (consumer, relay, tasks) = (&self.consumer, &mut self.relay, &mut self.tasks);
        let mut work = Work { is_full: Some(is_full), ..Work::default() };
        // A repartition topic has no record that its task does not have.
        let lag = |tp: &TopicPartition| if relay.has(&tp.topic) { Some(0) } else { lag(consumer, tp) };
        task::blocking_here(|| tasks.work(&mut work, lag))?;
        relay.hand_on(work.output, tasks);
        if tasks.is_dirty && self.committed_at.elapsed() >= self.config.commit_interval() {
            let output = task::blocking_here(|| tasks.prepare_commit())?;
            relay.hand_on(output, tasks);
            (tasks.is_dirty, self.committed_at) = (false, Instant::now());
        }
        if self.watermarks.is_needed() && (!self.tasks.is_dirty || self.raised_at.elapsed() >= WATERMARK_INTERVAL) {
            self.raise_watermarks();
        }
        Ok(work.processed > 0 || work.has_advanced)
    }

    fn raise_watermarks(&mut self) {
        self.raised_at = Instant::now();
        let (consumer, relay) = (&self.consumer, &self.relay);
        let position = |tp: &TopicPartition| relay.end(tp).or_else(|| consumer.position(tp));
        for live in self.tasks.live.values().filter(|live| live.task.cached_bytes() == 0) {
            self.relayed.extend(live.positions(position).map(|(tp, position)| (tp.clone(), position)));
        }
        let polled = self.observed.0.lock().ends.clone();
        // The consumer's high watermark alone would make a partition look idle whose leader is offline or isolated.
        let online_end =
            |tp: &TopicPartition| polled.get(tp).map(|end| consumer.high_watermark(tp).unwrap_or(0).max(*end));
        let end = |tp: &TopicPartition| Some((tp.clone(), relay.end(tp).or_else(|| online_end(tp))?));
        let ends = self.tasks.running_partitions().iter().filter_map(end).collect();
        self.watermarks.update(
            [(self.config.application_id.clone(), self.relayed.clone())].into(),
            &ends,
            time::monotonic_ms(),
        );
        self.tasks.raise_watermarks(&self.watermarks, position);
    }

    /// The late and future records so far.
    #[doc(hidden)]
    #[must_use]
    pub fn record_counts(&self) -> RecordCounts {
        self.tasks.live.values().map(|live| live.task.committed_time().counts).sum()
    }

    /// Bytes of the state, of updates that tables hold back, and of repartitioned records that wait.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        let (cached, in_memory) = self.tasks.bytes();
        let relayed = self.tasks.live.values().map(|live| live.task.queued_bytes(|topic| self.relay.has(topic)));
        usize::try_from(cached.saturating_add(in_memory)).unwrap_or(usize::MAX).saturating_add(relayed.sum())
    }
}

/// Keeps fetching the partition counts of topics, and their end offsets if `needs_ends`. The consumer reports an
/// unreachable cluster or a missing permission.
async fn watch(cluster: Cluster, topics: Vec<String>, needs_ends: bool, observed: Arc<Mutex<Observed>>) {
    let mut end_offsets = EndOffsets::default();
    loop {
        if needs_ends {
            let (view, mut partitions) = (cluster.view(), Vec::new());
            for topic in topics.iter().filter_map(|topic| view.topic(topic)) {
                let numbers = (0..).take(topic.partitions.len());
                partitions.extend(numbers.map(|partition| TopicPartition::new(&*topic.name, partition)));
            }
            let found = end_offsets.poll(&cluster, &partitions).await;
            observed.lock().ends = found.into_iter().filter_map(|(tp, end)| Some((tp, end.ok()?.offset))).collect();
        }
        time::sleep(REFRESH_INTERVAL).await;
        let described = cluster.describe(&topics).await.unwrap_or_default();
        for topic in described.iter().filter(|topic| !topic.partitions.is_empty()) {
            let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
            observed.lock().counts.insert(topic.name.to_string(), count);
        }
    }
}

/// Moves the consumer to where the sources begin.
async fn begin(consumer: &mut Consumer, subtopologies: &[Subtopology], cluster: &Cluster) -> Result<(), RuntimeError> {
    let mut ends = BTreeMap::new();
    for tp in consumer.assignment() {
        match subtopologies.iter().find_map(|found| found.offset_resets.get(&*tp.topic)) {
            // The consumer would look for the end later.
            Some(AutoOffsetReset::Latest) => {
                ends.insert(tp, OffsetSpec::Latest);
            }
            reset => seek_to_reset(consumer, &tp, reset)?,
        }
    }
    if ends.is_empty() {
        return Ok(());
    }
    for (tp, end) in Admin::with_cluster(cluster.clone()).list_offsets(&ends).await? {
        consumer.seek(&tp, end?.offset)?;
    }
    Ok(())
}
