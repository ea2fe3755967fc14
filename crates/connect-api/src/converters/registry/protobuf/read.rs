//! Values from the JSON of Protobuf.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_schemas::json::Json;

use super::options::ENUM;
use super::shape::{Member, Shape, Slot};
use crate::converters::filling::Filling;
use crate::data::{DAY_MS, Decimal, Field, Logical, Moment, Schema, Type, Value};
use crate::warnings::PARTIAL_DATE;

/// The value of JSON. A missing one is a null. `None` if the JSON does not fit.
pub(super) fn value(shape: &Shape, schema: &Schema, json: Option<&Json>, filling: &Filling) -> Option<Value> {
    let Some(json) = json.filter(|json| **json != Json::Null) else { return filling.null() };
    let value = |shape: &Shape, schema: &Schema, json: Option<&Json>| value(shape, schema, json, filling);
    Some(match (shape, &schema.kind, json) {
        (Shape::Array(element), Type::Array(items), Json::Array(elements)) => {
            Value::Array(elements.iter().map(|json| value(element, items, Some(json))).collect::<Option<_>>()?)
        }
        (Shape::Map(shape), Type::Map(keys, values), Json::Object(members)) => {
            let entry = |(key, json): &(String, Json)| Some((map_key(keys, key)?, value(shape, values, Some(json))?));
            Value::Map(members.iter().map(entry).collect::<Option<_>>()?)
        }
        (Shape::Entries(key, part), Type::Map(keys, values), Json::Array(entries)) => {
            let entry =
                |json: &Json| Some((value(key, keys, json.get("key"))?, value(part, values, json.get("value"))?));
            Value::Map(entries.iter().map(entry).collect::<Option<_>>()?)
        }
        (Shape::Message(slots), Type::Struct(fields), Json::Object(members)) => {
            let members = members.iter().map(|(name, json)| (name.as_str(), json)).collect();
            let field = |(slot, field): (&Slot, &Field)| slot_value(slot, field, &members, filling);
            Value::Struct(slots.iter().zip(fields).map(field).collect::<Option<_>>()?)
        }
        _ => scalar(shape, schema, json)?,
    })
}

type Members<'j> = std::collections::HashMap<&'j str, &'j Json>;

fn slot_value(slot: &Slot, field: &Field, members: &Members<'_>, filling: &Filling) -> Option<Value> {
    let of = |member: &Member, schema: &Schema| {
        value(&member.shape, schema, members.get(member.json_name.as_str()).copied(), filling)
    };
    match slot {
        Slot::Field(member) => of(member, &field.schema),
        Slot::Oneof(branches) => {
            let values = branches.iter().zip(field.schema.fields()).map(|(member, field)| of(member, &field.schema));
            let values: Vec<Value> = values.collect::<Option<_>>()?;
            let is_set = branches
                .iter()
                .filter_map(|member| members.get(member.json_name.as_str()))
                .any(|json| **json != Json::Null);
            Some(if is_set { Value::Struct(values) } else { Value::Null })
        }
    }
}

/// A key, which is a string in JSON whatever its type.
fn map_key(schema: &Schema, key: &str) -> Option<Value> {
    match schema.kind {
        Type::Boolean => Some(Value::Boolean(key.parse().ok()?)),
        _ => scalar(&Shape::Scalar, schema, &Json::String(key.to_owned())),
    }
}

fn scalar(shape: &Shape, schema: &Schema, json: &Json) -> Option<Value> {
    let part = |name: &str| json.get(name).map_or(Some(0), whole);
    Some(match (shape, &schema.kind) {
        (Shape::Wrapped, _) => scalar(&Shape::Scalar, schema, json.get("value")?)?,
        (Shape::Decimal, _) => {
            let Some(Logical::Decimal { scale }) = schema.logical() else { return None };
            let bytes = BASE64_STANDARD.decode(json.get("value").and_then(Json::as_str).unwrap_or_default()).ok()?;
            let number = Decimal::from_bytes(&bytes, i32::try_from(part("scale")?).ok()?)?;
            Value::Bytes(number.with_scale(scale)?.to_bytes().into())
        }
        (Shape::Date, _) => {
            let (month, day) = (u32::try_from(part("month")?).ok()?, u32::try_from(part("day")?).ok()?);
            let date = Moment { year: part("year")?, month, day, ms: 0 };
            // The type allows zero for a missing year, month or day.
            if !(1..=9999).contains(&date.year) || !(1..=12).contains(&month) || Moment::from_ms(date.to_ms()) != date {
                PARTIAL_DATE.report("");
                return schema.is_optional.then_some(Value::Null);
            }
            Value::Int32(i32::try_from(date.to_ms() / DAY_MS).ok()?)
        }
        (Shape::Time, _) => {
            let seconds = (part("hours")? * 60 + part("minutes")?) * 60 + part("seconds")?;
            Value::Int32(i32::try_from(seconds * 1_000 + part("nanos")? / 1_000_000).ok()?)
        }
        (Shape::ExactTimestamp, _) if json.as_str()?.len() > "2026-12-22T10:11:12.013Z".len() => {
            Value::String(json.as_str()?.to_owned())
        }
        (Shape::Timestamp | Shape::ExactTimestamp, _) => Value::Int64(timestamp(json.as_str()?)?),
        (Shape::Enum, Type::Int32) => Value::Int32(match json {
            Json::String(constant) => schema.parameters.get(&format!("{ENUM}.{constant}"))?.parse().ok()?,
            json => i32::try_from(whole(json)?).ok()?,
        }),
        // A number that the enum does not have is its own name.
        (Shape::Enum, _) => Value::String(json.as_str().map_or_else(|| json.to_string(), str::to_owned)),
        (_, Type::Int8) => Value::Int8(whole(json)? as i8),
        (_, Type::Int16) => Value::Int16(whole(json)? as i16),
        (_, Type::Int32) => Value::Int32(i32::try_from(whole(json)?).ok()?),
        (_, Type::Int64) => Value::Int64(whole(json)?),
        (_, Type::Float32) => Value::Float32(floating(json)? as f32),
        (_, Type::Float64) => Value::Float64(floating(json)?),
        (_, Type::Boolean) => Value::Boolean(*json == Json::Bool(true)),
        (_, Type::String) => Value::String(json.as_str()?.to_owned()),
        (_, Type::Bytes) => Value::Bytes(BASE64_STANDARD.decode(json.as_str()?).ok()?.into()),
        _ => return None,
    })
}

/// A whole number, which is a string if it has 64 bits. The upper half of unsigned ones becomes negative, as in Java.
fn whole(json: &Json) -> Option<i64> {
    match json {
        Json::Number(number) => number.as_i64(),
        json => {
            let text = json.as_str()?;
            text.parse().ok().or_else(|| text.parse().ok().map(u64::cast_signed))
        }
    }
}

fn floating(json: &Json) -> Option<f64> {
    match json {
        Json::Number(number) => number.as_f64(),
        json => json.as_str()?.parse().ok(),
    }
}

/// The milliseconds of `2026-12-22T10:11:12.013Z`, whose fraction can have any length.
fn timestamp(text: &str) -> Option<i64> {
    let (date, time) = text.strip_suffix('Z')?.split_once('T')?;
    let (time, fraction) = time.split_once('.').unwrap_or((time, ""));
    let numbers = |text: &str, separator: char| -> Option<[u32; 3]> {
        text.split(separator).map(|part| part.parse().ok()).collect::<Option<Vec<u32>>>()?.try_into().ok()
    };
    let ([year, month, day], [hours, minutes, seconds]) = (numbers(date, '-')?, numbers(time, ':')?);
    let ms: i64 = format!("{fraction:0<3}").get(..3)?.parse().ok()?;
    let ms = i64::from((hours * 60 + minutes) * 60 + seconds) * 1_000 + ms;
    Some(Moment { year: year.into(), month, day, ms }.to_ms())
}
