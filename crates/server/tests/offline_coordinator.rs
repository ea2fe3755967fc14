//! No list of groups or transactions looks complete while a coordinator is offline.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_client::admin::NewTopic;
use ottla_client::cluster::Topics;
use serde_json::json;

use crate::mcp::Client;
use crate::support::service::rest_group_status;
use crate::support::{eventually, ottla, with_node};
use crate::transactions::second_broker;

const TOPICS: [&str; 2] = ["__consumer_offsets", "__transaction_state"];

/// Commands, with their exit status if a coordinator is known to be offline.
const COMMANDS: [(&str, i32); 8] = [
    ("group list --bootstrap-server SERVER", 1),
    ("txn list --bootstrap-server SERVER", 1),
    ("kafka-groups --bootstrap-server SERVER --list", 0),
    ("kafka-consumer-groups --bootstrap-server SERVER --list", 0),
    ("kafka-consumer-groups --bootstrap-server SERVER --describe --all-groups", 0),
    ("kafka-share-groups --bootstrap-server SERVER --list", 0),
    ("kafka-streams-groups --bootstrap-server SERVER --list", 0),
    ("kafka-transactions --bootstrap-server SERVER list", 0),
];

#[test]
fn every_list_reports_an_offline_coordinator() {
    let properties = [
        ("broker.heartbeat.interval.ms", "200"),
        ("broker.session.timeout.ms", "3000"),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    with_node(&properties, |node| async move {
        let (admin, server) = (node.admin().await, node.server.address().to_string());
        let (_data, second) = second_broker(&node).await;
        for name in TOPICS {
            let topic = NewTopic { name: name.to_owned(), assignments: [(0, vec![2])].into(), ..NewTopic::default() };
            ottla_admin::topics::create(&admin, topic, false).await.unwrap();
        }
        let run = |command: &str| ottla(command.replace("SERVER", &server).split(' '));
        let expect = |cause: &str, may_fail: bool| {
            for (command, status) in COMMANDS {
                let ran = run(command);
                assert_eq!(ran.code, Some(if may_fail { status } else { 0 }), "{command}: {}", ran.stderr);
                assert_eq!(ran.stderr.contains("may be incomplete"), !cause.is_empty(), "{command}: {}", ran.stderr);
                assert!(ran.stderr.contains(cause), "{command}: {}", ran.stderr);
            }
        };
        expect("", false);
        assert_eq!(rest_group_status(&node, "").await, 200);

        drop(second);
        eventually("the metadata omits the broker of the coordinators", async || {
            !admin.cluster().refresh(Topics::Used, false).await.unwrap().brokers.contains_key(&2)
        })
        .await;
        expect("has 1 partition without a leader", true);
        assert!(admin.list_groups().await.is_err() && admin.list_transactions().await.is_err());
        assert_eq!(rest_group_status(&node, "").await, 500);
        let listed = Client::start(&server, &[]).call("list_groups", json!({}));
        assert!(listed.to_string().contains("may be incomplete"), "{listed}");

        for topic in TOPICS {
            assert_eq!(run(&format!("acl add other describe {topic} -b SERVER")).code, Some(0));
        }
        eventually("the topics are hidden", async || admin.list_transactions().await.is_ok()).await;
        expect("broker 2 is offline, and this user lacks Describe", false);
    });
}
