//! The publication: the tables whose changes the server decodes.

use std::collections::BTreeSet;

use ottla_connect_api::DataError;
use postgres_protocol::escape::{escape_identifier, escape_literal};

use super::super::names::TableId;
use super::session::{Row, Session, text};
use super::settings::{AutoCreate, Settings};
use crate::selection::try_filter;

/// The captured tables, in the order in which a snapshot reads them.
pub(super) async fn captured(session: &mut Session, settings: &Settings) -> Result<Vec<TableId>, DataError> {
    let sql = "SELECT nspname, relname FROM pg_catalog.pg_class JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace \
               WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND nspname !~ '^pg_'";
    let table = |row: &Row| Some(TableId { schema: text(row, 0)?.to_owned(), table: text(row, 1)?.to_owned() });
    let tables: Vec<TableId> = session.rows(sql).await?.iter().filter_map(table).collect();
    let mut placed = Vec::new();
    for id in try_filter(tables, |id| settings.captures(id)).map_err(DataError::needs_operator)? {
        placed.push((settings.place(&id).map_err(DataError::needs_operator)?, id));
    }
    placed.sort_by_cached_key(|(place, id)| (*place, id.to_string()));
    Ok(placed.into_iter().map(|(_, id)| id).collect())
}

/// A table as SQL names it.
pub(super) fn quoted(id: &TableId) -> String {
    format!("{}.{}", escape_identifier(&id.schema), escape_identifier(&id.table))
}

/// Creates the publication if it is missing. Sets the tables of an existing one if the configuration says so.
pub(super) async fn prepare(session: &mut Session, settings: &Settings) -> Result<(), DataError> {
    let (name, literal) = (escape_identifier(&settings.publication), escape_literal(&settings.publication));
    let find = format!("SELECT puballtables FROM pg_catalog.pg_publication WHERE pubname = {literal}");
    let found = session.value(&find).await?;
    let is_standby = session.value("SELECT pg_catalog.pg_is_in_recovery()").await?.as_deref() == Some("t");
    let with = |options: &[String]| {
        if options.is_empty() { String::new() } else { format!(" WITH ({})", options.join(", ")) }
    };
    let options = with(&settings.publication_options);
    let sql = match (found.as_deref(), settings.autocreate) {
        (None, _) if is_standby => return Err(missing(settings, "it cannot be created on a standby server")),
        (None, AutoCreate::Disabled) => return Err(missing(settings, "publication.autocreate.mode is disabled")),
        (None, AutoCreate::AllTables) => format!("CREATE PUBLICATION {name} FOR ALL TABLES{options}"),
        (None, AutoCreate::NoTables) => format!("CREATE PUBLICATION {name}{options}"),
        (None, AutoCreate::Filtered) => {
            format!("CREATE PUBLICATION {name} FOR TABLE {}{options}", tables(session, settings).await?.join(", "))
        }
        (Some("t"), AutoCreate::Filtered) => {
            let cause = format!(
                "the publication {name} is for all tables: set publication.autocreate.mode=all_tables. \
                 Replacing the publication can lose the changes that the slot has not delivered yet"
            );
            return Err(DataError::needs_operator(cause));
        }
        (Some(_), AutoCreate::Filtered) if !is_standby => {
            let published =
                format!("SELECT schemaname, tablename FROM pg_catalog.pg_publication_tables WHERE pubname = {literal}");
            let published = session.rows(&published).await?;
            let published: BTreeSet<String> = published
                .iter()
                .filter_map(|row| {
                    Some(format!("{}.{}", escape_identifier(text(row, 0)?), escape_identifier(text(row, 1)?)))
                })
                .collect();
            let tables = tables(session, settings).await?;
            if published.iter().eq(tables.iter().collect::<BTreeSet<_>>()) {
                return Ok(());
            }
            format!("ALTER PUBLICATION {name} SET TABLE {}", tables.join(", "))
        }
        _ => return Ok(()),
    };
    tracing::info!(sql, "preparing the publication");
    session.execute(&sql).await
}

async fn tables(session: &mut Session, settings: &Settings) -> Result<Vec<String>, DataError> {
    let tables = captured(session, settings).await?;
    if tables.is_empty() {
        return Err(DataError::needs_operator("the configuration does not match any existing table"));
    }
    Ok(tables.iter().map(quoted).collect())
}

fn missing(settings: &Settings, cause: &str) -> DataError {
    DataError::needs_operator(format!("publication {} does not exist, and {cause}", settings.publication))
}

/// Lets tables log as much of old rows as `replica.identity.autoset.values` says.
pub(super) async fn set_identities(session: &mut Session, settings: &Settings) -> Result<(), DataError> {
    if settings.identities.is_empty() {
        return Ok(());
    }
    for id in captured(session, settings).await? {
        let wanted = try_filter(&settings.identities, |(tables, _)| tables.matches(&id.to_string()));
        let Some((_, identity)) = wanted.map_err(DataError::needs_operator)?.first().copied() else { continue };
        let table = escape_literal(&quoted(&id));
        let found = format!(
            "SELECT CASE relreplident WHEN 'd' THEN 'DEFAULT' WHEN 'f' THEN 'FULL' WHEN 'n' THEN 'NOTHING' ELSE \
             (SELECT 'USING INDEX \"' || relname || '\"' FROM pg_catalog.pg_index JOIN pg_catalog.pg_class ON oid = indexrelid \
             WHERE indrelid = c.oid AND indisreplident) END FROM pg_catalog.pg_class c WHERE oid = {table}::regclass"
        );
        // The statement waits for all transactions of the table.
        if session.value(&found).await?.as_ref() != Some(identity) {
            session.execute(&format!("ALTER TABLE {} REPLICA IDENTITY {identity}", quoted(&id))).await?;
        }
    }
    Ok(())
}
