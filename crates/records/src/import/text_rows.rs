//! Finds rows that have text where the other rows have numbers, dates or booleans: metadata below the header, such as
//! units, and the title and the header of another table.
//!
//! Such a row could also be data, so the file is rejected until an option decides. The column types come from the first
//! pass. Only the first rows are read again, unless that pass has seen a row that could be a header.

use std::collections::BTreeSet;

use super::body::Extent;
use super::column::{Column, Kind};
use super::error::{Fix, InvalidFile};
use super::evidence::{is_boolean, is_placeholder};
use super::header::is_value;
use super::layout::Layout;
use super::options::{Options, quoted};
use super::rows::{Row, Rows};
use super::source::Source;
use super::{date, number};

/// Most rows of metadata below a header, and most titles above one.
const MAX_ROWS: usize = 8;
/// The number of metadata rows that is plausible even if a file has fewer rows of data.
pub(super) const USUAL_ROWS: u64 = 3;
/// A header can have one number or date, such as a year, for this many different labels.
const LABELS_PER_VALUE: usize = 4;
/// The limits of the words for missing values that are collected from a file.
const MAX_MARKERS: usize = 1_000;
const MAX_MARKER_BYTES: usize = 100;
/// Words for missing values that stay text, and are never a unit or a column name.
const USUAL_MARKERS: [&str; 10] = ["n.d.", "ND", "BDL", "k.A.", "missing", "unknown", "tbd", "<LOD", "<LOQ", "<DL"];
const TYPE_NAMES: &str = "int,integer,long,float,double,decimal,number,numeric,date,datetime,timestamp,bool,boolean";
const KEEP: &str = "--keep-text-rows if it is data";

/// Fails if the file has such rows. `columns` have observed all rows.
pub(super) fn check(
    source: &Source,
    layout: &Layout,
    options: &Options,
    columns: &[Column],
    extent: Extent,
) -> Result<(), InvalidFile> {
    let quotes_text = layout.has_quoted_header && !columns.iter().all(Column::is_quoted);
    let counts = Vec::from_iter(columns.iter().map(|c| c.value_counts().filter(|_| !quotes_text || !c.is_quoted())));
    let with_text = || counts.iter().flatten().filter(|(_, _, texts)| *texts > 0);
    // In a short file, the metadata can outnumber the data. Few values count only if many columns agree.
    let is_wide = with_text().count() >= LABELS_PER_VALUE;
    let kind = |(column, counts): (&Column, &Option<(Kind, u64, u64)>)| {
        let ((kind, values, texts), leading) = ((*counts)?, column.leading_texts);
        let is_credible = leading <= values || is_wide && leading <= USUAL_ROWS;
        (is_credible && (texts - leading) * 2 <= values).then_some(kind)
    };
    let has_values_as_names = layout.has_own_names && columns.iter().any(|column| is_value(&column.name));
    let mut table = Table {
        source,
        layout,
        options,
        columns,
        extent,
        kinds: columns.iter().zip(&counts).map(kind).collect(),
        may_be_typed: counts.iter().map(Option::is_some).collect(),
        has_values_as_names,
        may_have_header: extent.is_irregular
            || has_values_as_names
            || extent.fewest_values.is_some_and(|values| with_text().count() >= (values * LABELS_PER_VALUE).max(1)),
        markers: BTreeSet::new(),
    };
    // Collecting the markers takes another pass, which most files do not need.
    table.check().or_else(|_| {
        table.markers = table.find_markers();
        table.check()
    })
}

struct Table<'a> {
    source: &'a Source,
    layout: &'a Layout,
    options: &'a Options,
    columns: &'a [Column],
    extent: Extent,
    /// For each column, the type of most of its cells, unless that is text.
    kinds: Vec<Option<Kind>>,
    /// For each column, whether any of its cells has such a type.
    may_be_typed: Vec<bool>,
    /// Whether the detected header has numbers or dates, as that of another table then may.
    has_values_as_names: bool,
    may_have_header: bool,
    /// Words such as `absent` that rows of data have in place of a value.
    markers: BTreeSet<String>,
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

impl Table<'_> {
    fn check(&self) -> Result<(), InvalidFile> {
        self.check_metadata()?;
        if self.may_have_header { self.check_other_tables() } else { Ok(()) }
    }

    /// The rows above the footer. The first pass reports those that cannot be read.
    fn rows(&self) -> impl Iterator<Item = Row> {
        let (mut rows, mut row) = (Rows::new(self.source, self.layout.dialect.clone()), Row::default());
        std::iter::from_fn(move || {
            loop {
                match rows.read(&mut row) {
                    Ok(true) if row.line <= self.extent.last_line => return Some(row.clone()),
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
            || self.markers.contains(cell)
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
            let fit = self.fit(&row, &self.kinds);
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
        let (rows, cells) = (self.extent.rows, self.columns[index].cell_count());
        cells > 0 && rows - cells <= (rows / 20).clamp(1, MAX_ROWS as u64)
    }

    /// Checks the rows between the header and the first complete row of data.
    fn check_metadata(&self) -> Result<(), InvalidFile> {
        let typed = || (0..self.kinds.len()).filter(|index| self.kinds[*index].is_some());
        let (mut suspects, mut confirmed, mut has_values) = (Vec::new(), 0, false);
        for (position, row) in self.rows().filter(|row| !self.layout.is_header(row)).take(MAX_ROWS).enumerate() {
            let fit = self.fit(&row, &self.kinds);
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
                suspects.push((row.line, quoted(&row.joined(" "))));
            }
            if !is_data && (labels + names + usize::from(has_gap) > 1 || is_description) {
                confirmed = suspects.len();
            }
        }
        let mut errors = InvalidFile::default();
        for (line, text) in &suspects[..confirmed] {
            let cause = format!(
                "{text} looks like a second header; use --skip-line {line} to ignore it, --header-line {line} if it has \
                 the column names, or {KEEP}"
            );
            errors.add(InvalidFile::in_line(*line, cause).fixed_by(Fix::SkipLine(*line)))?;
        }
        errors.into_result()
    }

    /// Checks the rows below the first row of data, up to the start of another table.
    fn check_other_tables(&self) -> Result<(), InvalidFile> {
        let mut above = TypesAbove(self.may_be_typed.iter().map(|may| may.then(Counts::default)).collect());
        let (mut errors, mut titles, mut is_set_apart) = (InvalidFile::default(), Vec::new(), false);
        let (mut data_rows, mut gaps, mut has_gap) = (0_u64, 0, false);
        for row in self.rows() {
            // In a double-spaced file, a gap means nothing.
            has_gap |= row.follows_gap && gaps * 2 < data_rows;
            is_set_apart |= has_gap;
            if self.columns.len() > 1 && row.len() == 1 && !is_value(row.cell(0)) && !self.is_missing(row.cell(0)) {
                is_set_apart |= row.width == 1 && !self.options.ragged || self.kinds[0].is_some();
                titles.extend((is_set_apart && titles.len() < MAX_ROWS).then_some(row.line));
                continue;
            }
            if self.layout.is_header(&row) {
                for line in &titles {
                    let cause = format!("the row looks like a title; use --skip-line {line} to ignore it, or {KEEP}");
                    errors.add(InvalidFile::in_line(*line, cause).fixed_by(Fix::SkipLine(*line)))?;
                }
            } else if data_rows > 0
                && (self.is_header(&row, &self.kinds, is_set_apart)
                    || self.is_header(&row, &above.kinds(if is_set_apart { 2 } else { 3 }), is_set_apart)
                    || has_gap && !titles.is_empty() && self.has_other_columns(&row)
                    || self.has_values_as_names && self.periods(&row) >= if is_set_apart { 2 } else { 3 })
            {
                errors.add(other_table(&titles, &row))?;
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
            1 => is_set_apart && row.len() > 1 && row.line < self.extent.last_line,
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
        let is_date =
            |(index, cell): &(usize, &str)| self.kinds.get(*index) == Some(&Some(Kind::Number)) && date::is_date(cell);
        let is_series = years.iter().all(is_year) && [1, -1, 5, 10].iter().any(has_step);
        if is_series || cells.iter().all(is_date) { cells.len() } else { 0 }
    }
}

/// Proposes the first table, because the columns of the second can have other meanings.
fn other_table(titles: &[u64], header: &Row) -> InvalidFile {
    let line = header.line;
    let last = titles.first().unwrap_or(&line) - 1;
    let lines = Vec::from_iter(titles.iter().chain([&line]).map(u64::to_string)).join(",");
    let cause = format!(
        "{} looks like the start of another table; use --last-line {last} for the first table, --header-line {line} for \
         the second, --skip-line {lines} if both have the same columns, or {KEEP}",
        quoted(&header.joined(" "))
    );
    InvalidFile::in_line(line, cause).fixed_by(Fix::LastLine(last))
}

pub(super) fn is_usual_marker(cell: &str) -> bool {
    USUAL_MARKERS.iter().any(|marker| marker.eq_ignore_ascii_case(cell))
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
