//! Consumer groups over real sockets and logs: delayed joins, committed offsets, coordinator changes.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::time::Duration;

use ottla_broker::replica::follow::FetchedRecords;
use ottla_env::polling::{TEST_TIMEOUT, eventually};
use ottla_env::time;
use ottla_metadata::CommittedBatch;
use ottla_metadata::records::{PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord};
use ottla_protocol::compression::Compression;
use ottla_protocol::legacy_records::{LegacyEntry, LegacyMessage, write_wrapper};
use ottla_protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use ottla_protocol::messages::find_coordinator_response::FindCoordinatorResponse;
use ottla_protocol::messages::heartbeat_request::HeartbeatRequest;
use ottla_protocol::messages::heartbeat_response::HeartbeatResponse;
use ottla_protocol::messages::join_group_request::{JoinGroupRequest, JoinGroupRequestProtocol};
use ottla_protocol::messages::join_group_response::JoinGroupResponse;
use ottla_protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_protocol::messages::offset_commit_response::OffsetCommitResponse;
use ottla_protocol::messages::offset_delete_request::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use ottla_protocol::messages::offset_delete_response::OffsetDeleteResponse;
use ottla_protocol::messages::offset_fetch_request::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use ottla_protocol::messages::offset_fetch_response::OffsetFetchResponse;
use ottla_protocol::messages::sync_group_request::{SyncGroupRequest, SyncGroupRequestAssignment};
use ottla_protocol::messages::sync_group_response::SyncGroupResponse;
use ottla_protocol::{ErrorCode, Uuid};
use support::{Client, Rig, TOPIC, TOPIC_ID, decode, with_broker};

const OFFSETS: &str = "__consumer_offsets";
const OFFSETS_ID: Uuid = Uuid([8; 16]);

/// Creates `__consumer_offsets` with one partition.
fn create_offsets_topic(rig: &Rig, replicas: &[i32]) {
    let partition = PartitionRecord {
        partition_id: 0,
        topic_id: OFFSETS_ID,
        replicas: replicas.to_vec(),
        isr: replicas.to_vec(),
        leader: 1,
        leader_epoch: 3,
        partition_epoch: 1,
        directories: vec![Uuid([9; 16]); replicas.len()],
        ..PartitionRecord::default()
    };
    load(rig, 20, vec![TopicRecord { name: OFFSETS.into(), topic_id: OFFSETS_ID }.into(), partition.into()]);
}

fn load(rig: &Rig, last_offset: i64, records: Vec<ottla_metadata::MetadataRecord>) {
    rig.loader.load_batches([CommittedBatch { last_offset, epoch: 1, records }]).unwrap();
}

fn new_leader(rig: &Rig, last_offset: i64, leader: i32) {
    let change =
        PartitionChangeRecord { partition_id: 0, topic_id: OFFSETS_ID, leader, ..PartitionChangeRecord::default() };
    load(rig, last_offset, vec![change.into()]);
}

fn join(member_id: &str) -> JoinGroupRequest<'_> {
    JoinGroupRequest {
        group_id: "g",
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 60_000,
        member_id,
        protocol_type: "consumer",
        protocols: vec![JoinGroupRequestProtocol { name: "range", metadata: b"m", ..Default::default() }],
        ..Default::default()
    }
}

/// Joins with version 9, and retries while the group loads.
async fn joined(client: &Client, member_id: &str) -> (ErrorCode, String, i32) {
    loop {
        client.send(9, 1, &join(member_id)).await;
        let (_, answer) = time::timeout(TEST_TIMEOUT, client.receive()).await.expect("JoinGroup is answered");
        let response: JoinGroupResponse<'_> = decode(&answer, 9, true);
        let code = ErrorCode::from_code(response.error_code).unwrap();
        if code != ErrorCode::CoordinatorLoadInProgress {
            return (code, response.member_id.to_owned(), response.generation_id);
        }
        time::sleep(Duration::from_millis(5)).await;
    }
}

/// Creates a stable group with one member and returns the member id.
async fn stable(client: &Client) -> String {
    let (code, member_id, _) = joined(client, "").await;
    assert_eq!(code, ErrorCode::MemberIdRequired);
    assert_eq!(joined(client, &member_id).await, (ErrorCode::None, member_id.clone(), 1));
    let assignment =
        SyncGroupRequestAssignment { member_id: &member_id, assignment: b"everything", ..Default::default() };
    let sync = SyncGroupRequest {
        group_id: "g",
        generation_id: 1,
        member_id: &member_id,
        protocol_type: Some("consumer"),
        protocol_name: Some("range"),
        assignments: vec![assignment],
        ..Default::default()
    };
    client.send(5, 2, &sync).await;
    let (_, answer) = client.receive().await;
    let response: SyncGroupResponse<'_> = decode(&answer, 5, true);
    assert_eq!((response.error_code, response.assignment), (0, b"everything".as_slice()));
    member_id
}

fn commit(topic: &'static str, offset: i64) -> OffsetCommitRequest<'static> {
    let partition = OffsetCommitRequestPartition {
        partition_index: 0,
        committed_offset: offset,
        committed_metadata: Some("note"),
        ..Default::default()
    };
    let topic = OffsetCommitRequestTopic { name: topic, partitions: vec![partition], ..Default::default() };
    OffsetCommitRequest {
        group_id: "simple",
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
        ..Default::default()
    }
}

async fn committed(client: &Client, topic: &'static str, offset: i64) -> ErrorCode {
    loop {
        client.send(7, 1, &commit(topic, offset)).await;
        let (_, answer) = time::timeout(TEST_TIMEOUT, client.receive()).await.expect("OffsetCommit is answered");
        let response: OffsetCommitResponse<'_> = decode(&answer, 7, false);
        let code = ErrorCode::from_code(response.topics[0].partitions[0].error_code).unwrap();
        if code != ErrorCode::CoordinatorLoadInProgress {
            return code;
        }
        time::sleep(Duration::from_millis(5)).await;
    }
}

async fn fetched(client: &Client) -> (ErrorCode, i64, String) {
    let topic = OffsetFetchRequestTopic { name: TOPIC, partition_indexes: vec![0], ..Default::default() };
    loop {
        let request =
            OffsetFetchRequest { group_id: "simple", topics: Some(vec![topic.clone()]), ..Default::default() };
        client.send(5, 1, &request).await;
        let (_, answer) = client.receive().await;
        let response: OffsetFetchResponse<'_> = decode(&answer, 5, false);
        let code = ErrorCode::from_code(response.error_code).unwrap();
        match response.topics.first() {
            Some(topic) => {
                let partition = &topic.partitions[0];
                return (code, partition.committed_offset, partition.metadata.unwrap_or_default().to_owned());
            }
            None if code != ErrorCode::CoordinatorLoadInProgress => return (code, -1, String::new()),
            None => time::sleep(Duration::from_millis(5)).await,
        }
    }
}

#[test]
fn a_delayed_join_does_not_block_later_requests() {
    with_broker(&[1], &["group.initial.rebalance.delay.ms=0"], |rig| async move {
        create_offsets_topic(&rig, &[1]);
        let (member, other) = (rig.connect().await, rig.connect().await);
        let member_id = stable(&member).await;
        // The second member joins. Its response waits for the first one, which rejoins after its heartbeat. The broker
        // handles the later requests of the connection meanwhile, and responds in order.
        let (code, other_id, _) = joined(&other, "").await;
        assert_eq!(code, ErrorCode::MemberIdRequired);
        other.send(9, 7, &join(&other_id)).await;
        other.send(7, 8, &commit(TOPIC, 3)).await;
        eventually("the commit after the join is handled", async || fetched(&member).await.1 == 3).await;
        let beat = HeartbeatRequest { group_id: "g", generation_id: 1, member_id: &member_id, ..Default::default() };
        member.send(3, 1, &beat).await;
        let (_, answer) = member.receive().await;
        let response: HeartbeatResponse = decode(&answer, 3, false);
        assert_eq!(response.error_code, ErrorCode::RebalanceInProgress.code());
        assert_eq!(joined(&member, &member_id).await.2, 2);
        assert_eq!(other.receive().await.0, 7);
        assert_eq!(other.receive().await.0, 8);
    });
}

#[test]
fn a_new_coordinator_loads_offsets_from_the_log() {
    with_broker(&[1], &["group.initial.rebalance.delay.ms=0"], |rig| async move {
        create_offsets_topic(&rig, &[1]);
        let client = rig.connect().await;
        let member_id = stable(&client).await;
        assert_eq!(committed(&client, TOPIC, 41).await, ErrorCode::None);
        assert_eq!(committed(&client, TOPIC, 42).await, ErrorCode::None);
        assert_eq!(committed(&client, "nowhere", 1).await, ErrorCode::UnknownTopicOrPartition);
        // A delayed join completes with an error when the coordinator resigns.
        let waiting = rig.connect().await;
        let (_, other_id, _) = joined(&waiting, "").await;
        waiting.send(9, 7, &join(&other_id)).await;
        let beat = HeartbeatRequest { group_id: "g", generation_id: 1, member_id: &member_id, ..Default::default() };
        eventually("the join starts a rebalance", async || {
            client.send(3, 1, &beat).await;
            let (_, answer) = client.receive().await;
            let response: HeartbeatResponse = decode(&answer, 3, false);
            response.error_code == ErrorCode::RebalanceInProgress.code()
        })
        .await;
        new_leader(&rig, 30, 2);
        let (_, answer) = time::timeout(TEST_TIMEOUT, waiting.receive()).await.expect("who waits is answered");
        let response: JoinGroupResponse<'_> = decode(&answer, 9, true);
        assert_eq!(response.error_code, ErrorCode::NotCoordinator.code());
        assert_eq!(fetched(&client).await.0, ErrorCode::NotCoordinator);
        new_leader(&rig, 40, 1);
        assert_eq!(fetched(&client).await, (ErrorCode::None, 42, "note".into()));
        // The member continues with the generation of the log.
        assert_eq!(
            joined(&client, &member_id).await,
            (ErrorCode::None, member_id.clone(), 2),
            "it led, so it rebalances"
        );
    });
}

/// A compressed set with a commit of the group `simple` for each of `commits`, as Apache Kafka 0.10 wrote it.
fn old_commits(magic: i8, first_offset: i64, commits: [i64; 2]) -> Vec<u8> {
    let string = |text: &str| [&(text.len() as i16).to_be_bytes(), text.as_bytes()].concat();
    let (version, timestamp) = (1i16.to_be_bytes().to_vec(), time::wall_clock_ms());
    let key = [version.clone(), string("simple"), string(TOPIC), vec![0; 4]].concat();
    let times = [timestamp, timestamp + 86_400_000].map(i64::to_be_bytes).concat();
    let values = commits.map(|n| [version.clone(), n.to_be_bytes().to_vec(), string("old"), times.clone()].concat());
    let message =
        |(offset, value)| LegacyMessage { offset, timestamp, key: Some(&key), value: Some(value), bytes: &[] };
    let messages = Vec::from_iter((first_offset..).zip(values.iter().map(Vec::as_slice)).map(message));
    let attributes = Compression::Gzip as i8;
    let wrapper = LegacyEntry { offset: 0, magic, attributes, timestamp, key: None, value: None, bytes: &[] };
    let mut set = Vec::new();
    write_wrapper(&wrapper, &messages, &mut set).unwrap();
    set
}

#[test]
fn a_follower_copies_commits_of_old_message_formats_and_loads_them_as_coordinator() {
    with_broker(&[1], &[], |rig| async move {
        create_offsets_topic(&rig, &[1, 2]);
        new_leader(&rig, 30, 2);
        let partition = rig.broker.replicas.find(OFFSETS, 0).unwrap();
        let records = [old_commits(0, 0, [39, 40]), old_commits(1, 2, [41, 42]), old_commits(1, 4, [43, 44])].concat();
        // A fetch can end within a set.
        let response =
            FetchedRecords { records: &records[..records.len() - 1], high_watermark: 4, log_start_offset: 0 };
        partition.append_as_follower(partition.leader_to_follow().unwrap().1, &response).unwrap();
        assert_eq!(partition.log().log_end_offset(), 4);
        new_leader(&rig, 40, 1);
        assert_eq!(fetched(&rig.connect().await).await, (ErrorCode::None, 42, "old".into()));
    });
}

#[test]
fn a_commit_waits_for_the_follower() {
    with_broker(&[1], &["offsets.commit.timeout.ms=600000"], |rig| async move {
        create_offsets_topic(&rig, &[1, 2]);
        let partition = rig.broker.replicas.find(OFFSETS, 0).unwrap();
        let follow = |offset: i64| {
            let read = ottla_broker::replica::read::Read {
                offset,
                current_leader_epoch: -1,
                last_fetched_epoch: -1,
                max_bytes: 1 << 20,
                at_least_one_batch: true,
                reader: ottla_broker::replica::read::Reader::Follower { id: 2, broker_epoch: 102 },
                from_any_replica: false,
                may_wait: true,
            };
            partition.record_fetch(&read, 0);
        };
        follow(0);
        let client = rig.connect().await;
        // Retries until the groups are loaded. The first accepted commit waits.
        let answer = async { committed(&client, TOPIC, 5).await };
        let mut answer = std::pin::pin!(answer);
        eventually("the commit is appended", async || {
            assert!(time::timeout(Duration::from_millis(300), &mut answer).await.is_err(), "not committed yet");
            partition.log().log_end_offset() > 0
        })
        .await;
        assert_eq!(partition.log().log_end_offset(), 1);
        let other = rig.connect().await;
        assert_eq!(fetched(&other).await.1, -1);
        follow(1);
        assert_eq!(time::timeout(TEST_TIMEOUT, answer).await.expect("committed"), ErrorCode::None);
        assert_eq!(fetched(&other).await.1, 5);
    });
}

#[test]
fn a_commit_without_the_follower_times_out() {
    for (timeout_ms, in_time) in [("200", true), ("600000", false)] {
        with_broker(&[1], &[&format!("offsets.commit.timeout.ms={timeout_ms}")], |rig| async move {
            create_offsets_topic(&rig, &[1, 2]);
            let client = rig.connect().await;
            let answer = async { committed(&client, TOPIC, 5).await };
            let mut answer = std::pin::pin!(answer);
            if in_time {
                let code = time::timeout(TEST_TIMEOUT, answer).await.expect("an answer");
                assert_eq!(code, ErrorCode::CoordinatorNotAvailable);
            } else {
                assert!(time::timeout(Duration::from_secs(1), &mut answer).await.is_err(), "still waiting");
            }
        });
    }
}

#[test]
fn offsets_of_a_deleted_topic_are_deleted() {
    with_broker(&[1], &[], |rig| async move {
        create_offsets_topic(&rig, &[1]);
        let client = rig.connect().await;
        assert_eq!(committed(&client, TOPIC, 5).await, ErrorCode::None);
        load(&rig, 30, vec![RemoveTopicRecord { topic_id: TOPIC_ID }.into()]);
        eventually("the offset is deleted", async || fetched(&client).await.1 == -1).await;
    });
}

#[test]
fn find_coordinator_returns_the_leader_of_the_partition() {
    with_broker(&[1], &[], |rig| async move {
        let client = rig.connect().await;
        let request = FindCoordinatorRequest { coordinator_keys: vec!["g"], ..Default::default() };
        client.send(6, 1, &request).await;
        let (_, answer) = client.receive().await;
        let response: FindCoordinatorResponse<'_> = decode(&answer, 6, true);
        // The controller does not respond, so the topic is not created.
        assert_eq!(response.coordinators[0].error_code, ErrorCode::CoordinatorNotAvailable.code());
        create_offsets_topic(&rig, &[1]);
        client.send(6, 1, &request).await;
        let (_, answer) = client.receive().await;
        let response: FindCoordinatorResponse<'_> = decode(&answer, 6, true);
        let found = &response.coordinators[0];
        assert_eq!((found.error_code, found.node_id, found.port), (0, 1, i32::from(rig.address.port())));
        // The controller does not respond, so the topic of transactional ids is not created.
        for (key_type, code) in [(1, ErrorCode::CoordinatorNotAvailable), (2, ErrorCode::InvalidRequest)] {
            client.send(6, 1, &FindCoordinatorRequest { key_type, ..request.clone() }).await;
            let (_, answer) = client.receive().await;
            let response: FindCoordinatorResponse<'_> = decode(&answer, 6, true);
            assert_eq!(response.coordinators[0].error_code, code.code());
        }
    });
}

#[test]
fn unknown_topics_come_after_an_unknown_group_and_after_known_topics() {
    with_broker(&[1], &[], |rig| async move {
        create_offsets_topic(&rig, &[1]);
        let client = rig.connect().await;
        joined(&client, "").await;
        let partitions = vec![OffsetDeleteRequestPartition::default()];
        let topics = vec![OffsetDeleteRequestTopic { name: "unknown", partitions, ..Default::default() }];
        client.send(0, 1, &OffsetDeleteRequest { group_id: "unknown", topics, ..Default::default() }).await;
        let (_, answer) = client.receive().await;
        assert_eq!(decode::<OffsetDeleteResponse<'_>>(&answer, 0, false).error_code, ErrorCode::GroupIdNotFound.code());

        let unknown = Uuid([1; 16]);
        let topic = |topic_id| OffsetFetchRequestTopics { topic_id, partition_indexes: vec![0], ..Default::default() };
        let topics = Some(vec![topic(unknown), topic(TOPIC_ID)]);
        let groups = vec![OffsetFetchRequestGroup { group_id: "g", topics, ..Default::default() }];
        client.send(10, 2, &OffsetFetchRequest { groups, ..Default::default() }).await;
        let (_, answer) = client.receive().await;
        let response: OffsetFetchResponse<'_> = decode(&answer, 10, true);
        let topics: Vec<_> =
            response.groups[0].topics.iter().map(|t| (t.topic_id, t.partitions[0].error_code)).collect();
        assert_eq!(topics, [(TOPIC_ID, 0), (unknown, ErrorCode::UnknownTopicId.code())]);
    });
}

#[test]
fn abandoned_groups_do_not_displace_the_lag_of_a_group_with_members() {
    with_broker(&[1], &["group.initial.rebalance.delay.ms=0"], |rig| async move {
        create_offsets_topic(&rig, &[1]);
        let elsewhere = |partition_id| {
            let (replicas, isr, directories) = (vec![2], vec![2], vec![Uuid([9; 16])]);
            PartitionRecord {
                partition_id,
                topic_id: TOPIC_ID,
                replicas,
                isr,
                directories,
                leader: -1,
                ..Default::default()
            }
        };
        load(&rig, 2_000, (1..1_000).map(|index| elsewhere(index).into()).collect());
        let client = rig.connect().await;
        assert_eq!(committed(&client, TOPIC, 0).await, ErrorCode::None);
        for group in (0..20).map(|n| format!("abandoned-{n}")).chain(["g".to_owned()]) {
            let mut request = OffsetCommitRequest { group_id: &group, ..commit(TOPIC, 0) };
            let partition = |partition_index| OffsetCommitRequestPartition { partition_index, ..Default::default() };
            request.topics[0].partitions = (0..1_000).map(partition).collect();
            client.send(7, 1, &request).await;
            client.receive().await;
        }
        stable(&client).await;
        let (_stopping, stopped) = ottla_env::watch::channel(false);
        ottla_env::task::spawn("lag", ottla_broker::metrics::lag::run(rig.broker.clone(), |_| None, stopped));
        eventually("the lag is measured", async || !rig.broker.group_lags.current().groups.is_empty()).await;
        let lags = rig.broker.group_lags.current();
        let live = lags.groups.iter().find(|group| &*group.group == "g").unwrap();
        assert_eq!((live.partitions.len(), lags.omitted), (1_000, 1_001));
    });
}
