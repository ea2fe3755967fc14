//! [`Node`]: what the HTTP server reads from its node without a Kafka request.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use ottla_actions::Servers;
use ottla_audit::AuditLog;
use ottla_client::ClientConfig;
use ottla_client::config::{ConfigError, TlsConfig};
use ottla_client::rights::{Operation, Rights};
use ottla_http::{Bearer, Login, Logins, User};
use serde::Serialize;

/// A question about the node's health.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Probe {
    /// Whether the process works. Never depends on other nodes: restart the process if it fails.
    Live,
    /// Whether the process works and has no failed part.
    Healthy,
    /// Whether clients can be sent here.
    Ready,
}

/// One condition of a [`Probe`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Check {
    /// Name.
    pub name: &'static str,
    /// Whether it is fulfilled.
    pub ok: bool,
    /// The state in words.
    pub detail: String,
}

/// Figures of the live charts. Counters count from the start of the process.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Figures {
    /// Records written by producers.
    pub messages_in: u64,
    /// Bytes written by producers.
    pub bytes_in: u64,
    /// Bytes fetched by consumers.
    pub bytes_out: u64,
    /// All requests.
    pub requests: u64,
    /// Open connections.
    pub connections: u64,
    /// Median and 99th percentile of Produce in milliseconds, over the last one or two minutes.
    pub produce_ms: (f64, f64),
    /// The same of Fetch, without the time that it waited for records.
    pub fetch_ms: (f64, f64),
}

/// Metrics that a client has pushed (KIP-714).
#[derive(Debug, Clone, Serialize)]
pub struct ClientMetrics {
    /// The client's instance id.
    pub client_instance_id: String,
    /// Its `client.id`.
    pub client_id: String,
    /// Its address.
    pub address: String,
    /// Name of its library.
    pub software: String,
    /// Milliseconds since the Unix epoch of the last push.
    pub pushed_ms: i64,
    /// Values by name, with attributes in braces.
    pub metrics: BTreeMap<String, f64>,
}

/// A Kafka listener that the console can use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entrance {
    /// Host and port.
    pub address: String,
    /// SASL mechanism with which browsers log in; `None` for a listener without authentication.
    pub mechanism: Option<&'static str>,
    /// TLS; `None` for a listener without.
    pub tls: Option<TlsConfig>,
}

impl Entrance {
    /// The properties of a client of this listener, which logs in as a user if it has to.
    ///
    /// # Errors
    /// When the address or the login is not valid.
    pub fn client(&self, login: Option<&Login>) -> Result<ClientConfig, ConfigError> {
        let protocol = match (&self.tls, self.mechanism) {
            (None, None) => "PLAINTEXT",
            (None, Some(_)) => "SASL_PLAINTEXT",
            (Some(_), None) => "SSL",
            (Some(_), Some(_)) => "SASL_SSL",
        };
        let mut properties = vec![("bootstrap.servers", self.address.as_str()), ("security.protocol", protocol)];
        properties.extend(self.mechanism.map(|mechanism| ("sasl.mechanism", mechanism)));
        if let Some(login) = login.filter(|_| self.mechanism.is_some()) {
            properties.extend([("sasl.username", login.user.as_str()), ("sasl.password", &login.password)]);
        }
        let mut config = ClientConfig::default();
        properties.into_iter().try_for_each(|(name, value)| config.set(name, value))?;
        if let Some(tls) = &self.tls {
            config.security.set_tls(tls.clone());
        }
        Ok(config)
    }
}

/// The client properties for connecting as a user, or an error message.
pub type Connecting<'a> = Pin<Box<dyn Future<Output = Result<ClientConfig, String>> + Send + 'a>>;

/// The reason for refusing a request, if there is one.
pub type Refusing<'a> = Pin<Box<dyn Future<Output = Option<String>> + Send + 'a>>;

/// Whom the console admits at an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Admission {
    /// Clients without a login.
    pub anonymous: bool,
    /// Users of the cluster with their passwords.
    pub passwords: bool,
}

/// What the HTTP server reads from its node without a Kafka request. Calls run on the threads of the HTTP server
/// and must not block for long.
pub trait Node: Send + Sync + 'static {
    /// All metrics as text for Prometheus.
    fn metrics(&self) -> String;
    /// The conditions of a probe.
    fn check(&self, probe: Probe) -> Vec<Check>;
    /// Whether the node's replicas have been in sync at least once since its start; `None` outside of a cluster.
    fn caught_up(&self) -> Option<Check> {
        None
    }
    /// Figures of the live charts.
    fn figures(&self) -> Figures;
    /// The Kafka listener that the console uses, once the node serves clients.
    fn entrance(&self) -> Option<Entrance>;
    /// The Kafka listener and the mechanism that verify the password of a user.
    #[doc(hidden)]
    fn entrance_of(&self, _user: &str) -> Option<Entrance> {
        self.entrance().filter(|entrance| entrance.mechanism.is_some())
    }

    /// Whether the node enforces ACLs.
    #[doc(hidden)]
    fn has_authorizer(&self) -> bool {
        false
    }

    /// Connects with the bearer token of a user, or else with a delegation token.
    #[doc(hidden)]
    fn connect_as<'a>(&'a self, _user: &'a User, _token: Option<&'a Bearer>) -> Connecting<'a> {
        Box::pin(async { Err("the console does not run in a node".to_owned()) })
    }

    /// The audit log of the cluster.
    #[doc(hidden)]
    fn audit_log(&self) -> AuditLog {
        AuditLog::default()
    }

    /// The properties of the console's clients, if all users share one login. They precede [`Self::entrance`].
    fn client(&self) -> Option<ClientConfig> {
        None
    }
    /// The servers beside the cluster.
    fn servers(&self) -> Servers {
        Servers::default()
    }
    /// Whether this is a node of the cluster, with figures of its own.
    fn is_member(&self) -> bool {
        true
    }
    /// Whom the console admits at an address of this machine, beside the users of its listener.
    fn admission(&self, _local: IpAddr) -> Admission {
        Admission { anonymous: true, passwords: false }
    }
    /// Whether everybody who reaches the listener may read all metrics.
    fn has_public_metrics(&self) -> bool {
        true
    }
    /// Verifies the passwords of the cluster's users.
    fn logins(&self) -> Option<Arc<dyn Logins>> {
        None
    }
    /// The authorizer; `None` without one, and until the node has started it.
    fn rights(&self) -> Option<Arc<dyn Rights>> {
        None
    }
    /// Whether the ACLs allow a user at `client` an operation on at least one topic, existing or not.
    fn allows_any_topic(&self, _user: &str, _groups: &[String], _client: IpAddr, _operation: Operation) -> bool {
        true
    }
    /// Why the console must not connect for a user at `client`, because that would bypass the host of an ACL.
    fn host_refusal<'a>(
        &'a self,
        _user: &'a str,
        _groups: &'a [String],
        _client: IpAddr,
        _local: IpAddr,
    ) -> Refusing<'a> {
        Box::pin(async { None })
    }
    /// The address of a schema registry, which decodes records.
    fn schema_registry(&self) -> Option<String> {
        None
    }
    /// The `schema.registry.*` properties with the credentials and TLS settings for that address.
    #[doc(hidden)]
    fn schema_registry_properties(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }
    /// Earlier lags of a group that this node coordinates: milliseconds since the Unix epoch, and records.
    fn lag_trend(&self, group: &str) -> Vec<(i64, i64)>;
    /// Where this node has its static configuration from, by property: `server.properties:3`.
    fn config_origins(&self) -> BTreeMap<String, String>;
    /// Metrics that clients have pushed to this node.
    fn client_metrics(&self) -> Vec<ClientMetrics>;
    /// The host names under which clients know this node.
    fn host_names(&self) -> Vec<String>;
    /// The node's id.
    fn node_id(&self) -> i32;
}
