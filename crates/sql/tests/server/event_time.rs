//! Watermarks, late records, and the changelogs of windows.

use ottla_client::admin::{ConfigChange, ConfigResource, OffsetSpec};
use ottla_client::{OffsetAndMetadata, ProducerRecord, TopicPartition, state_topic};
use ottla_env::time;
use serde_json::{Value as Json, json};

use crate::server::support::{Cluster, PATIENCE, Sql, eventually, with_node};

const DAY: i64 = 86_400_000;
const STREAM: &str = "CREATE STREAM s (g INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=2);";
const DAILY: &str = "WINDOW TUMBLING (SIZE 1 DAY, GRACE PERIOD 0 SECONDS) GROUP BY g";

/// Writes a row for each partition and timestamp.
async fn write(cluster: &Cluster, rows: &[(i32, i64)]) {
    let producer = cluster.producer(&[]).await;
    for (partition, timestamp_ms) in rows {
        let record =
            ProducerRecord::new("s", br#"{"g":1}"#).with_partition(*partition).with_timestamp_ms(*timestamp_ms);
        producer.send(record).await.unwrap().wait().await.unwrap();
    }
    producer.close(PATIENCE).await.unwrap();
}

/// `EXPLAIN` of the query that writes the table `t`.
pub(super) async fn explain(sql: &Sql) -> Json {
    let id = sql.execute("DESCRIBE t;").await[0]["sourceDescription"]["writeQueries"][0]["id"].take();
    sql.execute(&format!("EXPLAIN {};", id.as_str().unwrap())).await.remove(0)
}

async fn changelog(sql: &Sql) -> String {
    let group = explain(sql).await["queryDescription"]["consumerGroupId"].take();
    format!("{}-Aggregate-Aggregate-Materialize-changelog", group.as_str().unwrap())
}

async fn shows(sql: &Sql, member: &str, expected: Json) {
    let is_shown = async || explain(sql).await["queryDescription"]["eventTime"][member] == expected;
    eventually(&format!("{member} is {expected}"), is_shown).await;
}

#[test]
fn a_slow_partition_holds_a_chained_query_and_a_late_record_is_counted_once() {
    with_node(async |cluster| {
        let properties =
            [("ksql.streams.processing.guarantee", "exactly_once_v2"), ("ksql.streams.watermark.idle.ms", "600000")];
        let sql = cluster.sql(&properties).await;
        sql.execute(&format!(
            "{STREAM} CREATE STREAM u AS SELECT g, 0 AS zero FROM s PARTITION BY g;
            CREATE TABLE t AS SELECT g, COUNT(*) AS n FROM u
            WINDOW HOPPING (SIZE 2 DAYS, ADVANCE BY 1 DAY, RETENTION 30 DAYS, GRACE PERIOD 0 SECONDS) GROUP BY g;"
        ))
        .await;
        write(&cluster, &[(0, DAY), (0, 9 * DAY)]).await;
        sql.has("SELECT SUM(n) FROM t;", &[json!([4])]).await;
        shows(&sql, "heldBy", json!({ "topic": "s", "partition": 1 })).await;
        write(&cluster, &[(1, DAY), (1, 8 * DAY)]).await;
        shows(&sql, "watermark", json!(8 * DAY)).await;
        write(&cluster, &[(1, DAY)]).await;
        shows(&sql, "lateRecords", json!(1)).await;
        eventually("the metric counts the late record", async || {
            let (_, metrics) = sql.client.send(ottla_http::Method::GET, "/metrics", "", "text/plain").await;
            metrics.lines().any(|line| line.starts_with("ottla_sql_query_late_records_total{") && line.ends_with(" 1"))
        })
        .await;
        sql.server.stop().await;

        let sql = cluster.sql(&properties).await;
        write(&cluster, &[(0, DAY)]).await;
        shows(&sql, "lateRecords", json!(2)).await;
        sql.has("SELECT SUM(n) FROM t;", &[json!([8])]).await;
        assert_eq!(explain(&sql).await["warnings"][0]["code"], "late_records");
        let scan = crate::server::scans::response(&sql, "SUM(n) FROM t", &json!({})).await;
        assert!(scan.contains("late_records"), "{scan}");
        sql.server.stop().await;
    });
}

#[test]
fn an_empty_partition_does_not_hold_final_results() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[("ksql.streams.watermark.idle.ms", "200")]).await;
        sql.execute(&format!("{STREAM} CREATE TABLE t AS SELECT g, COUNT(*) AS n FROM s {DAILY} EMIT FINAL;")).await;
        write(&cluster, &[(0, DAY), (0, DAY), (0, 9 * DAY)]).await;
        assert_eq!(cluster.records("T", 1).await[0].value.as_deref(), Some(&br#"{"N":2}"#[..]));
        assert_eq!(sql.rows(&format!("SELECT COUNT(*) FROM s {DAILY} EMIT FINAL LIMIT 1;")).await, [json!([2])]);
        sql.server.stop().await;
    });
}

const OPEN_WINDOWS: &str = "ottla.sql.query.open.windows.enabled";
const CLOSED_ONLY: &[(&str, &str)] = &[(OPEN_WINDOWS, "false")];

/// Release 0.4 and ksqlDB return the open windows, so that is the default.
#[test]
fn the_server_that_receives_a_pull_query_decides_whether_it_returns_open_windows() {
    with_node(async |cluster| {
        let servers = [cluster.sql(&[]).await, cluster.sql(CLOSED_ONLY).await];
        servers[0]
            .execute(
                "SET 'auto.offset.reset'='earliest';
                 CREATE STREAM e (k INT KEY, v INT) WITH (KAFKA_TOPIC='e', PARTITIONS=4, FORMAT='JSON');
                 CREATE TABLE t AS SELECT k, COUNT(*) AS n FROM e
                 WINDOW TUMBLING (SIZE 10 SECONDS, GRACE PERIOD 0 SECONDS) GROUP BY k EMIT FINAL;",
            )
            .await;
        for (time_ms, key) in [1_000, 11_000].into_iter().flat_map(|time_ms| (0..20).map(move |key| (time_ms, key))) {
            servers[0].execute(&format!("INSERT INTO e (ROWTIME, k, v) VALUES ({time_ms}, {key}, 1);")).await;
        }
        eventually("each server runs half of the tasks", async || {
            let listed = servers[0].execute("SHOW QUERIES EXTENDED;").await;
            let tasks = listed[0]["queryDescriptions"][0]["tasksMetadata"].as_array().unwrap();
            tasks.iter().all(|task| task["state"] == "RUNNING")
                && (tasks.len(), tasks.iter().filter(|task| task["host"] == tasks[0]["host"]).count()) == (4, 2)
        })
        .await;
        for sql in &servers {
            sql.has("SELECT COUNT(*) FROM t;", &[json!([20])]).await;
        }
        let scan = async |sql: &Sql, value: Option<&str>| {
            let properties = value.map_or(json!({}), |value| json!({ OPEN_WINDOWS: value }));
            let request = json!({ "sql": "SELECT WINDOWSTART FROM t;", "properties": properties });
            sql.post("/query-stream", &request, "application/vnd.ksqlapi.delimited.v1").await
        };
        for (sql, default) in servers.iter().zip([20, 0]) {
            for (value, open) in [(None, default), (Some("true"), 20), (Some(" FALSE"), 0)] {
                let (status, body) = scan(sql, value).await;
                let count = |row| body.lines().filter(|line| *line == row).count();
                assert_eq!((status, count("[0]"), count("[10000]")), (200, 20, open), "{value:?}: {body}");
            }
            for key in 0..20 {
                let windows = sql.rows(&format!("SELECT n FROM t WHERE k = {key};")).await;
                assert_eq!(windows.len(), 1 + default / 20, "key {key}");
            }
            let (status, body) = scan(sql, Some("no")).await;
            assert!(status == 400 && body.contains("expected true or false"), "{body}");
        }
        let altered = servers[0].execute(&format!("ALTER SYSTEM '{OPEN_WINDOWS}'='false';")).await;
        assert!(altered[0].to_string().contains("Servers before 0.5 ignore it."), "{altered:?}");
        assert_eq!(servers[0].rows("SELECT n FROM t;").await.len(), 20);
        for sql in servers {
            sql.server.stop().await;
        }
    });
}

#[test]
fn a_pull_query_can_return_only_the_windows_that_emit_final_has_closed() {
    with_node(async |cluster| {
        let mut sql = cluster.sql(CLOSED_ONLY).await;
        sql.execute("CREATE STREAM e (k STRING KEY, v INT) WITH (KAFKA_TOPIC='e', PARTITIONS=1, FORMAT='JSON');").await;
        // Each first window is open at the first of two times, and closed at the second.
        let tables = [("t", "TUMBLING (SIZE 10 SECONDS", 10_000), ("u", "SESSION (10 SECONDS", 11_001)];
        for (table, window, _) in tables {
            sql.execute(&format!(
                "CREATE TABLE {table} AS SELECT k, COUNT(*) AS n FROM e WINDOW {window}, GRACE PERIOD 0 SECONDS)
                 GROUP BY k EMIT FINAL;"
            ))
            .await;
        }
        sql.execute("INSERT INTO e (ROWTIME, k, v) VALUES (1000, 'a', 1);").await;
        for (table, _, close_ms) in tables {
            let queries =
                ["", "WHERE k = 'a'", "ORDER BY k"].map(|clause| format!("SELECT k, n FROM {table} {clause};"));
            sql.execute(&format!("INSERT INTO e (ROWTIME, k, v) VALUES ({}, 'b', 1);", close_ms - 1)).await;
            for query in &queries {
                assert!(sql.rows(query).await.is_empty(), "{query}");
            }
            assert_eq!(sql.stream(&queries[1]).await[0]["diagnostics"], Json::Null);
            let request = json!({ "sql": queries[1], "properties": { OPEN_WINDOWS: "true" } });
            eventually("the open window is returned on request", async || {
                let (_, body) = sql.post("/query-stream", &request, "application/vnd.ksqlapi.delimited.v1").await;
                body.lines().any(|line| line == r#"["a",1]"#)
            })
            .await;
            sql.execute(&format!("INSERT INTO e (ROWTIME, k, v) VALUES ({close_ms}, 'c', 1);")).await;
            let closed = [json!(["a", 1]), json!(["b", 1])];
            let closed = if table == "t" { &closed[..] } else { &closed[..1] };
            sql.has(&queries[2], closed).await;
            sql.server.stop().await;
            sql = cluster.sql(CLOSED_ONLY).await;
            sql.has(&queries[0], closed).await;
            sql.has(&queries[1], &closed[..1]).await;
        }
        sql.server.stop().await;
    });
}

#[test]
fn a_lookup_finds_closed_windows_after_the_offsets_of_emit_final_are_reset() {
    with_node(async |cluster| {
        let sql = cluster.sql(CLOSED_ONLY).await;
        sql.execute(STREAM).await;
        write(&cluster, &[(0, DAY), (0, 2 * DAY), (0, 2 * DAY), (0, 3 * DAY), (1, 3 * DAY)]).await;
        let window = "WINDOW TUMBLING (SIZE 1 DAY, RETENTION 9 DAYS, GRACE PERIOD 0 SECONDS) GROUP BY g";
        sql.execute(&format!("CREATE TABLE t AS SELECT g, COUNT(*) AS n FROM s {window} EMIT FINAL;")).await;
        let (lookup, closed) = (format!("SELECT n FROM t WHERE g = 1 AND WINDOWSTART >= {};", 2 * DAY), [json!([2])]);
        sql.has(&lookup, &closed).await;
        let group = explain(&sql).await["queryDescription"]["consumerGroupId"].take();
        sql.server.stop().await;

        // Apache Kafka's tools reset offsets without metadata.
        let (admin, group) = (cluster.admin().await, group.as_str().unwrap());
        let mut offsets = admin.group_offsets(group).await.unwrap();
        offsets.values_mut().for_each(|at| *at = OffsetAndMetadata::new(at.offset));
        admin.alter_group_offsets(group, &offsets).await.unwrap();

        let without_scan = async |sql: &Sql| {
            let request = json!({ "sql": lookup, "properties": { "ksql.query.pull.table.scan.enabled": "false" } });
            let (status, body) = sql.post("/query-stream", &request, "application/vnd.ksqlapi.delimited.v1").await;
            assert_eq!(status, 200, "{body}");
            serde_json::from_str::<Json>(body.lines().next().unwrap()).unwrap()["diagnostics"][0]["code"].clone()
        };
        // Each of two servers is asked before and after old records set an earlier watermark, and after a restart.
        for old_records in [&[][..], &[(0, DAY), (1, DAY)], &[]] {
            let servers = [cluster.sql(CLOSED_ONLY).await, cluster.sql(CLOSED_ONLY).await];
            write(&cluster, old_records).await;
            for sql in &servers {
                eventually("the table can be read", async || sql.query(&lookup).await.0 == 200).await;
                // A scan waits until the query has processed its input.
                sql.rows("SELECT COUNT(*) FROM t;").await;
                assert_eq!(sql.rows(&lookup).await, closed);
                assert_eq!(without_scan(sql).await, "close_time_unknown");
                let (_, response) = sql.query(&lookup).await;
                assert!(!response.to_string().contains("errorMessage"), "{response}");
            }
            for sql in servers {
                sql.server.stop().await;
            }
        }

        // With the open windows, a lookup does not depend on the lost times.
        let sql = cluster.sql(&[]).await;
        sql.has(&lookup, &[json!([2]), json!([2])]).await;
        assert_eq!(without_scan(&sql).await, Json::Null);
        sql.server.stop().await;

        let sql = cluster.sql(CLOSED_ONLY).await;
        write(&cluster, &[(0, 4 * DAY), (1, 4 * DAY)]).await;
        sql.has(&lookup, &[json!([2]), json!([2])]).await;
        eventually("lookups need no scan", async || without_scan(&sql).await.is_null()).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_push_query_over_history_drops_nothing() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(STREAM).await;
        write(&cluster, &[(0, DAY), (0, 9 * DAY), (1, DAY), (1, 9 * DAY)]).await;
        assert_eq!(sql.rows(&format!("SELECT COUNT(*) FROM s {DAILY} EMIT FINAL LIMIT 1;")).await, [json!([2])]);
        sql.server.stop().await;
    });
}

#[test]
fn a_future_record_is_reported_and_can_be_ignored_for_the_watermark() {
    with_node(async |cluster| {
        let sql = cluster
            .sql(&[("ksql.streams.watermark.future.ms", "0"), ("ksql.streams.watermark.future.ignore", "true")])
            .await;
        sql.execute(&format!("{STREAM} CREATE TABLE t AS SELECT g, COUNT(*) AS n FROM s {DAILY};")).await;
        assert!(sql.ksql("SET 'ksql.streams.watermark.future.ignore'='yes';").await.is_err());
        let future_ms = time::wall_clock_ms() + DAY / 48;
        write(&cluster, &[(0, future_ms), (1, future_ms), (0, DAY), (1, DAY)]).await;
        shows(&sql, "futureRecords", json!(2)).await;
        shows(&sql, "watermark", json!(DAY)).await;
        write(&cluster, &[(0, DAY)]).await;
        sql.has("SELECT n FROM t WHERE g = 1;", &[json!([3]), json!([2])]).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_changelog_keeps_open_windows_and_loses_expired_ones() {
    with_node(async |cluster| {
        let (sql, admin) =
            (cluster.sql(&[("ksql.streams.repartition.purge.interval.ms", "0")]).await, cluster.admin().await);
        let stream = STREAM.replace("PARTITIONS=2", "PARTITIONS=1");
        sql.execute(&format!("{stream} CREATE TABLE t AS SELECT g, COUNT(*) AS n FROM s {DAILY};")).await;
        write(&cluster, &[(0, DAY), (0, 9 * DAY), (0, 9 * DAY)]).await;
        sql.has("SELECT n FROM t WHERE g = 1;", &[json!([2])]).await;
        let name = changelog(&sql).await;
        let (topic, partition) = (ConfigResource::Topic(name.clone()), TopicPartition::new(name.as_str(), 0));
        let retention = async || {
            let configs = admin.describe_configs(&topic).await.unwrap();
            configs.into_iter().find(|config| config.name == "retention.ms").unwrap().value.unwrap()
        };
        eventually("the retention is unlimited", async || retention().await == "-1").await;
        let start = async || state_topic::offset(&admin, &partition, OffsetSpec::Earliest).await.unwrap();
        eventually("only the first window is deleted", async || start().await == 1).await;
        sql.server.stop().await;

        let explicit = (100_000 * DAY).to_string();
        admin
            .alter_configs(&topic, &[("retention.ms".to_owned(), ConfigChange::Set(explicit.clone()))], false)
            .await
            .unwrap();
        eventually("the retention is set", async || retention().await == explicit).await;
        let sql = cluster.sql(&[]).await;
        write(&cluster, &[(0, 9 * DAY)]).await;
        sql.has("SELECT n FROM t WHERE g = 1;", &[json!([3])]).await;
        assert!(explain(&sql).await["warnings"].to_string().contains("changelog_retention"));
        assert_eq!(retention().await, explicit);
        sql.server.stop().await;
    });
}

#[test]
fn transaction_markers_do_not_keep_expired_windows_in_a_changelog() {
    with_node(async |cluster| {
        let sql = cluster
            .sql(&[
                ("ksql.streams.repartition.purge.interval.ms", "0"),
                ("ksql.streams.processing.guarantee", "exactly_once_v2"),
            ])
            .await;
        let (stream, admin) = (STREAM.replace("PARTITIONS=2", "PARTITIONS=1"), cluster.admin().await);
        sql.execute(&format!("{stream} CREATE TABLE t AS SELECT g, COUNT(*) AS n FROM s {DAILY};")).await;
        for day in [10, 20, 30] {
            write(&cluster, &[(0, day * DAY)]).await;
            sql.has("SELECT MAX(WINDOWSTART) FROM t;", &[json!([day * DAY])]).await;
        }
        let partition = TopicPartition::new(changelog(&sql).await.as_str(), 0);
        let start = async || state_topic::offset(&admin, &partition, OffsetSpec::Earliest).await.unwrap();
        eventually("two windows and a marker are deleted", async || start().await >= 3).await;
        assert_eq!(cluster.records(&partition.topic, 1).await[0].timestamp_ms, 30 * DAY);
        sql.server.stop().await;
    });
}

#[test]
fn a_new_query_reports_records_that_were_deleted_from_the_output_of_another() {
    with_node(async |cluster| {
        let (sql, admin) = (cluster.sql(&[]).await, cluster.admin().await);
        let stream = STREAM.replace("PARTITIONS=2", "PARTITIONS=1");
        let declared = stream.replace(" s ", " w ").replace("'s'", "'W'");
        sql.execute(&format!("{stream} {declared} CREATE STREAM u AS SELECT g FROM s; INSERT INTO w SELECT g FROM s;"))
            .await;
        write(&cluster, &[(0, time::wall_clock_ms()); 3]).await;
        for (topic, is_reported) in [("U", true), ("W", true), ("s", false)] {
            cluster.records(topic, 3).await;
            admin.delete_records(&[(TopicPartition::new(topic, 0), 1)].into()).await.unwrap();
            let select = format!("SELECT g, COUNT(*) AS n FROM {topic} GROUP BY g");
            sql.execute(&format!("CREATE TABLE t WITH (KAFKA_TOPIC='t{topic}') AS {select};")).await;
            sql.has("SELECT n FROM t WHERE g = 1;", &[json!([2])]).await;
            assert_eq!(explain(&sql).await["warnings"].to_string().contains("input_deleted"), is_reported, "{topic}");
            sql.execute("DROP TABLE t;").await;
        }
        sql.server.stop().await;
    });
}
