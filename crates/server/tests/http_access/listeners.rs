//! Every route of every server, at every address of nodes with generated listeners. A Kafka client is the judge.

use std::net::SocketAddr;

use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt as _};
use ottla_actions::catalog;
use ottla_client::admin::acl::{AclBinding, Operation, PermissionType, ResourceType};
use ottla_client::{Admin, ClientConfig, Cluster};
use ottla_env::fs;
use ottla_http::basic_authorization;
use ottla_protocol::messages::metadata_request::MetadataRequest;
use ottla_testkit::fixture::with_runtime;
use ottla_testkit::process::{Program, Server};
use serde_json::json;

use super::{PRIVATE, PUBLIC, REMOTE, is_in_namespace};
use crate::config_effects::http_principals::{AUTHORIZER, add, allow, create};
use crate::config_effects::sasl::PLAIN;
use crate::support::http::{Answer, ask};
use crate::support::service::Service;
use crate::support::{binary, eventually};

const LOOPBACK: &str = "127.0.0.1";
const ALL: &str = "0.0.0.0";
const OPEN: &str = "PLAINTEXT";
const SASL: &str = "SASL_PLAINTEXT";
/// A topic on which only the super user has permissions.
const HIDDEN: &str = "hidden-topic";
const ADMIN: Option<&str> = Some("admin:admin-secret");
const ALICE: Option<&str> = Some("alice:alice-secret");
const SERVERS: [(&str, u16); 4] = [
    ("ottla.http.listener", 8080),
    ("ottla.schema.registry.listener", 8081),
    ("ottla.rest.listener", 8082),
    ("ottla.sql.listener", 8088),
];

/// The routes of the schema registry, the REST proxy and the SQL server. `T` stands for a topic, and `C` for the
/// cluster.
const ROUTES: [(u16, &str); 3] = [
    (
        8081,
        "GET /subjects,GET /schemas,GET /schemas/ids/1,GET /schemas/ids/1/subjects,GET /contexts,GET /config,GET /mode,\
         GET /subjects/T-value/versions,GET /subjects/T-value/versions/1,POST /subjects/T-value/versions,\
         POST /subjects/T-value,POST /compatibility/subjects/T-value/versions,PUT /config/T-value,PUT /config,PUT /mode,\
         DELETE /subjects/T-value/versions/1,DELETE /subjects/T-value,GET /metrics",
    ),
    (
        8082,
        "GET /topics,GET /brokers,GET /topics/T,GET /topics/T/partitions,GET /topics/T/keys/k,POST /topics/T,\
         GET /v3/clusters,GET /v3/clusters/C/topics,GET /v3/clusters/C/acls,GET /v3/clusters/C/consumer-groups,\
         GET /v3/clusters/C/brokers/1/partition-replicas,GET /v3/clusters/C/topics/T/configs,\
         POST /v3/clusters/C/topics/T/records,DELETE /v3/clusters/C/topics/T,POST /consumers/g,GET /metrics",
    ),
    (8088, "GET /info,GET /status,GET /clusterStatus,POST /ksql,POST /query,POST /query-stream,GET /metrics"),
];

/// Where the properties of the HTTP servers come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Origin {
    Image,
    Package,
    /// All servers on all interfaces, with a console for other machines.
    Operator,
    /// The same with `authentication.method=BASIC`, which the chart sets.
    Chart,
}

/// A node. It always has a SASL listener on loopback, beside these.
#[derive(Debug, Clone, Copy)]
struct Setup {
    origin: Origin,
    listeners: &'static [(&'static str, &'static str)],
    has_authorizer: bool,
}

const LAYOUTS: [&[(&str, &str)]; 4] =
    [&[(PRIVATE, OPEN), (PUBLIC, SASL)], &[(ALL, SASL)], &[(LOOPBACK, OPEN), (PRIVATE, SASL)], &[(ALL, OPEN)]];

impl Setup {
    /// The node, and the directory with the defaults of the image.
    async fn start(self) -> (Server, tempfile::TempDir) {
        let (dir, server) = (tempfile::tempdir().unwrap(), Server::new(Program::Ottla(binary()), &[]).await.unwrap());
        let own = format!("CLIENTS://{}", server.address());
        let (mut bound, mut advertised) = (own.clone(), own);
        let mut protocols = format!("CLIENTS:{SASL},CONTROLLER:{OPEN}");
        let mut properties = Vec::from_iter(PLAIN.map(|(name, value)| format!("{name}={value}")));
        for ((host, protocol), port) in self.listeners.iter().zip(9092..) {
            bound += &format!(",L{port}://{host}:{port}");
            advertised += &format!(",L{port}://{}:{port}", host.replace(ALL, PUBLIC));
            protocols += &format!(",L{port}:{protocol}");
            if *protocol == SASL {
                properties.push(format!("listener.name.l{port}.plain.sasl.jaas.config={}", PLAIN[2].1));
            }
        }
        properties.extend([
            format!("listeners={bound},CONTROLLER://{}", server.controller_address()),
            format!("advertised.listeners={advertised}"),
            format!("listener.security.protocol.map={protocols}"),
            format!("controller.quorum.voters=1@{}", server.controller_address()),
            format!("log.dirs={}", server.data().display()),
            "inter.broker.listener.name=CLIENTS".to_owned(),
            "offsets.topic.num.partitions=1".to_owned(),
            "transaction.state.log.num.partitions=1".to_owned(),
            "ottla.auto.format.enable=true".to_owned(),
        ]);
        properties
            .extend(AUTHORIZER.iter().filter(|_| self.has_authorizer).map(|(name, value)| format!("{name}={value}")));
        let defaults = dir.path().join("image.properties").display().to_string();
        let image = include_str!("../../../../packaging/image.sh");
        let image = image.split_once("<< 'DEFAULTS'\n").unwrap().1.split_once("\nDEFAULTS\n").unwrap().0;
        fs::write_atomically(&defaults, image).unwrap();
        match self.origin {
            Origin::Image => fs::write_atomically(server.properties_file(), "").unwrap(),
            Origin::Package => {
                let file = include_str!("../../../../packaging/server.properties");
                fs::write_atomically(server.properties_file(), file).unwrap();
            }
            Origin::Operator | Origin::Chart => {
                properties.push(format!("ottla.console.hosts={PRIVATE},{PUBLIC}"));
                for (key, port) in SERVERS {
                    properties.push(format!("{key}=:{port}"));
                    properties
                        .extend((self.origin == Origin::Chart).then(|| format!("{key}.authentication.method=BASIC")));
                }
            }
        }
        let flags = Vec::from_iter(properties.iter().flat_map(|property| ["--set", property.as_str()]));
        let mut server = server.with_flags(&flags).with_environment(&[("OTTLA_DEFAULTS", &defaults)]);
        server.start().await.unwrap();
        server.ready().await;
        (server, dir)
    }

    /// Whether a Kafka client at this address sees the hidden topic; `None` if no listener admits it.
    async fn kafka_shows(self, server: &Server, host: &str, login: Option<&str>) -> Option<bool> {
        let mut all = vec![format!("{host}:{}", server.address().port())];
        for ((bound, _), port) in self.listeners.iter().zip(9092..) {
            // A local client can use every address.
            all.push(format!("{}:{port}", if host == LOOPBACK && *bound != ALL { bound } else { host }));
        }
        let sees = async |address: &str, login| {
            let connection = Cluster::lazy(&client(address, login)).ok()?.any_broker().await.ok()?;
            let response = connection.send(&MetadataRequest { topics: None, ..Default::default() }).await.ok()?;
            Some(format!("{:?}", response.decode().ok()?.topics).contains(HIDDEN))
        };
        join_all(all.iter().flat_map(|address| [sees(address, None), sees(address, login)])).await.into_iter().max()?
    }

    /// Whether the operator has opened this route to the user, whatever the Kafka listeners admit.
    fn is_configured(self, route: &str, login: Option<&str>) -> bool {
        let has_user = [ALICE, ADMIN].contains(&login);
        match self.origin {
            Origin::Operator => route == "GET /metrics" || has_user && route.contains(" /api"),
            Origin::Chart => has_user,
            Origin::Image | Origin::Package => false,
        }
    }
}

fn client(address: &str, login: Option<&str>) -> ClientConfig {
    let mut properties = vec![("bootstrap.servers", address), ("request.timeout.ms", "20000")];
    if let Some((user, password)) = login.and_then(|login| login.split_once(':')) {
        properties.extend([("security.protocol", SASL), ("sasl.mechanism", "PLAIN")]);
        properties.extend([("sasl.username", user), ("sasl.password", password)]);
    }
    let mut config = ClientConfig::default();
    properties.into_iter().for_each(|(name, value)| config.set(name, value).unwrap());
    config
}

/// The routes of all servers that listen at an address.
async fn routes(host: &str, cluster_id: &str) -> Vec<(SocketAddr, String)> {
    let of_action = |action: &catalog::Action| {
        let (method, path) = action.method_and_path()?;
        let parts = path.split('/').map(|part| if part.starts_with('{') { "T" } else { part });
        Some((8080, format!("{method} /api{}", Vec::from_iter(parts).join("/"))))
    };
    let mut all = Vec::from_iter(catalog::all().filter_map(of_action));
    all.push((8080, "GET /metrics".to_owned()));
    all.extend(ROUTES.iter().flat_map(|(port, routes)| routes.split(',').map(|route| (*port, route.to_owned()))));
    let mut served = Vec::new();
    for (_, port) in SERVERS {
        let address = SocketAddr::new(host.parse().unwrap(), port);
        if ottla_env::net::TcpStream::connect(address).await.is_ok() {
            let filled =
                |route: &str| route.replace("/T", &format!("/{HIDDEN}")).replace("/C", &format!("/{cluster_id}"));
            served.extend(all.iter().filter(|(of, _)| *of == port).map(|(_, route)| (address, filled(route))));
        }
    }
    served
}

async fn send(address: SocketAddr, route: &str, login: Option<&str>) -> Answer {
    let body = match address.port() {
        _ if route.starts_with("GET") => String::new(),
        8080 => "{}".to_owned(),
        _ if route.ends_with("/records") => json!({ "value": { "type": "JSON", "data": 1 } }).to_string(),
        8088 => json!({ "ksql": "SHOW ALL TOPICS;", "sql": "SELECT 1;" }).to_string(),
        _ => json!({ "schema": "\"int\"", "records": [{ "value": 1 }] }).to_string(),
    };
    let is_v2 = address.port() == 8082 && !route.contains("/v3");
    let mut headers =
        vec![("Content-Type", if is_v2 { "application/vnd.kafka.json.v2+json" } else { "application/json" })];
    let login = login.map(basic_authorization);
    headers.extend(login.as_deref().map(|login| ("Authorization", login)));
    ask(address, route, &headers, &body).await
}

async fn prepare(server: &Server) -> Admin {
    let admin = Admin::connect(&client(&server.address().to_string(), ADMIN)).await.unwrap();
    create(&admin, &["orders", HIDDEN]).await;
    admin
}

/// Checks the law on one node. Returns the addresses and servers at which HTTP shows the hidden topic to somebody.
async fn check(setup: Setup) -> Vec<String> {
    let (server, _dir) = setup.start().await;
    let admin = prepare(&server).await;
    if setup.has_authorizer {
        let cluster = allow("alice", Operation::DescribeConfigs, ResourceType::Cluster, "kafka-cluster");
        add(&admin, &[allow("alice", Operation::Read, ResourceType::Topic, "orders"), cluster]).await;
    }
    let (cluster_id, mut shown) = (admin.describe_cluster().await.unwrap().cluster_id, Vec::new());
    for host in [LOOPBACK, PRIVATE, PUBLIC] {
        let routes = routes(host, &cluster_id).await;
        for login in [None, Some("alice:wrong"), ALICE, ADMIN] {
            let kafka = setup.kafka_shows(&server, host, login).await;
            let has_all = |route: &str| {
                let is_restricted = setup.has_authorizer && login != ADMIN;
                let is_exporter = setup.origin == Origin::Operator && route == "GET /metrics";
                kafka == Some(true) || is_exporter || setup.is_configured(route, login) && !is_restricted
            };
            let is_list = |route: &str| ["GET /metrics", "GET /topics", "GET /api/topics"].contains(&route);
            // A user who may do everything only reads, and so does a wrong password, which each server delays.
            let is_tried = |route: &str| is_list(route) || !has_all(route) && login != Some("alice:wrong");
            let tried = stream::iter(routes.iter().filter(|(_, route)| is_tried(route)));
            let answers =
                tried.map(|(address, route)| async move { (address, route, send(*address, route, login).await) });
            for (address, route, answer) in answers.buffered(8).collect::<Vec<_>>().await {
                let context = format!("{setup:?}: {login:?} at {address}: {route}: {answer:?}");
                let is_admitted = kafka.is_some() || setup.is_configured(route, login);
                assert!(is_admitted || [401, 403, 404, 503].contains(&answer.status), "{context}");
                if answer.body.contains(HIDDEN) && !route.contains(HIDDEN) {
                    assert!(has_all(route), "{context}");
                    shown.push(format!("{address} {route} {login:?}"));
                }
                let is_of_topic = route.contains(&format!("/topics/{HIDDEN}")) || route.contains("/subjects/");
                assert!(
                    !is_of_topic || route.starts_with("GET") || answer.status >= 400 || answer.body.contains("403"),
                    "{context}"
                );
            }
        }
    }
    assert!(admin.list_topics().await.unwrap().iter().any(|topic| format!("{topic:?}").contains(HIDDEN)), "{setup:?}");
    shown
}

/// Checks a node with each layout. Each layout has an authorizer for every other origin.
fn check_all(origin: Origin, expected: &[(usize, &str)]) {
    if !is_in_namespace() {
        return;
    }
    with_runtime(|| async {
        for (index, listeners) in LAYOUTS.into_iter().enumerate() {
            let shown = check(Setup { origin, listeners, has_authorizer: (index + origin as usize) % 2 == 1 }).await;
            for (_, route) in expected.iter().filter(|(of, _)| *of == index) {
                assert!(
                    shown.iter().any(|shown| shown.starts_with(route)),
                    "{listeners:?}: {route} is not in {shown:?}"
                );
            }
        }
    });
}

#[test]
fn the_image_admits_whom_kafka_admits() {
    let expected = [
        (0, "10.0.0.1:8082 GET /topics None"),
        (0, "10.0.0.1:8080 GET /metrics None"),
        (1, "127.0.0.1:8080 GET /metrics Some(\"admin"),
    ];
    check_all(Origin::Image, &expected);
}

#[test]
fn the_package_admits_whom_kafka_admits() {
    let expected = [(1, "127.0.0.1:8080 GET /api/topics Some(\"alice"), (3, "127.0.0.1:8080 GET /metrics None")];
    check_all(Origin::Package, &expected);
}

#[test]
fn servers_without_users_admit_whom_kafka_admits() {
    let expected = [(0, "10.0.0.1:8080 GET /api/topics None"), (1, "192.0.2.1:8080 GET /metrics None")];
    check_all(Origin::Operator, &expected);
}

#[test]
fn servers_with_users_admit_only_them() {
    check_all(Origin::Chart, &[(0, "192.0.2.1:8082 GET /topics Some(\"admin")]);
}

#[test]
fn the_hosts_of_acls_are_not_bypassed() {
    if !is_in_namespace() {
        return;
    }
    with_runtime(|| async {
        let (server, _dir) = Setup { origin: Origin::Chart, listeners: LAYOUTS[1], has_authorizer: true }.start().await;
        let admin = prepare(&server).await;
        let read = |host: &str, permission: PermissionType| AclBinding {
            host: host.to_owned(),
            permission_type: permission.code(),
            ..allow("alice", Operation::Describe, ResourceType::Topic, HIDDEN)
        };
        let (allowed, denied) = (PermissionType::Allow, PermissionType::Deny);
        for (acls, status) in [
            (vec![read(LOOPBACK, allowed), read(PUBLIC, allowed)], 403),
            (vec![read(REMOTE, allowed), read("*", allowed)], 200),
            (vec![read(REMOTE, denied)], 403),
        ] {
            add(&admin, &acls).await;
            for (port, route) in [(8080, "GET /api/topics"), (8082, "GET /topics")] {
                eventually(&format!("{route} has status {status}"), async || {
                    let answer = send(SocketAddr::new(PUBLIC.parse().unwrap(), port), route, ALICE).await;
                    answer.status == status && answer.body.contains(if status == 200 { HIDDEN } else { REMOTE })
                })
                .await;
            }
        }
    });
}

#[test]
fn a_standalone_server_is_no_more_open_than_its_brokers() {
    if !is_in_namespace() {
        return;
    }
    with_runtime(|| async {
        let listeners = &[(LOOPBACK, OPEN), (PRIVATE, OPEN)];
        let _node = Setup { origin: Origin::Package, listeners, has_authorizer: false }.start().await;
        let worker = "connect distributed --set group.id=g --set config.storage.topic=c --set offset.storage.topic=o \
                      --set status.storage.topic=s --set key.converter=StringConverter --set value.converter=StringConverter";
        for command in ["rest-proxy", "sql-server", "schema-registry", "delay server --topic orders", worker] {
            for (flags, host) in [
                ("--port 0".to_owned(), LOOPBACK),
                (format!("--port 0 -b {PRIVATE}:9093"), ALL),
                ("--set listeners=http://:0".to_owned(), ALL),
            ] {
                let (_service, address) = Service::start(&format!("{command} {flags}")).await;
                assert_eq!(address.ip().to_string(), host, "{command} {flags}");
            }
        }
    });
}
