//! [`Context`]: the cluster and the user of a request.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_actions::{ANONYMOUS, Fault, Host, Scope, Servers};
use ottla_admin::report::GroupHistory;
use ottla_records::Records;

use crate::cluster::Cluster;
use crate::clusters::Visitor;
use crate::user::User;

/// The cluster and the user of a request.
#[derive(Debug)]
pub(super) struct Context {
    pub(super) cluster: Arc<Cluster>,
    pub(super) user: User,
    /// The user of a console for several clusters.
    pub(super) visitor: Option<Arc<Visitor>>,
    pub(super) is_read_only: bool,
}

impl Context {
    pub(super) fn scope(self: &Arc<Self>) -> Scope {
        Scope::hosted(Arc::<Self>::clone(self), self.is_read_only)
    }

    /// The cluster, for a user who may see the metrics of its node.
    pub(super) fn observed(&self) -> Result<&Cluster, Fault> {
        self.cluster.observer(&self.user).map(|_| &*self.cluster)
    }
}

impl Host for Context {
    fn records(&self) -> Result<Records, Fault> {
        self.cluster.records(&self.user)
    }

    fn servers(&self) -> Servers {
        self.cluster.node.servers()
    }

    fn identity(&self) -> Result<(&str, &[String]), Fault> {
        Ok((self.user.name.as_deref().unwrap_or(ANONYMOUS), &*self.user.groups))
    }

    fn shows_topic(&self, topic: &str) -> bool {
        self.visitor.as_ref().is_none_or(|visitor| visitor.shows_topic(topic))
    }

    fn allows(&self, action: &str, topic: Option<&str>) -> bool {
        self.visitor.as_ref().is_none_or(|visitor| visitor.allows(action, topic))
    }

    fn configures_connectors(&self) -> bool {
        self.visitor.as_deref().is_none_or(Visitor::configures_connectors)
    }

    fn node_id(&self) -> Option<i32> {
        self.cluster.node.is_member().then(|| self.cluster.node.node_id())
    }

    fn config_origins(&self) -> BTreeMap<String, String> {
        self.cluster.node.config_origins()
    }

    fn lag_trend(&self, group: &str) -> Vec<(i64, i64)> {
        self.cluster.node.lag_trend(group)
    }

    fn group_history(&self) -> GroupHistory {
        self.cluster.groups.clone()
    }
}
