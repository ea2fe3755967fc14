//! [`Address`]: the connection string as options of the driver. [`Access`] has it with the TLS of the connector's
//! properties.
//!
//! The driver's own parser refuses options of the Java driver, such as `socketTimeoutMS` and `maxLifeTimeMS`.

use std::fmt;
use std::net::Ipv6Addr;
use std::sync::Arc;
use std::time::Duration;

use mongodb::options::{
    AuthMechanism, ClientOptions, Credential, ReadPreference, ReadPreferenceOptions, ServerAddress, ServerApi,
    ServerApiVersion,
};
use ottla_connect_api::config::{Config, InvalidConfig};
use ottla_security::ssl::SslConfig;
use ottla_security::{Secret, TlsClientConfig};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::MongoError;
use crate::mongodb::bson::{Bson, Document};
use crate::mongodb::properties as keys;

/// The port of a host without one.
const PORT: u16 = 27_017;
/// How long a write may take without `socketTimeoutMS`, beside the time that the members have to confirm it.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// Stands for `connectTimeoutMS=0`.
const NO_TIMEOUT: Duration = Duration::from_secs(365 * 86_400);
/// The driver needs time for its first connections, also with `serverSelectionTimeoutMS=0`.
const MIN_SELECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// The lowest `maxStalenessSeconds` that drivers allow.
const MIN_STALENESS_SECONDS: u32 = 90;
/// The database of users that the servers do not keep themselves.
const EXTERNAL: &str = "$external";

/// How servers are reached.
#[derive(Debug, Clone)]
pub(in crate::mongodb) struct Access {
    pub(in crate::mongodb) address: Address,
    ssl: SslConfig,
}

/// A server of the connection string.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::mongodb) struct Host {
    pub(super) name: String,
    pub(super) port: u16,
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.name, self.port)
    }
}

impl From<&Host> for ServerAddress {
    fn from(host: &Host) -> Self {
        Self::Tcp { host: host.name.clone(), port: Some(host.port) }
    }
}

/// Whether TLS is used, and what of the server's certificate counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Tls {
    Off,
    /// Any certificate.
    Unchecked,
    /// A trusted one.
    Trusted,
    /// A trusted one with the name of the host.
    Verified,
}

/// The parts of the connection string.
#[derive(Debug, Clone)]
pub(in crate::mongodb) struct Address {
    /// The hosts as they are written, in alphabetical order.
    pub(in crate::mongodb) names: Vec<String>,
    /// Whether the only name is that of SRV records. Then `hosts` is empty.
    pub(in crate::mongodb) is_srv: bool,
    pub(super) hosts: Vec<Host>,
    user: Option<String>,
    password: Secret,
    database: String,
    /// `authSource`.
    source: Option<String>,
    mechanism: Option<AuthMechanism>,
    tls: Tls,
    /// The options that the driver takes as they are.
    pub(super) options: ClientOptions,
    pub(super) preference: ReadPreference,
    pub(super) connect_timeout: Duration,
    pub(super) socket_timeout: Option<Duration>,
    /// How long the client looks for a server, and repeats a command.
    pub(super) patience: Duration,
    pub(super) retries_writes: bool,
    /// `writeConcern` of commands that write.
    pub(in crate::mongodb) write_concern: Document,
    /// `readConcern.level` of commands that read.
    pub(in crate::mongodb) read_concern: Option<String>,
}

impl Access {
    /// Reads `connection.uri`, `connection.ssl.*` and `server.api.*`.
    pub(in crate::mongodb) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let hidden = |cause: String| InvalidConfig { value: None, ..config.invalid(&keys::URI, cause) };
        let mut address = Address::parse(&config.string(&keys::URI)?).map_err(hidden)?;
        let (trust, identity) = (config.string(&keys::TRUST_STORE)?, config.string(&keys::KEY_STORE)?);
        let (trust_password, password) = (config.string(&keys::TRUST_PASSWORD)?, config.string(&keys::KEY_PASSWORD)?);
        let mut ssl = SslConfig::read(|name| {
            Some(match name {
                "ssl.truststore.location" => trust.clone(),
                "ssl.truststore.password" => trust_password.clone(),
                "ssl.keystore.location" => identity.clone(),
                "ssl.keystore.password" | "ssl.key.password" => password.clone(),
                _ => return None,
            })
        });
        ssl.checks_host = address.tls == Tls::Verified;
        if address.tls == Tls::Off && (!trust.is_empty() || !identity.is_empty()) {
            let key = if trust.is_empty() { &keys::KEY_STORE } else { &keys::TRUST_STORE };
            return Err(
                config.invalid(key, "connection.uri does not set tls=true, so the connection would not be encrypted")
            );
        }
        if !config.string(&keys::API_VERSION)?.is_empty() {
            let mut api = ServerApi::builder().version(ServerApiVersion::V1).build();
            api.strict = Some(config.boolean(&keys::API_STRICT)?);
            api.deprecation_errors = Some(config.boolean(&keys::API_DEPRECATIONS)?);
            address.options.server_api = Some(api);
        }
        Ok(Self { address, ssl })
    }

    /// The TLS of a connection. Reads the files again, since they may have been renewed.
    pub(super) fn tls(&self) -> Result<Option<Arc<TlsClientConfig>>, MongoError> {
        let config = match self.address.tls {
            Tls::Off => return Ok(None),
            Tls::Unchecked => self.ssl.client_of_any_server(),
            Tls::Trusted | Tls::Verified => self.ssl.client(),
        };
        config.map(Some).map_err(|error| MongoError::needs_operator(error.to_string()))
    }
}

fn decoded(text: &str) -> Result<String, String> {
    let decoded = percent_decode_str(text).decode_utf8();
    decoded.map(std::borrow::Cow::into_owned).map_err(|_| "a part of the connection string is not UTF-8".to_owned())
}

impl Host {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let wrong = || format!("invalid host {text}: expected HOST:PORT, or [ADDRESS]:PORT for IPv6");
        let (name, port) = match text.rsplit_once(':') {
            Some((name, port)) if !port.ends_with(']') => (name, port.parse().map_err(|_| wrong())?),
            _ => (text, PORT),
        };
        let is_plain = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
        let is_address = name.starts_with('[') && name.ends_with(']') && !name.contains(['/', '@']);
        if name.is_empty() || !(is_plain(name) || is_address) {
            Err(wrong())
        } else {
            // The spelling in which the driver asks for the host.
            let name = name.trim_matches(['[', ']']).to_ascii_lowercase();
            Ok(Self { name: name.parse::<Ipv6Addr>().map_or(name, |address| address.to_string()), port })
        }
    }
}

impl Address {
    /// Reads a connection string.
    ///
    /// # Errors
    /// With the part that is wrong, or not served. It has no password.
    pub(in crate::mongodb) fn parse(text: &str) -> Result<Self, String> {
        let (is_srv, rest) = match text.split_once("://") {
            Some(("mongodb", rest)) => (false, rest),
            Some(("mongodb+srv", rest)) => (true, rest),
            _ => return Err("the connection string does not begin with mongodb:// or mongodb+srv://".to_owned()),
        };
        let (authority, rest) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (login, hosts) =
            authority.rsplit_once('@').map_or((None, authority), |(login, hosts)| (Some(login), hosts));
        let (database, options) = rest.split_once('?').unwrap_or((rest, ""));
        // The login has ended too early. What follows would be in errors and on the network.
        if database.contains('@') || login.is_none() && options.contains('@') {
            return Err("/, ? and @ in a username or password must be encoded as %2F, %3F and %40".to_owned());
        }
        let (user, password) = match login.map(|login| login.split_once(':').unwrap_or((login, ""))) {
            Some((user, password)) => (Some(decoded(user)?), decoded(password)?),
            None => (None, String::new()),
        };
        let mut names: Vec<String> = hosts.split(',').map(str::to_owned).collect();
        names.sort();
        let database = decoded(database.trim_start_matches('/'))?;
        let mut address = Self {
            hosts: names.iter().map(|name| Host::parse(name)).collect::<Result<_, _>>()?,
            names,
            user: user.filter(|user| !user.is_empty()),
            password: password.into(),
            is_srv,
            database,
            source: None,
            mechanism: None,
            tls: if is_srv { Tls::Verified } else { Tls::Off },
            options: ClientOptions::default(),
            preference: ReadPreference::Primary,
            connect_timeout: Duration::from_secs(10),
            socket_timeout: None,
            patience: Duration::from_secs(30),
            retries_writes: true,
            write_concern: Document::default(),
            read_concern: None,
        };
        let mut options: Vec<(String, String)> = options
            .split(['&', ';'])
            .filter(|option| !option.is_empty())
            .map(|option| {
                let (name, value) =
                    option.split_once('=').ok_or_else(|| format!("the option {option} has no value"))?;
                Ok::<_, String>((name.to_ascii_lowercase(), decoded(value)?))
            })
            .collect::<Result<_, _>>()?;
        // Other options refine TLS and the read preference, and timeoutMS overrides socketTimeoutMS.
        options
            .sort_by_key(|(name, _)| (!["tls", "ssl", "readpreference"].contains(&name.as_str()), name == "timeoutms"));
        options.iter().try_for_each(|(name, value)| address.set(name, value))?;
        if address.options.direct_connection == Some(true) && (is_srv || address.hosts.len() > 1) {
            return Err("directConnection=true requires exactly one host".to_owned());
        }
        let ClientOptions { load_balanced, direct_connection, repl_set_name, .. } = &address.options;
        if *load_balanced == Some(true)
            && (address.hosts.len() > 1 || *direct_connection == Some(true) || repl_set_name.is_some())
        {
            return Err(
                "loadBalanced=true requires exactly one host, without replicaSet or directConnection".to_owned()
            );
        }
        if is_srv {
            if hosts.contains([',', ':']) {
                return Err("mongodb+srv:// requires exactly one hostname without a port".to_owned());
            }
            address.hosts.clear();
        }
        Ok(address)
    }

    /// The options of the driver. Looks up the SRV and TXT records of `mongodb+srv://`.
    pub(super) async fn resolve(&self) -> Result<ClientOptions, MongoError> {
        let mut options = self.options.clone();
        options.hosts = self.hosts.iter().map(Into::into).collect();
        let mut source = if self.database.is_empty() { "admin".to_owned() } else { self.database.clone() };
        if self.is_srv {
            let encoded = |text| utf8_percent_encode(text, NON_ALPHANUMERIC);
            let service = encoded(self.options.srv_service_name.as_deref().unwrap_or("mongodb"));
            // The driver takes authSource from the TXT record only if there is a user. The relay encrypts.
            let (name, database) = (self.names.concat(), encoded(&source));
            let uri = format!("mongodb+srv://user@{name}/{database}?tls=false&srvServiceName={service}");
            options = ClientOptions::parse(uri).await?;
            source = options.credential.take().and_then(|credential| credential.source).unwrap_or(source);
            options.repl_set_name = self.options.repl_set_name.clone().or(options.repl_set_name);
            options.load_balanced = self.options.load_balanced.or(options.load_balanced);
            options.app_name.clone_from(&self.options.app_name);
            options.server_api.clone_from(&self.options.server_api);
        } else if self.hosts.len() == 1 && options.repl_set_name.is_none() && options.load_balanced != Some(true) {
            // As in the Java driver, which keeps tunnels and forwarded ports working.
            options.direct_connection.get_or_insert(true);
        }
        let is_x509 = self.mechanism == Some(AuthMechanism::MongoDbX509);
        if is_x509 || self.mechanism == Some(AuthMechanism::Plain) {
            EXTERNAL.clone_into(&mut source);
        }
        if is_x509 || self.user.is_some() {
            let credential = options.credential.insert(Credential::default());
            credential.username = self.user.clone().filter(|_| !is_x509);
            credential.password = (!is_x509).then(|| self.password.reveal().to_owned());
            credential.source = self.source.clone().or(Some(source));
            credential.mechanism.clone_from(&self.mechanism);
        }
        options.connect_timeout = Some(self.connect_timeout);
        options.server_selection_timeout = Some(self.selection_timeout());
        // The client decides which commands are safe to retry.
        (options.retry_reads, options.retry_writes) = (Some(false), Some(false));
        Ok(options)
    }

    /// How long the driver looks for a server.
    pub(super) fn selection_timeout(&self) -> Duration {
        self.patience.max(self.connect_timeout.min(MIN_SELECTION_TIMEOUT))
    }

    /// How long a server may take to answer a write.
    pub(super) fn write_timeout(&self) -> Duration {
        let confirmed = match self.write_concern.get("wtimeout") {
            Some(Bson::Int64(ms)) => Duration::from_millis(ms.unsigned_abs()),
            _ => Duration::ZERO,
        };
        self.socket_timeout.unwrap_or(WRITE_TIMEOUT + confirmed)
    }

    /// Takes an option of the connection string.
    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let wrong = || format!("the option {name} does not accept the value {value}");
        let boolean = || value.to_ascii_lowercase().parse::<bool>().map_err(|_| wrong());
        let number = || value.parse::<u32>().map_err(|_| wrong());
        let time = || number().map(|ms| Duration::from_millis(ms.into()));
        match name {
            "tls" | "ssl" => self.tls = if boolean()? { Tls::Verified } else { Tls::Off },
            "tlsinsecure" => self.weaken(boolean()?, Tls::Unchecked),
            "tlsallowinvalidhostnames" | "sslinvalidhostnameallowed" => self.weaken(boolean()?, Tls::Trusted),
            "authsource" => self.source = Some(value.to_owned()),
            "authmechanism" => {
                self.mechanism = match value {
                    "SCRAM-SHA-1" => Some(AuthMechanism::ScramSha1),
                    "SCRAM-SHA-256" => Some(AuthMechanism::ScramSha256),
                    "PLAIN" => Some(AuthMechanism::Plain),
                    "MONGODB-X509" => Some(AuthMechanism::MongoDbX509),
                    _ => return Err(format!("{}: use a password (SCRAM-SHA-256) or MONGODB-X509", wrong())),
                }
            }
            "replicaset" => self.options.repl_set_name = Some(value.to_owned()),
            "directconnection" => self.options.direct_connection = Some(boolean()?),
            "srvservicename" if self.is_srv => self.options.srv_service_name = Some(value.to_owned()),
            "readpreference" => {
                self.preference = match value.to_ascii_lowercase().as_str() {
                    "primary" => ReadPreference::Primary,
                    "primarypreferred" => ReadPreference::PrimaryPreferred { options: None },
                    "secondary" => ReadPreference::Secondary { options: None },
                    "secondarypreferred" => ReadPreference::SecondaryPreferred { options: None },
                    "nearest" => ReadPreference::Nearest { options: None },
                    _ => return Err(wrong()),
                }
            }
            "readpreferencetags" => {
                let pair = |tag: &str| tag.split_once(':').map(|(name, value)| (name.to_owned(), value.to_owned()));
                let tags = value.split_terminator(',').map(pair).collect::<Option<_>>().ok_or_else(wrong)?;
                self.preference_options(name)?.tag_sets.get_or_insert_default().push(tags);
            }
            "maxstalenessseconds" if value == "-1" => {}
            "maxstalenessseconds" if number()? < MIN_STALENESS_SECONDS => {
                return Err(format!("{}: the minimum is {MIN_STALENESS_SECONDS}", wrong()));
            }
            "maxstalenessseconds" => {
                self.preference_options(name)?.max_staleness = Some(Duration::from_secs(number()?.into()))
            }
            "readconcernlevel" => self.read_concern = Some(value.to_owned()),
            "w" => match value.parse::<i32>() {
                Ok(0) => return Err("w=0 would lose writes that fail: remove it".to_owned()),
                Ok(members) => self.write_concern.set("w", members),
                Err(_) => self.write_concern.set("w", value),
            },
            "journal" => self.write_concern.set("j", boolean()?),
            "wtimeoutms" => self.write_concern.set("wtimeout", i64::from(number()?)),
            "appname" => self.options.app_name = Some(value.to_owned()),
            "connecttimeoutms" => self.connect_timeout = if number()? == 0 { NO_TIMEOUT } else { time()? },
            "sockettimeoutms" | "timeoutms" => self.socket_timeout = Some(time()?).filter(|timeout| !timeout.is_zero()),
            "serverselectiontimeoutms" => self.patience = time()?,
            "retrywrites" => self.retries_writes = boolean()?,
            // Accepted without effect: a task runs one command at a time, with the defaults of the driver.
            "minpoolsize"
            | "maxpoolsize"
            | "waitqueuetimeoutms"
            | "maxidletimems"
            | "maxlifetimems"
            | "maxconnecting"
            | "localthresholdms"
            | "heartbeatfrequencyms"
            | "servermonitoringmode"
            | "retryreads"
            | "compressors"
            | "zlibcompressionlevel"
            | "uuidrepresentation" => {}
            "loadbalanced" => self.options.load_balanced = Some(boolean()?),
            _ => return Err(format!("the option {name} is not supported: remove it")),
        }
        Ok(())
    }

    fn preference_options(&mut self, name: &str) -> Result<&mut ReadPreferenceOptions, String> {
        match &mut self.preference {
            ReadPreference::PrimaryPreferred { options }
            | ReadPreference::Secondary { options }
            | ReadPreference::SecondaryPreferred { options }
            | ReadPreference::Nearest { options } => Ok(options.get_or_insert_default()),
            _ => Err(format!("the option {name} requires a readPreference other than primary")),
        }
    }

    /// Asks for less of a certificate, if the connection has TLS.
    fn weaken(&mut self, weakens: bool, to: Tls) {
        if weakens && self.tls != Tls::Off && self.tls != Tls::Unchecked {
            self.tls = to;
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::task::Runtime;

    use super::*;

    fn source(address: &Address) -> String {
        Runtime::new(1).unwrap().block_on(address.resolve()).unwrap().credential.unwrap().source.unwrap()
    }

    #[test]
    fn a_connection_string_has_hosts_a_login_and_options() {
        let text = "mongodb://me:p%40ss@b:27018,a/shop?ssl=true&replicaSet=rs0&w=majority&wtimeoutMS=5&maxPoolSize=9";
        let address = Address::parse(text).unwrap();
        assert_eq!(address.names, ["a", "b:27018"]);
        assert_eq!(address.hosts.iter().map(ToString::to_string).collect::<Vec<_>>(), ["a:27017", "b:27018"]);
        assert_eq!((address.user.as_deref(), address.password.reveal()), (Some("me"), "p@ss"));
        assert_eq!((source(&address).as_str(), address.options.repl_set_name.as_deref()), ("shop", Some("rs0")));
        assert_eq!((address.tls, &address.mechanism), (Tls::Verified, &None));
        let concern = Document::default().with("w", "majority").with("wtimeout", 5_i64);
        assert_eq!(address.write_concern, concern);
        assert_eq!(address.write_timeout(), WRITE_TIMEOUT + Duration::from_millis(5));
        let address = Address::parse("mongodb://a/?socketTimeoutMS=9").unwrap();
        assert_eq!(address.write_timeout(), Duration::from_millis(9));
        let address =
            Address::parse("mongodb://[::1]:1/?authMechanism=MONGODB-X509&tlsInsecure=true&tls=true").unwrap();
        assert_eq!((address.hosts[0].name.as_str(), source(&address).as_str()), ("::1", "$external"));
        assert_eq!(address.tls, Tls::Unchecked);
        assert_eq!(Address::parse("mongodb://h?tlsInsecure=true").unwrap().tls, Tls::Off);
        let address = Address::parse("mongodb+srv://a.example.com/?connectTimeoutMS=0").unwrap();
        assert_eq!((address.tls, address.connect_timeout), (Tls::Verified, NO_TIMEOUT));
    }

    #[test]
    fn options_refine_each_other_in_any_order() {
        let text = "mongodb://a/?readPreferenceTags=dc:ny,use:bi&readPreferenceTags=&maxStalenessSeconds=90\
                    &readPreference=secondary&timeoutMS=7&socketTimeoutMS=9&loadBalanced=true";
        let mut address = Address::parse(text).unwrap();
        assert_eq!(address.write_timeout(), Duration::from_millis(7));
        let ReadPreferenceOptions { tag_sets, max_staleness, .. } = address.preference_options("").unwrap().clone();
        let tags = tag_sets.unwrap();
        assert_eq!((&*tags[0]["use"], tags[1].len(), max_staleness), ("bi", 0, Some(Duration::from_secs(90))));
        let options = Runtime::new(1).unwrap().block_on(address.resolve()).unwrap();
        assert_eq!((options.load_balanced, options.direct_connection), (Some(true), None));
    }

    #[test]
    fn what_is_not_served_is_refused_by_name() {
        for (text, cause) in [
            ("http://a", "mongodb://"),
            ("mongodb+srv://cluster0.example.com:1", "without a port"),
            ("mongodb://", "HOST:PORT"),
            ("mongodb://a,", "HOST:PORT"),
            ("mongodb://a:x", "HOST:PORT"),
            ("mongodb://a/?proxyHost=p", "proxyhost"),
            ("mongodb://a/?readPreferenceTags=dc:ny", "readpreferencetags"),
            ("mongodb://a/?authMechanism=GSSAPI", "SCRAM-SHA-256"),
            ("mongodb://a/?tls=yes", "tls"),
            ("mongodb://a,b/?loadBalanced=true", "one host"),
            ("mongodb://a/?readPreference=nearest&maxStalenessSeconds=5", "90"),
            ("mongodb://a/?w=0", "w=0"),
            ("mongodb://a,b/?directConnection=true", "one host"),
        ] {
            let refused = Address::parse(text).unwrap_err();
            assert!(refused.contains(cause), "{text}: {refused}");
        }
    }

    #[test]
    fn no_part_of_a_password_is_in_an_error() {
        for text in ["mongodb://me:top/secret@a", "mongodb://me:top?secret@a/", "mongodb://me:1@top/secret@a/?tls=true"]
        {
            let refused = Address::parse(text).unwrap_err();
            assert!(refused.contains("%2F") && !refused.contains("top") && !refused.contains("secret"), "{refused}");
        }
        let address = Address::parse("mongodb://me:x@a:10255/?appName=@shop@").unwrap();
        assert_eq!(address.options.app_name.as_deref(), Some("@shop@"));
    }
}
