//! [`JdbcSourceTask`]: reads the rows of tables, or of a query, that are new since the last time.

mod choice;
pub(super) mod connector;
mod fields;
mod granularity;
mod position;
mod query;
mod reader;
pub(super) mod settings;
mod tokens;
mod writers;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{OffsetReader, SourceRecord, SourceTask};
use ottla_connect_api::data::{Data, Record};
use ottla_connect_api::warnings::diagnostics;
use ottla_connect_api::{DataError, Health, Work};
use ottla_env::task::{self, AbortOnDrop};
use ottla_env::time;

use super::database::{Database, PAUSE_MS, Selected};
use super::table::TableName;
use super::value::Cell;
use crate::renamed::Stored;
use fields::Fields;
use position::Position;
use reader::Reader;
use settings::Settings;

/// The longest wait for a query that is not due.
const IDLE: Duration = Duration::from_millis(500);
/// The shortest pause before open transactions are checked again. It grows with the wait, up to the poll interval.
const MIN_RECHECK: Duration = Duration::from_millis(20);

/// A query whose rows arrive.
#[derive(Debug)]
struct Running {
    reader: Reader,
    fields: Arc<Fields>,
    selected: Selected,
    /// The last row: its position depends on the next one.
    held: Option<(Vec<Cell>, Position)>,
}

/// What has become of the start of a query.
#[derive(Debug)]
struct Started {
    reader: Reader,
    database: Option<Database>,
    is_new_connection: bool,
    outcome: Result<Option<(Arc<Fields>, Selected)>, DataError>,
}

/// Reads the rows of tables, or of a query, that are new since the last time.
#[derive(Debug)]
pub(super) struct JdbcSourceTask {
    settings: Arc<Settings>,
    offsets: Arc<dyn OffsetReader>,
    database: Option<Database>,
    /// Tables whose query does not run.
    idle: Vec<Reader>,
    /// A query that the database has not answered yet. The worker drops polls, and the query goes on.
    starting: Option<AbortOnDrop<Started>>,
    running: Option<Running>,
    /// Records for the next poll.
    ready: Vec<SourceRecord>,
    /// Since when and why topics wait for open transactions.
    waits: BTreeMap<String, (i64, String)>,
    health: Health,
    /// Whether the last poll has failed on a value, which a restart would read again.
    needs_user: bool,
}

impl SourceTask for JdbcSourceTask {
    fn health(&self) -> Health {
        self.health.clone()
    }

    fn needs_user(&self) -> bool {
        self.needs_user
    }

    fn poll(&mut self) -> Work<'_, Result<Vec<SourceRecord>, DataError>> {
        Box::pin(async {
            let outcome = self.next_records().await;
            self.needs_user = outcome.as_ref().is_err_and(|error| !error.allows_restart());
            outcome
        })
    }
}

/// Lets a task restart after an error of the server, so that it continues when a table or a privilege is restored.
fn restartable(error: DataError) -> DataError {
    if error.allows_restart() { error } else { DataError::new(error.message) }
}

fn unanswered(reader: &Reader) -> String {
    format!("the query for topic {} has not returned; it may be slow, or waiting for a lock", reader.topic)
}

/// A reader for the query, or for each table of a task.
fn readers(config: &Config, settings: &Settings) -> Result<Vec<Reader>, DataError> {
    if settings.query.is_some() {
        return Ok(vec![Reader::new(settings, None)?]);
    }
    let tables = config.0.get(connector::TABLES).map(String::as_str).unwrap_or_default();
    let tables = tables.split(',').filter(|name| !name.is_empty());
    tables.map(|name| Reader::new(settings, Some(TableName::parse(name)))).collect()
}

/// Fails if the query or a table of a task has its offset only under another name.
pub(super) fn check_offsets(config: &Config, stored: &Stored) -> Result<(), DataError> {
    let settings = Settings::new(config)?;
    if settings.mode.is_bulk() {
        return Ok(());
    }
    readers(config, &settings)?.iter().try_for_each(|reader| reader.check_offsets(&settings, stored))
}

impl JdbcSourceTask {
    pub(super) fn new(config: &Config, offsets: Arc<dyn OffsetReader>) -> Result<Self, DataError> {
        let settings = Settings::new(config)?;
        let idle = readers(config, &settings)?;
        let settings = Arc::new(settings);
        Ok(Self {
            settings,
            offsets,
            database: None,
            idle,
            starting: None,
            running: None,
            ready: Vec::new(),
            waits: BTreeMap::new(),
            health: Health::default(),
            needs_user: false,
        })
    }

    async fn next_records(&mut self) -> Result<Vec<SourceRecord>, DataError> {
        if self.running.is_some() || self.start().await? {
            self.read().await?;
        }
        self.report_progress(Health::end_wait);
        Ok(std::mem::take(&mut self.ready))
    }

    /// Runs the query that is due first. Returns false if it has no rows to read, or after a while if none is due.
    async fn start(&mut self) -> Result<bool, DataError> {
        if self.starting.is_none() {
            let next = self.idle.iter().enumerate().min_by_key(|(_, reader)| reader.due_ms);
            let due = next.map(|(place, reader)| (place, reader.due_ms - time::monotonic_ms()));
            let Some((place, ..=0)) = due else {
                let wait = due.and_then(|(_, wait_ms)| u64::try_from(wait_ms).ok()).map_or(IDLE, Duration::from_millis);
                time::sleep(wait.min(IDLE)).await;
                return Ok(false);
            };
            let (settings, offsets) = (Arc::clone(&self.settings), Arc::clone(&self.offsets));
            let reader = self.idle.swap_remove(place);
            self.report_progress(|health| health.begin_wait(unanswered(&reader)));
            let query = query(settings, offsets, self.database.take(), reader);
            self.starting = Some(task::spawn("jdbc-query", diagnostics().scope(query)).abort_on_drop());
        }
        let Some(starting) = &mut self.starting else { return Ok(false) };
        let started = starting.await;
        self.starting = None;
        let Started { mut reader, database, is_new_connection, outcome } =
            started.map_err(|error| DataError::new(error.to_string()))?;
        self.database = database;
        if is_new_connection {
            self.idle.iter_mut().for_each(|other| other.pending = None);
        }
        self.note_wait(&reader);
        let rows = match outcome {
            Ok(rows) => rows,
            Err(error) => return self.postpone(reader, error).map(|()| false),
        };
        let Some((fields, selected)) = rows else {
            if std::mem::take(&mut reader.has_failed) && !self.idle.iter().any(|other| other.has_failed) {
                self.health.working();
            }
            let waited = reader.pending.as_ref().map(|pending| time::monotonic_ms().abs_diff(pending.since_ms));
            let pause = waited.map_or(Duration::MAX, |ms| Duration::from_millis(ms).max(MIN_RECHECK));
            self.rest(reader, pause.min(self.settings.poll_interval));
            return Ok(false);
        };
        self.running = Some(Running { reader, fields, selected, held: None });
        Ok(true)
    }

    fn note_wait(&mut self, reader: &Reader) {
        if let Some(pending) = &reader.pending {
            self.waits.insert(reader.topic.clone(), (pending.since_ms, pending.cause.clone()));
        } else if let Some(ended) = self.waits.remove(&reader.topic)
            && self.waits.values().all(|other| ended <= *other)
        {
            self.health.extend_wait();
        }
    }

    /// Reports the longest wait for a transaction instead, if there is one. Progress of other tables must not hide it.
    fn report_progress(&self, report: impl FnOnce(&Health)) {
        match self.waits.values().min() {
            Some((_, cause)) => self.health.begin_wait(cause),
            None => report(&self.health),
        }
    }

    /// Asks a database again later that is out of reach or busy.
    fn postpone(&mut self, mut reader: Reader, error: DataError) -> Result<(), DataError> {
        self.database = None;
        if !error.is_retriable() {
            return Err(error);
        }
        reader.has_failed = true;
        self.health.blocked(&error);
        tracing::warn!(%error, "database query failed; will retry");
        self.rest(reader, self.settings.access.backoff);
        Ok(())
    }

    fn rest(&mut self, mut reader: Reader, pause: Duration) {
        reader.due_ms = time::monotonic_ms().saturating_add(i64::try_from(pause.as_millis()).unwrap_or(i64::MAX));
        self.idle.push(reader);
    }

    /// Takes rows until there are enough for a poll, or no more.
    async fn read(&mut self) -> Result<(), DataError> {
        if let Some(running) = &self.running {
            self.report_progress(|health| health.begin_wait(unanswered(&running.reader)));
        }
        while self.ready.len() < self.settings.max_rows {
            let Some(running) = &mut self.running else { return Ok(()) };
            // A poll that is dropped here has lost no row.
            let error = match running.selected.rows.next().await.transpose() {
                Ok(row) => {
                    if std::mem::take(&mut running.reader.has_failed) && !self.idle.iter().any(|other| other.has_failed)
                    {
                        self.health.working();
                    }
                    if self.waits.is_empty() {
                        self.health.extend_wait();
                    }
                    let is_last = row.is_none();
                    self.ready.extend(running.take(&self.settings, row)?);
                    if !is_last {
                        continue;
                    }
                    None
                }
                Err(error) => Some(error),
            };
            let Some(Running { reader, .. }) = self.running.take() else { return Ok(()) };
            match error {
                Some(error) => self.postpone(reader, error)?,
                None => self.rest(reader, self.settings.poll_interval),
            }
        }
        Ok(())
    }
}

/// Connects if there is no connection, and runs the query of a reader.
async fn query(
    settings: Arc<Settings>,
    offsets: Arc<dyn OffsetReader>,
    mut database: Option<Database>,
    mut reader: Reader,
) -> Started {
    let mut is_new_connection = false;
    let run = async {
        if settings.poll_interval.as_millis() >= u128::from(PAUSE_MS.unsigned_abs())
            && let Some(known) = &mut database
            && !known.answers().await
        {
            database = None;
        }
        let database = match &mut database {
            Some(database) => database,
            None => {
                (is_new_connection, reader.pending) = (true, None);
                database.insert(settings.access.connect().await.map_err(restartable)?)
            }
        };
        reader.query(database, &settings, &*offsets).await
    };
    let outcome = run.await;
    Started { reader, database, is_new_connection, outcome }
}

impl Running {
    /// Makes a record of the row that was held, and holds the next one. A position is passed only when all its rows are
    /// read.
    fn take(&mut self, settings: &Settings, row: Option<Vec<Cell>>) -> Result<Option<SourceRecord>, DataError> {
        let next = match row {
            Some(row) => {
                let position = self.reader.position_of(settings, &self.fields, &row)?;
                self.reader.check_order(settings, self.held.as_ref().map(|(_, previous)| *previous), position)?;
                Some((row, position))
            }
            None => None,
        };
        let held = std::mem::replace(&mut self.held, next);
        let Some((row, position)) = held else { return Ok(None) };
        let is_apart = self.held.as_ref().is_none_or(|(_, next)| *next != position);
        let reader = &mut self.reader;
        if is_apart {
            reader.position = Some(position);
        }
        let value = Data { schema: Some(Arc::clone(&self.fields.schema)), value: self.fields.value(&row)? };
        Ok(Some(SourceRecord {
            source_partition: reader.partition.clone(),
            source_offset: reader.position.unwrap_or_default().stored(),
            record: Record {
                topic: reader.topic.clone(),
                partition: None,
                key: Data::NULL,
                value,
                timestamp_ms: None,
                headers: Vec::new(),
            },
        }))
    }
}

#[cfg(test)]
mod tests;
