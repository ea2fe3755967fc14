//! With `log.flush.interval.messages=1`, no acknowledged write is lost when all nodes lose power at once.

use super::*;

const DEFAULT: &str = "share.coordinator.state.topic.num.partitions=2\n";
const SYNCED: &str = "share.coordinator.state.topic.num.partitions=2\nlog.flush.interval.messages=1\n";
/// The metadata log has a directory of its own, so that only the records are on a failing disk.
const SYNCED_BESIDE_METADATA: &str = "log.flush.interval.messages=1\nlog.dirs=/more\nmetadata.log.dir=/data\n";

const GROUP: &str = "consumers";
const SHARE_GROUP: &str = "workers";
/// A write is lost if a restarted cluster does not return it within this time.
const READ_TIMEOUT: Duration = Duration::from_secs(20);
const POLLING: Polling = Polling::millis(500, 60_000);

#[derive(Debug, Clone, Copy)]
enum Write {
    Record,
    Transaction,
    OffsetCommit,
    ShareAcknowledgement,
}

const WRITES: [Write; 4] = [Write::Record, Write::Transaction, Write::OffsetCommit, Write::ShareAcknowledgement];

#[test]
fn a_write_survives_from_the_moment_of_its_acknowledgment() {
    simulate(3, run_single_writes);
}

#[test]
#[ignore = "deep: more seeds"]
fn nothing_is_lost_in_many_histories() {
    simulate(50, run_single_writes);
}

/// Shows that the other tests depend on the setting.
#[test]
fn each_kind_of_write_can_be_lost_without_the_setting() {
    for write in WRITES {
        let is_lost = async || {
            let cluster = start(DEFAULT);
            for topic in [NUMBERS, "__consumer_offsets", "__transaction_state", "__share_group_state"] {
                cluster.exempt(topic);
            }
            !survives(&cluster, write).await
        };
        assert!((1..=20).any(|seed| with_seed(seed, is_lost())), "{write:?} always survived");
    }
}

#[test]
fn a_dynamic_change_also_syncs_earlier_records() {
    simulate(3, || async {
        let (cluster, admin) = (start(DEFAULT), admin().await);
        create_numbers(&admin, &[]).await;
        Write::Record.perform(&admin).await;
        alter(&admin, ConfigResource::Broker(None), &[("log.flush.interval.messages", "1")]).await.unwrap();
        time::sleep(Duration::from_secs(2)).await;
        outage(&cluster).await;
        POLLING.until("the record can be read", async || Write::Record.is_visible(&admin, 1).await).await;
    });
}

#[test]
fn a_follower_whose_sync_fails_acknowledges_nothing() {
    simulate(2, || async {
        let (cluster, admin) = (Voters::Apart.start(SYNCED_BESIDE_METADATA), admin().await);
        create_numbers(&admin, &[]).await;
        let producer = producer(&[("acks", "all")]).await;
        produce(&producer).await;
        let (leader, _) = leadership(&admin, NUMBERS).await.expect("created");
        for follower in (0..NODES).filter(|node| *node != index(leader)) {
            cluster.fail_disk(follower, "/more", DiskFaults { sync_errors: 1_000_000, ..DiskFaults::default() });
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

/// Cuts the power at the moment of each acknowledgment. The logs are new, so their directories must be durable too.
pub(crate) async fn run_single_writes() {
    let cluster = start(SYNCED);
    for write in WRITES {
        assert!(survives(&cluster, write).await, "{write:?} was acknowledged and lost");
    }
}

fn start(properties: &str) -> Cluster {
    let cluster = pick(&[Voters::Combined, Voters::Apart]).start(properties);
    // A sync must often take longer than replication and the response.
    cluster.hosts.iter().for_each(|host| host.set_disk_delay(Duration::from_millis(1 << random::below(6))));
    cluster
}

/// Cuts the power of all nodes, and starts them in a random order.
async fn outage(cluster: &Cluster) {
    (0..NODES).for_each(|node| cluster.cut_power(node));
    if cluster.deployment().voters != ALL {
        cluster.cut_power(CONTROLLER);
        cluster.run(CONTROLLER);
    }
    let mut down: Vec<usize> = (0..NODES).collect();
    while !down.is_empty() {
        // Up to eight seconds, and usually much less.
        pause(0, 8 << random::below(11)).await;
        cluster.run(down.swap_remove(random::below(down.len() as u64) as usize));
    }
}

/// Whether a write survives an immediate outage.
async fn survives(cluster: &Cluster, write: Write) -> bool {
    let admin = admin().await;
    create_numbers(&admin, &[]).await;
    let offset = within("the write is acknowledged", write.perform(&admin)).await;
    outage(cluster).await;
    let visible = POLLING.until("the write is visible", async || write.is_visible(&admin, offset).await);
    time::timeout(READ_TIMEOUT, Box::pin(visible)).await.is_ok()
}

impl Write {
    /// Returns the offset of partition 0 up to which the write reaches.
    async fn perform(self, admin: &Admin) -> i64 {
        match self {
            Self::Record => produce(&producer(&[("acks", "all")]).await).await,
            Self::Transaction => {
                let producer = transaction("power").await;
                let end = produce(&producer).await;
                producer.commit_transaction().await.expect("committed");
                end
            }
            Self::OffsetCommit => {
                commit_offset(admin, GROUP, NUMBERS, 7).await.expect("committed");
                7
            }
            Self::ShareAcknowledgement => {
                let end = produce(&producer(&[("acks", "all")]).await).await;
                accept_until(admin, end).await;
                end
            }
        }
    }

    /// Whether clients see the write now.
    async fn is_visible(self, admin: &Admin, offset: i64) -> bool {
        let has_record = async || read_numbers(NUMBERS).await.contains_key(&(0, offset - 1));
        match self {
            Self::Record | Self::Transaction => has_record().await,
            Self::OffsetCommit => {
                let offsets = admin.group_offsets(GROUP).await.unwrap_or_default();
                offsets.get(&TopicPartition::new(NUMBERS, 0)).is_some_and(|found| found.offset == offset)
            }
            // The stored start offset advances only with the next write.
            Self::ShareAcknowledgement => is_finished(admin, SHARE_GROUP).await && has_record().await,
        }
    }
}

/// Writes a record to partition 0, and returns the next offset.
async fn produce(producer: &Producer) -> i64 {
    send(producer, ProducerRecord::new(NUMBERS, b"1").with_partition(0)).await.expect("written") + 1
}

/// Accepts all records below `end` in a share group.
async fn accept_until(admin: &Admin, end: i64) {
    let mut consumer = share_consumer(admin, SHARE_GROUP, NUMBERS, &[]).await;
    loop {
        let records = consumer.poll(POLL).await.expect("the group can be read");
        consumer.commit().await.expect("acknowledged");
        if records.iter().any(|shared| shared.record.offset == end - 1) {
            return;
        }
    }
}
