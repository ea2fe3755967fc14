//! Replaces `${name}` by the text of a `DEFINE`: names, literals, and parts of strings.

use std::ops::Range;

use super::error::ParseError;
use super::lexer::{self, Kind};
use super::literal::{number, unescaped, unquoted};
use super::{LENGTH_MAX, Parser, Result, Variables, words};
use crate::ast::Expression;
use crate::value::Value;

/// What a variable stands for outside of a string.
pub(super) enum Replacement {
    /// The name of a source, a column or a function, as it is written.
    Name(String),
    /// A string in quotes, a number or a boolean.
    Literal(Value),
}

/// The places of a text that variables and field paths have changed, in order.
#[derive(Debug, Default)]
pub(super) struct Replaced {
    places: Vec<(Range<usize>, String)>,
    length: usize,
}

impl Replaced {
    pub(super) fn add(&mut self, place: Range<usize>, text: String) -> Result<(), String> {
        self.length += text.len();
        if self.length > LENGTH_MAX {
            return Err(format!("after variable substitution, the text is longer than {LENGTH_MAX} bytes"));
        }
        self.places.push((place, text));
        Ok(())
    }

    /// Writes `->` in place of the period before a field.
    pub(super) fn add_arrow(&mut self, period: Range<usize>) {
        self.places.push((period, "->".to_owned()));
    }

    /// Forgets the places of a statement.
    pub(super) fn clear(&mut self) {
        self.places.clear();
    }

    /// A range of a text with the values of its variables.
    pub(super) fn apply(&self, text: &str, range: Range<usize>) -> String {
        let mut result = String::with_capacity(range.len());
        let mut done = range.start;
        for (place, value) in self.places.iter().filter(|(place, _)| range.contains(&place.start)) {
            result.push_str(text.get(done..place.start).unwrap_or_default());
            result.push_str(value);
            done = place.end;
        }
        result.push_str(text.get(done..range.end).unwrap_or_default());
        result
    }
}

/// The value of a variable, whose name is known in upper case.
fn find<'v>(variables: &'v Variables, name: &str) -> Option<&'v str> {
    variables.get(&name.to_ascii_uppercase()).map(String::as_str)
}

/// Replaces the variables within a string. `$${name}` stands for `${name}`, and unknown variables stay.
fn replace(text: &str, variables: &Variables, length_max: usize) -> Result<String, String> {
    let mut result = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("${") {
        let name = after.split_once('}').filter(|(name, _)| lexer::is_word(name));
        let value = name.and_then(|(name, after)| Some((find(variables, name)?, after)));
        result.push_str(before.strip_suffix('$').unwrap_or(before));
        match value {
            Some((value, after)) if !before.ends_with('$') => {
                result.push_str(value);
                rest = after;
            }
            _ => {
                result.push_str("${");
                rest = after;
            }
        }
        if result.len() > length_max {
            return Err(format!("after variable substitution, the text is longer than {LENGTH_MAX} bytes"));
        }
    }
    result.push_str(rest);
    Ok(result)
}

/// What the value of a variable is; `None` if it is no single name or literal.
fn meaning(value: &str) -> Option<Replacement> {
    if value.len() > 1 && value.starts_with('\'') && value.ends_with('\'') {
        return Some(Replacement::Literal(Value::string(unquoted(value))));
    }
    let (sign, digits) = if value.starts_with('-') { value.split_at(1) } else { ("", value) };
    let tokens = lexer::tokens(digits).ok()?;
    let token = tokens.first().filter(|token| token.start == 0 && token.end == digits.len())?;
    match token.kind {
        Kind::Integer | Kind::Decimal | Kind::Float => number(token.kind, value).ok().map(Replacement::Literal),
        _ if !sign.is_empty() => None,
        Kind::Word if value.eq_ignore_ascii_case("true") => Some(Replacement::Literal(Value::Boolean(true))),
        Kind::Word if value.eq_ignore_ascii_case("false") => Some(Replacement::Literal(Value::Boolean(false))),
        Kind::Word if !words::is_reserved(value) => Some(Replacement::Name(value.to_owned())),
        Kind::QuotedName if lexer::is_word(&unquoted(value)) => Some(Replacement::Name(value.to_owned())),
        _ => None,
    }
}

impl Parser<'_> {
    /// Takes a variable and reads its value.
    pub(super) fn variable(&mut self) -> Result<Replacement> {
        let token = self.current();
        let written = self.text_of(token);
        let name = written.get(2..written.len() - 1).unwrap_or_default();
        let Some(value) = find(&self.variables, name) else {
            return Err(self.invalid(format!("the variable {written} is not defined")));
        };
        let Some(replacement) = meaning(value) else {
            return Err(self.invalid(format!("the value of {written} is neither a name nor a literal")));
        };
        let text = match &replacement {
            Replacement::Literal(Value::String(text)) => format!("'{}'", text.replace('\'', "''")),
            _ => value.to_owned(),
        };
        self.replaced.add(token.start..token.end, text).map_err(|cause| self.invalid(cause))?;
        self.advance();
        Ok(replacement)
    }

    /// The variable that was just taken has the wrong kind of value.
    pub(super) fn not_replaceable(&self, expected: &str) -> ParseError {
        let at = self.position.checked_sub(1).and_then(|index| self.tokens.get(index)).map_or(0, |token| token.start);
        ParseError::invalid(self.text, at, format!("the value of the variable is not {expected}"))
    }

    /// Takes a string and replaces the variables within.
    pub(super) fn string(&mut self) -> Result<String> {
        let token = self.current();
        let (source, written) = (self.text, self.want_kind(Kind::Text, "a string")?);
        let invalid = |cause| ParseError::invalid(source, token.start, cause);
        let text = if written.starts_with('\'') { Some(unquoted(written)) } else { unescaped(written) };
        let text = text.ok_or_else(|| invalid("the string has an invalid escape".to_owned()))?;
        if !text.contains("${") {
            return Ok(text);
        }
        // PostgreSQL has no variables.
        if self.postgres.is_some() {
            let literal = Expression::Literal(Value::string(&text)).to_string();
            return self.replaced.add(token.start..token.end, literal).map(|()| text).map_err(invalid);
        }
        let replaced = replace(&text, &self.variables, LENGTH_MAX).map_err(invalid)?;
        let quoted = format!("'{}'", replaced.replace('\'', "''"));
        self.replaced.add(token.start..token.end, quoted).map_err(invalid)?;
        Ok(replaced)
    }
}
