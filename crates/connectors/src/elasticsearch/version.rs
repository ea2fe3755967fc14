//! The version of a document shows where its record was read, so that a conflict can be recognized as a redelivery.
//!
//! ```text
//!   2 417 000000001234
//!   │  │       └ offset
//!   │  └ source: 1 to 999, from the topic and the partition
//!   └ generation of the topic
//! ```
//! Offsets order only the records of one partition. A plain offset, as other connectors write it, has the source 0, so
//! every record replaces such a document.

use ottla_connect_api::connector::Origin;

/// The versions of one source.
const OFFSETS: i64 = 1_000_000_000_000;
const SOURCES: i64 = 999;
/// The versions of one generation.
pub(super) const VERSIONS: i64 = (SOURCES + 1) * OFFSETS;
/// The sources at which a topic's partitions can begin. The others leave room for its partitions in ascending order,
/// because a key usually moves to an added partition.
const TOPICS: i64 = 499;

/// The source of the first partition of a topic, less one. It differs for most other topics, even of the same name.
pub(super) fn first_source(origin: &Origin) -> i64 {
    let name = origin.topic_id.as_deref().unwrap_or(&origin.topic);
    let hash = name.bytes().fold(0_u32, |hash, byte| hash.wrapping_mul(31).wrapping_add(byte.into()));
    i64::from(hash) % TOPICS
}

/// What versions and IDs need to know about the topic of a record.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Topic {
    pub(super) generation: i64,
    /// See [`first_source`].
    pub(super) first_source: i64,
}

impl Topic {
    pub(super) fn version(self, partition: i32, offset: i64) -> i64 {
        let source = 1 + (self.first_source + i64::from(partition)) % SOURCES;
        offset.saturating_add(self.generation * VERSIONS + source * OFFSETS)
    }
}

/// Whether the message of a version conflict shows that the stored document is from the record's own partition.
pub(super) fn is_redelivery(conflict: &str) -> bool {
    // The message begins with the document's ID, so it is read from its end.
    let source = |label: &str| Some(conflict.rsplit_once(label)?.1.split_once(']')?.0.parse::<i64>().ok()? / OFFSETS);
    source("current version [").is_some_and(|stored| Some(stored) == source("provided ["))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_version_from_the_same_partition_is_a_redelivery() {
        let topic = Topic { generation: 1, first_source: 7 };
        let own = topic.version(2, 3);
        let id = format!("[current version [{own}]]");
        let conflict = |stored: i64| is_redelivery(&format!("{id}: current version [{stored}], provided [{own}]"));
        assert_eq!([own, topic.version(2, 5_000_000_000)].map(conflict), [true; 2]);
        let (recreated, other) = (Topic { generation: 2, ..topic }, Topic { first_source: 8, ..topic });
        let others = [topic.version(3, 3), recreated.version(2, 3), other.version(2, 3), i64::MAX];
        assert_eq!(others.map(conflict), [false; 4]);
        assert!(!is_redelivery("document already exists (current version [1])"));
    }
}
