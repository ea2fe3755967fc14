//! Finds the header and the titles among the first rows of a file.

use std::collections::BTreeSet;

use super::RowKind;
use crate::import::error::{Fix, InvalidFile};
use crate::import::evidence::{is_placeholder, is_usual_marker, is_value};
use crate::import::options::{Options, RENAME, quoted};
use crate::import::rows::{Dialect, Row};
use crate::import::{date, number};

/// Frequent last words of column names.
const COMMON_NAMES: &str = "id,key,value,name,firstname,lastname,surname,username,title,description,text,message,\
                            comment,note,notes,type,category,status,code,sku,label,email,mail,phone,url,address,\
                            street,zip,city,state,region,country,language,company,department,role,customer,product,size";

/// Finds the header among the first rows, and makes the dialect skip all rows up to the data. Returns the rows from the
/// header on and true, or else those from the first row of data on and false.
pub(in crate::import) fn locate<'r>(
    rows: &'r [Row],
    options: &Options,
    dialect: &mut Dialect,
    notes: &mut Vec<String>,
) -> Result<(&'r [Row], bool), InvalidFile> {
    let is_detected = options.header_line.is_none() && options.columns.is_empty();
    let (first, has_header) = match (options.header_line, rows.first()) {
        (Some(line), Some(first)) if first.line == line => (0, true),
        (Some(line), _) => return Err(InvalidFile::in_line(line, "no row starts here; correct --header-line")),
        (None, None) => return Err(InvalidFile::new("the file is empty")),
        (None, _) if !is_detected => (0, false),
        (None, _) => find(rows, dialect.delimiter)?,
    };
    let (titles, rows) = rows.split_at(first);
    let (top, data, mut errors) = (&rows[0], &rows[usize::from(has_header)..], InvalidFile::default());
    if let Some(title) = titles.first() {
        errors.check(if has_header { RowKind::Title(top.line).refuse(title) } else { refuse_comments(titles) })?;
    }
    if is_detected && !has_header {
        notes.push(format!("the file has no header; {RENAME}, or use --header-line {} if that row is one", top.line));
    }
    if is_detected && has_header && has_value(top) {
        notes.push(format!("the header in line {} has numbers or dates; if that row is data, {RENAME}", top.line));
    }
    dialect.first_line = top.line + u64::from(has_header);
    if let [first, _, ..] = data
        && is_detected
        && has_header
        && numbers_columns(first)
    {
        errors.check(RowKind::ColumnNumbers(top.line).refuse(first))?;
    }
    errors.into_result().map(|()| (rows, has_header))
}

/// The error for the comments at the start of a file without a header.
fn refuse_comments(comments: &[Row]) -> Result<(), InvalidFile> {
    let mut errors = InvalidFile::default();
    for Row { line, .. } in comments {
        let cause =
            format!("the row looks like a comment; use --skip-line {line} to ignore it, or if it is data, {RENAME}");
        errors.add(InvalidFile::in_line(*line, cause).fixed_by(Fix::SkipLine(*line)))?;
    }
    errors.into_result()
}

pub(in crate::import) fn has_value(row: &Row) -> bool {
    row.filled().any(|(_, cell)| is_value(cell))
}

/// The frequency of the most frequent width above 1, and that width.
pub(in crate::import) fn usual_width(rows: &[Row]) -> (usize, usize) {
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
fn find(rows: &[Row], delimiter: u8) -> Result<(usize, bool), InvalidFile> {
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
fn numbers_columns(row: &Row) -> bool {
    const MIN_NUMBERS: usize = 8;
    row.cell(0).is_empty()
        && row.filled().count() >= MIN_NUMBERS
        && row.filled().zip(1..).all(|((_, cell), number)| cell.parse::<u32>() == Ok(number))
}

/// Checks that the first of `rows` is the header of columns that are all text. A title, the header and the data can
/// then look alike, so something must distinguish the row from the next one.
pub(in crate::import) fn check_text(rows: &[Row]) -> Result<(), InvalidFile> {
    let [header, next, rest @ ..] = rows else { return Ok(()) };
    if is_header(header, next, rest) {
        return Ok(());
    }
    let (column, cell) = header.filled().next().unwrap_or_default();
    let cause = format!(
        "{} can be a column name, a title or data, because all columns are text; use --header-line {} if this row is \
         the header, --header-line {} if the next row is, or --columns A,B,… if there is none",
        quoted(cell),
        header.line,
        next.line
    );
    let likelier = if common_names(next) > common_names(header) { next } else { header };
    Err(InvalidFile::in_cell(header.line, column, "", cause).fixed_by(Fix::HeaderLine(likelier.line)))
}

fn is_header(header: &Row, next: &Row, rest: &[Row]) -> bool {
    let recurs = |(i, cell): (usize, &str)| rest.iter().any(|row| row.cell(i).trim() == cell);
    // A cell without a digit or an `@`, above cells that all have one.
    let is_label = |(i, cell): (usize, &str)| {
        rest.len() > 1 && !resembles_data(cell) && rest.iter().all(|row| resembles_data(row.cell(i)))
    };
    let (names, names_in_next) = (common_names(header), common_names(next));
    let is_data = |(i, cell): (usize, &str)| {
        cell.rfind('@').is_some_and(|at| at > 0) || cell == next.cell(i).trim() || recurs((i, cell))
    };
    // A title such as `Company,Acme` has a common name in only half of its cells.
    // Programs that quote all text, including Ottla's export, write a header and no title.
    if names > names_in_next && names * 2 > header.filled().count()
        || header.is_quoted() && names >= names_in_next && !header.filled().any(is_data)
    {
        return true;
    }
    if names_in_next > 0 && names_in_next >= names
        || next.filled().any(|cell| is_label(cell) && !is_usual_marker(cell.1))
        || header.filled().any(is_data)
    {
        return false;
    }
    // A title rarely has three cells.
    header.filled().count() > 2 && !header.filled().all(|(_, cell)| resembles_data(cell))
        || header.filled().all(|(_, cell)| cell.starts_with(char::is_lowercase) && !cell.contains(' '))
        || next.filled().any(recurs)
        || next.filled().any(|(i, cell)| resembles_data(cell) && is_label((i, header.cell(i))))
}

fn resembles_data(cell: &str) -> bool {
    cell.contains(|c: char| c.is_ascii_digit() || c == '@')
}

/// The number of cells that end with one of [`COMMON_NAMES`].
fn common_names(row: &Row) -> usize {
    let last_words = row.filled().filter_map(|(_, cell)| cell.rsplit([' ', '_', '-']).next());
    last_words.filter(|word| COMMON_NAMES.split(',').any(|name| name.eq_ignore_ascii_case(word))).count()
}
