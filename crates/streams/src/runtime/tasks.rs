//! The tasks of a thread: what blocks happens here, and nothing is awaited.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use bytes::Bytes;
use ottla_client::{Consumer, ConsumerRecord, OffsetAndMetadata, TopicPartition};
use ottla_env::memory::{Permit, Pool};
use ottla_env::share::Share;
use ottla_env::time::{self, Instant};

use super::alignment::{Alignment, ReadyTask};
use super::error::RuntimeError;
use super::metadata::{INITIAL_PARTITIONS, OffsetTimes};
use super::slice_clock::{SliceClock, SliceTime};
use super::sources::{Hold, Readiness, Sources};
use super::watermark::{Position, Watermarks};
use crate::event_time::CommittedTime;
use crate::store::{StateBudget, Taken, Unsent};
use crate::task::Progress;
use crate::{InputRecord, OutputRecord, PunctuationType, RecordCounts, StateStore, StreamsError, Task, TaskId};

/// Records that tasks may write before the thread hands them to the producer.
pub(super) const MAX_OUTPUT: usize = 4000;
/// The memory that a thread with a backlog needs beside its queues: decoded batches, output and producer batches.
const BACKLOG_BYTES: usize = 8 << 20;
/// The memory of a cached update and of the records for it, beyond what `statestore.cache.max.bytes` counts.
const CACHED_UPDATE_BYTES: u64 = 800;
/// How long tasks may process records before the thread looks after everything else.
const SLICE: Duration = Duration::from_millis(20);
/// The time between two attempts to read a record after a transient error.
const RETRY_MS: i64 = 500;

/// What a task is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum TaskPhase {
    /// It keeps a copy of the stores of a task that runs elsewhere.
    Standby,
    /// It waits for its committed offsets.
    Created,
    /// It reads the changelogs of its stores.
    Restoring,
    /// It processes records.
    Running,
}

/// A task with its place in the thread.
pub(crate) struct LiveTask {
    pub(crate) task: Task,
    pub(crate) phase: TaskPhase,
    pub(crate) sources: Sources,
    /// Offsets up to which the changelogs were read before the task began to run.
    pub(crate) restored: BTreeMap<TopicPartition, i64>,
}

impl LiveTask {
    /// Whether nothing stands between the task and its work.
    pub(crate) fn is_settled(&self) -> bool {
        matches!(self.phase, TaskPhase::Standby | TaskPhase::Running)
    }

    /// Whether the task runs, and nothing holds it.
    fn may_work(&self) -> bool {
        self.phase == TaskPhase::Running && self.sources.hold == Hold::None
    }

    /// Sets where and when the task goes on.
    pub(crate) fn begin(&mut self, committed: &BTreeMap<TopicPartition, OffsetAndMetadata>) {
        self.sources.begin(committed);
        let mut latest = CommittedTime::default();
        for tp in self.sources.partitions() {
            let Some(at) = committed.get(tp) else { continue };
            let OffsetTimes { partition_ms, processors, task, .. } = OffsetTimes::decode(&at.metadata);
            self.task.resume(&tp.topic, tp.partition, partition_ms, processors);
            latest =
                std::cmp::max_by_key(latest, task, |time| (time.watermark_ms, time.counts.late, time.counts.future));
        }
        self.task.resume_time(latest);
    }

    /// How far the task has processed each of its partitions.
    pub(crate) fn positions(
        &self,
        position: impl Fn(&TopicPartition) -> Option<i64>,
    ) -> impl Iterator<Item = (&TopicPartition, Position)> {
        let (offsets, task) = (BTreeMap::from_iter(self.sources.offsets(position)), self.task.committed_time());
        self.sources.partitions().map(move |tp| {
            let partition_ms = self.task.partition_time_ms(&tp.topic, tp.partition);
            let timed_offset = self.task.timed_offset(&tp.topic, tp.partition);
            (tp, Position { offset: offsets.get(tp).copied().unwrap_or(0), partition_ms, timed_offset, task })
        })
    }

    /// Passes the watermark to a running task.
    pub(crate) fn raise_watermark(
        &mut self,
        watermarks: &Watermarks,
        position: impl Fn(&TopicPartition) -> Option<i64>,
    ) {
        let id = self.task.id();
        self.task.raise_watermark(watermarks.of_task(id, self.positions(&position)));
        self.task.raise_final_time(watermarks.final_time(id, self.positions(&position)));
    }

    /// The offsets to commit, each with the times of the task.
    pub(crate) fn offsets(
        &self,
        position: impl Fn(&TopicPartition) -> Option<i64>,
    ) -> impl Iterator<Item = (TopicPartition, OffsetAndMetadata)> {
        let (processors, task) = (self.task.processor_metadata(), self.task.committed_time());
        self.sources.offsets(position).map(move |(tp, offset)| {
            let partition_ms = self.task.partition_time_ms(&tp.topic, tp.partition);
            let timed_offset = self.task.timed_offset(&tp.topic, tp.partition);
            let mut processors = processors.clone();
            processors
                .extend(self.sources.initial_partitions(tp).map(|count| (INITIAL_PARTITIONS.into(), count.into())));
            let metadata = OffsetTimes { partition_ms, processors, timed_offset, task }.encode();
            (tp.clone(), OffsetAndMetadata { metadata, ..OffsetAndMetadata::new(offset) })
        })
    }
}

/// The tasks of a thread.
pub(crate) struct Tasks {
    pub(crate) live: BTreeMap<TaskId, LiveTask>,
    /// Size of the updates that tables may hold back.
    max_cached: u64,
    /// What they hold back, in the budget of the applications.
    cached: Taken,
    /// State that has no other place than memory.
    in_memory: Taken,
    /// The memory for input, and the part of it that queued records use.
    input: Option<(Pool, Permit)>,
    budget: StateBudget,
    /// Counts the tasks that have had their turn.
    turn: usize,
    /// Whether windows wait for a watermark.
    needs_alignment: bool,
    alignment: Alignment,
    /// Whether a task has done anything since the last commit.
    pub(crate) is_dirty: bool,
    /// Whether the watermark of a task has advanced since the last commit.
    pub(crate) has_advanced: bool,
}

/// What tasks did in a slice of time.
#[derive(Default)]
pub(crate) struct Work<'w> {
    pub(crate) output: Vec<OutputRecord>,
    pub(crate) processed: u64,
    /// A task has emitted the results of closed windows, and may have more.
    pub(crate) has_advanced: bool,
    /// A task has written enough bytes for a slice.
    pub(crate) is_heavy: bool,
    /// Tells that the slice is over before its time.
    pub(crate) is_full: Option<&'w (dyn Fn() -> bool + Sync)>,
}

impl Work<'_> {
    /// Whether the thread has to look after everything else.
    fn is_over(&self, elapsed: Duration) -> bool {
        elapsed >= SLICE
            || self.output.len() >= MAX_OUTPUT
            || self.is_heavy
            || self.is_full.is_some_and(|is_full| is_full())
    }
}

impl Tasks {
    pub(crate) fn new(max_cached: usize, budget: &StateBudget) -> Self {
        let (cached, in_memory) = (budget.in_memory(), budget.in_memory());
        Self {
            live: BTreeMap::new(),
            max_cached: max_cached as u64,
            cached,
            in_memory,
            input: budget.input().map(|pool| (pool.clone(), pool.permit(0))),
            budget: budget.clone(),
            turn: 0,
            needs_alignment: false,
            alignment: Alignment::default(),
            is_dirty: false,
            has_advanced: false,
        }
    }

    pub(crate) fn in_phase(&self, phase: TaskPhase) -> impl Iterator<Item = (TaskId, &LiveTask)> {
        self.live.iter().filter(move |(_, live)| live.phase == phase).map(|(id, live)| (*id, live))
    }

    pub(crate) fn has(&self, phase: TaskPhase) -> bool {
        self.in_phase(phase).next().is_some()
    }

    /// The source partitions of running tasks.
    pub(crate) fn running_partitions(&self) -> BTreeSet<TopicPartition> {
        self.in_phase(TaskPhase::Running).flat_map(|(_, live)| live.sources.partitions().cloned()).collect()
    }

    /// Puts records into the queues of their tasks.
    pub(crate) fn enqueue(&mut self, records: Vec<ConsumerRecord>, consumer: &Consumer) {
        let mut records = records.into_iter();
        while let Some(first) = records.as_slice().first() {
            let tp = first.topic_partition();
            let is_other = |next: &ConsumerRecord| next.partition != tp.partition || next.topic != tp.topic;
            let count = records.as_slice().iter().position(is_other).unwrap_or(records.len());
            let of_partition = records.by_ref().take(count);
            let reads = |live: &&mut LiveTask| live.phase == TaskPhase::Running && live.sources.has(&tp);
            match self.live.values_mut().find(reads) {
                Some(live) => {
                    live.task.enqueue_all(&tp.topic, tp.partition, of_partition.map(input));
                    live.sources.identify(|tp| consumer.topic_identity(tp));
                    live.sources.queued(&tp, count);
                }
                None => of_partition.for_each(drop),
            }
        }
    }

    /// Whether a running task can process a record. If not, when one can without another fetch, in milliseconds of the
    /// monotonic clock.
    pub(crate) fn readiness(&mut self, lag: impl Fn(&TopicPartition) -> Option<i64>) -> Readiness {
        let (now_ms, mut all) = (time::monotonic_ms(), Readiness::Waiting);
        for live in self.live.values_mut().filter(|live| live.phase == TaskPhase::Running) {
            match (live.sources.readiness(now_ms, &lag), all) {
                (Readiness::Ready, _) => return Readiness::Ready,
                (Readiness::WaitingUntil(at), Readiness::WaitingUntil(before)) => {
                    all = Readiness::WaitingUntil(at.min(before))
                }
                (until @ Readiness::WaitingUntil(_), _) => all = until,
                (Readiness::Waiting, _) => {}
            }
        }
        all
    }

    pub(crate) fn raise_watermarks(
        &mut self,
        watermarks: &Watermarks,
        position: impl Fn(&TopicPartition) -> Option<i64>,
    ) {
        self.needs_alignment = watermarks.limits_windows();
        for live in self.live.values_mut() {
            match live.phase {
                TaskPhase::Running => live.raise_watermark(watermarks, &position),
                TaskPhase::Standby => live.task.follow_active(watermarks.of_standby(live.sources.partitions())),
                TaskPhase::Created | TaskPhase::Restoring => {}
            }
        }
    }

    /// The late and future records since the last call.
    pub(crate) fn take_new_counts(&mut self) -> RecordCounts {
        self.live.values_mut().map(|live| live.task.take_new_counts()).sum()
    }

    /// Whether [`Self::work`] has anything to do.
    pub(crate) fn has_work(&mut self, lag: impl Fn(&TopicPartition) -> Option<i64>) -> bool {
        let now_ms = time::wall_clock_ms();
        self.live.values().filter(|live| live.may_work()).any(|live| {
            live.task.outbox_len() > 0 || live.task.has_pending_results() || live.task.has_due_punctuation(now_ms)
        }) || self.readiness(lag) == Readiness::Ready
    }

    /// The running tasks that take part in the next slice of time.
    fn scheduled(&mut self, lag: impl Fn(&TopicPartition) -> Option<i64>) -> Vec<TaskId> {
        let (now_ms, mut ready) = (time::monotonic_ms(), Vec::new());
        for (&id, LiveTask { task, phase, sources, .. }) in self.live.iter_mut().filter(|_| self.needs_alignment) {
            let reads = *phase == TaskPhase::Running && !task.has_pending_results() && sources.blocked.is_none();
            if reads && sources.readiness(now_ms, &lag) == Readiness::Ready {
                let times = sources.partitions().map(|tp| task.partition_time_ms(&tp.topic, tp.partition));
                let backlog = sources.partitions().filter_map(&lag).fold(0, i64::saturating_add);
                let has_stores = !task.stores().is_empty();
                ready.push(ReadyTask { id, stream_time_ms: times.max().unwrap_or(-1), backlog, has_stores });
            }
        }
        let share = Share::current();
        self.alignment.update(ready, share.as_ref().and_then(Share::room), time::wall_clock_ms(), now_ms);
        let working = self.live.iter().filter(|(_, live)| live.may_work());
        working.map(|(id, _)| *id).filter(|id| !self.alignment.defers(*id, now_ms)).collect()
    }

    /// Processes records of all running tasks for a slice of time, and calls punctuations that are due. What the tasks
    /// wrote is in `work` also after an error.
    pub(crate) fn work(
        &mut self,
        work: &mut Work<'_>,
        lag: impl Fn(&TopicPartition) -> Option<i64>,
    ) -> Result<(), RuntimeError> {
        let began = Instant::now();
        let mut running = self.scheduled(&lag);
        // The next task begins, so that one with many records does not hold up the others.
        let first = self.turn % running.len().max(1);
        running.rotate_left(first);
        let mut is_busy = true;
        while is_busy && !work.is_over(began.elapsed()) {
            is_busy = false;
            for id in &running {
                let Some(live) = self.live.get_mut(id).filter(|_| !work.is_over(began.elapsed())) else { break };
                self.turn = self.turn.wrapping_add(1);
                self.alignment.record_turn(*id);
                let before = work.processed;
                self.has_advanced |= live.task.has_pending_results();
                // What a task wrote when it started comes first: a changelog must end with the latest value of a key.
                live.task.write_outbox(&mut work.output);
                // All tasks write into one list, whose records need not move.
                live.task.swap_outbox(&mut work.output);
                let outcome = guarded(|| process_some(live, work, began, &lag));
                live.task.swap_outbox(&mut work.output);
                is_busy |= work.processed > before;
                self.is_dirty |= is_busy || !work.output.is_empty() || live.task.cached_bytes() > 0;
                outcome?;
            }
            self.bound_caches(work)?;
            self.count_memory()?;
        }
        for live in self.live.values_mut().filter(|live| live.may_work()) {
            let outcome = guarded(|| live.task.punctuate(PunctuationType::WallClockTime, time::wall_clock_ms()));
            live.task.write_outbox(&mut work.output);
            self.is_dirty |= outcome? || !work.output.is_empty();
        }
        self.bound_caches(work)?;
        self.count_memory()
    }

    /// Lets the tasks with the largest caches hand on what these keep, until all are small enough.
    fn bound_caches(&mut self, work: &mut Work<'_>) -> Result<(), RuntimeError> {
        loop {
            let (bytes, _) = self.bytes();
            let caches = self.live.values().flat_map(|live| live.task.stores()).flat_map(|store| &store.cache);
            let overhead: u64 = caches.map(|cache| cache.len() as u64 * CACHED_UPDATE_BYTES).sum();
            if bytes <= self.max_cached && self.cached.resize_cache(bytes + overhead) {
                return Ok(());
            }
            let Some(live) = self.live.values_mut().max_by_key(|live| live.task.cached_bytes()) else { break };
            let outcome = guarded(|| live.task.flush_caches());
            live.task.write_outbox(&mut work.output);
            outcome?;
        }
        Ok(())
    }

    /// Counts the state that has no other place than memory.
    ///
    /// # Errors
    /// When the applications have no memory for it.
    pub(crate) fn count_memory(&mut self) -> Result<(), RuntimeError> {
        let (_, bytes) = self.bytes();
        for store in self.live.values_mut().flat_map(|live| live.task.stores_mut()) {
            store.by_time.reserved = None;
        }
        self.in_memory.resize(bytes).map_err(RuntimeError::StateFull)
    }

    /// Bytes that tables hold back, and those of state that has no other place than memory.
    pub(crate) fn bytes(&self) -> (u64, u64) {
        let cached: usize = self.live.values().map(|live| live.task.cached_bytes()).sum();
        let in_memory: usize = self.live.values().map(|live| live.task.memory_bytes()).sum();
        (cached as u64, in_memory as u64)
    }

    /// Lets running tasks write what they have held back, before a commit.
    pub(crate) fn prepare_commit(&mut self) -> Result<Vec<OutputRecord>, RuntimeError> {
        let mut output = Vec::new();
        for live in self.live.values_mut().filter(|live| live.phase == TaskPhase::Running) {
            // A batch processor continues its work in a commit, which a held task must not do again and again.
            if live.sources.hold != Hold::Flushed {
                guarded(|| live.task.commit())?;
            }
            if live.sources.hold == Hold::New {
                live.sources.hold = Hold::Flushed;
            }
        }
        // If a task fails, the others keep their output for a later commit.
        for live in self.live.values_mut().filter(|live| live.phase == TaskPhase::Running) {
            live.task.write_outbox(&mut output);
        }
        self.cached.set(0);
        self.check_stores()?;
        Ok(output)
    }

    /// Applies the records of a changelog to a store of a task.
    pub(crate) fn restore(
        &mut self,
        id: TaskId,
        store: &str,
        mut records: impl Iterator<Item = ConsumerRecord>,
    ) -> Result<(), RuntimeError> {
        let Some(live) = self.live.get_mut(&id) else { return Ok(()) };
        guarded(|| records.try_for_each(|record| live.task.restore(store, &detached(record))))
    }

    /// The tasks whose stores need a checkpoint to free memory.
    pub(crate) fn needing_checkpoint(&self) -> BTreeSet<TaskId> {
        let is_needed = |live: &&LiveTask| live.task.stores().iter().any(|store| store.bytes.needs_checkpoint());
        self.live.values().filter(is_needed).map(|live| live.task.id()).collect()
    }

    /// Fails if a store is corrupt. A processor may have ignored the store's error, so its output must not be sent.
    pub(crate) fn check_stores(&self) -> Result<(), StreamsError> {
        let corrupt = self.live.values().flat_map(|live| live.task.stores()).find(|store| store.bytes.is_corrupt());
        corrupt.map_or(Ok(()), |store| {
            Err(StreamsError::Store { store: store.name().to_owned(), cause: "it is corrupt".into() })
        })
    }

    /// Counts the queued records in the memory for input. Returns whether that is used up.
    pub(crate) fn count_input(&self, has_backlog: bool) -> bool {
        let Some((pool, queued)) = &self.input else { return false };
        let bytes: usize = self.live.values().map(|live| live.task.queued_bytes(|_| true)).sum();
        queued.resize(bytes + if has_backlog { BACKLOG_BYTES.min(pool.limit() / 4) } else { 0 });
        pool.used() > pool.limit()
    }

    /// Starts the processors of a task whose stores are complete. Its first punctuations on stream time are due at once
    /// if the committed offsets have told the time, as in Java.
    pub(crate) fn start(&mut self, id: TaskId) -> Result<(), RuntimeError> {
        let Some(live) = self.live.get_mut(&id) else { return Ok(()) };
        let now_ms = time::wall_clock_ms();
        *live.task.unsent() = Unsent::within(self.budget.in_memory());
        for store in live.task.stores_mut() {
            store.by_time.budget = Some(self.budget.clone());
        }
        guarded(|| {
            live.task.start(now_ms)?;
            live.task.punctuate(PunctuationType::StreamTime, now_ms)
        })?;
        live.phase = TaskPhase::Running;
        self.is_dirty = true;
        Ok(())
    }

    /// Makes the stores of a task durable, if they are on disk. `offsets` has the next changelog offset of each store.
    pub(crate) fn checkpoint(
        &mut self,
        id: TaskId,
        synced_ms: i64,
        offsets: &BTreeMap<String, i64>,
    ) -> Result<(), RuntimeError> {
        let Some(live) = self.live.get_mut(&id) else { return Ok(()) };
        guarded(|| live.task.checkpoint(synced_ms, |store| offsets.get(store).copied()))
    }

    /// Closes tasks.
    pub(crate) fn close(&mut self, ids: &BTreeSet<TaskId>) {
        for id in ids {
            let Some(live) = self.live.remove(id) else { continue };
            let close = || {
                live.task.close();
                Ok(())
            };
            if live.phase == TaskPhase::Running
                && let Err(error) = guarded(close)
            {
                tracing::warn!(task = %id, %error, "failed to close the task");
            }
        }
        // What is left fits.
        let (cached, in_memory) = self.bytes();
        self.cached.set(cached);
        self.in_memory.set(in_memory);
    }

    /// The stores of this name. Those of tasks that do not run here may be old.
    pub(crate) fn stores<'a>(
        &'a self,
        name: &'a str,
        allows_stale: bool,
    ) -> impl Iterator<Item = (&'a Task, &'a StateStore)> {
        let fits = move |live: &&LiveTask| live.phase == TaskPhase::Running || allows_stale;
        self.live.values().filter(fits).filter_map(move |live| Some((&live.task, live.task.store(name).ok()?)))
    }
}

/// Processes records of a task while it has some and the slice lasts. Punctuations on stream time follow the record
/// that makes them due.
fn process_some(
    live: &mut LiveTask,
    work: &mut Work<'_>,
    began: Instant,
    lag: impl Fn(&TopicPartition) -> Option<i64>,
) -> Result<(), StreamsError> {
    let mut clock = SliceClock::since(began);
    let mut is_ready = false;
    loop {
        let SliceTime { elapsed, wall_clock_ms: now_ms } = clock.tick();
        work.is_heavy |= live.task.unsent().ends_turn();
        if work.is_over(elapsed) || work.output.len() + live.task.outbox_len() >= MAX_OUTPUT {
            return Ok(());
        }
        if live.task.has_pending_results() {
            work.has_advanced = true;
            live.task.advance(now_ms)?;
            continue;
        }
        if !is_ready && live.sources.readiness(time::monotonic_ms(), &lag) != Readiness::Ready {
            return Ok(());
        }
        let (topic, partition, offset) = match live.task.process_first(now_ms)? {
            Progress::Processed(topic, partition, offset) => (topic, partition, offset),
            Progress::Empty => return Ok(()),
            Progress::Blocked(cause) => {
                if live.sources.blocked.is_none() {
                    tracing::warn!(task = %live.task.id(), cause, "the task is waiting at a record");
                }
                live.sources.blocked = Some((cause, time::monotonic_ms() + RETRY_MS));
                return Ok(());
            }
        };
        // While the partition has records, nothing changes about what the task waits for.
        is_ready = live.sources.processed(&TopicPartition { topic, partition }, offset) > 0;
        work.processed += 1;
        live.task.punctuate(PunctuationType::StreamTime, now_ms)?;
    }
}

/// Runs code of the application. A panic becomes an error, so that the thread can abort its transaction.
///
/// Memory that the code reserves for a large record is held until its results are counted.
fn guarded<T>(run: impl FnOnce() -> Result<T, StreamsError>) -> Result<T, RuntimeError> {
    match super::work_memory::scope(|| catch_unwind(AssertUnwindSafe(run))) {
        Ok(outcome) => Ok(outcome?),
        Err(payload) => Err(RuntimeError::Panicked(ottla_env::task::panic_message(&*payload))),
    }
}

/// A record with memory of its own. A store that kept slices of fetch responses would keep the whole responses.
pub(crate) fn detached(record: ConsumerRecord) -> InputRecord {
    let copy = |bytes: Option<Bytes>| bytes.map(|bytes| Bytes::copy_from_slice(&bytes));
    let record = input(record);
    InputRecord { key: copy(record.key), value: copy(record.value), ..record }
}

fn input(record: ConsumerRecord) -> InputRecord {
    let ConsumerRecord { topic, partition, offset, timestamp_ms, key, value, headers, .. } = record;
    InputRecord { topic, partition, offset, timestamp_ms, key, value, headers }
}

#[cfg(test)]
mod tests;
