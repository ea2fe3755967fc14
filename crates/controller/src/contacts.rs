//! [`Contacts`]: which replicas of the quorum answer this one, and which belong to another cluster.
//!
//! A replica of another cluster refuses every request with INCONSISTENT_CLUSTER_ID. A start ends when so many do that
//! the others cannot be a majority: it would wait for a leader for ever. One replica alone proves nothing, since it may
//! be the one with the wrong directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::raft::RaftCore;

/// A replica that belongs to another cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stranger {
    /// Its id; negative for an address of `controller.quorum.bootstrap.servers`, which names none.
    pub id: i32,
    /// Host and port.
    pub address: String,
    /// Its cluster; `None` if it does not tell.
    pub cluster_id: Option<String>,
}

impl fmt::Display for Stranger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.id {
            0.. => write!(f, "controller {} at {}", self.id, self.address)?,
            _ => write!(f, "the controller at {}", self.address)?,
        }
        match &self.cluster_id {
            Some(id) => write!(f, " to cluster {id}"),
            None => f.write_str(" to another cluster"),
        }
    }
}

/// Which replicas of the quorum answer this one.
#[derive(Debug, Default)]
pub(crate) struct Contacts {
    /// Replicas whose last response was missing.
    silent: BTreeSet<i32>,
    strangers: BTreeMap<i32, Stranger>,
    /// The ID and epoch of the known leader.
    leader: Option<(i32, i32)>,
}

impl Contacts {
    /// A replica answered a request, or did not.
    pub(crate) fn on_response(&mut self, from: i32, is_answered: bool) {
        if is_answered {
            // While the leader responds, the other voters get no requests, and their state is unknown.
            let is_leader = self.leader.is_some_and(|(id, _)| id == from);
            self.silent.retain(|id| *id != from && !is_leader);
            self.strangers.remove(&from);
        } else {
            self.silent.insert(from);
        }
    }

    /// Forgets silence of the time before an election: a leader is asked for records, and the others for nothing.
    pub(crate) fn on_leader(&mut self, leader_id: Option<i32>, epoch: i32) {
        let leader = leader_id.map(|id| (id, epoch));
        if std::mem::replace(&mut self.leader, leader) != leader && leader.is_some() {
            self.silent.clear();
        }
    }

    pub(crate) fn on_stranger(&mut self, stranger: Stranger) {
        self.strangers.insert(stranger.id, stranger);
    }

    pub(crate) fn strangers(&self) -> Vec<Stranger> {
        self.strangers.values().cloned().collect()
    }

    /// Whether a replica answered the last request.
    pub(crate) fn answers(&self, id: i32) -> bool {
        !self.silent.contains(&id)
    }

    /// The leader of the current epoch, unless it does not respond and too few voters respond to elect another. The
    /// epoch cannot advance without a majority, so the core remembers such a leader indefinitely.
    pub(crate) fn live_leader(&self, core: &RaftCore) -> Option<i32> {
        let voters = core.voters().latest();
        let has_majority = || voters.iter().filter(|voter| self.answers(voter.key.id)).count() > voters.len() / 2;
        core.leader_id().filter(|id| self.answers(*id) || has_majority())
    }

    /// Whether the replicas that are not known to be strangers can be a majority.
    pub(crate) fn allow_majority(&self, core: &RaftCore) -> bool {
        let voters: Vec<i32> = core.voters().latest().iter().map(|voter| voter.key.id).collect();
        self.leave_majority(&voters, core.bootstrap_servers())
    }

    /// A replica that does not know the voters yet judges by its `bootstrap` servers.
    fn leave_majority(&self, voters: &[i32], bootstrap: usize) -> bool {
        let (all, strangers) = match voters {
            [] => (bootstrap, self.strangers.keys().filter(|id| **id < 0).count()),
            _ => (voters.len(), voters.iter().filter(|id| self.strangers.contains_key(id)).count()),
        };
        strangers == 0 || all.saturating_sub(strangers) > all / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn strangers(ids: &[i32]) -> Contacts {
        let mut contacts = Contacts::default();
        for id in ids {
            contacts.on_stranger(Stranger { id: *id, address: "b:9093".into(), cluster_id: Some("B".into()) });
        }
        contacts
    }

    #[test]
    fn one_stranger_of_three_voters_leaves_a_majority_and_two_do_not() {
        assert!(strangers(&[]).leave_majority(&[1, 2, 3], 0));
        assert!(strangers(&[3]).leave_majority(&[1, 2, 3], 0));
        assert!(!strangers(&[2, 3]).leave_majority(&[1, 2, 3], 0));
        assert!(!strangers(&[2]).leave_majority(&[1, 2], 0), "both of two are needed");
        assert!(!strangers(&[1]).leave_majority(&[1], 0), "a broker of another cluster");
    }

    #[test]
    fn bootstrap_servers_count_until_the_voters_are_known() {
        assert!(strangers(&[]).leave_majority(&[], 0));
        assert!(!strangers(&[-2]).leave_majority(&[], 1));
        assert!(strangers(&[-2]).leave_majority(&[], 3));
        assert!(strangers(&[-2]).leave_majority(&[1, 2, 3], 1), "the voters are known, and none of them is a stranger");
    }

    #[test]
    fn an_answer_ends_silence_and_proves_the_same_cluster() {
        let mut contacts = strangers(&[2]);
        contacts.on_response(2, false);
        assert!(!contacts.answers(2) && contacts.answers(3));
        contacts.on_response(2, true);
        assert!(contacts.answers(2) && contacts.strangers().is_empty());
    }

    #[test]
    fn a_stranger_is_named_with_its_cluster() {
        let named = |id, cluster_id: Option<&str>| {
            Stranger { id, address: "b:9093".into(), cluster_id: cluster_id.map(str::to_owned) }.to_string()
        };
        assert_eq!(named(2, Some("B")), "controller 2 at b:9093 to cluster B");
        assert_eq!(named(-2, None), "the controller at b:9093 to another cluster");
    }
}
