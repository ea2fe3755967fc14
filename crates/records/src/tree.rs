//! [`Tree`]: a value as JSON that keeps every digit of its numbers and the order of its members.

use std::fmt;

use ottla_schemas::json::node::Node;
use ottla_schemas::json::reader::{self, Build, Cause, STANDARD, SyntaxError};
use ottla_schemas::json::writer::{self, Escapes, View};
use serde::{Serialize, Serializer, ser};
use serde_json::value::RawValue;

/// Most levels of nested values.
pub(crate) const MAX_DEPTH: usize = reader::MAX_DEPTH;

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
        reader::parse::<Self, STANDARD>(text).map_err(|SyntaxError { cause, at }| {
            let cause = match cause {
                Cause::Value => "expected a value",
                Cause::OpeningQuote => "expected a field name",
                Cause::ClosingQuote => "the closing quotation mark is missing",
                Cause::InvalidString => "invalid string",
                Cause::Colon => "expected `:`",
                Cause::CommaOr(b']') => "expected `,` or `]`",
                Cause::CommaOr(_) => "expected `,` or `}`",
                Cause::End => "expected end of input",
                Cause::TooDeep => "values are nested too deeply",
            };
            NotJson { cause, at: text.get(..at).map_or(0, |before| before.chars().count()) + 1 }
        })
    }

    /// Validates a JSON object, and returns it with only the members of one name.
    pub(crate) fn parse_member(text: &str, name: &str) -> Option<Self> {
        let Node::Object(mut members) = reader::parse::<_, STANDARD>(text).ok()? else { return None };
        members.retain(|(own, _)| own == name);
        Self::from_node(Node::Object(members))
    }

    fn from_node(node: Node<'_>) -> Option<Self> {
        match node {
            Node::Array(elements) => elements.into_iter().map(Self::from_node).collect::<Option<_>>().map(Self::List),
            Node::Object(members) => {
                let members = members.into_iter().map(|(name, value)| Some((name.into(), Self::from_node(value)?)));
                members.collect::<Option<_>>().map(Self::Object)
            }
            scalar => Self::from_scalar(scalar),
        }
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

    fn view(&self) -> View<'_, String, Self> {
        match self {
            Self::Null => View::Null,
            Self::Bool(value) => View::Bool(*value),
            Self::Number(text) => View::Number(text.into()),
            Self::Text(text) => View::String(text),
            Self::List(elements) => View::Array(elements),
            Self::Object(members) => View::Object(members),
        }
    }
}

#[doc(hidden)]
impl Build<'_> for Tree {
    type Name = String;

    fn from_scalar(scalar: Node<'_>) -> Option<Self> {
        Some(match scalar {
            Node::Bool(value) => Self::Bool(value),
            Node::Number(text) => Self::Number(text.to_owned()),
            Node::String(text) => Self::Text(text.into_owned()),
            _ => Self::Null,
        })
    }

    fn from_elements(elements: Vec<Self>) -> Self {
        Self::List(elements)
    }

    fn from_members(members: Vec<(String, Self)>) -> Self {
        Self::Object(members)
    }
}

impl fmt::Display for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writer::write(self, Self::view, Escapes::Terminal, f)
    }
}

impl Serialize for Tree {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Other numbers than those of `f64` would be rounded.
        RawValue::from_string(self.to_string()).map_err(ser::Error::custom)?.serialize(serializer)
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
