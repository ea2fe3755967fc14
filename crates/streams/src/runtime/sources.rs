//! The source partitions of a task: how many records wait in its queues, and which offsets are committed.
//!
//! A partition without records can get some that are older than those of the others. The task waits for them as
//! `max.task.idle.ms` says:
//!
//! ```text
//!   no record waits ──lag unknown or above 0──> wait for the fetch
//!                   ──lag 0──> wait for max.task.idle.ms, then process the others
//! ```

use std::collections::BTreeMap;

use ottla_client::cluster::ClusterView;
use ottla_client::{Cluster, Consumer, Error, OffsetAndMetadata, TopicPartition};
use ottla_env::time;
use ottla_protocol::Uuid;

use super::config::{StreamsConfig, TaskIdle};
use super::error::RuntimeError;
use crate::AutoOffsetReset;

#[derive(Debug, Default)]
struct Source {
    /// Number of records in the queue of the task.
    queued: usize,
    /// The offset after the last processed record; `None` before the first one.
    next: Option<i64>,
    /// When the partition was first seen empty on the broker too.
    idle_since_ms: Option<i64>,
    /// The cluster ID and the topic ID to which `next` belongs.
    identity: Option<(String, Uuid)>,
    /// Number of queued records from a previous topic with the same name.
    outdated: usize,
    /// The committed offset at which the task began.
    initial: Option<OffsetAndMetadata>,
    /// Whether a coordinator that accepts writes has confirmed `initial`.
    is_confirmed: bool,
    /// The last committed offset.
    committed: Option<i64>,
    /// The number of partitions that the topic had at the first start of the application, if that matters.
    initial_partitions: Option<i32>,
}

impl Source {
    fn begin(&mut self, committed: Option<&OffsetAndMetadata>) {
        self.next = committed.map(|at| at.offset);
        self.committed = self.next;
        (self.initial, self.is_confirmed) = (committed.cloned(), false);
    }
}

/// The source partitions of a task, with the records that wait and the offsets that are committed.
#[derive(Debug)]
pub(crate) struct Sources {
    partitions: BTreeMap<TopicPartition, Source>,
    idle: TaskIdle,
    /// Why the first record cannot be read, and the time of the next attempt on the monotonic clock.
    pub(crate) blocked: Option<(String, i64)>,
    pub(crate) hold: Hold,
}

/// Whether a task must write nothing for now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hold {
    None,
    /// It is held, and the next commit flushes its caches.
    New,
    /// It is held, and has done nothing since a commit.
    Flushed,
}

/// What a task can do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// It can process a record.
    Ready,
    /// It has none, or one of another partition may be older. The next fetch tells.
    Waiting,
    /// As [`Self::Waiting`], until this time in milliseconds of the monotonic clock.
    WaitingUntil(i64),
}

impl Sources {
    pub(crate) fn new(partitions: impl IntoIterator<Item = TopicPartition>, idle: TaskIdle) -> Self {
        let partitions = partitions.into_iter().map(|tp| (tp, Source::default())).collect();
        Self { partitions, idle, blocked: None, hold: Hold::None }
    }

    pub(crate) fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.keys()
    }

    /// Whether the task reads a partition.
    pub(crate) fn has(&self, tp: &TopicPartition) -> bool {
        self.partitions.contains_key(tp)
    }

    /// Sets the offsets at which the task begins.
    pub(crate) fn begin(&mut self, committed: &BTreeMap<TopicPartition, OffsetAndMetadata>) {
        for (tp, source) in &mut self.partitions {
            source.begin(committed.get(tp));
        }
    }

    /// Adds a partition with its committed offset.
    pub(crate) fn add(&mut self, tp: TopicPartition, committed: Option<&OffsetAndMetadata>) {
        self.partitions.entry(tp).or_default().begin(committed);
    }

    pub(crate) fn initial_partitions(&self, tp: &TopicPartition) -> Option<i32> {
        self.partitions.get(tp)?.initial_partitions
    }

    pub(crate) fn set_initial_partitions(&mut self, tp: &TopicPartition, count: Option<i32>) {
        self.partitions.get_mut(tp).into_iter().for_each(|source| source.initial_partitions = count);
    }

    pub(crate) fn record_commit(&mut self, offsets: &BTreeMap<TopicPartition, OffsetAndMetadata>) {
        for (tp, source) in &mut self.partitions {
            source.committed = offsets.get(tp).map(|at| at.offset).or(source.committed);
        }
    }

    /// Whether a commit would change an offset.
    pub(crate) fn has_moved(&self, position: impl Fn(&TopicPartition) -> Option<i64>) -> bool {
        let committed = |tp| self.partitions.get(tp).and_then(|source| source.committed);
        self.offsets(position).any(|(tp, offset)| committed(tp) != Some(offset))
    }

    /// The committed offset, or -1, of each partition that may have records beyond it.
    pub(crate) fn unfinished(
        &self,
        lag: impl Fn(&TopicPartition) -> Option<i64>,
    ) -> impl Iterator<Item = (TopicPartition, i64)> {
        let all = self.partitions.iter();
        let some =
            all.filter(move |(tp, source)| source.queued > 0 || source.next > source.committed || lag(tp) != Some(0));
        some.map(|(tp, source)| (tp.clone(), source.committed.unwrap_or(-1)))
    }

    /// The partitions whose initial offsets may have come from a replaced coordinator.
    pub(crate) fn unconfirmed(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.iter().filter(|(_, source)| !source.is_confirmed).map(|(tp, _)| tp)
    }

    /// Compares the initial offsets of the unconfirmed partitions with the `current` ones. Returns whether all match.
    pub(crate) fn confirm(&mut self, current: &BTreeMap<TopicPartition, OffsetAndMetadata>) -> bool {
        self.partitions.iter_mut().all(|(tp, source)| {
            source.is_confirmed |= source.initial.as_ref() == current.get(tp);
            source.is_confirmed
        })
    }

    /// The offsets at which the task goes on; `None` where nothing is committed.
    pub(crate) fn positions(&self) -> impl Iterator<Item = (&TopicPartition, Option<i64>)> {
        self.partitions.iter().map(|(tp, source)| (tp, source.next))
    }

    /// Applies the topic IDs with which the consumer reads. To be called before its records are queued.
    pub(crate) fn identify<'a>(&mut self, identity: impl Fn(&TopicPartition) -> Option<(&'a str, Uuid)>) {
        for (tp, source) in &mut self.partitions {
            let is_new = |(_, id): &(&str, Uuid)| source.identity.as_ref().is_none_or(|(_, known)| known != id);
            let Some((cluster_id, topic_id)) = identity(tp).filter(is_new) else { continue };
            if source.identity.replace((cluster_id.to_owned(), topic_id)).is_some_and(|(old, _)| old == cluster_id) {
                (source.next, source.outdated) = (Some(0), source.queued);
                source.initial_partitions = source.initial_partitions.map(|_| 0);
            }
        }
    }

    /// Applies the topic IDs in metadata that was read before the committed offsets.
    pub(crate) fn identify_by(&mut self, view: &ClusterView) {
        let id = |tp: &TopicPartition| view.topic(&tp.topic).map(|topic| topic.id).filter(|id| !id.is_zero());
        for (tp, source) in self.partitions.iter_mut().filter(|(_, source)| source.identity.is_none()) {
            source.identity = view.cluster_id.clone().zip(id(tp));
        }
    }

    /// The cluster ID and the topic ID to which the position in a partition belongs.
    pub(crate) fn identity(&self, tp: &TopicPartition) -> Option<&(String, Uuid)> {
        self.partitions.get(tp)?.identity.as_ref()
    }

    /// Records were put into a queue.
    pub(crate) fn queued(&mut self, tp: &TopicPartition, count: usize) {
        if let Some(source) = self.partitions.get_mut(tp) {
            (source.queued, source.idle_since_ms) = (source.queued + count, None);
        }
    }

    /// The record at an offset was processed. Returns how many records of its partition wait.
    pub(crate) fn processed(&mut self, tp: &TopicPartition, offset: i64) -> usize {
        let Some(source) = self.partitions.get_mut(tp) else { return 0 };
        self.blocked = None;
        source.queued = source.queued.saturating_sub(1);
        match source.outdated.checked_sub(1) {
            Some(left) => source.outdated = left,
            None => source.next = Some(offset + 1),
        }
        source.queued
    }

    /// The partitions with the number of their records that wait.
    pub(crate) fn lengths(&self) -> impl Iterator<Item = (&TopicPartition, usize)> {
        self.partitions.iter().map(|(tp, source)| (tp, source.queued))
    }

    /// As [`Self::lengths`], but any record fills the queue of a held task.
    pub(crate) fn fill_levels(&self) -> impl Iterator<Item = (&TopicPartition, usize)> {
        self.lengths().map(|(tp, length)| (tp, if length > 0 && self.hold != Hold::None { usize::MAX } else { length }))
    }

    /// Returns whether the task may process a record. `lag` is the number of records that the broker has and the
    /// consumer has not returned; `None` while it is unknown.
    pub(crate) fn readiness(&mut self, now_ms: i64, lag: impl Fn(&TopicPartition) -> Option<i64>) -> Readiness {
        if self.hold != Hold::None || self.partitions.values().all(|source| source.queued == 0) {
            return Readiness::Waiting;
        }
        if let Some((_, retry_ms)) = self.blocked.as_ref().filter(|(_, retry_ms)| *retry_ms > now_ms) {
            return Readiness::WaitingUntil(*retry_ms);
        }
        let TaskIdle::For(idle) = self.idle else { return Readiness::Ready };
        let idle_ms = i64::try_from(idle.as_millis()).unwrap_or(i64::MAX);
        let mut until_ms = now_ms;
        for (tp, source) in self.partitions.iter_mut().filter(|(_, source)| source.queued == 0) {
            if lag(tp) != Some(0) {
                source.idle_since_ms = None;
                return Readiness::Waiting;
            }
            let since_ms = *source.idle_since_ms.get_or_insert(now_ms);
            until_ms = until_ms.max(since_ms.saturating_add(idle_ms));
        }
        if until_ms > now_ms { Readiness::WaitingUntil(until_ms) } else { Readiness::Ready }
    }

    /// The offsets to commit. Where no record waits this is the `position` of the consumer, which has passed the
    /// markers of transactions too.
    ///
    /// Offsets that have not changed are among them: by the offsets of a transaction the coordinator notices a member
    /// that has lost its tasks, also if that member has only called punctuations.
    pub(crate) fn offsets(
        &self,
        position: impl Fn(&TopicPartition) -> Option<i64>,
    ) -> impl Iterator<Item = (&TopicPartition, i64)> {
        self.partitions.iter().filter_map(move |(tp, source)| {
            let position = position(tp).filter(|_| source.queued == 0);
            Some((tp, position.or(source.next)?))
        })
    }
}

/// The consumer with which tasks read their sources.
pub(crate) fn source_consumer(config: &StreamsConfig, cluster: &Cluster) -> Result<Consumer, RuntimeError> {
    let consumer = Consumer::with_cluster(config.main_consumer()?, cluster.clone());
    Ok(consumer.with_fetch_memory(config.state_budget.input()).with_deletion_code("input_deleted"))
}

/// Moves a consumer to where a source begins of which no offset is committed.
pub(crate) fn seek_to_reset(
    consumer: &mut Consumer,
    tp: &TopicPartition,
    reset: Option<&AutoOffsetReset>,
) -> Result<(), RuntimeError> {
    match reset {
        // As auto.offset.reset of the consumer says.
        None => {}
        Some(AutoOffsetReset::Earliest) => consumer.seek_to_beginning(tp)?,
        Some(AutoOffsetReset::Latest) => consumer.seek_to_end(tp)?,
        Some(AutoOffsetReset::ByDuration(age)) => {
            let age_ms = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
            consumer.seek_to_timestamp(tp, time::wall_clock_ms().saturating_sub(age_ms))?;
        }
        Some(AutoOffsetReset::None) => {
            let (topic, partition) = (tp.topic.to_string(), tp.partition);
            return Err(Error::NoOffset { topic, partition, offset: -1 }.into());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn tp(partition: i32) -> TopicPartition {
        TopicPartition::new("t", partition)
    }

    /// One record of the first partition waits.
    fn sources(idle: TaskIdle) -> Sources {
        let mut sources = Sources::new([tp(0), tp(1)], idle);
        sources.queued(&tp(0), 1);
        sources
    }

    #[test]
    fn queued_records_of_a_deleted_topic_do_not_advance_the_offset_of_its_successor() {
        // A copy of the topic in another cluster has the same offsets.
        for (cluster, expected) in [("a", 0), ("b", 71)] {
            let mut sources = sources(TaskIdle::For(Duration::ZERO));
            let offset = |sources: &Sources| sources.offsets(|_| None).next().map(|(_, offset)| offset);
            sources.identify(|_| Some(("a", Uuid::default())));
            sources.identify(|_| Some((cluster, Uuid([1; 16]))));
            sources.queued(&tp(0), 2);
            sources.processed(&tp(0), 70);
            assert_eq!(offset(&sources), Some(expected));
            sources.processed(&tp(0), expected);
            assert_eq!(offset(&sources), Some(expected + 1));
        }
    }

    #[test]
    fn a_task_waits_for_records_that_the_broker_has() {
        let mut sources = sources(TaskIdle::For(Duration::ZERO));
        assert_eq!(sources.readiness(0, |_| None), Readiness::Waiting, "not fetched yet");
        assert_eq!(sources.readiness(0, |_| Some(3)), Readiness::Waiting);
        assert_eq!(sources.readiness(0, |_| Some(0)), Readiness::Ready);
        sources.queued(&tp(1), 1);
        assert_eq!(sources.readiness(0, |_| None), Readiness::Ready, "every partition has one");
    }

    #[test]
    fn an_idle_time_begins_when_the_partition_is_empty_on_the_broker() {
        let mut sources = sources(TaskIdle::For(Duration::from_millis(10)));
        assert_eq!(sources.readiness(100, |_| Some(0)), Readiness::WaitingUntil(110));
        assert_eq!(sources.readiness(105, |_| Some(2)), Readiness::Waiting, "new records begin it again");
        assert_eq!(sources.readiness(106, |_| Some(0)), Readiness::WaitingUntil(116));
        assert_eq!(sources.readiness(116, |_| Some(0)), Readiness::Ready);
        let mut disabled = self::sources(TaskIdle::Disabled);
        assert_eq!(disabled.readiness(0, |_| None), Readiness::Ready);
        disabled.processed(&tp(0), 0);
        assert_eq!(disabled.readiness(0, |_| None), Readiness::Waiting);
    }

    #[test]
    fn a_commit_covers_only_processed_records() {
        let mut sources = sources(TaskIdle::Disabled);
        sources.begin(&BTreeMap::from([(tp(0), OffsetAndMetadata::new(5))]));
        // That at offset 5 waits since the beginning.
        sources.queued(&tp(0), 1);
        let offsets = |sources: &Sources, position| -> Vec<i64> {
            sources.offsets(|_| Some(position)).map(|(_, offset)| offset).collect()
        };
        assert_eq!(offsets(&sources, 7), [5, 7], "two records of the first one wait");
        sources.processed(&tp(0), 5);
        assert_eq!(offsets(&sources, 7), [6, 7]);
        sources.processed(&tp(0), 6);
        assert_eq!(offsets(&sources, 8), [8, 8], "offset 7 is the marker of a transaction");
        assert_eq!(offsets(&sources, 8), [8, 8], "a transaction without new records has offsets, too");
    }
}
