//! [`Mode`]: what the [`Rules`] of a statement mean for operators and conversions.

use super::node::{Node, forgiving};
use super::standard::Conversions;
use crate::functions::Rules;
use crate::types::SqlType;

#[derive(Debug, Clone, Copy)]
pub(super) struct Mode {
    pub(super) rules: Rules,
    /// Whether operands of mixed types are converted instead of refused.
    /// This differs between pull queries, so it must never replace one value with another.
    pub(super) is_analytic: bool,
    pub(super) is_in_lambda: bool,
}

impl Mode {
    /// Whether operators, conversions and functions are those of PostgreSQL.
    pub(super) fn is_postgres(self) -> bool {
        self.rules == Rules::Standard
    }

    /// The type that a statement means by the name of one.
    pub(super) fn named_type(self, parsed: &SqlType) -> SqlType {
        if self.is_postgres() { parsed.in_standard_sql() } else { parsed.in_ksqldb() }
    }

    /// In ksqlDB, the failure of some parts makes only these parts null.
    pub(super) fn forgiving(self, node: Node) -> Node {
        if self.is_postgres() { node } else { forgiving(node) }
    }

    /// Whether `CAST`, decimal scales and division by zero follow standard SQL.
    pub(super) fn is_standard(self) -> bool {
        matches!(self.rules, Rules::StoredTopicView | Rules::Standard)
    }

    /// Whether a comparison with null is unknown instead of false, and `||` with a null is null.
    pub(super) fn has_standard_nulls(self) -> bool {
        self.is_standard() || self.rules == Rules::StoredView
    }

    pub(super) fn is_latest_pull(self) -> bool {
        matches!(self.rules, Rules::StoredView | Rules::StoredTopicView | Rules::Standard)
    }

    pub(super) fn is_version_1(self) -> bool {
        self.rules.is_version_1()
    }

    /// Whether a null operand of arithmetic, logic, `LIKE` or a subscript is an unknown value instead of an error.
    pub(super) fn allows_null(self) -> bool {
        match self.rules {
            Rules::Version1 => false,
            // ksqlDB specifies that the whole result of TRANSFORM or FILTER is null in this case.
            Rules::Latest => !self.is_in_lambda,
            Rules::StoredView | Rules::StoredTopicView | Rules::Standard => true,
        }
    }

    /// The conversions of `CAST`, of comparisons and of arguments.
    pub(super) fn conversions(self) -> Conversions {
        Conversions {
            iso_timestamps: self.rules != Rules::Version1,
            dates_with_time: !self.is_version_1(),
            standard_booleans: self.is_standard(),
            is_postgres: self.is_postgres(),
            rounds: false,
        }
    }

    /// The conversions of `::` and `TRY_CAST`.
    pub(super) fn standard_conversions(self) -> Conversions {
        Conversions {
            dates_with_time: !self.is_version_1(),
            rounds: !self.is_version_1(),
            is_postgres: self.is_postgres(),
            ..Conversions::CHECKED
        }
    }
}
