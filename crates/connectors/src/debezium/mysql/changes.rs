//! [`Changes`]: reads the binary log, and makes records of the rows that change.

mod statements;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::{FutureExt as _, StreamExt as _};
use mysql_async::binlog::EventType;
use mysql_async::binlog::events::{Event, QueryEvent, RowsEventData, TableMapEvent};
use mysql_async::binlog::row::BinlogRow;
use mysql_async::binlog::value::BinlogValue;
use mysql_async::{BinlogStream, Value as Raw};
use ottla_env::time::{self, Instant};

use super::super::names::TableId;
use super::super::offsets::SNAPSHOT_LOSS;
use super::super::records::Records;
use super::super::shape::Change;
use super::super::signals::{Channels, Snapshots};
use super::charset::Charsets;
use super::chunks::Last;
use super::declaration::{Declaration, names};
use super::error::CaptureError;
use super::json;
use super::known::Known;
use super::lookahead::{Delayed, Lookahead};
use super::place::Place;
use super::position::{FileId, Position};
use super::rotation;
use super::schema_topic::SchemaTopic;
use super::server::Server;
use super::settings::Settings;
use super::statement::Statement;
use super::table::Table;
use super::tables::{Column, Key, Layout};
use super::times::Times;
use super::tracker::Tracker;
use super::unlogged::Unlogged;
use super::watermark::Watermark;

/// Events of MariaDB that the driver does not know.
const MARIADB_GTID: u8 = 162;
/// The first and the last event that MariaDB has compressed.
const MARIADB_COMPRESSED: std::ops::RangeInclusive<u8> = 165..=171;
/// The flag of a GTID whose statement is no transaction.
const STANDALONE: u8 = 1;
/// The flag of a GTID that is followed by a commit ID of eight bytes.
const GROUP_COMMIT: u8 = 2;
/// The flags of a GTID that is followed by an XID.
const XA: u8 = 64 | 128;
/// The extra flags of a GTID that starts or rolls back a two-phase `ALTER TABLE`.
const UNCOMMITTED_ALTER: u8 = 2 | 8;
/// Tables whose columns are known. The server gives a changed table another number.
const MAX_TABLES: usize = 10_000;
/// A stream that is idle for this long has recovered from its last failure.
const CAUGHT_UP: std::time::Duration = std::time::Duration::from_secs(5);

/// Reads the binary log, and makes records of the rows that change.
#[derive(Debug)]
pub(super) struct Changes<'c> {
    pub(super) settings: &'c Settings,
    pub(super) server: &'c Server,
    pub(super) records: &'c mut Records,
    pub(super) tracker: &'c mut Tracker,
    pub(super) known: &'c mut Known,
    schema_topic: Option<SchemaTopic>,
    /// Tables by the numbers that the log gives them; `None` for those that are not captured.
    tables: BTreeMap<u64, Option<Arc<Table>>>,
    charsets: Charsets,
    unlogged: Unlogged,
    /// The number of the current transaction's last event that has produced records, and its table.
    emitted: Option<(u64, Arc<Table>)>,
    /// The XID of the current XA transaction, after `XA END`.
    xid: Option<String>,
    /// Whether the next statement is an `ALTER TABLE` that has not taken effect.
    is_uncommitted_alter: bool,
    thread: Option<u32>,
    query: Option<String>,
    /// The time of the present transaction in microseconds since the Unix epoch, if the server tells it exactly.
    time_us: Option<i64>,
    pub(super) snapshots: Snapshots<Table>,
    /// The table that the snapshots have read last.
    pub(super) last: Last,
    /// The high watermark of the last read-only chunk.
    pub(super) watermark: Option<Watermark>,
    channels: &'c mut Channels,
}

impl<'c> Changes<'c> {
    pub(super) fn new(
        settings: &'c Settings,
        server: &'c Server,
        records: &'c mut Records,
        tracker: &'c mut Tracker,
        known: &'c mut Known,
        channels: &'c mut Channels,
    ) -> Self {
        Self {
            schema_topic: settings.has_schema_changes.then(|| SchemaTopic::new(settings, &records.source)),
            snapshots: Snapshots::new(&settings.common.signals, &tracker.position().snapshots, server.has_gtids),
            last: Last::default(),
            watermark: None,
            channels,
            settings,
            server,
            records,
            tracker,
            known,
            tables: BTreeMap::new(),
            charsets: Charsets::default(),
            unlogged: Unlogged::default(),
            emitted: None,
            xid: None,
            is_uncommitted_alter: false,
            thread: None,
            query: None,
            time_us: None,
        }
    }

    /// Reads events until the worker wants no more records, or the connection fails.
    pub(super) async fn follow(&mut self, log: &mut BinlogStream) -> Result<(), CaptureError> {
        let (mut silent_at, mut lookahead) = (None, Lookahead::new());
        let mut stored = self.records.output.stored();
        loop {
            self.continue_snapshot().await?;
            if self.known.open_snapshot.is_some() && stored.has_changed().unwrap_or_default() {
                let offset = stored.borrow_and_update().as_ref().map(Position::load).transpose()?;
                if let Some(offset) = offset.filter(|offset| !offset.is_snapshot) {
                    self.known.close_snapshot(&offset).await?;
                }
            }
            if let Some(next) = lookahead.pop() {
                self.event(log, &next).await?;
                self.records.pass(|| self.tracker.position()).await?;
                self.beat().await?;
                continue;
            }
            let event = match log.next().now_or_never() {
                Some(event) => event,
                None => {
                    self.records.flush(&self.tracker.position()).await?;
                    let is_recovering = self.records.output.health.outage().is_some();
                    let until = *silent_at.get_or_insert_with(|| Instant::now() + self.settings.keep_alive);
                    tokio::select! {
                        event = log.next() => event,
                        () = self.records.due() => { self.beat().await?; continue }
                        signal = self.channels.next() => {
                            self.obey(&signal).await?;
                            self.records.keep(&self.tracker.position(), self.channels.done()).await?;
                            continue;
                        }
                        Ok(()) = stored.changed(), if self.known.open_snapshot.is_some() => { stored.mark_changed(); continue }
                        () = self.records.output.closed() => return Err(CaptureError::Closed),
                        () = self.snapshots.due(), if self.tracker.is_between_transactions() => continue,
                        () = time::sleep(CAUGHT_UP), if is_recovering => { self.records.output.health.working(); continue }
                        () = time::sleep_until(until) => return Err(silent()),
                    }
                }
            };
            silent_at = None;
            let event = event.ok_or_else(silent)??;
            // Every new connection has other events, even if it always breaks at the same position.
            if matches!(event.header().event_type(), Ok(EventType::HEARTBEAT_EVENT)) {
                self.records.output.health.working();
            }
            let (bytes, statement) = (size_of::<Event>() + event.data().len(), self.boundary(&event)?);
            lookahead.push(event, bytes, statement);
        }
    }

    /// Reads the transactions before a position.
    pub(super) async fn catch_up(&mut self, until: &Position) -> Result<(), CaptureError> {
        self.schema_topic = None;
        let (mut log, mut lookahead) =
            (self.server.read(&self.tracker.position(), true, false).await?, Lookahead::new());
        while !until.is_reached_by(&self.tracker.position(), self.server.is_mariadb) {
            let Some(event) = log.next().await.transpose()? else { break };
            let (bytes, statement) = (size_of::<Event>() + event.data().len(), self.boundary(&event)?);
            lookahead.push(event, bytes, statement);
            while let Some(next) = lookahead.pop() {
                self.event(&log, &next).await?;
            }
        }
        Ok(())
    }

    /// What an event means for the boundaries of a transaction.
    fn boundary(&self, event: &Event) -> Result<Statement, CaptureError> {
        Ok(match event.header().event_type() {
            Ok(EventType::QUERY_EVENT) => {
                Statement::read(&event.read_event::<QueryEvent<'_>>()?.query(), "", self.server.dialect)
            }
            Ok(EventType::XID_EVENT | EventType::XA_PREPARE_LOG_EVENT) => Statement::Commit,
            // A transaction that is still open was cut off by a crash.
            Ok(EventType::GTID_EVENT | EventType::ANONYMOUS_GTID_EVENT) => Statement::Rollback,
            _ if event.header().event_type_raw() == MARIADB_GTID => {
                // The flags follow the sequence number and the domain.
                let is_standalone = event.data().get(12).is_none_or(|flags| flags & STANDALONE != 0);
                if is_standalone { Statement::Rollback } else { Statement::Begin }
            }
            _ => Statement::Other,
        })
    }

    async fn beat(&mut self) -> Result<(), CaptureError> {
        if self.settings.common.heartbeat.is_some()
            && self.records.beat(&self.tracker.position()).await?
            && let Some(query) = &self.settings.common.heartbeat_query
            && let Err(error) = self.server.execute(query).await
            && let Some(error) = error.classify()
        {
            tracing::warn!(%error, "heartbeat.action.query failed");
        }
        Ok(())
    }

    async fn event(&mut self, log: &BinlogStream, next: &Delayed<Event>) -> Result<(), CaptureError> {
        let event = &next.event;
        let (header, raw) = (event.header(), event.header().event_type_raw());
        let kind = header.event_type().ok();
        match kind {
            Some(EventType::ROTATE_EVENT) => {
                let rotate: mysql_async::binlog::events::RotateEvent<'_> = event.read_event()?;
                self.tracker.rotate(rotation::file(event), rotate.position());
                self.tables.clear();
                return Ok(());
            }
            Some(EventType::FORMAT_DESCRIPTION_EVENT) => {
                self.tracker.change(|position| {
                    let id = FileId {
                        server_id: header.server_id(),
                        created: header.timestamp(),
                        name: position.file.clone(),
                    };
                    position.file_id = Some(Arc::new(id));
                });
                return Ok(());
            }
            // Their positions are unrelated to that of the stream.
            Some(EventType::PREVIOUS_GTIDS_EVENT | EventType::HEARTBEAT_EVENT) => return Ok(()),
            None if raw != MARIADB_GTID && !MARIADB_COMPRESSED.contains(&raw) => return Ok(()),
            _ => {}
        }
        self.tracker.event(header.log_pos(), header.event_size(), header.server_id(), header.timestamp());
        self.check_rollback(next.undoes)?;
        match kind {
            Some(EventType::QUERY_EVENT) => {
                self.statement(&event.read_event()?).await?;
            }
            Some(EventType::EXECUTE_LOAD_QUERY_EVENT) => self.load(&event.read_event()?).await?,
            Some(EventType::XID_EVENT) => self.end().await?,
            // The first byte marks a one-phase commit.
            Some(EventType::XA_PREPARE_LOG_EVENT) => self.prepare(event.data().first() == Some(&1)).await?,
            Some(EventType::GTID_EVENT | EventType::GTID_TAGGED_LOG_EVENT) => self.name(&event.read_event()?)?,
            Some(EventType::TRANSACTION_PAYLOAD_EVENT) => self.tracker.unpack(),
            Some(EventType::ROWS_QUERY_EVENT) => {
                let query: mysql_async::binlog::events::RowsQueryEvent<'_> = event.read_event()?;
                self.query = self.settings.has_query.then(|| query.query().into_owned());
            }
            Some(EventType::INCIDENT_EVENT) => {
                self.report_loss(
                    "the server reports an incident: changes of any table may be missing from the binary log",
                )?;
            }
            Some(
                EventType::WRITE_ROWS_EVENT_V1
                | EventType::UPDATE_ROWS_EVENT_V1
                | EventType::DELETE_ROWS_EVENT_V1
                | EventType::WRITE_ROWS_EVENT
                | EventType::UPDATE_ROWS_EVENT
                | EventType::DELETE_ROWS_EVENT
                | EventType::PARTIAL_UPDATE_ROWS_EVENT,
            ) => self.rows(log, next).await?,
            None if raw == MARIADB_GTID => self.name_of_mariadb(event).await?,
            None => {
                return Err(CaptureError::data(format!(
                    "the binary log is compressed: set log_bin_compress=OFF on the server, and take a new snapshot; \
                     {SNAPSHOT_LOSS}"
                )));
            }
            Some(_) => {}
        }
        self.tracker.done();
        Ok(())
    }

    /// The GTID of MySQL, whose transaction begins with a statement.
    fn name(&mut self, gtid: &mysql_async::binlog::events::GtidEvent) -> Result<(), CaptureError> {
        let server = uuid::Uuid::from_bytes(gtid.sid());
        let tag = gtid.tag().map(|tag| format!("{tag}:")).unwrap_or_default();
        self.time_us = i64::try_from(gtid.original_commit_timestamp()).ok().filter(|time| *time != 0);
        Ok(self.tracker.name(format!("{server}:{tag}{}", gtid.gno()))?)
    }

    /// The GTID of MariaDB, which begins a transaction: number and domain. The server is that of the event.
    async fn name_of_mariadb(&mut self, event: &Event) -> Result<(), CaptureError> {
        let short = || CaptureError::data("a GTID event is too short");
        let (number, rest) = event.data().split_first_chunk::<8>().ok_or_else(short)?;
        let (domain, rest) = rest.split_first_chunk::<4>().ok_or_else(short)?;
        let flags = rest.first().ok_or_else(short)?;
        let (number, domain) = (u64::from_le_bytes(*number), u32::from_le_bytes(*domain));
        self.tracker.name(format!("{domain}-{}-{number}", event.header().server_id()))?;
        let extra = rest.get(if flags & GROUP_COMMIT == 0 { 1 } else { 9 }).filter(|_| flags & XA == 0);
        self.is_uncommitted_alter = extra.is_some_and(|extra| extra & UNCOMMITTED_ALTER != 0);
        if flags & STANDALONE == 0 { self.begin(None).await } else { Ok(()) }
    }

    async fn begin(&mut self, thread: Option<u32>) -> Result<(), CaptureError> {
        self.tracker.begin();
        (self.last.xa.has_changes, self.emitted) = (false, None);
        self.thread = thread;
        if self.settings.common.has_transactions {
            let mut position = self.tracker.position();
            self.records.begin(self.tracker.transaction(), &mut position).await?;
            self.tracker.change(|known| known.transaction = position.transaction);
        }
        Ok(())
    }

    async fn end(&mut self) -> Result<(), CaptureError> {
        if self.settings.common.has_transactions {
            let mut position = self.tracker.position();
            self.records.end(&mut position).await?;
            self.tracker.change(|known| known.transaction = position.transaction);
        }
        self.tracker.end();
        (self.thread, self.query, self.time_us) = (None, None, None);
        Ok(())
    }

    pub(super) fn place(&self, row: u64) -> Place {
        let seconds = self.tracker.position().time.unwrap_or_default();
        Place {
            marker: None,
            gtid: self.tracker.gtid.clone(),
            at: self.tracker.at,
            row,
            thread: self.thread,
            query: self.query.clone(),
            time_us: self.time_us.unwrap_or(seconds * 1_000_000),
        }
    }

    async fn rows(&mut self, log: &BinlogStream, next: &Delayed<Event>) -> Result<(), CaptureError> {
        if next.is_rolled_back {
            return Ok(());
        }
        let Some(mysql_async::binlog::events::EventData::RowsEvent(rows)) = next.event.read_data()? else {
            return Ok(());
        };
        let map = log.get_tme(rows.table_id());
        let map =
            map.ok_or_else(|| CaptureError::data("the binary log contains row events without a table map event"))?;
        let Some(table) = self.table(&rows, map).await? else { return Ok(()) };
        self.last.xa.has_changes = true;
        self.emitted = Some((next.number, Arc::clone(&table)));
        let Some(done) = self.tracker.rows_done() else { return Ok(()) };
        let map = table.times.as_ref().map_or(map, |times| &times.map);
        let mut place = self.place(0);
        for (row, number) in rows.rows(map).zip(0_u64..) {
            let (before, after) = row?;
            if before.iter().chain(&after).any(|row| row.len() as u64 != map.columns_count()) {
                return Err(CaptureError::data(format!(
                    "a row of table {} is missing columns: it was written by a session without binlog_row_image=FULL. \
                     To continue, set binlog_row_image=FULL for all sessions, and reset the connector's offsets so \
                     that it takes a new snapshot; {SNAPSHOT_LOSS}",
                    table.id
                )));
            }
            if number < done {
                continue;
            }
            let present = |row: Option<BinlogRow>| {
                Ok::<_, CaptureError>(row.map(values).transpose()?.filter(|row| table.is_present(row)))
            };
            let (before, after) = (present(before)?, present(after)?);
            let bytes = before.iter().chain(&after).flatten().map(size).sum();
            let read = |row: Option<Vec<Raw>>| row.map(|row| table.row(row, true, self.settings)).transpose();
            let change = match (read(before)?, read(after)?) {
                (None, Some(after)) => Change::Create(after),
                (Some(before), Some(after)) => Change::Update(Some(before), after),
                (Some(before), None) => Change::Delete(before),
                (None, None) => continue,
            };
            place.row = number;
            self.tracker.change(|position| position.row = number);
            if self.records.catch_up.is_none()
                && let Some(signal) = self.snapshots.signal(&table.id, &change)
            {
                // The record of the signal has the position after it.
                self.obey(&signal).await?;
            }
            let from = self.tracker.position();
            self.tracker.change(|position| position.row = number + 1);
            if table.shape.skips_unchanged(&self.settings.common, &change) {
                continue;
            }
            self.snapshots.pass(&table.id, &table.shape, &change);
            let mut to = self.tracker.position();
            let source = |position: &_| place.source(self.settings, &table.id, position);
            self.records
                .change(&self.settings.common, &table.shape, (change, None), source, (&from, &mut to), bytes)
                .await?;
            self.tracker.change(|position| position.transaction = to.transaction);
        }
        Ok(())
    }

    /// The table of rows, if it is captured.
    async fn table(
        &mut self,
        rows: &RowsEventData<'_>,
        map: &TableMapEvent<'_>,
    ) -> Result<Option<Arc<Table>>, CaptureError> {
        if let Some(known) = self.tables.get(&rows.table_id()) {
            return Ok(known.clone());
        }
        let id = TableId { schema: map.database_name().into_owned(), table: map.table_name().into_owned() };
        let table = if self.settings.captures(&id)? {
            let declaration = self.declaration(&id, map).await?;
            let mut table = Table::new(id, &declaration, &self.records.source, self.settings)?;
            table.times = Times::new(map)?;
            Some(Arc::new(table))
        } else {
            None
        };
        if self.tables.len() >= MAX_TABLES {
            self.tables.clear();
        }
        self.tables.insert(rows.table_id(), table.clone());
        Ok(table)
    }

    /// Fails if the driver cannot decode a column, and therefore none of the rows.
    fn check_types(&self, id: &TableId, map: &TableMapEvent<'_>) -> Result<(), CaptureError> {
        let count = usize::try_from(map.columns_count()).unwrap_or_default();
        let Some(place) = (0..count).find(|place| map.get_raw_column_type(*place).is_err()) else { return Ok(()) };
        let column = self.known.layout(id).and_then(|layout| layout.columns.get(place));
        let column = column.map_or_else(|| (place + 1).to_string(), |column| column.name.clone());
        self.records.need_user();
        Err(CaptureError::data(format!(
            "column {column} of table {id} is COMPRESSED or has another unsupported format in the binary log. \
             Exclude the table, or remove the attribute and reset the connector's offsets; {SNAPSHOT_LOSS}"
        )))
    }

    /// The columns with which the log was written.
    async fn declaration(&mut self, id: &TableId, map: &TableMapEvent<'_>) -> Result<Declaration, CaptureError> {
        self.check_types(id, map)?;
        let is_mariadb = self.server.is_mariadb;
        let hashes = |layout: &Layout| {
            if is_mariadb { layout.keys.iter().filter(|key| key.name != Key::PRIMARY).count() } else { 0 }
        };
        let mut with_hashes = None;
        if let Some(layout) = self.known.layout(id) {
            let mut known = Declaration::new(layout, &mut self.charsets, self.server).await?;
            if layout.columns.iter().any(Column::has_doubtful_options) {
                known.complete_options(&self.server.layout(id).await?);
            }
            if known.fits(map, 0)? {
                return known.refined(map, &mut self.charsets, self.server).await;
            }
            with_hashes = known.fits(map, hashes(layout))?.then_some(known);
        }
        // The log has hidden columns, or a statement was not logged or could not be parsed.
        let layout = self.server.layout(id).await?;
        let now = Declaration::new(&layout, &mut self.charsets, self.server).await?;
        let fits = now.fits(map, if with_hashes.is_some() { 0 } else { hashes(&layout) })?;
        let position = self.tracker.position();
        if !fits || self.server.statements(&position).await?.iter().any(|ddl| ddl.touches(id)) {
            if let Some(known) = with_hashes {
                return known.refined(map, &mut self.charsets, self.server).await;
            }
            if !names(map)?.is_empty() {
                tracing::info!(table = %id, "table changed after the binary log was written; using the column metadata in the log");
                return now.of_log(self.server, id, map, &mut self.charsets).await;
            }
            self.records.need_user();
            return Err(CaptureError::data(format!(
                "table {id} has changed since the binary log was written, and neither the log nor the schema \
                 history contains its columns at that time. To continue, set snapshot.mode=when_needed and reset \
                 the connector's offsets so that it reads the tables again; {SNAPSHOT_LOSS}"
            )));
        }
        self.known.add(id, layout, &position).await?;
        now.refined(map, &mut self.charsets, self.server).await
    }
}

fn silent() -> CaptureError {
    let cause =
        std::io::Error::new(std::io::ErrorKind::TimedOut, "the server closed the binary log stream or is unresponsive");
    CaptureError::Server(cause.into())
}

/// The values of a row as a query would return them.
fn values(row: BinlogRow) -> Result<Vec<Raw>, CaptureError> {
    let value = |value| match value {
        BinlogValue::Value(value) => Ok(value),
        BinlogValue::Jsonb(document) => Ok(Raw::Bytes(json::text(document)?.into_bytes())),
        BinlogValue::JsonDiff(_) => Err(CaptureError::data(
            "the binary log contains partial JSON updates: unset binlog_row_value_options on the server",
        )),
    };
    row.unwrap().into_iter().map(value).collect()
}

fn size(value: &Raw) -> usize {
    if let Raw::Bytes(bytes) = value { bytes.len() } else { size_of::<u64>() }
}
