//! Fetch (1), versions 4-18.
//!
//! * The response leaves at once if there are enough bytes, an error, a diverging epoch, or no `max_wait_ms`. Otherwise
//!   the fetch waits in the purgatory (`delayed/fetch.rs`).
//! * The handler does not read record bytes: the response has holes that the connection fills from the log files.
//!   Records that this process neither wrote nor verified are verified first, on the blocking pool; damaged ones are
//!   CORRUPT_MESSAGE, unless another replica can take over.
//! * Sessions (KIP-227, from 7), topic ids instead of names (from 13), leader hints (KIP-951, from 16).
//! * Since version 11 a consumer may read from a follower, up to the high watermark that the follower knows. With
//!   `replica.selector.class`, the leader names a replica in the consumer's rack (KIP-392).
//! * Records that only remote storage has are read there for consumers, within `remote.fetch.max.wait.ms`. A follower
//!   gets OFFSET_MOVED_TO_TIERED_STORAGE with the log start offset.
//! * Only a registered broker in its current epoch may fetch as a follower (`fetch_isolation.rs`), because its fetch
//!   offset advances the high watermark.
//! * A broker that repairs a damaged segment sends a tagged field, and may read any replica (`fetch_for_repair.rs`).
//! * On a controller listener, Fetch reads the metadata log and is forwarded to the controller. It needs ClusterAction
//!   on the cluster, else CLUSTER_AUTHORIZATION_FAILED.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_env::time;
use ottla_protocol::message::Records;
use ottla_protocol::messages::fetch_request::FetchRequest;
use ottla_protocol::messages::fetch_response::{
    AbortedTransaction, EpochEndOffset, FetchResponse, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint,
    PartitionData,
};
use ottla_protocol::{ErrorCode, tagged_fields};
use ottla_storage::{EpochEnd, LogReadResult};

use super::{fetch_for_repair, fetch_isolation, node_endpoints};
use crate::context::{BrokerRequest, CloseReason, FromContext, HandlerResult, RecordSlice, RequestContext, hole_for};
use crate::delayed::fetch::{self as delayed, DelayedFetch, FetchParams, FetchPartitionData, FetchResult, idle};
use crate::fetch_session::{FetchPartition, FetchPlan, SentOffsets, SessionRequest};
use crate::metrics::lag;
use crate::replica::read::Reader;
use crate::replica::{partition_errors, reports};
use crate::security::authorizer::{Operation, Resource};
use crate::topic_clients::{Identity, Role, Use};

pub(crate) fn handle(cx: RequestContext) -> Result<HandlerResult, CloseReason> {
    if cx.connection.listener.is_controller {
        if !cx.authorized(Operation::ClusterAction, Resource::Cluster) {
            return refuse(&cx, &cx.decode()?, ErrorCode::ClusterAuthorizationFailed);
        }
        return Ok(HandlerResult::Later(Box::pin(async move {
            cx.forward_to_controller().await.map(HandlerResult::exempt)
        })));
    }
    fetch(BrokerRequest::from_context(cx)?)
}

fn fetch(cx: BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: FetchRequest<'_> = cx.decode()?;
    let reader = match reader(&cx, &request) {
        Ok(Reader::Debugger) if request.unknown_tagged_fields.get(tagged_fields::REPAIR).is_some() => {
            return match fetch_for_repair::Wanted::of(&cx, &request) {
                Ok(wanted) => Ok(HandlerResult::Later(Box::pin(fetch_for_repair::answer(cx, wanted)))),
                Err(code) => refuse(&cx, &request, code),
            };
        }
        Ok(reader) => reader,
        Err(code) => return refuse(&cx, &request, code),
    };
    let is_consumer = matches!(reader, Reader::Uncommitted | Reader::Committed);
    let has_rack = cx.version >= 11 && is_consumer;
    let burst = if is_consumer { cx.fetch_burst() } else { i32::MAX };
    let max_bytes = request.max_bytes.clamp(0, cx.broker.config.fetch_max_bytes).min(burst);
    let params = FetchParams {
        reader,
        rack: has_rack.then(|| Arc::from(request.rack_id)),
        max_bytes,
        min_bytes: request.min_bytes.min(max_bytes),
        max_wait_ms: request.max_wait_ms,
        measures_lag: request.unknown_tagged_fields.get(tagged_fields::LAG_FETCH).is_some(),
    };
    let session = session_request(&cx, &request, reader);
    let view = if session.epoch > 0 { idle::view(&cx, reader, params.rack.clone()) } else { None };
    let plan = match cx.broker.fetch_sessions.plan_active(session, view, time::monotonic_ms()) {
        Ok(plan) => plan,
        Err(code) => return refuse(&cx, &request, code),
    };
    if ottla_env::is_simulated() {
        idle::verify(&cx, &plan, &params);
    }
    if let Reader::Follower { id, .. } = reader {
        if !request.unknown_tagged_fields.is_empty() {
            record_reports(&cx, id, &request);
        }
        delayed::record_fetch(&cx, &plan, reader);
    }
    let result = delayed::read_cached(&cx, &plan.partitions, &params).filter(|result| result.is_enough(&plan, &params));
    match result {
        Some(result) if result.is_complete() => answer(&cx, &plan, result, &params),
        result => Ok(later(DelayedFetch { cx: Arc::new(cx), plan: Arc::new(plan), params }, result)),
    }
}

/// Tells the partitions what a follower reports about its disk space and its logs.
#[cold]
fn record_reports(cx: &BrokerRequest, follower: i32, request: &FetchRequest<'_>) {
    let (replicas, until_ms) = (&cx.broker.replicas, time::monotonic_ms() + reports::lifetime_ms(&cx.broker.config));
    let entries = |tag| {
        reports::decode(request.unknown_tagged_fields.get(tag).unwrap_or_default()).filter_map(|(id, index, report)| {
            Some((replicas.with_topic_name(id, |topic| replicas.find(topic, index))?.ok()?, report))
        })
    };
    entries(tagged_fields::FOLLOWER_DISK_SPACE)
        .for_each(|(partition, report)| partition.record_disk_space(follower, report, until_ms));
    entries(tagged_fields::FOLLOWER_LOG_HEALTH)
        .for_each(|(partition, report)| partition.record_report(follower, report, until_ms));
}

/// Completes a fetch that needs the disk, unverified or remote records (`result`), or more records.
fn later(mut fetch: DelayedFetch, result: Option<FetchResult>) -> HandlerResult {
    HandlerResult::Later(Box::pin(async move {
        let result = match result {
            Some(result) => result,
            None => delayed::wait(&mut fetch).await,
        };
        // The box keeps the future of the usual case small.
        let result = if result.is_complete() { result } else { Box::pin(result.completed(&fetch.cx)).await };
        answer(&fetch.cx, &fetch.plan, result, &fetch.params)
    }))
}

fn reader(cx: &BrokerRequest, request: &FetchRequest<'_>) -> Result<Reader, ErrorCode> {
    let (id, epoch) = if cx.version >= 15 {
        (request.replica_state.replica_id, request.replica_state.replica_epoch)
    } else {
        (request.replica_id, -1)
    };
    fetch_isolation::reader(cx, id, Some(epoch), request.isolation_level)
}

fn session_request(cx: &BrokerRequest, request: &FetchRequest<'_>, reader: Reader) -> SessionRequest {
    let by_id = cx.version >= 13;
    // A session clones the name for each partition of each fetch, so it gets a copy that other threads do not use.
    let copy = |topic: &str| Arc::<str>::from(topic);
    let name = |topic: &str, id| if by_id { cx.broker.replicas.with_topic_name(id, copy) } else { Some(copy(topic)) };
    let mut partitions = Vec::new();
    for topic in &request.topics {
        let named = name(topic.topic, topic.topic_id);
        partitions.extend(topic.partitions.iter().map(|p| FetchPartition {
            topic: named.clone(),
            topic_id: topic.topic_id,
            index: p.partition,
            fetch_offset: p.fetch_offset,
            log_start_offset: p.log_start_offset,
            max_bytes: p.partition_max_bytes,
            current_leader_epoch: p.current_leader_epoch,
            last_fetched_epoch: p.last_fetched_epoch,
        }));
    }
    let mut forgotten = Vec::new();
    for topic in &request.forgotten_topics_data {
        let named = name(topic.topic, topic.topic_id);
        forgotten.extend(topic.partitions.iter().map(|p| (named.clone(), topic.topic_id, *p)));
    }
    // Sessions exist since version 7.
    let (id, epoch) = if cx.version >= 7 { (request.session_id, request.session_epoch) } else { (0, -1) };
    let is_follower = matches!(reader, Reader::Follower { .. });
    SessionRequest { id, epoch, by_id, is_follower, partitions, forgotten }
}

/// Responds with an error for the whole request: at the top level since version 7, for each partition before.
fn refuse(cx: &RequestContext, request: &FetchRequest<'_>, code: ErrorCode) -> Result<HandlerResult, CloseReason> {
    cx.count_error(code);
    cx.server.counters.failed_fetch_requests.add(1);
    let mut response = FetchResponse { error_code: code.code(), ..FetchResponse::default() };
    if cx.version < 7 {
        response.responses = request
            .topics
            .iter()
            .map(|t| FetchableTopicResponse {
                topic: t.topic,
                partitions: t.partitions.iter().map(|p| failed(p.partition, code)).collect(),
                ..FetchableTopicResponse::default()
            })
            .collect();
    }
    cx.answer(&response)
}

fn failed<'a>(index: i32, code: ErrorCode) -> PartitionData<'a> {
    PartitionData {
        partition_index: index,
        error_code: code.code(),
        high_watermark: -1,
        records: Records::Bytes(&[]),
        ..PartitionData::default()
    }
}

fn answer(
    cx: &BrokerRequest,
    plan: &FetchPlan,
    result: FetchResult,
    params: &FetchParams,
) -> Result<HandlerResult, CloseReason> {
    let reader = params.reader;
    let image = LazyCell::new(|| cx.broker.image());
    let is_follower = matches!(reader, Reader::Follower { .. });
    if is_follower {
        delayed::record_throttled(cx, &plan.partitions, &result);
        cx.broker.failover.lease.responded(cx.connection.peer, time::monotonic_ms());
    } else {
        let throttle_ms = cx.throttle_fetch(result.bytes);
        if throttle_ms > 0 {
            return throttled(cx, plan, throttle_ms);
        }
        count_consumer(cx, plan, &result, params);
    }
    let summaries: Vec<_> = result.partitions.iter().map(FetchPartitionData::summary).collect();
    let listed = plan.listed(&summaries);
    idle::update(cx, plan, params, &result, &listed);
    let skips = is_follower.then(|| damage_to_skip(cx, plan, &result));
    let (mut slices, mut leaders) = (Vec::new(), BTreeSet::new());
    let mut responses: Vec<FetchableTopicResponse<'_>> = Vec::with_capacity(1);
    for (index, ((partition, data), listed)) in plan.partitions.iter().zip(&result.partitions).zip(listed).enumerate() {
        if !listed {
            continue;
        }
        let topic = partition.topic.as_deref().unwrap_or_default();
        let mut response = partition_response(partition, data, reader, &mut slices);
        let at = result.tombstone_fields.binary_search_by_key(&index, |(index, _)| *index);
        if let Some((_, field)) = at.ok().and_then(|at| result.tombstone_fields.get(at)) {
            // The only unknown field cannot be out of order.
            let _ = response.unknown_tagged_fields.push(tagged_fields::COMPACTED_OFFSETS, field.as_flattened());
        }
        let replica = || cx.broker.replicas.find(topic, partition.index);
        if let (FetchPartitionData::Diverging { end_offset, .. }, true) = (data, is_follower)
            && let Some(reason) = replica().ok().and_then(|r| r.reason_field(partition.fetch_offset, *end_offset))
        {
            let _ = response.unknown_tagged_fields.push(tagged_fields::TRUNCATION_REASON, reason);
        }
        if is_follower && let bytes @ 1.. = fetched_bytes(data) {
            cx.server.counters.replication_bytes_out.add(bytes);
        }
        if let Some(code) = data.error() {
            let code = replica().map_or(code, |replica| {
                // Errors that are part of normal operation, such as a new leader, are not failures.
                if code == ErrorCode::CorruptMessage {
                    cx.server.counters.failed_fetch_requests.add(1);
                    replica.accesses.failed_reads.add(1);
                }
                // A successor may have the offset, and the consumer would reset its position. A waived lease does not
                // suffice: it is waived at about the time at which a successor is elected.
                let is_ahead = code == ErrorCode::OffsetOutOfRange
                    && matches!(reader, Reader::Uncommitted | Reader::Committed)
                    && partition.fetch_offset >= replica.log().log_start_offset();
                if is_ahead && !cx.broker.failover.lease.covers(&replica) {
                    return ErrorCode::NotLeaderOrFollower;
                }
                partition_errors::of_replica(&replica, code)
            });
            response.error_code = code.code();
            cx.count_error(code);
            // Other followers ignore a diverging epoch beside an error.
            let skip = skips.as_ref().and_then(|skips| skips.get(&index));
            if let Some((end, transactions)) = skip.filter(|_| code == ErrorCode::CorruptMessage) {
                let _ = response.unknown_tagged_fields.push(tagged_fields::UNCOMMITTED_TRANSACTIONS, transactions);
                (response.diverging_epoch.epoch, response.diverging_epoch.end_offset) = (end.epoch, end.end_offset);
            }
            if let Some((id, epoch)) = node_endpoints::current_leader(&image, topic, partition.index, code)
                && cx.version >= 12
            {
                let hint = LeaderIdAndEpoch { leader_id: id, leader_epoch: epoch, ..response.current_leader };
                response.current_leader = hint;
                leaders.insert(id);
            }
        }
        match responses.last_mut() {
            Some(last) if last.topic_id == partition.topic_id && last.topic == topic => last.partitions.push(response),
            _ => responses.push(FetchableTopicResponse {
                topic,
                topic_id: partition.topic_id,
                partitions: vec![response],
                ..FetchableTopicResponse::default()
            }),
        }
    }
    let addresses = if cx.version >= 16 && !leaders.is_empty() {
        node_endpoints::addresses(cx, &image, &leaders)
    } else {
        Vec::new()
    };
    let node_endpoints = addresses
        .into_iter()
        .map(|a| NodeEndpoint { node_id: a.id, host: a.host, port: a.port, rack: a.rack, ..NodeEndpoint::default() })
        .collect();
    let response =
        FetchResponse { session_id: plan.session_id(), responses, node_endpoints, ..FetchResponse::default() };
    let response = cx.answer_with_slices(&response, slices)?;
    // Throttling a follower would delay every produce request with acks=all.
    if is_follower {
        cx.connection.meter.of_follower();
    }
    Ok(if is_follower { response.exempt() } else { response })
}

/// Responds to a throttled consumer: without partitions, and without a new session, so that the client sends the same
/// fetch again.
fn throttled(cx: &BrokerRequest, plan: &FetchPlan, throttle_ms: i32) -> Result<HandlerResult, CloseReason> {
    let session_id = cx.broker.fetch_sessions.session_of_throttled(plan);
    let response = cx.answer(&FetchResponse { session_id, ..FetchResponse::default() })?;
    Ok(response.throttled(throttle_ms))
}

fn fetched_bytes(data: &FetchPartitionData) -> u64 {
    match data {
        FetchPartitionData::Records(LogReadResult { slice: Some(slice), .. }) => u64::from(slice.len),
        FetchPartitionData::RemoteRecords { records, .. } => records.len() as u64,
        _ => 0,
    }
}

/// Counts the bytes of a consumer, and lists it as a reader of the topics, also of those without new records.
fn count_consumer(cx: &BrokerRequest, plan: &FetchPlan, result: &FetchResult, params: &FetchParams) {
    // Measuring the lag of groups must not look like traffic of consumers.
    if cx.client_id() == Some(lag::CLIENT_ID)
        && cx.connection.listener.name == cx.broker.config.inter_broker_listener_name
    {
        return;
    }
    let mut listed_topic = None;
    for (partition, data) in plan.partitions.iter().zip(&result.partitions) {
        let (topic, bytes) = (partition.topic.as_deref(), fetched_bytes(data));
        if data.error().is_some() || bytes == 0 && topic == listed_topic {
            continue;
        }
        cx.server.counters.bytes_out.add(bytes);
        let Ok(replica) = cx.broker.replicas.find(topic.unwrap_or_default(), partition.index) else { continue };
        replica.traffic.bytes_out.add(bytes);
        listed_topic = topic;
        if !params.measures_lag {
            let used = Use { topic: replica.topic_id, role: Role::Reader, records: 0, bytes };
            cx.broker.topic_clients.count(Identity::of(cx), used, time::monotonic_ms());
        }
    }
}

fn partition_response<'a>(
    partition: &FetchPartition,
    data: &'a FetchPartitionData,
    reader: Reader,
    slices: &mut Vec<RecordSlice>,
) -> PartitionData<'a> {
    let (slice, aborted_transactions, offsets) = match data {
        FetchPartitionData::Failed(code) => return failed(partition.index, *code),
        FetchPartitionData::Diverging { epoch, end_offset } => {
            let diverging_epoch =
                EpochEndOffset { epoch: *epoch, end_offset: *end_offset, ..EpochEndOffset::default() };
            return PartitionData { diverging_epoch, ..failed(partition.index, ErrorCode::None) };
        }
        FetchPartitionData::Preferred { replica, offsets } => {
            let preferred = with_offsets(failed(partition.index, ErrorCode::None), *offsets);
            return PartitionData { preferred_read_replica: *replica, ..preferred };
        }
        // The follower needs the log start offset.
        FetchPartitionData::MovedToTieredStorage(offsets) => {
            return with_offsets(failed(partition.index, ErrorCode::OffsetMovedToTieredStorage), *offsets);
        }
        FetchPartitionData::Remote(_, offsets) => (None, &[][..], *offsets),
        FetchPartitionData::RemoteRecords { records, aborted_transactions, offsets } => {
            let slice = (!records.is_empty()).then(|| RecordSlice::Memory(records.clone()));
            (slice, &aborted_transactions[..], *offsets)
        }
        FetchPartitionData::Records(info) => {
            let offsets = delayed::offsets_of(info);
            (info.slice.clone().map(RecordSlice::File), &info.aborted_transactions[..], offsets)
        }
    };
    let aborted = |t: &ottla_storage::AbortedTransaction| AbortedTransaction {
        producer_id: t.producer_id,
        first_offset: t.first_offset,
        ..AbortedTransaction::default()
    };
    let data = PartitionData {
        partition_index: partition.index,
        aborted_transactions: (reader == Reader::Committed).then(|| aborted_transactions.iter().map(aborted).collect()),
        records: hole_for(slice, slices),
        ..PartitionData::default()
    };
    with_offsets(data, offsets)
}

fn with_offsets(data: PartitionData<'_>, offsets: SentOffsets) -> PartitionData<'_> {
    let SentOffsets { high_watermark, last_stable_offset, log_start_offset } = offsets;
    PartitionData { high_watermark, last_stable_offset, log_start_offset, ..data }
}

/// Where a follower may continue in each partition whose next records no replica can supply, by index in the plan.
fn damage_to_skip(cx: &BrokerRequest, plan: &FetchPlan, result: &FetchResult) -> BTreeMap<usize, (EpochEnd, Vec<u8>)> {
    let mut skips = BTreeMap::new();
    for (index, (partition, data)) in plan.partitions.iter().zip(&result.partitions).enumerate() {
        if data.error() == Some(ErrorCode::CorruptMessage)
            && let Ok(replica) =
                cx.broker.replicas.find(partition.topic.as_deref().unwrap_or_default(), partition.index)
        {
            skips.extend(replica.end_of_damage(partition.fetch_offset).map(|skip| (index, skip)));
        }
    }
    skips
}
