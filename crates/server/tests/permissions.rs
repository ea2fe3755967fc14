//! `ottla acl` and `ottla quota`.

use ottla_client::{ErrorCode, ProducerRecord};

use crate::support::http;
use crate::support::{Node, eventually, ottla, with_node};

const AUTHORIZER: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("allow.everyone.if.no.acl.found", "true"),
];

/// Runs a command that must succeed, and returns its output.
fn run(node: &Node, args: &[&str]) -> String {
    let address = node.server.address().to_string();
    let ran = ottla(args.iter().copied().chain(["-b", &address]));
    assert_eq!(ran.code, Some(0), "{args:?}: {}", ran.stderr);
    ran.stdout
}

#[test]
fn acls_are_added_explained_and_removed() {
    with_node(&AUTHORIZER, |node| async move {
        run(&node, &["acl", "add", "alice", "read,write", "orders"]);
        run(&node, &["acl", "add", "*", "write", "ord", "--prefixed", "--deny", "--host", "10.0.0.7"]);
        for (args, expected) in [
            (&["alice", "write", "orders"][..], "User:alice may Write Topic `orders`: this ACL allows it"),
            (
                &["alice", "write", "orders", "--host", "10.0.0.7"],
                "User:alice may not Write Topic `orders`: this ACL denies it: User:*",
            ),
            (&["bob", "write", "orders"], "User:bob may not Write Topic `orders`: the resource has ACLs"),
            (&["bob", "read", "group:g"], "with allow.everyone.if.no.acl.found=true it is allowed"),
        ] {
            let said = run(&node, &[&["acl", "explain"], args].concat());
            assert!(said.contains(expected), "{args:?}: {said}");
        }
        assert_eq!(run(&node, &["acl", "list", "orders"]).lines().count(), 4);
        assert_eq!(run(&node, &["acl", "list", "--user", "alice"]).lines().count(), 3);
        run(&node, &["acl", "remove", "alice", "read,write", "orders"]);
        let address = node.server.address().to_string();
        let again = ottla(["acl", "remove", "alice", "read", "orders", "-b", &address]);
        assert_eq!(again.code, Some(1));
        assert!(
            again.stderr.contains("ACL `User:alice may Read Topic `orders` from every host` does not exist"),
            "{}",
            again.stderr
        );
    });
}

#[test]
fn cluster_commands_report_topics_that_the_user_may_not_describe() {
    with_node(&AUTHORIZER, |node| async move {
        node.create("orders", &[]).await;
        node.produce(ProducerRecord::new("orders", b"x")).await.unwrap();
        run(&node, &["acl", "add", "alice", "read", "orders"]);
        let address = node.server.address().to_string();
        for (command, must_fail) in [
            ("cluster drain 1 --execute", true),
            ("cluster replicate -r 1 --execute", true),
            ("cluster reassign", false),
            ("doctor", false),
        ] {
            let ran = ottla(command.split(' ').chain(["-b", &address]));
            let output = format!("{}{}", ran.stdout, ran.stderr);
            assert!(
                output.contains("topics that this user is not authorized to describe (orders)"),
                "{command}: {output}"
            );
            assert!(!output.contains("can be stopped") && (!must_fail || ran.code == Some(1)), "{command}: {output}");
        }
    });
}

#[test]
fn a_producer_without_permission_fails_at_once() {
    with_node(&AUTHORIZER, |node| async move {
        node.create("orders", &[]).await;
        run(&node, &["acl", "add", "*", "describe", "*"]);
        run(&node, &["acl", "add", "*", "write", "*", "--deny"]);
        run(&node, &["acl", "add", "*", "idempotent-write", "cluster", "--deny"]);
        let refused = node.produce(ProducerRecord::new("orders", b"x")).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::ClusterAuthorizationFailed), "{refused}");
    });
}

#[test]
fn quotas_are_set_listed_and_removed() {
    with_node(&[], |node| async move {
        run(&node, &["quota", "set", "producer_byte_rate=1024", "request_percentage=12.5", "--user", "alice"]);
        run(&node, &["quota", "set", "connection_creation_rate=5", "--ip", "<default>"]);
        let listed = run(&node, &["quota", "list"]);
        assert!(
            listed.contains("user alice") && listed.contains("12.5") && listed.contains("ip <default>"),
            "{listed}"
        );
        run(&node, &["quota", "remove", "producer_byte_rate", "--user", "alice"]);
        assert!(!run(&node, &["quota", "list"]).contains("producer_byte_rate"));
    });
}

#[test]
fn a_missing_acl_does_not_prevent_the_removal_of_the_others() {
    with_node(&AUTHORIZER, |node| async move {
        run(&node, &["acl", "add", "alice", "write", "orders"]);
        let address = node.server.address().to_string();
        let ran = ottla(["acl", "remove", "alice", "read,write", "orders", "-b", &address]);
        assert_eq!(ran.code, Some(1));
        assert!(ran.stderr.contains("may Read Topic `orders` from every host` does not exist"), "{}", ran.stderr);
        eventually("the Write ACL is removed", async || !run(&node, &["acl", "list"]).contains("alice")).await;
    });
}

#[test]
fn the_console_names_the_acls_that_did_not_exist() {
    with_node(&[AUTHORIZER[0], AUTHORIZER[1], ("ottla.http.listener", "127.0.0.1:0")], |node| async move {
        run(&node, &["acl", "add", "alice", "write", "orders"]);
        eventually("the console listens", async || http::address(&node).is_some()).await;
        let rule = serde_json::json!({ "principal": "alice", "operations": ["read", "write"], "resource": "orders" });
        let answer = http::post(http::address(&node).unwrap(), "/api/acls/remove", &rule).await.json();
        let missing = answer["not_found"].to_string().to_lowercase();
        assert!(missing.contains("read") && !missing.contains("write"), "{answer}");
    });
}

#[test]
fn a_user_without_permission_is_told_why_the_quorum_is_missing() {
    with_node(&AUTHORIZER, |node| async move {
        run(&node, &["acl", "add", "*", "cluster-action", "cluster"]);
        let address = node.server.address().to_string();
        let notes = || ottla(["cluster", "describe", "-b", &address]).stderr;
        eventually("the reason is shown", async || notes().contains("the controller quorum is not shown")).await;
    });
}
