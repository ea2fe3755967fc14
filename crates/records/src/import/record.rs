//! [`FileRecord`] and [`Summary`]: what is read from a file of any format.

use serde::Serialize;

use crate::file::Header;
use crate::format::{Encoded, Misfit};
use crate::load::SizeLimits;

/// The error if a file has fewer records than it had during validation.
pub(super) const TRUNCATED: &str = "the file was truncated while it was read";

/// Sees every record and can reject it. If the file is invalid, it can see the records several times.
pub(super) type Check<'c> = dyn FnMut(&FileRecord) -> Result<(), String> + 'c;

/// The record of a CSV row or of a JSON value.
#[derive(Debug)]
pub struct FileRecord {
    pub line: u64,
    pub key: Option<Vec<u8>>,
    pub value: Vec<u8>,
    /// The value before it was encoded with a schema.
    pub json: String,
}

impl FileRecord {
    /// Checks that the producer and the topic accept the record.
    pub fn check(&self, limits: &SizeLimits, headers: &[Header]) -> Result<(), String> {
        if limits.is_compacted && self.key.is_none() {
            return Err("a compacted topic requires a key; use --key-column".to_owned());
        }
        limits.check(self.key.as_deref(), Some(&self.value), headers)
    }
}

/// What was detected in a file.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Summary {
    pub rows: u64,
    /// The name and the type of each column.
    pub columns: Vec<(String, String)>,
    /// The encoding, the layout and the skipped lines.
    pub notes: Vec<String>,
    pub is_json: bool,
    /// Whether the first value is a saved Kafka record, with its partition and offset.
    pub is_export: bool,
}

pub(super) fn unambiguous(encoded: Encoded) -> Result<Vec<u8>, Misfit> {
    match encoded.ambiguity {
        Some(cause) => Err(Misfit::new(cause)),
        None => Ok(encoded.bytes),
    }
}
