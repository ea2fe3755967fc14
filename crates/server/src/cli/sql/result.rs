//! [`QueryResult`]: writes the response to a SELECT as a table, JSON, CSV or Parquet, and checks that it is complete.

use std::io;

use anyhow::{Context as _, bail, ensure};
use indicatif::{HumanCount, ProgressBar, ProgressStyle};
use ottla_records::Tree;
use ottla_records::export::{ColumnType, formula_warning, write_csv_row};
use ottla_sql::ast::{ColumnDefinition, Statement};
use ottla_sql::parser::{Types, Variables, parse};
use ottla_sql::types::SqlType;

use super::OutputFormat;
use super::console::Console;
use super::grid::Grid;
use crate::cli::export::Export;
use crate::output;

/// Further warnings are printed as they arrive.
const MAX_DEFERRED_WARNINGS: usize = 100;
/// The rows of a pull query that determine the column widths, and their maximum size.
const SIZING: (usize, usize) = (200, 1 << 20);

/// The final messages that add nothing to a summary.
const NORMAL_ENDS: [&str; 2] = ["Query Completed", "Limit Reached"];

/// The state of one response from `/query`.
#[derive(Debug)]
pub(super) struct QueryResult<'c> {
    console: &'c mut Console,
    /// Receives the rows instead of standard output.
    file: Option<Export>,
    is_pull: bool,
    columns: Vec<ColumnDefinition>,
    /// How the records spell nested fields: an object with a member for each name in upper case.
    spellings: Tree,
    /// The headings and the first rows of a table that has not been printed yet.
    held: Vec<Vec<String>>,
    grid: Option<Grid>,
    rows: u64,
    /// Dropping the bar erases it.
    progress: Option<ProgressBar>,
    /// CSV cells that were prefixed with an apostrophe.
    formulas: usize,
    /// Warnings that are printed with the summary, so that they do not split the table.
    deferred: Vec<String>,
    has_tombstones: bool,
    /// The header announced a summary, which has not arrived yet. ksqlDB sends none.
    awaits_summary: bool,
    /// A push query has no final message if it is terminated, or if the server shuts down.
    has_final_message: bool,
    /// Whether a summary or a final message has been printed.
    has_last_line: bool,
    /// The last line closed the JSON array.
    is_closed: bool,
}

impl<'c> QueryResult<'c> {
    pub(super) fn new(console: &'c mut Console, file: Option<Export>, is_pull: bool) -> Self {
        Self {
            console,
            file,
            is_pull,
            columns: Vec::new(),
            spellings: Tree::Null,
            held: Vec::new(),
            grid: None,
            rows: 0,
            progress: None,
            formulas: 0,
            deferred: Vec::new(),
            has_tombstones: false,
            awaits_summary: false,
            has_final_message: false,
            has_last_line: false,
            is_closed: false,
        }
    }

    /// Handles the lines that have arrived together, and prints their rows with one write.
    pub(super) fn lines<'l>(&mut self, mut lines: impl Iterator<Item = &'l str>) -> anyhow::Result<()> {
        let handled = lines.try_for_each(|line| self.line(line));
        self.console.flush()?;
        handled
    }

    /// Handles one line of the response. Together, the lines are a JSON array of objects.
    fn line(&mut self, line: &str) -> anyhow::Result<()> {
        let line = line.trim();
        if !line.is_empty() {
            self.is_closed = line.ends_with(']');
        }
        let line = line.trim_start_matches('[').trim_end_matches([',', ']']);
        if line.is_empty() {
            return Ok(());
        }
        // `serde_json::Value` would round decimals.
        let item = Tree::parse(line).with_context(|| format!("unexpected response: {line}"))?;
        if member(&item, "row").is_none() {
            self.console.flush()?;
        }
        if ["summary", "finalMessage"].iter().any(|end| member(&item, end).is_some()) {
            self.end_table()?;
        } else if member(&item, "row").is_none() && self.holds_rows() {
            self.print_held()?;
        }
        if let Some(error) = member(&item, "errorMessage") {
            bail!("{}", plain(member(error, "message").unwrap_or(error)));
        }
        if let Some(progress) = member(&item, "progress") {
            self.show_progress(progress);
            return Ok(());
        }
        let (header, row) = (member(&item, "header"), member(&item, "row"));
        if self.progress.is_some() && (row.is_none() || self.file.is_none() && self.console.is_terminal) {
            self.progress = None;
        }
        if let Some(summary) = member(&item, "summary") {
            return Ok(self.summary(summary)?);
        }
        self.awaits_summary |= header.is_some_and(|header| is_set(header, "summary"));
        self.has_final_message |= member(&item, "finalMessage").is_some();
        self.rows += u64::from(row.is_some());
        if self.console.format == OutputFormat::Json {
            self.console.add_row(line);
            return Ok(());
        }
        for warning in list(header.unwrap_or(&item), "warnings") {
            let text = plain(warning);
            if self.is_pull && self.awaits_summary && header.is_none() && self.deferred.len() < MAX_DEFERRED_WARNINGS {
                self.deferred.push(text);
            } else {
                self.console.warn(text)?;
            }
        }
        match (header, row, member(&item, "finalMessage")) {
            (Some(header), ..) => self.header(header),
            (_, Some(row), _) => self.row(row),
            (.., Some(message)) if self.console.format == OutputFormat::Tabular => {
                let message = plain(message);
                let is_redundant = std::mem::replace(&mut self.has_last_line, true) && NORMAL_ENDS.contains(&&*message);
                Ok(if is_redundant { Ok(()) } else { self.console.print(&message) }?)
            }
            _ => Ok(()),
        }
    }

    /// Call this when the server has ended the response.
    pub(super) fn check_complete(&self) -> anyhow::Result<()> {
        let is_complete = if self.is_pull { self.is_closed && !self.awaits_summary } else { self.has_final_message };
        ensure!(is_complete, "the result is incomplete: the server ended it early");
        Ok(())
    }

    /// Writes the output file. Without this call, no file is created or replaced.
    pub(super) fn finish(mut self, is_canceled: &dyn Fn() -> bool) -> anyhow::Result<()> {
        self.progress = None;
        self.end_table()?;
        if let Some(warning) = formula_warning(self.formulas) {
            self.console.warn(warning)?;
        }
        match self.file {
            Some(_) if self.columns.is_empty() => bail!("the query ended before it returned its columns"),
            Some(file) => file.finish(is_canceled),
            None if self.console.format == OutputFormat::Tabular && !self.has_last_line => {
                Ok(self.console.print("Query ended")?)
            }
            None => Ok(()),
        }
    }

    fn header(&mut self, header: &Tree) -> anyhow::Result<()> {
        self.columns = columns(header.get("schema").and_then(Tree::scalar).unwrap_or_default())?;
        // The schema has ksqlDB's types, in which a NUMERIC has a fixed scale.
        let standard = list(header, "standardTypes").iter().map(|sql_type| format!("C {}", plain(sql_type)));
        for (column, declaration) in self.columns.iter_mut().zip(standard) {
            column.sql_type = columns(&declaration)?.pop().context("a column has no type")?.sql_type;
        }
        let names = self.columns.iter().map(|column| column.name.clone());
        if let Some(file) = &mut self.file {
            for column in &self.columns {
                file.add_column(&column.name, Some(column_type(&column.sql_type)))?;
            }
        } else if self.console.format == OutputFormat::Csv {
            let names: Vec<Tree> = names.map(Tree::Text).collect();
            self.csv(&names);
        } else {
            self.spellings = header.get("fieldSpellings").cloned().unwrap_or(Tree::Null);
            let labels = list(header, "columnLabels");
            self.held =
                vec![if labels.len() == names.len() { labels.iter().map(plain).collect() } else { names.collect() }];
            if !self.is_pull {
                self.print_held()?;
            }
        }
        Ok(())
    }

    /// Whether rows are waiting for those after them, which determine the column widths.
    pub(super) fn holds_rows(&self) -> bool {
        self.held.len() > 1
    }

    pub(super) fn print_held(&mut self) -> io::Result<()> {
        let held = std::mem::take(&mut self.held);
        let [names, rows @ ..] = held.as_slice() else { return Ok(()) };
        self.progress = None;
        let new = if self.is_pull { Grid::fitted } else { Grid::even };
        let grid = self.grid.insert(new(names.clone(), rows, self.console.space()));
        self.console.print(&grid.head())?;
        rows.iter().try_for_each(|row| self.console.print(&grid.row(row)))
    }

    /// Prints what remains of the table, and its closing rule.
    fn end_table(&mut self) -> io::Result<()> {
        self.print_held()?;
        self.grid.take().and_then(|grid| grid.foot()).map_or(Ok(()), |foot| self.console.print(&foot))
    }

    fn row(&mut self, row: &Tree) -> anyhow::Result<()> {
        let (values, is_tombstone) = (list(row, "columns"), is_set(row, "tombstone"));
        if self.console.format == OutputFormat::Tabular {
            let is_double = |at: usize| self.columns.get(at).is_some_and(|column| column.sql_type == SqlType::Double);
            let cell = |(at, value): (usize, &Tree)| match value {
                Tree::Null if is_tombstone => "<TOMBSTONE>".to_owned(),
                // The server uses Java's notation, which has an exponent from ten million on.
                Tree::Number(text) if is_double(at) => {
                    text.parse::<serde_json::Number>().map_or_else(|_| text.clone(), |number| number.to_string())
                }
                Tree::List(_) | Tree::Object(_) if let Some(column) = self.columns.get(at) => {
                    respelled(value, &column.sql_type, &self.spellings).to_string()
                }
                value => plain(value),
            };
            let cells: Vec<String> = values.iter().enumerate().map(cell).collect();
            if let Some(grid) = &mut self.grid {
                self.console.add_row(&grid.row(&cells));
                return Ok(());
            }
            self.held.push(cells);
            if self.held.len() > SIZING.0 || self.held.iter().flatten().map(String::len).sum::<usize>() > SIZING.1 {
                self.print_held()?;
            }
            return Ok(());
        }
        if is_tombstone && !std::mem::replace(&mut self.has_tombstones, true) {
            self.console.warn("Deleted rows (tombstones) are written as rows with null values")?;
        }
        match &mut self.file {
            Some(file) => file.add_row(values.to_vec())?,
            None => self.csv(values),
        }
        Ok(())
    }

    fn csv(&mut self, cells: &[Tree]) {
        self.formulas += write_csv_row(cells, &mut self.console.rows);
    }

    /// Draws a bar on standard error, if that is a terminal.
    fn show_progress(&mut self, progress: &Tree) {
        let bar = self.progress.get_or_insert_with(|| {
            let style = ProgressStyle::with_template("{bar:20} {percent}% {wide_msg}");
            ProgressBar::new(1).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
        });
        bar.set_length(count(progress, "recordsTotal").max(1));
        bar.set_position(count(progress, "recordsRead"));
        let state = match progress.get("phase").and_then(Tree::scalar) {
            Some("waiting") => "waiting for upstream queries or brokers".to_owned(),
            Some(_) => format!("{} sampled", many(count(progress, "recordsRead"), "record")),
            None => records(progress),
        };
        bar.set_message(format!("{state}; Ctrl-C cancels"));
    }

    /// Prints the counts. The causes of skipped records arrive as warnings.
    fn summary(&mut self, summary: &Tree) -> io::Result<()> {
        (self.awaits_summary, self.has_last_line) = (false, true);
        for warning in std::mem::take(&mut self.deferred) {
            self.console.warn(warning)?;
        }
        let text = format!("{} ({})", many(self.rows, "row"), records(summary));
        if self.console.format != OutputFormat::Json {
            self.console.print(&text)?;
        } else if count(summary, "recordsSkipped") > 0 {
            // A script that selects the rows from the JSON would hide the warnings.
            output::note(&text);
        }
        Ok(())
    }
}

/// A member that is present and not null.
fn member<'t>(object: &'t Tree, name: &str) -> Option<&'t Tree> {
    object.get(name).filter(|value| **value != Tree::Null)
}

fn list<'t>(object: &'t Tree, name: &str) -> &'t [Tree] {
    if let Some(Tree::List(elements)) = object.get(name) { elements } else { &[] }
}

fn is_set(object: &Tree, name: &str) -> bool {
    matches!(object.get(name), Some(Tree::Bool(true)))
}

fn count(object: &Tree, name: &str) -> u64 {
    object.get(name).and_then(Tree::scalar).and_then(|number| number.parse().ok()).unwrap_or(0)
}

fn many(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", HumanCount(count), if count == 1 { "" } else { "s" })
}

fn records(counts: &Tree) -> String {
    let (read, skipped) = (count(counts, "recordsRead"), count(counts, "recordsSkipped"));
    format!("{} read, {} skipped", many(read, "record"), HumanCount(skipped))
}

/// A value as ksqlDB prints it, with every digit of its numbers.
fn plain(value: &Tree) -> String {
    match value {
        Tree::Text(text) => text.clone(),
        Tree::List(elements) => format!("[{}]", elements.iter().map(plain).collect::<Vec<_>>().join(", ")),
        Tree::Object(fields) => {
            let fields: Vec<String> = fields.iter().map(|(name, value)| format!("{name}={}", plain(value))).collect();
            format!("{{{}}}", fields.join(", "))
        }
        other => other.to_string(),
    }
}

/// A nested value with the fields of its structs as the records spell them. The keys of a map are data, and stay.
fn respelled(value: &Tree, sql_type: &SqlType, spellings: &Tree) -> Tree {
    match (value, sql_type) {
        (Tree::List(elements), SqlType::Array(element)) => {
            Tree::List(elements.iter().map(|one| respelled(one, element, spellings)).collect())
        }
        (Tree::Object(members), SqlType::Struct(fields)) if *spellings != Tree::Null => {
            // Fields that differ only in case have their own spelling already.
            let is_taken = |spelling: &&str| members.iter().any(|(name, _)| name == spelling);
            let member = |(name, value): &(String, Tree)| {
                let spelling = spellings.get(name).and_then(Tree::scalar).filter(|spelling| !is_taken(spelling));
                let field = fields.iter().find(|field| field.name == *name);
                let value = field.map_or_else(|| value.clone(), |field| respelled(value, &field.sql_type, spellings));
                (spelling.unwrap_or(name).to_owned(), value)
            };
            Tree::Object(members.iter().map(member).collect())
        }
        _ => value.clone(),
    }
}

/// The columns of a schema, such as `` `ID` INTEGER KEY, `NAME` STRING ``.
fn columns(schema: &str) -> anyhow::Result<Vec<ColumnDefinition>> {
    let parsed = parse(&format!("CREATE STREAM S ({schema});"), &Types::new(), &Variables::new());
    match parsed.with_context(|| format!("unexpected schema: {schema}"))?.pop().map(|parsed| parsed.statement) {
        Some(Statement::CreateSource(source)) => Ok(source.columns),
        _ => bail!("unexpected schema: {schema}"),
    }
}

fn column_type(sql_type: &SqlType) -> ColumnType {
    match sql_type {
        SqlType::Boolean => ColumnType::Boolean,
        SqlType::Integer | SqlType::Bigint => ColumnType::Integer,
        SqlType::Double => ColumnType::Double,
        SqlType::Decimal { scale, .. } => ColumnType::Decimal { scale: *scale },
        // The scale grows with the values.
        SqlType::Numeric => ColumnType::Decimal { scale: 0 },
        SqlType::Date => ColumnType::Date,
        SqlType::Time => ColumnType::Time,
        // A timestamp is an instant, which the server writes in UTC without an offset.
        SqlType::Timestamp | SqlType::TimestampMicros | SqlType::TimestampTz => ColumnType::Timestamp { is_utc: true },
        SqlType::String | SqlType::Bytes | SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_) => {
            ColumnType::Text
        }
    }
}
