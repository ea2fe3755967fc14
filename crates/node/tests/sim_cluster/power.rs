//! With `log.flush.interval.messages=1`, no acknowledged write is lost when all nodes lose power at once.

use std::time::Duration;

use ottla_client::admin::{ConfigChange, ConfigResource};
use ottla_client::{Admin, ConsumerConfig, OffsetAndMetadata, Producer, ProducerRecord, ShareConsumer, TopicPartition};
use ottla_env::sim::{DiskFaults, Sim, note};
use ottla_env::{random, time};

use crate::cluster::{Cluster, MORE, NODES, Voters, admin, bootstrap};
use crate::load::{self, Load, NUMBERS};
use crate::{all_heal, copier, create_topics, goes_on, maintenance, simulate, stop_and_check, succession, within};

const DEFAULT: &str = "share.coordinator.state.topic.num.partitions=2\n";
const SYNCED: &str = "share.coordinator.state.topic.num.partitions=2\nlog.flush.interval.messages=1\n";
/// Segments roll often. They are not compacted, so that replicas can be compared byte by byte.
const SYNCED_AND_ROLLING: &str =
    "log.flush.interval.messages=1\nlog.roll.ms=500\nlog.cleaner.min.compaction.lag.ms=3600000\n";
/// The metadata log has a directory of its own, so that only the records are on a failing disk.
const SYNCED_BESIDE_METADATA: &str = "log.flush.interval.messages=1\nlog.dirs=/more\nmetadata.log.dir=/data\n";

const GROUP: &str = "consumers";
const SHARE_GROUP: &str = "workers";
/// Power failures in one run with many clients.
const OUTAGES: usize = 4;
/// A write is lost if a restarted cluster does not return it within this time.
const READ_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, Copy)]
enum Write {
    Record,
    Transaction,
    OffsetCommit,
    ShareAcknowledgement,
}

const WRITES: [Write; 4] = [Write::Record, Write::Transaction, Write::OffsetCommit, Write::ShareAcknowledgement];

#[test]
fn nothing_is_lost_under_load() {
    simulate(1, run);
}

#[test]
fn a_write_survives_from_the_moment_of_its_acknowledgment() {
    simulate(3, run_single_writes);
}

#[test]
#[ignore = "deep: more seeds"]
fn nothing_is_lost_in_many_histories() {
    simulate(20, run);
    simulate(50, run_single_writes);
}

/// Shows that the other tests depend on the setting.
#[test]
fn each_kind_of_write_can_be_lost_without_the_setting() {
    for write in WRITES {
        let is_lost = |seed| Sim::new(seed).untraced().run(async { !survives(&mut start(DEFAULT), write).await });
        assert!((1..=20).any(is_lost), "{write:?} always survived");
    }
}

#[test]
fn a_dynamic_change_also_syncs_earlier_records() {
    simulate(3, || async {
        let mut cluster = start(DEFAULT);
        let admin = admin().await;
        succession::create_topic(&admin).await;
        Write::Record.perform(&admin).await;
        let change = ("log.flush.interval.messages".to_owned(), ConfigChange::Set("1".to_owned()));
        admin.alter_configs(&ConfigResource::Broker(None), &[change], false).await.expect("a valid change");
        time::sleep(Duration::from_secs(2)).await;
        outage(&mut cluster).await;
        assert!(within("the record can be read", Write::Record.is_visible(&admin, 1)).await);
    });
}

#[test]
fn a_follower_whose_sync_fails_acknowledges_nothing() {
    simulate(2, || async {
        let cluster = Cluster::start_with(Voters::Apart, SYNCED_BESIDE_METADATA);
        let admin = admin().await;
        succession::create_topic(&admin).await;
        let producer = load::producer(&[("acks", "all")]).await;
        produce(&producer).await;
        let topics = admin.list_topics().await.expect("listed");
        let leader = topics.iter().find(|topic| &*topic.name == NUMBERS).expect("created").partitions[0].leader;
        for (_, follower) in (1..).zip(&cluster.hosts[..NODES]).filter(|(id, _)| *id != leader) {
            follower.set_disk_faults_below(MORE, DiskFaults { sync_errors: 1_000_000, ..DiskFaults::default() });
        }
        let delivery = producer.send(ProducerRecord::new(NUMBERS, b"2").with_partition(0)).await.expect("room");
        let result = time::timeout(Duration::from_secs(5), delivery.wait()).await;
        assert!(!matches!(result, Ok(Ok(_))), "only the leader has synced the record");
        for follower in (1..).take(NODES).filter(|id| *id != leader) {
            let dirs = admin.describe_log_dirs(follower).await;
            // The broker exits soon after its only log directory goes offline.
            let is_online = dirs.iter().flatten().any(|dir| dir.error.is_none());
            assert!(!is_online, "broker {follower} has not tried to sync: {dirs:?}");
        }
    });
}

/// Cuts the power while many clients work, shortly after another fault.
pub(crate) async fn run() {
    let mut cluster = start(SYNCED_AND_ROLLING);
    let admin = admin().await;
    create_topics(&admin).await;
    let load = Load::start();
    for _ in 0..OUTAGES {
        let copied = || load.told.lock().committed.values().map(|offsets| offsets.len()).sum::<usize>();
        let before = copied();
        crate::workload::until("a transaction commits", async || copied() > before).await;
        within("the producer goes on", goes_on(&load)).await;
        fault(&mut cluster, &admin).await;
        pause().await;
        outage(&mut cluster).await;
        if random::below(3) == 0 {
            // This one interrupts recovery, elections or truncation.
            pause().await;
            outage(&mut cluster).await;
        }
    }
    all_heal(&mut cluster, &admin).await;
    stop_and_check(load, &cluster, &admin).await;
}

/// Cuts the power at the moment of each acknowledgment. The logs are new, so their directories must be durable too.
pub(crate) async fn run_single_writes() {
    let mut cluster = start(SYNCED);
    for write in WRITES {
        assert!(survives(&mut cluster, write).await, "{write:?} was acknowledged and lost");
    }
}

fn start(properties: &'static str) -> Cluster {
    let cluster = Cluster::start_with(if random::below(2) == 0 { Voters::Combined } else { Voters::Apart }, properties);
    // A sync must often take longer than replication and the response.
    cluster.hosts.iter().for_each(|host| host.set_disk_delay(Duration::from_millis(1 << random::below(6))));
    cluster
}

/// Waits for up to eight seconds, and usually much less.
async fn pause() {
    time::sleep(Duration::from_millis(random::below(8 << random::below(11)))).await;
}

async fn fault(cluster: &mut Cluster, admin: &Admin) {
    let (kind, node) = (random::below(9), random::below(NODES as u64) as usize);
    note(&format!("fault {kind} of node {}", node + 1));
    match kind {
        0 => cluster.kill(node),
        1 => cluster.stop(node).await,
        2 => cluster.isolate(node),
        3 => cluster.hosts[node].freeze_disk(Duration::from_secs(2)),
        4 => maintenance::reassign_one(admin).await,
        5 => maintenance::elect_preferred_leaders(admin).await,
        6 => {
            // The new processes find records that are only in the page cache.
            (0..NODES).for_each(|node| cluster.kill(node));
            (0..NODES).for_each(|node| cluster.run(node));
        }
        _ => {}
    }
}

/// Cuts the power of all nodes, and starts them in a random order.
async fn outage(cluster: &mut Cluster) {
    (0..NODES).for_each(|node| cluster.cut_power(node));
    cluster.power_cycle_controller();
    cluster.heal();
    let mut down: Vec<usize> = (0..NODES).collect();
    while !down.is_empty() {
        pause().await;
        cluster.run(down.swap_remove(random::below(down.len() as u64) as usize));
    }
}

/// Whether a write survives an immediate outage.
async fn survives(cluster: &mut Cluster, write: Write) -> bool {
    let admin = admin().await;
    within("all replicas are in sync", succession::create_topic(&admin)).await;
    let offset = within("the write is acknowledged", write.perform(&admin)).await;
    outage(cluster).await;
    time::timeout(READ_TIMEOUT, write.is_visible(&admin, offset)).await.unwrap_or(false)
}

impl Write {
    /// Returns the offset of partition 0 up to which the write reaches.
    async fn perform(self, admin: &Admin) -> i64 {
        match self {
            Self::Record => produce(&load::producer(&[("acks", "all")]).await).await,
            Self::Transaction => {
                let producer = load::producer(&[("transactional.id", "power")]).await;
                producer.init_transactions().await.expect("initialized");
                producer.begin_transaction().expect("begun");
                let end = produce(&producer).await;
                copier::commit(&producer).await.expect("committed");
                end
            }
            Self::OffsetCommit => {
                let offsets = [(TopicPartition::new(NUMBERS, 0), OffsetAndMetadata::new(7))].into();
                admin.alter_group_offsets(GROUP, &offsets).await.expect("committed");
                7
            }
            Self::ShareAcknowledgement => {
                let end = produce(&load::producer(&[("acks", "all")]).await).await;
                accept_until(admin, end).await;
                end
            }
        }
    }

    /// May wait forever for a lost write.
    async fn is_visible(self, admin: &Admin, offset: i64) -> bool {
        let partition = TopicPartition::new(NUMBERS, 0);
        if !matches!(self, Self::OffsetCommit)
            && !load::all(NUMBERS, &[(0, offset), (1, 0)].into()).await.contains_key(&(0, offset - 1))
        {
            return false;
        }
        loop {
            let is_found = match self {
                Self::Record | Self::Transaction => true,
                Self::OffsetCommit => {
                    let offsets = admin.group_offsets(GROUP).await.unwrap_or_default();
                    offsets.get(&partition).is_some_and(|found| found.offset == offset)
                }
                Self::ShareAcknowledgement => {
                    // The stored start offset advances only with the next write.
                    let offsets = admin.share_group_offsets(SHARE_GROUP).await.unwrap_or_default();
                    offsets.get(&partition).is_some_and(|found| found.lag == Some(0))
                }
            };
            if is_found {
                return true;
            }
            time::sleep(Duration::from_millis(200)).await;
        }
    }
}

/// Writes a record to partition 0, and returns the next offset.
async fn produce(producer: &Producer) -> i64 {
    let delivery = producer.send(ProducerRecord::new(NUMBERS, b"1").with_partition(0)).await.expect("room");
    delivery.wait().await.expect("written").offset + 1
}

/// Accepts all records below `end` in a share group.
async fn accept_until(admin: &Admin, end: i64) {
    let earliest = ("share.auto.offset.reset".to_owned(), ConfigChange::Set("earliest".to_owned()));
    admin.alter_configs(&ConfigResource::Group(SHARE_GROUP.to_owned()), &[earliest], false).await.expect("changed");
    let mut config = ConsumerConfig::default();
    config.set("bootstrap.servers", &bootstrap()).expect("addresses");
    config.set("group.id", SHARE_GROUP).expect("a name");
    let mut consumer = ShareConsumer::connect(config, [NUMBERS]).await.expect("connected");
    loop {
        let records = consumer.poll(Duration::from_millis(200)).await.expect("the group can be read");
        consumer.commit().await.expect("acknowledged");
        if records.iter().any(|shared| shared.record.offset == end - 1) {
            return;
        }
    }
}
