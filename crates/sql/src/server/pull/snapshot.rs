//! [`Snapshot`]: the committed records that a topic has when a scan starts. Reading fails if any of them is deleted.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::ConsumerRecord;
use ottla_client::admin::OffsetSpec;
use ottla_client::cluster::{TopicView, Topics};
use ottla_client::config::IsolationLevel::{self, ReadCommitted, ReadUncommitted};
use ottla_client::{Admin, Cluster, Error, ErrorCode, Prefetched, RangeReader, RecordView, TopicPartition};
use ottla_env::diagnostic::Diagnostic;
use ottla_env::time::{self, Instant};
use ottla_http::{Counted, Memory};
use ottla_streams::Header;

use crate::scan::{Bounds, Record};
use crate::server::fault::Fault;
use crate::server::waiting;

/// The maximum size of a fetch.
const FETCH_BYTES: i32 = 1 << 20;
/// The size at which a chunk takes no more records.
pub(super) const CHUNK_BYTES: usize = 3 << 20;
/// How long a leader may lack offsets that the partition had, as after an election.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the replicas of a topic have to confirm its leaders.
pub(super) const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// How often a slow fetch checks that the topic still exists.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of partitions in a fetch.
pub(super) const FETCH_PARTITIONS: usize = 64;
/// A partition with more offsets is likely to fill a fetch on its own.
const SMALL_PARTITION: u64 = 5_000;
/// The size of the unread responses at which no further partitions are prefetched.
const PREFETCH_BYTES: usize = 3 << 20;

/// The unread records of a partition.
#[derive(Debug, Clone)]
pub(super) struct Cursor {
    pub(super) partition: i32,
    pub(super) offsets: Range<i64>,
    /// Other records are passed over without being decoded.
    pub(super) timestamps: RangeInclusive<i64>,
    pub(super) fetch_bytes: i32,
}

impl Cursor {
    pub(super) fn remaining(&self) -> u64 {
        u64::try_from(self.offsets.end.saturating_sub(self.offsets.start)).unwrap_or(0)
    }
}

/// It is small, because three threads read it, and each waits for its cache line.
struct Entry {
    offset: i64,
    timestamp_ms: i64,
    /// The position of the key, which the value follows, and their lengths. That of null is -1.
    start: usize,
    lengths: [i32; 2],
    headers: Range<u32>,
}

/// Decompressed records in one buffer, which another thread processes during the next fetch.
#[derive(Default)]
pub(super) struct Chunk {
    partition: i32,
    data: Vec<u8>,
    entries: Vec<Entry>,
    headers: Vec<Header>,
    /// The estimated size in memory.
    pub(super) bytes: usize,
    counted: Counted,
    /// The number of records outside the cursor's timestamps.
    pub(super) passed: u64,
    /// The last stable offset at the time of the fetch.
    pub(super) stable_end: i64,
    /// Whether offsets are missing, because of compaction or transactions.
    pub(super) has_gaps: bool,
}

impl Chunk {
    /// Adds a record whose headers are those from `first_header` on.
    fn append(&mut self, (offset, timestamp_ms): (i64, i64), parts: [Option<&[u8]>; 2], first_header: usize) {
        let start = self.data.len();
        parts.iter().flatten().for_each(|bytes| self.data.extend_from_slice(bytes));
        let lengths = parts.map(|part| part.map_or(-1, |bytes| bytes.len() as i32));
        let headers = first_header as u32..self.headers.len() as u32;
        self.entries.push(Entry { offset, timestamp_ms, start, lengths, headers });
    }

    fn push(&mut self, record: &RecordView<'_>, with_headers: bool) {
        let (start, first_header) = (self.data.len(), self.headers.len());
        if with_headers {
            for (name, value) in record.headers {
                self.bytes += size_of::<Header>() + name.len() + value.map_or(0, <[u8]>::len);
                self.headers.push((Bytes::copy_from_slice(name), value.map(Bytes::copy_from_slice)));
            }
        }
        self.append((record.offset, record.timestamp_ms), [record.key, record.value], first_header);
        self.bytes += size_of::<Entry>() + self.data.len() - start;
    }

    /// Records of one partition that a lookup has found, in the order of their offsets.
    pub(super) fn of_records(records: &[ConsumerRecord], counted: Counted) -> Self {
        let mut chunk =
            Self { partition: records.first().map_or(0, |first| first.partition), counted, ..Self::default() };
        for ConsumerRecord { offset, timestamp_ms, key, value, headers, .. } in records {
            let first_header = chunk.headers.len();
            chunk.headers.extend(headers.iter().cloned());
            chunk.append((*offset, *timestamp_ms), [key.as_deref(), value.as_deref()], first_header);
        }
        chunk
    }

    #[inline]
    pub(super) fn record(&self, index: usize) -> Option<Record<'_>> {
        let Entry { offset, timestamp_ms, start, lengths, headers } = self.entries.get(index)?;
        let mut rest = &self.data[*start..];
        let mut take = |length: i32| rest.split_off(..usize::try_from(length).ok()?);
        let (key, value) = (take(lengths[0]), take(lengths[1]));
        let headers = &self.headers[headers.start as usize..headers.end as usize];
        Some(Record { partition: self.partition, offset: *offset, timestamp_ms: *timestamp_ms, key, value, headers })
    }
}

/// A fetch response, which stays in memory until all its partitions are read.
struct Response {
    partitions: Vec<(TopicPartition, Prefetched)>,
    bytes: usize,
    _counted: Counted,
}

/// The first records of partitions that were fetched together with an earlier one.
#[derive(Default)]
pub(super) struct ReadAhead(Vec<Response>);

impl ReadAhead {
    pub(super) fn has(&self, cursor: &Cursor) -> bool {
        self.0.iter().flat_map(|response| &response.partitions).any(|(known, _)| known.partition == cursor.partition)
    }

    fn take(&mut self, cursor: &Cursor) -> Option<Prefetched> {
        let found = self.0.iter_mut().find_map(|Response { partitions, .. }| {
            let index = partitions.iter().position(|(known, _)| known.partition == cursor.partition)?;
            Some(partitions.swap_remove(index).1)
        });
        self.0.retain(|response| !response.partitions.is_empty());
        found
    }
}

pub(super) struct Snapshot {
    admin: Admin,
    reader: RangeReader,
    memory: Memory,
    pub(super) topic: Arc<TopicView>,
    /// The partitions that have records to read.
    pub(super) cursors: Vec<Cursor>,
    /// The partitions that end at an open transaction, with the offsets from its first one to the high watermark.
    pub(super) open: Vec<(i32, Range<i64>)>,
    /// The partitions that were left out because they have no leader.
    offline: Vec<i32>,
    /// The partitions whose leader may have been replaced without knowing it.
    unconfirmed: Vec<TopicPartition>,
    pub(super) with_headers: bool,
    /// Whether records were deleted from the start of a partition.
    pub(super) is_trimmed: bool,
}

/// Describes a topic, and refreshes the cached metadata if it belongs to an earlier topic of that name.
async fn describe(cluster: &Cluster, name: &str) -> Result<Arc<TopicView>, Fault> {
    let admin = Admin::with_cluster(cluster.clone());
    cluster.topic(name, false, LEADER_TIMEOUT).await?;
    let topic = admin.describe_topics(&[name.to_owned()]).await?.pop().filter(|topic| !topic.partitions.is_empty());
    let topic = topic
        .ok_or_else(|| Fault::statement(format!("The topic {name} does not exist, or the server may not read it")))?;
    if cluster.view().topic(name).is_none_or(|cached| cached.id != topic.id) {
        cluster.mark_stale();
        cluster.refresh(Topics::Used, false).await?;
    }
    Ok(topic)
}

impl Snapshot {
    /// For a sample, which may come from a leader that has been replaced.
    pub(super) async fn take(cluster: &Cluster, name: &str, memory: &Memory) -> Result<Self, Fault> {
        Self::of(cluster, describe(cluster, name).await?, memory, false).await
    }

    /// `skips_offline` does not wait for partitions without a leader. [`Self::restrict`] then fails if it needs one.
    pub(super) async fn take_with(
        cluster: &Cluster,
        name: &str,
        memory: &Memory,
        skips_offline: bool,
    ) -> Result<Self, Fault> {
        let topic = describe(cluster, name).await?;
        let unconfirmed = Box::pin(cluster.confirm_leaders(&[name], CONFIRM_TIMEOUT)).await?;
        Ok(Self { unconfirmed, ..Self::of(cluster, topic, memory, skips_offline).await? })
    }

    async fn of(cluster: &Cluster, topic: Arc<TopicView>, memory: &Memory, skips_offline: bool) -> Result<Self, Fault> {
        let (reader, memory) = (RangeReader::committed(cluster), memory.clone());
        let mut snapshot = Self {
            admin: Admin::with_cluster(cluster.clone()),
            reader,
            memory,
            topic,
            cursors: Vec::new(),
            open: Vec::new(),
            offline: Vec::new(),
            unconfirmed: Vec::new(),
            with_headers: true,
            is_trimmed: false,
        };
        let mut partitions = Vec::new();
        for view in &snapshot.topic.partitions {
            let list = if skips_offline && view.leader < 0 { &mut snapshot.offline } else { &mut partitions };
            list.push(view.partition);
        }
        let all = |spec: OffsetSpec| Vec::from_iter(partitions.iter().map(|partition| (*partition, spec)));
        let starts = snapshot.offsets(all(OffsetSpec::Earliest), ReadUncommitted).await?;
        let ends = snapshot.offsets(all(OffsetSpec::Latest), ReadUncommitted).await?;
        let stable = snapshot.offsets(all(OffsetSpec::Latest), ReadCommitted).await?;
        for (partition, start) in starts {
            let end =
                *stable.get(&partition).filter(|end| **end >= 0).ok_or_else(|| snapshot.unavailable(partition))?;
            snapshot.open.extend(ends.get(&partition).filter(|high| end < **high).map(|high| (partition, end..*high)));
            snapshot.is_trimmed |= start > 0;
            if start < end {
                snapshot.cursors.push(Cursor {
                    partition,
                    offsets: start..end,
                    timestamps: i64::MIN..=i64::MAX,
                    fetch_bytes: FETCH_BYTES,
                });
            }
        }
        Ok(snapshot)
    }

    fn partition(&self, partition: i32) -> TopicPartition {
        TopicPartition::new(Arc::clone(&self.topic.name), partition)
    }

    fn unavailable(&self, partition: i32) -> Fault {
        Fault::server(format!("The records of {} are unavailable or were truncated", self.partition(partition)))
    }

    async fn offsets(
        &self,
        specs: Vec<(i32, OffsetSpec)>,
        isolation: IsolationLevel,
    ) -> Result<BTreeMap<i32, i64>, Fault> {
        let (mut wanted, mut offsets) = (BTreeMap::new(), BTreeMap::new());
        for (partition, spec) in specs {
            wanted.insert(self.partition(partition), spec);
        }
        for (partition, found) in self.admin.list_offsets_with(&wanted, isolation).await? {
            let found = found.map_err(|error| match error.code() {
                Some(ErrorCode::LeaderNotAvailable) => {
                    Fault::server(format!("{error}. The partition is offline: check that its brokers are running"))
                }
                _ => Fault::server(error),
            })?;
            offsets.insert(partition.partition, found.offset);
        }
        Ok(offsets)
    }

    /// Removes records that cannot match.
    pub(super) async fn restrict(&mut self, bounds: &Bounds, is_table: bool) -> Result<(), Fault> {
        if let Some(needed) = self.offline.iter().find(|partition| bounds.of_partition(**partition).is_some()) {
            return Err(Fault::server(format!("The partition {} is offline", self.partition(*needed))));
        }
        self.unconfirmed.retain(|unconfirmed| bounds.of_partition(unconfirmed.partition).is_some());
        self.open.retain(|(partition, offsets)| {
            bounds.of_partition(*partition).is_some_and(|limits| *limits.offsets.end() >= offsets.start)
        });
        self.cursors = self.cursors_within(bounds, is_table).await?;
        Ok(())
    }

    /// The records that can match. Timestamps can be out of order, so only their lower bound gives an offset.
    pub(super) async fn cursors_within(&self, bounds: &Bounds, is_table: bool) -> Result<Vec<Cursor>, Fault> {
        let (mut cursors, mut by_time) = (self.cursors.clone(), Vec::new());
        cursors.retain_mut(|cursor| {
            let Some(limits) = bounds.of_partition(cursor.partition) else { return false };
            cursor.offsets.start = cursor.offsets.start.max(*limits.offsets.start());
            cursor.offsets.end = cursor.offsets.end.min(limits.offsets.end().saturating_add(1));
            if *limits.timestamps.start() > 0 {
                by_time.push((cursor.partition, OffsetSpec::Timestamp(*limits.timestamps.start())));
            }
            // A record of a table replaces the previous row, whatever its timestamp.
            if !is_table {
                cursor.timestamps = limits.timestamps;
            }
            true
        });
        let firsts = self.offsets(by_time, ReadUncommitted).await?;
        cursors.retain_mut(|cursor| {
            let first = firsts.get(&cursor.partition).copied().unwrap_or(0);
            cursor.offsets.start = cursor.offsets.start.max(first);
            first >= 0 && cursor.remaining() > 0
        });
        Ok(cursors)
    }

    pub(super) fn warnings(&self) -> Vec<Diagnostic> {
        let mut warnings = Vec::new();
        if let Some(partition) = self.unconfirmed.first() {
            let message =
                format!("The result may be out of date: a follower has not confirmed the leader of {partition}");
            warnings.push(Diagnostic::warning("leader_unconfirmed", &*self.topic.name, message));
        }
        if let Some((partition, Range { start: offset, .. })) = self.open.first() {
            let message = format!(
                "Records from the start of an open transaction are not included (first at partition {partition}, offset {offset})"
            );
            warnings.push(Diagnostic::warning("open_transaction", &*self.topic.name, message));
        }
        warnings
    }

    fn deleted(&self) -> Fault {
        Fault::server(format!("The topic {} was deleted or recreated during the query", self.topic.name))
    }

    /// Fails unless the topic is still that of the snapshot.
    pub(super) async fn verify(&self) -> Result<(), Fault> {
        let now = self.admin.describe_topics(&[self.topic.name.to_string()]).await?;
        if now.iter().any(|topic| topic.id == self.topic.id && !topic.partitions.is_empty()) {
            Ok(())
        } else {
            Err(self.deleted())
        }
    }

    /// Fetches the first of these partitions together with the following ones, if only a little of each is needed.
    pub(super) async fn prefetch(&self, cursors: &[Cursor], ahead: &mut ReadAhead) {
        let is_wanted = |cursor: &Cursor| {
            (cursor.fetch_bytes < FETCH_BYTES || cursor.remaining() <= SMALL_PARTITION) && !ahead.has(cursor)
        };
        let [first, _, ..] = cursors else { return };
        if !is_wanted(first) || ahead.0.iter().map(|response| response.bytes).sum::<usize>() >= PREFETCH_BYTES {
            return;
        }
        let starts = Vec::from_iter(
            cursors
                .iter()
                .take(FETCH_PARTITIONS)
                .filter(|cursor| is_wanted(cursor))
                .map(|cursor| (self.partition(cursor.partition), cursor.offsets.start)),
        );
        let partitions = Box::pin(self.reader.prefetch(&starts, first.fetch_bytes, FETCH_BYTES)).await;
        let (bytes, mut counted) = (partitions.iter().map(|(_, records)| records.bytes()).sum(), Counted::default());
        if self.memory.add(&mut counted, bytes) {
            ahead.0.push(Response { partitions, bytes, _counted: counted });
        }
    }

    /// Reads the next records and advances the cursor.
    pub(super) async fn read(&self, cursor: &mut Cursor, ahead: &mut ReadAhead) -> Result<Chunk, Fault> {
        let prefetched = ahead.take(cursor);
        let deleted = async {
            loop {
                time::sleep(CHECK_INTERVAL).await;
                if let Err(fault) = self.verify().await {
                    return fault;
                }
            }
        };
        let chunk = tokio::select! {
            biased;
            chunk = Box::pin(self.fetch(cursor, prefetched)) => chunk,
            fault = deleted => Err(fault),
        };
        // A fetch uses the topic ID of the current metadata.
        if self
            .admin
            .cluster()
            .view()
            .topic(&self.topic.name)
            .is_some_and(|now| !now.id.is_zero() && now.id != self.topic.id)
        {
            return Err(self.deleted());
        }
        chunk
    }

    async fn fetch(&self, cursor: &mut Cursor, mut prefetched: Option<Prefetched>) -> Result<Chunk, Fault> {
        let (partition, began) = (self.partition(cursor.partition), Instant::now());
        while began.elapsed() < LEADER_TIMEOUT {
            let data = Vec::with_capacity(prefetched.as_ref().map_or(cursor.fetch_bytes as usize, Prefetched::bytes));
            let (mut chunk, mut rest) = (Chunk { partition: cursor.partition, data, ..Chunk::default() }, None::<i64>);
            let mut collect = |record: &RecordView<'_>| {
                if chunk.bytes >= CHUNK_BYTES {
                    rest.get_or_insert(record.offset);
                } else if cursor.timestamps.contains(&record.timestamp_ms) {
                    chunk.push(record, self.with_headers);
                } else {
                    chunk.passed += 1;
                }
                false
            };
            let piece = match prefetched.take() {
                Some(records) => match records.read(cursor.offsets.clone(), &mut collect) {
                    Ok(Some(piece)) => Ok(piece),
                    // A fetch of this partition alone returns a complete batch, or the error.
                    _ => continue,
                },
                None => self.reader.read(&partition, cursor.offsets.clone(), cursor.fetch_bytes, collect).await,
            };
            let piece = piece.map_err(|error| match error {
                Error::NoOffset { offset, .. } => Fault::server(format!(
                    "The records of {partition} at offset {offset} were deleted during the query. Try again, or \
                     exclude the oldest records with a condition on ROWTIME"
                )),
                error => Fault::server(error),
            })?;
            // The reader reports an empty response as the end of the range.
            if piece.bytes == 0 {
                time::sleep(RETRY_BACKOFF).await;
                continue;
            }
            let next = rest.unwrap_or(i64::MAX).min(piece.next_offset);
            // The reader may have shown the first records of a corrupt batch, which the next fetch reports.
            chunk.entries.truncate(chunk.entries.partition_point(|entry| entry.offset < next));
            chunk.has_gaps = piece.count < piece.next_offset.abs_diff(cursor.offsets.start);
            (chunk.stable_end, cursor.offsets.start) = (piece.end, next);
            // The size of a fetch follows the compression ratio.
            if rest.is_some() {
                cursor.fetch_bytes = (cursor.fetch_bytes / 2).max(1);
            } else if chunk.bytes < CHUNK_BYTES / 3 {
                cursor.fetch_bytes = (cursor.fetch_bytes * 2).min(FETCH_BYTES);
            }
            waiting::count(&self.memory, &mut chunk.counted, chunk.bytes, "records").map_err(Fault::server)?;
            return Ok(chunk);
        }
        Err(self.unavailable(cursor.partition))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capacity_tests::support::with_node;

    #[test]
    fn small_partitions_are_fetched_together_up_to_the_limits() {
        with_node(async |cluster| {
            let (admin, keys) = (cluster.admin().await, Vec::from_iter((0..1_000).map(|key| key.to_string())));
            cluster.create("t", 70).await;
            cluster.produce("t", &Vec::from_iter(keys.iter().map(|key| (key.as_str(), key.clone())))).await;
            let mut snapshot = Snapshot::take(admin.cluster(), "t", &Memory::new(1 << 20)).await.unwrap();
            let (cursors, mut ahead) = (snapshot.cursors.clone(), ReadAhead::default());
            snapshot.prefetch(&cursors, &mut ahead).await;
            ahead.0[0].bytes = PREFETCH_BYTES;
            snapshot.prefetch(&cursors[FETCH_PARTITIONS..], &mut ahead).await;
            assert_eq!(cursors.iter().filter(|cursor| ahead.has(cursor)).count(), FETCH_PARTITIONS);
            let mut count = 0;
            for mut cursor in cursors.iter().cloned() {
                count += snapshot.read(&mut cursor, &mut ahead).await.unwrap().entries.len();
            }
            assert_eq!((count, ahead.0.len()), (keys.len(), 0));

            snapshot.offline.push(1);
            assert!(snapshot.restrict(&Bounds::Any, false).await.unwrap_err().message.contains("t-1 is offline"));
            assert_eq!(snapshot.restrict(&Bounds::Partitions(0..=0), false).await, Ok(()));

            snapshot.memory = Memory::new(1);
            snapshot.prefetch(&cursors, &mut ahead).await;
            assert!(ahead.0.is_empty());
            let refusal = snapshot.read(&mut cursors[0].clone(), &mut ahead).await.err().unwrap();
            assert!(refusal.message.contains("more memory for its records"), "{refusal}");
        });
    }

    #[test]
    fn a_snapshot_omits_new_records_and_fails_without_its_own() {
        with_node(async |cluster| {
            let (admin, records) = (cluster.admin().await, [("a", "1".to_owned()), ("b", "2".to_owned())]);
            cluster.create("t", 1).await;
            cluster.produce("t", &records).await;
            let snapshot = Snapshot::take(admin.cluster(), "t", &Memory::new(1 << 20)).await.unwrap();
            let count = async || {
                snapshot
                    .read(&mut snapshot.cursors[0].clone(), &mut ReadAhead::default())
                    .await
                    .map(|chunk| chunk.entries.len())
            };
            cluster.produce("t", &records).await;
            assert_eq!(count().await, Ok(2));
            admin.delete_records(&[(snapshot.partition(0), 1)].into()).await.unwrap();
            assert!(count().await.unwrap_err().message.contains("were deleted during the query"));
            admin.delete_topics(&["t".to_owned()]).await.unwrap();
            assert_eq!(count().await, Err(snapshot.deleted()));
            cluster.create("t", 1).await;
            cluster.produce("t", &records).await;
            assert_eq!(count().await, Err(snapshot.deleted()));
        });
    }
}
