//! Changes ACLs, SCRAM users and quotas.

use std::collections::BTreeMap;

use ottla_client::admin::QuotaEntity;
use ottla_client::admin::acl::{AclBinding, Operation, PatternType, PermissionType};
use ottla_client::{Admin, Error};
use ottla_metadata::quota;

use crate::AdminError;
use crate::acls::{self, Resource};

/// The name of the entity for users, clients and addresses without a quota of their own.
pub const DEFAULT_ENTITY: &str = "<default>";

const QUOTAS: [&str; 5] = [
    quota::PRODUCER_BYTE_RATE,
    quota::CONSUMER_BYTE_RATE,
    quota::REQUEST_PERCENTAGE,
    quota::CONTROLLER_MUTATION_RATE,
    quota::CONNECTION_CREATION_RATE,
];

/// Allows or denies operations on a resource.
#[derive(Debug)]
pub struct Rule {
    pub principal: String,
    pub host: String,
    pub resource: Resource,
    pub prefixed: bool,
    pub deny: bool,
}

impl Rule {
    /// One ACL for each operation.
    pub fn acls(&self, operations: &[Operation]) -> Vec<AclBinding> {
        let acl = |operation: &Operation| AclBinding {
            resource_type: self.resource.kind.code(),
            resource_name: self.resource.name.clone(),
            pattern_type: if self.prefixed { PatternType::Prefixed } else { PatternType::Literal }.code(),
            principal: acls::principal(&self.principal),
            host: self.host.clone(),
            operation: operation.code(),
            permission_type: if self.deny { PermissionType::Deny } else { PermissionType::Allow }.code(),
        };
        operations.iter().map(acl).collect()
    }
}

/// Adds ACLs, denials first: many ACLs take several requests, and no state between them may allow too much.
pub async fn add_acls(admin: &Admin, mut acls: Vec<AclBinding>) -> Result<(), Error> {
    acls.sort_by_key(|acl| acl.permission_type != PermissionType::Deny.code());
    admin.create_acls(&acls).await?.into_iter().collect()
}

/// Removes those of the ACLs that exist, and appends them to `removed`, which also shows the progress after an error.
/// Returns those that did not exist.
pub async fn remove_acls(
    admin: &Admin,
    acls: &[AclBinding],
    removed: &mut Vec<AclBinding>,
) -> Result<Vec<AclBinding>, Error> {
    for acl in acls {
        removed.extend(admin.delete_acls(&acl.to_filter()).await?);
    }
    Ok(acls.iter().filter(|&acl| !removed.contains(acl)).cloned().collect())
}

/// Removes all credentials of a user.
pub async fn remove_user(admin: &Admin, user: &str) -> Result<(), AdminError> {
    let credentials = admin.scram_users().await?.remove(user);
    let credentials = credentials.ok_or_else(|| AdminError::NotFound(format!("user {user} does not exist")))?;
    let mechanisms: Vec<_> = credentials.into_iter().map(|(mechanism, _)| mechanism).collect();
    Ok(admin.remove_credentials(user, &mechanisms).await?)
}

/// The entity that a quota applies to; `None` if no part of it is given.
pub fn quota_entity(user: Option<String>, client_id: Option<String>, ip: Option<String>) -> Option<QuotaEntity> {
    let parts = [("user", user), ("client-id", client_id), ("ip", ip)].into_iter();
    let named = parts.filter_map(|(kind, name)| Some((kind.to_owned(), Some(name?).filter(|n| n != DEFAULT_ENTITY))));
    Some(named.collect::<QuotaEntity>()).filter(|entity| !entity.is_empty())
}

/// Sets quotas, and removes those without a value. Brokers accept the removal of any name, so a mistyped one would
/// leave its quota in force without an error.
pub async fn alter_quotas(
    admin: &Admin,
    entity: &QuotaEntity,
    changes: &BTreeMap<String, Option<f64>>,
) -> Result<(), AdminError> {
    match changes.iter().find(|(name, value)| value.is_none() && !QUOTAS.contains(&name.as_str())) {
        Some((name, _)) => Err(AdminError::Invalid(format!("unknown quota {name}; expected {}", QUOTAS.join(", ")))),
        None => Ok(admin.alter_client_quotas(entity, changes).await?),
    }
}
