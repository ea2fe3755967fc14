//! Queries whose sources gain partitions, are recreated or become forbidden, and the retention of their output.

use std::collections::BTreeSet;

use ottla_client::admin::{ConfigChange, ConfigResource, OffsetSpec};
use ottla_client::{ProducerRecord, TopicPartition, state_topic};
use ottla_env::time;
use ottla_protocol::acl::{AclBinding, Operation, PatternType, PermissionType, ResourceType};
use serde_json::{Value as Json, json};

use crate::server::event_time::explain;
use crate::server::support::{Cluster, Node, PATIENCE, Sql, eventually, with_node, with_runtime};

const STREAM: &str = "CREATE STREAM s (k STRING KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');";
const COUNT: &str = "CREATE TABLE t AS SELECT v, COUNT(*) AS n FROM s GROUP BY v;";
const LATEST: (&str, &str) = ("ksql.streams.auto.offset.reset", "latest");
const EXACTLY_ONCE: (&str, &str) = ("ksql.streams.processing.guarantee", "exactly_once_v2");
const MINUTE: i64 = 60_000;

/// Writes a row for each partition, value and timestamp. The value is also the key.
async fn write_at(cluster: &Cluster, topic: &str, rows: &[(i32, i32, i64)]) {
    let producer = cluster.producer(&[]).await;
    for (partition, v, timestamp_ms) in rows {
        let (key, value) = (v.to_string(), json!({ "v": v }).to_string());
        let record = ProducerRecord::new(topic, value.as_bytes()).with_key(key.as_bytes());
        let record = record.with_partition(*partition).with_timestamp_ms(*timestamp_ms);
        producer.send(record).await.unwrap().wait().await.unwrap();
    }
    producer.close(PATIENCE).await.unwrap();
}

async fn write(cluster: &Cluster, rows: &[(i32, i32)]) {
    let rows = rows.iter().map(|(partition, v)| (*partition, *v, time::wall_clock_ms()));
    write_at(cluster, "s", &Vec::from_iter(rows)).await;
}

async fn grow(cluster: &Cluster, partitions: i32) {
    let totals = [("s".to_owned(), partitions)].into();
    cluster.admin().await.create_partitions(&totals).await.unwrap().remove("s").unwrap().unwrap();
}

async fn recreate(cluster: &Cluster, partitions: i32) {
    cluster.admin().await.delete_topics(&["s".to_owned()]).await.unwrap().remove("s").unwrap().unwrap();
    cluster.create("s", partitions).await;
}

async fn state_becomes(sql: &Sql, state: &str, cause: &str) {
    eventually(&format!("{state} {cause}"), async || {
        let status = explain(sql).await;
        status["queryDescription"]["state"] == state && status.to_string().contains(cause)
    })
    .await;
}

async fn counts(sql: &Sql, expected: &[(i32, i64)]) {
    sql.has("SELECT v, n FROM t ORDER BY v;", &Vec::from_iter(expected.iter().map(|row| json!(row)))).await;
}

/// The distinct values of a column in the first records of a topic.
async fn values(cluster: &Cluster, topic: &str, count: usize) -> Vec<i64> {
    let value = |bytes: &[u8]| serde_json::from_slice::<Json>(bytes).unwrap()["V"].as_i64().unwrap();
    let records = cluster.records(topic, count).await;
    Vec::from_iter(BTreeSet::from_iter(records.iter().map(|record| value(record.value.as_deref().unwrap()))))
}

#[test]
fn queries_from_latest_read_added_partitions_and_recreated_topics_in_full() {
    with_node(async |cluster| {
        let properties = [LATEST, EXACTLY_ONCE];
        cluster.create("s", 2).await;
        write(&cluster, &[(0, 0), (1, 0)]).await;
        let mut sql = cluster.sql(&properties).await;
        sql.execute(&format!("{STREAM} {COUNT} CREATE STREAM c AS SELECT * FROM s;")).await;
        sql.has_tasks().await;
        let mut expected = Vec::new();
        for (v, partitions, recreates, stops) in
            [(1, 3, false, false), (2, 4, false, true), (3, 4, true, false), (4, 3, true, true)]
        {
            let change = async {
                if recreates {
                    recreate(&cluster, partitions).await
                } else {
                    grow(&cluster, partitions).await
                }
                write(&cluster, &[(0, v), (partitions - 1, v)]).await;
            };
            if stops {
                sql.server.stop().await;
                Box::pin(change).await;
                sql = cluster.sql(&properties).await;
            } else {
                Box::pin(change).await;
            }
            expected.push((v, 2));
            counts(&sql, &expected).await;
            sql.has("SELECT COUNT(*), MIN(v) FROM c;", &[json!([2 * v, 1])]).await;
        }
        state_becomes(&sql, "RUNNING", "").await;
        sql.server.stop().await;
    });
}

#[test]
fn a_query_is_running_again_after_its_source_was_recreated() {
    with_node(async |cluster| {
        cluster.create("s", 2).await;
        let sql = cluster.sql(&[EXACTLY_ONCE]).await;
        sql.execute(&format!("{STREAM} {COUNT}")).await;
        write(&cluster, &[(0, 1), (0, 1), (1, 1)]).await;
        counts(&sql, &[(1, 3)]).await;
        for n in [4, 5, 6] {
            recreate(&cluster, 2).await;
            write(&cluster, &[(0, 1)]).await;
            counts(&sql, &[(1, n)]).await;
        }
        state_becomes(&sql, "RUNNING", "").await;
        cluster.admin().await.delete_topics(&["s".to_owned()]).await.unwrap();
        state_becomes(&sql, "WAITING", "Source topics s are missing").await;
        cluster.create("s", 2).await;
        write(&cluster, &[(1, 1)]).await;
        counts(&sql, &[(1, 7)]).await;
        state_becomes(&sql, "RUNNING", "").await;
        sql.server.stop().await;
    });
}

#[test]
fn a_query_that_starts_paused_reads_a_source_that_is_recreated_meanwhile() {
    with_node(async |cluster| {
        cluster.create("s", 1).await;
        let sql = cluster.sql(&[LATEST]).await;
        sql.execute(&format!("{STREAM} {COUNT}")).await;
        write(&cluster, &[(0, 1)]).await;
        counts(&sql, &[(1, 1)]).await;
        sql.execute("PAUSE ALL;").await;
        sql.server.stop().await;
        let sql = cluster.sql(&[LATEST]).await;
        eventually("its tasks run", async || {
            let status = explain(&sql).await.to_string();
            status.contains("PAUSED") && status.matches(r#""state":"RUNNING""#).count() == 2
        })
        .await;
        recreate(&cluster, 1).await;
        write(&cluster, &[(0, 2), (0, 3)]).await;
        sql.execute("RESUME ALL;").await;
        counts(&sql, &[(1, 1), (2, 1), (3, 1)]).await;
        sql.server.stop().await;
    });
}

#[test]
fn push_queries_read_an_added_partition_or_name_the_remedy() {
    with_node(async |cluster| {
        cluster.create("s", 1).await;
        let sql = cluster.sql(&[LATEST]).await;
        sql.execute(STREAM).await;
        let select = |text: &'static str| Box::pin(async { sql.stream(text).await.split_off(1) });
        let change = async {
            let running = async || sql.execute("SHOW QUERIES;").await[0]["queries"].as_array().unwrap().len();
            eventually("three queries run", async || running().await == 3).await;
            write(&cluster, &[(0, 7)]).await;
            grow(&cluster, 2).await;
            write(&cluster, &[(1, 7)]).await;
        };
        let (copied, by_value, by_key, ()) = tokio::join!(
            select("SELECT v FROM s EMIT CHANGES LIMIT 2;"),
            select("SELECT COUNT(*) FROM s GROUP BY v EMIT CHANGES LIMIT 2;"),
            select("SELECT COUNT(*) FROM s GROUP BY k EMIT CHANGES LIMIT 2;"),
            Box::pin(change),
        );
        assert_eq!((copied, by_value), (vec![json!([7]); 2], vec![json!([1]), json!([2])]));
        assert!(by_key.last().unwrap().to_string().contains("Start the query again"), "{by_key:?}");
        sql.server.stop().await;
    });
}

#[test]
fn state_that_is_partitioned_like_its_source_names_the_remedy() {
    with_node(async |cluster| {
        cluster.create("s", 1).await;
        let sql = cluster.sql(&[]).await;
        sql.execute(&format!("{STREAM} CREATE TABLE t AS SELECT k, COUNT(*) AS n FROM s GROUP BY k;")).await;
        sql.has_tasks().await;
        grow(&cluster, 2).await;
        state_becomes(&sql, "ERROR", "terminate the query and create it again").await;
        sql.server.stop().await;
    });
}

#[test]
fn final_results_need_no_later_record_in_their_own_partition() {
    with_node(async |cluster| {
        cluster.create("s", 2).await;
        let sql = cluster.sql(&[("ksql.streams.watermark.idle.ms", "1000")]).await;
        sql.execute(STREAM).await;
        write_at(&cluster, "s", &[(0, 1, 0), (0, 2, 0), (1, 3, 0), (1, 4, 0), (0, 9, 5 * MINUTE)]).await;
        let windows = ["TUMBLING (SIZE 1 MINUTE", "SESSION (1 MINUTE"];
        for (number, (window, by)) in windows.iter().flat_map(|window| [(window, "v"), (window, "k")]).enumerate() {
            // The later record does not even reach the aggregation.
            let from = format!("FROM s WINDOW {window}, GRACE PERIOD 1 SECOND) WHERE v < 9 GROUP BY {by} EMIT FINAL");
            sql.execute(&format!("CREATE TABLE t{number} AS SELECT {by} AS g, MAX(v) AS v {from};")).await;
            assert_eq!(sql.rows(&format!("SELECT COUNT(*) {from} LIMIT 4;")).await, vec![json!([1]); 4]);
            assert_eq!(values(&cluster, &format!("T{number}"), 4).await, [1, 2, 3, 4], "{from}");
        }
        sql.server.stop().await;
    });
}

#[test]
fn a_query_of_an_earlier_release_closes_windows_only_by_their_own_rows() {
    with_node(async |cluster| {
        const COMMANDS: &str = "_confluent-ksql-default__command_topic";
        let select = "SELECT k, COUNT(*) AS v FROM s WINDOW TUMBLING (SIZE 1 MINUTE, GRACE PERIOD 0 SECONDS) \
            WHERE v < 9 GROUP BY k EMIT FINAL;";
        for topic in [COMMANDS, "s", "OLD"] {
            cluster.create(topic, 1).await;
        }
        let stored = |statement: &str| {
            let properties = json!({ "ksql.ottla.defaults": "2", "ottla.sql.expression.version": "2" });
            json!({ "statement": statement, "originalProperties": properties, "version": 18 }).to_string()
        };
        let old = stored(&format!("CREATE TABLE old AS {select}"));
        cluster
            .produce(COMMANDS, &[(r#""stream/`S`/create""#, stored(STREAM)), (r#""table/`OLD`/create""#, old)])
            .await;
        let sql = cluster.sql(&[]).await;
        let set = |value| format!("SET 'ottla.sql.emit.final.across.partitions'='{value}';");
        assert!(sql.ksql(&set("maybe")).await.is_err());
        sql.execute(&format!("{} CREATE TABLE chosen AS {select}", set("false"))).await;
        sql.execute(&format!("CREATE TABLE recent AS {select}")).await;
        sql.has_tasks().await;
        write_at(&cluster, "s", &[(0, 1, 0), (0, 9, 5 * MINUTE)]).await;
        assert_eq!(values(&cluster, "RECENT", 1).await, [1]);
        write_at(&cluster, "s", &[(0, 1, 1), (0, 2, 5 * MINUTE)]).await;
        for topic in ["OLD", "CHOSEN"] {
            assert_eq!(values(&cluster, topic, 1).await, [2], "{topic}");
        }
        sql.server.stop().await;
    });
}

#[test]
fn the_time_of_a_joined_table_closes_no_window() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[("ksql.streams.watermark.idle.ms", "0")]).await;
        for topic in ["s", "names"] {
            cluster.create(topic, 2).await;
        }
        write_at(&cluster, "names", &[(0, 1, 0), (0, 2, 0), (0, 3, 100 * MINUTE), (1, 4, 100 * MINUTE)]).await;
        sql.execute(&format!(
            "{STREAM} CREATE TABLE names (k STRING PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='names', VALUE_FORMAT='JSON');
            CREATE TABLE t AS SELECT s.v AS g, COUNT(*) AS v FROM s JOIN names ON s.k = names.k
            WINDOW TUMBLING (SIZE 1 MINUTE, GRACE PERIOD 0 SECONDS) GROUP BY s.v EMIT FINAL;"
        ))
        .await;
        for time_ms in [1, 2] {
            write_at(&cluster, "s", &[(0, 1, time_ms)]).await;
            let is_reached = async || explain(&sql).await["queryDescription"]["eventTime"]["watermark"] == time_ms;
            eventually("the watermark is the time of the stream", is_reached).await;
        }
        write_at(&cluster, "s", &[(0, 1, 3), (0, 2, 2 * MINUTE)]).await;
        assert_eq!(values(&cluster, "T", 1).await, [3]);
        sql.server.stop().await;
    });
}

#[test]
fn a_query_skips_nothing_while_a_permission_is_withdrawn() {
    with_runtime(async || {
        let node = Node::start_with(&[
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("allow.everyone.if.no.acl.found", "true"),
            ("ottla.schema.registry.listener", ""),
        ])
        .await;
        let (cluster, properties) = (&node.cluster, [LATEST, EXACTLY_ONCE]);
        let admin = cluster.admin().await;
        cluster.create("s", 1).await;
        let mut sql = cluster.sql(&properties).await;
        sql.execute(&format!("{STREAM} {COUNT}")).await;
        // An ACL that allows one operation forbids the others. `Write` implies `Describe`.
        let cases = [Operation::Write, Operation::Create].into_iter().flat_map(|only| [(only, false), (only, true)]);
        for (round, (only, stops)) in (1..).zip(cases) {
            let acl = AclBinding {
                resource_type: ResourceType::Topic.code(),
                resource_name: "s".into(),
                pattern_type: PatternType::Literal.code(),
                principal: "User:ANONYMOUS".into(),
                host: "*".into(),
                operation: only.code(),
                permission_type: PermissionType::Allow.code(),
            };
            let withdraw = async {
                write(cluster, &[(0, 1)]).await;
                admin.create_acls(std::slice::from_ref(&acl)).await.unwrap().remove(0).unwrap();
            };
            if stops {
                sql.server.stop().await;
                Box::pin(withdraw).await;
                sql = cluster.sql(&properties).await;
            } else {
                Box::pin(withdraw).await;
            }
            state_becomes(&sql, "ERROR", "TOPIC_AUTHORIZATION_FAILED").await;
            admin.delete_acls(&acl.to_filter()).await.unwrap();
            state_becomes(&sql, "RUNNING", "").await;
            write(cluster, &[(0, 1)]).await;
            counts(&sql, &[(1, 2 * round)]).await;
        }
        sql.server.stop().await;
    });
}

#[test]
fn the_retention_of_an_output_stream_counts_from_the_write() {
    with_runtime(async || {
        let node =
            Node::start_with(&[("log.retention.check.interval.ms", "50"), ("log.initial.task.delay.ms", "0")]).await;
        let (cluster, now_ms) = (&node.cluster, time::wall_clock_ms());
        let (sql, admin) =
            (cluster.sql(&[("ksql.streams.processing.guarantee", "at_least_once")]).await, cluster.admin().await);
        let start = async |topic| {
            state_topic::offset(&admin, &TopicPartition::new(topic, 0), OffsetSpec::Earliest).await.unwrap()
        };
        sql.execute(
            "CREATE STREAM s (k STRING KEY, v BIGINT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1, TIMESTAMP='v');
            CREATE STREAM u AS SELECT * FROM s; CREATE STREAM brief WITH (RETENTION_MS=1000) AS SELECT * FROM s;",
        )
        .await;
        write_at(cluster, "s", &[(0, 1, now_ms), (0, 2, now_ms)]).await;
        assert_eq!(values(cluster, "U", 2).await, [1, 2]);
        // The deletions prove that retention has run since the records were written.
        cluster.create("plain", 1).await;
        write_at(cluster, "plain", &[(0, 1, 1)]).await;
        eventually("an old record expires", async || start("plain").await == 1).await;
        eventually("the output expires after its retention", async || start("BRIEF").await >= 3).await;
        assert_eq!(start("U").await, 0);
        sql.execute(&COUNT.replace("FROM s", "FROM u")).await;
        counts(&sql, &[(1, 1), (2, 1)]).await;
        assert_eq!(sql.rows("SELECT ROWTIME FROM u EMIT CHANGES LIMIT 2;").await, [json!([1]), json!([2])]);

        admin.delete_records(&[(TopicPartition::new("U", 0), 2)].into()).await.unwrap();
        let pushed = crate::server::scans::response(&sql, "v FROM u EMIT CHANGES LIMIT 1", &json!({})).await;
        assert!(pushed.contains("input_deleted"), "{pushed}");
        sql.server.stop().await;
    });
}

#[test]
fn the_retention_of_a_windowed_table_counts_from_the_write() {
    with_runtime(async || {
        let node =
            Node::start_with(&[("log.retention.check.interval.ms", "50"), ("log.initial.task.delay.ms", "0")]).await;
        let cluster = &node.cluster;
        let (sql, admin) =
            (cluster.sql(&[("ksql.streams.processing.guarantee", "at_least_once")]).await, cluster.admin().await);
        let start = async |topic| {
            state_topic::offset(&admin, &TopicPartition::new(topic, 0), OffsetSpec::Earliest).await.unwrap()
        };
        sql.execute(&STREAM.replace("'JSON'", "'JSON', PARTITIONS=1, TIMESTAMP='v'").replace("INT", "BIGINT")).await;
        let select = "AS SELECT k, MAX(v) AS v FROM s WINDOW TUMBLING (SIZE 1 MINUTE, GRACE PERIOD 0 SECONDS) \
            GROUP BY k EMIT FINAL;";
        let now_ms = time::wall_clock_ms();
        write_at(cluster, "s", &[(0, 1, now_ms), (0, 2, now_ms), (0, 300_000, now_ms)]).await;
        for (topic, with, marker_ms) in [("U", "", "604800000"), ("W", "WITH (RETENTION_MS=900000000)", "900000000")] {
            let created = sql.execute(&format!("CREATE TABLE {topic} {with} {select}")).await;
            assert_eq!(created[0]["warnings"], json!([]));
            assert_eq!(values(cluster, topic, 2).await, [1, 2]);
            let configs = admin.describe_configs(&ConfigResource::Topic(topic.to_owned())).await.unwrap();
            let found = configs.iter().find(|config| config.name == "delete.retention.ms").unwrap();
            assert_eq!(found.value.as_deref(), Some(marker_ms));
        }
        // The deletion proves that retention has run since the windows were written.
        cluster.create("plain", 1).await;
        write_at(cluster, "plain", &[(0, 1, 1)]).await;
        eventually("an old record expires", async || start("plain").await == 1).await;
        assert_eq!((start("U").await, start("W").await), (0, 0));
        sql.has("SELECT v FROM w ORDER BY v;", &[json!([1]), json!([2])]).await;
        assert_eq!(sql.execute("SHOW QUERIES;").await[0]["warnings"], json!([]));

        // An existing topic keeps its delete.retention.ms of one day.
        cluster.create("T", 1).await;
        let policy = [("cleanup.policy".to_owned(), ConfigChange::Set("compact,delete".to_owned()))];
        admin.alter_configs(&ConfigResource::Topic("T".to_owned()), &policy, false).await.unwrap();
        let created = sql.execute(&format!("CREATE TABLE t {select}")).await;
        assert_eq!(created[0]["warnings"][0]["code"], "output_retention");
        state_becomes(&sql, "RUNNING", "Raise the topic's delete.retention.ms").await;
        sql.server.stop().await;
    });
}

#[test]
fn state_from_a_recreated_topic_is_reported_until_its_query_is_created_again() {
    with_node(async |cluster| {
        const TABLE: &str =
            "CREATE SOURCE TABLE tb (k STRING PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');";
        for stops in [false, true] {
            let service = [("ksql.service.id", if stops { "stopped" } else { "running" })];
            let warned = async |sql: &Sql| {
                let warnings = sql.execute("SHOW QUERIES;").await[0]["warnings"].take();
                let replaced = warnings.as_array().unwrap().iter().filter(|found| found["code"] == "source_replaced");
                // A consumer also reports the change, with a partition as its subject, for queries without state too.
                let replaced = replaced.filter(|found| found["message"].as_str().unwrap().contains("the topic s was"));
                let name = |found: &Json| found["message"].as_str().unwrap().split('_').nth(1).unwrap().to_owned();
                Vec::from_iter(BTreeSet::from_iter(replaced.map(name))).join(" ")
            };
            let pulled = async |sql: &Sql, query| crate::server::scans::response(sql, query, &json!({})).await;
            if !stops {
                cluster.create("s", 1).await;
                cluster.create("e", 1).await;
            }
            write(&cluster, &[(0, 1)]).await;
            let mut sql = cluster.sql(&service).await;
            let count = "TABLE t AS SELECT v, COUNT(*) AS n FROM tb GROUP BY v;";
            sql.execute(&format!(
                "{TABLE} {STREAM} {} CREATE {count} CREATE STREAM copied AS SELECT * FROM s;
                CREATE STREAM joined AS SELECT e.k, tb.v FROM e JOIN tb ON e.k = tb.k;",
                STREAM.replace(" s ", " e ").replace("'s'", "'e'")
            ))
            .await;
            counts(&sql, &[(1, 1)]).await;
            assert_eq!(warned(&sql).await, "");
            if !stops {
                recreate(&cluster, 1).await;
                eventually("running queries warn", async || warned(&sql).await == "JOINED T TB").await;
                sql.execute(&format!("CREATE OR REPLACE {count}")).await;
            }
            sql.server.stop().await;
            if stops {
                recreate(&cluster, 1).await;
            }
            sql = cluster.sql(&service).await;
            eventually("restarted queries warn", async || warned(&sql).await == "JOINED T TB").await;
            for query in ["* FROM tb", "* FROM tb WHERE k = '1'", "* FROM t", "* FROM t ORDER BY v"] {
                eventually(query, async || pulled(&sql, query).await.contains("source_replaced")).await;
            }
            sql.execute(&format!("DROP STREAM joined DELETE TOPIC; DROP TABLE t DELETE TOPIC; DROP TABLE tb; {TABLE}"))
                .await;
            write(&cluster, &[(0, 1)]).await;
            sql.has("SELECT v FROM tb;", &[json!([1])]).await;
            assert_eq!(warned(&sql).await, "");
            sql.server.stop().await;
        }
    });
}

#[test]
fn the_warning_about_a_failed_marker_describes_the_past() {
    with_runtime(async || {
        let node = Node::start_with(&[
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("allow.everyone.if.no.acl.found", "true"),
            ("ottla.schema.registry.listener", ""),
        ])
        .await;
        let cluster = &node.cluster;
        let sql = cluster.sql(&[("ksql.streams.processing.guarantee", "at_least_once")]).await;
        sql.execute(&STREAM.replace("'JSON'", "'JSON', PARTITIONS=1, TIMESTAMP='v'").replace("INT", "BIGINT")).await;
        let acl = AclBinding {
            resource_type: ResourceType::TransactionalId.code(),
            resource_name: "_confluent-ksql-default_query".into(),
            pattern_type: PatternType::Prefixed.code(),
            principal: "User:ANONYMOUS".into(),
            host: "*".into(),
            operation: Operation::Write.code(),
            permission_type: PermissionType::Deny.code(),
        };
        cluster.admin().await.create_acls(&[acl]).await.unwrap().remove(0).unwrap();
        sql.execute("CREATE STREAM t AS SELECT * FROM s;").await;
        write(cluster, &[(0, 1)]).await;
        state_becomes(&sql, "RUNNING", "earlier writes to T were not protected").await;
        sql.server.stop().await;
    });
}
