//! [`Node`]: a JSON value that borrows from its text, and whose numbers keep their digits.

use std::borrow::Cow;
use std::collections::HashMap;
use std::hash::Hash;

use super::Json;
use super::writer::{self, Escapes, View};

/// A JSON value that borrows from its text, and whose numbers keep their digits.
#[derive(Debug, Clone, PartialEq)]
pub enum Node<'t> {
    Null,
    Bool(bool),
    /// The text of a number.
    Number(&'t str),
    String(Cow<'t, str>),
    Array(Vec<Node<'t>>),
    /// The members in order. The last one of a name counts.
    Object(Vec<(Cow<'t, str>, Node<'t>)>),
}

impl<'t> Node<'t> {
    /// The value for a validator. Numbers beyond 64 bits are rounded.
    pub fn to_json(&self) -> Json {
        match self {
            Self::Null => Json::Null,
            Self::Bool(value) => Json::Bool(*value),
            Self::Number(text) => text.parse().map_or(Json::Null, Json::Number),
            Self::String(text) => Json::String(text.to_string()),
            Self::Array(elements) => Json::Array(elements.iter().map(Self::to_json).collect()),
            Self::Object(members) => {
                Json::Object(members.iter().map(|(name, node)| (name.to_string(), node.to_json())).collect())
            }
        }
    }

    /// Appends compact JSON.
    pub fn write(&self, out: &mut String) {
        // Writing to a string does not fail.
        _ = writer::write(self, Self::view, Escapes::Standard, out);
    }

    fn view(&self) -> View<'_, Cow<'t, str>, Self> {
        match self {
            Self::Null => View::Null,
            Self::Bool(value) => View::Bool(*value),
            Self::Number(text) => View::Number(Cow::Borrowed(text)),
            Self::String(text) => View::String(text),
            Self::Array(elements) => View::Array(elements),
            Self::Object(members) => View::Object(members),
        }
    }

    /// The word for the type.
    pub fn type_name(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "a boolean",
            Self::Number(_) => "a number",
            Self::String(_) => "a string",
            Self::Array(_) => "an array",
            Self::Object(_) => "an object",
        }
    }

    /// The text of a string.
    #[inline]
    pub fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }
}

/// A repeated key keeps its first place and its last value.
pub(crate) fn last_of_each_key<N: Clone + Eq + Hash, V>(members: Vec<(N, V)>) -> Vec<(N, V)> {
    let mut places = HashMap::with_capacity(members.len());
    let mut kept: Vec<(N, V)> = Vec::with_capacity(members.len());
    for (key, value) in members {
        let place = *places.entry(key.clone()).or_insert(kept.len());
        match kept.get_mut(place) {
            Some(member) => member.1 = value,
            None => kept.push((key, value)),
        }
    }
    kept
}
