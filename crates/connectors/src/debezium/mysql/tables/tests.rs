use super::super::ddl::Dialect;
use super::*;

fn id(table: &str) -> TableId {
    TableId { schema: "shop".to_owned(), table: table.to_owned() }
}

fn run(tables: &mut Tables, sql: &str) -> Vec<Change> {
    tables.apply(Ddl::read(sql, "shop", Dialect::default()))
}

/// The columns of the table `t` after statements.
fn columns(statements: &[&str]) -> String {
    let mut tables = Tables::new("latin1");
    statements.iter().for_each(|sql| drop(run(&mut tables, sql)));
    let Some(layout) = tables.get(&id("t")) else { return "lost".to_owned() };
    layout.columns.iter().map(|column| column.name.as_str()).collect::<Vec<_>>().join(" ")
}

#[test]
fn columns_are_where_the_server_has_them() {
    for (sql, expected) in [
        ("ALTER TABLE t ADD x INT, ADD y INT FIRST, ADD z INT AFTER a", "y a z b c x"),
        ("ALTER TABLE t MODIFY a INT AFTER c", "b c a"),
        ("ALTER TABLE t CHANGE a b INT, CHANGE b a INT", "b a c"),
        ("ALTER TABLE t DROP b, ADD b TEXT", "a c b"),
        ("ALTER TABLE t RENAME COLUMN A TO x, ADD a INT AFTER x", "x a b c"),
        ("ALTER TABLE t ADD IF NOT EXISTS a INT", "a b c"),
        ("ALTER TABLE t ADD x INT AFTER a, MODIFY a INT AFTER b", "x b a c"),
        ("ALTER TABLE t MODIFY a INT AFTER b, MODIFY b INT AFTER c", "a c b"),
        ("ALTER TABLE t CHANGE IF EXISTS x y INT, MODIFY COLUMN IF EXISTS c INT FIRST", "c a b"),
        ("ALTER TABLE t ADD a INT", "lost"),
        ("ALTER TABLE t CHANGE x y INT", "lost"),
        ("RENAME TABLE t TO u, u TO t", "a b c"),
        ("CREATE TABLE IF NOT EXISTS t (x INT)", "a b c"),
        ("CREATE OR REPLACE TABLE t (x INT)", "x"),
        ("DROP DATABASE shop", "lost"),
    ] {
        assert_eq!(columns(&["CREATE TABLE t (a INT, b INT, c INT)", sql]), expected, "{sql}");
    }
    // As tools for migrations do it.
    let swap = [
        "CREATE TABLE t (a INT)",
        "CREATE TABLE _t LIKE t",
        "ALTER TABLE _t ADD b INT",
        "RENAME TABLE t TO old, _t TO t",
    ];
    assert_eq!(columns(&swap), "a b");
}

#[test]
fn text_has_the_character_set_of_its_time() {
    let mut tables = Tables::new("latin1");
    let charset = |tables: &Tables, place: usize| {
        tables.get(&id("t")).unwrap().columns[place].charset.clone().unwrap_or_default()
    };
    run(&mut tables, "CREATE DATABASE shop CHARACTER SET gbk");
    run(&mut tables, "CREATE TABLE t (a TEXT, b TEXT COLLATE ucs2_bin, c BLOB)");
    assert_eq!([0, 1, 2].map(|place| charset(&tables, place)), ["gbk", "ucs2", ""]);
    run(&mut tables, "ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4");
    assert_eq!([0, 1, 2].map(|place| charset(&tables, place)), ["utf8mb4", "utf8mb4", ""]);
    run(&mut tables, "ALTER TABLE t DEFAULT CHARSET=latin1, ADD d VARCHAR(5), ADD e CHAR(5) CHARACTER SET binary");
    assert_eq!([0, 3].map(|place| charset(&tables, place)), ["utf8mb4", "latin1"]);
    assert_eq!(tables.get(&id("t")).unwrap().columns[4].kind, "binary(5)");
}

#[test]
fn keys_follow_their_columns() {
    let mut tables = Tables::default();
    run(&mut tables, "CREATE TABLE t (a INT PRIMARY KEY, b INT UNIQUE, c INT, UNIQUE (b, c))");
    run(&mut tables, "ALTER TABLE t CHANGE a id BIGINT, DROP INDEX b, DROP c");
    let layout = tables.get(&id("t")).unwrap();
    let keys: Vec<(&str, String)> = layout.keys.iter().map(|key| (key.name.as_str(), key.columns.join(" "))).collect();
    assert_eq!(keys, [("PRIMARY", "id".to_owned()), ("b_2", "b".to_owned())]);
    assert!(layout.columns[0].is_required, "a primary key is never null");
}

#[test]
fn a_database_keeps_its_character_set_unless_a_statement_changes_it() {
    for (sql, expected) in [
        ("CREATE DATABASE IF NOT EXISTS shop", "gbk"),
        ("CREATE SCHEMA IF NOT EXISTS shop CHARACTER SET greek", "gbk"),
        ("ALTER DATABASE shop COMMENT 'a'", "gbk"),
        ("ALTER DATABASE shop COLLATE greek_bin", "greek"),
        ("ALTER DATABASE shop CHARACTER SET DEFAULT", "latin1"),
        ("CREATE OR REPLACE DATABASE shop", "latin1"),
    ] {
        let mut tables = Tables::new("latin1");
        run(&mut tables, "CREATE DATABASE IF NOT EXISTS shop CHARACTER SET gbk");
        run(&mut tables, sql);
        assert_eq!(tables.charset("shop"), expected, "{sql}");
    }
}

/// The expected values are those of MariaDB 10.11.
#[test]
fn conversions_and_default_character_sets_combine_as_on_the_server() {
    for (sql, expected) in [
        ("ALTER TABLE t CONVERT TO CHARSET utf8mb4, MODIFY a CHAR(5) CHARSET latin1", "utf8mb4 utf8mb4"),
        ("ALTER TABLE t ADD b ENUM('a') CHARSET binary, CONVERT TO CHARSET utf8mb4", "utf8mb4 binary utf8mb4"),
        ("ALTER TABLE t CONVERT TO CHARSET utf8mb4, DEFAULT CHARSET latin1, ADD b CHAR(1)", "utf8mb4 utf8mb4 latin1"),
        ("ALTER TABLE t DEFAULT CHARSET latin1, CONVERT TO CHARSET utf8mb4", "utf8mb4 latin1"),
        ("ALTER TABLE t DEFAULT CHARSET=DEFAULT, ADD b CHAR(1)", "ascii gbk gbk"),
        ("ALTER TABLE t COLLATE=DEFAULT", "ascii ascii"),
        ("CREATE OR REPLACE TABLE t (a CHAR(1)) CHARSET DEFAULT", "gbk gbk"),
    ] {
        let mut tables = Tables::new("gbk");
        for sql in ["CREATE TABLE t (a CHAR(5)) CHARSET ascii", sql, "ALTER TABLE t ADD z CHAR(1)"] {
            run(&mut tables, sql);
        }
        let charsets = tables.get(&id("t")).unwrap().columns.iter().map(|column| column.charset.clone().unwrap());
        assert_eq!(charsets.collect::<Vec<_>>().join(" "), expected, "{sql}");
    }
}
