//! Sends requests to the active controller on another node.
//!
//! The node's own requests, such as BrokerRegistration, are sent as they are. Requests of clients are sent in an
//! Envelope with the client's principal and address (KIP-590). Each kind has a connection of its own, and so have
//! heartbeats, because responses of one connection come in order: a heartbeat must not wait for a CreateTopics.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::ConnectionError;
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_env::task::{self, Workers};
use ottla_metadata::controller_channel::GROUPS_TAG;
use ottla_metadata::controller_channel::{ChannelError, RequestOrigin};
use ottla_protocol::api::ApiKey;
use ottla_protocol::error_code::ErrorCode;
use ottla_protocol::frame;
use ottla_protocol::message::Message;
use ottla_protocol::messages::{
    add_raft_voter_request, allocate_producer_ids_request, alter_partition_request, assign_replicas_to_dirs_request,
    broker_heartbeat_request, broker_registration_request, controller_registration_request, create_topics_request,
    default_principal_data::DefaultPrincipalData, envelope_request::EnvelopeRequest, remove_raft_voter_request,
    update_raft_voter_request,
};
use ottla_protocol::reader::Reader;
use ottla_protocol::writer::{EncodeError, Writer};
use ottla_security::ClientSecurity;
use parking_lot::Mutex;

use crate::pending::is_access_api;
use crate::raft::Endpoint;

/// Time for connecting to the controller.
const SETUP_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection, and the address that it leads to.
type Slot = Mutex<Option<(Endpoint, Connection)>>;

/// The connections to the active controller.
#[derive(Debug)]
pub(crate) struct Forwarder {
    options: ConnectionOptions,
    /// The threads that serve the connections, whichever task has opened them.
    workers: Workers,
    heartbeats: Slot,
    own_requests: Slot,
    client_requests: Slot,
    /// These two kinds of client requests can wait for a stalled loader, and must not delay the others.
    access_changes: Slot,
    config_changes: Slot,
}

/// Sends a request at a version that both nodes support, and returns the response at the original version. The last
/// argument has its error codes.
macro_rules! relay {
    ($connection:expr, $version:expr, $body:expr, $timeout:expr, $module:ident::$request:ident) => {
        relay!($connection, $version, $body, $timeout, $module::$request, |response| [response.error_code])
    };
    ($connection:expr, $version:expr, $body:expr, $timeout:expr, $module:ident::$request:ident, |$answered:ident| $codes:expr) => {{
        let request = $module::$request::decode(&mut Reader::new($body), $version).map_err(malformed)?;
        let version = $connection.version_at_most::<$module::$request<'_>>($version).map_err(channel_error)?;
        let answer = $connection.send_at(version, &request, $timeout).await.map_err(channel_error)?;
        let response = answer.decode().map_err(channel_error)?;
        let $answered = &response;
        if $codes.into_iter().any(|code| code == ErrorCode::NotController.code()) {
            return Err(ChannelError::NotController);
        }
        if version == $version {
            Ok(answer.body().to_vec())
        } else {
            let mut w = Writer::new();
            response.encode(&mut w, $version).map_err(malformed)?;
            Ok(w.into_bytes())
        }
    }};
}

impl Forwarder {
    /// Creates a forwarder of this node. It connects with the first request.
    pub(crate) fn new(node_id: i32, security: Option<Arc<ClientSecurity>>, workers: Workers) -> Self {
        let options = ConnectionOptions {
            client_id: Some(format!("controller-channel-{node_id}")),
            setup_timeout: SETUP_TIMEOUT,
            security,
            ..ConnectionOptions::default()
        };
        Self {
            options,
            workers,
            heartbeats: Mutex::new(None),
            own_requests: Mutex::new(None),
            client_requests: Mutex::new(None),
            access_changes: Mutex::new(None),
            config_changes: Mutex::new(None),
        }
    }

    /// Sends a request to the controller at `endpoint`, and returns the body of the response. After
    /// [`ChannelError::NotController`] the request can be sent again: the controller is not active any more, or not
    /// reachable.
    pub(crate) async fn forward(
        &self,
        (id, endpoint): (i32, &Endpoint),
        (origin, groups): (&RequestOrigin, &[u8]),
        api_key: i16,
        version: i16,
        body: &[u8],
        timeout: Duration,
    ) -> Result<Vec<u8>, ChannelError> {
        if origin.client_address.is_none()
            && let Some(api) = ApiKey::from_code(api_key).filter(|api| is_own_request(*api))
        {
            let slot = if api == ApiKey::BrokerHeartbeat { &self.heartbeats } else { &self.own_requests };
            let connection = self.connect(slot, id, endpoint).await?;
            return forward_own(&connection, api, version, body, timeout).await;
        }
        let slot = match ApiKey::from_code(api_key) {
            Some(api) if is_access_api(api) => &self.access_changes,
            Some(ApiKey::AlterConfigs | ApiKey::IncrementalAlterConfigs) => &self.config_changes,
            _ => &self.client_requests,
        };
        let connection = self.connect(slot, id, endpoint).await?;
        forward_in_envelope(&connection, origin, groups, api_key, version, body, timeout).await
    }

    async fn connect(&self, slot: &Slot, id: i32, endpoint: &Endpoint) -> Result<Connection, ChannelError> {
        if let Some((address, connection)) = &*slot.lock()
            && address == endpoint
            && connection.is_open()
        {
            return Ok(connection.clone());
        }
        let address = Address { host: endpoint.host.clone(), port: endpoint.port };
        let options = self.options.clone();
        let connect = async move { Connection::connect_to_node(id, &address, &options).await };
        let connecting = self.workers.enter(|| task::spawn("controller-channel", connect));
        let connection = connecting.await.map_err(|_| ChannelError::Stopping)?.map_err(channel_error)?;
        *slot.lock() = Some((endpoint.clone(), connection.clone()));
        Ok(connection)
    }
}

/// Whether brokers and controllers send this API for themselves.
fn is_own_request(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::BrokerRegistration
            | ApiKey::BrokerHeartbeat
            | ApiKey::AlterPartition
            | ApiKey::AllocateProducerIds
            | ApiKey::AssignReplicasToDirs
            | ApiKey::ControllerRegistration
            | ApiKey::CreateTopics
            | ApiKey::AddRaftVoter
            | ApiKey::RemoveRaftVoter
            | ApiKey::UpdateRaftVoter
    )
}

async fn forward_own(
    connection: &Connection,
    api: ApiKey,
    version: i16,
    body: &[u8],
    timeout: Duration,
) -> Result<Vec<u8>, ChannelError> {
    match api {
        ApiKey::BrokerRegistration => {
            relay!(connection, version, body, timeout, broker_registration_request::BrokerRegistrationRequest)
        }
        ApiKey::BrokerHeartbeat => {
            relay!(connection, version, body, timeout, broker_heartbeat_request::BrokerHeartbeatRequest)
        }
        ApiKey::AlterPartition => {
            relay!(connection, version, body, timeout, alter_partition_request::AlterPartitionRequest)
        }
        ApiKey::AllocateProducerIds => {
            relay!(connection, version, body, timeout, allocate_producer_ids_request::AllocateProducerIdsRequest)
        }
        ApiKey::AssignReplicasToDirs => {
            relay!(connection, version, body, timeout, assign_replicas_to_dirs_request::AssignReplicasToDirsRequest)
        }
        ApiKey::ControllerRegistration => {
            relay!(connection, version, body, timeout, controller_registration_request::ControllerRegistrationRequest)
        }
        ApiKey::CreateTopics => {
            relay!(connection, version, body, timeout, create_topics_request::CreateTopicsRequest, |response| {
                response.topics.iter().map(|topic| topic.error_code)
            })
        }
        ApiKey::AddRaftVoter => {
            relay!(connection, version, body, timeout, add_raft_voter_request::AddRaftVoterRequest)
        }
        ApiKey::RemoveRaftVoter => {
            relay!(connection, version, body, timeout, remove_raft_voter_request::RemoveRaftVoterRequest)
        }
        ApiKey::UpdateRaftVoter => {
            relay!(connection, version, body, timeout, update_raft_voter_request::UpdateRaftVoterRequest)
        }
        _ => Err(ChannelError::Unsupported { api_key: api.code(), version }),
    }
}

async fn forward_in_envelope(
    connection: &Connection,
    origin: &RequestOrigin,
    groups: &[u8],
    api_key: i16,
    version: i16,
    body: &[u8],
    timeout: Duration,
) -> Result<Vec<u8>, ChannelError> {
    let request_data = embedded_request(origin, api_key, version, body).map_err(malformed)?;
    let principal = principal_data(&origin.principal, origin.is_token, groups).map_err(malformed)?;
    let address = match origin.client_address.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST)) {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    let request = EnvelopeRequest {
        request_data: &request_data,
        request_principal: Some(&principal),
        client_host_address: &address,
        ..Default::default()
    };
    let envelope_version = connection.version::<EnvelopeRequest<'_>>().map_err(channel_error)?;
    let answer = connection.send_at(envelope_version, &request, timeout).await.map_err(channel_error)?;
    let response = answer.decode().map_err(channel_error)?;
    match (ErrorCode::from_code(response.error_code), response.response_data) {
        (Some(ErrorCode::None), Some(data)) => {
            let (_, body_at) = frame::read_response_head(data, api_key, version).map_err(malformed)?;
            Ok(data.get(body_at..).unwrap_or_default().to_vec())
        }
        (Some(ErrorCode::NotController), _) => Err(ChannelError::NotController),
        (Some(ErrorCode::UnsupportedVersion), _) => Err(ChannelError::Unsupported { api_key, version }),
        _ => {
            Err(ChannelError::Malformed(format!("the controller rejected it with error code {}", response.error_code)))
        }
    }
}

/// Header and body of the client's request, without the length of a frame.
fn embedded_request(origin: &RequestOrigin, api_key: i16, version: i16, body: &[u8]) -> Result<Vec<u8>, EncodeError> {
    let mut w = Writer::with_capacity(body.len() + 64);
    w.i16(api_key);
    w.i16(version);
    w.i32(0);
    w.nullable_string(false, origin.client_id.as_deref())?;
    if ApiKey::from_code(api_key).is_some_and(|key| key.request_header_version(version) >= 2) {
        w.tag_count(0);
    }
    w.raw(body);
    Ok(w.into_bytes())
}

/// A principal such as `User:alice` as DefaultPrincipalData, which begins with its version.
fn principal_data(principal: &str, token_authenticated: bool, groups: &[u8]) -> Result<Vec<u8>, EncodeError> {
    let (kind, name) = principal.split_once(':').unwrap_or(("User", principal));
    let mut w = Writer::new();
    w.i16(0);
    let mut data = DefaultPrincipalData { type_: kind, name, token_authenticated, ..Default::default() };
    if !groups.is_empty() {
        let _ = data.unknown_tagged_fields.push(GROUPS_TAG, groups);
    }
    data.encode(&mut w, 0)?;
    Ok(w.into_bytes())
}

fn malformed(error: impl std::fmt::Display) -> ChannelError {
    ChannelError::Malformed(error.to_string())
}

fn channel_error(error: ConnectionError) -> ChannelError {
    match error {
        ConnectionError::Timeout { after, .. } => {
            ChannelError::TimedOut { after_ms: i64::try_from(after.as_millis()).unwrap_or(i64::MAX) }
        }
        ConnectionError::NoCommonVersion { .. } | ConnectionError::Encode(_) | ConnectionError::Decode { .. } => {
            ChannelError::Malformed(error.to_string())
        }
        // Another node may be active by now.
        _ => ChannelError::NotController,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_embedded_request_has_the_header_of_its_version() {
        let mut origin = RequestOrigin::of_this_node("PLAINTEXT");
        origin.client_id = Some("me".into());
        for (version, body_at) in [(4, 12), (7, 13)] {
            let bytes = embedded_request(&origin, ApiKey::CreateTopics.code(), version, &[7, 8]).expect("encodes");
            let head = frame::read_request_head(&bytes).expect("a header");
            assert_eq!((head.api_key, head.api_version, head.client_id), (19, version, Some("me")));
            assert_eq!((head.body_at, &bytes[body_at..]), (body_at, &[7, 8][..]));
        }
    }

    #[test]
    fn a_principal_begins_with_its_version() {
        let bytes = principal_data("User:alice", true, &[]).expect("encodes");
        let decoded = DefaultPrincipalData::decode(&mut Reader::new(&bytes[2..]), 0).expect("decodes");
        assert_eq!((&bytes[..2], decoded.type_, decoded.name), (&[0, 0][..], "User", "alice"));
        assert!(decoded.token_authenticated);
    }
}
