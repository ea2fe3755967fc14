//! Scalar subqueries, and `SELECT` without `FROM`. `cargo xtask compat duckdb` compares many more values.

use serde_json::json;

use crate::server::scans::{SKIP, check, response, topic};
use crate::server::support::with_node;

const ROWS: [&str; 4] = [
    r#"{"a":7,"g":"x","p":1.50,"d":"2026-01-05"}"#,
    r#"{"a":1,"g":"x","p":2.25,"d":"2026-03-01"}"#,
    r#"{"a":4,"g":"y"}"#,
    r#"{"g":"z"}"#,
];

#[test]
fn a_scalar_subquery_has_one_value() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(&cluster, "t", &ROWS).await;
        let cases = [
            ("g FROM t WHERE a = (SELECT MAX(a) FROM t)", r#"["x"]"#),
            (
                "a, a - (SELECT AVG(a) FROM t) FROM t WHERE a > 0 ORDER BY a",
                "[1,-3.0000000000000000][4,0.0000000000000000][7,3.0000000000000000]",
            ),
            ("g FROM t GROUP BY g HAVING SUM(a) > (SELECT MAX(a) FROM t)", r#"["x"]"#),
            ("a FROM t ORDER BY ABS(a - (SELECT AVG(a) FROM t)) LIMIT 1", "[4]"),
            ("COUNT(*) FROM t GROUP BY a > (SELECT MIN(a) FROM t) ORDER BY 1", "[1][1][2]"),
            ("COUNT(*) FILTER (WHERE d < (SELECT MAX(d) FROM t)) FROM t", "[1]"),
            ("MAX(a) FROM t WHERE a < (SELECT MAX(a) FROM t WHERE a < (SELECT MAX(a) FROM t))", "[1]"),
            ("* FROM (WITH w AS (SELECT a FROM t) SELECT a FROM w WHERE a = (SELECT MIN(a) FROM w))", "[1]"),
            ("(SELECT SUM(p) FROM t), (SELECT MAX(d) FROM t), (SELECT ARRAY[1, 2])[2]", r#"[3.75,"2026-03-01",2]"#),
            ("(SELECT a FROM t WHERE a > 9), COALESCE((SELECT p FROM t LIMIT 0), 1)", "[null,1]"),
            ("COUNT(*) FROM t WHERE NOT a = (SELECT a FROM t WHERE g = 'z')", "[0]"),
            ("NOW() = (SELECT NOW() FROM t LIMIT 1)", "[true]"),
            ("COUNT(*) FROM t WHERE NOW() = (SELECT NOW())", "[4]"),
            ("(SELECT a FROM t)", "more than one row"),
            ("CASE WHEN 1 > 2 THEN (SELECT a FROM t) END", "more than one row"),
            ("(SELECT a, g FROM t LIMIT 1)", "must return one column, not 2"),
            ("(SELECT MAX(1 / (a - 1)) FROM t)", "Division by zero"),
            ("(SELECT MAX(a) FROM nothing)", "NOTHING does not exist"),
            ("a FROM t o WHERE a = (SELECT MAX(a) FROM t WHERE g = o.g) ORDER BY a", "[4][7]"),
            ("(SELECT a) FROM t", "[7][1][4][null]"),
        ];
        check(&sql, json!({}), &cases).await;

        sql.execute(
            "CREATE STREAM s (a INT, g STRING) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');
             CREATE TABLE counts AS SELECT g, COUNT(*) n FROM s GROUP BY g;",
        )
        .await;
        let cases = [
            ("a FROM s WHERE a > (SELECT n FROM counts WHERE g = 'x') ORDER BY a", "[4][7]"),
            ("n FROM counts WHERE g = (SELECT g FROM s WHERE a = 7)", "[2]"),
        ];
        check(&sql, json!({ "ottla.sql.query.lag.wait.ms": 60_000 }), &cases).await;
        // The subquery would fail if it ran.
        let explained = sql.execute("EXPLAIN SELECT n, (SELECT a FROM s) FROM counts;").await;
        assert_eq!(explained[0]["queryDescription"]["sources"], json!(["COUNTS", "S"]));
        sql.server.stop().await;
    });
}

#[test]
fn limits_and_warnings_apply_to_subqueries() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(&cluster, "t", &[ROWS[0], ROWS[1], "{broken"]).await;
        let body = response(&sql, "(SELECT COUNT(a) FROM t), (SELECT SUM(a) / 4 FROM t)", &json!({ SKIP: true })).await;
        assert!(body.contains("[2,2.0000000000000000]"), "{body}");
        assert_eq!(body.matches("1 record was skipped").count(), 1, "{body}");

        let sum = |count: usize| format!("0{}", " + (SELECT 1)".repeat(count));
        let nested = |depth: usize| format!("{}1{}", "(SELECT ".repeat(depth), ")".repeat(depth));
        let cases = [
            (&*sum(33), "[33]"),
            (&sum(100), "The query is too large"),
            (&nested(15), "[1]"),
            (&nested(17), "nested too deeply"),
        ];
        check(&sql, json!({}), &cases).await;
        let distinct = "(SELECT COUNT(DISTINCT n) FROM GENERATE_SERIES(1, 40000) n)";
        check(&sql, json!({}), &[(distinct, "[40000]")]).await;
        check(&sql, json!({ "ottla.sql.query.memory.max.bytes": 1_000 }), &[(distinct, "needs more memory")]).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_query_without_from_reads_one_row() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let cases = [
            ("1 + 1, UPPER('a') AS b, CURRENT_DATE > DATE '2020-01-01'", r#"[2,"A",true]"#),
            ("COUNT(*)", "[1]"),
            ("COUNT(*) WHERE 1 > 2", "[0]"),
            ("UNNEST(ARRAY[2, 3, 1]) AS n ORDER BY n DESC LIMIT 2", "[3][2]"),
            ("x * 2 FROM (SELECT 21 AS x)", "[42]"),
            ("COUNT(*) FROM (SELECT 1 LIMIT 0)", "[0]"),
            ("2147483647 + 1", "overflows"),
            ("ROWTIME", "`ROWTIME` does not exist"),
        ];
        check(&sql, json!({}), &cases).await;
        assert_eq!(sql.rows("SELECT 1;").await, [json!([1])]);
        assert_eq!(sql.execute("EXPLAIN SELECT 1;").await[0]["queryDescription"]["sources"], json!([]));
        sql.server.stop().await;
    });
}
