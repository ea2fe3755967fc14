//! Streaming SQL: ksqlDB's statements over topics.
//!
//! ```text
//! text ── parser ── ast ── planner ── a topology of ottla-streams
//!                            │  └── expression, functions: what a row becomes
//!                         catalog     formats: rows to bytes and back
//! ```
//!
//! * [`types`] and [`value`] are the data.
//! * [`ast`] has the statements, as the parser reads them.
//! * [`catalog`] has the streams, tables, types and queries.
//! * [`planner`] says what a statement changes, [`topology`] makes operations of its query.
//! * [`expression`] computes values from a row.
//! * [`formats`] turns rows into bytes and back.
//! * [`parser`] reads statements, [`mod@print`] writes them.
//! * [`functions`] says what a function is, and has those in the box.
//! * [`registry`] finds the schema registry of the server.
//! * `relational` plans and runs materialized views, and pull queries with joins or window functions.
//! * `scan` computes a pull query from the records of a topic.
//! * [`server`] takes statements over HTTP and runs their queries.
//! * [`time`] reads and prints timestamps, dates and times.

#![cfg_attr(test, allow(clippy::unwrap_used))]

// The unit tests share their support code with the integration tests, which use this name.
#[cfg(test)]
extern crate self as ottla_sql;

pub mod ast;
#[cfg(test)]
mod capacity_tests;
pub mod catalog;
mod causes;
pub mod expression;
pub mod formats;
pub mod functions;
mod json;
pub mod parser;
mod pattern;
pub mod planner;
pub mod print;
pub mod registry;
mod relational;
mod scan;
pub mod server;
mod size;
pub mod time;
pub mod topology;
pub mod types;
pub mod value;
