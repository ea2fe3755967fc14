//! [`Collisions`]: recognizes the records that Redpanda's registry ignores.
//!
//! Its writers put the expected offset into the `seq` field of each key. If another writer takes that offset first, the
//! record is void. In a copy of the topic with other offsets, the field means nothing, and all records apply.

use std::collections::VecDeque;

use serde::Deserialize;

/// Concurrent writers displace a record by at most this many offsets.
const WINDOW: usize = 64;

#[derive(Deserialize)]
struct Key {
    seq: i64,
}

/// What the preceding records show about the offsets of the topic.
#[derive(Debug, Clone, Default)]
pub(crate) struct Collisions {
    has_original_offsets: bool,
    last_offset: i64,
    /// A repeated key is a duplicate from a copying tool, which shifts all later offsets.
    recent_keys: VecDeque<Vec<u8>>,
}

impl Collisions {
    /// Whether the next record has lost its offset to another one. A tombstone repeats the key of an older record.
    pub(crate) fn is_void(&mut self, offset: i64, key: &[u8], has_value: bool) -> bool {
        let previous = std::mem::replace(&mut self.last_offset, offset);
        let Some(Key { seq }) = serde_json::from_slice(key).ok().filter(|_| has_value) else { return false };
        let is_displaced = (offset - WINDOW as i64..offset).contains(&seq) && seq <= previous;
        let is_void = self.has_original_offsets && is_displaced && self.recent_keys.iter().all(|known| known != key);
        self.recent_keys.push_front(key.to_vec());
        self.recent_keys.truncate(WINDOW);
        self.has_original_offsets = is_void || seq == offset;
        is_void
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The offsets of the void records among pairs of offset and `seq`.
    fn void(records: &[(i64, i64)], tombstone: i64) -> Vec<i64> {
        let mut state = Collisions::default();
        let is_void = |(at, seq): &&(i64, i64)| {
            state.is_void(*at, format!(r#"{{"seq":{seq},"node":{at}}}"#).as_bytes(), *at != tombstone)
        };
        records.iter().filter(is_void).map(|(offset, _)| *offset).collect()
    }

    #[test]
    fn the_second_writer_of_an_offset_is_ignored() {
        assert_eq!(void(&[(0, 0), (1, 1), (2, 1), (3, 3), (4, 4)], -1), [2]);
        assert_eq!(void(&[(0, 0), (1, 0), (2, 1), (3, 0)], 3), [1, 2]);
    }

    #[test]
    fn a_duplicate_does_not_void_the_records_after_it() {
        for first_repeated in [99, 50, 0] {
            let mut state = Collisions::default();
            for (offset, seq) in (0..).zip((0..100).chain(first_repeated..110)) {
                assert!(!state.is_void(offset, format!(r#"{{"seq":{seq}}}"#).as_bytes(), true));
            }
        }
    }

    #[test]
    fn a_copy_with_other_offsets_keeps_its_schemas() {
        for records in [[(0, 0), (2, 1), (3, 2)], [(0, 0), (1, 4), (2, 5)], [(7, 0), (8, 1), (9, 2)]] {
            assert!(void(&records, -1).is_empty(), "{records:?}");
        }
    }
}
