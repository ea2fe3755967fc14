//! Values as the JSON of Protobuf.

use std::collections::HashMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_schemas::json::Json;
use serde_json::Number;

use super::options::{Options, is_union};
use super::shape::{Member, Shape, Slot};
use crate::DataError;
use crate::data::{DAY_MS, Decimal, Field, Logical, Moment, Schema, Type, Value, java};
use crate::warnings::PROTOBUF_NULL;

type Members = Vec<(String, Json)>;

const NULL_COLLECTION: &str = "Protobuf cannot represent a null array or map; use AvroConverter, or set the converter's \
    allow.lossy.conversions=true to write an empty one";

/// Writes values. `None` stands for a null, which has no JSON.
#[derive(Clone, Copy)]
pub(super) struct ValueWriter {
    pub(super) options: Options,
}

impl ValueWriter {
    pub(super) fn value(self, shape: &Shape, schema: &Schema, value: &Value) -> Result<Option<Json>, DataError> {
        if *value == Value::Null {
            return match schema.default_for_null(self.options.null_is_default) {
                Some(default) => self.value(shape, schema, default),
                None => Ok(None),
            };
        }
        match (shape, &schema.kind, value) {
            (Shape::Array(element), Type::Array(items), Value::Array(elements)) => {
                let element =
                    |value| self.value(element, items, value)?.ok_or_else(|| DataError::new("an element is null"));
                elements.iter().map(element).collect::<Result<_, _>>().map(|elements| Some(Json::Array(elements)))
            }
            (Shape::Map(_) | Shape::Entries(..), Type::Map(keys, values), Value::Map(entries)) => {
                self.map(shape, (keys, values), entries).map(Some)
            }
            (Shape::Message(slots), Type::Struct(fields), Value::Struct(values)) => {
                self.message(slots, fields, values).map(|members| Some(Json::Object(members)))
            }
            _ => scalar(shape, schema, value).map(Some).ok_or_else(|| {
                DataError::new(format!("a value of type {} does not match the message", value.type_name()))
            }),
        }
    }

    fn map(
        self,
        shape: &Shape,
        (keys, values): (&Schema, &Schema),
        entries: &[(Value, Value)],
    ) -> Result<Json, DataError> {
        let (mut object, mut array) = (Members::new(), Vec::new());
        for (key, value) in entries {
            match shape {
                Shape::Entries(key_shape, value_shape) => {
                    let key = self.value(key_shape, keys, key)?.map(|key| ("key".to_owned(), key));
                    let value = self.value(value_shape, values, value)?.map(|value| ("value".to_owned(), value));
                    array.push(Json::Object(key.into_iter().chain(value).collect()));
                }
                Shape::Map(value_shape) => {
                    let key = crate::data::java_text(Some(keys), key);
                    let value = self.value(value_shape, values, value)?;
                    object.push((key, value.ok_or_else(|| DataError::new("a map value is null"))?));
                }
                _ => return Err(DataError::new("the message has no map")),
            }
        }
        Ok(if matches!(shape, Shape::Map(_)) { Json::Object(object) } else { Json::Array(array) })
    }

    /// Rejects or reports the null of a field if readers would see another value.
    fn check_null(self, shape: &Shape, field: &str) -> Result<(), DataError> {
        match shape {
            Shape::Array(_) | Shape::Map(_) | Shape::Entries(..) if !self.options.allows_loss => {
                return Err(DataError::new(format!("{field}: {NULL_COLLECTION}")));
            }
            Shape::Array(_) | Shape::Map(_) | Shape::Entries(..) => PROTOBUF_NULL.report(field),
            Shape::Scalar | Shape::Enum if !self.options.has_labels => PROTOBUF_NULL.report(field),
            _ => {}
        }
        Ok(())
    }

    fn message(self, slots: &[Slot], fields: &[Field], values: &[Value]) -> Result<Members, DataError> {
        let members = slots.iter().flat_map(|slot| match slot {
            Slot::Field(member) => std::slice::from_ref(member),
            Slot::Oneof(members) => members.as_slice(),
        });
        let members: HashMap<&str, &Member> = members.map(|member| (member.name.as_str(), member)).collect();
        let mut out = Members::with_capacity(fields.len());
        for (field, value) in fields.iter().zip(values) {
            let (field, value) = match value {
                Value::Struct(branches) if is_union(&field.schema) => {
                    let mut branches = field.schema.fields().iter().zip(branches);
                    match branches.find(|(_, value)| **value != Value::Null) {
                        Some(branch) => branch,
                        None => continue,
                    }
                }
                Value::Null if is_union(&field.schema) => continue,
                value => (field, value),
            };
            let name = self.options.name(&field.name)?;
            let member =
                members.get(name.as_str()).ok_or_else(|| DataError::new(format!("the message has no field {name}")))?;
            // The old row of a change event has null for each column that the database has not logged.
            let options = Options { allows_loss: self.options.allows_loss || field.name == "before", ..self.options };
            let json = Self { options }.value(&member.shape, &field.schema, value);
            let json = json.map_err(|error| error.context(name))?;
            if json.is_none() {
                self.check_null(&member.shape, &field.name)?;
            }
            out.extend(json.map(|json| (member.json_name.clone(), json)));
        }
        Ok(out)
    }
}

fn scalar(shape: &Shape, schema: &Schema, value: &Value) -> Option<Json> {
    let floating = |number: f64, text: String| Number::from_f64(number).map_or(Json::String(text), Json::Number);
    let whole = |name: &str, number: i64| (name.to_owned(), Json::Number(number.into()));
    Some(match (shape, schema.logical(), value) {
        (Shape::Decimal, Some(Logical::Decimal { scale }), Value::Bytes(bytes)) => {
            let precision = i64::try_from(Decimal::from_bytes(bytes, 0)?.precision()).ok()?;
            let value = ("value".to_owned(), Json::String(BASE64_STANDARD.encode(bytes)));
            Json::Object(vec![value, whole("precision", precision), whole("scale", scale.into())])
        }
        (Shape::Date, _, Value::Int32(days)) => {
            let date = Moment::from_ms(i64::from(*days) * DAY_MS);
            Json::Object(vec![
                whole("year", date.year),
                whole("month", date.month.into()),
                whole("day", date.day.into()),
            ])
        }
        (Shape::Time, _, Value::Int32(ms)) if (0..DAY_MS).contains(&i64::from(*ms)) => {
            let ms = i64::from(*ms);
            let nanos = whole("nanos", ms % 1_000 * 1_000_000);
            let parts =
                [whole("hours", ms / 3_600_000), whole("minutes", ms / 60_000 % 60), whole("seconds", ms / 1_000 % 60)];
            Json::Object(parts.into_iter().chain([nanos]).collect())
        }
        (Shape::Timestamp | Shape::ExactTimestamp, _, Value::Int64(ms)) => {
            Json::String(Moment::from_ms(*ms).to_string())
        }
        (Shape::Enum, _, Value::String(constant)) => Json::String(constant.clone()),
        (Shape::Enum, _, Value::Int32(number)) => Json::Number((*number).into()),
        (Shape::Wrapped, _, value) => Json::Object(vec![("value".to_owned(), scalar(&Shape::Scalar, schema, value)?)]),
        (Shape::Scalar, _, value) => match value {
            Value::Int8(number) => Json::Number((*number).into()),
            Value::Int16(number) => Json::Number((*number).into()),
            Value::Int32(number) => Json::Number((*number).into()),
            Value::Int64(number) => Json::Number((*number).into()),
            Value::Float32(number) => floating((*number).into(), java::float(*number)),
            Value::Float64(number) => floating(*number, java::double(*number)),
            Value::Boolean(value) => Json::Bool(*value),
            Value::String(text) => Json::String(text.clone()),
            Value::Bytes(bytes) => Json::String(BASE64_STANDARD.encode(bytes)),
            Value::Null | Value::Array(_) | Value::Map(_) | Value::Struct(_) => return None,
        },
        _ => return None,
    })
}
