//! Loads committed records into the [`MetadataLoader`], in a task of its own: publishers may create thousands of files,
//! and cold records come from the disk. The quorum waits for neither.
//!
//! ```text
//!   RaftDriver ──LoadTarget: high watermark, snapshot──> LoadTask ──> reads the log ──> MetadataLoader ──> publishers
//!   event loop <──────────── LoadProgress ───────────────────┘
//! ```

use std::path::PathBuf;
use std::sync::Arc;

use ottla_env::{task, watch};
use ottla_metadata::loader::LoadError;
use ottla_metadata::{CommittedBatch, MetadataLoader};
use tokio::sync::Mutex;

use crate::batches::decode_batches;
use crate::error::ControllerError;
use crate::metadata_log::MetadataLog;
use crate::meter::QuorumMeter;
use crate::raft::SnapshotId;
use crate::snapshot_file;
use crate::timeline::{self, Known};

/// Bytes of one read of the log.
const READ_BYTES: u32 = 1 << 20;

/// What the loader must reach.
#[derive(Debug, Clone, Copy, Default)]
struct Target {
    high_watermark: i64,
    /// The last snapshot that was fetched from the leader. It replaces the log before its end.
    snapshot: Option<SnapshotId>,
}

/// How far the loader is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LoadProgress {
    /// Every record below this offset is loaded and published.
    pub(crate) offset: i64,
    /// Bytes of the batches that were loaded since the start.
    pub(crate) bytes: u64,
}

/// Why the loader has ended.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum LoadFailure {
    /// A record cannot be replayed.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// Committed records or a snapshot cannot be read.
    #[error("committed metadata records cannot be read: {0}")]
    Read(String),
}

impl From<ControllerError> for LoadFailure {
    fn from(error: ControllerError) -> Self {
        Self::Read(error.to_string())
    }
}

/// Progress of the loader, or the error that ended it.
pub(crate) type Loaded = Result<LoadProgress, LoadFailure>;

/// Sets the target of the loading task. The task ends when this is dropped.
#[derive(Debug)]
pub(crate) struct LoadTarget(watch::Sender<Target>);

impl LoadTarget {
    /// Lets the task load all records below the high watermark.
    pub(crate) fn set_high_watermark(&self, offset: i64) {
        self.0.send_if_modified(|target| {
            let is_higher = offset > target.high_watermark;
            target.high_watermark = target.high_watermark.max(offset);
            is_higher
        });
    }

    /// Lets the task load a fetched snapshot. Call it before the log is emptied: a read that fails meanwhile is then
    /// expected.
    pub(crate) fn set_snapshot(&self, id: SnapshotId) {
        self.0.send_modify(|target| target.snapshot = Some(id));
    }
}

/// The loading task.
#[derive(Debug)]
pub(crate) struct LoadTask {
    loader: Arc<MetadataLoader>,
    log: Arc<MetadataLog>,
    target: watch::Receiver<Target>,
    progress: LoadProgress,
    loaded: watch::Sender<Loaded>,
    /// Held while metadata is published. Publishers may block for long: a task that waits here blocks no thread.
    pub(crate) publishing: Arc<Mutex<()>>,
    /// When this node applied the events of the timeline.
    pub(crate) known: Arc<Known>,
    meter: Arc<QuorumMeter>,
}

/// Creates the task, its target and its progress. The loader already has every record below `offset`.
pub(crate) fn load_task(
    loader: Arc<MetadataLoader>,
    log: Arc<MetadataLog>,
    offset: i64,
    meter: Arc<QuorumMeter>,
) -> (LoadTarget, LoadTask, watch::Receiver<Loaded>) {
    let progress = LoadProgress { offset, bytes: 0 };
    meter.on_applied(offset);
    let (sender, target) = watch::channel(Target::default());
    let (loaded, watched) = watch::channel(Ok(progress));
    let (publishing, known) = (Arc::default(), Arc::default());
    (LoadTarget(sender), LoadTask { loader, log, target, progress, loaded, publishing, known, meter }, watched)
}

impl LoadTask {
    /// Runs until the target is dropped, or until a record cannot be read or replayed.
    pub(crate) async fn run(mut self) {
        loop {
            // The sender is gone once the controller stops. Then the rest is left to the next start.
            if self.target.has_changed().is_err() {
                return;
            }
            let target = *self.target.borrow_and_update();
            match self.load_next(target).await {
                Ok(true) => {
                    self.meter.on_applied(self.progress.offset);
                    // The previous progress is not needed.
                    let _ = self.loaded.send_replace(Ok(self.progress));
                }
                Ok(false) => {
                    if self.target.changed().await.is_err() {
                        return;
                    }
                }
                Err(failure) => {
                    // A snapshot replaced the records while they were read.
                    if self.pending_snapshot(*self.target.borrow()).is_none() {
                        let _ = self.loaded.send_replace(Err(failure));
                        return;
                    }
                }
            }
        }
    }

    fn pending_snapshot(&self, target: Target) -> Option<SnapshotId> {
        target.snapshot.filter(|id| id.end_offset > self.progress.offset)
    }

    /// Loads a snapshot or the records of one read. Returns false if the target is reached.
    async fn load_next(&mut self, target: Target) -> Result<bool, LoadFailure> {
        if let Some(id) = self.pending_snapshot(target) {
            let dir: PathBuf = self.log.path();
            let read = task::blocking("metadata-snapshot", move || snapshot_file::read(&dir, id));
            let snapshot = read.await.map_err(ControllerError::from)?;
            let _publishing = self.publishing.lock().await;
            self.loader.load_snapshot(id.end_offset - 1, id.epoch, snapshot.records)?;
            self.progress.offset = id.end_offset;
            return Ok(true);
        }
        if self.progress.offset >= target.high_watermark {
            return Ok(false);
        }
        let (log, from, known) = (Arc::clone(&self.log), self.progress.offset, Arc::clone(&self.known));
        let read = move || committed_batches(&log, from, target.high_watermark, &known);
        let committed = task::blocking_first("metadata-read", read).await?;
        let _publishing = self.publishing.lock().await;
        self.meter.on_committed(&self.loader.current(), &committed.batches);
        self.loader.load_batches(committed.batches)?;
        self.known.add(&committed.events);
        self.progress.offset = committed.progress.offset;
        self.progress.bytes += committed.progress.bytes;
        Ok(true)
    }
}

/// Batches that were read from the log.
struct Committed {
    batches: Vec<CommittedBatch>,
    /// The loader's progress after these batches.
    progress: LoadProgress,
    /// Last offsets of the batches with new events of the timeline.
    events: Vec<i64>,
}

/// Reads committed batches from offset `from` on, at least one.
fn committed_batches(
    log: &MetadataLog,
    from: i64,
    high_watermark: i64,
    known: &Known,
) -> Result<Committed, ControllerError> {
    let bytes = log.read(from, READ_BYTES)?;
    let mut read = LoadProgress { offset: from, bytes: 0 };
    let (mut batches, mut events) = (Vec::new(), Vec::new());
    for batch in decode_batches(&bytes) {
        let batch = batch?;
        if batch.header.next_offset() > high_watermark {
            break;
        }
        read.offset = batch.header.next_offset();
        read.bytes += batch.header.size_bytes() as u64;
        if known.covers(batch.header.max_timestamp) && timeline::is_event(&batch) {
            events.push(batch.header.last_offset());
        }
        batches.push(CommittedBatch {
            last_offset: batch.header.last_offset(),
            epoch: batch.header.partition_leader_epoch,
            records: batch.records,
        });
    }
    if batches.is_empty() {
        return Err(ControllerError::Broken(format!(
            "committed records starting at offset {from} are missing from the log"
        )));
    }
    Ok(Committed { batches, progress: read, events })
}
