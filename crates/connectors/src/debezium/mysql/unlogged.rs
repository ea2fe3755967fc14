//! Detects changes of captured tables that the binary log contains as statements instead of rows.

use std::collections::BTreeSet;

use mysql_async::Row;
use mysql_async::prelude::Queryable as _;

use super::super::names::TableId;
use super::catalog::text;
use super::ddl::{Alteration, Ddl};
use super::error::CaptureError;
use super::server::Server;
use super::settings::{Settings, is_system};
use super::statement::reached_by;
use super::tables::Tables;
use crate::warnings;

/// The most targets in [`Unlogged`]. A forgotten target is looked up again.
const MAX_HARMLESS: usize = if cfg!(test) { 3 } else { 1_000 };

/// What a name refers to, and the triggers on it. A definition is empty if the user may not read it.
const DEFINITIONS: [&str; 4] = [
    "'table', '' FROM information_schema.tables WHERE table_type <> 'VIEW' AND table_schema = ? AND table_name = ?",
    "'view', view_definition FROM information_schema.views WHERE table_schema = ? AND table_name = ?",
    "'routine', routine_definition FROM information_schema.routines WHERE routine_schema = ? AND routine_name = ?",
    "'trigger', action_statement FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ?",
];

/// The targets of statements that are known to change no captured table. Any DDL statement invalidates them.
#[derive(Debug, Default)]
pub(super) struct Unlogged {
    harmless: BTreeSet<TableId>,
}

impl Unlogged {
    /// Describes the captured table that a write to `target` changes, directly or through views, triggers and routines.
    pub(super) async fn affected(
        &mut self,
        target: &TableId,
        tables: &Tables,
        server: &Server,
        settings: &Settings,
    ) -> Result<Option<String>, CaptureError> {
        // Hosted services write their heartbeats to system tables as statements.
        if is_system(&target.schema) || self.harmless.contains(target) {
            return Ok(None);
        }
        if settings.captures(target)? && tables.get(target).is_some() {
            return Ok(Some(format!("table {target}")));
        }
        let mut connection = server.connect().await?;
        let (mut seen, mut open) = (BTreeSet::from([target.clone()]), vec![target.clone()]);
        while let Some(id) = open.pop() {
            for query in DEFINITIONS {
                let rows: Vec<Row> = connection.exec(format!("SELECT {query}"), (&id.schema, &id.table)).await?;
                for row in rows {
                    let (kind, body) = (text(&row, 0).unwrap_or_default(), text(&row, 1).unwrap_or_default());
                    if kind == "table" && settings.captures(&id)? {
                        return Ok(Some(format!("table {id}")));
                    }
                    if kind != "table" && body.is_empty() && captures_any(&id.schema, tables, settings)? {
                        return Ok(Some(format!("the tables of {kind} {id}, whose definition the user may not read,")));
                    }
                    let reached = reached_by(&body, kind == "view", &id.schema, server.dialect);
                    open.extend(reached.into_iter().filter(|id| seen.insert(id.clone())));
                }
            }
        }
        warnings::STATEMENTS_IGNORED.report_and_log(&target.to_string());
        self.remember(target);
        Ok(None)
    }

    fn remember(&mut self, target: &TableId) {
        if self.harmless.len() >= MAX_HARMLESS {
            self.harmless.pop_first();
        }
        self.harmless.insert(target.clone());
    }
}

/// Warns of DDL that changes the rows of a captured table. `tables` is the state before it.
pub(super) fn warn_of_ddl(ddl: &Ddl, tables: &Tables, settings: &Settings) -> Result<(), CaptureError> {
    let replaced: Vec<&TableId> = match ddl {
        Ddl::Rename(pairs) => pairs.iter().map(|(_, new)| new).collect(),
        Ddl::Alter { alterations, .. } => alterations
            .iter()
            .filter_map(|alteration| if let Alteration::RenameTo(new) = alteration { Some(new) } else { None })
            .collect(),
        Ddl::Create { id, is_if_missing: false, .. } | Ddl::Like { id, is_if_missing: false, .. }
            if tables.get(id).is_some() =>
        {
            vec![id]
        }
        _ => Vec::new(),
    };
    for id in crate::selection::try_filter(replaced, |id| settings.captures(id))? {
        warnings::TABLE_REPLACED.report_and_log(&id.to_string());
    }
    if matches!(ddl, Ddl::Drop(_) | Ddl::DropDatabase(_)) {
        for (id, _) in tables.iter().filter(|(id, _)| ddl.touches(id)) {
            if settings.captures(id)? {
                warnings::TABLE_DROPPED.report_and_log(&id.to_string());
            }
        }
    }
    Ok(())
}

fn captures_any(database: &str, tables: &Tables, settings: &Settings) -> Result<bool, CaptureError> {
    for (id, _) in tables.iter().filter(|(id, _)| id.schema == database) {
        if settings.captures(id)? {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_beyond_the_capacity_are_forgotten() {
        let ids = ["a", "b", "c", "d"].map(|table| TableId { schema: "shop".to_owned(), table: table.to_owned() });
        let mut unlogged = Unlogged::default();
        ids.iter().for_each(|id| unlogged.remember(id));
        assert!(unlogged.harmless.iter().eq(&ids[1..]));
    }
}
