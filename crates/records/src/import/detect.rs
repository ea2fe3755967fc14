//! Selects the format of a file, and validates the file in that format.
//!
//! A file that is valid JSON or CSV is read as such whatever its name. The exception is a log without a header, whose
//! timestamps would be split or whose first entry would become column names, unless it is named like a table.

use super::document::{Document, Format};
use super::error::{Fix, InvalidFile};
use super::lines::Lines;
use super::log::{self, Sample};
use super::options::Options;
use super::record::{Check, Summary};
use super::source::Source;
use super::table::Table;
use super::target::Targets;
use super::{Content, avro, parquet};

/// The values of `--format`.
pub const FORMATS: [&str; 5] = ["csv", "json", "lines", "parquet", "avro"];

const TIMESTAMPS: &str = "the comma in each timestamp is not a delimiter; --format csv splits the lines there";

type Validated = Result<(Content, Summary), InvalidFile>;

/// A file and how to import it.
pub(super) struct File<'a> {
    pub(super) source: Source,
    pub(super) options: &'a Options,
    pub(super) targets: Targets,
}

impl File<'_> {
    pub(super) fn validate(&self, check: &mut Check<'_>) -> Validated {
        let start = self.source.start()?;
        match self.options.format.as_deref().map(str::to_ascii_lowercase).as_deref() {
            _ if !self.options.is_import => self.csv(check),
            Some("csv") => self.csv(check),
            Some("json") => self.document(Format::Json, check),
            Some("lines") => self.lines(None, check),
            Some("parquet") => self.document(Format::Parquet, check),
            Some("avro") => self.document(Format::Avro, check),
            Some(_) => Err(InvalidFile::new(format!("--format must be one of {}", FORMATS.join(", ")))),
            None if parquet::is_parquet(&start) => self.document(Format::Parquet, check),
            None if start.starts_with(avro::MAGIC) => self.document(Format::Avro, check),
            None if self.options.records.is_some() => self.document(Format::Json, check),
            None => self.text(check),
        }
    }

    /// Chooses between JSON, CSV and lines.
    fn text(&self, check: &mut Check<'_>) -> Validated {
        let Self { source, options, targets } = self;
        let name = options.file_name.as_deref().unwrap_or_default();
        let is_json = Document::is_json(source, options, log::is_table_name(name))?;
        // These options describe fields, which a line does not have.
        let has_fields = options.has_csv_options() || options.key_column.is_some() || !targets.1.is_plain();
        if has_fields && is_json {
            return self.document(Format::Json, check);
        }
        if options.delimiter.is_some() || options.header_line.is_some() || !options.columns.is_empty() {
            return self.csv(check);
        }
        let sample = Sample::read(source, options)?;
        let has_log_name = log::is_log_name(name);
        let has_timestamps = sample.has_comma_in_timestamps();
        let has_comma = has_timestamps || has_log_name && sample.may_split();
        let is_log = has_comma || has_log_name;
        let keeps_table = if has_fields { !has_log_name } else { log::is_table_name(name) };
        let unsplit = |check: &mut Check<'_>| match has_fields {
            true => Err(InvalidFile::new(
                "the file is a log, which has no columns; use --format lines without --key-column and CSV options, or \
                 --format csv to split the lines at the comma of their timestamps",
            )),
            false => self.lines(Some(TIMESTAMPS), check),
        };
        if has_comma && !keeps_table && !is_json && sample.starts_with_time() && !sample.has_other_delimiters() {
            return unsplit(check);
        }
        let mut is_rejected = false;
        let mut observed = |record: &_| check(record).inspect_err(|_| is_rejected = true);
        let outcome = match is_json {
            true => self.document(Format::Json, &mut observed),
            false => self.table(has_fields || !is_log, &mut observed),
        };
        match outcome {
            Ok((Content::Csv(table), mut summary)) => {
                let is_entry =
                    table.header().is_some_and(|(_, mut names)| names.next().is_some_and(|name| sample.is_entry(name)));
                let has_header = table
                    .header()
                    .is_some_and(|(line, mut names)| !names.any(log::has_time) && !sample.has_time_above(line));
                let has_commas = table.delimiter() == b',';
                // The banner of a log is no header.
                let has_header = has_header && (sample.has_header() || !has_timestamps || !has_commas);
                let is_split = has_commas && (has_comma || !has_header && sample.may_split());
                if !keeps_table && !has_header {
                    if is_split && has_comma {
                        return unsplit(check);
                    }
                    if is_entry && !has_fields {
                        let reason = "the file is a log without a header; --format csv reads it as a table";
                        return self.lines(Some(reason), check);
                    }
                }
                let note = match is_split {
                    true => "warning: if the file is a log, the table splits its timestamps; --format lines keeps them",
                    false => "the file is a valid table; --format lines reads it as a log",
                };
                summary.notes.extend((is_split || !has_fields && (is_log || is_entry)).then(|| note.to_owned()));
                Ok((Content::Csv(table), summary))
            }
            Err(error) if has_fields => Err(error),
            // The file has the format, but the topic rejects one of its records, or it needs `--records`.
            Err(error) if is_rejected || is_json && error.flags().is_some() => Err(error),
            Err(_) if !is_json && (has_comma || !sample.has_header() && sample.has_levels()) => unsplit(check),
            Err(_) if is_log => {
                let note = match is_json {
                    true => "the file is not valid JSON; --format json shows why",
                    false => "the file is not a table; if it should be, --format csv shows why",
                };
                self.lines((!sample.has_entries()).then_some(note), check)
            }
            Err(error) if sample.has_entries() => Err(self.propose_lines(error, check)),
            outcome => outcome,
        }
    }

    /// Replaces the options that an error proposes, which would make column names of a log entry.
    fn propose_lines(&self, mut error: InvalidFile, check: &mut Check<'_>) -> InvalidFile {
        if let Ok((_, summary)) = self.lines(None, check) {
            error.propose(Fix::Format("lines"), summary.rows, "line");
        }
        error
    }

    fn csv(&self, check: &mut Check<'_>) -> Validated {
        self.table(true, check)
    }

    fn table(&self, proposes_options: bool, check: &mut Check<'_>) -> Validated {
        if self.options.records.is_some() {
            return Err(InvalidFile::new("--records applies only to JSON; remove it, or use --format json"));
        }
        let table = Table::validate(&self.source, self.options, &self.targets, proposes_options, check)?;
        let summary = table.summary.clone();
        Ok((Content::Csv(Box::new(table)), summary))
    }

    fn document(&self, format: Format, check: &mut Check<'_>) -> Validated {
        let (document, summary) = Document::validate(&self.source, format, self.options, &self.targets, check)?;
        Ok((Content::Values(Box::new(document)), summary))
    }

    /// `reason` explains why the file is not read as CSV or JSON.
    fn lines(&self, reason: Option<&str>, check: &mut Check<'_>) -> Validated {
        let (lines, mut summary) = Lines::validate(&self.source, self.options, &self.targets, check)?;
        summary.notes.extend(reason.map(str::to_owned));
        Ok((Content::Lines(lines), summary))
    }
}
