//! Details of successful responses that the protocol does not define. The expected values are those of Kafka 4.4.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_env::polling::TEST_TIMEOUT;
use ottla_protocol::messages::alter_client_quotas_request::{AlterClientQuotasRequest, EntityData, EntryData};
use ottla_protocol::messages::alter_partition_reassignments_request::AlterPartitionReassignmentsRequest;
use ottla_protocol::messages::create_acls_request::{AclCreation, CreateAclsRequest};
use ottla_protocol::messages::create_topics_request::{CreatableTopic, CreateTopicsRequest};
use ottla_protocol::messages::delete_acls_request::{DeleteAclsFilter, DeleteAclsRequest};
use ottla_protocol::messages::describe_configs_request::{DescribeConfigsRequest, DescribeConfigsResource};
use ottla_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsRequest;
use ottla_protocol::messages::update_features_request::{FeatureUpdateKey, UpdateFeaturesRequest};

use crate::support::with_node;

fn with_connection(scenario: impl AsyncFnOnce(Connection)) {
    let properties = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ];
    with_node(&properties, |node| async move {
        let address = Address::parse(&node.server.address().to_string()).unwrap();
        scenario(Connection::connect(&address, &ConnectionOptions::default()).await.unwrap()).await;
    });
}

#[test]
fn error_messages_of_topics_and_features() {
    with_connection(async |connection| {
        let topics = vec![CreatableTopic { name: "t", num_partitions: 1, replication_factor: 1, ..Default::default() }];
        let response = connection.send(&CreateTopicsRequest { topics, ..Default::default() }).await.unwrap();
        assert_eq!(response.decode().unwrap().topics[0].error_message, None);

        let resources = vec![DescribeConfigsResource { resource_type: 4, resource_name: "1", ..Default::default() }];
        let response = connection.send(&DescribeConfigsRequest { resources, ..Default::default() }).await.unwrap();
        assert_eq!(response.decode().unwrap().results[0].error_message, Some(""));

        let response = connection.send(&AlterPartitionReassignmentsRequest::default()).await.unwrap();
        assert_eq!(response.decode().unwrap().error_message, None);
        let response = connection.send(&ListPartitionReassignmentsRequest::default()).await.unwrap();
        assert_eq!(response.decode().unwrap().error_message, None);

        let update = FeatureUpdateKey { feature: "group.version", max_version_level: 1, ..Default::default() };
        let request = UpdateFeaturesRequest { feature_updates: vec![update], ..Default::default() };
        let response = connection.send_at(1, &request, TEST_TIMEOUT).await.unwrap();
        let updated = response.decode().unwrap();
        assert_eq!((updated.error_message, updated.results[0].error_message), (None, Some("NONE")));
    });
}

#[test]
fn error_messages_of_acls() {
    with_connection(async |connection| {
        let creations = vec![AclCreation {
            resource_type: 2,
            resource_name: "t",
            principal: "User:u",
            host: "*",
            operation: 3,
            permission_type: 3,
            ..Default::default()
        }];
        let response = connection.send(&CreateAclsRequest { creations, ..Default::default() }).await.unwrap();
        assert_eq!(response.decode().unwrap().results[0].error_message, Some(""));

        let filters = vec![DeleteAclsFilter {
            resource_type_filter: 2,
            resource_name_filter: None,
            principal_filter: None,
            host_filter: None,
            operation: 3,
            permission_type: 3,
            ..Default::default()
        }];
        let response = connection.send(&DeleteAclsRequest { filters, ..Default::default() }).await.unwrap();
        let deleted = &response.decode().unwrap().filter_results[0];
        assert_eq!((deleted.error_message, deleted.matching_acls[0].error_message), (None, None));
    });
}

#[test]
fn a_quota_entity_has_the_client_id_before_the_user() {
    with_connection(async |connection| {
        let part = |entity_type| EntityData { entity_type, entity_name: Some("a"), ..Default::default() };
        let entries = vec![EntryData { entity: vec![part("user"), part("client-id")], ..Default::default() }];
        let response = connection.send(&AlterClientQuotasRequest { entries, ..Default::default() }).await.unwrap();
        let types: Vec<_> = response.decode().unwrap().entries[0].entity.iter().map(|part| part.entity_type).collect();
        assert_eq!(types, ["client-id", "user"]);
    });
}
