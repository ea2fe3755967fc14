//! [`Scan`]: computes a pull query from records. The server fetches them and sends the rows.
//!
//! ```text
//! record ── decoder ── latest row of each key ── WHERE ──┬── groups ── HAVING ──┬── output ── rows
//!                      (tables only)                     └── table functions ───┘
//! ```
//! The rows of a subquery go to the `WHERE` of the enclosing query.

mod blocks;
mod bounds;
mod collected;
mod decoder;
mod evaluate;
mod groups;
mod key_set;
mod memory;
mod output;
mod packed_key;
mod placement;
mod reader;
mod retention;
mod sample;
mod stage;
mod worker;

pub(crate) use bounds::Bounds;
pub(crate) use decoder::Record;
pub(crate) use memory::{MEMORY_MAX, Memory, weight};
pub(crate) use reader::{Outcome, ReaderSettings, SourceReader};
pub(crate) use sample::{Inferred, KEY, ROWKEY, SAMPLE_RECORDS, Sample, VALUE};
pub(crate) use worker::{DECODED_BYTES, Decoded, Worker};

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use ottla_env::diagnostic::Diagnostic;

use crate::ast::SourceKind;
use crate::catalog::{Source, StatementError};
use crate::causes::Causes;
use crate::expression::ValueChecks;
use crate::formats::ReadError;
use crate::functions::{Rules, limit};
use crate::planner::{Mistakes, ScanPlan};
use crate::topology::{Environment, Key, Row};
use crate::types::Field;
use crate::value::Value;
use decoder::Decoder;
use evaluate::Evaluator;
use placement::Placement;
use retention::Retention;
use stage::Stage;

/// The size of the ready rows at which the caller should take them.
const OUTPUT_BYTES: usize = 512 << 10;

pub(crate) struct Options {
    /// Whether ksqlDB lacks this kind of query. An overflow or another error then fails it.
    pub(crate) is_standard: bool,
    /// Whether a record that cannot be deserialized fails the query.
    pub(crate) fails_on_invalid: bool,
    /// For a topic without a stream or table.
    pub(crate) inferred: Option<Inferred>,
    pub(crate) memory: Memory,
    /// How long the query that writes a windowed table retains its windows.
    pub(crate) retention: Option<Duration>,
    /// The number of other threads that may decode records.
    pub(crate) workers: usize,
}

pub(crate) struct Scan {
    pub(crate) skipped: Causes,
    pub(crate) checks: Arc<ValueChecks>,
    /// The caller takes them.
    pub(crate) workers: Vec<Worker>,
    decoder: Decoder,
    fails_on_invalid: bool,
    fails_on_row_time: bool,
    /// Whether the source is a topic without a stream or table.
    is_topic: bool,
    rules: Rules,
    row: Row,
    /// For a table, the offset and the used columns of each key's latest record in the current partition.
    latest: Option<HashMap<Key, (i64, Row)>>,
    /// The table rows of a completed partition, in descending order of offsets.
    pending: Vec<(i64, Row)>,
    placement: Placement,
    retention: Option<Retention>,
    /// The query that reads the records.
    first: Stage,
    /// The enclosing queries, each of which reads the result of the previous one.
    outer: Vec<Stage>,
    mistakes: Mistakes,
    evaluator: Evaluator,
    memory: Memory,
}

/// Why a record has no effect.
enum Failure {
    Read(ReadError),
    Skip(&'static str),
    Query(String),
}

impl From<ReadError> for Failure {
    fn from(error: ReadError) -> Self {
        Self::Read(error)
    }
}

impl From<String> for Failure {
    fn from(message: String) -> Self {
        Self::Query(message)
    }
}

impl Scan {
    /// Compiles a plan. Like [`Self::add`], it may block on the schema registry.
    pub(crate) fn new(
        plan: &ScanPlan,
        source: &Source,
        environment: &Environment<'_>,
        options: Options,
    ) -> Result<Self, StatementError> {
        let Options { is_standard, fails_on_invalid, inferred, memory, retention, workers } = options;
        let (mut mistakes, checks) = (Mistakes::default(), Arc::new(ValueChecks::default()));
        let (version, is_topic) = (environment.settings.rules(), inferred.is_some());
        let rules = if is_standard { version.for_analytic_pull(is_topic) } else { version.for_plain_pull(is_topic) };
        let first = Stage::new(plan, environment, rules, is_standard, &mut mistakes, &checks)?;
        let (schemas, zone) = (environment.schemas.as_ref(), environment.functions.time_zone());
        let decoder = || Decoder::new(plan, source, inferred.clone(), schemas, zone);
        let worker = |_| decoder().map(|decoder| Worker::new(decoder, first.filter.clone(), plan.input.len()));
        Ok(Self {
            rules,
            workers: (0..workers).map(worker).collect::<Result<_, _>>()?,
            first,
            outer: Vec::new(),
            mistakes,
            checks,
            skipped: Causes::default(),
            is_topic,
            decoder: decoder()?,
            fails_on_invalid,
            fails_on_row_time: environment.settings.throws_on_invalid_timestamp(),
            row: vec![Value::Null; plan.input.len()],
            latest: (source.kind == SourceKind::Table).then(HashMap::new),
            pending: Vec::new(),
            placement: Placement::default(),
            retention: retention.map(|retention| Retention::new(retention, source)),
            evaluator: Evaluator { is_analytic: is_standard, position: None, errors: Causes::default() },
            memory,
        })
    }

    /// Makes the query so far a subquery of another one.
    pub(crate) fn enclose(&mut self, plan: &ScanPlan, environment: &Environment<'_>) -> Result<(), StatementError> {
        self.outer.last_mut().unwrap_or(&mut self.first).output.is_subquery = true;
        let stage = Stage::new(plan, environment, self.rules, true, &mut self.mistakes, &self.checks)?;
        if stage.rejects_all {
            std::iter::once(&mut self.first).chain(&mut self.outer).for_each(Stage::disable);
        }
        self.outer.push(stage);
        Ok(())
    }

    /// Processes the next record of a partition, with what a worker has made of it. An error ends the query.
    pub(crate) fn add(&mut self, record: &Record<'_>, decoded: &mut Decoded) -> Result<(), String> {
        let is_match = decoded.next(&self.decoder.used, &mut self.row);
        let position = Some((record.partition, record.offset));
        self.evaluator.position = position;
        match limit::of_row(|| self.process(record, is_match)) {
            Ok(()) => {}
            Err(Failure::Query(message)) => return Err(message),
            Err(Failure::Skip(cause)) => self.skipped.add(cause, position),
            Err(Failure::Read(ReadError::RowTime(cause))) if self.fails_on_row_time => {
                return Err(self.evaluator.located(&cause));
            }
            Err(Failure::Read(ReadError::RowTime(cause))) => self.skipped.add(&cause, position),
            Err(Failure::Read(ReadError::Registry(cause))) => return Err(self.evaluator.located(&cause)),
            Err(Failure::Read(ReadError::Invalid(cause))) => {
                if self.fails_on_invalid {
                    return Err(self.evaluator.located(&cause));
                }
                self.skipped.add(&cause, position);
            }
            Err(Failure::Read(ReadError::Mismatch(cause))) => {
                return Err(format!(
                    "{}. The columns were inferred from a sample. Infer them from all records with \
                     SET '{SAMPLE_RECORDS}'='-1'; or declare them with CREATE STREAM",
                    self.evaluator.located(&cause)
                ));
            }
        }
        Ok(())
    }

    /// Processes the only input of a query without `FROM`.
    pub(crate) fn add_empty_row(&mut self) -> Result<(), String> {
        if self.evaluator.holds(self.first.filter.as_deref(), &self.row)? {
            limit::of_row(|| self.forward())?;
        }
        Ok(())
    }

    /// `is_match` is the result of the filter, if a worker has decoded the record.
    fn process(&mut self, record: &Record<'_>, is_match: Option<bool>) -> Result<(), Failure> {
        if let (Some(is_match), None) = (is_match, &self.latest) {
            return if is_match { Ok(self.forward()?) } else { Ok(()) };
        }
        self.decoder.read_key(record, &mut self.row)?;
        if let Some(retention) = &mut self.retention {
            retention.observe(record.partition, &self.row);
            if retention.is_expired(&self.row) {
                return Ok(());
            }
            if self.latest.as_ref().is_some_and(|latest| latest.len() >= retention.sweep_at) {
                self.remove_expired();
            }
        }
        if self.latest.is_some() {
            return self.update_table(record, is_match);
        }
        let Some(value) = record.value else { return Err(Failure::Skip("The value is null")) };
        let text = self.decoder.read_value(record, value, &mut self.row)?;
        if self.evaluator.holds(self.first.filter.as_deref(), &self.row)? {
            self.decoder.read_rest(text, &mut self.row)?;
            self.forward()?;
        }
        Ok(())
    }

    pub(crate) fn expires_windows(&self) -> bool {
        self.retention.is_some()
    }

    /// Looks at a record from the end of the next partition, so that windows that have expired by then take no memory.
    pub(crate) fn preview(&mut self, record: &Record<'_>) {
        if let Some(retention) = &mut self.retention
            && limit::of_row(|| self.decoder.read_key(record, &mut self.row)).is_ok()
        {
            retention.observe(record.partition, &self.row);
        }
    }

    fn remove_expired(&mut self) {
        let (Some(retention), Some(latest)) = (&mut self.retention, &mut self.latest) else { return };
        for (key, (_, row)) in latest.extract_if(|key, _| retention.is_expired(key)) {
            self.memory.shrink(table_key_weight(&key) + weight(&row));
        }
        retention.sweep_at = (2 * latest.len()).max(latest.capacity() / 2);
    }

    /// Replaces or deletes the row of a key. Rows that the filter rejects are not kept.
    fn update_table(&mut self, record: &Record<'_>, is_match: Option<bool>) -> Result<(), Failure> {
        let Some(latest) = self.latest.as_mut().filter(|_| record.key.is_some()) else {
            return Err(Failure::Skip("The key is null"));
        };
        self.placement.add(record.key.unwrap_or_default(), record.partition, record.offset);
        self.memory.set_keys(self.placement.bytes())?;
        let mut read = || -> Result<Option<Row>, ReadError> {
            let Some(value) = record.value.filter(|_| is_match != Some(false)) else { return Ok(None) };
            if is_match.is_none() {
                let text = self.decoder.read_value(record, value, &mut self.row)?;
                // An error matters only if the row is still the latest at the end, when the filter runs again.
                if !self.evaluator.holds(self.first.filter.as_deref(), &self.row).unwrap_or(true) {
                    return Ok(None);
                }
                self.decoder.read_rest(text, &mut self.row)?;
            }
            Ok(Some(Row::from_iter(self.decoder.used.iter().map(|index| self.row[*index].clone()))))
        };
        // As in ksqlDB, a table keeps its row after an invalid record. A lookup in a topic sees only the latest record.
        let kept = match read() {
            Err(error) if !self.is_topic => return Err(error.into()),
            kept => kept,
        };
        let key = &self.row[self.decoder.key_at()..];
        if let Some((_, old)) = latest.remove(key) {
            self.memory.shrink(table_key_weight(key) + weight(&old));
        }
        if let Some(row) = kept? {
            self.memory.grow(table_key_weight(key) + weight(&row), "table rows")?;
            latest.insert(key.to_vec(), (record.offset, row));
        }
        Ok(())
    }

    /// Passes the current row to the clauses after `WHERE`.
    fn forward(&mut self) -> Result<(), String> {
        self.first.add(&mut self.row, &mut self.evaluator, &mut self.memory)
    }

    /// Passes one row of a subquery to the enclosing query. Returns false if no row is waiting.
    ///
    /// Later stages go first, so that rows do not accumulate between the stages.
    #[inline]
    pub(crate) fn advance_subquery(&mut self) -> Result<bool, String> {
        for index in (0..self.outer.len()).rev() {
            let inner = if index == 0 { &mut self.first } else { &mut self.outer[index - 1] };
            let Some(mut row) = inner.output.ready.pop_front() else { continue };
            self.memory.shrink(weight(&row));
            let stage = &mut self.outer[index];
            if stage.output.left > 0 && self.evaluator.holds(stage.filter.as_deref(), &row)? {
                limit::of_row(|| stage.add(&mut row, &mut self.evaluator, &mut self.memory))?;
            }
            return Ok(true);
        }
        Ok(false)
    }

    /// Processes one row of a table after the last record of a partition. Returns false if there is none left.
    pub(crate) fn drain_partition(&mut self) -> Result<bool, String> {
        self.remove_expired();
        if let Some(latest) = self.latest.as_mut().filter(|latest| !latest.is_empty()) {
            for (key, row) in std::mem::take(latest) {
                self.memory.shrink(table_key_weight(&key));
                self.pending.push(row);
            }
            self.pending.sort_unstable_by_key(|(offset, _)| std::cmp::Reverse(*offset));
        }
        let Some((offset, values)) = self.pending.pop() else { return Ok(false) };
        self.memory.shrink(weight(&values));
        self.evaluator.position = self.evaluator.position.map(|(partition, _)| (partition, offset));
        for (index, value) in self.decoder.used.iter().zip(values) {
            self.row[*index] = value;
        }
        if self.evaluator.holds(self.first.filter.as_deref(), &self.row)? {
            limit::of_row(|| self.forward())?;
        }
        Ok(true)
    }

    /// Processes one group or sorted row after the last partition. Returns false if there is none left.
    pub(crate) fn drain(&mut self) -> Result<bool, String> {
        self.evaluator.position = None;
        for stage in std::iter::once(&mut self.first).chain(&mut self.outer) {
            if stage.drain(&mut self.evaluator, &mut self.memory)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(crate) fn is_standard(&self) -> bool {
        self.evaluator.is_analytic
    }

    /// The warnings about inferred columns and expressions, which are known before the first record.
    pub(crate) fn plan_warnings(&self) -> impl Iterator<Item = &Diagnostic> {
        self.decoder.warnings.iter().chain(&self.mistakes.warnings)
    }

    fn last(&self) -> &Stage {
        self.outer.last().unwrap_or(&self.first)
    }

    /// The columns of the result.
    pub(crate) fn fields(&self) -> &[Field] {
        &self.last().fields
    }

    pub(crate) fn is_at_limit(&self) -> bool {
        self.last().output.left == 0
    }

    /// False if no record can match, and once the query or a subquery has reached its limit.
    pub(crate) fn needs_records(&self) -> bool {
        !self.first.rejects_all && self.first.output.left > 0 && self.outer.iter().all(|stage| stage.output.left > 0)
    }

    /// The part of the memory limit that the state does not need yet.
    pub(crate) fn spare_memory(&self) -> usize {
        self.memory.spare()
    }

    /// Whether the caller should take the rows before it continues.
    pub(crate) fn is_full(&self) -> bool {
        self.memory.output >= OUTPUT_BYTES
    }

    pub(crate) fn take_rows(&mut self) -> VecDeque<Row> {
        self.memory.output = 0;
        std::mem::take(&mut self.outer.last_mut().unwrap_or(&mut self.first).output.ready)
    }

    /// The warnings about the records so far.
    pub(crate) fn warnings(&self) -> Vec<Diagnostic> {
        [
            self.skipped.skip_warnings(),
            self.evaluator.errors.error_warnings(),
            Vec::from_iter(self.placement.warning.clone()),
        ]
        .concat()
    }
}

/// The size of a table's key, with a spare slot in its hash table.
fn table_key_weight(key: &[Value]) -> usize {
    weight(key) + size_of::<(Key, (i64, Row))>()
}
