//! ACLs are created once, checked, and deleted by filters.

use super::*;
use crate::testing::{Cluster, decode};

const VERSION: i16 = 3;

fn cluster() -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.options.has_authorizer = true;
    cluster
}

fn creation(name: &str) -> AclCreation<'_> {
    AclCreation {
        resource_type: ResourceType::Topic.code(),
        resource_name: name,
        resource_pattern_type: PatternType::Literal.code(),
        principal: "User:alice",
        host: "*",
        operation: Operation::Read.code(),
        permission_type: PermissionType::Allow.code(),
        ..Default::default()
    }
}

/// Creates ACLs. Returns the error code and message of each, and the number of records.
fn create_all(cluster: &mut Cluster, creations: Vec<AclCreation<'_>>) -> (Vec<(i16, String)>, usize) {
    let request = CreateAclsRequest { creations, ..Default::default() };
    let (body, records) = cluster.run(|view| create(view, &request, VERSION));
    let response: CreateAclsResponse<'_> = decode(&body, VERSION);
    let results = response.results.iter().map(|r| (r.error_code, r.error_message.unwrap_or_default().to_owned()));
    (results.collect(), records.len())
}

/// Deletes ACLs by the name of a topic. Returns the error code and the names of the deleted ones, and the number of
/// records.
fn delete_by(cluster: &mut Cluster, filter: DeleteAclsFilter<'_>) -> (i16, Vec<String>, usize) {
    let request = DeleteAclsRequest { filters: vec![filter], ..Default::default() };
    let (body, records) = cluster.run(|view| delete(view, &request, VERSION));
    let response: DeleteAclsResponse<'_> = decode(&body, VERSION);
    let result = &response.filter_results[0];
    let names = result.matching_acls.iter().map(|acl| acl.resource_name.to_owned()).collect();
    (result.error_code, names, records.len())
}

fn everything() -> DeleteAclsFilter<'static> {
    DeleteAclsFilter {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    }
}

#[test]
fn an_acl_is_created_once() {
    let mut cluster = cluster();
    let (results, records) = create_all(&mut cluster, vec![creation("a"), creation("a"), creation("b")]);
    assert_eq!((results, records), (vec![(0, String::new()); 3], 2));
    let (results, records) = create_all(&mut cluster, vec![creation("b")]);
    assert_eq!((results, records), (vec![(0, String::new())], 0));
    assert_eq!(cluster.image.acls.len(), 2);
}

#[test]
fn invalid_acls_are_refused_one_by_one() {
    let mut cluster = cluster();
    let invalid = [
        (AclCreation { resource_type: 4, ..creation("c") }, "The only valid name for the CLUSTER resource is"),
        (creation(""), "Invalid empty resource name"),
        (AclCreation { resource_type: ANY, ..creation("c") }, "Invalid resourceType ANY"),
        (AclCreation { resource_pattern_type: MATCH, ..creation("c") }, "Invalid patternType MATCH"),
        (AclCreation { operation: 77, ..creation("c") }, "Invalid operation UNKNOWN"),
        (AclCreation { permission_type: ANY, ..creation("c") }, "Invalid permissionType ANY"),
        (AclCreation { principal: "alice", ..creation("c") }, "Could not parse principal from `alice`"),
    ];
    let (creations, reasons): (Vec<_>, Vec<_>) = invalid.into_iter().chain([(creation("good"), "")]).unzip();
    let (results, records) = create_all(&mut cluster, creations);
    assert_eq!(records, 1, "the valid one");
    for ((code, message), reason) in results.iter().zip(reasons) {
        let expected = if reason.is_empty() { ErrorCode::None } else { ErrorCode::InvalidRequest };
        assert_eq!(*code, expected.code(), "{message}");
        assert!(message.starts_with(reason), "{message}");
    }
}

#[test]
fn acls_are_deleted_by_a_filter() {
    let mut cluster = cluster();
    create_all(&mut cluster, vec![creation("a"), creation("*"), creation("b")]);
    let matching_a = DeleteAclsFilter { resource_name_filter: Some("a"), pattern_type_filter: MATCH, ..everything() };
    assert_eq!(delete_by(&mut cluster, matching_a), (0, vec!["*".to_owned(), "a".to_owned()], 2));
    let unknown = DeleteAclsFilter { operation: 99, ..everything() };
    assert_eq!(delete_by(&mut cluster, unknown), (ErrorCode::InvalidRequest.code(), vec![], 0));
    assert_eq!(delete_by(&mut cluster, everything()), (0, vec!["b".to_owned()], 1));
    assert!(cluster.image.acls.is_empty());
}

#[test]
fn a_request_changes_a_bounded_number_of_acls() {
    let mut cluster = cluster();
    let names: Vec<String> = (0..=RECORDS_PER_REQUEST_MAX).map(|number| number.to_string()).collect();
    let (first, last) = names.split_at(RECORDS_PER_REQUEST_MAX);
    let (results, records) = create_all(&mut cluster, names.iter().map(|name| creation(name)).collect());
    assert_eq!((results[0].0, records), (ErrorCode::PolicyViolation.code(), 0));
    create_all(&mut cluster, first.iter().map(|name| creation(name)).collect());
    create_all(&mut cluster, last.iter().map(|name| creation(name)).collect());
    assert_eq!(delete_by(&mut cluster, everything()), (ErrorCode::InvalidRequest.code(), vec![], 0));
    assert_eq!(cluster.image.acls.len(), RECORDS_PER_REQUEST_MAX + 1);
}

#[test]
fn a_cluster_without_an_authorizer_has_no_acls() {
    let mut cluster = Cluster::new(1);
    let (results, records) = create_all(&mut cluster, vec![creation("a")]);
    assert_eq!((results[0].0, records), (ErrorCode::SecurityDisabled.code(), 0));
    assert_eq!(delete_by(&mut cluster, everything()).0, ErrorCode::SecurityDisabled.code());
}

#[test]
fn a_range_of_addresses_is_checked_and_needs_its_metadata_version() {
    let from = |host| AclCreation { host, ..creation("orders") };
    let (results, records) = create_all(&mut cluster(), vec![from("10.0.0.0/8"), from("10.0.0.0/33"), from("")]);
    let refused = |message: &str| (ErrorCode::InvalidRequest.code(), message.to_owned());
    let too_long = refused("Invalid CIDR notation '10.0.0.0/33': the prefix length must be between 0 and 32");
    assert_eq!(results, [(0, String::new()), too_long, refused("Host pattern cannot be null or empty")]);
    assert_eq!(records, 1);
    let mut older = cluster();
    let (name, feature_level) = (crate::features::METADATA_VERSION.to_owned(), CIDR_ACLS_SINCE - 1);
    older.apply(&[ottla_metadata::records::FeatureLevelRecord { name, feature_level }.into()]);
    let (results, records) = create_all(&mut older, vec![from("10.0.0.0/8")]);
    let message = "CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.".to_owned();
    assert_eq!((results, records), (vec![(ErrorCode::UnsupportedVersion.code(), message)], 0));
}
