//! [`JsonSchema`]: JSON with a JSON Schema.

use ottla_schemas::json::Json;
use ottla_schemas::{Schema, SchemaType};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::schema::Parsed;
use crate::value::to_value;
use crate::{Decode, Encode, Error, Format};

/// JSON, as `serde_json` reads and writes it, validated against the schema that it is written with.
///
/// `None` is written as `null`; use `#[serde(skip_serializing_if = "Option::is_none")]` if the schema forbids that.
/// A schema rejects unknown fields only with `"additionalProperties": false`.
/// Its defaults are not applied: use `#[serde(default)]`. The record name in subjects is its `title`.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct JsonSchema;

impl<T> Format<T> for JsonSchema {
    const TYPE: SchemaType = SchemaType::Json;

    fn record_name(schema: Option<&Parsed>) -> Option<String> {
        let Schema::Json(schema) = &schema?.schema else { return None };
        Json::parse(&schema.canonical()).ok()?.get("title")?.as_str().map(str::to_owned)
    }
}

impl<T: Serialize> Encode<T> for JsonSchema {
    fn encode(schema: &Parsed, value: &T, validates: bool, out: &mut Vec<u8>) -> Result<(), Error> {
        let start = out.len();
        serde_json::to_writer(&mut *out, value).map_err(Error::value)?;
        let data = &out[start..];
        // serde_json writes these numbers as null.
        if data.windows(4).any(|word| word == b"null") && to_value(value).is_ok_and(|value| !value.is_finite()) {
            return Err(Error::value("JSON cannot represent NaN or infinity"));
        }
        check(schema, validates, data).map_err(Error::value)
    }
}

impl<T: DeserializeOwned> Decode<T> for JsonSchema {
    fn decode(writer: &Parsed, _: Option<&Parsed>, validates: bool, data: &[u8]) -> Result<T, Error> {
        check(writer, validates, data).map_err(Error::record)?;
        serde_json::from_slice(data).or_else(|error| {
            let retried = serde_json::from_slice(data).map(with_integers).and_then(serde_json::from_value);
            retried.map_err(|_| Error::record(error))
        })
    }
}

/// JSON Schema counts `1.0` as an integer, but `serde_json` does not. Converts such numbers if they are exact.
fn with_integers(value: Value) -> Value {
    const EXACT_BELOW: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
    match value {
        Value::Array(items) => items.into_iter().map(with_integers).collect(),
        Value::Object(members) => members.into_iter().map(|(name, value)| (name, with_integers(value))).collect(),
        value => match value.as_f64() {
            Some(number) if number.fract() == 0.0 && number.abs() < EXACT_BELOW => Value::from(number as i64),
            _ => value,
        },
    }
}

fn check(schema: &Parsed, validates: bool, data: &[u8]) -> Result<(), Box<dyn std::error::Error>> {
    let validator = schema.validator.as_ref().ok_or_else(|| schema.mismatch(SchemaType::Json))?;
    if validates {
        validator.check(&serde_json::from_slice::<Json>(data)?)?;
    }
    Ok(())
}
