//! Index by key of one log: finds the offsets of the records of a key. Apache Kafka has no such index, and ignores its
//! files. `docs/develop/design/key-index.md` has the reasons for its form.
//!
//! ```text
//!   log start                                                              high watermark       log end
//!   ├───────── file ─────────┼───── file ─────┼── file ──┼───────────── tail ─────┴──────────────┤
//!     run.rs: sorted by the hash of the key; neighbours are merged         tail.rs: in memory
//! ```
//! It stores offsets, not positions, so it stays correct after compaction, retention and moves of segments. Entries of
//! removed records stay for a while, and a reader finds no record at their offsets. Only a truncation removes entries.
//! Files can be missing: the result of a look-up has the offset from which on the index is complete, and the log builds
//! the missing files from its batches (`log/keys.rs`).

mod appended;
mod batch_keys;
mod building;
mod filter;
mod merge;
mod run;
mod sort;
mod tail;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_env::sync::Mutex;
use parking_lot::MutexGuard;

use crate::access::Access;
use crate::error::StorageError;
use crate::key_hash::KeyHash;
pub(crate) use appended::AppendedKeys;
use appended::Arrived;
pub(crate) use batch_keys::{each_key, first_damaged};
pub(crate) use building::Building;
use run::RunFile;
pub(crate) use run::{Facts, file_bytes, range_of};
use tail::Tail;

/// Whether a log has an index by key: `ottla.key.index`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum KeyIndexing {
    /// The log has an index if it is compacted, or after its first look-up.
    #[default]
    Auto,
    /// The log always has an index.
    Always,
    /// The log has no index.
    Never,
}

/// Result of a look-up in a log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyOffsets {
    /// Offsets where the key's records are, the newest first. Compaction may have removed such a record, its
    /// transaction may be aborted, and with a chance of 2^-40 it has another key.
    pub offsets: Vec<i64>,
    /// From this offset on, `offsets` has all records of the key.
    pub searched_from: i64,
}

/// A record in the index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Keyed {
    /// 40 bits of the hash of the key.
    hash: u64,
    offset: i64,
}

/// A file of the index, with the range of offsets that look-ups use.
#[derive(Debug, Clone)]
pub(crate) struct Run {
    file: Arc<RunFile>,
    pub(crate) from: i64,
    pub(crate) to: i64,
    /// Compaction has removed so many records that the file has to be built again.
    is_stale: bool,
}

impl Run {
    fn whole(file: Arc<RunFile>) -> Self {
        Self { from: file.facts.from, to: file.facts.to, file, is_stale: false }
    }

    /// The share of this range in a number of the whole file.
    fn share_of(&self, of_file: u64) -> u64 {
        let facts = &self.file.facts;
        let (part, whole) = (self.to - self.from, facts.to - facts.from);
        (u128::from(of_file) * u128::from(part.unsigned_abs()) / u128::from(whole.unsigned_abs().max(1))) as u64
    }

    fn entries(&self) -> u64 {
        self.share_of(self.file.facts.entries)
    }

    /// Bytes that the log had there when the file was built.
    pub(crate) fn log_bytes(&self) -> u64 {
        self.share_of(self.file.facts.log_bytes)
    }
}

#[derive(Debug)]
struct State {
    hash: KeyHash,
    secret: [u8; 16],
    tail: Tail,
    /// Ascending, without overlaps.
    runs: Arc<Vec<Run>>,
    /// Number of truncations. Entries that were read before a truncation are not added after it.
    truncations: u64,
}

impl State {
    /// Removes the files that `is_gone` selects, and makes other threads discard entries that they read before.
    fn forget(&mut self, is_gone: impl Fn(&Run) -> bool) {
        self.truncations += 1;
        let (gone, left): (Vec<_>, Vec<_>) = self.runs.iter().cloned().partition(is_gone);
        self.runs = Arc::new(left);
        gone.iter().for_each(|run| run.file.remove());
    }
}

/// The index by key of one log.
#[derive(Debug)]
pub(crate) struct KeyIndex {
    is_on: AtomicBool,
    /// Lets one thread build and merge files at a time. It is taken before `state`.
    building: Mutex<()>,
    state: Mutex<State>,
    /// Taken by appends, and within `state`.
    arrived: Mutex<Arrived>,
}

/// The end offset of the tail, with the data to append entries.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TailEnd {
    pub(crate) offset: i64,
    /// The buffer has records from this offset on. They move to the tail after the records before them.
    pub(crate) gap_end: i64,
    /// Number of records in the tail.
    pub(crate) len: usize,
    hash: KeyHash,
    truncations: u64,
}

impl TailEnd {
    /// The entry of a record.
    pub(crate) fn keyed(&self, key: &[u8], offset: i64) -> Keyed {
        Keyed { hash: hash_of(self.hash, key), offset }
    }
}

#[inline]
fn hash_of(hash: KeyHash, key: &[u8]) -> u64 {
    hash.quick(key) >> 24
}

impl KeyIndex {
    /// An index that is off.
    pub(crate) fn new() -> Self {
        let state = State {
            hash: KeyHash::new([0; 16]),
            secret: [0; 16],
            tail: Tail::new(0),
            runs: Arc::default(),
            truncations: 0,
        };
        let arrived = Mutex::new(Arrived::new(None));
        Self { is_on: AtomicBool::new(false), building: Mutex::default(), state: Mutex::new(state), arrived }
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Acquire)
    }

    /// Number of records in memory.
    pub(crate) fn tail_len(&self) -> usize {
        if self.is_on() { self.lock().0.tail.len() } else { 0 }
    }

    /// Waits until no other thread changes the files.
    pub(crate) fn building(&self) -> Building<'_> {
        Building { index: self, _one_at_a_time: self.building.lock() }
    }

    /// As [`Self::building`]; None while another thread changes the files.
    pub(crate) fn try_building(&self) -> Option<Building<'_>> {
        Some(Building { index: self, _one_at_a_time: self.building.try_lock()? })
    }

    /// The hash function for the keys of an append; None if the index is off.
    pub(crate) fn hash(&self) -> Option<KeyHash> {
        if self.is_on() { self.arrived.lock().hash() } else { None }
    }

    /// Adds the keys of an append, whose offsets count from `base_offset`. If the buffer is full, the index reads the
    /// records from the log later. The log's appender calls this.
    pub(crate) fn append(&self, keys: &AppendedKeys, base_offset: i64, range: Range<i64>) {
        if keys.is_wanted() {
            self.arrived.lock().add(keys, base_offset, range);
        }
    }

    /// Locks the state, and moves the buffer to the tail. If records are missing between both, also returns the start
    /// offset of the buffer.
    fn lock(&self) -> (MutexGuard<'_, State>, i64) {
        self.with_arrived(self.state.lock())
    }

    /// As [`Self::lock`]. `None` if another thread has the lock and `access` forbids to wait: the key indexer renames
    /// and removes files with it.
    fn lock_by(&self, access: Access) -> Option<(MutexGuard<'_, State>, i64)> {
        match access {
            Access::MayWait => Some(self.lock()),
            Access::Cached => Some(self.with_arrived(self.state.try_lock()?)),
        }
    }

    fn with_arrived<'a>(&self, mut state: MutexGuard<'a, State>) -> (MutexGuard<'a, State>, i64) {
        let mut arrived = self.arrived.lock();
        let begins_at = arrived.begins_at();
        if begins_at > state.tail.to() {
            return (state, begins_at);
        }
        let (records, to) = arrived.take();
        drop(arrived);
        state.tail.extend(records, to);
        (state, i64::MAX)
    }

    /// Whether the buffer is filling up, so that the next look-up has much to move to the tail.
    pub(crate) fn has_many_arrived(&self) -> bool {
        self.arrived.lock().is_large()
    }

    /// Moves the buffer to the tail, if it is filling up.
    pub(crate) fn take_arrived(&self) {
        if self.has_many_arrived() {
            drop(self.lock());
        }
    }

    /// End offset of the tail.
    pub(crate) fn tail_end(&self) -> TailEnd {
        let (state, gap_end) = self.lock();
        let State { tail, hash, truncations, .. } = &*state;
        TailEnd { offset: tail.to(), gap_end, len: tail.len(), hash: *hash, truncations: *truncations }
    }

    /// Adds the records from the tail's end to `to`, unless the tail has changed meanwhile.
    pub(crate) fn extend(&self, end: &TailEnd, records: Vec<Keyed>, to: i64) {
        let mut state = self.state.lock();
        if state.truncations == end.truncations && state.tail.to() == end.offset {
            state.tail.extend(records, to);
        }
    }

    /// Finds the newest records of a key in `range`, at most `most`. `None` while the tail ends before the range, and
    /// if `access` forbids a necessary read. A file that cannot be read limits the answer, and is no error.
    pub(crate) fn find(&self, key: &[u8], range: &Range<i64>, most: usize, access: Access) -> Option<KeyOffsets> {
        loop {
            let mut offsets = Vec::new();
            let (hash, secret, runs, tail_from) = {
                let (mut state, _) = self.lock_by(access)?;
                if state.tail.to() < range.end {
                    return None;
                }
                let hash = hash_of(state.hash, key);
                state.tail.find(hash, range, most, &mut offsets);
                (hash, state.secret, Arc::clone(&state.runs), state.tail.from())
            };
            let mut searched_from = tail_from.min(range.end);
            let mut unusable = None;
            for run in runs.iter().rev() {
                if run.from >= searched_from {
                    continue;
                }
                if run.to < searched_from || searched_from <= range.start || offsets.len() >= most {
                    break;
                }
                let part = run.from.max(range.start)..searched_from;
                let known = offsets.len();
                // Another replica has written the file.
                let other = run.file.facts.secret;
                let hash = if other == secret { hash } else { hash_of(KeyHash::new(other), key) };
                match run.file.find(hash, &part, most, access, &mut offsets) {
                    Ok(()) => searched_from = run.from,
                    // A look-up that may wait removes an unreadable file.
                    Err(_) if access == Access::Cached => return None,
                    // The system may have no descriptor left. The file stays, and the answer ends before it.
                    Err(error) if !is_unusable(&error) => {
                        offsets.truncate(known);
                        break;
                    }
                    Err(error) => {
                        unusable = Some((run, error));
                        break;
                    }
                }
            }
            if let Some((run, error)) = unusable {
                // A merge may have removed the file since the list was read. The next round reads the new list.
                self.discard(run, &error);
                continue;
            }
            if let Some(last) = offsets.last().filter(|_| offsets.len() >= most) {
                searched_from = *last;
            }
            return Some(KeyOffsets { searched_from: searched_from.max(range.start), offsets });
        }
    }

    /// Removes an unreadable file, unless the index no longer uses it. The log builds it again.
    fn discard(&self, unusable: &Run, error: &StorageError) {
        let mut state = self.state.lock();
        let is_it = |run: &Run| Arc::ptr_eq(&run.file, &unusable.file);
        if state.runs.iter().any(is_it) {
            let path = unusable.file.path();
            tracing::warn!(event = "key_index_rebuilt", path = %path.display(), %error,
                "cannot read a key index file; rebuilding it from the log");
            Arc::make_mut(&mut state.runs).retain(|run| !is_it(run));
            unusable.file.remove();
        }
    }

    /// Removes the records from `offset` on, which the log no longer has. Its appender calls this.
    pub(crate) fn truncate(&self, offset: i64) {
        if !self.is_on() {
            return;
        }
        let (mut state, _) = self.lock();
        self.arrived.lock().clear();
        if offset < state.tail.from() {
            state.tail = Tail::new(offset);
        } else {
            state.tail.truncate(offset);
        }
        state.forget(|run| run.to > offset);
    }

    /// Removes all records, because the log begins again at `offset`. Its appender calls this.
    pub(crate) fn restart_at(&self, offset: i64) {
        if self.is_on() {
            let mut state = self.state.lock();
            self.arrived.lock().clear();
            state.tail = Tail::new(offset);
            state.forget(|_| true);
        }
    }

    /// Closes the files that were not used since the last call.
    pub(crate) fn close_idle_files(&self) {
        if self.is_on() {
            let runs = Arc::clone(&self.state.lock().runs);
            runs.iter().for_each(|run| run.file.close_if_idle());
        }
    }

    /// The files with their ranges, ascending.
    pub(crate) fn runs(&self) -> Arc<Vec<Run>> {
        Arc::clone(&self.state.lock().runs)
    }
}

/// Whether a file that failed with this error has to be built again. Without a free descriptor or memory, it can be
/// read later.
fn is_unusable(error: &StorageError) -> bool {
    match error {
        StorageError::Open(error) | StorageError::Io(error) => !ottla_env::fs::is_refusal(error),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_thread_does_not_wait_for_the_key_indexer() {
        let index = KeyIndex::new();
        let look_up = || index.find(b"k", &(0..0), 1, Access::Cached);
        assert!(look_up().is_some());
        let renaming = index.state.lock();
        assert_eq!(look_up(), None);
        drop(renaming);
    }
}
