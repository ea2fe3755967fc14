//! Functions of strings and arrays. Where a call has another documented result in ksqlDB, it is an error.

use super::variant;
use crate::functions::standard_string::{self, text, trim};
use crate::functions::{Call, Function, FunctionError, Overload, regex, string};
use crate::value::Value;

pub(super) const SCALARS: &[Function] = &[
    variant(
        "ARRAY_LENGTH",
        &[Overload::new("ARRAY<T> -> INTEGER", length), Overload::new("ARRAY<T>, INTEGER -> INTEGER", length)],
    ),
    variant("CHR", &[Overload::new("INTEGER -> STRING", character), Overload::new("STRING -> STRING", character)]),
    variant("INITCAP", &[Overload::new("STRING -> STRING", capitalized)]),
    variant(
        "LPAD",
        &[
            Overload::new("STRING, INTEGER -> STRING", pad::<true>),
            Overload::new("STRING, INTEGER, STRING -> STRING", pad::<true>),
            Overload::new("BYTES, INTEGER, BYTES -> BYTES", |call| string::pad(call, true)),
        ],
    ),
    variant(
        "RPAD",
        &[
            Overload::new("STRING, INTEGER -> STRING", pad::<false>),
            Overload::new("STRING, INTEGER, STRING -> STRING", pad::<false>),
            Overload::new("BYTES, INTEGER, BYTES -> BYTES", |call| string::pad(call, false)),
        ],
    ),
    variant(
        "REGEXP_REPLACE",
        &[
            Overload::new("STRING, STRING, STRING -> STRING", replace_match),
            Overload::new("STRING, STRING, STRING, STRING -> STRING", regex::replace_with_flags),
        ],
    ),
    variant("REGEXP_SPLIT_TO_ARRAY", &[Overload::new("STRING, STRING -> ARRAY<STRING>", regex::split_like_postgres)]),
    variant(
        "REPLACE",
        &[Overload::new("STRING, STRING, STRING -> STRING", |call| match call.arguments {
            [unchanged, Value::String(old), _] if old.is_empty() => Ok(unchanged.clone()),
            _ => string::replace(call),
        })],
    ),
    variant(
        "SPLIT_PART",
        &[Overload::new("STRING, STRING, BIGINT -> STRING", |call| match call.arguments {
            [_, _, Value::Bigint(0)] => Err(FunctionError::new("The position of a part cannot be 0")),
            _ => standard_string::split_part(call),
        })],
    ),
    variant(
        "SUBSTR",
        &[
            Overload::new("STRING, INTEGER -> STRING", substring::<0>),
            Overload::new("STRING, INTEGER, INTEGER -> STRING", substring::<0>),
            Overload::new("BYTES, INTEGER -> BYTES", substring::<0>),
            Overload::new("BYTES, INTEGER, INTEGER -> BYTES", substring::<0>),
        ],
    ),
    variant(
        "SUBSTRING",
        &[
            Overload::new("STRING, INTEGER -> STRING", substring::<1>),
            Overload::new("STRING, INTEGER, INTEGER -> STRING", substring::<1>),
            Overload::new("BYTES, INTEGER -> BYTES", substring::<1>),
            Overload::new("BYTES, INTEGER, INTEGER -> BYTES", substring::<1>),
        ],
    ),
    variant(
        "TRIM",
        &[
            Overload::new("STRING -> STRING", trim::<true, true>),
            Overload::new("STRING, STRING -> STRING", trim::<true, true>),
        ],
    ),
];

/// The length in a dimension is null for an empty array.
fn length(call: &Call<'_>) -> Result<Value, FunctionError> {
    match call.arguments {
        [Value::Array(elements)] => Ok(string::count(elements.len())),
        [Value::Array(elements), Value::Integer(dimension @ 1..)] => match (elements.first(), dimension) {
            (Some(_), 1) => Ok(string::count(elements.len())),
            (Some(first), _) => length(&Call { arguments: &[first.clone(), Value::Integer(dimension - 1)], ..*call }),
            (None, _) => Ok(Value::Null),
        },
        _ => Ok(Value::Null),
    }
}

fn character(call: &Call<'_>) -> Result<Value, FunctionError> {
    let found = string::character(call)?;
    if found.is_null() || call.arguments == [Value::Integer(0)] {
        return Err(FunctionError::new("CHR requires the code point of a character other than NUL"));
    }
    Ok(found)
}

/// A word is a sequence of letters and digits.
fn capitalized(call: &Call<'_>) -> Result<Value, FunctionError> {
    let mut capitalized = String::new();
    for word in text(call, 0)?.split_inclusive(|c: char| !c.is_alphanumeric()) {
        let mut characters = word.chars();
        capitalized.extend(characters.next().into_iter().flat_map(char::to_uppercase));
        capitalized.extend(characters.flat_map(char::to_lowercase));
    }
    Ok(Value::string(capitalized))
}

fn pad<const LEFT: bool>(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [Value::String(input), Value::Integer(wanted), rest @ ..] = call.arguments else { return Err(call.mismatch()) };
    let wanted = (*wanted).max(0);
    match rest.first().cloned().unwrap_or_else(|| Value::string(" ")) {
        Value::String(empty) if empty.is_empty() => Ok(Value::string(&input[..string::at(input, wanted as usize)])),
        padding => {
            let arguments = [Value::String(input.clone()), Value::Integer(wanted), padding];
            string::pad(&Call { arguments: &arguments, ..*call }, LEFT)
        }
    }
}

fn replace_match(call: &Call<'_>) -> Result<Value, FunctionError> {
    let arguments = [call.arguments, &[Value::string("")]].concat();
    let first = regex::replace_with_flags(&Call { arguments: &arguments, ..*call })?;
    if regex::replace(call).is_ok_and(|all| all != first) {
        return Err(FunctionError::new(
            "Without flags, REGEXP_REPLACE replaces all matches and $1 in ksqlDB, but the first match and \\1 in \
             PostgreSQL. Add 'g' for all matches or '' for the first as a fourth argument, and write groups as \\1",
        ));
    }
    Ok(first)
}

/// Positions before the first character count toward the length. Those below `LEAST` have another meaning in ksqlDB.
fn substring<const LEAST: i32>(call: &Call<'_>) -> Result<Value, FunctionError> {
    let (input, position, length) = match call.arguments {
        [input, Value::Integer(position)] => (input, *position, None),
        [input, Value::Integer(position), Value::Integer(length @ 0..)] => (input, *position, Some(*length)),
        _ => return Err(FunctionError::new("The length of a substring cannot be negative")),
    };
    let length = length.map_or(i32::MAX, |length| length.saturating_add(position.min(1).saturating_sub(1)));
    let arguments = [input.clone(), Value::Integer(position.max(1)), Value::Integer(length)];
    let part = string::substring(&Call { arguments: &arguments, ..*call })?;
    if position < LEAST && part != string::substring(call)? {
        return Err(FunctionError(format!(
            "A substring from position {position} differs between PostgreSQL and ksqlDB. Start at 1, write \
             SUBSTR(s, 0, n) for n - 1 characters, or RIGHT(s, n) for the last ones"
        )));
    }
    Ok(part)
}
