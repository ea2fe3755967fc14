//! Remote storage of a whole node: the class that the configuration names, and the metadata in its topic.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_env::fs;

use crate::support::{BEFORE_DEFAULTS, eventually, with_node};

const CLASS: &str = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage";

#[test]
fn the_class_name_chooses_the_storage() {
    let dir = tempfile::tempdir().unwrap();
    let files = dir.path().join("kafka-tiered-storage");
    let properties = [
        ("remote.log.storage.system.enable", "true"),
        ("remote.log.storage.manager.class.name", CLASS),
        ("remote.log.storage.manager.impl.prefix", "files."),
        ("files.dir", dir.path().to_str().unwrap()),
        ("remote.log.metadata.manager.impl.prefix", "known."),
        ("known.remote.log.metadata.topic.num.partitions", "3"),
        ("known.remote.log.metadata.topic.replication.factor", "1"),
        ("known.remote.log.metadata.topic.min.isr", "1"),
        ("remote.log.metadata.manager.listener.name", "PLAINTEXT"),
        ("remote.log.manager.task.interval.ms", "100"),
        ("log.retention.check.interval.ms", "200"),
    ];
    with_node(&properties, |mut node| async move {
        let topic = [("remote.storage.enable", "true"), ("segment.bytes", "1048576"), ("local.retention.ms", "1")];
        node.create("t", &topic).await;
        node.fill("t", 60, 100_000).await;
        BEFORE_DEFAULTS
            .until("the first segments leave the local disk", async || {
                node.offset("t", OffsetSpec::EarliestLocal).await >= 40
            })
            .await;
        let topics = node.admin().await.list_topics().await.unwrap();
        let known = topics.iter().find(|topic| &*topic.name == "__remote_log_metadata").unwrap();
        assert_eq!(known.partitions.len(), 3);
        let stored = fs::read_dir(files).unwrap();
        assert!(stored.iter().all(|partition| partition.name.starts_with("t-0-")) && stored.len() == 1, "{stored:?}");

        for is_restarted in [false, true] {
            if is_restarted {
                node.server.kill_and_restart().await;
            }
            assert_eq!(node.offset("t", OffsetSpec::Earliest).await, 0);
            let (mut consumer, mut read) =
                (node.consumer("g", &[("auto.offset.reset", "earliest")]).await, BTreeSet::new());
            consumer.assign([ottla_client::TopicPartition::new("t", 0)]);
            consumer.seek(&ottla_client::TopicPartition::new("t", 0), 0).unwrap();
            eventually("all records are read", async || {
                let records = consumer.poll(Duration::from_millis(100)).await.unwrap();
                read.extend(records.iter().map(|record| record.offset));
                read.len() == 60
            })
            .await;
        }
    });
}
