//! What an operator must do after a disk was replaced or restored.

use std::collections::BTreeMap;

use ottla_client::TopicPartition;
use ottla_client::admin::ElectionType;
use ottla_env::{fs, time};

use crate::cluster;
use crate::servers::Role;
use crate::world::{World, event, seconds};

const FIRST_SEGMENT: &str = "00000000000000000000.log";

/// Omits the replicas that have moved to another log directory of the current host from a copy of `dir`. A node refuses
/// to start with a replica in two directories, as Apache Kafka does.
pub(super) fn omit_moved_replicas(copy: &mut BTreeMap<String, Vec<u8>>, dir: &str, log_dirs: &[&str]) {
    for other in log_dirs.iter().filter(|other| **other != dir) {
        for replica in fs::read_dir(other).expect("listed").iter().filter(|entry| entry.is_dir) {
            let old = format!("{dir}/{}/", replica.name);
            let topic_id = fs::read(format!("{other}/{}/partition.metadata", replica.name));
            if topic_id.is_ok_and(|id| copy.get(&format!("{old}partition.metadata")) == Some(&id)) {
                event!("the operator deletes {old}, which has moved to {other}");
                copy.retain(|path, _| !path.starts_with(&old));
            }
        }
    }
}

/// Elects leaders for the empty partitions of a broker that has lost data, until all replicas are in sync.
///
/// A partition that was created while only this broker was active has no other eligible leader. Only the controller
/// that has created it can always distinguish it from a partition whose committed records are on the other replicas.
pub(super) async fn elect_leaders_of_empty_partitions(world: &'static World, broker: i32) {
    loop {
        time::sleep(seconds(10)).await;
        if !world.servers(Role::Node).iter().all(|node| world.faults.lock().is_healthy(node)) {
            continue;
        }
        if cluster::check_replicated(world).await.is_ok() {
            return;
        }
        if world.probes.lock().quorum_elections < 2 {
            continue;
        }
        let admin = world.admin().await;
        for topic in admin.list_topics().await.unwrap_or_default() {
            let offline = topic.partitions.iter().filter(|view| view.leader < 0 && view.replicas.contains(&broker));
            for view in offline.filter(|view| view.isr.iter().all(|id| *id == broker)) {
                let partition = TopicPartition::new(&*topic.name, view.partition);
                if !has_records(world, &partition) {
                    event!("the operator elects a leader of {partition}, which is empty");
                    let _ = admin.elect_leaders(ElectionType::Unclean, &[partition]).await;
                }
            }
        }
    }
}

/// Whether a replica of the partition has records, or has had some that were deleted.
fn has_records(world: &World, partition: &TopicPartition) -> bool {
    let is_in = |dir: &&str| {
        let files = fs::read_dir(format!("{dir}/{partition}")).unwrap_or_default();
        files.iter().any(|file| file.name.ends_with(".log") && (file.len > 0 || file.name != FIRST_SEGMENT))
    };
    world.servers(Role::Node).iter().any(|node| node.host.enter(|| world.plan.deployment.log_dirs.iter().any(is_in)))
}
