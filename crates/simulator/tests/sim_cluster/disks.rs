//! Disks are replaced by empty ones, restored from an old copy, or fail while their broker starts. A record that any
//! leader acknowledged stays: the partition waits for a replica that has it.
//!
//! ```text
//!   all in sync ─> one disk is lost, and the others are away or killed ─> the empty or old log is there first ─> all return ─> check
//! ```
//! One disk is lost at a time.

use super::*;

const MORE: &str = "/more";
/// Two log directories, each with a partition of `numbers`.
const PROPERTIES: &str = "replica.lag.time.max.ms=1500\nlog.dirs=/data,/more\n";

/// Every operation fails.
const FAILED: DiskFaults = DiskFaults {
    read_errors: 1_000_000,
    short_reads: 0,
    bit_rot: 0,
    write_errors: 1_000_000,
    short_writes: 0,
    sync_errors: 1_000_000,
    name_errors: 1_000_000,
};

/// The nodes of a story: the disk of `x` is lost.
#[derive(Debug, Clone, Copy)]
struct Roles {
    x: usize,
    y: usize,
    z: usize,
}

impl Roles {
    fn any() -> Self {
        let (x, step) = (random::below(NODES as u64) as usize, 1 + random::below(2) as usize);
        Self { x, y: (x + step) % NODES, z: (x + 2 * step) % NODES }
    }
}

#[test]
fn no_committed_record_is_lost_with_a_disk() {
    simulate(1, run);
}

#[test]
fn no_acknowledged_topic_is_lost_with_the_disk_of_a_voter() {
    simulate(1, run_voters);
}

/// Loading the logs removes the clean shutdown file, whose broker epoch is the only evidence of an older copy.
#[test]
fn an_older_copy_does_not_lead_after_a_kill_before_its_registration() {
    simulate(1, || async {
        // The metadata log is not in the log directory, so it is not restored.
        let (cluster, node, host) = (Voters::Apart.start("log.dirs=/more\n"), index(2), host_of(2));
        create_on(&admin().await, &[&[2, 3]]).await;
        fill(TOPIC, 1).await;
        // Broker 2 becomes the last known leader. Broker 1 has no replica, and runs throughout.
        cluster.stop(index(3)).await;
        cluster.stop(node).await;
        let copy = host.enter(|| copy_of(MORE));
        cluster.run(node);
        fill(TOPIC, 1).await;
        stop_and_restore(&cluster, node, MORE, &copy).await;

        let before = metadata_end(&admin().await).await;
        cluster.set_controller_links(node, late(Duration::from_millis(200)), Link::default());
        cluster.run(node);
        wait_for(async || !host.enter(|| fs::exists(format!("{MORE}/.kafka_cleanshutdown")))).await;
        // A cut link would deliver a request in flight after the kill. The broker finishes loading in this pause.
        host_of(4).set_refused(&host, 9093, true);
        sleep_ms(1_000).await;
        cluster.kill(node);
        host_of(4).set_refused(&host, 9093, false);
        assert_eq!(metadata_end(&admin().await).await, before, "the broker has not registered");

        cluster.run(node);
        until("the broker is active", async || nodes::known_brokers(1).await.contains(&2)).await;
        assert_eq!(partition(&admin().await).await, Some((-1, 0)), "the copy lacks an acknowledged record");
    });
}

/// Both partitions have the same ISR and ELR, although only one has committed records. Apache Kafka 4.4 elects broker 2
/// for both, and broker 3 truncates all five records.
#[test]
fn an_older_copy_leads_a_new_partition_but_not_an_old_one() {
    simulate(1, || async {
        let (cluster, restored, other) = (Voters::Apart.start("log.dirs=/more\n"), index(2), index(3));
        let admin = &admin().await;
        all_active(admin).await;
        create_filled("old", &[2, 3], &[], 0).await;
        cluster.stop(restored).await;
        let copy = host_of(2).enter(|| copy_of(MORE));
        heal(&cluster).await;
        fill("old", 5).await;
        host_of(3).enter(|| fs::sync_file_system(MORE)).expect("synced");
        cluster.cut_power(other);
        until("broker 3 is fenced", async || leadership(admin, "old").await == Some((2, 1))).await;
        create_filled("new", &[2, 3], &[], 0).await;
        stop_and_restore(&cluster, restored, MORE, &copy).await;
        cluster.recover();
        all_active(admin).await;
        until("the new partition is replicated", async || leadership(admin, "new").await == Some((2, 2))).await;
        assert_eq!(leadership(admin, "old").await, Some((-1, 0)));

        // An unclean election chooses the first running replica.
        reassign(admin, "old", 0, &[3, 2]).await.expect("an offline partition can be reordered");
        until("broker 3 leads", async || matches!(elect(admin, "old", ElectionType::Unclean).await, Some((3, _))))
            .await;
        heal(&cluster).await;
        assert_eq!(read_all("old").await.len(), 5);
    });
}

pub(crate) async fn run() {
    under_laws(Voters::Apart.with(PROPERTIES), &[], async |cluster| {
        let admin = &admin().await;
        let first = random::below(5);
        for story in [first, (first + 1) % 5] {
            let roles = Roles::any();
            note(&format!("story {story} with {roles:?}"));
            match story {
                0 => last_leader_gets_an_empty_disk(cluster, admin, roles).await,
                1 => one_directory_is_an_old_copy(cluster, roles).await,
                2 => min_insync_replicas_changes(cluster, admin, roles).await,
                3 => replica_leaves_and_returns(cluster, admin, roles).await,
                _ => directory_fails_at_the_start(cluster, roles).await,
            }
            heal(cluster).await;
        }
    })
    .await;
}

/// All metadata must outlive the disk of a voter, while another voter lacks the newest records and the third is down.
pub(crate) async fn run_voters() {
    // The workload looks for topics that it has deleted.
    let deployment = Voters::Combined.with("auto.create.topics.enable=false\n");
    under_laws(deployment, &[Feature::Metadata], async |cluster| {
        let admin = admin().await;
        for _ in 0..3 {
            // `quorum-state` says whether a voter may still lack records.
            let has_all = |host: &Host| quorum_state(host, DATA)["appliedOffset"] == 0;
            until("every voter has all records", async || cluster.hosts.iter().all(has_all)).await;
            let Roles { x, y, z } = Roles::any();
            note(&format!("node {} lags, node {} is down, node {} has an empty disk", y + 1, z + 1, x + 1));
            cluster.isolate(y);
            pause(3000, 3000).await;
            let older = admin.list_topics().await.expect("a broker answers");
            cluster.kill(z);
            cluster.replace_disks(x);
            // A controller that lost its majority resigns in this time.
            sleep_ms(5_000).await;
            cluster.heal();
            cluster.run(x);
            pause(3000, 4000).await;
            cluster.recover();
            until("the new process has replaced the old one", async || nodes::connect(x + 1).await.is_some()).await;
            // A partition that is created meanwhile can have only the empty disk in its ISR, and needs the operator.
            let is_new = |id: Uuid, index: i32| !older.iter().any(|old| old.id == id && old.partition(index).is_some());
            until("all replicas are in sync", async || {
                let topics = admin.list_topics().await.unwrap_or_default();
                for topic in topics.iter().filter(|topic| topic.name.starts_with("topic-")) {
                    for partition in topic.partitions.iter().filter(|p| p.leader < 0 && is_new(topic.id, p.partition)) {
                        let partition = TopicPartition::new(&*topic.name, partition.partition);
                        let _ = admin.elect_leaders(ElectionType::Unclean, &[partition]).await;
                    }
                }
                !topics.is_empty() && topics.iter().flat_map(|topic| &topic.partitions).all(|p| p.isr.len() == NODES)
            })
            .await;
        }
    })
    .await;
}

/// The others have all records, but cannot prove it after their kill. Only the operator can decide then.
async fn last_leader_gets_an_empty_disk(cluster: &Cluster, admin: &Admin, Roles { x, y, z }: Roles) {
    // A leader that sees `y` leave the ISR first commits records that only `z` has. An unclean election may choose `y`.
    cluster.disconnect(x);
    cluster.kill(y);
    cluster.kill(z);
    pause(500, 1000).await;
    cluster.replace_disks(x);
    cluster.heal();
    for node in [y, z] {
        cluster.hosts[node].enter(|| fs::remove_file(format!("{DATA}/.ottla-registration")).expect("removed"));
    }
    let mut order = [x, y, z];
    order.rotate_left(random::below(NODES as u64) as usize);
    for node in order {
        cluster.run(node);
        pause(0, 2000).await;
    }
    pause(3000, 1).await;
    let partitions: Vec<_> = (0..PARTITIONS).map(|partition| TopicPartition::new(NUMBERS, partition)).collect();
    // The metadata may name `x` as leader until the session of its earlier process expires. Only a leader that runs
    // expands the ISR.
    let elected = async || {
        let _ = admin.elect_leaders(ElectionType::Unclean, &partitions).await;
        partitions_are(admin, |partition| partition.isr.len() > 1).await
    };
    until("the operator elects leaders", elected).await;
}

/// A broker stops in order, twice. One directory is then restored from the time of the first stop.
async fn one_directory_is_an_old_copy(cluster: &Cluster, Roles { x, y, z }: Roles) {
    let dir = if random::below(2) == 0 { DATA } else { MORE };
    cluster.stop(x).await;
    let copy = cluster.hosts[x].enter(|| copy_of(dir));
    heal(cluster).await;
    cluster.kill(z);
    pause(1000, 1000).await;
    stop_and_restore(cluster, x, dir, &copy).await;
    cluster.kill(y);
    pause(0, 1000).await;
    cluster.run(x);
    pause(3000, 2000).await;
}

/// The property changes while the partitions have no leader.
async fn min_insync_replicas_changes(cluster: &Cluster, admin: &Admin, Roles { x, y, z }: Roles) {
    cluster.kill(z);
    pause(500, 1000).await;
    cluster.kill(x);
    cluster.kill(y);
    cluster.run(z);
    pause(1000, 1000).await;
    let changed = async || alter_topic(admin, NUMBERS, &[("min.insync.replicas", "2")]).await.is_ok();
    until("the property is changed", changed).await;
}

/// A replica leaves a partition whose ISR is too small, and is added again. The only other live replica ends before it
/// has copied anything.
async fn replica_leaves_and_returns(cluster: &Cluster, admin: &Admin, Roles { x, y, z }: Roles) {
    let [x_id, y_id, z_id] = [x, y, z].map(|node| node as i32 + 1);
    let partition = random::below(PARTITIONS as u64) as i32;
    let move_to = async |replicas: &[i32]| {
        let moved = async || {
            let _ = reassign(admin, NUMBERS, partition, replicas).await;
            partitions_are(admin, |found| found.partition != partition || found.replicas == replicas).await
        };
        until("the reassignment completes", moved).await;
    };
    move_to(&[x_id, y_id]).await;
    cluster.kill(y);
    pause(500, 500).await;
    move_to(&[y_id, z_id]).await;
    // The new replica copies nothing.
    cluster.separate(x, z);
    let begins = async || reassign(admin, NUMBERS, partition, &[y_id, z_id, x_id]).await.is_ok();
    until("the reassignment begins", begins).await;
    pause(500, 500).await;
    cluster.kill(z);
    pause(2000, 1000).await;
}

/// A directory fails after its broker has registered, and before the broker is unfenced.
async fn directory_fails_at_the_start(cluster: &Cluster, Roles { x, y, z }: Roles) {
    cluster.kill(z);
    pause(500, 1000).await;
    cluster.kill(x);
    cluster.kill(y);
    // The controller fences both: the partitions have no leader, and `x` is elected when it is unfenced.
    pause(200, 200).await;
    cluster.run(x);
    time::sleep(Duration::from_micros(random::below(12_000))).await;
    cluster.fail_disk(x, MORE, FAILED);
    pause(3000, 1000).await;
    cluster.run(y);
    cluster.run(z);
    cluster.await_progress(HEALING).await;
    cluster.hosts[x].set_disk_faults(DiskFaults::default());
    cluster.kill(x);
}

/// Whether each partition of `numbers` fits.
async fn partitions_are(admin: &Admin, fits: impl Fn(&PartitionView) -> bool) -> bool {
    let partitions = partitions_of(admin, NUMBERS).await;
    !partitions.is_empty() && partitions.iter().all(fits)
}
