//! Delegation tokens with Apache Kafka: its tool and its client on our broker, our tool on its broker, and tokens that
//! change between both with the log directory.
//!
//! Needs java, and Kafka's server and tools, as `log_dump_kafka.rs` does.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::path::{Path, PathBuf};

use ottla_client::Admin;
use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_testkit::fixture::start_all;
use ottla_testkit::process::{Program, Server};

use crate::kafka::{self, Tools};
use crate::secured::{SCRAM, certificates, client as secured_client, start, three_nodes};
use crate::support::{Ran, binary, eventually, ottla};

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"admin\" \
                     password=\"admin-secret\" user_admin=\"admin-secret\" user_alice=\"alice-secret\" user_bob=\"bob-secret\";";
const PROPERTIES: [(&str, &str); 9] = [
    ("listeners", "SASL_PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}"),
    ("advertised.listeners", "SASL_PLAINTEXT://127.0.0.1:{port}"),
    ("listener.security.protocol.map", "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
    ("inter.broker.listener.name", "SASL_PLAINTEXT"),
    ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
    ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
    ("listener.name.sasl_plaintext.plain.sasl.jaas.config", PLAIN),
    (
        "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config",
        "org.apache.kafka.common.security.scram.ScramLoginModule required;",
    ),
    ("delegation.token.secret.key", "key-secret"),
];

/// The tool of one side.
enum Tool<'a> {
    Ours,
    Kafkas(&'a Tools),
}

/// A token as the tool prints it.
struct Token {
    id: String,
    hmac: String,
}

impl Tool<'_> {
    fn run(&self, server: &str, config: &Path, words: &str) -> Ran {
        let config = config.display().to_string();
        let arguments = ["--bootstrap-server", server, "--command-config", &config];
        let arguments: Vec<&str> = arguments.into_iter().chain(words.split(' ')).collect();
        match self {
            Self::Ours => ottla(["kafka-delegation-tokens"].iter().chain(&arguments)),
            Self::Kafkas(tools) => tools.start("org.apache.kafka.tools.DelegationTokenCommand", &arguments),
        }
    }

    fn create(&self, server: &str, config: &Path) -> (Token, Ran) {
        let ran = self.run(server, config, "--create --max-life-time-period -1 --renewer-principal User:bob");
        let line = ran.stdout.lines().last().unwrap_or_default();
        let mut cells = line.split_whitespace().map(str::to_owned);
        let (Some(id), Some(hmac)) = (cells.next(), cells.next()) else { panic!("{}{}", ran.stdout, ran.stderr) };
        (Token { id, hmac }, ran)
    }

    /// The output and exit code of all actions on a token, without what differs from run to run.
    fn session(&self, server: &str, alice: &Path, bob: &Path) -> String {
        const DESCRIBE: &str = "--describe --owner-principal User:alice";
        let (token, created) = self.create(server, alice);
        let hmac = &token.hmac;
        // A broker lists a new token once it has replayed its record.
        let is_listed = || self.run(server, bob, DESCRIBE).stdout.contains(&token.id);
        assert!((0..200).any(|_| is_listed()), "the token is not listed");
        let mut all = shown(&created, &token);
        for (who, words) in [
            (bob, DESCRIBE.to_owned()),
            (bob, format!("--renew --renew-time-period 3600000 --hmac {hmac}")),
            (alice, "--renew --renew-time-period -1 --hmac AAAA".to_owned()),
            (bob, "--create --max-life-time-period -1 --renewer-principal Group:a".to_owned()),
            (alice, format!("--expire --expiry-time-period -1 --hmac {hmac}")),
            (alice, format!("--expire --expiry-time-period -1 --hmac {hmac}")),
            (alice, "--create".to_owned()),
        ] {
            all.push_str(&shown(&self.run(server, who, &words), &token));
        }
        all
    }
}

/// The output of a tool with placeholders for token and dates.
fn shown(ran: &Ran, token: &Token) -> String {
    let mut text = ran.stdout.replace(&token.id, "ID").replace(&token.hmac, "HMAC");
    let is_date = |word: &&str| word.len() == 16 && word.as_bytes()[10] == b'T' && word.starts_with("20");
    let dates: Vec<String> = text.split_whitespace().filter(is_date).map(str::to_owned).collect();
    for date in dates {
        text = text.replace(&date, "DATE");
    }
    format!("{text}\nexit code {:?}\n", ran.code)
}

/// Writes the properties of a client.
fn client(dir: &Path, name: &str, mechanism: &str, login: &str) -> PathBuf {
    let path = dir.join(name);
    let text = format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config={login};\n");
    fs::write_atomically(&path, text).unwrap();
    path
}

fn user(dir: &Path, name: &str) -> PathBuf {
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
    client(dir, name, "PLAIN", &format!("{module} username=\"{name}\" password=\"{name}-secret\""))
}

/// A client that shows a token.
fn bearer(dir: &Path, token: &Token) -> PathBuf {
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule required";
    let Token { id, hmac } = token;
    let login = format!("{module} username=\"{id}\" password=\"{hmac}\" tokenauth=\"true\"");
    client(dir, "bearer", "SCRAM-SHA-256", &login)
}

/// Java's client and ours log in with a token.
fn logs_in(tools: &Tools, server: &str, bearer: &Path) {
    let config = bearer.display().to_string();
    let arguments = ["--bootstrap-server", server, "--command-config", &config, "--list"];
    tools.run("org.apache.kafka.tools.TopicCommand", &arguments);
    let ran = ottla(["kafka-topics"].iter().chain(&arguments));
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);
}

#[test]
#[ignore = "deep: starts JVMs"]
fn both_tools_do_the_same_on_both_brokers() {
    let what = "delegation tokens with Apache Kafka";
    let (Some(home), Some(tools)) = (kafka::server(what), Tools::found(what)) else { return };
    let dir = tempfile::tempdir().unwrap();
    let [alice, bob] = ["alice", "bob"].map(|name| user(dir.path(), name));
    Runtime::new(2).unwrap().block_on(async {
        let mut sessions = Vec::new();
        for program in [Program::Kafka(home), Program::Ottla(binary())] {
            let node = Server::listening(program, &[&PROPERTIES[..], kafka::ONE_NODE].concat()).await;
            let server = node.address().to_string();
            for tool in [Tool::Kafkas(&tools), Tool::Ours] {
                sessions.push(tool.session(&server, &alice, &bob));
            }
            let (token, _) = Tool::Ours.create(&server, &alice);
            logs_in(&tools, &server, &bearer(dir.path(), &token));
        }
        for session in &sessions[1..] {
            assert_eq!(*session, sessions[0]);
        }
    });
}

#[test]
#[ignore = "deep: starts JVMs"]
fn tokens_stay_when_the_log_directory_changes_between_ottla_and_kafka() {
    let what = "delegation tokens of Ottla and Kafka in one directory";
    let (Some(home), Some(tools)) = (kafka::server(what), Tools::found(what)) else { return };
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data").display().to_string();
    let alice = user(dir.path(), "alice");
    Runtime::new(2).unwrap().block_on(async {
        let mut tokens: Vec<Token> = Vec::new();
        for program in [Program::Kafka(home.clone()), Program::Ottla(binary()), Program::Kafka(home)] {
            // A snapshot at each stop, so that the next program reads the tokens from it.
            let more = [("log.dirs", &*data), ("metadata.log.max.record.bytes.between.snapshots", "1")];
            let mut node = Server::listening(program, &[&PROPERTIES[..], kafka::ONE_NODE, &more].concat()).await;
            let server = node.address().to_string();
            tokens.push(Tool::Ours.create(&server, &alice).0);
            for token in &tokens {
                logs_in(&tools, &server, &bearer(dir.path(), token));
            }
            node.stop().await.unwrap();
        }
    });
}

/// A token is made on one node, and used on all, also after a restart of the cluster and with another active
/// controller.
#[test]
#[ignore = "deep: starts JVMs and three nodes"]
fn a_token_is_good_on_every_node() {
    let what = "a delegation token on every node of a secured cluster";
    let Some(tools) = Tools::found(what) else { return };
    let root = tempfile::tempdir().unwrap();
    let stores = certificates(&root.path().join("ca"), "127.0.0.1");
    let trusted = stores[1].1.clone();
    Runtime::new(2).unwrap().block_on(async {
        let key = ("delegation.token.secret.key", "key-secret".to_owned());
        let mut nodes = three_nodes(|_| [&stores[..], std::slice::from_ref(&key)].concat()).await;
        start(&mut nodes).await;
        let admin = Admin::connect(&secured_client(&nodes[0], &trusted, "SCRAM-SHA-512", SCRAM)).await.unwrap();
        let token = admin.create_delegation_token(None, &[], None).await.unwrap();
        let (id, password) = (&token.id, token.hmac.password());
        let jaas = format!(
            "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"{id}\" password=\"{}\" tokenauth=\"true\";",
            password.reveal()
        );
        let bearer = root.path().join("bearer");
        let text = format!(
            "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={trusted}\nsasl.mechanism=SCRAM-SHA-256\n\
             sasl.jaas.config={jaas}\n"
        );
        fs::write_atomically(&bearer, text).unwrap();
        let logs_in = async |node: &Server| {
            let config = secured_client(node, &trusted, "SCRAM-SHA-256", &jaas);
            eventually("the token is known", async || Admin::connect(&config).await.is_ok()).await;
        };
        for node in &nodes {
            logs_in(node).await;
            let (server, config) = (node.address().to_string(), bearer.display().to_string());
            let arguments = ["--bootstrap-server", &server, "--command-config", &config, "--list"];
            tools.run("org.apache.kafka.tools.TopicCommand", &arguments);
        }
        for node in &mut nodes {
            node.stop().await.unwrap();
        }
        start_all(&mut nodes).await;
        let active = admin_of(&nodes[1], &trusted).await.describe_quorum().await.unwrap().leader_id;
        nodes[usize::try_from(active).unwrap() - 1].kill().unwrap();
        let alive: Vec<&Server> = nodes.iter().filter(|node| node.id().is_some()).collect();
        for node in &alive {
            logs_in(node).await;
        }
        let renewed = admin_of(alive[0], &trusted).await.renew_delegation_token(&token.hmac, None).await.unwrap();
        assert!(renewed >= token.expires_ms);
        for node in &nodes {
            assert!(!node.log().contains(password.reveal()) && !node.log().contains("-secret"), "{}", node.log_tail());
        }
    });
}

async fn admin_of(node: &Server, trusted: &str) -> Admin {
    Admin::connect(&secured_client(node, trusted, "SCRAM-SHA-512", SCRAM)).await.unwrap()
}
