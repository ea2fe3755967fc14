//! Finds the persistent queries that read or write a partition without a leader.
//!
//! One request covers all queries of a server, including the tasks that run elsewhere, so a key lookup needs none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Cluster, TopicPartition};
use ottla_env::time::{self, Instant};
use parking_lot::Mutex;

use super::running::Running;

const INTERVAL: Duration = Duration::from_secs(1);
/// A shorter outage, such as a leader election, is not reported.
const DELAY: Duration = Duration::from_secs(3);

/// Never returns.
pub(super) async fn watch(queries: &Mutex<BTreeMap<String, Arc<Running>>>, cluster: &Cluster) {
    let mut offline_since = BTreeMap::<TopicPartition, Instant>::new();
    loop {
        time::sleep(INTERVAL).await;
        let mut names = BTreeSet::new();
        queries.lock().values().for_each(|running| names.extend(running.topics()));
        let names = Vec::from_iter(names);
        let described = if names.is_empty() { Ok(Vec::new()) } else { cluster.describe(&names).await };
        // Lookups have a separate warning about unreachable brokers.
        let Ok(topics) = described else { continue };
        let before = std::mem::take(&mut offline_since);
        for topic in topics {
            for view in topic.partitions.iter().filter(|view| view.leader < 0) {
                let tp = TopicPartition::new(&*topic.name, view.partition);
                let since = before.get(&tp).copied().unwrap_or_else(Instant::now);
                offline_since.insert(tp, since);
            }
        }
        let overdue = offline_since.iter().rev().filter(|(_, since)| since.elapsed() >= DELAY);
        let first = BTreeMap::from_iter(overdue.map(|(tp, _)| (&*tp.topic, tp)));
        queries.lock().values().for_each(|running| {
            *running.offline.lock() = running.topics().find_map(|topic| first.get(topic.as_str()).copied().cloned());
        });
    }
}
