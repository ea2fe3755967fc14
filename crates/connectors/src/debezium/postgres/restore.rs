//! Detects a database that was restored, together with its slot, after the offset was stored.
//!
//! New writes reuse the positions that were already read. Once the WAL has passed the offset again, only the
//! transactions between the slot's position and the offset reveal the restore.

use ottla_connect_api::DataError;
use ottla_protocol::hex;
use postgres_protocol::escape::escape_literal;

use super::decode::Message;
use super::lsn::Lsn;
use super::moment::moment;
use super::position::{LastCommit, Position};
use super::session::{QueryError, Session, text};
use super::settings::Settings;
use super::slot::{self, Kept};
use super::watermark;
use crate::warnings;

/// A [`LastCommit`] that identifies the server and the settings, but no transaction yet.
pub(super) async fn origin(session: &mut Session, settings: &Settings) -> Result<LastCommit, DataError> {
    let started = session.value("SELECT pg_catalog.pg_postmaster_start_time()").await?;
    let started_us = started.and_then(|text| moment(&text, true)).unwrap_or_default();
    let mut options = settings.publication.clone();
    options.extend(settings.parameters.iter().flat_map(|(name, value)| [";", name, "=", value]));
    let options = murmur3::murmur3_32(&mut options.as_bytes(), 0).unwrap_or_default();
    Ok(LastCommit { options, started_us, ..LastCommit::default() })
}

/// Returns the evidence that the server's WAL is not the one from which a position was read.
pub(super) async fn evidence(
    session: &mut Session,
    settings: &Settings,
    position: &Position,
    kept: Option<Kept>,
) -> Result<Option<String>, DataError> {
    let (stored, end) = (position.confirmable().unwrap_or_default().max(position.lsn), watermark::high(session).await?);
    if stored > end {
        // A standby may not have replayed the position yet.
        let is_primary = session.value("SELECT pg_catalog.pg_is_in_recovery()").await?.as_deref() == Some("f");
        return Ok(is_primary.then(|| format!("its WAL ends at {end}, but changes up to {stored} were read")));
    }
    // Decoding is expensive, and a server that has kept running was not restored.
    let now = origin(session, settings).await?;
    let last = position.last_commit.filter(|last| last.options == now.options && last.started_us != now.started_us);
    let (Some(last), Some(Kept { confirmed, restart: Some(_) })) = (last, kept) else { return Ok(None) };
    let is_retained = last.time_us != 0 && confirmed <= last.lsn && last.lsn < end;
    let expected = Vec::from_iter(is_retained.then_some((last.lsn, last.time_us)));
    let until = if is_retained { stored.max(Lsn(last.lsn.0 + 1)) } else { stored };
    if confirmed >= until {
        return Ok(None);
    }
    match commits(session, settings, last.lsn, until).await {
        Ok(found) => {
            Ok((found != expected).then(|| format!("its transactions before {until} are not those that were read")))
        }
        // A retry would exceed a limit again.
        Err(QueryError { error, exceeds_limit: false, .. }) if error.is_retriable() => Err(error),
        Err(QueryError { error, .. }) => {
            tracing::warn!(%error, "cannot verify that the database was not restored since the stored offset");
            warnings::OFFSET_UNVERIFIED.report("");
            Ok(None)
        }
    }
}

/// The positions and times of the slot's first two commits in a range. The slot does not advance.
async fn commits(
    session: &mut Session,
    settings: &Settings,
    from: Lsn,
    until: Lsn,
) -> Result<Vec<(Lsn, i64)>, QueryError> {
    let options = slot::options(session, settings).await?;
    let options: Vec<String> =
        options.iter().flat_map(|(name, value)| [escape_literal(name), escape_literal(value)]).collect();
    // A Begin message starts with `B` and the position of the commit.
    let begin = |lsn: Lsn| format!("decode('42{:016x}', 'hex')", lsn.0);
    let sql = format!(
        "SET LOCAL statement_timeout = '5min'; \
         SELECT encode(data, 'hex') FROM pg_catalog.pg_logical_slot_peek_binary_changes({}, '{until}', NULL, {}) \
         WHERE data >= {} AND data < {} LIMIT 2",
        escape_literal(&settings.slot),
        options.join(", "),
        begin(from),
        begin(until)
    );
    let mut found = Vec::new();
    for row in session.part_classified(&sql).await? {
        let bytes = text(&row, 0).and_then(hex::decode).unwrap_or_default();
        if let Message::Begin { commit, time_us, .. } = Message::read(bytes.into())? {
            found.push((commit, time_us));
        }
    }
    Ok(found)
}
