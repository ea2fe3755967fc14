//! The results and the status of a query that cannot read a record.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_client::TopicPartition;
use ottla_http::{Handler, HttpServer, Incoming, Reply, Request, StatusCode};
use serde_json::json;

use crate::server::event_time::explain;
use crate::server::support::{Sql, eventually, with_node};

const COUNT: &str = "CREATE TABLE t WITH (VALUE_FORMAT='JSON') AS SELECT v, COUNT(*) AS n FROM s GROUP BY v;";

async fn state_becomes(sql: &Sql, state: &str) {
    eventually(state, async || explain(sql).await["queryDescription"]["state"] == state).await;
}

/// A registry that returns the same schema for every ID.
#[derive(Debug, Default)]
struct Registry {
    is_down: AtomicBool,
}

impl Handler for Registry {
    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        let schema = r#"{"type":"record","name":"R","fields":[{"name":"V","type":["null","int"]}]}"#;
        let is_list = request.method() == "GET" && request.uri().path().ends_with("/versions");
        let body = if is_list { json!([1]) } else { json!({ "id": 1, "version": 1, "schema": schema }) };
        let is_down = self.is_down.load(Ordering::Relaxed);
        ottla_http::text(if is_down { StatusCode::BAD_GATEWAY } else { StatusCode::OK }, body.to_string())
    }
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
        registry.is_down.store(true, Ordering::Relaxed);
        cluster.produce("a", &['\x01', '\x01', '\x02', '\x01'].map(record)).await;
        let status = async || sql.execute("SHOW QUERIES;").await[0].to_string();
        eventually("the record is named", async || status().await.contains("is waiting: offset 3 of a-0")).await;
        assert!(status().await.contains("WAITING:1"));
        sql.has("SELECT n FROM t WHERE v = 1;", &[json!([3])]).await;
        registry.is_down.store(false, Ordering::Relaxed);
        sql.has("SELECT n FROM t WHERE v = 1;", &[json!([5])]).await;
        eventually("both queries run", async || status().await.matches("RUNNING:1").count() == 2).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_restart_loop_is_an_error_until_it_ends_and_repeats_no_record() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[("ksql.fail.on.deserialization.error", "true")]).await;
        cluster.create("s", 1).await;
        cluster.produce("s", &[r#"{"v":1}"#, "invalid", r#"{"v":1}"#].map(|value| ("k", value.to_owned()))).await;
        sql.execute(&format!("CREATE STREAM s (v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON'); {COUNT}")).await;
        state_becomes(&sql, "ERROR").await;
        eventually("three threads have failed", async || {
            assert_eq!(explain(&sql).await["queryDescription"]["state"], "ERROR");
            let (_, metrics) = sql.client.send(ottla_http::Method::GET, "/metrics", "", "text/plain").await;
            let failed = metrics.lines().find(|line| line.starts_with("ottla_sql_query_failed_threads_total")).unwrap();
            failed.rsplit(' ').next().unwrap().parse::<u32>().unwrap() >= 3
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
