//! Addresses that connectors may use.
//!
//! A worker reaches servers that its clients do not: those of its own machine, which often ask for no login, and those
//! of its network. And it has credentials, which a token endpoint gets (CVE-2025-27817 in Apache Kafka).
//!
//! | `connector.allowed.urls` | what the properties of a connector may name |
//! |---|---|
//! | set | these addresses |
//! | not set | all but other token endpoints than the worker's, and, if other machines reach the REST interface without a login, servers of the worker's machine |
//!
//! Addresses in the worker's own properties are always allowed.

use std::time::Duration;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::Plugin;
use ottla_env::{net, time};
use ottla_http::{AllowedUrls, HttpConfig, Target, is_own_machine};

use super::config::WorkerConfig;

/// The worker's property with the URLs, separated by commas.
pub(crate) const ALLOWED: &str = "connector.allowed.urls";

/// End the names of properties whose server gets the credentials of a client, or decides whose tokens are valid.
const TOKENS: [&str; 2] = ["sasl.oauthbearer.token.endpoint.url", "sasl.oauthbearer.jwks.endpoint.url"];
/// Endings of properties whose URLs are never contacted, such as the connection string of Azure Event Hubs.
const NOT_ADDRESSES: [&str; 4] =
    ["sasl.jaas.config", "sasl.password", "sasl.oauthbearer.scope", "sasl.oauthbearer.config"];
/// Ends the names of properties with brokers: `HOST:PORT`, separated by commas.
const SERVERS: &str = "bootstrap.servers";
/// Properties of a worker with the addresses of its clients, and its own.
const OF_CLIENTS: [&str; 3] = ["listeners", "access.control.allow.origin", ALLOWED];
/// Characters that end a URL in a list or in JSON.
const SEPARATORS: [char; 6] = [',', '"', '\'', ' ', '\t', '\n'];
/// Time to look up a name.
const LOOKUP: Duration = Duration::from_secs(3);

/// The properties that name a server without a URL, each with that of its port.
type Servers<'s> = &'s [(&'s str, &'s str)];

/// Applies [`check`] with the defaults of a connector's properties. `known` is empty for a new connector.
pub(crate) async fn check_connector(
    worker: &WorkerConfig,
    plugin: &dyn Plugin,
    config: &Config,
    known: &Config,
) -> Result<(), String> {
    let both = |has_ports| [config, known].map(|config| with_defaults(plugin, config, has_ports));
    let [with_ports, known_with_ports] = both(true);
    let Err(refusal) = check(worker, plugin.servers(), &with_ports, &known_with_ports).await else { return Ok(()) };
    // An allowed address without a port stands for the default port.
    let [config, known] = both(false);
    check(worker, plugin.servers(), &config, &known).await.or(Err(refusal))
}

/// A form of a configuration that does not depend on which defaults it spells out.
fn with_defaults(plugin: &dyn Plugin, config: &Config, has_ports: bool) -> Config {
    let mut complete = config.clone();
    for key in plugin.properties().iter().filter(|key| !config.0.is_empty() && !config.is_set(key)) {
        let is_omitted = !has_ports && plugin.servers().iter().any(|(_, port)| key.name.ends_with(port));
        match key.default.filter(|default| !default.is_empty() && !is_omitted) {
            Some(default) => complete.0.insert(key.name.to_owned(), default.to_owned()),
            None => complete.0.remove(key.name),
        };
    }
    complete
}

/// Refuses a connector with an address that the worker does not allow, unless it is known to use the address.
async fn check(worker: &WorkerConfig, servers: Servers<'_>, config: &Config, known: &Config) -> Result<(), String> {
    let known = named(known, servers);
    for (property, url) in named(config, servers).into_iter().filter(|pair| !known.contains(pair)) {
        if let Some(refused) = refused(worker, &property, &url).await {
            // Such a URL ends inside its login, so `refused` may be a part of the password.
            let rest = config.0.get(&property).and_then(|value| Some(value.split_once(&url)?.1));
            let authority = rest.and_then(|rest| rest.split(['/', '?']).next());
            if authority.is_some_and(|rest| rest.contains('@') && !rest.starts_with("\","))
                && url.matches('/').count() == 2
            {
                return Err(format!(
                    "The URL in {property} cannot be checked against {ALLOWED}: percent-encode commas, quotes and \
                     spaces in its credentials (a comma is %2C)"
                ));
            }
            return Err(format!(
                "Connectors are not allowed to use {refused}, specified in {property}: add it to {ALLOWED} on the worker"
            ));
        }
    }
    Ok(())
}

/// Refuses a server that the configuration of a connector does not name, such as another node of a cluster.
pub(crate) async fn check_server(worker: &WorkerConfig, host: &str, port: u16) -> Result<(), String> {
    let url = if host.contains(':') { format!("tcp://[{host}]:{port}") } else { format!("tcp://{host}:{port}") };
    let Some(refused) = refused(worker, "", &url).await else { return Ok(()) };
    let cause = format!("Connectors are not allowed to use {refused}, specified by another server");
    Err(format!("{cause}: add it to {ALLOWED} on the worker"))
}

/// The part of an address that the worker does not allow.
async fn refused(worker: &WorkerConfig, property: &str, url: &str) -> Option<String> {
    let unknown = worker.own_urls.refused(url)?;
    match &worker.allowed_urls {
        Some(allowed) => allowed.refused(url),
        None if is_for_tokens(property) => Some(unknown),
        None if admits_strangers(&worker.http) => on_own_machine(url).await,
        None => None,
    }
}

fn is_for_tokens(property: &str) -> bool {
    TOKENS.iter().any(|token| property.ends_with(token))
}

/// The server of an address if it runs on this machine. A name is looked up.
async fn on_own_machine(url: &str) -> Option<String> {
    for target in Target::of(url) {
        let is_here = target.is_own_machine() || {
            let found = time::timeout(LOOKUP, net::resolve(target.host(), 0)).await;
            matches!(found, Ok(Ok(addresses)) if addresses.iter().any(|address| is_own_machine(address.ip())))
        };
        if is_here {
            return Some(target.to_string());
        }
    }
    None
}

/// Whether other machines reach a server without a login and without a certificate.
fn admits_strangers(http: &HttpConfig) -> bool {
    let names = ["ssl.client.authentication", "ssl.client.auth"];
    let wants_certificates = names.iter().find_map(|name| http.ssl_property(name)) == Some("required");
    !(http.authentication.is_basic || http.authentication.is_bearer)
        && http.listeners().any(|listener| {
            let is_local =
                !listener.is_everywhere() && Target::of(&listener.to_string()).iter().all(Target::is_own_machine);
            !(is_local || listener.is_secure && wants_certificates)
        })
}

/// The addresses in the properties of a connector or a worker, each with its property.
fn named(config: &Config, servers: Servers<'_>) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for (name, value) in &config.0 {
        let mut add = |url: String| all.push((name.clone(), url));
        let value = value.trim();
        if name.ends_with(SERVERS) {
            value
                .split(',')
                .map(str::trim)
                .filter(|server| !server.is_empty())
                .for_each(|server| add(format!("tcp://{server}")));
        } else if let Some(port) =
            servers.iter().find_map(|(host, port)| Some(format!("{}{port}", name.strip_suffix(host)?)))
        {
            let port = config.0.get(&port).map(|port| format!(":{}", port.trim()));
            add(format!("tcp://{value}{}", port.unwrap_or_default()));
        } else if value.starts_with("mongodb://")
            || value.starts_with("jdbc:") && !value.starts_with("jdbc:sqlite:")
            || is_for_tokens(name) && !value.is_empty()
        {
            add(value.to_owned());
        } else if !NOT_ADDRESSES.iter().any(|ending| name.ends_with(ending)) {
            urls(value).for_each(add);
        }
    }
    all
}

/// The URLs in a text: a list, or the JSON of credentials.
fn urls(text: &str) -> impl Iterator<Item = String> {
    let is_of_scheme = |c: char| c.is_ascii_alphanumeric() || "+-.".contains(c);
    let mut parts = text.split("://");
    let mut before = parts.next().unwrap_or_default();
    let is_url = before.chars().all(is_of_scheme);
    parts.flat_map(move |part| {
        let scheme = before.rsplit(|c| !is_of_scheme(c)).next().unwrap_or_default();
        before = part;
        let url = |text: &str| format!("{scheme}://{}", text.split(SEPARATORS).next().unwrap_or_default());
        // A connector may read a separator as part of a login, and connect to the host behind it.
        let authority = part.split(['/', '?']).next().unwrap_or_default();
        let login = authority.rfind('@').map(|at| part.split_at(at + 1));
        let behind_login = login.filter(|(login, _)| is_url && login.contains(SEPARATORS)).map(|(_, rest)| url(rest));
        [url(part)].into_iter().chain(behind_login)
    })
}

/// Adds the addresses in a property of the worker to those that connectors may use.
pub(super) fn add_own(own: &mut AllowedUrls, name: &str, value: &str) {
    if OF_CLIENTS.contains(&name) {
        return;
    }
    let property = Config([(name.to_owned(), value.to_owned())].into());
    named(&property, &[]).iter().for_each(|(_, url)| own.add(url));
}

#[cfg(test)]
mod tests {
    use ottla_env::task::Runtime;

    use super::*;

    fn config(properties: &[(&str, &str)]) -> Config {
        Config(properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
    }

    fn worker(properties: &[(&str, &str)]) -> WorkerConfig {
        let mut worker = WorkerConfig::default();
        properties.iter().for_each(|(name, value)| worker.set(name, value).unwrap());
        worker
    }

    #[test]
    fn defaults_are_checked_like_values_that_are_set() {
        let (runtime, nothing) = (Runtime::new(1).unwrap(), Config::default());
        let is_allowed = |allowed: &str, class: &str, properties: &[(&str, &str)]| {
            let plugin = crate::runtime::Plugins::default().find(class).unwrap();
            let (worker, config) = (worker(&[(ALLOWED, allowed)]), config(properties));
            runtime.block_on(check_connector(&worker, plugin, &config, &nothing)).is_ok()
        };
        assert!(!is_allowed("tcp://db", "MongoSourceConnector", &[("name", "a")]), "the default is localhost");
        assert!(is_allowed("redis://db:1", "RedisSinkConnector", &[("redis.uri", "redis://db:1"), ("redis.host", "")]));
        for allowed in ["tcp://db", "tcp://db:5432"] {
            let ports = [("name", "a"), ("database.port", "5432"), ("database.port", "1")];
            let outcomes =
                ports.map(|port| is_allowed(allowed, "PostgresConnector", &[("database.hostname", "db"), port]));
            assert_eq!(outcomes, [true, true, false], "{allowed}");
        }
    }

    /// Checks a connector that is new.
    fn refusal(worker: &WorkerConfig, property: &str, value: &str) -> Option<String> {
        let (config, nothing) = (config(&[(property, value)]), Config::default());
        Runtime::new(1).unwrap().block_on(check(worker, &[], &config, &nothing)).err()
    }

    #[test]
    fn all_addresses_in_properties_are_found() {
        let properties = config(&[
            ("connection.url", "http://a:9200, https://b"),
            ("database.hostname", "db"),
            ("database.port", "5433"),
            ("gcs.credentials.json", r#"{"token_uri":"https://id.example/token","x":1}"#),
            ("redis.host", "cache"),
            ("source.cluster.bootstrap.servers", "k1:9092,k2:9092"),
            ("topics", "orders"),
            ("uri", "mongodb://me:secret@m1,m2/?tls=true"),
            ("url", "jdbc:postgresql://d1,d2/shop"),
        ]);
        let found = named(&properties, &[("database.hostname", "database.port"), ("redis.host", "redis.port")]);
        let urls: Vec<&str> = found.iter().map(|(_, url)| url.as_str()).collect();
        let expected = [
            "http://a:9200",
            "https://b",
            "tcp://db:5433",
            "https://id.example/token",
            "tcp://cache",
            "tcp://k1:9092",
            "tcp://k2:9092",
            "mongodb://me:secret@m1,m2/?tls=true",
            "jdbc:postgresql://d1,d2/shop",
        ];
        assert_eq!(urls, expected);
    }

    #[test]
    fn a_list_allows_its_addresses_and_those_of_the_worker() {
        let worker = worker(&[
            ("bootstrap.servers", "kafka:9092"),
            ("value.converter.schema.registry.url", "http://registry:8081"),
            (ALLOWED, "https://*.example.com"),
        ]);
        for allowed in ["https://search.example.com/a", "http://registry:8081"] {
            assert_eq!(refusal(&worker, "connection.url", allowed), None);
        }
        for separator in SEPARATORS {
            let refused = refusal(&worker, "connection.url", &format!("https://a.example.com{separator}@other/a"));
            assert!(refused.is_some_and(|cause| cause.contains("https://other")), "{separator:?}");
        }
        let refused = refusal(&worker, "url", "https://u:secret,b@a.example.com").unwrap();
        assert!(refused.contains("percent-encode") && !refused.contains("secret"), "{refused}");
        assert_eq!(refusal(&worker, "url", "https://u:secret%2Cb@a.example.com"), None);
        assert_eq!(refusal(&worker, "admin.override.bootstrap.servers", "kafka:9092"), None);
        let node = |host| Runtime::new(1).unwrap().block_on(check_server(&worker, host, 9092));
        assert_eq!(node("kafka"), Ok(()));
        assert!(node("::1").unwrap_err().contains("[::1]:9092"));
        let refused = refusal(&worker, "http.url", "http://me:secret@search.example.com/a").unwrap();
        assert!(refused.contains(ALLOWED) && refused.contains("http.url") && !refused.contains("secret"), "{refused}");
    }

    #[test]
    fn without_a_list_a_token_endpoint_has_to_be_the_workers() {
        let token = "sasl.oauthbearer.token.endpoint.url";
        let worker = worker(&[("listeners", "http://localhost:8083"), (token, "https://id.example/token")]);
        let property = format!("producer.override.{token}");
        assert_eq!(refusal(&worker, &property, "https://id.example/token"), None);
        for other in ["https://evil.example/token", "file:/run/token"] {
            assert!(refusal(&worker, &property, other).unwrap().contains(ALLOWED), "{other}");
        }
        assert_eq!(refusal(&worker, "http.url", "http://localhost:9200"), None, "only this machine reaches the worker");
    }

    #[test]
    fn strangers_do_not_reach_the_workers_machine_through_it() {
        let open = worker(&[("listeners", "http://0.0.0.0:8083")]);
        for here in ["http://localhost:8088/ksql", "http://127.0.0.1:8088", "jdbc:postgresql:shop"] {
            assert!(refusal(&open, "url", here).unwrap().contains(ALLOWED), "{here}");
        }
        let known = config(&[("http.url", "http://localhost:9200")]);
        let again = Runtime::new(1).unwrap().block_on(check(&open, &[], &known, &known));
        assert_eq!(again, Ok(()), "a connector goes on");
        let guarded = worker(&[("listeners", "http://0.0.0.0:8083"), ("authentication.method", "BASIC")]);
        assert_eq!(refusal(&guarded, "http.url", "http://localhost:9200"), None);
    }
}
