//! Functions with regular expressions.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_pattern::Budget;
use ottla_pattern::java::{Captures, Regex, SearchError};

use super::{Call, Function, FunctionError, Overload, limit};
use crate::pattern::{self, Pattern};
use crate::value::Value;

/// Expressions that a thread keeps: they are usually constants of a query, but may also come from a column.
const MAX_CACHED: usize = 100;
/// Bytes of the expressions that all threads keep.
const MAX_CACHED_BYTES: usize = 256 << 20;
/// Bytes that a thread may keep whatever the others have.
const OWN_BYTES: usize = 8 << 20;
/// Bytes of a compiled expression that take as long as a call of a function.
const STEP_BYTES: usize = 256;

const fn function(name: &'static str, description: &'static str, overloads: &'static [Overload]) -> Function {
    Function { name, category: "REGULAR EXPRESSION", description, overloads }
}

pub(crate) const SCALARS: &[Function] = &[
    function(
        "REGEXP_EXTRACT",
        "The first match of a regular expression, which is the first argument, in a string, or a capture group of that match.",
        &[
            Overload::new("STRING, STRING -> STRING", extract),
            Overload::new("STRING, STRING, INTEGER -> STRING", extract),
        ],
    ),
    function(
        "REGEXP_EXTRACT_ALL",
        "All matches of a regular expression in a string, or a capture group of each match.",
        &[
            Overload::new("STRING, STRING -> ARRAY<STRING>", extract_all),
            Overload::new("STRING, STRING, INTEGER -> ARRAY<STRING>", extract_all),
        ],
    ),
    function(
        "REGEXP_REPLACE",
        "Replaces all matches of a regular expression in a string. $1 refers to the first capture group. With flags as a fourth argument, it follows PostgreSQL instead: \\1 is the group, 'g' replaces all matches, and 'i' ignores case.",
        &[
            Overload::new("STRING, STRING, STRING -> STRING", replace),
            Overload::new("STRING, STRING, STRING, STRING -> STRING", replace_with_flags),
        ],
    ),
    function(
        "REGEXP_LIKE",
        "Whether a string contains a match of a regular expression. The flag 'i' ignores case. Also written as s ~ p, \
         or as s ~* p to ignore case.",
        &[Overload::new("STRING, STRING -> BOOLEAN", like), Overload::new("STRING, STRING, STRING -> BOOLEAN", like)],
    ),
    function(
        "REGEXP_SPLIT_TO_ARRAY",
        "Splits a string at each match of a regular expression.",
        &[Overload::new("STRING, STRING -> ARRAY<STRING>", split)],
    ),
];

/// Bytes of the expressions in all caches.
static CACHED_BYTES: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static CACHE: RefCell<Cache> = const { RefCell::new(Cache { patterns: BTreeMap::new(), bytes: 0 }) };
}

/// The expressions that a thread has compiled.
#[derive(Default)]
struct Cache {
    patterns: BTreeMap<String, Arc<Pattern>>,
    bytes: usize,
}

impl Cache {
    /// Keeps an expression if there is memory for it, if necessary in place of all others.
    fn keep(&mut self, text: &str, pattern: &Arc<Pattern>) {
        let bytes = pattern.bytes();
        let fits =
            |own: usize| own + bytes <= OWN_BYTES || CACHED_BYTES.load(Ordering::Relaxed) + bytes <= MAX_CACHED_BYTES;
        if self.patterns.len() >= MAX_CACHED || !fits(self.bytes) {
            *self = Self::default();
        }
        if fits(self.bytes) {
            CACHED_BYTES.fetch_add(bytes, Ordering::Relaxed);
            self.bytes += bytes;
            self.patterns.insert(text.to_owned(), Arc::clone(pattern));
        }
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        CACHED_BYTES.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The expression of a text. A thread compiles it once.
fn compiled(text: &str) -> Result<Arc<Pattern>, FunctionError> {
    if let Some(known) = CACHE.with_borrow(|cache| cache.patterns.get(text).cloned()) {
        return Ok(known);
    }
    let mut budget = Budget::new(pattern::MAX_BYTES, pattern::MAX_BYTES);
    let pattern = pattern::compile(text, false, &mut budget);
    // An expression that the library refuses has taken its time, too.
    limit::steps(text.len() + budget.spent() / STEP_BYTES)?;
    let pattern = Arc::new(pattern.map_err(FunctionError)?);
    CACHE.with_borrow_mut(|cache| cache.keep(text, &pattern));
    Ok(pattern)
}

/// Calls a function with the expression for a search in a text.
fn with_regex<T>(
    pattern: &str,
    text: &str,
    search: impl FnOnce(&Regex) -> Result<T, FunctionError>,
) -> Result<T, FunctionError> {
    search(compiled(pattern)?.for_text(text).map_err(|error| FunctionError(error.into()))?)
}

/// A search gives up after many steps back.
fn failed(error: SearchError) -> FunctionError {
    FunctionError(format!("The regular expression exceeded its evaluation limit: {error}"))
}

/// Searches a group in the text of a call. The result is null if the expression does not have the group.
fn search(
    call: &Call<'_>,
    find: fn(&Regex, &str, usize) -> Result<Value, FunctionError>,
) -> Result<Value, FunctionError> {
    let (pattern, text, group) = match call.arguments {
        [Value::String(pattern), Value::String(text)] => (pattern, text, 0),
        [Value::String(pattern), Value::String(text), Value::Integer(group)] => (pattern, text, *group),
        _ => return Err(call.mismatch()),
    };
    with_regex(pattern, text, |regex| {
        let group = usize::try_from(group).ok().filter(|group| *group < regex.captures_len());
        group.map_or(Ok(Value::Null), |group| find(regex, text, group))
    })
}

/// A group that took no part in the match is null.
fn extract(call: &Call<'_>) -> Result<Value, FunctionError> {
    search(call, |regex, text, group| {
        let found = regex.captures(text).map_err(failed)?.and_then(|captures| captures.get(group));
        Ok(found.map_or(Value::Null, |found| Value::string(found.as_str())))
    })
}

fn extract_all(call: &Call<'_>) -> Result<Value, FunctionError> {
    search(call, |regex, text, group| {
        limit::parts(regex.captures_iter(text).map(|captures| match captures.map_err(failed)?.get(group) {
            Some(found) => limit::part(found.as_str()),
            None => Ok(Value::Null),
        }))
    })
}

pub(super) fn replace(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [Value::String(text), Value::String(pattern), Value::String(new)] = call.arguments else {
        return Err(call.mismatch());
    };
    replace_matches(text, pattern, usize::MAX, |captures, out| expand(captures, new, out))
}

fn with_flags(pattern: &str, flags: &str) -> Result<String, FunctionError> {
    match flags.chars().find(|flag| !"gi".contains(*flag)) {
        Some(flag) => Err(FunctionError(format!("The flag '{flag}' is not supported. Use 'g' or 'i'"))),
        None => Ok(format!("{}{pattern}", if flags.contains('i') { "(?iu)" } else { "" })),
    }
}

fn like(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [Value::String(text), Value::String(pattern), flags @ ..] = call.arguments else { return Err(call.mismatch()) };
    let pattern = with_flags(pattern, if let [Value::String(flags)] = flags { flags } else { "" })?;
    with_regex(&pattern, text, |regex| Ok(Value::Boolean(regex.find(&**text).map_err(failed)?.is_some())))
}

pub(super) fn replace_with_flags(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [Value::String(text), Value::String(pattern), Value::String(new), Value::String(flags)] = call.arguments else {
        return Err(call.mismatch());
    };
    let most = if flags.contains('g') { usize::MAX } else { 1 };
    replace_matches(text, &with_flags(pattern, flags)?, most, |captures, out| {
        let mut characters = new.chars().peekable();
        while let Some(character) = characters.next() {
            match characters.next_if(|next| character == '\\' && matches!(next, '0'..='9' | '&' | '\\')) {
                None | Some('\\') => out.push(character),
                Some(group) => {
                    limit::bytes(out.len())?;
                    out.extend(captures.get(group.to_digit(10).unwrap_or(0) as usize).map(|found| found.as_str()));
                }
            }
        }
        Ok(())
    })
}

fn replace_matches(
    text: &str,
    pattern: &str,
    most: usize,
    append: impl Fn(&Captures<'_>, &mut String) -> Result<(), FunctionError>,
) -> Result<Value, FunctionError> {
    with_regex(pattern, text, |regex| {
        let (mut replaced, mut end) = (String::with_capacity(text.len()), 0);
        for captures in regex.captures_iter(text).take(most) {
            let captures = captures.map_err(failed)?;
            let Some(whole) = captures.get(0) else { continue };
            replaced.push_str(text.get(end..whole.start()).unwrap_or_default());
            append(&captures, &mut replaced)?;
            limit::bytes(replaced.len())?;
            end = whole.end();
        }
        replaced.push_str(text.get(end..).unwrap_or_default());
        Ok(Value::string(replaced))
    })
}

/// Appends a replacement: `$1` and `${name}` are groups, and a character after a backslash stands for itself.
fn expand(captures: &Captures<'_>, replacement: &str, out: &mut String) -> Result<(), FunctionError> {
    let illegal = || FunctionError(format!("Unknown group or incomplete escape in \"{replacement}\""));
    let mut rest = replacement;
    while let Some(place) = rest.find(['\\', '$']) {
        limit::bytes(out.len())?;
        let (before, special) = rest.split_at(place);
        out.push_str(before);
        let (is_group, after) = (special.starts_with('$'), special.get(1..).unwrap_or_default());
        if !is_group {
            let escaped = after.chars().next().ok_or_else(illegal)?;
            out.push(escaped);
            rest = after.get(escaped.len_utf8()..).unwrap_or_default();
        } else if let Some((name, after)) = after.strip_prefix('{').and_then(|after| after.split_once('}')) {
            out.push_str(captures.name(name).map_or("", |found| found.as_str()));
            rest = after;
        } else {
            let (group, length) = number(after, captures.len()).ok_or_else(illegal)?;
            out.push_str(captures.get(group).map_or("", |found| found.as_str()));
            rest = after.get(length..).unwrap_or_default();
        }
    }
    out.push_str(rest);
    Ok(())
}

/// The number of a group and its digits, of which there are as many as there can be.
fn number(text: &str, groups: usize) -> Option<(usize, usize)> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    (1..=digits).rev().find_map(|length| {
        let group = text.get(..length)?.parse().ok().filter(|group| *group < groups)?;
        Some((group, length))
    })
}

/// Parts without anything in them stay, unless the expression can match nothing: then the last ones go, and a match at
/// the front is no match.
fn split(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [Value::String(text), Value::String(pattern)] = call.arguments else { return Err(call.mismatch()) };
    with_regex(pattern, text, |regex| {
        let matches_nothing = regex.find("").map_err(failed)?.is_some();
        let (mut parts, mut start) = (Vec::new(), 0);
        for found in regex.find_iter(&**text) {
            let found = found.map_err(failed)?;
            if matches_nothing && found.end() == 0 || found.start() == found.end() && found.start() == text.len() {
                continue;
            }
            limit::places(parts.len())?;
            parts.push(text.get(start..found.start()).unwrap_or_default());
            start = found.end();
        }
        parts.push(text.get(start..).unwrap_or_default());
        while matches_nothing && parts.len() > 1 && parts.last().is_some_and(|part| part.is_empty()) {
            parts.pop();
        }
        limit::parts(parts.into_iter().map(limit::part))
    })
}

/// An empty match counts only within the text, and not directly after another match.
pub(super) fn split_like_postgres(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [Value::String(text), Value::String(pattern)] = call.arguments else { return Err(call.mismatch()) };
    with_regex(pattern, text, |regex| {
        let (mut parts, mut start) = (Vec::new(), 0);
        for found in regex.find_iter(&**text) {
            let found = found.map_err(failed)?;
            if found.start() < text.len() && found.end() > start {
                limit::places(parts.len())?;
                parts.push(text.get(start..found.start()).unwrap_or_default());
                start = found.end();
            }
        }
        limit::parts(parts.into_iter().chain(text.get(start..)).map(limit::part))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_match_while_other_threads_hold_all_cache_memory() {
        let is_cached_after_use = |pattern: &str| {
            let found = with_regex(pattern, "xb", |regex| Ok(regex.find("xb").map_err(failed)?.map(|at| at.start())));
            assert_eq!(found.unwrap(), Some(1));
            CACHE.with_borrow(|cache| cache.patterns.contains_key(pattern))
        };
        let (large, small) = ("(?:a{1000}){60}|b", "b");
        CACHED_BYTES.fetch_add(MAX_CACHED_BYTES, Ordering::Relaxed);
        let of_others = Cache { patterns: BTreeMap::new(), bytes: MAX_CACHED_BYTES };
        assert_eq!([small, large, small].map(is_cached_after_use), [true, false, true]);
        drop(of_others);
        assert!(is_cached_after_use(large));
    }
}
