//! Produce (0), versions 3-13 (0-2 are advertised for old librdkafka, KAFKA-18659, and cannot be decoded).
//!
//! A request has two phases. *Append*: the handler validates the batch of each partition, assigns its offsets within
//! the frame and writes it to the log. Then the connection handles its next request. *Acknowledge*: the response waits,
//! at most the timeout of the request, for the high watermark of each partition (acks=all), or for the flush that
//! `flush.messages` requires (acks=1).
//!
//! * acks other than -1, 0 and 1: INVALID_REQUIRED_ACKS.
//! * acks=0 has no response. After an error the connection closes, so that the client refreshes its metadata.
//! * Only the client id `__admin_client` may write to internal topics: else INVALID_TOPIC_EXCEPTION.
//! * Transactional batches need Write on the transactional id, and a partition that is part of the transaction: see
//!   `transaction`.
//! * A mirror topic: POLICY_VIOLATION.
//! * Some topics take only records with registered schemas: see `schemas`.
//! * A new leader whose metadata is behind waits for it. With acks=1, so does a leader that may have been replaced: see
//!   [`crate::failover`].
//! * No batch of an idempotent producer overtakes one that was refused: see `order`.
//! * A broker in controlled shutdown forwards requests to the next leaders: see `next_leader`.
//! * Since version 10 NOT_LEADER_OR_FOLLOWER includes the current leader (KIP-951). Since version 13 topics have only
//!   ids.

mod next_leader;
mod order;
mod schemas;
mod transaction;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use ottla_env::log_limit::LogLimit;
use ottla_env::time;
use ottla_protocol::compression::Compression;
use ottla_protocol::frame;
use ottla_protocol::messages::produce_request::ProduceRequest;
use ottla_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse, ProduceResponse,
    TopicProduceResponse,
};
use ottla_protocol::record_batch::BatchHeader;
use ottla_protocol::{ErrorCode, Uuid};
use ottla_storage::{AppendError, AppendOrigin, Verification};

use super::node_endpoints;
use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::delayed::produce::{self as delayed, Until, Wait};
use crate::internal_topics::{LINK_TOPIC, is_internal};
use crate::quota::QuotaKind;
use crate::replica::partition::{AppendRefused, Partition};
use crate::replica::partition_errors;
use crate::schema_checks::Question;
use crate::security::authorizer::{Operation, Resource};
use crate::topic_clients::{Identity, Role, Use};
use transaction::{Joining, Verdicts};

/// First version that supports zstd (KIP-110).
const ZSTD_SINCE: i16 = 7;

/// The request with its record sets as ranges of the frame. The decoded request borrows the frame, which the append
/// modifies.
struct Plan {
    transactional_id: Option<String>,
    acks: i16,
    timeout_ms: i32,
    topics: Vec<TopicPlan>,
    partitions: Vec<PartitionPlan>,
    record_bytes: usize,
    /// Size of the request, which counts into the client's quota.
    request_bytes: usize,
}

struct TopicPlan {
    name: Arc<str>,
    id: Uuid,
    known: bool,
}

struct PartitionPlan {
    topic: usize,
    index: i32,
    records: Option<Range<usize>>,
    /// Whether the schema registry has the schemas of the records.
    has_checked_schemas: bool,
}

/// Result of one partition.
struct Outcome {
    code: ErrorCode,
    message: Option<String>,
    record_errors: Vec<(i32, String)>,
    base_offset: i64,
    log_append_time_ms: i64,
    log_start_offset: i64,
    names_leader: NamesLeader,
}

/// Whether the response names the leader to which the client should send later records, although these were written:
/// this broker has passed them on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum NamesLeader {
    Never,
    /// If the client has sent no later request on the connection.
    WithoutLaterRequest,
    Always,
}

/// Why the records of a partition were not written.
enum Unwritten {
    /// They are refused.
    Refused(Outcome),
    /// The schema registry has to answer these questions first.
    Unchecked(Vec<Question>),
}

impl From<Outcome> for Unwritten {
    fn from(outcome: Outcome) -> Self {
        Self::Refused(outcome)
    }
}

/// What a request must wait for before its remaining partitions can be appended.
enum Obstacle {
    /// A follower must confirm that this broker still leads.
    Lease,
    /// The transaction coordinator must confirm the partitions.
    Transaction(Joining),
    /// The schema registry must answer these questions, by the partition's position in the request.
    Schemas(BTreeMap<usize, Vec<Question>>),
    /// This broker does not lead these partitions, or hands them over.
    Election(Vec<usize>),
}

/// A produce request until each partition has a result.
struct Progress {
    cx: BrokerRequest,
    plan: Plan,
    /// Results in the order of the request.
    outcomes: Vec<Option<Outcome>>,
    /// Partitions whose records were appended, and are not acknowledged yet.
    waits: Vec<(usize, Wait)>,
    /// The answer of the transaction coordinator. It is valid for one attempt.
    verdicts: Option<(Verdicts, Vec<Verification>)>,
    /// A request waits for at most one election.
    may_await_election: bool,
}

pub(crate) fn handle(cx: BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let plan = Plan::read(&cx)?;
    let outcomes = plan.partitions.iter().map(|_| None).collect();
    let mut request = Progress { cx, plan, outcomes, waits: Vec::new(), verdicts: None, may_await_election: true };
    let mut attempt = request.try_append();
    if attempt.is_ok() {
        return request.acknowledge();
    }
    Ok(HandlerResult::Exclusive(Box::pin(async move {
        while let Err(obstacle) = attempt {
            request.wait_for(obstacle).await;
            attempt = request.try_append();
        }
        request.acknowledge()
    })))
}

impl Progress {
    /// Positions of the partitions without a result.
    fn remaining(&self) -> impl Iterator<Item = usize> {
        self.outcomes.iter().enumerate().filter(|(_, outcome)| outcome.is_none()).map(|(i, _)| i)
    }

    /// This broker's replicas of the remaining partitions.
    fn replicas(&self) -> impl Iterator<Item = Arc<Partition>> {
        self.remaining().filter_map(|i| self.plan.replica(&self.cx, i))
    }

    /// Appends the remaining partitions, as far as that needs no wait.
    fn try_append(&mut self) -> Result<(), Obstacle> {
        let verdicts = self.verdicts.take();
        if self.plan.acks == 1 && self.cx.broker.failover.lease.is_missing_for(self.replicas()) {
            return Err(Obstacle::Lease);
        }
        if verdicts.is_none()
            && let Some(joining) = Joining::of(&self.cx, &self.plan, self.remaining())
        {
            return Err(Obstacle::Transaction(joining));
        }
        let (verdicts, _verifications) = verdicts.unwrap_or_default();
        let (now_ms, mut unchecked, mut not_led) = (time::wall_clock_ms(), BTreeMap::new(), Vec::new());
        let partitions = self.plan.partitions.iter().zip(&mut self.outcomes).enumerate();
        for (i, (partition, result)) in partitions.filter(|(_, (_, result))| result.is_none()) {
            match append(&mut self.cx, &self.plan, &verdicts, partition, now_ms) {
                Ok((outcome, wait)) => {
                    self.waits.extend(wait.map(|wait| (i, wait)));
                    *result = Some(outcome);
                }
                Err(Unwritten::Refused(outcome)) if outcome.is_not_leader() && self.may_await_election => {
                    not_led.push(i)
                }
                Err(Unwritten::Refused(outcome)) => *result = Some(outcome),
                Err(Unwritten::Unchecked(questions)) => drop(unchecked.insert(i, questions)),
            }
        }
        if !unchecked.is_empty() {
            return Err(Obstacle::Schemas(unchecked));
        }
        if not_led.is_empty() { Ok(()) } else { Err(Obstacle::Election(not_led)) }
    }

    /// Waits until an obstacle is gone, or until the partitions that it concerns have a result.
    async fn wait_for(&mut self, obstacle: Obstacle) {
        let (cx, failover) = (&self.cx, &self.cx.broker.failover);
        let mut results = Vec::new();
        match obstacle {
            Obstacle::Lease => {
                // Some clients send no timeout with acks=1, for which Apache Kafka never waits.
                let timeout = self.plan.timeout().max(failover.timing.election_wait());
                if time::timeout(timeout, failover.confirm_leadership(|| self.replicas())).await.is_err() {
                    results.extend(self.remaining().map(|i| (i, Outcome::error(ErrorCode::RequestTimedOut))));
                }
            }
            Obstacle::Transaction(joining) => self.verdicts = Some(joining.ask(&cx.broker, cx.version).await),
            Obstacle::Schemas(unchecked) => results = schemas::ask_registry(cx, &mut self.plan, unchecked).await,
            Obstacle::Election(partitions) => {
                self.may_await_election = false;
                if failover.hand_over.is_under_way() {
                    results = next_leader::pass_on(cx, &self.plan, partitions).await;
                } else {
                    failover.await_own_election(&self.replicas().collect::<Vec<_>>()).await;
                }
            }
        }
        for (i, outcome) in results {
            self.outcomes[i] = Some(outcome);
        }
    }

    /// Responds once the appended records are as durable as `acks` requires.
    fn acknowledge(self) -> Result<HandlerResult, CloseReason> {
        let Self { mut cx, plan, outcomes, waits, .. } = self;
        let mut outcomes: Vec<_> = outcomes.into_iter().map(|o| o.expect("each partition has a result")).collect();
        for (i, (outcome, partition)) in outcomes.iter().zip(&plan.partitions).enumerate() {
            cx.count_error(outcome.code);
            if outcome.code.is_retriable() {
                order::note_refusal(&cx, &plan, partition, time::wall_clock_ms());
                plan.replica(&cx, i).inspect(|replica| replica.end_forwarding());
            }
        }
        let failed = outcomes.iter().find(|o| !o.code.is_none()).map(|o| o.code);
        if failed.is_some() {
            cx.server.counters.failed_produce_requests.add(1);
        }
        let throttle_ms = cx.pause_ms(QuotaKind::Produce, plan.request_bytes);
        match (plan.acks, failed) {
            (0, Some(code)) => Err(CloseReason::UnacknowledgedProduceFailed(code)),
            (0, None) => Ok(HandlerResult::Nothing { mute_ms: throttle_ms }),
            _ if waits.is_empty() => answer(&cx, &plan, &outcomes, throttle_ms),
            _ => {
                let later = Box::pin(async move {
                    free_frame(&mut cx);
                    delayed::wait(&waits, plan.timeout_ms, |i, code| outcomes[i] = Outcome::error(code)).await;
                    answer(&cx, &plan, &outcomes, throttle_ms)
                });
                // The connection is muted only after the response. Pipelined requests must wait until then.
                Ok(if throttle_ms > 0 { HandlerResult::Exclusive(later) } else { HandlerResult::Later(later) })
            }
        }
    }
}

/// Frees the records of a request once they are in the log: the response may wait long for the followers.
pub(super) fn free_frame(cx: &mut BrokerRequest) {
    let client_id = BytesMut::from(cx.client_id().unwrap_or_default());
    cx.client_id = cx.client_id.as_ref().map(|_| 0..client_id.len());
    cx.permit.shrink_to(client_id.len());
    (cx.frame, cx.body_at) = (client_id, 0);
}

impl Plan {
    /// The replica of a partition of the request, if this broker has one.
    fn replica(&self, cx: &BrokerRequest, i: usize) -> Option<Arc<Partition>> {
        let partition = self.partitions.get(i)?;
        cx.broker.replicas.find(&self.topics.get(partition.topic)?.name, partition.index).ok()
    }

    fn timeout(&self) -> Duration {
        Duration::from_millis(u64::try_from(self.timeout_ms).unwrap_or(0))
    }

    fn read(cx: &BrokerRequest) -> Result<Self, CloseReason> {
        let request: ProduceRequest<'_> = cx.decode()?;
        let mut plan = Self {
            transactional_id: request.transactional_id.map(str::to_owned),
            acks: request.acks,
            timeout_ms: request.timeout_ms,
            topics: Vec::with_capacity(request.topic_data.len()),
            partitions: Vec::with_capacity(request.topic_data.len()),
            record_bytes: 0,
            request_bytes: cx.frame.len() - frame::LENGTH_BYTES,
        };
        let frame_start = cx.frame.as_ptr() as usize;
        for topic in &request.topic_data {
            let named = if cx.version >= order::TOPIC_IDS_SINCE {
                cx.broker.replicas.topic_name(topic.topic_id)
            } else {
                Some(topic.name.into())
            };
            for partition in &topic.partition_data {
                let bytes = partition.records.bytes();
                let place = || {
                    let start = bytes.as_ptr() as usize - frame_start;
                    start..start + bytes.len()
                };
                let records = (!bytes.is_empty()).then(place);
                plan.record_bytes += bytes.len();
                plan.partitions.push(PartitionPlan {
                    topic: plan.topics.len(),
                    index: partition.index,
                    records,
                    has_checked_schemas: false,
                });
            }
            let known = named.is_some();
            plan.topics.push(TopicPlan { name: named.unwrap_or_default(), id: topic.topic_id, known });
        }
        Ok(plan)
    }
}

fn append(
    cx: &mut BrokerRequest,
    plan: &Plan,
    verdicts: &Verdicts,
    partition: &PartitionPlan,
    now_ms: i64,
) -> Result<(Outcome, Option<Wait>), Unwritten> {
    let Some(topic) = plan.topics.get(partition.topic) else {
        return Err(Outcome::error(ErrorCode::UnknownServerError).into());
    };
    check(cx, plan, topic)?;
    let replica = cx
        .broker
        .replicas
        .find(&topic.name, partition.index)
        .map_err(|missing| Outcome::error(partition_errors::missing(missing)))?;
    if let Some(Ok(header)) = partition.records.clone().and_then(|range| cx.frame.get(range)).map(BatchHeader::read) {
        check_compression(cx.version, &header)?;
        if header.is_transactional() {
            transaction::check(cx, plan, verdicts, &replica, &header)?;
        }
    }
    if let Some(validation) = replica.schemas.get().filter(|_| !partition.has_checked_schemas) {
        schemas::check(cx, partition, &replica, validation)?;
    }
    let earlier = order::await_earlier(cx, plan, partition, &replica, now_ms);
    let Some(batches) = partition.records.clone().and_then(|range| cx.frame.get_mut(range)) else {
        return Err(Outcome::explained(ErrorCode::InvalidRecord, "the partition's records are null or empty").into());
    };
    let acks_all = plan.acks == -1;
    let bytes = batches.len() as u64;
    let appended = replica.append(batches, acks_all, AppendOrigin::Client, now_ms).map_err(|refused| {
        replica.traffic.failed_produce_requests.add(1);
        let outcome = Outcome::refused(&replica, &refused);
        match outcome.code {
            ErrorCode::OutOfOrderSequenceNumber => {
                order::excuse_gap(cx, plan, partition, &replica, earlier, now_ms).unwrap_or(outcome)
            }
            _ => outcome,
        }
    })?;
    let info = appended.info;
    let records = info.offset_count();
    for (counter, of_topic, n) in [
        (&cx.server.counters.messages_in, &replica.traffic.messages_in, records),
        (&cx.server.counters.bytes_in, &replica.traffic.bytes_in, bytes),
    ] {
        counter.add(n);
        of_topic.add(n);
    }
    let used = Use { topic: replica.topic_id, role: Role::Writer, records, bytes };
    cx.broker.topic_clients.count(Identity::of(cx), used, time::monotonic_ms());
    let until = match plan.acks {
        -1 if !appended.committed => Some(Until::Committed),
        1 if !appended.synced => Some(Until::Synced),
        _ => None,
    };
    let wait = until.map(|until| Wait::new(replica, &appended, until));
    let outcome = Outcome {
        // A producer takes it for success, and does not ask for the offset.
        code: if info.is_old_duplicate() { ErrorCode::DuplicateSequenceNumber } else { ErrorCode::None },
        message: None,
        record_errors: Vec::new(),
        base_offset: info.first_offset,
        log_append_time_ms: info.log_append_time_ms,
        log_start_offset: info.log_start_offset,
        names_leader: NamesLeader::Never,
    };
    Ok((outcome, wait))
}

/// Checks that precede the lookup of the partition.
fn check(cx: &BrokerRequest, plan: &Plan, topic: &TopicPlan) -> Result<(), Outcome> {
    if !(-1..=1).contains(&plan.acks) {
        return Err(Outcome::error(ErrorCode::InvalidRequiredAcks));
    }
    if !topic.known {
        return Err(Outcome::error(ErrorCode::UnknownTopicId));
    }
    if !cx.authorized(Operation::Write, Resource::Topic(&topic.name)) {
        return Err(Outcome::error(ErrorCode::TopicAuthorizationFailed));
    }
    if is_internal(&topic.name) && !may_write_internal(cx, &topic.name) {
        return Err(Outcome::explained(
            ErrorCode::InvalidTopicException,
            "only the broker can write to internal topics",
        ));
    }
    Ok(())
}

/// Kafka exempts one client ID. That is not enough for the state of links, on which brokers act with their own
/// permissions.
fn may_write_internal(cx: &BrokerRequest, topic: &str) -> bool {
    cx.client_id() == Some("__admin_client")
        && (topic != LINK_TOPIC || cx.authorized(Operation::ClusterAction, Resource::Cluster))
}

/// Checks that the API version has the compression type. The log validates the rest.
fn check_compression(version: i16, header: &BatchHeader) -> Result<(), Outcome> {
    if version < ZSTD_SINCE && matches!(header.compression(), Ok(Compression::Zstd)) {
        return Err(Outcome::explained(ErrorCode::UnsupportedCompressionType, "zstd requires Produce version 7"));
    }
    Ok(())
}

static APPENDS_FAILED: LogLimit = LogLimit::new();

impl Outcome {
    fn is_not_leader(&self) -> bool {
        self.code == ErrorCode::NotLeaderOrFollower
    }

    fn error(code: ErrorCode) -> Self {
        Self {
            code,
            message: None,
            record_errors: Vec::new(),
            base_offset: -1,
            log_append_time_ms: -1,
            log_start_offset: -1,
            names_leader: NamesLeader::Never,
        }
    }

    fn explained(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { message: Some(message.into()), ..Self::error(code) }
    }

    fn refused(partition: &Partition, refused: &AppendRefused) -> Self {
        let code = partition_errors::append_refused_by(partition, refused);
        if code == ErrorCode::KafkaStorageError {
            // On a full disk every retry of every producer fails.
            if let Some(suppressed) = APPENDS_FAILED.allow("append") {
                tracing::error!(topic = %partition.topic, partition = partition.index, cause = %refused, suppressed,
                    "append failed");
            }
        }
        let mut outcome = Self::explained(code, partition.read_only_reason().unwrap_or_else(|| refused.to_string()));
        if let AppendRefused::Log(
            AppendError::InvalidRecords { errors, .. } | AppendError::InvalidTimestamp { errors, .. },
        ) = refused
        {
            outcome.record_errors = errors.iter().map(|e| (e.index, e.message.clone())).collect();
        }
        outcome
    }
}

fn answer(
    cx: &BrokerRequest,
    plan: &Plan,
    outcomes: &[Outcome],
    throttle_ms: i32,
) -> Result<HandlerResult, CloseReason> {
    let answer = answer_naming(cx, plan, outcomes, NamesLeader::Always)?;
    let result = if outcomes.iter().any(|outcome| outcome.names_leader == NamesLeader::WithoutLaterRequest) {
        answer.without_later_request(answer_naming(cx, plan, outcomes, NamesLeader::WithoutLaterRequest)?)
    } else {
        answer
    };
    Ok(result.throttled(throttle_ms))
}

/// The response, with the leaders of the partitions whose results want it at least as much as `least`.
fn answer_naming(
    cx: &BrokerRequest,
    plan: &Plan,
    outcomes: &[Outcome],
    least: NamesLeader,
) -> Result<HandlerResult, CloseReason> {
    let image = LazyCell::new(|| cx.broker.image());
    let mut leaders = BTreeSet::new();
    let mut responses: Vec<TopicProduceResponse<'_>> = plan
        .topics
        .iter()
        .map(|topic| TopicProduceResponse { name: &topic.name, topic_id: topic.id, ..TopicProduceResponse::default() })
        .collect();
    for (partition, outcome) in plan.partitions.iter().zip(outcomes) {
        let Some(topic) = responses.get_mut(partition.topic) else { continue };
        let mut current_leader = LeaderIdAndEpoch::default();
        let code = if outcome.names_leader >= least { ErrorCode::NotLeaderOrFollower } else { outcome.code };
        if !code.is_none()
            && let Some((id, epoch)) = node_endpoints::current_leader(&image, topic.name, partition.index, code)
        {
            current_leader = LeaderIdAndEpoch { leader_id: id, leader_epoch: epoch, ..current_leader };
            leaders.insert(id);
        }
        topic.partition_responses.push(PartitionProduceResponse {
            index: partition.index,
            error_code: outcome.code.code(),
            base_offset: outcome.base_offset,
            log_append_time_ms: outcome.log_append_time_ms,
            log_start_offset: outcome.log_start_offset,
            record_errors: outcome.record_errors.iter().map(record_error).collect(),
            error_message: outcome.message.as_deref(),
            current_leader: if cx.version >= 10 { current_leader } else { LeaderIdAndEpoch::default() },
            ..PartitionProduceResponse::default()
        });
    }
    let addresses = if cx.version >= 10 && !leaders.is_empty() {
        node_endpoints::addresses(cx, &image, &leaders)
    } else {
        Vec::new()
    };
    let node_endpoints = addresses
        .into_iter()
        .map(|a| NodeEndpoint { node_id: a.id, host: a.host, port: a.port, rack: a.rack, ..NodeEndpoint::default() })
        .collect();
    let response = ProduceResponse { responses, node_endpoints, ..ProduceResponse::default() };
    cx.answer(&response)
}

fn record_error<'a>(error: &'a (i32, String)) -> BatchIndexAndErrorMessage<'a> {
    BatchIndexAndErrorMessage {
        batch_index: error.0,
        batch_index_error_message: Some(&error.1),
        ..BatchIndexAndErrorMessage::default()
    }
}
