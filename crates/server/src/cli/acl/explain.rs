//! `ottla acl explain PRINCIPAL OPERATION RESOURCE`: the decision, and the ACL behind it.

use std::net::IpAddr;

use clap::Args;
use ottla_broker::security::ruling::{Action, Ruling};
use ottla_client::Admin;
use ottla_client::admin::ConfigResource;
use ottla_client::admin::acl::Operation;
use serde::Serialize;

use super::{Named, Shown, on_resource, principal};
use crate::cli::connect::ConnectArgs;
use crate::output::OutputArgs;

/// Flags of `explain`.
#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// Principal, such as `alice` or `User:alice`
    #[arg(value_name = "PRINCIPAL", value_parser = principal)]
    principal: String,
    /// Operation, such as `read`
    #[arg(value_name = "OPERATION")]
    operation: Operation,
    /// A topic, `group:ID`, `transactional-id:ID` or `cluster`
    #[arg(value_name = "RESOURCE")]
    resource: Named,
    /// Client address; if omitted, host-specific ACLs are ignored
    #[arg(long, value_name = "ADDRESS")]
    host: Option<IpAddr>,
    /// A group in the user's token; repeatable
    #[arg(long, value_name = "NAME")]
    member_of: Vec<String>,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Serialize)]
struct Explained {
    allowed: bool,
    reason: String,
    /// The ACL that decides.
    acl: Option<Shown>,
}

/// What the brokers add to the ACLs. Their configuration names these properties and hides the values.
#[derive(Default)]
struct Rest {
    has_super_users: bool,
    may_allow_without_acl: bool,
}

impl Rest {
    async fn of(admin: &Admin) -> Self {
        let view = admin.cluster().view();
        let Some(id) = view.brokers.keys().next() else { return Self::default() };
        // A user with permission to describe ACLs can lack the permission to describe configurations.
        let configs = admin.describe_configs(&ConfigResource::Broker(Some(*id))).await.unwrap_or_default();
        let has = |name| configs.iter().any(|config| config.name == name);
        Self { has_super_users: has("super.users"), may_allow_without_acl: has("allow.everyone.if.no.acl.found") }
    }
}

pub(super) async fn run(args: ExplainArgs) -> anyhow::Result<()> {
    let admin = args.connect.admin().await?;
    let acls = admin.describe_acls(&on_resource(Some(&args.resource))).await?;
    let action = Action {
        principal: &args.principal,
        address: args.host,
        operation: args.operation,
        kind: args.resource.kind,
        name: &args.resource.name,
    };
    let groups: Vec<String> = args.member_of.iter().map(|name| format!("Group:{name}")).collect();
    let ruling = Ruling::of_member(&acls, &action, &groups);
    let rest = Rest::of(&admin).await;
    let (allowed, acl, mut reason) = match ruling {
        Ruling::Allowed(acl) => (true, Some(acl), format!("this ACL allows it, and none denies it: {acl}")),
        Ruling::Denied(acl) => (false, Some(acl), format!("this ACL denies it: {acl}")),
        Ruling::NoMatch => (false, None, "the resource has ACLs, but none of them allows it".to_owned()),
        Ruling::NoAcl if rest.may_allow_without_acl => (
            false,
            None,
            "no ACL applies to the resource; with allow.everyone.if.no.acl.found=true it is allowed".to_owned(),
        ),
        Ruling::NoAcl => (false, None, "no ACL applies to the resource".to_owned()),
    };
    if !allowed && rest.has_super_users {
        reason.push_str("; principals in the brokers' super.users are always allowed");
    }
    if groups.is_empty()
        && acls.iter().any(|acl| acl.principal.starts_with("Group:") && acl.principal != args.principal)
    {
        reason.push_str("; the resource also has ACLs for groups, so list the user's groups with --member-of");
    }
    let explained = Explained { allowed, reason, acl: acl.map(Shown::from) };
    let verdict = if allowed { "may" } else { "may not" };
    let sentence = format!(
        "{} {verdict} {} {} `{}`: {}",
        args.principal, args.operation, args.resource.kind, args.resource.name, explained.reason
    );
    args.output.done(&explained, &sentence)
}
