//! Whether a voter can leave the controller quorum.

use ottla_client::admin::{ConfigResource, DescribedBroker, QuorumDescription, QuorumReplica};
use ottla_client::cluster::Lane;
use ottla_client::{Admin, Error};

use crate::doctor::finding::named;
use crate::{AdminError, configs};

/// The property with which a controller makes itself a voter.
pub const AUTO_JOIN: &str = "controller.quorum.auto.join.enable";
/// Time without a fetch after which a voter counts as stopped.
const STOPPED_MS: i64 = 5_000;

/// What a voter would do after its removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Departure {
    /// Whether it would become a voter again; `None` if its properties cannot be read.
    pub rejoins: Option<bool>,
    pub is_running: bool,
    /// Whether the quorum keeps its majority if the voter stops before it is removed.
    pub may_stop_first: bool,
}

impl Departure {
    /// The refusal of a voter that rejoins.
    #[must_use]
    pub fn refusal(self, node: i32) -> AdminError {
        let remedy = match self.may_stop_first {
            true => "stop it first",
            false => "restart it without this property first; the quorum has no majority while it is stopped",
        };
        let runs = if self.rejoins.is_some() { "is" } else { "may be" };
        AdminError::Invalid(format!(
            "node {node} {runs} running with {AUTO_JOIN}=true and would become a voter again: {remedy}"
        ))
    }
}

/// # Errors
/// If the voters cannot change.
pub fn check_dynamic(quorum: &QuorumDescription) -> Result<(), AdminError> {
    if quorum.voters.iter().any(|voter| voter.directory_id.is_zero()) {
        let reason = "the voters are fixed by controller.quorum.voters; upgrade kraft.version to 1 first \
                      (ottla kafka-features --bootstrap-server HOST:PORT upgrade --feature kraft.version=1)";
        return Err(AdminError::Invalid(reason.to_owned()));
    }
    Ok(())
}

/// # Errors
/// If the removal would leave no running majority.
pub async fn departure(
    admin: &Admin,
    brokers: &[DescribedBroker],
    quorum: &QuorumDescription,
    removed: &QuorumReplica,
) -> Result<Departure, AdminError> {
    let (node, voters) = (removed.id, quorum.voters.len());
    let broker = |id: i32| brokers.iter().find(|broker| broker.id == id);
    let now_ms = quorum.voters.iter().map(|voter| voter.last_fetch_ms).max().unwrap_or_default();
    let runs = |voter: &QuorumReplica| {
        now_ms - voter.last_fetch_ms < STOPPED_MS && broker(voter.id).is_none_or(|broker| !broker.is_fenced)
    };
    let stopped = Vec::from_iter(quorum.voters.iter().filter(|v| v.id != node && !runs(v)).map(|v| v.id.to_string()));
    if voters == 1 {
        return Err(AdminError::Invalid(format!("node {node} is the only voter: add another one first")));
    } else if stopped.len() * 2 >= voters - 1 {
        return Err(AdminError::Invalid(format!(
            "removing node {node} would leave no running majority of voters: first start or remove node {}",
            named(&stopped)
        )));
    }
    let rejoins = match runs(removed) {
        true => joins_automatically(admin, node, broker(node).is_some()).await.ok(),
        false => Some(false),
    };
    Ok(Departure { rejoins, is_running: runs(removed), may_stop_first: (stopped.len() + 1) * 2 < voters })
}

async fn joins_automatically(admin: &Admin, node: i32, is_broker: bool) -> Result<bool, Error> {
    let is_enabled = |name: &str, value: Option<&str>| name == AUTO_JOIN && value == Some("true");
    if is_broker {
        let entries = admin.describe_configs(&ConfigResource::Broker(Some(node))).await?;
        return Ok(entries.iter().any(|entry| is_enabled(&entry.name, entry.value.as_deref())));
    }
    let address = admin.quorum_addresses().await?.into_iter().find(|(voter, _)| *voter == node);
    let (_, address) = address.ok_or_else(|| Error::omitted(&format!("the address of controller {node}")))?;
    let properties = configs::of_node(&admin.cluster().at(Lane::General, &address).await?, node).await?;
    Ok(properties.iter().any(|found| is_enabled(&found.name, found.value.as_deref())))
}
