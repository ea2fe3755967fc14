//! [`Files`]: the audit log of a node on disk, as `audit-SERIES-NUMBER.jsonl`.
//!
//! The files have no subdirectory, because Apache Kafka does not start if a log directory contains an unknown one.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use ottla_env::fs::{self, File};

use crate::event::{Event, Series};

/// The changes that were running when the file was last written.
const RUNNING: &str = "audit-running.jsonl";
/// Exists unless the log was closed with all events written. It is empty, so that it can be created on a full disk.
const INCOMPLETE: &str = "audit-incomplete";
/// Minimum number of files in a full series.
const MIN_FILES: u64 = 8;
/// Maximum size of a file, in bytes. A search reads one file at a time.
const MAX_FILE: u64 = 4 << 20;

/// The audit log of a node on disk. All methods can block.
#[derive(Debug)]
pub(crate) struct Files {
    dir: PathBuf,
    max_series_bytes: u64,
    /// The sizes of the files of each series, by number.
    sizes: [BTreeMap<u64, u64>; Series::ALL.len()],
    unsynced: BTreeSet<PathBuf>,
    has_new_files: bool,
    has_running: bool,
    pub(crate) is_incomplete: bool,
}

/// A file of a series.
#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) number: u64,
    pub(crate) path: PathBuf,
    pub(crate) bytes: u64,
}

impl Files {
    /// Lists the files. Also returns the changes that a crash has interrupted.
    pub(crate) fn open(dir: &Path, max_bytes: u64) -> io::Result<(Self, Vec<Event>)> {
        if !fs::exists(dir) {
            fs::create_private_dir_durably(dir)?;
        }
        let running = unless_missing(fs::read(dir.join(RUNNING)))?;
        let mut files = Self {
            dir: dir.to_owned(),
            max_series_bytes: max_bytes / Series::ALL.len() as u64,
            sizes: Default::default(),
            unsynced: BTreeSet::new(),
            has_new_files: false,
            has_running: !running.is_empty(),
            is_incomplete: fs::try_exists(dir.join(INCOMPLETE))?,
        };
        for (series, number) in fs::read_dir(dir)?.iter().filter_map(|entry| parse_name(&entry.name)) {
            let bytes = fs::file_len(files.path(series, number))?;
            files.sizes[series as usize].insert(number, bytes);
        }
        let interrupted = running.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok());
        Ok((files, interrupted.collect()))
    }

    fn path(&self, series: Series, number: u64) -> PathBuf {
        self.dir.join(format!("audit-{}-{number:010}.jsonl", series.name()))
    }

    /// The size that one append should not exceed.
    pub(crate) fn max_file_bytes(&self) -> u64 {
        (self.max_series_bytes / MIN_FILES).min(MAX_FILE)
    }

    /// The files of a series, oldest first.
    pub(crate) fn segments(&self, series: Series) -> Vec<Segment> {
        let sizes = self.sizes[series as usize].iter();
        sizes.map(|(&number, &bytes)| Segment { number, path: self.path(series, number), bytes }).collect()
    }

    /// Appends complete lines, and deletes the oldest files above the size limit.
    pub(crate) fn append(&mut self, series: Series, lines: &str) -> io::Result<()> {
        let added = lines.len() as u64;
        self.make_room(series, added)?;
        let (number, at) = match self.sizes[series as usize].last_key_value() {
            Some((&number, &bytes)) if self.can_extend(&self.path(series, number), bytes, added)? => (number, bytes),
            Some((number, _)) => (number + 1, 0),
            None => (0, 0),
        };
        let path = self.path(series, number);
        let file = create_private(&path)?;
        // A full disk can accept a part of a line.
        file.write_all_at(lines.as_bytes(), at).inspect_err(|_| drop(file.set_len(at)))?;
        self.sizes[series as usize].insert(number, at + added);
        self.unsynced.insert(path);
        self.has_new_files |= at == 0;
        Ok(())
    }

    /// Whether a file has room and ends with a complete line. A crash or another program may have shortened it.
    fn can_extend(&self, path: &Path, bytes: u64, added: u64) -> io::Result<bool> {
        let Some(last_at) = bytes.checked_sub(1) else { return Ok(true) };
        let mut last = [0];
        unless_missing(File::open(path).and_then(|file| file.read_at(&mut last, last_at)))?;
        Ok(last == *b"\n" && bytes + added <= self.max_file_bytes())
    }

    fn make_room(&mut self, series: Series, added: u64) -> io::Result<()> {
        let mut total = added + self.sizes[series as usize].values().sum::<u64>();
        while total > self.max_series_bytes
            && self.sizes[series as usize].len() > 1
            && let Some((&number, &bytes)) = self.sizes[series as usize].first_key_value()
        {
            unless_missing(fs::remove_file(self.path(series, number)))?;
            self.sizes[series as usize].remove(&number);
            total -= bytes;
        }
        Ok(())
    }

    /// Replaces the list of running changes.
    pub(crate) fn set_running(&mut self, lines: &str) -> io::Result<()> {
        if self.has_running || !lines.is_empty() {
            self.has_running = true;
            let file = create_private(&self.dir.join(RUNNING))?;
            file.write_all_at(lines.as_bytes(), 0)?;
            file.set_len(lines.len() as u64)?;
            self.has_running = !lines.is_empty();
        }
        Ok(())
    }

    /// Notes for the next start whether events may be missing.
    pub(crate) fn set_incomplete(&mut self, is_incomplete: bool) -> io::Result<()> {
        match (self.is_incomplete, is_incomplete) {
            (false, true) => {
                File::create(self.dir.join(INCOMPLETE))?;
                self.has_new_files = true;
            }
            (true, false) => self.sync().and_then(|()| unless_missing(fs::remove_file(self.dir.join(INCOMPLETE))))?,
            _ => {}
        }
        self.is_incomplete = is_incomplete;
        Ok(())
    }

    /// Makes the appended lines durable.
    pub(crate) fn sync(&mut self) -> io::Result<()> {
        while let Some(path) = self.unsynced.pop_first() {
            unless_missing(File::open_rw(path).and_then(|file| file.sync_data()))?;
        }
        if std::mem::take(&mut self.has_new_files) { fs::sync_dir(&self.dir) } else { Ok(()) }
    }
}

pub(crate) fn mark_incomplete(dir: &Path) -> io::Result<()> {
    File::create(dir.join(INCOMPLETE)).and_then(|_| fs::sync_dir(dir))
}

fn parse_name(name: &str) -> Option<(Series, u64)> {
    let (series, number) = name.strip_prefix("audit-")?.strip_suffix(".jsonl")?.split_once('-')?;
    let series = Series::ALL.into_iter().find(|known| known.name() == series)?;
    Some((series, number.parse().ok().filter(|parsed: &u64| format!("{parsed:010}") == number)?))
}

fn create_private(path: &Path) -> io::Result<File> {
    let is_new = !fs::exists(path);
    let file = File::create(path)?;
    if is_new {
        fs::make_private(path)?;
    }
    Ok(file)
}

fn unless_missing<T: Default>(result: io::Result<T>) -> io::Result<T> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(T::default()) } else { Err(error) })
}
