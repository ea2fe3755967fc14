//! Tests of parser, planner, execution and server.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod runner;

mod changed_filters;
mod ksqldb_cases;
mod parser;
mod plans;
mod printed_statements;
mod server;
mod statements;
