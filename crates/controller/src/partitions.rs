//! CreatePartitions (37), new partitions, and the partition changes that follow when a broker is fenced, unfenced or
//! stopped.

use std::collections::{BTreeMap, BTreeSet};

use ottla_metadata::image::{PartitionRegistration, TopicImage};
use ottla_metadata::records::{MetadataRecord, PartitionChangeRecord, PartitionRecord};
use ottla_protocol::error_code::ErrorCode;
use ottla_protocol::ids::Uuid;
use ottla_protocol::messages::create_partitions_request::{CreatePartitionsRequest, CreatePartitionsTopic};
use ottla_protocol::messages::create_partitions_response::{CreatePartitionsResponse, CreatePartitionsTopicResult};
use ottla_protocol::writer::EncodeError;

use crate::configs;
use crate::decision::{Decision, RECORDS_PER_REQUEST_MAX, Refusal, View};
use crate::partition_change::{Election, NO_LEADER, PartitionChange};
use crate::placement::{UsableBroker, place};
use crate::policies::Policies;

/// First version of CreatePartitions whose clients know THROTTLING_QUOTA_EXCEEDED.
const STRICT_SINCE: i16 = 3;

/// Places new partitions on the registered brokers.
pub(crate) fn place_new(
    view: &View<'_>,
    first: usize,
    partitions: usize,
    replication_factor: i16,
) -> Result<Vec<Vec<i32>>, Refusal> {
    let usable = |b: &ottla_metadata::image::BrokerRegistration| UsableBroker {
        id: b.id,
        rack: b.rack.clone(),
        fenced: !b.is_active(),
    };
    let brokers = view.image.cluster.brokers.values().filter(|b| !b.is_cordoned());
    let brokers: Vec<UsableBroker> = brokers.map(|b| usable(b)).collect();
    place(&brokers, first, partitions, replication_factor, view.random_u64())
        .map_err(|e| Refusal::new(ErrorCode::InvalidReplicationFactor, e.to_string()))
}

/// The record of a new partition. Its ISR is the active replicas, and the first of them is the leader.
pub(crate) fn new_partition(
    view: &View<'_>,
    topic_id: Uuid,
    partition_id: i32,
    replicas: Vec<i32>,
) -> Result<PartitionRecord, Refusal> {
    let bad = |message: String| Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
    if replicas.is_empty() {
        return bad("The manual partition assignment includes an empty replica list.".to_owned());
    }
    if replicas.iter().collect::<BTreeSet<_>>().len() != replicas.len() {
        return bad(format!("The manual partition assignment of partition {partition_id} includes a broker twice."));
    }
    let brokers = &view.image.cluster.brokers;
    if let Some(id) = replicas.iter().find(|id| !brokers.contains_key(id)) {
        return bad(format!("The manual partition assignment includes broker {id}, but no such broker is registered."));
    }
    check_not_cordoned(view, &replicas)?;
    let isr: Vec<i32> = replicas.iter().copied().filter(|id| may_lead(view, *id)).collect();
    let Some(leader) = isr.first().copied() else {
        return bad(format!(
            "All brokers specified in the manual partition assignment for partition {partition_id} are fenced or in controlled shutdown."
        ));
    };
    let directories = replicas.iter().map(|id| default_directory(view, *id)).collect();
    Ok(PartitionRecord {
        partition_id,
        topic_id,
        replicas,
        isr,
        leader,
        leader_epoch: 0,
        partition_epoch: 0,
        directories,
        ..Default::default()
    })
}

/// Checks that each of the brokers has a log directory that accepts new replicas.
pub(crate) fn check_not_cordoned(view: &View<'_>, brokers: &[i32]) -> Result<(), Refusal> {
    let is_cordoned = |id: &&i32| view.image.cluster.broker(**id).is_some_and(|broker| broker.is_cordoned());
    let Some(id) = brokers.iter().find(is_cordoned) else { return Ok(()) };
    let message =
        format!("The manual partition assignment includes broker {id}, but all its log directories are cordoned.");
    Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message))
}

/// Log directory of a new replica: the only uncordoned directory of its broker. A broker with several such directories
/// chooses one and reports it later (AssignReplicasToDirs).
pub(crate) fn default_directory(view: &View<'_>, broker: i32) -> Uuid {
    let Some(broker) = view.image.cluster.broker(broker) else { return Uuid::UNASSIGNED_DIRECTORY };
    let mut open = broker.log_dirs.iter().filter(|dir| !broker.cordoned_log_dirs.contains(dir));
    match (open.next(), open.next()) {
        (Some(only), None) => *only,
        _ => Uuid::UNASSIGNED_DIRECTORY,
    }
}

/// Whether a broker may lead: it is registered, not fenced and not in controlled shutdown.
pub(crate) fn may_lead(view: &View<'_>, broker: i32) -> bool {
    view.image.cluster.broker(broker).is_some_and(|b| b.is_active())
}

/// A change of a partition that keeps its ISR and elects a leader.
pub(crate) fn change<'a>(
    view: &View<'_>,
    topic: &TopicImage,
    partition_id: i32,
    partition: &'a PartitionRegistration,
    may_lead: &'a dyn Fn(i32) -> bool,
) -> PartitionChange<'a> {
    let unclean = may_elect_uncleanly(view, topic, partition);
    PartitionChange {
        topic_id: topic.id,
        partition_id,
        partition,
        may_lead,
        election: if unclean { Election::Unclean } else { Election::Online },
        min_isr: configs::min_insync_replicas(view, &topic.name),
        elr_enabled: configs::elr_enabled(view.image),
        target_isr: partition.isr.clone(),
        target_replicas: partition.replicas.clone(),
        target_adding: partition.adding_replicas.clone(),
        target_removing: partition.removing_replicas.clone(),
        new_directories: BTreeMap::new(),
        unclean_shutdown: None,
        outdated: None,
        recovery_state: None,
        directories: None,
        lost: lost_replicas(view, partition),
    }
}

/// Whether the topic allows unclean elections, and the session of every replica with all committed records has expired.
pub(crate) fn may_elect_uncleanly(view: &View<'_>, topic: &TopicImage, partition: &PartitionRegistration) -> bool {
    let may_return = |id: &i32| view.sessions.is_awaited(*id) && is_counted(partition, *id);
    configs::unclean_leader_election(view, &topic.name) && !partition.replicas.iter().any(may_return)
}

/// Replicas whose log directory is offline.
fn lost_replicas(view: &View<'_>, partition: &PartitionRegistration) -> Vec<i32> {
    let is_lost = |id: &i32| {
        let broker = view.image.cluster.broker(*id);
        broker.zip(partition.directory_of(*id)).is_some_and(|(broker, dir)| !broker.has_online_dir(dir))
    };
    partition.replicas.iter().copied().filter(|id| is_lost(id)).collect()
}

/// Collects the changes of the partitions of a broker.
fn for_partitions_of(
    view: &View<'_>,
    broker: i32,
    mut visit: impl FnMut(&TopicImage, i32, &PartitionRegistration) -> Option<MetadataRecord>,
) -> Vec<MetadataRecord> {
    view.broker_partitions.get(view.image, broker).filter_map(|(t, id, p)| visit(t, id, p)).collect()
}

/// Collects the changes of all partitions of the cluster.
fn for_each_partition(
    view: &View<'_>,
    mut visit: impl FnMut(&TopicImage, i32, &PartitionRegistration) -> Option<MetadataRecord>,
) -> Vec<MetadataRecord> {
    let topics = view.image.topics.iter();
    topics
        .flat_map(|t| t.partitions.iter().map(move |(id, p)| (t, *id, p)))
        .filter_map(|(t, id, p)| visit(t, id, p))
        .collect()
}

/// Removes a broker from every ISR and every leadership.
pub(crate) fn broker_gone(view: &View<'_>, broker: i32) -> Vec<MetadataRecord> {
    without_brokers(view, broker, &[broker], None)
}

/// As [`broker_gone`], but without unclean elections: the broker is about to return with its logs.
pub(crate) fn broker_restarted(view: &View<'_>, broker: i32) -> Vec<MetadataRecord> {
    without_brokers(view, broker, &[broker], Some(Election::Online))
}

/// Removes the brokers that are `gone` from the partitions that have one of them, `broker`, in their ISR.
pub(crate) fn without_brokers(
    view: &View<'_>,
    broker: i32,
    gone: &[i32],
    election: Option<Election>,
) -> Vec<MetadataRecord> {
    let others = |id: i32| !gone.contains(&id) && may_lead(view, id);
    for_partitions_of(view, broker, |topic, id, partition| {
        if partition.leader != broker && !partition.isr.contains(&broker) {
            return None;
        }
        let mut change = change(view, topic, id, partition, &others);
        change.election = election.unwrap_or(change.election);
        change.target_isr.retain(|r| !gone.contains(r));
        change.build().map(MetadataRecord::from)
    })
}

/// Elects leaders of the offline partitions that have a replica on `broker`, which becomes active.
pub(crate) fn broker_back(view: &View<'_>, broker: i32) -> Vec<MetadataRecord> {
    let with_it = |id: i32| id == broker || may_lead(view, id);
    for_partitions_of(view, broker, |topic, id, partition| {
        if partition.leader >= 0 || !partition.has_replica(broker) {
            return None;
        }
        change(view, topic, id, partition, &with_it).build().map(MetadataRecord::from)
    })
}

/// Removes a broker from every ISR and ELR after an unclean shutdown: it may have lost acknowledged records.
pub(crate) fn broker_stopped_uncleanly(view: &View<'_>, broker: i32) -> Vec<MetadataRecord> {
    let others = |id: i32| id != broker && may_lead(view, id);
    for_partitions_of(view, broker, |topic, id, partition| {
        if !partition.isr.contains(&broker) && !partition.elr.contains(&broker) {
            return None;
        }
        let mut change = change(view, topic, id, partition, &others);
        change.target_isr.retain(|r| *r != broker);
        change.unclean_shutdown = Some(broker);
        // As the last known leader it still has more records than any replica outside the ISR.
        change.election = Election::Online;
        change.build().map(MetadataRecord::from)
    })
}

/// Removes a broker from every ISR and ELR, and as last known leader, because its log directories are an earlier copy.
/// A partition keeps it if no other log can have more committed records.
pub(crate) fn broker_is_outdated(view: &View<'_>, broker: i32) -> Vec<MetadataRecord> {
    let others = |id: i32| id != broker && may_lead(view, id);
    for_partitions_of(view, broker, |topic, id, partition| {
        if !is_counted(partition, broker) {
            return None;
        }
        let mut change = change(view, topic, id, partition, &others);
        change.target_isr.retain(|r| *r != broker);
        change.unclean_shutdown = Some(broker);
        change.outdated = (!may_elect_any_log(view, topic, id, partition)).then_some(broker);
        change.build().map(MetadataRecord::from)
    })
}

/// Whether a replica that has lost its log is as good as any other: it is the only one, or nothing was ever committed.
pub(crate) fn may_elect_any_log(
    view: &View<'_>,
    topic: &TopicImage,
    partition_id: i32,
    partition: &PartitionRegistration,
) -> bool {
    partition.replicas.len() == 1
        || view.unreplicated.contains(topic.id, partition_id)
            && configs::elr_enabled(view.image)
            && configs::min_insync_replicas(view, &topic.name) > 1
}

/// Records before the ELR is disabled: the ISR of a partition without a leader gets the replicas that may lead again,
/// as elections then ask the ISR alone.
pub(crate) fn elr_as_isr(view: &View<'_>) -> Vec<MetadataRecord> {
    for_each_partition(view, |image, partition_id, partition| {
        let lists = [&partition.elr, &partition.last_known_elr];
        let mut eligible = lists.into_iter().find(|list| !list.is_empty()).cloned()?;
        // Apache Kafka may have stored -1 as the last known leader.
        eligible.retain(|replica| partition.has_replica(*replica));
        let isr = (partition.leader == NO_LEADER && partition.isr.is_empty()).then_some(eligible);
        let (eligible_leader_replicas, last_known_elr) = (Some(Vec::new()), Some(Vec::new()));
        let change = PartitionChangeRecord {
            partition_id,
            topic_id: image.id,
            isr,
            eligible_leader_replicas,
            last_known_elr,
            ..Default::default()
        };
        Some(change.into())
    })
}

/// Whether an election may rely on the log of a replica: it is in the ISR or ELR, or the last known leader.
pub(crate) fn is_counted(partition: &PartitionRegistration, broker: i32) -> bool {
    [&partition.isr, &partition.elr, &partition.last_known_elr].iter().any(|list| list.contains(&broker))
}

/// Removes the replicas in offline log directories of a broker from their ISRs.
pub(crate) fn directories_offline(view: &View<'_>, broker: i32, offline: &[Uuid]) -> Vec<MetadataRecord> {
    let others = |id: i32| id != broker && may_lead(view, id);
    for_partitions_of(view, broker, |topic, id, partition| {
        let lost = partition.directory_of(broker).is_some_and(|d| offline.contains(&d));
        if !lost || (partition.leader != broker && !partition.isr.contains(&broker)) {
            return None;
        }
        let mut change = change(view, topic, id, partition, &others);
        change.target_isr.retain(|r| *r != broker);
        change.build().map(MetadataRecord::from)
    })
}

/// Whether a broker leads any partition.
pub(crate) fn leads_any(view: &View<'_>, broker: i32) -> bool {
    view.broker_partitions.get(view.image, broker).any(|(_, _, partition)| partition.leader == broker)
}

/// Adds partitions to topics. Each topic succeeds or fails by itself.
pub(crate) fn create_partitions(
    view: &View<'_>,
    request: &CreatePartitionsRequest<'_>,
    version: i16,
) -> Result<Decision, EncodeError> {
    let mut names: BTreeMap<&str, usize> = BTreeMap::new();
    for topic in &request.topics {
        *names.entry(topic.name).or_default() += 1;
    }
    let count = request.topics.iter().fold(0, |sum: usize, topic| sum.saturating_add(added_count(view, topic)));
    let too_many = (count > RECORDS_PER_REQUEST_MAX).then(|| Refusal::too_many_records("partitions", count));
    let mut policies = Policies::new(view);
    let mut outcomes: Vec<(&str, Result<Vec<PartitionRecord>, Refusal>)> = Vec::new();
    for topic in &request.topics {
        let Some(count) = names.remove(topic.name) else { continue };
        let outcome = match &too_many {
            Some(refusal) => Err(refusal.clone()),
            None if count > 1 => Err(Refusal::new(ErrorCode::InvalidRequest, "Duplicate topic name.")),
            None => added_partitions(view, topic).and_then(|added| {
                policies.check_partitions(topic.name, added.len())?;
                view.mutations.take(added.len(), version >= STRICT_SINCE)?;
                policies.add_partitions(topic.name, added.len());
                Ok(added)
            }),
        };
        outcomes.push((topic.name, outcome));
    }
    let results = outcomes
        .iter()
        .map(|(name, outcome)| CreatePartitionsTopicResult {
            name,
            error_code: outcome.as_ref().err().map_or(ErrorCode::None, |r| r.error) as i16,
            error_message: outcome.as_ref().err().map(|r| r.message.as_str()),
            ..Default::default()
        })
        .collect();
    let throttle_time_ms = view.mutations.throttle_ms();
    let response = CreatePartitionsResponse { throttle_time_ms, results, ..Default::default() };
    let mut decision = Decision::new(Vec::new(), &response, version)?;
    if !request.validate_only {
        decision.records =
            outcomes.into_iter().filter_map(|(_, o)| o.ok()).flatten().map(MetadataRecord::from).collect();
    }
    Ok(decision)
}

/// Number of partitions that a request adds to a topic.
fn added_count(view: &View<'_>, request: &CreatePartitionsTopic<'_>) -> usize {
    let present = view.image.topics.by_name(request.name).map(|topic| topic.partitions.len());
    present.map_or(0, |present| usize::try_from(request.count).unwrap_or(0).saturating_sub(present))
}

fn added_partitions(view: &View<'_>, request: &CreatePartitionsTopic<'_>) -> Result<Vec<PartitionRecord>, Refusal> {
    crate::remote_log_metadata::check_unused(view, request.name)?;
    let topic = view.image.topics.by_name(request.name).ok_or_else(|| {
        Refusal::new(ErrorCode::UnknownTopicOrPartition, "This server does not host this topic-partition.")
    })?;
    let present = topic.partitions.len();
    let wanted = usize::try_from(request.count).unwrap_or(0);
    if wanted <= present {
        let message = if wanted == present {
            format!("Topic already has {present} partition(s).")
        } else {
            let name = request.name;
            format!(
                "The topic {name} currently has {present} partition(s); {} would not be an increase.",
                request.count
            )
        };
        return Err(Refusal::new(ErrorCode::InvalidPartitions, message));
    }
    let added = wanted - present;
    let factor = topic.partitions.values().next().map_or(1, |p| p.replicas.len());
    let assignments = match &request.assignments {
        None => place_new(view, present, added, i16::try_from(factor).unwrap_or(i16::MAX))?,
        Some(manual) => {
            let assignments: Vec<Vec<i32>> = manual.iter().map(|a| a.broker_ids.clone()).collect();
            if assignments.len() != added || assignments.iter().any(|replicas| replicas.len() != factor) {
                let message = format!(
                    "Attempted to add {added} additional partition(s), but the manual assignment must specify exactly that many, each with {factor} replica(s)."
                );
                return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
            }
            assignments
        }
    };
    let first = i32::try_from(present).unwrap_or(i32::MAX);
    (first..).zip(assignments).map(|(id, replicas)| new_partition(view, topic.id, id, replicas)).collect()
}

#[cfg(test)]
#[path = "partitions_tests.rs"]
mod tests;
