//! Runs a model of producers and a consumer, samples it as a coordinator does, and checks the verdicts.

use std::sync::Arc;

use ottla_client::TopicPartition;
use ottla_client::lag::{Lag, Sample, Trackers};

use super::*;

struct Partition {
    /// The end offset at each second.
    ends: Vec<i64>,
    position: i64,
    committed: i64,
}

#[derive(Default)]
struct Model {
    trackers: Trackers,
    partitions: Vec<Partition>,
    now: usize,
    commit_interval: usize,
    sample_interval: usize,
    /// The second within each sample interval at which a sample is taken.
    phase: usize,
    /// The first offset of an open transaction in each partition.
    open_transaction: Option<i64>,
    has_members: bool,
    has_lost_members: bool,
}

impl Model {
    fn new(commit_interval: usize, phase: usize) -> Self {
        Self { commit_interval, sample_interval: 10, phase, has_members: true, ..Self::default() }
    }

    fn progress(&mut self) -> GroupProgress {
        let (group, now) = (Arc::from("g"), self.now);
        let sample = |(index, Partition { ends, committed, .. }): (i32, &Partition)| {
            let lag_ms = now.saturating_sub(ends.partition_point(|end| end <= committed)) as i64 * 1_000;
            let records = self.open_transaction.unwrap_or(ends[now]) - committed;
            let lag = Lag { records, open_transaction_offset: self.open_transaction, ..Lag::default() };
            Sample::new(TopicPartition::new("t", index), *committed, (0, ends[now]), &lag, Some(lag_ms))
        };
        let samples = Vec::from_iter((0..).zip(&self.partitions).map(sample));
        self.trackers.add(&group, self.has_members, &samples, now as i64 * 1_000);
        GroupProgress { topics: self.trackers.progress(&group, &samples), ..GroupProgress::default() }
    }

    /// Producers write, and the consumer can read, this many records per second. Returns the status of each sample.
    fn run(&mut self, seconds: usize, written: i64, capacity: i64) -> Vec<Status> {
        self.run_partitions(seconds, 1, |_, _| (written, capacity))
    }

    /// As [`Self::run`], with these two numbers for each second and partition.
    fn run_partitions(
        &mut self,
        seconds: usize,
        count: usize,
        load: impl Fn(usize, usize) -> (i64, i64),
    ) -> Vec<Status> {
        self.partitions.resize_with(count, || Partition { ends: vec![0], position: 0, committed: 0 });
        let mut statuses = Vec::new();
        for now in self.now + 1..=self.now + seconds {
            for (index, partition) in self.partitions.iter_mut().enumerate() {
                let (written, capacity) = load(now, index);
                partition.ends.push(partition.ends[now - 1] + written);
                partition.position =
                    self.open_transaction.unwrap_or(partition.ends[now]).min(partition.position + capacity);
                if now % self.commit_interval == 0 {
                    partition.committed = partition.position;
                }
            }
            self.now = now;
            if now % self.sample_interval == self.phase {
                statuses.push(GroupStatus::of(&self.progress(), self.has_lost_members).unwrap().status);
            }
        }
        statuses
    }
}

#[track_caller]
fn assert_all(statuses: &[Status], verdict: Verdict) {
    assert!(!statuses.is_empty() && statuses.iter().all(|status| status.verdict == verdict), "{statuses:#?}");
}

/// Commit intervals of consumers, Streams and sink connectors, with each phase of the samples.
fn models() -> impl Iterator<Item = Model> {
    [1, 5, 7, 30, 60].into_iter().flat_map(|interval| (0..10).map(move |phase| Model::new(interval, phase)))
}

#[test]
fn a_group_that_keeps_up_is_up_to_date_whatever_its_commit_interval() {
    for written in [0, 1, 10_000] {
        for mut model in models() {
            assert_all(&model.run(600, written, 2 * written), Verdict::UpToDate);
        }
    }
}

#[test]
fn a_slow_group_falls_behind_and_then_catches_up_in_the_predicted_time() {
    for mut model in models() {
        model.run(300, 1_000, 500);
        assert_all(&model.run(900, 1_000, 500), Verdict::FallingBehind);
        model.run(130, 1_000, 2_000);
        let needed_ms = model.partitions[0].ends[model.now] - model.partitions[0].position;
        let statuses = model.run(200, 1_000, 2_000);
        assert_all(&statuses, Verdict::CatchingUp);
        let error = statuses[0].catch_up_ms.unwrap() as f64 / needed_ms as f64;
        assert!((0.7..1.5).contains(&error), "{error} with commits every {} s", model.commit_interval);
        model.run(400, 1_000, 2_000);
        assert_all(&model.run(200, 1_000, 2_000), Verdict::UpToDate);
    }
}

#[test]
fn a_consumer_that_hangs_is_soon_not_up_to_date_and_then_stalled() {
    for written in [1, 1_000] {
        for mut model in models() {
            model.run(300, written, 2_000);
            model.run(model.commit_interval + 40, written, 0);
            assert!(model.run(100, written, 0).iter().all(|status| status.verdict >= Verdict::FallingBehind));
            let statuses = model.run(600, written, 0);
            assert_all(&statuses, Verdict::Stalled);
            assert!(statuses.iter().all(|status| status.is_recent_stall));
            // The long wait is not mistaken for the commit interval.
            model.run(model.commit_interval + 10, written, 100_000_000);
            model.run(200, written, 0);
            assert_all(&model.run(100, written, 0), Verdict::Stalled);
        }
    }
}

#[test]
fn a_burst_of_writes_is_a_backlog_that_shrinks() {
    let mut model = Model::new(5, 0);
    model.run(300, 0, 1_000);
    model.run(1, 1_000_000, 1_000);
    assert_ne!(model.run(10, 0, 1_000)[0].verdict, Verdict::UpToDate);
    let statuses = model.run(300, 0, 1_000);
    assert_all(&statuses, Verdict::CatchingUp);
    assert_eq!(statuses[0].summary(), "catching up: about 16 min left");
}

#[test]
fn a_group_that_loses_its_members_is_stalled_unless_it_commits_without_them() {
    let mut model = Model::new(5, 0);
    model.run(300, 10, 20);
    (model.has_members, model.has_lost_members) = (false, true);
    let stopped = model.run(10, 10, 0).remove(0);
    assert_eq!((stopped.summary().as_str(), stopped.read_per_s), ("stalled: no members", Some(0.0)));
    // A Flink job with a checkpoint every five minutes takes over.
    model.commit_interval = 300;
    model.run(900, 10, 20);
    assert_all(&model.run(1_800, 10, 20), Verdict::UpToDate);
}

#[test]
fn a_group_that_was_abandoned_before_the_first_sample_has_not_recently_stalled() {
    let is_recent = |lag_ms| {
        let topic = TopicProgress { lag: 1, lag_ms: Some(lag_ms), ..TopicProgress::default() };
        judge(&topic, true).is_recent_stall
    };
    assert!(is_recent(60_000) && !is_recent(2 * RECENT_STALL_MS));
}

#[test]
fn quiet_partitions_do_not_shorten_the_commit_interval() {
    for (commit_interval, busy) in [(60, 0), (60, 1_000), (300, 0), (300, 1_000)] {
        let mut model = Model::new(commit_interval, 3);
        let load = |now: usize, index: usize| {
            let is_written = (now * 12 + index).wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(16).is_multiple_of(60);
            (if index == 0 { busy } else { is_written.into() }, 10_000)
        };
        model.run_partitions(3 * commit_interval, 12, load);
        assert_all(&model.run_partitions(7_200, 12, load), Verdict::UpToDate);
    }
}

#[test]
fn samples_that_are_far_apart_do_not_shorten_the_commit_interval() {
    let mut model = Model { sample_interval: 130, ..Model::new(60, 3) };
    assert_all(&model.run(7_200, 1_000, 10_000), Verdict::UpToDate);
}

#[test]
fn one_slow_partition_decides_the_verdict_beside_busy_ones() {
    for mut model in models() {
        let load = |capacity| move |_, index| if index == 0 { (10, capacity) } else { (1_000, 10_000) };
        model.run_partitions(300, 12, load(1));
        let statuses = model.run_partitions(600, 12, load(1));
        assert_all(&statuses, Verdict::FallingBehind);
        assert!(statuses[0].summary().ends_with(" of 10 records/s in t-0"), "{:?}", statuses[0]);
        model.run_partitions(200, 12, load(20));
        assert_all(&model.run_partitions(300, 12, load(20)), Verdict::CatchingUp);
        model.run_partitions(400, 12, load(20));
        assert_all(&model.run_partitions(300, 12, load(20)), Verdict::UpToDate);
    }
}

#[test]
fn a_stuck_partition_is_named_from_the_first_sample_of_a_new_coordinator() {
    for mut model in models() {
        let load = |_, index| (10, if index == 4 { 0 } else { 100 });
        model.run_partitions(140, 6, load);
        model.trackers = Trackers::default();
        let early = model.run_partitions(160, 6, load);
        assert!(early.iter().all(|status| status.verdict >= Verdict::Behind), "{early:#?}");
        let statuses = model.run_partitions(300, 6, load);
        assert_all(&statuses, Verdict::Stalled);
        assert!(statuses[0].summary().starts_with("stalled: no commit in t-4 for at least"), "{:?}", statuses[0]);
    }
}

#[test]
fn a_slow_consumer_that_reads_one_partition_at_a_time_is_not_stalled() {
    for (count, turn) in [(2, 100), (3, 50), (3, 167), (6, 400)] {
        for mut model in models() {
            let load = |now: usize, index| (5, if now / turn % count == index { 3 } else { 0 });
            model.run_partitions(240, count, load);
            assert_all(&model.run_partitions(1_800, count, load), Verdict::FallingBehind);
            model.run_partitions(1_300, count, |_, _| (5, 0));
            assert_all(&model.run_partitions(60, count, |_, _| (5, 0)), Verdict::Stalled);
        }
    }
}

#[test]
fn a_slow_consumer_with_large_polls_is_not_stalled_after_its_first_commit() {
    let mut model = Model::new(167, 0);
    model.run(170, 10, 3);
    assert_all(&model.run(1_800, 10, 3), Verdict::FallingBehind);
}

#[test]
fn a_hanging_transaction_stalls_a_group() {
    let mut model = Model::new(5, 0);
    model.run(300, 10, 20);
    model.open_transaction = Some(3_000);
    assert_eq!(model.run(40, 10, 20)[3].summary(), "unknown: an open transaction holds back newer records");
    model.run(60, 10, 20);
    let statuses = model.run(300, 10, 20);
    assert_all(&statuses, Verdict::Stalled);
    assert!(statuses[0].summary().ends_with("an open transaction holds back records"), "{:?}", statuses[0]);
}

#[test]
fn a_group_whose_unread_records_were_deleted_is_not_up_to_date() {
    let topic = TopicProgress { has_lost_records: true, ..TopicProgress::default() };
    assert_eq!(judge(&topic, true).summary(), "stalled: its unread records were deleted");
    assert_eq!(judge(&topic, false).verdict, Verdict::Behind);
}

#[test]
fn an_offset_beyond_the_end_is_no_evidence_of_progress() {
    for has_lost_members in [false, true] {
        let status = judge(&TopicProgress { is_beyond_end: true, ..TopicProgress::default() }, has_lost_members);
        assert_eq!((status.verdict, status.lag_text().as_str()), (Verdict::Unknown, "-"));
    }
}

#[test]
fn a_new_group_soon_has_the_allowance_of_its_own_commit_interval() {
    let mut model = Model::new(5, 0);
    model.run(60, 10, 3);
    assert_all(&model.run(60, 10, 3), Verdict::FallingBehind);
}

#[test]
fn a_topic_that_a_group_has_left_decides_its_verdict_for_a_day() {
    let summary = |lag_ms| {
        let left = TopicProgress { topic: "old".into(), lag: 9, lag_ms, is_unsubscribed: true, ..Default::default() };
        let progress = GroupProgress { topics: vec![left, TopicProgress::default()], ..GroupProgress::default() };
        let status = GroupStatus::of(&progress, false).unwrap();
        assert_eq!(status.in_topic("old").unwrap().verdict, Verdict::Stalled);
        status.status.summary()
    };
    let summaries = [120_000, 2 * RECENT_STALL_MS].map(|lag_ms| summary(Some(lag_ms)));
    assert_eq!(summaries, ["stalled: no member reads old", "up to date"]);
}

#[test]
fn a_partial_lag_is_never_up_to_date() {
    let mut progress = GroupProgress::default();
    assert_eq!(GroupStatus::of(&progress, false), None);
    progress.topics.push(TopicProgress { topic: "read".into(), ..TopicProgress::default() });
    progress.mark_partial("offline");
    let verdicts = |progress: &GroupProgress| {
        let status = GroupStatus::of(progress, false).unwrap();
        [status.status.verdict, status.topics[0].status.verdict, status.topics[1].status.verdict]
    };
    assert_eq!(verdicts(&progress), [Verdict::Unknown, Verdict::UpToDate, Verdict::Unknown]);
    progress.topics[0].lag = 5_000;
    assert_eq!(verdicts(&progress), [Verdict::Behind, Verdict::Behind, Verdict::Unknown]);
    (progress.topics[0].lag, progress.is_partial) = (0, true);
    assert_eq!(verdicts(&progress), [Verdict::Unknown; 3]);
}

#[test]
fn a_newer_sample_overrides_the_stall_that_the_coordinator_reports() {
    let mut model = Model::new(5, 0);
    model.run(300, 10, 0);
    let reported = model.progress();
    let verdict = |committed, lag| {
        let topic = "t".to_owned();
        let mut newer = [TopicProgress { topic, committed, lag, lagging_partitions: 1, ..TopicProgress::default() }];
        add_history(&mut newer, &reported);
        judge(&newer[0], false).verdict
    };
    let expected = [Verdict::Stalled, Verdict::Behind, Verdict::UpToDate];
    assert_eq!([verdict(0, 3_000), verdict(1_000, 2_000), verdict(3_000, 0)], expected);
}
