//! A query warns if, and only if, its values make the order of text misleading.

use serde_json::json;

use crate::server::scans::{response, topic};
use crate::server::support::{Sql, with_node};

/// Each case has a query, a row of its result, and a part of its only warning, which is empty if it has none.
async fn check(sql: &Sql, cases: &[(&str, &str, &str)]) {
    let mut failures = Vec::new();
    for (query, row, warning) in cases {
        let body = response(sql, query, &json!({ "ottla.sql.query.lag.wait.ms": 60_000 })).await;
        let warnings = body.matches("compared_as_text").count();
        let has_row = body.lines().any(|line| line == *row);
        if !has_row || !body.contains(warning) || warnings != usize::from(!warning.is_empty()) {
            failures.push(format!("{query}\nexpected {row} {warning}\n{body:.2000}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn lookups_and_push_queries_check_their_values_but_persistent_queries_do_not() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        cluster.create("t", 1).await;
        cluster.produce("t", &[("k", r#"{"a":7,"v":"9"}"#.to_owned())]).await;
        sql.execute(
            "CREATE STREAM s (a INT, v STRING) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');
             CREATE TABLE halves AS SELECT v, SUM(a / 2) half FROM s GROUP BY v;",
        )
        .await;
        sql.has("SELECT half FROM halves;", &[json!([3])]).await;
        let cases = [
            ("v < '100' FROM s", "[false]", "not as numbers"),
            ("v < '100' FROM s EMIT CHANGES LIMIT 1", "[false]", "not as numbers"),
            ("v < '100' FROM halves WHERE v = '9'", "[false]", "not as numbers"),
            ("half FROM halves WHERE v = '9'", "[3]", ""),
            ("v < '100' FROM t WHERE key = 'k'", "[false]", "not as numbers"),
        ];
        check(&sql, &cases).await;
        sql.server.stop().await;
    });
}

#[test]
fn text_warns_if_its_order_is_not_that_of_its_content() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let rows = [
            r#"{"n":"9","clock":"9:30","padded":"09:30:00","d":"2026年9月5日","g":1}"#,
            r#"{"n":"100","clock":"13:05","padded":"13:05:00","d":"2026年10月15日","g":2}"#,
            r#"{"n":"unknown"}"#,
        ];
        topic(&cluster, "t", &rows).await;
        let cases = [
            ("COUNT(*) FROM t WHERE clock < '12:00'", "[0]", "'9:30' and '12:00' were compared as text, not as times"),
            ("COUNT(*) FROM t WHERE clock BETWEEN '08:00' AND '12:00'", "[0]", "PARSE_TIME(x, 'H:mm[:ss]')"),
            ("MAX(d) FROM t", r#"["2026年9月5日"]"#, "TO_DATE(x, 'YYYY年MM月DD日')"),
            ("MAX(n) FROM t WHERE n <> 'unknown'", r#"["9"]"#, "TRY_CAST(x AS DOUBLE)"),
            ("MIN(n) FROM t", r#"["100"]"#, "not as numbers"),
            ("g FROM t ORDER BY n", "[2]", "not as numbers"),
            ("UNNEST(ARRAY['1', '2', '10']) AS n ORDER BY n LIMIT 2", r#"["10"]"#, "not as numbers"),
            ("UNNEST(ARRAY['2', '3', '10']) AS n ORDER BY n DESC LIMIT 1", r#"["3"]"#, "not as numbers"),
            ("COUNT(*) FROM t WHERE padded <= '13:05'", "[1]", "x::TIME"),
            ("COUNT(*) FROM t WHERE padded = '13:05'", "[0]", "x::TIME"),
            ("COUNT(*) FROM t WHERE padded IN ('9:30', 'x')", "[0]", "'09:30:00' and '9:30'"),
            ("COUNT(*) FROM t WHERE padded NOT IN ('13:05')", "[2]", "x::TIME"),
            ("COUNT(*) FROM t WHERE '13:05' IN (padded)", "[0]", "x::TIME"),
            ("CASE padded WHEN '9:30' THEN 1 ELSE 0 END FROM t", "[0]", "not as times"),
            ("COUNT(*) FROM t WHERE padded IN ('9:30', '09:30:00', '12:00')", "[1]", ""),
            ("'5%' < '10%'", "[false]", "REGEXP_REPLACE(x, '[,%]', '')"),
            ("'900' < '1,200'", "[false]", "REGEXP_REPLACE(x, '[,%]', '')"),
            ("UNNEST(ARRAY['9', '100', '12b']) AS n ORDER BY n", r#"["9"]"#, "'9' and '100'"),
            ("UNNEST(ARRAY['100', '12b', 'a', 'b', '9']) AS n ORDER BY n LIMIT 2", r#"["12b"]"#, "'100' and '9'"),
            ("1 AS k, UNNEST(ARRAY['9', '100', '12:30']) AS n ORDER BY k, n", r#"[1,"9"]"#, "'9' and '100'"),
            ("GREATEST('9', '12b', '100')", r#"["9"]"#, "not as numbers"),
            ("LEAST('9', '100')", r#"["100"]"#, "not as numbers"),
            ("ARRAY_MAX(ARRAY['9', '100'])", r#"["9"]"#, "not as numbers"),
            ("ARRAY_MIN(ARRAY['9', '100'])", r#"["100"]"#, "not as numbers"),
            ("ARRAY_SORT(ARRAY['9', '100'], 'DESC')", r#"[["9","100"]]"#, "not as numbers"),
            ("GREATEST('2', '1', 'a'), ARRAY_MAX(ARRAY[9, 100])", r#"["a",100]"#, ""),
            ("COUNT(*) FROM t WHERE padded::TIME = '13:05'", "[1]", ""),
            ("HOUR(padded) FROM t WHERE padded < '12:00' ORDER BY padded", "[9]", ""),
            ("COUNT(*) FROM t WHERE PARSE_TIME(clock, 'H:mm[:ss]') < '12:00'", "[1]", ""),
            ("MAX(TRY_CAST(n AS DOUBLE)), MAX(padded) FROM t", r#"[100.0,"13:05:00"]"#, ""),
            // The strings decide no comparison.
            ("g, MAX(n) FROM t GROUP BY g ORDER BY g, 2", r#"[1,"9"]"#, ""),
            ("COUNT(*) FROM t WHERE n = '09'", "[0]", ""),
        ];
        check(&sql, &cases).await;
        sql.server.stop().await;
    });
}

#[test]
fn dates_with_month_names_warn_in_scans_joins_and_views() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(&cluster, "t", &[r#"{"g":1,"d":"Jun 12 1998"}"#, r#"{"g":2,"d":"Apr 01 2005"}"#]).await;
        let (remedy, earlier, later) = ("TO_DATE(x, 'Mon DD YYYY')", r#"["Jun 12 1998"]"#, r#"["Apr 01 2005"]"#);
        let cases = [
            ("COUNT(*) FROM t WHERE d >= '2000-01-01'", "[2]", remedy),
            ("COUNT(*) FROM t WHERE d BETWEEN '1990' AND '2000'", "[0]", remedy),
            ("COUNT(*) FROM t WHERE d = '1998-06-12'", "[0]", remedy),
            ("COUNT(*) FROM t WHERE d IN ('x', '1998-06-12')", "[0]", remedy),
            ("MAX(d) FROM t", earlier, remedy),
            ("d FROM t ORDER BY d LIMIT 1", later, remedy),
            ("COUNT(*) FROM t WHERE d = 'Jun 12 1998'", "[1]", ""),
            ("COUNT(*) FROM t WHERE TO_DATE(d, 'Mon DD YYYY') >= '2000-01-01'", "[1]", ""),
            ("COUNT(*) FROM t JOIN t u USING (g) WHERE t.d >= '2000-01-01'", "[2]", remedy),
            ("t.d FROM t JOIN t u ON t.d < u.d", later, remedy),
            ("MAX(t.d) FROM t JOIN t u USING (g)", earlier, remedy),
            ("t.d FROM t JOIN t u USING (g) ORDER BY t.d LIMIT 1", later, remedy),
            ("d FROM t QUALIFY RANK() OVER (ORDER BY d) = 1", later, remedy),
            // The dates decide no comparison.
            ("t.d FROM t JOIN t u USING (g) ORDER BY g, t.d LIMIT 1", earlier, ""),
            ("d FROM t QUALIFY RANK() OVER (PARTITION BY g ORDER BY d) = 1", earlier, ""),
        ];
        check(&sql, &cases).await;
        for (name, query, row, warning) in [
            ("filtered", "COUNT(*) n FROM t WHERE d >= '2000-01-01'", "[2]", remedy),
            ("latest", "MAX(d) d FROM t", earlier, remedy),
            ("first", "d FROM t ORDER BY d LIMIT 1", later, remedy),
            ("converted", "MAX(TO_DATE(d, 'Mon DD YYYY')) d FROM t", r#"["2005-04-01"]"#, ""),
        ] {
            sql.execute(&format!("CREATE MATERIALIZED VIEW {name} AS SELECT {query};")).await;
            sql.has(&format!("SELECT * FROM {name};"), &[serde_json::from_str(row).unwrap()]).await;
            check(&sql, &[(&format!("* FROM {name}"), row, warning)]).await;
        }
        sql.server.stop().await;
    });
}
