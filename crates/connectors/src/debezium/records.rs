//! [`Records`]: makes records of changes, and passes them on with their positions.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_connect_api::connector::SourceKey;
use ottla_connect_api::data::{Header, Record, Schema, Value};
use ottla_env::time::{self, Instant};
use tokio::sync::oneshot;

use super::heartbeat::Heartbeat;
use super::names::TableId;
use super::settings::Common;
use super::shape::{Change, Row, Shape};
use super::task::{Closed, Output};
use super::transactions::{Transaction, TransactionTopic};

/// The shortest time between two positions without records.
const PAUSE: Duration = Duration::from_secs(5);

/// A place in the log of a database.
pub(crate) trait Position: Send + Sync {
    /// The form that the worker stores.
    fn store(&self) -> SourceKey;

    /// The transaction whose events are being written.
    fn transaction(&mut self) -> &mut Transaction;

    /// The name that records have here for the transaction with an id.
    fn name(&self, id: &str) -> String;

    /// The time of the last change in milliseconds since the Unix epoch.
    fn time_ms(&self) -> i64;
}

/// Makes records of changes, and passes them on with their positions.
#[derive(Debug)]
pub(crate) struct Records {
    pub(crate) output: Output,
    /// The schema of the field `source`.
    pub(crate) source: Arc<Schema>,
    heartbeat: Option<Heartbeat>,
    transactions: TransactionTopic,
    /// When a position may follow that has no record.
    pass_at: Instant,
    /// Set while the log between an interrupted snapshot and its repetition is read. Only changes that the
    /// repetition would miss are emitted then, all with this offset of the interrupted snapshot.
    pub(crate) catch_up: Option<SourceKey>,
}

impl Records {
    pub(crate) fn new(common: &Common, source: Arc<Schema>, output: Output) -> Self {
        Self {
            output,
            source,
            heartbeat: common.heartbeat.map(|interval| Heartbeat::new(&common.names, interval)),
            transactions: TransactionTopic::new(&common.names),
            pass_at: Instant::now() + PAUSE,
            catch_up: None,
        }
    }

    /// Passes on the records of a change of so many bytes. Only the last one has the position after it: a part of them
    /// is not enough. `source` makes the field of that name. `header` is added to the last record.
    pub(crate) async fn change<P: Position>(
        &mut self,
        common: &Common,
        shape: &Shape,
        (change, header): (Change, Option<Header>),
        source: impl Fn(&P) -> Value,
        (before, after): (&P, &mut P),
        bytes: usize,
    ) -> Result<(), Closed> {
        if let Some(offset) = &self.catch_up {
            let Some(change) = shape.missed_by_snapshot(change) else { return Ok(()) };
            for record in with_header(
                shape.records(common, change, time::wall_clock_ms(), || (source(after), Value::Null)),
                header,
            ) {
                self.output.push_with(record, offset.clone(), bytes).await?;
            }
            return Ok(());
        }
        let fields = || (source(after), count(common, after, &shape.table));
        let mut records = with_header(shape.records(common, change, time::wall_clock_ms(), fields), header);
        let last = records.pop();
        for record in records {
            self.push(record, before, bytes).await?;
        }
        match last {
            Some(record) => self.push(record, after, bytes).await,
            None => Ok(()),
        }
    }

    /// Passes on a row of so many bytes that a snapshot has read, with its field `source`.
    pub(crate) async fn read(
        &mut self,
        common: &Common,
        shape: &Shape,
        row: Row,
        source: Value,
        position: &impl Position,
        bytes: usize,
    ) -> Result<(), Closed> {
        let mut fields = Some(source);
        let fields = || (fields.take().unwrap_or(Value::Null), Value::Null);
        for record in shape.records(common, Change::Read(row), time::wall_clock_ms(), fields) {
            self.push(record, position, bytes).await?;
        }
        Ok(())
    }

    /// Passes on a record of so many bytes.
    pub(crate) async fn push(&mut self, record: Record, position: &impl Position, bytes: usize) -> Result<(), Closed> {
        if self.catch_up.is_some() {
            return Ok(());
        }
        self.output.push(record, || position.store(), bytes).await
    }

    /// Lets the worker have all records until now. The position lies after them.
    pub(crate) async fn flush(&mut self, position: &impl Position) -> Result<(), Closed> {
        self.output.flush(|| position.store()).await
    }

    /// Lets the worker store a position that is reached without records, so that the database may forget the log before
    /// it. It does so every few seconds.
    pub(crate) async fn pass<P: Position>(&mut self, position: impl FnOnce() -> P) -> Result<(), Closed> {
        let now = Instant::now();
        if now < self.pass_at || self.catch_up.is_some() {
            return Ok(());
        }
        self.pass_at = now + PAUSE;
        self.output.pass(position().store()).await
    }

    /// Passes on the position after a signal that was handled. `kept` is notified when the worker has stored the
    /// position.
    pub(crate) async fn keep(
        &mut self,
        position: &impl Position,
        kept: Option<oneshot::Sender<()>>,
    ) -> Result<(), Closed> {
        let Some(kept) = kept else { return Ok(()) };
        self.output.keep(position.store(), kept).await
    }

    /// Passes on the start of a transaction, unless its events were counted before a restart.
    pub(crate) async fn begin(&mut self, id: String, position: &mut impl Position) -> Result<(), Closed> {
        if position.transaction().id.as_ref() == Some(&id) {
            return Ok(());
        }
        let record = self.transactions.record(&position.name(&id), position.time_ms(), None);
        *position.transaction() = Transaction::new(id);
        self.push(record, position, 0).await
    }

    /// Passes on the end of a transaction.
    pub(crate) async fn end(&mut self, position: &mut impl Position) -> Result<(), Closed> {
        let ended = std::mem::take(position.transaction());
        let Some(id) = &ended.id else { return Ok(()) };
        let record = self.transactions.record(&position.name(id), position.time_ms(), Some(&ended));
        self.push(record, position, 0).await
    }

    /// Notes that the next error needs a user, unless it only ends a catch-up.
    pub(crate) fn need_user(&self) {
        if self.catch_up.is_none() {
            self.output.need_user();
        }
    }

    /// The error that stops the task at the truncation of tables or of a partition. It also ends a catch-up, because
    /// a snapshot does not delete rows.
    pub(crate) fn truncated(&self, tables: &[TableId], is_partition: bool) -> DataError {
        let table = tables.iter().map(TableId::to_string).collect::<Vec<_>>().join(" and table ");
        self.output.need_user();
        let (cause, other) = match is_partition {
            true => (format!("a partition of table {table} was dropped or truncated"), ""),
            false => (
                format!("table {table} {} truncated", if tables.len() > 1 { "were" } else { "was" }),
                ". skipped.operations=none emits truncate events instead, if the topic has cleanup.policy=delete",
            ),
        };
        DataError::new(format!(
            "{cause}, and the copies still have the rows. Let the sinks catch up, delete these rows from the copies, and \
             set skipped.operations=t to continue. The worker then only logs truncations, including any that follow this one{other}"
        ))
    }

    /// Lets the worker write and commit the records before a change that stops the task. Otherwise they would follow
    /// the remedy, for example into a copy that was just emptied.
    pub(crate) async fn finish(&mut self, position: &impl Position) -> Result<(), Closed> {
        self.flush(position).await?;
        self.output.request_commit().await
    }

    /// Ends when a heartbeat is due.
    pub(crate) async fn due(&self) {
        match &self.heartbeat {
            Some(heartbeat) => heartbeat.due().await,
            None => std::future::pending().await,
        }
    }

    /// Passes on a heartbeat if one is due. Returns whether it was.
    pub(crate) async fn beat(&mut self, position: &impl Position) -> Result<bool, Closed> {
        match self.heartbeat.as_mut().and_then(Heartbeat::beat) {
            Some(record) => self.push(record, position, 0).await.map(|()| true),
            None => Ok(false),
        }
    }
}

fn with_header(mut records: Vec<Record>, header: Option<Header>) -> Vec<Record> {
    if let Some(last) = records.last_mut() {
        last.headers.extend(header);
    }
    records
}

/// Counts an event of a table in its transaction, and returns its field `transaction`.
pub(crate) fn count(common: &Common, position: &mut impl Position, table: &str) -> Value {
    let Some(id) = position.transaction().id.clone().filter(|_| common.has_transactions) else { return Value::Null };
    let name = position.name(&id);
    position.transaction().count(table, name)
}
