//! Recognizes a source that has lost its data. It normally returns with the same address and cluster ID.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use ottla_client::Admin;

use super::{Running, topic_property};
use crate::status::{State, Status, TopicStatus};
use crate::target::SOURCE;

/// The source has none of the topics that were copied from it.
#[derive(Debug, thiserror::Error)]
#[error(
    "the source has none of the copied topics any more, and may have lost its data; this cluster keeps its topics, \
         ACLs and groups unchanged. To use the copy, run `ottla link failover`; to follow the source again, delete the \
         mirror topics here"
)]
pub(super) struct SourceLost;

/// The mirror topics whose originals are gone. Fails with [`SourceLost`] if these are all of them.
///
/// A client retries its requests across a restart of the source, so the result covers only what was read before.
pub(super) async fn vanished_topics(
    running: &Running,
    source: &Admin,
    status: &Status,
) -> anyhow::Result<BTreeSet<String>> {
    let (listed, image) = (source.list_topics().await?, running.image());
    let ids: BTreeMap<_, _> = listed.iter().map(|topic| (&*topic.name, topic.id)).collect();
    let exists = |topic: &TopicStatus| {
        let stored = topic.partitions.iter().find_map(|partition| partition.source_topic_id.as_deref());
        ids.get(topic.name.as_str()).is_some_and(|id| match topic_property(&image, &topic.name, SOURCE).or(stored) {
            Some(copied) if !id.is_zero() => copied == id.to_string(),
            // Without IDs, only the reader can tell a new topic from the copied one.
            _ => topic.state == State::Mirror,
        })
    };
    let vanished: BTreeSet<_> =
        status.mirrors().filter(|topic| !exists(topic)).map(|topic| topic.name.clone()).collect();
    ensure!(vanished.is_empty() || vanished.len() < status.mirrors().count(), SourceLost);
    Ok(vanished)
}
