//! Warns of foreign key actions on captured tables. InnoDB performs them without writing to the binary log.

use mysql_async::Row;
use mysql_async::prelude::Queryable as _;

use super::super::names::TableId;
use super::catalog::{quoted_table, text};
use super::ddl::Dialect;
use super::ddl::tokens::{Cursor, Token, leading_tokens};
use super::error::CaptureError;
use super::server::Server;
use super::settings::Settings;
use crate::database::mysql::is_retriable;
use crate::selection::try_filter;
use crate::warnings;

const ACTIONS: [&str; 4] = ["ON DELETE CASCADE", "ON DELETE SET NULL", "ON UPDATE CASCADE", "ON UPDATE SET NULL"];

/// Checks the captured tables that exist now.
pub(super) async fn check_tables(server: &Server, settings: &Settings) -> Result<(), CaptureError> {
    let mut connection = server.connect().await?;
    // Unlike referential_constraints, this view needs only the SELECT privilege on all servers.
    let sql = "SELECT DISTINCT table_schema, table_name FROM information_schema.key_column_usage \
               WHERE referenced_table_name IS NOT NULL";
    let rows: Vec<Row> = connection.query(sql).await?;
    let ids: Vec<TableId> =
        rows.iter().filter_map(|row| Some(TableId { schema: text(row, 0)?, table: text(row, 1)? })).collect();
    for id in try_filter(ids, |id| settings.captures(id))? {
        match connection.query_first::<Row, _>(format!("SHOW CREATE TABLE {}", quoted_table(&id))).await {
            Err(error) if !is_retriable(&error) => {
                tracing::warn!(table = %id, %error, "cannot check for cascading foreign keys");
                warnings::DEFINITION_UNKNOWN.report(&id.to_string());
            }
            row => check(&id, &row?.and_then(|row| text(&row, 1)).unwrap_or_default(), server.dialect),
        }
    }
    Ok(())
}

/// Checks a statement that creates or alters a captured table.
pub(super) fn check(table: &TableId, sql: &str, dialect: Dialect) {
    let tokens: Vec<Token> = leading_tokens(sql, dialect).collect();
    if let Some(action) =
        ACTIONS.into_iter().find(|action| (0..tokens.len()).any(|at| Cursor(tokens.split_at(at).1).has(action)))
    {
        tracing::warn!(%table, action, "foreign key actions that InnoDB performs produce no records; \
             change the rows explicitly, or define the same foreign key in the target");
        warnings::CASCADES.report(&table.to_string());
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::diagnostic::Diagnostics;

    use super::*;

    #[test]
    fn only_actions_that_change_rows_are_reported_to_the_task() {
        let task = Diagnostics::default();
        for (table, action) in [("a", "ON DELETE CASCADE"), ("b", "ON DELETE RESTRICT"), ("c", "on update set null")] {
            let id = TableId { schema: "shop".into(), table: table.into() };
            let sql = format!("CREATE TABLE {table} (id INT, FOREIGN KEY (id) REFERENCES parent (id) {action})");
            task.sync_scope(|| check(&id, &sql, Dialect::default()));
        }
        let reported = Vec::from_iter(task.list().iter().map(|entry| format!("{} {}", entry.code, entry.subject)));
        assert_eq!(reported, ["changes_not_captured shop.a", "changes_not_captured shop.c"]);
    }
}
