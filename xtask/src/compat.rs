//! Foreign clients against a broker: `compat/README.md` says what a driver is given and what it prints.
//!
//! One broker serves all the drivers, one after another; topics and groups are kept apart by a prefix. Everything of a
//! run lies in `target/compat/run`: the broker's configuration, log and data, and each driver's output.
//!
//! Imports run in one direction:
//!
//! ```text
//!   this file       the options, and the table of the suites that start their own brokers
//!   suites          one module each, such as security.rs; they are given a Setup
//!   shared modules  setup, report, peer, driver, conversation, comparison, proxy, timeline, table
//! ```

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
pub(crate) mod postgres;
mod programs;
#[expect(
    clippy::disallowed_types,
    reason = "parking_lot would slow the build of xtask down, which every verb waits for"
)]
mod proxy;
pub(crate) mod queries;
mod report;
mod rolling;
mod schema_registry;
mod security;
mod setup;
mod streams_failover;
mod table;
mod timeline;
mod transaction_versions;

use std::path::Path;

use anyhow::{Result, bail};

use crate::count::Count;
use crate::prepare::{self, Prepared};
use crate::shell::{empty_dir, root};
use crate::suites::Build;
use Suite::{Counted, OttlaOnly, Steps};
use driver::Driver;
use exchange::Route;
pub(crate) use peer::free_ports;
use peer::{Broker, Peer, Place, Quorum};
use report::Outcome;
use setup::{Setup, run_dir};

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

    /// Names a part.
    pub(crate) fn title(&self) -> String {
        match &self.clients[..] {
            [name, first, .., last] => format!("client {name} {first} to {last}"),
            names => format!("client {}", names.join(" ")),
        }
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
        if only(&[driver::ICEBERG]) {
            return prepare::iceberg_alone(&root());
        }
        if only(&[driver::DEBEZIUM]) {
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

/// `cargo xtask compat`.
pub(crate) fn verb(args: &[String]) -> Result<()> {
    if let Some((_, rest)) = args.split_first().filter(|(name, _)| *name == operators::NAME) {
        return operators::verb(rest);
    }
    if let Some((_, rest)) = args.split_first().filter(|(name, _)| *name == pipelines::NAME) {
        return pipelines::verb(rest);
    }
    if let Some((_, rest)) = args.split_first().filter(|(name, _)| *name == postgres::NAME) {
        return postgres::verb(rest);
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

/// A suite that starts its own brokers.
#[derive(Clone, Copy)]
enum Suite {
    /// Counts its own tests.
    Counted(fn(&mut Count, &Setup) -> Result<()>),
    /// Returns its steps, or the prerequisite that is missing.
    Steps(fn(&Setup) -> Result<Outcome, String>),
    /// Like `Steps`, but `--peer kafka` omits it.
    OttlaOnly(fn(&Setup) -> Result<Outcome, String>),
}

const SUITES: [(&str, Suite); 35] = [
    (rolling::NAME, OttlaOnly(rolling::run)),
    (new_topics::NAME, OttlaOnly(new_topics::run)),
    (late_ends::NAME, Steps(late_ends::run)),
    (streams_failover::NAME, Steps(streams_failover::run)),
    (deep_tests::SQL.name, Counted(|count, setup| deep_tests::SQL.run(count, setup.peer, setup.prepared))),
    (
        deep_tests::STREAMS_JAVA.name,
        Counted(|count, setup| deep_tests::STREAMS_JAVA.run(count, setup.peer, setup.prepared)),
    ),
    (security::NAME, Counted(security::run)),
    (kerberos::NAME, Counted(kerberos::run)),
    (schema_registry::NAME, Counted(schema_registry::run)),
    (mcp::NAME, Counted(mcp::run)),
    (duckdb::NAME, Counted(duckdb::run)),
    (programs::NAME, Counted(programs::run)),
    (copiers::FLINK_POOLING.name, Steps(|setup| copiers::FLINK_POOLING.run(setup))),
    (copiers::FLINK_INCREMENTING.name, Steps(|setup| copiers::FLINK_INCREMENTING.run(setup))),
    (copiers::SPARK.name, Steps(|setup| copiers::SPARK.run(setup))),
    (copiers::PLATFORMATIC.name, Steps(|setup| copiers::PLATFORMATIC.run(setup))),
    (clickhouse::NAME, Steps(clickhouse::run)),
    (driver::ICEBERG, Counted(connectors::iceberg)),
    (driver::DEBEZIUM, Counted(connectors::debezium)),
    (certificates::NAME, Counted(certificates::run)),
    (cluster_link::NAME, Counted(cluster_link::run)),
    (containers::NAME, Counted(containers::run)),
    (fixtures::NAME, Counted(fixtures::run)),
    (hosted::NAME, Counted(hosted::run)),
    (isolated::FRANZ_GO.name, Counted(|count, setup| isolated::FRANZ_GO.run(count, setup))),
    (isolated::SARAMA.name, Counted(|count, setup| isolated::SARAMA.run(count, setup))),
    (isolated::AIOKAFKA.name, Counted(|count, setup| isolated::AIOKAFKA.run(count, setup))),
    (isolated::RELEASED_DATA.name, Counted(|count, setup| isolated::RELEASED_DATA.run(count, setup))),
    (isolated::UPGRADE.name, Counted(|count, setup| isolated::UPGRADE.run(count, setup))),
    (isolated::TUTORIALS.name, Counted(|count, setup| isolated::TUTORIALS.run(count, setup))),
    (isolated::RUST_APPLICATIONS.name, Counted(isolated::rust_applications)),
    (kubernetes::NAME, Counted(kubernetes::run)),
    (kubernetes::KUBELET, Counted(kubernetes::run_kubelet)),
    (kafka_tests::NAME, Counted(kafka_tests::run_all)),
    (librdkafka::NAME, Counted(librdkafka::run)),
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
    let suites: Vec<(&str, Suite)> = SUITES.into_iter().filter(|(name, _)| options.wants(name)).collect();
    if drivers.is_empty() && routes.is_empty() && suites.is_empty() {
        bail!("no client is called {:?}", options.clients);
    }
    let mut count = Count::default();
    if !drivers.is_empty() {
        against_one_broker(&mut count, options, prepared, &dir, &drivers)?;
    }
    for route in &routes {
        count.outcome(route.name, route.run(prepared, &dir));
    }
    let setup = Setup { peer: options.peer, prepared, dir: &dir, quick: options.quick, numbers: &options.numbers() };
    for (name, suite) in suites {
        match suite {
            Counted(run) => run(&mut count, &setup)?,
            OttlaOnly(_) if options.peer == Peer::Kafka => {}
            Steps(run) | OttlaOnly(run) => count.outcome(name, run(&setup)),
        }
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
