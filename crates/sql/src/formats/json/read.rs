//! Values from JSON.
//!
//! `serde_json` checks the text and finds the ends of members. Only a scalar of a column is read: its digits are still
//! there.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::compact::compact;
use super::plain;
use super::shape::{Fields, Found, Kind, Shape};
use crate::formats::{decimal, text};
use crate::functions::limit;
use crate::types::SqlType;
use crate::value::Value;

/// Why a text is no value, and where: `$.ITEMS[2].PRICE`.
#[derive(Debug)]
pub(super) struct Fault {
    cause: String,
    path: Option<String>,
}

impl Fault {
    pub(super) fn new(cause: impl Into<String>) -> Self {
        Self { cause: cause.into(), path: None }
    }

    /// The same fault, as it is seen from one level above.
    pub(super) fn within(self, part: impl fmt::Display) -> Self {
        let path = format!("{part}{}", self.path.unwrap_or_default());
        Self { path: Some(path), ..self }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.cause)?;
        self.path.as_ref().map_or(Ok(()), |path| write!(f, ", path: {path}"))
    }
}

/// The error of a text that is no JSON. It has the place, and nothing of the data.
fn malformed(error: &serde_json::Error) -> Fault {
    Fault::new(format!("Invalid JSON: {error}"))
}

/// Reads a text that is one value. ksqlDB forgets what follows the value; here it is an error. Programs in C may send
/// the zero byte at the end of a string.
pub(super) fn document(shape: &Shape, text: &str) -> Result<Value, Fault> {
    let raw: &RawValue = parts(text.trim_end_matches('\0'))?;
    limit::of_row(|| value(shape, raw.get())).map_err(|fault| fault.within('$'))
}

/// Reads a text that is an object with a value for each column; `None` for `null`.
pub(super) fn row(shape: &Shape, text: &str) -> Result<Option<Vec<Value>>, Fault> {
    if let Kind::Struct(fields) = &shape.kind
        && text.starts_with('{')
    {
        if let Some(row) = plain::row(fields, text) {
            return Ok(Some(row));
        }
        let members = parts(text.trim_end_matches('\0'))?;
        return limit::of_row(|| object(fields, &members)).map(Some).map_err(|fault| fault.within('$'));
    }
    Ok(match document(shape, text)? {
        Value::Struct(values) => Some(values.to_vec()),
        _ => None,
    })
}

/// Reads a value from text that is known to be JSON.
pub(super) fn value(shape: &Shape, json: &str) -> Result<Value, Fault> {
    if json == "null" {
        return Ok(Value::Null);
    }
    if shape.accepts_iso
        && let Some(time) = text::iso(&shape.sql_type, json.trim_matches('"'))
    {
        return Ok(time);
    }
    match (&shape.kind, json.as_bytes().first()) {
        (Kind::Scalar, _) => {
            let value = scalar(&shape.sql_type, json).map_err(Fault::new)?;
            limit::if_decimal(value).map_err(|error| Fault::new(error.0))
        }
        (Kind::Array(element), Some(b'[')) => {
            let elements = parts::<Elements<'_>>(json)?.0;
            let read = |(place, json): (usize, &&RawValue)| {
                value(element, json.get()).map_err(|fault| fault.within(format_args!("[{place}]")))
            };
            elements.iter().enumerate().map(read).collect::<Result<_, _>>().map(Value::Array)
        }
        (Kind::Map(values), Some(b'{')) => {
            let members = parts::<Members<'_>>(json)?.0;
            let read = |(name, json): &(Cow<'_, str>, &RawValue)| {
                let value = value(values, json.get()).map_err(|fault| fault.within(format_args!(".{name}.value")))?;
                Ok((Value::string(name), value))
            };
            members.iter().map(read).collect::<Result<Vec<_>, _>>().map(Value::map)
        }
        (Kind::Struct(fields), Some(b'{')) => object(fields, &parts(json)?).map(Value::Struct),
        // 0.1.0 wrote the state of a query that ksqlDB had begun as a list.
        (Kind::Struct(fields), Some(b'[')) if fields.names == ["SEQ", "VAL"] => {
            let entries = parts::<Elements<'_>>(json)?.0;
            entries.last().map_or(Ok(Value::Null), |entry| value(shape, entry.get()))
        }
        _ => Err(Fault::new(inconvertible(&shape.sql_type, json))),
    }
}

/// The values of a struct's fields.
fn object<T: FromIterator<Value>>(fields: &Fields, Members(members): &Members<'_>) -> Result<T, Fault> {
    limit::absent(fields.names.len().saturating_sub(members.len())).map_err(|error| Fault::new(error.0))?;
    let mut found: Vec<Option<(&RawValue, Found)>> = vec![None; fields.names.len()];
    let mut next = 0;
    for (name, json) in members {
        fields.find(name, next, |place, how| {
            next = place + 1;
            if let Some(slot) = found.get_mut(place)
                && !(how == Found::InUpperCase && matches!(slot, Some((_, Found::Exactly))))
            {
                *slot = Some((json, how));
            }
        });
    }
    let read = |((shape, name), json): ((&Shape, &String), &Option<(&RawValue, Found)>)| match json {
        None => Ok(Value::Null),
        Some((json, _)) => value(shape, json.get()).map_err(|fault| fault.within(format_args!(".{name}"))),
    };
    fields.shapes.iter().zip(&fields.names).zip(&found).map(read).collect()
}

/// A whole text as JSON, such as the parts of an array or object.
pub(super) fn parts<'t, T: Deserialize<'t>>(json: &'t str) -> Result<T, Fault> {
    serde_json::from_str(json).map_err(|error| malformed(&error))
}

/// The elements of an array, not read yet.
pub(super) struct Elements<'t>(pub(super) Vec<&'t RawValue>);

/// The members of an object in order, not read yet.
pub(super) struct Members<'t>(pub(super) Vec<(Cow<'t, str>, &'t RawValue)>);

/// A name without a copy, unless it has escapes.
struct Name<'t>(Cow<'t, str>);

impl<'t> Deserialize<'t> for Elements<'t> {
    fn deserialize<D: Deserializer<'t>>(deserializer: D) -> Result<Self, D::Error> {
        struct Each;
        impl<'t> Visitor<'t> for Each {
            type Value = Elements<'t>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an array")
            }

            fn visit_seq<A: SeqAccess<'t>>(self, mut array: A) -> Result<Elements<'t>, A::Error> {
                let mut elements = Vec::new();
                while let Some(element) = array.next_element()? {
                    elements.push(element);
                }
                Ok(Elements(elements))
            }
        }
        deserializer.deserialize_seq(Each)
    }
}

impl<'t> Deserialize<'t> for Members<'t> {
    fn deserialize<D: Deserializer<'t>>(deserializer: D) -> Result<Self, D::Error> {
        struct Each;
        impl<'t> Visitor<'t> for Each {
            type Value = Members<'t>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'t>>(self, mut object: A) -> Result<Members<'t>, A::Error> {
                let mut members = Vec::new();
                while let Some((Name(name), json)) = object.next_entry()? {
                    members.push((name, json));
                }
                Ok(Members(members))
            }
        }
        deserializer.deserialize_map(Each)
    }
}

impl<'t> Deserialize<'t> for Name<'t> {
    fn deserialize<D: Deserializer<'t>>(deserializer: D) -> Result<Self, D::Error> {
        struct Text;
        impl<'t> Visitor<'t> for Text {
            type Value = Name<'t>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a name")
            }

            fn visit_borrowed_str<E>(self, text: &'t str) -> Result<Name<'t>, E> {
                Ok(Name(Cow::Borrowed(text)))
            }

            fn visit_str<E>(self, text: &str) -> Result<Name<'t>, E> {
                Ok(Name(Cow::Owned(text.to_owned())))
            }
        }
        deserializer.deserialize_str(Text)
    }
}

/// A value without parts. Strings with a number are numbers, and everything can be a string.
fn scalar(sql_type: &SqlType, json: &str) -> Result<Value, String> {
    let is_number = json.starts_with(|first: char| first == '-' || first.is_ascii_digit());
    match sql_type {
        SqlType::Boolean => match json {
            "true" => Ok(Value::Boolean(true)),
            "false" => Ok(Value::Boolean(false)),
            _ => Err(inconvertible(sql_type, json)),
        },
        SqlType::String => string(json).map(Value::string),
        SqlType::Bytes if is_number => Err(inconvertible(sql_type, json)),
        _ if is_number => number(sql_type, json),
        _ if json.starts_with('"') => {
            let text = unquoted(json)?;
            text::parse(sql_type, &text)?.ok_or_else(|| format!("The JSON string cannot be read as {sql_type}"))
        }
        _ => Err(inconvertible(sql_type, json)),
    }
}

/// A number, which the type must hold.
fn number(sql_type: &SqlType, json: &str) -> Result<Value, String> {
    let unfit = || format!("The number {json:.100} does not fit {sql_type}");
    let whole = || {
        // Like the text of a timestamp, a number is truncated to the milliseconds of ksqlDB.
        let long = || decimal::scaled(json, 0).filter(|(_, is_exact)| *is_exact || *sql_type == SqlType::Timestamp);
        json.parse::<i64>().ok().or_else(|| long()?.0.try_into().ok()).ok_or_else(unfit)
    };
    Ok(match sql_type {
        SqlType::Double => {
            Value::Double(json.parse().ok().filter(|number: &f64| number.is_finite()).ok_or_else(unfit)?)
        }
        SqlType::Integer => Value::Integer(whole()?.try_into().map_err(|_| unfit())?),
        SqlType::Bigint => Value::Bigint(whole()?),
        SqlType::Time => text::time(whole()?)?,
        SqlType::Date => text::date(whole()?)?,
        SqlType::Timestamp => Value::Timestamp(whole()?),
        SqlType::TimestampMicros | SqlType::TimestampTz if let Ok(ms) = json.parse::<i64>() => {
            text::of_milliseconds(i128::from(ms) * 1_000)?
        }
        _ => text::parse(sql_type, json)?.ok_or_else(unfit)?,
    })
}

/// The text of any value. Objects stay JSON, and arrays become lists of texts.
fn string(json: &str) -> Result<Cow<'_, str>, String> {
    match json.as_bytes().first() {
        Some(b'"') => unquoted(json),
        Some(b'{') => Ok(Cow::Owned(compact(json))),
        Some(b'[') => {
            let elements = parts::<Elements<'_>>(json).map_err(|fault| fault.to_string())?.0;
            let mut texts = Vec::with_capacity(elements.len());
            for element in elements.into_iter().map(RawValue::get) {
                // One level only: each further one would read its text again.
                texts.push(if element.starts_with('[') { Cow::Owned(compact(element)) } else { string(element)? });
            }
            Ok(Cow::Owned(format!("[{}]", texts.join(", "))))
        }
        _ => Ok(Cow::Borrowed(json)),
    }
}

pub(super) fn unquoted(json: &str) -> Result<Cow<'_, str>, String> {
    match json.get(1..json.len().saturating_sub(1)) {
        Some(text) if !text.contains('\\') => Ok(Cow::Borrowed(text)),
        _ => parts::<Name<'_>>(json).map(|Name(text)| text).map_err(|fault| fault.to_string()),
    }
}

fn inconvertible(sql_type: &SqlType, json: &str) -> String {
    let source = match json.as_bytes().first() {
        Some(b'{') => "object",
        Some(b'[') => "array",
        Some(b'"') => "string",
        Some(b't' | b'f') => "boolean",
        _ => "number",
    };
    format!("A JSON {source} cannot be read as {sql_type}")
}
