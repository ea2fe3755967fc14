//! [`Fields`]: data that has fields, which is a struct with its schema, or a map without one.

use std::collections::HashSet;
use std::sync::Arc;

use crate::DataError;
use crate::config::{Config, ConfigKey, ConfigType, Importance, InvalidConfig, Valid};
use crate::data::{Data, Field, Schema, Type, Value};

/// How many schemas a transformation remembers with what it made of them.
const MAX_REMEMBERED: usize = 16;

/// The property that says whether nulls become the defaults of their fields.
pub(super) const REPLACE_NULL: ConfigKey = ConfigKey {
    name: "replace.null.with.default",
    kind: ConfigType::Boolean,
    default: Some("false"),
    valid: Valid::Any,
    importance: Importance::Medium,
    doc: "Whether the null of an optional field is replaced with the field's default value.",
};

/// Data that has fields, which is a struct with its schema, or a map without one.
#[derive(Debug)]
pub(super) enum Fields {
    /// Entries whose keys are names.
    Map(Vec<(Value, Value)>),
    /// As many values as the schema has fields.
    Struct(Arc<Schema>, Vec<Value>),
}

impl Fields {
    /// The fields of data that is not null.
    pub(super) fn of(data: Data) -> Result<Self, DataError> {
        match (data.schema, data.value) {
            (None, Value::Map(entries)) => Ok(Self::Map(entries)),
            (Some(schema), Value::Struct(values)) if schema.fields().len() == values.len() => {
                Ok(Self::Struct(schema, values))
            }
            (None, _) => Err(DataError::new("Data without a schema must be a map.")),
            (Some(_), _) => Err(DataError::new("Data with a schema must be a struct.")),
        }
    }
}

/// Whether there is no value. Comparing would look into structs.
pub(super) fn is_null(value: &Value) -> bool {
    matches!(value, Value::Null)
}

/// A field's value, or the [default](Schema::default_for_null) that replaces its null.
pub(super) fn or_default(value: Value, field: &Field, replaces_null: bool) -> Value {
    if is_null(&value) { field.schema.default_for_null(replaces_null).cloned().unwrap_or(value) } else { value }
}

/// [`or_default`] for all values of a struct.
pub(super) fn all_or_default(mut values: Vec<Value>, schema: &Schema, replaces_null: bool) -> Vec<Value> {
    values.truncate(schema.fields().len());
    for (value, field) in values.iter_mut().zip(schema.fields()) {
        if is_null(value) {
            *value = or_default(Value::Null, field, replaces_null);
        }
    }
    values
}

/// The position of a field in a struct.
pub(super) fn position(schema: &Schema, name: &str) -> Option<usize> {
    schema.fields().iter().position(|field| field.name == name)
}

/// The value of an entry.
pub(super) fn entry<'m>(map: &'m [(Value, Value)], name: &str) -> Option<&'m Value> {
    map.iter().find(|(key, _)| is_name(key, name)).map(|(_, value)| value)
}

/// Sets the value of an entry, which is added if the map lacks it.
pub(super) fn set_entry(map: &mut Vec<(Value, Value)>, name: &str, value: Value) {
    match map.iter_mut().find(|(key, _)| is_name(key, name)) {
        Some((_, old)) => *old = value,
        None => map.push((Value::String(name.to_owned()), value)),
    }
}

/// Whether the key of an entry is this name.
pub(super) fn is_name(key: &Value, name: &str) -> bool {
    matches!(key, Value::String(text) if text == name)
}

/// The schema of a struct with other fields. Name, version, doc and parameters stay; it is required and has no default.
pub(super) fn with_fields(schema: &Schema, fields: Vec<Field>) -> Result<Schema, DataError> {
    let mut names = HashSet::new();
    if let Some(twice) = fields.iter().find(|field| !names.insert(field.name.as_str())) {
        return Err(DataError::new(format!("Two fields would be named {}.", twice.name)));
    }
    Ok(Schema {
        kind: Type::Struct(fields),
        is_optional: false,
        default: None,
        name: schema.name.clone(),
        version: schema.version,
        doc: schema.doc.clone(),
        parameters: schema.parameters.clone(),
    })
}

/// The schemas that a transformation made of others, by the address of the other. The oldest makes room.
#[derive(Debug, Default)]
pub(super) struct Remembered(Vec<(Arc<Schema>, Arc<Schema>)>);

impl Remembered {
    /// What was made of a schema, or is made now.
    pub(super) fn get_or_make(
        &mut self,
        schema: &Arc<Schema>,
        make: impl FnOnce(&Schema) -> Result<Schema, DataError>,
    ) -> Result<Arc<Schema>, DataError> {
        if let Some((_, made)) = self.0.iter().find(|(from, _)| Arc::ptr_eq(from, schema)) {
            return Ok(made.clone());
        }
        let made = Arc::new(make(schema)?);
        if self.0.len() == MAX_REMEMBERED {
            self.0.remove(0);
        }
        self.0.push((schema.clone(), made.clone()));
        Ok(made)
    }
}

/// The value of a property whose default is null: `None` if it is not given. As in Kafka, an empty string is a value.
pub(super) fn given(config: &Config, key: &ConfigKey) -> Result<Option<String>, InvalidConfig> {
    config.0.contains_key(key.name).then(|| config.string(&ConfigKey { default: None, ..*key })).transpose()
}
