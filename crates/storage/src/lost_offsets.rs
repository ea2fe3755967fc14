//! Two files with offsets that no replica has. Apache Kafka and older releases ignore them.
//!
//! They are not synced: without them, the broker asks the other replicas again.

use std::ops::Range;
use std::path::Path;

use ottla_env::fs;

use crate::checked_text::{self, Words};
use crate::checkpoint::text_of;
use crate::error::StorageError;

/// The offsets by which a loss has last raised the log start offset. Nobody asked for their deletion, so it falls again
/// if an operator restores the segments.
pub(crate) const START: &str = ".ottla-lost-start";
/// The lost ranges above the log start offset. A restarted broker need not wait for other replicas to learn them, and
/// they stay known while a compaction replaces the manifest.
pub(crate) const RANGES: &str = ".ottla-lost-ranges";
const VERSION: &str = "1";

/// Removes the file if there are no ranges.
pub(crate) fn write(path: &Path, ranges: &[Range<i64>]) -> Result<(), StorageError> {
    let body = String::from_iter(ranges.iter().map(|range| format!("{} {}\n", range.start, range.end)));
    if !ranges.is_empty() {
        fs::replace_unsynced(path, checked_text::seal(VERSION, &body))?;
    } else if fs::try_exists(path)? {
        fs::remove_file(path)?;
    }
    Ok(())
}

/// Empty if the file is missing or invalid.
pub(crate) fn read(path: &Path) -> Result<Vec<Range<i64>>, StorageError> {
    let text = text_of(path)?.and_then(Result::ok).unwrap_or_default();
    let mut words = Words(checked_text::body(&text, &[VERSION]).unwrap_or_default().split_ascii_whitespace());
    Ok(std::iter::from_fn(|| Some(words.next()?..words.next()?)).collect())
}
