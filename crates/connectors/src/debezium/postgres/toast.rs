//! [`Toasted`]: reads the unchanged TOASTed values that the log omits from an update.
//!
//! A row is read by its key once the update is visible to queries, so a value is never older than its event. If it is
//! newer, a later event follows. The last event of a row therefore has the row's real values.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Data, Header, Schema, Type, Value};
use ottla_env::time::{self, Instant};
use postgres_protocol::escape::{escape_identifier, escape_literal};

use super::changes::Captured;
use super::decode::{Cell, Message, Relation, Tuple};
use super::feed::Item;
use super::lsn::Lsn;
use super::session::{Row, Session, text};
use super::table::Table;
use crate::unavailable::SUPERSEDED_HEADER;

/// The cause that the task reports while [`Toasted::read`] takes long.
pub(super) const WAITING: &str = "a query for TOASTed values is waiting for a lock, or for a commit to become visible";
/// The most rows in one request.
const MAX_ROWS: usize = 256;
/// The most messages that are searched for further rows of a request.
const MAX_AHEAD: usize = 4_096;
/// The bytes of values that are kept for later events. The values of the current event are kept in any case.
const MAX_BYTES: usize = 8 << 20;
/// The longest pause between two checks of whether a commit is visible.
const MAX_PAUSE: Duration = Duration::from_millis(100);
/// How long a commit may stay invisible before the task reconnects.
const PATIENCE: Duration = Duration::from_secs(30);
/// The longest wait for a commit or a lock if the commit may in turn wait for this connector as a synchronous standby.
const PATIENCE_AS_STANDBY: Duration = Duration::from_secs(2);
/// The end of the error after `lock_timeout`.
const LOCK_TIMEOUT: &str = "(SQLSTATE 55P03)";

/// Why an event lacks an unchanged value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Absence {
    /// The table has no row with the key, so a later event deletes the row or moves it to another key.
    Superseded,
    /// The value cannot be read. An earlier event with the same key has it.
    Unreadable,
    /// The value cannot be read, and the event creates its key, so a consumer has no value to keep.
    Lost,
}

impl Absence {
    pub(super) fn header(self) -> Option<Header> {
        let data = || Data { schema: Some(Arc::new(Schema::new(Type::Boolean))), value: Value::Boolean(true) };
        (self == Self::Superseded).then(|| (SUPERSEDED_HEADER.to_owned(), data()))
    }
}

/// The ID of a transaction, and the position of its commit record.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Commit {
    pub(super) xid: u32,
    pub(super) lsn: Lsn,
}

/// Copies the unchanged values that the old row has. An old row may have only its key.
pub(super) fn copy_unchanged(new: &mut [Cell], old: Option<&[Cell]>) {
    for (new, old) in new.iter_mut().zip(old.unwrap_or_default()) {
        if *new == Cell::Unchanged && *old != Cell::Null {
            new.clone_from(old);
        }
    }
}

/// Whether an update changes the key of the row's records.
pub(super) fn has_moved(table: &Table, relation: &Relation, old: &[Cell], new: &[Cell]) -> bool {
    let mut places = table.shape.key_columns().filter_map(|name| place(relation, name));
    places.any(|place| old.get(place) != new.get(place))
}

fn place(relation: &Relation, name: &str) -> Option<usize> {
    relation.columns.iter().position(|column| column.name == name)
}

/// The result for one row.
#[derive(Debug)]
enum Found {
    /// The values with their positions in the row. Columns that cannot be read are missing.
    Values(Vec<(usize, Cell)>),
    Gone,
}

impl Found {
    const NOTHING: Self = Self::Values(Vec::new());

    fn bytes(&self) -> usize {
        let Self::Values(values) = self else { return 0 };
        values.iter().map(|(_, cell)| if let Cell::Text(text) = cell { text.len() } else { 0 }).sum()
    }
}

/// The values that were read for updates in the current batch of the stream.
#[derive(Debug, Default)]
pub(super) struct Toasted {
    /// By the position of the update.
    found: BTreeMap<Lsn, Found>,
    bytes: usize,
    /// How many further rows the next request reads. It adapts to the size of the values.
    further: usize,
}

impl Toasted {
    pub(super) fn has(&self, lsn: Lsn) -> bool {
        self.found.contains_key(&lsn)
    }

    /// Moves the values of an update into its row, and returns their size. Sets `absence` if the row is gone.
    pub(super) fn fill(&mut self, lsn: Lsn, row: &mut [Cell], absence: &mut Absence) -> usize {
        let Some(found) = self.found.remove(&lsn) else { return 0 };
        let bytes = found.bytes();
        self.bytes = self.bytes.saturating_sub(bytes);
        match found {
            Found::Gone => *absence = Absence::Superseded,
            Found::Values(values) => {
                for (place, value) in values {
                    if let Some(cell) = row.get_mut(place) {
                        *cell = value;
                    }
                }
            }
        }
        bytes
    }

    /// Reads the values of an update, and of the table's next updates in `ahead`.
    pub(super) async fn read(
        &mut self,
        session: &mut Session,
        captured: &Captured,
        (lsn, row): (Lsn, &Tuple),
        commit: Commit,
        ahead: &[Item],
    ) -> Result<(), DataError> {
        let state = State::after(session, captured.relation.id, commit).await?;
        let mut updates = vec![(lsn, row.clone())];
        if !state.visible.has(commit) {
            // The rest of the transaction must not wait again.
            updates.extend(following(captured, ahead, |_| false, MAX_ROWS));
            self.found.extend(updates.into_iter().map(|(lsn, _)| (lsn, Found::NOTHING)));
            return Ok(());
        }
        updates.extend(following(captured, ahead, |commit| state.visible.has(commit), self.further));
        let mut sql = String::new();
        let mut wanted = Vec::new();
        for (lsn, row) in &updates {
            match state.select(captured, row, wanted.len()) {
                Some((select, places)) => {
                    sql.push_str(&select);
                    wanted.push((*lsn, places));
                }
                None => _ = self.found.insert(*lsn, Found::NOTHING),
            }
        }
        self.further = (self.further * 2 + 1).min(MAX_ROWS - 1);
        if wanted.is_empty() {
            return Ok(());
        }
        if state.may_await_connector {
            sql.insert_str(0, &format!("SET LOCAL lock_timeout = {};", PATIENCE_AS_STANDBY.as_millis()));
        }
        let results = match self.query(session, &sql, &wanted, &state).await {
            Ok(results) => results,
            Err(error)
                if error.is_retriable() && !(state.may_await_connector && error.message.ends_with(LOCK_TIMEOUT)) =>
            {
                return Err(error);
            }
            Err(error) => {
                tracing::warn!(table = %captured.table.id, %error, "cannot read TOASTed values");
                wanted.iter().map(|_| Found::NOTHING).collect()
            }
        };
        for ((lsn, _), found) in wanted.iter().zip(results) {
            self.bytes += found.bytes();
            if let Some(earlier) = self.found.insert(*lsn, found) {
                self.bytes = self.bytes.saturating_sub(earlier.bytes());
            }
        }
        Ok(())
    }

    /// Returns the results of the first statements, as many as fit into memory.
    async fn query(
        &mut self,
        session: &mut Session,
        sql: &str,
        wanted: &[(Lsn, Vec<usize>)],
        state: &State,
    ) -> Result<Vec<Found>, DataError> {
        let missing = |_| if state.hides_rows { Found::NOTHING } else { Found::Gone };
        let mut results: Vec<Found> = wanted.iter().map(missing).collect();
        let (mut rows, mut bytes, mut last) = (session.stream(sql).await?, self.bytes, None);
        while let Some(row) = rows.next().await? {
            let Some(number) = text(&row, 0).and_then(|number| number.parse::<usize>().ok()) else { continue };
            let (Some(result), Some((_, places))) = (results.get_mut(number), wanted.get(number)) else { continue };
            *result = match last.replace(number) == Some(number) {
                // The key is no longer unique.
                true => Found::NOTHING,
                false => Found::Values(places.iter().copied().zip(row.into_iter().skip(1).map(Cell::from)).collect()),
            };
            bytes += result.bytes();
            if bytes > MAX_BYTES && number > 0 {
                results.truncate(number);
                self.further = number / 2;
            }
        }
        Ok(results)
    }
}

/// The next updates of a table that lack values, up to a transaction that is not visible or a new definition.
fn following(
    captured: &Captured,
    ahead: &[Item],
    is_visible: impl Fn(Commit) -> bool,
    most: usize,
) -> Vec<(Lsn, Tuple)> {
    let (id, mut updates) = (captured.relation.id, Vec::new());
    for item in ahead.iter().take(MAX_AHEAD) {
        let Item::Change(lsn, bytes) = item else { continue };
        if updates.len() >= most {
            break;
        }
        // The ID of a table follows the type of its messages.
        if bytes.first() != Some(&b'B') && bytes.get(1..5) != Some(&id.to_be_bytes()[..]) {
            continue;
        }
        match Message::read(bytes.clone()) {
            Ok(Message::Begin { commit, xid, .. }) if !is_visible(Commit { xid, lsn: commit }) => break,
            Ok(Message::Relation(_)) | Err(_) => break,
            Ok(Message::Update(_, old, mut new)) => {
                copy_unchanged(&mut new, old.as_deref());
                if captured.table.unchanged(&new).next().is_some() {
                    updates.push((*lsn, new));
                }
            }
            Ok(_) => {}
        }
    }
    updates
}

/// The commits that queries see. The server streams a commit before that, and much earlier if the commit waits for a
/// synchronous standby.
#[derive(Debug)]
enum Visible {
    /// On a primary: the transactions before `end`, except those that are running.
    Snapshot { end: u32, running: Vec<u32> },
    /// On a standby, whose snapshots do not list the running transactions: the commits before this position.
    Replayed(Lsn),
}

impl Visible {
    /// Parses `xmin:xmax:xid,xid`. These IDs include an epoch, which those of the stream lack.
    fn snapshot(text: &str) -> Option<Self> {
        let xid = |text: &str| u32::try_from(text.parse::<u64>().ok()? & u64::from(u32::MAX)).ok();
        let mut parts = text.split(':').skip(1);
        let end = xid(parts.next()?)?;
        Some(Self::Snapshot { end, running: parts.next()?.split_terminator(',').map(xid).collect::<Option<_>>()? })
    }

    fn has(&self, commit: Commit) -> bool {
        match self {
            Self::Snapshot { end, running } => {
                commit.xid.wrapping_sub(*end).cast_signed() < 0 && !running.contains(&commit.xid)
            }
            Self::Replayed(lsn) => commit.lsn < *lsn,
        }
    }
}

/// The current state of the server and of a table.
#[derive(Debug)]
struct State {
    visible: Visible,
    /// Whether `synchronous_standby_names` can match this connector.
    may_await_connector: bool,
    /// The table in a `FROM` clause. `None` if it was dropped.
    from: Option<String>,
    /// Whether row security applies, so that a row may exist although a query does not return it.
    hides_rows: bool,
    /// The columns that the user may read, with the ID and the SQL name of their types.
    columns: BTreeMap<String, (u32, String)>,
}

impl State {
    /// Waits until a commit is visible. Returns earlier only if the commit may be waiting for this connector.
    async fn after(session: &mut Session, table: u32, commit: Commit) -> Result<Self, DataError> {
        let sql = format!(
            "SELECT CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_last_wal_replay_lsn() END, \
             pg_catalog.txid_current_snapshot(), \
             pg_catalog.current_setting('synchronous_standby_names') ~* '[*]|\\mottla\\M', \
             CASE relkind WHEN 'p' THEN '' ELSE 'ONLY ' END || c.oid::regclass, pg_catalog.row_security_active(c.oid), \
             attname, atttypid, pg_catalog.format_type(atttypid, -1) \
             FROM (SELECT) one_row LEFT JOIN pg_catalog.pg_class c ON c.oid = {table} \
             LEFT JOIN pg_catalog.pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped \
             AND pg_catalog.has_column_privilege(attrelid, attnum, 'SELECT')"
        );
        let (start, mut pause) = (Instant::now(), Duration::from_millis(1));
        loop {
            let state = Self::parse(&session.rows(&sql).await?);
            let state = state.ok_or_else(|| DataError::retriable("the server did not return its current snapshot"))?;
            let now = Instant::now();
            if state.visible.has(commit) || (state.may_await_connector && now >= start + PATIENCE_AS_STANDBY) {
                return Ok(state);
            }
            if now >= start + PATIENCE {
                return Err(DataError::retriable(format!(
                    "transaction {} is not yet visible to queries; check the server's synchronous standbys",
                    commit.xid
                )));
            }
            time::sleep(pause).await;
            pause = (pause * 2).min(MAX_PAUSE);
        }
    }

    fn parse(rows: &[Row]) -> Option<Self> {
        let first = rows.first()?;
        let column =
            |row: &Row| Some((text(row, 5)?.to_owned(), (text(row, 6)?.parse().ok()?, text(row, 7)?.to_owned())));
        Some(Self {
            visible: match text(first, 0) {
                Some(replayed) => Visible::Replayed(replayed.parse().ok()?),
                None => Visible::snapshot(text(first, 1)?)?,
            },
            may_await_connector: text(first, 0).is_none() && text(first, 2) == Some("t"),
            from: text(first, 3).map(str::to_owned),
            hides_rows: text(first, 4) != Some("f"),
            columns: rows.iter().filter_map(column).collect(),
        })
    }

    /// The statement that returns `number` and the values that a row lacks, and the positions of these values. `None`
    /// if none of them can be read.
    fn select(&self, captured: &Captured, row: &[Cell], number: usize) -> Option<(String, Vec<usize>)> {
        let Captured { relation, declaration, table, .. } = captured;
        // A value of another type would not have the form that the event's schema declares.
        let readable = |place: usize| {
            let column = relation.columns.get(place)?;
            let (_, type_name) = self.columns.get(&column.name).filter(|(id, _)| *id == column.type_id)?;
            Some((escape_identifier(&column.name), type_name))
        };
        let condition = |name: &String| {
            let place = place(relation, name)?;
            let ((column, type_name), Cell::Text(value)) = (readable(place)?, row.get(place)?) else { return None };
            Some(format!("{column} = {}::{type_name}", escape_literal(str::from_utf8(value).ok()?)))
        };
        let key = if relation.key.is_empty() { &declaration.key } else { &relation.key };
        let conditions: Vec<String> = key.iter().map(condition).collect::<Option<_>>()?;
        let (places, columns): (Vec<usize>, Vec<String>) =
            table.unchanged(row).filter_map(|place| Some((place, readable(place)?.0))).unzip();
        let from = self.from.as_ref().filter(|_| !conditions.is_empty() && !columns.is_empty())?;
        let (columns, conditions) = (columns.join(", "), conditions.join(" AND "));
        Some((format!("SELECT {number}, {columns} FROM {from} WHERE {conditions} LIMIT 2;"), places))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_commit_is_visible_once_it_has_ended_or_was_replayed() {
        let has = |visible: &Visible, xid| visible.has(Commit { xid, lsn: Lsn(100) });
        // The IDs wrap around between the start and the end of this snapshot.
        let wrapped = Visible::snapshot("4294967290:4294967302:4294967290,4294967300").unwrap();
        let xids = [4_294_967_289, 4_294_967_290, 3, 4, 5, 6, 7];
        assert_eq!(xids.map(|xid| has(&wrapped, xid)), [true, false, true, false, true, false, false]);
        assert!(has(&Visible::snapshot("8:8:").unwrap(), 7) && Visible::snapshot("8:x:").is_none());
        assert_eq!([100, 101].map(|lsn| has(&Visible::Replayed(Lsn(lsn)), 7)), [false, true]);
    }
}
