//! All pull queries have the same rules, and a stored query keeps its meaning.

use serde_json::json;

use crate::server::event_time::explain;
use crate::server::scans::{check, response, topic};
use crate::server::support::with_node;

const ROW: &str = r#"{"x":-2.5,"f":"1"}"#;
const STREAM: &str =
    "CREATE STREAM s (x DOUBLE, f STRING, n INT, e STRING) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');";

#[test]
fn pull_queries_have_standard_results_and_the_others_those_of_ksqldb() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(&cluster, "t", &[ROW]).await;
        sql.execute(STREAM).await;
        let scalars =
            "ROUND(x), f::BOOL, CAST(f AS BOOLEAN), NOT n = 1, f || e, COALESCE(n + 1, 0), e LIKE 'a' OR x < 0";
        sql.execute(&format!("CREATE STREAM copy AS SELECT {scalars} FROM s;")).await;
        let patient = json!({ "ottla.sql.query.lag.wait.ms": 60_000 });
        let (standard, of_ksqldb) = ("[-2.0,true,true,null,null,0,true]", r#"[-2,true,false,true,"1",0,true]"#);
        let pulls = ["s", "s ORDER BY x", "s GROUP BY ALL", "(SELECT * FROM s)"];
        let pulls = pulls.map(|source| (format!("{scalars} FROM {source}"), standard));
        let others = [format!("{scalars} FROM s EMIT CHANGES LIMIT 1"), "* FROM copy".into()];
        for (query, expected) in pulls.into_iter().chain(others.map(|query| (query, of_ksqldb))) {
            let body = response(&sql, &query, &patient).await;
            assert!(body.contains(expected), "{query}: {body}");
        }
        let groups = "f::INT, SUM(n), AVG(n), STDDEV_SAMP(x), STDDEV(x), VAR_POP(n), CORR(x, x) FROM s GROUP BY f::INT";
        sql.execute(&format!("CREATE TABLE totals AS SELECT {groups};")).await;
        let cases = [(groups, "[1,null,null,null,null,null,null]"), ("* FROM totals", "[1,0,0.0,0.0,null,null,null]")];
        check(&sql, patient, &cases).await;

        cluster.create("keyed", 1).await;
        cluster.produce("keyed", &[("a", ROW.to_owned())]).await;
        let lookup = "ROUND(-2.55, 1), NOT key = NULLIF(key, 'a'), '1'::BOOL FROM keyed WHERE key = 'a'";
        let sorted = format!("{lookup} ORDER BY key");
        check(&sql, json!({}), &[lookup, &sorted].map(|query| (query, "[-2.6,null,true]"))).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_stored_query_keeps_its_version() {
    with_node(async |cluster| {
        let old = cluster.sql(&[("ottla.sql.expression.version", "1")]).await;
        cluster.create("t", 1).await;
        let select = "SELECT f::BOOL a, 2.7::INT b, COALESCE(n + 1, 0) c, EPOCH(INTERVAL '1.5' MINUTE) d FROM s";
        old.execute(&format!("{STREAM} CREATE STREAM kept AS {select}; CREATE STREAM replaced AS {select};")).await;
        old.execute("CREATE TABLE totals AS SELECT f::INT k, STDDEV(x) FROM s GROUP BY CAST(f AS INT);").await;
        old.server.stop().await;

        let sql = cluster.sql(&[]).await;
        sql.execute(&format!("CREATE OR REPLACE STREAM replaced AS {select}; CREATE STREAM added AS {select};")).await;
        cluster.produce("t", &[("a", ROW.to_owned())]).await;
        for name in ["kept", "replaced"] {
            sql.has(&format!("SELECT * FROM {name} LIMIT 1;"), &[json!([false, 2, null, 90.0])]).await;
        }
        sql.has("SELECT * FROM added;", &[json!([true, 3, 0, 60.0])]).await;
        sql.has("SELECT * FROM totals;", &[json!([1, 0.0])]).await;
        assert!(sql.ksql("SET 'ottla.sql.expression.version'='3';").await.is_err());
        sql.server.stop().await;
    });
}

#[test]
fn a_volatile_table_aggregation_of_version_1_warns() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        cluster.create("t", 1).await;
        cluster.produce("t", &[("a", ROW.to_owned())]).await;
        let count = |source| format!("SELECT f, COUNT(*) AS n FROM {source} WHERE RANDOM() < 2 GROUP BY f");
        let (of_table, of_stream) = (count("a"), count("s"));
        sql.execute(&format!(
            "{STREAM} CREATE TABLE a (k STRING PRIMARY KEY, f STRING) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');
            CREATE TABLE newer AS {of_table}; SET 'ottla.sql.expression.version'='1';
            CREATE TABLE t WITH (KAFKA_TOPIC='counts') AS {of_table}; CREATE TABLE appended AS {of_stream};
            CREATE TABLE copied AS SELECT * FROM t;"
        ))
        .await;
        for (table, warns) in [("t", true), ("copied", true), ("newer", false), ("appended", false)] {
            sql.has(&format!("SELECT n FROM {table} WHERE f = '1';"), &[json!([1])]).await;
            for clause in ["WHERE f = '1'", "ORDER BY n"] {
                let body = response(&sql, &format!("n FROM {table} {clause}"), &json!({})).await;
                assert_eq!(body.contains("inaccurate_aggregate"), warns, "{table} {clause}: {body}");
            }
        }
        for status in [explain(&sql).await, sql.execute("SHOW QUERIES;").await.remove(0)] {
            assert!(status["warnings"].to_string().contains("aggregates may be wrong"), "{status}");
        }
        sql.server.stop().await;
    });
}
