//! [`Known`]: messages that have a JSON form of their own.
//!
//! The codec treats them like all messages. Here their plain form, an object with all fields, becomes the special one
//! and back.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::decode::Decoder;
use super::encode::Encoder;
use super::types::json_name;
use super::{Fault, InvalidData, time};
use crate::json::Json;

type Members = Vec<(String, Json)>;

/// Messages that have a JSON form of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Known {
    Any,
    Duration,
    FieldMask,
    ListValue,
    Struct,
    Timestamp,
    Value,
    /// A scalar that may be missing. This is its default value.
    Wrapper(Default),
}

/// The default value of a wrapped scalar.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Default {
    False,
    Text,
    Zero,
    Long,
    Float,
}

fn take(members: &mut Members, name: &str) -> Option<Json> {
    let place = members.iter().position(|(known, _)| known == name)?;
    Some(members.swap_remove(place).1)
}

fn object(members: impl IntoIterator<Item = (&'static str, Json)>) -> Json {
    Json::Object(members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}

impl Known {
    pub(super) fn named(full_name: &str) -> Option<Self> {
        Some(match full_name.strip_prefix("google.protobuf.")? {
            "Any" => Self::Any,
            "Duration" => Self::Duration,
            "FieldMask" => Self::FieldMask,
            "ListValue" => Self::ListValue,
            "Struct" => Self::Struct,
            "Timestamp" => Self::Timestamp,
            "Value" => Self::Value,
            "BoolValue" => Self::Wrapper(Default::False),
            "StringValue" | "BytesValue" => Self::Wrapper(Default::Text),
            "Int32Value" | "UInt32Value" => Self::Wrapper(Default::Zero),
            "Int64Value" | "UInt64Value" => Self::Wrapper(Default::Long),
            "FloatValue" | "DoubleValue" => Self::Wrapper(Default::Float),
            _ => return None,
        })
    }

    /// Whether the message stands for any JSON, also for `null`.
    pub(super) fn is_any_json(self) -> bool {
        self == Self::Value
    }

    /// The special form of a message that has these fields.
    pub(super) fn decoded(
        self,
        decoder: &mut Decoder<'_>,
        mut members: Members,
        depth: usize,
    ) -> Result<Json, InvalidData> {
        let number = |value: Option<Json>| match value {
            Some(Json::Number(number)) => number.as_i64(),
            Some(Json::String(text)) => text.parse().ok(),
            _ => Some(0),
        };
        Ok(match self {
            Self::Any => return any_decoded(decoder, members, depth),
            Self::Duration | Self::Timestamp => {
                let (seconds, nanos) = (number(take(&mut members, "seconds")), number(take(&mut members, "nanos")));
                let write = if self == Self::Duration { time::duration } else { time::timestamp };
                let text = seconds.zip(nanos).and_then(|(seconds, nanos)| write(seconds, nanos));
                Json::String(text.ok_or(Fault::Expected("a time in the range of its type"))?)
            }
            Self::FieldMask => {
                let paths = take(&mut members, "paths");
                let paths = paths.as_ref().and_then(Json::as_array).unwrap_or_default().iter().filter_map(Json::as_str);
                Json::String(paths.map(json_name).collect::<Vec<_>>().join(","))
            }
            Self::ListValue => take(&mut members, "values").unwrap_or(Json::Array(Vec::new())),
            Self::Struct => take(&mut members, "fields").unwrap_or(Json::Object(Vec::new())),
            Self::Value => members.pop().map_or(Json::Null, |(_, value)| value),
            Self::Wrapper(default) => take(&mut members, "value").unwrap_or_else(|| match default {
                Default::False => Json::Bool(false),
                Default::Text => Json::String(String::new()),
                Default::Zero => Json::Number(0.into()),
                Default::Long => Json::String("0".to_owned()),
                Default::Float => serde_json::Number::from_f64(0.0).map_or(Json::Null, Json::Number),
            }),
        })
    }

    /// The plain form of a value.
    pub(super) fn encoded(self, encoder: &Encoder<'_>, value: &Json, depth: usize) -> Result<Json, InvalidData> {
        let text = || value.as_str().ok_or(Fault::Expected("a string"));
        Ok(match self {
            Self::Any => return any_encoded(encoder, value, depth),
            Self::Duration | Self::Timestamp => {
                let (read, expected): (fn(&str) -> _, _) = if self == Self::Duration {
                    (time::read_duration, "a duration such as \"1.5s\"")
                } else {
                    (time::read_timestamp, "a time such as \"2024-01-31T12:00:00Z\"")
                };
                let (seconds, nanos) = read(text()?).ok_or(Fault::Expected(expected))?;
                object([("seconds", Json::Number(seconds.into())), ("nanos", Json::Number(nanos.into()))])
            }
            Self::FieldMask => {
                let paths = text()?.split(',').filter(|path| !path.is_empty());
                object([("paths", Json::Array(paths.map(|path| Json::String(snake_case(path))).collect()))])
            }
            Self::ListValue => object([("values", value.clone())]),
            Self::Struct => object([("fields", value.clone())]),
            Self::Value => {
                let name = match value {
                    Json::Null => "nullValue",
                    Json::Bool(_) => "boolValue",
                    Json::Number(_) => "numberValue",
                    Json::String(_) => "stringValue",
                    Json::Array(_) => "listValue",
                    Json::Object(_) => "structValue",
                };
                object([(name, value.clone())])
            }
            Self::Wrapper(_) => object([("value", value.clone())]),
        })
    }
}

/// The name of a message in a type URL.
fn name_in(url: &str) -> &str {
    url.rsplit_once('/').map_or(url, |(_, name)| name)
}

/// The fields of the packed message with its type in `@type`. A message of an unknown type stays base64.
fn any_decoded(decoder: &mut Decoder<'_>, mut members: Members, depth: usize) -> Result<Json, InvalidData> {
    let url = take(&mut members, "typeUrl");
    let data = take(&mut members, "value").unwrap_or(Json::String(String::new()));
    let url = url.as_ref().and_then(Json::as_str).unwrap_or_default();
    if url.is_empty() && data.as_str() == Some("") {
        return Ok(object([]));
    }
    let url_member = ("@type".to_owned(), Json::String(url.to_owned()));
    let Ok(message) = decoder.types.find(name_in(url)) else {
        return Ok(Json::Object(vec![url_member, ("value".to_owned(), data)]));
    };
    let bytes = BASE64_STANDARD.decode(data.as_str().unwrap_or_default()).map_err(|_| Fault::Malformed)?;
    let is_special = decoder.types.messages.get(message).is_some_and(|message| message.known.is_some());
    Ok(match decoder.message(message, &bytes, depth + 1)? {
        Json::Object(fields) if !is_special => Json::Object(std::iter::once(url_member).chain(fields).collect()),
        special => Json::Object(vec![url_member, ("value".to_owned(), special)]),
    })
}

fn any_encoded(encoder: &Encoder<'_>, value: &Json, depth: usize) -> Result<Json, InvalidData> {
    let members = value.as_object().ok_or(Fault::Expected("an object"))?;
    let Some(url) = value.get("@type") else {
        return if members.is_empty() { Ok(object([])) } else { Err(Fault::MissingField("@type".to_owned()).into()) };
    };
    let name = name_in(url.as_str().ok_or(Fault::Expected("a string"))?);
    let special = value.get("value").cloned().unwrap_or(Json::Null);
    let data = match encoder.types.find(name) {
        Err(_) => special,
        Ok(message) => {
            let is_special = encoder.types.messages.get(message).is_some_and(|message| message.known.is_some());
            let fields = members.iter().filter(|(name, _)| name != "@type").cloned();
            let packed = if is_special { special } else { Json::Object(fields.collect()) };
            Json::String(BASE64_STANDARD.encode(encoder.message(message, &packed, depth + 1)?))
        }
    };
    Ok(object([("typeUrl", url.clone()), ("value", data)]))
}

/// `lineItems` becomes `line_items`.
fn snake_case(name: &str) -> String {
    let mut snake = String::with_capacity(name.len());
    for character in name.chars() {
        if character.is_ascii_uppercase() {
            snake.push('_');
        }
        snake.push(character.to_ascii_lowercase());
    }
    snake
}
