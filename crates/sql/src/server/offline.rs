//! Finds the persistent queries that read or write a partition without a leader, or whose source was recreated.
//!
//! One request covers all queries of a server, including the tasks that run elsewhere, so a key lookup needs none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_client::{Cluster, TopicPartition};
use ottla_env::time::{self, Instant};
use parking_lot::Mutex;

use super::log::ServerLog;
use super::recreated;
use super::running::Running;

const INTERVAL: Duration = Duration::from_secs(1);
/// A shorter outage, such as a leader election, is not reported.
const DELAY: Duration = Duration::from_secs(3);

/// Never returns.
pub(super) async fn watch(queries: &Mutex<BTreeMap<String, Arc<Running>>>, cluster: &Cluster, log: &ServerLog) {
    let mut offline_since = BTreeMap::<TopicPartition, Instant>::new();
    loop {
        time::sleep(INTERVAL).await;
        let (mut names, mut asked) = (BTreeSet::new(), Vec::new());
        for running in queries.lock().values() {
            names.extend(running.topics());
            asked.push(Arc::downgrade(running));
        }
        let names = Vec::from_iter(names);
        let described = if names.is_empty() { Ok(Vec::new()) } else { cluster.describe(&names).await };
        // Lookups have a separate warning about unreachable brokers.
        let Ok(topics) = described else { continue };
        // The response may be older than a query that has started since the request.
        let (view, asked) = (cluster.view(), BTreeSet::from_iter(asked.iter().map(Weak::as_ptr)));
        for (id, running) in queries.lock().iter().filter(|(_, running)| asked.contains(&Arc::as_ptr(running))) {
            for topic in running.state_sources.lock().recreated(view.cluster_id.as_deref(), &topics) {
                recreated::handle(running, &topic, &log.diagnostics(id));
            }
        }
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
