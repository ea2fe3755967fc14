//! Plants bugs in the parts that only a cluster exercises, and expects the scenario to notice each. An unnoticed bug
//! shows a gap in the checks or in the load.
//!
//! ```text
//!   cargo xtask sim cluster 5 "any live replica is elected"        one run with a planted bug, with the log lines of all nodes
//! ```
//! The bugs are patches in `tests/planted`, behind `ottla_env::planted::is`. `OTTLA_PLANTED` limits the search to one
//! of them, `OTTLA_SHARE` to a share: `2/8` is every eighth from the second on.

use ottla_env::sim::hunt::{self, Flaw};
use ottla_env::sim::{Sim, seeds};

use crate::{
    disks, former_leaders, late_proposals, lookups, markers, members, metadata, power, quorum, run, succession,
    tiered_elections, tiered_losses,
};

/// Number of seeds. Most bugs are noticed within the first five.
const SEEDS_MAX: u64 = 100;

/// Names of the bugs.
const BUGS: &[&str] = &[
    "a new coordinator loads nothing",
    "a loaded commit marker counts as an abort",
    "acks=all waits for the leader only",
    "a follower truncates to its high watermark",
    "consumers read uncommitted records",
    "read_committed lacks the aborted transactions",
    "the high watermark is the leader's log end",
    "the high watermark needs a majority only",
    "a marker is not repeated at a new leader",
    "a consumer reads aborted records",
    "an abort marker ends no transaction for a consumer",
    "a consumer continues behind the committed offset",
    "a retry gets a new sequence",
    "a commit does not wait for the records",
    "a fenced broker keeps its partitions",
    "any live replica is elected",
    "a broker that returns is in sync at once",
    "a rejected vote counts as granted",
    "a voter does not compare the logs",
    "one voter commits metadata",
    "offsets of an aborted transaction count",
    "a new coordinator writes no markers of its predecessor",
    "a transaction has no timeout",
    "an abort by the coordinator keeps the producer epoch",
    "a coordinator answers before its records are committed",
    "a consumer returns a whole batch for an offset within it",
    "a consumer applies a response for an earlier position",
    "a transaction commits without a failed record",
    "OffsetFetch does not wait for an open transaction",
    "a retried batch is sent last",
    "two brokers get the same producer ids",
    "a fetch session misses changes between requests",
];

/// Names of the bugs that the scenario of the metadata notices.
const METADATA_BUGS: &[&str] = &[
    "a voter compares only the epochs of the logs",
    "a controller commits records of an earlier epoch by count",
    "a new controller decides before it has loaded the log",
];

/// Names of the bugs that elections of the quorum show.
const QUORUM_BUGS: &[&str] = &[
    "a replica votes twice in an epoch",
    "a vote is not stored",
    "a voter acknowledges metadata before its sync",
    "a controller does not compare epochs of the metadata log",
    "a controller counts its own records before their sync",
    "a follower loads uncommitted metadata",
];

/// Names of the bugs that elections of partition leaders show.
const SUCCESSION_BUGS: &[&str] = &[
    "the controller only adds to the ISR",
    "a follower sends its leader's epoch as that of its last record",
    "a fetcher keeps the leader epoch of its first fetch",
    "a follower keeps records that its leader lacks",
    "a new leader commits all that it has",
    "min.insync.replicas is ignored",
    "ListOffsets does not wait for the high watermark",
    "a leader does not compare epochs",
    "a follower joins the ISR with its first fetch",
    "every shutdown counts as clean",
    "the preferred replica is elected without being in sync",
    "every replica is in the ELR",
    "a replica stays in the ELR over a power failure",
    "unclean elections are always enabled",
    "a broker session never expires",
    "a producer sends on while a batch is retried",
];

/// Names of the bugs that late messages between leaders and the controller show.
const PROPOSAL_BUGS: &[&str] = &[
    "a proposed ISR counts before it is committed",
    "the high watermark ignores a replica that joins",
    "a follower joins the ISR below the start of the leader's epoch",
    "an ISR proposed by an earlier leader is accepted",
    "a restarted broker keeps its epoch",
    "a fenced leader acknowledges records",
    "records of another history count for the high watermark",
];

/// Names of the bugs that replaced, restored and failing disks show.
const DISK_BUGS: &[&str] = &[
    "an empty log in place of a lost one is elected",
    "a replica stays in the ELR after it left the partition",
    "a change of min.insync.replicas forgets who may lead",
    "the newest log directory speaks for all",
    "a directory that fails at the start keeps its leaders",
];

/// Names of the bugs that the replaced disk of a voter shows.
const VOTER_DISK_BUGS: &[&str] = &["an empty voter votes for any log"];

/// Names of the bugs that interrupted ends of transactions show.
const MARKER_BUGS: &[&str] = &[
    "a new coordinator loads committed records only",
    "a marker counts before it is committed",
    "InitProducerId keeps the epoch",
    "the transaction coordinator accepts a fenced producer",
    "a transaction ends with its first marker",
    "a new coordinator aborts a prepared commit",
    "a late EndTxn ends the next transaction",
    "a repeated abort raises the epoch again",
];

/// Names of the bugs that members of a consumer group show.
const MEMBER_BUGS: &[&str] =
    &["a former member commits offsets", "a new coordinator expires no members of its predecessor"];

/// Names of the bugs that look-ups by key show.
const LOOK_UP_BUGS: &[&str] = &["a look-up by key leaves out the newest records"];

/// Names of the bugs that the return of a former leader shows.
const FORMER_LEADER_BUGS: &[&str] = &["a leader needs no lease"];

/// Names of the bugs that a power failure of all nodes shows under load.
const POWER_BUGS: &[&str] = &["a follower reports records before its sync"];

/// Names of the bugs that a power failure shows at the moment of an acknowledgment.
const SINGLE_WRITE_BUGS: &[&str] = &["internal topics are not synced", "a leader commits records before its sync"];

/// The scenarios, each with the bugs that it notices.
const SCENARIOS: [(Scenario, &[&str]); 16] = [
    (|sim| sim.run(run()), BUGS),
    (|sim| sim.run(metadata::run()), METADATA_BUGS),
    (|sim| sim.run(quorum::run()), QUORUM_BUGS),
    (|sim| sim.run(succession::run()), SUCCESSION_BUGS),
    (|sim| sim.run(late_proposals::run()), PROPOSAL_BUGS),
    (|sim| sim.run(disks::run()), DISK_BUGS),
    (|sim| sim.run(disks::run_voters()), VOTER_DISK_BUGS),
    (|sim| sim.run(markers::run()), MARKER_BUGS),
    (|sim| sim.run(members::run()), MEMBER_BUGS),
    (|sim| sim.run(lookups::run()), LOOK_UP_BUGS),
    (|sim| sim.run(former_leaders::run()), FORMER_LEADER_BUGS),
    (|sim| sim.run(power::run()), POWER_BUGS),
    (|sim| sim.run(power::run_single_writes()), SINGLE_WRITE_BUGS),
    (
        |sim| sim.run(tiered_losses::run_lost_offsets()),
        &["a damaged segment is copied without a record of its lost offsets"],
    ),
    (|sim| sim.run(tiered_elections::run_outdated_replica()), &["a short replica leads without the segment metadata"]),
    (|sim| sim.run(tiered_losses::run_older_metadata()), &["older cluster metadata raises the start of a tiered log"]),
];

type Scenario = fn(&Sim);

#[test]
#[ignore = "deep: needs the tree with planted bugs"]
fn every_planted_bug_is_found() {
    let only = std::env::var("OTTLA_PLANTED").ok();
    let (share, of) = share();
    let flaws: Vec<_> = SCENARIOS
        .iter()
        .flat_map(|(scenario, bugs)| bugs.iter().map(|bug| (*bug, *scenario)))
        .skip(share - 1)
        .step_by(of)
        .filter(|(name, _)| only.as_ref().is_none_or(|only| only.split(';').any(|only| only == *name)))
        .map(|(name, scenario)| Flaw {
            name,
            sim: Box::new(move |seed| Sim::with_planted(seed, name).untraced()),
            scenario: Box::new(scenario),
        })
        .collect();
    hunt::all("planted bugs", seeds(SEEDS_MAX).len() as u64, &flaws);
}

/// The share of `OTTLA_SHARE`, or all bugs.
fn share() -> (usize, usize) {
    let share = std::env::var("OTTLA_SHARE").unwrap_or_else(|_| "1/1".to_owned());
    let numbers: Option<(usize, usize)> =
        share.split_once('/').and_then(|(share, of)| Some((share.parse().ok()?, of.parse().ok()?)));
    numbers.filter(|(share, of)| (1..=*of).contains(share)).expect("OTTLA_SHARE is like 2/8")
}
