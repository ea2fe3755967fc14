//! The results and the status of a query that cannot read or write a record.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use ottla_client::TopicPartition;
use ottla_client::admin::NewTopic;
use ottla_http::{Handler, HttpServer, Incoming, Reply, Request, StatusCode};
use ottla_testkit::process::Server;
use serde_json::json;
use tokio::sync::watch;

use crate::server::event_time::explain;
use crate::server::support::{Cluster, Node, Sql, eventually, with_node, with_runtime};

const COUNT: &str = "CREATE TABLE t WITH (VALUE_FORMAT='JSON') AS SELECT v, COUNT(*) AS n FROM s GROUP BY v;";

async fn state_becomes(sql: &Sql, state: &str) {
    eventually(state, async || explain(sql).await["queryDescription"]["state"] == state).await;
}

async fn failed_threads(sql: &Sql) -> u32 {
    let (_, metrics) = sql.client.send(ottla_http::Method::GET, "/metrics", "", "text/plain").await;
    let failed = metrics.lines().find(|line| line.starts_with("ottla_sql_query_failed_threads_total")).unwrap();
    failed.rsplit(' ').next().unwrap().parse().unwrap()
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Mode {
    #[default]
    Up,
    Down,
    Hanging,
    /// Writes get an HTML page with this status.
    Page(StatusCode),
}

/// A registry that returns the same schema for every ID.
#[derive(Debug, Default)]
struct Registry {
    mode: watch::Sender<Mode>,
    failed_writes: AtomicU32,
}

impl Handler for Registry {
    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        let schema = r#"{"type":"record","name":"R","fields":[{"name":"V","type":["null","int"]}]}"#;
        let is_list = request.method() == "GET" && request.uri().path().ends_with("/versions");
        let body = if is_list { json!([1]) } else { json!({ "id": 1, "version": 1, "schema": schema }) };
        let is_write = request.method() == "POST";
        let mode = *self.mode.subscribe().wait_for(|mode| *mode != Mode::Hanging).await.unwrap();
        match mode {
            Mode::Down => ottla_http::text(StatusCode::BAD_GATEWAY, body.to_string()),
            Mode::Page(status) if is_write => {
                self.failed_writes.fetch_add(1, Ordering::Relaxed);
                ottla_http::text(status, "<h1>Maintenance</h1>")
            }
            _ => ottla_http::text(StatusCode::OK, body.to_string()),
        }
    }
}

/// Counts three records into Avro with at-least-once processing. The registry is in `mode` until `check` returns.
async fn count_during(cluster: Cluster, mode: Mode, check: impl AsyncFnOnce(&Sql, &Registry)) {
    let (registry, listen) = (Arc::<Registry>::default(), vec!["127.0.0.1:0".parse().unwrap()]);
    let server = HttpServer::start("registry", listen, Arc::clone(&registry)).await.unwrap();
    let url = format!("http://{}", server.address());
    let properties = [
        ("ksql.schema.registry.url", url.as_str()),
        ("ksql.streams.processing.guarantee", "at_least_once"),
        ("ksql.streams.processing.exception.handler", "LogAndContinueProcessingExceptionHandler"),
        // The aggregation fails when a commit flushes its cache, so the task before it is uncommitted too.
        ("ksql.streams.statestore.cache.max.bytes", "10000000"),
        ("ksql.streams.commit.interval.ms", "2000"),
    ];
    let sql = cluster.sql(&properties).await;
    sql.execute("CREATE STREAM s (v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);").await;
    sql.execute(&COUNT.replace("JSON", "AVRO")).await;
    sql.has_tasks().await;
    registry.mode.send_replace(mode);
    let record = |v: i32| ("k", json!({ "v": v }).to_string());
    cluster.produce("s", &[1, 1, 1].map(record)).await;
    check(&sql, &registry).await;
    registry.mode.send_replace(Mode::Up);
    // Any repeated records precede this one.
    cluster.produce("s", &[record(2)]).await;
    sql.has("SELECT n FROM t WHERE v = 2;", &[json!([1])]).await;
    assert_eq!(sql.rows("SELECT n FROM t WHERE v = 1;").await, [json!([3])]);
    let written = cluster.records("T", 2).await;
    assert_eq!(written[0].key.as_deref(), Some(1_i32.to_be_bytes().as_slice()));
    state_becomes(&sql, "RUNNING").await;
    sql.server.stop().await;
}

#[test]
fn a_count_stays_exact_while_a_proxy_answers_registry_writes() {
    with_node(|cluster| {
        count_during(cluster, Mode::Page(StatusCode::OK), async |sql, _| {
            eventually("the thread has failed", async || failed_threads(sql).await > 0).await;
            let status = explain(sql).await;
            assert_eq!(status["queryDescription"]["state"], "WAITING", "{status}");
            assert!(status.to_string().contains("status 200 without JSON"), "{status}");
        })
    });
}

#[test]
fn a_refused_schema_is_an_error_without_skipped_rows_or_a_restart_loop() {
    with_node(|cluster| {
        count_during(cluster, Mode::Page(StatusCode::FORBIDDEN), async |sql, registry| {
            state_becomes(sql, "ERROR").await;
            eventually("the write is retried", async || registry.failed_writes.load(Ordering::Relaxed) >= 4).await;
            assert_eq!(failed_threads(sql).await, 1);
        })
    });
}

#[test]
fn a_query_is_waiting_before_its_registry_request_times_out() {
    with_node(|cluster| {
        count_during(cluster, Mode::Hanging, async |sql, _| {
            state_becomes(sql, "WAITING").await;
            assert_eq!(failed_threads(sql).await, 0);
        })
    });
}

#[test]
fn a_query_waits_at_its_record_during_a_registry_outage() {
    with_node(async |cluster| {
        let (registry, listen) = (Arc::<Registry>::default(), vec!["127.0.0.1:0".parse().unwrap()]);
        let server = HttpServer::start("registry", listen, Arc::clone(&registry)).await.unwrap();
        let sql = cluster.sql(&[("ksql.schema.registry.url", &format!("http://{}", server.address()))]).await;
        sql.execute(&format!(
            "CREATE STREAM a WITH (KAFKA_TOPIC='a', VALUE_FORMAT='AVRO', PARTITIONS=1);
            CREATE STREAM s WITH (VALUE_FORMAT='JSON') AS SELECT * FROM a; {COUNT}"
        ))
        .await;
        let record = |id: char| ("k", format!("\0\0\0\0{id}\x02\x02"));
        cluster.produce("a", &[record('\x01')]).await;
        sql.has("SELECT n FROM t WHERE v = 1;", &[json!([1])]).await;
        registry.mode.send_replace(Mode::Down);
        cluster.produce("a", &['\x01', '\x01', '\x02', '\x01'].map(record)).await;
        let status = async || sql.execute("SHOW QUERIES;").await[0].to_string();
        eventually("the record is named", async || status().await.contains("is waiting: offset 3 of a-0")).await;
        assert!(status().await.contains("WAITING:1"));
        sql.has("SELECT n FROM t WHERE v = 1;", &[json!([3])]).await;
        registry.mode.send_replace(Mode::Up);
        sql.has("SELECT n FROM t WHERE v = 1;", &[json!([5])]).await;
        eventually("both queries run", async || status().await.matches("RUNNING:1").count() == 2).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_restart_loop_is_an_error_until_it_ends_and_repeats_no_record() {
    with_node(async |cluster| {
        let guarantee = ("ksql.streams.processing.guarantee", "at_least_once");
        let sql = cluster.sql(&[("ksql.fail.on.deserialization.error", "true"), guarantee]).await;
        cluster.create("s", 1).await;
        cluster.produce("s", &[r#"{"v":1}"#, "invalid", r#"{"v":1}"#].map(|value| ("k", value.to_owned()))).await;
        sql.execute(&format!("CREATE STREAM s (v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON'); {COUNT}")).await;
        state_becomes(&sql, "ERROR").await;
        eventually("three threads have failed", async || {
            assert_eq!(explain(&sql).await["queryDescription"]["state"], "ERROR");
            failed_threads(&sql).await >= 3
        })
        .await;
        cluster.admin().await.delete_records(&[(TopicPartition::new("s", 0), 2)].into()).await.unwrap();
        state_becomes(&sql, "RUNNING").await;
        sql.has("SELECT SUM(n) FROM t;", &[json!([2])]).await;
        assert_eq!(explain(&sql).await["queryDescription"]["queryErrors"], json!([]));
        assert_eq!(explain(&sql).await["warnings"][0]["code"], "input_deleted");
        sql.server.stop().await;
    });
}

/// Starts a second broker, which has the only replica of partition 1 of a new topic.
async fn add_broker(first: &Node, name: &str) -> Server {
    let second = first.server.add_broker(2, &[]).await;
    first.cluster.assign(name, &[&[1], &[2]]).await;
    second
}

#[test]
fn the_status_and_key_lookups_report_an_offline_source_partition() {
    with_runtime(async || {
        let first = Box::pin(Node::start_with(&[("default.replication.factor", "1")])).await;
        let mut second = Box::pin(add_broker(&first, "s")).await;
        // All other topics are created on the first node.
        second.stop().await.unwrap();
        let sql = first.cluster.sql(&[("ksql.streams.auto.offset.reset", "earliest")]).await;
        sql.execute("CREATE STREAM s (k STRING KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON');").await;
        sql.execute("CREATE TABLE t WITH (KAFKA_TOPIC='counts') AS SELECT k, COUNT(*) AS n FROM s GROUP BY k;").await;
        // The key `a` belongs to partition 0.
        first.cluster.produce("s", &[("a", json!({ "v": 1 }).to_string())]).await;
        first.cluster.records("counts", 1).await;
        for state in ["WAITING", "RUNNING"] {
            let is_offline = state == "WAITING";
            eventually(state, async || {
                let status = explain(&sql).await;
                status["queryDescription"]["state"] == state
                    && status.to_string().contains("the partition s-1 is offline") == is_offline
            })
            .await;
            // A lookup can fail during a rebalance, or become a scan if the brokers are slow.
            for query in
                ["SELECT n FROM t WHERE k = 'a';", "SELECT * FROM counts WHERE KEY = 'a';", "SELECT SUM(n) FROM t;"]
            {
                eventually(&format!("{query} reflects {state}"), async || {
                    let (status, result) = sql.query(query).await;
                    status == 200 && result.to_string().contains("the state WAITING") == is_offline
                })
                .await;
            }
            if is_offline {
                second.start().await.unwrap();
            }
        }
        sql.server.stop().await;
    });
}

#[test]
fn the_status_reports_an_offline_sink_partition() {
    check_offline_output("counts");
}

#[test]
fn the_status_reports_an_offline_changelog_partition() {
    check_offline_output("_confluent-ksql-default_query_CTAS_T_1-Aggregate-Aggregate-Materialize-changelog");
}

fn check_offline_output(topic: &str) {
    with_runtime(async || {
        let first = Box::pin(Node::start_with(&[("default.replication.factor", "1")])).await;
        let mut second = Box::pin(add_broker(&first, topic)).await;
        // All other topics are created on the first node.
        second.stop().await.unwrap();
        let sql = first.cluster.sql(&[("ksql.streams.auto.offset.reset", "earliest")]).await;
        sql.execute("CREATE STREAM s (k STRING KEY, v INT) WITH (KAFKA_TOPIC='s', PARTITIONS=2, VALUE_FORMAT='JSON');")
            .await;
        sql.execute("CREATE TABLE t WITH (KAFKA_TOPIC='counts') AS SELECT k, COUNT(*) AS n FROM s GROUP BY k;").await;
        first.cluster.produce("s", &[("a", json!({ "v": 1 }).to_string())]).await;
        let cause = format!("the partition {topic}-1 is offline");
        eventually("the query waits", async || {
            let status = explain(&sql).await;
            status["queryDescription"]["state"] == "WAITING" && status.to_string().contains(&cause)
        })
        .await;
        // A scan needs all partitions of the sink.
        if topic != "counts" {
            eventually("a scan warns", async || {
                let (status, result) = sql.query("SELECT SUM(n) FROM t;").await;
                status == 200 && result.to_string().contains("the state WAITING")
            })
            .await;
        }
        second.start().await.unwrap();
        state_becomes(&sql, "RUNNING").await;
        first.cluster.records("counts", 1).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_sink_with_too_few_replicas_keeps_a_count_exact() {
    check_too_few_replicas(&[("ksql.streams.processing.guarantee", "at_least_once")]);
}

#[test]
fn a_sink_with_too_few_replicas_does_not_block_lookups_in_a_transaction() {
    check_too_few_replicas(&[("ksql.streams.processing.guarantee", "exactly_once_v2")]);
}

fn check_too_few_replicas(properties: &[(&str, &str)]) {
    const LOOKUP: &str = "SELECT n FROM t WHERE k = 'a';";
    with_runtime(async || {
        let first = Box::pin(Node::start_with(&[("default.replication.factor", "1")])).await;
        let mut second = Box::pin(add_broker(&first, "unused")).await;
        let (assignments, configs) = ([(0, vec![1, 2])].into(), [("min.insync.replicas".into(), "2".into())].into());
        let topic = NewTopic { name: "counts".to_owned(), assignments, configs, ..NewTopic::default() };
        first.cluster.create_topic(topic).await;
        // All other topics are created on the first node.
        second.stop().await.unwrap();
        let sql = first.cluster.sql(&[properties, &[("ksql.streams.auto.offset.reset", "earliest")]].concat()).await;
        sql.execute("CREATE STREAM s (k STRING KEY, v INT) WITH (KAFKA_TOPIC='s', PARTITIONS=1, VALUE_FORMAT='JSON');")
            .await;
        sql.execute("CREATE TABLE t WITH (KAFKA_TOPIC='counts') AS SELECT k, COUNT(*) AS n FROM s GROUP BY k;").await;
        first.cluster.produce("s", &[("a", json!({ "v": 1 }).to_string())]).await;
        eventually("the query waits", async || {
            let status = explain(&sql).await;
            status["queryDescription"]["state"] == "WAITING"
                && status.to_string().contains("records cannot be written")
                && status.to_string().contains("counts-0")
        })
        .await;
        eventually("a lookup answers with a warning", async || {
            let (status, result) = sql.query(LOOKUP).await;
            status == 200 && result.to_string().contains("the state WAITING")
        })
        .await;
        second.start().await.unwrap();
        state_becomes(&sql, "RUNNING").await;
        first.cluster.records("counts", 1).await;
        sql.has(LOOKUP, &[json!([1])]).await;
        sql.server.stop().await;
    });
}
