//! `ottla console FILE`: several clusters behind one login.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ottla_console::actions;
use ottla_env::{fs, time};
use ottla_http::{
    Handler, HttpConfig, HttpServer, Incoming, Query, Reply, Request, StatusCode, header, json, read_body,
};
use ottla_security::sha256;
use ottla_testkit::process::Program;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::command_line::Running;
use crate::kafka;
use crate::support::http::{Answer, ask};
use crate::support::{Node, eventually, ottla, with_node};

/// Starts a console for the clusters `prod` and `test`.
async fn console(dir: &Path, nodes: [&Node; 2], more: &str) -> (Running, SocketAddr) {
    let [prod, test] = nodes.map(|node| node.server.address());
    let file = dir.join("console.properties");
    let clusters = format!(
        "clusters=prod,test\ncluster.prod.bootstrap.servers={prod}\ncluster.test.bootstrap.servers={test}\n\
         listeners=http://127.0.0.1:0\n{more}"
    );
    fs::write_atomically(&file, clusters).unwrap();
    let console = Running::start(&["console", &file.display().to_string()]);
    let address = listening(&console).await;
    (console, address)
}

/// The address of a server, from its log.
async fn listening(server: &Running) -> SocketAddr {
    let address = || {
        let log = server.told();
        let (line, _) = log.split_once("ready: listening on http://")?.1.split_once('\n')?;
        line.trim_end_matches(|c: char| !c.is_ascii_digit()).parse().ok()
    };
    eventually("the address", async || address().is_some()).await;
    address().unwrap()
}

fn header_of<'a>(answer: &'a Answer, name: &str) -> Vec<&'a str> {
    let lines = answer.head.lines().filter_map(|line| line.split_once(": "));
    lines.filter(|(of, _)| of.eq_ignore_ascii_case(name)).map(|(_, value)| value).collect()
}

/// `name=value` of the cookie that a response sets.
fn cookie(answer: &Answer, name: &str) -> String {
    let mut cookies = header_of(answer, "set-cookie").into_iter().filter(|cookie| cookie.starts_with(name));
    let cookie = cookies.next().unwrap_or_else(|| panic!("no {name}: {answer:?}"));
    assert!(cookie.contains("HttpOnly") && cookie.contains("SameSite=Lax"), "{cookie}");
    cookie.split(';').next().unwrap().to_owned()
}

async fn log_in(http: SocketAddr, user: &str) -> String {
    let entered =
        ask(http, "POST /login?to=%2Fclusters%2Fprod%2Ftopics", &[], &format!("user={user}&password=p%26w")).await;
    assert_eq!((entered.status, header_of(&entered, "location")), (303, vec!["/clusters/prod/topics"]), "{entered:?}");
    cookie(&entered, "ottla-session")
}

/// Asks for an address of a cluster's JSON, with a session.
async fn asked(http: SocketAddr, session: &str, line: &str, body: &Value) -> Answer {
    let (method, path) = line.split_once(' ').unwrap();
    let (cluster, path) = path.split_once('/').unwrap();
    let headers = [("Cookie", session), ("Content-Type", "application/json")];
    let body = if method == "POST" { body.to_string() } else { String::new() };
    ask(http, &format!("{method} /clusters/{cluster}/api/{path}"), &headers, &body).await
}

#[test]
fn roles_hold_per_cluster_and_topic_and_changes_are_written_down() {
    with_node(&[], |prod| async move {
        let test = Node::start(&[]).await;
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).display().to_string();
        fs::write_atomically(path("users"), "ada: p&w,admins\nbob: p&w,dev\neve: p&w\n").unwrap();
        let more = format!(
            "users.file={}\naudit.file={}\nrole.admins.members=Group:admins\nrole.admins.actions=*\n\
             role.dev.members=Group:dev\nrole.dev.clusters=test\nrole.dev.topics=orders*\nrole.dev.actions=read,produce_records\n\
             role.guests.members=User:eve\nrole.guests.clusters=test\nrole.guests.actions=describe_console\n",
            path("users"),
            path("audit")
        );
        let (_console, http) = console(dir.path(), [&prod, &test], &more).await;

        assert_eq!(ask(http, "GET /clusters/prod/api/topics", &[], "").await.status, 401);
        let page = ask(http, "GET /clusters/prod/topics?q=a", &[], "").await;
        assert_eq!(header_of(&page, "location"), ["/login?to=%2Fclusters%2Fprod%2Ftopics%3Fq%3Da"]);
        assert_eq!(ask(http, "POST /login", &[], "user=ada&password=guess").await.status, 403);
        let strange = [("Origin", "http://evil.example")];
        assert_eq!(ask(http, "POST /login", &strange, "user=ada&password=p%26w").await.status, 403);

        let (ada, bob, eve) = (log_in(http, "ada").await, log_in(http, "bob").await, log_in(http, "eve").await);
        let known = asked(http, &ada, "GET prod/console", &Value::Null).await.json();
        assert_eq!((&known["user"], &known["clusters"]), (&json!("ada"), &json!(["prod", "test"])), "{known}");
        let create = |topic: &str| json!({ "topic": topic, "partitions": 1 });
        assert_eq!(asked(http, &ada, "POST prod/topics", &create("payments")).await.status, 200);
        assert_eq!(asked(http, &ada, "POST test/topics", &create("orders")).await.status, 200);
        let of_test = asked(http, &bob, "GET test/topics", &Value::Null).await.json();
        assert!(of_test.to_string().contains("orders") && !of_test.to_string().contains("payments"), "{of_test}");

        assert_eq!(asked(http, &bob, "GET prod/topics", &Value::Null).await.status, 404, "bob does not see prod");
        assert_eq!(asked(http, &bob, "GET test/topics/orders", &Value::Null).await.status, 200);
        assert_eq!(asked(http, &bob, "GET test/topics/payments/records", &Value::Null).await.status, 403);
        assert_eq!(asked(http, &bob, "GET test/doctor", &Value::Null).await.status, 403, "bob has only some topics");
        assert_eq!(asked(http, &ada, "GET test/doctor", &Value::Null).await.status, 200);
        let refused = asked(http, &bob, "POST test/topics/orders/delete", &json!({})).await;
        assert!(refused.status == 403 && refused.body.contains("no role of bob in cluster test"), "{refused:?}");

        for action in actions::all().filter(|action| action.name != "describe_console") {
            let Some((method, route)) = action.method_and_path() else { continue };
            let path: Vec<&str> =
                route.split('/').map(|part| if part.starts_with('{') { "orders" } else { part }).collect();
            let line = format!("{method} test{}", path.join("/"));
            let answer = asked(http, &eve, &line, &json!({ "topic": "orders" })).await;
            assert_eq!(answer.status, 403, "{}: {answer:?}", action.name);
        }

        let log = fs::read_to_string(path("audit")).unwrap();
        let lines: Vec<Value> = log.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        let short =
            |line: &Value| ["user", "cluster", "action", "outcome"].map(|name| line[name].as_str().unwrap().to_owned());
        let first: Vec<_> = lines.iter().take(5).map(short).collect();
        let expected = [
            ["ada", "prod", "create_topic", "begun"],
            ["ada", "prod", "create_topic", "done"],
            ["ada", "test", "create_topic", "begun"],
            ["ada", "test", "create_topic", "done"],
            ["bob", "test", "delete_topic", "failed"],
        ];
        assert_eq!(first, expected);
        assert_eq!((&lines[0]["parameters"]["topic"], &lines[0]["address"]), (&json!("payments"), &json!("127.0.0.1")));

        test.create("salaries", &[]).await;
        test.fill("salaries", 1, 100).await;
        let largest = "GET test/topics?limit=9&counts=1&hide_underscore=1&sort=size&descending=1";
        let listed = asked(http, &bob, largest, &Value::Null).await.json();
        assert_eq!(listed["topics"][0]["partitions"], 1, "{listed}");
        assert_eq!(listed["topics"][1], json!({ "name": "salaries", "internal": false, "configs": null }));
        let dirs = asked(http, &bob, "GET test/log-dirs", &Value::Null).await.body;
        assert!(dirs.contains("orders") && !dirs.contains("salaries"), "{dirs}");
        let totals = asked(http, &bob, "GET test/log-dirs?by_topic=1", &Value::Null).await;
        assert!(!totals.body.contains("salaries") && totals.json()["hidden_topics"].as_u64() >= Some(1), "{totals:?}");
        let found = asked(http, &bob, "GET test/search?contains=r", &Value::Null).await.json()["results"].take();
        assert_eq!(found[0]["names"], json!(["orders"]), "{found}");
        assert_eq!(found[0]["warning"], "your roles exclude some topics");
        assert_eq!([&found[3]["not_searched"], &found[4]["not_searched"]], ["your roles do not allow it"; 2]);
        let map = asked(http, &bob, "GET test/cluster?map=1", &Value::Null).await;
        assert!(map.body.contains("orders") && !map.body.contains("salaries"), "{map:?}");
        assert!(map.json()["hidden_topics"].as_u64() >= Some(1), "{map:?}");
        for (topic, status) in [("orders", 200), ("salaries", 403)] {
            let line = format!("GET test/topics/{topic}/partitions/0");
            assert_eq!(asked(http, &bob, &line, &Value::Null).await.status, status, "{topic}");
        }

        let left = ask(http, "POST /logout", &[("Cookie", &ada)], "").await;
        assert_eq!(left.status, 200);
        assert_eq!(asked(http, &ada, "GET prod/topics", &Value::Null).await.status, 401);
    });
}

/// Without logins everybody may create a topic. The audit log is a topic of the cluster `test`.
async fn create_a_topic(nodes: [&Node; 2]) {
    let dir = tempfile::tempdir().unwrap();
    let (_console, http) = console(dir.path(), nodes, "audit.topic=audit\naudit.cluster=test\n").await;
    let start = ask(http, "GET /", &[], "").await;
    assert_eq!((start.status, header_of(&start, "location")), (303, vec!["/clusters/prod/"]));
    let created = asked(http, "", "POST test/topics", &json!({ "topic": "orders", "partitions": 2 })).await;
    assert_eq!(created.status, 200, "{created:?}");
    eventually("the topic", async || asked(http, "", "GET test/topics/orders", &Value::Null).await.status == 200).await;
    let log = asked(http, "", "GET test/topics/audit/records?from=earliest", &Value::Null).await;
    let outcomes = ["begun", "done"].map(|outcome| log.body.contains(outcome));
    assert!(outcomes == [true; 2] && log.body.contains("create_topic"), "{log:?}");
}

#[test]
fn the_audit_log_can_be_a_topic() {
    with_node(&[], |node| async move { create_a_topic([&node, &node]).await });
}

#[test]
#[ignore = "deep: starts Apache Kafka"]
fn apache_kafka_can_be_one_of_the_clusters() {
    let Some(program) = kafka::server("a console for Apache Kafka") else { return };
    with_node(&[], |node| async move {
        let other = Node::start_program(Program::Kafka(program), kafka::ONE_NODE).await;
        create_a_topic([&node, &other]).await;
    });
}

/// An identity provider for one person. It has the nonce and the challenge of the last login.
struct Issuer {
    key: EcdsaKeyPair,
    begun: Mutex<(String, String)>,
    scheme: &'static str,
    /// The UserInfo response; null for an outage.
    info: Mutex<Value>,
}

impl Issuer {
    fn new() -> Self {
        let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let key = EcdsaKeyPair::generate_pkcs8(algorithm, &SystemRandom::new()).unwrap();
        Self {
            key: EcdsaKeyPair::from_pkcs8(algorithm, key.as_ref()).unwrap(),
            begun: Mutex::default(),
            scheme: "http",
            info: Mutex::default(),
        }
    }

    fn keys(&self) -> Value {
        let point = self.key.public_key().as_ref();
        let [x, y] = [&point[1..33], &point[33..]].map(|half| URL_SAFE_NO_PAD.encode(half));
        json!({ "keys": [{ "kty": "EC", "crv": "P-256", "kid": "1", "x": x, "y": y }] })
    }

    fn token(&self, url: &str, nonce: &str) -> String {
        let now = time::wall_clock_ms() / 1000;
        let claims = json!({
            "iss": url, "aud": "console", "sub": "7", "name": "ada", "groups": ["admins"],
            "email": "ada@example.com", "iat": now, "exp": now + 60, "nonce": nonce,
        });
        let header = json!({ "alg": "ES256", "kid": "1" });
        let [header, claims] = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
        let signed = format!("{header}.{claims}");
        let signature = self.key.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

impl Handler for Issuer {
    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        let url = format!("{}://{}", self.scheme, request.headers()[header::HOST].to_str().unwrap());
        let path = request.uri().path().to_owned();
        let answer = match path.as_str() {
            "/.well-known/openid-configuration" => json!({
                "issuer": url,
                "authorization_endpoint": format!("{url}/authorize"),
                "token_endpoint": format!("{url}/token"),
                "jwks_uri": format!("{url}/keys"),
                "userinfo_endpoint": format!("{url}/info"),
            }),
            "/keys" => self.keys(),
            "/info" if self.info.lock().is_null() => return json(StatusCode::SERVICE_UNAVAILABLE, &Value::Null),
            "/info" if request.headers()[header::AUTHORIZATION] == "Bearer access" => self.info.lock().clone(),
            _ => {
                let is_console = request.headers()[header::AUTHORIZATION] == "Basic Y29uc29sZTpzM2NyZXQ=";
                let body = read_body(request.into_body(), 4096).await.unwrap();
                let form = Query::parse(std::str::from_utf8(&body).ok()).unwrap();
                let (nonce, challenge) = self.begun.lock().clone();
                let proof = URL_SAFE_NO_PAD.encode(sha256(form.get("code_verifier").unwrap().as_bytes()));
                if !is_console || proof != challenge || form.get("code") != Some("c0de") {
                    return json(StatusCode::BAD_REQUEST, &json!({ "error": "invalid_grant" }));
                }
                json!({ "id_token": self.token(&url, &nonce), "access_token": "access" })
            }
        };
        json(StatusCode::OK, &answer)
    }
}

#[test]
fn an_identity_provider_logs_people_in() {
    with_node(&[], |prod| async move {
        let issuer = Arc::new(Issuer::new());
        let own = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))];
        let provider = HttpServer::start("issuer", own, Arc::clone(&issuer)).await.unwrap();
        let dir = tempfile::tempdir().unwrap();
        let more = format!(
            "oidc.issuer=http://{}\noidc.client.id=console\noidc.client.secret=s3cret\noidc.user.claim=name\n\
             role.admins.members=Group:admins\nrole.admins.actions=*\n",
            provider.address()
        );
        let (_console, http) = console(dir.path(), [&prod, &prod], &more).await;

        let begin = async || {
            let begun = ask(http, "GET /login?to=%2Fclusters%2Ftest%2Fgroups", &[], "").await;
            let location = header_of(&begun, "location")[0].to_owned();
            let (page, query) = location.split_once('?').unwrap();
            assert_eq!((begun.status, page), (303, format!("http://{}/authorize", provider.address()).as_str()));
            let query = Query::parse(Some(query)).unwrap();
            let given = |name: &str| query.get(name).unwrap().to_owned();
            assert_eq!(given("redirect_uri"), format!("http://{http}/login/callback"));
            *issuer.begun.lock() = (given("nonce"), given("code_challenge"));
            (format!("GET /login/callback?code=c0de&state={}", given("state")), cookie(&begun, "ottla-login"))
        };
        let (back, browser) = begin().await;
        assert_eq!(ask(http, &back, &[], "").await.status, 403, "the link was opened in another browser");
        assert_eq!(ask(http, &back, &[("Cookie", &browser)], "").await.status, 403, "a state is valid once");

        let (back, browser) = begin().await;
        issuer.begun.lock().0 = "another".to_owned();
        let refused = ask(http, &back, &[("Cookie", &browser)], "").await;
        assert!(refused.status == 403 && refused.body.contains("another login"), "{refused:?}");

        let (back, browser) = begin().await;
        let entered = ask(http, &back, &[("Cookie", &browser)], "").await;
        assert_eq!(
            (entered.status, header_of(&entered, "location")),
            (303, vec!["/clusters/test/groups"]),
            "{entered:?}"
        );
        let session = cookie(&entered, "ottla-session");
        let known = asked(http, &session, "GET test/console", &Value::Null).await.json();
        assert_eq!((&known["user"], &known["cluster"]), (&json!("ada"), &json!("test")), "{known}");
        provider.stop().await;
    });
}

#[test]
fn a_provider_with_a_private_ca_completes_its_token_with_user_info() {
    with_node(&[], |prod| async move {
        let dir = tempfile::tempdir().unwrap();
        let [(key_store, key), (_, authority)] = crate::secured::certificates(&dir.path().join("tls"), "127.0.0.1");
        let mut listener = HttpConfig::new(0);
        listener.set("listeners", "https://127.0.0.1:0").unwrap();
        listener.set(key_store, &key).unwrap();
        let issuer = Arc::new(Issuer { scheme: "https", ..Issuer::new() });
        let sockets = listener.addresses().await.unwrap();
        let provider = HttpServer::start("issuer", sockets, Arc::clone(&issuer)).await.unwrap();
        let more = format!(
            "oidc.issuer=https://{}\noidc.client.id=console\noidc.client.secret=s3cret\noidc.user.claim=email\n\
             oidc.scopes=email\noidc.groups.claim=realm_access.roles\nrole.ops.members=Group:ops\n",
            provider.address()
        );
        let (_untrusting, http) = console(dir.path(), [&prod, &prod], &more).await;
        assert_eq!(ask(http, "GET /login", &[], "").await.status, 403);
        let more = format!("{more}ssl.truststore.location={authority}\n");
        let (log, http) = console(dir.path(), [&prod, &prod], &more).await;
        let log_in = async |outcome: &str, info: Value| {
            let begun = ask(http, "GET /login", &[], "").await;
            assert_eq!(begun.status, 303, "{begun:?}");
            let query = Query::parse(header_of(&begun, "location")[0].split('?').nth(1)).unwrap();
            let given = |name: &str| query.get(name).unwrap().to_owned();
            assert_eq!(given("scope"), "openid email");
            *issuer.begun.lock() = (given("nonce"), given("code_challenge"));
            *issuer.info.lock() = info;
            let back = format!("GET /login/callback?{outcome}&state={}", given("state"));
            ask(http, &back, &[("Cookie", &cookie(&begun, "ottla-login"))], "").await
        };
        for (outcome, info, cause) in [
            ("code=other", Value::Null, "invalid_grant"),
            ("error=invalid_scope&error_description=not%0As3cret", Value::Null, "invalid_scope not [hidden]"),
            ("code=c0de", Value::Null, "status 503"),
            ("code=c0de", json!({ "sub": "7", "email_verified": false }), "not verified"),
            ("code=c0de", json!({ "sub": "8", "email_verified": true }), "another user"),
        ] {
            let refused = log_in(outcome, info).await;
            assert!(refused.status == 403 && refused.body.contains(cause), "{refused:?}");
        }
        log.says("invalid_grant").await;
        for (access, status) in [(json!({ "roles": ["ops"] }), 200), (Value::Null, 404)] {
            let info = json!({ "sub": "7", "email_verified": true, "realm_access": access });
            let session = cookie(&log_in("code=c0de", info).await, "ottla-session");
            assert_eq!(asked(http, &session, "GET test/console", &Value::Null).await.status, status);
        }
        log.says("no claim realm_access.roles").await;
        provider.stop().await;
    });
}

/// A server whose errors quote the credentials of the request.
struct Echo;

impl Handler for Echo {
    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        let quoted = format!("{} {}", request.uri(), request.headers()["x-tenant"].to_str().unwrap());
        json(StatusCode::SERVICE_UNAVAILABLE, &json!(quoted))
    }
}

#[test]
fn secrets_of_connectors_reach_neither_readers_nor_logs() {
    with_node(&[], |node| async move {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).display().to_string();
        let own = vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))];
        let echo = HttpServer::start("echo", own, Arc::new(Echo)).await.unwrap();
        let worker = crate::console_pages::worker(&node, 0, dir.path()).await;
        let url = format!("http://{}", listening(&worker).await);
        fs::write_atomically(path("users"), "ada: p&w\nbob: p&w\n").unwrap();
        let more = format!(
            "users.file={}\naudit.file={}\ncluster.prod.connect.url={url}\nrole.admins.members=User:ada\n\
             role.admins.actions=*\nrole.readers.members=User:bob\n",
            path("users"),
            path("audit")
        );
        let (_console, http) = console(dir.path(), [&node, &node], &more).await;
        let (ada, bob) = (log_in(http, "ada").await, log_in(http, "bob").await);
        node.create("events", &[]).await;
        node.fill("events", 1, 1).await;
        let save =
            async |config: &Value| asked(http, &ada, "POST prod/connectors/c", &json!({ "config": config })).await;
        let describe = async |user: &str| asked(http, user, "GET prod/connectors/c", &Value::Null).await;
        let config = json!({
            "name": "c", "connector.class": "HttpSink", "topics": "events", "http.authorization.type": "none",
            "http.url": format!("http://{}/in/Zx81-path?sig=Zx81-query", echo.address()), "retry.backoff.ms": "1",
            "http.headers.additional": "X-Tenant:Zx81-header", "ottla.task.restart.enable": "false",
        });
        let saved = save(&config).await;
        assert_eq!(saved.status, 200, "{saved:?}");
        eventually("the trace", async || describe(&bob).await.body.contains("status 503")).await;
        let seen = describe(&bob).await.json();
        assert_eq!(seen["secret_properties"], json!(["http.headers.additional", "http.url"]));
        let refused = save(&seen["config"]).await;
        assert!(refused.status == 400 && refused.body.contains("placeholder"), "{refused:?}");
        assert_eq!(describe(&ada).await.json()["config"], config);

        for class in ["JdbcSource", "Unknown"] {
            let config =
                json!({ "connector.class": class, "query.masked": "Zx81", "topic.prefix": format!("of{class}") });
            assert_eq!(save(&config).await.status, 400);
        }
        for (name, value) in [("http.url", "htp:/u:Zx81@127.0.0.1:1 x"), ("tasks.max", "x")] {
            let mut malformed = config.clone();
            malformed["http.headers.additional"] = json!("Zx81-unnamed");
            malformed[name] = json!(value);
            assert_eq!(save(&malformed).await.status, 400);
        }
        let audit = fs::read_to_string(path("audit")).unwrap();
        assert!(audit.contains("ofJdbcSource") && !audit.contains("ofUnknown"), "{audit}");
        worker.says("retrying a request").await;
        worker.says("connector or task failed").await;
        let status = ask(listening(&worker).await, "GET /connectors/c/status", &[], "").await;
        for text in [seen.to_string(), audit, worker.told(), status.body] {
            assert!(text.contains("[hidden]") && !text.contains("Zx81"), "{text}");
        }

        let bootstrap = node.server.address().to_string();
        for (tasks, code, start) in
            [("tasks.max=1", 0, "The configuration is valid"), ("tasks.max=x", 1, "PROPERTY   ERROR\ntasks.max")]
        {
            let flags = ["--config", "topics=a", "--config", tasks, "--connect", &url, "-b", &bootstrap];
            let checked = ottla(["connector", "check", "FileStreamSink"].into_iter().chain(flags));
            assert!(checked.code == Some(code) && checked.stdout.starts_with(start), "{}", checked.stdout);
        }
        echo.stop().await;
    });
}
