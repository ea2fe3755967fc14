//! Finds the header among the first rows of a file, and makes column names of it.

use std::collections::BTreeSet;

use super::error::{Fix, InvalidFile};
use super::evidence::is_placeholder;
use super::options::quoted;
use super::rows::{MAX_COLUMNS, Row};
use super::{date, number};

/// Most bytes of a column name, which every record repeats.
pub(super) const MAX_NAME_BYTES: usize = 1_000;
pub(super) const RENAME: &str = "name all columns with --columns A,B,…";

pub(super) fn is_value(cell: &str) -> bool {
    number::approximate(cell).is_some() || date::is_date(cell)
}

pub(super) fn has_value(row: &Row) -> bool {
    row.filled().any(|(_, cell)| is_value(cell))
}

/// The frequency of the most frequent width above 1, and that width.
pub(super) fn usual_width(rows: &[Row]) -> (usize, usize) {
    let frequency = |width| rows.iter().filter(|row| row.width == width).count();
    rows.iter().filter(|row| row.width > 1).map(|row| (frequency(row.width), row.width)).max().unwrap_or((0, 1))
}

fn is_monotonic(numbers: &[f64]) -> bool {
    numbers.is_sorted_by(|a, b| a < b) || numbers.is_sorted_by(|a, b| a > b)
}

/// A row that may be the header, and the rows of the table below it.
struct Candidate<'r> {
    row: &'r Row,
    body: Vec<&'r Row>,
}

impl<'r> Candidate<'r> {
    /// The table has the width with the most cells, so that neither titles nor footers count.
    fn new(rows: &'r [Row], index: usize) -> Self {
        let of_width = |width: usize| rows[index + 1..].iter().filter(move |row| row.width == width);
        let width = rows[index + 1..].iter().map(|row| row.width).max_by_key(|width| of_width(*width).count() * width);
        Self { row: &rows[index], body: of_width(width.unwrap_or(0)).collect() }
    }

    fn below(&self, column: usize) -> impl Iterator<Item = &'r str> + Clone {
        self.body
            .iter()
            .map(move |row| row.cell(column).trim())
            .filter(|cell| !cell.is_empty() && !is_placeholder(cell))
    }

    /// The cells with text above a column of numbers or dates.
    fn labels(&self) -> impl Iterator<Item = usize> {
        let is_typed = |column| self.below(column).next().is_some() && self.below(column).all(is_value);
        self.row
            .filled()
            .filter(move |(i, cell)| !is_value(cell) && !is_placeholder(cell) && is_typed(*i))
            .map(|(i, _)| i)
    }

    /// The number of columns with values but no name, except the first, which is often an unnamed index.
    fn unnamed(&self) -> usize {
        let columns = self.body.iter().map(|row| row.len()).max().unwrap_or(0);
        (1..columns)
            .filter(|i| self.row.cell(*i).is_empty() && self.body.iter().any(|row| !row.cell(*i).is_empty()))
            .count()
    }

    /// The number of values in the row, and how many of them are years or dates above something else.
    fn values_and_periods(&self) -> (usize, usize) {
        let is_period =
            |cell: &str| cell.parse().is_ok_and(|year: u16| (1800..=2100).contains(&year)) || date::is_date(cell);
        let is_above_others =
            |i: usize| self.below(i).filter(|cell| is_period(cell)).count() * 2 <= self.below(i).count();
        let periods = self.row.filled().filter(|(i, cell)| is_period(cell) && is_above_others(*i));
        (self.row.filled().filter(|(_, cell)| is_value(cell)).count(), periods.count())
    }

    fn numbers(&self) -> Vec<f64> {
        self.row.filled().filter_map(|(_, cell)| number::approximate(cell)).collect()
    }

    /// Whether the cells differ in kind from those below.
    fn stands_out(&self) -> bool {
        let ((values, periods), labels) =
            (self.values_and_periods(), BTreeSet::from_iter(self.labels().map(|i| self.row.cell(i))).len());
        let years = self.numbers();
        let is_timeline = is_monotonic(&years) && years.windows(2).all(|pair| (pair[0] - pair[1]).abs() <= 25.0);
        let quotes_only_text = self.row.is_quoted() && self.body.iter().any(|row| !row.is_quoted());
        !self.body.is_empty()
            && (labels > values - periods
                || periods > 1 && periods == values && is_timeline
                || values > 0 && quotes_only_text)
    }

    /// Whether the row is like those below, and not a series of numbers that could name columns.
    fn is_data(&self) -> bool {
        let numbers = self.numbers();
        let (values, periods) = self.values_and_periods();
        let is_series = numbers.len() == values
            && is_monotonic(&numbers)
            && self.row.filled().skip_while(|(_, cell)| !is_value(cell)).all(|(_, cell)| is_value(cell))
            && (values > 1 || numbers.iter().any(|year| (1800.0..=2100.0).contains(year)));
        self.body.first().is_some_and(|next| next.width == self.row.width && has_value(next))
            && !is_series
            && periods + self.labels().count() == 0
    }
}

/// The index of the first row that is neither a comment nor a title, and whether it is a header. `rows` is not empty.
pub(super) fn find(rows: &[Row], delimiter: u8) -> Result<(usize, bool), InvalidFile> {
    let (width, is_table) = (usual_width(rows).1, rows.iter().any(|row| row.filled().count() > 1));
    let precedes_gap = |i: usize| rows.get(i + 1).is_some_and(|next| next.line > rows[i].line + 1);
    let is_comment = |row: &Row| is_table && row.cell(0).starts_with('#') && row.width != width;
    let is_title = |i: usize| is_table && rows[i].filled().count() == 1 && (rows[i].len() == 1 || precedes_gap(i));
    let index = (0..rows.len()).find(|i| !is_comment(&rows[*i]) && !is_title(*i)).unwrap_or(0);
    let first = Candidate::new(rows, index);
    if first.unnamed() > 0
        && let Some(later) = below_preamble(rows, index)
    {
        return Ok((later, true));
    }
    let line = first.row.line;
    if let Some((column, cell)) = first.row.filled().find(|(_, cell)| is_value(cell))
        && !first.stands_out()
    {
        let is_one_number = |row: &Row| number::parse(&row.joined(","), ',').is_some();
        let is_split = delimiter == b',' && width == 2 && rows[index..].iter().all(is_one_number);
        if !is_split && rows[..index].iter().all(is_comment) && first.is_data() {
            return Ok((index, false));
        }
        let hint = if is_split { "; a single column with decimal commas needs --delimiter ';'" } else { "" };
        let cause = format!(
            "{} can be data or a column name; specify the header with --header-line N, or, if there is none, {RENAME}{hint}",
            quoted(cell)
        );
        let fix = if is_split && index > 0 { Fix::Delimiter(b';') } else { Fix::HeaderLine(likeliest(rows, index)) };
        return Err(InvalidFile::in_cell(line, column, "", cause).fixed_by(fix));
    }
    // A single cell may also be the header of a single column, or a header that has another delimiter.
    let has_values = rows.get(index + 1).is_some_and(has_value);
    let is_certain = match index.checked_sub(1) {
        Some(i) if precedes_gap(i) || is_comment(&rows[i]) => true,
        Some(i) if first.stands_out() && (first.row.len() > 2 || rows[i].width == 1 || first.labels().count() > 1) => {
            true
        }
        // Several such rows may be a header and data whose other cells are empty.
        Some(i) => has_values && rows[..i].iter().all(is_comment) && !rows[i].cell(0).contains([';', '\t', '|']),
        None => true,
    };
    // A title can also have several cells. In a double-spaced file, every row precedes a gap.
    let is_set_apart = precedes_gap(index) && !precedes_gap(index + 1);
    let resembles_title = is_set_apart || first.row.cell(0).starts_with("# ") || first.row.cell(0).ends_with(':');
    if !is_certain || resembles_title && !has_values {
        let cause = "this row can be a title or the header; specify the header with --header-line N";
        let fix = Fix::HeaderLine(likeliest(rows, index));
        return Err(InvalidFile::in_line(if is_certain { line } else { rows[0].line }, cause).fixed_by(fix));
    }
    Ok((index, true))
}

/// The line to propose as the header.
fn likeliest(rows: &[Row], first: usize) -> u64 {
    rows[(first..rows.len().min(first + 10)).find(|i| Candidate::new(rows, *i).stands_out()).unwrap_or(first)].line
}

/// The header below titles of several cells, such as `Account,4711`. Each title is much shorter than the header.
fn below_preamble(rows: &[Row], first: usize) -> Option<usize> {
    (first + 1..rows.len()).find(|index| {
        let (titles, row) = (&rows[first..*index], &rows[*index]);
        let is_short = |title: &Row| {
            let cells = title.filled().count();
            cells < row.filled().count() && (row.follows_gap || title.width < row.len() || cells * 2 <= row.len() + 1)
        };
        titles.iter().all(is_short) && {
            let candidate = Candidate::new(rows, *index);
            let is_text = row.follows_gap && !has_value(row) && !candidate.body.is_empty();
            candidate.unnamed() == 0 && (candidate.stands_out() || is_text)
        }
    })
}

/// Whether a row numbers the columns after the labels from 1, as statistical tables do below their header.
pub(super) fn numbers_columns(row: &Row) -> bool {
    const MIN_NUMBERS: usize = 8;
    row.cell(0).is_empty()
        && row.filled().count() >= MIN_NUMBERS
        && row.filled().zip(1..).all(|((_, cell), number)| cell.parse::<u32>() == Ok(number))
}

/// Unique names for `width` columns, each with whether it is generated. SQL ignores the case of names.
pub(super) fn names(given: &[&str], width: usize, notes: &mut Vec<String>) -> Result<Vec<(String, bool)>, InvalidFile> {
    if given.len() > MAX_COLUMNS {
        return Err(InvalidFile::new(format!("--columns has more than {MAX_COLUMNS} names")));
    }
    let mut given = Vec::from_iter(given.iter().map(|name| Vec::from_iter(name.split_whitespace()).join(" ")));
    given.resize(width.clamp(given.len(), MAX_COLUMNS), String::new());
    let (mut taken, mut seen) = (BTreeSet::from_iter(given.iter().map(|name| name.to_lowercase())), BTreeSet::new());
    let named = |(position, name): (usize, String)| {
        if name.contains(|c: char| c.is_ascii_control()) {
            return Err(InvalidFile::new(format!(
                "the name of column {position} has control characters; check --encoding"
            )));
        }
        if (1..=MAX_NAME_BYTES).contains(&name.len()) && seen.insert(name.to_lowercase()) {
            return Ok((name, false));
        }
        let stem = if name.is_empty() {
            &format!("column{position}")
        } else {
            &name[..name.floor_char_boundary(MAX_NAME_BYTES - 5)]
        };
        let mut choices = std::iter::once(stem.to_owned()).chain((2..).map(|number| format!("{stem}_{number}")));
        let unique = choices.find(|choice| taken.insert(choice.to_lowercase())).unwrap_or_default();
        if !name.is_empty() {
            let cause = if name.len() > MAX_NAME_BYTES { "too long" } else { "already taken" };
            notes.push(format!("column {position} is named {}, because its name is {cause}", quoted(&unique)));
        }
        Ok((unique, name.is_empty()))
    };
    (1..).zip(given).map(named).collect()
}
