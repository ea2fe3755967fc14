//! Throttles of reassignments (KIP-73): rates of brokers, and the replicas of each topic that they hold for.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::Admin;
use ottla_client::admin::{ConfigChange, ConfigResource, ConfigSource, PartitionReassignment};

use crate::placement::Move;

/// Properties of a broker with its rates, for the leaders and for the followers of throttled replicas.
pub const RATES: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
const LOG_DIR_RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
/// The topic property with the replicas whose leaders are throttled.
pub const LEADERS: &str = "leader.replication.throttled.replicas";
/// The topic property with the replicas that are throttled as followers.
pub const FOLLOWERS: &str = "follower.replication.throttled.replicas";

/// The replicas of a topic that a throttle holds for, each as `partition:broker`.
#[derive(Debug, Default, PartialEq, Eq)]
struct Throttled {
    leaders: BTreeSet<String>,
    followers: BTreeSet<String>,
}

/// The replicas to throttle, by topic. Moves that are under way keep their throttle.
fn throttled(
    under_way: impl IntoIterator<Item = (ottla_client::TopicPartition, PartitionReassignment)>,
    moves: &[Move],
) -> BTreeMap<String, Throttled> {
    let sources = |found: &PartitionReassignment| {
        found.replicas.iter().copied().filter(|id| !found.adding.contains(id)).collect::<Vec<i32>>()
    };
    let mut changes: BTreeMap<_, (Vec<i32>, Vec<i32>)> =
        under_way.into_iter().map(|(partition, found)| (partition, (sources(&found), found.adding))).collect();
    for planned in moves {
        let (from, to) = changes.entry(planned.partition.clone()).or_insert_with(|| (planned.from.clone(), Vec::new()));
        *to = planned.to.iter().copied().filter(|id| !from.contains(id)).collect();
    }
    let mut topics: BTreeMap<String, Throttled> = BTreeMap::new();
    for (partition, (from, to)) in changes {
        let topic = topics.entry(partition.topic.to_string()).or_default();
        let name = |id: i32| format!("{}:{id}", partition.partition);
        topic.leaders.extend(from.into_iter().map(name));
        topic.followers.extend(to.into_iter().map(name));
    }
    topics
}

async fn alter_brokers(admin: &Admin, changes: &[(String, ConfigChange)]) -> anyhow::Result<()> {
    for broker in admin.describe_cluster().await?.brokers.iter().filter(|broker| !broker.is_fenced) {
        admin.alter_configs(&ConfigResource::Broker(Some(broker.id)), changes, false).await?;
    }
    Ok(())
}

/// Limits the copying of each broker to `rate` bytes a second. Returns the topics that have throttled replicas now:
/// also those of moves that are under way.
///
/// # Errors
/// When a configuration cannot be altered.
pub async fn set(admin: &Admin, moves: &[Move], rate: i64) -> anyhow::Result<BTreeSet<String>> {
    let throttled = throttled(admin.list_partition_reassignments().await?, moves);
    let topics = throttled.keys().cloned().collect();
    for (topic, Throttled { leaders, followers }) in throttled {
        let list = |replicas: BTreeSet<String>| ConfigChange::Set(replicas.into_iter().collect::<Vec<_>>().join(","));
        let changes = [(LEADERS.to_owned(), list(leaders)), (FOLLOWERS.to_owned(), list(followers))];
        admin.alter_configs(&ConfigResource::Topic(topic), &changes, false).await?;
    }
    alter_brokers(admin, &RATES.map(|name| (name.to_owned(), ConfigChange::Set(rate.to_string())))).await?;
    Ok(topics)
}

/// Whether a topic has throttled replicas, and every active broker has a rate.
///
/// # Errors
/// When a configuration cannot be described.
#[doc(hidden)]
pub async fn is_set(admin: &Admin, topic: &str) -> anyhow::Result<bool> {
    let mut required = vec![(ConfigResource::Topic(topic.to_owned()), LEADERS, ConfigSource::Topic)];
    for broker in admin.describe_cluster().await?.brokers.iter().filter(|broker| !broker.is_fenced) {
        required.push((ConfigResource::Broker(Some(broker.id)), RATES[0], ConfigSource::DynamicBroker));
    }
    for (resource, name, source) in required {
        if !admin.describe_configs(&resource).await?.iter().any(|entry| entry.name == name && entry.source == source) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Limits the copying between log directories of these brokers to `rate` bytes a second.
///
/// # Errors
/// When a configuration cannot be altered.
pub async fn set_log_dirs(admin: &Admin, brokers: &BTreeSet<i32>, rate: i64) -> anyhow::Result<()> {
    let changes = [(LOG_DIR_RATE.to_owned(), ConfigChange::Set(rate.to_string()))];
    for broker in brokers {
        admin.alter_configs(&ConfigResource::Broker(Some(*broker)), &changes, false).await?;
    }
    Ok(())
}

/// Removes the limits between brokers, and the throttled replicas of these topics.
///
/// # Errors
/// When a configuration cannot be altered.
pub async fn remove(admin: &Admin, topics: &BTreeSet<String>) -> anyhow::Result<()> {
    alter_brokers(admin, &RATES.map(|name| (name.to_owned(), ConfigChange::Delete))).await?;
    remove_replicas(admin, topics).await
}

/// Removes the throttled replicas of these topics, and keeps the limits of the brokers.
///
/// # Errors
/// When a configuration cannot be altered.
pub async fn remove_replicas(admin: &Admin, topics: &BTreeSet<String>) -> anyhow::Result<()> {
    let changes = [LEADERS, FOLLOWERS].map(|name| (name.to_owned(), ConfigChange::Delete));
    for topic in topics {
        admin.alter_configs(&ConfigResource::Topic(topic.clone()), &changes, false).await?;
    }
    Ok(())
}

/// Removes the limits between brokers and between log directories.
///
/// # Errors
/// When a configuration cannot be altered.
pub async fn remove_all(admin: &Admin, topics: &BTreeSet<String>) -> anyhow::Result<()> {
    alter_brokers(admin, &[(LOG_DIR_RATE.to_owned(), ConfigChange::Delete)]).await?;
    remove(admin, topics).await
}

#[cfg(test)]
mod tests {
    use ottla_client::TopicPartition;

    use super::*;

    /// `--additional` took the throttle from the replicas of earlier moves.
    #[test]
    fn earlier_moves_of_a_topic_stay_throttled() {
        let name = |partition| TopicPartition::new("t", partition);
        let under_way = [(name(0), PartitionReassignment { replicas: vec![1, 2], adding: vec![2], removing: vec![1] })];
        let new = Move { partition: name(1), from: vec![1], to: vec![3] };
        let again = Move { partition: name(0), from: vec![1, 2], to: vec![2, 4] };
        let set = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<BTreeSet<_>>();
        let topics = throttled(under_way.clone(), std::slice::from_ref(&new));
        assert_eq!(topics["t"], Throttled { leaders: set(&["0:1", "1:1"]), followers: set(&["0:2", "1:3"]) });
        let topics = throttled(under_way, &[again]);
        assert_eq!(topics["t"], Throttled { leaders: set(&["0:1"]), followers: set(&["0:2", "0:4"]) });
    }
}
