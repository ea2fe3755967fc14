//! The nodes together: their directory, their services, their readiness and their shutdown.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use ottla_admin::apply::Declared;
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_client::{Admin, ClientConfig};
use ottla_env::net::TcpStream;
use ottla_env::{fs, time};
use ottla_protocol::messages::describe_cluster_request::DescribeClusterRequest;
use ottla_storage::meta_properties::MetaProperties;
use rustix::process::Signal;

use super::forwarder::Forwarder;
use super::node::{Launch, Node, State};
use super::plan::Plan;
use super::services::{self, Kind, Service};
use super::temporary::Temporary;
use super::watchdog::Watchdog;
use super::{DevArgs, POLL_INTERVAL};
use crate::cli::apply;
use crate::properties_file::{PROFILE_VARIABLE, PROFILES_DIR_VARIABLE};
use crate::{formatting, output};

/// Timeout of one readiness probe. A starting broker leaves the probe unanswered until it is ready.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval between failed probes grows up to this limit.
const PROBE_INTERVAL_MAX: Duration = Duration::from_millis(200);
/// The name of the connection profile of a cluster with `--services`, and its subdirectory.
const PROFILE: &str = "dev";
const PROFILES_DIR: &str = "profiles";

/// A change to the state of a node.
#[derive(Debug, Clone, Copy)]
pub(super) enum Action {
    Kill,
    Stop,
    Start,
    Pause,
    Resume,
}

/// A cluster. Dropping it kills the nodes and removes a temporary directory.
pub(in crate::cli) struct Cluster {
    pub(super) id: String,
    pub(super) directory: PathBuf,
    pub(super) nodes: Vec<Node>,
    /// The HTTP services of each node.
    pub(super) services: Vec<Vec<Service>>,
    /// With `--services`, the common address of each service.
    pub(super) forwarders: Vec<(&'static Kind, Forwarder)>,
    /// Node IDs. The forwarders use the first of these nodes that is running.
    preferred: Vec<usize>,
    pub(super) plan: Plan,
    topics: Option<Declared>,
    is_temporary: bool,
    rotates_logs: bool,
    watchdog: Watchdog,
}

impl Cluster {
    /// Reserves the ports and prepares the directories, without starting the nodes.
    pub(in crate::cli) async fn create(args: &DevArgs) -> anyhow::Result<Self> {
        let topics =
            (!args.apply.is_empty()).then(|| apply::development_topics(&args.apply, args.nodes)).transpose()?;
        let mut plan = Plan::reserve(args.nodes, args.port.or(args.json.then_some(0))).await?;
        let (is_temporary, temporary) = (args.data.is_none(), Temporary::choose(args.json));
        let directory = std::path::absolute(args.data.clone().unwrap_or_else(|| temporary.path()))?;
        ensure!(
            directory.to_str().is_some_and(|path| !path.contains([',', '\\', '\n', '\r'])),
            "cannot use {} in log.dirs: the path must be UTF-8 without commas, backslashes or line breaks",
            directory.display()
        );
        // Nodes that are added to kept data join its cluster.
        let known = MetaProperties::read(&directory.join("node-1").join("data"))?;
        let earlier = directory.join("node-1").join("server.properties");
        if known.is_some() && fs::exists(&earlier) {
            plan.keep_voters(&fs::read_to_string(&earlier)?).with_context(|| earlier.display().to_string())?;
        }
        let id = known.map_or_else(|| formatting::random_id().to_string(), |known| known.cluster_id);
        let watchdog = Watchdog::start(is_temporary.then_some(&temporary)).context("cannot start the watchdog")?;
        let mut cluster = Self {
            id,
            directory,
            nodes: Vec::new(),
            services: Vec::new(),
            forwarders: Vec::new(),
            preferred: (1..=plan.voters()).collect(),
            plan,
            topics,
            is_temporary,
            rotates_logs: args.rotate_logs,
            watchdog,
        };
        for id in 1..=cluster.plan.nodes() {
            // A node that is not a controller cannot embed a Connect worker, so only the voters run the services.
            let has_services = args.services && id <= cluster.plan.voters();
            let mut overrides = if has_services { services::all_listeners() } else { Vec::new() };
            overrides.extend_from_slice(&args.set);
            cluster.services.push(services::assign(&mut overrides, args.nodes)?);
            let launch =
                Launch { cluster_id: &cluster.id, overrides: &overrides, process_group: cluster.watchdog.group() };
            let dir = cluster.directory.join(format!("node-{id}"));
            cluster.nodes.push(Node::create(id, &dir, &cluster.plan.properties(id, &dir), &launch)?);
        }
        if args.services {
            cluster.bind_forwarders().await.context("cannot listen for the services")?;
            cluster.write_profile().context("cannot write the connection profile")?;
        }
        Ok(cluster)
    }

    async fn bind_forwarders(&mut self) -> io::Result<()> {
        for Service { kind, address, .. } in &self.services[0] {
            // Commands without flags must not reach the brokers of one cluster and the services of another.
            let is_default = self.plan.has_default_port() && address.port() != kind.default_port;
            self.forwarders.push((*kind, Forwarder::bind(is_default.then_some(kind.default_port)).await?));
        }
        Ok(())
    }

    fn write_profile(&self) -> io::Result<()> {
        let mut profile = format!("bootstrap.servers={}\n", self.bootstrap_servers());
        for (kind, forwarder) in &self.forwarders {
            profile.extend(kind.prefix.map(|prefix| format!("{prefix}url={}\n", kind.url(forwarder.address()))));
        }
        let directory = self.directory.join(PROFILES_DIR);
        fs::create_dir_all(&directory)?;
        fs::replace_unsynced(directory.join(format!("{PROFILE}.properties")), profile)
    }

    pub(in crate::cli) fn bootstrap_servers(&self) -> String {
        self.nodes.iter().map(|node| self.plan.address(node.id).to_string()).collect::<Vec<_>>().join(",")
    }

    /// The common URL of the service that has this prefix in a connection profile.
    pub(in crate::cli) fn url(&self, prefix: &str) -> Option<String> {
        self.forwarders
            .iter()
            .find(|(kind, _)| kind.prefix == Some(prefix))
            .map(|(kind, forwarder)| kind.url(forwarder.address()))
    }

    /// The addresses of a cluster with `--services`, and the shell command that selects its profile.
    pub(in crate::cli) fn addresses(&self) -> String {
        let services = self.forwarders.iter().map(|(kind, forwarder)| (kind.title, kind.url(forwarder.address())));
        let rows = services.chain([("brokers", self.bootstrap_servers())]);
        let table = rows.map(|(title, address)| format!("  {title:<17}{address}")).collect::<Vec<_>>().join("\n");
        let directory = self.directory.join(PROFILES_DIR).to_string_lossy().replace('\'', r"'\''");
        format!(
            "{table}\n\nTo use this cluster in another shell:\n  \
             export {PROFILES_DIR_VARIABLE}='{directory}' {PROFILE_VARIABLE}={PROFILE}\n"
        )
    }

    /// Starts all nodes, and waits until they are ready.
    pub(in crate::cli) async fn start(&mut self) -> anyhow::Result<()> {
        self.nodes.iter_mut().try_for_each(Node::start)?;
        self.wait_until_ready().await?;
        self.route(None);
        let Some(topics) = &self.topics else { return Ok(()) };
        self.apply(topics).await
    }

    /// Creates topics, and waits until all nodes know them.
    pub(in crate::cli) async fn apply(&self, topics: &Declared) -> anyhow::Result<()> {
        // After the first run, the others wait until their node knows the topics.
        for node in &self.nodes {
            let mut config = ClientConfig::default();
            config.set("bootstrap.servers", &self.plan.address(node.id).to_string())?;
            Box::pin(apply::unattended(&Admin::connect(&config).await?, topics)).await?;
        }
        Ok(())
    }

    /// Changes the state of an existing node. After a start or resumption, waits until the cluster is ready.
    pub(super) async fn act(&mut self, action: Action, id: usize) -> anyhow::Result<()> {
        if matches!(action, Action::Kill | Action::Stop | Action::Pause) {
            self.route(Some(id));
        }
        let node = &mut self.nodes[id - 1];
        match (action, node.state()) {
            (Action::Kill, State::Running | State::Paused) => node.kill()?,
            (Action::Stop, State::Running | State::Paused) => node.stop().await?,
            (Action::Pause, State::Running) => node.pause()?,
            (Action::Resume, State::Paused) => node.resume()?,
            (Action::Start, State::Stopped) => node.start()?,
            (action, state) => {
                bail!("cannot {} node {id}: it is {}", format!("{action:?}").to_lowercase(), state.name())
            }
        }
        if node.state() == State::Running {
            self.wait_until_ready().await?;
            self.route(None);
        }
        Ok(())
    }

    /// To be called periodically. Returns the ID and a report of each node that has exited unexpectedly.
    pub(super) fn check(&mut self) -> io::Result<Vec<(usize, String)>> {
        let mut exited = Vec::new();
        for node in &mut self.nodes {
            exited.extend(node.check_exit()?.map(|report| (node.id, report)));
            if self.rotates_logs {
                node.log.rotate()?;
            }
        }
        self.route(None);
        Ok(exited)
    }

    /// Sets the order in which the forwarders choose among the running nodes.
    pub(in crate::cli) fn prefer(&mut self, ids: &[i32]) {
        let rank = |id: usize| ids.iter().position(|other| usize::try_from(*other) == Ok(id)).unwrap_or(ids.len());
        self.preferred.sort_by_key(|id| rank(*id));
        self.route(None);
    }

    /// Points the forwarders at the most preferred running node, other than one that is about to stop.
    fn route(&self, stopping: Option<usize>) {
        let is_usable = |id: &usize| Some(*id) != stopping && self.nodes[id - 1].state() == State::Running;
        let services = self.preferred.iter().copied().find(is_usable).map(|id| &self.services[id - 1]);
        for (kind, forwarder) in &self.forwarders {
            let service = services.and_then(|all| all.iter().find(|service| service.kind.name == kind.name));
            forwarder.set_target(service.map(|service| service.address));
        }
    }

    /// Whether a majority of the voters is running.
    pub(super) fn has_quorum(&self) -> bool {
        let voters = &self.nodes[..self.plan.voters()];
        voters.iter().filter(|node| node.state() == State::Running).count() > voters.len() / 2
    }

    /// Waits until each running broker lists all running brokers as unfenced. Fails if a node exits.
    ///
    /// Returns immediately unless a majority of the voters is running, since no broker can become ready then.
    async fn wait_until_ready(&mut self) -> anyhow::Result<()> {
        if !self.has_quorum() {
            return Ok(());
        }
        let running = self.nodes.iter().filter(|node| node.state() == State::Running);
        let running: Vec<usize> = running.map(|node| node.id).collect();
        for id in &running {
            let mut interval = POLL_INTERVAL;
            while !matches!(time::timeout(PROBE_TIMEOUT, self.is_ready(*id, &running)).await, Ok(Ok(true))) {
                for node in &mut self.nodes {
                    if let Some(report) = node.check_exit()? {
                        bail!(report);
                    }
                }
                time::sleep(interval).await;
                interval = (interval + interval / 8).min(PROBE_INTERVAL_MAX);
            }
        }
        Ok(())
    }

    /// Whether a node accepts connections to its services, and lists all `running` brokers.
    async fn is_ready(&self, id: usize, running: &[usize]) -> anyhow::Result<bool> {
        for service in &self.services[id - 1] {
            TcpStream::connect(service.address).await?;
        }
        lists_brokers(self.plan.address(id), running).await
    }

    pub(super) fn keep_directory(&mut self) {
        self.is_temporary = false;
    }

    /// Shuts the nodes down: gracefully only if their data is kept.
    pub(super) async fn shut_down(mut self) -> anyhow::Result<()> {
        if !self.is_temporary {
            self.nodes.iter_mut().try_for_each(Node::request_stop)?;
            for node in &mut self.nodes {
                if let Err(error) = node.stop().await {
                    output::note(&error.to_string());
                }
            }
        }
        self.destroy()
    }

    fn destroy(&mut self) -> anyhow::Result<()> {
        // Signal all nodes before waiting for any, so that none spends time on a failover.
        for node in &self.nodes {
            let _ = node.signal(Signal::KILL);
        }
        self.nodes.clear();
        if self.is_temporary && fs::exists(&self.directory) {
            fs::remove_dir_all(&self.directory).context("cannot remove the temporary directory")?;
        }
        Ok(())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = self.destroy();
    }
}

/// Whether the broker at `address` lists all of `ids` as unfenced.
async fn lists_brokers(address: SocketAddr, ids: &[usize]) -> anyhow::Result<bool> {
    let address = Address { host: address.ip().to_string(), port: address.port() };
    let connection = Connection::connect(&address, &ConnectionOptions::default()).await?;
    let response = connection.send(&DescribeClusterRequest::default()).await?;
    let cluster = response.decode()?;
    Ok(ids.iter().all(|id| cluster.brokers.iter().any(|broker| usize::try_from(broker.broker_id) == Ok(*id))))
}
