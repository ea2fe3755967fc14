//! Decides whether a node may stop: only one broker and one voter may be missing at a time. Pure.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::TopicPartition;
use serde::Serialize;

use crate::AdminError;
use crate::doctor::collect::outages::Outages;
use crate::doctor::finding::named;
use crate::units::count;

/// What is about to stop.
#[derive(Debug, Clone, Copy, Default)]
pub struct Question {
    /// `None` asks whether any one node may stop.
    pub node: Option<i32>,
    /// Whether to accept the [`Decision::downtime`].
    pub allows_downtime: bool,
    /// Whether the other nodes stop after this one, so that they must be healthy even if it is down or does not exist.
    pub is_rolling: bool,
}

/// Whether a node may stop, and why not.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Decision {
    pub node: Option<i32>,
    pub may_stop: bool,
    /// What is wrong with other nodes.
    pub obstacles: Vec<String>,
    /// What has too few replicas or voters to stay available, even though all other nodes are healthy.
    pub downtime: Vec<String>,
    /// Whether waiting can turn the answer into yes.
    #[serde(skip)]
    pub(super) may_change: bool,
}

impl Decision {
    pub(super) fn unknown(question: Question, cause: String) -> Self {
        Self { node: question.node, obstacles: vec![cause], may_change: true, ..Self::default() }
    }

    /// Why the node may not stop, in one line.
    #[must_use]
    pub fn reasons(&self) -> String {
        if self.obstacles.is_empty() { &self.downtime } else { &self.obstacles }.join("; ")
    }
}

#[derive(Debug, Default)]
pub(super) struct Facts {
    pub(super) brokers: BTreeMap<i32, Broker>,
    /// Whether each voter has caught up.
    pub(super) voters: BTreeMap<i32, bool>,
    pub(super) partitions: BTreeMap<TopicPartition, Partition>,
    /// By topic, as far as it is known.
    pub(super) min_isr: BTreeMap<String, usize>,
    /// Why more replicas may be damaged.
    pub(super) doubt: Option<String>,
}

#[derive(Debug)]
pub(super) enum Broker {
    Active(Outages),
    /// It is not fenced, but has not responded, for this reason.
    Silent(String),
    Fenced,
}

#[derive(Debug, Default)]
pub(super) struct Partition {
    pub(super) replicas: Vec<i32>,
    /// Empty without a leader.
    pub(super) in_sync: Vec<i32>,
    /// The replicas that a reassignment is adding.
    pub(super) adding: Vec<i32>,
    /// The members of the ISR that await a repair.
    pub(super) damaged: Vec<i32>,
}

impl Facts {
    /// Adds the view of one broker. A replica is in sync only if all brokers agree.
    pub(super) fn add(&mut self, name: TopicPartition, seen: Partition) {
        let agree = |known: &mut Partition| known.in_sync.retain(|id| seen.in_sync.contains(id));
        match self.partitions.get_mut(&name) {
            Some(known) => agree(known),
            None => drop(self.partitions.insert(name, seen)),
        }
    }

    fn partitions(&self, holds: impl Fn(&TopicPartition, &Partition) -> bool) -> Vec<String> {
        self.partitions
            .iter()
            .filter(|(name, partition)| holds(name, partition))
            .map(|(name, _)| name.to_string())
            .collect()
    }
}

pub(super) fn decide(facts: &Facts, question: Question) -> Result<Decision, AdminError> {
    let Some(node) = question.node else {
        let obstacles = [of_brokers(facts, None), of_voters(facts, None)].concat();
        let may_stop = obstacles.is_empty();
        return Ok(Decision { may_stop, obstacles, may_change: !may_stop, ..Decision::default() });
    };
    let (broker, voter) = (facts.brokers.get(&node), facts.voters.get(&node).copied());
    let is_unknown = broker.is_none() && voter.is_none();
    if is_unknown && !question.is_rolling {
        return Err(AdminError::NotFound(format!("the cluster has no broker or voter {node}")));
    }
    // Stopping what is already down takes nothing from the cluster.
    let (is_active, votes) = (matches!(broker, Some(Broker::Active(_) | Broker::Silent(_))), voter == Some(true));
    let mut decision = Decision { node: Some(node), ..Decision::default() };
    if is_active || question.is_rolling && (broker.is_some() || is_unknown) {
        decision.obstacles.extend(of_brokers(facts, Some(node)));
    }
    // A voter that has not caught up may only have paused, and a rolling restart of brokers may include voters.
    let others = facts.voters.iter().filter(|(id, has_caught_up)| **has_caught_up && **id != node).count();
    let is_needed = voter.is_some() && (votes || is_active || others * 2 <= facts.voters.len());
    let rolls_voters = voter.is_some() || facts.voters.keys().any(|id| facts.brokers.contains_key(id));
    if is_needed || question.is_rolling && rolls_voters {
        decision.obstacles.extend(of_voters(facts, Some(node)));
    }
    if decision.obstacles.is_empty() {
        decision.downtime = downtime(facts, node, voter.is_some());
    }
    decision.may_stop = decision.obstacles.is_empty() && (question.allows_downtime || decision.downtime.is_empty());
    let has_moves = facts.partitions.values().any(|p| p.replicas.contains(&node) && !p.adding.is_empty());
    decision.may_change = !decision.may_stop && (!decision.obstacles.is_empty() || has_moves);
    Ok(decision)
}

/// The faults of all brokers but `node`.
fn of_brokers(facts: &Facts, node: Option<i32>) -> Vec<String> {
    let with_replicas: BTreeSet<i32> = facts.partitions.values().flat_map(|p| p.replicas.iter().copied()).collect();
    let is_unused = |id| !with_replicas.contains(&id) && !facts.voters.contains_key(&id);
    let mut obstacles = Vec::from_iter(facts.doubt.clone());
    for &id in with_replicas.union(&facts.brokers.keys().copied().collect()).filter(|id| Some(**id) != node) {
        let outages = match facts.brokers.get(&id) {
            Some(Broker::Active(outages)) => outages,
            Some(Broker::Fenced) if node.is_some() && is_unused(id) => continue,
            down => {
                obstacles.push(match down {
                    Some(Broker::Silent(cause)) => format!("broker {id} does not respond: {cause}"),
                    Some(_) => format!("broker {id} is fenced: start it, or run `ottla cluster remove {id}`"),
                    None => format!("broker {id} has replicas, but is not registered: run `ottla cluster remove {id}`"),
                });
                continue;
            }
        };
        let behind =
            facts.partitions(|_, p| p.replicas.contains(&id) && !p.in_sync.contains(&id) && !p.adding.contains(&id));
        for (fault, subjects) in [
            ("has closed listeners:", &outages.closed_listeners),
            ("cannot open the logs of", &outages.unopened_replicas),
            ("is not in sync for", &behind),
            ("awaits a repair of", &facts.partitions(|_, p| p.damaged.contains(&id))),
        ] {
            obstacles.extend((!subjects.is_empty()).then(|| format!("broker {id} {fault} {}", named(subjects))));
        }
    }
    obstacles
}

fn of_voters(facts: &Facts, node: Option<i32>) -> Vec<String> {
    let behind = facts.voters.iter().filter(|(id, has_caught_up)| !**has_caught_up && Some(**id) != node);
    behind.map(|(id, _)| format!("voter {id} is down or has not caught up")).collect()
}

fn downtime(facts: &Facts, node: i32, is_voter: bool) -> Vec<String> {
    let offline = facts.partitions(|_, p| p.in_sync == [node]);
    let read_only = facts.partitions(|name, p| {
        // Brokers never require more than all replicas.
        let required = facts.min_isr.get(&*name.topic).map_or(1, |min_isr| p.replicas.len().min(*min_isr));
        p.in_sync.contains(&node) && (2..=required).contains(&p.in_sync.len())
    });
    let lists = [(offline, "would be offline"), (read_only, "would reject writes with acks=all (min.insync.replicas)")];
    let lists = lists.into_iter().filter(|(names, _)| !names.is_empty());
    let mut downtime = Vec::from_iter(
        lists.map(|(names, effect)| format!("{} {effect}: {}", count(names.len(), "partition"), named(&names))),
    );
    if is_voter && facts.voters.len() < 3 {
        downtime.push(format!("the quorum of {} would have no leader", count(facts.voters.len(), "voter")));
    }
    downtime
}
