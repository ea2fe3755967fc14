//! Runs real tasks over historical input, with random schedules, commits and crashes, and compares their output with a
//! batch computation.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::producer::partition_of_key;
use ottla_client::{OffsetAndMetadata, TopicPartition};

use crate::runtime::sources::Sources;
use crate::runtime::tasks::{LiveTask, TaskPhase};
use crate::runtime::watermark::{Position, Watermarks};
use crate::runtime::{StreamsConfig, TaskIdle};
use crate::{
    BufferConfig, EmitStrategy, InputRecord, JoinWindows, KStream, SessionWindows, StreamsBuilder, Suppressed,
    TargetPartition, Task, TaskConfig, TaskId, TimeWindows, Topology,
};

const PARTITIONS: i32 = 3;
const KEYS: i64 = 3;
/// The size of a window, the gap of a session, the reach of a join, and their grace period.
const MINUTE: i64 = 60_000;
/// The time of the records that close all other windows.
const END: i64 = 1_000 * MINUTE;

#[derive(Debug, Clone, Copy)]
enum Kind {
    Tumbling,
    Suppressed,
    Sessions,
    /// Followed by windows in the same task, or after another repartitioning.
    OuterJoin {
        repartitions: bool,
    },
}

/// Groups by the value, and writes the key and start of each window with its final count.
fn topology(kind: Kind) -> Topology {
    let (builder, minute) = (StreamsBuilder::new(), Duration::from_secs(60));
    let by_value = |stream: KStream<i64, i64>| stream.select_key(|_, value| value.copied());
    let mut rows = by_value(builder.stream("left"));
    if let Kind::OuterJoin { repartitions } = kind {
        let windows = JoinWindows::of_time_difference(minute).with_grace(minute);
        rows = rows.outer_join(&by_value(builder.stream("right")), |key, _, _| *key.unwrap(), windows);
        rows = if repartitions { by_value(rows) } else { rows };
    }
    let (groups, on_close) = (rows.group_by_key(), EmitStrategy::OnWindowClose);
    let (windows, sessions) = (TimeWindows::of_size(minute), SessionWindows::of_inactivity_gap(minute));
    let counts = match kind {
        Kind::Sessions => groups.windowed_by_session(sessions.with_grace(minute)).emit_strategy(on_close).count(),
        Kind::Suppressed => {
            let counts = groups.windowed_by(windows.with_grace(minute)).count();
            counts.suppress(Suppressed::until_window_closes(BufferConfig::unbounded()))
        }
        _ => groups.windowed_by(windows.with_grace(minute)).emit_strategy(on_close).count(),
    };
    counts
        .to_stream()
        .map(|key, count| (key.map(|key| key.window.start_ms * KEYS + key.key), count.copied()))
        .to("out");
    builder.build().unwrap().emit_all_closed()
}

fn number(bytes: Option<&[u8]>) -> i64 {
    i64::from_be_bytes(bytes.unwrap().try_into().unwrap())
}

struct Model {
    random: u64,
    topology: Topology,
    config: StreamsConfig,
    logs: BTreeMap<TopicPartition, Vec<InputRecord>>,
    committed: BTreeMap<TopicPartition, OffsetAndMetadata>,
    watermarks: Watermarks,
    now_ms: i64,
}

impl Model {
    fn below(&mut self, limit: i64) -> i64 {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        i64::try_from(self.random >> 33).unwrap() % limit
    }

    fn append(&mut self, record: InputRecord) {
        let log = self.logs.entry(TopicPartition::new(&*record.topic, record.partition)).or_default();
        log.push(InputRecord { offset: log.len() as i64, ..record });
    }

    /// No record trails its partition by more than the grace period. Some partitions are sparse or empty.
    fn fill(&mut self, topic: &str) {
        for partition in 0..PARTITIONS {
            let (mut time_ms, step) = (MINUTE, 2 + self.below(4).pow(2));
            let mut rows = Vec::new();
            for _ in 0..self.below(4) * 15 {
                time_ms += self.below(step) * MINUTE / 2;
                rows.push((time_ms - self.below(3) * MINUTE / 2, self.below(KEYS)));
            }
            let closing =
                if self.config.closes_across_partitions { vec![self.below(KEYS)] } else { (0..KEYS).collect() };
            rows.extend(closing.into_iter().map(|key| (END, key)).filter(|_| partition == 0));
            for (timestamp_ms, value) in rows {
                let (topic, value) = (topic.into(), Some(value.to_be_bytes().to_vec().into()));
                self.append(InputRecord {
                    topic,
                    partition,
                    offset: 0,
                    timestamp_ms,
                    key: None,
                    value,
                    headers: vec![],
                });
            }
        }
    }

    fn records(&self, topic: &str) -> impl Iterator<Item = &InputRecord> {
        self.logs.values().flatten().filter(move |record| *record.topic == *topic)
    }

    fn start(&self, id: TaskId, partitions: Vec<TopicPartition>) -> LiveTask {
        let config = Arc::new(TaskConfig { caches_records: true, emit_interval_ms: 0, ..TaskConfig::new("app") });
        let mut task = Task::new(&self.topology, id, config, Arc::default(), END).unwrap();
        task.configure(self.config.time_settings(true));
        let sources = Sources::new(partitions, TaskIdle::Disabled);
        let mut live = LiveTask { task, phase: TaskPhase::Running, sources, restored: BTreeMap::new() };
        live.begin(&self.committed);
        for store in live.task.stores_mut() {
            let changelog = TopicPartition::new(&**store.changelog().unwrap(), id.partition);
            self.logs.get(&changelog).into_iter().flatten().for_each(|record| store.restore(record).unwrap());
        }
        live.task.start(END).unwrap();
        live
    }

    /// Processes one record or one batch of results. Returns whether there was any.
    fn step(&mut self, live: &mut LiveTask) -> bool {
        if live.task.has_pending_results() {
            live.task.advance(END).unwrap();
            return true;
        }
        let next = |(tp, next): (_, Option<i64>)| self.logs.get(tp)?.get(usize::try_from(next.unwrap_or(0)).ok()?);
        let heads = Vec::from_iter(live.sources.positions().filter_map(next).cloned());
        let Some(record) = (if self.below(3) == 0 { heads.first() } else { heads.last() }) else { return false };
        live.task.process(record, END).unwrap();
        live.sources.processed(&TopicPartition::new(&*record.topic, record.partition), record.offset);
        true
    }

    fn commit(&mut self, live: &mut LiveTask) {
        live.task.commit().unwrap();
        for record in live.task.take_outbox() {
            let partition = match record.partition {
                TargetPartition::Number(partition) => partition,
                _ => partition_of_key(record.key.as_ref().unwrap(), PARTITIONS),
            };
            let crate::OutputRecord { topic, key, value, headers, timestamp_ms, .. } = record;
            let timestamp_ms = timestamp_ms.unwrap_or(END);
            self.append(InputRecord { topic, partition, offset: 0, timestamp_ms, key, value, headers });
        }
        let positions = BTreeMap::from_iter(live.positions(|_| None));
        self.committed.extend(live.offsets(|tp| Some(positions[tp].offset)));
    }

    fn poll(&mut self) {
        let topics = Vec::from_iter(self.watermarks.readers().into_iter().map(|(_, topic)| topic));
        self.watermarks.set_partitions(topics.iter().map(|topic| (topic.clone(), PARTITIONS)).collect());
        let positions = self.committed.iter().map(|(tp, at)| (tp.clone(), Position::of(at)));
        let partitions = topics.iter().flat_map(|topic| self.watermarks.partitions_of(topic));
        let ends = partitions.map(|tp| (tp.clone(), self.logs.get(&tp).map_or(0, Vec::len) as i64)).collect();
        self.now_ms += 10_000;
        self.watermarks.update([("app".to_owned(), positions.collect())].into(), &ends, self.now_ms);
    }

    fn raise(&self, live: &mut LiveTask) {
        live.raise_watermark(&self.watermarks, |_| None);
    }

    /// Returns the number of late records.
    fn run(&mut self) -> u64 {
        let mut tasks = Vec::new();
        for found in self.topology.subtopologies("app") {
            let topics = found.source_topics.iter().chain(found.repartition_source_topics.iter().map(|t| &t.name));
            for partition in 0..PARTITIONS {
                let partitions = topics.clone().map(|topic| TopicPartition::new(topic.as_str(), partition)).collect();
                tasks.push(self.start(TaskId { subtopology: found.id, partition }, partitions));
            }
        }
        for _ in 0..tasks.len() * 60 {
            let chosen = usize::try_from(self.below(tasks.len() as i64)).unwrap();
            let live = &mut tasks[chosen];
            match self.below(40) {
                0 if self.below(4) == 0 => self.watermarks = Watermarks::new(&self.topology, &self.config),
                0..2 => *live = self.start(live.task.id(), live.sources.partitions().cloned().collect()),
                2..6 => self.poll(),
                6..14 => self.raise(live),
                14..22 => self.commit(live),
                _ => (0..self.below(8)).for_each(|_| _ = self.step(live)),
            }
        }
        for _ in 0..10 {
            for live in &mut tasks {
                self.raise(live);
                while self.step(live) {}
                self.commit(live);
            }
            self.poll();
        }
        tasks.iter().map(|live| live.task.committed_time().counts.late).sum()
    }

    fn expected(&self, kind: Kind) -> Vec<(i64, i64)> {
        let side = |topic| {
            let rows = self.records(topic).map(|record| (number(record.value.as_deref()), record.timestamp_ms));
            Vec::from_iter(rows.filter(|(_, time_ms)| *time_ms < END))
        };
        let mut rows = side("left");
        if let Kind::OuterJoin { .. } = kind {
            let (left, right) = (std::mem::take(&mut rows), side("right"));
            let joins = |a: &(i64, i64), b: &(i64, i64)| a.0 == b.0 && (a.1 - b.1).abs() <= MINUTE;
            for a in &left {
                rows.extend(right.iter().filter(|b| joins(a, b)).map(|b| a.max(b)));
            }
            for (own, other) in [(&left, &right), (&right, &left)] {
                rows.extend(own.iter().filter(|a| !other.iter().any(|b| joins(a, b))));
            }
        }
        rows.sort_unstable();
        let (mut counts, mut previous, mut start_ms) = (BTreeMap::new(), (-1, 0), 0);
        for (key, time_ms) in rows {
            start_ms = match kind {
                Kind::Sessions if previous.0 == key && time_ms - previous.1 <= MINUTE => start_ms,
                Kind::Sessions => time_ms,
                _ => time_ms / MINUTE * MINUTE,
            };
            *counts.entry(start_ms * KEYS + key).or_default() += 1;
            previous = (key, time_ms);
        }
        counts.into_iter().collect()
    }
}

/// Returns whether the output equals the batch result, and the number of late records.
fn outcome(kind: Kind, seed: u64, has_watermarks: bool, closes_across_partitions: bool) -> (bool, u64) {
    let (topology, mut config) = (topology(kind), StreamsConfig::new("app"));
    (config.watermark_enable, config.closes_across_partitions) = (has_watermarks, closes_across_partitions);
    let (watermarks, logs, committed) = (Watermarks::new(&topology, &config), BTreeMap::new(), BTreeMap::new());
    let mut model = Model { random: seed, topology, config, logs, committed, watermarks, now_ms: 0 };
    model.fill("left");
    model.fill("right");
    let late = model.run();
    let output = model.records("out").map(|record| (number(record.key.as_deref()), number(record.value.as_deref())));
    let mut output = Vec::from_iter(output);
    output.sort_unstable();
    (output == model.expected(kind), late)
}

const KINDS: [Kind; 5] = [
    Kind::Tumbling,
    Kind::Suppressed,
    Kind::Sessions,
    Kind::OuterJoin { repartitions: false },
    Kind::OuterJoin { repartitions: true },
];

#[test]
fn with_watermarks_history_gives_the_batch_result() {
    for kind in KINDS {
        for seed in 0..25 {
            assert_eq!(outcome(kind, seed, true, false), (true, 0), "{kind:?}, seed {seed}");
        }
    }
}

#[test]
fn one_record_can_close_the_windows_of_all_partitions() {
    for kind in KINDS.into_iter().filter(|kind| !matches!(kind, Kind::Suppressed)) {
        for seed in 0..25 {
            assert_eq!(outcome(kind, seed, true, true), (true, 0), "{kind:?}, seed {seed}");
        }
    }
}

#[test]
fn by_default_a_record_that_an_earlier_node_holds_back_is_not_late() {
    let late = |mut config: StreamsConfig| {
        let (builder, minute) = (StreamsBuilder::new(), Duration::from_secs(60));
        let limit = Suppressed::until_time_limit(10 * minute, BufferConfig::unbounded());
        let groups = builder.table::<i64, i64>("left").suppress(limit).to_stream().group_by_key();
        groups.windowed_by(TimeWindows::of_size(minute)).emit_strategy(EmitStrategy::OnWindowClose).count();
        let topology = builder.build().unwrap();
        config.watermark_enable = true;
        let (watermarks, logs, committed) = (Watermarks::new(&topology, &config), BTreeMap::new(), BTreeMap::new());
        let mut model = Model { random: 0, topology, config, logs, committed, watermarks, now_ms: 0 };
        [MINUTE, 5 * MINUTE, 20 * MINUTE].map(|timestamp_ms| {
            let (topic, key) = ("left".into(), Some(timestamp_ms.to_be_bytes().to_vec().into()));
            let (value, headers) = (key.clone(), Vec::new());
            model.append(InputRecord { topic, partition: 0, offset: 0, timestamp_ms, key, value, headers });
            model.run()
        })
    };
    let mut config = StreamsConfig::new("app");
    assert_eq!(late(config.clone()), [0, 0, 0]);
    config.closes_across_partitions = true;
    assert_eq!(late(config), [0, 0, 1]);
}

#[test]
fn without_watermarks_the_same_history_has_late_records() {
    for kind in KINDS {
        assert!((0..10).any(|seed| matches!(outcome(kind, seed, false, false), (false, 1..))), "{kind:?}");
    }
}
