//! [`Config`]: the properties of a [`SchemaRegistry`](crate::SchemaRegistry).

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use ottla_connect_api::framing::Side;

use crate::Error;

/// The properties that the HTTP client reads.
const CONNECTION: [&str; 4] =
    ["schema.registry.url", "basic.auth.user.info", "bearer.auth.token", "schema.registry.ignored.rules"];
/// The properties that it reads after the prefix `schema.registry.ssl.`.
const TLS: [&str; 11] = [
    "keystore.location",
    "keystore.password",
    "keystore.certificate.chain",
    "keystore.key",
    "key.password",
    "truststore.location",
    "truststore.password",
    "truststore.certificates",
    "enabled.protocols",
    "cipher.suites",
    "endpoint.identification.algorithm",
];

/// How the subject of a schema is named.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Strategy {
    Topic,
    Record,
    TopicRecord,
}

impl FromStr for Strategy {
    type Err = ();

    fn from_str(class: &str) -> Result<Self, ()> {
        match class.strip_prefix("io.confluent.kafka.serializers.subject.").unwrap_or(class) {
            "TopicNameStrategy" => Ok(Self::Topic),
            "RecordNameStrategy" => Ok(Self::Record),
            "TopicRecordNameStrategy" => Ok(Self::TopicRecord),
            _ => Err(()),
        }
    }
}

/// Which schema records are written with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Selection {
    /// The application's schema, which is registered if necessary.
    Register,
    /// The application's schema, which must be registered already.
    LookUp,
    Latest,
    Id(i32),
}

#[derive(Debug)]
pub(crate) struct Config {
    pub(crate) selection: Selection,
    /// Whether a schema that is selected by version or ID must be able to read data of the application's schema.
    pub(crate) is_strict: bool,
    pub(crate) normalizes: bool,
    pub(crate) validates_json: bool,
    pub(crate) max_retries: u32,
    pub(crate) retry_wait: Duration,
    pub(crate) max_retry_wait: Duration,
    key_strategy: Strategy,
    value_strategy: Strategy,
}

impl Config {
    /// Removes the properties of serdes, and checks that the HTTP client obeys the remaining ones.
    pub(crate) fn take(properties: &mut BTreeMap<String, String>) -> Result<Self, Error> {
        const STRATEGIES: &str = "TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy";
        const NUMBER: &str = "a number that is not negative";
        let mut flag = |name: &str, default: bool| take(properties, name, default, "true or false");
        let (registers, uses_latest) = (flag("auto.register.schemas", true)?, flag("use.latest.version", false)?);
        let is_latest_strict = flag("latest.compatibility.strict", true)?;
        let is_id_strict = flag("id.compatibility.strict", true)?;
        let (normalizes, validates_json) = (flag("normalize.schemas", false)?, flag("json.fail.invalid.schema", true)?);
        let id: i32 = take(properties, "use.schema.id", -1, "a schema ID or -1")?;
        let selection = match (registers, uses_latest, id >= 0) {
            (true, false, false) => Selection::Register,
            (false, false, false) => Selection::LookUp,
            (false, true, false) => Selection::Latest,
            (false, false, true) => Selection::Id(id),
            (_, true, true) => return Err(Error::config("use.latest.version conflicts with use.schema.id")),
            (true, true, false) => return Err(Error::config("use.latest.version needs auto.register.schemas=false")),
            (true, false, true) => return Err(Error::config("use.schema.id needs auto.register.schemas=false")),
        };
        let config = Self {
            selection,
            is_strict: if uses_latest { is_latest_strict } else { is_id_strict },
            normalizes,
            validates_json,
            max_retries: take(properties, "max.retries", 3, NUMBER)?,
            retry_wait: Duration::from_millis(take(properties, "retries.wait.ms", 1_000_u32, NUMBER)?.into()),
            max_retry_wait: Duration::from_millis(take(properties, "retries.max.wait.ms", 20_000_u32, NUMBER)?.into()),
            key_strategy: take(properties, "key.subject.name.strategy", Strategy::Topic, STRATEGIES)?,
            value_strategy: take(properties, "value.subject.name.strategy", Strategy::Topic, STRATEGIES)?,
        };
        check_connection(properties)?;
        Ok(config)
    }

    /// The subject for a topic. `record_name` is only called if the strategy needs it.
    pub(crate) fn subject(
        &self,
        topic: &str,
        side: Side,
        record_name: impl FnOnce() -> Option<String>,
    ) -> Result<String, Error> {
        let strategy = if side == Side::Key { self.key_strategy } else { self.value_strategy };
        if strategy == Strategy::Topic {
            return Ok(format!("{topic}-{}", side.name()));
        }
        let name = record_name().ok_or_else(|| {
            Error::config(format!("{}.subject.name.strategy needs a schema with a name or a title", side.name()))
        })?;
        Ok(if strategy == Strategy::Record { name } else { format!("{topic}-{name}") })
    }
}

fn take<T: FromStr>(
    properties: &mut BTreeMap<String, String>,
    name: &str,
    default: T,
    expected: &str,
) -> Result<T, Error> {
    let Some(value) = properties.remove(name) else { return Ok(default) };
    let parsed = value.trim().parse().or_else(|_| value.trim().to_ascii_lowercase().parse());
    parsed.map_err(|_| Error::config(format!("invalid value `{value}` for {name}: expected {expected}")))
}

fn check_connection(properties: &mut BTreeMap<String, String>) -> Result<(), Error> {
    let has = |name: &str| properties.get(name).is_some_and(|value| !value.trim().is_empty());
    let (has_user, has_token) = (has("basic.auth.user.info"), has("bearer.auth.token"));
    if has_user && has_token {
        return Err(Error::config("basic.auth.user.info conflicts with bearer.auth.token"));
    }
    let source = if has_user { "USER_INFO" } else { "URL" };
    if properties.remove("basic.auth.credentials.source").is_some_and(|given| given.trim() != source) {
        return Err(Error::config(
            "basic.auth.credentials.source must be USER_INFO if basic.auth.user.info is set, and URL otherwise",
        ));
    }
    if properties.remove("bearer.auth.credentials.source").is_some_and(|given| given.trim() != "STATIC_TOKEN") {
        return Err(Error::config("bearer.auth.credentials.source must be STATIC_TOKEN"));
    }
    let is_known = |name: &str| {
        CONNECTION.contains(&name) || name.strip_prefix("schema.registry.ssl.").is_some_and(|rest| TLS.contains(&rest))
    };
    match properties.keys().find(|name| !is_known(name)) {
        Some(name) => Err(Error::config(format!("the property `{name}` is unknown or not supported"))),
        None => Ok(()),
    }
}
