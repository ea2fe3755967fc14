//! [`Console`]: prints results, and copies them into the file of SPOOL.

use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;

use crossterm::{cursor, terminal};
use ottla_env::fs::File;
use serde_json::Value;

use super::OutputFormat;
use super::grid::Space;
use crate::output;

/// Width of what is no terminal.
const WIDTH: usize = 80;

/// Prints results, and copies them into the file of SPOOL.
#[derive(Debug)]
pub(super) struct Console {
    pub(super) format: OutputFormat,
    /// `SET CLI WRAP`: whether a value goes on in further lines, or ends with dots.
    pub(super) wraps: bool,
    /// `SET CLI COLUMN-WIDTH`; 0 fits the columns to their values.
    pub(super) column_width: usize,
    pub(super) is_terminal: bool,
    /// Rows of a query that [`Self::flush`] has not written yet.
    pub(super) rows: String,
    spool: Option<(File, u64)>,
}

impl Console {
    pub(super) fn new(format: OutputFormat) -> Self {
        let is_terminal = io::stdout().is_terminal();
        Self { format, wraps: true, column_width: 0, is_terminal, rows: String::new(), spool: None }
    }

    /// Whether the format holds only the rows of queries.
    pub(super) fn exports(&self) -> bool {
        matches!(self.format, OutputFormat::Csv | OutputFormat::Parquet)
    }

    /// Prints a text and ends the line. With CSV and Parquet, it goes to standard error.
    pub(super) fn print(&mut self, text: &str) -> io::Result<()> {
        self.flush()?;
        let text = text.trim_end_matches('\n');
        if self.exports() {
            output::note(text);
            return self.note(&format!("{text}\n"));
        }
        self.write(&format!("{text}\n"))
    }

    /// Prints a warning of the server or of an export.
    pub(super) fn warn(&mut self, warning: impl std::fmt::Display) -> io::Result<()> {
        self.print(&format!("WARNING: {warning}"))
    }

    /// Prints a row with the next [`Self::flush`], and ends the line.
    pub(super) fn add_row(&mut self, text: &str) {
        self.rows.extend([text.trim_end_matches('\n'), "\n"]);
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        let rows = std::mem::take(&mut self.rows);
        if rows.is_empty() { Ok(()) } else { self.write(&rows) }
    }

    /// Writes a text to standard output. A terminal gets symbols for the control characters in records.
    fn write(&mut self, text: &str) -> io::Result<()> {
        self.note(text)?;
        let mut out = io::stdout().lock();
        let safe = self.is_terminal.then(|| output::visible(&text.replace("\r\n", "\n")));
        out.write_all(safe.as_deref().unwrap_or(text).as_bytes())?;
        out.flush()
    }

    /// Clears the terminal.
    pub(super) fn clear(&self) -> io::Result<()> {
        crossterm::execute!(io::stdout(), terminal::Clear(terminal::ClearType::All), cursor::MoveTo(0, 0))
    }

    /// Writes a text into the file of SPOOL alone.
    pub(super) fn note(&mut self, text: &str) -> io::Result<()> {
        if let Some((file, length)) = &mut self.spool {
            file.write_all_at(text.as_bytes(), *length)?;
            *length += text.len() as u64;
        }
        Ok(())
    }

    /// Begins to copy into a file, which is replaced.
    pub(super) fn begin_spool(&mut self, path: &Path) -> io::Result<()> {
        self.spool = Some((File::create(path)?, 0));
        Ok(())
    }

    /// Ends the copy, and returns the path of its file.
    pub(super) fn end_spool(&mut self) -> Option<String> {
        self.spool.take().map(|(file, _)| file.path().display().to_string())
    }

    fn width(&self) -> usize {
        terminal::size().ok().filter(|(width, _)| *width > 0).map_or(WIDTH, |(width, _)| usize::from(width))
    }

    /// Prints a table with the columns as wide as they need to be.
    pub(super) fn table(&mut self, head: &[&str], rows: &[Vec<String>]) -> io::Result<()> {
        let text = table(head, rows, self.width());
        self.print(&text)
    }

    pub(super) fn space(&self) -> Space {
        Space { width: self.width(), is_terminal: self.is_terminal, column_width: self.column_width, wraps: self.wraps }
    }
}

/// A table with a line below the head and one at the end, no longer than the terminal is wide.
pub(super) fn table(head: &[&str], rows: &[Vec<String>], terminal: usize) -> String {
    let longest = |cell: &str| cell.lines().map(|line| line.chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = head
        .iter()
        .enumerate()
        .map(|(at, name)| {
            rows.iter().filter_map(|row| row.get(at)).map(|cell| longest(cell)).fold(longest(name), usize::max)
        })
        .collect();
    let line = |cells: Vec<&str>| {
        let padded: Vec<String> = cells.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        format!(" {} \n", padded.join(" | "))
    };
    let length: usize = widths.iter().map(|width| width + 3).sum();
    let separator = format!("{}\n", "-".repeat(length.saturating_sub(1).min(terminal)));
    let body: String = rows.iter().map(|row| line(row.iter().map(String::as_str).collect())).collect();
    format!("{}{separator}{body}{separator}", line(head.to_vec()))
}

/// A value as ksqlDB prints it: texts without quotes, maps with equal signs.
pub(super) fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(elements) => {
            format!("[{}]", elements.iter().map(plain).collect::<Vec<_>>().join(", "))
        }
        Value::Object(fields) => {
            let fields: Vec<String> = fields.iter().map(|(name, value)| format!("{name}={}", plain(value))).collect();
            format!("{{{}}}", fields.join(", "))
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_look_as_in_ksqldb() {
        let rows = [vec!["replicas".to_owned(), "3".to_owned()], vec!["f".to_owned(), "AVRO".to_owned()]];
        let expected = concat!(
            " Variable Name | Value \n",
            "-----------------------\n",
            " replicas      | 3     \n",
            " f             | AVRO  \n",
            "-----------------------\n"
        );
        assert_eq!(table(&["Variable Name", "Value"], &rows, 80), expected);
    }

    #[test]
    fn nested_values_look_as_in_ksqldb() {
        assert_eq!(plain(&serde_json::json!({"a": [1, "b", null]})), "{a=[1, b, null]}");
    }
}
