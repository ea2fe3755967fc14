//! Changes that do not fit into one request.
#![allow(clippy::unwrap_used, reason = "test helpers")]

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::acl::{AclBinding, Operation, PatternType, PermissionType, ResourceType};
use ottla_client::admin::{NewTopic, OffsetSpec};
use ottla_client::{ErrorCode, OffsetAndMetadata, ProducerRecord, TopicPartition};

use crate::support::{Node, ottla, with_node};

const PROPERTIES: [(&str, &str); 4] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:ANONYMOUS"),
    ("offsets.topic.num.partitions", "1"),
    ("transaction.state.log.num.partitions", "1"),
];

fn topics(count: usize, partitions: i32) -> Vec<NewTopic> {
    (0..count)
        .map(|number| NewTopic { name: format!("t{number}"), partitions: Some(partitions), ..NewTopic::default() })
        .collect()
}

fn acl(number: usize) -> AclBinding {
    AclBinding {
        resource_type: ResourceType::Topic.code(),
        resource_name: format!("t{number}"),
        pattern_type: PatternType::Literal.code(),
        principal: "User:a".to_owned(),
        host: "*".to_owned(),
        operation: Operation::Read.code(),
        permission_type: PermissionType::Allow.code(),
    }
}

async fn count_acls(node: &Node) -> usize {
    let example = acl(0);
    let mut filter = example.to_filter();
    filter.resource_name = None;
    node.admin().await.describe_acls(&filter).await.unwrap().len()
}

#[test]
fn changes_beyond_the_record_limit_of_the_controller_are_split() {
    with_node(&PROPERTIES, |node| async move {
        let (admin, mut wanted) = (node.admin().await, topics(340, 30));
        wanted[7].partitions = Some(10_001);
        let mut created = admin.create_topics(&wanted, true).await.unwrap();
        assert_eq!(created.remove("t7").unwrap().unwrap_err().code(), Some(ErrorCode::PolicyViolation));
        assert_eq!(created.values().flatten().count(), 339);

        admin.create_topics(&topics(3, 1), false).await.unwrap();
        let totals = [("t0", 2), ("t1", 20_000), ("t2", 2)].map(|(name, total)| (name.to_owned(), total));
        let grown = admin.create_partitions(&totals.into()).await.unwrap();
        assert_eq!(Vec::from_iter(grown.values().map(Result::is_ok)), [true, false, true]);

        let broker = admin.describe_cluster().await.unwrap().brokers[0].id;
        let moves = (0..10_001).map(|number| (TopicPartition::new("t0", number), Some(vec![broker]))).collect();
        let moved = admin.alter_partition_reassignments(&moves).await.unwrap();
        assert_eq!((moved.len(), moved.values().flatten().count()), (10_001, 2));

        let mut acls = Vec::from_iter((0..10_002).map(acl));
        acls[9_000].resource_name.clear();
        let outcomes = admin.create_acls(&acls).await.unwrap();
        assert_eq!((outcomes.iter().position(Result::is_err), count_acls(&node).await), (Some(9_000), 10_001));
    });
}

#[test]
#[ignore = "deep: creates 4,000 partitions"]
fn a_link_copies_more_topics_groups_and_acls_than_its_requests_hold() {
    with_node(&PROPERTIES, |source| async move {
        let target = Node::start(&PROPERTIES).await;
        let admin = source.admin().await;
        assert!(admin.create_topics(&topics(1_010, 2), false).await.unwrap().values().all(Result::is_ok));
        admin.create_acls(&Vec::from_iter((0..1_010).map(acl))).await.unwrap();
        source.create("z", &[]).await;
        source.fill("z", 100, 100_000).await;
        // One fetch of these has more records than a comparison keeps in memory.
        let producer = source.producer(&[("compression.type", "zstd"), ("batch.size", "500000")]).await;
        let timestamp_ms = Some(ottla_env::time::wall_clock_ms());
        for _ in 0..600_000 {
            drop(producer.send(ProducerRecord { timestamp_ms, ..ProducerRecord::new("z", b"") }).await.unwrap());
        }
        producer.close(Duration::from_secs(120)).await.unwrap();
        let offsets = |group| BTreeMap::from([(TopicPartition::new("z", 0), OffsetAndMetadata::new(group))]);
        for group in 0..70 {
            admin.alter_group_offsets(&format!("g{group}"), &offsets(group)).await.unwrap();
        }
        let from = source.server.address();
        for command in [
            &format!("create all --source {from} --wait"),
            &format!("verify all --source {from} --topic z"),
            "promote all --timeout 5m --quiet-period 0s",
        ] {
            let ran = ottla(format!("link {command} -b {}", target.server.address()).split(' '));
            assert_eq!(ran.code, Some(0), "{command}: {}{}", ran.stdout, ran.stderr);
        }
        let admin = target.admin().await;
        assert_eq!(
            admin.list_topics().await.unwrap().iter().filter(|topic| topic.name.starts_with('t')).count(),
            1_010
        );
        target.fill("t999", 1, 1).await;
        assert_eq!((count_acls(&target).await, target.offset("z", OffsetSpec::Latest).await), (1_010, 600_100));
        for group in 0..70 {
            assert_eq!(admin.group_offsets(&format!("g{group}")).await.unwrap(), offsets(group));
        }
    });
}
