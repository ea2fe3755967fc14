//! `chaos`: three nodes of Ottla in network namespaces of their own, with real clients, while nodes and links fail.
//!
//! ```text
//!   xtask ── unshare ──> a network of its own: bridge, one namespace for each node, the clients on the bridge
//!   repeat: kill -9 | pause | cut the link | stop ─> after some seconds undo it ─> producer and copier go on, all replicas in sync
//!   at the end: every acknowledged record is there once and in order
//! ```
//! After each fault it prints the events of the brokers' timeline and of the producer. The namespaces end with the
//! process. Nothing outside of them is touched. `proof.rs` goes on for hours, and adds its results to a file.

mod proof;
mod results;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

use super::conversation::{self, Conversation};
use super::peer::{Broker, Peer, Place};
use super::{Report, run_dir, timeline};
use crate::count::Count;
use crate::prepare::{self, Prepared};
use crate::shell::{Cmd, has, root};
use crate::suites::{self, Build};

const NAME: &str = "chaos";

const NODES: usize = 3;

/// Chooses the suite whose faults are clients.
const GUESTS: &str = "guests";

/// Set for the process that runs in the network of its own.
const INSIDE: &str = "CHAOS_INSIDE";

/// A node is down, paused or cut off for up to this time.
const LONGEST_FAULT_MS: u64 = 8_000;

const PROPERTIES: &[(&str, &str)] = &[
    ("offsets.topic.num.partitions", "3"),
    ("transaction.state.log.num.partitions", "3"),
    ("min.insync.replicas", "2"),
    ("default.replication.factor", "3"),
];

/// What the verb was asked for.
struct Asked {
    minutes: f64,
    /// File for the results of a [proof].
    into: Option<PathBuf>,
    /// So many nodes of a proof are Apache Kafka.
    kafkas: usize,
}

impl Asked {
    fn parse(args: &[String]) -> Result<Self> {
        let mut asked = Self { minutes: 1.0, into: None, kafkas: 0 };
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            if arg == "--into" {
                let file = args.next().context("--into needs a file")?;
                asked.into = Some(std::path::absolute(file)?);
            } else if arg == "--kafka" {
                let nodes = args.next().and_then(|nodes| nodes.parse().ok()).filter(|nodes| *nodes <= NODES);
                asked.kafkas = nodes.with_context(|| format!("--kafka needs a number of nodes, {NODES} at most"))?;
            } else {
                asked.minutes = arg.parse().with_context(|| {
                    format!("{arg:?}: expected a number of minutes, --into FILE, or `{GUESTS}` and the name of a thing")
                })?;
            }
        }
        ensure!(asked.kafkas == 0 || asked.into.is_some(), "--kafka needs --into FILE");
        Ok(asked)
    }

    fn args(&self) -> Vec<String> {
        let into = self.into.iter().flat_map(|file| ["--into".to_owned(), file.display().to_string()]);
        [self.minutes.to_string(), "--kafka".to_owned(), self.kafkas.to_string()].into_iter().chain(into).collect()
    }
}

/// `cargo xtask chaos [MINUTES] [--into FILE [--kafka NODES]]`, and `cargo xtask chaos guests [THING]`.
pub(crate) fn verb(args: &[String]) -> Result<()> {
    match args {
        [guests] if guests == GUESTS => return suites::guests(None),
        [guests, thing] if guests == GUESTS => return suites::guests(Some(thing)),
        _ => {}
    }
    let mut count = Count::default();
    run_asked(&mut count, &Asked::parse(args)?)?;
    if std::env::var_os(INSIDE).is_some() {
        // The process outside reads this line and prints the count.
        println!("test result: {} passed; {} failed; 0 ignored", count.passed, count.failed);
        return Ok(());
    }
    count.print_not_run();
    println!("{count}");
    if count.failed > 0 {
        bail!("{} steps failed; what was printed lies in {}", count.failed, run_dir().join(NAME).display());
    }
    Ok(())
}

/// Runs the faults for some minutes, in a network of its own.
pub(crate) fn run(count: &mut Count, minutes: f64) -> Result<()> {
    run_asked(count, &Asked { minutes, into: None, kafkas: 0 })
}

fn run_asked(count: &mut Count, asked: &Asked) -> Result<()> {
    let prepared = if asked.into.is_some() { prepare::clients_alone(&root()) } else { prepare::kafka_alone(&root()) };
    if std::env::var_os(INSIDE).is_some() {
        count.steps(&inside(&prepared, asked)?.outcome.steps);
        return Ok(());
    }
    if prepared.server.is_none()
        || asked.into.is_some() && prepared.python.is_none()
        || !has("ip")
        || !has("unshare")
        || Cmd::new("unshare").args(["--net", "true"]).output().is_err()
    {
        count.not_run("chaos: needs root, iproute2, Apache Kafka's client, and confluent-kafka for a proof");
        return Ok(());
    }
    Build::Release.make()?;
    if asked.into.is_some() {
        proof::build_check()?;
    }
    let own = std::env::current_exe()?;
    let inner = Cmd::new("unshare").args(["--net", "--mount"]).args([own]).args([NAME.to_owned()]).args(asked.args());
    let succeeded = inner.env(INSIDE, "1").lines(|line| {
        count.read(line);
        if !line.starts_with("test result:") {
            println!("{line}");
        }
    })?;
    if !succeeded && count.failed == 0 {
        bail!("the run in its own network ended early");
    }
    Ok(())
}

fn inside(prepared: &Prepared, asked: &Asked) -> Result<Report> {
    let server = prepared.server.as_ref().context("Apache Kafka's jars are not there")?;
    let dir = run_dir().join(NAME);
    if dir.exists() {
        std::fs::remove_dir_all(&dir)?;
    }
    std::fs::create_dir_all(&dir)?;
    let classes = conversation::compile(server, &dir)?;
    let hosts = [1, 2, 3].map(|node| (format!("node-{node}"), format!("10.77.0.{node}")));
    build_network(&hosts)?;
    let mut report = Report::new(NAME);
    let outcome = match &asked.into {
        Some(file) => proof::run(&mut report, prepared, (server, &classes), &dir, &hosts, asked, file),
        None => Place::apart(&dir, hosts, PROPERTIES)
            .and_then(|places| run_faults(&mut report, prepared, server, &classes, &dir, &places, asked.minutes)),
    };
    if let Err(e) = outcome {
        report.note("way", Err(e));
    }
    Ok(report)
}

/// A bridge with one namespace behind each of its ports.
fn build_network(hosts: &[(String, String); 3]) -> Result<()> {
    let run = |line: &str| Cmd::new("sh").args(["-c", line]).output().map(drop);
    // Names of namespaces are files, here in a file system that ends with this process.
    run("mount -t tmpfs tmpfs /run && mkdir /run/netns && ip link set lo up")?;
    run("ip link add bridge type bridge && ip address add 10.77.0.254/24 dev bridge && ip link set bridge up")?;
    for (name, address) in hosts {
        run(&format!(
            "ip netns add {name} && ip link add to-{name} type veth peer name eth0 netns {name} && \
             ip link set to-{name} master bridge up && ip -n {name} address add {address}/24 dev eth0 && \
             ip -n {name} link set eth0 up && ip -n {name} link set lo up"
        ))?;
    }
    Ok(())
}

#[derive(Debug, Clone, Copy)]
enum Fault {
    Kill,
    Pause,
    Cut,
    Stop,
}

impl Fault {
    fn begin(self, node: usize, broker: &mut Broker) -> Result<()> {
        match self {
            Self::Kill => broker.kill(),
            Self::Stop => broker.stop(),
            Self::Pause => {
                broker.pause(true);
                Ok(())
            }
            Self::Cut => set_link(node, "down"),
        }
    }

    /// Ends the fault. `start` starts a node again that ended.
    fn end(self, node: usize, broker: &mut Broker, start: impl FnOnce() -> Result<Broker>) -> Result<()> {
        match self {
            Self::Kill | Self::Stop => *broker = start()?,
            Self::Pause => broker.pause(false),
            Self::Cut => set_link(node, "up")?,
        }
        Ok(())
    }
}

/// Plugs the cable of a node in, or pulls it out.
fn set_link(node: usize, state: &str) -> Result<()> {
    Cmd::new("ip").args(["link", "set", &format!("to-node-{}", node + 1), state]).run()
}

fn run_faults(
    report: &mut Report,
    prepared: &Prepared,
    server: &Path,
    classes: &Path,
    dir: &Path,
    places: &[Place],
    minutes: f64,
) -> Result<()> {
    let ottla = Peer::Ottla(Build::Release);
    let mut java = Conversation::begin(server, classes, &dir.join("java.log"))?;
    let spawn = |place| Broker::spawn(ottla, prepared, place, "Ottla.log");
    let mut nodes: Vec<Broker> = places.iter().map(spawn).collect::<Result<_>>()?;
    nodes.iter_mut().try_for_each(Broker::until_it_listens)?;
    let bootstrap: Vec<String> = places.iter().map(Place::bootstrap).collect();
    report.say(&mut java, &format!("connect {}", bootstrap.join(",")))?;
    report.say(&mut java, "load")?;
    let end = Instant::now() + Duration::from_secs_f64(minutes * 60.0);
    let mut random = Random(std::process::id().into());
    for round in 1.. {
        if Instant::now() > end {
            break;
        }
        let node = random.below(3) as usize;
        let fault = [Fault::Kill, Fault::Pause, Fault::Cut, Fault::Stop][random.below(4) as usize];
        let lasts = Duration::from_millis(500 + random.below(LONGEST_FAULT_MS));
        println!("    {round}: {fault:?} of node {}, for {} ms", node + 1, lasts.as_millis());
        java.say("fault")?;
        let fault_ms = timeline::now_ms();
        fault.begin(node, &mut nodes[node])?;
        std::thread::sleep(lasts);
        let start = || Broker::start(ottla, prepared, &places[node], &format!("Ottla-{round}.log"));
        fault.end(node, &mut nodes[node], start)?;
        report.say(&mut java, &format!("load-goes-on {round}-{fault:?}"))?;
        let moments = java.say("moments")?.into_iter().map(|step| step.detail).collect::<String>();
        let title = format!("{fault:?} of node {}", node + 1);
        if let Err(error) = timeline::print(&title, fault_ms, &bootstrap.join(","), &moments) {
            println!("    no timeline: {error:#}");
        }
    }
    report.say(&mut java, "load-ends")
}

/// Draws of a linear congruential generator: the faults need no better one.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Asked> {
        Asked::parse(&line.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn the_process_inside_is_asked_for_the_same_cluster() {
        let inside = |line| parse(line).and_then(|asked| Asked::parse(&asked.args())).map(|a| (a.kafkas, a.into)).ok();
        assert_eq!(inside("5 --kafka 2 --into /results"), Some((2, Some("/results".into()))));
        assert_eq!(inside("5"), Some((0, None)));
        assert_eq!(inside("--kafka 1"), None, "only a proof has nodes of Apache Kafka");
        assert_eq!(inside("--into /results --kafka 4"), None);
    }
}
