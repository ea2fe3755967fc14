//! The brokers that are compared: built or fetched once, started on a directory of their own.

use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use nix::sys::signal::Signal;
use nix::unistd::Pid;

use crate::shell::{cargo_build, shell};
use crate::workload::Shape;
use crate::{paths, ports};

/// Most nodes of a cluster that are also controllers.
const VOTERS: usize = 3;
const START_PATIENCE: Duration = Duration::from_secs(300);
const STOP_PATIENCE: Duration = Duration::from_secs(300);
const LOGS_PATIENCE: Duration = Duration::from_secs(60);
/// Directories made so far.
static HOMES: AtomicU32 = AtomicU32::new(0);
/// Any id will do; that of Kafka's own examples.
const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qk";
/// Kafka's start script: its heap and collector.
const JVM_SHIPPED: &[&str] = &[
    "-Xmx1G",
    "-Xms1G",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
];
/// As whoever runs it on two cores would set it.
const JVM_TUNED: &[&str] = &["-Xmx4G", "-Xms4G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20"];

/// A kind of broker.
#[derive(Clone)]
pub struct Kind {
    /// As `results.json` and the report say it.
    pub name: &'static str,
    what: What,
    port: u16,
    /// Of the first node of a cluster.
    node_port: u16,
    /// A library for `LD_PRELOAD`.
    preload: Option<PathBuf>,
}

#[derive(Clone)]
enum What {
    Floor(PathBuf),
    Ottla(PathBuf),
    Kafka { jars: PathBuf, logging: PathBuf, jvm: &'static [&'static str], more: &'static str },
}

/// The directory of one, formatted, with its configuration; removed when dropped.
pub struct Home<'a> {
    kind: &'a Kind,
    directory: PathBuf,
    port: u16,
    /// Its index in `ports`.
    node: usize,
    /// The ports of all nodes of its cluster.
    ports: Vec<u16>,
}

/// A running one; killed when dropped.
pub struct Broker {
    child: Child,
    name: &'static str,
    port: u16,
    /// When its process was started.
    pub started: Instant,
}

impl Kind {
    fn new(name: &'static str, what: What, first_port: u16, number: usize) -> Self {
        Self {
            name,
            what,
            port: first_port + ports::BROKER_OFFSETS[number],
            node_port: first_port + ports::CLUSTER_OFFSET,
            preload: None,
        }
    }

    /// Builds the floor broker.
    pub fn build_floor(first_port: u16) -> Result<Self> {
        let directory = paths::target().join("bench-floor");
        let to = directory.to_string_lossy();
        cargo_build(&["--release", "--manifest-path", "bench/floor/Cargo.toml", "--target-dir", &to])?;
        Ok(Self::new("floor", What::Floor(directory.join("release/floor")), first_port, 0))
    }

    /// Builds Ottla, unless a binary is given.
    pub fn build_ottla(prebuilt: Option<&Path>, first_port: u16) -> Result<Self> {
        let binary = match prebuilt {
            Some(binary) => binary.into(),
            None => {
                cargo_build(&["--profile", "dist", "--package", "ottla-server"])?;
                paths::target().join("dist/ottla")
            }
        };
        Ok(Self::new("Ottla", What::Ottla(binary), first_port, 0))
    }

    /// Apache Kafka as it is shipped, and tuned for a machine of two cores, from the jars that `cargo xtask prepare`
    /// fetches.
    pub fn kafkas(first_port: u16) -> Result<[Self; 2]> {
        let jars = paths::kafka_jars()?;
        let logging = paths::root().join("compat/kafka-peer/log4j2.xml");
        let kind = |name, number, jvm, more| {
            let what = What::Kafka { jars: jars.clone(), logging: logging.clone(), jvm, more };
            Self::new(name, what, first_port, number)
        };
        Ok([
            kind("Kafka", 1, JVM_SHIPPED, ""),
            kind("Kafka, tuned", 2, JVM_TUNED, "num.network.threads=2\nnum.io.threads=2\n"),
        ])
    }

    /// The binary of Ottla.
    pub fn ottla(&self) -> Option<&Path> {
        if let What::Ottla(binary) = &self.what { Some(binary) } else { None }
    }

    /// Whether it must be warmed up until its compiler has seen the hot path.
    pub fn has_compiler(&self) -> bool {
        matches!(self.what, What::Kafka { .. })
    }

    /// Whether it is the baseline, which has no controller and never syncs before it acknowledges.
    pub fn is_floor(&self) -> bool {
        matches!(self.what, What::Floor(_))
    }

    /// The same broker with a delay added to each `fdatasync`.
    pub fn with_sync_delay(&self, delay_ms: u32) -> Result<Self> {
        let preload = (delay_ms > 0).then(|| paths::target().join("slow_sync.so"));
        if let Some(library) = &preload {
            std::fs::create_dir_all(paths::target())?;
            let flags = ["-std=gnu23", "-shared", "-fPIC", &format!("-DDELAY_MS={delay_ms}"), "-o"];
            shell(Command::new("cc").args(flags).arg(library).arg(paths::root().join("bench/slow_sync.c")))?;
        }
        Ok(Self { preload, ..self.clone() })
    }

    /// Whether it can be measured like this.
    pub fn can(&self, shape: &Shape) -> bool {
        match self.what {
            What::Floor(_) => shape.is_for_the_floor(),
            What::Ottla(_) => true,
            // Three heaps of the tuned one are more than a small machine has.
            What::Kafka { more, .. } => more.is_empty() || !matches!(shape, Shape::Trio(_) | Shape::Steady { .. }),
        }
    }

    /// Properties that add a listener with another security protocol at [`ports::second`].
    pub fn second_listener(&self, protocol: &str, more: &[impl AsRef<str>]) -> Vec<String> {
        let (port, controller, second) = (self.port, self.port + 1, ports::second(self.port));
        let plain = format!("PLAINTEXT://127.0.0.1:{port}");
        let mut properties = vec![
            format!("listeners={plain},CONTROLLER://127.0.0.1:{controller},SECOND://127.0.0.1:{second}"),
            format!("advertised.listeners={plain},SECOND://127.0.0.1:{second}"),
            format!("listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECOND:{protocol}"),
        ];
        properties.extend(more.iter().map(|property| property.as_ref().to_owned()));
        properties
    }

    /// A fresh directory for one, with properties beyond those that all have.
    pub fn home(&self, more: &[&str]) -> Result<Home<'_>> {
        self.home_of(0, &[self.port], more)
    }

    /// Fresh directories for the nodes of a cluster.
    pub fn homes(&self, nodes: usize) -> Result<Vec<Home<'_>>> {
        let ports: Vec<u16> = (self.node_port..).step_by(2).take(nodes).collect();
        (0..nodes).map(|node| self.home_of(node, &ports, &[])).collect()
    }

    fn home_of(&self, node: usize, ports: &[u16], more: &[&str]) -> Result<Home<'_>> {
        let n = HOMES.fetch_add(1, Ordering::Relaxed);
        let place = format!("ottla-bench-{}-{n}", std::process::id());
        let home = Home {
            kind: self,
            directory: std::env::temp_dir().join(place),
            port: ports[node],
            node,
            ports: ports.to_vec(),
        };
        // Left behind by a run that was interrupted.
        let _ = std::fs::remove_dir_all(&home.directory);
        std::fs::create_dir_all(&home.directory)?;
        let mut properties = properties_of(&home.directory, node, ports);
        if let What::Kafka { more, .. } = &self.what {
            // By default, it removes no deleted logs in its first 30 s.
            properties += "log.initial.task.delay.ms=1000\n";
            properties += more;
        }
        more.iter().for_each(|line| properties += &format!("{line}\n"));
        std::fs::write(home.properties(), properties)?;
        if matches!(self.what, What::Kafka { .. }) {
            let mut format = self.java();
            format.arg("-XX:TieredStopAtLevel=1");
            format.args(["kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c"]).arg(home.properties());
            ensure!(format.output()?.status.success(), "Kafka could not format its directory");
        }
        Ok(home)
    }

    fn java(&self) -> Command {
        let mut command = Command::new("java");
        if let What::Kafka { jars, logging, jvm, .. } = &self.what {
            command.args(*jvm).arg("-cp").arg(format!("{}/*", jars.display()));
            command.arg(format!("-Dlog4j2.configurationFile={}", logging.display()));
        }
        command
    }

    fn command(&self, home: &Home) -> Command {
        match &self.what {
            What::Floor(binary) => {
                let mut command = Command::new(binary);
                command.arg(home.directory.join("data")).arg(home.node.to_string());
                command.args(home.ports.iter().map(u16::to_string));
                command
            }
            What::Ottla(binary) => {
                let mut command = Command::new(binary);
                command
                    .args(["server", "--config"])
                    .arg(home.properties())
                    // Nodes of one cluster format their empty directories with one id.
                    .env("CLUSTER_ID", CLUSTER_ID)
                    .env_remove("OTTLA_BIN")
                    .env_remove("OTTLA_KAFKA_SERVER");
                command
            }
            What::Kafka { .. } => {
                let mut command = self.java();
                command.arg("kafka.Kafka").arg(home.properties());
                command
            }
        }
    }
}

impl Home<'_> {
    fn properties(&self) -> PathBuf {
        self.directory.join("server.properties")
    }

    /// Its place: the log directory is `data` in it, and what the broker says `broker.log`.
    pub fn path(&self) -> &Path {
        &self.directory
    }

    /// Bytes of the files of a topic's partition.
    pub fn bytes_of(&self, partition: &str) -> u64 {
        let Ok(files) = std::fs::read_dir(self.directory.join("data").join(partition)) else { return 0 };
        files.flatten().filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum()
    }

    /// Waits until the broker has removed the files of a deleted topic.
    pub fn wait_until_removed(&self, topic: &str) -> Result<()> {
        self.wait_for_logs(topic, 0)
    }

    /// Waits until the log directory has exactly `count` partitions of a topic.
    pub fn wait_for_logs(&self, topic: &str, count: usize) -> Result<()> {
        let (began, prefix) = (Instant::now(), format!("{topic}-"));
        loop {
            let entries = std::fs::read_dir(self.directory.join("data"))?.flatten();
            let found = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(&prefix)).count();
            if found == count {
                return Ok(());
            }
            ensure!(began.elapsed() < LOGS_PATIENCE, "{topic} has {found} logs instead of {count}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// The file with its standard output and error.
    pub fn log(&self) -> PathBuf {
        self.directory.join("broker.log")
    }

    /// The end of what it said: its directory is gone when somebody reads the error.
    fn last_words(&self) -> String {
        let said = std::fs::read_to_string(self.log()).unwrap_or_default();
        let lines: Vec<_> = said.lines().collect();
        lines[lines.len().saturating_sub(40)..].join("\n")
    }

    /// Where its broker listens.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Makes its broker the one that is asked and loaded from now on.
    pub fn choose(&self) {
        ports::choose(self.port);
    }

    /// Starts one here and waits until it listens.
    pub fn start(&self) -> Result<Broker> {
        self.choose();
        let mut broker = self.spawn()?;
        self.wait_for(&mut broker)?;
        Ok(broker)
    }

    /// Starts a process here.
    pub fn spawn(&self) -> Result<Broker> {
        let mut command = self.kind.command(self);
        command.envs(self.kind.preload.iter().map(|library| ("LD_PRELOAD", library)));
        // A stranger on the port would be measured instead.
        let port = self.port;
        drop(TcpListener::bind(("127.0.0.1", port)).with_context(|| format!("port {port} is in use"))?);
        let log = std::fs::File::create(self.log())?;
        let started = Instant::now();
        let child = command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?;
        Ok(Broker { child, name: self.kind.name, port, started })
    }

    /// Waits until its process listens.
    pub fn wait_for(&self, broker: &mut Broker) -> Result<()> {
        while TcpStream::connect(("127.0.0.1", self.port)).is_err() {
            broker.check_alive().with_context(|| self.last_words())?;
            if broker.started.elapsed() > START_PATIENCE {
                bail!("{} does not listen after {START_PATIENCE:?}", self.kind.name);
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        broker.check_alive()
    }
}

impl Drop for Home<'_> {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

/// A node with Kafka's defaults and a single partition, of a cluster whose nodes listen at these ports. It removes the
/// files of a deleted topic in time for the next round.
fn properties_of(directory: &Path, node: usize, ports: &[u16]) -> String {
    let (port, replicas) = (ports[node], ports.len().min(VOTERS));
    let (controller, in_sync) = (port + 1, replicas.div_ceil(2));
    let (role, listener) = if node < VOTERS {
        (",controller", format!(",CONTROLLER://127.0.0.1:{controller}"))
    } else {
        ("", String::new())
    };
    let voters: Vec<_> = (1..=VOTERS).zip(ports).map(|(id, port)| format!("{id}@127.0.0.1:{}", port + 1)).collect();
    format!(
        "process.roles=broker{role}\nnode.id={}\nlog.dirs={}\nnum.partitions=1\nlog.segment.delete.delay.ms=500\n\
         listeners=PLAINTEXT://127.0.0.1:{port}{listener}\n\
         advertised.listeners=PLAINTEXT://127.0.0.1:{port}\ncontroller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         controller.quorum.voters={}\nmin.insync.replicas={in_sync}\noffsets.topic.replication.factor={replicas}\n\
         transaction.state.log.replication.factor={replicas}\ntransaction.state.log.min.isr={in_sync}\n\
         share.coordinator.state.topic.replication.factor={replicas}\nshare.coordinator.state.topic.min.isr={in_sync}\n",
        node + 1,
        directory.join("data").display(),
        voters.join(",")
    )
}

impl Broker {
    /// Its process.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Fails if it has ended.
    pub fn check_alive(&mut self) -> Result<()> {
        if let Some(status) = self.child.try_wait()? {
            bail!("{} has ended: {status}", self.name);
        }
        Ok(())
    }

    /// Takes it off the processors until [`Self::wake`]: all of it stays in memory, what its compiler has made
    /// included.
    pub fn rest(&self) -> Result<()> {
        self.signal(Signal::SIGSTOP)
    }

    /// Lets it go on, and makes it the one that is asked and loaded.
    pub fn wake(&self) -> Result<()> {
        ports::choose(self.port);
        self.go_on()
    }

    /// Lets it go on.
    pub fn go_on(&self) -> Result<()> {
        self.signal(Signal::SIGCONT)
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        Ok(nix::sys::signal::kill(Pid::from_raw(i32::try_from(self.id())?), signal)?)
    }

    /// Stops it as a service manager does, and waits until it has ended.
    pub fn stop(mut self) -> Result<()> {
        self.signal(Signal::SIGTERM)?;
        let asked = Instant::now();
        while self.child.try_wait()?.is_none() {
            ensure!(asked.elapsed() < STOP_PATIENCE, "{} does not stop within {STOP_PATIENCE:?}", self.name);
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        // It is our child, and a stopped measurement must not leave it behind.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
