//! Imports files, for `ottla import`, `ottla produce --csv` and the console.
//!
//! ```text
//!                     ┌─ Rows ──────────────── Table ────┐
//!                     ├─ Scanner, Selection ─┐           │
//!   Source ── detect ─┼─ parquet::Reader ────┼─ Document ┼─ Import ── FileRecord
//!                     ├─ avro::Reader ───────┘           │
//!                     └─ LineReader ────────── Lines ────┘
//! ```
//!
//! The whole file is validated before the first record is returned. It is read more than once for that, so that memory
//! use does not depend on its size.

mod avro;
mod classifier;
mod codec;
mod column;
mod date;
mod detect;
mod document;
mod encoding;
mod error;
mod evidence;
#[cfg(test)]
mod format_tests;
mod layout;
mod lines;
mod log;
#[cfg(test)]
mod log_tests;
mod nested;
mod number;
mod options;
mod outcomes;
mod parquet;
mod record;
mod rows;
mod scanner;
mod selection;
#[cfg(test)]
mod selection_tests;
mod send;
#[cfg(test)]
mod skip_tests;
mod source;
mod table;
mod target;
#[cfg(test)]
mod tests;
mod value;

pub use detect::FORMATS;
use document::Document;
pub use error::InvalidFile;
use lines::Lines;
pub use options::{Options, argument};
pub use outcomes::{Incomplete, Outcomes};
use record::Check;
pub use record::{FileRecord, Summary};
pub use send::existing_records;
pub use source::Source;
use table::Table;
pub use target::Target;

/// A validated file.
#[derive(Debug)]
pub struct Import {
    content: Content,
    pub summary: Summary,
}

#[derive(Debug)]
enum Content {
    Csv(Box<Table>),
    Values(Box<Document>),
    Lines(Lines),
}

impl Import {
    /// Reads and validates the whole file, which blocks. `targets` are the formats of keys and values.
    pub fn validate(
        source: Source,
        options: &Options,
        targets: (Target, Target),
        check: &mut Check<'_>,
    ) -> Result<Self, InvalidFile> {
        let (content, summary) = detect::File { source, options, targets: targets.into() }.validate(check)?;
        Ok(Self { content, summary })
    }

    /// The records in file order. An error means that the file has changed or can no longer be read.
    pub fn records(&self) -> Box<dyn Iterator<Item = Result<FileRecord, InvalidFile>> + Send + '_> {
        match &self.content {
            Content::Csv(table) => Box::new(table.records()),
            Content::Values(document) => Box::new(document.records(self.summary.rows)),
            Content::Lines(lines) => Box::new(lines.records(self.summary.rows)),
        }
    }
}
