//! The partition counts of topics: those of sources as they change, and those of sinks for their partitioners.

use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use ottla_client::Cluster;
use ottla_client::cluster::Topics;
use ottla_env::{task, time};

use super::application::Application;
use super::start_offsets;

/// How often the metadata of sources is fetched, so that added partitions need not wait for `metadata.max.age.ms`.
pub(super) const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

/// Keeps the cached metadata of an application's sources up to date. Never returns.
pub(super) async fn watch(application: &Application) {
    let sources = application.subtopologies.values().flat_map(|found| &found.source_topics).map(String::as_str);
    let (topics, mut ids) = (Vec::from_iter(sources.chain(application.topology.global_topics())), BTreeMap::new());
    loop {
        // The threads report these errors when they start or read the topics.
        let _ = Box::pin(start_offsets::load(application)).await;
        topics.iter().for_each(|topic| application.cluster.use_topic(topic));
        if let Ok(view) = application.cluster.refresh(Topics::Used, false).await {
            for topic in topics.iter().filter_map(|topic| view.topic(topic)).filter(|topic| !topic.id.is_zero()) {
                if ids.insert(Arc::clone(&topic.name), topic.id).is_some_and(|before| before != topic.id) {
                    application.failure.lock().forget(&topic.name);
                }
            }
        }
        time::sleep(REFRESH_INTERVAL).await;
    }
}

/// Returns the number of partitions of a topic; 0 if the topic does not exist. Waits for the metadata of a topic that
/// is new to the application, so it is called where blocking is allowed.
pub(crate) fn counter(cluster: Cluster) -> Arc<dyn Fn(&str) -> i32 + Send + Sync> {
    Arc::new(move |topic| {
        let known = cluster.view().topic(topic).map(|view| view.partitions.len()).filter(|count| *count > 0);
        let count = known.unwrap_or_else(|| find(&cluster, topic));
        i32::try_from(count).unwrap_or(i32::MAX)
    })
}

fn find(cluster: &Cluster, topic: &str) -> usize {
    let (found, wait) = mpsc::sync_channel(1);
    let (cluster, topic, timeout) = (cluster.clone(), topic.to_owned(), cluster.config().default_api_timeout);
    task::spawn("streams-topic", async move {
        let view = cluster.topic(&topic, true, timeout).await;
        if let Err(error) = &view {
            tracing::warn!(topic, %error, "the partition count is unavailable to the partitioner");
        }
        // The receiver is gone after its timeout.
        let _ = found.send(view.map_or(0, |view| view.partitions.len()));
    });
    wait.recv_timeout(timeout).unwrap_or(0)
}
