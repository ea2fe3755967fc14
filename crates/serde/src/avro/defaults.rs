//! The default values of fields.

use std::borrow::Cow;

use ottla_schemas::avro::types::{Definition, Field, Kind, Primitive, Type};
use ottla_schemas::avro::{Fault, Schema};
use ottla_schemas::json::Json;

use super::{Budget, in_branch};
use crate::value::{Invalid, Value};

/// The value of a field that the data lacks.
pub(super) fn default_of<'a>(schema: &'a Schema, field: &'a Field, budget: &mut Budget) -> Result<Value<'a>, Invalid> {
    let default = field.default.as_ref().ok_or_else(|| Invalid::new(Fault::MissingField(field.name.clone())))?;
    value(schema, &field.field_type, default, budget).map_err(|error| error.within(&field.name))
}

fn value<'a>(schema: &'a Schema, of: &'a Type, json: &'a Json, budget: &mut Budget) -> Result<Value<'a>, Invalid> {
    budget.spend(json.as_str().map_or(0, str::len))?;
    budget.enter()?;
    let converted = convert(schema, of, json, budget);
    budget.leave(converted)?.with_logical_type(schema.logical_type(of))
}

fn convert<'a>(schema: &'a Schema, of: &'a Type, json: &'a Json, budget: &mut Budget) -> Result<Value<'a>, Invalid> {
    let converted = match (&of.kind, json) {
        (Kind::Primitive(primitive), json) => of_primitive(*primitive, json),
        (Kind::Array(item_type), Json::Array(items)) => {
            let items = items.iter().map(|item| value(schema, item_type, item, budget));
            Some(Value::Array(items.collect::<Result<_, _>>()?))
        }
        (Kind::Map(value_type), Json::Object(members)) => {
            let mut entries = Vec::new();
            for (key, member) in members {
                entries.push((Value::text(key), value(schema, value_type, member, budget)?));
            }
            Some(Value::Map(entries))
        }
        (Kind::Union(branches), json) => branches
            .iter()
            .find_map(|branch| Some(in_branch(schema, branches, branch, value(schema, branch, json, budget).ok()?))),
        (Kind::Named(id), json) => match (&schema.named_type(*id).definition, json) {
            (Definition::Record { fields, .. }, Json::Object(_)) => {
                let mut entries = Vec::new();
                for field in fields {
                    let member = match json.get(&field.name) {
                        Some(member) => value(schema, &field.field_type, member, budget)?,
                        None => default_of(schema, field, budget)?,
                    };
                    entries.push((Value::text(&field.name), member));
                }
                Some(Value::Map(entries))
            }
            (Definition::Enum { symbols, .. }, Json::String(symbol)) => {
                symbols.contains(symbol).then(|| Value::text(symbol))
            }
            (Definition::Fixed { .. }, json) => of_primitive(Primitive::Bytes, json),
            _ => None,
        },
        _ => None,
    };
    converted.ok_or_else(|| Invalid::new("the default does not fit the type of its field"))
}

fn of_primitive(primitive: Primitive, json: &Json) -> Option<Value<'_>> {
    Some(match (primitive, json) {
        (Primitive::Null, Json::Null) => Value::Null,
        (Primitive::Boolean, Json::Bool(value)) => Value::Bool(*value),
        (Primitive::Int | Primitive::Long, Json::Number(number)) => Value::Integer(number.as_i64()?.into()),
        (Primitive::Float, Json::Number(number)) => Value::Float(number.as_f64()? as f32),
        (Primitive::Double, Json::Number(number)) => Value::Double(number.as_f64()?),
        (Primitive::Float | Primitive::Double, Json::String(text)) => {
            Value::Float(text.parse::<f32>().ok().filter(|number| !number.is_finite())?)
        }
        (Primitive::String, Json::String(text)) => Value::text(text),
        (Primitive::Bytes, Json::String(text)) => {
            let bytes: Option<Vec<u8>> = text.chars().map(|character| u8::try_from(character).ok()).collect();
            Value::Bytes(Cow::Owned(bytes?))
        }
        _ => return None,
    })
}
