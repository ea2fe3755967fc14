//! The worker, its REST interface and its groups.

#![allow(clippy::unwrap_used)]

mod allowed_paths;
mod copies;
mod custom_sink;
mod diagnostics;
mod distributed;
mod kept;
mod numbers;
mod rest;
mod restarts;
mod slow_writes;
mod stalls;
mod standalone;
mod support;
mod topic_changes;
mod transactions;
