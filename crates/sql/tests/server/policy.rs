//! Server properties that restrict statements or change the error handling of queries.

use ottla_protocol::acl::{AclBinding, Operation, PatternType, PermissionType, ResourceType};
use serde_json::json;

use super::support::{Node, Sql, eventually, with_node, with_runtime};

const STREAMS: &str =
    "CREATE STREAM ledger (note STRING) WITH (KAFKA_TOPIC='ledger', PARTITIONS=1, VALUE_FORMAT='JSON');
    CREATE STREAM drafts (note STRING) WITH (KAFKA_TOPIC='ledger-drafts', PARTITIONS=1, VALUE_FORMAT='JSON');";
const COPY: &str = "INSERT INTO ledger SELECT * FROM drafts;";

async fn assert_rejected(sql: &Sql, statement: &str, reason: &str) {
    let error = sql.ksql(statement).await.expect_err(statement).to_string();
    assert!(error.contains(reason), "{statement}: {error}");
}

#[test]
fn hidden_topics_are_listed_only_by_show_all_topics() {
    with_node(|cluster| async move {
        let sql = cluster.sql(&[("ksql.hidden.topics", "x, l.*r")]).await;
        sql.execute(STREAMS).await;
        let shown = sql.execute("SHOW TOPICS;").await[0]["topics"].to_string();
        assert!(
            shown.contains("ledger-drafts") && !shown.contains("\"ledger\"") && !shown.contains("command"),
            "{shown}"
        );
        let all = sql.execute("SHOW ALL TOPICS;").await[0]["topics"].to_string();
        assert!(all.contains("\"ledger\"") && all.contains("command"), "{all}");
        sql.server.stop().await;
    });
}

#[test]
fn read_only_topics_reject_new_writers_and_stored_queries_replay() {
    const NAME: &str = "ksql.readonly.topics";
    with_node(|cluster| async move {
        let sql = cluster.sql(&[]).await;
        sql.execute(&format!("{STREAMS} {COPY} CREATE STREAM audit AS SELECT * FROM drafts;")).await;
        sql.server.stop().await;
        let sql = cluster.sql(&[(NAME, "ledger,AUDIT.*")]).await;
        sql.execute(
            "CREATE STREAM again (note STRING) WITH (KAFKA_TOPIC='AUDIT1', PARTITIONS=1, VALUE_FORMAT='JSON');",
        )
        .await;
        for statement in [
            "INSERT INTO ledger VALUES ('a');",
            COPY,
            "CREATE STREAM audit2 AS SELECT * FROM drafts;",
            "DROP STREAM again DELETE TOPIC;",
        ] {
            assert_rejected(&sql, statement, "is protected by ksql.readonly.topics").await;
        }
        for verb in ["SET", "ALTER SYSTEM"] {
            assert_rejected(&sql, &format!("{verb} '{NAME}'='x';"), "Only the server's configuration").await;
        }
        let request = json!({ "ksql": "INSERT INTO ledger VALUES ('a');", "streamsProperties": { NAME: "x" } });
        let (_, error) = sql.post("/ksql", &request, "application/json").await;
        assert!(error.contains("is protected by"), "{error}");
        assert_rejected(&sql, "INSERT INTO drafts VALUES (1, 2);", "NOTE").await;
        let rows = "{\"target\":\"ledger\"}\n{\"note\":\"a\"}\n";
        let (_, acks) = sql.client.post("/inserts-stream", rows, "application/vnd.ksqlapi.delimited.v1").await;
        assert!(acks.contains(NAME), "{acks}");
        let (_, error) = sql.post("/ksql/terminate", &json!({ "deleteTopicList": [".*"] }), "application/json").await;
        assert!(error.contains(NAME), "{error}");
        sql.execute("DROP STREAM again; INSERT INTO drafts VALUES ('b');").await;
        sql.has("SELECT * FROM ledger;", &[json!(["b"])]).await;
        sql.server.stop().await;
    });
}

#[test]
fn no_statement_creates_writes_or_deletes_an_internal_topic() {
    const RESERVED: &str = "is reserved for a broker or a service";
    with_node(|cluster| async move {
        let sql = cluster.sql(&[("ksql.readonly.topics", "")]).await;
        sql.execute(STREAMS).await;
        let existing = ["__transaction_state", "_confluent-ksql-default__command_topic", "connect-offsets"];
        cluster.create(existing[2], 1).await;
        let missing = ["_schemas", "__ottla_links", "__remote_log_metadata", "_ottla-connect-configs"];
        for topic in existing.into_iter().chain(missing) {
            for kind in ["STREAM", "MATERIALIZED VIEW"] {
                let create = format!("CREATE {kind} x WITH (KAFKA_TOPIC='{topic}') AS SELECT note FROM drafts;");
                assert_rejected(&sql, &create, RESERVED).await;
            }
            let declare = |more| {
                format!("CREATE STREAM peek (note STRING) WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='KAFKA'{more});")
            };
            if missing.contains(&topic) {
                assert_rejected(&sql, &declare(", PARTITIONS=1"), RESERVED).await;
                continue;
            }
            sql.execute(&declare("")).await;
            for statement in ["INSERT INTO peek VALUES ('a');", "DROP STREAM peek DELETE TOPIC;"] {
                assert_rejected(&sql, statement, RESERVED).await;
            }
            let rows = "{\"target\":\"peek\"}\n{\"note\":\"a\"}\n";
            let (_, acks) = sql.client.post("/inserts-stream", rows, "application/vnd.ksqlapi.delimited.v1").await;
            assert!(acks.contains(RESERVED), "{acks}");
            if topic == existing[1] {
                assert_rejected(&sql, "INSERT INTO peek SELECT * FROM drafts;", RESERVED).await;
                assert_eq!(sql.rows("SELECT note FROM peek LIMIT 1;").await.len(), 1);
            }
            sql.execute("DROP STREAM peek;").await;
        }
        sql.server.stop().await;
    });
}

#[test]
fn stored_statements_keep_a_topic_that_a_service_has_claimed_since() {
    with_node(|cluster| async move {
        let sql = cluster.sql(&[]).await;
        let view = "CREATE MATERIALIZED VIEW total AS SELECT COUNT(*) AS n FROM drafts;";
        sql.execute(&format!("{STREAMS} {COPY} {view}")).await;
        sql.server.stop().await;
        for id in ["schema-registry-ledger", "schema-registry-TOTAL"] {
            cluster.producer(&[("transactional.id", id)]).await.init_transactions().await.unwrap();
        }
        let sql = cluster.sql(&[]).await;
        assert_rejected(&sql, "INSERT INTO ledger VALUES ('a');", "is reserved").await;
        sql.execute("INSERT INTO drafts VALUES ('b');").await;
        sql.has("SELECT * FROM ledger;", &[json!(["b"])]).await;
        sql.execute("DROP MATERIALIZED VIEW total;").await;
        assert!(sql.execute("SHOW TOPICS;").await[0]["topics"].to_string().contains("\"TOTAL\""));
        sql.server.stop().await;
    });
}

#[test]
fn a_concurrent_drop_does_not_start_a_query_on_a_read_only_topic() {
    with_node(|cluster| async move {
        let sql = cluster.sql(&[("ksql.readonly.topics", "ledger")]).await;
        sql.execute(STREAMS).await;
        for _ in 0..20 {
            sql.execute("CREATE STREAM s (note STRING) WITH (KAFKA_TOPIC='ledger', VALUE_FORMAT='JSON');").await;
            // The statement does nothing before the drop, and is rejected after it.
            let create = "CREATE STREAM IF NOT EXISTS s WITH (KAFKA_TOPIC='ledger') AS SELECT * FROM drafts;";
            if let (_, Err(error)) = tokio::join!(sql.execute("DROP STREAM s;"), sql.ksql(create)) {
                assert!(error.to_string().contains("is protected"), "{error}");
            }
            assert_eq!(sql.execute("SHOW QUERIES;").await[0]["queries"], json!([]));
        }
        sql.server.stop().await;
    });
}

#[test]
fn inserts_and_pull_queries_can_be_disabled() {
    with_node(|cluster| async move {
        let sql =
            cluster.sql(&[("ksql.insert.into.values.enabled", "false"), ("ksql.pull.queries.enable", "FALSE")]).await;
        sql.execute(STREAMS).await;
        assert_rejected(&sql, "INSERT INTO ledger VALUES ('a');", "ksql.insert.into.values.enabled=false").await;
        let (status, error) = sql.query("SELECT * FROM ledger;").await;
        assert!(status == 400 && error.to_string().contains("ksql.pull.queries.enable=false"), "{error}");
        cluster.produce("ledger", &[("k", json!({ "note": "b" }).to_string())]).await;
        assert_eq!(sql.rows("SELECT * FROM ledger EMIT CHANGES LIMIT 1;").await, [json!(["b"])]);
        sql.server.stop().await;
    });
}

#[test]
fn the_error_handling_of_queries_is_configurable() {
    with_node(|cluster| async move {
        let properties = [
            ("ksql.fail.on.deserialization.error", "true"),
            ("ksql.fail.on.production.error", "false"),
            ("ksql.streams.producer.max.request.size", "20000"),
        ];
        let sql = cluster.sql(&properties).await;
        sql.execute(&format!("{STREAMS} {COPY}")).await;
        let records = ["x".repeat(30_000), "small".to_owned()].map(|note| ("k", json!({ "note": note }).to_string()));
        cluster.produce("ledger-drafts", &records).await;
        sql.has("SELECT * FROM ledger;", &[json!(["small"])]).await;
        cluster.produce("ledger-drafts", &[("k", "{".to_owned())]).await;
        eventually("the query fails", async || {
            sql.execute("SHOW QUERIES;").await[0]["queries"][0]["state"] == "ERROR:1"
        })
        .await;
        sql.server.stop().await;
        // A restart without the property skips the record.
        let sql = cluster.sql(&properties[1..]).await;
        cluster.produce("ledger-drafts", &[("k", json!({ "note": "later" }).to_string())]).await;
        sql.has("SELECT * FROM ledger WHERE note = 'later';", &[json!(["later"])]).await;
        sql.server.stop().await;
    });
}

#[test]
fn the_access_validator_checks_the_permissions_of_the_server() {
    with_runtime(async || {
        let node = Node::start_with(&[
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("allow.everyone.if.no.acl.found", "true"),
            ("ottla.schema.registry.listener", ""),
        ])
        .await;
        let sql = node.cluster.sql(&[("ksql.access.validator.enable", "on")]).await;
        sql.execute(STREAMS).await;
        let only_describe = AclBinding {
            resource_type: ResourceType::Topic.code(),
            resource_name: "ledger".into(),
            pattern_type: PatternType::Literal.code(),
            principal: "User:ANONYMOUS".into(),
            host: "*".into(),
            operation: Operation::Describe.code(),
            permission_type: PermissionType::Allow.code(),
        };
        node.cluster.admin().await.create_acls(&[only_describe]).await.unwrap().remove(0).unwrap();
        eventually("the ACL applies", async || sql.query("SELECT * FROM ledger;").await.0 == 403).await;
        assert_rejected(&sql, COPY, "no Write permission on topic ledger").await;
        assert_rejected(&sql, "CREATE STREAM c AS SELECT * FROM ledger;", "no Read permission on topic ledger").await;
        sql.execute("CREATE STREAM c AS SELECT * FROM drafts;").await;
        sql.server.stop().await;
    });
}
