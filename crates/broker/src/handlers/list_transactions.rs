//! ListTransactions (66), versions 0-2: the transactional ids that this broker coordinates (KIP-664).
//!
//! * Filters: states, producer ids, since version 1 the least duration, since version 2 a pattern of ids. Unknown
//!   states are returned in `unknown_state_filters`.
//! * Describe on the transactional id: others are left out.
//! * A pattern may take seconds, so it runs on the blocking pool.

use ottla_coordinator::transaction::{Transaction, TransactionState};
use ottla_env::time;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::list_transactions_request::ListTransactionsRequest;
use ottla_protocol::messages::list_transactions_response::{
    ListTransactionsResponse, TransactionState as ListedTransaction,
};

use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::security::authorizer::{Operation, Resource};

/// A transactional id, its producer id and its state.
type Listed = (String, i64, &'static str);

pub(crate) async fn handle(cx: &BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: ListTransactionsRequest<'_> = cx.decode()?;
    let is_known = |name: &str| TransactionState::ALL.iter().any(|state| state.name() == name);
    let (known, unknown): (Vec<&str>, Vec<&str>) = request.state_filters.iter().partition(|name| is_known(name));
    // With unknown states only, Kafka lists nothing.
    let only_unknown = known.is_empty() && !unknown.is_empty();
    let listed = if only_unknown { Ok(Vec::new()) } else { list_matching(cx, &request, &known).await };
    let (code, listed) = match listed {
        Ok(listed) => (ErrorCode::None, listed),
        Err(code) => (code, Vec::new()),
    };
    cx.count_error(code);
    let transaction_states = listed.iter().map(|(id, producer_id, state)| ListedTransaction {
        transactional_id: id,
        producer_id: *producer_id,
        transaction_state: state,
        ..Default::default()
    });
    cx.answer(&ListTransactionsResponse {
        error_code: code.code(),
        unknown_state_filters: unknown,
        transaction_states: transaction_states.collect(),
        ..Default::default()
    })
}

/// Lists the transactions whose ids match the pattern of the request, if it has one.
async fn list_matching(
    cx: &BrokerRequest,
    request: &ListTransactionsRequest<'_>,
    states: &[&str],
) -> Result<Vec<Listed>, ErrorCode> {
    let Some(pattern) = request.transactional_id_pattern.filter(|pattern| !pattern.is_empty()) else {
        return list(cx, request, states);
    };
    // The handler lists the transactions only after it gets the pattern lane. So a waiting request holds no list.
    let search = || {
        let (pattern, listed) = (pattern.to_owned(), list(cx, request, states));
        move || {
            let pattern = ottla_pattern::whole(&pattern).map_err(|_| ErrorCode::InvalidRegularExpression)?;
            Ok(listed?.into_iter().filter(|(id, ..)| pattern.is_match(id)).collect())
        }
    };
    cx.broker.patterns.run(search).await
}

fn list(cx: &BrokerRequest, request: &ListTransactionsRequest<'_>, states: &[&str]) -> Result<Vec<Listed>, ErrorCode> {
    let now_ms = time::wall_clock_ms();
    let is_wanted = |id: &str, transaction: &Transaction| {
        (states.is_empty() || states.contains(&transaction.state.name()))
            && (request.producer_id_filters.is_empty()
                || request.producer_id_filters.contains(&transaction.producer_id))
            && (request.duration_filter < 0 || now_ms - transaction.start_ms > request.duration_filter)
            && cx.permits(Operation::Describe, Resource::TransactionalId(id))
    };
    let mut listed = Vec::new();
    for slot in cx.broker.transactions.slots() {
        // COORDINATOR_LOAD_IN_PROGRESS: the client asks again.
        slot.read(|shard| {
            let wanted = shard.iter().filter(|(id, transaction)| is_wanted(id, transaction));
            listed.extend(wanted.map(|(id, t)| (id.to_string(), t.producer_id, t.state.name())));
        })?;
    }
    Ok(listed)
}
