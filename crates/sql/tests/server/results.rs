//! Results at the limits of types, windows and scans.

use serde_json::json;

use crate::server::support::{Sql, eventually, with_node};

fn stream(name: &str, value_type: &str) -> String {
    format!(
        "CREATE STREAM {name} (k STRING KEY, v {value_type}) WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON', PARTITIONS=1);"
    )
}

async fn insert_at(sql: &Sql, stream: &str, seconds: i64) {
    sql.execute(&format!("INSERT INTO {stream} (ROWTIME, k, v) VALUES ({seconds}000, 'a', {seconds});")).await;
}

#[test]
fn a_record_from_the_future_closes_no_window() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(&stream("s", "INT")).await;
        sql.execute("CREATE TABLE f AS SELECT k, COUNT(*) AS n FROM s WINDOW TUMBLING (SIZE 10 SECONDS, GRACE PERIOD 0 SECONDS) GROUP BY k EMIT FINAL;").await;
        for seconds in [100, 110] {
            insert_at(&sql, "s", seconds).await;
        }
        cluster.records("F", 1).await;
        for seconds in [2_100_000_000, 111, 120] {
            insert_at(&sql, "s", seconds).await;
        }
        cluster.records("F", 2).await;
        sql.server.stop().await;
        let sql = cluster.sql(&[]).await;
        for seconds in [121, 122, 130] {
            insert_at(&sql, "s", seconds).await;
        }
        cluster.records("F", 3).await;
        let rows = sql.rows("SELECT WINDOWSTART, n FROM f EMIT CHANGES LIMIT 3;").await;
        assert_eq!(rows, [json!([100_000, 1]), json!([110_000, 2]), json!([120_000, 3])]);
        sql.server.stop().await;
    });
}

#[test]
fn a_closed_session_is_not_merged_again() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(&stream("s", "INT")).await;
        sql.execute(
            "CREATE TABLE f AS SELECT k, COUNT(*) AS n FROM s
            WINDOW SESSION (10 SECONDS, GRACE PERIOD 0 SECONDS) GROUP BY k EMIT FINAL;",
        )
        .await;
        for seconds in [100, 115, 108, 200] {
            insert_at(&sql, "s", seconds).await;
        }
        cluster.records("F", 2).await;
        let rows = sql.rows("SELECT WINDOWSTART, WINDOWEND, n FROM f EMIT CHANGES LIMIT 2;").await;
        assert_eq!(rows, [json!([100_000, 100_000, 1]), json!([108_000, 115_000, 2])]);
        sql.server.stop().await;
    });
}

#[test]
fn an_overflow_stops_the_query_without_a_wrong_sum() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let skip = "SET 'processing.exception.handler'='org.apache.kafka.streams.errors.LogAndContinueProcessingExceptionHandler';";
        for (name, value_type, value, window, set) in [
            ("A", "DECIMAL(3,1)", "60.5", "", ""),
            ("B", "INT", "2000000000", "WINDOW SESSION (1 HOUR)", ""),
            ("C", "BIGINT", "5000000000000000000", "", skip),
        ] {
            let select = format!("SELECT k, SUM(v) AS v FROM {name} {window} GROUP BY k");
            let insert = format!("INSERT INTO {name} VALUES ('a', {value});");
            sql.execute(&format!("{} {insert}", stream(name, value_type))).await;
            let created = sql.execute(&format!("{set} CREATE TABLE SUM_{name} AS {select};")).await;
            let explain = format!("EXPLAIN {};", created[0]["commandStatus"]["queryId"].as_str().unwrap());
            cluster.records(&format!("SUM_{name}"), 1).await;
            sql.execute(&format!("{insert} INSERT INTO {name} VALUES ('a', 1);")).await;
            eventually("the query fails", async || {
                let query = sql.execute(&explain).await[0]["queryDescription"].clone();
                query["state"] == "ERROR" && query["queryErrors"].to_string().contains("The sum overflows")
            })
            .await;
            let records = cluster.records(&format!("SUM_{name}"), 1).await;
            let values: Vec<_> = records.iter().map(|record| record.value.as_deref()).collect();
            assert_eq!(values, [Some(format!("{{\"V\":{value}}}").as_bytes())]);
            let pushed = sql.rows(&format!("{select} EMIT CHANGES LIMIT 3;")).await;
            assert!(pushed.last().unwrap().to_string().contains("The sum overflows"), "{pushed:?}");
        }
        let (_, pulled) = sql.query("SELECT * FROM SUM_A;").await;
        assert!(pulled.to_string().contains("query CTAS_SUM_A_"), "{pulled}");
        sql.server.stop().await;
    });
}

#[test]
fn a_late_row_of_a_left_join_is_emitted_after_a_restart() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(&format!("{} {}", stream("l", "INT"), stream("r", "INT"))).await;
        sql.execute("CREATE STREAM j AS SELECT l.k, l.v AS v FROM l LEFT JOIN r WITHIN 10 SECONDS GRACE PERIOD 0 SECONDS ON l.k = r.k;").await;
        insert_at(&sql, "l", 500).await;
        insert_at(&sql, "l", 50).await;
        sql.has("SELECT v FROM j;", &[json!([50])]).await;
        sql.server.stop().await;
        let sql = cluster.sql(&[]).await;
        insert_at(&sql, "l", 100).await;
        sql.has("SELECT v FROM j;", &[json!([50]), json!([100])]).await;
        sql.server.stop().await;
    });
}

#[test]
fn bytes_are_inserted_as_base64() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(&format!("{} INSERT INTO b VALUES ('a', 'dGVh');", stream("b", "BYTES"))).await;
        let rows = sql.rows("SELECT FROM_BYTES(v, 'utf8') FROM b WHERE ROWTIME > '2025-03-01T24';").await;
        assert_eq!(rows, [json!(["tea"])]);
        let error = sql.ksql("INSERT INTO b VALUES ('a', 'tea?');").await.unwrap_err();
        assert!(error.to_string().contains("Base64"), "{error}");
        sql.server.stop().await;
    });
}

#[test]
fn a_range_does_not_bypass_disabled_table_scans() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[("ksql.query.pull.table.scan.enabled", "false")]).await;
        sql.execute(&stream("s", "INT")).await;
        sql.execute(
            "CREATE TABLE texts AS SELECT k, COUNT(*) AS n FROM s GROUP BY k;
            CREATE TABLE numbers AS SELECT v, COUNT(*) AS n FROM s GROUP BY v;
            CREATE TABLE hourly AS SELECT k, COUNT(*) AS n FROM s WINDOW TUMBLING (SIZE 1 HOUR) GROUP BY k;
            INSERT INTO s VALUES ('b', 1);",
        )
        .await;
        sql.has("SELECT k FROM texts WHERE k > 'a' AND n = 1;", &[json!(["b"])]).await;
        for (from, allows_ranges) in [
            ("numbers WHERE v > 0", true),
            ("hourly WHERE k > 'a'", true),
            ("texts WHERE k > 'a' AND k < 'c'", true),
            ("texts WHERE k >= k", true),
            ("texts WHERE k > 'a'", false),
        ] {
            let properties = json!({ "ksql.query.pull.range.scan.enabled": allows_ranges });
            let body = json!({ "ksql": format!("SELECT * FROM {from};"), "streamsProperties": properties });
            let (status, answer) = sql.post("/query", &body, "application/json").await;
            assert!(status == 400 && answer.contains("would scan the whole table"), "{from}: {answer}");
        }
        sql.server.stop().await;
    });
}

#[test]
fn full_collections_are_reported_with_their_query_and_table() {
    with_node(async |cluster| {
        let sql =
            cluster.sql(&[("ksql.functions.collect_list.limit", "2"), ("ksql.functions.collect_set.limit", "2")]).await;
        sql.execute(&stream("s", "INT")).await;
        sql.execute(
            "CREATE TABLE t AS SELECT k, COUNT(*) AS n, COLLECT_LIST(v) AS l, COLLECT_SET(v) AS d FROM s GROUP BY k;",
        )
        .await;
        insert_at(&sql, "s", 1).await;
        for count in [2, 3] {
            insert_at(&sql, "s", count).await;
            sql.has("SELECT n, l FROM t;", &[json!([count, [1, 2]])]).await;
            let mut answers = sql.execute("SHOW QUERIES; DESCRIBE t EXTENDED;").await;
            answers.push(sql.stream("SELECT l FROM t;").await.remove(0));
            for answer in answers {
                let has = |warning| answer.to_string().contains(warning);
                assert_eq!(["COLLECT_LIST omitted", "COLLECT_SET omitted"].map(has), [count == 3; 2], "{answer}");
            }
        }
        sql.execute("CREATE TABLE derived AS SELECT k, n FROM t;").await;
        sql.has("SELECT n FROM derived;", &[json!([3])]).await;
        let mut answers = sql.execute("DESCRIBE derived EXTENDED;").await;
        answers.push(sql.stream("SELECT n FROM derived;").await.remove(0));
        assert!(answers.iter().all(|answer| answer.to_string().contains("COLLECT_LIST omitted")), "{answers:?}");
        sql.server.stop().await;
    });
}

#[test]
fn results_beyond_the_sizes_of_queues_and_caches_are_complete() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(&stream("s", "INT").replace("'s'", "'numbers'")).await;
        sql.execute("CREATE TABLE t AS SELECT k, MAX(v) AS v FROM s GROUP BY k;").await;
        let keys = Vec::from_iter((0..4_100).map(|number| number.to_string()));
        let records = Vec::from_iter(keys.iter().map(|key| (key.as_str(), format!("{{\"v\":{key}}}"))));
        cluster.produce("numbers", &records).await;
        let expected = Vec::from_iter(keys.iter().map(|key| json!([key])));
        assert_eq!(sql.rows("SELECT k FROM s;").await, expected);
        assert_eq!(sql.rows("SELECT REGEXP_EXTRACT(k, 'x' + k) FROM s WHERE v < 250;").await, expected[..250]);
        eventually("the table has all rows", async || {
            let rows = sql.query("SELECT v FROM t;").await.1.to_string();
            rows.matches("columns").count() == keys.len()
        })
        .await;
        let lookup = |count| format!("SELECT key FROM numbers WHERE key IN ('{}');", keys[..count].join("','"));
        let mut found = sql.rows(&lookup(1_000)).await;
        found.sort_by_key(|row| row[0].as_str().unwrap().parse::<u32>().unwrap());
        assert_eq!(found, expected[..1_000]);
        assert_eq!(sql.rows(&lookup(1_001)).await.len(), 1_001);
        sql.server.stop().await;
    });
}
