//! [`Mode`]: what the [`Rules`] of a statement mean for operators and conversions.

use super::standard::Conversions;
use crate::functions::Rules;

#[derive(Debug, Clone, Copy)]
pub(super) struct Mode {
    pub(super) rules: Rules,
    /// Whether overflow is an error, and operands of mixed types are converted instead of refused.
    /// This depends on the kind of query, so it must never replace one value with another.
    pub(super) is_analytic: bool,
    pub(super) is_in_lambda: bool,
}

impl Mode {
    pub(super) fn is_standard(self) -> bool {
        self.rules == Rules::Standard
    }

    pub(super) fn is_version_1(self) -> bool {
        self.rules == Rules::Version1
    }

    /// Whether a null operand of arithmetic, logic, `LIKE` or a subscript is an unknown value instead of an error.
    pub(super) fn allows_null(self) -> bool {
        match self.rules {
            Rules::Version1 => false,
            // ksqlDB specifies that the whole result of TRANSFORM or FILTER is null in this case. An analytic query
            // cannot report that and continue, so it accepts the operand.
            Rules::Latest => !self.is_in_lambda || self.is_analytic,
            Rules::Standard => true,
        }
    }

    /// The conversions of `CAST`, of comparisons and of arguments.
    pub(super) fn conversions(self) -> Conversions {
        Conversions {
            iso_timestamps: !self.is_version_1(),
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
