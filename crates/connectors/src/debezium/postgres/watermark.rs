//! The watermarks of read-only incremental snapshots in PostgreSQL.

use std::collections::VecDeque;
use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_env::time;

use super::lsn::Lsn;
use super::session::{Session, text};
use crate::warnings;

/// The most transactions that [`Streamed`] remembers.
const MAX_STREAMED: usize = 100_000;
/// How often, and at which interval, [`await_visible`] checks a transaction.
const VISIBILITY_CHECKS: usize = 100;
const VISIBILITY_INTERVAL: Duration = Duration::from_millis(20);

/// The ids of the last transactions of the stream that are not known to be visible to queries.
#[derive(Debug, Default)]
pub(super) struct Streamed {
    xids: VecDeque<u64>,
    /// Whether IDs were dropped, so that any running transaction may have been streamed.
    has_overflowed: bool,
}

impl Streamed {
    /// Starts with all running transactions, because an earlier connection may have delivered any of them.
    pub(super) async fn at_start(session: &mut Session) -> Result<Self, DataError> {
        let xids = running(session).await?;
        if !xids.is_empty() {
            tracing::info!(?xids, "read-only incremental snapshots will wait until these transactions have ended");
        }
        Ok(Self { xids, has_overflowed: false })
    }

    pub(super) fn add(&mut self, xid: u64) {
        if self.xids.len() >= MAX_STREAMED {
            self.xids.pop_front();
            self.has_overflowed = true;
        }
        self.xids.push_back(xid);
    }

    /// Whether all are visible now.
    pub(super) async fn are_visible(&mut self, session: &mut Session) -> Result<bool, DataError> {
        if !self.xids.is_empty() {
            self.retain(running(session).await?);
        }
        Ok(self.xids.is_empty())
    }

    fn retain(&mut self, running: VecDeque<u64>) {
        if std::mem::take(&mut self.has_overflowed) {
            self.xids = running;
        } else {
            self.xids.retain(|xid| running.contains(xid));
        }
    }
}

/// The transactions that queries do not see yet. Each releases the lock on its own id after it has become visible.
/// Those of other databases are left out. Prepared ones count, because the stream may have delivered their commit.
async fn running(session: &mut Session) -> Result<VecDeque<u64>, DataError> {
    let sql = "SELECT transactionid FROM pg_catalog.pg_locks l WHERE locktype = 'transactionid' \
               AND NOT EXISTS (SELECT 1 FROM pg_catalog.pg_stat_activity a \
                               WHERE a.pid = l.pid AND a.datname <> current_database()) \
               AND NOT EXISTS (SELECT 1 FROM pg_catalog.pg_prepared_xacts p \
                               WHERE p.transaction = l.transactionid AND p.database <> current_database())";
    let rows = session.rows(sql).await?;
    Ok(rows.iter().filter_map(|row| text(row, 0)?.parse().ok()).collect())
}

/// Waits until queries see the DDL of a transaction. The server streams a commit shortly before it becomes visible.
pub(super) async fn await_visible(session: &mut Session, xid: u64) -> Result<(), DataError> {
    for _ in 0..VISIBILITY_CHECKS {
        if !running(session).await?.contains(&xid) {
            return Ok(());
        }
        time::sleep(VISIBILITY_INTERVAL).await;
    }
    // The commit may be waiting for this connector as a synchronous standby.
    tracing::warn!(xid, "reading table definitions before a streamed transaction has become visible");
    warnings::DEFINITION_UNKNOWN.report("");
    Ok(())
}

/// The end of the log that the server can stream now.
pub(super) async fn high(session: &mut Session) -> Result<Lsn, DataError> {
    let sql = "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END";
    let lsn = session.value(sql).await?.and_then(|lsn| lsn.parse().ok());
    lsn.ok_or_else(|| DataError::needs_operator("the server did not return its WAL position"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forgotten_transaction_is_not_assumed_to_be_visible() {
        let mut streamed = Streamed::default();
        (0..=MAX_STREAMED as u64).for_each(|xid| streamed.add(xid));
        streamed.retain([0].into());
        assert_eq!(streamed.xids, [0]);
        streamed.retain([7].into());
        assert!(streamed.xids.is_empty());
    }
}
