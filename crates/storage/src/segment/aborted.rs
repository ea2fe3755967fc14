//! The aborted transactions whose ABORT marker is in this segment.

use ottla_env::fs;

use super::Segment;
use crate::access::Access;
use crate::error::StorageError;
use crate::transaction_index::{AbortedTransaction, decode, encode};

impl Segment {
    /// Adds an aborted transaction whose marker was just appended, and writes it to the file at once: if the recovery
    /// point is damaged, the next start does not scan the marker again. On a full disk the next flush writes it.
    pub(crate) fn add_aborted(&self, aborted: AbortedTransaction) -> Result<(), StorageError> {
        self.add_aborted_in_memory(aborted)?;
        match self.aborted.file().write_pending() {
            Err(error) if error.may_pass() => Ok(()),
            written => written,
        }
    }

    /// As [`Self::add_aborted`], but writes later, together with the others. A start that rebuilds an index may die,
    /// and must not leave a partial file that the next start would use.
    pub(crate) fn add_aborted_in_memory(&self, aborted: AbortedTransaction) -> Result<(), StorageError> {
        self.aborted.push(aborted)
    }

    /// Whether the segment holds the marker of any aborted transaction.
    pub(crate) fn has_aborted(&self) -> bool {
        !self.aborted.is_empty()
    }

    /// Adds the aborted transactions that overlap `from..to` to `found`. Returns whether no later segment can have
    /// more of them.
    pub(crate) fn aborted_within(
        &self,
        from: i64,
        to: i64,
        access: Access,
        found: &mut Vec<AbortedTransaction>,
    ) -> Result<bool, StorageError> {
        self.aborted.within(from, to, access, found)
    }

    /// Whether the entries of the transaction index are possible for this segment. Kafka: `sanityCheck`.
    pub(crate) fn has_sound_aborted(&self, next_base: Option<i64>) -> Result<bool, StorageError> {
        self.aborted.is_sound(self.base_offset, next_base.unwrap_or(i64::MAX))
    }

    /// The number and the checksum of the first entries of the transaction index: at most `limit`, and only those
    /// whose markers are below `end`.
    pub(crate) fn aborted_checksum(&self, limit: u64, end: i64) -> Result<(u64, u32), StorageError> {
        let mut entries = self.aborted.file().all()?;
        let below = entries.iter().zip(0..limit).take_while(|(entry, _)| decode(entry).last_offset < end).count();
        entries.truncate(below);
        Ok((below as u64, crc_fast::crc32_iscsi(entries.as_flattened())))
    }

    /// As [`Self::aborted_checksum`], for the entries as they were first read. It covers no further entries once those
    /// have changed on disk. The caller prevents truncations.
    pub(crate) fn known_aborted(&self, end: i64) -> Result<(u64, u32), StorageError> {
        let known = self.tail.lock().known_aborted;
        if known.0 == self.aborted.file().len() || known.0 > 0 && self.aborted_checksum(known.0, i64::MAX)? != known {
            return Ok(known);
        }
        let current = self.aborted_checksum(u64::MAX, end)?;
        self.tail.lock().known_aborted = current;
        Ok(current)
    }

    /// All entries of the transaction index; `None` if its file is lost.
    pub(crate) fn all_aborted(&self) -> Result<Option<Vec<AbortedTransaction>>, StorageError> {
        (!self.lacks_transaction_index()).then(|| self.aborted.all()).transpose()
    }

    /// Replaces the transaction index. The caller prevents appends and truncations.
    pub(crate) fn set_aborted(&self, aborted: &[AbortedTransaction]) -> Result<(), StorageError> {
        self.aborted.file().replace_by(&Vec::from_iter(aborted.iter().map(encode)))?;
        self.tail.lock().known_aborted = (0, 0);
        Ok(())
    }

    /// Removes the offset index of a missing segment with aborted transactions, so that Apache Kafka would reset its
    /// transaction index. Kafka's cleaner ends an aborted transaction only at its marker, and without one deletes the
    /// producer's later committed records.
    pub(crate) fn hide_lost_aborts_from_kafka(&self) -> Result<(), StorageError> {
        if !self.is_missing() || !self.has_aborted() {
            return Ok(());
        }
        self.offsets.file().forget();
        self.offsets.file().replace()
    }

    pub(crate) fn lacks_transaction_index(&self) -> bool {
        self.aborted.file().is_lost()
    }

    /// Makes reads of the transaction index fail until it is rebuilt.
    pub(crate) fn distrust_transaction_index(&self) {
        self.aborted.file().mark_lost();
    }

    /// Drops the aborted transactions in memory, so that they can be added again. The file stays until
    /// [`Self::replace_aborted`].
    pub(crate) fn forget_aborted(&self) {
        self.aborted.file().forget();
    }

    /// Replaces the file durably by the transactions that were added since [`Self::forget_aborted`].
    pub(crate) fn replace_aborted(&self) -> Result<(), StorageError> {
        self.aborted.file().replace()
    }

    /// Drops the aborted transactions whose markers are at or above `offset`, for recovery. Syncs at once, because a
    /// flush skips an empty index, and entries that a crash brought back would be used. Syncs even if nothing was
    /// dropped: an earlier process may have truncated the file and died before its sync.
    pub(super) fn cut_aborted(&self, offset: i64) -> Result<(), StorageError> {
        let file = self.aborted.file();
        if self.aborted.is_empty() && !fs::try_exists(file.path())? {
            return Ok(());
        }
        // A power failure may leave garbage in an entry, so keep only ascending ones.
        let mut from = self.base_offset;
        let is_kept = |aborted: &&AbortedTransaction| {
            let follows = (from..offset).contains(&aborted.last_offset);
            from = aborted.last_offset.saturating_add(1);
            follows
        };
        let keep = self.aborted.all()?.iter().take_while(is_kept).count();
        file.truncate(keep as u64)?;
        file.sync_written()
    }

    /// Writes the entries of the transaction index that are still in memory.
    pub(crate) fn write_aborted(&self) -> Result<(), StorageError> {
        self.aborted.file().write_pending()
    }

    /// Waits until the transaction index is on the device, if it has entries.
    pub(crate) fn sync_aborted(&self) -> Result<(), StorageError> {
        let is_done = self.aborted.is_empty();
        if is_done { Ok(()) } else { self.aborted.file().sync() }
    }
}
