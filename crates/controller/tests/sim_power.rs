//! An only voter on a simulated disk keeps all acknowledged records over a power failure.
//!
//! ```text
//!   cargo xtask sim power 7        one run, with all that happens in it
//! ```
//! A second test omits each directory sync in turn and expects a lost record, as the simulation of the storage does
//! (`docs/develop/design/durability.md`, "Names").
#![cfg(debug_assertions)]

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::Duration;

use crate::support::{Node, format_dir, standalone};
use ottla_controller::raft::VoterSet;
use ottla_env::sim::{DiskOperation, Sim, host, seeds};
use ottla_env::{random, time};

const SOURCES: &str = "crates/controller/src/";
/// The vote of a lone voter is its own, and the log tells its epoch.
const NOT_MISSED: &str = "crates/controller/src/metadata_log.rs";
/// Seeds that are tried.
const SEEDS_MAX: u64 = 200;

/// Topics are created and answered; of none, the power goes right behind the formatting.
async fn scenario() {
    let machine = host("node");
    let first = machine.spawn("the first life", async {
        let dir = format_dir(Path::new("/srv"), standalone());
        let topics = random::below(4);
        if topics > 0 {
            let node = Node::start_with(&dir, VoterSet::default(), |o| o.snapshot_after_bytes = 1_000).expect("starts");
            node.register_broker(-1).await;
            for n in 0..topics {
                assert_eq!(node.create_topic(&format!("t{n}"), 2, &[]).await, 0);
            }
        }
        topics
    });
    let answered = first.await.expect("it answers");
    machine.power_cut();
    let second = machine.spawn("the second life", async {
        let node = Node::start(Path::new("/srv/data"), VoterSet::default()).expect("starts");
        node.register_broker(-1).await;
        node.loader.current().topics.len()
    });
    assert_eq!(second.await.expect("it answers") as u64, answered, "topics that were answered for");
}

#[test]
fn what_was_answered_outlives_the_power() {
    for seed in seeds(100) {
        Sim::new(seed).run(scenario());
    }
}

/// After a failed sync, the page cache has records that the device lacks, until the next reboot.
#[test]
fn a_controller_restarts_after_a_failed_sync_and_keeps_later_changes() {
    let start = || Node::start(Path::new("/srv/data"), VoterSet::default()).expect("starts");
    for seed in seeds(10) {
        Sim::new(seed).run(async {
            let machine = host("node");
            let first = machine.spawn("fails to sync", async move {
                format_dir(Path::new("/srv"), standalone());
                let node = start();
                node.register_broker(-1).await;
                host("node").fail_disk_at(DiskOperation::Sync, 1);
                node.create_topic("unacknowledged", 1, &[]).await
            });
            assert_ne!(time::timeout(Duration::from_secs(5), first).await, Ok(Ok(0)));
            machine.kill();
            let second = machine.spawn("creates a topic", async move {
                let node = start();
                node.register_broker(-1).await;
                node.create_topic("kept", 1, &[]).await
            });
            assert_eq!(second.await, Ok(0));
            machine.power_cut();
            let third = machine.spawn("finds the topic", async move {
                let node = start();
                node.register_broker(-1).await;
                node.loader.current().topics.by_name("kept").is_some()
            });
            assert_eq!(third.await, Ok(true));
        });
    }
}

#[test]
#[ignore = "deep: searches thousands of runs"]
fn every_directory_sync_is_missed() {
    let mut places = BTreeSet::new();
    for seed in 1..=20 {
        let sim = Sim::new(seed);
        sim.run(scenario());
        places.extend(sim.dir_syncs().into_iter().filter(|(file, _)| file.starts_with(SOURCES)));
    }
    let files: BTreeSet<&str> = places.iter().map(|(file, _)| file.trim_start_matches(SOURCES)).collect();
    assert_eq!(files, BTreeSet::from(["format.rs", "metadata_log.rs", "snapshot_file.rs"]));
    for place in places.into_iter().filter(|(file, _)| *file != NOT_MISSED) {
        let fails = |sim: &Sim| catch_unwind(AssertUnwindSafe(|| sim.run(scenario()))).is_err();
        let found = (1..=SEEDS_MAX).find(|seed| fails(&Sim::without_dir_sync(*seed, place)));
        let seed = found.unwrap_or_else(|| panic!("nobody misses the sync at {place:?}"));
        assert!(!fails(&Sim::new(seed)), "seed {seed}, with the sync at {place:?} or without");
    }
}
