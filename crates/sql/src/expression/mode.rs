//! [`Mode`]: what the [`Rules`] of a statement mean for operators and conversions.

use super::standard::Conversions;
use crate::functions::Rules;

#[derive(Debug, Clone, Copy)]
pub(super) struct Mode {
    pub(super) rules: Rules,
    /// Whether overflow is an error, and operands of mixed types are converted instead of refused.
    /// This differs between pull queries, so it must never replace one value with another.
    pub(super) is_analytic: bool,
    pub(super) is_in_lambda: bool,
}

impl Mode {
    /// Whether `CAST`, decimal scales and division by zero follow standard SQL.
    pub(super) fn is_standard(self) -> bool {
        matches!(self.rules, Rules::Standard | Rules::Version1Standard)
    }

    /// Whether a comparison with null is unknown instead of false, and `||` with a null is null.
    pub(super) fn has_standard_nulls(self) -> bool {
        self.is_standard() || self.rules == Rules::Pull
    }

    pub(super) fn is_latest_pull(self) -> bool {
        matches!(self.rules, Rules::Pull | Rules::Standard)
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
            Rules::Version1Standard | Rules::Pull | Rules::Standard => true,
        }
    }

    /// The conversions of `CAST`, of comparisons and of arguments.
    pub(super) fn conversions(self) -> Conversions {
        Conversions {
            iso_timestamps: self.rules != Rules::Version1,
            dates_with_time: !self.is_version_1(),
            standard_booleans: self.is_standard(),
            checks_range: self.is_analytic,
            rounds: false,
        }
    }

    /// The conversions of `::` and `TRY_CAST`.
    pub(super) fn standard_conversions(self) -> Conversions {
        Conversions { dates_with_time: !self.is_version_1(), rounds: !self.is_version_1(), ..Conversions::CHECKED }
    }
}
