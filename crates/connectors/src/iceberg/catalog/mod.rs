//! [`Catalog`]: finds, makes and changes tables.

pub(super) mod access;
pub(super) mod hadoop;
pub(super) mod rest;

use std::collections::BTreeMap;
use std::fmt;

use ottla_connect_api::{DataError, Work};

use self::hadoop::HadoopCatalog;
use self::rest::RestCatalog;
use super::files::Files;
use super::format::metadata::Metadata;
use super::format::schema::Schema;
use super::format::spec::Spec;
use super::format::update::Update;

/// The name of a table with that of its namespace, such as `shop.orders`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TableName {
    /// The levels of the namespace.
    pub(super) namespace: Vec<String>,
    pub(super) name: String,
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.namespace.iter().try_for_each(|level| write!(f, "{level}."))?;
        f.write_str(&self.name)
    }
}

impl TableName {
    /// Reads a name. `None` if a part of it is empty, or no directory can have it.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut parts: Vec<String> = text.trim().split('.').map(str::to_owned).collect();
        let is_plain = |part: &String| !part.is_empty() && !part.contains(['/', '\\', '\0', '#']);
        let name = parts.iter().all(is_plain).then(|| parts.pop()).flatten()?;
        Some(Self { namespace: parts, name })
    }
}

/// A table as the catalog has shown it.
#[derive(Debug, Clone)]
pub(super) struct Table {
    pub(super) metadata: Metadata,
    /// Reach the files of the table.
    pub(super) files: Files,
    /// The number of its metadata file, if the file system is the catalog.
    version: u64,
}

/// What a new table is like.
#[derive(Debug)]
pub(super) struct NewTable<'n> {
    pub(super) schema: &'n Schema,
    pub(super) spec: &'n Spec,
    pub(super) properties: &'n BTreeMap<String, String>,
}

/// Why a catalog has not done something.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum CatalogError {
    /// There is no such table.
    Missing,
    /// There is such a table already.
    Exists,
    /// The table has changed since it was read.
    Conflict(String),
    /// After a retriable error, the catalog may have applied the request.
    Failed(DataError),
}

impl CatalogError {
    pub(super) fn retriable(cause: impl fmt::Display) -> Self {
        Self::Failed(DataError::retriable(cause))
    }

    pub(super) fn needs_operator(cause: impl fmt::Display) -> Self {
        Self::Failed(DataError::needs_operator(cause))
    }
}

impl fmt::Display for CatalogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing => f.write_str("the table does not exist"),
            Self::Exists => f.write_str("the table already exists"),
            Self::Conflict(cause) => f.write_str(cause),
            Self::Failed(error) => error.fmt(f),
        }
    }
}

impl From<DataError> for CatalogError {
    fn from(cause: DataError) -> Self {
        Self::needs_operator(cause)
    }
}

/// An error of a store.
impl From<ottla_object_store::Error> for CatalogError {
    fn from(error: ottla_object_store::Error) -> Self {
        use ottla_object_store::Error::{PermissionDenied, Unauthenticated};
        match error {
            PermissionDenied { .. } | Unauthenticated { .. } => Self::needs_operator(error.to_string()),
            _ => Self::retriable(error.to_string()),
        }
    }
}

/// Finds, makes and changes tables.
#[derive(Debug)]
pub(super) enum Catalog {
    Rest(Box<RestCatalog>),
    Hadoop(HadoopCatalog),
}

/// A request to the catalog, on the heap: its state would fill the stacks of its callers.
type Answer<'a, T> = Work<'a, Result<T, CatalogError>>;

impl Catalog {
    pub(super) fn load<'a>(&'a mut self, name: &'a TableName) -> Answer<'a, Table> {
        match self {
            Self::Rest(catalog) => Box::pin(catalog.load(name)),
            Self::Hadoop(catalog) => Box::pin(catalog.load(name)),
        }
    }

    /// Creates a table, and its namespace if it is missing.
    pub(super) fn create<'a>(&'a mut self, name: &'a TableName, new: &'a NewTable<'a>) -> Answer<'a, Table> {
        match self {
            Self::Rest(catalog) => Box::pin(catalog.create(name, new)),
            Self::Hadoop(catalog) => Box::pin(catalog.create(name, new)),
        }
    }

    /// Changes a table, unless it has changed since it was read.
    pub(super) fn commit<'a>(
        &'a mut self,
        name: &'a TableName,
        table: &'a Table,
        update: &'a Update,
    ) -> Answer<'a, ()> {
        match self {
            Self::Rest(catalog) => Box::pin(catalog.commit(name, update)),
            Self::Hadoop(catalog) => Box::pin(catalog.commit(name, table, update)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_levels() {
        let name = TableName::parse(" shop.eu.orders ").unwrap();
        assert_eq!(
            (name.namespace.len(), name.name.as_str(), name.to_string().as_str()),
            (2, "orders", "shop.eu.orders")
        );
        assert_eq!(TableName::parse("orders").unwrap().namespace, Vec::<String>::new());
        for text in ["", "a.", ".a", "a..b", "../a.b", "a/b"] {
            assert_eq!(TableName::parse(text), None, "{text}");
        }
    }
}
