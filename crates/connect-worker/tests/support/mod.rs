//! A node of ours as a process, workers in this process, and requests to them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Deref;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::{ConsumerRecord, ProducerRecord, TopicPartition};
use ottla_connect_worker::runtime::{Mode, Options, Plugins, Worker, WorkerConfig, start};
use ottla_env::net::TcpStream;
pub(crate) use ottla_env::polling::{TEST_TIMEOUT as PATIENCE, eventually};
use ottla_env::time;
pub(crate) use ottla_testkit::fixture::binary;
use ottla_testkit::fixture::{Clients, with_server};
use ottla_testkit::process::Server;
use serde_json::Value;

/// Runs a scenario with a cluster of one node.
pub(crate) fn with_node<F: Future<Output = ()>>(scenario: impl FnOnce(Node) -> F) {
    with_configured_node(&[], scenario);
}

/// Like [`with_node`], with additional broker properties.
pub(crate) fn with_configured_node<F: Future<Output = ()>>(
    properties: &[(&str, &str)],
    scenario: impl FnOnce(Node) -> F,
) {
    with_server(properties, |server| scenario(Node { server, directory: tempfile::tempdir().unwrap() }));
}

/// A running node, and a directory for files.
pub(crate) struct Node {
    pub(crate) server: Server,
    directory: tempfile::TempDir,
}

impl Deref for Node {
    type Target = Clients;

    fn deref(&self) -> &Clients {
        self.server.clients()
    }
}

impl Node {
    pub(crate) fn path(&self, name: &str) -> String {
        self.directory.path().join(name).to_str().unwrap().to_owned()
    }

    /// The address of the broker.
    pub(crate) fn bootstrap(&self) -> String {
        self.server.address().to_string()
    }

    /// Starts a worker with these properties on top of those for strings, quick commits and a free port.
    pub(crate) async fn worker(&self, mode: Mode, properties: &[(&str, &str)]) -> Worker {
        self.worker_with(Plugins::default(), mode, properties).await
    }

    /// Starts such a worker with these classes of connectors.
    pub(crate) async fn worker_with(&self, plugins: Plugins, mode: Mode, properties: &[(&str, &str)]) -> Worker {
        let bootstrap = self.bootstrap();
        let all = [("bootstrap.servers", bootstrap.as_str())];
        let options = Options { plugins, ..options(mode, &[&all, properties].concat()) };
        let (Mode::Distributed, Some(group)) = (&options.mode, config(properties).remove("group.id")) else {
            return start(options).await.unwrap();
        };
        let admin = self.admin().await;
        let earlier = admin.describe_group(&group).await.map(|group| group.members).unwrap_or_default();
        let worker = start(options).await.unwrap();
        eventually("the group has accepted or refused the worker", async || {
            let has_joined = admin.describe_group(&group).await.is_ok_and(|group| {
                group.state == "Stable" && group.members.iter().any(|new| earlier.iter().all(|old| old.id != new.id))
            });
            has_joined || get(worker.address(), "/health").await.status == 500
        })
        .await;
        worker
    }

    pub(crate) async fn produce(&self, topic: &str, values: &[&str]) {
        self.produce_to(topic, None, values).await;
    }

    pub(crate) async fn produce_to(&self, topic: &str, partition: Option<i32>, values: &[&str]) {
        let producer = self.producer(&[]).await;
        for value in values {
            let record = ProducerRecord { partition, ..ProducerRecord::new(topic, value.as_bytes()) };
            producer.send(record).await.unwrap().wait().await.unwrap();
        }
    }

    /// The records of a topic with one partition.
    pub(crate) async fn records(&self, topic: &str) -> Vec<ConsumerRecord> {
        self.read(topic, "read_uncommitted").await
    }

    /// The values of committed records, in a topic with one partition. It waits for open transactions.
    pub(crate) async fn committed(&self, topic: &str) -> Vec<String> {
        self.read(topic, "read_committed").await.into_iter().map(text).collect()
    }

    /// The end of a topic with one partition.
    pub(crate) async fn end(&self, topic: &str) -> i64 {
        let tp = TopicPartition::new(topic, 0);
        let ends = self.admin().await.list_offsets(&[(tp.clone(), OffsetSpec::Latest)].into()).await.unwrap();
        ends[&tp].as_ref().map_or(0, |end| end.offset)
    }

    async fn read(&self, topic: &str, isolation: &str) -> Vec<ConsumerRecord> {
        let tp = TopicPartition::new(topic, 0);
        let ends = self.admin().await.list_offsets(&[(tp.clone(), OffsetSpec::Latest)].into()).await.unwrap();
        let Ok(end) = &ends[&tp] else { return Vec::new() };
        let mut consumer = self.reader(&[("isolation.level", isolation)]).await;
        consumer.assign([tp.clone()]);
        let mut records = Vec::new();
        while consumer.position(&tp).is_none_or(|position| position < end.offset) {
            records.extend(consumer.poll(Duration::from_millis(100)).await.unwrap());
        }
        records
    }

    pub(crate) async fn values(&self, topic: &str) -> Vec<String> {
        self.records(topic).await.into_iter().map(text).collect()
    }
}

fn text(record: ConsumerRecord) -> String {
    String::from_utf8(record.value.unwrap().to_vec()).unwrap()
}

pub(crate) fn options(mode: Mode, properties: &[(&str, &str)]) -> Options {
    let mut config = WorkerConfig::default();
    let temporary = std::env::temp_dir();
    let defaults = [
        ("connector.allowed.paths", temporary.to_str().unwrap()),
        ("listeners", "http://127.0.0.1:0"),
        ("key.converter", "org.apache.kafka.connect.storage.StringConverter"),
        ("value.converter", "org.apache.kafka.connect.storage.StringConverter"),
        ("offset.flush.interval.ms", "200"),
    ];
    for (name, value) in defaults.iter().chain(properties) {
        config.set(name, value).unwrap();
    }
    Options { config, mode, plugins: Plugins::default() }
}

pub(crate) fn config(properties: &[(&str, &str)]) -> BTreeMap<String, String> {
    properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// Waits until a connector and so many tasks are in a state.
pub(crate) async fn is_in_state(worker: SocketAddr, name: &str, state: &str, tasks: usize) {
    eventually(&format!("{name} is {state} with {tasks} tasks"), async || {
        let status = get(worker, &format!("/connectors/{name}/status")).await.body;
        let has = |unit: &Value| unit["state"] == state;
        let all = status["tasks"].as_array();
        has(&status["connector"]) && all.is_some_and(|all| all.len() == tasks && all.iter().all(has))
    })
    .await;
}

/// A response.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: Value,
    /// The body as it came.
    pub(crate) text: String,
}

/// Sends a request such as `GET /`, and reads until the server closes.
pub(crate) async fn ask(address: SocketAddr, first_line: &str, headers: &str, body: &str) -> Answer {
    let request = format!(
        "{first_line} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\nContent-Length: {}\r\n{headers}\r\n{body}",
        body.len()
    );
    let stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let (mut bytes, mut piece) = (Vec::new(), vec![0; 1 << 16]);
    let read = async {
        loop {
            match stream.read(&mut piece).await.unwrap() {
                0 => break,
                n => bytes.extend_from_slice(&piece[..n]),
            }
        }
    };
    time::timeout(PATIENCE, read).await.expect("the server closes");
    let text = String::from_utf8(bytes).unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or_else(|| panic!("no response: {text}"));
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    let (head, text) = (head.to_owned(), body.to_owned());
    Answer { status, head, body: serde_json::from_str(&text).unwrap_or(Value::Null), text }
}

pub(crate) async fn get(address: SocketAddr, path: &str) -> Answer {
    ask(address, &format!("GET {path}"), "", "").await
}

/// Sends JSON: `PUT /connectors/a/config`.
pub(crate) async fn send(address: SocketAddr, first_line: &str, body: &Value) -> Answer {
    ask(address, first_line, "Content-Type: application/json\r\n", &body.to_string()).await
}
