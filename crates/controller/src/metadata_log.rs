//! The log of `__cluster_metadata-0`: an ordinary log of `storage` that only the Raft driver writes.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ottla_env::{fs, task, time};
use ottla_protocol::ids::Uuid;
use ottla_storage::{
    AppendError, AppendOrigin, CleanupPolicy, Log, LogConfig, LogDir, OpenOptions, ReadError, Reserve, StorageError,
};

use crate::error::ControllerError;
use crate::quorum_wire::METADATA_TOPIC;

/// Disk space that is reserved for the log, so that topics can still be deleted when partitions have filled the disk.
const RESERVE_BYTES: u64 = 4 << 20;

/// A call that the system refuses is repeated so often, with this pause: for five seconds.
const REPEATS: u32 = 500;
const PAUSE: Duration = Duration::from_millis(10);

/// Name of the log's folder in a log directory.
pub(crate) const METADATA_FOLDER: &str = "__cluster_metadata-0";
/// The file with the topic id.
const PARTITION_METADATA: &str = "partition.metadata";

/// The metadata log.
#[derive(Debug)]
pub(crate) struct MetadataLog(Arc<Log>);

impl MetadataLog {
    /// Path of the log in a log directory.
    pub(crate) fn folder(dir: &LogDir) -> PathBuf {
        dir.path().join(METADATA_FOLDER)
    }

    /// The checkpointed recovery point: every record below it was synced.
    pub(crate) fn recovery_point(dir: &LogDir) -> Result<Option<i64>, ControllerError> {
        Ok(dir.checkpointed_recovery_point(METADATA_TOPIC, 0)?)
    }

    /// Opens or creates the log. It has no retention: the Raft core deletes the records that a snapshot covers.
    pub(crate) fn open(
        dir: &Arc<LogDir>,
        segment_bytes: usize,
        segment_ms: i64,
        options: OpenOptions,
    ) -> Result<Self, ControllerError> {
        let config = LogConfig {
            cleanup_policy: CleanupPolicy { delete: false, compact: false },
            segment_bytes,
            segment_ms,
            reserve: Reserve::Always(RESERVE_BYTES),
            ..LogConfig::default()
        };
        let opened = Log::open(dir, METADATA_TOPIC, 0, Uuid::METADATA_TOPIC, Arc::new(config), options);
        opened.map(Self).map_err(|error| match error {
            StorageError::TopicIdMismatch { path, found, wanted } => ControllerError::PartitionMetadata {
                path: path.join(PARTITION_METADATA),
                reason: format!("it has the topic ID {found} instead of {wanted}"),
            },
            StorageError::Corrupt { path, reason } if path.ends_with(PARTITION_METADATA) => {
                ControllerError::PartitionMetadata { path, reason }
            }
            other => other.into(),
        })
    }

    /// Directory of the log.
    pub(crate) fn path(&self) -> PathBuf {
        self.0.path()
    }

    /// Runs a write so that the node notices if it hangs.
    fn write<T, E: Into<ControllerError>>(&self, call: impl FnMut() -> Result<T, E>) -> Result<T, ControllerError> {
        self.0.dir().writes.measure(|| patiently(call))
    }

    /// Appends a batch of this leader in `epoch`.
    pub(crate) fn append(&self, bytes: &mut [u8], epoch: i32) -> Result<(), ControllerError> {
        self.set_postponed(false);
        self.write(|| self.0.append_as_leader(bytes, epoch, AppendOrigin::RaftLeader, time::wall_clock_ms())).map(drop)
    }

    /// Appends a batch that was fetched from the leader.
    pub(crate) fn append_fetched(&self, bytes: &[u8]) -> Result<(), ControllerError> {
        self.set_postponed(false);
        self.write(|| self.0.append_as_follower(bytes)).map(drop)
    }

    /// Replaces a small file atomically, even on a full disk.
    pub(crate) fn write_file(&self, path: &Path, content: &[u8]) -> Result<(), ControllerError> {
        Ok(self.0.dir().writes.measure(|| self.write_with_reserve(|| fs::write_atomically(path, content)))?)
    }

    /// Runs a write to another file. On a full disk, repeats it with the reserved space of the log.
    pub(crate) fn write_with_reserve(&self, write: impl Fn() -> std::io::Result<()>) -> Result<(), StorageError> {
        self.0.write_with_reserve(|| Ok(write()?))
    }

    /// Makes the disk count as stalled while a snapshot waits for space, so that a broker with outdated metadata is
    /// fenced. That ends when the log advances. Returns the previous value.
    pub(crate) fn set_postponed(&self, is_postponed: bool) -> bool {
        self.0.dir().writes.set_postponed(is_postponed)
    }

    /// Truncates the log.
    pub(crate) fn truncate_to(&self, offset: i64) -> Result<(), ControllerError> {
        self.write(|| self.0.truncate_to(offset))
    }

    /// Deletes all records and continues at `offset`, the end of a snapshot.
    pub(crate) fn restart_at(&self, offset: i64) -> Result<(), ControllerError> {
        self.set_postponed(false);
        patiently(|| self.0.truncate_fully_and_start_at(offset))
    }

    /// Syncs the log.
    pub(crate) fn sync(&self) -> Result<(), ControllerError> {
        self.write(|| self.0.flush())
    }

    /// Checkpoints the recovery point. The next start refuses to truncate records below it.
    pub(crate) fn checkpoint_recovery_point(&self) -> Result<(), ControllerError> {
        self.write(|| self.0.checkpoint_recovery_point())
    }

    /// Reads complete batches, starting with the one that contains `from`. Returns at least one, unless the log ends
    /// there.
    pub(crate) fn read(&self, from: i64, max_bytes: u32) -> Result<Vec<u8>, ControllerError> {
        let info = patiently(|| self.0.read_verified(from, max_bytes, self.0.log_end_offset(), true))?;
        let io = |source| ControllerError::Io { path: self.path(), source };
        info.slice.map_or(Ok(Vec::new()), |slice| patiently(|| slice.read().map_err(io)))
    }

    /// Log start offset.
    pub(crate) fn start_offset(&self) -> i64 {
        self.0.log_start_offset()
    }

    /// Log end offset.
    pub(crate) fn end_offset(&self) -> i64 {
        self.0.log_end_offset()
    }

    /// Deletes the segments before `offset`, which a snapshot covers.
    pub(crate) fn delete_before(&self, offset: i64) -> Result<(), ControllerError> {
        self.0.set_high_watermark(offset);
        patiently(|| self.0.advance_log_start_offset(offset))?;
        patiently(|| self.0.delete_old_segments(time::wall_clock_ms()))?;
        // Those of the snapshot before are due by now.
        self.0.remove_deleted_files();
        Ok(())
    }

    /// Closes the log at a clean shutdown.
    pub(crate) fn close(&self) -> Result<(), ControllerError> {
        self.0.close()?;
        self.checkpoint_recovery_point()
    }
}

/// Repeats a call while the system refuses it. An error of the metadata log ends the node, and a log directory closes
/// the files of all its logs when the process has no file descriptor left. Other tasks of the thread, such as
/// heartbeats, continue while the call waits for the disk.
pub(crate) fn patiently<T, E: Into<ControllerError>>(
    mut call: impl FnMut() -> Result<T, E>,
) -> Result<T, ControllerError> {
    let backoff = |error: &ControllerError| is_refusal(error).then_some(PAUSE);
    let attempt = || fs::with_reserved_descriptors(|| call().map_err(Into::into), is_refusal);
    task::blocking_here(|| time::retry_blocking(REPEATS, attempt, backoff))
}

/// Whether the system lacks a file descriptor or memory for a moment.
fn is_refusal(error: &ControllerError) -> bool {
    match error {
        ControllerError::Io { source, .. } => fs::is_refusal(source),
        ControllerError::Storage(error)
        | ControllerError::Append(AppendError::Storage(error))
        | ControllerError::Read(ReadError::Storage(error)) => {
            matches!(error, StorageError::Open(source) | StorageError::Io(source) if fs::is_refusal(source))
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_call_is_repeated_and_a_failed_one_is_not() {
        const EIO: i32 = 5;
        const EMFILE: i32 = 24;
        let calls = |errno: i32| {
            let mut count = 0;
            let outcome = patiently(|| {
                count += 1;
                let error = StorageError::Open(std::io::Error::from_raw_os_error(errno));
                if count > 3 { Ok(()) } else { Err(AppendError::Storage(error)) }
            });
            (outcome.is_ok(), count)
        };
        assert_eq!([EMFILE, EIO].map(calls), [(true, 4), (false, 1)]);
    }
}
