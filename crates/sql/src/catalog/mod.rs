//! [`Catalog`]: the streams, tables, types and queries that statements refer to.
//!
//! A plan has the [`Change`]s of the [`Catalog`]. The same statements in the same order give the same catalog.

mod error;
pub mod schema;
mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use error::StatementError;
pub use schema::{Column, Place, Schema};
pub use source::{Coding, Source, TimestampColumn, Topic, WindowInfo, WindowType, kind_name};

use crate::ast::{SourceKind, StandardQuery};
use crate::planner::Step;
use crate::types::SqlType;
use schema::quoted;

/// Why a persistent query runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueryKind {
    /// `CREATE … AS SELECT`.
    CreateAs,
    /// `INSERT INTO … SELECT`.
    Insert,
    /// `CREATE SOURCE TABLE`: it keeps the table for pull queries.
    CreateSource,
    /// `CREATE OR REPLACE MATERIALIZED VIEW`, until the view switches to it.
    Replacement,
}

/// A persistent query, as far as other statements depend on it.
#[derive(Debug, Clone, PartialEq)]
pub struct QueryEntry {
    /// Why it runs.
    pub kind: QueryKind,
    /// Names of the streams and tables that it reads.
    pub sources: BTreeSet<String>,
    /// Name of the stream or table that it writes.
    pub sink: Option<String>,
    /// What it does, with which `CREATE OR REPLACE` compares the new query.
    pub steps: Arc<Step>,
}

/// A change of the catalog.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// A new view that is not materialized, or its replacement.
    AddView(Arc<PlainView>),
    /// Adds an index.
    AddIndex(Arc<ViewIndex>),
    /// Removes an index.
    DropIndex(Arc<ViewIndex>),
    /// Begins to replace a materialized view, and cancels an earlier replacement.
    Replace {
        /// The view as it will be.
        source: Box<Source>,
    },
    /// Adds a stream or table.
    Create {
        /// The new source.
        source: Box<Source>,
        /// Whether it may take the place of another one.
        or_replace: bool,
        /// Whether an existing one is fine.
        if_not_exists: bool,
    },
    /// Gives a stream or table more columns.
    Alter {
        /// The source with its new columns.
        source: Box<Source>,
    },
    /// Removes a stream or table, and the query of its `CREATE … AS SELECT`.
    Drop {
        /// Name.
        name: String,
    },
    /// Adds a type.
    AddType {
        /// Name.
        name: String,
        /// What it stands for.
        sql_type: SqlType,
    },
    /// Removes a type.
    DropType {
        /// Name.
        name: String,
    },
}

/// The streams, tables, types and queries that statements refer to. Clones are cheap, so that a plan can be tried
/// on a copy.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    sources: BTreeMap<String, Arc<Source>>,
    views: BTreeMap<String, Arc<PlainView>>,
    indexes: BTreeMap<String, Arc<ViewIndex>>,
    types: BTreeMap<String, SqlType>,
    queries: BTreeMap<String, Arc<QueryEntry>>,
}

/// A view that is not materialized.
#[derive(Debug, Clone, PartialEq)]
pub struct PlainView {
    /// Name.
    pub name: String,
    /// New names for the first columns of its query.
    pub columns: Vec<String>,
    /// Query.
    pub query: StandardQuery,
    /// The names in the `FROM` clauses of its query.
    pub reads: BTreeSet<String>,
}

/// An index of `CREATE INDEX`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ViewIndex {
    /// Name.
    pub name: String,
    /// The name of its materialized view.
    pub view: String,
    /// The names of its columns.
    pub columns: Vec<String>,
}

impl Catalog {
    /// All indexes, by name.
    #[must_use]
    pub fn indexes(&self) -> &BTreeMap<String, Arc<ViewIndex>> {
        &self.indexes
    }

    /// The indexes of a materialized view.
    pub fn indexes_of<'a>(&'a self, view: &'a str) -> impl Iterator<Item = &'a ViewIndex> {
        self.indexes.values().map(|index| &**index).filter(move |index| index.view == view)
    }

    /// Makes the query of a replacement the only writer of its view.
    pub(crate) fn switch_view(&mut self, id: &str, source: &Arc<Source>) {
        self.queries.retain(|other, query| other == id || query.sink.as_ref() != Some(&source.name));
        self.queries.get_mut(id).into_iter().for_each(|query| Arc::make_mut(query).kind = QueryKind::CreateAs);
        self.sources.insert(source.name.clone(), Arc::clone(source));
    }

    /// A view that is not materialized.
    #[must_use]
    pub fn view(&self, name: &str) -> Option<&Arc<PlainView>> {
        self.views.get(name)
    }

    /// The views that are not materialized, by name.
    #[must_use]
    pub fn views(&self) -> &BTreeMap<String, Arc<PlainView>> {
        &self.views
    }

    /// A stream or table.
    #[must_use]
    pub fn source(&self, name: &str) -> Option<&Arc<Source>> {
        self.sources.get(name)
    }

    /// All streams and tables, by name.
    pub fn sources(&self) -> impl Iterator<Item = &Arc<Source>> {
        self.sources.values()
    }

    /// The types of `CREATE TYPE`, by name.
    #[must_use]
    pub fn types(&self) -> &BTreeMap<String, SqlType> {
        &self.types
    }

    /// The persistent queries, by id.
    #[must_use]
    pub fn queries(&self) -> &BTreeMap<String, Arc<QueryEntry>> {
        &self.queries
    }

    /// The ids of the queries that read a stream or table.
    pub fn readers<'a>(&'a self, source: &'a str) -> impl Iterator<Item = &'a str> {
        self.queries.iter().filter(move |(_, query)| query.sources.contains(source)).map(|(id, _)| id.as_str())
    }

    /// The ids of the queries that write a stream or table.
    pub fn writers<'a>(&'a self, sink: &'a str) -> impl Iterator<Item = &'a str> {
        let writes =
            move |query: &QueryEntry| query.sink.as_deref() == Some(sink) && query.kind != QueryKind::Replacement;
        self.queries.iter().filter(move |(_, query)| writes(query)).map(|(id, _)| id.as_str())
    }

    /// Notes that a query runs. One with the same id is replaced.
    pub fn start_query(&mut self, id: impl Into<String>, query: QueryEntry) {
        self.queries.insert(id.into(), Arc::new(query));
    }

    /// Notes that a query was terminated.
    pub fn end_query(&mut self, id: &str) {
        self.queries.remove(id);
    }

    /// Applies a change, and returns the message for the client.
    pub fn apply(&mut self, change: &Change) -> Result<String, StatementError> {
        match change {
            Change::Create { source, or_replace, if_not_exists } => self.create(source, *or_replace, *if_not_exists),
            Change::Alter { source } => {
                self.sources.insert(source.name.clone(), Arc::new((**source).clone()));
                let kind = if source.kind == SourceKind::Stream { "Stream" } else { "Table" };
                Ok(format!("{kind} {} altered.", source.name))
            }
            Change::AddView(view) => {
                self.views.insert(view.name.clone(), Arc::clone(view));
                Ok("View created".to_owned())
            }
            Change::AddIndex(index) => {
                self.indexes.insert(index.name.clone(), Arc::clone(index));
                Ok(format!("Index {} created", index.name))
            }
            Change::DropIndex(index) => {
                self.indexes.remove(&index.name);
                Ok(format!("Dropped {}.", quoted(&index.name)))
            }
            Change::Replace { source } => {
                let sink = Some(&source.name);
                self.queries.retain(|_, query| query.kind != QueryKind::Replacement || query.sink.as_ref() != sink);
                Ok(String::new())
            }
            Change::Drop { name } => self.drop_source(name),
            Change::AddType { name, sql_type } => Ok(match self.types.get(name) {
                Some(known) => format!("Type {name} is already defined as {known}"),
                None => {
                    self.types.insert(name.clone(), sql_type.clone());
                    format!("Type '{name}' created as {sql_type}")
                }
            }),
            Change::DropType { name } => Ok(match self.types.remove(name) {
                Some(_) => format!("Type '{name}' dropped"),
                None => format!("Type '{name}' does not exist"),
            }),
        }
    }

    fn create(&mut self, source: &Source, or_replace: bool, if_not_exists: bool) -> Result<String, StatementError> {
        let kind = kind_name(source.kind);
        if self.views.contains_key(&source.name) {
            let message = format!("Cannot add {kind} {}: its name is taken by an existing view.", quoted(&source.name));
            return if if_not_exists { Ok(message) } else { Err(StatementError(message)) };
        }
        if let Some(existing) = self.sources.get(&source.name) {
            let existing_kind = kind_name(existing.kind);
            // ksqlDB's Java client recognizes the notice of `IF NOT EXISTS` by the prefix "Cannot add".
            if if_not_exists && !or_replace {
                return Ok(format!(
                    "Cannot add {kind} {}: its name is taken by an existing {existing_kind}.",
                    quoted(&source.name)
                ));
            }
            if !or_replace {
                return Err(StatementError::new(format!(
                    "Cannot add {kind} '{}': its name is taken by an existing {existing_kind}",
                    source.name
                )));
            }
            if let Some(problem) = existing.upgrade_problem(source) {
                return Err(StatementError::new(format!("CREATE OR REPLACE can only append value columns: {problem}")));
            }
        }
        self.sources.insert(source.name.clone(), Arc::new(source.clone()));
        Ok(match source.kind {
            SourceKind::Stream => "Stream created".to_owned(),
            SourceKind::Table => "Table created".to_owned(),
        })
    }

    fn drop_source(&mut self, name: &str) -> Result<String, StatementError> {
        let views =
            Vec::from_iter(self.views.values().filter(|view| view.reads.contains(name)).map(|view| &*view.name));
        if !views.is_empty() {
            let views = views.join(", ");
            return Err(StatementError(format!(
                "Cannot drop {name} because other objects depend on it. Drop {views} first."
            )));
        }
        if self.views.remove(name).is_some() {
            return Ok(format!("Dropped {}.", quoted(name)));
        }
        let Some(source) = self.sources.get(name) else {
            return Ok(format!("Stream or table {} does not exist.", quoted(name)));
        };
        self.refuse_drop_by_queries(name)?;
        self.refuse_drop_by_sources(name)?;
        let answer = format!("Dropped {}, which used topic {}.", quoted(name), source.topic.name);
        self.sources.remove(name);
        self.indexes.retain(|_, index| index.view != name);
        self.queries.retain(|_, query| query.sink.as_deref() != Some(name) && !query.is_of_source_table(name));
        Ok(answer)
    }

    /// `INSERT INTO` has no stream of its own whose drop would end it.
    fn refuse_drop_by_queries(&self, name: &str) -> Result<(), StatementError> {
        let inserts = |ids: Vec<&str>| {
            let is_insert = |id: &&str| self.queries.get(*id).is_some_and(|query| query.kind == QueryKind::Insert);
            ids.into_iter().filter(is_insert).collect::<Vec<_>>().join(", ")
        };
        let readers = inserts(self.readers(name).collect());
        let writers = inserts(self.writers(name).collect());
        if readers.is_empty() && writers.is_empty() {
            return Ok(());
        }
        Err(StatementError::new(format!(
            "Cannot drop {name} because INSERT INTO queries use it (readers: [{readers}], writers: [{writers}]). \
             TERMINATE them first."
        )))
    }

    fn refuse_drop_by_sources(&self, name: &str) -> Result<(), StatementError> {
        let reads = |query: &&Arc<QueryEntry>| {
            matches!(query.kind, QueryKind::CreateAs | QueryKind::Replacement) && query.sources.contains(name)
        };
        let sinks: BTreeSet<&str> =
            self.queries.values().filter(reads).filter_map(|query| query.sink.as_deref()).collect();
        if sinks.is_empty() {
            return Ok(());
        }
        let sinks = sinks.into_iter().collect::<Vec<_>>().join(", ");
        Err(StatementError::new(format!("Cannot drop {name} because other objects depend on it. Drop {sinks} first.")))
    }

    /// The end of the refusal of an unknown name: the names that differ in case only.
    #[must_use]
    pub fn alternatives(&self, name: &str, kind: Option<SourceKind>) -> String {
        let is_alike = |source: &&Arc<Source>| {
            source.name.eq_ignore_ascii_case(name) && kind.is_none_or(|kind| kind == source.kind)
        };
        let alike: Vec<&Arc<Source>> = self.sources().filter(is_alike).collect();
        match alike.as_slice() {
            [] => String::new(),
            [only] if only.name.chars().any(char::is_lowercase) => {
                format!("\nA similar name is \"{}\". Unquoted names are folded to upper case, so quote it.", only.name)
            }
            [only] => format!("\nA similar name is {}. Quoted names keep their case, so write it unquoted.", only.name),
            [first @ .., last] => {
                let text =
                    |source: &&Arc<Source>| format!("\"{}\" ({})", source.name, kind_name(source.kind).to_uppercase());
                let list = first.iter().map(text).collect::<Vec<_>>().join(", ");
                let or = if first.len() == 1 { " or " } else { ", or " };
                format!(
                    "\nThe intended name may be {list}{or}{}. Unquoted names are folded to upper case, so quote it.",
                    text(last)
                )
            }
        }
    }
}

impl QueryEntry {
    fn is_of_source_table(&self, name: &str) -> bool {
        self.kind == QueryKind::CreateSource && self.sources.contains(name)
    }
}
