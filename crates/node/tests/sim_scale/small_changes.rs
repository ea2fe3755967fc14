//! A small change of the metadata must be cheap for a broker, however large the cluster is.

use std::path::PathBuf;
use std::sync::Arc;

use ottla_broker::replica::manager::{Missing, ReplicaManager};
use ottla_env::sim::Sim;
use ottla_metadata::records::{PartitionChangeRecord, PartitionRecord, TopicRecord};
use ottla_metadata::{CommittedBatch, MetadataLoader, MetadataRecord};
use ottla_protocol::Uuid;
use ottla_storage::{LogManager, LogManagerOptions};

use crate::cluster::config;
use crate::heap;
use crate::process::{DATA, format};

fn topic_id(number: u128) -> Uuid {
    Uuid((number + 1000).to_be_bytes())
}

/// Broker 1 has a replica of only the first topic.
fn topic(number: u128) -> [MetadataRecord; 2] {
    let (topic_id, replicas) = (topic_id(number), vec![2, if number == 0 { 1 } else { 3 }]);
    let partition =
        PartitionRecord { partition_id: 0, topic_id, isr: replicas.clone(), replicas, leader: 2, ..Default::default() };
    [TopicRecord { name: format!("topic-{number}"), topic_id }.into(), partition.into()]
}

/// Bytes that broker 1 allocates to become the leader of one partition.
async fn election_among(topics: u128) -> u64 {
    let config = Arc::new(config(1));
    format(&config);
    let logs = LogManager::open(LogManagerOptions { dirs: vec![PathBuf::from(DATA)], ..Default::default() });
    let loader = MetadataLoader::new();
    let load = |records: Vec<MetadataRecord>| {
        let last_offset = loader.current().offset + records.len() as i64;
        loader.load_batches([CommittedBatch { last_offset, epoch: 1, records }]).expect("valid records");
    };
    load((0..topics).flat_map(topic).collect());
    let replicas = Arc::new(ReplicaManager::new(config, logs.expect("a formatted directory"), loader.view()));
    loader.add_publisher(Arc::clone(&replicas) as _);
    let missing = [-1, 0, 1].map(|index| replicas.find("topic-1", index).expect_err("no replica"));
    assert_eq!(missing, [Missing::UnknownPartition, Missing::NotReplica, Missing::UnknownPartition]);

    let before = heap::allocated();
    load(vec![
        PartitionChangeRecord { partition_id: 0, topic_id: topic_id(0), leader: 1, ..Default::default() }.into(),
    ]);
    let allocated = heap::allocated() - before;
    assert_eq!(replicas.find("topic-0", 0).expect("a replica").check_leader(-1), Ok(0));
    allocated
}

#[test]
fn an_election_does_not_depend_on_other_topics() {
    let _counters = heap::COUNTERS.lock();
    let [few, many] = [200, 4_000].map(|topics| Sim::new(1).untraced().run(election_among(topics)));
    assert!(many < 2 * few, "{few} bytes among few topics, {many} among many");
}
