//! Envelope (58), version 0: a broker forwards a client's request to the active controller, with the client's principal
//! and address (KIP-590).
//!
//! * ClusterAction on the cluster, else CLUSTER_AUTHORIZATION_FAILED. The request inside is authorized for the client's
//!   principal.
//! * A controller that is not active: NOT_CONTROLLER, and the broker asks the next one.
//! * A principal or request that cannot be read, or a request that brokers do not forward: INVALID_REQUEST.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};

use bytes::BytesMut;
use ottla_metadata::controller_channel::GROUPS_TAG;
use ottla_protocol::ErrorCode;
use ottla_protocol::api::ApiKey;
use ottla_protocol::frame::LENGTH_BYTES;
use ottla_protocol::message::Message;
use ottla_protocol::messages::default_principal_data::DefaultPrincipalData;
use ottla_protocol::messages::envelope_request::EnvelopeRequest;
use ottla_protocol::messages::envelope_response::EnvelopeResponse;
use ottla_protocol::reader::Reader;

use crate::context::{CloseReason, ConnectionInfo, HandlerResult, RequestContext};
use crate::dispatch;
use crate::security::authorizer::{Operation, Resource};
use crate::security::sasl_session::SaslSession;
use crate::security::{Authentication, Principal};

/// The APIs that brokers forward (Kafka: `ApiKeys.forwardable`).
const FORWARDED: [ApiKey; 21] = [
    ApiKey::AlterUserScramCredentials,
    ApiKey::CreateTopics,
    ApiKey::DeleteTopics,
    ApiKey::CreateAcls,
    ApiKey::DeleteAcls,
    ApiKey::AlterClientQuotas,
    ApiKey::AlterConfigs,
    ApiKey::CreatePartitions,
    ApiKey::ElectLeaders,
    ApiKey::IncrementalAlterConfigs,
    ApiKey::AlterPartitionReassignments,
    ApiKey::ListPartitionReassignments,
    ApiKey::DescribeQuorum,
    ApiKey::UpdateFeatures,
    ApiKey::UnregisterBroker,
    ApiKey::UnregisterController,
    ApiKey::AddRaftVoter,
    ApiKey::RemoveRaftVoter,
    ApiKey::CreateDelegationToken,
    ApiKey::RenewDelegationToken,
    ApiKey::ExpireDelegationToken,
];

pub(crate) async fn handle(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    let opened = if !cx.authorized(Operation::ClusterAction, Resource::Cluster) {
        Err(ErrorCode::ClusterAuthorizationFailed)
    } else if !cx.server.controller.is_active() {
        Err(ErrorCode::NotController)
    } else {
        answer_inner(cx).await?
    };
    let answered = match &opened {
        Ok(frame) => {
            let response_data = frame.get(LENGTH_BYTES..);
            cx.answer(&EnvelopeResponse { response_data, ..EnvelopeResponse::default() })
        }
        Err(code) => {
            cx.count_error(*code);
            cx.answer(&EnvelopeResponse { error_code: code.code(), ..EnvelopeResponse::default() })
        }
    };
    answered.map(HandlerResult::exempt)
}

/// Handles the request inside, and returns the frame of its response.
async fn answer_inner(cx: &RequestContext) -> Result<Result<Vec<u8>, ErrorCode>, CloseReason> {
    let envelope: EnvelopeRequest<'_> = cx.decode()?;
    let Some(client) = client(cx, &envelope) else { return Ok(Err(ErrorCode::InvalidRequest)) };
    let mut frame = BytesMut::with_capacity(LENGTH_BYTES + envelope.request_data.len());
    frame.extend_from_slice(&(envelope.request_data.len() as u32).to_be_bytes());
    frame.extend_from_slice(envelope.request_data);
    let request = match dispatch::read(&client, &frame) {
        Ok(request) if FORWARDED.contains(&request.api) => request,
        Err((_, _, CloseReason::UnsupportedVersion { .. })) => return Ok(Err(ErrorCode::UnsupportedVersion)),
        _ => return Ok(Err(ErrorCode::InvalidRequest)),
    };
    let permit = cx.server.memory.permit(frame.len());
    let answer = dispatch::handle(&cx.server, cx.broker.as_ref(), &client, &request, frame, permit)?;
    match answer.finished().await? {
        HandlerResult::Reply(response) => Ok(Ok(response.bytes)),
        _ => Ok(Err(ErrorCode::InvalidRequest)),
    }
}

/// The client as if it were connected to this listener.
fn client(cx: &RequestContext, envelope: &EnvelopeRequest<'_>) -> Option<Arc<ConnectionInfo>> {
    let address = match envelope.client_host_address {
        bytes if bytes.len() == 4 => IpAddr::from(*bytes.first_chunk::<4>()?),
        bytes if bytes.len() == 16 => IpAddr::from(*bytes.first_chunk::<16>()?),
        _ => return None,
    };
    let mut reader = Reader::new(envelope.request_principal?);
    let version = reader.i16().ok()?;
    let data = DefaultPrincipalData::decode(&mut reader, version).ok()?;
    let groups = data.unknown_tagged_fields.get(GROUPS_TAG).map(serde_json::from_slice).transpose().ok()?;
    Some(Arc::new(ConnectionInfo {
        peer: SocketAddr::new(address, ConnectionInfo::FORWARDED_PORT),
        listener: Arc::clone(&cx.connection.listener),
        principal: Principal { kind: data.type_.into(), name: data.name.into() },
        // The broker has checked whether its client is anonymous.
        authentication: match data.token_authenticated {
            true => Authentication::DelegationToken,
            false => Authentication::Credentials,
        },
        software: OnceLock::new(),
        sasl: groups.map(|groups: Vec<String>| Arc::new(SaslSession::forwarded(&groups))),
        stream_ended: Arc::default(),
        meter: Arc::default(),
    }))
}
