//! [`Flatten`]: makes the fields of nested structs or maps fields of the outermost.

use std::collections::HashMap;
use std::sync::Arc;

use super::fields::{Fields, REPLACE_NULL, Remembered, is_null, or_default, with_fields};
use super::part::{Change, Rest};
use crate::DataError;
use crate::config::{Config, ConfigKey, ConfigType, Importance, InvalidConfig, Valid};
use crate::data::{Data, Field, Schema, Type, Value};

/// The deepest nesting.
const MAX_DEPTH: usize = 100;

/// The memory that the names of a flattened key or value may take: each repeats the names around it.
const MAX_NAME_BYTES: usize = 16 * 1024 * 1024;

const DELIMITER: ConfigKey = ConfigKey {
    name: "delimiter",
    kind: ConfigType::String,
    default: Some("."),
    valid: Valid::Any,
    importance: Importance::Medium,
    doc: "The delimiter between the names of a field and its nested field.",
};

/// Makes the fields of nested structs or maps fields of the outermost.
#[derive(Debug)]
pub(super) struct Flatten {
    delimiter: String,
    replaces_null: bool,
    schemas: Remembered,
}

impl Change for Flatten {
    const PROPERTIES: &'static [ConfigKey] = &[DELIMITER, REPLACE_NULL];

    fn new(config: &Config) -> Result<Self, InvalidConfig> {
        Ok(Self {
            delimiter: config.string(&DELIMITER)?,
            replaces_null: config.boolean(&REPLACE_NULL)?,
            schemas: Remembered::default(),
        })
    }

    fn change(&mut self, data: Data, _: &mut Rest) -> Result<Data, DataError> {
        if is_null(&data.value) {
            return Ok(data);
        }
        let mut names = Names { delimiter: &self.delimiter, bytes: 0 };
        match Fields::of(data)? {
            Fields::Map(entries) => {
                let mut flat = FlatMap::default();
                flat.add(entries, None, &mut names, 0)?;
                Ok(Data { schema: None, value: Value::Map(flat.entries) })
            }
            Fields::Struct(schema, values) => {
                let flat_schema = self.schemas.get_or_make(&schema, |schema| {
                    let mut fields = Vec::new();
                    let around =
                        Around { name: None, is_optional: schema.is_optional, default: schema.default.as_ref() };
                    add_fields(schema, &around, &mut names, &mut fields, 0)?;
                    with_fields(schema, fields)
                })?;
                let mut flat = Vec::with_capacity(flat_schema.fields().len());
                add_values(&schema, Value::Struct(values), self.replaces_null, &mut flat);
                Ok(Data { schema: Some(flat_schema), value: Value::Struct(flat) })
            }
        }
    }
}

/// Joins names, up to a bound.
struct Names<'d> {
    delimiter: &'d str,
    bytes: usize,
}

impl Names<'_> {
    fn join(&mut self, outer: Option<&str>, name: &str) -> Result<String, DataError> {
        let joined = match outer {
            Some(outer) if !outer.is_empty() => format!("{outer}{}{name}", self.delimiter),
            _ => name.to_owned(),
        };
        // An empty name takes memory too.
        self.bytes += joined.len() + size_of::<Field>();
        if self.bytes > MAX_NAME_BYTES { Err(DataError::new("Too many nested fields to flatten.")) } else { Ok(joined) }
    }
}

/// Entries with the places of their names: of two with one name, the later counts.
#[derive(Default)]
struct FlatMap {
    entries: Vec<(Value, Value)>,
    places: HashMap<String, usize>,
}

impl FlatMap {
    fn add(
        &mut self,
        entries: Vec<(Value, Value)>,
        outer: Option<&str>,
        names: &mut Names<'_>,
        depth: usize,
    ) -> Result<(), DataError> {
        check_depth(depth)?;
        for (key, value) in entries {
            let Value::String(key) = key else { return Err(DataError::new("A map key is not a valid field name.")) };
            let name = names.join(outer, &key)?;
            match value {
                Value::Map(inner) => self.add(inner, Some(&name), names, depth + 1)?,
                value => self.set(name, value),
            }
        }
        Ok(())
    }

    fn set(&mut self, name: String, value: Value) {
        if let Some(entry) = self.places.get(&name).and_then(|place| self.entries.get_mut(*place)) {
            entry.1 = value;
        } else {
            self.places.insert(name.clone(), self.entries.len());
            self.entries.push((Value::String(name), value));
        }
    }
}

/// What a field has from the structs that it lies in.
struct Around<'s> {
    name: Option<&'s str>,
    is_optional: bool,
    default: Option<&'s Value>,
}

/// Adds the fields of a struct. They are optional if a struct around them is, and have its default if they lack one.
fn add_fields(
    schema: &Schema,
    around: &Around<'_>,
    names: &mut Names<'_>,
    flat: &mut Vec<Field>,
    depth: usize,
) -> Result<(), DataError> {
    check_depth(depth)?;
    for (at, field) in schema.fields().iter().enumerate() {
        let name = names.join(around.name, &field.name)?;
        let is_optional = around.is_optional || field.schema.is_optional;
        let inherited = match around.default {
            Some(Value::Struct(values)) => values.get(at).filter(|value| !is_null(value)),
            _ => None,
        };
        let default = field.schema.default.as_ref().or(inherited);
        match &field.schema.kind {
            Type::Struct(_) => {
                let around = Around { name: Some(&name), is_optional, default };
                add_fields(&field.schema, &around, names, flat, depth + 1)?;
            }
            Type::Map(..) => return Err(DataError::new(format!("The map {name} cannot be flattened."))),
            _ => {
                let schema = Schema { is_optional, default: default.cloned(), ..Schema::clone(&field.schema) };
                flat.push(Field { name, schema: Arc::new(schema) });
            }
        }
    }
    Ok(())
}

/// Adds the values of a struct; that of a null struct are null. The schema has been flattened, so that depth and number
/// are within their bounds.
fn add_values(schema: &Schema, value: Value, replaces_null: bool, flat: &mut Vec<Value>) {
    let mut values = if let Value::Struct(values) = value { Some(values.into_iter()) } else { None };
    for field in schema.fields() {
        let value = values.as_mut().map(|values| values.next().unwrap_or(Value::Null));
        match (&field.schema.kind, value) {
            (Type::Struct(_), value) => add_values(&field.schema, value.unwrap_or(Value::Null), replaces_null, flat),
            (_, Some(value)) => flat.push(or_default(value, field, replaces_null)),
            (_, None) => flat.push(Value::Null),
        }
    }
}

fn check_depth(depth: usize) -> Result<(), DataError> {
    if depth < MAX_DEPTH { Ok(()) } else { Err(DataError::new("The fields are nested too deeply to flatten.")) }
}
