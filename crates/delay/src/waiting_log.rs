//! [`WaitingLog`]: reads a partition of a waiting topic, sequentially for the schedule and by offset for delivery.

use std::collections::BTreeMap;
use std::ops::Range;

use ottla_client::admin::OffsetSpec;
use ottla_client::cluster::Lane;
use ottla_client::{Admin, RangeReader, RecordView, TopicPartition, Uuid};
use ottla_protocol::delay::MAX_BATCH_BYTES;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use ottla_protocol::record_batch::BatchHeader;

use crate::checkpoint::{Differences, Slot};
use crate::error::Error;
use crate::headers::{Interpretation, Request};
use crate::schedule::Arrival;

/// The size limit of a decompressed batch, and its name in the client's error. It must be the same for all owners.
pub(crate) const BATCH_LIMIT: (usize, &str) = (MAX_BATCH_BYTES, "delayed delivery");
/// The reason of the dead letters that refer to the records of a larger batch. Ottla's brokers reject such a batch,
/// but Apache Kafka and earlier releases store it.
const OVERSIZED: &str = "The record's batch is too large to decompress.";
/// How many records of such a batch one read returns.
const OVERSIZED_RECORDS: i64 = 1 << 20;
const LAST_FETCH_WITH_NAMES: i16 = 12;
const FETCH_BYTES: i64 = 1 << 20;
/// Reading this many bytes between two due records costs about as much as another request.
const GAP_BYTES: i64 = 64 << 10;
/// Memory for a [`Record`] or one of its headers, in addition to the contents.
const OVERHEAD: usize = 64;

/// A due record. It is a copy, because a reference would keep a whole fetch response in memory.
#[derive(Debug, Default)]
pub(crate) struct Record {
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) value: Option<Vec<u8>>,
    pub(crate) headers: Vec<(String, Option<Vec<u8>>)>,
}

/// Where a due record goes. Each rejection moves it to the next variant.
#[derive(Debug)]
pub(crate) enum Route {
    Target,
    /// To the dead-letter topic, with this reason.
    DeadLetter(String),
    /// As a dead letter that has only the origin and the reason.
    Reference(String),
    /// Nowhere: the record is counted and logged.
    Lost(String),
}

#[derive(Debug)]
pub(crate) struct Due {
    pub(crate) slot: Slot,
    pub(crate) record: Record,
    pub(crate) route: Route,
    /// Whether the delay headers are invalid, so that the target never receives the record.
    pub(crate) is_invalid: bool,
    /// Upper bound of the record's size in a batch.
    pub(crate) size: usize,
    /// When the record was found to be due. Its timestamp is never earlier, even if the clock is set back.
    pub(crate) released_ms: i64,
}

/// The topic ID and the leader epoch. While both stay the same, an offset identifies the same record.
pub(crate) type Identity = (Uuid, i32);

/// One partition of a waiting topic, without open and aborted transactions.
#[derive(Debug)]
pub(crate) struct WaitingLog {
    admin: Admin,
    reader: RangeReader,
    partition: TopicPartition,
    pub(crate) identity: Identity,
}

impl WaitingLog {
    pub(crate) fn new(admin: &Admin, partition: TopicPartition) -> Result<Self, Error> {
        let identity = identity(admin, &partition).ok_or(Error::LogChanged)?;
        Ok(Self { admin: admin.clone(), reader: RangeReader::committed(admin.cluster()), partition, identity })
    }

    pub(crate) async fn offset(&self, spec: OffsetSpec) -> Result<i64, Error> {
        let found = self.admin.list_offsets(&[(self.partition.clone(), spec)].into()).await?.pop_first();
        self.check_identity()?;
        Ok(found.ok_or(Error::LogChanged)?.1?.offset)
    }

    /// The offset of the first record that was appended at or after a time, but at most `limit`.
    pub(crate) async fn offset_at(&self, time_ms: i64, limit: i64) -> Result<i64, Error> {
        let offset = self.offset(OffsetSpec::Timestamp(time_ms)).await?;
        Ok(if offset < 0 { limit } else { offset.min(limit) })
    }

    pub(crate) async fn delete_before(&self, offset: i64) -> Result<(), Error> {
        if offset > self.offset(OffsetSpec::Earliest).await? {
            let outcomes = self.admin.delete_records(&[(self.partition.clone(), offset)].into()).await?;
            outcomes.into_values().next().transpose()?;
        }
        Ok(())
    }

    /// Passes the first records of a range to `visit`, and returns the offset at which to continue.
    /// Its second argument is [`Interpretation::differences`].
    pub(crate) async fn scan(
        &self,
        range: Range<i64>,
        how: &Interpretation,
        mut visit: impl FnMut(Arrival, Differences) + Send,
    ) -> Result<i64, Error> {
        let interpret = |record: &RecordView<'_>| {
            let arrival = arrival(record, how);
            let differences = how.differences(record, &arrival.request);
            visit(arrival, differences);
        };
        let outcome = self.fetch(range.clone(), FETCH_BYTES, interpret).await;
        let Err(Error::OversizedBatch) = outcome else { return outcome };
        self.list_oversized(range, |arrival| visit(arrival, Differences::default())).await
    }

    /// Reads the records in these slots, whose sizes are given, and returns them in the same order.
    pub(crate) async fn load(
        &self,
        slots: &[(Slot, u32)],
        how: &Interpretation,
        now_ms: i64,
    ) -> Result<Vec<Due>, Error> {
        let mut offsets: Vec<i64> = slots.iter().map(|(slot, _)| slot.offset).collect();
        offsets.sort_unstable();
        let mean_size = slots.iter().map(|(_, size)| i64::from(*size)).sum::<i64>() / slots.len().max(1) as i64;
        let (mut rest, mut found) = (offsets.as_slice(), BTreeMap::new());
        while let Some(range) = next_range(rest, mean_size) {
            let (first, bytes) = (range.start, (range.end - range.start) * mean_size);
            let mut wanted = rest.iter().peekable();
            let keep = |record: &RecordView<'_>| {
                while wanted.next_if(|offset| **offset < record.offset).is_some() {}
                if wanted.peek() == Some(&&record.offset) {
                    found.insert(record.offset, (arrival(record, how), Some(copy(record))));
                }
            };
            let mut outcome = self.fetch(range.clone(), bytes, keep).await;
            if let Err(Error::OversizedBatch) = outcome {
                let keep = |arrival: Arrival| {
                    if rest.binary_search(&arrival.offset).is_ok() {
                        found.insert(arrival.offset, (arrival, None));
                    }
                };
                outcome = self.list_oversized(range, keep).await;
            }
            let next = outcome?;
            if next == first {
                return Err(Error::Invalid(format!("the leader returned no records at offset {first}")));
            }
            rest = rest.split_at(rest.partition_point(|offset| *offset < next)).1;
        }
        slots.iter().map(|(slot, _)| due(*slot, found.remove(&slot.offset), now_ms)).collect()
    }

    async fn fetch(
        &self,
        range: Range<i64>,
        max_bytes: i64,
        mut visit: impl FnMut(&RecordView<'_>) + Send,
    ) -> Result<i64, Error> {
        let visit = |record: &RecordView<'_>| {
            visit(record);
            false
        };
        let read =
            self.reader.read_classified(&self.partition, range.clone(), max_bytes.min(FETCH_BYTES) as i32, visit);
        let piece = read.await.map_err(|failure| match failure.error {
            _ if failure.is_oversized => Error::OversizedBatch,
            ottla_client::Error::NoOffset { .. } => Error::LogChanged,
            error => error.into(),
        })?;
        self.check_identity()?;
        // The reader skips a range without records, but an open transaction or a new leader may only be hiding them.
        Ok(if piece.bytes == 0 { range.start } else { piece.next_offset })
    }

    /// As [`Self::fetch`], for a range that starts in a batch that is too large to decompress. Its records are invalid.
    async fn list_oversized(&self, range: Range<i64>, visit: impl FnMut(Arrival) + Send) -> Result<i64, Error> {
        let batch = self.batch_header(range.start).await?.ok_or(Error::OversizedBatch)?;
        self.check_identity()?;
        let start = range.start.max(batch.base_offset);
        let end = batch.next_offset().min(range.end).min(start.saturating_add(OVERSIZED_RECORDS));
        let (appended_ms, size) = (batch.max_timestamp, OVERHEAD as u32);
        let invalid = |offset| Arrival { offset, appended_ms, size, request: Request::Invalid(OVERSIZED.to_owned()) };
        (start..end).map(invalid).for_each(visit);
        Ok(end)
    }

    /// The header of the batch that contains an offset, without decompressing the batch.
    async fn batch_header(&self, fetch_offset: i64) -> Result<Option<BatchHeader>, ottla_client::Error> {
        let (cluster, topic, partition) = (self.admin.cluster(), &*self.partition.topic, self.partition.partition);
        let Some((leader, current_leader_epoch)) = cluster.view().leader(topic, partition) else { return Ok(None) };
        let wanted = FetchPartition {
            partition,
            current_leader_epoch,
            fetch_offset,
            partition_max_bytes: 1,
            ..Default::default()
        };
        let topics = vec![FetchTopic { topic, partitions: vec![wanted], ..Default::default() }];
        let request = FetchRequest { max_bytes: 1, topics, ..Default::default() };
        let connection = cluster.broker(Lane::Fetch, leader).await?;
        let version = connection.version_at_most::<FetchRequest<'_>>(LAST_FETCH_WITH_NAMES)?;
        let response = connection.send_at(version, &request, cluster.config().request_timeout).await?;
        let decoded = response.decode()?;
        let fetched = decoded.responses.first().and_then(|topic| topic.partitions.first());
        Ok(fetched.and_then(|fetched| BatchHeader::read(fetched.records.bytes()).ok()))
    }

    /// The client follows a name to a recreated topic, and to a new leader that may have lost the end of the log.
    pub(crate) fn check_identity(&self) -> Result<(), Error> {
        let is_same = identity(&self.admin, &self.partition).is_none_or(|current| current == self.identity);
        if is_same { Ok(()) } else { Err(Error::LogChanged) }
    }
}

fn identity(admin: &Admin, partition: &TopicPartition) -> Option<Identity> {
    let view = admin.cluster().view();
    let topic = view.topic(&partition.topic)?;
    Some((topic.id, topic.partition(partition.partition)?.leader_epoch))
}

/// The range of the first sorted offsets that are close enough for one fetch.
fn next_range(offsets: &[i64], record_bytes: i64) -> Option<Range<i64>> {
    let first = *offsets.first()?;
    let mut last = first;
    for offset in offsets {
        if offset - last - 1 > GAP_BYTES / record_bytes || offset - first > FETCH_BYTES / record_bytes {
            break;
        }
        last = *offset;
    }
    Some(first..last + 1)
}

fn arrival(record: &RecordView<'_>, how: &Interpretation) -> Arrival {
    let RecordView { offset, timestamp_ms: appended_ms, key, value, headers } = *record;
    let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let of_headers: usize = headers.map(|(name, value)| OVERHEAD + name.len() + length(value)).sum();
    let size = u32::try_from(OVERHEAD + length(key) + length(value) + of_headers).unwrap_or(u32::MAX);
    Arrival { offset, appended_ms, size, request: Request::of(key, headers, appended_ms, offset, how) }
}

fn copy(record: &RecordView<'_>) -> Record {
    let own = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
    let headers = record.headers.map(|(name, value)| (String::from_utf8_lossy(name).into_owned(), own(value)));
    Record { key: own(record.key), value: own(record.value), headers: headers.collect() }
}

/// A record of an oversized batch is found without its contents.
fn due(slot: Slot, found: Option<(Arrival, Option<Record>)>, released_ms: i64) -> Result<Due, Error> {
    let Some((arrival, record)) = found else {
        let route = Route::Lost("The waiting topic no longer contains the record.".to_owned());
        return Ok(Due { slot, size: 0, released_ms, record: Record::default(), route, is_invalid: false });
    };
    let size = arrival.size as usize;
    match (arrival.slot() == slot, arrival.request, record) {
        (true, Request::Deliver { .. }, Some(record)) => {
            Ok(Due { slot, size, released_ms, record, route: Route::Target, is_invalid: false })
        }
        (true, Request::Invalid(reason), Some(record)) => {
            Ok(Due { slot, size, released_ms, record, route: Route::DeadLetter(reason), is_invalid: true })
        }
        (true, Request::Invalid(reason), None) => {
            let route = Route::Reference(reason);
            Ok(Due { slot, size, released_ms, record: Record::default(), route, is_invalid: false })
        }
        _ => Err(Error::LogChanged),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nearby_records_share_a_fetch() {
        assert_eq!(next_range(&[5, 6, 60, 500], 1000), Some(5..61));
        assert_eq!(next_range(&[5, 6, 7, 8], 500_000), Some(5..8));
        assert_eq!(next_range(&[5, 6], 5_000_000), Some(5..6));
        assert_eq!(next_range(&[], 0), None);
    }
}
