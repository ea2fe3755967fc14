//! How the status, the metrics and the commands show that a task changes data.

use std::process::Command;

use ottla_client::admin::acl::{AclBinding, Operation, PatternType, PermissionType, ResourceType};
use ottla_connect_worker::runtime::Mode;
use ottla_env::fs;
use serde_json::json;

use crate::support::{binary, eventually, get, is_in_state, send, with_configured_node, with_node};

const RECORD: &str = r#"{"payload":{"id":9007199254740993},
    "schema":{"type":"struct","fields":[{"field":"id","type":"double"}]}}"#;

#[test]
fn every_worker_shows_the_counts_of_each_task() {
    with_node(|node| async move {
        let properties = [
            ("group.id", "workers"),
            ("config.storage.topic", "configs"),
            ("offset.storage.topic", "offsets"),
            ("status.storage.topic", "statuses"),
            ("heartbeat.interval.ms", "100"),
        ];
        let workers =
            [node.worker(Mode::Distributed, &properties).await, node.worker(Mode::Distributed, &properties).await];
        let (rest, sinks) = (workers[0].address(), [("a", 3), ("b", 2)]);
        for (name, _) in sinks {
            node.create(name, 1).await;
            let config = json!({
                "connector.class": "FileStreamSink", "topics": name, "file": node.path(name),
                "value.converter": "org.apache.kafka.connect.json.JsonConverter",
            });
            assert_eq!(send(rest, &format!("PUT /connectors/{name}/config"), &config).await.status, 201);
            is_in_state(rest, name, "RUNNING", 1).await;
        }
        for (name, count) in sinks {
            node.produce(name, &vec![RECORD; count]).await;
        }
        let task = async |rest, name: &str| get(rest, &format!("/connectors/{name}/tasks/0/status")).await.body;
        let mut metrics = String::new();
        for rest in workers.iter().map(|worker| worker.address()) {
            for (name, count) in sinks {
                eventually("the count is shown", async || task(rest, name).await["diagnostics"][0]["count"] == count)
                    .await;
            }
            metrics += &get(rest, "/metrics").await.text;
        }
        let sample = r#"_diagnostics_total{connector="a",task="0",code="json_integer_rounded"} 3"#;
        assert_eq!(metrics.matches(sample).count(), 1, "{metrics}");
        for command in [&["doctor"][..], &["connector", "describe", "a"]] {
            let addresses = ["-b", &node.bootstrap(), "--connect", &format!("http://{rest}")];
            let output = Command::new(binary().unwrap()).args(command).args(addresses).output().unwrap();
            assert!(String::from_utf8_lossy(&output.stdout).contains("id: rounded an integer"), "{output:?}");
        }

        send(rest, "PUT /connectors/a/pause", &json!({})).await;
        is_in_state(rest, "a", "PAUSED", 1).await;
        assert_eq!(task(rest, "a").await["diagnostics"][0]["count"], 3);
        send(rest, "POST /connectors/b/tasks/0/restart", &json!({})).await;
        eventually("a restart resets the counts", async || task(rest, "b").await["diagnostics"].is_null()).await;
        for worker in workers {
            worker.stop().await;
        }
    });
}

#[test]
fn a_sink_names_a_denied_topic_until_it_may_read_it() {
    let properties = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    with_configured_node(&properties, |node| async move {
        let (file, offsets, admin) = (node.path("lines"), node.path("offsets"), node.admin().await);
        let allow = async |principal: &str| {
            let acl = AclBinding {
                resource_type: ResourceType::Topic.code(),
                resource_name: "secret".into(),
                pattern_type: PatternType::Literal.code(),
                principal: principal.into(),
                host: "*".into(),
                operation: Operation::Read.code(),
                permission_type: PermissionType::Allow.code(),
            };
            admin.create_acls(&[acl]).await.unwrap().remove(0).unwrap();
        };
        for topic in ["open", "secret"] {
            node.create(topic, 1).await;
            node.produce(topic, &[topic]).await;
        }
        allow("User:other").await;
        let worker = node.worker(Mode::Standalone(Vec::new()), &[("offset.storage.file.filename", &offsets)]).await;
        let config = json!({ "connector.class": "FileStreamSink", "topics": "open,secret", "file": file });
        assert_eq!(send(worker.address(), "PUT /connectors/a/config", &config).await.status, 201);
        let first = async || get(worker.address(), "/connectors/a/tasks/0/status").await.body["diagnostics"][0].clone();
        let has = |line: &str| fs::read_to_string(&file).unwrap_or_default().contains(line);
        eventually("the denial is shown", async || has("open") && first().await["code"] == "topic_denied").await;
        assert_eq!(first().await["subject"], "secret");
        is_in_state(worker.address(), "a", "RUNNING", 1).await;
        allow("User:ANONYMOUS").await;
        eventually("the topic is read", async || has("secret") && first().await.is_null()).await;
        worker.stop().await;
    });
}

#[test]
fn a_sink_asks_for_a_dead_letter_topic_that_a_policy_refuses() {
    with_node(|node| async move {
        let policy = "ottla.policy.a.prefix=dlq,ottla.policy.a.rules=[partitions>=2]";
        let mut command = Command::new(binary().unwrap());
        command.args(["kafka-configs", "--bootstrap-server", &node.bootstrap(), "--alter", "--add-config", policy]);
        let output = command.args(["--entity-type", "brokers", "--entity-default"]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let offsets = node.path("offsets");
        let worker = node.worker(Mode::Standalone(Vec::new()), &[("offset.storage.file.filename", &offsets)]).await;
        let config = json!({
            "connector.class": "FileStreamSink", "topics": "t", "file": node.path("lines"),
            "errors.deadletterqueue.topic.name": "dlq",
        });
        assert_eq!(send(worker.address(), "PUT /connectors/a/config", &config).await.status, 201);
        let status = async || get(worker.address(), "/connectors/a/status").await.text;
        eventually("the remedy is shown", async || status().await.contains("create the topic dlq first")).await;
        node.create("dlq", 2).await;
        is_in_state(worker.address(), "a", "RUNNING", 1).await;
        worker.stop().await;
    });
}
