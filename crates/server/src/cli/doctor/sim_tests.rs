//! Health checks tell the truth, in a simulated cluster with a lasting fault on a node that the seed selects:
//!
//! * If a client cannot write for a minute, the condition of a shipped alert holds, and `doctor` names node and cause.
//! * A healthy cluster raises no alert and no serious finding, also after the fault has ended.
//! * The probes of a broker that serves reads succeed.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[allow(dead_code, reason = "shared with the simulations of the node")]
#[path = "../../../../node/tests/sim_scale/process.rs"]
mod process;

use std::time::Duration;

use ottla_admin::doctor::checks;
use ottla_admin::node_http;
use ottla_client::admin::NewTopic;
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_client::{Admin, ClientConfig, Producer, ProducerConfig, ProducerRecord};
use ottla_env::sim::{Host, Sim, host, seeds};
use ottla_env::{fs, random, time};
use ottla_metadata::config::BrokerConfig;

use super::{Finding, Severity, collect};

const NODES: [i32; 3] = [1, 2, 3];
const TIMEOUT: Duration = Duration::from_secs(5);
const MINUTE: Duration = Duration::from_secs(60);
/// Each change of the ISR restarts `log.dir.failure.timeout.ms`, because its metadata record reaches the page cache.
const FREEZE: Duration = Duration::from_secs(240);

#[derive(Debug, Clone, Copy)]
enum Fault {
    AllDisksFull,
    FrozenDisk,
    LostMajority,
    ReplicationBlocked,
    ConnectionLimit,
}

#[test]
fn full_disks_are_reported() {
    simulate(Fault::AllDisksFull, "KafkaDiskAlmostFull", "disk-space");
}

#[test]
fn a_frozen_disk_is_reported() {
    simulate(Fault::FrozenDisk, "KafkaDiskStalled", "stalled-disk");
}

#[test]
fn a_lost_majority_is_reported() {
    simulate(Fault::LostMajority, "KafkaActiveController", "no-majority");
}

#[test]
fn a_leader_that_followers_cannot_reach_is_reported() {
    simulate(Fault::ReplicationBlocked, "KafkaUnderMinIsr", "lagging-broker");
}

#[test]
fn a_connection_limit_is_reported_and_does_not_affect_followers() {
    simulate(Fault::ConnectionLimit, "KafkaConnectionLimit", "max_connections_reached");
}

fn simulate(fault: Fault, alert: &str, cause: &str) {
    for seed in seeds(1) {
        Sim::new(seed).untraced().run(Box::pin(run(fault, alert, cause)));
    }
}

async fn run(fault: Fault, alert: &str, cause: &str) {
    let mut victim = NODES[random::below(3) as usize];
    for id in NODES {
        node(id).set_disk_capacity(1 << 30);
        node(id).enter(|| process::format(&config(id)));
        start(id);
    }
    // An active controller with a frozen disk is replaced, and its broker is fenced within the minute.
    if matches!(fault, Fault::FrozenDisk) && active_controller().await == victim {
        victim = victim % 3 + 1;
    }
    let (second, witness) = (victim % 3 + 1, (victim + 1) % 3 + 1);
    create_topic([victim, second, witness]).await;
    wait_until_healthy(witness).await;

    let connections = inject(fault, victim, second).await;
    let began = time::Instant::now();
    while began.elapsed() < MINUTE {
        assert!(!can_write(witness).await, "the fault must block the client");
        time::sleep(TIMEOUT).await;
    }
    let (alerts, findings) = (alerts().await, doctor(witness).await);
    assert!(alerts.contains(&alert), "{alerts:?}");
    let names_it = |text: String| {
        text.contains(cause) && ["broker", "controller"].iter().any(|role| text.contains(&format!("{role} {victim}")))
    };
    assert!(findings.iter().map(|finding| format!("{finding:?}")).any(names_it), "node {victim}: {findings:#?}");
    if matches!(fault, Fault::ConnectionLimit) {
        assert!(findings.iter().all(|finding| finding.check != "under-replicated"), "{findings:#?}");
    }
    for id in NODES.into_iter().filter(|id| *id == witness || !matches!(fault, Fault::LostMajority)) {
        assert!(get(id, "/livez").await.is_some() && get(id, "/readyz").await.is_some(), "probes of node {id}");
    }

    if matches!(fault, Fault::FrozenDisk) {
        while !can_write(witness).await {
            assert!(began.elapsed() < FREEZE - TIMEOUT * 2, "the broker gives up its partitions while its disk hangs");
        }
        time::sleep(FREEZE.saturating_sub(began.elapsed())).await;
    }
    drop(connections);
    for id in NODES {
        node(id).set_disk_capacity(1 << 30);
        node(victim).set_refused(&node(id), 9092, false);
        if id != witness && matches!(fault, Fault::LostMajority) {
            start(id);
        }
    }
    wait_until_healthy(witness).await;
}

/// Returns the connections that the fault keeps open.
async fn inject(fault: Fault, victim: i32, second: i32) -> Vec<Connection> {
    let mut connections = Vec::new();
    match fault {
        Fault::AllDisksFull => {
            for host in NODES.map(node) {
                let space = host.enter(|| fs::space(process::DATA)).unwrap();
                host.set_disk_capacity(space.total - space.available);
            }
        }
        Fault::FrozenDisk => node(victim).freeze_disk(FREEZE),
        Fault::LostMajority => [victim, second].map(node).iter().for_each(Host::kill),
        Fault::ReplicationBlocked => NODES.map(node).iter().for_each(|from| node(victim).set_refused(from, 9092, true)),
        Fault::ConnectionLimit => {
            node(second).kill();
            let address = Address { host: format!("node-{victim}"), port: 9092 };
            while let Ok(Ok(open)) =
                time::timeout(TIMEOUT, Connection::connect(&address, &ConnectionOptions::default())).await
            {
                connections.push(open);
            }
            // More clients wait than the reserve for brokers holds.
            for address in std::iter::repeat_n(address, 60) {
                host("waiting").spawn("client", async move {
                    Connection::connect(&address, &ConnectionOptions::default()).await.map(drop)
                });
            }
            start(second);
        }
    }
    connections
}

fn node(id: i32) -> Host {
    host(&format!("node-{id}"))
}

fn config(id: i32) -> BrokerConfig {
    process::parse(&format!(
        "process.roles=broker,controller\nnode.id={id}\nmin.insync.replicas=2\nmax.connections=30\n\
         controller.quorum.voters=1@node-1:9093,2@node-2:9093,3@node-3:9093\n\
         listeners=PLAINTEXT://node-{id}:9092,CONTROLLER://node-{id}:9093\nottla.http.listener=node-{id}:8080\n\
         ottla.console.access=none\nlog.dir.failure.timeout.ms=90000\n"
    ))
}

fn start(id: i32) {
    let _running = process::process(&node(id), config(id), None);
}

fn client(bootstrap: i32) -> ClientConfig {
    let mut config = ClientConfig::default();
    config.set("bootstrap.servers", &format!("node-{bootstrap}:9092")).unwrap();
    config.set("socket.connection.setup.timeout.ms", super::SETUP_TIMEOUT_MS).unwrap();
    config
}

async fn active_controller() -> i32 {
    let leader = async || ottla_admin::report::quorum(&Admin::connect(&client(1)).await.ok()?).await.ok()?.ok();
    loop {
        match leader().await {
            Some(quorum) => return quorum.leader_id,
            None => time::sleep(TIMEOUT).await,
        }
    }
}

async fn create_topic(replicas: [i32; 3]) {
    let topics = [NewTopic {
        name: "t".to_owned(),
        assignments: [(0, replicas.to_vec())].into(),
        configs: [("flush.messages".to_owned(), "1".to_owned())].into(),
        ..NewTopic::default()
    }];
    time::sleep(TIMEOUT).await;
    let created = Admin::connect(&client(1)).await.unwrap().create_topics(&topics, false).await.unwrap();
    assert!(created.values().all(Result::is_ok), "{created:?}");
}

/// Whether a new client gets an acknowledgment.
async fn can_write(bootstrap: i32) -> bool {
    let application = host("application");
    let write = application.spawn("producer", async move {
        let producer =
            Producer::connect(ProducerConfig { client: client(bootstrap), ..Default::default() }).await.ok()?;
        producer.send(ProducerRecord::new("t", &[0; 20_000])).await.ok()?.wait().await.ok()
    });
    let is_written = matches!(time::timeout(TIMEOUT, write).await, Ok(Ok(Some(_))));
    application.kill();
    is_written
}

async fn wait_until_healthy(bootstrap: i32) {
    let began = time::Instant::now();
    loop {
        let (works, alerts, mut findings) = (can_write(bootstrap).await, alerts().await, doctor(bootstrap).await);
        findings.retain(|finding| finding.severity == Severity::Serious);
        if works && alerts.is_empty() && findings.is_empty() {
            return;
        }
        assert!(began.elapsed() < MINUTE, "writes succeed: {works}; {alerts:?} {findings:#?}");
        time::sleep(TIMEOUT).await;
    }
}

async fn doctor(bootstrap: i32) -> Vec<Finding> {
    let operator = host("operator");
    let examine = operator.spawn("doctor", async move {
        let admin = Admin::connect(&client(bootstrap)).await.unwrap();
        checks::run(&collect::cluster(&admin).await.unwrap().facts)
    });
    let findings = examine.await.unwrap();
    operator.kill();
    findings
}

async fn get(id: i32, path: &str) -> Option<String> {
    node_http::target(&format!("node-{id}:8080"), "", false)?.get(path, &client(id)).await.ok()
}

/// The shipped alerts whose condition holds now.
async fn alerts() -> Vec<&'static str> {
    let mut metrics = String::new();
    for id in NODES {
        metrics += &get(id, "/metrics").await.unwrap_or_default();
    }
    ottla_testkit::alerts::holding(&metrics)
}
