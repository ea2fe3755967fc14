//! Statements that change queries, describe them, and those that are refused.

use serde_json::json;

use crate::server::support::{Node, Rest, eventually, with_node, with_runtime};

const ORDERS: &str = "CREATE STREAM orders (id INT KEY, item STRING, pieces INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON', PARTITIONS=2);";
const TEAS: &str = "CREATE STREAM teas AS SELECT * FROM orders WHERE item = 'tea';";

#[test]
fn a_query_pauses_goes_on_and_ends() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(ORDERS).await;
        let id = sql.execute(TEAS).await[0]["commandStatus"]["queryId"].as_str().unwrap().to_owned();
        assert!(id.starts_with("CSAS_TEAS_"), "{id}");
        let state = async || sql.execute("SHOW QUERIES;").await[0]["queries"][0]["state"].clone();
        assert_eq!(state().await, "RUNNING:1");
        sql.execute(&format!("PAUSE {id};")).await;
        eventually("the query is paused", async || state().await == "PAUSED:1").await;
        sql.execute("INSERT INTO orders VALUES (1, 'tea', 2);").await;
        sql.execute(&format!("RESUME {id};")).await;
        sql.has("SELECT id, pieces FROM teas;", &[json!([1, 2])]).await;

        // The inner function has no value, and a null was not asked for.
        let refused =
            sql.ksql("INSERT INTO orders VALUES (1, CONCAT('a', LPAD('a', 2147483647, 'x')), 1);").await.unwrap_err();
        assert!(refused["message"].as_str().unwrap().contains("has more than"), "{refused}");

        let refused = sql.ksql("DROP STREAM orders;").await.unwrap_err();
        assert_eq!((&refused["error_code"], &refused["@type"]), (&json!(40001), &json!("statement_error")));
        assert!(
            refused["message"]
                .as_str()
                .unwrap()
                .contains("Cannot drop ORDERS because other objects depend on it. Drop TEAS first."),
            "{refused}"
        );
        sql.execute("TERMINATE ALL; DROP STREAM teas DELETE TOPIC; DROP STREAM orders DELETE TOPIC;").await;
        eventually("no topic is left but that of the commands", async || {
            let topics = cluster.admin().await.list_topics().await.unwrap();
            topics.iter().all(|topic| topic.name.starts_with('_'))
        })
        .await;
        assert_eq!(sql.execute("SHOW STREAMS;").await[0]["streams"], json!([]));
        sql.server.stop().await;
    });
}

/// The schemas of the query's internal topics go, too. Another server deletes the topic, so that the first one
/// remembers the schema that it has registered.
#[test]
fn a_new_topic_may_have_other_columns_than_the_deleted_one() {
    with_runtime(async || {
        let node = Node::start().await;
        let registry = node.server.registry().await;
        let properties = [("ksql.schema.registry.url", registry.as_str())];
        let (sql, other) = (node.cluster.sql(&properties).await, node.cluster.sql(&properties).await);
        let subjects = async || {
            let mut subjects = Rest::new(&registry).get("/subjects").await;
            subjects.as_array_mut().unwrap().sort_by_key(ToString::to_string);
            subjects
        };
        sql.execute(
            "CREATE STREAM o (id INT KEY, amount INT) WITH (KAFKA_TOPIC='o', VALUE_FORMAT='AVRO', PARTITIONS=1);",
        )
        .await;
        sql.execute("CREATE TABLE t AS SELECT amount, COUNT(*) AS n FROM o GROUP BY amount;").await;
        sql.execute("INSERT INTO o VALUES (1, 5);").await;
        sql.has("SELECT * FROM t;", &[json!([5, 1])]).await;
        assert!(subjects().await.as_array().unwrap().len() > 2, "the internal topics have schemas");
        other.execute("DROP TABLE t DELETE TOPIC;").await;
        eventually("only the schema of the stream is left", async || subjects().await == json!(["o-value"])).await;

        sql.execute("CREATE TABLE t AS SELECT amount, CAST(COUNT(*) AS STRING) AS n FROM o GROUP BY amount;").await;
        sql.has("SELECT * FROM t;", &[json!([5, "1"])]).await;
        sql.server.stop().await;
        other.server.stop().await;
    });
}

#[test]
fn sources_and_queries_are_described() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(&format!("{ORDERS}{TEAS}")).await;
        let answers =
            sql.execute("SHOW STREAMS; DESCRIBE teas EXTENDED; SHOW TOPICS; SHOW PROPERTIES; SHOW FUNCTIONS;").await;
        let types: Vec<&str> = answers.iter().map(|answer| answer["@type"].as_str().unwrap()).collect();
        assert_eq!(types, ["streams", "sourceDescription", "kafka_topics", "properties", "function_names"]);
        assert_eq!(answers[0]["streams"][0]["name"], "ORDERS");
        let teas = &answers[1]["sourceDescription"];
        assert_eq!((&teas["partitions"], &teas["fields"][0]["type"]), (&json!(2), &json!("KEY")));
        assert_eq!(teas["writeQueries"][0]["sinks"], json!(["TEAS"]));
        let id = teas["writeQueries"][0]["id"].as_str().unwrap();
        let explained = sql.execute(&format!("EXPLAIN {id}; EXPLAIN SELECT item FROM orders EMIT CHANGES;")).await;
        let topology = explained[0]["queryDescription"]["topology"].as_str().unwrap();
        assert!(topology.contains("Source: KSTREAM-SOURCE-0000000000 (topics: [orders])"), "{topology}");
        assert_eq!(explained[1]["queryDescription"]["fields"][0]["name"], "ITEM");
        assert_eq!(sql.client.get("/info").await["KsqlServerInfo"]["serverStatus"], "RUNNING");
        assert_eq!(sql.client.get("/healthcheck").await["isHealthy"], true);
        sql.server.stop().await;
    });
}

#[test]
fn refusals_name_the_statement_and_keep_what_was_done() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        let refused = sql.ksql(&format!("{ORDERS} SHOW STREAMS; CREATE STREAM x AS SELECT nothing FROM orders;")).await;
        let refused = refused.unwrap_err();
        assert_eq!(refused["entities"].as_array().unwrap().len(), 2, "{refused}");
        assert_eq!(refused["statementText"], "CREATE STREAM x AS SELECT nothing FROM orders;");
        let refused = sql.ksql("SELECT * FROM orders EMIT CHANGES;").await.unwrap_err();
        assert_eq!(refused["error_code"], 40002, "{refused}");
        let refused = sql.ksql("SET 'ksql.service.id'='x';").await.unwrap_err();
        assert!(refused["message"].as_str().unwrap().contains("ksql.service.id"), "{refused}");
        let (status, refused) = sql.query("SELECT * FROM nothing;").await;
        assert_eq!((status, &refused["message"]), (400, &json!("NOTHING does not exist.")));
        sql.server.stop().await;
    });
}

/// `SET` and `DEFINE` hold until the end of a request.
#[test]
fn sessions_have_properties_and_variables() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[("ksql.streams.auto.offset.reset", "latest")]).await;
        sql.execute(ORDERS).await;
        sql.execute("INSERT INTO orders VALUES (1, 'tea', 2);").await;
        let session = "SET 'auto.offset.reset'='earliest'; DEFINE item='tea'; DEFINE name='first';
            CREATE STREAM ${name} AS SELECT * FROM orders WHERE item = '${item}'; SHOW VARIABLES;";
        let answers = sql.execute(session).await;
        assert_eq!(answers[1]["variables"][0], json!({ "name": "item", "value": "tea" }));
        sql.has("SELECT id FROM first;", &[json!([1])]).await;
        sql.server.stop().await;
    });
}

#[test]
fn a_statement_without_effect_leaves_nothing() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        sql.execute(ORDERS).await;
        for (statement, cause) in [
            ("TERMINATE nothing;", "No query has the ID NOTHING"),
            ("ALTER SYSTEM 'ksql.service.id'='x';", "ksql.service.id"),
            (
                "CREATE STREAM late WITH (TIMESTAMP='ITEM', TIMESTAMP_FORMAT='{') AS SELECT * FROM orders;",
                "must be quoted in a pattern",
            ),
            (
                "CREATE TABLE many AS SELECT item, COUNT(*) FROM orders WINDOW HOPPING (SIZE 9 DAYS, ADVANCE BY 1 MILLISECOND) GROUP BY item;",
                "at most 100000 windows",
            ),
            (
                "CREATE TABLE none AS SELECT item, COUNT(*) FROM orders WINDOW TUMBLING (SIZE 0 DAYS) GROUP BY item;",
                "must be greater than 0",
            ),
        ] {
            let refused = sql.ksql(statement).await.unwrap_err();
            assert!(refused["message"].as_str().unwrap().contains(cause), "{refused}");
        }
        sql.execute("CREATE STREAM IF NOT EXISTS orders (id INT KEY) WITH (KAFKA_TOPIC='other', VALUE_FORMAT='JSON', PARTITIONS=1);").await;
        let topics = cluster.admin().await.list_topics().await.unwrap();
        let names: Vec<&str> = topics.iter().map(|topic| &*topic.name).filter(|name| !name.starts_with('_')).collect();
        assert_eq!(names, ["orders"]);
        let body = json!({ "ksql": "SHOW STREAMS;", "streamsProperties": { "ksql.streams.bootstrap.servers": cluster.bootstrap } });
        assert_eq!(sql.post("/ksql", &body, "application/json").await.0, 400);
        sql.server.stop().await;
    });
}

/// The other condition comes first.
#[test]
fn a_key_with_other_conditions_needs_no_scan() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[("ksql.query.pull.table.scan.enabled", "false")]).await;
        sql.execute(&format!(
            "{ORDERS} CREATE TABLE stock AS SELECT item, SUM(pieces) AS pieces FROM orders GROUP BY item;"
        ))
        .await;
        sql.execute("INSERT INTO orders VALUES (1, 'tea', 2);").await;
        sql.has("SELECT * FROM stock WHERE item = 'tea' AND pieces = 2;", &[json!(["tea", 2])]).await;
        assert_eq!(sql.query("SELECT * FROM stock WHERE pieces = 2;").await.0, 400);
        sql.server.stop().await;
    });
}

#[test]
fn ignored_properties_have_a_warning_and_old_guarantees_apply() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        cluster.create("orders", 1).await;
        let created = sql.execute(ORDERS).await;
        let warnings = created[0]["warnings"].as_array().unwrap();
        assert!(warnings.iter().any(|found| found["code"] == "property_ignored" && found["subject"] == "PARTITIONS"));
        let set = sql.execute("SET 'ksql.unknown'='1';").await;
        assert_eq!([&set[0]["@type"], &set[0]["code"]], ["warning_entity", "property_ignored"]);
        sql.execute(&format!("SET 'processing.guarantee'='exactly_once'; {TEAS}")).await;
        let admin = cluster.admin().await;
        eventually("the query uses transactions", async || {
            admin.list_transactions().await.is_ok_and(|all| format!("{all:?}").contains("CSAS_TEAS"))
        })
        .await;
        sql.server.stop().await;
    });
}
