//! The syntax and functions of PostgreSQL and DuckDB. `cargo xtask compat duckdb` compares many more values.

use serde_json::json;

use crate::server::scans::{check, response, topic};
use crate::server::support::with_node;

const ROWS: [&str; 4] = [
    r#"{"size":7,"days":2,"x":-2.5,"d":"2025-12-30","at":"2025-12-30T13:04:05.678","城市":"Zürich","Débit":"38"}"#,
    r#"{"size":1,"days":3,"x":1.0,"d":"2024-01-31","at":"2024-02-02T01:00:00","城市":"a,b","Débit":"XL"}"#,
    r#"{"size":4,"days":3,"x":2.0,"d":"2024-01-01"}"#,
    r#"{"size":10}"#,
];
const STREAM: &str = "CREATE STREAM s (size BIGINT, days BIGINT, x DOUBLE, d DATE, at TIMESTAMP, 城市 TEXT, débit TEXT) \
                      WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');";

/// Expressions and their values for the first row.
const SCALARS: [(&str, &str); 19] = [
    ("EXTRACT(YEAR FROM d), DATE_PART('isoyear', d), WEEK(at), HOUR(at::TIME), DAYOFWEEK(d)", "2025,2026,1,13,2"),
    ("DATE_TRUNC('quarter', d), DATE_TRUNC('week', at)", r#""2025-10-01","2025-12-29T00:00:00.000""#),
    ("d + INTERVAL '2' MONTH, d + days, d - DATE '2025-01-01'", r#""2026-02-28T00:00:00.000","2026-01-01",363"#),
    ("at - INTERVAL '1 day 01:30', INTERVAL (days) HOUR + d", r#""2025-12-29T11:34:05.678","2025-12-30T02:00:00.000""#),
    ("EXTRACT(EPOCH FROM at - d), at - d > '13.1 hours'::INTERVAL, EXTRACT(HOUR FROM d - at)", "47045.678,false,-13"),
    ("DATE_DIFF('year', d, d + 2), LAST_DAY(d), MAKE_DATE(2024, 2, 29)", r#"1,"2025-12-31","2024-02-29""#),
    ("TO_CHAR(at, 'YYYY-MM \"Q\"Q Dy FMHH12:MI am MONTH|')", r#""2025-12 Q4 Tue 1:04 pm DECEMBER |""#),
    ("STRFTIME(at, '%-d %b %y %S.%g'), DAYNAME(d)", r#""30 Dec 25 05.678","Tuesday""#),
    (
        "TO_DATE('3/2021', 'MM/YYYY'), STRPTIME('2021 01:00+0100', '%Y %H:%M%z')",
        r#""2021-03-01","2021-01-01T00:00:00.000""#,
    ),
    (
        "ROWTIME BETWEEN NOW() - INTERVAL 1 DAY AND CURRENT_TIMESTAMP, ROWTIME::DATE <= CURRENT_DATE, YEAR(ROWTIME) > 2000",
        "true,true,true",
    ),
    ("LOWER(城市), LENGTH(城市), STRLEN(城市), 城市 ILIKE 'zÜ%', 城市 NOT ILIKE '%H'", r#""zürich",6,7,true,false"#),
    ("LEFT(城市, days), RIGHT(城市, -4), SUBSTR(城市, 0, 2), SUBSTRING(城市 FROM 2 FOR 1)", r#""Zü","ch","Z","ü""#),
    (
        "POSITION('r' IN 城市), TRIM(LEADING 'hZ' FROM 城市), SPLIT_PART(城市, 'r', -1), TRANSLATE(城市, 'üZ', 'u')",
        r#"3,"ürich","ich","urich""#,
    ),
    ("CONCAT(débit, size), size || 'x', REPEAT('ab', 2), REVERSE(débit)", r#""387","7x","abab","83""#),
    (
        r"REGEXP_REPLACE('aAa', '(a)', '\1$', ''), REGEXP_REPLACE('aA', 'a', 'b', 'gi'), REGEXP_LIKE(城市, 'ri')",
        r#""a$Aa","bb",true"#,
    ),
    ("TRY_CAST(débit AS INT), TRY_CAST(城市 AS INT), size::FLOAT / days, x::NUMERIC(3, 2)", "38,null,3.5,-2.50"),
    (
        "城市 ~ 'ri', 城市 ~ '^z', 城市 ~* '^zÜ', 城市 !~ 'ri', 城市 !~* 'X', 城市 !~ NULL",
        "true,false,true,false,true,null",
    ),
    ("HOUR('13:05:00'), MINUTE('9:30'), SECOND('2025-12-30 13:04:05'), EXTRACT(HOUR FROM '1:05 PM')", "13,30,5,13"),
    ("ROUND(size, -1), MOD(size, 4), LOG10(100), (size > 1) IS NOT TRUE", "10,3,2.0,false"),
];

/// The parts of these values that have another type or value in a pull query.
const OF_POSTGRESQL: &[(&str, &str)] = &[
    ("2025,2026,1,13,2", "2025,2026.0,1,13,2"),
    ("2025-10-01", "2025-10-01T00:00:00.000"),
    ("47045.678", "47045.678000"),
];

#[test]
fn scalars_work_in_scans_and_persistent_queries() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(&cluster, "t", &ROWS).await;
        let pulled = SCALARS.map(|(expressions, values)| {
            let replaced = |values: String, (own, other): &(&str, &str)| values.replace(own, other);
            (format!("{expressions} FROM t LIMIT 1"), OF_POSTGRESQL.iter().fold(format!("[{values}]"), replaced))
        });
        check(&sql, json!({}), &pulled.each_ref().map(|(query, row)| (query.as_str(), row.as_str()))).await;
        let (all, values) = (SCALARS.map(|case| case.0).join(", "), SCALARS.map(|case| case.1).join(","));
        sql.execute(&format!("{STREAM} CREATE STREAM copy AS SELECT {all} FROM s;")).await;
        sql.execute("CREATE TABLE years AS SELECT YEAR(d) y, VAR_POP(size) FROM s GROUP BY YEAR(d);").await;
        let cases = [("* FROM copy LIMIT 1", &*format!("[{values}]")), ("* FROM years WHERE y = 2024", "[2024,2.25]")];
        check(&sql, json!({ "ottla.sql.query.lag.wait.ms": 60_000 }), &cases).await;
        for (query, cause) in [
            ("days, MEDIAN(x) FROM s GROUP BY days", "requires a pull query"),
            ("days, SUM(x) FILTER (WHERE x > 0) FROM s GROUP BY days", "FILTER requires a pull query"),
            ("* FROM (SELECT * FROM years)", "A subquery requires a pull query"),
            ("y, DATE_TRUNC('mnth', NOW()) FROM years", "not a supported date part"),
        ] {
            let error = sql.ksql(&format!("CREATE TABLE no AS SELECT {query};")).await.unwrap_err();
            assert!(error.to_string().contains(cause), "{error}");
        }
        sql.server.stop().await;
    });
}

#[test]
fn pull_queries_have_subqueries_offsets_filters_and_percentiles() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(&cluster, "t", &ROWS).await;
        let nested = |depth: usize| format!("COUNT(*) FROM {}t{}", "(SELECT * FROM ".repeat(depth), ")".repeat(depth));
        let chained =
            |count: usize| Vec::from_iter((0..count).map(|n| format!("c{} AS (SELECT * FROM c{n})", n + 1))).join(", ");
        let many = chained(33);
        // No mix of nested constructs overflows the stack.
        for (open, close) in [
            ("ABS(", ")"),
            ("MOD(", ", 2)"),
            ("TRY_CAST(", " AS INT)"),
            ("CAST(", " AS INT)"),
            ("EPOCH(INTERVAL (", ") DAY)"),
            ("SUM(1) FILTER (", ")"),
        ] {
            for (queries, depth) in [(0, 48), (0, 97), (0, 3_000), (10, 47), (10, 3_000)] {
                let inner = format!("{}0{} FROM t", open.repeat(depth), close.repeat(depth));
                let query = format!("{}{inner}{}", "* FROM (SELECT ".repeat(queries), ")".repeat(queries));
                let body = response(&sql, &query, &json!({})).await;
                assert!(["recordsRead", "too deeply", "not allowed in"].iter().any(|end| body.contains(end)), "{body}");
            }
        }
        let cases = [
            ("size FROM t OFFSET 3", "[10]"),
            ("DISTINCT days FROM t ORDER BY ALL DESC LIMIT 1 OFFSET 1", "[3]"),
            ("size FROM t ORDER BY 1 OFFSET 1 ROW FETCH NEXT 2 ROWS ONLY", "[4][7]"),
            (
                "days > 2, COUNT(*) FILTER (WHERE size > 3), SUM(size) FILTER (x > 9) FROM t GROUP BY ALL",
                "[false,1,null][true,1,null][null,1,null]",
            ),
            (
                "MEDIAN(size), MEDIAN(DISTINCT days), QUANTILE_CONT(x, 0.75), MEDIAN(d), VARIANCE(size) FROM t",
                r#"[5.5,2.5,1.5,"2024-01-31T00:00:00.000",15.0000000000000000]"#,
            ),
            (
                "PERCENTILE_DISC(0.5) WITHIN GROUP (ORDER BY size DESC), QUANTILE_DISC(size, 0.5), STRING_AGG(days, '|') FROM t",
                r#"[7,4,"2|3|3"]"#,
            ),
            ("MEDIAN(x), STDDEV(size), STDDEV_POP(size) FROM t WHERE size = '10'", "[null,null,0]"),
            ("ROUND(x), ROUND(x, 0), ROUND(x::DOUBLE), LPAD('', days, '*') FROM t LIMIT 1", r#"[-3,-3,-2.0,"**"]"#),
            ("MAX(q.n) FROM (SELECT days, COUNT(*) n FROM t GROUP BY days) q WHERE days IS NOT NULL", "[2]"),
            ("SUM(size) FROM (SELECT size FROM t LIMIT 2)", "[8]"),
            ("COUNT(*) FROM (SELECT * FROM (SELECT size FROM t ORDER BY size) LIMIT 0)", "[0]"),
            ("* FROM (SELECT ROWOFFSET, size FROM t ORDER BY size) LIMIT 1", "[1,1]"),
            ("* FROM (WITH t AS (SELECT size + 1 size FROM t), u AS (SELECT MIN(size) FROM t) SELECT * FROM u)", "[2]"),
            ("size ilike, size offset, days current_date FROM t filter GROUP BY 1, current_date LIMIT 1", "[7,7,2]"),
            (&nested(16), "[4]"),
            (&nested(3_000), "nested too deeply"),
            (&format!("* FROM (WITH c0 AS (SELECT * FROM t), {} SELECT * FROM c32)", chained(32)), "nested 32 deep"),
            (
                "'İzmir' ILIKE '_zmir', 'ΟΔΟΣΑ' ILIKE 'ΟΔΟΣ%', COUNT(*) FROM t WHERE size < 0 GROUP BY ALL",
                "[true,true,0]",
            ),
            ("size FROM t ORDER BY CASE size WHEN 4 THEN INTERVAL 1 MONTH ELSE INTERVAL 90 DAY END LIMIT 1", "[4]"),
            ("d + 1 months FROM t", "write an interval"),
            (&format!("COUNT(*) FROM (WITH c0 AS (SELECT * FROM t), {many} SELECT * FROM c1)"), "[4]"),
            ("ROWTIME FROM (SELECT size FROM t)", "does not exist"),
            ("RANK() OVER (ORDER BY days) FROM t ORDER BY 1", "[1][2][2][4]"),
            ("COUNT(*) FROM (SELECT * FROM t) a JOIN t b ON a.x = b.x", "[3]"),
            ("COUNT(*) FROM t a, t b", "[16]"),
            ("size FROM t WHERE x IN (SELECT x FROM t) ORDER BY 1", "[1][4][7]"),
            ("DISTINCT ON (days) size FROM t ORDER BY days, size", "[7][1][10]"),
            ("COUNT(*) FROM t GROUP BY ROLLUP(days) ORDER BY 1", "[1][1][2][4]"),
            ("HOUR(débit) FROM t", "neither a time of day nor"),
            ("SUM(débit) FROM t", "TRY_CAST"),
            ("LENGHT(débit) FROM t", "Did you mean LENGTH?"),
            ("ARRAY_AGG(days ORDER BY size DESC) FROM t", "[[null,2,3,3]]"),
            ("MEDIAN(débit) FROM t", "cannot interpolate STRING"),
            ("QUANTILE_CONT(x, 2) FROM t", "from 0 to 1"),
            ("AVG(at - d) FROM t", "EPOCH"),
            ("d + INTERVAL '1000000000 years' FROM t", "Cannot read"),
            ("REPEAT('x', 9000000000) FROM t", "bytes"),
            (&format!("TO_CHAR(d, '{}') FROM t", "-".repeat(1_001)), "limited to 1000"),
        ];
        check(&sql, json!({}), &cases).await;
        let rows = "FROM t, LATERAL GENERATE_SERIES(size, size + 9800) n";
        let cases = [(&*format!("COUNT(*) {rows}"), "[39204]"), (&format!("MEDIAN(n) {rows}"), "ALTER SYSTEM")];
        check(&sql, json!({ "ottla.sql.query.memory.max.bytes": 100_000 }), &cases).await;
        let body = response(&sql, "days, avg( x ) FROM t GROUP BY 1", &json!({})).await;
        assert!(body.contains(r#""columnLabels":["DAYS","avg( x )"]"#) && body.contains("KSQL_COL_0"), "{body}");
        sql.server.stop().await;
    });
}

#[test]
fn a_likely_mistake_keeps_its_meaning_and_gets_the_right_spelling() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(&cluster, "t", &ROWS).await;
        sql.execute(STREAM).await;
        let cases = [
            ("FORMAT_DATE(d, 'YYYY-MM')", r#"["2026-12"]"#, "mean 'yyyy-MM'", "FORMAT_DATE(d, 'YYYY-ww')"),
            ("FORMAT_TIMESTAMP(at, 'hh:MM')", r#"["01:12"]"#, "mean 'HH:mm'", "FORMAT_TIMESTAMP(at, 'h:mm a ''Y''')"),
            (r"REGEXP_REPLACE('ab', '(a)b', '\1')", r#"["1"]"#, "Write $1", r"REGEXP_REPLACE('a', '(a)', '\1', 'g')"),
            ("d = '2025-12'", "[false]", "DATE_TRUNC('month'", "débit = '2025-12'"),
            ("d BETWEEN '2024' AND '2025'", "[false]", "DATE_TRUNC('year'", "d >= '2025-12-01'"),
        ];
        for (wrong, value, hint, right) in cases {
            for source in ["t", "s", "s EMIT CHANGES", "(SELECT * FROM t)"] {
                // Standard SQL refuses the other mistakes.
                if !wrong.starts_with("FORMAT") && !source.contains("EMIT") {
                    let cause = if wrong.starts_with('d') { "not a valid DATE" } else { "Add 'g' for all matches" };
                    check(&sql, json!({}), &[(&format!("{wrong} FROM {source}"), cause)]).await;
                    continue;
                }
                let earliest = json!({ "auto.offset.reset": "earliest" });
                let body = response(&sql, &format!("{wrong} FROM {source} LIMIT 1"), &earliest).await;
                assert!(body.contains(value) && body.matches(hint).count() == 1, "{source}: {body}");
            }
            let body = response(&sql, &format!("{right} FROM t"), &json!({})).await;
            assert!(body.contains("recordsRead") && !body.contains("warnings"), "{body}");
        }
        let created =
            sql.execute(&format!("CREATE STREAM c AS SELECT {} FROM s;", cases.map(|case| case.0).join(", "))).await;
        // One more says that the comparisons of d are false for a null.
        assert_eq!(created[0]["warnings"].as_array().unwrap().len(), cases.len() + 1, "{created:?}");
        let created = sql.execute("CREATE STREAM r AS SELECT ROUND(LEN('abc') / 2) FROM s;").await;
        assert!(created[0]["warnings"].to_string().contains("a::DOUBLE / b"), "{created:?}");
        sql.server.stop().await;
    });
}

#[test]
fn a_numeric_sum_is_exact_with_mixed_scales_and_beyond_128_bits() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let sum = |values: &str| format!("SUM(x::NUMERIC)::TEXT FROM UNNEST(ARRAY[{values}]) AS t(x)");
        let large = "9".repeat(38);
        let cases = [
            (sum("'1.5', NULL, '-0.250', '2'"), "3.250".to_owned()),
            (sum(&format!("'0.5', '{large}', '{large}', '1.50'")), format!("2{}.00", "0".repeat(38))),
        ];
        for (query, expected) in cases {
            check(&sql, json!({}), &[(&query, &format!(r#"["{expected}"]"#))]).await;
        }
        sql.server.stop().await;
    });
}
