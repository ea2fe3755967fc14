//! [`Relation`]: a stream, a table, a view, a topic or a system table, as the system tables describe it.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::rights::{Actor, Operation};
use twox_hash::XxHash32;

use super::tables::TABLES;
use crate::ast::SourceKind;
use crate::catalog::Source;
use crate::catalog::schema::is_pseudo_column;
use crate::parser::{PUBLIC, Variables, parse, presented};
use crate::relational::Input;
use crate::server::access;
use crate::server::metastore::Metastore;
use crate::types::Field;

/// PostgreSQL reserves the lower OIDs for its own objects.
const FIRST_OID: u32 = 16_384;
/// A relation, its primary key and the index of that have consecutive OIDs.
const OIDS_PER_RELATION: u32 = 4;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Kind {
    /// A stream, a table or a system table.
    Table,
    MaterializedView,
    /// With its name in the catalog. Its columns, like those of a topic, are inferred on demand.
    View(String),
    Topic,
}

#[derive(Debug, Clone)]
pub(super) struct Relation {
    pub(super) oid: i32,
    pub(super) schema: &'static str,
    pub(super) name: String,
    pub(super) kind: Kind,
    pub(super) columns: Vec<Field>,
    /// How many of the first columns are its primary key.
    pub(super) key_columns: usize,
    /// The query of a view.
    pub(super) definition: Option<String>,
    pub(super) indexes: Vec<Index>,
}

/// The index of a primary key, or one of `CREATE INDEX`.
#[derive(Debug, Clone)]
pub(super) struct Index {
    pub(super) oid: i32,
    pub(super) name: String,
    /// The numbers of its columns, from 1.
    pub(super) columns: Vec<usize>,
    pub(super) is_primary: bool,
}

/// The columns of `SELECT *`.
pub(super) fn visible_columns(Input { source, hidden, .. }: &Input) -> Vec<Field> {
    let mut fields = Vec::from_iter(source.schema.for_query(source.is_windowed()).value().cloned());
    fields.sort_by_key(|field| source.column_rank(&field.name));
    fields.retain(|field| !is_pseudo_column(&field.name) && !hidden.contains(&field.name.as_str()));
    fields
}

impl Relation {
    fn new(name: String, kind: Kind) -> Self {
        Self {
            oid: 0,
            schema: PUBLIC,
            name,
            kind,
            columns: Vec::new(),
            key_columns: 0,
            definition: None,
            indexes: Vec::new(),
        }
    }

    fn of_source(source: &std::sync::Arc<Source>, state: &Metastore) -> Self {
        let (name, columns) = (presented(&source.name), visible_columns(&Input::declared(source)));
        if source.is_view() {
            let parsed = parse(&source.text, state.catalog.types(), &Variables::new()).unwrap_or_default();
            let definition =
                parsed.first().and_then(|parsed| Some(parsed.statement.as_materialized_view()?.query.text.clone()));
            let number = |name: &String| Some(columns.iter().position(|field| field.name == *name)? + 1);
            let indexes = Vec::from_iter(state.catalog.indexes_of(&source.name).map(|index| Index {
                oid: 0,
                name: presented(&index.name),
                columns: index.columns.iter().filter_map(number).collect(),
                is_primary: false,
            }));
            return Self { columns, definition, indexes, ..Self::new(name, Kind::MaterializedView) };
        }
        let has_key = source.kind == SourceKind::Table && !source.is_windowed();
        Self {
            columns,
            key_columns: if has_key { source.schema.key().count() } else { 0 },
            ..Self::new(name, Kind::Table)
        }
    }

    /// Gives OIDs to it and to its indexes, and adds the index of its primary key.
    fn numbered(mut self, taken: &mut BTreeSet<u32>) -> Self {
        self.oid = free_oid(&self.name, taken);
        self.indexes.iter_mut().for_each(|index| index.oid = free_oid(&index.name, taken));
        let columns = Vec::from_iter(1..=self.key_columns);
        let primary = Index { oid: self.index_oid(), name: self.key_name(), columns, is_primary: true };
        self.indexes.extend((self.key_columns > 0).then_some(primary));
        self
    }

    pub(super) fn column_names(&self, index: &Index) -> Vec<String> {
        index.columns.iter().map(|number| presented(&self.columns[number - 1].name)).collect()
    }

    pub(super) fn key_name(&self) -> String {
        format!("{}_pkey", self.name)
    }

    pub(super) fn index_oid(&self) -> i32 {
        self.oid + 1
    }

    pub(super) fn constraint_oid(&self) -> i32 {
        self.oid + 2
    }
}

/// The relations that a user may describe. A stream, table or view hides the topic with its name, and a topic whose
/// name begins with an underscore is not listed.
pub(super) fn relations<'t>(
    state: &Metastore,
    topics: impl Iterator<Item = &'t String>,
    actor: &Actor,
) -> Vec<Relation> {
    let mut all = BTreeMap::new();
    let is_hidden = |topic: &str| {
        let is_declared = |name: &str| state.catalog.source(name).is_some() || state.catalog.view(name).is_some();
        topic.starts_with('_')
            || is_declared(topic)
            || topic == topic.to_lowercase() && is_declared(&topic.to_uppercase())
    };
    for topic in topics.filter(|topic| !is_hidden(topic)) {
        all.insert(topic.clone(), (Relation::new(topic.clone(), Kind::Topic), actor.sees(Operation::Describe, topic)));
    }
    for source in state.catalog.sources() {
        all.insert(presented(&source.name), (Relation::of_source(source, state), access::sees(actor, source)));
    }
    for view in state.catalog.views().values() {
        let relation = Relation::new(presented(&view.name), Kind::View(view.name.clone()));
        let relation = Relation { definition: Some(view.query.text.clone()), ..relation };
        all.insert(presented(&view.name), (relation, state.sees_view(actor, view)));
    }
    let system = TABLES.iter().map(|table| {
        let (schema, name) = table.name.split_once('.').unwrap_or_default();
        Relation {
            oid: table.oid,
            schema,
            columns: table.fields.clone(),
            ..Relation::new(name.to_owned(), Kind::Table)
        }
    });
    let mut taken = BTreeSet::new();
    let numbered =
        all.into_values().filter_map(|(relation, is_visible)| is_visible.then_some(relation.numbered(&mut taken)));
    system.chain(numbered).collect()
}

/// The OID depends only on the name, so all servers agree on it, unless two names have the same hash.
fn free_oid(name: &str, taken: &mut BTreeSet<u32>) -> i32 {
    let slots = (i32::MAX.cast_unsigned() - FIRST_OID) / OIDS_PER_RELATION;
    let mut slot = XxHash32::oneshot(0, name.as_bytes()) % slots;
    while !taken.insert(slot) {
        slot = (slot + 1) % slots;
    }
    (FIRST_OID + slot * OIDS_PER_RELATION).cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_oid_follows_from_its_name_and_is_never_shared() {
        let mut taken = BTreeSet::new();
        let (first, second) = (free_oid("orders", &mut taken), free_oid("orders", &mut taken));
        assert_eq!((free_oid("orders", &mut BTreeSet::new()), second), (first, first + 4));
    }
}
