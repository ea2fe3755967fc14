//! A cluster with any number of nodes in any roles, and a static or dynamic quorum. Nodes are addressed by their IDs.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{NewTopic, OffsetSpec};
use ottla_client::{ProducerRecord, TopicPartition};
use ottla_controller::format::{InitialController, QuorumKind};
use ottla_controller::raft::Endpoint;
use ottla_env::sim::{Host, host};
use ottla_env::time;
use ottla_metadata::config::BrokerConfig;
use ottla_protocol::Uuid;

use crate::cluster::{EARLY_FAILOVER, admin};
use crate::process::{Process, format_for, parse, process};
use crate::workload::until;
use crate::{load, nodes, within};

/// The roles of the nodes. Clients bootstrap from nodes 1 to 3.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Layout {
    pub(crate) brokers: &'static [i32],
    pub(crate) voters: &'static [i32],
    pub(crate) is_dynamic: bool,
    /// Further lines of the configuration.
    pub(crate) properties: &'static str,
}

/// The running nodes of a layout.
pub(crate) struct Nodes {
    pub(crate) layout: Layout,
    processes: BTreeMap<i32, Process>,
}

pub(crate) fn node(id: i32) -> Host {
    host(&format!("node-{id}"))
}

pub(crate) fn endpoint(id: i32) -> Endpoint {
    Endpoint { listener: "CONTROLLER".to_owned(), host: format!("node-{id}"), port: 9093 }
}

impl Layout {
    /// Formats and starts all nodes, and waits for the brokers.
    pub(crate) async fn start(self) -> Nodes {
        let mut nodes = Nodes { layout: self, processes: BTreeMap::new() };
        let initial =
            |id: &i32| InitialController { id: *id, directory_id: Uuid([*id as u8; 16]), endpoint: endpoint(*id) };
        for id in self.voters.iter().chain(self.brokers.iter().filter(|id| !self.voters.contains(id))) {
            let quorum = match (self.is_dynamic, self.voters.contains(id)) {
                (false, _) => QuorumKind::Static,
                (true, false) => QuorumKind::NoInitialControllers,
                (true, true) => QuorumKind::InitialControllers(self.voters.iter().map(initial).collect()),
            };
            node(*id).enter(|| format_for(&self.config(*id), quorum));
            nodes.run(*id);
        }
        until("all brokers are active", async || nodes::known_brokers(1).await.len() == self.brokers.len()).await;
        nodes
    }

    pub(crate) fn config(self, id: i32) -> BrokerConfig {
        let (broker, controller) = (format!("PLAINTEXT://node-{id}:9092"), format!("CONTROLLER://node-{id}:9093"));
        let is_voter = self.voters.contains(&id);
        let (roles, listeners) = match (self.brokers.contains(&id), is_voter) {
            (true, true) => ("broker,controller", format!("{broker},{controller}")),
            (true, false) => ("broker", broker),
            (false, _) => ("controller", controller),
        };
        let list = |entry: fn(&i32) -> String| self.voters.iter().map(entry).collect::<Vec<_>>().join(",");
        let quorum = match self.is_dynamic {
            true => format!("bootstrap.servers={}", list(|id| format!("node-{id}:9093"))),
            false => format!("voters={}", list(|id| format!("{id}@node-{id}:9093"))),
        };
        parse(&format!(
            "node.id={id}\nprocess.roles={roles}\nlisteners={listeners}\ncontroller.quorum.{quorum}\n\
             controller.quorum.auto.join.enable={}\n{EARLY_FAILOVER}{}",
            self.is_dynamic && is_voter,
            self.properties
        ))
    }
}

impl Nodes {
    pub(crate) fn run(&mut self, id: i32) {
        self.processes.insert(id, process(&node(id), self.layout.config(id), None));
    }

    pub(crate) async fn stop(&mut self, id: i32) {
        self.processes.remove(&id).expect("the node runs").stop(&node(id)).await;
    }

    pub(crate) fn kill(&mut self, id: i32) {
        self.processes.remove(&id);
        node(id).kill();
    }
}

/// A topic with one partition.
pub(crate) fn topic(name: &str, replicas: &[i32], configs: &[(&str, &str)]) -> NewTopic {
    let configs = configs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    NewTopic { name: name.to_owned(), assignments: [(0, replicas.to_vec())].into(), configs, ..NewTopic::default() }
}

/// Creates a topic, and writes `count` records to it.
pub(crate) async fn create(topic: NewTopic, count: usize) {
    let (admin, topics) = (admin().await, [topic]);
    until("the topic exists", async || {
        let _ = admin.create_topics(&topics, false).await;
        leadership(&topics[0].name).await.is_some()
    })
    .await;
    write(&topics[0].name, count).await;
}

/// Writes records with the same key, 200 ms apart.
pub(crate) async fn write(topic: &str, count: usize) {
    let producer = load::producer(&[("acks", "all")]).await;
    for _ in 0..count {
        let record = ProducerRecord { key: Some(b"key"), ..ProducerRecord::new(topic, b"value") };
        producer.send(record).await.expect("queued").wait().await.expect("acknowledged");
        time::sleep(Duration::from_millis(200)).await;
    }
}

/// The leader of a topic's partition, and the size of its ISR.
pub(crate) async fn leadership(topic: &str) -> Option<(i32, usize)> {
    let described = admin().await.describe_topics(&[topic.to_owned()]).await.ok()?;
    described.first()?.partitions.first().map(|partition| (partition.leader, partition.isr.len()))
}

/// The number of records that a consumer gets.
pub(crate) async fn count(topic: &str) -> usize {
    let (partition, mut end) = (TopicPartition::new(topic, 0), None);
    until("the leader reports the end", async || {
        let found = admin().await.list_offsets(&[(partition.clone(), OffsetSpec::Latest)].into()).await;
        end = found.ok().and_then(|found| found.into_values().next()?.ok()).map(|found| found.offset);
        end.is_some()
    })
    .await;
    let (mut consumer, mut count) = (load::consumer(&[]).await, 0);
    consumer.assign([partition.clone()]);
    within("the topic is read", async {
        while consumer.position(&partition) < end {
            count += consumer.poll(Duration::from_millis(200)).await.unwrap_or_default().len();
        }
    })
    .await;
    count
}
