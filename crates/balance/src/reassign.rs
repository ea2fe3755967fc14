//! The steps and safety checks of a reassignment, shared by `ottla cluster` and the console.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use futures_util::future::join_all;
use ottla_client::admin::DescribedBroker;
use ottla_client::{Admin, Error, TopicPartition};
use ottla_env::time;

use crate::layout::Layout;
use crate::mismatch::{self, Values};
use crate::placement::{Move, Target};
use crate::throttle;

/// Partitions of one request. The controller refuses a request that changes more than 10,000.
const PARTITIONS_PER_REQUEST: usize = 5_000;

/// A proposed assignment.
#[derive(Debug)]
#[non_exhaustive]
pub struct Proposal {
    /// The current assignment of the whole cluster.
    pub layout: Layout,
    /// The brokers that may have replicas.
    pub targets: Vec<Target>,
    /// All partitions of the topics in ascending order, including those that do not change.
    pub moves: Vec<Move>,
}

/// The active brokers that accept no new replicas. One that does not respond in time is not among them.
pub async fn cordoned(admin: &Admin, brokers: &[DescribedBroker]) -> BTreeSet<i32> {
    const TIMEOUT: Duration = Duration::from_secs(2);
    let mut requests = Vec::new();
    for id in brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.id) {
        requests.push(async move {
            matches!(time::timeout(TIMEOUT, admin.is_cordoned(id)).await, Ok(Ok(true))).then_some(id)
        });
    }
    join_all(requests).await.into_iter().flatten().collect()
}

/// The brokers with these ids, or without ids all that accept new replicas. Fails for a fenced, cordoned or unknown
/// broker.
pub async fn targets(admin: &Admin, brokers: &[DescribedBroker], ids: &[i32]) -> anyhow::Result<Vec<Target>> {
    let cordoned = cordoned(admin, brokers).await;
    for id in ids {
        match brokers.iter().find(|broker| broker.id == *id) {
            Some(broker) if broker.is_fenced => {
                bail!("broker {id} is fenced, so it cannot copy replicas; start it first")
            }
            Some(_) if cordoned.contains(id) => {
                bail!("broker {id} is cordoned; to give it replicas, run `ottla cluster drain {id} --cancel` first")
            }
            Some(_) => {}
            None => bail!("the cluster has no broker {id}"),
        }
    }
    let is_target = |broker: &&DescribedBroker| match ids.is_empty() {
        true => !broker.is_fenced && !cordoned.contains(&broker.id),
        false => ids.contains(&broker.id),
    };
    Ok(brokers.iter().filter(is_target).map(|broker| Target { id: broker.id, rack: broker.rack.clone() }).collect())
}

/// Spreads topics over the brokers `ids`, optionally with a new replication factor. An empty list selects all.
pub async fn propose(admin: &Admin, topics: &[String], ids: &[i32], factor: Option<usize>) -> anyhow::Result<Proposal> {
    let brokers = admin.describe_cluster().await?.brokers;
    let targets = targets(admin, &brokers, ids).await?;
    let active: Vec<i32> = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.id).collect();
    let layout = Layout::of(admin, active).await?;
    for topic in topics {
        if !layout.replicas.keys().any(|partition| *partition.topic == **topic) {
            bail!("the cluster has no topic {topic}");
        }
    }
    ensure!(factor != Some(0), "the replication factor must be at least 1");
    let is_chosen =
        |partition: &TopicPartition| topics.is_empty() || topics.iter().any(|topic| **topic == *partition.topic);
    let chosen = layout.replicas.iter().filter(|(partition, _)| is_chosen(partition));
    let chosen = chosen.map(|(partition, from)| (partition.clone(), from.clone()));
    let mut planner = layout.planner(targets.clone());
    let mut moves = planner.place_all(chosen, factor).map_err(|why| anyhow!(why))?;
    planner.balance(&mut moves);
    Ok(Proposal { layout, targets, moves })
}

/// Fails if any two active brokers are configured differently.
pub async fn check_all_configs(admin: &Admin) -> anyhow::Result<()> {
    refuse_mismatches(&configs(admin, |_| true).await?)
}

/// Fails if a move gives a replica or the preferred leadership to a broker that differs from the current replicas.
pub async fn check_configs(admin: &Admin, moves: &[Move]) -> anyhow::Result<()> {
    let involves = |planned: &Move, id: i32| planned.from.contains(&id) || planned.to.contains(&id);
    let mut configs = configs(admin, |id| moves.iter().any(|planned| involves(planned, id))).await?;
    let is_refused = |planned: &&Move| {
        let new_leader = planned.to.first().filter(|id| planned.from.first() != Some(id)).copied();
        planned.added().chain(new_leader).any(|id| !mismatch::allows(&configs, &planned.from, id))
    };
    let refused: Vec<&Move> = moves.iter().filter(is_refused).collect();
    configs.retain(|id, _| refused.iter().any(|planned| involves(planned, *id)));
    refuse_mismatches(&configs)
}

/// The compared properties of some active brokers.
async fn configs(admin: &Admin, is_wanted: impl Fn(i32) -> bool) -> anyhow::Result<BTreeMap<i32, Values>> {
    let mut configs = BTreeMap::new();
    for broker in admin.describe_cluster().await?.brokers {
        if !broker.is_fenced && is_wanted(broker.id) {
            let values = Values::describe(admin, broker.id).await;
            let values = values
                .context("cannot compare broker configurations; use --allow-config-mismatch to skip this check")?;
            configs.insert(broker.id, values);
        }
    }
    Ok(configs)
}

fn refuse_mismatches(configs: &BTreeMap<i32, Values>) -> anyhow::Result<()> {
    let found: Vec<String> = mismatch::find(configs).iter().map(ToString::to_string).collect();
    ensure!(
        found.is_empty(),
        "moving replicas between these brokers can delete or expose records:\n  {}\nFix the broker configurations \
         (`ottla doctor`), or add --allow-config-mismatch to the command line",
        found.join("\n  ")
    );
    Ok(())
}

/// Starts the moves. Returns an error for each partition that the controller refused.
pub async fn start(admin: &Admin, moves: &[Move]) -> Result<Vec<Error>, Error> {
    // A plan from outdated metadata can count the replicas of another reassignment. The controller then refuses it.
    let mut refused = Vec::new();
    for changes_factor in [false, true] {
        let some = moves.iter().filter(|planned| (planned.from.len() != planned.to.len()) == changes_factor);
        let wanted = Vec::from_iter(some.map(|planned| (planned.partition.clone(), Some(planned.to.clone()))));
        refused.extend(send(admin, &wanted, changes_factor).await?);
    }
    Ok(refused)
}

/// Starts reassignments, or cancels those without replicas. Returns an error for each refused partition.
pub async fn alter(admin: &Admin, wanted: &[(TopicPartition, Option<Vec<i32>>)]) -> Result<Vec<Error>, Error> {
    send(admin, wanted, true).await
}

async fn send(
    admin: &Admin,
    wanted: &[(TopicPartition, Option<Vec<i32>>)],
    may_change_factor: bool,
) -> Result<Vec<Error>, Error> {
    let mut refused = Vec::new();
    for chunk in wanted.chunks(PARTITIONS_PER_REQUEST) {
        let chunk = chunk.iter().cloned().collect();
        refused.extend(admin.reassign(&chunk, may_change_factor).await?.into_values().filter_map(Result::err));
    }
    Ok(refused)
}

/// Removes the throttle unless a reassignment is in progress. Returns whether it was removed.
pub async fn remove_throttle(admin: &Admin, topics: &BTreeSet<String>) -> anyhow::Result<bool> {
    let is_idle = admin.list_partition_reassignments().await?.is_empty();
    if is_idle {
        throttle::remove(admin, topics).await?;
    }
    Ok(is_idle)
}
