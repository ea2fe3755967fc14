//! [`SourceReader`]: reads the records of a view's source as a scan does, so that both see the same rows.

use std::sync::Arc;

use ottla_connect_api::SchemaStore;

use super::decoder::{Decoder, Record};
use super::sample::Inferred;
use crate::ast::SourceKind;
use crate::catalog::{Source, StatementError};
use crate::formats::{InferredObject, ReadError};
use crate::functions::limit;
use crate::relational::Reading;
use crate::time::Zone;
use crate::topology::{Environment, Row};
use crate::value::Value;

/// Creates the reader of each task.
pub(crate) struct ReaderSettings {
    source: Source,
    reading: Reading,
    /// Present for a topic without a stream or table.
    inferred: Option<Inferred>,
    schemas: Option<Arc<dyn SchemaStore>>,
    zone: Option<Zone>,
    requires_time: bool,
}

pub(crate) struct SourceReader {
    decoder: Decoder,
    is_table: bool,
    row: Row,
}

/// What a record means.
pub(crate) enum Outcome {
    Row {
        time_ms: Option<i64>,
    },
    /// Only the key columns have values.
    Tombstone,
    Skipped(&'static str),
}

impl ReaderSettings {
    /// Fails if no reader can be created. It may block on the schema registry.
    pub(crate) fn new(
        source: Source,
        reading: Reading,
        mut inferred: Option<Inferred>,
        environment: &Environment<'_>,
    ) -> Result<Self, StatementError> {
        inferred.iter_mut().flat_map(|inferred| &mut inferred.object).for_each(InferredObject::fix_fields);
        let (schemas, zone) = (environment.schemas.clone(), environment.functions.time_zone().cloned());
        let requires_time = environment.settings.throws_on_invalid_timestamp();
        let settings = Self { source, reading, inferred, schemas, zone, requires_time };
        settings.reader().map(|_| settings)
    }

    pub(crate) fn reader(&self) -> Result<SourceReader, StatementError> {
        let inferred = self.inferred.clone();
        let mut decoder =
            Decoder::new(&self.reading, &self.source, inferred, self.schemas.as_ref(), self.zone.as_ref())?;
        decoder.requires_time |= self.requires_time;
        let (is_table, row) = (self.source.kind == SourceKind::Table, vec![Value::Null; decoder.columns.len()]);
        Ok(SourceReader { decoder, is_table, row })
    }
}

impl SourceReader {
    pub(crate) fn read(&mut self, record: &Record<'_>) -> Result<Outcome, ReadError> {
        limit::of_row(|| {
            self.decoder.read_key(record, &mut self.row)?;
            if self.is_table && record.key.is_none() {
                return Ok(Outcome::Skipped("The key is null"));
            }
            let value = self.decoder.value_of(record);
            match value.map(|value| self.decoder.read_value(record, value, &mut self.row)).transpose()?.flatten() {
                None if self.is_table => {
                    self.row[..self.decoder.key_at()].fill(Value::Null);
                    Ok(Outcome::Tombstone)
                }
                None => Ok(Outcome::Skipped("The value is null")),
                Some(text) => {
                    self.decoder.read_rest(text, &mut self.row)?;
                    Ok(Outcome::Row { time_ms: self.decoder.event_time(&self.row) })
                }
            }
        })
    }

    /// A field of the last record, or else by how much the index exceeds the last one.
    pub(crate) fn field(&self, index: usize) -> Result<&Value, usize> {
        let fields = &self.decoder.fields;
        fields.get(index).map(|position| &self.row[*position]).ok_or_else(|| index - fields.len())
    }
}
