//! TxnOffsetCommit (28), versions 0-6: offsets of a group that count once a transaction commits (KIP-98).
//!
//! * Checks topics and partitions as OffsetCommit does. Since version 6 the request has topic ids.
//! * Since version 3 the coordinator checks the group's member (KIP-447).
//! * Since version 5 the group's partition of `__consumer_offsets` becomes part of the transaction here; before,
//!   AddOffsetsToTxn adds it, and this request verifies it (KIP-890).
//! * Write on the transactional id: else TRANSACTIONAL_ID_AUTHORIZATION_FAILED for each partition.

use std::collections::BTreeSet;

use ottla_coordinator::group::api::{CommitTopic, TopicResult, TxnOffsetCommitRequest as TransactionalCommit};
use ottla_coordinator::transaction::Producer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_protocol::messages::txn_offset_commit_request::TxnOffsetCommitRequest;
use ottla_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponse, TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};

use ottla_storage::Verification;

use super::offset_commit::{Verdicts, commit_of, fill, judge};
use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::coordinator_driver::partition_of;
use crate::internal_topics::OFFSETS_TOPIC;
use crate::security::authorizer::{Operation, Resource};
use crate::transactions::{self, Membership, TransactionPartitions};

/// First version whose clients know TRANSACTION_ABORTABLE.
const KNOWS_ABORTABLE: i16 = 4;
/// First version that adds the group's partition to the transaction.
const ADDS_PARTITION: i16 = 5;
/// First version whose clients know GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH. Older ones get ILLEGAL_GENERATION.
const KNOWS_GROUP_ERRORS: i16 = 6;
/// First version with topic ids.
const TOPIC_IDS: i16 = 6;

pub(crate) async fn handle(cx: &BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: TxnOffsetCommitRequest<'_> = cx.decode()?;
    let offsets = offsets_of(&request);
    let (mut verdicts, topics) = judge(cx, &cx.broker.image(), &offsets, cx.version >= TOPIC_IDS);
    if !cx.authorized(Operation::Write, Resource::TransactionalId(request.transactional_id)) {
        verdicts.iter_mut().flatten().for_each(|v| *v = Some(ErrorCode::TransactionalIdAuthorizationFailed));
    } else if !topics.is_empty() {
        fill(&mut verdicts, commit(cx, &request, &offsets, topics).await);
    }
    answer(cx, &request, &verdicts)
}

/// The offsets as an OffsetCommit request.
fn offsets_of<'a>(request: &TxnOffsetCommitRequest<'a>) -> OffsetCommitRequest<'a> {
    let topics = request.topics.iter().map(|topic| OffsetCommitRequestTopic {
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic
            .partitions
            .iter()
            .map(|partition| OffsetCommitRequestPartition {
                partition_index: partition.partition_index,
                committed_offset: partition.committed_offset,
                committed_leader_epoch: partition.committed_leader_epoch,
                committed_metadata: partition.committed_metadata,
                ..OffsetCommitRequestPartition::default()
            })
            .collect(),
        ..OffsetCommitRequestTopic::default()
    });
    OffsetCommitRequest {
        group_id: request.group_id,
        generation_id_or_member_epoch: request.generation_id_or_member_epoch,
        member_id: request.member_id,
        group_instance_id: request.group_instance_id,
        topics: topics.collect(),
        ..OffsetCommitRequest::default()
    }
}

async fn commit(
    cx: &BrokerRequest,
    request: &TxnOffsetCommitRequest<'_>,
    offsets: &OffsetCommitRequest<'_>,
    topics: Vec<CommitTopic>,
) -> Result<Vec<TopicResult>, ErrorCode> {
    let producer = Producer { id: request.producer_id, epoch: request.producer_epoch };
    // Until the offsets are in the log, it watches for a marker: after one they would open a transaction that nobody
    // ends.
    let _verification = join(cx, request, producer).await.map_err(|code| error_for(code, cx.version))?;
    let mut offsets = commit_of(cx, offsets, topics);
    offsets.group_id_not_found_supported = cx.version >= KNOWS_GROUP_ERRORS;
    cx.broker.groups.request(request.group_id, TransactionalCommit { producer, offsets }).await
}

/// Makes the group's partition of `__consumer_offsets` part of the transaction, or verifies that it is.
async fn join(
    cx: &BrokerRequest,
    request: &TxnOffsetCommitRequest<'_>,
    producer: Producer,
) -> Result<Option<Verification>, ErrorCode> {
    let broker = &cx.broker;
    let partitions = broker.image().topics.by_name(OFFSETS_TOPIC).map_or(0, |topic| topic.partitions.len());
    let index = partition_of(request.group_id, partitions).ok_or(ErrorCode::NotCoordinator)?;
    let replica = broker.replicas.find(OFFSETS_TOPIC, index).map_err(|_| ErrorCode::NotCoordinator)?;
    let log = replica.log();
    let mut verification = Some(log.begin_verification(producer.id));
    if log.has_open_transaction(producer.id, producer.epoch) {
        return Ok(verification);
    }
    let membership = if cx.version >= ADDS_PARTITION { Membership::Add } else { Membership::Verify };
    let partitions = &BTreeSet::from([(OFFSETS_TOPIC.into(), index)]);
    let joining =
        TransactionPartitions { transactional_id: request.transactional_id, producer, partitions, membership };
    let watch = || {
        // The log forgets the markers that it has seen when nobody watches.
        drop(verification.take());
        verification = Some(log.begin_verification(producer.id));
    };
    let refused = transactions::join(&broker.context, &broker.transactions, joining, watch).await?;
    transactions::check_conclusive(verification.as_slice())?;
    refused.into_values().next().map_or(Ok(verification), Err)
}

/// The error of a transaction that the version knows. Clients retry COORDINATOR_LOAD_IN_PROGRESS.
fn error_for(code: ErrorCode, version: i16) -> ErrorCode {
    match code {
        ErrorCode::ConcurrentTransactions | ErrorCode::CoordinatorNotAvailable => ErrorCode::CoordinatorLoadInProgress,
        ErrorCode::TransactionAbortable if version < KNOWS_ABORTABLE => ErrorCode::InvalidTxnState,
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        code => code,
    }
}

fn answer(
    cx: &BrokerRequest,
    request: &TxnOffsetCommitRequest<'_>,
    verdicts: &Verdicts,
) -> Result<HandlerResult, CloseReason> {
    let topics = request.topics.iter().zip(verdicts).map(|(topic, row)| {
        let partitions = topic.partitions.iter().zip(row).map(|(partition, verdict)| {
            let code = verdict.unwrap_or(ErrorCode::UnknownServerError);
            cx.count_error(code);
            TxnOffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: code.code(),
                ..TxnOffsetCommitResponsePartition::default()
            }
        });
        TxnOffsetCommitResponseTopic {
            name: topic.name,
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
            ..TxnOffsetCommitResponseTopic::default()
        }
    });
    cx.answer(&TxnOffsetCommitResponse { topics: topics.collect(), ..TxnOffsetCommitResponse::default() })
}
