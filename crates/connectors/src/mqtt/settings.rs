//! What the properties ask for: [`Access`] to a broker, [`SourceSettings`] and [`SinkSettings`].

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};
use ottla_env::random;
use ottla_security::ssl::SslConfig;
use ottla_security::{Secret, TlsClientConfig};

use super::packet::MAX_TEXT;
use super::properties as keys;

/// The property of all connectors with their names.
const NAME: &str = "name";
/// The property of all connectors that says whether records may fail.
const TOLERANCE: &str = "errors.tolerance";

/// An address of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Server {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) is_encrypted: bool,
}

impl Server {
    fn parse(uri: &str) -> Result<Self, String> {
        let (scheme, rest) =
            uri.split_once("://").ok_or("an address must have the form tcp://HOST:PORT or ssl://HOST:PORT")?;
        let (is_encrypted, default) = match scheme.to_ascii_lowercase().as_str() {
            "tcp" | "mqtt" => (false, 1883),
            "ssl" | "tls" | "mqtts" => (true, 8883),
            "ws" | "wss" => return Err("the connector does not support WebSockets: use tcp:// or ssl://".to_owned()),
            _ => return Err("an address must start with tcp:// or ssl://".to_owned()),
        };
        let server = rest.trim_end_matches('/');
        if server.contains(['/', '@', '?']) {
            return Err("an address must contain only a host and a port; specify the user in mqtt.username".to_owned());
        }
        let (host, port) = match server.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => (host, port.parse().map_err(|_| "the port is not a number")?),
            _ => (server, default),
        };
        if host.is_empty() {
            return Err("an address must include a host".to_owned());
        }
        Ok(Self { host: host.trim_start_matches('[').trim_end_matches(']').to_owned(), port, is_encrypted })
    }
}

/// How brokers are reached.
#[derive(Debug, Clone)]
pub(super) struct Access {
    pub(super) servers: Vec<Server>,
    pub(super) user: Option<String>,
    pub(super) password: Option<Secret>,
    pub(super) tls: Option<Arc<TlsClientConfig>>,
    pub(super) connect_timeout: Duration,
    pub(super) keepalive: Duration,
    /// How long a task tries again after a failure.
    pub(super) retry_time: Duration,
}

fn given(config: &Config, key: &ConfigKey) -> Result<Option<String>, InvalidConfig> {
    Ok(Some(config.string(key)?).filter(|value| !value.is_empty()))
}

fn number(config: &Config, key: &ConfigKey) -> Result<u64, InvalidConfig> {
    Ok(config.int(key)?.unsigned_abs().into())
}

fn qos(config: &Config, key: &ConfigKey) -> Result<u8, InvalidConfig> {
    Ok(u8::try_from(config.int(key)?).unwrap_or_default())
}

impl Access {
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let servers = config.list(&keys::SERVERS)?;
        // An address can have a password, where none belongs.
        let refused = |cause| InvalidConfig { value: None, ..config.invalid(&keys::SERVERS, cause) };
        let servers: Vec<Server> =
            servers.iter().map(|uri| Server::parse(uri).map_err(refused)).collect::<Result<_, _>>()?;
        let (user, password) = (given(config, &keys::USER)?, given(config, &keys::PASSWORD)?);
        if user.is_none() && password.is_some() {
            return Err(config.invalid(&keys::PASSWORD, "a password requires mqtt.username"));
        }
        let tls = if servers.iter().any(|server| server.is_encrypted) { Some(tls(config)?) } else { None };
        Ok(Self {
            servers,
            user,
            password: password.map(Secret::from),
            tls,
            connect_timeout: Duration::from_secs(number(config, &keys::CONNECT_TIMEOUT)?),
            keepalive: Duration::from_secs(number(config, &keys::KEEPALIVE)?),
            retry_time: Duration::from_millis(number(config, &keys::RETRY_TIME)?),
        })
    }
}

/// A name for a client that the broker forgets when it leaves. No other client has it.
pub(super) fn temporary_name(begin: &str) -> String {
    format!("{begin}-{:016x}", random::next_u64())
}

fn tls(config: &Config) -> Result<Arc<TlsClientConfig>, InvalidConfig> {
    let value = |name: &str| {
        let key = match name {
            "ssl.truststore.location" => &keys::TRUST_STORE,
            "ssl.truststore.password" => &keys::TRUST_PASSWORD,
            "ssl.keystore.location" => &keys::KEY_STORE,
            "ssl.keystore.password" => &keys::KEY_STORE_PASSWORD,
            "ssl.key.password" => &keys::KEY_PASSWORD,
            _ => return None,
        };
        config.get(key).map(str::to_owned)
    };
    SslConfig::read(value).client().map_err(|error| config.invalid(&keys::TRUST_STORE, error.to_string()))
}

/// The settings of a source.
#[derive(Debug, Clone)]
pub(super) struct SourceSettings {
    pub(super) access: Access,
    /// The topics of the broker, with wildcards.
    pub(super) filters: Vec<String>,
    pub(super) topic: String,
    pub(super) qos: u8,
    /// Whether the broker forgets the connector when it leaves.
    pub(super) is_clean: bool,
    /// The name by which the broker knows the connector.
    pub(super) client_id: String,
}

impl SourceSettings {
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let filters = config.list(&keys::TOPICS)?;
        if let Some(cause) = filters.iter().find_map(|filter| invalid_filter(filter)) {
            return Err(config.invalid(&keys::TOPICS, cause));
        }
        let is_clean = config.boolean(&keys::CLEAN_SESSION)?;
        let name = config.0.get(NAME).map_or("ottla", String::as_str);
        Ok(Self {
            access: Access::new(config)?,
            filters,
            topic: config.string(&keys::KAFKA_TOPIC)?,
            qos: qos(config, &keys::SOURCE_QOS)?,
            is_clean,
            // A broker ends a connection when another one has its name.
            client_id: if is_clean { temporary_name(name) } else { name.to_owned() },
        })
    }
}

/// What is wrong with a filter.
fn invalid_filter(filter: &str) -> Option<&'static str> {
    let levels: Vec<&str> = filter.split('/').collect();
    let has_early_end = levels.iter().rev().skip(1).any(|level| *level == "#");
    let has_mixed = levels.iter().any(|level| level.len() > 1 && level.contains(['+', '#']));
    match filter.len() {
        0 => Some("a topic is empty"),
        length if length > MAX_TEXT => Some("a topic is too long"),
        _ if has_early_end => Some("# must be the last level of a topic"),
        _ if has_mixed => Some("+ and # must occupy an entire topic level"),
        _ => None,
    }
}

/// The settings of a sink.
#[derive(Debug, Clone)]
pub(super) struct SinkSettings {
    pub(super) access: Access,
    pub(super) qos: u8,
    pub(super) is_retained: bool,
    /// Whether records that cannot be published are skipped.
    pub(super) is_tolerant: bool,
    pub(super) client_id: String,
}

impl SinkSettings {
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        Ok(Self {
            access: Access::new(config)?,
            qos: qos(config, &keys::SINK_QOS)?,
            is_retained: config.boolean(&keys::RETAINED)?,
            is_tolerant: config.0.get(TOLERANCE).is_some_and(|all| all.trim().eq_ignore_ascii_case("all")),
            client_id: temporary_name("ottla"),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_have_their_ports() {
        let server = |host: &str, port, is_encrypted| Ok(Server { host: host.to_owned(), port, is_encrypted });
        assert_eq!(Server::parse("tcp://a"), server("a", 1883, false));
        assert_eq!(Server::parse("ssl://a:1/"), server("a", 1, true));
        assert_eq!(Server::parse("mqtts://[::1]"), server("::1", 8883, true));
        for (uri, cause) in
            [("a:1883", "tcp://"), ("wss://a", "WebSockets"), ("tcp://me:x@a", "mqtt.username"), ("tcp://a:b", "port")]
        {
            assert!(Server::parse(uri).unwrap_err().contains(cause), "{uri}");
        }
    }

    #[test]
    fn wildcards_stand_for_whole_levels() {
        assert!(["#", "a/+/b", "+", "a/#", "/", "$share/g/a/#"].iter().all(|filter| invalid_filter(filter).is_none()));
        assert!(["", "a#", "a/#/b", "a/b+"].iter().all(|filter| invalid_filter(filter).is_some()));
    }
}
