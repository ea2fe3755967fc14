//! Starts the nodes of a test as processes, and connects clients to them. Every function panics if it fails.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::path::PathBuf;
use std::process::{Command, ExitStatus};

use futures_util::future::join_all;
use ottla_client::admin::NewTopic;
use ottla_client::{Admin, ClientConfig, Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord};
use ottla_env::fs;
use ottla_env::polling::{Polling, TEST_TIMEOUT};
use ottla_env::task::Runtime;

use crate::process::{Program, Server};

/// The ID with which [`format_all`] formats a cluster.
pub const CLUSTER_ID: &str = "4L6g3nShT-eMCtK--X86sw";

/// A value of `controller.quorum.voters` that [`Server::set_voters`] replaces once the ports are known.
pub const VOTERS: (&str, &str) = ("controller.quorum.voters", "VOTERS");

/// Disables the developer's profiles, as `.cargo/config.toml` does, also if the tests are run without Cargo.
pub const NO_PROFILES: [(&str, &str); 2] = [("OTTLA_PROFILES_DIR", ""), ("OTTLA_PROFILE", "")];

/// Broker properties with which streams groups rebalance, and transactions time out, without delay.
pub const QUICK_STREAMS_GROUPS: &[(&str, &str)] = &[
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("group.streams.assignment.interval.ms", "0"),
    ("group.streams.min.heartbeat.interval.ms", "50"),
    ("group.streams.heartbeat.interval.ms", "50"),
    ("group.streams.min.session.timeout.ms", "1000"),
    ("group.streams.session.timeout.ms", "15000"),
    ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "100"),
    ("offsets.topic.num.partitions", "1"),
    ("transaction.state.log.num.partitions", "1"),
];

/// The `ottla` binary: that of the variable `OTTLA_BIN`, or that of the same build.
pub fn binary() -> Option<PathBuf> {
    // Cargo puts a test executable into `target/PROFILE/build/PACKAGE/HASH/out`.
    let built = || Some(std::env::current_exe().ok()?.ancestors().nth(4)?.with_file_name("ottla"));
    std::env::var_os("OTTLA_BIN").map(PathBuf::from).or_else(built).filter(|path| fs::exists(path))
}

/// Returns the `ottla` executable that [`binary`] finds. If there is none, reports the test as skipped.
pub fn ottla() -> Option<Program> {
    let program = binary().map(Program::Ottla);
    if program.is_none() {
        println!("NOT RUN: the binary `ottla` is not built; build it, or name it in OTTLA_BIN");
    }
    program
}

/// Runs a scenario that starts nodes, if there is a binary.
pub fn with_runtime<F: Future<Output = ()>>(scenario: impl FnOnce() -> F) {
    if ottla().is_some() {
        Runtime::new(2).unwrap().block_on(scenario());
    }
}

/// Runs a scenario with a single node that is ready, if there is a binary.
pub fn with_server<F: Future<Output = ()>>(properties: &[(&str, &str)], scenario: impl FnOnce(Server) -> F) {
    let Some(program) = ottla() else { return };
    Runtime::new(2).unwrap().block_on(async {
        let server = Server::running(program, properties).await;
        Box::pin(scenario(server)).await;
    });
}

/// The value of `controller.quorum.voters` for those of the nodes that are controllers.
pub fn voters(nodes: &[Server]) -> String {
    let voter = |node: &Server| {
        let address = match &*node.property("process.roles") {
            "broker" => return None,
            "controller" => node.address(),
            _ => node.controller_address(),
        };
        Some(format!("{}@{address}", node.property("node.id")))
    };
    Vec::from_iter(nodes.iter().filter_map(voter)).join(",")
}

/// Makes the nodes one cluster: sets their [`voters`], and formats them with these flags of `storage format`.
pub fn format_all(nodes: &[Server], flags: &[&str]) {
    let voters = voters(nodes);
    for node in nodes {
        node.set_voters(&voters);
        node.format(CLUSTER_ID, flags);
    }
}

/// Starts formatted nodes together, and waits until all are ready.
pub async fn start_all(nodes: &mut [Server]) {
    join_all(nodes.iter_mut().map(Server::start)).await.into_iter().for_each(Result::unwrap);
    for node in nodes {
        node.ready().await;
    }
}

impl Server {
    /// Starts a single node, and waits until it accepts connections. [`Self::new`] describes the properties.
    pub async fn listening(program: Program, properties: &[(&str, &str)]) -> Self {
        let mut server = Self::new(program, properties).await.unwrap();
        server.start().await.unwrap();
        server
    }

    /// As [`Self::listening`], and waits until the node is ready.
    pub async fn running(program: Program, properties: &[(&str, &str)]) -> Self {
        let mut server = Self::listening(program, properties).await;
        server.ready().await;
        server
    }

    /// Creates a node of a larger cluster, with [`VOTERS`]. It is neither formatted nor started.
    pub async fn member(program: Program, id: i32, roles: &str, properties: &[(&str, &str)]) -> Self {
        // A server counts as started when its first port accepts connections.
        let (broker, controller) = ("PLAINTEXT://127.0.0.1:{port}", "CONTROLLER://127.0.0.1:{port}");
        let (listeners, advertised) = match roles {
            "broker" => (broker, broker),
            "controller" => (controller, controller),
            _ => ("PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}", broker),
        };
        let id = id.to_string();
        let own = [
            ("node.id", id.as_str()),
            ("process.roles", roles),
            ("listeners", listeners),
            ("advertised.listeners", advertised),
            VOTERS,
        ];
        Self::new(program, &[&own[..], properties].concat()).await.unwrap()
    }

    /// Adds a broker to the cluster of this single node, and waits until it is ready. It runs until it is dropped.
    pub async fn add_broker(&self, id: i32, properties: &[(&str, &str)]) -> Self {
        let cluster_id = Box::pin(self.clients.admin().await.describe_cluster()).await.unwrap().cluster_id;
        let broker = Self::member(self.program.clone(), id, "broker", properties).await;
        let mut broker = broker.with_environment(&[("CLUSTER_ID", &cluster_id)]);
        broker.set_voters(&voters(std::slice::from_ref(self)));
        broker.start().await.unwrap();
        broker.ready().await;
        broker
    }

    /// Replaces [`VOTERS`] in the properties file.
    pub fn set_voters(&self, voters: &str) {
        let file = self.properties_file();
        fs::write_atomically(&file, fs::read_to_string(&file).unwrap().replace(VOTERS.1, voters)).unwrap();
    }

    /// The last value of a property in the properties file.
    fn property(&self, name: &str) -> String {
        let text = fs::read_to_string(self.properties_file()).unwrap();
        text.lines().rev().find_map(|line| line.strip_prefix(name)?.strip_prefix('=')).unwrap().to_owned()
    }

    /// Runs `ottla storage format`, and returns its standard error.
    pub fn format(&self, cluster_id: &str, flags: &[&str]) -> String {
        let Program::Ottla(binary) = &self.program else { panic!("Apache Kafka is formatted when it starts") };
        let mut command = Command::new(binary);
        command.envs(NO_PROFILES).args(["storage", "format", "-t", cluster_id, "-c"]).arg(self.properties_file());
        let output = command.args(flags).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(0), "{stderr}");
        stderr
    }

    /// Stops the node with SIGTERM, and starts it until it accepts connections. Returns the exit status of the stop.
    pub async fn restart(&mut self) -> ExitStatus {
        let status = self.stop().await.unwrap();
        self.start().await.unwrap();
        status
    }

    /// As [`Self::restart`], with SIGKILL.
    pub async fn kill_and_restart(&mut self) {
        self.kill().unwrap();
        self.start().await.unwrap();
    }

    /// Waits until the node's schema registry listens, and returns its URL.
    pub async fn registry(&self) -> String {
        let url = async || {
            let log = self.log();
            let (_, rest) = log.rsplit_once("schema registry http://")?;
            Some(format!("http://{}", rest.split([',', ' ', '\n']).next()?))
        };
        Polling::DEFAULT.find("the registry listens", url).await
    }

    /// Clients that bootstrap from this node.
    pub fn clients(&self) -> &Clients {
        &self.clients
    }
}

/// Connects clients to a cluster. The futures of the connections are boxed, to keep those of a test small.
#[derive(Clone, Debug)]
pub struct Clients {
    /// The value of `bootstrap.servers`.
    pub bootstrap: String,
}

impl Clients {
    /// The default configuration of a client.
    pub fn client(&self) -> ClientConfig {
        let mut config = ClientConfig::default();
        config.set("bootstrap.servers", &self.bootstrap).unwrap();
        config
    }

    /// Connects an admin client.
    pub async fn admin(&self) -> Admin {
        Box::pin(Admin::connect(&self.client())).await.unwrap()
    }

    /// Connects a producer.
    pub async fn producer(&self, properties: &[(&str, &str)]) -> Producer {
        let mut config = ProducerConfig { client: self.client(), ..ProducerConfig::default() };
        properties.iter().for_each(|(name, value)| config.set(name, value).unwrap());
        Box::pin(Producer::connect(config)).await.unwrap()
    }

    /// Connects a consumer of a group.
    pub async fn consumer(&self, group: &str, properties: &[(&str, &str)]) -> Consumer {
        self.consumer_with(&[&[("group.id", group)], properties].concat()).await
    }

    /// Connects a consumer without a group, which starts at the earliest offset.
    pub async fn reader(&self, properties: &[(&str, &str)]) -> Consumer {
        self.consumer_with(&[&[("auto.offset.reset", "earliest")], properties].concat()).await
    }

    async fn consumer_with(&self, properties: &[(&str, &str)]) -> Consumer {
        let mut config = ConsumerConfig { client: self.client(), ..ConsumerConfig::default() };
        properties.iter().for_each(|(name, value)| config.set(name, value).unwrap());
        Box::pin(Consumer::connect(config)).await.unwrap()
    }

    /// Creates a topic with the default configuration.
    pub async fn create(&self, topic: &str, partitions: i32) {
        self.create_topic(NewTopic { name: topic.to_owned(), partitions: Some(partitions), ..NewTopic::default() })
            .await;
    }

    /// Creates a topic with these replicas for each partition.
    pub async fn assign(&self, topic: &str, replicas: &[&[i32]]) {
        let assignments = (0..).zip(replicas.iter().map(|ids| ids.to_vec())).collect();
        self.create_topic(NewTopic { name: topic.to_owned(), assignments, ..NewTopic::default() }).await;
    }

    /// Creates a topic.
    pub async fn create_topic(&self, topic: NewTopic) {
        let (admin, name) = (self.admin().await, topic.name.clone());
        Box::pin(admin.create_topics(&[topic], false)).await.unwrap().remove(&name).unwrap().unwrap();
    }

    /// Writes keys and values, and closes the producer.
    pub async fn produce(&self, topic: &str, records: impl IntoIterator<Item = (&str, &str)>) {
        let producer = self.producer(&[]).await;
        for (key, value) in records {
            let record = ProducerRecord::new(topic, value.as_bytes()).with_key(key.as_bytes());
            drop(producer.send(record).await.unwrap());
        }
        producer.close(TEST_TIMEOUT).await.unwrap();
    }
}
