//! Streams groups (KIP-1071) over sockets and logs, and the properties that govern them.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::sync::Arc;
use std::time::Duration;

use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::time;
use ottla_metadata::controller_channel::{ChannelError, ChannelResponse, ControllerChannel, RequestOrigin};
use ottla_metadata::records::{ConfigRecord, FeatureLevelRecord};
use ottla_metadata::{CommittedBatch, MetadataRecord};
use ottla_protocol::api::ApiKey;
use ottla_protocol::message::Message as _;
use ottla_protocol::messages as m;
use ottla_protocol::messages::create_topics_response::{CreatableTopicResult, CreateTopicsResponse};
use ottla_protocol::reader::Reader;
use ottla_protocol::writer::Writer;
use ottla_protocol::{ErrorCode, Uuid};
use parking_lot::Mutex;
use support::{Client, Rig, TOPIC, decode, simulate_broker, topic, with_broker, with_controller};

const GROUP_CONFIG: i8 = 32;
/// The status of a group that gets its assignment later.
const ASSIGNMENT_DELAYED: i8 = 5;
const MISSING_INTERNAL_TOPICS: i8 = 3;
const MISSING_CLIENT_TAGS: i8 = 6;

/// Creates the coordinator's topic and that of a store, and finalizes `streams.version`.
fn prepare(rig: &Rig) {
    let feature = FeatureLevelRecord { name: "streams.version".into(), feature_level: 1 };
    let mut records: Vec<MetadataRecord> = vec![feature.into()];
    records.extend(topic("__consumer_offsets", Uuid([8; 16])));
    records.extend(topic("changelog", Uuid([6; 16])));
    load(rig, 20, records);
}

fn load(rig: &Rig, last_offset: i64, records: Vec<MetadataRecord>) {
    rig.loader.load_batches([CommittedBatch { last_offset, epoch: 1, records }]).unwrap();
}

fn set(rig: &Rig, offset: i64, properties: &[(&str, &str)]) {
    let record = |(name, value): &(&str, &str)| {
        let (name, value) = ((*name).to_owned(), Some((*value).to_owned()));
        ConfigRecord { resource_type: GROUP_CONFIG, resource_name: "g".into(), name, value }.into()
    };
    load(rig, offset, properties.iter().map(record).collect());
}

/// What a test looks at in a response.
#[derive(Debug, PartialEq)]
struct Answer {
    error: ErrorCode,
    epoch: i32,
    heartbeat_interval_ms: i32,
    task_offset_interval_ms: i32,
    recovery_lag: i64,
    status: Vec<(i8, String)>,
    /// Number of active tasks and of standby tasks, if they changed.
    tasks: Option<(usize, usize)>,
}

/// Sends a heartbeat of a member with a process of its own. The topology reads the topic of the test and has one store.
async fn heartbeat(client: &Client, member_id: &str, member_epoch: i32, changelog: &str) -> Answer {
    use m::streams_group_heartbeat_request as q;
    let store = q::TopicInfo { name: changelog, replication_factor: -1, ..Default::default() };
    let subtopology = q::Subtopology {
        subtopology_id: "0",
        source_topics: vec![TOPIC],
        state_changelog_topics: vec![store],
        ..Default::default()
    };
    let topology = q::Topology { epoch: 0, subtopologies: vec![subtopology], ..Default::default() };
    let is_joining = member_epoch == 0;
    let request = q::StreamsGroupHeartbeatRequest {
        group_id: "g",
        member_id,
        member_epoch,
        rebalance_timeout_ms: if is_joining { 10_000 } else { -1 },
        topology: is_joining.then_some(topology),
        active_tasks: is_joining.then(Vec::new),
        standby_tasks: is_joining.then(Vec::new),
        warmup_tasks: is_joining.then(Vec::new),
        process_id: is_joining.then_some(member_id),
        client_tags: is_joining.then(Vec::new),
        ..Default::default()
    };
    loop {
        client.send(1, 1, &request).await;
        let (_, answer) = time::timeout(TEST_TIMEOUT, client.receive()).await.expect("a response");
        let response: m::streams_group_heartbeat_response::StreamsGroupHeartbeatResponse<'_> = decode(&answer, 1, true);
        let error = ErrorCode::from_code(response.error_code).unwrap();
        if error == ErrorCode::CoordinatorLoadInProgress {
            time::sleep(Duration::from_millis(5)).await;
            continue;
        }
        let count = |tasks: &Vec<m::streams_group_heartbeat_response::TaskIds<'_>>| {
            tasks.iter().map(|of| of.partitions.len()).sum::<usize>()
        };
        let status = response.status.iter().flatten();
        return Answer {
            error,
            epoch: response.member_epoch,
            heartbeat_interval_ms: response.heartbeat_interval_ms,
            task_offset_interval_ms: response.task_offset_interval_ms,
            recovery_lag: response.acceptable_recovery_lag,
            status: status.map(|status| (status.status_code, status.status_detail.to_owned())).collect(),
            tasks: response.active_tasks.as_ref().map(count).zip(response.standby_tasks.as_ref().map(count)),
        };
    }
}

/// State of the group, number of members, and partitions of the changelog topic.
async fn describe(client: &Client) -> (String, usize, i32) {
    let request =
        m::streams_group_describe_request::StreamsGroupDescribeRequest { group_ids: vec!["g"], ..Default::default() };
    client.send(1, 1, &request).await;
    let (_, answer) = client.receive().await;
    let response: m::streams_group_describe_response::StreamsGroupDescribeResponse<'_> = decode(&answer, 1, true);
    let group = &response.groups[0];
    let subtopologies = group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
    let partitions = subtopologies.flat_map(|of| &of.state_changelog_topics).map(|topic| topic.partitions).sum();
    (group.group_state.to_owned(), group.members.len(), partitions)
}

async fn becomes_empty(client: &Client) {
    support::BEFORE_EXPIRY.until("the sessions end", async || describe(client).await.0 == "Empty").await;
}

fn statuses(answer: &Answer) -> Vec<i8> {
    answer.status.iter().map(|(code, _)| *code).collect()
}

#[test]
fn members_get_the_settings_of_the_broker() {
    let flags = [
        "group.streams.session.timeout.ms=1000",
        "group.streams.min.session.timeout.ms=1000",
        "group.streams.heartbeat.interval.ms=70",
        "group.streams.min.heartbeat.interval.ms=70",
        "group.streams.assignment.interval.ms=0",
        "group.streams.initial.rebalance.delay.ms=0",
        "group.streams.task.offset.interval.ms=20000",
        "group.streams.acceptable.recovery.lag=77",
        "group.streams.num.standby.replicas=1",
        "group.streams.rack.aware.assignment.tags=zone",
        "group.streams.max.size=2",
    ];
    simulate_broker(&[1], &flags, |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        let a = heartbeat(&client, "a", 0, "changelog").await;
        assert_eq!((a.error, a.epoch, a.tasks), (ErrorCode::None, 2, Some((1, 0))));
        assert_eq!((a.heartbeat_interval_ms, a.task_offset_interval_ms, a.recovery_lag), (70, 20_000, 77));
        assert_eq!(statuses(&a), [MISSING_CLIENT_TAGS]);
        assert_eq!(heartbeat(&client, "b", 0, "changelog").await.tasks, Some((0, 1)), "a standby task");
        assert_eq!(heartbeat(&client, "c", 0, "changelog").await.error, ErrorCode::GroupMaxSizeReached);
        assert_eq!(describe(&client).await.1, 2);
        becomes_empty(&client).await;
    });
}

#[test]
fn a_group_has_settings_within_the_bounds_of_the_broker() {
    let flags = [
        "group.streams.min.session.timeout.ms=300",
        "group.streams.max.session.timeout.ms=400",
        "group.streams.min.heartbeat.interval.ms=60",
        "group.streams.max.heartbeat.interval.ms=80",
        "group.streams.session.timeout.ms=350",
        "group.streams.heartbeat.interval.ms=70",
        "group.streams.assignment.interval.ms=10000",
        "group.streams.min.assignment.interval.ms=0",
        "group.streams.max.assignment.interval.ms=0",
        "group.streams.min.task.offset.interval.ms=500",
        "group.streams.max.standby.replicas=0",
    ];
    simulate_broker(&[1], &flags, |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        set(&rig, 21, &[("streams.heartbeat.interval.ms", "1"), ("streams.initial.rebalance.delay.ms", "0")]);
        set(&rig, 22, &[("streams.task.offset.interval.ms", "1"), ("streams.acceptable.recovery.lag", "5")]);
        set(&rig, 23, &[("streams.session.timeout.ms", "900000"), ("streams.num.standby.replicas", "2")]);
        let a = heartbeat(&client, "a", 0, "changelog").await;
        assert_eq!((a.heartbeat_interval_ms, a.task_offset_interval_ms, a.recovery_lag), (60, 500, 5));
        assert_eq!((statuses(&a), a.tasks), (vec![], Some((1, 0))));
        let b = heartbeat(&client, "b", 0, "changelog").await;
        assert_eq!(
            (statuses(&b), b.tasks),
            (vec![ASSIGNMENT_DELAYED], Some((0, 0))),
            "the interval is that of the broker"
        );
        set(&rig, 24, &[("streams.heartbeat.interval.ms", "90000"), ("streams.assignment.interval.ms", "90000")]);
        set(&rig, 25, &[("streams.rack.aware.assignment.tags", "zone")]);
        let b = heartbeat(&client, "b", b.epoch, "changelog").await;
        assert_eq!((b.heartbeat_interval_ms, statuses(&b), b.tasks), (80, vec![MISSING_CLIENT_TAGS], None));
        becomes_empty(&client).await;
    });
}

#[test]
fn the_first_rebalance_waits_for_further_members() {
    simulate_broker(&[1], &["group.streams.initial.rebalance.delay.ms=300"], |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        let mut a = heartbeat(&client, "a", 0, "changelog").await;
        assert_eq!((statuses(&a), a.tasks), (vec![ASSIGNMENT_DELAYED], Some((0, 0))));
        let assigned = async || {
            a = heartbeat(&client, "a", a.epoch, "changelog").await;
            a.tasks == Some((1, 0))
        };
        support::BEFORE_EXPIRY.until("the task is assigned after the delay", assigned).await;
        assert_eq!(describe(&client).await, ("Stable".into(), 1, 1));
    });
}

#[test]
fn a_client_that_has_gone_leaves_its_group_before_the_session_is_over() {
    simulate_broker(
        &[1],
        &["group.streams.initial.rebalance.delay.ms=0", "ottla.group.reconnect.ms=2000"],
        |rig| async move {
            prepare(&rig);
            let (client, other) = (rig.connect().await, rig.connect().await);
            assert_eq!(heartbeat(&client, "a", 0, "changelog").await.error, ErrorCode::None);
            assert_eq!(describe(&other).await.1, 1);
            drop(client);
            becomes_empty(&other).await;
        },
    );
}

#[test]
fn the_protocol_can_be_disabled() {
    with_broker(&[1], &["group.coordinator.rebalance.protocols=classic,consumer"], |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        assert_eq!(heartbeat(&client, "a", 0, "changelog").await.error, ErrorCode::UnsupportedVersion);
    });
}

/// A controller that refuses to create topics, and remembers who asked for which.
#[derive(Default)]
struct Refusing(Mutex<Vec<(String, String, i32)>>);

impl ControllerChannel for Refusing {
    fn request<'a>(&'a self, origin: RequestOrigin, api: i16, version: i16, body: Vec<u8>) -> ChannelResponse<'a> {
        use m::create_topics_request::CreateTopicsRequest;
        if api != ApiKey::CreateTopics.code() {
            return Box::pin(async { Err(ChannelError::NotController) });
        }
        let request = CreateTopicsRequest::decode(&mut Reader::new(&body), version).unwrap();
        let topics = request.topics.iter().map(|topic| {
            self.0.lock().push((origin.principal.clone(), topic.name.to_owned(), topic.num_partitions));
            let error_code = ErrorCode::PolicyViolation.code();
            CreatableTopicResult { name: topic.name, error_code, error_message: Some("no"), ..Default::default() }
        });
        let mut writer = Writer::new();
        let response = CreateTopicsResponse { topics: topics.collect(), ..Default::default() };
        response.encode(&mut writer, version).unwrap();
        Box::pin(async { Ok(writer.into_bytes()) })
    }
}

#[test]
fn internal_topics_are_created_for_the_principal() {
    let controller = Arc::new(Refusing::default());
    let asked = Arc::clone(&controller);
    with_controller(controller, &[1], &[], |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        let answer = heartbeat(&client, "a", 0, "store").await;
        let missing = "Internal topics are missing: store; Creation failed: store (POLICY_VIOLATION: no).".to_owned();
        assert!(answer.status.contains(&(MISSING_INTERNAL_TOPICS, missing)), "{answer:?}");
        assert_eq!(*asked.0.lock(), [("User:ANONYMOUS".to_owned(), "store".to_owned(), 1)]);
        let of_kafka = heartbeat(&client, "b", 0, "__consumer_offsets").await;
        assert_eq!(of_kafka.error, ErrorCode::StreamsInvalidTopology);
    });
}
