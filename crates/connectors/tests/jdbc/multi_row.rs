//! Multi-row INSERT statements in PostgreSQL have the same results as one statement for each record.

use std::ops::Range;

use ottla_connect_api::connector::SinkRecord;
use ottla_connect_api::data::Data;
use ottla_env::task::Runtime;
use serde_json::json;

use super::sink::{Target, keyed, put, row};
use crate::systems::postgres::Postgres;
use crate::testing::{batch, places};

const TOLERANT: (&str, &str) = ("errors.tolerance", "all");

fn rows(table: &str, ids: Range<i64>, value: i64) -> Vec<SinkRecord> {
    ids.map(|id| row(table, id, "int64", json!(value))).collect()
}

/// Returns the places of the rejected records, whose errors must contain `cause`.
async fn rejected(target: &Target<'_>, own: &[(&str, &str)], records: Vec<SinkRecord>, cause: &str) -> Vec<usize> {
    let errant = target.sink(own).put(batch(records)).await.unwrap().rejected;
    for errant in &errant {
        assert!(errant.cause.message.contains(cause), "{}", errant.cause.message);
    }
    places(&errant)
}

#[test]
#[ignore = "deep: starts PostgreSQL"]
fn multi_row_statements_of_postgresql_have_the_results_of_single_rows() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = Postgres::start().await else { return };
        let (url, run) = (server.url(), |sql: &str| server.run(sql));
        let target = Target::new(&url, &server.login(), &run);
        combines_rows(&target).await;
        keeps_the_last_record_of_a_key(&target).await;
        rejects_only_the_invalid_record(&target).await;
        writes_single_rows_where_the_table_can_tell(&target).await;
        detects_a_new_trigger(&target).await;
        writes_without_access_to_dependencies(&target).await;
    });
}

/// The rows of one statement have the same `cmin`.
async fn combines_rows(target: &Target<'_>) {
    for mode in ["insert", "upsert"] {
        let table = format!("{mode}s");
        (target.run)(&format!("CREATE TABLE {table} (id int PRIMARY KEY, v int, n serial)"));
        put(&mut target.sink(&[("insert.mode", mode)]), rows(&table, 1..44, 7)).await.unwrap();
        target.has(43, &format!("{table} WHERE v = 7 AND n = id"));
        target.has(5, &format!("(SELECT DISTINCT cmin::text FROM {table}) statements"));
    }
}

async fn keeps_the_last_record_of_a_key(target: &Target<'_>) {
    (target.run)("CREATE TABLE repeated (id int PRIMARY KEY, v int, n serial)");
    let mut records = [(0..10, 1), (0..30, 2), (5..6, 0), (10..30, 3)].map(|(ids, v)| rows("repeated", ids, v));
    records[2][0].record.value = Data::NULL;
    put(&mut target.sink(&[]), records.concat()).await.unwrap();
    target.has(29, "repeated");
    target.has(29, "repeated WHERE v = CASE WHEN id < 10 THEN 2 ELSE 3 END AND id <> 5");
    // A failed statement would have consumed values of the sequence.
    target.has(1, "repeated_n_seq WHERE last_value = 60");

    // Only the server knows that 1.0 equals 1.00.
    (target.run)("CREATE TABLE equal (id numeric PRIMARY KEY, v int)");
    let keys = (0..19).map(|id| format!("{id}.0")).chain(["1.00".to_owned()]);
    let records = keys.enumerate().flat_map(|(index, key)| keyed("equal", "Decimal", &json!(key), index)).collect();
    put(&mut target.sink(&[]), records).await.unwrap();
    target.has(19, "equal");
    target.has(1, "equal WHERE id = 1 AND v = 19");
}

async fn rejects_only_the_invalid_record(target: &Target<'_>) {
    (target.run)("CREATE TABLE narrow (id int PRIMARY KEY, v smallint)");
    let records = [rows("narrow", 0..27, 1), rows("narrow", 27..28, 40_000), rows("narrow", 28..60, 1)].concat();
    let cause = "table narrow, column v";
    assert_eq!(rejected(target, &[], records.clone(), cause).await, [27]);
    target.has(0, "narrow");
    assert_eq!(rejected(target, &[TOLERANT, ("insert.mode", "insert")], records, cause).await, [27]);
    target.has(59, "narrow");
}

async fn writes_single_rows_where_the_table_can_tell(target: &Target<'_>) {
    // One statement would accept a row that precedes its parent.
    (target.run)("CREATE TABLE tree (id int PRIMARY KEY, v int REFERENCES tree)");
    let records = [rows("tree", 0..1, 1), rows("tree", 1..20, 1)].concat();
    assert_eq!(rejected(target, &[TOLERANT], records, "foreign key").await, [0]);

    // A stable function does not see the rows of its own statement.
    (target.run)(
        "CREATE TABLE counted (id int PRIMARY KEY, v int);
         CREATE FUNCTION total() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM counted';
         ALTER TABLE counted ADD n bigint DEFAULT total()",
    );
    put(&mut target.sink(&[]), rows("counted", 0..20, 1)).await.unwrap();
    target.has(20, "counted WHERE n = id");
    (target.run)(
        "TRUNCATE counted; CREATE DOMAIN place AS bigint DEFAULT total(); ALTER TABLE counted DROP n, ADD n place",
    );
    put(&mut target.sink(&[]), rows("counted", 0..20, 1)).await.unwrap();
    target.has(20, "counted WHERE n = id");
}

async fn detects_a_new_trigger(target: &Target<'_>) {
    (target.run)("CREATE TABLE audited (id int PRIMARY KEY, v int); CREATE TABLE audit (n int)");
    let mut sink = target.sink(&[]);
    put(&mut sink, rows("audited", 0..20, 1)).await.unwrap();
    (target.run)(
        "CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
           $$ BEGIN INSERT INTO audit VALUES (1); RETURN NULL; END $$;
         CREATE TRIGGER note AFTER INSERT ON audited FOR EACH STATEMENT EXECUTE FUNCTION note()",
    );
    put(&mut sink, rows("audited", 20..40, 1)).await.unwrap();
    target.has(40, "audited");
    target.has(20, "audit");
}

async fn writes_without_access_to_dependencies(target: &Target<'_>) {
    (target.run)(
        "CREATE TABLE hardened (id int PRIMARY KEY, v int); CREATE USER limited PASSWORD 'l';
         GRANT ALL ON hardened TO limited; REVOKE SELECT ON pg_depend FROM PUBLIC",
    );
    let mut sink = target.sink(&[("connection.user", "limited"), ("connection.password", "l")]);
    put(&mut sink, rows("hardened", 0..20, 1)).await.unwrap();
    target.has(20, "(SELECT DISTINCT cmin::text FROM hardened) statements");
}
