//! Every API in every version checks the permissions of its row in the dispatch table: with an authorizer that denies
//! everything, each request returns an authorization error, and the handler asked for nothing else.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use crate::support;

use std::sync::Arc;

use ottla_broker::dispatch::APIS;
use ottla_broker::security::authorizer::{Authorizer, Operation, Permission, Requester, Resource};
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::time;
use ottla_protocol::ErrorCode;
use ottla_protocol::api::ApiKey;
use ottla_protocol::messages as m;
use parking_lot::Mutex;
use support::{NobodyHome, Rig, TOPIC, TOPIC_ID, batch, encode, with_authorizer};

/// Denies everything and records what handlers check.
#[derive(Debug, Default)]
struct DenyAll {
    checked: Mutex<Vec<Permission>>,
}

impl Authorizer for DenyAll {
    fn allows(&self, _: Requester<'_>, operation: Operation, resource: Resource<'_>) -> bool {
        self.checked.lock().push(Permission { operation, resource: resource.kind() });
        false
    }
}

/// A request with one element, so that the handler has something to authorize.
macro_rules! request {
    ($version:expr, $module:ident :: $message:ident { $($field:ident : $value:expr),* $(,)? }) => {
        encode($version, 1, &m::$module::$message { $($field: $value,)* ..Default::default() })
    };
}

/// A request to an API of topics, groups and records.
fn data_request(api: ApiKey, v: i16, record: &[u8]) -> Option<Vec<u8>> {
    use m::{
        fetch_request as f, list_offsets_request as l, offset_for_leader_epoch_request as e, produce_request as p,
    };
    let records = ottla_protocol::message::Records::Bytes(record);
    Some(match api {
        ApiKey::Produce => {
            let partition = p::PartitionProduceData { records, ..Default::default() };
            let topic = p::TopicProduceData {
                name: TOPIC,
                topic_id: TOPIC_ID,
                partition_data: vec![partition],
                ..Default::default()
            };
            request!(v, produce_request::ProduceRequest { acks: 1, topic_data: vec![topic] })
        }
        ApiKey::Fetch => {
            let partitions = vec![f::FetchPartition::default()];
            let topic = f::FetchTopic { topic: TOPIC, topic_id: TOPIC_ID, partitions, ..Default::default() };
            request!(v, fetch_request::FetchRequest { topics: vec![topic], session_epoch: -1 })
        }
        ApiKey::ListOffsets => {
            let partitions = vec![l::ListOffsetsPartition::default()];
            let topic = l::ListOffsetsTopic { name: TOPIC, partitions, ..Default::default() };
            request!(v, list_offsets_request::ListOffsetsRequest { replica_id: -1, topics: vec![topic] })
        }
        ApiKey::OffsetForLeaderEpoch => {
            let partitions = vec![e::OffsetForLeaderPartition::default()];
            let topic = e::OffsetForLeaderTopic { topic: TOPIC, partitions, ..Default::default() };
            request!(v, offset_for_leader_epoch_request::OffsetForLeaderEpochRequest { topics: vec![topic] })
        }
        ApiKey::OffsetCommit => {
            let partitions = vec![m::offset_commit_request::OffsetCommitRequestPartition::default()];
            let topic = m::offset_commit_request::OffsetCommitRequestTopic { partitions, ..Default::default() };
            request!(v, offset_commit_request::OffsetCommitRequest { group_id: "g", topics: vec![topic] })
        }
        ApiKey::OffsetFetch if v < 8 => request!(v, offset_fetch_request::OffsetFetchRequest { group_id: "g" }),
        ApiKey::OffsetFetch => request!(
            v,
            offset_fetch_request::OffsetFetchRequest {
                groups: vec![m::offset_fetch_request::OffsetFetchRequestGroup { group_id: "g", ..Default::default() }],
            }
        ),
        ApiKey::OffsetDelete => request!(v, offset_delete_request::OffsetDeleteRequest { group_id: "g" }),
        ApiKey::FindCoordinator if v < 4 => {
            request!(v, find_coordinator_request::FindCoordinatorRequest { key: "g" })
        }
        ApiKey::FindCoordinator => {
            request!(v, find_coordinator_request::FindCoordinatorRequest { coordinator_keys: vec!["g"] })
        }
        ApiKey::JoinGroup => request!(v, join_group_request::JoinGroupRequest { group_id: "g" }),
        ApiKey::Heartbeat => request!(v, heartbeat_request::HeartbeatRequest { group_id: "g" }),
        ApiKey::LeaveGroup => request!(v, leave_group_request::LeaveGroupRequest { group_id: "g" }),
        ApiKey::SyncGroup => request!(v, sync_group_request::SyncGroupRequest { group_id: "g" }),
        ApiKey::DescribeGroups => request!(v, describe_groups_request::DescribeGroupsRequest { groups: vec!["g"] }),
        ApiKey::DeleteGroups => request!(v, delete_groups_request::DeleteGroupsRequest { groups_names: vec!["g"] }),
        ApiKey::ListGroups => request!(v, list_groups_request::ListGroupsRequest {}),
        ApiKey::InitProducerId => request!(
            v,
            init_producer_id_request::InitProducerIdRequest {
                transactional_id: None,
                producer_id: -1,
                producer_epoch: -1,
            }
        ),
        ApiKey::ConsumerGroupHeartbeat => {
            request!(v, consumer_group_heartbeat_request::ConsumerGroupHeartbeatRequest { group_id: "g" })
        }
        ApiKey::ConsumerGroupDescribe => {
            request!(v, consumer_group_describe_request::ConsumerGroupDescribeRequest { group_ids: vec!["g"] })
        }
        ApiKey::StreamsGroupHeartbeat => {
            request!(v, streams_group_heartbeat_request::StreamsGroupHeartbeatRequest { group_id: "g" })
        }
        ApiKey::StreamsGroupDescribe => {
            request!(v, streams_group_describe_request::StreamsGroupDescribeRequest { group_ids: vec!["g"] })
        }
        _ if api.name().contains("Share") => return share_request(api, v),
        ApiKey::DescribeProducers => {
            let partition_indexes = vec![0];
            let topic =
                m::describe_producers_request::TopicRequest { name: TOPIC, partition_indexes, ..Default::default() };
            request!(v, describe_producers_request::DescribeProducersRequest { topics: vec![topic] })
        }
        ApiKey::DescribeTransactions => {
            request!(v, describe_transactions_request::DescribeTransactionsRequest { transactional_ids: vec!["x"] })
        }
        ApiKey::AddPartitionsToTxn if v < 4 => {
            let partitions = vec![0];
            let topic = m::add_partitions_to_txn_request::AddPartitionsToTxnTopic {
                name: TOPIC,
                partitions,
                ..Default::default()
            };
            request!(v, add_partitions_to_txn_request::AddPartitionsToTxnRequest { v3_and_below_topics: vec![topic] })
        }
        ApiKey::AddPartitionsToTxn => {
            request!(v, add_partitions_to_txn_request::AddPartitionsToTxnRequest {})
        }
        ApiKey::AddOffsetsToTxn => {
            request!(v, add_offsets_to_txn_request::AddOffsetsToTxnRequest { transactional_id: "x", group_id: "g" })
        }
        ApiKey::EndTxn => request!(v, end_txn_request::EndTxnRequest { transactional_id: "x" }),
        ApiKey::WriteTxnMarkers => {
            use m::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
            let topic = WritableTxnMarkerTopic { name: TOPIC, partition_indexes: vec![0], ..Default::default() };
            let markers = vec![WritableTxnMarker { topics: vec![topic], ..Default::default() }];
            request!(v, write_txn_markers_request::WriteTxnMarkersRequest { markers: markers })
        }
        ApiKey::TxnOffsetCommit => {
            let partitions = vec![m::txn_offset_commit_request::TxnOffsetCommitRequestPartition::default()];
            let topic = m::txn_offset_commit_request::TxnOffsetCommitRequestTopic { partitions, ..Default::default() };
            let topics = vec![topic];
            request!(
                v,
                txn_offset_commit_request::TxnOffsetCommitRequest {
                    transactional_id: "x",
                    group_id: "g",
                    topics: topics
                }
            )
        }
        ApiKey::ListTransactions => request!(v, list_transactions_request::ListTransactionsRequest {}),
        _ => return None,
    })
}

/// A request to an API of share groups.
fn share_request(api: ApiKey, v: i16) -> Option<Vec<u8>> {
    use m::{
        delete_share_group_state_request as d, initialize_share_group_state_request as i,
        read_share_group_state_request as r, read_share_group_state_summary_request as s,
        write_share_group_state_request as w,
    };
    Some(match api {
        ApiKey::ShareGroupHeartbeat => {
            request!(v, share_group_heartbeat_request::ShareGroupHeartbeatRequest { group_id: "g" })
        }
        ApiKey::ShareGroupDescribe => {
            request!(v, share_group_describe_request::ShareGroupDescribeRequest { group_ids: vec!["g"] })
        }
        ApiKey::ShareFetch => request!(v, share_fetch_request::ShareFetchRequest { group_id: Some("g") }),
        ApiKey::ShareAcknowledge => {
            request!(v, share_acknowledge_request::ShareAcknowledgeRequest { group_id: Some("g") })
        }
        ApiKey::InitializeShareGroupState => {
            let topics =
                vec![i::InitializeStateData { partitions: vec![i::PartitionData::default()], ..Default::default() }];
            request!(v, initialize_share_group_state_request::InitializeShareGroupStateRequest { topics: topics })
        }
        ApiKey::ReadShareGroupState => {
            let topics = vec![r::ReadStateData { partitions: vec![r::PartitionData::default()], ..Default::default() }];
            request!(v, read_share_group_state_request::ReadShareGroupStateRequest { topics: topics })
        }
        ApiKey::WriteShareGroupState => {
            let topics =
                vec![w::WriteStateData { partitions: vec![w::PartitionData::default()], ..Default::default() }];
            request!(v, write_share_group_state_request::WriteShareGroupStateRequest { topics: topics })
        }
        ApiKey::DeleteShareGroupState => {
            let topics =
                vec![d::DeleteStateData { partitions: vec![d::PartitionData::default()], ..Default::default() }];
            request!(v, delete_share_group_state_request::DeleteShareGroupStateRequest { topics: topics })
        }
        ApiKey::ReadShareGroupStateSummary => {
            let topics =
                vec![s::ReadStateSummaryData { partitions: vec![s::PartitionData::default()], ..Default::default() }];
            request!(v, read_share_group_state_summary_request::ReadShareGroupStateSummaryRequest { topics: topics })
        }
        ApiKey::DescribeShareGroupOffsets => {
            let groups =
                vec![m::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup::default()];
            request!(v, describe_share_group_offsets_request::DescribeShareGroupOffsetsRequest { groups: groups })
        }
        ApiKey::AlterShareGroupOffsets => {
            request!(v, alter_share_group_offsets_request::AlterShareGroupOffsetsRequest { group_id: "g" })
        }
        ApiKey::DeleteShareGroupOffsets => {
            request!(v, delete_share_group_offsets_request::DeleteShareGroupOffsetsRequest { group_id: "g" })
        }
        _ => return None,
    })
}

/// A request to an API of administrators.
fn admin_request(api: ApiKey, v: i16) -> Option<Vec<u8>> {
    use m::{alter_configs_request as a, describe_configs_request as d, incremental_alter_configs_request as i};
    use m::{alter_replica_log_dirs_request as l, delete_records_request as r};
    const TOPICS: i8 = 2;
    Some(match api {
        ApiKey::Metadata => {
            let topic = m::metadata_request::MetadataRequestTopic { name: Some(TOPIC), ..Default::default() };
            request!(v, metadata_request::MetadataRequest { topics: Some(vec![topic]) })
        }
        ApiKey::DescribeTopicPartitions => {
            let topic = m::describe_topic_partitions_request::TopicRequest { name: TOPIC, ..Default::default() };
            request!(v, describe_topic_partitions_request::DescribeTopicPartitionsRequest { topics: vec![topic] })
        }
        ApiKey::CreateTopics => {
            let topic = m::create_topics_request::CreatableTopic { name: "new", ..Default::default() };
            request!(v, create_topics_request::CreateTopicsRequest { topics: vec![topic] })
        }
        ApiKey::DeleteTopics if v < 6 => {
            request!(v, delete_topics_request::DeleteTopicsRequest { topic_names: vec![TOPIC] })
        }
        ApiKey::DeleteTopics => {
            let topic = m::delete_topics_request::DeleteTopicState { name: Some(TOPIC), ..Default::default() };
            request!(v, delete_topics_request::DeleteTopicsRequest { topics: vec![topic] })
        }
        ApiKey::CreatePartitions => {
            let topic = m::create_partitions_request::CreatePartitionsTopic { name: TOPIC, ..Default::default() };
            request!(v, create_partitions_request::CreatePartitionsRequest { topics: vec![topic] })
        }
        ApiKey::DeleteRecords => {
            let partitions = vec![r::DeleteRecordsPartition::default()];
            let topic = r::DeleteRecordsTopic { name: TOPIC, partitions, ..Default::default() };
            request!(v, delete_records_request::DeleteRecordsRequest { topics: vec![topic] })
        }
        ApiKey::DescribeConfigs => {
            let resource =
                d::DescribeConfigsResource { resource_type: TOPICS, resource_name: TOPIC, ..Default::default() };
            request!(v, describe_configs_request::DescribeConfigsRequest { resources: vec![resource] })
        }
        ApiKey::AlterConfigs => {
            let resource =
                a::AlterConfigsResource { resource_type: TOPICS, resource_name: TOPIC, ..Default::default() };
            request!(v, alter_configs_request::AlterConfigsRequest { resources: vec![resource] })
        }
        ApiKey::IncrementalAlterConfigs => {
            let resource =
                i::AlterConfigsResource { resource_type: TOPICS, resource_name: TOPIC, ..Default::default() };
            request!(v, incremental_alter_configs_request::IncrementalAlterConfigsRequest { resources: vec![resource] })
        }
        ApiKey::AlterReplicaLogDirs => {
            let topics = vec![l::AlterReplicaLogDirTopic { name: TOPIC, partitions: vec![0], ..Default::default() }];
            let dir = l::AlterReplicaLogDir { path: "/d", topics, ..Default::default() };
            request!(v, alter_replica_log_dirs_request::AlterReplicaLogDirsRequest { dirs: vec![dir] })
        }
        ApiKey::DescribeCluster => request!(
            v,
            describe_cluster_request::DescribeClusterRequest { include_cluster_authorized_operations: true }
        ),
        _ => return None,
    })
}

/// A request whose handler authorizes it whatever it contains.
fn plain_request(api: ApiKey, v: i16) -> Vec<u8> {
    match api {
        ApiKey::SaslHandshake => request!(v, sasl_handshake_request::SaslHandshakeRequest {}),
        ApiKey::SaslAuthenticate => request!(v, sasl_authenticate_request::SaslAuthenticateRequest {}),
        ApiKey::ApiVersions => request!(
            v,
            api_versions_request::ApiVersionsRequest { client_software_name: "test", client_software_version: "1" }
        ),
        ApiKey::DescribeAcls => request!(v, describe_acls_request::DescribeAclsRequest {}),
        ApiKey::CreateAcls => {
            let creations = vec![m::create_acls_request::AclCreation::default()];
            request!(v, create_acls_request::CreateAclsRequest { creations: creations })
        }
        ApiKey::DeleteAcls => {
            let filters = vec![m::delete_acls_request::DeleteAclsFilter::default()];
            request!(v, delete_acls_request::DeleteAclsRequest { filters: filters })
        }
        ApiKey::DescribeLogDirs => request!(v, describe_log_dirs_request::DescribeLogDirsRequest {}),
        ApiKey::ElectLeaders => request!(v, elect_leaders_request::ElectLeadersRequest {}),
        ApiKey::ListPartitionReassignments => {
            request!(v, list_partition_reassignments_request::ListPartitionReassignmentsRequest {})
        }
        ApiKey::DescribeClientQuotas => request!(v, describe_client_quotas_request::DescribeClientQuotasRequest {}),
        ApiKey::AlterClientQuotas => {
            let entries = vec![m::alter_client_quotas_request::EntryData::default()];
            request!(v, alter_client_quotas_request::AlterClientQuotasRequest { entries: entries })
        }
        ApiKey::DescribeUserScramCredentials => {
            request!(v, describe_user_scram_credentials_request::DescribeUserScramCredentialsRequest {})
        }
        ApiKey::AlterUserScramCredentials => {
            request!(v, alter_user_scram_credentials_request::AlterUserScramCredentialsRequest {})
        }
        ApiKey::CreateDelegationToken => {
            request!(v, create_delegation_token_request::CreateDelegationTokenRequest {})
        }
        ApiKey::RenewDelegationToken => request!(v, renew_delegation_token_request::RenewDelegationTokenRequest {}),
        ApiKey::ExpireDelegationToken => request!(v, expire_delegation_token_request::ExpireDelegationTokenRequest {}),
        ApiKey::DescribeDelegationToken => {
            request!(v, describe_delegation_token_request::DescribeDelegationTokenRequest {})
        }
        ApiKey::GetTelemetrySubscriptions => {
            request!(v, get_telemetry_subscriptions_request::GetTelemetrySubscriptionsRequest {})
        }
        ApiKey::PushTelemetry => request!(v, push_telemetry_request::PushTelemetryRequest {}),
        ApiKey::ListConfigResources => request!(v, list_config_resources_request::ListConfigResourcesRequest {}),
        ApiKey::Vote => request!(v, vote_request::VoteRequest {}),
        ApiKey::BeginQuorumEpoch => request!(v, begin_quorum_epoch_request::BeginQuorumEpochRequest {}),
        ApiKey::EndQuorumEpoch => request!(v, end_quorum_epoch_request::EndQuorumEpochRequest {}),
        ApiKey::FetchSnapshot => request!(v, fetch_snapshot_request::FetchSnapshotRequest {}),
        ApiKey::DescribeQuorum => request!(v, describe_quorum_request::DescribeQuorumRequest {}),
        ApiKey::AlterPartition => request!(v, alter_partition_request::AlterPartitionRequest {}),
        ApiKey::Envelope => request!(v, envelope_request::EnvelopeRequest {}),
        ApiKey::BrokerRegistration => request!(v, broker_registration_request::BrokerRegistrationRequest {}),
        ApiKey::BrokerHeartbeat => request!(v, broker_heartbeat_request::BrokerHeartbeatRequest {}),
        ApiKey::UnregisterBroker => request!(v, unregister_broker_request::UnregisterBrokerRequest {}),
        ApiKey::UnregisterController => {
            request!(v, unregister_controller_request::UnregisterControllerRequest {})
        }
        ApiKey::AllocateProducerIds => request!(v, allocate_producer_ids_request::AllocateProducerIdsRequest {}),
        ApiKey::ControllerRegistration => {
            request!(v, controller_registration_request::ControllerRegistrationRequest {})
        }
        ApiKey::AssignReplicasToDirs => {
            request!(v, assign_replicas_to_dirs_request::AssignReplicasToDirsRequest {})
        }
        ApiKey::UpdateFeatures => request!(v, update_features_request::UpdateFeaturesRequest {}),
        ApiKey::AlterPartitionReassignments => {
            request!(v, alter_partition_reassignments_request::AlterPartitionReassignmentsRequest {})
        }
        ApiKey::AddRaftVoter => request!(v, add_raft_voter_request::AddRaftVoterRequest {}),
        ApiKey::RemoveRaftVoter => request!(v, remove_raft_voter_request::RemoveRaftVoterRequest {}),
        ApiKey::UpdateRaftVoter => request!(v, update_raft_voter_request::UpdateRaftVoterRequest {}),
        other => panic!("add a request for {} that its handler has to authorize", other.name()),
    }
}

/// APIs that omit what the principal may not see, instead of an error.
const WITHOUT_ERROR: [ApiKey; 2] = [ApiKey::ListGroups, ApiKey::DescribeCluster];

/// APIs that refuse the clients of this test before they check permissions, since none has authenticated.
const FOR_AUTHENTICATED: [ApiKey; 2] = [ApiKey::CreateDelegationToken, ApiKey::DescribeDelegationToken];

/// Number of authorization errors that an API has returned.
fn refusals(rig: &Rig, api: ApiKey) -> u64 {
    let codes = [
        ErrorCode::TopicAuthorizationFailed,
        ErrorCode::GroupAuthorizationFailed,
        ErrorCode::ClusterAuthorizationFailed,
        ErrorCode::TransactionalIdAuthorizationFailed,
    ];
    codes.into_iter().map(|code| rig.broker.server.counters.errors(api, code)).sum()
}

#[test]
fn every_api_checks_the_permissions_of_its_row() {
    let authorizer = Arc::new(DenyAll::default());
    with_authorizer(Arc::clone(&authorizer) as _, Arc::new(NobodyHome), &[1], &[], |rig| async move {
        let record = batch("x");
        let mut wrong = Vec::new();
        for row in APIS {
            // Produce 0 to 2 are advertised, but have no definition.
            for version in row.key.min_version()..=row.max {
                let name = format!("{} {version}", row.key.name());
                let client = if row.on_broker { rig.connect().await } else { rig.connect_to_controller().await };
                let request = data_request(row.key, version, &record).or_else(|| admin_request(row.key, version));
                let request = request.unwrap_or_else(|| plain_request(row.key, version));
                authorizer.checked.lock().clear();
                let before = refusals(&rig, row.key);
                client.stream.write_all(&request).await.unwrap();
                let mut size = [0; 4];
                let response = time::timeout(TEST_TIMEOUT, client.stream.read_exact(&mut size)).await;
                if !matches!(response, Ok(Ok(_))) {
                    wrong.push(format!("{name} has no response"));
                    continue;
                }
                let checked = authorizer.checked.lock().clone();
                let permissions = if FOR_AUTHENTICATED.contains(&row.key) { &[] } else { row.permissions };
                assert_eq!(checked.is_empty(), permissions.is_empty(), "{name}: {checked:?}");
                for permission in checked {
                    assert!(permissions.contains(&permission), "{name}: {permission}");
                }
                let is_refused = refusals(&rig, row.key) > before;
                let expected = !permissions.is_empty() && !WITHOUT_ERROR.contains(&row.key);
                if is_refused != expected {
                    wrong.push(format!("{name}: authorization error: {is_refused}"));
                }
            }
        }
        assert_eq!(wrong, [""; 0]);
    });
}
