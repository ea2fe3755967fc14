//! Fetches records for a member of a share group: reads the logs, then acquires what was read.
//!
//! ```text
//!   subscribe ─> where to fetch? ─> read on the blocking pool ─> acquire ─> records: respond
//!       ^                                                          └─ none: wait for records, released or new, until max_wait_ms
//!       └────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! No lock is held between a read and the acquisition. If another member was faster, the records are read again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_env::time::{self, Instant};
use ottla_protocol::ErrorCode;
use ottla_storage::{AbortedTransaction, ReadError};

use super::batches::Fetched;
use super::inspection::Inspection;
use super::leaders::{ShareLeader, ShareLeaders};
use super::partition::{Acquire, Acquired, FetchedBatch, Limits};
use super::session::{SessionKey, TopicIdPartition};
use super::settings;
use crate::context::{ConnectionInfo, RecordSlice};
use crate::purgatory::{Changes, Subscription, Waiter};
use crate::remote_log::fetch::{RemoteFetch, RemoteLogReader, RemoteRecords};
use crate::replica::partition_errors;
use crate::replica::read::{Read, ReadOutcome, ReadRefused, Reader};

/// Maximum size of the retries that one response copies out of their batches.
const MAX_COPY_BYTES: usize = 4 << 20;

/// Parameters of a ShareFetch.
#[derive(Debug, Clone)]
pub(crate) struct ShareFetch {
    pub(crate) key: SessionKey,
    pub(crate) connection: Arc<ConnectionInfo>,
    /// The end of `max_wait_ms`.
    pub(crate) deadline: Instant,
    pub(crate) min_bytes: i32,
    pub(crate) max_bytes: i32,
    pub(crate) max_records: i32,
    pub(crate) batch_size: i32,
    /// Acquire mode `record_limit`.
    pub(crate) is_exact: bool,
}

/// Result for one partition.
#[derive(Debug)]
pub(crate) struct SharedRecords {
    pub(crate) error: ErrorCode,
    /// The batches around the acquired records.
    pub(crate) slice: Option<RecordSlice>,
    pub(crate) acquired: Vec<Acquired>,
}

impl Default for SharedRecords {
    fn default() -> Self {
        Self { error: ErrorCode::None, slice: None, acquired: Vec::new() }
    }
}

/// A partition with records to read.
struct Readable {
    index: usize,
    leader: Arc<ShareLeader>,
    fetch_offset: i64,
    /// Last offset that the member can acquire in this fetch.
    horizon: i64,
}

/// Why a partition was not read.
enum Unread {
    Failed(ErrorCode),
    /// The records up to this offset are damaged on disk.
    Damaged {
        end_offset: i64,
    },
    /// Only remote storage has the records.
    Remote(RemoteFetch),
}

/// Fetches records of some partitions. Returns a result for each, in order. Returns `None` if it has acquired nothing
/// and an idle partition of the session has changed.
pub(crate) async fn fetch(
    leaders: &Arc<ShareLeaders>,
    remote_log: Option<&RemoteLogReader>,
    fetch: &ShareFetch,
    partitions: &[Result<TopicIdPartition, ErrorCode>],
    changes: Option<&Changes>,
) -> Option<Vec<SharedRecords>> {
    let waiter = Waiter::new();
    let _changes = changes.map(|changes| changes.subscribe(&waiter));
    if let Some(remote_log) = remote_log {
        leaders.dead_letter_topics.remote_log.get_or_init(|| remote_log.clone());
    }
    let mut loading = BTreeSet::new();
    loop {
        let mut results: Vec<SharedRecords> = Vec::new();
        results.resize_with(partitions.len(), SharedRecords::default);
        let mut subscriptions = Vec::new();
        let readable =
            find_readable(leaders, fetch, partitions, &waiter, &mut results, &mut subscriptions, &mut loading);
        let left = fetch.deadline.saturating_duration_since(Instant::now());
        let has_error = results.iter().any(|result| !result.error.is_none());
        let read = read(leaders, remote_log, fetch, readable).await;
        let bytes: usize = read.iter().flat_map(|(_, fetched)| fetched).map(|f| f.slice.size_bytes() as usize).sum();
        let is_enough = bytes >= usize::try_from(fetch.min_bytes).unwrap_or(0) || has_error || left.is_zero();
        let was_overtaken = is_enough && acquire(leaders, fetch, read, &loading, &mut results).await;
        let has_result = results.iter().any(|result| !result.error.is_none() || !result.acquired.is_empty());
        if has_result || left.is_zero() {
            return Some(results);
        }
        // After the timeout the next round is the last one. A client that may have gone acquires nothing.
        let woken = time::timeout(left, waiter.woken());
        if !was_overtaken && fetch.connection.until_stream_ends(woken).await.is_none() {
            return Some(results);
        }
        if changes.is_some_and(Changes::is_pending) {
            return None;
        }
    }
}

/// Finds the partitions whose next records are in the log, and subscribes to all. Adds the indexes of those whose state
/// is not loaded yet to `loading`.
fn find_readable(
    leaders: &Arc<ShareLeaders>,
    fetch: &ShareFetch,
    partitions: &[Result<TopicIdPartition, ErrorCode>],
    waiter: &Arc<Waiter>,
    results: &mut [SharedRecords],
    subscriptions: &mut Vec<Subscription>,
    loading: &mut BTreeSet<usize>,
) -> Vec<Readable> {
    let mut readable = Vec::new();
    for (index, (partition, result)) in partitions.iter().zip(results).enumerate() {
        let leader = partition.and_then(|partition| leaders.get(&fetch.key.0, partition));
        let leader = match leader {
            Ok(leader) => leader,
            Err(code) => {
                result.error = code;
                continue;
            }
        };
        if leader.is_loading() {
            loading.insert(index);
        }
        subscriptions.push(leader.subscribe(waiter));
        match leader.fetch_range(leaders, fetch.max_records) {
            Ok(None) => {}
            Ok(Some((fetch_offset, horizon))) => {
                subscriptions.push(leader.partition.readable().subscribe(fetch_offset + 1, waiter));
                if fetch_offset < leader.partition.log().high_watermark() {
                    readable.push(Readable { index, leader, fetch_offset, horizon });
                }
            }
            Err(code) => {
                leaders.forget(&leader);
                result.error = code;
            }
        }
    }
    readable
}

/// Reads all partitions on the pools of their log directories. Each gets an equal part of `max_bytes`.
async fn read(
    leaders: &ShareLeaders,
    remote_log: Option<&RemoteLogReader>,
    fetch: &ShareFetch,
    mut readable: Vec<Readable>,
) -> Vec<(Readable, Result<Fetched, Unread>)> {
    if readable.is_empty() {
        return Vec::new();
    }
    let reader = settings::reader(&leaders.context.image(), &fetch.key.0);
    let parts = u32::try_from(readable.len()).unwrap_or(u32::MAX);
    let max_bytes = (u32::try_from(fetch.max_bytes).unwrap_or(0) / parts).max(1);
    let mut read: Vec<(Readable, Result<Fetched, Unread>)> = Vec::new();
    while let Some(last) = readable.pop() {
        let dir = Arc::clone(last.leader.partition.log().dir());
        let in_dir: Vec<Readable> = readable
            .extract_if(.., |other| Arc::ptr_eq(other.leader.partition.log().dir(), &dir))
            .chain([last])
            .collect();
        let work = move || {
            let read = |readable: Readable| {
                let fetched = read_one(&readable, reader, max_bytes).transpose()?;
                Some((readable, fetched))
            };
            in_dir.into_iter().filter_map(read).collect::<Vec<_>>()
        };
        let found = dir.reads.run("share fetch", work).await;
        read.extend(found);
    }
    // Records are acquired in the order of the request.
    read.sort_unstable_by_key(|(readable, _)| readable.index);
    if read.iter().any(|(_, fetched)| matches!(fetched, Err(Unread::Remote(_)))) {
        read = join_all(read.into_iter().map(|read| read_remote(leaders, remote_log, read)))
            .await
            .into_iter()
            .flatten()
            .collect();
    }
    read
}

/// Reads records that only remote storage has. None if that takes longer than `remote.fetch.max.wait.ms`: the member
/// asks again.
async fn read_remote(
    leaders: &ShareLeaders,
    remote_log: Option<&RemoteLogReader>,
    (readable, fetched): (Readable, Result<Fetched, Unread>),
) -> Option<(Readable, Result<Fetched, Unread>)> {
    let Err(Unread::Remote(fetch)) = fetched else { return Some((readable, fetched)) };
    let Some(remote_log) = remote_log else {
        return Some((readable, Err(Unread::Failed(ErrorCode::KafkaStorageError))));
    };
    let wait = Duration::from_millis(leaders.context.dynamic_config.load().remote_fetch_max_wait_ms);
    let fetched = match time::timeout(wait, remote_log.read(&fetch)).await.ok()? {
        Ok(RemoteRecords { records, aborted_transactions }) => {
            fetched_batches(RecordSlice::Memory(records), &readable, &aborted_transactions).transpose()?
        }
        Err(code) => Err(Unread::Failed(code)),
    };
    Some((readable, fetched))
}

fn read_one(readable: &Readable, reader: Reader, max_bytes: u32) -> Result<Option<Fetched>, Unread> {
    let read = Read {
        offset: readable.fetch_offset,
        current_leader_epoch: readable.leader.leader_epoch,
        last_fetched_epoch: -1,
        max_bytes,
        at_least_one_batch: true,
        reader,
        from_any_replica: false,
        may_wait: true,
    };
    let is_committed = reader == Reader::Committed;
    let unread = |cause: &ReadError| match cause {
        ReadError::Damaged { end_offset, .. } => Unread::Damaged { end_offset: *end_offset },
        ReadError::MovedToTieredStorage { .. } => Unread::Remote(RemoteFetch {
            partition: Arc::clone(&readable.leader.partition),
            offset: readable.fetch_offset,
            max_bytes,
            at_least_one_batch: true,
            is_committed,
        }),
        cause => Unread::Failed(partition_errors::read(cause)),
    };
    let outcome = readable.leader.partition.read(&read).map_err(|cause| match &cause {
        ReadRefused::Log(cause) => unread(cause),
        cause => Unread::Failed(partition_errors::read_refused(cause)),
    })?;
    let ReadOutcome::Records(mut info, log) = outcome else { return Ok(None) };
    log.verify(&mut info).map_err(|cause| unread(&cause))?;
    let Some(slice) = info.slice else { return Ok(None) };
    let aborted = if is_committed { info.aborted_transactions } else { Vec::new() };
    fetched_batches(RecordSlice::File(slice), readable, &aborted)
}

fn fetched_batches(
    slice: RecordSlice,
    readable: &Readable,
    aborted: &[AbortedTransaction],
) -> Result<Option<Fetched>, Unread> {
    let found = Fetched::new(slice, readable.fetch_offset..=readable.horizon, aborted);
    let fetched = found.map_err(|_| Unread::Failed(ErrorCode::KafkaStorageError))?;
    Ok((!fetched.batches.is_empty()).then_some(fetched))
}

/// Acquires what was read. Returns whether another member was faster on a partition.
///
/// `loading` are the partitions whose state this fetch had to wait for. As in Apache Kafka, they do not join a response
/// that already has enough records; the next fetch reads them.
async fn acquire(
    leaders: &Arc<ShareLeaders>,
    fetch: &ShareFetch,
    read: Vec<(Readable, Result<Fetched, Unread>)>,
    loading: &BTreeSet<usize>,
    results: &mut [SharedRecords],
) -> bool {
    let group = &fetch.key.0;
    let limits = leaders.limits(group);
    let mut left = i64::from(fetch.max_records);
    let expiry = settings::expiry(&leaders.context.image(), group);
    let mut copy_bytes = if limits.backoff.is_some() { MAX_COPY_BYTES } else { 0 };
    let mut was_overtaken = false;
    for (Readable { index, leader, fetch_offset, .. }, fetched) in read {
        if left < i64::from(fetch.max_records) && fetch.min_bytes <= 1 && loading.contains(&index) {
            continue;
        }
        let Some(result) = results.get_mut(index) else { continue };
        let fetched = match fetched {
            Ok(fetched) => fetched,
            // Retention or DeleteRecords has removed the records since: the share partition goes on at the log start.
            Err(Unread::Failed(ErrorCode::OffsetOutOfRange)) => {
                was_overtaken = true;
                continue;
            }
            Err(Unread::Failed(code)) => {
                result.error = code;
                continue;
            }
            // Another replica may have them.
            Err(Unread::Damaged { .. }) if leader.has_other_replicas(leaders) => {
                result.error = partition_errors::of_replica(&leader.partition, ErrorCode::CorruptMessage);
                continue;
            }
            // It was read, or left out.
            Err(Unread::Remote(_)) => continue,
            Err(Unread::Damaged { end_offset }) => {
                tracing::warn!(event = "share_skipped_damage", group = %group, topic = %leader.partition.topic,
                    partition = leader.partition.index, fetch_offset, end_offset, "the share group is skipping corrupt records");
                let damaged =
                    [FetchedBatch { base_offset: fetch_offset, last_offset: end_offset - 1, is_skipped: true }];
                leader.acquire(leaders, &request(fetch, limits, fetch_offset, left, &damaged));
                was_overtaken = true;
                continue;
            }
        };
        let request = request(fetch, limits, fetch_offset, left, &fetched.batches);
        let Some(acquired) = leader.acquire(leaders, &request) else {
            was_overtaken = true;
            continue;
        };
        // Missing and aborted records were archived: the next ones may be there.
        was_overtaken |=
            acquired.is_empty() && matches!(leader.fetch_range(leaders, 1), Ok(Some((at, _))) if at != fetch_offset);
        let copies = copy_bytes > 0 && fetched.has_scattered_retries(&acquired);
        if copies || (expiry.is_enabled() && !acquired.is_empty()) {
            let inspection = Inspection {
                expiry,
                now_ms: time::wall_clock_ms(),
                // The copy is not compressed, and must not exceed the bytes that the member has allowed.
                max_copy_bytes: if copies { copy_bytes.min(fetched.slice.size_bytes() as usize) } else { 0 },
                max_decompressed_bytes: Inspection::decompression_limit(&leader.partition.log().config()),
            };
            *result = inspect(leaders, &leader, &fetch.key.1, inspection, fetched, acquired).await;
            if let Some(RecordSlice::Memory(copy)) = &result.slice {
                copy_bytes = copy_bytes.saturating_sub(copy.len());
            }
            was_overtaken |= result.acquired.is_empty();
        } else {
            result.slice = fetched.around(&acquired).map(|batches| fetched.part(batches));
            result.acquired = acquired;
        }
        left -= Acquired::count(&result.acquired);
    }
    was_overtaken
}

/// Inspects acquired records on the blocking pool, and returns those that have not expired.
async fn inspect(
    leaders: &Arc<ShareLeaders>,
    leader: &Arc<ShareLeader>,
    member: &str,
    inspection: Inspection,
    fetched: Fetched,
    acquired: Vec<Acquired>,
) -> SharedRecords {
    let run = move || (inspection.run(&fetched, &acquired), fetched, acquired);
    let dir = Arc::clone(leader.partition.log().dir());
    let (Ok(findings), fetched, mut acquired) = dir.reads.run("share inspection", run).await else {
        // The records are delivered again when their locks time out.
        return SharedRecords { error: ErrorCode::KafkaStorageError, ..SharedRecords::default() };
    };
    if let Some(offset) = findings.invalid_header {
        leader.warn_of_invalid_header(offset);
    }
    leader.expire(leaders, member, &Acquired::take_out(&mut acquired, findings.expired));
    let copy = findings.copy.map(|copy| RecordSlice::Memory(copy.into()));
    let slice = fetched.around(&acquired).map(|batches| copy.unwrap_or_else(|| fetched.part(batches)));
    SharedRecords { error: ErrorCode::None, slice, acquired }
}

fn request<'f>(
    fetch: &'f ShareFetch,
    limits: Limits,
    fetch_offset: i64,
    max_records: i64,
    batches: &'f [FetchedBatch],
) -> Acquire<'f> {
    Acquire {
        member: &fetch.key.1,
        max_records,
        is_exact: fetch.is_exact,
        batch_size: i64::from(fetch.batch_size),
        fetch_offset,
        batches,
        limits,
        now_ms: time::monotonic_ms(),
    }
}
