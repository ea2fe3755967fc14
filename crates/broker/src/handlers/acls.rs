//! DescribeAcls (29), CreateAcls (30) and DeleteAcls (31), versions 1-3. The controller changes ACLs; every node
//! describes those that it applies.
//!
//! * Describe on the cluster for DescribeAcls, Alter on the cluster for the others: else CLUSTER_AUTHORIZATION_FAILED.
//! * Without `authorizer.class.name`: SECURITY_DISABLED.
//! * The controller returns INVALID_REQUEST for an ACL or filter with an unknown code. DescribeAcls finds nothing then.
//! * No response from the controller: REQUEST_TIMED_OUT for each ACL or filter.

use ottla_protocol::ErrorCode;
use ottla_protocol::acl::{AclBinding, AclFilter};
use ottla_protocol::api::ApiKey;
use ottla_protocol::messages::create_acls_request::CreateAclsRequest;
use ottla_protocol::messages::create_acls_response::{AclCreationResult, CreateAclsResponse};
use ottla_protocol::messages::delete_acls_request::DeleteAclsRequest;
use ottla_protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsResponse};
use ottla_protocol::messages::describe_acls_request::DescribeAclsRequest;
use ottla_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource, DescribeAclsResponse};

use super::controller_errors::{ask, sentence};
use crate::context::{CloseReason, HandlerResult, RequestContext};
use crate::forward;
use crate::security::authorizer::{Operation, Resource};
use crate::security::groups;

pub(crate) async fn handle(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    match cx.api {
        ApiKey::CreateAcls => create(cx).await,
        ApiKey::DeleteAcls => delete(cx).await,
        _ => describe(cx),
    }
}

/// Whether the principal may change the ACLs.
fn check_change(cx: &RequestContext) -> Result<(), ErrorCode> {
    if !cx.authorized(Operation::Alter, Resource::Cluster) {
        return Err(ErrorCode::ClusterAuthorizationFailed);
    }
    if cx.server.config.authorizer_class_name.is_empty() { Err(ErrorCode::SecurityDisabled) } else { Ok(()) }
}

fn message(code: ErrorCode) -> Option<&'static str> {
    if code == ErrorCode::SecurityDisabled { Some("No Authorizer is configured.") } else { sentence(code) }
}

/// The reason why some brokers would not enforce an ACL that denies a group.
fn why_unenforced(cx: &RequestContext, request: &CreateAclsRequest<'_>) -> Option<String> {
    request.creations.iter().find_map(|acl| groups::denied_group(acl.principal, acl.permission_type))?;
    let broker = groups::broker_without_groups(&cx.server.image())?;
    Some(format!(
        "broker {broker} would ignore an ACL that denies a group: every broker must run Ottla with {}",
        groups::CLAIM
    ))
}

async fn create(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    let request: CreateAclsRequest<'_> = cx.decode()?;
    let unenforced = why_unenforced(cx, &request);
    let body = match check_change(cx) {
        Ok(()) if unenforced.is_some() => Err(ErrorCode::InvalidRequest),
        Ok(()) => ask(cx, &request).await,
        Err(code) => Err(code),
    };
    match body {
        Ok(body) => {
            let response: CreateAclsResponse<'_> =
                forward::decode(&body, cx.version).map_err(CloseReason::Malformed)?;
            response.results.iter().for_each(|result| cx.count_error_code(result.error_code));
            cx.answer(&response)
        }
        Err(code) => {
            cx.count_error(code);
            let (error_code, error_message) =
                (code.code(), unenforced.as_deref().filter(|_| code == ErrorCode::InvalidRequest).or(message(code)));
            let result = AclCreationResult { error_code, error_message, ..AclCreationResult::default() };
            let results = vec![result; request.creations.len()];
            cx.answer(&CreateAclsResponse { results, ..CreateAclsResponse::default() })
        }
    }
}

async fn delete(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    let request: DeleteAclsRequest<'_> = cx.decode()?;
    let body = match check_change(cx) {
        Ok(()) => ask(cx, &request).await,
        Err(code) => Err(code),
    };
    match body {
        Ok(body) => {
            let response: DeleteAclsResponse<'_> =
                forward::decode(&body, cx.version).map_err(CloseReason::Malformed)?;
            response.filter_results.iter().for_each(|result| cx.count_error_code(result.error_code));
            cx.answer(&response)
        }
        Err(code) => {
            cx.count_error(code);
            let (error_code, error_message) = (code.code(), message(code));
            let result = DeleteAclsFilterResult { error_code, error_message, ..DeleteAclsFilterResult::default() };
            let filter_results = vec![result; request.filters.len()];
            cx.answer(&DeleteAclsResponse { filter_results, ..DeleteAclsResponse::default() })
        }
    }
}

fn describe(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    let request: DescribeAclsRequest<'_> = cx.decode()?;
    let refusal = if !cx.authorized(Operation::Describe, Resource::Cluster) {
        Some((ErrorCode::ClusterAuthorizationFailed, None))
    } else if cx.server.config.authorizer_class_name.is_empty() {
        Some((ErrorCode::SecurityDisabled, Some("No Authorizer is configured on the broker")))
    } else {
        None
    };
    if let Some((code, error_message)) = refusal {
        cx.count_error(code);
        let error_code = code.code();
        return cx.answer(&DescribeAclsResponse { error_code, error_message, ..DescribeAclsResponse::default() });
    }
    let filter = AclFilter {
        resource_type: request.resource_type_filter,
        resource_name: request.resource_name_filter,
        pattern_type: request.pattern_type_filter,
        principal: request.principal_filter,
        host: request.host_filter,
        operation: request.operation,
        permission_type: request.permission_type,
    };
    let image = cx.server.image();
    let found = image.acls.iter().map(|(_, acl)| &**acl).filter(|acl| filter.matches(acl));
    cx.answer(&DescribeAclsResponse { resources: by_resource(found), ..DescribeAclsResponse::default() })
}

/// Groups ACLs by resource. They come in the order of resources.
fn by_resource<'a>(acls: impl Iterator<Item = &'a AclBinding>) -> Vec<DescribeAclsResource<'a>> {
    let mut resources: Vec<DescribeAclsResource<'a>> = Vec::new();
    for acl in acls {
        let (resource_type, resource_name, pattern_type) = (acl.resource_type, &*acl.resource_name, acl.pattern_type);
        let described = AclDescription {
            principal: &acl.principal,
            host: &acl.host,
            operation: acl.operation,
            permission_type: acl.permission_type,
            ..AclDescription::default()
        };
        match resources.last_mut() {
            Some(last)
                if (last.resource_type, last.resource_name, last.pattern_type)
                    == (resource_type, resource_name, pattern_type) =>
            {
                last.acls.push(described);
            }
            _ => resources.push(DescribeAclsResource {
                resource_type,
                resource_name,
                pattern_type,
                acls: vec![described],
                ..DescribeAclsResource::default()
            }),
        }
    }
    resources
}
