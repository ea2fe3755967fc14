//! The cluster: its brokers, the quorum, and the partitions that are not healthy.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client::admin::{QuorumDescription, QuorumReplica};
use ottla_client::cluster::TopicView;
use ottla_client::{Admin, Error};
use serde::Serialize;

use super::{IncompleteReplicas, LostMajority};

/// A cluster.
#[derive(Debug, Clone, Serialize)]
pub struct Cluster {
    /// Cluster id.
    pub cluster_id: String,
    /// The controller, or with KRaft a broker that forwards to it.
    pub controller_id: i32,
    /// Brokers.
    pub brokers: Vec<Broker>,
    /// Set while no controller is active. The rest is then the state before.
    pub lost_majority: Option<LostMajority>,
    /// Replicas of the metadata log. Empty if the cluster does not describe its quorum.
    pub quorum: Vec<Replica>,
    /// Number of partitions.
    pub partitions: usize,
    /// Partitions with too few replicas in sync, or without a leader.
    pub unhealthy: Vec<UnhealthyPartition>,
}

/// A replica of the metadata log.
#[derive(Debug, Clone, Serialize)]
pub struct Replica {
    /// Node id.
    pub node_id: i32,
    /// `leader`, `voter` or `observer`.
    pub role: &'static str,
    /// Directory id.
    pub directory_id: String,
    /// Log end offset.
    pub log_end_offset: i64,
    /// Records behind the leader.
    pub lag: i64,
}

/// A broker.
#[derive(Debug, Clone, Serialize)]
pub struct Broker {
    /// Broker id.
    pub id: i32,
    /// Host and port.
    pub address: String,
    /// Rack.
    pub rack: Option<String>,
    /// Whether it is fenced.
    pub fenced: bool,
}

/// A partition that is not healthy.
#[derive(Debug, Clone, Serialize)]
pub struct UnhealthyPartition {
    /// Topic and number.
    pub partition: String,
    /// `offline` without a leader, else `under-replicated`.
    pub state: &'static str,
    /// Replicas.
    pub replicas: Vec<i32>,
    /// Replicas in sync, without those that await a repair.
    pub in_sync: Vec<i32>,
}

/// Describes the cluster.
///
/// # Errors
/// When no broker answers.
pub async fn cluster(admin: &Admin) -> Result<Cluster, Error> {
    Ok(cluster_with_quorum_error(admin).await?.0)
}

/// As [`cluster`], and also returns why the quorum could not be described, and why more partitions may be
/// under-replicated.
#[doc(hidden)]
pub async fn cluster_with_quorum_error(admin: &Admin) -> Result<(Cluster, Option<Error>, Option<String>), Error> {
    let found = admin.describe_cluster().await?;
    // Clusters with ZooKeeper have no quorum, and others can forbid the question. The brokers are worth showing alone.
    let (quorum, lost_majority, quorum_error) = match super::quorum(admin).await {
        Ok(Ok(quorum)) => (replicas(quorum), None, None),
        Ok(Err(lost)) => (Vec::new(), Some(lost), None),
        Err(error) => (Vec::new(), None, Some(error)),
    };
    let mut topics = admin.list_topics().await?;
    let incomplete = IncompleteReplicas::of_topics(admin, &topics).await;
    incomplete.remove_from(&mut topics);
    let warning = incomplete.warning().filter(|_| lost_majority.is_none());
    let (partitions, unhealthy) = health(admin, &topics, lost_majority.as_ref()).await;
    let brokers = found.brokers.into_iter().map(|b| Broker {
        id: b.id,
        address: b.address.to_string(),
        rack: b.rack,
        fenced: b.is_fenced,
    });
    let (cluster_id, controller_id) = (found.cluster_id, found.controller_id);
    let brokers = brokers.collect();
    let cluster = Cluster { cluster_id, controller_id, brokers, lost_majority, quorum, partitions, unhealthy };
    Ok((cluster, quorum_error, warning))
}

/// The number of partitions, and those that are offline or under-replicated. A replica that a reassignment adds is not
/// missing. Without a majority of the controllers the metadata still has the leaders and the ISR of before, so missing
/// nodes are taken out here.
async fn health(
    admin: &Admin,
    topics: &[Arc<TopicView>],
    lost: Option<&LostMajority>,
) -> (usize, Vec<UnhealthyPartition>) {
    // Only an active controller knows them.
    let reassigning = match lost {
        None => admin.list_partition_reassignments().await.unwrap_or_default(),
        Some(_) => BTreeMap::new(),
    };
    let runs = |id: &i32| lost.is_none_or(|lost| !lost.lacks(*id));
    let (mut count, mut unhealthy) = (0, Vec::new());
    for topic in topics {
        count += topic.partitions.len();
        for p in &topic.partitions {
            let name = ottla_client::TopicPartition::new(Arc::clone(&topic.name), p.partition);
            let adding = reassigning.get(&name).map_or(&[][..], |reassignment| &reassignment.adding);
            let in_sync: Vec<i32> = p.isr.iter().copied().filter(runs).collect();
            let is_complete = p.replicas.iter().all(|id| in_sync.contains(id) || adding.contains(id));
            let state = match (p.leader < 0 || !runs(&p.leader), is_complete) {
                (true, _) => "offline",
                (false, false) => "under-replicated",
                (false, true) => continue,
            };
            let replicas = p.replicas.clone();
            unhealthy.push(UnhealthyPartition { partition: name.to_string(), state, replicas, in_sync });
        }
    }
    unhealthy.sort_by(|a, b| (a.state, &a.partition).cmp(&(b.state, &b.partition)));
    (count, unhealthy)
}

fn replicas(quorum: QuorumDescription) -> Vec<Replica> {
    let leader_end = quorum.voters.iter().find(|r| r.id == quorum.leader_id).map_or(0, |r| r.log_end_offset);
    let replica = |r: &QuorumReplica, role| Replica {
        node_id: r.id,
        role: if r.id == quorum.leader_id { "leader" } else { role },
        directory_id: r.directory_id.to_string(),
        log_end_offset: r.log_end_offset,
        lag: (leader_end - r.log_end_offset).max(0),
    };
    let voters = quorum.voters.iter().map(|r| replica(r, "voter"));
    voters.chain(quorum.observers.iter().map(|r| replica(r, "observer"))).collect()
}
