//! Brokers as child processes: start on free ports, wait, kill, restart.
//!
//! A [`Server`] is Ottla or Apache Kafka; both use the same `server.properties`. Its temporary directory has the data,
//! properties and log. Dropping the server kills the process and removes the directory, unless
//! [`Server::keep_directory`] was called.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use ottla_env::fs;
use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::polling::eventually;
use ottla_env::time::{Instant, sleep, timeout};
use parking_lot::Mutex;
use rustix::process::Pid;
use tempfile::TempDir;

use crate::fixture::Clients;

/// Maximum time until a broker listens: a JVM on a busy machine is slow.
const START_PATIENCE: Duration = Duration::from_secs(90);
/// Maximum time until a broker ends after SIGTERM.
const STOP_PATIENCE: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(5);
/// A request that every broker answers: ApiVersions, version 0.
const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 0, 0xff, 0xff];

/// A broker could not be started or stopped.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    /// A system call failed.
    #[error("{0}")]
    Io(#[from] io::Error),
    /// The process ended before it listened.
    #[error("the broker ended with {status} before it listened; its log ends:\n{log}")]
    Ended {
        /// Exit status.
        status: ExitStatus,
        /// The last lines of its log.
        log: String,
    },
    /// The broker did not listen or end in time.
    #[error("{what} took longer than {}; its log ends:\n{log}", patience.as_secs())]
    TooSlow {
        /// The expected event.
        what: &'static str,
        /// Timeout.
        patience: Duration,
        /// The last lines of its log.
        log: String,
    },
}

/// Program of a broker.
#[derive(Clone, Debug)]
pub enum Program {
    /// The `ottla` binary.
    Ottla(PathBuf),
    /// A directory with Apache Kafka's jars under `server/`.
    Kafka(PathBuf),
}

/// A broker, running or not.
#[derive(Debug)]
pub struct Server {
    pub(crate) program: Program,
    pub(crate) clients: Clients,
    directory: TempDir,
    port: u16,
    controller_port: u16,
    data: PathBuf,
    flags: Vec<String>,
    environment: Vec<(String, String)>,
    limits: Vec<(&'static str, u64)>,
    child: Option<Child>,
    /// Length of the log before the current run.
    log_start: usize,
}

impl Server {
    /// Creates a directory with the properties of a single node (broker and controller) on two free ports. `extra` adds
    /// or replaces properties; `{port}` and `{controller_port}` in a value stand for the ports.
    /// `controller.quorum.bootstrap.servers` makes the quorum dynamic, and `log.dir` replaces `log.dirs`. Does not
    /// start the broker.
    ///
    /// # Errors
    /// Errors of creating the directory and binding ports.
    pub async fn new(program: Program, extra: &[(&str, &str)]) -> Result<Self, ProcessError> {
        let directory = TempDir::with_prefix("ottla-test-")?;
        let (port, controller_port) = two_free_ports().await?;
        let properties = properties(directory.path(), port, controller_port, extra);
        fs::write_atomically(directory.path().join("server.properties"), properties)?;
        let own = directory.path().join("data");
        let data = extra.iter().find(|(key, _)| *key == "log.dirs").map_or(own, |(_, dirs)| PathBuf::from(dirs));
        Ok(Self {
            program,
            clients: Clients { bootstrap: format!("127.0.0.1:{port}") },
            directory,
            port,
            controller_port,
            data,
            flags: Vec::new(),
            environment: Vec::new(),
            limits: Vec::new(),
            child: None,
            log_start: 0,
        })
    }

    /// Makes the next start run another program on the same file and directories.
    #[doc(hidden)]
    pub fn set_program(&mut self, program: Program) {
        self.program = program;
    }

    /// Sets flags of the `ottla server` command line.
    #[must_use]
    pub fn with_flags(mut self, flags: &[&str]) -> Self {
        self.flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
        self
    }

    /// Sets environment variables. A broker of Apache Kafka gets the words of `KAFKA_OPTS` as options of Java, as from
    /// its start script.
    #[must_use]
    pub fn with_environment(mut self, variables: &[(&str, &str)]) -> Self {
        self.environment = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        self
    }

    /// Limits the process as `ulimit` does: `("-n", 1024)` for its file descriptors. Apache Kafka's broker has no such
    /// limits.
    #[must_use]
    pub fn with_limits(mut self, limits: &[(&'static str, u64)]) -> Self {
        self.limits = limits.to_vec();
        self
    }

    /// Address of the broker listener.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port).into()
    }

    /// Address of the controller listener.
    #[must_use]
    pub fn controller_address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.controller_port).into()
    }

    /// Path of the properties file.
    #[must_use]
    pub fn properties_file(&self) -> PathBuf {
        self.directory.path().join("server.properties")
    }

    /// Path of the log directory.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.data.clone()
    }

    /// Process id, while the broker runs.
    #[must_use]
    pub fn id(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Lets the process have no further file descriptors, or as many as before.
    ///
    /// # Errors
    /// Errors of the system.
    ///
    /// # Panics
    /// If the broker does not run.
    #[cfg(target_os = "linux")]
    pub fn hold_descriptors(&self, is_held: bool) -> io::Result<()> {
        use rustix::process::{Resource, getrlimit, prlimit};
        let id = self.id().expect("it runs");
        let mut limit = getrlimit(Resource::Nofile);
        limit.current = limit.maximum;
        if is_held {
            let open: std::collections::BTreeSet<u64> = fs::read_dir(format!("/proc/{id}/fd"))?
                .into_iter()
                .filter_map(|descriptor| descriptor.name.parse().ok())
                .collect();
            // A new descriptor gets the lowest free number.
            limit.current = (0..).find(|number| !open.contains(number));
        }
        prlimit(Some(process_id(id)?), Resource::Nofile, limit)?;
        Ok(())
    }

    /// Whether the process has not ended.
    pub fn is_running(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    /// Starts the broker and waits until it accepts connections.
    ///
    /// # Errors
    /// [`ProcessError`]; `AddrInUse` if another process listens on the port.
    ///
    /// # Panics
    /// If the broker runs already.
    pub async fn start(&mut self) -> Result<(), ProcessError> {
        assert!(self.child.is_none(), "the broker runs already");
        drop(TcpListener::bind(self.address()).await?);
        let mut command = self.command()?;
        self.log_start = self.log().len();
        self.child = Some(command.stdin(Stdio::null()).spawn()?);
        let began = Instant::now();
        while !self.accepts().await {
            if let Some(status) = self.child.as_mut().map(Child::try_wait).transpose()?.flatten() {
                self.child = None;
                return Err(ProcessError::Ended { status, log: self.log_tail() });
            }
            if began.elapsed() > START_PATIENCE {
                return Err(self.too_slow("the start", START_PATIENCE));
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    /// Waits until a started node has completed its startup: Ottla binds its ports first. Needs the log level `info`.
    ///
    /// # Panics
    /// If the node exits or does not become ready.
    #[doc(hidden)]
    pub async fn ready(&mut self) {
        if matches!(self.program, Program::Kafka(_)) {
            return;
        }
        eventually("the node is ready", || {
            assert!(self.is_running(), "the node has exited; its log ends:\n{}", self.log_tail());
            std::future::ready(self.log().get(self.log_start..).is_some_and(|log| log.contains("ready: listening on")))
        })
        .await;
    }

    /// Whether the broker accepts a connection. Apache Kafka listens before it recovers its logs, and answers after
    /// that.
    async fn accepts(&self) -> bool {
        let is_kafka = matches!(self.program, Program::Kafka(_));
        let accepted = async {
            let stream = TcpStream::connect(self.address()).await?;
            if is_kafka {
                stream.write_all(&API_VERSIONS).await?;
                // A listener with TLS closes the connection.
                let _answer = stream.read(&mut [0; 4]).await;
            }
            io::Result::Ok(())
        };
        let patience = Duration::from_millis(if is_kafka { 1000 } else { 100 });
        matches!(timeout(patience, accepted).await, Ok(Ok(())))
    }

    /// Sends SIGKILL and waits for the end of the process.
    ///
    /// # Errors
    /// Errors of the system.
    pub fn kill(&mut self) -> Result<(), ProcessError> {
        if let Some(mut child) = self.child.take() {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    /// Sends SIGTERM and waits for the end of the process.
    ///
    /// # Errors
    /// [`ProcessError::TooSlow`] if the process does not end; it still runs then.
    ///
    /// # Panics
    /// If the broker does not run.
    pub async fn stop(&mut self) -> Result<ExitStatus, ProcessError> {
        terminate(self.child.as_ref().expect("it runs"))?;
        self.ended().await
    }

    /// Sends SIGSTOP or SIGCONT.
    #[doc(hidden)]
    pub fn set_suspended(&self, is_suspended: bool) -> io::Result<()> {
        let signal = if is_suspended { rustix::process::Signal::STOP } else { rustix::process::Signal::CONT };
        let id = self.id().ok_or_else(|| io::Error::other("the process is not running"))?;
        Ok(rustix::process::kill_process(process_id(id)?, signal)?)
    }

    /// Waits until the process ends by itself.
    ///
    /// # Errors
    /// As [`Self::stop`].
    pub async fn ended(&mut self) -> Result<ExitStatus, ProcessError> {
        let began = Instant::now();
        while began.elapsed() < STOP_PATIENCE {
            if let Some(status) = self.child.as_mut().map(Child::try_wait).transpose()?.flatten() {
                self.child = None;
                return Ok(status);
            }
            sleep(POLL).await;
        }
        Err(self.too_slow("the stop", STOP_PATIENCE))
    }

    /// The output of all runs.
    #[must_use]
    pub fn log(&self) -> String {
        let log = fs::read(self.directory.path().join("log.txt")).unwrap_or_default();
        String::from_utf8_lossy(&log).into_owned()
    }

    /// The last lines of the output.
    #[must_use]
    pub fn log_tail(&self) -> String {
        const LINES: usize = 30;
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(LINES)..].join("\n")
    }

    /// Keeps the directory when the server is dropped. Returns its path.
    pub fn keep_directory(&mut self) -> &Path {
        self.directory.disable_cleanup(true);
        self.directory.path()
    }

    fn too_slow(&self, what: &'static str, patience: Duration) -> ProcessError {
        ProcessError::TooSlow { what, patience, log: self.log_tail() }
    }

    fn command(&self) -> Result<Command, ProcessError> {
        let properties = self.properties_file();
        let mut command = match &self.program {
            Program::Ottla(binary) => {
                let mut command = limited(binary, &self.limits);
                command.args(["server", "--config"]).arg(properties).args(&self.flags);
                command
            }
            Program::Kafka(home) => {
                if !fs::exists(self.data().join("meta.properties")) {
                    self.format_kafka(home, &properties)?;
                }
                let mut command = java(home);
                // Apache Kafka reads keys of identity providers from no other places.
                let text = String::from_utf8_lossy(&fs::read(&properties)?).into_owned();
                let urls = text.lines().filter_map(|line| line.split_once("jwks.endpoint.url=")).map(|(_, url)| url);
                let urls = urls.collect::<Vec<_>>().join(",");
                command.arg(format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={urls}"));
                let options = self.environment.iter().filter(|(name, _)| name == "KAFKA_OPTS");
                command.args(options.flat_map(|(_, options)| options.split_whitespace()));
                command.args(["-Xmx512M", "kafka.Kafka"]).arg(properties);
                command
            }
        };
        // Ottla reads OTTLA_… variables as properties, so remove those of the test run.
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("OTTLA_")) {
            command.env_remove(name);
        }
        if matches!(self.program, Program::Ottla(_)) {
            // Tests start on empty directories, and empty them to simulate the loss of a disk.
            command.env("OTTLA_AUTO_FORMAT_ENABLE", "true");
        }
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        let file = log_file(&self.directory.path().join("log.txt"))?;
        command.stdout(file.try_clone()?).stderr(file);
        Ok(command)
    }

    fn format_kafka(&self, home: &Path, properties: &Path) -> Result<(), ProcessError> {
        let mut format = java(home);
        format.args(["kafka.tools.StorageTool", "format", "-t", "MkU3OEVBNTcwNTJENDM2Qk", "-c"]).arg(properties);
        let output = format.stdin(Stdio::null()).output()?;
        if output.status.success() {
            return Ok(());
        }
        let log = String::from_utf8_lossy(&output.stderr).into_owned();
        Err(ProcessError::Ended { status: output.status, log })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Kill the broker, also after a failed test.
        let _ = self.kill();
    }
}

fn properties(directory: &Path, port: u16, controller_port: u16, extra: &[(&str, &str)]) -> String {
    let data = directory.join("data");
    let mut properties = format!(
        "process.roles=broker,controller\n\
         node.id=1\n\
         listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}\n\
         advertised.listeners=PLAINTEXT://127.0.0.1:{port}\n\
         controller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
         offsets.topic.replication.factor=1\n\
         transaction.state.log.replication.factor=1\n\
         transaction.state.log.min.isr=1\n\
         group.initial.rebalance.delay.ms=0\n"
    );
    let given = |name: &str| extra.iter().any(|(key, _)| *key == name);
    if !given("log.dir") {
        properties.push_str(&format!("log.dirs={}\n", data.display()));
    }
    if !given("controller.quorum.bootstrap.servers") {
        properties.push_str(&format!("controller.quorum.voters=1@127.0.0.1:{controller_port}\n"));
    }
    for (key, value) in extra {
        let value = value.replace("{port}", &port.to_string());
        let value = value.replace("{controller_port}", &controller_port.to_string());
        properties.push_str(&format!("{key}={value}\n"));
    }
    properties
}

/// A program that the shell starts with limits.
fn limited(binary: &Path, limits: &[(&str, u64)]) -> Command {
    if limits.is_empty() {
        return Command::new(binary);
    }
    let set: String = limits.iter().map(|(kind, most)| format!("ulimit {kind} {most} && ")).collect();
    let mut command = Command::new("sh");
    command.arg("-c").arg(format!("{set}exec \"$0\" \"$@\"")).arg(binary);
    command
}

/// Finds two free ports. Binds both at once, so that they differ.
async fn two_free_ports() -> io::Result<(u16, u16)> {
    Ok((free_port().await?, free_port().await?))
}

/// A free port below the range from which systems take the ports of outgoing connections. One of those could take the
/// port of a broker that has not started yet, or restarts. A process gets each port once. It keeps the UDP port with
/// the same number, which tells other processes that use this function to take another one.
///
/// # Errors
/// If no port is free.
#[allow(clippy::disallowed_methods, reason = "nothing is sent through these sockets")]
pub async fn free_port() -> io::Result<u16> {
    static TAKEN: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());
    const FIRST: u32 = 10_000;
    const COUNT: u32 = 10_000;
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let begin = std::process::id().wrapping_mul(61);
    for _ in 0..COUNT {
        let next = begin.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed));
        let port = u16::try_from(FIRST + next % COUNT).unwrap_or_default();
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let Ok(reservation) = UdpSocket::bind(address) else { continue };
        if TcpListener::bind(address).await.is_ok() {
            TAKEN.lock().push(reservation);
            return Ok(port);
        }
    }
    Err(io::ErrorKind::AddrInUse.into())
}

/// The first of two free ports in a row, as [`free_port`] finds them.
///
/// # Errors
/// If no such ports are free.
pub async fn free_port_and_next() -> io::Result<u16> {
    let mut first = free_port().await?;
    loop {
        let next = free_port().await?;
        if first.checked_add(1) == Some(next) {
            return Ok(first);
        }
        first = next;
    }
}

/// Appends the output of the process to that of earlier runs.
#[allow(clippy::disallowed_methods, reason = "a child's output needs a descriptor of its own, opened for appending")]
fn log_file(path: &Path) -> io::Result<std::fs::File> {
    std::fs::OpenOptions::new().create(true).append(true).open(path)
}

fn java(home: &Path) -> Command {
    let mut command = Command::new("java");
    let logging = home.join("log4j2-INFO.xml");
    command.arg(format!("-Dlog4j2.configurationFile={}", logging.display()));
    command.arg("-cp").arg(home.join("server").join("*"));
    command
}

fn terminate(child: &Child) -> io::Result<()> {
    Ok(rustix::process::kill_process(process_id(child.id())?, rustix::process::Signal::TERM)?)
}

fn process_id(id: u32) -> io::Result<Pid> {
    let id = i32::try_from(id).ok().and_then(Pid::from_raw);
    id.ok_or_else(|| io::Error::other("a child's process id is a positive number"))
}

// The simulation has no processes.
#[cfg(test)]
mod tests {
    use super::*;
    use ottla_env::task::Runtime;

    #[test]
    fn properties_end_with_those_on_top() {
        let text = properties(Path::new("/d"), 1, 2, &[("log.segment.bytes", "1000")]);
        assert!(text.contains("controller.quorum.voters=1@127.0.0.1:2\n"), "{text}");
        assert!(text.contains("listeners=PLAINTEXT://127.0.0.1:1,CONTROLLER://127.0.0.1:2\n"), "{text}");
        assert!(text.contains("log.dirs=/d/data\n") && text.ends_with("log.segment.bytes=1000\n"), "{text}");
        let text = properties(Path::new("/d"), 1, 2, &[("controller.quorum.bootstrap.servers", "h:{controller_port}")]);
        assert!(text.ends_with("controller.quorum.bootstrap.servers=h:2\n") && !text.contains("voters"), "{text}");
    }

    #[test]
    fn a_program_that_ends_at_once_is_told_with_its_words() {
        Runtime::new(1).expect("a runtime").block_on(async {
            // Any program that rejects `server --config` and ends will do.
            let program = Program::Ottla("cat".into());
            let mut server = Server::new(program, &[]).await.expect("made");
            match server.start().await {
                Err(ProcessError::Ended { status, log }) => {
                    assert!(!status.success() && log.contains("config"), "{log}")
                }
                other => panic!("{other:?}"),
            }
            assert_eq!(server.id(), None);
        });
    }

    #[test]
    fn a_strangers_port_is_refused() {
        Runtime::new(1).expect("a runtime").block_on(async {
            let mut server = Server::new(Program::Ottla("cat".into()), &[]).await.expect("made");
            let _stranger = TcpListener::bind(server.address()).await.expect("free");
            let error = server.start().await.expect_err("busy");
            assert!(matches!(&error, ProcessError::Io(error) if error.kind() == io::ErrorKind::AddrInUse), "{error}");
        });
    }
}
