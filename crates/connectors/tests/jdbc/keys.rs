//! Different string keys never select the same row.

use ottla_connect_api::connector::SinkRecord;
use ottla_connect_api::data::Data;
use serde_json::json;

use super::sink::{LOSSY_KEYS, Target, data, keyed, names, put, record};

fn records(table: &str, keys: &[&str]) -> Vec<SinkRecord> {
    keys.iter().flat_map(|key| keyed(table, "string", &json!(key), 1)).collect()
}

/// Each case has a column, a key that it keeps, one that it treats as equal, and one that it does not.
pub(super) async fn keeps_notations_apart(target: &Target<'_>, cases: &[(&str, [&str; 3])]) {
    for (index, &(column, [first, equal, other])) in cases.iter().enumerate() {
        let table = &format!("notation{index}");
        (target.run)(&format!("CREATE TABLE {table} (id {column} PRIMARY KEY, v int)"));
        assert_eq!(put(&mut target.sink(&[]), records(table, &[first, other, first])).await, Ok(()), "{column}");
        for mode in ["upsert", "update"] {
            let mut sink = target.sink(&[("insert.mode", mode), ("errors.tolerance", "all")]);
            names(put(&mut sink, keyed(table, "string", &json!(equal), 2)).await, &[table, "id", LOSSY_KEYS.0]);
        }
        let delete = |key: &str| vec![record(table, data(&[("id", "string", json!(key))]), Data::NULL)];
        // The delete is rejected, or matches no row.
        if let Err(error) = put(&mut target.sink(&[]), delete(equal)).await {
            assert!(error.contains(LOSSY_KEYS.0), "{error}");
        }
        target.has(2, &format!("{table} WHERE v = 1"));
        put(&mut target.sink(&[]), delete(first)).await.unwrap();
        target.has(1, table);
    }
}

pub(super) async fn keeps_spellings_apart(target: &Target<'_>, columns: &[&str]) {
    let write = |table: &str, id: &str, deletes: bool| {
        let key = data(&[("part", "int64", json!(1)), ("id", "string", json!(id))]);
        record(table, key, if deletes { Data::NULL } else { data(&[("v", "int64", json!(1))]) })
    };
    for (index, column) in columns.iter().enumerate() {
        let table = &format!("cased{index}");
        (target.run)(&format!("CREATE TABLE {table} (id {column}, part int, v int, PRIMARY KEY (id, part))"));
        let renamed = [("bob", false), ("bob", false), ("bob", true), ("Bob", false), ("al", false)];
        put(&mut target.sink(&[]), renamed.map(|(id, deletes)| write(table, id, deletes)).into()).await.unwrap();
        for (mode, deletes) in [("upsert", false), ("update", false), ("upsert", true)] {
            match put(&mut target.sink(&[("insert.mode", mode)]), vec![write(table, "bob", deletes)]).await {
                written if deletes => assert_eq!(written, Ok(())),
                written => names(written, &[table.as_str(), "collation"]),
            }
            target.has(2, table);
            put(&mut target.sink(&[LOSSY_KEYS, ("insert.mode", mode)]), vec![write(table, "bob", deletes)])
                .await
                .unwrap();
        }
        target.has(1, table);
        put(&mut target.sink(&[]), vec![write(table, "al", true)]).await.unwrap();
        target.has(0, table);
    }
    (target.run)("CREATE TABLE folded (id text, part int, v int)");
    (target.run)("CREATE UNIQUE INDEX folded_key ON folded (id COLLATE nocase, part)");
    put(&mut target.sink(&[]), vec![write("folded", "a", false), write("folded", "A", true)]).await.unwrap();
    names(put(&mut target.sink(&[]), vec![write("folded", "A", false)]).await, &["collation"]);
    target.has(1, "folded");
}

pub(super) async fn needs_access_to_collations(target: &Target<'_>) {
    (target.run)(
        "CREATE TABLE hardened (id text PRIMARY KEY, v int); CREATE USER limited PASSWORD 'l';
         GRANT ALL ON hardened TO limited; REVOKE SELECT ON pg_proc FROM PUBLIC",
    );
    let sink = |own| target.sink(&[("connection.user", "limited"), ("connection.password", "l"), own]);
    put(&mut sink(("insert.mode", "insert")), records("hardened", &["a"])).await.unwrap();
    let mut exact = sink(("insert.mode", "upsert"));
    put(&mut exact, keyed("hardened", "int64", &json!(1), 1)).await.unwrap();
    names(put(&mut exact, records("hardened", &["b"])).await, &["grant SELECT on pg_proc"]);
    let mut lossy = sink(LOSSY_KEYS);
    put(&mut lossy, records("hardened", &["b"])).await.unwrap();
    // The sink now reloads the definition within the transaction of the write.
    (target.run)("ALTER TABLE hardened ADD w int");
    put(&mut lossy, records("hardened", &["c"])).await.unwrap();
    target.has(4, "hardened");
}
