//! [`Host`]: a server that runs an action for one of its users.

use std::collections::BTreeMap;
use std::fmt::Debug;

use ottla_admin::report::GroupHistory;
use ottla_records::Records;

use crate::fault::Fault;
use crate::servers::Servers;

/// A server that runs an action for one of its users, such as the console.
pub trait Host: Debug + Send + Sync {
    /// A client with the permissions of the user.
    fn records(&self) -> Result<Records, Fault>;
    /// The HTTP services of the cluster.
    fn servers(&self) -> Servers;
    /// The verified name and the groups of the user.
    fn identity(&self) -> Result<(&str, &[String]), Fault>;
    /// Whether the user's roles allow lists to show more than the name of a topic.
    fn shows_topic(&self, topic: &str) -> bool;
    /// Whether the user's roles allow the action with this name, for a topic if one is given.
    fn allows(&self, action: &str, topic: Option<&str>) -> bool;
    /// Whether the user's roles allow configuring connectors.
    fn configures_connectors(&self) -> bool;
    /// The ID of the node in which the server runs; `None` for a standalone server.
    fn node_id(&self) -> Option<i32>;
    /// The source of each static property of that node.
    fn config_origins(&self) -> BTreeMap<String, String>;
    /// Earlier lags of a group that the node coordinates: Unix time in milliseconds, and records.
    fn lag_trend(&self, group: &str) -> Vec<(i64, i64)>;
    /// The samples of groups that earlier requests for this cluster have taken.
    #[doc(hidden)]
    fn group_history(&self) -> GroupHistory {
        GroupHistory::default()
    }
}
