//! Conversions of standard SQL, where ksqlDB wraps around, guesses or refuses.

use super::cast::{self, Conversion};
use super::{decimal, standard_conversion};
use crate::functions::FunctionError;
use crate::time::{iso_date, iso_timestamp};
use crate::types::SqlType;
use crate::value::Value;

/// How conversions differ from ksqlDB's, which are the default.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Conversions {
    /// Every ISO 8601 timestamp is accepted.
    pub(super) iso_timestamps: bool,
    /// The text of a timestamp converts to its date, regardless of its offset.
    pub(super) dates_with_time: bool,
    /// `'1'` is true, and an unknown word is an error instead of false.
    pub(super) standard_booleans: bool,
    /// The conversions are those of PostgreSQL, whatever the other fields say.
    pub(super) is_postgres: bool,
    /// A fraction is rounded to an integer instead of truncated.
    pub(super) rounds: bool,
}

impl Conversions {
    pub(super) const CHECKED: Self = Self {
        iso_timestamps: true,
        dates_with_time: false,
        standard_booleans: true,
        is_postgres: false,
        rounds: false,
    };

    pub(super) fn between(self, from: &SqlType, to: &SqlType) -> Option<Conversion> {
        use SqlType::{Bigint, Boolean, Date, Integer, String, Timestamp};
        if self.is_postgres {
            return standard_conversion(from, to);
        }
        let convert = cast::conversion(from, to)?;
        Some(match (from, to) {
            (String, Timestamp) if self.iso_timestamps => {
                parsing(convert, |text| iso_timestamp(text).map(|(ms, _)| Ok(Value::Timestamp(ms))))
            }
            (String, Date) if self.dates_with_time => parsing(convert, |text| {
                iso_timestamp(text)?;
                iso_date(text.get(.."2000-01-01".len())?).map(|day| Ok(Value::Date(day)))
            }),
            (String, Boolean) if self.standard_booleans => parsing(convert, |text| Some(boolean(text))),
            (_, Integer | Bigint) if from.is_number() && from != to => {
                cast::integer(from.clone(), to.clone(), self.rounds)
            }
            _ => convert,
        })
    }
}

/// Converts the strings for which `parse` has a result, and passes other values to `otherwise`.
fn parsing(otherwise: Conversion, parse: fn(&str) -> Option<Result<Value, FunctionError>>) -> Conversion {
    Box::new(move |value| {
        let parsed = if let Value::String(text) = value { parse(cast::trimmed(text)) } else { None };
        parsed.unwrap_or_else(|| otherwise(value))
    })
}

fn boolean(text: &str) -> Result<Value, FunctionError> {
    match text {
        _ if text == "1" || cast::is_short_for(text, true) => Ok(Value::Boolean(true)),
        _ if text == "0" || cast::is_short_for(text, false) => Ok(Value::Boolean(false)),
        _ => Err(FunctionError(format!("\"{text}\" is not a valid BOOLEAN"))),
    }
}

/// The type that holds the numbers of all types; `None` unless all are numeric.
pub(super) fn common_number(types: &[&SqlType]) -> Option<SqlType> {
    types.iter().try_fold((*types.first()?).clone(), |common, next| match (&common, *next) {
        _ if !next.is_number() => None,
        _ if common == **next => Some(common.clone()),
        (SqlType::Double, _) | (_, SqlType::Double) => Some(SqlType::Double),
        (SqlType::Decimal { .. }, _) | (_, SqlType::Decimal { .. }) => decimal::widened(&common, next),
        _ => Some(SqlType::Bigint),
    })
}
