//! [`Lane`]: the progress of a search in a partition, and the size of its next reads.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_client::{ConsumerRecord, Error as ClientError, KeyOffsets, TopicPartition};
use ottla_env::time::Instant;

use super::hits::Hits;
use super::{Damage, size};
use crate::Records;
use crate::error::Error;
use crate::filter::{Coverage, Filter};

/// Records of a partition that a search with a filter reads first. Large ones take long over a slow network.
pub(super) const FIRST_COUNT: usize = 200;
/// Bytes that are read at a time, once it is known how large the records are. A response has whole batches, so that
/// short ranges would fetch the same batch several times.
const READ_BYTES: Range<i64> = 512 << 10..8 << 20;
/// Bytes of one response. The client's first buffer has room for the largest.
const FETCH_BYTES: Range<i64> = 64 << 10..960 << 10;
/// After a read that took less than the first number of milliseconds, the next range is longer. After a read that took
/// more than the second number, it is shorter.
const PACE_MS: (i64, i64) = (50, 250);
/// Most bytes of records that one read keeps, unless it is one record.
const KEPT_BYTES: usize = 16 << 20;

/// The progress of a search in a partition, and the size of its next reads.
#[derive(Debug)]
pub(super) struct Lane {
    goes_back: bool,
    /// The offset where the search continues.
    pub(super) place: i64,
    /// The offsets that the partition has.
    offsets: Range<i64>,
    /// The timestamp that the search has reached.
    pub(super) reached: Option<i64>,
    /// Records to read at a time.
    count: i64,
    /// Bytes of a record.
    pub(super) average: Option<i64>,
    /// The next records that can match, if an index has named them.
    hits: Option<Hits>,
    /// Whether an index may name further ones.
    has_index: bool,
}

/// The outcome of reading a range.
#[derive(Debug)]
pub(super) struct Taken {
    pub(super) partition: i32,
    range: Range<i64>,
    pub(super) records: Vec<ConsumerRecord>,
    pub(super) count: u64,
    bytes: usize,
    took_ms: i64,
    /// The smallest and the largest timestamp.
    times: Option<(i64, i64)>,
    /// Whether the range is too long, because its records do not fit in memory.
    is_cut: bool,
    /// The parts of the range that cannot be read.
    pub(super) damaged: Vec<Damage>,
    /// Whether the log does not have the beginning of the range any more.
    pub(super) is_deleted: bool,
    pub(super) coverage: Coverage,
}

impl Lane {
    pub(super) fn new(goes_back: bool, place: i64, offsets: Range<i64>, count: usize) -> Self {
        let count = i64::try_from(count).unwrap_or(i64::MAX);
        Self { goes_back, place, offsets, reached: None, count, average: None, hits: None, has_index: true }
    }

    /// Whether an index may name the next records that can match.
    pub(super) fn lacks_hits(&self) -> bool {
        self.has_index && self.hits.is_none() && !self.is_done()
    }

    /// The offset below which hits are wanted, and the offset from which on they are.
    pub(super) fn wanted_hits(&self) -> (i64, i64) {
        if self.goes_back { (self.place, self.place - 1) } else { (self.offsets.end, self.place) }
    }

    /// Continues with the records that an index has named. Where the index does not have the next records, the search
    /// reads them all.
    pub(super) fn follow(&mut self, found: Option<KeyOffsets>) {
        let (below, last) = self.wanted_hits();
        let Some(found) = found.filter(|found| found.complete_from <= last) else {
            self.has_index = false;
            return;
        };
        let within = found.offsets.into_iter().filter(|offset| (self.offsets.start..below).contains(offset));
        self.hits = Some(match self.goes_back {
            true => Hits { offsets: within.collect(), end: found.complete_from.max(self.offsets.start) },
            false => Hits { offsets: within.filter(|offset| *offset >= last).rev().collect(), end: self.offsets.end },
        });
        self.end_hits();
    }

    /// Continues after the last hit.
    fn end_hits(&mut self) {
        if let Some(hits) = self.hits.take_if(|hits| hits.offsets.is_empty()) {
            self.place = hits.end;
        }
    }

    /// Whether the search has read the partition to its end.
    pub(super) fn is_done(&self) -> bool {
        if self.goes_back { self.place <= self.offsets.start } else { self.place >= self.offsets.end }
    }

    /// The next ranges to read, in the direction of the search.
    pub(super) fn ranges(&self) -> impl Iterator<Item = Range<i64>> {
        let (goes_back, offsets, count) = (self.goes_back, self.offsets.clone(), self.count.max(1));
        let next = move |place: &i64| match goes_back {
            true => (*place > offsets.start).then(|| place.saturating_sub(count).max(offsets.start)),
            false => (*place < offsets.end).then(|| place.saturating_add(count).min(offsets.end)),
        };
        let mut place = self.place;
        let all = std::iter::from_fn(move || {
            let from = place;
            place = next(&from)?;
            Some(from.min(place)..from.max(place))
        });
        let hits = self.hits.iter().flat_map(|hits| &hits.offsets).map(|offset| *offset..offset + 1);
        hits.chain(all.take(if self.hits.is_some() { 0 } else { usize::MAX }))
    }

    /// Updates the log start offset, and returns the number of unread offsets before it.
    pub(super) fn begin_at(&mut self, start: i64) -> u64 {
        let unread = if self.goes_back { self.offsets.start..self.place } else { self.place..self.offsets.end };
        self.offsets.start = start.max(self.offsets.start);
        self.place = self.place.max(self.offsets.start);
        if let Some(hits) = &mut self.hits {
            hits.offsets.retain(|offset| *offset >= self.offsets.start);
            hits.end = hits.end.max(self.offsets.start);
        }
        self.end_hits();
        (start.min(unread.end) - unread.start).max(0) as u64
    }

    /// Continues after a range that was read. Returns whether its records are used: a range is discarded if it was
    /// shortened, or is no longer the next one.
    pub(super) fn take(&mut self, taken: &Taken) -> bool {
        if taken.is_cut {
            self.count = (self.count / 8).max(1);
            return false;
        }
        let (near, far) = match self.goes_back {
            true => (taken.range.end, taken.range.start),
            false => (taken.range.start, taken.range.end),
        };
        let is_next = match &self.hits {
            // No record between the last hit and this one matches.
            Some(hits) => hits.offsets.front() == Some(&taken.range.start),
            None => near == self.place,
        };
        if !is_next {
            return false;
        }
        if let Some(hits) = &mut self.hits {
            hits.offsets.pop_front();
        }
        self.place = far;
        let (oldest, newest) = taken.times.unwrap_or(if self.goes_back { (i64::MAX, 0) } else { (0, i64::MIN) });
        let (reached, join): (i64, fn(i64, i64) -> i64) =
            if self.goes_back { (oldest, i64::min) } else { (newest, i64::max) };
        self.reached = Some(self.reached.map_or(reached, |before| join(before, reached)));
        if taken.count > 0 && self.hits.is_none() {
            let average = (taken.bytes as i64 / taken.count.max(1) as i64).max(1);
            // The batches at both ends of a short range have further records, which are not counted.
            let is_certain = taken.bytes as i64 > 2 * READ_BYTES.start;
            self.average = Some(self.average.filter(|_| !is_certain).map_or(average, |before| before.min(average)));
        }
        self.count = match taken.took_ms {
            ms if ms < PACE_MS.0 => self.count.saturating_mul(4),
            ms if ms > PACE_MS.1 => self.count / 2,
            _ => self.count,
        };
        if let Some(average) = self.average {
            self.count = self.count.clamp((READ_BYTES.start / average).max(1), (READ_BYTES.end / average).max(1));
        }
        self.end_hits();
        true
    }
}

/// Reads a range of a partition, and keeps the records that match. `average` are the bytes of a record.
pub(super) async fn read(
    records: Records,
    partition: TopicPartition,
    range: Range<i64>,
    average: Option<i64>,
    filter: Arc<Filter>,
) -> Result<Taken, Error> {
    let began = Instant::now();
    let mut taken = Taken {
        partition: partition.partition,
        range: range.clone(),
        records: Vec::new(),
        count: 0,
        bytes: 0,
        took_ms: 0,
        times: None,
        is_cut: false,
        damaged: Vec::new(),
        is_deleted: false,
        coverage: Coverage::default(),
    };
    let (mut next, mut kept, mut unsure) = (range.start, 0, Vec::new());
    while next < range.end {
        let wanted = average.map_or(1 << 20, |average| (range.end - next).saturating_mul(average + average / 8 + 1));
        let most = match range.end - next {
            // One batch has it, and is fetched in any case.
            1 => 1,
            _ => i32::try_from(wanted.clamp(FETCH_BYTES.start, FETCH_BYTES.end)).unwrap_or(i32::MAX),
        };
        let (times, coverage) = (&mut taken.times, &mut taken.coverage);
        let wants = |record: &ottla_client::RecordView<'_>| {
            let ms = record.timestamp_ms;
            *times = Some(times.map_or((ms, ms), |(oldest, newest)| (oldest.min(ms), newest.max(ms))));
            let outcome =
                filter.may_match(records.decoder(), (&partition.topic, partition.partition), record, coverage);
            if outcome.is_none() {
                unsure.push(record.offset);
            }
            outcome.unwrap_or(true)
        };
        let piece = match records.ranges().read(&partition, next..range.end, most, wants).await {
            Ok(piece) => piece,
            Err(ClientError::NoOffset { .. }) => return Ok(Taken { is_deleted: true, ..taken }),
            Err(ClientError::CorruptRecords { cause, .. }) => {
                let end = records.ranges().end_of_damage(&partition, next..range.end).await?;
                taken.damaged.push(Damage { partition: partition.partition, offsets: next..end, cause });
                next = end;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        let found: usize = piece.records.iter().map(size).sum();
        // A few records must not keep the whole response in memory.
        let is_sparse = found < piece.bytes / 4;
        taken.records.extend(piece.records.into_iter().map(|record| if is_sparse { copied(record) } else { record }));
        (next, kept) = (piece.next_offset, kept + found);
        taken.count += piece.count;
        taken.bytes += piece.bytes;
        if kept > KEPT_BYTES && range.end - range.start > 1 {
            return Ok(Taken { is_cut: true, ..taken });
        }
    }
    if !unsure.is_empty() {
        let mut certain = Vec::with_capacity(taken.records.len());
        for record in taken.records {
            if unsure.binary_search(&record.offset).is_err()
                || filter.matches_with_coverage(records.decoder(), &record, &mut taken.coverage).await
            {
                certain.push(record);
            }
        }
        taken.records = certain;
    }
    Ok(Taken { took_ms: i64::try_from(began.elapsed().as_millis()).unwrap_or(i64::MAX), ..taken })
}

fn copied(record: ConsumerRecord) -> ConsumerRecord {
    let copy = |bytes: Bytes| Bytes::copy_from_slice(&bytes);
    ConsumerRecord {
        key: record.key.map(copy),
        value: record.value.map(copy),
        headers: record.headers.into_iter().map(|(name, value)| (copy(name), value.map(copy))).collect(),
        ..record
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(range: Range<i64>, times: (i64, i64), took_ms: i64) -> Taken {
        let count = (range.end - range.start) as u64;
        Taken {
            partition: 0,
            range,
            records: Vec::new(),
            count,
            bytes: count as usize * 1000,
            took_ms,
            times: Some(times),
            is_cut: false,
            damaged: Vec::new(),
            is_deleted: false,
            coverage: Coverage::default(),
        }
    }

    #[test]
    fn ranges_follow_each_other_in_both_directions() {
        let ranges = |lane: &Lane| lane.ranges().take(3).map(|range| (range.start, range.end)).collect::<Vec<_>>();
        let mut back = Lane::new(true, 100, 35..120, 30);
        assert_eq!(ranges(&back), [(70, 100), (40, 70), (35, 40)]);
        assert!(back.take(&taken(70..100, (5, 9), 1)) && !back.take(&taken(70..100, (5, 9), 1)));
        assert_eq!((back.place, back.reached, ranges(&back)), (70, Some(5), vec![(35, 70)]), "and it reads more");
        assert!(back.take(&taken(35..70, (7, 8), 1)) && back.is_done() && back.reached == Some(5));
        let mut on = Lane::new(false, 100, 35..120, 15);
        assert_eq!(ranges(&on), [(100, 115), (115, 120)]);
        assert!(on.take(&taken(100..115, (5, 9), 900)) && on.reached == Some(9));
        assert_eq!(ranges(&on), [(115, 120)], "and it reads less");
        for _ in 0..3 {
            assert!(!on.take(&Taken { is_cut: true, ..taken(115..120, (0, 0), 0) }) && on.place == 115);
        }
        assert_eq!(ranges(&on), [(115, 116), (116, 117), (117, 118)]);
    }

    #[test]
    fn with_an_index_only_the_records_of_the_key_are_read() {
        let ranges = |lane: &Lane| lane.ranges().take(3).map(|range| range.start).collect::<Vec<_>>();
        let found = |offsets: &[i64], complete_from| Some(KeyOffsets { offsets: offsets.to_vec(), complete_from });
        let mut back = Lane::new(true, 100, 20..120, 30);
        assert!(back.lacks_hits() && back.wanted_hits() == (100, 99));
        back.follow(found(&[90, 50], 40));
        assert_eq!(ranges(&back), [90, 50]);
        assert!(back.take(&taken(90..91, (5, 5), 1)) && !back.take(&taken(90..91, (5, 5), 1)));
        assert_eq!((back.place, back.lacks_hits()), (90, false));
        assert!(back.take(&taken(50..51, (4, 4), 1)) && back.place == 40, "the index has no others before");
        back.follow(found(&[], 40));
        assert!(!back.lacks_hits() && ranges(&back) == [20], "older records are not in the index");

        let mut on = Lane::new(false, 30, 20..120, 10);
        assert_eq!(on.wanted_hits(), (120, 30));
        on.follow(found(&[110, 60, 25], 0));
        assert_eq!(ranges(&on), [60, 110]);
        assert!(on.take(&taken(60..61, (5, 5), 1)) && on.place == 61);
        assert!(on.take(&taken(110..111, (6, 6), 1)) && on.is_done());
        let mut partly = Lane::new(false, 30, 20..120, 100);
        partly.follow(found(&[110], 31));
        assert_eq!(ranges(&partly), [30]);
    }
}
