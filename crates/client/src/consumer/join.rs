//! Joins of the classic protocol.
//!
//! Eager assignors (range, roundrobin) revoke all partitions before a join. Cooperative ones keep all partitions during
//! the join, then revoke those that move and rebalance once more (KIP-429).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::oneshot;

use super::Consumer;
use super::group::{
    self,
    classic::{Joined, Membership},
};
use super::rebalance::Rebalance;
use super::requests::Event;
use crate::TopicPartition;
use crate::error::Error;

/// What the last join was about.
#[derive(Debug, Default)]
pub(super) struct LastJoin {
    topics: BTreeSet<String>,
    /// Of the group's leader: the number of partitions of each topic in its last assignment.
    led: Option<BTreeMap<String, i32>>,
}

impl LastJoin {
    /// Of the group's leader: the topics of its last assignment.
    pub(super) fn led(&self) -> Option<&BTreeMap<String, i32>> {
        self.led.as_ref()
    }
}

impl Consumer {
    /// Starts a join when one is due.
    pub(super) fn join_if_due(&mut self, membership: Arc<Membership>) {
        if let Some(e) = membership.fenced() {
            self.failed = Some(e);
        } else if membership.wants_join() || self.led_topics_changed() {
            self.start_join(membership);
        }
    }

    /// Whether this member leads the group and a subscribed topic has got partitions since its last assignment.
    fn led_topics_changed(&self) -> bool {
        let Some(led) = self.group.as_ref().and_then(|g| g.last_join.led()) else { return false };
        let view = self.cluster.view();
        led.iter().any(|(topic, count)| {
            view.topic(topic).is_some_and(|t| !t.partitions.is_empty() && t.partitions.len() as i32 != *count)
        })
    }

    fn start_join(&mut self, membership: Arc<Membership>) {
        let mut to_commit = self.positions_to_auto_commit();
        if !membership.is_cooperative() {
            self.give_up(&BTreeSet::new(), Rebalance::Revoked);
        }
        let (owned, tracked) = (self.assignment.partitions(), self.tracked_flush());
        let Some(group) = &mut self.group else { return };
        to_commit.append(&mut group.to_commit);
        group.flushes.extend(tracked);
        let flushes = std::mem::take(&mut group.flushes);
        let (alive, ended) = oneshot::channel();
        group.in_flight = Some(alive);
        let topics = group.topics.clone();
        group.last_join = LastJoin { topics: topics.clone(), led: None };
        self.requests.start(async move {
            let join = Arc::clone(&membership).join(topics, owned, to_commit, flushes);
            let outcome = tokio::select! {
                biased;
                outcome = join => outcome,
                // The subscription has ended. The coordinator may still delay the response to the join.
                _ = ended => Err(Error::Closed),
            };
            membership.close_join_connection();
            Event::Joined(membership, outcome)
        });
    }

    pub(super) fn joined(&mut self, membership: &Arc<Membership>, outcome: Result<Joined, Error>) {
        // The outcome of an earlier subscription does not count.
        let is_own =
            |own: &group::Membership| matches!(own, group::Membership::Classic(own) if Arc::ptr_eq(own, membership));
        let Some(group) = self.group.as_mut().filter(|g| is_own(&g.membership)) else { return };
        group.in_flight = None;
        let joined = match outcome {
            Ok(joined) => joined,
            Err(e) => {
                self.failed = Some(e);
                return;
            }
        };
        group.last_join.led = joined.led;
        if group.topics != group.last_join.topics {
            // The subscription has changed during the join.
            membership.want_join();
        }
        self.lose_partitions_if(|| membership.take_lost());
        if !membership.is_member_of(joined.generation) {
            // The group has removed this member since: the next poll joins again.
            return;
        }
        let before = self.assignment.partitions();
        let stays: BTreeSet<TopicPartition> = before.intersection(&joined.assigned).cloned().collect();
        if stays != before {
            // Another member waits for the revoked partitions: commit their positions, then rebalance again.
            let mut positions = self.positions_to_auto_commit();
            positions.retain(|tp, _| !stays.contains(tp));
            if let Some(group) = &mut self.group {
                group.to_commit = positions;
            }
            self.give_up(&stays, Rebalance::Revoked);
            membership.want_join();
        }
        let came: BTreeSet<TopicPartition> = joined.assigned.difference(&before).cloned().collect();
        self.set_assignment(joined.assigned);
        self.tell(Rebalance::Assigned(came));
    }
}
