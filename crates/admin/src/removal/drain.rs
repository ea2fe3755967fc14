//! [`Drain`]: cordons a broker and moves its replicas to the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_balance::layout::Layout;
use ottla_balance::placement::Move;
use ottla_balance::{hidden_topics, reassign, throttle};
use ottla_client::admin::{ConfigResource, ConfigSource, DescribedBroker};
use ottla_client::cluster::Lane;
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};
use ottla_env::time;
use ottla_protocol::messages::describe_log_dirs_request::DescribeLogDirsRequest;

use crate::doctor::finding::named;
use crate::{AdminError, moves};

/// The controller learns of a cordon with the broker's next heartbeat, which Apache Kafka sends every two seconds.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// The first version of DescribeLogDirs that reports cordons.
const CORDONS_SINCE: i16 = 5;
const CORDONED: &str = "cordoned.log.dirs";

/// The plan that leaves a broker without replicas.
#[derive(Debug)]
pub struct Drain {
    pub layout: Layout,
    /// One for each replica on the broker. That of a replica which is already moving changes nothing.
    pub moves: Vec<Move>,
    /// Whether the broker accepts new replicas, and can be cordoned.
    pub needs_cordon: bool,
    /// Why the broker may have more replicas, or get new ones.
    pub warnings: Vec<String>,
}

impl Drain {
    /// The broker may be fenced or unregistered.
    ///
    /// # Errors
    /// If the other brokers are too few, or the user may not describe all topics.
    pub async fn plan(admin: &Admin, brokers: &[DescribedBroker], node: i32) -> Result<Self, AdminError> {
        let active = Vec::from_iter(brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.id));
        let is_running = active.contains(&node);
        let layout = Layout::of(admin, active).await?;
        // A stopped broker does not list its logs, so it may have any of the topics that are hidden on the others.
        let hidden = if is_running { hidden_topics::on_broker(admin, node).await? } else { layout.hidden.clone() };
        if let Some(hidden) = hidden_topics::summary(&hidden) {
            return Err(AdminError::Invalid(format!(
                "broker {node} may have replicas of {hidden}: run the command with Describe on all topics"
            )));
        }
        let mut leaders = leaders_on(admin, node).await?;
        leaders.retain(|partition, _| layout.replicas.contains_key(partition));
        check_online(node, &leaders)?;
        let on_it =
            leaders.into_keys().filter_map(|partition| Some((layout.replicas.get(&partition)?.clone(), partition)));
        let (to_move, moving): (Vec<_>, Vec<_>) = on_it.partition(|(from, _)| from.contains(&node));
        let mut others = reassign::targets(admin, brokers, &[]).await?;
        others.retain(|target| target.id != node);
        let planned = layout.planner(others).place_all(to_move.into_iter().map(|(from, name)| (name, from)), None);
        let mut moves = planned.map_err(|why| {
            let remedy = "add, start or uncordon a broker, or see `ottla cluster replicate --lower`";
            AdminError::Invalid(format!("broker {node} cannot be drained: {why}; {remedy}"))
        })?;
        moves.extend(moving.into_iter().map(|(from, partition)| Move { partition, to: from.clone(), from }));
        let mut drain = Self { layout, moves, needs_cordon: false, warnings: Vec::new() };
        if !is_running {
            let limit = "so only topics that this user is authorized to describe were checked";
            drain.warnings.push(format!("broker {node} is not running, {limit}"));
        } else if !admin.is_cordoned(node).await? {
            drain.needs_cordon = can_be_cordoned(admin, node).await?;
            if !drain.needs_cordon {
                let limit = "cordons require metadata.version 4.3-IV0";
                drain.warnings.push(format!("new topics can get replicas on broker {node}: {limit}"));
            } else if let Some(dirs) = cordoned_dirs(admin, node).await {
                drain.warnings.push(format!("this replaces {CORDONED}={dirs}; set it again if you cancel"));
            }
        }
        Ok(drain)
    }

    /// The moves that have not started yet.
    pub fn new_moves(&self) -> impl Iterator<Item = &Move> {
        self.moves.iter().filter(|planned| planned.from != planned.to)
    }

    pub(super) async fn start(&self, admin: &Admin, throttle: Option<i64>) -> Result<(), AdminError> {
        let new = Vec::from_iter(self.new_moves().cloned());
        if let Some(rate) = throttle {
            throttle::set(admin, &new, rate).await?;
        }
        moves::check_accepted(reassign::start(admin, &new).await?, new.len())
    }
}

/// The move of a partition without a leader can neither complete nor be canceled.
fn check_online(node: i32, leaders: &BTreeMap<TopicPartition, i32>) -> Result<(), AdminError> {
    let offline = Vec::from_iter(leaders.iter().filter(|(_, leader)| **leader == -1).map(|(name, _)| name.to_string()));
    if offline.is_empty() {
        return Ok(());
    }
    Err(AdminError::Invalid(format!(
        "broker {node} cannot be drained, because no online replica has all records of {}: restore one, \
         elect an unclean leader, or delete the topics",
        named(&offline)
    )))
}

/// The log directories that an operator has cordoned dynamically, if this user may see them.
async fn cordoned_dirs(admin: &Admin, node: i32) -> Option<String> {
    let entries = admin.describe_configs(&ConfigResource::Broker(Some(node))).await.ok()?.into_iter();
    let mut dynamic = entries.filter(|entry| entry.source == ConfigSource::DynamicBroker);
    dynamic.find(|entry| entry.name == CORDONED)?.value.filter(|dirs| !dirs.is_empty())
}

async fn can_be_cordoned(admin: &Admin, node: i32) -> Result<bool, Error> {
    let connection = admin.cluster().broker(Lane::General, node).await?;
    // Apache Kafka before 4.3 accepts the property without knowing it.
    if connection.version::<DescribeLogDirsRequest<'_>>()? < CORDONS_SINCE {
        return Ok(false);
    }
    match admin.cordon(node, true).await {
        Err(error) if error.code() == Some(ErrorCode::InvalidConfig) => Ok(false),
        // The plan needs no permission to change the broker.
        Err(error) if error.code() == Some(ErrorCode::ClusterAuthorizationFailed) => Ok(true),
        outcome => outcome.map(|()| true),
    }
}

/// Cordons a running broker, and waits until the controller can know it.
///
/// # Errors
/// If the broker refuses the change.
pub async fn cordon(admin: &Admin, node: i32) -> Result<(), AdminError> {
    admin.cordon(node, false).await?;
    time::sleep(HEARTBEAT_INTERVAL).await;
    Ok(())
}

/// The partitions whose reassignment removes their replica from a broker.
///
/// # Errors
/// If the reassignments cannot be listed.
pub async fn moving_away(admin: &Admin, node: i32) -> Result<Vec<TopicPartition>, Error> {
    let all = admin.list_partition_reassignments().await?.into_iter();
    Ok(all.filter(|(_, found)| found.removing.contains(&node)).map(|(partition, _)| partition).collect())
}

/// Cancels these moves away from a broker, and removes its cordon. Returns a warning if the cordon stays.
///
/// # Errors
/// If the broker is unknown, or the cluster refuses a change.
pub async fn cancel(admin: &Admin, node: i32, partitions: &[TopicPartition]) -> Result<Option<String>, AdminError> {
    let broker = admin.describe_cluster().await?.brokers.into_iter().find(|broker| broker.id == node);
    if broker.is_none() && partitions.is_empty() {
        return Err(AdminError::NotFound(format!("the cluster has no broker {node}")));
    }
    let is_running = broker.is_some_and(|broker| !broker.is_fenced);
    // A removal that still runs elsewhere ends when it sees that the cordon is gone.
    let warning = match is_running {
        true => admin.uncordon(node, true).await.map(|()| None)?,
        false => uncordon_stopped(admin, node).await?,
    };
    moves::cancel(admin, partitions).await?;
    if is_running {
        time::sleep(HEARTBEAT_INTERVAL).await;
    }
    Ok(warning)
}

/// Returns a warning if the cluster refuses, as Apache Kafka does.
pub(super) async fn uncordon_stopped(admin: &Admin, node: i32) -> Result<Option<String>, Error> {
    match admin.uncordon(node, false).await {
        Err(error) if matches!(error.code(), Some(ErrorCode::InvalidRequest | ErrorCode::InvalidConfig)) => {
            Ok(Some(format!(
                "a cordon of the stopped broker {node} stays: before a broker uses this ID, run `ottla kafka-configs \
                 --bootstrap-controller HOST:PORT --alter --entity-type brokers --entity-name {node} \
                 --delete-config cordoned.log.dirs`"
            )))
        }
        outcome => outcome.map(|()| None),
    }
}

/// Partitions with a replica on a broker, also those whose reassignment will remove it: it may be the only one with the
/// records.
///
/// # Errors
/// If the topics cannot be listed.
pub async fn partitions_on(admin: &Admin, node: i32) -> Result<BTreeSet<TopicPartition>, Error> {
    Ok(leaders_on(admin, node).await?.into_keys().collect())
}

/// The partitions of [`partitions_on`], each with its leader.
async fn leaders_on(admin: &Admin, node: i32) -> Result<BTreeMap<TopicPartition, i32>, Error> {
    let topics = admin.list_topics().await?;
    let partitions = topics.iter().flat_map(|topic| topic.partitions.iter().map(move |p| (topic, p)));
    let on_it = partitions.filter(|(_, p)| p.replicas.contains(&node));
    Ok(on_it.map(|(topic, p)| (TopicPartition::new(Arc::clone(&topic.name), p.partition), p.leader)).collect())
}
