//! Compares the storage crate on a simulated disk with a model: several directories and partitions, every operation of
//! a broker, faults, and a process that may die before any effect on its disk.
//!
//! ```text
//!   cargo xtask sim storage 7        one run, with all its events
//! ```
//! To show that the model notices faults, `sim_storage/planted.rs` plants bugs in the storage, and
//! `sim_storage/syncs.rs` leaves out each directory sync.
//!
//! `OTTLA_SEEDS` (number of seeds) and `OTTLA_FIRST_SEED` choose a range. A failure prints its seed.
#![cfg(debug_assertions)]

#[path = "sim_storage/batches.rs"]
mod batches;
#[path = "sim_storage/checkpoints.rs"]
mod checkpoints;
#[path = "sim_storage/checks.rs"]
mod checks;
#[path = "sim_storage/compaction.rs"]
mod compaction;
#[path = "sim_storage/copy_stories.rs"]
mod copy_stories;
#[path = "sim_storage/cut_short.rs"]
mod cut_short;
#[path = "sim_storage/first_open.rs"]
mod first_open;
#[path = "sim_storage/full_disk.rs"]
mod full_disk;
#[path = "sim_storage/key_stories.rs"]
mod key_stories;
#[path = "sim_storage/lost_markers.rs"]
mod lost_markers;
#[path = "sim_storage/lost_moves.rs"]
mod lost_moves;
#[path = "sim_storage/manifest_stories.rs"]
mod manifest_stories;
#[path = "sim_storage/many.rs"]
mod many;
#[path = "sim_storage/model.rs"]
mod model;
#[path = "sim_storage/moves.rs"]
mod moves;
#[path = "sim_storage/names.rs"]
mod names;
#[path = "sim_storage/operations.rs"]
mod operations;
#[path = "sim_storage/planted.rs"]
mod planted;
#[path = "sim_storage/producers.rs"]
mod producers;
#[path = "sim_storage/reads.rs"]
mod reads;
#[path = "sim_storage/refusals.rs"]
mod refusals;
#[path = "sim_storage/remote_stories.rs"]
mod remote_stories;
#[path = "sim_storage/repairs.rs"]
mod repairs;
#[path = "sim_storage/replica.rs"]
mod replica;
#[path = "sim_storage/rot.rs"]
mod rot;
#[path = "sim_storage/rot_stories.rs"]
mod rot_stories;
#[path = "sim_storage/run.rs"]
mod run;
#[path = "sim_storage/settings.rs"]
mod settings;
#[path = "sim_storage/slow_directories.rs"]
mod slow_directories;
#[path = "sim_storage/stories.rs"]
mod stories;
#[path = "sim_storage/syncs.rs"]
mod syncs;
#[path = "sim_storage/timestamps.rs"]
mod timestamps;
#[path = "sim_storage/transactions.rs"]
mod transactions;
#[path = "sim_storage/truncations.rs"]
mod truncations;

use ottla_env::random;
use ottla_env::sim::{Sim, seeds};

/// Draws a number below `n`.
fn chance(n: u64) -> usize {
    usize::try_from(random::below(n)).expect("small")
}

#[test]
fn the_storage_keeps_its_promises() {
    many::all(&seeds(2_000), || run::run_with(planted::often()));
}

#[test]
fn a_run_can_be_replayed() {
    for seed in 1..=20 {
        let run = || {
            let sim = Sim::new(seed);
            sim.run(async { run::run_with(&[]) });
            sim.trace()
        };
        assert_eq!(run(), run(), "seed {seed}");
    }
}
