//! The SQL server of a node.

use std::net::SocketAddr;

use ottla_client::ProducerRecord;
use ottla_env::fs;
use serde_json::json;

use crate::support::http::{Answer, ask, get, post};
use crate::support::{Node, eventually, with_node};

const FREE_PORT: (&str, &str) = ("ottla.sql.listener", "127.0.0.1:0");

/// The address of the node's server, as the log of its last run has it.
fn address(node: &Node) -> Option<SocketAddr> {
    let log = node.server.log();
    let (_, rest) = log.rsplit_once("SQL http://")?;
    rest.split([',', ' ', '\n']).next()?.parse().ok()
}

/// As [`address`], once the node is ready for this time.
async fn ready(node: &Node, time: usize) -> SocketAddr {
    eventually("the node is ready", async || node.server.log().matches("ready: ").count() == time).await;
    address(node).unwrap()
}

async fn ksql(address: SocketAddr, statements: &str) -> Answer {
    post(address, "/ksql", &json!({ "ksql": statements })).await
}

#[test]
fn sql_listener() {
    with_node(&[FREE_PORT], |mut node| async move {
        eventually("the address is logged", async || address(&node).is_some()).await;
        let started = || node.server.log().matches("started the SQL server").count();
        assert_eq!(started(), 0, "nobody has asked for it");
        let create = "CREATE STREAM orders (id INT KEY, item STRING) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=1);
            CREATE STREAM teas AS SELECT * FROM orders WHERE item = 'tea';";
        let created = ksql(address(&node).unwrap(), create).await;
        assert_eq!(created.status, 200, "{created:?}");
        assert_eq!(started(), 1);
        // After a restart the query runs before anybody connects.
        node.server.restart().await;
        eventually("the server starts for its query", async || {
            node.server.log().matches("started the SQL server").count() == 2
        })
        .await;
        let http = address(&node).unwrap();
        eventually("the query writes its row", async || {
            let inserted = ksql(http, "INSERT INTO orders VALUES (1, 'tea');").await;
            assert_eq!(inserted.status, 200, "{inserted:?}");
            let rows = post(http, "/query-stream", &json!({ "sql": "SELECT item FROM teas;" })).await;
            rows.body.contains("[\"tea\"]")
        })
        .await;
        assert!(!created.body.contains("omits"), "{created:?}");
        let late = ksql(http, "CREATE STREAM late AS SELECT * FROM orders;").await;
        assert!(late.body.contains("omits the existing records of ORDERS"), "{late:?}");
        let from_a_page = ask(http, "GET /info", &[("Origin", "http://example.com")], "").await;
        assert_eq!(from_a_page.status, 403);
    });
}

/// Streams groups that give their members tasks at once, and forget dead ones soon.
const QUICK_GROUPS: [(&str, &str); 7] = [
    FREE_PORT,
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("group.streams.assignment.interval.ms", "0"),
    ("group.streams.min.heartbeat.interval.ms", "50"),
    ("group.streams.heartbeat.interval.ms", "50"),
    ("group.streams.min.session.timeout.ms", "1000"),
    ("group.streams.session.timeout.ms", "2000"),
];

/// The statements of a small table, and of a large one.
const TABLES: &str = "SET 'auto.offset.reset' = 'earliest';
    CREATE STREAM few (k STRING KEY, v STRING) WITH (KAFKA_TOPIC='few', VALUE_FORMAT='DELIMITED', PARTITIONS=1);
    CREATE STREAM many (k STRING KEY, v STRING) WITH (KAFKA_TOPIC='many', VALUE_FORMAT='DELIMITED', PARTITIONS=1);
    CREATE TABLE small AS SELECT k, COUNT(*) AS n FROM few GROUP BY k;
    CREATE TABLE large AS SELECT k, COUNT(*) AS n FROM many GROUP BY k;";

/// Each persistent query, as `SHOW QUERIES` has it: its id and state.
async fn states(http: SocketAddr) -> Vec<(String, String)> {
    let queries = ksql(http, "SHOW QUERIES;").await.json()[0]["queries"].clone();
    let text = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
    queries.as_array().unwrap().iter().map(|query| (text(&query["id"]), text(&query["state"]))).collect()
}

async fn has_state(http: SocketAddr, query: &str, state: &str) -> bool {
    states(http).await.iter().any(|(id, found)| id.contains(query) && found == state)
}

/// Fills the large table with keys of 60,000 bytes until its query stops. The other query goes on.
async fn overfill(node: &Node, http: SocketAddr, property: &str) {
    let producer = node.producer(&[]).await;
    for number in 0..500 {
        let key = format!("{number:060000}");
        drop(producer.send(ProducerRecord::new("many", b"x").with_key(key.as_bytes())).await.unwrap());
    }
    producer.flush().await;
    eventually("the query stops", async || has_state(http, "LARGE", "ERROR:1").await).await;
    let id = states(http).await.into_iter().find(|(id, _)| id.contains("LARGE")).unwrap().0;
    let explained = ksql(http, &format!("EXPLAIN {id};")).await.json();
    let why = explained[0]["queryDescription"]["queryErrors"][0]["errorMessage"].as_str().unwrap().to_owned();
    assert!(why.contains(property) && why.contains(&format!("RESUME {id};")), "{why}");
    assert_eq!(ksql(http, "INSERT INTO few VALUES ('a', 'x');").await.status, 200);
    eventually("the other query goes on", async || {
        post(http, "/query-stream", &json!({ "sql": "SELECT * FROM small;" })).await.body.contains("[\"a\",1]")
    })
    .await;
    node.create("a-topic", &[]).await;
}

#[test]
fn state_of_queries() {
    let properties = [&QUICK_GROUPS[..], &[("ottla.sql.state.max.bytes", "16777216")]].concat();
    with_node(&properties, |mut node| async move {
        let http = ready(&node, 1).await;
        // Compression keeps the changelog within the same limit, so that the files reach it first.
        assert_eq!(ksql(http, &format!("SET 'compression.type' = 'lz4'; {TABLES}")).await.status, 200);
        let beside = node.server.data().with_file_name("data-sql");
        eventually("the state is beside the log directory", async || {
            fs::read_dir(&beside).unwrap_or_default().iter().any(|entry| entry.name.contains("SMALL"))
        })
        .await;
        overfill(&node, http, "ottla.sql.state.max.bytes").await;
        node.server.stop().await.unwrap();
        // Another directory begins with what the changelogs have.
        let other = node.server.data().with_file_name("other");
        let flag = format!("ottla.sql.state.dir={}", other.display());
        node.server = node.server.with_flags(&["--set", &flag]);
        node.server.start().await.unwrap();
        let http = ready(&node, 2).await;
        eventually("the table has its row", async || {
            post(http, "/query-stream", &json!({ "sql": "SELECT * FROM small;" })).await.body.contains("[\"a\",1]")
        })
        .await;
        assert!(fs::read_dir(&other).unwrap().iter().any(|entry| entry.name.contains("SMALL")));
    });
}

#[test]
fn state_in_memory() {
    let properties = [
        ("ottla.sql.state.dir", "/dev/null/state"),
        ("ottla.sql.state.memory.max.bytes", "16777216"),
        ("ottla.sql.listener.memory.max.bytes", "16777216"),
    ];
    with_node(&[&QUICK_GROUPS[..], &properties].concat(), |node| async move {
        let http = ready(&node, 1).await;
        assert_eq!(ksql(http, TABLES).await.status, 200);
        let log = node.server.log();
        let warning = log.lines().find(|line| line.contains("its directory cannot be used")).unwrap();
        assert!(warning.contains("/dev/null/state") && warning.contains("ottla.sql.state.dir"), "{warning}");
        overfill(&node, http, "ottla.sql.state.memory.max.bytes").await;
        // The table of a push query is in memory as well.
        let query = "SELECT k, COUNT(*) AS n FROM many GROUP BY k EMIT CHANGES;";
        let from_start = json!({ "sql": query, "properties": { "auto.offset.reset": "earliest" } });
        let answer = post(http, "/query-stream", &from_start).await;
        assert!(answer.body.contains("raise memory.max.bytes"), "{} bytes without a reason", answer.body.len());
    });
}

#[test]
fn rows_for_a_client_count_in_the_memory_of_the_listener() {
    with_node(&[FREE_PORT, ("ottla.sql.listener.memory.max.bytes", "16777216")], |node| async move {
        let http = ready(&node, 1).await;
        let create = "CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='s', VALUE_FORMAT='JSON', PARTITIONS=1);";
        let inserts: String = (0..30).map(|n| format!("INSERT INTO s VALUES ({n});")).collect();
        assert_eq!(ksql(http, &format!("{create} {inserts}")).await.status, 200);
        let select = async |columns: &str| {
            post(http, "/query-stream", &json!({ "sql": format!("SELECT {columns} FROM s;") })).await.body
        };
        let large = |bytes: usize| format!("REPLACE(RPAD('y', 1000, 'y'), 'y', RPAD('x', {}, 'x'))", bytes / 1_000);
        // One row, and the text of one row.
        for columns in [large(20_000_000), large(7_000_000)] {
            assert!(select(&columns).await.contains("memory for its rows"), "{columns}");
        }
        // A query that skips the failures of its processors does not skip a row without memory.
        let skipping = json!({ "processing.exception.handler": "org.apache.kafka.streams.errors.LogAndContinueProcessingExceptionHandler" });
        let second = format!("CASE WHEN n = 1 THEN {} ELSE 'small' END", large(20_000_000));
        let query = json!({ "sql": format!("SELECT {second} FROM s LIMIT 5;"), "properties": skipping });
        let body = post(http, "/query-stream", &query).await.body;
        assert!(body.matches("small").count() == 1 && body.contains("memory for its rows"), "{body}");
        // Rows that are larger than the memory together pass one by one.
        assert_eq!(select(&large(1_000_000)).await.matches("x\"]").count(), 30);
    });
}

#[test]
fn queries_that_end_their_node_wait_for_a_resume() {
    let properties = [&QUICK_GROUPS[..], &[("ottla.http.listener", "127.0.0.1:0")]].concat();
    with_node(&properties, |mut node| async move {
        let started = |node: &Node| node.server.log().matches("started a query").count();
        assert_eq!(ksql(ready(&node, 1).await, TABLES).await.status, 200);
        eventually("the queries run", async || started(&node) == 2).await;
        node.server.kill_and_restart().await;
        eventually("they run again after one end", async || started(&node) == 4).await;
        node.server.kill_and_restart().await;
        eventually("a second end stops them", async || node.server.log().contains("so they are stopped")).await;
        node.server.restart().await;
        let http = ready(&node, 4).await;
        eventually("they wait, also after a stop in order", async || {
            let states = states(http).await;
            states.len() == 2 && states.iter().all(|(_, state)| state == "STOPPED:1")
        })
        .await;
        assert_eq!(started(&node), 4);
        let state = node.server.data().with_file_name("data-sql");
        let directories = || fs::read_dir(&state).unwrap().iter().filter(|entry| entry.is_dir).count();
        assert_eq!(directories(), 2, "stopped queries keep their state");
        let shown = ksql(http, "SHOW QUERIES;").await.json();
        assert!(shown[0]["warnings"][0]["message"].as_str().unwrap().contains("RESUME"), "{shown}");
        let metrics = get(metrics_address(&node), "/metrics").await.body;
        assert!(metrics.contains("ottla_sql_queries{state=\"STOPPED\"} 2\n"), "{metrics}");

        let ids: Vec<String> = states(http).await.into_iter().map(|(id, _)| id).collect();
        let (small, large) = (ids.iter().find(|id| id.contains("SMALL")).unwrap(), &ids[0]);
        assert_eq!(ksql(http, &format!("RESUME {small}; TERMINATE {large};")).await.status, 200);
        eventually("one runs, and the other is gone", async || {
            states(http).await == [(small.clone(), "RUNNING:1".to_owned())]
        })
        .await;
        eventually("the log tells that it runs", async || started(&node) == 5).await;
        eventually("the state of the terminated query is deleted", async || directories() == 1).await;
        node.server.kill_and_restart().await;
        eventually("a later end counts anew", async || started(&node) == 6).await;
    });
}

/// The address of the metrics, as the log of the last run has it.
fn metrics_address(node: &Node) -> SocketAddr {
    let log = node.server.log();
    let ready = log.lines().rfind(|line| line.contains("ready: listening on")).unwrap();
    let (_, rest) = ready.split_once(" http://").unwrap();
    rest.split([',', ' ']).next().unwrap().parse().unwrap()
}

#[test]
fn the_registered_schemas_of_queries_have_a_limit_together() {
    with_node(&[FREE_PORT, ("ottla.schema.registry.listener", "127.0.0.1:0")], |node| async move {
        let sql = ready(&node, 1).await;
        // Each use of the type has a copy of its documentation: 54 MB. A query has the schema twice while it starts.
        let fields = json!([{ "name": "x", "type": "int" }]);
        let wide = json!({ "type": "record", "name": "W", "doc": "d".repeat(90_000), "fields": fields });
        let field = |n| json!({ "name": format!("f{n}"), "type": if n == 0 { wide.clone() } else { json!("W") } });
        let schema = json!({ "type": "record", "name": "R", "fields": (0..600).map(field).collect::<Vec<_>>() });
        let registry = super::schema_registry::address(&node).unwrap();
        let registered = post(registry, "/subjects/t-value/versions", &json!({ "schema": schema.to_string() })).await;
        assert_eq!(registered.json(), json!({ "id": 1 }));
        let create = "CREATE STREAM s WITH (KAFKA_TOPIC='t', PARTITIONS=1, VALUE_FORMAT='AVRO', VALUE_SCHEMA_ID=1);";
        assert_eq!(ksql(sql, create).await.status, 200);
        let has_logged = async |text: &str| eventually(text, async || node.server.log().contains(text)).await;
        let select = |name| format!("CREATE STREAM {name} WITH (VALUE_FORMAT='JSON') AS SELECT 1 AS one FROM s;");
        assert_eq!(ksql(sql, &select("a")).await.status, 200);
        has_logged("started a query query=\"CSAS_A_").await;
        assert_eq!(ksql(sql, &select("b")).await.status, 200);
        has_logged("not have enough memory for schema 1").await;
        assert_eq!(ksql(sql, "DROP STREAM a;").await.status, 200);
        has_logged("started a query query=\"CSAS_B_").await;
    });
}
