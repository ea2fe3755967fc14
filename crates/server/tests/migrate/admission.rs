//! If `migrate check` passes, Ottla starts and admits exactly the clients that Apache Kafka admitted, as the same
//! users.
//!
//! Each seed generates a properties file, a JAAS file and dynamic properties for a real Kafka node. The test applies
//! the printed remedies until the check passes, and compares the verdicts of both servers on every listener.
//! `MIGRATION_SEEDS=FIRST..END` runs other seeds.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};

use ottla_admin::configs;
use ottla_client::admin::{ConfigChange, ConfigResource, NewTopic};
use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_security::sasl::scram::ScramMechanism;
use ottla_testkit::process::{Program, Server, free_port};

use super::{Report, append, repair, tree};
use crate::authorizer_kafka::Numbers;
use crate::config_effects::stored_security::{Authority, connection};
use crate::kafka;
use crate::lost_nodes::refused;
use crate::support::{binary, eventually};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";
const MECHANISMS: [&str; 3] = ["PLAIN", "SCRAM-SHA-256", "PLAIN,SCRAM-SHA-256"];
const CLIENT_AUTH: [&str; 3] = ["none", "requested", "required"];
const RULES: [&str; 3] = ["DEFAULT", "RULE:^CN=.*$/alice/", "RULE:^.*$/bob/"];
const LOGINS: [(&str, &str, &str); 6] = [
    ("PLAIN", "alice", "first"),
    ("PLAIN", "alice", "second"),
    ("PLAIN", "alice", "${secret}"),
    ("PLAIN", "bob", "first"),
    ("PLAIN", "bob", "a/b"),
    ("SCRAM-SHA-256", "carol", "first"),
];
const LISTENERS: [&str; 4] = ["a", "b", "c", "d"];

type Properties = Vec<(String, String)>;

/// The files that all cases refer to.
struct Files {
    old: Authority,
    new: Authority,
    /// Both authorities.
    both: String,
    /// A file for the config provider.
    provided: String,
}

impl Files {
    fn new(dir: &Path) -> Self {
        let [old, new] = ["old", "new"].map(|name| Authority::new(&dir.join(name)));
        let [both, provided] = ["both.pem", "provided"].map(|name| dir.join(name).display().to_string());
        let trusted = [&old, &new].map(|authority| fs::read_to_string(&authority.truststore).unwrap());
        fs::write_atomically(&both, trusted.concat()).unwrap();
        fs::write_atomically(&provided, format!("trusted={}", new.truststore)).unwrap();
        Self { old, new, both, provided }
    }
}

struct Case {
    file: Properties,
    jaas: String,
    dynamic: Properties,
    /// Whether Kafka restarts from a snapshot with the dynamic properties.
    restarts: bool,
    listeners: Vec<(&'static str, SocketAddr)>,
}

fn users(numbers: &mut Numbers, is_in_file: bool) -> String {
    let alice = numbers.one_of(if is_in_file { &["first", "second", "${secret}"] } else { &["first", "second"] });
    let bob = numbers.one_of(&["", " user_bob=first", " user_bob=\"a/b\"", " /* user_bob=first */"]);
    format!("{PLAIN} user_alice=\"{alice}\"{bob};")
}

fn section(numbers: &mut Numbers, name: &str) -> String {
    let modules: Vec<String> = (0..=numbers.below(2)).map(|_| users(numbers, true)).collect();
    format!("// {name}\n{name} {{\n  {}\n  {SCRAM};\n}};\n", modules.join("\n  "))
}

/// A property with the prefix of a listener.
fn property(numbers: &mut Numbers, listener: &str, files: &Files) -> (String, String) {
    let (name, value) = match numbers.below(8) {
        0 => ("ssl.client.auth", numbers.one_of(&CLIENT_AUTH).to_owned()),
        1 => ("sasl.enabled.mechanisms", numbers.one_of(&MECHANISMS).to_owned()),
        2 => ("plain.sasl.jaas.config", users(numbers, false)),
        3 => ("ssl.principal.mapping.rules", numbers.one_of(&RULES).to_owned()),
        4 => ("ssl.truststore.location", format!("${{file:{}:trusted}}", files.provided)),
        5 => ("ssl.keystore.location", files.new.keystore.clone()),
        _ => ("ssl.truststore.location", numbers.one_of(&[&files.new.truststore, &files.both]).to_owned()),
    };
    (format!("listener.name.{listener}.{name}"), value)
}

/// A property without the prefix of a listener.
fn common_property(numbers: &mut Numbers) -> (String, String) {
    let (name, value) = match numbers.below(3) {
        0 => ("ssl.client.auth", numbers.one_of(&CLIENT_AUTH)),
        1 => ("sasl.enabled.mechanisms", numbers.one_of(&MECHANISMS)),
        _ => ("max.connections.per.ip.overrides", "127.0.0.9:-1"),
    };
    (name.to_owned(), value.to_owned())
}

async fn generate(seed: u64, files: &Files) -> Case {
    let numbers = &mut Numbers(seed);
    let (mut own, mut protocols, mut listeners) = (String::new(), String::new(), Vec::new());
    let mut jaas = section(numbers, "KafkaServer");
    let common = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS;User:alice"),
        ("config.providers", "file"),
        ("config.providers.file.class", "org.apache.kafka.common.config.provider.FileConfigProvider"),
        ("sasl.enabled.mechanisms", MECHANISMS[2]),
        ("ssl.client.auth", numbers.one_of(&CLIENT_AUTH)),
        ("metadata.log.max.record.bytes.between.snapshots", "1"),
        ("connection.failed.authentication.delay.ms", "0"),
        ("broker.session.timeout.ms", "4000"),
        ("broker.heartbeat.interval.ms", "500"),
        // Apache Kafka reconfigures its network threads one after another.
        ("num.network.threads", "1"),
    ];
    let mut file: Properties =
        common.iter().chain(&files.old.stores()).map(|(a, b)| ((*a).into(), (*b).into())).collect();
    let mut dynamic = Properties::new();
    for name in LISTENERS {
        let protocol = numbers.one_of(&["SSL", "SSL", "SASL_SSL", "SASL_SSL", "SASL_PLAINTEXT"]);
        let address = SocketAddr::from(([127, 0, 0, 1], free_port().await.unwrap()));
        own.push_str(&format!(",{name}://{address}"));
        protocols.push_str(&format!(",{name}:{protocol}"));
        listeners.push((protocol, address));
        if numbers.below(3) == 0 {
            jaas.push_str(&section(numbers, &format!("{name}.KafkaServer")));
        }
        file.extend((0..numbers.below(4)).map(|_| property(numbers, name, files)));
        dynamic.extend((0..numbers.below(3)).map(|_| property(numbers, name, files)));
    }
    file.extend((0..numbers.below(2)).map(|_| common_property(numbers)));
    file.extend((numbers.below(3) == 0).then(|| ("plain.sasl.jaas.config".into(), users(numbers, false))));
    file.extend((numbers.below(4) == 0).then(|| ("ottla.ignore.dynamic.config.listeners".into(), "A,B".into())));
    dynamic.extend((0..numbers.below(2)).map(|_| common_property(numbers)));
    file.push((
        "listeners".into(),
        format!("PLAINTEXT://127.0.0.1:{{port}},CONTROLLER://127.0.0.1:{{controller_port}}{own}"),
    ));
    file.push((
        "listener.security.protocol.map".into(),
        format!("PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT{protocols}"),
    ));
    Case { file, jaas, dynamic, restarts: numbers.below(2) == 0, listeners }
}

/// For each listener and client: `None` if the client is rejected, else whether its principal is a super user.
async fn verdicts(case: &Case, files: &Files) -> BTreeMap<String, Option<bool>> {
    let mut verdicts = BTreeMap::new();
    for (name, (protocol, address)) in LISTENERS.iter().zip(&case.listeners) {
        let certificates = [("no", ""), ("old", &*files.old.keystore), ("new", &*files.new.keystore)];
        for (certificate, keystore) in &certificates[..if protocol.ends_with("SSL") { 3 } else { 1 }] {
            for (mechanism, user, password) in &LOGINS[..if protocol.starts_with("SASL") { LOGINS.len() } else { 1 }] {
                let login = format!("M required username=\"{user}\" password=\"{password}\";");
                let mut properties = vec![
                    ("security.protocol", *protocol),
                    ("ssl.truststore.location", &files.both),
                    ("sasl.mechanism", mechanism),
                    ("sasl.jaas.config", &login),
                ];
                properties.extend((!keystore.is_empty()).then_some(("ssl.keystore.location", *keystore)));
                let verdict = match connection(*address, &properties).await {
                    Some(connection) => Some(configs::of_node(&connection, 1).await.is_ok()),
                    None => None,
                };
                verdicts.insert(format!("{name}: {certificate} certificate, {mechanism} {user} {password}"), verdict);
            }
        }
    }
    verdicts
}

/// Returns once the broker has applied all earlier metadata, and a snapshot contains it.
async fn settle(server: &Server, marker: &str) {
    let admin = server.clients().admin().await;
    admin.create_topic_if_missing(NewTopic { name: marker.to_owned(), ..NewTopic::default() }, false).await.unwrap();
    let is_in_snapshot = |path: &PathBuf| {
        path.extension().is_some_and(|end| end == "checkpoint")
            && fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(marker))
    };
    eventually("the metadata is applied", async || {
        let files = tree(&server.data());
        files.iter().any(is_in_snapshot) && files.iter().any(|path| path.ends_with(format!("{marker}-0")))
    })
    .await;
}

async fn restart(server: &mut Server, marker: &str) {
    settle(server, &format!("before-{marker}")).await;
    server.restart().await;
    settle(server, &format!("after-{marker}")).await;
}

/// Returns the checks that blocked.
async fn run(seed: u64, kafka: &Program, files: &Files, dir: &Path) -> Vec<String> {
    let case = generate(seed, files).await;
    let jaas = dir.join(format!("jaas-{seed}.conf"));
    fs::write_atomically(&jaas, &case.jaas).unwrap();
    let options =
        format!("-XX:TieredStopAtLevel=1 -Dsecret=second -Djava.security.auth.login.config={}", jaas.display());
    let file: Vec<(&str, &str)> = case.file.iter().map(|(name, value)| (&**name, &**value)).collect();
    let mut server = Server::new(kafka.clone(), &file).await.unwrap().with_environment(&[("KAFKA_OPTS", &options)]);
    server.start().await.unwrap();
    let admin = server.clients().admin().await;
    admin.set_password("carol", &"first".into(), &[ScramMechanism::Sha256], 4096).await.unwrap();
    for (index, (name, value)) in case.dynamic.iter().enumerate() {
        let change = [(name.clone(), ConfigChange::Set(value.clone()))];
        // Kafka rejects some combinations.
        let _ = admin.alter_configs(&ConfigResource::Broker(Some(1)), &change, false).await;
        settle(&server, &format!("change-{index}")).await;
    }
    if case.restarts {
        restart(&mut server, "restart").await;
    }
    settle(&server, "changes").await;
    let (address, mut blocked) = (server.address().to_string(), Vec::new());
    let saved = dir.join("ottla.conf");
    let flags = ["-b", &address, "--drop-in", saved.to_str().unwrap()];
    let mut report = Report::of(&server, &flags);
    // A remedy can uncover a value that another one has hidden.
    for round in 0..3 {
        // Deletions come first, because Kafka can reject other changes while those values remain.
        let mut findings = report.blocking();
        findings.sort_by_key(|finding| !finding["remedy"]["text"].to_string().contains("--delete-config"));
        for finding in &findings {
            repair(&server, finding, &[("VALUE", &files.new.truststore)]);
            settle(&server, &format!("repair-{}", blocked.len())).await;
            blocked.push(finding["check"].as_str().unwrap().to_owned());
        }
        // Kafka keeps a deleted value that it has read from a snapshot.
        if case.restarts && findings.iter().any(|finding| finding["check"] == "dynamic-property") {
            restart(&mut server, &format!("round-{round}")).await;
        }
        if !findings.is_empty() {
            report = Report::of(&server, &flags);
        }
    }
    let context = format!("seed {seed}: {:#?}\n{}\n{:#?}\n{:#}", case.file, case.jaas, case.dynamic, report.0);
    assert!(report.blocking().is_empty(), "{context}");
    let expected = verdicts(&case, files).await;
    assert!(expected.values().any(Option::is_some), "{context}");
    server.stop().await.unwrap();

    assert!(!report.0.to_string().contains("-Dsecret=second"), "{context}");
    let drop_in = fs::read_to_string(saved).unwrap();
    let options = drop_in.split_once("KAFKA_OPTS=").unwrap().1.split_once(&*binary().to_string_lossy()).unwrap().0;
    let options = options.trim_end_matches([' ', '"']);
    let mut server = server.with_environment(&[("KAFKA_OPTS", options)]);
    server.set_program(Program::Ottla(binary()));
    server.start().await.unwrap();
    server.ready().await;
    let found = verdicts(&case, files).await;
    let differing = Vec::from_iter(expected.iter().zip(found.values()).filter(|((_, kafka), ottla)| kafka != ottla));
    assert!(differing.is_empty(), "((client, Kafka), Ottla): {differing:?}\n{context}");
    blocked
}

fn run_all(home: PathBuf, default: Range<u64>) -> Vec<String> {
    let given = std::env::var("MIGRATION_SEEDS").ok();
    let seeds = given.and_then(|text| text.split_once("..").map(|(a, b)| a.parse().unwrap()..b.parse().unwrap()));
    let (dir, kafka) = (tempfile::tempdir().unwrap(), Program::Kafka(home));
    let (files, runtime) = (Files::new(dir.path()), Runtime::new(2).unwrap());
    seeds.unwrap_or(default).flat_map(|seed| runtime.block_on(run(seed, &kafka, &files, dir.path()))).collect()
}

/// A directory whose `server` has the jars of Apache Kafka 3.9.
fn kafka_3(what: &str) -> Option<tempfile::TempDir> {
    let jars = kafka::server(what)?.join("zookeeper");
    if !fs::exists(&jars) {
        println!("NOT RUN: {what} (no Apache Kafka 3.9 in {})", jars.display());
        return None;
    }
    let home = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(jars, home.path().join("server")).unwrap();
    Some(home)
}

#[test]
#[ignore = "deep: starts JVMs"]
fn a_node_that_passes_the_check_admits_the_clients_of_kafka_4() {
    let Some(home) = kafka::server("generated migrations") else { return };
    assert!(run_all(home, 0..4).iter().any(|check| check == "dynamic-property"));
}

#[test]
#[ignore = "deep: starts JVMs"]
fn a_node_that_passes_the_check_admits_the_clients_of_kafka_3() {
    let Some(home) = kafka_3("generated migrations from Kafka 3") else { return };
    run_all(home.path().to_owned(), 100..102);
}

/// Kafka stores the value, and keeps requiring certificates.
#[test]
#[ignore = "deep: starts JVMs"]
fn a_value_that_kafka_ignored_does_not_turn_client_authentication_off() {
    const NAME: &str = "listener.name.a.ssl.client.auth";
    let Some(home) = kafka::server("a dynamic ssl.client.auth") else { return };
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(dir.path());
    Runtime::new(2).unwrap().block_on(async {
        let address = SocketAddr::from(([127, 0, 0, 1], free_port().await.unwrap()));
        let listeners =
            format!("PLAINTEXT://127.0.0.1:{{port}},CONTROLLER://127.0.0.1:{{controller_port}},A://{address}");
        let more = [
            ("listeners", &*listeners),
            ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,A:SSL"),
            ("metadata.log.max.record.bytes.between.snapshots", "1"),
            (NAME, "required"),
        ];
        let mut server = Server::listening(Program::Kafka(home), &[&authority.stores()[..], &more].concat()).await;
        let change = [(NAME.to_owned(), ConfigChange::Set("none".to_owned()))];
        server.clients().admin().await.alter_configs(&ConfigResource::Broker(Some(1)), &change, false).await.unwrap();
        settle(&server, "stored").await;
        let anonymous = [("security.protocol", "SSL"), ("ssl.truststore.location", &*authority.truststore)];
        assert!(connection(address, &anonymous).await.is_none());
        for report in [Report::of(&server, &[]), Report::run(&["-b", &server.address().to_string()])] {
            assert_eq!(report.find("dynamic-property", NAME)["effect"], "blocks");
        }
        server.stop().await.unwrap();
        server.set_program(Program::Ottla(binary()));
        assert!(refused(&mut server).await.contains("ottla.ignore.dynamic.config.listeners=A"));
        append(&server, "ottla.ignore.dynamic.config.listeners=A");
        server.start().await.unwrap();
        server.ready().await;
        assert!(connection(address, &anonymous).await.is_none());
    });
}

#[test]
#[ignore = "deep: starts JVMs"]
fn the_differences_from_kafka_3_are_listed_with_remedies_that_work() {
    let Some(home) = kafka_3("the differences from Kafka 3") else { return };
    Runtime::new(2).unwrap().block_on(async {
        let mut server = Server::listening(Program::Kafka(home.path().to_owned()), &[]).await;
        let address = server.address().to_string();
        let configs = "message.timestamp.difference.max.ms=3600000";
        for (topic, more) in [("strict", &["--config", configs][..]), ("open", &["--config", "segment.bytes=102400"])] {
            let create = ["kafka-topics", "--bootstrap-server", &address, "--create", "--topic", topic];
            assert_eq!(crate::support::ottla([&create[..], more].concat()).code, Some(0));
        }
        let accepts = async |topic: &str, hours: i64| {
            let mut config = ottla_client::ProducerConfig::default();
            config.set("bootstrap.servers", &address).unwrap();
            let timestamp = ottla_env::time::wall_clock_ms() + hours * 3_600_000;
            let record = ottla_client::ProducerRecord::new(topic, b"x").with_timestamp_ms(timestamp);
            ottla_client::Producer::connect(config).await.unwrap().send(record).await.unwrap().wait().await.is_ok()
        };
        assert!(accepts("open", 2).await && !accepts("strict", -24).await);
        let (of_node, of_cluster) = (Report::of(&server, &["-b", &address]), Report::run(&["-b", &address]));
        for report in [&of_node, &of_cluster] {
            report.assert_passes();
            report.find("kafka-3", "older than Kafka 2.1");
            report.find("topic-property", "`segment.bytes` of open");
        }
        repair(&server, of_node.find("kafka-3", "an hour ahead"), &[]);
        repair(&server, of_cluster.find("topic-property", "difference.max.ms` of strict"), &[]);
        let is_repaired = async || !Report::of(&server, &[]).0.to_string().contains("of strict");
        eventually("the finding is gone", is_repaired).await;
        server.stop().await.unwrap();
        server.set_program(Program::Ottla(binary()));
        server.start().await.unwrap();
        server.ready().await;
        assert!(accepts("open", 2).await && !accepts("strict", -24).await);
    });
}
