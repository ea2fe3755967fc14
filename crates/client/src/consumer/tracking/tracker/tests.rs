//! The tracker against a model that remembers every record.

use std::collections::BTreeSet;

use super::*;

const LOG_END: i64 = 60;

/// Numbers that a seed repeats.
struct Dice(u64);

impl Dice {
    fn below(&mut self, n: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % n
    }
}

/// The leader epoch changes every ten offsets.
fn at(offset: i64) -> Position {
    Position { offset, leader_epoch: (offset / 10) as i32 }
}

/// The position after an offset.
fn after(offset: i64) -> Position {
    Position { offset: offset + 1, ..at(offset) }
}

struct Model {
    tp: TopicPartition,
    /// The offsets of the records. The others are gaps, and the last one is a transaction marker.
    log: BTreeSet<i64>,
    /// `None` while the partition is not assigned.
    version: Option<u64>,
    is_revoked: bool,
    position: Position,
    /// The records that were returned in this version and are not finished.
    unfinished: BTreeSet<i64>,
    /// The records that were finished in any version.
    processed: BTreeSet<i64>,
    committed: i64,
    /// The last offset that this version has offered for a commit.
    offered: i64,
}

struct History {
    tracker: Tracker,
    models: Vec<Model>,
    /// The completions that the application holds: partition, version and offset.
    held: Vec<(usize, u64, i64)>,
    versions: u64,
}

impl History {
    fn new(dice: &mut Dice) -> Self {
        let model = |partition| Model {
            tp: TopicPartition::new("t", partition),
            log: (0..LOG_END - 1).filter(|_| dice.below(3) > 0).collect(),
            version: None,
            is_revoked: false,
            position: at(0),
            unfinished: BTreeSet::new(),
            processed: BTreeSet::new(),
            committed: 0,
            offered: 0,
        };
        Self { tracker: Tracker::default(), models: (0..3).map(model).collect(), held: Vec::new(), versions: 0 }
    }

    /// Begins a new version, as an assignment or a seek does.
    fn start_at(&mut self, index: usize, offset: i64) {
        self.versions += 1;
        let model = &mut self.models[index];
        (model.version, model.is_revoked) = (Some(self.versions), false);
        (model.position, model.offered) = (Position { offset, leader_epoch: -1 }, offset);
        model.unfinished.clear();
        self.tracker.set_position(&model.tp, self.versions, model.position);
    }

    /// Returns whether there was a record.
    fn receive(&mut self, index: usize) -> bool {
        let model = &mut self.models[index];
        let Some(version) = model.version.filter(|_| !model.is_revoked) else { return false };
        let Some(&offset) = model.log.range(model.position.offset..).next() else {
            model.position = after(LOG_END - 1);
            self.tracker.set_position(&model.tp, version, model.position);
            return false;
        };
        model.position = after(offset);
        model.unfinished.insert(offset);
        self.tracker.begin(&model.tp, version, at(offset), model.position, 0);
        self.held.push((index, version, offset));
        true
    }

    fn end(&mut self, which: usize, is_finished: bool) {
        let (index, version, offset) = self.held.swap_remove(which);
        let model = &mut self.models[index];
        let is_current = model.version == Some(version);
        let is_last = is_current && model.is_revoked && self.held.iter().all(|(_, other, _)| *other != version);
        assert_eq!(self.tracker.end(&model.tp, version, offset, is_finished), is_last);
        if is_finished {
            model.processed.insert(offset);
        }
        if is_finished && is_current {
            model.unfinished.remove(&offset);
        }
    }

    fn commit(&mut self) {
        for (tp, committed) in self.tracker.offsets() {
            self.models[tp.partition as usize].committed = committed.offset;
        }
    }

    fn step(&mut self, dice: &mut Dice) {
        let index = dice.below(self.models.len());
        let Model { version, is_revoked, position, committed, .. } = self.models[index];
        let tp = self.models[index].tp.clone();
        match dice.below(40) {
            0..=3 if version.is_none() => self.start_at(index, committed),
            4 if version.is_some() => {
                self.models[index].is_revoked = true;
                self.tracker.revoke(&tp);
            }
            5 | 6 => {
                let versions = self.tracker.revoked();
                self.tracker.release(&versions);
                self.models.iter_mut().filter(|model| model.is_revoked).for_each(|model| model.version = None);
            }
            // The partition is lost.
            7 => {
                self.tracker.retain(|other, _| *other != tp);
                self.models[index].version = None;
            }
            // A seek, or a truncation of the log.
            8 if version.is_some() && !is_revoked => {
                let wanted = dice.below(position.offset as usize + 1) as i64;
                let offset = self.tracker.skipped_by(&tp, wanted).unwrap_or(wanted);
                self.start_at(index, offset);
            }
            9..=12 => self.commit(),
            13..=26 if !self.held.is_empty() => {
                let which = dice.below(self.held.len());
                self.end(which, dice.below(15) > 0);
            }
            _ => drop(self.receive(index)),
        }
    }

    fn check(&mut self, seed: u64) {
        let offsets = self.tracker.offsets();
        for model in &mut self.models {
            let offered = offsets.get(&model.tp).map(|o| Position { offset: o.offset, leader_epoch: o.leader_epoch });
            let expected = model.version.map(|_| model.unfinished.first().map_or(model.position, |first| at(*first)));
            assert_eq!(offered, expected, "seed {seed}, {}", model.tp);
            let Some(Position { offset, .. }) = offered else { continue };
            assert!(model.log.range(..offset).all(|o| model.processed.contains(o)), "seed {seed}: a record is lost");
            assert!(offset >= model.offered, "seed {seed}: the offset decreased");
            model.offered = offset;
        }
        let is_revoked = |index: usize, version: u64| {
            let model = &self.models[index];
            model.is_revoked && model.version == Some(version)
        };
        let is_draining = self.held.iter().any(|(index, version, _)| is_revoked(*index, *version));
        assert_eq!(self.tracker.is_draining(), is_draining, "seed {seed}");
        let stored: usize = self.tracker.partitions.values().map(|partition| partition.in_progress.len()).sum();
        assert!(stored <= self.held.len(), "seed {seed}");
    }
}

#[test]
fn no_history_commits_past_an_unfinished_record_and_every_history_can_reach_the_end() {
    for seed in 0..200 {
        let mut dice = Dice(seed);
        let mut history = History::new(&mut dice);
        for _ in 0..400 {
            history.step(&mut dice);
            history.check(seed);
        }
        for index in 0..history.models.len() {
            let committed = history.models[index].committed;
            history.start_at(index, committed);
            while history.receive(index) {}
        }
        while !history.held.is_empty() {
            let which = dice.below(history.held.len());
            history.end(which, true);
            history.check(seed);
        }
        history.commit();
        assert!(history.models.iter().all(|model| model.committed == LOG_END), "seed {seed}");
    }
}

#[test]
fn records_after_a_stuck_one_take_no_memory_whether_finished_or_dropped() {
    let (tp, mut tracker) = (TopicPartition::new("t", 0), Tracker::default());
    tracker.begin(&tp, 1, at(0), after(0), 7);
    for offset in 1..10_000 {
        tracker.begin(&tp, 1, at(offset), after(offset), 8);
        tracker.end(&tp, 1, offset, offset % 100 != 0);
    }
    assert_eq!(tracker.partitions[&tp].in_progress.len(), 1);
    let stuck = Pending { at: at(0), returned_ms: 7, is_dropped: false };
    assert_eq!(tracker.unfinished().collect::<Vec<_>>(), [(&tp, stuck)]);
    tracker.end(&tp, 1, 0, true);
    assert_eq!(tracker.offsets()[&tp].offset, 100);
    assert_eq!(tracker.take_dropped(), Some((tp.clone(), 100)));
    assert_eq!(tracker.take_dropped(), None);
}

#[test]
fn a_topic_that_seems_recreated_is_not_committed_and_keeps_its_unfinished_records() {
    let (tp, mut tracker) = (TopicPartition::new("t", 0), Tracker::default());
    tracker.begin(&tp, 1, at(5), after(5), 0);
    tracker.set_seems_recreated(&tp, true);
    assert!(tracker.offsets().is_empty());
    tracker.set_seems_recreated(&tp, false);
    assert_eq!(tracker.offsets()[&tp].offset, 5);
}
