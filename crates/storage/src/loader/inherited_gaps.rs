//! Gaps between the segments of a log that another program has written.
//!
//! Apache Kafka keeps no cleaner checkpoint for a replica that it has copied from a compacted one. If the topic is no
//! longer compacted, nothing shows why offsets are missing, so a gap alone is no evidence of a loss. The log gets a
//! cleaner checkpoint, like any other that was compacted once. From then on, its manifest reveals lost segments.

use std::collections::BTreeMap;

use ottla_protocol::Uuid;

use super::operator_changes::create_empty;
use super::{Plan, offsets_with, segment_of};
use crate::batch_scan::{check_crc, read_batch};
use crate::error::StorageError;
use crate::file_names::{DirKind, INDEX, LOG, parse_partition_dir};
use crate::segment::Segment;
use crate::{lost_offsets, registration_file};

/// The smallest cleaner checkpoint that allows gaps between segments.
const COMPACTED_ONCE: i64 = 1;

/// Accepts the gaps of a log without a manifest, and marks it as compacted in the plan and the checkpoint if it has
/// any. Returns the offsets at which the files show a loss all the same; each loss extends to the next segment.
pub(super) fn accept(plan: &mut Plan<'_>, files: &mut BTreeMap<String, u64>) -> Result<Vec<i64>, StorageError> {
    if plan.compacted || !may_be_inherited(plan, files) {
        return Ok(Vec::new());
    }
    let (bases, indexes) = (offsets_with(files, LOG), offsets_with(files, INDEX));
    // A crash of the machine under Ottla is much more likely than a return to Apache Kafka that has ended in a crash.
    if bases.len() < 2 || !plan.clean_shutdown && registration_file::exists(plan.folder.dir.path())? {
        return Ok(Vec::new());
    }
    let (mut gaps, mut lost) = (Vec::new(), Vec::new());
    // Recovery handles the gaps above the recovery point, which a power failure may have caused.
    let synced = if plan.clean_shutdown { i64::MAX } else { plan.recovery_point };
    for (&base, &next) in bases.iter().zip(bases.iter().skip(1)) {
        if next <= plan.log_start_offset || base >= synced {
            continue;
        }
        let segment = segment_of(plan, files, base, next);
        let Some(end) = intact_end(&segment)?.filter(|end| *end < next.min(synced)) else { continue };
        let orphans = Vec::from_iter(indexes.range(end.max(base + 1)..next).copied());
        // Compaction leaves no index entry without its batch. It does leave empty segments, but so does a known loss.
        if segment.last_indexed_offset()? >= Some(end) {
            lost.push(end);
        } else if orphans.is_empty() && segment.size() > 0 {
            gaps.push(end..next);
        }
        orphans.iter().try_for_each(|orphan| create_empty(plan, *orphan, files))?;
        lost.extend(orphans);
    }
    // Reads and recovery find the losses of a log that is not compacted.
    let Some(first) = gaps.first() else { return Ok(Vec::new()) };
    plan.folder.dir.cleaned.set(plan.name.0, plan.name.1, Some(COMPACTED_ONCE))?;
    (plan.compacted, plan.cleaned_to) = (true, COMPACTED_ONCE);
    tracing::warn!(event = "gaps_accepted", path = %plan.folder.path().display(), from = first.start, to = first.end,
        gaps = gaps.len(),
        "offsets are missing between the segments of a log without a manifest, and consumers skip them: the topic was \
         compacted once, or segments are lost");
    Ok(lost)
}

/// Whether this may be the first time that Ottla opens the log of a partition. Ottla also removes the manifest briefly
/// while it deletes segments.
fn may_be_inherited(plan: &Plan<'_>, files: &BTreeMap<String, u64>) -> bool {
    let path = plan.folder.path();
    let kind = path.file_name().and_then(|name| name.to_str()).map(parse_partition_dir);
    let is_own = plan.is_written && !plan.clean_shutdown || files.contains_key(lost_offsets::RANGES);
    // The metadata log is never compacted.
    matches!(kind, Some(DirKind::Partition { .. })) && plan.topic_id != Uuid::METADATA_TOPIC && !is_own
}

/// The offset after the last batch of a closed segment that is followed by a gap. None if there is no gap, or if
/// corrupt bytes may explain it.
fn intact_end(segment: &Segment) -> Result<Option<i64>, StorageError> {
    if segment.size() == 0 {
        return Ok(Some(segment.base_offset()));
    }
    let next = segment.next_offset();
    let last = segment.last_below(next)?.filter(|at| at.end() == segment.size() && at.header.next_offset() < next);
    let Some(last) = last else { return Ok(None) };
    // No checksum covers the base offset, so the previous batch must confirm it.
    let before = segment.last_below(last.header.base_offset)?;
    let (position, offset) = before.map_or((0, segment.base_offset()), |at| (at.end(), at.header.next_offset()));
    let follows = position == last.position && offset <= last.header.base_offset;
    let is_intact = follows && check_crc(&read_batch(&*segment.file()?, &last)?);
    Ok(is_intact.then(|| last.header.next_offset()))
}
