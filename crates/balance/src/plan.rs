//! Plans the next moves of partitions, each with its reason. Pure.
//!
//! ```text
//!   1. gone   a broker is away for long: other brokers get its replicas
//!   2. full   the disk of a broker is nearly full: another broker gets a replica
//!   3. even   a broker has much more or less data, or writes, than the others
//! ```
//! In steps 2 and 3 a partition moves only while all its replicas are in sync, so a move never leaves fewer replicas in
//! sync than `min.insync.replicas`. Replicas stay in different racks.

mod even;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::TopicPartition;

use crate::mismatch::{self, Values};
use crate::placement::{Move, Planner, Target, may_replace};
use even::Loads;

/// Replicas leave a broker whose disk is used by at least this percentage.
const FULL_PERCENT: u64 = 85;
/// Replicas leave a full broker until its disk is used by this percentage. No move fills a disk beyond it.
const RELIEVED_PERCENT: u64 = 80;
/// A broker with this percentage of disk use gets replicas only from brokers that are down.
const CLOSED_PERCENT: u64 = 75;
/// Time for a broker to delete the files of a replica that has moved away.
const SETTLE_MS: i64 = 120_000;

/// The file system of a log directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Disk {
    /// Size of the file system in bytes.
    pub total: u64,
    /// Bytes in use in the file system.
    pub used: u64,
}

impl Disk {
    /// The used part of the file system, in percent.
    #[must_use]
    pub fn percent(self) -> u64 {
        u64::try_from(u128::from(self.used) * 100 / u128::from(self.total.max(1))).unwrap_or(100)
    }

    fn bytes_above(self, percent: u64) -> u64 {
        self.used.saturating_sub(self.total / 100 * percent)
    }
}

/// A broker of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broker {
    /// Broker id, and `broker.rack`.
    pub target: Target,
    /// Time when the broker went down; `None` while it is active.
    pub away_since_ms: Option<i64>,
    /// The fullest disk of the broker, if the broker reports its disks.
    pub disk: Option<Disk>,
    /// Whether the broker's log directories are cordoned, and take no new replicas.
    pub is_cordoned: bool,
}

/// A partition with what it costs its brokers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Partition {
    /// Replicas of the partition, without those that a reassignment removes.
    pub replicas: Vec<i32>,
    /// Replicas in sync.
    pub isr: Vec<i32>,
    /// Replicas that a reassignment adds.
    pub adding: Vec<i32>,
    /// Replicas that a reassignment removes.
    pub removing: Vec<i32>,
    /// Bytes of a replica.
    pub bytes: u64,
    /// Bytes that producers write in a second.
    pub writes: u64,
}

impl Partition {
    /// Whether a reassignment is under way.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }
}

/// A partition that does not move for some time, because its reassignment has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rest {
    /// Time when the reassignment ended.
    pub since_ms: i64,
    /// Whether the reassignment was cancelled.
    pub is_cancelled: bool,
    /// Brokers that the partition has left. They get no replicas during the rest: an administrator may be draining
    /// them.
    pub left: Vec<i32>,
}

/// The cluster at one moment.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// The time, in milliseconds since 1970.
    pub now_ms: i64,
    /// All registered brokers.
    pub brokers: Vec<Broker>,
    /// All partitions, also those of internal topics.
    pub partitions: BTreeMap<TopicPartition, Partition>,
    /// Partitions that do not move now, because a reassignment has just ended.
    pub rests: BTreeMap<TopicPartition, Rest>,
}

/// What the operator allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Policy {
    /// Partitions that move at a time, also by other reassignments.
    pub moves_max: usize,
    /// Time after which the replicas of a broker that is down move to other brokers.
    pub gone_after_ms: i64,
}

/// A move with its reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Planned {
    /// The partition with its replicas before and after.
    pub change: Move,
    /// Bytes to copy.
    pub bytes: u64,
    /// Reason of the move, in a sentence.
    pub why: String,
}

/// The next moves, and reasons for partitions that do not move.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Plan {
    /// Moves to begin now.
    pub moves: Vec<Planned>,
    /// Why other partitions do not move now, in sentences.
    pub notes: Vec<String>,
}

/// Plans the next moves. `goes_on` says that an earlier plan began to even out the brokers: this plan continues,
/// although the difference is small.
#[must_use]
pub fn plan(facts: &Facts, policy: &Policy, goes_on: bool) -> Plan {
    plan_with_configs(facts, policy, goes_on, &BTreeMap::new())
}

/// As [`plan`], but moves no replica to a broker whose `configs` differ from those of the partition's brokers.
#[doc(hidden)]
#[must_use]
pub fn plan_with_configs(facts: &Facts, policy: &Policy, goes_on: bool, configs: &BTreeMap<i32, Values>) -> Plan {
    let mismatches = mismatch::find(configs);
    // Skip the comparison for each candidate move if all brokers match.
    let mut planning = Planning::new(facts, policy, (!mismatches.is_empty()).then_some(configs));
    let notes = mismatches
        .iter()
        .map(|found| format!("{found}. Replicas are not moved between brokers whose configurations differ"));
    planning.plan.notes.extend(notes);
    planning.replace_gone();
    planning.relieve_full();
    planning.even_out(goes_on);
    planning.plan
}

/// A time in words: `12 min`.
fn duration(ms: i64) -> String {
    match ms / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}

struct Planning<'f> {
    facts: &'f Facts,
    policy: &'f Policy,
    /// Configurations of the active brokers, if they differ.
    configs: Option<&'f BTreeMap<i32, Values>>,
    /// Active brokers.
    active: Vec<Target>,
    /// Disks as they are after all moves.
    disks: BTreeMap<i32, Disk>,
    /// Moves that may begin now.
    free: usize,
    planned: BTreeSet<TopicPartition>,
    plan: Plan,
}

impl<'f> Planning<'f> {
    fn new(facts: &'f Facts, policy: &'f Policy, configs: Option<&'f BTreeMap<i32, Values>>) -> Self {
        let moving = facts.partitions.values().filter(|partition| partition.is_moving());
        let mut planning = Self {
            facts,
            policy,
            configs,
            active: facts.brokers.iter().filter(|b| b.away_since_ms.is_none()).map(|b| b.target.clone()).collect(),
            disks: facts.brokers.iter().filter_map(|broker| Some((broker.target.id, broker.disk?))).collect(),
            free: 0,
            planned: BTreeSet::new(),
            plan: Plan::default(),
        };
        let copying = moving.clone().filter(|partition| planning.is_copying(partition)).count();
        planning.free = policy.moves_max.saturating_sub(copying);
        moving.for_each(|partition| planning.fill(&partition.adding, &partition.removing, partition.bytes));
        planning
    }

    /// Whether a reassignment can make progress. One that waits for a stopped broker does not count towards the limit
    /// of moves, because it would block all repairs.
    fn is_copying(&self, partition: &Partition) -> bool {
        let is_active = |id: &i32| self.active.iter().any(|active| active.id == *id);
        partition.adding.iter().any(|id| is_active(id) && !partition.isr.contains(id))
            && partition.isr.iter().any(is_active)
    }

    /// Whether a broker is configured like the brokers that have the partition.
    fn matches(&self, id: i32, partition: &Partition) -> bool {
        self.configs.is_none_or(|configs| {
            mismatch::allows(configs, &partition.replicas, id) && mismatch::allows(configs, &partition.removing, id)
        })
    }

    /// Changes the disks as a move does when it has ended.
    fn fill(&mut self, added: &[i32], removed: &[i32], bytes: u64) {
        for (id, disk) in &mut self.disks {
            if added.contains(id) {
                disk.used = disk.used.saturating_add(bytes);
            }
            if removed.contains(id) {
                disk.used = disk.used.saturating_sub(bytes);
            }
        }
    }

    fn add(&mut self, change: Move, why: String) {
        let bytes = self.facts.partitions.get(&change.partition).map_or(0, |partition| partition.bytes);
        let (added, removed): (Vec<i32>, Vec<i32>) = (change.added().collect(), change.removed().collect());
        self.fill(&added, &removed, bytes);
        self.free -= 1;
        self.planned.insert(change.partition.clone());
        self.plan.moves.push(Planned { change, bytes: bytes.saturating_mul(added.len() as u64), why });
    }

    /// Moves a replica from one broker to another, to the same place in the order of replicas.
    fn shift(&mut self, partition: &TopicPartition, from: i32, to: i32, why: String) {
        let Some(before) = self.facts.partitions.get(partition).map(|partition| partition.replicas.clone()) else {
            return;
        };
        let after = before.iter().map(|id| if *id == from { to } else { *id }).collect();
        self.add(Move { partition: partition.clone(), from: before, to: after }, why);
    }

    fn is_gone(&self, broker: &Broker) -> bool {
        let away_ms = broker.away_since_ms.map(|since_ms| self.facts.now_ms - since_ms);
        away_ms.is_some_and(|away_ms| away_ms >= self.policy.gone_after_ms)
    }

    /// Brokers that get no replicas: they are away, cordoned, or use this part of their disk.
    fn closed(&self, percent: u64) -> BTreeSet<i32> {
        let is_full = |id: &i32| self.disks.get(id).is_some_and(|disk| disk.percent() >= percent);
        let is_closed = |b: &&Broker| b.away_since_ms.is_some() || b.is_cordoned || is_full(&b.target.id);
        self.facts.brokers.iter().filter(is_closed).map(|broker| broker.target.id).collect()
    }

    /// Brokers that get no replicas of active brokers with enough disk space: also brokers that partitions have left
    /// recently.
    fn closed_to_others(&self) -> BTreeSet<i32> {
        let mut closed = self.closed(CLOSED_PERCENT);
        closed.extend(self.facts.rests.values().flat_map(|rest| &rest.left));
        closed
    }

    /// Whether a broker has room for a replica.
    fn fits(&self, id: i32, bytes: u64) -> bool {
        self.disks.get(&id).is_none_or(|disk| {
            Disk { used: disk.used.saturating_add(bytes), ..*disk }.bytes_above(RELIEVED_PERCENT) == 0
        })
    }

    /// Partitions that may move from active brokers: all their replicas are in sync.
    fn movable(&self) -> impl Iterator<Item = (&'f TopicPartition, &'f Partition)> {
        let may_move = |name: &TopicPartition, partition: &Partition| {
            !partition.is_moving()
                && partition.replicas.iter().all(|id| partition.isr.contains(id))
                && !self.planned.contains(name)
                && !self.facts.rests.contains_key(name)
        };
        self.facts.partitions.iter().filter(move |(name, partition)| may_move(name, partition))
    }

    /// Moves the replicas of lost brokers to other brokers. Partitions with the fewest replicas in sync come first. A
    /// reassignment to a lost broker gets a new target.
    fn replace_gone(&mut self) {
        let facts = self.facts;
        let (gone, stay): (Vec<&Broker>, Vec<&Broker>) = facts.brokers.iter().partition(|broker| self.is_gone(broker));
        for broker in stay.iter().filter(|broker| broker.away_since_ms.is_some()) {
            let away_ms = facts.now_ms - broker.away_since_ms.unwrap_or(facts.now_ms);
            self.plan.notes.push(format!(
                "broker {} has been down for {}; its replicas will move to other brokers after {}",
                broker.target.id,
                duration(away_ms),
                duration(self.policy.gone_after_ms)
            ));
        }
        let is_cancelled = |name: &TopicPartition| facts.rests.get(name).is_some_and(|rest| rest.is_cancelled);
        let mut lost: Vec<(&TopicPartition, &Partition, &Broker)> = facts
            .partitions
            .iter()
            .filter(|(name, partition)| !self.is_copying(partition) && !is_cancelled(name))
            .filter_map(|(name, partition)| {
                let lost = gone.iter().copied().find(|broker| partition.replicas.contains(&broker.target.id))?;
                Some((name, partition, lost))
            })
            .collect();
        if lost.is_empty() {
            return;
        }
        lost.sort_by_key(|(name, partition, _)| (partition.isr.len(), *name));
        let targets = stay.iter().map(|broker| broker.target.clone()).collect();
        let replicas = facts.partitions.iter().map(|(name, partition)| (name, &partition.replicas));
        let sizes = facts.partitions.iter().map(|(name, partition)| (name.clone(), partition.bytes)).collect();
        let mut planner = Planner::of_cluster(targets, replicas, sizes);
        // A missing replica is worse than a disk that fills up.
        let closed = self.closed(FULL_PERCENT);
        let mut refused = None;
        for (name, partition, broker) in lost {
            if self.free == 0 {
                break;
            }
            // New replicas fetch from the leader, which has to be in sync.
            if !self.active.iter().any(|active| partition.isr.contains(&active.id)) {
                refused = refused.or(Some(format!("partition {name} has no in-sync replica to copy from")));
                continue;
            }
            let different = self.active.iter().map(|target| target.id).filter(|id| !self.matches(*id, partition));
            planner = planner.closed_for(different.chain(closed.iter().copied()).collect());
            match planner.place(name.clone(), partition.replicas.clone(), None) {
                Ok(change) => {
                    let away_ms = facts.now_ms - broker.away_since_ms.unwrap_or(facts.now_ms);
                    self.add(change, format!("broker {} has been down for {}", broker.target.id, duration(away_ms)));
                }
                Err(why) => refused = refused.or(Some(why)),
            }
        }
        self.plan.notes.extend(refused);
    }

    /// Takes replicas from brokers whose disks are nearly full.
    fn relieve_full(&mut self) {
        if self.facts.rests.values().any(|rest| self.facts.now_ms - rest.since_ms < SETTLE_MS) {
            return;
        }
        let full = self
            .active
            .iter()
            .filter(|target| self.disks.get(&target.id).is_some_and(|disk| disk.percent() >= FULL_PERCENT));
        for target in full.cloned().collect::<Vec<_>>() {
            while self.free > 0 {
                let Some(disk) = self.disks.get(&target.id).copied() else { break };
                let excess = disk.bytes_above(RELIEVED_PERCENT);
                if excess == 0 {
                    break;
                }
                let why = format!("the disk of broker {} is {} % full", target.id, disk.percent());
                let Some((name, to)) = self.relief(&target, excess) else {
                    self.plan.notes.push(format!("{why}, and no broker has room for one of its replicas"));
                    break;
                };
                self.shift(&name, target.id, to, why);
            }
        }
    }

    /// The replica whose size is nearest to the excess of a full broker, and the emptiest broker that may get it.
    fn relief(&self, full: &Target, excess: u64) -> Option<(TopicPartition, i32)> {
        let closed = self.closed_to_others();
        let mut open: Vec<&Target> = self.active.iter().filter(|target| !closed.contains(&target.id)).collect();
        open.sort_by_key(|target| (self.disks.get(&target.id).map(|disk| disk.percent()), target.id));
        let found = self.movable().filter(|(_, partition)| partition.bytes > 0).filter_map(|(name, partition)| {
            let may_get = |free: &&&Target| {
                may_replace(&self.active, &partition.replicas, full, free)
                    && self.fits(free.id, partition.bytes)
                    && self.matches(free.id, partition)
            };
            Some((partition.bytes.abs_diff(excess), name, open.iter().find(may_get)?.id))
        });
        found.min().map(|(_, name, to)| (name.clone(), to))
    }

    /// Moves replicas until all brokers have about the same data and the same writes.
    fn even_out(&mut self, goes_on: bool) {
        // The broker may restart, and still have its replicas.
        if self.facts.brokers.iter().any(|broker| broker.away_since_ms.is_some() && !self.is_gone(broker)) {
            return;
        }
        let active = self.active.clone();
        let mut loads = Loads::new(&active, &self.facts.partitions);
        self.plan.moves.iter().for_each(|planned| loads.apply(&planned.change, &self.facts.partitions));
        while self.free > 0 {
            let closed = self.closed_to_others();
            let may_get = |id: i32, partition: &Partition| {
                !closed.contains(&id) && self.fits(id, partition.bytes) && self.matches(id, partition)
            };
            let Some(shift) = loads.next(self.movable(), &may_get, goes_on) else { break };
            self.shift(&shift.partition, shift.from, shift.to, shift.why);
            if let Some(planned) = self.plan.moves.last() {
                loads.apply(&planned.change, &self.facts.partitions);
            }
        }
    }
}
