//! Imports CSV and JSON files, for `ottla import`, `ottla produce --csv` and the console.
//!
//! ```text
//!           ┌─ Rows ───── Table ────┐
//!   Source ─┤                       ├─ Import ── FileRecord
//!           └─ Scanner ── Document ─┘
//! ```
//!
//! The whole file is validated before the first record is returned. It is read more than once for that, so that memory
//! use does not depend on its size.

mod body;
mod column;
mod date;
mod document;
mod encoding;
mod error;
mod evidence;
#[cfg(test)]
mod format_tests;
mod header;
mod layout;
mod nested;
mod number;
mod options;
mod outcomes;
mod record;
mod rows;
mod scanner;
mod send;
mod source;
mod table;
mod target;
#[cfg(test)]
mod tests;
mod text_header;
mod text_rows;
mod totals;
mod value;

use document::Document;
pub use error::InvalidFile;
pub use options::{Options, argument};
pub use outcomes::{Incomplete, Outcomes};
use record::Check;
pub use record::{FileRecord, Summary};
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
    Json(Box<Document>),
}

impl Import {
    /// Reads and validates the whole file, which blocks. `targets` are the formats of keys and values.
    pub fn validate(
        source: Source,
        options: &Options,
        targets: (Target, Target),
        check: &mut Check<'_>,
    ) -> Result<Self, InvalidFile> {
        let is_json = match options.format.as_deref() {
            _ if !options.is_import => false,
            None => Document::is_json(&source, options)?,
            Some(format) if format.eq_ignore_ascii_case("json") => true,
            Some(format) if format.eq_ignore_ascii_case("csv") => false,
            Some(_) => return Err(InvalidFile::new("--format must be csv or json")),
        };
        if is_json {
            let (document, summary) = Document::validate(source, options, targets, check)?;
            return Ok(Self { content: Content::Json(Box::new(document)), summary });
        }
        let table = Table::validate(source, options, targets, check)?;
        Ok(Self { summary: table.summary.clone(), content: Content::Csv(Box::new(table)) })
    }

    /// The records in file order. An error means that the file has changed or can no longer be read.
    pub fn records(&self) -> Box<dyn Iterator<Item = Result<FileRecord, InvalidFile>> + Send + '_> {
        match &self.content {
            Content::Csv(table) => Box::new(table.records()),
            Content::Json(document) => Box::new(document.records(self.summary.rows)),
        }
    }
}
