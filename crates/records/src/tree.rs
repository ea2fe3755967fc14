//! [`Tree`]: a value as JSON that keeps every digit of its numbers and the order of its members.

use std::fmt::{self, Write as _};

use serde::{Serialize, Serializer, ser};
use serde_json::value::RawValue;

/// Most levels of nested values.
pub(crate) const MAX_DEPTH: usize = 500;

/// A value as JSON that keeps every digit of its numbers and the order of its members. It prints as compact JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tree {
    /// `null`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A number, as it is written.
    Number(String),
    /// A text.
    Text(String),
    /// A list.
    List(Vec<Tree>),
    /// Members in their order.
    Object(Vec<(String, Tree)>),
}

/// A text that is not JSON.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{cause} at character {at}")]
pub struct NotJson {
    cause: &'static str,
    at: usize,
}

impl Tree {
    /// Reads JSON.
    ///
    /// # Errors
    /// When the text is not one JSON value, or nested too deeply.
    pub fn parse(text: &str) -> Result<Self, NotJson> {
        let mut parser = Parser { text, at: 0, depth: 0 };
        let value = parser.value()?;
        parser.skip_space();
        if parser.at < text.len() { Err(parser.fault("expected end of input")) } else { Ok(value) }
    }

    /// A text.
    #[must_use]
    pub fn text(text: impl Into<String>) -> Self {
        Self::Text(text.into())
    }

    /// A number.
    #[must_use]
    pub fn number(number: impl fmt::Display) -> Self {
        Self::Number(number.to_string())
    }

    /// Members in their order.
    #[must_use]
    pub fn object<const N: usize>(members: [(&str, Self); N]) -> Self {
        Self::Object(members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }

    /// A member of an object, or an element of a list by its number.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Self> {
        match self {
            // As in JSON, the last of two members with one name counts.
            Self::Object(members) => members.iter().rev().find(|(known, _)| known == name).map(|(_, value)| value),
            Self::List(elements) => elements.get(name.parse::<usize>().ok()?),
            _ => None,
        }
    }

    /// The text of a text, of a number, and of a boolean.
    #[must_use]
    pub fn scalar(&self) -> Option<&str> {
        match self {
            Self::Text(text) | Self::Number(text) => Some(text),
            Self::Bool(value) => Some(if *value { "true" } else { "false" }),
            Self::Null | Self::List(_) | Self::Object(_) => None,
        }
    }
}

impl fmt::Display for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Number(number) => f.write_str(number),
            Self::Text(text) => quoted(f, text),
            Self::List(elements) => {
                f.write_char('[')?;
                for (i, element) in elements.iter().enumerate() {
                    f.write_str(if i == 0 { "" } else { "," })?;
                    element.fmt(f)?;
                }
                f.write_char(']')
            }
            Self::Object(members) => {
                f.write_char('{')?;
                for (i, (name, value)) in members.iter().enumerate() {
                    f.write_str(if i == 0 { "" } else { "," })?;
                    quoted(f, name)?;
                    f.write_char(':')?;
                    value.fmt(f)?;
                }
                f.write_char('}')
            }
        }
    }
}

impl Serialize for Tree {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Other numbers than those of `f64` would be rounded.
        RawValue::from_string(self.to_string()).map_err(ser::Error::custom)?.serialize(serializer)
    }
}

fn quoted(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    let quoted = serde_json::to_string(text).map_err(|_| fmt::Error)?;
    // Escapes these characters, because terminals interpret them as control codes.
    let is_code = |c: char| matches!(c, '\u{7f}'..='\u{9f}');
    let mut rest = quoted.as_str();
    while let Some((before, code)) = rest.find(is_code).and_then(|at| rest.split_at_checked(at)) {
        f.write_str(before)?;
        let mut chars = code.chars();
        write!(f, "\\u{:04x}", chars.next().map_or(0, u32::from))?;
        rest = chars.as_str();
    }
    f.write_str(rest)
}

struct Parser<'t> {
    text: &'t str,
    at: usize,
    depth: usize,
}

impl<'t> Parser<'t> {
    fn fault(&self, cause: &'static str) -> NotJson {
        NotJson { cause, at: self.text.get(..self.at).map_or(0, |before| before.chars().count()) + 1 }
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn skip_space(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
    }

    /// Takes a byte if it is the next one after white space.
    fn take(&mut self, byte: u8) -> bool {
        self.skip_space();
        let is_next = self.peek() == Some(byte);
        self.at += usize::from(is_next);
        is_next
    }

    fn value(&mut self) -> Result<Tree, NotJson> {
        if self.depth == MAX_DEPTH {
            return Err(self.fault("values are nested too deeply"));
        }
        self.depth += 1;
        self.skip_space();
        let value = match self.peek() {
            Some(b'{') => self.object()?,
            Some(b'[') => self.list()?,
            Some(b'"') => Tree::Text(self.string()?),
            Some(b't') => self.word("true", Tree::Bool(true))?,
            Some(b'f') => self.word("false", Tree::Bool(false))?,
            Some(b'n') => self.word("null", Tree::Null)?,
            _ => self.number()?,
        };
        self.depth -= 1;
        Ok(value)
    }

    fn word(&mut self, word: &str, value: Tree) -> Result<Tree, NotJson> {
        if !self.text.get(self.at..).is_some_and(|rest| rest.starts_with(word)) {
            return Err(self.fault("expected a value"));
        }
        self.at += word.len();
        Ok(value)
    }

    fn number(&mut self) -> Result<Tree, NotJson> {
        let rest = self.text.get(self.at..).unwrap_or_default();
        let is_part = |c: char| c.is_ascii_digit() || matches!(c, '+' | '-' | '.' | 'e' | 'E');
        let number = rest.split(|c| !is_part(c)).next().unwrap_or_default();
        if serde_json::from_str::<&RawValue>(number).is_err() {
            return Err(self.fault("expected a value"));
        }
        self.at += number.len();
        Ok(Tree::Number(number.to_owned()))
    }

    fn string(&mut self) -> Result<String, NotJson> {
        let start = self.at;
        let rest = self.text.as_bytes().get(start + 1..).unwrap_or_default();
        let mut is_escaped = false;
        let end = rest.iter().position(|byte| {
            let is_end = *byte == b'"' && !is_escaped;
            is_escaped = *byte == b'\\' && !is_escaped;
            is_end
        });
        let whole = end.and_then(|end| self.text.get(start..start + end + 2));
        let whole = whole.ok_or_else(|| self.fault("the closing quotation mark is missing"))?;
        let text = serde_json::from_str(whole).map_err(|_| self.fault("invalid string"))?;
        self.at += whole.len();
        Ok(text)
    }

    fn list(&mut self) -> Result<Tree, NotJson> {
        self.at += 1;
        let mut elements = Vec::new();
        if self.take(b']') {
            return Ok(Tree::List(elements));
        }
        loop {
            elements.push(self.value()?);
            if self.take(b']') {
                return Ok(Tree::List(elements));
            }
            if !self.take(b',') {
                return Err(self.fault("expected `,` or `]`"));
            }
        }
    }

    fn object(&mut self) -> Result<Tree, NotJson> {
        self.at += 1;
        let mut members = Vec::new();
        if self.take(b'}') {
            return Ok(Tree::Object(members));
        }
        loop {
            self.skip_space();
            if self.peek() != Some(b'"') {
                return Err(self.fault("expected a field name"));
            }
            let name = self.string()?;
            if !self.take(b':') {
                return Err(self.fault("expected `:`"));
            }
            members.push((name, self.value()?));
            if self.take(b'}') {
                return Ok(Tree::Object(members));
            }
            if !self.take(b',') {
                return Err(self.fault("expected `,` or `}`"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_digit_and_the_order_of_members_stay() {
        let text = r#"{"z":12345678901234567890.10,"a":[1E-7,-0,true,null],"é\n\"":{"":[]},"e":{}}"#;
        let spaced = text.replace(':', " : ").replace(',', "\t,\n").replace('[', "[ ");
        assert_eq!(Tree::parse(&spaced).unwrap().to_string(), text);
        assert_eq!(Tree::parse(text).unwrap().get("a").and_then(|a| a.get("1")), Some(&Tree::number("-0")));
    }

    #[test]
    fn codes_of_terminals_are_escaped() {
        let text = Tree::text("a\u{1b}[2J\u{9b}m\u{7f}é");
        assert_eq!(text.to_string(), r#""a\u001b[2J\u009bm\u007fé""#);
        assert_eq!(Tree::parse(&text.to_string()), Ok(text));
    }

    #[test]
    fn other_texts_are_refused_with_the_place() {
        for (text, cause) in [
            ("", "expected a value at character 1"),
            ("{\"é\":}", "expected a value at character 6"),
            ("[1 2]", "expected `,` or `]` at character 4"),
            ("{a:1}", "expected a field name at character 2"),
            ("\"a", "the closing quotation mark is missing at character 1"),
            ("01", "expected a value at character 1"),
            ("{} x", "expected end of input at character 4"),
            ("truth", "expected a value at character 1"),
            ("\"\u{1}\"", "invalid string at character 1"),
        ] {
            assert_eq!(Tree::parse(text).unwrap_err().to_string(), cause, "{text}");
        }
        assert!(Tree::parse(&"[".repeat(100_000)).is_err());
    }
}
