//! [`SourceReader`]: reads the records of a view's source as a scan does, so that both see the same rows.

use std::sync::Arc;

use ottla_connect_api::SchemaStore;

use super::decoder::{Decoder, Record};
use super::sample::Inferred;
use crate::ast::SourceKind;
use crate::catalog::schema::ROWTIME;
use crate::catalog::{Source, StatementError};
use crate::formats::{InferredObject, ReadError};
use crate::functions::limit;
use crate::planner::{ScanPlan, column};
use crate::time::Zone;
use crate::topology::{Environment, Row};
use crate::value::Value;

/// Creates the reader of each task.
pub(crate) struct ReaderSettings {
    source: Source,
    plan: ScanPlan,
    /// The positions of the wanted fields in the row of a record, and that of `ROWTIME`.
    fields: Vec<usize>,
    time: usize,
    /// Present for a topic without a stream or table, with the fields of its JSON objects if it has such values.
    inferred: Option<Option<InferredObject>>,
    schemas: Option<Arc<dyn SchemaStore>>,
    zone: Option<Zone>,
}

pub(crate) struct SourceReader {
    decoder: Decoder,
    is_table: bool,
    fields: Vec<usize>,
    time: usize,
    row: Row,
}

/// What a record means.
pub(crate) enum Outcome {
    Row {
        time_ms: i64,
    },
    /// Only the key columns have values.
    Tombstone,
    Skipped(&'static str),
}

impl ReaderSettings {
    /// Fails if no reader can be created. It may block on the schema registry.
    pub(crate) fn new(
        source: &Source,
        fields: &[String],
        mut inferred: Option<Option<InferredObject>>,
        environment: &Environment<'_>,
    ) -> Result<Self, StatementError> {
        let input = Vec::from_iter(source.schema.for_query(source.is_windowed()).value().cloned());
        let position = |name: &str| {
            let found = input.iter().position(|field| field.name == name);
            found.ok_or_else(|| StatementError(format!("{} has no column {name}.", source.name)))
        };
        inferred.iter_mut().flatten().for_each(InferredObject::fix_fields);
        let settings = Self {
            source: source.clone(),
            fields: fields.iter().map(|name| position(name)).collect::<Result<_, _>>()?,
            time: position(ROWTIME)?,
            plan: ScanPlan { input, outputs: fields.iter().map(column).collect(), ..ScanPlan::default() },
            inferred,
            schemas: environment.schemas.clone(),
            zone: environment.functions.time_zone().cloned(),
        };
        settings.reader().map(|_| settings)
    }

    pub(crate) fn reader(&self) -> Result<SourceReader, StatementError> {
        let inferred = self.inferred.clone().map(|object| Inferred { object, ..Inferred::default() });
        Ok(SourceReader {
            decoder: Decoder::new(&self.plan, &self.source, inferred, self.schemas.as_ref(), self.zone.as_ref())?,
            is_table: self.source.kind == SourceKind::Table,
            fields: self.fields.clone(),
            time: self.time,
            row: vec![Value::Null; self.plan.input.len()],
        })
    }
}

impl SourceReader {
    pub(crate) fn read(&mut self, record: &Record<'_>) -> Result<Outcome, ReadError> {
        limit::of_row(|| {
            self.decoder.read_key(record, &mut self.row)?;
            match record.value {
                _ if self.is_table && record.key.is_none() => Ok(Outcome::Skipped("The key is null")),
                None if self.is_table => {
                    self.row[..self.decoder.key_at()].fill(Value::Null);
                    Ok(Outcome::Tombstone)
                }
                None => Ok(Outcome::Skipped("The value is null")),
                Some(value) => {
                    let text = self.decoder.read_value(record, value, &mut self.row)?;
                    self.decoder.read_rest(text, &mut self.row)?;
                    Ok(Outcome::Row {
                        time_ms: if let Value::Bigint(time_ms) = self.row[self.time] { time_ms } else { -1 },
                    })
                }
            }
        })
    }

    /// A field of the last record, or else by how much the index exceeds the last one.
    pub(crate) fn field(&self, index: usize) -> Result<&Value, usize> {
        self.fields.get(index).map(|position| &self.row[*position]).ok_or_else(|| index - self.fields.len())
    }
}
