//! Time in SQL: literals, zones, and the patterns of Java's `DateTimeFormatter`.
//!
//! A timestamp is milliseconds since the Unix epoch, a date is days since then, a time is milliseconds of the day.
//!
//! ```text
//! '2020-05-26T23:59'  ── literal ──▶ timestamp      CAST, comparisons with ROWTIME and with time columns
//! 'dd/MM/yy' ── pattern ─┬─ print                   FORMAT_DATE and the like
//!                        └─ parse ── resolve        PARSE_DATE and the like, the property TIMESTAMP_FORMAT
//! ```

mod fields;
mod informal;
mod interval;
mod iso;
mod literal;
mod micros;
mod named;
mod names;
mod parse;
mod part;
mod pattern;
mod print;
mod span;
mod template;
#[cfg(test)]
mod tests;
mod zone;

use ottla_protocol::calendar;

pub(crate) use calendar::{DAY_MS, Day};
pub(crate) use informal::{date_numbers, time_of_day};
pub(crate) use interval::Interval;
pub(crate) use iso::{iso_date, iso_micros, iso_timestamp};
pub use literal::{format_date, format_time, format_timestamp, parse_date, parse_time, parse_timestamp};
pub(crate) use micros::{
    DAY_MICROS, checked_timestamp, exact_time, format_micros, microseconds, parse_local, postgres_clock,
    postgres_timestamp,
};
pub(crate) use named::NamedDate;
pub(crate) use part::Part;
pub use pattern::Pattern;
pub use print::Moment;
pub(crate) use span::{Span, is_microsecond};
pub(crate) use template::Template;
pub use zone::Zone;

/// Why a text is no time, a pattern is none, or a time cannot be printed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TimeError(pub String);

impl TimeError {
    /// An error with its cause in a sentence.
    pub(crate) fn new(cause: impl Into<String>) -> Self {
        Self(cause.into())
    }

    pub(crate) fn out_of_range() -> Self {
        Self::new("The date, time or interval is out of range")
    }
}
