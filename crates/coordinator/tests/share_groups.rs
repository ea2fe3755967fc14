//! Scenarios of share groups (KIP-932). Error codes, epochs, assignments and records are those of Apache Kafka 4.4.0
//! for the same requests.

use crate::harness;

use harness::{Driver, GROUP, Topics, of};
use ottla_coordinator::group::api::{
    ConsumerHeartbeatResponse, GroupAction, JOIN_EPOCH, LEAVE_EPOCH, Partitions, ShareHeartbeatRequest, ShareStateStep,
    ShareTopic, ShareTopics,
};
use ottla_protocol::ErrorCode;

fn beat(member_id: &str, member_epoch: i32) -> ShareHeartbeatRequest {
    ShareHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: member_id.into(),
        member_epoch,
        client_id: "client".into(),
        client_host: "/127.0.0.1".into(),
        ..ShareHeartbeatRequest::default()
    }
}

fn joining(member_id: &str, topics: &[&str]) -> ShareHeartbeatRequest {
    ShareHeartbeatRequest {
        topics: Some(topics.iter().map(|topic| (*topic).to_owned()).collect()),
        ..beat(member_id, JOIN_EPOCH)
    }
}

fn driver(topics: &Topics) -> Driver {
    let mut config = topics.config();
    config.share.assignment_interval_ms.value = 0;
    Driver::new(config)
}

/// Initializes the partitions that the group asked for, as the broker does.
fn initialize(driver: &mut Driver) -> Vec<(String, Vec<i32>, i32)> {
    let mut done = Vec::new();
    for GroupAction::InitializeShareState { epoch, topics, .. } in std::mem::take(&mut driver.actions) {
        done.extend(topics.values().map(|t| (t.name.clone(), t.partitions.iter().copied().collect(), epoch)));
        driver.share_state(ShareStateStep::Initialized { topics, succeeded: true });
    }
    done
}

/// Types of the records since the last call.
fn written(driver: &Driver, from: usize) -> Vec<(u8, bool)> {
    driver.log[from..].iter().map(|record| (record.key[1], record.value.is_some())).collect()
}

fn refused(response: &ConsumerHeartbeatResponse) -> (ErrorCode, &str) {
    (response.error, response.error_message.as_deref().unwrap_or_default())
}

fn topic(name: &str, partitions: std::ops::Range<i32>) -> ShareTopics {
    ShareTopics::from([(Topics::id(name), ShareTopic { name: name.to_owned(), partitions: partitions.collect() })])
}

#[test]
fn a_partition_is_assigned_once_it_has_state() {
    let topics = Topics::new(&[("t", 3)]);
    let mut driver = driver(&topics);
    let joined = driver.share_heartbeat(joining("a", &["t", "gone"]));
    assert_eq!((joined.error, joined.member_epoch, joined.heartbeat_interval_ms), (ErrorCode::None, 2, 5_000));
    assert_eq!(joined.assignment, Some(Partitions::new()));
    assert_eq!(written(&driver, 0), [10, 11, 13, 12, 14, 15].map(|kind| (kind, true)));
    assert_eq!(driver.share_heartbeat(beat("a", 2)).assignment, None);
    assert_eq!(initialize(&mut driver), [("t".to_owned(), vec![0, 1, 2], 2)]);

    let before = driver.log.len();
    let beat_of_a = driver.share_heartbeat(beat("a", 2));
    assert_eq!((beat_of_a.member_epoch, beat_of_a.assignment), (3, Some(of(&[("t", 0..3)]))));
    assert_eq!(written(&driver, before), [11, 13, 12, 14].map(|kind| (kind, true)));
    let again = driver.share_heartbeat(beat("a", 2));
    assert_eq!((again.error, again.member_epoch), (ErrorCode::None, 3), "the response may have been lost");

    driver.share_heartbeat(joining("b", &["t", "gone"]));
    let (a, b) = (driver.share_heartbeat(beat("a", 3)), driver.share_heartbeat(joining("b", &["t", "gone"])));
    let count =
        |response: &ConsumerHeartbeatResponse| response.assignment.iter().flat_map(|a| a.values()).flatten().count();
    assert_eq!((count(&a), count(&b)), (2, 1));
    let described = driver.shard.describe_share_group(GROUP);
    assert_eq!((described.state, described.epoch, described.assignment_epoch), ("Stable", 4, 4));
    assert_eq!(driver.fail_over().shard.describe_share_group(GROUP), described);
}

#[test]
fn a_member_with_a_wrong_epoch_is_fenced() {
    let topics = Topics::new(&[("t", 1)]);
    let mut driver = driver(&topics);
    assert_eq!(
        refused(&driver.share_heartbeat(beat("a", 5))),
        (ErrorCode::GroupIdNotFound, "Share group g not found.")
    );
    assert_eq!(refused(&driver.share_heartbeat(beat("a", -1))), (ErrorCode::GroupIdNotFound, "Group g not found."));
    assert_eq!(refused(&driver.share_heartbeat(beat("a", -2))), (ErrorCode::InvalidRequest, "MemberEpoch is invalid."));
    let unsubscribed = (ErrorCode::InvalidRequest, "SubscribedTopicNames must be set in first request.");
    assert_eq!(refused(&driver.share_heartbeat(joining("a", &[]))), unsubscribed);
    driver.share_heartbeat(joining("a", &["t"]));
    let greater = "The share group member has a greater member epoch (9) than the one known by the group coordinator (2). The \
                   member must abandon all its partitions and rejoin.";
    assert_eq!(refused(&driver.share_heartbeat(beat("a", 9))), (ErrorCode::FencedMemberEpoch, greater));
    let smaller = "The share group member has a smaller member epoch (1) than the one known by the group coordinator (2), and it \
                   does not match the previous member epoch (0). The member must abandon all its partitions and rejoin.";
    assert_eq!(refused(&driver.share_heartbeat(beat("a", 1))), (ErrorCode::FencedMemberEpoch, smaller));
    let unknown = (ErrorCode::UnknownMemberId, "Member b is not a member of group g.");
    assert_eq!(refused(&driver.share_heartbeat(beat("b", 2))), unknown);
    assert_eq!(driver.share_heartbeat(joining("a", &["t"])).error, ErrorCode::None, "it may join again");
}

#[test]
fn members_leave_or_time_out() {
    let topics = Topics::new(&[("t", 1)]);
    let mut driver = driver(&topics);
    driver.share_heartbeat(joining("a", &["t"]));
    driver.share_heartbeat(joining("b", &["t"]));
    let before = driver.log.len();
    assert_eq!(driver.share_heartbeat(beat("a", LEAVE_EPOCH)).member_epoch, LEAVE_EPOCH);
    assert_eq!(written(&driver, before), [(14, false), (13, false), (10, false), (11, true)]);
    driver.advance(45_000);
    let described = driver.shard.describe_share_group(GROUP);
    assert_eq!((described.state, described.epoch, described.assignment_epoch), ("Empty", 5, 5));
}

#[test]
fn an_empty_group_gets_and_loses_offsets() {
    let topics = Topics::new(&[("t", 2), ("u", 1)]);
    let mut driver = driver(&topics);
    let altered = driver.share_state(ShareStateStep::Alter(topic("t", 0..1)));
    assert_eq!((altered.error, altered.epoch), (ErrorCode::None, 1));
    driver.share_state(ShareStateStep::Initialized { topics: topic("t", 0..1), succeeded: true });
    assert_eq!(driver.shard.share_partitions(GROUP), topic("t", 0..1));

    let joined = driver.share_heartbeat(joining("a", &["t"]));
    assert_eq!(joined.assignment, Some(of(&[("t", 0..1)])));
    let refusal = driver.share_state(ShareStateStep::Alter(topic("t", 0..1)));
    assert_eq!(
        (refusal.error, refusal.error_message.as_deref()),
        (ErrorCode::NonEmptyGroup, Some("The group is not empty."))
    );
    assert_eq!(initialize(&mut driver), [("t".to_owned(), vec![1], 2)]);
    assert_eq!(driver.delete_group(GROUP), ErrorCode::NonEmptyGroup);
    driver.share_heartbeat(beat("a", LEAVE_EPOCH));

    let forgotten = driver.share_state(ShareStateStep::Delete(None));
    assert_eq!(forgotten.topics, topic("t", 0..2));
    assert!(driver.shard.share_partitions(GROUP).is_empty());
    assert_eq!(driver.share_state(ShareStateStep::Delete(None)).topics, topic("t", 0..2), "a deletion can be repeated");
    let before = driver.log.len();
    assert_eq!(driver.delete_group(GROUP), ErrorCode::None);
    assert_eq!(written(&driver, before), [(12, false), (15, false), (11, false)]);
    assert_eq!(driver.fail_over().shard.describe_share_group(GROUP).error, ErrorCode::GroupIdNotFound);
}

#[test]
fn a_failed_initialization_is_repeated_by_the_next_heartbeat() {
    let topics = Topics::new(&[("t", 1)]);
    let mut driver = driver(&topics);
    driver.share_heartbeat(joining("a", &["t"]));
    driver.actions.clear();
    driver.share_heartbeat(beat("a", 2));
    assert!(driver.actions.is_empty(), "it is under way");
    driver.share_state(ShareStateStep::Initialized { topics: topic("t", 0..1), succeeded: false });
    driver.share_heartbeat(beat("a", 2));
    assert_eq!(initialize(&mut driver).len(), 1);
}

#[test]
fn a_refused_write_leaves_the_group_as_it_was() {
    let topics = Topics::new(&[("t", 1)]);
    let mut driver = driver(&topics);
    driver.refuse = Some(ErrorCode::NotEnoughReplicas);
    assert_eq!(driver.share_heartbeat(joining("a", &["t"])).error, ErrorCode::CoordinatorNotAvailable);
    assert!(driver.shard.list(&[], &[]).is_empty());
    driver.refuse = None;
    driver.share_heartbeat(joining("a", &["t"]));
    initialize(&mut driver);
    driver.refuse = Some(ErrorCode::NotEnoughReplicas);
    assert_eq!(driver.share_heartbeat(joining("b", &["t"])).error, ErrorCode::CoordinatorNotAvailable);
    driver.refuse = None;
    assert_eq!(driver.share_heartbeat(beat("a", 2)).assignment, Some(of(&[("t", 0..1)])));
    assert_eq!(driver.shard.describe_share_group(GROUP), driver.fail_over().shard.describe_share_group(GROUP));
}

#[test]
fn other_protocols_take_it_for_a_group_of_another_type() {
    let topics = Topics::new(&[("t", 1)]);
    let mut driver = driver(&topics);
    driver.share_heartbeat(joining("a", &["t"]));
    let token = driver.send_join("");
    assert_eq!(driver.joined(token).error, ErrorCode::InconsistentGroupProtocol);
    assert_eq!(driver.commit_offset("", -1, "t", 1), ErrorCode::GroupIdNotFound);
    let described = driver.shard.describe_consumer_group(GROUP, &[]);
    assert_eq!(described.error_message.as_deref(), Some("Group g is not a consumer group."));
    assert_eq!(driver.shard.list(&[], &["share".into()]).len(), 1);
    driver.share_heartbeat(beat("a", LEAVE_EPOCH));

    driver.commit_offset("", -1, "t", 1);
    let mut simple = Driver::new(driver.config.clone());
    assert_eq!(simple.commit_offset("", -1, "t", 1), ErrorCode::None);
    let refusal = simple.share_heartbeat(joining("a", &["t"]));
    assert_eq!(refused(&refusal), (ErrorCode::GroupIdNotFound, "Group g is not a share group."));
}

#[test]
fn a_deleted_topic_is_revoked_before_the_next_target_assignment() {
    let mut topics = Topics::new(&[("t", 1), ("u", 1)]);
    let mut config = topics.config();
    config.share.assignment_interval_ms.value = 1_000;
    let mut driver = Driver::new(config);
    driver.share_heartbeat(joining("a", &["t", "u"]));
    initialize(&mut driver);
    driver.advance(1_000);
    assert_eq!(driver.share_heartbeat(beat("a", 2)).member_epoch, 3);
    topics.load(vec![ottla_metadata::records::RemoveTopicRecord { topic_id: Topics::id("t") }.into()]);
    let response = driver.share_heartbeat(beat("a", 3));
    assert_eq!((response.member_epoch, response.assignment), (3, Some(of(&[("u", 0..1)]))));
}
