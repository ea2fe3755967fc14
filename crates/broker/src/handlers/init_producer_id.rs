//! InitProducerId (22), versions 0-5: gives a producer its id and epoch.
//!
//! * Without a transactional id every broker serves it: a new producer id with epoch 0, even if the request has an old
//!   one.
//! * With a transactional id its coordinator serves it. It raises the epoch, which fences the producer before, and
//!   aborts the transaction that this one left open. Meanwhile: CONCURRENT_TRANSACTIONS, which clients retry.
//! * A producer id without an epoch, or the reverse (KIP-360): INVALID_REQUEST.

use ottla_coordinator::transaction::Producer;
use ottla_coordinator::transaction::api::{InitRequest, TransactionRequest};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::init_producer_id_request::InitProducerIdRequest;
use ottla_protocol::messages::init_producer_id_response::InitProducerIdResponse;

use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::security::authorizer::{Operation, Resource};
use crate::transactions;

/// First version whose clients know PRODUCER_FENCED (KIP-588).
const KNOWS_FENCED: i16 = 4;

pub(crate) async fn handle(cx: &BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: InitProducerIdRequest<'_> = cx.decode()?;
    let response = match init(cx, &request).await {
        Ok(Producer { id, epoch }) => {
            InitProducerIdResponse { producer_id: id, producer_epoch: epoch, ..InitProducerIdResponse::default() }
        }
        Err(code) => {
            let code = transactions::fenced_code(code, cx.version >= KNOWS_FENCED);
            cx.count_error(code);
            InitProducerIdResponse { error_code: code.code(), producer_epoch: -1, ..InitProducerIdResponse::default() }
        }
    };
    cx.answer(&response)
}

async fn init(cx: &BrokerRequest, request: &InitProducerIdRequest<'_>) -> Result<Producer, ErrorCode> {
    let transactional_id = request.transactional_id;
    if let Some(id) = transactional_id
        && !cx.authorized(Operation::Write, Resource::TransactionalId(id))
    {
        return Err(ErrorCode::TransactionalIdAuthorizationFailed);
    }
    if transactional_id == Some("") || (request.producer_id == -1) != (request.producer_epoch == -1) {
        return Err(ErrorCode::InvalidRequest);
    }
    if let Some(id) = transactional_id {
        let before = Producer { id: request.producer_id, epoch: request.producer_epoch };
        let init = InitRequest {
            transactional_id: id.into(),
            timeout_ms: request.transaction_timeout_ms,
            expected: (before.id != -1).then_some(before),
            new_producer_id: None,
        };
        return transactions::request(
            &cx.broker.transactions,
            &cx.broker.producer_ids,
            id,
            TransactionRequest::Init(init),
        )
        .await;
    }
    // Write on any topic implies IdempotentWrite (KIP-679).
    if !cx.permits(Operation::IdempotentWrite, Resource::Cluster) && !cx.permits_any_topic(Operation::Write) {
        cx.reject(Operation::IdempotentWrite, Resource::Cluster);
        return Err(ErrorCode::ClusterAuthorizationFailed);
    }
    Ok(Producer { id: cx.broker.producer_ids.next().await?, epoch: 0 })
}
