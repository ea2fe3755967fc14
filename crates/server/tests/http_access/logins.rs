//! Sessions of a node's console, and the end of a login.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::Admin;
use ottla_client::admin::acl::{Operation, ResourceType};
use ottla_env::net::TcpStream;
use ottla_env::{fs, time};
use ottla_http::basic_authorization;
use ottla_security::sasl::scram::ScramMechanism;
use serde_json::json;

use crate::config_effects::http_principals::{AUTHORIZER, SERVERS, add, address_of, allow, create, with_alice};
use crate::config_effects::sasl::{PLAIN, SASL, login};
use crate::config_effects::tls::secured;
use crate::support::http::{Answer, address, ask, get};
use crate::support::service::Service;
use crate::support::{eventually, with_node};

const PAGE: (&str, &str) = ("Accept", "text/html,*/*");

fn header<'a>(answer: &'a Answer, name: &str) -> Option<&'a str> {
    answer.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

/// Returns the cookie of a new session.
async fn log_in(console: SocketAddr, user: &str, password: &str) -> String {
    let answer = ask(console, "POST /login?to=%2Ftopics", &[], &format!("user={user}&password={password}")).await;
    assert_eq!((answer.status, header(&answer, "location")), (303, Some("/topics")), "{answer:?}");
    header(&answer, "set-cookie").unwrap().split(';').next().unwrap().to_owned()
}

#[test]
fn a_browser_logs_in_and_out_and_a_script_needs_no_session() {
    for method in ["NONE", "BASIC"] {
        let console = [("ottla.http.listener", "127.0.0.1:0"), ("ottla.http.listener.authentication.method", method)];
        with_node(&secured(SASL, &[&PLAIN[..], &console].concat()), |node| async move {
            let console = address(&node).unwrap();
            let page = ask(console, "GET /topics?a=b", &[PAGE], "").await;
            assert_eq!(header(&page, "location"), Some("/login?to=%2Ftopics%3Fa%3Db"), "{page:?}");
            assert!(ask(console, "GET /login", &[PAGE], "").await.body.contains("<form"));
            assert_eq!(get(console, "/assets/style.css").await.status, 200);
            assert!(header(&get(console, "/api/console").await, "www-authenticate").is_some());
            assert_eq!(ask(console, "POST /login", &[], "user=alice&password=wrong").await.status, 403);
            let other_site = [("Origin", "http://evil.example")];
            assert_eq!(ask(console, "POST /login", &other_site, "user=alice&password=alice-secret").await.status, 403);

            let (cookie, basic) =
                (log_in(console, "alice", "alice-secret").await, basic_authorization("alice:alice-secret"));
            let session = ("Cookie", cookie.as_str());
            for (credentials, has_session) in [(session, true), (("Authorization", &basic), false)] {
                let about = ask(console, "GET /api/console", &[credentials], "").await.json();
                assert_eq!((&about["user"], &about["has_session"]), (&json!("alice"), &json!(has_session)));
                assert_eq!(ask(console, "GET /topics", &[credentials, PAGE], "").await.status, 200);
            }
            assert_eq!(ask(console, "POST /logout", &[session], "").await.status, 200);
            let refused = ask(console, "GET /api/topics", &[session], "").await;
            assert_eq!((refused.status, header(&refused, "www-authenticate")), (401, None));
        });
    }
}

#[test]
fn the_metrics_show_what_the_acls_allow() {
    let console = [("ottla.http.listener", "127.0.0.1:0"), ("ottla.http.listener.authentication.skip.paths", "")];
    with_node(&secured(SASL, &[&PLAIN[..], &AUTHORIZER, &console].concat()), |node| async move {
        let admin = Admin::connect(&login(&node, "PLAIN", "admin", "admin-secret")).await.unwrap();
        create(&admin, &["orders", "payments"]).await;
        let (console, alice) = (address(&node).unwrap(), basic_authorization("alice:alice-secret"));
        let read = async |path: &str| ask(console, &format!("GET {path}"), &[("Authorization", &alice)], "").await;
        let refused = get(console, "/metrics").await;
        assert!(refused.status == 401 && refused.body.contains("skip.paths=/metrics"), "{refused:?}");
        for path in ["/metrics", "/api/live", "/api/clients"] {
            assert_eq!(read(path).await.status, 403, "{path}");
        }
        let cluster = allow("alice", Operation::Describe, ResourceType::Cluster, "kafka-cluster");
        add(&admin, &[cluster, allow("alice", Operation::Read, ResourceType::Topic, "orders")]).await;
        eventually("alice sees her topic", async || read("/metrics").await.body.contains("topic=\"orders\"")).await;
        assert!(!read("/metrics").await.body.contains("payments"));
        assert_eq!([read("/api/live").await.status, read("/api/clients").await.status], [200, 403]);
    });
    with_alice(|node, _| async move {
        let metrics = get(address(&node).unwrap(), "/metrics").await;
        assert!(metrics.body.contains("payments"), "a configured listener is scraped without a login: {metrics:?}");
    });
}

/// Starts a push query, and returns its connection once the response has begun.
async fn push_query(server: SocketAddr, login: &str) -> TcpStream {
    let body = json!({ "ksql": "PRINT orders;" }).to_string();
    let request = format!(
        "POST /query HTTP/1.1\r\nHost: localhost\r\nAuthorization: {login}\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let (stream, mut head) = (TcpStream::connect(server).await.unwrap(), [0; 12]);
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.read(&mut head).await.unwrap();
    assert_eq!(String::from_utf8_lossy(&head), "HTTP/1.1 200");
    stream
}

#[test]
fn a_removed_user_and_a_replaced_password_stop_working_everywhere() {
    let methods = SERVERS.map(|(_, listener)| format!("{listener}.authentication.method"));
    let mut properties = PLAIN.to_vec();
    properties[0] = ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512");
    properties.extend(SERVERS.map(|(_, listener)| (listener, "127.0.0.1:0")));
    properties.extend(methods.iter().map(|method| (method.as_str(), "BASIC")));
    properties.push(("ottla.http.listener", "127.0.0.1:0"));
    with_node(&secured(SASL, &properties), |node| async move {
        let admin = Admin::connect(&login(&node, "PLAIN", "admin", "admin-secret")).await.unwrap();
        create(&admin, &["orders"]).await;
        let scram = [ScramMechanism::Sha512];
        for user in ["removed", "replaced"] {
            admin.set_password(user, &"old".into(), &scram, 4096).await.unwrap();
        }
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).display().to_string();
        let write = |name: &str, text: &str| fs::write_atomically(path(name), text).unwrap();
        write("users", "removed: old\nreplaced: old\n");
        write("login.conf", &format!("R {{ PropertyFileLoginModule required file=\"{}\"; }};", path("users")));
        let (users, broker) = (path("users"), node.server.address());
        let properties = format!(
            "listeners=http://127.0.0.1:0\nclusters=c\ncluster.c.bootstrap.servers={broker}\nusers.file={users}\n\
             role.all.members=User:removed,User:replaced\n"
        );
        write("console.properties", &properties);
        let (_clusters, clusters) = Service::start(&format!("console {}", path("console.properties"))).await;
        let (_standalone, standalone) = Service::start(&format!(
            "rest-proxy -b {broker} --port 0 --set authentication.method=BASIC --set authentication.realm=R \
             --set java.security.auth.login.config={}",
            path("login.conf")
        ))
        .await;

        let ([registry, proxy, sql], console) =
            (SERVERS.map(|(name, _)| address_of(&node, name).unwrap()), address(&node).unwrap());
        let (mut requests, mut queries) = (Vec::new(), Vec::new());
        for user in ["removed", "replaced"] {
            let basic = basic_authorization(&format!("{user}:old"));
            let routes = [
                (console, "/api/topics"),
                (registry, "/subjects"),
                (proxy, "/topics"),
                (sql, "/info"),
                (standalone, "/metrics"),
            ];
            requests.extend(routes.map(|(server, path)| (server, path, ("Authorization", basic.clone()))));
            eventually("the node knows the user", async || {
                ask(console, "GET /api/topics", &[("Authorization", &basic)], "").await.status == 200
            })
            .await;
            for (server, path) in [(console, "/api/topics"), (clusters, "/clusters/c/api/console")] {
                requests.push((server, path, ("Cookie", log_in(server, user, "old").await)));
            }
            queries.push(push_query(sql, &basic).await);
        }
        let statuses = async || {
            let status = async |(server, path, (name, value)): &(SocketAddr, &str, (&str, String))| {
                ask(*server, &format!("GET {path}"), &[(*name, value.as_str())], "").await.status
            };
            join_all(requests.iter().map(status)).await
        };
        assert_eq!(statuses().await, vec![200; requests.len()], "{requests:?}");

        admin.remove_credentials("removed", &scram).await.unwrap();
        admin.set_password("replaced", &"new".into(), &scram, 4096).await.unwrap();
        write("users", "replaced: new\n");
        let ended = async {
            eventually("all requests are refused", async || statuses().await.iter().all(|status| *status == 401)).await;
            for query in &queries {
                while query.read(&mut [0; 1024]).await.is_ok_and(|bytes| bytes > 0) {}
            }
        };
        time::timeout(Duration::from_secs(60), ended).await.expect("the logins and the queries end within a minute");
        for server in [console, clusters] {
            log_in(server, "replaced", "new").await;
        }
    });
}
