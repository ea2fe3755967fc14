//! Topic policies with real users, and compared with Java policies on Apache Kafka.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::process::Command;

use ottla_client::admin::{ConfigChange, ConfigResource, NewTopic};
use ottla_client::{Admin, ErrorCode};
use ottla_env::fs;
use ottla_testkit::process::{Program, Server};
use serde_json::json;

use crate::audit::{run, succeeds};
use crate::config_effects::http_principals::{address_of, with_alice};
use crate::guides::assert_fails;
use crate::kafka;
use crate::support::http::post;
use crate::support::{Node, eventually, with_node};

const JAVA_POLICY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../compat/java/policy/Bounds.java");

async fn set_policy(admin: &Admin, rules: &str) {
    let values = [("prefix", "*"), ("rules", rules), ("exempt", "User:CN=a,O=b; User:admin")];
    let changes = values.map(|(key, value)| (format!("ottla.policy.all.{key}"), ConfigChange::Set(value.to_owned())));
    admin.alter_configs(&ConfigResource::Broker(None), &changes, false).await.unwrap();
}

#[test]
fn only_exempt_users_and_restores_bypass_a_policy() {
    with_alice(|node, _| async move {
        let (server, mut login) = (&node.server, node.client());
        let keys = ["security.protocol", "sasl.mechanism", "sasl.username", "sasl.password"];
        keys.into_iter()
            .zip(["SASL_PLAINTEXT", "PLAIN", "admin", "admin-secret"])
            .for_each(|(k, v)| login.set(k, v).unwrap());
        set_policy(&Admin::connect(&login).await.unwrap(), "retention.ms<=60000").await;
        succeeds(server, "admin", "acl add alice all *");
        succeeds(server, "admin", "topic create by-admin");
        let refusal = "policy all requires retention.ms<=60000, but the value is 604800000";
        assert_fails(&run(server, "alice", "topic create __mine"), refusal);
        assert_fails(&run(server, "alice", "produce automatic x -X max.block.ms=3000"), "automatic");
        eventually("the broker logs the rule", async || server.log().contains(refusal)).await;
        succeeds(server, "alice", "topic create short --config retention.ms=60000");
        assert_fails(&run(server, "alice", "topic alter short --unset retention.ms"), refusal);
        assert!(run(server, "admin", "doctor").stdout.contains(&format!("by-admin, orders, payments: {refusal}")));

        let mirror = "topic create restored --config ottla.mirror.owner=restore";
        assert_fails(&run(server, "alice", mirror), "AlterConfigs on the cluster");
        succeeds(server, "admin", "acl add alice alter-configs cluster");
        eventually("a mirror topic is exempt", async || run(server, "alice", mirror).code == Some(0)).await;
        succeeds(server, "admin", "acl remove alice alter-configs cluster");
        let alter = "topic alter restored --set retention.ms=-1";
        eventually("only for operators", async || run(server, "alice", alter).stderr.contains("topic policy")).await;
    });
}

#[test]
fn a_query_reports_the_rule_that_refuses_its_changelog() {
    with_node(&[("ottla.sql.listener", "127.0.0.1:0")], |node| async move {
        eventually("the node is ready", async || address_of(&node, "SQL").is_some()).await;
        node.create("t", &[]).await;
        set_policy(&node.admin().await, "cleanup.policy=delete").await;
        let sql = async |text| post(address_of(&node, "SQL").unwrap(), "/ksql", &json!({ "ksql": text })).await;
        let created =
            sql("CREATE SOURCE TABLE t (k INT PRIMARY KEY, v INT) WITH (KAFKA_TOPIC='t', FORMAT='JSON');").await;
        assert_eq!(created.status, 200, "{created:?}");
        let status = async || sql("SHOW QUERIES EXTENDED;").await.json().to_string();
        eventually("the rule", async || status().await.contains("requires cleanup.policy=delete")).await;
    });
}

/// The errors of all combinations of valid, forbidden and invalid values.
async fn error_codes(admin: &Admin) -> Vec<(String, Option<ErrorCode>)> {
    let mut codes = Vec::new();
    for (retention, validate_only) in
        ["60000", "60001", "-1", "-2", "x"].into_iter().flat_map(|ms| [(ms, true), (ms, false)])
    {
        for (partitions, replicas) in [(1, 1), (2, 1), (3, 1), (0, 1), (3, 2)] {
            for name in ["existing".to_owned(), "in valid".to_owned(), format!("t{}", codes.len())] {
                let configs = [("retention.ms".to_owned(), retention.to_owned())].into();
                let topic = NewTopic {
                    name,
                    partitions: Some(partitions),
                    replication_factor: Some(replicas),
                    configs,
                    ..NewTopic::default()
                };
                let case = format!("{topic:?} {validate_only}");
                let outcome = admin.create_topics(&[topic], validate_only).await.unwrap().into_values().next().unwrap();
                codes.push((case, outcome.err().and_then(|error| error.code())));
            }
        }
        let change = [("retention.ms".to_owned(), ConfigChange::Set(retention.to_owned()))];
        let outcome = admin.alter_configs(&ConfigResource::Topic("existing".to_owned()), &change, validate_only).await;
        codes.push((format!("{change:?} {validate_only}"), outcome.err().and_then(|error| error.code())));
    }
    codes
}

#[test]
#[ignore = "deep: starts a JVM"]
fn refusals_have_the_error_codes_of_a_java_policy() {
    let Some(home) = kafka::server("the comparison with Kafka's policies") else { return };
    with_node(&[], |mut ours| async move {
        let (classes, jars) = (tempfile::tempdir().unwrap(), home.join("server"));
        let mut javac = Command::new("javac");
        assert!(
            javac
                .arg("-cp")
                .arg(jars.join("*"))
                .arg("-d")
                .arg(classes.path())
                .arg(JAVA_POLICY)
                .status()
                .unwrap()
                .success()
        );
        let jars = fs::read_dir(&jars).unwrap().into_iter().map(|jar| format!(":{}", jars.join(jar.name).display()));
        let class_path = format!("-cp {}{}", classes.path().display(), String::from_iter(jars));
        let server = Server::new(Program::Kafka(home.clone()), &[]).await.unwrap();
        let mut theirs = Node { server: server.with_environment(&[("KAFKA_OPTS", &class_path)]) };
        // The storage tool, which runs before the first start, does not have the class.
        theirs.server.start().await.unwrap();
        theirs.server.stop().await.unwrap();
        let (file, plugins) = (
            theirs.server.properties_file(),
            "\ncreate.topic.policy.class.name=Bounds\nalter.config.policy.class.name=Bounds\n",
        );
        fs::write_atomically(&file, fs::read_to_string(&file).unwrap() + plugins).unwrap();
        theirs.server.start().await.unwrap();
        set_policy(&ours.admin().await, "partitions<=2,retention.ms<=60000").await;
        let expected = error_codes(&theirs.admin().await).await;
        assert!(expected.iter().any(|(_, code)| *code == Some(ErrorCode::PolicyViolation)));
        error_codes(&ours.admin().await)
            .await
            .iter()
            .zip(&expected)
            .for_each(|(ours, kafkas)| assert_eq!(ours, kafkas));

        // After a rollback, Kafka runs without the policy.
        ours.server.stop().await.unwrap();
        theirs.server.kill().unwrap();
        fs::remove_dir_all(theirs.server.data()).unwrap();
        fs::rename(ours.server.data(), theirs.server.data()).unwrap();
        theirs.server.start().await.unwrap();
        theirs.create("after", &[]).await;
        assert!(theirs.try_create("existing", None, &[]).await.is_err());
    });
}
