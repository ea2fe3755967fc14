//! [`SqlConfig`]: the properties of a server, by the names in ksqlDB's `ksql-server.properties`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client::ClientConfig;
use ottla_client::config::SecurityConfig;
use ottla_client::rights::Rights;
use ottla_config::effect::name_in_use;
use ottla_config::typed::optional;
use ottla_config::{ConfigError, Row, Unserved, properties};
use ottla_http::HttpConfig;
use ottla_streams::runtime::StreamsConfig;

use super::command::STREAMS;
use super::members::{self, Members};
use super::policy::Policy;
use super::properties::{PARTS, STATEMENTS, UNSERVED};
use super::session::{OPEN_WINDOWS, is_boolean};
use super::standby;
use super::status::SqlStatus;
use super::view_settings::DEFAULT_COMMIT_INTERVAL;
use crate::functions::{EXPRESSION_VERSION, Rules};
use crate::planner::FINAL_ACROSS_PARTITIONS;
use crate::time::Zone;

/// Port of ksqlDB.
const PORT: u16 = 8088;
const SERVICE_ID: &str = "ksql.service.id";
pub(super) const REPLICAS: &str = "ksql.internal.topic.replicas";
const DEFAULT_REPLICAS: i16 = 3;
/// Defaults of ksqlDB that are not those of Kafka Streams.
const DEFAULTS: [(&str, &str); 2] = [
    ("ksql.streams.commit.interval.ms", DEFAULT_COMMIT_INTERVAL),
    // `statestore.cache.max.bytes`, the newer name, precedes it.
    ("ksql.streams.cache.max.bytes.buffering", "10000000"),
];

/// The most that the state of persistent queries may take on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateMax {
    /// All that the disk has.
    Unlimited,
    /// One part of so many of the whole file system.
    PartOfDisk(u64),
    /// `ottla.sql.state.max.bytes`.
    Bytes(u64),
}

properties! {
    /// The properties of a server, by the names in ksqlDB's `ksql-server.properties`.
    pub struct SqlConfig {
        /// `listeners`, `ksql.internal.listener`, `ssl.*` and `authentication.*`.
        pub listener: HttpConfig = HttpConfig::new(PORT),
        /// `ksql.allowed.urls`: the other servers of the service.
        pub members: Members = Members::default(),
        /// The connection to the cluster.
        pub client: ClientConfig = ClientConfig::default(),
        /// What users may do in the cluster, whatever the server itself may; `None` if everybody may do everything.
        pub rights: Option<Arc<dyn Rights>> = None,
        /// `ksql.*`: defaults of statements.
        pub properties: BTreeMap<String, String> = DEFAULTS.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        /// The most stores that have open files at the same time. Further ones are in memory.
        pub state_max_files: u64 = u64::MAX,
        /// Tells others about the queries.
        pub status: Arc<SqlStatus> = Arc::default(),
    }
    "ksql.advertised.listener": String = none, High => advertised: Option<String> as optional,
        "The URL advertised to other servers and clients. Defaults to the first listener, with the machine's hostname.";
    "ksql.service.id": String = "default_", High => service_id: String,
        "The service ID. Servers with the same ID form a cluster.";
    "ksql.internal.topic.replicas": Short = none, Medium => internal_replicas: i16 as replicas,
        "Replication factor of the command topic. The default is 3, capped at the number of brokers when a server creates the topic. If the property is set, the server adds missing replicas once there are enough brokers.";
    "ksql.internal.topic.min.insync.replicas": Short = none where AtLeast(1), Medium => internal_min_isr: Option<i16> as optional,
        "`min.insync.replicas` of the command topic when a server creates it. Defaults to the broker setting.";
    "ksql.queries.file": String = none, Medium => queries_file: Option<String> as optional,
        "A file of statements to run in headless mode. The server accepts no other statements.";
    "ksql.connect.url": String = "http://localhost:8083", Medium => connect_url: String,
        "URL of the Connect worker. The default applies only with the brokers at localhost:9092.";
    "access.control.allow.origin": String = "", Low => allowed_origin: String,
        "The origin allowed to make cross-origin requests, or `*` for any origin.";
    "ottla.sql.postgres.listener": String = none, High => postgres_listener: Option<(String, u16)> as address,
        "`HOST:PORT` for PostgreSQL clients. It has the TLS and the users of `listeners`.";
    "ottla.sql.state.max.bytes": Long = none where AtLeast(0), Medium => state_max: StateMax as state_max,
        "The maximum size on disk of persistent query state, in bytes. Defaults to the entire disk, or to part of it when embedded in a node. It also limits the internal topics of each query in each log directory of a broker, where the default is a quarter of the disk.";
    "ottla.sql.state.memory.max.bytes": Long = none where AtLeast(0), Medium => state_memory_max_bytes: u64 as memory_max,
        "The maximum size in memory of persistent query state and its caches, in bytes. Defaults to half of the memory, or to two thirds without a state directory.";
    "ottla.sql.time.zone": String = none, Low => time_zone: Option<Zone> as time_zone,
        "Time zone of `TIMESTAMP_FORMAT`, `STRINGTOTIMESTAMP` and `TIMESTAMPTOSTRING` for times without a zone, such as `Europe/Berlin`. The default is UTC; ksqlDB uses the zone of its system.";
}

fn address(text: &str) -> Result<Option<(String, u16)>, &'static str> {
    let parse = |text: &str| {
        let (host, port) = text.rsplit_once(':').filter(|(host, _)| !host.contains('/'))?;
        Some((if host.is_empty() { "0.0.0.0" } else { host.trim_matches(['[', ']']) }.to_owned(), port.parse().ok()?))
    };
    Some(text).filter(|text| !text.is_empty()).map(|text| parse(text).ok_or("expected HOST:PORT")).transpose()
}

fn replicas(text: &str) -> Result<i16, &'static str> {
    Ok(optional(text)?.unwrap_or(DEFAULT_REPLICAS))
}

fn time_zone(text: &str) -> Result<Option<Zone>, &'static str> {
    let zone = Some(text).filter(|text| !text.is_empty()).map(Zone::parse).transpose();
    zone.map_err(|_| "expected a time zone, such as Europe/Berlin or +02:00")
}

/// Whether a statement or a server that it uses may have the property.
fn is_of_statements(name: &str) -> bool {
    let prefixes = ["ksql.functions.", "ksql.schema.registry.", "ksql.connect."];
    STATEMENTS.iter().any(|row| row.name == name) || prefixes.iter().any(|prefix| name.starts_with(prefix))
}

fn state_max(text: &str) -> Result<StateMax, &'static str> {
    Ok(optional(text)?.map_or(StateMax::Unlimited, StateMax::Bytes))
}

fn memory_max(text: &str) -> Result<u64, &'static str> {
    Ok(optional(text)?.unwrap_or(u64::MAX))
}

impl SqlConfig {
    /// Properties that have no effect, or are refused.
    pub const UNSERVED: &'static [Unserved] = UNSERVED;
    /// Defaults of statements, and the servers that statements use.
    pub const STATEMENTS: &'static [Row] = STATEMENTS;
    /// Properties that are a part of something, beside [`Self::ROWS`].
    pub const PARTS: &'static [Row] = PARTS;

    /// Sets a property.
    ///
    /// # Errors
    /// When the property is unknown or refused, or its value is invalid.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        let value = value.trim();
        let Some(name) = name_in_use(&[UNSERVED, HttpConfig::UNSERVED], name, value)? else { return Ok(()) };
        let invalid = |expected: &str| ConfigError::Conflict(format!("`{name}={value}`: expected {expected}"));
        if self.set_field(name, value)?.is_some() {
            // Statements use the service ID, too. The entry for the replicas records that the property is set.
            if [SERVICE_ID, REPLICAS].contains(&name) {
                self.properties.insert(name.to_owned(), value.to_owned());
            }
            return Ok(());
        }
        let is_shared = SecurityConfig::names().contains(&name);
        if self.listener.set(name, value).map_err(invalid)? && !is_shared {
            return Ok(());
        }
        match name {
            "ksql.internal.listener" => self.listener.set_internal_listener(value).map_err(invalid)?,
            members::ALLOWED => self.members.set(value).map_err(invalid)?,
            EXPRESSION_VERSION if !Rules::is_version(value) => return Err(invalid("1 or 2")),
            FINAL_ACROSS_PARTITIONS | OPEN_WINDOWS if !is_boolean(value) => return Err(invalid("true or false")),
            _ if is_of_statements(name) => drop(self.properties.insert(name.to_owned(), value.to_owned())),
            _ => {
                if let Some(row) = PARTS.iter().find(|row| row.name == name) {
                    let property = BTreeMap::from([(name.to_owned(), row.canonical(value)?)]);
                    return Policy::new(&property).map(|_| self.properties.extend(property));
                }
                let tables = [Self::ROWS, PARTS, STATEMENTS, HttpConfig::ROWS, StreamsConfig::ROWS];
                let outcome = match name.strip_prefix(STREAMS) {
                    Some(own) => self.set_streams(own, value),
                    None => self.set_client(name, value),
                };
                return outcome.map_err(|error| error.of_program(name, &tables));
            }
        }
        Ok(())
    }

    /// Properties of Kafka Streams and its clients may lack the prefix.
    fn set_client(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        match self.client.set(name, value) {
            Err(ConfigError::Unknown { .. }) => self.set_streams(name, value),
            outcome => outcome,
        }
    }

    /// Keeps a property for the applications of queries. What these refuse has no effect, as in ksqlDB, except that no
    /// query runs with a weaker guarantee than the one that is asked for.
    fn set_streams(&mut self, own: &str, value: &str) -> Result<(), ConfigError> {
        let value = super::session::current(own, value);
        let checked = match own {
            standby::NAME => standby::check(value).map_err(ConfigError::Conflict),
            _ => StreamsConfig::new("queries").set(own, value),
        };
        match checked {
            Ok(()) => {}
            Err(error) if own == "processing.guarantee" || matches!(error, ConfigError::Unknown { .. }) => {
                return Err(error);
            }
            Err(error) => {
                tracing::warn!(property = own, %error, "ignoring a query property");
                return Ok(());
            }
        }
        self.properties.insert(format!("{STREAMS}{own}"), value.to_owned());
        Ok(())
    }

    /// `HOST:PORT` of this server.
    #[must_use]
    pub fn host(&self) -> String {
        let own = || format!("{}:{}", self.listener.host, self.listener.port);
        self.advertised
            .as_deref()
            .map_or_else(own, |url| url.rsplit("//").next().unwrap_or(url).trim_end_matches('/').to_owned())
    }

    /// The URL of another server at `HOST:PORT`. All servers of a service have HTTPS there, or none.
    pub(super) fn url_of(&self, host: &str) -> String {
        let is_secure = match self.advertised.as_deref().and_then(|url| url.split_once("://")) {
            Some((scheme, _)) => scheme.eq_ignore_ascii_case("https"),
            // `HOST:PORT` has the scheme of the listener with that port.
            None => {
                let port = self.host().rsplit_once(':').and_then(|(_, port)| port.parse().ok());
                let named = self.listener.listeners().find(|listener| Some(listener.port) == port);
                named.map_or(self.listener.is_secure, |listener| listener.is_secure)
            }
        };
        format!("{}://{host}", if is_secure { "https" } else { "http" })
    }

    /// The topic with the statements of the servers.
    #[must_use]
    pub fn command_topic(&self) -> String {
        format!("_confluent-ksql-{}_command_topic", self.service_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_properties_file_of_ksqldb_is_read() {
        let mut config = SqlConfig::default();
        let file = [
            ("listeners", "http://0.0.0.0:18088"),
            ("bootstrap.servers", "a:9092,b:9092"),
            ("ksql.service.id", "shop_"),
            ("ksql.schema.registry.url", "http://localhost:8081"),
            ("ksql.streams.num.stream.threads", "2"),
            ("ksql.extension.dir", "ext"),
            ("ksql.cast.strings.preserve.nulls", "false"),
            ("ksql.ssl.keystore.alias.external", "sql"),
            ("ksql.hidden.topics", ""),
            ("ssl.truststore.location", "trust.jks"),
            ("compression.type", "snappy"),
            ("commit.interval.ms", "100"),
            ("ksql.streams.fetch.min.bytes", "7"),
            ("ksql.streams.num.standby.replicas", "1"),
        ];
        file.iter().for_each(|(name, value)| config.set(name, value).unwrap());
        assert_eq!(
            (config.listener.port, config.command_topic().as_str()),
            (18088, "_confluent-ksql-shop__command_topic")
        );
        assert_eq!(config.client.bootstrap_servers, ["a:9092", "b:9092"]);
        assert_eq!(config.properties["ksql.streams.num.stream.threads"], "2");
        assert_eq!(config.properties["ksql.streams.compression.type"], "snappy");
        assert_eq!(config.properties["ksql.streams.commit.interval.ms"], "100");
        assert_eq!(config.properties["ksql.streams.fetch.min.bytes"], "7");
        assert!(!config.properties.contains_key("ksql.extension.dir"));
        assert_eq!(config.properties["ksql.streams.num.standby.replicas"], "1");
        assert!(config.set("ksql.streams.processing.guarantee", "exactly_once_v3").is_err());
        config.set("ksql.streams.processing.guarantee", "exactly_once").unwrap();
        assert_eq!(config.properties["ksql.streams.processing.guarantee"], "exactly_once_v2");
        assert!(config.set("ksql.readonly.topics", "a,(").unwrap_err().to_string().contains("ksql.readonly.topics"));
        assert!(config.set("ksql.pull.queries.enable", "no").is_err());
        let guard = config.set("ksql.authentication.plugin.class", "com.example.Plugin");
        assert!(guard.unwrap_err().to_string().contains("trusted networks"));
        config.set("authentication.method", "NONE").unwrap();
        assert!(config.set("authentication.method", "DIGEST").is_err());
        assert!(config.set("ottla.sql.time.zone", "Atlantis").is_err());
        assert!(config.set("listeners", "x").is_err() && config.set("bootstrap.server", "x").is_err());
        let unknown = config.set("ksql.servise.id", "shop_").unwrap_err().to_string();
        assert_eq!(unknown, "unknown property `ksql.servise.id`; did you mean `ksql.service.id`?");
        let unknown = config.set("ksql.streams.comit.interval.ms", "9").unwrap_err().to_string();
        assert!(unknown.ends_with("did you mean `ksql.streams.commit.interval.ms`?"), "{unknown}");
    }

    #[test]
    fn servers_reach_each_other_with_the_scheme_of_the_advertised_listener() {
        let mut config = SqlConfig::default();
        config.set("listeners", "http://0.0.0.0:8088,https://0.0.0.0:8443").unwrap();
        for (advertised, url) in [
            ("https://sql-1", "https://sql-2:1"),
            ("http://sql-1:8443", "http://sql-2:1"),
            ("sql-1:8443", "https://sql-2:1"),
            ("sql-1:8088", "http://sql-2:1"),
            ("sql-1:80", "http://sql-2:1"),
        ] {
            config.set("ksql.advertised.listener", advertised).unwrap();
            assert_eq!(config.url_of("sql-2:1"), url, "{advertised}");
        }
    }
}
