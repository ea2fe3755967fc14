//! The deployments, waits and client calls that several tests use.

use ottla_client::{ConsumerConfig, ConsumerRecord};

use super::*;

/// The number of brokers, and their IDs.
pub(crate) const NODES: usize = 3;
pub(crate) const ALL: &[i32] = &[1, 2, 3];
/// The index of the controller of [`Voters::Apart`].
pub(crate) const CONTROLLER: usize = NODES;

/// A topic with one partition.
pub(crate) const TOPIC: &str = "t";
/// A topic with [`PARTITIONS`].
pub(crate) const NUMBERS: &str = "numbers";
pub(crate) const PARTITIONS: i32 = 2;

/// Most tests fence silent brokers early, so that their short faults cause elections.
pub(crate) const EARLY_FAILOVER: &str = "ottla.failover.timeout.ms=3000\n";
/// A line of the brokers' configuration that turns [`EARLY_FAILOVER`] off for them.
pub(crate) const DEFAULT_TIMEOUTS: &str = "# default timeouts\n";
pub(crate) const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";
pub(crate) const SHORT_LAG: &str = "replica.lag.time.max.ms=1500\n";

pub(crate) const SLOW_LINK: Link = Link { min_latency_ns: 100_000, max_latency_ns: 100_000_000, cut: false };

pub(crate) const POLL: Duration = Duration::from_millis(200);
/// The time in which a cluster without faults must reach an expected state.
pub(crate) const HEALING: Duration = Duration::from_secs(60);
const POLLING: Polling = Polling { interval: POLL, timeout: HEALING };

/// Where the voters of a cluster with three brokers run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Voters {
    /// In the processes of the brokers.
    Combined,
    /// One on `node-4`, so that the controller acts while all brokers fail.
    Apart,
}

impl Voters {
    /// A deployment whose brokers have these further properties.
    pub(crate) fn with(self, properties: &str) -> Deployment {
        let failover = if has_own_timeouts(properties) { "" } else { EARLY_FAILOVER };
        let internal_topics = "offsets.topic.num.partitions=2\ntransaction.state.log.num.partitions=2\n";
        Deployment {
            voters: if self == Self::Combined { ALL } else { &[4] },
            properties: format!("min.insync.replicas=2\ndefault.replication.factor=3\n{failover}"),
            broker_properties: format!("{internal_topics}{properties}"),
            ..Deployment::default()
        }
    }

    pub(crate) fn start(self, properties: &str) -> Cluster {
        let cluster = Cluster::start(self.with(properties));
        if self == Self::Apart && has_own_timeouts(properties) {
            // The controller still fences early, but a deployment has no properties for controllers alone.
            cluster.kill(CONTROLLER);
            start_node("node-4", self.with("").config(4));
        }
        cluster
    }
}

fn has_own_timeouts(properties: &str) -> bool {
    let lines = [DEFAULT_TIMEOUTS, "ottla.failover.timeout.ms", "broker.session.timeout.ms"];
    lines.iter().any(|line| properties.contains(line))
}

/// A deployment with any roles, and with default replication.
pub(crate) fn layout(brokers: &'static [i32], voters: &'static [i32], properties: &str) -> Deployment {
    Deployment { brokers, voters, properties: format!("{EARLY_FAILOVER}{properties}"), ..Deployment::default() }
}

/// Starts a cluster, and waits for its brokers.
pub(crate) async fn started(deployment: Deployment) -> Cluster {
    let cluster = Cluster::start(deployment);
    until("all brokers are active", async || nodes::known_brokers(1).await.len() == cluster.hosts.len()).await;
    cluster
}

/// Runs a scenario on three nodes that are brokers and voters.
pub(crate) fn with_cluster<T>(properties: &str, scenario: impl AsyncFnOnce(&Cluster, &Admin) -> T) -> T {
    with_seeded_cluster(1, properties, scenario)
}

pub(crate) fn with_seeded_cluster<T>(seed: u64, properties: &str, run: impl AsyncFnOnce(&Cluster, &Admin) -> T) -> T {
    with_seed(seed, async move {
        let (cluster, admin) = (Voters::Combined.start(properties), admin().await);
        wait_for(async || quorum_leader(&admin).await.is_some()).await;
        run(&cluster, &admin).await
    })
}

/// Ends all faults, and waits until all replicas are in sync and agree.
pub(crate) async fn heal(cluster: &Cluster) {
    cluster.recover();
    within("all replicas are in sync", cluster.await_replicas()).await;
}

/// Shuts a broker down gracefully, and replaces one of its directories with a copy.
pub(crate) async fn stop_and_restore(cluster: &Cluster, node: usize, dir: &str, copy: &files::Files) {
    cluster.stop(node).await;
    cluster.hosts[node].enter(|| restore(dir, copy));
}

pub(crate) fn index(node_id: i32) -> usize {
    usize::try_from(node_id - 1).expect("a node of this cluster")
}

pub(crate) fn host_of(node_id: i32) -> Host {
    host(&format!("node-{node_id}"))
}

/// A link with this latency.
pub(crate) fn late(latency: Duration) -> Link {
    let latency_ns = latency.as_nanos() as u64;
    Link { min_latency_ns: latency_ns, max_latency_ns: latency_ns, cut: false }
}

pub(crate) async fn sleep_ms(ms: u64) {
    time::sleep(Duration::from_millis(ms)).await;
}

/// Sleeps for a fixed time and a random part of another.
pub(crate) async fn pause(least_ms: u64, further_ms: u64) {
    sleep_ms(least_ms + random::below(further_ms)).await;
}

/// Waits for a condition, for at most [`HEALING`].
pub(crate) async fn until(what: &str, holds: impl AsyncFnMut() -> bool) {
    POLLING.until(what, holds).await;
}

/// Checks a condition every 5 ms, for at most two minutes. Returns the milliseconds until it held.
pub(crate) async fn wait_for(holds: impl AsyncFnMut() -> bool) -> i64 {
    let began_ms = time::monotonic_ms();
    Polling::millis(5, 120_000).until("the condition", holds).await;
    time::monotonic_ms() - began_ms
}

/// Waits for some work, for at most [`HEALING`].
pub(crate) async fn within<T>(what: &str, work: impl Future<Output = T>) -> T {
    time::timeout(HEALING, work).await.unwrap_or_else(|_| panic!("not within {HEALING:?}: {what}"))
}

pub(crate) async fn active_brokers(admin: &Admin) -> usize {
    admin.describe_cluster().await.map_or(0, |found| found.brokers.iter().filter(|broker| !broker.is_fenced).count())
}

pub(crate) async fn all_active(admin: &Admin) {
    until("all brokers are active", async || active_brokers(admin).await == NODES).await;
}

/// The ID of the active controller.
pub(crate) async fn quorum_leader(admin: &Admin) -> Option<i32> {
    admin.describe_quorum().await.ok().map(|quorum| quorum.leader_id).filter(|id| *id > 0)
}

/// The epoch and high watermark of the metadata log. An idle quorum writes nothing, so any reaction changes them.
pub(crate) async fn metadata_end(admin: &Admin) -> (i32, i64) {
    let quorum = admin.describe_quorum().await.expect("a controller is active");
    (quorum.leader_epoch, quorum.high_watermark)
}

/// Creates [`TOPIC`].
pub(crate) async fn create(admin: &Admin, replicas: &[i32], min_isr: &str) {
    create_topic(admin, new_topic(TOPIC, &[replicas], &[("min.insync.replicas", min_isr)])).await;
}

/// Creates [`TOPIC`] with the replicas of each partition, as soon as all brokers are active.
pub(crate) async fn create_on(admin: &Admin, replicas: &[&[i32]]) {
    all_active(admin).await;
    create_topic(admin, new_topic(TOPIC, replicas, &[("min.insync.replicas", "1")])).await;
}

/// Creates [`NUMBERS`] if it is missing, and waits until all topics have three replicas in sync.
pub(crate) async fn create_numbers(admin: &Admin, configs: &[(&str, &str)]) {
    let topic = [NewTopic { partitions: Some(PARTITIONS), ..new_topic(NUMBERS, &[], configs) }];
    until("all replicas are in sync", async || {
        let _ = admin.create_topics(&topic, false).await;
        let topics = admin.list_topics().await.unwrap_or_default();
        let exists = topics.iter().any(|topic| &*topic.name == NUMBERS && !topic.partitions.is_empty());
        exists && topics.iter().flat_map(|topic| &topic.partitions).all(|p| p.isr.len() == NODES)
    })
    .await;
}

/// Creates a topic with one partition, and writes `count` records to it.
pub(crate) async fn create_filled(name: &str, replicas: &[i32], configs: &[(&str, &str)], count: usize) {
    let (admin, topic) = (admin().await, [new_topic(name, &[replicas], configs)]);
    until("the topic exists", async || {
        let _ = admin.create_topics(&topic, false).await;
        leadership(&admin, name).await.is_some()
    })
    .await;
    fill(name, count).await;
}

/// Writes records with the same key, 200 ms apart.
pub(crate) async fn fill(topic: &str, count: usize) {
    let producer = producer(&[("acks", "all")]).await;
    for _ in 0..count {
        send(&producer, ProducerRecord::new(topic, b"value").with_key(b"key")).await.expect("acknowledged");
        sleep_ms(200).await;
    }
}

/// Writes batches of about 1,000 bytes to a partition of [`TOPIC`].
pub(crate) async fn write_batches(partition: i32, count: usize) {
    let producer = producer(&[("enable.idempotence", "false")]).await;
    for _ in 0..count {
        send(&producer, ProducerRecord::new(TOPIC, &[0_u8; 930]).with_partition(partition)).await.expect("written");
    }
}

/// Deletes the records of each partition below its offset.
pub(crate) async fn delete_records<const N: usize>(admin: &Admin, before: [(TopicPartition, i64); N]) {
    let deleted = admin.delete_records(&before.into()).await.expect("a response");
    assert!(deleted.values().all(Result::is_ok), "{deleted:?}");
}

pub(crate) async fn id_of(admin: &Admin, topic: &str) -> Uuid {
    admin.describe_topics(&[topic.to_owned()]).await.expect("a broker answers")[0].id
}

/// The partitions of a topic; none if no broker answers.
pub(crate) async fn partitions_of(admin: &Admin, topic: &str) -> Vec<PartitionView> {
    let described = admin.describe_topics(&[topic.to_owned()]).await.unwrap_or_default();
    described.first().map(|topic| topic.partitions.clone()).unwrap_or_default()
}

/// The leader of a topic's first partition, and the size of its ISR.
pub(crate) async fn leadership(admin: &Admin, topic: &str) -> Option<(i32, usize)> {
    partitions_of(admin, topic).await.first().map(|partition| (partition.leader, partition.isr.len()))
}

/// The [`leadership`] of [`TOPIC`].
pub(crate) async fn partition(admin: &Admin) -> Option<(i32, usize)> {
    leadership(admin, TOPIC).await
}

/// Asks for an election in a topic's first partition, and returns its [`leadership`] afterward.
pub(crate) async fn elect(admin: &Admin, topic: &str, how: ElectionType) -> Option<(i32, usize)> {
    let _ = admin.elect_leaders(how, &[TopicPartition::new(topic, 0)]).await;
    leadership(admin, topic).await
}

/// Whether a record for [`TOPIC`] is acknowledged within five seconds.
pub(crate) async fn is_written(value: &[u8]) -> bool {
    let producer = producer(&[("acks", "all"), ("delivery.timeout.ms", "5000")]).await;
    producer.send(ProducerRecord::new(TOPIC, value).with_key(b"key")).await.expect("queued").wait().await.is_ok()
}

/// A new producer with an open transaction.
pub(crate) async fn transaction(transactional_id: &str) -> Producer {
    let producer = producer(&[("transactional.id", transactional_id)]).await;
    producer.init_transactions().await.and_then(|()| producer.begin_transaction()).expect("a transaction begins");
    producer
}

/// A consumer whose session in a classic group lasts for 6 s.
pub(crate) async fn consumer(own: &[(&str, &str)]) -> Consumer {
    let session = [("session.timeout.ms", "6000"), ("heartbeat.interval.ms", "2000")];
    let defaults = if own.contains(&("group.protocol", "consumer")) { &[][..] } else { &session[..] };
    ottla_simulator::script::consumer(&[defaults, own].concat()).await
}

/// A member of a share group that reads from the beginning, with default timeouts.
pub(crate) async fn share_consumer(admin: &Admin, group: &str, topic: &str, own: &[(&str, &str)]) -> ShareConsumer {
    alter(admin, ConfigResource::Group(group.to_owned()), &[("share.auto.offset.reset", "earliest")]).await.unwrap();
    let (mut config, common) = (ConsumerConfig::default(), [("bootstrap.servers", BOOTSTRAP), ("group.id", group)]);
    common.iter().chain(own).for_each(|(name, value)| config.set(name, value).expect("a property"));
    ShareConsumer::connect(config, [topic]).await.expect("connected")
}

/// Whether a share group has finished all records in the first partition of [`NUMBERS`].
pub(crate) async fn is_finished(admin: &Admin, group: &str) -> bool {
    let offsets = admin.share_group_offsets(group).await.unwrap_or_default();
    offsets.get(&TopicPartition::new(NUMBERS, 0)).is_some_and(|offset| offset.lag == Some(0))
}

/// The committed records of a topic, up to its current end.
pub(crate) async fn read_all(topic: &str) -> Vec<ConsumerRecord> {
    let read =
        async || read_topic(admin().await, consumer(&[("isolation.level", "read_committed")]).await, topic).await;
    let records = POLLING.find("the topic is read", async || Box::pin(read()).await.ok()).await;
    let mut last = BTreeMap::new();
    assert!(records.iter().all(|r| last.insert(r.partition, r.offset) < Some(r.offset)), "the offsets must ascend");
    records
}

/// As [`read_all`], the numbers in the values, by partition and offset.
pub(crate) async fn read_numbers(topic: &str) -> BTreeMap<(i32, i64), u64> {
    let number = |value: &[u8]| String::from_utf8_lossy(value).parse::<u64>().expect("a number");
    let records = read_all(topic).await;
    records.iter().map(|r| ((r.partition, r.offset), number(r.value.as_deref().expect("a value")))).collect()
}
