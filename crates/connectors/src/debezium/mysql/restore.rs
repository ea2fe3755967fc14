//! Detects a server that was restored from a backup after the offset was stored.
//!
//! The server rejects a position that it does not have, but new writes reuse file names, positions and GTIDs.

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Error, Row};

use super::catalog::text;
use super::error::CaptureError;
use super::gtids::Gtids;
use super::position::Position;
use super::server::Server;
use crate::database::mysql::is_retriable;
use crate::warnings;

/// Returns the evidence that the server's log is not the one from which a position was read.
pub(super) async fn evidence(server: &Server, position: &Position) -> Result<Option<String>, CaptureError> {
    let found = server.first_file(position).await?;
    let stored = position.file_id.as_deref().filter(|stored| stored.name == position.file);
    if stored == Some(&found) {
        return Ok(None);
    }
    let parse = |text: &str| Gtids::parse(text, server.is_mariadb);
    let Some(gtids) = position.gtids.as_deref().filter(|_| server.has_gtids).and_then(parse) else {
        return Ok(stored.map(|_| format!("its file {} is not the one that was read", found.name)));
    };
    let mut connection = server.connect().await?;
    let is_newer = stored.is_some_and(|stored| {
        stored.server_id == found.server_id && (stored.created, &stored.name) < (found.created, &found.name)
    });
    // A newer file of the same server must follow all transactions that were read. Another server only has to
    // contain them, which MariaDB verifies itself.
    let present = match (is_newer, server.is_mariadb) {
        (true, true) => {
            let row: Option<Row> = connection.exec_first("SELECT BINLOG_GTID_POS(?, 4)", (&found.name,)).await?;
            row.and_then(|row| text(&row, 0))
        }
        (true, false) => {
            let sql = format!("SHOW BINLOG EVENTS IN '{}' LIMIT 1, 1", found.name.replace('\'', "''"));
            let previous = permitted(&mut connection, &sql).await?.and_then(|row| text(&row, 5));
            // The event omits the GTIDs that the server was provisioned with.
            let purged: Option<String> = connection.query_first("SELECT @@GLOBAL.gtid_purged").await?;
            previous.map(|previous| format!("{previous},{}", purged.unwrap_or_default()))
        }
        (false, false) => connection.query_first("SELECT @@GLOBAL.gtid_executed").await?,
        (false, true) => None,
    };
    let Some(present) = present.as_deref().and_then(parse) else { return Ok(None) };
    // A transaction that was read in part is not among the GTIDs, and cannot continue in another file.
    let is_interrupted = is_newer && position.event > 0;
    if !is_interrupted && !present.is_behind(&gtids) {
        return Ok(None);
    }
    if is_replicating(&mut connection).await? {
        tracing::warn!(stored = %gtids, %present, "assuming that this replica receives the transactions that were already read");
        warnings::OFFSET_UNVERIFIED.report("");
        return Ok(None);
    }
    // A secondary of a replication group, or a stopped replica, may still catch up.
    if !is_newer && permitted(&mut connection, "SELECT 1 FROM DUAL WHERE @@read_only").await?.is_some() {
        let cause = format!("the read-only server lags or was restored: it does not contain the GTIDs {gtids}");
        return Err(CaptureError::Server(std::io::Error::other(cause).into()));
    }
    Ok(Some(format!("it does not contain all transactions that were read (GTIDs {gtids})")))
}

async fn is_replicating(connection: &mut Conn) -> Result<bool, Error> {
    if let Some(row) = permitted(connection, "SHOW GLOBAL STATUS LIKE 'Slave_running'").await? {
        return Ok(text(&row, 1).as_deref() == Some("ON"));
    }
    // MySQL 8 has no such variable. The columns are Replica_IO_Running and Replica_SQL_Running.
    let status = permitted(connection, "SHOW REPLICA STATUS").await?;
    Ok(status.is_some_and(|row| [10, 11].into_iter().all(|place| text(&row, place).as_deref() == Some("Yes"))))
}

/// The first row of a query that the server's version or the user's privileges may not allow.
async fn permitted(connection: &mut Conn, sql: &str) -> Result<Option<Row>, Error> {
    match connection.query_first(sql).await {
        Err(error) if !is_retriable(&error) => Ok(None),
        row => row,
    }
}
