//! Corrects what a log derives from its batches, after some of them were repaired or given up: transaction indexes,
//! producer snapshots and the producer state.
//!
//! State that was derived while batches were missing can be wrong up to the end of the log. The replay therefore begins
//! at the snapshot before the changed segments, and ends at the first later snapshot that agrees with it. Usually that
//! is the very next one.
//!
//! After offsets that are still damaged, the replay knows too little to replace the stored state. It then corrects only
//! the transactions that the readable batches contradict.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_env::time;

use super::Log;
use crate::access::Access;
use crate::batch_scan::read_batch;
use crate::error::StorageError;
use crate::producer_snapshot;
use crate::producer_state::{Marker, ProducerState};
use crate::segment::Segment;
use crate::transaction_index::AbortedTransaction;

/// A replay in progress. It changes nothing before [`Self::finish`].
pub(super) struct Replay<'a> {
    log: &'a Log,
    /// The base offsets of the segments whose transaction indexes must be computed.
    changed: Range<i64>,
    /// Producers that have not written since this time may have expired.
    active_ms: i64,
    /// The state before `offset`.
    state: ProducerState,
    offset: i64,
    /// Whether the replay has skipped damage, so that it can only amend the stored state.
    has_gap: bool,
    /// The last marker of each producer.
    markers: BTreeMap<i64, LastMarker>,
    is_done: bool,
    /// The stored snapshots below this offset are outdated, if they follow a changed segment.
    outdated_end: i64,
    /// A snapshot after the changed segments, so that the repair of the next one need not replay them again.
    snapshot: Option<(i64, Vec<u8>)>,
    /// The amended versions of stored snapshots after a gap.
    amended: Vec<(i64, Vec<u8>)>,
    /// The transaction indexes that must be replaced.
    indexes: Vec<(Arc<Segment>, Vec<AbortedTransaction>)>,
}

#[derive(Clone, Copy)]
struct LastMarker {
    offset: i64,
    /// The producer's first transactional batch after it.
    next_start: Option<i64>,
}

impl Log {
    /// Replays the segment at `base_offset`, and as many later ones as necessary. The caller holds `flushing`.
    pub(super) fn replay_segment(&self, base_offset: i64) -> Result<(), StorageError> {
        let mut replay = Replay::new(self, base_offset..base_offset + 1)?;
        replay.closed_segments(&self.all_segments())?;
        replay.finish()
    }
}

impl<'a> Replay<'a> {
    pub(super) fn new(log: &'a Log, changed: Range<i64>) -> Result<Self, StorageError> {
        // Compaction may have removed the marker of a transaction that a snapshot lists as open.
        let compacted_to = log.cleaned_to().unwrap_or(0).max(log.tombstones_removed());
        let mut snapshot = log.snapshots.newest_up_to(changed.start)?;
        while let Some((offset, state)) = &snapshot
            && *offset < compacted_to
            && state.first_unstable_offset().is_some()
        {
            snapshot = log.snapshots.newest_up_to(offset - 1)?;
        }
        let (offset, state) = snapshot.unwrap_or_default();
        let active_ms = time::wall_clock_ms().saturating_sub(log.appender.lock().expiration_ms);
        Ok(Self {
            log,
            changed,
            active_ms,
            state,
            offset,
            has_gap: false,
            markers: BTreeMap::new(),
            amended: Vec::new(),
            is_done: false,
            outdated_end: 0,
            snapshot: None,
            indexes: Vec::new(),
        })
    }

    /// Replays all but the last of the log's segments, as far as necessary. Needs no lock.
    pub(super) fn closed_segments(&mut self, segments: &[Arc<Segment>]) -> Result<(), StorageError> {
        for (segment, next) in segments.iter().zip(segments.iter().skip(1).map(|next| next.base_offset())) {
            if self.is_done || next <= self.offset {
                continue;
            }
            self.segment(segment)?;
            self.offset = next;
            if next <= self.changed.start {
                continue;
            }
            let stored = self.log.snapshots.at(next)?;
            if self.has_gap {
                let Some(mut stored) = stored else { continue };
                if self.amend(&mut stored) {
                    self.amended.push((next, producer_snapshot::encode(&stored)));
                } else {
                    self.is_done = next >= self.changed.end;
                }
            } else {
                self.is_done = next >= self.changed.end
                    && stored.is_some_and(|stored| stored.agrees_with(&self.state, self.active_ms));
                self.outdated_end = next + i64::from(!self.is_done);
                if !self.is_done && next <= self.changed.end {
                    self.snapshot = Some((next, producer_snapshot::encode(&self.state)));
                }
            }
        }
        Ok(())
    }

    /// Corrects the open transactions of a stored state at the replayed offset. Returns whether any was wrong.
    fn amend(&self, stored: &mut ProducerState) -> bool {
        let ended = Vec::from_iter(stored.in_transaction().filter_map(|(id, entry)| {
            let marker = self.markers.get(&id).filter(|marker| entry.transaction_start < Some(marker.offset))?;
            Some((id, marker.next_start))
        }));
        ended.iter().for_each(|(id, start)| stored.set_transaction_start(*id, *start));
        // Below this offset, a transaction only seems open because compaction has removed its marker.
        stored.include_transactions(&self.state, self.log.tombstones_removed()) || !ended.is_empty()
    }

    /// Whether a transaction stays open although compaction has passed it. One replica can keep an empty batch of a
    /// transaction whose marker another one has removed. Call this after [`Self::closed_segments`].
    pub(super) fn has_lost_a_marker(&self) -> Result<bool, StorageError> {
        let removed = self.log.tombstones_removed();
        let open = self.log.open_transactions();
        let starts = self.state.in_transaction().map(|(id, entry)| (id, entry.transaction_start));
        for (id, start) in starts.filter(|(_, start)| !self.has_gap && *start < Some(removed)) {
            let is_unfinished = if self.is_done {
                open.iter().any(|producer| producer.transaction_start == start)
            } else {
                !self.log.may_have_marker(id, self.offset..i64::MAX)?
            };
            if is_unfinished {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Replays the rest of the log if necessary, and stores the result. The caller holds `flushing`.
    pub(super) fn finish(mut self) -> Result<(), StorageError> {
        let log = self.log;
        let mut appender = log.appender.lock();
        let segments = log.all_segments();
        self.closed_segments(&segments)?;
        if let Some(active) = segments.last().filter(|_| !self.is_done) {
            self.segment(active)?;
        }
        let outdated = self.changed.start + 1..if self.is_done || self.has_gap { self.outdated_end } else { i64::MAX };
        for (segment, aborted) in &self.indexes {
            segment.set_aborted(aborted)?;
            log.replacements.fetch_add(1, Ordering::AcqRel);
        }
        let is_amended = self.has_gap && !self.is_done && self.amend(&mut appender.producers);
        // The replay has compared neither pending snapshots nor those within a segment.
        let has_corrections = is_amended || !self.amended.is_empty();
        let is_unchecked = |offset| has_corrections && (self.changed.start + 1..=self.offset).contains(&offset);
        let is_outdated = |offset: &i64| outdated.contains(offset) || is_unchecked(*offset) && !log.is_base(*offset);
        log.snapshots.remove_at(&Vec::from_iter(log.snapshots.offsets().into_iter().filter(is_outdated)))?;
        appender.pending_snapshots.retain(|(offset, _)| !outdated.contains(offset) && !is_unchecked(*offset));
        // A replay that is repeated after a crash ends at the first correct snapshot, so that one is written last.
        for (offset, bytes) in self.amended.iter().rev().chain(&self.snapshot) {
            log.snapshots.write(*offset, bytes, |_| true)?;
        }
        if outdated.end == i64::MAX && !appender.producers.agrees_with(&self.state, self.active_ms) {
            appender.producers.correct(self.state);
            appender.producers.set_high_watermark(log.high_watermark());
        }
        log.update_first_unstable(&appender);
        log.names_dirty.store(true, Ordering::Release);
        log.request_flush();
        Ok(())
    }

    fn segment(&mut self, segment: &Arc<Segment>) -> Result<(), StorageError> {
        let (log, base_offset, mut aborted) = (self.log, segment.base_offset(), Vec::new());
        let stored = segment.all_aborted()?;
        let mut merged = BTreeMap::from_iter(stored.iter().flatten().map(|entry| (entry.last_offset, *entry)));
        segment.with_verification(|| log.bounds(segment), || self.batches(segment, &mut merged, &mut aborted))?;
        self.state.set_high_watermark(log.high_watermark());
        self.state.expire(self.active_ms, 0);
        if base_offset < self.changed.start {
            return Ok(());
        }
        if self.has_gap {
            merged.retain(|_, entry| entry.first_offset < entry.last_offset);
            for replayed in aborted {
                // A transaction from before the gap may still be open.
                let new = AbortedTransaction { last_stable_offset: 0, ..replayed };
                let entry = merged.entry(replayed.last_offset).or_insert(new);
                entry.first_offset = entry.first_offset.min(replayed.first_offset);
                entry.last_stable_offset = entry.last_stable_offset.min(replayed.last_stable_offset);
            }
            aborted = merged.into_values().collect();
        }
        if stored.as_ref() != Some(&aborted) {
            self.indexes.push((Arc::clone(segment), aborted));
        }
        Ok(())
    }

    /// Adds the replayed aborts to `aborted`, and shortens the `stored` ones that include an earlier transaction.
    fn batches(
        &mut self,
        segment: &Segment,
        stored: &mut BTreeMap<i64, AbortedTransaction>,
        aborted: &mut Vec<AbortedTransaction>,
    ) -> Result<(), StorageError> {
        let (file, size, from) = (segment.file()?, segment.size(), self.offset);
        let first = segment.find(&file, from, size, Access::MayWait)?.map_or(size, |at| at.position);
        let mut scanner = segment.scanner(&file, first, size);
        let mut gaps = segment.damaged().into_iter().map(|range| range.end_offset).filter(|end| *end > from).peekable();
        loop {
            let next = scanner.next()?;
            while let Some(end) = gaps.next_if(|end| next.is_none_or(|at| *end <= at.header.base_offset)) {
                // The gap may hold the markers of open transactions.
                self.state = ProducerState::default();
                self.has_gap |= end > self.log.log_start_offset();
            }
            let end = next.map_or(i64::MAX, |at| at.header.next_offset());
            for (_, entry) in stored.range_mut(self.offset.min(end)..end) {
                let earliest = self.markers.get(&entry.producer_id).map_or(0, |marker| marker.offset + 1);
                entry.first_offset = entry.first_offset.max(earliest);
            }
            let Some(at) = next else { return Ok(()) };
            let marker = if at.header.is_control() { Marker::read(&read_batch(&file, &at)?) } else { None };
            let (id, offset) = (at.header.producer_id, at.header.base_offset);
            if marker.is_some() {
                self.markers.insert(id, LastMarker { offset, next_start: None });
            } else if at.header.is_transactional()
                && !at.header.is_control()
                && let Some(last) = self.markers.get_mut(&id)
            {
                last.next_start.get_or_insert(offset);
            }
            aborted.extend(self.state.replay(&at.header, marker));
            self.offset = at.header.next_offset();
        }
    }
}
