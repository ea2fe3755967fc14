//! [`Service`]: how a node is started on this machine, according to its running process. Linux shows that in /proc.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use ottla_env::{fs, task, time};
use serde::{Deserialize, Serialize};

use super::java;
use super::node::Request;
use super::report::Report;
use crate::properties_file;

/// The main classes of Apache Kafka's server.
const MAIN_CLASSES: [&str; 2] = ["kafka.Kafka", "io.confluent.support.metrics.SupportedKafka"];
/// The unit of times in /proc/PID/stat.
const TICK_MS: i64 = 10;

/// The arguments and the environment that `ottla server` gets in place of the running process.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Service {
    pub(super) file: PathBuf,
    /// The values of `--override` and `--set`.
    pub(super) overrides: Vec<String>,
    pub(super) kafka_opts: String,
    pub(super) working_directory: PathBuf,
    /// `None` if the node is stopped. The other fields then describe this command.
    pub(super) process: Option<Process>,
}

/// A running node.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Process {
    pub(super) pid: u32,
    pub(super) uid: u32,
    pub(super) gid: u32,
    groups: Vec<u32>,
    pub(super) started_ms: i64,
    /// The properties file in its arguments.
    pub(super) file: Option<PathBuf>,
    /// `None` for Ottla.
    pub(super) java_options: Option<Vec<String>>,
    /// The systemd unit.
    pub(super) unit: Option<String>,
    #[serde(skip)]
    environment: BTreeMap<String, String>,
}

impl Service {
    /// # Errors
    /// If the file cannot be read, or the node runs where this process cannot inspect it.
    pub(super) fn of(file: &Path) -> anyhow::Result<Self> {
        let file = std::path::absolute(file)?;
        let Some(pid) = find(&file)? else {
            let kafka_opts = std::env::var("KAFKA_OPTS").unwrap_or_default();
            return Ok(Self { file, kafka_opts, working_directory: std::env::current_dir()?, ..Self::default() });
        };
        Self::of_process(pid, file)
            .with_context(|| format!("cannot inspect the node's process {pid}; run the command as root or as its user"))
    }

    fn of_process(pid: u32, file: PathBuf) -> anyhow::Result<Self> {
        let proc = PathBuf::from(format!("/proc/{pid}"));
        let root = |path: &Path| std::fs::metadata(path).map(|root| (root.dev(), root.ino()));
        ensure!(root(&proc.join("root"))? == root(Path::new("/"))?, "it runs in a container: run the command there");
        let variables = words(&proc.join("environ"))?;
        let variables = variables.iter().filter_map(|word| word.split_once('='));
        let environment: BTreeMap<String, String> =
            variables.map(|(name, value)| (name.into(), value.into())).collect();
        let working_directory = std::fs::read_link(proc.join("cwd"))?;
        let Arguments { java_options, file: own_file, overrides } = Arguments::parse(&words(&proc.join("cmdline"))?);
        let java_options = java_options.map(|options| java::with_those_of_environment(options, &environment));
        let kafka_opts = match &java_options {
            Some(options) => java::kafka_opts(options),
            None => environment.get("KAFKA_OPTS").cloned().unwrap_or_default(),
        };
        let status = String::from_utf8_lossy(&fs::read(proc.join("status"))?).into_owned();
        let numbers = |name: &str| -> Vec<u32> {
            let line = status.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
            line.split_whitespace().filter_map(|number| number.parse().ok()).collect()
        };
        let effective = |name: &str| numbers(name).get(1).copied().context("its status has no user or group");
        let process = Process {
            pid,
            uid: effective("Uid:")?,
            gid: effective("Gid:")?,
            groups: numbers("Groups:"),
            started_ms: started_ms(&proc).context("its start time is unknown")?,
            file: own_file.map(|file| working_directory.join(file)),
            java_options,
            unit: unit(&fs::read_to_string(proc.join("cgroup")).unwrap_or_default()),
            environment,
        };
        Ok(Self { file, overrides, kafka_opts, working_directory, process: Some(process) })
    }

    /// The options of the JVM, if Apache Kafka is running.
    pub(super) fn java_options(&self) -> Option<&[String]> {
        self.process.as_ref()?.java_options.as_deref()
    }
}

/// The process that has locked a log directory of the file. The directories may also be relative or overridden, so the
/// alternative is the only node that was started with the file.
fn find(file: &Path) -> anyhow::Result<Option<u32>> {
    let settings = properties_file::read(file)?;
    let dirs = ["metadata.log.dir", "log.dirs", "log.dir"].into_iter().filter_map(|name| settings.get(name));
    for dir in dirs.flat_map(|setting| setting.value.split(',')).map(|dir| Path::new(dir.trim())) {
        let holder = match fs::lock_holder(dir.join(".lock")) {
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => {
                return Err(error).context("cannot find the node's process; run the command as root or as its user");
            }
            holder => holder.ok().flatten().filter(|_| cfg!(target_os = "linux")),
        };
        ensure!(holder != Some(0), "the node runs in a container: run the command there");
        if holder.is_some() {
            return Ok(holder);
        }
    }
    let file = file.canonicalize()?;
    let has_file = |pid: &u32| {
        let arguments = Arguments::parse(&words(Path::new(&format!("/proc/{pid}/cmdline"))).unwrap_or_default());
        let own = arguments.file.and_then(|own| Path::new(&format!("/proc/{pid}/cwd")).join(own).canonicalize().ok());
        own.as_ref() == Some(&file)
    };
    let pids = fs::read_dir("/proc").unwrap_or_default().into_iter().filter_map(|entry| entry.name.parse().ok());
    let pids: Vec<u32> = pids.filter(has_file).collect();
    ensure!(pids.len() < 2, "several processes were started with this file: {pids:?}");
    Ok(pids.first().copied())
}

/// The command line of a node.
#[derive(Debug, Default, PartialEq, Eq)]
struct Arguments {
    java_options: Option<Vec<String>>,
    file: Option<String>,
    overrides: Vec<String>,
}

impl Arguments {
    /// The result is empty for another program.
    fn parse(words: &[String]) -> Self {
        let program = words.first().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
        let is_java = program.starts_with("java");
        let is_start = |word: &String| match is_java {
            true => MAIN_CLASSES.contains(&word.as_str()),
            false => program.starts_with("ottla") && word == "server",
        };
        let Some(start) = words.iter().position(is_start) else { return Self::default() };
        let mut parsed = Self { java_options: is_java.then(|| words[1..start].to_vec()), ..Self::default() };
        let mut rest = words[start + 1..].iter();
        while let Some(word) = rest.next() {
            let (flag, attached) = word.split_once('=').map_or((&**word, None), |(flag, value)| (flag, Some(value)));
            let mut value = || attached.map(str::to_owned).or_else(|| rest.next().cloned());
            match flag {
                "--override" | "--set" => parsed.overrides.extend(value()),
                "--config" | "-c" => parsed.file = value(),
                "--stop-with-stdin" => {}
                _ if flag.starts_with('-') => drop(value()),
                _ => parsed.file = Some(word.clone()),
            }
        }
        parsed
    }
}

fn words(path: &Path) -> std::io::Result<Vec<String>> {
    let bytes = fs::read(path)?;
    Ok(String::from_utf8_lossy(&bytes).split_terminator('\0').map(str::to_owned).collect())
}

fn started_ms(proc: &Path) -> Option<i64> {
    let stat = String::from_utf8_lossy(&fs::read(proc.join("stat")).ok()?).into_owned();
    // The start time is field 22. The name in field 2 may contain spaces.
    let ticks: i64 = stat.rsplit_once(')')?.1.split_whitespace().nth(19)?.parse().ok()?;
    let uptime = fs::read_to_string("/proc/uptime").ok()?;
    let uptime_ticks: i64 = uptime.split_whitespace().next()?.replace('.', "").parse().ok()?;
    Some(time::wall_clock_ms() - (uptime_ticks - ticks) * TICK_MS)
}

/// The system service in /proc/PID/cgroup.
fn unit(cgroups: &str) -> Option<String> {
    let of_system = cgroups.lines().filter(|line| !line.contains("/user.slice/"));
    of_system.flat_map(|line| line.rsplit('/')).find(|name| name.ends_with(".service")).map(str::to_owned)
}

/// The name of a user in /etc/passwd or of a group in /etc/group, or else its number.
pub(super) fn account_name(database: &str, id: u32) -> String {
    let (entries, id) = (fs::read_to_string(database).unwrap_or_default(), id.to_string());
    let entry = entries.lines().find(|line| line.split(':').nth(2) == Some(&id));
    entry.and_then(|line| line.split(':').next()).map_or(id.clone(), str::to_owned)
}

/// Runs the checks in a process with the user, groups, environment and working directory of the node.
pub(super) fn check_as_user(request: &Request) -> anyhow::Result<Report> {
    let service = &request.service;
    let process = service.process.as_ref().context("the node is not running")?;
    let program = std::env::current_exe()?;
    let mut command = Command::new(&program);
    // The options of the dynamic linker are meant for the JVM.
    let variables = process.environment.iter().filter(|(name, _)| !name.starts_with("LD_"));
    command.args(["migrate", "check-as-user"]).env_clear().envs(variables).env("KAFKA_OPTS", &service.kafka_opts);
    command.current_dir(&service.working_directory).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let (uid, gid, groups) = (process.uid, process.gid, process.groups.clone());
    let (sender, receiver) = std::sync::mpsc::sync_channel(1);
    // The child inherits the identity of this thread, so it never runs as root with another user's environment.
    task::thread("check", move || drop(sender.send(become_user(uid, gid, &groups).and_then(|()| command.spawn()))))?;
    let user = account_name("/etc/passwd", uid);
    let mut child = receiver.recv()?.with_context(|| format!("user {user} cannot run {}", program.display()))?;
    serde_json::to_writer(child.stdin.take().context("the check has no input")?, request)?;
    let output = child.wait_with_output()?;
    ensure!(output.status.success(), "the check as user {user} failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// Changes the identity of the calling thread, if it is root.
#[cfg(target_os = "linux")]
fn become_user(uid: u32, gid: u32, groups: &[u32]) -> std::io::Result<()> {
    use rustix::thread::{Gid, Uid, set_thread_gid, set_thread_groups, set_thread_uid};
    if rustix::process::geteuid().is_root() && uid != 0 {
        set_thread_groups(&groups.iter().copied().map(Gid::from_raw).collect::<Vec<_>>())?;
        set_thread_gid(Gid::from_raw(gid))?;
        set_thread_uid(Uid::from_raw(uid))?;
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
fn become_user(_: u32, _: u32, _: &[u32]) -> std::io::Result<()> {
    Err(std::io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_lines_of_both_servers_are_read() {
        let parse = |line: &str| Arguments::parse(&line.split(' ').map(str::to_owned).collect::<Vec<_>>());
        let (file, overrides) = (Some("a.properties".to_owned()), vec!["a=1".to_owned(), "b=2".to_owned()]);
        let java_options = Some(["-Xmx1G", "-cp", "libs/*"].map(str::to_owned).to_vec());
        let kafka = parse("/usr/bin/java -Xmx1G -cp libs/* kafka.Kafka a.properties --override a=1 --override=b=2");
        assert_eq!(kafka, Arguments { java_options, file: file.clone(), overrides: overrides.clone() });
        let ottla = parse("ottla server --log-level warn --set a=1 --config a.properties --override b=2");
        assert_eq!(ottla, Arguments { java_options: None, file, overrides });
        assert_eq!(parse("pgrep -f kafka.Kafka a.properties"), Arguments::default());
    }

    #[test]
    fn only_a_system_service_is_the_unit_of_a_node() {
        assert_eq!(unit("0::/system.slice/system-kafka.slice/kafka@1.service").as_deref(), Some("kafka@1.service"));
        assert_eq!(unit("2:cpu:/\n1:name=systemd:/system.slice/kafka.service").as_deref(), Some("kafka.service"));
        assert_eq!(unit("0::/user.slice/user-1000.slice/user@1000.service/app.slice/terminal.scope"), None);
    }
}
