//! Reads JSON as Kafka's converter does.

pub(super) mod direct;

use std::borrow::Cow;
use std::collections::HashMap;

pub(super) use ottla_schemas::json::node::Node;
pub(super) use ottla_schemas::json::reader::MAX_DEPTH;
use ottla_schemas::json::reader::{self, Cause, KAFKA, SyntaxError};

use crate::DataError;

/// Up to this number of members, comparing their names is faster than hashing them.
pub(super) const FEW_MEMBERS: usize = 16;

type Reader<'t> = reader::Reader<'t, KAFKA>;

/// Reads a text that is one value. Kafka forgets what follows the value; here it is an error.
pub(in crate::converters) fn parse_json(text: &str) -> Result<Node<'_>, DataError> {
    reader::parse::<Node<'_>, KAFKA>(text).map_err(|SyntaxError { cause, at }| {
        match text.get(at..).and_then(|rest| rest.chars().next()) {
            _ if cause == Cause::TooDeep => DataError::new("JSON is nested too deeply"),
            Some(letter) => DataError::new(format!("unexpected {letter:?} in JSON at byte {at}")),
            None => DataError::new("unexpected end of JSON"),
        }
    })
}

/// The members of an object by name.
pub(super) fn by_name<'n, 't>(members: &'n [(Cow<'t, str>, Node<'t>)]) -> HashMap<&'n str, &'n Node<'t>> {
    members.iter().map(|(name, value)| (name.as_ref(), value)).collect()
}

/// The name of a member, and the text of its value, which is not read yet.
pub(super) type RawMember<'t> = (Cow<'t, str>, &'t str);

/// The members of a text that is one object. `None` for any other text.
pub(super) fn members(text: &str) -> Option<Vec<RawMember<'_>>> {
    let mut reader = Reader::new(text);
    if !reader.take_after_blanks(b'{') {
        return None;
    }
    let mut members = Vec::new();
    let mut goes_on = !reader.take_after_blanks(b'}');
    while goes_on {
        let name = reader.name().ok()?;
        reader.skip_blanks();
        members.push((name, reader.skip_value()));
        goes_on = reader.goes_on(b'}').ok()?;
    }
    reader.end().ok()?;
    Some(members)
}
