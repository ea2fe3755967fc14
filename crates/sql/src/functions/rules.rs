//! [`Rules`]: which meaning the expressions of a statement have, by its version and its kind of query.

use std::collections::BTreeMap;

/// The property that is stored with a statement, so that its query keeps its meaning after an upgrade.
pub(crate) const EXPRESSION_VERSION: &str = "ottla.sql.expression.version";
/// The version of statements that were stored without [`EXPRESSION_VERSION`].
pub(crate) const FIRST_VERSION: &str = "1";
pub(crate) const LATEST_VERSION: &str = "2";

/// A materialized view retracts a row by computing it again. A change of a result under the rules of a view therefore
/// needs a new `PLAN_VERSION`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rules {
    /// A null operand is an error, `::` means `CAST`, and `TO_DATE` parses like `STRPTIME`.
    Version1,
    /// For push and persistent queries. ksqlDB's syntax has ksqlDB's values. Other syntax, and null operands on which
    /// ksqlDB fails, follow standard SQL.
    Latest,
    /// For a materialized view with a plan of version 1: comparisons with null, `||` and aggregates also follow
    /// standard SQL.
    StoredView,
    /// For such a view of a topic without a stream or table: `CAST`, decimal scales and division by zero also follow
    /// standard SQL.
    StoredTopicView,
    /// For pull queries and materialized views: the results and types of PostgreSQL.
    Standard,
}

impl Rules {
    pub(crate) const ALL: [Self; 5] =
        [Self::Version1, Self::Latest, Self::StoredView, Self::StoredTopicView, Self::Standard];

    /// The rules for push and persistent queries.
    pub(crate) fn of(properties: &BTreeMap<String, String>) -> Self {
        let is_first = properties.get(EXPRESSION_VERSION).is_some_and(|version| version.trim() == FIRST_VERSION);
        if is_first { Self::Version1 } else { Self::Latest }
    }

    pub(crate) fn is_version_1(self) -> bool {
        self == Self::Version1
    }

    pub(crate) fn is_version(text: &str) -> bool {
        [FIRST_VERSION, LATEST_VERSION].contains(&text.trim())
    }
}
