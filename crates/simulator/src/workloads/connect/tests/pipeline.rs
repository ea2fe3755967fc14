//! One broker, and workers that run a sink for a topic with two partitions.

use std::time::Duration;

use ottla_client::{Admin, ClientConfig, Producer, ProducerRecord};
use ottla_connect_api::connector::Plugin;
use ottla_connect_worker::runtime::{self, Mode, Options, Plugins, WorkerConfig};
use ottla_env::polling::Polling;
use ottla_env::sim::host;
use ottla_http::Method;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::oneshot;

use super::target::{Class, Target};
use crate::clients::{self, new_topic};
use crate::script::{Cluster, Deployment};
use crate::workloads::connect::workers;
use crate::world::seconds;

const BROKERS: &str = "log.cleaner.dedupe.buffer.size=16777216
ottla.console.access=none
ottla.http.listener=node-{id}:8080
offsets.topic.num.partitions=1
transaction.state.log.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
";
const WORKER: [(&str, &str); 7] = [
    ("bootstrap.servers", "node-1:9092"),
    ("group.id", "workers"),
    ("config.storage.topic", "configs"),
    ("offset.storage.topic", "offsets"),
    ("status.storage.topic", "statuses"),
    ("key.converter", "org.apache.kafka.connect.storage.StringConverter"),
    ("value.converter", "org.apache.kafka.connect.storage.StringConverter"),
];

pub(super) async fn within(limit: Duration, what: &str, condition: impl AsyncFnMut() -> bool) {
    Polling { interval: Duration::from_millis(250), timeout: limit }.until(what, condition).await;
}

/// Starts node 1, the only voter. Node 2 is a broker that has not started yet.
pub(super) async fn start_cluster(offsets_replicas: i16) -> (Cluster, Admin) {
    let properties = format!("{BROKERS}offsets.topic.replication.factor={offsets_replicas}\n");
    let cluster = Cluster::start(Deployment { brokers: &[1, 2], voters: &[1], properties, ..Deployment::default() });
    cluster.kill(1);
    (cluster, clients::admin(client(0)).await)
}

/// Starts the broker with an index, and waits until it answers.
pub(super) async fn start_broker(cluster: &Cluster, index: usize) -> Admin {
    cluster.run(index);
    clients::admin(client(index)).await
}

/// A client with default timeouts that begins at the broker with an index.
pub(super) fn client(index: usize) -> ClientConfig {
    clients::config(&[("bootstrap.servers", &format!("node-{}:9092", index + 1))])
}

pub(super) async fn start_worker(
    number: usize,
    mode: Mode,
    target: &'static Mutex<Target>,
    properties: &[(&str, &str)],
) {
    let plugins = Plugins(vec![Box::leak(Box::new(Class(target))) as &dyn Plugin].leak());
    let (name, mut config) = (format!("worker-{number}"), WorkerConfig::default());
    WORKER.iter().chain(properties).for_each(|(name, value)| config.set(name, value).unwrap());
    config.set("listeners", &format!("http://{name}:8083")).unwrap();
    let (options, (started, has_started)) = (Options { config, mode, plugins }, oneshot::channel());
    host(&name).spawn("worker", async move {
        let _worker = Box::pin(runtime::start(options)).await.unwrap();
        started.send(()).unwrap();
        std::future::pending::<()>().await;
    });
    has_started.await.unwrap();
}

pub(super) struct Pipeline {
    pub(super) cluster: Cluster,
    pub(super) target: &'static Mutex<Target>,
    producer: Producer,
    produced: usize,
    tasks: usize,
}

impl Pipeline {
    /// Returns when each task has partitions.
    pub(super) async fn start(workers: usize, tasks: usize, properties: &[(&str, &str)]) -> Self {
        let (cluster, admin) = start_cluster(1).await;
        admin.create_topic_if_missing(new_topic("rows", 2, &[]), false).await.unwrap();
        for name in ["configs", "offsets", "statuses"] {
            admin.create_topic_if_missing(new_topic(name, 1, &[("cleanup.policy", "compact")]), false).await.unwrap();
        }
        let target: &Mutex<Target> = Box::leak(Box::default());
        for number in 0..workers {
            start_worker(number, Mode::Distributed, target, properties).await;
        }
        let pipeline = Self { cluster, target, producer: clients::producer(client(0), &[]).await, produced: 0, tasks };
        let config = json!({ "connector.class": "InsertSink", "topics": "rows", "tasks.max": tasks.to_string() });
        pipeline.request(Method::PUT, "/config", Some(&config.to_string())).await;
        let is_stable = async || {
            let group = admin.describe_group("connect-sink").await;
            group.is_ok_and(|group| group.state == "Stable" && group.members.len() == tasks)
        };
        within(seconds(60), "the tasks join their group", is_stable).await;
        pipeline
    }

    pub(super) async fn produce(&mut self, count: usize) {
        let mut deliveries = Vec::new();
        for partition in [0, 1].into_iter().cycle().take(count) {
            let record = ProducerRecord { topic: "rows", partition: Some(partition), ..ProducerRecord::default() };
            deliveries.push(self.producer.send(record).await.unwrap());
        }
        for delivery in deliveries {
            delivery.wait().await.unwrap();
        }
        self.produced += count;
    }

    pub(super) async fn await_rows(&self, limit: Duration) {
        let what = format!("the target has {} rows", self.produced);
        within(limit, &what, async || self.target.lock().rows.len() == self.produced).await;
        assert!(!self.target.lock().has_overlap, "two tasks wrote one partition at the same time");
    }

    pub(super) async fn all_tasks_are(&self, state: &str) -> bool {
        let status = self.request(Method::GET, "/status", None).await;
        (0..self.tasks).all(|task| status["tasks"][task]["state"] == state)
    }

    pub(super) async fn request(&self, method: Method, path: &str, body: Option<&str>) -> Value {
        workers::request("worker-0", method, &format!("/connectors/sink{path}"), body).await.unwrap()
    }
}
