//! Pull queries treat nulls and aggregates as standard SQL does, and other queries warn where they do not.

use serde_json::json;

use crate::server::scans::{check, response};
use crate::server::support::{Cluster, Sql, with_node};

const ROWS: [(&str, &str); 4] = [
    ("a", r#"{"city":"Oslo","x":-2.5,"n":1}"#),
    ("b", r#"{"city":"Rome","x":2.7,"n":5}"#),
    ("c", r#"{"x":1.5,"n":9}"#),
    ("d", r#"{"city":"Oslo"}"#),
];

/// Queries of [`ROWS`], with the results of PostgreSQL.
const STANDARD: &[(&str, &str)] = &[
    ("COUNT(*) FROM src WHERE city NOT IN ('Oslo')", "[1]"),
    ("COUNT(*) FROM src WHERE city NOT IN ('Oslo', NULL)", "[0]"),
    ("COUNT(*) FROM src WHERE n NOT IN (1, e)", "[0]"),
    ("COUNT(*) FROM src WHERE e NOT BETWEEN 0 AND 5", "[0]"),
    ("n FROM src WHERE n NOT BETWEEN e AND 5", "[9]"),
    ("n FROM src WHERE city NOT IN ('Oslo')", "[5]"),
    ("n FROM src WHERE NOT city = 'Oslo' ORDER BY n", "[5]"),
    ("n FROM src WHERE NOT (n < 3 OR city = 'Oslo')", "[5]"),
    ("n FROM src WHERE (city = 'Oslo') IS FALSE", "[5]"),
    ("n FROM src WHERE (city = 'Oslo') IS NULL", "[9]"),
    (
        "city = 'Oslo', n IN (1, e), n BETWEEN e AND 5, city || '!', NULL || city, city NOT LIKE 'O%' FROM src WHERE n = 9",
        "[null,null,false,null,null,null]",
    ),
    ("CASE WHEN NOT e > 0 THEN 1 ELSE 2 END, CONCAT(city, '!') FROM src WHERE n = 9", r#"[2,"!"]"#),
    ("SUM(e), AVG(e), MIN(e), COUNT(e), STDDEV_SAMP(e), VAR_POP(e) FROM src", "[null,null,null,0,null,null]"),
    ("SUM(n), AVG(n), STDDEV_SAMP(n), COUNT(*) FROM src WHERE n < 0", "[null,null,null,0]"),
    ("STDDEV_SAMP(n) FROM src", "[4.0000000000000000]"),
    (
        "n, SUM(x), AVG(x), STDDEV_SAMP(x) FROM src GROUP BY n ORDER BY n",
        "[1,-2.5,-2.5,null][5,2.7,2.7,null][9,1.5,1.5,null][null,null,null,null]",
    ),
    ("city FROM src GROUP BY city HAVING SUM(e) IS NULL AND NOT MAX(city) = 'Oslo'", r#"["Rome"]"#),
    ("COUNT(*) FROM (SELECT city FROM src GROUP BY city HAVING AVG(e) = 0)", "[0]"),
    ("COUNT(*) FILTER (WHERE NOT n = 1) FROM src", "[2]"),
    ("COUNT(*) FROM src WHERE NOT n = (SELECT SUM(e) FROM src)", "[0]"),
    ("n FROM (SELECT * FROM src WHERE city NOT IN ('Oslo'))", "[5]"),
];

/// The topic `t` with [`ROWS`], as the stream `s`, the table `scanned` and the materialized table `stored`.
async fn sources(cluster: &Cluster) -> Sql {
    let sql = cluster.sql(&[("ottla.sql.query.lag.wait.ms", "60000")]).await;
    cluster.create("t", 1).await;
    cluster.produce("t", &ROWS.map(|(key, value)| (key, value.to_owned()))).await;
    let rest = "city STRING, x DOUBLE, n INT, e INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON')";
    sql.execute(&format!(
        "CREATE STREAM s (k STRING KEY, {rest}; CREATE TABLE scanned (k STRING PRIMARY KEY, {rest};
        CREATE TABLE stored AS SELECT * FROM scanned;"
    ))
    .await;
    sql.has("SELECT n FROM stored WHERE k = 'd';", &[json!([null])]).await;
    sql
}

#[test]
fn all_pull_queries_have_the_results_of_postgresql() {
    with_node(async |cluster| {
        let sql = sources(&cluster).await;
        for source in ["s", "scanned", "stored", "(SELECT city, x::DOUBLE x, n, NULLIF(n, n) e FROM t)"] {
            for (query, expected) in STANDARD {
                check(&sql, json!({}), &[(&query.replace("src", source), expected)]).await;
            }
        }
        let lookups = [
            ("city NOT IN ('Oslo'), NOT e = 1, city || '!' FROM stored WHERE k = 'c'", "[null,null,null]"),
            ("n FROM stored WHERE k IN ('b', 'c') AND city NOT IN ('Oslo')", "[5]"),
            ("n FROM stored WHERE k = COALESCE('a' || NULLIF('', ''), 'b')", "[5]"),
            ("key NOT IN ('a', NULL) FROM t WHERE key = 'b'", "[null]"),
            ("TO_BYTES(k, 'utf8') || TO_BYTES(city, 'utf8') FROM s WHERE n = 9", "[null]"),
            ("TRANSFORM(ARRAY[n, e], v => v + 1) FROM s WHERE n = 9", "[[10,null]]"),
            (
                "FILTER(ARRAY[n, e], v => v > 1), FILTER(ARRAY[n, e], v => NOT v < 1) FROM stored WHERE k = 'c'",
                "[[9],[9]]",
            ),
            ("FILTER(ARRAY[n, NULLIF(n, n)], v => v > 1) FROM t WHERE n = 9", "[[9]]"),
        ];
        check(&sql, json!({}), &lookups).await;
        sql.server.stop().await;
    });
}

#[test]
fn version_1_applies_only_to_push_and_persistent_queries() {
    with_node(async |cluster| {
        let (sql, version_1) = (sources(&cluster).await, json!({ "ottla.sql.expression.version": "1" }));
        let query = "x::INT, NOT e = 1 FROM s WHERE n = 5";
        check(&sql, version_1.clone(), &[(query, "[3,null]")]).await;
        let body = response(&sql, &format!("{query} EMIT CHANGES LIMIT 1"), &version_1).await;
        assert!(body.contains("[2,true]"), "{body}");
        sql.server.stop().await;
    });
}

#[test]
fn other_queries_warn_where_their_result_can_differ() {
    with_node(async |cluster| {
        let sql = sources(&cluster).await;
        let cases = [
            ("n FROM s WHERE city NOT IN ('Oslo')", "false if CITY is null"),
            ("n FROM s WHERE n NOT BETWEEN 0 AND 3", "false if N is null"),
            ("n FROM s WHERE NOT (ROWTIME < 0 OR x + 1 > 0)", "is null, so its negation"),
            ("n FROM s WHERE n IS NOT NULL OR NOT n = 3", "false if N is null"),
            ("n > 1 FROM s", "false if N is null"),
            ("city || '!' FROM s", "|| ignores CITY"),
            ("city, STDDEV_SAMP(n) FROM s GROUP BY city", ""),
            ("n FROM s WHERE city <> 'Oslo' OR n IN (1, 2) AND NOT NOT x > 0", ""),
            ("n FROM s WHERE city NOT IN ('Oslo') AND city IS NOT NULL", ""),
            ("n FROM s WHERE city IS NULL OR city NOT IN ('Oslo')", ""),
            ("n > 1 FROM s WHERE n > 0 AND n NOT IN (3) AND city NOT LIKE 'R%'", ""),
            ("CASE WHEN n > 1 THEN n < 7 END, (n > 1) IS NOT TRUE, NOT COALESCE(n, 0) = 1, ROWTIME > 0 FROM s", ""),
            ("k, k || '!' FROM scanned WHERE k NOT IN ('a')", ""),
            ("city, city || '!', STDDEV(n) FROM s GROUP BY city HAVING NOT COUNT(*) > 5", ""),
        ];
        for (query, expected) in cases {
            let body = response(&sql, &format!("{query} EMIT CHANGES LIMIT 1"), &json!({})).await;
            assert!(body.contains("\n[") && body.contains(expected), "{query}: {body}");
            assert_eq!(body.contains("likely_mistake"), !expected.is_empty(), "{query}: {body}");
            let body = response(&sql, query, &json!({})).await;
            assert!(body.contains("summary") && !body.contains("likely_mistake"), "{query}: {body}");
        }
        let created = sql.execute("CREATE STREAM others AS SELECT * FROM s WHERE city NOT IN ('Oslo');").await;
        assert!(created[0]["warnings"].to_string().contains("false if CITY is null"), "{created:?}");
        sql.has("SELECT n FROM others;", &[json!([5]), json!([9])]).await;

        // Oslo has a null after a value of n, and only nulls in e.
        for (table, column) in [("complete", "n"), ("empty", "e")] {
            let select = format!("SELECT city, SUM({column}), AVG({column}), COUNT(*) c FROM s GROUP BY city");
            sql.execute(&format!("CREATE TABLE {table} AS {select};")).await;
            sql.has(&format!("SELECT c FROM {table} WHERE city = 'Oslo';"), &[json!([2])]).await;
            let body = response(&sql, &format!("* FROM {table} ORDER BY city"), &json!({})).await;
            assert_eq!(["SUM is 0", "AVG is 0"].map(|text| body.contains(text)), [column == "e"; 2], "{body}");
            // A client that does not ask for warnings still gets its rows.
            assert_eq!(sql.rows(&format!("SELECT c FROM {table} ORDER BY c;")).await, [json!([1]), json!([2])]);
        }
        let pushed = "city, AVG(e) FROM s GROUP BY city EMIT CHANGES LIMIT 2";
        let body = response(&sql, pushed, &json!({})).await;
        assert!(body.contains("AVG is 0"), "{body}");
        sql.server.stop().await;
    });
}
