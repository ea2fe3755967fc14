//! Statements and records that are built to cost memory.

use serde_json::{Value as Json, json};

use crate::support::with_node;

/// Bytes of each column of a row; 0 for null.
fn lengths(row: &Json) -> Vec<usize> {
    row.as_array().unwrap().iter().map(|column| column.as_str().map_or(0, str::len)).collect()
}

#[test]
fn the_columns_of_a_row_have_one_budget() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let table =
            "CREATE SOURCE TABLE t (k STRING PRIMARY KEY, v STRING) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');
            CREATE STREAM s (a STRING, b STRING, n ARRAY<INT>) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);";
        cluster.create("t", 1).await;
        cluster.produce("t", &[("k", json!({ "v": "v" }).to_string())]).await;
        sql.execute(table).await;
        sql.has("SELECT v FROM t WHERE k = 'k';", &[json!(["v"])]).await;

        // Each column makes 40 MB, and keeps one byte of it.
        let costly = "SUBSTRING(REPLACE(RPAD('x', 1000, 'x'), 'x', RPAD('y', 40000, 'y')), 1, 1)";
        let pulled = sql.rows(&format!("SELECT {costly} AS a, {costly} AS b FROM t WHERE k = 'k';")).await;
        assert_eq!(lengths(&pulled[0]), [1, 0]);
        let refusal = sql.ksql(&format!("INSERT INTO s (a, b) VALUES ({costly}, {costly});")).await.unwrap_err();
        assert!(refusal["message"].as_str().unwrap().contains("more than 67108864 bytes"), "{refusal}");

        // A column that is named again shares its memory until the row is written.
        cluster.produce("s", &[("k", json!({ "n": vec![0; 25_000] }).to_string())]).await;
        let copies: Vec<String> = (0..1_000).map(|copy| format!("n AS n{copy}")).collect();
        let row = &sql.rows(&format!("SELECT {} FROM s;", copies.join(", "))).await[0];
        let copies = row.as_array().unwrap().iter().filter(|column| !column.is_null()).count();
        assert_eq!(copies, 1 + (64 << 20) / (25_000 * size_of::<ottla_sql::value::Value>()));
        sql.server.stop().await;
    });
}

#[test]
fn a_record_of_empty_objects_for_a_wide_struct_is_skipped() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let fields: Vec<String> = (0..1_000).map(|field| format!("f{field} INT")).collect();
        let with = "KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1";
        sql.execute(&format!("CREATE STREAM s (a ARRAY<STRUCT<{}>>) WITH ({with});", fields.join(", "))).await;
        let record = |objects: usize| ("k", json!({ "a": vec![json!({}); objects] }).to_string());
        cluster.produce("s", &[record(300_000), record(3)]).await;
        assert_eq!(sql.rows("SELECT ARRAY_LENGTH(a) FROM s;").await, [json!([3])]);
        sql.server.stop().await;
    });
}

#[test]
fn the_expressions_of_a_termination_have_one_budget() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let body = json!({ "deleteTopicList": vec![r"\w{150}"; 400] });
        let (status, answer) = sql.post("/ksql/terminate", &body, "application/json").await;
        assert!(status == 400 && answer.contains("exceeds size limit of 67108864"), "{status} {answer}");
        sql.server.stop().await;
    });
}
