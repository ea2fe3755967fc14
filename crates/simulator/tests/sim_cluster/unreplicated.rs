//! A partition is created while only one of its brokers is active, and that broker loses its disk. The partition waits
//! for the disk only if it may have committed records.

use super::*;

/// Starts a cluster in which broker 2 is the only in-sync replica of [`TOPIC`], and broker 3 is down.
async fn with_one_replica(voters: Voters, properties: &str) -> (Cluster, Admin) {
    let (cluster, admin) = (voters.start(properties), admin().await);
    all_active(&admin).await;
    cluster.kill(index(3));
    until("broker 3 is fenced", async || active_brokers(&admin).await == 2).await;
    create_filled(TOPIC, &[2, 3], &[], 0).await;
    (cluster, admin)
}

/// Gives broker 2 empty disks, and starts all nodes.
async fn replace_disks(cluster: &Cluster, admin: &Admin) {
    cluster.replace_disks(index(2));
    until("broker 2 has stopped", async || nodes::connect(2).await.is_none()).await;
    cluster.recover();
    until("broker 2 has started", async || nodes::known_brokers(2).await.len() == NODES).await;
    all_active(admin).await;
}

async fn accepts_writes(admin: &Admin) {
    until("both replicas are in sync", async || partition(admin).await == Some((2, 2))).await;
    fill(TOPIC, 1).await;
}

/// Checks that the partition gets no leader in the time that an election takes at most.
async fn stays_offline(admin: &Admin) {
    until("the partition is offline", async || partition(admin).await == Some((-1, 0))).await;
    let is_elected = async || partition(admin).await.is_some_and(|(leader, _)| leader >= 0);
    assert!(time::timeout(HEALING / 2, until("a leader", is_elected)).await.is_err());
}

#[test]
fn an_empty_partition_does_not_wait_for_a_lost_disk() {
    simulate(1, || async {
        // The assignment of a directory and each election change the partition.
        let (cluster, admin) = with_one_replica(Voters::Apart, "log.dirs=/data,/more\n").await;
        cluster.restart(index(2)).await;
        until("broker 2 leads again", async || partition(&admin).await == Some((2, 1))).await;
        replace_disks(&cluster, &admin).await;
        accepts_writes(&admin).await;
    });
}

#[test]
fn a_new_controller_knows_that_a_partition_is_empty() {
    for voters in [Voters::Combined, Voters::Apart] {
        simulate(1, || async {
            let (cluster, admin) = with_one_replica(voters, "").await;
            if voters == Voters::Apart {
                cluster.stop(index(2)).await;
                cluster.restart(CONTROLLER).await;
            } else {
                cluster.kill(index(1));
            }
            replace_disks(&cluster, &admin).await;
            accepts_writes(&admin).await;
        });
    }
}

#[test]
fn a_partition_waits_for_records_that_one_replica_has_committed() {
    for (last_minimum, has_new_controller) in [("1", false), ("2", false), ("2", true)] {
        simulate(1, || async {
            let (cluster, admin) = with_one_replica(Voters::Apart, "").await;
            alter_topic(&admin, TOPIC, &[("min.insync.replicas", "1")]).await.expect("set");
            fill(TOPIC, 1).await;
            alter_topic(&admin, TOPIC, &[("min.insync.replicas", last_minimum)]).await.expect("set");
            if has_new_controller {
                cluster.restart(CONTROLLER).await;
            }
            replace_disks(&cluster, &admin).await;
            stays_offline(&admin).await;
        });
    }
}

#[test]
fn a_partition_waits_once_it_has_had_two_replicas_in_sync() {
    simulate(1, || async {
        let (cluster, admin) = with_one_replica(Voters::Apart, "").await;
        cluster.recover();
        accepts_writes(&admin).await;
        cluster.cut_power(index(3));
        until("broker 3 is fenced", async || partition(&admin).await == Some((2, 1))).await;
        replace_disks(&cluster, &admin).await;
        stays_offline(&admin).await;
    });
}
