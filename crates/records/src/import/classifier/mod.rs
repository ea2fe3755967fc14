//! [`Classifier`]: decides the [`RowKind`] of each row of a CSV file. [`header`] does so for the rows above the data.
//!
//! The first pass finds repeated headers, totals and footers, and shows all other rows to their columns. A row with
//! text where the others have numbers, dates or booleans can be recognized only after that. The first rows are read
//! again to find metadata, and all rows only if the first pass has seen one that could be the header of another table.

pub(super) mod header;

use std::collections::BTreeSet;

use super::column::{Column, Kind};
use super::error::{Fix, InvalidFile};
use super::evidence::{is_boolean, is_placeholder, is_usual_marker, is_value};
use super::layout::Layout;
use super::options::{Options, quoted};
use super::rows::{Row, Rows, trimmed};
use super::source::Source;
use super::{date, number};

/// The limits of a footer. A longer one is treated as data.
const MAX_FOOTER_ROWS: usize = 50;
const MAX_FOOTER_ROW_BYTES: usize = 4_000;
const MAX_REPEATED_HEADERS: usize = 100_000;
/// Most rows of metadata below a header, and most titles above one.
const MAX_ROWS: usize = 8;
/// The number of metadata rows that is plausible even if a file has fewer rows of data.
pub(super) const USUAL_ROWS: u64 = 3;
/// A header can have one number or date, such as a year, for this many different labels.
const LABELS_PER_VALUE: usize = 4;
/// The limits of the words for missing values that are collected from a file.
const MAX_MARKERS: usize = 1_000;
const MAX_MARKER_BYTES: usize = 100;
const TYPE_NAMES: &str = "int,integer,long,float,double,decimal,number,numeric,date,datetime,timestamp,bool,boolean";
const TOTAL_LABELS: &str = "total,totals,subtotal,grand total,sum,summe,gesamt,gesamtsumme,gesamtergebnis,zwischensumme,\
                            total général,total general,somme,totale,totaal,suma,summa,razem,итого,всего,合計,合计,总计,합계";
/// With fewer rows, a value too often equals their sum by chance.
const MIN_SUMMED_ROWS: u64 = 3;

/// What a row seems to be, unless it is data or a copy of the header.
enum RowKind {
    /// A title or a comment above the header in this line.
    Title(u64),
    /// The numbers of the columns, below the header in this line.
    ColumnNumbers(u64),
    /// Units, descriptions or a second row of names below the header.
    Metadata,
    /// A title above a repeated header.
    RepeatedTitle,
    /// The header of another table, below the titles in these lines.
    OtherTable(Vec<u64>),
    /// A last row with a label or a sum in the column with this index and name.
    Total(usize, String),
    /// A note below the data.
    Footer,
}

impl RowKind {
    /// Any such row can also be data, so the file is invalid until an option decides.
    fn refuse(self, row: &Row) -> Result<(), InvalidFile> {
        const KEEP: &str = "--keep-text-rows if it is data";
        let (line, text) = (row.line, quoted(&row.joined(" ")));
        let ambiguous = |cause: String, fix: Fix| Err(InvalidFile::in_line(line, cause).fixed_by(fix));
        match self {
            Self::Title(header) => {
                let cause = format!(
                    "{text} looks like a title; use --header-line {header} to ignore the lines above the header, or \
                     --columns A,B,… if there is no header"
                );
                ambiguous(cause, Fix::HeaderLine(header))
            }
            Self::Footer => {
                let last = line - 1;
                let cause =
                    format!("{text} looks like a note below the data; use --last-line {last} to ignore it, or {KEEP}");
                ambiguous(cause, Fix::LastLine(last))
            }
            Self::ColumnNumbers(header) => {
                let remedies = format!("--skip-line {line} to ignore it, or --header-line {header} if it is data");
                ambiguous(format!("the row seems to number the columns; use {remedies}"), Fix::SkipLine(line))
            }
            Self::Total(column, name) => {
                let cause = format!("the row may be a total; use --skip-line {line}, or --keep-totals if it is data");
                Err(InvalidFile::in_cell(line, column, &name, cause).fixed_by(Fix::SkipLine(line)))
            }
            Self::Metadata => {
                let remedies =
                    format!("--skip-line {line} to ignore it, --header-line {line} if it has the column names");
                ambiguous(format!("{text} looks like a second header; use {remedies}, or {KEEP}"), Fix::SkipLine(line))
            }
            Self::RepeatedTitle => {
                let cause = format!("the row looks like a title; use --skip-line {line} to ignore it, or {KEEP}");
                ambiguous(cause, Fix::SkipLine(line))
            }
            // The first table is proposed, because the columns of the second can have other meanings.
            Self::OtherTable(titles) => {
                let last = titles.first().unwrap_or(&line) - 1;
                let lines = Vec::from_iter(titles.iter().chain([&line]).map(u64::to_string)).join(",");
                let cause = format!(
                    "{text} looks like the start of another table; use --last-line {last} for the first table, \
                     --header-line {line} for the second, --skip-line {lines} if both have the same columns, or {KEEP}"
                );
                ambiguous(cause, Fix::LastLine(last))
            }
        }
    }
}

/// What is known about the rows below the header.
#[derive(Default)]
pub(super) struct Body {
    /// The number of rows of data.
    pub(super) rows: u64,
    /// The lines of the exact copies of the header.
    pub(super) repeated: Vec<u64>,
    pub(super) notes: Vec<String>,
    errors: InvalidFile,
    /// For each column, the sum and the number of cells that are not empty, and the number of rows in these sums.
    sums: Vec<(f64, u64)>,
    summed_rows: u64,
    total_labels: Vec<&'static str>,
    /// The number of imported rows that are labeled as totals, and the line of the first.
    subtotals: Option<(u64, u64)>,
    /// The number of gaps between imported rows, and the line after the first.
    gaps: Option<(u64, u64)>,
    /// The last line above the footer.
    last_line: u64,
    /// The lowest number of numbers and dates in a row.
    fewest_values: Option<usize>,
    /// Whether a row does not line up with the columns, or is a single cell below a gap.
    is_irregular: bool,
    /// For each column, the type of most of its cells, unless that is text.
    kinds: Vec<Option<Kind>>,
    /// Words such as `absent` that rows of data have in place of a value.
    markers: BTreeSet<String>,
}

pub(super) struct Classifier<'a> {
    source: &'a Source,
    layout: &'a Layout,
    options: &'a Options,
    columns: &'a mut [Column],
    body: Body,
}

impl<'a> Classifier<'a> {
    /// Classifies the rows below the header, and shows the cells of the data to their columns.
    pub(super) fn read(
        source: &'a Source,
        layout: &'a Layout,
        options: &'a Options,
        columns: &'a mut [Column],
    ) -> Result<Body, InvalidFile> {
        let (sums, total_labels) = (vec![(0.0, 0); columns.len()], TOTAL_LABELS.split(',').collect());
        let mut classifier =
            Self { source, layout, options, columns, body: Body { sums, total_labels, ..Body::default() } };
        let outcome = classifier.first_pass();
        // This error takes precedence, because another table explains rows of another width.
        if !options.keep_text_rows {
            classifier.second_pass()?;
        }
        outcome.map(|()| classifier.body)
    }

    fn first_pass(&mut self) -> Result<(), InvalidFile> {
        let (layout, options) = (self.layout, self.options);
        let mut rows = Rows::new(self.source, layout.dialect.clone());
        // The latest complete row and those after it, which may turn out to be a total and a footer.
        let (mut row, mut held) = (Row::default(), Vec::<Row>::new());
        loop {
            match rows.read(&mut row) {
                Ok(false) => break,
                Ok(true) if layout.is_header(&row) && self.body.repeated.len() == MAX_REPEATED_HEADERS => {
                    let cause = format!("the header repeats more than {MAX_REPEATED_HEADERS} times");
                    return Err(InvalidFile::in_line(row.line, cause));
                }
                Ok(true) if layout.is_header(&row) => self.body.repeated.push(row.line),
                Ok(true) if held.is_empty() || held.len() <= MAX_FOOTER_ROWS && self.may_be_footer(&row) => {
                    held.push(row.clone())
                }
                Ok(true) => {
                    held.iter().try_for_each(|row| self.add(row, false))?;
                    held.truncate(1);
                    std::mem::swap(&mut held[0], &mut row);
                }
                Err(error) if error.fixes.is_empty() => {
                    self.body.errors.add(error)?;
                    return Err(std::mem::take(&mut self.body.errors).fixed_by(None));
                }
                Err(error) => self.body.errors.add(error)?,
            }
        }
        let is_data = |end: &usize| options.keep_text_rows || !self.ends_with_footer(&held[..*end]);
        let data = (1..=held.len()).rev().find(is_data).unwrap_or(0);
        let footer = held.split_off(data);
        held.iter().enumerate().try_for_each(|(index, row)| self.add(row, index + 1 == data))?;
        self.body.errors.check(footer.first().map_or(Ok(()), |row| RowKind::Footer.refuse(row)))?;
        self.summarize(rows.empty);
        let is_unused = |line: &&u64| **line <= layout.dialect.last_line && rows.skipped.binary_search(line).is_err();
        if let Some(line) = options.skip_lines.iter().find(is_unused) {
            self.body.errors.add(InvalidFile::in_line(*line, "no row starts here; correct --skip-line"))?;
        }
        std::mem::take(&mut self.body.errors).into_result()
    }

    /// Adds the notes that concern several rows. `empty` is the number of rows without any value.
    fn summarize(&mut self, empty: u64) {
        if let [first, others @ ..] = self.body.repeated.as_slice() {
            let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
            self.body.notes.push(format!("skipped the repeated header in line {first}{others}"));
        }
        if let Some((count, line)) = self.body.subtotals {
            self.body.notes.push(format!(
                "warning: rows that are labeled as totals are imported ({count}, the first in line {line}); exclude them \
                 from sums, or use --skip-line"
            ));
        }
        self.body.notes.extend((empty > 0).then(|| format!("skipped rows without any value: {empty}")));
        // A header of numbers cannot be distinguished from data. In a double-spaced file, a gap means nothing.
        if let Some((_, line)) = self.body.gaps.filter(|(gaps, _)| gaps * 2 < self.body.rows) {
            let last = line - 1;
            self.body
                .notes
                .push(format!("line {line} follows a gap; if it starts another table, use --last-line {last}"));
        }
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
            && !number::is_identifier(previous.cell(0))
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

    fn add(&mut self, row: &Row, is_last: bool) -> Result<(), InvalidFile> {
        self.body.last_line = row.line;
        self.body.is_irregular |= row.follows_gap && row.len() == 1;
        if let Err(error) = self.layout.check(row, self.options.ragged) {
            self.body.is_irregular = true;
            // One option can resolve all such rows, however many there are.
            let is_known = error.fixes.first().is_some_and(|fix| self.body.errors.fixes.contains(fix));
            return if is_known && self.body.errors.is_long() { Ok(()) } else { self.body.errors.add(error) };
        }
        if !self.options.keep_totals
            && let Some(total) = self.total(row, is_last)
        {
            return self.body.errors.check(total.refuse(row));
        }
        let mut values = 0;
        for (index, cell) in row.filled().filter(|(_, cell)| !self.options.is_null(cell)) {
            values += usize::from(self.columns[index].observe(row.line, cell, row.is_cell_quoted(index)));
        }
        self.body.fewest_values = Some(self.body.fewest_values.map_or(values, |fewest| fewest.min(values)));
        if row.follows_gap && self.body.rows > 0 {
            self.body.gaps.get_or_insert((0, row.line)).0 += 1;
        }
        self.body.rows += 1;
        Ok(())
    }

    /// Adds a row to the sums. A total has only numbers and a label such as `Total`, or the sum of a column and an
    /// empty cell where all other rows have a value. Only the last row is refused as one.
    fn total(&mut self, row: &Row, is_last: bool) -> Option<RowKind> {
        let (mut text_at, mut texts, mut sum_at) = (0, 0, None);
        let (mut has_number, mut has_gap, mut is_sum) = (false, false, false);
        for (index, (sum, count)) in self.body.sums.iter_mut().enumerate() {
            let cell = trimmed(row.cell(index));
            if cell.is_empty() {
                has_gap |= *count == self.body.summed_rows && self.body.summed_rows > 0;
                continue;
            }
            if let Some(value) = number::approximate(cell) {
                if *count > 1 && (value - *sum).abs() < value.abs() * 1e-9 {
                    (is_sum, sum_at) = (true, sum_at.or((*count >= MIN_SUMMED_ROWS).then_some(index)));
                }
                has_number = true;
                *sum += value;
            } else {
                (text_at, texts) = (index, texts + 1);
            }
            *count += 1;
        }
        self.body.summed_rows += 1;
        let label = (texts == 1 && has_number).then(|| row.cell(text_at).trim_matches([' ', ':', '*']).to_lowercase());
        let is_label = |text: &str| self.body.total_labels.contains(&text);
        let label =
            label.filter(|label| is_label(label) || (has_gap || sum_at.is_some()) && label.split(' ').any(is_label));
        let column = if label.is_some() { text_at } else { sum_at.filter(|_| has_gap && texts <= 1)? };
        // `Dim Sum` can have the sum of a column by chance.
        if is_last && (has_gap || is_sum && label.as_ref().is_some_and(|label| is_label(label))) {
            return Some(RowKind::Total(column, self.columns[column].name.clone()));
        }
        if label.is_some() {
            self.body.subtotals.get_or_insert((0, row.line)).0 += 1;
        }
        None
    }

    /// Fails if a row has text in typed columns and is metadata or starts another table.
    fn second_pass(&mut self) -> Result<(), InvalidFile> {
        let (layout, columns) = (self.layout, &*self.columns);
        let quotes_text = layout.has_quoted_header && !columns.iter().all(Column::is_quoted);
        let counts =
            Vec::from_iter(columns.iter().map(|c| c.value_counts().filter(|_| !quotes_text || !c.is_quoted())));
        let with_text = || counts.iter().flatten().filter(|(_, _, texts)| *texts > 0);
        // In a short file, the metadata can outnumber the data. Few values count only if many columns agree.
        let is_wide = with_text().count() >= LABELS_PER_VALUE;
        let kind = |(column, counts): (&Column, &Option<(Kind, u64, u64)>)| {
            let ((kind, values, texts), leading) = ((*counts)?, column.leading_texts);
            let is_credible = leading <= values || is_wide && leading <= USUAL_ROWS;
            (is_credible && (texts - leading) * 2 <= values).then_some(kind)
        };
        self.body.kinds = columns.iter().zip(&counts).map(kind).collect();
        let has_values_as_names = layout.has_own_names && columns.iter().any(|column| is_value(&column.name));
        let may_have_header = self.body.is_irregular
            || has_values_as_names
            || self.body.fewest_values.is_some_and(|values| with_text().count() >= (values * LABELS_PER_VALUE).max(1));
        let check = |own: &Self| {
            own.check_metadata()?;
            let above = TypesAbove(counts.iter().map(|counts| counts.map(|_| Counts::default())).collect());
            if may_have_header { own.check_other_tables(above, has_values_as_names) } else { Ok(()) }
        };
        // Collecting the markers takes another pass, which most files do not need.
        check(self).or_else(|_| {
            self.body.markers = self.find_markers();
            check(self)
        })
    }

    /// The rows above the footer. The first pass reports those that cannot be read.
    fn rows(&self) -> impl Iterator<Item = Row> {
        let (mut rows, mut row) = (Rows::new(self.source, self.layout.dialect.clone()), Row::default());
        std::iter::from_fn(move || {
            loop {
                match rows.read(&mut row) {
                    Ok(true) if row.line <= self.body.last_line => return Some(row.clone()),
                    Err(error) if !error.fixes.is_empty() => {}
                    _ => return None,
                }
            }
        })
    }

    fn is_missing(&self, cell: &str) -> bool {
        let is_formula_error = cell.starts_with('#') && cell.ends_with(['!', '?']);
        is_placeholder(cell)
            || is_usual_marker(cell)
            || is_formula_error
            || self.options.is_null(cell)
            || self.body.markers.contains(cell)
    }

    fn fit<'r>(&self, row: &'r Row, kinds: &[Option<Kind>]) -> Fit<'r> {
        let mut fit = Fit::default();
        for (index, cell) in row.filled().filter(|(_, cell)| !self.is_missing(cell)) {
            match kinds.get(index).copied().flatten() {
                Some(kind) if has_kind(cell, kind) || is_value(cell) => fit.values += 1,
                Some(_) => fit.labels.push((index, cell)),
                None => fit.values += usize::from(is_value(cell)),
            }
        }
        fit
    }

    /// The words that occur beside values or, below the first value, as the only word in a row.
    fn find_markers(&self) -> BTreeSet<String> {
        let (mut markers, mut is_in_data, mut follows_data) = (BTreeSet::new(), false, false);
        for row in self.rows() {
            let fit = self.fit(&row, &self.body.kinds);
            let is_uniform = is_in_data && fit.distinct() == 1 && fit.labels.len() > 1;
            if is_uniform || !fit.is_text() && (follows_data || fit.values >= fit.distinct()) {
                let words = fit.labels.iter().filter(|(_, cell)| cell.len() <= MAX_MARKER_BYTES);
                markers.extend(words.take(MAX_MARKERS - markers.len()).map(|(_, cell)| (*cell).to_owned()));
            }
            follows_data = fit.values > 0;
            is_in_data |= follows_data;
        }
        markers
    }

    /// Whether almost all rows have a cell in the column.
    fn is_dense(&self, index: usize) -> bool {
        let (rows, cells) = (self.body.rows, self.columns[index].cell_count());
        cells > 0 && rows - cells <= (rows / 20).clamp(1, MAX_ROWS as u64)
    }

    /// Checks the rows between the header and the first complete row of data.
    fn check_metadata(&self) -> Result<(), InvalidFile> {
        let typed = || (0..self.body.kinds.len()).filter(|index| self.body.kinds[*index].is_some());
        let (mut suspects, mut confirmed, mut has_values) = (Vec::new(), 0, false);
        for (position, row) in self.rows().filter(|row| !self.layout.is_header(row)).take(MAX_ROWS).enumerate() {
            let fit = self.fit(&row, &self.body.kinds);
            // A row of units leaves columns such as an ID empty.
            let has_gap = typed().chain([0]).any(|index| row.cell(index).is_empty() && self.is_dense(index));
            let is_data = fit.values > 0 && !fit.is_text();
            if is_data && (!has_gap || fit.values * 2 > typed().count()) || has_values && row.follows_gap {
                break;
            }
            // The second row of a header names the columns that the first leaves empty.
            let may_name = position == 0 && self.layout.has_own_names && typed().any(|index| self.is_dense(index));
            let is_unnamed = |index: usize| index > 0 && self.layout.names.get(index).is_some_and(|name| name.1);
            let names = row.filled().filter(|(i, cell)| may_name && is_unnamed(*i) && !self.is_missing(cell)).count();
            let is_description = fit.labels.iter().any(|(index, cell)| describes(cell, &self.columns[*index].name));
            // Directly below the header, the same word in each column can be a unit.
            let labels = if position == suspects.len() && !has_values { fit.labels.len() } else { fit.distinct() };
            has_values |= is_data;
            if is_data || labels + names > 0 {
                suspects.push(row.clone());
            }
            if !is_data && (labels + names + usize::from(has_gap) > 1 || is_description) {
                confirmed = suspects.len();
            }
        }
        let mut errors = InvalidFile::default();
        suspects[..confirmed].iter().try_for_each(|row| errors.check(RowKind::Metadata.refuse(row)))?;
        errors.into_result()
    }

    /// Checks the rows below the first row of data, up to the start of another table.
    /// If the detected header has numbers or dates as names, that of another table can have them too.
    fn check_other_tables(&self, mut above: TypesAbove, has_values_as_names: bool) -> Result<(), InvalidFile> {
        let (mut errors, mut titles, mut is_set_apart) = (InvalidFile::default(), Vec::new(), false);
        let (mut data_rows, mut gaps, mut has_gap) = (0_u64, 0, false);
        for row in self.rows() {
            // In a double-spaced file, a gap means nothing.
            has_gap |= row.follows_gap && gaps * 2 < data_rows;
            is_set_apart |= has_gap;
            if self.columns.len() > 1 && row.len() == 1 && !is_value(row.cell(0)) && !self.is_missing(row.cell(0)) {
                is_set_apart |= row.width == 1 && !self.options.ragged || self.body.kinds[0].is_some();
                titles.extend((is_set_apart && titles.len() < MAX_ROWS).then_some(row));
                continue;
            }
            if self.layout.is_header(&row) {
                titles.iter().try_for_each(|title| errors.check(RowKind::RepeatedTitle.refuse(title)))?;
            } else if data_rows > 0
                && (self.is_header(&row, &self.body.kinds, is_set_apart)
                    || self.is_header(&row, &above.kinds(if is_set_apart { 2 } else { 3 }), is_set_apart)
                    || has_gap && !titles.is_empty() && self.has_other_columns(&row)
                    || has_values_as_names && self.periods(&row) >= if is_set_apart { 2 } else { 3 })
            {
                errors.check(RowKind::OtherTable(titles.iter().map(|title| title.line).collect()).refuse(&row))?;
                break;
            } else {
                row.filled()
                    .filter(|(_, cell)| !self.is_missing(cell))
                    .for_each(|(index, cell)| above.add(index, cell));
                gaps += u64::from(row.follows_gap);
                data_rows += 1;
            }
            titles.clear();
            (is_set_apart, has_gap) = (false, false);
        }
        errors.into_result()
    }

    fn is_header(&self, row: &Row, kinds: &[Option<Kind>], is_set_apart: bool) -> bool {
        let mut fit = self.fit(row, kinds);
        // Cells such as `12 kg` or `1990s` are data.
        fit.labels.retain(|(_, cell)| is_set_apart || !cell.starts_with(|c: char| c.is_ascii_digit()));
        match fit.labels.len() {
            _ if !fit.is_text() => false,
            1 => is_set_apart && row.len() > 1 && row.line < self.body.last_line,
            labels => fit.distinct() > 1 && (is_set_apart || labels * 2 > kinds.iter().flatten().count()),
        }
    }

    /// Whether the row below a title has another width, or is a header of numbers such as years.
    fn has_other_columns(&self, row: &Row) -> bool {
        self.layout.check(row, self.options.ragged).is_err()
            || row.cell(0) == self.columns[0].name
            || self.periods(row) > 1
    }

    /// The number of cells after the labels of a row if they are evenly spaced years, or dates among numbers; else 0.
    fn periods(&self, row: &Row) -> usize {
        let cells = Vec::from_iter(row.filled().skip_while(|(_, cell)| !is_value(cell)));
        let years = Vec::from_iter(cells.iter().map(|(_, cell)| cell.parse().unwrap_or(0_i32)));
        let is_year = |year: &i32| (1800..=2100).contains(year);
        let has_step = |step: &i32| years.windows(2).all(|pair| pair[1] - pair[0] == *step);
        let is_date = |(index, cell): &(usize, &str)| {
            self.body.kinds.get(*index) == Some(&Some(Kind::Number)) && date::is_date(cell)
        };
        let is_series = years.iter().all(is_year) && [1, -1, 5, 10].iter().any(has_step);
        if is_series || cells.iter().all(is_date) { cells.len() } else { 0 }
    }
}

/// How the cells of a row fit the column types. Missing values are ignored.
#[derive(Default)]
struct Fit<'r> {
    /// The cells with text in a column of another type, with their indexes.
    labels: Vec<(usize, &'r str)>,
    /// The number of other cells with a number, a date or a boolean.
    values: usize,
}

impl Fit<'_> {
    fn distinct(&self) -> usize {
        BTreeSet::from_iter(self.labels.iter().map(|(_, cell)| cell)).len()
    }

    fn is_text(&self) -> bool {
        !self.labels.is_empty() && self.distinct() >= self.values * LABELS_PER_VALUE
    }
}

/// The types of the rows so far. Those of the whole file can be the types of a longer second table.
struct TypesAbove(Vec<Option<Counts>>);

#[derive(Default)]
struct Counts {
    /// The type of the first value.
    kind: Option<Kind>,
    values: u64,
    others: u64,
}

impl TypesAbove {
    fn add(&mut self, index: usize, cell: &str) {
        let Some(Some(Counts { kind, values, others })) = self.0.get_mut(index) else { return };
        *kind =
            kind.or_else(|| [Kind::Number, Kind::Date, Kind::Boolean].into_iter().find(|kind| has_kind(cell, *kind)));
        *(if kind.is_some_and(|kind| has_kind(cell, kind)) { values } else { others }) += 1;
    }

    /// The type of each column that has at least `minimum` values for each other cell, and in total.
    fn kinds(&self, minimum: u64) -> Vec<Option<Kind>> {
        let kind = |counts: &Counts| counts.kind.filter(|_| counts.values >= counts.others.max(1) * minimum);
        self.0.iter().map(|counts| counts.as_ref().and_then(kind)).collect()
    }
}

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

fn mentions_total(cell: &str) -> bool {
    let cell = cell.to_lowercase();
    TOTAL_LABELS.split(',').any(|label| {
        if label.is_ascii() { cell.split([' ', ':']).any(|word| word == label) } else { cell.contains(label) }
    })
}

fn has_kind(cell: &str, kind: Kind) -> bool {
    match kind {
        // A measurement can be a limit, such as `<0.5`.
        Kind::Number => number::approximate(cell.trim_start_matches(['<', '>', '=', '≤', '≥', '~', ' '])).is_some(),
        Kind::Boolean => is_boolean(cell),
        _ => date::is_date(cell),
    }
}

/// Whether a cell is by itself recognizable as a tag, a unit, a type or a description of the column `name`.
fn describes(cell: &str, name: &str) -> bool {
    let (cell, name) = (cell.to_lowercase(), name.to_lowercase());
    cell.starts_with(['#', '[', '{', '°', '%']) && !cell.contains(|c: char| c.is_ascii_digit())
        || TYPE_NAMES.split(',').any(|known| known == cell)
        || name.len() > 2 && cell.starts_with(&name)
}
