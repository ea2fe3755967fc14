//! [`Json`]: a JSON value whose numbers keep their digits, so that `1.0` and `1.00` stay different decimals.

use std::fmt;

use ottla_schemas::json::node::Node;
use ottla_schemas::json::reader::{self, Build, COMMENTS, SyntaxError};
use ottla_schemas::json::writer::{self, Escapes, View};

/// A JSON value whose numbers keep their digits, so that `1.0` and `1.00` stay different decimals.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Json {
    Null,
    Bool(bool),
    Number(String),
    Text(String),
    Array(Vec<Json>),
    Object(Vec<(String, Json)>),
}

impl Json {
    pub(crate) fn get(&self, name: &str) -> Option<&Self> {
        self.members().iter().rev().find(|(key, _)| key == name).map(|(_, value)| value)
    }

    pub(crate) fn members(&self) -> &[(String, Self)] {
        if let Self::Object(members) = self { members } else { &[] }
    }

    pub(crate) fn elements(&self) -> &[Self] {
        if let Self::Array(elements) = self { elements } else { &[] }
    }

    pub(crate) fn text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// The text of a scalar, as a property has it.
    pub(crate) fn plain(&self) -> String {
        self.text().map_or_else(|| self.to_string(), str::to_owned)
    }

    pub(crate) fn number<T: std::str::FromStr>(&self) -> Option<T> {
        if let Self::Number(text) = self { text.parse().ok() } else { None }
    }

    /// Reads a text that is one value. Comments are allowed, as in Jackson.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        reader::parse::<Self, COMMENTS>(text).map_err(|SyntaxError { at, .. }| {
            let line = text[..at].matches('\n').count() + 1;
            format!("line {line}: unexpected '{}'", text[at..].chars().take(20).collect::<String>())
        })
    }

    fn view(&self) -> View<'_, String, Self> {
        match self {
            Self::Null => View::Null,
            Self::Bool(value) => View::Bool(*value),
            Self::Number(text) => View::Number(text.into()),
            Self::Text(text) => View::String(text),
            Self::Array(elements) => View::Array(elements),
            Self::Object(members) => View::Object(members),
        }
    }
}

impl Build<'_> for Json {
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
        Self::Array(elements)
    }

    fn from_members(members: Vec<(String, Self)>) -> Self {
        Self::Object(members)
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writer::write(self, Self::view, Escapes::Standard, f)
    }
}
