//! [`EventRouter`]: sends the rows of an outbox table to the topics that they name.

use std::sync::Arc;

use super::super::fields::{given, is_null, or_default};
use super::super::regex_router::RegexRouter;
use super::envelope::Envelope;
use super::payload::{Untyped, expand};
use crate::config::{Config, ConfigKey, ConfigType, Importance, InvalidConfig, Valid};
use crate::data::{Data, Field, Record, Schema, Type, Value, java_text};
use crate::{DataError, Transformation};

const ID: ConfigKey = ConfigKey {
    name: "table.field.event.id",
    kind: ConfigType::String,
    default: Some("id"),
    valid: Valid::NotEmpty,
    importance: Importance::Low,
    doc: "The column that contains the event ID, which is written to the id header.",
};
const KEY: ConfigKey = ConfigKey {
    name: "table.field.event.key",
    default: Some("aggregateid"),
    doc: "The column that contains the record key.",
    ..ID
};
const PAYLOAD: ConfigKey = ConfigKey {
    name: "table.field.event.payload",
    default: Some("payload"),
    doc: "The column that contains the record value.",
    ..ID
};
const TIMESTAMP: ConfigKey = ConfigKey {
    name: "table.field.event.timestamp",
    default: Some(""),
    valid: Valid::Any,
    doc: "The column that contains the record timestamp. Defaults to the time at which the event was read.",
    ..ID
};
const VERSION: ConfigKey = ConfigKey {
    name: "table.field.event.schema.version",
    doc: "The column that contains the version of the value schema.",
    ..TIMESTAMP
};
const ADDITIONAL: ConfigKey = ConfigKey {
    name: "table.fields.additional.placement",
    kind: ConfigType::List,
    doc: "Additional columns, as column:header, column:envelope:alias or column:partition.",
    ..TIMESTAMP
};
const MISSING: ConfigKey = ConfigKey {
    name: "table.field.additional.missing",
    default: Some("error"),
    valid: Valid::OneOf(&["error", "ignore"]),
    doc: "Whether a missing additional column is an error.",
    ..ID
};
const ROUTE: ConfigKey = ConfigKey {
    name: "route.by.field",
    default: Some("aggregatetype"),
    importance: Importance::High,
    doc: "The column whose value becomes part of the topic name.",
    ..ID
};
const REGEX: ConfigKey = ConfigKey {
    name: "route.topic.regex",
    default: Some("(?<routedByValue>.*)"),
    valid: Valid::Regex,
    doc: "The regular expression that the value of the routing column must match.",
    ..ID
};
const REPLACEMENT: ConfigKey = ConfigKey {
    name: "route.topic.replacement",
    default: Some("outbox.event.${routedByValue}"),
    importance: Importance::High,
    doc: "The topic name. ${routedByValue} is replaced with the value of the routing column.",
    ..ID
};
const TOMBSTONE: ConfigKey = ConfigKey {
    name: "route.tombstone.on.empty.payload",
    kind: ConfigType::Boolean,
    default: Some("false"),
    valid: Valid::Any,
    doc: "Whether an event without a payload becomes a tombstone.",
    ..ID
};
const EXPAND: ConfigKey = ConfigKey {
    name: "table.expand.json.payload",
    doc: "Whether a payload that contains a JSON object is expanded into a struct.",
    ..TOMBSTONE
};
const NULLS: ConfigKey = ConfigKey {
    name: "table.json.payload.null.behavior",
    default: Some("ignore"),
    valid: Valid::OneOf(&["ignore", "optional_bytes"]),
    doc: "Whether an expanded payload includes null fields.",
    ..ID
};
const EMPTY_ARRAYS: ConfigKey = ConfigKey {
    name: "table.json.payload.empty.array.behavior",
    valid: Valid::OneOf(&["ignore", "optional_string"]),
    doc: "Whether an expanded payload includes empty arrays.",
    ..NULLS
};
const INVALID: ConfigKey = ConfigKey {
    name: "table.op.invalid.behavior",
    default: Some("warn"),
    valid: Valid::OneOf(&["warn", "error", "fatal"]),
    doc: "Whether a row update causes an error (fatal) or is skipped.",
    ..ID
};

pub(in super::super) const PROPERTIES: &[ConfigKey] = &[
    ID,
    KEY,
    PAYLOAD,
    TIMESTAMP,
    VERSION,
    ADDITIONAL,
    MISSING,
    ROUTE,
    REGEX,
    REPLACEMENT,
    TOMBSTONE,
    EXPAND,
    NULLS,
    EMPTY_ARRAYS,
    INVALID,
];

/// Where a further column goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Placement {
    Header,
    /// A struct around the payload.
    Envelope,
    Partition,
}

#[derive(Debug)]
struct Additional {
    column: String,
    placement: Placement,
    alias: String,
}

impl Additional {
    fn parse(config: &Config, text: &str) -> Result<Self, InvalidConfig> {
        let mut parts = text.split(':').map(str::trim);
        let (column, placement) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
        let placement = match placement.to_ascii_lowercase().as_str() {
            "header" => Placement::Header,
            "envelope" => Placement::Envelope,
            "partition" => Placement::Partition,
            _ => {
                return Err(config.invalid(&ADDITIONAL, format!("{text} must specify header, envelope or partition")));
            }
        };
        let alias = parts.next().unwrap_or(column);
        Ok(Self { column: column.to_owned(), placement, alias: alias.to_owned() })
    }
}

/// Sends the rows of an outbox table to the topics that they name.
#[derive(Debug)]
pub(in super::super) struct EventRouter {
    id: String,
    key: String,
    payload: String,
    timestamp: Option<String>,
    version: Option<String>,
    additional: Vec<Additional>,
    may_lack: bool,
    route: String,
    router: RegexRouter,
    has_tombstones: bool,
    expanded: Option<Untyped>,
    fails_on_update: bool,
}

/// A row of the outbox table.
#[derive(Debug, Clone, Copy)]
struct Row<'r>(&'r Schema, &'r [Value]);

impl Row<'_> {
    /// A column with its schema.
    fn get(&self, name: &str) -> Option<Data> {
        let (column, value) = self.0.fields().iter().zip(self.1).find(|(column, _)| column.name == name)?;
        Some(Data { schema: Some(Arc::clone(&column.schema)), value: or_default(value.clone(), column, false) })
    }

    fn required(&self, name: &str) -> Result<Data, DataError> {
        self.get(name).ok_or_else(|| DataError::new(format!("The outbox event has no field {name}.")))
    }
}

impl EventRouter {
    pub(in super::super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let regex = [("regex", &REGEX), ("replacement", &REPLACEMENT)];
        let regex = regex.map(|(name, key)| (name.to_owned(), config.get(key).unwrap_or_default().to_owned()));
        let column = |key| given(config, key).map(|column| column.filter(|column| !column.is_empty()));
        let is = |key: &ConfigKey, word: &str| config.string(key).map(|text| text.eq_ignore_ascii_case(word));
        let untyped =
            Untyped { keeps_null: is(&NULLS, "optional_bytes")?, keeps_empty: is(&EMPTY_ARRAYS, "optional_string")? };
        let additional = config.list(&ADDITIONAL)?;
        Ok(Self {
            id: config.string(&ID)?,
            key: config.string(&KEY)?,
            payload: config.string(&PAYLOAD)?,
            timestamp: column(&TIMESTAMP)?,
            version: column(&VERSION)?,
            additional: additional.iter().map(|text| Additional::parse(config, text)).collect::<Result<_, _>>()?,
            may_lack: is(&MISSING, "ignore")?,
            route: config.string(&ROUTE)?,
            router: RegexRouter::new(&Config(regex.into()))
                .map_err(|invalid| config.invalid(&REPLACEMENT, invalid.cause))?,
            has_tombstones: config.boolean(&TOMBSTONE)?,
            expanded: config.boolean(&EXPAND)?.then_some(untyped),
            fails_on_update: is(&INVALID, "fatal")?,
        })
    }

    /// The timestamp of the record in milliseconds.
    fn timestamp_ms(&self, row: Row<'_>, event: &Envelope<'_>) -> Result<Option<i64>, DataError> {
        let read_at = match event.field("ts_ms") {
            Some((_, Value::Int64(ms))) => Some(*ms),
            _ => None,
        };
        let Some(column) = &self.timestamp else { return Ok(read_at) };
        let Data { schema, value } = row.required(column)?;
        let name = schema.as_ref().and_then(|schema| schema.name.as_deref()).unwrap_or_default();
        match (value, name) {
            (Value::Null, _) => Ok(read_at),
            (Value::Int64(ms), "io.debezium.time.Timestamp") => Ok(Some(ms)),
            (Value::Int64(us), "io.debezium.time.MicroTimestamp") => Ok(Some(us / 1_000)),
            (Value::Int64(ns), "io.debezium.time.NanoTimestamp") => Ok(Some(ns / 1_000_000)),
            _ => Err(DataError::new(format!("The field {column} is not a timestamp without a time zone."))),
        }
    }

    /// Puts a struct around the payload if columns are placed there.
    fn wrap(&self, row: Row<'_>, topic: &str, payload: Data) -> Result<Data, DataError> {
        let placed = self.additional.iter().filter(|additional| additional.placement == Placement::Envelope);
        let placed: Vec<&Additional> = placed.collect();
        if placed.is_empty() {
            return Ok(payload);
        }
        let mut fields = vec![("payload".to_owned(), payload)];
        for additional in placed {
            match row.get(&additional.column) {
                Some(data) => fields.push((additional.alias.clone(), data)),
                None if self.may_lack => {}
                None => drop(row.required(&additional.column)?),
            }
        }
        let version = match self.version.as_ref().map(|column| row.required(column)).transpose()? {
            Some(Data { value: Value::Int32(version), .. }) => Some(version),
            _ => None,
        };
        let name = match row.0.name.as_deref().unwrap_or_default().rsplit_once('.') {
            Some((before, last)) => format!("{before}.{topic}.{last}"),
            None => topic.to_owned(),
        };
        let none = || Arc::new(Schema::new(Type::String).optional());
        let (fields, values): (Vec<Field>, Vec<Value>) = fields
            .into_iter()
            .map(|(name, data)| (Field { name, schema: data.schema.unwrap_or_else(none) }, data.value))
            .unzip();
        let schema = Schema { version, ..Schema::new(Type::Struct(fields)).named(name) };
        Ok(Data { schema: Some(Arc::new(schema)), value: Value::Struct(values) })
    }
}

impl Transformation for EventRouter {
    fn apply(&mut self, mut record: Record, offset: Option<i64>) -> Result<Option<Record>, DataError> {
        if is_null(&record.value.value) {
            return Ok(None);
        }
        let value = std::mem::replace(&mut record.value, Data::NULL);
        let Some(event) = Envelope::of(&value) else {
            record.value = value;
            return Ok(Some(record));
        };
        let row = match (event.operation(), event.row("after")) {
            ("u", _) if self.fails_on_update => {
                return Err(DataError::new(
                    "A row of the outbox table was updated, and table.op.invalid.behavior is fatal.",
                ));
            }
            ("c" | "r", Some((schema, values))) => Row(schema, values),
            // Rows of the table are deleted once they were read.
            _ => return Ok(None),
        };
        let mut payload = row.required(&self.payload)?;
        record.timestamp_ms = self.timestamp_ms(row, &event)?;
        record.headers.push(("id".to_owned(), row.required(&self.id)?));
        let is_empty =
            java_text(payload.schema.as_deref(), &payload.value).trim().is_empty() || is_null(&payload.value);
        if let (Some(untyped), Value::String(text)) = (self.expanded, &payload.value)
            && let Some(expanded) = expand(&self.payload, text, untyped)
        {
            payload = expanded;
        }
        for additional in self.additional.iter().filter(|additional| additional.placement != Placement::Envelope) {
            match (row.get(&additional.column), additional.placement) {
                (None, _) if self.may_lack => {}
                (Some(Data { value: Value::Int32(partition), .. }), Placement::Partition) => {
                    record.partition = Some(partition);
                }
                (Some(data), Placement::Header) => record.headers.push((additional.alias.clone(), data)),
                _ => return Err(DataError::new(format!("The field {} cannot be placed.", additional.column))),
            }
        }
        record.topic = match row.required(&self.route)?.value {
            Value::String(topic) => topic,
            _ => return Err(DataError::new(format!("The field {} is not a string.", self.route))),
        };
        // Without its key, an event could overtake an earlier one.
        record.key = row.required(&self.key)?;
        record.value =
            if is_empty && self.has_tombstones { Data::NULL } else { self.wrap(row, &record.topic, payload)? };
        self.router.apply(record, offset)
    }
}

#[cfg(test)]
mod tests;
