//! Finds records in `-stray` directories that a log has lost. Release 0.4.0 could remove intact records from a
//! compacted log after an I/O error, and then kept a copy of their segment there.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_env::fs::{self, File};

use super::LogManager;
use crate::batch_reader::{BatchReader, Step};
use crate::batch_scan::BatchScanner;
use crate::error::StorageError;
use crate::file_names::{LOG, STRAY_DIR, parse_offset_file, renamed_partition};
use crate::log::Log;
use crate::{lost_offsets, partition_metadata};

/// Most bytes of a copy whose checksums are verified, because a request waits for the result.
const VERIFIED_BYTES_MAX: u64 = 16 << 20;

impl LogManager {
    /// Each log with lost offsets, and a file with valid batches for them. Ignores what it cannot read. Blocks.
    #[doc(hidden)]
    pub fn intact_copies(&self) -> impl Iterator<Item = (Arc<Log>, Range<i64>, PathBuf)> {
        let entries = self.online().flat_map(|dir| {
            fs::read_dir(dir.path()).unwrap_or_default().into_iter().map(move |entry| (dir, entry.name))
        });
        entries.flat_map(|(dir, name)| {
            let partition = name.strip_suffix(STRAY_DIR).and_then(renamed_partition);
            let log = partition.and_then(|(topic, partition)| self.get(topic, partition));
            let copies = log.as_ref().and_then(|log| copies_in(&dir.path().join(&name), log).ok());
            log.zip(copies).into_iter().flat_map(|(log, copies)| {
                copies.into_iter().map(move |(offsets, file)| (Arc::clone(&log), offsets, file))
            })
        })
    }
}

fn copies_in(stray: &Path, log: &Log) -> Result<Vec<(Range<i64>, PathBuf)>, StorageError> {
    let mut lost = lost_offsets::read(&log.path().join(lost_offsets::START))?;
    // Retention or an operator has deleted later records too.
    lost.retain(|range| range.end == log.log_start_offset());
    lost.extend(log.damaged_offsets().into_iter().filter(|range| log.is_lost(range)));
    if lost.is_empty() || partition_metadata::read(stray)? != Some(log.topic_id()) {
        return Ok(Vec::new());
    }
    let mut copies = Vec::new();
    for entry in fs::read_dir(stray)?.iter().filter(|entry| matches!(parse_offset_file(&entry.name), Some((_, LOG)))) {
        let path = stray.join(&entry.name);
        let file = File::open(&path)?;
        for range in &lost {
            copies.extend(valid_offsets(&file, entry.len, range).ok().flatten().map(|found| (found, path.clone())));
        }
    }
    Ok(copies)
}

/// The offsets of `wanted` that the file has, if their batches are valid.
fn valid_offsets(file: &File, size: u64, wanted: &Range<i64>) -> Result<Option<Range<i64>>, StorageError> {
    let (mut scanner, mut found) = (BatchScanner::new(file, 0, size), None);
    while let Some(at) = scanner.next()?.filter(|at| at.header.base_offset < wanted.end) {
        if at.header.base_offset >= wanted.start {
            let first = found.map_or(at, |(first, _)| first);
            found = Some((first, at));
        }
    }
    let Some((first, last)) = found else { return Ok(None) };
    let mut reader = BatchReader::new(file, first.position, last.end());
    while reader.position() < last.end().min(first.position + VERIFIED_BYTES_MAX) {
        if !matches!(reader.next()?, Step::Batch(_)) {
            return Ok(None);
        }
    }
    Ok(Some(first.header.base_offset..last.header.next_offset()))
}
