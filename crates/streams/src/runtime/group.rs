//! The topology in the words of the group coordinator, and its tasks in those of this crate.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::config::ConfigError;
use ottla_client::streams_group as group;
use ottla_env::{random, time};

use super::application::Application;
use super::config::StreamsConfig;
use crate::{InternalTopic, Subtopology, TaskId};

/// What the members of the group have to agree on.
///
/// # Errors
/// When a source reads topics by a pattern: the coordinators of Kafka 4.4 refuse them.
pub(crate) fn topology(subtopologies: &[Subtopology], config: &StreamsConfig) -> Result<group::Topology, ConfigError> {
    if let Some(pattern) = subtopologies.iter().flat_map(|found| &found.source_patterns).next() {
        let cause = format!(
            "a source subscribes to the pattern `{pattern}`: with group.protocol=streams, topics must be listed by name"
        );
        return Err(ConfigError::Conflict(cause));
    }
    let subtopologies = subtopologies.iter().map(|found| group::Subtopology {
        id: found.id.to_string(),
        source_topics: found.source_topics.iter().cloned().collect(),
        changelog_topics: found.changelog_topics.iter().map(|topic| changelog_topic(topic, config)).collect(),
        repartition_sink_topics: found.repartition_sink_topics.iter().cloned().collect(),
        repartition_source_topics: found
            .repartition_source_topics
            .iter()
            .map(|topic| repartition_topic(topic, config))
            .collect(),
        copartition_groups: found.copartitioned.clone(),
    });
    Ok(group::Topology { epoch: 0, subtopologies: subtopologies.collect() })
}

/// The topology of an application, with fixed counts for its repartition topics if it keeps its internal partitions.
/// Waits until the cluster answers.
pub(super) async fn with_fixed_partitions(application: &Application) -> group::Topology {
    let mut topology = group::Topology::clone(&application.group_topology);
    let has_repartitions = topology.subtopologies.iter().any(|found| !found.repartition_source_topics.is_empty());
    if !application.config.keeps_internal_partitions || !has_repartitions {
        return topology;
    }
    let names = Vec::from_iter(topology.subtopologies.iter().flat_map(inputs).cloned());
    let mut backoff = application.cluster.backoff();
    let topics = loop {
        match application.cluster.describe(&names).await {
            Ok(topics) => break topics,
            Err(error) => application.failure.lock().record(error.into(), []),
        }
        time::sleep(backoff.next(random::next_u64())).await;
    };
    let counts = topics.iter().filter(|topic| !topic.partitions.is_empty());
    let counts =
        counts.map(|topic| (topic.name.to_string(), i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)));
    fix_partitions(&mut topology, &counts.collect());
    topology
}

fn inputs(subtopology: &group::Subtopology) -> impl Iterator<Item = &String> {
    subtopology.source_topics.iter().chain(subtopology.repartition_source_topics.iter().map(|topic| &topic.name))
}

/// Fixes the partition counts that the coordinator would otherwise derive from the sources again and again. A topic
/// gets its `existing` count, or else the one that the coordinator would choose now. A topic that is joined with a
/// source must follow that source, and stays as it is.
fn fix_partitions(topology: &mut group::Topology, existing: &BTreeMap<String, i32>) {
    let mut counts = existing.clone();
    // Each round decides the topics of at least one more sub-topology.
    for writer in topology.subtopologies.iter().flat_map(|_| &topology.subtopologies) {
        let read: Option<Vec<i32>> = inputs(writer).map(|topic| counts.get(topic).copied()).collect();
        let Some(most) = read.and_then(|read| read.into_iter().max()) else { continue };
        for topic in &writer.repartition_sink_topics {
            counts.entry(topic.clone()).or_insert(most);
        }
    }
    for reader in &mut topology.subtopologies {
        let flexible = reader.repartition_source_topics.iter().filter(|topic| topic.partitions.is_none());
        let flexible = BTreeSet::from_iter(flexible.map(|topic| topic.name.clone()));
        for topic in reader.repartition_source_topics.iter_mut().filter(|topic| topic.partitions.is_none()) {
            let alone = BTreeSet::from([topic.name.clone()]);
            let joined = reader.copartition_groups.iter().find(|group| group.contains(&topic.name)).unwrap_or(&alone);
            let most =
                |counts: &BTreeMap<String, i32>| joined.iter().filter_map(|name| counts.get(name)).max().copied();
            if joined.is_subset(&flexible) {
                topic.partitions = most(existing).or_else(|| most(&counts));
            }
        }
    }
}

/// The store of a changelog may have properties of its own, which go before `topic.*`.
fn changelog_topic(topic: &InternalTopic, config: &StreamsConfig) -> group::InternalTopic {
    internal_topic(topic, config, config.topic_configs.clone().into_iter().chain(topic.config.clone()).collect())
}

fn repartition_topic(topic: &InternalTopic, config: &StreamsConfig) -> group::InternalTopic {
    internal_topic(topic, config, topic.config.clone().into_iter().chain(config.topic_configs.clone()).collect())
}

fn internal_topic(
    topic: &InternalTopic,
    config: &StreamsConfig,
    configs: BTreeMap<String, String>,
) -> group::InternalTopic {
    let (name, partitions) = (topic.name.clone(), topic.partitions);
    group::InternalTopic { name, partitions, replication_factor: config.replication_factor, configs }
}

/// Tasks that the coordinator has assigned. It knows only those of the topology that it was told.
pub(crate) fn task_ids(tasks: &BTreeSet<group::Task>) -> BTreeSet<TaskId> {
    let id =
        |task: &group::Task| Some(TaskId { subtopology: task.subtopology.parse().ok()?, partition: task.partition });
    tasks.iter().filter_map(id).collect()
}

/// A task as the coordinator names it.
pub(crate) fn group_task(id: TaskId) -> group::Task {
    group::Task::new(&id.subtopology.to_string(), id.partition)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{JoinWindows, StreamsBuilder};

    /// The counts of the repartition topics of a join of two streams, and of one that is joined with a table.
    fn counts(existing: &[(&str, i32)]) -> Vec<Option<i32>> {
        let builder = StreamsBuilder::new();
        let by_value = |topic: &str| builder.stream::<String, String>(topic).named(topic).select_key(|_, v| v.cloned());
        let windows = JoinWindows::of_time_difference(Duration::from_secs(1));
        by_value("a").join(&by_value("b"), |_, _: &String, _: &String| String::new(), windows).to("ab");
        let table = builder.table::<String, String>("t");
        by_value("c").join_table(&table, |_, _: &String, _: &String| String::new()).to("ct");
        let subtopologies = builder.build().unwrap().subtopologies("app");
        let mut topology = topology(&subtopologies, &StreamsConfig::new("app")).unwrap();
        fix_partitions(&mut topology, &existing.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect());
        let topics = topology.subtopologies.iter().flat_map(|found| &found.repartition_source_topics);
        let by_name = BTreeMap::from_iter(topics.map(|topic| (&topic.name, topic.partitions)));
        by_name.into_values().collect()
    }

    #[test]
    fn repartition_topics_keep_their_counts_unless_they_are_joined_with_a_source() {
        let sources = [("a", 2), ("b", 3), ("c", 4), ("t", 5)];
        assert_eq!(counts(&sources), [Some(3), Some(3), None]);
        assert_eq!(counts(&[&sources[..], &[("app-a-repartition", 1)]].concat()), [Some(1), Some(1), None]);
        assert_eq!(counts(&[]), [None; 3]);
    }
}
