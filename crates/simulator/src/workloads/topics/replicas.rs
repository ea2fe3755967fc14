//! Reads each replica of a recovered cluster, and compares it with the model.

use anyhow::{Context, ensure};
use ottla_env::random;

use super::model::Records;
use super::{Kind, Topic, lookups};
use crate::laws::Law;
use crate::requests::{self, DEBUGGER, EARLIEST};

#[derive(Default)]
struct Replica {
    node: i32,
    start: i64,
    end: i64,
    committed: Records,
    /// The offsets and timestamps of all records, including the aborted ones.
    timestamps: Vec<(i64, i64)>,
}

/// Returns the highest log start offset.
pub(super) async fn verify(topic: &Topic, partition: usize) -> i64 {
    let replicas = Law::Progress.eventually("reading all replicas", || read_all(topic, partition)).await;
    for Replica { node, start, committed, .. } in &replicas {
        topic.require(partition, &format!("node-{node}"), |model| match topic.kind {
            Kind::Compacted => model.check_latest(partition, committed),
            _ => model.check_complete(partition, *start, committed),
        });
    }
    topic.require(partition, "all clients", |model| model.check_order(partition));
    if topic.has_lookups() {
        // A request that was delayed can still add a record.
        let check =
            || async { lookups::check_keys(topic, partition, &read_all(topic, partition).await?[0].committed).await };
        Law::Safety.eventually("lookups by key", check).await;
    }
    replicas.iter().map(|replica| replica.start).max().expect("a replica")
}

/// Fails unless all replicas have the same end, no transaction is open, and all delayed records have arrived.
async fn read_all(topic: &Topic, partition: usize) -> anyhow::Result<Vec<Replica>> {
    let view = topic.world.admin().await.describe_topics(std::slice::from_ref(&topic.name)).await?.remove(0);
    let state = view.partition(partition as i32).context("no such partition")?;
    let mut replicas = Vec::new();
    for node in if topic.kind == Kind::Tiered { vec![state.leader] } else { state.replicas.clone() } {
        replicas.push(
            read(topic, partition, node)
                .await
                .with_context(|| format!("{} on node-{node}", topic.partition(partition)))?,
        );
    }
    let (model, name) = (topic.model.lock(), topic.partition(partition));
    let (known, first) = (&model.partitions[partition], &replicas[0]);
    // Followers checkpoint a deletion within a second. After a kill, Kafka 4.4 returns even the leader's records.
    let durable = known.deleted.iter().rfind(|(began, _)| !topic.world.faults.lock().has_crash_soon_after(*began));
    let (deleted, highest) = (durable.map_or(0, |(_, offset)| *offset), first.end.max(known.end));
    for Replica { node, start, end, committed, .. } in &replicas {
        ensure!(*end == first.end && *end >= known.end, "{name} ends at {end} on node-{node}, not {highest}");
        ensure!(*start >= deleted, "{name} starts at {start} on node-{node}, not {deleted}");
        ensure!(topic.kind != Kind::Unclean || *committed == first.committed, "{name} differs on node-{node}");
    }
    if topic.kind == Kind::Delayed {
        model.check_complete(partition, 0, &first.committed)?;
    }
    Ok(replicas)
}

async fn read(topic: &Topic, partition: usize, node: i32) -> anyhow::Result<Replica> {
    let connection = requests::connect(node).await?;
    let find = |timestamp| requests::list_offset(&connection, DEBUGGER, (&topic.name, partition), timestamp);
    let start = find(EARLIEST).await?.0;
    let mut replica = Replica { node, start, end: start, ..Replica::default() };
    loop {
        let fetched = requests::fetch(&connection, (topic.id, partition), (replica.end, 1 << 20), true).await?;
        ensure!(
            fetched.last_stable_offset == fetched.high_watermark,
            "a transaction is open at {}",
            fetched.last_stable_offset
        );
        replica.committed.extend(topic.observe_fetched(connection.address(), partition, &fetched, true));
        replica.timestamps.extend(fetched.records.iter().map(|record| (record.offset, record.timestamp_ms)));
        ensure!(
            fetched.next_offset > replica.end || replica.end >= fetched.high_watermark,
            "no records at {}",
            replica.end
        );
        replica.end = fetched.next_offset;
        if replica.end >= fetched.high_watermark {
            break;
        }
    }
    // A search by time returns the first record with such a timestamp, or a transaction marker before it.
    let any = |_| replica.timestamps.get(random::below(replica.timestamps.len() as u64 + 1) as usize);
    for wanted_ms in (0..20).filter_map(any).map(|(_, timestamp_ms)| *timestamp_ms).chain([0]) {
        let expected = replica.timestamps.iter().find(|(_, timestamp_ms)| *timestamp_ms >= wanted_ms);
        let (offset, found_ms, _) = find(wanted_ms).await?;
        let is_marker = replica.timestamps.binary_search_by_key(&offset, |(offset, _)| *offset).is_err();
        let is_right = |(first, first_ms): &(i64, i64)| {
            (offset, found_ms) == (*first, *first_ms)
                || is_marker && (start..*first).contains(&offset) && found_ms >= wanted_ms
        };
        ensure!(expected.is_none_or(is_right), "{wanted_ms} is at {offset} with {found_ms}, not {expected:?}");
    }
    Ok(replica)
}
