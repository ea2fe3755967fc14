//! [`Defaults`]: the values of columns that an older Avro record has no field for.

use std::sync::{Arc, OnceLock};

use ottla_connect_api::data::{Schema, Type};
use ottla_connect_api::{SchemaStore, StoredSchema};
use ottla_env::task;
use ottla_schemas::SchemaType;
use ottla_streams::runtime::work_memory::request;
use serde_json::Value as Json;

use super::{ReaderSchema, WatchedRegistry, is_field_of, read};
use crate::formats::{FormatError, FormatName, Layout, Part};
use crate::types::{Field, SqlType};
use crate::value::Value;

/// The defaults in the latest schema of a topic. They are requested when a record first lacks a column.
#[derive(Debug)]
pub(super) struct Defaults {
    registry: Arc<dyn SchemaStore>,
    part: Part,
    is_unwrapped: bool,
    /// The columns and fields that are read.
    used: Vec<Field>,
    latest: OnceLock<Option<Arc<ReaderSchema>>>,
}

/// The schema of the field for a column.
fn field_of<'s>(schema: &'s Schema, column: &Field) -> Option<&'s Schema> {
    schema.fields().iter().find(|field| is_field_of(&field.name, &column.name)).map(|field| &*field.schema)
}

/// Whether a struct of the writer has fewer fields than are read. The fields that are not read have no name.
fn lacks_field(used: &[Field], writer: &Schema) -> bool {
    let lacks_nested = |column: &Field| {
        let (mut sql_type, mut depth) = (&column.sql_type, 0);
        while let SqlType::Array(inner) | SqlType::Map(_, inner) = sql_type {
            (sql_type, depth) = (inner, depth + 1);
        }
        let SqlType::Struct(fields) = sql_type else { return false };
        let own = (0..depth).fold(field_of(writer, column), |schema, _| schema.and_then(element));
        own.is_some_and(|own| lacks_field(fields, own))
    };
    writer.fields().iter().filter(|field| !field.name.is_empty()).count() < used.len() || used.iter().any(lacks_nested)
}

fn element(schema: &Schema) -> Option<&Schema> {
    if let Type::Array(inner) | Type::Map(_, inner) = &schema.kind { Some(inner) } else { None }
}

/// Fills the `used` ones among some columns.
fn complete_row(
    (columns, used): (&[Field], &[Field]),
    writer: &Schema,
    latest: &Schema,
    row: &mut [Value],
) -> Result<(), String> {
    for (column, value) in columns.iter().zip(row) {
        let Some(used) = used.iter().find(|used| used.name == column.name) else { continue };
        match (field_of(writer, column), field_of(latest, column)) {
            (Some(writer), Some(latest)) => complete((&column.sql_type, &used.sql_type), writer, latest, value)?,
            (None, Some(latest)) if let Some(default) = &latest.default => {
                let path = || format!("the default of {}", column.name);
                *value = read::value(&column.sql_type, latest, default, Part::Value, None, &path)?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// Fills the structs in a value, given its type and the used part of that.
fn complete(types: (&SqlType, &SqlType), writer: &Schema, latest: &Schema, value: &mut Value) -> Result<(), String> {
    match (types, value, element(writer).zip(element(latest))) {
        ((SqlType::Struct(fields), SqlType::Struct(used)), Value::Struct(row), _) => {
            complete_row((fields, used), writer, latest, Arc::make_mut(row))
        }
        ((SqlType::Array(inner), SqlType::Array(used)), Value::Array(all), Some((writer, latest))) => {
            Arc::make_mut(all).iter_mut().try_for_each(|one| complete((inner, used), writer, latest, one))
        }
        ((SqlType::Map(_, inner), SqlType::Map(_, used)), Value::Map(all), Some((writer, latest))) => {
            Arc::make_mut(all).iter_mut().try_for_each(|(_, one)| complete((inner, used), writer, latest, one))
        }
        _ => Ok(()),
    }
}

fn add_names<'f>(field: &'f Field, names: &mut Vec<&'f str>) {
    names.push(&field.name);
    let mut sql_type = &field.sql_type;
    while let SqlType::Array(inner) | SqlType::Map(_, inner) = sql_type {
        sql_type = inner;
    }
    if let SqlType::Struct(fields) = sql_type {
        fields.iter().for_each(|inner| add_names(inner, names));
    }
}

/// Removes the fields of an Avro schema that are not named, or that have no default other than null, at any depth.
/// Returns whether a field remains.
fn retain_defaults(schema: &mut Json, names: &[&str]) -> bool {
    match schema {
        Json::Array(branches) => {
            branches.iter_mut().filter_map(|one| retain_defaults(one, names).then_some(())).count() > 0
        }
        Json::Object(members) => {
            let Some(Json::Array(fields)) = members.get_mut("fields") else {
                return members.iter_mut().any(|(key, inner)| key != "default" && retain_defaults(inner, names));
            };
            fields.retain_mut(|field| {
                let is_named =
                    field["name"].as_str().is_some_and(|own| names.iter().any(|name| is_field_of(own, name)));
                is_named && (!field["default"].is_null() || retain_defaults(&mut field["type"], names))
            });
            !fields.is_empty()
        }
        _ => false,
    }
}

impl Defaults {
    pub(super) fn new(layout: &Layout, registry: Option<&Arc<dyn SchemaStore>>, used: &[Field]) -> Option<Self> {
        let registry = WatchedRegistry::new(Arc::clone(registry.filter(|_| layout.format.name() == FormatName::Avro)?));
        let used = match used {
            [Field { sql_type: SqlType::Struct(fields), .. }] if layout.is_unwrapped() => fields.to_vec(),
            _ if layout.is_unwrapped() => return None,
            _ => used.to_vec(),
        };
        Some(Self { registry, part: layout.part, is_unwrapped: layout.is_unwrapped(), used, latest: OnceLock::new() })
    }

    /// A recursive schema has a Connect form only without its recursive fields, which need not be used.
    fn reader(&self, topic: &str, stored: StoredSchema) -> Result<Option<Arc<ReaderSchema>>, FormatError> {
        let read = |stored| ReaderSchema::new(topic, FormatName::Avro, stored, None, &*self.registry);
        read(stored.clone()).or_else(|error| {
            let mut schema = serde_json::from_str(&stored.1).map_err(|_| error)?;
            let mut names = Vec::new();
            self.used.iter().for_each(|field| add_names(field, &mut names));
            retain_defaults(&mut schema, &names);
            let unusable =
                |error| FormatError::Deserialize(format!("The defaults of topic {topic} cannot be read: {error}"));
            read((stored.0, schema.to_string(), stored.2)).map_err(unusable)
        })
    }

    /// Completes the row of a record.
    pub(super) fn fill(
        &self,
        topic: &str,
        columns: &[Field],
        writer: &Schema,
        row: &mut [Value],
    ) -> Result<(), FormatError> {
        if !lacks_field(&self.used, writer) {
            return Ok(());
        }
        if self.latest.get().is_none() {
            let latest = task::wait(request(self.registry.latest(&self.part.subject(topic))));
            let latest = latest.map_err(|error| FormatError::Registry(error.message))?;
            let reader = match latest.filter(|(_, stored)| stored.0 == SchemaType::Avro) {
                Some((_, stored)) => self.reader(topic, stored)?,
                None => None,
            };
            self.latest.get_or_init(|| reader);
        }
        let Some(latest) = self.latest.get().and_then(Option::as_ref) else { return Ok(()) };
        let completed = match (columns, row) {
            ([Field { sql_type: SqlType::Struct(fields), .. }], [Value::Struct(row)]) if self.is_unwrapped => {
                complete_row((fields, &self.used), writer, &latest.schema, Arc::make_mut(row))
            }
            _ if self.is_unwrapped => Ok(()),
            (_, row) => complete_row((columns, &self.used), writer, &latest.schema, row),
        };
        completed.map_err(|cause| FormatError::Deserialize(format!("Cannot decode a record of topic {topic}: {cause}")))
    }
}
