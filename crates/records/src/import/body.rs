//! [`Body`]: the first pass over the rows. It separates data from repeated headers, totals and footers.

use super::column::Column;
use super::error::{Fix, InvalidFile};
use super::evidence::is_placeholder;
use super::header::is_value;
use super::layout::Layout;
use super::number::is_identifier;
use super::options::{Options, quoted};
use super::rows::{Row, Rows};
use super::source::Source;
use super::text_rows;
use super::totals::{Total, Totals, mentions_total};

/// The limits of a footer. A longer one is treated as data.
const MAX_FOOTER_ROWS: usize = 50;
const MAX_FOOTER_ROW_BYTES: usize = 4_000;
const MAX_REPEATED_HEADERS: usize = 100_000;

/// Whether a text starts like a footnote. Below a wide table, any `Label: text` counts.
fn is_remark(text: &str, columns: usize) -> bool {
    const LABELS: [&str; 12] =
        ["source", "sources", "note", "notes", "quelle", "stand", "fuente", "fonte", "注", "数据来源", "出典", "資料"];
    let label = text.split_once([':', '：']).map(|(label, _)| label.trim().to_lowercase());
    text.starts_with(['#', '*', '_', '©', '※'])
        || text.starts_with("--")
        || columns > 5 && text.ends_with('。')
        || label.is_some_and(|label| {
            LABELS.contains(&label.as_str())
                || columns > 5 && label.starts_with(char::is_alphabetic) && !text.contains("://")
        })
}

/// What the first pass has seen of the rows above the footer.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Extent {
    pub(super) rows: u64,
    pub(super) last_line: u64,
    /// The lowest number of numbers and dates in a row.
    pub(super) fewest_values: Option<usize>,
    /// Whether a row does not line up with the columns, or is a single cell below a gap.
    pub(super) is_irregular: bool,
}

pub(super) struct Body<'a> {
    layout: &'a Layout,
    options: &'a Options,
    columns: &'a mut [Column],
    totals: Totals,
    errors: InvalidFile,
    /// The number of imported rows that are labeled as totals, and the line of the first.
    subtotals: Option<(u64, u64)>,
    /// The number of gaps between imported rows, and the line after the first.
    gaps: Option<(u64, u64)>,
    pub(super) extent: Extent,
    /// The lines of the repeated headers. The other skipped rows follow the data.
    pub(super) repeated: Vec<u64>,
    pub(super) notes: Vec<String>,
}

impl<'a> Body<'a> {
    /// Shows the cells of all data rows to their columns.
    pub(super) fn read(
        source: &Source,
        layout: &'a Layout,
        options: &'a Options,
        columns: &'a mut [Column],
    ) -> Result<Self, InvalidFile> {
        let (totals, errors) = (Totals::new(columns.len()), InvalidFile::default());
        let mut body = Self {
            layout,
            options,
            columns,
            totals,
            errors,
            subtotals: None,
            gaps: None,
            extent: Extent::default(),
            repeated: Vec::new(),
            notes: Vec::new(),
        };
        let outcome = body.read_rows(source);
        // This error takes precedence, because another table explains rows of another width.
        if !options.keep_text_rows {
            text_rows::check(source, layout, options, body.columns, body.extent)?;
        }
        outcome.map(|()| body)
    }

    fn read_rows(&mut self, source: &Source) -> Result<(), InvalidFile> {
        let (layout, options) = (self.layout, self.options);
        let mut rows = Rows::new(source, layout.dialect.clone());
        // The latest complete row and those after it, which may turn out to be a total and a footer.
        let (mut row, mut held) = (Row::default(), Vec::<Row>::new());
        loop {
            match rows.read(&mut row) {
                Ok(false) => break,
                Ok(true) if layout.is_header(&row) && self.repeated.len() == MAX_REPEATED_HEADERS => {
                    return Err(InvalidFile::in_line(
                        row.line,
                        format!("the header repeats more than {MAX_REPEATED_HEADERS} times"),
                    ));
                }
                Ok(true) if layout.is_header(&row) => self.repeated.push(row.line),
                Ok(true) if held.is_empty() || held.len() <= MAX_FOOTER_ROWS && self.may_be_footer(&row) => {
                    held.push(row.clone())
                }
                Ok(true) => {
                    held.iter().try_for_each(|row| self.add(row, false))?;
                    held.truncate(1);
                    std::mem::swap(&mut held[0], &mut row);
                }
                Err(error) if error.fixes.is_empty() => {
                    self.errors.add(error)?;
                    return Err(std::mem::take(&mut self.errors).fixed_by(None));
                }
                Err(error) => self.errors.add(error)?,
            }
        }
        self.finish(held)?;
        self.notes.extend((rows.empty > 0).then(|| format!("skipped rows without any value: {}", rows.empty)));
        // A header of numbers cannot be distinguished from data. In a double-spaced file, a gap means nothing.
        if let Some((_, line)) = self.gaps.filter(|(gaps, _)| gaps * 2 < self.extent.rows) {
            let last = line - 1;
            self.notes.push(format!("line {line} follows a gap; if it starts another table, use --last-line {last}"));
        }
        self.notes.extend(options.last_line.map(|line| format!("skipped any rows after line {line}")));
        let is_unused = |line: &&u64| **line <= layout.dialect.last_line && rows.skipped.binary_search(line).is_err();
        if let Some(line) = options.skip_lines.iter().find(is_unused) {
            self.errors.add(InvalidFile::in_line(*line, "no row starts here; correct --skip-line"))?;
        }
        std::mem::take(&mut self.errors).into_result()
    }

    fn may_be_footer(&self, row: &Row) -> bool {
        let is_short = row.len() == 1 && self.columns.len() > 1 || row.width < self.layout.named;
        is_short
            && row.bytes() <= MAX_FOOTER_ROW_BYTES
            && !is_value(row.cell(0).trim())
            && !is_placeholder(row.cell(0).trim())
    }

    /// Whether the last of these rows is a note, and not a truncated or almost empty row of data.
    fn ends_with_footer(&self, held: &[Row]) -> bool {
        let ([previous, rest @ ..], [_, .., last]) = (held, held) else { return false };
        let (text, is_set_apart) = (last.cell(0).trim(), rest.iter().any(|row| row.follows_gap));
        let has_mark = |row: &Row| is_remark(row.cell(0).trim(), self.layout.named);
        let is_marked = rest.iter().any(has_mark) && !has_mark(previous);
        let is_misfit = self.columns[0].is_typed_in_more_than(rest.len())
            && !is_identifier(previous.cell(0))
            && !self.options.is_null(text);
        let is_sentence = text.starts_with(char::is_alphabetic) && text.contains(' ');
        match last.filled().count() {
            _ if last.width >= self.layout.named => is_misfit && (is_set_apart || is_marked || is_sentence),
            1 => is_set_apart || is_marked || is_misfit && is_sentence,
            cells => {
                is_set_apart
                    && (cells == 2 && self.layout.named > 3 || mentions_total(text) && !self.options.keep_totals)
            }
        }
    }

    fn finish(&mut self, mut held: Vec<Row>) -> Result<(), InvalidFile> {
        let data = (1..=held.len()).rev().find(|end| !self.ends_with_footer(&held[..*end])).unwrap_or(0);
        let footer = held.split_off(data);
        held.iter().enumerate().try_for_each(|(index, row)| self.add(row, index + 1 == data))?;
        self.notes.extend(
            footer.iter().map(|row| format!("skipped line {} below the data: {}", row.line, quoted(&row.joined(" ")))),
        );
        if let [first, others @ ..] = self.repeated.as_slice() {
            let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
            self.notes.push(format!("skipped the repeated header in line {first}{others}"));
        }
        if let Some((count, line)) = self.subtotals {
            self.notes.push(format!(
                "warning: rows that are labeled as totals are imported ({count}, the first in line {line}); exclude them \
                 from sums, or use --skip-line"
            ));
        }
        Ok(())
    }

    fn add(&mut self, row: &Row, is_last: bool) -> Result<(), InvalidFile> {
        self.extent.last_line = row.line;
        self.extent.is_irregular |= row.follows_gap && row.len() == 1;
        if let Err(error) = self.layout.check(row, self.options.ragged) {
            self.extent.is_irregular = true;
            // One option can resolve all such rows, however many there are.
            let is_known = error.fixes.first().is_some_and(|fix| self.errors.fixes.contains(fix));
            return if is_known && self.errors.is_long() { Ok(()) } else { self.errors.add(error) };
        }
        let line = row.line;
        match (!self.options.keep_totals).then(|| self.totals.add(row)).flatten() {
            Some(Total { is_labeled: true, is_sum: true, .. }) if is_last => {
                self.notes.push(format!(
                    "skipped line {line}, which is the total of the rows above; --keep-totals imports it"
                ));
                return Ok(());
            }
            Some(Total { column, has_gap: true, .. }) if is_last => {
                let cause = format!("the row may be a total; use --skip-line {line}, or --keep-totals if it is data");
                return self.errors.add(
                    InvalidFile::in_cell(line, column, &self.columns[column].name, cause).fixed_by(Fix::SkipLine(line)),
                );
            }
            Some(Total { is_labeled: true, .. }) => self.subtotals.get_or_insert((0, line)).0 += 1,
            _ => {}
        }
        let mut values = 0;
        for (index, cell) in row.filled().filter(|(_, cell)| !self.options.is_null(cell)) {
            values += usize::from(self.columns[index].observe(line, cell, row.is_cell_quoted(index)));
        }
        self.extent.fewest_values = Some(self.extent.fewest_values.map_or(values, |fewest| fewest.min(values)));
        if row.follows_gap && self.extent.rows > 0 {
            self.gaps.get_or_insert((0, line)).0 += 1;
        }
        self.extent.rows += 1;
        Ok(())
    }
}
