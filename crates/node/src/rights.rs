//! [`ClusterRights`]: what the authorizer of the cluster says about a user of an HTTP server.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use ottla_broker::ServerContext;
use ottla_broker::security::Principal;
use ottla_broker::security::authorizer::{Requester, Resource};
use ottla_broker::security::decision::Decision;
use ottla_client::rights::{Access, Operation, ResourceType, Rights};

/// Asks the authorizer of the cluster about users of the HTTP servers.
pub(crate) struct ClusterRights {
    node: Arc<ServerContext>,
    /// The name of the server in log lines.
    server: &'static str,
}

impl fmt::Debug for ClusterRights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterRights").field("server", &self.server).finish_non_exhaustive()
    }
}

/// The rights of the users of a server; `None` in a cluster without an authorizer, where everybody may do everything.
pub(crate) fn rights(node: &Arc<ServerContext>, server: &'static str) -> Option<Arc<dyn Rights>> {
    if node.config.authorizer_class_name.is_empty() {
        return None;
    }
    Some(Arc::new(ClusterRights { node: Arc::clone(node), server }))
}

/// Whether a user may do something to at least one topic, existing or not.
pub(crate) fn allows_any_topic(
    node: &ServerContext,
    user: &str,
    groups: &[String],
    address: IpAddr,
    operation: Operation,
) -> bool {
    let groups: Vec<Principal> = groups.iter().map(|name| Principal::group(name)).collect();
    node.authorizer.allows_member_any_topic(
        Requester { principal: &Principal::user(user), address },
        &groups,
        operation,
    )
}

fn resource<'a>(access: &Access<'a>) -> Resource<'a> {
    match access.resource_type {
        ResourceType::Topic => Resource::Topic(access.resource),
        ResourceType::Group => Resource::Group(access.resource),
        ResourceType::Cluster => Resource::Cluster,
        ResourceType::TransactionalId => Resource::TransactionalId(access.resource),
        ResourceType::DelegationToken => Resource::DelegationToken(access.resource),
        ResourceType::User => Resource::User(access.resource),
    }
}

impl ClusterRights {
    /// Calls `with` for a denial of the access.
    fn denial<T>(&self, access: &Access<'_>, groups: &[String], with: impl FnOnce(Decision<'_>) -> T) -> T {
        let groups: Vec<Principal> = groups.iter().map(|name| Principal::group(name)).collect();
        with(Decision {
            requester: Requester { principal: &Principal::user(access.user), address: access.address },
            groups: &groups,
            operation: access.operation,
            resource: resource(access),
            api: self.server,
            is_allowed: false,
        })
    }
}

impl Rights for ClusterRights {
    fn allows(&self, access: &Access<'_>) -> bool {
        self.allows_member(access, &[])
    }

    fn log_denied(&self, access: &Access<'_>) {
        self.log_denied_member(access, &[]);
    }

    fn allows_member(&self, access: &Access<'_>, groups: &[String]) -> bool {
        let server = &self.node;
        self.denial(access, groups, |asked| {
            let is_allowed =
                server.authorizer.allows_member(asked.requester, asked.groups, asked.operation, asked.resource);
            Decision { is_allowed, ..asked }.log(server);
            is_allowed
        })
    }

    fn log_denied_member(&self, access: &Access<'_>, groups: &[String]) {
        self.denial(access, groups, |denial| denial.reject(&self.node, self.server));
    }
}
