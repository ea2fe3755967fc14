//! Transactional records: their partition must be part of the producer's open transaction before they are appended
//! (KIP-890).
//!
//! The first records of a transaction in a partition ask the transaction coordinator, and later requests of the
//! connection wait. From then on the log knows the open transaction.
//!
//! A client may end the transaction while its records are on their way. They must not begin another one, which nobody
//! would end: with EndTxn up to version 4 the next transaction has the same epoch, so the log watches for the marker
//! until the records are appended.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_coordinator::transaction::Producer;
use ottla_coordinator::transaction::api::TopicPartition;
use ottla_protocol::ErrorCode;
use ottla_protocol::record_batch::BatchHeader;
use ottla_storage::{ActiveProducer, Log, Verification};

use super::{Outcome, Plan};
use crate::broker::Broker;
use crate::context::BrokerRequest;
use crate::replica::partition::Partition;
use crate::security::authorizer::{Operation, Resource};
use crate::transactions::{self, Membership};

/// First version in which the broker adds partitions to the transaction. Before, clients send AddPartitionsToTxn.
const ADDS_PARTITIONS: i16 = 12;
/// First version whose clients know TRANSACTION_ABORTABLE.
const KNOWS_ABORTABLE: i16 = 11;

/// The coordinator's error of each partition that it was asked about; NONE if the partition is part of the transaction.
pub(super) type Verdicts = BTreeMap<TopicPartition, ErrorCode>;

/// Partitions of a request whose log does not know the transaction yet.
pub(super) struct Joining {
    transactional_id: String,
    producer: Producer,
    partitions: BTreeSet<TopicPartition>,
    logs: Vec<Arc<Log>>,
}

impl Joining {
    /// The partitions to ask about; `None` without any. Records of a second producer are left out, and refused later.
    pub(super) fn of(cx: &BrokerRequest, plan: &Plan, remaining: impl Iterator<Item = usize>) -> Option<Self> {
        let transactional_id = plan.transactional_id.as_ref()?;
        let mut joining: Option<Self> = None;
        for partition in remaining.filter_map(|i| plan.partitions.get(i)) {
            let records = partition.records.clone().and_then(|range| cx.frame.get(range)).unwrap_or_default();
            let Some(header) = BatchHeader::read(records).ok().filter(BatchHeader::is_transactional) else { continue };
            let Some(topic) = plan.topics.get(partition.topic) else { continue };
            let Ok(replica) = cx.broker.replicas.find(&topic.name, partition.index) else { continue };
            let producer = Producer { id: header.producer_id, epoch: header.producer_epoch };
            if replica.log().has_open_transaction(producer.id, producer.epoch) || replica.read_only_reason().is_some() {
                continue;
            }
            let new = || Self {
                transactional_id: transactional_id.clone(),
                producer,
                partitions: BTreeSet::new(),
                logs: Vec::new(),
            };
            let joining = joining.get_or_insert_with(new);
            if joining.producer == producer {
                joining.partitions.insert((topic.name.clone(), partition.index));
                joining.logs.push(replica.log());
            }
        }
        joining.filter(|_| cx.authorized(Operation::Write, Resource::TransactionalId(transactional_id)))
    }

    /// Asks the transaction coordinator. The records are appended before the guards are dropped.
    pub(super) async fn ask(self, broker: &Broker, version: i16) -> (Verdicts, Vec<Verification>) {
        let membership = if version >= ADDS_PARTITIONS { Membership::Add } else { Membership::Verify };
        let Self { transactional_id, producer, partitions, logs } = self;
        let mut verifications = Vec::with_capacity(logs.len());
        let watch = || {
            verifications.clear();
            verifications.extend(logs.iter().map(|log| log.begin_verification(producer.id)));
        };
        let joining = transactions::TransactionPartitions {
            transactional_id: &transactional_id,
            producer,
            partitions: &partitions,
            membership,
        };
        let refused = transactions::join(&broker.context, &broker.transactions, joining, watch).await;
        let refused = transactions::check_conclusive(&verifications).and(refused);
        let verdict = |partition: &TopicPartition| match &refused {
            Ok(refused) => refused.get(partition).copied().unwrap_or(ErrorCode::None),
            Err(code) => *code,
        };
        (partitions.iter().map(|partition| (partition.clone(), verdict(partition))).collect(), verifications)
    }
}

/// Checks that transactional records may be appended to a partition.
pub(super) fn check(
    cx: &BrokerRequest,
    plan: &Plan,
    verdicts: &Verdicts,
    replica: &Partition,
    header: &BatchHeader,
) -> Result<(), Outcome> {
    let id = plan.transactional_id.as_deref();
    if !id.is_some_and(|id| cx.authorized(Operation::Write, Resource::TransactionalId(id))) {
        return Err(Outcome::error(ErrorCode::TransactionalIdAuthorizationFailed));
    }
    if let Some(reason) = replica.read_only_reason() {
        return Err(Outcome::explained(ErrorCode::PolicyViolation, reason));
    }
    let verdict = verdicts.get(&(replica.topic.clone(), replica.index)).copied();
    let is_own = |open: &ActiveProducer| (open.producer_id, open.epoch) == (header.producer_id, header.producer_epoch);
    let code = match verdict {
        Some(code) => code,
        None if replica.log().has_open_transaction(header.producer_id, header.producer_epoch) => ErrorCode::None,
        // An election since `Joining::of` has made the transaction unconfirmed.
        None if replica.log().open_transactions().iter().any(is_own) => ErrorCode::ConcurrentTransactions,
        None => ErrorCode::TransactionAbortable,
    };
    if code.is_none() {
        return Ok(());
    }
    let message = format!("the partition is not part of the transaction: {code}");
    let error = error_for(code, cx.version);
    if matches!(error, ErrorCode::NotEnoughReplicas | ErrorCode::UnknownTopicOrPartition) {
        // The producer sends the batch again. Those after it are on their way, and the coordinator may answer by then.
        replica.log().await_batch(header);
    }
    Err(Outcome::explained(error, message))
}

/// The error that producers of this version know. They retry NOT_ENOUGH_REPLICAS.
fn error_for(code: ErrorCode, version: i16) -> ErrorCode {
    match code {
        ErrorCode::ConcurrentTransactions
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::NotCoordinator => ErrorCode::NotEnoughReplicas,
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        ErrorCode::TransactionAbortable if version < KNOWS_ABORTABLE => ErrorCode::InvalidTxnState,
        code => code,
    }
}
