//! ACLs: list, create, delete.

use ottla_protocol::acl::{AclBinding, AclFilter};
use ottla_protocol::messages::create_acls_request::{AclCreation, CreateAclsRequest};
use ottla_protocol::messages::delete_acls_request::{DeleteAclsFilter, DeleteAclsRequest};
use ottla_protocol::messages::describe_acls_request::DescribeAclsRequest;

use super::split::within_limit;
use super::{Admin, check_controller, check_results};
use crate::error::{Error, check};

impl Admin {
    /// The ACLs that match a filter.
    ///
    /// # Errors
    /// When the cluster has no authorizer, the principal may not describe the cluster, or no broker answers.
    pub async fn describe_acls(&self, filter: &AclFilter<'_>) -> Result<Vec<AclBinding>, Error> {
        let request = DescribeAclsRequest {
            resource_type_filter: filter.resource_type,
            resource_name_filter: filter.resource_name,
            pattern_type_filter: filter.pattern_type,
            principal_filter: filter.principal,
            host_filter: filter.host,
            operation: filter.operation,
            permission_type: filter.permission_type,
            ..Default::default()
        };
        self.retrying("describing ACLs", || async {
            let response = self.ask_any(&request).await?;
            let decoded = response.decode()?;
            check(decoded.error_code, || "the ACLs".to_owned(), decoded.error_message)?;
            let acls = decoded.resources.iter().flat_map(|resource| {
                resource.acls.iter().map(|acl| AclBinding {
                    resource_type: resource.resource_type,
                    resource_name: resource.resource_name.to_owned(),
                    pattern_type: resource.pattern_type,
                    principal: acl.principal.to_owned(),
                    host: acl.host.to_owned(),
                    operation: acl.operation,
                    permission_type: acl.permission_type,
                })
            });
            Ok(acls.collect())
        })
        .await
    }

    /// Creates ACLs. One that exists already is no error.
    ///
    /// # Errors
    /// When no broker can be reached; an ACL's own failure is in its outcome.
    pub async fn create_acls(&self, acls: &[AclBinding]) -> Result<Vec<Result<(), Error>>, Error> {
        within_limit(acls.len(), |part| self.send_create_acls(&acls[part])).await
    }

    async fn send_create_acls(&self, acls: &[AclBinding]) -> Result<Vec<Result<(), Error>>, Error> {
        let creations = acls.iter().map(|acl| AclCreation {
            resource_type: acl.resource_type,
            resource_name: &acl.resource_name,
            resource_pattern_type: acl.pattern_type,
            principal: &acl.principal,
            host: &acl.host,
            operation: acl.operation,
            permission_type: acl.permission_type,
            ..Default::default()
        });
        let request = CreateAclsRequest { creations: creations.collect(), ..Default::default() };
        let response = self
            .change("creating ACLs", || async {
                let response = self.controller().await?.send(&request).await?;
                check_controller(response.decode()?.results.iter().map(|result| result.error_code))?;
                Ok(response)
            })
            .await?;
        let decoded = response.decode()?;
        check_results(decoded.results.len(), acls.len(), "ACLs")?;
        let outcomes = acls.iter().zip(&decoded.results);
        Ok(outcomes.map(|(acl, r)| check(r.error_code, || format!("ACL `{acl}`"), r.error_message)).collect())
    }

    /// Deletes the ACLs that match a filter, and returns them.
    ///
    /// # Errors
    /// When the cluster refuses it.
    pub async fn delete_acls(&self, filter: &AclFilter<'_>) -> Result<Vec<AclBinding>, Error> {
        let filter = DeleteAclsFilter {
            resource_type_filter: filter.resource_type,
            resource_name_filter: filter.resource_name,
            pattern_type_filter: filter.pattern_type,
            principal_filter: filter.principal,
            host_filter: filter.host,
            operation: filter.operation,
            permission_type: filter.permission_type,
            ..Default::default()
        };
        let request = DeleteAclsRequest { filters: vec![filter], ..Default::default() };
        let response = self
            .change("deleting ACLs", || async {
                let response = self.controller().await?.send(&request).await?;
                check_controller(response.decode()?.filter_results.iter().map(|result| result.error_code))?;
                Ok(response)
            })
            .await?;
        let mut deleted = Vec::new();
        let results = response.decode()?.filter_results;
        check_results(results.len(), 1, "ACLs")?;
        for result in &results {
            check(result.error_code, || "the ACLs".to_owned(), result.error_message)?;
            for acl in &result.matching_acls {
                check(acl.error_code, || "an ACL".to_owned(), acl.error_message)?;
                deleted.push(AclBinding {
                    resource_type: acl.resource_type,
                    resource_name: acl.resource_name.to_owned(),
                    pattern_type: acl.pattern_type,
                    principal: acl.principal.to_owned(),
                    host: acl.host.to_owned(),
                    operation: acl.operation,
                    permission_type: acl.permission_type,
                });
            }
        }
        Ok(deleted)
    }
}
