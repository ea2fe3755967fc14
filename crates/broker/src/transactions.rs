//! The transaction coordinator of this broker: a [`CoordinatorDriver`] over `__transaction_state`.
//!
//! ```text
//!   InitProducerId, AddPartitionsToTxn, EndTxn ──> coordinator ──> record ──> markers.rs ──> leaders of the partitions
//!   Produce, TxnOffsetCommit ──> join.rs: is the partition part of the transaction? ──> append
//! ```

mod join;
pub(crate) mod marker;
pub(crate) mod markers;
mod overdue;

use std::sync::Arc;

use ottla_coordinator::transaction::api::{TransactionRequest, TransactionResponse};
use ottla_coordinator::transaction::{Producer, TransactionConfig, TransactionShard};
use ottla_metadata::MetadataView;
use ottla_metadata::config::BrokerConfig;
use ottla_protocol::ErrorCode;
use ottla_protocol::compression::Compression;

use crate::coordinator_driver::CoordinatorDriver;
use crate::producer_ids::ProducerIds;
use crate::replica::manager::ReplicaManager;
pub(crate) use join::{Membership, TransactionPartitions, check_conclusive, join};

/// The transactional ids of this broker.
pub type Transactions = CoordinatorDriver<TransactionShard>;

/// The transaction coordinator, without partitions.
pub(crate) fn new(config: &BrokerConfig, replicas: Arc<ReplicaManager>, metadata: MetadataView) -> Transactions {
    let config = TransactionConfig {
        max_timeout_ms: config.transaction_max_timeout_ms,
        id_expiration_ms: i64::from(config.transactional_id_expiration_ms),
        expiration_check_interval_ms: i64::from(config.transaction_remove_expired_interval_ms),
        write_timeout_ms: i64::from(config.offsets_commit_timeout_ms),
        coordinator_epoch: -1,
    };
    let with_epoch = move |coordinator_epoch| TransactionConfig { coordinator_epoch, ..config.clone() };
    CoordinatorDriver::new(with_epoch, Compression::None, replicas, metadata)
}

/// Handles a request about a transactional id. Returns the producer's identity from now on.
///
/// # Errors
/// The coordinator's error code.
pub(crate) async fn request(
    transactions: &Transactions,
    producer_ids: &ProducerIds,
    transactional_id: &str,
    mut request: TransactionRequest,
) -> Result<Producer, ErrorCode> {
    loop {
        match transactions.ask(transactional_id, request.clone()).await? {
            TransactionResponse::Done(producer) => return Ok(producer),
            TransactionResponse::Refused(code) => return Err(code),
            TransactionResponse::NeedsProducerId => {
                let id = producer_ids.next().await?;
                match &mut request {
                    TransactionRequest::Init(request) => request.new_producer_id = Some(id),
                    TransactionRequest::End(request) => request.new_producer_id = Some(id),
                    TransactionRequest::AddPartitions(_) => return Err(ErrorCode::UnknownServerError),
                }
            }
        }
    }
}

/// PRODUCER_FENCED for clients that know it, else INVALID_PRODUCER_EPOCH (KIP-588).
pub(crate) fn fenced_code(code: ErrorCode, is_known: bool) -> ErrorCode {
    if code == ErrorCode::ProducerFenced && !is_known { ErrorCode::InvalidProducerEpoch } else { code }
}
