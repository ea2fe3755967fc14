//! A node from its parts: controller, broker and listeners, started and stopped in order.
//!
//! It has no process of its own, so whole clusters run in the simulation (`crates/simulator`).
#![cfg_attr(not(all(feature = "rest-proxy", feature = "sql")), allow(dead_code, reason = "the servers share it"))]

mod admission;
mod audit;
mod balance;
mod broker;
mod budgets;
mod cargo_features;
mod catch_up;
mod config_mismatch;
mod connect;
mod control_plane;
mod controller;
mod delay;
mod host_acls;
mod http;
mod http_config;
mod links;
mod listeners;
mod metrics;
mod node;
#[cfg(any(feature = "rest-proxy", feature = "sql"))]
mod on_demand;
mod preflight;
mod reach;
mod remote_log;
#[cfg(feature = "rest-proxy")]
mod rest_proxy;
mod rights;
mod schema_registry;
mod schema_subjects;
#[cfg(feature = "sql")]
mod sql;
mod status;
mod stored_security;
mod token_users;
mod users;

#[doc(hidden)]
pub use connect::{CONNECT_CONFIG_TOPIC, ConnectHost, EmbeddedConnect};
pub use node::Node;
#[doc(hidden)]
pub use preflight::Preflight;
#[cfg(feature = "sql")]
#[doc(hidden)]
pub use sql::state_dir as sql_state_dir;
