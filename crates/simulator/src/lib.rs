//! A deterministic simulator of whole deployments; see `docs/develop/simulator.md`.
//!
//! ```text
//!   seed ─> plan ─┬─ deployment ─> cluster, servers ─┐
//!                 ├─ features ───> workloads/        ├─> run ─> laws/ and the models of the workloads
//!                 └─ steps ──────> faults, operations┘
//! ```
#![cfg(debug_assertions)]

mod cli;
mod clients;
mod cluster;
mod coverage;
mod deployment;
mod dice;
mod faults;
mod focus;
mod laws;
mod operations;
mod plan;
mod planted;
mod reduce;
#[path = "../../broker/tests/support/remote_store.rs"]
mod remote_store;
mod run;
mod search;
mod servers;
mod workloads;
mod world;

#[doc(hidden)]
pub use cli::main;
