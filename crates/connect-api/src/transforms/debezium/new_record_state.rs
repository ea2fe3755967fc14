//! [`ExtractNewRecordState`]: replaces a change event by the row after the change.

use std::sync::Arc;

use super::super::fields::{REPLACE_NULL, Remembered, all_or_default, is_null, position, with_fields};
use super::envelope::{Envelope, field};
use crate::config::{Config, ConfigKey, ConfigType, Importance, InvalidConfig, Valid};
use crate::data::{Data, Field, Record, Schema, Type, Value, java_text};
use crate::{DataError, Transformation};

/// The field that tells deleted rows from others.
const DELETED: &str = "__deleted";

const DELETES: ConfigKey = ConfigKey {
    name: "delete.tombstone.handling.mode",
    kind: ConfigType::String,
    default: Some("tombstone"),
    valid: Valid::OneOf(&["drop", "tombstone", "rewrite", "rewrite-with-tombstone", "delete-to-tombstone"]),
    importance: Importance::Medium,
    doc: "How to handle delete events and the tombstones that follow them. \
          `tombstone` and `delete-to-tombstone` are equivalent.",
};
const ROUTE: ConfigKey = ConfigKey {
    name: "route.by.field",
    kind: ConfigType::String,
    default: Some(""),
    valid: Valid::Any,
    importance: Importance::Low,
    doc: "The column whose value is used as the topic name.",
};
const ADD_FIELDS: ConfigKey = ConfigKey {
    name: "add.fields",
    kind: ConfigType::List,
    doc: "Event fields to add to the row, such as op, source.lsn or source.ts_ms:changed_at.",
    ..ROUTE
};
const ADD_FIELDS_PREFIX: ConfigKey = ConfigKey {
    name: "add.fields.prefix",
    default: Some("__"),
    doc: "The prefix for the names of added fields.",
    ..ROUTE
};
const ADD_HEADERS: ConfigKey = ConfigKey { name: "add.headers", doc: "Event fields to add as headers.", ..ADD_FIELDS };
const ADD_HEADERS_PREFIX: ConfigKey =
    ConfigKey { name: "add.headers.prefix", doc: "The prefix for the names of added headers.", ..ADD_FIELDS_PREFIX };
const DROP_HEADER: ConfigKey = ConfigKey {
    name: "drop.fields.header.name",
    doc: "The header that lists the fields to drop from the row.",
    ..ROUTE
};
const DROP_FROM_KEY: ConfigKey = ConfigKey {
    name: "drop.fields.from.key",
    kind: ConfigType::Boolean,
    default: Some("false"),
    doc: "Whether the listed fields are also dropped from the key.",
    ..ROUTE
};
const DROP_OPTIONAL: ConfigKey = ConfigKey {
    name: "drop.fields.keep.schema.compatible",
    default: Some("true"),
    doc: "Whether only optional fields are dropped.",
    ..DROP_FROM_KEY
};
const DROP_TRUNCATIONS: ConfigKey = ConfigKey {
    name: "drop.truncate.events",
    doc: "Whether truncate events are dropped, so that the target keeps its rows. Otherwise, they stop the task.",
    ..DROP_FROM_KEY
};

pub(in super::super) const PROPERTIES: &[ConfigKey] = &[
    DELETES,
    ROUTE,
    ADD_FIELDS,
    ADD_FIELDS_PREFIX,
    ADD_HEADERS,
    ADD_HEADERS_PREFIX,
    DROP_HEADER,
    DROP_FROM_KEY,
    DROP_OPTIONAL,
    DROP_TRUNCATIONS,
    REPLACE_NULL,
];

/// `delete.tombstone.handling.mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Deletes {
    /// No record is left.
    Drop,
    /// A record without a value is left. It has no schema either, or a converter could write it as the text `null`.
    Tombstone,
    /// The old row is left, and says that it is deleted.
    Rewrite { keeps_tombstones: bool },
}

/// A field of an event, and the name that it gets.
#[derive(Debug)]
struct Reference {
    /// The struct within the event.
    parent: Option<String>,
    name: String,
    new_name: String,
}

impl Reference {
    fn parse(text: &str, prefix: &str) -> Self {
        let (path, alias) = text.split_once(':').map_or((text, None), |(path, alias)| (path, Some(alias)));
        let (parent, name) = path.split_once('.').map_or((None, path), |(parent, name)| (Some(parent), name));
        let plain = parent.map_or_else(|| name.to_owned(), |parent| format!("{parent}_{name}"));
        let parent = parent.or(match name {
            "op" | "ts_ms" | "ts_us" | "ts_ns" => None,
            "id" | "total_order" | "data_collection_order" => Some("transaction"),
            _ => Some("source"),
        });
        Self {
            parent: parent.map(str::to_owned),
            name: name.to_owned(),
            new_name: format!("{prefix}{}", alias.unwrap_or(&plain)),
        }
    }

    /// The schema of the field in an event, if there is one. A field that the struct lacks may be one of the event.
    fn schema(&self, envelope: &Schema) -> Option<Schema> {
        let of = |schema: &Schema, name: &str| Some(Arc::clone(&schema.fields().get(position(schema, name)?)?.schema));
        let parent = self.parent.as_ref().and_then(|parent| of(envelope, parent));
        let found = parent.and_then(|parent| of(&parent, &self.name)).or_else(|| of(envelope, &self.name))?;
        Some(Schema { is_optional: true, default: None, ..Schema::clone(&found) })
    }

    fn value(&self, event: &Envelope<'_>) -> Value {
        let parent = self.parent.as_ref().and_then(|parent| event.row(parent));
        let within = parent.and_then(|(schema, values)| field(schema, values, &self.name));
        let is_missing = self.parent.is_some() && within.is_none();
        let found =
            if is_missing && event.field(&self.name).is_none() { None } else { within.or(event.field(&self.name)) };
        found.map_or(Value::Null, |(_, value)| value.clone())
    }
}

/// Replaces a change event by the row after the change.
#[derive(Debug)]
pub(in super::super) struct ExtractNewRecordState {
    deletes: Deletes,
    route: Option<String>,
    fields: Vec<Reference>,
    headers: Vec<Reference>,
    drop_header: Option<String>,
    drops_from_key: bool,
    drops_required: bool,
    drops_truncations: bool,
    replaces_null: bool,
    /// The schemas of rows by those of events.
    schemas: Remembered,
}

impl ExtractNewRecordState {
    pub(in super::super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let text = |key| config.string(key).map(|text| Some(text).filter(|text| !text.trim().is_empty()));
        let references = |key, prefix| {
            let prefix = config.string(prefix)?;
            Ok::<_, InvalidConfig>(config.list(key)?.iter().map(|text| Reference::parse(text, &prefix)).collect())
        };
        Ok(Self {
            deletes: match config.string(&DELETES)?.to_ascii_lowercase().as_str() {
                "drop" => Deletes::Drop,
                "rewrite" => Deletes::Rewrite { keeps_tombstones: false },
                "rewrite-with-tombstone" => Deletes::Rewrite { keeps_tombstones: true },
                _ => Deletes::Tombstone,
            },
            route: text(&ROUTE)?,
            fields: references(&ADD_FIELDS, &ADD_FIELDS_PREFIX)?,
            headers: references(&ADD_HEADERS, &ADD_HEADERS_PREFIX)?,
            drop_header: text(&DROP_HEADER)?,
            drops_from_key: config.boolean(&DROP_FROM_KEY)?,
            drops_required: !config.boolean(&DROP_OPTIONAL)?,
            drops_truncations: config.boolean(&DROP_TRUNCATIONS)?,
            replaces_null: config.boolean(&REPLACE_NULL)?,
            schemas: Remembered::default(),
        })
    }

    /// The headers of an event, or of a record without a value.
    fn added_headers(&self, event: Option<&Envelope<'_>>) -> Vec<(String, Data)> {
        let header = |reference: &Reference| {
            let data = match event {
                Some(event) => {
                    Data { schema: Some(Arc::new(reference.schema(event.schema)?)), value: reference.value(event) }
                }
                // Nothing else is known of it than that a row was deleted.
                None if reference.name == "op" => {
                    Data { schema: Some(Arc::new(Schema::new(Type::String))), value: Value::String("d".to_owned()) }
                }
                None => return None,
            };
            Some((reference.new_name.clone(), data))
        };
        self.headers.iter().filter_map(header).collect()
    }

    /// The row with the fields that are added.
    fn row(&mut self, event: &Envelope<'_>, row: (&Schema, &[Value]), is_deleted: bool) -> Result<Data, DataError> {
        let rewrites = matches!(self.deletes, Deletes::Rewrite { .. });
        let (schema, values) = row;
        let fields = &self.fields;
        let longer = self.schemas.get_or_make(event.schema, |envelope| {
            let named = |name: &str, schema| Field { name: name.to_owned(), schema: Arc::new(schema) };
            let deleted = rewrites.then(|| named(DELETED, Schema::new(Type::String).optional()));
            let added = fields.iter().filter_map(|field| Some(named(&field.new_name, field.schema(envelope)?)));
            with_fields(schema, schema.fields().iter().cloned().chain(deleted).chain(added).collect())
        })?;
        let mut values = values.to_vec();
        if rewrites {
            values = all_or_default(values, schema, self.replaces_null);
            values.push(Value::String(is_deleted.to_string()));
        }
        let added = self.fields.iter().filter(|field| field.schema(event.schema).is_some());
        values.extend(added.map(|field| field.value(event)));
        Ok(Data { schema: Some(longer), value: Value::Struct(values) })
    }

    /// Takes the fields off the record that its header names.
    fn drop_fields(&self, record: &mut Record) -> Result<(), DataError> {
        let Some(header) = &self.drop_header else { return Ok(()) };
        let Some((_, Data { value: Value::Array(names), .. })) = record.headers.iter().find(|(name, _)| name == header)
        else {
            return Ok(());
        };
        let is_dropped = |field: &Field| {
            (self.drops_required || field.schema.is_optional)
                && names.iter().any(|name| matches!(name, Value::String(name) if *name == field.name))
        };
        let without = |data: &Data| match data {
            Data { schema: Some(schema), value: Value::Struct(values) } if schema.fields().iter().any(&is_dropped) => {
                let kept = |field: &&Field| !is_dropped(field);
                let shorter = with_fields(schema, schema.fields().iter().filter(kept).cloned().collect())?;
                let pairs = all_or_default(values.clone(), schema, self.replaces_null).into_iter().zip(schema.fields());
                let values = pairs.filter(|(_, field)| kept(field)).map(|(value, _)| value).collect();
                Ok(Data { schema: Some(Arc::new(shorter)), value: Value::Struct(values) })
            }
            other => Ok::<_, DataError>(other.clone()),
        };
        let key = if self.drops_from_key { without(&record.key)? } else { record.key.clone() };
        let value = without(&record.value)?;
        (record.key, record.value) = (key, value);
        Ok(())
    }
}

impl Transformation for ExtractNewRecordState {
    fn apply(&mut self, mut record: Record, _: Option<i64>) -> Result<Option<Record>, DataError> {
        if is_null(&record.value.value) {
            record.headers.extend(self.added_headers(None));
            let keeps = self.deletes == Deletes::Rewrite { keeps_tombstones: true };
            return Ok(keeps.then_some(record));
        }
        let value = std::mem::replace(&mut record.value, Data::NULL);
        let Some(event) = Envelope::of(&value) else {
            record.value = value;
            return Ok(Some(record));
        };
        record.headers.extend(self.added_headers(Some(&event)));
        let (after, before) = (event.row("after"), event.row("before"));
        if after.is_none() && event.operation() == "t" {
            let table = java_text(None, &Reference::parse("table", "").value(&event));
            if !self.drops_truncations {
                return Err(DataError::needs_operator(format!(
                    "table {table} was truncated, which a row cannot express. If the topic has one partition, truncate \
                     the target, and set drop.truncate.events=true on the ExtractNewRecordState transformation; \
                     otherwise, empty the target, and capture the table again into a new topic"
                )));
            }
        }
        record.value = match (after, before, self.deletes) {
            (None, None, _) | (None, _, Deletes::Drop) => return Ok(None),
            (Some((schema, values)), ..) => self.row(&event, (schema, values), false)?,
            (None, Some((schema, values)), Deletes::Rewrite { .. }) => self.row(&event, (schema, values), true)?,
            (None, _, Deletes::Tombstone) => Data::NULL,
        };
        if let Some(route) = &self.route
            && let Some((schema, values)) = after.or(before)
            && let Some((_, Value::String(topic))) = field(schema, values, route)
            && !topic.trim().is_empty()
        {
            record.topic.clone_from(topic);
        }
        self.drop_fields(&mut record)?;
        Ok(Some(record))
    }
}

#[cfg(test)]
mod tests;
