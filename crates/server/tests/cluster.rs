//! Clusters of three processes: what was acknowledged survives the death of a broker, of its controller, and of a
//! coordinator.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::ops::Deref;
use std::process::Command;
use std::time::Duration;

use ottla_admin::doctor::{checks, collect};
use ottla_client::admin::{ClusterDescription, ConfigChange, ConfigResource, NewTopic};
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_client::{ProducerRecord, TopicPartition};
use ottla_env::net::TcpStream;
use ottla_env::task::Runtime;
use ottla_env::time;
use ottla_protocol::Uuid;
use ottla_protocol::messages::broker_registration_request::{BrokerRegistrationRequest, Feature, Listener};
use ottla_protocol::messages::describe_cluster_request::DescribeClusterRequest;
pub(crate) use ottla_testkit::fixture::CLUSTER_ID;
use ottla_testkit::fixture::{Clients, format_all, start_all, voters};
use ottla_testkit::process::{Program, Server};

use crate::command_line::Running;
use crate::support::{binary, eventually, ottla, with_node};

pub(crate) struct Cluster {
    pub(crate) nodes: [Server; 3],
    clients: Clients,
    /// Addresses of the brokers.
    pub(crate) brokers: Vec<String>,
}

/// Starts three nodes with these roles, and runs a scenario on them.
pub(crate) fn with_cluster<F: Future<Output = ()>>(roles: [&str; 3], scenario: impl FnOnce(Cluster) -> F) {
    Runtime::new(2).unwrap().block_on(async {
        let [a, b, c] = roles;
        let mut nodes = [node(1, a).await, node(2, b).await, node(3, c).await];
        let voters = Vec::from_iter(voters(&nodes).split(',').map(str::to_owned));
        format_all(&nodes, &[]);
        start_all(&mut nodes).await;
        let brokers = nodes.iter().zip(roles).filter(|(_, roles)| roles.contains("broker"));
        let brokers = Vec::from_iter(brokers.map(|(node, _)| node.address().to_string()));
        let cluster = Cluster { clients: Clients { bootstrap: brokers.join(",") }, brokers, nodes };
        // Tests connect to any broker, and each has its own copy of the metadata.
        for broker in &cluster.brokers {
            eventually("all brokers are active", async || listed_by(broker).await == cluster.brokers.len()).await;
        }
        // A controller registers independently of the broker in its node.
        for voter in &voters {
            eventually("all controllers are registered", async || registered_at(voter).await == voters.len()).await;
        }
        scenario(cluster).await;
    });
}

/// The number of brokers in the metadata of one broker.
async fn listed_by(broker: &str) -> usize {
    Clients { bootstrap: broker.to_owned() }.admin().await.cluster().view().brokers.len()
}

/// The number of registered controllers that a voter knows. It is given as `ID@127.0.0.1:PORT`.
async fn registered_at(voter: &str) -> usize {
    const CONTROLLERS: i8 = 2;
    let address = Address { host: "127.0.0.1".to_owned(), port: voter.rsplit_once(':').unwrap().1.parse().unwrap() };
    let Ok(connection) = Connection::connect(&address, &ConnectionOptions::default()).await else { return 0 };
    let request = DescribeClusterRequest { endpoint_type: CONTROLLERS, ..Default::default() };
    connection.send(&request).await.map_or(0, |response| response.decode().unwrap().brokers.len())
}

async fn node(id: i32, roles: &str) -> Server {
    let properties = [
        ("offsets.topic.replication.factor", if roles == "controller" { "2" } else { "3" }),
        ("offsets.topic.num.partitions", "1"),
        // A controller alone keeps the defaults.
        ("num.partitions", if roles == "broker" { "2" } else { "1" }),
        ("default.replication.factor", if roles == "broker" { "2" } else { "1" }),
        ("replica.lag.time.max.ms", "3000"),
        ("broker.session.timeout.ms", "3000"),
        ("broker.heartbeat.interval.ms", "500"),
    ];
    Server::member(Program::Ottla(binary()), id, roles, &properties).await
}

impl Deref for Cluster {
    type Target = Clients;

    fn deref(&self) -> &Clients {
        &self.clients
    }
}

impl Cluster {
    async fn create(&self, topic: &str, replication_factor: i16) {
        let replication_factor = Some(replication_factor);
        let configs = [("min.insync.replicas".to_owned(), "2".to_owned())].into();
        let new = NewTopic {
            name: topic.to_owned(),
            partitions: Some(1),
            replication_factor,
            configs,
            ..NewTopic::default()
        };
        self.create_topic(new).await;
    }

    /// Replicas of each partition.
    pub(crate) async fn replicas(&self, topic: &str) -> Vec<Vec<i32>> {
        let described = self.admin().await.describe_topics(&[topic.to_owned()]).await.unwrap();
        described[0].partitions.iter().map(|partition| partition.replicas.clone()).collect()
    }

    /// Writes numbered records with acks=all.
    async fn produce(&self, topic: &str, numbers: std::ops::Range<u32>) {
        let producer = self.producer(&[]).await;
        for number in numbers {
            let value = number.to_string();
            producer.send(ProducerRecord::new(topic, value.as_bytes())).await.unwrap().wait().await.unwrap();
        }
    }

    /// Writes records of 10 kB.
    pub(crate) async fn fill(&self, topic: &str, count: usize) {
        let producer = self.producer(&[]).await;
        for _ in 0..count {
            producer.send(ProducerRecord::new(topic, &[7; 10_000])).await.unwrap().wait().await.unwrap();
        }
    }

    /// Reads `count` records as a member of a group.
    async fn consume(&self, topic: &str, group: &str, count: usize) -> Vec<String> {
        let mut consumer = self.consumer(group, &[("auto.offset.reset", "earliest")]).await;
        consumer.subscribe([topic]).unwrap();
        let mut values = Vec::new();
        eventually("all records", async || {
            let records = consumer.poll(Duration::from_millis(200)).await.unwrap();
            values.extend(records.iter().map(|r| String::from_utf8(r.value.clone().unwrap().to_vec()).unwrap()));
            values.len() >= count
        })
        .await;
        consumer.close().await.unwrap();
        values
    }

    /// Leader and in-sync replicas of partition 0.
    pub(crate) async fn partition(&self, topic: &str) -> (i32, usize) {
        let described = self.admin().await.describe_topics(&[topic.to_owned()]).await.unwrap();
        let partition = &described[0].partitions[0];
        (partition.leader, partition.isr.len())
    }

    pub(crate) fn node(&mut self, id: i32) -> &mut Server {
        &mut self.nodes[usize::try_from(id).unwrap() - 1]
    }

    async fn describe(&self) -> ClusterDescription {
        self.admin().await.describe_cluster().await.unwrap()
    }
}

fn numbers(range: std::ops::Range<u32>) -> Vec<String> {
    range.map(|number| number.to_string()).collect()
}

/// The leader of a partition dies and comes back. Node 1 stays if it is the only controller.
async fn survives_its_leader(mut cluster: Cluster, may_kill_first: bool) {
    cluster.create("t", 3).await;
    cluster.produce("t", 0..100).await;
    assert_eq!(cluster.consume("t", "g", 100).await, numbers(0..100));
    let (mut leader, _) = cluster.partition("t").await;
    if leader == 1 && !may_kill_first {
        // The records have to survive the death of a follower as well.
        leader = 2;
    }
    cluster.node(leader).kill().unwrap();
    cluster.produce("t", 100..200).await;
    eventually("the dead broker leaves the ISR", async || cluster.partition("t").await.1 == 2).await;
    assert_eq!(cluster.consume("t", "g", 100).await, numbers(100..200), "the group goes on where it was");
    cluster.node(leader).start().await.unwrap();
    eventually("the ISR is whole again", async || cluster.partition("t").await.1 == 3).await;
    assert_eq!(cluster.consume("t", "another", 200).await, numbers(0..200));
}

#[test]
fn brokers_replicate_beside_one_controller() {
    with_cluster(["broker,controller", "broker", "broker"], |cluster| survives_its_leader(cluster, false));
}

#[test]
fn three_voters_survive_the_loss_of_any() {
    with_cluster(["broker,controller"; 3], |cluster| survives_its_leader(cluster, true));
}

#[test]
fn a_controller_can_be_alone() {
    with_cluster(["controller", "broker", "broker"], |cluster| async move {
        let brokers = cluster.describe().await.brokers;
        assert_eq!(brokers.iter().map(|b| b.id).collect::<Vec<_>>(), [2, 3]);
        cluster.create("t", 2).await;
        cluster.produce("t", 0..10).await;
        let (_, isr) = cluster.partition("t").await;
        assert_eq!(isr, 2);
        cluster.produce("created-by-a-broker", 0..1).await;
        let replicas = cluster.replicas("created-by-a-broker").await;
        assert_eq!(replicas.iter().map(Vec::len).collect::<Vec<_>>(), [2, 2], "the broker has its own defaults");
    });
}

/// A replica of 1 MB is copied at 200 kB/s.
#[test]
fn a_throttled_replica_is_copied_at_the_rate() {
    with_cluster(["broker,controller", "broker", "broker"], |cluster| async move {
        cluster.assign("t", &[&[1]]).await;
        cluster.fill("t", 100).await;
        let admin = cluster.admin().await;
        let set = |name: &str, value: &str| (name.to_owned(), ConfigChange::Set(value.to_owned()));
        let of_topic = [
            set("leader.replication.throttled.replicas", "0:1"),
            set("follower.replication.throttled.replicas", "0:2"),
        ];
        admin.alter_configs(&ConfigResource::Topic("t".to_owned()), &of_topic, false).await.unwrap();
        let rates = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
        for broker in 1..=3 {
            let changes = rates.map(|name| set(name, "200000"));
            admin.alter_configs(&ConfigResource::Broker(Some(broker)), &changes, false).await.unwrap();
        }
        let began = time::monotonic_ms();
        let wanted = BTreeMap::from([(TopicPartition::new("t", 0), Some(vec![1, 2]))]);
        admin.alter_partition_reassignments(&wanted).await.unwrap().into_values().for_each(|outcome| outcome.unwrap());
        eventually("the replica is in sync", async || cluster.partition("t").await.1 == 2).await;
        let took = time::monotonic_ms() - began;
        assert!(took >= 2_000, "{took} ms");
    });
}

#[test]
fn a_broker_is_drained_and_gets_its_share_again() {
    with_cluster(["broker,controller", "broker", "broker"], |cluster| async move {
        let before = [&[3, 1][..], &[1, 2], &[2, 3], &[3, 2]];
        cluster.assign("t", &before).await;
        cluster.produce("t", 0..50).await;
        let cli = |args: &[&str]| {
            let ran = ottla([&["cluster"], args, &["-b", &cluster.brokers[0]]].concat());
            assert_eq!(ran.code, Some(0), "{args:?}: {}", ran.stderr);
            ran.stdout
        };
        assert!(cli(&["drain", "3"]).contains("3 partitions to reassign"));
        assert_eq!(cluster.replicas("t").await, before, "a plan changes nothing");
        cli(&["drain", "3", "--execute", "--throttle", "10MB"]);
        assert_eq!(cluster.replicas("t").await, [[2, 1], [1, 2], [2, 1], [1, 2]]);
        assert!(cli(&["reassign"]).contains("already in place"), "a drained broker gets no replicas");
        cli(&["drain", "3", "--cancel"]);
        cli(&["reassign", "--execute"]);
        let spread = cluster.replicas("t").await;
        assert!(
            (1..=3).all(|id| (2..=3).contains(&spread.iter().flatten().filter(|r| **r == id).count())),
            "{spread:?}"
        );
        cli(&["elect-leaders", "--execute"]);
        assert!(cli(&["elect-leaders"]).contains("no partition needs a leader election"));
        assert_eq!(cluster.consume("t", "g", 50).await.len(), 50);
        assert!(cli(&["describe"]).contains("UNDER-REPLICATED"));
    });
}

/// The second command said that the broker can be stopped, while it had the only copy.
#[test]
fn a_broker_is_drained_when_its_replicas_are_copied() {
    with_cluster(["broker,controller", "broker", "broker"], |cluster| async move {
        cluster.assign("t", &[&[3]]).await;
        // The throttle begins after the first fetch, which has 1 MB.
        cluster.fill("t", 300).await;
        let drain = |options: &[&'static str]| {
            let words = [&["cluster", "drain", "3", "-b", &cluster.brokers[0]], options].concat();
            words.into_iter().map(str::to_owned).collect::<Vec<_>>()
        };
        let slowly = drain(&["--execute", "--throttle", "20KB"]);
        let first = Running::start(&slowly.iter().map(String::as_str).collect::<Vec<_>>());
        let admin = cluster.admin().await;
        eventually("the replica moves", async || !admin.list_partition_reassignments().await.unwrap().is_empty()).await;
        drop(first);
        let planned = ottla(drain(&[]));
        assert!(planned.stderr.contains("broker 3 still has 1 replica"), "{}", planned.stderr);
        let drained = ottla(drain(&["--execute", "--throttle", "100MB"]));
        assert!(drained.stderr.contains("broker 3 has no replicas"), "{}", drained.stderr);
        assert!(!cluster.replicas("t").await[0].contains(&3));
    });
}

/// Process 1 of a container gets only signals that it has a handler for.
#[test]
fn a_node_without_its_cluster_stops_when_it_is_asked() {
    Runtime::new(2).unwrap().block_on(async {
        let broker = node(1, "broker").await;
        broker.set_voters(&format!("2@{}", broker.controller_address()));
        broker.format(CLUSTER_ID, &[]);
        let file = broker.properties_file().display().to_string();
        let mut running = Running::start(&["server", "-c", &file]);
        eventually("its port is bound", async || TcpStream::connect(broker.address()).await.is_ok()).await;
        running.interrupt();
        assert_eq!(running.code().await, Some(4));
    });
}

#[test]
fn process_1_stops_before_its_directories_are_prepared() {
    const NAMESPACE: [&str; 2] = ["-Urp", "--kill-child"];
    if !Command::new("unshare").args(NAMESPACE).arg("true").status().is_ok_and(|status| status.success()) {
        return eprintln!("NOT RUN: process 1 requires `unshare` and user namespaces");
    }
    // The node blocks on its properties file, a pipe without a writer, while its child process sends the signals.
    let script = r#"mkfifo file && { (while sleep 0.1; do kill 1; done) & exec "$0" server file; }"#;
    let (dir, mut command) = (tempfile::tempdir().unwrap(), Command::new("timeout"));
    command.args(["-s", "KILL", "60", "unshare"]).args(NAMESPACE).args(["sh", "-c", script]).arg(binary());
    assert_eq!(command.current_dir(dir.path()).status().unwrap().code(), Some(4));
}

#[test]
fn doctor_names_the_properties_that_a_new_broker_ignores() {
    with_node(&[], |node| async move {
        node.create("t", &[("ottla.delete.protection", "true")]).await;
        let admin = node.admin().await;
        let cluster_id = admin.describe_cluster().await.unwrap().cluster_id;
        // The registration lacks the feature `ottla.version`.
        let features = ottla_metadata::features::supported().map(|(name, min, max)| Feature {
            name,
            min_supported_version: min,
            max_supported_version: max,
            ..Feature::default()
        });
        let controller = node.server.controller_address();
        let address = Address { host: controller.ip().to_string(), port: controller.port() };
        // The broker stays fenced, so it needs no socket of its own.
        let listener = Listener { name: "PLAINTEXT", host: &address.host, port: address.port, ..Listener::default() };
        let request = BrokerRegistrationRequest {
            broker_id: 7,
            listeners: vec![listener],
            cluster_id: &cluster_id,
            incarnation_id: Uuid([7; 16]),
            features: features.collect(),
            log_dirs: vec![Uuid([8; 16])],
            ..BrokerRegistrationRequest::default()
        };
        let connection = Connection::connect(&address, &ConnectionOptions::default()).await.unwrap();
        assert_eq!(connection.send(&request).await.unwrap().decode().unwrap().error_code, 0);
        eventually("doctor reports the broker", async || {
            let mut findings = checks::run(&Box::pin(collect::cluster(&admin)).await.unwrap().facts);
            findings.retain(|found| found.check == "properties-ignored");
            matches!(&findings[..], [found] if found.on == ["broker 7"] && found.seen.ends_with(": ottla.delete.protection"))
        })
        .await;
    });
}
