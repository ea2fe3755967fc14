//! Signs of compaction in the batches of a segment. A topic may have been compacted under an earlier cleanup policy,
//! and a replica that Apache Kafka copied has no cleaner checkpoint that would tell.

use super::Segment;
use crate::error::StorageError;

impl Segment {
    /// Whether compaction has removed records from this segment: a batch has fewer records than offsets, or offsets are
    /// missing between two batches. Then offsets after its last batch may be missing too, and are no lost records. The
    /// first call reads every header.
    pub(crate) fn shows_compaction(&self) -> Result<bool, StorageError> {
        if let Some(known) = self.compaction.get() {
            return Ok(*known);
        }
        let (mut next_offset, mut shows) = (None, false);
        // The scan skips damaged batches. Their offsets are missing, too, and are no sign of compaction.
        let damaged = self.damaged();
        let is_gap = |from: i64, to: i64| {
            from < to && !damaged.iter().any(|range| range.first_offset <= from && to <= range.end_offset)
        };
        self.each_head(|header| {
            let offsets = i64::from(header.last_offset_delta) + 1;
            shows |= i64::from(header.record_count) < offsets
                || next_offset.is_some_and(|next| is_gap(next, header.base_offset));
            next_offset = Some(header.next_offset());
        })?;
        Ok(*self.compaction.get_or_init(|| shows))
    }
}
