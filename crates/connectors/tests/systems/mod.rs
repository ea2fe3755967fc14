//! Servers that the tests start.

pub(crate) mod clickhouse;
pub(crate) mod mongodb;
pub(crate) mod mosquitto;
pub(crate) mod mysql;
pub(crate) mod object_stores;
pub(crate) mod opensearch;
pub(crate) mod postgres;
pub(crate) mod process;
pub(crate) mod redis;
pub(crate) mod sinks;
pub(crate) mod worker;

/// Properties together with those for a server.
pub(crate) fn with_access<'p>(
    own: &[(&'p str, &'p str)],
    access: &'p [(&'static str, String)],
) -> Vec<(&'p str, &'p str)> {
    own.iter().copied().chain(access.iter().map(|(name, value)| (*name, value.as_str()))).collect()
}
