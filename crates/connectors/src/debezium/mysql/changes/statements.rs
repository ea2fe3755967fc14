//! How [`Changes`] handles the statements in the binary log.

use std::sync::Arc;

use mysql_async::binlog::events::{ExecuteLoadQueryEvent, QueryEvent};

use super::super::super::names::TableId;
use super::super::super::shape::{Change, Operation};
use super::super::ddl::Ddl;
use super::super::declaration::Declaration;
use super::super::error::CaptureError;
use super::super::statement::{Statement, decode};
use super::super::table::Table;
use super::super::unlogged::{Unlogged, warn_of_ddl};
use super::super::zone::convert_defaults;
use super::super::{altered, cascades};
use super::Changes;
use crate::warnings;

const AS_STATEMENT: &str = "was logged as a statement, without its rows. Use binlog_format=ROW in all sessions, \
    or add the table to table.exclude.list";

impl Changes<'_> {
    pub(super) async fn statement(&mut self, query: &QueryEvent<'_>) -> Result<(), CaptureError> {
        if std::mem::take(&mut self.is_uncommitted_alter) && !self.tracker.is_open {
            return self.end().await;
        }
        let (sql, dialect) = match str::from_utf8(query.query_raw()) {
            // The server generates the definition for CREATE TABLE ... SELECT, regardless of the session's settings.
            Ok(sql) if sql == "BEGIN" || (self.tracker.is_open && sql.starts_with("CREATE ")) => {
                (sql.to_owned(), self.server.dialect)
            }
            _ => decode(query.query_raw(), query.status_vars(), &mut self.charsets, self.server).await?,
        };
        let database = query.schema();
        match Statement::read(&sql, &database, dialect) {
            // The GTID of MariaDB has begun it.
            Statement::Begin if self.tracker.is_open => {}
            Statement::Begin => self.begin(Some(query.thread_id())).await?,
            Statement::Commit | Statement::Rollback => return self.end().await,
            Statement::Savepoint(_) | Statement::RollbackTo(_) => {}
            Statement::Truncate(id) => self.truncate(&id).await?,
            Statement::Write(targets) => self.check_write(&targets).await?,
            Statement::Other if sql.starts_with("XA ") => self.xa(&sql)?,
            ddl => {
                self.check_ddl(ddl)?;
                let mut ddl = Ddl::read(&sql, &database, dialect);
                convert_defaults(&mut ddl, query.status_vars(), self.known.tables(), self.server).await?;
                warn_of_ddl(&ddl, self.known.tables(), self.settings)?;
                if let Ddl::Create { id, .. } | Ddl::Alter { id, .. } = &ddl
                    && self.settings.captures(id)?
                {
                    cascades::check(id, &sql, dialect);
                }
                return self.define(&database, &sql, ddl).await;
            }
        }
        if self.tracker.is_open { Ok(()) } else { self.end().await }
    }

    /// Handles `LOAD DATA`, which has its own event if it is logged as a statement.
    pub(super) async fn load(&mut self, query: &ExecuteLoadQueryEvent<'_>) -> Result<(), CaptureError> {
        let (sql, dialect) = decode(query.query_raw(), query.status_vars(), &mut self.charsets, self.server).await?;
        match Statement::read(&sql, &query.schema(), dialect) {
            Statement::Write(targets) => self.check_write(&targets).await,
            _ => self.report_loss(&format!("LOAD DATA {AS_STATEMENT}")),
        }
    }

    /// Applies a statement to the table definitions.
    async fn define(&mut self, database: &str, sql: &str, ddl: Ddl) -> Result<(), CaptureError> {
        self.unlogged = Unlogged::default();
        let converted = altered::converted_key(&ddl, self.known.tables(), self.settings)?;
        if let Some(id) = &converted {
            // This also ends a catch-up, because the interrupted snapshot has written the former keys.
            let checked = self.settings.common.check_converted_key(id, self.settings.snapshot);
            checked.inspect_err(|_| self.records.output.need_user())?;
        }
        let altered = altered::table(&ddl, self.known.tables(), self.settings)?.or(converted);
        let told = self.known.run(ddl, (database, sql), &self.tracker.after()).await?;
        if let Some(id) = altered.filter(|_| self.records.catch_up.is_none()) {
            self.repeat_snapshot(&id)?;
        }
        // The rows of CREATE TABLE ... SELECT follow.
        if self.tracker.is_open {
            return Ok(());
        }
        let (place, before) = (self.place(0), self.tracker.position());
        self.end().await?;
        let Some(topic) = &self.schema_topic else { return Ok(()) };
        let (told, after) = ((sql, &told[..], self.known.tables()), self.tracker.position());
        topic.tell(self.settings, told, place, self.records, (&before, &after)).await
    }

    async fn truncate(&mut self, id: &TableId) -> Result<(), CaptureError> {
        self.snapshots.empty(id);
        if !self.settings.captures(id)? || self.tracker.rows_done().is_none() {
            return Ok(());
        }
        if self.settings.common.stops_at_truncate(id) {
            return Err(self.records.truncated(std::slice::from_ref(id), false).into());
        }
        if self.settings.common.skips(Operation::Truncate) {
            tracing::warn!(table = %id, "skipped a truncation, so the table's copies keep its rows");
            return Ok(());
        }
        let layout = match self.known.layout(id) {
            Some(known) => known.clone(),
            None => self.server.layout(id).await?,
        };
        let declaration = Declaration::new(&layout, &mut self.charsets, self.server).await?;
        let table = Table::new(id.clone(), &declaration, &self.records.source, self.settings)?;
        let place = self.place(0);
        let before = self.tracker.position();
        if !self.tracker.is_open {
            self.tracker.end();
        }
        let mut after = self.tracker.position();
        let source = |position: &_| place.source(self.settings, id, position);
        let positions = (&before, &mut after);
        Ok(self
            .records
            .change(&self.settings.common, &table.shape, (Change::Truncate, None), source, positions, 0)
            .await?)
    }

    async fn check_write(&mut self, targets: &[TableId]) -> Result<(), CaptureError> {
        for target in targets {
            if let Some(table) = self.unlogged.affected(target, self.known.tables(), self.server, self.settings).await?
            {
                self.report_loss(&format!("a change of {table} {AS_STATEMENT}"))?;
            }
        }
        Ok(())
    }

    /// Reports DDL that adds or removes rows.
    fn check_ddl(&self, ddl: Statement) -> Result<(), CaptureError> {
        let (ids, cause) = match ddl {
            Statement::TruncatePartition(id) if self.settings.common.skips(Operation::Truncate) => {
                if self.settings.captures(&id)? && self.settings.common.stops_at_truncate(&id) {
                    return Err(self.records.truncated(&[id], true).into());
                }
                return Ok(());
            }
            Statement::TruncatePartition(id) => {
                (vec![id], "dropped or truncated a partition, whose rows are not logged")
            }
            Statement::Exchange(ids) => (ids, "moved a partition or tablespace, whose rows are not logged"),
            Statement::AlterIgnore(id) if self.settings.captures(&id)? => {
                warnings::ALTER_IGNORE.report_and_log(&id.to_string());
                return Ok(());
            }
            Statement::Fill(id) => (vec![id], AS_STATEMENT),
            _ => return Ok(()),
        };
        for id in ids {
            if self.settings.captures(&id)? {
                self.report_loss(&format!("a change of table {id} {cause}"))?;
            }
        }
        Ok(())
    }

    /// Reports a rollback that undoes emitted rows. `first` is the number of the first event that it undoes.
    pub(super) fn check_rollback(&self, first: Option<u64>) -> Result<(), CaptureError> {
        match (first, &self.emitted) {
            (Some(first), Some((last, table))) if first <= *last => self.report_loss(&format!(
                "changes of table {} were emitted and then rolled back, in a transaction that is too large to buffer",
                table.id
            )),
            _ => Ok(()),
        }
    }

    /// Follows an XA statement. The server generates them, always in this form.
    fn xa(&mut self, sql: &str) -> Result<(), CaptureError> {
        self.last.xa.check(sql);
        self.xid = sql.strip_prefix("XA END ").map(str::to_owned);
        let rolled_back = sql.strip_prefix("XA ROLLBACK ");
        if let Some(xid) = rolled_back
            && let Some(table) = self.tracker.position().prepared.get(xid)
        {
            self.report_loss(&format!(
                "changes of table {table} were emitted at XA PREPARE and then rolled back by {sql}"
            ))?;
        }
        if let Some(xid) = rolled_back.or(sql.strip_prefix("XA COMMIT ")) {
            self.tracker.change(|position| _ = Arc::make_mut(&mut position.prepared).remove(xid));
        }
        Ok(())
    }

    /// Ends the first phase of an XA transaction.
    pub(super) async fn prepare(&mut self, is_committed: bool) -> Result<(), CaptureError> {
        if let (Some(xid), Some((_, table)), false) = (self.xid.take(), &self.emitted, is_committed) {
            self.tracker.change(|position| _ = Arc::make_mut(&mut position.prepared).insert(xid, table.id.to_string()));
        }
        self.end().await
    }

    /// Reports that the records no longer match a table, as `event.processing.failure.handling.mode` specifies.
    pub(super) fn report_loss(&self, cause: &str) -> Result<(), CaptureError> {
        let (file, position) = (self.tracker.position().file, self.tracker.at);
        // An event before the stored offset was already skipped.
        if !self.settings.fails_on_loss || self.records.catch_up.is_some() || self.tracker.rows_done().is_none() {
            tracing::warn!(cause, file, position, "records no longer match a table; copy it again with a snapshot");
            warnings::CHANGES_LOST.report("");
            return Ok(());
        }
        self.records.output.need_user();
        Err(CaptureError::data(format!(
            "{cause}. To continue after {file}:{position}, set event.processing.failure.handling.mode=warn; \
             then empty the table's copies and take a snapshot of it"
        )))
    }
}
