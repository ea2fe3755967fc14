//! Estimates from two samples when each move ends. Pure.
//!
//! A throttled follower fetches a megabyte and then pauses, so two samples of its size say little. The rate of a small
//! throttle therefore stands for the measured one. Each broker has one rate for what it sends and one for what it
//! fetches, which all its throttled replicas share, even those in the ISR.

use std::collections::{BTreeMap, BTreeSet};

use ottla_balance::layout::Sizes;
use ottla_client::TopicPartition;
use ottla_client::admin::PartitionReassignment;
use serde::Serialize;

use crate::units::{bytes_of, count, duration};

/// If a throttle admits more between two samples, the growth of the replicas is measured instead.
const MEASURABLE_BYTES: f64 = 32e6;
/// Indexes of the two directions of a throttle.
const SENT: usize = 0;
const FETCHED: usize = 1;

/// The moves at one moment.
#[derive(Debug, Clone, Default)]
pub struct Sample {
    pub(super) at_ms: i64,
    pub(super) moving: BTreeMap<TopicPartition, Moving>,
    /// Only of the brokers that have responded.
    pub(super) sizes: Sizes,
    pub(super) throttles: Throttles,
}

#[derive(Debug, Clone)]
pub(super) struct Moving {
    pub(super) reassignment: PartitionReassignment,
    /// `None` if the user may not describe the topic.
    pub(super) leader: Option<i32>,
    pub(super) in_sync: Vec<i32>,
}

/// Each pair is for leaders and for followers.
#[derive(Debug, Clone, Default)]
pub(super) struct Throttles {
    /// By broker.
    pub(super) rates: BTreeMap<i32, [Option<u64>; 2]>,
    /// By topic: `partition:broker`, or `*`.
    pub(super) replicas: BTreeMap<String, [BTreeSet<String>; 2]>,
}

/// The reassignments in progress.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Moves {
    pub moves: Vec<Move>,
    /// The topics that are still throttled although no reassignment is in progress.
    pub throttled_topics: BTreeSet<String>,
}

/// The reassignment of one partition.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Move {
    pub topic: String,
    pub partition: i32,
    pub from: Vec<i32>,
    pub to: Vec<i32>,
    /// The size of the leader's log, for each new replica.
    pub bytes: u64,
    pub bytes_copied: u64,
    /// Bytes per second that producers add to the log.
    pub written_per_s: u64,
    /// The lowest rate that applies, which the moves of a broker share.
    pub throttle: Option<u64>,
    /// `None` if it is not known, or the move cannot complete.
    pub remaining_ms: Option<i64>,
    /// Why the move cannot complete.
    pub problem: Option<String>,
}

/// The traffic that shares a limit.
#[derive(Debug, Clone, Copy, Default)]
struct Link {
    throttle: Option<u64>,
    bytes_left: f64,
    /// Bytes per second that keep its replicas from falling further behind.
    needed: f64,
    /// The part of that for replicas that are in sync, and the largest part for one that is not.
    in_sync: f64,
    busiest: f64,
    /// Bytes per second by which they have grown.
    copied: f64,
    /// Whether a new replica has grown.
    has_grown: bool,
}

/// A broker, a direction, and whether the throttle applies.
type LinkKey = (i32, usize, bool);

impl Sample {
    fn size(&self, broker: i32, partition: &TopicPartition) -> Option<u64> {
        self.sizes.get(&broker)?.get(partition).copied()
    }

    fn throttle(&self, partition: &TopicPartition, broker: i32, direction: usize) -> Option<u64> {
        let rate = self.throttles.rates.get(&broker)?[direction]?;
        let replicas = &self.throttles.replicas.get(&*partition.topic)?[direction];
        (replicas.contains("*") || replicas.contains(&format!("{}:{broker}", partition.partition))).then_some(rate)
    }
}

impl Moves {
    /// Describes the moves of the later sample.
    #[must_use]
    pub fn between(before: &Sample, now: &Sample) -> Self {
        let seconds = (now.at_ms - before.at_ms).max(1) as f64 / 1_000.0;
        let mut links: BTreeMap<LinkKey, Link> = BTreeMap::new();
        let measured =
            now.moving.iter().map(|(name, moving)| measure((before, now, seconds), name, moving, &mut links));
        let measured = Vec::from_iter(measured);
        let finish = |(mut found, keys): (Move, Vec<LinkKey>)| {
            let own = || keys.iter().map(|key| (key, &links[key]));
            found.throttle = own().filter_map(|(_, link)| link.throttle).min();
            // Behind a throttle, the other end of a copy is idle, and its measured rate means nothing.
            let limiting = own().filter(|(_, link)| found.throttle.is_none() || link.throttle.is_some());
            let time = |(key, link): (&LinkKey, &Link)| match link.remaining_ms(*key, seconds) {
                Err(_) if link.has_room_for(found.written_per_s) => Ok(None),
                time => time,
            };
            let times: Result<Vec<_>, _> = limiting.map(time).collect();
            match times {
                _ if found.problem.is_some() => {}
                Ok(times) => found.remaining_ms = times.into_iter().try_fold(0, |all, ms| Some(ms?.max(all))),
                Err(problem) => found.problem = Some(problem),
            }
            found
        };
        Self { moves: measured.into_iter().map(finish).collect(), throttled_topics: BTreeSet::new() }
    }

    /// The bytes that are copied, and all bytes.
    #[must_use]
    pub fn bytes(&self) -> (u64, u64) {
        self.moves.iter().fold((0, 0), |(copied, all), one| (copied + one.bytes_copied, all + one.bytes))
    }

    /// One line with the totals.
    #[must_use]
    pub fn summary(&self) -> String {
        if self.moves.is_empty() {
            return "no reassignment is in progress".to_owned();
        }
        let (copied, all) = self.bytes();
        format!("{}; {} of {} copied", self.outlook(), bytes_of(copied), bytes_of(all))
    }

    /// The remaining partitions and time.
    #[must_use]
    pub fn outlook(&self) -> String {
        let remaining_ms = self.moves.iter().try_fold(0, |longest, one| Some(one.remaining_ms?.max(longest)));
        let time = remaining_ms.map(|ms| format!(", about {}", duration(ms))).unwrap_or_default();
        format!("{} left{time}", count(self.moves.len(), "partition"))
    }

    /// The partitions that cannot complete, by cause.
    #[must_use]
    pub fn problems(&self) -> BTreeMap<&str, Vec<String>> {
        let mut problems: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (one, problem) in self.moves.iter().filter_map(|one| Some((one, one.problem.as_deref()?))) {
            problems.entry(problem).or_default().push(format!("{}-{}", one.topic, one.partition));
        }
        problems
    }
}

/// Adds the traffic of a partition to the links, and returns those that its copies use.
fn measure(
    (before, now, seconds): (&Sample, &Sample, f64),
    name: &TopicPartition,
    moving: &Moving,
    links: &mut BTreeMap<LinkKey, Link>,
) -> (Move, Vec<LinkKey>) {
    let PartitionReassignment { replicas, adding, removing } = &moving.reassignment;
    let without = |others: &[i32]| replicas.iter().copied().filter(|id| !others.contains(id)).collect();
    let (topic, partition) = (name.topic.to_string(), name.partition);
    let mut found = Move { topic, partition, from: without(adding), to: without(removing), ..Move::default() };
    let largest = || found.from.iter().copied().max_by_key(|id| now.size(*id, name));
    let leader = moving.leader.or_else(largest).unwrap_or(-1);
    let silent = adding.iter().chain([&leader]).find(|id| !now.sizes.contains_key(id));
    found.problem = match leader {
        ..0 => Some("the partition has no leader".to_owned()),
        _ => silent.map(|id| format!("broker {id} is not responding")),
    };
    let growth = |broker| {
        let sizes = now.size(broker, name).zip(before.size(broker, name));
        sizes.map_or(0.0, |(now, before)| now.saturating_sub(before) as f64 / seconds)
    };
    let (size, written) = (now.size(leader, name).unwrap_or(0), growth(leader));
    found.written_per_s = written as u64;
    let mut keys = Vec::new();
    for &follower in replicas.iter().filter(|id| **id != leader && (adding.contains(id) || now.sizes.contains_key(id)))
    {
        let is_copying = adding.contains(&follower) && !moving.in_sync.contains(&follower);
        let copied = if is_copying { now.size(follower, name).unwrap_or(0).min(size) } else { size };
        if adding.contains(&follower) {
            found.bytes += size;
            found.bytes_copied += copied;
        }
        for (broker, direction) in [(leader, SENT), (follower, FETCHED)] {
            let throttle = now.throttle(name, broker, direction);
            let key = (broker, direction, throttle.is_some());
            let link = links.entry(key).or_insert(Link { throttle, ..Link::default() });
            link.bytes_left += (size - copied) as f64;
            link.needed += written;
            match is_copying {
                true => link.busiest = link.busiest.max(written),
                false => link.in_sync += written,
            }
            link.copied += if is_copying { growth(follower) } else { written };
            link.has_grown |= is_copying && growth(follower) > 0.0;
            keys.extend(is_copying.then_some(key));
        }
    }
    (found, keys)
}

impl Link {
    /// Whether a replica with these writes per second can catch up, even though the busiest one cannot.
    fn has_room_for(&self, written: u64) -> bool {
        written < self.busiest as u64 && self.throttle.is_none_or(|rate| self.in_sync as u64 + written < rate)
    }

    /// The time until all replicas of the link have caught up, or why they never will.
    fn remaining_ms(&self, (broker, direction, _): LinkKey, seconds: f64) -> Result<Option<i64>, String> {
        let throttle = self.throttle.map(|rate| rate as f64);
        let rate = throttle.filter(|rate| rate * seconds < MEASURABLE_BYTES).unwrap_or(self.copied);
        let is_throttled = throttle.is_some_and(|throttle| throttle <= self.needed);
        if rate > self.needed && !is_throttled {
            return Ok(Some((self.bytes_left / (rate - self.needed) * 1_000.0) as i64));
        }
        // A replica that has almost caught up grows as fast as its leader, and one that has just started does not grow.
        if self.needed == 0.0 || !is_throttled && (!self.has_grown || self.bytes_left <= self.needed * seconds) {
            return Ok(None);
        }
        let (verb, needed) = (if direction == SENT { "send" } else { "fetch" }, bytes_of(self.needed as u64));
        let limit = match self.throttle.filter(|_| is_throttled) {
            Some(throttle) => format!("is throttled to {}/s", bytes_of(throttle)),
            None => format!("reaches {}/s", bytes_of(rate as u64)),
        };
        Err(format!("slower than the writes: broker {broker} must {verb} more than {needed}/s, but {limit}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Partitions that move from brokers 1 and 2 to 1 and 3, each with these sizes on the leader and the new replica.
    fn sample(at_ms: i64, partitions: i32, [leader, new]: [u64; 2], throttle: Option<u64>) -> Sample {
        let reassignment = PartitionReassignment { replicas: vec![1, 3, 2], adding: vec![3], removing: vec![2] };
        let moving = Moving { reassignment, leader: Some(1), in_sync: vec![1, 2] };
        let names = || (0..partitions).map(|partition| TopicPartition::new("t", partition));
        let all = || BTreeSet::from(["*".to_owned()]);
        Sample {
            at_ms,
            moving: names().map(|name| (name, moving.clone())).collect(),
            sizes: [(1, leader), (2, leader), (3, new)]
                .map(|(id, size)| (id, names().map(|n| (n, size)).collect()))
                .into(),
            throttles: Throttles {
                rates: (1..=3).map(|id| (id, [throttle; 2])).collect(),
                replicas: [("t".to_owned(), [all(), all()])].into(),
            },
        }
    }

    /// After two seconds with these rates, 10 MB of each partition are left.
    fn moves(partitions: i32, written: u64, copied: u64, throttle: Option<u64>) -> Moves {
        let before = sample(0, partitions, [110_000_000 - 2 * written, 100_000_000 - 2 * copied], throttle);
        Moves::between(&before, &sample(2_000, partitions, [110_000_000, 100_000_000], throttle))
    }

    #[test]
    fn the_moves_of_a_broker_share_its_throttle_with_the_followers_in_the_isr() {
        let remaining_s = |moves: Moves| moves.moves[0].remaining_ms.map(|ms| ms / 1_000);
        assert_eq!(remaining_s(moves(1, 0, 0, Some(100_000))), Some(100));
        assert_eq!(remaining_s(moves(2, 0, 500_000, Some(100_000))), Some(200));
        assert_eq!(remaining_s(moves(1, 25_000, 0, Some(100_000))), Some(200));
        assert_eq!(remaining_s(moves(1, 1_000_000, 3_000_000, None)), Some(5));
        assert_eq!(remaining_s(moves(1, 0, 2_000_000, Some(1_000_000_000))), Some(5));
        assert_eq!(remaining_s(moves(1, 0, 0, None)), None);
        let summary = moves(2, 0, 0, Some(100_000)).summary();
        assert_eq!(summary, "2 partitions left, about 3 min; 190.73 MiB of 209.81 MiB copied");
    }

    #[test]
    fn a_move_that_cannot_complete_says_why() {
        let problem = |moves: Moves| moves.moves[0].problem.clone().unwrap_or_default();
        assert_eq!(
            problem(moves(1, 256_000, 0, Some(102_400))),
            "slower than the writes: broker 1 must send more than 500.00 KiB/s, but is throttled to 100.00 KiB/s"
        );
        assert!(problem(moves(1, 2_000_000, 1_000_000, None)).contains("but reaches"));
        assert_eq!(problem(moves(1, 10_000, 0, Some(102_400))), "");
        // An idle partition gets what the followers in the ISR leave of the throttle.
        for (written, stuck) in [(60_000, &["t-0"][..]), (120_000, &["t-0", "t-1"])] {
            let [before, mut now] = [0, 2_000].map(|at_ms| sample(at_ms, 2, [10_000_000, 0], Some(100_000)));
            now.sizes.get_mut(&1).unwrap().insert(TopicPartition::new("t", 0), 10_000_000 + 2 * written);
            assert_eq!(Vec::from_iter(Moves::between(&before, &now).problems().into_values().flatten()), stuck);
        }
        let mut stopped = sample(0, 1, [9, 0], None);
        stopped.sizes.remove(&3);
        assert_eq!(problem(Moves::between(&stopped, &stopped)), "broker 3 is not responding");
        stopped.moving.values_mut().for_each(|moving| moving.leader = Some(-1));
        assert_eq!(problem(Moves::between(&stopped, &stopped)), "the partition has no leader");
    }
}
