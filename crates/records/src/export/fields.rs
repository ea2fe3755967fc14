//! [`Flattener`]: turns records into rows, with a column for each field of their values.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use ottla_client::ConsumerRecord;
use ottla_env::diagnostic::Diagnostic;
use ottla_schemas::protobuf::ValueShape;

use super::column::ColumnType;
use super::schema;
use super::table::Table;
use crate::clock::{self, Scale};
use crate::decoder::{Decoded, Decoder};
use crate::file;
use crate::format::{Format, Language};
use crate::framing::Side;
use crate::tree::Tree;

/// A part of a record other than its value.
#[derive(Debug, Clone, Copy)]
pub enum Metadata {
    Topic,
    Timestamp,
    Partition,
    Offset,
    Headers,
    Key,
}

impl Metadata {
    fn column(self) -> (&'static str, ColumnType) {
        match self {
            Self::Topic => ("_topic", ColumnType::Text),
            Self::Timestamp => ("_timestamp", ColumnType::Timestamp { is_utc: true }),
            Self::Partition => ("_partition", ColumnType::Integer),
            Self::Offset => ("_offset", ColumnType::Integer),
            Self::Headers => ("_headers", ColumnType::Text),
            Self::Key => ("_key", ColumnType::Text),
        }
    }

    fn cell(self, record: &ConsumerRecord, decoded: &Decoded) -> Tree {
        match self {
            Self::Topic => Tree::text(&*record.topic),
            Self::Timestamp => clock::date_time(record.timestamp_ms, Scale { nanos: 1_000_000 })
                .filter(|_| record.timestamp_ms >= 0)
                .map_or(Tree::Null, |time| Tree::Text(time + "Z")),
            Self::Partition => Tree::number(record.partition),
            Self::Offset => Tree::number(record.offset),
            Self::Headers => {
                Tree::Object(decoded.headers.iter().map(|(name, part)| (name.clone(), file::json_of(part))).collect())
            }
            Self::Key => match decoded.key.tree().as_deref().and_then(Tree::scalar) {
                Some(scalar) => Tree::text(scalar),
                None => decoded.key.text().map_or(Tree::Null, Tree::Text),
            },
        }
    }
}

/// Adds records to a [`Table`].
#[derive(Debug, Default)]
pub struct Flattener {
    metadata: Vec<Metadata>,
    /// The column of each field path. The empty path is a value that is not an object.
    columns: BTreeMap<Vec<String>, usize>,
    tombstone_column: Option<usize>,
    /// The schema and the Protobuf message of the current record.
    schema: Option<(Arc<Format>, Option<String>)>,
    /// The number of keys and values that could not be decoded, and the first cause.
    undecoded: Option<(u64, String)>,
}

impl Flattener {
    /// Adds the columns for `metadata` to a table that has none yet.
    pub fn new(table: &mut Table, metadata: Vec<Metadata>) -> io::Result<Self> {
        for (name, kind) in metadata.iter().map(|part| part.column()) {
            table.add_column(name, Some(kind))?;
        }
        Ok(Self { metadata, ..Self::default() })
    }

    pub async fn add(&mut self, table: &mut Table, decoder: &Decoder, record: &ConsumerRecord) -> io::Result<()> {
        let decoded = decoder.decode(record).await;
        let mut row: Vec<Tree> = self.metadata.iter().map(|part| part.cell(record, &decoded)).collect();
        let has_key = self.metadata.iter().any(|part| matches!(part, Metadata::Key));
        for (part, side, is_exported) in [(&decoded.key, Side::Key, has_key), (&decoded.value, Side::Value, true)] {
            let Some(cause) = part.problem.as_ref().filter(|_| is_exported) else { continue };
            // Without this, an outage of the registry would give a file of hexadecimal digits.
            if let (Some(schemas), Some(id)) = (decoder.schemas(), part.schema) {
                schemas
                    .format_of(&crate::framing::SchemaKey::new(id, &record.topic, side))
                    .await
                    .map_err(io::Error::other)?;
            }
            self.undecoded.get_or_insert_with(|| (0, cause.clone())).0 += 1;
        }
        let value = decoded.value.tree().map(Cow::into_owned).or_else(|| decoded.value.text().map(Tree::Text));
        let Some(mut value) = value else {
            let index = self.tombstone_column.map_or_else(|| table.add_column("_tombstone", None), Ok)?;
            self.tombstone_column = Some(index);
            set(&mut row, index, Tree::Bool(true));
            return table.add_row(row);
        };
        let located = decoder.data_of(record, Side::Value).await.filter(|_| decoded.value.problem.is_none());
        self.schema = located.map(|(_, format, data)| (Arc::clone(&format), format.message_in(&data)));
        if let Some((format, Some(message))) = &self.schema
            && let Language::Protobuf(_, codec) = &format.0
        {
            schema::complete_protobuf(codec, &ValueShape::Message(message.clone()), &mut value);
        }
        self.flatten(table, &mut Vec::new(), value, &mut row)?;
        table.add_row(row)
    }

    /// Describes the keys and values that could not be decoded.
    pub fn warning(&self) -> Option<Diagnostic> {
        let (count, cause) = self.undecoded.as_ref()?;
        let message =
            format!("{count} of the keys and values could not be decoded, and are raw in _key or _value: {cause}");
        Some(Diagnostic::warning("not_decoded", "", message).with_count(*count))
    }

    fn flatten(
        &mut self,
        table: &mut Table,
        path: &mut Vec<String>,
        value: Tree,
        row: &mut Vec<Tree>,
    ) -> io::Result<()> {
        match value {
            Tree::Object(members) if path.is_empty() || !members.is_empty() => {
                for (name, member) in members {
                    path.push(name);
                    self.flatten(table, path, member, row)?;
                    path.pop();
                }
            }
            value => {
                let index = match self.columns.get(path.as_slice()) {
                    Some(index) => *index,
                    None => {
                        let name = if path.is_empty() { "_value".to_owned() } else { path.join(".") };
                        let declared = self
                            .schema
                            .as_ref()
                            .and_then(|(format, message)| schema::column_type(format, message.as_deref(), path));
                        let index = table.add_column(&name, declared)?;
                        self.columns.insert(path.clone(), index);
                        index
                    }
                };
                set(row, index, value);
            }
        }
        Ok(())
    }
}

fn set(row: &mut Vec<Tree>, index: usize, value: Tree) {
    row.resize(row.len().max(index + 1), Tree::Null);
    row[index] = value;
}
