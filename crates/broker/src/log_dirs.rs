//! Watches the log directories: takes the partitions of a failed one offline, reports failed and cordoned ones to the
//! controller.
//!
//! ```text
//!   a write or sync fails ──> LogDir is offline ──> its partitions return KAFKA_STORAGE_ERROR
//!                                              └──> heartbeat now, with offline_log_dirs
//!   controller ──> elects other leaders
//! ```
//! The broker shuts down if it cannot report a failed directory within `log.dir.failure.timeout.ms`: the cluster would
//! still take it for the leader of lost partitions. A full device does not take a directory offline.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::path::PathBuf;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use ottla_env::{task, time, watch};
use ottla_metadata::config::dynamic::CORDONED_SINCE;
use ottla_metadata::image::MetadataImage;
use ottla_protocol::Uuid;
use ottla_storage::{LogDir, LogManager};
use parking_lot::Mutex;

use crate::broker_context::BrokerContext;
use crate::purgatory::Waiter;
use crate::replica::manager::ReplicaManager;

/// Pause before partitions are opened again that lacked space or file descriptors.
const RETRY: Duration = Duration::from_secs(1);

/// What the broker knows of its failed log directories.
#[derive(Debug, Default)]
pub struct LogDirWatch {
    /// Failed directories whose partitions are offline, with the time of the failure.
    failed: Mutex<Vec<(PathBuf, i64)>>,
    /// Ids of offline directories that a heartbeat has reported.
    reported: Mutex<BTreeSet<Uuid>>,
    /// Woken when the next heartbeat should be sent at once.
    pub(crate) heartbeat_due: Arc<Waiter>,
}

impl LogDirWatch {
    /// Resolves when the next heartbeat should be sent at once.
    pub(crate) async fn heartbeat_due(&self) {
        self.heartbeat_due.woken().await;
    }

    /// Whether the partitions of a failed directory are offline already.
    fn is_handled(&self, dir: &LogDir) -> bool {
        self.failed.lock().iter().any(|(path, _)| path == dir.path())
    }

    /// Records that the controller accepted a heartbeat with these offline directories.
    pub(crate) fn reported(&self, offline: &[Uuid]) {
        self.reported.lock().extend(offline);
    }
}

/// Ids of offline directories.
pub(crate) fn offline(logs: &LogManager) -> Vec<Uuid> {
    let dirs = logs.log_dirs().iter();
    dirs.filter(|dir| dir.offline_reason().is_some()).map(|dir| dir.directory_id()).filter(|id| !id.is_zero()).collect()
}

/// Ids of cordoned directories. None while the metadata.version does not support them.
pub(crate) fn cordoned(logs: &LogManager, image: &MetadataImage) -> Option<Vec<Uuid>> {
    if image.features.metadata_version() < CORDONED_SINCE {
        return None;
    }
    let dirs = logs.log_dirs().iter();
    Some(dirs.filter(|dir| dir.is_cordoned()).map(|dir| dir.directory_id()).filter(|id| !id.is_zero()).collect())
}

/// Watches the directories until `stopping`. Calls `came_online` after partitions came online late. Returns a reason if
/// the broker must shut down.
pub(crate) async fn run(
    context: &BrokerContext,
    replicas: &ReplicaManager,
    watch: &LogDirWatch,
    came_online: impl Fn(),
    mut stopping: watch::Receiver<bool>,
) -> Option<String> {
    tokio::select! {
        biased;
        _ = stopping.wait_for(|stop| *stop) => None,
        cause = take_offline(context, replicas, watch) => Some(cause),
        never = retry_partitions(context, replicas, came_online) => match never {},
    }
}

/// Handles failures of directories. Returns when the broker could not report one in time.
async fn take_offline(context: &BrokerContext, replicas: &ReplicaManager, watch: &LogDirWatch) -> String {
    let timeout_ms = context.config.log_dir_failure_timeout_ms;
    loop {
        handle_failures(replicas, watch);
        let overdue = async {
            let Some((path, since_ms)) = unreported(replicas.logs(), watch) else { return pending().await };
            time::sleep(left(timeout_ms, time::monotonic_ms() - since_ms)).await;
            path
        };
        tokio::select! {
            biased;
            () = another_failure(replicas.logs(), watch) => {}
            path = overdue => if unreported(replicas.logs(), watch).is_some_and(|(still, _)| still == path) {
                return format!(
                    "could not report the failure of log directory {} to the controller within log.dir.failure.timeout.ms ({timeout_ms} ms)",
                    path.display()
                );
            }
        }
    }
}

/// The rest of a timeout, which may be as large as `i64::MAX`.
fn left(timeout_ms: i64, passed_ms: i64) -> Duration {
    Duration::from_millis(timeout_ms.saturating_sub(passed_ms).max(0).unsigned_abs())
}

/// Resolves when a directory goes offline after [`handle_failures`].
async fn another_failure(logs: &LogManager, watch: &LogDirWatch) {
    poll_fn(|cx| {
        let mut dirs = logs.log_dirs().iter().filter(|dir| !watch.is_handled(dir));
        if dirs.any(|dir| dir.poll_offline(cx).is_ready()) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// Cordons the directories in `cordoned.log.dirs`, and uncordons the others.
pub(crate) fn cordon(context: &BrokerContext, logs: &LogManager, watch: &LogDirWatch, image: &MetadataImage) {
    let cordoned = if image.features.metadata_version() < CORDONED_SINCE {
        Vec::new()
    } else {
        context.dynamic_config.load().cordoned_log_dirs.clone()
    };
    for dir in logs.log_dirs() {
        let wanted = cordoned.iter().any(|path| dir.path() == std::path::Path::new(path));
        if wanted != dir.is_cordoned() {
            dir.set_cordoned(wanted);
            let dir = dir.path().display();
            if wanted {
                tracing::info!(%dir, "log directory cordoned: it accepts no new replicas");
            } else {
                tracing::info!(%dir, "log directory uncordoned: it accepts new replicas");
            }
            watch.heartbeat_due.wake();
        }
    }
}

/// Takes the partitions of newly failed directories offline.
fn handle_failures(replicas: &ReplicaManager, watch: &LogDirWatch) {
    let is_new = |dir: &&Arc<LogDir>| dir.offline_reason().is_some() && !watch.is_handled(dir);
    for dir in replicas.logs().log_dirs().iter().filter(is_new) {
        watch.failed.lock().push((dir.path().to_owned(), time::monotonic_ms()));
        // May block while another thread creates logs.
        task::blocking_here(|| {
            replicas.logs().forget_registration();
            replicas.directory_failed(dir);
        });
        watch.heartbeat_due.wake();
    }
}

/// Opens partitions again, once a second, that lacked space or file descriptors. Apache Kafka takes their directory
/// offline.
async fn retry_partitions(context: &BrokerContext, replicas: &ReplicaManager, came_online: impl Fn()) -> Infallible {
    loop {
        replicas.retry_needed().await;
        time::sleep(RETRY).await;
        if task::blocking_here(|| replicas.retry_offline(|| context.image())) {
            came_online();
        }
    }
}

/// The first failed directory that no heartbeat has reported, and the time of its failure.
fn unreported(logs: &LogManager, watch: &LogDirWatch) -> Option<(PathBuf, i64)> {
    let (failed, reported) = (watch.failed.lock(), watch.reported.lock());
    let mut unreported = failed.iter().filter(|(path, _)| {
        // A directory without an id at startup was never registered.
        let id = logs.log_dir(path).map_or(Uuid::ZERO, |dir| dir.directory_id());
        !id.is_zero() && !reported.contains(&id)
    });
    unreported.next().cloned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_ends_when_it_has_passed_and_the_longest_never() {
        let ms = Duration::from_millis;
        assert_eq!([left(30_000, 10_000), left(30_000, 30_000), left(30_000, 40_000)], [ms(20_000), ms(0), ms(0)]);
        assert_eq!(left(i64::MAX, 0), ms(i64::MAX.unsigned_abs()));
    }
}
