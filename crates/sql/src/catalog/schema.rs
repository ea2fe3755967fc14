//! [`Schema`]: the columns of a stream, a table or a step of a query.

use std::fmt;
use std::sync::{Arc, LazyLock};

use crate::types::{Field, SqlType};

/// The timestamp of a record.
pub const ROWTIME: &str = "ROWTIME";
/// The partition of a record.
pub const ROWPARTITION: &str = "ROWPARTITION";
/// The offset of a record.
pub const ROWOFFSET: &str = "ROWOFFSET";
/// The first millisecond of a window.
pub const WINDOWSTART: &str = "WINDOWSTART";
/// The end of a window.
pub const WINDOWEND: &str = "WINDOWEND";

/// The type of a `HEADERS` column.
pub static HEADERS_TYPE: LazyLock<SqlType> =
    LazyLock::new(|| SqlType::array(SqlType::structure([("KEY", SqlType::String), ("VALUE", SqlType::Bytes)])));

/// Whether every record has a column of this name: its timestamp, partition or offset.
#[must_use]
pub fn is_pseudo_column(name: &str) -> bool {
    matches!(name, ROWTIME | ROWPARTITION | ROWOFFSET)
}

/// Whether a column has a bound of the window.
#[must_use]
pub fn is_window_bound(name: &str) -> bool {
    matches!(name, WINDOWSTART | WINDOWEND)
}

/// Whether statements cannot define a column of this name.
#[must_use]
pub fn is_system_column(name: &str) -> bool {
    is_pseudo_column(name) || is_window_bound(name)
}

/// A name in backticks, as ksqlDB prints it.
#[must_use]
pub fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Where in a record a column lies.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Place {
    /// In the key.
    Key,
    /// In the value.
    Value,
    /// All headers.
    Headers,
    /// The last header of a name.
    Header(Arc<str>),
}

/// Whether a `BIGINT` column is `ROWTIME` or a window bound. A join prefixes them with the alias of their source.
pub(crate) fn is_time_column(name: &str) -> bool {
    name.rsplit('_').next().is_some_and(|name| name == ROWTIME || is_window_bound(name))
}

impl Place {
    /// Whether the column has headers.
    #[must_use]
    pub fn is_header(&self) -> bool {
        matches!(self, Self::Headers | Self::Header(_))
    }
}

/// A column.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Column {
    /// Name and type.
    pub field: Field,
    /// Where it lies.
    pub place: Place,
}

/// "`ID` BIGINT KEY".
impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", quoted(&self.field.name), self.field.sql_type)?;
        match &self.place {
            Place::Key => f.write_str(" KEY"),
            Place::Value => Ok(()),
            Place::Headers => f.write_str(" HEADERS"),
            Place::Header(name) => write!(f, " HEADER('{name}')"),
        }
    }
}

/// The columns of a stream, a table or a step of a query. A name can occur once in the key and once in the value.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Schema {
    columns: Vec<Column>,
    /// The columns as they were declared, if one of them has a type that ksqlDB lacks.
    declared: Option<Vec<Column>>,
}

/// The same columns with other types.
pub(crate) fn retyped(columns: &[Column], change: fn(&SqlType) -> SqlType) -> Vec<Column> {
    let mut columns = columns.to_vec();
    columns.iter_mut().for_each(|column| column.field.sql_type = change(&column.field.sql_type));
    columns
}

impl Schema {
    /// A schema of columns in their order, or the column that occurs twice.
    pub fn new(columns: Vec<Column>) -> Result<Self, Column> {
        for (index, column) in columns.iter().enumerate() {
            let is_twin = |other: &Column| {
                other.field.name == column.field.name
                    && (other.place == column.place || other.place.is_header() && column.place.is_header())
            };
            if columns.iter().take(index).any(is_twin) {
                return Err(column.clone());
            }
        }
        Ok(Self { columns, declared: None })
    }

    /// As [`Self::new`], for the columns of a statement of ksqlDB, which get its nearest types.
    pub(crate) fn declare(declared: Vec<Column>) -> Result<Self, Column> {
        let columns = Self::new(retyped(&declared, SqlType::in_ksqldb))?.columns;
        Ok(Self { declared: (declared != columns).then_some(declared), columns })
    }

    /// The columns with the types that their statement names.
    pub(crate) fn declared(&self) -> &[Column] {
        self.declared.as_ref().unwrap_or(&self.columns)
    }

    /// The columns as a standard query reads them.
    pub(crate) fn in_standard_sql(&self) -> Self {
        Self { columns: retyped(self.declared(), SqlType::in_standard_sql), declared: None }
    }

    /// Key columns, then value columns. Names are checked by the caller.
    #[must_use]
    pub fn of(key: Vec<Field>, value: Vec<Field>) -> Self {
        let key = key.into_iter().map(|field| Column { field, place: Place::Key });
        let value = value.into_iter().map(|field| Column { field, place: Place::Value });
        Self { columns: key.chain(value).collect(), declared: None }
    }

    /// All columns in their order.
    #[must_use]
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    fn at(&self, place: &Place) -> impl Iterator<Item = &Field> {
        self.columns.iter().filter(move |column| column.place == *place).map(|column| &column.field)
    }

    /// The columns of the key.
    pub fn key(&self) -> impl Iterator<Item = &Field> {
        self.at(&Place::Key)
    }

    /// The columns of the value.
    pub fn value(&self) -> impl Iterator<Item = &Field> {
        self.at(&Place::Value)
    }

    /// The columns with headers.
    pub fn headers(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| column.place.is_header())
    }

    /// A column by name. One of the key precedes one of the value.
    #[must_use]
    pub fn find(&self, name: &str) -> Option<&Column> {
        self.columns.iter().filter(|column| column.field.name == name).min_by_key(|column| &column.place)
    }

    /// Whether the key has a column of this name.
    #[must_use]
    pub fn is_key(&self, name: &str) -> bool {
        self.key().any(|field| field.name == name)
    }

    /// The columns while a query reads them. The value has every column, so that expressions find them in one row:
    /// values, headers, pseudo columns, keys, and the bounds of windows.
    #[must_use]
    pub fn for_query(&self, is_windowed: bool) -> Self {
        let system = |name: &str, sql_type| Field { name: name.to_owned(), sql_type };
        let mut value: Vec<Field> = self.value().cloned().collect();
        value.extend(self.headers().map(|column| column.field.clone()));
        value.push(system(ROWTIME, SqlType::Bigint));
        value.push(system(ROWPARTITION, SqlType::Integer));
        value.push(system(ROWOFFSET, SqlType::Bigint));
        value.extend(self.key().cloned());
        if is_windowed {
            value.push(system(WINDOWSTART, SqlType::Bigint));
            value.push(system(WINDOWEND, SqlType::Bigint));
        }
        Self::of(self.key().cloned().collect(), value)
    }
}

/// Columns with commas, as ksqlDB prints them.
impl fmt::Display for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, column) in self.columns.iter().enumerate() {
            let comma = if index == 0 { "" } else { ", " };
            write!(f, "{comma}{column}")?;
        }
        Ok(())
    }
}
