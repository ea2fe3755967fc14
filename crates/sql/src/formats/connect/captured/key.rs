//! [`Key`]: the key of a change event, which is all that a tombstone has.

use std::borrow::Cow;
use std::sync::Arc;

use indexmap::IndexMap;
use ottla_connect_api::capture::field;
use ottla_connect_api::data::{Data, Field as ConnectField, Schema, Type, Value as ConnectValue, from_base64};
use serde_json::Value as Json;

use super::{invalid, values};
use crate::formats::{ReadError, text};
use crate::types::{Field, SqlType};
use crate::value::Value;

pub(super) enum Key<'k> {
    /// A struct with its schema.
    Described(Arc<Schema>, Vec<ConnectValue>),
    /// The members of JSON without a schema.
    Json(serde_json::Map<String, Json>),
    /// What `StringConverter` writes between `Struct{` and `}`, such as `id=1,code=x`. Nothing is escaped.
    Text(&'k str),
}

fn unreadable() -> ReadError {
    invalid(
        "The key of a change event does not have the key columns of the newest one, or cannot be read without a \
         schema. Capture the table into a new topic, with key.converter=org.apache.kafka.connect.json.JsonConverter",
    )
}

fn struct_text(text: &str) -> Option<&str> {
    text.strip_prefix("Struct{")?.strip_suffix('}')
}

impl<'k> Key<'k> {
    pub(super) fn new(data: Option<Data>, bytes: &'k [u8]) -> Result<Self, ReadError> {
        match data {
            Some(Data { schema: Some(schema), value: ConnectValue::Struct(values) }) => {
                Some(Self::Described(schema, values))
            }
            Some(_) => None,
            None => match str::from_utf8(bytes).ok().and_then(struct_text) {
                Some(text) => Some(Self::Text(text)),
                None => serde_json::from_slice(bytes).ok().map(Self::Json),
            },
        }
        .ok_or_else(unreadable)
    }

    /// The fields of the key. Without a schema, they are those of its row, whose `values` a delete lacks.
    pub(super) fn fields(&self, row: &Schema, values: &[ConnectValue]) -> Result<Vec<ConnectField>, ReadError> {
        let fields = match self {
            Self::Described(schema, _) => Some(schema.fields().to_vec()),
            Self::Json(members) => members.keys().map(|name| field(row, name).cloned()).collect(),
            Self::Text(text) => fields_in(text, row, values),
        };
        fields.filter(|fields| !fields.is_empty()).ok_or_else(unreadable)
    }

    /// Reads the columns, for each of which `fields` has the names of its field and its logical type.
    pub(super) fn read(
        &self,
        columns: &[Field],
        fields: &[(String, Option<String>)],
        key: &mut [Value],
    ) -> Result<(), ReadError> {
        let texts = match self {
            Self::Described(schema, values) if schema.fields().len() == columns.len() => {
                for ((column, (name, _)), slot) in columns.iter().zip(fields).zip(key) {
                    let found = schema.fields().iter().zip(values).find(|(field, _)| field.name == *name);
                    let (field, value) = found.ok_or_else(unreadable)?;
                    *slot = values::read(column, &field.schema, value)?;
                }
                return Ok(());
            }
            Self::Json(members) if members.len() == columns.len() => {
                let text = |(name, _): &(String, _)| match members.get(name)? {
                    Json::Null => None,
                    Json::String(text) => Some(Cow::from(text)),
                    other => Some(Cow::from(other.to_string())),
                };
                fields.iter().map(text).collect()
            }
            Self::Text(text) => split(text, columns, fields),
            _ => None,
        };
        for ((text, (column, (_, logical))), slot) in
            texts.ok_or_else(unreadable)?.iter().zip(columns.iter().zip(fields)).zip(key)
        {
            *slot = parse(text, column, logical.as_deref()).ok_or_else(unreadable)?;
        }
        Ok(())
    }
}

/// The fields of a row that a text names.
fn fields_in(mut text: &str, row: &Schema, values: &[ConnectValue]) -> Option<Vec<ConnectField>> {
    let at_start = |text: &str| {
        let name = text.split_once('=')?.0;
        row.fields().iter().position(|field| field.name == name)
    };
    let mut found = IndexMap::new();
    loop {
        let index = at_start(text)?;
        let field = &row.fields()[index];
        text = &text[field.name.len() + 1..];
        found.insert(index, field.clone());
        // A value can look like further fields.
        text = match (&field.schema.kind, values.get(index)) {
            (Type::Struct(_), _) => text.split_once('}')?.1,
            (_, Some(ConnectValue::String(value))) => text.strip_prefix(value.as_str()).unwrap_or(text),
            _ => text,
        };
        match text.match_indices(',').map(|(at, _)| &text[at + 1..]).find(|rest| at_start(rest).is_some()) {
            Some(rest) => text = rest,
            None => return Some(found.into_values().collect()),
        }
    }
}

/// The text of each field. `None` if one is missing, or if a string could end in several places.
fn split<'t>(text: &'t str, columns: &[Field], fields: &[(String, Option<String>)]) -> Option<Vec<Cow<'t, str>>> {
    let (mut rest, mut texts) = (text.strip_prefix(fields.first()?.0.as_str())?.strip_prefix('=')?, Vec::new());
    for (column, (next, _)) in columns.iter().zip(&fields[1..]) {
        let separator = format!(",{next}=");
        let (own, others) = rest.split_once(&separator)?;
        if column.sql_type == SqlType::String && others.contains(&separator) {
            return None;
        }
        texts.push(own.into());
        rest = others;
    }
    texts.push(rest.into());
    Some(texts)
}

/// The value of a column, from the text that a converter has written for it.
fn parse(text: &str, column: &Field, logical: Option<&str>) -> Option<Value> {
    let read = |kind, value| values::read(column, &Schema::new(kind).named(logical?), &value).ok();
    match &column.sql_type {
        SqlType::Boolean => text.parse().ok().map(Value::Boolean),
        SqlType::Numeric if let Some(parts) = struct_text(text) => {
            let (scale, digits) = parts.strip_prefix("scale=")?.split_once(",value=")?;
            let parts =
                vec![ConnectValue::Int32(scale.parse().ok()?), ConnectValue::Bytes(from_base64(digits)?.into())];
            read(Type::Struct(Vec::new()), ConnectValue::Struct(parts))
        }
        SqlType::Date | SqlType::Time | SqlType::TimestampMicros | SqlType::TimestampTz => match text.parse() {
            Ok(number) => read(Type::Int64, ConnectValue::Int64(number)),
            Err(_) => read(Type::String, ConnectValue::String(text.to_owned())),
        },
        other => text::parse(other, text).ok().flatten(),
    }
}
