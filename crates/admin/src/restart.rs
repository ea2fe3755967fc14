//! Whether a node may stop now. This uses only requests that Apache Kafka answers too.
//!
//! For several seconds after a node has crashed, the metadata still lists it as healthy. So every broker must respond
//! itself, and every voter must fetch while the check runs.

mod decision;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_balance::hidden_topics;
use ottla_client::admin::{DescribedBroker, QuorumDescription};
use ottla_client::cluster::Lane;
use ottla_client::{Admin, Error, TopicPartition};
use ottla_env::time::{self, Instant};
use ottla_protocol::messages::metadata_request::MetadataRequest;

use crate::doctor::collect::outages::{self, Outages};
use crate::report::IncompleteReplicas;
use crate::{AdminError, configs};
use decision::{Broker, Facts, Partition, decide};
pub use decision::{Decision, Question};

/// Time between two observations. A voter fetches twice within it.
const INTERVAL: Duration = Duration::from_secs(1);
/// A broker that is starting accepts connections long before it responds.
const BROKER_TIMEOUT: Duration = Duration::from_secs(10);
const MIN_ISR: &str = "min.insync.replicas";

/// Decides whether the node may stop, and repeats that for at most `patience` while waiting can help. `progress` gets
/// each new reason for the wait.
///
/// # Errors
/// If the node is unknown, or the user lacks a permission.
pub async fn check(
    admin: &Admin,
    question: Question,
    patience: Duration,
    progress: impl Fn(&str),
) -> Result<Decision, AdminError> {
    let (began, mut earlier, mut reported) = (Instant::now(), None, String::new());
    loop {
        let decision = match Box::pin(observe(admin, question, &mut earlier)).await {
            Ok(facts) => decide(&facts, question)?,
            Err(AdminError::Client(error)) if error.is_retriable() => Decision::unknown(question, error.to_string()),
            Err(error) => return Err(error),
        };
        if !decision.may_change || began.elapsed() >= patience {
            return Ok(decision);
        }
        if decision.reasons() != reported {
            reported = decision.reasons();
            progress(&reported);
        }
        time::sleep(INTERVAL).await;
    }
}

/// `earlier` is the quorum at the previous call.
async fn observe(
    admin: &Admin,
    question: Question,
    earlier: &mut Option<QuorumDescription>,
) -> Result<Facts, AdminError> {
    let before = match earlier.take() {
        Some(before) => before,
        None => {
            let before = admin.describe_quorum().await?;
            time::sleep(INTERVAL).await;
            before
        }
    };
    let mut facts =
        Facts { voters: voters(&before, earlier.insert(admin.describe_quorum().await?)), ..Facts::default() };
    let (brokers, moves) = (admin.describe_cluster().await?.brokers, admin.list_partition_reassignments().await?);
    let mut requests = Vec::new();
    for broker in &brokers {
        requests.push(time::timeout(BROKER_TIMEOUT, ask(admin, broker)));
    }
    let mut responding = Vec::new();
    for (broker, response) in brokers.iter().zip(join_all(requests).await) {
        let state = match response {
            Ok(Ok(None)) => Broker::Fenced,
            Ok(Ok(Some((partitions, outages)))) => {
                responding.push(broker.id);
                partitions.into_iter().for_each(|(name, partition)| facts.add(name, partition));
                Broker::Active(outages)
            }
            Ok(Err(AdminError::Client(error))) if error.is_retriable() => Broker::Silent(error.to_string()),
            Ok(Err(error)) => return Err(error),
            Err(_) => Broker::Silent(format!("timed out after {} s", BROKER_TIMEOUT.as_secs())),
        };
        facts.brokers.insert(broker.id, state);
    }
    // A replica of Ottla can stay in the ISR while it lacks records.
    let incomplete = IncompleteReplicas::of_brokers(admin, &responding).await;
    facts.doubt = incomplete.warning();
    for (name, partition) in &mut facts.partitions {
        partition.adding = moves.get(name).map(|found| found.adding.clone()).unwrap_or_default();
        partition.damaged = incomplete.among(&name.topic, name.partition, &partition.in_sync);
    }
    if let Some(node) = question.node {
        let on_node = facts.partitions.iter().filter(|(_, partition)| partition.in_sync.contains(&node));
        let topics: BTreeSet<&str> = on_node.map(|(name, _)| &*name.topic).collect();
        facts.min_isr = match min_isr(admin, &Vec::from_iter(topics)).await {
            Err(error) if question.allows_downtime && !error.is_retriable() => BTreeMap::new(),
            found => found?,
        };
    }
    Ok(facts)
}

/// The partitions according to one broker, and its outages. A fenced broker is not asked.
async fn ask(
    admin: &Admin,
    broker: &DescribedBroker,
) -> Result<Option<(Vec<(TopicPartition, Partition)>, Outages)>, AdminError> {
    if broker.is_fenced {
        return Ok(None);
    }
    let connection = admin.cluster().at(Lane::General, &broker.address).await?;
    let request = MetadataRequest { topics: None, ..Default::default() };
    let response = connection.send(&request).await.map_err(Error::from)?;
    let mut partitions = Vec::new();
    for topic in &response.decode().map_err(Error::from)?.topics {
        for found in &topic.partitions {
            let mut in_sync = found.isr_nodes.clone();
            in_sync.retain(|id| found.leader_id >= 0 && !found.offline_replicas.contains(id));
            let name = TopicPartition::new(topic.name.unwrap_or_default(), found.partition_index);
            partitions.push((name, Partition { replicas: found.replica_nodes.clone(), in_sync, ..Default::default() }));
        }
    }
    // Metadata omits the topics that the user may not describe.
    if let Some(hidden) = hidden_topics::summary(&hidden_topics::on_broker(admin, broker.id).await?) {
        return Err(AdminError::Invalid(format!("cannot see the replicas of {hidden}")));
    }
    Ok(Some((partitions, outages::of_broker(&connection).await?)))
}

async fn min_isr(admin: &Admin, topics: &[&str]) -> Result<BTreeMap<String, usize>, Error> {
    let value = |(topic, properties): (String, Vec<configs::Property>)| {
        Some((topic, properties.into_iter().find(|property| property.name == MIN_ISR)?.value?.parse().ok()?))
    };
    Ok(configs::of_topics(admin, topics, &[MIN_ISR]).await?.into_iter().filter_map(value).collect())
}

/// Whether each voter has caught up: it has fetched since `before`, and has what was committed then.
fn voters(before: &QuorumDescription, now: &QuorumDescription) -> BTreeMap<i32, bool> {
    let voters = now.voters.iter().map(|voter| {
        let has_fetched = before.voters.iter().any(|old| old.id == voter.id && voter.last_fetch_ms > old.last_fetch_ms);
        (voter.id, voter.id == now.leader_id || has_fetched && voter.log_end_offset >= before.high_watermark)
    });
    voters.collect()
}
