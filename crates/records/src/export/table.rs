//! [`Table`]: buffers rows in a temporary file until all columns and their types are known.

use std::collections::BTreeSet;
use std::io::{self, Write};

use ottla_env::diagnostic::Diagnostic;

use super::column::{Column, ColumnType};
use super::csv::{formula_warning, write_csv_row};
use super::parquet_file::ParquetFile;
use super::rows::{Cell, Rows};
use crate::tree::Tree;

/// Most columns. Objects whose field names are data, such as IDs, would otherwise add columns without end.
pub(super) const MAX_COLUMNS: usize = 2_000;
/// Most bytes of a column name.
pub(super) const MAX_NAME_BYTES: usize = 4_000;

/// The format of an exported file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileFormat {
    Csv,
    Parquet,
}

/// Rows to export. A column can be added at any time, and is null in earlier rows.
#[derive(Debug)]
pub struct Table {
    format: FileFormat,
    columns: Vec<Column>,
    /// In lowercase, because most readers ignore the case of column names.
    names: BTreeSet<String>,
    buffer: Rows,
    rows: usize,
    warnings: Vec<Diagnostic>,
}

impl Table {
    pub fn new(format: FileFormat) -> io::Result<Self> {
        let buffer = Rows::new()?;
        Ok(Self { format, columns: Vec::new(), names: BTreeSet::new(), buffer, rows: 0, warnings: Vec::new() })
    }

    /// Adds a column and returns its index. Without a declared type, the values determine it.
    pub fn add_column(&mut self, name: &str, declared: Option<ColumnType>) -> io::Result<usize> {
        if self.columns.len() == MAX_COLUMNS || name.len() > MAX_NAME_BYTES {
            return Err(io::Error::other(format!(
                "cannot add the column {name:.60}: the limit is {MAX_COLUMNS} columns with names of {MAX_NAME_BYTES} \
                 bytes; use -o json"
            )));
        }
        let (mut unique, mut number) = (name.to_owned(), 1);
        while unique.is_empty() || !self.names.insert(unique.to_lowercase()) {
            number += 1;
            unique = format!("{name}_{number}");
        }
        if number > 1 {
            let message = format!("column {name:?} is written as {unique}, because names must be unique");
            self.warnings.push(Diagnostic::warning("column_renamed", name, message));
        }
        self.columns.push(Column::new(unique, declared));
        Ok(self.columns.len() - 1)
    }

    /// Adds a row. Missing cells at its end are null.
    pub fn add_row(&mut self, mut cells: Vec<Tree>) -> io::Result<()> {
        if cells.len() > self.columns.len() {
            return Err(io::Error::other("a row has more cells than there are columns"));
        }
        for (cell, column) in cells.iter_mut().zip(&mut self.columns) {
            if matches!(cell, Tree::List(_) | Tree::Object(_)) {
                *cell = Tree::Text(cell.to_string());
            }
            if self.format == FileFormat::Parquet && *cell != Tree::Null {
                column.observe(cell);
            }
        }
        self.rows += 1;
        self.buffer.add(&cells)
    }

    pub fn row_count(&self) -> usize {
        self.rows
    }

    /// Writes the file and returns warnings. Fails as soon as `is_canceled` returns true.
    pub fn write_to(
        mut self,
        out: &mut (dyn Write + Send),
        is_canceled: &dyn Fn() -> bool,
    ) -> io::Result<Vec<Diagnostic>> {
        // Readers reject a file without columns.
        if self.columns.is_empty() {
            self.add_column("_value", None)?;
        }
        let width = self.columns.len();
        let go_on = || if is_canceled() { Err(io::Error::other("the export was canceled")) } else { Ok(()) };
        if self.format == FileFormat::Csv {
            let (mut line, mut formulas) = (String::new(), 0);
            let mut write = |cells: Vec<Tree>| {
                line.clear();
                formulas += write_csv_row(&cells, &mut line);
                out.write_all(line.as_bytes())
            };
            write(self.columns.iter().map(|column| Tree::text(&column.name)).collect())?;
            let tree = |cell: &Cell<'_>| match *cell {
                Cell::Null => Tree::Null,
                Cell::Text(text) => Tree::text(text),
                Cell::Literal(text) => Tree::Number(text.to_owned()),
            };
            self.buffer.read(width, &mut |row| go_on().and_then(|()| write(row.iter().map(tree).collect())))?;
            self.warnings.extend(formula_warning(formulas));
        } else {
            let mut file = ParquetFile::new(&self.columns, out)?;
            self.buffer.read(width, &mut |row| go_on().and_then(|()| Ok(file.add(row)?)))?;
            file.close()?;
            for Column { name, .. } in self.columns.iter().filter(|column| column.is_widened_to_text()) {
                let message = format!("column {name} is written as text: no other type holds all of its values");
                self.warnings.push(Diagnostic::warning("mixed_types", name, message));
            }
        }
        out.flush()?;
        Ok(self.warnings)
    }
}
