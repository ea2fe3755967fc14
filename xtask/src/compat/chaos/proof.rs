//! `chaos MINUTES --into FILE`: faults that cause failovers, and a check of everything that the clients saw.
//!
//! ```text
//!   a piece of 10 minutes: new cluster ─> clients ─> fault, outage into FILE, fault, … ─> clients end ─> check, result into FILE
//! ```
//! `crates/testkit/src/clients.rs` checks the histories.

mod clients;
mod schedule;

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use serde_json::{Value, json};

use super::cluster::Cluster;
use super::fault::{FENCING_BOUND_MS, Fault, Random};
use super::options::Proof;
use super::results::Results;
use super::{metadata_log, secure};
use crate::compat::conversation::number;
use crate::compat::report::Report;
use crate::compat::timeline;
use crate::packages::test_command;
use crate::prepare::Prepared;
use crate::shell::empty_dir;
use clients::Clients;

/// Longest time with the same topics: a check holds the events of one piece in memory.
const PIECE: Duration = Duration::from_secs(600);

/// Longest time between the end of a fault and the next one. Faults also hit clients that still recover.
const PAUSE_MS: u64 = 500;

/// More deliveries than a record needs while nodes fail, and as many partitions as the other coordinators have.
const SHARE_GROUPS: &[(&str, &str)] =
    &[("group.share.delivery.count.limit", "10"), ("share.coordinator.state.topic.num.partitions", "3")];

/// The test that checks histories.
const CHECK: [&str; 3] = ["--package", "ottla-testkit", "--lib"];

/// Builds the check while there is a network.
pub(super) fn build_check() -> Result<()> {
    test_command(CHECK).args(["--quiet", "--no-run"]).run()
}

/// Runs pieces until the time is over, and prints the results of the whole file.
pub(super) fn run(report: &mut Report, prepared: &Prepared, dir: &Path, options: &Proof) -> Result<()> {
    empty_dir(dir)?;
    let end = Instant::now() + options.duration;
    let mut results = Results::open(&options.results)?;
    for piece in (1..).take_while(|piece| *piece == 1 || Instant::now() < end) {
        let dir = dir.join(format!("piece-{piece}"));
        let histories = dir.join("histories");
        std::fs::create_dir_all(&histories)?;
        let piece_end = end.min(Instant::now() + PIECE);
        let earlier_steps = report.outcome.steps.len();
        // The nodes end with the piece, before the next ones start. A cluster that cannot start ends the run.
        let outcome = Piece::start(prepared, options, &dir, &histories)?
            .run(report, &mut results, piece_end)
            .and_then(|()| check(&histories, &mut results));
        report.note("piece", outcome.with_context(|| format!("see {}", dir.display())).map(|()| results.last()));
        if report.outcome.steps[earlier_steps..].iter().all(|step| step.ok) {
            // Logs and histories of hours would fill the disk.
            std::fs::remove_dir_all(&dir)?;
        }
    }
    println!("{results}");
    Ok(())
}

/// A cluster with its clients.
struct Piece<'a> {
    options: &'a Proof,
    cluster: Cluster<'a>,
    clients: Clients,
    random: Random,
}

impl<'a> Piece<'a> {
    fn start(prepared: &'a Prepared, options: &'a Proof, dir: &Path, histories: &Path) -> Result<Self> {
        let mut cluster = Cluster::configure(prepared, dir, options.layout, options.kafkas, SHARE_GROUPS)?;
        cluster.ids().for_each(|id| cluster.set_binary(id, options.older.clone()));
        let secrets = options.is_secure.then(|| dir.join("secrets"));
        match &secrets {
            Some(secrets) => secure::start(&mut cluster, secrets)?,
            None => cluster.start()?,
        }
        let clients = Clients::start(prepared, &cluster.bootstrap(), secrets.as_deref(), dir, histories)?;
        Ok(Self { options, cluster, clients, random: Random::new() })
    }

    /// Causes faults until `end`, and until a rolling upgrade has been reverted.
    fn run(mut self, report: &mut Report, results: &mut Results, end: Instant) -> Result<()> {
        let (options, nodes) = (self.options, self.cluster.ids().count());
        for round in 0.. {
            if let Some(older) = &options.older {
                let (id, is_upgrade) = schedule::replacement(round, nodes);
                println!("    {} of node {id}", if is_upgrade { "upgrade" } else { "downgrade" });
                self.cluster.node(id).stop()?;
                self.cluster.set_binary(id, (!is_upgrade).then(|| older.clone()));
                self.cluster.start_nodes(&[id])?;
                self.clients.await_progress()?;
            }
            results.add(&self.fail(report, round).with_context(|| format!("round {round}"))?)?;
            if Instant::now() > end && (options.older.is_none() || (round + 1) % (2 * nodes) == 0) {
                break;
            }
        }
        let throttled = self.clients.finish()?;
        if options.is_secure {
            let outcome = (throttled > 0).then(|| format!("{throttled} responses throttled"));
            report.note("quota", outcome.context("no response was throttled"));
        }
        Ok(())
    }

    /// Causes the fault of a round, and returns its line for the results.
    fn fail(&mut self, report: &mut Report, round: usize) -> Result<Value> {
        let Self { options, cluster, clients, random } = self;
        clients.librdkafka.ask("renew")?;
        std::thread::sleep(Duration::from_millis(random.below(PAUSE_MS)));
        let (fault, target) = schedule::fault(round, &options.faults, options.layout);
        let controller = cluster.quorum()?.leader;
        let nodes = cluster.select(target, controller, random.below(1 << 16) as usize);
        let lasts_ms = fault.duration_ms(random, !cluster.runs_only_tested_binary());
        clients.librdkafka.ask("fault")?;
        let at_ms = timeline::now_ms();
        println!("    {} of {nodes:?} for {lasts_ms} ms; node {controller} is the active controller", fault.name());
        fault.cause(cluster, &nodes, Duration::from_millis(lasts_ms))?;
        if matches!(fault, Fault::Isolate | Fault::DropSent | Fault::DropReceived) {
            clients.librdkafka.ask("isolated")?;
        } else if fault == Fault::BlockOutgoing {
            clients.librdkafka.ask("lost-heartbeats")?;
        }
        clients.await_progress()?;
        let gaps = clients.librdkafka.ask("gaps")?;
        let fenced_ms = self.check_fencing(report, fault, &nodes, at_ms)?;
        println!("      {gaps}{}", fenced_ms.map(|ms| format!(" fenced_ms={ms}")).unwrap_or_default());
        Ok(json!({
            "at_ms": at_ms, "variant": self.options.variant(), "fault": fault.name(), "nodes": nodes,
            "controller": controller, "lasts_ms": lasts_ms, "fenced_ms": fenced_ms, "gap_ms": number(&gaps, "gap_ms")?,
            "partition_gap_ms": number(&gaps, "partition_gap_ms")?,
            "events": { "workers that stood still": number(&gaps, "stood_still")? },
        }))
    }

    /// Returns the time until the last broker among `nodes` was fenced. Reports a fencing that is late or that hits
    /// another broker, unless some nodes run another binary, whose timing differs.
    fn check_fencing(&self, report: &mut Report, fault: Fault, nodes: &[usize], at_ms: i64) -> Result<Option<i64>> {
        let fencings = metadata_log::changes_since(&self.cluster, at_ms)?.fencings;
        let delay = |id| fencings.iter().find(|fencing| fencing.broker == id).map(|fencing| fencing.at_ms - at_ms);
        let delays: Option<Vec<i64>> = self.cluster.brokers().filter(|id| nodes.contains(id)).map(delay).collect();
        let longest = delays.iter().flatten().copied().max();
        if self.cluster.runs_only_tested_binary() {
            if fault.silences() && (delays.is_none() || longest > Some(FENCING_BOUND_MS)) {
                report.note("failover", Err(anyhow!("{nodes:?} not fenced within {FENCING_BOUND_MS} ms")));
            }
            for fencing in fencings.iter().filter(|fencing| !nodes.contains(&fencing.broker)) {
                let (broker, after_ms) = (fencing.broker, fencing.at_ms - at_ms);
                report.note("failover", Err(anyhow!("healthy broker {broker} fenced after {after_ms} ms")));
            }
        }
        Ok(longest)
    }
}

/// Checks the histories of a piece. Violations are an error, and in the results.
fn check(histories: &Path, results: &mut Results) -> Result<()> {
    let mut told = Vec::new();
    let test = test_command(CHECK).args(["--quiet", "--", "--ignored", "--nocapture", "histories_of_foreign_clients"]);
    let succeeded = test.env("OTTLA_HISTORIES", histories).lines(|line| told.push(line.to_owned()))?;
    let checked = told.iter().find_map(|line| line.split_once("checked: "));
    let (_, checked) = checked.with_context(|| told.join("\n"))?;
    results.add(&serde_json::from_str(checked)?)?;
    if !succeeded {
        bail!("{}", told.join("\n"));
    }
    Ok(())
}
