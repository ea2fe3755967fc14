//! Runs the installed package where nothing else is: in a root directory without libraries, and in a network namespace
//! whose names only a DNS server knows.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::files::write;
use super::names;
use crate::shell::{Cmd, signal_group, target, wait_at_most};

/// How long the installed node may take to accept connections, and to stop.
const PATIENCE: Duration = Duration::from_secs(240);
/// Modules for names of a usual system. None of them is in the directory.
const MODULES: &str = "hosts: files myhostname mdns4_minimal [NOTFOUND=return] resolve dns\n";

/// Installs the package in a directory and lets a record pass through its node.
pub(super) fn check(package: &Path) -> Result<()> {
    let system = target().join("package/system");
    for file in ["var/lib/dpkg/status", "etc/passwd", "etc/group", "etc/shadow", "etc/gshadow", "etc/login.defs"] {
        write(&system.join(file), "")?;
    }
    fs::create_dir_all(system.join("var/lib/dpkg/updates"))?;
    fs::create_dir_all(system.join("var/lib/dpkg/info"))?;
    let into = format!("--root={}", system.display());
    let install = Cmd::new("dpkg").args([&into, "--force-script-chrootless", "--force-depends", "--install"]);
    install.args([package]).output()?;
    let users = fs::read_to_string(system.join("etc/passwd"))?;
    let has_users =
        ["ottla", "ottla-sql"].iter().all(|user| users.lines().any(|line| line.starts_with(&format!("{user}:"))));
    ensure!(has_users, "the package has not made its users: {users:?}");
    write(&system.join("etc/resolv.conf"), "nameserver 127.0.0.1\n")?;
    write(&system.join("etc/nsswitch.conf"), MODULES)?;
    let own = std::env::current_exe()?;
    let enter = Cmd::new("unshare").args(["--net"]).args([&own]).args(["package", "--run-installed"]).args([&system]);
    enter.output().map(|_| ())
}

/// Runs the node of a root directory. The caller has made a network namespace.
pub(super) fn run(system: &Path) -> Result<()> {
    Cmd::new("ip").args(["link", "set", "lo", "up"]).run()?;
    names::serve()?;
    let ottla = || Cmd::new("chroot").args([system]).args(["/usr/bin/ottla"]);
    // The packaged file serves this machine alone, by the name localhost.
    let settings =
        ["listeners=PLAINTEXT://:9092,CONTROLLER://localhost:9093", "advertised.listeners=PLAINTEXT://kafka.test:9092"];
    let unit = fs::read_to_string(system.join("usr/lib/systemd/system/ottla.service"))?;
    let variables = unit.lines().filter_map(|line| line.strip_prefix("Environment=")?.split_once('='));
    let node = variables.fold(ottla(), |command, (name, value)| command.env(name, value));
    let node = node.args(["server", "--config", "/etc/ottla/server.properties"]);
    let log = target().join("package/node.log");
    let mut node = node.args(settings.iter().flat_map(|setting| ["--set", setting])).spawn_to(&log)?;
    let passed = pass_a_record(system, &ottla);
    signal_group(&node, "-TERM");
    let stopped = wait_at_most(&mut node, PATIENCE)?;
    passed.with_context(|| format!("the installed node does not work; {} has its log", log.display()))?;
    ensure!(stopped.is_some_and(|status| status.success()), "the installed node did not stop in order: {stopped:?}");
    Ok(())
}

fn pass_a_record(system: &Path, ottla: &dyn Fn() -> Cmd) -> Result<()> {
    let end = Instant::now() + PATIENCE;
    while let Err(error) = ottla().args(["topic", "create", "t", "-b", "kafka.test:9092"]).output() {
        if Instant::now() > end {
            return Err(error);
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    let pipe = r#"ottla="chroot $0 /usr/bin/ottla"
        printf 'packaged\n' | $ottla produce t -b kafka.test:9092 && $ottla consume t -b kafka.test:9092 --from-beginning --exit"#;
    let read = Cmd::new("sh").args(["-c", pipe]).args([system]).output()?;
    ensure!(read.trim() == "packaged", "the record came back as {read:?}");
    // No DNS server knows the machine's own name.
    let own_name = Cmd::new("uname").args(["-n"]).output()?;
    ottla().args(["topic", "list", "-b", &format!("{}:9092", own_name.trim())]).output().map(|_| ())
}
