//! Runs the code blocks of the manual. The machines `a.example.com` to `d.example.com` are directories and ports of
//! this host, a comment `# on b` selects the machine, and `systemctl` starts or stops its node.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::path::Path;

use ottla_env::fs;
use ottla_testkit::process::free_port_and_next;

use crate::command_line::Running;
use crate::first_start::Invitation;
use crate::support::{Ran, ottla};

/// The code blocks between a heading of a page in `docs/operate` and the next heading.
pub(crate) fn blocks<const N: usize>(page: &str, heading: &str) -> [String; N] {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/operate").join(page)).unwrap();
    let section = text.split_once(&format!("# {heading}\n")).unwrap().1.split("\n##").next().unwrap();
    let blocks = section.split("```").skip(1).step_by(2).map(|block| block.split_once('\n').unwrap().1.to_owned());
    blocks.collect::<Vec<_>>().try_into().unwrap()
}

pub(crate) struct Machines {
    pub(crate) nodes: BTreeMap<char, Running>,
    pub(crate) ports: BTreeMap<char, u16>,
    /// Replaces `CLUSTER_ID` in commands.
    pub(crate) cluster_id: String,
    /// Name of the node's directory on each machine.
    node_dir: &'static str,
    invitation: Option<Invitation>,
    root: tempfile::TempDir,
}

impl Machines {
    pub(crate) async fn new(node_dir: &'static str) -> Self {
        let mut ports = BTreeMap::new();
        for machine in 'a'..='d' {
            ports.insert(machine, free_port_and_next().await.unwrap());
        }
        let root = tempfile::tempdir().unwrap();
        Self { nodes: BTreeMap::new(), ports, cluster_id: String::new(), node_dir, invitation: None, root }
    }

    /// A path in the directory of a machine's node.
    pub(crate) fn path(&self, machine: char, name: &str) -> String {
        format!("{}/{machine}/{}/{name}", self.root.path().display(), self.node_dir)
    }

    /// Replaces the addresses and paths of the manual.
    fn localized(&self, machine: char, text: &str) -> String {
        let mut text = text.replace("./", &format!("{}/{machine}/", self.root.path().display()));
        for (name, port) in &self.ports {
            text = text
                .replace(&format!("{name}.example.com:9092"), &format!("127.0.0.1:{port}"))
                .replace(&format!("{name}.example.com:9093"), &format!("127.0.0.1:{}", port + 1))
                .replace(&format!("--host {name}.example.com"), &format!("--host 127.0.0.1 --port {port}"));
        }
        text.replace("first.properties", &self.path('a', "server.properties"))
            .replace("/etc/ottla/", &self.path(machine, ""))
            .replace("-t CLUSTER_ID", &format!("--cluster-id={}", self.cluster_id))
    }

    /// Adds lines to the properties file of a node. They replace its list of controllers if they have one.
    pub(crate) fn configure(&self, machine: char, lines: &str) {
        let file = self.path(machine, "server.properties");
        let is_list = |line: &str| line.contains("quorum.voters=") || line.contains("quorum.bootstrap.servers=");
        let old = fs::read_to_string(&file).unwrap_or_default();
        let kept: Vec<&str> = old.lines().filter(|line| !(is_list(line) && is_list(lines))).collect();
        fs::create_dir_all(self.path(machine, "")).unwrap();
        fs::write_atomically(file, format!("{}\n{}\n", kept.join("\n"), self.localized(machine, lines))).unwrap();
    }

    /// Runs one `ottla` command, which may fail.
    pub(crate) fn command(&self, machine: char, line: &str) -> Ran {
        let line = self.localized(machine, line);
        let words = line.split_whitespace().skip(1);
        ottla(
            words.map(
                |word| if word.starts_with("ottla-join:") { &self.invitation.as_ref().unwrap().token } else { word },
            ),
        )
    }

    /// Runs a shell block. Every command must succeed.
    pub(crate) async fn run(&mut self, block: &str) {
        let mut removal = None;
        for line in block.lines() {
            let (line, on) = line.split_once("# on ").unwrap_or((line, "a"));
            let (line, machine) = (line.trim_start_matches("runuser -u ottla -- "), on.chars().next().unwrap());
            let local = self.localized(machine, line);
            match local.split_whitespace().collect::<Vec<_>>()[..] {
                ["systemctl", "start", "ottla"] => self.start(machine).await,
                ["systemctl", "stop", "ottla"] | ["systemctl", "disable", "--now", "ottla"] => {
                    let mut node = self.nodes.remove(&machine).unwrap();
                    node.interrupt();
                    assert_eq!(node.code().await, Some(0), "{}", node.told());
                }
                ["ottla", "server", "--config", file] => {
                    assert_eq!(file, self.path(machine, "server.properties"));
                    self.start(machine).await;
                }
                ["ottla", "cluster", "remove", ..] => {
                    let words = Vec::from_iter(local.split_whitespace().skip(1));
                    removal.insert(Running::start(&words)).says("stop it now").await;
                }
                ["ottla", "security", "invite", dir] => self.invitation = Some(Invitation::of(dir)),
                _ => {
                    let ran = self.command(machine, line);
                    assert_eq!(ran.code, Some(0), "{line}\n{}{}", ran.stdout, ran.stderr);
                }
            }
        }
        if let Some(mut removal) = removal {
            assert_eq!(removal.code().await, Some(0), "{}", removal.told());
        }
    }

    /// Starts a node, and waits until it is ready.
    pub(crate) async fn start(&mut self, machine: char) {
        let node = Running::start(&["server", "--config", &self.path(machine, "server.properties")]);
        self.nodes.entry(machine).or_insert(node).says(" ready").await;
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        for (machine, node) in self.nodes.iter().filter(|_| std::thread::panicking()) {
            let log = node.told();
            let last: Vec<&str> = log.lines().rev().take(15).collect();
            last.iter().rev().for_each(|line| eprintln!("{machine}: {line}"));
        }
    }
}
