//! [`value`]: a value of MongoDB in the form of a schema.

use ottla_connect_api::DataError;
use ottla_connect_api::data::{DAY_MS, Decimal, Field, Logical, Schema, Type, Value};

use crate::database::precision::Precision;
use crate::mongodb::bson::{Bson, Document, Style};

/// Makes a value of a schema.
///
/// # Errors
/// When the value has another type, or would lose something.
pub(super) fn value(schema: &Schema, bson: &Bson, style: Style) -> Result<Value, DataError> {
    let other = || {
        let types = (bson.type_name(), schema.kind.name());
        DataError::new(format!("a value of type {} cannot be converted to {}", types.0, types.1))
    };
    if schema.is_optional && *bson == Bson::Null {
        return Ok(Value::Null);
    }
    Ok(match (&schema.kind, bson) {
        (Type::Boolean, Bson::Boolean(value)) => Value::Boolean(*value),
        (Type::String, Bson::String(text)) => Value::String(text.clone()),
        (Type::String, _) => {
            let text = bson.to_json(style);
            let quoted = text.strip_prefix('"').and_then(|text| text.strip_suffix('"'));
            Value::String(quoted.map_or_else(|| text.clone(), str::to_owned))
        }
        (Type::Bytes, Bson::Decimal128(number)) => {
            let Some(Logical::Decimal { scale }) = schema.logical() else { return Err(other()) };
            let number = Decimal::parse(&number.to_string()).and_then(|number| number.with_scale(scale));
            Value::Bytes(number.ok_or_else(other)?.to_bytes().into())
        }
        (Type::Bytes, Bson::Binary(binary)) => Value::Bytes(binary.bytes.clone().into()),
        (Type::Bytes, Bson::String(text)) => Value::Bytes(text.clone().into_bytes().into()),
        (Type::Bytes, Bson::Document(document)) => Value::Bytes(document.to_bytes()?.into()),
        (Type::Array(items), Bson::Array(elements)) => {
            Value::Array(elements.iter().map(|element| value(items, element, style)).collect::<Result<_, _>>()?)
        }
        (Type::Map(_, values), Bson::Document(document)) => {
            let entry = |(name, inner): &(String, Bson)| {
                Ok::<_, DataError>((Value::String(name.clone()), value(values, inner, style)?))
            };
            Value::Map(document.0.iter().map(entry).collect::<Result<_, _>>()?)
        }
        (Type::Struct(fields), Bson::Document(document)) => {
            Value::Struct(fields.iter().map(|field| member(field, document, style)).collect::<Result<_, _>>()?)
        }
        _ => number(schema, bson).ok_or_else(other)?,
    })
}

/// The value of a field, which may lie within a document: `ns.db`.
fn member(field: &Field, document: &Document, style: Style) -> Result<Value, DataError> {
    let Field { name, schema } = field;
    match (document.look_up(name), &schema.default) {
        (Some(found), _) => value(schema, found, style).map_err(|error| error.context(name)),
        (None, Some(default)) => Ok(default.clone()),
        (None, None) if schema.is_optional => Ok(Value::Null),
        (None, None) => Err(DataError::new(format!("the document has no field {name}"))),
    }
}

/// A number or a date. `None` if it would lose something.
fn number(schema: &Schema, bson: &Bson) -> Option<Value> {
    let whole = match (bson, schema.logical()) {
        (Bson::DateTime(ms), Some(Logical::Date)) => Some(ms.div_euclid(DAY_MS)),
        (Bson::DateTime(ms), Some(Logical::Time)) => Some(ms.rem_euclid(DAY_MS)),
        (Bson::DateTime(ms), _) => Some(*ms),
        (Bson::Timestamp(timestamp), _) => Some(i64::from(timestamp.seconds) * 1_000),
        (number, _) => number.as_i64(),
    };
    let float = if let Bson::Double(number) = bson { Some(*number) } else { whole.map(|number| number as f64) };
    let checked = |precision: Precision| {
        let is_exact = match (bson, whole) {
            (Bson::Double(number), _) => !number.is_finite() || precision.keeps_double(*number),
            (_, whole) => precision.keeps_integer(whole?),
        };
        float.filter(|_| is_exact)
    };
    Some(match schema.kind {
        Type::Int8 => Value::Int8(whole?.try_into().ok()?),
        Type::Int16 => Value::Int16(whole?.try_into().ok()?),
        Type::Int32 => Value::Int32(whole?.try_into().ok()?),
        Type::Int64 => Value::Int64(whole?),
        Type::Float32 => Value::Float32(checked(Precision::Float32)? as f32),
        Type::Float64 => Value::Float64(checked(Precision::Float64)?),
        _ => return None,
    })
}
