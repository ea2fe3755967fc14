//! The work of the connectors: a snapshot if one is wanted, then the changes, again after a lost connection.

use std::sync::Arc;

use mysql_async::Error;
use ottla_connect_api::DataError;
use ottla_connect_api::connector::OffsetReader;

use super::super::inexact::missed_deletes;
use super::super::offsets::SNAPSHOT_LOSS;
use super::super::records::{Position as _, Records};
use super::super::retries::Retries;
use super::super::settings::SnapshotMode;
use super::super::signals::Channels;
use super::super::task::Output;
use super::changes::Changes;
use super::error::CaptureError;
use super::known::Known;
use super::place::Place;
use super::position::{Position, partition};
use super::server::Server;
use super::settings::Settings;
use super::tracker::Tracker;
use super::{cascades, restore, snapshot};
use crate::database::mysql::is_retriable;
use crate::warnings;

/// The server does not send the log: it has removed a part, or another replica has the same number.
const NOT_SENT: u16 = 1236;

/// How far the work is.
#[derive(Debug)]
struct Progress {
    position: Option<Position>,
    wants_snapshot: bool,
    known: Known,
    /// Signals that have arrived outlast a connection.
    channels: Option<Channels>,
}

/// Captures changes until the worker wants no more records, or an error that is not retriable.
pub(super) async fn run(settings: Settings, offsets: Arc<dyn OffsetReader>, output: Output) -> Result<(), DataError> {
    let stored = offsets.offset(&partition(&settings.common.names.prefix)).await?;
    let stored = stored.as_ref().map(Position::load).transpose()?;
    // A snapshot that was not complete begins again.
    let position = stored.clone().filter(|position| !position.is_snapshot);
    let wants_snapshot = settings.snapshot.wants_snapshot(position.is_none());
    let history = offsets.history(settings.history.clone()).await?;
    let mut known = Known::new(&settings.common.names.prefix, history);
    if settings.snapshot != SnapshotMode::InitialOnly {
        known.find_open_snapshot().await?;
    }
    match stored {
        Some(stored) if stored.is_snapshot => known.open_snapshot = Some(stored),
        Some(stored) if known.open_snapshot.is_some() => known.close_snapshot(&stored).await?,
        _ => {}
    }
    let mut progress = Progress { position, wants_snapshot, known, channels: None };
    let mut records = Records::new(&settings.common, Place::schema(settings.connector), output);
    let mut retries = Retries::default();
    loop {
        let before = progress.position.clone();
        let Err(error) = attempt(&settings, &mut records, &mut progress).await else { return Ok(()) };
        let Some(cause) = error.classify() else { return Ok(()) };
        let got_on = progress.position != before;
        if !retries.wait(cause, got_on, &settings.common, &records.output).await? {
            return Ok(());
        }
    }
}

async fn attempt(settings: &Settings, records: &mut Records, progress: &mut Progress) -> Result<(), CaptureError> {
    let starting = records.output.health.wait("the snapshot is slow, delayed, or waiting for a lock");
    let server = Server::new(settings).await?;
    if progress.wants_snapshot {
        let begun = snapshot::start(&server, settings).await?;
        if settings.snapshot != SnapshotMode::InitialOnly {
            match catch_up(&server, settings, records, progress, &begun.position).await {
                Err(CaptureError::Server(error)) if !is_retriable(&error) => missed_deletes(&error.to_string()),
                Err(CaptureError::Data(error)) if !records.output.needs_user() => missed_deletes(&error.message),

                outcome => outcome?,
            }
            progress.known.open_snapshot = Some(begun.position.clone());
        }
        progress.position = Some(snapshot::take(begun, &server, records, &mut progress.known, settings).await?);
        progress.wants_snapshot = false;
    }
    if settings.snapshot == SnapshotMode::InitialOnly {
        return Ok(());
    }
    let position = match progress.position.clone() {
        Some(position) => position,
        None => snapshot::end_of_log(&server).await?,
    };
    match restore::evidence(&server, &position).await {
        Ok(None) => {}
        Ok(Some(evidence)) => {
            let cause = format!("the server was restored or replaced: {evidence}. Empty the copies first");
            return Err(lost_position(cause, settings, &records.output, progress));
        }
        Err(error) => return Err(judged(error, settings, &records.output, progress)),
    }
    if let Err(error) = progress.known.recover(&server, &position).await {
        return Err(judged(error, settings, &records.output, progress));
    }
    cascades::check_tables(&server, settings).await?;
    let mut log = server.log(&position).await?;
    let mut tracker = Tracker::new(position, server.is_mariadb)?;
    let channels = progress.channels.get_or_insert_with(|| Channels::new(&settings.common.signals));
    drop(starting);
    let mut changes = Changes::new(settings, &server, records, &mut tracker, &mut progress.known, channels);
    let outcome = changes.follow(&mut log).await;
    if matches!(outcome, Err(CaptureError::Data(_))) {
        records.finish(&tracker.position()).await?;
    }
    // What the output has taken is on its way.
    progress.position = Some(tracker.position());
    outcome.map_err(|error| judged(error, settings, &records.output, progress))
}

/// Emits the deletes between an interrupted snapshot, which may have emitted their rows, and the next one.
async fn catch_up(
    server: &Server,
    settings: &Settings,
    records: &mut Records,
    progress: &mut Progress,
    until: &Position,
) -> Result<(), CaptureError> {
    let Some(from) = progress.known.open_snapshot.clone() else { return Ok(()) };
    let mut known = progress.known.rewound(server, &from).await?;
    let mut tracker = Tracker::new(from.clone(), server.is_mariadb)?;
    let channels = progress.channels.get_or_insert_with(|| Channels::new(&settings.common.signals));
    records.catch_up = Some(from.store());
    let outcome = Changes::new(settings, server, records, &mut tracker, &mut known, channels).catch_up(until).await;
    records.catch_up = None;
    outcome
}

/// Says what to do if the server does not send the log from the position on.
fn judged(error: CaptureError, settings: &Settings, output: &Output, progress: &mut Progress) -> CaptureError {
    let cause = match &error {
        CaptureError::Server(Error::Server(error)) if error.code == NOT_SENT => error.message.trim_end_matches('.'),
        _ => return error,
    };
    if cause.contains("server_id") || cause.contains("server_uuid") {
        return CaptureError::data(format!("{cause}. Set a different database.server.id"));
    }
    let cause = format!("the server cannot send the binary log from the stored offset: {cause}");
    lost_position(cause, settings, output, progress)
}

/// Schedules a snapshot if the configuration allows it, and otherwise fails the task.
fn lost_position(cause: String, settings: &Settings, output: &Output, progress: &mut Progress) -> CaptureError {
    if settings.snapshot != SnapshotMode::WhenNeeded {
        output.need_user();
        return CaptureError::data(format!(
            "{cause}. Set snapshot.mode=when_needed to read the tables again; {SNAPSHOT_LOSS}"
        ));
    }
    tracing::warn!("{cause}; taking a new snapshot; {SNAPSHOT_LOSS}");
    warnings::CHANGES_LOST.report("");
    progress.wants_snapshot = true;
    CaptureError::Server(std::io::Error::new(std::io::ErrorKind::NotFound, cause).into())
}

#[cfg(test)]
mod tests {
    use mysql_async::ServerError;
    use ottla_connect_api::config::Config;
    use ottla_connect_api::connector::{SourceKey, SourceTask as _};
    use ottla_env::task::Runtime;

    use super::super::super::task::CaptureTask;
    use super::*;

    /// The error, whether a snapshot follows, and whether a user has to help.
    fn outcome(mode: &str, message: &str) -> (String, bool, bool) {
        let config = Config::from([
            ("topic.prefix", "shop"),
            ("database.hostname", "db"),
            ("database.user", "debezium"),
            ("snapshot.mode", mode),
        ]);
        let settings = Settings::new(&config, "mysql").unwrap();
        let error = ServerError { code: NOT_SENT, message: message.to_owned(), state: "HY000".to_owned() };
        let mut task = CaptureTask::new(SourceKey::new(), 1, |output| {
            Box::pin(async move {
                let known = Known::new("shop", None);
                let mut progress = Progress { position: None, wants_snapshot: false, known, channels: None };
                let error = judged(CaptureError::Server(Error::Server(error)), &settings, &output, &mut progress);
                let cause = error.classify().unwrap();
                Err(DataError::new(format!("{}{cause}", if progress.wants_snapshot { "snapshot: " } else { "" })))
            })
        });
        let error = Runtime::new(1).unwrap().block_on(async { task.poll().await.unwrap_err().message });
        let wants_snapshot = error.starts_with("snapshot: ");
        (error, wants_snapshot, task.needs_user())
    }

    #[test]
    fn a_lost_log_needs_a_snapshot_or_a_user() {
        let lost = "Could not find first log file name in binary log index file";
        let (cause, wants_snapshot, needs_user) = outcome("initial", lost);
        assert!(
            cause.contains("snapshot.mode=when_needed") && cause.contains("are lost") && !wants_snapshot && needs_user,
            "{cause}"
        );
        let (cause, wants_snapshot, needs_user) = outcome("when_needed", lost);
        assert!(wants_snapshot && !needs_user, "{cause}");
        let other = "A replica with the same server_uuid/server_id as this replica has connected to the source";
        let (cause, wants_snapshot, needs_user) = outcome("when_needed", other);
        assert!(cause.contains("database.server.id") && !wants_snapshot && !needs_user, "{cause}");
    }
}
