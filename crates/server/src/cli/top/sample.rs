//! [`Sample`]: counters of a cluster at one moment, from Kafka's protocol and from the HTTP addresses of its nodes.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use ottla_admin::node_http;
use ottla_admin::report::{self, ClientTraffic, LostMajority};
use ottla_client::admin::{Coordinators, ListedGroup, OffsetSpec};
use ottla_client::cluster::{Lane, PartitionView, Topics};
use ottla_client::config::IsolationLevel;
use ottla_client::lag::LagReader;
use ottla_client::{Admin, Error, TopicPartition};
use ottla_env::task;
use ottla_env::time::{self, Instant};

use super::metrics::{self, NodeFigures};
use crate::cli::configs::{self, BROKER};

/// Most partitions whose offsets a sample has.
const PARTITIONS_MAX: usize = 20_000;
/// Most groups whose offsets a sample has.
const GROUPS_MAX: usize = 200;
/// Bytes that a sample may fetch to tell records from markers.
const LAG_BYTES: usize = 4 << 20;

/// Counters at one moment.
#[derive(Debug, Clone, Default)]
pub(super) struct Sample {
    /// Monotonic time.
    pub(super) at_ms: i64,
    /// Set while no controller is active.
    pub(super) lost_majority: Option<LostMajority>,
    pub(super) nodes: Vec<Node>,
    pub(super) partitions: BTreeMap<TopicPartition, Partition>,
    /// Bytes of one replica of each topic's partitions.
    pub(super) sizes: BTreeMap<Arc<str>, u64>,
    pub(super) groups: Vec<Group>,
    /// Groups without offsets.
    pub(super) groups_left_out: usize,
    /// Whether the user may not describe the topic of the group coordinators.
    pub(super) hides_coordinators: bool,
    pub(super) clients: ClientTraffic,
}

impl Sample {
    /// Whether a group coordinator did not answer, or the user cannot tell.
    pub(super) fn may_lack_groups(&self) -> bool {
        let answers = |id: i32| self.nodes.iter().any(|node| node.id == id && node.has_listed_groups);
        let of_groups = self.partitions.iter().filter(|(tp, _)| &*tp.topic == Coordinators::GROUPS.topic);
        let coordinators: Vec<i32> = of_groups.map(|(_, partition)| partition.leader).collect();
        match coordinators.is_empty() {
            true => self.hides_coordinators || self.nodes.iter().any(|node| !node.has_listed_groups),
            false => !coordinators.into_iter().all(answers),
        }
    }
}

/// A broker.
#[derive(Debug, Clone, Default)]
pub(super) struct Node {
    pub(super) id: i32,
    pub(super) address: String,
    /// Whether it does not run, or is cut off from the controller.
    pub(super) is_fenced: bool,
    /// Time of a small request with its response; `None` without a response.
    pub(super) answer_ms: Option<f64>,
    /// Whether ListGroups succeeded.
    pub(super) has_listed_groups: bool,
    /// `None` if its HTTP address is not set, or cannot be reached from here.
    pub(super) figures: Option<NodeFigures>,
}

/// A partition.
#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    pub(super) leader: i32,
    pub(super) replicas: Vec<i32>,
    pub(super) in_sync: Vec<i32>,
    /// The replicas that a reassignment is adding.
    pub(super) adding: Vec<i32>,
    /// `None` if the leader did not tell it.
    pub(super) end: Option<i64>,
}

/// A consumer group.
#[derive(Debug, Clone, Default)]
pub(super) struct Group {
    pub(super) id: String,
    pub(super) state: String,
    pub(super) committed: BTreeMap<TopicPartition, i64>,
    /// Records that the group can still get.
    pub(super) lag: i64,
    /// Age of the oldest of them.
    pub(super) lag_ms: Option<i64>,
    /// Whether `lag` excludes a partition that is unavailable, or has a member but no committed offset.
    pub(super) is_lag_partial: bool,
}

/// What one broker tells.
#[derive(Debug, Default)]
struct Look {
    node: Node,
    /// Sizes of its replicas.
    sizes: Vec<(TopicPartition, u64)>,
    /// Groups that it coordinates. A client without permission for groups sees none.
    groups: Vec<ListedGroup>,
}

/// Takes samples.
#[derive(Debug, Clone)]
pub(super) struct Sampler {
    admin: Admin,
    lags: LagReader,
    is_local: bool,
    /// Why the user may not list the clients.
    clients_denied: Arc<OnceLock<String>>,
}

impl Sampler {
    pub(super) async fn new(admin: Admin) -> Self {
        let is_local = node_http::is_local(&admin.cluster().config().bootstrap_servers).await;
        let lags = LagReader::new(admin.cluster(), IsolationLevel::ReadCommitted, LAG_BYTES);
        Self { admin, lags, is_local, clients_denied: Arc::default() }
    }

    /// Takes a sample.
    ///
    /// # Errors
    /// When no broker answers.
    pub(super) async fn take(&self) -> Result<Sample, Error> {
        let admin = &self.admin;
        let view = admin.cluster().refresh(Topics::All, false).await?;
        let looks: Vec<_> =
            view.brokers.values().map(|b| task::spawn("node", self.clone().look_at(b.clone()))).collect();
        // A cluster may forbid the question, or have ZooKeeper.
        let quorum = report::quorum(admin).await.ok();
        let moving = match quorum {
            Some(Ok(_)) => admin.list_partition_reassignments().await.unwrap_or_default(),
            _ => BTreeMap::new(),
        };
        let lost_majority = quorum.and_then(Result::err);
        let mut sample = Sample { at_ms: time::monotonic_ms(), lost_majority, ..Sample::default() };
        let coordinators = view.topics.values().find(|topic| &*topic.name == Coordinators::GROUPS.topic);
        if coordinators.is_none_or(|topic| topic.partitions.is_empty()) {
            sample.hides_coordinators = Coordinators::GROUPS.are_hidden(admin).await.unwrap_or(true);
        }
        let lost = sample.lost_majority.as_ref();
        let mut topics: Vec<_> = view.topics.values().cloned().collect();
        report::IncompleteReplicas::of_topics(admin, &topics).await.remove_from(&mut topics);
        let all = topics.iter().flat_map(|t| t.partitions.iter().map(|p| (Arc::clone(&t.name), p)));
        sample.partitions =
            all.map(|(topic, p)| (TopicPartition { topic, partition: p.partition }, partition(p, lost))).collect();
        for (name, reassignment) in moving {
            sample.partitions.entry(name).and_modify(|partition| partition.adding = reassignment.adding);
        }
        sample.clients = self.clients().await;
        let (mut replicas, mut groups): (BTreeMap<TopicPartition, u64>, _) = (BTreeMap::new(), Vec::new());
        for look in looks {
            let Ok(look) = look.await else { continue };
            sample.nodes.push(look.node);
            groups.extend(look.groups);
            for (partition, bytes) in look.sizes {
                let largest = replicas.entry(partition).or_default();
                *largest = bytes.max(*largest);
            }
        }
        self.ends(&mut sample).await?;
        self.groups(&mut sample, groups).await;
        self.fenced(&mut sample).await;
        for (partition, bytes) in replicas {
            *sample.sizes.entry(partition.topic).or_default() += bytes;
        }
        Ok(sample)
    }

    /// A denial is not repeated, because each one would be audited.
    async fn clients(&self) -> ClientTraffic {
        let cause = match self.clients_denied.get() {
            Some(denial) => denial.clone(),
            None => match Box::pin(report::client_traffic(&self.admin)).await {
                Ok(traffic) => return traffic,
                Err(error) if error.is_retriable() => error.to_string(),
                Err(error) => self.clients_denied.get_or_init(|| error.to_string()).clone(),
            },
        };
        ClientTraffic { clients: Vec::new(), unknown: vec![cause] }
    }

    /// Adds the brokers that are registered, or have replicas, and do not serve clients.
    async fn fenced(&self, sample: &mut Sample) {
        let described = self.admin.describe_cluster().await.map(|cluster| cluster.brokers).unwrap_or_default();
        let mut brokers: BTreeMap<i32, String> = BTreeMap::new();
        // Kafka before 4.0 does not describe fenced brokers, and their address is not known.
        brokers.extend(sample.partitions.values().flat_map(|p| &p.replicas).map(|id| (*id, "-".to_owned())));
        brokers.extend(described.into_iter().map(|broker| (broker.id, broker.address.to_string())));
        let is_known = |id: &i32| sample.nodes.iter().any(|node| node.id == *id);
        let fenced = brokers.into_iter().filter(|(id, _)| !is_known(id));
        let fenced = fenced.map(|(id, address)| Node { id, address, is_fenced: true, ..Node::default() });
        let fenced: Vec<Node> = fenced.collect();
        sample.nodes.extend(fenced);
    }

    /// Reads the ends of partitions. A leader that does not answer is not waited for.
    async fn ends(&self, sample: &mut Sample) -> Result<(), Error> {
        let answers = |leader: i32| sample.nodes.iter().any(|node| node.id == leader && node.answer_ms.is_some());
        let led = sample.partitions.iter().filter(|(_, p)| answers(p.leader)).take(PARTITIONS_MAX);
        let wanted = led.map(|(partition, _)| (partition.clone(), OffsetSpec::Latest)).collect();
        for (partition, outcome) in self.admin.list_offsets(&wanted).await? {
            if let Some(known) = sample.partitions.get_mut(&partition) {
                known.end = outcome.ok().map(|found| found.offset);
            }
        }
        Ok(())
    }

    /// Reads the committed offsets.
    async fn groups(&self, sample: &mut Sample, mut listed: Vec<ListedGroup>) {
        // A group that moves to another broker meanwhile is in both lists.
        listed.sort();
        listed.dedup_by(|a, b| a.id == b.id);
        // Share groups and groups of Streams have no committed offsets of this kind.
        listed.retain(|group| matches!(group.group_type.as_str(), "" | "classic" | "consumer"));
        sample.groups_left_out = listed.len().saturating_sub(GROUPS_MAX);
        let ends = sample.partitions.iter().filter_map(|(partition, p)| Some((partition.clone(), p.end?))).collect();
        for group in listed.into_iter().take(GROUPS_MAX) {
            let (offsets, assigned) =
                tokio::join!(self.admin.group_offsets(&group.id), report::assigned_partitions(&self.admin, &group));
            let Ok(offsets) = offsets else { continue };
            let uncommitted = assigned.iter().flatten().filter(|tp| !offsets.contains_key(*tp)).cloned().collect();
            let emptied = report::emptied(&self.admin, uncommitted, &ends).await;
            let is_counted = |tp: &TopicPartition| {
                ends.get(tp).is_some_and(|end| *end == 0 || offsets.contains_key(tp) || emptied.contains(tp))
            };
            let is_lag_partial = !assigned.is_some_and(|assigned| offsets.keys().chain(&assigned).all(is_counted));
            let committed = offsets.into_iter().map(|(partition, at)| (partition, at.offset)).collect();
            sample.groups.push(Group {
                id: group.id,
                state: group.state,
                committed,
                is_lag_partial,
                ..Group::default()
            });
        }
        let positions: Vec<_> = sample.groups.iter().flat_map(|group| group.committed.clone()).collect();
        let (lags, now_ms) = (self.lags.read(positions, &ends).await, time::wall_clock_ms());
        for group in &mut sample.groups {
            let found: Vec<_> =
                group.committed.clone().into_iter().filter_map(|position| lags.get(&position)).collect();
            group.lag = found.iter().map(|lag| lag.records).sum();
            group.lag_ms = found.iter().filter_map(|lag| lag.age_ms(now_ms)).max();
        }
    }

    /// Looks at a broker.
    async fn look_at(self, broker: ottla_client::cluster::Broker) -> Look {
        let mut node = Node { id: broker.id, address: broker.address.to_string(), ..Node::default() };
        let Ok(connection) = self.admin.cluster().at(Lane::General, &broker.address).await else {
            return Look { node, ..Look::default() };
        };
        let asked = Instant::now();
        let id = broker.id.to_string();
        let Ok(described) = configs::describe(&connection, BROKER, &[&id], Some(&["ottla.http.listener"])).await else {
            return Look { node, ..Look::default() };
        };
        node.answer_ms = Some(asked.elapsed().as_secs_f64() * 1000.0);
        let properties = described.into_iter().filter_map(|broker| broker.properties.ok()).flatten();
        let listener = properties.filter_map(|property| property.value).next().unwrap_or_default();
        if let Some(target) = node_http::target(&listener, &broker.address.host, self.is_local) {
            let answered = target.get("/metrics", self.admin.cluster().config()).await;
            node.figures = answered.ok().map(|text| metrics::parse(&text));
        }
        let dirs = self.admin.describe_log_dirs(broker.id).await.unwrap_or_default();
        let replicas = dirs.into_iter().flat_map(|dir| dir.replicas).filter(|(_, replica)| !replica.is_future);
        let sizes = replicas.map(|(partition, replica)| (partition, u64::try_from(replica.size_bytes).unwrap_or(0)));
        let groups = self.admin.list_groups_of(broker.id).await;
        node.has_listed_groups = groups.is_ok();
        Look { node, sizes: sizes.collect(), groups: groups.unwrap_or_default() }
    }
}

/// A partition as the metadata has it. Without a majority of the controllers nobody takes missing nodes out of it, so
/// this does.
fn partition(p: &PartitionView, lost: Option<&LostMajority>) -> Partition {
    let runs = |id: &i32| lost.is_none_or(|lost| !lost.lacks(*id));
    Partition {
        leader: if runs(&p.leader) { p.leader } else { -1 },
        replicas: p.replicas.clone(),
        in_sync: p.isr.iter().copied().filter(runs).collect(),
        adding: Vec::new(),
        end: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_may_be_missing_if_only_their_request_fails() {
        for has_listed_groups in [true, false] {
            let nodes = vec![Node { answer_ms: Some(1.0), has_listed_groups, ..Node::default() }];
            assert_eq!(Sample { nodes, ..Sample::default() }.may_lack_groups(), !has_listed_groups);
        }
    }
}
