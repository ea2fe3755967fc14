//! [`Snapshots`]: reads tables in chunks while the stream goes on.
//!
//! ```text
//!   signal table   ── open ──────────── close ──         watermarks, which the stream shows in their place
//!   table                 ── chunk ──
//!   stream         ── open ── changes ── close ── rows of the chunk without those that have changed
//! ```
//! The next chunk is read when the stream has passed the last one. The progress is a part of each offset.
//!
//! With `read.only` or without a signal table, the watermarks are log positions. The low one is the position of the
//! stream: a chunk is read only when queries see all that the stream has delivered. The high one is the end of the log
//! after the query.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::random;
use ottla_env::time::{self, Instant};

use super::super::names::TableId;
use super::super::shape::{Change, Shape};
use super::described::Described;
use super::key::Key;
use super::progress::{Progress, Wanted};
use super::query::{Chunk, Dialect};
use super::settings::SignalSettings;
use super::signal::{Action, CLOSE, OPEN, Request, Signal, expression};
use super::window::{ChunkRow, Window};
use crate::selection::try_filter;
use crate::warnings;

/// Takes the place of a signal's ID in the snapshot of an altered table.
const ALTERED: &str = "alter-table";
/// How long a watermark may take to appear in the stream.
const PATIENCE: Duration = Duration::from_secs(30);
/// How often, and at what interval, a read-only snapshot checks for visibility while it holds up the stream.
const VISIBILITY_CHECKS: usize = 20;
const VISIBILITY_INTERVAL: Duration = Duration::from_millis(10);
/// How long the stream runs before the next such checks, and before the next attempt to lock a table.
const BACKOFF: Duration = Duration::from_secs(2);

/// The tables of a database.
pub(crate) trait Tables: Dialect + Send {
    type Table: Debug + Send + Sync;
    type Error: Send;

    /// The captured tables.
    fn captured(&mut self) -> impl Future<Output = Result<Vec<TableId>, Self::Error>> + Send;

    /// Begins a transaction, in which no DDL can lock a table. Returns false instead of waiting for one that has.
    fn lock(&mut self, id: &TableId) -> impl Future<Output = Result<bool, Self::Error>> + Send;

    /// Describes a table as it is now. A column may take the place of its key. `None` if there is no such table.
    fn describe(
        &mut self,
        id: &TableId,
        surrogate: Option<&str>,
    ) -> impl Future<Output = Result<Option<Described<Self::Table>>, Self::Error>> + Send;

    fn rows(
        &mut self,
        table: &Described<Self::Table>,
        sql: &str,
    ) -> impl Future<Output = Result<Vec<ChunkRow>, Self::Error>> + Send;

    /// Whether queries see the transactions that the stream has delivered. A commit is in the log before it is
    /// visible, for a long time if it waits for a synchronous replica. An earlier query would return outdated rows.
    fn sees_stream(&mut self) -> impl Future<Output = Result<bool, Self::Error>> + Send;

    fn execute(&mut self, sql: &str) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// The name of a table in SQL.
    fn quoted(id: &TableId) -> String;

    fn shape(table: &Self::Table) -> &Shape;

    /// The cause of an error that lies in a statement, and not in the connection.
    fn refusal(error: &Self::Error) -> Option<String>;
}

/// What is left to do after a signal.
#[derive(Debug)]
pub(crate) enum Step {
    Done,
    /// The rows of the chunk are due.
    Emit,
    /// The tables are read at once.
    ReadAlone(Vec<TableId>, Request),
    /// A message for the log.
    Log(String),
}

/// Reads tables in chunks while the stream goes on.
#[derive(Debug)]
pub(crate) struct Snapshots<T> {
    settings: SignalSettings,
    /// Whether watermarks are log positions instead of rows of the signal table.
    uses_positions: bool,
    progress: Arc<Progress>,
    /// The name of the present chunk, with which its watermarks begin.
    chunk: Option<String>,
    table: Option<Arc<T>>,
    window: Window,
    /// Whether the next chunk can be read.
    is_due: bool,
    /// The earliest time for the next chunk.
    due_at: Instant,
    /// When the last watermark was written.
    closed_at: Instant,
}

impl<T> Snapshots<T> {
    /// Goes on with stored progress. `has_positions`: the server tells which log positions its queries see.
    pub(crate) fn new(settings: &SignalSettings, progress: &Arc<Progress>, has_positions: bool) -> Self {
        Self {
            uses_positions: has_positions && (settings.is_read_only || settings.table.is_none()),
            settings: settings.clone(),
            is_due: !progress.tables.is_empty(),
            progress: Arc::clone(progress),
            chunk: None,
            table: None,
            window: Window::default(),
            due_at: Instant::now(),
            closed_at: Instant::now(),
        }
    }

    pub(crate) fn uses_positions(&self) -> bool {
        self.uses_positions
    }

    /// Whether there are watermarks of either kind.
    fn is_possible(&self) -> bool {
        self.uses_positions || self.settings.table.is_some()
    }

    /// The progress that offsets have from now on.
    pub(crate) fn progress(&self) -> Arc<Progress> {
        Arc::clone(&self.progress)
    }

    /// Whether [`Self::read`] has something to do.
    pub(crate) fn is_due(&self) -> bool {
        self.due_at().is_some_and(|at| at <= Instant::now())
    }

    fn due_at(&self) -> Option<Instant> {
        (self.is_due && !self.progress.is_paused).then_some(self.due_at)
    }

    /// Completes when [`Self::is_due`] holds.
    pub(crate) async fn due(&self) {
        match self.due_at() {
            Some(at) => time::sleep_until(at).await,
            None => std::future::pending().await,
        }
    }

    /// Whether a read-only chunk waits for the stream to reach its high watermark, which the caller keeps.
    pub(crate) fn awaits_position(&self) -> bool {
        self.uses_positions && self.table.is_some()
    }

    /// The signal that a change of the signal table is.
    pub(crate) fn signal(&self, table: &TableId, change: &Change) -> Option<Signal> {
        if !self.settings.is_table(table) {
            return None;
        }
        match change {
            Change::Create(row) => Signal::of_row(row)
                .filter(|signal| self.settings.reads_table || [OPEN, CLOSE].contains(&signal.kind.as_str())),
            Change::Delete(row) if self.settings.deletes => Signal::of_deleted(row),
            _ => None,
        }
    }

    /// Notes a change in the stream.
    pub(crate) fn pass(&mut self, table: &TableId, shape: &Shape, change: &Change) {
        self.window.pass(table, shape, change);
    }

    /// Notes that a table has lost all its rows.
    pub(crate) fn empty(&mut self, table: &TableId) {
        self.window.empty(table);
    }

    /// Does what a signal says. The rest is up to the caller.
    pub(crate) async fn obey<D: Tables>(&mut self, signal: &Signal, tables: &mut D) -> Result<Step, D::Error> {
        let (id, kind) = (&signal.id, &signal.kind);
        let action = match signal.action() {
            Ok(Action::Open) => return Ok(Step::Done),
            Ok(Action::Close) => {
                let is_own = self.chunk.as_ref().is_some_and(|chunk| id.starts_with(chunk));
                return Ok(if is_own { Step::Emit } else { Step::Done });
            }
            Ok(action) => action,
            Err(cause) => {
                tracing::warn!(id, kind, cause, "ignoring a signal");
                warnings::SIGNAL_IGNORED.report("");
                return Ok(Step::Done);
            }
        };
        tracing::info!(id, kind, data = %signal.data, "processing a signal");
        match action {
            Action::Read(_) if !self.is_possible() => {
                tracing::warn!(
                    "an incremental snapshot requires gtid_mode=ON, or signal.data.collection for its watermarks"
                );
                warnings::SNAPSHOT_INCOMPLETE.report("");
            }
            Action::Read(mut request) => {
                let ids = find(&request.tables, tables.captured().await?);
                self.add(id, &request.resolve(ids), &request);
            }
            Action::ReadAlone(mut request) => {
                let ids = find(&request.tables, tables.captured().await?);
                return Ok(Step::ReadAlone(request.resolve(ids), request));
            }
            Action::Stop(names) => self.stop(&names),
            Action::Pause => self.pause(true),
            Action::Resume => self.pause(false),
            Action::Log(message) => return Ok(Step::Log(message)),
            Action::Open | Action::Close => {}
        }
        Ok(Step::Done)
    }

    /// Reads all rows of an altered table. A snapshot of it that has begun is replaced.
    pub(crate) fn repeat(&mut self, id: &TableId) {
        self.forget(id);
        self.add(ALTERED, std::slice::from_ref(id), &Request::default());
    }

    /// The next altered table, if there are no watermarks with which to read it.
    pub(crate) fn blocking(&self) -> Option<&TableId> {
        let is_altered = |table: &&Wanted| table.signal.as_deref() == Some(ALTERED);
        self.progress.tables.iter().find(is_altered).filter(|_| !self.is_possible()).map(|table| &table.id)
    }

    /// Ends the snapshots of a table.
    pub(crate) fn forget(&mut self, id: &TableId) {
        self.remove(|table| table.id == *id);
    }

    fn add(&mut self, signal: &str, ids: &[TableId], request: &Request) {
        let progress = Arc::make_mut(&mut self.progress);
        self.is_due |= progress.tables.is_empty() && !ids.is_empty();
        for id in ids {
            let wanted = Wanted {
                id: id.clone(),
                condition: request.query(id),
                surrogate: request.surrogate.clone(),
                signal: Some(signal.to_owned()),
            };
            // A signal may come again after a restart.
            if !progress.tables.contains(&wanted) {
                progress.tables.push_back(wanted);
            }
        }
        progress.signal = Some(signal.to_owned());
    }

    /// Without a snapshot, there is nothing to pause.
    fn pause(&mut self, is_paused: bool) {
        if !self.progress.tables.is_empty() {
            Arc::make_mut(&mut self.progress).is_paused = is_paused;
        }
    }

    fn stop(&mut self, names: &[String]) {
        let all: Vec<TableId> = self.progress.tables.iter().map(|table| table.id.clone()).collect();
        let stopped: BTreeSet<TableId> =
            if names.is_empty() { all.into_iter().collect() } else { find(names, all).into_iter().collect() };
        self.remove(|table| stopped.contains(&table.id));
    }

    fn remove(&mut self, is_removed: impl Fn(&Wanted) -> bool) {
        let progress = Arc::make_mut(&mut self.progress);
        let first = progress.tables.front().cloned();
        progress.tables.retain(|table| !is_removed(table));
        progress.is_paused &= !progress.tables.is_empty();
        if progress.tables.front() != first.as_ref() {
            (progress.last, progress.maximum) = (None, None);
            (self.chunk, self.table, self.window) = (None, None, Window::default());
            self.is_due = !progress.tables.is_empty();
        }
    }

    /// Takes the rows of the chunk that the stream has passed. The progress lies after them.
    pub(crate) fn take(&mut self) -> Option<(Arc<T>, Vec<ChunkRow>)> {
        self.chunk = None;
        self.is_due = !self.progress.tables.is_empty();
        let (window, table) = (std::mem::take(&mut self.window), self.table.take()?);
        if let Some(end) = window.end() {
            Arc::make_mut(&mut self.progress).last = Some(end.clone());
        }
        Some((table, window.into_rows()))
    }

    /// Reads the next chunk between two watermarks.
    pub(crate) async fn read<D: Tables<Table = T>>(&mut self, tables: &mut D) -> Result<(), D::Error> {
        if self.uses_positions {
            return self.read_when_visible(tables).await;
        }
        self.is_due = false;
        let Some(signals) = self.settings.table.as_ref().map(D::quoted) else { return Ok(()) };
        let chunk = uuid::Uuid::from_bytes(random::uuid_v4()).to_string();
        let opened = now();
        let open = format!(
            "INSERT INTO {signals} VALUES ('{chunk}-open', '{OPEN}', '{{\"openWindowTimestamp\": \"{opened}\"}}')"
        );
        if let Err(error) = tables.execute(&open).await {
            let cause = D::refusal(&error).ok_or(error)?;
            tracing::error!(
                table = signals,
                cause,
                "stopping incremental snapshots because a watermark cannot be written; read.only=true avoids these writes"
            );
            warnings::SNAPSHOT_INCOMPLETE.report("");
            self.progress = Arc::default();
            return Ok(());
        }
        self.fill_next(tables).await?;
        let close = if self.settings.deletes {
            format!("DELETE FROM {signals} WHERE id = '{chunk}-open'")
        } else {
            let times = format!("{{\"openWindowTimestamp\": \"{opened}\", \"closeWindowTimestamp\": \"{}\"}}", now());
            format!("INSERT INTO {signals} VALUES ('{chunk}-close', '{CLOSE}', '{times}')")
        };
        self.chunk = Some(chunk);
        tables.execute(&close).await?;
        self.closed_at = Instant::now();
        Ok(())
    }

    async fn read_when_visible<D: Tables<Table = T>>(&mut self, tables: &mut D) -> Result<(), D::Error> {
        for _ in 0..VISIBILITY_CHECKS {
            if tables.sees_stream().await? {
                self.is_due = false;
                return self.fill_next(tables).await;
            }
            time::sleep(VISIBILITY_INTERVAL).await;
        }
        tracing::warn!("an incremental snapshot is waiting for an earlier transaction to become visible");
        self.due_at = Instant::now() + BACKOFF;
        Ok(())
    }

    /// Fills the window from the first table that has rows left.
    async fn fill_next<D: Tables<Table = T>>(&mut self, tables: &mut D) -> Result<(), D::Error> {
        while let Some(wanted) = self.progress.tables.front().cloned() {
            let filled = match tables.lock(&wanted.id).await {
                Ok(true) => self.fill(&wanted, tables).await.map(Some),
                outcome => outcome.map(|_| None),
            };
            if filled.as_ref().err().is_none_or(|error| D::refusal(error).is_some()) {
                tables.execute("ROLLBACK").await?;
            }
            let Some(filled) = filled.transpose() else {
                tracing::info!(table = %wanted.id, "an incremental snapshot is waiting for a lock");
                (self.is_due, self.due_at) = (true, Instant::now() + BACKOFF);
                break;
            };
            match filled {
                Ok(Ok(true)) => break,
                Ok(Ok(false)) => tracing::info!(table = %wanted.id, "finished the incremental snapshot of a table"),
                Ok(Err(cause)) => skip(&wanted, &cause),
                Err(error) => skip(&wanted, &D::refusal(&error).ok_or(error)?),
            }
            Arc::make_mut(&mut self.progress).next();
        }
        Ok(())
    }

    /// The stream has no more changes now. It must have shown older watermarks.
    pub(crate) fn expect_watermark(&mut self) {
        if self.chunk.is_some() && self.closed_at.elapsed() > PATIENCE {
            tracing::error!(
                "incremental snapshot is blocked: the stream does not include signal.data.collection. Add the table to the publication"
            );
            warnings::SNAPSHOT_INCOMPLETE.report("");
            self.closed_at = Instant::now();
        }
    }

    /// Fills the window with the next rows of a table. Returns `Ok(false)` at the end of the table, and `Err` with the
    /// reason if the table cannot be read.
    async fn fill<D: Tables<Table = T>>(
        &mut self,
        wanted: &Wanted,
        tables: &mut D,
    ) -> Result<Result<bool, String>, D::Error> {
        let surrogate = wanted.surrogate.as_deref();
        let Some(described) = tables.describe(&wanted.id, surrogate).await? else {
            return Ok(Err("there is no such table".to_owned()));
        };
        if described.key.is_empty() {
            let cause = surrogate
                .map_or("it has no primary key, message.key.columns or surrogate-key".to_owned(), |name| {
                    format!("it has no column {name}")
                });
            return Ok(Err(cause));
        }
        let chunk = Chunk { from: &described.from, key: &described.key, condition: wanted.condition.as_deref() };
        let maximum: Key = match &self.progress.maximum {
            Some(maximum) => maximum.clone(),
            None => {
                tracing::info!(table = %wanted.id, "starting the incremental snapshot of a table");
                let Some(last) = tables.rows(&described, &chunk.maximum()).await?.pop() else { return Ok(Ok(false)) };
                Arc::make_mut(&mut self.progress).maximum = Some(last.key.clone());
                last.key
            }
        };
        let size = self.settings.chunk_size;
        let mut rows = tables.rows(&described, &chunk.rows::<D>(self.progress.last.as_ref(), &maximum, size)).await?;
        if !described.is_unique && rows.len() >= size {
            // Other rows may have the value of the last one.
            if let Some(last) = rows.last().map(|row| row.key.clone()) {
                rows.retain(|row| row.key != last);
                rows.extend(tables.rows(&described, &chunk.same::<D>(&last)).await?);
            }
        }
        self.window = Window::new(wanted.id.clone(), described.identity.clone());
        let has_rows = !rows.is_empty();
        rows.into_iter().for_each(|row| self.window.add(D::shape(&described.table), row));
        self.table = Some(described.table);
        Ok(Ok(has_rows))
    }
}

fn skip(table: &Wanted, cause: &str) {
    tracing::error!(table = %table.id, cause, "skipping a table in an incremental snapshot");
    warnings::SNAPSHOT_INCOMPLETE.report(&table.id.to_string());
}

/// The time in the form of watermarks.
fn now() -> String {
    jiff::Timestamp::from_millisecond(time::wall_clock_ms()).unwrap_or_default().to_string()
}

/// The tables that are named, each once. A text that names none is a regular expression.
fn find(names: &[String], tables: Vec<TableId>) -> Vec<TableId> {
    let mut found: Vec<TableId> = Vec::new();
    for name in names {
        let unquoted = TableId::unquoted(name);
        let is_named = |id: &TableId| id.to_string() == *name || unquoted.as_ref() == Some(id);
        let is_name = tables.iter().any(is_named);
        let expression = expression(name);
        let chosen = |id: &&TableId| {
            if is_name {
                Ok(is_named(id))
            } else {
                expression.as_ref().map_err(String::clone)?.matches(&id.to_string()).map_err(|error| error.message)
            }
        };
        let chosen = try_filter(&tables, chosen).unwrap_or_else(|cause: String| {
            tracing::error!(name, cause, "skipping a regular expression in a signal");
            warnings::SIGNAL_IGNORED.report("");
            Vec::new()
        });
        let before = found.len();
        let new: Vec<TableId> = chosen.into_iter().filter(|id| !found.contains(id)).cloned().collect();
        found.extend(new);
        if !is_name && found.len() == before {
            tracing::warn!(name, "signal does not match any captured table");
            warnings::SIGNAL_IGNORED.report("");
        }
    }
    found
}
