//! Scenarios of streams groups (KIP-1071). Epochs, statuses, messages and the order of records are those of Apache
//! Kafka 4.4.0 for the same requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::harness;

use harness::{Driver, GROUP, Topics};
use ottla_coordinator::group::api::{
    CopartitionGroup, InternalTopic, JOIN_EPOCH, LEAVE_EPOCH, LEAVE_STATIC_EPOCH, StatusCode, StreamsHeartbeatRequest,
    StreamsHeartbeatResponse, Subtopology, TaskAssignment, TaskOffset, Tasks, Topology, UserEndpoint,
};
use ottla_protocol::ErrorCode;

/// Reads the topic `in`.
pub(crate) fn stateless() -> Topology {
    let subtopology = Subtopology { id: "0".into(), source_topics: vec!["in".into()], ..Subtopology::default() };
    Topology { epoch: 0, subtopologies: vec![subtopology] }
}

fn internal(name: &str) -> InternalTopic {
    InternalTopic { name: name.into(), replication_factor: -1, ..InternalTopic::default() }
}

/// Counts words: reads `in`, writes the repartition topic `r`, and keeps a store with the changelog topic `c`.
pub(crate) fn counting() -> Topology {
    let mut topology = stateless();
    topology.subtopologies[0].repartition_sink_topics.push("r".into());
    topology.subtopologies.push(Subtopology {
        id: "1".into(),
        repartition_source_topics: vec![internal("r")],
        changelog_topics: vec![internal("c")],
        ..Subtopology::default()
    });
    topology
}

pub(crate) fn beat(member_id: &str, member_epoch: i32) -> StreamsHeartbeatRequest {
    StreamsHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: member_id.into(),
        member_epoch,
        client_id: "client".into(),
        client_host: "/127.0.0.1".into(),
        missing_tags_supported: true,
        ..StreamsHeartbeatRequest::default()
    }
}

/// Each member has a process of its own.
pub(crate) fn joining(member_id: &str, topology: Topology) -> StreamsHeartbeatRequest {
    StreamsHeartbeatRequest {
        rebalance_timeout_ms: Some(60_000),
        topology: Some(Arc::new(topology)),
        process_id: Some(format!("process of {member_id}")),
        client_tags: Some(BTreeMap::new()),
        endpoint_epoch: -1,
        ..owning(member_id, JOIN_EPOCH, &TaskAssignment::default())
    }
}

/// A heartbeat that reports the tasks of the member.
pub(crate) fn owning(member_id: &str, member_epoch: i32, owned: &TaskAssignment) -> StreamsHeartbeatRequest {
    StreamsHeartbeatRequest {
        active: Some(owned.active.clone()),
        standby: Some(owned.standby.clone()),
        warmup: Some(owned.warmup.clone()),
        ..beat(member_id, member_epoch)
    }
}

/// A coordinator that assigns without delay.
pub(crate) fn prompt(topics: &Topics) -> Driver {
    let mut config = topics.config();
    config.streams.assignment_interval_ms.value = 0;
    config.streams.initial_rebalance_delay_ms.value = 0;
    Driver::new(config)
}

fn tasks(tasks: &[(&str, &[i32])]) -> Tasks {
    tasks.iter().map(|(id, partitions)| ((*id).into(), partitions.iter().copied().collect())).collect()
}

fn active(of: &[(&str, &[i32])]) -> TaskAssignment {
    TaskAssignment { active: tasks(of), ..TaskAssignment::default() }
}

fn written(driver: &Driver, from: usize) -> Vec<(u8, bool)> {
    driver.log[from..].iter().map(|record| (record.key[1], record.value.is_some())).collect()
}

fn refused(response: &StreamsHeartbeatResponse) -> (ErrorCode, &str) {
    (response.error, response.error_message.as_deref().unwrap_or_default())
}

fn codes(response: &StreamsHeartbeatResponse) -> Vec<StatusCode> {
    response.status.iter().map(|(code, _)| *code).collect()
}

fn set(topics: &mut Topics, name: &str, value: &str) {
    use ottla_metadata::records::ConfigRecord;
    let (name, value) = (name.to_owned(), Some(value.to_owned()));
    topics.load(vec![ConfigRecord { resource_type: 32, resource_name: GROUP.into(), name, value }.into()]);
}

#[test]
fn the_first_rebalance_waits_for_further_members() {
    let topics = Topics::new(&[("in", 3)]);
    let mut driver = Driver::new(topics.config());
    let joined = driver.streams_heartbeat(joining("a", stateless()));
    assert_eq!((joined.error, joined.member_epoch), (ErrorCode::None, 1));
    assert_eq!((joined.heartbeat_interval_ms, joined.task_offset_interval_ms), (5_000, 60_000));
    assert_eq!((joined.acceptable_recovery_lag, joined.tasks), (10_000, Some(TaskAssignment::default())));
    assert_eq!((joined.endpoint_epoch, joined.endpoints), (0, Some(Vec::new())));
    let delayed = "Assignment delayed due to the configured initial rebalance delay.";
    assert_eq!(joined.status, [(StatusCode::AssignmentDelayed, delayed.to_owned())]);
    assert_eq!(written(&driver, 0), [19, 23, 17, 22].map(|kind| (kind, true)));
    driver.advance(2_999);
    let waiting = driver.streams_heartbeat(beat("a", 1));
    assert_eq!((waiting.member_epoch, codes(&waiting), waiting.tasks), (1, vec![StatusCode::AssignmentDelayed], None));

    let before = driver.log.len();
    driver.advance(1);
    assert_eq!(written(&driver, before), [(21, true), (20, true)]);
    let assigned = driver.streams_heartbeat(beat("a", 1));
    assert_eq!((assigned.member_epoch, assigned.tasks), (2, Some(active(&[("0", &[0, 1, 2])]))));
    assert!(assigned.status.is_empty());
    assert_eq!(driver.streams_heartbeat(beat("a", 2)).tasks, None);

    let before = driver.log.len();
    let left = driver.streams_heartbeat(beat("a", LEAVE_EPOCH));
    assert_eq!((left.member_epoch, left.acceptable_recovery_lag), (LEAVE_EPOCH, -1));
    assert_eq!(written(&driver, before), [(22, false), (21, false), (19, false), (17, true), (20, true)]);
    let before = driver.log.len();
    assert_eq!(driver.delete_group(GROUP), ErrorCode::None);
    assert_eq!(written(&driver, before), [(20, false), (17, false), (23, false)]);
}

#[test]
fn tasks_wait_for_internal_topics() {
    let mut topics = Topics::new(&[("other", 1)]);
    let mut driver = prompt(&topics);
    let status = |response: &StreamsHeartbeatResponse| response.status.first().map(|(_, detail)| detail.clone());
    let joined = driver.streams_heartbeat(joining("a", counting()));
    assert_eq!(codes(&joined), [StatusCode::MissingSourceTopics]);
    assert_eq!(status(&joined).as_deref(), Some("Source topics in are missing."));
    assert_eq!((joined.member_epoch, joined.missing_topics), (2, Vec::new()));
    assert_eq!(driver.shard.describe_streams_group(GROUP).state, "NotReady");

    topics.create("in", 3);
    let missing = driver.streams_heartbeat(beat("a", 2));
    assert_eq!(status(&missing).as_deref(), Some("Internal topics are missing: c, r"));
    let wanted: Vec<_> = missing.missing_topics.iter().map(|topic| (topic.name.as_str(), topic.partitions)).collect();
    assert_eq!((missing.member_epoch, wanted), (3, vec![("c", 3), ("r", 3)]));

    topics.create("c", 3);
    topics.create("r", 4);
    let wrong = driver.streams_heartbeat(beat("a", 3));
    assert_eq!(codes(&wrong), [StatusCode::IncorrectlyPartitionedTopics]);
    let expected = "Existing topic r has different number of partitions: expected 3, found 4";
    assert_eq!((status(&wrong).as_deref(), wrong.missing_topics.len()), (Some(expected), 0));
}

#[test]
fn a_member_can_fix_the_partition_count_that_a_repartition_topic_has() {
    let fixed = |partitions| {
        let mut topology = counting();
        topology.subtopologies[1].repartition_source_topics[0].partitions = partitions;
        topology
    };
    let mut driver = prompt(&Topics::new(&[("in", 3), ("r", 2), ("c", 2)]));
    assert_eq!(codes(&driver.streams_heartbeat(joining("a", counting()))), [StatusCode::IncorrectlyPartitionedTopics]);
    for (member, partitions, error) in [
        ("b", 3, ErrorCode::InvalidRequest),
        ("c", 2, ErrorCode::None),
        ("d", 0, ErrorCode::None),
        ("e", 3, ErrorCode::InvalidRequest),
    ] {
        let joined = driver.streams_heartbeat(joining(member, fixed(partitions)));
        assert_eq!((joined.error, codes(&joined)), (error, Vec::new()), "{member}");
    }
}

#[test]
fn copartitioned_topics_have_equal_numbers_of_partitions() {
    let join = |fixed: i32| {
        let mut topology = counting();
        let joins = &mut topology.subtopologies[1];
        joins.source_topics.push("join".into());
        joins.repartition_source_topics[0].partitions = fixed;
        let group =
            CopartitionGroup { source_topics: vec![0], repartition_source_topics: vec![0], ..Default::default() };
        joins.copartition_groups.push(group);
        topology
    };
    let topics = Topics::new(&[("in", 3), ("join", 5)]);
    let joined = prompt(&topics).streams_heartbeat(joining("a", join(0)));
    assert!(joined.missing_topics.iter().all(|topic| topic.partitions == 5), "{:?}", joined.missing_topics);
    let fixed = prompt(&topics).streams_heartbeat(joining("a", join(4)));
    let detail =
        "Number of partitions [4] of repartition topic [r] doesn't match number of partitions [5] of the source topic.";
    assert_eq!(fixed.status, [(StatusCode::IncorrectlyPartitionedTopics, detail.to_owned())]);

    let mut two_sources = join(0);
    two_sources.subtopologies[1].source_topics.push("in".into());
    two_sources.subtopologies[1].copartition_groups[0].source_topics.push(1);
    let unequal = prompt(&topics).streams_heartbeat(joining("a", two_sources));
    let detail = "Following topics do not have the same number of partitions: [{in=3, join=5}]";
    assert_eq!(unequal.status, [(StatusCode::IncorrectlyPartitionedTopics, detail.to_owned())]);
}

#[test]
fn a_task_moves_once_its_member_has_given_it_up() {
    let topics = Topics::new(&[("in", 2)]);
    let mut driver = prompt(&topics);
    let all = active(&[("0", &[0, 1])]);
    assert_eq!(driver.streams_heartbeat(joining("a", stateless())).tasks, Some(all.clone()));
    let b = driver.streams_heartbeat(joining("b", stateless()));
    assert_eq!((b.member_epoch, b.tasks), (3, Some(TaskAssignment::default())), "a runs both tasks");

    let half = active(&[("0", &[0])]);
    let revoking = driver.streams_heartbeat(beat("a", 2));
    assert_eq!((revoking.member_epoch, revoking.tasks), (2, Some(half.clone())));
    assert_eq!(driver.streams_heartbeat(beat("b", 3)).tasks, None);
    assert_eq!(driver.streams_heartbeat(owning("a", 2, &all)).member_epoch, 2, "it still runs the task");
    assert_eq!(driver.shard.describe_streams_group(GROUP).state, "Reconciling");
    assert_eq!(driver.streams_heartbeat(owning("a", 2, &half)).member_epoch, 3);
    assert_eq!(driver.streams_heartbeat(beat("b", 3)).tasks, Some(active(&[("0", &[1])])));
    let described = driver.shard.describe_streams_group(GROUP);
    assert_eq!((described.state, described.epoch, described.assignment_epoch), ("Stable", 3, 3));

    let mut next = driver.fail_over();
    assert_eq!(next.shard.describe_streams_group(GROUP).members, described.members);
    assert_eq!(next.streams_heartbeat(beat("b", 3)).error, ErrorCode::None);
}

#[test]
fn the_coordinator_remembers_why_a_group_rebalanced() {
    let mut driver = prompt(&Topics::new(&[("in", 2)]));
    driver.streams_heartbeat(joining("a", stateless()));
    driver.streams_heartbeat(joining("b", stateless()));
    driver.advance(10);
    driver.streams_heartbeat(beat("a", 2));
    driver.streams_heartbeat(owning("a", 2, &active(&[("0", &[0])])));
    driver.streams_heartbeat(beat("b", 3));
    driver.streams_heartbeat(beat("b", -1));
    let known = driver.shard.rebalances(GROUP).into_iter().map(|one| (one.reason, one.duration_ms));
    let known: Vec<_> = known.collect();
    let expected = [("member a joined", Some(0)), ("member b joined", Some(10)), ("member b left", None)];
    assert_eq!(known, expected.map(|(reason, duration_ms)| (reason.to_owned(), duration_ms)));
}

#[test]
fn a_member_that_does_not_give_up_its_task_is_removed() {
    let topics = Topics::new(&[("in", 2)]);
    let mut driver = prompt(&topics);
    driver.streams_heartbeat(joining("a", stateless()));
    driver.streams_heartbeat(joining("b", stateless()));
    driver.streams_heartbeat(beat("a", 2));
    driver.advance(30_000);
    driver.streams_heartbeat(beat("b", 3));
    driver.streams_heartbeat(beat("a", 2));
    driver.advance(30_000);
    assert_eq!(driver.streams_heartbeat(beat("a", 2)).error, ErrorCode::UnknownMemberId);
    assert_eq!(driver.streams_heartbeat(beat("b", 3)).tasks, Some(active(&[("0", &[0, 1])])));
    driver.advance(45_000);
    assert_eq!(driver.shard.describe_streams_group(GROUP).state, "Empty", "the session has timed out");
}

#[test]
fn the_tasks_of_a_member_whose_client_has_gone_move_without_its_session() {
    let mut driver = prompt(&Topics::new(&[("in", 2)]));
    let a = driver.streams_heartbeat(joining("a", stateless()));
    assert_eq!(a.tasks, Some(active(&[("0", &[0, 1])])));
    let b = driver.streams_heartbeat(joining("b", stateless()));
    let effects = driver.shard.expect_heartbeat(GROUP, "a", 1_000, driver.now());
    driver.apply(effects);
    driver.advance(1_000);
    let b = driver.streams_heartbeat(owning("b", b.member_epoch, &TaskAssignment::default()));
    assert_eq!(b.tasks, Some(active(&[("0", &[0, 1])])));
}

#[test]
fn stateful_tasks_have_standby_tasks_in_other_processes() {
    let mut topics = Topics::new(&[("in", 2), ("r", 2), ("c", 2)]);
    set(&mut topics, "streams.num.standby.replicas", "1");
    let mut driver = prompt(&topics);
    let alone = driver.streams_heartbeat(joining("a", counting())).tasks.unwrap_or_default();
    assert_eq!(alone, active(&[("0", &[0, 1]), ("1", &[0, 1])]), "no other process can have standby tasks");
    let mut b = driver.streams_heartbeat(joining("b", counting()));
    let mut a = driver.streams_heartbeat(beat("a", 2));
    for _ in 0..4 {
        let (of_a, of_b) = (a.tasks.clone().unwrap_or_default(), b.tasks.clone().unwrap_or_default());
        let next = driver.streams_heartbeat(owning("a", a.member_epoch, &of_a));
        a = StreamsHeartbeatResponse { tasks: next.tasks.clone().or(Some(of_a)), ..next };
        let next = driver.streams_heartbeat(owning("b", b.member_epoch, &of_b));
        b = StreamsHeartbeatResponse { tasks: next.tasks.clone().or(Some(of_b)), ..next };
    }
    let described = driver.shard.describe_streams_group(GROUP);
    assert_eq!(described.state, "Stable");
    let (of_a, of_b) = (&described.members[0].assignment, &described.members[1].assignment);
    assert_eq!((of_a.active.get("1"), of_b.active.get("1")), (of_b.standby.get("1"), of_a.standby.get("1")));
    assert!(of_a.standby.contains_key("1") && !of_a.standby.contains_key("0"), "{of_a:?}");

    driver.streams_heartbeat(beat("a", LEAVE_EPOCH));
    let alone = driver.streams_heartbeat(beat("b", b.member_epoch)).tasks.unwrap_or_default();
    assert_eq!(alone, active(&[("0", &[0, 1]), ("1", &[0, 1])]), "a standby task becomes active at once");
    set(&mut topics, "streams.num.standby.replicas", "0");
    let before = driver.shard.describe_streams_group(GROUP).epoch;
    driver.streams_heartbeat(beat("b", before));
    assert_eq!(driver.shard.describe_streams_group(GROUP).epoch, before + 1, "the configuration changed");
}

#[test]
fn a_static_member_comes_back_to_its_tasks() {
    let topics = Topics::new(&[("in", 2)]);
    let mut driver = prompt(&topics);
    let instance = |request: StreamsHeartbeatRequest| StreamsHeartbeatRequest {
        instance_id: Some("i".into()),
        process_id: request.process_id.clone().map(|_| "process".into()),
        ..request
    };
    let all = Some(active(&[("0", &[0, 1])]));
    assert_eq!(driver.streams_heartbeat(instance(joining("a", stateless()))).tasks, all);
    let early = driver.streams_heartbeat(instance(joining("b", stateless())));
    let owned =
        "Static member b with instance id i cannot join the group because the instance id is owned by a member.";
    assert_eq!(refused(&early), (ErrorCode::UnreleasedInstanceId, owned));
    assert_eq!(driver.streams_heartbeat(instance(beat("a", LEAVE_STATIC_EPOCH))).member_epoch, LEAVE_STATIC_EPOCH);
    let back = driver.streams_heartbeat(instance(joining("b", stateless())));
    assert_eq!((back.member_epoch, back.tasks), (2, all), "without a new epoch");
    let fenced = "Static member a with instance id i was fenced by member b.";
    assert_eq!(refused(&driver.streams_heartbeat(instance(beat("a", 2)))), (ErrorCode::FencedInstanceId, fenced));
    let unknown = StreamsHeartbeatRequest { instance_id: Some("j".into()), ..beat("b", 2) };
    assert_eq!(refused(&driver.streams_heartbeat(unknown)), (ErrorCode::UnknownMemberId, "Instance id j is unknown."));
}

#[test]
fn a_wrong_heartbeat_changes_nothing() {
    let topics = Topics::new(&[("in", 1)]);
    let mut driver = prompt(&topics);
    let join = || joining("a", stateless());
    let mut with = |change: &dyn Fn(&mut StreamsHeartbeatRequest), request: StreamsHeartbeatRequest| {
        let mut request = request;
        change(&mut request);
        let response = driver.streams_heartbeat(request);
        assert!(driver.log.is_empty(), "nothing was written");
        (response.error, response.error_message.unwrap_or_default())
    };
    let invalid = |message: &str| (ErrorCode::InvalidRequest, message.to_owned());
    assert_eq!(with(&|r| r.member_id.clear(), join()), invalid("MemberId can't be empty."));
    assert_eq!(with(&|r| r.rack_id = Some(" ".into()), join()), invalid("RackId can't be empty."));
    let timeout = invalid("RebalanceTimeoutMs must be provided in first request.");
    assert_eq!(with(&|r| r.rebalance_timeout_ms = None, join()), timeout);
    let owned = invalid("ActiveTasks must be empty when (re-)joining.");
    assert_eq!(with(&|r| r.active = Some(tasks(&[("0", &[0])])), join()), owned);
    assert_eq!(with(&|r| r.topology = None, join()), invalid("Topology must be non-null when (re-)joining."));
    assert_eq!(with(&|_| {}, beat("a", -2)), invalid("InstanceId can't be null."));
    let epoch = invalid("MemberEpoch is -3, but must be greater than or equal to -2.");
    assert_eq!(with(&|_| {}, beat("a", -3)), epoch);
    let incomplete = invalid("If one task-type is non-null, all must be non-null.");
    assert_eq!(with(&|r| r.active = Some(Tasks::new()), beat("a", 1)), incomplete);
    let not_found = |message: &str| (ErrorCode::GroupIdNotFound, message.to_owned());
    assert_eq!(with(&|_| {}, beat("a", 1)), not_found("Streams group g not found."));
    assert_eq!(with(&|_| {}, beat("a", -1)), not_found("Group g not found."));

    let topology = |change: &dyn Fn(&mut Topology)| {
        let mut topology = counting();
        change(&mut topology);
        joining("a", topology)
    };
    let regex = topology(&|t| t.subtopologies[0].source_topic_regex.push("in.*".into()));
    assert_eq!(with(&|_| {}, regex), invalid("Regular expressions for source topics are not supported yet."));
    let wrong = |message: &str| (ErrorCode::StreamsInvalidTopology, message.to_owned());
    let counted = topology(&|t| t.subtopologies[1].changelog_topics[0].partitions = 3);
    let message = "Changelog topic c must have an undefined partition count, but it is set to 3.";
    assert_eq!(with(&|_| {}, counted), wrong(message));
    let unwritten = topology(&|t| t.subtopologies[0].repartition_sink_topics.clear());
    let message = "Failed to compute number of partitions for all repartition topics, because a repartition source topic is never used \
                   as a sink topic.";
    assert_eq!(with(&|_| {}, unwritten), wrong(message));
    let looped = topology(&|t| {
        t.subtopologies.remove(0);
        t.subtopologies[0].repartition_sink_topics.push("r".into());
    });
    let message = "Failed to compute number of partitions for all repartition topics. There may be loops in the topology that cannot \
                   be resolved.";
    assert_eq!(with(&|_| {}, looped), wrong(message));
    let misplaced = CopartitionGroup { source_topics: vec![7], ..CopartitionGroup::default() };
    let misplaced = topology(&|t| t.subtopologies[0].copartition_groups.push(misplaced.clone()));
    assert_eq!(with(&|_| {}, misplaced).0, ErrorCode::StreamsInvalidTopology);
    let large = topology(&|t| t.subtopologies[0].source_topics.extend((0..20_000).map(|n| format!("topic-{n}"))));
    assert_eq!(with(&|_| {}, large), wrong("The topology exceeds 262144 bytes."));
    let tagged = |r: &mut StreamsHeartbeatRequest| r.client_tags = Some([("k".into(), "v".repeat(40_000))].into());
    assert_eq!(with(&tagged, join()).0, ErrorCode::InvalidRequest);
}

#[test]
fn a_member_with_a_wrong_epoch_or_task_is_refused() {
    let topics = Topics::new(&[("in", 1)]);
    let mut driver = prompt(&topics);
    driver.streams_heartbeat(joining("a", stateless()));
    let greater = "The streams group member has a greater member epoch (9) than the one known by the group coordinator (2). The \
                   member must abandon all its partitions and rejoin.";
    assert_eq!(refused(&driver.streams_heartbeat(beat("a", 9))), (ErrorCode::FencedMemberEpoch, greater));
    assert_eq!(driver.streams_heartbeat(beat("a", 1)).error, ErrorCode::FencedMemberEpoch);
    let unknown = (ErrorCode::UnknownMemberId, "Member b is not a member of group g.");
    assert_eq!(refused(&driver.streams_heartbeat(beat("b", 2))), unknown);
    let message = "Task 1 for subtopology 0 is invalid. Number of tasks for this subtopology: 1";
    let foreign = driver.streams_heartbeat(owning("a", 2, &active(&[("0", &[1])])));
    assert_eq!(refused(&foreign), (ErrorCode::InvalidRequest, message));
    let foreign = driver.streams_heartbeat(owning("a", 2, &active(&[("7", &[0])])));
    assert_eq!(refused(&foreign), (ErrorCode::InvalidRequest, "Subtopology 7 does not exist in the topology."));
    let offset = TaskOffset { subtopology: "0".into(), partition: 0, offset: 5 };
    let twice = StreamsHeartbeatRequest { task_offsets: Some(vec![offset.clone(), offset]), ..beat("a", 2) };
    let message = "Task offsets contain a duplicate entry for subtopology 0 and partition 0.";
    assert_eq!(refused(&driver.streams_heartbeat(twice)), (ErrorCode::InvalidRequest, message));

    let mut changed = stateless();
    changed.epoch = 1;
    let update = driver.streams_heartbeat(joining("b", changed));
    assert_eq!(refused(&update), (ErrorCode::InvalidRequest, "Topology updates are not supported yet."));
    driver.config.streams.max_size = 1;
    let mut small = Driver::loaded(driver.config.clone(), driver.log.clone(), driver.now_ms);
    let full = "The streams group has reached its maximum capacity of 1 members.";
    let refusal = small.streams_heartbeat(joining("b", stateless()));
    assert_eq!(refused(&refusal), (ErrorCode::GroupMaxSizeReached, full));
}

#[test]
fn a_topology_is_the_same_in_any_order_of_copartitioned_topics() {
    let join = |order: [i16; 2]| {
        let mut topology = stateless();
        topology.subtopologies[0].source_topics = vec!["a".into(), "b".into()];
        let group = CopartitionGroup { source_topics: order.into(), ..Default::default() };
        topology.subtopologies[0].copartition_groups = vec![group];
        topology
    };
    let topics = Topics::new(&[("a", 1), ("b", 1)]);
    let mut driver = prompt(&topics);
    // As Java sends it, then as ottla-streams does.
    assert_eq!(driver.streams_heartbeat(joining("a", join([1, 0]))).error, ErrorCode::None);
    assert_eq!(driver.streams_heartbeat(joining("b", join([0, 1]))).error, ErrorCode::None);
}

#[test]
fn conditions_of_the_group_are_told_to_every_member() {
    let mut topics = Topics::new(&[("in", 2)]);
    set(&mut topics, "streams.rack.aware.assignment.tags", "zone,cluster");
    let mut driver = prompt(&topics);
    let mut newer = stateless();
    newer.epoch = 1;
    let tagged =
        StreamsHeartbeatRequest { client_tags: Some([("zone".into(), "a".into())].into()), ..joining("a", newer) };
    let missing = "Missing required client tags for rack-aware standby assignment: [cluster]. Configure them via 'client.tag.<tagKey>' \
                   in your Streams config.";
    assert_eq!(driver.streams_heartbeat(tagged).status, [(StatusCode::MissingClientTags, missing.to_owned())]);
    let old_client = StreamsHeartbeatRequest { missing_tags_supported: false, ..joining("b", stateless()) };
    let stale = "The member's topology epoch 0 is behind the group's topology epoch 1.";
    assert_eq!(driver.streams_heartbeat(old_client).status, [(StatusCode::StaleTopology, stale.to_owned())]);

    let failing = StreamsHeartbeatRequest { shutdown_application: true, ..beat("b", 3) };
    driver.streams_heartbeat(failing);
    let told = driver.streams_heartbeat(StreamsHeartbeatRequest { missing_tags_supported: false, ..beat("a", 2) });
    let shutdown =
        "Streams group member b encountered a fatal error and requested a shutdown for the entire application.";
    assert_eq!(told.status, [(StatusCode::ShutdownApplication, shutdown.to_owned())]);
}

#[test]
fn an_application_that_was_shut_down_can_start_again() {
    let topics = Topics::new(&[("in", 2)]);
    let mut driver = prompt(&topics);
    let instance = |request: StreamsHeartbeatRequest| StreamsHeartbeatRequest {
        instance_id: Some(request.member_id[..1].into()),
        ..request
    };
    for member in ["a1", "b1"] {
        assert!(driver.streams_heartbeat(instance(joining(member, stateless()))).status.is_empty());
    }
    let failing = StreamsHeartbeatRequest { shutdown_application: true, ..beat("a1", LEAVE_STATIC_EPOCH) };
    driver.streams_heartbeat(instance(failing));
    assert_eq!(codes(&driver.streams_heartbeat(instance(beat("b1", 3)))), [StatusCode::ShutdownApplication]);
    let early = driver.streams_heartbeat(instance(joining("a2", stateless())));
    assert_eq!(codes(&early), [StatusCode::ShutdownApplication], "b1 has not stopped yet");
    driver.streams_heartbeat(instance(beat("a2", LEAVE_STATIC_EPOCH)));
    driver.streams_heartbeat(instance(beat("b1", LEAVE_STATIC_EPOCH)));
    for member in ["a3", "b3"] {
        assert_eq!(codes(&driver.streams_heartbeat(instance(joining(member, stateless())))), []);
    }
}

#[test]
fn a_member_that_was_killed_ends_a_shutdown_with_its_session() {
    let topics = Topics::new(&[("in", 2)]);
    let mut driver = prompt(&topics);
    for member in ["killed", "failing"] {
        driver.streams_heartbeat(joining(member, stateless()));
    }
    let failing = StreamsHeartbeatRequest { shutdown_application: true, ..beat("failing", LEAVE_EPOCH) };
    driver.streams_heartbeat(failing);
    driver.advance(30_000);
    assert_eq!(codes(&driver.streams_heartbeat(joining("new", stateless()))), [StatusCode::ShutdownApplication]);
    driver.advance(20_000);
    let new = driver.streams_heartbeat(joining("new", stateless()));
    assert_eq!(codes(&new), [], "although the group was never empty");
}

#[test]
fn members_learn_where_partitions_are_served() {
    let topics = Topics::new(&[("in", 2), ("r", 2), ("c", 2)]);
    let mut driver = prompt(&topics);
    let serving = |id: &str, port: u16| StreamsHeartbeatRequest {
        user_endpoint: Some(UserEndpoint { host: id.into(), port }),
        ..joining(id, counting())
    };
    let a = driver.streams_heartbeat(serving("a", 1));
    let of_a = &a.endpoints.as_ref().expect("the endpoints")[0];
    assert_eq!((of_a.endpoint.port, &of_a.active), (1, &vec![("in".into(), vec![0, 1]), ("r".into(), vec![0, 1])]));
    let known = StreamsHeartbeatRequest { endpoint_epoch: a.endpoint_epoch, ..beat("a", 2) };
    assert_eq!(driver.streams_heartbeat(known.clone()).endpoints, None);
    let b = driver.streams_heartbeat(serving("b", 2));
    let ports: Vec<u16> = b.endpoints.iter().flatten().map(|of| of.endpoint.port).collect();
    assert_eq!(ports, [1, 2], "its own comes last");
    assert!(driver.streams_heartbeat(known).endpoints.is_some());
}

#[test]
fn members_commit_offsets_of_their_tasks() {
    let topics = Topics::new(&[("in", 1), ("other", 1)]);
    let mut driver = prompt(&topics);
    assert_eq!(driver.commit_offset("", -1, "in", 3), ErrorCode::None, "an administrator sets a start offset");
    driver.streams_heartbeat(joining("a", stateless()));
    assert_eq!(driver.commit_offset("a", 2, "in", 5), ErrorCode::None);
    assert_eq!(driver.commit_offset("a", 3, "in", 6), ErrorCode::StaleMemberEpoch);
    assert_eq!(driver.commit_offset("b", 2, "in", 6), ErrorCode::UnknownMemberId);
    assert_eq!(driver.commit_offset("", -1, "in", 6), ErrorCode::UnknownMemberId);
    driver.streams_heartbeat(joining("b", stateless()));
    assert_eq!(driver.streams_heartbeat(beat("a", 2)).member_epoch, 3);
    assert_eq!(driver.commit_offset("a", 2, "in", 7), ErrorCode::None, "it has had the task since then");
    assert_eq!(driver.commit_offset("a", 2, "other", 7), ErrorCode::StaleMemberEpoch);
    assert_eq!(driver.offset("in"), 7);
    let fetch = |member: Option<&str>, epoch| driver.shard.validate_fetch(GROUP, member, epoch);
    assert_eq!((fetch(Some("a"), 3), fetch(None, -1)), (Ok(()), Ok(())));
    assert_eq!(
        (fetch(Some("a"), 2), fetch(Some("z"), 3)),
        (Err(ErrorCode::StaleMemberEpoch), Err(ErrorCode::UnknownMemberId))
    );
}

#[test]
fn an_application_can_change_its_protocol_while_it_is_down() {
    let topics = Topics::new(&[("in", 1)]);
    let mut driver = prompt(&topics);
    driver.commit_offset("", -1, "in", 3);
    driver.streams_heartbeat(joining("a", stateless()));
    assert_eq!(driver.shard.list(&[], &["streams".into()]).len(), 1);
    let token = driver.send_join("");
    assert_eq!(driver.joined(token).error, ErrorCode::InconsistentGroupProtocol);
    assert_eq!(driver.delete_group(GROUP), ErrorCode::NonEmptyGroup);
    driver.streams_heartbeat(beat("a", LEAVE_EPOCH));
    let (members, _) = driver.stable_group(1);
    assert_eq!((driver.state(), driver.offset("in")), ("Stable", 3));
    let refusal = driver.streams_heartbeat(joining("a", stateless()));
    assert_eq!(refused(&refusal), (ErrorCode::GroupIdNotFound, "Group g is not a streams group."));
    driver.leave(&members[0], None);
    assert_eq!(driver.streams_heartbeat(joining("a", stateless())).error, ErrorCode::None);
    assert_eq!((driver.offset("in"), driver.fail_over().offset("in")), (3, 3));
}

#[test]
fn a_refused_write_leaves_the_group_as_it_was() {
    let topics = Topics::new(&[("in", 2)]);
    let mut driver = prompt(&topics);
    driver.refuse = Some(ErrorCode::NotEnoughReplicas);
    assert_eq!(driver.streams_heartbeat(joining("a", stateless())).error, ErrorCode::CoordinatorNotAvailable);
    assert!(driver.shard.list(&[], &[]).is_empty());
    driver.refuse = None;
    driver.streams_heartbeat(joining("a", stateless()));
    driver.refuse = Some(ErrorCode::NotEnoughReplicas);
    assert_eq!(driver.streams_heartbeat(joining("b", stateless())).error, ErrorCode::CoordinatorNotAvailable);
    driver.refuse = None;
    assert_eq!(driver.streams_heartbeat(beat("a", 2)).tasks, None, "it keeps both tasks");
    let described = driver.shard.describe_streams_group(GROUP);
    assert_eq!((described.members.len(), described.epoch), (1, 2));
}
