//! [`Settings`]: the properties of ksqlDB that decide how a statement is planned.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::catalog::StatementError;
use crate::formats::FormatName;
use crate::functions::{EXPRESSION_VERSION, OF_KSQLDB, Rules};

/// The format of keys for statements that name none.
const KEY_FORMAT: &str = "ksql.persistence.default.format.key";
/// The format of values for statements that name none.
const VALUE_FORMAT: &str = "ksql.persistence.default.format.value";
/// Whether a single column of a value lies in a record.
const WRAP_SINGLE_VALUES: &str = "ksql.persistence.wrap.single.values";
/// What precedes the names of the topics of `CREATE … AS SELECT`.
const TOPIC_PREFIX: &str = "ksql.output.topic.name.prefix";
/// What precedes the application id of a persistent query.
const QUERY_PREFIX: &str = "ksql.persistent.prefix";
/// The id of a server's cluster.
const SERVICE_ID: &str = "ksql.service.id";
/// Whether a record whose timestamp cannot be read stops its query.
const THROW_ON_INVALID_TIMESTAMP: &str = "ksql.timestamp.throw.on.invalid";

/// The property that is stored with new statements. Without it a statement is one of 0.1.0, of ksqlDB or of a file, and
/// the group of its query may know internal topics with the configuration of that time, which cannot change.
/// Releases up to 0.5 stored the value 2.
pub(crate) const LATEST_DEFAULTS: (&str, &str) = ("ksql.ottla.defaults", "3");
/// Whether `EMIT FINAL` also closes windows by the timestamps of other partitions. Statements that were stored without
/// it have `false`. Servers of 0.4.0 ignore it.
pub(crate) const FINAL_ACROSS_PARTITIONS: &str = "ottla.sql.emit.final.across.partitions";
/// How long windows stay without `RETENTION`, unless they are open for longer.
const WINDOW_RETENTION: Duration = Duration::from_secs(24 * 60 * 60);

/// The properties of ksqlDB that decide how a statement is planned. Properties of a session precede those of the
/// server.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    properties: BTreeMap<String, String>,
}

impl<K: Into<String>, V: Into<String>> FromIterator<(K, V)> for Settings {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(properties: I) -> Self {
        Self { properties: properties.into_iter().map(|(name, value)| (name.into(), value.into())).collect() }
    }
}

impl Settings {
    /// A property, if it is set.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.properties.get(name).map(String::as_str)
    }

    /// All properties.
    #[must_use]
    pub fn properties(&self) -> &BTreeMap<String, String> {
        &self.properties
    }

    fn text(&self, name: &str, default: &'static str) -> &str {
        self.get(name).unwrap_or(default)
    }

    fn flag(&self, name: &str) -> Option<bool> {
        self.get(name).map(|text| text.eq_ignore_ascii_case("true"))
    }

    pub(super) fn number<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.get(name)?.trim().parse().ok()
    }

    pub(super) fn key_format(&self) -> Result<FormatName, StatementError> {
        Ok(self.text(KEY_FORMAT, "KAFKA").parse()?)
    }

    pub(super) fn value_format(&self) -> Result<Option<FormatName>, StatementError> {
        Ok(self.get(VALUE_FORMAT).map(str::parse).transpose()?)
    }

    pub(super) fn wraps_single_values(&self) -> Option<bool> {
        self.flag(WRAP_SINGLE_VALUES)
    }

    pub(super) fn topic_prefix(&self) -> &str {
        self.text(TOPIC_PREFIX, "")
    }

    pub(crate) fn throws_on_invalid_timestamp(&self) -> bool {
        self.flag(THROW_ON_INVALID_TIMESTAMP).unwrap_or(false)
    }

    pub(crate) fn closes_across_partitions(&self) -> bool {
        self.get(FINAL_ACROSS_PARTITIONS).is_none_or(|text| text.trim().eq_ignore_ascii_case("true"))
    }

    /// Whether the statement has the defaults of this release, and not those of 0.1.0.
    pub(crate) fn has_latest_defaults(&self) -> bool {
        self.properties.contains_key(LATEST_DEFAULTS.0)
    }

    /// Whether the query by default runs exactly once, and ignores records from the future when it closes windows.
    pub(crate) fn has_exact_defaults(&self) -> bool {
        self.number::<u32>(LATEST_DEFAULTS.0).is_some_and(|version| version >= 3)
    }

    /// The same properties with the defaults of an earlier statement, whose query goes on.
    pub(crate) fn with_defaults_of(&self, earlier: &Self) -> Self {
        let mut settings = self.clone();
        settings.properties.remove(LATEST_DEFAULTS.0);
        for name in [LATEST_DEFAULTS.0, OF_KSQLDB, EXPRESSION_VERSION, FINAL_ACROSS_PARTITIONS] {
            settings.properties.extend(earlier.get(name).map(|value| (name.to_owned(), value.to_owned())));
        }
        settings
    }

    /// The same properties with the expression version of an earlier statement.
    pub(crate) fn with_rules_of(&self, earlier: &Self) -> Self {
        let version =
            earlier.get(EXPRESSION_VERSION).map(|version| (EXPRESSION_VERSION.to_owned(), version.to_owned()));
        self.properties.clone().into_iter().chain(version).collect()
    }

    /// The meaning of expressions on streams and tables.
    pub(crate) fn rules(&self) -> Rules {
        Rules::of(&self.properties)
    }

    /// How long windows stay without `RETENTION`; `None`: until they close.
    pub(crate) fn window_retention(&self) -> Option<Duration> {
        self.has_latest_defaults().then_some(WINDOW_RETENTION)
    }

    /// The application id of a persistent query, which precedes the names of its internal topics.
    #[must_use]
    pub fn application_id(&self, query_id: &str) -> String {
        let service = self.text(SERVICE_ID, "default_");
        format!("_confluent-ksql-{service}{}{query_id}", self.text(QUERY_PREFIX, "query_"))
    }
}
