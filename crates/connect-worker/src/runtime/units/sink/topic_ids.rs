//! [`TopicIds`]: detects that a topic of a sink was deleted and created again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::cluster::{Cluster, ClusterView, TopicView, Topics};
use ottla_client::{ConsumerRecord, ErrorCode, Uuid};
use ottla_connect_api::connector::Origin;
use ottla_env::time;

/// How long a commit waits for the current topic IDs.
const REFRESH: Duration = Duration::from_secs(1);

/// The IDs of the topics that a consumer knows.
#[derive(Debug, Default)]
pub(super) struct TopicIds {
    view: Option<Arc<ClusterView>>,
    ids: BTreeMap<Arc<str>, Uuid>,
    /// Recreated topics from which no record has been read yet.
    pub(super) unread: BTreeSet<Arc<str>>,
}

impl TopicIds {
    /// Returns the topics whose IDs have changed. A deleted topic is remembered only if `was_read` is true for it.
    pub(super) fn update(&mut self, view: Arc<ClusterView>, was_read: impl Fn(&str) -> bool) -> Vec<Arc<str>> {
        if self.view.as_ref().is_some_and(|known| Arc::ptr_eq(known, &view)) {
            return Vec::new();
        }
        self.ids.retain(|name, _| view.topic(name).is_some() || was_read(name));
        let mut recreated = Vec::new();
        for topic in view.topics.values().filter(|topic| !topic.id.is_zero()) {
            if self.ids.insert(Arc::clone(&topic.name), topic.id).is_some_and(|old| old != topic.id) {
                recreated.push(Arc::clone(&topic.name));
            }
        }
        self.unread.retain(|name| self.ids.contains_key(name));
        self.unread.extend(recreated.iter().cloned());
        self.view = Some(view);
        recreated
    }

    /// Those of the topics that have been deleted or recreated since their last records were read.
    pub(super) async fn deleted(&self, metadata: &Cluster, mut topics: BTreeSet<Arc<str>>) -> BTreeSet<Arc<str>> {
        if topics.is_empty() {
            return topics;
        }
        topics.iter().for_each(|topic| metadata.use_topic(topic));
        let fresh = time::timeout(REFRESH, metadata.refresh(Topics::Used, false)).await.ok().and_then(Result::ok);
        let is_gone = |topic: &Arc<TopicView>| {
            topic.error == ErrorCode::UnknownTopicOrPartition
                || !topic.id.is_zero() && self.ids.get(&topic.name).is_some_and(|id| *id != topic.id)
        };
        let view = fresh.as_ref().or(self.view.as_ref());
        topics.retain(|name| self.unread.contains(name) || view.and_then(|view| view.topic(name)).is_some_and(is_gone));
        topics
    }

    pub(super) fn origins<'r>(&self, records: impl Iterator<Item = &'r ConsumerRecord>) -> Vec<Origin> {
        let mut origins: Vec<Origin> = Vec::new();
        for ConsumerRecord { topic, .. } in records {
            match origins.last_mut() {
                Some(last) if last.topic == *topic => last.records += 1,
                _ => {
                    let topic_id = self.ids.get(topic).map(ToString::to_string);
                    origins.push(Origin { topic: Arc::clone(topic), topic_id, records: 1 });
                }
            }
        }
        origins
    }
}
