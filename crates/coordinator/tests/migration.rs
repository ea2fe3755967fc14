//! Classic and consumer members in one group, and the conversions between both kinds of groups (KIP-848). Apache Kafka
//! 4.4.0 gives the same generations and assignments.

use crate::harness;

use harness::{Driver, GROUP, Topics, beat, joining, of, protocol, subscription};
use ottla_coordinator::group::api::{
    ConsumerHeartbeatRequest, GroupRequest, JoinResponse, LEAVE_EPOCH, Opaque, Partitions,
};
use ottla_protocol::ErrorCode;
use ottla_protocol::message::Message as _;
use ottla_protocol::messages::consumer_protocol_assignment::{ConsumerProtocolAssignment, TopicPartition};
use ottla_protocol::reader::Reader;
use ottla_protocol::writer::Writer;

/// An assignment of partitions of `t`.
fn assignment(partitions: std::ops::Range<i32>) -> Vec<u8> {
    let topic = TopicPartition { topic: "t", partitions: partitions.collect(), ..Default::default() };
    let message = ConsumerProtocolAssignment { assigned_partitions: vec![topic], ..Default::default() };
    let mut writer = Writer::new();
    writer.i16(0);
    message.encode(&mut writer, 0).expect("a short name");
    writer.into_bytes()
}

fn assigned(bytes: &Opaque) -> Vec<i32> {
    let mut reader = Reader::new(bytes);
    assert_eq!(reader.i16(), Ok(0), "the version of the subscription");
    let message = ConsumerProtocolAssignment::decode(&mut reader, 0).expect("an assignment");
    message.assigned_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
}

fn send_join(driver: &mut Driver, member_id: &str) -> u64 {
    let mut request = driver.join_request(member_id);
    request.protocols = vec![protocol("range", &subscription(&["t"]))];
    driver.send(GroupRequest::Join(request))
}

fn rejoin(driver: &mut Driver, member_id: &str) -> JoinResponse {
    let token = send_join(driver, member_id);
    driver.joined(token)
}

/// Creates a stable classic group with one member that has all four partitions. Returns the member id.
fn classic_group(driver: &mut Driver) -> String {
    classic_group_with(driver, &assignment(0..4))
}

fn classic_group_with(driver: &mut Driver, assignment: &[u8]) -> String {
    let id = rejoin(driver, "").member_id;
    let token = send_join(driver, &id);
    driver.advance(20);
    assert_eq!(driver.joined(token).generation_id, 1);
    let token = driver.send_sync(&id, 1, &[(&id, assignment)]);
    assert_eq!(assigned(&driver.synced(token).assignment), [0, 1, 2, 3]);
    id
}

fn group_type(driver: &Driver) -> &'static str {
    driver.shard.list(&[], &[])[0].group_type
}

/// Moves two partitions from the classic member to the consumer `n`. Both are in epoch 2 then.
fn upgraded(driver: &mut Driver) -> String {
    let classic = classic_group(driver);
    let new = driver.consumer_heartbeat(joining("n", &["t"]));
    assert_eq!((new.member_epoch, new.assignment), (2, Some(Partitions::new())));
    assert_eq!(group_type(driver), "consumer");
    assert_eq!(driver.heartbeat(&classic, 1), ErrorCode::RebalanceInProgress);
    let joined = rejoin(driver, &classic);
    assert_eq!(
        (joined.error, joined.generation_id, joined.protocol_name.as_deref()),
        (ErrorCode::None, 2, Some("range"))
    );
    assert!(joined.leader.is_empty() && joined.members.is_empty(), "the coordinator assigns");
    let token = driver.send_sync(&classic, 2, &[]);
    assert_eq!(assigned(&driver.synced(token).assignment), [0, 1]);
    assert_eq!(driver.consumer_heartbeat(beat("n", 2)).assignment, Some(of(&[("t", 2..4)])));
    assert_eq!(driver.heartbeat(&classic, 2), ErrorCode::None);
    classic
}

#[test]
fn a_classic_group_takes_a_consumer_member_and_becomes_classic_again_without_it() {
    let topics = Topics::new(&[("t", 4)]);
    let mut driver = Driver::new(topics.config());
    let classic = upgraded(&mut driver);
    let described = driver.shard.describe_consumer_group(GROUP, &driver.config.consumer.assignors);
    assert_eq!(described.members.iter().filter(|member| member.is_classic).count(), 1);
    assert_eq!(driver.commit_offset(&classic, 2, "t", 5), ErrorCode::None);
    for (partition, code) in [(0, ErrorCode::None), (3, ErrorCode::IllegalGeneration)] {
        let mut late = driver.commit_request(&classic, 1, "t", 5);
        late.topics[0].topic_id = Topics::id("t");
        late.topics[0].partitions[0].partition = partition;
        let token = driver.send(GroupRequest::OffsetCommit(late));
        assert_eq!(driver.commit_code(token), code, "an older generation is valid for partitions that the member kept");
    }
    let mut next = driver.fail_over();
    assert_eq!(next.heartbeat(&classic, 2), ErrorCode::None, "the log has all that a new coordinator needs");

    assert_eq!(driver.consumer_heartbeat(beat("n", LEAVE_EPOCH)).error, ErrorCode::None);
    assert_eq!((group_type(&driver), driver.state()), ("classic", "PreparingRebalance"));
    assert_eq!(driver.offset("t"), 5);
    let joined = rejoin(&mut driver, &classic);
    assert_eq!((joined.generation_id, joined.leader), (3, classic.clone()));
    let token = driver.send_sync(&classic, 3, &[(&classic, &assignment(0..4))]);
    assert!(driver.synced(token).error.is_none());
    assert_eq!(driver.state(), "Stable");
    assert_eq!(driver.fail_over().shard.describe(GROUP), driver.shard.describe(GROUP));
}

#[test]
fn conversions_that_are_not_written_are_undone() {
    let topics = Topics::new(&[("t", 4)]);
    let mut driver = Driver::new(topics.config());
    let classic = classic_group(&mut driver);
    driver.refuse = Some(ErrorCode::NotEnoughReplicas);
    assert_eq!(driver.consumer_heartbeat(joining("n", &["t"])).error, ErrorCode::CoordinatorNotAvailable);
    driver.refuse = None;
    assert_eq!((group_type(&driver), driver.heartbeat(&classic, 1)), ("classic", ErrorCode::None));

    let mut driver = Driver::new(topics.config());
    let classic = upgraded(&mut driver);
    driver.refuse = Some(ErrorCode::NotEnoughReplicas);
    assert_eq!(driver.consumer_heartbeat(beat("n", LEAVE_EPOCH)).error, ErrorCode::CoordinatorNotAvailable);
    driver.refuse = None;
    assert_eq!((group_type(&driver), driver.heartbeat(&classic, 2)), ("consumer", ErrorCode::None));
    assert_eq!(driver.consumer_heartbeat(beat("n", 2)).error, ErrorCode::None);
}

#[test]
fn a_classic_member_that_does_not_join_again_is_removed() {
    let topics = Topics::new(&[("t", 4)]);
    let mut driver = Driver::new(topics.config());
    let classic = classic_group(&mut driver);
    driver.consumer_heartbeat(joining("n", &["t"]));
    for _ in 0..20 {
        driver.heartbeat(&classic, 1);
        driver.consumer_heartbeat(beat("n", 2));
        driver.advance(3_000);
    }
    assert_eq!(driver.heartbeat(&classic, 1), ErrorCode::UnknownMemberId);
    assert_eq!(driver.consumer_heartbeat(beat("n", 2)).assignment, Some(of(&[("t", 0..4)])));
}

#[test]
fn a_classic_member_needs_a_protocol_of_the_others() {
    let topics = Topics::new(&[("t", 4)]);
    let mut driver = Driver::new(topics.config());
    upgraded(&mut driver);
    let mut request = driver.join_request("");
    request.known_member_id_required = false;
    request.protocols = vec![protocol("sticky", &subscription(&["t"]))];
    let token = driver.send(GroupRequest::Join(request.clone()));
    assert_eq!(driver.joined(token).error, ErrorCode::InconsistentGroupProtocol);
    request.protocols = vec![protocol("range", b"?")];
    let token = driver.send(GroupRequest::Join(request));
    assert_eq!(driver.joined(token).error, ErrorCode::InconsistentGroupProtocol, "the subscription cannot be decoded");
}

#[test]
fn the_migration_policy_can_forbid_conversions() {
    let topics = Topics::new(&[("t", 4)]);
    let mut config = topics.config();
    (config.consumer.is_upgrade_enabled, config.consumer.is_downgrade_enabled) = (false, false);
    let mut driver = Driver::new(config.clone());
    classic_group(&mut driver);
    assert_eq!(driver.consumer_heartbeat(joining("n", &["t"])).error, ErrorCode::GroupIdNotFound);
    config.consumer.is_upgrade_enabled = true;
    let mut driver = Driver::new(config);
    upgraded(&mut driver);
    let leave = ConsumerHeartbeatRequest { member_epoch: LEAVE_EPOCH, ..beat("n", 0) };
    driver.consumer_heartbeat(leave);
    assert_eq!(group_type(&driver), "consumer");
}

#[test]
fn a_group_whose_assignor_has_user_data_stays_classic() {
    let topics = Topics::new(&[("t", 4)]);
    let mut driver = Driver::new(topics.config());
    let mut bytes = assignment(0..4);
    bytes.truncate(bytes.len() - 4);
    bytes.extend([0, 0, 0, 1, 7]);
    classic_group_with(&mut driver, &bytes);
    let refused = driver.consumer_heartbeat(joining("n", &["t"]));
    assert_eq!((refused.error, driver.state()), (ErrorCode::GroupIdNotFound, "Stable"));
    assert!(refused.error_message.is_some_and(|message| message.contains("custom assignor")));
}

#[test]
fn without_migration_a_classic_member_gets_no_id_from_a_consumer_group() {
    let mut config = Topics::new(&[("t", 4)]).config();
    (config.consumer.is_upgrade_enabled, config.consumer.is_downgrade_enabled) = (false, false);
    let mut driver = Driver::new(config);
    driver.consumer_heartbeat(joining("n", &["t"]));
    for id in ["", "known"] {
        let refused = rejoin(&mut driver, id);
        assert_eq!((refused.error, refused.member_id.as_str()), (ErrorCode::InconsistentGroupProtocol, ""));
    }
}

#[test]
fn a_classic_member_syncs_while_the_next_assignment_is_delayed() {
    let mut config = Topics::new(&[("t", 4)]).config();
    config.consumer.assignment_interval_ms.value = 1_000;
    let mut driver = Driver::new(config);
    driver.consumer_heartbeat(joining("n", &["t"]));
    let id = rejoin(&mut driver, "").member_id;
    assert_eq!(rejoin(&mut driver, &id).generation_id, 2);
    let token = driver.send_sync(&id, 2, &[]);
    assert!(assigned(&driver.synced(token).assignment).is_empty());
    driver.advance(1_000);
    assert_eq!(driver.heartbeat(&id, 2), ErrorCode::RebalanceInProgress);
    assert_eq!(rejoin(&mut driver, &id).generation_id, 3);
}

/// A classic member with a subscription replaces the only member, which has the consumer protocol and reads `t`.
fn replace_static_member(topic: &str, write_error: Option<ErrorCode>) -> (Driver, JoinResponse) {
    let mut config = Topics::new(&[("t", 4), ("u", 1)]).config();
    config.consumer.assignment_interval_ms.value = 0;
    let mut driver = Driver::new(config);
    driver.consumer_heartbeat(ConsumerHeartbeatRequest { instance_id: Some("i".into()), ..joining("n", &["t"]) });
    let mut request = driver.join_request("");
    request.group_instance_id = Some("i".into());
    request.protocols = ["range", "sticky"].map(|name| protocol(name, &subscription(&[topic]))).into();
    driver.refuse = write_error;
    let token = driver.send(GroupRequest::Join(request));
    driver.refuse = None;
    let joined = driver.joined(token);
    (driver, joined)
}

#[test]
fn a_group_becomes_classic_when_a_static_member_replaces_its_last_consumer_member() {
    let (mut driver, joined) = replace_static_member("t", None);
    assert_eq!((group_type(&driver), driver.state()), ("classic", "Stable"));
    let token = driver.send_sync(&joined.member_id, joined.generation_id, &[]);
    assert_eq!(assigned(&driver.synced(token).assignment), [0, 1, 2, 3]);
    assert_eq!(driver.fail_over().shard.describe(GROUP), driver.shard.describe(GROUP));

    assert_eq!(replace_static_member("u", None).0.state(), "PreparingRebalance");

    let (mut driver, joined) = replace_static_member("t", Some(ErrorCode::NotEnoughReplicas));
    assert_eq!((joined.error, group_type(&driver)), (ErrorCode::CoordinatorNotAvailable, "consumer"));
    assert_eq!(driver.consumer_heartbeat(beat("n", 2)).error, ErrorCode::None);
}

#[test]
fn members_keep_all_their_protocols_in_a_downgrade() {
    let (mut driver, _) = replace_static_member("t", None);
    let mut request = driver.join_request("");
    request.protocols = vec![protocol("sticky", &subscription(&["t"]))];
    let token = driver.send(GroupRequest::Join(request));
    assert_eq!(driver.joined(token).error, ErrorCode::MemberIdRequired);
}
