//! [`Subtopology`]: the topics that a group has to know about, and those that it has to make.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;

use super::groups::Group;
use super::{NodeKind, Topics, Topology};
use crate::AutoOffsetReset;
use crate::store::StoreKind;

/// Nodes that are connected with each other. There is a task for each partition of its source topics.
#[derive(Debug, Clone)]
pub struct Subtopology {
    /// Number, as in [`TaskId`](crate::TaskId).
    pub id: i32,
    /// Topics that it reads, those that it makes itself left out.
    pub source_topics: BTreeSet<String>,
    /// Patterns of more topics that it reads.
    pub source_patterns: Vec<Regex>,
    /// Repartition topics that it reads.
    pub repartition_source_topics: Vec<InternalTopic>,
    /// Repartition topics that it writes.
    pub repartition_sink_topics: BTreeSet<String>,
    /// Changelog topics, those left out that are source topics.
    pub changelog_topics: Vec<InternalTopic>,
    /// Stores that use a source topic as their changelog, with the topic.
    pub source_changelogs: BTreeMap<String, String>,
    /// Source topics that have to have the same number of partitions.
    pub copartitioned: Vec<BTreeSet<String>>,
    /// Where to start in topics that have a policy of their own.
    pub offset_resets: BTreeMap<String, AutoOffsetReset>,
}

/// A topic that an application makes for itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InternalTopic {
    /// Name.
    pub name: String,
    /// Number of partitions; `None` for as many as the source topics have.
    pub partitions: Option<i32>,
    /// Properties.
    pub config: BTreeMap<String, String>,
}

/// `windowstore.changelog.additional.retention.ms`: clocks differ between brokers and producers.
pub(crate) const ADDITIONAL_RETENTION_MS: i64 = 24 * 60 * 60 * 1000;

impl Topology {
    /// The sub-topologies that make tasks, with the names that their topics have in the cluster.
    #[must_use]
    pub fn subtopologies(&self, application_id: &str) -> Vec<Subtopology> {
        let groups = self.groups();
        groups.iter().filter(|group| !group.is_global).map(|group| self.subtopology(group, application_id)).collect()
    }

    /// The topics of global stores. Every instance of the application reads all their partitions.
    #[must_use]
    pub fn global_topics(&self) -> Vec<&str> {
        self.globals.iter().map(|global| global.topic.as_str()).collect()
    }

    fn subtopology(&self, group: &Group, application_id: &str) -> Subtopology {
        let mut found = Subtopology {
            id: group.id,
            source_topics: BTreeSet::new(),
            source_patterns: Vec::new(),
            repartition_source_topics: Vec::new(),
            repartition_sink_topics: BTreeSet::new(),
            changelog_topics: Vec::new(),
            source_changelogs: BTreeMap::new(),
            copartitioned: Vec::new(),
            offset_resets: BTreeMap::new(),
        };
        for node in group.nodes.iter().filter_map(|node| self.nodes.get(*node)) {
            match &node.kind {
                NodeKind::Source { topics: Topics::Names(topics), reset, .. } => {
                    for topic in topics {
                        self.add_source_topic(&mut found, topic, application_id);
                        found.offset_resets.extend(reset.map(|reset| (self.decorate(topic, application_id), reset)));
                    }
                }
                NodeKind::Source { topics: Topics::Pattern(pattern), .. } => {
                    found.source_patterns.push(pattern.clone())
                }
                NodeKind::Sink { topic: Some(topic), .. } if self.internal_topics.contains_key(topic) => {
                    found.repartition_sink_topics.insert(self.decorate(topic, application_id));
                }
                NodeKind::Sink { .. } | NodeKind::Processor { .. } => {}
            }
        }
        for spec in
            self.stores_of(group).into_iter().filter_map(|store| self.stores.get(store)).map(|store| &store.spec)
        {
            let Some(name) = self.changelog(spec, application_id) else { continue };
            if self.source_changelogs.contains_key(&spec.name) {
                found.source_changelogs.insert(spec.name.clone(), name);
            } else {
                let config = changelog_config(spec.kind, spec.log.clone().unwrap_or_default());
                found.changelog_topics.push(InternalTopic { name, partitions: None, config });
            }
        }
        found.copartitioned = self.copartitioned_topics(group, application_id);
        found
    }

    fn add_source_topic(&self, found: &mut Subtopology, topic: &str, application_id: &str) {
        match self.internal_topics.get(topic) {
            Some(partitions) => {
                let fixed = [
                    ("message.timestamp.type", "CreateTime"),
                    ("cleanup.policy", "delete"),
                    ("segment.bytes", "52428800"),
                    ("retention.ms", "-1"),
                ];
                let config = fixed.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
                let name = self.decorate(topic, application_id);
                found.repartition_source_topics.push(InternalTopic { name, partitions: *partitions, config });
            }
            None => {
                found.source_topics.insert(topic.to_owned());
            }
        }
    }

    /// Groups that share a topic are one.
    fn copartitioned_topics(&self, group: &Group, application_id: &str) -> Vec<BTreeSet<String>> {
        let mut united: Vec<BTreeSet<String>> = Vec::new();
        for sources in &self.copartitioned {
            let nodes =
                group.nodes.iter().filter_map(|node| self.nodes.get(*node)).filter(|node| sources.contains(&node.name));
            let mut topics: BTreeSet<String> = nodes
                .filter_map(|node| match &node.kind {
                    NodeKind::Source { topics: Topics::Names(topics), .. } => Some(topics),
                    _ => None,
                })
                .flatten()
                .map(|topic| self.decorate(topic, application_id))
                .collect();
            united.retain(|other| {
                let apart = other.is_disjoint(&topics);
                if !apart {
                    topics.extend(other.iter().cloned());
                }
                apart
            });
            if topics.len() > 1 {
                united.push(topics);
            }
        }
        united
    }
}

/// The properties of a changelog topic. Those that the application sets win.
fn changelog_config(kind: StoreKind, given: BTreeMap<String, String>) -> BTreeMap<String, String> {
    let retention = kind.retention_ms().saturating_add(ADDITIONAL_RETENTION_MS).to_string();
    let mut config = BTreeMap::from([("message.timestamp.type".to_owned(), "CreateTime".to_owned())]);
    let mut set = |key: &str, value: &str| config.insert(key.to_owned(), value.to_owned());
    match kind {
        StoreKind::Window { .. } | StoreKind::Session { .. } => {
            set("cleanup.policy", "compact,delete");
            set("retention.ms", &retention);
        }
        StoreKind::Versioned { .. } => {
            set("cleanup.policy", "compact");
            set("min.compaction.lag.ms", &retention);
        }
        StoreKind::KeyValue { .. }
        | StoreKind::JoinBuffer
        | StoreKind::TimeOrdered
        | StoreKind::GracePeriod
        | StoreKind::Batch { .. } => {
            set("cleanup.policy", "compact");
        }
    }
    config.extend(given);
    config
}
