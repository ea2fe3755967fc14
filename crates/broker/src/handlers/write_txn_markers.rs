//! WriteTxnMarkers (27), versions 1-2: writes the markers that end transactions into partitions. Sent by transaction
//! coordinators, and by `kafka-transactions abort` for a hanging transaction (KIP-98, KIP-664).
//!
//! AlterCluster or ClusterAction: else CLUSTER_AUTHORIZATION_FAILED for each partition.
//!
//! A tagged field carries the request that writes mirror topics: see `mirror`.

pub(crate) mod mirror;

use ottla_audit::{Action, Kind, Outcome};
use ottla_coordinator::transaction::Producer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WriteTxnMarkersRequest};
use ottla_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult, WriteTxnMarkersResponse,
};

use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::security::authorizer::{Operation, Resource};
use crate::transactions::marker::Marker;
use crate::transactions::markers;

pub(crate) fn handle(cx: BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let is_allowed =
        cx.permits(Operation::Alter, Resource::Cluster) || cx.authorized(Operation::ClusterAction, Resource::Cluster);
    let field = cx.decode::<WriteTxnMarkersRequest<'_>>()?.unknown_tagged_fields.get(ottla_protocol::mirror::TAG);
    match field {
        None => Ok(HandlerResult::Later(Box::pin(async move { write(&cx, is_allowed).await }))),
        Some(field) if is_allowed => Ok(mirror::Plan::read(&cx, field)?.run(cx)),
        Some(_) => mirror::reject(&cx, ErrorCode::ClusterAuthorizationFailed),
    }
}

async fn write(cx: &BrokerRequest, is_allowed: bool) -> Result<HandlerResult, CloseReason> {
    let request: WriteTxnMarkersRequest<'_> = cx.decode()?;
    let partitions = request.markers.iter().flat_map(|marker| {
        let indexes = marker.topics.iter().flat_map(|t| t.partition_indexes.iter().map(|index| (t.name, *index)));
        indexes.map(|(topic, index)| (topic, index, marker_of(marker)))
    });
    let codes = if is_allowed {
        markers::write(&cx.broker.replicas, &cx.broker.groups, &partitions.collect::<Vec<_>>()).await
    } else {
        Vec::new()
    };
    let mut codes = codes.into_iter();
    let mut results = Vec::with_capacity(request.markers.len());
    for marker in &request.markers {
        let mut topics = Vec::with_capacity(marker.topics.len());
        for topic in &marker.topics {
            let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
            for index in &topic.partition_indexes {
                let code = codes.next().unwrap_or(ErrorCode::ClusterAuthorizationFailed);
                cx.count_error(code);
                if code.is_none() && !marker.transaction_result {
                    audit_abort(cx, topic.name);
                }
                partitions.push(WritableTxnMarkerPartitionResult {
                    partition_index: *index,
                    error_code: code.code(),
                    ..Default::default()
                });
            }
            topics.push(WritableTxnMarkerTopicResult { name: topic.name, partitions, ..Default::default() });
        }
        results.push(WritableTxnMarkerResult { producer_id: marker.producer_id, topics, ..Default::default() });
    }
    cx.answer(&WriteTxnMarkersResponse { markers: results, ..Default::default() })
}

/// Only the client ID distinguishes a coordinator from an administrator. Any client can choose it, so both are counted.
fn audit_abort(cx: &BrokerRequest, topic: &str) {
    let kind = if cx.client_id().is_some_and(|id| id.starts_with("broker-")) { Kind::Access } else { Kind::Change };
    let event = cx.connection.event(kind, Action::new("AbortTransaction", "Topic", topic)).with(Outcome::Success, None);
    cx.server.audit.record(event);
}

fn marker_of(marker: &WritableTxnMarker<'_>) -> Marker {
    Marker {
        producer: Producer { id: marker.producer_id, epoch: marker.producer_epoch },
        commit: marker.transaction_result,
        coordinator_epoch: marker.coordinator_epoch,
        transaction_version: i16::from(marker.transaction_version),
    }
}
