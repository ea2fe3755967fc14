//! What queries and views do when their sources are plain views, are large, or have lost records.

use ottla_client::{ProducerRecord, TopicPartition};
use serde_json::json;

use crate::server::event_time::explain;
use crate::server::scans::{check, response, topic};
use crate::server::support::{Cluster, eventually, with_node};
use crate::server::views::refusal;

const TABLE: &str = "CREATE TABLE b (k STRING PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='b', VALUE_FORMAT='JSON');";

async fn create(cluster: &Cluster, rows: &[(&str, usize)]) {
    cluster.create("b", 1).await;
    cluster.produce("b", &Vec::from_iter(rows.iter().map(|(key, n)| (*key, json!({ "n": n }).to_string())))).await;
}

#[test]
fn a_plain_view_is_a_named_query_that_survives_a_restart() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        create(&cluster, &[("a", 1), ("b", 2)]).await;
        sql.execute(&format!(
            "{TABLE} CREATE VIEW doubled (id, n) AS SELECT k, 2 * n FROM b;
             CREATE VIEW large AS SELECT * FROM doubled WHERE n > 2;
             CREATE MATERIALIZED VIEW t AS SELECT SUM(n) total FROM doubled;"
        ))
        .await;
        sql.server.stop().await;

        let sql = cluster.sql(&[]).await;
        topic(&cluster, "other", &[r#"{"id":1,"ID":2}"#]).await;
        sql.execute("CREATE VIEW spelled AS SELECT id AS n FROM other;").await;
        check(&sql, json!({}), &[("* FROM large", r#"["b",4]"#), ("* FROM spelled", "[1]")]).await;
        sql.has("SELECT * FROM t;", &[json!([6])]).await;
        assert_eq!(sql.execute("SHOW VIEWS;").await[0]["views"][1]["name"], "LARGE");
        assert_eq!(sql.execute("DESCRIBE doubled;").await[0]["sourceDescription"]["fields"][0]["name"], "ID");
        assert_eq!(sql.execute("EXPLAIN large;").await[0]["queryDescription"]["sources"], json!(["B"]));
        for (statement, cause) in [
            ("DROP VIEW doubled;", "LARGE"),
            ("DROP VIEW t;", "DROP MATERIALIZED VIEW"),
            ("CREATE VIEW b AS SELECT 1;", "name is taken"),
            ("CREATE VIEW other AS SELECT 1;", "would hide the topic other"),
            ("CREATE VIEW v AS SELECT nothing FROM b;", "`NOTHING` does not exist"),
            ("CREATE OR REPLACE VIEW large AS SELECT * FROM large;", "cannot read itself"),
            ("CREATE OR REPLACE VIEW doubled AS SELECT 1 n;", "keeps its result"),
        ] {
            let message = refusal(&sql, statement).await;
            assert!(message.contains(cause), "{statement} {message}");
        }
        sql.execute("DROP VIEW large; DROP VIEW IF EXISTS large;").await;
        check(&sql, json!({}), &[("* FROM large", "does not exist")]).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_table_that_exceeds_the_memory_of_a_query_is_read_in_several_passes() {
    with_node(async |cluster| {
        let (sql, keys) = (cluster.sql(&[]).await, Vec::from_iter((0..10_000).map(|key| key.to_string())));
        create(&cluster, &Vec::from_iter([1, 3].iter().flat_map(|n| keys.iter().map(|key| (key.as_str(), *n))))).await;
        sql.execute(TABLE).await;
        let cases = [("COUNT(*), SUM(n) FROM b", "[10000,30000]"), ("COUNT(*) FROM b WHERE n = 1", "[0]")];
        check(&sql, json!({ "ottla.sql.query.memory.max.bytes": 200_000 }), &cases).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_view_of_a_table_that_has_lost_records_must_accept_that() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        create(&cluster, &[("a", 1), ("b", 2)]).await;
        cluster.admin().await.delete_records(&[(TopicPartition::new("b", 0), 1)].into()).await.unwrap();
        sql.execute(TABLE).await;
        let message = refusal(&sql, "CREATE MATERIALIZED VIEW t AS SELECT k FROM b;").await;
        assert!(message.contains("ALLOW_INCOMPLETE_TABLES=true"), "{message}");
        sql.execute("CREATE MATERIALIZED VIEW t WITH (ALLOW_INCOMPLETE_TABLES=true) AS SELECT k FROM b;").await;
        sql.has("SELECT * FROM t;", &[json!(["b"])]).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_view_does_not_return_the_rows_of_a_deleted_topic() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        create(&cluster, &[("a", 1)]).await;
        let view = "CREATE MATERIALIZED VIEW t AS SELECT k FROM b;";
        sql.execute(&format!("{TABLE} {view}")).await;
        sql.has("SELECT * FROM t;", &[json!(["a"])]).await;
        cluster.admin().await.delete_topics(&["b".to_owned()]).await.unwrap().remove("b").unwrap().unwrap();
        create(&cluster, &[("b", 2)]).await;
        let is_refused = async || response(&sql, "* FROM t", &json!({})).await.contains("the topic b was recreated");
        assert!(is_refused().await);
        eventually("the view stops", async || explain(&sql).await["queryDescription"]["state"] == "ERROR").await;
        sql.server.stop().await;

        let sql = cluster.sql(&[]).await;
        let is_refused = async || response(&sql, "* FROM t", &json!({})).await.contains("the topic b was recreated");
        assert!(is_refused().await, "after a restart");
        sql.execute(&format!("DROP MATERIALIZED VIEW t; {view}")).await;
        sql.has("SELECT * FROM t;", &[json!(["b"])]).await;
        sql.server.stop().await;
    });
}

#[test]
fn every_server_refuses_a_view_that_has_stopped_at_a_record() {
    with_node(async |cluster| {
        let servers = [cluster.sql(&[]).await, cluster.sql(&[]).await];
        create(&cluster, &[("a", 1)]).await;
        servers[0].execute(&format!("{TABLE} CREATE MATERIALIZED VIEW t AS SELECT k, n FROM b;")).await;
        servers[1].has("SELECT * FROM t;", &[json!(["a", 1])]).await;
        cluster.produce("b", &[("b", r#"{"n":3000000000}"#.to_owned())]).await;
        for sql in &servers {
            let is_refused = async || {
                let (status, error) = sql.query("SELECT * FROM t;").await;
                status == 400 && error.to_string().contains("offset 1 of b")
            };
            eventually("the view is refused", is_refused).await;
        }
        for sql in servers {
            sql.server.stop().await;
        }
    });
}

#[test]
fn the_columns_of_a_topic_follow_its_appended_deleted_and_replaced_records() {
    with_node(async |cluster| {
        let (sql, admin) = (cluster.sql(&[]).await, cluster.admin().await);
        let is = async |rows| check(&sql, json!({}), &[("* FROM b", rows)]).await;
        create(&cluster, &[("a", 1)]).await;
        is(r#"["a",1]"#).await;
        cluster.produce("b", &[("b", r#"{"m":0.5}"#.to_owned())]).await;
        is(r#"["a",1,null]["b",null,0.5]"#).await;
        admin.delete_records(&[(TopicPartition::new("b", 0), 1)].into()).await.unwrap();
        is(r#"["b",0.5]"#).await;
        admin.delete_topics(&["b".to_owned()]).await.unwrap().remove("b").unwrap().unwrap();
        create(&cluster, &[("c", 2), ("d", 3)]).await;
        admin.delete_records(&[(TopicPartition::new("b", 0), 1)].into()).await.unwrap();
        is(r#"["d",3]"#).await;
        sql.server.stop().await;
    });
}

#[test]
fn the_stores_of_a_source_table_have_the_latest_row_of_a_key_in_several_partitions() {
    with_node(async |cluster| {
        cluster.create("b", 3).await;
        let (sql, producer) = (cluster.sql(&[]).await, cluster.producer(&[]).await);
        sql.execute(
            "CREATE SOURCE TABLE s (k STRING PRIMARY KEY, n BIGINT, h BYTES HEADER('h'))
                WITH (KAFKA_TOPIC='b', VALUE_FORMAT='JSON', TIMESTAMP='n');",
        )
        .await;
        let mut state = 1_u64;
        let mut below = |bound: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % bound
        };
        // By key and partition: the timestamp and the value of the last record.
        let mut last = std::collections::BTreeMap::new();
        for round in 0..5 {
            for n in round * 60..(round + 1) * 60 {
                let (key, partition, time) = (format!("k{}", below(20)), below(3) as i32, below(10) as i64);
                let n = (below(3) > 0).then(|| (n % 7 > 0).then_some(n - 100));
                let value = n.map(|n| json!({ "n": n }).to_string());
                let record = ProducerRecord {
                    topic: "b",
                    partition: Some(partition),
                    key: Some(key.as_bytes()),
                    value: value.as_deref().map(str::as_bytes),
                    headers: &[("h", Some(b"x"))],
                    timestamp_ms: Some(time),
                };
                drop(producer.send(record).await.unwrap());
                last.insert((key, partition), (time, n));
            }
            producer.flush().await;
            for key in (0..20).map(|number| format!("k{number}")) {
                let versions = last.iter().filter(|((own, _), _)| *own == key);
                let latest = versions.map(|((_, partition), (time, n))| (time, partition, n)).max();
                let row = latest.and_then(|(.., n)| *n).map(|n| json!([n, n, "eA=="]));
                sql.has(&format!("SELECT n, rowtime, h FROM s WHERE k = '{key}';"), row.as_slice()).await;
            }
        }
        sql.server.stop().await;
    });
}

#[test]
fn functions_with_one_window_see_tied_rows_in_the_same_order() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let query = "COUNT(*) FROM (SELECT ROW_NUMBER() OVER w AS n, NTILE(20) OVER w AS tile, LAG(g) OVER w AS lagged,
            LAST_VALUE(g) OVER (w ROWS BETWEEN 1 PRECEDING AND 1 PRECEDING) AS previous,
            ROW_NUMBER() OVER w = 1 AND g <> FIRST_VALUE(g) OVER (w RANGE 1 PRECEDING) AS has_other_first
            FROM GENERATE_SERIES(1, 20) AS s (g) WINDOW w AS (ORDER BY g / 100)) t
            WHERE n = tile AND lagged IS NOT DISTINCT FROM previous AND NOT has_other_first";
        check(&sql, json!({}), &[(query, "[20]")]).await;
        sql.server.stop().await;
    });
}
