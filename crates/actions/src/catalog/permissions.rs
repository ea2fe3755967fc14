//! Whether the ACLs of a user permit an action, so that a front end offers only what can succeed. The cluster still
//! authorizes every request.

use ottla_client::admin::acl::{Operation, ResourceType};

use super::action::{Action, CHECK_CLUSTER, CHECK_CONNECTOR, Effect, Need, Server};
use crate::parameters::Arguments;
use crate::servers::{Neighbour, Servers};

/// Actions that return as much as the user may see, instead of failing.
const PARTIAL: [&str; 4] = ["describe_cluster", CHECK_CLUSTER, "describe_topic_uses", "describe_topic_flow"];

impl Action {
    /// Whether the action can succeed for the `topic`, `group` or `subject` in `names`, or for some resource if they
    /// name none. `allows` asks the authorizer; without a name, it asks about any resource of the type.
    #[doc(hidden)]
    pub fn is_permitted(
        &self,
        servers: &Servers,
        names: &Arguments,
        allows: &dyn Fn(Operation, ResourceType, Option<&str>) -> bool,
    ) -> bool {
        let has = |need: &Need| {
            let on_cluster = || allows(need.operation, ResourceType::Cluster, Some(""));
            let name = names.text(need.name);
            // Kafka also lets a permission on the cluster create and delete topics.
            let has_cluster_alternative = need.operation == Operation::Create
                || need.operation == Operation::Delete
                    && self.name != "delete_records"
                    && need.resource == ResourceType::Topic;
            match need.resource {
                ResourceType::Cluster => on_cluster(),
                // A list is empty for a user who may see nothing.
                _ if need.name.is_empty() && self.effect == Effect::Reads => true,
                resource => {
                    allows(need.operation, resource, name.as_deref()) || has_cluster_alternative && on_cluster()
                }
            }
        };
        PARTIAL.contains(&self.name) || self.needs.iter().all(has) && self.service_permits(servers, names, allows)
    }

    /// The same for the rules of the HTTP service that runs the action.
    fn service_permits(
        &self,
        servers: &Servers,
        names: &Arguments,
        allows: &dyn Fn(Operation, ResourceType, Option<&str>) -> bool,
    ) -> bool {
        let knows_users = |server: &Option<Neighbour>| server.as_ref().is_some_and(Neighbour::wants_name);
        let on_cluster = |operation| allows(operation, ResourceType::Cluster, Some(""));
        let changes = self.effect != Effect::Reads;
        match self.server {
            Server::Kafka | Server::Node => true,
            Server::SchemaRegistry if knows_users(&servers.schema_registry) => match self.name {
                "set_default_schema_level" => on_cluster(Operation::Alter),
                _ if changes => {
                    let subject = names.text("subject");
                    allows(Operation::Write, ResourceType::Topic, subject.as_deref().map(topic_of))
                }
                _ => true,
            },
            // The permissions of `run_sql` depend on its statements.
            Server::Sql if knows_users(&servers.sql) => {
                !changes || self.name == "run_sql" || allows(Operation::Write, ResourceType::Topic, None)
            }
            // All users share the credentials for other servers.
            _ if changes || [CHECK_CONNECTOR, "select_rows"].contains(&self.name) => on_cluster(Operation::Alter),
            _ => on_cluster(Operation::Describe),
        }
    }
}

/// The topic whose ACLs apply to a subject, which may have a context as in `:.shop:orders-value`.
fn topic_of(subject: &str) -> &str {
    let name = subject.strip_prefix(":.").and_then(|rest| rest.split_once(':')).map_or(subject, |(_, name)| name);
    name.strip_suffix("-key").or_else(|| name.strip_suffix("-value")).unwrap_or(name)
}
