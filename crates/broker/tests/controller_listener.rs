//! Controller listeners: a request needs authorization before the broker forwards it to the controller.

use crate::support;

use std::sync::Arc;

use ottla_broker::dispatch::{APIS, SchedulingClass, row_of};
use ottla_broker::security::authorizer::{Authorizer, Operation, Requester, Resource};
use ottla_metadata::CommittedBatch;
use ottla_metadata::controller_channel::{ChannelResponse, ControllerChannel, RequestOrigin};
use ottla_metadata::records::ConfigRecord;
use ottla_protocol::ErrorCode;
use ottla_protocol::api::ApiKey;
use ottla_protocol::message::Message;
use ottla_protocol::messages::add_raft_voter_request::AddRaftVoterRequest;
use ottla_protocol::messages::allocate_producer_ids_request::AllocateProducerIdsRequest;
use ottla_protocol::messages::alter_configs_request::{AlterConfigsRequest, AlterConfigsResource, AlterableConfig};
use ottla_protocol::messages::alter_configs_response::AlterConfigsResponse;
use ottla_protocol::messages::alter_partition_reassignments_request::AlterPartitionReassignmentsRequest;
use ottla_protocol::messages::alter_partition_request::AlterPartitionRequest;
use ottla_protocol::messages::assign_replicas_to_dirs_request::AssignReplicasToDirsRequest;
use ottla_protocol::messages::begin_quorum_epoch_request::BeginQuorumEpochRequest;
use ottla_protocol::messages::broker_heartbeat_request::BrokerHeartbeatRequest;
use ottla_protocol::messages::broker_registration_request::BrokerRegistrationRequest;
use ottla_protocol::messages::controller_registration_request::ControllerRegistrationRequest;
use ottla_protocol::messages::describe_cluster_request::DescribeClusterRequest;
use ottla_protocol::messages::describe_cluster_response::DescribeClusterResponse;
use ottla_protocol::messages::end_quorum_epoch_request::EndQuorumEpochRequest;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use ottla_protocol::messages::fetch_response::FetchResponse;
use ottla_protocol::messages::fetch_snapshot_request::FetchSnapshotRequest;
use ottla_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsRequest;
use ottla_protocol::messages::remove_raft_voter_request::RemoveRaftVoterRequest;
use ottla_protocol::messages::unregister_broker_request::UnregisterBrokerRequest;
use ottla_protocol::messages::unregister_controller_request::UnregisterControllerRequest;
use ottla_protocol::messages::update_raft_voter_request::UpdateRaftVoterRequest;
use ottla_protocol::messages::vote_request::VoteRequest;
use ottla_protocol::writer::Writer;
use parking_lot::Mutex;
use support::{Client, decode, with_authorizer, with_controller};

const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;

/// A controller that answers DescribeCluster with controller 7, in the versions that have controllers.
#[derive(Default)]
struct SevenLeads {
    asked: Mutex<Vec<(i16, String)>>,
}

impl ControllerChannel for SevenLeads {
    fn request<'a>(&'a self, context: RequestOrigin, api_key: i16, version: i16, _: Vec<u8>) -> ChannelResponse<'a> {
        if api_key == ApiKey::DescribeCluster.code() {
            self.asked.lock().push((version, context.listener));
        }
        let response = match version {
            0 => DescribeClusterResponse {
                error_code: ErrorCode::MismatchedEndpointType.code(),
                ..DescribeClusterResponse::default()
            },
            _ => DescribeClusterResponse { endpoint_type: 2, controller_id: 7, ..DescribeClusterResponse::default() },
        };
        let mut w = Writer::new();
        response.encode(&mut w, version).expect("encodes");
        Box::pin(async move { Ok(w.into_bytes()) })
    }
}

/// Denies every operation, and records the operations in the format of the dispatch table.
#[derive(Debug, Default)]
struct DenyAll {
    asked: Mutex<Vec<String>>,
}

impl Authorizer for DenyAll {
    fn allows(&self, _: Requester<'_>, operation: Operation, resource: Resource<'_>) -> bool {
        self.asked.lock().push(format!("{operation:?} on {resource:?}"));
        false
    }
}

async fn ask<'a, M: Message<'a>>(client: &Client, version: i16, request: &M) -> Vec<u8> {
    client.send(version, 1, request).await;
    client.receive().await.1
}

/// The top-level error code of a response, `at` bytes after its header.
fn top_level(answer: &[u8], at: usize) -> i16 {
    i16::from_be_bytes([answer[at], answer[at + 1]])
}

#[test]
fn describe_cluster_returns_the_controllers() {
    let controller = Arc::new(SevenLeads::default());
    with_controller(Arc::clone(&controller) as _, &[1], &[], |rig| async move {
        let client = rig.connect_to_controller().await;
        let answer = ask(&client, 0, &DescribeClusterRequest { endpoint_type: 1, ..Default::default() }).await;
        let response: DescribeClusterResponse<'_> = decode(&answer, 0, true);
        assert_eq!(response.error_code, ErrorCode::MismatchedEndpointType.code());
        let request = DescribeClusterRequest {
            endpoint_type: 2,
            include_cluster_authorized_operations: true,
            ..DescribeClusterRequest::default()
        };
        let answer = ask(&client, 2, &request).await;
        let response: DescribeClusterResponse<'_> = decode(&answer, 2, true);
        assert_eq!((response.error_code, response.endpoint_type, response.controller_id), (0, 2, 7));
        assert_ne!(response.cluster_authorized_operations, i32::MIN, "added here");
        let asked = controller.asked.lock().clone();
        assert_eq!(asked, [(0, "CONTROLLER".to_owned()), (2, "CONTROLLER".to_owned())]);
    });
}

#[test]
fn quorum_requests_need_cluster_action() {
    let authorizer = Arc::new(DenyAll::default());
    with_authorizer(Arc::clone(&authorizer) as _, Arc::new(SevenLeads::default()), &[1], &[], |rig| async move {
        let client = rig.connect_to_controller().await;
        let asked = || std::mem::take(&mut *authorizer.asked.lock());
        let mut forwarded = vec![];
        // Flexible versions have tagged fields in the header, and FetchSnapshot a throttle time.
        for (api, answer, at) in [
            (
                ApiKey::AlterPartitionReassignments,
                ask(&client, 0, &AlterPartitionReassignmentsRequest::default()).await,
                5,
            ),
            (
                ApiKey::ListPartitionReassignments,
                ask(&client, 0, &ListPartitionReassignmentsRequest::default()).await,
                5,
            ),
            (ApiKey::Vote, ask(&client, 2, &VoteRequest::default()).await, 1),
            (ApiKey::BeginQuorumEpoch, ask(&client, 1, &BeginQuorumEpochRequest::default()).await, 1),
            (ApiKey::EndQuorumEpoch, ask(&client, 1, &EndQuorumEpochRequest::default()).await, 1),
            (ApiKey::AlterPartition, ask(&client, 3, &AlterPartitionRequest::default()).await, 5),
            (ApiKey::FetchSnapshot, ask(&client, 1, &FetchSnapshotRequest::default()).await, 5),
            (ApiKey::BrokerRegistration, ask(&client, 4, &BrokerRegistrationRequest::default()).await, 5),
            (ApiKey::BrokerHeartbeat, ask(&client, 1, &BrokerHeartbeatRequest::default()).await, 5),
            (ApiKey::UnregisterBroker, ask(&client, 0, &UnregisterBrokerRequest::default()).await, 5),
            (ApiKey::AllocateProducerIds, ask(&client, 0, &AllocateProducerIdsRequest::default()).await, 5),
            (ApiKey::ControllerRegistration, ask(&client, 0, &ControllerRegistrationRequest::default()).await, 5),
            (ApiKey::AssignReplicasToDirs, ask(&client, 0, &AssignReplicasToDirsRequest::default()).await, 5),
            (ApiKey::AddRaftVoter, ask(&client, 1, &AddRaftVoterRequest::default()).await, 5),
            (ApiKey::RemoveRaftVoter, ask(&client, 0, &RemoveRaftVoterRequest::default()).await, 5),
            (ApiKey::UpdateRaftVoter, ask(&client, 0, &UpdateRaftVoterRequest::default()).await, 5),
            (ApiKey::UnregisterController, ask(&client, 0, &UnregisterControllerRequest::default()).await, 5),
        ] {
            assert_eq!(top_level(&answer, at), CLUSTER_AUTHORIZATION_FAILED, "{}", api.name());
            forwarded.push((api, row_of(api).expect("in the table").permissions[0].to_string()));
        }
        let operations: Vec<_> = forwarded.iter().map(|(_, operation)| operation.clone()).collect();
        assert_eq!(asked(), operations, "each API checks the operation of its row");
        let lines: Vec<_> =
            APIS.iter().filter(|row| row.class == SchedulingClass::Forward).map(|row| row.key).collect();
        assert_eq!(
            lines,
            forwarded.iter().map(|(api, _)| *api).collect::<Vec<_>>(),
            "the test covers every forwarded API"
        );
        for version in [4, 17] {
            let partitions = vec![FetchPartition::default()];
            let topic = FetchTopic { topic: "__cluster_metadata", partitions, ..FetchTopic::default() };
            let topic = if version < 13 { topic } else { FetchTopic { topic: "", ..topic } };
            let request = FetchRequest { topics: vec![topic], ..FetchRequest::default() };
            let answer = ask(&client, version, &request).await;
            let response: FetchResponse<'_> = decode(&answer, version, version >= 12);
            let code = response.responses.first().map_or(response.error_code, |t| t.partitions[0].error_code);
            assert_eq!(code, CLUSTER_AUTHORIZATION_FAILED, "version {version}");
            assert_eq!(asked(), ["ClusterAction on Cluster"]);
        }
    });
}

#[test]
fn a_client_of_a_controller_can_uncordon_directories_but_not_cordon_them() {
    support::with_broker(&[1], &[], |rig| async move {
        let (resource_type, name) = (4, "cordoned.log.dirs");
        let stored =
            ConfigRecord { resource_type, resource_name: "2".into(), name: name.into(), value: Some("/a, /b".into()) };
        rig.loader
            .load_batches([CommittedBatch { last_offset: 11, epoch: 1, records: vec![stored.into()] }])
            .expect("loaded");
        let client = rig.connect_to_controller().await;
        // The controller of this test never responds.
        let allowed = ErrorCode::NotController;
        for (value, code) in [("/b", allowed), ("", allowed), ("/b,/c", ErrorCode::InvalidConfig)] {
            let configs = vec![AlterableConfig { name, value: Some(value), ..Default::default() }];
            let resources =
                vec![AlterConfigsResource { resource_type, resource_name: "2", configs, ..Default::default() }];
            client.send(2, 1, &AlterConfigsRequest { resources, ..Default::default() }).await;
            let (_, answer) = client.receive().await;
            assert_eq!(
                decode::<AlterConfigsResponse<'_>>(&answer, 2, true).responses[0].error_code,
                code.code(),
                "{value}"
            );
        }
    });
}
