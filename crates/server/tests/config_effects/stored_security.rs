//! Dynamic TLS and SASL properties on a controller-only node, for the HTTP servers, and when they cannot be used.

use std::net::SocketAddr;
use std::path::Path;

use ottla_client::admin::{ConfigChange, ConfigResource};
use ottla_client::{Admin, Error};
use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_testkit::process::{Program, Server};

use super::schema_registry;
use super::tls::{client, secured};
use crate::kafka;
use crate::lost_nodes::refused;
use crate::secured::certificates;
use crate::support::http::get;
use crate::support::{Node, binary, eventually, ottla, with_node};

const SSL: &str = "CLIENTS:SSL,CONTROLLER:PLAINTEXT";
const CLIENT_AUTH: &str = "listener.name.clients.ssl.client.auth";
const TRUSTSTORE: &str = "listener.name.clients.ssl.truststore.location";
const CONTROLLER_TRUSTSTORE: &str = "listener.name.controller.ssl.truststore.location";

/// A certificate authority and a certificate that it has issued, as PEM files.
struct Authority {
    keystore: String,
    truststore: String,
}

impl Authority {
    fn new(dir: &Path) -> Self {
        let [(_, keystore), (_, truststore)] = certificates(dir, "127.0.0.1");
        Self { keystore, truststore }
    }

    fn stores(&self) -> [(&str, &str); 4] {
        [
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.location", &self.keystore),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", &self.truststore),
        ]
    }

    /// Changes a property of node 1 through its controller listener, with the certificate of this authority.
    fn alters(&self, controller: SocketAddr, trusted: &Self, change: &[&str]) -> bool {
        let file = format!("{}.properties", self.keystore);
        let (keystore, truststore) = (&self.keystore, &trusted.truststore);
        let properties = format!(
            "security.protocol=SSL\nssl.keystore.location={keystore}\nssl.truststore.location={truststore}\n\
             default.api.timeout.ms=5000\nrequest.timeout.ms=5000\n"
        );
        fs::write_atomically(&file, properties).unwrap();
        let controller = controller.to_string();
        let command = ["kafka-configs", "--bootstrap-controller", &controller, "--command-config", &file, "--alter"];
        ottla([&command[..], &["--entity-type", "brokers", "--entity-name", "1"], change].concat()).code == Some(0)
    }
}

async fn set(node: &Node, properties: &[(&str, &str)], changes: &[(&str, &str)]) -> Result<(), Error> {
    let changes: Vec<_> =
        changes.iter().map(|(name, value)| ((*name).to_owned(), ConfigChange::Set((*value).to_owned()))).collect();
    Admin::connect(&client(node, properties))
        .await?
        .alter_configs(&ConfigResource::Broker(Some(1)), &changes, false)
        .await
}

async fn restart(server: &mut Server) {
    server.stop().await.unwrap();
    server.start().await.unwrap();
    server.ready().await;
}

/// A controller-only node that requires certificates of `authority`. It is not started.
async fn controller(program: Program, authority: &Authority, more: &[(&str, &str)]) -> Server {
    let properties = [
        ("process.roles", "controller"),
        ("listeners", "CONTROLLER://127.0.0.1:{port}"),
        ("advertised.listeners", "CONTROLLER://127.0.0.1:{port}"),
        ("controller.quorum.voters", "1@127.0.0.1:{port}"),
        ("listener.security.protocol.map", "CONTROLLER:SSL"),
        ("ssl.client.auth", "required"),
    ];
    Server::new(program, &[&properties[..], &authority.stores(), more].concat()).await.unwrap()
}

/// Whether the controller admits a client with the certificate of `authority`.
fn admits(controller: &Server, authority: &Authority, own: &Authority) -> bool {
    authority.alters(controller.address(), own, &["--add-config", "log.cleaner.threads=1"])
}

#[test]
fn a_controller_only_node_applies_a_stored_truststore() {
    let root = tempfile::tempdir().unwrap();
    let [old, new] = ["old", "new"].map(|name| Authority::new(&root.path().join(name)));
    Runtime::new(2).unwrap().block_on(async {
        let mut server = controller(Program::Ottla(binary()), &old, &[]).await;
        server.start().await.unwrap();
        server.ready().await;
        let change = format!("{CONTROLLER_TRUSTSTORE}={}", new.truststore);
        assert!(old.alters(server.address(), &old, &["--add-config", &change]));
        eventually("the new authority is trusted", async || admits(&server, &new, &old)).await;
        assert!(!admits(&server, &old, &old));
        restart(&mut server).await;
        assert!(admits(&server, &new, &old) && !admits(&server, &old, &old));
    });
}

#[test]
fn a_controller_only_node_applies_stored_connection_limits() {
    let dir = tempfile::tempdir().unwrap();
    let own = Authority::new(dir.path());
    Runtime::new(2).unwrap().block_on(async {
        let mut server = controller(Program::Ottla(binary()), &own, &[]).await;
        server.start().await.unwrap();
        server.ready().await;
        assert!(own.alters(server.address(), &own, &["--add-config", "max.connections.per.ip.overrides=127.0.0.1:0"]));
        eventually("the address is blocked", async || !admits(&server, &own, &own)).await;
    });
}

#[test]
#[ignore = "deep: starts JVMs"]
fn a_controller_does_not_replace_kafka_if_it_would_ignore_a_stored_truststore() {
    let Some(home) = kafka::server("a truststore among the dynamic properties of a controller") else { return };
    let root = tempfile::tempdir().unwrap();
    let [old, new] = ["old", "new"].map(|name| Authority::new(&root.path().join(name)));
    // The node's certificate is from a third authority, which stays trusted.
    let own = Authority::new(&root.path().join("own"));
    let bundle = |other: &Authority| {
        let path = format!("{}.bundle", other.truststore);
        let [own, other] = [&own, other].map(|authority| fs::read_to_string(&authority.truststore).unwrap());
        fs::write_atomically(&path, own + &other).unwrap();
        path
    };
    let (before, after) = (bundle(&old), bundle(&new));
    let properties = [
        ("ssl.truststore.location", &*before),
        // Apache Kafka reconfigures its network threads one after another.
        ("num.network.threads", "1"),
        ("config.providers", "env"),
        ("config.providers.env.class", "org.apache.kafka.common.config.provider.EnvVarConfigProvider"),
    ];
    Runtime::new(2).unwrap().block_on(async {
        let original = controller(Program::Kafka(home), &own, &properties).await;
        let mut original = original.with_environment(&[("TRUSTED", &after)]);
        let data = original.data();
        let mut ours = controller(
            Program::Ottla(binary()),
            &own,
            &[&properties[..], &[("log.dirs", data.to_str().unwrap())]].concat(),
        )
        .await;
        let store = async |original: &mut Server, value: &str| {
            original.start().await.unwrap();
            let change = ["--add-config", &format!("{CONTROLLER_TRUSTSTORE}={value}")];
            eventually("the value is stored", async || own.alters(original.address(), &own, &change)).await;
            eventually("the new authority is trusted", async || admits(original, &new, &own)).await;
            assert!(!admits(original, &old, &own));
            original.stop().await.unwrap();
        };

        store(&mut original, "${env:TRUSTED}").await;
        // The first refusal must not count as a startup of Ottla.
        for refusals in 1..=2 {
            let log = refused(&mut ours).await;
            assert_eq!(log.matches(&format!("would ignore: `{CONTROLLER_TRUSTSTORE}=")).count(), refusals, "{log}");
        }

        store(&mut original, &after).await;
        ours.start().await.unwrap();
        ours.ready().await;
        assert!(admits(&ours, &new, &own) && !admits(&ours, &old, &own));
    });
}

#[test]
fn stored_client_authentication_closes_the_http_servers() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(dir.path());
    let trusting = [("security.protocol", "SSL"), ("ssl.truststore.location", &*authority.truststore)];
    let properties = [&authority.stores()[..], &[("ottla.schema.registry.listener", "127.0.0.1:0")]].concat();
    with_node(&secured(SSL, &properties), |mut node| async move {
        assert_eq!(get(schema_registry::address(&node).unwrap(), "/subjects").await.status, 200);
        set(&node, &trusting, &[(CLIENT_AUTH, "required")]).await.unwrap();
        restart(&mut node.server).await;
        assert_eq!(get(schema_registry::address(&node).unwrap(), "/subjects").await.status, 401);
    });
}

#[test]
fn an_unusable_truststore_does_not_disable_client_authentication() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(dir.path());
    let trusting = [("security.protocol", "SSL"), ("ssl.truststore.location", &*authority.truststore)];
    let (copy, trusted) = (&*format!("{}.copy", authority.truststore), &fs::read(&authority.truststore).unwrap());
    for client_auth in ["none", "required"] {
        with_node(&secured(SSL, &authority.stores()), |mut node| async move {
            fs::write_atomically(copy, trusted).unwrap();
            set(&node, &trusting, &[(TRUSTSTORE, copy), (CLIENT_AUTH, client_auth)]).await.unwrap();
            node.server.stop().await.unwrap();
            fs::write_atomically(copy, "empty").unwrap();
            if client_auth == "required" {
                let log = refused(&mut node.server).await;
                assert!(log.contains("listener CLIENTS cannot use its dynamic TLS properties"), "{log}");
                assert!(log.contains("event=\"certificates_refused\" listener=\"CLIENTS\""), "{log}");
                assert!(!log.contains("controller failed"), "{log}");
                fs::write_atomically(copy, trusted).unwrap();
            }
            node.server.start().await.unwrap();
            node.server.ready().await;
            assert_eq!(Admin::connect(&client(&node, &trusting)).await.is_ok(), client_auth == "none");
        });
    }
}

#[test]
fn an_unusable_keystore_of_another_listener_does_not_prevent_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(dir.path());
    let trusting = [("security.protocol", "SSL"), ("ssl.truststore.location", &*authority.truststore)];
    let copy = &*format!("{}.copy", authority.keystore);
    fs::write_atomically(copy, fs::read(&authority.keystore).unwrap()).unwrap();
    let listeners = [
        ("listeners", "CLIENTS://127.0.0.1:{port},OTHER://127.0.0.1:0,CONTROLLER://127.0.0.1:{controller_port}"),
        ("listener.security.protocol.map", "CLIENTS:SSL,OTHER:SSL,CONTROLLER:PLAINTEXT"),
    ];
    with_node(&secured(SSL, &[&authority.stores()[..], &listeners].concat()), |mut node| async move {
        let changes = [("listener.name.other.ssl.keystore.location", copy), (CLIENT_AUTH, "required")];
        set(&node, &trusting, &changes).await.unwrap();
        fs::write_atomically(copy, "empty").unwrap();
        restart(&mut node.server).await;
        assert!(node.server.log().contains("certificates_refused"));
        assert!(Admin::connect(&client(&node, &trusting)).await.is_err());
    });
}

#[test]
fn a_broker_refuses_a_malformed_login_module() {
    let login = "PlainLoginModule required user_a=b;";
    let name = "listener.name.other.plain.sasl.jaas.config";
    let properties = [
        ("listeners", "PLAINTEXT://127.0.0.1:{port},OTHER://127.0.0.1:0,CONTROLLER://127.0.0.1:{controller_port}"),
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,OTHER:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        (name, login),
    ];
    with_node(&properties, |node| async move {
        let refused = set(&node, &[], &[(name, "PlainLoginModule required user_a")]).await.unwrap_err().to_string();
        assert!(refused.contains(name), "{refused}");
        // A controller stores it without a check, as earlier releases did.
        let (controller, change) = (node.server.controller_address().to_string(), format!("{name}=malformed"));
        let command = ["kafka-configs", "--bootstrap-controller", &controller, "--entity-type", "brokers", "--alter"];
        let ran = ottla([&command[..], &["--entity-name", "1", "--add-config", &change]].concat());
        assert_eq!(ran.code, Some(0), "{}", ran.stderr);
        eventually("the error is logged", async || node.server.log().contains("login module cannot be used")).await;
        set(&node, &[], &[("log.cleaner.threads", "2")]).await.unwrap();
        set(&node, &[], &[(name, login)]).await.unwrap();
    });
}
