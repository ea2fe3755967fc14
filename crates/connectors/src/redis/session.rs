//! [`End`]: why a connection to a source has ended, and [`reconnect`]: the loop that opens the next one.

use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_env::backoff::Backoff;
use ottla_env::time;

use crate::capture_task::{Closed, Output};

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));

/// Why a connection to a source has ended.
#[derive(Debug)]
pub(super) enum End {
    /// The worker has stopped the task.
    Closed,
    Failed(DataError),
}

impl From<DataError> for End {
    fn from(error: DataError) -> Self {
        Self::Failed(error)
    }
}

impl From<Closed> for End {
    fn from(_: Closed) -> Self {
        Self::Closed
    }
}

/// A source that reads on one connection after another.
pub(super) trait Session {
    /// Reads on new connections until one fails, or the worker stops the task. Sets `has_read` when it makes progress.
    fn read(&mut self, has_read: &mut bool) -> impl Future<Output = Result<End, End>> + Send;

    fn output(&self) -> &Output;
}

/// Reads until the worker stops the task. The pause after a failure doubles until a read succeeds.
///
/// # Errors
/// After a permanent failure.
pub(super) async fn reconnect(mut session: impl Session) -> Result<(), DataError> {
    let mut pause = BACKOFF;
    loop {
        let mut has_read = false;
        let (Ok(end) | Err(end)) = session.read(&mut has_read).await;
        let error = match end {
            End::Closed => return Ok(()),
            End::Failed(error) if !error.is_retriable() => return Err(error),
            End::Failed(error) => error,
        };
        if has_read {
            pause = BACKOFF;
        }
        session.output().health.blocked(&error);
        tracing::warn!(%error, "retrying the read from Redis in {} ms", pause.delay().as_millis());
        tokio::select! {
            () = session.output().closed() => return Ok(()),
            () = time::sleep(pause.advance()) => {}
        }
    }
}
