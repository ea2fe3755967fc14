//! DescribeTransactions (65), version 0: state, producer and partitions of transactional ids. Their coordinator serves
//! it (KIP-664).
//!
//! * Describe on the transactional id: else TRANSACTIONAL_ID_AUTHORIZATION_FAILED. Partitions of topics without
//!   Describe are left out.
//! * An unknown id: TRANSACTIONAL_ID_NOT_FOUND.

use std::collections::BTreeMap;

use ottla_coordinator::transaction::Transaction;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_transactions_request::DescribeTransactionsRequest;
use ottla_protocol::messages::describe_transactions_response::{
    DescribeTransactionsResponse, TopicData, TransactionState,
};

use super::repeats;
use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::security::authorizer::{Operation, Resource};

pub(crate) fn handle(cx: BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: DescribeTransactionsRequest<'_> = cx.decode()?;
    let ids = &request.transactional_ids;
    repeats::check(ids.iter().map(|id| (id, repeats::WHOLE)))?;
    let found: Vec<Result<Transaction, ErrorCode>> = ids.iter().map(|id| find(&cx, id)).collect();
    let transaction_states = ids.iter().zip(&found).map(|(id, found)| match found {
        Ok(transaction) => describe(&cx, id, transaction),
        Err(code) => {
            cx.count_error(*code);
            TransactionState { error_code: code.code(), transactional_id: id, ..TransactionState::default() }
        }
    });
    let transaction_states = transaction_states.collect();
    cx.answer(&DescribeTransactionsResponse { transaction_states, ..DescribeTransactionsResponse::default() })
}

fn find(cx: &BrokerRequest, id: &str) -> Result<Transaction, ErrorCode> {
    if !cx.authorized(Operation::Describe, Resource::TransactionalId(id)) {
        return Err(ErrorCode::TransactionalIdAuthorizationFailed);
    }
    let known = cx.broker.transactions.slot_of(id)?.read(|shard| shard.get(id).cloned())?;
    known.ok_or(ErrorCode::TransactionalIdNotFound)
}

fn describe<'a>(cx: &BrokerRequest, id: &'a str, transaction: &'a Transaction) -> TransactionState<'a> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (topic, index) in &transaction.partitions {
        if cx.authorized(Operation::Describe, Resource::Topic(topic)) {
            topics.entry(topic).or_default().push(*index);
        }
    }
    let topic = |(topic, partitions)| TopicData { topic, partitions, ..TopicData::default() };
    TransactionState {
        transactional_id: id,
        transaction_state: transaction.state.name(),
        transaction_timeout_ms: transaction.timeout_ms,
        transaction_start_time_ms: transaction.start_ms,
        producer_id: transaction.producer_id,
        producer_epoch: transaction.producer_epoch,
        topics: topics.into_iter().map(topic).collect(),
        ..TransactionState::default()
    }
}
