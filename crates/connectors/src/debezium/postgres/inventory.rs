//! [`Inventory`]: detects captured tables that were dropped, renamed, replaced or removed from the publication.
//!
//! Logical replication does not report these statements, so the task compares the catalog with its previous state.
//! That state is part of the offset, which covers changes that are made while the task is stopped.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::warnings::Warning;
use postgres_protocol::escape::escape_literal;
use serde_json::json;

use super::super::names::TableId;
use super::error::CaptureError;
use super::position::Position;
use super::session::{Session, text};
use super::settings::Settings;
use crate::warnings;

/// The time between two comparisons.
pub(super) const INTERVAL: Duration = Duration::from_secs(10);
/// The maximum size in an offset. A larger inventory is stored without its tables.
const MAX_STORED_BYTES: usize = 16 << 10;

/// By schema and name: the OIDs of a table and of its entry in the publication (0 with FOR ALL TABLES).
type Tables = BTreeMap<String, BTreeMap<String, (u32, u32)>>;

/// The tables that were both captured and published at one time.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Inventory {
    /// The highest OID of any table. Tables with a higher one were created later.
    newest: u32,
    checksum: u32,
    /// `None` if they did not fit into the offset.
    tables: Option<Tables>,
    /// The form in an offset.
    pub(super) stored: String,
}

fn entries(tables: &Tables) -> impl Iterator<Item = (TableId, (u32, u32))> {
    tables.iter().flat_map(|(schema, tables)| {
        tables.iter().map(move |(table, oids)| (TableId { schema: schema.clone(), table: table.clone() }, *oids))
    })
}

/// Whether a table was created after the one with the OID `newest`, and was published from the start.
fn is_new((oid, entry): (u32, u32), newest: u32) -> bool {
    oid > newest && entry < oid
}

fn checksum(tables: &Tables, newest: u32) -> u32 {
    entries(tables).filter(|(_, oids)| !is_new(*oids, newest)).fold(0, |seed, (id, (oid, entry))| {
        murmur3::murmur3_32(&mut format!("{id} {oid} {entry}").as_bytes(), seed).unwrap_or_default()
    })
}

impl Inventory {
    fn new(tables: Tables, newest: u32) -> Self {
        let checksum = checksum(&tables, newest);
        let mut stored = json!([newest, checksum, tables]).to_string();
        if stored.len() > MAX_STORED_BYTES {
            stored = json!([newest, checksum, null]).to_string();
        }
        Self { newest, checksum, tables: Some(tables), stored }
    }

    pub(super) fn parse(stored: &str) -> Option<Self> {
        let (newest, checksum, tables) = serde_json::from_str(stored).ok()?;
        Some(Self { newest, checksum, tables, stored: stored.to_owned() })
    }

    /// The tables that have changed since, each with its warning. `None` if some have, but their names are unknown.
    fn changes(&self, now: &Tables) -> Option<Vec<(TableId, Warning)>> {
        let Some(before) = &self.tables else { return (checksum(now, self.newest) == self.checksum).then(Vec::new) };
        let mut now: BTreeMap<_, _> = entries(now).collect();
        let mut changes = Vec::new();
        for (id, (oid, entry)) in entries(before) {
            match now.remove(&id) {
                None => changes.push((id, warnings::TABLE_REMOVED)),
                Some((other, _)) if other != oid => changes.push((id, warnings::TABLE_REPLACED)),
                Some((_, other)) if other != entry => changes.push((id, warnings::TABLE_REPUBLISHED)),
                Some(_) => {}
            }
        }
        changes.extend(
            now.into_iter().filter(|(_, oids)| !is_new(*oids, self.newest)).map(|(id, _)| (id, warnings::TABLE_ADDED)),
        );
        Some(changes)
    }
}

/// Returns the tables and the highest OID. Unlike `pg_publication_tables`, the query never waits for a table's lock.
/// Warns of captured tables that were created since `before` and are not published.
async fn read(
    session: &mut Session,
    settings: &Settings,
    before: Option<&Inventory>,
) -> Result<(Tables, u32), CaptureError> {
    // FOR TABLES IN SCHEMA requires PostgreSQL 15.
    let of_schemas = match session.value("SELECT pg_catalog.to_regclass('pg_catalog.pg_publication_namespace')").await?
    {
        Some(_) => {
            "UNION ALL SELECT c.oid, s.oid FROM pub JOIN pg_catalog.pg_publication_namespace s ON pnpubid = pub.id \
                    JOIN pg_catalog.pg_class c ON relnamespace = pnnspid"
        }
        None => "",
    };
    let sql = format!(
        "WITH RECURSIVE pub AS (SELECT oid AS id, puballtables FROM pg_catalog.pg_publication WHERE pubname = {}), \
         entries (relid, entry) AS (\
         SELECT prrelid, r.oid FROM pub JOIN pg_catalog.pg_publication_rel r ON prpubid = pub.id {of_schemas} \
         UNION ALL SELECT inhrelid, entry FROM entries JOIN pg_catalog.pg_inherits ON inhparent = relid \
         JOIN pg_catalog.pg_class c ON c.oid = inhrelid AND relispartition) \
         SELECT nspname, relname, c.oid, COALESCE(min(entry::bigint), (SELECT 0 FROM pub WHERE puballtables)) \
         FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace \
         LEFT JOIN entries ON relid = c.oid \
         WHERE relkind IN ('r', 'p') AND relpersistence = 'p' AND nspname !~ '^pg_' GROUP BY 1, 2, 3",
        escape_literal(&settings.publication)
    );
    let (mut tables, mut newest) = (Tables::new(), 0);
    for row in session.rows(&sql).await? {
        let [schema, table, oid, entry] = [0, 1, 2, 3].map(|index| text(&row, index).unwrap_or_default());
        let id = TableId { schema: schema.to_owned(), table: table.to_owned() };
        let oid: u32 = oid.parse().unwrap_or_default();
        newest = oid.max(newest);
        if let Ok(entry) = entry.parse()
            && settings.captures(&id)?
        {
            tables.entry(id.schema).or_default().insert(id.table, (oid, entry));
        } else if entry.is_empty() && before.is_some_and(|before| oid > before.newest) && settings.captures(&id)? {
            warnings::NEW_TABLE_UNPUBLISHED.report_and_log(&id.to_string());
        }
    }
    Ok((tables, newest))
}

/// Updates the inventory of a position, and warns of the tables that have changed. Returns all with their OIDs.
pub(super) async fn update(
    session: &mut Session,
    settings: &Settings,
    position: &mut Position,
) -> Result<Vec<(TableId, u32)>, CaptureError> {
    let (tables, newest) = read(session, settings, position.inventory.as_deref()).await?;
    let changes = position.inventory.as_ref().map_or(Some(Vec::new()), |before| before.changes(&tables));
    if changes.is_none() {
        tracing::warn!(
            publication = settings.publication,
            "tables were dropped, renamed or replaced, or the publication or the filters changed, while the task was \
             stopped; compare the captured tables with their copies"
        );
        warnings::CHANGES_LOST.report("");
    }
    for (id, warning) in changes.into_iter().flatten() {
        if settings.captures(&id)? {
            warning.report_and_log(&id.to_string());
        }
    }
    let all = entries(&tables).map(|(id, (oid, _))| (id, oid)).collect();
    position.inventory = Some(Arc::new(Inventory::new(tables, newest)));
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drop_is_detected_among_more_tables_than_an_offset_can_name() {
        let tables = |last: u32| -> Tables {
            [("public".to_owned(), (1..=last).map(|oid| (format!("t{oid}"), (oid, 0))).collect())].into()
        };
        let running = Inventory::new(tables(2_000), 2_000);
        let dropped = TableId { schema: "public".to_owned(), table: "t2000".to_owned() };
        assert_eq!(running.changes(&tables(1_999)), Some(vec![(dropped, warnings::TABLE_REMOVED)]));
        assert!(running.stored.len() <= MAX_STORED_BYTES);
        let restarted = Inventory::parse(&running.stored).unwrap();
        assert_eq!(restarted.changes(&tables(2_001)), Some(Vec::new()));
        assert_eq!(restarted.changes(&tables(1_999)), None);
    }
}
