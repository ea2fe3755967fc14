//! A handle of a cluster: bootstrap, the view of brokers and leaders, one connection per broker and lane, retries.
//!
//! ```text
//!   Producer, Consumer, Admin ──> Cluster ──┬── view   (metadata: a value)
//!                                           └── links  (open connections)
//! ```
//!
//! One caller at a time fetches metadata; callers that wait for it meanwhile share its response. When no broker of the
//! view can be reached, the client connects to the bootstrap servers again (`metadata.recovery.strategy=rebootstrap`).

mod any;
mod attempts;
mod controllers;
mod leaders;
mod links;
mod refresh;
mod view;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::log_limit::LogLimit;
use ottla_env::random;
use ottla_env::time::Instant;
use ottla_protocol::messages::metadata_request::{MetadataRequest, MetadataRequestTopic};
use ottla_protocol::{ErrorCode, Uuid};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

pub(crate) use any::SLOW_RESPONSE;
pub(crate) use attempts::Attempts;
pub(crate) use controllers::{CONTROLLERS, is_controller};
pub use links::Lane;
pub(crate) use refresh::{AutoCreate, fetch_view};
pub use view::{Broker, ClusterView, PartitionView, TopicView};

use crate::backoff::Backoff;
use crate::config::{ClientConfig, ConfigError};
use crate::connection::{Address, Connection, ConnectionOptions, Identity, OnLost};
use crate::error::{ConnectionError, Error, check};
use crate::metrics::Traffic;
use links::Links;

/// First version of Metadata whose leader epochs are right while a partition is reassigned (Kafka:
/// `hasReliableLeaderEpochs`).
const RELIABLE_EPOCHS: i16 = 9;

/// Metadata of a topic that no client has used for this time is dropped (`metadata.max.idle.ms`).
const TOPIC_MAX_IDLE: Duration = Duration::from_secs(300);

/// For `connections.max.idle.ms=0`, which disables the limit in librdkafka.
const NO_IDLE_LIMIT: Duration = Duration::from_secs(365 * 86_400);

/// A handle of a cluster. Cheap to clone; clones share metadata and connections.
#[derive(Debug, Clone)]
pub struct Cluster {
    inner: Arc<Inner>,
    links: Arc<Links>,
    shares_connections: bool,
    creates_topics: bool,
}

#[derive(Debug)]
struct Inner {
    config: ClientConfig,
    bootstrap: Vec<Address>,
    known: Mutex<Known>,
    /// One permit: its holder has a metadata request in flight.
    turn: Semaphore,
}

#[derive(Debug)]
struct Known {
    view: Arc<ClusterView>,
    /// Topics in use, with the time of the last use. A refresh fetches all of them.
    used: BTreeMap<Arc<str>, Instant>,
    /// Number of responses so far: a waiting caller sees whether another one has refreshed the view meanwhile.
    generation: u64,
    refreshed_at: Option<Instant>,
    stale: bool,
    /// Connections lost so far, and how many of them before the last refresh began.
    losses: u64,
    losses_at_refresh: u64,
}

impl Known {
    fn new() -> Self {
        Self {
            view: Arc::default(),
            used: BTreeMap::new(),
            generation: 0,
            refreshed_at: None,
            stale: true,
            losses: 0,
            losses_at_refresh: 0,
        }
    }

    /// Notes a response to a request that was sent after so many losses. It may be older than a connection that was
    /// lost since.
    fn refreshed(&mut self, losses: u64) {
        self.generation += 1;
        self.refreshed_at = Some(Instant::now());
        self.losses_at_refresh = losses;
        self.stale = self.losses != losses;
    }

    /// Drops topics that no client has used for `max_idle`, and returns the others.
    fn topics_in_use(&mut self, max_idle: Duration) -> Vec<Arc<str>> {
        let idle = |used_at: &Instant| used_at.elapsed() > max_idle;
        if self.used.values().any(idle) {
            let view = Arc::make_mut(&mut self.view);
            view.topics.retain(|name, _| !self.used.get(name).is_some_and(idle));
            self.used.retain(|_, used_at| !idle(used_at));
        }
        self.used.keys().cloned().collect()
    }
}

/// The topics of a metadata request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topics {
    /// Topics in use.
    Used,
    /// Every topic of the cluster.
    All,
}

impl Cluster {
    /// Connects to the first bootstrap server that answers and learns the brokers from it.
    ///
    /// # Errors
    /// [`Error::Bootstrap`] when none can be reached.
    pub async fn connect(config: &ClientConfig) -> Result<Self, Error> {
        let cluster = Self::lazy(config)?;
        cluster.refresh(Topics::Used, false).await?;
        Ok(cluster)
    }

    /// A handle that connects when it is first used.
    ///
    /// # Errors
    /// When a bootstrap server is not `host:port`.
    pub fn lazy(config: &ClientConfig) -> Result<Self, Error> {
        let bootstrap = config.bootstrap_servers.iter().map(|s| parse_server(s)).collect::<Result<Vec<_>, _>>()?;
        let options = ConnectionOptions {
            client_id: Some(config.client_id.clone()),
            setup_timeout: config.connection_setup_timeout,
            request_timeout: config.request_timeout,
            max_idle: if config.connections_max_idle.is_zero() { NO_IDLE_LIMIT } else { config.connections_max_idle },
            max_response_bytes: config.receive_message_max_bytes,
            security: config.security.resolve()?,
            ..ConnectionOptions::default()
        };
        let inner = Arc::new(Inner {
            config: config.clone(),
            bootstrap,
            known: Mutex::new(Known::new()),
            turn: Semaphore::new(1),
        });
        // A broker that closes a connection may have lost its partitions, and with acks=0 it says so in no other way.
        let watched = Arc::clone(&inner);
        let on_lost: OnLost = Arc::new(move || {
            let mut known = watched.known.lock();
            known.losses += 1;
            known.stale = true;
        });
        let links = Arc::new(Links::new(options, backoff(config), on_lost));
        Ok(Self { inner, links, shares_connections: false, creates_topics: true })
    }

    /// A handle of the same cluster that shares metadata and has connections of its own.
    ///
    /// Brokers answer a connection in order. A client whose requests wait at the broker, such as a consumer, would hold
    /// up the other clients of a shared connection.
    #[must_use]
    pub fn with_own_connections(&self) -> Self {
        match self.shares_connections {
            true => self.clone(),
            false => Self { links: Arc::new(self.links.separate()), ..self.clone() },
        }
    }

    /// As [`Self::with_own_connections`], for the same client: the connections count in its metrics.
    pub(crate) fn with_additional_connections(&self) -> Self {
        match self.shares_connections {
            true => self.clone(),
            false => Self { links: Arc::new(self.links.additional()), ..self.clone() },
        }
    }

    /// The counters of this handle's connections.
    pub(crate) fn traffic(&self) -> &Arc<Traffic> {
        &self.links.traffic
    }

    /// Makes all clients of this handle use the same connections, which saves file descriptors and adds latency.
    #[doc(hidden)]
    #[must_use]
    pub fn sharing_connections(self) -> Self {
        Self { shares_connections: true, ..self }
    }

    /// Keeps all clients of this handle, including producers, from creating topics automatically.
    #[doc(hidden)]
    #[must_use]
    pub fn without_auto_create(self) -> Self {
        Self { creates_topics: false, ..self }
    }

    /// The configuration.
    #[must_use]
    pub fn config(&self) -> &ClientConfig {
        &self.inner.config
    }

    /// The waits between retries (`retry.backoff.ms`, `retry.backoff.max.ms`).
    #[must_use]
    pub fn backoff(&self) -> Backoff {
        backoff(&self.inner.config)
    }

    /// The metadata of the last responses.
    #[must_use]
    pub fn view(&self) -> Arc<ClusterView> {
        Arc::clone(&self.inner.known.lock().view)
    }

    /// The connection to a broker; `None` if [`Self::broker`] must open or verify it first.
    #[must_use]
    pub fn ready(&self, lane: Lane, broker: i32) -> Option<Connection> {
        let address = self.view().brokers.get(&broker)?.address.clone();
        let unchecked = || self.links.ready(lane, &address).filter(|_| self.expected_at(&address).is_none());
        self.links.verified(lane, &address).or_else(unchecked)
    }

    /// The broker that a connection to this address must reach; `None` unless exactly one broker advertises it.
    fn expected_at(&self, address: &Address) -> Option<Identity> {
        self.expected_in(&self.view(), address)
    }

    fn expected_in(&self, view: &ClusterView, address: &Address) -> Option<Identity> {
        let view = self.inner.config.metadata_cluster_check.then_some(view)?;
        let mut owners = view.brokers.iter().filter(|(_, broker)| broker.address == *address);
        let (node_id, _) = owners.next().filter(|_| owners.next().is_none())?;
        Some(Identity { cluster_id: view.cluster_id.clone()?, node_id: *node_id })
    }

    /// The connection to a broker. Connects first if it is not open.
    ///
    /// # Errors
    /// When the broker is unknown or cannot be reached.
    pub async fn broker(&self, lane: Lane, broker: i32) -> Result<Connection, Error> {
        let address = self.view().brokers.get(&broker).map(|b| b.address.clone());
        match address {
            Some(address) => self.at(lane, &address).await,
            None => {
                self.mark_stale();
                Err(Error::broker(format!("broker {broker}"), ErrorCode::BrokerNotAvailable.code(), None))
            }
        }
    }

    /// The connection to an address. Connects first if it is not open.
    ///
    /// # Errors
    /// When it cannot be reached, or leads to another broker than the one that advertises it.
    pub async fn at(&self, lane: Lane, address: &Address) -> Result<Connection, Error> {
        if let Some(connection) = self.links.verified(lane, address) {
            return Ok(connection);
        }
        let outcome = self.links.get(lane, address, self.expected_at(address)).await;
        if let Err(error) = &outcome {
            self.mark_stale();
            // The expectation may be outdated, and a caller that has its addresses from elsewhere never refreshes it.
            if error.is_misrouted() {
                static LINES: LogLimit = LogLimit::new();
                if let Some(suppressed) = LINES.allow("misrouted") {
                    tracing::warn!(event = "connection_misrouted", %error, suppressed, "refused to use a connection");
                }
                let timeout = self.inner.config.connection_setup_timeout;
                let _ = self.refresh_within(Topics::Used, false, timeout).await;
            }
        }
        Ok(outcome?)
    }

    /// Whether a cluster accepts the login in these properties.
    ///
    /// # Errors
    /// When no broker can say it.
    pub async fn accepts_login(config: &ClientConfig) -> Result<bool, Error> {
        match Self::lazy(config)?.any_broker().await {
            Ok(_) => Ok(true),
            Err(error) if error.is_authentication_failure() => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// A connection to any broker: an open one, else the first that succeeds. Tries the brokers in random rotation,
    /// then the bootstrap servers.
    ///
    /// # Errors
    /// [`Error::Bootstrap`] when none can be reached.
    pub async fn any_broker(&self) -> Result<Connection, Error> {
        let candidates = self.candidates();
        let open = candidates.iter().filter_map(|a| self.links.ready(Lane::General, a));
        if let Some(connection) = open.min_by_key(Connection::in_flight) {
            return Ok(connection);
        }
        let mut last = None;
        for (index, address) in candidates.iter().enumerate() {
            // Only a bootstrap server may lead to another cluster.
            let is_broker = index < candidates.len() - self.inner.bootstrap.len();
            match self.links.get(Lane::General, address, self.expected_at(address).filter(|_| is_broker)).await {
                Ok(connection) => return Ok(connection),
                Err(e) => last = Some(e),
            }
        }
        Err(self.bootstrap_failed(last))
    }

    fn candidates(&self) -> Vec<Address> {
        let mut list: Vec<Address> = self.view().brokers.values().map(|b| b.address.clone()).collect();
        if !list.is_empty() {
            let first = random::below(list.len() as u64) as usize;
            list.rotate_left(first);
        }
        list.extend(self.inner.bootstrap.iter().cloned());
        list
    }

    fn bootstrap_failed(&self, last: Option<ConnectionError>) -> Error {
        let servers = self.inner.config.bootstrap_servers.join(",");
        let last = last.unwrap_or_else(|| ConnectionError::Lost {
            address: servers.clone(),
            cause: "no server is configured".into(),
        });
        Error::Bootstrap { servers, last }
    }

    /// Adopts the brokers of metadata that the caller has fetched, so that connections to them are verified.
    #[doc(hidden)]
    pub fn learn_brokers(&self, fetched: &ClusterView) {
        let mut known = self.inner.known.lock();
        let view = Arc::make_mut(&mut known.view);
        (view.cluster_id, view.brokers) = (fetched.cluster_id.clone(), fetched.brokers.clone());
    }

    /// Marks metadata as stale. Clients refresh stale metadata before they use it.
    pub fn mark_stale(&self) {
        self.inner.known.lock().stale = true;
    }

    /// Whether metadata is stale or older than `metadata.max.age.ms`.
    #[must_use]
    pub fn needs_refresh(&self) -> bool {
        let known = self.inner.known.lock();
        known.stale || known.refreshed_at.is_none_or(|at| at.elapsed() >= self.inner.config.metadata_max_age)
    }

    /// Whether a connection was lost since metadata was last refreshed.
    pub(crate) fn lost_since_refresh(&self) -> bool {
        let known = self.inner.known.lock();
        known.losses != known.losses_at_refresh
    }

    /// Adds a topic to those in use. Refreshes fetch it for the next five minutes; each call renews that time.
    pub fn use_topic(&self, topic: &str) {
        let mut known = self.inner.known.lock();
        match known.used.get_mut(topic) {
            Some(used_at) => *used_at = Instant::now(),
            None => {
                known.used.insert(topic.into(), Instant::now());
                known.stale |= known.view.topic(topic).is_none();
            }
        }
    }

    /// Applies the leader that a broker named in an error response (KIP-951). Returns whether its epoch is newer than
    /// the known one. If it is not, metadata becomes stale.
    pub fn apply_hint(&self, topic: &str, partition: i32, leader: i32, epoch: i32, broker: Option<Broker>) -> bool {
        let mut known = self.inner.known.lock();
        let news = leader >= 0 && Arc::make_mut(&mut known.view).apply_hint(topic, partition, leader, epoch, broker);
        known.stale |= !news;
        news
    }

    /// Fetches topics by id (KIP-516), and adds them to those in use. Topics that do not exist stay unknown.
    pub(crate) async fn find_topics(&self, ids: &[Uuid]) -> Result<(), Error> {
        let topic = |topic_id: &Uuid| MetadataRequestTopic { topic_id: *topic_id, name: None, ..Default::default() };
        let request = MetadataRequest {
            topics: Some(ids.iter().map(topic).collect()),
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        let response = self.any_broker().await?.send(&request).await?;
        let decoded = response.decode()?;
        check(decoded.error_code, || "metadata".to_owned(), None)?;
        Arc::make_mut(&mut self.inner.known.lock().view).merge(&decoded, false);
        decoded.topics.iter().filter_map(|topic| topic.name).for_each(|name| self.use_topic(name));
        Ok(())
    }

    /// A topic with its partitions, fetched if it is not known. Waits for a topic that is being created.
    ///
    /// # Errors
    /// When it does not exist within `timeout`, or may not be described.
    pub async fn topic(&self, name: &str, auto_create: bool, timeout: Duration) -> Result<Arc<TopicView>, Error> {
        self.topic_with(name, None, auto_create, timeout).await
    }

    /// As [`Self::topic`]; also waits until the topic has `partition`.
    pub(crate) async fn topic_with(
        &self,
        name: &str,
        partition: Option<i32>,
        auto_create: bool,
        timeout: Duration,
    ) -> Result<Arc<TopicView>, Error> {
        self.use_topic(name);
        let mut view = self.view();
        let mut attempts = Attempts::within(self, format!("finding topic {name}"), timeout);
        let mut refreshed = false;
        loop {
            let failure = match find_partition(&view, name, partition) {
                Ok(topic) => return Ok(topic),
                Err(e) => e,
            };
            // A response to a request from before the topic was in use says nothing about it.
            let outdated = view.topic(name).is_none() && self.needs_refresh();
            if refreshed && !outdated {
                attempts.wait_after(failure.clone()).await?;
            }
            match self.refresh_creating(Topics::Used, AutoCreate::only(auto_create, [name]), attempts.left()).await {
                Ok(fresh) => (view, refreshed) = (fresh, true),
                // The last request had too little time, so the previous response has the real cause.
                Err(Error::Timeout { .. }) if refreshed && !outdated => attempts.wait_after(failure).await?,
                Err(e) => attempts.wait_after(e).await?,
            }
        }
    }

    /// Closes the connections of this handle and its clones.
    pub fn close(&self) {
        self.links.close();
    }
}

/// The topic, if it exists, has partitions, and has `partition`.
fn find_partition(view: &ClusterView, name: &str, partition: Option<i32>) -> Result<Arc<TopicView>, Error> {
    let missing = |what: String, code: ErrorCode| Err(Error::broker(what, code.code(), None));
    let Some(topic) = view.topic(name) else { return missing(format!("topic {name}"), ErrorCode::LeaderNotAvailable) };
    if topic.error != ErrorCode::None {
        return missing(format!("topic {name}"), topic.error);
    }
    if topic.partitions.is_empty() {
        return missing(format!("topic {name}"), ErrorCode::LeaderNotAvailable);
    }
    match partition.filter(|p| topic.partition(*p).is_none()) {
        Some(p) => missing(format!("partition {name}-{p}"), ErrorCode::UnknownTopicOrPartition),
        None => Ok(Arc::clone(topic)),
    }
}

fn backoff(config: &ClientConfig) -> Backoff {
    Backoff::new(config.retry_backoff, config.retry_backoff_max)
}

fn parse_server(text: &str) -> Result<Address, ConfigError> {
    Address::parse(text).ok_or_else(|| ConfigError::Value {
        name: "bootstrap.servers".to_owned(),
        value: text.to_owned(),
        expected: "host:port",
    })
}

#[cfg(test)]
mod tests {
    use ottla_protocol::messages::metadata_response::{MetadataResponse, MetadataResponseTopic};

    use super::*;

    #[test]
    fn a_server_without_a_port_is_refused_before_anything_is_sent() {
        let config = ClientConfig { bootstrap_servers: vec!["localhost".to_owned()], ..ClientConfig::default() };
        let refused = Cluster::lazy(&config).expect_err("no port");
        assert_eq!(refused.to_string(), "invalid value `localhost` for bootstrap.servers: expected host:port");
    }

    #[test]
    fn a_topic_that_no_client_uses_is_dropped() {
        let mut known = Known::new();
        let used = |name: &str| (Arc::from(name), Instant::now());
        known.used = BTreeMap::from([used("a"), used("b")]);
        let response = |name| MetadataResponseTopic { name: Some(name), ..Default::default() };
        let response = MetadataResponse { topics: vec![response("a"), response("b")], ..Default::default() };
        Arc::make_mut(&mut known.view).merge(&response, false);
        assert_eq!(known.topics_in_use(Duration::from_secs(60)).len(), 2);
        while known.used["b"].elapsed() <= Duration::from_millis(1) {}
        known.used.insert(Arc::from("a"), Instant::now() + Duration::from_secs(60));
        assert_eq!(known.topics_in_use(Duration::from_millis(1)), [Arc::from("a")]);
        assert!(known.view.topic("b").is_none() && known.view.topic("a").is_some());
    }
}
