//! SASL of a node: mechanisms, users, sessions, failed authentications.

use std::time::Duration;

use ottla_client::connection::{Address, Connection, ConnectionOptions, ExclusiveConnection};
use ottla_client::{Admin, ClientConfig, Error};
use ottla_env::fs;
use ottla_env::net::TcpStream;
use ottla_env::time::{self, Instant};
use ottla_protocol::messages::metadata_request::MetadataRequest;
use ottla_security::sasl::scram::ScramMechanism;

use crate::config_effects::tls::{client, secured, store};
use crate::support::{Node, eventually, http, with_node};

pub(crate) const SASL: &str = "CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT";
const JAAS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"admin\" \
                    password=\"admin-secret\" user_admin=\"admin-secret\" user_alice=\"alice-secret\";";

pub(crate) const PLAIN: [(&str, &str); 3] = [
    ("sasl.enabled.mechanisms", "PLAIN"),
    ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
    ("listener.name.clients.plain.sasl.jaas.config", JAAS),
];

pub(crate) fn login(node: &Node, mechanism: &str, user: &str, password: &str) -> ClientConfig {
    let protocol = ("security.protocol", "SASL_PLAINTEXT");
    client(node, &[protocol, ("sasl.mechanism", mechanism), ("sasl.username", user), ("sasl.password", password)])
}

async fn authenticates(config: &ClientConfig) -> Result<Admin, Error> {
    Admin::connect(config).await
}

#[test]
fn users_of_the_login_module_authenticate() {
    with_node(&secured(SASL, &PLAIN), |node| async move {
        authenticates(&login(&node, "PLAIN", "alice", "alice-secret")).await.unwrap();
        for (user, password) in [("alice", "admin-secret"), ("bob", "x"), ("alice", "")] {
            let refused = authenticates(&login(&node, "PLAIN", user, password)).await.unwrap_err().to_string();
            let expected = if password.is_empty() { "sasl" } else { "Invalid username or password" };
            assert!(refused.contains(expected), "{refused}");
        }
        let plaintext = client(&node, &[]);
        assert!(authenticates(&plaintext).await.is_err(), "without SASL");
        eventually("the failures are logged", async || node.server.log().contains("authentication_failed")).await;
        assert!(!node.server.log().contains("-secret"));
    });
}

#[test]
fn only_enabled_mechanisms_are_served() {
    let mut properties = PLAIN.to_vec();
    properties[0] = ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256");
    with_node(&secured(SASL, &properties), |node| async move {
        let admin = authenticates(&login(&node, "PLAIN", "admin", "admin-secret")).await.unwrap();
        let both = [ScramMechanism::Sha256, ScramMechanism::Sha512];
        admin.set_password("carol", &"carol-secret".into(), &both, 4096).await.unwrap();
        authenticates(&login(&node, "SCRAM-SHA-256", "carol", "carol-secret")).await.unwrap();
        let wrong = authenticates(&login(&node, "SCRAM-SHA-256", "carol", "other")).await.unwrap_err().to_string();
        let unknown = authenticates(&login(&node, "SCRAM-SHA-256", "nobody", "other")).await.unwrap_err().to_string();
        assert_eq!(wrong, unknown, "an unknown user is told from a wrong password");
        let other = authenticates(&login(&node, "SCRAM-SHA-512", "carol", "carol-secret")).await.unwrap_err();
        assert!(other.to_string().contains("only PLAIN, SCRAM-SHA-256"), "{other}");
        admin.remove_credentials("carol", &both).await.unwrap();
        assert!(authenticates(&login(&node, "SCRAM-SHA-256", "carol", "carol-secret")).await.is_err());
    });
}

/// The console is a client like others: it authenticates as the user of the browser.
#[test]
fn the_console_logs_in_as_its_user() {
    let mut properties = PLAIN.to_vec();
    properties.push(("ottla.http.listener", "127.0.0.1:0"));
    with_node(&secured(SASL, &properties), |node| async move {
        eventually("the address is logged", async || http::address(&node).is_some()).await;
        let address = http::address(&node).unwrap();
        let ask = async |login: &str| http::ask(address, "GET /api/cluster", &[("Authorization", login)], "").await;
        let refused = ask("").await;
        assert!(refused.status == 401 && refused.head.contains("www-authenticate: Basic"), "{refused:?}");
        // `alice:alice-secret` and `alice:wrong`.
        assert_eq!(ask("Basic YWxpY2U6YWxpY2Utc2VjcmV0").await.status, 200);
        assert_eq!(ask("Basic YWxpY2U6d3Jvbmc=").await.status, 401);
        let metrics = http::get(address, "/metrics").await.body;
        let counted = "ottla_http_server_failed_logins_total{server=\"console\"} 2";
        assert!(metrics.lines().any(|line| line == counted), "without a user, and with a wrong password: {metrics}");
        // What the node knows without a request to the broker.
        for path in ["/api/live", "/api/health", "/api/clients"] {
            let ask = async |login: &str| {
                http::ask(address, &format!("GET {path}"), &[("Authorization", login)], "").await.status
            };
            let statuses =
                (ask("").await, ask("Basic YWxpY2U6d3Jvbmc=").await, ask("Basic YWxpY2U6YWxpY2Utc2VjcmV0").await);
            assert_eq!(statuses, (401, 401, 200), "{path}");
        }
        for probe in ["/livez", "/healthz", "/readyz", "/readyz/caught-up"] {
            assert_ne!(http::get(address, probe).await.status, 401, "load balancers have no login: {probe}");
        }
    });
}

/// The certificate is for `localhost`, and the console connects to 127.0.0.1.
#[test]
fn the_console_needs_no_listener_without_tls() {
    let (jks, trust) = (store("keytool.jks"), store("trust.jks"));
    let tls = [
        ("ssl.keystore.location", &*jks),
        ("ssl.keystore.password", "store-secret"),
        ("ssl.truststore.location", &*trust),
        ("ottla.http.listener", "127.0.0.1:0"),
    ];
    let sasl = [&PLAIN[..], &tls].concat();
    let certificates = [&tls[..], &[("ssl.client.auth", "required")]].concat();
    for (protocols, properties, anonymous, alice) in [
        ("CLIENTS:SSL,CONTROLLER:SSL", &tls[..], 200, 200),
        ("CLIENTS:SSL,CONTROLLER:SSL", &certificates, 503, 503),
        ("CLIENTS:SASL_SSL,CONTROLLER:SSL", &sasl, 401, 200),
        ("CLIENTS:SASL_SSL,CONTROLLER:SSL", &[&sasl[..], &[("ssl.client.auth", "required")]].concat(), 401, 200),
    ] {
        with_node(&secured(protocols, properties), |node| async move {
            eventually("the address is logged", async || http::address(&node).is_some()).await;
            let address = http::address(&node).unwrap();
            for (login, status) in [("", anonymous), ("Basic YWxpY2U6YWxpY2Utc2VjcmV0", alice)] {
                let answer = http::ask(address, "GET /api/topics", &[("Authorization", login)], "").await;
                assert_eq!(answer.status, status, "{protocols} {login}: {answer:?}");
            }
        });
    }
}

/// The Kafka listener takes certificates only, so no login of the console leads there.
#[test]
fn the_console_shows_its_own_users_what_the_node_knows() {
    let root = tempfile::tempdir().unwrap();
    let path = |name: &str| root.path().join(name).display().to_string();
    let module = "org.eclipse.jetty.jaas.spi.PropertyFileLoginModule";
    fs::write_atomically(path("users"), "alice: alice-secret\n").unwrap();
    fs::write_atomically(path("login"), format!("Console {{ {module} required file=\"{}\"; }};", path("users")))
        .unwrap();
    let (jks, trust, logins) = (store("keytool.jks"), store("trust.jks"), path("login"));
    let properties = [
        ("ssl.keystore.location", &*jks),
        ("ssl.keystore.password", "store-secret"),
        ("ssl.truststore.location", &*trust),
        ("ssl.client.auth", "required"),
        ("ottla.http.listener", "127.0.0.1:0"),
        ("ottla.http.listener.authentication.method", "BASIC"),
        ("ottla.http.listener.authentication.realm", "Console"),
        ("ottla.http.listener.java.security.auth.login.config", &*logins),
    ];
    with_node(&secured("CLIENTS:SSL,CONTROLLER:SSL", &properties), |node| async move {
        eventually("the address is logged", async || http::address(&node).is_some()).await;
        let address = http::address(&node).unwrap();
        for path in ["/api/live", "/api/health", "/api/clients"] {
            for (login, status) in [("", 401), ("Basic YWxpY2U6YWxpY2Utc2VjcmV0", 200)] {
                let answer = http::ask(address, &format!("GET {path}"), &[("Authorization", login)], "").await;
                assert_eq!(answer.status, status, "{path} {login}: {answer:?}");
            }
        }
    });
}

/// The client authenticates again on the same connection, or the broker would close it.
#[test]
fn sessions_end_unless_clients_authenticate_again() {
    let mut properties = PLAIN.to_vec();
    properties.push(("connections.max.reauth.ms", "5000"));
    with_node(&secured(SASL, &properties), |node| async move {
        let admin = authenticates(&login(&node, "PLAIN", "alice", "alice-secret")).await.unwrap();
        let connection = admin.cluster().any_broker().await.unwrap();
        let security = login(&node, "PLAIN", "alice", "alice-secret").security.resolve().unwrap();
        let options = ConnectionOptions { security, ..ConnectionOptions::default() };
        let address = Address::parse(connection.address()).unwrap();
        let mut fetcher = ExclusiveConnection::new(Connection::connect(&address, &options).await.unwrap()).await;
        let began = Instant::now();
        while began.elapsed() < Duration::from_secs(11) {
            admin.describe_cluster().await.unwrap();
            fetcher.send(&MetadataRequest::default()).await.unwrap();
            time::sleep(Duration::from_millis(50)).await;
        }
        assert!(connection.is_open(), "the session was renewed");
        // A client that does not authenticate again: only the first exchange, by hand.
        let stream = TcpStream::connect(node.server.address()).await.unwrap();
        stream.write_all(&frame(17, 1, b"\0\x05PLAIN")).await.unwrap();
        read_frame(&stream).await.unwrap();
        stream.write_all(&frame(36, 0, b"\0\0\0\x13\0alice\0alice-secret")).await.unwrap();
        assert_eq!(read_frame(&stream).await.unwrap()[4..6], [0, 0]);
        stream.write_all(&frame(3, 1, b"\0\0\0\0")).await.unwrap();
        read_frame(&stream).await.unwrap();
        eventually("the session ends", async || {
            let _ = stream.write_all(&frame(3, 1, b"\0\0\0\0")).await;
            read_frame(&stream).await.is_none()
        })
        .await;
    });
}

/// A request with a header of version 1 and no client id.
pub(crate) fn frame(api: i16, version: i16, body: &[u8]) -> Vec<u8> {
    let header = [&api.to_be_bytes()[..], &version.to_be_bytes(), &[0, 0, 0, 1], &[0xff, 0xff], body].concat();
    [&u32::try_from(header.len()).unwrap().to_be_bytes()[..], &header].concat()
}

/// The next response without its length; `None` if the broker closed the connection.
pub(crate) async fn read_frame(stream: &TcpStream) -> Option<Vec<u8>> {
    let mut len = [0; 4];
    stream.read_exact(&mut len).await.ok()?;
    let mut response = vec![0; u32::from_be_bytes(len) as usize];
    stream.read_exact(&mut response).await.ok()?;
    Some(response)
}

#[test]
fn failed_authentications_are_answered_late() {
    let mut properties = PLAIN.to_vec();
    properties.push(("connection.failed.authentication.delay.ms", "1500"));
    with_node(&secured(SASL, &properties), |node| async move {
        let began = Instant::now();
        authenticates(&login(&node, "PLAIN", "alice", "wrong")).await.unwrap_err();
        assert!(began.elapsed() >= Duration::from_millis(1500));
    });
}

#[test]
fn an_explicit_limit_allows_large_messages() {
    let mut properties = PLAIN.to_vec();
    properties.push(("sasl.server.max.receive.size", "524288"));
    with_node(&secured(SASL, &properties), |node| async move {
        let refused = authenticates(&login(&node, "PLAIN", "alice", &"x".repeat(40 << 10))).await.unwrap_err();
        assert!(refused.to_string().contains("Invalid username or password"), "the message was not read: {refused}");
    });
}

#[test]
fn large_messages_end_an_authentication() {
    let mut properties = PLAIN.to_vec();
    properties.push(("sasl.server.max.receive.size", "1000"));
    with_node(&secured(SASL, &properties), |node| async move {
        authenticates(&login(&node, "PLAIN", "alice", "alice-secret")).await.unwrap();
        assert!(authenticates(&login(&node, "PLAIN", "alice", &"x".repeat(1000))).await.is_err());
        // Without a message, a client may not even announce a large one.
        let stream = TcpStream::connect(node.server.address()).await.unwrap();
        stream.write_all(&[0, 0, 0x10, 0]).await.unwrap();
        assert!(read_frame(&stream).await.is_none());
    });
}
