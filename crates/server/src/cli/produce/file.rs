//! The flags of `ottla import` and `ottla produce --csv`, and the thread that validates and reads the file.

use std::io::{self, Read, Seek as _};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Args;
use ottla_env::{fs, task};
use ottla_records::import::{FileRecord, Import, InvalidFile, Options, Source, Summary, Target, argument};
use ottla_records::load::SizeLimits;
use ottla_records::stream::FileStream;
use tokio::sync::mpsc;
use unicode_width::UnicodeWidthStr as _;

use crate::cli::units::count;
use crate::output;

/// The size of the batches in which records leave the reading thread, and the number that it reads ahead.
const BATCH_BYTES: usize = 64 << 10;
const BATCHES_AHEAD: usize = 4;
pub(super) const HEADING: &str = "CSV";

// Flags that describe a file.
#[derive(Debug, Default, Args)]
pub(super) struct FileArgs {
    /// Column to use as the key
    #[arg(long, value_name = "COLUMN", help_heading = HEADING)]
    pub(super) key_column: Option<String>,
    /// Validate the file and print the values as JSON instead of writing them
    #[arg(long, help_heading = HEADING)]
    pub(super) dry_run: bool,
    /// Type of a column: text, number, boolean, date, time, timestamp or base64; repeatable [default: detected]
    #[arg(long = "type", value_name = "COLUMN=TYPE", help_heading = HEADING)]
    types: Vec<String>,
    /// Text that means null, such as n/a; repeatable
    #[arg(long = "null", value_name = "TEXT", allow_hyphen_values = true, help_heading = HEADING)]
    nulls: Vec<String>,
    /// Decimal separator: a period or a comma [default: detected]
    #[arg(long, value_name = "CHARACTER", help_heading = HEADING)]
    decimal_separator: Option<String>,
    /// Order of day, month and year: dmy, mdy or ymd [default: detected]
    #[arg(long, value_name = "ORDER", help_heading = HEADING)]
    date_order: Option<String>,
    /// Delimiter: one character, or `tab` [default: detected]
    #[arg(long, value_name = "CHARACTER", help_heading = HEADING)]
    delimiter: Option<String>,
    /// Encoding of a file without a byte order mark, such as windows-1252 [default: detected]
    #[arg(long, value_name = "NAME", help_heading = HEADING)]
    encoding: Option<String>,
    /// Line number of the header; earlier lines are skipped [default: detected]
    #[arg(long, value_name = "N", help_heading = HEADING)]
    header_line: Option<u64>,
    /// Column names for a file without a header; with --header-line, they replace those of the header
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = HEADING)]
    columns: Vec<String>,
    /// Skip the row that starts on this line; repeatable
    #[arg(long = "skip-line", value_name = "N", value_delimiter = ',', help_heading = HEADING)]
    skip_lines: Vec<u64>,
    /// Skip the rows that start after this line, such as a second table
    #[arg(long, value_name = "N", overrides_with = "last_line", help_heading = HEADING)]
    last_line: Option<u64>,
    /// Import rows that look like units, a title, a note or another header
    #[arg(long, help_heading = HEADING)]
    keep_text_rows: bool,
    /// Import a last row that looks like a total
    #[arg(long, help_heading = HEADING)]
    keep_totals: bool,
    /// Accept rows that lack cells at their end, or have additional empty ones
    #[arg(long, help_heading = HEADING)]
    ragged: bool,
    /// Remove leading and trailing white space from quoted cells too
    #[arg(long, help_heading = HEADING)]
    trim: bool,
    /// Remove the apostrophes that a CSV export puts before text such as =A1
    #[arg(long, help_heading = HEADING)]
    unescape_formulas: bool,
}

/// Everything that the reading thread needs.
pub(super) struct Reader {
    pub(super) path: PathBuf,
    pub(super) options: Options,
    pub(super) topic: String,
    pub(super) targets: (Target, Target),
    pub(super) limits: SizeLimits,
    pub(super) headers: Vec<(String, Option<Vec<u8>>)>,
}

/// Records, or `None` after the last one.
type Next = anyhow::Result<Option<Vec<FileRecord>>>;

impl FileArgs {
    /// Adds the flags to the options of `ottla import`, if any.
    pub(super) fn options(&self, import: Option<&Options>) -> Options {
        Options {
            key_column: self.key_column.clone(),
            delimiter: self.delimiter.clone(),
            encoding: self.encoding.clone(),
            header_line: self.header_line,
            columns: self.columns.clone(),
            skip_lines: self.skip_lines.clone(),
            last_line: self.last_line,
            keep_text_rows: self.keep_text_rows,
            keep_totals: self.keep_totals,
            ragged: self.ragged,
            trim: self.trim,
            unescape_formulas: self.unescape_formulas,
            decimal_separator: self.decimal_separator.clone(),
            date_order: self.date_order.clone(),
            types: self.types.clone(),
            nulls: self.nulls.clone(),
            ..import.cloned().unwrap_or_default()
        }
    }
}

impl Reader {
    /// Reads in a thread, so that a signal can end the command. Records arrive once the whole file is validated.
    pub(super) fn start(self) -> io::Result<mpsc::Receiver<Next>> {
        let (sender, receiver) = mpsc::channel(BATCHES_AHEAD);
        task::thread("file", move || {
            let end = self.read(&sender).map(|()| None);
            let _ = sender.blocking_send(end);
        })?;
        Ok(receiver)
    }

    fn read(self, sender: &mpsc::Sender<Next>) -> anyhow::Result<()> {
        let Self { path, options, topic, targets, limits, headers } = self;
        let source = Source::File(open(&path)?);
        let (progress, mut validated) = (output::counter("records validated", true), 0_u64);
        let source = if options.is_import { source.decompressed(u64::MAX) } else { Ok(source) };
        let import = source.and_then(|source| {
            Import::validate(source, &options, targets, &mut |record| {
                validated += 1;
                if validated.is_multiple_of(1_024) {
                    progress.set_position(validated);
                }
                record.check(&limits, &headers)
            })
        });
        progress.finish_and_clear();
        let import =
            import.map_err(|error| with_command(&error)).with_context(|| format!("nothing was written to {topic}"))?;
        if let Some(warning) = limits.warning() {
            output::note(&warning);
        }
        print_summary(&import.summary);
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for (number, record) in (1..).zip(import.records()) {
            let record = record?;
            bytes += size_of::<FileRecord>() + record.json.len() + record.key.as_ref().map_or(0, Vec::len);
            batch.push(record);
            if bytes >= BATCH_BYTES || number == import.summary.rows {
                bytes = 0;
                if sender.blocking_send(Ok(Some(std::mem::take(&mut batch)))).is_err() {
                    break;
                }
            }
        }
        Ok(())
    }
}

fn print_summary(summary: &Summary) {
    summary.notes.iter().for_each(|note| output::note(note));
    if summary.is_export {
        output::note(
            "warning: the file looks like saved records; `ottla produce --json` restores their keys and values",
        );
    }
    let width = summary.columns.iter().map(|(name, _)| name.width()).max().unwrap_or_default().min(40);
    for (name, kind) in &summary.columns {
        output::note(&format!("  {name}{}  {kind}", " ".repeat(width.saturating_sub(name.width()))));
    }
    if let Some((path, records)) = &summary.nested_records {
        let outcome = format!("the array in {} as {}", argument(path), count(*records as usize, "record"));
        command(&outcome, &format!("--records {}", argument(path))).lines().for_each(output::note);
    }
    let noun = match summary {
        Summary { is_text: true, .. } => "line",
        Summary { is_json: true, .. } => "record",
        _ => "row",
    };
    output::note(&format!("{} validated", count(summary.rows as usize, noun)));
}

/// Adds the command that imports the file.
fn with_command(error: &InvalidFile) -> anyhow::Error {
    let Some(flags) = error.flags() else { return error.clone().into() };
    anyhow::anyhow!("{error}\n{}", command(error.outcome(), &flags))
}

/// The current command with additional flags. Only those are shown if an argument may be a secret.
fn command(outcome: &str, flags: &str) -> String {
    let given = Vec::from_iter(std::env::args_os().map(|word| argument(&word.to_string_lossy())));
    let is_private = |word: &String| {
        let word = word.to_lowercase();
        ["password", "secret", "token", "sasl.", "ssl.", "auth", "@"].iter().any(|part| word.contains(part))
    };
    match given.iter().any(is_private) {
        true => format!("To import {outcome}, add: {flags}"),
        false => format!("To import {outcome}, run:\n  {} {flags}", given.join(" ")),
    }
}

/// Opens a file. Standard input (`-`) and files that cannot seek are copied, because they are read more than once.
fn open(path: &Path) -> anyhow::Result<FileStream> {
    if path == Path::new("-") {
        return copy(io::stdin().lock(), "standard input");
    }
    let file = fs::File::open(path)?;
    // `fs::File` reads at offsets, which a pipe does not have.
    let mut stream = std::fs::File::from(file.as_fd().try_clone_to_owned()?);
    if stream.stream_position().is_err() { copy(stream, &path.to_string_lossy()) } else { Ok(FileStream::new(file)) }
}

fn copy(mut input: impl Read, name: &str) -> anyhow::Result<FileStream> {
    let copy = FileStream::temporary().and_then(|mut copy| io::copy(&mut input, &mut copy).map(|_| copy));
    copy.with_context(|| format!("cannot copy {name} to a temporary file; set TMPDIR, or specify a regular file"))
}
