//! The field `source` of records: where a change comes from.

use std::sync::Arc;

use ottla_connect_api::data::{Field, Schema, Type, Value};

use super::schemas::{enumeration, field, optional, versioned};

/// The version of Debezium whose records these are.
const VERSION: &str = "3.7.1.Final";
/// Most fields of a source.
const MAX_FIELDS: usize = 17;
/// The values of `snapshot`.
const MARKERS: [&str; 7] =
    ["true", "first", "first_in_data_collection", "last_in_data_collection", "last", "false", "incremental"];

/// The place of a record in a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Marker {
    Within,
    First,
    FirstInTable,
    LastInTable,
    Last,
    /// The snapshot reads tables beside the stream.
    Incremental,
}

impl Marker {
    /// The marker of a row by its place in its table and in the snapshot.
    pub(crate) fn of(is_first: bool, is_first_table: bool, is_last: bool, is_last_table: bool) -> Self {
        match (is_first, is_last) {
            (_, true) if is_last_table => Self::Last,
            (true, _) if is_first_table => Self::First,
            (_, true) => Self::LastInTable,
            (true, _) => Self::FirstInTable,
            _ => Self::Within,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Within => "true",
            Self::First => "first",
            Self::FirstInTable => "first_in_data_collection",
            Self::LastInTable => "last_in_data_collection",
            Self::Last => "last",
            Self::Incremental => "incremental",
        }
    }
}

/// What the sources of all connectors have.
#[derive(Debug, Clone)]
pub(crate) struct Source<'s> {
    /// The name of the connector, such as `postgresql`.
    pub(crate) connector: &'s str,
    /// `topic.prefix`.
    pub(crate) server: &'s str,
    pub(crate) database: &'s str,
    /// The time of the change in microseconds since the Unix epoch.
    pub(crate) time_us: i64,
    /// The place in a snapshot, if the record is from one.
    pub(crate) snapshot: Option<Marker>,
    /// Positions by which records can be put in order.
    pub(crate) sequence: Option<String>,
}

/// The schema of `source` with the fields that a connector adds.
pub(crate) fn source_schema(name: &str, own: Vec<Field>) -> Arc<Schema> {
    let text = || Schema::new(Type::String);
    let snapshot = Schema { default: Some(Value::String("false".to_owned())), ..enumeration(&MARKERS).optional() };
    let mut fields = vec![
        field("version", text()),
        field("connector", text()),
        field("name", text()),
        field("ts_ms", Schema::new(Type::Int64)),
        field("snapshot", snapshot),
        field("db", text()),
        field("sequence", optional(Type::String)),
        field("ts_us", optional(Type::Int64)),
        field("ts_ns", optional(Type::Int64)),
    ];
    fields.extend(own);
    Arc::new(versioned(Type::Struct(fields), name, 1))
}

impl Source<'_> {
    /// The value of [`source_schema`] with the values that the connector adds.
    pub(crate) fn value(self, own: impl IntoIterator<Item = Value>) -> Value {
        let text = |text: &str| Value::String(text.to_owned());
        let mut values = Vec::with_capacity(MAX_FIELDS);
        values.extend([
            text(VERSION),
            text(self.connector),
            text(self.server),
            Value::Int64(self.time_us.div_euclid(1_000)),
            text(self.snapshot.map_or("false", Marker::name)),
            text(self.database),
            self.sequence.map_or(Value::Null, Value::String),
            Value::Int64(self.time_us),
            Value::Int64(self.time_us.saturating_mul(1_000)),
        ]);
        values.extend(own);
        Value::Struct(values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markers_tell_the_ends_of_tables_and_of_the_snapshot() {
        // As Debezium marks them: the end of the snapshot matters more than its start.
        let cases = [
            ((true, true, true, true), Marker::Last),
            ((true, true, true, false), Marker::First),
            ((true, false, true, false), Marker::LastInTable),
            ((true, false, false, true), Marker::FirstInTable),
            ((false, true, false, true), Marker::Within),
        ];
        for ((first, first_table, last, last_table), marker) in cases {
            assert_eq!(Marker::of(first, first_table, last, last_table), marker);
        }
    }
}
