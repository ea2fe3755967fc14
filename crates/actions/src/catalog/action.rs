//! [`Action`]: one entry of the list of actions.

use std::pin::Pin;
use std::sync::Arc;

use ottla_client::admin::acl::{Operation, ResourceType};
use serde_json::{Value, json};

use super::preview::Previewing;
use crate::fault::Fault;
use crate::parameters::{Arguments, Parameter};
use crate::scope::Scope;

/// Whether an action reads, adds, or changes and deletes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// The action changes nothing.
    Reads,
    /// The action only adds something.
    Adds,
    /// The action changes or deletes something.
    Destroys,
}

/// The server that an action asks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Server {
    /// The brokers of the cluster.
    Kafka,
    /// The node that serves the console.
    Node,
    /// The schema registry.
    SchemaRegistry,
    /// The workers of Kafka Connect.
    Connect,
    /// The SQL server.
    Sql,
}

/// A permission that an action needs in a cluster with an authorizer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Need {
    /// The operation.
    pub operation: Operation,
    /// The type of the resource.
    pub resource: ResourceType,
    /// The parameter with the name of the resource. Empty for the cluster, and for all resources of a type.
    pub name: &'static str,
}

/// A permission for the topic that the parameter `topic` names.
pub(super) const fn topic(operation: Operation) -> Need {
    Need { operation, resource: ResourceType::Topic, name: "topic" }
}

/// A permission for the group that the parameter `group` names.
pub(super) const fn group(operation: Operation) -> Need {
    Need { operation, resource: ResourceType::Group, name: "group" }
}

/// A permission for the cluster.
pub(super) const fn cluster(operation: Operation) -> Need {
    Need { operation, resource: ResourceType::Cluster, name: "" }
}

/// The action that checks the configuration of a connector.
pub const CHECK_CONNECTOR: &str = "check_connector_config";

/// The action that reports the findings of `ottla doctor`.
pub const CHECK_CLUSTER: &str = "check_cluster";

/// The result of an action, as JSON.
pub type Work = Pin<Box<dyn Future<Output = Result<Value, Fault>> + Send>>;

/// One entry of the list: its page, its address, its command line and its tool for assistants come from here.
#[derive(Debug, Clone, Copy)]
pub struct Action {
    /// Name of the action and of its tool.
    pub name: &'static str,
    /// Title for pages and help texts.
    pub title: &'static str,
    /// Description in sentences.
    pub description: &'static str,
    /// Whether the action reads, adds, or changes and deletes.
    pub effect: Effect,
    /// The server that runs the action.
    pub server: Server,
    /// Parameters.
    pub parameters: &'static [Parameter],
    /// Permissions that it needs.
    pub needs: &'static [Need],
    /// Method and address below `/api`, with parameters in braces: `GET /topics/{topic}`. Empty if the console does not
    /// have it.
    pub route: &'static str,
    /// Template of the command line of the action, for [`command`](super::command()). Empty if the action has no
    /// command.
    pub command: &'static str,
    /// Whether the command is generated from this entry.
    pub is_listed_command: bool,
    /// Whether a call without a `plan` is a dry run.
    pub requires_plan: bool,
    /// The function that finds what the action would destroy. Its arguments always have `dry_run`.
    pub(super) preview: Option<fn(Arc<Scope>, Arguments) -> Previewing>,
    /// The function that runs the action. `None` if the console or the command line has a separate function.
    pub run: Option<fn(Arc<Scope>, Arguments) -> Work>,
}

impl Action {
    /// An action that reads from the brokers: the default fields of all entries.
    pub(super) const READS: Self = Self {
        name: "",
        title: "",
        description: "",
        effect: Effect::Reads,
        server: Server::Kafka,
        parameters: &[],
        needs: &[],
        route: "",
        command: "",
        is_listed_command: false,
        requires_plan: false,
        preview: None,
        run: None,
    };

    /// Whether those who change nothing may do it. For the check of a connector the worker connects to any address.
    #[must_use]
    pub fn is_for_readers(&self) -> bool {
        self.effect == Effect::Reads && self.name != CHECK_CONNECTOR
    }

    /// The method of the address, and its path with parameters in braces.
    #[must_use]
    pub fn method_and_path(&self) -> Option<(&'static str, &'static str)> {
        self.route.split_once(' ')
    }

    /// The action for the pages of the console.
    #[must_use]
    pub fn describe(&self) -> Value {
        let (method, path) = self.method_and_path().unwrap_or_default();
        let need = |need: &Need| {
            let (operation, resource) = (need.operation.name(), need.resource.name());
            json!({ "operation": operation, "resource": resource, "name": need.name })
        };
        json!({
            "name": self.name,
            "title": self.title,
            "description": self.description,
            "destroys": self.effect == Effect::Destroys,
            "reads": self.effect == Effect::Reads,
            "server": format!("{:?}", self.server),
            "parameters": self.parameters.iter().map(Parameter::describe).collect::<Vec<_>>(),
            "needs": self.needs.iter().map(need).collect::<Vec<_>>(),
            "method": method,
            "path": path,
            "command": self.command,
        })
    }
}
