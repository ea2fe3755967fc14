//! A sink that stops at a record, and then skips it, writes every other record once.

use serde_json::json;

use crate::support::{Node, with_node};
use crate::systems::clickhouse::ClickHouse;
use crate::systems::postgres::Postgres;
use crate::systems::sinks::RestWorker;
use crate::systems::with_access;

/// Writes the IDs 0 to 29 from three partitions to the table `orders`, whose constraint rejects 14.
async fn stop_and_repair(node: &Node, connector: &[(&str, &str)]) {
    node.create("orders", 3).await;
    let schema = json!({ "type": "struct", "fields": [{ "field": "id", "type": "int64" }] });
    for id in 0..30 {
        let order = json!({ "schema": schema, "payload": { "id": id } }).to_string();
        node.produce_to("orders", Some(id / 10), &[&order]).await;
    }
    let shared = [connector, &[("topics", "orders"), ("value.converter", "JsonConverter")]].concat();
    let worker = RestWorker::start(node).await;
    worker.put("sink", &shared, &[]).await;
    let failure = worker.failure("sink").await;
    assert!(failure.contains("orders-1 at offset 4"), "{failure}");
    worker.put("sink", &shared, &[("errors.tolerance", "all")]).await;
    worker.runs("sink").await;
    worker.commits("sink", 30).await;
    worker.stop().await;
}

#[test]
#[ignore = "deep: starts PostgreSQL"]
fn the_jdbc_sink_inserts_each_row_once() {
    with_node(|node| async move {
        let Some(postgres) = Postgres::start().await else { return };
        postgres.run("CREATE TABLE orders (id bigint CHECK (id <> 14))");
        let url = postgres.url();
        let own = [("connector.class", "JdbcSink"), ("batch.size", "4"), ("connection.url", &url)];
        stop_and_repair(&node, &[&own[..], &postgres.login()].concat()).await;
        postgres.run("DO $$ BEGIN ASSERT (SELECT count(*) = 29 AND count(DISTINCT id) = 29 FROM orders); END $$");
    });
}

#[test]
#[ignore = "deep: starts ClickHouse"]
fn the_clickhouse_sink_inserts_each_row_once() {
    with_node(|node| async move {
        let Some(clickhouse) = ClickHouse::engine("KeeperMap").await else { return };
        clickhouse
            .run(
                "CREATE TABLE orders (id Int64, CONSTRAINT c CHECK id != 14) ENGINE = MergeTree ORDER BY id \
                  SETTINGS non_replicated_deduplication_window = 100",
            )
            .await;
        stop_and_repair(&node, &with_access(&[("connector.class", "ClickHouseSinkConnector")], &clickhouse.access()))
            .await;
        assert_eq!(clickhouse.run("SELECT count(), uniqExact(id) FROM orders").await, ["29\t29"]);
    });
}
