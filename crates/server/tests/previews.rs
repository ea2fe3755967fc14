//! A destructive action executes its preview, or refuses.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod prompts;
mod site;

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_actions::catalog::{self, Effect, OUTDATED};
use ottla_client::admin::OffsetSpec;
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_client::{Consumer, ProducerRecord, TopicPartition};
use ottla_env::fs;
use ottla_protocol::message::Records;
use ottla_protocol::messages::produce_request::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_testkit::fixture::with_runtime;
use ottla_testkit::process::free_port;
use serde_json::{Value, json};

use crate::mcp::Client;
use crate::support::{Node, PATIENCE, commit, eventually, ottla, with_node};
use site::Site;

/// Actions that destroy nothing: another action undoes them.
const REVERSIBLE: &[&str] = &[
    "start_connector",
    "pause_connector",
    "stop_connector",
    "restart_connector",
    "pause_query",
    "resume_query",
    "pause_delay",
    "remove_replication_throttle",
    "throttle_moves",
    "unthrottle_moves",
];
const TOPICS: &[&str] = &[
    "delete_records",
    "delete_topic",
    "add_partitions",
    "alter_topic_config",
    "alter_broker_config",
    "delete_delay",
    "redrive_dead_letters",
    "abort_transaction",
];
const GROUPS: &[&str] =
    &["reset_group_offsets", "delete_group_offsets", "delete_group", "remove_group_members", "alter_group_config"];
const SECURITY: &[&str] = &["remove_acl", "set_user_password", "remove_user", "set_quotas", "remove_quotas"];
const SCHEMAS_AND_SQL: &[&str] =
    &["set_schema_level", "set_default_schema_level", "delete_schema", "run_sql", "terminate_query"];
const CONNECTORS: &[&str] =
    &["configure_connector", "alter_connector_offsets", "reset_connector_offsets", "delete_connector"];
const REASSIGNMENTS: &[&str] =
    &["reassign_partitions", "cancel_reassignments", "cancel_moves", "remove_node", "cancel_node_removal"];

/// A time before all records, and its Unix time in milliseconds.
const TIME: (&str, i64) = ("2026-01-31T12:30:00.000Z", 1_769_862_600_000);

#[test]
fn every_destructive_action_is_confirmed_after_a_change() {
    let crossed = BTreeSet::from_iter([TOPICS, GROUPS, SECURITY, SCHEMAS_AND_SQL, CONNECTORS, REASSIGNMENTS].concat());
    for action in catalog::all() {
        let destroys = action.effect == Effect::Destroys && !REVERSIBLE.contains(&action.name);
        assert_eq!([action.has_preview(), crossed.contains(action.name)], [destroys; 2], "{}", action.name);
    }
}

/// Writes an old record in a transaction that no coordinator knows.
async fn hang(node: &Node, topic: &str, producer_id: i64) {
    let options =
        BatchOptions { producer_id, producer_epoch: 0, base_sequence: 0, transactional: true, ..Default::default() };
    let mut batch = BatchBuilder::new(options);
    batch.append(ottla_env::time::wall_clock_ms() - 3_600_000, None, Some(b"x"), &[]);
    let batch = batch.build();
    let partition_data = vec![PartitionProduceData { index: 0, records: Records::Bytes(&batch), ..Default::default() }];
    let topic_data = vec![TopicProduceData { name: topic, partition_data, ..Default::default() }];
    let request = ProduceRequest {
        transactional_id: Some("lost"),
        acks: -1,
        timeout_ms: 10_000,
        topic_data,
        ..Default::default()
    };
    let address = Address::parse(&node.server.address().to_string()).unwrap();
    let connection = Connection::connect(&address, &ConnectionOptions::default()).await.unwrap();
    eventually("the record is written", async || {
        let response = connection.send_at(9, &request, PATIENCE).await.unwrap();
        response.decode().unwrap().responses[0].partition_responses[0].error_code == 0
    })
    .await;
}

#[test]
fn actions_on_topics_do_what_they_showed() {
    with_runtime(|| async {
        let site = Site::start(&[("transaction.partition.verification.enable", "false")]).await;
        let (node, t) = (&site.node, json!({ "topic": "t" }));
        node.create("t", &[]).await;
        for (arguments, start) in [(json!({ "topic": "t", "offset": 8 }), 4), (t.clone(), 18)] {
            node.fill("t", 4, 1).await;
            let shown = site.preview("delete_records", arguments).await;
            node.fill("t", 10, 1).await;
            assert_eq!(site.confirm(&shown).await["partitions"], shown.result["partitions"]);
            assert_eq!(node.offset("t", OffsetSpec::Earliest).await, start);
        }
        let shown = site.preview("delete_records", json!({ "topic": "t", "time": TIME.1 })).await;
        assert!(shown.says(&format!("up to 0 records before {}", TIME.0)), "{}", shown.result);
        site.cross("delete_records", t.clone(), site.recreate("t")).await;
        site.cross("add_partitions", json!({ "topic": "t", "partitions": 3 }), site.recreate("t")).await;
        let retention = |ms: &str| json!({ "topic": "t", "set": { "retention.ms": ms } });
        assert!(site.preview("alter_topic_config", retention("1d")).await.says("to 86400000. This can delete records"));
        site.cross("alter_topic_config", retention("1d"), site.run("alter_topic_config", retention("-1"))).await;
        site.cross("delete_topic", t, site.recreate("t")).await;
        assert!(site.audited().await.iter().any(|event| event["operation"] == "delete_topic"), "changes are audited");

        let segment = |ms: &str| json!({ "broker": 1, "set": { "log.roll.ms": ms } });
        let change = async {
            site.run("alter_broker_config", segment("7777777")).await;
            let is_applied = async || site.get("/brokers/1/configs").await.to_string().contains("7777777");
            eventually("the broker applies the property", is_applied).await;
        };
        site.cross("alter_broker_config", segment("8888888"), change).await;

        node.create("hanging", &[]).await;
        hang(node, "hanging", 9_000_001).await;
        let partition = json!({ "topic": "hanging", "partition": 0 });
        site.cross("abort_transaction", partition, hang(node, "hanging", 9_000_002)).await;

        node.create("orders", &[]).await;
        node.create("dlq", &[]).await;
        node.fill("dlq", 2, 1).await;
        let shown = site.preview("redrive_dead_letters", json!({ "topic": "dlq", "to": "orders" })).await;
        node.fill("dlq", 3, 1).await;
        assert_eq!((&shown.result["letters"], &site.confirm(&shown).await["letters"]), (&json!(2), &json!(2)));
        assert_eq!(site.get("/dead-letters/dlq").await["letters"], 3);

        site.run("create_delay", json!({ "topic": "orders", "default_delay": "30m" })).await;
        site.run("pause_delay", json!({ "topic": "orders" })).await;
        node.fill("orders.later", 2, 1).await;
        let shown = site.preview("delete_topic", json!({ "topic": "orders.later" })).await;
        assert!(shown.says("Up to 2 records waiting for delivery to orders"), "{}", shown.result);
        node.fill("orders.later", 1, 1).await;
        site.refuses(&shown).await;
        site.cross("delete_delay", json!({ "topic": "orders", "force": true }), node.fill("orders.later", 1, 1)).await;
        site.has_crossed(TOPICS);
    });
}

#[test]
fn the_preview_of_deleting_compacted_records_agrees_with_the_deletion() {
    with_runtime(|| async {
        let site = Site::start(&[]).await;
        for (topic, policy, status) in [("a", "compact", 400), ("b", "compact,delete", 200), ("c", "delete", 200)] {
            site.node.create(topic, &[("cleanup.policy", policy)]).await;
            site.node.produce(ProducerRecord::new(topic, b"v").with_key(b"k")).await.unwrap();
            for dry_run in [true, false] {
                let answer = site.send("delete_records", json!({ "topic": topic, "dry_run": dry_run })).await;
                assert_eq!(
                    (answer.status, answer.body.contains("cleanup.policy")),
                    (status, status == 400),
                    "{answer:?}"
                );
            }
        }
    });
}

async fn member(node: &Node) -> Consumer {
    let mut consumer = node.consumer("g", &[("group.protocol", "classic"), ("enable.auto.commit", "false")]).await;
    consumer.subscribe(["t"]).unwrap();
    eventually("the member has its partition", async || {
        consumer.poll(Duration::from_millis(50)).await.unwrap();
        !consumer.assignment().is_empty()
    })
    .await;
    consumer
}

#[test]
fn actions_on_groups_do_what_they_showed() {
    with_runtime(|| async {
        let site = Site::start(&[("group.initial.rebalance.delay.ms", "0")]).await;
        let (node, admin) = (&site.node, site.node.admin().await);
        node.create("t", &[]).await;
        node.fill("t", 5, 1).await;
        commit(&admin, "g", "t", 1).await;
        let to = |to: &str| json!({ "group": "g", "to": to });
        let before = site.audited().await;
        assert_eq!(site.run("reset_group_offsets", to("latest")).await["executed"], false);
        assert_eq!(site.audited().await, before, "a reset without a plan is a preview");

        let shown = site.preview("reset_group_offsets", to("latest")).await;
        node.fill("t", 5, 1).await;
        site.confirm(&shown).await;
        assert_eq!(admin.group_offsets("g").await.unwrap()[&TopicPartition::new("t", 0)].offset, 5);
        site.cross("reset_group_offsets", to("latest"), commit(&admin, "g", "t", 2)).await;
        let truncate = site.run("delete_records", json!({ "topic": "t", "offset": 1 }));
        site.cross("reset_group_offsets", to("earliest"), truncate).await;
        let shown = site.preview("reset_group_offsets", json!({ "group": "g", "to": "time", "time": TIME.1 })).await;
        assert!(shown.says(TIME.0), "{}", shown.result);

        let timeout = |ms: &str| json!({ "group": "g", "set": { "consumer.session.timeout.ms": ms } });
        site.cross("alter_group_config", timeout("50000"), site.run("alter_group_config", timeout("55000"))).await;
        site.cross("delete_group_offsets", json!({ "group": "g", "topics": ["t"] }), commit(&admin, "g", "t", 3)).await;
        commit(&admin, "g", "t", 3).await;
        site.cross("delete_group", json!({ "group": "g" }), commit(&admin, "g", "t", 4)).await;

        let first = member(node).await;
        let replace = async {
            first.close().await.unwrap();
            member(node).await
        };
        site.cross("remove_group_members", json!({ "group": "g" }), replace).await;
        site.has_crossed(GROUPS);
    });
}

#[test]
fn actions_on_acls_users_and_quotas_do_what_they_showed() {
    with_runtime(|| async {
        let authorizer = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
        let site = Site::start(&[authorizer, ("super.users", "User:ANONYMOUS")]).await;
        let acl = |operations: &[&str]| json!({ "principal": "ada", "operations": operations, "resource": "t" });
        site.run("add_acl", acl(&["Read"])).await;
        site.cross("remove_acl", acl(&["Read", "Write"]), site.run("add_acl", acl(&["Write"]))).await;

        let user = |mechanism: &str| json!({ "user": "ada", "password": "secret", "mechanism": mechanism });
        let (weak, strong) = (user("SCRAM-SHA-256"), user("SCRAM-SHA-512"));
        site.cross("set_user_password", weak.clone(), site.run("set_user_password", weak.clone())).await;
        assert!(site.preview("set_user_password", weak).await.says("existing user ada"));
        site.cross("remove_user", json!({ "user": "ada" }), site.run("set_user_password", strong)).await;

        let quota = |rate: &str| json!({ "user": "ada", "quotas": { "producer_byte_rate": rate } });
        site.cross("set_quotas", quota("1000"), site.run("set_quotas", quota("2000"))).await;
        let names = json!({ "user": "ada", "names": ["producer_byte_rate"] });
        site.cross("remove_quotas", names, site.run("set_quotas", quota("3000"))).await;
        site.has_crossed(SECURITY);
    });
}

#[test]
fn actions_on_schemas_and_sql_do_what_they_showed() {
    with_runtime(|| async {
        let listeners = ["ottla.schema.registry.listener", "ottla.sql.listener"].map(|name| (name, "127.0.0.1:0"));
        let site = Site::start(&listeners).await;
        let register =
            |name: &str| site.run("register_schema", json!({ "subject": "s", "schema": format!("\"{name}\"") }));
        register("int").await;
        let level = |level: &str| json!({ "subject": "s", "level": level });
        site.cross("set_schema_level", level("NONE"), site.run("set_schema_level", level("FULL"))).await;
        let raise = site.run("set_default_schema_level", json!({ "level": "FULL" }));
        site.cross("set_default_schema_level", json!({ "level": "NONE" }), raise).await;
        let (soft, permanent) = (json!({ "subject": "s" }), json!({ "subject": "s", "permanent": true }));
        site.cross("delete_schema", soft.clone(), register("long")).await;
        let delete_another = async {
            register("string").await;
            site.run("delete_schema", soft).await;
        };
        site.cross("delete_schema", permanent, delete_another).await;

        let sql = |statements: &str| json!({ "statements": statements });
        site.node.create("t", &[]).await;
        site.run("run_sql", sql("CREATE STREAM s (n INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');")).await;
        let create = |name: &str| site.run("run_sql", sql(&format!("CREATE STREAM {name} AS SELECT * FROM s;")));
        create("a").await;
        site.cross("terminate_query", json!({ "query": "ALL" }), create("b")).await;
        let replace = site
            .run("run_sql", sql("DROP STREAM a; CREATE STREAM a (n INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');"));
        site.cross("run_sql", sql("DROP STREAM a;"), replace).await;
        site.cross("run_sql", sql("DROP STREAM b DELETE TOPIC;"), site.recreate("B")).await;
        site.has_crossed(SCHEMAS_AND_SQL);
    });
}

#[test]
fn actions_on_connectors_do_what_they_showed() {
    with_runtime(|| async {
        let (dir, port) = (tempfile::tempdir().unwrap(), free_port().await.unwrap());
        let site = Site::start(&[("ottla.console.connect", &format!("http://127.0.0.1:{port}"))]).await;
        let _worker = crate::console_pages::worker(&site.node, port, dir.path()).await;
        let (file, c) = (dir.path().join("lines"), json!({ "connector": "c" }));
        fs::write_atomically(&file, "").unwrap();
        let config = |topic: &str| json!({ "connector": "c", "config": { "connector.class": "FileStreamSource", "file": file, "topic": topic } });
        site.cross("configure_connector", config("a"), site.run("configure_connector", config("b"))).await;
        site.run("stop_connector", c.clone()).await;
        eventually("the connector stops", async || site.get("/connectors/c").await["state"]["state"] == "STOPPED")
            .await;
        let at = |position: i64| {
            let offsets = json!([{ "partition": { "filename": file }, "offset": { "position": position } }]);
            json!({ "connector": "c", "offsets": offsets.to_string() })
        };
        site.cross("alter_connector_offsets", at(1), site.run("alter_connector_offsets", at(2))).await;
        site.cross("reset_connector_offsets", c.clone(), site.run("alter_connector_offsets", at(3))).await;
        site.cross("delete_connector", c, site.run("configure_connector", config("other"))).await;
        site.has_crossed(CONNECTORS);
    });
}

#[test]
fn reassignments_do_what_they_showed() {
    with_runtime(|| async {
        let site = Site::start(&[]).await;
        let ((_data, _second), admin) = (crate::transactions::second_broker(&site.node).await, site.node.admin().await);
        site.node.assign("t", &[&[1]]).await;
        let recreate = async {
            site.run("delete_topic", json!({ "topic": "t" })).await;
            site.node.assign("t", &[&[1]]).await;
        };
        site.cross("reassign_partitions", json!({ "topic": "t", "replication_factor": 2 }), recreate).await;

        // The throttle keeps the moves from completing.
        site.node.assign("slow", &[&[1], &[1]]).await;
        for partition in [0, 1].repeat(4) {
            site.node
                .produce(ProducerRecord::new("slow", &vec![b'x'; 900_000]).with_partition(partition))
                .await
                .unwrap();
        }
        let moves = [0, 1].map(|partition| ottla_balance::placement::Move {
            partition: TopicPartition::new("slow", partition),
            from: vec![1],
            to: vec![1, 2],
        });
        ottla_balance::throttle::set(&admin, &moves, 1).await.unwrap();
        assert!(ottla_balance::reassign::start(&admin, &moves[..1]).await.unwrap().is_empty());
        let shown = site.preview("cancel_reassignments", json!({ "topic": "slow" })).await;
        assert!(ottla_balance::reassign::start(&admin, &moves[1..]).await.unwrap().is_empty());
        assert_eq!(site.confirm(&shown).await["cancelled"], 1);
        assert_eq!(site.get("/topics/slow/reassignments").await[0]["partition"], 1);

        let shown = site.preview("cancel_moves", json!({})).await;
        assert!(ottla_balance::reassign::start(&admin, &moves[..1]).await.unwrap().is_empty());
        assert_eq!(site.confirm(&shown).await["cancelled"], 1);
        site.run("cancel_moves", json!({})).await;
        site.run("delete_topic", json!({ "topic": "t" })).await;
        let new_replica = async {
            site.node.assign("new", &[&[2]]).await;
            eventually("the broker knows the topic", async || {
                admin.list_topics().await.unwrap().iter().any(|t| &*t.name == "new")
            })
            .await;
        };
        site.cross("remove_node", json!({ "node": 2 }), new_replica).await;
        assert_eq!(site.get("/cordons").await["cordoned"], json!([2]));
        site.confirm(&site.preview("cancel_node_removal", json!({ "node": 2 })).await).await;
        assert_eq!(site.get("/cordons").await["cordoned"], json!([]));
        site.has_crossed(REASSIGNMENTS);
    });
}

#[test]
fn an_assistant_destroys_only_what_it_has_previewed() {
    with_node(&[], |node| async move {
        let address = node.server.address().to_string();
        let mut client = Client::start(&address, &["--allow-writes"]);
        node.create("t", &[]).await;
        node.fill("t", 3, 1).await;
        let confirmed = |shown: &Value| json!({ "topic": "t", "plan": shown["plan"] });
        let shown = client.get("delete_records", json!({ "topic": "t", "dry_run": false }));
        assert_eq!((&shown["deleted"], node.offset("t", OffsetSpec::Earliest).await), (&json!(false), 0));
        node.fill("t", 5, 1).await;
        client.get("delete_records", confirmed(&shown));
        assert_eq!(node.offset("t", OffsetSpec::Earliest).await, 3);

        let reset = json!({ "group": "g", "topics": ["t"], "to": "time", "time": "2026-01-31T13:30+01:00" });
        assert_eq!(client.get("reset_group_offsets", reset)["time"], TIME.0);
        assert_eq!(client.get("delete_records", json!({ "topic": "t", "time": TIME.1 }))["time"], TIME.0);

        let stale = client.get("delete_topic", json!({ "topic": "t" }));
        assert_eq!(ottla(["topic", "delete", "t", "-b", &address]).code, Some(0));
        node.create("t", &[]).await;
        assert_eq!(client.call("delete_topic", confirmed(&stale))["structuredContent"]["error"]["cause"], OUTDATED);
        let fresh = client.get("delete_topic", json!({ "topic": "t" }));
        assert_eq!(client.get("delete_topic", confirmed(&fresh))["deleted"], true);
    });
}
