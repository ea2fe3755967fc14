//! [`ReaderSchema`]: the latest value schema of a topic that no stream or table declares.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Weak};

use ottla_connect_api::converters::projection::UNREAD;
use ottla_connect_api::data::{Field as ConnectField, Schema, Type, Value as ConnectValue};
use ottla_connect_api::framing::{Headers, SchemaId, SchemaKey, Side, schema_in};
use ottla_connect_api::{DataError, SchemaStore, StoredSchema};
use ottla_env::diagnostic::{Diagnostic, Diagnostics};
use ottla_env::task;
use ottla_schemas::Schema as AnySchema;
use ottla_schemas::protobuf::read_message_indexes;
use parking_lot::Mutex;
use serde_json::Value as Json;

use super::schema::{LOCAL_TIMESTAMP, NUMERIC, ZONED_TIMESTAMP, of_type};
use super::{Language, parse, read, write};
use crate::formats::{Format, FormatError, FormatName, Part};
use crate::types::{Field, SqlType};

/// The number of omitted fields that a warning lists, and the length at which it cuts their names.
const MAX_OMITTED: usize = 20;
const MAX_NAME_BYTES: usize = 256;
/// The number of writer schemas that are not searched for omitted fields again.
const MAX_WRITERS: usize = 100;
/// The number of subschemas that are searched for the format of one value. References can form a cycle.
const MAX_SUBSCHEMAS: usize = 100;
/// The parameter with the `format` of a string in JSON Schema.
const FORMAT: &str = "ottla.format";
/// The names of structs whose fields are the branches of a union.
const UNIONS: [&str; 2] = ["io.confluent.connect.avro.Union", "io.confluent.connect.json.OneOf"];

/// The column of a value that is not a record.
const VALUE: &str = "VALUE";
const OTHER_MESSAGES: &str =
    "Some records appear to have another Protobuf message type. Their fields were matched by name";
const OTHER_UNITS: &str = "A field is a time in only one of its schema and the latest schema, so its unit is unknown. CREATE STREAM can declare it as BIGINT";

/// The schema of a key or value, and the position of its message type if the schema is Protobuf.
#[derive(Debug, Clone)]
pub(crate) struct MessageId(SchemaId, Vec<i32>, Side);

impl MessageId {
    pub(crate) fn of(side: Side, bytes: &[u8], headers: &Headers) -> Option<Self> {
        let (id, data) = schema_in(side, bytes, headers)?;
        Some(Self(id, read_message_indexes(&mut &*data)?, side))
    }

    /// The name of a sampled message if a Protobuf file has it, or else that of the file's first message.
    pub(crate) fn name_in(
        topic: &str,
        sampled: Option<&Self>,
        file: StoredSchema,
        registry: &dyn SchemaStore,
    ) -> Result<Option<String>, FormatError> {
        let AnySchema::Protobuf(file) = parse(file)? else { return Ok(None) };
        let name = sampled.map(|sampled| sampled.name(topic, registry)).transpose()?.flatten();
        Ok(name.filter(|name| file.message_indexes(name).is_some()).or_else(|| file.message_name(&[0])))
    }

    fn name(&self, topic: &str, registry: &dyn SchemaStore) -> Result<Option<String>, FormatError> {
        let stored = task::wait(registry.schema_of_record(SchemaKey::new(self.0, topic, self.2)));
        let schema = stored.map_err(DataError::from)?.map(parse).transpose()?;
        Ok(if let Some(AnySchema::Protobuf(schema)) = schema { schema.message_name(&self.1) } else { None })
    }
}

/// Provides defaults for the fields that older records lack, and collects the fields that only they have.
#[derive(Debug)]
pub(crate) struct ReaderSchema {
    pub(super) schema: Schema,
    /// Whether the values are not records. `schema` then has their type as its only field.
    pub(crate) is_unwrapped: bool,
    /// The name and the indexes of the message type, if a Protobuf file has several.
    pub(crate) message: Option<(String, Vec<i32>)>,
    is_json: bool,
    writers: Mutex<Vec<Weak<Schema>>>,
    omitted: Mutex<BTreeSet<String>>,
    notes: Diagnostics,
}

impl ReaderSchema {
    fn of(schema: Schema) -> Self {
        let is_unwrapped = !matches!(schema.kind, Type::Struct(_));
        let schema = match is_unwrapped {
            true => Schema::new(Type::Struct(vec![ConnectField { name: VALUE.to_owned(), schema: schema.into() }])),
            false => schema,
        };
        let (writers, omitted, notes) = Default::default();
        Self { schema, is_unwrapped, message: None, is_json: false, writers, omitted, notes }
    }

    /// `None` if the format has no schemas. The caller may block.
    pub(crate) fn new(
        topic: &str,
        format: FormatName,
        stored: StoredSchema,
        sampled: Option<&MessageId>,
        registry: &dyn SchemaStore,
    ) -> Result<Option<Arc<Self>>, FormatError> {
        let is_json = format == FormatName::JsonSr;
        let format = Format::from(format);
        let Some(language) = Language::of(&format) else { return Ok(None) };
        let registered = parse(stored.clone())?;
        let mut message = None;
        if let AnySchema::Protobuf(file) = &registered {
            message = file.message_name(&[1]).and(file.message_name(&[0])).map(|first| (first, vec![0]));
            if let Some(sampled) = sampled
                && (message.is_some() || sampled.1 != [0])
                && let Some(name) = sampled.name(topic, registry)?.filter(|name| file.message_indexes(name).is_some())
            {
                message = Some((name, sampled.1.clone()));
            }
        }
        let name = message.as_ref().map(|(name, _)| name.as_str());
        let mut schema = language.translator()?.omitting_nulls().for_reader().to_connect(&registered, name)?;
        if is_json {
            let document = |text: &str| serde_json::from_str::<Json>(text).unwrap_or_default();
            let (root, imports) =
                (document(&stored.1), stored.2.into_iter().map(|import| (import.name, document(&import.text))));
            note_formats(&imports.collect(), vec![(&root, &root)], &mut schema);
        }
        Ok(Some(Arc::new(Self { message, is_json, ..Self::of(schema) })))
    }

    /// Gives columns with ksqlDB's types those of standard SQL, which hold every value of their fields.
    pub(crate) fn with_times(&self, columns: &[Field]) -> Vec<Field> {
        with_times(columns, &self.schema)
    }

    /// The Connect schema of the used columns, with their defaults.
    pub(super) fn target(&self, used: &[Field], has_wildcard: bool) -> Schema {
        match used {
            [only] if self.is_unwrapped => target(&only.sql_type, self.root()),
            _ => struct_target(used, &self.schema, has_wildcard),
        }
    }

    fn root(&self) -> &Schema {
        self.schema.fields().first().filter(|_| self.is_unwrapped).map_or(&self.schema, |only| &*only.schema)
    }

    /// Whether a record has another Protobuf message type than the columns, which also raises a warning.
    pub(super) fn observe_message(&self, bytes: &[u8], headers: &Headers) -> bool {
        let Some((_, indexes)) = &self.message else { return false };
        let is_other = MessageId::of(Side::Value, bytes, headers).is_some_and(|found| found.1 != *indexes);
        if is_other {
            self.notes.report("other_message_type", "", |first| first.with_message(OTHER_MESSAGES));
        }
        is_other
    }

    /// Collects what the row of a record does not show. Fails if its times cannot be converted.
    pub(super) fn observe_record(&self, writer: &Arc<Schema>, value: &ConnectValue) -> Result<(), &'static str> {
        self.observe(writer)?;
        if self.is_json {
            self.observe_value(writer, value, &String::new);
        }
        Ok(())
    }

    fn observe_value(&self, schema: &Schema, value: &ConnectValue, path: &dyn Fn() -> String) {
        match (&schema.kind, value) {
            (Type::Array(inner), ConnectValue::Array(all)) => {
                all.iter().for_each(|value| self.observe_value(inner, value, path))
            }
            (Type::Map(_, inner), ConnectValue::Map(all)) => {
                all.iter().for_each(|(_, value)| self.observe_value(inner, value, path))
            }
            (Type::Struct(fields), ConnectValue::Struct(values)) => {
                for (index, value) in values.iter().enumerate() {
                    match (fields.get(index), value) {
                        (Some(field), _) => {
                            self.observe_value(&field.schema, value, &|| format!("{}{}->", path(), field.name))
                        }
                        (None, ConnectValue::String(name)) => add_omitted(&path(), name, &mut self.omitted.lock()),
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }

    /// Whether a field's time unit differs from the latest one. A scan converts it if both units are known.
    fn has_other_units(&self, writer: &Schema, latest: &Schema) -> bool {
        match (&writer.kind, &latest.kind) {
            (Type::Array(own), Type::Array(other)) | (Type::Map(_, own), Type::Map(_, other)) => {
                self.has_other_units(own, other)
            }
            (Type::Struct(fields), _) => {
                let latest = by_column(latest);
                fields.iter().any(|field| {
                    latest
                        .get(&field.name.to_uppercase())
                        .is_some_and(|other| self.has_other_units(&field.schema, other))
                })
            }
            _ => read::time_unit(writer).is_some() != read::time_unit(latest).is_some(),
        }
    }

    /// The warnings about the records so far.
    pub(crate) fn warnings(&self) -> Vec<Diagnostic> {
        let omission = self.omission_warning();
        self.notes.list().into_iter().chain(omission).collect()
    }

    /// Checks the time units of a record's schema, and collects its omitted fields.
    fn observe(&self, writer: &Arc<Schema>) -> Result<(), &'static str> {
        let mut writers = self.writers.lock();
        if writers.iter().any(|known| known.as_ptr() == Arc::as_ptr(writer)) {
            return Ok(());
        }
        if self.has_other_units(writer, self.root()) {
            return Err(OTHER_UNITS);
        }
        writers.truncate(MAX_WRITERS - 1);
        writers.push(Arc::downgrade(writer));
        collect_omitted(writer, "", &mut self.omitted.lock());
        Ok(())
    }

    /// The warning for the omitted fields of the records so far.
    fn omission_warning(&self) -> Option<Diagnostic> {
        let omitted = self.omitted.lock();
        let names = Vec::from_iter(omitted.iter().take(MAX_OMITTED).map(String::as_str)).join(", ");
        let more = if omitted.len() > MAX_OMITTED { " and others" } else { "" };
        (!omitted.is_empty()).then(|| {
            let message = format!("The result omits fields that have no column in the latest schema: {names}{more}");
            Diagnostic::warning("fields_omitted", "", message).with_remedy("CREATE STREAM can declare them")
        })
    }
}

/// Copies the date formats of a value's subschemas to its Connect schema. Each subschema is paired with its document.
/// A parsed schema has no formats from draft 2019-09 on, where they are only annotations.
fn note_formats<'j>(imports: &'j HashMap<String, Json>, mut parts: Vec<(&'j Json, &'j Json)>, schema: &mut Schema) {
    for index in 0..MAX_SUBSCHEMAS {
        let Some(&(document, part)) = parts.get(index) else { break };
        let format = part["format"].as_str().filter(|format| matches!(*format, "date" | "date-time"));
        schema.parameters.extend(format.map(|format| (FORMAT.to_owned(), format.to_owned())));
        parts.extend(part["$ref"].as_str().and_then(|reference| {
            let (name, pointer) = reference.split_once('#').unwrap_or((reference, ""));
            let document = if name.is_empty() { document } else { imports.get(name)? };
            Some((document, document.pointer(pointer)?))
        }));
        let branches = ["allOf", "anyOf", "oneOf"].into_iter().filter_map(|name| part[name].as_array()).flatten();
        parts.extend(branches.take(MAX_SUBSCHEMAS).map(|branch| (document, branch)));
        parts.truncate(MAX_SUBSCHEMAS);
    }
    let descend = |path: &[&str], inner: &mut Arc<Schema>| {
        let below = parts.iter().filter_map(|&(document, part)| {
            Some((document, path.iter().try_fold(part, |part, name| part.get(*name))?))
        });
        note_formats(imports, below.collect(), Arc::make_mut(inner));
    };
    match &mut schema.kind {
        Type::Array(items) => descend(&["items"], items),
        Type::Map(_, values) => descend(&["additionalProperties"], values),
        Type::Struct(fields) => {
            for ConnectField { name, schema } in fields {
                descend(&["properties", name.as_str()], schema);
            }
        }
        _ => {}
    }
}

/// The fields of a struct by the names of their columns.
fn by_column(schema: &Schema) -> HashMap<String, &Schema> {
    schema.fields().iter().map(|field| (field.name.to_uppercase(), &*field.schema)).collect()
}

fn with_times(columns: &[Field], schema: &Schema) -> Vec<Field> {
    let (fields, mut columns) = (by_column(schema), columns.to_vec());
    for column in &mut columns {
        if let Some(schema) = fields.get(&column.name) {
            column.sql_type = time_type(&column.sql_type, schema);
        }
    }
    columns
}

fn time_type(sql_type: &SqlType, schema: &Schema) -> SqlType {
    match (sql_type, &schema.kind, read::time_unit(schema)) {
        (SqlType::Array(element), Type::Array(items), _) => SqlType::array(time_type(element, items)),
        (SqlType::Map(key, value), Type::Map(_, values), _) => {
            SqlType::map(SqlType::clone(key), time_type(value, values))
        }
        (SqlType::Decimal { .. }, ..) => SqlType::Numeric,
        _ if schema.name.as_deref() == Some(read::VARIABLE_SCALE) => SqlType::Numeric,
        (SqlType::Struct(fields), ..) => SqlType::Struct(with_times(fields, schema).into()),
        (_, Type::String, _) => match schema.parameters.get(FORMAT).or(schema.name.as_ref()).map(String::as_str) {
            Some("date") => SqlType::Date,
            Some("date-time" | ZONED_TIMESTAMP) => SqlType::TimestampTz,
            Some(LOCAL_TIMESTAMP) => SqlType::TimestampMicros,
            Some(NUMERIC) => SqlType::Numeric,
            _ => sql_type.clone(),
        },
        (SqlType::Bigint, ..) if read::is_unsigned(schema) => SqlType::Numeric,
        // Debezium's times can be durations of more than a day.
        (_, _, Some((SqlType::Time, _))) if schema.name.as_deref() != Some("time-micros") => sql_type.clone(),
        (_, Type::Int32 | Type::Int64, Some((temporal, _))) => temporal,
        _ => sql_type.clone(),
    }
}

/// `is_whole` is true if the query asks for all fields.
fn struct_target(columns: &[Field], reader: &Schema, is_whole: bool) -> Schema {
    let (fields, is_union) = (by_column(reader), reader.name.as_deref().is_some_and(|name| UNIONS.contains(&name)));
    let field = |Field { name, sql_type }: &Field| {
        let Some(reader) = fields.get(name) else {
            return ConnectField { name: name.clone(), schema: of_type(sql_type).into() };
        };
        let mut schema = target(sql_type, reader);
        schema.default = reader.default.as_ref().filter(|_| !is_union).map(|default| {
            if reader.kind == Type::String {
                return default.clone();
            }
            let value = read::value(sql_type, reader, default, Part::Value, Some(&schema), &String::new).ok();
            // This text fits no such column either, so it fails each record that needs the default.
            let unfit = || ConnectValue::String("a default that is out of range".to_owned());
            value.and_then(|value| write::value(sql_type, &schema, &value).ok()).unwrap_or_else(unfit)
        });
        ConnectField { name: name.clone(), schema: schema.into() }
    };
    let mut schema = Schema::new(Type::Struct(columns.iter().map(field).collect()));
    schema.parameters.extend(is_whole.then(|| (UNREAD.to_owned(), String::new())));
    schema
}

fn target(sql_type: &SqlType, reader: &Schema) -> Schema {
    let schema = match (sql_type, &reader.kind) {
        (SqlType::Array(element), Type::Array(items)) => Schema::new(Type::Array(target(element, items).into())),
        (SqlType::Map(key, value), Type::Map(_, values)) => {
            Schema::new(Type::Map(of_type(key).into(), target(value, values).into()))
        }
        (SqlType::Struct(columns), Type::Struct(fields)) => {
            struct_target(columns, reader, columns.len() == fields.len())
        }
        (SqlType::Numeric, Type::Struct(_)) => {
            of_type(&SqlType::structure([("SCALE", SqlType::Integer), ("VALUE", SqlType::Bytes)]))
        }
        (_, Type::String) => Schema::new(Type::String),
        _ => of_type(sql_type),
    };
    schema.optional()
}

fn cut(name: String) -> String {
    name[..name.floor_char_boundary(MAX_NAME_BYTES)].to_owned()
}

fn add_omitted(path: &str, name: &str, omitted: &mut BTreeSet<String>) {
    if omitted.len() <= MAX_OMITTED {
        omitted.insert(cut(format!("{path}{name}").to_uppercase()));
    }
}

fn collect_omitted(schema: &Schema, path: &str, omitted: &mut BTreeSet<String>) {
    if let Type::Array(inner) | Type::Map(_, inner) = &schema.kind {
        collect_omitted(inner, path, omitted);
    }
    for name in schema.parameters.get(UNREAD).into_iter().flat_map(|names| names.lines()) {
        add_omitted(path, name, omitted);
    }
    for field in schema.fields() {
        collect_omitted(&field.schema, &cut(format!("{path}{}->", field.name)), omitted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_are_found_in_imports_and_despite_cycles() {
        let root = serde_json::json!({ "anyOf": [{ "$ref": "#" }, { "$ref": "other#/day" }] });
        let imports = [("other".to_owned(), serde_json::json!({ "day": { "format": "date" } }))].into();
        let mut schema = Schema::new(Type::String);
        note_formats(&imports, vec![(&root, &root)], &mut schema);
        assert_eq!(schema.parameters[FORMAT], "date");
    }

    #[test]
    fn omitted_fields_and_writer_schemas_are_bounded() {
        let empty = Schema::new(Type::Struct(Vec::new()));
        let reader = ReaderSchema::of(empty.clone());
        for number in 0..=MAX_WRITERS {
            let parameters = [(UNREAD.to_owned(), format!("{number}{}", "é".repeat(MAX_NAME_BYTES)))].into();
            reader.observe(&Arc::new(Schema { parameters, ..empty.clone() })).unwrap();
        }
        assert_eq!(reader.writers.lock().len(), MAX_WRITERS);
        let warning = reader.omission_warning().unwrap().message;
        assert!(warning.contains("and others") && warning.len() < (MAX_OMITTED + 1) * MAX_NAME_BYTES, "{warning}");
    }
}
