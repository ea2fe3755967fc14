//! [`Status`]: what the HTTP server knows of its node. Parts appear while the node starts.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use ottla_audit::AuditLog;
use ottla_broker::lifecycle::BoundListener;
use ottla_broker::request_times::Stage;
use ottla_broker::security::node_security::NodeSecurity;
use ottla_broker::telemetry::PushedMetrics;
use ottla_broker::{Broker, ServerContext};
use ottla_client::config::TlsConfig;
use ottla_client::rights::{Operation, Rights};
use ottla_console::{Admission, Check, ClientMetrics, Connecting, Entrance, Figures, Node, Probe, Refusing, Servers};
use ottla_controller::QuorumController;
use ottla_env::task::Workers;
use ottla_env::time::{self, Instant};
use ottla_http::{Bearer, Logins, User};
use ottla_link::service::Links;
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::config::listeners::{Address, SecurityProtocol};
use ottla_metrics::Exposition;
use ottla_protocol::api::ApiKey;
use ottla_security::ClientSecurity;
use ottla_security::sasl::token_verifier::TokenVerifier;
use parking_lot::Mutex;

use crate::admission::{self, lacks_logins, lacks_tokens};
use crate::budgets::Budgets;
use crate::catch_up::{CatchUp, quorum_lag, replica_lag};
use crate::host_acls::HostAcls;
use crate::http_config::offers_bearer;
use crate::metrics;
use crate::reach::Reach;
use crate::rights::rights;
use crate::schema_subjects::ignored_rules;
use crate::users::ClusterUsers;

/// The worker threads are stuck if they give no sign for this long.
const STUCK_MS: i64 = 15_000;
/// Looks at the workers over which their idle time is averaged: a minute.
const LOOKS: usize = 30;

/// Protocols of the console's listener: first those that cost no encryption, last the one without a login.
const PREFERRED: [SecurityProtocol; 4] =
    [SecurityProtocol::Plaintext, SecurityProtocol::SaslPlaintext, SecurityProtocol::SaslSsl, SecurityProtocol::Ssl];

/// Mechanisms of logins with a password, and their codes in SCRAM credentials. A proof of the password is better than
/// the password.
const MECHANISMS: [(&str, i8); 3] = [("SCRAM-SHA-512", 2), ("SCRAM-SHA-256", 1), ("PLAIN", PLAIN)];
/// PLAIN has no SCRAM credentials.
const PLAIN: i8 = 0;

/// The best mechanism of those that a listener offers.
fn best(offered: &[&'static str]) -> Option<&'static str> {
    MECHANISMS.into_iter().map(|(name, _)| name).find(|name| offered.contains(name))
}

/// What the HTTP server knows of its node.
pub(crate) struct Status {
    config: Arc<BrokerConfig>,
    budgets: Arc<Budgets>,
    security: Arc<NodeSecurity>,
    pub(crate) audit: AuditLog,
    pub(crate) reach: Arc<Reach>,
    host_acls: HostAcls,
    users: OnceLock<Weak<ClusterUsers>>,
    /// Protocols, names and addresses of the listeners for clients, in the order in which the console prefers them.
    entrances: Vec<(SecurityProtocol, String, String)>,
    host_names: Vec<String>,
    controller: OnceLock<Arc<QuorumController>>,
    server: OnceLock<Arc<ServerContext>>,
    broker: OnceLock<Arc<Broker>>,
    links: OnceLock<Arc<Links>>,
    /// The address of the node's schema registry.
    schemas: OnceLock<String>,
    servers: OnceLock<Servers>,
    delay: OnceLock<Arc<ottla_delay::Service>>,
    catch_up: CatchUp,
    is_stopping: AtomicBool,
    /// When the workers gave their last sign, by the monotonic clock.
    beat_ms: AtomicI64,
    workers: Workers,
    /// When the workers were busy for how long.
    looks: Mutex<VecDeque<(Instant, Duration)>>,
    reporter: metrics::reporter::Reporter,
}

impl std::fmt::Debug for Status {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Status").field("node_id", &self.config.node_id).finish_non_exhaustive()
    }
}

impl Status {
    /// The status of a node whose listeners are bound. Call it on the runtime of these listeners.
    pub(crate) fn new(
        config: &Arc<BrokerConfig>,
        budgets: &Arc<Budgets>,
        bound: &[BoundListener],
        security: &Arc<NodeSecurity>,
        audit: &AuditLog,
    ) -> Self {
        let entrance = |bound: &BoundListener| {
            let bind = &bound.listener.bind;
            let host = if bind.is_wildcard() { "127.0.0.1".to_owned() } else { bind.host.clone() };
            (bound.listener.protocol, bound.listener.name.clone(), Address { host, port: bound.port }.to_string())
        };
        let mut entrances: Vec<_> = bound.iter().filter(|bound| !bound.listener.is_controller).map(entrance).collect();
        entrances.sort_by_key(|(protocol, ..)| PREFERRED.iter().position(|preferred| preferred == protocol));
        Self {
            config: Arc::clone(config),
            budgets: Arc::clone(budgets),
            security: Arc::clone(security),
            audit: audit.clone(),
            reach: Arc::new(Reach::new(config, bound, security)),
            host_acls: HostAcls::default(),
            users: OnceLock::new(),
            entrances,
            host_names: bound.iter().map(|bound| bound.listener.advertised.host.clone()).collect(),
            controller: OnceLock::new(),
            server: OnceLock::new(),
            broker: OnceLock::new(),
            links: OnceLock::new(),
            schemas: OnceLock::new(),
            servers: OnceLock::new(),
            delay: OnceLock::new(),
            catch_up: CatchUp::default(),
            is_stopping: AtomicBool::new(false),
            beat_ms: AtomicI64::new(time::monotonic_ms()),
            workers: Workers::current(),
            looks: Mutex::default(),
            reporter: metrics::reporter::Reporter::default(),
        }
    }

    pub(crate) fn set_controller(&self, controller: &Arc<QuorumController>) {
        // Each part is set once.
        let _ = self.controller.set(Arc::clone(controller));
    }

    pub(crate) fn set_server(&self, server: &Arc<ServerContext>) {
        let _ = self.server.set(Arc::clone(server));
    }

    pub(crate) fn set_broker(&self, broker: &Arc<Broker>) {
        let _ = self.broker.set(Arc::clone(broker));
    }

    pub(crate) fn set_delay(&self, delay: &Arc<ottla_delay::Service>) {
        let _ = self.delay.set(Arc::clone(delay));
    }

    pub(crate) fn set_links(&self, links: &Arc<Links>) {
        let _ = self.links.set(Arc::clone(links));
    }

    pub(crate) fn set_schema_registry(&self, url: String) {
        let _ = self.schemas.set(url);
    }

    pub(crate) fn set_users(&self, users: &Arc<ClusterUsers>) {
        let _ = self.users.set(Arc::downgrade(users));
    }

    /// The servers beside the cluster that the console asks.
    pub(crate) fn set_servers(&self, servers: Servers) {
        let _ = self.servers.set(servers);
    }

    pub(crate) fn mark_started(&self) {
        self.catch_up.mark_started();
    }

    pub(crate) fn mark_stopping(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// A sign of life of the workers.
    pub(crate) fn beat(&self) {
        self.beat_ms.store(time::monotonic_ms(), Ordering::Relaxed);
    }

    /// The share of the last minute in which the workers were idle.
    fn idle(&self) -> f64 {
        let (workers, busy) = self.workers.busy();
        let now = Instant::now();
        let mut looks = self.looks.lock();
        if looks.len() == LOOKS {
            looks.pop_front();
        }
        looks.push_back((now, busy));
        let Some((since, before)) = looks.front().filter(|(since, _)| *since < now) else { return 1.0 };
        let all = now.saturating_duration_since(*since).as_secs_f64() * workers as f64;
        (1.0 - busy.saturating_sub(*before).as_secs_f64() / all).clamp(0.0, 1.0)
    }

    /// The listeners that a client in this process can use. `choose` finds a SASL mechanism among those that a listener
    /// offers.
    fn usable(&self, choose: impl Fn(&[&'static str]) -> Option<&'static str>) -> impl Iterator<Item = Entrance> {
        self.entrances.iter().filter_map(move |(protocol, listener, address)| {
            let security = &self.broker.get()?.server.security;
            let mechanism = choose(&security.mechanisms(listener));
            let (has_tls, has_sasl) = match protocol {
                SecurityProtocol::Plaintext => (false, false),
                SecurityProtocol::SaslPlaintext => (false, true),
                SecurityProtocol::Ssl => (true, false),
                SecurityProtocol::SaslSsl => (true, true),
            };
            let tls = security.client_within(listener).map(TlsConfig::from);
            let is_usable = has_tls == tls.is_some() && has_sasl == mechanism.is_some();
            is_usable.then(|| Entrance { address: address.clone(), mechanism, tls })
        })
    }

    /// The listener at which a user can log in: with SCRAM, if the cluster has such a password of the user, else with
    /// PLAIN.
    pub(crate) fn entrance_of(&self, user: &str) -> Option<Entrance> {
        let image = self.broker.get()?.image();
        let choose = |offered: &[&'static str]| {
            let has_password = |(_, code): &(&str, i8)| *code == PLAIN || image.scram.get(*code, user).is_some();
            let of_user = MECHANISMS.into_iter().filter(has_password).find(|(name, _)| offered.contains(name));
            // A listener refuses an unknown user like a wrong password.
            of_user.map(|(name, _)| name).or_else(|| best(offered))
        };
        self.usable(choose).find(|entrance| entrance.mechanism.is_some())
    }

    /// The broker listeners with OAUTHBEARER, with their verifiers. One that ignores groups is omitted if another reads
    /// them from the same issuer, because it would bypass ACLs that deny a group.
    pub(crate) fn token_verifiers(&self) -> impl Iterator<Item = (&str, Arc<TokenVerifier>)> {
        let all =
            self.entrances.iter().filter_map(|(_, name, _)| Some((name.as_str(), self.security.token_verifier(name)?)));
        let (with_groups, mut others): (Vec<_>, Vec<_>) =
            all.partition(|(_, verifier)| verifier.groups_claim.is_some());
        let differ = |a: &TokenVerifier, b: &TokenVerifier| matches!((&a.policy.issuer, &b.policy.issuer), (Some(a), Some(b)) if a != b);
        others.retain(|(_, other)| with_groups.iter().all(|(_, verifier)| differ(verifier, other)));
        // A closed listener may be the one that reads the groups.
        if self.config.settings.iter().any(|(name, _)| name.ends_with("oauthbearer.groups.claim.name"))
            && !self.security.closed_listeners().is_empty()
        {
            others.clear();
        }
        with_groups.into_iter().chain(others)
    }

    /// Whether a listener has OAUTHBEARER, now or according to the file.
    pub(crate) fn may_verify_tokens(&self) -> bool {
        self.token_verifiers().next().is_some()
            || !self.security.closed_listeners().is_empty()
            || offers_bearer(&self.config, &self.config.settings)
    }

    /// The address and the TLS configuration of a listener; `None` if a client in this process cannot use it.
    pub(crate) fn connection_to(&self, listener: &str) -> Option<(&str, ClientSecurity)> {
        let (protocol, _, address) = self.entrances.iter().find(|(_, name, _)| name == listener)?;
        let tls = self.security.client_within(listener);
        (tls.is_some() == (*protocol == SecurityProtocol::SaslSsl))
            .then(|| (address.as_str(), ClientSecurity::new(tls, None)))
    }

    /// The listener for logins with delegation tokens.
    pub(crate) fn entrance_for_tokens(&self) -> Option<Entrance> {
        let choose = |offered: &[&'static str]| best(offered).filter(|name| name.starts_with("SCRAM"));
        self.usable(choose).find(|entrance| entrance.mechanism.is_some())
    }

    fn workers_turn(&self) -> Check {
        let silent_ms = time::monotonic_ms() - self.beat_ms.load(Ordering::Relaxed);
        Check { name: "workers", ok: silent_ms < STUCK_MS, detail: format!("last heartbeat {silent_ms} ms ago") }
    }

    fn controller_runs(&self) -> Check {
        if let Some(stall) = self.controller.get().and_then(|controller| controller.stall()) {
            return Check { name: "controller", ok: false, detail: stall.to_string() };
        }
        let (ok, detail) = match self.controller.get() {
            None => (true, "recovering its log"),
            Some(controller) if controller.is_running() => (true, "running"),
            Some(_) => (self.is_stopping.load(Ordering::Relaxed), "stopped"),
        };
        Check { name: "controller", ok, detail: detail.to_owned() }
    }

    /// Whether clients can be sent here: the node is caught up, unfenced, and its listeners are open. A broker that has
    /// started serves its partitions without an active controller, too.
    fn serves(&self) -> Vec<Check> {
        let knows_controller = self.controller.get().is_some_and(|controller| controller.knows_active());
        let quorum = if knows_controller { "the active controller is known" } else { "no active controller is known" };
        let mut checks = vec![Check {
            name: "quorum",
            ok: knows_controller || self.broker.get().is_some(),
            detail: quorum.to_owned(),
        }];
        if self.config.roles.broker {
            let id = self.config.node_id;
            let registered = self.broker.get().and_then(|broker| broker.image().cluster.broker(id).cloned());
            let (ok, detail) = match registered {
                None => (false, "starting"),
                Some(_) if self.server.get().is_some_and(|server| server.hung_disks.is_out_of_service()) => {
                    (false, "a disk hangs")
                }
                Some(registration) if registration.fenced => (false, "fenced"),
                Some(registration) if registration.in_controlled_shutdown => {
                    (false, "transferring partition leadership")
                }
                Some(_) => (true, "serving"),
            };
            checks.push(Check { name: "broker", ok, detail: detail.to_owned() });
        }
        let closed = self.security.closed_listeners();
        if !closed.is_empty() {
            let detail = format!("cannot use their dynamic properties: {}", closed.join(", "));
            checks.push(Check { name: "listeners", ok: false, detail });
        }
        if self.is_stopping.load(Ordering::Relaxed) {
            checks.push(Check { name: "node", ok: false, detail: "shutting down".to_owned() });
        }
        checks
    }
}

impl Node for Status {
    fn metrics(&self) -> String {
        let mut out = Exposition::default();
        metrics::process(self.idle(), &mut out);
        self.budgets.metrics(&mut out);
        self.audit.metrics(&mut out);
        if let Some(controller) = self.controller.get() {
            metrics::quorum(controller, &mut out);
            controller.metrics(self.config.roles.controller, &mut out);
        }
        if let Some(server) = self.server.get() {
            ottla_broker::metrics::write(server, self.broker.get().map(|broker| &**broker), &mut out);
        }
        if self.config.roles.broker {
            let image = self.broker.get().map(|broker| broker.image());
            let registration = image.as_ref().and_then(|image| image.cluster.broker(self.config.node_id));
            metrics::broker_state(registration.map(Arc::as_ref), self.is_stopping.load(Ordering::Relaxed), &mut out);
        }
        if let Some(delay) = self.delay.get() {
            delay.metrics(&mut out);
        }
        if let Some(links) = self.links.get() {
            links.metrics(&mut out);
        }
        if self.config.has_confluent_metric_names() {
            metrics::confluent::add_names(&mut out);
        } else if self.config.has_reporter_metric_names() {
            self.reporter.add_names(self.workers.busy(), &mut out);
        }
        out.into_text()
    }

    fn check(&self, probe: Probe) -> Vec<Check> {
        match probe {
            Probe::Live => vec![self.workers_turn()],
            Probe::Healthy => vec![self.workers_turn(), self.controller_runs()],
            Probe::Ready => self.serves(),
        }
    }

    fn caught_up(&self) -> Option<Check> {
        Some(self.catch_up.check(|| {
            let of_quorum = self.controller.get().and_then(|controller| quorum_lag(&controller.status()));
            let of_repairs = || {
                let count = self.broker.get()?.replicas_awaiting_repair();
                (count > 0).then(|| format!("replicas awaiting a repair: {count}"))
            };
            of_quorum.or_else(|| replica_lag(&self.broker.get()?.image(), self.config.node_id)).or_else(of_repairs)
        }))
    }

    fn schema_registry(&self) -> Option<String> {
        self.schemas.get().cloned()
    }

    fn schema_registry_properties(&self) -> std::collections::BTreeMap<String, String> {
        [("schema.registry.ignored.rules".to_owned(), ignored_rules(&self.config).to_owned())].into()
    }

    fn figures(&self) -> Figures {
        self.idle();
        let Some(server) = self.server.get() else { return Figures::default() };
        let (counters, now_ms) = (&server.counters, time::monotonic_ms());
        let quantiles = |api, stage| {
            let times = counters.times.of(api, stage, now_ms).unwrap_or_default().recent;
            (times.quantile(0.5) / 1_000.0, times.quantile(0.99) / 1_000.0)
        };
        Figures {
            messages_in: counters.messages_in.get(),
            bytes_in: counters.bytes_in.get(),
            bytes_out: counters.bytes_out.get(),
            requests: counters.seen().map(|(_, requests)| requests).sum(),
            connections: counters.connections.get(),
            produce_ms: quantiles(ApiKey::Produce, Stage::Total),
            fetch_ms: quantiles(ApiKey::Fetch, Stage::Service),
        }
    }

    fn entrance(&self) -> Option<Entrance> {
        self.usable(best).next()
    }

    fn entrance_of(&self, user: &str) -> Option<Entrance> {
        Self::entrance_of(self, user)
    }

    fn has_authorizer(&self) -> bool {
        !self.config.authorizer_class_name.is_empty()
    }

    fn connect_as<'a>(&'a self, user: &'a User, token: Option<&'a Bearer>) -> Connecting<'a> {
        Box::pin(async move {
            let ready = self.users.get().and_then(Weak::upgrade).zip(self.broker.get());
            let (users, broker) = ready.ok_or("the node is not serving clients yet")?;
            match token {
                Some(token) => users.bearers.connect(token).map(|connection| connection.client),
                None if lacks_tokens(&self.config) || lacks_logins(&self.config) => {
                    Err("that requires delegation.token.secret.key, and authentication between brokers".to_owned())
                }
                None => users.delegated(broker, user).await.map(|(client, _)| client),
            }
        })
    }

    fn audit_log(&self) -> AuditLog {
        self.audit.clone()
    }

    fn servers(&self) -> Servers {
        self.servers.get().cloned().unwrap_or_default()
    }

    fn admission(&self, local: IpAddr) -> Admission {
        admission::of_console(&self.reach, local)
    }

    fn has_public_metrics(&self) -> bool {
        admission::has_public_metrics(&self.config)
    }

    fn logins(&self) -> Option<Arc<dyn Logins>> {
        Some(self.users.get()?.upgrade()?)
    }

    fn rights(&self) -> Option<Arc<dyn Rights>> {
        rights(self.server.get()?, "console")
    }

    fn allows_any_topic(&self, user: &str, groups: &[String], client: IpAddr, operation: Operation) -> bool {
        self.server.get().is_none_or(|server| crate::rights::allows_any_topic(server, user, groups, client, operation))
    }

    fn host_refusal<'a>(&'a self, user: &'a str, groups: &'a [String], client: IpAddr, local: IpAddr) -> Refusing<'a> {
        Box::pin(async move {
            self.host_acls.refusal(self.broker.get()?, &self.reach, (user, groups), (client, local)).await
        })
    }

    fn lag_trend(&self, group: &str) -> Vec<(i64, i64)> {
        let Some(broker) = self.broker.get() else { return Vec::new() };
        let lags = broker.group_lags.current();
        lags.groups
            .iter()
            .find(|lag| &*lag.group == group)
            .map_or_else(Vec::new, |lag| lag.trend.iter().copied().collect())
    }

    fn config_origins(&self) -> BTreeMap<String, String> {
        self.config.settings.iter().map(|(name, setting)| (name.to_owned(), setting.origin.to_string())).collect()
    }

    fn client_metrics(&self) -> Vec<ClientMetrics> {
        let Some(broker) = self.broker.get() else { return Vec::new() };
        let shown = |client: PushedMetrics| ClientMetrics {
            client_instance_id: client.id.to_string(),
            client_id: client.client_id,
            address: client.address,
            software: client.software,
            pushed_ms: client.pushed_ms,
            metrics: client.values,
        };
        broker.telemetry.clients().into_iter().map(shown).collect()
    }

    fn host_names(&self) -> Vec<String> {
        self.host_names.clone()
    }

    fn node_id(&self) -> i32 {
        self.config.node_id
    }
}
