//! The way to a new assignment of the consumer protocol (KIP-848).
//!
//! ```text
//!   assignment ──> revoke ──> commit positions ──> assign ──> acknowledge
//! ```
//!
//! The coordinator gives a revoked partition to another member after the acknowledgement. Partitions that stay are read
//! throughout.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_protocol::Uuid;
use tokio::sync::oneshot;

use super::Consumer;
use super::group::consumer::{Membership, Partitions};
use super::rebalance::Rebalance;
use super::requests::Event;
use super::subscription::Group;
use crate::TopicPartition;
use crate::cluster::ClusterView;

/// The assignment of the coordinator, and how far the consumer is.
#[derive(Debug, Default)]
pub(super) struct Reconciliation {
    target: Partitions,
    /// Whether the consumer has a step to make.
    is_due: bool,
    /// Assigned topics whose names the metadata lacks.
    unnamed: Vec<Uuid>,
    /// The partitions of the consumer, with their topic ids.
    owned: Named,
}

/// Partitions with their topic ids. A topic that was created again has another id.
type Named = BTreeMap<TopicPartition, Uuid>;

impl Reconciliation {
    /// Assigned topics whose names the metadata lacks.
    pub(super) fn unnamed(&self) -> &[Uuid] {
        &self.unnamed
    }

    /// Looks up the missing names again.
    pub(super) fn metadata_changed(&mut self) {
        self.is_due |= !self.unnamed.is_empty();
    }

    fn aim(&mut self, target: Partitions) {
        (self.target, self.is_due) = (target, true);
    }

    /// The target by topic names.
    fn resolve(&mut self, view: &ClusterView) -> Named {
        self.unnamed.clear();
        let mut named = Named::new();
        for (id, partitions) in &self.target {
            match view.topic_by_id(*id) {
                Some(topic) => {
                    let partition = |p: &i32| (TopicPartition::new(Arc::clone(&topic.name), *p), *id);
                    named.extend(partitions.iter().map(partition));
                }
                None => self.unnamed.push(*id),
            }
        }
        named
    }

    /// The partitions of the consumer that the target has too.
    fn stays(&self, target: &Named) -> BTreeSet<TopicPartition> {
        let stays = self.owned.iter().filter(|(tp, id)| target.get(*tp) == Some(*id));
        stays.map(|(tp, _)| tp.clone()).collect()
    }
}

fn by_id(partitions: &Named) -> Partitions {
    let mut topics = Partitions::new();
    for (tp, id) in partitions {
        topics.entry(*id).or_default().push(tp.partition);
    }
    topics
}

impl Consumer {
    /// Joins the group if the consumer is not a member, and makes the next step to its assignment.
    pub(super) fn reconcile_if_due(&mut self, membership: &Arc<Membership>) {
        if let Some(e) = membership.take_failure() {
            self.failed = Some(e);
            return;
        }
        membership.join();
        let Some(group) = self.group.as_mut().filter(|g| g.in_flight.is_none()) else { return };
        let reconciliation = &mut group.reconciliation;
        if let Some(target) = membership.take_assignment() {
            reconciliation.aim(target);
        }
        if !reconciliation.is_due {
            return;
        }
        let target = reconciliation.resolve(&self.cluster.view());
        let stays = reconciliation.stays(&target);
        if stays.len() < reconciliation.owned.len() {
            return self.revoke(membership, &stays, &target);
        }
        reconciliation.is_due = false;
        if target.len() > stays.len() || reconciliation.unnamed.is_empty() {
            self.take(membership, target);
        }
    }

    /// Revokes all partitions but those that stay, and commits their positions.
    fn revoke(&mut self, membership: &Arc<Membership>, stays: &BTreeSet<TopicPartition>, target: &Named) {
        let mut positions = self.positions_to_auto_commit();
        // A partition with a new topic id begins at the start: the topic was created again.
        positions.retain(|tp, _| !stays.contains(tp) && !target.contains_key(tp));
        self.give_up(stays, Rebalance::Revoked);
        if let Some(tracking) = &self.tracking {
            tracking.retain(|tp| stays.contains(tp) || !target.contains_key(tp));
        }
        let tracked = self.tracked_flush();
        let Some(group) = &mut self.group else { return };
        group.reconciliation.owned.retain(|tp, _| stays.contains(tp));
        // `unsubscribe` ends the task below, and then commits the positions itself.
        group.to_commit.clone_from(&positions);
        group.flushes.extend(tracked);
        let flushes = std::mem::take(&mut group.flushes);
        let (alive, ended) = oneshot::channel();
        group.in_flight = Some(alive);
        let membership = Arc::clone(membership);
        self.requests.start(async move {
            tokio::select! {
                biased;
                () = membership.commit_revoked(positions, flushes) => {}
                _ = ended => {}
            }
            Event::Revoked(membership)
        });
    }

    /// Handles the end of the commit of revoked partitions.
    pub(super) fn revoked(&mut self, membership: &Arc<Membership>) {
        if let Some(group) = self.group.as_mut().filter(|g| g.has_membership(membership)) {
            group.in_flight = None;
            group.to_commit.clear();
        }
    }

    /// Reads these partitions from now on, and tells the coordinator.
    fn take(&mut self, membership: &Membership, target: Named) {
        let before = self.assignment.partitions();
        let partitions: BTreeSet<TopicPartition> = target.keys().cloned().collect();
        let came = partitions.difference(&before).cloned().collect();
        self.set_assignment(partitions);
        self.tell(Rebalance::Assigned(came));
        membership.acknowledge(by_id(&target));
        if let Some(group) = &mut self.group {
            group.reconciliation.owned = target;
        }
    }
}

impl Group {
    fn has_membership(&self, membership: &Arc<Membership>) -> bool {
        matches!(&self.membership, super::group::Membership::Consumer(own) if Arc::ptr_eq(own, membership))
    }
}

#[cfg(test)]
mod tests {
    use ottla_protocol::messages::metadata_response::{MetadataResponse, MetadataResponseTopic};

    use super::*;

    const OLD: Uuid = Uuid([1; 16]);
    const NEW: Uuid = Uuid([2; 16]);

    fn view(topics: &[(&str, Uuid)]) -> ClusterView {
        let topic = |(name, topic_id): &(&'static str, Uuid)| MetadataResponseTopic {
            name: Some(*name),
            topic_id: *topic_id,
            ..Default::default()
        };
        let mut view = ClusterView::default();
        let topics: Vec<(&'static str, Uuid)> =
            topics.iter().map(|(name, id)| (if *name == "t" { "t" } else { "u" }, *id)).collect();
        view.merge(&MetadataResponse { topics: topics.iter().map(topic).collect(), ..Default::default() }, true);
        view
    }

    #[test]
    fn a_partition_stays_only_with_its_topic_id() {
        let (t0, t1) = (TopicPartition::new("t", 0), TopicPartition::new("t", 1));
        let mut reconciliation = Reconciliation::default();
        reconciliation.aim([(OLD, vec![0, 1])].into());
        reconciliation.owned = reconciliation.resolve(&view(&[("t", OLD)]));
        assert_eq!(reconciliation.owned.len(), 2);

        reconciliation.aim([(OLD, vec![1, 2])].into());
        let target = reconciliation.resolve(&view(&[("t", OLD)]));
        assert_eq!(reconciliation.stays(&target), BTreeSet::from([t1.clone()]));

        reconciliation.aim([(NEW, vec![0, 1])].into());
        let target = reconciliation.resolve(&view(&[("t", NEW)]));
        assert_eq!(target.keys().collect::<Vec<_>>(), [&t0, &t1]);
        assert!(reconciliation.stays(&target).is_empty(), "its records are others");
        assert_eq!(by_id(&target), [(NEW, vec![0, 1])].into());
    }

    #[test]
    fn topics_without_a_name_wait_for_metadata() {
        let mut reconciliation = Reconciliation::default();
        reconciliation.aim([(OLD, vec![0]), (NEW, vec![3])].into());
        assert_eq!(reconciliation.resolve(&view(&[("t", OLD)])).len(), 1);
        assert_eq!(reconciliation.unnamed(), [NEW]);
        reconciliation.is_due = false;
        reconciliation.metadata_changed();
        assert!(reconciliation.is_due);
        assert_eq!(reconciliation.resolve(&view(&[("t", OLD), ("u", NEW)])).len(), 2);
        assert!(reconciliation.unnamed().is_empty());
    }
}
