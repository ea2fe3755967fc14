//! Pull queries that read the records of a topic.

use ottla_client::{ProducerRecord, TopicPartition};
use serde_json::{Value as Json, json};

use crate::server::support::{Cluster, PATIENCE, Sql, eventually, with_node};

pub(super) const SKIP: &str = "ottla.sql.query.skip.unreadable.records";
const SALES: [&str; 5] = [
    r#"{"city":"Oslo","n":2147483647,"price":0.10,"day":"2026-12-01","buyer":{"size":1}}"#,
    r#"{"city":"Oslo","n":1,"price":0.2,"day":"2026-12-02"}"#,
    r#"{"n":1, "price":12345678901234567.89, "day":"2026-12-02"}"#,
    r#"{"city":"Rome","n":null}"#,
    "{broken",
];

/// Creates a topic with one partition.
pub(super) async fn topic(cluster: &Cluster, name: &str, values: &[impl AsRef<str>]) {
    cluster.create(name, 1).await;
    let producer = cluster.producer(&[("compression.type", "zstd")]).await;
    for value in values {
        drop(producer.send(ProducerRecord::new(name, value.as_ref().as_bytes())).await.unwrap());
    }
    producer.close(PATIENCE).await.unwrap();
}

pub(super) async fn response(sql: &Sql, query: &str, properties: &Json) -> String {
    let body = json!({ "sql": format!("SELECT {query};"), "properties": properties });
    sql.post("/query-stream?warnings=true&progress=true", &body, "application/vnd.ksqlapi.delimited.v1").await.1
}

/// Compares the text of the rows, which keeps decimals exact. Any other expected text is part of an error.
pub(super) async fn check(sql: &Sql, properties: Json, cases: &[(&str, &str)]) {
    let mut failures = Vec::new();
    for (query, expected) in cases {
        let body = response(sql, query, &properties).await;
        let rows: String = body.lines().filter(|line| line.starts_with('[')).collect();
        let is_complete = body.contains("{\"summary\":{");
        let is_right = if expected.starts_with('[') {
            is_complete && rows == *expected
        } else {
            !is_complete && body.contains(expected)
        };
        if !is_right {
            failures.push(format!("{query}\nexpected {expected}\n{body:.2000}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn topics_and_streams_give_the_answers_of_standard_sql() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(&cluster, "sales", &SALES).await;
        let refusal = sql.ksql("EXPLAIN SELECT DISTINCT a.n FROM a JOIN b ON a.n = b.n;").await.unwrap_err();
        assert!(refusal.to_string().contains("A does not exist"), "{refusal}");
        let cases = [
            ("COUNT(*), COUNT(n), COUNT(DISTINCT n), SUM(n) FROM sales", "[4,3,2,2147483649]"),
            ("SUM(price), MAX(day) FROM sales", r#"[12345678901234568.19,"2026-12-02"]"#),
            ("COUNT(*), SUM(n), AVG(n), MIN(city) FROM sales WHERE n < 0", "[0,null,null,null]"),
            ("city, COUNT(*) FROM sales GROUP BY 1 ORDER BY city DESC", r#"[null,1]["Rome",1]["Oslo",2]"#),
            ("n % 2 AS odd, COUNT(*) c FROM sales GROUP BY odd, day HAVING c > 1", "[1,2]"),
            ("s.city FROM sales s GROUP BY city ORDER BY SUM(s.n) NULLS FIRST LIMIT 1", r#"["Rome"]"#),
            ("DISTINCT n FROM sales ORDER BY 1 LIMIT 2", "[1][2147483647]"),
            ("COUNT(*) FROM sales WHERE NOT (city = 'Oslo')", "[1]"),
            ("COUNT(*) FROM sales WHERE city NOT IN ('Oslo', NULL) OR n NOT BETWEEN 0 AND 5", "[1]"),
            ("COUNT(*) FROM sales WHERE day > DATE '2026-12-01' AND ROWTIME > '2020-01-01 10:00'", "[2]"),
            ("SUM(CASE WHEN city LIKE 'O%' THEN price ELSE 1 END), MIN(COALESCE(price, 0)) FROM sales", "[2.30,0]"),
            ("COUNT_DISTINCT(n), COUNT(DISTINCT UNIX_TIMESTAMP()) FROM sales", "[2,1]"),
            ("-n AS `n` FROM sales ORDER BY n LIMIT 1", "[-2147483647]"),
            ("n FROM sales ORDER BY 'n'", "is a constant"),
            ("MAX(n * n * n) FROM sales", "overflows"),
            ("SUM(9223372036854775807) FROM sales WHERE n > 0", "[27670116110564327421]"),
            ("MAX(CAST(price AS INT)) FROM sales", "overflows INTEGER"),
            ("city, COUNT(*) FROM sales", "must appear in GROUP BY"),
            ("city FROM sales ORDER BY 2", "position 2"),
            ("MAX(town) FROM sales", "`TOWN` does not exist"),
            ("city FROM sales ORDER BY 1 EMIT CHANGES", "ORDER BY requires a pull query"),
        ];
        check(&sql, json!({ SKIP: true }), &cases).await;
        let unreadable =
            [("SUM(n) FROM sales", "records'='true'; skips such records (at partition 0, offset 4 of sales)")];
        check(&sql, json!({}), &unreadable).await;
        assert_eq!(cluster.admin().await.list_topics().await.unwrap().len(), 1, "a query creates no topic");
        let many_keys = format!("n FROM sales ORDER BY n{}", ", n".repeat(1_000));
        let of_topic = [
            ("AVG(price), ROUND(AVG(price), 1) FROM sales WHERE city = 'Oslo'", "[0.15000000000000000000,0.2]"),
            ("* FROM sales LIMIT 1", r#"["Oslo",2147483647,0.10,"2026-12-01",{"SIZE":1}]"#),
            ("`city`, buyer->`size` FROM sales LIMIT 1", r#"["Oslo",1]"#),
            ("value FROM sales WHERE ROWOFFSET = 4", r#"["{broken"]"#),
            (many_keys.as_str(), "at most 1000"),
        ];
        check(&sql, json!({ SKIP: true }), &of_topic).await;
        let explained = sql.execute("EXPLAIN SELECT DISTINCT * FROM sales ORDER BY 1;").await;
        assert_eq!(explained[0]["queryDescription"]["fields"], json!([]), "EXPLAIN reads no records");
        sql.execute("CREATE STREAM sales (city STRING, n INT, price DECIMAL(19, 2), day DATE) WITH (KAFKA_TOPIC='sales', VALUE_FORMAT='JSON');").await;
        check(&sql, json!({ SKIP: true }), &cases).await;
        check(&sql, json!({ SKIP: true }), &of_topic[..1]).await;
        check(&sql, json!({}), &unreadable).await;

        sql.execute("CREATE TABLE prices AS SELECT city, AVG(price) AS price FROM sales GROUP BY city;").await;
        sql.has("SELECT price FROM prices WHERE city = 'Oslo';", &[json!([0.15])]).await;
        check(&sql, json!({}), &[("price / 0 FROM prices WHERE city = 'Oslo'", "Division by zero")]).await;
        for query in ["COUNT(*) FROM sales", "* FROM sales", "* FROM prices"] {
            let warns = |body: String| body.contains("1 record was skipped") && body.contains("Invalid JSON");
            eventually(query, async || warns(response(&sql, query, &json!({ SKIP: true })).await)).await;
        }
        assert!(response(&sql, "COUNT(*) FROM prices", &json!({})).await.contains("GROUP BY expression 0 is null"));
        sql.server.stop().await;
    });
}

#[test]
fn what_the_sample_did_not_show_is_an_error() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let usual = r#"{"a":1,"b":1,"c":null,"e":1,"E":2,"key":"k"}"#;
        topic(&cluster, "shop.my-Events", &[usual, r#"{"a":1.5,"B":1,"c":7}"#, usual]).await;
        let cases = [
            ("SUM(a) FROM shop.my-Events", "1.5 does not fit the column `A` BIGINT"),
            ("SUM(b) FROM shop.my-Events", "has no column"),
            ("MAX(c) FROM shop.my-Events", "does not fit"),
            ("* FROM shop.my-Events", "has no column"),
            ("SUM(e) FROM `shop.my-Events`", "[2]"),
            ("SUM(E) FROM shop.my-Events", "[4]"),
            ("e, E FROM shop.my-Events", "ambiguous"),
            ("key FROM shop.my-Events WHERE key = 'k'", r#"["k"]["k"]"#),
        ];
        check(&sql, json!({ "ottla.sql.query.sample.records": 1 }), &cases).await;
        check(&sql, json!({ "ottla.sql.query.sample.records": -1 }), &[(cases[0].0, "[3.5]")]).await;
        sql.server.stop().await;
    });
}

#[test]
fn the_sample_includes_the_range_that_a_query_selects() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        cluster.create("t", 1).await;
        let producer = cluster.producer(&[]).await;
        let (usual, other) = (r#"{"a":1,"price":0.5}"#, r#"{"a":1.5,"b":7,"price":3}"#);
        let start_ms = ottla_env::time::wall_clock_ms() - 10 * 3_600_000;
        for (hour, value) in (0..).zip([usual, usual, usual, other, usual, usual, usual]) {
            let record = ProducerRecord {
                timestamp_ms: Some(start_ms + hour * 3_600_000),
                ..ProducerRecord::new("t", value.as_bytes())
            };
            drop(producer.send(record).await.unwrap());
        }
        producer.close(PATIENCE).await.unwrap();
        let cases = [
            ("SUM(a) FROM t", "does not fit"),
            ("a, b FROM t WHERE ROWOFFSET = 3", "[1.5,7]"),
            ("SUM(b) FROM t WHERE t.ROWOFFSET <= 3 AND ROWPARTITION = 0", "[7]"),
            ("SUM(b) FROM t WHERE ROWTIME > UNIX_TIMESTAMP() - 450 * 60000", "[7]"),
            (&format!("SUM(b) FROM t WHERE ROWTIME = {}", start_ms + 3 * 3_600_000), "[7]"),
            // The ends of the topic still count.
            ("COUNT(*) FROM t WHERE ROWOFFSET = 3 AND price / 2 > 1", "[1]"),
            ("COUNT(a) FROM t WHERE ROWOFFSET > 100", "[0]"),
        ];
        check(&sql, json!({ "ottla.sql.query.sample.records": 1 }), &cases).await;
        sql.server.stop().await;
    });
}

#[test]
fn memory_is_bounded_and_top_rows_need_little() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let padding = "x".repeat(1_500);
        topic(&cluster, "big", &Vec::from_iter((0..3_000).map(|n| format!(r#"{{"n":{n},"p":"{padding}"}}"#)))).await;
        let cases = [
            ("COUNT(*), SUM(n) FROM big", "[3000,4498500]"),
            ("n FROM big ORDER BY n DESC LIMIT 2", "[2999][2998]"),
            ("n FROM big ORDER BY n", "more memory for its sorted rows"),
            ("n FROM big GROUP BY n", "more memory for its groups"),
            ("COLLECT_LIST(p) FROM big", "more memory for its groups"),
            ("COUNT(DISTINCT n) FROM big", "more memory for its groups"),
        ];
        check(&sql, json!({ "ottla.sql.query.memory.max.bytes": 20_000, "ottla.sql.query.sample.records": 1 }), &cases)
            .await;
        check(&sql, json!({ "ottla.sql.query.memory.max.bytes": 1 << 30 }), &[(cases[0].0, "maximum for a session")])
            .await;

        let slow = [("SUM(ARRAY_LENGTH(GENERATE_SERIES(n, 900000))) FROM big", "The query was canceled")];
        let cancel = eventually("the scan is listed", async || {
            let id = sql.execute("SHOW QUERIES;").await[0]["queries"][0]["id"].clone();
            sql.post("/close-query", &json!({ "queryId": id }), "application/json").await.0 == 200
        });
        tokio::join!(check(&sql, json!({}), &slow), cancel);
        sql.server.stop().await;
    });
}

/// With less than 6 MiB, a query has no workers.
#[test]
fn workers_change_no_row_warning_or_error() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(
            "CREATE TABLE t (k STRING PRIMARY KEY, n INT, s STRING) WITH (KAFKA_TOPIC='large', VALUE_FORMAT='JSON', PARTITIONS=4);
             CREATE STREAM s (k STRING KEY, n INT, s STRING) WITH (KAFKA_TOPIC='large', VALUE_FORMAT='JSON');",
        )
        .await;
        let producer = cluster.producer(&[("compression.type", "zstd")]).await;
        for n in 0..24_000 {
            let (key, text) = (format!("k{}", n % 997), "x".repeat(if n % 2_000 == 7 { 900_000 } else { n % 9 }));
            let value = if n % 1_001 == 0 { "{broken".to_owned() } else { format!(r#"{{"n":{n},"s":"{text}"}}"#) };
            let record = ProducerRecord::new("large", value.as_bytes()).with_key(key.as_bytes());
            drop(
                producer.send(ProducerRecord { value: record.value.filter(|_| n % 53 != 0), ..record }).await.unwrap(),
            );
        }
        producer.close(PATIENCE).await.unwrap();
        for (query, expected) in [
            (
                "n % 7, COUNT(*), SUM(LEN(s)), LATEST_BY_OFFSET(n) FROM large WHERE n % 3 > 0 GROUP BY 1",
                "records_skipped",
            ),
            (
                "k, n, ROWOFFSET FROM s WHERE 100 / (n % 5000 - 4999) < -1",
                "by zero (at partition 0, offset 5176 of large)",
            ),
            ("SUM(n) FROM large WHERE 1 / (n - 23000) < 5", "by zero"),
            ("k, n FROM t WHERE n % 2 = 0 OR k = 'k1'", "records_skipped"),
        ] {
            let mut bodies = Vec::new();
            for bytes in [5 << 20, 128 << 20] {
                let body =
                    response(&sql, query, &json!({ "ottla.sql.query.memory.max.bytes": bytes, SKIP: true })).await;
                assert!(body.contains(expected), "{query}\n{body:.2000}");
                let is_result =
                    |line: &&str| line.starts_with('[') || line.contains("summary") || line.contains("by zero");
                // The position of a warning among the rows depends on timing.
                let varies = |line: &str| line.contains("queryId") || line.starts_with(r#"{"warnings""#);
                let lines = body.lines().filter(is_result).filter(|line| !varies(line));
                bodies.push(Vec::from_iter(lines.map(str::to_owned)));
            }
            assert!(!bodies[0].is_empty() && bodies[0] == bodies[1], "{query}\n{bodies:?}");
        }
        sql.server.stop().await;
    });
}

#[test]
fn a_condition_that_is_never_true_reads_no_record() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(&cluster, "numbers", &[r#"{"n":1}"#, r#"{"n":2}"#]).await;
        sql.execute("CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='numbers', VALUE_FORMAT='JSON');").await;
        for (query, rows, read) in [
            ("* FROM numbers WHERE 1 = 0", "", 0),
            ("* FROM s WHERE n > 0 AND (1 > 2 OR FALSE)", "", 0),
            ("DISTINCT n FROM s WHERE NULL", "", 0),
            ("COUNT(*), MAX(n) FROM s WHERE 0 = 1", "[0,null]", 0),
            ("COUNT(*) FROM (SELECT 2 / COUNT(*) AS x FROM s) WHERE 1 = 0", "[0]", 0),
            ("* FROM (SELECT a.n FROM s a FULL JOIN numbers b ON a.n = b.n) j WHERE 1 = 0", "", 0),
            ("COUNT(*) FROM s a WHERE 1 = 0 AND EXISTS (SELECT 1 FROM numbers b WHERE b.n = a.n)", "[0]", 0),
            ("n FROM s WHERE 1 = 0 UNION ALL SELECT n FROM numbers", "[1][2]", 2),
            (
                "a.n, b.n FROM s a LEFT JOIN (SELECT n FROM numbers WHERE 1 = 0) b ON a.n = b.n ORDER BY 1",
                "[1,null][2,null]",
                2,
            ),
            ("n FROM s WHERE 1 = 0 OR n = 2", "[2]", 2),
            ("n FROM s WHERE RANDOM() < 0", "", 2),
        ] {
            let body = response(&sql, query, &json!({})).await;
            assert_eq!(String::from_iter(body.lines().filter(|line| line.starts_with('['))), rows, "{query}\n{body}");
            assert!(body.contains(&format!("\"recordsRead\":{read},")), "{query}\n{body}");
        }
        assert!(response(&sql, "* FROM numbers WHERE 1 = 0", &json!({})).await.contains(r#""N""#));
        check(&sql, json!({}), &[("n FROM numbers WHERE 1 / 0 = 1", "by zero")]).await;
        sql.server.stop().await;
    });
}

#[test]
fn conditions_limit_what_is_read_and_tables_have_their_latest_rows() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute("CREATE TABLE t (k STRING PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='updates', VALUE_FORMAT='JSON', PARTITIONS=2);").await;
        let producer = cluster.producer(&[]).await;
        for (partition, key, n, time) in
            [(0, "a", 0, 10), (0, "b", 2, 50), (0, "b", 3, 20), (0, "a", 4, 60), (1, "c", 5, 5)]
        {
            let value = format!("{{\"n\":{n}}}");
            let record = ProducerRecord::new("updates", value.as_bytes()).with_key(key.as_bytes());
            producer.send(record.with_partition(partition).with_timestamp_ms(time)).await.unwrap().await.unwrap();
        }
        for (query, rows, read) in [
            ("n FROM updates WHERE ROWTIME >= 50", "[2][4]", 3),
            ("n FROM updates WHERE 30 > ROWTIME", "[0][3][5]", 5),
            ("n FROM updates WHERE ROWPARTITION = 1 OR ROWOFFSET IN (1, 2)", "[2][3][5]", 3),
            ("n FROM updates WHERE key = 'a' OR key = 'c'", "[0][4][5]", 3),
            ("n FROM t WHERE ROWTIME >= 50", "[4]", 3),
            ("n FROM t WHERE ROWOFFSET < 2", "[5]", 5),
            ("SUM(n) FROM t WHERE 10 / n > 0", "[12]", 5),
        ] {
            check(&sql, json!({}), &[(query, rows)]).await;
            let body = response(&sql, query, &json!({})).await;
            assert!(body.contains(&format!("\"recordsRead\":{read},")), "{query}\n{body}");
        }
        assert!(response(&sql, "SUM(n) FROM updates", &json!({})).await.contains("superseded"));
        let tombstone = ProducerRecord { value: None, ..ProducerRecord::new("updates", b"") };
        producer.send(tombstone.with_key(b"c").with_partition(1)).await.unwrap().await.unwrap();
        check(&sql, json!({}), &[("* FROM t ORDER BY k", r#"["a",4]["b",3]"#)]).await;
        assert!(!response(&sql, "COUNT(*) FROM t", &json!({})).await.contains("warnings"));
        let moved =
            ProducerRecord { value: None, ..ProducerRecord::new("updates", b"") }.with_key(b"a").with_partition(1);
        producer.send(moved).await.unwrap().await.unwrap();
        // The later tombstone deletes the row in the other partition.
        check(&sql, json!({}), &[("* FROM t", r#"["b",3]"#), ("COUNT(*) FROM t WHERE n = 4", "[0]")]).await;
        sql.server.stop().await;
    });
}

#[test]
fn only_committed_records_are_read() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(&cluster, "notes", &["first"]).await;
        let producer = cluster.producer(&[("transactional.id", "notes")]).await;
        producer.init_transactions().await.unwrap();
        for value in ["aborted", "committed", "open"] {
            producer.begin_transaction().unwrap();
            producer.send(ProducerRecord::new("notes", value.as_bytes())).await.unwrap().await.unwrap();
            match value {
                "aborted" => producer.abort_transaction().await.unwrap(),
                "committed" => producer.commit_transaction().await.unwrap(),
                _ => {}
            }
        }
        assert!(response(&sql, "* FROM notes WHERE key = 'a'", &json!({})).await.contains("open transaction"));
        let lines = sql.stream("SELECT * FROM notes;").await;
        assert_eq!(lines[1..], [json!(["first"]), json!(["committed"])]);
        assert!(lines[0]["warnings"].to_string().contains("open transaction"), "{}", lines[0]);
        sql.server.stop().await;
    });
}

#[test]
fn a_lookup_has_the_rows_of_a_scan() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        for (topic, records) in [
            ("t", &[("a", r#"{"n":1}"#), ("b", r#"{"n":2}"#), ("a", r#"{"n":3}"#), ("c", r#"{"n":4}"#)][..]),
            ("named", &[("a", r#"{"key":"b"}"#), ("c", r#"{"key":"b"}"#)]),
            ("ints", &[("\0\0\0\x07", "x")]),
        ] {
            cluster.create(topic, 1).await;
            cluster
                .produce(topic, &Vec::from_iter(records.iter().map(|(key, value)| (*key, (*value).to_owned()))))
                .await;
        }
        let cases = [
            ("n FROM t WHERE key IN ('a', 'b', 'a')", "[1][2][3]"),
            ("n FROM t WHERE key || '' IN ('a', 'b')", "[1][2][3]"),
            ("rowkey FROM named WHERE key = 'b'", r#"["a"]["c"]"#),
            ("key FROM named WHERE rowkey = 'a'", r#"["b"]"#),
            ("value FROM ints WHERE key IN ('7', '007')", "INT_FROM_BYTES"),
            ("value FROM ints WHERE INT_FROM_BYTES(key) = 7", r#"["x"]"#),
        ];
        check(&sql, json!({}), &cases).await;
        assert!(response(&sql, cases[0].0, &json!({})).await.contains(r#""recordsRead":3,"#));
        sql.server.stop().await;
    });
}

#[test]
fn irregular_data_is_reported() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        cluster.create("odd", 1).await;
        let values = [r#"{"n":1,"a":1,"ts":"2026-12-01T08:00:00.123456"}"#, r#"{"n":"x","A":2}"#];
        cluster.produce("odd", &values.map(|value| ("\0\0\0*", value.to_owned()))).await;
        sql.execute("CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='odd', VALUE_FORMAT='JSON');").await;
        topic(&cluster, "TWIN", &["upper"]).await;
        topic(&cluster, "twin", &["lower"]).await;
        topic(&cluster, "old", &["{}"]).await;
        cluster.admin().await.delete_records(&[(TopicPartition::new("old", 0), 1)].into()).await.unwrap();
        sql.execute(
            "CREATE SOURCE TABLE t (k STRING PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='old', VALUE_FORMAT='JSON');",
        )
        .await;
        for (query, expected, warning) in [
            ("n FROM old", "does not exist", "no values"),
            ("* FROM odd EMIT CHANGES", "does not exist", "PRINT"),
            ("größe FROM odd", "`GRÖSSE` does not exist", "The columns include"),
            ("* FROM twin", "upper", "`twin` in backticks"),
            ("COUNT(*) FROM t", "[0]", "retention"),
            ("MAX(ts) FROM odd", r#"["2026-12-01T08:00:00.123456"]"#, "summary"),
            ("n FROM odd WHERE key = '42'", "BYTES", "INT_FROM_BYTES"),
            ("COUNT(*) FROM odd WHERE INT_FROM_BYTES(key) = 42", "[2]", "summary"),
            ("SUM(a) FROM odd", "[1]", "but not `A`"),
            ("COUNT(n) FROM odd", "both numbers", "declare it as STRING"),
            ("SUM(n) FROM s", "skips such records", "offset 1 of odd"),
        ] {
            let body = response(&sql, query, &json!({})).await;
            assert!(body.contains(expected) && body.contains(warning), "{query}\n{body}");
        }
        sql.server.stop().await;
    });
}

#[test]
fn a_failed_scan_has_an_error_status_for_the_java_client() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(&cluster, "t", &[r#"{"n":1}"#, r#"{"n":0}"#]).await;
        for (query, expected) in
            [("SELECT 1 / n FROM t;", 500), ("SELECT SUM(1 / n) FROM t;", 500), ("SELECT n FROM t;", 200)]
        {
            let (status, body) =
                sql.post("/query-stream", &json!({ "sql": query }), "application/vnd.ksql.v1+json").await;
            assert_eq!((status, body.contains("by zero")), (expected, expected == 500), "{query}\n{body}");
        }
        sql.server.stop().await;
    });
}

#[test]
fn sums_are_exact_beyond_64_bits_and_zeros_are_one_group() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let large = r#"{"d":90000000000000000.01,"n":9000000000000000000,"z":0e0}"#;
        let negative = r#"{"d":-0.03,"n":-3000000000000000000,"z":-0e0}"#;
        topic(&cluster, "t", &[large, large, "{}", negative, large]).await;
        let cases = [
            ("SUM(d), SUM(-d) FROM t", "[270000000000000000.00,-270000000000000000.00]"),
            ("AVG(d) FROM t", "[67500000000000000.00]"),
            ("AVG(n), AVG(-n) FROM t", "[6000000000000000000,-6000000000000000000]"),
            ("SUM(n) FROM t", "[24000000000000000000]"),
            ("COUNT(*) FROM t GROUP BY z ORDER BY 1", "[1][4]"),
        ];
        check(&sql, json!({}), &cases).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_scan_omits_the_windows_that_the_store_has_expired() {
    with_node(async |cluster| {
        let row = |key: &str, time: i64| json!({ "k": key, "t": time }).to_string();
        let mut rows = Vec::from_iter((0..2_000).map(|key| row(&key.to_string(), 0)));
        rows.extend([row("a", 480_000), row("b", 540_000), row("c", 600_000)]);
        topic(&cluster, "events", &rows).await;
        let sql = cluster.sql(&[]).await;
        sql.execute(
            "CREATE STREAM e (k STRING, t BIGINT) WITH (KAFKA_TOPIC='events', VALUE_FORMAT='JSON', TIMESTAMP='t');",
        )
        .await;
        for (table, window) in [("buckets", "TUMBLING (SIZE 1 MINUTE"), ("visits", "SESSION (1 MINUTE")] {
            sql.execute(&format!(
                "CREATE TABLE {table} WITH (RETENTION_MS=9000000000000) AS SELECT k, COUNT(*) n FROM e
                 WINDOW {window}, RETENTION 2 MINUTES, GRACE PERIOD 0 SECONDS) GROUP BY k;"
            ))
            .await;
            for order in ["", "ORDER BY k"] {
                sql.has(&format!("SELECT k FROM {table} {order};"), &[json!(["b"]), json!(["c"])]).await;
            }
            // The expired windows would exceed this limit.
            let limit = json!({ "ottla.sql.query.memory.max.bytes": 100_000 });
            check(&sql, limit, &[(&format!("COUNT(*) FROM {table}"), "[2]")]).await;
        }
        let cases = [(1, "", false), (1, "HAVING COUNT(*) > 1", true), (1, "EMIT FINAL", true), (2, "", true)];
        for (index, (partitions, clause, warns)) in cases.into_iter().enumerate() {
            sql.execute(&format!(
                "CREATE TABLE t{index} WITH (PARTITIONS={partitions}) AS SELECT k, COUNT(*) n FROM e
                 WINDOW TUMBLING (SIZE 1 MINUTE) WHERE t > 0 GROUP BY k {clause};"
            ))
            .await;
            let body = response(&sql, &format!("COUNT(*) FROM t{index}"), &json!({})).await;
            assert_eq!(body.contains("may include expired windows"), warns, "{body}");
        }
        sql.server.stop().await;
    });
}
