//! Schemas that other clients registered, and a schema registry that does not respond.

use std::net::IpAddr;
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_env::net::TcpListener;
use ottla_env::time;
use ottla_http::{Handler, HttpServer, Incoming, Method, Reply, Request, StatusCode};
use serde_json::{Value as Json, json};

use crate::server::scans::response;
use crate::server::support::{Node, PATIENCE, Rest, eventually, with_runtime};

const URL: &str = "ksql.schema.registry.url";

/// Registers a schema under a chosen id.
async fn import(node: &Node, subject: &str, id: i32, schema_type: &str, schema: &Json) {
    let registry = Rest::new(&node.server.registry().await);
    let version = json!({ "id": id, "version": 1, "schemaType": schema_type, "schema": schema.to_string() });
    for (method, path, body) in [
        (Method::PUT, format!("/mode/{subject}"), json!({ "mode": "IMPORT" })),
        (Method::POST, format!("/subjects/{subject}/versions"), version),
        (Method::PUT, format!("/mode/{subject}"), json!({ "mode": "READWRITE" })),
    ] {
        let (status, answer) = registry.send(method, &path, &body.to_string(), "application/json").await;
        assert_eq!(status, 200, "{path}: {answer}");
    }
}

#[test]
fn a_foreign_key_join_finds_keys_with_another_schema_id() {
    with_runtime(async || {
        let node = Node::start().await;
        let sql = node.cluster.sql(&[(URL, &node.server.registry().await)]).await;
        for (table, id, column) in [("sales", 11, "shop BIGINT"), ("shops", 12, "town STRING")] {
            import(&node, &format!("{table}-key"), id, "AVRO", &json!("long")).await;
            sql.execute(&format!(
                "CREATE TABLE {table} ({column})
                WITH (KAFKA_TOPIC='{table}', KEY_FORMAT='AVRO', KEY_SCHEMA_ID={id}, VALUE_FORMAT='JSON', PARTITIONS=4);"
            ))
            .await;
        }
        sql.execute(
            "CREATE TABLE j AS SELECT sales.rowkey AS id, town FROM sales JOIN shops ON sales.shop = shops.rowkey;",
        )
        .await;
        for n in 1..=8 {
            sql.execute(&format!("INSERT INTO shops VALUES ({n}, 't{n}'); INSERT INTO sales VALUES (10{n}, {n});"))
                .await;
        }
        for n in 1..=8 {
            sql.has(&format!("SELECT id FROM j WHERE town = 't{n}';"), &[json!([100 + n])]).await;
        }
        sql.server.stop().await;
    });
}

#[test]
fn a_json_property_that_is_not_required_is_omitted() {
    with_runtime(async || {
        let node = Node::start().await;
        let sql = node.cluster.sql(&[(URL, &node.server.registry().await)]).await;
        sql.execute("CREATE STREAM s (a BIGINT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1); INSERT INTO s VALUES (7);").await;
        for (id, required) in [(1, json!([])), (2, json!(["A"]))] {
            let properties = json!({ "A": { "type": "integer" }, "NOTE": { "type": "string" } });
            let schema = json!({ "type": "object", "properties": properties, "required": required });
            import(&node, &format!("O{id}-value"), id, "JSON", &schema).await;
            sql.execute(&format!(
                "CREATE STREAM o{id} WITH (VALUE_FORMAT='JSON_SR', VALUE_SCHEMA_ID={id}) AS SELECT a FROM s;
                CREATE STREAM r{id} WITH (KAFKA_TOPIC='O{id}', VALUE_FORMAT='JSON_SR', VALUE_SCHEMA_ID={id});"
            ))
            .await;
            sql.has(&format!("SELECT a, note FROM r{id};"), &[json!([7, null])]).await;
        }
        sql.execute("INSERT INTO r1 VALUES (NULL, 'x'); INSERT INTO r1 VALUES (NULL, NULL);").await;
        let records = node.cluster.records("O1", 3).await;
        let texts: Vec<_> =
            records.iter().map(|record| String::from_utf8_lossy(&record.value.as_deref().unwrap()[5..])).collect();
        assert_eq!(texts, [r#"{"A":7}"#, r#"{"NOTE":"x"}"#, "{}"]);
        let error = sql.ksql("INSERT INTO r2 VALUES (NULL, 'x');").await.unwrap_err();
        assert!(error.to_string().contains("required"), "{error}");
        sql.server.stop().await;
    });
}

#[test]
fn a_silent_registry_delays_only_statements_that_need_it() {
    with_runtime(async || {
        let node = Node::start().await;
        let sql = node.cluster.sql(&[(URL, &node.server.registry().await)]).await;
        import(&node, "a-key", 1, "AVRO", &json!("long")).await;
        sql.execute(
            "CREATE STREAM a (v INT) WITH (KAFKA_TOPIC='a', FORMAT='AVRO', KEY_SCHEMA_ID=1, PARTITIONS=1);
            CREATE STREAM b AS SELECT * FROM a;",
        )
        .await;
        sql.server.stop().await;

        let silent = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let sql = node.cluster.sql(&[(URL, &format!("http://{}", silent.local_addr().unwrap()))]).await;
        eventually("the commands are read", async || sql.ksql("DESCRIBE b;").await.is_ok()).await;
        let waiting = [
            "CREATE STREAM c WITH (KAFKA_TOPIC='a', FORMAT='AVRO');",
            "CREATE STREAM d AS SELECT * FROM a;",
            "INSERT INTO a VALUES (1, 1);",
            "ASSERT SCHEMA ID 1;",
        ];
        let waiting = join_all(waiting.iter().cycle().take(220).map(|text| sql.ksql(text)));
        node.cluster.create("undeclared", 1).await;
        let look_ups = join_all((0..100).map(|_| sql.query("SELECT * FROM undeclared WHERE key = 'a';")));
        let others = Box::pin(async {
            let mut connections = Vec::new();
            while connections.len() < 4 {
                connections.push(silent.accept().await.unwrap());
            }
            sql.execute(
                "CREATE STREAM s (k STRING KEY, v INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);
                CREATE TABLE t AS SELECT k, SUM(v) FROM s GROUP BY k; INSERT INTO s VALUES ('a', 2);",
            )
            .await;
            sql.has("SELECT * FROM t;", &[json!(["a", 2])]).await;
        });
        tokio::select! {
            answers = waiting => panic!("the statements did not wait: {:?}", answers.first()),
            answers = look_ups => panic!("the look-ups did not wait: {:?}", answers.first()),
            finished = time::timeout(PATIENCE, others) => assert!(finished.is_ok()),
        }
        sql.server.stop().await;
    });
}

/// A registry that has only the schema 1, and rejects requests for the schema 3.
#[derive(Debug)]
struct Rejecting;

impl Handler for Rejecting {
    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        let schema = r#"{"type":"record","name":"R","fields":[{"name":"V","type":["null","int"]}]}"#;
        let status = match request.uri().path() {
            "/schemas/ids/1" | "/subjects/a-value/versions/latest" => StatusCode::OK,
            "/schemas/ids/3" => StatusCode::FORBIDDEN,
            _ => return ottla_http::json(StatusCode::NOT_FOUND, &json!({ "error_code": 40403 })),
        };
        ottla_http::text(status, json!({ "id": 1, "version": 1, "schema": schema }).to_string())
    }
}

#[test]
fn a_scan_can_skip_an_unknown_schema_but_fails_if_the_registry_does() {
    with_runtime(async || {
        let (node, listen) = (Node::start().await, vec!["127.0.0.1:0".parse().unwrap()]);
        let registry = HttpServer::start("registry", listen, Arc::new(Rejecting)).await.unwrap();
        let sql = node.cluster.sql(&[(URL, &format!("http://{}", registry.address()))]).await;
        node.cluster.create("a", 1).await;
        for (id, expected) in [('\x01', "[1]"), ('\x02', "records_skipped"), ('\x03', "status 403")] {
            node.cluster.produce("a", &[("k", format!("\0\0\0\0{id}\x02\x02"))]).await;
            let body = response(&sql, "SUM(v) FROM a", &json!({ super::scans::SKIP: true })).await;
            assert!(body.contains(expected) && body.contains("\"summary\":{") == (id != '\x03'), "{body}");
        }
        sql.server.stop().await;
    });
}

#[test]
fn recent_keys_that_cannot_be_read_may_have_a_schema() {
    with_runtime(async || {
        let mut node = Node::start().await;
        node.cluster.create("a", 1).await;
        let mut config = node.cluster.client();
        config.set("request.timeout.ms", "1000").unwrap();
        config.set("default.api.timeout.ms", "1000").unwrap();
        let connect = async || ottla_client::Admin::connect(&config).await.ok();
        let admin = ottla_env::polling::Polling::DEFAULT.find("a connection", connect).await;
        let keys = ottla_client::KeyReader::new(admin.cluster());
        eventually("the empty topic has none", async || {
            keys.sample("a").await.is_ok_and(|sample| sample.keys.is_empty())
        })
        .await;
        node.server.kill().unwrap();
        assert!(keys.quick_sample("a").await.is_none());
        assert!(keys.sample("a").await.is_err());
    });
}
