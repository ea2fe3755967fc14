//! [`Scan`]: turns the records of one source into the rows that a pull query reads. The server fetches the records.
//!
//! ```text
//! record ── decoder ── filter ── the row of each key (tables only) ── rows
//! ```

mod bounds;
mod decoder;
mod entries;
mod filter;
mod memory;
mod reader;
mod retention;
mod sample;
mod table;
mod worker;

pub(crate) use bounds::Bounds;
pub(crate) use decoder::Record;
pub(crate) use filter::RowFilter;
pub(crate) use memory::{MEMORY_MAX, Memory, weight};
pub(crate) use reader::{Outcome, ReaderSettings, SourceReader};
pub(crate) use sample::{Inferred, KEY, ROWKEY, SAMPLE_RECORDS, Sample, VALUE};
pub(crate) use worker::{DECODED_BYTES, Decoded, Worker};

use std::time::Duration;

use ottla_env::diagnostic::Diagnostic;

use crate::ast::SourceKind;
use crate::catalog::{Source, StatementError};
use crate::causes::Causes;
use crate::formats::ReadError;
use crate::functions::limit;
use crate::planner::Settings;
use crate::relational::{Program, Reading};
use crate::topology::{Environment, Row};
use crate::value::Value;
use retention::Retention;
use table::{Contents, Table};
use worker::Failure;

/// The property that makes a standard query skip the records that it cannot read.
pub(crate) const SKIP_UNREADABLE: &str = "ottla.sql.query.skip.unreadable.records";

pub(crate) fn skips_unreadable(settings: &Settings) -> bool {
    settings.get(SKIP_UNREADABLE).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// Adds the position of a record to a message.
pub(crate) fn located(message: &str, topic: &str, (partition, offset): (i32, i64)) -> String {
    format!("{message:.1000} (at partition {partition}, offset {offset} of {topic})")
}

pub(crate) struct Options {
    /// For a topic without a stream or table.
    pub(crate) inferred: Option<Inferred>,
    /// How long the query that writes a windowed table retains its windows.
    pub(crate) retention: Option<Duration>,
    /// The number of other threads that may decode records.
    pub(crate) workers: usize,
}

pub(crate) struct Scan {
    pub(crate) skipped: Causes,
    /// The caller takes them.
    pub(crate) workers: Vec<Worker>,
    /// Decodes the records that no other worker has decoded.
    own: Worker,
    topic: String,
    skips_unreadable: bool,
    /// The fields of the last row, and the partition and offset of its record.
    pub(crate) row: Row,
    position: (i32, i64),
    table: Option<Table>,
    retention: Option<Retention>,
}

impl Scan {
    /// Like [`Self::add`], it may block on the schema registry.
    pub(crate) fn new(
        (reading, program): (&Reading, &Program),
        source: &Source,
        environment: &Environment<'_>,
        Options { inferred, retention, workers }: Options,
    ) -> Result<Self, StatementError> {
        let worker = || Worker::new(reading, source, inferred.clone(), environment, &program.checks);
        Ok(Self {
            skipped: Causes::default(),
            own: worker()?,
            workers: (0..workers).map(|_| worker()).collect::<Result<_, _>>()?,
            topic: source.topic.name.clone(),
            skips_unreadable: skips_unreadable(environment.settings),
            row: vec![Value::Null; reading.fields.len()],
            position: (0, 0),
            table: (source.kind == SourceKind::Table).then(Table::new),
            retention: retention.map(|retention| Retention::new(retention, source)),
        })
    }

    /// Processes the next record of a partition, with what a worker has made of it. Returns whether it has made a
    /// [row](Self::row). An error ends the query.
    #[inline]
    pub(crate) fn add(&mut self, record: &Record<'_>, decoded: &mut Decoded) -> Result<bool, String> {
        self.position = (record.partition, record.offset);
        let outcome = match (decoded.next(&mut self.row), &self.table) {
            (Some(is_match), None) => return Ok(is_match),
            (None, None) => limit::of_row(|| self.own.read(record, &mut self.row)),
            (is_match, Some(_)) => limit::of_row(|| self.update_table(record, is_match)).map(|()| false),
        };
        outcome.or_else(|failure| self.skip(failure).map(|()| false).map_err(|message| self.located(&message)))
    }

    /// Counts a record as skipped, or returns the error with which it ends the query.
    fn skip(&mut self, failure: Failure) -> Result<(), String> {
        let cause = match failure {
            Failure::Absent(cause) => cause.to_owned(),
            Failure::Read(ReadError::Invalid(cause) | ReadError::RowTime(cause) | ReadError::Mismatch(cause))
                if self.skips_unreadable =>
            {
                cause
            }
            failure => return Err(failure.into_message()),
        };
        if self.is_first_pass() {
            self.skipped.add(&cause, Some(self.position));
        }
        Ok(())
    }

    /// Adds the position of the last record or row to a message.
    pub(crate) fn located(&self, message: &str) -> String {
        located(message, &self.topic, self.position)
    }

    /// Replaces or deletes the row of a key. `is_match` is the result of the filter, if a worker has decoded the
    /// record.
    fn update_table(&mut self, record: &Record<'_>, is_match: Option<bool>) -> Result<(), Failure> {
        let (key, Some(table)) = (self.own.read_key(record)?, &mut self.table) else { return Ok(()) };
        if record.key.is_none() {
            return Err(Failure::Absent("The key is null"));
        }
        if let Some(retention) = &mut self.retention {
            retention.observe(record.partition, key);
            if table.keys() >= retention.sweep_at {
                table.remove_keys(key.len(), |key| retention.is_expired(key));
                retention.sweep_at = (2 * table.keys()).max(16);
            }
        }
        if self.retention.as_ref().is_some_and(|retention| retention.is_expired(key)) || !table.select(key) {
            return Ok(());
        }
        let contents = match is_match.map_or_else(|| self.own.read_value(record, &mut self.row), Ok) {
            Ok(true) => Contents::Row(self.row.iter()),
            Ok(false) | Err(Failure::Absent(_)) => Contents::Absent,
            Err(failure @ Failure::Read(ReadError::Registry(_))) => return Err(failure),
            // As in a view, a skipped record leaves the row of its key as it is.
            Err(failure @ Failure::Read(_)) if self.skips_unreadable => return Err(failure),
            Err(failure) => Contents::Error(failure.into_message()),
        };
        table.put(record, contents);
        Ok(())
    }

    /// The memory of a table's rows, after leaving keys to later passes until they fit in `room`, if that is possible.
    pub(crate) fn fit(&mut self, room: usize) -> usize {
        let Some(table) = &mut self.table else { return 0 };
        while table.bytes() > room && table.keys() > 0 && table.shrink() {}
        table.bytes()
    }

    pub(crate) fn expires_windows(&self) -> bool {
        self.retention.is_some()
    }

    /// Looks at a record from the end of the next partition, so that windows that have expired by then take no memory.
    pub(crate) fn preview(&mut self, record: &Record<'_>) {
        if let Some(retention) = &mut self.retention {
            limit::of_row(|| {
                self.own.read_key(record).into_iter().for_each(|key| retention.observe(record.partition, key))
            });
        }
    }

    pub(crate) fn end_partition(&mut self) {
        let Some(table) = &mut self.table else { return };
        if let Some(retention) = &mut self.retention {
            table.remove_keys(self.own.key_width(), |key| retention.is_expired(key));
            retention.end_partition();
        }
        table.end_partition();
    }

    /// Processes one key of a table after the last partition. Returns `None` if there is none left, and otherwise
    /// whether it has made a [row](Self::row).
    pub(crate) fn drain(&mut self) -> Result<Option<bool>, String> {
        let Some((position, contents)) = self.table.as_mut().and_then(|table| table.next_row(self.row.len())) else {
            return Ok(None);
        };
        self.position = position;
        match contents {
            Contents::Absent => return Ok(Some(false)),
            Contents::Error(message) => return Err(self.located(&message)),
            Contents::Row(row) => self.row = row,
        }
        Ok(Some(true))
    }

    pub(crate) fn is_first_pass(&self) -> bool {
        self.table.as_ref().is_none_or(Table::is_first_pass)
    }

    pub(crate) fn is_last_pass(&self) -> bool {
        self.table.as_ref().is_none_or(Table::is_last_pass)
    }

    /// Whether the records must be read again, for further keys of a table.
    pub(crate) fn next_pass(&mut self) -> bool {
        self.table.as_mut().is_some_and(Table::next_pass)
    }

    /// The warnings about inferred columns, which are known before the first record.
    pub(crate) fn warnings(&self) -> &[Diagnostic] {
        self.own.warnings()
    }
}
