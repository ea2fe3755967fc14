//! [`JdbcSinkTask`]: writes records into tables.
//!
//! ```text
//!   records ──layout──> statements ──one transaction──> written
//!                          ▲              │ refused ──> errant; the others again
//!                          └── out of reach or busy: again after a while
//! ```

mod catalog;
mod collations;
mod column;
mod keys;
mod layout;
pub(super) mod settings;
mod statement;
mod tables;
mod texts;
mod zones;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Errant, SinkRecord};
use ottla_connect_api::data::{Schema, Value};
use ottla_connect_api::sink::{Progress, Sink, SinkBatch, SinkContext, SinkError, SinkResult};
use ottla_connect_api::{DataError, Work};
use ottla_env::time::{self, Instant};

use super::database::{Database, PAUSE_MS, Violation, Write, WriteError};
use super::dialect::{Dialect, Sql};
use crate::database::conversions::Loss;
use crate::unavailable::{SUPERSEDED_HEADER, is_placeholder};
use layout::Layout;
use settings::{InsertMode, KeyMode, Settings};
use statement::{Action, Statement};
use tables::{Table, Tables};

/// The columns and the statement of a topic's last record with one kind of action.
#[derive(Debug)]
struct Known {
    key: Option<Arc<Schema>>,
    value: Option<Arc<Schema>>,
    action: Action,
    statement: Arc<Statement>,
}

fn is_same(one: Option<&Arc<Schema>>, other: Option<&Arc<Schema>>) -> bool {
    match (one, other) {
        (Some(one), Some(other)) => Arc::ptr_eq(one, other) || one == other,
        (None, None) => true,
        _ => false,
    }
}

fn action(record: &SinkRecord) -> Action {
    let fields = match &record.record.value.value {
        Value::Null => return Action::Delete,
        Value::Struct(fields) => fields,
        value => std::slice::from_ref(value),
    };
    let unavailable: Vec<usize> =
        (0..).zip(fields).filter(|(_, value)| is_placeholder(value)).map(|(index, _)| index).collect();
    if unavailable.is_empty() {
        return Action::Write;
    }
    Action::Patch {
        unavailable,
        is_superseded: record.record.headers.iter().any(|(name, _)| name == SUPERSEDED_HEADER),
    }
}

impl Known {
    fn fits(&self, record: &SinkRecord, action: &Action) -> bool {
        let (key, value) = (&record.record.key, &record.record.value);
        !self.statement.table.is_outdated()
            && self.action == *action
            && is_same(self.key.as_ref(), key.schema.as_ref())
            && is_same(self.value.as_ref(), value.schema.as_ref())
    }
}

/// Writes records into tables.
#[derive(Debug)]
pub(super) struct JdbcSinkTask {
    settings: Settings,
    database: Option<Database>,
    tables: Tables,
    /// By topic, for each kind of [`Action`].
    known: BTreeMap<String, [Option<Known>; 3]>,
    errant: Vec<Errant>,
    /// How many of the first records of the current batch are written or rejected.
    written: usize,
    /// When the connection was used last, by the monotonic clock.
    used_ms: i64,
    /// Retries that are left until a transaction succeeds.
    retries: i32,
    /// When the current put began.
    put_at: Instant,
    /// For how long a put may retry foreign key violations.
    foreign_key_timeout: Duration,
    /// Whether the task has inserted rows since the last flush, which a restart would insert again.
    has_inserted: bool,
}

impl Sink for JdbcSinkTask {
    fn open(&mut self, context: &mut SinkContext) {
        self.foreign_key_timeout = context.max_poll_interval / 2;
    }

    fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult> {
        let records = batch.records;
        Box::pin(async move {
            self.errant.clear();
            self.put_at = Instant::now();
            let size = self.settings.batch_size;
            let mut unwritten = 0;
            for (batch, first) in records.chunks(size).zip((0..).step_by(size)) {
                self.written = first;
                self.write(batch, first).await?;
                if !self.errant.is_empty() && !self.settings.is_tolerant {
                    unwritten = records.len() - first;
                    break;
                }
            }
            Ok(Progress::default().with_rejected(std::mem::take(&mut self.errant)).with_pending(unwritten))
        })
    }

    fn written_before_error(&self) -> Option<usize> {
        // The worker has not yet received the rejections.
        Some(self.errant.iter().map(|errant| errant.place).fold(self.written, usize::min))
    }

    fn flush(&mut self) -> Work<'_, SinkResult> {
        self.has_inserted = false;
        Box::pin(async { Ok(Progress::default()) })
    }
}

impl JdbcSinkTask {
    pub(super) fn new(config: &Config) -> Result<Self, DataError> {
        let settings = Settings::new(config)?;
        let retries = settings.max_retries;
        let (tables, known, errant) = (Tables::default(), BTreeMap::new(), Vec::new());
        Ok(Self {
            settings,
            database: None,
            tables,
            known,
            errant,
            written: 0,
            used_ms: time::monotonic_ms(),
            retries,
            put_at: Instant::now(),
            foreign_key_timeout: Duration::MAX,
            has_inserted: false,
        })
    }

    /// Waits before the database is asked again, or returns the error after the last retry.
    async fn wait(&mut self, error: DataError) -> Result<(), SinkError> {
        let is_of_statement = self.database.take().is_some() && !error.is_retriable();
        if is_of_statement && self.has_inserted {
            // Each automatic restart would insert the same rows before it fails again.
            return Err(SinkError::Permanent(error));
        }
        if !error.is_retriable() || self.retries <= 0 {
            return Err(SinkError::Retriable(error));
        }
        tracing::warn!(%error, retries = self.retries, "retrying the write after a delay");
        self.retries -= 1;
        time::sleep(self.settings.backoff).await;
        Ok(())
    }

    async fn connected(&mut self) -> Result<&mut Database, DataError> {
        let now = time::monotonic_ms();
        let has_paused = now - std::mem::replace(&mut self.used_ms, now) > PAUSE_MS;
        if has_paused
            && let Some(database) = &mut self.database
            && !database.answers().await
        {
            self.database = None;
        }
        if self.database.is_none() {
            self.known.clear();
            let mut database = self.settings.access.connect().await?;
            let keeps_zero =
                self.settings.insert_mode == InsertMode::Upsert || !self.settings.conversions.allows(Loss::Value);
            if database.dialect() == Dialect::Mysql && keeps_zero {
                // Otherwise an AUTO_INCREMENT column stores its next number instead of 0.
                database.execute("SET sql_mode = CONCAT(@@sql_mode, ',NO_AUTO_VALUE_ON_ZERO')").await?;
            }
            self.database = Some(database);
        }
        self.database.as_mut().ok_or_else(|| DataError::retriable("not connected"))
    }

    /// Detects changes to the tables whose writes [`Self::transact`] could not roll back.
    async fn refresh(&mut self, records: &[SinkRecord]) -> Result<(), DataError> {
        let sql = Sql { dialect: self.connected().await?.dialect(), quotes: self.settings.access.quotes };
        if sql.dialect != Dialect::Mysql {
            return Ok(());
        }
        let mut names = BTreeSet::new();
        for record in records.chunk_by(|one, next| one.record.topic == next.record.topic).filter_map(<[_]>::first) {
            let known = self.known.get(&record.record.topic).into_iter().flatten().flatten();
            names.extend(known.map(|known| &known.statement.table.name));
        }
        names.retain(|name| self.tables.lacks_transactions(name));
        let database = self.database.as_mut().ok_or_else(|| DataError::retriable("not connected"))?;
        let refreshed = self.tables.refresh(database, sql, names).await;
        if refreshed.as_ref().is_err_and(|error| !error.is_retriable()) {
            // Reloading each table shows whether the error, such as a revoked privilege, still occurs.
            self.known.clear();
            return Ok(());
        }
        refreshed
    }

    /// Writes records. `first` is the place of the first one among all that were put.
    async fn write(&mut self, records: &[SinkRecord], first: usize) -> Result<(), SinkError> {
        let mut next = first;
        while let Some(place) = self.write_until_altered(records.get(next - first..).unwrap_or_default(), next).await? {
            self.errant.retain(|errant| errant.place < place);
            next = place;
        }
        Ok(())
    }

    /// Runs a range of the writes in a transaction. Rolls back and returns false if one of their tables was altered.
    ///
    /// The definitions are compared after the writes, whose locks block ALTER TABLE until the commit.
    async fn transact(
        &mut self,
        writes: &Arc<[Write]>,
        places: &[(usize, Arc<Statement>)],
        range: Range<usize>,
    ) -> Result<bool, WriteError> {
        let sql = Sql { dialect: self.connected().await?.dialect(), quotes: self.settings.access.quotes };
        let database = self.database.as_mut().ok_or_else(|| DataError::retriable("not connected"))?;
        let probes = range.clone().filter_map(|place| Some((place, places.get(place)?.1.probe.clone()?))).collect();
        let written = database.write(writes, range.clone(), probes).await;
        let end = match &written {
            Err(error) if error.cause.is_retriable() => return Err(error.clone()),
            Err(WriteError { place: Some(place), .. }) => place + 1,
            _ => range.end,
        };
        let mut used: Vec<&Table> =
            places.iter().take(end).skip(range.start).map(|(_, statement)| &*statement.table).collect();
        used.dedup_by(|one, other| std::ptr::eq(*one, *other));
        let names = used.iter().map(|table| &table.name).collect();
        // If the write has failed too, its error says more.
        if let Err(cause) = self.tables.refresh(database, sql, names).await
            && (written.is_ok() || cause.is_retriable())
        {
            self.database = None;
            return Err(cause.into());
        }
        let is_valid = used.iter().all(|table| self.tables.is_valid(table));
        match written {
            Ok(effects) => {
                let effects = effects.iter().filter(|_| is_valid);
                let effects = effects.filter_map(|effect| Some((effect, &places.get(effect.place())?.1)));
                let rejection =
                    effects.clone().find_map(|(effect, statement)| statement.rejection(&self.settings, effect));
                database.end(is_valid && rejection.is_none()).await?;
                if let Some(error) = rejection {
                    return Err(error);
                }
                self.has_inserted |= is_valid && self.settings.insert_mode == InsertMode::Insert;
                effects.for_each(|(effect, statement)| statement.report(effect));
                Ok(is_valid)
            }
            Err(error) if is_valid => Err(error),
            Err(_) => Ok(false),
        }
    }

    /// Whether all tables of these statements are transactional.
    fn can_roll_back(&self, places: &[(usize, Arc<Statement>)]) -> bool {
        self.database.as_ref().is_some_and(|database| database.dialect() != Dialect::Mysql)
            || !places.iter().any(|(_, statement)| self.tables.lacks_transactions(&statement.table.name))
    }

    /// Checks that a violation allows the task to reject a record.
    async fn check_evidence(
        &mut self,
        statement: &Statement,
        write: &Write,
        error: &WriteError,
        batch: &[(usize, Arc<Statement>)],
    ) -> Result<(), DataError> {
        let Some(database) = &mut self.database else { return Err(DataError::retriable(&error.cause)) };
        statement.table_fault(database, &self.settings, write, error, batch).await?.map_or(Ok(()), Err)
    }

    /// If a table was altered, returns the place from which the records must be converted and written again.
    async fn write_until_altered(&mut self, records: &[SinkRecord], first: usize) -> Result<Option<usize>, SinkError> {
        self.tables.begin_batch();
        while let Err(error) = self.refresh(records).await {
            self.wait(error).await?;
        }
        let (writes, places) = self.statements(records, first).await?;
        if !self.errant.is_empty() && !self.settings.is_tolerant {
            return Ok(None);
        }
        let (mut next, mut end) = (0, writes.len());
        // These are not renewed after a rejection, so that a tolerant task does not wait for each rejected record.
        let mut foreign_key_retries = self.settings.max_retries;
        while next < writes.len() {
            if self.settings.is_tolerant {
                // The writes before a rejected one are repeated, so one that cannot be rolled back runs alone.
                let mut pending = places.iter().take(end).skip(next);
                let count = pending.position(|(_, statement)| statement.table.definition.lacks_rollback);
                end = count.map_or(end, |count| next + count.max(1));
            }
            let written = self.transact(&writes, &places, next..end).await;
            if written == Ok(false) {
                return Ok(Some(places.get(next).map_or(first, |(place, _)| *place)));
            }
            let Err(error) = written else {
                (next, end, self.retries) = (end, writes.len(), self.settings.max_retries);
                if self.errant.is_empty() {
                    foreign_key_retries = self.settings.max_retries;
                }
                continue;
            };
            // An error at the end of the transaction has no place, but concerns its only write.
            let place = error.place.or((end - next == 1).then_some(next)).filter(|_| error.cause.is_invalid_record());
            if let Some(((_, statement), write)) = place.and_then(|place| places.get(place).zip(writes.get(place)))
                && let Err(cause) = self.check_evidence(statement, write, &error, &places).await
            {
                self.wait(cause).await?;
                continue;
            }
            let WriteError { place, parameter, violation, cause, .. } = error;
            if !cause.is_invalid_record() {
                let explained = place.filter(|_| !cause.is_retriable()).and_then(|place| {
                    Some(places.get(place)?.1.explain(writes.get(place)?, parameter, violation, &cause))
                });
                self.wait(explained.map_or(cause, DataError::needs_operator)).await?;
                continue;
            }
            // A task that fails or is stopped while it waits reads the batch again, so it must not commit a part of its
            // inserts first. A tolerant task commits those around each rejected record, and therefore does not wait.
            let may_split = self.settings.insert_mode != InsertMode::Insert;
            if foreign_key_retries > 0
                && violation == Some(Violation::ForeignKey)
                && self.put_at.elapsed() + self.settings.backoff < self.foreign_key_timeout
                && (may_split || !self.settings.is_tolerant && self.can_roll_back(&places))
            {
                // The other task may be waiting for the preceding records, so they are committed first.
                if let Some(place) = place.filter(|place| may_split && *place > next) {
                    end = place;
                    continue;
                }
                tracing::warn!(error = %cause, retries = foreign_key_retries, "retrying the write after a delay");
                foreign_key_retries -= 1;
                time::sleep(self.settings.backoff).await;
                continue;
            }
            // Others may have changed the table.
            self.known.clear();
            let errant = |index: usize| match places.get(index).zip(writes.get(index)) {
                Some(((place, statement), write)) => {
                    Errant { place: *place, cause: statement.explain(write, parameter, violation, &cause) }
                }
                None => Errant { place: first, cause: cause.clone() },
            };
            match place {
                Some(place) if place == next || !self.settings.is_tolerant => {
                    self.errant.push(errant(place));
                    if !self.settings.is_tolerant {
                        return Ok(None);
                    }
                    (next, end) = (next + 1, writes.len());
                }
                // Those before it are written without it.
                Some(place) => end = place,
                // Only the end of the transaction has shown that one is refused.
                None if self.settings.is_tolerant && end - next > 1 => end = next + (end - next) / 2,
                None if self.settings.is_tolerant => {
                    self.errant.push(errant(next));
                    (next, end) = (next + 1, writes.len());
                }
                None => return Err(SinkError::Retriable(cause)),
            }
        }
        Ok(None)
    }

    /// The statements for records, with the places of those. Records that do not fit are errant.
    async fn statements(
        &mut self,
        records: &[SinkRecord],
        first: usize,
    ) -> Result<(Arc<[Write]>, Vec<(usize, Arc<Statement>)>), SinkError> {
        let mut writes = Vec::with_capacity(records.len());
        let mut places: Vec<(usize, Arc<Statement>)> = Vec::with_capacity(records.len());
        for (record, place) in records.iter().zip(first..) {
            let statement = loop {
                match self.statement(record).await {
                    Err(error) if error.is_invalid_record() => break Err(error),
                    Err(error) => self.wait(error).await?,
                    Ok(statement) => break Ok(statement),
                }
            };
            match statement {
                Ok(Some((write, statement))) => {
                    if places.last().is_none_or(|(_, last)| !Arc::ptr_eq(last, &statement)) {
                        // A restarted task would not know the earlier unit.
                        statement.check_units(&self.settings, record).map_err(SinkError::Permanent)?;
                    }
                    writes.push(write);
                    places.push((place, statement));
                }
                Ok(None) => {}
                Err(cause) => {
                    self.errant.push(Errant { place, cause });
                    if !self.settings.is_tolerant {
                        break;
                    }
                }
            }
        }
        Ok((writes.into(), places))
    }

    /// The statement for a record. `None` if it would delete a row of a table that is missing.
    async fn statement(&mut self, record: &SinkRecord) -> Result<Option<(Write, Arc<Statement>)>, DataError> {
        let action = action(record);
        if action == Action::Delete && !self.settings.deletes {
            let cause = "it has no value, and deleting its row requires pk.mode=record_key and delete.enabled=true. \
                         To discard such records, use the Filter transformation and the RecordIsTombstone predicate";
            return Err(DataError::invalid_record(cause));
        }
        let slot = match action {
            Action::Write => 0,
            Action::Delete => 1,
            Action::Patch { .. } => 2,
        };
        // Headers may differ from record to record.
        let is_stable = self.settings.key_mode != KeyMode::RecordHeader;
        let known = self.known.get(&record.record.topic).and_then(|known| known[slot].as_ref());
        // A record that does not fit is tried again with the current definition, because a column may have been
        // widened.
        if let Some(Known { statement, .. }) = known.filter(|known| is_stable && known.fits(record, &action))
            && let Ok(write) = statement.bind(&self.settings, record)
        {
            return Ok(Some((write, Arc::clone(statement))));
        }
        let Some(known) = self.learn(record, action).await? else { return Ok(None) };
        let statement = Arc::clone(&known.statement);
        self.known.entry(record.record.topic.clone()).or_default()[slot] = Some(known);
        Ok(Some((statement.bind(&self.settings, record).map_err(DataError::invalid_record)?, statement)))
    }

    /// Makes the table fit a record, and the statement for it and for others with its schemas.
    async fn learn(&mut self, record: &SinkRecord, action: Action) -> Result<Option<Known>, DataError> {
        let is_tombstone = action == Action::Delete;
        let mut layout = Layout::new(&self.settings, record).map_err(DataError::invalid_record)?;
        let name = self.settings.table_format.replace("${topic}", &record.record.topic);
        let quotes = self.settings.access.quotes;
        self.connected().await?;
        let database = self.database.as_mut().ok_or_else(|| DataError::retriable("not connected"))?;
        let table = tables::named(database, &name).await?;
        let sql = Sql { dialect: database.dialect(), quotes };
        if sql.dialect == Dialect::Postgres && self.settings.folds_names && layout::is_of_sql(record) {
            let columns = &self.tables.current(database, sql, &table).await?.definition.columns;
            layout.fold_names(record, |name| columns.iter().any(|column| column.name == name));
        }
        let table = match is_tombstone {
            true => self.tables.current(database, sql, &table).await?,
            false => self.tables.fit(database, &self.settings, &table, &layout).await?,
        };
        if is_tombstone && !table.exists() {
            tables::confirm_missing(database, sql, &table.name).await?;
            return if self.settings.creates { Ok(None) } else { Err(tables::missing(&table.name)) };
        }
        // A row that consists of its key has nothing to change.
        if !is_tombstone && self.settings.insert_mode == InsertMode::Update && layout.others.is_empty() {
            return Ok(None);
        }
        let statement = Arc::new(Statement::new(database, &self.settings, table, layout, (record, &action)).await?);
        let record = &record.record;
        let (key, value) = (record.key.schema.clone(), record.value.schema.clone());
        Ok(Some(Known { key, value, action, statement }))
    }
}

#[cfg(test)]
mod tests;
