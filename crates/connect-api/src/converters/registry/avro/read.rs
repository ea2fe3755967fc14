//! Values from the JSON that Avro's decoder makes.

use ottla_schemas::avro::Schema as AvroSchema;
use ottla_schemas::avro::types::{Definition, Kind, Primitive, Type as AvroType};
use ottla_schemas::json::Json;

use super::adopt::map_entry;
use super::options::{Options, UNION};
use crate::DataError;
use crate::converters::filling::Filling;
use crate::converters::projection::ANY_BRANCH;
use crate::data::{Decimal, Field, Logical, Schema, Type, Value};

/// Reads values with the schema of Avro and the one that Connect has for it.
#[derive(Clone, Copy)]
pub(super) struct ValueReader<'a> {
    pub(super) avro: &'a AvroSchema,
    pub(super) filling: &'a Filling,
}

impl ValueReader<'_> {
    /// A field without a name is skipped.
    fn field(self, avro: &AvroType, field: &Field, json: &Json) -> Option<Value> {
        if field.name.is_empty() { Some(Value::Null) } else { self.value(avro, &field.schema, json) }
    }

    pub(super) fn value(self, avro: &AvroType, schema: &Schema, json: &Json) -> Option<Value> {
        Some(match (&avro.kind, &schema.kind, json) {
            (_, _, Json::Null) => Value::Null,
            (Kind::Union(branches), kind, Json::Object(members)) => {
                let (name, json) = members.first()?;
                let mut branches = branches
                    .iter()
                    .filter(|branch| !matches!(branch.kind, Kind::Primitive(Primitive::Null)))
                    .enumerate();
                let (index, branch) = branches.find(|(_, branch)| self.avro.branch_name(branch) == name.as_str())?;
                match kind {
                    Type::Struct(fields) if matches!(schema.name.as_deref(), Some(UNION | ANY_BRANCH)) => {
                        let value = |(place, field)| {
                            if place == index { self.field(branch, field, json) } else { self.filling.null() }
                        };
                        Value::Struct(fields.iter().enumerate().map(value).collect::<Option<_>>()?)
                    }
                    _ => self.value(branch, schema, json)?,
                }
            }
            (_, Type::Struct(fields), _) if fields.len() == 1 && schema.name.as_deref() == Some(UNION) => {
                Value::Struct(vec![self.field(avro, fields.first()?, json)?])
            }
            (Kind::Array(items), Type::Array(inner), Json::Array(elements)) => {
                Value::Array(elements.iter().map(|element| self.value(items, inner, element)).collect::<Option<_>>()?)
            }
            (Kind::Array(items), Type::Map(keys, values), Json::Array(entries)) => {
                let [key_field, value_field] = map_entry(self.avro, items)?;
                let entry = |entry: &Json| {
                    let [(_, key), (_, value)] = entry.as_object()? else { return None };
                    Some((
                        self.value(&key_field.field_type, keys, key)?,
                        self.value(&value_field.field_type, values, value)?,
                    ))
                };
                Value::Map(entries.iter().map(entry).collect::<Option<_>>()?)
            }
            (Kind::Map(items), Type::Map(_, values), Json::Object(members)) => {
                let entry = |(key, value): &(String, Json)| {
                    Some((Value::String(key.clone()), self.value(items, values, value)?))
                };
                Value::Map(members.iter().map(entry).collect::<Option<_>>()?)
            }
            (Kind::Named(id), Type::Struct(fields), Json::Object(members)) => {
                let Definition::Record { fields: avro_fields, .. } = &self.avro.named_type(*id).definition else {
                    return None;
                };
                let parts = fields.iter().zip(avro_fields).zip(members);
                Value::Struct(
                    parts
                        .map(|((field, avro_field), (_, json))| self.field(&avro_field.field_type, field, json))
                        .collect::<Option<_>>()?,
                )
            }
            (_, _, json) => scalar(schema, json)?,
        })
    }
}

/// A value without parts. A decimal number has the fewest bytes.
fn scalar(schema: &Schema, json: &Json) -> Option<Value> {
    let whole = || if let Json::Number(number) = json { number.as_i64() } else { None };
    let floating = || match json {
        Json::Number(number) => number.as_f64(),
        json => json.as_str()?.parse().ok(),
    };
    Some(match (&schema.kind, json) {
        // Integers of fewer bits are cut off, as in Kafka.
        (Type::Int8, _) => Value::Int8(whole()? as i8),
        (Type::Int16, _) => Value::Int16(whole()? as i16),
        (Type::Int32, _) => Value::Int32(whole()?.try_into().ok()?),
        (Type::Int64, _) => Value::Int64(whole()?),
        (Type::Float32, _) => Value::Float32(floating()? as f32),
        (Type::Float64, _) => Value::Float64(floating()?),
        (Type::Boolean, Json::Bool(value)) => Value::Boolean(*value),
        (Type::String, Json::String(text)) => Value::String(text.clone()),
        (Type::Bytes, Json::String(text)) => {
            let bytes: Vec<u8> = text.chars().map(|letter| u8::try_from(letter).ok()).collect::<Option<_>>()?;
            match schema.logical() {
                Some(Logical::Decimal { .. }) => Value::Bytes(Decimal::shortest(&bytes).to_vec().into()),
                _ => Value::Bytes(bytes.into()),
            }
        }
        _ => return None,
    })
}

/// The value of a default, whose unions have no names for their branches.
pub(super) fn default_value(options: Options, schema: &Schema, json: &Json, filling: &Filling) -> Option<Value> {
    Some(match (&schema.kind, json) {
        (_, Json::Null) => return None,
        (Type::Array(items), Json::Array(elements)) => {
            Value::Array(elements.iter().map(|element| part(options, items, element, filling)).collect::<Option<_>>()?)
        }
        (Type::Map(keys, values), Json::Object(members)) if keys.kind == Type::String => {
            let entry = |(key, value): &(String, Json)| {
                Some((Value::String(key.clone()), part(options, values, value, filling)?))
            };
            Value::Map(members.iter().map(entry).collect::<Option<_>>()?)
        }
        (Type::Struct(fields), Json::Object(_)) if schema.name.as_deref() != Some(UNION) => {
            let field = |field: &Field| match json.get(&options.name(&field.name)) {
                Some(json) => part(options, &field.schema, json, filling),
                None if options.is_reader && field.schema.is_optional && field.schema.default.is_none() => {
                    filling.null()
                }
                None => filling.copy(field.schema.default.as_ref()?),
            };
            Value::Struct(fields.iter().map(field).collect::<Option<_>>()?)
        }
        // The default of a union belongs to the first branch that it fits.
        (Type::Struct(branches), _) if options.is_reader && schema.name.as_deref() == Some(UNION) => {
            let mut values = branches.iter().map(|_| filling.null()).collect::<Option<Vec<_>>>()?;
            let mut slots = values.iter_mut().zip(branches);
            let (slot, value) = slots
                .find_map(|(slot, branch)| Some((slot, default_value(options, &branch.schema, json, filling)?)))?;
            *slot = value;
            Value::Struct(values)
        }
        _ => scalar(schema, json)?,
    })
}

fn part(options: Options, schema: &Schema, json: &Json, filling: &Filling) -> Option<Value> {
    match json {
        Json::Null => schema.is_optional.then_some(Value::Null),
        json => default_value(options, schema, json, filling),
    }
}

/// A value that was written without a schema: the field that is not null has it.
pub(super) fn anything(json: &Json) -> Result<Value, DataError> {
    let members = json.as_object().unwrap_or_default();
    let Some((name, json)) = members.iter().find(|(_, json)| *json != Json::Null) else { return Ok(Value::Null) };
    let inner = json.as_object().and_then(|branch| branch.first()).map(|(_, json)| json);
    let kind = match name.as_str() {
        "boolean" => Type::Boolean,
        "bytes" => Type::Bytes,
        "double" => Type::Float64,
        "float" => Type::Float32,
        "int" => Type::Int32,
        "long" => Type::Int64,
        "string" => Type::String,
        "array" => {
            let elements = inner.and_then(Json::as_array).unwrap_or_default();
            return elements.iter().map(anything).collect::<Result<_, _>>().map(Value::Array);
        }
        _ => {
            let entries = inner.and_then(Json::as_array).unwrap_or_default();
            let part = |entry: &Json, name| entry.get(name).map_or(Ok(Value::Null), anything);
            let entries = entries.iter().map(|entry| Ok((part(entry, "key")?, part(entry, "value")?)));
            return entries.collect::<Result<_, _>>().map(Value::Map);
        }
    };
    let value = inner.and_then(|json| scalar(&Schema::new(kind), json));
    value.ok_or_else(|| DataError::new("the data does not match its schema"))
}
