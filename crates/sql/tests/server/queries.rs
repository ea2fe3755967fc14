//! Streams, tables and the queries over them.

use ottla_client::admin::ConfigResource;
use ottla_http::Method;
use ottla_sql::server::start;
use serde_json::json;

use crate::server::support::{Cluster, Node, Rest, Sql, with_node, with_runtime};

const ORDERS: &str = "CREATE STREAM orders (id INT KEY, item STRING, pieces INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=1);
    INSERT INTO orders VALUES (1, 'tea', 2);
    INSERT INTO orders (id, item, pieces) VALUES (2, 'pot', 1);
    INSERT INTO orders VALUES (3, 'tea', 5);";

#[test]
fn rows_go_from_a_statement_to_a_table() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let answers = sql.execute(ORDERS).await;
        assert_eq!(answers[0]["commandStatus"]["message"], "Stream created");
        sql.execute("CREATE TABLE stock AS SELECT item, SUM(pieces) AS pieces FROM orders GROUP BY item;").await;
        sql.has("SELECT * FROM stock WHERE item = 'tea';", &[json!(["tea", 7])]).await;
        let (_, metrics) = sql.client.send(Method::GET, "/metrics", "", "text/plain").await;
        for sample in [
            "ottla_sql_queries{state=\"RUNNING\"} 1\n",
            "ottla_sql_state_bytes{place=\"memory\"} ",
            "ottla_sql_query_state{query=\"CTAS_STOCK_",
            "ottla_sql_query_processed_rows_total{query=\"CTAS_STOCK_",
            "ottla_sql_query_failed_threads_total{query=\"CTAS_STOCK_",
        ] {
            assert!(metrics.contains(sample), "{sample}\n{metrics}");
        }
        let lines = sql.stream("SELECT id, item FROM orders EMIT CHANGES LIMIT 2;").await;
        assert_eq!(lines[0]["columnNames"], json!(["ID", "ITEM"]));
        assert_eq!(lines[1..], [json!([1, "tea"]), json!([2, "pot"])]);
        sql.server.stop().await;
    });
}

#[test]
fn a_topic_without_a_stream_is_looked_up_by_key() {
    with_runtime(async || {
        let node = Node::start().await;
        let sql = node.cluster.sql(&[("ksql.schema.registry.url", &node.server.registry().await)]).await;
        node.cluster.create("orders", 3).await;
        let records = ["new", "paid"].map(|state| ("4711", format!("{{\"state\":\"{state}\"}}")));
        node.cluster.produce("orders", &records).await;
        let all = [json!(["4711", "new"]), json!(["4711", "paid"])];
        assert_eq!(sql.rows("SELECT * FROM orders WHERE key = '4711';").await, all);
        let latest = "SELECT * FROM orders WHERE key = '4711' ORDER BY ROWOFFSET DESC LIMIT 1;";
        assert_eq!(sql.rows(latest).await, all[1..]);
        let field = "SELECT EXTRACTJSONFIELD(value, '$.state') FROM orders WHERE key IN ('4711', '4712');";
        assert_eq!(sql.rows(field).await, [json!(["new"]), json!(["paid"])]);

        // The schemas stay with the topic.
        let create = "CREATE STREAM s (id BIGINT KEY, item STRING, pieces INT) WITH (KAFKA_TOPIC='stock', FORMAT='AVRO', PARTITIONS=2);
            INSERT INTO s VALUES (7, 'tea', 1); INSERT INTO s VALUES (7, 'pot', 2); DROP STREAM s;";
        sql.execute(create).await;
        assert_eq!(
            sql.rows("SELECT item, pieces FROM stock WHERE key = 7;").await,
            [json!(["tea", 1]), json!(["pot", 2])]
        );
        assert_eq!(sql.rows("SELECT * FROM stock;").await, [json!([7, "tea", 1]), json!([7, "pot", 2])]);
        assert_eq!(sql.rows("SELECT COUNT(*) FROM stock;").await, [json!([2])]);
        sql.server.stop().await;
    });
}

#[test]
fn times_without_a_zone_are_in_that_of_the_server() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[("ottla.sql.time.zone", "Europe/Berlin")]).await;
        sql.execute(
            "CREATE STREAM visits (id INT KEY, seen STRING) WITH (KAFKA_TOPIC='visits', VALUE_FORMAT='JSON', PARTITIONS=1,
                TIMESTAMP='seen', TIMESTAMP_FORMAT='yyyy-MM-dd HH:mm:ss');
             INSERT INTO visits VALUES (1, '2026-07-01 00:30:00');",
        )
        .await;
        let query = "SELECT ROWTIME, STRINGTOTIMESTAMP(seen, 'yyyy-MM-dd HH:mm:ss'), TIMESTAMPTOSTRING(0, 'HH:mm'),
            TIMESTAMPTOSTRING(0, 'HH:mm', 'UTC') FROM visits EMIT CHANGES LIMIT 1;";
        let evening_before = 1_782_858_600_000_i64;
        assert_eq!(sql.rows(query).await, [json!([evening_before, evening_before, "01:00", "00:00"])]);
        sql.server.stop().await;
    });
}

/// A server that nobody has told where queries begin.
async fn by_default(cluster: &Cluster) -> Sql {
    let mut config = cluster.config(&[]);
    config.properties.remove("ksql.streams.auto.offset.reset");
    let server = start(config).await.unwrap();
    let client = Rest::new(&format!("http://{}", server.address()));
    Sql { server, client }
}

#[test]
fn a_stream_is_read_from_the_answer_to_its_statement() {
    with_node(async |cluster| {
        let sql = by_default(&cluster).await;
        let events =
            "CREATE STREAM events (id INT KEY, v INT) WITH (KAFKA_TOPIC='events', VALUE_FORMAT='JSON', PARTITIONS=1);
            INSERT INTO events VALUES (1, 1);";
        sql.execute(events).await;
        sql.execute("CREATE STREAM later AS SELECT * FROM events;").await;
        // The query joins its group only now.
        sql.execute("INSERT INTO events VALUES (2, 1);").await;
        let records = cluster.records("LATER", 1).await;
        assert_eq!(records[0].key.as_deref(), Some(&2_i32.to_be_bytes()[..]));
        sql.server.stop().await;
    });
}

#[test]
fn a_column_decides_what_a_line_of_json_means() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let columns =
            "tags ARRAY<STRING>, m MAP<STRING, INT>, address STRUCT<city STRING>, b BYTES, price DECIMAL(4, 2)";
        let things =
            format!("CREATE STREAM things ({columns}) WITH (KAFKA_TOPIC='things', VALUE_FORMAT='JSON', PARTITIONS=1);");
        sql.execute(&things).await;
        let lines = [
            r#"{"target":"things"}"#,
            r#"{"TAGS":[],"M":{"a":1},"ADDRESS":{"city":"Rome","zip":1},"B":"AQI=","PRICE":9.999}"#,
            r#"{"TAGS":{"a":1}}"#,
        ];
        let (_, acks) =
            sql.client.post("/inserts-stream", &lines.join("\n"), "application/vnd.ksqlapi.delimited.v1").await;
        let acks: Vec<&str> = acks.lines().collect();
        assert!(acks[0].contains("ok") && acks[1].contains("Column `TAGS`"), "{acks:?}");
        // A struct may have fields that the column lacks.
        sql.execute("INSERT INTO things (address) VALUES (STRUCT(city := 'Oslo', zip := 2));").await;
        let rows =
            sql.stream("SELECT tags, m, address->city AS city, b, price FROM things EMIT CHANGES LIMIT 2;").await;
        assert_eq!(rows[1..], [json!([[], {"a": 1}, "Rome", "AQI=", 10.0]), json!([null, null, "Oslo", null, null])]);
        sql.server.stop().await;
    });
}

#[test]
fn tables_are_read_from_their_first_record() {
    with_node(async |cluster| {
        let sql = by_default(&cluster).await;
        let users = "CREATE TABLE users (id INT PRIMARY KEY, name STRING) WITH (KAFKA_TOPIC='users', VALUE_FORMAT='JSON', PARTITIONS=1);
            INSERT INTO users VALUES (1, 'Ann');";
        sql.execute(users).await;
        sql.execute("CREATE TABLE copies AS SELECT * FROM users;").await;
        sql.has("SELECT * FROM copies;", &[json!([1, "Ann"])]).await;
        sql.server.stop().await;
    });
}

/// Times of a wrong clock, in microseconds, and none at all.
#[test]
fn a_row_with_a_strange_time_stops_no_query() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let visits = "CREATE STREAM visits (id INT KEY, seen BIGINT) WITH (KAFKA_TOPIC='visits', VALUE_FORMAT='JSON', PARTITIONS=1, TIMESTAMP='seen', RETENTION_MS=99999999999);
            INSERT INTO visits VALUES (1, 1790000000000); INSERT INTO visits VALUES (1, 4102444800000);
            INSERT INTO visits VALUES (1, 1790000000000000); INSERT INTO visits (id) VALUES (1); INSERT INTO visits VALUES (1, 1790000000001);";
        sql.execute(visits).await;
        sql.execute("CREATE STREAM kept AS SELECT * FROM visits;").await;
        // Its rows go through an internal topic.
        let counts = "CREATE TABLE counts AS SELECT CAST(id AS STRING) AS name, COUNT(*) AS visits FROM visits GROUP BY CAST(id AS STRING);";
        sql.execute(counts).await;
        sql.has("SELECT * FROM counts;", &[json!(["1", 4])]).await;
        assert_eq!(cluster.records("KEPT", 4).await.len(), 4);
        let configs = cluster.admin().await.describe_configs(&ConfigResource::Topic("KEPT".to_owned())).await.unwrap();
        let retention = configs.iter().find(|entry| entry.name == "retention.ms").unwrap();
        assert_eq!(retention.value.as_deref(), Some("99999999999"), "that of the source");
        sql.server.stop().await;
    });
}
