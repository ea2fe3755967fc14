use ottla_client::admin::{DescribedBroker, QuorumReplica};
use ottla_client::connection::Address;
use ottla_client::{ErrorCode, Uuid};
use serde_json::{Value, json};

use super::*;
use crate::report::majority::MissingVoter;

/// A topic with the replicas of each partition, after the brokers in `down` were fenced.
fn topic(name: &str, assignment: &[Vec<i32>], down: &[i32]) -> Arc<TopicView> {
    let partitions = (0..).zip(assignment).map(|(partition, replicas)| {
        let (offline_replicas, isr): (Vec<i32>, Vec<i32>) = replicas.iter().copied().partition(|id| down.contains(id));
        let leader = isr.first().copied().unwrap_or(-1);
        PartitionView { partition, leader, leader_epoch: 0, replicas: replicas.clone(), isr, offline_replicas }
    });
    let (id, error) = (Uuid::default(), ErrorCode::None);
    Arc::new(TopicView { name: name.into(), id, is_internal: false, error, partitions: partitions.collect() })
}

fn facts(brokers: i32, down: &[i32], topics: Vec<Arc<TopicView>>) -> Facts {
    let broker = |id: i32| DescribedBroker {
        id,
        address: Address { host: format!("broker-{id}"), port: 9092 },
        rack: None,
        is_fenced: down.contains(&id),
    };
    let brokers = (1..=brokers).map(broker).collect();
    let cluster = ClusterDescription { cluster_id: "c".to_owned(), controller_id: 1, brokers };
    let (silent, min_isr) = (SilentBrokers::default(), BTreeMap::new());
    let incomplete = IncompleteReplicas::default();
    Facts { cluster, quorum: None, lost: None, silent, incomplete, topics, min_isr, reassigning: BTreeMap::new() }
}

/// A field of each entry.
fn each(entries: &Value, field: &str) -> Value {
    entries.as_array().unwrap().iter().map(|entry| entry[field].clone()).collect()
}

#[test]
fn a_fenced_broker_leaves_partitions_offline_or_under_replicated() {
    let topics = vec![
        topic("_schemas", &[vec![3, 1]], &[3]),
        topic("clicks", &[vec![1, 2]], &[3]),
        topic("orders", &[vec![1, 3], vec![2, 1]], &[3]),
        topic("scratch", &[vec![3]], &[3]),
    ];
    let mut facts = facts(3, &[3], topics);
    // The second round is Kafka before 4.0, which omits the fenced broker.
    for _ in 0..2 {
        let map = json!(facts.map(None));
        assert_eq!([&map["partitions"], &map["offline"], &map["under_replicated"]], [5, 1, 2]);
        assert_eq!(each(&map["nodes"], "state"), json!(["active", "active", "down"]));
        for (field, counts) in [("leaders", [3, 1, 0]), ("followers", [1, 1, 0]), ("out_of_sync", [0, 0, 2])] {
            assert_eq!(each(&map["nodes"], field), json!(counts), "{field}");
        }
        assert_eq!(each(&map["affected"]["listed"], "name"), json!(["scratch", "orders"]));
        assert_eq!(each(&map["affected_internal"]["listed"], "name"), json!(["_schemas"]));
        assert_eq!(each(&map["drawn"], "name"), json!(["clicks", "orders", "scratch"]));
        assert_eq!(map["drawn"][1]["drawn"][0]["replicas"], json!({ "1": "leader", "3": "out_of_sync" }));
        facts.cluster.brokers.truncate(2);
    }
}

#[test]
fn a_new_replica_is_not_missing_but_one_in_a_failed_directory_is() {
    let mut facts = facts(2, &[], vec![topic("t", &[vec![1, 2]], &[2])]);
    let map = json!(facts.map(None));
    assert_eq!([&map["under_replicated"], &map["nodes"][1]["failed"]], [1, 1]);
    let reassignment = PartitionReassignment { replicas: vec![1, 2], adding: vec![2], removing: Vec::new() };
    facts.reassigning.insert(TopicPartition::new("t", 0), reassignment);
    assert_eq!(facts.map(None).counts.under_replicated, 0);
}

#[test]
fn without_a_majority_the_metadata_is_not_trusted() {
    let mut facts = facts(4, &[], vec![topic("t", &[vec![1, 2], vec![2, 1], vec![1, 4]], &[])]);
    let missing = [2, 3].map(|node_id| MissingVoter { node_id, address: None }).to_vec();
    facts.lost = Some(LostMajority { message: String::new(), voters: vec![1, 2, 3], missing });
    let map = json!(facts.map(None));
    assert_eq!(each(&map["nodes"], "state"), json!(["active", "unreachable", "unreachable", "unknown"]));
    assert_eq!([&map["offline"], &map["under_replicated"]], [1, 1]);
}

#[test]
fn without_a_known_quorum_silent_brokers_are_the_cause() {
    let mut facts = facts(3, &[], vec![topic("t", &[vec![1, 2, 3], vec![2, 3, 1], vec![1]], &[])]);
    facts.silent = SilentBrokers([2, 3].into());
    let map = json!(facts.map(None));
    assert_eq!(each(&map["nodes"], "state"), json!(["active", "unresponsive", "unresponsive"]));
    assert_eq!([&map["offline"], &map["under_replicated"]], [1, 1]);
}

#[test]
fn partitions_below_the_minimum_isr_are_counted_where_it_is_known() {
    let names = ["a-enough", "b-hidden", "c-short"];
    let mut topics = Vec::from_iter(names.map(|name| topic(name, &[vec![1, 2, 3]], &[3])));
    topics.push(topic("d-single", &[vec![1]], &[3]));
    let mut facts = facts(3, &[3], topics);
    assert_eq!(facts.under_replicated_topics(), names);
    facts.min_isr = [("a-enough", 2), ("c-short", 3), ("d-single", 2)].map(|(name, n)| (name.to_owned(), n)).into();
    let map = json!(facts.map(None));
    assert_eq!([&map["under_replicated"], &map["under_min_isr"], &map["unknown_min_isr"]], [3, 1, 1]);
    assert_eq!(each(&map["affected"]["listed"], "name"), json!(["c-short", "a-enough", "b-hidden"]));
}

#[test]
fn a_controller_that_does_not_fetch_is_unreachable() {
    let states = |times: [i64; 4]| {
        let voter = |(id, last_fetch_ms): (i32, i64)| QuorumReplica {
            id,
            directory_id: Uuid::default(),
            log_end_offset: 0,
            last_fetch_ms,
            last_caught_up_ms: -1,
        };
        let mut facts = facts(0, &[], Vec::new());
        facts.quorum = Some(QuorumDescription {
            leader_id: 1,
            leader_epoch: 1,
            high_watermark: 0,
            voters: (1..).zip(times).map(voter).collect(),
            observers: Vec::new(),
            listener: None,
        });
        each(&json!(facts.map(None))["nodes"], "state")
    };
    assert_eq!(states([60_000, 59_000, 49_000, -1]), json!(["active", "active", "unreachable", "unreachable"]));
    assert_eq!(states([-1; 4]), json!(["active", "unknown", "unknown", "unknown"]));
}

#[test]
fn a_large_cluster_is_summarized() {
    let down = [100];
    let assignment = Vec::from_iter((51..=100).map(|id| vec![id, id - 50]));
    let mut topics = Vec::from_iter((0..200).map(|i| topic(&format!("a-t{i:03}"), &assignment, &down)));
    topics.push(topic("t", &[vec![1]], &down));
    topics.push(topic("z", &[vec![100]], &down));
    let facts = facts(100, &down, topics);
    let map = facts.map(None);
    assert_eq!((map.counts.partitions, map.counts.under_replicated, map.matching_topics), (10_002, 200, 202));
    assert_eq!((map.affected.topics, map.affected.listed.len()), (201, MAX_AFFECTED));
    assert_eq!((map.affected.listed[0].name.as_str(), map.drawn[MAX_DRAWN_TOPICS - 1].name.as_str()), ("z", "z"));
    let drawn = &map.drawn[0].drawn;
    assert_eq!((drawn.len(), drawn[MAX_DRAWN_PARTITIONS - 1].partition), (MAX_DRAWN_PARTITIONS, 49));
    assert!(json!(map).to_string().len() < 50_000);
    let filtered = facts.map(Some("T"));
    assert_eq!((filtered.matching_topics, filtered.drawn.len()), (201, MAX_DRAWN_TOPICS));
    assert_eq!(filtered.drawn[MAX_DRAWN_TOPICS - 1].name, "t");
}
