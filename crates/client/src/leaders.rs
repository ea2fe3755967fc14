//! Checks that partitions can be read. A consumer's polls do not distinguish an outage from idle topics.

use crate::cluster::Topics;
use crate::{Cluster, TopicPartition};

/// Refreshes the metadata of `cluster`, which must not be that of a consumer.
///
/// # Errors
/// If no broker responds, or one of the partitions has no leader. A deleted topic is not an error.
pub async fn check(cluster: &Cluster, partitions: &[TopicPartition]) -> Result<(), String> {
    partitions.iter().for_each(|tp| cluster.use_topic(&tp.topic));
    let view = cluster.refresh(Topics::Used, false).await.map_err(|error| error.to_string())?;
    let leader = |tp: &TopicPartition| Some(view.topic(&tp.topic)?.partition(tp.partition)?.leader);
    let mut offline = partitions.iter().filter(|tp| leader(tp).is_some_and(|leader| leader < 0));
    match (offline.next(), offline.count()) {
        (None, _) => Ok(()),
        (Some(first), 0) => Err(format!("partition {first} is offline")),
        (Some(first), more) => Err(format!("partition {first} and {more} more are offline")),
    }
}
