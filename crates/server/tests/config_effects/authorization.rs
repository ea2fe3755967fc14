//! The authorizer: ACLs, super users, and listeners that start before it.

use std::net::Ipv4Addr;
use std::time::Duration;

use ottla_client::admin::acl::{AclBinding, AclFilter, Operation, PatternType, PermissionType, ResourceType};
use ottla_client::{Consumer, ConsumerConfig, ErrorCode, ProducerRecord, TopicPartition};
use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::task::Runtime;
use ottla_env::time;
use ottla_testkit::process::{Program, Server};

use super::connections::API_VERSIONS;
use crate::support::{Node, binary, with_node};

const AUTHORIZER: (&str, &str) = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");

/// An ACL of the clients without authentication.
fn acl(permission: PermissionType, operation: Operation, topic: &str, host: &str) -> AclBinding {
    AclBinding {
        resource_type: ResourceType::Topic.code(),
        resource_name: topic.into(),
        pattern_type: PatternType::Literal.code(),
        principal: "User:ANONYMOUS".into(),
        host: host.into(),
        operation: operation.code(),
        permission_type: permission.code(),
    }
}

async fn add(node: &Node, acls: &[AclBinding]) {
    node.admin().await.create_acls(acls).await.unwrap().into_iter().for_each(|outcome| outcome.unwrap());
}

/// The error code of a produce request, if it fails.
async fn write(node: &Node, topic: &str) -> Option<ErrorCode> {
    node.produce(ProducerRecord::new(topic, b"x")).await.err().and_then(|error| error.code())
}

/// All clients of this test are `User:ANONYMOUS`.
#[test]
fn acls_decide_what_clients_may_do() {
    with_node(&[AUTHORIZER, ("super.users", "User:admin")], |node| async move {
        let refused = node.try_create("t", Some(1), &[]).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::TopicAuthorizationFailed));
    });
    let open = [AUTHORIZER, ("super.users", "User:admin;User:ANONYMOUS")];
    with_node(&open, |mut node| async move {
        node.create("t", &[]).await;
        add(&node, &[acl(PermissionType::Deny, Operation::All, "t", "*")]).await;
        assert_eq!(write(&node, "t").await, None, "a super user");
        node.server.kill_and_restart().await;
        let acls = node.admin().await.describe_acls(&AclFilter::ALL).await.unwrap();
        assert_eq!(acls, [acl(PermissionType::Deny, Operation::All, "t", "*")], "after a restart");
    });
}

#[test]
fn resources_without_acls_can_be_open() {
    with_node(&[AUTHORIZER, ("allow.everyone.if.no.acl.found", "true")], |node| async move {
        for topic in ["open", "closed", "here", "elsewhere"] {
            node.create(topic, &[]).await;
        }
        let acls = [
            acl(PermissionType::Deny, Operation::Write, "closed", "*"),
            acl(PermissionType::Allow, Operation::Write, "here", "127.0.0.1"),
            acl(PermissionType::Allow, Operation::Write, "elsewhere", "10.9.8.7"),
        ];
        add(&node, &acls).await;
        assert_eq!(write(&node, "open").await, None);
        assert_eq!(write(&node, "closed").await, Some(ErrorCode::TopicAuthorizationFailed));
        assert_eq!(write(&node, "here").await, None);
        assert_eq!(write(&node, "elsewhere").await, Some(ErrorCode::TopicAuthorizationFailed));
        let deleted = node.admin().await.delete_acls(&AclFilter::ALL).await.unwrap();
        assert_eq!(deleted.len(), 3);
        assert_eq!(write(&node, "closed").await, None, "the change applies at once");
    });
}

#[test]
fn a_consumer_reports_a_denied_topic_and_reads_the_others() {
    with_node(&[AUTHORIZER, ("allow.everyone.if.no.acl.found", "true")], |node| async move {
        for topic in ["open", "secret"] {
            node.create(topic, &[]).await;
        }
        assert_eq!(write(&node, "open").await, None);
        let no_creation = acl(PermissionType::Deny, Operation::Create, "kafka-cluster", "*");
        let acls = [
            acl(PermissionType::Deny, Operation::All, "secret", "*"),
            acl(PermissionType::Allow, Operation::Read, "missing", "*"),
            AclBinding { resource_type: ResourceType::Cluster.code(), ..no_creation },
        ];
        add(&node, &acls).await;
        for subscribes in [true, false] {
            let group_id = subscribes.then(|| "g".to_owned());
            let mut config = ConsumerConfig { client: node.client(), group_id, ..ConsumerConfig::default() };
            config.set("auto.offset.reset", "earliest").unwrap();
            config.set("allow.auto.create.topics", "true").unwrap();
            let mut consumer = Consumer::connect(config).await.unwrap();
            let choose = |consumer: &mut Consumer, topics: &[&str]| match subscribes {
                true => consumer.subscribe(topics.iter().copied()).unwrap(),
                false => consumer.assign(topics.iter().map(|topic| TopicPartition::new(*topic, 0))),
            };
            choose(&mut consumer, &["secret"]);
            let error = consumer.poll(TEST_TIMEOUT).await.unwrap_err();
            assert_eq!(error.code(), Some(ErrorCode::TopicAuthorizationFailed));
            assert!(error.to_string().contains("secret"), "{error}");

            choose(&mut consumer, &["missing", "open", "secret"]);
            assert_eq!(consumer.poll(TEST_TIMEOUT).await.unwrap().len(), 1);
            assert_eq!(Vec::from_iter(consumer.denied_topics()), ["secret"]);
        }
    });
}

/// Whether a listener answers within this time.
async fn answers(address: std::net::SocketAddr, patience: Duration) -> bool {
    let stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(&API_VERSIONS).await.unwrap();
    matches!(time::timeout(patience, stream.read(&mut [0; 1])).await, Ok(Ok(1)))
}

/// The other voter never answers, so no controller is active and the metadata is not loaded.
#[test]
fn early_start_listeners_serve_before_the_metadata_is_loaded() {
    Runtime::new(2).unwrap().block_on(async {
        for (early, expected) in [("CONTROLLER", true), ("PLAINTEXT", false)] {
            let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0).into()).await.unwrap();
            let voters = format!("1@127.0.0.1:{{controller_port}},2@{}", silent.local_addr().unwrap());
            let properties =
                [AUTHORIZER, ("controller.quorum.voters", voters.as_str()), ("early.start.listeners", early)];
            let mut server = Server::new(Program::Ottla(binary()), &properties).await.unwrap();
            server.format("a cluster", &[]);
            server.start().await.unwrap();
            // The node opens its early listeners before it asks for votes a second time.
            let first = silent.accept().await.unwrap();
            let second = silent.accept().await.unwrap();
            let patience = if expected { TEST_TIMEOUT } else { Duration::from_millis(500) };
            assert_eq!(answers(server.controller_address(), patience).await, expected, "{early}");
            drop((first, second));
            server.kill().unwrap();
        }
    });
}
