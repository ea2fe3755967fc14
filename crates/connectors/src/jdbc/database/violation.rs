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
    /// A probe has found a row other than the one with exactly the record's key.
    OtherKey,
}

/// What a violation concerns. It is read only from parts of an error that contain no values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Subject {
    Columns(Vec<String>),
    /// A column of MySQL without a default that a statement, possibly that of a trigger, does not set.
    Unset(String),
    /// A unique index of MySQL.
    Index(String),
    /// A CHECK constraint of MySQL.
    Check(String),
    /// The schema, the table, and the column or the constraint in PostgreSQL. One of the last two may be empty.
    Postgres([String; 4]),
}

impl Subject {
    pub(super) fn of_postgres(error: &tokio_postgres::Error) -> Option<Self> {
        let error = error.as_db_error().filter(|error| error.code().code().starts_with("23"))?;
        let names = [error.schema()?, error.table()?, error.column().unwrap_or(""), error.constraint().unwrap_or("")];
        Some(Self::Postgres(names.map(str::to_owned)))
    }

    pub(super) fn of_mysql(error: &mysql_async::Error) -> Option<Self> {
        let mysql_async::Error::Server(error) = error else { return None };
        // A duplicate value precedes the name.
        let last = || error.message.rsplit('\'').nth(1);
        Some(match error.code {
            1048 | 1264 | 1406 => Self::Columns(vec![last()?.to_owned()]),
            1364 => Self::Unset(error.message.split('\'').nth(1)?.to_owned()),
            // MySQL 8 qualifies the index with its table.
            1062 => Self::Index(last()?.rsplit('.').next()?.to_owned()),
            1452 => {
                let (columns, _) = error.message.split_once("FOREIGN KEY (")?.1.split_once(") REFERENCES")?;
                Self::Columns(columns.split(", ").map(|name| name.trim_matches('`').to_owned()).collect())
            }
            3819 => Self::Check(last()?.to_owned()),
            // MariaDB qualifies the constraint of a column with its table.
            4025 => Self::Check(error.message.split('`').nth(1)?.rsplit('.').next()?.to_owned()),
            _ => return None,
        })
    }

    /// Reads a message such as `UNIQUE constraint failed: t.a, t.b`.
    pub(super) fn of_sqlite(error: &rusqlite::Error) -> Option<Self> {
        Violation::of_sqlite(error).filter(|violation| matches!(violation, Violation::Duplicate | Violation::Value))?;
        let message = error.to_string();
        let columns = message.split_once(": ")?.1.split(", ").map(|name| Some(name.split_once('.')?.1.to_owned()));
        columns.collect::<Option<_>>().map(Self::Columns)
    }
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
        // The message of a trigger's RAISE can contain values.
        if error
            .sqlite_error()
            .is_some_and(|error| error.extended_code.get() == rusqlite::ffi::SQLITE_CONSTRAINT_TRIGGER)
        {
            return (message == "FOREIGN KEY constraint failed").then_some(Self::ForeignKey);
        }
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
        assert_eq!(Subject::of_mysql(&error), Some(Subject::Index("v".to_owned())));
    }
}
