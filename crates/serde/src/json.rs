//! [`JsonSchema`]: JSON with a JSON Schema.

use ottla_schemas::json::Json;
use ottla_schemas::{Schema, SchemaType};
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};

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
        let classify = |error: &dyn std::fmt::Display| {
            let is_json = serde_json::from_slice::<IgnoredAny>(data).is_ok();
            if is_json || writer.validator.is_none() { Error::mismatch(error) } else { Error::malformed(error) }
        };
        check(writer, validates, data).map_err(|error| classify(&error))?;
        serde_json::from_slice(data).or_else(|_| {
            let exact = with_integers(data);
            // The first validation compared these numbers as doubles.
            check(writer, validates, &exact).map_err(|error| classify(&error))?;
            serde_json::from_slice(&exact).map_err(|error| classify(&error))
        })
    }
}

/// JSON Schema counts `1.0` as an integer, but `serde_json` does not. Rewrites such numbers in a document.
fn with_integers(mut json: &[u8]) -> Vec<u8> {
    let (mut out, mut is_in_string) = (Vec::with_capacity(json.len()), false);
    while let Some(first) = json.first() {
        let is_number = !is_in_string && matches!(first, b'-' | b'0'..=b'9');
        let length = match first {
            b'\\' => json.len().min(2),
            _ if is_number => json.iter().take_while(|byte| b"0123456789.eE+-".contains(byte)).count(),
            _ => 1,
        };
        let (token, rest) = json.split_at(length);
        match is_number.then(|| exact_integer(token)).flatten() {
            Some(integer) => out.extend(integer.to_string().bytes()),
            None => out.extend(token),
        }
        is_in_string ^= *first == b'"';
        json = rest;
    }
    out
}

/// The value of a JSON number without a fraction. It is read from the digits, because a double would round.
fn exact_integer(number: &[u8]) -> Option<i128> {
    serde_json::from_slice::<f64>(number).ok()?;
    let number = str::from_utf8(number).ok()?;
    let (sign, number) = number.strip_prefix('-').map_or((1, number), |magnitude| (-1, magnitude));
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = [whole, fraction].concat();
    let significant = digits.trim_end_matches('0');
    if significant.is_empty() {
        return Some(0);
    }
    let zeros = i64::from(exponent.parse::<i32>().ok()?) + whole.len() as i64 - significant.len() as i64;
    let magnitude = significant.parse::<u64>().ok()?.checked_mul(10_u64.checked_pow(zeros.try_into().ok()?)?)?;
    Some(sign * i128::from(magnitude))
}

fn check(schema: &Parsed, validates: bool, data: &[u8]) -> Result<(), Box<dyn std::error::Error>> {
    let validator = schema.validator.as_ref().ok_or_else(|| schema.mismatch(SchemaType::Json))?;
    if validates {
        validator.check(&serde_json::from_slice::<Json>(data)?)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbers_that_are_exact_integers_are_rewritten() {
        let rewritten = |json: &str| String::from_utf8(with_integers(json.as_bytes())).unwrap();
        assert_eq!(rewritten("[1.0,-2e3,0.0,0.50E+1,9007199254740993.0]"), "[1,-2000,0,5,9007199254740993]");
        assert_eq!(rewritten("[-0,-0.0,-0e0]"), "[0,0,0]");
        assert_eq!(rewritten(r#"{"\\":1.0,"\"1.0":"2.0"}"#), r#"{"\\":1,"\"1.0":"2.0"}"#);
        for same in ["1.5", "4503599627370497.5", "1.00000000000000001", "1e-999999999", "1e30", "01.0", "1.", "\\"] {
            assert_eq!(rewritten(same), same);
            assert_eq!(rewritten(&format!("-{same}")), format!("-{same}"));
        }
        assert_eq!(rewritten("--0"), "--0");
    }
}
