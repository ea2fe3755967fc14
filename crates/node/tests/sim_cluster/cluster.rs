//! Three brokers on three simulated hosts, and three voters in their processes or one on a host of its own.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Admin, ClientConfig};
use ottla_env::sim::{Host, Link, host};
use ottla_env::{fs, time};
use ottla_metadata::config::BrokerConfig;
use ottla_remote_log::RemoteStorageManager;

pub(crate) use crate::process::{DATA, parse};
use crate::process::{Process, format, process};

pub(crate) const NODES: usize = 3;

/// A second log directory, of the scenarios that need one.
pub(crate) const MORE: &str = "/more";
pub(crate) const CUT: Link = Link { min_latency_ns: 0, max_latency_ns: 0, cut: true };

/// Properties of all nodes that share remote storage.
const REMOTE_STORAGE: &str =
    "remote.log.storage.system.enable=true\nremote.log.storage.manager.class.name=of.the.Simulation\n";

/// Most scenarios fence silent brokers early, so that their short faults cause elections.
pub(crate) const EARLY_FAILOVER: &str = "ottla.failover.timeout.ms=3000\n";

/// A line of the brokers' configuration that turns [`EARLY_FAILOVER`] off.
pub(crate) const DEFAULT_TIMEOUTS: &str = "# default timeouts\n";

/// Where the voters of the quorum run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Voters {
    /// In the processes of the brokers.
    Combined,
    /// One on a host without faults, so that the controller acts while all brokers fail.
    Apart,
}

/// The hosts, and the processes that run on them.
pub(crate) struct Cluster {
    pub(crate) hosts: Vec<Host>,
    processes: Vec<Option<Process>>,
    /// The host of a voter without a broker.
    controller: Option<Host>,
    voters: Voters,
    /// Further lines of the brokers' configuration.
    properties: &'static str,
    remote_storage: Option<Arc<dyn RemoteStorageManager>>,
}

impl Cluster {
    /// Formats the disks and starts all nodes.
    pub(crate) fn start(voters: Voters) -> Self {
        Self::start_with(voters, "")
    }

    /// As [`Self::start`], with further lines of the brokers' configuration.
    pub(crate) fn start_with(voters: Voters, properties: &'static str) -> Self {
        Self::start_all(voters, properties, None)
    }

    /// As [`Self::start_with`], with remote storage that all brokers share.
    pub(crate) fn start_with_storage(
        voters: Voters,
        properties: &'static str,
        remote_storage: Arc<dyn RemoteStorageManager>,
    ) -> Self {
        Self::start_all(voters, properties, Some(remote_storage))
    }

    fn start_all(
        voters: Voters,
        properties: &'static str,
        remote_storage: Option<Arc<dyn RemoteStorageManager>>,
    ) -> Self {
        let hosts: Vec<Host> = (1..=NODES).map(|id| host(&format!("node-{id}"))).collect();
        let processes = hosts.iter().map(|_| None).collect();
        let mut cluster = Self { processes, hosts, controller: None, voters, properties, remote_storage };
        if voters == Voters::Apart {
            cluster.controller = Some(start_node("controller", controller_config(cluster.remote_storage.is_some())));
        }
        (0..NODES).for_each(|node| {
            cluster.hosts[node].enter(|| format(&config(node, voters, properties)));
            cluster.run(node);
        });
        cluster
    }

    pub(crate) fn is_up(&self, node: usize) -> bool {
        self.processes[node].is_some()
    }

    pub(crate) fn config_of(&self, node: usize) -> BrokerConfig {
        let mut properties = self.properties.to_owned();
        if self.remote_storage.is_some() {
            properties.push_str(REMOTE_STORAGE);
        }
        config(node, self.voters, &properties)
    }

    /// Starts the process of a node.
    pub(crate) fn run(&mut self, node: usize) {
        let config = self.config_of(node);
        self.processes[node] = Some(process(&self.hosts[node], config, self.remote_storage.clone()));
    }

    /// Stops a node in order.
    pub(crate) async fn stop(&mut self, node: usize) {
        if let Some(process) = self.processes[node].take() {
            process.stop(&self.hosts[node]).await;
        }
    }

    /// Sends SIGTERM to all nodes, with this pause between two of them, and waits until all have exited.
    pub(crate) async fn stop_all(&mut self, pause: Duration) {
        let nodes = self.processes.iter_mut().zip(&self.hosts).zip(0..);
        let stops = nodes.map(async |((process, host), position)| {
            let process = process.take().expect("the node runs");
            time::sleep(pause * position).await;
            process.stop(host).await;
        });
        futures_util::future::join_all(stops).await;
    }

    /// Ends a node, and gives it an empty, formatted disk.
    pub(crate) fn replace_disk(&mut self, node: usize) {
        self.kill(node);
        let config = config(node, self.voters, self.properties);
        self.hosts[node].enter(|| {
            for dir in &config.log_dirs {
                fs::remove_dir_all(dir).expect("removed");
            }
            format(&config);
        });
    }

    /// `kill -9`.
    pub(crate) fn kill(&mut self, node: usize) {
        self.processes[node] = None;
        self.hosts[node].kill();
    }

    /// Unsynced data is kept, dropped or torn.
    pub(crate) fn cut_power(&mut self, node: usize) {
        self.processes[node] = None;
        self.hosts[node].power_cut();
    }

    /// Cuts the power of the voter without a broker, and starts it again.
    pub(crate) fn power_cycle_controller(&self) {
        if let Some(controller) = &self.controller {
            controller.power_cut();
            let _process = process(controller, controller_config(self.remote_storage.is_some()), None);
        }
    }

    /// Changes the links between two nodes.
    fn link(&self, node: usize, other: usize, link: Link) {
        self.hosts[node].set_link(&self.hosts[other], link);
        self.hosts[other].set_link(&self.hosts[node], link);
    }

    fn others(node: usize) -> impl Iterator<Item = usize> {
        (0..NODES).filter(move |other| *other != node)
    }

    /// Cuts the links between a node and all others. Clients still reach it.
    pub(crate) fn isolate(&self, node: usize) {
        Self::others(node).for_each(|other| self.link(node, other, CUT));
    }

    /// Cuts the links between two nodes; the third reaches both.
    pub(crate) fn separate(&self, node: usize, other: usize) {
        self.link(node, other, CUT);
    }

    /// Lets a node receive, but not send.
    pub(crate) fn silence(&self, node: usize) {
        Self::others(node).for_each(|other| self.hosts[node].set_link(&self.hosts[other], CUT));
    }

    /// Cuts all links of a node, those of clients too: it finds the world changed when they heal.
    pub(crate) fn pause(&self, node: usize) {
        self.isolate(node);
        self.controller.iter().chain([&host("main")]).for_each(|other| self.hosts[node].partition(other));
    }

    /// Changes the link from one node to another.
    pub(crate) fn set_link(&self, from: usize, to: usize, link: Link) {
        self.hosts[from].set_link(&self.hosts[to], link);
    }

    /// Changes the links from a node to the voter without a broker, and back.
    pub(crate) fn set_controller_links(&self, node: usize, to: Link, from: Link) {
        if let Some(controller) = &self.controller {
            self.hosts[node].set_link(controller, to);
            controller.set_link(&self.hosts[node], from);
        }
    }

    /// Delays what a node sends and receives.
    pub(crate) fn slow_down(&self, node: usize) {
        let slow = Link { min_latency_ns: 100_000, max_latency_ns: 100_000_000, cut: false };
        Self::others(node).for_each(|other| self.link(node, other, slow));
    }

    /// Heals all links.
    pub(crate) fn heal(&self) {
        for node in 0..NODES {
            Self::others(node).for_each(|other| self.link(node, other, Link::default()));
            self.controller.iter().chain([&host("main")]).for_each(|other| self.hosts[node].heal(other));
        }
    }
}

/// Properties of all clients. Short timeouts: a cut link answers nothing.
pub(crate) const CLIENT: [(&str, &str); 4] = [
    ("request.timeout.ms", "3000"),
    ("retry.backoff.ms", "50"),
    ("retry.backoff.max.ms", "500"),
    ("metadata.max.age.ms", "5000"),
];

/// The bootstrap servers.
pub(crate) fn bootstrap() -> String {
    (1..=NODES).map(|id| format!("node-{id}:9092")).collect::<Vec<_>>().join(",")
}

/// An admin client, as soon as a node answers.
pub(crate) async fn admin() -> Admin {
    let mut config = ClientConfig::default();
    config.set("bootstrap.servers", &bootstrap()).expect("addresses");
    for (name, value) in CLIENT {
        config.set(name, value).expect("a property");
    }
    loop {
        match Admin::connect(&config).await {
            Ok(admin) => return admin,
            Err(_) => time::sleep(Duration::from_millis(100)).await,
        }
    }
}

/// Formats the disk of a host, and runs a node on it until the host is killed.
pub(crate) fn start_node(name: &str, config: BrokerConfig) -> Host {
    let host = host(name);
    host.enter(|| format(&config));
    let _process = process(&host, config, None);
    host
}

fn config(node: usize, voters: Voters, properties: &str) -> BrokerConfig {
    let id = node + 1;
    let timeouts = [DEFAULT_TIMEOUTS, "ottla.failover.timeout.ms", "broker.session.timeout.ms"];
    let failover = if timeouts.iter().any(|name| properties.contains(name)) { "" } else { EARLY_FAILOVER };
    let (roles, controller) = match voters {
        Voters::Combined => ("broker,controller", format!(",CONTROLLER://node-{id}:9093")),
        Voters::Apart => ("broker", String::new()),
    };
    parse(&format!(
        "process.roles={roles}\nnode.id={id}\ncontroller.quorum.voters={}\nlisteners=PLAINTEXT://node-{id}:9092{controller}\n\
         min.insync.replicas=2\ndefault.replication.factor=3\noffsets.topic.num.partitions=2\n\
         transaction.state.log.num.partitions=2\n{failover}{properties}",
        quorum(voters)
    ))
}

/// Topics get their defaults from the controller, which also refuses remote storage that it does not know.
fn controller_config(has_remote_storage: bool) -> BrokerConfig {
    let remote = if has_remote_storage { REMOTE_STORAGE } else { "" };
    parse(&format!(
        "process.roles=controller\nnode.id={}\ncontroller.quorum.voters={}\nlisteners=CONTROLLER://controller:9093\n\
         min.insync.replicas=2\ndefault.replication.factor=3\n{EARLY_FAILOVER}{remote}",
        NODES + 1,
        quorum(Voters::Apart),
    ))
}

fn quorum(voters: Voters) -> String {
    match voters {
        Voters::Combined => (1..=NODES).map(|n| format!("{n}@node-{n}:9093")).collect::<Vec<_>>().join(","),
        Voters::Apart => format!("{}@controller:9093", NODES + 1),
    }
}
