//! Scenarios of consumer groups (KIP-848). Error codes, epochs and assignments are those of Apache Kafka 4.4.0 for the
//! same requests.

use crate::harness;

use std::sync::mpsc::sync_channel;

use harness::{Driver, GROUP, REBALANCE_MS, Topics, beat, joining, of};
use ottla_coordinator::group::api::{
    ConsumerHeartbeatRequest, ConsumerHeartbeatResponse, DescribedConsumerGroup, GroupRequest, LEAVE_EPOCH,
    LEAVE_STATIC_EPOCH, Partitions, TopicFilter,
};
use ottla_metadata::records::ConfigRecord;
use ottla_protocol::ErrorCode;

fn driver(topics: &Topics) -> Driver {
    Driver::new(topics.config())
}

fn describe(driver: &Driver) -> DescribedConsumerGroup {
    driver.shard.describe_consumer_group(GROUP, &driver.config.consumer.assignors)
}

fn state(driver: &Driver) -> (&'static str, i32, i32) {
    let group = describe(driver);
    (group.state, group.epoch, group.assignment_epoch)
}

fn join(driver: &mut Driver, member: &str, topics: &[&str]) -> ConsumerHeartbeatResponse {
    driver.consumer_heartbeat(joining(member, topics))
}

/// Sends a heartbeat of a member that owns these partitions.
fn owning(driver: &mut Driver, member: &str, epoch: i32, owned: Partitions) -> ConsumerHeartbeatResponse {
    driver.consumer_heartbeat(ConsumerHeartbeatRequest { owned: Some(owned), ..beat(member, epoch) })
}

fn refused(response: &ConsumerHeartbeatResponse) -> (ErrorCode, &str) {
    assert_eq!((response.member_epoch, &response.member_id, &response.assignment), (0, &None, &None));
    (response.error, response.error_message.as_deref().unwrap_or_default())
}

/// Creates a group in which `a` has partitions 0 and 1 of `t`, and `b` has 2 and 3, in epoch 3.
fn two_members(driver: &mut Driver) {
    join(driver, "a", &["t"]);
    join(driver, "b", &["t"]);
    driver.consumer_heartbeat(beat("a", 2));
    owning(driver, "a", 2, of(&[("t", 0..2)]));
    driver.consumer_heartbeat(beat("b", 3));
    assert_eq!(state(driver), ("Stable", 3, 3));
}

#[test]
fn a_partition_moves_once_its_member_has_revoked_it() {
    let topics = Topics::new(&[("t", 4)]);
    let mut driver = driver(&topics);
    let a = join(&mut driver, "a", &["t"]);
    assert_eq!((a.error, a.member_epoch, a.heartbeat_interval_ms), (ErrorCode::None, 2, 5_000));
    assert_eq!(a.assignment, Some(of(&[("t", 0..4)])));
    assert_eq!(driver.consumer_heartbeat(beat("a", 2)).assignment, None, "it did not change");

    let b = join(&mut driver, "b", &["t"]);
    assert_eq!((b.member_epoch, b.assignment), (3, Some(Partitions::new())), "a still has all");
    let a = driver.consumer_heartbeat(beat("a", 2));
    assert_eq!((a.member_epoch, a.assignment), (2, Some(of(&[("t", 0..2)]))), "a must revoke, in its epoch");
    assert_eq!(driver.consumer_heartbeat(beat("b", 3)).assignment, None);
    assert_eq!(state(&driver), ("Reconciling", 3, 3));
    let a = owning(&mut driver, "a", 2, of(&[("t", 0..2)]));
    assert_eq!((a.member_epoch, a.assignment), (3, None));
    assert_eq!(driver.consumer_heartbeat(beat("b", 3)).assignment, Some(of(&[("t", 2..4)])));
    assert_eq!(state(&driver), ("Stable", 3, 3));

    let b = driver.consumer_heartbeat(beat("b", LEAVE_EPOCH));
    assert_eq!((b.error, b.member_epoch, b.heartbeat_interval_ms), (ErrorCode::None, -1, 0));
    assert_eq!(state(&driver), ("Assigning", 4, 3));
    let a = driver.consumer_heartbeat(beat("a", 3));
    assert_eq!((a.member_epoch, a.assignment), (4, Some(of(&[("t", 0..4)]))));
}

#[test]
fn a_member_that_does_not_revoke_or_is_silent_is_removed() {
    let topics = Topics::new(&[("t", 4)]);
    let mut driver = driver(&topics);
    join(&mut driver, "a", &["t"]);
    join(&mut driver, "b", &["t"]);
    driver.consumer_heartbeat(beat("a", 2));
    for _ in 0..REBALANCE_MS / 5_000 - 1 {
        driver.advance(5_000);
        driver.consumer_heartbeat(beat("a", 2));
        driver.consumer_heartbeat(beat("b", 3));
    }
    assert_eq!(describe(&driver).members.len(), 2);
    driver.advance(5_000);
    assert_eq!(refused(&driver.consumer_heartbeat(beat("a", 2))).0, ErrorCode::UnknownMemberId);
    assert_eq!(driver.consumer_heartbeat(beat("b", 3)).assignment, Some(of(&[("t", 0..4)])));
    driver.advance(44_999);
    assert_eq!(describe(&driver).members.len(), 1);
    driver.advance(1);
    assert_eq!(state(&driver), ("Empty", 5, 5));
}

#[test]
fn member_epochs_are_checked() {
    let topics = Topics::new(&[("t", 4)]);
    let mut driver = driver(&topics);
    two_members(&mut driver);
    let response = driver.consumer_heartbeat(beat("a", 9));
    let message = "The consumer group member has a greater member epoch (9) than the one known by the group coordinator (3). \
                   The member must abandon all its partitions and rejoin.";
    assert_eq!(refused(&response), (ErrorCode::FencedMemberEpoch, message));
    assert_eq!(refused(&driver.consumer_heartbeat(beat("a", 2))).0, ErrorCode::FencedMemberEpoch);
    assert_eq!(refused(&owning(&mut driver, "a", 2, of(&[("t", 3..4)]))).0, ErrorCode::FencedMemberEpoch);
    let lost_response = owning(&mut driver, "a", 2, of(&[("t", 0..1)]));
    assert_eq!((lost_response.error, lost_response.member_epoch), (ErrorCode::None, 3));
    let again = join(&mut driver, "a", &["t"]);
    assert_eq!((again.member_epoch, again.assignment), (3, Some(of(&[("t", 0..2)]))));
    assert_eq!(
        refused(&driver.consumer_heartbeat(beat("x", 1))),
        (ErrorCode::UnknownMemberId, "Member x is not a member of group g.")
    );
    let elsewhere = ConsumerHeartbeatRequest { group_id: "other".into(), ..beat("x", 1) };
    let response = driver.consumer_heartbeat(elsewhere);
    assert_eq!(refused(&response), (ErrorCode::GroupIdNotFound, "Consumer group other not found."));
}

#[test]
fn incomplete_requests_are_refused() {
    let topics = Topics::new(&[("t", 4)]);
    let mut driver = driver(&topics);
    type Change = fn(&mut ConsumerHeartbeatRequest);
    let cases: [(Change, ErrorCode, &str); 13] = [
        (|r| r.group_id.clear(), ErrorCode::InvalidRequest, "GroupId can't be empty."),
        (|r| r.member_id = " ".into(), ErrorCode::InvalidRequest, "MemberId can't be empty."),
        (|r| r.instance_id = Some(String::new()), ErrorCode::InvalidRequest, "InstanceId can't be empty."),
        (|r| r.rack_id = Some(String::new()), ErrorCode::InvalidRequest, "RackId can't be empty."),
        (|r| r.member_epoch = -3, ErrorCode::InvalidRequest, "MemberEpoch is invalid."),
        (
            |r| r.rebalance_timeout_ms = None,
            ErrorCode::InvalidRequest,
            "RebalanceTimeoutMs must be provided in first request.",
        ),
        (|r| (r.rebalance_timeout_ms, r.owned) = (None, None), ErrorCode::FencedMemberEpoch, "The member must rejoin"),
        (|r| r.owned = None, ErrorCode::InvalidRequest, "TopicPartitions must be empty when (re-)joining."),
        (
            |r| r.topics = None,
            ErrorCode::InvalidRequest,
            "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.",
        ),
        (|r| r.member_epoch = LEAVE_STATIC_EPOCH, ErrorCode::InvalidRequest, "InstanceId can't be null."),
        (
            |r| r.assignor = Some("x".into()),
            ErrorCode::UnsupportedAssignor,
            "ServerAssignor x is not supported. Supported assignors: uniform, range.",
        ),
        (|r| r.regex = Some("(".into()), ErrorCode::InvalidRegularExpression, ""),
        (|r| r.instance_id = Some("i".repeat(40_000)), ErrorCode::InvalidRequest, ""),
    ];
    for (change, error, message) in cases {
        let mut request = joining("a", &["t"]);
        change(&mut request);
        let response = driver.consumer_heartbeat(request);
        let (code, text) = refused(&response);
        assert!(code == error && text.starts_with(message) && !text.is_empty(), "{code}: {text}");
    }
    assert!(driver.log.is_empty());
}

#[test]
fn a_static_member_keeps_its_partitions_while_it_is_away() {
    let topics = Topics::new(&[("t", 4)]);
    let mut driver = driver(&topics);
    let of_i = |request| ConsumerHeartbeatRequest { instance_id: Some("i".into()), ..request };
    driver.consumer_heartbeat(of_i(joining("a", &["t"])));
    let second = driver.consumer_heartbeat(of_i(joining("b", &["t"])));
    assert_eq!(refused(&second).0, ErrorCode::UnreleasedInstanceId);
    let away = driver.consumer_heartbeat(of_i(beat("a", LEAVE_STATIC_EPOCH)));
    assert_eq!((away.error, away.member_epoch), (ErrorCode::None, -2));
    let back = driver.consumer_heartbeat(of_i(joining("b", &["t"])));
    assert_eq!((back.member_epoch, back.assignment), (2, Some(of(&[("t", 0..4)]))), "no rebalance");
    assert_eq!(refused(&driver.consumer_heartbeat(of_i(beat("a", 2)))).0, ErrorCode::FencedInstanceId);
    let other = ConsumerHeartbeatRequest { instance_id: Some("j".into()), ..beat("b", 2) };
    assert_eq!(refused(&driver.consumer_heartbeat(other)).0, ErrorCode::UnknownMemberId);
    driver.consumer_heartbeat(of_i(beat("b", LEAVE_STATIC_EPOCH)));
    driver.advance(45_000);
    assert_eq!(describe(&driver).state, "Empty", "it stayed away for its session");
}

#[test]
fn new_partitions_and_topics_cause_a_new_assignment() {
    let mut topics = Topics::new(&[("t", 2)]);
    let mut driver = driver(&topics);
    let mut request = joining("a", &[]);
    request.regex = Some("t|u.*".into());
    assert_eq!(driver.consumer_heartbeat(request).assignment, Some(of(&[("t", 0..2)])));
    topics.add_partitions("t", 2..3);
    let a = driver.consumer_heartbeat(beat("a", 2));
    assert_eq!((a.member_epoch, a.assignment), (3, Some(of(&[("t", 0..3)]))));
    topics.create("u1", 1);
    assert_eq!(driver.consumer_heartbeat(beat("a", 3)).assignment, None, "expressions are resolved every ten seconds");
    driver.advance(10_000);
    let a = driver.consumer_heartbeat(beat("a", 3));
    assert_eq!((a.member_epoch, a.assignment), (4, Some(of(&[("t", 0..3), ("u1", 0..1)]))));
}

#[test]
fn an_expression_matches_only_topics_that_the_member_may_see() {
    let topics = Topics::new(&[("t", 2), ("u", 1)]);
    let mut driver = driver(&topics);
    let mut request = joining("a", &[]);
    request.regex = Some("t|u".into());
    request.visible_topics = TopicFilter::new(|topic| topic != "u");
    assert_eq!(driver.consumer_heartbeat(request).assignment, Some(of(&[("t", 0..2)])));
}

#[test]
fn a_search_that_may_take_long_runs_in_the_background() {
    let names: Vec<String> = (0..30).map(|number| format!("{number:0>240}")).collect();
    let mut topics = Topics::new(&[("t", 2), ("u", 1)]);
    names.iter().for_each(|name| topics.create(name, 1));
    let mut driver = driver(&topics);
    let (sender, searches) = sync_channel(1);
    let filter = TopicFilter::new(|topic| topic != "u").with_background(move |search| sender.try_send(search).is_ok());
    let mut beat = |request, regex: Option<&str>| {
        let (regex, visible_topics) = (regex.map(str::to_owned), filter.clone());
        driver.consumer_heartbeat(ConsumerHeartbeatRequest { regex, visible_topics, ..request })
    };
    let a = beat(joining("a", &[]), Some("t|u|[ab]*a[ab]{900}|b{900}"));
    assert_eq!((a.member_epoch, a.assignment), (2, Some(Partitions::new())));
    assert_eq!(beat(harness::beat("a", 2), None).assignment, None);
    searches.try_recv().expect("one search")();
    let a = beat(harness::beat("a", 2), None);
    assert_eq!((a.member_epoch, a.assignment), (3, Some(of(&[("t", 0..2)]))));

    assert_eq!(beat(joining("b", &[]), Some("t.*")).member_epoch, 4);
    assert!(searches.try_recv().is_err(), "the heartbeat itself searches for a usual expression");
}

#[test]
fn a_member_gives_up_topics_that_it_no_longer_wants() {
    let topics = Topics::new(&[("t", 2), ("u", 2)]);
    let mut driver = driver(&topics);
    join(&mut driver, "a", &["t", "u"]);
    let request = ConsumerHeartbeatRequest { topics: Some(vec!["u".into()]), ..beat("a", 2) };
    assert_eq!(driver.consumer_heartbeat(request).assignment, Some(of(&[("u", 0..2)])));
    assert_eq!(owning(&mut driver, "a", 2, of(&[("u", 0..2)])).member_epoch, 3);
}

#[test]
fn assignments_are_computed_once_in_an_interval_that_a_group_can_set() {
    let mut topics = Topics::new(&[("t", 2)]);
    let mut config = topics.config();
    config.consumer.assignment_interval_ms.value = 1_000;
    let mut driver = Driver::new(config);
    join(&mut driver, "a", &["t"]);
    let b = join(&mut driver, "b", &["t"]);
    assert_eq!((b.member_epoch, b.assignment), (2, Some(Partitions::new())));
    assert_eq!(state(&driver), ("Assigning", 3, 2));
    let set = |name: &str, value: &str| {
        let (name, value) = (name.to_owned(), Some(value.to_owned()));
        vec![ConfigRecord { resource_type: 32, resource_name: GROUP.into(), name, value }.into()]
    };
    topics.load(set("consumer.assignment.interval.ms", "5000"));
    driver.advance(1_000);
    driver.consumer_heartbeat(beat("a", 2));
    assert_eq!(state(&driver), ("Assigning", 3, 2));
    driver.advance(4_000);
    driver.consumer_heartbeat(beat("a", 2));
    assert_eq!(state(&driver), ("Reconciling", 3, 3));
    topics.load(set("consumer.heartbeat.interval.ms", "60000"));
    assert_eq!(driver.consumer_heartbeat(beat("a", 2)).heartbeat_interval_ms, 15_000, "the maximum of the broker");
}

#[test]
fn offsets_are_committed_with_member_epochs() {
    let topics = Topics::new(&[("t", 4)]);
    let mut driver = driver(&topics);
    two_members(&mut driver);
    let mut commit = |member: &str, epoch: i32, partition: i32| {
        let mut request = driver.commit_request(member, epoch, "t", 7);
        (request.topics[0].topic_id, request.topics[0].partitions[0].partition) = (Topics::id("t"), partition);
        let token = driver.send(GroupRequest::OffsetCommit(request));
        driver.commit_code(token)
    };
    assert_eq!((commit("a", 3, 0), commit("a", 4, 0)), (ErrorCode::None, ErrorCode::StaleMemberEpoch));
    assert_eq!(commit("a", 2, 0), ErrorCode::None, "a has had the partition since epoch 2");
    assert_eq!((commit("a", 1, 0), commit("b", 2, 2)), (ErrorCode::StaleMemberEpoch, ErrorCode::StaleMemberEpoch));
    assert_eq!((commit("x", 3, 0), commit("", -1, 0)), (ErrorCode::UnknownMemberId, ErrorCode::UnknownMemberId));
    assert_eq!(driver.shard.validate_fetch(GROUP, None, -1), Ok(()));
    assert_eq!(driver.shard.validate_fetch(GROUP, Some("a"), 3), Ok(()));
    assert_eq!(driver.shard.validate_fetch(GROUP, Some("a"), 9), Err(ErrorCode::StaleMemberEpoch));
    assert_eq!(driver.shard.validate_fetch(GROUP, Some("x"), 3), Err(ErrorCode::UnknownMemberId));
    assert_eq!(driver.delete_group(GROUP), ErrorCode::NonEmptyGroup);
}

#[test]
fn an_empty_classic_group_becomes_a_consumer_group_and_back() {
    let topics = Topics::new(&[("t", 4)]);
    let mut driver = driver(&topics);
    assert_eq!(driver.commit_offset("", -1, "t", 5), ErrorCode::None);
    driver.refuse = Some(ErrorCode::NotEnoughReplicas);
    assert_eq!(join(&mut driver, "a", &["t"]).error, ErrorCode::CoordinatorNotAvailable);
    driver.refuse = None;
    assert_eq!(driver.shard.list(&[], &[])[0].group_type, "classic", "the old group is back");
    join(&mut driver, "a", &["t"]);
    assert_eq!((driver.shard.list(&[], &[])[0].group_type, driver.offset("t")), ("consumer", 5));
    driver.consumer_heartbeat(beat("a", LEAVE_EPOCH));
    driver.stable_group(1);
    assert_eq!((driver.shard.list(&[], &[])[0].group_type, driver.offset("t")), ("classic", 5));
    assert_eq!(driver.fail_over().shard.list(&[], &[]), driver.shard.list(&[], &[]));
}

#[test]
fn a_new_coordinator_continues_and_starts_the_timers() {
    let topics = Topics::new(&[("t", 4)]);
    let mut driver = driver(&topics);
    two_members(&mut driver);
    let mut next = driver.fail_over();
    assert_eq!(describe(&next), describe(&driver));
    assert_eq!(next.consumer_heartbeat(beat("a", 3)).error, ErrorCode::None);
    next.advance(45_000);
    assert_eq!(describe(&next).state, "Empty");
    assert_eq!(next.delete_group(GROUP), ErrorCode::None);
    assert!(next.fail_over().shard.list(&[], &[]).is_empty());
}

#[test]
fn a_full_group_refuses_new_members() {
    let topics = Topics::new(&[("t", 4)]);
    let mut config = topics.config();
    config.consumer.max_size = 1;
    let mut driver = Driver::new(config);
    join(&mut driver, "a", &["t"]);
    let message = "The consumer group has reached its maximum capacity of 1 members.";
    assert_eq!(refused(&join(&mut driver, "b", &["t"])), (ErrorCode::GroupMaxSizeReached, message));
    assert_eq!(join(&mut driver, "a", &["t"]).error, ErrorCode::None);
}
