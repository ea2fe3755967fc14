//! The internal topics of a persistent query, and the topics that divide its stores.

use ottla_streams::{Subtopology, Topology};

pub(super) fn repartitions(topology: &Topology, application: &str) -> Vec<String> {
    let internal = topology.subtopologies(application).into_iter().flat_map(|part| part.repartition_source_topics);
    internal.map(|topic| topic.name).collect()
}

pub(super) fn changelogs(topology: &Topology, application: &str) -> Vec<String> {
    let internal = topology.subtopologies(application).into_iter().flat_map(|part| part.changelog_topics);
    internal.map(|topic| topic.name).collect()
}

/// The topics whose partitions divide a store.
pub(super) fn sources(topology: &Topology, application: &str, store: &str) -> Vec<String> {
    let changelog = format!("{application}-{store}-changelog");
    let has_store = |found: &Subtopology| {
        found.source_changelogs.contains_key(store)
            || found.changelog_topics.iter().any(|topic| topic.name == changelog)
    };
    let found = topology.subtopologies(application).into_iter().find(has_store);
    found.map_or_else(Vec::new, |found| {
        let repartitioned = found.repartition_source_topics.into_iter().map(|topic| topic.name);
        found.source_topics.into_iter().chain(repartitioned).collect()
    })
}
