//! [`Settings`]: the broker's properties from all sources, weakest first.
//!
//! ```text
//!   first-run defaults (no file) | lines that an image brings | file  <  KAFKA_… environment  <  OTTLA_… environment  <  --set key=value
//! ```
//!
//! Each value keeps its origin: messages name it, and [`Settings::is_default`] tells what the operator has not written.

use std::ops::{Deref, DerefMut};

pub use ottla_config::settings::{Origin, Setting};

use crate::config::broker;
use crate::config::environment::Environment;
use crate::config::of_listener;
use crate::config::properties::PropertiesError;
use crate::config::suggest::Hint;

/// A `--set` flag is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FlagError {
    /// The flag has no `=`.
    #[error("--set {0}: expected `key=value`, such as --set num.partitions=3")]
    NoValue(String),
    /// Unknown property.
    #[error("--set {key}: unknown broker property{hint}")]
    UnknownKey {
        /// The key.
        key: String,
        /// The most similar name, or the replacement.
        hint: Hint,
    },
}

/// Defaults of a start without a properties file: one node on this machine with its data below the current directory.
const FIRST_RUN: &[(&str, &str)] = &[
    ("process.roles", "broker,controller"),
    ("node.id", "1"),
    ("listeners", "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093"),
    ("controller.listener.names", "CONTROLLER"),
    ("log.dir", "./ottla-data"),
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("ottla.http.listener", "127.0.0.1:8080"),
    ("ottla.schema.registry.listener", "127.0.0.1:8081"),
    ("ottla.sql.listener", "127.0.0.1:8088"),
    ("ottla.sql.postgres.listener", "127.0.0.1:5488"),
    ("ottla.rest.listener", "127.0.0.1:8082"),
];

/// The broker's properties from all sources.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Settings {
    all: ottla_config::Settings,
    /// Name of the file with defaults, if there is one.
    defaults: Option<String>,
    /// Whether the references to config providers have been resolved. This crate cannot read their files.
    pub(crate) is_resolved: bool,
}

impl Deref for Settings {
    type Target = ottla_config::Settings;

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

impl DerefMut for Settings {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.all
    }
}

impl Settings {
    /// No settings: Kafka's defaults, for use with a properties file.
    #[must_use]
    pub fn empty() -> Self {
        Self::default()
    }

    /// The defaults of a start without a properties file.
    #[must_use]
    pub fn first_run() -> Self {
        let mut settings = Self::default();
        FIRST_RUN.iter().for_each(|(key, value)| settings.insert(key, value, Origin::FirstRun));
        settings
    }

    /// Adds a file whose lines are defaults: the operator has not written them, so they give way to other settings.
    ///
    /// # Errors
    /// As [`add_file`](ottla_config::Settings::add_file).
    pub fn add_defaults(&mut self, name: &str, bytes: &[u8]) -> Result<(), PropertiesError> {
        self.defaults = Some(name.to_owned());
        self.add_file(name, bytes)
    }

    /// Adds the properties from environment variables.
    pub fn add_environment(&mut self, variables: impl IntoIterator<Item = (String, String)>) {
        let Environment { properties, remarks } = Environment::new(&variables.into_iter().collect());
        properties.into_iter().for_each(|(key, setting)| self.insert(&key, &setting.value, setting.origin));
        remarks.into_iter().for_each(|remark| self.remark(remark));
    }

    /// Adds a `--set` flag.
    ///
    /// # Errors
    /// [`FlagError`] if the flag is not `key=value` or the property is unknown.
    pub fn add_flag(&mut self, flag: &str) -> Result<(), FlagError> {
        let (key, value) = flag.split_once('=').ok_or_else(|| FlagError::NoValue(flag.to_owned()))?;
        let key = key.trim();
        if broker::row(key).is_none() && !is_prefixed(key) {
            return Err(FlagError::UnknownKey { key: key.to_owned(), hint: Hint::for_broker(key) });
        }
        self.insert(key, value, Origin::Flag);
        Ok(())
    }

    /// Whether a property has a value that the operator has not written: that of a first run, or a line of
    /// [`Self::add_defaults`].
    #[must_use]
    pub fn is_default(&self, key: &str) -> bool {
        self.get(key).is_some_and(|setting| match &setting.origin {
            Origin::FirstRun => true,
            Origin::File { name, .. } => self.defaults.as_ref() == Some(name),
            Origin::Environment { .. } | Origin::Flag | Origin::Dynamic { .. } => false,
        })
    }

    /// Whether the operator has set a property. It must have no documented default, because setting that default
    /// would change the result.
    #[doc(hidden)]
    #[must_use]
    pub fn is_explicit(&self, key: &str) -> bool {
        debug_assert!(broker::row(key).is_none_or(|row| row.documented_default().is_none()), "{key} has a default");
        self.get(key).is_some() && !self.is_default(key)
    }

    /// Declares that the caller has resolved the references to config providers. Otherwise they are errors.
    #[doc(hidden)]
    pub fn mark_resolved(&mut self) {
        self.is_resolved = true;
    }

    /// Changes the value of a default, which keeps its origin.
    pub(crate) fn adapt(&mut self, key: &str, value: &str) {
        if self.is_default(key)
            && let Some(origin) = self.get(key).map(|setting| setting.origin.clone())
        {
            self.insert(key, value, origin);
        }
    }

    /// Removes a default.
    pub(crate) fn drop_default(&mut self, key: &str) {
        if self.is_default(key) {
            self.remove(key);
        }
    }
}

/// Whether a value contains something of the form `${provider:…}`.
#[doc(hidden)]
#[must_use]
pub fn has_reference(value: &str) -> bool {
    let mut names = value.split("${").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0.split_once(':')?.0));
    names.any(|name| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c)))
}

/// Whether a property has an open name: properties of one listener or SASL mechanism, and of plugins.
pub(crate) fn is_prefixed(key: &str) -> bool {
    let is_open = ["config.providers.", "listener.name.", "rlmm.config.", "rsm.config."]
        .iter()
        .any(|prefix| key.starts_with(prefix));
    is_open || of_listener::row(key).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value<'s>(settings: &'s Settings, key: &str) -> (&'s str, String) {
        let setting = settings.get(key).unwrap();
        (setting.value.as_str(), setting.origin.to_string())
    }

    #[test]
    fn the_stronger_layer_wins_and_is_remembered() {
        let mut settings = Settings::first_run();
        assert_eq!(value(&settings, "node.id"), ("1", "first-run default".into()));
        settings.add_file("server.properties", b"# x\nnode.id=2\nnum.partitions=2\nlog.dirs=/a\n").unwrap();
        settings.add_environment(
            [("KAFKA_NUM_PARTITIONS", "3"), ("OTTLA_LOG_DIRS", "/b"), ("KAFKA_LOG_DIRS", "/c"), ("PATH", "/bin")]
                .map(|(k, v)| (k.to_owned(), v.to_owned())),
        );
        settings.add_flag("num.partitions=4").unwrap();
        assert_eq!(value(&settings, "node.id"), ("2", "server.properties:2".into()));
        assert_eq!(value(&settings, "log.dirs"), ("/b", "environment variable OTTLA_LOG_DIRS".into()));
        assert_eq!(value(&settings, "num.partitions"), ("4", "--set".into()));
        assert!(settings.remarks().is_empty());
    }

    #[test]
    fn unknown_properties_are_reported() {
        let mut settings = Settings::empty();
        let refused = settings.add_flag("num.partition=3").unwrap_err().to_string();
        assert_eq!(refused, "--set num.partition: unknown broker property; did you mean `num.partitions`?");
        assert!(settings.add_flag("num.partitions").is_err());
        settings.add_file("f", b"node.id=1\nnode.id=2").unwrap();
        assert_eq!(
            settings.remarks().last().unwrap(),
            "f:2: `node.id` was already set on line 1; this value takes precedence"
        );
    }
}
