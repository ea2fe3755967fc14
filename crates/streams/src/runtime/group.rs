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

/// The topology of an application, with the counts that its repartition topics have. Waits until the cluster answers.
pub(super) async fn with_fixed_partitions(application: &Application) -> group::Topology {
    let mut topology = group::Topology::clone(&application.group_topology);
    let repartitions = topology.subtopologies.iter().flat_map(|found| &found.repartition_source_topics);
    let names = Vec::from_iter(repartitions.map(|topic| topic.name.clone()));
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

/// Whether fixed counts for its repartition topics may let an application continue after its sources have changed.
pub(super) fn can_fix_partitions(application: &Application) -> bool {
    application.config.keeps_internal_partitions
        && application.subtopologies.values().any(|found| !found.repartition_source_topics.is_empty())
}

/// Gives repartition topics their `existing` counts, which the coordinator would otherwise derive from the sources.
/// A topic that is joined with a source must follow that source, and stays as it is.
fn fix_partitions(topology: &mut group::Topology, existing: &BTreeMap<String, i32>) {
    for reader in &mut topology.subtopologies {
        let flexible = reader.repartition_source_topics.iter().filter(|topic| topic.partitions.is_none());
        let flexible = BTreeSet::from_iter(flexible.map(|topic| topic.name.clone()));
        for topic in reader.repartition_source_topics.iter_mut().filter(|topic| topic.partitions.is_none()) {
            let joined = reader.copartition_groups.iter().find(|group| group.contains(&topic.name));
            if joined.is_none_or(|joined| joined.is_subset(&flexible)) {
                topic.partitions = existing.get(&topic.name).copied();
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
        let existing = [("app-a-repartition", 2), ("app-b-repartition", 2), ("app-c-repartition", 4)];
        assert_eq!(counts(&existing), [Some(2), Some(2), None]);
        assert_eq!(counts(&[]), [None; 3]);
    }
}
