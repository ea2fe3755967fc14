//! Exports records and query results as CSV or Parquet, with a column for each field.

mod column;
mod csv;
mod fields;
mod parquet_file;
mod rows;
mod schema;
mod table;
#[cfg(test)]
mod tests;

pub use column::ColumnType;
pub(crate) use csv::without_guards;
pub use csv::{formula_warning, write_csv_row};
pub use fields::{Flattener, Metadata};
pub use table::{FileFormat, Table};
