//! Indexes and replacements of materialized views. `cargo xtask compat postgres` compares their rows with PostgreSQL's.

use serde_json::{Value as Json, json};

use crate::server::scans::{check, response};
use crate::server::support::{Cluster, Node, Sql, eventually, with_node, with_runtime};
use crate::server::views::refusal;

const ORDERS: &str = "
    CREATE STREAM orders (shop STRING, item INT, amount INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=2);
    INSERT INTO orders VALUES ('a', 1, 3); INSERT INTO orders VALUES ('a', 2, 4); INSERT INTO orders VALUES ('b', 1, 5);";
const TOTALS: &str = "SELECT shop, item, SUM(amount) AS total FROM orders GROUP BY shop, item";

async fn plan(sql: &Sql, query: &str) -> String {
    let explained = sql.execute(&format!("EXPLAIN SELECT {query};")).await;
    explained[0]["queryDescription"]["executionPlan"].as_str().unwrap().to_owned()
}

async fn query_ids(sql: &Sql) -> Vec<String> {
    let listed = sql.execute("SHOW QUERIES;").await[0]["queries"].take();
    listed.as_array().unwrap().iter().map(|query| query["id"].as_str().unwrap().to_owned()).collect()
}

async fn check_refusals(sql: &Sql, cases: &[(&str, &str)]) {
    for (statement, cause) in cases {
        let message = refusal(sql, &format!("{statement};")).await;
        assert!(message.contains(cause), "{statement}: {message}");
    }
}

async fn topics_with(cluster: &Cluster, part: &str) -> usize {
    cluster.admin().await.list_topics().await.unwrap().iter().filter(|topic| topic.name.contains(part)).count()
}

/// The properties with which a query fails unless it uses an index.
fn without_scans() -> Json {
    json!({ "ksql.query.pull.table.scan.enabled": "false", "ottla.sql.query.lag.wait.ms": "60000" })
}

#[test]
fn lookups_use_indexes_and_see_earlier_writes() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(&format!("{ORDERS} CREATE MATERIALIZED VIEW t AS {TOTALS}; CREATE INDEX ON t (total);")).await;
        sql.server.stop().await;
        let sql = cluster.sql(&[]).await;
        assert!(
            plan(&sql, "* FROM t WHERE total = 4 AND shop = 'a' AND item = 2")
                .await
                .contains("by SHOP, ITEM, using its")
        );
        assert!(plan(&sql, "* FROM t WHERE total = 4").await.contains("using the index T_TOTAL_IDX"));
        let cases = [
            ("total FROM t WHERE shop = 'a' AND item = 2", "[4]"),
            ("item FROM t WHERE shop = 'a' ORDER BY 1", "[1][2]"),
            ("shop FROM t WHERE total IN (3, 5.0, 5, 6) ORDER BY 1", r#"["a"]["b"]"#),
            (r#"total FROM t WHERE rowkey = '["b",1]'"#, "[5]"),
            ("COUNT(*) FROM t JOIN orders o ON t.item = o.item WHERE t.shop = 'b'", "[2]"),
            ("* FROM t WHERE item = 1", "would scan"),
            ("rowoffset FROM t WHERE shop = 'a'", "would scan"),
        ];
        check(&sql, without_scans(), &cases).await;
        let among = |count: i32| {
            let totals = Vec::from_iter((0..count).map(|total| total.to_string()));
            format!("COUNT(*) FROM t WHERE total IN ({})", totals.join(","))
        };
        check(&sql, without_scans(), &[(&among(10_000), "[3]"), (&among(10_001), "would scan")]).await;
        for total in 5..8 {
            sql.execute("INSERT INTO orders VALUES ('a', 2, 1);").await;
            let query = "total FROM t WHERE total IN (4, 5, 6, 7) AND item = 2";
            check(&sql, without_scans(), &[(query, &format!("[{total}]"))]).await;
        }

        // A scan fails at a row that it cannot read, so a lookup must not hide it.
        cluster.produce("T", &[("foreign", "{".to_owned())]).await;
        assert!(response(&sql, "* FROM t WHERE shop = 'a'", &json!({})).await.contains("skips such records"));
        cluster.produce("T", &[("foreign", "null".to_owned())]).await;
        check(&sql, without_scans(), &cases[1..2]).await;

        let many = String::from_iter((0..100).map(|number| format!("CREATE INDEX i{number} ON t (total);")));
        check_refusals(
            &sql,
            &[
                ("CREATE INDEX ON orders (shop)", "not a materialized view"),
                ("CREATE INDEX ON t (nothing)", "does not exist"),
                ("CREATE INDEX ON t (total)", "already exists"),
                ("CREATE INDEX ON t (item, item)", "twice"),
                ("CREATE UNIQUE INDEX ON t (item)", "UNIQUE is not supported"),
                ("CREATE INDEX ON t (item) WHERE item > 1", "only a list of columns"),
                ("DROP INDEX t_total_idx; DROP INDEX t_total_idx", "No index"),
                (&format!("{many} CREATE INDEX ON t (item)"), "at most 100 indexes"),
                ("DROP MATERIALIZED VIEW t; DROP INDEX i0", "No index"),
            ],
        )
        .await;
        sql.server.stop().await;
    });
}

#[test]
fn a_lookup_scans_if_its_index_does_not_fit() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[("ottla.sql.state.memory.max.bytes", "8000000")]).await;
        let records =
            Vec::from_iter((0..30).map(|item| ("k", json!({ "shop": "x".repeat(100_000), "item": item }).to_string())));
        sql.execute(&format!("{ORDERS} CREATE MATERIALIZED VIEW t AS SELECT * FROM orders;")).await;
        cluster.produce("orders", &records).await;
        sql.has("SELECT COUNT(*) FROM t;", &[json!([33])]).await;
        let created = sql.execute("CREATE INDEX ON t (item);").await;
        assert!(created[0]["warnings"].to_string().contains("ottla.sql.state.memory.max.bytes"), "{created:?}");
        check(&sql, json!({}), &[("COUNT(*) FROM t WHERE item = 1", "[3]")]).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_replacement_keeps_its_dependents_and_writes_only_the_difference() {
    with_runtime(async || {
        let node = Node::start().await;
        let (cluster, registry) = (&node.cluster, node.server.registry().await);
        let properties = [("ksql.schema.registry.url", registry.as_str())];
        let sql = cluster.sql(&properties).await;
        let replace = |query: &str| format!("CREATE OR REPLACE MATERIALIZED VIEW t AS {query}");
        sql.execute(&format!("{ORDERS} CREATE OR REPLACE MATERIALIZED VIEW t WITH (VALUE_FORMAT='AVRO') AS {TOTALS};"))
            .await;
        sql.execute("CREATE MATERIALIZED VIEW d AS SELECT SUM(total) AS total FROM t; CREATE INDEX ON t (shop);").await;
        sql.has("SELECT * FROM d;", &[json!([12])]).await;
        let old = query_ids(&sql).await.pop().unwrap();
        sql.execute(&format!("{};", replace(&format!("{TOTALS} HAVING SUM(amount) > 3")))).await;
        sql.has("SELECT * FROM d;", &[json!([9])]).await;
        let written = sql.rows("SELECT rowkey, total FROM t EMIT CHANGES LIMIT 4;").await;
        assert!(written.contains(&json!([r#"["a",1]"#, null])), "{written:?}");
        eventually("the old query is deleted", async || topics_with(cluster, &old).await == 0).await;

        let by_shop = "SELECT shop, SUM(amount) AS total, COUNT(*) AS n FROM orders GROUP BY shop";
        sql.execute(&format!("{};", replace(by_shop))).await;
        sql.has("SELECT * FROM d;", &[json!([12])]).await;
        check(&sql, without_scans(), &[("* FROM t WHERE shop = 'a'", r#"["a",7,2]"#)]).await;
        sql.server.stop().await;
        let sql = cluster.sql(&properties).await;
        sql.execute("INSERT INTO orders VALUES ('a', 9, 1);").await;
        sql.has("SELECT * FROM t ORDER BY 1;", &[json!(["a", 8, 3]), json!(["b", 5, 1])]).await;
        sql.has("SELECT * FROM d;", &[json!([13])]).await;

        check_refusals(
            &sql,
            &[
                (&replace("SELECT shop FROM orders"), "removes the column `TOTAL`, which D uses"),
                (&replace("SELECT SUM(amount) AS total FROM orders"), "which the index T_SHOP_IDX uses"),
                (&replace("SELECT shop, amount AS total FROM orders"), "cannot change the column `TOTAL`"),
                (
                    &replace("SELECT shop, 1::BIGINT AS total, shop AS item FROM orders"),
                    "cannot change the column `ITEM`",
                ),
                (&replace("SELECT 'a' AS shop, total FROM d"), "its own rows"),
                (
                    &format!("CREATE OR REPLACE MATERIALIZED VIEW t WITH (VALUE_FORMAT='JSON') AS {by_shop}"),
                    "must keep",
                ),
                ("CREATE OR REPLACE MATERIALIZED VIEW orders AS SELECT * FROM d", "name is taken"),
                (&format!("CREATE VIEW p AS SELECT * FROM t; {}", replace(TOTALS)), "cannot change its columns"),
            ],
        )
        .await;
        let proto = |columns| {
            format!(
                "CREATE OR REPLACE MATERIALIZED VIEW b WITH (VALUE_FORMAT='PROTOBUF') AS SELECT {columns} FROM orders"
            )
        };
        check_refusals(&sql, &[(&format!("{}; {}", proto("item, amount"), proto("amount, item")), "by position")])
            .await;
        let first = (0..2).map(|number| (ottla_client::TopicPartition::new("orders", number), -1));
        cluster.admin().await.delete_records(&first.collect()).await.unwrap();
        check_refusals(&sql, &[(&replace(by_shop), "cannot read the whole history")]).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_replacement_that_cannot_catch_up_leaves_the_old_view() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(&format!("{ORDERS} CREATE MATERIALIZED VIEW t AS SELECT shop, item FROM orders;")).await;
        cluster.produce("orders", &[("k", r#"{"shop":"c","amount":"many"}"#.to_owned())]).await;
        let before = query_ids(&sql).await;
        let replace = "CREATE OR REPLACE MATERIALIZED VIEW t AS SELECT shop, amount FROM orders;";
        let created = sql.execute(replace).await;
        assert_eq!(created[0]["warnings"][0]["code"], "view_catching_up");
        sql.execute("INSERT INTO orders VALUES ('d', 1, 1);").await;
        sql.has("SELECT COUNT(*), COUNT(item) FROM t;", &[json!([5, 4])]).await;
        let cases = [
            ("CREATE INDEX ON t (item)", "removes the column"),
            ("CREATE VIEW p AS SELECT 1 FROM t", "cannot change its columns"),
        ];
        check_refusals(&sql, &cases).await;
        let id = created[0]["commandStatus"]["queryId"].as_str().unwrap();
        sql.execute(&format!("TERMINATE {id};")).await;
        assert_eq!(query_ids(&sql).await, before);
        eventually("its topics are deleted", async || topics_with(&cluster, id).await == 0).await;

        sql.execute(replace).await;
        sql.execute(&format!("SET 'ottla.sql.query.skip.unreadable.records'='true'; {replace}")).await;
        sql.has("SELECT COUNT(*), SUM(amount) FROM t;", &[json!([4, 13])]).await;
        assert_eq!(query_ids(&sql).await.len(), 1);
        sql.execute("DROP MATERIALIZED VIEW t;").await;
        eventually("nothing is left", async || topics_with(&cluster, "CTAS").await == 0).await;
        sql.server.stop().await;
    });
}
