//! The format of the tagged fields in which a Fetch request reports the state of replicas to their leader. Each entry
//! has the topic ID, the partition (int32) and one byte.

use ottla_metadata::config::BrokerConfig;
use ottla_protocol::Uuid;

const ENTRY_BYTES: usize = 21;

pub(super) fn encode(entries: impl Iterator<Item = ((Uuid, i32), u8)>) -> Vec<u8> {
    entries.flat_map(|((id, index), state)| id.0.into_iter().chain(index.to_be_bytes()).chain([state])).collect()
}

pub(crate) fn decode(field: &[u8]) -> impl Iterator<Item = (Uuid, i32, u8)> {
    field.chunks(ENTRY_BYTES).filter_map(|entry| {
        let (topic_id, rest) = entry.split_first_chunk()?;
        let (index, rest) = rest.split_first_chunk()?;
        Some((Uuid(*topic_id), i32::from_be_bytes(*index), *rest.first()?))
    })
}

/// How long a report counts. The follower repeats it with each fetch.
pub(crate) fn lifetime_ms(config: &BrokerConfig) -> i64 {
    2 * (i64::from(config.replica_fetch_wait_max_ms) + config.replica_fetch_backoff_ms).max(1_000)
}
