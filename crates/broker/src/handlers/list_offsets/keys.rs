//! Searches for keys, in a tagged field that Apache Kafka does not have ([`ottla_protocol::key_search`]).
//!
//! * The client asks for the latest offset (-1), and for keys below it. The response has the newest records of each
//!   key, or their offsets, up to [`RECORDS_BYTES`] in all. A client that gets none because of that limit asks again.
//! * Records that only remote storage has are left to a fetch: the response has their offsets.
//! * The records count into the quota for fetched bytes.
//! * Needs Read on the topic. Without it: TOPIC_AUTHORIZATION_FAILED.
//! * An invalid field: INVALID_REQUEST.
//! * No field in the response: the topic has no index by key (`ottla.key.index=never`).
//! * The same tag in a topic, without data, allows the broker to omit partitions that have none of the keys. The topic
//!   in the response then has the tag with its number of partitions (u32), so that clients notice new partitions.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_protocol::ErrorCode;
use ottla_protocol::key_search::{self, FoundKey, KeySearch, OFFSETS_MAX, Rest};
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_storage::{KeyOffsets, KeyQuestion, KeyRecords, Log, PickBuffers, ReadError};

use super::{LATEST, Searching};
use crate::context::BrokerRequest;
use crate::replica::partition_errors;
use crate::replica::read::Reader;
use crate::security::authorizer::{Operation, Resource};

/// Number of bytes in a response after which it gets no further records.
const RECORDS_BYTES: usize = 1 << 20;

/// The most keys that a network thread searches for itself.
const CACHED_KEYS_MAX: usize = 8;

/// Maximum number of index searches that a network thread runs for one request in order to omit partitions.
pub(super) const PROBES_MAX: usize = 4_096;

/// Removes the partitions that have none of their keys, if the client allows it. Returns the tagged field for the topic
/// in the response. `probes` is the number of index searches that the request has left.
pub(super) fn omit_misses(
    cx: &BrokerRequest,
    topic: &mut ListOffsetsTopic<'_>,
    reader: Reader,
    probes: &mut usize,
) -> Option<[u8; 4]> {
    topic.unknown_tagged_fields.get(key_search::TAG)?;
    let (name, replicas) = (topic.name, &cx.broker.replicas);
    if ![Operation::Describe, Operation::Read].into_iter().all(|operation| cx.permits(operation, Resource::Topic(name)))
    {
        return None;
    }
    // Usually all partitions have the same field.
    let (mut parsed, mut searches): (&[u8], _) = (&[], None);
    topic.partitions.retain(|asked| {
        let mut is_miss = || {
            let field = asked.unknown_tagged_fields.get(key_search::TAG).filter(|_| asked.timestamp == LATEST)?;
            if field != parsed {
                (parsed, searches) = (field, key_search::read_searches(field));
            }
            let searches = searches.as_ref()?;
            *probes = probes.checked_sub(searches.len())?;
            let partition = replicas.find(name, asked.partition_index).ok()?;
            let visible = partition.visible(reader, asked.current_leader_epoch).ok()?;
            let log = partition.log();
            let lacks = |search: &KeySearch<'_>| log.lacks_key(search.key, search.below.min(visible.end));
            Some(!visible.end_may_go_back && searches.iter().all(lacks))
        };
        is_miss() != Some(true)
    });
    Some(u32::try_from(replicas.partition_count(name)).unwrap_or(u32::MAX).to_be_bytes())
}

/// Bytes in a response.
#[derive(Debug, Default)]
pub(super) struct RecordBytes {
    records: AtomicUsize,
    /// All fields, with the offsets of records that are not in the response.
    fields: AtomicUsize,
}

impl RecordBytes {
    pub(super) fn get(&self) -> usize {
        self.records.load(Ordering::Relaxed)
    }
}

/// The searches of a partition, without the request that they came in.
struct Searches {
    /// The tagged field of the request.
    field: Vec<u8>,
    /// Searches end below this offset.
    end: i64,
    committed: bool,
    /// Bytes that the response has room for.
    room: usize,
}

/// Searches for the keys of a partition below the offset `end`. Returns the tagged field of the response, if any.
pub(super) async fn search(
    cx: &BrokerRequest,
    topic: &str,
    asked: &ListOffsetsPartition<'_>,
    (end, reader): (i64, Reader),
    searching: Searching<'_>,
) -> Result<Option<Vec<u8>>, ErrorCode> {
    let Some(field) = asked.unknown_tagged_fields.get(key_search::TAG) else { return Ok(None) };
    if !cx.authorized(Operation::Read, Resource::Topic(topic)) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    if asked.timestamp != LATEST || key_search::read_searches(field).is_none() {
        return Err(ErrorCode::InvalidRequest);
    }
    let partition = cx.broker.replicas.find(topic, asked.partition_index).map_err(partition_errors::missing)?;
    let _turn = searching.local.acquire().await;
    let room = RECORDS_BYTES.saturating_sub(searching.records.fields.load(Ordering::Relaxed));
    let searches = Searches { field: field.to_vec(), end, committed: matches!(reader, Reader::Committed), room };
    let log = partition.log();
    let found = match searches.run_cached(&log) {
        Ok(None) => Arc::clone(log.dir()).reads.run("key search", move || searches.run(&log)).await,
        found => found,
    };
    let Some((field, bytes)) = found.map_err(|cause| partition_errors::read(&cause))? else { return Ok(None) };
    searching.records.records.fetch_add(bytes, Ordering::Relaxed);
    searching.records.fields.fetch_add(field.len(), Ordering::Relaxed);
    cx.server.counters.bytes_out.add(bytes as u64);
    partition.traffic.bytes_out.add(bytes as u64);
    Ok(Some(field))
}

/// Searches for the records of a key.
type Search = fn(&Log, &KeyQuestion<'_>, &mut PickBuffers) -> Result<Option<KeyRecords>, ReadError>;

impl Searches {
    /// As [`Self::run`], for a few keys whose records are in memory. Another thread would cost more than their search.
    fn run_cached(&self, log: &Log) -> Result<Option<(Vec<u8>, usize)>, ReadError> {
        let searches = key_search::read_searches(&self.field).unwrap_or_default();
        let is_small = searches.len() <= CACHED_KEYS_MAX && searches.iter().all(|search| search.has_records);
        if is_small { self.run_by(log, Log::records_of_key_cached) } else { Ok(None) }
    }

    /// Returns the field of the response, and the bytes of its records. `None` without an index.
    fn run(&self, log: &Log) -> Result<Option<(Vec<u8>, usize)>, ReadError> {
        self.run_by(log, Log::records_of_key)
    }

    fn run_by(&self, log: &Log, search: Search) -> Result<Option<(Vec<u8>, usize)>, ReadError> {
        let searches = key_search::read_searches(&self.field).unwrap_or_default();
        let (mut field, mut bytes) = (key_search::begin_found(searches.len()), 0);
        let mut buffers = PickBuffers::default();
        for KeySearch { key, below, most, has_records } in searches {
            let below = below.min(self.end);
            if field.len() >= self.room {
                FoundKey { records: &[], offsets: Vec::new(), searched_from: below, rest: Rest::Below }
                    .write(&mut field);
                continue;
            }
            let most = most.clamp(1, OFFSETS_MAX) as usize;
            let question = KeyQuestion { key, below, most, committed: self.committed, room: self.room - field.len() };
            let found = if has_records { search(log, &question, &mut buffers)? } else { offsets(log, &question)? };
            let Some(found) = found else { return Ok(None) };
            bytes += found.records.len();
            let trouble = log.key_index_trouble();
            let (searched_from, rest) = match found.searched_from {
                from if found.is_full => (from, Rest::Below),
                from if from <= log.log_start_offset() => (0, Rest::Nothing),
                from if from <= log.local_log_start_offset() => (from, Rest::Unindexed("remote storage has no index")),
                from => (from, trouble.as_deref().map_or(Rest::Building, Rest::Unindexed)),
            };
            FoundKey { records: &found.records, offsets: found.offsets, searched_from, rest }.write(&mut field);
        }
        Ok(Some((field, bytes)))
    }
}

/// The offsets of a key's records, without the records.
fn offsets(log: &Log, question: &KeyQuestion<'_>) -> Result<Option<KeyRecords>, ReadError> {
    let found = log.offsets_of_key(question.key, question.below, question.most)?;
    Ok(found.map(|KeyOffsets { offsets, searched_from }| {
        let is_full = offsets.len() >= question.most;
        KeyRecords { offsets, searched_from, is_full, ..KeyRecords::default() }
    }))
}
