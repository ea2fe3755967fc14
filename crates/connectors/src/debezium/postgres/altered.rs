//! [`Altered`]: finds the captured tables whose existing rows a DDL statement has changed.
//!
//! Logical replication reports neither the statement nor the rows, so the task compares the catalog with its previous
//! state. That state is part of the offset, and advances in the same offset that has the snapshots of these tables.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_env::time;
use postgres_protocol::escape::escape_literal;
use serde_json::json;

use super::super::names::TableId;
use super::decode::{Relation, RelationColumn};
use super::lsn::Lsn;
use super::position::Position;
use super::session::{Session, text};
use super::settings::Settings;
use super::table::Declaration;
use super::watermark;
use crate::selection::try_filter;

/// The maximum size in an offset. It has no further tables.
const MAX_STORED_BYTES: usize = 32 << 10;
/// By default, the server flushes an asynchronous commit within three times `wal_writer_delay`.
const FLUSH_DELAY: Duration = Duration::from_millis(600);
const TEXT: u32 = 25;
const VARCHAR: u32 = 1_043;

/// The length and the hash of a list.
type Digest = (usize, u32);

fn digest(items: &[String]) -> Digest {
    let hash = |seed, item: &String| murmur3::murmur3_32(&mut item.as_bytes(), seed).unwrap_or_default();
    (items.len(), items.iter().fold(0, hash))
}

fn begins_with(items: &[String], known: Digest) -> bool {
    items.get(..known.0).is_some_and(|first| digest(first) == known)
}

/// The name and the type of a column. A `varchar` becomes `text` without a change of its events.
fn identity(column: &RelationColumn) -> (&str, u32) {
    (&column.name, if column.type_id == VARCHAR { TEXT } else { column.type_id })
}

/// The digests of a table's columns and labels, and the hashes of its versions and files. See [`Definition`].
type Summary = (Digest, Digest, u32, u32);

/// What determines the values of a table's captured columns, apart from logged changes.
#[derive(Debug, Default)]
struct Definition {
    /// The number, name and type of each column.
    columns: Vec<String>,
    /// How many columns there are up to the last one that was added with a value for existing rows.
    filled: usize,
    /// The labels of the columns' enums, in the order of their creation.
    labels: Vec<String>,
    /// The transaction that last changed each column in any way.
    versions: Vec<String>,
    /// Identifies the files of the table and its partitions.
    files: String,
}

impl Definition {
    fn summary(&self) -> Summary {
        let files = digest(std::slice::from_ref(&self.files));
        (digest(&self.columns), digest(&self.labels), digest(&self.versions).1, files.1)
    }

    /// Whether a row may differ from its last event. `VACUUM FULL` changes only the files, and `SET DEFAULT` only a
    /// version, but a statement that computes new values changes both.
    fn changes_rows(&self, (columns, labels, versions, files): Summary) -> bool {
        let (_, _, new_versions, new_files) = self.summary();
        let is_rewritten = versions != new_versions && files != new_files;
        is_rewritten
            || self.filled > columns.0
            || !begins_with(&self.columns, columns)
            || !begins_with(&self.labels, labels)
    }
}

/// The definitions of the captured tables at one time, by their OIDs.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Definitions {
    tables: BTreeMap<u32, Summary>,
    /// The form in an offset.
    pub(super) stored: String,
}

impl Definitions {
    fn new(tables: BTreeMap<u32, Summary>) -> Self {
        let mut bytes = 1;
        let fits = |table: &(&u32, &Summary)| {
            bytes += json!(table).to_string().len() + 1;
            bytes <= MAX_STORED_BYTES
        };
        Self { stored: json!(Vec::from_iter(tables.iter().take_while(fits))).to_string(), tables }
    }

    pub(super) fn parse(stored: &str) -> Option<Self> {
        let tables: Vec<(u32, Summary)> = serde_json::from_str(stored).ok()?;
        Some(Self { tables: tables.into_iter().collect(), stored: stored.to_owned() })
    }
}

/// The tables of a position's inventory, as the catalog has them.
#[derive(Debug)]
pub(super) struct Catalog(BTreeMap<u32, (TableId, Definition)>);

impl Catalog {
    /// The query never waits for a table's lock.
    pub(super) async fn read(
        session: &mut Session,
        settings: &Settings,
        position: &Position,
    ) -> Result<Self, DataError> {
        let tables = position.inventory.iter().flat_map(|inventory| inventory.tables());
        let mut tables: BTreeMap<_, _> = tables.map(|(id, oid)| (oid, (id, Definition::default()))).collect();
        let oids = Vec::from_iter(tables.keys().map(u32::to_string)).join(",");
        // Only partitions record the value that a new column has in existing rows.
        let sql = format!(
            "WITH RECURSIVE tree (root, relid) AS (SELECT id, id FROM pg_catalog.unnest({}::oid[]) id \
             UNION ALL SELECT root, inhrelid FROM tree JOIN pg_catalog.pg_inherits ON inhparent = relid \
             JOIN pg_catalog.pg_class c ON c.oid = inhrelid AND relispartition), \
             parts AS (SELECT root, attname, bool_or(atthasmissing) AS filled, sum(relfilenode::bigint) AS files \
             FROM tree JOIN pg_catalog.pg_class c ON c.oid = relid \
             JOIN pg_catalog.pg_attribute ON attrelid = relid AND attnum > 0 AND NOT attisdropped GROUP BY 1, 2) \
             SELECT root, a.attname, atttypid, attnum, a.xmin, filled, files, e.oid, enumlabel FROM parts \
             JOIN pg_catalog.pg_attribute a ON attrelid = root AND a.attname = parts.attname \
             JOIN pg_catalog.pg_type t ON t.oid = atttypid \
             LEFT JOIN pg_catalog.pg_enum e ON enumtypid = COALESCE(NULLIF(typelem, 0), NULLIF(typbasetype, 0), t.oid) \
             ORDER BY root, e.oid NULLS FIRST, attnum",
            escape_literal(&format!("{{{oids}}}"))
        );
        let mut columns: BTreeMap<(u32, usize), (String, String, bool)> = BTreeMap::new();
        for row in session.rows(&sql).await? {
            let [oid, name, kind, number, version, filled, files, label_id, label] =
                std::array::from_fn(|index| text(&row, index).unwrap_or_default());
            let (oid, number) = (oid.parse().unwrap_or_default(), number.parse().unwrap_or_default());
            let Some((id, definition)) = tables.get_mut(&oid) else { continue };
            if !settings.common.columns.has(id, name)? {
                continue;
            }
            let column = RelationColumn { name: name.to_owned(), type_id: kind.parse().unwrap_or(0), modifier: 0 };
            let column = format!("{number} {:?}", identity(&column));
            columns.insert((oid, number), (column, version.to_owned(), filled == "t"));
            files.clone_into(&mut definition.files);
            let label = format!("{label_id} {label}");
            if !label_id.is_empty() && definition.labels.last() != Some(&label) {
                definition.labels.push(label);
            }
        }
        for ((oid, _), (column, version, is_filled)) in columns {
            let Some((_, definition)) = tables.get_mut(&oid) else { continue };
            definition.columns.push(column);
            definition.versions.push(version);
            if is_filled {
                definition.filled = definition.columns.len();
            }
        }
        // A table may have been dropped since the inventory was read.
        tables.retain(|_, (_, definition)| !definition.columns.is_empty());
        Ok(Self(tables))
    }

    /// Makes these the definitions of a position.
    pub(super) fn store(&self, position: &mut Position) {
        let tables = self.0.iter().map(|(oid, (_, definition))| (*oid, definition.summary()));
        position.definitions = Some(Arc::new(Definitions::new(tables.collect())));
    }
}

/// The altered tables that have no snapshot yet.
#[derive(Debug, Default)]
pub(super) struct Altered {
    oids: BTreeSet<u32>,
    /// The fewest columns that the log has had for a table since the last comparison, at which it may not have existed.
    logged: BTreeMap<u32, usize>,
    /// The catalog in which they were found, and a log position after the statements. A snapshot must not begin before
    /// the stream has reached it, because an earlier change would replace the row that the snapshot has read.
    found: Option<(Catalog, Lsn)>,
}

impl Altered {
    /// Notes a table if the log describes it with columns that it no longer has. They may have existed only between
    /// two comparisons of the catalog.
    pub(super) fn compare(
        &mut self,
        id: &TableId,
        logged: &Relation,
        now: &Declaration,
        settings: &Settings,
    ) -> Result<(), DataError> {
        let is_captured = |column: &&RelationColumn| settings.common.columns.has(id, &column.name);
        let declared = try_filter(now.columns.iter().map(|declared| &declared.column), is_captured)?;
        let columns = try_filter(&logged.columns, is_captured)?;
        self.logged.entry(logged.id).or_insert(columns.len());
        if !declared.into_iter().map(identity).take(columns.len()).eq(columns.into_iter().map(identity)) {
            self.oids.insert(logged.id);
        }
        Ok(())
    }

    /// Compares the catalog with the definitions of a position, whose inventory is current.
    pub(super) async fn check(
        &mut self,
        session: &mut Session,
        settings: &Settings,
        position: &mut Position,
    ) -> Result<(), DataError> {
        if self.found.is_some() {
            return Ok(());
        }
        let catalog = Catalog::read(session, settings, position).await?;
        for (oid, (_, definition)) in &catalog.0 {
            let known = position.definitions.as_ref().and_then(|known| known.tables.get(oid));
            let is_filled = self.logged.get(oid).is_some_and(|columns| definition.filled > *columns);
            if is_filled || known.is_some_and(|known| definition.changes_rows(*known)) {
                self.oids.insert(*oid);
            }
        }
        if self.oids.is_empty() {
            catalog.store(position);
            self.logged.clear();
        } else {
            time::sleep(FLUSH_DELAY).await;
            self.found = Some((catalog, watermark::high(session).await?));
        }
        Ok(())
    }

    /// Returns the tables once the stream has read all changes from before their statements.
    pub(super) fn take(&mut self, read: Lsn, position: &mut Position) -> Vec<TableId> {
        let Some((mut catalog, _)) = self.found.take_if(|(_, after)| read >= *after) else { return Vec::new() };
        catalog.store(position);
        self.logged.retain(|oid, _| !self.oids.contains(oid));
        std::mem::take(&mut self.oids).iter().filter_map(|oid| Some(catalog.0.remove(oid)?.0)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_has_the_tables_that_fit() {
        let summary = ((20, u32::MAX), (0, 0), u32::MAX, u32::MAX);
        let all = Definitions::new((100_000..102_000).map(|oid| (oid, summary)).collect());
        assert!(all.stored.len() <= MAX_STORED_BYTES);
        let stored = Definitions::parse(&all.stored).unwrap().tables;
        assert!((500..2_000).contains(&stored.len()) && stored.iter().eq(all.tables.iter().take(stored.len())));
    }
}
