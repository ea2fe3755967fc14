//! Tests of elections and votes.

use super::super::{Endpoint, Event, LogView, RaftOptions, Voter, VoterHistory, VoterSet};
use super::*;

/// Replica 1 of these voters, started, in epoch `epoch`: alone it leads the next one.
fn replica(voters: &[i32], epoch: i32) -> RaftCore {
    start(voters, ElectionState { epoch, leader_id: None, voted: None }).0
}

/// As [`replica`], with the effects of its start.
fn start(voters: &[i32], election: ElectionState) -> (RaftCore, Vec<Effect>) {
    let voter = |id: &i32| Voter { key: key(*id), endpoints: vec![], min_kraft_version: 0, max_kraft_version: 1 };
    let log = LogView::new(0, 0, vec![], None);
    let history = VoterHistory::new(VoterSet::new(voters.iter().map(voter)));
    let mut core = RaftCore::new(RaftOptions::new("cluster", 7), key(1), election, log, history);
    let effects = core.step(Event::Start, 0);
    (core, effects)
}

fn key(id: i32) -> ReplicaKey {
    ReplicaKey { id, directory_id: Some([id as u8; 16]) }
}

fn endpoint(id: i32) -> Endpoint {
    Endpoint { listener: "CONTROLLER".into(), host: format!("node{id}"), port: 9093 }
}

fn vote(candidate: ReplicaKey, epoch: i32) -> Request {
    Request::Vote(VoteRequest {
        cluster_id: None,
        voter: Some(ReplicaKey::of_id(-1)),
        candidate,
        epoch,
        last_epoch: 0,
        last_offset: 0,
        pre_vote: false,
    })
}

fn begin(leader_id: i32, epoch: i32) -> Request {
    let voter = Some(ReplicaKey::of_id(-1));
    let endpoints = vec![endpoint(leader_id)];
    Request::BeginQuorumEpoch(BeginQuorumEpochRequest { cluster_id: None, voter, leader_id, epoch, endpoints })
}

fn end(leader_id: i32, epoch: i32) -> Request {
    let (preferred, endpoints) = (vec![], vec![]);
    Request::EndQuorumEpoch(EndQuorumEpochRequest { cluster_id: None, leader_id, epoch, preferred, endpoints })
}

/// The error of the answer, and what else was done.
fn ask(core: &mut RaftCore, request: Request) -> (ErrorCode, Vec<Effect>) {
    let mut effects = core.step(Event::Request { reply: ReplyId(1), request }, 1);
    let Some(Effect::Reply { response, .. }) = effects.pop() else { panic!("no answer: {effects:?}") };
    (response.standing().error, effects)
}

#[test]
fn no_request_ends_the_leadership_of_an_only_voter() {
    for epoch in [1, 2, i32::MAX - 1, i32::MAX] {
        for id in [-1, 0, 1, 2, i32::MAX] {
            let stranger = ReplicaKey { id, directory_id: Some([9; 16]) };
            for request in [vote(stranger, epoch), vote(key(id), epoch), begin(id, epoch), end(id, epoch)] {
                let mut core = replica(&[1], 0);
                let before = *core.election();
                let told = format!("{request:?}");
                let (error, effects) = ask(&mut core, request);
                assert_ne!(error, ErrorCode::None, "{told}");
                assert!(effects.is_empty(), "{told}: {effects:?}");
                assert!(core.is_leader() && *core.election() == before, "{told}: {:?}", core.election());
            }
        }
    }
}

/// The local voter set may be outdated: the other voters may have added the candidate.
#[test]
fn candidates_and_leaders_from_outside_the_voter_set_are_accepted() {
    for request in [vote(key(9), 5), begin(9, 5), end(9, 5)] {
        let mut core = replica(&[1, 2, 3], 0);
        assert_eq!(ask(&mut core, request).0, ErrorCode::None);
        assert_eq!(core.election().epoch, 5);
    }
    let mut core = replica(&[1, 2, 3], 0);
    let (_, effects) = ask(&mut core, begin(9, 5));
    let fetches = |e: &Effect| matches!(e, Effect::Send { to: 9, request: Request::Fetch(_), .. });
    assert!(effects.iter().any(fetches), "{effects:?}");
    assert_eq!(core.endpoints(9), [endpoint(9)]);
}

/// After a crash of all nodes, the others waited for up to a second before the election.
#[test]
fn a_leader_that_starts_again_names_its_successors() {
    let (_, effects) = start(&[1, 2, 3], ElectionState { epoch: 4, leader_id: Some(1), voted: None });
    let ends = effects.iter().filter_map(|effect| match effect {
        Effect::Send { to, request: Request::EndQuorumEpoch(end), .. } => Some((*to, end.preferred.clone())),
        _ => None,
    });
    let successors = vec![key(2), key(3)];
    assert_eq!(ends.collect::<Vec<_>>(), [(2, successors.clone()), (3, successors)]);
}

/// Another directory with the same id is another replica. Only the vote of a static quorum has no directory id.
#[test]
fn a_vote_is_granted_to_one_directory() {
    let mut core = replica(&[1, 2, 3], 0);
    let granted = |core: &mut RaftCore, candidate| {
        let request = vote(candidate, 5);
        let effects = core.step(Event::Request { reply: ReplyId(1), request }, 1);
        let Some(Effect::Reply { response: Response::Vote { granted, .. }, .. }) = effects.last() else {
            panic!("{effects:?}")
        };
        *granted
    };
    assert!(granted(&mut core, key(2)) && granted(&mut core, key(2)));
    assert!(!granted(&mut core, ReplicaKey { id: 2, directory_id: Some([77; 16]) }));
    assert!(!granted(&mut core, ReplicaKey::of_id(2)));
}

#[test]
fn an_observer_finds_the_leader_through_a_bootstrap_server() {
    let mut options = RaftOptions::new("cluster", 7);
    options.bootstrap_servers = vec![endpoint(1)];
    let voters = VoterHistory::new(VoterSet::default());
    let log = LogView::new(0, 0, vec![], None);
    let mut core = RaftCore::new(options, key(4), ElectionState::default(), log, voters);
    core.step(Event::Start, 0);
    assert_eq!(core.next_deadline_ms(), Some(0), "it searches at once");
    let effects = core.step(Event::Tick, 0);
    let [Effect::Send { request_id, to: -2, .. }] = effects.as_slice() else { panic!("{effects:?}") };
    assert_eq!(core.endpoints(-2), [endpoint(1)]);
    let standing = super::super::Standing { error: ErrorCode::NotLeaderOrFollower, leader_id: Some(1), epoch: 3 };
    let response = super::super::FetchResponse {
        standing,
        high_watermark: -1,
        log_start_offset: -1,
        content: super::super::FetchContent::Batches(vec![]),
    };
    let (request, response) = (*request_id, Some(Response::Fetch(response)));
    let effects = core.step(Event::Response { request, from: -2, response, leader: Some(endpoint(1)) }, 1);
    assert!(effects.iter().any(|e| matches!(e, Effect::Send { to: 1, .. })), "{effects:?}");
    assert_eq!((core.leader_id(), core.endpoints(1)), (Some(1), [endpoint(1)].as_slice()));
}

/// Voters before Kafka 4.0 answer a pre-vote with UNSUPPORTED_VERSION.
#[test]
fn a_voter_without_pre_votes_is_asked_for_its_vote() {
    let mut core = replica(&[1, 2, 3], 4);
    let now_ms = core.next_deadline_ms().expect("a deadline") + 5000;
    let effects = core.step(Event::Tick, now_ms);
    let asked = effects.iter().find_map(|e| match e {
        Effect::Send { request_id, request: Request::Vote(vote), .. } => Some((*request_id, vote.pre_vote)),
        _ => None,
    });
    let (request, pre_vote) = asked.expect("a request");
    assert!(pre_vote);
    let standing = super::super::Standing { error: ErrorCode::UnsupportedVersion, leader_id: None, epoch: -1 };
    let response = Some(Response::Vote { standing, granted: false });
    let effects = core.step(Event::Response { request, from: 2, response, leader: None }, now_ms);
    let votes = |e: &Effect| matches!(e, Effect::Send { request: Request::Vote(vote), .. } if !vote.pre_vote);
    assert_eq!(effects.iter().filter(|e| votes(e)).count(), 2, "{effects:?}");
    assert_eq!(core.election().epoch, 5);
}

#[test]
fn a_second_leader_of_an_epoch_is_refused() {
    let mut core = replica(&[1, 2, 3], 0);
    assert_eq!(ask(&mut core, begin(2, 5)).0, ErrorCode::None);
    assert_eq!(ask(&mut core, begin(3, 5)).0, ErrorCode::InvalidRequest);
    assert_eq!(ask(&mut core, end(3, 5)).0, ErrorCode::InvalidRequest);
    assert_eq!(core.leader_id(), Some(2));
    assert_eq!(ask(&mut core, begin(3, 6)).0, ErrorCode::None);
    assert_eq!(core.leader_id(), Some(3));
}

#[test]
fn no_message_exhausts_the_epochs() {
    for request in [vote(key(2), i32::MAX), begin(2, i32::MAX), end(2, i32::MAX)] {
        let mut core = replica(&[1, 2, 3], 7);
        assert_eq!(ask(&mut core, request).0, ErrorCode::InvalidRequest);
        assert_eq!(core.election().epoch, 7);
    }
    let mut core = replica(&[1, 2, 3], 7);
    let standing = super::super::Standing { error: ErrorCode::None, leader_id: Some(2), epoch: i32::MAX };
    let response = Some(Response::Vote { standing, granted: false });
    core.step(Event::Response { request: RequestId(1), from: 2, response, leader: None }, 1);
    assert_eq!(core.election().epoch, 7);
    // A quorum with a high epoch continues.
    let mut core = replica(&[1, 2, 3], EPOCH_UNCHECKED_MAX);
    assert_eq!(ask(&mut core, vote(key(2), EPOCH_UNCHECKED_MAX + 3)).0, ErrorCode::None);
    assert_eq!(core.election().epoch, EPOCH_UNCHECKED_MAX + 3);
}

/// Otherwise two voters with stalled loaders would elect each other in turn, and never the third.
#[test]
fn a_voter_that_defers_elections_waits_for_one_more_timeout() {
    let first_vote_ms = |defers| {
        let mut core = replica(&[1, 2, 3], 4);
        core.defers_elections = defers;
        let asks = |effect: &Effect| matches!(effect, Effect::Send { request: Request::Vote(_), .. });
        (0..10_000).find(|now_ms| core.step(Event::Tick, *now_ms).iter().any(asks)).expect("an election")
    };
    let timeout_ms = RaftOptions::new("cluster", 7).election_timeout_ms;
    assert!((timeout_ms..2 * timeout_ms).contains(&(first_vote_ms(true) - first_vote_ms(false))));
}
