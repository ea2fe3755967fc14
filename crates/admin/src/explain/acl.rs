//! Explains which ACL allows or denies an operation.

use ottla_client::admin::ConfigResource;
use ottla_client::{Admin, Error};
use ottla_metadata::acl_ruling::{Action, Ruling};
use serde::Serialize;

use crate::acls::{ListedAcl, Resource, on_resource};

#[derive(Debug, Serialize)]
pub struct Explained {
    pub allowed: bool,
    pub reason: String,
    /// The ACL that decides.
    acl: Option<ListedAcl>,
}

/// Explains the decision for a user who is a member of the given groups.
pub async fn of(admin: &Admin, action: &Action<'_>, member_of: &[String]) -> Result<Explained, Error> {
    let resource = Resource { kind: action.kind, name: action.name.to_owned() };
    let acls = admin.describe_acls(&on_resource(Some(&resource))).await?;
    let groups: Vec<String> = member_of.iter().map(|name| format!("Group:{name}")).collect();
    let ruling = Ruling::of_member(&acls, action, &groups);
    // Brokers list the authorizer's options but hide their values. The user may lack the permission to see even that.
    let broker = ConfigResource::Broker(admin.cluster().view().brokers.keys().next().copied());
    let configs = admin.describe_configs(&broker).await.unwrap_or_default();
    let is_set = |name: &str| configs.iter().any(|config| config.name == name);
    let (allowed, acl, mut reason) = match ruling {
        Ruling::Allowed(acl) => (true, Some(acl), format!("this ACL allows it, and none denies it: {acl}")),
        Ruling::Denied(acl) => (false, Some(acl), format!("this ACL denies it: {acl}")),
        Ruling::NoMatch => (false, None, "the resource has ACLs, but none of them allows it".to_owned()),
        Ruling::NoAcl if is_set("allow.everyone.if.no.acl.found") => (
            false,
            None,
            "no ACL applies to the resource; with allow.everyone.if.no.acl.found=true it is allowed".to_owned(),
        ),
        Ruling::NoAcl => (false, None, "no ACL applies to the resource".to_owned()),
    };
    if !allowed && is_set("super.users") {
        reason.push_str("; principals in the brokers' super.users are always allowed");
    }
    if groups.is_empty()
        && acls.iter().any(|acl| acl.principal.starts_with("Group:") && acl.principal != action.principal)
    {
        reason.push_str(
            "; the resource also has ACLs for groups, so list the user's groups with `ottla acl explain --member-of`",
        );
    }
    Ok(Explained { allowed, reason, acl: acl.map(ListedAcl::from) })
}
