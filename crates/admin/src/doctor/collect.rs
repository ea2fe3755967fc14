//! Reads facts of a cluster as a client. The report names facts that a broker did not give, and the checks skip them.

mod acls;
mod broker;
pub mod certificates;
mod comparison;
pub mod connectors;
pub mod outages;
mod policies;
mod queues;
pub mod transactions;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_balance::mismatch::{AUTHORIZER_OPTIONS, HIDDEN};
use ottla_client::admin::{Coordinators, QuorumState};
use ottla_client::cluster::{Broker, TopicView};
use ottla_client::{Admin, Error, TopicPartition};
use ottla_env::{task, time};

use super::facts::{Clock, Config, Facts, Partition, Topic};
use crate::configs;
use crate::node_http;
use crate::report;

/// Properties of topics that checks read.
const TOPIC_PROPERTIES: [&str; 6] = [
    "cleanup.policy",
    "min.compaction.lag.ms",
    "min.insync.replicas",
    "retention.bytes",
    "retention.ms",
    "unclean.leader.election.enable",
];

/// Facts, and a sentence for each question without an answer.
#[derive(Debug)]
pub struct Collected {
    pub facts: Facts,
    pub not_checked: Vec<String>,
}

impl Collected {
    fn note<T>(&mut self, what: &str, outcome: Result<T, Error>) -> Option<T> {
        outcome.map_err(|error| self.not_checked.push(format!("{what}: {error}"))).ok()
    }
}

/// Reads the facts of a cluster.
///
/// # Errors
/// When no broker describes the cluster.
pub async fn cluster(admin: &Admin) -> Result<Collected, Error> {
    let is_local = node_http::is_local(&admin.cluster().config().bootstrap_servers).await;
    let informed = through_other_broker(admin).await;
    let admin = informed.as_ref().unwrap_or(admin);
    let described = admin.describe_cluster().await?;
    let mut collected = Collected { facts: Facts::default(), not_checked: Vec::new() };
    collected.facts.is_local = is_local;
    collected.facts.user = crate::security::own_user(admin);
    collected.facts.cluster_id = described.cluster_id;
    let looks: Vec<_> = described
        .brokers
        .into_iter()
        .map(|found| task::spawn("look", broker::look(admin.clone(), found, is_local)).abort_on_drop())
        .collect();
    quorum(admin, &mut collected).await;
    let listed = collected.note("topics and their transactions", admin.list_topics().await);
    if let Some(listed) = &listed {
        collected.facts.topics = collected.note_topics(admin, listed).await;
    }
    for look in looks {
        match look.await {
            Ok(seen) => seen.add_to(&mut collected),
            Err(_) => collected.not_checked.push("a broker: its check failed unexpectedly".to_owned()),
        }
    }
    Box::pin(policies::read(admin, &mut collected)).await;
    Box::pin(hidden_coordinators(admin, &mut collected)).await;
    acls::read(admin, &mut collected).await;
    // `quorum` has reported why the controller cannot be asked.
    if collected.facts.quorum.is_some() {
        let moves = Box::pin(crate::moves::describe(admin)).await;
        collected.facts.moves = collected.note("reassignments", moves).unwrap_or_default();
    }
    queues::read(admin, &mut collected).await;
    transactions::read(admin, listed.unwrap_or_default(), &mut collected).await;
    Box::pin(comparison::read(admin, &mut collected)).await;
    Ok(collected)
}

/// Checks the group coordinators for a user who cannot see their partitions among the topics.
async fn hidden_coordinators(admin: &Admin, collected: &mut Collected) {
    const WHAT: &str = "group coordinators";
    const TIMEOUT: Duration = Duration::from_secs(5);
    let check = async {
        if collected.note(WHAT, Coordinators::GROUPS.are_hidden(admin).await) == Some(true)
            && let Some(listing) = collected.note(WHAT, admin.group_listing().await)
        {
            match listing.check() {
                Err(outage) => collected.facts.group_outage = Some(outage.to_string()),
                Ok(()) => collected.not_checked.extend(listing.warning.map(|cause| format!("{WHAT}: {cause}"))),
            }
        }
    };
    if time::timeout(TIMEOUT, check).await.is_err() {
        collected.not_checked.push(format!("{WHAT}: a broker did not respond in time"));
    }
}

/// A broker that is cut off from the others reports them as failed. If the broker of `admin` reaches no active
/// controller, returns a client of one that does.
async fn through_other_broker(admin: &Admin) -> Option<Admin> {
    const TIMEOUT: Duration = Duration::from_secs(2);
    const MAX_ASKED: usize = 16;
    match time::timeout(TIMEOUT, admin.quorum_state(Duration::ZERO)).await {
        Ok(Ok(QuorumState::Led(_))) => return None,
        Ok(Err(error)) if !error.is_retriable() => return None,
        _ => {}
    }
    let ask = |broker: &Broker| {
        let mut config = admin.cluster().config().clone();
        config.bootstrap_servers = vec![broker.address.to_string()];
        let asking = time::timeout(TIMEOUT, async move {
            let other = Admin::connect(&config).await.ok()?;
            matches!(other.quorum_state(Duration::ZERO).await, Ok(QuorumState::Led(_))).then_some(other)
        });
        task::spawn("look", asking).abort_on_drop()
    };
    let answers: Vec<_> = admin.cluster().view().brokers.values().take(MAX_ASKED).map(ask).collect();
    for answer in answers {
        if let Ok(Ok(Some(other))) = answer.await {
            return Some(other);
        }
    }
    None
}

/// Describes the quorum. Its leader also tells its time: that of its own entry.
async fn quorum(admin: &Admin, collected: &mut Collected) {
    let asked_ms = time::wall_clock_ms();
    let outcome = report::quorum(admin).await;
    let answered_ms = time::wall_clock_ms();
    let quorum = match collected.note("the controller quorum", outcome) {
        Some(Ok(quorum)) => quorum,
        Some(Err(lost)) => {
            collected.facts.lost_majority = Some(lost);
            return;
        }
        None => return,
    };
    let leader = quorum.voters.iter().find(|voter| voter.id == quorum.leader_id && voter.last_fetch_ms > 0);
    collected.facts.clocks.extend(leader.map(|leader| Clock {
        node: format!("controller {}", leader.id),
        ahead_ms: leader.last_fetch_ms - i64::midpoint(asked_ms, answered_ms),
        tolerance_ms: (answered_ms - asked_ms) / 2 + 1,
    }));
    collected.facts.quorum = Some(quorum);
}

impl Collected {
    async fn note_topics(&mut self, admin: &Admin, listed: &[Arc<TopicView>]) -> Vec<Topic> {
        // Only an active controller knows them.
        let reassigning = match self.facts.lost_majority {
            None => admin.list_partition_reassignments().await.unwrap_or_default(),
            Some(_) => BTreeMap::new(),
        };
        // Without a majority of the controllers nobody takes missing nodes out of the metadata.
        let lost = self.facts.lost_majority.clone();
        let runs = |id: &i32| lost.as_ref().is_none_or(|lost| !lost.lacks(*id));
        let incomplete = report::IncompleteReplicas::of_topics(admin, listed).await;
        let names: Vec<&str> = listed.iter().map(|topic| &*topic.name).collect();
        let configs = topic_configs(admin, &names).await;
        let mut configs = self.note("topic configurations", configs).unwrap_or_default();
        let topics = listed.iter().map(|topic| {
            let partition = |p: &ottla_client::cluster::PartitionView| {
                let place = TopicPartition::new(&*topic.name, p.partition);
                let adding = reassigning.get(&place).map_or(&[][..], |reassignment| &reassignment.adding);
                Partition {
                    number: p.partition,
                    leader: if runs(&p.leader) { p.leader } else { -1 },
                    replicas: p.replicas.iter().copied().filter(|id| !adding.contains(id)).collect(),
                    in_sync: p.isr.iter().copied().filter(runs).collect(),
                    awaits_repair: !incomplete.among(&topic.name, p.partition, &p.isr).is_empty(),
                }
            };
            Topic {
                name: topic.name.to_string(),
                is_internal: topic.is_internal,
                partitions: topic.partitions.iter().map(partition).collect(),
                config: configs.remove(&*topic.name).unwrap_or_default(),
            }
        });
        topics.collect()
    }
}

/// The configurations of topics by their names.
async fn topic_configs(admin: &Admin, names: &[&str]) -> Result<BTreeMap<String, Config>, Error> {
    let described = configs::of_topics(admin, names, &TOPIC_PROPERTIES).await?;
    Ok(described.into_iter().map(|(topic, properties)| (topic, config(properties))).collect())
}

fn config(properties: Vec<configs::Property>) -> Config {
    let entry = |property: configs::Property| {
        // Brokers list the options of the authorizer only if they are set, and may hide their values.
        let hidden = AUTHORIZER_OPTIONS.contains(&property.name.as_str()).then(|| HIDDEN.to_owned());
        Some((property.name, property.value.or(hidden)?))
    };
    Config(properties.into_iter().filter_map(entry).collect())
}
