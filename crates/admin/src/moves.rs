//! The reassignments in progress: their bytes and remaining time, their throttle, and their cancellation.

mod estimate;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_balance::throttle::{self, FOLLOWERS, LEADERS, RATES};
use ottla_balance::{layout, reassign};
use ottla_client::admin::ConfigResource;
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};
use ottla_env::time;

use crate::report::polling::{ask_each, brokers};
use crate::{AdminError, configs};
pub use estimate::{Move, Moves, Sample};
use estimate::{Moving, Throttles};

/// Time between the two samples of a report.
const INTERVAL: Duration = Duration::from_secs(2);

/// Describes the moves. If there are any, this takes two seconds.
///
/// # Errors
/// If the reassignments cannot be listed.
pub async fn describe(admin: &Admin) -> Result<Moves, Error> {
    let first = Box::pin(sample(admin)).await?;
    if first.moving.is_empty() {
        let (throttled_topics, _) = throttled_topics(admin).await.ok().flatten().unwrap_or_default();
        return Ok(Moves { throttled_topics, ..Moves::default() });
    }
    time::sleep(INTERVAL).await;
    Ok(Moves::between(&first, &Box::pin(sample(admin)).await?))
}

/// Reads the sizes of the moving replicas.
///
/// # Errors
/// If the reassignments cannot be listed.
pub async fn sample(admin: &Admin) -> Result<Sample, Error> {
    let reassignments = admin.list_partition_reassignments().await?;
    let mut sample = Sample::default();
    if reassignments.is_empty() {
        return Ok(sample);
    }
    let names = Vec::from_iter(BTreeSet::from_iter(reassignments.keys().map(|name| name.topic.to_string())));
    let topics = admin.describe_topics(&names).await?;
    let topics: BTreeMap<_, _> = topics.iter().map(|topic| (&*topic.name, topic)).collect();
    for (name, reassignment) in &reassignments {
        // ListPartitionReassignments also names the topics that the user may not describe.
        let partition = topics.get(&*name.topic).and_then(|topic| topic.partition(name.partition));
        let (leader, in_sync) = partition.map(|found| (Some(found.leader), found.isr.clone())).unwrap_or_default();
        sample.moving.insert(name.clone(), Moving { reassignment: reassignment.clone(), leader, in_sync });
    }
    let involved = BTreeSet::from_iter(reassignments.values().flat_map(|found| found.replicas.iter().copied()));
    let mut running = brokers(admin).await?;
    running.retain(|id| involved.contains(id));
    let partitions = Vec::from_iter(reassignments.into_keys());
    let (dirs, _) = ask_each(admin, &running, |id| admin.describe_log_dirs_of(id, &partitions)).await;
    sample.sizes = dirs.into_iter().map(|(id, dirs)| (id, layout::sizes_in(dirs))).collect();
    sample.at_ms = time::monotonic_ms();
    // Without DescribeConfigs, the estimates rest on the sizes alone.
    sample.throttles = throttles(admin, &running, &names).await.unwrap_or_default();
    Ok(sample)
}

async fn throttles(admin: &Admin, brokers: &[i32], topics: &[String]) -> Result<Throttles, Error> {
    let Some(rates) = rates(admin, brokers).await else { return Ok(Throttles::default()) };
    Ok(Throttles { rates, replicas: throttled_replicas(admin, topics).await? })
}

/// The rates of leaders and followers on the brokers that respond; `None` if no broker has one.
async fn rates(admin: &Admin, brokers: &[i32]) -> Option<BTreeMap<i32, [Option<u64>; 2]>> {
    let resources: BTreeMap<i32, _> = brokers.iter().map(|id| (*id, ConfigResource::Broker(Some(*id)))).collect();
    let (entries, _) = ask_each(admin, brokers, |id| admin.describe_configs(&resources[&id])).await;
    let mut rates = BTreeMap::new();
    for (id, entries) in entries {
        let rate = |name| entries.iter().find(|entry| entry.name == name)?.value.as_deref()?.parse().ok();
        rates.insert(id, RATES.map(|name| rate(name).filter(|rate| *rate < i64::MAX.cast_unsigned())));
    }
    rates.values().flatten().any(Option::is_some).then_some(rates)
}

/// The replicas of each topic that are throttled as leaders and as followers.
async fn throttled_replicas(
    admin: &Admin,
    topics: &[String],
) -> Result<BTreeMap<String, [BTreeSet<String>; 2]>, Error> {
    let (names, mut throttled) = (Vec::from_iter(topics.iter().map(String::as_str)), BTreeMap::new());
    for (topic, properties) in configs::of_topics(admin, &names, &[LEADERS, FOLLOWERS]).await? {
        let replicas = |name| {
            let list = properties.iter().find(|property| property.name == name).and_then(|p| p.value.as_deref());
            list.unwrap_or_default().split(',').map(str::trim).filter(|r| !r.is_empty()).map(str::to_owned).collect()
        };
        throttled.insert(topic, [LEADERS, FOLLOWERS].map(replicas));
    }
    Ok(throttled)
}

/// The topics in which a throttle names single replicas, as that of a reassignment does, and whether another throttle
/// applies to all replicas of a topic. `None` if no broker has a rate.
async fn throttled_topics(admin: &Admin) -> Result<Option<(BTreeSet<String>, bool)>, Error> {
    if rates(admin, &brokers(admin).await?).await.is_none() {
        return Ok(None);
    }
    let topics = Vec::from_iter(admin.list_topics().await?.iter().map(|topic| topic.name.to_string()));
    let mut replicas = throttled_replicas(admin, &topics).await?;
    replicas.retain(|_, lists| lists.iter().any(|list| !list.is_empty()));
    let permanent = replicas.extract_if(.., |_, lists| lists.iter().any(|list| list.contains("*"))).count();
    Ok(Some((replicas.into_keys().collect(), permanent > 0)))
}

/// Removes the throttle of reassignments, also of those in progress.
///
/// # Errors
/// If a configuration cannot be described or altered.
pub async fn remove_throttle(admin: &Admin) -> Result<(), AdminError> {
    remove(admin, Box::pin(throttled_topics(admin)).await?).await
}

async fn remove(admin: &Admin, throttled: Option<(BTreeSet<String>, bool)>) -> Result<(), AdminError> {
    match throttled {
        None => {}
        Some((topics, true)) => throttle::remove_replicas(admin, &topics).await?,
        Some((topics, false)) => throttle::remove(admin, &topics).await?,
    }
    Ok(())
}

/// Removes the throttle unless a reassignment is in progress. Returns whether none is.
///
/// # Errors
/// As [`remove_throttle`].
pub async fn clear_throttle(admin: &Admin) -> Result<bool, AdminError> {
    let is_idle = admin.list_partition_reassignments().await?.is_empty();
    if is_idle {
        // Rates without throttled replicas may be an operator's own.
        let throttled = Box::pin(throttled_topics(admin)).await?;
        remove(admin, throttled.filter(|(topics, _)| !topics.is_empty())).await?;
    }
    Ok(is_idle)
}

/// Limits the reassignments in progress to `rate` bytes per second and broker. It starts no other.
///
/// # Errors
/// If no reassignment is in progress, or a configuration cannot be altered.
pub async fn set_throttle(admin: &Admin, rate: i64) -> Result<(), AdminError> {
    if admin.list_partition_reassignments().await?.is_empty() {
        return Err(AdminError::Invalid("no reassignment is in progress, so nothing was throttled".to_owned()));
    }
    throttle::set(admin, &[], rate).await?;
    Ok(())
}

/// Returns these partitions to their previous replicas, unless they have arrived. Removes the throttle if no other
/// reassignment needs it.
///
/// # Errors
/// If the controller refuses a partition. The others are canceled.
pub async fn cancel(admin: &Admin, partitions: &[TopicPartition]) -> Result<(), AdminError> {
    let wanted = Vec::from_iter(partitions.iter().map(|partition| (partition.clone(), None)));
    let mut refused = reassign::alter(admin, &wanted).await?;
    refused.retain(|error| error.code() != Some(ErrorCode::NoReassignmentInProgress));
    if refused.iter().any(|error| error.code() == Some(ErrorCode::InvalidReplicaAssignment)) {
        let (some, all) = (refused.len(), wanted.len());
        let summary =
            format!("{some} of {all} moves cannot be canceled until one of their previous replicas is in sync");
        return Err(AdminError::Partial(summary, Box::new(refused.swap_remove(0).into())));
    }
    check_accepted(refused, wanted.len())?;
    clear_throttle(admin).await.map(drop)
}

/// Fails with the first of the errors for `total` partitions.
///
/// # Errors
/// If there is one.
pub fn check_accepted(refused: Vec<Error>, total: usize) -> Result<(), AdminError> {
    let summary = format!("the controller rejected {} of {total} partitions", refused.len());
    refused.into_iter().next().map_or(Ok(()), |first| Err(AdminError::Partial(summary, Box::new(first.into()))))
}
