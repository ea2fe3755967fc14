//! Compares Kafka Streams in Java, `ottla-streams` and SQL: the same topics, one thread each, at least once.
//!
//! ```text
//! OTTLA_KAFKA_STREAMS=target/kafka/streams OTTLA_BIN=target/release/ottla \
//!   cargo run --release -p ottla-streams --example streams_compare -- localhost:9092 2000000 filter q0
//! ```
//!
//! Without names all workloads run. With `--json` each run is a line of JSON; `--reversed` lets SQL begin.
//! `--many-keys` gives each record its own key, `--idle=N` adds idle SQL queries, `--only=sql,rust` selects programs,
//! and `--restore` also measures a full restoration. All programs keep their state on disk.
//!
//! A run lasts from the first record that the program writes to the last one, in its output or an internal topic. Start
//! and assignment do not count, and the same is measured of all programs. CPU time and written bytes include the
//! graceful shutdown, which writes the rest of the state.

#![allow(clippy::disallowed_methods, reason = "a tool that starts processes")]

mod engines;
mod events;
mod programs;
mod usage;

use std::collections::{BTreeMap, BTreeSet};
use std::process::Child;
use std::sync::OnceLock;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::{Admin, ClientConfig, TopicPartition};
use ottla_env::task::signal;
use ottla_env::time::{self, Instant};
use ottla_streams::StreamsBuilder;
use ottla_streams::runtime::{Handlers, KafkaStreams, State, StreamsConfig};

use engines::Engine;
use programs::{WORKLOADS, Workload};
use usage::Usage;

type AnyError = Box<dyn std::error::Error>;

const DEFAULT_RECORDS: usize = 200_000;
/// Pause between two reads of the end offsets.
const LOOK: Duration = Duration::from_millis(20);
/// Time without output after which the committed offsets are checked.
const QUIET: Duration = Duration::from_secs(1);
/// A run that takes longer has failed.
const PATIENCE: Duration = Duration::from_secs(600);

#[tokio::main]
async fn main() -> Result<(), AnyError> {
    let (flags, words): (Vec<String>, Vec<String>) = std::env::args().skip(1).partition(|word| word.starts_with("--"));
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    if let [mode @ ("run" | "restore"), name, id, bootstrap, state] = words[..] {
        return run(mode, name, id, bootstrap, state).await;
    }
    let flag = |name: &str| flags.iter().find_map(|flag| flag.strip_prefix(name));
    let bootstrap = words.first().copied().unwrap_or("localhost:9092");
    let records = words.get(1).map_or(Ok(DEFAULT_RECORDS), |count| count.parse())?;
    let names = words.get(2..).unwrap_or_default();
    let chosen: Vec<&Workload> =
        WORKLOADS.iter().filter(|workload| names.is_empty() || names.contains(&workload.name)).collect();

    let mut client = ClientConfig::default();
    client.set("bootstrap.servers", bootstrap)?;
    let topics: BTreeSet<&str> = chosen.iter().flat_map(|workload| workload.sources).copied().collect();
    events::write(&client, &topics.into_iter().collect::<Vec<_>>(), records, flag("--many-keys").is_some()).await?;
    let directory = std::env::temp_dir().join(format!("streams-compare-{}", std::process::id()));
    std::fs::create_dir_all(&directory)?;
    let (mut engines, admin) =
        (Engine::all(&directory, flag("--idle=").map_or(Ok(0), str::parse)?)?, Admin::connect(&client).await?);
    engines.retain(|engine| flag("--only=").is_none_or(|names| names.contains(engine.name())));
    if flag("--reversed").is_some() {
        engines.reverse();
    }
    for workload in chosen {
        for engine in &engines {
            let id = format!("{}-{}-{}", workload.name, engine.name(), time::wall_clock_ms());
            let mut program = engine.start("run", workload, &id, bootstrap, &directory)?;
            let measured = measure(&admin, workload, &id, &mut program).await;
            program.kill()?;
            program.wait()?;
            let Measured { records, written, seconds, cpu_seconds, disk_bytes, mib } =
                measured.map_err(|error| format!("{id}: {error}; its log is in {}", directory.display()))?;
            let state_bytes = usage::size(&directory.join(&id));
            let mut restore_seconds = None;
            // A stateless program may have no directory.
            let _ = std::fs::remove_dir_all(directory.join(&id));
            if flag("--restore").is_some() && !matches!(engine, Engine::Sql(..)) {
                engine.start("restore", workload, &id, bootstrap, &directory)?.wait()?;
                let log = std::fs::read_to_string(directory.join(format!("{id}.log")))?;
                restore_seconds = Some(log.lines().find_map(|line| line.parse::<f64>().ok()).ok_or(log.as_str())?);
            }
            let (workload, engine, rate) = (workload.name, engine.name(), records as f64 / seconds);
            if flag("--json").is_some() {
                let line = serde_json::json!({
                    "workload": workload, "engine": engine, "records": records, "written": written,
                    "seconds": seconds, "cpu_seconds": cpu_seconds, "mib": mib,
                    "disk_bytes": disk_bytes, "state_bytes": state_bytes, "restore_seconds": restore_seconds,
                });
                println!("{line}");
            } else {
                println!(
                    "{workload:<8} {engine:<5} {rate:>9.0} records/s {cpu_seconds:>6.1} s of CPU {mib:>5.0} MiB, {written} records written"
                );
            }
        }
    }
    Ok(std::fs::remove_dir_all(&directory)?)
}

/// Runs a workload until SIGTERM, or until its state is restored.
async fn run(mode: &str, name: &str, id: &str, bootstrap: &str, state: &str) -> Result<(), AnyError> {
    let workload = WORKLOADS.iter().find(|workload| workload.name == name).ok_or("no such workload")?;
    let builder = StreamsBuilder::new();
    (workload.program)(&builder, &format!("{id}-out"));
    let mut config = StreamsConfig::new(id);
    config.set("bootstrap.servers", bootstrap)?;
    config.set("commit.interval.ms", "1000")?;
    config.set("state.dir", state)?;
    static RESTORE_START: OnceLock<Instant> = OnceLock::new();
    let handlers = Handlers::default().on_restore(|_| _ = RESTORE_START.get_or_init(Instant::now));
    let streams = KafkaStreams::with_handlers(builder.build()?, config, handlers)?;
    streams.start()?;
    tokio::select! {
        biased;
        () = signal::terminate() => {}
        _ = streams.wait_for(if mode == "restore" { State::Running } else { State::Error }) => {}
    }
    streams.error().map_or(Ok(()), Err)?;
    RESTORE_START.get().iter().for_each(|start| println!("{}", start.elapsed().as_secs_f64()));
    Ok(streams.close(PATIENCE).await?)
}

/// Result of a run.
struct Measured {
    /// Records of the sources.
    records: i64,
    /// Records that the program has written, in changelogs and repartition topics too.
    written: i64,
    seconds: f64,
    cpu_seconds: f64,
    /// Bytes written to files.
    disk_bytes: f64,
    /// The largest resident set.
    mib: f64,
}

async fn measure(admin: &Admin, workload: &Workload, id: &str, program: &mut Child) -> Result<Measured, AnyError> {
    let (started, mut began, mut written) = (Instant::now(), None, 0);
    let (mut last, mut before) = (started, Usage::default());
    loop {
        time::sleep(LOOK).await;
        if let Some(status) = program.try_wait()? {
            return Err(format!("the program exited with {status}").into());
        }
        if started.elapsed() > PATIENCE {
            return Err("timed out".into());
        }
        let current = Usage::of(program)?;
        let now: i64 = ends(admin, |topic| topic.contains(id)).await?.values().sum();
        if now > written {
            (last, written) = (Instant::now(), now);
            began.get_or_insert(last);
        } else if written == 0 {
            before = current;
        } else if last.elapsed() > QUIET && has_read_all(admin, workload, id).await? {
            break;
        }
    }
    let records = ends(admin, |topic| workload.sources.contains(&topic)).await?.values().sum();
    let seconds = last.saturating_duration_since(began.unwrap_or(started)).as_secs_f64().max(LOOK.as_secs_f64());
    let mib = usage::peak_mib(program)?;
    let Usage { cpu_seconds, disk_bytes } = Usage::until_exit(program)? - before;
    Ok(Measured { records, written, seconds, cpu_seconds, disk_bytes, mib })
}

/// The ends of all partitions of some topics.
async fn ends(admin: &Admin, is_wanted: impl Fn(&str) -> bool) -> Result<BTreeMap<TopicPartition, i64>, AnyError> {
    let topics = admin.list_topics().await?;
    let partitions = topics.iter().filter(|topic| is_wanted(&topic.name)).flat_map(|topic| {
        topic.partitions.iter().map(move |found| TopicPartition::new(topic.name.clone(), found.partition))
    });
    let wanted = partitions.map(|tp| (tp, OffsetSpec::Latest)).collect();
    let mut ends = BTreeMap::new();
    for (tp, end) in admin.list_offsets(&wanted).await? {
        ends.insert(tp, end?.offset);
    }
    Ok(ends)
}

/// Whether the groups of a program have committed the ends of all that they read.
async fn has_read_all(admin: &Admin, workload: &Workload, id: &str) -> Result<bool, AnyError> {
    let mut committed = BTreeMap::new();
    for group in admin.list_groups().await?.iter().filter(|group| group.id.contains(id)) {
        committed.extend(admin.group_offsets(&group.id).await?);
    }
    let is_read = |topic: &str| {
        workload.sources.contains(&topic) || committed.keys().any(|tp: &TopicPartition| *tp.topic == *topic)
    };
    let ends = ends(admin, is_read).await?;
    Ok(ends.iter().all(|(tp, end)| committed.get(tp).map_or(0, |at| at.offset) >= *end))
}
