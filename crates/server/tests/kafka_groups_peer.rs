//! Apache Kafka's tools for groups and ours, on a node of Ottla and on one of Apache Kafka: every flag prints the same
//! lines, and ends with the same code. A `%` in the words is `k` for Kafka's tool and `o` for ours, which have groups
//! of their own.
//!
//! Needs Java, and the jars of Apache Kafka's server and tools.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::Duration;

use ottla_client::admin::NewTopic;
use ottla_client::{
    Admin, Consumer, ConsumerConfig, ErrorCode, OffsetAndMetadata, ProducerRecord, ShareConsumer, TopicPartition,
};
use ottla_env::polling::Polling;
use ottla_env::task::{self, JoinHandle, Runtime};
use ottla_env::time;
use ottla_protocol::messages::streams_group_heartbeat_request as q;
use ottla_protocol::messages::streams_group_heartbeat_response as r;
use ottla_testkit::process::Program;
use tokio::sync::watch;

use crate::kafka;
use crate::kafka_tools_peer::Peers;
use crate::support::{Node, binary, ottla};

const GROUPS: [&str; 2] = ["teamk", "teamo"];
const PARTITIONS: i32 = 2;

/// With --describe, --delete and others, for groups that have members.
const WITH_CONSUMERS: &str = "
    --list
    --list --state
    --list --state stable,empty
    --list --state nonsense
    --list --type
    --list --type classic,consumer --state
    --list --type share
    --list --group team%
    --list --verbose
    --list --timeout 5000
    --describe --group team%
    --describe --group team% --offsets --verbose
    --describe --group team% --members
    --describe --group team% --members --verbose
    --describe --group team% --state
    --describe --group team% --state --verbose
    --describe --group team% --state Stable
    --describe --group team% --members --offsets
    --describe --group team% --type classic
    --describe --group nix
    --describe --group nix --members
    --describe --group team% --group nix --state
    --describe --group team% --topic in-team%
    --describe --group team% --all-topics
    --describe --all-groups --group team%
    --describe
    --delete --group team%
    --delete --group nix
    --delete --group team% --topic in-team%
    --delete-offsets --group team% --topic in-team%
    --delete-offsets --group team%
    --delete-offsets --all-groups --topic in-team%
    --reset-offsets --group team% --all-topics --to-earliest --execute
    --reset-offsets --group team% --to-earliest
    --reset-offsets --all-topics --to-earliest
    --reset-offsets --group team% --all-topics --to-earliest --dry-run --execute
    --reset-offsets --group team% --all-topics --to-earliest --to-latest
    --reset-offsets --group team% --all-topics --to-current --to-latest
    --list --describe
    --validate-regex a.*
    --validate-regex a(
    --validate-regex a --list";

/// Commands of kafka-consumer-groups for groups without members. The last commands delete what the others need.
const WITHOUT_CONSUMERS: &str = "
    --describe --group team%
    --describe --group team% --verbose
    --describe --group team% --members --verbose
    --describe --group team% --state --verbose
    --describe --all-groups
    --reset-offsets --group team% --all-topics --to-earliest
    --reset-offsets --group team% --all-topics
    --reset-offsets --group team% --to-latest
    --reset-offsets --group team% --all-topics --topic in-team% --to-latest --dry-run
    --reset-offsets --group team% --topic in-team%:1 --to-latest --dry-run
    --reset-offsets --group team% --topic in-team%:0,1 --to-offset 2 --execute
    --reset-offsets --group team% --topic in-team%:7 --to-latest --dry-run
    --reset-offsets --group team% --topic other --to-latest --dry-run
    --reset-offsets --group team% --topic other:0 --to-latest --dry-run
    --reset-offsets --group team% --topic in-team%:0 --to-offset 99 --dry-run
    --reset-offsets --group team% --all-topics --shift-by -1 --execute
    --reset-offsets --group team% --all-topics --to-current --dry-run
    --reset-offsets --group team% --all-topics --to-datetime 2030-01-01T00:00:00.000 --dry-run
    --reset-offsets --group team% --all-topics --by-duration PT1H --dry-run
    --reset-offsets --group team% --all-topics --to-earliest --dry-run --export
    --reset-offsets --group nix --all-topics --to-earliest --dry-run
    --reset-offsets --group new-team% --topic in-team% --to-earliest --execute
    --reset-offsets --all-groups --all-topics --to-earliest --dry-run --export
    --delete-offsets --group team% --topic in-team%:1
    --delete-offsets --group team% --topic in-team%:7
    --delete-offsets --group team% --topic other --topic in-team%
    --delete-offsets --group nix --topic in-team%
    --delete-offsets --group team% --group nix --topic in-team%
    --delete --group team% --group nix
    --delete --group new-team%
    --list
    --delete --all-groups
    --describe --all-groups";

const ALL_GROUPS: &str = "
    --list
    --list --consumer
    --list --share
    --list --streams
    --list --group-type classic
    --list --group-type Consumer
    --list --group-type nonsense
    --list --protocol consumer
    --list --group-type classic --protocol consumer
    --list --consumer --share
    --list --consumer --group-type classic";

const WITH_STREAMS: &str = "
    --list
    --list --state
    --list --state stable,empty
    --list --state nonsense
    --list --group team%
    --list --members
    --list --timeout 5000
    --describe --group team%
    --describe --group team% --offsets --verbose
    --describe --group team% --members
    --describe --group team% --members --verbose
    --describe --group team% --state
    --describe --group team% --state --verbose
    --describe --group team% --state Stable
    --describe --group team% --state --members
    --describe --group team% --input-topic in-team%
    --describe --group team% --execute
    --describe --group nix
    --describe --group team% --group nix
    --describe --all-groups --state
    --describe
    --delete --group team%
    --delete --group nix
    --delete --group team% --delete-internal-topic team%-s-changelog
    --delete-offsets --group team% --input-topic in-team%
    --delete-offsets --group team%
    --delete-offsets --group team% --group nix --input-topic in-team%
    --delete-offsets --all-groups --input-topic in-team%
    --reset-offsets --group team% --all-input-topics --to-earliest --execute
    --reset-offsets --group team% --all-input-topics --to-earliest
    --reset-offsets --group team% --to-earliest --dry-run
    --reset-offsets --group team% --all-input-topics --to-earliest --to-latest --dry-run
    --execute --list
    --list --describe";

const WITHOUT_STREAMS: &str = "
    --list --state
    --describe --group team%
    --describe --group team% --members
    --describe --group team% --state --verbose
    --describe --all-groups --state
    --reset-offsets --group team% --all-input-topics --to-earliest --dry-run
    --reset-offsets --group team% --to-earliest --dry-run
    --reset-offsets --group team% --all-input-topics --dry-run
    --reset-offsets --group team% --input-topic in-team%:1 --to-latest --dry-run
    --reset-offsets --group team% --input-topic in-team%:7 --to-latest --dry-run
    --reset-offsets --group team% --input-topic other --to-latest --dry-run
    --reset-offsets --group team% --input-topic in-team%:0 --input-topic in-team%:1 --to-offset 2 --execute
    --reset-offsets --group team% --all-input-topics --shift-by -1 --dry-run
    --reset-offsets --group team% --all-input-topics --to-current --dry-run
    --reset-offsets --group team% --all-input-topics --to-datetime 2030-01-01T00:00:00.000 --dry-run
    --reset-offsets --group team% --all-input-topics --by-duration PT1H --dry-run --export
    --reset-offsets --group nix --all-input-topics --to-earliest --dry-run
    --reset-offsets --group nix --input-topic in-team% --to-earliest --dry-run
    --reset-offsets --all-groups --all-input-topics --to-earliest --dry-run
    --reset-offsets --group team% --all-input-topics --to-earliest --dry-run --delete-all-internal-topics
    --reset-offsets --group team% --all-input-topics --to-earliest --execute --delete-internal-topic team%-s-changelog
    --reset-offsets --group team% --all-input-topics --to-earliest --execute --delete-internal-topic nix
    --delete-offsets --group team% --input-topic in-team%:1
    --delete-offsets --group team% --input-topic other
    --delete-offsets --group nix --input-topic in-team%
    --delete-offsets --group team% --all-input-topics
    --delete --group team% --group nix --delete-all-internal-topics
    --delete --all-groups
    --list";

const WITH_SHARING: &str = "
    --list --state
    --list --group team%
    --list --verbose
    --describe --group team%
    --describe --group team% --offsets --verbose
    --describe --group team% --members
    --describe --group team% --members --verbose
    --describe --group team% --state
    --describe --group team% --state Stable
    --describe --group team% --group nix --state
    --describe --group team% --topic in-team%
    --describe --all-groups --members
    --delete --group team%
    --delete --group nix
    --delete-offsets --group team% --topic in-team%
    --delete-offsets --group team%
    --reset-offsets --group team% --topic in-team% --to-earliest --execute
    --reset-offsets --group team% --topic in-team% --to-earliest --dry-run
    --reset-offsets --all-groups --topic in-team% --to-earliest --dry-run
    --reset-offsets --group team% --group nix --topic in-team% --to-earliest --dry-run";

const WITHOUT_SHARING: &str = "
    --describe --group team%
    --describe --group team% --members --verbose
    --describe --group team% --state --verbose
    --reset-offsets --group team% --topic in-team%:0 --to-latest --dry-run
    --reset-offsets --group team% --topic in-team%:7 --to-latest --dry-run
    --reset-offsets --group team% --topic other --to-latest --dry-run
    --reset-offsets --group team% --all-topics --topic in-team% --to-earliest --execute
    --describe --group team%
    --reset-offsets --group new-team% --topic in-team% --to-latest --execute
    --describe --group new-team%
    --reset-offsets --group new-team% --all-topics --to-datetime 2030-01-01T00:00:00.000 --dry-run
    --delete-offsets --group team% --topic in-team% --topic other
    --delete-offsets --group nix --topic in-team%
    --delete --group team% --group nix
    --delete --group new-team%
    --delete --all-groups
    --list --state";

/// Longest wait for a condition. A JVM on a busy machine is slow.
const POLLING: Polling = Polling::millis(100, 180_000);

/// Runs a scenario on both brokers, each with groups that start at once.
pub(crate) fn on_both<F: Future<Output = ()>>(what: &str, scenario: impl Fn(Node) -> F) {
    let share =
        [("share.coordinator.state.topic.replication.factor", "1"), ("share.coordinator.state.topic.min.isr", "1")];
    let properties = [kafka::ONE_NODE, &share, &[("group.initial.rebalance.delay.ms", "0")]].concat();
    let programs = [Some(Program::Ottla(binary())), kafka::server(what).map(Program::Kafka)];
    Runtime::new(2).unwrap().block_on(async {
        for program in programs.into_iter().flatten() {
            println!("{program:?}");
            let node = Node::start_program(program, &properties).await;
            scenario(node).await;
        }
    });
}

/// Creates the topic of each group, with three records in each partition.
async fn prepare(node: &Node) {
    for group in GROUPS {
        let topic = format!("in-{group}");
        let new = NewTopic { name: topic.clone(), partitions: Some(PARTITIONS), ..NewTopic::default() };
        node.create_topic(new).await;
        let producer = node.producer(&[("linger.ms", "0")]).await;
        for i in 0..3 * PARTITIONS {
            let record = ProducerRecord::new(&topic, b"value").with_partition(i % PARTITIONS);
            producer.send(record).await.unwrap().wait().await.unwrap();
        }
    }
}

/// A group member that polls until `stop`.
struct Running(watch::Sender<bool>, JoinHandle<()>);

impl Running {
    fn start<F: Future<Output = ()> + Send + 'static>(work: impl FnOnce(watch::Receiver<bool>) -> F) -> Self {
        let (stop, stopped) = watch::channel(false);
        Self(stop, task::spawn("member", work(stopped)))
    }

    async fn stop(self) {
        self.0.send_replace(true);
        self.1.await.unwrap();
    }
}

async fn poll(mut consumer: Consumer, stopped: watch::Receiver<bool>) {
    while !*stopped.borrow() {
        consumer.poll(Duration::from_millis(100)).await.unwrap();
    }
    consumer.close().await.unwrap();
}

async fn share(mut consumer: ShareConsumer, stopped: watch::Receiver<bool>) {
    while !*stopped.borrow() {
        consumer.poll(Duration::from_millis(100)).await.unwrap();
    }
    consumer.close().await.unwrap();
}

/// Tasks by subtopology: its partitions.
type Tasks = Vec<(String, Vec<i32>)>;

fn ids(tasks: &Tasks) -> Vec<q::TaskIds<'_>> {
    let ids = tasks.iter().map(|(subtopology_id, partitions)| q::TaskIds {
        subtopology_id,
        partitions: partitions.clone(),
        ..Default::default()
    });
    ids.collect()
}

/// An application that reads a topic, and has a repartition topic and a store.
fn topology([input, repartition, changelog]: &[String; 3]) -> q::Topology<'_> {
    let internal = |name| q::TopicInfo { name, replication_factor: -1, ..Default::default() };
    let first = q::Subtopology {
        subtopology_id: "0",
        source_topics: vec![input],
        repartition_sink_topics: vec![repartition],
        ..Default::default()
    };
    let second = q::Subtopology {
        subtopology_id: "1",
        repartition_source_topics: vec![internal(repartition)],
        state_changelog_topics: vec![internal(changelog)],
        ..Default::default()
    };
    q::Topology { subtopologies: vec![first, second], ..Default::default() }
}

/// The only member of a streams group.
pub(crate) async fn stream(admin: Admin, group: &'static str, stopped: watch::Receiver<bool>) {
    let topics = [format!("in-{group}"), format!("{group}-r-repartition"), format!("{group}-s-changelog")];
    let (mut epoch, mut changed) = (0, Some(Tasks::new()));
    loop {
        let is_joining = epoch == 0;
        let is_last = *stopped.borrow();
        let request = q::StreamsGroupHeartbeatRequest {
            group_id: group,
            member_id: "m",
            member_epoch: if is_last { -1 } else { epoch },
            rebalance_timeout_ms: if is_joining { 10_000 } else { -1 },
            topology: is_joining.then(|| topology(&topics)),
            active_tasks: changed.as_ref().map(ids),
            standby_tasks: changed.is_some().then(Vec::new),
            warmup_tasks: changed.is_some().then(Vec::new),
            process_id: is_joining.then_some("p"),
            client_tags: is_joining.then(Vec::new),
            ..Default::default()
        };
        let response = admin.cluster().any_broker().await.unwrap().send(&request).await.unwrap();
        let decoded = response.decode().unwrap();
        if ErrorCode::from_code(decoded.error_code).is_some_and(ErrorCode::is_retriable) {
            time::sleep(Duration::from_millis(50)).await;
            continue;
        }
        assert_eq!(decoded.error_code, 0, "{:?}", decoded.error_message);
        if is_last {
            return;
        }
        epoch = decoded.member_epoch;
        let owned = |task: &r::TaskIds<'_>| (task.subtopology_id.to_owned(), task.partitions.clone());
        changed = decoded.active_tasks.as_ref().map(|tasks| tasks.iter().map(owned).collect());
        time::sleep(Duration::from_millis(200)).await;
    }
}

/// Replaces member ids, which are random.
fn without_ids(line: &str) -> String {
    let is_id = |word: &&str| word.len() >= 22 && !word.contains(['.', ':', '/', '\'']);
    let ids: Vec<&str> = line.split(' ').filter(is_id).collect();
    ids.into_iter().fold(line.to_owned(), |line, id| line.replace(id, "#"))
}

fn compare(peers: &Peers, (class, tool): (&str, &str), commands: &str) {
    for words in commands.lines().map(str::trim).filter(|line| !line.is_empty()) {
        peers.compare_masked(class, tool, words, without_ids);
    }
}

fn state(node: &Node, tool: &str, group: &str) -> String {
    let server = node.server.address().to_string();
    ottla([tool, "--bootstrap-server", &server, "--describe", "--group", group, "--state"]).stdout
}

#[test]
#[ignore = "deep: starts JVMs"]
fn consumer_groups() {
    const TOOL: (&str, &str) = ("tools.consumer.group.ConsumerGroupCommand", "kafka-consumer-groups");
    on_both("the tools for consumer groups with Apache Kafka", |node| async move {
        let Some(peers) = Peers::found(&node) else { return };
        prepare(&node).await;
        for protocol in ["classic", "consumer"] {
            let mut members = Vec::new();
            for group in GROUPS {
                for instance in ["a", "b"] {
                    let mut properties = vec![("group.protocol", protocol), ("client.id", "c")];
                    // A static member of the other protocol would stay until its session ends.
                    properties.extend((protocol == "classic").then_some(("group.instance.id", instance)));
                    let mut consumer = node.consumer(group, &properties).await;
                    consumer.subscribe([format!("in-{group}").as_str()]).unwrap();
                    members.push(Running::start(|stopped| poll(consumer, stopped)));
                }
            }
            for group in GROUPS {
                let is_stable = async || {
                    let described = node.admin().await.describe_group(group).await;
                    described.is_ok_and(|g| g.state == "Stable" && g.members.iter().all(|m| m.assigned.len() == 1))
                };
                POLLING.until("each member has a partition", is_stable).await;
            }
            compare(&peers, TOOL, WITH_CONSUMERS);
            compare(&peers, ("tools.GroupsCommand", "kafka-groups"), ALL_GROUPS);
            for member in members {
                member.stop().await;
            }
            for group in GROUPS {
                let described = node.admin().await.describe_group(group).await.unwrap();
                if !described.members.is_empty() {
                    node.admin().await.remove_members(group, &described.members).await.unwrap();
                }
                let is_empty = async || state(&node, TOOL.1, group).contains(" Empty ");
                POLLING.until("the group is empty", is_empty).await;
            }
            compare(&peers, TOOL, WITHOUT_CONSUMERS);
        }
    });
}

#[test]
#[ignore = "deep: starts JVMs"]
fn streams_groups() {
    const TOOL: (&str, &str) = ("tools.streams.StreamsGroupCommand", "kafka-streams-groups");
    on_both("the tools for streams groups with Apache Kafka", |node| async move {
        let Some(peers) = Peers::found(&node) else { return };
        prepare(&node).await;
        let admin = node.admin().await;
        for commands in ["", WITH_STREAMS] {
            let mut members = Vec::new();
            for group in GROUPS {
                admin.group_coordinator(group).await.unwrap();
                let admin = admin.clone();
                members.push(Running::start(|stopped| stream(admin, group, stopped)));
            }
            for group in GROUPS {
                let has_tasks = async || {
                    let described = admin.describe_streams_group(group).await;
                    described.is_ok_and(|g| g.state == "Stable" && !g.members[0].assignment.active.is_empty())
                };
                POLLING.until("the member has tasks", has_tasks).await;
            }
            compare(&peers, TOOL, commands);
            for member in members {
                member.stop().await;
            }
            for group in GROUPS {
                let offset = |topic: String| {
                    (0..PARTITIONS).map(move |p| (TopicPartition::new(topic.clone(), p), OffsetAndMetadata::new(1)))
                };
                let topics = [format!("in-{group}"), format!("{group}-r-repartition")];
                admin.alter_group_offsets(group, &topics.into_iter().flat_map(offset).collect()).await.unwrap();
            }
        }
        compare(&peers, TOOL, WITHOUT_STREAMS);
        compare(&peers, ("tools.TopicCommand", "kafka-topics"), "--list --exclude-internal");
    });
}

#[test]
#[ignore = "deep: starts JVMs"]
fn share_groups() {
    const TOOL: (&str, &str) = ("tools.consumer.group.ShareGroupCommand", "kafka-share-groups");
    on_both("the tools for share groups with Apache Kafka", |node| async move {
        let Some(peers) = Peers::found(&node) else { return };
        prepare(&node).await;
        let server = node.server.address().to_string();
        let mut members = Vec::new();
        for group in GROUPS {
            let earliest = ["--alter", "--group", group, "--add-config", "share.auto.offset.reset=earliest"];
            assert_eq!(
                ottla([&["kafka-configs", "--bootstrap-server", &server], &earliest[..]].concat()).code,
                Some(0)
            );
            let mut config = ConsumerConfig { client: node.client(), ..ConsumerConfig::default() };
            config.set("group.id", group).unwrap();
            let consumer = ShareConsumer::connect(config, [format!("in-{group}")]).await.unwrap();
            members.push(Running::start(|stopped| share(consumer, stopped)));
            let is_done = async || {
                let offsets = node.admin().await.share_group_offsets(group).await.unwrap_or_default();
                offsets.len() == 2 && offsets.values().all(|offset| offset.lag == Some(0))
            };
            POLLING.until("all records are acknowledged", is_done).await;
        }
        compare(&peers, TOOL, WITH_SHARING);
        for member in members {
            member.stop().await;
        }
        compare(&peers, TOOL, WITHOUT_SHARING);
    });
}
