//! Acquires fetched records for a member: known ones that are available again, then new ones.
//!
//! Records are acquired by whole batches of the log, so that clients acknowledge ranges. Two things split a batch: the
//! acquire mode `record_limit` (KIP-1206), and many deliveries. After half of the allowed deliveries a batch is
//! delivered in ever smaller parts, and a record on its last delivery alone, so that one bad record does not take its
//! neighbours along.

use std::sync::Arc;

use super::{Limits, RecordState, Run, SharePartition};

/// Fewest deliveries after which a batch is delivered in parts.
const MIN_THROTTLED_DELIVERIES: i16 = 2;

/// A batch of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FetchedBatch {
    pub(crate) base_offset: i64,
    pub(crate) last_offset: i64,
    /// No member gets it: a transaction marker, an empty batch, or an aborted one in a `read_committed` group.
    pub(crate) is_skipped: bool,
}

/// A member asks for records.
#[derive(Debug)]
pub(crate) struct Acquire<'a> {
    pub(crate) member: &'a Arc<str>,
    /// Most records. Without `is_exact` the last batch may exceed it.
    pub(crate) max_records: i64,
    /// Whether `max_records` counts exactly: the acquire mode `record_limit`.
    pub(crate) is_exact: bool,
    /// Number of records that an acquired range should have.
    pub(crate) batch_size: i64,
    /// Where the log was read: [`SharePartition::next_fetch_offset`].
    pub(crate) fetch_offset: i64,
    /// The batches from there on.
    pub(crate) batches: &'a [FetchedBatch],
    pub(crate) limits: Limits,
    pub(crate) now_ms: i64,
}

/// Records that a member has acquired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Acquired {
    pub(crate) first_offset: i64,
    pub(crate) last_offset: i64,
    pub(crate) deliveries: i16,
}

impl Acquired {
    /// Number of offsets in ranges.
    pub(crate) fn count(ranges: &[Self]) -> i64 {
        ranges.iter().map(|range| range.last_offset - range.first_offset + 1).sum()
    }

    /// Removes ranges of offsets from `acquired`, and returns the removed parts. Both lists are ascending.
    pub(crate) fn take_out(acquired: &mut Vec<Self>, unwanted: impl IntoIterator<Item = (i64, i64)>) -> Vec<Self> {
        let (mut unwanted, mut taken) = (unwanted.into_iter().peekable(), Vec::new());
        if unwanted.peek().is_none() {
            return taken;
        }
        for mut rest in std::mem::take(acquired) {
            while rest.first_offset <= rest.last_offset {
                while unwanted.next_if(|(_, last)| *last < rest.first_offset).is_some() {}
                let (list, last) = match unwanted.peek() {
                    Some((first, last)) if *first <= rest.first_offset => (&mut taken, *last),
                    Some((first, _)) => (&mut *acquired, first - 1),
                    None => (&mut *acquired, rest.last_offset),
                };
                let last_offset = last.min(rest.last_offset);
                list.push(Self { last_offset, ..rest });
                rest.first_offset = last_offset + 1;
            }
        }
        taken
    }
}

/// Progress of an acquisition.
struct Progress {
    acquired: Vec<Acquired>,
    count: i64,
    limit: i64,
}

impl Progress {
    fn add(&mut self, first_offset: i64, last_offset: i64, deliveries: i16) {
        self.count += last_offset - first_offset + 1;
        self.acquired.push(Acquired { first_offset, last_offset, deliveries });
    }

    fn left(&self) -> i64 {
        self.limit - self.count
    }
}

impl SharePartition {
    /// Acquires records for a member.
    pub(crate) fn acquire(&mut self, request: &Acquire<'_>) -> Vec<Acquired> {
        let (Some(first), Some(last)) = (request.batches.first(), request.batches.last()) else { return Vec::new() };
        let Some((limit, last_offset)) = self.room(request, last.last_offset) else { return Vec::new() };
        self.archive_missing(request.fetch_offset, first.base_offset);
        let mut progress = Progress { acquired: Vec::new(), count: 0, limit };
        let may_go_on = self.acquire_known(request, (first.base_offset, last_offset), &mut progress);
        if self.retries.is_some() {
            progress.limit = limit.min(progress.count + request.limits.max_in_flight - self.in_flight());
        }
        let first_new = first.base_offset.max(self.next);
        let last_new = last_offset.min(first_new.saturating_add(self.capacity() - 1));
        if may_go_on && progress.left() > 0 && first_new <= last_new {
            self.acquire_new(request, (first_new, last_new), &mut progress);
        }
        for range in Acquired::take_out(&mut progress.acquired, skipped(request.batches)) {
            self.within(range.first_offset, range.last_offset).for_each(|run| run.settle(RecordState::Archived));
        }
        self.advance();
        progress.acquired
    }

    /// Number of records that the member may get, and the last offset for it. `None` if the partition is full.
    fn room(&self, request: &Acquire<'_>, last_offset: i64) -> Option<(i64, i64)> {
        // Retries have taken their place in the window already. It limits only the new records that follow them.
        if self.retries.is_some() {
            return (request.max_records > 0).then_some((request.max_records, last_offset));
        }
        let room = request.max_records.min(request.limits.max_in_flight - self.in_flight());
        if room > 0 {
            return Some((room, last_offset));
        }
        // Released records can be delivered again even then.
        let known = self.next - request.fetch_offset;
        (known > 0 && request.max_records > 0).then(|| (request.max_records.min(known), last_offset.min(self.next - 1)))
    }

    /// Archives records that compaction has removed since their last delivery: those before the first fetched batch.
    fn archive_missing(&mut self, fetch_offset: i64, base_offset: i64) {
        if fetch_offset < base_offset {
            for run in self.within(fetch_offset, base_offset - 1).filter(|run| run.is_available()) {
                run.settle(RecordState::Archived);
            }
        }
    }

    /// Acquires records that are available again. Returns whether new records may follow.
    fn acquire_known(&mut self, request: &Acquire<'_>, (first, last): (i64, i64), progress: &mut Progress) -> bool {
        let throttled_from =
            MIN_THROTTLED_DELIVERIES.max(request.limits.max_deliveries / 2 + request.limits.max_deliveries % 2);
        let mut at = first;
        while progress.left() > 0 {
            let Some((_, run)) = self.next_available(at, last) else { return true };
            let batch = run.batch;
            at = batch.1 + 1;
            let range = (batch.0.max(first), batch.1.min(last));
            let runs = self.runs.range(batch.0..=range.1).map(|(_, run)| run);
            let available = runs.filter(|run| run.last >= range.0 && run.is_available());
            let is_throttled = available.map(|run| run.deliveries).max().is_some_and(|most| most >= throttled_from);
            if is_throttled && progress.count > 0 {
                return false;
            }
            let before = progress.count;
            self.acquire_parts(request, range, is_throttled.then_some(throttled_from), progress);
            if is_throttled && progress.count > before {
                return false;
            }
        }
        true
    }

    /// Acquires the available records of a batch.
    fn acquire_parts(
        &mut self,
        request: &Acquire<'_>,
        (first, last): (i64, i64),
        throttled_from: Option<i16>,
        progress: &mut Progress,
    ) {
        let max_deliveries = request.limits.max_deliveries;
        let isolates_last = max_deliveries > 2;
        let before = progress.count;
        let mut most = i64::MAX;
        let mut at = first;
        while let Some((offset, run)) = self.next_available(at, last) {
            let is_last_delivery = isolates_last && run.deliveries == max_deliveries - 1;
            let taken = progress.count - before;
            if is_last_delivery && taken > 0 {
                return;
            }
            if let Some(from) = throttled_from.filter(|from| run.deliveries >= *from && most == i64::MAX) {
                let size = run.batch.1 - run.batch.0 + 1;
                most = (size >> (run.deliveries - from + 1).min(62)).max(1);
            }
            let mut count = run.last.min(last) - offset + 1;
            count = count.min(most - taken).min(if request.is_exact { progress.left() } else { i64::MAX });
            if is_last_delivery {
                count = 1;
            }
            if count <= 0 {
                return;
            }
            at = offset + count;
            let deliveries = self.take(request, offset, at - 1);
            progress.add(offset, at - 1, deliveries);
            if is_last_delivery {
                return;
            }
        }
    }

    /// Gives available records of one run to the member. Returns their number of deliveries.
    fn take(&mut self, request: &Acquire<'_>, first: i64, last: i64) -> i16 {
        let mut deliveries = 0;
        for run in self.within(first, last) {
            run.state = RecordState::Acquired;
            run.deliveries = run.deliveries.saturating_add(1);
            run.holder = Arc::clone(request.member);
            run.locked_until_ms = request.now_ms.saturating_add(request.limits.lock_ms);
            deliveries = run.deliveries;
        }
        deliveries
    }

    /// Acquires records that were never fetched, by whole batches of the log.
    fn acquire_new(&mut self, request: &Acquire<'_>, (first, last_offset): (i64, i64), progress: &mut Progress) {
        let limit = progress.left();
        let mut last = last_offset;
        if limit < last - first + 1 {
            let wanted = first + limit - 1;
            let batch = request.batches.iter().find(|batch| (batch.base_offset..=batch.last_offset).contains(&wanted));
            last = batch.map_or(wanted, |batch| batch.last_offset.min(last_offset));
        }
        for (first, last) in ranges(request, first, last) {
            self.runs.insert(first, Run::new(last, (first, last), RecordState::Available, 0));
            let taken = if request.is_exact { last.min(first + progress.left() - 1) } else { last };
            let deliveries = self.take(request, first, taken);
            progress.add(first, taken, deliveries);
        }
        self.next = last + 1;
    }
}

/// The ranges without records to deliver: skipped batches, and the gaps that compaction has left between batches.
fn skipped(batches: &[FetchedBatch]) -> impl Iterator<Item = (i64, i64)> {
    batches.iter().enumerate().filter_map(|(index, batch)| {
        let first = if batch.is_skipped { batch.base_offset } else { batch.last_offset + 1 };
        let last = batches.get(index + 1).map_or(batch.last_offset, |next| next.base_offset - 1);
        (first <= last).then_some((first, last))
    })
}

/// Splits new records into ranges of about `batch_size`, at the boundaries of log batches.
fn ranges(request: &Acquire<'_>, first: i64, last: i64) -> Vec<(i64, i64)> {
    let (mut ranges, mut begin) = (Vec::new(), first);
    if !request.is_exact && last - first + 1 > request.batch_size {
        for base in request.batches.iter().map(|batch| batch.base_offset).filter(|base| *base <= last) {
            if base - begin >= request.batch_size.max(1) {
                ranges.push((begin, base - 1));
                begin = base;
            }
        }
    }
    ranges.push((begin, last));
    ranges
}
