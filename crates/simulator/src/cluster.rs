//! Formats and runs the brokers and controllers.

use std::sync::Arc;

use anyhow::ensure;
use ottla_controller::format::{InitialController, QuorumKind};
use ottla_controller::raft::Endpoint;
use ottla_env::fs;
use ottla_protocol::Uuid;

use crate::intercepted_store::InterceptedStore;
use crate::plan::Feature;
use crate::process::{self, Store};
use crate::servers::{Role, Server};
use crate::world::World;

pub(crate) fn start(world: &'static World) {
    let deployment = &world.plan.deployment;
    let controllers = deployment.voters.iter().filter(|id| !deployment.is_broker(**id));
    deployment.brokers.iter().chain(controllers).for_each(|id| add_node(world, *id));
}

pub(crate) fn add_node(world: &'static World, id: i32) {
    let deployment = &world.plan.deployment;
    let store = world.plan.has(Feature::Tiered).then(|| Arc::new(InterceptedStore(Arc::clone(&world.store))) as Store);
    let run = move || Box::pin(process::run(deployment.config(id), store.clone())) as _;
    let server = Server::start(world, Role::Node, id, run);
    if !deployment.can_preallocate {
        server.host.ignore_preallocation();
    }
    server.host.set_disk_delay(deployment.disk_delay);
    server.host.enter(|| format_node(world, id, deployment.voters.contains(&id)));
}

/// Gives a stopped node empty, formatted disks.
pub(crate) fn replace_disks(world: &World, server: &Server) {
    server.host.enter(|| {
        for dir in fs::read_dir("/").expect("listed") {
            fs::remove_dir_all(&dir.name).expect("removed");
        }
        format_node(world, server.id, false);
        fs::sync_file_system("/").expect("synced");
    });
}

pub(crate) fn brokers(world: &World) -> Vec<i32> {
    world.servers(Role::Node).iter().map(|server| server.id).filter(|id| world.plan.deployment.is_broker(*id)).collect()
}

/// Succeeds if all brokers are active, all voters have caught up, and all replicas are in sync.
pub(crate) async fn check_replicated(world: &World) -> anyhow::Result<()> {
    let admin = world.admin().await;
    let active = admin.describe_cluster().await?.brokers.iter().filter(|broker| !broker.is_fenced).count();
    ensure!(active == brokers(world).len(), "{active} brokers are active");
    let quorum = admin.describe_quorum().await?;
    let current = quorum.voters.iter().filter(|voter| voter.log_end_offset >= quorum.high_watermark);
    ensure!(current.count() == world.plan.deployment.voters.len(), "{quorum:?}");
    for topic in admin.list_topics().await? {
        for partition in &topic.partitions {
            ensure!(partition.isr.len() == partition.replicas.len(), "{}: {partition:?}", topic.name);
        }
    }
    Ok(())
}

/// The controller listener of a node.
pub fn endpoint(id: i32) -> Endpoint {
    Endpoint { listener: "CONTROLLER".to_owned(), host: format!("node-{id}"), port: 9093 }
}

fn format_node(world: &World, id: i32, is_initial_voter: bool) {
    let deployment = &world.plan.deployment;
    let initial = |&id: &i32| InitialController { id, directory_id: Uuid([id as u8; 16]), endpoint: endpoint(id) };
    let quorum = match (deployment.is_dynamic, is_initial_voter) {
        (false, _) => QuorumKind::Static,
        (true, false) => QuorumKind::NoInitialControllers,
        (true, true) => QuorumKind::InitialControllers(deployment.voters.iter().map(initial).collect()),
    };
    process::format_with(&deployment.config(id), deployment.metadata_dir, quorum);
}
