//! What a session may set.
//!
//! Properties of a session reach the clients and threads of its queries, and are stored with their statements. So there
//! is a list of those that are allowed, and each that costs something has a maximum. Addresses, logins, certificates
//! and directories belong to the server.

use ottla_config::effect::{Effect, find};
use ottla_env::diagnostic::Diagnostic;
use ottla_streams::runtime::StreamsConfig;

use super::fault::Fault;
use super::properties::{PARTS, STATEMENTS, UNSERVED};
use crate::functions::{EXPRESSION_VERSION, Rules};
use crate::planner::FINAL_ACROSS_PARTITIONS;
use crate::scan::{MEMORY_MAX, SAMPLE_RECORDS, SKIP_UNREADABLE};

/// How long a pull query waits for each stage of the queries that write its source.
pub(super) const LAG_WAIT: &str = "ottla.sql.query.lag.wait.ms";
/// Whether a pull query returns the open windows in the stores of an `EMIT FINAL` table.
pub(super) const OPEN_WINDOWS: &str = "ottla.sql.query.open.windows.enabled";

/// Names with `ksql.` that belong to the server. One that ends with a dot stands for all that begin with it.
const OF_SERVER: &[&str] = &[
    "ksql.service.id",
    "ksql.allowed.urls",
    "ksql.schema.registry.",
    "ksql.connect.",
    "ksql.advertised.listener",
    "ksql.internal.",
    "ksql.ottla.",
    "ksql.queries.file",
    "ksql.query.persistent.active.limit",
];

/// Properties of Kafka Streams and of its clients that a session may set, with the largest number that it may choose.
const ALLOWED: &[(&str, Option<u64>)] = &[
    ("auto.offset.reset", None),
    ("buffered.records.per.partition", Some(10_000)),
    ("cache.max.bytes.buffering", Some(64 << 20)),
    ("statestore.cache.max.bytes", Some(64 << 20)),
    ("commit.interval.ms", None),
    ("max.task.idle.ms", None),
    (super::standby::NAME, None),
    ("num.stream.threads", Some(MAX_THREADS as u64)),
    ("poll.ms", None),
    ("processing.guarantee", None),
    ("repartition.purge.interval.ms", None),
    ("replication.factor", None),
    ("task.timeout.ms", None),
    ("topology.optimization", None),
    ("watermark.enable", None),
    ("watermark.future.ignore", None),
    ("watermark.future.ms", None),
    ("watermark.idle.ms", None),
    ("deserialization.exception.handler", None),
    ("default.deserialization.exception.handler", None),
    ("processing.exception.handler", None),
    ("production.exception.handler", None),
    ("default.production.exception.handler", None),
    // Producers.
    ("acks", None),
    ("batch.size", Some(16 << 20)),
    ("buffer.memory", Some(64 << 20)),
    ("compression.type", None),
    ("compression.gzip.level", None),
    ("compression.lz4.level", None),
    ("compression.zstd.level", None),
    ("delivery.timeout.ms", None),
    ("enable.idempotence", None),
    ("linger.ms", None),
    ("max.block.ms", None),
    ("max.in.flight.requests.per.connection", None),
    ("max.request.size", Some(64 << 20)),
    ("retries", None),
    ("transaction.timeout.ms", None),
    // Consumers.
    ("fetch.max.bytes", Some(64 << 20)),
    ("fetch.max.wait.ms", None),
    ("fetch.min.bytes", Some(64 << 20)),
    ("isolation.level", None),
    ("max.partition.fetch.bytes", Some(64 << 20)),
    ("max.poll.interval.ms", None),
    ("max.poll.records", Some(10_000)),
    // Both.
    ("client.id", None),
    ("connections.max.idle.ms", None),
    ("default.api.timeout.ms", None),
    ("metadata.max.age.ms", None),
    ("reconnect.backoff.max.ms", None),
    ("reconnect.backoff.ms", None),
    ("request.timeout.ms", None),
    ("retry.backoff.max.ms", None),
    ("retry.backoff.ms", None),
];

/// How often a row takes effect.
const GUARANTEE: &str = "processing.guarantee";
/// Values of [`GUARANTEE`] that Kafka Streams no longer has. They mean `exactly_once_v2`.
const OLD_GUARANTEES: [&str; 2] = ["exactly_once", "exactly_once_beta"];

/// Threads of a query.
pub(super) const MAX_THREADS: usize = 16;

/// Begin the names of properties of one client of a query.
const CLIENTS: [&str; 5] = ["producer.", "consumer.", "main.consumer.", "restore.consumer.", "global.consumer."];

/// The name without the words that only say whom the property is for.
fn plain(name: &str) -> &str {
    let name = name.strip_prefix("ksql.streams.").unwrap_or(name);
    CLIENTS.iter().find_map(|client| name.strip_prefix(client)).unwrap_or(name)
}

/// The value of a property as Kafka Streams names it today.
pub(super) fn current<'v>(name: &str, value: &'v str) -> &'v str {
    if plain(name) == GUARANTEE && OLD_GUARANTEES.contains(&value.trim()) { "exactly_once_v2" } else { value }
}

/// The largest number of a property; an error if only the server sets it.
fn allowed(name: &str) -> Result<Option<u64>, ()> {
    let is_of_server = |known: &&str| if known.ends_with('.') { name.starts_with(*known) } else { name == *known };
    let plain = plain(name);
    if plain.starts_with("ksql.") {
        return if OF_SERVER.iter().any(is_of_server) { Err(()) } else { Ok(None) };
    }
    if [EXPRESSION_VERSION, FINAL_ACROSS_PARTITIONS, OPEN_WINDOWS].contains(&name) {
        return Ok(None);
    }
    // A scan checks these values when it starts.
    if [crate::formats::CAPTURED_TABLES, LAG_WAIT, MEMORY_MAX, SAMPLE_RECORDS, SKIP_UNREADABLE].contains(&name) {
        return Ok(None);
    }
    // Configurations of internal topics, and what servers of a service tell each other.
    if plain.starts_with("topic.") || plain.starts_with("request.ksql.") {
        return Ok(None);
    }
    ALLOWED.iter().find(|(known, _)| *known == plain).map(|(_, most)| *most).ok_or(())
}

/// Whether a session may set a property.
pub(super) fn may_set(name: &str) -> bool {
    allowed(name).is_ok() && !PARTS.iter().any(|row| row.name == plain(name))
}

/// As [`check`], for a new `SET` or `ALTER SYSTEM`. It also refuses the properties of the server's policy, which are
/// ignored in requests and stored statements.
pub(super) fn check_statement(name: &str, value: &str) -> Result<(), Fault> {
    check_name(name).and_then(|()| check(name, value))
}

/// Refuses a property that `SET` rejects with any value.
pub(super) fn check_name(name: &str) -> Result<(), Fault> {
    maximum(name)?;
    may_set(name).then_some(()).ok_or_else(|| Fault::request(format!("Only the server's configuration can set {name}")))
}

/// The warning for a property that `SET` accepts, so that ksqlDB's scripts run, but that has no effect.
pub(super) fn warning(name: &str) -> Option<Diagnostic> {
    let ignored = |reason: &str| {
        Diagnostic::warning("property_ignored", name, format!("Property '{name}' has no effect: {reason}."))
    };
    let Some(unserved) = find(UNSERVED, name) else {
        let is_unknown = plain(name).starts_with("ksql.") && !STATEMENTS.iter().any(|row| row.name == name);
        return is_unknown.then(|| ignored("it is unknown"));
    };
    let reason = match unserved.effect {
        Effect::NoEffect(reason) => reason,
        Effect::Refused { .. } => "it is not supported",
        Effect::Renamed(_) => return None,
    };
    Some(ignored(reason))
}

/// As [`allowed`], with the error for the client.
fn maximum(name: &str) -> Result<Option<u64>, Fault> {
    let refusal = |()| format!("A session may not set {name}. UNSET '{name}'; removes it from the session");
    allowed(name).map_err(refusal).map_err(Fault::request)
}

/// Refuses a property that a session may not set, or not to this value.
pub(super) fn check(name: &str, value: &str) -> Result<(), Fault> {
    let most = maximum(name)?;
    // A query does not run with a weaker guarantee than the one that is asked for.
    if plain(name) == GUARANTEE || plain(name).starts_with("watermark.") {
        let checked = StreamsConfig::new("queries").set(plain(name), current(name, value));
        checked.map_err(|error| Fault::request(error.to_string()))?;
    }
    if name == EXPRESSION_VERSION && !Rules::is_version(value) {
        return Err(Fault::request(format!("{name}={value}: expected 1 or 2")));
    }
    if [FINAL_ACROSS_PARTITIONS, OPEN_WINDOWS].contains(&name) && !is_boolean(value) {
        return Err(Fault::request(format!("{name}={value}: expected true or false")));
    }
    if plain(name) == super::standby::NAME {
        super::standby::check(value).map_err(Fault::request)?;
    }
    match (most, value.trim().parse::<u64>()) {
        (Some(most), Ok(wanted)) if wanted > most => {
            Err(Fault::request(format!("{name}={wanted}: the maximum for a session is {most}")))
        }
        _ => Ok(()),
    }
}

pub(super) fn is_boolean(value: &str) -> bool {
    ["true", "false"].iter().any(|known| value.trim().eq_ignore_ascii_case(known))
}

/// What holds of a property that is stored with a statement. An earlier release, or another server, may have stored
/// more than is allowed.
pub(super) fn stored(name: &str, value: &str) -> Option<String> {
    match (allowed(name).ok()?, value.trim().parse::<u64>()) {
        (Some(most), Ok(wanted)) => Some(wanted.min(most).to_string()),
        _ => Some(current(name, value).to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_sets_neither_addresses_nor_logins_nor_directories() {
        for name in [
            "bootstrap.servers",
            "ksql.streams.bootstrap.servers",
            "sasl.oauthbearer.token.endpoint.url",
            "ksql.streams.sasl.jaas.config",
            "producer.ssl.truststore.location",
            "security.protocol",
            "application.id",
            "state.dir",
            "ksql.service.id",
            "ksql.schema.registry.url",
            "ksql.connect.url",
            "socks.proxy.host",
            "a.property.of.a.later.release",
        ] {
            assert!(check(name, "x").is_err() && stored(name, "x").is_none(), "{name}");
        }
    }

    #[test]
    fn an_unknown_property_has_a_warning() {
        for name in ["ksql.sink.partition", "ksql.functions.collect_lst.limit"] {
            assert_eq!(warning(name).unwrap().message, format!("Property '{name}' has no effect: it is unknown."));
        }
        for name in STATEMENTS.iter().map(|row| row.name).chain(["ksql.streams.poll.ms", "linger.ms"]) {
            assert_eq!(warning(name), None);
        }
    }

    #[test]
    fn exactly_once_means_exactly_once() {
        for name in ["processing.guarantee", "ksql.streams.processing.guarantee"] {
            assert!(check(name, "exactly_once").is_ok() && check(name, "exactly_once_v3").is_err());
            assert_eq!(stored(name, "exactly_once").as_deref(), Some("exactly_once_v2"), "a statement of ksqlDB");
            assert_eq!(stored(name, "at_least_once").as_deref(), Some("at_least_once"));
        }
    }

    #[test]
    fn what_costs_something_has_a_maximum() {
        for name in ["num.stream.threads", "ksql.streams.num.stream.threads"] {
            check(name, "16").unwrap();
            let refused = check(name, "20000").unwrap_err();
            assert!(refused.to_string().contains("maximum for a session is 16"), "{refused}");
            assert_eq!(stored(name, "20000").as_deref(), Some("16"), "a statement of an earlier release");
        }
        assert!(check("consumer.fetch.max.bytes", "2000000000").is_err());
        for (name, value) in [
            ("auto.offset.reset", "earliest"),
            ("ksql.streams.auto.offset.reset", "earliest"),
            ("processing.guarantee", "exactly_once_v2"),
            ("ksql.query.pull.table.scan.enabled", "true"),
            ("producer.compression.type", "zstd"),
            ("topic.retention.ms", "99999999999"),
            ("request.ksql.query.pull.skip.forwarding", "true"),
        ] {
            check(name, value).unwrap();
            assert_eq!(stored(name, value).as_deref(), Some(value));
        }
    }
}
