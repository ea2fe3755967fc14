//! The string functions of PostgreSQL and DuckDB. Positions count characters from 1.

use std::collections::{BTreeMap, BTreeSet};

use super::string::{at, count, function};
use super::{Call, Function, FunctionError, Overload, limit};
use crate::value::Value;

const ONE: &str = "STRING -> STRING";
const TWO: &str = "STRING, STRING -> STRING";
const TEST: &str = "STRING, STRING -> BOOLEAN";
const COUNTED: &str = "STRING, BIGINT -> STRING";

pub(crate) const SCALARS: &[Function] = &[
    function(
        "ASCII",
        "The code point of the first character, or 0.",
        &[Overload::new("STRING -> INTEGER", |call| {
            Ok(Value::Integer(text(call, 0)?.chars().next().map_or(0, |c| c as i32)))
        })],
    ),
    function(
        "BTRIM",
        "Removes spaces, or the given characters, from both ends.",
        &[Overload::new(ONE, trim::<true, true>), Overload::new(TWO, trim::<true, true>)],
    ),
    function(
        "LTRIM",
        "Removes spaces, or the given characters, from the start.",
        &[Overload::new(ONE, trim::<true, false>), Overload::new(TWO, trim::<true, false>)],
    ),
    function(
        "RTRIM",
        "Removes spaces, or the given characters, from the end.",
        &[Overload::new(ONE, trim::<false, true>), Overload::new(TWO, trim::<false, true>)],
    ),
    function(
        "CASEFOLD",
        "Converts each character to one lowercase character, as ILIKE does.",
        &[Overload::new(ONE, |call| Ok(Value::string(fold_case(text(call, 0)?))))],
    ),
    function(
        "CONTAINS",
        "Whether the first string contains the second.",
        &[Overload::new(TEST, |call| Ok(Value::Boolean(text(call, 0)?.contains(text(call, 1)?))))],
    ),
    function(
        "STARTS_WITH",
        "Whether the first string starts with the second.",
        &[Overload::new(TEST, |call| Ok(Value::Boolean(text(call, 0)?.starts_with(text(call, 1)?))))],
    ),
    function(
        "ENDS_WITH",
        "Whether the first string ends with the second.",
        &[Overload::new(TEST, |call| Ok(Value::Boolean(text(call, 0)?.ends_with(text(call, 1)?))))],
    ),
    function(
        "LEFT",
        "The first n characters; for a negative n, all except the last ones.",
        &[Overload::new(COUNTED, |call| slice(call, |length, n| (0, if n < 0 { length + n } else { n })))],
    ),
    function(
        "RIGHT",
        "The last n characters; for a negative n, all except the first ones.",
        &[Overload::new(COUNTED, |call| slice(call, |length, n| (if n < 0 { -n } else { length - n }, length)))],
    ),
    function(
        "SUBSTR",
        "The characters from a position, with an optional length. A negative position counts from the end. Unlike in SUBSTRING, position 0 is before the first character.",
        &[Overload::new(COUNTED, substr), Overload::new("STRING, BIGINT, BIGINT -> STRING", substr)],
    ),
    function(
        "OCTET_LENGTH",
        "The length of a string in UTF-8 bytes.",
        &[Overload::new("STRING -> INTEGER", |call| Ok(count(text(call, 0)?.len())))],
    ),
    function(
        "REPEAT",
        "Repeats a string.",
        &[Overload::new(COUNTED, |call| {
            let (text, times) = (text(call, 0)?, index(number(call, 1)?));
            limit::bytes(text.len().saturating_mul(times))?;
            Ok(Value::string(text.repeat(times)))
        })],
    ),
    function(
        "REVERSE",
        "Reverses the code points of a string.",
        &[Overload::new(ONE, |call| Ok(Value::string(String::from_iter(text(call, 0)?.chars().rev()))))],
    ),
    function(
        "SPLIT_PART",
        "The nth part between delimiters, or an empty string. A negative n counts from the end.",
        &[Overload::new("STRING, STRING, BIGINT -> STRING", split_part)],
    ),
    function(
        "STRPOS",
        "The position of the second string in the first, or 0. Also written as POSITION(second IN first).",
        &[Overload::new("STRING, STRING -> INTEGER", |call| {
            Ok(count(text(call, 0)?.split_once(text(call, 1)?).map_or(0, |(before, _)| before.chars().count() + 1)))
        })],
    ),
    function(
        "TRANSLATE",
        "Replaces each character of the second string with its counterpart in the third, or removes it if there is none.",
        &[Overload::new("STRING, STRING, STRING -> STRING", translate)],
    ),
];

pub(crate) fn fold_case(text: &str) -> String {
    text.chars().filter_map(|c| c.to_lowercase().next()).collect()
}

pub(super) fn text<'a>(call: &Call<'a>, index: usize) -> Result<&'a str, FunctionError> {
    if let Some(Value::String(text)) = call.arguments.get(index) { Ok(text) } else { Err(call.mismatch()) }
}

/// Widened, so that sums of positions cannot overflow.
fn number(call: &Call<'_>, index: usize) -> Result<i128, FunctionError> {
    if let Some(Value::Bigint(number)) = call.arguments.get(index) {
        Ok((*number).into())
    } else {
        Err(call.mismatch())
    }
}

fn index(number: i128) -> usize {
    usize::try_from(number.max(0)).unwrap_or(usize::MAX)
}

pub(super) fn trim<const START: bool, const END: bool>(call: &Call<'_>) -> Result<Value, FunctionError> {
    let mut removed = BTreeSet::new();
    removed.extend(if call.arguments.len() > 1 { text(call, 1)? } else { " " }.chars());
    let rest = text(call, 0)?.trim_start_matches(|c| START && removed.contains(&c));
    Ok(Value::string(rest.trim_end_matches(|c| END && removed.contains(&c))))
}

/// `range` computes the characters from the length of the string and the second argument.
fn slice(call: &Call<'_>, range: impl Fn(i128, i128) -> (i128, i128)) -> Result<Value, FunctionError> {
    let text = text(call, 0)?;
    let (start, end) = range(text.chars().count() as i128, number(call, 1)?);
    Ok(Value::string(text.get(at(text, index(start))..at(text, index(end))).unwrap_or_default()))
}

fn substr(call: &Call<'_>) -> Result<Value, FunctionError> {
    let wanted = if call.arguments.len() > 2 { number(call, 2)? } else { u64::MAX.into() };
    if wanted < 0 {
        return Err(FunctionError::new("The length of a substring cannot be negative"));
    }
    slice(call, |length, position| {
        let start = if position < 0 { length + position } else { position - 1 };
        (start, start + wanted)
    })
}

pub(super) fn split_part(call: &Call<'_>) -> Result<Value, FunctionError> {
    let (whole, delimiter, position) = (text(call, 0)?, text(call, 1)?, number(call, 2)?);
    let parts = || whole.splitn(if delimiter.is_empty() { 1 } else { usize::MAX }, delimiter);
    let index = if position < 0 { parts().count() as i128 + position } else { position - 1 };
    Ok(Value::string(usize::try_from(index).ok().and_then(|index| parts().nth(index)).unwrap_or_default()))
}

fn translate(call: &Call<'_>) -> Result<Value, FunctionError> {
    let (mut replacements, mut new) = (BTreeMap::new(), text(call, 2)?.chars());
    for old in text(call, 1)?.chars() {
        replacements.entry(old).or_insert(new.next());
    }
    let translated = text(call, 0)?.chars().filter_map(|c| replacements.get(&c).copied().unwrap_or(Some(c)));
    limit::bytes(translated.clone().map(char::len_utf8).sum())?;
    Ok(Value::string(String::from_iter(translated)))
}
