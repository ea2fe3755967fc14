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
    /// The user and group of the process, or else of the log directory.
    pub(super) account: Option<(u32, u32)>,
    /// `None` if the node is stopped. The other fields then describe this command.
    pub(super) process: Option<Process>,
}

/// A running node.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Process {
    pub(super) pid: u32,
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
        let settings = properties_file::read(&file)?;
        let dirs = ["metadata.log.dir", "log.dirs", "log.dir"].into_iter().filter_map(|name| settings.get(name));
        let dirs: Vec<&Path> = dirs.flat_map(|dirs| dirs.value.split(',')).map(|dir| Path::new(dir.trim())).collect();
        let owner = dirs.iter().find_map(|dir| std::fs::metadata(dir).ok()).map(|dir| (dir.uid(), dir.gid()));
        let locking = lock_holder(&dirs)?;
        let Some(pid) = locking.map_or_else(|| started_with(&file), |pid| Ok(Some(pid)))? else {
            let (kafka_opts, working_directory) =
                (std::env::var("KAFKA_OPTS").unwrap_or_default(), std::env::current_dir()?);
            return Ok(Self { file, kafka_opts, working_directory, account: owner, ..Self::default() });
        };
        let service =
            Self::of_process(pid, file).with_context(|| format!("cannot inspect the node's process {pid}"))?;
        // Any user can start a process with these arguments, and must not determine the drop-in that root installs.
        let uid = service.account.map_or(0, |(uid, _)| uid);
        ensure!(
            locking.is_some()
                || [0, rustix::process::geteuid().as_raw()].contains(&uid)
                || owner.is_some_and(|(owner, _)| owner == uid),
            "process {pid} of user {} was started with this file, but has locked none of the directories that the file \
             names. If that is the node, run the command as its user",
            account_name("/etc/passwd", uid)
        );
        Ok(service)
    }

    fn of_process(pid: u32, file: PathBuf) -> anyhow::Result<Self> {
        let proc = PathBuf::from(format!("/proc/{pid}"));
        let root = |path: &Path| std::fs::metadata(path).map(|root| (root.dev(), root.ino()));
        let own_root = root(&proc.join("root")).context("run the command as root, or as the node's user and group")?;
        ensure!(own_root == root(Path::new("/"))?, "it runs in a container: run the command there");
        let variables = words(&proc.join("environ"))?;
        let variables = variables.iter().filter_map(|word| word.split_once('='));
        let environment: BTreeMap<String, String> =
            variables.map(|(name, value)| (name.into(), value.into())).collect();
        let working_directory = std::fs::read_link(proc.join("cwd"))?;
        let arguments = Arguments::parse(&words(&proc.join("cmdline"))?).context(
            "its command line is neither `java … kafka.Kafka FILE` nor `ottla server`, so its options are unknown",
        )?;
        let Arguments { java_options, file: own_file, overrides } = arguments;
        let java_options = java_options.map(|options| java::with_those_of_environment(options, &environment));
        let kafka_opts = match &java_options {
            Some(options) => java::kafka_opts(options, |path| read_regular_file(&working_directory.join(path))),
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
            groups: numbers("Groups:"),
            started_ms: started_ms(&proc).context("its start time is unknown")?,
            file: own_file.map(|file| working_directory.join(file)),
            java_options,
            unit: unit(&fs::read_to_string(proc.join("cgroup")).unwrap_or_default()),
            environment,
        };
        let account = Some((effective("Uid:")?, effective("Gid:")?));
        Ok(Self { file, overrides, kafka_opts, working_directory, account, process: Some(process) })
    }

    /// The names of the node's user and group.
    pub(super) fn account_names(&self) -> Option<(String, String)> {
        self.account.map(|(uid, gid)| (account_name("/etc/passwd", uid), account_name("/etc/group", gid)))
    }

    /// The options of the JVM, if Apache Kafka is running.
    pub(super) fn java_options(&self) -> Option<&[String]> {
        self.process.as_ref()?.java_options.as_deref()
    }
}

fn read_regular_file(path: &Path) -> Option<String> {
    Some(String::from_utf8_lossy(&path.is_file().then(|| fs::read(path).ok())??).into_owned())
}

/// The process that has locked one of these log directories.
fn lock_holder(dirs: &[&Path]) -> anyhow::Result<Option<u32>> {
    for dir in dirs {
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
    Ok(None)
}

/// The only node that was started with a file. Its log directories may be relative, or overridden.
fn started_with(file: &Path) -> anyhow::Result<Option<u32>> {
    let file = file.canonicalize()?;
    let has_file = |pid: &u32| {
        let arguments = Arguments::parse(&words(Path::new(&format!("/proc/{pid}/cmdline"))).unwrap_or_default());
        let Some(own) = arguments.and_then(|arguments| arguments.file).map(PathBuf::from) else { return false };
        match Path::new(&format!("/proc/{pid}/cwd")).join(&own).canonicalize() {
            // Inspecting the process will fail, which tells the caller to use another account.
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => {
                own.is_relative() && file.ends_with(own)
            }
            found => found.is_ok_and(|own| own == file),
        }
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
    /// `None` for another program.
    fn parse(words: &[String]) -> Option<Self> {
        let program = words.first().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
        let is_java = program.starts_with("java");
        let is_start = |word: &String| match is_java {
            true => MAIN_CLASSES.contains(&word.as_str()),
            false => program.starts_with("ottla") && word == "server",
        };
        let start = words.iter().position(is_start)?;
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
        Some(parsed)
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

/// The system service in /proc/PID/cgroup. Another name may be that of cron or of a process manager.
fn unit(cgroups: &str) -> Option<String> {
    let words = ["kafka", "confluent", "kraft", "broker", "controller", "ottla"];
    let is_of_node =
        |name: &&str| name.ends_with(".service") && words.iter().any(|word| name.to_lowercase().contains(word));
    let of_system = cgroups.lines().filter(|line| !line.contains("/user.slice/"));
    of_system.flat_map(|line| line.rsplit('/')).find(is_of_node).map(str::to_owned)
}

/// The name of a user in /etc/passwd or of a group in /etc/group, or else its number.
pub(super) fn account_name(database: &str, id: u32) -> String {
    let (entries, id) = (fs::read_to_string(database).unwrap_or_default(), id.to_string());
    let entry = entries.lines().find(|line| line.split(':').nth(2) == Some(&id));
    entry.and_then(|line| line.split(':').next()).map_or(id.clone(), str::to_owned)
}

/// Runs the checks in a process with the user, groups, environment and working directory of the node.
pub(super) fn check_as_user(request: &mut Request) -> anyhow::Result<Report> {
    let service = &mut request.service;
    let (process, (uid, gid)) = service.process.as_ref().zip(service.account).context("the node is not running")?;
    let program = std::env::current_exe()?;
    let mut command = Command::new(&program);
    // The options of the dynamic linker are meant for the JVM.
    let variables = process.environment.iter().filter(|(name, _)| !name.starts_with("LD_"));
    command.args(["migrate", "check-as-user"]).env_clear().envs(variables).env("KAFKA_OPTS", &service.kafka_opts);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let (groups, directory) = (process.groups.clone(), service.working_directory.clone());
    let mut spawn = move || {
        become_user(uid, gid, &groups)?;
        // A process can inherit a directory that its user cannot enter, as after `sudo -u kafka`.
        let directory = if directory.join(".").exists() { directory.clone() } else { PathBuf::from("/") };
        std::io::Result::Ok((command.current_dir(&directory).spawn()?, directory))
    };
    let (sender, receiver) = std::sync::mpsc::sync_channel(1);
    // The child inherits the identity of this thread, so it never runs as root with another user's environment.
    task::thread("check", move || drop(sender.send(spawn())))?;
    let user = account_name("/etc/passwd", uid);
    let (mut child, directory) =
        receiver.recv()?.with_context(|| format!("user {user} cannot run {}", program.display()))?;
    service.working_directory = directory;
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
        assert_eq!(kafka.unwrap(), Arguments { java_options, file: file.clone(), overrides: overrides.clone() });
        let ottla = parse("ottla server --log-level warn --set a=1 --config a.properties --override b=2");
        assert_eq!(ottla.unwrap(), Arguments { java_options: None, file, overrides });
        assert_eq!(parse("pgrep -f kafka.Kafka a.properties"), None);
        assert_eq!(parse("java @arguments a.properties"), None);
    }

    #[test]
    fn only_a_system_service_is_the_unit_of_a_node() {
        assert_eq!(unit("0::/system.slice/system-kafka.slice/kafka@1.service").as_deref(), Some("kafka@1.service"));
        assert_eq!(unit("2:cpu:/\n1:name=systemd:/system.slice/kafka.service").as_deref(), Some("kafka.service"));
        assert_eq!(unit("0::/system.slice/supervisor.service"), None);
        assert_eq!(unit("0::/user.slice/user-1000.slice/user@1000.service/app.slice/terminal.scope"), None);
    }
}
