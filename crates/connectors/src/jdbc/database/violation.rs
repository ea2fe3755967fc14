//! [`Violation`]: why a database rejected a write, from the error of its driver.

/// The causes of a rejected write that the sink retries or explains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Violation {
    /// No unique index matches the key of an upsert.
    NoUniqueKey,
    /// A MySQL subquery returned several rows, which is how the sink's comparison of keys fails a statement.
    Cardinality,
    ForeignKey,
    /// MySQL only: the table does not exist.
    NoTable,
    /// Another row has the same values in a unique index.
    Duplicate,
    /// A value is invalid, too long or missing.
    Value,
}

impl Violation {
    pub(super) fn of_postgres(error: &tokio_postgres::Error) -> Option<Self> {
        match error.code()?.code() {
            "42P10" => Some(Self::NoUniqueKey),
            "23502" => Some(Self::Value),
            "23503" => Some(Self::ForeignKey),
            "23505" => Some(Self::Duplicate),
            state => state.starts_with("22").then_some(Self::Value),
        }
    }

    pub(super) fn of_mysql(error: &mysql_async::Error) -> Option<Self> {
        let mysql_async::Error::Server(error) = error else { return None };
        match error.code {
            1242 => Some(Self::Cardinality),
            1216 | 1217 | 1451 | 1452 => Some(Self::ForeignKey),
            1146 => Some(Self::NoTable),
            1062 => Some(Self::Duplicate),
            1048 | 1265 | 1364..=1367 => Some(Self::Value),
            _ => error.state.starts_with("22").then_some(Self::Value),
        }
    }

    /// Reads SQLite's own message: it has no specific code for a missing index or for `ON DELETE RESTRICT`.
    pub(super) fn of_sqlite(error: &rusqlite::Error) -> Option<Self> {
        let message = error.to_string();
        let prefixes = [
            ("ON CONFLICT clause does not match", Self::NoUniqueKey),
            ("FOREIGN KEY constraint", Self::ForeignKey),
            ("UNIQUE constraint", Self::Duplicate),
            ("NOT NULL constraint", Self::Value),
        ];
        prefixes.into_iter().find(|(prefix, _)| message.starts_with(prefix)).map(|(_, violation)| violation)
    }
}

#[cfg(test)]
mod tests {
    use mysql_async::{Error, ServerError};

    use super::*;

    #[test]
    fn a_value_in_the_message_does_not_change_the_violation() {
        let message = "Duplicate entry '(error 1452, SQLSTATE 23503' for key 'v'".to_owned();
        let error = Error::Server(ServerError { code: 1062, message, state: "23000".to_owned() });
        assert_eq!(Violation::of_mysql(&error), Some(Violation::Duplicate));
    }
}
