//! A tiered replica leads without the segment metadata only if it has all copied offsets.

use ottla_protocol::messages::update_features_request::{FeatureUpdateKey, UpdateFeaturesRequest};

use super::tiered_losses::{PROPERTIES, Tiered, consume, eventually, produce, with_tiered};
use super::*;

const REPLICA: &str = "/data/numbers-0";

impl Tiered {
    /// Starts node 1 and stops the others, so that the segment metadata has no leader.
    async fn start_without_segment_metadata(&mut self) {
        eventually("node 1 has left the ISR", async || {
            let partitions = partitions_of(&self.admin, REMOTE_LOG_METADATA).await;
            !partitions.is_empty() && partitions.iter().all(|p| p.isr.len() == 2 && !p.isr.contains(&1))
        })
        .await;
        self.cluster.stop(2).await;
        self.cluster.stop(1).await;
        self.cluster.run(0);
        self.admin = admin().await;
    }

    /// Checks that the elected node 1 serves nothing until the segment metadata returns, also after restarts.
    async fn waits_for_segment_metadata(&self, end: i64, returning_node: usize) {
        for is_graceful in [true, false, true] {
            self.reports(&["remote-election"], "no response").await;
            assert_eq!(self.fetch().await, ErrorCode::NotLeaderOrFollower);
            if !is_graceful {
                self.cluster.cut_power(0);
            }
            self.cluster.restart(0).await;
        }
        self.cluster.run(returning_node);
        produce(end..end + 1).await;
        consume(0..end + 1).await;
    }
}

#[test]
fn an_outdated_replica_does_not_lead_without_segment_metadata() {
    simulate(1, run_outdated_replica);
}

pub(crate) async fn run_outdated_replica() {
    let mut tiered = Tiered::start(&[2, 1]).await;
    tiered.cluster.stop(0).await;
    tiered.fill(50..100).await;
    tiered.configure(&[("unclean.leader.election.enable", "true")]).await;
    tiered.start_without_segment_metadata().await;
    tiered.waits_for_segment_metadata(100, 2).await;
}

#[test]
fn the_last_leader_does_not_lead_without_segment_metadata_if_it_has_lost_records() {
    with_tiered(&[1], async |mut tiered| {
        let files = tiered.cluster.hosts[0].enter(|| copy_of(REPLICA));
        tiered.fill(50..100).await;
        stop_and_restore(&tiered.cluster, 0, REPLICA, &files).await;
        host_of(1).enter(|| fs::remove_file(format!("{DATA}/recovery-point-offset-checkpoint"))).expect("removed");
        tiered.start_without_segment_metadata().await;
        tiered.waits_for_segment_metadata(100, 2).await;
    });
}

/// Only after a graceful shutdown does a checkpoint show that the log was longer.
#[test]
fn the_only_replica_continues_after_its_remote_segments_if_its_directory_is_an_older_copy() {
    for is_graceful in [false, true] {
        with_tiered(&[1], async |mut tiered| {
            let files = tiered.cluster.hosts[0].enter(|| copy_of(REPLICA));
            tiered.fill(50..100).await;
            if !is_graceful {
                tiered.cluster.kill(0);
                for checkpoint in ["recovery-point-offset-checkpoint", "replication-offset-checkpoint"] {
                    let _ = tiered.cluster.hosts[0].enter(|| fs::remove_file(format!("{DATA}/{checkpoint}")));
                }
            }
            stop_and_restore(&tiered.cluster, 0, REPLICA, &files).await;
            tiered.cluster.run(0);
            tiered.admin = admin().await;
            tiered.fill(100..150).await;
            consume(0..150).await;
        });
    }
}

#[test]
fn the_only_replica_does_not_reuse_lost_offsets_that_were_not_copied() {
    with_tiered(&[1], async |mut tiered| {
        let files = tiered.cluster.hosts[0].enter(|| copy_of(REPLICA));
        tiered.fill(50..100).await;
        produce(100..101).await;
        stop_and_restore(&tiered.cluster, 0, REPLICA, &files).await;
        tiered.cluster.run(0);
        tiered.admin = admin().await;
        eventually("a leader", async || tiered.fetch_at(100).await.0 == ErrorCode::CorruptMessage).await;
        tiered.cluster.restart(0).await;
        tiered.fill(101..150).await;
        assert_eq!(tiered.fetch_at(99).await.0, ErrorCode::None);
        assert_eq!(tiered.fetch_at(100).await.0, ErrorCode::CorruptMessage);
        assert_eq!(tiered.fetch_at(101).await.0, ErrorCode::None);
    });
}

#[test]
fn the_last_leader_returns_after_a_power_failure_without_segment_metadata() {
    with_tiered(&[1], async |mut tiered| {
        (0..=CONTROLLER).for_each(|node| tiered.cluster.cut_power(node));
        tiered.cluster.recover();
        consume(0..50).await;
        eventually("the leader has taken over", async || tiered.offset(OffsetSpec::LatestTiered).await == Some(49))
            .await;
        // Its leader epoch has no records.
        tiered.cluster.cut_power(0);
        tiered.start_without_segment_metadata().await;
        produce(50..51).await;
        tiered.reports(&["remote-metadata"], "no response").await;
    });
}

#[test]
fn a_snapshot_of_an_older_epoch_does_not_lead_without_segment_metadata_or_elr() {
    for is_graceful in [false, true] {
        with_tiered(&[1], async |mut tiered| {
            let feature = "eligible.leader.replicas.version";
            let downgrade = FeatureUpdateKey { feature, max_version_level: 0, upgrade_type: 2, ..Default::default() };
            let request = UpdateFeaturesRequest { feature_updates: vec![downgrade], ..Default::default() };
            let response = nodes::connect(1).await.expect("connected").send(&request).await.expect("a response");
            assert_eq!(response.decode().expect("valid").error_code, 0);
            if !is_graceful {
                tiered.cluster.cut_power(0);
            }
            tiered.cluster.stop(0).await;
            let files = tiered.cluster.hosts[0].enter(|| copy_of(DATA));
            tiered.cluster.run(0);
            tiered.fill(50..100).await;
            stop_and_restore(&tiered.cluster, 0, DATA, &files).await;
            tiered.start_without_segment_metadata().await;
            // Without ELR, only the last in-sync replica of the segment metadata can lead it.
            tiered.waits_for_segment_metadata(100, 1).await;
        });
    }
}

#[test]
fn the_loss_of_unsynced_records_needs_no_segment_metadata() {
    with_tiered(&[1], async |mut tiered| {
        tiered.cluster.cut_power(0);
        let (path, text) = (format!("{DATA}/replication-offset-checkpoint"), format!("0\n1\n{NUMBERS} 0 51\n"));
        tiered.cluster.hosts[0].enter(|| fs::write_atomically(path, text)).expect("written");
        tiered.start_without_segment_metadata().await;
        within("node 1 leads", produce(50..51)).await;
    });
}

#[test]
fn the_last_leader_returns_without_segment_metadata_after_interrupted_elections() {
    with_tiered(&[1], async |mut tiered| {
        tiered.cluster.cut_power(0);
        tiered.start_without_segment_metadata().await;
        for interruption in ["restart", "power failure", "fencing"] {
            let is_elected = async || leadership(&tiered.admin, NUMBERS).await.is_some_and(|(leader, _)| leader == 1);
            eventually("node 1 is elected", is_elected).await;
            time::sleep(Duration::from_secs(1)).await;
            assert_eq!(tiered.fetch().await, ErrorCode::NotLeaderOrFollower, "before the {interruption}");
            if interruption == "fencing" {
                tiered.cluster.disconnect(0);
                time::sleep(Duration::from_secs(10)).await;
                tiered.cluster.heal();
                time::sleep(Duration::from_secs(10)).await;
            } else {
                if interruption == "power failure" {
                    tiered.cluster.cut_power(0);
                }
                tiered.cluster.restart(0).await;
            }
        }
        within("node 1 leads", produce(50..51)).await;
    });
}

/// Earlier releases do not checkpoint a leader epoch without records.
#[test]
fn the_last_leader_of_an_idle_partition_returns_without_segment_metadata_after_an_upgrade() {
    with_tiered(&[1], async |mut tiered| {
        let (host, path) = (host_of(1), format!("{REPLICA}/leader-epoch-checkpoint"));
        tiered.cluster.stop(0).await;
        let read = || host.enter(|| fs::read(&path)).expect("read");
        let epochs = read();
        tiered.cluster.run(0);
        eventually("node 1 has led again", async || read() != epochs).await;
        consume(0..50).await;
        tiered.cluster.stop(0).await;
        host.enter(|| fs::write_atomically(&path, &epochs)).expect("written");
        tiered.start_without_segment_metadata().await;
        within("node 1 leads", produce(50..51)).await;
    });
}

#[test]
fn the_last_leader_returns_without_segment_metadata_after_an_election_that_it_has_not_seen() {
    with_tiered(&[1], async |mut tiered| {
        tiered.cluster.stop(0).await;
        until("the partition is offline", async || nodes::knows(2, |known| known.leader < 0).await).await;
        tiered.cluster.set_controller_links(0, Link::default(), late(Duration::from_millis(200)));
        tiered.cluster.run(0);
        wait_for(async || nodes::knows(2, |known| known.leader == 1).await).await;
        tiered.cluster.kill(0);
        tiered.cluster.heal();
        tiered.start_without_segment_metadata().await;
        within("node 1 leads", produce(50..51)).await;
    });
}

#[test]
fn the_last_leader_does_not_lead_without_segment_metadata_if_its_log_is_new() {
    with_tiered(&[1], async |mut tiered| {
        tiered.cluster.stop(0).await;
        host_of(1).enter(|| {
            fs::remove_dir_all(REPLICA).expect("removed");
            for checkpoint in ["recovery-point", "replication", "log-start"] {
                fs::remove_file(format!("{DATA}/{checkpoint}-offset-checkpoint")).expect("removed");
            }
        });
        tiered.start_without_segment_metadata().await;
        tiered.reports(&["remote-election"], "no response").await;
        tiered.cluster.run(2);
        produce(50..51).await;
    });
}

#[test]
fn remote_storage_can_be_disabled_during_a_deferred_election() {
    with_tiered(&[1], async |tiered| {
        tiered.cluster.replace_disks(0);
        tiered.store.faults.lock().failing_indexes = true;
        tiered.cluster.run(0);
        tiered.reports(&["remote-election"], "as the test wants").await;
        tiered.configure(&[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")]).await;
        eventually("the store is empty", async || tiered.store.len() == 0).await;
    });
}

#[test]
fn an_empty_partition_accepts_writes_after_a_restart_without_segment_metadata() {
    simulate(1, || async {
        let mut tiered = Tiered::without_topic(PROPERTIES).await;
        tiered.create(&[1]).await;
        eventually("node 1 leads", async || tiered.offset(OffsetSpec::Latest).await == Some(0)).await;
        tiered.cluster.stop(0).await;
        tiered.start_without_segment_metadata().await;
        produce(0..1).await;
        tiered.reports(&["remote-metadata"], "no response").await;
    });
}
