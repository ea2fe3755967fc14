//! Makes partitions part of a transaction, or verifies that they are, before records of the transaction are appended
//! (KIP-890).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_coordinator::transaction::Producer;
use ottla_coordinator::transaction::api::{
    AddPartitionsRequest, TopicPartition, TransactionRequest, TransactionResponse,
};
use ottla_env::backoff::Backoff;
use ottla_env::time::{self, Instant};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use ottla_storage::Verification;

use super::Transactions;
use crate::broker_context::BrokerContext;
use crate::coordinator_driver::coordinator_of;
use crate::internal_topics::TRANSACTION_TOPIC;

/// How long a partition leader repeats a request that meets the end of the transaction before.
const PATIENCE: Duration = Duration::from_millis(500);
/// First and longest pause between two tries.
const PAUSE: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(20));
/// Longest wait for the response of another broker.
const TIMEOUT: Duration = Duration::from_secs(5);

/// How a partition becomes part of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Membership {
    /// The client has sent AddPartitionsToTxn: the leader verifies it.
    Verify,
    /// `transaction.version` 2: the leader adds the partition.
    Add,
}

/// Partitions that are to become part of a transaction.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TransactionPartitions<'a> {
    pub(crate) transactional_id: &'a str,
    pub(crate) producer: Producer,
    pub(crate) partitions: &'a BTreeSet<TopicPartition>,
    pub(crate) membership: Membership,
}

/// Asks the transaction coordinator about partitions. Returns the error of each partition that is not part of the
/// transaction.
///
/// `watch` is called before each question: from then on the logs watch for markers, which make the answer outdated. A
/// marker that comes before it belongs to the transaction before.
///
/// # Errors
/// The error of the whole transaction.
pub(crate) async fn join(
    context: &BrokerContext,
    transactions: &Transactions,
    joining: TransactionPartitions<'_>,
    mut watch: impl FnMut(),
) -> Result<BTreeMap<TopicPartition, ErrorCode>, ErrorCode> {
    watch();
    let verifies = context.dynamic_config.load().transaction_partition_verification_enable;
    if joining.membership == Membership::Verify && !verifies {
        return Ok(BTreeMap::new());
    }
    let deadline = Instant::now() + PATIENCE;
    let mut pause = PAUSE;
    loop {
        let coordinator = coordinator_of(&context.image(), TRANSACTION_TOPIC, joining.transactional_id);
        let coordinator = coordinator.ok_or(ErrorCode::CoordinatorNotAvailable)?;
        watch();
        let result = if coordinator == context.config.node_id {
            ask_here(transactions, joining).await
        } else {
            ask_there(context, coordinator, joining).await
        };
        match result {
            // The markers of the transaction before are being written, or the coordinator is loading.
            Err(
                ErrorCode::ConcurrentTransactions | ErrorCode::CoordinatorLoadInProgress | ErrorCode::NotCoordinator,
            ) if Instant::now() < deadline => {}
            result if !is_behind(&result) => return result,
            // This broker leads the partitions, so the metadata of the coordinator is older. Clients retry this error.
            _ if Instant::now() >= deadline => return Err(ErrorCode::UnknownTopicOrPartition),
            _ => {}
        }
        time::sleep(pause.advance()).await;
    }
}

/// Makes the client retry if the marker of an earlier transaction may have arrived during [`join`]. The log would take
/// it for the end of the client's transaction, and reject the records with a fatal error.
pub(crate) fn check_conclusive(verifications: &[Verification]) -> Result<(), ErrorCode> {
    if verifications.iter().any(Verification::is_inconclusive) {
        Err(ErrorCode::ConcurrentTransactions)
    } else {
        Ok(())
    }
}

/// Whether the coordinator did not know some of the partitions.
fn is_behind(result: &Result<BTreeMap<TopicPartition, ErrorCode>, ErrorCode>) -> bool {
    let is_unknown = |code: &ErrorCode| *code == ErrorCode::UnknownTopicOrPartition;
    match result {
        Ok(refused) => refused.values().any(is_unknown),
        Err(code) => is_unknown(code),
    }
}

async fn ask_here(
    transactions: &Transactions,
    TransactionPartitions { transactional_id, producer, partitions, membership }: TransactionPartitions<'_>,
) -> Result<BTreeMap<TopicPartition, ErrorCode>, ErrorCode> {
    let verdicts = match membership {
        Membership::Verify => {
            let slot = transactions.slot_of(transactional_id)?;
            slot.read(|shard| shard.verify(transactional_id, producer, partitions))??
        }
        Membership::Add => {
            let add = AddPartitionsRequest {
                transactional_id: transactional_id.into(),
                producer,
                partitions: partitions.clone(),
                client_version: 2,
            };
            match transactions.ask(transactional_id, TransactionRequest::AddPartitions(add)).await? {
                TransactionResponse::Done(_) => Vec::new(),
                TransactionResponse::Refused(code) => return Err(code),
                // Only InitProducerId and EndTxn get new ids.
                TransactionResponse::NeedsProducerId => return Err(ErrorCode::UnknownServerError),
            }
        }
    };
    Ok(verdicts.into_iter().filter(|(_, code)| !code.is_none()).collect())
}

/// Sends AddPartitionsToTxn to the broker that coordinates the transaction.
async fn ask_there(
    context: &BrokerContext,
    coordinator: i32,
    TransactionPartitions { transactional_id, producer, partitions, membership }: TransactionPartitions<'_>,
) -> Result<BTreeMap<TopicPartition, ErrorCode>, ErrorCode> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (topic, index) in partitions {
        topics.entry(topic).or_default().push(*index);
    }
    let topics = topics.into_iter().map(|(name, partitions)| AddPartitionsToTxnTopic {
        name,
        partitions,
        ..AddPartitionsToTxnTopic::default()
    });
    let request = AddPartitionsToTxnRequest {
        transactions: vec![AddPartitionsToTxnTransaction {
            transactional_id,
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            verify_only: membership == Membership::Verify,
            topics: topics.collect(),
            ..AddPartitionsToTxnTransaction::default()
        }],
        ..AddPartitionsToTxnRequest::default()
    };
    let response = context.peers.request(coordinator, &request, TIMEOUT).await;
    let response = response.map_err(|cause| {
        tracing::debug!(coordinator, %cause, "AddPartitionsToTxn failed");
        ErrorCode::CoordinatorNotAvailable
    })?;
    let response = response.decode().map_err(|_| ErrorCode::UnknownServerError)?;
    let code = |code| ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError);
    if response.error_code != 0 {
        return Err(code(response.error_code));
    }
    let topics = response.results_by_transaction.iter().flat_map(|transaction| &transaction.topic_results);
    let mut refused = BTreeMap::new();
    for topic in topics {
        for partition in topic.results_by_partition.iter().filter(|p| p.partition_error_code != 0) {
            refused.insert((topic.name.into(), partition.partition_index), code(partition.partition_error_code));
        }
    }
    // An error of the transaction is that of each partition.
    let common = refused.values().next().copied().filter(|first| refused.values().all(|code| code == first));
    match common {
        Some(code) if refused.len() == partitions.len() && code != ErrorCode::TransactionAbortable => Err(code),
        _ => Ok(refused),
    }
}
