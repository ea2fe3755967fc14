//! Reads the tables of a server as they are now.

use std::collections::BTreeMap;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Error, Params, Row, Value as Raw};
use ottla_protocol::hex;

use super::super::names::TableId;
use super::ddl::tokens::{Token, tokens};
use super::ddl::{Ddl, Dialect};
use super::defaults::DefaultValue;
use super::settings::SYSTEM;
use super::tables::{Column, Key, Layout, Tables};
use crate::database::mysql::is_retriable;
use crate::warnings;

/// A name in SQL.
pub(super) fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// The name of a table in SQL.
pub(super) fn quoted_table(id: &TableId) -> String {
    format!("{}.{}", quoted(&id.schema), quoted(&id.table))
}

/// A text of a row.
pub(super) fn text(row: &Row, place: usize) -> Option<String> {
    match row.as_ref(place)? {
        Raw::Bytes(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
        Raw::Int(number) => Some(number.to_string()),
        Raw::UInt(number) => Some(number.to_string()),
        _ => None,
    }
}

/// All tables, but for those of the server itself.
pub(super) async fn read(connection: &mut Conn, dialect: Dialect) -> Result<Tables, Error> {
    let charset: Option<String> = connection.query_first("SELECT @@character_set_server").await?;
    let mut tables = Tables::new(&charset.unwrap_or_default());
    let system = SYSTEM.map(|name| format!("'{name}'")).join(",");
    let databases = "SELECT schema_name, default_character_set_name FROM information_schema.schemata";
    let databases: Vec<Row> = connection.query(databases).await?;
    for row in &databases {
        let (name, charset) = (text(row, 0).unwrap_or_default(), text(row, 1).unwrap_or_default());
        if !SYSTEM.iter().any(|system| name.eq_ignore_ascii_case(system)) {
            tables.add_database(name, charset);
        }
    }
    let layouts = layouts(connection, &format!("table_schema NOT IN ({system})"), Params::Empty, dialect).await?;
    layouts.into_iter().for_each(|(id, layout)| tables.insert(id, layout));
    Ok(tables)
}

/// One table, if it is there.
pub(super) async fn layout(connection: &mut Conn, id: &TableId, dialect: Dialect) -> Result<Option<Layout>, Error> {
    let names = (&id.schema, &id.table).into();
    let found = layouts(connection, "table_schema = ? AND table_name = ?", names, dialect).await?;
    let Some(mut layout) = found.into_values().next() else { return Ok(None) };
    read_options(connection, id, &mut layout).await?;
    Ok(Some(layout))
}

/// Recovers the characters that `information_schema` shows as `?` in options.
pub(super) async fn read_options(connection: &mut Conn, id: &TableId, layout: &mut Layout) -> Result<(), Error> {
    for column in layout.columns.iter_mut().filter(|column| column.has_doubtful_options()) {
        let Some(mut options) = column.options() else { continue };
        let shift = if column.kind.starts_with("set") { "1 <<" } else { "1 +" };
        let doubtful = options.iter().enumerate().filter(|(_, option)| option.contains('?'));
        let places: Vec<String> = doubtful.map(|(place, _)| format!("SELECT {place} AS n")).collect();
        // A recursive query converts numbers to the column type of its first part. It reads no rows of the table.
        let sql = format!(
            "WITH RECURSIVE c (n, v) AS (SELECT -100000, t.{} FROM (SELECT 1) d LEFT JOIN {} t ON FALSE \
             UNION ALL SELECT p.n, {shift} p.n FROM c, ({}) p WHERE c.n < 0) SELECT n, v FROM c WHERE n >= 0",
            quoted(&column.name),
            quoted_table(id),
            places.join(" UNION ALL ")
        );
        let rows: Vec<Row> = match connection.query(sql).await {
            Err(error) if !is_retriable(&error) => {
                tracing::warn!(table = %id, column = column.name, %error, "options may show emoji as ?; set binlog_row_metadata=FULL");
                warnings::DEFINITION_UNKNOWN.report(&id.to_string());
                continue;
            }
            rows => rows?,
        };
        for (place, exact) in rows.iter().filter_map(|row| Some((text(row, 0)?.parse::<usize>().ok()?, text(row, 1)?)))
        {
            if let Some(option) = options.get_mut(place).filter(|option| **option == as_shown(&exact)) {
                *option = exact;
            }
        }
        column.set_options(options.iter().map(String::as_str));
    }
    Ok(())
}

/// Restores the backslashes in options that version 0.2.0 wrote to the schema history without escaping them.
pub(super) async fn repair_options(connection: &mut Conn, tables: &mut Tables) -> Result<(), Error> {
    let sql = "SELECT table_schema, table_name, column_name, column_type FROM information_schema.columns \
               WHERE data_type IN ('enum', 'set') AND HEX(column_type) LIKE '%5C5C%'";
    for row in connection.query::<Row, _>(sql).await? {
        let [schema, table, name, kind] = [0, 1, 2, 3].map(|place| text(&row, place).unwrap_or_default());
        let id = TableId { schema, table };
        let mut columns =
            tables.iter_mut().filter(|(known, _)| **known == id).flat_map(|(_, layout)| &mut layout.columns);
        let Some(column) = columns.find(|column| column.name == name) else { continue };
        let Some(mut options) = column.options() else { continue };
        for (option, exact) in options.iter_mut().zip(super::kind::options(&kind)) {
            let unescaped = tokens(&format!("'{}'", exact.replace('\'', "''")), Dialect::default());
            if unescaped == Some(vec![Token::Text(option.clone())]) {
                *option = exact;
            }
        }
        column.set_options(options.iter().map(String::as_str));
    }
    Ok(())
}

/// A text as `information_schema` shows it.
pub(super) fn as_shown(text: &str) -> String {
    text.replace(|letter| letter > '\u{ffff}', "?")
}

async fn layouts(
    connection: &mut Conn,
    condition: &str,
    names: Params,
    dialect: Dialect,
) -> Result<BTreeMap<TableId, Layout>, Error> {
    let mut layouts: BTreeMap<TableId, Layout> = BTreeMap::new();
    let id = |row: &Row| Some(TableId { schema: text(row, 0)?, table: text(row, 1)? });
    let tables = format!(
        "SELECT table_schema, table_name, table_collation, table_type, table_comment FROM information_schema.tables \
         WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') AND {condition}"
    );
    let tables: Vec<Row> = connection.exec(tables, names.clone()).await?;
    for row in &tables {
        let charset = text(row, 2).and_then(|collation| Some(collation.split('_').next()?.to_owned()));
        let is_versioned = text(row, 3).as_deref() == Some("SYSTEM VERSIONED");
        let comment = text(row, 4).filter(|comment| dialect.is_mariadb && !comment.is_empty());
        layouts.extend(id(row).map(|id| (id, Layout { charset, is_versioned, comment, ..Layout::default() })));
    }
    let columns = format!(
        "SELECT table_schema, table_name, column_name, column_type, character_set_name, is_nullable, column_default, \
         extra FROM information_schema.columns WHERE {condition} ORDER BY table_schema, table_name, ordinal_position"
    );
    let columns: Vec<Row> = connection.exec(columns, names.clone()).await?;
    for row in &columns {
        if let Some(layout) = id(row).and_then(|id| layouts.get_mut(&id)) {
            layout.columns.push(column(row, dialect));
        }
    }
    // A part of a key that is an expression has no column.
    let keys = format!(
        "SELECT table_schema, table_name, index_name, column_name FROM information_schema.statistics \
         WHERE non_unique = 0 AND {condition} ORDER BY seq_in_index"
    );
    let keys: Vec<Row> = connection.exec(keys, names).await?;
    for row in &keys {
        let Some(layout) = id(row).and_then(|id| layouts.get_mut(&id)) else { continue };
        let (name, column) = (text(row, 2).unwrap_or_default(), text(row, 3).unwrap_or_default());
        match layout.keys.iter_mut().find(|key| key.name == name) {
            Some(key) => key.columns.push(column),
            None => layout.keys.push(Key { name, columns: vec![column] }),
        }
    }
    for (id, layout) in layouts.iter_mut().filter(|(_, layout)| layout.is_versioned) {
        // Columns for the times of rows may be declared, and are like others then.
        let row: Option<Row> = connection.query_first(format!("SHOW CREATE TABLE {}", quoted_table(id))).await?;
        layout.is_versioned = row.and_then(|row| text(&row, 1)).is_some_and(|sql| !sql.contains(" AS ROW START"));
    }
    for (id, layout) in &mut layouts {
        read_timestamp_defaults(connection, id, layout, dialect).await?;
        layout.keys.sort_by_key(|key| key.name != Key::PRIMARY);
        if layout.keys.len() > 1 && layout.keys.first().is_some_and(|key| key.name != Key::PRIMARY) {
            // The first one tells rows apart, in an order that this statement alone tells.
            let sql = format!("SHOW INDEX FROM {}", quoted_table(id));
            let order: Vec<Row> = connection.query(sql).await?;
            let place = |key: &Key| order.iter().position(|row| text(row, 2).as_ref() == Some(&key.name));
            layout.keys.sort_by_key(place);
        }
    }
    Ok(layouts)
}

/// Reads `TIMESTAMP` defaults in UTC. MySQL's `information_schema` has them in the time zone of the session that last
/// changed the table, whereas `SHOW CREATE TABLE` converts them to that of this session.
async fn read_timestamp_defaults(
    connection: &mut Conn,
    id: &TableId,
    layout: &mut Layout,
    dialect: Dialect,
) -> Result<(), Error> {
    let depends_on_zone = |column: &Column| {
        let default = column.default.as_ref().map(DefaultValue::parts);
        column.kind.starts_with("timestamp") && matches!(default, Some((text, false)) if !text.starts_with("0000"))
    };
    if dialect.is_mariadb || !layout.columns.iter().any(depends_on_zone) {
        return Ok(());
    }
    let row: Option<Row> = match connection.query_first(format!("SHOW CREATE TABLE {}", quoted_table(id))).await {
        Err(error) if !is_retriable(&error) => None,
        row => row?,
    };
    let ddl = row.and_then(|row| text(&row, 1)).map(|sql| Ddl::read(&sql, &id.schema, dialect));
    let Some(Ddl::Create { layout: shown, .. }) = ddl else {
        tracing::warn!(table = %id, "cannot read SHOW CREATE TABLE; the TIMESTAMP defaults in schemas may not be in UTC");
        warnings::DEFINITION_UNKNOWN.report(&id.to_string());
        return Ok(());
    };
    for column in layout.columns.iter_mut().filter(|column| depends_on_zone(column)) {
        if let Some(shown) = shown.columns.iter().find(|shown| shown.name == column.name) {
            column.default.clone_from(&shown.default);
        }
    }
    Ok(())
}

fn column(row: &Row, dialect: Dialect) -> Column {
    let (kind, extra) = (text(row, 3).unwrap_or_default(), text(row, 7).unwrap_or_default());
    let mut default = text(row, 6);
    if !dialect.is_mariadb && ["binary", "varbinary"].iter().any(|bytes| kind.starts_with(bytes)) {
        // MySQL has bytes as 0x6100.
        default = default.map(|text| match text.strip_prefix("0x").map(|digits| (digits, hex::decode(digits))) {
            Some((digits, bytes)) => {
                bytes.and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_else(|| format!("x'{digits}'"))
            }
            None => text,
        });
    }
    Column {
        name: text(row, 2).unwrap_or_default(),
        kind,
        charset: text(row, 4),
        is_required: text(row, 5).as_deref() == Some("NO"),
        is_numbered: extra.to_ascii_lowercase().contains("auto_increment"),
        default: DefaultValue::new(default, &extra, dialect.is_mariadb),
    }
}
