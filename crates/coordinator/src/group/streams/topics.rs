//! The topics of a topology: how many partitions its internal topics need, how many tasks follow, and what is wrong
//! with existing topics.
//!
//! ```text
//!   sources exist? ──> repartition topics get the partitions of what feeds them ──> copartitioned topics get equal numbers
//!                                                  changelog topics get one partition for each task <──┘
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_metadata::image::MetadataImage;
use ottla_protocol::ErrorCode;

use crate::group::api::{CopartitionGroup, InternalTopic, StatusCode, Subtopology, Topology};
use crate::group::consumer::Refusal;

/// Topic names in a status. Kafka gives the number of the others.
const NAMED_MAX: usize = 3;

/// The tasks of a subtopology.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SubtopologyTasks {
    /// Number of tasks: the most partitions of its source topics.
    pub(crate) count: i32,
    /// Whether it has changelog topics.
    pub(crate) is_stateful: bool,
}

/// What the topics of a topology allow.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct TopologyTopics {
    /// Tasks by subtopology; empty if the topics are wrong.
    pub(crate) tasks: BTreeMap<Arc<str>, SubtopologyTasks>,
    /// Number of partitions of each internal topic.
    pub(crate) partitions: BTreeMap<String, i32>,
    /// Why the tasks cannot run yet.
    pub(crate) problem: Option<(StatusCode, String)>,
    /// Internal topics that do not exist.
    pub(crate) missing: Vec<InternalTopic>,
}

impl TopologyTopics {
    /// Whether all topics exist.
    pub(crate) fn are_ready(&self) -> bool {
        self.problem.is_none()
    }

    fn wrong(code: StatusCode, detail: String) -> Self {
        Self { problem: Some((code, detail)), ..Self::default() }
    }
}

impl Subtopology {
    /// Whether it reads a topic.
    pub(crate) fn reads(&self, topic: &str) -> bool {
        self.read_topics().any(|read| read == topic)
    }

    /// Source topics and repartition topics that it reads.
    pub(crate) fn read_topics(&self) -> impl Iterator<Item = &str> {
        let repartition = self.repartition_source_topics.iter().map(|topic| topic.name.as_str());
        self.source_topics.iter().map(String::as_str).chain(repartition)
    }

    fn with_sorted_groups(&self) -> Self {
        let mut sorted = self.clone();
        for group in &mut sorted.copartition_groups {
            group.source_topics.sort_unstable();
            group.source_topic_regex.sort_unstable();
            group.repartition_source_topics.sort_unstable();
        }
        sorted
    }

    fn internal_topics(&self) -> impl Iterator<Item = &InternalTopic> {
        self.repartition_source_topics.iter().chain(&self.changelog_topics)
    }
}

impl Topology {
    /// Topics that must exist before tasks can run, ascending by name.
    pub(crate) fn required_topics(&self) -> BTreeSet<&str> {
        let changelogs = self.subtopologies.iter().flat_map(|subtopology| &subtopology.changelog_topics);
        let read = self.subtopologies.iter().flat_map(Subtopology::read_topics);
        read.chain(changelogs.map(|topic| topic.name.as_str())).collect()
    }

    /// Bytes of its names and configurations, and of the lists around them.
    pub(crate) fn size(&self) -> usize {
        const ENTRY_BYTES: usize = 8;
        let of_topic = |topic: &InternalTopic| {
            let configs = topic.configs.iter().map(|(key, value)| ENTRY_BYTES + key.len() + value.len());
            ENTRY_BYTES + topic.name.len() + configs.sum::<usize>()
        };
        let of_subtopology = |subtopology: &Subtopology| {
            let names = subtopology.source_topics.iter().chain(&subtopology.repartition_sink_topics);
            let names = names.map(|name| ENTRY_BYTES + name.len()).sum::<usize>();
            let groups = subtopology.copartition_groups.iter().map(|group| {
                ENTRY_BYTES
                    + 2 * (group.source_topics.len() + group.source_topic_regex.len())
                    + 2 * group.repartition_source_topics.len()
            });
            let topics = subtopology.internal_topics().map(of_topic).sum::<usize>();
            ENTRY_BYTES + subtopology.id.len() + names + topics + groups.sum::<usize>()
        };
        self.subtopologies.iter().map(of_subtopology).sum()
    }

    /// Whether another topology is the same. The order of subtopologies does not count, nor does that of topics in a
    /// copartition group: Java sends them as a hash table has them, and others in the order of their names.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        let by_id = |topology: &'_ Self| -> BTreeMap<Arc<str>, Subtopology> {
            let sorted = topology.subtopologies.iter().map(Subtopology::with_sorted_groups);
            sorted.map(|subtopology| (subtopology.id.clone(), subtopology)).collect()
        };
        self.epoch == other.epoch && by_id(self) == by_id(other)
    }

    /// Whether this is `other` with fixed partition counts for repartition topics that exist with these counts.
    pub(crate) fn keeps_partitions_of(&self, other: &Self, image: &MetadataImage) -> bool {
        let own = self.subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_source_topics);
        let existing = own.filter(|topic| partitions(image, &topic.name) == Some(topic.partitions));
        let counts: BTreeMap<&str, i32> = existing.map(|topic| (topic.name.as_str(), topic.partitions)).collect();
        let mut fixed = other.clone();
        let topics = fixed.subtopologies.iter_mut().flat_map(|subtopology| &mut subtopology.repartition_source_topics);
        for topic in topics.filter(|topic| topic.partitions == 0) {
            topic.partitions = counts.get(topic.name.as_str()).copied().unwrap_or(0);
        }
        self.is_same(&fixed)
    }
}

/// Reads the topics of a topology from the metadata image.
///
/// # Errors
/// STREAMS_INVALID_TOPOLOGY if no topics can satisfy the topology.
pub(crate) fn resolve(topology: &Topology, image: &MetadataImage) -> Result<TopologyTopics, Refusal> {
    let sources = topology.subtopologies.iter().flat_map(|subtopology| &subtopology.source_topics);
    let missing: BTreeSet<&str> =
        sources.map(String::as_str).filter(|topic| image.topics.by_name(topic).is_none()).collect();
    if !missing.is_empty() {
        let detail = format!("Source topics {} are missing.", summary(&missing));
        return Ok(TopologyTopics::wrong(StatusCode::MissingSourceTopics, detail));
    }
    let mut counts = PartitionCounts { image, internal: BTreeMap::new() };
    counts.decide_repartition_topics(topology)?;
    for subtopology in &topology.subtopologies {
        for group in &subtopology.copartition_groups {
            if let Err(detail) = counts.equalize(subtopology, group) {
                return Ok(TopologyTopics::wrong(StatusCode::IncorrectlyPartitionedTopics, detail));
            }
        }
    }
    let mut topics = TopologyTopics::default();
    for subtopology in &topology.subtopologies {
        let most = subtopology.read_topics().filter_map(|topic| counts.of(topic)).max();
        let count = most.ok_or_else(|| invalid("Subtopology does not contain any source topics"))?;
        let changelogs = subtopology.changelog_topics.iter().map(|topic| (topic.name.clone(), count));
        counts.internal.extend(changelogs);
        let is_stateful = !subtopology.changelog_topics.is_empty();
        topics.tasks.insert(subtopology.id.clone(), SubtopologyTasks { count, is_stateful });
    }
    topics.partitions = counts.internal;
    Ok(compare_with_existing(topics, topology, image))
}

/// Finds the internal topics that do not exist, or have another number of partitions.
fn compare_with_existing(mut topics: TopologyTopics, topology: &Topology, image: &MetadataImage) -> TopologyTopics {
    let internal = topology.subtopologies.iter().flat_map(Subtopology::internal_topics);
    let by_name: BTreeMap<&str, &InternalTopic> = internal.map(|topic| (topic.name.as_str(), topic)).collect();
    for (name, topic) in by_name {
        let expected = topics.partitions.get(name).copied().unwrap_or(topic.partitions);
        match partitions(image, name) {
            None => topics.missing.push(InternalTopic { partitions: expected, ..topic.clone() }),
            Some(found) if found != expected => {
                let detail = format!(
                    "Existing topic {name} has different number of partitions: expected {expected}, found {found}"
                );
                return TopologyTopics::wrong(StatusCode::IncorrectlyPartitionedTopics, detail);
            }
            Some(_) => {}
        }
    }
    if !topics.missing.is_empty() {
        let names = topics.missing.iter().map(|topic| topic.name.as_str()).collect();
        let detail = format!("Internal topics are missing: {}", summary(&names));
        topics.problem = Some((StatusCode::MissingInternalTopics, detail));
    }
    topics
}

fn partitions(image: &MetadataImage, topic: &str) -> Option<i32> {
    image.topics.by_name(topic).map(|topic| i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX))
}

fn invalid(message: &str) -> Refusal {
    Refusal::new(ErrorCode::StreamsInvalidTopology, message)
}

/// The first names, and how many others there are.
fn summary(names: &BTreeSet<&str>) -> String {
    let named = names.iter().take(NAMED_MAX).copied().collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(NAMED_MAX) {
        0 => named,
        others => format!("{named} and {others} additional topics"),
    }
}

/// Numbers of partitions: of topics that exist, and decided ones of internal topics.
struct PartitionCounts<'a> {
    image: &'a MetadataImage,
    internal: BTreeMap<String, i32>,
}

impl PartitionCounts<'_> {
    fn of(&self, topic: &str) -> Option<i32> {
        self.internal.get(topic).copied().or_else(|| partitions(self.image, topic))
    }

    /// Gives each repartition topic as many partitions as the topics have that its writer reads. A writer may read
    /// other repartition topics, so this takes several rounds.
    fn decide_repartition_topics(&mut self, topology: &Topology) -> Result<(), Refusal> {
        let read = || topology.subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_source_topics);
        let fixed = read().filter(|topic| topic.partitions != 0);
        self.internal = fixed.map(|topic| (topic.name.clone(), topic.partitions)).collect();
        loop {
            let (mut has_decided, mut is_open) = (false, false);
            for subtopology in &topology.subtopologies {
                let undecided = |topic: &&String| !self.internal.contains_key(*topic);
                let sinks: Vec<String> =
                    subtopology.repartition_sink_topics.iter().filter(undecided).cloned().collect();
                if sinks.is_empty() {
                    continue;
                }
                let decided = subtopology.repartition_source_topics.iter().map(|topic| self.internal.get(&topic.name));
                let external = subtopology.source_topics.iter().map(|topic| self.of(topic));
                match decided.map(|count| count.copied()).chain(external).flatten().max() {
                    Some(count) => {
                        self.internal.extend(sinks.into_iter().map(|sink| (sink, count)));
                        has_decided = true;
                    }
                    None => is_open = true,
                }
            }
            if is_open && !has_decided {
                return Err(invalid(
                    "Failed to compute number of partitions for all repartition topics. There may be loops in the topology that \
                     cannot be resolved.",
                ));
            }
            if !is_open {
                break;
            }
        }
        if read().any(|topic| !self.internal.contains_key(&topic.name)) {
            return Err(invalid(
                "Failed to compute number of partitions for all repartition topics, because a repartition source topic is never used \
                 as a sink topic.",
            ));
        }
        Ok(())
    }

    /// Gives the repartition topics of a copartition group equal numbers of partitions: that of its other topics, else
    /// that of a topic whose number the application has fixed, else the greatest.
    ///
    /// # Errors
    /// The reason if numbers differ that nobody can change.
    fn equalize(&mut self, subtopology: &Subtopology, group: &CopartitionGroup) -> Result<(), String> {
        let sources = group.source_topics.iter().filter_map(|index| at(&subtopology.source_topics, *index));
        let external: BTreeMap<&str, i32> = sources.filter_map(|name| Some((name.as_str(), self.of(name)?))).collect();
        let repartition = group.repartition_source_topics.iter();
        let repartition = repartition.filter_map(|index| at(&subtopology.repartition_source_topics, *index));
        let (mut fixed, mut flexible) = (BTreeMap::new(), BTreeMap::new());
        for topic in repartition {
            let counts = if topic.partitions == 0 { &mut flexible } else { &mut fixed };
            counts.extend(self.of(&topic.name).map(|count| (topic.name.as_str(), count)));
        }
        let leading = if external.is_empty() { &fixed } else { &external };
        let Some(count) = leading.values().next().or_else(|| flexible.values().max()).copied() else { return Ok(()) };
        if leading.values().any(|other| *other != count) {
            let counts: Vec<String> = leading.iter().map(|(name, count)| format!("{name}={count}")).collect();
            let counts = counts.join(", ");
            return Err(format!("Following topics do not have the same number of partitions: [{{{counts}}}]"));
        }
        if let Some((name, other)) = fixed.iter().find(|(_, other)| **other != count) {
            return Err(format!(
                "Number of partitions [{other}] of repartition topic [{name}] doesn't match number of partitions [{count}] of the \
                 source topic."
            ));
        }
        self.internal.extend(flexible.into_keys().map(|name| (name.to_owned(), count)));
        Ok(())
    }
}

fn at<T>(list: &[T], index: i16) -> Option<&T> {
    list.get(usize::try_from(index).ok()?)
}
