//! Reads the results of administrative requests from their responses.

use ottla_protocol::Uuid;
use ottla_protocol::api::ApiKey;
use ottla_protocol::messages::{
    add_raft_voter_response::AddRaftVoterResponse, alter_client_quotas_response::AlterClientQuotasResponse,
    alter_configs_response::AlterConfigsResponse,
    alter_partition_reassignments_response::AlterPartitionReassignmentsResponse,
    alter_replica_log_dirs_response::AlterReplicaLogDirsResponse,
    alter_share_group_offsets_response::AlterShareGroupOffsetsResponse,
    alter_user_scram_credentials_response::AlterUserScramCredentialsResponse, create_acls_response::CreateAclsResponse,
    create_delegation_token_response::CreateDelegationTokenResponse,
    create_partitions_response::CreatePartitionsResponse, create_topics_response::CreateTopicsResponse,
    delete_acls_response::DeleteAclsResponse, delete_groups_response::DeleteGroupsResponse,
    delete_records_response::DeleteRecordsResponse,
    delete_share_group_offsets_response::DeleteShareGroupOffsetsResponse, delete_topics_response::DeleteTopicsResponse,
    elect_leaders_response::ElectLeadersResponse, expire_delegation_token_response::ExpireDelegationTokenResponse,
    incremental_alter_configs_response::IncrementalAlterConfigsResponse, offset_delete_response::OffsetDeleteResponse,
    remove_raft_voter_response::RemoveRaftVoterResponse, renew_delegation_token_response::RenewDelegationTokenResponse,
    unregister_broker_response::UnregisterBrokerResponse, unregister_controller_response::UnregisterControllerResponse,
    update_features_response::UpdateFeaturesResponse,
};
use ottla_protocol::reader::DecodeError;

use super::changes::Changes;
use super::requests::{config_type, quota_entity};
use crate::forward::decode;

/// Notes the result of each resource.
pub(super) fn read(changes: &mut Changes, body: &[u8]) -> Result<(), DecodeError> {
    let version = changes.version;
    match changes.api {
        ApiKey::CreateTopics => {
            let response: CreateTopicsResponse<'_> = decode(body, version)?;
            response.topics.iter().for_each(|result| changes.result("Topic", result.name, result.error_code));
        }
        ApiKey::DeleteTopics => {
            let response: DeleteTopicsResponse<'_> = decode(body, version)?;
            for result in &response.responses {
                let id = ("TopicId", result.topic_id.to_string());
                let (kind, name) = result
                    .name
                    .filter(|_| result.topic_id == Uuid::default() || !changes.contains(&id))
                    .map_or((id.0, &*id.1), |name| ("Topic", name));
                changes.result(kind, name, result.error_code);
            }
        }
        ApiKey::DeleteRecords => {
            let response: DeleteRecordsResponse<'_> = decode(body, version)?;
            for topic in &response.topics {
                topic.partitions.iter().for_each(|result| changes.result("Topic", topic.name, result.error_code));
            }
        }
        ApiKey::CreatePartitions => {
            let response: CreatePartitionsResponse<'_> = decode(body, version)?;
            response.results.iter().for_each(|result| changes.result("Topic", result.name, result.error_code));
        }
        ApiKey::AlterPartitionReassignments => {
            let response: AlterPartitionReassignmentsResponse<'_> = decode(body, version)?;
            for topic in &response.responses {
                topic.partitions.iter().for_each(|result| changes.result("Topic", topic.name, result.error_code));
            }
            changes.default_result(response.error_code);
        }
        ApiKey::AlterReplicaLogDirs => {
            let response: AlterReplicaLogDirsResponse<'_> = decode(body, version)?;
            for topic in &response.results {
                topic.partitions.iter().for_each(|result| changes.result("Topic", topic.topic_name, result.error_code));
            }
        }
        ApiKey::ElectLeaders => {
            let response: ElectLeadersResponse<'_> = decode(body, version)?;
            for topic in &response.replica_election_results {
                topic
                    .partition_result
                    .iter()
                    .for_each(|result| changes.result("Topic", topic.topic, result.error_code));
            }
            // Version 0 has no error code for the whole request, so a denial can look like an empty success.
            let mut results = response.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
            if version > 0 || results.any(|result| result.error_code == 0) {
                changes.default_result(response.error_code);
            }
        }
        ApiKey::AlterConfigs => {
            let response: AlterConfigsResponse<'_> = decode(body, version)?;
            response.responses.iter().for_each(|result| {
                changes.result(config_type(result.resource_type), result.resource_name, result.error_code)
            });
        }
        ApiKey::IncrementalAlterConfigs => {
            let response: IncrementalAlterConfigsResponse<'_> = decode(body, version)?;
            response.responses.iter().for_each(|result| {
                changes.result(config_type(result.resource_type), result.resource_name, result.error_code)
            });
        }
        ApiKey::AlterClientQuotas => {
            let response: AlterClientQuotasResponse<'_> = decode(body, version)?;
            for entry in &response.entries {
                let entity = quota_entity(entry.entity.iter().map(|part| (part.entity_type, part.entity_name)));
                changes.result("Quota", &entity, entry.error_code);
            }
        }
        ApiKey::CreateAcls => {
            let response: CreateAclsResponse<'_> = decode(body, version)?;
            for (index, result) in response.results.iter().enumerate() {
                changes.result("Acl", &index.to_string(), result.error_code);
            }
        }
        ApiKey::DeleteAcls => {
            let response: DeleteAclsResponse<'_> = decode(body, version)?;
            deleted_acls(changes, &response);
        }
        ApiKey::AlterUserScramCredentials => {
            let response: AlterUserScramCredentialsResponse<'_> = decode(body, version)?;
            response.results.iter().for_each(|result| changes.result("User", result.user, result.error_code));
        }
        ApiKey::CreateDelegationToken => {
            let response: CreateDelegationTokenResponse<'_> = decode(body, version)?;
            changes.set_resource(response.token_id);
            changes.default_result(response.error_code);
        }
        ApiKey::RenewDelegationToken => {
            changes.default_result(decode::<RenewDelegationTokenResponse<'_>>(body, version)?.error_code)
        }
        ApiKey::ExpireDelegationToken => {
            changes.default_result(decode::<ExpireDelegationTokenResponse<'_>>(body, version)?.error_code)
        }
        ApiKey::DeleteGroups => {
            let response: DeleteGroupsResponse<'_> = decode(body, version)?;
            response.results.iter().for_each(|result| changes.result("Group", result.group_id, result.error_code));
        }
        ApiKey::OffsetDelete => {
            let response: OffsetDeleteResponse<'_> = decode(body, version)?;
            response
                .topics
                .iter()
                .flat_map(|topic| &topic.partitions)
                .for_each(|result| changes.result_of_all(result.error_code));
            changes.default_result(response.error_code);
        }
        ApiKey::AlterShareGroupOffsets => {
            let response: AlterShareGroupOffsetsResponse<'_> = decode(body, version)?;
            response
                .responses
                .iter()
                .flat_map(|topic| &topic.partitions)
                .for_each(|result| changes.result_of_all(result.error_code));
            changes.default_result(response.error_code);
        }
        ApiKey::DeleteShareGroupOffsets => {
            let response: DeleteShareGroupOffsetsResponse<'_> = decode(body, version)?;
            response.responses.iter().for_each(|result| changes.result_of_all(result.error_code));
            changes.default_result(response.error_code);
        }
        ApiKey::UpdateFeatures => {
            let response: UpdateFeaturesResponse<'_> = decode(body, version)?;
            response.results.iter().for_each(|result| changes.result("Feature", result.feature, result.error_code));
            changes.default_result(response.error_code);
        }
        ApiKey::UnregisterBroker => {
            changes.default_result(decode::<UnregisterBrokerResponse<'_>>(body, version)?.error_code)
        }
        ApiKey::UnregisterController => {
            changes.default_result(decode::<UnregisterControllerResponse<'_>>(body, version)?.error_code)
        }
        ApiKey::AddRaftVoter => changes.default_result(decode::<AddRaftVoterResponse<'_>>(body, version)?.error_code),
        ApiKey::RemoveRaftVoter => {
            changes.default_result(decode::<RemoveRaftVoterResponse<'_>>(body, version)?.error_code)
        }
        _ => {}
    }
    Ok(())
}

/// Replaces each accepted filter with the ACLs that it has matched.
fn deleted_acls(changes: &mut Changes, response: &DeleteAclsResponse<'_>) {
    for (index, filter) in response.filter_results.iter().enumerate() {
        match filter.error_code {
            0 => changes.remove(&("Acl", index.to_string())),
            code => changes.result("Acl", &index.to_string(), code),
        }
    }
    for (index, acl) in response.filter_results.iter().flat_map(|filter| &filter.matching_acls).enumerate() {
        let (id, codes) =
            (format!("match {index}"), [acl.resource_type, acl.pattern_type, acl.operation, acl.permission_type]);
        changes.add_acl(&id, codes, [acl.resource_name, acl.principal, acl.host].map(Some));
        changes.result("Acl", &id, acl.error_code);
    }
}

#[cfg(test)]
mod tests {
    use ottla_audit::{Event, Outcome};

    use super::*;

    #[test]
    fn an_election_without_any_error_code_is_no_success() {
        let mut changes = Changes::new(ApiKey::ElectLeaders, 0, Event::default(), None);
        changes.add("Topic", "orders", []);
        // No throttle time and no results.
        read(&mut changes, &[0; 8]).unwrap();
        assert_eq!(changes.into_events().map(|event| event.outcome).collect::<Vec<_>>(), [Outcome::Failed]);
    }
}
