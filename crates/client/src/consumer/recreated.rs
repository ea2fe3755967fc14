//! Detects that a topic was deleted and created again. The old position would skip its first records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_env::time;
use ottla_protocol::Uuid;

use super::Consumer;
use super::assignment::{Place, ResetTo, TopicHistory, TopicIdentity};
use super::gaps::report_replaced;
use crate::TopicPartition;
use crate::cluster::Topics;

/// Topics that are remembered before those without an assigned partition are forgotten.
const MAX_TOPICS: usize = 10_000;
/// How long closing waits for the current topic IDs.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// Limits the histories before the assignment changes to `assigned`.
pub(super) fn forget_unassigned<T>(histories: &mut BTreeMap<Arc<str>, T>, assigned: &BTreeSet<TopicPartition>) {
    if histories.len() > MAX_TOPICS {
        let topics: BTreeSet<_> = assigned.iter().map(|tp| &tp.topic).collect();
        histories.retain(|topic, _| topics.contains(topic));
    }
}

impl Consumer {
    /// Applies the topic ID for which a broker has read its log. Returns whether the position is still valid.
    ///
    /// The metadata is not used for this decision, because a stale broker can still report the previous ID.
    pub(super) fn confirm_topic(&mut self, tp: &TopicPartition, topic_id: Uuid, retry_ms: i64) -> bool {
        let Some(state) = self.assignment.get_mut(tp) else { return false };
        let Place::At { position, fetch } = state.place else { return false };
        if topic_id.is_zero() || state.identity.as_ref().is_some_and(|known| known.topic_id == topic_id) {
            return true;
        }
        let cluster_id = self.cluster.view().cluster_id.clone();
        let last_read = self.histories.get(&tp.topic).map(|history| history.last_read(tp));
        match &state.identity {
            None if position > 0 && last_read.is_some_and(|old| old.topic_id != topic_id) => {
                tracing::warn!(partition = %tp, position,
                    "the topic ID has changed; records are skipped if the position belongs to the previous topic");
            }
            None => {}
            // A cluster link or a restore preserves the offsets.
            Some(known) if known.cluster_id != cluster_id => {
                report_replaced(
                    tp,
                    &format!("is in another cluster, and offset {position} is correct only in a copy of it"),
                );
            }
            Some(_) => {
                state.not_before_ms = retry_ms;
                // Poll first returns the buffered records, which exist nowhere else.
                if position == fetch {
                    self.restart(tp, position);
                }
                return false;
            }
        }
        self.remember(tp, TopicIdentity { cluster_id, topic_id });
        true
    }

    /// Sets the topic to which the position of an assigned partition belongs, both for fetches and for commits.
    fn identify(&mut self, tp: &TopicPartition, identity: TopicIdentity) {
        let Some(state) = self.assignment.get_mut(tp) else { return };
        if let Some(coordinator) = &self.coordinator {
            coordinator.topic_ids.lock().insert(tp.clone(), identity.topic_id);
        }
        state.identity = Some(identity);
    }

    fn remember(&mut self, tp: &TopicPartition, identity: TopicIdentity) {
        let new = || TopicHistory { current: identity.clone(), partitions: BTreeSet::new(), previous: None };
        let history = self.histories.entry(Arc::clone(&tp.topic)).or_insert_with(new);
        if history.current.topic_id != identity.topic_id {
            *history = TopicHistory { previous: Some(history.current.clone()), ..new() };
        }
        history.partitions.insert(tp.partition);
        self.identify(tp, identity);
    }

    /// For a partition without a committed offset: starts at the beginning, whatever the position is, if the topic was
    /// recreated since this consumer last read it.
    #[doc(hidden)]
    pub fn recall_topic(&mut self, tp: &TopicPartition) {
        if let Some(identity) = self.histories.get(&tp.topic).map(|history| history.last_read(tp).clone()) {
            self.identify(tp, identity);
        }
    }

    /// All records of the new topic were written while this consumer was running, so `latest` does not skip them.
    fn restart(&mut self, tp: &TopicPartition, position: i64) {
        self.fetch_again(tp);
        if ResetTo::of(self.config.auto_offset_reset).is_none() {
            return self.out_of_range(tp, position);
        }
        report_replaced(tp, &format!("was recreated at offset {position}, so reading continues at its first record"));
        self.assignment.move_to(tp, Place::Reset(ResetTo::Earliest));
    }

    /// Whether a commit of the position would apply to a new topic with the same name.
    #[doc(hidden)]
    #[must_use]
    pub fn seems_recreated(&self, tp: &TopicPartition) -> bool {
        let (view, history) = (self.cluster.view(), self.histories.get(&tp.topic));
        let previous = history.and_then(|history| history.previous.as_ref());
        let Some(state) = self.assignment.get(tp) else { return false };
        // After a restart, the position is 0 until a fetch confirms the new ID.
        let is_resetting = matches!(state.place, Place::Reset(_) | Place::At { position: 0, .. });
        let known = state.identity.as_ref().or(history.filter(|_| is_resetting).map(|history| history.last_read(tp)));
        known.zip(view.topic(&tp.topic)).is_some_and(|(known, topic)| {
            let is_stale = topic.id.is_zero() || previous.is_some_and(|previous| previous.topic_id == topic.id);
            known.cluster_id == view.cluster_id && !is_stale && topic.id != known.topic_id
        })
    }

    /// Before closing: reports offsets that may have been committed to a new topic with the same name.
    pub(super) async fn check_commits_by_name(&mut self) {
        if !self.commits_by_name() {
            return;
        }
        let _ = time::timeout(CHECK_TIMEOUT, Box::pin(self.cluster.refresh(Topics::Used, false))).await;
        self.report_commits_by_name(&BTreeSet::new());
    }

    /// Reports the partitions outside `kept`, whose committed offsets this consumer can no longer correct.
    pub(super) fn report_commits_by_name(&self, kept: &BTreeSet<TopicPartition>) {
        for (tp, _) in self.assignment.iter().take_while(|_| self.commits_by_name()) {
            if !kept.contains(tp) && self.seems_recreated(tp) {
                tracing::warn!(partition = %tp,
                    "the topic was recreated; reset the group's offset if it belongs to the previous topic");
            }
        }
    }

    fn commits_by_name(&self) -> bool {
        self.coordinator.as_ref().is_some_and(|coordinator| coordinator.commits_by_name.load(Ordering::Relaxed))
    }

    /// The topic IDs with which the assigned partitions were read.
    #[doc(hidden)]
    #[must_use]
    pub fn topic_ids(&self) -> BTreeMap<TopicPartition, Uuid> {
        let ids = self.assignment.iter();
        ids.filter_map(|(tp, state)| Some((tp.clone(), state.identity.as_ref()?.topic_id))).collect()
    }

    /// The cluster ID and the topic ID of the last records that were returned for a partition.
    #[doc(hidden)]
    #[must_use]
    pub fn topic_identity(&self, tp: &TopicPartition) -> Option<(&str, Uuid)> {
        let identity = self.assignment.get(tp)?.identity.as_ref()?;
        Some((identity.cluster_id.as_deref()?, identity.topic_id))
    }

    /// Declares the topic to which the offset of the last seek belongs.
    #[doc(hidden)]
    pub fn expect_topic(&mut self, tp: &TopicPartition, cluster_id: &str, topic_id: Uuid) {
        self.identify(tp, TopicIdentity { cluster_id: Some(cluster_id.to_owned()), topic_id });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_assigned_topics_are_remembered_beyond_the_limit() {
        let assigned = BTreeSet::from([TopicPartition::new("7", 0)]);
        for (topics, kept) in [(MAX_TOPICS, MAX_TOPICS), (MAX_TOPICS + 1, 1)] {
            let mut histories: BTreeMap<Arc<str>, _> = (0..topics).map(|n| (n.to_string().into(), n)).collect();
            forget_unassigned(&mut histories, &assigned);
            assert_eq!((histories.len(), histories["7"]), (kept, 7));
        }
    }
}
