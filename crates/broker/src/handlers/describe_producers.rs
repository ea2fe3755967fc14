//! DescribeProducers (61), version 0: idempotent and transactional producers with state on a partition (KIP-664). Every
//! replica returns its own state, because a transaction can hang on a follower alone.
//!
//! Read on the topic: else TOPIC_AUTHORIZATION_FAILED.

use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_producers_request::{DescribeProducersRequest, TopicRequest};
use ottla_protocol::messages::describe_producers_response::{
    DescribeProducersResponse, PartitionResponse, ProducerState, TopicResponse,
};
use ottla_storage::ActiveProducer;

use super::repeats;
use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::replica::partition_errors;
use crate::security::authorizer::{Operation, Resource};

pub(crate) fn handle(cx: BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: DescribeProducersRequest<'_> = cx.decode()?;
    repeats::check(request.topics.iter().map(|topic| (topic.name, &*topic.partition_indexes)))?;
    let topics = request.topics.iter().map(|topic| describe_topic(&cx, topic)).collect();
    cx.answer(&DescribeProducersResponse { topics, ..DescribeProducersResponse::default() })
}

fn describe_topic<'a>(cx: &BrokerRequest, topic: &TopicRequest<'a>) -> TopicResponse<'a> {
    let partition = |index: &i32| {
        let (code, producers) = match active_producers(cx, topic.name, *index) {
            Ok(producers) => (ErrorCode::None, producers),
            Err(code) => (code, Vec::new()),
        };
        cx.count_error(code);
        PartitionResponse {
            partition_index: *index,
            error_code: code.code(),
            active_producers: producers.iter().map(producer_state).collect(),
            ..PartitionResponse::default()
        }
    };
    let partitions = topic.partition_indexes.iter().map(partition).collect();
    TopicResponse { name: topic.name, partitions, ..TopicResponse::default() }
}

fn active_producers(cx: &BrokerRequest, topic: &str, index: i32) -> Result<Vec<ActiveProducer>, ErrorCode> {
    if !cx.authorized(Operation::Read, Resource::Topic(topic)) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    let partition = cx.broker.replicas.find(topic, index).map_err(partition_errors::missing)?;
    Ok(partition.log().active_producers())
}

fn producer_state<'a>(producer: &ActiveProducer) -> ProducerState<'a> {
    ProducerState {
        producer_id: producer.producer_id,
        producer_epoch: i32::from(producer.epoch),
        last_sequence: producer.last_sequence,
        last_timestamp: producer.last_timestamp,
        coordinator_epoch: producer.coordinator_epoch,
        current_txn_start_offset: producer.transaction_start.unwrap_or(-1),
        ..ProducerState::default()
    }
}
