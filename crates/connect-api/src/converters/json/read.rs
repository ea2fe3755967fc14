//! Values from JSON.

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::branch::{Unions, branch};
use super::dialect::{ADDITIONAL, Dialect, UNDECLARED};
use super::node::{FEW_MEMBERS, Node, by_name, parse_json};
use crate::DataError;
use crate::converters::filling::Filling;
use crate::converters::projection::{ANY_JSON, UNREAD, is_field_of};
use crate::data::{Decimal, Field, Logical, Schema, Type, Value};
use crate::warnings;

/// Validation steps that the unions of any record may take.
const FREE_STEPS: usize = 1_000_000;
/// Additional steps for each byte of the record.
const STEPS_PER_BYTE: usize = 16;
/// The number of unread members that are reported for an object.
const MAX_UNREAD: usize = 32;

/// A registered JSON Schema, prepared for reading.
#[derive(Debug)]
pub(in crate::converters) struct Registered {
    pub(in crate::converters) schema: Arc<Schema>,
    pub(in crate::converters) unions: Option<Unions>,
    /// Whether properties without a field are omitted on purpose.
    pub(in crate::converters) is_projected: bool,
    /// `preserve.additional.properties`.
    pub(in crate::converters) preserves_additional: bool,
    /// Whether that property is set to `false`, which permits dropping undeclared properties.
    pub(in crate::converters) drops_additional: bool,
}

/// Reads values. JSON of another type than the schema's is an error, as is a number that does not fit.
#[derive(Debug, Clone, Copy)]
pub(in crate::converters) struct ValueReader {
    pub(in crate::converters) dialect: Dialect,
    /// `replace.null.with.default`.
    pub(in crate::converters) null_is_default: bool,
}

impl ValueReader {
    /// The value of a node. `None` stands for a missing member, which is a null.
    pub(in crate::converters) fn value(
        self,
        schema: Option<&Schema>,
        node: Option<&Node<'_>>,
    ) -> Result<Value, DataError> {
        self.within(&Filling::default()).value(schema, node)
    }

    /// The value of a record with a registered schema.
    pub(in crate::converters) fn record(self, registered: &Registered, text: &str) -> Result<Value, DataError> {
        let (filling, steps) = (Filling::default(), Cell::new(FREE_STEPS + STEPS_PER_BYTE * text.len()));
        let reading = Reading { registered: Some((registered, &steps)), ..self.within(&filling) };
        reading.value(Some(&registered.schema), Some(&parse_json(text)?))
    }

    /// The reader for values that have one limit for their nulls and defaults.
    pub(super) fn within(self, filling: &Filling) -> Reading<'_> {
        Reading { dialect: self.dialect, null_is_default: self.null_is_default, filling, registered: None }
    }
}

/// A [`ValueReader`] within one value, or within the defaults of one schema.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a> {
    dialect: Dialect,
    null_is_default: bool,
    filling: &'a Filling,
    /// The schema, and the validation steps that are left.
    registered: Option<(&'a Registered, &'a Cell<usize>)>,
}

impl Reading<'_> {
    fn filled(self, value: &Value) -> Result<Value, DataError> {
        self.filling.copy(value).ok_or_else(|| self.filling.refusal())
    }

    pub(super) fn value(self, schema: Option<&Schema>, node: Option<&Node<'_>>) -> Result<Value, DataError> {
        let Some(schema) = schema else { return node.map_or(Ok(Value::Null), schemaless) };
        let is_missing = node.is_none();
        let Some(node) = node.filter(|node| **node != Node::Null) else {
            return match &schema.default {
                Some(default) if self.null_is_default || is_missing || !schema.is_optional => self.filled(default),
                // JSON Schema allows an object to lack members.
                _ if is_missing && self.dialect == Dialect::Registry => self.filled(&Value::Null),
                _ if schema.is_optional => self.filled(&Value::Null),
                _ => Err(DataError::new(format!("a required {} is null", schema.kind.name()))),
            };
        };
        match (&schema.kind, node) {
            (Type::Array(items), Node::Array(elements)) => elements
                .iter()
                .map(|element| self.value(Some(items), Some(element)))
                .collect::<Result<_, _>>()
                .map(Value::Array),
            (Type::Map(keys, values), node) => self.map(keys, values, node),
            (Type::Struct(fields), node) if self.dialect.is_union(schema) => {
                let branch = match self.registered {
                    Some((Registered { unions: Some(unions), .. }, steps)) => unions.branch(fields, node, steps)?,
                    _ => branch(fields.iter().enumerate(), node),
                };
                let branch = branch.ok_or_else(|| DataError::new("no union branch matches the data"))?;
                let value = |(place, field): (usize, &Field)| {
                    if place == branch && !field.name.is_empty() {
                        self.value(Some(&field.schema), Some(node))
                    } else {
                        self.filled(&Value::Null)
                    }
                };
                fields.iter().enumerate().map(value).collect::<Result<_, _>>().map(Value::Struct)
            }
            (Type::Struct(_), Node::Object(members)) => self.object(schema, members),
            _ => scalar(schema, node).ok_or_else(|| unfit(schema, node)),
        }
    }

    fn object(self, schema: &Schema, members: &[(Cow<'_, str>, Node<'_>)]) -> Result<Value, DataError> {
        let (fields, index) = (schema.fields(), (members.len() > FEW_MEMBERS).then(|| by_name(members)));
        let whole = self.registered.map(|(registered, _)| registered).filter(|registered| !registered.is_projected);
        let additional = fields
            .split_last()
            .filter(|(last, _)| whole.is_some_and(|whole| whole.preserves_additional) && last.name == ADDITIONAL);
        let (mut values, mut matched) = (Vec::with_capacity(fields.len()), 0);
        let fields = additional.map_or(fields, |(_, declared)| declared);
        for field in fields {
            let mut node = match &index {
                Some(index) => index.get(field.name.as_str()).copied(),
                None => members.iter().rfind(|(name, _)| *name == field.name).map(|(_, node)| node),
            };
            match node {
                Some(Node::Number(text)) if matches!(field.schema.kind, Type::Float64) && is_rounded(text) => {
                    warnings::ROUNDED.report(&field.name);
                }
                None if field.schema.parameters.contains_key(UNDECLARED) => {
                    node = members.iter().rfind(|(name, _)| is_field_of(name, &field.name)).map(|(_, node)| node);
                }
                _ => {}
            }
            matched += usize::from(node.is_some());
            let value = self.value(Some(&field.schema), node);
            values.push(value.map_err(|error| error.context(&field.name))?);
        }
        let has_unmatched = self.registered.is_some()
            && matched < members.len()
            && matched < index.as_ref().map_or_else(|| last_of_each_name(members).len(), HashMap::len);
        let mut entries = Vec::new();
        if whole.is_some() && has_unmatched {
            let declared: HashSet<&str> = fields.iter().map(|field| field.name.as_str()).collect();
            for (name, node) in last_of_each_name(members).into_iter().filter(|(name, _)| !declared.contains(name)) {
                match additional {
                    Some(_) => entries.push((Value::String(name.to_owned()), any_json(node))),
                    None if whole.is_some_and(|whole| whole.drops_additional) => warnings::UNDECLARED.report(name),
                    None => {
                        return Err(DataError::new(format!(
                            "the schema does not declare the property {name}; set preserve.additional.properties to \
                             true to keep such properties, or to false to drop them"
                        )));
                    }
                }
            }
        }
        if has_unmatched
            && self.registered.is_some_and(|(registered, _)| registered.is_projected)
            && schema.parameters.contains_key(UNREAD)
        {
            let is_read = |name: &str| {
                fields.iter().any(|field| {
                    field.name == name
                        || (field.schema.parameters.contains_key(UNDECLARED) && is_field_of(name, &field.name))
                })
            };
            let unread = last_of_each_name(members).into_iter().filter(|(name, _)| !is_read(name));
            values.extend(unread.take(MAX_UNREAD).map(|(name, _)| Value::String(name.to_owned())));
        }
        if additional.is_some() {
            values.push(if entries.is_empty() { Value::Null } else { Value::Map(entries) });
        }
        Ok(Value::Struct(values))
    }

    /// An object has the entries of a map with strings as keys, an array those of another map.
    fn map(self, keys: &Schema, values: &Schema, node: &Node<'_>) -> Result<Value, DataError> {
        let entries: Result<Vec<_>, _> = match node {
            Node::Object(members) if self.dialect.is_object(keys) => {
                let last = last_of_each_name(members).into_iter();
                last.map(|(name, node)| Ok((Value::String(name.to_owned()), self.value(Some(values), Some(node))?)))
                    .collect()
            }
            Node::Array(pairs) if !self.dialect.is_object(keys) => {
                let entry = |pair: &Node<'_>| match pair {
                    Node::Array(pair) if let [key, value] = pair.as_slice() => {
                        Ok((self.value(Some(keys), Some(key))?, self.value(Some(values), Some(value))?))
                    }
                    Node::Object(members) if self.dialect == Dialect::Registry => {
                        let members = by_name(members);
                        let part = |schema, name| self.value(Some(schema), members.get(name).copied());
                        Ok((part(keys, "key")?, part(values, "value")?))
                    }
                    _ => Err(DataError::new("a map entry is not a key-value pair")),
                };
                pairs.iter().map(entry).collect()
            }
            _ => {
                Err(DataError::new(format!("{} is not a map with keys of type {}", node.type_name(), keys.kind.name())))
            }
        };
        entries.map(Value::Map)
    }
}

/// Whether a number is an integer that a double cannot hold.
fn is_rounded(text: &str) -> bool {
    text.len() > f64::DIGITS as usize && text.parse::<i128>().is_ok_and(|number| number as f64 as i128 != number)
}

/// The value of an [`ANY_JSON`] string.
fn any_json(node: &Node<'_>) -> Value {
    let mut text = String::new();
    match node {
        Node::Null => return Value::Null,
        Node::String(own) => text.push_str(own),
        node => node.write(&mut text),
    }
    Value::String(text)
}

fn schemaless(node: &Node<'_>) -> Result<Value, DataError> {
    Ok(match node {
        Node::Null => Value::Null,
        Node::Bool(value) => Value::Boolean(*value),
        Node::Number(text) if text.contains(['.', 'e', 'E']) => Value::Float64(text.parse().unwrap_or(f64::NAN)),
        Node::Number(text) => Value::Int64(text.parse().map_err(|_| {
            DataError::new(format!("{text} is out of range for a signed 64-bit integer; write it as a string"))
        })?),
        Node::String(text) => Value::String(text.clone().into_owned()),
        Node::Array(elements) => Value::Array(elements.iter().map(schemaless).collect::<Result<_, _>>()?),
        Node::Object(members) => {
            let last = last_of_each_name(members).into_iter();
            Value::Map(
                last.map(|(name, node)| {
                    Ok((Value::String(name.to_owned()), schemaless(node).map_err(|error| error.context(name))?))
                })
                .collect::<Result<_, DataError>>()?,
            )
        }
    })
}

/// The last member of each name, at the place of the first.
fn last_of_each_name<'n, V>(members: &'n [(Cow<'_, str>, V)]) -> Vec<(&'n str, &'n V)> {
    let mut last: Vec<(&str, &V)> = Vec::with_capacity(members.len());
    let mut places = (members.len() > FEW_MEMBERS).then(|| HashMap::<&str, usize>::with_capacity(members.len()));
    for (name, value) in members {
        let name: &str = name;
        let place = match &mut places {
            Some(places) => *places.entry(name).or_insert(last.len()),
            None => last.iter().position(|(known, _)| *known == name).unwrap_or(last.len()),
        };
        match last.get_mut(place) {
            Some(earlier) => earlier.1 = value,
            None => last.push((name, value)),
        }
    }
    last
}

fn scalar(schema: &Schema, node: &Node<'_>) -> Option<Value> {
    if let Some(Logical::Decimal { scale }) = schema.logical()
        && let Node::Number(text) = node
    {
        return Some(Value::Bytes(Decimal::parse(text)?.with_scale(scale)?.to_bytes().into()));
    }
    Some(match (&schema.kind, node) {
        (Type::Boolean, Node::Bool(value)) => Value::Boolean(*value),
        (Type::String, Node::String(text)) => Value::String(text.clone().into_owned()),
        (Type::String, node) if schema.name.as_deref() == Some(ANY_JSON) => any_json(node),
        (Type::Bytes, Node::String(text)) => Value::Bytes(BASE64_STANDARD.decode(text.as_bytes()).ok()?.into()),
        (Type::Float32, node) => Value::Float32(floating(node)?.parse().ok()?),
        (Type::Float64, node) => Value::Float64(floating(node)?.parse().ok()?),
        (Type::Int8, Node::Number(text)) => Value::Int8(integer(text)?.try_into().ok()?),
        (Type::Int16, Node::Number(text)) => Value::Int16(integer(text)?.try_into().ok()?),
        (Type::Int32, Node::Number(text)) => Value::Int32(integer(text)?.try_into().ok()?),
        (Type::Int64, Node::Number(text)) => Value::Int64(integer(text)?),
        _ => return None,
    })
}

/// The text of a number, or of one that JSON does not have.
fn floating<'n>(node: &'n Node<'_>) -> Option<&'n str> {
    match node {
        Node::Number(text) => Some(text),
        Node::String(text) => Some(text.as_ref()).filter(|text| matches!(*text, "NaN" | "Infinity" | "-Infinity")),
        _ => None,
    }
}

/// A whole number, which may be written as `1.0` or `1e3`.
fn integer(text: &str) -> Option<i64> {
    text.parse().ok().or_else(|| Decimal::parse(text)?.with_scale(0)?.to_string().parse().ok())
}

fn unfit(schema: &Schema, node: &Node<'_>) -> DataError {
    let expected = schema.name.as_deref().filter(|_| schema.logical().is_some()).unwrap_or(schema.kind.name());
    match node {
        Node::Number(text) => DataError::new(format!("{text} is not a value of type {expected}")),
        node => DataError::new(format!("{} is not a value of type {expected}", node.type_name())),
    }
}
