//! Leadership leaves a full disk quickly, but only for a better one. Deleting data frees space when all disks are full.

use std::time::Duration;

use ottla_client::admin::{ConfigChange, ConfigResource};
use ottla_client::{Admin, ProducerRecord, TopicPartition};
use ottla_env::sim::Host;
use ottla_env::{fs, time};

use crate::calm::metadata_end;
use crate::cluster::{Cluster, DATA, NODES, Voters, admin};
use crate::config::{create, index, partition, quorum_leader};
use crate::workload::until;
use crate::{load, nodes, simulate};

const PROPERTIES: &str = "log.retention.check.interval.ms=1000\nlog.segment.delete.delay.ms=1000\n\
    leader.imbalance.check.interval.seconds=3\n";
const RECORD_BYTES: usize = 20_000;

/// Shrinks a disk so that it has this much free space.
pub(crate) fn leave_space(host: &Host, bytes: u64) {
    // Only a disk with a capacity counts its usage.
    let capacity = 1 << 30;
    host.set_disk_capacity(capacity);
    host.set_disk_capacity(capacity - available(host) + bytes);
}

/// Removes the limit of a disk.
pub(crate) fn enlarge(host: &Host) {
    host.set_disk_capacity(1 << 40);
}

fn available(host: &Host) -> u64 {
    host.enter(|| fs::space(DATA)).expect("the directory is there").available
}

/// Starts a cluster with one partition that has some records. Node 1 leads it.
async fn start() -> (Cluster, Admin) {
    let (cluster, admin) = (Cluster::start_with(Voters::Combined, PROPERTIES), admin().await);
    until("all brokers run", async || nodes::known_brokers(1).await.len() == NODES).await;
    create(&admin, &[1, 2, 3], "2").await;
    for _ in 0..5 {
        assert!(is_written().await);
    }
    (cluster, admin)
}

/// Whether a record is acknowledged within five seconds.
async fn is_written() -> bool {
    let producer = load::producer(&[("acks", "all"), ("delivery.timeout.ms", "5000")]).await;
    let delivery = producer.send(ProducerRecord::new("t", &[7; RECORD_BYTES])).await.expect("room in the buffer");
    delivery.wait().await.is_ok()
}

#[test]
fn a_full_replica_leaves_the_isr_until_it_has_enough_space() {
    simulate(1, || async {
        let (cluster, admin) = start().await;
        for (full, leader) in [(0, 2), (2, 1)] {
            leave_space(&cluster.hosts[full], 0);
            assert!(is_written().await, "the disk of node {} is full", full + 1);
            until("the ISR shrinks", async || partition(&admin).await == Some((leader, 2))).await;
            let before = metadata_end(&admin).await;
            for space in [3 * RECORD_BYTES as u64, 0].repeat(3) {
                leave_space(&cluster.hosts[full], space);
                assert!(is_written().await);
                time::sleep(Duration::from_secs(3)).await;
            }
            assert_eq!(metadata_end(&admin).await, before, "a little space changes nothing");
            enlarge(&cluster.hosts[full]);
            until("the replica returns", async || partition(&admin).await == Some((1, NODES))).await;
        }
    });
}

#[test]
fn with_all_disks_full_leaders_stay_and_the_quorum_survives() {
    simulate(1, || async {
        let (mut cluster, admin) = start().await;
        cluster.hosts.iter().for_each(|host| leave_space(host, 0));
        let before = metadata_end(&admin).await;
        assert!(!is_written().await);
        assert_eq!(metadata_end(&admin).await, before);
        for _ in 0..2 {
            let active = quorum_leader(&admin).await.expect("a leader");
            cluster.kill(index(active));
            until("another voter leads", async || quorum_leader(&admin).await.is_some_and(|id| id != active)).await;
            cluster.run(index(active));
            until("the node returns", async || nodes::known_brokers(index(active) + 1).await.len() == NODES).await;
        }
    });
}

#[test]
fn a_paused_leader_remembers_that_its_followers_are_full() {
    simulate(1, || async {
        let cluster = Cluster::start_with(Voters::Combined, "# default timeouts\n");
        let admin = admin().await;
        until("all brokers run", async || nodes::known_brokers(1).await.len() == NODES).await;
        create(&admin, &[1, 2, 3], "2").await;
        assert!(is_written().await);
        cluster.hosts.iter().for_each(|host| leave_space(host, 0));
        assert!(!is_written().await);
        cluster.hosts[0].pause(Duration::from_secs(5));
        time::sleep(Duration::from_secs(10)).await;
        assert_eq!(partition(&admin).await, Some((1, NODES)));
    });
}

/// Fills all disks, so that the followers cannot append the last record of the leader, and expects `delete` to help.
async fn frees_space(delete: impl AsyncFnOnce(&Admin)) {
    let (cluster, admin) = start().await;
    let has_checkpoint = |host: &Host| host.enter(|| fs::exists("/data/replication-offset-checkpoint"));
    until("the partition is checkpointed", async || cluster.hosts.iter().all(has_checkpoint)).await;
    // The last record gets a segment of its own.
    set(&admin, "segment.ms", "1000").await;
    for (host, space) in cluster.hosts.iter().zip([RECORD_BYTES as u64 + 1_000, 0, 0]) {
        leave_space(host, space);
    }
    assert!(!is_written().await);
    cluster.hosts.iter().for_each(|host| leave_space(host, 0));
    delete(&admin).await;
    let has_space = |host: &Host| available(host) > 3 * RECORD_BYTES as u64;
    until("all disks have space", async || cluster.hosts.iter().all(has_space)).await;
}

async fn set(admin: &Admin, name: &str, value: &str) {
    let change = [(name.to_owned(), ConfigChange::Set(value.to_owned()))];
    admin.alter_configs(&ConfigResource::Topic("t".to_owned()), &change, false).await.expect("a valid change");
}

#[test]
fn deleting_a_topic_frees_full_disks() {
    simulate(1, || {
        frees_space(async |admin| {
            let deleted = admin.delete_topics(&["t".to_owned()]).await.expect("the controller answers");
            assert!(deleted.values().all(Result::is_ok), "{deleted:?}");
        })
    });
}

#[test]
fn deleting_records_frees_full_disks() {
    simulate(1, || {
        frees_space(async |admin| {
            let deleted = admin.delete_records(&[(TopicPartition::new("t", 0), 5)].into()).await.expect("a response");
            assert!(deleted.values().all(Result::is_ok), "{deleted:?}");
        })
    });
}

#[test]
fn a_shorter_retention_frees_full_disks() {
    simulate(1, || frees_space(async |admin| set(admin, "retention.ms", "1000").await));
}
