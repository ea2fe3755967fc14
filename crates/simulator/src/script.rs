//! Fixed plans: a test chooses the deployment, and takes the steps itself.
//!
//! [`under_laws`] runs a script beside the workloads, and checks the laws of safety and progress. A test that needs
//! exact data starts a [`Cluster`] and uses its own clients. The laws that need no workload apply to both: no node may
//! panic or exit, an epoch of the quorum has one leader, and the logs agree when the cluster is dropped.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::NewTopic;
use ottla_client::{Admin, Consumer, Producer, Uuid};
use ottla_env::sim::{DiskFaults, Host, Link, Sim, host, seeds};
use ottla_env::{random, time};
use ottla_metadata::config::BrokerConfig;
use parking_lot::Mutex;

pub use crate::clients::{BOOTSTRAP, alter, alter_topic, commit_offset, read_topic, reassign, send};
pub use crate::cluster::endpoint;
pub use crate::deployment::{Deployment, SHORT_CLIENT_TIMEOUTS};
pub use crate::faults::{CUT, copy_of, restore};
pub use crate::laws::replicas::quorum_state;
use crate::laws::{Law, progress, replicas};
pub use crate::plan::Feature;
use crate::plan::{Fault, Plan};
pub use crate::process::{CLUSTER_ID, DATA, parse};
use crate::remote_store::RemoteStore;
use crate::servers::{Role, Server};
use crate::world::{World, seconds};
use crate::{clients, cluster, faults, process, run};

/// Runs a scenario with each seed.
pub fn simulate<F: Future<Output = ()>>(default_seeds: u64, scenario: impl Fn() -> F) {
    seeds(default_seeds).into_iter().for_each(|seed| with_seed(seed, scenario()));
}

/// Runs a scenario once, with the planted bug that `OTTLA_PLANTED` names.
pub fn with_seed<T>(seed: u64, scenario: impl Future<Output = T>) -> T {
    print_log();
    Sim::with_planted(seed, &std::env::var("OTTLA_PLANTED").unwrap_or_default()).untraced().run(Box::pin(scenario))
}

/// Prints the log lines of all nodes if `OTTLA_SIM_TRACE` is set.
pub fn print_log() {
    if std::env::var_os("OTTLA_SIM_TRACE").is_some() {
        run::print_log("info");
    }
}

/// Runs a script while the workloads of some features run. Afterward it restores all links and starts all nodes.
///
/// The topic `numbers` has two partitions. The script may write its own records to it, without headers.
pub async fn under_laws(deployment: Deployment, features: &[Feature], script: impl AsyncFnOnce(&Cluster)) {
    let cluster = Cluster::of(World::new(Plan::fixed(random::next_u64(), deployment, features)));
    let steps = async |_: &_| {
        // The laws know nothing about the steps, so they must allow for any fault on any node.
        let index = cluster.world.faults.lock().begin(Fault::Outage, cluster.nodes.clone());
        script(&cluster).await;
        cluster.recover();
        cluster.world.faults.lock().end(index);
    };
    Box::pin(run::under_laws(cluster.world, steps)).await;
}

/// Formats the disk of a host outside the deployment, and runs a node on it until the host is killed.
pub fn start_node(name: &str, config: BrokerConfig) -> Host {
    let host = host(name);
    host.enter(|| process::format(&config));
    process::process(&host, config, None);
    host
}

/// An admin client with [`SHORT_CLIENT_TIMEOUTS`], as soon as a broker answers.
pub async fn admin() -> Admin {
    clients::admin(clients::config(&SHORT_CLIENT_TIMEOUTS)).await
}

/// As [`admin`], a producer.
pub async fn producer(properties: &[(&str, &str)]) -> Producer {
    clients::producer(clients::config(&SHORT_CLIENT_TIMEOUTS), properties).await
}

/// As [`admin`], a consumer that reads from the beginning and does not commit by itself.
pub async fn consumer(properties: &[(&str, &str)]) -> Consumer {
    clients::consumer(clients::config(&SHORT_CLIENT_TIMEOUTS), properties).await
}

/// A topic with the replicas of each partition. Without any, the controller chooses.
pub fn new_topic(name: &str, replicas: &[&[i32]], configs: &[(&str, &str)]) -> NewTopic {
    let assignments = (0..).zip(replicas.iter().map(|replicas| replicas.to_vec())).collect();
    NewTopic { partitions: None, assignments, ..clients::new_topic(name, 0, configs) }
}

/// Creates a topic with one attempt, and returns its ID.
pub async fn create_topic(admin: &Admin, topic: NewTopic) -> Uuid {
    let created = admin.create_topics(&[topic], false).await.expect("the controller answers");
    created.into_values().next().expect("a result").expect("the topic is created").id
}

/// A random choice.
pub fn pick<T: Copy>(choices: &[T]) -> T {
    choices[random::below(choices.len() as u64) as usize]
}

/// The running nodes of a deployment. Methods take the index of a node: the brokers come first, in their order.
#[expect(missing_debug_implementations)]
pub struct Cluster {
    /// The hosts of the brokers.
    pub hosts: Vec<Host>,
    nodes: Vec<Arc<Server>>,
    world: &'static World,
    exempt_topics: Mutex<Vec<String>>,
}

impl Cluster {
    /// Formats the disks and starts all nodes.
    pub fn start(deployment: Deployment) -> Self {
        Self::of(World::new(Plan::fixed(0, deployment, &[])))
    }

    /// As [`Self::start`]. Also returns the remote storage that all brokers share.
    pub fn start_tiered(deployment: Deployment) -> (Self, Arc<RemoteStore>) {
        let world = World::new(Plan::fixed(0, deployment, &[Feature::Tiered]));
        (Self::of(world), Arc::clone(&world.store))
    }

    fn of(world: &'static World) -> Self {
        replicas::observe_elections(world);
        cluster::start(world);
        let nodes = world.servers(Role::Node);
        let hosts = nodes.iter().take(world.plan.deployment.brokers.len()).map(|node| node.host.clone()).collect();
        Self { hosts, nodes, world, exempt_topics: Mutex::default() }
    }

    /// Leaves a topic out of the final comparison of the logs, because the test destroys committed records of it.
    pub fn exempt(&self, topic: &str) {
        self.exempt_topics.lock().push(topic.to_owned());
    }

    /// What the nodes are configured with.
    pub fn deployment(&self) -> &Deployment {
        &self.world.plan.deployment
    }

    /// Whether the process of a node has not been stopped.
    pub fn is_up(&self, node: usize) -> bool {
        !self.nodes[node].is_held()
    }

    /// Starts the process of a stopped node.
    pub fn run(&self, node: usize) {
        self.nodes[node].set_held(false);
    }

    /// Shuts a node down gracefully.
    pub async fn stop(&self, node: usize) {
        self.nodes[node].set_held(true);
        assert!(self.nodes[node].shut_down().await, "the node exits");
    }

    /// Shuts a node down gracefully, and starts it again.
    pub async fn restart(&self, node: usize) {
        self.stop(node).await;
        self.run(node);
    }

    /// Shuts all brokers down gracefully, with a pause between two signals.
    pub async fn stop_all(&self, pause: Duration) {
        let stops = (0..self.hosts.len()).map(|node| async move {
            time::sleep(pause * node as u32).await;
            self.stop(node).await;
        });
        join_all(stops).await;
    }

    /// Ends a process as `kill -9` does.
    pub fn kill(&self, node: usize) {
        self.nodes[node].set_held(true);
        self.nodes[node].host.kill();
    }

    /// Kills a node, and waits for the cleanup of its host, which would also end a process of the test.
    pub async fn vacate(&self, node: usize) {
        self.kill(node);
        self.stop(node).await;
    }

    /// Ends a process. Unsynced data is kept, dropped or torn.
    pub fn cut_power(&self, node: usize) {
        self.nodes[node].set_held(true);
        self.nodes[node].host.power_cut();
    }

    /// Ends a process, and gives the node empty, formatted disks.
    pub fn replace_disks(&self, node: usize) {
        self.kill(node);
        cluster::replace_disks(self.world, &self.nodes[node]);
    }

    /// Makes operations in a directory fail. The node may exit in the next 20 s, and then stays stopped.
    pub fn fail_disk(&self, node: usize, dir: &str, faults: DiskFaults) {
        let (server, mut history) = (&self.nodes[node], self.world.faults.lock());
        let index = history.begin(Fault::FailingDisk, vec![Arc::clone(server)]);
        history.end(index);
        server.set_held(true);
        server.host.set_disk_faults_below(dir, faults);
    }

    /// Lets a node exit from now on, because its disk may fail. It is started again after 5 s.
    pub fn allow_exits(&self, node: usize) {
        self.world.faults.lock().begin(Fault::FailingDisk, vec![Arc::clone(&self.nodes[node])]);
    }

    /// Whether any node has reached a probe.
    pub fn has_reached(&self, probe: &str) -> bool {
        self.world.probes.lock().reached.contains(probe)
    }

    /// Changes the link from one node to another.
    pub fn set_link(&self, from: usize, to: usize, link: Link) {
        self.nodes[from].host.set_link(&self.nodes[to].host, link);
    }

    /// Changes the links from a node to the other brokers, and back.
    pub fn set_broker_links(&self, node: usize, to: Link, from: Link) {
        for other in (0..self.hosts.len()).filter(|other| *other != node) {
            self.set_link(node, other, to);
            self.set_link(other, node, from);
        }
    }

    /// Changes the links from a broker to the dedicated controllers, and back.
    pub fn set_controller_links(&self, node: usize, to: Link, from: Link) {
        for controller in self.hosts.len()..self.nodes.len() {
            self.set_link(node, controller, to);
            self.set_link(controller, node, from);
        }
    }

    /// Cuts the links between two nodes.
    pub fn separate(&self, node: usize, other: usize) {
        self.nodes[node].host.partition(&self.nodes[other].host);
    }

    /// Cuts the links between a node and the other brokers. Clients and dedicated controllers still reach it.
    pub fn isolate(&self, node: usize) {
        self.set_broker_links(node, CUT, CUT);
    }

    /// Cuts the links between a node and all other hosts.
    pub fn disconnect(&self, node: usize) {
        let (own, hosts) = (&self.nodes[node].host, faults::all_hosts(self.world));
        hosts.iter().filter(|other| other.address() != own.address()).for_each(|other| own.partition(other));
    }

    /// Restores all links.
    pub fn heal(&self) {
        let hosts = faults::all_hosts(self.world);
        self.nodes.iter().for_each(|node| hosts.iter().for_each(|other| node.host.heal(other)));
    }

    /// Restores all links, and starts all stopped nodes.
    pub fn recover(&self) {
        self.heal();
        (0..self.nodes.len()).for_each(|node| self.run(node));
    }

    /// Waits until all replicas are in sync and agree.
    pub async fn await_replicas(&self) {
        // Until then a node that was cut off may answer from old metadata.
        time::sleep(seconds(3)).await;
        Law::Progress.eventually("recovery", || cluster::check_replicated(self.world)).await;
        Law::Safety.eventually("replicas differ", || async { replicas::check_logs(self.world) }).await;
    }

    /// Requires every client of the workloads to succeed once more within a limit.
    pub async fn await_progress(&self, limit: Duration) {
        let began = time::Instant::now();
        if time::timeout(limit, progress::all_succeed(self.world)).await.is_err() {
            Law::Progress.violated("a client of a script", progress::stalled(self.world, began).unwrap_or_default());
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if !std::thread::panicking()
            && let Err(error) = replicas::compare_logs(self.world, false, self.exempt_topics.get_mut())
        {
            Law::Safety.violated("replicas differ", error);
        }
        // The world is never freed, so it must not keep the simulated disks.
        self.world.servers.lock().clear();
        self.world.faults.lock().clear();
    }
}
