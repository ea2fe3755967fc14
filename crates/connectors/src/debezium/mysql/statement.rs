//! [`Statement`]: what a statement of the binary log means for changes of rows.

mod targets;

use mysql_async::binlog::events::{StatusVarVal, StatusVars};

use super::super::names::TableId;
use super::charset::Charsets;
use super::ddl::Dialect;
use super::ddl::tokens::{Cursor, Token, leading_tokens};
use super::error::CaptureError;
use super::server::Server;

/// The tokens of an `INSERT` that contain its target. The values after them can take many megabytes.
const HEAD: usize = 8;
/// Bits of `sql_mode`.
const REAL_AS_FLOAT: u64 = 1;
const NO_BACKSLASH_ESCAPES: u64 = 1 << 20;

/// What a statement of the binary log means for changes of rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Statement {
    Begin,
    Commit,
    Rollback,
    /// The name is in lowercase, here and below.
    Savepoint(String),
    RollbackTo(String),
    /// All rows of a table are gone.
    Truncate(TableId),
    /// The rows of some partitions are gone.
    TruncatePartition(TableId),
    /// Rows have moved between tables with a partition or tablespace.
    Exchange(Vec<TableId>),
    /// Writes to tables or views, or calls a stored function, without row events.
    Write(Vec<TableId>),
    /// `CREATE TABLE ... SELECT` without row events.
    Fill(TableId),
    /// `ALTER IGNORE TABLE`, which deletes the rows that violate a new unique index.
    AlterIgnore(TableId),
    /// Another one. If no transaction has begun, it is one itself.
    Other,
}

impl Statement {
    /// Reads a statement that ran with a default database.
    pub(super) fn read(sql: &str, database: &str, dialect: Dialect) -> Self {
        if sql == "BEGIN" {
            return Self::Begin;
        }
        let mut rest = leading_tokens(sql, dialect);
        let mut tokens: Vec<Token> = rest.by_ref().take(HEAD).collect();
        if !Cursor(&tokens).take_any(&["INSERT", "REPLACE"]) {
            tokens.extend(rest);
        }
        Self::parse(Cursor(&tokens), database, dialect).unwrap_or(Self::Other)
    }

    fn parse(mut cursor: Cursor<'_>, database: &str, dialect: Dialect) -> Option<Self> {
        cursor.skip_variables();
        if cursor.take_any(&["WITH", "ANALYZE"]) {
            cursor.until(&["UPDATE", "DELETE", "INSERT", "REPLACE", "TABLE", "TABLES"]);
        }
        let whole = cursor;
        Some(match cursor.word()?.as_str() {
            "begin" => Self::Begin,
            "xa" if cursor.take_any(&["START", "BEGIN"]) => Self::Begin,
            "commit" => Self::Commit,
            "savepoint" => Self::Savepoint(cursor.name()?.to_lowercase()),
            "rollback" if cursor.take("TO") => Self::RollbackTo(cursor.name()?.to_lowercase()),
            "rollback" => Self::Rollback,
            "truncate" => {
                cursor.take("TABLE");
                Self::Truncate(cursor.table(database, dialect)?)
            }
            // The server logs a call of a function that changes data as `SELECT db.f(...)`.
            "select" | "do" => Self::Write(vec![cursor.table(database, dialect)?]),
            "create" if cursor.take_any(&["TABLE", "OR REPLACE TABLE"]) => {
                cursor.take("IF NOT EXISTS");
                let id = cursor.table(database, dialect)?;
                while !cursor.has("SELECT") && !cursor.has("TABLE") {
                    cursor.take_sign('.');
                    cursor.next()?;
                }
                Self::Fill(id)
            }
            "alter" => Self::alter(cursor, database, dialect)?,
            _ => Self::Write(targets::read(whole, database, dialect)?),
        })
    }

    fn alter(mut cursor: Cursor<'_>, database: &str, dialect: Dialect) -> Option<Self> {
        cursor.take("ONLINE");
        let ignores = cursor.take("IGNORE");
        cursor.take_any(&["TABLE IF EXISTS", "TABLE"]).then_some(())?;
        let id = cursor.table(database, dialect)?;
        let removals = ["DROP PARTITION", "TRUNCATE PARTITION"];
        let moves =
            ["EXCHANGE PARTITION", "CONVERT PARTITION", "CONVERT TABLE", "IMPORT TABLESPACE", "IMPORT PARTITION"];
        cursor.until(&[&removals[..], &moves].concat());
        if cursor.0.is_empty() {
            return ignores.then_some(Self::AlterIgnore(id));
        }
        if cursor.take_any(&removals) {
            return Some(Self::TruncatePartition(id));
        }
        cursor.until(&["TABLE"]);
        cursor.next();
        Some(Self::Exchange([id].into_iter().chain(cursor.table(database, dialect)).collect()))
    }
}

/// The tables that the body of a trigger or routine writes to, and the routines that it may call. A write to a view can
/// reach any table in its definition.
pub(super) fn reached_by(body: &str, is_view: bool, database: &str, dialect: Dialect) -> Vec<TableId> {
    let tokens: Vec<Token> = leading_tokens(body, dialect).collect();
    let mut found = Vec::new();
    for statement in tokens.split(|token| *token == Token::Sign(';')) {
        let mut cursor = Cursor(statement);
        while !cursor.0.is_empty() {
            cursor.take_any(&["KEY UPDATE", "FOR UPDATE"]);
            found.extend(targets::read(cursor, database, dialect).into_iter().flatten());
            let is_call = cursor.take("CALL");
            let name = cursor.table(database, dialect);
            found.extend(name.filter(|_| is_view || is_call || cursor.peek() == Some(&Token::Sign('('))));
        }
    }
    found
}

/// Decodes a statement with the character set and SQL mode of the session that ran it.
pub(super) async fn decode(
    sql: &[u8],
    session: &StatusVars<'_>,
    charsets: &mut Charsets,
    server: &Server,
) -> Result<(String, Dialect), CaptureError> {
    let (mut dialect, mut collation) = (server.dialect, None);
    for variable in session.iter() {
        match variable.get_value() {
            Ok(StatusVarVal::SqlMode(mode)) => {
                dialect.has_plain_backslashes = mode.0 & NO_BACKSLASH_ESCAPES != 0;
                dialect.is_real_float = mode.0 & REAL_AS_FLOAT != 0;
            }
            Ok(StatusVarVal::Charset { charset_client, .. }) => {
                collation = Some(charset_client);
                // The SQL mode comes earlier.
                break;
            }
            _ => {}
        }
    }
    let is_utf8 = sql.is_ascii() || sql.ends_with(b"/* generated by server */");
    let decoded = match collation.filter(|_| !is_utf8) {
        Some(collation) => charsets.of_collation(server, collation).await?.decode(sql.to_vec()),
        None => None,
    };
    // Binary literals and comments need not be valid in the character set.
    Ok((decoded.unwrap_or_else(|| String::from_utf8_lossy(sql).into_owned()), dialect))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(sql: &str) -> Statement {
        Statement::read(sql, "shop", Dialect::default())
    }

    fn id(name: &str) -> TableId {
        let (schema, table) = name.split_once('.').unwrap_or(("shop", name));
        TableId { schema: schema.to_owned(), table: table.to_owned() }
    }

    #[test]
    fn a_truncated_table_is_found_in_its_database() {
        for (sql, table) in [
            ("TRUNCATE orders", "orders"),
            ("truncate table `my``orders` /* all */", "my`orders"),
            ("TRUNCATE TABLE old . `orders`;", "old.orders"),
            ("/* job */ TRUNCATE TABLE t", "t"),
            ("-- job\nTRUNCATE/**/\"t\"", "t"),
            ("SET STATEMENT lock_wait_timeout=1 FOR TRUNCATE`t`", "t"),
            ("TRUNCATE tablet", "tablet"),
        ] {
            assert_eq!(read(sql), Statement::Truncate(id(table)), "{sql}");
        }
    }

    #[test]
    fn statements_are_classified() {
        for (sql, expected) in [
            ("BEGIN", Statement::Begin),
            ("COMMIT", Statement::Commit),
            ("XA START X'61',X'',1", Statement::Begin),
            ("XA COMMIT X'61',X'',1", Statement::Other),
            ("ROLLBACK", Statement::Rollback),
            ("ROLLBACK TO `A`", Statement::RollbackTo("a".to_owned())),
            ("ALTER TABLE a ADD b INT", Statement::Other),
            ("ANALYZE TABLE a UPDATE HISTOGRAM ON b", Statement::Other),
            ("CREATE TABLE a (`select` INT)", Statement::Other),
            ("CREATE TABLE a AS (SELECT 1)", Statement::Fill(id("a"))),
            ("ALTER TABLE a DROP PARTITION p", Statement::TruncatePartition(id("a"))),
            ("ALTER TABLE a EXCHANGE PARTITION p WITH TABLE b", Statement::Exchange(vec![id("a"), id("b")])),
        ] {
            assert_eq!(read(sql), expected, "{sql}");
        }
    }

    #[test]
    fn tables_that_are_only_read_are_not_targets() {
        for (sql, tables) in [
            ("/* a */ INSERT LOW_PRIORITY IGNORE t VALUES ('", "t"),
            ("REPLACE INTO percona.checksums SELECT * FROM t", "percona.checksums"),
            ("LOAD DATA INFILE 'a' REPLACE INTO TABLE `t`", "t"),
            ("UPDATE IGNORE a SET v = (SELECT 1 FROM t) ORDER BY b, c", "a"),
            ("UPDATE a x JOIN t AS y ON x.id = y.id SET x.v = y.v", "a"),
            ("UPDATE (a, old.t) JOIN (SELECT 1 FROM b, c) d SET old.t.v = 1", "old.t"),
            ("UPDATE a, t SET v = 1", "a t"),
            ("WITH c AS (SELECT 1 FROM t) DELETE FROM a WHERE id IN (SELECT 1 FROM c) ORDER BY b, t", "a"),
            ("DELETE y.* FROM a LEFT JOIN t y USING (id)", "t"),
            ("DELETE FROM x USING a x, t", "a"),
            ("SELECT `shop`.`f`(1)", "f"),
        ] {
            assert_eq!(read(sql), Statement::Write(tables.split(' ').map(id).collect()), "{sql}");
        }
    }
}
