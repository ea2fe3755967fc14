//! `AVRO`, `JSON_SR`, `PROTOBUF` and `PROTOBUF_NOSR`: the formats of Kafka Connect's converters.
//!
//! * [`Language`] has the schemas that ksqlDB registers for columns.
//! * `write` and `read` translate between values of SQL and Connect's data.
//! * `captured` reads Debezium's change events as the rows of a table.

mod captured;
mod defaults;
mod language;
mod read;
mod reader;
mod registry;
mod schema;
mod write;

use std::sync::Arc;

pub(crate) use captured::{CAPTURED_TABLES, Captured, Event, EventReader};
use defaults::Defaults;
pub(super) use language::Language;
use ottla_connect_api::converters::projection::is_field_of;
use ottla_connect_api::converters::{ProtobufCodec, Role, memory_bytes, parse_stored, projecting_converter};
use ottla_connect_api::data::{Data, Schema, Type, Value as ConnectValue};
use ottla_connect_api::framing::Headers;
use ottla_connect_api::{Converter, DataError, ErrorClass, SchemaStore};
use ottla_env::share::Kept;
use ottla_env::task;
use ottla_schemas::Schema as AnySchema;
use ottla_streams::runtime::work_memory;
pub(crate) use reader::{MessageId, ReaderSchema};
use registry::WatchedRegistry;
pub(super) use schema::TypeReader;

use super::{FormatError, FormatName, Layout, Part};
use crate::functions::limit;
use crate::types::Field;
use crate::value::Value;

/// Bytes of a registered schema that a query may have without counting them.
const OWN_BYTES: usize = 1 << 20;

/// A format of Kafka Connect's converters.
#[derive(Debug)]
pub(super) struct Connect {
    codec: Codec,
    part: Part,
    columns: Vec<Field>,
    is_unwrapped: bool,
    /// The schema of the rows that are written.
    schema: Arc<Schema>,
    /// If set, rows are only read, and `schema` has their defaults.
    reader: Option<Arc<ReaderSchema>>,
    /// For the values of a stream or table in Avro.
    defaults: Option<Defaults>,
    /// Whether `defaults` apply. The state of a stored query has the keys without them.
    pub(super) has_defaults: bool,
    /// Counts a schema of the registry.
    _kept: Kept,
}

#[derive(Debug)]
enum Codec {
    Converter(Arc<dyn Converter>),
    /// Protobuf without a schema registry.
    Plain(ProtobufCodec),
}

impl Connect {
    pub(super) fn new(
        layout: &Layout,
        language: Language<'_>,
        registry: Option<Arc<dyn SchemaStore>>,
    ) -> Result<Self, FormatError> {
        let own = language.schema(layout)?;
        let refuse = |error: DataError| FormatError::Columns(error.message);
        let (mut kept, defaults) = (Kept::default(), Defaults::new(layout, registry.as_ref(), &layout.columns));
        let (codec, schema) = if layout.format.name() == FormatName::ProtobufNosr {
            let schema = Arc::new(own);
            (Codec::Plain(ProtobufCodec::new(&language.config(None), schema.clone()).map_err(refuse)?), schema)
        } else {
            // It refuses names and types that the language does not have.
            language.define(&own)?;
            let registry = registry.ok_or_else(|| not_configured(layout.format.name()))?;
            let (id, schema) = match work_memory::scope(|| written_schema(language, &*registry, &mut kept))? {
                Some((id, schema)) => (id, schema),
                None => (None, own),
            };
            check_fields(&layout.columns, &schema, layout.is_unwrapped())?;
            (converter(layout, language, id, registry, &layout.columns)?, Arc::new(schema))
        };
        Ok(Self {
            codec,
            part: layout.part,
            columns: layout.columns.clone(),
            is_unwrapped: layout.is_unwrapped(),
            schema,
            reader: None,
            defaults,
            has_defaults: layout.part == Part::Value,
            _kept: kept,
        })
    }

    /// A deserializer that reads only `used`, which are some of the columns with some of their fields.
    pub(super) fn partial(
        layout: &Layout,
        language: Language<'_>,
        registry: Arc<dyn SchemaStore>,
        used: &[Field],
    ) -> Result<Self, FormatError> {
        Ok(Self {
            defaults: Defaults::new(layout, Some(&registry), used),
            codec: converter(layout, language, None, registry, used)?,
            part: layout.part,
            columns: layout.columns.clone(),
            is_unwrapped: layout.is_unwrapped(),
            schema: Arc::new(schema::of_columns(used)),
            reader: None,
            has_defaults: true,
            _kept: Kept::default(),
        })
    }

    /// As [`Self::partial`], for values that are resolved against a reader schema.
    pub(super) fn resolving(
        layout: &Layout,
        language: Language<'_>,
        registry: Arc<dyn SchemaStore>,
        reader: &Arc<ReaderSchema>,
        used: &[Field],
        has_wildcard: bool,
    ) -> Result<Self, FormatError> {
        let used = if reader.is_unwrapped { layout.columns.as_slice() } else { used };
        let (target, config) = (reader.target(used, has_wildcard), language.config(None));
        let registry = WatchedRegistry::new(registry);
        let converter = projecting_converter(language.schema_type, &config, Role::Value, registry, target.clone())?;
        Ok(Self {
            codec: Codec::Converter(converter),
            part: Part::Value,
            columns: layout.columns.clone(),
            is_unwrapped: reader.is_unwrapped,
            schema: Arc::new(target),
            reader: Some(Arc::clone(reader)),
            defaults: None,
            has_defaults: true,
            _kept: Kept::default(),
        })
    }

    pub(super) fn serialize(&self, topic: &str, row: &[Value]) -> Result<Option<Vec<u8>>, FormatError> {
        let message = |cause: String| format!("Cannot encode a record for topic {topic}: {cause}");
        let value = match (self.columns.as_slice(), row) {
            (_, [Value::Null]) if self.is_unwrapped => return Ok(None),
            ([only], [value]) if self.is_unwrapped => write::value(&only.sql_type, &self.schema, value),
            _ => write::record(&self.columns, &self.schema, row),
        };
        let value = value.map_err(|cause| FormatError::Serialize(message(cause)))?;
        let bytes = match &self.codec {
            Codec::Plain(codec) => codec.encode(&value),
            Codec::Converter(converter) => {
                task::wait(converter.to_bytes(topic, &Data { schema: Some(self.schema.clone()), value }))
            }
        };
        bytes.map_err(|error| error.or_class(ErrorClass::InvalidRecord)).map_err(|error| {
            match error.is_invalid_record() {
                true => FormatError::Serialize(message(error.message)),
                false => FormatError::Registry(message(error.message)),
            }
        })
    }

    pub(super) fn deserialize(&self, topic: &str, headers: &Headers, bytes: &[u8]) -> Result<Vec<Value>, FormatError> {
        let message = |cause: String| format!("Cannot decode a record of topic {topic}: {cause}");
        let data = match &self.codec {
            Codec::Plain(codec) => codec.decode(bytes),
            Codec::Converter(converter) => {
                let data = task::wait(converter.to_data_with_headers(topic, headers, Some(bytes)));
                match data.map_err(|error| error.or_class(ErrorClass::InvalidRecord)) {
                    Err(error) if !error.is_invalid_record() => {
                        return Err(FormatError::Registry(message(error.message)));
                    }
                    data => data,
                }
            }
        };
        if let (Some(reader), Ok(Data { schema: Some(writer), value })) = (&self.reader, &data) {
            reader
                .observe_record(writer, value)
                .map_err(|cause| FormatError::Deserialize(message(cause.to_owned())))?;
        }
        // The defaults of one message type do not apply to another.
        let is_other = self.reader.as_ref().is_some_and(|reader| reader.observe_message(bytes, headers));
        let empty = is_other.then(|| schema::of_columns(&[]));
        let target = self.reader.as_ref().map(|_| empty.as_ref().unwrap_or(&*self.schema));
        let data = data.map_err(|error| FormatError::Deserialize(message(error.message)))?;
        let mut row =
            limit::of_row(|| self.row(&data, target)).map_err(|cause| FormatError::Deserialize(message(cause)))?;
        if let Some((defaults, writer)) =
            self.defaults.as_ref().filter(|_| self.has_defaults).zip(data.schema.as_deref())
        {
            defaults.fill(topic, &self.columns, writer, &mut row)?;
        }
        Ok(row)
    }

    fn row(&self, data: &Data, target: Option<&Schema>) -> Result<Vec<Value>, String> {
        let path = String::new;
        let branch = data.schema.as_ref().and_then(|schema| read::branch(schema, &data.value));
        let (schema, value) =
            branch.map_or((data.schema.as_deref(), &data.value), |(schema, value)| (Some(schema), value));
        match (self.columns.as_slice(), schema, value) {
            ([_], _, ConnectValue::Null) if self.is_unwrapped => Ok(vec![Value::Null]),
            ([only], Some(schema), value) if self.is_unwrapped => {
                read::value(&only.sql_type, schema, value, self.part, target, &path).map(|value| vec![value])
            }
            (columns, Some(schema), ConnectValue::Struct(values)) => {
                read::record(columns, schema.fields(), values, self.part, target, &path)
            }
            (_, Some(schema), _) => {
                Err(format!("The record is a single {}, but the columns require a struct", schema.kind.name()))
            }
            (_, None, _) => Err("The record has no schema".to_owned()),
        }
    }
}

/// A converter that writes with the schema `id`, if any, and reads the fields of `columns`.
fn converter(
    layout: &Layout,
    language: Language<'_>,
    id: Option<i32>,
    registry: Arc<dyn SchemaStore>,
    columns: &[Field],
) -> Result<Codec, DataError> {
    let role = if layout.part == Part::Key { Role::Key } else { Role::Value };
    let target = match columns {
        [only] if layout.is_unwrapped() => schema::of_type(&only.sql_type),
        columns => schema::of_columns(columns),
    };
    let registry = WatchedRegistry::new(registry);
    let converter = projecting_converter(language.schema_type, &language.config(id), role, registry, target)?;
    Ok(Codec::Converter(converter))
}

/// The schema that the schema registry has for rows, if the format names its id or its subject. An id is returned if
/// the converter has to write with exactly that schema.
fn written_schema(
    language: Language<'_>,
    registry: &dyn SchemaStore,
    kept: &mut Kept,
) -> Result<Option<(Option<i32>, Schema)>, FormatError> {
    let missing = |name: String| FormatError::Registry(format!("Cannot encode records: the registry has no {name}"));
    let explicit = language.format.schema_id();
    let (id, stored) = match (explicit, language.subject()) {
        (Some(id), _) => {
            let stored = task::wait(registry.schema(id))?;
            (id, stored.ok_or_else(|| missing(format!("schema {id}")))?)
        }
        (None, Some(subject)) => {
            let latest = task::wait(registry.latest(subject))?;
            latest.ok_or_else(|| missing(format!("subject {subject}")))?
        }
        (None, None) => return Ok(None),
    };
    let schema = parse(stored)?;
    let has_many = super::infer::definitions(&schema).len() > 1;
    let adopted = language.adopt(&schema)?;
    if !kept.grow_to(memory_bytes(&adopted).saturating_sub(OWN_BYTES)) {
        return Err(FormatError::Registry(format!(
            "The queries on this node do not have enough memory for schema {id}. Terminate other queries, or run `ottla sql-server`"
        )));
    }
    Ok(Some((explicit.or(has_many.then_some(id)), adopted)))
}

/// Reads a schema of the registry.
pub(super) fn parse(stored: ottla_connect_api::StoredSchema) -> Result<AnySchema, FormatError> {
    let (schema_type, text, imports) = stored;
    parse_stored(schema_type, &text, &imports).map_err(|error| FormatError::Registry(error.message))
}

fn check_fields(columns: &[Field], schema: &Schema, is_unwrapped: bool) -> Result<(), FormatError> {
    let Type::Struct(fields) = &schema.kind else { return Ok(()) };
    let has = |column: &Field| fields.iter().any(|field| is_field_of(&field.name, &column.name));
    match columns.iter().find(|column| !is_unwrapped && !has(column)) {
        None => Ok(()),
        Some(column) => Err(FormatError::Columns(format!("The registered schema has no field {}", column.name))),
    }
}

pub(super) fn not_configured(format: FormatName) -> FormatError {
    FormatError::Registry(format!("The format {format} requires 'ksql.schema.registry.url'"))
}
