//! Nodes agree on the leader of each epoch of the quorum, and on the batches of every log, including the internal ones.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::ensure;
use ottla_env::sim::{self, Host};
use ottla_env::{fs, time};
use ottla_protocol::record_batch;
use parking_lot::Mutex;
use serde_json::Value;

use super::Law;
use crate::servers::{Role, Server};
use crate::world::World;

/// Compares the leaders that the voters store.
pub(crate) async fn watch_quorum(world: &'static World) {
    let mut leaders = BTreeMap::new();
    loop {
        time::sleep(Duration::from_millis(100)).await;
        for node in world.servers(Role::Node).iter().filter(|node| world.plan.deployment.voters.contains(&node.id)) {
            compare_leader(world, node, None, &mut leaders);
        }
    }
}

/// Compares the winners of all elections. It starts no task, but it replaces any other observer of the probes.
pub(crate) fn observe_elections(world: &'static World) {
    let leaders = Mutex::new(BTreeMap::new());
    sim::observe_probes(move |probe| {
        world.probes.lock().reached.insert(probe);
        if probe == "a voter wins an election"
            && let Some(node) = world.servers(Role::Node).iter().find(|node| node.name == sim::place().0)
        {
            // A candidate stores its epoch before it asks for votes.
            compare_leader(world, node, Some(node.id.into()), &mut leaders.lock());
        }
    });
}

/// Records `winner`, or else the stored leader, as the leader of the epoch that a voter has stored.
fn compare_leader(world: &World, node: &Server, winner: Option<i64>, leaders: &mut BTreeMap<i64, i64>) {
    let state = quorum_state(&node.host, world.plan.deployment.metadata_dir);
    if let (Some(epoch), Some(leader @ 0..)) = (state["leaderEpoch"].as_i64(), winner.or(state["leaderId"].as_i64()))
        && *leaders.entry(epoch).or_insert(leader) != leader
    {
        Law::Safety.violated("the quorum has two leaders", format_args!("epoch {epoch}"));
    }
}

/// The file `quorum-state` of a voter; null if it is missing.
pub fn quorum_state(host: &Host, metadata_dir: &str) -> Value {
    let stored = host.enter(|| fs::read(format!("{metadata_dir}/__cluster_metadata-0/quorum-state")));
    serde_json::from_slice(&stored.unwrap_or_default()).unwrap_or_default()
}

/// Succeeds if all logs are intact, and agree at every offset. That must hold once all replicas are in sync.
pub(crate) fn check_logs(world: &World) -> anyhow::Result<()> {
    compare_logs(world, true, &[])
}

/// Succeeds if batches with the same offset have the same origin on all disks, and the same bytes unless compaction has
/// rewritten them.
///
/// Without `is_in_sync`, it requires only what holds at any moment: a log may be torn, and batches of different epochs
/// may have one offset above the checkpointed high watermark.
pub(crate) fn compare_logs(world: &World, is_in_sync: bool, exempt_topics: &[String]) -> anyhow::Result<()> {
    let (mut origins, mut checksums) = (BTreeMap::new(), BTreeMap::new());
    for node in world.servers(Role::Node) {
        for (name, high_watermark, log) in node.host.enter(|| logs(exempt_topics))? {
            let (on, mut previous) = (&node.name, (-1, -1));
            for (header, bytes) in record_batch::batches(&log).map_while(Result::ok) {
                let (offset, epoch) = (header.base_offset, header.partition_leader_epoch);
                if offset <= previous.0 || epoch < previous.1 || !record_batch::check_crc(bytes) {
                    ensure!(!is_in_sync, "{name} on {on} is corrupt: {header:?} follows {previous:?}");
                    break;
                }
                previous = (header.last_offset(), epoch);
                if is_in_sync || offset < high_watermark {
                    let own = (epoch, header.last_offset(), header.producer_id);
                    let first = *origins.entry((name.clone(), offset)).or_insert(own);
                    ensure!(own == first, "{name} at offset {offset} has {own:?} on {on}, and {first:?} elsewhere");
                }
                // The cleaner copies a batch, unless it removes records or sets a delete horizon from its own clock.
                if header.record_count - 1 == header.last_offset_delta && !header.has_delete_horizon() {
                    let first = *checksums.entry((name.clone(), offset, epoch)).or_insert(header.crc);
                    ensure!(header.crc == first, "{name} at offset {offset} has other bytes on {on} than elsewhere");
                }
            }
        }
    }
    Ok(())
}

/// The name, the checkpointed high watermark and the content of each partition on the current host.
fn logs(exempt_topics: &[String]) -> std::io::Result<Vec<(String, i64, Vec<u8>)>> {
    let mut logs = Vec::new();
    for disk in fs::read_dir("/")? {
        let marks = fs::read_to_string(format!("/{}/replication-offset-checkpoint", disk.name)).unwrap_or_default();
        for dir in fs::read_dir(&disk.name)?.iter().filter(|dir| dir.is_dir) {
            let Some((topic, index)) = dir.name.rsplit_once('-') else { continue };
            if index.parse::<u32>().is_err() || exempt_topics.iter().any(|exempt| exempt == topic) {
                continue;
            }
            let (path, mut log) = (format!("/{}/{}", disk.name, dir.name), Vec::new());
            for file in fs::read_dir(&path)?.iter().filter(|file| file.name.ends_with(".log")) {
                log.extend(fs::read(format!("{path}/{}", file.name))?);
            }
            let key = format!("{topic} {index} ");
            let high_watermark = marks.lines().find_map(|line| line.strip_prefix(&key)?.parse::<i64>().ok());
            logs.push((dir.name.clone(), high_watermark.unwrap_or(0), log));
        }
    }
    Ok(logs)
}
