//! ACLs, users and quotas.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::StatusCode;
use ottla_admin::acls::{self, ListedAcl, Resource};
use ottla_admin::security::{self, Rule};
use ottla_client::admin::acl::{AclBinding, Operation, WILDCARD};
use ottla_client::admin::{ITERATIONS_MIN, QuotaEntity, ScramMechanism, Secret};
use serde_json::{Value, json};

use super::action::{Action, Effect, cluster};
use super::configs::DRY_RUN;
use super::preview::{PLAN, Preview};
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, Parameter, may, must};
use crate::scope::Scope;

const USER: Parameter = must("user", Kind::Text, "User name");
const RULE: &[Parameter] = &[
    must("principal", Kind::Text, "Principal, such as `alice` or `User:alice`; `*` for all principals"),
    must("operations", Kind::Texts, "Operations, such as Read and Describe, or All"),
    must("resource", Kind::Text, "A topic, `group:ID`, `transactional-id:ID` or `cluster`; `*` for all topics"),
    may("prefixed", Kind::Flag, "Treat the resource name as a prefix"),
    may("deny", Kind::Flag, "Deny instead of allow"),
    may("host", Kind::Text, "Apply to clients with this address only"),
];
const QUOTA_USER: Parameter = may("user", Kind::Text, "User; `<default>` for all users without a specific quota");
const QUOTA_CLIENT: Parameter = may("client_id", Kind::Text, "Client ID; `<default>` for all other clients");
const QUOTA_IP: Parameter = may("ip", Kind::Text, "Client IP address; `<default>` for all other addresses");

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "list_acls",
        title: "List ACLs",
        description: "Access control lists for topics, groups and transactional IDs.",
        parameters: &[
            may(
                "resource",
                Kind::Text,
                "Only ACLs that apply to this resource: a topic, `group:ID`, `transactional-id:ID` or `cluster`",
            ),
            may("principal", Kind::Text, "Only ACLs for this principal, such as `User:alice`"),
        ],
        needs: &[cluster(Operation::Describe)],
        route: "GET /acls",
        command: "ottla acl list {resource} --user={principal}",
        run: Some(|scope, arguments| Box::pin(list(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "add_acl",
        title: "Add an ACL",
        description: "Allows or denies a principal's operations on a resource.",
        effect: Effect::Adds,
        parameters: RULE,
        needs: &[cluster(Operation::Alter)],
        route: "POST /acls",
        command: "ottla acl add {principal} {operations,} {resource} --prefixed={prefixed} --deny={deny} --host={host}",
        run: Some(|scope, arguments| Box::pin(add(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "remove_acl",
        title: "Remove an ACL",
        description: "Removes ACLs that were added with the same arguments.",
        effect: Effect::Destroys,
        parameters: &[RULE[0], RULE[1], RULE[2], RULE[3], RULE[4], RULE[5], DRY_RUN, PLAN],
        needs: &[cluster(Operation::Alter)],
        route: "POST /acls/remove",
        command: "ottla acl remove {principal} {operations,} {resource} --prefixed={prefixed} --deny={deny} --host={host}",
        preview: Some(|scope, arguments| Box::pin(preview_remove(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(remove(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "list_users",
        title: "List users",
        description: "SCRAM users and their mechanisms.",
        needs: &[cluster(Operation::Describe)],
        route: "GET /users",
        command: "ottla user list",
        run: Some(|scope, _| Box::pin(users(scope))),
        ..Action::READS
    },
    Action {
        name: "set_user_password",
        title: "Add a user, or change a password",
        description: "Sets the password of a user for SCRAM-SHA-256 and SCRAM-SHA-512, or for one of them.",
        effect: Effect::Destroys,
        parameters: &[
            USER,
            must("password", Kind::Secret, "Password"),
            may("mechanism", Kind::OneOf(&["SCRAM-SHA-256", "SCRAM-SHA-512"]), "Only this mechanism"),
            may("create_only", Kind::Flag, "Fail if the user already exists"),
            DRY_RUN,
            PLAN,
        ],
        needs: &[cluster(Operation::Alter)],
        route: "POST /users",
        // The command asks for the password, because other users of the machine can read the arguments of a process.
        command: "ottla user add {user} --mechanism={mechanism}",
        preview: Some(|scope, arguments| Box::pin(preview_password(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(set_password(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "remove_user",
        title: "Remove a user",
        description: "Removes all of a user's passwords. Existing connections stay open.",
        effect: Effect::Destroys,
        parameters: &[USER, DRY_RUN, PLAN],
        needs: &[cluster(Operation::Alter)],
        route: "POST /users/{user}/remove",
        command: "ottla user remove {user}",
        preview: Some(|scope, arguments| Box::pin(preview_remove_user(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(remove_user(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "list_quotas",
        title: "List quotas",
        description: "Quotas for users, clients and IP addresses.",
        needs: &[cluster(Operation::DescribeConfigs)],
        route: "GET /quotas",
        command: "ottla quota list",
        run: Some(|scope, _| Box::pin(quotas(scope))),
        ..Action::READS
    },
    Action {
        name: "set_quotas",
        title: "Set quotas",
        description: "Sets quotas for a user, a client ID, a combination of both, or an IP address. Other quotas are unchanged.",
        effect: Effect::Destroys,
        parameters: &[
            must("quotas", Kind::Map, "Quotas, such as producer_byte_rate=1048576"),
            QUOTA_USER,
            QUOTA_CLIENT,
            QUOTA_IP,
            DRY_RUN,
            PLAN,
        ],
        needs: &[cluster(Operation::AlterConfigs)],
        route: "POST /quotas",
        command: "ottla quota set {quotas} --user={user} --client-id={client_id} --ip={ip}",
        preview: Some(|scope, arguments| Box::pin(preview_quotas(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(set_quotas(scope, arguments))),
        ..Action::READS
    },
    Action {
        name: "remove_quotas",
        title: "Remove quotas",
        description: "Removes quotas for a user, a client ID, a combination of both, or an IP address.",
        effect: Effect::Destroys,
        parameters: &[
            must("names", Kind::Texts, "Quota names, such as producer_byte_rate"),
            QUOTA_USER,
            QUOTA_CLIENT,
            QUOTA_IP,
            DRY_RUN,
            PLAN,
        ],
        needs: &[cluster(Operation::AlterConfigs)],
        route: "POST /quotas/remove",
        command: "ottla quota remove {names} --user={user} --client-id={client_id} --ip={ip}",
        preview: Some(|scope, arguments| Box::pin(preview_quotas(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(remove_quotas(scope, arguments))),
        ..Action::READS
    },
];

async fn list(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let resource =
        arguments.text("resource").map(|text| text.parse::<Resource>()).transpose().map_err(Fault::invalid)?;
    let principal = arguments.text("principal").map(|text| acls::principal(&text));
    Ok(json!(acls::listed(&scope.admin()?, resource.as_ref(), principal.as_deref()).await?))
}

/// The ACLs that the arguments describe, one for each operation.
fn rule(arguments: &Arguments) -> Result<Vec<AclBinding>, Fault> {
    let resource: Resource = arguments.required("resource").parse().map_err(Fault::invalid)?;
    let operations = arguments.texts("operations").into_iter().map(|text| text.parse::<Operation>());
    let operations: Vec<Operation> =
        operations.collect::<Result<_, _>>().map_err(|error| Fault::invalid(error.to_string()))?;
    let (prefixed, deny) = (arguments.flag("prefixed"), arguments.flag("deny"));
    let host = arguments.text("host").unwrap_or_else(|| WILDCARD.to_owned());
    Ok(Rule { principal: arguments.required("principal"), host, resource, prefixed, deny }.acls(&operations))
}

fn shown(acls: &[AclBinding]) -> Value {
    acls.iter().map(|acl| json!(ListedAcl::from(acl))).collect()
}

async fn add(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let acls = rule(&arguments)?;
    security::add_acls(&scope.admin()?, acls.clone()).await?;
    Ok(with_warning(json!({ "added": shown(&acls) }), acls.iter().find_map(security::acl_warning)))
}

fn with_warning(mut result: Value, warning: Option<String>) -> Value {
    if let Some(warning) = warning {
        result["warning"] = warning.into();
    }
    result
}

async fn preview_remove(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (admin, mut found) = (scope.admin()?, Vec::new());
    for acl in rule(&arguments)? {
        found.extend(admin.describe_acls(&acl.to_filter()).await?);
    }
    if found.is_empty() {
        return Err(Fault::new(StatusCode::NOT_FOUND, "there is no such ACL"));
    }
    Ok(Preview::of(shown(&found)).saying(found.iter().map(|acl| format!("Removes the ACL: {acl}."))))
}

async fn remove(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, mut removed) = (scope.admin()?, Vec::new());
    let acls = rule(&arguments)?;
    let missing = security::remove_acls(&admin, &acls, &mut removed).await?;
    match removed.is_empty() {
        true => Err(Fault::new(StatusCode::NOT_FOUND, "there is no such ACL")),
        false => Ok(json!({ "removed": shown(&removed), "not_found": shown(&missing) })),
    }
}

async fn users(scope: Arc<Scope>) -> Result<Value, Fault> {
    let users = scope.admin()?.scram_users().await?.into_iter().map(|(user, credentials)| {
        let credential = |(mechanism, iterations): &(ScramMechanism, i32)| {
            json!({ "mechanism": mechanism.name(), "iterations": iterations })
        };
        json!({ "user": user, "credentials": credentials.iter().map(credential).collect::<Vec<_>>() })
    });
    Ok(users.collect())
}

/// The mechanisms and iterations of a user's passwords. Brokers reveal nothing else about them.
async fn credentials(scope: &Scope, user: &str) -> Result<Vec<(&'static str, i32)>, Fault> {
    let found = scope.admin()?.scram_users().await?.remove(user).unwrap_or_default();
    let mut found = Vec::from_iter(found.into_iter().map(|(mechanism, iterations)| (mechanism.name(), iterations)));
    found.sort_unstable();
    Ok(found)
}

async fn replaced_credentials(scope: &Scope, arguments: &Arguments) -> Result<Vec<(&'static str, i32)>, Fault> {
    let user = arguments.required(USER.name());
    let found = credentials(scope, &user).await?;
    if arguments.flag("create_only") && !found.is_empty() {
        let message = format!("user {user} already exists: choose another name, or change that user's password");
        return Err(Fault::new(StatusCode::CONFLICT, message));
    }
    Ok(found)
}

async fn preview_password(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let user = arguments.required(USER.name());
    let found = replaced_credentials(&scope, &arguments).await?;
    let verb = if found.is_empty() { "Adds" } else { "Replaces the password of the existing" };
    Ok(Preview::of(found).saying([format!("{verb} user {user}.")]))
}

async fn preview_remove_user(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let user = arguments.required(USER.name());
    let found = credentials(&scope, &user).await?;
    if found.is_empty() {
        return Err(Fault::new(StatusCode::NOT_FOUND, format!("user {user} does not exist")));
    }
    let mechanisms = Vec::from_iter(found.iter().map(|(mechanism, _)| *mechanism)).join(" and ");
    let warning = security::broker_user_warning(&scope.admin()?, &user).await;
    Ok(Preview::of(found)
        .saying([format!("Removes the {mechanisms} credentials of user {user}.")])
        .saying(warning.map(|warning| format!("Warning: {warning}."))))
}

async fn set_password(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (user, password) = (arguments.required(USER.name()), Secret::from(arguments.required("password")));
    if arguments.flag("create_only") {
        replaced_credentials(&scope, &arguments).await?;
    }
    let wanted = arguments.text("mechanism");
    let mut mechanisms = ScramMechanism::ALL.to_vec();
    mechanisms.retain(|mechanism| wanted.as_deref().is_none_or(|name| name == mechanism.name()));
    let of_brokers = security::broker_user_warning(&scope.admin()?, &user).await;
    let warning = security::set_password(&scope.admin()?, &user, &password, &mechanisms, ITERATIONS_MIN).await?;
    Ok(with_warning(json!({ "user": user }), of_brokers.or(warning)))
}

async fn remove_user(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (admin, user) = (scope.admin()?, arguments.required(USER.name()));
    let warning = security::broker_user_warning(&admin, &user).await;
    security::remove_user(&admin, &user).await?;
    Ok(with_warning(json!({ "user": user, "removed": true }), warning))
}

async fn quotas(scope: Arc<Scope>) -> Result<Value, Fault> {
    let found = scope.admin()?.describe_client_quotas().await?;
    Ok(found.into_iter().map(|(entity, quotas)| json!({ "entity": entity, "quotas": quotas })).collect())
}

fn entity(arguments: &Arguments) -> Result<QuotaEntity, Fault> {
    security::quota_entity(arguments.text("user"), arguments.text("client_id"), arguments.text("ip"))
        .ok_or_else(|| Fault::invalid("a quota requires a user, a client ID or an IP address"))
}

async fn preview_quotas(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let entity = entity(&arguments)?;
    let current = scope.admin()?.describe_client_quotas().await?.remove(&entity).unwrap_or_default();
    let set = arguments.map("quotas").into_iter().map(|(name, value)| (name, Some(value)));
    let changes = Vec::from_iter(set.chain(arguments.texts("names").into_iter().map(|name| (name, None))));
    let sentence = |(name, new): &(String, Option<String>)| match (current.get(name), new) {
        (Some(old), Some(new)) => format!("Changes {name} from {old} to {new}."),
        (None, Some(new)) => format!("Sets {name} to {new}."),
        (Some(old), None) => format!("Removes {name}={old}."),
        (None, None) => format!("{name} is not set."),
    };
    let replaced = Vec::from_iter(changes.iter().map(|(name, _)| current.get(name)));
    Ok(Preview::of(replaced).saying(changes.iter().map(sentence)))
}

async fn set_quotas(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (entity, mut quotas) = (entity(&arguments)?, BTreeMap::new());
    for (name, value) in arguments.map("quotas") {
        let number =
            value.trim().parse::<f64>().map_err(|_| Fault::invalid(format!("{name}: {value} is not a number")))?;
        quotas.insert(name, Some(number));
    }
    ottla_admin::security::alter_quotas(&scope.admin()?, &entity, &quotas).await?;
    Ok(json!({ "entity": entity, "quotas": quotas }))
}

async fn remove_quotas(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (entity, names) = (entity(&arguments)?, arguments.texts("names"));
    let quotas = names.iter().map(|name| (name.clone(), None)).collect();
    ottla_admin::security::alter_quotas(&scope.admin()?, &entity, &quotas).await?;
    Ok(json!({ "entity": entity, "removed": names }))
}
