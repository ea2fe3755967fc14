//! [`Worker`]: starts the parts of a worker, and stops them.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Admin, Cluster};
use ottla_config::ConfigError;
use ottla_connect_api::config::Config;
use ottla_env::{net, task, time, watch};
use ottla_http::{Bound, HttpServer, Listener};
use tokio::sync::mpsc;

use super::change;
use super::config::WorkerConfig;
use super::context::Context;
use super::counters::Counters;
use super::definitions::NAME;
use super::failures::Failures;
use super::fault::Fault;
use super::group::Membership;
use super::handover;
use super::herder::Herder;
use super::journal::{self, Command, Journal, Scope};
use super::lease::WorkerLease;
use super::offsets::Offsets;
use super::plan::Assignment;
use super::plugins::Plugins;
use super::providers::Providers;
use super::rest::{Ready, Rest, check};
use super::topics::{self, Topics};

/// Time to leave the group of workers.
const LEAVE_PATIENCE: Duration = Duration::from_secs(5);

/// Where a worker keeps what it knows.
#[derive(Debug, Clone)]
pub enum Mode {
    /// It is the only worker. It begins with these connectors, keeps those of the REST interface in memory, and offsets
    /// in a file.
    Standalone(Vec<Config>),
    /// It shares the connectors of a cluster of workers, which keeps everything in topics.
    Distributed,
}

/// Settings of a worker.
#[derive(Debug, Clone)]
pub struct Options {
    /// The properties of the worker.
    pub config: WorkerConfig,
    /// Where it keeps what it knows.
    pub mode: Mode,
    /// The classes of connectors.
    pub plugins: Plugins,
}

impl Options {
    /// Settings from the properties of a worker, by the names in Kafka's `connect-standalone.properties` and
    /// `connect-distributed.properties`.
    ///
    /// # Errors
    /// When a property is unknown or refused, or its value is invalid.
    pub fn new(mode: Mode, plugins: Plugins, properties: &[(&str, &str)]) -> Result<Self, ConfigError> {
        let mut config = WorkerConfig::default();
        for (name, value) in properties {
            config.set(name, value)?;
        }
        Ok(Self { config, mode, plugins })
    }
}

/// Why a worker does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A file or a socket cannot be used.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The cluster cannot be used.
    #[error(transparent)]
    Client(#[from] ottla_client::Error),
    /// A property is missing.
    #[error("the property {0} is required")]
    Missing(&'static str),
    /// A config provider cannot be used.
    #[error("{0}")]
    Providers(String),
    /// The topics of the workers cannot be used.
    #[error("{0}")]
    Topics(String),
    /// A connector's configuration cannot be used.
    #[error("connector {name}: {cause}")]
    Connector {
        /// Name; empty if it has none.
        name: String,
        /// What is wrong.
        cause: String,
    },
}

/// A running worker.
#[derive(Debug)]
pub struct Worker {
    http: HttpServer,
    running: Running,
}

/// The tasks of a worker, without its HTTP server.
#[derive(Debug)]
pub(super) struct Running {
    stop: watch::Sender<bool>,
    herder: task::JoinHandle<()>,
    membership: Option<task::JoinHandle<()>>,
    replication: Option<task::AbortOnDrop>,
    journal: Journal,
    keeper: task::JoinHandle<()>,
}

/// What a mode makes.
struct Parts {
    offsets: Arc<Offsets>,
    keeper: task::JoinHandle<()>,
    assignment: watch::Sender<Assignment>,
    connectors: Vec<Config>,
}

/// Binds the address of the REST interface, and starts the connectors.
///
/// # Errors
/// When the address cannot be bound, or a property or connector is invalid.
pub async fn start(options: Options) -> Result<Worker, StartError> {
    let Options { mut config, mode, plugins } = options;
    if matches!(mode, Mode::Standalone(_)) && std::mem::take(&mut config.is_exactly_once) {
        tracing::warn!("exactly.once.source.support has no effect on a standalone worker");
    }
    check_required(&config, &mode)?;
    let rest = Rest::new(&config.allowed_origin, None);
    config.http.follow_brokers(
        &config.client.bootstrap_servers,
        config.client.security.has_credentials(),
        config.advertised_host.as_deref(),
    )?;
    let sockets = config.http.addresses().await?;
    let http = match HttpServer::start("connect", sockets.clone(), Arc::clone(&rest)).await {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            handover::request(&config.http).await?;
            HttpServer::start("connect", sockets, Arc::clone(&rest)).await?
        }
        started => started?,
    };
    let address = address(&config, http.bound()).await;
    let running = run(Options { config, mode, plugins }, &rest, address).await?;
    Ok(Worker { http, running })
}

fn check_required(config: &WorkerConfig, mode: &Mode) -> Result<(), StartError> {
    let required = match mode {
        Mode::Standalone(_) => vec![("offset.storage.file.filename", &config.offsets_file)],
        Mode::Distributed => vec![
            ("group.id", &config.group_id),
            ("config.storage.topic", &config.config_topic.name),
            ("offset.storage.topic", &config.offset_topic.name),
            ("status.storage.topic", &config.status_topic.name),
        ],
    };
    required.into_iter().find(|(_, value)| value.is_empty()).map_or(Ok(()), |(name, _)| Err(StartError::Missing(name)))
}

/// Starts the connectors, and lets `rest` serve requests.
pub(super) async fn run(
    options: Options,
    rest: &Rest,
    (worker_id, url): (String, String),
) -> Result<Running, StartError> {
    let Options { config, mode, plugins } = options;
    let providers = Providers::new(&config.providers).map_err(|error| StartError::Providers(error.to_string()))?;
    let admin = config.admin(&Config::default()).map_err(ottla_client::Error::from)?;
    let admin = Admin::with_cluster(Cluster::lazy(&admin)?);
    let cluster = Cluster::lazy(&config.client)?.without_auto_create();
    let (config, (journal, commands)) = (Arc::new(config), Journal::new());
    let is_distributed = matches!(mode, Mode::Distributed);
    let Parts { offsets, keeper, assignment, connectors } = match mode {
        Mode::Standalone(connectors) => alone(&config, &journal, commands, connectors).await?,
        Mode::Distributed => shared(&config, &cluster, &journal, commands).await?,
    };
    let own_connectors = connectors.clone();
    let role = watch::Sender::default();
    let context = Arc::new(Context {
        config: Arc::clone(&config),
        plugins,
        providers,
        own_connectors,
        worker_id,
        journal,
        offsets,
        counters: Counters::default(),
        failures: Failures::default(),
        role: role.subscribe(),
        lease: WorkerLease::default(),
    });
    for connector in connectors {
        let name = connector.0.get(NAME.name).cloned().unwrap_or_default();
        let added = add(&context, &name, connector).await;
        added.map_err(|fault| StartError::Connector { name, cause: fault.message })?;
    }
    let (stop, stopped) = watch::channel(false);
    let (units, running) = watch::channel(BTreeSet::new());
    let herder = Herder::new(Arc::clone(&context), units).run(assignment.subscribe(), stopped.clone());
    let herder = task::spawn("connect-herder", herder);
    let membership = is_distributed.then(|| {
        let (journal, lease) = (context.journal.clone(), context.lease.clone());
        let membership = Membership::new(config, plugins, &cluster, journal, assignment, running, (url, role, lease));
        task::spawn("connect-group", membership.run(stopped))
    });
    let replication = is_distributed.then(|| {
        let completion = topics::complete_replicas(Arc::clone(&context), Admin::with_cluster(cluster.clone()));
        task::spawn("connect-replicas", completion).abort_on_drop()
    });
    let journal = context.journal.clone();
    rest.start(Ready::new(context, admin));
    Ok(Running { stop, herder, membership, replication, journal, keeper })
}

async fn alone(
    config: &WorkerConfig,
    journal: &Journal,
    commands: mpsc::Receiver<Command>,
    connectors: Vec<Config>,
) -> Result<Parts, StartError> {
    Ok(Parts {
        offsets: Arc::new(Offsets::in_file(PathBuf::from(&config.offsets_file)).await?),
        keeper: task::spawn("connect-journal", journal::keep_nothing(journal.clone(), commands)),
        assignment: watch::Sender::new(Assignment::All),
        connectors,
    })
}

async fn shared(
    config: &Arc<WorkerConfig>,
    cluster: &Cluster,
    journal: &Journal,
    commands: mpsc::Receiver<Command>,
) -> Result<Parts, StartError> {
    let offsets = Arc::new(Offsets::in_topic(topics::producer(cluster)?, config.offset_topic.name.clone()));
    let opened = Topics::open(Arc::clone(config), cluster, journal.clone(), Arc::clone(&offsets)).await;
    let topics = opened.map_err(|fault| StartError::Topics(fault.message))?;
    Ok(Parts {
        offsets,
        keeper: task::spawn("connect-journal", topics.run(commands)),
        assignment: watch::Sender::new(Assignment::Some(BTreeSet::new())),
        connectors: Vec::new(),
    })
}

async fn add(context: &Context, name: &str, config: Config) -> Result<(), Fault> {
    check(context, &config).await?;
    let name = name.to_owned();
    context.journal.change(move |state| change::create(state, &name, &config, None)).await
}

/// `host:port` by which others reach the worker, and its URL: of the first listener with the advertised protocol.
async fn address(config: &WorkerConfig, bound: &[Bound]) -> (String, String) {
    let is_advertised =
        |listener: &&(&Listener, &Bound)| config.advertises_https.is_none_or(|https| listener.0.is_secure == https);
    let all: Vec<_> = config.http.listeners().zip(bound).collect();
    let advertised = all.iter().find(is_advertised).or(all.first());
    let host = match (&config.advertised_host, advertised) {
        (Some(host), _) => host.clone(),
        (None, Some((listener, _))) if !listener.is_everywhere() => listener.host.clone(),
        (None, _) => net::host_name().await,
    };
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    let port = config.advertised_port.or(advertised.map(|(_, bound)| bound.address.port()));
    let worker_id = format!("{host}:{}", port.unwrap_or_default());
    let scheme = if advertised.is_some_and(|(listener, _)| listener.is_secure) { "https" } else { "http" };
    let url = format!("{scheme}://{worker_id}/");
    (worker_id, url)
}

impl Worker {
    /// The address of the REST interface.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.http.address()
    }

    /// The URLs of the REST interface, for people.
    #[must_use]
    pub fn urls(&self) -> String {
        self.http.urls()
    }

    /// Ends the connectors after they have stored their offsets, and the worker.
    pub async fn stop(self) {
        self.running.stop().await;
        self.http.stop().await;
    }
}

impl Running {
    /// Stops the connectors after they have stored their offsets.
    pub(super) async fn stop(self) {
        drop(self.replication);
        self.stop.send_replace(true);
        if let Err(error) = self.herder.await {
            tracing::warn!(%error, "the connectors did not shut down gracefully");
        }
        if let Some(membership) = self.membership {
            let _ = time::timeout(LEAVE_PATIENCE, membership).await;
        }
        // The last statuses reach their topic.
        let _ = time::timeout(LEAVE_PATIENCE, self.journal.refresh(Scope::Connectors)).await;
        self.keeper.abort();
        let _ = self.keeper.await;
    }
}
