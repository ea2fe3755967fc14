//! The REST proxy: Kafka over HTTP, with the addresses of Confluent's. Its clients use it unchanged.
//!
//! ```text
//!   curl, browsers, devices
//!        │ HTTP
//!   rest ── the user's Proxy
//!         ├─ v2 ─┬─ produce ── schemas (JSON to bytes) ── one producer
//!         │      ├─ consumers: a task for each instance, which has its consumer
//!         │      └─ topics, partitions, brokers
//!         └─ v3 ─┬─ records: one response line for each object of an endless request
//!                └─ clusters, topics, configurations, groups, ACLs ── one admin client
//! ```
//!
//! Everything that clients can grow has a limit: instances, requests and responses in memory, topics that wait for
//! their creation.

// The futures of a request nest deeply: the layout of one is computed through all that it awaits.
#![recursion_limit = "256"]
#![cfg_attr(test, allow(clippy::unwrap_used))]

// The unit tests share their support code with the integration tests, which use this name.
#[cfg(test)]
extern crate self as ottla_rest_proxy;

#[cfg(test)]
mod capacity_tests;
mod config;
mod consumers;
mod creation;
#[cfg(test)]
#[path = "../../../fuzz/src/edited.rs"]
mod edited;
mod fault;
mod format;
mod produce;
mod propagation;
mod proxies;
mod proxy;
mod rest;
mod schemas;
mod server;
mod traffic;
mod v2;
mod v3;

pub use config::{Properties, RestConfig};
pub use proxies::{Connecting, Refusing, UserClient, UserClients};
pub use server::{RestProxy, start};
