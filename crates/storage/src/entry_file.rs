//! A file of sorted entries of equal size, which all three indexes use.
//!
//! ```text
//!   on disk                                   pending (memory)
//!   ├─ entry ─┼─ entry ─┼─ ... ─┼─ entry ─┤   ├─ entry ─┼─ entry ─┤ <- push
//! ```
//! New entries stay in memory until [`PENDING_MAX`] of them are written at once, or a flush writes them. There is no
//! memory map. A search opens the file, reads a few entries and one page, and closes it. The page is kept for later
//! searches, for at most a minute.
//!
//! Searches for random entries find another page each time. After [`JUMPS`] of them the file stays open for the rest of
//! that minute ([`Directory`]), and a search reads one page.
//!
//! Entries are written through one descriptor and synced through another. The kernel forgets a failed write only with
//! the file's cached pages, so a sync also reads the new entries and compares their checksum.
//!
//! Kafka preallocates an index to `segment.index.bytes` and truncates it at the roll. Here the file grows. Kafka and
//! its DumpLogSegments accept that, because they use the file's length.

mod directory;
mod loss;
mod page;
#[cfg(test)]
pub(crate) mod tests;

use std::path::PathBuf;
use std::sync::Arc;

use ottla_env::fs::{self, File};
use ottla_env::sync::{Mutex, RwLock};

use crate::access::Access;
use crate::error::StorageError;
use crate::log_folder::LogFolder;
use directory::Directory;
pub(crate) use page::Border;
use page::Page;

/// Entries held in memory before they are written. For an offset index with the default interval this is 2 MiB of log.
const PENDING_MAX: usize = 512;
/// Size of the last read of a search.
const PAGE_BYTES: u64 = 4096;
/// Number of searches that find another page, after which the file stays open.
const JUMPS: u32 = 16;

/// A file of sorted entries of equal size.
#[derive(Debug)]
pub(crate) struct EntryFile<const N: usize> {
    folder: Arc<LogFolder>,
    /// The file's name. It is locked during a rename, and while the file is opened, so that no other file can take the
    /// name.
    name: RwLock<String>,
    tail: Mutex<Tail<N>>,
    /// Whether a sync has failed. Locked during a sync, so that a concurrent caller waits for its result.
    sync_failed: Mutex<bool>,
    /// Whether searches are correct without some entries, only slower.
    is_sparse: bool,
}

#[derive(Debug)]
struct Tail<const N: usize> {
    on_disk: u64,
    pending: Vec<[u8; N]>,
    /// Whether the file was changed since its last sync.
    unsynced: bool,
    /// The entries written since the last sync.
    written: Written,
    /// Whether the file's content is invalid. It stays until the pending entries replace it.
    forgotten: bool,
    /// Whether the file was deleted or truncated while in use; see [`loss`].
    is_lost: bool,
    /// The page that the last search read. A sequential reader searches it again, twice for each fetch.
    page: Option<Page<N>>,
    /// Number of searches that found another page, since the page was dropped.
    jumps: u32,
    /// The open file, after many such searches.
    directory: Option<Arc<Directory<N>>>,
    /// The last entry on disk, once it was read. A time index compares each new entry with it, and opening the file
    /// for that cost a tenth of an append of 16 KB.
    last: Option<[u8; N]>,
    /// Number of truncations of the file.
    cuts: u64,
}

/// The last bytes of the file, which no sync has covered.
#[derive(Debug, Default)]
struct Written {
    bytes: usize,
    /// State of their CRC-32C.
    crc: u64,
}

impl Written {
    fn add(&mut self, bytes: &[u8]) {
        let mut digest = crc_fast::Digest::new_with_init_state(crc_fast::CrcAlgorithm::Crc32Iscsi, self.crc);
        digest.update(bytes);
        (self.bytes, self.crc) = (self.bytes + bytes.len(), digest.get_state());
    }

    /// Whether the file has these bytes before `end`.
    fn is_before(&self, end: u64, file: &File) -> std::io::Result<bool> {
        let mut bytes = vec![0; self.bytes];
        let len = file.read_full_at(&mut bytes, end - self.bytes as u64)?;
        let mut found = Self::default();
        found.add(&bytes);
        Ok(len == self.bytes && found.crc == self.crc)
    }
}

impl<const N: usize> Tail<N> {
    /// Drops what is known of the entries on disk, before the file is truncated or replaced.
    fn cut(&mut self) {
        self.cuts += 1;
        self.forget_page();
        (self.last, self.written) = (None, Written::default());
    }

    fn forget_page(&mut self) {
        (self.page, self.jumps, self.directory) = (None, 0, None);
    }
}

impl<const N: usize> EntryFile<N> {
    /// Opens the file `name`, which has `entries` entries on disk. It may be missing if there are none.
    pub(crate) fn new(folder: Arc<LogFolder>, name: String, entries: u64) -> Self {
        Self {
            folder,
            name: RwLock::new(name),
            sync_failed: Mutex::new(false),
            is_sparse: false,
            tail: Mutex::new(Tail {
                on_disk: entries,
                pending: Vec::new(),
                unsynced: false,
                written: Written::default(),
                forgotten: false,
                is_lost: false,
                page: None,
                jumps: 0,
                directory: None,
                last: None,
                cuts: 0,
            }),
        }
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.folder.file(&self.name.read())
    }

    /// Sets the name before the file exists.
    pub(crate) fn set_name(&self, name: String) {
        *self.name.write() = name;
    }

    /// Renames the file. Returns its new path; None if the file does not exist.
    pub(crate) fn rename(&self, to: String) -> Result<Option<PathBuf>, StorageError> {
        let mut name = self.name.write();
        let (from, path) = (self.folder.file(&name), self.folder.file(&to));
        let exists = fs::try_exists(&from)?;
        if exists {
            fs::rename(from, &path)?;
        }
        *name = to;
        Ok(exists.then_some(path))
    }

    fn open(&self) -> Result<File, StorageError> {
        let name = self.name.read();
        File::open(self.folder.file(&name)).map_err(StorageError::Open)
    }

    /// Opens the file for one change, or creates it.
    fn create(&self) -> Result<File, StorageError> {
        let name = self.name.read();
        File::create_briefly(self.folder.file(&name)).map_err(StorageError::Open)
    }

    /// Number of entries, including pending ones.
    pub(crate) fn len(&self) -> u64 {
        let tail = self.tail.lock();
        tail.on_disk + tail.pending.len() as u64
    }

    /// Appends an entry. The caller keeps the order.
    pub(crate) fn push(&self, entry: [u8; N]) -> Result<(), StorageError> {
        let mut tail = self.tail.lock();
        tail.pending.push(entry);
        if tail.pending.len() >= PENDING_MAX && !tail.is_lost { self.write_out(&mut tail) } else { Ok(()) }
    }

    fn write_out(&self, tail: &mut Tail<N>) -> Result<(), StorageError> {
        if tail.pending.is_empty() || tail.forgotten {
            return Ok(());
        }
        let Some(file) = self.open_for_change(tail)? else { return Ok(()) };
        tail.unsynced = true;
        file.write_all_at(tail.pending.as_flattened(), tail.on_disk * N as u64)?;
        tail.written.add(tail.pending.as_flattened());
        tail.on_disk += tail.pending.len() as u64;
        tail.last = tail.pending.last().copied();
        tail.pending.clear();
        Ok(())
    }

    /// Whether entries are pending, or were written and not synced.
    pub(crate) fn is_unsynced(&self) -> bool {
        let tail = self.tail.lock();
        tail.unsynced || !tail.pending.is_empty()
    }

    /// Writes the pending entries.
    pub(crate) fn write_pending(&self) -> Result<(), StorageError> {
        self.write_out(&mut self.tail.lock())
    }

    /// Writes the pending entries, and waits until all changes of this process are on the device.
    pub(crate) fn sync(&self) -> Result<(), StorageError> {
        self.write_pending()?;
        self.sync_written()
    }

    /// Waits until the changes that this process wrote are on the device. Pending entries stay in memory, so this
    /// needs no disk space.
    pub(crate) fn sync_written(&self) -> Result<(), StorageError> {
        let mut failed = self.sync_failed.lock();
        if !self.tail.lock().unsynced {
            return Ok(());
        }
        // Open it first: after a lack of descriptors, the next attempt must still check the written entries.
        let mut tail = self.tail.lock();
        let Some(file) = self.open_for_change(&mut tail)? else { return Ok(()) };
        tail.unsynced = false;
        let (written, end, cuts) = (std::mem::take(&mut tail.written), tail.on_disk * N as u64, tail.cuts);
        drop(tail);
        let synced = file.sync_data().and_then(|()| written.is_before(end, &file));
        *failed |= !synced.as_ref().is_ok_and(|is_intact| *is_intact || self.tail.lock().cuts != cuts);
        if *failed {
            self.tail.lock().unsynced = true;
            synced?;
            return Err(std::io::Error::other(format!("{} was not written to disk", file.path().display())).into());
        }
        Ok(())
    }

    /// Keeps the first `entries` entries.
    pub(crate) fn truncate(&self, entries: u64) -> Result<(), StorageError> {
        let mut tail = self.tail.lock();
        // Mark it even if nothing is dropped: recovery truncates before a scan, and an earlier process may have left
        // unsynced changes.
        tail.unsynced = true;
        if entries >= tail.on_disk {
            let keep = usize::try_from(entries - tail.on_disk).unwrap_or(usize::MAX);
            tail.pending.truncate(keep);
            return Ok(());
        }
        tail.pending.clear();
        tail.cut();
        tail.on_disk = entries;
        let Some(file) = self.open_for_change(&mut tail)? else { return Ok(()) };
        Ok(file.set_len(entries * N as u64)?)
    }

    /// The last entry.
    pub(crate) fn last(&self) -> Result<Option<[u8; N]>, StorageError> {
        self.despite_loss(|| self.read_last())
    }

    fn read_last(&self) -> Result<Option<[u8; N]>, StorageError> {
        let (on_disk, cuts) = {
            let tail = self.tail.lock();
            if let Some(entry) = tail.pending.last().or(tail.last.as_ref()) {
                return Ok(Some(*entry));
            }
            (tail.on_disk, tail.cuts)
        };
        let Some(index) = on_disk.checked_sub(1) else { return Ok(None) };
        let mut entry = [0; N];
        self.open()?.read_exact_at(&mut entry, index * N as u64)?;
        let mut tail = self.tail.lock();
        if (tail.on_disk, tail.cuts) == (on_disk, cuts) {
            tail.last = Some(entry);
        }
        Ok(Some(entry))
    }

    /// All entries. Only for small files.
    pub(crate) fn all(&self) -> Result<Vec<[u8; N]>, StorageError> {
        self.despite_loss(|| self.read_all())
    }

    fn read_all(&self) -> Result<Vec<[u8; N]>, StorageError> {
        let tail = self.tail.lock();
        let mut bytes = Vec::new();
        if tail.on_disk > 0 {
            let name = self.name.read();
            bytes = fs::read(self.folder.file(&name))?;
        }
        let (entries, _) = bytes.as_chunks::<N>();
        let on_disk = usize::try_from(tail.on_disk).unwrap_or(usize::MAX);
        Ok(entries.iter().take(on_disk).chain(&tail.pending).copied().collect())
    }

    /// Up to one page of entries from `first` on; none after the last.
    pub(crate) fn page(&self, first: u64, access: Access) -> Result<Vec<[u8; N]>, StorageError> {
        let tail = self.tail.lock();
        self.check_not_lost(&tail)?;
        let in_memory = |from: u64| {
            let from = usize::try_from(from - tail.on_disk).unwrap_or(usize::MAX);
            tail.pending.get(from..).unwrap_or_default().to_vec()
        };
        if first >= tail.on_disk {
            return Ok(in_memory(first));
        }
        let count = (tail.on_disk - first).min(PAGE_BYTES / N as u64);
        let mut entries = vec![[0; N]; usize::try_from(count).unwrap_or(0)];
        let path = self.path();
        let file = File::open(&path).map_err(StorageError::Open)?;
        access.read(&file, entries.as_flattened_mut(), first * N as u64)?;
        Ok(entries)
    }

    /// Drops all entries in memory. The file stays until [`Self::replace`].
    pub(crate) fn forget(&self) {
        let mut tail = self.tail.lock();
        tail.pending.clear();
        tail.cut();
        (tail.on_disk, tail.forgotten) = (0, true);
    }

    /// Replaces the file atomically by the entries added since [`Self::forget`], or removes it if there are none. If a
    /// power failure brings the old file back, the next start finds it invalid again.
    pub(crate) fn replace(&self) -> Result<(), StorageError> {
        let mut tail = self.tail.lock();
        if !tail.forgotten {
            return Ok(());
        }
        let path = self.path();
        if !tail.pending.is_empty() {
            let entries = tail.pending.clone();
            self.write_whole(&mut tail, &entries)?;
        } else if fs::try_exists(&path)? {
            fs::remove_file(&path)?;
        }
        (tail.forgotten, tail.unsynced) = (false, false);
        Ok(())
    }

    /// Replaces the file atomically, and all entries with it. The next sync of the directory makes that durable.
    pub(crate) fn replace_by(&self, entries: &[[u8; N]]) -> Result<(), StorageError> {
        self.write_whole(&mut self.tail.lock(), entries)
    }

    fn write_whole(&self, tail: &mut Tail<N>, entries: &[[u8; N]]) -> Result<(), StorageError> {
        let path = self.path();
        let temporary = path.with_added_extension("tmp");
        let file = File::create_briefly(&temporary)?;
        file.set_len(0)?;
        file.write_all_at(entries.as_flattened(), 0)?;
        file.sync_data()?;
        fs::rename(temporary, &path)?;
        tail.cut();
        (tail.on_disk, tail.last, tail.pending) = (entries.len() as u64, entries.last().copied(), Vec::new());
        (tail.is_lost, tail.unsynced) = (false, false);
        Ok(())
    }

    /// Searches for the end of the prefix that satisfies `before`. Returns the prefix's length and its last entry.
    pub(crate) fn search(
        &self,
        access: Access,
        before: impl Fn(&[u8; N]) -> bool,
    ) -> Result<(u64, Option<[u8; N]>), StorageError> {
        let Border { len, last, .. } = self.border(access, before)?;
        Ok((len, last))
    }

    /// Searches for the end of the prefix that satisfies `before`.
    pub(crate) fn border(&self, access: Access, before: impl Fn(&[u8; N]) -> bool) -> Result<Border<N>, StorageError> {
        self.despite_loss(|| self.find_border(access, &before))
    }

    fn find_border(&self, access: Access, before: impl Fn(&[u8; N]) -> bool) -> Result<Border<N>, StorageError> {
        let (on_disk, cuts, directory) = {
            let mut tail = self.tail.lock();
            let in_memory = tail.pending.partition_point(&before);
            if let Some(last) = in_memory.checked_sub(1).and_then(|i| tail.pending.get(i)) {
                let next = tail.pending.get(in_memory).copied();
                return Ok(Border { len: tail.on_disk + in_memory as u64, last: Some(*last), next });
            }
            if tail.on_disk == 0 {
                return Ok(Border { len: 0, last: None, next: tail.pending.first().copied() });
            }
            if let Some(found) = tail.page.as_ref().and_then(|page| page.find(tail.on_disk, &before)) {
                return Ok(found);
            }
            tail.jumps = tail.jumps.saturating_add(1);
            let directory = (tail.jumps > JUMPS).then(|| tail.directory.clone());
            (tail.on_disk, tail.cuts, directory)
        };
        if let Some(known) = directory
            && let Some(directory) = self.directory(known, access, on_disk, cuts)?
        {
            return directory.border(access, before);
        }
        let Some(page) = Self::page_of(&self.open()?, access, on_disk, &before)? else { return Ok(Border::default()) };
        let found = page.border(&before);
        let mut tail = self.tail.lock();
        if tail.cuts == cuts {
            // A sequential reader does not jump. With the directory, it would read a page for each search.
            if tail.page.as_ref().is_some_and(|last| page.continues(last)) {
                tail.jumps = tail.jumps.saturating_sub(1);
            }
            tail.page = Some(page);
        }
        Ok(found)
    }

    /// The directory of the first `on_disk` entries. Opens the file if necessary. `None` if too many files are open, or
    /// if the file would have to be read from disk and `access` forbids it.
    fn directory(
        &self,
        known: Option<Arc<Directory<N>>>,
        access: Access,
        on_disk: u64,
        cuts: u64,
    ) -> Result<Option<Arc<Directory<N>>>, StorageError> {
        if let Some(known) = known.as_ref().filter(|known| known.entries() == on_disk) {
            return Ok(Some(Arc::clone(known)));
        }
        if access == Access::Cached || !Directory::<N>::has_room() {
            return Ok(None);
        }
        let new = Arc::new(Directory::read(self.open()?, known.as_deref(), on_disk)?);
        let mut tail = self.tail.lock();
        if tail.cuts == cuts {
            tail.directory = Some(Arc::clone(&new));
        }
        Ok(Some(new))
    }

    /// Searches the first entries of the pages, then reads the page with the prefix's end. None if no entry satisfies
    /// `before`.
    fn page_of(
        file: &File,
        access: Access,
        entries: u64,
        before: impl Fn(&[u8; N]) -> bool,
    ) -> Result<Option<Page<N>>, StorageError> {
        let per_page = PAGE_BYTES / N as u64;
        let (mut low, mut high) = (0, entries.div_ceil(per_page));
        while low < high {
            let middle = low + (high - low) / 2;
            let mut entry = [0; N];
            access.read(file, &mut entry, middle * per_page * N as u64)?;
            if before(&entry) { low = middle + 1 } else { high = middle }
        }
        let Some(page) = low.checked_sub(1) else { return Ok(None) };
        let first = page * per_page;
        let mut held = vec![[0; N]; usize::try_from((entries - first).min(per_page)).unwrap_or(0)];
        access.read(file, held.as_flattened_mut(), first * N as u64)?;
        Ok(Some(Page { first, entries: held }))
    }

    /// Drops the cached page, and closes the file.
    pub(crate) fn forget_page(&self) {
        self.tail.lock().forget_page();
    }
}
