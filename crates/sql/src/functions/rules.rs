//! [`Rules`]: which meaning the expressions of a statement have, by its version and its kind of query.

use std::collections::BTreeMap;

/// The property that is stored with a statement, so that its query keeps its meaning after an upgrade.
pub(crate) const EXPRESSION_VERSION: &str = "ottla.sql.expression.version";
/// The version of statements that were stored without [`EXPRESSION_VERSION`].
pub(crate) const FIRST_VERSION: &str = "1";
pub(crate) const LATEST_VERSION: &str = "2";

/// Materialized views run with `Pull` or `Standard`, and retract a row by computing it again. A change of a result
/// under these rules therefore needs a new `PLAN_VERSION`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rules {
    /// A null operand is an error, `::` means `CAST`, and `TO_DATE` parses like `STRPTIME`.
    Version1,
    /// For the scans of version 1 that ksqlDB lacks. Like [`Self::Standard`], but with the times and the `::` of
    /// version 1, and `ROUND` rounds halves away from zero.
    Version1Standard,
    /// For push and persistent queries. ksqlDB's syntax has ksqlDB's values. Other syntax, and null operands on which
    /// ksqlDB fails, follow standard SQL.
    Latest,
    /// For pull queries of streams and tables: comparisons with null, `||` and aggregates also follow standard SQL.
    Pull,
    /// For a topic without a stream or table, which ksqlDB cannot query: `CAST`, decimal scales and division by zero
    /// also follow standard SQL.
    Standard,
}

impl Rules {
    pub(crate) const ALL: [Self; 5] =
        [Self::Version1, Self::Version1Standard, Self::Latest, Self::Pull, Self::Standard];

    /// The rules for push and persistent queries.
    pub(crate) fn of(properties: &BTreeMap<String, String>) -> Self {
        let is_first = properties.get(EXPRESSION_VERSION).is_some_and(|version| version.trim() == FIRST_VERSION);
        if is_first { Self::Version1 } else { Self::Latest }
    }

    /// The rules of the same version for a pull query that only filters and projects a stream or a materialized table,
    /// or that looks up keys of a topic.
    pub(crate) fn for_plain_pull(self, is_topic: bool) -> Self {
        if self.is_version_1() { Self::Version1 } else { self.for_analytic_pull(is_topic) }
    }

    /// The rules of the same version for any other pull query.
    pub(crate) fn for_analytic_pull(self, is_topic: bool) -> Self {
        match (self.is_version_1(), is_topic) {
            (true, _) => Self::Version1Standard,
            (false, true) => Self::Standard,
            (false, false) => Self::Pull,
        }
    }

    pub(crate) fn is_version_1(self) -> bool {
        matches!(self, Self::Version1 | Self::Version1Standard)
    }

    pub(crate) fn is_version(text: &str) -> bool {
        [FIRST_VERSION, LATEST_VERSION].contains(&text.trim())
    }
}
