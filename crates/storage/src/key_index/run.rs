//! A file of the key index: the offsets of the records of one range, sorted by the hash of their keys.
//!
//! ```text
//!  <from>.<to>.keys     page 0 | page 1 | ... | first entry of each page | trailer
//!  page   4 KiB         crc-32c u32 | 409 entries
//!  entry  10 bytes      hash of the key u40 | offset - from u40                          big-endian, ascending
//!  trailer              "OTTLAKEY" | from i64 | to i64 | entries u64 | log bytes u64 | leader epoch i32
//!                       | secret of the hash [16] | crc-32c of the first entries u32 | crc-32c of the trailer u32
//! ```
//! No write is synced: checksums show what a power failure lost, and the log builds such a file again.

use std::io::ErrorKind;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use ottla_env::fs::{self, File};
use ottla_env::sync::Mutex;

use super::Keyed;
use super::filter::PageFilters;
use crate::access::Access;
use crate::error::StorageError;
use crate::file_names::{KEYS, TEMPORARY, offset_file, parse_offset_file};
use crate::log_folder::LogFolder;

/// Bytes of an entry: 40 bits of the hash, 40 bits of the offset.
const ENTRY_BYTES: usize = 10;
/// Bytes from one page to the next.
const PAGE_BYTES: usize = 4096;
const CRC_BYTES: usize = 4;
/// Entries of a full page.
const PAGE_ENTRIES: usize = (PAGE_BYTES - CRC_BYTES) / ENTRY_BYTES;
/// The most offsets that a file covers: an entry has 40 bits for them.
pub(super) const SPAN_MAX: i64 = (1 << 40) - 1;
const MAGIC: [u8; 8] = *b"OTTLAKEY";
const TRAILER_BYTES: usize = 68;
/// Bytes that one write takes.
const WRITE_BYTES: usize = 64 * PAGE_BYTES;
/// Most bytes of first entries in a valid file: those of 10^11 records.
const FIRSTS_BYTES_MAX: u64 = 4 << 30;
/// Number of open files of all indexes, above which a file is closed after each look-up.
const OPEN_MAX: usize = 1024;

/// Number of open files of all indexes.
static OPEN: AtomicUsize = AtomicUsize::new(0);

type Entry = [u8; ENTRY_BYTES];

/// The trailer of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Facts {
    /// First offset of the range.
    pub(crate) from: i64,
    /// The offset after the range.
    pub(crate) to: i64,
    /// Number of entries.
    pub(crate) entries: u64,
    /// Bytes of the log in that range when the file was built. If the range has fewer bytes now, compaction has removed
    /// records.
    pub(crate) log_bytes: u64,
    /// Leader epoch of the last offset. It changes if the log is truncated and gets new records.
    pub(crate) epoch: i32,
    /// Secret of the hash.
    pub(crate) secret: [u8; 16],
}

/// A file of the key index. The first use opens it.
#[derive(Debug)]
pub(crate) struct RunFile {
    folder: Arc<LogFolder>,
    name: String,
    pub(super) facts: Facts,
    opened: Mutex<Option<Arc<Opened>>>,
    used: AtomicBool,
}

#[derive(Debug)]
struct Opened {
    file: File,
    /// First entry of each page.
    firsts: Vec<Entry>,
    filters: PageFilters,
}

impl Opened {
    fn new(file: File, firsts: Vec<Entry>) -> Self {
        OPEN.fetch_add(1, Ordering::Relaxed);
        Self { file, filters: PageFilters::new(firsts.len()), firsts }
    }
}

impl Drop for Opened {
    fn drop(&mut self) {
        OPEN.fetch_sub(1, Ordering::Relaxed);
    }
}

fn entry(hash: u64, delta: i64) -> Entry {
    let [_, _, _, a, b, c, d, e] = hash.to_be_bytes();
    let [_, _, _, f, g, h, i, j] = delta.to_be_bytes();
    [a, b, c, d, e, f, g, h, i, j]
}

fn parts([a, b, c, d, e, f, g, h, i, j]: Entry) -> (u64, i64) {
    (u64::from_be_bytes([0, 0, 0, a, b, c, d, e]), i64::from_be_bytes([0, 0, 0, f, g, h, i, j]))
}

fn crc(bytes: &[u8]) -> [u8; CRC_BYTES] {
    crc_fast::crc32_iscsi(bytes).to_be_bytes()
}

/// The range in the name of a file of the key index; None for any other file.
pub(crate) fn range_of(name: &str) -> Option<Range<i64>> {
    let (from, rest) = parse_offset_file(name)?;
    let to = rest.strip_prefix('.')?.strip_suffix(KEYS)?;
    Some(from..to.parse().ok()?)
}

impl RunFile {
    fn new(folder: Arc<LogFolder>, facts: Facts) -> Self {
        let name = offset_file(facts.from, &format!(".{}{KEYS}", facts.to));
        Self { folder, name, facts, opened: Mutex::default(), used: AtomicBool::new(false) }
    }

    /// Reads the trailer of a file.
    pub(crate) fn load(folder: &Arc<LogFolder>, name: &str) -> Result<Self, StorageError> {
        let path = folder.file(name);
        let file = File::open(&path).map_err(StorageError::Open)?;
        let (facts, _) = read_trailer(&file)?;
        let run = Self::new(Arc::clone(folder), facts);
        if run.name == name { Ok(run) } else { Err(corrupt(path, "the range in its name is wrong")) }
    }

    /// Writes the bytes of a whole file under its temporary name.
    pub(super) fn adopt(folder: &Arc<LogFolder>, bytes: &[u8]) -> Result<Self, StorageError> {
        // The range in the bytes gives the name.
        let path = folder.file(&format!("adopted{KEYS}{TEMPORARY}"));
        Self::adopt_at(folder, &path, bytes).inspect_err(|_| remove(&path))
    }

    fn adopt_at(folder: &Arc<LogFolder>, path: &Path, bytes: &[u8]) -> Result<Self, StorageError> {
        check_room(folder, bytes.len() as u64)?;
        let file = File::create_briefly(path).map_err(StorageError::Open)?;
        file.set_len(0)?;
        file.write_all_at(bytes, 0)?;
        let run = Self::new(Arc::clone(folder), read_trailer(&file)?.0);
        fs::rename(path, run.temporary())?;
        Ok(run)
    }

    /// Reads the whole file, which has its temporary name, and removes it.
    pub(super) fn take_bytes(&self) -> Result<Vec<u8>, StorageError> {
        let bytes = fs::read(self.temporary());
        self.remove_temporary();
        Ok(bytes?)
    }

    pub(super) fn path(&self) -> PathBuf {
        self.folder.file(&self.name)
    }

    /// Adds the offsets of a hash in `range` to `found`, the newest first, until it has `most`.
    pub(super) fn find(
        &self,
        hash: u64,
        range: &Range<i64>,
        most: usize,
        access: Access,
        found: &mut Vec<i64>,
    ) -> Result<(), StorageError> {
        let opened = self.open_by(access)?;
        let limit = entry(hash, range.end.clamp(self.facts.from, self.facts.to) - self.facts.from);
        let mut page = opened.firsts.partition_point(|first| *first < limit);
        while page > 0 && !opened.filters.excludes(page - 1, hash) {
            page -= 1;
            let mut bytes = [0; PAGE_BYTES];
            let entries = self.read_page(&opened, page, access, &mut bytes)?;
            opened.filters.build(page, entries.iter().map(|entry| parts(*entry).0));
            let before = entries.partition_point(|entry| *entry < limit);
            for entry in entries.iter().take(before).rev() {
                let (other, delta) = parts(*entry);
                let offset = self.facts.from + delta;
                if other != hash || offset < range.start || found.len() >= most {
                    return Ok(());
                }
                found.push(offset);
            }
        }
        Ok(())
    }

    fn read_page<'a>(
        &self,
        opened: &Opened,
        page: usize,
        access: Access,
        bytes: &'a mut [u8; PAGE_BYTES],
    ) -> Result<&'a [Entry], StorageError> {
        let count = page_entries(self.facts.entries, page);
        let bytes = bytes.get_mut(..CRC_BYTES + count * ENTRY_BYTES).unwrap_or_default();
        access.read(&opened.file, bytes, (page * PAGE_BYTES) as u64)?;
        let (stored, entries) = bytes.split_at(CRC_BYTES);
        if stored != crc(entries) {
            return Err(corrupt(self.path(), "checksum mismatch in a page"));
        }
        Ok(entries.as_chunks().0)
    }

    /// As [`Self::open`]. Fails if the file is not open and `access` forbids to wait for the disk.
    fn open_by(&self, access: Access) -> Result<Arc<Opened>, StorageError> {
        if access == Access::MayWait {
            return self.open();
        }
        // The thread that opens the file holds the lock while it reads from disk.
        let opened = self.opened.try_lock().and_then(|opened| opened.clone()).ok_or_else(Access::cold)?;
        self.used.store(true, Ordering::Relaxed);
        Ok(opened)
    }

    fn open(&self) -> Result<Arc<Opened>, StorageError> {
        self.used.store(true, Ordering::Relaxed);
        let mut opened = self.opened.lock();
        if let Some(opened) = &*opened {
            return Ok(Arc::clone(opened));
        }
        let file = File::open(self.path()).map_err(StorageError::Open)?;
        let (facts, firsts) = read_trailer(&file)?;
        if facts != self.facts {
            return Err(corrupt(self.path(), "another file has replaced it"));
        }
        let new = Arc::new(Opened::new(file, firsts));
        if OPEN.load(Ordering::Relaxed) <= OPEN_MAX {
            *opened = Some(Arc::clone(&new));
        }
        Ok(new)
    }

    /// Opens the file, if it is not open.
    pub(super) fn check(&self) -> Result<(), StorageError> {
        self.open().map(drop)
    }

    /// Closes the file if nothing used it since the last call.
    pub(super) fn close_if_idle(&self) {
        if !self.used.swap(false, Ordering::Relaxed) {
            self.opened.lock().take();
        }
    }

    /// Names a file that was written under a temporary name. Removes it if that fails.
    pub(super) fn put_in_place(&self) -> Result<(), StorageError> {
        let named = fs::rename(self.temporary(), self.path());
        Ok(named.inspect_err(|_| self.remove_temporary())?)
    }

    /// Removes the file. A start removes it if this fails.
    pub(super) fn remove(&self) {
        remove(&self.path());
    }

    /// Removes the file under its temporary name.
    pub(super) fn remove_temporary(&self) {
        remove(&self.temporary());
    }

    fn temporary(&self) -> PathBuf {
        self.folder.file(&(self.name.clone() + TEMPORARY))
    }

    /// Reads all entries in order.
    pub(super) fn reader(self: &Arc<Self>, range: Range<i64>) -> Result<RunReader, StorageError> {
        let opened = self.open()?;
        Ok(RunReader { run: Arc::clone(self), opened, range, next_page: 0, page: Vec::new(), at: 0 })
    }
}

/// Fails if a file with so many bytes would take space that appends need.
fn check_room(folder: &LogFolder, bytes: u64) -> Result<(), StorageError> {
    let is_full = folder.dir.lacks_room_for_keys(bytes);
    if is_full { Err(StorageError::Io(ErrorKind::StorageFull.into())) } else { Ok(()) }
}

pub(super) fn remove(path: &Path) {
    if let Err(error) = fs::remove_file(path)
        && error.kind() != ErrorKind::NotFound
    {
        tracing::debug!(path = %path.display(), %error, "cannot remove a key index file");
    }
}

/// Bytes of a file with so many entries.
pub(crate) fn file_bytes(entries: u64) -> u64 {
    let pages = entries.div_ceil(PAGE_ENTRIES as u64);
    pages.saturating_mul((PAGE_BYTES + ENTRY_BYTES) as u64).saturating_add(TRAILER_BYTES as u64)
}

/// Number of entries in a page.
fn page_entries(entries: u64, page: usize) -> usize {
    let before = (page * PAGE_ENTRIES) as u64;
    usize::try_from(entries.saturating_sub(before)).unwrap_or(PAGE_ENTRIES).min(PAGE_ENTRIES)
}

fn corrupt(path: PathBuf, reason: &str) -> StorageError {
    StorageError::Corrupt { path, reason: reason.to_owned() }
}

fn read_trailer(file: &File) -> Result<(Facts, Vec<Entry>), StorageError> {
    let bad = |reason| corrupt(file.path().to_owned(), reason);
    let len = file.len()?;
    let at = len.checked_sub(TRAILER_BYTES as u64).ok_or_else(|| bad("the file is too short"))?;
    let mut trailer = [0; TRAILER_BYTES];
    file.read_exact_at(&mut trailer, at)?;
    let (body, stored) = trailer.split_at(TRAILER_BYTES - CRC_BYTES);
    if stored != crc(body) || !body.starts_with(&MAGIC) {
        return Err(bad("checksum mismatch in the trailer"));
    }
    let mut rest = body.get(MAGIC.len()..).unwrap_or_default();
    let facts = Facts {
        from: i64::from_be_bytes(take(&mut rest)),
        to: i64::from_be_bytes(take(&mut rest)),
        entries: u64::from_be_bytes(take(&mut rest)),
        log_bytes: u64::from_be_bytes(take(&mut rest)),
        epoch: i32::from_be_bytes(take(&mut rest)),
        secret: take(&mut rest),
    };
    let pages = facts.entries.div_ceil(PAGE_ENTRIES as u64);
    let firsts_bytes = pages.saturating_mul(ENTRY_BYTES as u64);
    let is_whole = pages.checked_mul(PAGE_BYTES as u64).and_then(|end| end.checked_add(firsts_bytes)) == Some(at);
    let is_range = 0 <= facts.from && facts.from < facts.to && facts.to - facts.from <= SPAN_MAX;
    if !is_whole || !is_range || firsts_bytes > FIRSTS_BYTES_MAX {
        return Err(bad("its length does not match its entry count"));
    }
    let mut firsts = vec![0; usize::try_from(firsts_bytes).unwrap_or(0)];
    file.read_exact_at(&mut firsts, at - firsts_bytes)?;
    if crc(&firsts) != take::<CRC_BYTES>(&mut rest) {
        return Err(bad("checksum mismatch in the first entries"));
    }
    Ok((facts, firsts.as_chunks().0.to_vec()))
}

/// Takes the next bytes of a trailer, whose length is known.
fn take<const N: usize>(rest: &mut &[u8]) -> [u8; N] {
    let (bytes, after) = rest.split_first_chunk().map_or(([0; N], Default::default()), |(b, after)| (*b, after));
    *rest = after;
    bytes
}

/// Reads the entries of a file in order, those outside of a range of offsets left out.
pub(super) struct RunReader {
    run: Arc<RunFile>,
    opened: Arc<Opened>,
    range: Range<i64>,
    next_page: usize,
    page: Vec<Keyed>,
    at: usize,
}

impl RunReader {
    /// The next entry; None at the end.
    #[inline]
    pub(super) fn next(&mut self) -> Result<Option<Keyed>, StorageError> {
        loop {
            if let Some(keyed) = self.page.get(self.at) {
                self.at += 1;
                return Ok(Some(*keyed));
            }
            if self.next_page == self.opened.firsts.len() {
                return Ok(None);
            }
            self.read_page()?;
        }
    }

    fn read_page(&mut self) -> Result<(), StorageError> {
        let mut bytes = [0; PAGE_BYTES];
        let entries = self.run.read_page(&self.opened, self.next_page, Access::MayWait, &mut bytes)?;
        let all = entries.iter().map(|entry| {
            let (hash, delta) = parts(*entry);
            Keyed { hash, offset: self.run.facts.from + delta }
        });
        self.page.clear();
        self.page.extend(all.filter(|keyed| self.range.contains(&keyed.offset)));
        (self.next_page, self.at) = (self.next_page + 1, 0);
        Ok(())
    }
}

/// Writes a file under a temporary name. `fill` adds the entries, at most `most`. If `fill` returns false, this
/// function removes the file and returns None.
pub(super) fn write(
    folder: &Arc<LogFolder>,
    facts: Facts,
    most: u64,
    fill: impl FnOnce(&mut RunWriter) -> Result<bool, StorageError>,
) -> Result<Option<RunFile>, StorageError> {
    check_room(folder, file_bytes(most))?;
    let mut writer = RunWriter::create(folder, facts)?;
    let temporary = writer.run.temporary();
    let written = match fill(&mut writer) {
        Ok(true) => writer.finish().map(Some),
        Ok(false) => Ok(None),
        Err(error) => Err(error),
    };
    if !matches!(written, Ok(Some(_))) {
        remove(&temporary);
    }
    written
}

/// A file that is being written.
pub(super) struct RunWriter {
    run: RunFile,
    file: File,
    /// Bytes that were written.
    position: u64,
    /// Whole pages that are not written yet.
    buffer: Vec<u8>,
    page: Vec<u8>,
    firsts: Vec<u8>,
}

impl RunWriter {
    fn create(folder: &Arc<LogFolder>, facts: Facts) -> Result<Self, StorageError> {
        let run = RunFile::new(Arc::clone(folder), facts);
        let file = File::create_briefly(run.temporary()).map_err(StorageError::Open)?;
        file.set_len(0)?;
        let buffer = Vec::with_capacity(WRITE_BYTES);
        Ok(Self { run, file, position: 0, buffer, page: Vec::with_capacity(PAGE_BYTES), firsts: Vec::new() })
    }

    /// Adds an entry. Entries come in order: by hash, then by offset.
    pub(super) fn push(&mut self, keyed: Keyed) -> Result<(), StorageError> {
        let entry = entry(keyed.hash, keyed.offset - self.run.facts.from);
        if self.page.is_empty() {
            self.firsts.extend_from_slice(&entry);
        }
        self.page.extend_from_slice(&entry);
        self.run.facts.entries += 1;
        if self.page.len() == PAGE_ENTRIES * ENTRY_BYTES { self.end_page() } else { Ok(()) }
    }

    fn end_page(&mut self) -> Result<(), StorageError> {
        if self.page.is_empty() {
            return Ok(());
        }
        let end = self.buffer.len() + PAGE_BYTES;
        self.buffer.extend_from_slice(&crc(&self.page));
        self.buffer.extend_from_slice(&self.page);
        self.buffer.resize(end, 0);
        self.page.clear();
        if self.buffer.len() >= WRITE_BYTES { self.write() } else { Ok(()) }
    }

    fn write(&mut self) -> Result<(), StorageError> {
        self.file.write_all_at(&self.buffer, self.position)?;
        self.position += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    fn finish(mut self) -> Result<RunFile, StorageError> {
        self.end_page()?;
        let Facts { from, to, entries, log_bytes, epoch, secret } = self.run.facts;
        let mut trailer = [&MAGIC[..], &from.to_be_bytes(), &to.to_be_bytes(), &entries.to_be_bytes()].concat();
        trailer.extend([&log_bytes.to_be_bytes()[..], &epoch.to_be_bytes(), &secret, &crc(&self.firsts)].concat());
        self.buffer.extend_from_slice(&self.firsts);
        self.buffer.extend_from_slice(&trailer);
        self.buffer.extend_from_slice(&crc(&trailer));
        self.write()?;
        Ok(self.run)
    }
}
