//! Connectors that a worker runs, with the real systems behind them. Each folder of connectors has a file here.

#![allow(clippy::unwrap_used)]

mod backup;
mod clickhouse;
mod debezium;
mod elasticsearch;
mod jdbc;
mod mirror;
mod mongodb;
mod mqtt;
mod mqtt_rejections;
mod mqtt_subscriptions;
mod mysql_tls;
mod object_storage;
mod redis;
mod redis_failover;
mod redis_tasks;
mod renamed;
mod repairs;
mod stalls;
#[allow(dead_code, reason = "the tests of the worker use the rest")]
#[path = "../../connect-worker/tests/support/mod.rs"]
mod support;
mod systems;
mod tasks;
#[allow(dead_code, reason = "the unit tests use the rest")]
#[path = "../src/testing.rs"]
mod testing;
mod tiered_storage;
mod topic_creation;
