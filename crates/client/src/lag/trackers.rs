//! [`Trackers`]: derives rates and stalls from successive samples of the offsets of groups. Pure.
//!
//! Committed offsets advance in steps, every few seconds or minutes. Rates are therefore measured from one commit to
//! another, and a stall is judged against the group's own commit interval.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ottla_protocol::group_progress::{Backlog, MAX_NAMED, Rates, TopicProgress};

use super::Lag;
use super::partition_tracker::PartitionTracker;
use crate::TopicPartition;

/// The shortest wait for a commit that counts as a stall. Sink connectors commit every 60 s by default.
pub const STALL_MS: i64 = 90_000;
/// How much older than its commit interval the unread records of a group that is up to date may be.
pub const ALLOWANCE_MS: i64 = 30_000;
/// The commit interval of a group until its own is known.
const ASSUMED_INTERVAL_MS: i64 = 45_000;
/// The longest wait that counts as a commit interval.
const MAX_INTERVAL_MS: i64 = 600_000;
/// Rates cover at least this period, once there are enough samples.
pub(super) const RATE_PERIOD_MS: i64 = 60_000;
/// A sample that follows another one sooner is ignored.
const MIN_SAMPLE_INTERVAL_MS: i64 = 8_000;
/// How long a partition without samples suspends the rates of its topic. Then it is forgotten.
const MISSING_MS: i64 = 120_000;
/// Most pairs of a group and a topic.
const MAX_TRACKED: usize = 20_000;

/// A partition in which a group has a committed offset.
#[derive(Debug, Clone)]
pub struct Sample {
    /// The partition.
    pub partition: TopicPartition,
    /// The committed offset.
    pub committed: i64,
    /// The high watermark.
    pub end: i64,
    /// Unread records.
    pub lag: i64,
    /// Age of the first unread record.
    pub lag_ms: Option<i64>,
    /// Offsets that an open transaction holds back, if there are no other unread records.
    pub held_back: i64,
    /// Whether records were deleted before the group read them.
    pub has_lost_records: bool,
}

impl Sample {
    /// `start` is the log start offset, and `lag` that of a reader of committed records.
    #[must_use]
    pub fn new(
        partition: TopicPartition,
        committed: i64,
        (start, end): (i64, i64),
        lag: &Lag,
        lag_ms: Option<i64>,
    ) -> Self {
        // A single offset can be a transaction marker, which a group need not commit.
        let has_lost_records = start - committed > i64::from(lag.records == 0);
        let sample = Self { partition, committed, end, lag: lag.records, lag_ms, held_back: 0, has_lost_records };
        match lag.open_transaction_offset {
            // The group reads uncommitted records.
            Some(open) if committed > open && end - committed > 1 => {
                Self { lag: end - committed, lag_ms: None, ..sample }
            }
            Some(open) if committed <= open && lag.records == 0 => Self { held_back: end - open, ..sample },
            _ => sample,
        }
    }

    /// Removes the age if the first unread record has a timestamp in the future, which makes it look new.
    #[must_use]
    pub fn without_future_age(self, lag: &Lag, wall_clock_ms: i64) -> Self {
        let is_future = lag.first.is_some_and(|first| first.timestamp_ms > wall_clock_ms + ALLOWANCE_MS);
        Self { lag_ms: self.lag_ms.filter(|_| !is_future), ..self }
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.lag > 0 || self.held_back > 0
    }
}

/// The recent progress of groups, by group and topic.
#[derive(Debug, Default)]
pub struct Trackers(BTreeMap<(Arc<str>, Arc<str>), Tracker>);

impl Trackers {
    /// Adds the samples of a group, which are ordered by topic. The time is monotonic.
    pub fn add(&mut self, group: &Arc<str>, has_members: bool, samples: &[Sample], now_ms: i64) {
        for (topic, samples) in by_topic(samples) {
            let key = (Arc::clone(group), Arc::clone(topic));
            if let Some(tracker) = self.0.get_mut(&key) {
                tracker.add(has_members, samples, now_ms);
            } else if self.0.len() < MAX_TRACKED {
                self.0.insert(key, Tracker::new(has_members, samples, now_ms));
            }
        }
    }

    /// Forgets the topics of groups whose last sample is older.
    pub fn forget_before(&mut self, at_ms: i64) {
        self.0.retain(|_, tracker| tracker.latest.at_ms >= at_ms);
    }

    /// The state of a group in its last samples, which are ordered by topic, with what earlier samples add.
    #[must_use]
    pub fn progress(&self, group: &Arc<str>, samples: &[Sample]) -> Vec<TopicProgress> {
        let tracker = |topic: &Arc<str>| self.0.get(&(Arc::clone(group), Arc::clone(topic)));
        let is_busy = by_topic(samples).filter_map(|(topic, _)| tracker(topic)).any(Tracker::is_busy);
        let of_topic = |(topic, samples): (&Arc<str>, &[Sample])| {
            let mut progress = TopicProgress {
                is_busy,
                topic: topic.to_string(),
                lag: samples.iter().map(|sample| sample.lag).sum(),
                lag_ms: samples.iter().try_fold(0, |oldest: i64, sample| Some(oldest.max(sample.lag_ms?))),
                committed: samples.iter().fold(0, |sum, sample| sum.wrapping_add(sample.committed)),
                held_back: samples.iter().map(|sample| sample.held_back).sum(),
                lagging_partitions: samples.iter().filter(|sample| sample.is_waiting()).count() as i64,
                is_beyond_end: samples.iter().any(|sample| sample.committed > sample.end),
                has_lost_records: samples.iter().any(|sample| sample.has_lost_records),
                commit_interval_ms: ASSUMED_INTERVAL_MS,
                ..TopicProgress::default()
            };
            if let Some(tracker) = tracker(topic) {
                tracker.complete(&mut progress, samples);
            }
            progress
        };
        by_topic(samples).map(of_topic).collect()
    }
}

fn by_topic(samples: &[Sample]) -> impl Iterator<Item = (&Arc<str>, &[Sample])> {
    let topics = samples.chunk_by(|a, b| a.partition.topic == b.partition.topic);
    topics.filter_map(|samples| Some((&samples.first()?.partition.topic, samples)))
}

/// A group in one topic.
#[derive(Debug)]
struct Tracker {
    /// Ordered by partition. One that is unavailable keeps its last state.
    partitions: Vec<PartitionTracker>,
    /// The first sample, and those in which the group had committed or had no lag.
    commits: VecDeque<Totals>,
    latest: Totals,
    /// The longest wait for a commit in each of the last periods with one, the newest last.
    waits_ms: [i64; 3],
    /// When the newest of these periods began.
    wait_period_ms: i64,
    /// How many of the waits are still assumed. The first commits replace one each.
    assumed_waits: u8,
    /// Whether the latest sample had all partitions.
    is_complete: bool,
    /// Whether the group had members in the latest sample.
    has_members: bool,
    has_committed: bool,
    commits_without_members: bool,
    /// Until when the last commit within a backlog shows that the group is still reading.
    busy_until_ms: i64,
}

/// How far the offsets have advanced.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Totals {
    pub(super) at_ms: i64,
    pub(super) read: i64,
    pub(super) written: i64,
    pub(super) has_lag: bool,
}

impl Tracker {
    fn new(has_members: bool, samples: &[Sample], now_ms: i64) -> Self {
        let mut partitions: Vec<PartitionTracker> =
            samples.iter().map(|sample| PartitionTracker::new(sample, now_ms)).collect();
        partitions.sort_by_key(|partition| partition.index);
        let latest = Totals { at_ms: now_ms, has_lag: has_lag(samples), ..Totals::default() };
        Self {
            partitions,
            commits: VecDeque::from([latest]),
            latest,
            waits_ms: [ASSUMED_INTERVAL_MS; 3],
            wait_period_ms: now_ms,
            assumed_waits: 3,
            is_complete: true,
            has_members,
            has_committed: false,
            commits_without_members: false,
            busy_until_ms: now_ms,
        }
    }

    fn position(&self, sample: &Sample) -> Result<usize, usize> {
        self.partitions.binary_search_by_key(&sample.partition.partition, |partition| partition.index)
    }

    fn earlier(&self, sample: &Sample) -> Option<&PartitionTracker> {
        self.partitions.get(self.position(sample).ok()?)
    }

    /// Whether the offsets were reset to earlier ones, or the topic was created again.
    fn is_rewound(&self, samples: &[Sample]) -> bool {
        samples
            .iter()
            .any(|now| self.earlier(now).is_some_and(|was| now.committed < was.committed || now.end < was.end))
    }

    fn add(&mut self, has_members: bool, samples: &[Sample], now_ms: i64) {
        if self.is_rewound(samples) {
            *self = Self::new(has_members, samples, now_ms);
        }
        if now_ms - self.latest.at_ms < MIN_SAMPLE_INTERVAL_MS {
            return;
        }
        let mut totals = Totals { at_ms: now_ms, has_lag: has_lag(samples), ..self.latest };
        let (mut longest_wait_ms, mut has_read_backlog) = (None, false);
        let allowed_ms = self.commit_interval_ms() + ALLOWANCE_MS;
        for sample in samples {
            let at = self.position(sample).unwrap_or_else(|at| {
                self.partitions.insert(at, PartitionTracker::new(sample, now_ms));
                at
            });
            let Some(partition) = self.partitions.get_mut(at) else { continue };
            totals.read = totals.read.saturating_add(sample.committed - partition.committed);
            totals.written = totals.written.saturating_add(sample.end - partition.end);
            let wait_ms = (sample.committed != partition.committed).then(|| partition.waited_ms());
            partition.add(sample, now_ms);
            longest_wait_ms = longest_wait_ms.max(wait_ms);
            has_read_backlog |= wait_ms.is_some() && partition.has_backlog(sample, allowed_ms);
        }
        if let Some(wait_ms) = longest_wait_ms {
            if has_read_backlog {
                self.busy_until_ms = now_ms + STALL_MS.max(2 * wait_ms.min(MAX_INTERVAL_MS));
            }
            self.add_wait(wait_ms, now_ms);
            self.has_committed = true;
            self.commits_without_members = !self.has_members;
        }
        self.commits_without_members &= !has_members;
        self.has_members = has_members;
        self.partitions.retain(|partition| now_ms - partition.sampled_ms < MISSING_MS);
        // The totals lack what has happened in an unavailable partition, and jump when it returns.
        self.is_complete = self.partitions.len() == samples.len();
        if self.is_complete && (longest_wait_ms.is_some() || !totals.has_lag) {
            self.add_commit(totals);
        }
        self.latest = totals;
    }

    /// A quiet partition may have got its record just before the commit, so only the longest waits show the interval.
    fn add_wait(&mut self, wait_ms: i64, now_ms: i64) {
        // Samples that are far apart are no evidence of a short interval.
        let unseen_ms = now_ms - self.latest.at_ms - 2 * MIN_SAMPLE_INTERVAL_MS;
        let wait_ms = wait_ms.max((wait_ms + unseen_ms).min(ASSUMED_INTERVAL_MS)).min(MAX_INTERVAL_MS);
        if self.assumed_waits > 0 || now_ms - self.wait_period_ms >= RATE_PERIOD_MS {
            self.assumed_waits = self.assumed_waits.saturating_sub(1);
            (self.waits_ms, self.wait_period_ms) = ([self.waits_ms[1], self.waits_ms[2], 0], now_ms);
        }
        self.waits_ms[2] = self.waits_ms[2].max(wait_ms);
    }

    fn add_commit(&mut self, totals: Totals) {
        self.commits.push_back(totals);
        while self.commits.get(1).is_some_and(|second| second.at_ms <= totals.at_ms - RATE_PERIOD_MS) {
            self.commits.pop_front();
        }
        // Idle groups keep two points.
        if self.commits.iter().all(|other| (other.read, other.written) == (totals.read, totals.written)) {
            self.commits.drain(1..self.commits.len().max(2) - 1);
            self.commits.shrink_to_fit();
            if let Some(first) = self.commits.front_mut() {
                first.at_ms = first.at_ms.max(totals.at_ms - RATE_PERIOD_MS);
            }
        }
    }

    /// One long wait was a stall. Two in a row show a group that commits rarely, as Flink does at checkpoints.
    fn commit_interval_ms(&self) -> i64 {
        let usual_ms = self.waits_ms.into_iter().filter(|ms| *ms < STALL_MS).max().unwrap_or(0);
        usual_ms.max(self.waits_ms[1].min(self.waits_ms[2]))
    }

    fn is_busy(&self) -> bool {
        self.latest.at_ms < self.busy_until_ms
    }

    fn complete(&self, progress: &mut TopicProgress, samples: &[Sample]) {
        if self.is_rewound(samples) {
            return;
        }
        let interval_ms = self.commit_interval_ms();
        let limit_ms = STALL_MS.max(2 * interval_ms);
        let unchanged =
            |now: &Sample| self.earlier(now).filter(|was| now.is_waiting() && was.committed == now.committed);
        let mut waiting = Vec::from_iter(samples.iter().filter_map(unchanged));
        waiting.sort_by_key(|partition| Reverse(partition.waited_ms()));
        progress.waiting_ms = waiting.first().map_or(0, |partition| partition.waited_ms());
        waiting.retain(|partition| partition.waited_ms() >= limit_ms);
        progress.stalled_partitions = waiting.len() as i64;
        progress.stalled = waiting.iter().take(MAX_NAMED).map(|partition| partition.index).collect();
        progress.commit_interval_ms = interval_ms;
        progress.has_committed = self.has_committed;
        progress.commits_without_members = self.commits_without_members;
        progress.rates = self.rates(interval_ms);
        progress.backlog = self.backlog(samples, interval_ms + ALLOWANCE_MS);
    }

    fn backlog(&self, samples: &[Sample], allowed_ms: i64) -> Backlog {
        let mut backlog = Backlog { rates: Some(Rates::default()), ..Backlog::default() };
        for sample in samples {
            let Some(partition) = self.earlier(sample).filter(|was| was.has_backlog(sample, allowed_ms)) else {
                continue;
            };
            let both = backlog.rates.zip(between(&partition.marks[0], &partition.marks[1]));
            backlog.rates = both.map(|(a, b)| Rates { read: a.read + b.read, written: a.written + b.written });
            backlog.partitions += 1;
            backlog.lag += sample.lag;
            if backlog.named.len() < MAX_NAMED {
                backlog.named.push(partition.index);
            }
        }
        backlog
    }

    fn rates(&self, interval_ms: i64) -> Option<Rates> {
        let last = self.commits.back()?;
        let is_overdue = self.latest.at_ms - last.at_ms > interval_ms + 2 * MIN_SAMPLE_INTERVAL_MS;
        if is_overdue && self.is_complete {
            return between(last, &self.latest);
        }
        // A burst of writes that caused the lag says nothing about how fast the lag shrinks.
        let with_lag = self.commits.iter().rev().take_while(|totals| totals.has_lag).last();
        with_lag.and_then(|first| between(first, last)).or_else(|| between(self.commits.front()?, last))
    }
}

fn has_lag(samples: &[Sample]) -> bool {
    samples.iter().any(|sample| sample.lag > 0)
}

fn between(first: &Totals, last: &Totals) -> Option<Rates> {
    let seconds = (last.at_ms - first.at_ms) as f64 / 1_000.0;
    (seconds > 0.0).then(|| Rates {
        read: (last.read - first.read) as f64 / seconds,
        written: (last.written - first.written) as f64 / seconds,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(topic: &str, committed: i64, end: i64) -> [Sample; 1] {
        let lag = Lag { records: end - committed, ..Lag::default() };
        [Sample::new(TopicPartition::new(topic, 0), committed, (0, end), &lag, None)]
    }

    #[test]
    fn a_sample_shows_what_the_lag_of_committed_records_omits() {
        let of = |committed, start, records, open_transaction_offset| {
            let lag = Lag { records, open_transaction_offset, ..Lag::default() };
            let sample = Sample::new(TopicPartition::new("t", 0), committed, (start, 100), &lag, None);
            (sample.lag, sample.held_back, sample.has_lost_records)
        };
        assert_eq!(of(10, 0, 0, Some(10)), (0, 90, false));
        assert_eq!(of(30, 0, 0, Some(10)), (70, 0, false), "it reads uncommitted records");
        assert_eq!(of(10, 100, 0, None), (0, 0, true));
        assert_eq!(of(99, 100, 0, None), (0, 0, false), "only a marker may have been deleted");
    }

    #[test]
    fn a_record_from_the_future_has_no_age() {
        let first = Some(crate::lag::UnreadRecord { offset: 0, timestamp_ms: 100_000 });
        let lag = Lag { records: 1, first, ..Lag::default() };
        let sample = Sample::new(TopicPartition::new("t", 0), 0, (0, 1), &lag, Some(0));
        assert_eq!([0, 99_000].map(|now_ms| sample.clone().without_future_age(&lag, now_ms).lag_ms), [None, Some(0)]);
    }

    #[test]
    fn an_outage_of_one_partition_does_not_change_the_rates() {
        let (mut trackers, group) = (Trackers::default(), Arc::from("g"));
        for n in 0..30 {
            let [first] = sample("t", 30 * n, 100 * n + 1);
            let both = [first.clone(), Sample { partition: TopicPartition::new("t", 1), ..first }];
            let samples = &both[..if (10..14).contains(&n) { 1 } else { 2 }];
            trackers.add(&group, true, samples, n * 10_000);
            let expected = (n > 0).then_some(Rates { read: 6.0, written: 20.0 });
            assert_eq!(trackers.progress(&group, samples)[0].rates, expected, "sample {n}");
        }
    }

    #[test]
    fn the_number_of_trackers_is_bounded_and_old_ones_are_forgotten() {
        let (mut trackers, group) = (Trackers::default(), Arc::from("g"));
        (0..=MAX_TRACKED).for_each(|n| trackers.add(&group, true, &sample(&n.to_string(), 0, 1), 0));
        assert_eq!(trackers.0.len(), MAX_TRACKED);
        trackers.add(&group, true, &sample("0", 0, 1), 10_000);
        trackers.forget_before(1);
        assert_eq!(trackers.0.len(), 1);
    }

    #[test]
    fn a_busy_group_keeps_a_minute_of_commits_and_an_idle_one_two() {
        let (mut trackers, group) = (Trackers::default(), Arc::from("g"));
        let commits = |trackers: &Trackers| trackers.0.values().next().unwrap().commits.len();
        (0..100).for_each(|n| trackers.add(&group, true, &sample("t", n, n), n * 10_000));
        assert_eq!(commits(&trackers), 7);
        (100..200).for_each(|n| trackers.add(&group, true, &sample("t", 99, 99), n * 10_000));
        assert_eq!(commits(&trackers), 2);
        trackers.add(&group, true, &sample("t", 169, 169), 2_000_000);
        assert_eq!(trackers.progress(&group, &sample("t", 169, 169))[0].rates, Some(Rates { read: 1.0, written: 1.0 }));
    }
}
