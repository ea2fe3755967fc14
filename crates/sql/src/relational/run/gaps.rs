//! [`Gaps`]: finds how old the records of a table can have been that compaction removed before a view read them.
//!
//! Compaction removes a tombstone `delete.retention.ms` after it has first seen it. A view that misses the tombstone
//! keeps the row.

/// The offset and the timestamp of the last record of a partition.
#[derive(Debug, Default)]
pub(crate) struct Gaps(pub(crate) Option<(i64, i64)>);

impl Gaps {
    /// If records are missing before this one, returns the earliest time at which they can have been written.
    pub(crate) fn add(&mut self, offset: i64, timestamp_ms: i64) -> Option<i64> {
        let (last_offset, last_ms) = self.0.replace((offset, timestamp_ms))?;
        match offset - last_offset - 1 {
            ..=0 => None,
            // This may be a transaction marker in an idle topic. If it was a tombstone, the next record had been
            // written when compaction first saw it, because the active segment is not compacted.
            1 => Some(timestamp_ms),
            _ => Some(timestamp_ms.min(last_ms)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_missing_offsets_count() {
        let mut gaps = Gaps::default();
        let found = [(5, 10), (6, 1), (8, 20), (11, 30), (0, 40)].map(|(offset, time_ms)| gaps.add(offset, time_ms));
        assert_eq!(found, [None, None, Some(20), Some(20), None]);
    }
}
