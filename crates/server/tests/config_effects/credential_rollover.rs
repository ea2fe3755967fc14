//! A secured cluster changes its certificates, their authority, and the passwords of its users and of its nodes, while
//! clients write and read. Then a node dies. No client sees an error, and no record is lost.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use ottla_client::admin::{ConfigChange, ConfigResource, NewTopic};
use ottla_client::{Admin, ClientConfig, Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord};
use ottla_env::fs;
use ottla_env::task::{self, Runtime};
use ottla_security::sasl::scram::ScramMechanism::{Sha256, Sha512};
use ottla_testkit::process::Server;
use parking_lot::Mutex;

use crate::secured::{PLAIN, SCRAM, certificates, client, start, three_nodes};
use crate::support::{eventually, ottla};

const TOPIC: &str = "orders";
const BROKER_LOGIN: &str = "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config";
const CONTROLLER_LOGIN: &str = "listener.name.controller.plain.sasl.jaas.config";
const NEW_SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"broker-2\" \
                         password=\"broker-2-secret\";";

/// The login module of the controllers with another own user, and the users that they accept.
fn controllers(own: &str, accepted: &[&str]) -> String {
    let users: String = accepted.iter().map(|user| format!(" user_{user}=\"{user}-secret\"")).collect();
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    format!("{module} username=\"{own}\" password=\"{own}-secret\"{users};")
}

fn alice(password: &str) -> String {
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule required";
    format!("{module} username=\"alice\" password=\"{password}\";")
}

/// Clients that write and read, and what they saw.
#[derive(Default)]
struct Load {
    acknowledged: AtomicUsize,
    seen: Mutex<BTreeSet<usize>>,
    errors: Mutex<Vec<String>>,
}

/// A running producer and consumer.
struct Pair {
    stopping: Arc<AtomicBool>,
    tasks: [task::JoinHandle<()>; 2],
}

impl Pair {
    /// Starts clients with this login. They write numbers that no other client writes.
    fn start(config: &ClientConfig, load: &Arc<Load>, next: &Arc<AtomicUsize>) -> Self {
        let stopping = Arc::new(AtomicBool::new(false));
        let produce = produce(config.clone(), Arc::clone(load), Arc::clone(next), Arc::clone(&stopping));
        let consume = consume(config.clone(), Arc::clone(load), Arc::clone(&stopping));
        Self { stopping, tasks: [task::spawn("producer", produce), task::spawn("consumer", consume)] }
    }

    async fn stop(self) {
        self.stopping.store(true, Ordering::SeqCst);
        for task in self.tasks {
            task.await.unwrap();
        }
    }
}

async fn produce(client: ClientConfig, load: Arc<Load>, next: Arc<AtomicUsize>, stopping: Arc<AtomicBool>) {
    let producer = Producer::connect(ProducerConfig { client, ..ProducerConfig::default() }).await.unwrap();
    while !stopping.load(Ordering::SeqCst) {
        let number = next.fetch_add(1, Ordering::SeqCst);
        let value = number.to_string();
        let outcome = match producer.send(ProducerRecord::new(TOPIC, value.as_bytes())).await {
            Ok(delivery) => delivery.wait().await.map(drop),
            Err(error) => Err(error),
        };
        match outcome {
            Ok(()) => drop(load.acknowledged.fetch_add(1, Ordering::SeqCst)),
            Err(error) => load.errors.lock().push(format!("producer: {error}")),
        }
    }
}

async fn consume(client: ClientConfig, load: Arc<Load>, stopping: Arc<AtomicBool>) {
    let mut config = ConsumerConfig { client, ..ConsumerConfig::default() };
    config.set("group.id", "kitchen").unwrap();
    config.set("auto.offset.reset", "earliest").unwrap();
    let mut consumer = Consumer::connect(config).await.unwrap();
    consumer.subscribe([TOPIC]).unwrap();
    while !stopping.load(Ordering::SeqCst) {
        match consumer.poll(Duration::from_millis(200)).await {
            Ok(records) => load.seen.lock().extend(records.iter().map(|record| {
                let value = record.value.as_deref().unwrap_or_default();
                std::str::from_utf8(value).unwrap().parse::<usize>().unwrap()
            })),
            Err(error) => load.errors.lock().push(format!("consumer: {error}")),
        }
    }
    if let Err(error) = consumer.close().await {
        load.errors.lock().push(format!("consumer: {error}"));
    }
}

impl Load {
    /// Waits until further records are written and read.
    async fn goes_on(&self, what: &str) {
        let written = self.acknowledged.load(Ordering::SeqCst) + 50;
        eventually(what, async || self.acknowledged.load(Ordering::SeqCst) >= written).await;
        eventually(what, async || self.seen.lock().len() >= written).await;
        assert_eq!(*self.errors.lock(), [""; 0], "{what}");
    }
}

/// Replaces a file that nodes read, and waits until all have read it.
async fn renew(nodes: &[Server], files: &[(std::path::PathBuf, String)]) {
    let count = |node: &Server| node.log().matches("certificates_reloaded").count();
    let before: Vec<usize> = nodes.iter().map(count).collect();
    for (path, content) in files {
        fs::write_atomically(path, content).unwrap();
    }
    // Each node has a TLS configuration for its two listeners, and for its connections to them.
    let all_read = async || nodes.iter().zip(&before).all(|(node, before)| count(node) >= before + 4);
    eventually("the nodes use the new certificates", all_read).await;
}

/// Sets a property of each node.
async fn set(admin: &Admin, name: &str, value: &str) {
    for id in 1..=3 {
        let change = [(name.to_owned(), ConfigChange::Set(value.to_owned()))];
        admin.alter_configs(&ConfigResource::Broker(Some(id)), &change, false).await.unwrap();
    }
}

fn issue(authority: &Path, name: &str) -> String {
    let authority = authority.display().to_string();
    assert_eq!(ottla(["security", "issue", &authority, name, "--host", "127.0.0.1"]).code, Some(0));
    fs::read_to_string(Path::new(&authority).join(format!("{name}.pem"))).unwrap()
}

#[test]
#[ignore = "deep: three nodes under load for a minute"]
fn all_credentials_change_under_load() {
    let root = tempfile::tempdir().unwrap();
    let path = |name: &str| root.path().join(name);
    let [old, new] = ["old", "new"].map(|name| {
        certificates(&path(name), "127.0.0.1");
        (path(name), fs::read_to_string(path(name).join("ca.pem")).unwrap())
    });
    let both = format!("{}{}", old.1, new.1);
    fs::write_atomically(path("trusted.pem"), &old.1).unwrap();
    fs::write_atomically(path("clients-trust.pem"), &both).unwrap();
    for id in 1..=3 {
        fs::write_atomically(path(&format!("node-{id}.pem")), issue(&old.0, &format!("node-{id}"))).unwrap();
    }
    let trusted = path("clients-trust.pem").display().to_string();
    Runtime::new(2).unwrap().block_on(async {
        let text = |name: &str| path(name).display().to_string();
        let mut nodes = three_nodes(|id| {
            vec![
                ("ssl.keystore.location", text(&format!("node-{id}.pem"))),
                ("ssl.truststore.location", text("trusted.pem")),
                ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned()),
                ("super.users", "User:broker;User:broker-2;User:node;User:node2;User:alice".to_owned()),
            ]
        })
        .await;
        start(&mut nodes).await;
        let admin = Admin::connect(&client(&nodes[0], &trusted, "SCRAM-SHA-512", SCRAM)).await.unwrap();
        eventually("three brokers", async || admin.describe_cluster().await.unwrap().brokers.len() == 3).await;
        admin.set_password("alice", &"first".into(), &[Sha512], 4096).await.unwrap();
        let configs = [("min.insync.replicas".to_owned(), "2".to_owned())].into();
        let new_topic = NewTopic {
            name: TOPIC.into(),
            partitions: Some(3),
            replication_factor: Some(3),
            configs,
            ..NewTopic::default()
        };
        admin.create_topics(&[new_topic], false).await.unwrap().remove(TOPIC).unwrap().unwrap();
        let (load, next) = (Arc::new(Load::default()), Arc::new(AtomicUsize::new(0)));
        let first = Pair::start(&client(&nodes[0], &trusted, "SCRAM-SHA-512", &alice("first")), &load, &next);
        load.goes_on("the clients work").await;

        // First all trust both authorities, then the certificates change, then nobody trusts the old one.
        renew(&nodes, &[(path("trusted.pem"), both.clone())]).await;
        load.goes_on("both authorities are trusted").await;
        let renewed = (1..=3).map(|id| (path(&format!("node-{id}.pem")), issue(&new.0, &format!("node-{id}"))));
        renew(&nodes, &renewed.collect::<Vec<_>>()).await;
        load.goes_on("the certificates are new").await;
        renew(&nodes, &[(path("trusted.pem"), new.1.clone())]).await;
        load.goes_on("the old authority is not trusted").await;

        // A user has a password for each mechanism, so clients move to the other one.
        admin.set_password("alice", &"second".into(), &[Sha256], 4096).await.unwrap();
        let second = Pair::start(&client(&nodes[1], &trusted, "SCRAM-SHA-256", &alice("second")), &load, &next);
        load.goes_on("clients use the new password").await;
        first.stop().await;
        admin.remove_credentials("alice", &[Sha512]).await.unwrap();
        load.goes_on("the old password is gone").await;

        // The brokers change to another user, and so do the controllers, which accept both meanwhile.
        admin.set_password("broker-2", &"broker-2-secret".into(), &[Sha512], 4096).await.unwrap();
        set(&admin, BROKER_LOGIN, NEW_SCRAM).await;
        set(&admin, CONTROLLER_LOGIN, &controllers("node", &["node", "node2"])).await;
        set(&admin, CONTROLLER_LOGIN, &controllers("node2", &["node", "node2"])).await;
        set(&admin, CONTROLLER_LOGIN, &controllers("node2", &["node2"])).await;
        let admin = Admin::connect(&client(&nodes[1], &trusted, "SCRAM-SHA-512", NEW_SCRAM)).await.unwrap();
        admin.remove_credentials("broker", &[Sha512]).await.unwrap();
        load.goes_on("the nodes have new passwords").await;

        // The nodes need new connections to each other now, with the new credentials alone.
        for _ in 0..2 {
            let active = usize::try_from(admin.describe_quorum().await.unwrap().leader_id).unwrap() - 1;
            nodes[active].kill().unwrap();
            load.goes_on("the active controller is dead").await;
            let file = nodes[active].properties_file();
            let properties = fs::read_to_string(&file).unwrap();
            let properties = properties.replace(SCRAM, NEW_SCRAM).replace(PLAIN, &controllers("node2", &["node2"]));
            fs::write_atomically(&file, properties).unwrap();
            nodes[active].start().await.unwrap();
            eventually("all replicas are in sync", async || {
                let described = admin.describe_topics(&[TOPIC.to_owned()]).await.unwrap();
                described[0].partitions.iter().all(|partition| partition.isr.len() == 3)
            })
            .await;
            load.goes_on("the node is back").await;
        }
        second.stop().await;
        let (seen, written) = (load.seen.lock().len(), load.acknowledged.load(Ordering::SeqCst));
        assert_eq!(*load.errors.lock(), [""; 0]);
        assert!(seen <= written && written == next.load(Ordering::SeqCst), "{seen} of {written}");
        let config = client(&nodes[2], &trusted, "SCRAM-SHA-256", &alice("second"));
        let last = Pair::start(&config, &load, &next);
        eventually("every record is read", async || load.seen.lock().len() >= load.acknowledged.load(Ordering::SeqCst))
            .await;
        last.stop().await;
        for node in &nodes {
            assert!(!node.log().contains("-secret"), "{}", node.log_tail());
        }
    });
}
