//! The parts of a running node: [`Node::start`] starts those of its roles, [`Node::stop`] stops them in order.

use std::future::poll_fn;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use anyhow::Context as _;
use ottla_broker::ServerContext;
use ottla_broker::lifecycle::BoundListener;
use ottla_broker::quota::ClientQuotas;
use ottla_broker::security::authorizer::AllowAll;
use ottla_broker::security::standard_authorizer::StandardAuthorizer;
use ottla_broker::server_context::{Parts, SupportedFeature};
use ottla_console::{Neighbour, Node as _, Servers};
use ottla_controller::{QuorumController, features};
use ottla_env::{task, time, watch};
use ottla_http::{Bound, HttpServer, OnDemand};
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::{ControllerChannel, MetadataLoader};
use ottla_remote_log::RemoteStorageManager;
use ottla_storage::LogDir;

use crate::broker::RunningBroker;
use crate::budgets::{self, Budgets};
use crate::connect::{self, CONNECT_CONFIG_TOPIC, ConnectHost, EmbeddedConnect};
use crate::control_plane::ControlPlane;
use crate::delay::WaitingPartitions;
use crate::http::Http;
#[cfg(feature = "rest-proxy")]
use crate::rest_proxy;
#[cfg(feature = "sql")]
use crate::sql::{self, Statements};
use crate::{
    audit, cargo_features, controller, listeners, remote_log, schema_registry, schema_subjects, stored_security,
};

/// Time for the controller to end its log.
const CONTROLLER_PATIENCE: Duration = Duration::from_secs(30);
/// Time for the embedded services to stop after the metadata log has failed.
const FAILED_PATIENCE: Duration = Duration::from_secs(5);
/// Interval of the log lines that name a step which takes long.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// A node that is up.
#[derive(Debug)]
pub struct Node {
    listening: String,
    /// Follows the metadata log on every node. It votes only with the role `controller`.
    controller: Arc<QuorumController>,
    metadata_dir: Arc<LogDir>,
    /// The role `broker`.
    broker: Option<RunningBroker>,
    server: Arc<ServerContext>,
    /// Ends the controller listeners.
    stopping: watch::Sender<bool>,
    http: Http,
    schema_registry: Option<HttpServer>,
    rest_proxy: Option<OnDemand>,
    sql: Option<OnDemand>,
    connect: Option<OnDemand>,
    delay: Option<Arc<ottla_delay::Service>>,
    _control: ControlPlane,
}

impl Node {
    /// Starts all parts of a node in order. Its log directories are formatted for the cluster.
    ///
    /// # Errors
    /// With a sentence for the operator.
    pub async fn start(config: &Arc<BrokerConfig>, cluster_id: &str) -> anyhow::Result<Self> {
        Self::start_with_connect(config, cluster_id, None).await
    }

    /// As [`Self::start`], with a Connect worker.
    #[doc(hidden)]
    pub async fn start_with_connect(
        config: &Arc<BrokerConfig>,
        cluster_id: &str,
        worker: Option<&dyn EmbeddedConnect>,
    ) -> anyhow::Result<Self> {
        let remote_storage = task::blocking_here(|| remote_log::storage(config))?;
        Box::pin(Self::assemble(config, cluster_id, remote_storage, worker)).await
    }

    /// Starts a node as [`Self::start`], with this remote storage: the hosts of a simulation share one in memory.
    ///
    /// # Errors
    /// With a sentence for the operator.
    pub async fn start_with(
        config: &Arc<BrokerConfig>,
        cluster_id: &str,
        remote_storage: Option<Arc<dyn RemoteStorageManager>>,
    ) -> anyhow::Result<Self> {
        Box::pin(Self::assemble(config, cluster_id, remote_storage, None)).await
    }

    async fn assemble(
        config: &Arc<BrokerConfig>,
        cluster_id: &str,
        remote_storage: Option<Arc<dyn RemoteStorageManager>>,
        worker: Option<&dyn EmbeddedConnect>,
    ) -> anyhow::Result<Self> {
        cargo_features::check(config)?;
        // Take the directory's lock before any port: clients must not find a second node on the same directory.
        let metadata_dir = LogDir::open(Path::new(&config.metadata_log_dir))?;
        let security = task::blocking_here(|| stored_security::load(config))?;
        let control = ControlPlane::start().context("cannot start threads")?;
        let bound = listeners::bind(config, &control).await?;
        let mut listening = listeners::describe(&bound)?;
        // Probes ask from the first moment on: recovery may take minutes.
        let budgets = Budgets::new(config, worker.is_some());
        let audit = audit::open(config)?;
        let http = Http::start(config, &budgets, &bound, &security, &audit).await?;
        if let Some(url) = http.url() {
            listening.push_str(&format!(", {url}"));
        }
        let loader = Arc::new(MetadataLoader::new());
        let authorizer = authorizer(config, &loader)?;
        let quota = Arc::new(ClientQuotas::new(config));
        loader.add_publisher(Arc::clone(&quota) as _);
        #[cfg(feature = "sql")]
        let statements = Statements::follow(&loader);
        let has_connectors = worker.map(|_| connect::follow(&loader));
        let waiting = WaitingPartitions::follow(config, &loader);
        let remote_storage = remote_storage.map(|manager| remote_log::RemoteStorage::follow(manager, &loader));
        // Recovery reads and writes files, so it runs on threads that may block.
        let starting = {
            let (config, cluster_id, loader) = (Arc::clone(config), cluster_id.to_owned(), Arc::clone(&loader));
            let (listeners, dir) = (controller::listeners(&config, &bound), Arc::clone(&metadata_dir));
            let (security, control) = (Arc::clone(&security), control.workers.clone());
            task::blocking("recovery", move || {
                controller::start(&control, &config, &cluster_id, listeners, &security, dir, loader)
            })
        };
        let controller = Arc::new(starting.await?);
        http.status().set_controller(&controller);
        let parts = Parts {
            config: Arc::clone(config),
            cluster_id: Arc::from(cluster_id),
            features: features::supported().map(|(name, min, max)| SupportedFeature { name, min, max }).collect(),
            metadata: loader.view(),
            controller: Arc::clone(&controller) as Arc<dyn ControllerChannel>,
            security,
            authorizer: authorizer.clone().map_or_else(|| Arc::new(AllowAll) as _, |authorizer| authorizer as _),
            quota,
        };
        let server = ServerContext::with_audit_log(parts, audit);
        http.status().set_server(&server);
        let (of_controller, of_broker): (Vec<BoundListener>, Vec<BoundListener>) =
            bound.into_iter().partition(|bound| bound.listener.is_controller);
        let (stopping, stopped) = watch::channel(false);
        let is_early =
            |bound: &BoundListener| authorizer.is_none() || config.early_start_listeners.contains(&bound.listener.name);
        let (early, late): (Vec<BoundListener>, Vec<BoundListener>) = of_controller.into_iter().partition(is_early);
        // The first call starts the tasks that serve all listeners. They must not block the control plane.
        server.listen(Vec::new(), None, &stopped);
        // Voters that start together need each other's listeners to elect a leader.
        control.workers.enter(|| server.listen(early, None, &stopped));
        // Load the metadata first: recovery needs the topic's configuration, since only compacted logs may have gaps.
        if !with_progress("waiting for the active controller", controller.caught_up()).await {
            controller.ended().await?;
            anyhow::bail!("the controller stopped before loading the metadata");
        }
        if let Err(refusal) = check_features(&loader).and_then(|()| stored_security::follow(&server, &loader)) {
            // The refusal is the error that the operator needs, even if the controller fails to stop.
            let _ = time::timeout(CONTROLLER_PATIENCE, controller.stop()).await;
            return Err(refusal);
        }
        controller.allow_replacing_kafka();
        if let Some(authorizer) = &authorizer {
            authorizer.complete_load();
            control.workers.enter(|| server.listen(late, None, &stopped));
        }
        let broker = match config.roles.broker {
            true => {
                let started = RunningBroker::start(
                    &server,
                    &controller,
                    &metadata_dir,
                    &loader,
                    of_broker,
                    &control.workers,
                    remote_storage,
                );
                Some(started.await?)
            }
            false => None,
        };
        #[allow(unused_mut, reason = "a build may lack the SQL server and the REST proxy")]
        let (mut schema_registry, mut sql, mut rest_proxy) = (None, None::<OnDemand>, None::<OnDemand>);
        let mut connect = None::<OnDemand>;
        if let Some(running) = &broker {
            http.set_broker(&running.broker, &stopped);
            http.status().set_links(&running.links.service);
            schema_registry = schema_registry::start(&running.broker, &budgets, http.users()).await?;
            let schemas = schema_registry.as_ref().map(|server| server.own_url().to_owned());
            running.broker.schema_checks.set_registry(schema_subjects::connect(config, schemas.as_deref()));
            if let Some(url) = &schemas {
                http.status().set_schema_registry(url.clone());
            }
            if let (Some(worker), Some(is_wanted)) = (worker, has_connectors) {
                let bootstrap_server = http.status().entrance().context("Connect needs a broker listener")?.address;
                let (budget, audit) = (budgets.of(budgets::CONNECT), http.status().audit.clone());
                connect = worker.listen(ConnectHost { bootstrap_server, budget, audit, is_wanted }).await?;
            }
            if connect.is_none() && running.broker.image().topics.by_name(CONNECT_CONFIG_TOPIC).is_some() {
                tracing::warn!(
                    topic = CONNECT_CONFIG_TOPIC,
                    "this node does not run the stored connectors: they need `ottla connect distributed` with the \
                     group _ottla-connect and its topics"
                );
            }
            #[cfg(feature = "rest-proxy")]
            {
                rest_proxy = rest_proxy::start(&running.broker, &budgets, http.users(), schemas.clone()).await?;
            }
            #[cfg(feature = "sql")]
            {
                let connect = connect.as_ref().map(OnDemand::urls);
                sql = sql::start(&running.broker, &budgets, http.users(), statements, schemas, connect).await?;
            }
        }
        let delay = broker.as_ref().map(|running| waiting.deliver(&running.broker));
        delay.iter().for_each(|delay| http.status().set_delay(delay));
        let sql_server = sql.as_ref().and_then(|server| within(server.bound(), server.own_url()));
        #[cfg(feature = "sql")]
        let sql_server = sql_server.map(|server| server.on_demand(topic_exists(&loader, sql::command_topic())));
        http.status().set_servers(Servers {
            schema_registry: schema_registry.as_ref().and_then(|server| within(server.bound(), server.own_url())),
            connect: connect_worker(config, connect.as_ref().map(OnDemand::own_url), &loader)?,
            sql: sql_server,
        });
        if let Some(server) = &schema_registry {
            listening.push_str(&format!(", schema registry {}", server.urls()));
        }
        if let Some(server) = &sql {
            listening.push_str(&format!(", SQL {}", server.urls()));
            listening.extend(server.other_address().map(|address| format!(", PostgreSQL {address}")));
        }
        if let Some(server) = &rest_proxy {
            listening.push_str(&format!(", REST proxy {}", server.urls()));
        }
        if let Some(server) = &connect {
            listening.push_str(&format!(", Connect {}", server.urls()));
        }
        http.status().mark_started();
        Ok(Self {
            listening,
            controller,
            metadata_dir,
            broker,
            server,
            stopping,
            http,
            schema_registry,
            sql,
            connect,
            rest_proxy,
            delay,
            _control: control,
        })
    }

    /// Addresses of the listeners, for the log.
    #[must_use]
    pub fn listening(&self) -> &str {
        &self.listening
    }

    /// See [`QuorumController::earlier_cluster`].
    #[doc(hidden)]
    #[must_use]
    pub fn earlier_cluster(&self) -> watch::Receiver<bool> {
        self.controller.earlier_cluster()
    }

    /// Waits until the node cannot go on, and returns why.
    pub async fn failed(&mut self) -> String {
        tokio::select! {
            biased;
            ended = self.controller.ended() => ended.map_or_else(|e| e.to_string(), |()| "the controller stopped".into()),
            cause = offline(&self.metadata_dir) => cause,
            cause = broker_failure(self.broker.as_mut()) => cause,
        }
    }

    /// Stops all parts, in the order that lets each finish its work.
    ///
    /// # Errors
    /// When the next start has to recover the logs.
    pub async fn stop(self) -> anyhow::Result<()> {
        tracing::info!("stopping");
        self.http.status().mark_stopping();
        let services = async {
            if let Some(delay) = self.delay {
                delay.stop().await;
            }
            if let Some(rest_proxy) = self.rest_proxy {
                rest_proxy.stop().await;
            }
            if let Some(sql) = self.sql {
                sql.stop().await;
            }
            if let Some(connect) = self.connect {
                connect.stop().await;
            }
            if let Some(schema_registry) = self.schema_registry {
                schema_registry.stop().await;
            }
        };
        let cluster = async {
            let stopped = match self.broker {
                Some(broker) => Some(broker.disconnect().await),
                None => None,
            };
            let controller = time::timeout(CONTROLLER_PATIENCE, self.controller.stop()).await;
            // Other nodes take a closed controller listener for the end of this process.
            let _ = self.stopping.send(true);
            self.server.connections.close_all();
            (stopped, controller)
        };
        let (stopped, controller) = if self.controller.is_running() && self.metadata_dir.check_online().is_ok() {
            services.await;
            cluster.await
        } else {
            // The other nodes take over only after the listeners have closed, and the services may be waiting for that.
            tokio::join!(cluster, time::timeout(FAILED_PATIENCE, services)).0
        };
        // Acknowledged records are flushed even if the controller failed to stop.
        if let Some(broker) = stopped {
            broker.flush().await?;
        }
        self.http.stop().await;
        controller.context("the controller did not stop in time")?.context("the controller did not stop cleanly")?;
        tracing::info!("stopped");
        Ok(())
    }
}

/// The Connect worker whose connectors the console shows. Its address may contain a password, which no field of
/// [`BrokerConfig`] has.
fn connect_worker(
    config: &BrokerConfig,
    embedded: Option<&str>,
    loader: &MetadataLoader,
) -> anyhow::Result<Option<Neighbour>> {
    const PROPERTY: &str = "ottla.console.connect";
    // The default of `ottla connector` must not open a local worker to browsers on other machines.
    let is_local =
        config.settings.is_default("ottla.http.listener") && config.settings.get("ottla.console.hosts").is_none();
    let url = config.settings.get(PROPERTY).map(|setting| setting.value.trim());
    let is_embedded = url.is_none() && embedded.is_some();
    let url = url.or(embedded).or(is_local.then_some("http://localhost:8083")).filter(|url| !url.is_empty());
    let worker = url.map(Neighbour::new).transpose().context(PROPERTY)?;
    let has_connectors = topic_exists(loader, CONNECT_CONFIG_TOPIC.to_owned());
    Ok(if is_embedded { worker.map(|worker| worker.on_demand(has_connectors)) } else { worker })
}

/// Returns a function that says whether a topic exists, regardless of ACLs.
fn topic_exists(loader: &MetadataLoader, topic: String) -> impl Fn() -> bool + Send + Sync + use<> {
    let metadata = loader.view();
    move || metadata.current().topics.by_name(&topic).is_some()
}

/// A server of this node, as its console asks it.
fn within(bound: &[Bound], own_url: &str) -> Option<Neighbour> {
    let first = bound.first()?;
    let mut address = first.address;
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    Some(Neighbour::within(Bound { address, ..*first }.to_string(), own_url.to_owned()))
}

/// The controller would reject the registration of this node without naming the feature.
fn check_features(loader: &MetadataLoader) -> anyhow::Result<()> {
    let unsupported = features::unsupported(loader.current().features.iter());
    anyhow::ensure!(unsupported.is_empty(), "{}; `ottla migrate check` shows the remedy", unsupported.join("; "));
    Ok(())
}

/// Creates the authorizer that `authorizer.class.name` names. It follows the metadata from the first record on.
fn authorizer(config: &BrokerConfig, loader: &MetadataLoader) -> anyhow::Result<Option<Arc<StandardAuthorizer>>> {
    if config.authorizer_class_name.is_empty() {
        return Ok(None);
    }
    let authorizer = Arc::new(StandardAuthorizer::new(config)?);
    loader.add_publisher(Arc::clone(&authorizer) as _);
    Ok(Some(authorizer))
}

/// Waits until the log directory of the metadata log has failed.
async fn offline(metadata_dir: &LogDir) -> String {
    let reason = poll_fn(|cx| metadata_dir.poll_offline(cx)).await;
    format!("the metadata log directory {} failed: {reason}", metadata_dir.path().display())
}

/// Waits until the broker has lost its last log directory, or cannot go on. A node without a broker waits for ever.
async fn broker_failure(broker: Option<&mut RunningBroker>) -> String {
    let Some(RunningBroker { running, logs, .. }) = broker else { return std::future::pending().await };
    let all_offline = poll_fn(|cx| {
        // Poll every directory: each has to register its waker.
        let online = logs.log_dirs().iter().filter(|dir| dir.poll_offline(cx).is_pending()).count();
        if online == 0 { Poll::Ready(()) } else { Poll::Pending }
    });
    tokio::select! {
        biased;
        () = all_offline => "all log directories are offline".to_owned(),
        cause = running.gave_up() => cause,
    }
}

/// Waits for a step, and logs every ten seconds that it goes on.
pub(crate) async fn with_progress<T>(step: &str, work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    let began = time::Instant::now();
    loop {
        if let Ok(done) = time::timeout(PROGRESS_INTERVAL, &mut work).await {
            return done;
        }
        tracing::info!(elapsed_s = began.elapsed().as_secs(), "still {step}");
    }
}
