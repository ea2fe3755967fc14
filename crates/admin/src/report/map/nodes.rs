//! The brokers and controllers of the map, and whether they run.

use std::collections::BTreeMap;

use ottla_client::admin::{ClusterDescription, QuorumDescription};
use serde::Serialize;

use crate::report::majority::LostMajority;
use crate::report::silent::SilentBrokers;

/// A voter that has not fetched from the active controller for this long is unreachable.
const SILENT_MS: i64 = 10_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum NodeState {
    Active,
    /// Its broker is fenced or unregistered.
    Down,
    /// Its controller has no contact with the others.
    Unreachable,
    /// Its broker is not fenced, but does not respond.
    Unresponsive,
    Unknown,
}

#[derive(Debug, Clone, Serialize)]
pub(super) struct Node {
    id: i32,
    address: Option<String>,
    rack: Option<String>,
    pub(super) state: NodeState,
    pub(super) is_broker: bool,
    /// `leader`, `voter` or `observer`.
    metadata_role: Option<&'static str>,
    metadata_lag: Option<i64>,
    /// These four add up to its replicas.
    pub(super) leaders: usize,
    pub(super) followers: usize,
    pub(super) out_of_sync: usize,
    pub(super) offline: usize,
    /// Replicas that are unavailable although the broker is active, as after the failure of a log directory.
    pub(super) failed: usize,
}

impl Node {
    pub(super) fn new(id: i32, state: NodeState) -> Self {
        Self {
            id,
            address: None,
            rack: None,
            state,
            is_broker: false,
            metadata_role: None,
            metadata_lag: None,
            leaders: 0,
            followers: 0,
            out_of_sync: 0,
            offline: 0,
            failed: 0,
        }
    }
}

/// The nodes by ID, without their replicas.
pub(super) fn of(
    cluster: &ClusterDescription,
    quorum: Option<&QuorumDescription>,
    lost: Option<&LostMajority>,
    silent: &SilentBrokers,
) -> BTreeMap<i32, Node> {
    let mut nodes = BTreeMap::new();
    // Only an active controller fences brokers.
    let unfenced = if lost.is_some() { NodeState::Unknown } else { NodeState::Active };
    for broker in &cluster.brokers {
        let node = Node::new(broker.id, if broker.is_fenced { NodeState::Down } else { unfenced });
        let (address, rack) = (Some(broker.address.to_string()), broker.rack.clone());
        nodes.insert(broker.id, Node { address, rack, is_broker: true, ..node });
    }
    if let Some(lost) = lost {
        for id in &lost.voters {
            let node = nodes.entry(*id).or_insert_with(|| Node::new(*id, NodeState::Unknown));
            node.metadata_role = Some("voter");
            if node.state != NodeState::Down {
                node.state = if lost.lacks(*id) { NodeState::Unreachable } else { NodeState::Active };
            }
        }
    }
    if let Some(quorum) = quorum {
        add_quorum(&mut nodes, quorum);
    }
    for id in &silent.0 {
        if let Some(node) = nodes.get_mut(id).filter(|node| node.state != NodeState::Unreachable) {
            node.state = NodeState::Unresponsive;
        }
    }
    nodes
}

fn add_quorum(nodes: &mut BTreeMap<i32, Node>, quorum: &QuorumDescription) {
    let leader = quorum.voters.iter().find(|voter| voter.id == quorum.leader_id);
    // The leader's own entry has its clock, unless the cluster is too old to report times.
    let now_ms = leader.map(|leader| leader.last_fetch_ms).filter(|ms| *ms > 0);
    let lag = |end: i64| leader.filter(|_| end >= 0).map(|leader| (leader.log_end_offset - end).max(0));
    for observer in &quorum.observers {
        if let Some(node) = nodes.get_mut(&observer.id) {
            (node.metadata_role, node.metadata_lag) = (Some("observer"), lag(observer.log_end_offset));
        }
    }
    for voter in &quorum.voters {
        let is_leader = voter.id == quorum.leader_id;
        let state = if is_leader || now_ms.is_some() { NodeState::Active } else { NodeState::Unknown };
        let node = nodes.entry(voter.id).or_insert_with(|| Node::new(voter.id, state));
        node.metadata_role = Some(if is_leader { "leader" } else { "voter" });
        node.metadata_lag = lag(voter.log_end_offset);
        if node.state == NodeState::Active && now_ms.is_some_and(|now| voter.last_fetch_ms < now - SILENT_MS) {
            node.state = NodeState::Unreachable;
        }
    }
}
