//! Whether a node may stop. This uses only requests that Apache Kafka answers too.
//!
//! For several seconds after a node has crashed, the metadata still lists it as healthy. So every broker must respond
//! itself, and every voter must fetch while the command runs.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, bail};
use futures_util::future::join_all;
use ottla_admin::doctor::collect::outages::{self, Outages};
use ottla_admin::report::IncompleteReplicas;
use ottla_balance::hidden_topics;
use ottla_client::admin::{DescribedBroker, QuorumDescription};
use ottla_client::cluster::Lane;
use ottla_client::{Admin, Error};
use ottla_env::time::{self, Instant};
use ottla_protocol::messages::metadata_request::MetadataRequest;

use super::report::{Effect, Report, listed};

/// A broker that is starting accepts connections long before it responds.
pub(super) const TIMEOUTS: [(&str, &str); 2] =
    [("socket.connection.setup.timeout.ms", "5000"), ("default.api.timeout.ms", "15000")];
const INTERVAL: Duration = Duration::from_secs(1);
/// How long `migrate check` waits for the evidence that the cluster is healthy.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Waits until a node may stop. `progress` gets each new reason why it may not.
///
/// # Errors
/// After the timeout, or if the user lacks a permission.
pub(super) async fn wait(admin: &Admin, timeout: Duration, progress: impl Fn(&str)) -> anyhow::Result<()> {
    match obstacle_after(admin, timeout, progress).await? {
        Some(obstacle) => bail!("no node may stop yet: {obstacle}"),
        None => Ok(()),
    }
}

pub(super) async fn add_to(report: &mut Report, admin: &Admin) {
    if let Some(own) = &report.cluster_id
        && let Some(other) = admin.describe_cluster().await.ok().map(|it| it.cluster_id).filter(|other| other != own)
    {
        let seen = format!("the node belongs to cluster {own}, but the bootstrap servers to cluster {other}");
        return report
            .add(Effect::Blocks, "other-cluster", seen)
            .remedy("specify brokers of this node's cluster with -b", "");
    }
    if report.findings.iter().any(|finding| finding.check == "health") {
        return;
    }
    match obstacle_after(admin, CHECK_TIMEOUT, |_| ()).await {
        Ok(None) => {}
        Ok(Some(obstacle)) => {
            report.add(Effect::Blocks, "health", format!("no node may stop yet: {obstacle}")).run("ottla migrate wait");
        }
        Err(error) => report.not_checked.push(format!("whether a node may stop: {error:#}")),
    }
}

async fn obstacle_after(admin: &Admin, timeout: Duration, progress: impl Fn(&str)) -> anyhow::Result<Option<String>> {
    let (began, mut earlier, mut reported) = (Instant::now(), None, None);
    loop {
        let is_first = earlier.is_none();
        let obstacle = match observe(admin, &mut earlier).await {
            Ok(Some(obstacle)) => obstacle,
            Ok(None) if is_first => {
                time::sleep(INTERVAL).await;
                continue;
            }
            Ok(None) => return check_permissions(admin).await.map(|()| None),
            Err(error) if error.is_retriable() => error.to_string(),
            Err(error) => return Err(error.into()),
        };
        if began.elapsed() >= timeout {
            return Ok(Some(obstacle));
        }
        if reported.as_ref() != Some(&obstacle) {
            progress(reported.insert(obstacle));
        }
        time::sleep(INTERVAL).await;
    }
}

/// Why no node may stop. `earlier` is the quorum at the previous call; without it, the voters are not judged.
async fn observe(admin: &Admin, earlier: &mut Option<QuorumDescription>) -> Result<Option<String>, Error> {
    let before = earlier.take();
    let brokers = admin.describe_cluster().await?.brokers;
    let quorum = admin.describe_quorum().await?;
    let of_quorum = before.and_then(|before| lagging_voters(&before, &quorum));
    *earlier = Some(quorum);
    let fenced: Vec<i32> = brokers.iter().filter(|broker| broker.is_fenced).map(|broker| broker.id).collect();
    if !fenced.is_empty() {
        return Ok(Some(format!("fenced brokers, which must start or be unregistered: {}", listed(fenced))));
    }
    let mut lagging = BTreeSet::new();
    for (broker, partitions) in brokers.iter().zip(join_all(brokers.iter().map(|it| out_of_sync(admin, it))).await) {
        match partitions {
            Ok(partitions) => lagging.extend(partitions),
            Err(error) => return Ok(Some(format!("broker {} does not respond: {error}", broker.id))),
        }
    }
    if !lagging.is_empty() {
        return Ok(Some(format!("partitions with replicas that are not in sync: {}", listed(lagging))));
    }
    for broker in &brokers {
        let (id, connection) = (broker.id, admin.cluster().at(Lane::General, &broker.address).await?);
        let Outages { closed_listeners, unopened_replicas } = outages::of_broker(&connection).await?;
        if !closed_listeners.is_empty() {
            return Ok(Some(format!("broker {id} has closed listeners: {}", listed(closed_listeners))));
        } else if !unopened_replicas.is_empty() {
            return Ok(Some(format!("broker {id} cannot open the logs of {}", listed(unopened_replicas))));
        }
    }
    Ok(of_quorum.or(awaiting_repair(admin).await?))
}

/// The partitions without a leader or with a replica outside the ISR, according to one broker.
async fn out_of_sync(admin: &Admin, broker: &DescribedBroker) -> Result<Vec<String>, Error> {
    let connection = admin.cluster().at(Lane::General, &broker.address).await?;
    let response = connection.send(&MetadataRequest { topics: None, ..Default::default() }).await?;
    let mut names = Vec::new();
    for topic in &response.decode()?.topics {
        let lagging = topic.partitions.iter().filter(|it| {
            it.leader_id < 0
                || !it.offline_replicas.is_empty()
                || it.replica_nodes.iter().any(|id| !it.isr_nodes.contains(id))
        });
        names.extend(lagging.map(|it| format!("{}-{}", topic.name.unwrap_or_default(), it.partition_index)));
    }
    Ok(names)
}

/// A replica of Ottla can stay in the ISR while it lacks records.
async fn awaiting_repair(admin: &Admin) -> Result<Option<String>, Error> {
    let topics = admin.list_topics().await?;
    let incomplete = IncompleteReplicas::of_topics(admin, &topics).await;
    let all = topics.iter().flat_map(|topic| topic.partitions.iter().map(|partition| (&topic.name, partition)));
    let damaged = all.filter(|(topic, it)| !incomplete.among(topic, it.partition, &it.isr).is_empty());
    let damaged: Vec<String> = damaged.map(|(topic, it)| format!("{topic}-{}", it.partition)).collect();
    let obstacle =
        (!damaged.is_empty()).then(|| format!("partitions with replicas that await a repair: {}", listed(damaged)));
    Ok(obstacle.or(incomplete.warning()))
}

/// A voter has caught up if it has fetched since `before`, and has what was committed then.
fn lagging_voters(before: &QuorumDescription, now: &QuorumDescription) -> Option<String> {
    let lagging = now.voters.iter().filter(|voter| {
        let has_fetched = before.voters.iter().any(|old| old.id == voter.id && voter.last_fetch_ms > old.last_fetch_ms);
        voter.id != now.leader_id && !(has_fetched && voter.log_end_offset >= before.high_watermark)
    });
    let lagging: Vec<i32> = lagging.map(|voter| voter.id).collect();
    (!lagging.is_empty()).then(|| format!("voters that have not caught up: {}", listed(lagging)))
}

/// Metadata omits the topics that the user may not describe.
async fn check_permissions(admin: &Admin) -> anyhow::Result<()> {
    for broker in admin.describe_cluster().await?.brokers {
        let hidden = hidden_topics::on_broker(admin, broker.id).await.context("cannot list the replicas")?;
        if let Some(hidden) = hidden_topics::summary(&hidden) {
            bail!("cannot see the replicas of {hidden}");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_client::admin::QuorumReplica;

    use super::*;

    /// Voter 1 leads. The pairs are the end offset and the last fetch of voters 2 and 3.
    fn quorum(high_watermark: i64, followers: [(i64, i64); 2]) -> QuorumDescription {
        let voter = |(id, (log_end_offset, last_fetch_ms))| QuorumReplica {
            id,
            directory_id: Default::default(),
            log_end_offset,
            last_fetch_ms,
            last_caught_up_ms: last_fetch_ms,
        };
        let voters = (1..).zip([(high_watermark, -1)].into_iter().chain(followers)).map(voter).collect();
        QuorumDescription {
            leader_id: 1,
            leader_epoch: 1,
            high_watermark,
            voters,
            observers: Vec::new(),
            listener: None,
        }
    }

    #[test]
    fn a_voter_must_be_alive_and_have_the_committed_records() {
        let before = quorum(10, [(10, 100), (10, 100)]);
        assert_eq!(lagging_voters(&before, &quorum(12, [(10, 200), (12, 200)])), None);
        for third in [(10, 100), (9, 200), (-1, -1)] {
            let obstacle = lagging_voters(&before, &quorum(10, [(10, 200), third]));
            assert_eq!(obstacle.as_deref(), Some("voters that have not caught up: 3"));
        }
    }
}
