//! A voter without the committed records: it is new, or its disk was replaced.
//!
//! ```text
//!   voter 1   has the newest records, and is down
//!   voter 2   has older records  ──── vote? ───┐
//!   voter 3   newcomer           <─── no ──────┘   2 and 3 would forget what 1 and 3 had committed
//! ```
//! A newcomer compares a candidate with the logs of the other voters in place of its own. It learns them from their
//! requests for votes, which every voter without a leader sends. It is a newcomer until it has all records below a
//! leader's high watermark.
//!
//! In a new quorum all voters are newcomers, and none has records. They elect a leader at once.

use std::collections::BTreeMap;

use super::role::Campaign;
use super::voters::VoterSet;
use super::{Effect, RaftCore, VoteRequest};

/// Epoch of the last record, and log end offset: the order in which logs are compared.
type LogEnd = (i32, i64);

/// What another voter has said since this process started.
#[derive(Debug, Clone, Copy)]
struct Heard {
    /// Its epoch at first. The newcomer may have voted in that epoch, or in an earlier one, before it lost its disk.
    epoch: i32,
    log: LogEnd,
}

/// What a newcomer knows of the other voters.
#[derive(Debug, Default)]
pub(super) struct Newcomer {
    others: BTreeMap<i32, Heard>,
    /// Whether the operator has stated that the quorum has records.
    expects_records: bool,
}

impl Newcomer {
    fn has_heard_of_records(&self) -> bool {
        self.expects_records || self.others.values().any(|heard| heard.log.1 > 0)
    }

    fn has_heard_of_all(&self, voters: &VoterSet) -> bool {
        self.others.len() + 1 >= voters.len()
    }

    /// Whether no committed record can be missing in a log: it is the longest of so many that each majority has one of
    /// them, or of all.
    fn is_complete(&self, log: LogEnd, voters: &VoterSet) -> bool {
        let with_records = self.others.values().filter(|heard| heard.log.1 > 0).count();
        let is_in_each_majority = with_records > voters.len() - voters.majority();
        self.others.values().all(|heard| heard.log <= log) && (is_in_each_majority || self.has_heard_of_all(voters))
    }
}

impl RaftCore {
    /// Makes this replica a newcomer although its log has records: it ended before it had all of them.
    pub fn resume_as_newcomer(&mut self) {
        self.newcomer.get_or_insert_default();
    }

    /// Keeps this replica, whose log is empty, from forming a new quorum with other empty voters.
    pub(crate) fn expect_records(&mut self) {
        self.newcomer.get_or_insert_default().expects_records = true;
    }

    /// Whether this replica may lack committed records.
    #[must_use]
    pub fn is_newcomer(&self) -> bool {
        self.newcomer.is_some()
    }

    /// Whether this replica is a newcomer of a quorum that has records.
    #[must_use]
    pub fn lacks_records(&self) -> bool {
        self.newcomer.as_ref().is_some_and(|newcomer| newcomer.has_heard_of_records() || self.log.end_offset() > 0)
    }

    /// Learns the log of a voter that asks for a vote.
    pub(super) fn learn_log(&mut self, request: &VoteRequest) {
        let (id, log) = (request.candidate.id, (request.last_epoch, request.last_offset));
        if let Some(newcomer) = &mut self.newcomer
            && self.voters.latest().get(id).is_some()
        {
            newcomer.others.entry(id).or_insert(Heard { epoch: request.epoch, log }).log = log;
        }
    }

    /// Whether a vote for this candidate can neither lose a committed record that the newcomer once had, nor be its
    /// second one in an epoch.
    pub(super) fn may_rely_on(&self, request: &VoteRequest) -> bool {
        let Some(newcomer) = &self.newcomer else { return true };
        if request.last_offset == 0 {
            return !newcomer.has_heard_of_records();
        }
        let is_new_epoch = newcomer.others.values().all(|heard| heard.epoch < request.epoch);
        (request.pre_vote || is_new_epoch)
            && newcomer.is_complete((request.last_epoch, request.last_offset), self.voters.latest())
    }

    /// Whether this replica may become a candidate after a majority granted its pre-vote. In a new quorum a newcomer
    /// first hears from every voter that can answer, since one with records refuses the pre-vote.
    pub(super) fn may_stand(&self, campaign: &Campaign) -> bool {
        let Some(newcomer) = &self.newcomer else { return true };
        let (voters, log) = (self.voters.latest(), (self.log.last_epoch(), self.log.end_offset()));
        let is_waiting = campaign.asked.values().any(|id| !campaign.unreachable.contains(id));
        let is_new_quorum = log.1 == 0 && !newcomer.has_heard_of_records() && campaign.rejected.is_empty();
        (is_new_quorum && !is_waiting) || (newcomer.has_heard_of_all(voters) && newcomer.is_complete(log, voters))
    }

    /// Notes whether the log has all committed records after a response of the leader. While the leader knows no high
    /// watermark, nothing of its epoch is committed, and its first record of the epoch follows all that is.
    pub(super) fn note_leader_end(&mut self, high_watermark: i64) {
        let end_offset = self.log.end_offset();
        self.is_up_to_date = match high_watermark {
            0.. => end_offset > 0 && end_offset >= high_watermark,
            _ => self.log.last_epoch() == self.election.epoch,
        };
        self.finish_newcomer();
    }

    /// Ends the state of a newcomer once its records are synced.
    pub(super) fn finish_newcomer(&mut self) {
        let is_synced = self.log.synced_offset() == self.log.end_offset();
        if self.newcomer.is_some() && self.is_up_to_date && is_synced {
            self.newcomer = None;
            self.effects.push(Effect::SaveQuorumState(self.election));
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_protocol::error_code::ErrorCode;

    use super::super::{
        ElectionState, Event, LogView, RaftOptions, ReplicaKey, ReplyId, Request, RequestId, Response, Standing, Voter,
        VoterHistory,
    };
    use super::*;

    /// Voter 1 with an empty log, in a quorum of these voters.
    fn newcomer(voters: &[i32]) -> RaftCore {
        let voter = |id: &i32| Voter {
            key: ReplicaKey::of_id(*id),
            endpoints: vec![],
            min_kraft_version: 0,
            max_kraft_version: 1,
        };
        let history = VoterHistory::new(VoterSet::new(voters.iter().map(voter)));
        let log = LogView::new(0, 0, vec![], None);
        let key = ReplicaKey { id: 1, directory_id: Some([1; 16]) };
        let mut core = RaftCore::new(RaftOptions::new("cluster", 7), key, ElectionState::default(), log, history);
        core.step(Event::Start, 0);
        core
    }

    /// Whether the replica grants a (pre-)vote to a candidate whose log ends like this.
    fn grants(core: &mut RaftCore, id: i32, epoch: i32, (last_epoch, last_offset): LogEnd, pre_vote: bool) -> bool {
        let request = VoteRequest {
            cluster_id: None,
            voter: None,
            candidate: ReplicaKey { id, directory_id: Some([id as u8; 16]) },
            epoch,
            last_epoch,
            last_offset,
            pre_vote,
        };
        let effects = core.step(Event::Request { reply: ReplyId(1), request: Request::Vote(request) }, 1);
        let granted =
            |effect: &Effect| matches!(effect, Effect::Reply { response: Response::Vote { granted: true, .. }, .. });
        effects.iter().any(granted)
    }

    /// Voter 2 lacks what 1 and 3 had committed. With the vote of 1 it was elected, and the topics were gone.
    #[test]
    fn an_empty_voter_waits_for_the_longest_log() {
        let mut core = newcomer(&[1, 2, 3]);
        assert!(!grants(&mut core, 2, 4, (3, 50), true));
        assert!(!grants(&mut core, 2, 5, (3, 50), false));
        assert!(core.lacks_records());
        assert!(grants(&mut core, 3, 5, (4, 90), true), "it has heard of both");
        assert!(!grants(&mut core, 3, 5, (4, 90), false), "it may have voted in this epoch");
        assert!(!grants(&mut core, 2, 6, (3, 50), true) && !grants(&mut core, 2, 7, (3, 50), false));
        assert!(grants(&mut core, 3, 8, (4, 90), false));
    }

    #[test]
    fn the_other_one_of_two_voters_has_every_record() {
        let mut core = newcomer(&[1, 2]);
        assert!(grants(&mut core, 2, 4, (3, 50), true) && grants(&mut core, 2, 5, (3, 50), false));
    }

    #[test]
    fn three_of_five_logs_are_in_each_majority() {
        let mut core = newcomer(&[1, 2, 3, 4, 5]);
        assert!(!grants(&mut core, 2, 4, (3, 50), true) && !grants(&mut core, 3, 4, (3, 60), true));
        assert!(!grants(&mut core, 4, 4, (3, 40), true), "it is not the longest");
        assert!(grants(&mut core, 3, 4, (3, 60), true));
    }

    /// The requests for votes, with the addressed voters.
    fn asked(effects: &[Effect]) -> Vec<(RequestId, i32, bool)> {
        let vote = |effect: &Effect| match effect {
            Effect::Send { request_id, to, request: Request::Vote(vote) } => Some((*request_id, *to, vote.pre_vote)),
            _ => None,
        };
        effects.iter().filter_map(vote).collect()
    }

    fn answer(core: &mut RaftCore, (request, from, _): (RequestId, i32, bool), granted: Option<bool>) -> Vec<Effect> {
        let standing = Standing { error: ErrorCode::None, leader_id: None, epoch: 0 };
        let response = granted.map(|granted| Response::Vote { standing, granted });
        core.step(Event::Response { request, from, response, leader: None }, 2)
    }

    /// Two empty voters elected each other before the third one, which has the records, had answered.
    #[test]
    fn an_empty_voter_stands_once_every_voter_has_answered() {
        for (last, stands) in [(Some(true), true), (None, true), (Some(false), false)] {
            let mut core = newcomer(&[1, 2, 3]);
            let requests = asked(&core.step(Event::Tick, 1));
            let [first, second] = requests[..] else { panic!("{requests:?}") };
            assert!(asked(&answer(&mut core, first, Some(true))).is_empty(), "voter 3 may have records");
            let votes = asked(&answer(&mut core, second, last));
            assert_eq!(
                votes.iter().filter(|(_, _, pre_vote)| !pre_vote).count(),
                if stands { 2 } else { 0 },
                "{last:?}"
            );
        }
    }
}
