//! Functions of strings, many of which take `BYTES` too. Positions and lengths count characters, or else bytes.

use bytes::{Bytes, BytesMut};

use super::{Call, Function, FunctionError, Overload, limit};
use crate::value::Value;

pub(super) const fn function(
    name: &'static str,
    description: &'static str,
    overloads: &'static [Overload],
) -> Function {
    Function { name, category: "STRING", description, overloads }
}

pub(crate) const SCALARS: &[Function] = &[
    function(
        "CHR",
        "The character for a code point, given as a number or as a string such as \\u004b.",
        &[Overload::new("INTEGER -> STRING", character), Overload::new("STRING -> STRING", character)],
    ),
    function(
        "CONCAT",
        "Concatenates strings or bytes. NULL arguments are ignored.",
        &[Overload::with_null("STRING... -> STRING", concat), Overload::with_null("BYTES... -> BYTES", concat)],
    ),
    function(
        "CONCAT_WS",
        "Concatenates strings or bytes, using the first argument as the separator. NULL values are ignored.",
        &[
            Overload::with_null("STRING, STRING, STRING... -> STRING", concat_ws),
            Overload::with_null("BYTES, BYTES, BYTES... -> BYTES", concat_ws),
        ],
    ),
    function(
        "ELT",
        "The string at the given 1-based position among the remaining arguments.",
        &[Overload::with_null("INTEGER, STRING... -> STRING", |call| match call.arguments {
            [Value::Integer(position), strings @ ..] => {
                let index = usize::try_from(*position).ok().and_then(|position| position.checked_sub(1));
                Ok(index.and_then(|index| strings.get(index)).cloned().unwrap_or(Value::Null))
            }
            _ => Ok(Value::Null),
        })],
    ),
    function(
        "FIELD",
        "The position of a string among the remaining arguments, or 0 if it is not found.",
        &[Overload::with_null("STRING, STRING... -> INTEGER", |call| {
            let Some((wanted, strings)) = call.arguments.split_first() else { return Err(call.mismatch()) };
            let index = strings.iter().position(|string| !string.is_null() && string == wanted);
            Ok(count(index.map_or(0, |index| index + 1)))
        })],
    ),
    function(
        "INITCAP",
        "Converts the first letter of each word to uppercase and the rest to lowercase.",
        &[Overload::new("STRING -> STRING", |call| text(call, capitalized))],
    ),
    function(
        "INSTR",
        "The position of a substring, or 0 if it is not found or a string is null. Optional arguments specify the \
         start position (negative to search backward) and which occurrence to find.",
        &[
            Overload::with_null("STRING, STRING -> INTEGER", instr),
            Overload::with_null("STRING, STRING, INTEGER -> INTEGER", instr),
            Overload::with_null("STRING, STRING, INTEGER, INTEGER -> INTEGER", instr),
        ],
    ),
    function(
        "LCASE",
        "Converts a string to lowercase.",
        &[Overload::new("STRING -> STRING", |call| text(call, str::to_lowercase))],
    ),
    function(
        "LEN",
        "The length of a string or of bytes.",
        &[Overload::new("STRING -> INTEGER", length), Overload::new("BYTES -> INTEGER", length)],
    ),
    function(
        "LPAD",
        "Pads a string or bytes on the left to a given length, truncating longer input.",
        &[
            Overload::new("STRING, INTEGER, STRING -> STRING", |call| pad(call, true)),
            Overload::new("BYTES, INTEGER, BYTES -> BYTES", |call| pad(call, true)),
        ],
    ),
    function(
        "REPLACE",
        "Replaces every occurrence of a substring.",
        &[Overload::new("STRING, STRING, STRING -> STRING", replace)],
    ),
    function(
        "RPAD",
        "Pads a string or bytes on the right to a given length, truncating longer input.",
        &[
            Overload::new("STRING, INTEGER, STRING -> STRING", |call| pad(call, false)),
            Overload::new("BYTES, INTEGER, BYTES -> BYTES", |call| pad(call, false)),
        ],
    ),
    function(
        "SPLIT",
        "Splits a string or bytes at a delimiter. An empty delimiter yields single characters or bytes.",
        &[
            Overload::new("STRING, STRING -> ARRAY<STRING>", split),
            Overload::new("BYTES, BYTES -> ARRAY<BYTES>", split),
        ],
    ),
    function(
        "SPLIT_TO_MAP",
        "Splits a string into a map. The first delimiter separates entries, and the second separates keys from values.",
        &[Overload::new("STRING, STRING, STRING -> MAP<STRING, STRING>", split_to_map)],
    ),
    function(
        "SUBSTRING",
        "The part of a string or bytes that starts at a position, with an optional length. A negative position counts from the end.",
        &[
            Overload::new("STRING, INTEGER -> STRING", substring),
            Overload::new("STRING, INTEGER, INTEGER -> STRING", substring),
            Overload::new("BYTES, INTEGER -> BYTES", substring),
            Overload::new("BYTES, INTEGER, INTEGER -> BYTES", substring),
        ],
    ),
    function(
        "TRIM",
        "Removes leading and trailing whitespace, or the given characters, from a string.",
        &[
            Overload::new("STRING -> STRING", |call| text(call, |text| text.trim_matches(|c| c <= ' ').to_owned())),
            Overload::new("STRING, STRING -> STRING", super::standard_string::trim::<true, true>),
        ],
    ),
    function(
        "UCASE",
        "Converts a string to uppercase.",
        &[Overload::new("STRING -> STRING", |call| text(call, str::to_uppercase))],
    ),
];

/// A function from one string to another.
fn text(call: &Call<'_>, change: fn(&str) -> String) -> Result<Value, FunctionError> {
    match call.arguments {
        [Value::String(text)] => Ok(Value::string(change(text))),
        _ => Err(call.mismatch()),
    }
}

pub(super) fn count(count: usize) -> Value {
    Value::Integer(i32::try_from(count).unwrap_or(i32::MAX))
}

pub(super) fn character(call: &Call<'_>) -> Result<Value, FunctionError> {
    Ok(match call.arguments {
        [Value::Integer(code)] => {
            let character = u32::try_from(*code).ok().and_then(char::from_u32);
            character.map_or(Value::Null, |character| Value::string(character.to_string()))
        }
        [Value::String(code)] => unescaped(code).map_or(Value::Null, Value::string),
        _ => return Err(call.mismatch()),
    })
}

/// Reads `\u597d`, and pairs of them that are one character.
fn unescaped(text: &str) -> Option<String> {
    let codes = text.strip_prefix("\\u")?.split("\\u");
    let codes = codes.map(|code| u16::from_str_radix(code, 16).ok().filter(|_| code.len() == 4));
    String::from_utf16(&codes.collect::<Option<Vec<u16>>>()?).ok()
}

fn concat(call: &Call<'_>) -> Result<Value, FunctionError> {
    join(call, &Value::Null, call.arguments)
}

fn concat_ws(call: &Call<'_>) -> Result<Value, FunctionError> {
    match call.arguments.split_first() {
        Some((Value::Null, _)) | None => Ok(Value::Null),
        Some((separator, parts)) => join(call, separator, parts),
    }
}

/// Joins what is not null, with a separator between.
fn join(call: &Call<'_>, separator: &Value, parts: &[Value]) -> Result<Value, FunctionError> {
    let raw = |value: &Value| match value {
        Value::String(text) => Bytes::copy_from_slice(text.as_bytes()),
        Value::Bytes(bytes) => bytes.clone(),
        _ => Bytes::new(),
    };
    let (separator, mut joined) = (raw(separator), BytesMut::new());
    for (index, part) in parts.iter().filter(|part| !part.is_null()).map(raw).enumerate() {
        limit::bytes(joined.len() + separator.len() + part.len())?;
        if index > 0 {
            joined.extend_from_slice(&separator);
        }
        joined.extend_from_slice(&part);
    }
    if *call.returns == crate::types::SqlType::Bytes {
        return Ok(Value::Bytes(joined.freeze()));
    }
    Ok(Value::string(String::from_utf8_lossy(&joined)))
}

/// White space stays as it is.
fn capitalized(text: &str) -> String {
    let mut is_first = true;
    let mut capitalized = String::with_capacity(text.len());
    for character in text.to_lowercase().chars() {
        if is_first {
            capitalized.extend(character.to_uppercase());
        } else {
            capitalized.push(character);
        }
        is_first = character.is_whitespace();
    }
    capitalized
}

fn instr(call: &Call<'_>) -> Result<Value, FunctionError> {
    let (text, wanted, options) = match call.arguments {
        [Value::String(text), Value::String(wanted), options @ ..] => (text, wanted, options),
        _ => return Ok(Value::Integer(0)),
    };
    let option = |index: usize| match options.get(index) {
        Some(Value::Integer(number)) => *number,
        _ => 1,
    };
    let (position, occurrence) = (option(0), option(1));
    let skipped = usize::try_from(position.unsigned_abs()).unwrap_or(usize::MAX);
    if skipped == 0 || skipped > text.chars().count() || occurrence < 1 {
        return Ok(Value::Integer(0));
    }
    let found = if position > 0 {
        find(text, wanted, skipped - 1, occurrence)
    } else {
        find_backwards(text, wanted, skipped - 1, occurrence)
    };
    Ok(count(found.and_then(|found| text.get(..found)).map_or(0, |before| before.chars().count() + 1)))
}

/// The byte where an occurrence begins. Occurrences may overlap.
fn find(text: &str, wanted: &str, skipped: usize, occurrence: i32) -> Option<usize> {
    let (mut start, mut found) = (at(text, skipped), None);
    for _ in 0..occurrence {
        let place = start + text.get(start..)?.find(wanted)?;
        found = Some(place);
        start = place + text.get(place..)?.chars().next().map_or(1, char::len_utf8);
    }
    found
}

/// The same from the end, of which some characters are skipped.
fn find_backwards(text: &str, wanted: &str, skipped: usize, occurrence: i32) -> Option<usize> {
    let (mut end, mut found) = (text.char_indices().rev().nth(skipped).map(|(index, c)| index + c.len_utf8())?, None);
    for _ in 0..occurrence {
        let place = text.get(..end)?.rfind(wanted)?;
        found = Some(place);
        end = place + wanted.len() - wanted.chars().next_back().map_or(0, char::len_utf8);
    }
    found
}

/// The byte where a character begins, or else the end.
pub(super) fn at(text: &str, characters: usize) -> usize {
    text.char_indices().nth(characters).map_or(text.len(), |(index, _)| index)
}

fn length(call: &Call<'_>) -> Result<Value, FunctionError> {
    match call.arguments {
        [Value::String(text)] => Ok(count(text.chars().count())),
        [Value::Bytes(bytes)] => Ok(count(bytes.len())),
        _ => Err(call.mismatch()),
    }
}

pub(super) fn pad(call: &Call<'_>, is_left: bool) -> Result<Value, FunctionError> {
    let [input, Value::Integer(wanted), padding] = call.arguments else { return Err(call.mismatch()) };
    let Ok(wanted) = usize::try_from(*wanted) else { return Ok(Value::Null) };
    limit::bytes(wanted)?;
    match (input, padding) {
        (Value::String(input), Value::String(padding)) if !padding.is_empty() => {
            let missing = wanted.saturating_sub(input.chars().count());
            let filling: String = padding.chars().cycle().take(missing).collect();
            let (first, second) = if is_left { (filling.as_str(), &**input) } else { (&**input, filling.as_str()) };
            Ok(Value::string(first.chars().chain(second.chars()).take(wanted).collect::<String>()))
        }
        (Value::Bytes(input), Value::Bytes(padding)) if !padding.is_empty() => {
            let filling = padding.iter().cycle().take(wanted.saturating_sub(input.len()));
            let padded: Vec<u8> = if is_left {
                filling.chain(input.iter()).take(wanted).copied().collect()
            } else {
                input.iter().chain(filling).take(wanted).copied().collect()
            };
            Ok(Value::Bytes(padded.into()))
        }
        _ => Ok(Value::Null),
    }
}

pub(super) fn replace(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [Value::String(text), Value::String(old), Value::String(new)] = call.arguments else {
        return Err(call.mismatch());
    };
    if new.len() > old.len() {
        limit::bytes(text.len().saturating_add(text.matches(&**old).count().saturating_mul(new.len())))?;
    }
    Ok(Value::string(text.replace(&**old, new)))
}

fn split(call: &Call<'_>) -> Result<Value, FunctionError> {
    match call.arguments {
        [Value::String(text), Value::String(delimiter)] if delimiter.is_empty() && !text.is_empty() => {
            limit::parts(text.split_inclusive(|_| true).map(limit::part))
        }
        [Value::String(text), Value::String(delimiter)] if delimiter.is_empty() => {
            Ok(Value::Array([Value::String(text.clone())].into()))
        }
        [Value::String(text), Value::String(delimiter)] => limit::parts(text.split(&**delimiter).map(limit::part)),
        [Value::Bytes(bytes), Value::Bytes(delimiter)] => split_bytes(bytes, delimiter),
        _ => Err(call.mismatch()),
    }
}

/// The parts share the memory of the whole.
fn split_bytes(bytes: &Bytes, delimiter: &Bytes) -> Result<Value, FunctionError> {
    let part = |range: std::ops::Range<usize>| Value::Bytes(bytes.slice(range));
    if delimiter.is_empty() && !bytes.is_empty() {
        return limit::parts((0..bytes.len()).map(|index| Ok(part(index..index + 1))));
    }
    let (mut parts, mut start) = (Vec::new(), 0);
    if !delimiter.is_empty() {
        while let Some(found) = bytes.get(start..).and_then(|rest| place(rest, delimiter)) {
            limit::places(parts.len())?;
            parts.push(part(start..start + found));
            start += found + delimiter.len();
        }
    }
    parts.push(part(start..bytes.len()));
    Ok(Value::Array(parts.into()))
}

fn place(bytes: &[u8], wanted: &[u8]) -> Option<usize> {
    bytes.windows(wanted.len()).position(|window| window == wanted)
}

fn split_to_map(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [Value::String(text), Value::String(between_entries), Value::String(after_key)] = call.arguments else {
        return Err(call.mismatch());
    };
    if between_entries.is_empty() || after_key.is_empty() || between_entries == after_key {
        return Ok(Value::Null);
    }
    let entries = text.split(&**between_entries).filter_map(|entry| {
        let mut parts = entry.split(&**after_key);
        Some((parts.next()?, parts.next()?))
    });
    Ok(Value::map(limit::collected(entries.map(|(key, value)| Ok((limit::part(key)?, limit::part(value)?))))?))
}

pub(super) fn substring(call: &Call<'_>) -> Result<Value, FunctionError> {
    let (input, position, wanted) = match call.arguments {
        [input, Value::Integer(position)] => (input, *position, i32::MAX),
        [input, Value::Integer(position), Value::Integer(wanted)] => (input, *position, *wanted),
        _ => return Err(call.mismatch()),
    };
    let wanted = usize::try_from(wanted).unwrap_or(0);
    let start = |length: usize| match usize::try_from(position) {
        Ok(position) => position.saturating_sub(1).min(length),
        Err(_) => length.saturating_sub(usize::try_from(position.unsigned_abs()).unwrap_or(usize::MAX)),
    };
    match input {
        Value::String(text) => {
            let start = at(text, start(if position < 0 { text.chars().count() } else { text.len() }));
            let rest = text.get(start..).unwrap_or_default();
            Ok(Value::string(rest.get(..at(rest, wanted)).unwrap_or_default()))
        }
        Value::Bytes(bytes) => {
            let start = start(bytes.len());
            Ok(Value::Bytes(bytes.slice(start..start.saturating_add(wanted).min(bytes.len()))))
        }
        _ => Err(call.mismatch()),
    }
}
