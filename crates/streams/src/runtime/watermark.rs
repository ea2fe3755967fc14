//! [`Watermarks`]: derives the watermark of each task from committed offsets. It performs no I/O.
//!
//! ```text
//!   source partitions ──tasks──> intermediate topic ──tasks──> ... ──> tasks with windows
//!   time: highest timestamp      time: that of the last mark that its reader has passed
//! ```
//!
//! A task commits an offset after its output has been written. So if end offsets are read *after* the committed offsets
//! of a topic's writers, every later record stems from input beyond these commits. A mark pairs such an end offset with
//! the lowest time among the writers. No record carries a watermark, and the writers need not know about their readers.

mod idle;
pub(super) mod poll;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use ottla_client::{OffsetAndMetadata, TopicPartition};

use super::config::StreamsConfig;
use super::metadata::OffsetTimes;
use crate::event_time::{CommittedTime, UNLIMITED};
use crate::topology::WindowInputs;
use crate::window::millis;
use crate::{Flow, TaskId, Topology};
use idle::{Sample, Silence};

/// The marks that a partition keeps for readers that lag.
const MAX_MARKS: usize = if cfg!(test) { 4 } else { 256 };

/// How far a task has processed a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) offset: i64,
    /// The highest timestamp before the offset, or -1.
    pub(crate) partition_ms: i64,
    /// The offset of the last record with a usable timestamp, if the task reports it.
    pub(crate) timed_offset: Option<i64>,
    pub(crate) task: CommittedTime,
}

impl Position {
    fn of(committed: &OffsetAndMetadata) -> Self {
        let OffsetTimes { partition_ms, timed_offset, task, .. } =
            OffsetTimes::read(&committed.metadata).unwrap_or_default();
        Self { offset: committed.offset, partition_ms, timed_offset, task }
    }
}

impl Default for Position {
    fn default() -> Self {
        Self { offset: 0, partition_ms: -1, timed_offset: None, task: CommittedTime::default() }
    }
}

pub(crate) type Positions = BTreeMap<TopicPartition, Position>;

/// The writers of a partition had all reached `time_ms` before it ended at `offset`.
#[derive(Debug, Clone, Copy)]
struct Mark {
    offset: i64,
    time_ms: i64,
}

/// A time, and the partition that keeps it from advancing. An idle partition is never named.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Held {
    time_ms: i64,
    by: Option<TopicPartition>,
}

fn lowest(times: impl Iterator<Item = Held>) -> Option<Held> {
    times.min_by_key(|held| (held.time_ms, held.by.is_none()))
}

#[derive(Debug, Default)]
pub(crate) struct Watermarks {
    group: String,
    is_enabled: bool,
    ignores_future: bool,
    idle_ms: i64,
    windows: BTreeMap<i32, WindowInputs>,
    own_flows: Vec<Flow>,
    /// The intermediate topics before the windows, with their writers. Each follows those that its writers read.
    stages: Vec<(String, Vec<Flow>)>,
    partitions: BTreeMap<String, i32>,
    committed: BTreeMap<String, Positions>,
    /// By group.
    silences: BTreeMap<String, BTreeMap<TopicPartition, Silence>>,
    all_are_idle: bool,
    /// A partition whose end offset is unknown.
    offline: Option<TopicPartition>,
    marks: BTreeMap<TopicPartition, VecDeque<Mark>>,
    /// The lowest time among the writers of each intermediate topic.
    written: BTreeMap<String, Held>,
    /// For each sub-topology with final results, the highest timestamp among the topics that feed them.
    highest: BTreeMap<i32, i64>,
}

impl Watermarks {
    pub(crate) fn new(topology: &Topology, config: &StreamsConfig) -> Self {
        let mut watermarks = Self {
            group: config.application_id.clone(),
            is_enabled: config.watermark_enable,
            ignores_future: config.watermark_future_ignore && !config.prefers_stream_time,
            idle_ms: millis(config.watermark_idle),
            windows: topology.window_inputs(&config.application_id),
            own_flows: topology.flows(&config.application_id),
            ..Self::default()
        };
        if !config.closes_across_partitions {
            watermarks.windows.values_mut().for_each(|inputs| inputs.finals.clear());
        }
        watermarks.set_upstream(&[]);
        watermarks
    }

    pub(crate) fn has_windows(&self) -> bool {
        !self.windows.is_empty()
    }

    /// Sets the flows of other applications that write the source topics, directly or indirectly.
    pub(crate) fn set_upstream(&mut self, upstream: &[Flow]) {
        let flows = Vec::from_iter(self.own_flows.iter().chain(upstream));
        let mut wanted = BTreeSet::from_iter(self.windows.values().flat_map(|inputs| &inputs.topics));
        let mut writers = BTreeMap::<&String, Vec<&Flow>>::new();
        while let Some(topic) = wanted.pop_first() {
            let found = Vec::from_iter(flows.iter().copied().filter(|flow| flow.output == *topic));
            if !found.is_empty() && !writers.contains_key(topic) {
                wanted.extend(found.iter().flat_map(|flow| &flow.inputs));
                writers.insert(topic, found);
            }
        }
        let mut stages = Vec::new();
        while !writers.is_empty() {
            let is_ready =
                |flows: &[&Flow]| flows.iter().flat_map(|flow| &flow.inputs).all(|t| !writers.contains_key(t));
            match writers.iter().find(|(_, flows)| is_ready(flows)).map(|(topic, _)| *topic) {
                Some(topic) => {
                    stages.push((topic.clone(), writers.remove(topic).into_iter().flatten().cloned().collect()));
                }
                // A cycle would wait for itself, so one of its topics counts as a source.
                None => drop(topic_in_cycle(&writers).and_then(|topic| writers.remove(topic))),
            }
        }
        self.marks.retain(|tp, _| stages.iter().any(|(topic, _)| **topic == *tp.topic));
        self.written.retain(|name, _| stages.iter().any(|(topic, _)| topic == name));
        self.stages = stages;
    }

    /// The groups whose offsets are needed, each with a topic that it reads.
    pub(crate) fn readers(&self) -> BTreeSet<(String, String)> {
        let own = self.windows.values().map(|inputs| (&self.group, &inputs.topics));
        let writers = self.stages.iter().flat_map(|(_, flows)| flows).map(|flow| (&flow.group, &flow.inputs));
        let all = own.chain(writers);
        all.flat_map(|(group, topics)| topics.iter().map(|topic| (group.clone(), topic.clone()))).collect()
    }

    /// Sets the number of partitions of each topic.
    pub(crate) fn set_partitions(&mut self, partitions: BTreeMap<String, i32>) {
        self.partitions = partitions;
    }

    pub(crate) fn partitions_of(&self, topic: &str) -> impl Iterator<Item = TopicPartition> + use<> {
        let first = TopicPartition::new(topic, 0);
        let count = self.partitions.get(topic).copied().unwrap_or(0);
        (0..count).map(move |partition| TopicPartition { partition, ..first.clone() })
    }

    fn writers(&self, topic: &str) -> Option<&[Flow]> {
        self.stages.iter().find(|(name, _)| name == topic).map(|(_, flows)| &**flows)
    }

    /// Whether each partition of the topics has the records of one source partition, in their order.
    fn is_ordered(&self, topics: &BTreeSet<String>) -> bool {
        let has_one_partition = |topic: &String| self.partitions.get(topic) == Some(&1);
        topics.len() == 1
            && topics.first().and_then(|topic| self.writers(topic)).is_none_or(|flows| match flows {
                [flow] if !flow.is_delayed && !flow.is_shared => {
                    flow.inputs.iter().all(has_one_partition) && self.is_ordered(&flow.inputs)
                }
                _ => false,
            })
    }

    /// The inputs of a sub-topology, unless the stream time of its tasks is as good as a watermark.
    fn limited(&self, subtopology: i32) -> Option<&BTreeSet<String>> {
        let WindowInputs { topics, has_outer_join, .. } = self.windows.get(&subtopology).filter(|_| self.is_enabled)?;
        (*has_outer_join || self.ignores_future || !self.is_ordered(topics)).then_some(topics)
    }

    /// Whether any task keeps windows open until its watermark has passed them.
    pub(crate) fn limits_windows(&self) -> bool {
        self.windows.keys().any(|subtopology| self.limited(*subtopology).is_some())
    }

    /// Whether any task needs a watermark, either as a limit or to emit final results.
    pub(crate) fn is_needed(&self) -> bool {
        self.limits_windows() || self.is_enabled && self.windows.values().any(|inputs| !inputs.finals.is_empty())
    }

    /// Whether a watermark waits for an offline partition.
    fn is_held_offline(&self) -> bool {
        self.offline.is_some() && self.is_needed()
    }

    /// Applies the committed offsets of the [`readers`](Self::readers), and end offsets that were read after them.
    /// A partition without an end offset is offline: it gets no new mark, and is not idle.
    pub(crate) fn update(
        &mut self,
        committed: BTreeMap<String, Positions>,
        ends: &BTreeMap<TopicPartition, i64>,
        monotonic_ms: i64,
    ) {
        self.committed = committed;
        let highest = |inputs: &WindowInputs| inputs.finals.iter().map(|topics| self.highest_time(topics)).min();
        self.highest = self.windows.iter().filter_map(|(id, inputs)| Some((*id, highest(inputs)?))).collect();
        let readers = self.readers();
        let mut partitions = readers.iter().flat_map(|(_, topic)| self.partitions_of(topic));
        self.offline = partitions.find(|tp| !ends.contains_key(tp));
        self.update_sources(&readers, ends, monotonic_ms);
        for (topic, flows) in self.stages.clone() {
            let Some(written) = lowest(flows.iter().map(|flow| self.output_time(flow))) else { continue };
            for tp in self.partitions_of(&topic) {
                let groups = readers.iter().filter(|(_, read)| *read == topic);
                let slowest = groups.map(|(group, _)| self.position(group, &tp).offset).min().unwrap_or(0);
                if let Some(&offset) = ends.get(&tp) {
                    add_mark(self.marks.entry(tp).or_default(), Mark { offset, time_ms: written.time_ms }, slowest);
                }
            }
            self.written.insert(topic, written);
        }
    }

    fn update_sources(
        &mut self,
        readers: &BTreeSet<(String, String)>,
        ends: &BTreeMap<TopicPartition, i64>,
        monotonic_ms: i64,
    ) {
        let all = readers.iter().flat_map(|(group, topic)| self.partitions_of(topic).map(move |tp| (group, tp)));
        let all = Vec::from_iter(all.map(|(group, tp)| (group, self.position(group, &tp), tp)));
        // Intermediate topics count because other producers can write to them while their writers are idle.
        let highest_ms = all.iter().map(|(_, position, _)| position.partition_ms).max().unwrap_or(-1);
        let (before, mut all_are_idle) = (std::mem::take(&mut self.silences), true);
        for (group, position, tp) in all {
            let Some(&end_offset) = ends.get(&tp).filter(|_| self.is_source(&tp.topic)) else { continue };
            let now = Sample { end_offset, monotonic_ms, highest_ms };
            let known = before.get(group).and_then(|known| known.get(&tp));
            let mut silence = known.copied().unwrap_or(Silence::new(position, now));
            silence.update(position, now, self.idle_ms);
            all_are_idle &= silence.adopted_ms(position).is_some();
            self.silences.entry(group.clone()).or_default().insert(tp, silence);
        }
        // A bulk load after a pause does not reach all partitions at the same moment.
        if std::mem::replace(&mut self.all_are_idle, all_are_idle) && !all_are_idle {
            self.silences.values_mut().flat_map(BTreeMap::values_mut).for_each(|silence| silence.restart(monotonic_ms));
        }
    }

    /// To be called if the offsets cannot be read, because any partition may be offline.
    pub(crate) fn restart_idle_times(&mut self) {
        self.silences.clear();
    }

    fn is_source(&self, topic: &str) -> bool {
        self.writers(topic).is_none_or(|flows| flows.iter().any(|flow| flow.is_shared))
    }

    fn position(&self, group: &str, tp: &TopicPartition) -> Position {
        self.committed.get(group).and_then(|positions| positions.get(tp)).copied().unwrap_or_default()
    }

    /// The time that a reader has reached at a position.
    fn time_at(&self, group: &str, tp: &TopicPartition, position: Position) -> Held {
        let own = self.is_source(&tp.topic).then(|| self.source_time(group, tp, position));
        let marked = self.writers(&tp.topic).map(|_| self.marked_time(tp, position));
        lowest(marked.into_iter().chain(own)).unwrap_or(Held { time_ms: -1, by: None })
    }

    fn source_time(&self, group: &str, tp: &TopicPartition, position: Position) -> Held {
        let silence = self.silences.get(group).and_then(|partitions| partitions.get(tp));
        match silence.and_then(|silence| silence.adopted_ms(position)) {
            Some(time_ms) => Held { time_ms, by: None },
            None => Held { time_ms: position.partition_ms, by: Some(tp.clone()) },
        }
    }

    fn marked_time(&self, tp: &TopicPartition, position: Position) -> Held {
        let passed = self.marks.get(tp).into_iter().flatten().take_while(|mark| mark.offset <= position.offset);
        let time_ms = passed.last().map_or(-1, |mark| mark.time_ms);
        match self.written.get(&*tp.topic).filter(|written| written.time_ms <= time_ms) {
            Some(written) => Held { time_ms, by: written.by.clone() },
            None => Held { time_ms, by: Some(tp.clone()) },
        }
    }

    /// The lowest committed time among the tasks of a flow.
    fn output_time(&self, flow: &Flow) -> Held {
        let times = flow.inputs.iter().flat_map(|topic| self.partitions_of(topic)).map(|tp| {
            let position = self.position(&flow.group, &tp);
            let input = self.time_at(&flow.group, &tp, position);
            (position.task.output_ms.filter(|_| flow.is_delayed).unwrap_or(UNLIMITED), input)
        });
        let (outputs, inputs): (Vec<i64>, Vec<Held>) = times.unzip();
        let is_known = flow.inputs.iter().all(|topic| self.partitions.contains_key(topic));
        let Some(input) = lowest(inputs.into_iter()).filter(|_| is_known) else {
            return Held { time_ms: -1, by: Some(TopicPartition::new(flow.output.as_str(), 0)) };
        };
        Held { time_ms: outputs.into_iter().fold(input.time_ms, i64::min), ..input }
    }

    /// The watermark of a task at its current positions.
    pub(crate) fn of_task<'p>(
        &self,
        id: TaskId,
        positions: impl Iterator<Item = (&'p TopicPartition, Position)>,
    ) -> i64 {
        self.limited(id.subtopology).and_then(|topics| self.lowest_time(topics, positions)).unwrap_or(UNLIMITED)
    }

    /// The time up to which a task emits final results even if it has no later record itself, or -1.
    ///
    /// An idle partition adopts the time of any input. Only the topics that feed the windows may close them.
    pub(crate) fn final_time<'p>(
        &self,
        id: TaskId,
        positions: impl Iterator<Item = (&'p TopicPartition, Position)>,
    ) -> i64 {
        let Some(inputs) = self.windows.get(&id.subtopology).filter(|_| self.is_enabled) else { return -1 };
        let Some(highest_ms) = self.highest.get(&id.subtopology) else { return -1 };
        self.lowest_time(&inputs.topics, positions).map_or(-1, |time_ms| time_ms.min(*highest_ms))
    }

    /// The highest committed timestamp in some topics and in all that precede them.
    fn highest_time(&self, topics: &BTreeSet<String>) -> i64 {
        let (mut highest_ms, mut visited) = (-1, BTreeSet::new());
        let mut pending = Vec::from_iter(topics.iter().map(|topic| (self.group.as_str(), topic)));
        while let Some((group, topic)) = pending.pop() {
            if visited.insert((group, topic)) {
                let times = self.partitions_of(topic).map(|tp| self.position(group, &tp).partition_ms);
                highest_ms = times.fold(highest_ms, i64::max);
                let flows = self.writers(topic).into_iter().flatten();
                pending.extend(flows.flat_map(|flow| flow.inputs.iter().map(|input| (flow.group.as_str(), input))));
            }
        }
        highest_ms
    }

    /// The lowest time that a task has reached in some topics.
    fn lowest_time<'p>(
        &self,
        topics: &BTreeSet<String>,
        positions: impl Iterator<Item = (&'p TopicPartition, Position)>,
    ) -> Option<i64> {
        let inputs = positions.filter(|(tp, _)| topics.contains(&*tp.topic));
        let times = inputs.map(|(tp, position)| self.time_at(&self.group, tp, position).time_ms);
        times.min().map(|time_ms| time_ms.min(UNLIMITED - 1))
    }

    /// The watermark by which the stores of an active task have expired their rows, as of its last commit.
    pub(crate) fn of_standby<'p>(&self, sources: impl Iterator<Item = &'p TopicPartition>) -> i64 {
        let positions = sources.map(|tp| self.position(&self.group, tp));
        positions.map(|position| position.task.output_ms.unwrap_or(position.partition_ms)).max().unwrap_or(-1)
    }

    /// The lowest committed watermark of the application's tasks, and the partition that holds it back.
    pub(crate) fn status(&self) -> (Option<i64>, Option<TopicPartition>) {
        let topics = self.windows.keys().filter_map(|subtopology| self.limited(*subtopology)).flatten();
        let inputs = topics.flat_map(|topic| self.partitions_of(topic)).map(|tp| (self.position(&self.group, &tp), tp));
        let inputs = Vec::from_iter(inputs);
        let watermark_ms = inputs.iter().map(|(position, _)| position.task.watermark_ms.unwrap_or(-1)).min();
        let held = lowest(inputs.iter().map(|(position, tp)| self.time_at(&self.group, tp, *position)));
        (watermark_ms.filter(|time_ms| *time_ms >= 0), held.and_then(|held| self.offline.clone().or(held.by)))
    }
}

/// Finds a topic on a cycle, given that a writer of each topic reads one of the topics.
fn topic_in_cycle<'f>(writers: &BTreeMap<&'f String, Vec<&'f Flow>>) -> Option<&'f String> {
    let input_of = |topic: &&String| {
        writers.get(topic)?.iter().flat_map(|flow| &flow.inputs).find(|input| writers.contains_key(input))
    };
    std::iter::successors(writers.keys().next().copied(), input_of).nth(writers.len())
}

/// `slowest` is the lowest offset that a reader of the partition has committed.
fn add_mark(marks: &mut VecDeque<Mark>, new: Mark, slowest: i64) {
    // The end offset decreases if the topic was recreated or truncated.
    marks.retain(|mark| mark.offset <= new.offset);
    if marks.back().is_none_or(|last| last.time_ms < new.time_ms) {
        marks.push_back(new);
    }
    while marks.get(1).is_some_and(|next| next.offset <= slowest) {
        marks.pop_front();
    }
    if marks.len() > MAX_MARKS {
        // Keeping the marks evenly spaced lets a reader advance whatever its lag is.
        let gaps = marks.iter().zip(marks.iter().skip(2)).map(|(before, after)| after.offset - before.offset);
        marks.remove(gaps.zip(1..).min().map_or(1, |(_, index)| index));
    }
}
