//! What a runtime relies on: state that moves with its changelogs, and records that cannot be processed.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ottla_streams::store::DiskStores;
use ottla_streams::{
    BoxError, BufferConfig, Consumed, EmitStrategy, GlobalStores, HandlerResponse, InputRecord, JoinWindows, Joined,
    Materialized, OutputRecord, PunctuationType, SessionWindows, StreamsBuilder, StreamsError, Suppressed, Task,
    TaskConfig, TaskId, TimeWindows, Topology,
};

type Text = String;

const ID: TaskId = TaskId { subtopology: 0, partition: 0 };

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn record(topic: &str, key: &str, value: Option<&str>, timestamp_ms: i64) -> InputRecord {
    let bytes = |text: &str| Bytes::from(text.to_owned());
    let (key, value) = (Some(bytes(key)), value.map(bytes));
    InputRecord {
        topic: topic.into(),
        partition: 0,
        offset: timestamp_ms,
        timestamp_ms,
        key,
        value,
        headers: Vec::new(),
    }
}

fn task(topology: &Topology, config: TaskConfig) -> Task {
    Task::new(topology, ID, Arc::new(config), Arc::new(GlobalStores::default()), 0).unwrap()
}

/// Processes records, and returns what the task wrote to topics and to changelogs.
fn run(task: &mut Task, inputs: &[InputRecord]) -> Vec<OutputRecord> {
    for input in inputs {
        task.process(input, 0).unwrap();
        task.commit().unwrap();
    }
    task.take_outbox()
}

/// One sub-topology with every kind of store.
fn all_stores() -> Topology {
    let builder = StreamsBuilder::new();
    let input = builder.stream::<Text, Text>("in");
    let versions = Materialized::in_store("versions").versioned(ms(1000));
    let table = builder.table_with::<Text, Text>("table", Consumed::default(), versions);
    let windows = JoinWindows::of_time_difference(ms(5)).with_grace(ms(5));
    input
        .left_join(&builder.stream::<Text, Text>("other"), |_, one, other| format!("{one}{other:?}"), windows)
        .to("joined");
    input.join_table(&table, |_, one, other| format!("{one}{other}")).to("enriched");
    let groups = input.group_by_key();
    groups.count_with(Materialized::in_store("counts")).to_stream().to("counts");
    let tumbling = groups.windowed_by(TimeWindows::of_size(ms(10))).count();
    tumbling.suppress(Suppressed::until_window_closes(BufferConfig::unbounded())).to_stream().to("windows");
    groups.windowed_by_session(SessionWindows::of_inactivity_gap(ms(10))).count().to_stream().to("sessions");
    builder.build().unwrap()
}

/// Applies what a task wrote to its changelogs, as far as another one does not have it.
fn restore(task: &mut Task, written: &[OutputRecord]) -> usize {
    let (mut offsets, mut restored) = (BTreeMap::<_, i64>::new(), 0);
    for record in written {
        let store = record.topic.strip_prefix("app-").and_then(|name| name.strip_suffix("-changelog"));
        let Some(store) = store.map(str::to_owned) else { continue };
        let next = offsets.entry(store.clone()).or_default();
        let offset = std::mem::replace(next, *next + 1);
        if offset < task.store(&store).unwrap().offset() {
            continue;
        }
        let OutputRecord { topic, key, value, timestamp_ms, headers, .. } = record.clone();
        let timestamp_ms = timestamp_ms.unwrap_or(0);
        task.restore(&store, &InputRecord { topic, partition: 0, offset, timestamp_ms, key, value, headers }).unwrap();
        restored += 1;
    }
    restored
}

#[test]
fn a_task_goes_on_from_its_changelogs_and_from_disk() {
    let topology = all_stores();
    assert_eq!(topology.subtopologies("app")[0].changelog_topics.len(), 8);
    let directory = tempfile::tempdir().unwrap();
    let mut on_disk = TaskConfig::new("app");
    on_disk.stores = Arc::new(DiskStores::open(&directory).unwrap());
    let mut first = task(&topology, TaskConfig::new("app"));
    let mut third = task(&topology, on_disk.clone());
    first.start(0).unwrap();
    third.start(0).unwrap();
    let before = [
        record("table", "a", Some("x"), 1),
        record("in", "a", Some("1"), 2),
        record("in", "b", Some("2"), 3),
        record("table", "a", Some("y"), 4),
        record("other", "b", Some("3"), 5),
        record("table", "b", Some("z"), 6),
        record("table", "b", None, 7),
    ];
    let written = run(&mut first, &before);

    let mut second = task(&topology, TaskConfig::new("app"));
    let all = restore(&mut second, &written);
    second.start(0).unwrap();

    let (durable, lost) = before.split_at(5);
    let on_changelogs = run(&mut third, durable);
    third
        .checkpoint(0, |store| {
            let changelog = format!("app-{store}-changelog");
            i64::try_from(on_changelogs.iter().filter(|record| *record.topic == *changelog).count()).ok()
        })
        .unwrap();
    run(&mut third, lost);
    drop(third);
    let mut third = task(&topology, on_disk);
    let suppressed = third.stores().iter().find(|store| store.name().contains("SUPPRESS")).unwrap();
    assert!(suppressed.offset() > 0, "what is suppressed is on disk, too");
    assert!(restore(&mut third, &written) < all / 2, "most is on disk");
    third.start(0).unwrap();

    let after = [
        record("in", "a", Some("4"), 8),
        record("in", "b", Some("5"), 9),
        record("in", "a", Some("6"), 15),
        record("in", "c", Some("7"), 40),
        record("other", "c", Some("8"), 41),
        record("in", "a", Some("9"), 80),
    ];
    let first = run(&mut first, &after);
    assert!(first.iter().any(|record| &*record.topic == "windows"));
    assert_eq!(first, run(&mut second, &after));
    assert_eq!(first, run(&mut third, &after));
}

/// A task that goes on where another one has committed.
fn successor(topology: &Topology, of: &Task, written: &[OutputRecord]) -> Task {
    let mut next = task(topology, TaskConfig::new("app"));
    let topic = "in".into();
    next.resume(&topic, 0, of.partition_time_ms(&topic, 0), of.processor_metadata());
    restore(&mut next, written);
    next.start(0).unwrap();
    next
}

#[test]
fn a_closed_window_stays_closed_when_its_task_moves() {
    let builder = StreamsBuilder::new();
    let windows = builder.stream::<Text, Text>("in").group_by_key().windowed_by(TimeWindows::of_size(ms(10)));
    windows.count().to_stream().to("counts");
    windows.emit_strategy(EmitStrategy::OnWindowClose).count().to_stream().to("results");
    let topology = builder.build().unwrap();
    let mut first = task(&topology, TaskConfig::new("app"));
    first.start(0).unwrap();
    let written = run(&mut first, &[record("in", "a", Some("1"), 1), record("in", "a", Some("2"), 15)]);
    let number = |written: &[OutputRecord], topic: &str| written.iter().filter(|out| &*out.topic == topic).count();
    assert_eq!((number(&written, "counts"), number(&written, "results")), (2, 0), "results come once in a second");
    first.process(&record("in", "a", Some("3"), 16), 1000).unwrap();
    let written = [written, first.take_outbox()].concat();
    assert_eq!(number(&written, "results"), 1);

    let mut second = successor(&topology, &first, &written);
    assert_eq!(second.stream_time_ms(), 16);
    let late = run(&mut second, &[record("in", "a", Some("late"), 2)]);
    assert_eq!((number(&late, "counts"), number(&late, "results"), second.dropped_records()), (0, 0, 2));
}

#[test]
fn closed_windows_are_emitted_before_their_rows_expire() {
    let (builder, minute) = (StreamsBuilder::new(), ms(60_000));
    let groups = builder.stream::<Text, Text>("in").group_by_key();
    let windows = groups.windowed_by(TimeWindows::of_size(minute)).emit_strategy(EmitStrategy::OnWindowClose);
    windows.count().to_stream().to("windows");
    let sessions = groups.windowed_by_session(SessionWindows::of_inactivity_gap(minute));
    sessions.emit_strategy(EmitStrategy::OnWindowClose).count().to_stream().to("sessions");
    let topology = builder.build().unwrap();
    let inputs: Vec<InputRecord> = (1..=100).map(|row| record("in", "a", Some("x"), row * 600_000)).collect();
    for (topology, expected) in [(topology.clone(), 0), (topology.emit_all_closed(), 99)] {
        let mut task = task(&topology, TaskConfig::new("app"));
        task.start(0).unwrap();
        let written = run(&mut task, &inputs);
        let number = |topic: &str| written.iter().filter(|out| &*out.topic == topic).count();
        assert_eq!((number("windows"), number("sessions")), (expected, expected));
    }
}

#[test]
fn closed_windows_are_emitted_when_no_record_follows() {
    let builder = StreamsBuilder::new();
    let windows = builder.stream::<Text, Text>("in").group_by_key().windowed_by(TimeWindows::of_size(ms(10)));
    let windows = windows.emit_strategy(EmitStrategy::OnWindowClose);
    windows.count_with(Materialized::default().with_retention(ms(86_400_000))).to_stream().to("out");
    let mut task = task(&builder.build().unwrap().emit_all_closed(), TaskConfig::new("app"));
    task.start(0).unwrap();
    let inputs = [15, 25, 35].map(|timestamp_ms| record("in", "a", Some("x"), timestamp_ms));
    let number = |written: Vec<OutputRecord>| written.iter().filter(|out| &*out.topic == "out").count();
    assert_eq!(number(run(&mut task, &inputs)), 0);
    assert!(task.punctuate(PunctuationType::WallClockTime, 1000).unwrap());
    assert_eq!(number(task.take_outbox()), 2);
    assert!(!task.punctuate(PunctuationType::WallClockTime, 9000).unwrap(), "an idle task has nothing to look for");
}

#[test]
fn a_record_that_waits_for_a_row_survives_when_its_task_moves() {
    let builder = StreamsBuilder::new();
    let table = Materialized::in_store("rows").versioned(ms(1000));
    let table = builder.table_with::<Text, Text>("table", Consumed::default(), table);
    let joined = Joined::default().with_grace_period(ms(10));
    builder.stream::<Text, Text>("in").join_table_with(&table, |_, one, row| format!("{one}{row}"), joined).to("out");
    let topology = builder.build().unwrap();
    let mut first = task(&topology, TaskConfig::new("app"));
    first.start(0).unwrap();
    let written = run(&mut first, &[record("table", "a", Some("x"), 1), record("in", "a", Some("1"), 5)]);
    let mut second = successor(&topology, &first, &written);
    let written = run(&mut second, &[record("in", "a", Some("2"), 5), record("in", "b", Some("3"), 50)]);
    let joined = written.iter().filter(|out| &*out.topic == "out").map(|out| out.value.clone().unwrap());
    assert_eq!(joined.collect::<Vec<_>>(), ["1x", "2x"]);
}

#[test]
fn a_record_that_no_serde_reads_stops_the_task_or_goes_to_the_dead_letter_queue() {
    let builder = StreamsBuilder::new();
    builder.stream::<Text, i64>("in").to("out");
    let topology = builder.build().unwrap();
    let bad = record("in", "a", Some("no number"), 7);

    let mut strict = task(&topology, TaskConfig::new("app"));
    strict.start(0).unwrap();
    let error = strict.process(&bad, 0).unwrap_err();
    assert_eq!(
        error.to_string(),
        "cannot deserialize the record at offset 7 of in-0: 9 bytes is an invalid length for i64"
    );
    assert!(matches!(error, StreamsError::Deserialization { .. }));

    let mut config = TaskConfig::new("app");
    config.deserialization_exception_handler = Arc::new(|_, _| HandlerResponse::resume());
    config.dead_letter_queue = Some("dead".to_owned());
    let mut lenient = task(&topology, config);
    lenient.start(0).unwrap();
    let written = run(&mut lenient, std::slice::from_ref(&bad));
    assert_eq!(written.len(), 1);
    assert_eq!((&*written[0].topic, &written[0].value), ("dead", &bad.value));
    let header =
        |name: &str| written[0].headers.iter().find(|(key, _)| **key == *name.as_bytes()).unwrap().1.clone().unwrap();
    assert_eq!(header("__streams.errors.message"), "9 bytes is an invalid length for i64");
    assert_eq!(header("__streams.errors.offset"), "7");
}

#[test]
fn a_failing_processor_costs_the_task_its_record_only() {
    let builder = StreamsBuilder::new();
    let input = builder.stream::<Text, Text>("in");
    input.to("before");
    input.process(|| Picky, &[]).to("out");
    let topology = builder.build().unwrap();
    let inputs =
        [record("in", "a", Some("good"), 1), record("in", "a", Some("bad"), 2), record("in", "a", Some("good"), 3)];

    let mut strict = task(&topology, TaskConfig::new("app"));
    strict.start(0).unwrap();
    strict.process(&inputs[0], 0).unwrap();
    let error = strict.process(&inputs[1], 0).unwrap_err().to_string();
    assert_eq!(error, "processor KSTREAM-PROCESSOR-0000000002 of task 0_0 failed at offset 2 of in-0: it is bad");

    let mut config = TaskConfig::new("app");
    config.processing_exception_handler = Arc::new(|_, _| HandlerResponse::resume());
    let mut lenient = task(&topology, config);
    lenient.start(0).unwrap();
    let topics: Vec<_> = run(&mut lenient, &inputs).into_iter().map(|record| record.topic.to_string()).collect();
    assert_eq!(topics, ["before", "out", "before", "before", "out"]);
}

struct Picky;

impl ottla_streams::Processor<Text, Text, Text, Text> for Picky {
    fn process(
        &mut self,
        context: &mut ottla_streams::Context<'_, Text, Text>,
        record: ottla_streams::Record<'_, Text, Text>,
    ) -> Result<(), ottla_streams::BoxError> {
        if record.value.is_some_and(|value| value == "bad") { Err("it is bad".into()) } else { context.forward(record) }
    }
}

#[test]
fn records_of_all_partitions_come_in_the_order_of_their_time() {
    let builder = StreamsBuilder::new();
    let late = Consumed::default().with_timestamp_extractor(|record, _, _| Ok(record.timestamp_ms + 100));
    builder.stream::<Text, Text>("one").merge(&builder.stream_with("two", late)).to("out");
    let mut task = task(&builder.build().unwrap(), TaskConfig::new("app"));
    task.start(0).unwrap();
    for input in [
        record("two", "a", None, 1),
        record("one", "b", None, 50),
        record("one", "c", None, 200),
        record("two", "d", None, 2),
    ] {
        task.enqueue(input);
    }
    assert_eq!(task.queued("two", 0), 2);
    let keys: Vec<_> = std::iter::from_fn(|| task.process_next(0).unwrap()).map(|record| record.key.unwrap()).collect();
    assert_eq!(keys, ["b", "a", "d", "c"]);
    assert_eq!(task.stream_time_ms(), 200);
}

/// Counts its punctuations.
struct Ticking(Arc<AtomicUsize>);

impl ottla_streams::FixedKeyProcessor<Text, Text, Text> for Ticking {
    fn init(&mut self, context: &mut ottla_streams::FixedKeyContext<'_, Text, Text>) -> Result<(), BoxError> {
        context.context().schedule(ms(10), PunctuationType::StreamTime);
        Ok(())
    }

    fn process(
        &mut self,
        context: &mut ottla_streams::FixedKeyContext<'_, Text, Text>,
        record: ottla_streams::FixedKeyRecord<'_, Text, Text>,
    ) -> Result<(), BoxError> {
        context.forward(record)
    }

    fn punctuate(
        &mut self,
        _: &mut ottla_streams::FixedKeyContext<'_, Text, Text>,
        due: ottla_streams::Punctuation,
    ) -> Result<(), BoxError> {
        self.0.fetch_add(usize::try_from(due.timestamp_ms)?, Ordering::Relaxed);
        Ok(())
    }
}

#[test]
fn a_processor_of_values_is_called_when_its_punctuation_is_due() {
    let (builder, times) = (StreamsBuilder::new(), Arc::new(AtomicUsize::new(0)));
    let counted = times.clone();
    builder.stream::<Text, Text>("in").process_values(move || Ticking(counted.clone()), &[]).to("out");
    let mut task = task(&builder.build().unwrap(), TaskConfig::new("app"));
    task.start(0).unwrap();
    for timestamp_ms in [5, 7, 31] {
        task.process(&record("in", "a", None, timestamp_ms), 0).unwrap();
        task.punctuate(PunctuationType::StreamTime, 0).unwrap();
    }
    assert_eq!(times.load(Ordering::Relaxed), 5 + 31, "the first one is due at once");
}

/// Runs records with a commit after some of them. Returns the last value of each key of each topic, and the number of
/// records written.
fn run_in_batches(
    topology: &Topology,
    caches_records: bool,
    inputs: &[InputRecord],
) -> (BTreeMap<String, Bytes>, usize) {
    let mut config = TaskConfig::new("app");
    config.caches_records = caches_records;
    let mut task = task(topology, config);
    task.start(0).unwrap();
    let mut written = Vec::new();
    for batch in inputs.chunks(8) {
        batch.iter().for_each(|input| task.process(input, 0).unwrap());
        task.commit().unwrap();
        assert_eq!(task.cached_bytes(), 0);
        written.extend(task.take_outbox());
    }
    let number = written.len();
    let mut last = BTreeMap::new();
    for OutputRecord { topic, key, value, .. } in written {
        let key = format!("{topic} {:?}", key.unwrap());
        match value {
            Some(value) => last.insert(key, value),
            None => last.remove(&key),
        };
    }
    (last, number)
}

#[test]
fn a_record_cache_changes_the_number_of_updates_and_not_their_end() {
    let mut random = 1_u32;
    let mut next = |below: u32| {
        random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        (random >> 8) % below
    };
    let inputs: Vec<_> = (0..400)
        .map(|number| {
            let value = (next(5) > 0).then(|| next(10).to_string());
            record(["in", "other", "table"][next(3) as usize], &next(4).to_string(), value.as_deref(), number / 2)
        })
        .collect();
    let topology = all_stores();
    let ((each, updates), (cached, fewer)) =
        (run_in_batches(&topology, false, &inputs), run_in_batches(&topology, true, &inputs));
    // A change that is held back has the row of the last commit as its old one.
    let differs = |key: &&String| !key.contains("SUPPRESS") && each.get(*key) != cached.get(*key);
    assert_eq!(each.keys().chain(cached.keys()).filter(differs).collect::<Vec<_>>(), Vec::<&String>::new());
    assert!(fewer < updates * 9 / 10, "{fewer} of {updates}");
}

#[test]
fn a_cached_update_has_the_row_of_the_last_commit_as_its_old_one() {
    let builder = StreamsBuilder::new();
    let table = builder.table_with::<Text, Text>("table", Consumed::default(), Materialized::in_store("rows"));
    table.group_by(|key, value| Some((value.clone(), key.clone()))).count().to_stream().to("counts");
    let mut config = TaskConfig::new("app");
    config.caches_records = true;
    let mut task = task(&builder.build().unwrap(), config);
    task.start(0).unwrap();
    let mut commit = |values: &[Option<&str>]| -> Vec<String> {
        values.iter().for_each(|value| task.process(&record("table", "a", *value, 1), 0).unwrap());
        let row = task.store("rows").unwrap().key_value::<Text, Text>().unwrap().get(&"a".to_owned()).unwrap();
        assert_eq!(row.as_deref(), *values.last().unwrap(), "readers see each update");
        assert!(task.take_outbox().is_empty());
        task.commit().unwrap();
        let changes = task.take_outbox().into_iter().filter(|out| out.topic.ends_with("-repartition"));
        changes.map(|change| format!("{:?} {:?}", change.key.unwrap(), change.value.unwrap())).collect()
    };
    assert_eq!(commit(&[Some("x")]), [r#"b"x" b"a\x01""#]);
    assert_eq!(commit(&[Some("y"), Some("z")]), [r#"b"x" b"a\0""#, r#"b"z" b"a\x01""#]);
    assert_eq!(commit(&[None]), [r#"b"z" b"a\0""#]);
    assert_eq!(commit(&[Some("w"), None]), Vec::<String>::new());
}

#[test]
fn a_task_does_not_keep_the_bytes_of_a_processed_record() {
    let builder = StreamsBuilder::new();
    builder.stream::<Text, Text>("in").filter(|_, _| false).to("out");
    let mut task = task(&builder.build().unwrap(), TaskConfig::new("app"));
    task.start(0).unwrap();
    let input = record("in", "key", Some("value"), 1);
    task.process(&input, 0).unwrap();
    assert!(input.key.unwrap().is_unique() && input.value.unwrap().is_unique());
}
