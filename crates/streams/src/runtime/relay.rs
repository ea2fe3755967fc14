//! [`Relay`]: repartition topics that have no broker. Their records go from task to task in the process.

use std::collections::BTreeMap;

use ottla_client::TopicPartition;
use ottla_client::producer::partition_of_key;
use ottla_env::time;

use super::tasks::Tasks;
use crate::{InputRecord, OutputRecord, Subtopology, TargetPartition, TaskId};

/// A repartition topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Topic {
    partitions: i32,
    /// The sub-topology that reads it.
    reader: i32,
}

/// Repartition topics that have no broker.
#[derive(Debug)]
pub(crate) struct Relay {
    topics: BTreeMap<String, Topic>,
    next_offset: i64,
}

impl Relay {
    /// The repartition topics of an application. Their numbers of partitions join those of the source topics: a topic
    /// that is joined with a source topic has as many, and others have as many as the largest one.
    pub(crate) fn new(subtopologies: &[Subtopology], partitions: &mut BTreeMap<String, i32>) -> Self {
        let most = partitions.values().copied().max().unwrap_or(1);
        let mut topics = BTreeMap::new();
        for found in subtopologies {
            for topic in &found.repartition_source_topics {
                let joined = found.copartitioned.iter().filter(|joined| joined.contains(&topic.name)).flatten();
                let joined = joined.filter(|name| found.source_topics.contains(*name));
                let count = joined.filter_map(|name| partitions.get(name)).copied().max();
                let count = topic.partitions.or(count).unwrap_or(most).max(1);
                topics.insert(topic.name.clone(), Topic { partitions: count, reader: found.id });
            }
        }
        partitions.extend(topics.iter().map(|(name, topic)| (name.clone(), topic.partitions)));
        Self { topics, next_offset: 0 }
    }

    /// Whether a topic is one of them.
    pub(crate) fn has(&self, topic: &str) -> bool {
        self.topics.contains_key(topic)
    }

    /// The end offset of a partition, if its topic is one of them. They share one sequence of offsets.
    pub(crate) fn end(&self, tp: &TopicPartition) -> Option<i64> {
        self.has(&tp.topic).then_some(self.next_offset)
    }

    /// Puts the records of repartition topics into the queues of their tasks. Drops the others.
    pub(crate) fn hand_on(&mut self, output: Vec<OutputRecord>, tasks: &mut Tasks) {
        for record in output {
            let Some(topic) = self.topics.get(&*record.topic) else { continue };
            let partition = match &record.partition {
                TargetPartition::Number(partition) => *partition,
                TargetPartition::KeyBytes(key) => partition_of_key(key, topic.partitions),
                TargetPartition::Key => record.key.as_ref().map_or(0, |key| partition_of_key(key, topic.partitions)),
            };
            let Some(live) = tasks.live.get_mut(&TaskId { subtopology: topic.reader, partition }) else { continue };
            let OutputRecord { topic, key, value, timestamp_ms, headers, .. } = record;
            let (offset, timestamp_ms) = (self.next_offset, timestamp_ms.unwrap_or_else(time::wall_clock_ms));
            self.next_offset += 1;
            live.sources.queued(&TopicPartition { topic: topic.clone(), partition }, 1);
            live.task.enqueue(InputRecord { topic, partition, offset, timestamp_ms, key, value, headers });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::{StreamsBuilder, Topology};

    fn relay(topology: &Topology, sources: &[(&str, i32)]) -> Vec<i32> {
        let mut partitions = sources.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect();
        let relay = Relay::new(&topology.subtopologies("app"), &mut partitions);
        let names: BTreeSet<_> = relay.topics.keys().cloned().collect();
        assert_eq!(names.len() + sources.len(), partitions.len(), "all numbers are known");
        relay.topics.values().map(|topic| topic.partitions).collect()
    }

    #[test]
    fn a_repartition_topic_fits_the_topic_that_it_is_joined_with() {
        let builder = StreamsBuilder::new();
        let users = builder.table::<String, String>("users");
        let clicks = builder.stream::<String, String>("clicks").select_key(|_, _| Some("a".to_owned()));
        clicks.join_table(&users, |_, click: &String, user: &String| format!("{click}{user}")).to("named");
        assert_eq!(relay(&builder.build().unwrap(), &[("clicks", 6), ("users", 2)]), [2]);
    }
}
