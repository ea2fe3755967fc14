//! Captured tables: the topics of Debezium's change events, which are read as the tables that they describe.
//!
//! [`Captured::infer`] derives the columns from the newest event. [`EventReader`] reads each event by its own schema,
//! which is in the schema registry, in the value or in a header.

mod key;
mod reader;
mod values;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use memchr::memmem;
use ottla_connect_api::SchemaStore;
use ottla_connect_api::capture::{field, row_schema};
use ottla_connect_api::data::{Schema as ConnectSchema, Type};
use ottla_connect_api::framing::{Headers, Side, schema_in};
use ottla_streams::Header;
pub(crate) use reader::EventReader;
use reader::{Change, Converters};
use serde::{Deserialize, Serialize};

use super::ReaderSchema;
use crate::ast::SourceKind;
use crate::catalog::schema::is_system_column;
use crate::catalog::{Coding, Schema, Source};
use crate::formats::{FormatName, ReadError, Wrapping};
use crate::types::Field;

/// The property that turns captured tables off, so that a query reads their events.
pub(crate) const CAPTURED_TABLES: &str = "ottla.sql.query.captured.tables.enabled";

const NO_KEY: &str = "A change event has no key, because its table has no primary key or was truncated. Give the \
                      table a primary key or set message.key.columns, and capture it into a new topic";
const NO_SCHEMA: &str = "A change event has no schema, so the units of its times and decimals are unknown. Capture \
                         the table again with value.converter.row.schema.header=true, as the embedded worker does, \
                         or with AvroConverter";
const NO_LOGICAL_TYPES: &str = "The schema of its change events lacks Debezium's logical types, so the units of its \
                                times are unknown. Capture the table into a new topic with AvroConverter";

/// A record that may be a change event.
#[derive(Debug)]
pub(crate) struct Event {
    pub(crate) partition: i32,
    pub(crate) offset: i64,
    pub(crate) timestamp_ms: i64,
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Bytes,
    pub(crate) headers: Vec<Header>,
}

impl Event {
    /// Whether a value has a schema in the registry, or looks like Debezium's JSON.
    pub(crate) fn may_be(value: &[u8], headers: &Headers) -> bool {
        let has = |text: &str| memmem::find(value, text.as_bytes()).is_some();
        let begins = [r#"{"before":"#, r#"{"schema":{"#].iter().any(|start| value.starts_with(start.as_bytes()));
        begins && has(r#""connector":""#) && has(r#""op":""#) || schema_in(Side::Value, value, headers).is_some()
    }

    pub(crate) fn is_after(&self, other: &Self) -> bool {
        if self.partition == other.partition {
            self.offset > other.offset
        } else {
            self.timestamp_ms > other.timestamp_ms
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        let headers = self.headers.iter().map(|(name, value)| name.len() + value.as_ref().map_or(0, Bytes::len));
        self.key.as_ref().map_or(0, Bytes::len) + self.value.len() + headers.sum::<usize>()
    }
}

/// What reading a captured table requires beside its columns. It is stored with a view.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Captured {
    /// The timestamp of the event that the columns were derived from.
    described_ms: i64,
    /// The fields of the key columns: their names and those of their logical types, which a key without a schema lacks.
    key: Vec<(String, Option<String>)>,
    /// The columns that may have a default or are required, so that adding them may have given older rows a value.
    filled: Vec<String>,
}

impl Captured {
    /// Turns the source of an undeclared topic into a table, if its newest record is a change event. `latest` is its
    /// schema in the registry. The caller may block.
    pub(crate) fn infer(
        source: &mut Source,
        newest: &Event,
        latest: Option<&ReaderSchema>,
        registry: Option<&Arc<dyn SchemaStore>>,
    ) -> Result<Option<Self>, ReadError> {
        let is_registered = schema_in(Side::Value, &newest.value, &newest.headers).is_some();
        if is_registered && latest.is_none_or(|latest| row_schema(&latest.schema).is_none()) {
            return Ok(None);
        }
        let converters = Converters::new(&source.topic, registry)?;
        let (row, values) = match converters.change(&newest.value, &newest.headers)? {
            Change::Described { row, values, .. } => (row, values),
            Change::Bare { .. } => return Err(invalid(NO_SCHEMA)),
            Change::Other => return Ok(None),
        };
        let all = columns(&row)?;
        let key = newest.key.as_deref().ok_or_else(|| invalid(NO_KEY))?;
        let key = converters.key(key, &newest.headers)?.fields(&row, values.as_deref().unwrap_or_default())?;
        let key_columns = Vec::from_iter(key.iter().map(values::column));
        let others = all.into_iter().filter(|column| key_columns.iter().all(|key| key.name != column.name)).collect();
        (source.kind, source.schema) = (SourceKind::Table, Schema::of(key_columns, others));
        for coding in [&mut source.topic.key, &mut source.topic.value] {
            let name = Some(coding.format.name()).filter(|name| name.infers_schema()).unwrap_or(FormatName::Json);
            *coding = Coding { format: name.into(), wrapping: Wrapping::Default };
        }
        let filled = row.fields().iter().filter(|field| may_have_default(&field.schema));
        Ok(Some(Self {
            described_ms: newest.timestamp_ms,
            key: key.into_iter().map(|field| (field.name, field.schema.name.clone())).collect(),
            filled: filled.map(|field| field.name.to_uppercase()).collect(),
        }))
    }
}

/// The connector does not report the defaults of arrays, bytes and numbers without a scale.
fn may_have_default(column: &ConnectSchema) -> bool {
    let is_unreported =
        matches!(column.kind, Type::Array(_) | Type::Struct(_) | Type::Bytes) && column.logical().is_none();
    !column.is_optional || column.default.is_some() || is_unreported
}

fn invalid(cause: impl Into<String>) -> ReadError {
    ReadError::Invalid(cause.into())
}

/// Whether the format of an event has dropped the names of its logical types. Debezium gives `source.snapshot` one.
fn lacks_logical_types(event: &ConnectSchema) -> bool {
    let snapshot = field(event, "source").and_then(|source| field(&source.schema, "snapshot"));
    snapshot.is_some_and(|snapshot| snapshot.schema.kind == Type::String && snapshot.schema.name.is_none())
}

fn columns(row: &ConnectSchema) -> Result<Vec<Field>, ReadError> {
    let (all, mut names) = (Vec::from_iter(row.fields().iter().map(values::column)), BTreeSet::new());
    for Field { name, .. } in &all {
        if is_system_column(name) || !names.insert(name) {
            return Err(invalid(format!(
                "The name of the column {name} is reserved, or differs from another only by case. Rename it, or add \
                 it to column.exclude.list"
            )));
        }
    }
    Ok(all)
}
