//! The shop's consumer groups. Each consumer is a task that reads the orders and commits its offsets.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use ottla_admin::units::count;
use ottla_client::{Admin, ClientConfig, Cluster, Consumer, ConsumerConfig};
use ottla_env::task::{self, AbortOnDrop};
use ottla_env::time;
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::shop::ORDERS;

/// More than the partitions of the topic, so that a user can see idle consumers.
const CONSUMERS_MAX: usize = 8;
const POLL_TIMEOUT: Duration = Duration::from_millis(250);
/// Time for a consumer to commit and leave its group. Otherwise, its session expires.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeouts let a consumer recover from a paused node within seconds.
const PROPERTIES: [(&str, &str); 5] = [
    ("auto.offset.reset", "earliest"),
    ("heartbeat.interval.ms", "1000"),
    ("session.timeout.ms", "10000"),
    ("max.poll.interval.ms", "10000"),
    ("request.timeout.ms", "5000"),
];

/// The groups. Dropping them ends the consumers.
pub(super) struct Groups {
    bootstrap_servers: String,
    groups: [Group; 2],
}

struct Group {
    name: &'static str,
    commit_interval_ms: &'static str,
    members: Vec<Member>,
}

struct Member {
    /// Dropping this makes the consumer leave its group.
    stay: oneshot::Sender<()>,
    task: AbortOnDrop,
}

impl Groups {
    /// Starts two consumers in `billing`, and one in `shipping`, which lags because it commits less often.
    pub(super) fn start(bootstrap_servers: String) -> anyhow::Result<Self> {
        let groups = [("billing", "1000"), ("shipping", "5000")];
        let groups = groups.map(|(name, commit_interval_ms)| Group { name, commit_interval_ms, members: Vec::new() });
        let mut started = Self { bootstrap_servers, groups };
        for name in ["billing", "billing", "shipping"] {
            started.add(&[name])?;
        }
        Ok(started)
    }

    /// Starts a consumer in the group that the words of a command name. It joins the group in the background.
    pub(super) fn add(&mut self, words: &[&str]) -> anyhow::Result<String> {
        let group = find(&mut self.groups, words)?;
        ensure!(group.members.len() < CONSUMERS_MAX, "{}, which is the limit", group.status());
        let mut config = ConsumerConfig::default();
        let client_id = format!("{}-{}", group.name, group.members.len() + 1);
        let own = [
            ("bootstrap.servers", self.bootstrap_servers.as_str()),
            ("group.id", group.name),
            ("client.id", client_id.as_str()),
            ("auto.commit.interval.ms", group.commit_interval_ms),
        ];
        for (name, value) in own.into_iter().chain(PROPERTIES) {
            config.set(name, value)?;
        }
        let cluster = Cluster::lazy(&config.client)?;
        let mut consumer = Consumer::with_cluster(config, cluster);
        consumer.subscribe([ORDERS])?;
        let (stay, stays) = oneshot::channel();
        group.members.push(Member { stay, task: task::spawn("consumer", consume(consumer, stays)).abort_on_drop() });
        Ok(group.status())
    }

    /// Stops the newest consumer of a group, and waits until it has left.
    pub(super) async fn remove(&mut self, words: &[&str]) -> anyhow::Result<String> {
        let group = find(&mut self.groups, words)?;
        let Member { stay, task } = group.members.pop().with_context(|| format!("{} has no consumers", group.name))?;
        drop(stay);
        let _ = time::timeout(LEAVE_TIMEOUT, task).await;
        Ok(group.status())
    }

    pub(super) fn status(&self) -> String {
        self.groups.iter().map(Group::status).collect::<Vec<_>>().join("\n")
    }

    /// The brokers that can coordinate the groups, in the order in which they take over.
    pub(super) async fn coordinators(&self) -> anyhow::Result<Vec<i32>> {
        let mut config = ClientConfig::default();
        config.set("bootstrap.servers", &self.bootstrap_servers)?;
        let topics = Admin::connect(&config).await?.describe_topics(&["__consumer_offsets".to_owned()]).await?;
        let partition = topics.first().and_then(|topic| topic.partitions.first());
        Ok(partition.map(|partition| partition.replicas.clone()).unwrap_or_default())
    }
}

impl Group {
    fn status(&self) -> String {
        format!("{} has {}", self.name, count(self.members.len(), "consumer"))
    }
}

/// The group that the words name, or the first one.
fn find<'g>(groups: &'g mut [Group], words: &[&str]) -> anyhow::Result<&'g mut Group> {
    let found = groups.iter_mut().find(|group| words.is_empty() || matches!(words, [name] if *name == group.name));
    found.context("specify the group `billing` or `shipping`")
}

async fn consume(mut consumer: Consumer, mut stays: oneshot::Receiver<()>) {
    while stays.try_recv() == Err(TryRecvError::Empty) {
        if let Err(error) = consumer.poll(POLL_TIMEOUT).await {
            tracing::warn!(%error, "a consumer cannot read the orders; retrying");
            time::sleep(POLL_TIMEOUT).await;
        }
    }
    if let Err(error) = consumer.close().await {
        tracing::warn!(%error, "a consumer could not leave its group");
    }
}
