//! [`Position`]: how far a table is read, as Confluent's connector stores it.
//!
//! ```text
//!   {"protocol":"1","table":"public.orders"} ──> {"incrementing":42,"timestamp":1782000000123,"timestamp_nanos":123456000}
//! ```

use ottla_connect_api::connector::SourceKey;
use ottla_schemas::json::Json;

use super::super::table::TableName;
use super::super::value::SECOND_US;

const NUMBER: &str = "incrementing";
const TIMESTAMP: &str = "timestamp";
const NANOS: &str = "timestamp_nanos";
/// Says that the time is a moment. Java has the time that the server shows, as if it were in UTC.
const CLOCK: &str = "clock";
const MOMENT: &str = "utc";

/// How far a table is read, as Confluent's connector stores it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Position {
    /// The greatest number. `None` precedes all numbers.
    pub(super) number: Option<i64>,
    /// The time of the last change, in microseconds since 1970. `None` precedes all times.
    pub(super) timestamp: Option<i64>,
}

impl Position {
    /// Reads a stored position.
    pub(super) fn read(stored: &SourceKey) -> Self {
        let number = |name: &str| match stored.get(name) {
            Some(Json::Number(number)) => number.as_i64(),
            _ => None,
        };
        let timestamp = number(TIMESTAMP).map(|ms| match number(NANOS) {
            // The nanoseconds are those of the whole second.
            Some(nanos) => {
                // The second of PostgreSQL's `-infinity` begins before the least 64-bit value.
                let us = i128::from(ms.div_euclid(1_000)) * i128::from(SECOND_US) + i128::from(nanos / 1_000);
                i64::try_from(us).unwrap_or(if us < 0 { i64::MIN } else { i64::MAX })
            }
            None => ms.saturating_mul(1_000),
        });
        Self { number: number(NUMBER), timestamp }
    }

    /// Whether a stored position may be of Java.
    pub(super) fn is_foreign(stored: &SourceKey) -> bool {
        stored.get(CLOCK).and_then(Json::as_str) != Some(MOMENT)
    }

    pub(super) fn stored(self) -> SourceKey {
        let mut stored = SourceKey::new();
        let mut put = |name: &str, value: i64| drop(stored.insert(name.to_owned(), Json::Number(value.into())));
        if let Some(number) = self.number {
            put(NUMBER, number);
        }
        if let Some(us) = self.timestamp {
            put(TIMESTAMP, us.div_euclid(1_000));
            put(NANOS, us.rem_euclid(SECOND_US) * 1_000);
            stored.insert(CLOCK.to_owned(), Json::String(MOMENT.to_owned()));
        }
        stored
    }
}

fn key(members: &[(&str, &str)]) -> SourceKey {
    members.iter().map(|(name, value)| ((*name).to_owned(), Json::String((*value).to_owned()))).collect()
}

/// The partition of a query.
pub(super) fn of_query() -> SourceKey {
    key(&[("query", "query")])
}

/// The partition of a table.
pub(super) fn of_table(table: &TableName) -> SourceKey {
    key(&[("protocol", "1"), ("table", &table.to_string())])
}

/// The partition of a table under the name that some versions of Confluent's connector have given it, with the drivers
/// of PostgreSQL from 42.7.5 on.
pub(super) fn of_table_in(database: &str, table: &TableName) -> SourceKey {
    key(&[("protocol", "1"), ("table", &format!("{database}.{table}"))])
}

/// The partition of a table that earlier versions of Confluent's connector have stored, and that all store in the mode
/// `bulk`.
pub(super) fn of_table_alone(table: &TableName) -> SourceKey {
    key(&[("table", &table.name)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_stored_as_java_stores_a_timestamp() {
        let position = Position { number: Some(42), timestamp: Some(1_782_000_000_123_456) };
        let stored = position.stored();
        let number = |name: &str| stored[name].to_string();
        assert_eq!(
            (number(NUMBER), number(TIMESTAMP), number(NANOS)),
            ("42".into(), "1782000000123".into(), "123456000".into())
        );
        assert_eq!(Position::read(&stored), position);
        assert!(!Position::is_foreign(&stored) && Position::is_foreign(&SourceKey::new()));
        assert_eq!(Position::read(&SourceKey::new()), Position::default());
        for before in [-1, i64::MIN].map(|us| Position { number: None, timestamp: Some(us) }) {
            assert_eq!(Position::read(&before.stored()), before);
        }
        assert_eq!(of_table(&TableName::parse("public.a"))["table"], Json::String("public.a".to_owned()));
    }
}
