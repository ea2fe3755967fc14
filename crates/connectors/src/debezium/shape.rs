//! [`Shape`]: the schemas of a table's records, and the events that a change of a row makes.

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::config::Config;
use ottla_connect_api::data::{Data, Header, Record, Schema, Type, Value};

use super::mapping::{Mapping, SourceType};
use super::names::TableId;
use super::schemas::{field, optional, structure};
use super::settings::{Common, emits_truncates, is_outbox};
use super::transactions;
use crate::selection::try_filter;
use crate::warnings;

/// The header of a delete event whose row has got another key.
const NEW_KEY: &str = "__debezium.newkey";
/// The header of the create event that follows it.
const OLD_KEY: &str = "__debezium.oldkey";

/// A column with the schema of its values.
#[derive(Debug, Clone)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) schema: Schema,
    pub(crate) origin: SourceType,
}

/// The values of a row, one for each column of the table.
pub(crate) type Row = Vec<Value>;

/// What has happened to a row, or to all.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Change {
    /// A snapshot has read the row.
    Read(Row),
    Create(Row),
    /// The old row is known if the database logs it.
    Update(Option<Row>, Row),
    Delete(Row),
    /// The table was emptied.
    Truncate,
}

/// `op`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Read,
    Create,
    Update,
    Delete,
    Truncate,
}

impl Operation {
    pub(crate) fn code(self) -> &'static str {
        match self {
            Self::Read => "r",
            Self::Create => "c",
            Self::Update => "u",
            Self::Delete => "d",
            Self::Truncate => "t",
        }
    }
}

/// An event that becomes a record.
#[derive(Debug, Clone, PartialEq)]
struct Event {
    operation: Operation,
    key: Data,
    before: Value,
    after: Value,
    headers: Vec<Header>,
}

/// A column in the field `before` or `after`.
#[derive(Debug)]
struct Shown {
    /// Its place in a row.
    place: usize,
    mapping: Option<Mapping>,
    is_text: bool,
}

/// The schemas of a table's records, and the events that a change of a row makes.
#[derive(Debug)]
pub(crate) struct Shape {
    /// The name of the table.
    pub(crate) table: String,
    topic: String,
    /// The schema of keys, and the places of their columns. Tables may have none.
    key: Option<(Arc<Schema>, Vec<usize>)>,
    shown: Vec<Shown>,
    /// Whether records have all columns as they are.
    is_plain: bool,
    /// Whether the initial snapshot reads all rows of the table.
    is_in_snapshot: bool,
    /// The names of the columns.
    columns: Vec<String>,
    envelope: Arc<Schema>,
}

impl Shape {
    /// The shape of a table with its columns, the names in its primary key, and the schema of `source`.
    pub(crate) fn new(
        common: &Common,
        id: &TableId,
        columns: &[Column],
        primary_key: &[String],
        source: &Arc<Schema>,
    ) -> Result<Self, DataError> {
        let names = &common.names;
        let topic = names.topic(id);
        let of_key = |place: &usize| {
            let column = columns.get(*place)?;
            Some(field(&names.field(&column.name), column.schema.clone()))
        };
        let mut places = common.keys.places(id, columns.iter().map(|column| column.name.as_str()))?;
        if places.is_empty() {
            let place = |name: &String| columns.iter().position(|column| column.name == *name);
            places = primary_key.iter().filter_map(place).collect();
            if let Some(column) = primary_key.iter().find(|name| place(name).is_none()) {
                // Different rows would share a partial key.
                if !places.is_empty() {
                    return Err(DataError::new(format!(
                        "key column {column} of table {id} is not in the log or has an unsupported type. \
                         Set include.unknown.datatypes=true, or set message.key.columns to columns that identify a row"
                    )));
                }
                warnings::KEY_OMITTED.report_and_log(&format!("{id}.{column}"));
            }
        }
        let key = (!places.is_empty()).then(|| {
            let fields = places.iter().filter_map(of_key).collect();
            let schema = Schema::new(Type::Struct(fields)).named(names.schema(&format!("{topic}.Key")));
            (Arc::new(schema), places)
        });
        let (mut shown, mut fields) = (Vec::new(), Vec::new());
        for (place, column) in
            try_filter(columns.iter().enumerate(), |(_, column)| common.columns.has(id, &column.name))?
        {
            let mapping = common.mappings.of(id, &column.name, &column.origin)?;
            let mut schema = column.schema.clone();
            if let Some(mapping) = mapping {
                mapping.note(&mut schema, &column.name, &column.origin);
            }
            fields.push(field(&names.field(&column.name), schema));
            shown.push(Shown { place, mapping, is_text: column.origin.is_text });
        }
        let row = Schema::new(Type::Struct(fields)).named(names.schema(&format!("{topic}.Value"))).optional();
        let row = Arc::new(row);
        let envelope = vec![
            field("before", Arc::clone(&row)),
            field("after", row),
            field("source", Arc::clone(source)),
            field("transaction", transactions::block_schema()),
            field("op", Schema::new(Type::String)),
            field("ts_ms", optional(Type::Int64)),
            field("ts_us", optional(Type::Int64)),
            field("ts_ns", optional(Type::Int64)),
        ];
        let envelope = structure(&names.schema(&format!("{topic}.Envelope")), 2, envelope);
        Ok(Self {
            table: id.to_string(),
            topic,
            key,
            is_in_snapshot: common.snapshots_all_rows(id)?,
            is_plain: shown.len() == columns.len() && shown.iter().all(|shown| shown.mapping.is_none()),
            shown,
            columns: columns.iter().map(|column| column.name.clone()).collect(),
            envelope: Arc::new(envelope),
        })
    }

    /// The columns in the key of a record.
    pub(crate) fn key_columns(&self) -> impl Iterator<Item = &str> {
        let places = self.key.iter().flat_map(|(_, places)| places);
        places.filter_map(|place| self.columns.get(*place)).map(String::as_str)
    }

    /// Whether the key or the value of a record has a column.
    pub(crate) fn uses(&self, column: &str) -> bool {
        let mut shown = self.shown.iter().filter_map(|shown| self.columns.get(shown.place));
        shown.any(|name| name == column) || self.key_columns().any(|name| name == column)
    }

    /// A text with the values of some columns, which is the same for equal ones.
    pub(crate) fn values_of(&self, row: &Row, columns: &[String]) -> String {
        let place = |name: &String| self.columns.iter().position(|column| column == name);
        let values: Vec<Option<&Value>> = columns.iter().map(|name| row.get(place(name)?)).collect();
        format!("{values:?}")
    }

    /// Whether the initial snapshot reads all rows of the table.
    pub(crate) fn is_in_snapshot(&self) -> bool {
        self.is_in_snapshot
    }

    /// Whether a change is an update that has no event, because it leaves all columns of the records as they were.
    pub(crate) fn skips_unchanged(&self, common: &Common, change: &Change) -> bool {
        let (true, Change::Update(Some(before), after)) = (common.skips_unchanged, change) else { return false };
        self.key(before) == self.key(after) && self.value(before.clone()) == self.value(after.clone())
    }

    /// The part of a change that a later initial snapshot does not reveal.
    pub(crate) fn missed_by_snapshot(&self, change: Change) -> Option<Change> {
        match change {
            _ if !self.is_in_snapshot => Some(change),
            Change::Delete(_) | Change::Truncate => Some(change),
            Change::Update(Some(before), after) if self.key(&before) != self.key(&after) => {
                Some(Change::Delete(before))
            }
            _ => None,
        }
    }

    fn key(&self, row: &Row) -> Data {
        let Some((schema, places)) = &self.key else { return Data::NULL };
        let values = places.iter().map(|place| row.get(*place).cloned().unwrap_or(Value::Null)).collect();
        Data { schema: Some(Arc::clone(schema)), value: Value::Struct(values) }
    }

    fn value(&self, mut row: Row) -> Value {
        if self.is_plain {
            return Value::Struct(row);
        }
        // Each column is shown once.
        let value = |shown: &Shown| {
            let value = row.get_mut(shown.place).map_or(Value::Null, |value| std::mem::replace(value, Value::Null));
            match shown.mapping {
                Some(mapping) => mapping.apply(value, shown.is_text),
                None => value,
            }
        };
        Value::Struct(self.shown.iter().map(value).collect())
    }

    /// The records of a change at a time. `fields` makes the fields `source` and `transaction` of each event.
    pub(crate) fn records(
        &self,
        common: &Common,
        change: Change,
        now_ms: i64,
        mut fields: impl FnMut() -> (Value, Value),
    ) -> Vec<Record> {
        let mut records = Vec::with_capacity(1);
        for event in self.events(change).into_iter().flatten() {
            if common.skips(event.operation) {
                continue;
            }
            let is_delete = event.operation == Operation::Delete;
            let record = self.record(event, fields(), now_ms, &common.headers);
            let tombstone = (is_delete && common.has_tombstones).then(|| tombstone(&record));
            records.push(record);
            records.extend(tombstone);
        }
        records
    }

    /// The events of a change. A row with another key is deleted and created.
    fn events(&self, change: Change) -> [Option<Event>; 2] {
        let event = |operation, key, before: Option<Row>, after: Option<Row>| {
            let value = |row: Option<Row>| row.map_or(Value::Null, |row| self.value(row));
            Event { operation, key, before: value(before), after: value(after), headers: Vec::new() }
        };
        match change {
            Change::Read(row) => [Some(event(Operation::Read, self.key(&row), None, Some(row))), None],
            Change::Create(row) => [Some(event(Operation::Create, self.key(&row), None, Some(row))), None],
            Change::Delete(row) => [Some(event(Operation::Delete, self.key(&row), Some(row), None)), None],
            Change::Truncate => [Some(event(Operation::Truncate, Data::NULL, None, None)), None],
            Change::Update(before, after) => {
                let (old, new) = (before.as_ref().map(|row| self.key(row)), self.key(&after));
                match old {
                    Some(old) if old != new => {
                        let mut deleted = event(Operation::Delete, old.clone(), before, None);
                        deleted.headers.push((NEW_KEY.to_owned(), new.clone()));
                        let mut created = event(Operation::Create, new, None, Some(after));
                        created.headers.push((OLD_KEY.to_owned(), old));
                        [Some(deleted), Some(created)]
                    }
                    _ => [Some(event(Operation::Update, new, before, Some(after))), None],
                }
            }
        }
    }

    /// The record of an event. `context` are the headers of all records.
    fn record(&self, event: Event, (source, transaction): (Value, Value), now_ms: i64, context: &[Header]) -> Record {
        let value = vec![
            event.before,
            event.after,
            source,
            transaction,
            Value::String(event.operation.code().to_owned()),
            Value::Int64(now_ms),
            Value::Int64(now_ms.saturating_mul(1_000)),
            Value::Int64(now_ms.saturating_mul(1_000_000)),
        ];
        let headers = event.headers.into_iter().chain(context.iter().cloned()).collect();
        Record {
            topic: self.topic.clone(),
            partition: None,
            key: event.key,
            value: Data { schema: Some(Arc::clone(&self.envelope)), value: Value::Struct(value) },
            timestamp_ms: None,
            headers,
        }
    }
}

/// Recognizes the events and tombstones of tables with a key. It recognizes none if their topics can get truncate
/// events, which have no key. `None` for an outbox, whose records are messages and not rows.
pub(crate) fn row_changes(config: &Config) -> Option<fn(&Record) -> bool> {
    // Only a table's topic has tombstones, and only its values begin with the field `before`.
    let is_row_change: fn(&Record) -> bool = |record| {
        let is_envelope = |schema: &Arc<Schema>| schema.fields().first().is_some_and(|field| field.name == "before");
        record.key.value != Value::Null && record.value.schema.as_ref().is_none_or(is_envelope)
    };
    (!is_outbox(config)).then_some(if emits_truncates(config) { |_| false } else { is_row_change })
}

/// The record that lets a compacted topic forget a deleted row.
fn tombstone(deleted: &Record) -> Record {
    Record { value: Data::NULL, ..deleted.clone() }
}

#[cfg(test)]
mod tests;
