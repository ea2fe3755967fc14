//! [`Settings`]: what the three connectors and their tasks have in common, and the clients of both clusters.

use std::fmt::Display;
use std::time::Duration;

use ottla_client::config::ConfigError;
use ottla_client::{Admin, ClientConfig, ConsumerConfig, Error, ProducerConfig};
use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, ConfigKey};
use ottla_env::time::{self, Instant};

use super::failure::classify;
use super::policy::Policy;
use super::properties as p;
use crate::login::PATIENCE;

/// The longest wait after a job that failed.
const RETRY: Duration = Duration::from_secs(10);

/// A cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Source,
    Target,
}

impl Side {
    fn name(self) -> &'static str {
        match self {
            Self::Source => "source",
            Self::Target => "target",
        }
    }
}

/// The configuration of a connector or a task.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    pub(super) config: Config,
    /// Alias of the source cluster.
    pub(super) source: String,
    /// Alias of the target cluster.
    pub(super) target: String,
    pub(super) policy: Policy,
}

impl Settings {
    pub(super) fn new(config: Config) -> Result<Self, DataError> {
        let source = config.string(&p::SOURCE_ALIAS)?;
        let separator = config.string(&p::SEPARATOR)?;
        if separator.is_empty() {
            return Err(config.invalid(&p::SEPARATOR, "the separator is empty").into());
        }
        let has_own = config.boolean(&p::INTERNAL_SEPARATOR)?;
        let is_identity = config.string(&p::POLICY)?.ends_with("IdentityReplicationPolicy");
        let policy = Policy {
            internal_separator: if has_own { separator.clone() } else { ".".to_owned() },
            separator,
            identity_of: is_identity.then(|| source.clone()),
        };
        Ok(Self { target: config.string(&p::TARGET_ALIAS)?, source, policy, config })
    }

    /// The cluster with the topic of offset pairs, and the topic's name there.
    pub(super) fn offset_syncs(&self) -> Result<(Side, String), DataError> {
        match self.config.string(&p::SYNCS_LOCATION)?.eq_ignore_ascii_case("target") {
            true => Ok((Side::Target, self.policy.offset_syncs(&self.source))),
            false => Ok((Side::Source, self.policy.offset_syncs(&self.target))),
        }
    }

    /// The time between two runs of a job, or `None` if the property that enables it is `false`.
    pub(super) fn interval(&self, enabled: &ConfigKey, seconds: &ConfigKey) -> Result<Option<Duration>, DataError> {
        let is_enabled = self.config.boolean(enabled)?;
        let seconds = u64::try_from(self.config.long(seconds)?).ok();
        Ok(seconds.filter(|_| is_enabled).map(|seconds| Duration::from_secs(seconds.max(1))))
    }

    /// An admin client of a cluster.
    pub(super) async fn admin(&self, side: Side, role: &str) -> Result<Admin, DataError> {
        let mut config = ClientConfig::default();
        self.apply(side, role, "admin.", |name, value| config.set(name, value))?;
        let timeout = u64::try_from(self.config.long(&p::ADMIN_TIMEOUT)?).unwrap_or_default();
        config.default_api_timeout = Duration::from_millis(timeout);
        Admin::connect(&config).await.map_err(|e| classify(side, &e))
    }

    /// Why a cluster refuses the login of the connector. `None` if it takes it or is out of reach.
    pub(super) async fn refused_login(&self, side: Side) -> Option<String> {
        let mut config = ClientConfig::default();
        self.apply(side, "login", "admin.", |name, value| config.set(name, value)).ok()?;
        let connected = time::timeout(PATIENCE, Admin::connect(&config)).await.ok()?;
        connected.err().filter(Error::is_authentication_failure).map(|error| error.to_string())
    }

    /// The configuration of a consumer that assigns partitions to itself.
    pub(super) fn consumer(&self, side: Side, role: &str) -> Result<ConsumerConfig, DataError> {
        let mut config = ConsumerConfig::default();
        let mut set = |name: &str, value: &str| config.set(name, value);
        set("auto.offset.reset", "earliest").map_err(|e| failed(side, e))?;
        // The copy has no transaction markers, so an aborted record would look valid there.
        set("isolation.level", "read_committed").map_err(|e| failed(side, e))?;
        self.apply(side, role, "consumer.", &mut set)?;
        // The worker stores the positions.
        set("enable.auto.commit", "false").map_err(|e| failed(side, e))?;
        config.group_id = None;
        Ok(config)
    }

    /// The configuration of a producer.
    pub(super) fn producer(&self, side: Side, role: &str) -> Result<ProducerConfig, DataError> {
        let mut config = ProducerConfig::default();
        self.apply(side, role, "producer.", |name, value| config.set(name, value))?;
        Ok(config)
    }

    /// Sets the properties of a client: `source.cluster.*`, then `consumer.*`, then `source.consumer.*`.
    fn apply(
        &self,
        side: Side,
        role: &str,
        kind: &str,
        mut set: impl FnMut(&str, &str) -> Result<(), ConfigError>,
    ) -> Result<(), DataError> {
        let cluster = self.config.below(&format!("{}.cluster.", side.name()));
        let of_clients = ClientConfig::names();
        // An unknown security property must be reported, not dropped.
        let is_security = |name: &str| name.starts_with("sasl.") || name.starts_with("ssl.");
        let cluster =
            cluster.0.into_iter().filter(|(name, _)| of_clients.contains(&name.as_str()) || is_security(name));
        let mut of_kind = self.config.below(kind).0;
        // These are properties of the connector, and of the worker's clients.
        of_kind.retain(|name, _| {
            !matches!(name.as_str(), "poll.timeout.ms" | "timeout.ms") && !name.starts_with("override.")
        });
        let of_both = self.config.below(&format!("{}.{kind}", side.name())).0;
        let properties: Vec<_> = cluster.chain(of_kind).chain(of_both).collect();
        // The client's own default could be another cluster.
        if !properties.iter().any(|(name, _)| name == "bootstrap.servers") {
            return Err(DataError::new(format!("the property {}.cluster.bootstrap.servers is required", side.name())));
        }
        for (name, value) in properties {
            match set(&name, &value) {
                // Java's clients have more properties, and ignore those that they do not know.
                Err(ConfigError::Unknown { .. }) => tracing::warn!("the client property {name} has no effect"),
                outcome => outcome.map_err(|e| failed(side, e))?,
            }
        }
        let connector = self.config.0.get("name").map_or("", String::as_str);
        set("client.id", &format!("{}->{}|{connector}|{role}", self.source, self.target)).map_err(|e| failed(side, e))
    }
}

/// The error of a cluster.
pub(super) fn failed(side: Side, error: impl Display) -> DataError {
    DataError::new(format!("the {} cluster: {error}", side.name()))
}

/// A job that repeats.
#[derive(Debug)]
pub(super) struct Job {
    /// None for a job that does not repeat.
    interval: Option<Duration>,
    due: Option<Instant>,
}

impl Job {
    /// Begins after `wait`. Without an interval it never runs.
    pub(super) fn new(interval: Option<Duration>, wait: Duration) -> Self {
        Self { interval, due: interval.map(|_| Instant::now() + wait) }
    }

    /// When it runs next.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due
    }

    pub(super) fn is_due(&self) -> bool {
        self.due.is_some_and(|due| due <= Instant::now())
    }

    /// Plans the next run. A job that failed runs again soon.
    pub(super) fn ended<T>(&mut self, outcome: &Result<T, DataError>, what: &str) {
        let mut wait = self.interval;
        if let Err(cause) = outcome {
            tracing::warn!("{what} failed: {cause}");
            wait = Some(wait.map_or(RETRY, |wait| wait.min(RETRY)));
        }
        self.due = wait.map(|wait| Instant::now() + wait);
    }
}
