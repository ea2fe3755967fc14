//! A simulation with random clients, a log that delays commits or refuses writes, jumps in time, and new coordinators.
//! These invariants must hold:
//!
//! * Generations never decrease while a coordinator lives, and all members of a generation use the same protocol.
//! * Every member gets the assignment of the leader of its generation.
//! * An acknowledged committed offset is never lost, and fetched offsets never decrease.
//! * The committed state of a coordinator is equal to the state that another one loads from its log.
//! * Every request gets exactly one response. (The harness checks "at most one", the end of a run "at least one".)
//!
//! A failure prints the seed; `run(seed)` repeats the run.

use crate::harness;

use std::collections::{BTreeMap, BTreeSet};

use harness::{Driver, GROUP, prompt_config, protocol};
use ottla_coordinator::group::api::{
    GroupRequest, GroupResponse, HeartbeatRequest, JoinResponse, LeaveRequest, LeavingMember, Opaque, SyncRequest,
    SyncResponse,
};
use ottla_coordinator::group::config::GroupConfig;
use ottla_protocol::ErrorCode;
use proptest::prelude::*;

const CLIENTS: usize = 5;
const STEPS: usize = 400;

/// A small random generator (xorshift) with a seed.
struct Dice(u64);

impl Dice {
    fn roll(&mut self, sides: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % sides
    }

    fn one_in(&mut self, n: u64) -> bool {
        self.roll(n) == 0
    }
}

/// Pending request of a client.
#[derive(Debug, Clone, Copy)]
enum Wait {
    Join(u64),
    Sync(u64),
}

#[derive(Debug, Default, Clone)]
struct Client {
    instance: Option<String>,
    member_id: String,
    generation: i32,
    /// Members to assign, for a leader between JoinGroup and SyncGroup.
    to_assign: Option<Vec<(String, String)>>,
    has_joined: bool,
    has_synced: bool,
    wait: Option<Wait>,
    subscription: u64,
}

struct World {
    driver: Driver,
    dice: Dice,
    clients: Vec<Client>,
    /// Protocol of each generation.
    protocols: BTreeMap<i32, String>,
    /// Assignments of the leaders by generation, each by instance or member id. A leader that retries has several.
    handed_in: BTreeMap<i32, Vec<BTreeMap<String, Opaque>>>,
    generation: i32,
    next_offset: i64,
    acknowledged: i64,
    fetched: i64,
    /// Pending commits by token.
    commits: BTreeMap<u64, i64>,
    /// Requests without a response yet.
    open: BTreeSet<u64>,
    stamp: u64,
}

pub(crate) fn run(seed: u64) {
    let mut world = World::new(seed);
    for _ in 0..STEPS {
        world.step();
        world.read_replies();
        world.check();
    }
    world.finish();
}

impl World {
    fn new(seed: u64) -> Self {
        let config = GroupConfig { max_size: CLIENTS - 1, ..prompt_config() };
        let client = |i: usize| Client { instance: (i < 2).then(|| format!("instance-{i}")), ..Client::default() };
        Self {
            driver: Driver::loaded(config, Vec::new(), 1_000_000),
            dice: Dice(seed | 1),
            clients: (0..CLIENTS).map(client).collect(),
            protocols: BTreeMap::new(),
            handed_in: BTreeMap::new(),
            generation: 0,
            next_offset: 1,
            acknowledged: -1,
            fetched: -1,
            commits: BTreeMap::new(),
            open: BTreeSet::new(),
            stamp: 0,
        }
    }

    fn step(&mut self) {
        match self.dice.roll(100) {
            0..70 => {
                let i = self.dice.roll(CLIENTS as u64) as usize;
                self.client_acts(i);
            }
            70..80 => {
                let ms = if self.dice.one_in(4) { 15_000 } else { 500 };
                let ms = self.dice.roll(ms) as i64;
                self.driver.advance(ms);
            }
            80..86 => self.driver.hold_commits = true,
            86..92 => {
                self.driver.hold_commits = false;
                self.driver.commit();
            }
            92..94 => {
                let codes = [ErrorCode::NotEnoughReplicas, ErrorCode::KafkaStorageError, ErrorCode::RecordListTooLarge];
                self.driver.refuse = Some(codes[self.dice.roll(3) as usize]);
            }
            94..99 => self.driver.refuse = None,
            _ => self.fail_over(),
        }
    }

    fn send(&mut self, request: GroupRequest) -> u64 {
        let token = self.driver.send(request);
        self.open.insert(token);
        token
    }

    fn client_acts(&mut self, i: usize) {
        let client = self.clients[i].clone();
        if client.wait.is_some() {
            // The client may time out and close the connection; the response is then lost.
            if self.dice.one_in(10) {
                self.clients[i].wait = None;
            }
            return;
        }
        match self.dice.roll(12) {
            0 if client.has_joined => self.leave(i),
            0 | 1 if client.instance.is_some() => {
                // A restarted static member joins without its id.
                self.clients[i].member_id.clear();
                self.join(i);
            }
            1 | 2 => self.join(i),
            3..=6 if client.has_joined && !client.has_synced => self.sync(i),
            3..=6 if !client.has_joined => self.join(i),
            3..=8 if client.has_synced => self.commit(i),
            _ if client.has_joined => self.heartbeat(i),
            _ => self.join(i),
        }
    }

    fn join(&mut self, i: usize) {
        if self.dice.one_in(4) {
            self.clients[i].subscription += 1;
        }
        let mut request = self.driver.join_request(&self.clients[i].member_id);
        request.group_instance_id = self.clients[i].instance.clone();
        request.known_member_id_required = i != 2;
        request.skip_assignment_supported = !self.dice.one_in(2);
        let metadata = self.clients[i].subscription.to_be_bytes();
        request.protocols = if i.is_multiple_of(2) {
            vec![protocol("range", &metadata), protocol("sticky", &metadata)]
        } else {
            vec![protocol("sticky", &metadata), protocol("range", &metadata)]
        };
        let token = self.send(GroupRequest::Join(request));
        self.clients[i].wait = Some(Wait::Join(token));
    }

    fn sync(&mut self, i: usize) {
        let client = self.clients[i].clone();
        let mut assignments = Vec::new();
        if let Some(members) = &client.to_assign {
            let mut by_place = BTreeMap::new();
            for (member_id, place) in members {
                // A leader may omit a member.
                if !self.dice.one_in(8) {
                    self.stamp += 1;
                    let bytes: Opaque = self.stamp.to_be_bytes().as_slice().into();
                    assignments.push((member_id.clone(), bytes.clone()));
                    by_place.insert(place.clone(), bytes);
                }
            }
            self.handed_in.entry(client.generation).or_default().push(by_place);
        }
        let token = self.send(GroupRequest::Sync(SyncRequest {
            group_id: GROUP.into(),
            generation_id: client.generation,
            member_id: client.member_id,
            group_instance_id: client.instance,
            protocol_type: Some("consumer".into()),
            protocol_name: None,
            assignments,
        }));
        self.clients[i].wait = Some(Wait::Sync(token));
    }

    fn heartbeat(&mut self, i: usize) {
        let client = self.clients[i].clone();
        self.send(GroupRequest::Heartbeat(HeartbeatRequest {
            group_id: GROUP.into(),
            generation_id: client.generation,
            member_id: client.member_id,
            group_instance_id: client.instance,
        }));
    }

    fn leave(&mut self, i: usize) {
        let client = self.clients[i].clone();
        let leaving = LeavingMember { member_id: client.member_id, group_instance_id: client.instance.clone() };
        self.send(GroupRequest::Leave(LeaveRequest { group_id: GROUP.into(), members: vec![leaving], reason: None }));
        self.clients[i] = Client { instance: client.instance, ..Client::default() };
    }

    fn commit(&mut self, i: usize) {
        let client = self.clients[i].clone();
        let offset = self.next_offset;
        self.next_offset += 1;
        let mut request = self.driver.commit_request(&client.member_id, client.generation, "t", offset);
        request.group_instance_id = client.instance;
        let token = self.send(GroupRequest::OffsetCommit(request));
        self.commits.insert(token, offset);
    }

    fn fail_over(&mut self) {
        self.driver = self.driver.fail_over();
        // Requests are lost with their connections. A generation without a committed record can repeat.
        self.open.clear();
        self.commits.clear();
        self.protocols.clear();
        self.handed_in.clear();
        self.generation = 0;
        for client in &mut self.clients {
            client.wait = None;
            client.to_assign = None;
            client.has_synced = false;
            client.has_joined = false;
        }
    }

    fn read_replies(&mut self) {
        for (token, response) in std::mem::take(&mut self.driver.replies) {
            self.open.remove(&token);
            let waits = |c: &Client| matches!(c.wait, Some(Wait::Join(t) | Wait::Sync(t)) if t == token);
            let client = self.clients.iter().position(waits);
            if let Some(i) = client {
                self.clients[i].wait = None;
            }
            match response {
                GroupResponse::Join(response) => self.joined(client, response),
                GroupResponse::Sync(response) => self.synced(client, &response),
                GroupResponse::OffsetCommit(topics) => {
                    let offset = self.commits.remove(&token).expect("a commit that we sent");
                    if topics[0].partitions[0].1.is_none() {
                        self.acknowledged = self.acknowledged.max(offset);
                    }
                }
                GroupResponse::Heartbeat(_)
                | GroupResponse::Leave(_)
                | GroupResponse::OffsetDelete(_)
                | GroupResponse::ConsumerHeartbeat(_)
                | GroupResponse::ShareHeartbeat(_)
                | GroupResponse::ShareState(_)
                | GroupResponse::StreamsHeartbeat(_)
                | GroupResponse::Delete(_) => {}
            }
        }
    }

    fn joined(&mut self, client: Option<usize>, response: JoinResponse) {
        if response.error.is_none() {
            assert!(response.generation_id >= self.generation, "generations go forward");
            self.generation = response.generation_id;
            let name = response.protocol_name.clone().expect("a generation has a protocol");
            let before = self.protocols.entry(response.generation_id).or_insert_with(|| name.clone());
            assert_eq!(*before, name, "one protocol in a generation");
            // A static member that has not joined again stays in the group, and does not count.
            let dynamic = response.members.iter().filter(|member| member.group_instance_id.is_none()).count();
            assert!(dynamic < CLIENTS, "group.max.size");
        }
        let Some(client) = client.and_then(|i| self.clients.get_mut(i)) else { return };
        match response.error {
            ErrorCode::None => {
                client.member_id = response.member_id.clone();
                client.generation = response.generation_id;
                client.has_joined = true;
                client.has_synced = response.skip_assignment;
                let leads = response.leader == response.member_id && !response.skip_assignment;
                let place = |m: &ottla_coordinator::group::api::JoinedMember| {
                    (m.member_id.clone(), m.group_instance_id.clone().unwrap_or_else(|| m.member_id.clone()))
                };
                client.to_assign = leads.then(|| response.members.iter().map(place).collect());
            }
            ErrorCode::MemberIdRequired => client.member_id = response.member_id,
            ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId | ErrorCode::GroupMaxSizeReached => {
                client.member_id.clear();
                client.has_joined = false;
            }
            ErrorCode::RebalanceInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
            | ErrorCode::UnknownServerError => client.has_joined = false,
            other => panic!("JoinGroup is answered {other}"),
        }
    }

    fn synced(&mut self, client: Option<usize>, response: &SyncResponse) {
        let Some(i) = client else { return };
        let client = &mut self.clients[i];
        match response.error {
            ErrorCode::None => {
                client.has_synced = true;
                let place = client.instance.clone().unwrap_or_else(|| client.member_id.clone());
                // The log has assignments from before the change of the coordinator, which the simulation no longer
                // has.
                if let Some(candidates) = self.handed_in.get_mut(&client.generation) {
                    let of_me = |c: &BTreeMap<String, Opaque>| c.get(&place).cloned().unwrap_or_default();
                    candidates.retain(|candidate| of_me(candidate) == response.assignment);
                    assert!(!candidates.is_empty(), "{place} got something that no leader handed in");
                }
            }
            ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId => {
                client.member_id.clear();
                client.has_joined = false;
            }
            ErrorCode::RebalanceInProgress
            | ErrorCode::IllegalGeneration
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
            | ErrorCode::UnknownServerError => client.has_joined = false,
            other => panic!("SyncGroup is answered {other}"),
        }
    }

    fn check(&mut self) {
        let offset = self.driver.offset("t");
        assert!(offset >= self.acknowledged, "offset {} was acknowledged, {offset} is fetched", self.acknowledged);
        assert!(offset >= self.fetched, "offset {} was fetched before, now {offset}", self.fetched);
        self.fetched = offset;
        let other = self.driver.fail_over();
        assert_eq!(
            other.shard.fetch_offsets(GROUP, &None, false),
            self.driver.shard.fetch_offsets(GROUP, &None, false)
        );
        let ours = self.driver.shard.describe(GROUP);
        if ours.state == "Stable" && self.driver.high_watermark == self.driver.log.len() {
            let theirs = other.shard.describe(GROUP);
            let places = |d: &ottla_coordinator::group::api::DescribedGroup| {
                let members = d.members.iter();
                members.map(|m| (m.member_id.clone(), m.assignment.clone())).collect::<BTreeMap<_, _>>()
            };
            assert_eq!((theirs.state, places(&theirs)), (ours.state, places(&ours)), "the log knows the generation");
        }
    }

    /// Ends the run: every request must get a response.
    fn finish(&mut self) {
        self.driver.refuse = None;
        self.driver.hold_commits = false;
        self.driver.commit();
        self.driver.advance(600_000);
        self.read_replies();
        assert!(self.open.is_empty(), "never answered: {:?}", self.open);
        assert_ne!(self.driver.state(), "Stable", "all members are silent, so their sessions have ended");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn the_promises_hold_whatever_happens(seed in any::<u64>()) {
        run(seed);
    }
}

/// An absent static member beyond `group.max.size`, and a member that joins again while others have not sent SyncGroup.
#[test]
fn runs_that_have_failed_once() {
    [3_204_466_032_873_762_166, 15_083_373_489_767_490_656].into_iter().for_each(run);
}

/// The runs must reach the interesting states; otherwise the simulation proves nothing.
#[test]
fn the_runs_reach_stable_generations_and_acknowledged_offsets() {
    let mut generations = 0;
    let mut acknowledged = 0;
    for seed in 1..48 {
        let mut world = World::new(seed * 7_919);
        for _ in 0..STEPS {
            world.step();
            world.read_replies();
            generations += usize::from(world.driver.state() == "Stable");
        }
        acknowledged += usize::from(world.acknowledged > 0);
    }
    assert!(generations > 1_000 && acknowledged > 20, "{generations} stable steps, {acknowledged} runs with commits");
}
