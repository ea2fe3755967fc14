//! The actions that describe the console itself and its node.

use std::sync::Arc;

use ottla_actions::catalog::{self, Action};
use ottla_actions::parameters::Arguments;
use ottla_actions::{ANONYMOUS, Fault, Host as _, Neighbour};
use ottla_client::rights::{Actor, Operation, ResourceType};
use ottla_http::StatusCode;
use serde_json::{Map, Value, json};

use super::context::Context;
use crate::cluster::Cluster;
use crate::clusters::Visitor;
use crate::node::Probe;

pub(super) fn describe(context: &Context, names: &Arguments) -> Value {
    let (node, servers) = (&context.cluster.node, context.servers());
    let url = |server: &Option<Neighbour>| server.as_ref().map(|server| server.url().to_owned());
    let address =
        node.client().map(|client| client.bootstrap_servers.join(",")).or_else(|| Some(node.entrance()?.address));
    let mut described = json!({
        "version": env!("CARGO_PKG_VERSION"),
        "node_id": context.node_id(),
        "read_only": context.is_read_only,
        "bootstrap_server": address,
        "schema_registry": url(&servers.schema_registry),
        "connect": url(&servers.connect),
        "sql": url(&servers.sql),
        "actions": offered(context),
        "denied": denied(context, names),
    });
    if let Some(visitor) = &context.visitor {
        described["cluster"] = json!(visitor.cluster());
        described["clusters"] = json!(visitor.clusters());
        described["user"] = json!(visitor.user());
        described["has_session"] = json!(visitor.user().is_some());
    } else {
        let user = &context.user;
        described["user"] = json!(user.name);
        described["has_session"] = json!(user.has_session);
        described["can_log_in"] =
            json!(node.has_authorizer() && user.admission.passwords && node.entrance_of("").is_some());
    }
    described
}

/// The actions that the pages offer: `true`, or patterns for the topics. `None` if they offer all.
fn offered(context: &Context) -> Option<Map<String, Value>> {
    let allowed = context.visitor.as_deref().and_then(Visitor::allowed);
    if !context.is_read_only {
        return allowed;
    }
    let every = || catalog::all().map(|action| (action.name.to_owned(), Value::from(true))).collect();
    let readers = |(name, _): &(String, Value)| catalog::find(name).is_some_and(Action::is_for_readers);
    Some(allowed.unwrap_or_else(every).into_iter().filter(readers).collect())
}

/// The actions that ACLs deny the user. `None` unless the console runs in a node with an authorizer.
fn denied(context: &Context, names: &Arguments) -> Option<Vec<&'static str>> {
    let (node, user, servers) = (&context.cluster.node, &context.user, context.servers());
    let actor = Actor::new(Some(&node.rights()?), Some((user.name.as_deref(), user.address)));
    let actor = actor.with_groups(Arc::clone(&user.groups));
    let allows = |operation: Operation, resource: ResourceType, name: Option<&str>| match name {
        Some(name) => actor.sees_resource(operation, resource, name),
        None if resource == ResourceType::Topic => {
            node.allows_any_topic(user.name.as_deref().unwrap_or(ANONYMOUS), &user.groups, user.address, operation)
        }
        None => true,
    };
    let denied = catalog::all().filter(|action| !action.is_permitted(&servers, names, &allows));
    Some(denied.map(|action| action.name).collect())
}

pub(super) fn figures(cluster: &Cluster, arguments: &Arguments) -> Value {
    let points = cluster.history.lock().since(arguments.number("since").unwrap_or(0));
    json!({ "node_id": cluster.node.node_id(), "points": points })
}

/// Clients can put any name into the metrics that they push, so the user must be allowed to see all.
pub(super) fn client_metrics(context: &Context) -> Result<Value, Fault> {
    let actor = context.cluster.observer(&context.user)?;
    let sees_all = |resource_type| actor.sees_resource(Operation::Describe, resource_type, "*");
    if !sees_all(ResourceType::Topic) || !sees_all(ResourceType::Group) {
        return Err(Fault::new(
            StatusCode::FORBIDDEN,
            "client metrics require Describe permission on all topics and groups",
        ));
    }
    // An ACL can still deny a single name.
    let is_visible = |attribute: &str| {
        let value = attribute.split_once('=').map_or(attribute, |(_, value)| value);
        [ResourceType::Topic, ResourceType::Group].iter().all(|of| actor.sees_resource(Operation::Describe, *of, value))
    };
    let mut clients = context.cluster.node.client_metrics();
    for client in &mut clients {
        client.metrics.retain(|name, _| name.split(['{', ',', '}']).skip(1).all(is_visible));
    }
    Ok(json!(clients))
}

pub(super) fn health(cluster: &Cluster) -> Value {
    json!({
        "live": cluster.node.check(Probe::Live),
        "healthy": cluster.node.check(Probe::Healthy),
        "ready": cluster.node.check(Probe::Ready),
    })
}
