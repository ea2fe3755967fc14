//! No list of groups or transactions looks complete while a coordinator is offline.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_client::admin::{Completeness, NewTopic};
use ottla_client::cluster::Topics;
use ottla_client::{OffsetAndMetadata, TopicPartition};
use serde_json::json;

use crate::mcp::Client;
use crate::support::http::{address, get};
use crate::support::service::{Service, rest_group_status};
use crate::support::{eventually, ottla, with_node};
use crate::transactions::{second_broker, transactional};

const TOPICS: [&str; 2] = ["__consumer_offsets", "__transaction_state"];

/// Commands, with their exit status if a coordinator is known to be offline.
const COMMANDS: [(&str, i32); 8] = [
    ("group list --bootstrap-server SERVER", 1),
    ("txn list --bootstrap-server SERVER", 1),
    ("kafka-groups --bootstrap-server SERVER --list", 0),
    ("kafka-consumer-groups --bootstrap-server SERVER --list", 0),
    ("kafka-consumer-groups --bootstrap-server SERVER --describe --all-groups --state", 0),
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
            // The ID `a` belongs to partition 47, so it stays available.
            let assignments = (0..50).map(|index| (index, vec![if index == 7 { 2 } else { 1 }])).collect();
            let topic = NewTopic { name: name.to_owned(), assignments, ..NewTopic::default() };
            ottla_admin::topics::create(&admin, topic, false).await.unwrap();
        }
        let visible = NewTopic { name: "u".to_owned(), assignments: [(0, vec![1, 2])].into(), ..NewTopic::default() };
        ottla_admin::topics::create(&admin, visible, false).await.unwrap();
        node.create("t", &[]).await;
        let offsets = [(TopicPartition::new("t", 0), OffsetAndMetadata::new(0))].into();
        admin.alter_group_offsets("a", &offsets).await.unwrap();
        let _producer = transactional(&node, "a").await;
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
        let expect_incomplete_backup = |cause: &str| {
            let dir = tempfile::tempdir().unwrap();
            let backup = run(&format!("backup run {} -b SERVER", dir.path().display()));
            assert!(backup.code == Some(1) && backup.stderr.contains(cause), "{}", backup.stderr);
        };
        let expect_offline = async || {
            expect("has no leader", true);
            assert!(admin.list_groups().await.is_err() && admin.list_transactions().await.is_err());
            assert_eq!(rest_group_status(&node, "").await, 500);
            let listed = Client::start(&server, &[]).call("list_groups", json!({}));
            assert!(listed.to_string().contains("may be incomplete"), "{listed}");
            assert!(run("top --once --interval 1 -b SERVER").stdout.contains("may be incomplete"));
            expect_incomplete_backup("has no leader");
        };
        expect_offline().await;

        // An ACL for another user hides a resource from this one.
        let add_acl = |rule: &str| assert_eq!(run(&format!("acl add {rule} -b SERVER")).code, Some(0));
        TOPICS.iter().for_each(|topic| add_acl(&format!("other describe {topic}")));
        eventually("the topics are hidden", async || {
            admin.describe_topics(&[TOPICS[1].to_owned()]).await.unwrap()[0].partitions.is_empty()
        })
        .await;
        expect_offline().await;
        let doctor = run("doctor -b SERVER");
        assert!(doctor.stdout.contains("group coordinator is unavailable"), "{}", doctor.stdout);

        add_acl("other describe group:a_ --prefixed");
        add_acl("other describe transactional-id:a_ --prefixed");
        eventually("only `a` may be described", async || admin.list_transactions().await.is_ok()).await;
        expect("broker 2 is offline, and this user lacks Describe", false);
        expect_incomplete_backup("broker 2 is offline");

        // Now no broker is reported as fenced, as with Kafka before 4.0.
        let ran = run("kafka-cluster unregister --bootstrap-server SERVER --id 2");
        assert_eq!(ran.code, Some(0), "{}", ran.stderr);
        eventually("the broker is unregistered", async || admin.describe_cluster().await.unwrap().brokers.len() == 1)
            .await;
        expect_incomplete_backup("a replica on broker 2 is offline");
    });
}

#[test]
fn lists_without_describe_on_the_internal_topic_succeed_with_a_warning() {
    let properties = [
        ("ottla.http.listener", "127.0.0.1:0"),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    with_node(&properties, |node| async move {
        let (admin, dir) = (node.admin().await, tempfile::tempdir().unwrap());
        let run = |command: &str| ottla(format!("{command} --bootstrap-server {}", node.server.address()).split(' '));
        let completeness = async || admin.group_listing().await.unwrap().completeness;
        assert_eq!(completeness().await, Completeness::Complete);
        node.create("t", &[]).await;
        let offsets = [(TopicPartition::new("t", 0), OffsetAndMetadata::new(0))].into();
        admin.alter_group_offsets("a", &offsets).await.unwrap();
        assert_eq!(completeness().await, Completeness::Complete);

        let server = node.server.address().to_string();
        let (_proxy, proxy) =
            Service::start(&format!("rest-proxy -b {server} --set listeners=http://127.0.0.1:0")).await;
        let groups = format!("/v3/clusters/{}/consumer-groups", admin.describe_cluster().await.unwrap().cluster_id);
        let console = address(&node).unwrap();
        let expect_header = async |is_expected: bool| {
            for (http, path) in [(proxy, &*groups), (console, "/api/groups"), (console, "/api/transactions")] {
                let answer = get(http, path).await;
                let has_header = answer.head.to_lowercase().contains("ottla-warning: the list of");
                assert_eq!((answer.status, has_header), (200, is_expected), "{path}: {answer:?}");
            }
        };
        expect_header(false).await;

        assert_eq!(run("acl add other describe __transaction_state").code, Some(0));
        assert_eq!(run("acl add other describe __consumer_offsets").code, Some(0));
        assert_eq!(run("acl add other describe group:a_ --prefixed").code, Some(0));
        let unverified = Completeness::Unverified { has_outage: false };
        eventually("the topic is hidden", async || completeness().await == unverified).await;
        for command in ["group list", &format!("backup run {}", dir.path().display())] {
            let ran = run(command);
            assert!(ran.code == Some(0) && ran.stderr.contains("lacks Describe"), "{command}: {}", ran.stderr);
        }
        assert!(run("top --once --interval 1").stdout.contains("may be incomplete"));
        assert!(run("doctor").stdout.contains("group coordinators: "));
        expect_header(true).await;
        let listed = Client::start(&server, &[]).call("list_transactions", json!({}));
        assert!(listed.to_string().contains("lacks Describe"), "{listed}");
        let ran = run("kafka-consumer-groups --list");
        assert_eq!((&*ran.stdout, &*ran.stderr), ("a\n", ""));
    });
}
