//! The names of a segment's files. Compaction writes them with the suffix `.cleaned`. A deleted segment keeps its
//! files as `.deleted` until no reader can use them. A segment always knows its current names, so a reader that holds
//! it can continue after it was replaced.

use std::path::PathBuf;
use std::sync::Arc;

use ottla_env::fs;

use super::{Segment, SegmentFiles};
use crate::error::StorageError;
use crate::file_names::{CLEANED, DELETED, INDEX, LOG, TIME_INDEX, TXN_INDEX, offset_file};
use crate::log_folder::{LogFolder, is_missing};
use crate::removal::Reason;

impl Segment {
    /// Creates an empty segment for compaction. Its files have the suffix `.cleaned`.
    pub(crate) fn create_cleaned(
        folder: Arc<LogFolder>,
        base_offset: i64,
        created_ms: i64,
        jitter_ms: i64,
    ) -> Result<Self, StorageError> {
        let segment = Self::new(folder, base_offset, base_offset, SegmentFiles::default(), created_ms, jitter_ms);
        segment.log_file.set_suffix(CLEANED);
        segment.offsets.file().set_name(offset_file(base_offset, INDEX) + CLEANED);
        segment.times.file().set_name(offset_file(base_offset, TIME_INDEX) + CLEANED);
        segment.aborted.file().set_name(offset_file(base_offset, TXN_INDEX) + CLEANED);
        segment.create_files().inspect_err(|_| segment.discard())?;
        Ok(segment)
    }

    /// Renames the `.log` file to another suffix.
    pub(crate) fn rename_log(&self, suffix: &str) -> Result<(), StorageError> {
        self.log_file.rename(suffix)?;
        Ok(())
    }

    /// Renames the existing index files to another suffix.
    pub(crate) fn rename_indexes(&self, suffix: &str) -> Result<(), StorageError> {
        let name = |kind| offset_file(self.base_offset, kind) + suffix;
        self.offsets.file().rename(name(INDEX))?;
        self.times.file().rename(name(TIME_INDEX))?;
        self.aborted.file().rename(name(TXN_INDEX))?;
        Ok(())
    }

    /// Renames the files to `.deleted`, to be removed at `due_ms`. Readers that hold the segment or its file can
    /// continue. `reason` must cover the records from `log_start_offset` on.
    pub(crate) fn delete(&self, reason: Reason, log_start_offset: i64, due_ms: i64) -> Result<(), StorageError> {
        reason.check(&self.log_path(), self.base_offset.max(log_start_offset)..self.offsets().end)?;
        let suffix = self.free_suffix()?;
        let name = |kind| offset_file(self.base_offset, kind) + &suffix;
        let renamed = [
            self.log_file.rename_deleted(&suffix)?,
            self.offsets.file().rename(name(INDEX))?,
            self.times.file().rename(name(TIME_INDEX))?,
            self.aborted.file().rename(name(TXN_INDEX))?,
        ];
        renamed.into_iter().flatten().for_each(|path| self.folder.dir.remove_later(path, false, due_ms));
        Ok(())
    }

    /// Whether no file of the segment was deleted.
    pub(crate) fn has_all_files(&self) -> bool {
        !is_missing(&self.log_path()) && !self.lacks_lookup_index() && !self.lacks_transaction_index()
    }

    /// The offsets at which the segment may have records.
    pub(crate) fn offsets(&self) -> std::ops::Range<i64> {
        let end = if self.size() == 0 { self.base_offset } else { self.next_offset().max(self.base_offset + 1) };
        self.base_offset..end
    }

    /// The suffix `.deleted`, with a number before it while a deleted segment with this base offset still exists.
    fn free_suffix(&self) -> Result<String, StorageError> {
        let taken = |suffix: &str| {
            let names = [LOG, INDEX, TIME_INDEX, TXN_INDEX].map(|kind| offset_file(self.base_offset, kind) + suffix);
            names.iter().try_fold(false, |is_taken, name| {
                Ok::<_, StorageError>(is_taken || fs::try_exists(self.folder.file(name))?)
            })
        };
        let numbered = |n: u64| if n == 0 { DELETED.to_owned() } else { format!(".{n}{DELETED}") };
        let mut number = 0;
        while taken(&numbered(number))? {
            number += 1;
        }
        Ok(numbered(number))
    }

    /// Removes the files of an abandoned compaction. The next start removes those that this call cannot.
    pub(crate) fn discard(&self) {
        self.close();
        for path in [self.log_path(), self.offsets.file().path(), self.times.file().path(), self.aborted.file().path()]
        {
            if !is_missing(&path)
                && let Err(error) = fs::remove_file(&path)
            {
                tracing::warn!(event = "file_removal_failed", path = %path.display(), %error,
                    "cannot remove a file of an abandoned compaction; retrying at the next startup");
            }
        }
    }

    /// Paths of the offset index, the time index and the transaction index. A segment without aborted transactions has
    /// no transaction index.
    pub(crate) fn index_paths(&self) -> (PathBuf, PathBuf, Option<PathBuf>) {
        let aborted = self.has_aborted().then(|| self.aborted.file().path());
        (self.offsets.file().path(), self.times.file().path(), aborted)
    }

    /// Last modification time of the `.log` file, in ms.
    pub(crate) fn modified_ms(&self) -> Result<i64, StorageError> {
        Ok(fs::modified_ms(self.log_path())?)
    }

    /// Sets the modification time of the `.log` file to that of the segments it replaces.
    pub(crate) fn set_modified_ms(&self, ms: i64) -> Result<(), StorageError> {
        Ok(fs::set_modified_ms(self.log_path(), ms)?)
    }

    /// Bytes of the offset index and of the time index.
    pub(crate) fn index_bytes(&self) -> (u64, u64) {
        let offsets = self.offsets.file().len() * crate::offset_index::ENTRY_BYTES as u64;
        (offsets, self.times.file().len() * crate::time_index::ENTRY_BYTES as u64)
    }
}
