//! Foreign clients against a broker: `compat/README.md` says what a driver is given and what it prints.
//!
//! One broker serves all the drivers, one after another; topics and groups are kept apart by a prefix. Everything of a
//! run lies in `target/compat/run`: the broker's configuration, log and data, and each driver's output.

mod certificates;
pub(crate) mod chaos;
mod clickhouse;
mod cluster_link;
mod comparison;
mod connectors;
mod containers;
mod conversation;
mod copiers;
pub(crate) mod deep_tests;
mod driver;
mod duckdb;
mod exchange;
mod fixtures;
mod hosted;
mod isolated;
mod kafka_tests;
mod kerberos;
mod kubernetes;
mod late_ends;
mod librdkafka;
mod mcp;
mod new_topics;
pub(crate) mod operators;
pub(crate) mod parts;
mod peer;
pub(crate) mod pipelines;
mod programs;
#[expect(
    clippy::disallowed_types,
    reason = "parking_lot would slow the build of xtask down, which every verb waits for"
)]
mod proxy;
pub(crate) mod queries;
mod rolling;
mod schema_registry;
mod security;
mod streams_failover;
mod table;
mod timeline;
mod transaction_versions;

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

use crate::count::Count;
use crate::prepare::{self, Prepared};
use crate::shell::{empty_dir, root, target};
use crate::suites::Build;
use conversation::Conversation;
use driver::Driver;
use exchange::Route;
pub(crate) use peer::free_ports;
use peer::{Broker, Peer, Place, Quorum};

/// What the verb was asked for.
#[derive(Debug, Default)]
pub(crate) struct Options {
    full: bool,
    write: bool,
    peer: Peer,
    clients: Vec<String>,
    /// Only those of the quick suite.
    quick: bool,
    /// The first of `clients` is the whole name of the only one.
    is_part: bool,
}

/// Clients that need neither a JVM nor a compiler.
const QUICK: [&str; 5] = ["kcat", "confluent-kafka", schema_registry::NAME, mcp::NAME, duckdb::NAME];

/// Words that name programs which copy topics.
const COPIERS: [&str; 4] = ["flink", "spark", "platformatic", "clickhouse"];

/// Parts that need only Apache Kafka's jars.
const NEED_KAFKA_ALONE: [&str; 5] = ["exchange", "rolling", "late-end", transaction_versions::NAME, kerberos::NAME];

impl Options {
    /// The clients of the quick suite, against the debug build.
    pub(crate) fn quick() -> Self {
        Self { peer: Peer::Ottla(Build::Debug), quick: true, ..Self::default() }
    }

    fn parse(args: &[String]) -> Result<Self> {
        let mut options = Self::default();
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            match arg.as_str() {
                "--full" => options.full = true,
                "--write" => options.write = true,
                "--peer" => options.peer = Peer::parse(args.next().map(String::as_str))?,
                flag if flag.starts_with('-') => bail!("no flag {flag}"),
                client => options.clients.push(client.to_owned()),
            }
        }
        if options.write && (options.peer == Peer::Kafka || !options.clients.is_empty()) {
            bail!("--write records what all the clients did with Ottla");
        }
        Ok(options)
    }

    /// Numbers of librdkafka's tests.
    fn numbers(&self) -> Vec<&str> {
        self.clients.iter().map(String::as_str).filter(|client| is_number(client)).collect()
    }

    /// What the chosen clients need.
    fn prepare(&self) -> Prepared {
        let only = |parts: &[&str]| {
            let is_one = |name: &String| is_number(name) || parts.iter().any(|part| name.starts_with(part));
            !self.clients.is_empty() && self.clients.iter().all(is_one)
        };
        if only(&[
            certificates::NAME,
            cluster_link::NAME,
            containers::NAME,
            fixtures::NAME,
            hosted::NAME,
            kubernetes::KUBELET,
            kubernetes::NAME,
        ]) || only(&isolated::NAMES)
        {
            return Prepared::default();
        }
        if only(&NEED_KAFKA_ALONE) {
            return prepare::kafka_alone(&root());
        }
        if !self.full && only(&["java", streams_failover::NAME]) {
            return prepare::java_alone(&root());
        }
        if only(&[&NEED_KAFKA_ALONE[..], &[librdkafka::NAME]].concat()) {
            return prepare::librdkafka_alone(&root());
        }
        if only(&COPIERS) {
            return prepare::copiers_alone(&root());
        }
        if only(&[&COPIERS[..], &[programs::NAME]].concat()) {
            return prepare::programs_alone(&root());
        }
        if only(&[connectors::ICEBERG]) {
            return prepare::iceberg_alone(&root());
        }
        if only(&[connectors::DEBEZIUM]) {
            return prepare::debezium_alone(&root());
        }
        if only(&[security::NAME, schema_registry::NAME, mcp::NAME, duckdb::NAME]) {
            return prepare::secured_alone(&root());
        }
        let mut prepared = prepare::everything(&root());
        if self.full {
            prepare::more_clients(&root(), &mut prepared);
        }
        prepared
    }

    fn wants(&self, name: &str) -> bool {
        if self.quick {
            return QUICK.contains(&name);
        }
        if self.is_part {
            return self.clients.first().is_some_and(|only| only == name);
        }
        self.clients.is_empty() || self.clients.iter().any(|wanted| name.contains(wanted.as_str()))
    }
}

fn is_number(client: &str) -> bool {
    client.bytes().all(|b| b.is_ascii_digit())
}

impl Count {
    fn steps(&mut self, steps: &[Step]) {
        for step in steps {
            if step.ok { self.passed += 1 } else { self.failed += 1 }
        }
    }

    /// Counts the steps of a client, or why it could not start.
    fn outcome(&mut self, name: &str, outcome: Result<Outcome, String>) {
        match outcome {
            Ok(outcome) => self.steps(&outcome.steps),
            Err(lacking) => self.not_run(&format!("compat {name}: {lacking}")),
        }
    }
}

/// One step of one client.
#[derive(Debug, Clone)]
pub(crate) struct Step {
    name: String,
    ok: bool,
    detail: String,
}

/// What one driver printed.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    /// Name and version, as the client itself says.
    client: String,
    version: String,
    steps: Vec<Step>,
}

/// The outcome of an exchange or a rolling replacement while it goes on.
struct Report {
    outcome: Outcome,
}

impl Report {
    fn new(name: &str) -> Self {
        Self { outcome: Outcome { client: name.to_owned(), ..Outcome::default() } }
    }

    fn note(&mut self, name: &str, result: Result<String>) {
        let (ok, detail) = match result {
            Ok(detail) => (true, detail),
            Err(e) => (false, format!("{e:#}").replace('\n', " | ")),
        };
        println!("    {name:<24} {:<5} {detail}", if ok { "ok" } else { "FAIL" });
        self.outcome.steps.push(Step { name: name.to_owned(), ok, detail });
    }

    fn say(&mut self, java: &mut Conversation, verb: &str) -> Result<()> {
        for step in java.say(verb)? {
            let result = if step.ok { Ok(step.detail) } else { Err(anyhow::anyhow!(step.detail)) };
            self.note(&step.name, result);
        }
        Ok(())
    }
}

/// `cargo xtask compat`.
pub(crate) fn verb(args: &[String]) -> Result<()> {
    if let Some((_, rest)) = args.split_first().filter(|(name, _)| *name == operators::NAME) {
        return operators::verb(rest);
    }
    if let Some((_, rest)) = args.split_first().filter(|(name, _)| *name == pipelines::NAME) {
        return pipelines::verb(rest);
    }
    for generator in &queries::GENERATORS {
        if let Some((_, rest)) = args.split_first().filter(|(name, _)| *name == generator.name) {
            return generator.verb(rest);
        }
    }
    if let Some(outcome) = deep_tests::verb(args) {
        return outcome;
    }
    if let Some(at) = args.iter().position(|arg| arg == kafka_tests::NAME) {
        return kafka_tests::verb(&[&args[..at], &args[at + 1..]].concat());
    }
    let options = Options::parse(args)?;
    let prepared = options.prepare();
    prepared.lacking.iter().for_each(|lack| println!("lacking: {lack}"));
    let mut count = Count::default();
    if options.clients.iter().any(|client| client == transaction_versions::NAME) {
        transaction_versions::run(&mut count, &prepared)?;
    }
    let others = options.clients.iter().any(|client| client != transaction_versions::NAME);
    if options.clients.is_empty() || others {
        if let Peer::Ottla(build) = options.peer {
            build.make()?;
        }
        count.add(run(&options, &prepared)?);
    }
    count.report_skips();
    println!("{count}");
    if count.failed > 0 {
        bail!("{} steps failed; what was printed lies in {}", count.failed, run_dir().display());
    }
    Ok(())
}

/// Where everything of a run lies.
fn run_dir() -> PathBuf {
    target().join("compat/run")
}

/// What has brokers of its own.
type Alone = fn(&mut Count, &Options, &Prepared, &Path) -> Result<()>;

const ALONE: [(&str, Alone); 35] = [
    (rolling::NAME, |count, options, prepared, dir| {
        if options.peer != Peer::Kafka {
            count.outcome(rolling::NAME, rolling::run(prepared, dir));
        }
        Ok(())
    }),
    (new_topics::NAME, |count, options, prepared, dir| {
        if options.peer != Peer::Kafka {
            count.outcome(new_topics::NAME, new_topics::run(prepared, dir));
        }
        Ok(())
    }),
    (late_ends::NAME, |count, options, prepared, dir| {
        count.outcome(late_ends::NAME, late_ends::run(options.peer, prepared, dir));
        Ok(())
    }),
    (streams_failover::NAME, |count, options, prepared, dir| {
        count.outcome(streams_failover::NAME, streams_failover::run(options.peer, prepared, dir));
        Ok(())
    }),
    (deep_tests::SQL.name, |count, options, prepared, _| deep_tests::SQL.run(count, options.peer, prepared)),
    (deep_tests::STREAMS_JAVA.name, |count, options, prepared, _| {
        deep_tests::STREAMS_JAVA.run(count, options.peer, prepared)
    }),
    (security::NAME, |count, options, prepared, dir| security::run(count, options.peer, prepared, dir)),
    (kerberos::NAME, |count, options, prepared, dir| kerberos::run(count, options.peer, prepared, dir)),
    (schema_registry::NAME, schema_registry::run),
    (mcp::NAME, mcp::run),
    (duckdb::NAME, duckdb::run),
    (programs::NAME, |count, options, prepared, dir| programs::run(count, options.peer, prepared, dir)),
    (copiers::FLINK_POOLING.name, |count, options, prepared, dir| {
        copiers::FLINK_POOLING.count(count, options.peer, prepared, dir)
    }),
    (copiers::FLINK_INCREMENTING.name, |count, options, prepared, dir| {
        copiers::FLINK_INCREMENTING.count(count, options.peer, prepared, dir)
    }),
    (copiers::SPARK.name, |count, options, prepared, dir| copiers::SPARK.count(count, options.peer, prepared, dir)),
    (copiers::PLATFORMATIC.name, |count, options, prepared, dir| {
        copiers::PLATFORMATIC.count(count, options.peer, prepared, dir)
    }),
    (clickhouse::NAME, |count, options, prepared, dir| {
        count.outcome(clickhouse::NAME, clickhouse::run(options.peer, prepared, dir));
        Ok(())
    }),
    (connectors::ICEBERG, |count, options, prepared, dir| {
        connectors::run(count, options.peer, prepared, dir, &driver::of_iceberg(prepared, options.peer.build()))
    }),
    (connectors::DEBEZIUM, |count, options, prepared, dir| {
        connectors::run(count, options.peer, prepared, dir, &driver::of_debezium(prepared, options.peer.build()))
    }),
    (certificates::NAME, |count, options, _, dir| certificates::run(count, options.peer, dir)),
    (cluster_link::NAME, |count, options, _, dir| cluster_link::run(count, options.peer, dir)),
    (containers::NAME, |count, options, _, _| containers::run(count, options.peer)),
    (fixtures::NAME, |count, options, _, dir| fixtures::run(count, options.peer, dir)),
    (hosted::NAME, |count, options, _, _| hosted::run(count, options.peer)),
    (isolated::FRANZ_GO.name, |count, options, _, dir| isolated::FRANZ_GO.run(count, options.peer, dir)),
    (isolated::SARAMA.name, |count, options, _, dir| isolated::SARAMA.run(count, options.peer, dir)),
    (isolated::AIOKAFKA.name, |count, options, _, dir| isolated::AIOKAFKA.run(count, options.peer, dir)),
    (isolated::RELEASED_DATA.name, |count, options, _, dir| isolated::RELEASED_DATA.run(count, options.peer, dir)),
    (isolated::UPGRADE.name, |count, options, _, dir| isolated::UPGRADE.run(count, options.peer, dir)),
    (isolated::TUTORIALS.name, |count, options, _, dir| isolated::TUTORIALS.run(count, options.peer, dir)),
    (isolated::RUST_APPLICATIONS.name, |count, options, _, dir| {
        if options.peer != Peer::Kafka {
            isolated::RUST_APPLICATIONS.run(count, options.peer, dir)?;
        }
        isolated::RUST_APPLICATIONS.run(count, Peer::Kafka, &dir.join("with-kafka"))
    }),
    (kubernetes::NAME, |count, options, _, _| kubernetes::run(count, options.peer)),
    (kubernetes::KUBELET, |count, options, _, _| kubernetes::run_kubelet(count, options.peer)),
    (kafka_tests::NAME, |count, options, _, _| kafka_tests::run_all(count, options.peer)),
    (librdkafka::NAME, |count, options, prepared, dir| {
        librdkafka::run(count, options.peer, prepared, dir, &options.numbers())
    }),
];

/// Runs the drivers that can run; the others are counted as skipped, each with its reason.
pub(crate) fn run(options: &Options, prepared: &Prepared) -> Result<Count> {
    let dir = if options.is_part { run_dir().join(options.title().replace(' ', "-")) } else { run_dir() };
    empty_dir(&dir)?;
    let drivers: Vec<Driver> = driver::all(prepared, options.peer.build(), options.full)
        .into_iter()
        .filter(|d| options.wants(d.name))
        .collect();
    let routes: Vec<Route> = exchange::all(options.full)
        .into_iter()
        .filter(|r| options.peer != Peer::Kafka && options.wants(r.name))
        .collect();
    let alone: Vec<Alone> = ALONE.iter().filter(|(name, _)| options.wants(name)).map(|(_, run)| *run).collect();
    if drivers.is_empty() && routes.is_empty() && alone.is_empty() {
        bail!("no client is called {:?}", options.clients);
    }
    let mut count = Count::default();
    if !drivers.is_empty() {
        against_one_broker(&mut count, options, prepared, &dir, &drivers)?;
    }
    for route in &routes {
        count.outcome(route.name, route.run(prepared, &dir));
    }
    for run in alone {
        run(&mut count, options, prepared, &dir)?;
    }
    Ok(count)
}

/// One broker and every driver against it.
fn against_one_broker(
    count: &mut Count,
    options: &Options,
    prepared: &Prepared,
    dir: &Path,
    drivers: &[Driver],
) -> Result<()> {
    let mut broker = Broker::start(options.peer, prepared, &Place::new(dir, Quorum::Static, &[])?, "broker.log")?;
    let mut outcomes = Vec::new();
    for driver in drivers {
        match driver.run(&broker, dir, &[]) {
            Ok(outcome) => outcomes.push(outcome),
            Err(lacking) => count.not_run(&format!("compat {}: {lacking}", driver.name)),
        }
        if !broker.is_alive() {
            println!("the broker ended; its last words:\n{}", broker.last_words());
            count.failed += 1;
            break;
        }
    }
    let stopped = broker.stop();
    count.passed += u64::from(stopped.is_ok());
    if let Err(e) = stopped {
        println!("stop FAILED: {e:#}\n{}", broker.last_words());
        count.failed += 1;
    }
    // What the broker left on disk is read by Kafka's own tool.
    let java = driver::all(prepared, options.peer.build(), false).into_iter().find(|d| d.name == "java");
    if !options.quick
        && let Some(Ok(at_rest)) = java.map(|java| java.run(&broker, dir, &["at-rest"]))
    {
        match outcomes.iter_mut().find(|o| o.client.starts_with("Java")) {
            Some(outcome) => outcome.steps.extend(at_rest.steps),
            None => count.steps(&at_rest.steps),
        }
    }

    outcomes.iter().for_each(|o| count.steps(&o.steps));
    let table = table::render(&outcomes);
    println!("\n{table}");
    if options.write {
        table::write(&root().join("compat/README.md"), &table)?;
    }
    Ok(())
}
