//! Tests of topologies, tasks and whole applications.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod support;

mod applications;
mod runtime;
mod table_model;
mod task;
mod topologies;
