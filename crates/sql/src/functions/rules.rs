//! [`Rules`]: which meaning the expressions of a statement have. The kind of query has no influence.

use std::collections::BTreeMap;

/// The property that is stored with a statement, so that its query keeps its meaning after an upgrade.
pub(crate) const EXPRESSION_VERSION: &str = "ottla.sql.expression.version";
/// The version of statements that were stored without [`EXPRESSION_VERSION`].
pub(crate) const FIRST_VERSION: &str = "1";
pub(crate) const LATEST_VERSION: &str = "2";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rules {
    /// A null operand is an error, `::` means `CAST`, and `TO_DATE` parses like `STRPTIME`.
    Version1,
    /// ksqlDB's syntax has ksqlDB's values. Other syntax, and null operands on which ksqlDB fails, follow standard SQL.
    Latest,
    /// For a topic without a stream or table, which ksqlDB cannot query: comparisons with null, `||`, `CAST`, decimal
    /// scales and aggregates also follow standard SQL.
    Standard,
}

impl Rules {
    pub(crate) const ALL: [Self; 3] = [Self::Version1, Self::Latest, Self::Standard];

    /// The rules for a statement on streams and tables.
    pub(crate) fn of(properties: &BTreeMap<String, String>) -> Self {
        let is_first = properties.get(EXPRESSION_VERSION).is_some_and(|version| version.trim() == FIRST_VERSION);
        if is_first { Self::Version1 } else { Self::Latest }
    }

    pub(crate) fn is_version(text: &str) -> bool {
        [FIRST_VERSION, LATEST_VERSION].contains(&text.trim())
    }
}
