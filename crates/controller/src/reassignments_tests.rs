use ottla_metadata::records::{PartitionRecord, TopicRecord};
use ottla_protocol::ids::Uuid;
use ottla_protocol::messages::alter_partition_reassignments_request::ReassignableTopic;
use ottla_protocol::messages::alter_partition_request as isr_q;
use ottla_protocol::messages::elect_leaders_request::ElectLeadersRequest;

use super::*;
use crate::alter_partition::alter_partition;
use crate::brokers::fence;
use crate::elect_leaders::elect_leaders;
use crate::testing::{Cluster, decode, registered};

const TOPIC: Uuid = Uuid([9; 16]);

/// Four brokers, and a partition with replicas 1, 2 and 3.
fn cluster() -> Cluster {
    let mut cluster = Cluster::new(4);
    let partition = PartitionRecord {
        partition_id: 0,
        topic_id: TOPIC,
        replicas: vec![1, 2, 3],
        isr: vec![1, 2, 3],
        leader: 1,
        directories: [1, 2, 3].map(directory).to_vec(),
        ..Default::default()
    };
    cluster.apply(&[TopicRecord { name: "orders".into(), topic_id: TOPIC }.into(), partition.into()]);
    cluster
}

/// The only log directory of a broker.
fn directory(broker: u8) -> Uuid {
    Uuid([broker + 50; 16])
}

fn partition(cluster: &Cluster) -> PartitionRegistration {
    cluster.image.topics.by_id(TOPIC).expect("there").partitions[&0].clone()
}

fn reassign(cluster: &mut Cluster, id: i32, replicas: Option<&[i32]>, may_change_factor: bool) -> i16 {
    let partition =
        ReassignablePartition { partition_index: id, replicas: replicas.map(<[i32]>::to_vec), ..Default::default() };
    let topic = ReassignableTopic { name: "orders", partitions: vec![partition], ..Default::default() };
    let request = AlterPartitionReassignmentsRequest {
        allow_replication_factor_change: may_change_factor,
        topics: vec![topic],
        ..Default::default()
    };
    let (body, _) = cluster.run(|view| alter(view, &request, 1));
    let response: AlterPartitionReassignmentsResponse<'_> = decode(&body, 1);
    response.responses[0].partitions[0].error_code
}

/// Replicas that the listed reassignment adds and removes.
fn listed(cluster: &mut Cluster) -> Option<(Vec<i32>, Vec<i32>)> {
    let (body, _) = cluster.run(|view| list(view, &ListPartitionReassignmentsRequest::default(), 0));
    let response: ListPartitionReassignmentsResponse<'_> = decode(&body, 0);
    let partition = response.topics.first()?.partitions.first()?;
    Some((partition.adding_replicas.clone(), partition.removing_replicas.clone()))
}

/// The leader proposes an ISR; returns the error code.
fn propose(cluster: &mut Cluster, isr: &[i32]) -> i16 {
    let current = partition(cluster);
    let state = |id: &i32| isr_q::BrokerState { broker_id: *id, broker_epoch: -1, ..Default::default() };
    let wanted = isr_q::PartitionData {
        leader_epoch: current.leader_epoch,
        partition_epoch: current.partition_epoch,
        new_isr_with_epochs: isr.iter().map(state).collect(),
        ..Default::default()
    };
    let topic = isr_q::TopicData { topic_id: TOPIC, partitions: vec![wanted], ..Default::default() };
    let request = isr_q::AlterPartitionRequest {
        broker_id: current.leader,
        broker_epoch: i64::from(100 + current.leader),
        topics: vec![topic],
        ..Default::default()
    };
    let (body, _) = cluster.run(|view| alter_partition(view, &request, 3));
    let response: ottla_protocol::messages::alter_partition_response::AlterPartitionResponse<'_> = decode(&body, 3);
    response.topics[0].partitions[0].error_code
}

/// (replicas, adding, removing) during a reassignment.
fn ongoing(cluster: &Cluster) -> Option<(Vec<i32>, Vec<i32>, Vec<i32>)> {
    let partition = partition(cluster);
    partition.is_reassigning().then_some((partition.replicas, partition.adding_replicas, partition.removing_replicas))
}

#[test]
fn a_reassignment_completes_when_the_added_replicas_are_in_sync() {
    let mut cluster = cluster();
    assert_eq!(reassign(&mut cluster, 0, Some(&[3, 4]), true), 0);
    assert_eq!(ongoing(&cluster), Some((vec![3, 4, 1, 2], vec![4], vec![1, 2])));
    assert_eq!(listed(&mut cluster), Some((vec![4], vec![1, 2])));
    let during = partition(&cluster);
    assert_eq!((during.leader, during.directory_of(4)), (1, Some(directory(4))));
    assert_eq!(propose(&mut cluster, &[1, 2, 2]), ErrorCode::InvalidRequest as i16, "a replica stands twice");
    // The leader is among the removed replicas, so another one is elected.
    assert_eq!(propose(&mut cluster, &[1, 2, 3, 4]), ErrorCode::NewLeaderElected as i16);
    let after = partition(&cluster);
    assert_eq!((after.replicas, after.isr, after.leader), (vec![3, 4], vec![3, 4], 3));
    assert_eq!(after.directories, [directory(3), directory(4)]);
    assert!(after.leader_epoch > during.leader_epoch);
    assert_eq!((ongoing(&cluster), listed(&mut cluster)), (None, None));
}

/// Apache Kafka 4.4 ended with "The lengths for replicas and directories do not match" at such a record without them.
#[test]
fn a_change_of_the_replicas_names_their_directories() {
    for (target, expected) in [(&[1, 2][..], &[1, 2][..]), (&[3, 2, 1], &[3, 2, 1]), (&[3, 4], &[3, 4, 1, 2])] {
        let cluster = cluster();
        let (old, may_lead) = (partition(&cluster), |_| true);
        let topic = cluster.image.topics.by_id(TOPIC).expect("there");
        let mut change = crate::partitions::change(&cluster.view(&|| [0; 16]), topic, 0, &old, &may_lead);
        change.target_replicas = expected.iter().map(|broker| i32::from(*broker)).collect();
        change.target_isr.retain(|broker| target.contains(broker));
        change.new_directories.insert(4, directory(4));
        let directories = change.build().expect("a change").directories;
        assert_eq!(directories, Some(expected.iter().copied().map(directory).collect()), "to {target:?}");
    }
}

#[test]
fn replicas_that_are_only_removed_leave_at_once() {
    let mut cluster = cluster();
    let before = partition(&cluster);
    assert_eq!(reassign(&mut cluster, 0, Some(&[1, 2]), true), 0);
    let after = partition(&cluster);
    assert_eq!((after.replicas.clone(), after.isr.clone(), after.leader), (vec![1, 2], vec![1, 2], 1));
    assert_eq!(after.leader_epoch, before.leader_epoch + 1, "fetches of the removed replica are refused");
}

#[test]
fn a_cancelled_reassignment_restores_the_replicas() {
    let mut cluster = cluster();
    assert_eq!(reassign(&mut cluster, 0, None, true), ErrorCode::NoReassignmentInProgress as i16);
    assert_eq!(reassign(&mut cluster, 0, Some(&[4, 2, 3]), true), 0);
    assert_eq!(reassign(&mut cluster, 0, None, true), 0);
    let mut replicas = partition(&cluster).replicas;
    replicas.sort_unstable();
    assert_eq!((replicas, ongoing(&cluster)), (vec![1, 2, 3], None));
}

#[test]
fn every_refusal_has_kafkas_code() {
    let mut cluster = cluster();
    let invalid = ErrorCode::InvalidReplicaAssignment as i16;
    assert_eq!(reassign(&mut cluster, 7, Some(&[1]), true), ErrorCode::UnknownTopicOrPartition as i16);
    for replicas in [&[][..], &[1, 1], &[1, 9]] {
        assert_eq!(reassign(&mut cluster, 0, Some(replicas), true), invalid, "{replicas:?}");
    }
    assert_eq!(reassign(&mut cluster, 0, Some(&[1, 2]), false), ErrorCode::InvalidReplicationFactor as i16);
    assert_eq!(reassign(&mut cluster, 0, Some(&[4, 2, 3]), false), 0);
}

/// The only replica in sync beside the leader left at once, while another one that stays was behind.
#[test]
fn a_smaller_replication_factor_waits_for_the_replicas_that_stay() {
    let mut cluster = cluster();
    assert_eq!(propose(&mut cluster, &[1, 2]), 0);
    assert_eq!(reassign(&mut cluster, 0, Some(&[2, 3]), true), 0);
    assert!(partition(&cluster).isr.contains(&1), "3 is behind");
    assert_eq!(propose(&mut cluster, &[1, 2, 3]), ErrorCode::NewLeaderElected as i16);
    assert_eq!(partition(&cluster).replicas, [2, 3]);
}

/// A replica kept its place in the ELR after it had left the partition. Added again, it was elected with an empty log.
#[test]
fn a_replica_that_leaves_the_partition_leaves_the_elr() {
    let mut cluster = cluster();
    cluster.options.min_insync_replicas = 2;
    cluster.apply(&[registered(5).into()]);
    let gone = |cluster: &mut Cluster, id: i32| {
        let broker = cluster.image.cluster.broker(id).expect("registered").clone();
        cluster.decide(|view| fence(view, &broker), Clone::clone);
    };
    assert_eq!(propose(&mut cluster, &[1]), 0);
    [2, 3].iter().for_each(|id| gone(&mut cluster, *id));
    assert_eq!(reassign(&mut cluster, 0, Some(&[1, 4, 5]), true), 0);
    assert_eq!(propose(&mut cluster, &[1, 4]), 0);
    assert_eq!(reassign(&mut cluster, 0, None, true), 0);
    let elr_within_replicas = |cluster: &Cluster| {
        let partition = partition(cluster);
        assert!(partition.elr.iter().all(|r| partition.replicas.contains(r)), "{partition:?}");
    };
    elr_within_replicas(&cluster);
    assert_eq!(reassign(&mut cluster, 0, Some(&[1, 4, 5]), true), 0);
    elr_within_replicas(&cluster);
    assert!(!partition(&cluster).elr.contains(&4), "its log is empty");
    gone(&mut cluster, 1);
    elr_within_replicas(&cluster);
    assert_eq!(partition(&cluster).leader, -1);
}

/// Added replicas come first in the list, and may have copied nothing.
#[test]
fn an_unclean_election_prefers_the_replicas_that_were_there_before() {
    let mut cluster = cluster();
    assert_eq!(propose(&mut cluster, &[1]), 0);
    assert_eq!(reassign(&mut cluster, 0, Some(&[4, 1]), true), 0);
    let broker = cluster.image.cluster.broker(1).expect("registered").clone();
    cluster.decide(|view| fence(view, &broker), Clone::clone);
    assert_eq!(partition(&cluster).leader, -1);
    let request = ElectLeadersRequest { election_type: 1, topic_partitions: None, ..Default::default() };
    cluster.run(|view| elect_leaders(view, &request, 2));
    assert_eq!(partition(&cluster).leader, 2);
}

#[test]
fn a_cordoned_broker_keeps_its_replicas_and_gets_no_new_ones() {
    let mut cluster = cluster();
    for id in [3, 4] {
        let mut broker = registered(id);
        broker.cordoned_log_dirs = Some(broker.log_dirs.clone());
        cluster.apply(&[broker.into()]);
    }
    let refused = ErrorCode::InvalidReplicaAssignment;
    assert_eq!(reassign(&mut cluster, 0, Some(&[1, 2, 4]), true), refused.code());
    assert_eq!(reassign(&mut cluster, 0, Some(&[3, 2, 1]), true), 0);
    let created = crate::partitions::new_partition(&cluster.view(&|| [0; 16]), TOPIC, 1, vec![1, 4]);
    assert_eq!(created.err().map(|refusal| refusal.error), Some(refused));
}
