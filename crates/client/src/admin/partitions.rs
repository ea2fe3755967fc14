//! Replicas and leaders of partitions: reassignments (KIP-455), leader elections (KIP-460).

use std::collections::BTreeMap;
use std::ops::Range;

use ottla_protocol::messages::alter_partition_reassignments_request::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use ottla_protocol::messages::elect_leaders_request::{ElectLeadersRequest, TopicPartitions};
use ottla_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsRequest;

use super::split::within_limit;
use super::{Admin, DescribedBroker, check_controller};
use crate::error::{Error, check};
use crate::topic_partition::TopicPartition;

/// A reassignment that is under way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionReassignment {
    /// All replicas, also those that are added or removed.
    pub replicas: Vec<i32>,
    /// Replicas that are copied.
    pub adding: Vec<i32>,
    /// Replicas that go when the new ones are in sync.
    pub removing: Vec<i32>,
}

/// How to elect a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ElectionType {
    /// The first replica, if it is in sync.
    Preferred,
    /// Any live replica of a partition without a leader. Records may be lost.
    Unclean,
}

/// A broker that [`Admin::add_replicas`] considers.
#[doc(hidden)]
#[derive(Debug, Clone, Copy)]
pub struct Candidate<'a> {
    /// Node ID.
    pub id: i32,
    /// `broker.rack`.
    pub rack: Option<&'a str>,
    /// Whether it may get new replicas. If not, only the rack of its existing replicas matters.
    pub is_available: bool,
}

impl<'a> From<&'a DescribedBroker> for Candidate<'a> {
    fn from(broker: &'a DescribedBroker) -> Self {
        Self { id: broker.id, rack: broker.rack.as_deref(), is_available: !broker.is_fenced }
    }
}

/// The outcome for each partition.
type Outcomes = BTreeMap<TopicPartition, Result<(), Error>>;

impl Admin {
    /// Begins to move partitions to other replicas, the preferred leader first; `None` cancels a reassignment. Returns
    /// when the moves have begun; [`Self::list_partition_reassignments`] shows those under way.
    ///
    /// # Errors
    /// When no broker can be reached. Each partition has its own outcome.
    pub async fn alter_partition_reassignments(
        &self,
        wanted: &BTreeMap<TopicPartition, Option<Vec<i32>>>,
    ) -> Result<Outcomes, Error> {
        self.reassign(wanted, true).await
    }

    /// As [`Self::alter_partition_reassignments`]. Without `may_change_factor`, a controller that knows KIP-860 refuses
    /// to change the replication factor of a partition.
    #[doc(hidden)]
    pub async fn reassign(
        &self,
        wanted: &BTreeMap<TopicPartition, Option<Vec<i32>>>,
        may_change_factor: bool,
    ) -> Result<Outcomes, Error> {
        within_limit(wanted.len(), |part| self.send_reassignments(wanted, part, may_change_factor)).await
    }

    /// Starts reassignments that extend the partitions of a topic to `wanted` replicas, except where too few brokers
    /// are available. `replicas` has the current replicas by partition, and is updated for each accepted reassignment,
    /// even if another one fails.
    ///
    /// Each `attempt` after 0 avoids another broker, because clients cannot see which ones are cordoned. That takes
    /// precedence over racks, so count only the refusals that the choice of brokers may have caused.
    #[doc(hidden)]
    pub async fn add_replicas(
        &self,
        topic: &str,
        replicas: &mut [Vec<i32>],
        wanted: usize,
        brokers: &[Candidate<'_>],
        attempt: usize,
    ) -> Result<(), Error> {
        let mut moves = BTreeMap::new();
        for (partition, (index, current)) in (0..).zip(replicas.iter().enumerate()) {
            if let Some(target) = extended(current, wanted, brokers, index, attempt) {
                moves.insert(TopicPartition::new(topic, partition), Some(target));
            }
        }
        if moves.is_empty() {
            return Ok(());
        }
        let (outcomes, mut result) = (self.alter_partition_reassignments(&moves).await?, Ok(()));
        for (at, outcome) in outcomes {
            let slot = usize::try_from(at.partition).ok().and_then(|index| replicas.get_mut(index));
            match (outcome, slot, moves.remove(&at).flatten()) {
                (Err(error), ..) => result = Err(error),
                (Ok(()), Some(slot), Some(target)) => *slot = target,
                _ => {}
            }
        }
        result
    }

    async fn send_reassignments(
        &self,
        wanted: &BTreeMap<TopicPartition, Option<Vec<i32>>>,
        part: Range<usize>,
        may_change_factor: bool,
    ) -> Result<Outcomes, Error> {
        let mut topics: Vec<ReassignableTopic<'_>> = Vec::new();
        for (tp, replicas) in wanted.iter().take(part.end).skip(part.start) {
            let partition = ReassignablePartition {
                partition_index: tp.partition,
                replicas: replicas.clone(),
                ..ReassignablePartition::default()
            };
            match topics.last_mut().filter(|topic| *topic.name == *tp.topic) {
                Some(topic) => topic.partitions.push(partition),
                None => topics.push(ReassignableTopic {
                    name: &tp.topic,
                    partitions: vec![partition],
                    ..ReassignableTopic::default()
                }),
            }
        }
        let timeout_ms = self.timeout_ms();
        let request = AlterPartitionReassignmentsRequest { timeout_ms, topics, ..Default::default() };
        let response = self
            .change("reassigning partitions", || async {
                let (controller, mut request) = (self.controller().await?, request.clone());
                request.allow_replication_factor_change =
                    may_change_factor || controller.version::<AlterPartitionReassignmentsRequest<'_>>()? == 0;
                let response = controller.send(&request).await?;
                check_controller(std::iter::once(response.decode()?.error_code))?;
                Ok(response)
            })
            .await?;
        self.cluster.mark_stale();
        let decoded = response.decode()?;
        check(decoded.error_code, || "the reassignment".to_owned(), decoded.error_message)?;
        let partitions = decoded.responses.iter().flat_map(|t| t.partitions.iter().map(move |p| (t.name, p)));
        let outcome = partitions.map(|(topic, p)| {
            let tp = TopicPartition::new(topic, p.partition_index);
            let outcome = check(p.error_code, || format!("partition {tp}"), p.error_message);
            (tp, outcome)
        });
        Ok(outcome.collect())
    }

    /// All reassignments that are under way.
    ///
    /// # Errors
    /// When no broker answers, or the cluster may not be described.
    pub async fn list_partition_reassignments(&self) -> Result<BTreeMap<TopicPartition, PartitionReassignment>, Error> {
        self.retrying("listing reassignments", || async {
            let request = ListPartitionReassignmentsRequest { timeout_ms: self.timeout_ms(), ..Default::default() };
            let response = self.controller().await?.send(&request).await?;
            let decoded = response.decode()?;
            check(decoded.error_code, || "the reassignments".to_owned(), decoded.error_message)?;
            let partitions = decoded.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t.name, p)));
            let found = partitions.map(|(topic, p)| {
                let reassignment = PartitionReassignment {
                    replicas: p.replicas.clone(),
                    adding: p.adding_replicas.clone(),
                    removing: p.removing_replicas.clone(),
                };
                (TopicPartition::new(topic, p.partition_index), reassignment)
            });
            Ok(found.collect())
        })
        .await
    }

    /// Elects leaders of these partitions.
    ///
    /// # Errors
    /// When no broker can be reached. Each partition has its own outcome.
    pub async fn elect_leaders(&self, how: ElectionType, partitions: &[TopicPartition]) -> Result<Outcomes, Error> {
        within_limit(partitions.len(), |part| self.send_elect_leaders(how, &partitions[part])).await
    }

    async fn send_elect_leaders(&self, how: ElectionType, partitions: &[TopicPartition]) -> Result<Outcomes, Error> {
        let mut by_topic: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        for tp in partitions {
            by_topic.entry(&tp.topic).or_default().push(tp.partition);
        }
        let topic = |(topic, partitions)| TopicPartitions { topic, partitions, ..Default::default() };
        let request = ElectLeadersRequest {
            election_type: i8::from(how == ElectionType::Unclean),
            topic_partitions: Some(by_topic.into_iter().map(topic).collect()),
            timeout_ms: self.timeout_ms(),
            ..Default::default()
        };
        let response = self
            .change("electing leaders", || async {
                let response = self.controller().await?.send(&request).await?;
                check_controller(std::iter::once(response.decode()?.error_code))?;
                Ok(response)
            })
            .await?;
        self.cluster.mark_stale();
        let decoded = response.decode()?;
        check(decoded.error_code, || "the election".to_owned(), None)?;
        let results =
            decoded.replica_election_results.iter().flat_map(|t| t.partition_result.iter().map(move |p| (t.topic, p)));
        let outcome = results.map(|(topic, p)| {
            let tp = TopicPartition::new(topic, p.partition_id);
            let outcome = check(p.error_code, || format!("partition {tp}"), p.error_message);
            (tp, outcome)
        });
        Ok(outcome.collect())
    }
}

/// `current` with further brokers, preferably from other racks, and otherwise in their order from position
/// `index + attempt`. Each `attempt` after 0 uses another one of the candidates only as a last resort.
/// `None` if no replica is missing, or too few brokers are available.
fn extended(
    current: &[i32],
    wanted: usize,
    brokers: &[Candidate<'_>],
    index: usize,
    attempt: usize,
) -> Option<Vec<i32>> {
    let candidates = brokers.iter().filter(|broker| broker.is_available && !current.contains(&broker.id));
    let avoided = attempt.checked_sub(1).and_then(|turn| candidates.cycle().nth(turn)).map(|broker| broker.id);
    let (mut replicas, first) = (current.to_vec(), index + attempt);
    while replicas.len() < wanted {
        let rotated = brokers.iter().cycle().skip(first % brokers.len().max(1)).take(brokers.len());
        let (used, unused): (Vec<&Candidate<'_>>, Vec<_>) = rotated.partition(|broker| replicas.contains(&broker.id));
        let available = unused.into_iter().filter(|broker| broker.is_available);
        let best = available.min_by_key(|broker| {
            (Some(broker.id) == avoided, used.iter().filter(|other| other.rack == broker.rack).count())
        });
        replicas.push(best?.id);
    }
    (replicas.len() > current.len()).then_some(replicas)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_replicas_keep_the_current_ones_and_prefer_other_racks() {
        let brokers = [(1, "a"), (2, "a"), (3, "b"), (4, "b"), (5, "c")].map(|(id, rack)| Candidate {
            id,
            rack: Some(rack),
            is_available: id != 5,
        });
        assert_eq!(extended(&[1], 3, &brokers, 0, 0), Some(vec![1, 3, 2]));
        assert_eq!(extended(&[1], 2, &brokers, 3, 0), Some(vec![1, 4]), "another partition chooses another broker");
        assert_eq!(extended(&[5], 3, &brokers, 0, 0), Some(vec![5, 1, 3]), "an unavailable replica stays");
        assert_eq!(extended(&[1], 5, &brokers, 0, 0), None, "too few brokers are available");
        assert_eq!(extended(&[1], 2, &[], 1, 1), None);
        assert_eq!(extended(&[3, 2, 1], 2, &brokers, 0, 0), None, "no replica is removed");
    }

    #[test]
    fn later_attempts_avoid_each_candidate_even_if_it_is_alone_in_its_rack() {
        let brokers = [(1, "a"), (2, "a"), (3, "b"), (4, "c")].map(|(id, rack)| Candidate {
            id,
            rack: Some(rack),
            is_available: true,
        });
        for index in 0..brokers.len() {
            for (attempt, omitted) in [2, 2, 3, 4, 2].into_iter().enumerate() {
                let replicas = extended(&[1], 3, &brokers, index, attempt).unwrap();
                assert!(!replicas.contains(&omitted), "partition {index}, attempt {attempt}: {replicas:?}");
                assert!(extended(&[1], 4, &brokers, index, attempt).is_some(), "a needed broker is not avoided");
            }
        }
    }
}
