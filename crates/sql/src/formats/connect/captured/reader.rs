//! [`EventReader`]: reads the keys and the rows of a captured table.

use std::sync::Arc;

use ottla_connect_api::capture::{SCHEMA_HEADER, SUPERSEDED_HEADER, is_placeholder, row_schema};
use ottla_connect_api::config::Config;
use ottla_connect_api::converters::{JsonConverter, Role, find};
use ottla_connect_api::data::{Data, Schema, Value as ConnectValue};
use ottla_connect_api::framing::{Headers, Side, schema_in};
use ottla_connect_api::{Converter, DataError, ErrorClass, SchemaStore};
use ottla_env::task;
use ottla_streams::runtime::work_memory;
use serde_json::Value as Json;

use super::key::Key;
use super::{Captured, NO_KEY, NO_LOGICAL_TYPES, NO_SCHEMA, invalid, lacks_logical_types, values};
use crate::catalog::{Coding, Source, Topic};
use crate::formats::connect::{Language, WatchedRegistry};
use crate::formats::{FormatName, ReadError};
use crate::types::Field;
use crate::value::Value;

/// How `JsonConverter` begins a struct that includes its schema.
const WITH_SCHEMA: &[u8] = br#"{"schema":{"type":"struct","#;
const SNAPSHOT: &str = "A new snapshot of the table replaces the row, but a view also reads replaced events";

/// What the value of a record is.
pub(super) enum Change {
    /// An event with the schema of its row, and the values if it has a row.
    Described {
        row: Arc<Schema>,
        values: Option<Vec<ConnectValue>>,
        is_delete: bool,
    },
    /// An event without a schema.
    Bare {
        is_delete: bool,
    },
    Other,
}

/// Decodes the keys and values of a topic, in whichever form each record has.
pub(super) struct Converters {
    topic: String,
    json: JsonConverter,
    /// For the keys and the values that have a schema in the registry.
    keys: Option<Arc<dyn Converter>>,
    values: Option<Arc<dyn Converter>>,
}

fn read_error(error: DataError) -> ReadError {
    let error = error.or_class(ErrorClass::InvalidRecord);
    let cause = format!("Cannot decode a change event: {}", error.message);
    if error.is_invalid_record() { ReadError::Invalid(cause) } else { ReadError::Registry(cause) }
}

fn header<'h>(headers: &'h Headers, name: &str) -> Option<&'h [u8]> {
    headers.iter().rfind(|(own, _)| own == name.as_bytes()).and_then(|(_, value)| value.as_deref())
}

impl Converters {
    pub(super) fn new(topic: &Topic, registry: Option<&Arc<dyn SchemaStore>>) -> Result<Self, ReadError> {
        let registered = |coding: &Coding, role| {
            let class = find(match coding.format.name() {
                FormatName::Avro => "AvroConverter",
                FormatName::JsonSr => "JsonSchemaConverter",
                FormatName::Protobuf => "ProtobufConverter",
                _ => return None,
            })?;
            let registry = registry.map(|registry| WatchedRegistry::new(Arc::clone(registry)) as Arc<dyn SchemaStore>);
            Some(class.make(&Language::of(&coding.format)?.config(None), role, registry))
        };
        Ok(Self {
            topic: topic.name.clone(),
            json: JsonConverter::new(&Config::default()).map_err(read_error)?,
            keys: registered(&topic.key, Role::Key).transpose().map_err(read_error)?,
            values: registered(&topic.value, Role::Value).transpose().map_err(read_error)?,
        })
    }

    /// The data of a key or value, unless it has no schema.
    fn data(&self, side: Side, bytes: &[u8], headers: &Headers) -> Result<Option<Data>, ReadError> {
        let registered = if side == Side::Key { &self.keys } else { &self.values };
        let data = match (registered, header(headers, SCHEMA_HEADER)) {
            (Some(converter), _) if schema_in(side, bytes, headers).is_some() => {
                // One byte may become several values.
                work_memory::reserve_for(bytes.len().saturating_mul(size_of::<Value>() * 6));
                task::wait(converter.to_data_with_headers(&self.topic, headers, Some(bytes)))
            }
            _ if bytes.starts_with(WITH_SCHEMA) => self.json.read(bytes),
            (_, Some(schema)) if side == Side::Value => self.json.read_described(schema, bytes),
            _ => return Ok(None),
        };
        data.map(Some).map_err(read_error)
    }

    pub(super) fn key<'k>(&self, bytes: &'k [u8], headers: &Headers) -> Result<Key<'k>, ReadError> {
        Key::new(self.data(Side::Key, bytes, headers)?, bytes)
    }

    pub(super) fn change(&self, bytes: &[u8], headers: &Headers) -> Result<Change, ReadError> {
        work_memory::reserve_for(bytes.len().saturating_mul(size_of::<Value>()));
        let (event, members) = match self.data(Side::Value, bytes, headers)? {
            Some(Data { schema: Some(event), value: ConnectValue::Struct(members) }) => (event, members),
            Some(_) => return Ok(Change::Other),
            None => {
                let event: Json = serde_json::from_slice(bytes).unwrap_or_default();
                let has_row = event["after"].is_object() || event["before"].is_object();
                let is_event = (has_row || event["op"] == "t") && event["source"]["connector"].is_string();
                return Ok(if is_event { Change::Bare { is_delete: event["op"] == "d" } } else { Change::Other });
            }
        };
        if row_schema(&event).is_none() && header(headers, SCHEMA_HEADER).is_none() {
            return Ok(Change::Other);
        }
        if lacks_logical_types(&event) {
            return Err(invalid(NO_LOGICAL_TYPES));
        }
        let (mut row, mut values, mut is_delete) = (None, None, false);
        for (field, member) in event.fields().iter().zip(members) {
            match (field.name.as_str(), member) {
                ("after", member) => {
                    row = Some(Arc::clone(&field.schema));
                    values = if let ConnectValue::Struct(values) = member { Some(values) } else { None };
                }
                ("op", ConnectValue::String(code)) => is_delete = code == "d",
                _ => {}
            }
        }
        Ok(row.map_or(Change::Other, |row| Change::Described { row, values, is_delete }))
    }
}

/// Where the rows of one schema have the columns.
struct Positions {
    row: Arc<Schema>,
    /// For each column of the value and then of the key.
    fields: Vec<Option<usize>>,
    /// Whether the rows have a field that is no column, and that may therefore have been renamed.
    has_others: bool,
}

pub(crate) struct EventReader {
    captured: Captured,
    converters: Converters,
    /// Those of the value, and then those of the key.
    columns: Vec<Field>,
    key_at: usize,
    /// The indexes of the value columns that are read.
    used: Vec<usize>,
    /// For the schema of the last row.
    positions: Option<Positions>,
}

impl EventReader {
    pub(crate) fn new(
        captured: Captured,
        source: &Source,
        used: &[Field],
        registry: Option<&Arc<dyn SchemaStore>>,
    ) -> Result<Self, ReadError> {
        let (schema, converters) = (&source.schema, Converters::new(&source.topic, registry)?);
        let (columns, key_at) = (Vec::from_iter(schema.value().chain(schema.key()).cloned()), schema.value().count());
        let used = (0..key_at).filter(|index| used.iter().any(|field| field.name == columns[*index].name)).collect();
        Ok(Self { captured, converters, columns, key_at, used, positions: None })
    }

    pub(crate) fn read_key(&self, bytes: Option<&[u8]>, headers: &Headers, key: &mut [Value]) -> Result<(), ReadError> {
        work_memory::scope(|| {
            let found = self.converters.key(bytes.ok_or_else(|| invalid(NO_KEY))?, headers)?;
            found.read(&self.columns[self.key_at..], &self.captured.key, key)
        })
    }

    /// Reads the used columns of an event whose key has been read. Returns false if the event deletes its row.
    pub(crate) fn read_row(
        &mut self,
        (bytes, headers, timestamp_ms): (&[u8], &Headers, i64),
        key: &[Value],
        row: &mut [Value],
    ) -> Result<bool, ReadError> {
        // The event lacks TOASTed values, because the table no longer had the row when the connector looked for them.
        if header(headers, SUPERSEDED_HEADER).is_some() {
            return Ok(false);
        }
        let (schema, values) = match work_memory::scope(|| self.converters.change(bytes, headers))? {
            Change::Described { is_delete: true, .. } | Change::Bare { is_delete: true } => return Ok(false),
            Change::Described { row, values: Some(values), .. } => (row, values),
            Change::Bare { .. } => return Err(invalid(NO_SCHEMA)),
            _ => return Err(invalid("The record is not the change of a row")),
        };
        self.positions.take_if(|known| !Arc::ptr_eq(&known.row, &schema));
        let positions = self.positions.get_or_insert_with(|| {
            let names = Vec::from_iter(schema.fields().iter().map(|field| field.name.to_uppercase()));
            let position = |column: &Field| names.iter().position(|name| *name == column.name);
            let fields = Vec::from_iter(self.columns.iter().map(position));
            Positions { has_others: fields.iter().flatten().count() < names.len(), fields, row: Arc::clone(&schema) }
        });
        let field = |index: usize| positions.fields[index].and_then(|at| schema.fields().get(at).zip(values.get(at)));
        for &index in &self.used {
            let column @ Field { name, .. } = &self.columns[index];
            row[index] = match field(index) {
                Some((_, value)) if is_placeholder(value) => {
                    return Err(invalid(format!(
                        "The connector could not read the TOASTed value of the column {name}. Set REPLICA IDENTITY \
                         FULL on the table, and take a new snapshot"
                    )));
                }
                Some((field, value)) => values::read(column, &field.schema, value)?,
                None if timestamp_ms > self.captured.described_ms => {
                    return Err(invalid(format!("The column {name} has been dropped or renamed")));
                }
                None if positions.has_others || self.captured.filled.contains(name) => {
                    return Err(invalid(format!(
                        "A row was captured before the column {name} was added or renamed, so its value is unknown. \
                         {SNAPSHOT}"
                    )));
                }
                None => Value::Null,
            };
        }
        // A key without a schema was read with the types of the newest row, which an older one need not have.
        for (index, key) in (self.key_at..self.columns.len()).zip(key) {
            let column = &self.columns[index];
            if let Some((field, value)) = field(index).filter(|(_, value)| !is_placeholder(value))
                && values::read(column, &field.schema, value)? != *key
            {
                let name = &column.name;
                return Err(invalid(format!("The key of a change event differs from the column {name} of its row")));
            }
        }
        Ok(true)
    }
}
