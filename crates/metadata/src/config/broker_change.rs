//! Validation of changes of dynamic broker properties (`DynamicBrokerConfig.validate` of Kafka).
//!
//! [`check_rows`] checks each changed property by its row; every node can do this. [`check_in_effect`] checks the
//! resulting configuration of one broker; only that broker can do this. Stored values that do not change are not
//! checked, since Kafka may have written them.

use std::collections::BTreeMap;

use crate::config::broker;
use crate::config::broker_config::BrokerConfig;
use crate::config::checks;
use crate::config::dynamic::{OVERRIDES, in_effect, only_at_the_start, parse_overrides};
use crate::config::layers::Layers;
use crate::config::link;
use crate::config::of_listener;
use crate::config::reader::Reader;
use crate::config::refusals::{REFERENCE, UNSERVED};
use crate::config::row::{Row, Scope, Served};
use crate::config::settings::{Settings, has_reference, is_prefixed};
use crate::config::suggest::Hint;
use crate::config::value::{InvalidValue, ValueTooLong};
use crate::image::ConfigsImage;

/// A change of dynamic broker properties is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BrokerChangeError {
    /// The properties are read at startup only.
    #[error("Cannot update these configs dynamically: [{}]", .0.join(", "))]
    NotDynamic(Vec<String>),
    /// The properties can be set for single brokers only.
    #[error("Cannot update these configs at default cluster level, broker id must be specified: [{}]", .0.join(", "))]
    PerBroker(Vec<String>),
    /// TLS properties can be set for single listeners only.
    #[error("These security configs can be dynamically updated only per-listener using the listener prefix: [{}]", .0.join(", "))]
    WithoutListener(Vec<String>),
    /// Unknown property. Kafka stores unknown properties for plugins; Ottla has no plugins.
    #[error("unknown dynamic broker property `{name}`{hint}")]
    Unknown {
        /// Name of the property.
        name: String,
        /// The most similar name, or the replacement.
        hint: Hint,
    },
    /// Invalid value.
    #[error(transparent)]
    Invalid(#[from] InvalidValue),
    /// The property or value is not served, and ignoring it would be harmful.
    #[error("`{name}`: {sentence}")]
    Refused {
        /// Property.
        name: String,
        /// Reason and remedy.
        sentence: &'static str,
    },
    /// The value is too long.
    #[error(transparent)]
    TooLong(#[from] ValueTooLong),
    /// The resulting configuration is inconsistent.
    #[error("{0}")]
    Inconsistent(String),
}

type Values = BTreeMap<String, String>;

/// Returns the changed properties with their new values; `None` for a removed one.
fn changed<'a>(old: &'a Values, new: &'a Values) -> impl Iterator<Item = (&'a str, Option<&'a str>)> {
    let set = new.iter().filter(|(name, value)| old.get(*name) != Some(value));
    let gone = old.keys().filter(|name| !new.contains_key(*name));
    set.map(|(name, value)| (name.as_str(), Some(value.as_str()))).chain(gone.map(|name| (name.as_str(), None)))
}

/// Checks the changed properties by their rows: for one broker, or for all brokers if `per_broker` is false. A property
/// that is not served yet must keep its default. A properties file may set it, but a change of a running broker should
/// take effect.
///
/// # Errors
/// [`BrokerChangeError`], in Kafka's order: properties that are not dynamic come first.
pub fn check_rows(per_broker: bool, old: &Values, new: &Values) -> Result<(), BrokerChangeError> {
    let set: Vec<(&str, &str)> = changed(old, new).filter_map(|(name, value)| Some((name, value?))).collect();
    let named = |wanted: &dyn Fn(&Row) -> bool| -> Vec<String> {
        let names = set.iter().filter(|(name, _)| row_of(name).is_some_and(wanted));
        names.map(|(name, _)| (*name).to_owned()).collect()
    };
    let fixed = named(&|row| row.scope == Scope::ReadOnly);
    if !fixed.is_empty() {
        return Err(BrokerChangeError::NotDynamic(fixed));
    }
    let is_of_all = |name: &String| name.starts_with("ssl.");
    let without_listener: Vec<String> = named(&|_| true).into_iter().filter(is_of_all).collect();
    if !without_listener.is_empty() {
        return Err(BrokerChangeError::WithoutListener(without_listener));
    }
    let of_one = named(&|row| row.scope == Scope::PerBroker);
    if !per_broker && !of_one.is_empty() {
        return Err(BrokerChangeError::PerBroker(of_one));
    }
    if let Some((name, _)) = set.iter().find(|(name, text)| has_reference(text) && link::row(name).is_none()) {
        return Err(BrokerChangeError::Refused { name: (*name).to_owned(), sentence: REFERENCE });
    }
    set.into_iter().try_for_each(|(name, text)| check_value(row_of(name).ok_or_else(|| unknown(name))?, text))
}

/// The changed properties whose dynamic values have no effect, with the reasons. A warning should name them.
pub fn without_effect<'a>(old: &'a Values, new: &'a Values) -> impl Iterator<Item = (&'static str, &'static str)> {
    let set = changed(old, new).filter_map(|(name, value)| value.and(row_of(name)));
    set.filter_map(|row| match row.served {
        Served::Unneeded(reason) => Some((row.name, reason)),
        _ => (row.name == "num.io.threads").then_some((row.name, "only the value at startup applies")),
    })
}

/// The row of a dynamic property, with or without the prefix of a listener.
fn row_of(name: &str) -> Option<&'static Row> {
    broker::dynamic_row(name)
        .or_else(|| of_listener::row(name))
        .or_else(|| link::row(name))
        .or_else(|| super::policy::row(name))
}

fn unknown(name: &str) -> BrokerChangeError {
    if is_prefixed(name) {
        let sentence = "per-listener and plugin properties are not supported yet; omit it";
        return BrokerChangeError::Refused { name: name.to_owned(), sentence };
    }
    BrokerChangeError::Unknown { name: name.to_owned(), hint: Hint::for_broker(name) }
}

fn check_value(row: &'static Row, text: &str) -> Result<(), BrokerChangeError> {
    row.check_length(text)?;
    let value = row.parse(text)?;
    // `in_effect` ignores a malformed list, so the check of the resulting configuration would accept it.
    if row.name == OVERRIDES {
        parse_overrides(text).map_err(|why| BrokerChangeError::Inconsistent(format!("`{OVERRIDES}`: {why}")))?;
    }
    let is_default = row.default.and_then(|default| row.parse(default).ok()) == Some(value);
    let sentence = match (only_at_the_start(row.name), row.served) {
        (Some(sentence), _) => sentence,
        (None, Served::Yes { .. } | Served::Moot | Served::Unneeded(_)) => return Ok(()),
        (None, _) if is_default => return Ok(()),
        (None, Served::Refuse(sentence)) => sentence,
        (None, Served::Warn) => UNSERVED,
    };
    Err(BrokerChangeError::Refused { name: row.name.to_owned(), sentence })
}

/// Checks the configuration of this broker after a change of the values of this broker, or of all brokers if
/// `per_broker` is false. Problems that exist before the change do not matter.
///
/// # Errors
/// [`BrokerChangeError::Inconsistent`].
pub fn check_in_effect(
    broker: &BrokerConfig,
    configs: &ConfigsImage,
    per_broker: bool,
    new: &Values,
) -> Result<(), BrokerChangeError> {
    let layers = Layers::of_broker(broker, configs);
    let (before, after) = (in_effect(broker, &layers), in_effect(broker, &layers.with_dynamic(per_broker, new)));
    let known = problems(&before, broker);
    if let Some(problem) = problems(&after, broker).into_iter().find(|problem| !known.contains(problem)) {
        return Err(BrokerChangeError::Inconsistent(problem));
    }
    check_threads(&Reader::quiet(&before), &Reader::quiet(&after))
}

fn problems(settings: &Settings, broker: &BrokerConfig) -> Vec<String> {
    let mut reader = Reader::quiet(settings);
    checks::check_numbers(&mut reader);
    checks::check_dynamic(&mut reader, &broker.log_dirs);
    reader.findings.problems
}

/// Thread pools. Kafka limits a change to between half and double the current size.
const POOLS: [&str; 9] = [
    "background.threads",
    "log.cleaner.threads",
    "num.io.threads",
    "num.recovery.threads.per.data.dir",
    "num.replica.fetchers",
    "remote.log.manager.copier.thread.pool.size",
    "remote.log.manager.expiration.thread.pool.size",
    "remote.log.manager.follower.thread.pool.size",
    "remote.log.reader.threads",
];

fn check_threads(before: &Reader<'_>, after: &Reader<'_>) -> Result<(), BrokerChangeError> {
    for name in POOLS {
        let (old, new) = (before.signed(name), after.signed(name));
        let limit = match new {
            new if new < old / 2 => format!("value should be at least half the current value {old}"),
            new if new > old.saturating_mul(2) => {
                format!("value should not be greater than double the current value {old}")
            }
            _ => continue,
        };
        let why = format!("Dynamic thread count update validation failed for {name}={new}, {limit}");
        return Err(BrokerChangeError::Inconsistent(why));
    }
    Ok(())
}

#[cfg(test)]
#[path = "broker_change_tests.rs"]
mod tests;
