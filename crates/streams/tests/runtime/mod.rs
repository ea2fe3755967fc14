//! Applications against a node of ours, which runs as a process.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod disk;
mod failover;
mod lifecycle;
mod offline;
mod partitions;
mod producer_memory;
mod retention_marker;
mod stores;
