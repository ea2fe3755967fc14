//! Applies the watermark of a task to its operators and stores.
//!
//! An operator closes windows, and a store expires rows, by the lower of two times: the highest timestamp that it has
//! seen, and its watermark. The runtime raises the watermark of the task, and [`Task::advance`] passes it from node to
//! node. A node passes it on only after it has emitted the results that are due, so these are never late downstream.
//! With `closes_across_partitions`, a window that emits on close counts a timestamp in any partition of its input as
//! seen once the watermark has reached it.

use super::Task;
use crate::event_time::{CommittedTime, EventTime, RecordCounts, TimeSettings, UNLIMITED};
use crate::state::{CurrentRecord, TaskNode, TaskState};
use crate::{BoxError, StreamsError};

impl Task {
    /// Applies the properties of a runtime. To be called before the stores are restored.
    pub(crate) fn configure(&mut self, settings: TimeSettings) {
        (self.state.time.settings, self.state.time.emits_in_batches) = (settings, true);
        if settings.has_watermarks && self.state.stores.iter().any(|store| store.spec.kind.follows_watermark()) {
            self.state.reset_watermarks(-1);
        }
    }

    pub(crate) fn committed_time(&self) -> CommittedTime {
        let EventTime { watermark_ms, output_ms, counts, .. } = self.state.time;
        let limited = |time_ms| (watermark_ms != UNLIMITED).then_some(time_ms);
        CommittedTime { watermark_ms: limited(watermark_ms), output_ms: limited(output_ms), counts }
    }

    /// The offset of the last record with a usable timestamp, or -1. `None` without watermarks.
    pub(crate) fn timed_offset(&self, topic: &str, partition: i32) -> Option<i64> {
        let offset = self.inputs.find(topic, partition).map_or(-1, |input| input.timed_offset);
        self.state.time.settings.has_watermarks.then_some(offset)
    }

    /// Continues at a commit. If that has no watermark, windows were closed by the stream time.
    pub(crate) fn resume_time(&mut self, committed: CommittedTime) {
        let state = &mut self.state;
        (state.time.counts, state.time.reported) = (committed.counts, committed.counts);
        if committed.watermark_ms.is_some() && state.time.settings.ignores_future {
            state.time.ignored_ms = state.nodes.iter().map(|node| node.observed_ms).max().unwrap_or(-1);
        }
        if committed.watermark_ms.is_some() || state.time.watermark_ms != UNLIMITED {
            state.reset_watermarks(committed.output_ms.unwrap_or(state.stream_time_ms));
            state.time.watermark_ms = committed.watermark_ms.unwrap_or(state.stream_time_ms);
            state.time.is_pending = true;
        }
    }

    /// Lets the stores of a standby task expire the rows that the active task no longer needs.
    pub(crate) fn follow_active(&mut self, output_ms: i64) {
        if self.state.time.watermark_ms != UNLIMITED {
            self.state.reset_watermarks(output_ms);
        }
    }

    /// Raises the watermark. [`UNLIMITED`] removes it, once all windows before the stream time are emitted.
    pub(crate) fn raise_watermark(&mut self, mut watermark_ms: i64) {
        let state = &mut self.state;
        // Without a watermark, the nodes would close windows by the record from the future that they have seen.
        if watermark_ms == UNLIMITED && state.time.ignored_ms > state.stream_time_ms {
            watermark_ms = state.stream_time_ms.max(state.time.final_ms);
        }
        state.time.is_last = watermark_ms == UNLIMITED;
        match (state.time.watermark_ms, watermark_ms) {
            (UNLIMITED, UNLIMITED) => return,
            (UNLIMITED, _) => state.reset_watermarks(state.stream_time_ms),
            (_, UNLIMITED) => (watermark_ms, state.time.is_pending) = (state.stream_time_ms, true),
            _ => {}
        }
        if watermark_ms > state.time.watermark_ms {
            (state.time.watermark_ms, state.time.is_pending) = (watermark_ms, true);
        }
    }

    /// Raises the time up to which final results are due without a later record in this task.
    pub(crate) fn raise_final_time(&mut self, final_ms: i64) {
        let time = &mut self.state.time;
        if final_ms > time.final_ms {
            (time.final_ms, time.is_pending) = (final_ms, true);
        }
    }

    /// Whether [`Self::advance`] must run before the next record.
    pub(crate) fn has_pending_results(&self) -> bool {
        self.state.time.is_pending
    }

    /// Passes the watermark through the nodes, each of which emits at most one batch of results.
    pub(crate) fn advance(&mut self, wall_clock_ms: i64) -> Result<(), StreamsError> {
        self.state.wall_clock_ms = wall_clock_ms;
        if self.batch.is_some() {
            return self.advance_batch();
        }
        self.state.advance().map_err(|cause| self.failed(cause))
    }

    /// The records that were counted since the last call.
    pub(crate) fn take_new_counts(&mut self) -> RecordCounts {
        let time = &mut self.state.time;
        time.counts.combine(std::mem::replace(&mut time.reported, time.counts), u64::saturating_sub)
    }
}

impl TaskState {
    fn reset_watermarks(&mut self, watermark_ms: i64) {
        (self.time.watermark_ms, self.time.output_ms) = (watermark_ms, watermark_ms);
        self.nodes.iter_mut().for_each(|node| node.watermark_ms = watermark_ms);
        let stores = self.stores.iter_mut().filter(|store| store.spec.kind.follows_watermark());
        stores.for_each(|store| store.reset_watermark(watermark_ms));
    }

    fn advance(&mut self) -> Result<(), BoxError> {
        self.time.is_pending = false;
        let mut outputs: Vec<i64> = Vec::with_capacity(self.nodes.len());
        for index in 0..self.nodes.len() {
            let before = self.nodes.iter().zip(&outputs).filter(|(earlier, _)| self.feeds(earlier, index));
            let input_ms = before.map(|(_, output_ms)| *output_ms).min().unwrap_or(self.time.watermark_ms);
            outputs.push(self.advance_node(index, input_ms)?);
        }
        self.time.output_ms = self.time.output_ms.max(outputs.into_iter().min().unwrap_or(-1));
        for (index, store) in self.stores.iter_mut().enumerate() {
            let users = self.nodes.iter().filter(|node| node.stores.contains(&index));
            if let Some(lowest_ms) = users.map(|node| node.watermark_ms).min()
                && store.spec.kind.has_windows()
            {
                store.raise_watermark(lowest_ms)?;
            }
        }
        if self.time.is_last && !self.time.is_pending {
            self.reset_watermarks(UNLIMITED);
        }
        Ok(())
    }

    /// Whether the records of `earlier` reach a node, directly or through a store of windows.
    fn feeds(&self, earlier: &TaskNode, node: usize) -> bool {
        let has_windows = |store: &&usize| self.stores.get(**store).is_some_and(|store| store.spec.kind.has_windows());
        let mut stores = self.nodes.get(node).into_iter().flat_map(|node| &node.stores).filter(has_windows);
        earlier.children.contains(&node) || stores.any(|store| earlier.stores.contains(store))
    }

    /// Returns the watermark of the node's output.
    fn advance_node(&mut self, index: usize, input_ms: i64) -> Result<i64, BoxError> {
        let Some(node) = self.nodes.get(index) else { return Ok(input_ms) };
        let mut stores = node.stores.iter().filter_map(|store| self.stores.get(*store));
        if !stores.any(|store| store.spec.kind.follows_watermark()) {
            return Ok(input_ms);
        }
        let (before_ms, input_ms) = (node.watermark_ms, node.watermark_ms.max(input_ms));
        // Cached updates must reach the node before their windows close.
        if self.stores.iter().flat_map(|store| &store.cache).any(|cache| cache.node < index && !cache.is_empty()) {
            self.flush_caches()?;
        }
        self.current = CurrentRecord { timestamp_ms: self.stream_time_ms, ..CurrentRecord::default() };
        let (mut reached_ms, mut delay_ms) = (before_ms, 0);
        self.run(index, |processor, state| {
            delay_ms = processor.delay_ms();
            let emitted_ms = processor.advance(state, index, input_ms)?;
            state.time.is_pending |= emitted_ms < input_ms;
            reached_ms = emitted_ms.max(before_ms);
            Ok(())
        })?;
        self.nodes.get_mut(index).into_iter().for_each(|node| node.watermark_ms = reached_ms);
        Ok(reached_ms.saturating_sub(delay_ms))
    }

    /// The time by which a node would close windows under a watermark.
    pub(crate) fn clock_at(&self, node: usize, watermark_ms: i64) -> i64 {
        self.nodes.get(node).map_or(-1, |node| node.observed_ms.min(watermark_ms))
    }

    /// Advances the clock of a node with final results as if it had seen the records of all partitions.
    pub(crate) fn observe_final_time(&mut self, node: usize, watermark_ms: i64) {
        // An earlier node has more results, which must not be late here.
        if self.time.is_pending {
            return;
        }
        let EventTime { final_ms, settings, .. } = self.time;
        // One record from a wrong clock must not close the current windows of all other partitions.
        let is_future = final_ms > self.wall_clock_ms.saturating_add(settings.future_ms);
        self.observe(node, watermark_ms.min(if is_future { self.wall_clock_ms } else { final_ms }));
    }

    /// Counts the current record as late, once even if it misses several windows.
    pub(crate) fn count_late(&mut self) {
        self.time.counts.late += u64::from(!self.current.is_late);
        self.current.is_late = true;
    }

    /// Counts a record that is left out of a closed window.
    pub(crate) fn drop_late(&mut self) {
        self.count_late();
        self.drop_record("its window has closed");
    }

    /// Counts a record from the future. Returns whether a timestamp advances the partition time and the stream time.
    #[inline]
    pub(super) fn check_timestamp(&mut self, timestamp_ms: i64, is_repartitioned: bool) -> bool {
        let is_future = timestamp_ms > self.wall_clock_ms.saturating_add(self.time.settings.future_ms);
        self.time.counts.future += u64::from(is_future && !is_repartitioned);
        let is_ignored = is_future && self.time.settings.ignores_future;
        if is_ignored && self.stores.iter().any(|store| store.spec.kind.follows_watermark()) {
            (self.time.ignored_ms, self.time.is_last) = (self.time.ignored_ms.max(timestamp_ms), false);
            if self.time.watermark_ms == UNLIMITED {
                self.reset_watermarks(self.stream_time_ms);
            }
        }
        !is_ignored
    }
}
