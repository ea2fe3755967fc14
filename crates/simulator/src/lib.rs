//! A deterministic simulator of whole deployments; see `docs/develop/simulator.md`.
//!
//! ```text
//!   seed ─> plan ─┬─ deployment ─> cluster, servers ─┐
//!                 ├─ features ───> workloads/        ├─> run ─> laws/ and the models of the workloads
//!                 └─ steps ──────> faults, operations┘
//! ```
//!
//! A test can replace the generated deployment and steps with its own: see [`script`].
#![cfg(debug_assertions)]

mod cli;
mod clients;
mod cluster;
mod coverage;
mod deployment;
mod dice;
mod faults;
mod focus;
mod intercepted_store;
mod laws;
mod operations;
mod plan;
mod planted;
mod probes;
#[path = "../../node/tests/sim_scale/process.rs"]
mod process;
mod reduce;
#[doc(hidden)]
#[expect(clippy::len_without_is_empty)]
#[path = "../../broker/tests/support/remote_store.rs"]
pub mod remote_store;
mod requests;
mod run;
#[doc(hidden)]
pub mod script;
mod search;
mod servers;
mod steps;
mod workloads;
mod world;

#[doc(hidden)]
pub use cli::main;
