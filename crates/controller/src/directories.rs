//! AssignReplicasToDirs (73): a broker reports the log directory of each replica (KIP-858).
//!
//! | the directory in the metadata | the log in the reported one | what follows |
//! |---|---|---|
//! | is registered | moved there (AlterReplicaLogDirs) | the assignment |
//! | failed while the process runs | was there before: the process creates no other | the assignment |
//! | is not registered | is new and empty: the disk was replaced, or is not mounted | the replica leaves ISR and ELR, and is not the last known leader |
//!
//! If a partition without a leader waits for that replica, the assignment is refused, so that the old directory is
//! still known when its disk comes back. An unclean election ends the wait. A partition that has never
//! committed a record does not wait.

use ottla_metadata::image::PartitionRegistration;
use ottla_metadata::records::{MetadataRecord, PartitionChangeRecord};
use ottla_protocol::error_code::ErrorCode;
use ottla_protocol::ids::Uuid;
use ottla_protocol::messages::assign_replicas_to_dirs_request as q;
use ottla_protocol::messages::assign_replicas_to_dirs_response as a;
use ottla_protocol::writer::EncodeError;

use crate::alter_partition::check_broker_epoch;
use crate::decision::{Decision, View};
use crate::partition_change::{Election, NO_LEADER, PartitionChange};
use crate::partitions::{change, is_counted, may_elect_any_log, may_lead};

/// Assigns each replica to its log directory.
pub(crate) fn assign_replicas(
    view: &View<'_>,
    request: &q::AssignReplicasToDirsRequest<'_>,
    version: i16,
) -> Result<Decision, EncodeError> {
    if let Err(error) = check_broker_epoch(view, request.broker_id, request.broker_epoch) {
        let response = a::AssignReplicasToDirsResponse { error_code: error as i16, ..Default::default() };
        return Decision::new(vec![], &response, version);
    }
    let mut records = Vec::new();
    let mut directories = Vec::new();
    for directory in &request.directories {
        let mut topics = Vec::new();
        for topic in &directory.topics {
            let partitions = topic.partitions.iter().map(|p| {
                let index = p.partition_index;
                let outcome = assign_one(view, request.broker_id, directory.id, topic.topic_id, index);
                let error = match outcome {
                    Ok(record) => {
                        records.extend(record.map(MetadataRecord::from));
                        ErrorCode::None
                    }
                    Err(error) => error,
                };
                a::PartitionData { partition_index: index, error_code: error as i16, ..Default::default() }
            });
            let partitions = partitions.collect();
            topics.push(a::TopicData { topic_id: topic.topic_id, partitions, ..Default::default() });
        }
        directories.push(a::DirectoryData { id: directory.id, topics, ..Default::default() });
    }
    Decision::new(records, &a::AssignReplicasToDirsResponse { directories, ..Default::default() }, version)
}

fn assign_one(
    view: &View<'_>,
    broker: i32,
    directory: Uuid,
    topic_id: Uuid,
    partition_id: i32,
) -> Result<Option<PartitionChangeRecord>, ErrorCode> {
    let topic = view.image.topics.by_id(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
    let partition = topic.partitions.get(&partition_id).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let place = partition.replicas.iter().position(|r| *r == broker).ok_or(ErrorCode::NotLeaderOrFollower)?;
    let online = view.image.cluster.broker(broker).is_some_and(|b| b.has_online_dir(directory));
    let mut directories = partition.directories.clone();
    if let Some(entry) = directories.get_mut(place) {
        *entry = directory;
    }
    let alive = |id: i32| may_lead(view, id) && (id != broker || online);
    let mut change = change(view, topic, partition_id, partition, &alive);
    change.directories = Some(directories);
    let is_new = online && has_new_log(view, partition, broker, &change.lost);
    let is_new = is_new && !may_elect_any_log(view, topic, partition_id, partition);
    if is_new && waits_for(partition, broker, &change) {
        return Err(ErrorCode::EligibleLeadersNotAvailable);
    }
    change.lost.retain(|lost| *lost != broker);
    change.outdated = is_new.then_some(broker);
    if !online || is_new {
        change.target_isr.retain(|r| *r != broker);
    }
    Ok(change.build())
}

/// Whether the log of a replica is new in place of one in a directory that its broker has not registered. A leader has
/// the log that counts.
fn has_new_log(view: &View<'_>, partition: &PartitionRegistration, broker: i32, lost: &[i32]) -> bool {
    lost.contains(&broker) && !has_failed(view, partition, broker) && partition.leader != broker
}

/// Whether the directory of a replica failed while its broker's process ran.
pub(crate) fn has_failed(view: &View<'_>, partition: &PartitionRegistration, broker: i32) -> bool {
    partition.directory_of(broker).is_some_and(|dir| view.sessions.has_failed(broker, dir))
}

/// Whether a partition has no leader, and its committed records may lie in the old directory of this replica. If every
/// other replica is lost as well, the partition does not wait: nobody could end that.
fn waits_for(partition: &PartitionRegistration, broker: i32, change: &PartitionChange<'_>) -> bool {
    partition.leader == NO_LEADER
        && change.election != Election::Unclean
        && is_counted(partition, broker)
        && partition.replicas.iter().any(|r| !change.lost.contains(r))
}

#[cfg(test)]
mod tests {
    use ottla_metadata::records::{BrokerRegistrationChangeRecord, PartitionRecord, TopicRecord};

    use super::*;
    use crate::partitions::broker_back;
    use crate::sessions::Heartbeat;
    use crate::testing::{Cluster, decode};

    const TOPIC: Uuid = Uuid([9; 16]);
    const ONLINE: Uuid = Uuid([51; 16]);

    fn cluster() -> Cluster {
        let mut cluster = Cluster::new(2);
        let partition = PartitionRecord {
            partition_id: 0,
            topic_id: TOPIC,
            replicas: vec![1, 2],
            isr: vec![1, 2],
            leader: 1,
            leader_epoch: 0,
            partition_epoch: 0,
            directories: vec![Uuid::UNASSIGNED_DIRECTORY; 2],
            ..Default::default()
        };
        let second = BrokerRegistrationChangeRecord {
            broker_id: 1,
            broker_epoch: 101,
            log_dirs: vec![ONLINE, Uuid([77; 16])],
            ..Default::default()
        };
        cluster.apply(&[
            TopicRecord { name: "orders".into(), topic_id: TOPIC }.into(),
            partition.into(),
            second.into(),
        ]);
        cluster
    }

    fn assign(cluster: &mut Cluster, id: Uuid, topic_id: Uuid, partition_index: i32) -> i16 {
        let partitions = vec![q::PartitionData { partition_index, ..Default::default() }];
        let topics = vec![q::TopicData { topic_id, partitions, ..Default::default() }];
        let directories = vec![q::DirectoryData { id, topics, ..Default::default() }];
        let request =
            q::AssignReplicasToDirsRequest { broker_id: 1, broker_epoch: 101, directories, ..Default::default() };
        let (body, _) = cluster.run(|view| assign_replicas(view, &request, 0));
        let response: a::AssignReplicasToDirsResponse<'_> = decode(&body, 0);
        response.directories[0].topics[0].partitions[0].error_code
    }

    #[test]
    fn a_replica_is_noted_in_its_directory() {
        let mut cluster = cluster();
        assert_eq!(assign(&mut cluster, ONLINE, TOPIC, 0), 0);
        let partition = cluster.image.topics.by_id(TOPIC).expect("there").partitions[&0].clone();
        assert_eq!(partition.directories, [ONLINE, Uuid::UNASSIGNED_DIRECTORY]);
        assert_eq!((partition.leader, partition.leader_epoch), (1, 0), "nobody else leads for it");
        assert_eq!(assign(&mut cluster, ONLINE, TOPIC, 7), ErrorCode::UnknownTopicOrPartition as i16);
        assert_eq!(assign(&mut cluster, ONLINE, Uuid([8; 16]), 0), ErrorCode::UnknownTopicId as i16);
    }

    /// The broker comes back without the directory that failed.
    #[test]
    fn a_replica_in_a_lost_directory_is_not_elected() {
        let mut cluster = cluster();
        assert_eq!(assign(&mut cluster, ONLINE, TOPIC, 0), 0);
        let changed = |log_dirs: Vec<Uuid>| {
            let change =
                BrokerRegistrationChangeRecord { broker_id: 1, broker_epoch: 101, log_dirs, ..Default::default() };
            MetadataRecord::from(change)
        };
        let leaderless = PartitionChangeRecord {
            topic_id: TOPIC,
            partition_id: 0,
            leader: -1,
            isr: Some(vec![1]),
            ..Default::default()
        };
        cluster.apply(&[changed(vec![Uuid([77; 16])]), leaderless.into()]);
        let leader = |cluster: &Cluster| cluster.image.topics.by_id(TOPIC).expect("there").partitions[&0].leader;
        let random = || [0; 16];
        assert!(broker_back(&cluster.view(&random), 1).is_empty());
        assert_eq!(leader(&cluster), -1);
        cluster.apply(&[changed(vec![ONLINE])]);
        let elected = broker_back(&cluster.view(&random), 1);
        cluster.apply(&elected);
        assert_eq!(leader(&cluster), 1, "the disk is back");
    }

    #[test]
    fn a_replica_in_a_failed_directory_leads_no_more() {
        let mut cluster = cluster();
        assert_eq!(assign(&mut cluster, Uuid([99; 16]), TOPIC, 0), 0);
        let partition = cluster.image.topics.by_id(TOPIC).expect("there").partitions[&0].clone();
        assert_eq!((partition.leader, partition.isr), (2, vec![2]));
    }

    /// Replicas 1, 2 and 3 of a partition without a leader. Broker 1 has registered a new directory in place of the one
    /// with its log.
    fn with_replaced_disk(change: PartitionChangeRecord) -> Cluster {
        let mut cluster = Cluster::new(3);
        let partition = PartitionRecord {
            partition_id: 0,
            topic_id: TOPIC,
            replicas: vec![1, 2, 3],
            isr: vec![1, 2, 3],
            leader: 2,
            directories: vec![Uuid([88; 16]), Uuid([52; 16]), Uuid([53; 16])],
            ..Default::default()
        };
        let registered = BrokerRegistrationChangeRecord {
            broker_id: 1,
            broker_epoch: 101,
            log_dirs: vec![ONLINE],
            ..Default::default()
        };
        let change = PartitionChangeRecord { topic_id: TOPIC, partition_id: 0, ..change };
        let topic = TopicRecord { name: "orders".into(), topic_id: TOPIC };
        cluster.apply(&[topic.into(), partition.into(), registered.into(), change.into()]);
        cluster
    }

    fn partition(cluster: &Cluster) -> PartitionRegistration {
        cluster.image.topics.by_id(TOPIC).expect("there").partitions[&0].clone()
    }

    /// The empty log was elected, and the other replicas truncated theirs to it.
    #[test]
    fn an_empty_log_in_place_of_a_lost_one_is_not_elected() {
        let not_elected = ErrorCode::EligibleLeadersNotAvailable as i16;
        let isr = PartitionChangeRecord { leader: -1, isr: Some(vec![1]), ..Default::default() };
        let elr = PartitionChangeRecord { eligible_leader_replicas: Some(vec![1]), isr: Some(vec![]), ..isr.clone() };
        let last = PartitionChangeRecord { last_known_elr: Some(vec![1]), isr: Some(vec![]), ..isr.clone() };
        for lists in [isr, elr, last] {
            let mut cluster = with_replaced_disk(lists);
            let before = partition(&cluster);
            assert_eq!(assign(&mut cluster, ONLINE, TOPIC, 0), not_elected);
            assert_eq!(partition(&cluster), before, "the partition waits for the disk");
            let random = || [0; 16];
            assert!(broker_back(&cluster.view(&random), 1).is_empty());
            let back = BrokerRegistrationChangeRecord {
                broker_id: 1,
                broker_epoch: 101,
                log_dirs: vec![Uuid([88; 16])],
                ..Default::default()
            };
            cluster.apply(&[back.into()]);
            let elected = broker_back(&cluster.view(&random), 1);
            cluster.apply(&elected);
            assert_eq!(partition(&cluster).leader, 1, "the old disk is back");
        }
    }

    /// A broker that stopped in order stayed in the ELR, although its log was new.
    #[test]
    fn an_empty_log_leaves_the_elr() {
        let mut cluster = with_replaced_disk(PartitionChangeRecord {
            isr: Some(vec![3]),
            leader: 3,
            eligible_leader_replicas: Some(vec![1, 2]),
            ..Default::default()
        });
        cluster.options.min_insync_replicas = 2;
        assert_eq!(assign(&mut cluster, ONLINE, TOPIC, 0), 0);
        let after = partition(&cluster);
        assert_eq!((after.leader, after.isr, after.elr), (3, vec![3], vec![2]));
        assert_eq!(after.directories[0], ONLINE);
    }

    /// A replica that moves to another directory is assigned there first, and back if that one fails.
    #[test]
    fn a_log_whose_move_fails_is_elected() {
        let isr = PartitionChangeRecord { leader: -1, isr: Some(vec![1]), ..Default::default() };
        let mut cluster = with_replaced_disk(isr);
        let heartbeat =
            Heartbeat { broker: 1, metadata_offset: 1, shutdown_offset: None, failed_dirs: vec![Uuid([88; 16])] };
        cluster.sessions.on_heartbeat(heartbeat, 0);
        assert_eq!(assign(&mut cluster, ONLINE, TOPIC, 0), 0);
        assert_eq!(partition(&cluster).leader, 1);
    }

    #[test]
    fn a_partition_without_another_log_begins_anew() {
        let isr = PartitionChangeRecord { leader: -1, isr: Some(vec![1]), ..Default::default() };
        let mut cluster = with_replaced_disk(isr);
        let alone = PartitionChangeRecord {
            partition_id: 0,
            topic_id: TOPIC,
            replicas: Some(vec![1]),
            directories: Some(vec![Uuid([88; 16])]),
            ..Default::default()
        };
        cluster.apply(&[alone.into()]);
        assert_eq!(assign(&mut cluster, ONLINE, TOPIC, 0), 0);
        assert_eq!(partition(&cluster).leader, 1);
    }
}
