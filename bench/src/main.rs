//! Measures what a message costs the broker: Ottla beside the floor broker (`bench/floor`), Apache Kafka and, where it
//! can, Tansu, alternating, under librdkafka's own rdkafka_performance and, where that has no way to say it, under a
//! loader of our own.
//!
//! ```text
//! for each workload, for each round:            floor, Ottla, Kafka, Kafka tuned, Tansu   or the other way round
//!     sync ─> start on a fresh directory ─> warm-up ─> CPU clock ─> load ─> CPU clock ─> kill
//!
//! rows.rs       the rows            broker.rs   who is measured      client.rs, loader.rs, probe.rs   who loads
//! run.rs        one run             process.rs  the kernel's figures machine.rs            the machine
//! workload.rs   what a row may be   bounds.rs   and not exceed       compaction.rs, idle.rs, device.rs  other rows' runs
//! clients.rs    transactions, groups, logins                           encrypted.rs          TLS
//! stage.rs      large directories   wire.rs, answers.rs, batch.rs    a little of Kafka's protocol
//! trio.rs       clusters of three  streams.rs  Kafka Streams and SQL   latency.rs, rounds.rs  fixed rates over many topics
//! results.rs    results.json        report.rs, spread.rs, plot.rs    RESULTS.md, results.svg
//! ```
//!
//! The figure is broker CPU (user and system, by the process's own clock) per message, as the ratio of a round's runs:
//! wall-clock throughput on a small machine measures the client. Rounds in which the hypervisor took more than
//! [`MAX_STOLEN_PERCENT`] are repeated. Each row is written to `bench/results.json` as soon as it is complete, and
//! `bench/RESULTS.md` and `bench/results.svg` from that file.
#![allow(clippy::disallowed_methods, reason = "a tool beside the product: it starts processes and reads clocks")]

mod answers;
mod batch;
mod bounds;
mod broker;
mod client;
mod clients;
mod compaction;
mod device;
mod encrypted;
mod idle;
mod latency;
mod loader;
mod machine;
mod plot;
mod probe;
mod process;
mod report;
mod results;
mod rounds;
mod rows;
mod run;
mod spread;
mod stage;
mod streams;
mod trio;
mod wire;
mod workload;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};

use broker::Kind;
use client::Client;
use results::{Results, Row};
use rows::WORKLOADS;
use workload::Workload;

/// Rounds in which more CPU time than this was stolen do not count.
const MAX_STOLEN_PERCENT: f64 = 5.0;

/// Brokers that a run can do without.
const LEFT_OUT: [&str; 4] = ["floor", "kafka", "ottla", "tansu"];

const HELP: &str = "\
cargo xtask bench [WORKLOAD...] [--rounds N] [--scale FRACTION] [--without BROKER]... [--port PORT] [--print]

  WORKLOAD           a row's name or the beginning of it: w1, w1-1kb, trio; all without one.
                     sql: Kafka Streams in Java, ottla-streams and SQL; names of its workloads may follow: sql filter q0
                     latency: publish and end-to-end latency of three nodes, with 1, 3 and 100 topics
  --rounds N         rounds of each workload (5)
  --scale FRACTION   of the messages of a full run (1), to try the harness; implies --print
  --without BROKER   leaves one out: kafka, whose warm-up takes a minute a run, tansu, floor, ottla; implies --print
  --port PORT        the first of 36 ports on 127.0.0.1 that the brokers use (19777)
  --print            prints the results instead of writing them to bench/";

struct Options {
    rounds: usize,
    only: Vec<String>,
    scale: f64,
    without: Vec<String>,
    port: u16,
    print: bool,
}

impl Options {
    fn with(&self, broker: &str) -> bool {
        !self.without.iter().any(|other| other == broker)
    }
}

fn main() -> Result<()> {
    let Some(options) = parse(std::env::args().skip(1))? else {
        println!("{HELP}");
        return Ok(());
    };
    let root = root();
    if options.only.iter().any(|name| name == streams::NAME) {
        return section(&root, &options, streams::measure, streams::report).map(drop);
    }
    if options.only.iter().any(|name| name == latency::NAME) {
        let _quiet = (options.scale >= 1.0).then(|| (machine::Cubic::set(), machine::WarmMemory::touch()));
        let over = latency::exceeded(&section(&root, &options, latency::measure, latency::report)?);
        ensure!(over.is_empty(), "not as it should be: {}", over.join("; "));
        return Ok(());
    }
    let chosen: Vec<&Workload> = WORKLOADS
        .iter()
        .filter(|workload| {
            options.only.is_empty() || options.only.iter().any(|name| workload.name.starts_with(name.as_str()))
        })
        .collect();
    ensure!(!chosen.is_empty(), "there is no such workload\n{HELP}");
    let client = Client::new(&root);
    let mut kinds = Vec::new();
    if options.with("floor") {
        kinds.push(Kind::build_floor(&root, options.port)?);
    }
    if options.with("ottla") {
        kinds.push(Kind::build_ottla(&root, options.port)?);
    }
    if options.with("kafka") {
        kinds.extend(Kind::kafkas(&root, options.port)?);
    }
    if options.with("tansu") {
        kinds.push(Kind::tansu(&root, options.port)?);
    }
    let mut results = if options.print { Results::default() } else { results::read(&root)? };
    process::raise_descriptor_limit()?;
    // A trial of the harness leaves the machine as it is: others may use it.
    let is_full = options.scale >= 1.0;
    let _cubic = is_full.then(machine::Cubic::set);
    let _warm = is_full.then(machine::WarmMemory::touch);
    let mut over = Vec::new();
    let mut measured: Vec<&Workload> = Vec::new();
    for workload in chosen {
        let same = measured.iter().find(|other| workload.shape.is_measured_with(&other.shape));
        let row = match same.and_then(|other| results.rows.get(other.name)) {
            Some(row) => row.showing(&workload.shape),
            None => match measure(workload, &kinds, &client, &options, &root)? {
                Ok(row) => row,
                Err(disturbed) => {
                    over.push(disturbed);
                    continue;
                }
            },
        };
        measured.push(workload);
        results.rows.insert(workload.name.to_owned(), row);
        over.extend(bounds::exceeded(workload, &results));
        if !options.print {
            write(&root, &results)?;
        }
    }
    println!("{}", report::text(&results, ""));
    ensure!(over.is_empty(), "not as it should be: {}", over.join("; "));
    Ok(())
}

/// Measures and prints a section of the report that has rounds of its own.
fn section(
    root: &Path,
    options: &Options,
    measure: fn(&Path, &Options, &mut Results) -> Result<()>,
    report: fn(&mut String, &Results),
) -> Result<Results> {
    let mut results = if options.print { Results::default() } else { results::read(root)? };
    measure(root, options, &mut results)?;
    if !options.print {
        write(root, &results)?;
    }
    let mut text = String::new();
    report(&mut text, &results);
    println!("{text}");
    Ok(results)
}

fn write(root: &Path, results: &Results) -> Result<()> {
    results::write(root, results)?;
    let notes =
        "\n[Notes](NOTES.md): the profile behind each row that is over its bound, and what was tried without gain.\n";
    // `bench/lookups.py` writes this part.
    let lookups = std::fs::read_to_string(root.join("bench/lookups.md")).unwrap_or_default();
    let text = format!("{}\n{lookups}", report::text(results, notes));
    std::fs::write(root.join("bench/RESULTS.md"), text)?;
    std::fs::write(root.join("bench/results.svg"), report::picture(results, |_| true))?;
    let is_in_summary = |workload: &Workload| rows::SUMMARY.contains(&workload.name);
    Ok(std::fs::write(root.join("bench/summary.svg"), report::picture(results, is_in_summary))?)
}

fn parse(args: impl Iterator<Item = String>) -> Result<Option<Options>> {
    let mut options = Options {
        rounds: 5,
        only: Vec::new(),
        scale: 1.0,
        without: Vec::new(),
        port: broker::FIRST_PORT,
        print: false,
    };
    let mut args = args;
    while let Some(arg) = args.next() {
        let mut value = || args.next().ok_or_else(|| anyhow::anyhow!("{arg} needs a value\n{HELP}"));
        match arg.as_str() {
            "--rounds" => options.rounds = value()?.parse()?,
            "--scale" => options.scale = value()?.parse()?,
            "--without" => {
                let broker = value()?;
                ensure!(
                    LEFT_OUT.contains(&broker.as_str()),
                    "--without {broker}: it is one of {}",
                    LEFT_OUT.join(", ")
                );
                options.without.push(broker);
            }
            "--port" => {
                options.port = value()?.parse()?;
                ensure!(
                    (1..=u16::MAX - broker::PORTS_END).contains(&options.port),
                    "--port {}: {} ports must follow it",
                    options.port,
                    broker::PORTS_END
                );
            }
            "--print" => options.print = true,
            "--help" => return Ok(None),
            name if !name.starts_with('-') => options.only.push(name.to_owned()),
            other => bail!("{other} is no option\n{HELP}"),
        }
    }
    options.print |= options.scale < 1.0 || !options.without.is_empty();
    Ok(Some(options))
}

/// Runs a workload until as many rounds as are wanted were undisturbed, of at most twice as many; a sentence if there
/// were fewer.
fn measure(
    workload: &Workload,
    kinds: &[Kind],
    client: &Client,
    options: &Options,
    root: &Path,
) -> Result<Result<Row, String>> {
    let name = workload.name;
    // Apache Kafka takes minutes of a row, and many rows are about Ottla alone.
    let is_beside_kafka = workload.bounds.kafkas.is_some() || workload.shape.is_beside_kafka();
    let kinds = kinds.iter().filter(|kind| kind.can(&workload.shape) && (!kind.has_compiler() || is_beside_kafka));
    // A resident set does not depend on the time that the broker had.
    let max_stolen = if workload.unit().starts_with("resident") { f64::INFINITY } else { MAX_STOLEN_PERCENT };
    let mut stages = BTreeMap::new();
    let rows = rounds::undisturbed(name, root, options.rounds, max_stolen, |is_reversed| {
        let (mut runs, mut order) = (BTreeMap::new(), Vec::from_iter(kinds.clone()));
        if is_reversed {
            order.reverse();
        }
        for kind in order {
            let run = run::run(kind, workload, client, options.scale, stages.entry(kind.name).or_default())?;
            println!("{name:10} {:12} {run}", kind.name);
            runs.insert(kind.name.to_owned(), run);
        }
        Ok([(name.to_owned(), runs)].into())
    })?;
    let row = rows.and_then(|mut rows| rows.remove(name).ok_or_else(|| "no round ran".to_owned()));
    Ok(row.map_err(|why| format!("{name}: {why}, and the former row stays")))
}

/// The directory of built programs, which the environment may have moved.
fn target(root: &Path) -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root.join("target"), PathBuf::from)
}

/// The repository: the directory above this package.
fn root() -> PathBuf {
    let own = Path::new(env!("CARGO_MANIFEST_DIR"));
    own.parent().unwrap_or(own).to_owned()
}
