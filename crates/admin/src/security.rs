//! Changes ACLs, SCRAM users and quotas.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::acl::{AclBinding, Operation, PatternType, PermissionType, ResourceType, WILDCARD};
use ottla_client::admin::{BrokerLogin, QuotaEntity, ScramMechanism, Secret};
use ottla_client::{Admin, Error};
use ottla_env::time;
use ottla_metadata::acl_hosts::HostRange;
use ottla_metadata::{quota, topic_name};

use crate::acls::{self, Resource};
use crate::{AdminError, configs};

/// The name of the entity for users, clients and addresses without a quota of their own.
pub const DEFAULT_ENTITY: &str = "<default>";

/// How long a broker may take to describe its login.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(2);
pub(crate) const STALE_LOGIN: &str = "If a broker lacks the current password, its services fail, and replication stops \
    at the next restart; setting the old password again repairs that.";
const NEW_ACCOUNT: &str = "add a user, list it in super.users on all nodes, and then set it in the \
    sasl.jaas.config of the inter-broker listener, with a rolling restart after each change of the files";

/// How to give the brokers another account. `dynamic` is the result of [`dynamic_login`].
pub(crate) fn new_account(dynamic: Option<&str>) -> String {
    let Some(property) = dynamic else { return NEW_ACCOUNT.to_owned() };
    format!(
        "add a user that super.users lists on all nodes, and set it in {property} on each broker, both in the properties \
         file and with `ottla kafka-configs`: the dynamic value overrides the file"
    )
}

/// The property with a broker's inter-broker login, if it has a dynamic value.
pub(crate) fn dynamic_login(properties: &[configs::Property]) -> Option<String> {
    const DYNAMIC_SOURCES: [i8; 2] = [2, 3];
    let find = |name: &str| properties.iter().find(|property| property.name == name);
    let value = |name: &str| find(name)?.value.as_deref();
    let listener = value("inter.broker.listener.name").or(value("security.inter.broker.protocol"))?;
    let mechanism = value("sasl.mechanism.inter.broker.protocol")?;
    let name = format!("listener.name.{listener}.{mechanism}.sasl.jaas.config").to_ascii_lowercase();
    DYNAMIC_SOURCES.contains(&find(&name)?.source).then_some(name)
}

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

/// A warning if no request checks the operation of an ACL on its type of resource.
fn operation_warning(acl: &AclBinding) -> Option<String> {
    use Operation::{
        All, Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe, DescribeConfigs,
        DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
    };
    let (operation, kind) = (Operation::from_code(acl.operation)?, ResourceType::from_code(acl.resource_type)?);
    let checked: &[Operation] = match kind {
        ResourceType::Topic => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
        ResourceType::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
        ResourceType::Cluster => {
            &[Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite]
        }
        ResourceType::TransactionalId => &[Write, Describe, TwoPhaseCommit],
        ResourceType::DelegationToken => &[Describe],
        ResourceType::User => &[CreateTokens, DescribeTokens],
    };
    (operation != All && !checked.contains(&operation)).then(|| {
        let names = Vec::from_iter(checked.iter().map(ToString::to_string)).join(", ");
        format!("{operation} does not apply to the resource type {kind}, whose operations are {names}")
    })
}

/// A warning if brokers accept the ACL, but it probably matches no request.
pub fn acl_warning(acl: &AclBinding) -> Option<String> {
    let (host, name) = (acl.host.as_str(), acl.resource_name.as_str());
    let (kind, user) = acl.principal.split_once(':').unwrap_or_default();
    let is_wildcard = name == WILDCARD && acl.pattern_type == PatternType::Literal.code();
    let no_wildcard =
        |name: &str| format!("`*` is a wildcard only as a whole literal name, so `{name}` matches only names with `*`");
    if host != WILDCARD && HostRange::of_acl(host).is_none() {
        Some(format!("host {host} matches no client; use an IP address or a range"))
    } else if kind != "User" && kind.eq_ignore_ascii_case("User") {
        Some(format!("principal types are case-sensitive; the principal of a user is User:{user}"))
    } else if user.is_empty() {
        Some("the principal has no name".to_owned())
    } else if user.contains(WILDCARD) && user != WILDCARD {
        Some(no_wildcard(user))
    } else if let Some(warning) = operation_warning(acl) {
        Some(warning)
    } else if is_wildcard {
        None
    } else if name.contains(WILDCARD) {
        Some(no_wildcard(name))
    } else if acl.resource_type == ResourceType::Topic.code() {
        // `.` and `..` are valid prefixes, but not valid names.
        topic_name::check(&name.replace('.', "_")).err().map(|_| format!("`{name}` is not a valid topic name"))
    } else {
        None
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

/// Sets the password of a user for the mechanisms, or for all if none is given. Returns a warning if a previous
/// password may remain valid for another mechanism.
pub async fn set_password(
    admin: &Admin,
    user: &str,
    password: &Secret,
    mechanisms: &[ScramMechanism],
    iterations: i32,
) -> Result<Option<String>, AdminError> {
    if password.reveal().is_empty() {
        return Err(AdminError::Invalid("the password is empty".to_owned()));
    }
    let mechanisms = if mechanisms.is_empty() { &ScramMechanism::ALL } else { mechanisms };
    admin.set_password(user, password, mechanisms, iterations).await?;
    let Some(other) = ScramMechanism::ALL.into_iter().find(|other| !mechanisms.contains(other)) else {
        return Ok(None);
    };
    let name = other.name();
    Ok(match admin.scram_users().await {
        Ok(users) => (users.get(user).into_iter().flatten().any(|(mechanism, _)| *mechanism == other))
            .then(|| format!("the previous password remains valid for {name}")),
        Err(error) => Some(format!("a previous password may remain valid for {name}; cannot check {error}")),
    })
}

/// The name with which a client logs in, if it uses a password.
pub fn own_user(admin: &Admin) -> Option<String> {
    Some(admin.cluster().config().security.resolve().ok()??.password_login()?.user)
}

/// The SCRAM users with which brokers log in to each other, as far as the brokers respond.
pub async fn broker_users(admin: &Admin) -> BTreeSet<String> {
    let ask = |id: i32| async move { BrokerLogin::of(&configs::connection(admin, Some(id)).await?).await };
    let ids = Vec::from_iter(admin.cluster().view().brokers.keys().copied());
    let logins = join_all(ids.into_iter().map(|id| time::timeout(LOGIN_TIMEOUT, ask(id)))).await;
    logins.into_iter().filter_map(|login| Some(login.ok()?.ok()??.user)).collect()
}

/// The warning before the password of a user is changed or removed, if brokers log in with it.
pub async fn broker_user_warning(admin: &Admin, user: &str) -> Option<String> {
    if !broker_users(admin).await.contains(user) {
        return None;
    }
    let ask = |id: i32| async move { configs::of_node(&configs::connection(admin, Some(id)).await?, id).await };
    let ids = Vec::from_iter(admin.cluster().view().brokers.keys().copied());
    let described = join_all(ids.into_iter().map(|id| time::timeout(LOGIN_TIMEOUT, ask(id)))).await;
    let dynamic = described.into_iter().find_map(|properties| dynamic_login(&properties.ok()?.ok()?));
    let steps = new_account(dynamic.as_deref());
    Some(format!("the brokers log in as {user}. {STALE_LOGIN} To give them another account, {steps}"))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operation_that_does_not_apply_has_a_warning() {
        for (resource, expected) in
            [("t", [false, false]), ("group:*", [false, true]), ("transactional-id:x", [true, false])]
        {
            let (principal, host, resource) = ("alice".to_owned(), "*".to_owned(), resource.parse().expect("valid"));
            let rule = Rule { principal, host, resource, prefixed: false, deny: false };
            let warns = |operation| acl_warning(&rule.acls(&[operation])[0]).is_some();
            assert_eq!([Operation::Read, Operation::Write].map(warns), expected, "{rule:?}");
            assert!(!warns(Operation::All) && warns(Operation::ClusterAction), "{rule:?}");
        }
    }

    #[test]
    fn an_acl_that_cannot_match_has_a_warning() {
        for (principal, host, resource, prefixed, expected) in [
            ("alice", "*", "*", false, None),
            ("Group:ops", "10.0.0.0/8", "orders", true, None),
            ("*", "0:0:0:0:0:0:0:1", "group:*", false, None),
            ("alice", "localhost", "orders", false, Some("use an IP address")),
            ("alice", "::1", "orders", false, None),
            ("user:alice", "*", "orders", false, Some("User:alice")),
            ("z*", "*", "orders", false, Some("`z*` matches only")),
            ("User:", "*", "orders", false, Some("no name")),
            ("alice", "*", "a,b", false, Some("not a valid topic name")),
            ("alice", "*", "orders*", false, Some("`orders*` matches only")),
            ("alice", "*", "*", true, Some("`*` matches only")),
        ] {
            let (principal, host, resource) = (principal.to_owned(), host.to_owned(), resource.parse().expect("valid"));
            let rule = Rule { principal, host, resource, prefixed, deny: true };
            let warning = acl_warning(&rule.acls(&[Operation::Read])[0]);
            assert_eq!(warning.is_some(), expected.is_some(), "{rule:?}");
            assert!(warning.unwrap_or_default().contains(expected.unwrap_or_default()), "{rule:?}");
        }
    }
}
