//! Every property that is served does what it says: the rows of the configuration table name these tests, each of a
//! node that runs as a process.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod authorization;
mod bearer;
mod compaction;
mod compression;
mod connections;
mod console_identity;
mod credential_rollover;
mod dead_letters;
mod delegation_tokens;
mod directories;
mod durability;
mod dynamic;
mod groups;
mod groups_claim;
mod http;
pub(crate) mod http_principals;
mod kerberos;
mod key_index;
mod metric_names;
mod moves;
mod nodes;
mod postgres;
mod quorum;
mod quotas;
mod records;
mod refused_logins;
mod remote_storage;
mod rest_proxy;
mod retention;
pub(crate) mod sasl;
pub(crate) mod schema_registry;
mod schema_validation;
mod scrubbing;
mod secured_cluster;
mod segments;
mod share_retries;
mod sql;
pub(crate) mod stored_security;
pub(crate) mod tls;
mod topics;
mod transactions;

const HOUR_MS: i64 = 3_600_000;
