//! Checkpoint files, one offset per partition: `recovery-point-offset-checkpoint`, `replication-offset-checkpoint`,
//! `log-start-offset-checkpoint` and `cleaner-offset-checkpoint`. Kafka class: `OffsetCheckpointFile`.
//!
//! ```text
//! 0                    version
//! 2                    number of entries
//! orders 0 1042
//! orders 1 998
//! ```
//! Each write replaces the file atomically, so that a crash leaves the old or the new one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

use ottla_env::fs;
use ottla_env::sync::Mutex;

use crate::error::StorageError;

/// Recovery points: offsets up to which the logs are synced.
pub(crate) const RECOVERY_POINT: &str = "recovery-point-offset-checkpoint";
/// High watermarks.
pub(crate) const HIGH_WATERMARK: &str = "replication-offset-checkpoint";
/// Log start offsets that DeleteRecords moved into a segment.
pub(crate) const LOG_START: &str = "log-start-offset-checkpoint";

/// Offsets up to which the logs are compacted.
pub(crate) const CLEANER: &str = "cleaner-offset-checkpoint";

/// Offsets below which compaction may have removed tombstones or transaction markers. Apache Kafka ignores this file.
pub(crate) const TOMBSTONES: &str = ".ottla-tombstone-offset-checkpoint";

/// The last entry of a [`LOG_START`] file with other entries is their checksum, because a wrong log start offset would
/// delete records on all replicas. No topic can have this name, so Apache Kafka and older releases ignore the entry.
const CHECKSUM: &str = "~checksum";

/// Topic and partition.
pub type PartitionKey = (Arc<str>, i32);

/// Offsets by topic and partition.
pub type Offsets = BTreeMap<PartitionKey, i64>;

/// Replaces the checkpoint file.
///
/// # Errors
/// When it cannot be written.
pub fn write(path: &Path, offsets: &Offsets) -> Result<(), StorageError> {
    Ok(fs::write_atomically(path, to_text(offsets))?)
}

fn checksum(offsets: &Offsets) -> i64 {
    crate::checked_text::checksum(&to_text(offsets)).into()
}

fn to_text(offsets: &Offsets) -> String {
    let mut text = format!("0\n{}\n", offsets.len());
    for ((topic, partition), offset) in offsets {
        text.push_str(topic);
        // Writing to a string cannot fail.
        let _ = writeln!(text, " {partition} {offset}");
    }
    text
}

/// Reads the checkpoint file. A missing or empty file has no entries: Kafka creates empty ones.
///
/// # Errors
/// When it cannot be read or parsed.
pub fn read(path: &Path) -> Result<Offsets, StorageError> {
    read_checked(path).map(|(offsets, _)| offsets)
}

/// Also returns whether the file has a wrong checksum.
fn read_checked(path: &Path) -> Result<(Offsets, bool), StorageError> {
    let mut offsets = read_entries(path)?;
    let is_wrong = offsets.remove(&(Arc::from(CHECKSUM), 0)).is_some_and(|stored| stored != checksum(&offsets));
    Ok((offsets, is_wrong))
}

fn read_entries(path: &Path) -> Result<Offsets, StorageError> {
    let Some(text) = text_of(path)? else { return Ok(Offsets::new()) };
    let corrupt = |reason: String| StorageError::Corrupt { path: path.to_owned(), reason };
    let text = text.map_err(corrupt)?;
    if text.is_empty() {
        return Ok(Offsets::new());
    }
    let lines = lines_of(&text).map_err(corrupt)?;
    lines
        .map(|line| {
            let mut words = line.split(' ');
            let entry = (|| {
                let topic = words.next().filter(|t| !t.is_empty())?;
                let partition = words.next()?.parse().ok()?;
                let offset = words.next()?.parse().ok()?;
                words.next().is_none().then_some(((Arc::from(topic), partition), offset))
            })();
            entry.ok_or_else(|| corrupt(format!("`{line}` is not `topic partition offset`")))
        })
        .collect()
}

/// Entries that a frequent writer may write in a ms: all partitions of a small broker ten times a second, 100,000 once.
const ENTRIES_PER_MS: i64 = 100;

/// A checkpoint file with its content in memory. Writes the file only when the content changes.
#[derive(Debug)]
pub(crate) struct CheckpointFile {
    path: PathBuf,
    content: Mutex<Offsets>,
    /// Number of writes since the start.
    writes: AtomicU64,
    /// When [`Self::is_due`] allows the next write, in ms of the monotonic clock.
    due_ms: AtomicI64,
    /// Whether a damaged file was already logged.
    is_reported: AtomicBool,
    has_wrong_checksum: AtomicBool,
}

impl CheckpointFile {
    /// Creates the checkpoint without reading its file.
    pub(crate) fn new(path: PathBuf) -> Self {
        Self {
            path,
            content: Mutex::default(),
            writes: AtomicU64::new(0),
            due_ms: AtomicI64::new(0),
            is_reported: AtomicBool::new(false),
            has_wrong_checksum: AtomicBool::new(false),
        }
    }

    /// Reads the file. A damaged file counts as empty, so that everything is recovered.
    pub(crate) fn load(&self) -> Result<Offsets, StorageError> {
        let (offsets, has_wrong_checksum) = match read_checked(&self.path) {
            Err(StorageError::Corrupt { path, reason }) => {
                if !self.is_reported.swap(true, Ordering::Relaxed) {
                    tracing::warn!(path = %path.display(), reason, "ignoring a corrupt checkpoint file");
                }
                (Offsets::new(), false)
            }
            other => other?,
        };
        self.has_wrong_checksum.store(has_wrong_checksum, Ordering::Relaxed);
        self.content.lock().clone_from(&offsets);
        Ok(offsets)
    }

    /// Whether the loaded file is corrupt, or was changed by an older release, which does not update the checksum.
    pub(crate) fn has_wrong_checksum(&self) -> bool {
        self.has_wrong_checksum.load(Ordering::Relaxed)
    }

    /// Replaces all entries, except those that `keeps` names: another component checkpoints them, or their log could
    /// not be opened. Calls `offsets` under the lock, so that its result includes every earlier [`Self::lower`].
    pub(crate) fn replace_beside(
        &self,
        keeps: impl Fn(&PartitionKey) -> bool,
        offsets: impl FnOnce() -> Offsets,
    ) -> Result<(), StorageError> {
        let mut content = self.content.lock();
        let mut offsets = offsets();
        let stays = content.iter().filter(|(key, _)| !offsets.contains_key(*key) && keeps(key));
        let stays: Vec<_> = stays.map(|(key, offset)| (key.clone(), *offset)).collect();
        offsets.extend(stays);
        if *content != offsets || self.has_wrong_checksum() {
            self.write(&offsets)?;
            self.has_wrong_checksum.store(false, Ordering::Relaxed);
        }
        *content = offsets;
        Ok(())
    }

    /// As [`Self::replace_beside`], without rebuilding the map. Returns false and changes nothing unless `entries` has
    /// the keys of the last replacement, in order. Names are compared by address, so that they need not be read.
    pub(crate) fn update_in_place<'a>(
        &self,
        keeps: impl Fn(&PartitionKey) -> bool,
        entries: impl Iterator<Item = (&'a Arc<str>, i32, i64)>,
    ) -> Result<bool, StorageError> {
        let mut content = self.content.lock();
        let (mut entries, mut changes) = (entries.peekable(), Vec::new());
        for (key, old) in content.iter() {
            match entries.next_if(|(topic, partition, _)| Arc::ptr_eq(topic, &key.0) && *partition == key.1) {
                Some((_, _, new)) if new != *old => changes.push((key.clone(), *old, new)),
                None if !keeps(key) => return Ok(false),
                Some(_) | None => {}
            }
        }
        if entries.next().is_some() {
            return Ok(false);
        }
        content.extend(changes.iter().map(|(key, _, new)| (key.clone(), *new)));
        if !changes.is_empty()
            && let Err(error) = self.write(&content)
        {
            content.extend(changes.into_iter().map(|(key, old, _)| (key, old)));
            return Err(error);
        }
        Ok(true)
    }

    fn write(&self, offsets: &Offsets) -> Result<(), StorageError> {
        self.writes.fetch_add(1, Ordering::Relaxed);
        if offsets.is_empty() || !self.path.ends_with(LOG_START) {
            return write(&self.path, offsets);
        }
        let mut checked = offsets.clone();
        checked.insert((Arc::from(CHECKSUM), 0), checksum(offsets));
        write(&self.path, &checked)
    }

    /// Number of times that the file was written since the start.
    pub(crate) fn writes(&self) -> u64 {
        self.writes.load(Ordering::Relaxed)
    }

    /// Whether a frequent writer may replace the file again. Limits such writes to [`ENTRIES_PER_MS`], however many
    /// partitions there are.
    pub(crate) fn is_due(&self, now_ms: i64) -> bool {
        if now_ms < self.due_ms.load(Ordering::Relaxed) {
            return false;
        }
        let pause_ms = i64::try_from(self.content.lock().len()).unwrap_or(i64::MAX) / ENTRIES_PER_MS;
        self.due_ms.store(now_ms.saturating_add(pause_ms), Ordering::Relaxed);
        true
    }

    /// Returns the checkpointed offset of a partition.
    pub(crate) fn get(&self, topic: &str, partition: i32) -> Option<i64> {
        self.content.lock().get(&(Arc::from(topic), partition)).copied()
    }

    /// The partitions whose entries match.
    pub(crate) fn partitions_where(&self, matches: impl Fn(&PartitionKey, i64) -> bool) -> Vec<PartitionKey> {
        self.content.lock().iter().filter(|(key, offset)| matches(key, **offset)).map(|(key, _)| key.clone()).collect()
    }

    /// Sets or removes the offset of a partition.
    pub(crate) fn set(&self, topic: &str, partition: i32, offset: Option<i64>) -> Result<(), StorageError> {
        let key = (Arc::from(topic), partition);
        let differs = |content: &Offsets| content.get(&key).copied() != offset;
        self.change(differs, |content| {
            match offset {
                Some(offset) => content.insert(key.clone(), offset),
                None => content.remove(&key),
            };
        })
    }

    /// Lowers the offset of a partition to `offset` if it is above.
    pub(crate) fn lower(&self, topic: &str, partition: i32, offset: i64) -> Result<(), StorageError> {
        let key = (Arc::from(topic), partition);
        let is_above = |content: &Offsets| content.get(&key).is_some_and(|checkpointed| *checkpointed > offset);
        self.change(is_above, |content| {
            content.insert(key.clone(), offset);
        })
    }

    /// Raises the offset of a partition to `offset` if it is below or missing.
    pub(crate) fn raise(&self, topic: &Arc<str>, partition: i32, offset: i64) -> Result<(), StorageError> {
        self.raise_to_current(topic, partition, &|| offset)
    }

    /// As [`Self::raise`], for an offset that a truncation can lower. It is read under the lock of the file, so that
    /// an old value cannot undo [`Self::lower`].
    pub(crate) fn raise_to_current(
        &self,
        topic: &Arc<str>,
        partition: i32,
        offset: &dyn Fn() -> i64,
    ) -> Result<(), StorageError> {
        let key = (Arc::clone(topic), partition);
        let is_below = |content: &Offsets| content.get(&key).is_none_or(|checkpointed| *checkpointed < offset());
        self.change(is_below, |content| {
            content.insert(key.clone(), offset());
        })
    }

    /// Raises the offsets of several partitions as [`Self::raise`] does, in one write.
    pub(crate) fn raise_all(&self, offsets: &Offsets) -> Result<(), StorageError> {
        let is_below = |content: &Offsets, (key, offset): (&PartitionKey, &i64)| {
            content.get(key).is_none_or(|checkpointed| checkpointed < offset)
        };
        self.change(
            |content| offsets.iter().any(|entry| is_below(content, entry)),
            |content| {
                for (key, offset) in offsets {
                    let raised = content.get(key).map_or(*offset, |checkpointed| *offset.max(checkpointed));
                    content.insert(key.clone(), raised);
                }
            },
        )
    }

    /// Removes the entries of several partitions in one write.
    pub(crate) fn forget(&self, partitions: &BTreeSet<PartitionKey>) -> Result<(), StorageError> {
        self.change(
            |content| partitions.iter().any(|key| content.contains_key(key)),
            |content| content.retain(|key, _| !partitions.contains(key)),
        )
    }

    /// Writes the changed content if `is_needed`, then updates it in memory. So a failed write is tried again.
    fn change(&self, is_needed: impl Fn(&Offsets) -> bool, change: impl Fn(&mut Offsets)) -> Result<(), StorageError> {
        let mut content = self.content.lock();
        if is_needed(&content) {
            let mut changed = content.clone();
            change(&mut changed);
            self.write(&changed)?;
            *content = changed;
        }
        Ok(())
    }
}

/// Reads a text file; None if it does not exist. The inner error means damaged bytes, which are no sign of a failed
/// device.
pub(crate) fn text_of(path: &Path) -> Result<Option<Result<String, String>>, StorageError> {
    match fs::read(path) {
        Ok(bytes) => {
            Ok(Some(String::from_utf8(bytes).map_err(|error| format!("it is not UTF-8: {}", error.utf8_error()))))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Checks the version and the number of entries, and returns the lines of the entries.
pub(crate) fn lines_of(text: &str) -> Result<impl Iterator<Item = &str>, String> {
    let mut lines = text.lines();
    match lines.next().map(str::trim) {
        Some("0") => {}
        Some(other) => return Err(format!("version `{other}` is not 0")),
        None => return Err("the file is empty".to_owned()),
    }
    let count: usize = lines
        .next()
        .and_then(|line| line.trim().parse().ok())
        .ok_or_else(|| "the second line is not a number".to_owned())?;
    let rest = lines.clone().filter(|line| !line.is_empty()).count();
    if rest != count {
        return Err(format!("expected {count} entries, found {rest}"));
    }
    Ok(lines.filter(|line| !line.is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join(RECOVERY_POINT);
        assert_eq!(read(&path).expect("a missing file is empty"), Offsets::new());
        let offsets: Offsets = [((Arc::from("a"), 0), 7), ((Arc::from("b.c"), 11), i64::MAX)].into();
        write(&path, &offsets).expect("written");
        assert_eq!(fs::read_to_string(&path).expect("there"), "0\n2\na 0 7\nb.c 11 9223372036854775807\n");
        assert_eq!(read(&path).expect("read"), offsets);
    }

    #[test]
    fn a_file_is_written_when_its_content_changes() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join(RECOVERY_POINT);
        let topic: Arc<str> = Arc::from("a");
        let file = CheckpointFile::new(path.clone());
        file.replace_beside(|_| false, Offsets::new).expect("nothing to write");
        assert!(!fs::exists(&path));
        file.replace_beside(|_| false, || [((Arc::clone(&topic), 0), 7)].into()).expect("written");
        file.lower(&topic, 0, 9).expect("not raised");
        file.lower(&topic, 1, 3).expect("not known");
        assert_eq!(read(&path).expect("read"), [((Arc::clone(&topic), 0), 7)].into());
        file.raise(&topic, 0, 6).expect("not lowered");
        file.raise(&topic, 2, 4).expect("new");
        assert_eq!(read(&path).expect("read"), [((Arc::clone(&topic), 0), 7), ((Arc::clone(&topic), 2), 4)].into());
        file.replace_beside(|_| false, || [((Arc::clone(&topic), 0), 7)].into()).expect("written");
        file.lower(&topic, 0, 5).expect("lowered");
        file.raise(&topic, 0, 4).expect("not lowered");
        assert_eq!(CheckpointFile::new(path.clone()).load().expect("read"), [((Arc::clone(&topic), 0), 5)].into());
        file.raise(&topic, 0, 6).expect("raised");
        let under_lock = || i64::from(file.content.try_lock().is_none());
        file.raise_to_current(&topic, 1, &under_lock).expect("noted");
        let raised = [((Arc::clone(&topic), 0), 6), ((Arc::clone(&topic), 1), 1)].into();
        assert_eq!(CheckpointFile::new(path.clone()).load().expect("read"), raised);
        file.set(&topic, 1, Some(8)).expect("changed");
        file.set(&topic, 0, None).expect("removed");
        assert_eq!((file.get(&topic, 0), file.get(&topic, 1)), (None, Some(8)));
        assert_eq!(read(&path).expect("read"), [((topic, 1), 8)].into());
    }

    #[test]
    fn replace_beside_keeps_entries_of_another_component() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join(RECOVERY_POINT);
        let (own, others): (Arc<str>, Arc<str>) = (Arc::from("own"), Arc::from("others"));
        let file = CheckpointFile::new(path.clone());
        file.raise(&others, 0, 7).expect("noted");
        file.raise(&own, 1, 3).expect("noted");
        file.replace_beside(|(topic, _)| &**topic == "others", || [((Arc::clone(&own), 0), 5)].into())
            .expect("written");
        assert_eq!(read(&path).expect("read"), [((own, 0), 5), ((others, 0), 7)].into());
    }

    #[test]
    fn an_update_in_place_needs_the_same_partitions_and_a_successful_write() {
        let dir = tempfile::tempdir().expect("a directory");
        let (path, topic) = (dir.path().join(HIGH_WATERMARK), Arc::<str>::from("a"));
        let file = CheckpointFile::new(path.clone());
        (0..3).for_each(|partition| file.raise(&topic, partition, 1).expect("written"));
        let update = |partitions: &[i32], offset: i64| {
            file.update_in_place(|key| key.1 == 1, partitions.iter().map(|p| (&topic, *p, offset))).ok()
        };
        assert_eq!([update(&[0, 2], 5), update(&[0, 2], 5)], [Some(true); 2]);
        assert_eq!([update(&[0], 6), update(&[2, 0], 6), update(&[0, 2, 3], 6)], [Some(false); 3]);
        assert_eq!(read(&path).expect("read").into_values().collect::<Vec<_>>(), [5, 1, 5]);
        assert_eq!(file.writes(), 4);
        drop(dir);
        assert_eq!((update(&[0, 2], 7), file.get(&topic, 0)), (None, Some(5)));
    }

    #[test]
    fn a_damaged_checkpoint_is_an_error() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join(LOG_START);
        fs::write_atomically(&path, "").expect("written");
        assert_eq!(read(&path).expect("an empty file, as Kafka creates it"), Offsets::new());
        for text in ["\n", "1\n0\n", "0\nx\n", "0\n2\na 0 1\n", "0\n1\na 0\n", "0\n1\na 0 1 2\n"] {
            fs::write_atomically(&path, text.as_bytes()).expect("written");
            assert!(matches!(read(&path), Err(StorageError::Corrupt { .. })), "{text:?}");
        }
        // A flipped bit can make invalid UTF-8. That once took the whole log directory offline, as a disk failure does.
        fs::write_atomically(&path, b"0\n1\n\xe1 0 1\n").expect("written");
        assert!(matches!(read(&path), Err(StorageError::Corrupt { .. })));
        assert_eq!(CheckpointFile::new(path).load().expect("no error of the device"), Offsets::new());
    }
}
