//! The simulated platform: one running thread, virtual time, and random decisions from a seed.
//!
//! ```text
//!            Sim::run(scenario)                    runs on the host "main"
//!                 │
//!        ┌────────┴─────────┐   runs one of the ready tasks at random; if none is ready,
//!        │    executor      │   advances to the next timer; without a timer it panics
//!        └──┬────────────┬──┘
//!         tasks       threads   (system threads, of which only the holder of the baton runs)
//!           │            │
//!   clock · random · disk of each host · network between hosts        one `World`, one trace
//! ```
//!
//! A run depends only on its seed and the code; `tests/sim_replay.rs` compares the [`Trace`]s of two runs. Avoid
//! anything that the seed does not control: std's hash maps, addresses, an unbiased `select!`, tokio's own `watch`
//! channel, and threads that block outside of this crate, since they keep the baton. Do not hold a lock while a thread
//! waits here.
//!
//! A power cut keeps all synced data. The seed decides for each other write and name whether it is kept, dropped or
//! torn ([`Host::power_cut`], `sim/disk.rs`).
#![allow(clippy::disallowed_methods)]
#![allow(unreachable_pub, reason = "`both` exports what `real` exports in release builds")]

#[doc(hidden)]
pub mod calls;
mod content;
mod context;
mod disk;
mod executor;
mod faults;
mod file;
pub(crate) mod fs;
mod host;
pub mod hunt;
pub(crate) mod lock;
mod meanwhile;
pub(crate) mod net;
mod network;
pub mod planted;
mod probes;
pub(crate) mod process;
pub(crate) mod random;
mod rng;
pub(crate) mod task;
mod thread;
pub(crate) mod time;
mod trace;
mod usage;
pub(crate) mod watch;
mod world;

use std::collections::BTreeSet;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;

pub use faults::{DiskFaults, DiskOperation};
#[doc(hidden)]
pub use fs::intercepted;
pub use host::{Host, host};
pub use network::Link;
pub use trace::Trace;
pub use usage::Usage;

use context::Context;
use world::World;

/// A simulated run.
#[derive(Debug)]
pub struct Sim {
    world: Arc<World>,
}

impl Sim {
    /// Creates a world with one host, `main`, and an empty disk.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self { world: World::new(seed, None, None) }
    }

    /// Creates a world with a planted bug: [`crate::planted::is`] returns true for its name.
    #[must_use]
    pub fn with_planted(seed: u64, bug: &str) -> Self {
        Self { world: World::new(seed, Some(bug), None) }
    }

    /// Creates a world that ignores the directory syncs of one line of code, given by `file!()` and line. A power cut
    /// then probably reveals what depends on the sync. For a function with `#[track_caller]`, give the line of its
    /// caller.
    #[must_use]
    pub fn without_dir_sync(seed: u64, (file, line): (&str, u32)) -> Self {
        Self { world: World::new(seed, None, Some((file, line))) }
    }

    /// Creates a world without a [`Trace`], which takes a third of the time. For runs that need only the result.
    #[must_use]
    pub fn untraced(self) -> Self {
        self.world.state.lock().recorder.turn_off();
        self
    }

    /// Creates a world for about a hundred hosts. All hosts share one clock, so polls and syncs take a hundredth of
    /// their usual virtual time. Equal parts of synced files are stored once. A process has 65,536 file descriptors.
    #[must_use]
    pub fn with_many_hosts(self) -> Self {
        let mut state = self.world.state.lock();
        (state.parallelism, state.shared_pages) = (100, Some(content::SharedPages::new()));
        drop(state);
        self.with_descriptors(65_536)
    }

    /// Sets the number of file descriptors of each process.
    #[doc(hidden)]
    #[must_use]
    pub fn with_descriptors(self, limit: u64) -> Self {
        self.world.state.lock().descriptor_limit = limit;
        self
    }

    /// Attributes the increase of a counter, such as the allocated bytes, to the hosts: see [`Host::usage`].
    #[must_use]
    pub fn metered(self, counter: fn() -> u64) -> Self {
        self.world.state.lock().meter = usage::Meter::new(counter, world::MAIN);
        self
    }

    /// The places in the code that synced a directory, by file and line.
    #[must_use]
    pub fn dir_syncs(&self) -> BTreeSet<(&'static str, u32)> {
        self.world.dir_syncs()
    }

    /// How often the code reached the planted bug.
    #[must_use]
    pub fn planted_reached(&self) -> u64 {
        self.world.planted_reached()
    }

    /// Runs a scenario on the host `main`, then ends all remaining tasks and threads. Further calls continue with the
    /// same clock, disks and network.
    ///
    /// # Panics
    /// If the scenario panics, if a task with a dropped handle panics, if nothing can run any more, or if the run
    /// exceeds [`MAX_STEPS`]. Prints the seed.
    pub fn run<F: Future>(&self, scenario: F) -> F::Output {
        let _tell_seed = TellSeed(self.world.seed());
        let entered = Context::of_host(&self.world, world::MAIN).enter();
        // Drop the scenario before the tasks: both may own files and streams.
        let output = {
            let mut scenario = pin!(scenario);
            let checked = poll_fn(|cx| {
                // The scenario could otherwise wait forever for the work of a task that has panicked.
                self.world.fail_on_lost_panics();
                scenario.as_mut().poll(cx)
            });
            executor::block_on(checked).expect("the scenario's own thread is not killed")
        };
        executor::end_everything(&self.world);
        drop(entered);
        self.world.fail_on_lost_panics();
        output
    }

    /// Returns the trace of the run.
    #[must_use]
    pub fn trace(&self) -> Trace {
        self.world.trace()
    }
}

impl Drop for Sim {
    fn drop(&mut self) {
        // After a panic, tasks remain that refer to the world, and the world refers to them.
        let _entered = Context::of_host(&self.world, world::MAIN).enter();
        executor::end_everything(&self.world);
    }
}

/// Prints the seed if the scenario panics.
struct TellSeed(u64);

impl Drop for TellSeed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("simulation failed with seed {}; replay: cargo xtask sim {}", self.0, self.0);
        }
    }
}

/// Maximum number of steps of a run. A longer run is probably an endless loop.
pub const MAX_STEPS: u64 = 50_000_000;

/// Whether the calling code runs simulated.
#[must_use]
pub fn is_running() -> bool {
    Context::is_set()
}

/// Cuts the power of the current host's disk, but keeps its tasks: open files become unusable, and unsynced data is
/// kept, dropped or torn. For scenarios that simulate the restart themselves.
pub fn crash() {
    Context::current().with_host(|host, rng| host.disk.power_cut(rng));
}

/// Ends the current process, and replaces the disk by a snapshot of its device: unsynced data is kept, dropped or torn,
/// although the machine goes on.
pub fn restore_snapshot() {
    Context::current().with_host(|host, rng| host.disk.restore_snapshot(rng));
}

/// Ends the current process as `kill -9` does, but keeps its tasks: open files become unusable, and the disk keeps all
/// written data.
pub fn kill() {
    Context::current().with_host(|host, _| host.disk.forget_handles());
}

/// Stops the disk before its `nth` effect from now on (from 1): a write, a change of length or name, or a sync. All
/// later operations fail without effect until [`crash`] or [`kill`]. The interrupted write may be partial.
///
/// Results after that moment are invalid, since the process would be dead: check [`is_dying`] first.
pub fn die_at_effect(nth: u64) {
    Context::current().with_host(|host, _| host.disk.faults.stop_at(nth));
}

/// Stops the disk like [`die_at_effect`], but before the `nth` (from 1) sync of a directory. All changes since the
/// previous one are then unsynced.
pub fn die_at_dir_sync(nth: u64) {
    Context::current().with_host(|host, _| host.disk.faults.stop_at_dir_sync(nth));
}

/// Whether the disk has stopped because of [`die_at_effect`].
#[must_use]
pub fn is_dying() -> bool {
    Context::current().with_host(|host, _| host.disk.faults.is_stopped())
}

/// Runs `act` once during the `nth` (from 1) file sync from now on, as another thread could. `act` must not need a lock
/// that the syncing thread holds.
pub fn meanwhile(nth: u64, act: impl FnOnce() + Send + 'static) {
    Context::current().world.state.lock().meanwhile.set(nth, Box::new(act));
}

/// Number of effects on the current host's disk, for scenarios that stop at each of them.
#[must_use]
pub fn disk_effects() -> u64 {
    Context::current().with_host(|host, _| host.disk.faults.effects())
}

/// Name of the current host, and the virtual time in milliseconds; for log lines.
#[must_use]
pub fn place() -> (String, i64) {
    let name = Context::current().with_host(|host, _| host.name.clone());
    (name, crate::time::monotonic_ms())
}

/// Calls `observer` at each [`crate::probe`]. It runs on the host that has reached the probe, which may hold locks.
#[doc(hidden)]
pub fn observe_probes(observer: impl Fn(&'static str) + Send + Sync + 'static) {
    Context::current().world.state.lock().probe_observer = Some(probes::Observer(Arc::new(observer)));
}

pub(crate) fn reach_probe(name: &'static str) {
    let observer = Context::try_current().and_then(|context| context.world.state.lock().probe_observer.clone());
    if let Some(probes::Observer(observer)) = observer {
        observer(name);
    }
}

/// Adds an event of the scenario to the trace.
pub fn note(what: &str) {
    Context::current().world.note(format_args!("note {what}"));
}

/// Seeds for a simulated test: `OTTLA_SEED` for one, else `OTTLA_SEEDS` of them (default `default_count`), starting at
/// `OTTLA_FIRST_SEED` (default 1).
#[must_use]
pub fn seeds(default_count: u64) -> Vec<u64> {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    if let Some(seed) = number("OTTLA_SEED") {
        return vec![seed];
    }
    let first = number("OTTLA_FIRST_SEED").unwrap_or(1);
    (first..first.saturating_add(number("OTTLA_SEEDS").unwrap_or(default_count))).collect()
}
