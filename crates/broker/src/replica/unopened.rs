//! Replicas of this broker whose logs could not be created or opened. They leave the ISR like those on a
//! [full disk](super::full_disk), but have no [`Partition`] that could report or resign.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_env::time;
use ottla_metadata::controller_channel::RESIGN_TAG;
use ottla_metadata::image::{PartitionRegistration, TopicImage};
use ottla_protocol::Uuid;
use ottla_protocol::messages::alter_partition_request::{BrokerState, PartitionData};
use parking_lot::Mutex;

use super::partition::Partition;
use super::role::Role;

/// How long a leader waits for the other followers after the first has fetched.
const WAIT_FOR_FOLLOWERS_MS: i64 = 1_500;

/// The replicas without a log, by topic and partition.
#[derive(Debug, Default)]
pub(crate) struct UnopenedReplicas(Mutex<BTreeMap<(Arc<str>, i32), Replica>>);

#[derive(Debug)]
struct Replica {
    topic_id: Uuid,
    registration: PartitionRegistration,
    succession: Succession,
}

/// Chooses the successors of a leader, for one partition epoch. Pure.
#[derive(Debug, Default)]
struct Succession {
    /// The in-sync followers that have fetched, and so have a log; with the time of the first fetch.
    fetched: BTreeMap<i32, i64>,
    /// The ISR that the controller may have received.
    proposed: Option<Vec<i32>>,
}

impl Succession {
    /// Returns the ISR if it is proposed now. One follower suffices: unlike this replica, it can serve the others.
    fn decide(&mut self, now_ms: i64) -> Option<&Vec<i32>> {
        let is_due = self.proposed.is_none() && now_ms - self.fetched.values().min()? >= WAIT_FOR_FOLLOWERS_MS;
        is_due.then(|| &*self.proposed.insert(self.fetched.keys().copied().collect()))
    }
}

impl UnopenedReplicas {
    /// Records a failed attempt to open a replica.
    pub(super) fn insert(&self, topic: &TopicImage, index: i32, registration: &PartitionRegistration) {
        let (mut replicas, key) = (self.0.lock(), (Arc::clone(&topic.name), index));
        if replicas.get(&key).is_none_or(|known| known.registration.partition_epoch < registration.partition_epoch) {
            let (registration, succession) = (registration.clone(), Succession::default());
            replicas.insert(key, Replica { topic_id: topic.id, registration, succession });
        }
    }

    /// The topics and partitions of at most `count` replicas.
    pub(crate) fn first(&self, count: usize) -> Vec<(Arc<str>, i32)> {
        self.0.lock().keys().take(count).cloned().collect()
    }

    pub(super) fn remove(&self, partition: &(Arc<str>, i32)) {
        self.0.lock().remove(partition);
    }

    /// Hands a pending resignation to the opened replica, before requests find it. It could otherwise acknowledge
    /// records that its successor lacks.
    pub(super) fn opened(&self, partition: &Arc<Partition>) {
        let Some(replica) = self.0.lock().remove(&(Arc::clone(&partition.topic), partition.index)) else { return };
        if let (Role::Leader(leader), Some(isr)) = (&mut *partition.role.write(), replica.succession.proposed)
            && leader.partition_epoch == replica.registration.partition_epoch
        {
            partition.propose(leader, isr);
        }
    }

    /// Records a fetch for a partition that is not online.
    #[cold]
    pub(crate) fn record_fetch(&self, topic: &str, index: i32, follower: i32, leader_epoch: i32) {
        if let Some(Replica { registration, succession, .. }) = self.0.lock().get_mut(&(Arc::from(topic), index))
            && registration.leader_epoch == leader_epoch
            && registration.isr.contains(&follower)
        {
            succession.fetched.entry(follower).or_insert_with(time::monotonic_ms);
        }
    }

    /// The partitions in which broker `me` is an in-sync follower, by leader.
    pub(super) fn followed(&self, me: i32) -> BTreeMap<i32, BTreeSet<(Uuid, i32)>> {
        let mut followed = BTreeMap::<_, BTreeSet<_>>::new();
        for ((_, index), Replica { topic_id, registration, .. }) in &*self.0.lock() {
            if registration.leader >= 0 && registration.leader != me && registration.isr.contains(&me) {
                followed.entry(registration.leader).or_default().insert((*topic_id, *index));
            }
        }
        followed
    }

    /// The proposals with which broker `me` resigns. Each is repeated until the registration changes.
    pub(super) fn resignations(&self, me: i32) -> Vec<(Uuid, PartitionData<'static>)> {
        let mut proposals = Vec::new();
        for ((topic, index), replica) in self.0.lock().iter_mut().filter(|(_, r)| r.registration.leader == me) {
            if let Some(successors) = replica.succession.decide(time::monotonic_ms()) {
                tracing::warn!(event = "leader_resigning", %topic, partition = index, ?successors,
                    cause = "the log cannot be opened", "transferring leadership to another replica");
            }
            let Some(isr) = &replica.succession.proposed else { continue };
            let member = |id: &i32| BrokerState { broker_id: *id, broker_epoch: -1, ..BrokerState::default() };
            let mut proposal = PartitionData {
                partition_index: *index,
                leader_epoch: replica.registration.leader_epoch,
                new_isr_with_epochs: isr.iter().map(member).collect(),
                partition_epoch: replica.registration.partition_epoch,
                ..PartitionData::default()
            };
            // The only unknown field cannot be out of order.
            let _ = proposal.unknown_tagged_fields.push(RESIGN_TAG, &[]);
            proposals.push((replica.topic_id, proposal));
        }
        proposals
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_resigns_once_and_only_to_followers_with_a_log() {
        let mut succession = Succession::default();
        assert_eq!(succession.decide(60_000), None);
        succession.fetched.extend([(3, 60_000), (2, 61_000)]);
        assert_eq!(succession.decide(61_499), None);
        assert_eq!(succession.decide(61_500), Some(&vec![2, 3]));
        succession.fetched.insert(4, 62_000);
        assert_eq!(succession.decide(70_000), None);
        assert_eq!(succession.proposed, Some(vec![2, 3]));
    }
}
