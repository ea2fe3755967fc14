//! Access to the operating system: clock, randomness, files, sockets, tasks.
//!
//! ```text
//!   everything above          time  random  fs  net  task  collections      (one API, documented here)
//!                                          │
//!                        ┌─────────────────┴─────────────────┐
//!   platform         real/  the system and tokio         sim/  one thread, virtual time, a seed
//!                    (release builds)                     (debug builds, inside `Sim::run`: both.rs)
//! ```
//!
//! The modules of this level have the types, documentation and functions that both platforms share. They take
//! everything else from `platform`. The build selects the platform, so there are no traits and no generics.
//! Other crates must not read a clock, use random numbers, open files or sockets, or start threads or tasks directly;
//! `clippy.toml` enforces this.
//!
//! This crate knows nothing of Kafka.

#[doc(hidden)]
pub mod backoff;
#[doc(hidden)]
pub mod cache;
pub mod collections;
#[doc(hidden)]
pub mod diagnostic;
#[doc(hidden)]
pub mod error_class;
pub mod fs;
pub mod log_levels;
pub mod log_limit;
#[doc(hidden)]
pub mod memory;
pub mod net;
#[doc(hidden)]
pub mod polling;
pub mod process;
pub mod random;
pub mod share;
#[doc(hidden)]
pub mod supervisor;
#[doc(hidden)]
pub mod sync;
pub mod task;
#[doc(hidden)]
pub mod throttle;
pub mod time;
#[doc(hidden)]
pub mod watch;

#[cfg(debug_assertions)]
mod both;
mod real;
mod resolver;
#[cfg(debug_assertions)]
pub mod sim;

#[cfg(debug_assertions)]
use both as platform;
#[cfg(not(debug_assertions))]
use real as platform;
#[cfg(debug_assertions)]
pub use sim::planted;

/// Whether the calling code runs in a simulation, where expensive invariants are checked. A release build has none.
#[doc(hidden)]
#[inline]
#[must_use]
pub fn is_simulated() -> bool {
    #[cfg(debug_assertions)]
    let is_simulated = sim::is_running();
    #[cfg(not(debug_assertions))]
    let is_simulated = false;
    is_simulated
}

/// Tells the simulator that the code has reached a rare state or a protocol step. The simulator reports the probes that
/// no run has reached, and starts faults at others. A release build compiles this to nothing.
#[doc(hidden)]
#[inline]
pub fn probe(name: &'static str) {
    probe_if(true, name);
}

/// As [`probe`], if a condition holds. The condition must be cheap and have no side effect.
#[doc(hidden)]
#[inline]
#[cfg_attr(not(debug_assertions), expect(unused_variables))]
pub fn probe_if(is_reached: bool, name: &'static str) {
    #[cfg(debug_assertions)]
    if is_reached {
        sim::reach_probe(name);
    }
}
