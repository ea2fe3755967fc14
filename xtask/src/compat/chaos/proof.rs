//! `chaos MINUTES --into FILE`: kills, pauses and pulled cables for as long as told, and a check of all that clients
//! saw.
//!
//! ```text
//!   a piece of 10 minutes: new cluster ─> clients ─> fault, outage into FILE, fault, … ─> clients end ─> check, result into FILE
//! ```
//! `compat/python/chaos.py` has the clients on librdkafka, `compat/java/exchange/Proof.java` those in Java. Their
//! histories are checked by `crates/testkit/src/clients.rs`. With `--kafka NODES` the first nodes are Apache Kafka.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};

use super::results::Results;
use super::{Asked, Fault, LONGEST_FAULT_MS, NODES, PROPERTIES, Random};
use crate::compat::conversation::Conversation;
use crate::compat::peer::{Broker, Peer, Place};
use crate::compat::{Report, timeline};
use crate::prepare::Prepared;
use crate::shell::{Cmd, root};
use crate::suites::Build;

/// Longest time with the same topics: a check holds the events of one piece in memory.
const PIECE: Duration = Duration::from_secs(600);

/// Longest time between the end of a fault and the next one. Faults also hit clients that still recover.
const PAUSE_MS: u64 = 500;

/// A fault lasts at least as long as clients may wait, so that its end hides no outage that is too long.
const SHORTEST_FAULT_MS: u64 = 1_500;

/// One fault of so many is long. The others end within [`SHORT_FAULT_MS`] after the shortest time.
const LONG_FAULTS: u64 = 10;
const SHORT_FAULT_MS: u64 = 500;

/// `broker.session.timeout.ms`: Apache Kafka fences no broker before it, so faults of its clusters last longer.
const SESSION_MS: u64 = 9_000;

/// More deliveries than a record needs while nodes fail, and as many partitions as the other coordinators have.
const SHARE_GROUPS: &[(&str, &str)] =
    &[("group.share.delivery.count.limit", "10"), ("share.coordinator.state.topic.num.partitions", "3")];

/// The test that checks histories.
const CHECK: [&str; 4] = ["test", "--package", "ottla-testkit", "--lib"];

/// Builds the check while there is a network.
pub(super) fn build_check() -> Result<()> {
    Cmd::cargo(CHECK).args(["--quiet", "--no-run"]).run()
}

/// Runs pieces until the time is over, and prints the results of the whole file.
pub(super) fn run(
    report: &mut Report,
    prepared: &Prepared,
    (server, classes): (&Path, &Path),
    dir: &Path,
    hosts: &[(String, String); 3],
    asked: &Asked,
    file: &Path,
) -> Result<()> {
    let end = Instant::now() + Duration::from_secs_f64(asked.minutes * 60.0);
    let mut results = Results::open(file)?;
    let mut random = Random(std::process::id().into());
    for piece in 1.. {
        if Instant::now() > end {
            break;
        }
        let dir = dir.join(format!("piece-{piece}"));
        let histories = dir.join("histories");
        std::fs::create_dir_all(&histories)?;
        let places = Place::apart(&dir, hosts.clone(), &[PROPERTIES, SHARE_GROUPS].concat())?;
        let piece_end = end.min(Instant::now() + PIECE);
        // The nodes end with the piece, before the next ones start.
        let outcome = Piece::start(prepared, (server, classes), places, asked.kafkas, &dir)
            .and_then(|mut piece| piece.run(&dir, &mut results, &mut random, piece_end))
            .and_then(|()| check(&histories, &mut results));
        if outcome.is_ok() {
            // Logs and histories of hours would fill the disk.
            std::fs::remove_dir_all(&dir)?;
        }
        report.note("piece", outcome.with_context(|| format!("see {}", dir.display())).map(|()| results.last()));
    }
    println!("{results}");
    Ok(())
}

/// A cluster with its clients.
struct Piece<'a> {
    prepared: &'a Prepared,
    places: Vec<Place>,
    /// So many of the first nodes are Apache Kafka.
    kafkas: usize,
    nodes: Vec<Broker>,
    /// Whether a node was paused or cut off since its start. The controller may wait longer for it the next time.
    was_silent: [bool; NODES],
    java: Conversation,
    python: Conversation,
}

impl<'a> Piece<'a> {
    fn start(
        prepared: &'a Prepared,
        (server, classes): (&Path, &Path),
        places: Vec<Place>,
        kafkas: usize,
        dir: &Path,
    ) -> Result<Self> {
        let spawn = |(node, place)| Broker::spawn(peer(node, kafkas), prepared, place, "node.log");
        let mut nodes: Vec<Broker> = places.iter().enumerate().map(spawn).collect::<Result<_>>()?;
        nodes.iter_mut().try_for_each(Broker::until_it_listens)?;
        let interpreter = prepared.python.as_ref().context("the Python clients are not there")?;
        let client = Cmd::new(interpreter).args([root().join("compat/python/chaos.py")]);
        let client = client.args([bootstrap(&places)]).args([dir.join("histories/librdkafka")]).args(["moved"]);
        let python = Conversation::start(client, &dir.join("python.log"))?;
        let java = Conversation::begin(server, classes, &dir.join("java.log"))?;
        Ok(Self { prepared, places, kafkas, nodes, was_silent: [false; NODES], java, python })
    }

    fn run(&mut self, dir: &Path, results: &mut Results, random: &mut Random, end: Instant) -> Result<()> {
        say(&mut self.python, "begin")?;
        say(&mut self.java, &format!("connect {}", bootstrap(&self.places)))?;
        say(&mut self.java, &format!("proof {}", dir.join("histories/java").display()))?;
        say(&mut self.python, "goes-on")?;
        for round in 1.. {
            if Instant::now() > end {
                break;
            }
            say(&mut self.python, "renew")?;
            std::thread::sleep(Duration::from_millis(random.below(PAUSE_MS)));
            let outage = self.fail(random, round).with_context(|| format!("round {round}"))?;
            results.add(&outage)?;
        }
        say(&mut self.java, "proof-written")?;
        say(&mut self.python, "end")?;
        say(&mut self.java, "proof-ends").map(drop)
    }

    /// Lets a node fail for a time, and returns how long clients waited.
    fn fail(&mut self, random: &mut Random, round: u64) -> Result<Value> {
        let node = random.below(NODES as u64) as usize;
        let fault = [Fault::Kill, Fault::Pause, Fault::Cut][random.below(3) as usize];
        let lasts_ms = length_ms(random, self.kafkas);
        let at_ms = timeline::now_ms();
        say(&mut self.python, "fault")?;
        fault.begin(node, &mut self.nodes[node])?;
        std::thread::sleep(Duration::from_millis(lasts_ms));
        let start =
            || Broker::start(peer(node, self.kafkas), self.prepared, &self.places[node], &format!("node-{round}.log"));
        fault.end(node, &mut self.nodes[node], start)?;
        say(&mut self.python, "goes-on")?;
        let gaps = say(&mut self.python, "gaps")?;
        let gap = |name: &str| gaps.split(' ').find_map(|gap| gap.strip_prefix(name)?.parse::<i64>().ok());
        let is_silent = !matches!(fault, Fault::Kill);
        let again = std::mem::replace(&mut self.was_silent[node], is_silent) && is_silent;
        let fault = format!("{fault:?}").to_lowercase();
        let (gap_ms, partition_gap_ms) = (gap("gap_ms="), gap("partition_gap_ms="));
        println!("    {fault} of node {} for {lasts_ms} ms: {gaps}", node + 1);
        Ok(json!({
            "at_ms": at_ms, "fault": fault, "node": node + 1, "lasts_ms": lasts_ms, "gap_ms": gap_ms,
            "partition_gap_ms": partition_gap_ms, "kafkas": self.kafkas, "again": again,
            "events": { "workers that stood still": gap("stood_still=") },
        }))
    }
}

fn peer(node: usize, kafkas: usize) -> Peer {
    if node < kafkas { Peer::Kafka } else { Peer::Ottla(Build::Release) }
}

/// How long a fault lasts.
fn length_ms(random: &mut Random, kafkas: usize) -> u64 {
    let longest_ms = match kafkas {
        0 if random.below(LONG_FAULTS) > 0 => SHORT_FAULT_MS,
        0 => LONGEST_FAULT_MS,
        _ => SESSION_MS + LONGEST_FAULT_MS,
    };
    SHORTEST_FAULT_MS + random.below(longest_ms)
}

fn bootstrap(places: &[Place]) -> String {
    places.iter().map(Place::bootstrap).collect::<Vec<_>>().join(",")
}

/// Says a verb, and returns the details of the answer. A failed step is an error.
fn say(client: &mut Conversation, verb: &str) -> Result<String> {
    let steps = client.say(verb)?;
    if let Some(failed) = steps.iter().find(|step| !step.ok) {
        bail!("{}: {}", failed.name, failed.detail);
    }
    Ok(steps.into_iter().map(|step| step.detail).collect())
}

/// Checks the histories of a piece. Violations are an error, and in the results.
fn check(histories: &Path, results: &mut Results) -> Result<()> {
    let mut told = Vec::new();
    let test = Cmd::cargo(CHECK).args(["--quiet", "--", "--ignored", "--nocapture", "histories_of_foreign_clients"]);
    let succeeded = test.env("OTTLA_HISTORIES", histories).lines(|line| told.push(line.to_owned()))?;
    let checked = told.iter().find_map(|line| line.split_once("checked: "));
    let (_, checked) = checked.with_context(|| told.join("\n"))?;
    results.add(&serde_json::from_str(checked)?)?;
    if !succeeded {
        bail!("{}", told.join("\n"));
    }
    Ok(())
}
