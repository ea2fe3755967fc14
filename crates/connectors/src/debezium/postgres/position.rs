//! [`Position`]: how far the log has been read, in the form that Debezium's connector stores.

use std::sync::Arc;

use ottla_connect_api::connector::SourceKey;
use ottla_schemas::json::Json;

use super::super::records;
use super::super::signals::Progress;
use super::super::transactions::Transaction;
use super::altered::Definitions;
use super::inventory::Inventory;
use super::lsn::Lsn;

/// The members of a stored offset.
const LSN: &str = "lsn";
const LSN_PROCESSED: &str = "lsn_proc";
const LSN_COMMIT: &str = "lsn_commit";
const EVENTS: &str = "lsn_events_processed";
const XID: &str = "txId";
const TIME: &str = "ts_usec";
const KIND: &str = "messageType";
const SNAPSHOT: &str = "snapshot";
const SNAPSHOT_LAST: &str = "last_snapshot_record";
const SNAPSHOT_COMPLETED: &str = "snapshot_completed";
/// Debezium does not write these members, and ignores them.
const LAST_COMMIT: &str = "last_commit";
const INVENTORY: &str = "captured_tables";
const DEFINITIONS: &str = "table_definitions";

/// Identifies the last transaction that the slot has delivered, so that a restored database can be detected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct LastCommit {
    /// The position of the commit record, or of the snapshot if no transaction has followed it.
    pub(super) lsn: Lsn,
    /// Microseconds since 1 January 2000. 0 for a snapshot.
    pub(super) time_us: i64,
    /// A hash of the settings that determine which transactions the slot delivers.
    pub(super) options: u32,
    /// The start time of the server, in microseconds since the Unix epoch.
    pub(super) started_us: i64,
}

impl LastCommit {
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(':');
        Some(Self {
            lsn: parts.next()?.parse().ok()?,
            time_us: parts.next()?.parse().ok()?,
            options: parts.next()?.parse().ok()?,
            started_us: parts.next()?.parse().ok()?,
        })
    }
}

/// What lies at a position.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Begin,
    Commit,
    Insert,
    Update,
    Delete,
    Truncate,
    Message,
}

impl Kind {
    const ALL: [(Self, &'static str); 7] = [
        (Self::Begin, "BEGIN"),
        (Self::Commit, "COMMIT"),
        (Self::Insert, "INSERT"),
        (Self::Update, "UPDATE"),
        (Self::Delete, "DELETE"),
        (Self::Truncate, "TRUNCATE"),
        (Self::Message, "MESSAGE"),
    ];

    fn name(self) -> &'static str {
        Self::ALL.iter().find(|(kind, _)| *kind == self).map_or("", |(_, name)| name)
    }

    /// Whether it changes rows.
    fn is_change(self) -> bool {
        matches!(self, Self::Insert | Self::Update | Self::Delete | Self::Truncate)
    }
}

/// Whether a position is one of a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Phase {
    #[default]
    Streaming,
    Snapshot,
    /// The last record of a snapshot.
    SnapshotEnd,
}

/// How far the log has been read, in the form that Debezium's connector stores.
#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct Position {
    /// The last message.
    pub(super) lsn: Lsn,
    /// The end of the last transaction that has been read whole.
    pub(super) commit: Option<Lsn>,
    /// A later position, before which no captured table has changed. The server may have forgotten the log up to here.
    pub(super) passed: Option<Lsn>,
    pub(super) xid: Option<u64>,
    /// Microseconds since the Unix epoch.
    pub(super) time_us: Option<i64>,
    pub(super) kind: Option<Kind>,
    /// Changes of rows at [`Self::lsn`], which one entry of the log can have several of.
    pub(super) events: u64,
    pub(super) phase: Phase,
    pub(super) transaction: Transaction,
    /// How far incremental snapshots are.
    pub(super) snapshots: Arc<Progress>,
    pub(super) last_commit: Option<LastCommit>,
    pub(super) inventory: Option<Arc<Inventory>>,
    pub(super) definitions: Option<Arc<Definitions>>,
}

impl Position {
    /// Passes a message that has the position of all of them.
    pub(super) fn advance(&mut self, kind: Kind, lsn: Lsn) {
        if kind.is_change() {
            self.events = if self.lsn == lsn && self.kind.is_some_and(Kind::is_change) { self.events + 1 } else { 1 };
        }
        (self.kind, self.lsn, self.phase) = (Some(kind), lsn, Phase::Streaming);
    }

    /// Passes the end of a transaction.
    pub(super) fn end(&mut self, lsn: Lsn) {
        self.advance(Kind::Commit, lsn);
        self.commit = Some(lsn);
        self.events = 0;
    }

    /// Passes the log up to a position outside of a transaction, as it has no further changes.
    pub(super) fn pass(&mut self, lsn: Lsn) {
        self.passed = self.passed.max(Some(lsn));
    }

    /// The position up to which the server may forget the log.
    pub(super) fn confirmable(&self) -> Option<Lsn> {
        // A snapshot has all that lies before it.
        let is_start = self.kind.is_none() && self.phase != Phase::Snapshot;
        self.commit.max(self.passed).or_else(|| is_start.then_some(self.lsn))
    }

    /// The position that a worker has stored. `None` if it has none, or one within a snapshot.
    pub(super) fn load(offset: &SourceKey) -> Option<Self> {
        let number = |name: &str| match offset.get(name) {
            Some(Json::Number(number)) => number.as_i64(),
            _ => None,
        };
        let lsn = |name| number(name).map(|lsn| Lsn(lsn.cast_unsigned()));
        let is_true = |name| offset.get(name) == Some(&Json::Bool(true));
        let is_snapshot = match offset.get(SNAPSHOT) {
            None | Some(Json::Null | Json::Bool(false)) => false,
            // Debezium reads changes beside an incremental snapshot.
            Some(snapshot) => !snapshot.as_str().is_some_and(|name| name.eq_ignore_ascii_case("INCREMENTAL")),
        };
        let phase = match (is_snapshot, is_true(SNAPSHOT_LAST) || is_true(SNAPSHOT_COMPLETED)) {
            (true, false) => return None,
            (true, true) => Phase::SnapshotEnd,
            (false, _) => Phase::Streaming,
        };
        let kind = offset.get(KIND).and_then(Json::as_str);
        Some(Self {
            lsn: lsn(LSN_PROCESSED).or_else(|| lsn(LSN))?,
            commit: lsn(LSN_COMMIT),
            passed: None,
            xid: number(XID).map(i64::cast_unsigned),
            time_us: number(TIME),
            kind: kind.and_then(|name| Kind::ALL.iter().find(|(_, known)| *known == name)).map(|(kind, _)| *kind),
            events: number(EVENTS).and_then(|events| u64::try_from(events).ok()).unwrap_or_default(),
            phase,
            transaction: Transaction::load(offset),
            snapshots: Arc::new(Progress::load(offset)),
            last_commit: offset.get(LAST_COMMIT).and_then(Json::as_str).and_then(LastCommit::parse),
            inventory: offset.get(INVENTORY).and_then(Json::as_str).and_then(Inventory::parse).map(Arc::new),
            definitions: offset.get(DEFINITIONS).and_then(Json::as_str).and_then(Definitions::parse).map(Arc::new),
        })
    }
}

impl records::Position for Position {
    fn store(&self) -> SourceKey {
        let number = |number: u64| Json::Number(number.into());
        let mut offset = SourceKey::new();
        let mut put = |name: &str, value: Json| drop(offset.insert(name.to_owned(), value));
        put(LSN, number(self.lsn.0));
        if let Some(time) = self.time_us {
            put(TIME, Json::Number(time.into()));
        }
        if let Some(xid) = self.xid {
            put(XID, number(xid));
        }
        if let Some(kind) = self.kind {
            put(KIND, Json::String(kind.name().to_owned()));
            put(LSN_PROCESSED, number(self.lsn.0));
        }
        if let Some(commit) = self.commit.max(self.passed) {
            put(LSN_COMMIT, number(commit.0));
        }
        if let Some(LastCommit { lsn, time_us, options, started_us }) = self.last_commit {
            put(LAST_COMMIT, Json::String(format!("{lsn}:{time_us}:{options}:{started_us}")));
        }
        if let Some(inventory) = self.inventory.as_ref().filter(|_| self.phase != Phase::Snapshot) {
            put(INVENTORY, Json::String(inventory.stored.clone()));
        }
        if let Some(definitions) = self.definitions.as_ref().filter(|_| self.phase != Phase::Snapshot) {
            put(DEFINITIONS, Json::String(definitions.stored.clone()));
        }
        if self.events > 0 {
            put(EVENTS, number(self.events));
        }
        if self.phase == Phase::Streaming {
            self.transaction.store(&mut offset);
        } else {
            let is_end = self.phase == Phase::SnapshotEnd;
            put(SNAPSHOT, Json::String("INITIAL".to_owned()));
            put(SNAPSHOT_LAST, Json::Bool(is_end));
            put(SNAPSHOT_COMPLETED, Json::Bool(is_end));
        }
        // An incremental snapshot can begin before the first change after the initial one.
        self.snapshots.store(&mut offset);
        offset
    }

    fn transaction(&mut self) -> &mut Transaction {
        &mut self.transaction
    }

    fn name(&self, id: &str) -> String {
        format!("{id}:{}", self.lsn.0)
    }

    fn time_ms(&self) -> i64 {
        self.time_us.unwrap_or_default().div_euclid(1_000)
    }
}

/// Changes that the server sends again after a start, as their transaction was not read whole.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Resume {
    /// The end of the last whole transaction, and whether a message of no transaction lies there.
    passed: Option<(Lsn, bool)>,
    /// The transaction that was read in part: its id, the last change and its number there.
    partial: Option<(u64, Lsn, u64)>,
    /// Changes at the position of the last one that have come again.
    seen: u64,
    is_skipping: bool,
}

impl Resume {
    pub(super) fn new(position: &Position) -> Self {
        let is_message = position.kind == Some(Kind::Message);
        let partial = position.xid.filter(|_| is_message || position.kind.is_some_and(Kind::is_change));
        Self {
            // Only a message of a transaction has an id.
            passed: position.commit.map(|commit| (commit, is_message && partial.is_none())),
            // An older connector has not counted: its last change comes again rather than be lost.
            partial: partial.map(|xid| (xid, position.lsn, position.events)),
            ..Self::default()
        }
    }

    /// A transaction begins, whose commit lies at a position. Returns whether it has been read whole before.
    pub(super) fn begin(&mut self, xid: u64, commit: Lsn) -> bool {
        self.is_skipping = self.partial.is_some_and(|(partial, ..)| partial == xid);
        self.seen = 0;
        self.passed.is_some_and(|(passed, _)| commit < passed)
    }

    /// Whether a change of the current transaction has been read before.
    pub(super) fn has_change(&mut self, lsn: Lsn) -> bool {
        let Some((_, last, count)) = self.partial.filter(|_| self.is_skipping) else { return false };
        if lsn == last {
            self.seen += 1;
        }
        let has = lsn < last || (lsn == last && self.seen <= count);
        if !has {
            self.partial = None;
        }
        has
    }

    /// Whether a message has been read before, one of the current transaction or of none.
    pub(super) fn has_message(&self, lsn: Lsn, is_transactional: bool) -> bool {
        if is_transactional {
            return self.is_skipping && self.partial.is_some_and(|(_, last, _)| lsn <= last);
        }
        self.passed.is_some_and(|(passed, is_message)| lsn < passed || (lsn == passed && is_message))
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::records::Position as _;
    use super::*;

    fn offset(text: &str) -> SourceKey {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn offsets_have_debeziums_form() {
        // Stored by Debezium 3.7.1 within a transaction, and at the end of a snapshot.
        let streaming = r#"{"lsn":26753968,"lsn_commit":26753616,"lsn_events_processed":1,"lsn_proc":26753968,"messageType":"INSERT","ts_usec":1766382000123456,"txId":742}"#;
        let end = r#"{"last_snapshot_record":true,"lsn":26753616,"snapshot":"INITIAL","snapshot_completed":true,"ts_usec":1766382000123456,"txId":741}"#;
        for text in [streaming, end] {
            let position = Position::load(&offset(text)).unwrap();
            assert_eq!(serde_json::to_string(&position.store()).unwrap(), text);
        }
        let end = Position::load(&offset(end)).unwrap();
        assert_eq!((end.phase, end.confirmable()), (Phase::SnapshotEnd, Some(Lsn(26_753_616))));
        let within = r#"{"snapshot":"INITIAL","last_snapshot_record":false,"snapshot_completed":false,"lsn":1}"#;
        assert_eq!(Position::load(&offset(within)), None, "a snapshot begins again");
        let beside = Position::load(&offset(r#"{"snapshot":"INCREMENTAL","lsn":1}"#)).unwrap();
        assert_eq!((beside.phase, beside.lsn), (Phase::Streaming, Lsn(1)));
        assert_eq!(Position::load(&offset("{}")), None);
        assert_eq!(Position::load(&offset(r#"{"lsn":"x"}"#)), None);
    }

    #[test]
    fn changes_that_were_read_do_not_come_again() {
        let mut position = Position { xid: Some(7), ..Position::default() };
        position.end(Lsn(100));
        for lsn in [110, 120, 120] {
            position.advance(Kind::Insert, Lsn(lsn));
        }
        assert_eq!(position.events, 2);
        let mut resume = Resume::new(&position);
        assert!(resume.begin(6, Lsn(90)), "a whole transaction was read");
        assert!(!resume.begin(8, Lsn(115)) && !resume.has_change(Lsn(105)), "a transaction between is new");
        assert!(!resume.begin(7, Lsn(130)));
        let has: Vec<bool> = [110, 120, 120, 120, 125].map(|lsn| resume.has_change(Lsn(lsn))).into();
        assert_eq!(has, [true, true, true, false, false]);
    }

    #[test]
    fn a_message_at_the_end_of_a_transaction_is_new() {
        let mut position = Position::default();
        position.end(Lsn(100));
        let has = |position: &Position, lsn| Resume::new(position).has_message(Lsn(lsn), false);
        assert!(!has(&position, 100));
        position.kind = Some(Kind::Message);
        assert!(has(&position, 100) && !has(&position, 101));
        position.xid = Some(7);
        assert!(!has(&position, 100), "the message was one of a transaction");
    }
}
