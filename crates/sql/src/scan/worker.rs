//! [`Worker`]: decodes and filters the records of a scan, possibly on another thread.
//!
//! The scan takes the rows in the order of their records, and decodes each record again that a worker has failed on.
//! Its rows, errors and skipped records therefore do not depend on the number of workers.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_env::diagnostic::Diagnostic;

use super::SKIP_UNREADABLE;
use super::decoder::{Decoder, Record};
use super::filter::{Columns, accepts};
use super::memory::value_weight;
use super::sample::{Inferred, SAMPLE_RECORDS};
use crate::catalog::{Source, StatementError};
use crate::expression::{Compiled, ValueChecks, compile};
use crate::formats::ReadError;
use crate::functions::{Rules, limit};
use crate::relational::Reading;
use crate::topology::{Environment, Row};
use crate::value::Value;

/// The maximum size of [`Decoded`].
pub(crate) const DECODED_BYTES: usize = 3 << 20;

pub(crate) struct Worker {
    decoder: Decoder,
    filter: Option<Compiled>,
    /// All columns of the current record.
    columns: Row,
    fields: Row,
}

/// Why a record has no row.
pub(super) enum Failure {
    Read(ReadError),
    /// It is valid, but has no key or no value.
    Absent(&'static str),
    Filter(String),
}

impl Failure {
    /// The error with which it ends a query.
    pub(super) fn into_message(self) -> String {
        match self {
            Self::Absent(cause) => cause.to_owned(),
            Self::Filter(cause) | Self::Read(ReadError::Registry(cause)) => cause,
            Self::Read(ReadError::Mismatch(cause)) => format!(
                "{cause:.500}. The columns were inferred from a sample. Infer them from all records with \
                 SET '{SAMPLE_RECORDS}'='-1'; or declare them with CREATE STREAM"
            ),
            Self::Read(ReadError::Invalid(cause) | ReadError::RowTime(cause)) => {
                format!("{cause:.500}. SET '{SKIP_UNREADABLE}'='true'; skips such records")
            }
        }
    }
}

impl From<ReadError> for Failure {
    fn from(error: ReadError) -> Self {
        Self::Read(error)
    }
}

/// What a worker has made of the first of some records.
#[derive(Default)]
pub(crate) struct Decoded {
    /// For each record, whether the filter accepts it; `None` if the worker has failed.
    matches: VecDeque<Option<bool>>,
    /// The fields of the accepted records.
    values: VecDeque<Value>,
    bytes: usize,
}

impl Worker {
    pub(super) fn new(
        reading: &Reading,
        source: &Source,
        inferred: Option<Inferred>,
        environment: &Environment<'_>,
        checks: &Arc<ValueChecks>,
    ) -> Result<Self, StatementError> {
        let (functions, schemas) = (environment.functions.with_rules(Rules::Standard), environment.schemas.as_ref());
        let mut decoder = Decoder::new(reading, source, inferred, schemas, functions.time_zone())?;
        decoder.requires_time |= environment.settings.throws_on_invalid_timestamp();
        let scope = Columns(&decoder.columns, Some(checks));
        let filter = reading.filter.as_ref().map(|filter| compile(filter, &scope, functions)).transpose()?;
        let (columns, fields) = (vec![Value::Null; decoder.columns.len()], vec![Value::Null; reading.fields.len()]);
        Ok(Self { decoder, filter, columns, fields })
    }

    /// Adds the next record. Returns false if there is no room for it.
    pub(crate) fn add(&mut self, record: &Record<'_>, decoded: &mut Decoded) -> bool {
        let mut fields = std::mem::take(&mut self.fields);
        let is_match = limit::of_row(|| self.read(record, &mut fields)).ok();
        if is_match == Some(true) {
            decoded.bytes += fields.iter().map(value_weight).sum::<usize>();
            let values = fields.iter_mut().map(|value| std::mem::replace(value, Value::Null));
            if decoded.bytes > DECODED_BYTES { values.for_each(drop) } else { decoded.values.extend(values) }
        }
        self.fields = fields;
        (decoded.bytes <= DECODED_BYTES).then(|| decoded.matches.push_back(is_match)).is_some()
    }

    /// Returns whether the filter accepts a record, whose fields are then in `row`.
    #[inline]
    pub(super) fn read(&mut self, record: &Record<'_>, row: &mut [Value]) -> Result<bool, Failure> {
        self.read_key(record)?;
        self.read_value(record, row)
    }

    /// The columns of the key, with its window.
    #[inline]
    pub(super) fn read_key(&mut self, record: &Record<'_>) -> Result<&[Value], ReadError> {
        self.decoder.read_key(record, &mut self.columns)?;
        Ok(&self.columns[self.decoder.key_at()..])
    }

    pub(super) fn key_width(&self) -> usize {
        self.columns.len() - self.decoder.key_at()
    }

    /// As [`Self::read`], after [`Self::read_key`].
    #[inline]
    pub(super) fn read_value(&mut self, record: &Record<'_>, row: &mut [Value]) -> Result<bool, Failure> {
        let value = self.decoder.value_of(record).ok_or(Failure::Absent("The value is null"))?;
        let Some(text) = self.decoder.read_value(record, value, &mut self.columns)? else { return Ok(false) };
        if let Some(filter) = &self.filter
            && !accepts(filter, &self.columns).map_err(Failure::Filter)?
        {
            return Ok(false);
        }
        self.decoder.read_rest(text, &mut self.columns)?;
        for (field, index) in row.iter_mut().zip(&self.decoder.fields) {
            *field = std::mem::replace(&mut self.columns[*index], Value::Null);
        }
        Ok(true)
    }

    pub(super) fn warnings(&self) -> &[Diagnostic] {
        &self.decoder.warnings
    }
}

impl Decoded {
    /// Whether the filter accepts the next record, whose fields are then moved to `row`. `None` if the record has not
    /// been decoded.
    #[inline]
    pub(super) fn next(&mut self, row: &mut [Value]) -> Option<bool> {
        let is_match = self.matches.pop_front()??;
        for field in row.iter_mut().filter(|_| is_match) {
            *field = self.values.pop_front().expect("an accepted record has a value for each field");
        }
        Some(is_match)
    }
}
