//! Test tools: brokers as processes, histories of client events, and checkers of invariants.
//!
//! ```text
//!   process   a broker (Ottla or Apache Kafka) as a child process: start, wait until it listens, kill -9, SIGTERM, restart
//!   fixture   what a test calls to start a node or a cluster of such processes, and to connect clients to it
//!   history   events that clients saw: values sent, acknowledged and read
//!   checker/  one invariant per file: history -> violations
//!   crash     the crash suite: kills a broker under load repeatedly, and checks the history
//!   clients   the check of what foreign clients saw in a cluster whose nodes fail
//!   guests    clients that take what they can from a node under load
//!   alerts    evaluates the shipped alerts on one scrape
//! ```
//!
//! `ottla_env::sim` is the simulation; its scenarios are in `tests/sim_*.rs` of the other crates. Only tests and
//! `xtask` depend on this crate.

#[doc(hidden)]
pub mod alerts;
pub mod checker;
pub mod clients;
pub mod crash;
pub mod fixture;
pub mod guests;
pub mod history;
pub mod process;
