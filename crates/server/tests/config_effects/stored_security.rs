//! Dynamic TLS and SASL properties on a controller-only node, for the HTTP servers, and when they cannot be used.

use std::net::SocketAddr;
use std::path::Path;

use ottla_client::admin::{ConfigChange, ConfigResource};
use ottla_client::connection::{Address, Connection, ConnectionOptions};
use ottla_client::{Admin, ClientConfig, Error};
use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_security::sasl::scram::ScramMechanism;
use ottla_testkit::process::{Program, Server, free_port};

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
const CONTROLLER_KEYSTORE: &str = "listener.name.controller.ssl.keystore.location";
const CONTROLLER_TRUSTSTORE: &str = "listener.name.controller.ssl.truststore.location";

/// A certificate authority and a certificate that it has issued, as PEM files.
pub(crate) struct Authority {
    pub(crate) keystore: String,
    pub(crate) truststore: String,
}

impl Authority {
    pub(crate) fn new(dir: &Path) -> Self {
        let [(_, keystore), (_, truststore)] = certificates(dir, "127.0.0.1");
        Self { keystore, truststore }
    }

    pub(crate) fn stores(&self) -> [(&str, &str); 4] {
        [
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.location", &self.keystore),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", &self.truststore),
        ]
    }

    /// The argument of `--add-config` that gives the controller listener both stores.
    fn on_controller_listener(&self) -> String {
        format!("{CONTROLLER_TRUSTSTORE}={},{CONTROLLER_KEYSTORE}={}", self.truststore, self.keystore)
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
    server.restart().await;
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
        let change = new.on_controller_listener();
        assert!(old.alters(server.address(), &old, &["--add-config", &change]));
        eventually("the new authority is trusted", async || admits(&server, &new, &new)).await;
        assert!(!admits(&server, &old, &new));
        restart(&mut server).await;
        assert!(admits(&server, &new, &new) && !admits(&server, &old, &new));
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
            assert_eq!(log.matches(&format!("the dynamic `{CONTROLLER_TRUSTSTORE}=")).count(), refusals, "{log}");
        }

        store(&mut original, &after).await;
        ours.start().await.unwrap();
        ours.ready().await;
        assert!(admits(&ours, &new, &own) && !admits(&ours, &old, &own));
    });
}

/// Changes through the controller listener are stored without a check.
#[test]
fn a_controller_uses_no_stored_keystore_that_other_nodes_would_reject() {
    let root = tempfile::tempdir().unwrap();
    let [own, foreign] = ["own", "foreign"].map(|name| Authority::new(&root.path().join(name)));
    Runtime::new(2).unwrap().block_on(async {
        let mut server = controller(Program::Ottla(binary()), &own, &[]).await;
        server.start().await.unwrap();
        server.ready().await;
        let change = format!("{CONTROLLER_KEYSTORE}={}", foreign.keystore);
        assert!(own.alters(server.address(), &own, &["--add-config", &change]));
        eventually("the keystore is refused", async || server.log().contains("certificates_refused")).await;
        assert!(connects(server.address(), &own, &own).await);
        restart(&mut server).await;
        assert!(connects(server.address(), &own, &own).await);
    });
}

/// The truststore of the file would admit the replaced authority until the node has caught up, which it never does
/// here.
#[test]
fn a_controller_uses_its_stored_truststore_before_it_reaches_the_quorum() {
    let root = tempfile::tempdir().unwrap();
    let [old, new] = ["old", "new"].map(|name| Authority::new(&root.path().join(name)));
    Runtime::new(2).unwrap().block_on(async {
        let mut server = controller(Program::Ottla(binary()), &old, &[]).await;
        server.start().await.unwrap();
        server.ready().await;
        let change = new.on_controller_listener();
        assert!(old.alters(server.address(), &old, &["--add-config", &change]));
        server.stop().await.unwrap();
        let voters = format!(
            "controller.quorum.voters=1@{},2@127.0.0.1:{}",
            server.address(),
            server.controller_address().port()
        );
        let mut server = server.with_flags(&["--set", &voters]);
        server.start().await.unwrap();
        eventually("the new authority is trusted", async || connects(server.address(), &new, &new).await).await;
        assert!(!connects(server.address(), &old, &new).await);
    });
}

/// Whether a listener answers a client with the certificate of `authority`. `own` has issued that of the listener.
async fn connects(address: SocketAddr, authority: &Authority, own: &Authority) -> bool {
    let properties = [
        ("security.protocol", "SSL"),
        ("ssl.keystore.location", &*authority.keystore),
        ("ssl.truststore.location", &*own.truststore),
    ];
    connection(address, &properties).await.is_some()
}

/// Makes one attempt to connect.
pub(crate) async fn connection(address: SocketAddr, properties: &[(&str, &str)]) -> Option<Connection> {
    let mut config = ClientConfig::default();
    properties.iter().for_each(|(name, value)| config.set(name, value).unwrap());
    let options = ConnectionOptions { security: config.security.resolve().unwrap(), ..ConnectionOptions::default() };
    Connection::connect(&Address { host: address.ip().to_string(), port: address.port() }, &options).await.ok()
}

/// A node whose first listener requires certificates of `authority`, and whose second one is PLAINTEXT.
fn with_two_listeners<'a>(authority: &'a Authority, listeners: &'a str) -> Vec<(&'a str, &'a str)> {
    let more = [
        ("listeners", listeners),
        ("advertised.listeners", listeners.rsplit_once(',').unwrap().0),
        ("listener.security.protocol.map", "CLIENTS:SSL,ADMIN:PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("inter.broker.listener.name", "ADMIN"),
        ("ssl.client.auth", "required"),
    ];
    [&authority.stores()[..], &more].concat()
}

/// Runs a scenario with the address of the PLAINTEXT listener, after `changes` have been stored.
fn with_stored<F: Future<Output = ()>>(
    own: &Authority,
    changes: &[(&str, &str)],
    scenario: impl FnOnce(Node, String) -> F,
) {
    let admin = format!("127.0.0.1:{}", Runtime::new(1).unwrap().block_on(free_port()).unwrap());
    let listeners = format!("CLIENTS://127.0.0.1:{{port}},ADMIN://{admin},CONTROLLER://127.0.0.1:{{controller_port}}");
    with_node(&with_two_listeners(own, &listeners), |node| async move {
        set(&node, &[("bootstrap.servers", &admin)], changes).await.unwrap();
        scenario(node, admin).await;
    });
}

fn copy_of(file: &str) -> String {
    let copy = format!("{file}.copy");
    fs::write_atomically(&copy, fs::read(file).unwrap()).unwrap();
    copy
}

#[test]
fn the_http_servers_follow_stored_client_authentication() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(dir.path());
    let client = [
        ("security.protocol", "SSL"),
        ("ssl.truststore.location", &*authority.truststore),
        ("ssl.keystore.location", &*authority.keystore),
    ];
    let properties = [&authority.stores()[..], &[("ottla.schema.registry.listener", "127.0.0.1:0")]].concat();
    with_node(&secured(SSL, &properties), |mut node| async move {
        let status = async |node: &Node| get(schema_registry::address(node).unwrap(), "/subjects").await.status;
        assert_eq!(status(&node).await, 200);
        assert!(set(&node, &client, &[(TRUSTSTORE, "/nowhere")]).await.unwrap_err().to_string().contains("/nowhere"));
        set(&node, &client, &[(CLIENT_AUTH, "required")]).await.unwrap();
        assert_eq!(status(&node).await, 401);
        restart(&mut node.server).await;
        assert_eq!(status(&node).await, 401);
        set(&node, &client, &[(CLIENT_AUTH, "none")]).await.unwrap();
        assert_eq!(status(&node).await, 200);
    });
}

#[test]
fn a_listener_stays_closed_until_its_stored_truststore_is_usable() {
    let root = tempfile::tempdir().unwrap();
    let [old, new] = &["old", "new"].map(|name| Authority::new(&root.path().join(name)));
    let stored = &copy_of(&new.truststore);
    with_stored(old, &[(TRUSTSTORE, stored)], |mut node, admin| async move {
        let address = node.server.address();
        fs::write_atomically(stored, "empty").unwrap();
        restart(&mut node.server).await;
        assert!(node.server.log().contains("event=\"listener_closed\" listener=\"CLIENTS\""), "{}", node.server.log());
        assert!(!connects(address, old, old).await && !connects(address, new, old).await);
        let doctor = ottla(["doctor".as_ref(), node.server.properties_file().as_os_str()]);
        assert!(
            doctor.code == Some(8) && doctor.stdout.contains("CLIENTS cannot use its dynamic"),
            "{}",
            doctor.stdout
        );
        assert!(ottla(["doctor", "-b", &admin]).stdout.contains("listener CLIENTS is closed"));
        let waited = ottla(["migrate", "wait", "--timeout", "1s", "-b", &admin]);
        assert!(waited.code == Some(1) && waited.stderr.contains("closed listeners: CLIENTS"), "{}", waited.stderr);
        set(&node, &[("bootstrap.servers", &admin)], &[("log.cleaner.threads", "2")]).await.unwrap();
        copy_of(&new.truststore);
        eventually("the listener opens", async || connects(address, new, old).await).await;
        assert!(!connects(address, old, old).await);
    });
}

#[test]
fn a_listener_can_ignore_its_dynamic_properties() {
    let root = tempfile::tempdir().unwrap();
    let [old, new] = &["old", "new"].map(|name| Authority::new(&root.path().join(name)));
    with_stored(old, &[(TRUSTSTORE, &new.truststore)], |node, _| async move {
        let mut server = node.server.with_flags(&["--set", "ottla.ignore.dynamic.config.listeners=clients"]);
        restart(&mut server).await;
        assert!(connects(server.address(), old, old).await && !connects(server.address(), new, old).await);
    });
}

#[test]
fn an_unusable_keystore_falls_back_to_the_file_without_the_truststore() {
    let root = tempfile::tempdir().unwrap();
    let [old, new] = &["old", "new"].map(|name| Authority::new(&root.path().join(name)));
    let stored = &copy_of(&new.keystore);
    let changes = [(TRUSTSTORE, &*new.truststore), ("listener.name.clients.ssl.keystore.location", stored)];
    with_stored(old, &changes, |mut node, _| async move {
        let address = node.server.address();
        fs::write_atomically(stored, "empty").unwrap();
        restart(&mut node.server).await;
        assert!(connects(address, new, old).await && !connects(address, old, old).await);
        // Certificate names are compared only when a working one is replaced.
        let issued = ottla([
            "security".as_ref(),
            "issue".as_ref(),
            root.path().join("new").as_os_str(),
            "other".as_ref(),
            "--host".as_ref(),
            "127.0.0.1".as_ref(),
        ]);
        assert_eq!(issued.code, Some(0), "{}", issued.stderr);
        fs::rename(root.path().join("new/other.pem"), stored).unwrap();
        eventually("the stored keystore is used", async || connects(address, new, new).await).await;
        restart(&mut node.server).await;
        assert!(connects(address, new, new).await && !connects(address, old, new).await);
    });
}

#[test]
fn stored_mechanisms_apply_but_cannot_lock_out_the_brokers() {
    const MECHANISMS: &str = "sasl.enabled.mechanisms";
    let login = "PlainLoginModule required username=a password=b user_a=b;";
    let properties =
        [(MECHANISMS, "PLAIN"), ("sasl.mechanism.inter.broker.protocol", "PLAIN"), ("plain.sasl.jaas.config", login)];
    with_node(&secured("CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", &properties), |mut node| async move {
        let plain = [("security.protocol", "SASL_PLAINTEXT"), ("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", login)];
        let admin = Admin::connect(&client(&node, &plain)).await.unwrap();
        admin.set_password("c", &"d".into(), &[ScramMechanism::Sha256], 4096).await.unwrap();
        let scram =
            [plain[0], ("sasl.mechanism", "SCRAM-SHA-256"), ("sasl.jaas.config", "M required username=c password=d;")];
        set(&node, &plain, &[(MECHANISMS, "PLAIN")]).await.unwrap();
        assert!(connection(node.server.address(), &scram).await.is_none());
        set(&node, &plain, &[(MECHANISMS, "PLAIN,SCRAM-SHA-256")]).await.unwrap();
        assert!(connection(node.server.address(), &scram).await.is_some());
        let refused = set(&node, &plain, &[(MECHANISMS, "SCRAM-SHA-256")]).await.unwrap_err().to_string();
        assert!(refused.contains("the mechanism of the nodes"), "{refused}");
        restart(&mut node.server).await;
        assert!(connection(node.server.address(), &scram).await.is_some());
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
