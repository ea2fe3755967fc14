//! [`SampleCache`]: keeps the samples of topics for a short time, so that a query samples only the newer records.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::Uuid;
use ottla_env::cache::Cache;
use ottla_env::time::Instant;

use super::snapshot::Cursor;
use crate::scan::Sample;

const MAX_BYTES: usize = 16 << 20;
const MAX_TOPICS: usize = 256;
/// After this time, a sample no longer has the fields of records that compaction has removed.
const MAX_AGE: Duration = Duration::from_secs(60);

/// A range of offsets for each partition.
pub(super) type Ranges = BTreeMap<i32, Range<i64>>;

/// A sample of both ends of a topic.
#[derive(Clone)]
pub(super) struct Ends {
    pub(super) sample: Sample,
    /// The offsets that the topic had.
    pub(super) covered: Ranges,
    /// From the first to the last record that was not sampled.
    pub(super) unread: Ranges,
    pub(super) began: Instant,
}

impl Ends {
    /// The records that have been appended since. `None` if the sample is too old, or has records that are gone.
    pub(super) fn appended(&self, current: &[Cursor], now: Instant) -> Option<Vec<Cursor>> {
        let (mut appended, mut kept) = (Vec::new(), 0);
        for cursor in current {
            let mut rest = cursor.clone();
            if let Some(covered) = self.covered.get(&cursor.partition) {
                kept += usize::from(covered.start == cursor.offsets.start && covered.end <= cursor.offsets.end);
                rest.offsets.start = covered.end;
            }
            appended.extend((rest.remaining() > 0).then_some(rest));
        }
        (kept == self.covered.len() && now < self.began + MAX_AGE).then_some(appended)
    }
}

/// The name and ID of a topic, and the size of its sample.
pub(super) type Key = (Arc<str>, Uuid, u64);

pub(in crate::server) struct SampleCache(Cache<Key, Arc<Ends>>);

impl Default for SampleCache {
    fn default() -> Self {
        Self(Cache::new(MAX_BYTES, MAX_TOPICS))
    }
}

impl SampleCache {
    pub(super) fn get(&self, key: &Key) -> Option<Arc<Ends>> {
        self.0.get(key)
    }

    pub(super) fn put(&self, key: Key, ends: Arc<Ends>) {
        let bytes = ends.sample.bytes() + 64 * (ends.covered.len() + ends.unread.len());
        self.0.put(key, ends, bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_is_continued_only_while_it_is_recent_and_its_records_exist() {
        let began = Instant::now();
        let ends = Ends { sample: Sample::default(), covered: [(0, 5..9)].into(), unread: Ranges::new(), began };
        let appended = |ranges: &[(i32, Range<i64>)], age| {
            let cursor = |(partition, offsets)| Cursor { partition, offsets, timestamps: 0..=0, fetch_bytes: 1 };
            let appended = ends.appended(&Vec::from_iter(ranges.iter().cloned().map(cursor)), began + age)?;
            Some(Vec::from_iter(appended.into_iter().map(|cursor| (cursor.partition, cursor.offsets))))
        };
        assert_eq!(appended(&[(0, 5..9)], Duration::ZERO), Some(Vec::new()));
        assert_eq!(appended(&[(0, 5..12), (1, 0..2)], Duration::ZERO), Some(vec![(0, 9..12), (1, 0..2)]));
        assert_eq!(appended(&[(0, 5..9)], MAX_AGE), None);
        for lost in [&[(0, 6..9)][..], &[(0, 5..8)], &[(1, 0..2)]] {
            assert_eq!(appended(lost, Duration::ZERO), None, "{lost:?}");
        }
    }
}
