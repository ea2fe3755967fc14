//! The planted bugs that only a fixed plan detects. `cargo xtask sim deployment planted` searches for all others.
//!
//! ```text
//!   cargo xtask sim cluster 5 "a leader needs no lease"        one run with a bug, with the log lines of all nodes
//! ```
//! The bugs are patches in `tests/planted`. `OTTLA_PLANTED` limits the search to some of them, separated by `;`.

use ottla_env::sim::hunt::{self, Flaw};
use ottla_env::sim::{Sim, seeds};

use super::{delay, disks, former_leaders, late_proposals, power, tiered_elections, tiered_losses};

/// Most bugs are noticed within the first five seeds.
const SEEDS_MAX: u64 = 100;

const PROPOSAL_BUGS: &[&str] = &[
    "a proposed ISR counts before it is committed",
    "the high watermark ignores a replica that joins",
    "the high watermark ignores a follower whose ISR expansion is pending",
    "a follower joins the ISR below the start of the leader's epoch",
    "an ISR proposed by an earlier leader is accepted",
    "a restarted broker keeps its epoch",
    "a fenced leader acknowledges records",
    "records of another history count for the high watermark",
];

const DISK_BUGS: &[&str] = &[
    "an empty log in place of a lost one is elected",
    "a replica stays in the ELR after it left the partition",
    "a change of min.insync.replicas forgets who may lead",
    "the newest log directory speaks for all",
    "a directory that fails at the start keeps its leaders",
];

const SINGLE_WRITE_BUGS: &[&str] = &["internal topics are not synced", "a leader commits records before its sync"];
const LOST_OFFSETS: &str = "a damaged segment is copied without a record of its lost offsets";

/// The scenarios, each with the bugs that it notices.
const SCENARIOS: [(Scenario, &[&str]); 9] = [
    (|sim| sim.run(late_proposals::run()), PROPOSAL_BUGS),
    (|sim| sim.run(disks::run()), DISK_BUGS),
    (|sim| sim.run(disks::run_voters()), &["an empty voter votes for any log"]),
    (|sim| sim.run(former_leaders::run()), &["a leader needs no lease"]),
    (|sim| sim.run(power::run_single_writes()), SINGLE_WRITE_BUGS),
    (|sim| sim.run(tiered_losses::run_lost_offsets()), &[LOST_OFFSETS]),
    (|sim| sim.run(tiered_elections::run_outdated_replica()), &["a short replica leads without the segment metadata"]),
    (|sim| sim.run(tiered_losses::run_older_metadata()), &["older cluster metadata raises the start of a tiered log"]),
    (|sim| sim.run(delay::run_replaced_coordinator()), &["delayed delivery trusts a replaced coordinator"]),
];

type Scenario = fn(&Sim);

#[test]
#[ignore = "deep: needs the tree with planted bugs"]
fn every_planted_bug_is_found() {
    let only = std::env::var("OTTLA_PLANTED").ok();
    let flaws: Vec<_> = SCENARIOS
        .iter()
        .flat_map(|(scenario, bugs)| bugs.iter().map(|bug| (*bug, *scenario)))
        .filter(|(name, _)| only.as_ref().is_none_or(|only| only.split(';').any(|only| only == *name)))
        .map(|(name, scenario)| Flaw {
            name,
            sim: Box::new(move |seed| Sim::with_planted(seed, name).untraced()),
            scenario: Box::new(scenario),
        })
        .collect();
    hunt::all("planted bugs", seeds(SEEDS_MAX).len() as u64, &flaws);
}
