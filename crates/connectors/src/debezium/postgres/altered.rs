//! [`Altered`]: finds the captured tables whose existing rows a DDL statement has changed.
//!
//! Logical replication reports neither the statement nor the rows, so the task compares the catalog with its previous
//! state. That state is part of the offset, and advances in the same offset that has the snapshots of these tables.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_env::time;
use postgres_protocol::escape::escape_literal;
use serde_json::json;

use super::super::names::TableId;
use super::decode::{Relation, RelationColumn};
use super::lsn::Lsn;
use super::session::{Session, text};
use super::settings::Settings;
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

/// The digests of a table's columns and labels, and the hashes of its versions, of its files, and of the names and
/// versions of its key columns. See [`Definition`].
type Summary = (Digest, Digest, u32, u32, [u32; 2]);

/// Replaces the digest of the columns of a table whose rows the log has shown to be outdated. No definition matches it.
const OUTDATED: Digest = (u16::MAX as usize, 0);

/// The summary of a table of which only the number of columns is known, because it is newer than the last comparison.
fn of_new_table(columns: usize) -> Summary {
    ((columns, 0), (0, 0), 0, 0, [0; 2])
}

/// What determines the values of a table's captured columns, apart from logged changes.
#[derive(Debug, Default)]
struct Definition {
    /// The number, name and type of each column.
    columns: Vec<String>,
    /// How many columns there are up to the last one that was added with a value for existing rows.
    filled: usize,
    /// The labels of the columns' enums, in the order of their creation.
    labels: Vec<String>,
    /// For each column, the OID of its default, or else the transaction that last changed it. A conversion replaces
    /// both. `VACUUM FULL` also changes a column that was added with a value, but not its default.
    versions: Vec<String>,
    /// Identifies the files of the table and its partitions.
    files: String,
    /// The names and the versions of the columns in the keys of records, which need not be captured.
    key: [Vec<String>; 2],
}

impl Definition {
    fn summary(&self) -> Summary {
        let files = digest(std::slice::from_ref(&self.files));
        (
            digest(&self.columns),
            digest(&self.labels),
            digest(&self.versions).1,
            files.1,
            self.key.each_ref().map(|all| digest(all).1),
        )
    }

    /// Whether a row may differ from its last event. `VACUUM FULL` changes only the files, and `SET DEFAULT` only a
    /// version, but a statement that computes new values changes both.
    fn changes_rows(&self, known @ (columns, labels, versions, files, _): Summary) -> bool {
        if columns != OUTDATED && known == of_new_table(columns.0) {
            return self.filled > columns.0;
        }
        let (_, _, new_versions, new_files, _) = self.summary();
        let is_rewritten = versions != new_versions && files != new_files;
        is_rewritten
            || self.filled > columns.0
            || !begins_with(&self.columns, columns)
            || !begins_with(&self.labels, labels)
    }

    /// Whether the key was converted. The catalog does not tell whether that has kept its values.
    fn changes_keys(&self, (.., files, [names, versions]): Summary) -> bool {
        let (.., new_files, [new_names, new_versions]) = self.summary();
        !self.key[0].is_empty() && names == new_names && versions != new_versions && files != new_files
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

/// The definitions in an offset.
pub(super) type Stored = Option<Arc<Definitions>>;

/// The captured tables, as the catalog has them.
#[derive(Debug)]
pub(super) struct Catalog(BTreeMap<u32, (TableId, Definition)>);

impl Catalog {
    /// The query never waits for a table's lock.
    pub(super) async fn read(
        session: &mut Session,
        settings: &Settings,
        tables: Vec<(TableId, u32)>,
    ) -> Result<Self, DataError> {
        let mut tables: BTreeMap<_, _> =
            tables.into_iter().map(|(id, oid)| (oid, (id, Definition::default()))).collect();
        let oids = Vec::from_iter(tables.keys().map(u32::to_string)).join(",");
        // The changes of a partition are published under either its own name or that of an ancestor. Only partitions
        // record the value that a new column has in existing rows.
        let sql = format!(
            "WITH RECURSIVE pub AS (SELECT p.oid AS id, to_jsonb(p)->>'pubviaroot' = 'true' AS via_root \
             FROM pg_catalog.pg_publication p WHERE pubname = {}), \
             listed (relid, is_inherited) AS (\
             SELECT prrelid, false FROM pub JOIN pg_catalog.pg_publication_rel ON prpubid = pub.id \
             UNION SELECT inhrelid, true FROM listed JOIN pg_catalog.pg_inherits ON inhparent = relid), \
             tree (root, relid) AS (SELECT c.oid, c.oid FROM pub, pg_catalog.pg_class c WHERE c.oid = ANY({}::oid[]) \
             AND CASE WHEN via_root THEN NOT relispartition \
             OR c.oid IN (SELECT relid FROM listed GROUP BY 1 HAVING NOT bool_or(is_inherited)) ELSE relkind = 'r' END \
             UNION ALL SELECT root, inhrelid FROM tree JOIN pg_catalog.pg_inherits ON inhparent = relid \
             JOIN pg_catalog.pg_class c ON c.oid = inhrelid AND relispartition), \
             parts AS (SELECT root, attname, bool_or(atthasmissing) AS filled, sum(relfilenode::bigint) AS files \
             FROM tree JOIN pg_catalog.pg_class c ON c.oid = relid \
             JOIN pg_catalog.pg_attribute ON attrelid = relid AND attnum > 0 AND NOT attisdropped GROUP BY 1, 2) \
             SELECT root, a.attname, atttypid, attnum, COALESCE(d.oid::text, a.xmin::text), filled, files, e.oid, \
             enumlabel, EXISTS (SELECT FROM pg_catalog.pg_index \
             WHERE indrelid = root AND indisprimary AND attnum = ANY(indkey)) FROM parts \
             JOIN pg_catalog.pg_attribute a ON attrelid = root AND a.attname = parts.attname \
             LEFT JOIN pg_catalog.pg_attrdef d ON adrelid = root AND adnum = attnum \
             JOIN pg_catalog.pg_type t ON t.oid = atttypid \
             LEFT JOIN pg_catalog.pg_enum e ON enumtypid = COALESCE(NULLIF(typelem, 0), NULLIF(typbasetype, 0), t.oid) \
             ORDER BY root, e.oid NULLS FIRST, attnum",
            escape_literal(&settings.publication),
            escape_literal(&format!("{{{oids}}}"))
        );
        let mut columns: BTreeMap<(u32, usize), _> = BTreeMap::new();
        // The name and the version of each column of a table, and whether it is in the primary key.
        let mut declared: BTreeMap<u32, BTreeMap<usize, (String, String, bool)>> = BTreeMap::new();
        for row in session.rows(&sql).await? {
            let [oid, name, kind, number, version, filled, files, label_id, label, is_key] =
                std::array::from_fn(|index| text(&row, index).unwrap_or_default());
            let (oid, number) = (oid.parse().unwrap_or_default(), number.parse().unwrap_or_default());
            let Some((id, definition)) = tables.get_mut(&oid) else { continue };
            declared.entry(oid).or_default().insert(number, (name.to_owned(), version.to_owned(), is_key == "t"));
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
        for (oid, all) in declared {
            let Some((id, definition)) = tables.get_mut(&oid) else { continue };
            let names = Vec::from_iter(all.values().map(|(name, ..)| name.as_str()));
            let primary_key = all.values().filter(|(.., is_key)| *is_key).map(|(name, ..)| name.as_str()).collect();
            let key = settings.common.keys.names(id, &names, primary_key)?;
            for (name, version, _) in all.values().filter(|(name, ..)| key.contains(&name.as_str())) {
                definition.key[0].push(name.clone());
                definition.key[1].push(version.clone());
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

    /// The tables whose rows or keys have changed since the stored definitions.
    fn altered(&self, stored: &Stored, has_changed: fn(&Definition, Summary) -> bool) -> Vec<TableId> {
        let known = |oid| stored.as_ref()?.tables.get(oid).copied();
        let altered = self.0.iter().filter(|(oid, (_, now))| known(oid).is_some_and(|known| has_changed(now, known)));
        altered.map(|(_, (id, _))| id.clone()).collect()
    }

    fn summaries(&self) -> impl Iterator<Item = (u32, Summary)> {
        self.0.iter().map(|(oid, (_, definition))| (*oid, definition.summary()))
    }

    /// Makes these the stored definitions.
    pub(super) fn store(&self, stored: &mut Stored) {
        update(stored, false, self.summaries());
    }
}

/// Sets the definitions of some tables. `keeps_others`: those of the other tables stay.
fn update(stored: &mut Stored, keeps_others: bool, tables: impl IntoIterator<Item = (u32, Summary)>) {
    let known = stored.iter().filter(|_| keeps_others).flat_map(|known| known.tables.clone());
    *stored = Some(Arc::new(Definitions::new(known.chain(tables).collect())));
}

/// Notes what the log tells of a table. It may have had these columns only between two comparisons of the catalog.
pub(super) fn note(
    (id, logged): (&TableId, &Relation),
    now: Vec<&RelationColumn>,
    settings: &Settings,
    stored: &mut Stored,
) -> Result<(), DataError> {
    let is_captured = |column: &&RelationColumn| settings.common.columns.has(id, &column.name);
    let declared = try_filter(now, is_captured)?;
    let columns = try_filter(&logged.columns, is_captured)?;
    if !declared.into_iter().map(identity).take(columns.len()).eq(columns.iter().copied().map(identity)) {
        // The rest of the summary still tells whether the key was converted.
        let known = stored.as_ref().and_then(|known| known.tables.get(&logged.id).copied());
        let (_, labels, versions, files, key) = known.unwrap_or_default();
        update(stored, true, [(logged.id, (OUTDATED, labels, versions, files, key))]);
    } else if stored.as_ref().is_some_and(|known| !known.tables.contains_key(&logged.id)) {
        update(stored, true, [(logged.id, of_new_table(columns.len()))]);
    }
    Ok(())
}

/// A catalog with altered tables, and a log position after their statements. Their snapshots must not begin before the
/// stream has reached it, because an earlier change would replace the row that a snapshot has read.
#[derive(Debug, Default)]
pub(super) struct Altered(Option<(Catalog, Lsn)>);

impl Altered {
    /// Compares the catalog with the stored definitions.
    pub(super) async fn check(
        &mut self,
        session: &mut Session,
        settings: &Settings,
        tables: Vec<(TableId, u32)>,
        stored: &mut Stored,
    ) -> Result<(), DataError> {
        if self.0.is_some() {
            return Ok(());
        }
        let catalog = Catalog::read(session, settings, tables).await?;
        for id in catalog.altered(stored, Definition::changes_keys) {
            settings.common.check_converted_key(&id, settings.snapshot)?;
        }
        if catalog.altered(stored, Definition::changes_rows).is_empty() {
            catalog.store(stored);
        } else {
            time::sleep(FLUSH_DELAY).await;
            self.0 = Some((catalog, watermark::high(session).await?));
        }
        Ok(())
    }

    /// Returns the tables once the stream has read all changes from before their statements.
    pub(super) fn take(&mut self, read: Lsn, stored: &mut Stored) -> Vec<TableId> {
        let Some((catalog, _)) = self.0.take_if(|(_, after)| read >= *after) else { return Vec::new() };
        let altered = catalog.altered(stored, Definition::changes_rows);
        update(stored, true, catalog.summaries());
        altered
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_has_the_tables_that_fit() {
        let summary = ((20, u32::MAX), (0, 0), u32::MAX, u32::MAX, [u32::MAX; 2]);
        let all = Definitions::new((100_000..102_000).map(|oid| (oid, summary)).collect());
        assert!(all.stored.len() <= MAX_STORED_BYTES);
        let stored = Definitions::parse(&all.stored).unwrap().tables;
        assert!((400..2_000).contains(&stored.len()) && stored.iter().eq(all.tables.iter().take(stored.len())));
    }
}
