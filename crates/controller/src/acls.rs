//! CreateAcls (30) and DeleteAcls (31): ACLs in the metadata log (KIP-801). The listener has authorized the request.
//!
//! An ACL that exists already is created once: the response has no error, and the log gets no record.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_metadata::acl_hosts::HostRange;
use ottla_metadata::records::{AccessControlEntryRecord, MetadataRecord, RemoveAccessControlEntryRecord};
use ottla_protocol::acl::{
    ANY, AclBinding, AclFilter, CLUSTER_NAME, MATCH, Operation, PatternType, PermissionType, ResourceType,
};
use ottla_protocol::error_code::ErrorCode;
use ottla_protocol::ids::Uuid;
use ottla_protocol::messages::create_acls_request::{AclCreation, CreateAclsRequest};
use ottla_protocol::messages::create_acls_response::{AclCreationResult, CreateAclsResponse};
use ottla_protocol::messages::delete_acls_request::{DeleteAclsFilter, DeleteAclsRequest};
use ottla_protocol::messages::delete_acls_response::{
    DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsResponse,
};
use ottla_protocol::writer::EncodeError;

use crate::decision::{Decision, RECORDS_PER_REQUEST_MAX, Refusal, View};
use crate::features::{CIDR_ACLS_SINCE, metadata_version_name};

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}

fn no_authorizer() -> Refusal {
    Refusal::new(ErrorCode::SecurityDisabled, "No Authorizer is configured.")
}

/// Creates ACLs.
pub(crate) fn create(view: &View<'_>, request: &CreateAclsRequest<'_>, version: i16) -> Result<Decision, EncodeError> {
    let mut created: BTreeSet<Arc<AclBinding>> = BTreeSet::new();
    let mut outcomes: Vec<Result<(), Refusal>> = Vec::with_capacity(request.creations.len());
    for creation in &request.creations {
        outcomes.push(binding(view, creation).map(|acl| {
            let acl = Arc::new(acl);
            if !view.image.acls.contains(&acl) {
                created.insert(acl);
            }
        }));
    }
    if created.len() > RECORDS_PER_REQUEST_MAX {
        outcomes.fill(Err(Refusal::too_many_records("ACLs", created.len())));
        created.clear();
    }
    let records = created.iter().map(|acl| record(new_id(view), acl)).collect();
    let results = outcomes.iter().map(|outcome| match outcome {
        Ok(()) => AclCreationResult::default(),
        Err(Refusal { error, message }) => {
            AclCreationResult { error_code: error.code(), error_message: Some(message), ..Default::default() }
        }
    });
    Decision::new(records, &CreateAclsResponse { results: results.collect(), ..Default::default() }, version)
}

/// Checks a new ACL.
fn binding(view: &View<'_>, creation: &AclCreation<'_>) -> Result<AclBinding, Refusal> {
    if !view.options.has_authorizer {
        return Err(no_authorizer());
    }
    let kind = ResourceType::from_code(creation.resource_type);
    if kind == Some(ResourceType::Cluster) && creation.resource_name != CLUSTER_NAME {
        return Err(invalid(format!("The only valid name for the CLUSTER resource is {CLUSTER_NAME}")));
    }
    if creation.resource_name.is_empty() {
        return Err(invalid("Invalid empty resource name"));
    }
    let check = |is_known: bool, what: &str, code: i8| {
        let name = match (what, code) {
            (_, ANY) => "ANY",
            ("patternType", MATCH) => "MATCH",
            _ => "UNKNOWN",
        };
        if is_known { Ok(()) } else { Err(invalid(format!("Invalid {what} {name}"))) }
    };
    let (pattern, operation) = (creation.resource_pattern_type, creation.operation);
    check(kind.is_some(), "resourceType", creation.resource_type)?;
    check(PatternType::from_code(pattern).is_some(), "patternType", pattern)?;
    check(Operation::from_code(operation).is_some(), "operation", operation)?;
    let permission = creation.permission_type;
    check(PermissionType::from_code(permission).is_some(), "permissionType", permission)?;
    if !creation.principal.contains(':') {
        return Err(invalid(format!(
            "Could not parse principal from `{}` (no colon is present separating the principal type from the principal name)",
            creation.principal
        )));
    }
    check_host(view, creation.host)?;
    Ok(AclBinding {
        resource_type: creation.resource_type,
        resource_name: creation.resource_name.to_owned(),
        pattern_type: pattern,
        principal: creation.principal.to_owned(),
        host: creation.host.to_owned(),
        operation,
        permission_type: permission,
    })
}

/// Checks the host of a new ACL: a range that nobody can read would deny nothing.
fn check_host(view: &View<'_>, host: &str) -> Result<(), Refusal> {
    if host.is_empty() {
        return Err(invalid("Host pattern cannot be null or empty"));
    }
    if !host.contains('/') {
        return Ok(());
    }
    if view.image.features.metadata_version() < CIDR_ACLS_SINCE {
        let needed = metadata_version_name(CIDR_ACLS_SINCE);
        let message = format!("CIDR-based ACL host patterns require metadata version {needed} or higher.");
        return Err(Refusal::new(ErrorCode::UnsupportedVersion, message));
    }
    HostRange::from_cidr(host).map(drop).map_err(|cause| invalid(format!("Invalid CIDR notation '{host}': {cause}")))
}

fn new_id(view: &View<'_>) -> Uuid {
    loop {
        let id = Uuid::from_random_bytes((view.random)());
        if view.image.acls.get(id).is_none() {
            return id;
        }
    }
}

fn record(id: Uuid, acl: &AclBinding) -> MetadataRecord {
    let record = AccessControlEntryRecord {
        id,
        resource_type: acl.resource_type,
        resource_name: acl.resource_name.clone(),
        pattern_type: acl.pattern_type,
        principal: acl.principal.clone(),
        host: acl.host.clone(),
        operation: acl.operation,
        permission_type: acl.permission_type,
    };
    record.into()
}

/// Deletes the ACLs that match filters, and returns them.
pub(crate) fn delete(view: &View<'_>, request: &DeleteAclsRequest<'_>, version: i16) -> Result<Decision, EncodeError> {
    let mut deleted: BTreeSet<Uuid> = BTreeSet::new();
    let mut outcomes: Vec<Result<Vec<&AclBinding>, Refusal>> = Vec::with_capacity(request.filters.len());
    for filter in &request.filters {
        let found = matching(view, filter);
        deleted.extend(found.iter().flatten().map(|(id, _)| *id));
        if deleted.len() > RECORDS_PER_REQUEST_MAX {
            break;
        }
        outcomes.push(found.map(|acls| acls.into_iter().map(|(_, acl)| acl).collect()));
    }
    if deleted.len() > RECORDS_PER_REQUEST_MAX {
        let message = format!("Cannot remove more than {RECORDS_PER_REQUEST_MAX} acls in a single delete operation.");
        outcomes = vec![Err(invalid(message)); request.filters.len()];
        deleted.clear();
    }
    let records = deleted.into_iter().map(|id| RemoveAccessControlEntryRecord { id }.into()).collect();
    let filter_results = outcomes.iter().map(|outcome| match outcome {
        Ok(acls) => DeleteAclsFilterResult {
            error_message: None,
            matching_acls: acls.iter().map(|acl| deleted_acl(acl)).collect(),
            ..Default::default()
        },
        Err(Refusal { error, message }) => {
            DeleteAclsFilterResult { error_code: error.code(), error_message: Some(message), ..Default::default() }
        }
    });
    let filter_results = filter_results.collect();
    Decision::new(records, &DeleteAclsResponse { filter_results, ..Default::default() }, version)
}

fn matching<'v>(view: &View<'v>, filter: &DeleteAclsFilter<'_>) -> Result<Vec<(Uuid, &'v AclBinding)>, Refusal> {
    if !view.options.has_authorizer {
        return Err(no_authorizer());
    }
    let filter = AclFilter {
        resource_type: filter.resource_type_filter,
        resource_name: filter.resource_name_filter,
        pattern_type: filter.pattern_type_filter,
        principal: filter.principal_filter,
        host: filter.host_filter,
        operation: filter.operation,
        permission_type: filter.permission_type,
    };
    if filter.has_unknown_pattern() {
        return Err(invalid("Unknown patternFilter."));
    }
    if filter.has_unknown_entry() {
        return Err(invalid("Unknown entryFilter."));
    }
    let image = view.image;
    Ok(image.acls.iter().filter(|(_, acl)| filter.matches(acl)).map(|(id, acl)| (id, &**acl)).collect())
}

fn deleted_acl(acl: &AclBinding) -> DeleteAclsMatchingAcl<'_> {
    DeleteAclsMatchingAcl {
        error_message: None,
        resource_type: acl.resource_type,
        resource_name: &acl.resource_name,
        pattern_type: acl.pattern_type,
        principal: &acl.principal,
        host: &acl.host,
        operation: acl.operation,
        permission_type: acl.permission_type,
        ..Default::default()
    }
}

#[cfg(test)]
#[path = "acls_tests.rs"]
mod tests;
