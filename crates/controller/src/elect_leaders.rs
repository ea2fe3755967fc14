//! ElectLeaders (43): elects the preferred replica of partitions, or any live replica of partitions without a leader
//! (KIP-460).

use std::collections::BTreeSet;

use ottla_metadata::image::TopicImage;
use ottla_metadata::records::{MetadataRecord, PartitionChangeRecord};
use ottla_protocol::error_code::ErrorCode;
use ottla_protocol::messages::elect_leaders_request::ElectLeadersRequest;
use ottla_protocol::messages::elect_leaders_response::{ElectLeadersResponse, PartitionResult, ReplicaElectionResult};
use ottla_protocol::writer::EncodeError;

use crate::decision::{Decision, Refusal, View};
use crate::directories::has_failed;
use crate::partition_change::{Election, NO_LEADER};
use crate::partitions::{change, may_lead};

/// `ElectionType` of a request for preferred leaders.
const PREFERRED: i8 = 0;
/// `ElectionType` of a request for unclean elections.
const UNCLEAN: i8 = 1;

/// A partition of the request, and the outcome of its election.
type Elected = (i32, Result<(), Refusal>);

/// Elects a leader for each partition of the request. Without partitions, for all partitions that need one.
pub(crate) fn elect_leaders(
    view: &View<'_>,
    request: &ElectLeadersRequest<'_>,
    version: i16,
) -> Result<Decision, EncodeError> {
    let election = match request.election_type {
        PREFERRED => Election::Preferred,
        UNCLEAN => Election::Unclean,
        _ => {
            let error_code = ErrorCode::InvalidRequest as i16;
            return Decision::new(vec![], &ElectLeadersResponse { error_code, ..Default::default() }, version);
        }
    };
    let mut records: Vec<MetadataRecord> = Vec::new();
    let mut elected: Vec<(&str, Vec<Elected>)> = Vec::new();
    let mut elect_one = |topic: Option<&TopicImage>, name: &str, id: i32| {
        let outcome = elect(view, topic, name, id, election);
        outcome.map(|record| records.push(record.into()))
    };
    match &request.topic_partitions {
        Some(topics) => {
            let mut seen = BTreeSet::new();
            for wanted in topics {
                let topic = view.image.topics.by_name(wanted.topic).map(AsRef::as_ref);
                let ids = wanted.partitions.iter().copied().filter(|id| seen.insert((wanted.topic, *id)));
                let partitions = ids.map(|id| (id, elect_one(topic, wanted.topic, id)));
                elected.push((wanted.topic, partitions.collect()));
            }
        }
        None => {
            for topic in view.image.topics.iter() {
                let outcomes = topic.partitions.keys().map(|id| (*id, elect_one(Some(topic), &topic.name, *id)));
                let is_needed = |(_, outcome): &Elected| !matches!(outcome, Err(refusal) if refusal.error == ErrorCode::ElectionNotNeeded);
                let needed: Vec<Elected> = outcomes.filter(is_needed).collect();
                if !needed.is_empty() {
                    elected.push((&topic.name, needed));
                }
            }
        }
    }
    let results = elected.iter().map(|(topic, partitions)| ReplicaElectionResult {
        topic,
        partition_result: partitions.iter().map(result).collect(),
        ..Default::default()
    });
    let response = ElectLeadersResponse { replica_election_results: results.collect(), ..Default::default() };
    let body = Decision::new(Vec::new(), &response, version)?.body;
    Ok(Decision { records, body })
}

fn result((partition_id, outcome): &Elected) -> PartitionResult<'_> {
    let refusal = outcome.as_ref().err();
    PartitionResult {
        partition_id: *partition_id,
        error_code: refusal.map_or(ErrorCode::None, |r| r.error) as i16,
        error_message: refusal.map(|r| r.message.as_str()),
        ..Default::default()
    }
}

fn elect(
    view: &View<'_>,
    topic: Option<&TopicImage>,
    name: &str,
    id: i32,
    election: Election,
) -> Result<PartitionChangeRecord, Refusal> {
    let unknown = |message: String| Refusal::new(ErrorCode::UnknownTopicOrPartition, message);
    // Each partition of the request repeats the message, and no topic has a longer name.
    let topic = topic.ok_or_else(|| unknown(format!("No such topic as {name:.249}")))?;
    let partition = topic.partitions.get(&id).ok_or_else(|| unknown(format!("No such partition as {name}-{id}")))?;
    let is_needed = match election {
        Election::Preferred => partition.replicas.first() != Some(&partition.leader),
        _ => partition.leader == NO_LEADER,
    };
    if !is_needed {
        let message = "Leader election not needed for topic partition.";
        return Err(Refusal::new(ErrorCode::ElectionNotNeeded, message));
    }
    let alive = |id: i32| may_lead(view, id);
    let mut change = change(view, topic, id, partition, &alive);
    change.election = election;
    let can_lead = |r: &i32| alive(*r) && !change.lost.contains(r);
    if election == Election::Unclean && !partition.replicas.iter().any(can_lead) {
        // The only live replica may have a new log in place of a lost one. The operator wants it all the same.
        let replaced = change.lost.iter().copied().find(|r| alive(*r) && !has_failed(view, partition, *r));
        change.lost.retain(|r| Some(*r) != replaced);
        change.target_isr.retain(|r| Some(*r) != replaced);
        change.outdated = replaced;
    }
    change.build().ok_or_else(|| match election {
        Election::Preferred => {
            let message = "The preferred leader was not available.";
            Refusal::new(ErrorCode::PreferredLeaderNotAvailable, message)
        }
        _ => {
            let message = "Eligible topic partition leaders are not available.";
            Refusal::new(ErrorCode::EligibleLeadersNotAvailable, message)
        }
    })
}

#[cfg(test)]
mod tests {
    use ottla_metadata::records::{PartitionRecord, TopicRecord};
    use ottla_protocol::ids::Uuid;
    use ottla_protocol::messages::elect_leaders_request::TopicPartitions;

    use super::*;
    use crate::testing::{Cluster, decode};

    const TOPIC: Uuid = Uuid([9; 16]);

    /// Three brokers, and partitions with replicas 1 and 2, ISR and leader.
    fn cluster(partitions: &[(&[i32], i32)]) -> Cluster {
        let mut cluster = Cluster::new(3);
        cluster.apply(&[TopicRecord { name: "orders".into(), topic_id: TOPIC }.into()]);
        for (partition_id, (isr, leader)) in (0..).zip(partitions) {
            let partition = PartitionRecord {
                partition_id,
                topic_id: TOPIC,
                replicas: vec![1, 2],
                isr: isr.to_vec(),
                leader: *leader,
                directories: vec![Uuid::UNASSIGNED_DIRECTORY; 2],
                ..Default::default()
            };
            cluster.apply(&[partition.into()]);
        }
        cluster
    }

    /// (partition, error) of each result.
    fn elect(cluster: &mut Cluster, election_type: i8, partitions: Option<&[i32]>) -> Vec<(i32, i16)> {
        let topics = partitions
            .map(|ids| vec![TopicPartitions { topic: "orders", partitions: ids.to_vec(), ..Default::default() }]);
        let request = ElectLeadersRequest { election_type, topic_partitions: topics, ..Default::default() };
        let (body, _) = cluster.run(|view| elect_leaders(view, &request, 2));
        let response: ElectLeadersResponse<'_> = decode(&body, 2);
        let results = response.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
        results.map(|result| (result.partition_id, result.error_code)).collect()
    }

    fn leader(cluster: &Cluster, id: i32) -> i32 {
        cluster.image.topics.by_id(TOPIC).expect("there").partitions[&id].leader
    }

    #[test]
    fn the_preferred_leader_is_elected_if_it_is_in_the_isr() {
        let mut cluster = cluster(&[(&[1, 2], 2), (&[2], 2), (&[1, 2], 1)]);
        let unavailable = ErrorCode::PreferredLeaderNotAvailable as i16;
        let not_needed = ErrorCode::ElectionNotNeeded as i16;
        let unknown = ErrorCode::UnknownTopicOrPartition as i16;
        let results = elect(&mut cluster, 0, Some(&[0, 1, 2, 7]));
        assert_eq!(results, [(0, 0), (1, unavailable), (2, not_needed), (7, unknown)]);
        assert_eq!((leader(&cluster, 0), leader(&cluster, 1)), (1, 2));
    }

    #[test]
    fn without_partitions_only_needed_elections_are_reported() {
        let mut cluster = cluster(&[(&[1, 2], 2), (&[1, 2], 1)]);
        assert_eq!(elect(&mut cluster, 0, None), [(0, 0)]);
        assert_eq!(elect(&mut cluster, 0, None), []);
    }

    #[test]
    fn an_unclean_election_needs_a_partition_without_a_leader() {
        let mut cluster = cluster(&[(&[], -1), (&[2], 2)]);
        assert_eq!(elect(&mut cluster, 1, Some(&[0, 1])), [(0, 0), (1, ErrorCode::ElectionNotNeeded as i16)]);
        let partition = cluster.image.topics.by_id(TOPIC).expect("there").partitions[&0].clone();
        assert_eq!((partition.leader, partition.isr, partition.leader_recovery_state), (1, vec![1], 1));
    }
}
