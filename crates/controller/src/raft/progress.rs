//! Offsets of the other replicas, which the leader learns from their fetches.

use std::collections::BTreeMap;

use super::event::RequestId;
use super::voters::{DirectoryKey, ReplicaKey, VoterSet};

/// The leader forgets an observer that has not fetched for this time (Kafka: `OBSERVER_SESSION_TIMEOUT_MS`).
const OBSERVER_SESSION_TIMEOUT_MS: i64 = 300_000;

/// Maximum number of observers in DescribeQuorum. Further observers can fetch but are not listed.
const OBSERVERS_MAX: usize = 4096;

/// Offsets and times of one replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaProgress {
    /// The replica.
    pub key: ReplicaKey,
    /// Directory id of its last fetch. A static quorum does not have it in `key`.
    pub fetched_directory: Option<DirectoryKey>,
    /// Its log end offset; `None` before its first fetch in this epoch.
    pub end_offset: Option<i64>,
    /// Time of its last fetch; -1 before the first.
    pub last_fetch_ms: i64,
    /// When it last had all records; -1 if never.
    pub last_caught_up_ms: i64,
    /// The leader's log end offset at its last fetch.
    leader_end_at_last_fetch: i64,
}

impl ReplicaProgress {
    fn new(key: ReplicaKey) -> Self {
        Self {
            key,
            fetched_directory: None,
            end_offset: None,
            last_fetch_ms: -1,
            last_caught_up_ms: -1,
            leader_end_at_last_fetch: -1,
        }
    }

    /// Records a fetch. The replica is caught up now if it has all records. It was caught up at its previous fetch if
    /// it now has all records of that time.
    fn fetched(&mut self, offset: i64, leader_end: i64, now_ms: i64) {
        if offset >= leader_end {
            self.last_caught_up_ms = self.last_caught_up_ms.max(now_ms);
        } else if self.last_fetch_ms > 0 && offset >= self.leader_end_at_last_fetch {
            self.last_caught_up_ms = self.last_caught_up_ms.max(self.last_fetch_ms);
        }
        self.end_offset = Some(offset);
        self.last_fetch_ms = self.last_fetch_ms.max(now_ms);
        self.leader_end_at_last_fetch = leader_end;
    }
}

/// When to send the next BeginQuorumEpoch or EndQuorumEpoch to a voter, and the pending request.
#[derive(Debug, Clone, Copy)]
pub(super) struct Announcement {
    pub(super) due_ms: i64,
    pub(super) request: Option<RequestId>,
}

/// Offsets of all replicas except the leader.
#[derive(Debug, Default)]
pub(super) struct Progress {
    voters: BTreeMap<i32, ReplicaProgress>,
    observers: BTreeMap<ReplicaKey, ReplicaProgress>,
    pub(super) announcements: BTreeMap<i32, Announcement>,
}

impl Progress {
    /// Sets the voters. `local` is the leader itself.
    pub(super) fn set_voters(&mut self, set: &VoterSet, local: i32, now_ms: i64) {
        self.voters.retain(|id, progress| set.get(*id).is_some_and(|v| v.key == progress.key));
        self.announcements.retain(|id, _| set.get(*id).is_some());
        for voter in set.iter().filter(|v| v.key.id != local) {
            let seen = self.observers.remove(&voter.key);
            self.voters.entry(voter.key.id).or_insert_with(|| seen.unwrap_or(ReplicaProgress::new(voter.key)));
            self.announcements.entry(voter.key.id).or_insert(Announcement { due_ms: now_ms, request: None });
        }
    }

    /// Records a fetch of a voter or an observer. Returns whether it was a voter.
    pub(super) fn fetched(
        &mut self,
        key: ReplicaKey,
        is_voter: bool,
        offset: i64,
        leader_end: i64,
        now_ms: i64,
    ) -> bool {
        if is_voter && let Some(voter) = self.voters.get_mut(&key.id) {
            voter.fetched_directory = key.directory_id;
            voter.fetched(offset, leader_end, now_ms);
            return true;
        }
        let is_recent = |o: &ReplicaProgress| o.last_fetch_ms + OBSERVER_SESSION_TIMEOUT_MS > now_ms;
        if !self.observers.get(&key).is_some_and(is_recent) {
            self.observers.retain(|_, o| is_recent(o));
        }
        if self.observers.len() < OBSERVERS_MAX || self.observers.contains_key(&key) {
            let observer = self.observers.entry(key).or_insert_with(|| ReplicaProgress::new(key));
            observer.fetched(offset, leader_end, now_ms);
        }
        false
    }

    /// Offset up to which a voter has acknowledged the log; -1 before its first fetch.
    pub(super) fn voter_offset(&self, id: i32) -> i64 {
        self.voters.get(&id).and_then(|v| v.end_offset).unwrap_or(-1)
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = &ReplicaProgress> {
        self.voters.values()
    }

    /// Observers that fetched recently.
    pub(super) fn observers(&self, now_ms: i64) -> impl Iterator<Item = &ReplicaProgress> {
        self.observers.values().filter(move |o| o.last_fetch_ms + OBSERVER_SESSION_TIMEOUT_MS > now_ms)
    }
}
