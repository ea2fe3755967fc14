//! Requests that the controller answers: those of the quorum (Vote, BeginQuorumEpoch, EndQuorumEpoch, FetchSnapshot),
//! those that nodes send for themselves, such as BrokerHeartbeat, and some of admin clients. They are passed on
//! unchanged.
//!
//! * A principal without permission gets CLUSTER_AUTHORIZATION_FAILED for the whole request, as in Kafka
//!   (`ControllerApis`).
//! * A controller that is not active answers NOT_CONTROLLER, and the node asks the next one.

use ottla_metadata::controller_channel::ChannelError;
use ottla_protocol::ErrorCode;
use ottla_protocol::api::ApiKey;
use ottla_protocol::messages::add_raft_voter_response::AddRaftVoterResponse;
use ottla_protocol::messages::allocate_producer_ids_response::AllocateProducerIdsResponse;
use ottla_protocol::messages::alter_partition_reassignments_response::AlterPartitionReassignmentsResponse;
use ottla_protocol::messages::alter_partition_response::AlterPartitionResponse;
use ottla_protocol::messages::assign_replicas_to_dirs_response::AssignReplicasToDirsResponse;
use ottla_protocol::messages::begin_quorum_epoch_response::BeginQuorumEpochResponse;
use ottla_protocol::messages::broker_heartbeat_response::BrokerHeartbeatResponse;
use ottla_protocol::messages::broker_registration_response::BrokerRegistrationResponse;
use ottla_protocol::messages::controller_registration_response::ControllerRegistrationResponse;
use ottla_protocol::messages::end_quorum_epoch_response::EndQuorumEpochResponse;
use ottla_protocol::messages::fetch_snapshot_response::FetchSnapshotResponse;
use ottla_protocol::messages::list_partition_reassignments_response::ListPartitionReassignmentsResponse;
use ottla_protocol::messages::remove_raft_voter_response::RemoveRaftVoterResponse;
use ottla_protocol::messages::unregister_broker_response::UnregisterBrokerResponse;
use ottla_protocol::messages::unregister_controller_response::UnregisterControllerResponse;
use ottla_protocol::messages::update_raft_voter_response::UpdateRaftVoterResponse;
use ottla_protocol::messages::vote_response::VoteResponse;

use crate::context::{CloseReason, HandlerResult, RequestContext};
use crate::dispatch::row_of;
use crate::security::authorizer::{Permission, Resource};

pub(crate) fn handle(cx: RequestContext) -> Result<HandlerResult, CloseReason> {
    let has = |permission: &Permission| cx.authorized(permission.operation, Resource::Cluster);
    if !row_of(cx.api).is_some_and(|row| row.permissions.iter().all(has)) {
        return refuse(&cx, ErrorCode::ClusterAuthorizationFailed);
    }
    if cx.api == ApiKey::BrokerHeartbeat && cx.server.controller.on_keepalive(cx.connection.peer, cx.version, cx.body())
    {
        return cx.answer(&BrokerHeartbeatResponse::default()).map(HandlerResult::exempt);
    }
    Ok(HandlerResult::Later(Box::pin(async move { forward(&cx).await.map(HandlerResult::exempt) })))
}

async fn forward(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    let body = cx.body().to_vec();
    match cx.forward(cx.api.code(), cx.version, body).await {
        Ok(body) => Ok(cx.answer_raw(&body)),
        Err(ChannelError::NotController) => refuse(cx, ErrorCode::NotController),
        Err(error) => Err(CloseReason::Controller(error.to_string())),
    }
}

fn refuse(cx: &RequestContext, code: ErrorCode) -> Result<HandlerResult, CloseReason> {
    cx.count_error(code);
    let error_code = code.code();
    match cx.api {
        ApiKey::AlterPartitionReassignments => {
            cx.answer(&AlterPartitionReassignmentsResponse { error_code, ..Default::default() })
        }
        ApiKey::ListPartitionReassignments => {
            cx.answer(&ListPartitionReassignmentsResponse { error_code, ..Default::default() })
        }
        ApiKey::Vote => cx.answer(&VoteResponse { error_code, ..Default::default() }),
        ApiKey::BeginQuorumEpoch => cx.answer(&BeginQuorumEpochResponse { error_code, ..Default::default() }),
        ApiKey::EndQuorumEpoch => cx.answer(&EndQuorumEpochResponse { error_code, ..Default::default() }),
        ApiKey::FetchSnapshot => cx.answer(&FetchSnapshotResponse { error_code, ..Default::default() }),
        ApiKey::AlterPartition => cx.answer(&AlterPartitionResponse { error_code, ..Default::default() }),
        ApiKey::BrokerRegistration => cx.answer(&BrokerRegistrationResponse { error_code, ..Default::default() }),
        ApiKey::BrokerHeartbeat => cx.answer(&BrokerHeartbeatResponse { error_code, ..Default::default() }),
        ApiKey::UnregisterBroker => cx.answer(&UnregisterBrokerResponse { error_code, ..Default::default() }),
        ApiKey::UnregisterController => cx.answer(&UnregisterControllerResponse { error_code, ..Default::default() }),
        ApiKey::AllocateProducerIds => cx.answer(&AllocateProducerIdsResponse { error_code, ..Default::default() }),
        ApiKey::ControllerRegistration => {
            cx.answer(&ControllerRegistrationResponse { error_code, ..Default::default() })
        }
        ApiKey::AssignReplicasToDirs => cx.answer(&AssignReplicasToDirsResponse { error_code, ..Default::default() }),
        ApiKey::AddRaftVoter => cx.answer(&AddRaftVoterResponse { error_code, ..Default::default() }),
        ApiKey::RemoveRaftVoter => cx.answer(&RemoveRaftVoterResponse { error_code, ..Default::default() }),
        ApiKey::UpdateRaftVoter => cx.answer(&UpdateRaftVoterResponse { error_code, ..Default::default() }),
        // An API without a response here.
        _ => Err(CloseReason::NotAuthorized),
    }
}
