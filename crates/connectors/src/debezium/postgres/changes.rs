//! [`Changes`]: reads the stream of the slot, and makes records of it.

mod snapshots;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use ottla_connect_api::DataError;
use ottla_env::time::{self, Instant};

use super::super::names::TableId;
use super::super::records::Records;
use super::super::shape::{Change, Operation};
use super::super::signals::{Channels, Snapshots};
use super::altered::{self, Altered};
use super::chunks::Last;
use super::decode::{Cell, Message, Relation, Tuple};
use super::deferrable::NewKeys;
use super::error::CaptureError;
use super::feed::{Feed, Item};
use super::lsn::Lsn;
use super::messages::Messages;
use super::moment::EPOCH_US;
use super::place::Place;
use super::position::{Kind, LastCommit, Position, Resume};
use super::session::Session;
use super::settings::{Flush, Settings};
use super::table::{Declaration, Table};
use super::toast::{self, Absence, Commit, Toasted};
use super::types::Types;
use super::watermark::{self, Streamed};
use super::{inventory, key, partitions, restore};
use crate::warnings;

/// A captured table as the stream last described it.
#[derive(Debug)]
pub(super) struct Captured {
    pub(super) relation: Relation,
    pub(super) declaration: Declaration,
    pub(super) table: Arc<Table>,
    /// A column of the table's key that the replica identity, and therefore an old row, does not contain.
    unlogged_key: Option<String>,
}

/// Reads the stream of the slot, and makes records of it.
#[derive(Debug)]
pub(super) struct Changes<'c> {
    settings: &'c Settings,
    session: &'c mut Session,
    records: &'c mut Records,
    position: &'c mut Position,
    resume: Resume,
    types: Types,
    /// Tables by the numbers that changes have. `None` for those that are not captured.
    tables: BTreeMap<u32, Option<Captured>>,
    /// Tables that are not captured, and have had no change since the stream described them.
    unchecked: BTreeSet<u32>,
    origin: LastCommit,
    /// The current transaction, until a catalog query has waited for it.
    unawaited: Option<u64>,
    /// The captured tables of the last `TRUNCATE` statement.
    truncated: Vec<TableId>,
    /// The commit of the current transaction.
    commit: Commit,
    toasted: Toasted,
    new_keys: NewKeys,
    place: Place<'c>,
    messages: Messages,
    /// Whether the changes of the current transaction have been read before.
    is_old: bool,
    is_in_transaction: bool,
    /// The last position at which the server had no more changes.
    idle: Lsn,
    /// When the catalog is next compared with the position.
    inventory_at: Instant,
    altered: Altered,
    snapshots: Snapshots<Table>,
    /// The table that the snapshots have read last.
    last: Last,
    /// The high watermark of the last read-only chunk.
    watermark: Lsn,
    channels: &'c mut Channels,
}

impl<'c> Changes<'c> {
    pub(super) fn new(
        settings: &'c Settings,
        session: &'c mut Session,
        records: &'c mut Records,
        position: &'c mut Position,
        channels: &'c mut Channels,
    ) -> Self {
        Self {
            resume: Resume::new(position),
            place: Place { settings, marker: None, origin: None },
            messages: Messages::new(&settings.common, &records.source),
            types: Types::default(),
            tables: BTreeMap::new(),
            unchecked: BTreeSet::new(),
            origin: LastCommit::default(),
            unawaited: None,
            truncated: Vec::new(),
            commit: Commit::default(),
            toasted: Toasted::default(),
            new_keys: NewKeys::default(),
            is_old: false,
            is_in_transaction: false,
            idle: Lsn::default(),
            inventory_at: Instant::now(),
            altered: Altered::default(),
            snapshots: Snapshots::new(&settings.common.signals, &position.snapshots, true),
            last: Last::default(),
            watermark: Lsn::default(),
            channels,
            settings,
            session,
            records,
            position,
        }
    }

    /// Reads the stream until the worker wants no more records, or an error.
    pub(super) async fn follow(&mut self, feed: &mut Feed) -> Result<(), CaptureError> {
        if self.snapshots.uses_positions() {
            self.last.streamed = Streamed::at_start(self.session).await?;
        }
        self.origin = restore::origin(self.session, self.settings).await?;
        let mut stored = self.records.output.stored();
        self.update_inventory().await?;
        loop {
            self.continue_snapshot().await?;
            if !feed.has_next() {
                self.records.flush(self.position).await?;
            }
            tokio::select! {
                biased;
                () = self.records.output.closed() => return Err(CaptureError::Closed),
                changed = stored.changed() => {
                    changed.map_err(|_| CaptureError::Closed)?;
                    self.confirm(feed);
                }
                () = self.records.due() => self.beat().await?,
                () = time::sleep_until(self.inventory_at) => self.update_inventory().await?,
                signal = self.channels.next() => {
                    self.obey(&signal).await?;
                    self.records.keep(self.position, self.channels.done()).await?;
                }
                items = feed.next() => {
                    let mut items = items?.into_iter();
                    while let Some(item) = items.next() {
                        match item {
                            Item::Change(lsn, bytes) => self.read(lsn, bytes, items.as_slice()).await?,
                            Item::Alive(lsn) => self.idle(feed, lsn).await?,
                        }
                    }
                }
                () = self.snapshots.due(), if !self.is_in_transaction => {}
            }
        }
    }

    async fn update_inventory(&mut self) -> Result<(), CaptureError> {
        partitions::check_statistics(self.session, self.settings).await?;
        let tables = inventory::update(self.session, self.settings, self.position).await?;
        let checked = self.altered.check(self.session, self.settings, tables, &mut self.position.definitions).await;
        let checked = checked.map_err(CaptureError::from);
        if matches!(checked, Err(CaptureError::Data(_))) {
            self.records.need_user();
        }
        checked?;
        self.inventory_at = Instant::now() + inventory::INTERVAL;
        Ok(())
    }

    /// Reads the transactions before a position, without confirming them.
    pub(super) async fn catch_up(&mut self, feed: &mut Feed, until: Lsn) -> Result<(), CaptureError> {
        loop {
            let mut items = feed.next().await?.into_iter();
            while let Some(item) = items.next() {
                let (Item::Change(lsn, _) | Item::Alive(lsn)) = item;
                if lsn >= until && !self.is_in_transaction {
                    return Ok(());
                }
                if let Item::Change(lsn, bytes) = item {
                    self.read(lsn, bytes, items.as_slice()).await?;
                }
            }
        }
    }

    /// Tells the server that it may forget what the worker has stored.
    pub(super) fn confirm(&self, feed: &Feed) {
        let stored = self.records.output.stored().borrow().as_ref().and_then(Position::load);
        let lsn = stored.and_then(|stored| stored.confirmable());
        if let Some(lsn) = lsn.filter(|_| self.settings.flush != Flush::Never) {
            feed.confirm(lsn);
        }
    }

    /// All changes before a position were read. The worker stores it, so that the server may forget the log of other
    /// tables and databases.
    async fn idle(&mut self, feed: &Feed, lsn: Lsn) -> Result<(), CaptureError> {
        if self.is_in_transaction {
            return Ok(());
        }
        self.records.output.health.working();
        self.idle = self.idle.max(lsn);
        self.position.pass(lsn);
        self.snapshots.expect_watermark();
        if self.settings.flush == Flush::All && self.records.output.has_stored_all() {
            feed.confirm(lsn);
        }
        let position = self.reached();
        Ok(self.records.pass(|| position).await?)
    }

    /// The position up to which all changes were read.
    fn reached(&self) -> Position {
        let mut position = self.position.clone();
        if self.idle > position.lsn && !self.is_in_transaction {
            // Records show the last commit. What lies after it concerns no captured table.
            position.end(self.idle);
        }
        position
    }

    async fn beat(&mut self) -> Result<(), CaptureError> {
        let position = self.reached();
        if self.records.beat(&position).await?
            && let Some(query) = &self.settings.common.heartbeat_query
            && let Err(error) = self.session.execute(query).await
        {
            if error.is_retriable() {
                return Err(error.into());
            }
            tracing::error!(%error, "heartbeat.action.query failed");
        }
        Ok(())
    }

    /// Handles a message. `ahead` are the messages that have arrived after it.
    async fn read(&mut self, lsn: Lsn, bytes: Bytes, ahead: &[Item]) -> Result<(), CaptureError> {
        let length = bytes.len();
        match Message::read(bytes)? {
            Message::Begin { commit, time_us, xid } => {
                self.commit = Commit { xid, lsn: commit };
                self.begin(lsn, commit, time_us, xid.into()).await
            }
            Message::Commit => self.commit(lsn).await,
            Message::Origin(lsn, name) => {
                self.place.origin = Some((name, lsn));
                Ok(())
            }
            Message::Relation(relation) => self.relation(relation).await,
            Message::Insert(id, new) => self.row(lsn, (id, Kind::Insert), None, Some(new), length, ahead).await,
            Message::Update(id, old, new) => self.row(lsn, (id, Kind::Update), old, Some(new), length, ahead).await,
            Message::Delete(id, old) => self.row(lsn, (id, Kind::Delete), Some(old), None, length, ahead).await,
            Message::Truncate(ids) => {
                self.truncated =
                    ids.iter().filter_map(|id| Some(self.tables.get(id)?.as_ref()?.table.id.clone())).collect();
                for id in ids {
                    self.row(lsn, (id, Kind::Truncate), None, None, length, ahead).await?;
                }
                Ok(())
            }
            Message::Text { is_transactional, prefix, content } => {
                self.text(lsn, is_transactional, &prefix, &content).await
            }
            Message::Type => Ok(()),
        }
    }

    async fn begin(&mut self, lsn: Lsn, commit: Lsn, time_us: i64, xid: u64) -> Result<(), CaptureError> {
        self.is_in_transaction = true;
        self.unawaited = Some(xid);
        self.new_keys = NewKeys::of_transaction(xid);
        if self.snapshots.uses_positions() {
            self.last.streamed.add(xid);
        }
        self.is_old = self.resume.begin(xid, commit);
        if self.is_old {
            return Ok(());
        }
        self.place.origin = None;
        // The rest of a transaction keeps the position of its first part.
        let is_rest = self.position.xid == Some(xid) && self.position.kind.is_some_and(|kind| kind != Kind::Commit);
        if !is_rest {
            self.position.advance(Kind::Begin, lsn);
        }
        self.position.xid = Some(xid);
        self.position.last_commit = Some(LastCommit { lsn: commit, time_us, ..self.origin });
        self.position.time_us = Some(time_us.saturating_add(EPOCH_US));
        if self.settings.common.has_transactions {
            self.records.begin(xid.to_string(), self.position).await?;
        }
        Ok(())
    }

    async fn commit(&mut self, lsn: Lsn) -> Result<(), CaptureError> {
        self.is_in_transaction = false;
        if !self.is_old {
            self.position.end(lsn);
            self.records.end(self.position).await?;
            // The tables of the transaction may not be captured.
            self.records.pass(|| self.position.clone()).await?;
        }
        // On a busy server, few batches of the feed end between two transactions.
        self.continue_snapshot().await
    }

    /// Notes the columns of a table, with what the catalog knows of them now.
    async fn relation(&mut self, relation: Relation) -> Result<(), CaptureError> {
        if let Some(xid) = self.unawaited.take() {
            watermark::await_visible(self.session, xid).await?;
        }
        let id = TableId { schema: relation.schema.clone(), table: relation.table.clone() };
        let table = if self.settings.captures(&id)? {
            // The inventory misses a name that the table had only between two updates.
            if self
                .tables
                .get(&relation.id)
                .is_some_and(|known| known.as_ref().is_none_or(|known| known.table.id != id))
            {
                warnings::TABLE_REPLACED.report_and_log(&id.to_string());
            }
            // An enumeration may have got more texts.
            self.types.forget_changeable();
            Some(self.table(id, &relation).await?)
        } else {
            self.unchecked.insert(relation.id);
            None
        };
        self.tables.insert(relation.id, table);
        Ok(())
    }

    async fn table(&mut self, id: TableId, relation: &Relation) -> Result<Captured, CaptureError> {
        let ids: Vec<u32> = relation.columns.iter().map(|column| column.type_id).collect();
        self.types.learn(self.session, &ids).await?;
        let mut declaration = Declaration::read_changed(self.session, relation).await?;
        let previous = self.tables.get(&relation.id).and_then(Option::as_ref);
        if !self.is_old {
            let declared = declaration.columns.iter().map(|declared| &declared.column).collect();
            altered::note((&id, relation), declared, self.settings, &mut self.position.definitions)?;
        }
        if previous.is_some_and(|previous| previous.relation.columns != relation.columns) {
            self.inventory_at = Instant::now();
        }
        key::rewind(&mut declaration, relation, previous.map(|previous| &previous.declaration));
        let names = relation.columns.iter().map(|column| column.name.as_str());
        declaration.check_generated(&id, relation, self.settings)?;
        let has_custom_key = !self.settings.common.keys.places(&id, names)?.is_empty();
        if !has_custom_key
            && !relation.has_default_identity
            && let Some(xid) = self.position.xid
            && key::is_newer(self.session, relation.id, xid).await?
        {
            warnings::KEY_NEWER.report_and_log(&id.to_string());
        }
        let table = Table::new(id, &relation.columns, &declaration, &self.types, &self.records.source, self.settings)?;
        let is_unlogged = |name: &&str| !relation.key.is_empty() && relation.key.iter().all(|logged| logged != name);
        let unlogged_key = table.shape.key_columns().find(is_unlogged).map(str::to_owned);
        if let Some(column) = &unlogged_key {
            warnings::KEY_UNLOGGED.report_and_log(&format!("{}.{column}", table.id));
        }
        let unlogged_key = unlogged_key.filter(|_| !has_custom_key && !self.settings.common.skips(Operation::Delete));
        Ok(Captured { relation: relation.clone(), declaration, table: Arc::new(table), unlogged_key })
    }

    /// Reads the types again if a row has a text that its enumeration has got since.
    async fn refresh(&mut self, id: u32, row: &[Cell]) -> Result<(), CaptureError> {
        let Some(Some(Captured { relation, table, .. })) = self.tables.get(&id) else { return Ok(()) };
        if table.has_new_label(row) {
            let relation = relation.clone();
            self.relation(relation).await?;
        }
        Ok(())
    }

    /// Makes columns optional if a change has null in them. The server describes the table again at `SET NOT NULL`.
    async fn allow_nulls(&mut self, id: u32, old: Option<&Tuple>, new: Option<&Tuple>) -> Result<(), CaptureError> {
        let Some(Some(Captured { relation, declaration, table, .. })) = self.tables.get_mut(&id) else { return Ok(()) };
        let mut has_changed = false;
        // An old row is complete only with REPLICA IDENTITY FULL, which a partition does not inherit.
        let is_complete = |row: &&Tuple| {
            relation.key.is_empty()
                && row.iter().filter(|cell| **cell != Cell::Null).nth(declaration.key.len()).is_some()
        };
        let old = old.filter(is_complete);
        for row in old.into_iter().chain(new) {
            for name in table.unexpected_nulls(row) {
                declaration
                    .columns
                    .iter_mut()
                    .for_each(|declared| declared.is_required &= declared.column.name != name);
                has_changed = true;
            }
        }
        if has_changed {
            let ids: Vec<u32> = relation.columns.iter().map(|column| column.type_id).collect();
            self.types.learn(self.session, &ids).await?;
            let (id, source) = (table.id.clone(), &self.records.source);
            *table = Arc::new(Table::new(id, &relation.columns, declaration, &self.types, source, self.settings)?);
        }
        Ok(())
    }

    async fn row(
        &mut self,
        lsn: Lsn,
        (id, kind): (u32, Kind),
        old: Option<Tuple>,
        mut new: Option<Tuple>,
        mut bytes: usize,
        ahead: &[Item],
    ) -> Result<(), CaptureError> {
        let captured = self.tables.get(&id).and_then(Option::as_ref);
        // The changes before a restart count too.
        let doubtful = captured.filter(|captured| self.new_keys.note(captured, old.as_ref(), new.as_ref()));
        if self.is_old || self.resume.has_change(lsn) {
            return Ok(());
        }
        if let (Some(captured), Some(old), None) = (doubtful, &old, &self.records.catch_up) {
            self.new_keys.check(self.session, self.settings, captured, old).await?;
        }
        let mut absence = Absence::Unreadable;
        if let (Some(new), Some(Some(captured))) = (&mut new, self.tables.get(&id)) {
            if self.records.catch_up.is_some() && old.is_none() && captured.table.shape.is_in_snapshot() {
                // The snapshot that follows has this row, so its values need not be readable or convertible.
                self.position.advance(kind, lsn);
                return Ok(());
            }
            toast::copy_unchanged(new, old.as_deref());
            if captured.table.unchanged(new).next().is_some() {
                if !self.toasted.has(lsn) {
                    let _wait = self.records.output.health.wait(toast::WAITING);
                    self.toasted.read(self.session, captured, (lsn, new), self.commit, ahead).await?;
                }
                bytes += self.toasted.fill(lsn, new, &mut absence);
                if absence == Absence::Superseded && self.settings.common.skips(Operation::Delete) {
                    absence = Absence::Unreadable;
                }
            }
            self.refresh(id, new).await?;
        }
        if self.unchecked.remove(&id) {
            partitions::check_ignored(self.session, self.settings, id).await?;
        }
        self.allow_nulls(id, old.as_ref(), new.as_ref()).await?;
        let change = self.change((id, kind), old.as_ref(), new.as_ref(), absence)?;
        if let Some((table, change)) = &change
            && self.records.catch_up.is_none()
            && let Some(signal) = self.snapshots.signal(&table.id, change)
        {
            // The record of the signal has the position after it.
            self.obey(&signal).await?;
        }
        let before = self.position.clone();
        self.position.advance(kind, lsn);
        let Some((table, change)) = change else { return Ok(()) };
        if table.shape.skips_unchanged(&self.settings.common, &change) {
            return Ok(());
        }
        self.snapshots.pass(&table.id, &table.shape, &change);
        let source = |position: &_| self.place.source(position, Some(&table.id));
        let positions = (&before, &mut *self.position);
        let change = (change, absence.header());
        Ok(self.records.change(&self.settings.common, &table.shape, change, source, positions, bytes).await?)
    }

    /// The change of a table that is captured.
    fn change(
        &self,
        (id, kind): (u32, Kind),
        old: Option<&Tuple>,
        new: Option<&Tuple>,
        absence: Absence,
    ) -> Result<Option<(Arc<Table>, Change)>, CaptureError> {
        let unknown = || DataError::new(format!("the server sent a change of relation {id} without its definition"));
        let Some(Captured { table, unlogged_key, relation, .. }) = self.tables.get(&id).ok_or_else(unknown)? else {
            return Ok(None);
        };
        if let (Some(column), Some(_)) = (unlogged_key, old) {
            self.records.need_user();
            return Err(CaptureError::Data(DataError::new(format!(
                "the replica identity of table {} does not contain key column {column}, so the key of a changed row is \
                 unknown. Set message.key.columns to the columns of the replica identity, or set REPLICA IDENTITY FULL \
                 and take a new snapshot",
                table.id
            ))));
        }
        if kind == Kind::Truncate && self.settings.common.stops_at_truncate(&table.id) {
            return Err(self.records.truncated(&self.truncated, false).into());
        }
        if kind == Kind::Truncate && self.settings.common.skips(Operation::Truncate) {
            tracing::warn!(table = %table.id, "skipped a truncation, so the table's copies keep its rows");
        }
        let row = |cells: &Tuple| table.row(cells, self.settings);
        let new_row = |cells: &Tuple| {
            let is_lost = absence == Absence::Unreadable
                && cells.contains(&Cell::Unchanged)
                && (kind == Kind::Insert || old.is_some_and(|old| toast::has_moved(table, relation, old, cells)));
            table.new_row(cells, if is_lost { Absence::Lost } else { absence }, self.settings)
        };
        let change = match (kind, old, new) {
            (Kind::Insert, _, Some(new)) => Change::Create(new_row(new)?),
            (Kind::Update, old, Some(new)) => Change::Update(old.map(row).transpose()?, new_row(new)?),
            (Kind::Delete, Some(old), _) => Change::Delete(row(old)?),
            _ => Change::Truncate,
        };
        Ok(Some((Arc::clone(table), change)))
    }

    async fn text(
        &mut self,
        lsn: Lsn,
        is_transactional: bool,
        prefix: &str,
        content: &[u8],
    ) -> Result<(), CaptureError> {
        if (is_transactional && self.is_old) || self.resume.has_message(lsn, is_transactional) {
            return Ok(());
        }
        self.position.advance(Kind::Message, lsn);
        if !is_transactional {
            self.position.end(lsn);
            (self.position.kind, self.position.xid) = (Some(Kind::Message), None);
        }
        if self.settings.messages.has(prefix)? {
            let record = self.messages.record(prefix, content, self.position, &self.place);
            self.records.push(record, self.position, content.len()).await?;
        }
        Ok(())
    }
}
