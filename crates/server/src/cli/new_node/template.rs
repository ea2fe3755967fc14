//! [`Template`]: the settings of an existing node, read from the running cluster and from a properties file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context as _, ensure};
use ottla_client::Admin;
use ottla_client::admin::QuorumDescription;
use ottla_client::cluster::Lane;
use ottla_client::connection::Address;
use ottla_metadata::config::settings::has_reference;
use ottla_metadata::config::{ConfigSource, broker};
use ottla_tools::mismatch::{self, Values};

use super::properties::{BOOTSTRAP_SERVERS, VOTERS, is_node_specific};
use crate::cli::configs::{self, Property};
use crate::properties_file;

/// Prefixes of the properties that the active controller applies.
const OF_CONTROLLER: [&str; 14] = [
    "allow.everyone.if.no.acl.found",
    "authorizer.class.name",
    "auto.leader.rebalance.enable",
    "broker.session.timeout.ms",
    "controller.quorum.",
    "controller.quota.",
    "default.replication.factor",
    "delegation.token.",
    "delete.topic.enable",
    "leader.imbalance.",
    "metadata.",
    "num.partitions",
    "super.users",
    "unclean.leader.election.enable",
];

/// Those of them that a broker does not apply.
const ONLY_OF_CONTROLLER: [&str; 4] = [
    "auto.leader.rebalance.enable",
    "delete.topic.enable",
    "leader.imbalance.check.interval.seconds",
    "unclean.leader.election.enable",
];

/// Properties whose actual values determine the listeners and controllers of a new node.
const TOPOLOGY: [&str; 5] = [
    VOTERS,
    BOOTSTRAP_SERVERS,
    "controller.listener.names",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
];

/// The settings of an existing node. Cluster-wide dynamic values are absent: a new node reads them from the metadata.
#[derive(Clone, Default)]
pub(in crate::cli) struct Template {
    /// The properties that are set; `None` if the node hides the value.
    pub(super) values: BTreeMap<String, Option<String>>,
    /// The properties that the running node describes as not set.
    pub(super) defaults: BTreeSet<String>,
    /// The properties that have a dynamic value for the running node alone.
    pub(super) dynamic: BTreeSet<String>,
    /// Whether a properties file was added.
    pub(super) has_file: bool,
    /// Warnings for the operator.
    pub(in crate::cli) notes: Vec<String>,
}

impl Template {
    /// Reads the settings of a broker and the addresses of the controllers. Without `source`, all active brokers must
    /// match, and a voter is preferred. `is_controller` says whether the new node is a controller.
    pub(in crate::cli) async fn of_cluster(
        admin: &Admin,
        source: Option<i32>,
        is_controller: bool,
    ) -> anyhow::Result<Self> {
        let (quorum, addresses) = (admin.describe_quorum().await?, admin.quorum_addresses().await?);
        let source = choose_source(admin, &quorum, source).await?;
        let connection = admin.cluster().broker(Lane::General, source).await?;
        let mut template = Self::default();
        template.add_described(configs::of_node(&connection, source).await.context(NEEDS_PERMISSION)?);
        if is_controller && !quorum.voters.iter().any(|voter| voter.id == source) {
            let mut described = describe_controller(admin, quorum.leader_id).await?;
            described.retain(|property| OF_CONTROLLER.iter().any(|prefix| property.name.starts_with(prefix)));
            // A broker's value of these has had no effect, and must not get one on the new controller.
            template.values.retain(|name, _| !ONLY_OF_CONTROLLER.contains(&name.as_str()));
            template.add_described(described);
        }
        template.set_quorum(&quorum, &addresses);
        Ok(template)
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name)?.as_deref().map(str::trim).filter(|value| !value.is_empty())
    }

    /// Adds the static values of a node, and the dynamic values that are set for it alone.
    pub(super) fn add_described(&mut self, properties: Vec<Property>) {
        for Property { name, places, .. } in properties {
            let set_in = |source: ConfigSource| places.iter().find(|p| p.name == name && p.source == source as i8);
            let dynamic = set_in(ConfigSource::DynamicBroker);
            if broker::DYNAMIC_ONLY.iter().any(|row| row.name == name) {
                continue;
            }
            if dynamic.is_some() && set_in(ConfigSource::DynamicDefaultBroker).is_some() {
                self.notes.push(format!(
                    "{name} has a per-broker value, but the cluster-wide value will apply to the new node: \
                     set it with `ottla kafka-configs --alter --entity-type brokers --entity-name ID`"
                ));
            }
            self.dynamic.extend(dynamic.map(|_| name.clone()));
            match dynamic.or_else(|| set_in(ConfigSource::StaticBroker)) {
                // The new node would resolve a reference that somebody has stored with AlterConfigs.
                Some(place) => drop(self.values.insert(name, place.value.clone().filter(|text| !has_reference(text)))),
                None => drop(self.defaults.insert(name)),
            }
        }
    }

    /// Replaces the node's list of controllers, which may be out of date, by the current voters.
    fn set_quorum(&mut self, quorum: &QuorumDescription, addresses: &[(i32, Address)]) {
        // Apache Kafka before 3.9 does not return the addresses.
        if addresses.is_empty() {
            return;
        }
        let is_static = quorum.voters.iter().any(|voter| voter.directory_id.is_zero());
        let voters = addresses.iter().map(|(id, at)| if is_static { format!("{id}@{at}") } else { at.to_string() });
        let (used, unused) = if is_static { (VOTERS, BOOTSTRAP_SERVERS) } else { (BOOTSTRAP_SERVERS, VOTERS) };
        self.values.insert(used.to_owned(), Some(voters.collect::<Vec<_>>().join(",")));
        self.values.remove(unused);
        self.defaults.insert(unused.to_owned());
    }

    /// Adds the properties of a file that the running node hides or does not describe.
    pub(in crate::cli) fn add_file(&mut self, path: &Path) -> anyhow::Result<()> {
        let settings = properties_file::read(path)?;
        self.has_file = true;
        // The running node describes resolved values, but the new node receives the references.
        for (name, setting) in settings.iter() {
            let is_copied = !is_node_specific(name) && !TOPOLOGY.contains(&name);
            if let Some(value) = self.values.get_mut(name).filter(|_| is_copied && has_reference(&setting.value)) {
                *value = None;
            }
        }
        let hidden = self.values.iter().filter(|(name, value)| value.is_none() && settings.get(name).is_some());
        let hidden: Vec<&str> = hidden.map(|(name, _)| name.as_str()).collect();
        if !hidden.is_empty() {
            self.notes.push(format!(
                "taken from the file; use --set if an environment variable, a flag or a dynamic value overrides them \
                 in the cluster: {}",
                hidden.join(", ")
            ));
        }
        settings.iter().for_each(|(name, setting)| self.add_from_file(name, &setting.value));
        Ok(())
    }

    pub(super) fn add_from_file(&mut self, name: &str, value: &str) {
        let parsed = |text: &str| broker::row(name).and_then(|row| row.parse(text).ok());
        let is_in_effect = match self.values.get(name) {
            Some(Some(running)) => parsed(running) == parsed(value),
            None if self.defaults.contains(name) => false,
            _ => return drop(self.values.insert(name.to_owned(), Some(value.to_owned()))),
        };
        if !is_in_effect && !is_node_specific(name) && ![VOTERS, BOOTSTRAP_SERVERS].contains(&name) {
            self.notes
                .push(format!("{name} differs between the file and the running broker; using the broker's value"));
        }
    }
}

const NEEDS_PERMISSION: &str = "cannot read the settings to copy, which requires DescribeConfigs on the cluster";

async fn choose_source(admin: &Admin, quorum: &QuorumDescription, given: Option<i32>) -> anyhow::Result<i32> {
    let brokers = admin.describe_cluster().await?.brokers;
    let active: Vec<i32> = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.id).collect();
    if let Some(id) = given {
        ensure!(active.contains(&id), "the cluster has no active broker {id}");
        return Ok(id);
    }
    let mut values = BTreeMap::new();
    for id in &active {
        values.insert(*id, Values::describe(admin, *id).await.context(NEEDS_PERMISSION)?);
    }
    let mismatches: Vec<String> = mismatch::find(&values).iter().map(ToString::to_string).collect();
    ensure!(
        mismatches.is_empty(),
        "{}. Fix this first (`ottla doctor`), or choose the broker to copy with --from-broker",
        mismatches.join(". ")
    );
    let voter = active.iter().find(|id| quorum.voters.iter().any(|voter| voter.id == **id));
    voter.or(active.first()).copied().context("the cluster has no active broker")
}

/// Describes a voter through its controller listener.
async fn describe_controller(admin: &Admin, id: i32) -> anyhow::Result<Vec<Property>> {
    let addresses = admin.quorum_addresses().await?;
    let found = addresses.iter().find(|(voter, _)| *voter == id);
    let (_, address) = found.with_context(|| format!("the cluster did not return the address of controller {id}"))?;
    let described = async { configs::of_node(&admin.cluster().at(Lane::General, address).await?, id).await };
    described.await.with_context(|| format!("cannot read the settings of controller {id} at {address}"))
}
