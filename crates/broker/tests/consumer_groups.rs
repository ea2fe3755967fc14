//! Consumer groups (KIP-848) over sockets and logs, and the properties that govern them.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::time::Duration;

use ottla_env::polling::{Polling, TEST_TIMEOUT, eventually};
use ottla_env::time;
use ottla_metadata::CommittedBatch;
use ottla_metadata::records::{ConfigRecord, FeatureLevelRecord, PartitionChangeRecord, PartitionRecord, TopicRecord};
use ottla_protocol::messages::consumer_group_describe_request::ConsumerGroupDescribeRequest;
use ottla_protocol::messages::consumer_group_describe_response::ConsumerGroupDescribeResponse;
use ottla_protocol::messages::consumer_group_heartbeat_request::ConsumerGroupHeartbeatRequest;
use ottla_protocol::messages::consumer_group_heartbeat_response::ConsumerGroupHeartbeatResponse;
use ottla_protocol::messages::join_group_request::{JoinGroupRequest, JoinGroupRequestProtocol};
use ottla_protocol::messages::join_group_response::JoinGroupResponse;
use ottla_protocol::{ErrorCode, Uuid};
use support::{Client, Rig, TOPIC, TOPIC_ID, decode, simulate_broker, with_broker};

const OFFSETS_ID: Uuid = Uuid([8; 16]);
const GROUP_CONFIG: i8 = 32;

/// Creates `__consumer_offsets` with one partition, and finalizes `group.version`.
fn prepare(rig: &Rig) {
    let partition = PartitionRecord {
        partition_id: 0,
        topic_id: OFFSETS_ID,
        replicas: vec![1],
        isr: vec![1],
        leader: 1,
        leader_epoch: 3,
        partition_epoch: 1,
        directories: vec![Uuid([9; 16])],
        ..PartitionRecord::default()
    };
    let topic = TopicRecord { name: "__consumer_offsets".into(), topic_id: OFFSETS_ID };
    let feature = FeatureLevelRecord { name: "group.version".into(), feature_level: 1 };
    load(rig, 20, vec![feature.into(), topic.into(), partition.into()]);
}

fn load(rig: &Rig, last_offset: i64, records: Vec<ottla_metadata::MetadataRecord>) {
    rig.loader.load_batches([CommittedBatch { last_offset, epoch: 1, records }]).unwrap();
}

/// What a test looks at in a response to a heartbeat.
#[derive(Debug, PartialEq)]
struct Answer {
    code: ErrorCode,
    epoch: i32,
    interval_ms: i32,
    /// Partitions of the topic; `None` if the assignment did not change.
    partitions: Option<Vec<i32>>,
}

async fn heartbeat(client: &Client, member_id: &str, member_epoch: i32) -> Answer {
    let mut request = ConsumerGroupHeartbeatRequest { group_id: "g", member_id, member_epoch, ..Default::default() };
    if member_epoch == 0 {
        request.rebalance_timeout_ms = 60_000;
        request.subscribed_topic_names = Some(vec![TOPIC]);
        request.topic_partitions = Some(Vec::new());
    }
    loop {
        client.send(1, 1, &request).await;
        let (_, answer) = time::timeout(TEST_TIMEOUT, client.receive()).await.expect("a response");
        let response: ConsumerGroupHeartbeatResponse<'_> = decode(&answer, 1, true);
        let code = ErrorCode::from_code(response.error_code).unwrap();
        if code == ErrorCode::CoordinatorLoadInProgress {
            time::sleep(Duration::from_millis(5)).await;
            continue;
        }
        let partitions = response.assignment.map(|assignment| {
            assert!(assignment.topic_partitions.iter().all(|topic| topic.topic_id == TOPIC_ID));
            assignment.topic_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
        });
        return Answer { code, epoch: response.member_epoch, interval_ms: response.heartbeat_interval_ms, partitions };
    }
}

/// State, group epoch, assignor and number of members of the group.
async fn describe(client: &Client) -> (String, i32, String, usize) {
    client.send(1, 1, &ConsumerGroupDescribeRequest { group_ids: vec!["g"], ..Default::default() }).await;
    let (_, answer) = client.receive().await;
    let response: ConsumerGroupDescribeResponse<'_> = decode(&answer, 1, true);
    let group = &response.groups[0];
    assert_eq!(group.error_code, 0, "{:?}", group.error_message);
    (group.group_state.to_owned(), group.group_epoch, group.assignor_name.to_owned(), group.members.len())
}

async fn becomes_empty(client: &Client) {
    support::BEFORE_EXPIRY.until("the sessions end", async || describe(client).await.0 == "Empty").await;
}

/// A coordinator that was cut off led again when the end of a member's old connection reached it. It removed the
/// member, which still sent its heartbeats to the coordinator between.
#[test]
fn a_connection_from_before_an_election_ends_no_session() {
    simulate_broker(&[1], &["ottla.group.reconnect.ms=0"], |rig| async move {
        prepare(&rig);
        let (earlier, later, watcher) = (rig.connect().await, rig.connect().await, rig.connect().await);
        let joined = heartbeat(&earlier, "earlier", 0).await;
        // The clock of the broker has milliseconds.
        time::sleep(Duration::from_millis(2)).await;
        for (offset, leader) in [(21, -1), (22, 1)] {
            let change = PartitionChangeRecord { partition_id: 0, topic_id: OFFSETS_ID, leader, ..Default::default() };
            load(&rig, offset, vec![change.into()]);
        }
        heartbeat(&later, "later", 0).await;
        drop((earlier, later));
        Polling::millis(20, 20_000)
            .until("the session of the later member ends", async || describe(&watcher).await.3 != 2)
            .await;
        assert_eq!(heartbeat(&watcher, "earlier", joined.epoch).await.code, ErrorCode::None);
    });
}

#[test]
fn members_get_the_timeouts_of_the_broker() {
    let flags = ["group.consumer.session.timeout.ms=1000", "group.consumer.min.session.timeout.ms=1000"];
    let beats = ["group.consumer.heartbeat.interval.ms=70", "group.consumer.min.heartbeat.interval.ms=70"];
    simulate_broker(&[1], &[flags, beats].concat(), |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        let joined = heartbeat(&client, "a", 0).await;
        assert_eq!(joined, Answer { code: ErrorCode::None, epoch: 2, interval_ms: 70, partitions: Some(vec![0]) });
        assert_eq!(describe(&client).await, ("Stable".into(), 2, "uniform".into(), 1));
        becomes_empty(&client).await;
        assert_eq!(heartbeat(&client, "a", 2).await.code, ErrorCode::UnknownMemberId);
    });
}

#[test]
fn a_group_has_settings_within_the_bounds_of_the_broker() {
    let flags = [
        "group.consumer.min.session.timeout.ms=300",
        "group.consumer.max.session.timeout.ms=45000",
        "group.consumer.min.heartbeat.interval.ms=70",
        "group.consumer.max.heartbeat.interval.ms=6000",
        "group.consumer.min.assignment.interval.ms=0",
        "group.consumer.max.assignment.interval.ms=15000",
        "group.consumer.assignment.interval.ms=15000",
    ];
    simulate_broker(&[1], &flags, |rig| async move {
        prepare(&rig);
        let set = |offset: i64, name: &str, value: &str| {
            let (name, value) = (name.to_owned(), Some(value.to_owned()));
            let record = ConfigRecord { resource_type: GROUP_CONFIG, resource_name: "g".into(), name, value };
            load(&rig, offset, vec![record.into()]);
        };
        let client = rig.connect().await;
        set(27, "consumer.heartbeat.interval.ms", "100000");
        assert_eq!(heartbeat(&client, "a", 0).await.interval_ms, 6000);
        set(28, "consumer.session.timeout.ms", "6000");
        assert_eq!(heartbeat(&client, "a", 2).await.interval_ms, 2000, "the session must not expire");
        set(29, "consumer.session.timeout.ms", "45000");
        set(31, "consumer.heartbeat.interval.ms", "1");
        assert_eq!(heartbeat(&client, "a", 2).await.interval_ms, 70);
        assert_eq!(heartbeat(&client, "b", 0).await.epoch, 2, "the new assignment is not due");
        set(32, "consumer.assignment.interval.ms", "-1");
        assert_eq!(heartbeat(&client, "c", 0).await.epoch, 4);
        set(33, "consumer.session.timeout.ms", "1");
        for member in ["a", "b", "c"] {
            heartbeat(&client, member, 0).await;
        }
        becomes_empty(&client).await;
    });
}

#[test]
fn assignors_interval_and_size_are_those_of_the_broker() {
    let flags =
        ["group.consumer.assignors=range", "group.consumer.assignment.interval.ms=0", "group.consumer.max.size=2"];
    with_broker(&[1], &flags, |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        heartbeat(&client, "a", 0).await;
        let second = heartbeat(&client, "b", 0).await;
        assert_eq!((second.epoch, second.partitions), (3, Some(Vec::new())), "a new assignment at once");
        assert_eq!(heartbeat(&client, "c", 0).await.code, ErrorCode::GroupMaxSizeReached);
        let (_, _, assignor, members) = describe(&client).await;
        assert_eq!((assignor.as_str(), members), ("range", 2));
    });
}

#[test]
fn a_disabled_protocol_is_an_unsupported_version() {
    with_broker(&[1], &["group.coordinator.rebalance.protocols=classic"], |rig| async move {
        prepare(&rig);
        assert_eq!(heartbeat(&rig.connect().await, "a", 0).await.code, ErrorCode::UnsupportedVersion);
    });
}

/// JoinGroup of a classic consumer. Returns the error code and the generation.
async fn classic_join(client: &Client) -> (ErrorCode, i32) {
    // A subscription of version 0 to the topic.
    let metadata = [&[0, 0, 0, 0, 0, 1, 0, 1][..], TOPIC.as_bytes(), &[0xff; 4]].concat();
    let protocol = JoinGroupRequestProtocol { name: "range", metadata: &metadata, ..Default::default() };
    let join = JoinGroupRequest {
        group_id: "g",
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "consumer",
        protocols: vec![protocol],
        ..Default::default()
    };
    client.send(3, 1, &join).await;
    let (_, answer) = client.receive().await;
    let response: JoinGroupResponse<'_> = decode(&answer, 3, false);
    (ErrorCode::from_code(response.error_code).unwrap(), response.generation_id)
}

#[test]
fn the_migration_policy_decides_whether_a_classic_group_takes_consumer_members() {
    for (policy, expected) in [("disabled", ErrorCode::GroupIdNotFound), ("upgrade", ErrorCode::None)] {
        let flags = [format!("group.consumer.migration.policy={policy}"), "group.initial.rebalance.delay.ms=0".into()];
        with_broker(&[1], &flags.each_ref().map(String::as_str), |rig| async move {
            prepare(&rig);
            let client = rig.connect().await;
            eventually("the classic member joins", async || classic_join(&client).await.0 == ErrorCode::None).await;
            assert_eq!(heartbeat(&client, "a", 0).await.code, expected, "{policy}");
        });
    }
}
