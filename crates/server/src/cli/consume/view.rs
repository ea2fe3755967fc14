//! [`View`]: the records that `ottla consume` shows. [`Look`]: the output format of `ottla consume` and `ottla get`.

use std::io::{self, IsTerminal as _, Write as _};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use indicatif::ProgressBar;
use ottla_client::ConsumerRecord;
use ottla_env::diagnostic::Diagnostics;
use ottla_records::{CSV_HEADER, Coverage, Decoder, Filter};

use super::fields::FieldExport;
use super::{ConsumeArgs, ShapeArgs};
use crate::cli::connect::ConnectArgs;
use crate::cli::interrupts::Interrupts;
use crate::cli::record_format::RecordFormat;
use crate::output;

/// How records are written to standard output.
#[derive(Debug)]
pub(in crate::cli) struct Look {
    format: RecordFormat,
    decoder: Decoder,
    /// Whether to decode every record.
    decodes: bool,
    is_terminal: bool,
    has_heading: AtomicBool,
}

impl Look {
    /// The output format in the flags.
    pub(in crate::cli) fn new(shape: &ShapeArgs, connect: &ConnectArgs) -> anyhow::Result<Self> {
        let format = shape.record_format()?;
        let schemas = connect.schemas(shape.schema_registry.as_deref())?;
        Ok(Self {
            decodes: shape.decode || schemas.is_some() || format == RecordFormat::Csv,
            format,
            decoder: Decoder::new(schemas.map(Arc::new)),
            is_terminal: io::stdout().is_terminal(),
            has_heading: AtomicBool::new(false),
        })
    }

    /// The decoder, with the schema registry in the flags.
    pub(in crate::cli) fn decoder(&self) -> &Decoder {
        &self.decoder
    }

    /// Writes the heading before the first record, if the format has one.
    pub(in crate::cli) fn write_heading(&self, out: &mut Vec<u8>) {
        if self.format == RecordFormat::Csv && !self.has_heading.swap(true, Ordering::Relaxed) {
            out.extend_from_slice(CSV_HEADER.as_bytes());
        }
    }

    /// Writes a record.
    pub(in crate::cli) async fn write(&self, record: &ConsumerRecord, out: &mut Vec<u8>) {
        // On a terminal, records of internal topics are decoded. A program gets the original bytes.
        let decodes = self.decodes || self.is_terminal && Decoder::is_internal(&record.topic);
        if decodes && self.format == RecordFormat::Json {
            return out.extend_from_slice(self.decoder.saved_line(record).await.as_bytes());
        }
        let decoded = if decodes { Some(self.decoder.decode(record).await) } else { None };
        self.format.write(out, record, decoded.as_ref(), self.is_terminal);
    }
}

/// Where records go.
#[derive(Debug)]
enum Output {
    Lines(Look),
    Fields(Box<FieldExport>),
}

/// The records to show, and their output format.
#[derive(Debug)]
pub(super) struct View {
    filter: Filter,
    decoder: Decoder,
    output: Output,
    coverage: Coverage,
    diagnostics: Diagnostics,
    /// With `--exit`, warnings wait for the end. Otherwise there may be no end, so they are printed at once.
    has_end: bool,
}

/// The outcome of writing some records.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Written {
    /// Number of records that were shown or filtered out.
    pub(super) passed: usize,
    /// Number of records that were shown.
    pub(super) shown: u64,
}

impl View {
    /// The view in the flags.
    pub(super) fn new(args: &ConsumeArgs) -> anyhow::Result<Self> {
        let filter = args.condition.as_deref().map(|condition| Filter::default().with_condition(condition));
        let (decoder, output) = match FieldExport::new(args)? {
            Some(export) => {
                let schemas = args.connect.schemas(args.shape.schema_registry.as_deref())?;
                (Decoder::new(schemas.map(Arc::new)), Output::Fields(Box::new(export)))
            }
            None => {
                let look = Look::new(&args.shape, &args.connect)?;
                (look.decoder().clone(), Output::Lines(look))
            }
        };
        Ok(Self {
            decoder,
            output,
            filter: filter.transpose()?.unwrap_or_default(),
            coverage: Coverage::default(),
            diagnostics: output::diagnostics(),
            has_end: args.exit,
        })
    }

    /// Prints what the filter could not evaluate to standard error, each warning once.
    pub(super) fn warn(&self) {
        for warning in self.coverage.warnings(&self.filter, self.has_end) {
            self.diagnostics.report("incomplete_search", &warning, |first| first.with_message(&warning));
        }
        if self.coverage.has_schema_error() && self.decoder.schemas().is_none() {
            self.diagnostics.report("no_schema_registry", "", |first| {
                first.with_message("Use --schema-registry URL to search records that have a schema.")
            });
        }
    }

    /// Writes the output of a format that needs all records first.
    pub(super) fn finish(self, interrupts: &Interrupts) -> anyhow::Result<ExitCode> {
        match self.output {
            Output::Lines(_) => Ok(ExitCode::SUCCESS),
            Output::Fields(export) => export.finish(&self.decoder, interrupts),
        }
    }

    /// Writes the matching records, at most `most`.
    pub(super) async fn write(
        &mut self,
        records: &[ConsumerRecord],
        most: u64,
        out: &mut Vec<u8>,
        progress: &ProgressBar,
    ) -> anyhow::Result<Written> {
        out.clear();
        if let Output::Lines(look) = &self.output {
            look.write_heading(out);
        }
        let mut written = Written::default();
        for record in records {
            if written.shown == most {
                break;
            }
            written.passed += 1;
            if !self.filter.is_open()
                && !self.filter.matches_with_coverage(&self.decoder, record, &mut self.coverage).await
            {
                continue;
            }
            match &mut self.output {
                Output::Lines(look) => self.diagnostics.scope(look.write(record, out)).await,
                Output::Fields(export) => export.add(&self.decoder, record).await?,
            }
            written.shown += 1;
        }
        if !self.has_end {
            self.warn();
        }
        let mut stdout = io::stdout().lock();
        stdout.write_all(out)?;
        stdout.flush()?;
        progress.inc(written.shown);
        Ok(written)
    }
}
