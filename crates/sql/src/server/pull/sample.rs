//! Reads the records from which the columns of a topic are inferred.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ottla_connect_api::framing::Side;
use ottla_env::task;
use ottla_env::time::{self, Instant};
use tokio::sync::mpsc;

use super::run::{BATCH_BYTES, REPORT_INTERVAL};
use super::sample_cache::{Ends, Ranges, SampleCache};
use super::snapshot::{Chunk, Cursor, FETCH_PARTITIONS, ReadAhead, Snapshot};
use crate::formats::MessageId;
use crate::scan::{Bounds, Sample};
use crate::server::fault::Fault;
use crate::server::rest::Item;

/// A sampled record counts once more for each multiple of this size.
const RECORD_BYTES: usize = 4_096;
const FETCH_BYTES: i32 = 64 << 10;
/// The last change event of a partition can be followed by a tombstone and by transaction markers.
const TAIL_OFFSETS: i64 = 8;

/// The number of sampled records, and an estimate of their final number.
#[derive(Default)]
pub(super) struct Progress {
    read: AtomicU64,
    total: AtomicU64,
}

impl Progress {
    /// Sends reports until the future is dropped.
    pub(super) async fn report(&self, reports: Option<&mpsc::Sender<Item>>) -> ! {
        let Some(reports) = reports else { std::future::pending().await };
        loop {
            time::sleep(REPORT_INTERVAL).await;
            let (read, total) = (self.read.load(Ordering::Relaxed), self.total.load(Ordering::Relaxed));
            let phase = if total == 0 { "waiting" } else { "sampling" };
            // A slow client misses reports.
            let _ = reports.try_send(Item::preparation(phase, read, total.max(read)));
        }
    }
}

/// Samples both ends of a topic, and both ends of the other records within `bounds`.
///
/// The ends of the topic always count. Otherwise a narrow range would lack columns, or divide decimals as integers.
pub(super) async fn sample(
    snapshot: &Snapshot,
    records: u64,
    bounds: &Bounds,
    (progress, cache): (&Progress, &SampleCache),
) -> Result<Sample, Fault> {
    let Ends { sample: ends, unread, .. } = Box::pin(ends_of_topic(snapshot, records, progress, cache)).await?;
    if unread.is_empty() {
        return Ok(ends);
    }
    let mut selected = snapshot.cursors_within(bounds, false).await?;
    if selected.iter().map(Cursor::remaining).eq(snapshot.cursors.iter().map(Cursor::remaining)) {
        return Ok(ends);
    }
    selected.retain_mut(|cursor| {
        let Some(unread) = unread.get(&cursor.partition) else { return false };
        cursor.offsets = cursor.offsets.start.max(unread.start)..cursor.offsets.end.min(unread.end);
        cursor.remaining() > 0
    });
    // The newest records determine the message types.
    let (message, key_message) = (ends.message.clone(), ends.key_message.clone());
    let mut both = sample_ends(snapshot, &selected, records, (ends, &mut Ranges::new()), progress).await?;
    both.message = message.or(both.message.take());
    both.key_message = key_message.or(both.key_message.take());
    Ok(both)
}

/// Samples both ends of a topic, or of the records that a cached sample lacks.
async fn ends_of_topic(
    snapshot: &Snapshot,
    records: u64,
    progress: &Progress,
    cache: &SampleCache,
) -> Result<Ends, Fault> {
    let (key, now) = ((Arc::clone(&snapshot.topic.name), snapshot.topic.id, records), Instant::now());
    let cached = cache.get(&key).and_then(|ends| Some((ends.appended(&snapshot.cursors, now)?, Ends::clone(&ends))));
    let (ranges, mut ends) = cached.unwrap_or_else(|| {
        let (sample, covered, unread) = Default::default();
        (snapshot.cursors.clone(), Ends { sample, covered, unread, began: now })
    });
    if !ranges.is_empty() {
        ends.sample = sample_ends(snapshot, &ranges, records, (ends.sample, &mut ends.unread), progress).await?;
        if ends.sample.event.is_some() {
            // Large records end a sample early, but only the newest change event has the current columns of its table.
            let is_cut = |all: &&Cursor| ends.unread.get(&all.partition).is_some_and(|own| own.end == all.offsets.end);
            let tail = |all: &Cursor| {
                let offsets = all.offsets.start.max(all.offsets.end - TAIL_OFFSETS)..all.offsets.end;
                Cursor { offsets, ..all.clone() }
            };
            let tails = Vec::from_iter(ranges.iter().filter(is_cut).map(tail));
            ends.sample = sample_ends(snapshot, &tails, u64::MAX, (ends.sample, &mut Ranges::new()), progress).await?;
        }
        ends.covered = snapshot.cursors.iter().map(|cursor| (cursor.partition, cursor.offsets.clone())).collect();
        cache.put(key, Arc::new(ends.clone()));
    }
    Ok(ends)
}

/// Adds about `records` records at each end of the ranges, in proportion to their sizes. Extends `unread` to the last
/// unread record of each partition.
async fn sample_ends(
    snapshot: &Snapshot,
    ranges: &[Cursor],
    records: u64,
    (mut sample, unread): (Sample, &mut Ranges),
    progress: &Progress,
) -> Result<Sample, Fault> {
    let total: u64 = ranges.iter().map(Cursor::remaining).sum();
    progress.total.fetch_add(total.min(records.saturating_mul(2)), Ordering::Relaxed);
    let (mut cursors, mut shares) = (Vec::new(), Vec::new());
    for whole in ranges {
        let share = (u128::from(records) * u128::from(whole.remaining())).div_ceil(u128::from(total));
        shares.push(i64::try_from(share).unwrap_or(i64::MAX));
        cursors.push(Cursor { fetch_bytes: FETCH_BYTES, ..whole.clone() });
    }
    let (mut batch, mut bytes) = (Vec::new(), 0);
    // The first pass reads the start of each partition, and leaves the cursors for its end.
    for is_first_pass in [true, false] {
        let (current, mut ahead) = (std::mem::take(&mut cursors), ReadAhead::default());
        for (index, share) in std::mem::take(&mut shares).into_iter().enumerate() {
            snapshot.prefetch(&current[index..], &mut ahead).await;
            let (mut cursor, mut left) = (current[index].clone(), share);
            while left > 0 && cursor.remaining() > 0 {
                let (chunk, mut count) = (snapshot.read(&mut cursor, &mut ahead).await?, 0);
                while let Some(record) = chunk.record(count) {
                    if left <= 0 {
                        cursor.offsets.start = record.offset;
                        break;
                    }
                    left -= 1 + (record.value.map_or(0, <[u8]>::len) / RECORD_BYTES) as i64;
                    count += 1;
                }
                left = left.saturating_sub_unsigned(chunk.passed);
                progress.read.fetch_add(count as u64, Ordering::Relaxed);
                bytes += chunk.bytes;
                batch.push((chunk, count));
                if bytes >= BATCH_BYTES || batch.len() >= FETCH_PARTITIONS {
                    (sample, bytes) = (observe(sample, std::mem::take(&mut batch)).await, 0);
                }
            }
            let mut rest = cursor.offsets.clone();
            if is_first_pass && !rest.is_empty() {
                cursor.offsets.start = rest.start.max(rest.end.saturating_sub(share));
                rest.end = cursor.offsets.start;
                cursors.push(Cursor { fetch_bytes: FETCH_BYTES, ..cursor });
                shares.push(share);
            }
            if !rest.is_empty() {
                unread.entry(current[index].partition).and_modify(|earlier| earlier.end = rest.end).or_insert(rest);
            }
        }
    }
    Ok(observe(sample, batch).await)
}

/// Adds the given number of records of each chunk.
async fn observe(mut sample: Sample, batch: Vec<(Chunk, usize)>) -> Sample {
    let add = move || {
        for (chunk, count) in &batch {
            (0..*count).rev().filter_map(|index| chunk.record(index)).find(|record| sample.add_event(record));
            for record in (0..*count).filter_map(|index| chunk.record(index)) {
                sample.add(record.key, record.value);
                let message = record.value.and_then(|value| MessageId::of(Side::Value, value, record.headers));
                sample.message = message.or(sample.message.take());
                let message = record.key.and_then(|key| MessageId::of(Side::Key, key, record.headers));
                sample.key_message = message.or(sample.key_message.take());
            }
        }
        sample
    };
    task::blocking("sample", add).await
}
