//! `ottla apply` against Ottla and Apache Kafka.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_client::Admin;
use ottla_client::admin::{ConfigChange, ConfigResource, ITERATIONS_MIN, ScramMechanism};
use ottla_env::fs;
use ottla_testkit::process::{Program, Server};

use crate::audit::{run, succeeds};
use crate::config_effects::http_principals::with_alice;
use crate::config_effects::sasl::login;
use crate::guides::assert_fails;
use crate::kafka;
use crate::support::{Ran, binary, eventually, ottla, with_node};

pub(crate) const TEAM: &str = "\
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaTopic
metadata: {name: orders}
spec:
  topicName: Shop_Orders
  partitions: 2
  replicas: 1
  config: {retention.ms: 7e8, cleanup.policy: [delete], min.cleanable.dirty.ratio: 0.00010, segment.ms: 60000}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: shop}
spec:
  authentication: {type: scram-sha-512}
  quotas: {producerByteRate: 1048576, controllerMutationRate: 0.5}
  authorization:
    type: simple
    acls:
      - {resource: {type: topic, name: Shop_, patternType: prefix}, operations: [Read, Write]}
      - {resource: {type: cluster}, operation: IdempotentWrite, type: deny, host: 10.0.0.1}
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata: {name: reports}
spec: {authentication: {type: tls-external}, quotas: {requestPercentage: 5}}
";
const AUTHORIZER: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
];

fn apply(server: &Server, user: &str, text: &str, flags: &str) -> Ran {
    let directory = tempfile::tempdir().unwrap();
    fs::write_atomically(directory.path().join("team.yaml"), text).unwrap();
    fs::write_atomically(directory.path().join("shop"), "shop-secret\n").unwrap();
    run(server, user, &format!("apply {0} --secrets {0} {flags}", directory.path().display()))
}

/// Applies two versions of a file, and returns what the cluster reports after each.
fn history(server: &Server) -> Vec<String> {
    let expect = |text: &str, flags: &str, code: i32| {
        let ran = apply(server, "", text, flags);
        assert_eq!(ran.code, Some(code), "{flags}: {}{}", ran.stdout, ran.stderr);
    };
    let described = || {
        let tools = ["kafka-acls --list", "kafka-configs --describe --entity-type users"];
        let text = tools
            .map(|tool| ottla(format!("{tool} --bootstrap-server {}", server.address()).split(' ')).stdout)
            .concat();
        let mut lines = Vec::from_iter(text.lines());
        lines.sort_unstable();
        let export = succeeds(server, "", "apply --export");
        expect(&export, "--check", 0);
        lines.join("\n") + &export.replace("1.0E-4", "0.0001")
    };
    assert_fails(&apply(server, "", &TEAM.replace("segment.ms", "segmet.ms"), "--execute"), "team.yaml:1: ");
    assert_eq!(succeeds(server, "", "apply --export"), "");
    expect(TEAM, "--check", 9);
    expect(TEAM, "--execute", 0);
    let first = described();
    assert!(first.contains("CN=reports") && first.contains("SCRAM-SHA-512"), "{first}");

    let edits = [("7e8", "6e8"), ("partitions: 2", "partitions: 3"), (", Write", ""), (", segment.ms: 60000", "")];
    let second = edits.iter().fold(TEAM.to_owned(), |text, (old, new)| text.replace(old, new));
    let allow = "--allow more-partitions,record-deletion,revocation";
    assert_fails(&apply(server, "", &second, "--execute --allow more-partitions,revocation"), allow);
    succeeds(server, "", "topic alter Shop_Orders --set leader.replication.throttled.replicas=*");
    expect(TEAM, "--check", 0);
    expect(&second, &format!("--execute {allow} --rotate-password shop"), 0);
    assert_fails(&apply(server, "", TEAM, "--execute"), "cannot be reduced");
    assert_fails(&apply(server, "", &second.replace("replicas: 1", "replicas: 2"), ""), "replication factor 1");
    vec![first, described()]
}

#[test]
fn files_are_applied_checked_and_exported() {
    with_node(&AUTHORIZER, |node| async move {
        let last = history(&node.server).pop().unwrap();
        assert!(last.contains("600000000") && !last.contains("segment.ms"), "{last}");
    });
}

#[test]
#[ignore = "deep: starts a JVM"]
fn the_same_files_give_the_same_state_on_apache_kafka() {
    let Some(home) = kafka::server("ottla apply on Kafka") else { return };
    with_node(&AUTHORIZER, |node| async move {
        let kafka = Server::listening(Program::Kafka(home), &AUTHORIZER).await;
        assert_eq!(history(&node.server), history(&kafka));
    });
}

#[test]
fn a_hidden_topic_is_an_error_and_a_caller_cannot_lock_itself_out() {
    with_alice(|node, _| async move {
        let (server, documents) = (&node.server, Vec::from_iter(TEAM.split("---\n")));
        assert_fails(&apply(server, "alice", &documents[0].replace("Shop_Orders", "payments"), ""), "AUTHORIZATION");
        let alice = documents[1].replace("name: shop", "name: alice").replace("authentication", "template");
        let manager = alice.replace("IdempotentWrite, type: deny, host: 10.0.0.1", "All");
        assert_eq!(apply(server, "admin", &manager, "--execute --allow revocation").code, Some(0));
        assert_fails(&apply(server, "alice", &alice, "--execute --allow revocation"), "could lock out the caller");
    });
}

fn topic(name: &str, spec: &str) -> String {
    format!(
        "---\napiVersion: kafka.strimzi.io/v1beta1\nkind: KafkaTopic\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n"
    )
}

#[test]
fn removing_a_property_needs_a_flag_only_if_the_default_keeps_less() {
    with_node(&[("log.retention.hours", "2")], |node| async move {
        for (name, property, is_safe) in [
            ("equal", ("retention.ms", "7200000"), true),
            ("shorter", ("retention.ms", "7199999"), true),
            ("longer", ("retention.ms", "7200001"), false),
            ("unlimited", ("retention.ms", "-1"), false),
            ("compacted", ("cleanup.policy", "compact"), false),
        ] {
            node.create(name, &[property]).await;
            let ran = apply(&node.server, "", &topic(name, ""), "--execute");
            let outcome = (ran.code == Some(0), ran.stderr.contains("--allow record-deletion"));
            assert_eq!(outcome, (is_safe, !is_safe), "{name}: {}", ran.stderr);
        }
    });
}

#[test]
fn an_unchanged_file_applies_during_and_after_a_migration() {
    with_node(&AUTHORIZER, |old| async move {
        let new = Server::listening(Program::Ottla(binary()), &AUTHORIZER).await;
        let text = format!("{TEAM}{}", topic("plain", ""));
        let execute = |server: &Server| {
            let ran = apply(server, "", &text, "--execute");
            assert_eq!(ran.code, Some(0), "{}{}", ran.stdout, ran.stderr);
            ran.stdout + &ran.stderr
        };
        execute(&old.server);
        succeeds(&new, "", &format!("link create move --wait --no-acls --source {}", old.server.address()));
        assert!(execute(&new).contains("mirror topics keep"));
        assert_fails(&apply(&new, "", &topic("plain", "config: {retention.ms: -1}"), ""), "is a mirror topic");
        succeeds(&new, "", "link promote move --quiet-period 0s");
        assert!(execute(&new).contains("retention.ms 604800000 -> default"));
    });
}

#[test]
fn the_accounts_of_nodes_are_neither_created_nor_exported() {
    with_node(&AUTHORIZER, |node| async move {
        let user = |name| topic(name, "authentication: {type: scram-sha-512}").replace("KafkaTopic", "KafkaUser");
        let admin = node.admin().await;
        admin.set_password("ottla-node-a", &"secret".into(), &[ScramMechanism::Sha512], ITERATIONS_MIN).await.unwrap();
        eventually("an earlier export is valid", async || {
            apply(&node.server, "", &user("ottla-node-a"), "--check").code == Some(0)
        })
        .await;
        assert_fails(&apply(&node.server, "", &user("ottla-node-b"), ""), "reserved for the nodes");
        assert_eq!(succeeds(&node.server, "", "apply --export"), "");
    });
}

#[test]
fn a_plan_is_validated_against_a_policy_as_a_whole() {
    with_node(&[], |node| async move {
        let policy = [("prefix", "*"), ("partitions.total", "6"), ("rules", "retention.ms<=60000")]
            .map(|(key, value)| (format!("ottla.policy.all.{key}"), ConfigChange::Set(value.to_owned())));
        node.admin().await.alter_configs(&ConfigResource::Broker(None), &policy, false).await.unwrap();
        // Compacted topics ignore the retention that they inherit.
        let sized =
            |name, count: i32| topic(name, &format!("partitions: {count}, config: {{cleanup.policy: compact}}"));
        let execute = |text: String| apply(&node.server, "", &text, "--execute --allow more-partitions");
        assert_eq!(execute(sized("a", 1)).code, Some(0));
        let before = succeeds(&node.server, "", "apply --export");
        assert_fails(&execute(sized("a", 4) + &sized("b", 3)), "partitions.total=6, but its topics need 7");
        assert_fails(&execute(sized("a", 1).replace("compact", "[compact, delete]")), "retention.ms<=60000");
        assert_eq!(succeeds(&node.server, "", "apply --export"), before);
        assert_eq!(execute(sized("a", 4) + &sized("b", 2)).code, Some(0));
        assert!(!run(&node.server, "", "doctor").stdout.contains("policy all"));
    });
}

#[test]
fn the_partition_total_is_validated_with_permissions_on_only_the_declared_topics() {
    with_alice(|node, _| async move {
        let sized = |name, count: i32| topic(name, &format!("partitions: {count}"));
        let execute = |text: String| apply(&node.server, "alice", &text, "--execute --allow more-partitions");
        for name in ["team-a", "team-b", "other"] {
            succeeds(&node.server, "admin", &format!("acl add alice all {name}"));
        }
        let policy = [("prefix", "team-"), ("partitions.total", "6"), ("rules", "partitions>=2")]
            .map(|(key, value)| (format!("ottla.policy.team.{key}"), ConfigChange::Set(value.to_owned())));
        let admin = Admin::connect(&login(&node, "PLAIN", "admin", "admin-secret")).await.unwrap();
        admin.alter_configs(&ConfigResource::Broker(None), &policy, false).await.unwrap();
        eventually("the ACLs apply", async || execute(sized("team-a", 2) + &sized("other", 1)).code == Some(0)).await;
        let plan = |count| sized("team-a", 3) + &sized("other", 3) + &sized("team-b", count);
        assert_fails(&execute(plan(4)), "partitions.total=6, but its topics need 7");
        // This would fail if the first plan had created the topic with four partitions.
        assert_eq!(execute(plan(3)).code, Some(0));
    });
}

#[test]
fn a_plan_warns_if_its_partition_total_was_not_validated() {
    with_node(&[], |node| async move {
        let policy = [("prefix", "team-"), ("partitions.total", "8000")]
            .map(|(key, value)| (format!("ottla.policy.team.{key}"), ConfigChange::Set(value.to_owned())));
        node.admin().await.alter_configs(&ConfigResource::Broker(None), &policy, false).await.unwrap();
        node.create("team-a", &[]).await;
        node.create("team-b", &[]).await;
        for (names, count, warns) in [
            (["team-a", "team-c"], 2, false),
            (["team-a", "team-b"], 5_002, true),
            (["team-c", "team-d"], 5_002, true),
            (["team-c", "other"], 5_002, false),
        ] {
            let text = names.map(|name| topic(name, &format!("partitions: {count}"))).concat();
            let ran = apply(&node.server, "", &text, "");
            let output = ran.stdout + &ran.stderr;
            assert_eq!(output.contains("not validated together"), warns, "{names:?}: {output}");
        }
    });
}
