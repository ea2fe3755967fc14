//! The old log of a replica that is being rebuilt. It is a `-stray` directory with a file `.ottla-rebuild`, which
//! links it to its partition across restarts and holds its entries of the checkpoint files.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use ottla_env::fs;
use ottla_protocol::Uuid;

use crate::checked_text::{self, Words};
use crate::checkpoint::{PartitionKey, text_of};
use crate::error::{ReadError, StorageError};
use crate::file_names::{LOG, parse_offset_file};
use crate::log::{Log, OpenOptions};
use crate::log_dir::LogDir;
use crate::log_folder::{LogFolder, is_missing};
use crate::removal::Reason;

pub(super) const FILE_NAME: &str = ".ottla-rebuild";
/// An empty file that marks an old log whose first segments were deleted.
const PARTIAL_MARKER: &str = ".ottla-rebuild-partial";
/// An empty file that marks an old log with batches that its leader has skipped, and may have lost.
const SKIPPED_MARKER: &str = ".ottla-rebuild-skipped";
const VERSION: &str = "1";

#[derive(Debug)]
pub(super) struct OldLog {
    pub(super) dir: Arc<LogDir>,
    /// The name of the `-stray` directory.
    pub(super) name: String,
    pub(super) key: PartitionKey,
    pub(super) topic_id: Uuid,
    /// The leader epoch of the last record, and the log end offset.
    end: (i32, i64),
    /// The recovery point, log start offset, high watermark, cleaner checkpoint and tombstone offset.
    pub(super) checkpoints: [i64; 5],
    /// The first damaged offset; `None` if the log has only missed tombstones.
    pub(super) damaged_at: Option<i64>,
    reader: OnceLock<Arc<Log>>,
}

impl OldLog {
    /// Writes the file into a log that is about to be renamed to `name`.
    pub(super) fn prepare(log: &Log, name: &str) -> Result<Self, StorageError> {
        let ((epoch, end), cleaned_to) = (end_of(log), log.cleaned_to().unwrap_or(0));
        let (topic, partition, id, start) = (log.topic(), log.partition(), log.topic_id(), log.log_start_offset());
        let first = log.damaged().into_iter().find(|range| range.end_offset > start);
        let damaged_at = if log.is_damaged() { first.map_or(start, |range| range.first_offset.max(start)) } else { -1 };
        let offsets =
            [log.flushed_offset(), log.log_start_offset(), log.high_watermark(), cleaned_to, log.tombstones_removed()];
        let offsets = offsets.map(|offset| offset.to_string()).join(" ");
        let body = format!("{name} {topic} {partition} {id} {epoch} {end} {offsets} {damaged_at}\n");
        fs::write_atomically(log.path().join(FILE_NAME), checked_text::seal(VERSION, &body))?;
        Self::parse(log.dir(), &body)
            .ok_or_else(|| StorageError::Corrupt { path: log.path(), reason: "invalid topic name".to_owned() })
    }

    /// `None` for any other `-stray` directory.
    pub(super) fn read(dir: &Arc<LogDir>, name: &str) -> Option<Self> {
        let text = text_of(&dir.path().join(name).join(FILE_NAME)).ok()??.ok()?;
        // The file of an earlier rebuild can remain in a directory that is renamed for another reason.
        Self::parse(dir, checked_text::body(&text, &[VERSION]).ok()?).filter(|old| old.name == name)
    }

    fn parse(dir: &Arc<LogDir>, body: &str) -> Option<Self> {
        let mut w = Words(body.split_ascii_whitespace());
        Some(Self {
            dir: Arc::clone(dir),
            name: w.next()?,
            key: (w.next::<String>()?.into(), w.next()?),
            topic_id: w.next()?,
            end: (w.next()?, w.next()?),
            checkpoints: [w.next()?, w.next()?, w.next()?, w.next()?, w.next()?],
            damaged_at: Some(w.next()?).filter(|offset| *offset >= 0),
            reader: OnceLock::new(),
        })
    }

    pub(super) fn path(&self) -> PathBuf {
        self.dir.path().join(&self.name)
    }

    pub(super) fn open_options(&self) -> OpenOptions {
        let [recovery_point, log_start_offset, high_watermark, ..] = self.checkpoints;
        OpenOptions { recovery_point, log_start_offset, high_watermark, clean_shutdown: false, is_written: false }
    }

    /// Whether `copy` has reached the end of this log, or a later leader epoch.
    pub(super) fn is_superseded_by(&self, copy: &Log) -> bool {
        let (epoch, end) = end_of(copy);
        !copy.is_deleted() && (end >= self.end.1 || self.end.0 >= 0 && epoch > self.end.0)
    }

    pub(super) fn committed(&self) -> Range<i64> {
        let OpenOptions { log_start_offset, high_watermark, .. } = self.open_options();
        log_start_offset..high_watermark
    }

    /// Permission to delete the records that `copy` has.
    pub(super) fn copied_by(&self, copy: &Log) -> Reason {
        let [.., cleaned_to, _] = self.checkpoints;
        if self.has_skipped_batches() { Reason::EMPTY } else { Reason::rebuilt(copy, self.end.0, cleaned_to > 0) }
    }

    fn has_skipped_batches(&self) -> bool {
        !is_missing(&self.path().join(SKIPPED_MARKER))
    }

    /// Prevents the deletion of this log if it may have committed batches at offsets that `copy` is about to skip.
    pub(super) fn check_gap(&self, copy: &Log, gap: Range<i64>) -> Result<(), StorageError> {
        let (start, end) = (gap.start.max(self.committed().start), gap.end.min(self.committed().end));
        if start >= end || fs::try_exists(self.path().join(SKIPPED_MARKER))? {
            return Ok(());
        }
        match self.reader(copy)?.read_verified(start, 1, end, true) {
            Ok(read) if read.slice.is_none() => Ok(()),
            Err(ReadError::Storage(error)) if error.may_pass() => Err(error),
            Ok(_) | Err(_) => Ok(fs::write_atomically(self.path().join(SKIPPED_MARKER), "")?),
        }
    }

    /// Permission to delete the records of an incomplete copy. If the replica `is_elected`, no leader can supply the
    /// damaged records again.
    pub(super) fn redundant_in_copy(&self, is_elected: bool) -> Reason {
        if !is_missing(&self.path().join(PARTIAL_MARKER)) {
            return Reason::EMPTY;
        }
        Reason::in_old_log(0..self.damaged_at.filter(|_| is_elected).unwrap_or(self.end.1))
    }

    /// Deletes the closed segments that `reason` covers. The manifest stays, so that they count as damage if this log
    /// is restored.
    pub(super) fn delete_segments(&self, reason: Reason) -> Result<(), StorageError> {
        let (path, files) = (self.path(), fs::read_dir(self.path())?);
        let segments = files.iter().filter_map(|file| match parse_offset_file(&file.name) {
            Some((base_offset, LOG)) if file.len > 0 => Some((base_offset, &file.name)),
            _ => None,
        });
        let end = segments.clone().map(|(base, _)| base).filter(|base| reason.covers(&(0..*base))).max();
        for (_, name) in segments.filter(|(base, _)| Some(*base) < end) {
            fs::File::create_briefly(path.join(PARTIAL_MARKER))?.sync_all()?;
            fs::remove_file(path.join(name))?;
            tracing::info!(event = "old_segment_deleted", path = %path.join(name).display(),
                "deleted a segment that a rebuild has copied, because the disk is almost full");
        }
        self.reader.get().inspect(|log| log.close_files());
        Ok(())
    }

    /// The log, opened for reading.
    pub(super) fn reader(&self, copy: &Log) -> Result<&Arc<Log>, StorageError> {
        if let Some(log) = self.reader.get() {
            return Ok(log);
        }
        let (folder, (topic, partition)) = (LogFolder::new(Arc::clone(&self.dir), self.path()), &self.key);
        let log = Log::open_in(folder, topic, *partition, self.topic_id, copy.config(), self.open_options(), None)?;
        Ok(self.reader.get_or_init(|| log))
    }
}

/// Ends the link between a directory and a rebuild.
pub(super) fn unlink(folder: &Path) {
    // A file that remains is ignored, or leads to the same decision after a restart.
    for name in [FILE_NAME, PARTIAL_MARKER, SKIPPED_MARKER] {
        let _ = fs::remove_file(folder.join(name));
    }
}

fn end_of(log: &Log) -> (i32, i64) {
    let end = log.log_end_offset();
    (log.epoch_at(end - 1).unwrap_or(-1), end)
}
