//! OffsetForLeaderEpoch (23), versions 2-4: the end offset of a leader epoch. Consumers and followers detect a
//! diverging log with it (KIP-320).
//!
//! The current epoch ends at the log end offset, an earlier one at the start offset of the next. An epoch above the
//! current one, and -1, return (-1, -1) without an error.
//!
//! ClusterAction on the cluster or Describe on the topic: else TOPIC_AUTHORIZATION_FAILED.

use ottla_protocol::ErrorCode;
use ottla_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition,
};
use ottla_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderEpochResponse, OffsetForLeaderTopicResult,
};

use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::replica::partition_errors;
use crate::security::authorizer::{Operation, Resource};

pub(crate) fn handle(cx: BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: OffsetForLeaderEpochRequest<'_> = cx.decode()?;
    let topic = |t: &ottla_protocol::messages::offset_for_leader_epoch_request::OffsetForLeaderTopic<'_>| {
        t.partitions.iter().map(|p| end_of_epoch(&cx, t.topic, p)).collect()
    };
    let topics = request
        .topics
        .iter()
        .map(|t| OffsetForLeaderTopicResult {
            topic: t.topic,
            partitions: topic(t),
            ..OffsetForLeaderTopicResult::default()
        })
        .collect();
    cx.answer(&OffsetForLeaderEpochResponse { topics, ..OffsetForLeaderEpochResponse::default() })
}

fn end_of_epoch<'a>(cx: &BrokerRequest, topic: &str, asked: &OffsetForLeaderPartition<'_>) -> EpochEndOffset<'a> {
    let (code, leader_epoch, end_offset) = match look_up(cx, topic, asked) {
        Ok((epoch, end_offset)) => (ErrorCode::None, epoch, end_offset),
        Err(code) => (code, -1, -1),
    };
    cx.count_error(code);
    EpochEndOffset {
        error_code: code.code(),
        partition: asked.partition,
        leader_epoch,
        end_offset,
        ..EpochEndOffset::default()
    }
}

fn look_up(cx: &BrokerRequest, topic: &str, asked: &OffsetForLeaderPartition<'_>) -> Result<(i32, i64), ErrorCode> {
    // Brokers have ClusterAction, consumers Describe (KIP-320).
    if !cx.permits(Operation::ClusterAction, Resource::Cluster)
        && !cx.authorized(Operation::Describe, Resource::Topic(topic))
    {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    let partition = cx.broker.replicas.find(topic, asked.partition).map_err(partition_errors::missing)?;
    let current = partition.check_leader(asked.current_leader_epoch).map_err(partition_errors::not_leader)?;
    partition.check_not_suspended().map_err(partition_errors::not_leader)?;
    if asked.leader_epoch < 0 || asked.leader_epoch > current {
        return Ok((-1, -1));
    }
    let end = partition.log().end_offset_for_epoch(asked.leader_epoch);
    Ok((end.epoch, end.end_offset))
}
