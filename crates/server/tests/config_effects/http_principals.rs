//! Users of the HTTP servers of a node: the authorizer decides what they may do in the cluster.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use ottla_client::Admin;
use ottla_client::admin::NewTopic;
use ottla_client::admin::acl::{AclBinding, Operation, PatternType, PermissionType, ResourceType};
use ottla_env::fs;
use ottla_env::time::Instant;
use ottla_http::{Call, HttpClient, Method, SslConfig, basic_authorization};
use ottla_security::sasl::scram::ScramMechanism;
use serde_json::{Value, json};

use crate::config_effects::sasl::{PLAIN, SASL, login};
use crate::config_effects::tls::secured;
use crate::secured::certificates;
use crate::support::http::{Answer, address, ask, get};
use crate::support::{Node, eventually, ottla, with_node};

pub(crate) const AUTHORIZER: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:admin"),
];
/// The schema registry, the REST proxy and the SQL server: how the log names them, and their listeners.
pub(crate) const SERVERS: [(&str, &str); 3] = [
    ("schema registry", "ottla.schema.registry.listener"),
    ("REST proxy", "ottla.rest.listener"),
    ("SQL", "ottla.sql.listener"),
];
const RECORDS: &str = "application/vnd.kafka.json.v2+json";
const V2: &str = "application/vnd.kafka.v2+json";
const JSON: &str = "application/json";

/// The address of a server, as the log has it.
pub(crate) fn address_of(node: &Node, server: &str) -> Option<SocketAddr> {
    let log = node.server.log();
    let (_, rest) = log.rsplit_once(&format!("{server} http://"))?;
    rest.split([',', ' ', '\n']).next()?.parse().ok()
}

/// Whether the log says that alice may not do something.
fn is_denied_in(node: &Node) -> bool {
    let is_denial = |line: &str| line.contains("Principal = User:alice is Denied");
    node.server.log().lines().any(is_denial)
}

pub(crate) fn allow(user: &str, operation: Operation, resource_type: ResourceType, name: &str) -> AclBinding {
    AclBinding {
        resource_type: resource_type.code(),
        resource_name: name.into(),
        pattern_type: PatternType::Literal.code(),
        principal: format!("User:{user}"),
        host: "*".into(),
        operation: operation.code(),
        permission_type: PermissionType::Allow.code(),
    }
}

pub(crate) async fn create(admin: &Admin, topics: &[&str]) {
    for topic in topics {
        let new = NewTopic { name: (*topic).to_owned(), partitions: Some(1), ..NewTopic::default() };
        admin.create_topics(&[new], false).await.unwrap().remove(*topic).unwrap().unwrap();
    }
}

pub(crate) async fn add(admin: &Admin, acls: &[AclBinding]) {
    admin.create_acls(acls).await.unwrap().into_iter().for_each(|outcome| outcome.unwrap());
}

/// A user of a server.
struct User<'u> {
    server: SocketAddr,
    /// `USER:PASSWORD`.
    login: &'u str,
}

impl User<'_> {
    async fn send(&self, request: &str, media: &str, body: &Value) -> Answer {
        let login = basic_authorization(self.login);
        let headers = [("Authorization", login.as_str()), ("Content-Type", media), ("Accept", media)];
        let body = if body.is_null() { String::new() } else { body.to_string() };
        ask(self.server, request, &headers, &body).await
    }

    async fn get(&self, path: &str) -> Answer {
        self.send(&format!("GET {path}"), JSON, &Value::Null).await
    }

    async fn sql(&self, statements: &str) -> Answer {
        self.send("POST /ksql", JSON, &json!({ "ksql": statements })).await
    }

    /// Sends a request that the authorizer does not allow.
    async fn is_denied(&self, request: &str, media: &str, body: &Value) {
        let answer = self.send(request, media, body).await;
        assert!(answer.status == 403 && answer.body.contains("40301"), "{request} {body}: {answer:?}");
    }
}

/// Starts a node with an authorizer, and the three servers for users of the cluster. Alice may read the topic `orders`,
/// and nothing else.
pub(crate) fn with_alice<F: Future<Output = ()>>(scenario: impl FnOnce(Node, [SocketAddr; 3]) -> F) {
    let methods = SERVERS.map(|(_, listener)| format!("{listener}.authentication.method"));
    let mut properties = [&PLAIN[..], &AUTHORIZER].concat();
    properties.extend(SERVERS.map(|(_, listener)| (listener, "127.0.0.1:0")));
    properties.extend(methods.iter().map(|method| (method.as_str(), "BASIC")));
    properties.extend(["ottla.http.listener", "ottla.sql.postgres.listener"].map(|listener| (listener, "127.0.0.1:0")));
    with_node(&secured(SASL, &properties), |node| async move {
        eventually("the node is ready", async || address_of(&node, "REST proxy").is_some()).await;
        let servers = SERVERS.map(|(server, _)| address_of(&node, server).unwrap());
        let admin = Admin::connect(&login(&node, "PLAIN", "admin", "admin-secret")).await.unwrap();
        create(&admin, &["orders", "payments"]).await;
        let groups = allow("alice", Operation::Read, ResourceType::Group, "kitchen");
        add(&admin, &[allow("alice", Operation::Read, ResourceType::Topic, "orders"), groups]).await;
        scenario(node, servers).await;
    });
}

#[test]
fn the_registry_keeps_users_to_their_topics() {
    with_alice(|node, [registry, ..]| async move {
        let admin = User { server: registry, login: "admin:admin-secret" };
        let alice = User { server: registry, login: "alice:alice-secret" };
        for (subject, schema) in [("orders-value", "\"int\""), ("payments-value", "\"long\"")] {
            let body = json!({ "schema": schema });
            let registered = admin.send(&format!("POST /subjects/{subject}/versions"), JSON, &body).await;
            assert_eq!(registered.status, 200, "{registered:?}");
        }
        assert_eq!(admin.get("/subjects").await.json(), json!(["orders-value", "payments-value"]));
        assert_eq!(alice.get("/subjects").await.json(), json!(["orders-value"]));
        assert_eq!(alice.get("/schemas").await.json().as_array().unwrap().len(), 1);
        assert_eq!(alice.get("/subjects/orders-value/versions/latest").await.json()["id"], 1);
        assert_eq!((alice.get("/schemas/ids/1").await.status, alice.get("/config").await.status), (200, 200));
        let refused = alice.get("/subjects/payments-value/versions/latest").await;
        let message = "User is denied operation Read on Subject: payments-value";
        assert_eq!((refused.status, refused.json()), (403, json!({ "error_code": 40301, "message": message })));
        let schema = json!({ "schema": "\"int\"" });
        for (request, body) in [
            ("GET /schemas/ids/2", &Value::Null),
            ("POST /subjects/payments-value", &schema),
            ("POST /subjects/orders-value/versions", &schema),
            ("POST /compatibility/subjects/orders-value/versions/latest", &schema),
            ("DELETE /subjects/orders-value", &Value::Null),
            ("PUT /config/orders-value", &json!({ "compatibility": "NONE" })),
            ("PUT /config", &json!({ "compatibility": "NONE" })),
            ("PUT /mode", &json!({ "mode": "READONLY" })),
            ("GET /config/payments-value", &Value::Null),
        ] {
            alice.is_denied(request, JSON, body).await;
        }
        // An alias does not lead to a subject that its user may not read.
        let alias = json!({ "alias": "payments-value", "compatibility": "NONE" });
        assert_eq!(admin.send("PUT /config/orders-key", JSON, &alias).await.status, 200);
        alice.is_denied("GET /subjects/orders-key/versions/1", JSON, &Value::Null).await;
        eventually("the log names the principal", async || is_denied_in(&node)).await;
    });
}

#[test]
fn the_rest_proxy_has_the_permissions_of_its_user() {
    with_alice(|node, [_, proxy, _]| async move {
        let admin = User { server: proxy, login: "admin:admin-secret" };
        let alice = User { server: proxy, login: "alice:alice-secret" };
        let records = json!({ "records": [{ "value": "tea" }] });
        for topic in ["orders", "payments"] {
            let written = admin.send(&format!("POST /topics/{topic}"), RECORDS, &records).await;
            assert_eq!(written.status, 200, "{written:?}");
        }
        assert_eq!(alice.get("/topics").await.json(), json!(["orders"]));
        alice.is_denied("POST /topics/orders", RECORDS, &records).await;
        alice.is_denied("GET /topics/payments", JSON, &Value::Null).await;
        alice.is_denied("GET /topics/payments/keys/k", JSON, &Value::Null).await;
        assert_eq!(alice.get("/topics/orders/keys/k").await.json()["error_code"], 40404, "no record has the key");
        let clusters = alice.get("/v3/clusters").await.json();
        let cluster = clusters["data"][0]["cluster_id"].as_str().unwrap();
        let create = json!({ "topic_name": "new", "partitions_count": 1 });
        alice.is_denied(&format!("POST /v3/clusters/{cluster}/topics"), JSON, &create).await;
        alice.is_denied(&format!("GET /v3/clusters/{cluster}/acls"), JSON, &Value::Null).await;

        let settings = json!({ "name": "a", "format": "json", "auto.offset.reset": "earliest" });
        let created = alice.send("POST /consumers/kitchen", V2, &settings).await;
        assert_eq!(created.status, 200, "{created:?}");
        let instance = "/consumers/kitchen/instances/a";
        let read = async |topic: &str| {
            let partition = json!({ "partitions": [{ "topic": topic, "partition": 0 }] });
            let assigned = alice.send(&format!("POST {instance}/assignments"), V2, &partition).await;
            assert_eq!(assigned.status, 204, "{assigned:?}");
            alice.send(&format!("GET {instance}/records"), RECORDS, &Value::Null).await
        };
        eventually("alice reads orders", async || read("orders").await.body.contains("tea")).await;
        let others = admin.send(&format!("GET {instance}/records"), RECORDS, &Value::Null).await;
        assert_eq!(others.json()["error_code"], 40403, "an instance belongs to its user");
        let refused = read("payments").await;
        assert!(refused.status == 403 && !refused.body.contains("tea"), "{refused:?}");
        eventually("the log names the principal", async || is_denied_in(&node)).await;
    });
}

#[test]
fn statements_need_the_permissions_of_their_user() {
    with_alice(|node, [registry, _, sql]| async move {
        let admin = User { server: sql, login: "admin:admin-secret" };
        let alice = User { server: sql, login: "alice:alice-secret" };
        let source = |name: &str, topic: &str| {
            format!("CREATE STREAM {name} (item STRING) WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='JSON');")
        };
        let created = alice.sql(&source("o", "orders")).await;
        assert_eq!(created.status, 200, "{created:?}");
        let created = admin.sql(&format!("{} CREATE STREAM sums AS SELECT * FROM p;", source("p", "payments"))).await;
        assert_eq!(created.status, 200, "{created:?}");
        for stream in ["o", "p"] {
            let inserted = admin.sql(&format!("INSERT INTO {stream} VALUES ('tea');")).await;
            assert_eq!(inserted.status, 200, "{inserted:?}");
        }
        let select = |stream: &str| json!({ "sql": format!("SELECT * FROM {stream};") });
        let rows = alice.send("POST /query-stream", JSON, &select("o")).await;
        assert!(rows.status == 200 && rows.body.contains("tea"), "{rows:?}");
        alice.is_denied("POST /query-stream", JSON, &select("p")).await;
        for query in ["SELECT (SELECT COUNT(*) FROM p) FROM o;", "SELECT * FROM o WHERE item IN (SELECT item FROM p);"]
        {
            alice.is_denied("POST /query-stream", JSON, &json!({ "sql": query })).await;
        }
        let by_key = |topic: &str| json!({ "sql": format!("SELECT * FROM {topic} WHERE key = 'k';") });
        assert_eq!(alice.send("POST /query-stream", JSON, &by_key("orders")).await.status, 200);
        let unknown = alice.send("POST /query-stream", JSON, &by_key("payments")).await;
        assert!(unknown.status == 400 && unknown.body.contains("PAYMENTS does not exist."), "{unknown:?}");
        assert!(!unknown.body.contains("The topic payments"), "{unknown:?}");
        let described = alice.sql("DESCRIBE payments;").await;
        assert!(described.status == 400 && !described.body.contains("is a topic"), "{described:?}");
        let refused = alice.sql("INSERT INTO o VALUES ('milk');").await;
        let message = "Permission Write is missing for these topics: orders";
        assert_eq!((refused.status, &refused.json()["message"]), (403, &json!(message)), "{refused:?}");
        let views = "CREATE VIEW teas AS SELECT * FROM orders; CREATE VIEW rates AS SELECT 1 AS rate;";
        assert_eq!(admin.sql(views).await.status, 200);
        assert_eq!(admin.sql("CREATE TYPE address AS STRING;").await.status, 200);
        assert_eq!(alice.sql("CREATE TYPE address AS INT;").await.status, 400);
        let created = "CREATE TYPE amount AS INT; CREATE TYPE IF NOT EXISTS address AS INT; SHOW TYPES;";
        let types = alice.sql(created).await.json()[2]["types"].clone();
        assert_eq!([&types["AMOUNT"]["type"], &types["ADDRESS"]["type"]], ["INTEGER", "STRING"]);
        for statement in [
            &*source("q", "payments"),
            "DROP TYPE address;",
            "DROP VIEW teas;",
            "CREATE OR REPLACE VIEW teas AS SELECT 1;",
            "CREATE OR REPLACE VIEW rates AS SELECT 99 AS rate;",
            "CREATE TYPE text AS INT;",
            "CREATE TYPE numeric AS INT;",
            "CREATE STREAM own AS SELECT * FROM o;",
            "CREATE STREAM own AS SELECT * FROM p;",
            "CREATE MATERIALIZED VIEW own AS SELECT * FROM o;",
            "CREATE MATERIALIZED VIEW own AS SELECT unknown FROM p;",
            "EXPLAIN SELECT * FROM o UNION SELECT * FROM p;",
            "INSERT INTO p SELECT * FROM o;",
            "DESCRIBE p;",
            "DROP STREAM sums;",
            "TERMINATE ALL;",
            "ALTER SYSTEM 'ksql.streams.commit.interval.ms'='1000';",
            "SHOW CONNECTORS;",
        ] {
            alice.is_denied("POST /ksql", JSON, &json!({ "ksql": statement })).await;
        }
        alice.is_denied("POST /query", JSON, &json!({ "ksql": "PRINT payments FROM BEGINNING LIMIT 1;" })).await;
        alice.is_denied("POST /ksql/terminate", JSON, &json!({})).await;
        alice.is_denied("GET /status", JSON, &Value::Null).await;
        for (user, stream, status) in [(&alice, "O", 200), (&alice, "P", 404), (&admin, "P", 200)] {
            let command = user.get(&format!("/status/stream/%60{stream}%60/create")).await;
            assert_eq!(command.status, status, "{stream}: {command:?}");
        }
        assert!(!alice.get("/clusterStatus").await.body.contains("payments"));
        assert_eq!(alice.sql("SHOW TOPICS;").await.json()[0]["topics"].as_array().unwrap().len(), 1);
        let streams = alice.sql("SHOW STREAMS;").await.json();
        assert_eq!((&streams[0]["streams"][0]["name"], &streams[0]["streams"][1]), (&json!("O"), &Value::Null));
        assert_eq!(alice.sql("SHOW QUERIES;").await.json()[0]["queries"], json!([]));

        // The id of a schema does not show its columns.
        let secret = json!({ "type": "record", "name": "P", "fields": [{ "name": "card", "type": "string" }] });
        let body = json!({ "schema": secret.to_string() });
        let owner = User { server: registry, login: admin.login };
        let registered = owner.send("POST /subjects/payments-value/versions", JSON, &body).await;
        assert_eq!(registered.json(), json!({ "id": 1 }));
        let by_id = "CREATE STREAM x WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='AVRO', VALUE_SCHEMA_ID=1);";
        let refused = alice.sql(by_id).await;
        assert!(refused.status != 200 && refused.body.contains("User is denied operation Read"), "{refused:?}");

        // A push query ends with the permission of its user.
        let admin = Admin::connect(&login(&node, "PLAIN", "admin", "admin-secret")).await.unwrap();
        let push = json!({ "sql": "SELECT * FROM o EMIT CHANGES;" });
        let withdraw = async {
            eventually("the query runs", async || alice.sql("SHOW QUERIES;").await.body.contains("EMIT CHANGES")).await;
            let deny = AclBinding {
                permission_type: PermissionType::Deny.code(),
                ..allow("alice", Operation::Read, ResourceType::Topic, "orders")
            };
            add(&admin, &[deny]).await;
        };
        let (ended, ()) = tokio::join!(alice.send("POST /query-stream", JSON, &push), withdraw);
        assert!(ended.body.contains("Permission Read is missing"), "{ended:?}");
    });
}

/// A guess costs time, is counted and logged, and the cluster's own listener counts it as well.
#[test]
fn wrong_passwords_are_counted() {
    with_alice(|node, servers| async move {
        for (server, name) in servers.into_iter().zip(["schema registry", "REST proxy", "SQL server"]) {
            assert_eq!(get(server, "/").await.status, 401);
            for login in ["alice:guess", "nobody:alice-secret"] {
                let began = Instant::now();
                assert_eq!(User { server, login }.get("/").await.status, 401);
                assert!(began.elapsed() >= Duration::from_millis(100), "{:?}", began.elapsed());
            }
            let metrics = get(address(&node).unwrap(), "/metrics").await.body;
            let line = format!("ottla_http_server_failed_logins_total{{server=\"{name}\"}} 2");
            assert!(metrics.lines().any(|other| other == line), "{metrics}");
        }
        let log = node.server.log();
        assert!(log.contains("http_login_failed") && log.contains("authentication_failed") && !log.contains("guess"));
    });
}

/// The mechanism is that of the user's password.
#[test]
fn users_with_scram_log_in() {
    let mut properties = [&PLAIN[..], &AUTHORIZER].concat();
    properties[0] = ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512");
    properties.push(("ottla.rest.listener", "127.0.0.1:0"));
    properties.push(("ottla.rest.listener.authentication.method", "BASIC"));
    with_node(&secured(SASL, &properties), |node| async move {
        eventually("the node is ready", async || address_of(&node, "REST proxy").is_some()).await;
        let admin = Admin::connect(&login(&node, "PLAIN", "admin", "admin-secret")).await.unwrap();
        admin.set_password("carol", &"carol-secret".into(), &[ScramMechanism::Sha256], 4096).await.unwrap();
        let server = address_of(&node, "REST proxy").unwrap();
        for login in ["carol:carol-secret", "alice:alice-secret"] {
            let topics = User { server, login }.get("/topics").await;
            assert_eq!((topics.status, topics.json()), (200, json!([])), "{login}");
        }
        assert_eq!(User { server, login: "carol:alice-secret" }.get("/topics").await.status, 401);
    });
}

/// A node whose configuration has such lines starts, and its servers name the way out.
#[test]
fn servers_without_users_beside_an_authorizer_serve_nobody() {
    let mut properties = [&PLAIN[..], &AUTHORIZER].concat();
    properties.extend(SERVERS.map(|(_, listener)| (listener, "127.0.0.1:0")));
    with_node(&secured(SASL, &properties), |node| async move {
        eventually("the node is ready", async || address_of(&node, "REST proxy").is_some()).await;
        for (server, listener) in SERVERS {
            let refused = get(address_of(&node, server).unwrap(), "/").await;
            let way_out = format!("set {listener}.authentication.method=BASIC");
            assert!(refused.status == 401 && refused.body.contains(&way_out), "{refused:?}");
        }
    });
}

/// Writes a file of users with alice. Returns the path of the login configuration that names it.
fn file_of_users(directory: &Path) -> String {
    let path = |name: &str| directory.join(name).display().to_string();
    let module = "org.eclipse.jetty.jaas.spi.PropertyFileLoginModule";
    fs::write_atomically(path("users"), "alice: alice-secret\n").unwrap();
    fs::write_atomically(path("login"), format!("Rest {{ {module} required file=\"{}\"; }};", path("users"))).unwrap();
    path("login")
}

/// The REST proxy for the users of a file. It needs delegation tokens to connect as them.
fn for_users_of_a_file(logins: &str) -> [(&str, &str); 5] {
    [
        ("ottla.rest.listener", "127.0.0.1:0"),
        ("ottla.rest.listener.authentication.method", "BASIC"),
        ("ottla.rest.listener.authentication.realm", "Rest"),
        ("ottla.rest.listener.java.security.auth.login.config", logins),
        ("delegation.token.secret.key", "token-secret"),
    ]
}

#[test]
fn consumers_outlive_the_token_of_their_user() {
    let root = tempfile::tempdir().unwrap();
    let logins = file_of_users(root.path());
    let mut properties = [&PLAIN[..], &AUTHORIZER, &for_users_of_a_file(&logins)].concat();
    properties[0] = ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512");
    properties.push(("delegation.token.expiry.time.ms", "8000"));
    with_node(&secured(SASL, &properties), |node| async move {
        eventually("the node is ready", async || address_of(&node, "REST proxy").is_some()).await;
        let admin = Admin::connect(&login(&node, "PLAIN", "admin", "admin-secret")).await.unwrap();
        create(&admin, &["orders"]).await;
        let groups = allow("alice", Operation::Read, ResourceType::Group, "kitchen");
        add(&admin, &[allow("alice", Operation::Read, ResourceType::Topic, "orders"), groups]).await;
        let alice = User { server: address_of(&node, "REST proxy").unwrap(), login: "alice:alice-secret" };
        let settings = json!({ "name": "a", "format": "json" });
        let created = alice.send("POST /consumers/kitchen", V2, &settings).await;
        assert_eq!(created.status, 200, "{created:?}");
        let subscription = json!({ "topics": ["orders"] });
        let subscribed = alice.send("POST /consumers/kitchen/instances/a/subscription", V2, &subscription).await;
        assert_eq!(subscribed.status, 204, "{subscribed:?}");
        let mut tokens = BTreeSet::new();
        eventually("the first token has expired", async || {
            let records = alice.send("GET /consumers/kitchen/instances/a/records", RECORDS, &Value::Null).await;
            assert_eq!(records.status, 200, "{records:?}");
            tokens.extend(admin.describe_delegation_tokens(None).await.unwrap().into_iter().map(|token| token.id));
            tokens.len() == 3
        })
        .await;
    });
}

/// The cluster gives tokens only to clients with a login.
#[test]
fn users_of_a_file_need_a_login_between_the_nodes() {
    let root = tempfile::tempdir().unwrap();
    let logins = file_of_users(root.path());
    let mut properties = [&AUTHORIZER[..], &for_users_of_a_file(&logins)].concat();
    properties[1] = ("super.users", "User:ANONYMOUS");
    with_node(&secured("CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT", &properties), |node| async move {
        eventually("the node is ready", async || address_of(&node, "REST proxy").is_some()).await;
        let alice = User { server: address_of(&node, "REST proxy").unwrap(), login: "alice:alice-secret" };
        let refused = alice.get("/topics").await;
        assert!(refused.status == 401 && refused.body.contains("inter.broker.listener.name"), "{refused:?}");
        assert!(node.server.log().contains("http_server_closed"));
    });
}

/// A server that requires certificates is open for clients that have one. Their principal is that of the rules, also
/// where the server connects to the cluster as them.
#[test]
fn clients_with_certificates() {
    let root = tempfile::tempdir().unwrap();
    let directory = root.path().join("ca");
    let [(_, key_store), (_, trusted)] = certificates(&directory, "127.0.0.1");
    let issued = ottla(["security".as_ref(), "issue".as_ref(), directory.as_os_str(), "reports".as_ref()]);
    assert_eq!(issued.code, Some(0), "{}", issued.stderr);
    let (certificate, authority) = (directory.join("reports.pem").display().to_string(), trusted.clone());
    let names = SERVERS.map(|(_, listener)| {
        ["ssl.truststore.location", "ssl.client.authentication", "ssl.principal.mapping.rules"]
            .map(|name| format!("{listener}.{name}"))
    });
    let mut properties = [&PLAIN[..], &AUTHORIZER].concat();
    properties[0] = ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512");
    properties.extend([("ssl.keystore.location", &*key_store), ("delegation.token.secret.key", "token-secret")]);
    for ((_, listener), [trust_store, authentication, rules]) in SERVERS.iter().zip(&names) {
        properties.extend([
            (*listener, "https://127.0.0.1:0"),
            (trust_store, &trusted),
            (authentication, "REQUIRED"),
            (rules, "RULE:^CN=(.*?)$/$1/"),
        ]);
    }
    with_node(&secured(SASL, &properties), |node| async move {
        eventually("the node is ready", async || node.server.log().contains("REST proxy https://")).await;
        let admin = Admin::connect(&login(&node, "PLAIN", "admin", "admin-secret")).await.unwrap();
        create(&admin, &["orders", "payments"]).await;
        add(&admin, &[allow("reports", Operation::Read, ResourceType::Topic, "orders")]).await;
        let log = node.server.log();
        let ask = async |server: &str, key_store: Option<&str>, path: &str, body: Option<&Value>| {
            let (_, rest) = log.rsplit_once(&format!("{server} https://")).unwrap();
            let url = format!("https://{}", rest.split([',', ' ', '\n']).next().unwrap());
            let ssl = SslConfig::read(|name| match name {
                "ssl.truststore.location" => Some(authority.clone()),
                "ssl.keystore.location" => key_store.map(str::to_owned),
                _ => None,
            });
            let (method, body) = (if body.is_some() { Method::POST } else { Method::GET }, body.map(Value::to_string));
            let call = Call { method, path, body: body.as_deref(), media_type: JSON };
            let (status, body) = HttpClient::with_ssl(&url, None, &ssl).unwrap().send(&call).await?;
            Ok::<_, std::io::Error>((status, String::from_utf8(body).unwrap()))
        };
        let own = Some(certificate.as_str());
        for (server, _) in SERVERS {
            assert!(ask(server, None, "/", None).await.is_err(), "{server} without a certificate");
        }
        assert_eq!(ask("schema registry", own, "/subjects", None).await.unwrap(), (200, "[]".to_owned()));
        assert_eq!(ask("schema registry", own, "/subjects/payments-value/versions", None).await.unwrap().0, 403);
        let topics = tokio::join!(
            ask("REST proxy", own, "/topics", None),
            ask("REST proxy", own, "/topics", None),
            ask("REST proxy", own, "/topics", None)
        );
        for answer in [topics.0, topics.1, topics.2] {
            assert_eq!(answer.unwrap(), (200, "[\"orders\"]".to_owned()));
        }
        assert_eq!(admin.describe_delegation_tokens(None).await.unwrap().len(), 1, "requests of a user share a token");
        let print = json!({ "ksql": "PRINT payments;" });
        assert_eq!(ask("SQL", own, "/query", Some(&print)).await.unwrap().0, 403);
    });
}
