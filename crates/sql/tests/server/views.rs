//! Materialized views as part of a service. `cargo xtask compat views` compares their results with PostgreSQL's.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::ProducerRecord;
use ottla_client::admin::NewTopic;
use ottla_client::streams_group::{Member, MemberOptions, Subtopology, TaskOffsets, Topology};
use ottla_env::polling::Polling;
use serde_json::{Value as Json, json};

use crate::server::event_time::explain;
use crate::server::scans::{SKIP, check, response};
use crate::server::support::{Cluster, Node, PATIENCE, Sql, eventually, with_node, with_runtime};

const SOURCES: &str = "
    CREATE TABLE products (id STRING PRIMARY KEY, category STRING)
        WITH (KAFKA_TOPIC='products', VALUE_FORMAT='JSON', PARTITIONS=3);
    CREATE STREAM orders (product STRING, amount INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=2);
    INSERT INTO products VALUES ('cup', 'kitchen'); INSERT INTO products VALUES ('pot', 'kitchen');
    INSERT INTO orders VALUES ('cup', 3); INSERT INTO orders VALUES ('pot', 4);";
const TOTALS: &str =
    "SELECT category, SUM(amount) AS total FROM orders o JOIN products p ON o.product = p.id GROUP BY category";

pub(super) async fn refusal(sql: &Sql, statement: &str) -> String {
    let error = sql.ksql(statement).await.err().unwrap_or_else(|| panic!("accepted: {statement}"));
    error["message"].as_str().unwrap().to_owned()
}

/// The topics and groups, other than those of the broker and of the service itself.
async fn resources(cluster: &Cluster) -> BTreeSet<String> {
    let admin = cluster.admin().await;
    let topics = admin.list_topics().await.unwrap().into_iter().map(|topic| topic.name.to_string());
    let all = topics.chain(admin.list_groups().await.unwrap().into_iter().map(|group| group.id));
    all.filter(|name| !name.starts_with('_') || name.contains("CTAS")).collect()
}

#[test]
fn a_view_is_restored_followed_and_dropped() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[("ksql.streams.auto.offset.reset", "latest")]).await;
        sql.execute(SOURCES).await;
        sql.execute(
            "CREATE TABLE k (id INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='kept', FORMAT='JSON', PARTITIONS=1);",
        )
        .await;
        let before = resources(&cluster).await;
        let created = sql.execute(&format!("CREATE MATERIALIZED VIEW t AS {TOTALS};")).await;
        assert_eq!(created[0]["warnings"], json!([]));
        sql.has("SELECT * FROM t;", &[json!(["kitchen", 7])]).await;
        assert_eq!(sql.rows(&format!("{TOTALS};")).await, [json!(["kitchen", 7])]);
        let operators = explain(&sql).await["queryDescription"]["operators"].take();
        let join = operators.as_array().unwrap().iter().find(|operator| operator["kind"] == "JOIN").unwrap();
        assert_eq!(join["growth"], "unbounded");
        sql.server.stop().await;

        let sql = cluster.sql(&[]).await;
        let pushed = sql.rows("SELECT rowkey, category FROM t EMIT CHANGES LIMIT 1;").await;
        assert_eq!(pushed, [json!([r#"["kitchen"]"#, "kitchen"])]);
        sql.execute("CREATE MATERIALIZED VIEW top AS SELECT * FROM t ORDER BY total DESC LIMIT 1;").await;
        sql.execute("INSERT INTO products VALUES ('pot', 'garden');").await;
        sql.has("SELECT * FROM t ORDER BY 1;", &[json!(["garden", 4]), json!(["kitchen", 3])]).await;
        sql.has("SELECT * FROM top;", &[json!(["garden", 4])]).await;
        let listed = sql.execute("SHOW MATERIALIZED VIEWS;").await[0]["tables"].take();
        assert_eq!(Vec::from_iter(listed.as_array().unwrap().iter().map(|view| &view["name"])), ["T", "TOP"]);
        for (statement, cause) in [
            ("DROP MATERIALIZED VIEW t;", "TOP"),
            ("DROP STREAM orders;", "T"),
            ("DROP TABLE top;", "DROP MATERIALIZED VIEW"),
            ("DROP MATERIALIZED VIEW products;", "use DROP TABLE"),
            ("INSERT INTO top (rowkey, total) VALUES ('a', 1);", "TOP"),
            ("CREATE OR REPLACE TABLE top AS SELECT * FROM products;", "is a materialized view"),
            ("CREATE MATERIALIZED VIEW v WITH (KAFKA_TOPIC='products') AS SELECT * FROM orders;", "has records"),
            ("CREATE MATERIALIZED VIEW v AS SELECT * FROM `products`;", "write PRODUCTS"),
            ("CREATE MATERIALIZED VIEW v AS SELECT * FROM `kept`;", "is compacted"),
            ("CREATE TABLE v WITH (KAFKA_TOPIC='TOP') AS SELECT * FROM products;", "belongs to"),
            (
                "CREATE STREAM changes (total BIGINT) WITH (KAFKA_TOPIC='TOP', FORMAT='JSON'); DROP STREAM changes DELETE TOPIC;",
                "belongs to",
            ),
            ("INSERT INTO changes VALUES (1);", "TOP is a materialized view"),
            ("EXPLAIN CREATE MATERIALIZED VIEW v AS SELECT * FROM kept, nowhere;", "NOWHERE does not exist"),
            (&format!("CREATE MATERIALIZED VIEW {} AS SELECT * FROM orders;", "v".repeat(230)), "too long"),
            ("CREATE MATERIALIZED VIEW v WITH (KEY_FORMAT='JSON') AS SELECT * FROM orders;", "KEY_FORMAT"),
            ("SET 'auto.offset.reset'='latest'; CREATE MATERIALIZED VIEW v AS SELECT * FROM orders;", "beginning"),
        ] {
            let message = refusal(&sql, statement).await;
            assert!(message.contains(cause), "{statement} {message}");
        }
        sql.execute("DROP MATERIALIZED VIEW top; DROP MATERIALIZED VIEW t;").await;
        eventually("nothing is left", async || resources(&cluster).await == before).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_view_reads_added_partitions_of_an_undeclared_topic_and_stops_at_another_type() {
    with_runtime(async || {
        let node = Node::start().await;
        let (cluster, registry) = (&node.cluster, node.server.registry().await);
        let sql = cluster.sql(&[("ksql.schema.registry.url", &registry)]).await;
        let keys = Vec::from_iter((0..20).map(|key| key.to_string()));
        let records = Vec::from_iter(keys.iter().map(|key| (key.as_str(), format!(r#"{{"n":{key}}}"#))));
        cluster.create("numbers", 1).await;
        cluster.produce("numbers", &records).await;
        let explained = sql.execute("EXPLAIN CREATE MATERIALIZED VIEW t AS SELECT * FROM numbers;").await;
        assert_eq!(explained[0]["queryDescription"]["fields"], json!([]), "EXPLAIN must not read records");
        let query = "SELECT COUNT(*) AS n, COUNT(DISTINCT n) AS kinds FROM numbers";
        sql.execute(&format!("CREATE MATERIALIZED VIEW t WITH (VALUE_FORMAT='AVRO') AS {query};")).await;
        sql.has("SELECT * FROM t;", &[json!([20, 20])]).await;

        let totals = [("numbers".to_owned(), 4)].into();
        cluster.admin().await.create_partitions(&totals).await.unwrap().remove("numbers").unwrap().unwrap();
        cluster.produce("numbers", &records).await;
        sql.has("SELECT * FROM t;", &[json!([40, 20])]).await;

        cluster.produce("numbers", &[("a", r#"{"n":"many"}"#.to_owned())]).await;
        eventually("the view names the remedy", async || explain(&sql).await.to_string().contains("CREATE STREAM"))
            .await;
        let is_refused = async || response(&sql, "* FROM t", &json!({})).await.contains("cannot read a record");
        eventually("its result is refused", is_refused).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_view_is_refused_while_an_earlier_server_is_in_the_group() {
    with_node(async |cluster| {
        let (sql, admin, group) = (cluster.sql(&[]).await, cluster.admin().await, "_confluent-ksql-default_servers");
        sql.execute(SOURCES).await;
        let commands = vec!["_confluent-ksql-default__command_topic".to_owned()];
        let subtopologies = vec![Subtopology { id: "0".to_owned(), source_topics: commands, ..Subtopology::default() }];
        let options = MemberOptions {
            group_id: group.to_owned(),
            instance_id: None,
            process_id: "127.0.0.1:1".to_owned(),
            topology: Arc::new(Topology { epoch: 0, subtopologies }),
            endpoint: None,
            client_tags: BTreeMap::new(),
            max_poll_interval: PATIENCE,
            offsets: TaskOffsets::default(),
        };
        let (earlier, create) =
            (Member::join(admin.cluster(), options), format!("CREATE MATERIALIZED VIEW t AS {TOTALS};"));
        let has_joined =
            async || admin.describe_streams_group(group).await.is_ok_and(|found| !found.members.is_empty());
        eventually("the earlier server has joined", has_joined).await;
        assert!(refusal(&sql, &create).await.contains("cannot run this view: 127.0.0.1:1"));
        assert!(!resources(&cluster).await.contains("T"));
        earlier.leave().await.unwrap();
        sql.execute(&create).await;
        sql.server.stop().await;
    });
}

#[test]
fn relational_pull_queries_fail_at_errors_and_at_the_memory_limit() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(SOURCES).await;
        cluster.create("numbers", 1).await;
        cluster.produce("numbers", &Vec::from_iter((0..300).map(|n| ("", format!(r#"{{"n":{n}}}"#))))).await;
        let cases = [
            ("COUNT(*) FROM numbers a, numbers b", "[90000]"),
            ("a.n, b.n FROM numbers a, numbers b ORDER BY 2, 1", "ottla.sql.query.memory.max.bytes"),
            ("1 / (a.n - b.n) FROM numbers a JOIN numbers b USING (n)", "zero"),
            ("COALESCE(amount, 0.5) FROM orders WHERE amount = 3", "[3]"),
        ];
        check(&sql, json!({ "ottla.sql.query.memory.max.bytes": 4_000_000 }), &cases).await;

        let endless = "COUNT(*) FROM (SELECT a.n * 300 + b.n n FROM numbers a, numbers b) x, (SELECT c.n * 300 + d.n n FROM numbers c, numbers d) y WHERE x.n + y.n < 0";
        let cancel = async {
            let is_join = |query: &&Json| query["queryString"].as_str().unwrap().contains("numbers d");
            let find = async || {
                let listed = sql.execute("SHOW QUERIES;").await.remove(0);
                Some(listed["queries"].as_array()?.iter().find(is_join)?["id"].as_str()?.to_owned())
            };
            sql.execute(&format!("TERMINATE {};", Polling::DEFAULT.find("the join runs", find).await)).await;
        };
        let properties = json!({ "ottla.sql.query.memory.max.bytes": 100_000_000 });
        let (body, _) = tokio::join!(response(&sql, endless, &properties), cancel);
        assert!(body.contains("canceled"), "{body}");

        sql.server.stop().await;
    });
}

#[test]
fn warnings_about_invalid_rows_survive_a_restart_and_end_with_these_rows() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(SOURCES).await;
        cluster.produce("orders", &[("", "not JSON".to_owned())]).await;
        let create = "CREATE MATERIALIZED VIEW t AS SELECT 12 / (SUM(amount) - 7) AS part FROM orders;";
        sql.execute(create).await;
        let names_remedy = async || explain(&sql).await["queryDescription"]["queryErrors"].to_string().contains(SKIP);
        eventually("the view stops", names_remedy).await;
        sql.execute(&format!("DROP MATERIALIZED VIEW t; SET '{SKIP}'='true'; {create}")).await;
        sql.has("SELECT * FROM t;", &[json!([Json::Null])]).await;
        sql.server.stop().await;

        let sql = cluster.sql(&[]).await;
        let warned = async || {
            let body = response(&sql, "* FROM t", &json!({})).await;
            ["records_skipped", "processing_error"].map(|code| body.contains(code))
        };
        assert_eq!(warned().await, [true, true]);
        for (amount, part) in [(2, json!([6])), (-2, json!([Json::Null])), (3, json!([4]))] {
            sql.execute(&format!("INSERT INTO orders VALUES ('cup', {amount});")).await;
            sql.has("SELECT * FROM t;", &[part]).await;
            assert_eq!(warned().await, [true, amount == -2]);
        }
        sql.server.stop().await;
    });
}

#[test]
fn a_view_keeps_large_rows_and_nulls_in_protobuf() {
    with_runtime(async || {
        let node = Node::start().await;
        let sql = node.cluster.sql(&[("ksql.schema.registry.url", &node.server.registry().await)]).await;
        sql.execute(SOURCES).await;
        let text =
            String::from_iter((0..40_000_u64).map(|n| format!("{:016x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15))));
        node.cluster.produce("products", &[("big", json!({ "category": text }).to_string())]).await;
        sql.execute(
            "CREATE MATERIALIZED VIEW t WITH (VALUE_FORMAT='PROTOBUF') AS SELECT category a, category b, amount
             FROM products LEFT JOIN orders ON product = id WHERE id = 'big';",
        )
        .await;
        sql.has("SELECT LEN(a) + LEN(b), amount FROM t;", &[json!([1_280_000, null])]).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_view_warns_if_it_may_have_missed_a_tombstone_or_has_lost_its_topic() {
    with_runtime(async || {
        let node = Node::start_with(&[("log.cleaner.backoff.ms", "100")]).await;
        let cluster = node.cluster.clone();
        let configs = [
            ("cleanup.policy", "compact"),
            ("delete.retention.ms", "1000"),
            ("segment.ms", "100"),
            ("min.cleanable.dirty.ratio", "0"),
        ];
        let configs = configs.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let topic = NewTopic { name: "products".to_owned(), partitions: Some(1), configs, ..NewTopic::default() };
        cluster.admin().await.create_topic_if_missing(topic, false).await.unwrap();
        let sql = cluster.sql(&[]).await;
        sql.execute(&SOURCES.replace(", PARTITIONS=3", "")).await;
        sql.execute("CREATE MATERIALIZED VIEW t AS SELECT COUNT(*) n FROM products;").await;
        sql.has("SELECT * FROM t;", &[json!([2])]).await;
        sql.server.stop().await;

        let producer = cluster.producer(&[]).await;
        let tombstone = ProducerRecord { topic: "products", key: Some(b"cup"), ..ProducerRecord::default() };
        producer.send(tombstone).await.unwrap().wait().await.unwrap();
        eventually("compaction has removed the tombstone", async || {
            cluster.produce("products", &[("pot", "{}".to_owned())]).await;
            cluster.records("products", 1).await.iter().all(|record| record.key.as_deref() != Some(b"cup"))
        })
        .await;
        let sql = cluster.sql(&[]).await;
        let warns = async || response(&sql, "* FROM t", &json!({})).await.contains("may contain deleted rows");
        eventually("the view warns about the tombstone", warns).await;

        cluster.admin().await.delete_topics(&["T".to_owned()]).await.unwrap().remove("T").unwrap().unwrap();
        cluster
            .admin()
            .await
            .create_topic_if_missing(NewTopic { name: "T".to_owned(), ..NewTopic::default() }, false)
            .await
            .unwrap();
        let warns = async || response(&sql, "* FROM t", &json!({})).await.contains("the topic T was recreated");
        eventually("the view is refused", warns).await;
        sql.server.stop().await;
    });
}
