//! [`Actor`]: the user for whom a server acts. A server that is a client of the cluster for others asks its [`Rights`]
//! before it does with its own permissions what a user may not do.

use std::fmt::Debug;
use std::net::IpAddr;
use std::sync::Arc;

pub use ottla_protocol::acl::{Operation, ResourceType};

/// The principal of clients that have not proven who they are.
const ANONYMOUS: &str = "ANONYMOUS";

/// An operation of a user on a resource.
#[derive(Debug, Clone, Copy)]
pub struct Access<'a> {
    /// The name of the principal `User:NAME`.
    pub user: &'a str,
    /// The address of the user's client.
    pub address: IpAddr,
    /// The operation.
    pub operation: Operation,
    /// The type of the resource.
    pub resource_type: ResourceType,
    /// Its name; empty for the cluster.
    pub resource: &'a str,
}

/// What the authorizer of a cluster says.
pub trait Rights: Debug + Send + Sync + 'static {
    /// Whether the ACLs allow it.
    fn allows(&self, access: &Access<'_>) -> bool;

    /// As [`Self::allows`], for a user whose token has groups.
    #[doc(hidden)]
    fn allows_member(&self, access: &Access<'_>, _groups: &[String]) -> bool {
        self.allows(access)
    }

    /// Logs an operation that was refused.
    fn log_denied(&self, access: &Access<'_>);

    /// As [`Self::log_denied`], for a user whose token has groups.
    #[doc(hidden)]
    fn log_denied_member(&self, access: &Access<'_>, _groups: &[String]) {
        self.log_denied(access);
    }
}

/// Records what a server does for a user. Brokers see only the server's principal.
#[doc(hidden)]
pub trait Recorder: Debug + Send + Sync {
    fn record(&self, operation: Operation, topic: &str);
}

/// The user for whom a server acts, or the server itself.
#[derive(Debug, Clone)]
pub struct Actor(Option<User>, Option<Arc<dyn Recorder>>);

#[derive(Debug, Clone)]
struct User {
    rights: Arc<dyn Rights>,
    name: Arc<str>,
    groups: Arc<[String]>,
    address: IpAddr,
}

impl Actor {
    /// The server itself. It may do what its own principal may.
    #[must_use]
    pub fn server() -> Self {
        Self(None, None)
    }

    /// The client of a request: its user, if it has proven to be one, and its address. `None` stands for the server
    /// itself, and so does everybody in a cluster without an authorizer.
    #[must_use]
    pub fn new(rights: Option<&Arc<dyn Rights>>, client: Option<(Option<&str>, IpAddr)>) -> Self {
        let user = |(rights, (name, address)): (&Arc<dyn Rights>, (Option<&str>, IpAddr))| User {
            rights: Arc::clone(rights),
            name: name.unwrap_or(ANONYMOUS).into(),
            groups: Arc::default(),
            address,
        };
        Self(rights.zip(client).map(user), None)
    }

    /// Sets the groups of the user.
    #[doc(hidden)]
    #[must_use]
    pub fn with_groups(self, groups: Arc<[String]>) -> Self {
        Self(self.0.map(|user| User { groups, ..user }), self.1)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with_recorder(self, recorder: Arc<dyn Recorder>) -> Self {
        Self(self.0, Some(recorder))
    }

    /// Records that the server reads, writes or has created topics for the user.
    #[doc(hidden)]
    pub fn record(&self, operation: Operation, topics: impl IntoIterator<Item = impl AsRef<str>>) {
        if let Some(recorder) = &self.1 {
            topics.into_iter().for_each(|topic| recorder.record(operation, topic.as_ref()));
        }
    }

    /// The groups of the user.
    #[doc(hidden)]
    #[must_use]
    pub fn groups(&self) -> &[String] {
        self.0.as_ref().map_or(&[], |user| &user.groups)
    }

    /// The name of the user; `None` for the server itself.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        self.0.as_ref().map(|user| &*user.name)
    }

    /// Whether the user may do something to a topic. Logs a refusal.
    #[must_use]
    pub fn may(&self, operation: Operation, topic: &str) -> bool {
        self.check(operation, ResourceType::Topic, topic, true)
    }

    /// As [`Self::may`], for a filter: the user did not ask to do this.
    #[must_use]
    pub fn sees(&self, operation: Operation, topic: &str) -> bool {
        self.check(operation, ResourceType::Topic, topic, false)
    }

    /// Whether the user may do something to the cluster. Logs a refusal.
    #[must_use]
    pub fn may_to_cluster(&self, operation: Operation) -> bool {
        self.check(operation, ResourceType::Cluster, "", true)
    }

    /// As [`Self::sees`], for a resource of any type.
    #[doc(hidden)]
    #[must_use]
    pub fn sees_resource(&self, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        self.check(operation, resource_type, name, false)
    }

    fn check(&self, operation: Operation, resource_type: ResourceType, resource: &str, is_logged: bool) -> bool {
        let Some(User { rights, name, groups, address }) = &self.0 else { return true };
        let access = Access { user: name, address: *address, operation, resource_type, resource };
        let is_allowed = rights.allows_member(&access, groups);
        if !is_allowed && is_logged {
            rights.log_denied_member(&access, groups);
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use parking_lot::Mutex;

    use super::*;

    /// Lets alice read orders, and keeps refusals.
    #[derive(Debug, Default)]
    struct Orders(Mutex<Vec<String>>);

    impl Rights for Orders {
        fn allows(&self, access: &Access<'_>) -> bool {
            (access.user, access.operation, access.resource) == ("alice", Operation::Read, "orders")
        }

        fn log_denied(&self, access: &Access<'_>) {
            self.0.lock().push(format!("{} {} {}", access.user, access.operation, access.resource_type));
        }
    }

    #[test]
    fn the_rights_of_a_user_count_and_those_of_the_server_do_not() {
        let orders = Arc::new(Orders::default());
        let rights: Arc<dyn Rights> = Arc::clone(&orders) as _;
        let client = |name| Some((name, Ipv4Addr::LOCALHOST.into()));
        let (alice, anybody) =
            (Actor::new(Some(&rights), client(Some("alice"))), Actor::new(Some(&rights), client(None)));
        assert!(alice.may(Operation::Read, "orders") && !alice.sees(Operation::Read, "payments"));
        assert!(!alice.may_to_cluster(Operation::Alter) && !anybody.may(Operation::Read, "orders"));
        assert_eq!(*orders.0.lock(), ["alice Alter Cluster", "ANONYMOUS Read Topic"]);
        for actor in [Actor::server(), Actor::new(Some(&rights), None), Actor::new(None, client(None))] {
            assert!(actor.may(Operation::Write, "payments") && actor.may_to_cluster(Operation::Alter));
        }
    }
}
