//! The watermarks of read-only incremental snapshots in MySQL and MariaDB.

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Error};

use super::gtids::Gtids;
use super::position::Position;
use super::server::Server;
use super::snapshot;
use super::tracker::Tracker;

/// The end of the binary log after the query of a chunk.
#[derive(Debug)]
pub(super) enum Watermark {
    Gtids(Gtids),
    /// For a connector whose offset dates from before the server had GTIDs.
    File(Position),
}

impl Watermark {
    pub(super) async fn high(connection: &mut Conn, server: &Server, tracker: &Tracker) -> Result<Self, Error> {
        Ok(match executed(connection, server).await? {
            Some(gtids) if tracker.gtids().is_some() => Self::Gtids(gtids),
            _ => Self::File(in_file(snapshot::log_status(connection, server).await?)),
        })
    }

    /// Whether a stream that is between two transactions has reached the watermark.
    pub(super) fn is_reached(&self, server: &Server, tracker: &Tracker) -> bool {
        match self {
            Self::Gtids(gtids) => tracker.gtids().is_some_and(|read| read.contains(gtids)),
            Self::File(end) => end.is_reached_by(&in_file(tracker.position()), server.is_mariadb),
        }
    }
}

/// Whether queries see the last transaction of the stream. Transactions become visible in the order of the log.
pub(super) async fn sees_stream(connection: &mut Conn, server: &Server, tracker: &Tracker) -> Result<bool, Error> {
    if server.is_mariadb {
        let streamed = match tracker.last_gtid {
            Some(_) => tracker.position(),
            // A stream that resumes by GTID has no file position before its first transaction.
            None => snapshot::log_status(connection, server).await?,
        };
        // MariaDB's GTID position includes transactions that still wait for a semi-synchronous replica.
        let visible = snapshot::visible_in_mariadb(connection).await?;
        return Ok(visible.is_none_or(|visible| in_file(streamed).is_reached_by(&visible, true)));
    }
    // An earlier connection has delivered the transactions of the offset.
    let Some(last) = tracker.last_gtid.clone().or(tracker.position().gtids) else { return Ok(true) };
    let sets = executed(connection, server).await?.zip(Gtids::parse(&last, false));
    Ok(sets.is_some_and(|(executed, last)| executed.contains(&last)))
}

async fn executed(connection: &mut Conn, server: &Server) -> Result<Option<Gtids>, Error> {
    let sql = if server.is_mariadb { "SELECT @@global.gtid_binlog_pos" } else { "SELECT @@global.gtid_executed" };
    let text: Option<Option<String>> = connection.query_first(sql).await?;
    Ok(text.flatten().and_then(|text| Gtids::parse(&text, server.is_mariadb)))
}

/// Keeps only the file and the offset in it, so that positions are compared by those.
fn in_file(position: Position) -> Position {
    Position { file: position.file, at: position.at, ..Position::default() }
}
