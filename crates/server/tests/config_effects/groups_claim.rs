//! ACLs for the groups in a token, on Kafka listeners and HTTP servers.

use std::sync::Arc;

use ottla_client::Admin;
use ottla_client::admin::acl::{AclBinding, Operation, PermissionType, ResourceType};
use ottla_env::task::Runtime;
use ottla_env::{fs, time};
use ottla_http::basic_authorization;
use ottla_protocol::ErrorCode;
use ottla_security::ClientSecurity;
use ottla_testkit::fixture::VOTERS;
use ottla_testkit::process::{Program, Server};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::bearer::{HEADER, Provider};
use super::http_principals::{AUTHORIZER, SERVERS, add, address_of, allow, create};
use super::sasl::{PLAIN, SASL, login};
use super::tls::secured;
use crate::secured::start;
use crate::support::http::{address, ask, send_as};
use crate::support::service::Service;
use crate::support::{Node, binary, eventually, with_node};

const CLAIM: (&str, &str) = ("listener.name.clients.ottla.oauthbearer.groups.claim.name", "groups");

struct Issuer {
    provider: Arc<Provider>,
    url: String,
    _keys: NamedTempFile,
}

impl Issuer {
    fn new() -> Self {
        let (provider, keys) = (Provider::new(), NamedTempFile::new().unwrap());
        fs::write_atomically(keys.path(), provider.keys()).unwrap();
        Self { provider, url: format!("file:{}", keys.path().display()), _keys: keys }
    }

    fn properties(&self) -> Vec<(&str, &str)> {
        secured(
            SASL,
            &[
                ("sasl.enabled.mechanisms", "PLAIN,OAUTHBEARER"),
                PLAIN[1],
                PLAIN[2],
                AUTHORIZER[0],
                ("super.users", "User:admin;User:ANONYMOUS"),
                ("delegation.token.secret.key", "token-secret"),
                ("sasl.oauthbearer.jwks.endpoint.url", &self.url),
                ("sasl.oauthbearer.expected.audience", "kafka"),
                ("sasl.oauthbearer.expected.issuer", "id"),
            ],
        )
    }

    fn token(&self, groups: &[&str]) -> String {
        let now = time::wall_clock_ms() / 1000;
        self.provider.sign(
            HEADER,
            &json!({ "sub": "dana", "iss": "id", "aud": "kafka", "iat": now, "exp": now + 600, "groups": groups }),
        )
    }

    fn header(&self, groups: &[&str]) -> String {
        format!("Bearer {}", self.token(groups))
    }

    async fn connect(&self, node: &Node, groups: &[&str]) -> (Admin, Arc<ClientSecurity>) {
        let (mut config, security) = (node.client(), Arc::new(ClientSecurity::default()));
        security.set_bearer_token(self.token(groups).into());
        config.security.set_security(Some(Arc::clone(&security)));
        (Admin::connect(&config).await.unwrap(), security)
    }
}

fn acl(group: &str, permission: PermissionType) -> AclBinding {
    let acl = allow("", Operation::All, ResourceType::Topic, "orders");
    AclBinding { principal: format!("Group:{group}"), permission_type: permission.code(), ..acl }
}

/// Allows the group `sales` everything on `orders`, and denies it to `interns`.
async fn grant(node: &Node) -> Admin {
    let admin = Admin::connect(&login(node, "PLAIN", "admin", "admin-secret")).await.unwrap();
    let acls = [acl("sales", PermissionType::Allow), acl("interns", PermissionType::Deny)];
    add(&admin, &acls).await;
    eventually("the ACLs apply", async || !admin.describe_acls(&acls[1].to_filter()).await.unwrap().is_empty()).await;
    admin
}

/// Starts a voter without the claim and a broker with it.
async fn two_nodes(issuer: &Issuer, of_voter: &[(&str, &str)]) -> [Node; 2] {
    let of_broker = [
        CLAIM,
        ("node.id", "2"),
        ("process.roles", "broker"),
        ("listeners", "CLIENTS://127.0.0.1:{port}"),
        ("connections.max.reauth.ms", "2000"),
    ];
    let mut servers = Vec::new();
    for own in [of_voter, &of_broker] {
        let properties = [&issuer.properties(), own, &[VOTERS]].concat();
        servers.push(Server::new(Program::Ottla(binary()), &properties).await.unwrap());
    }
    start(&mut servers).await;
    std::array::from_fn(|_| Node { server: servers.remove(0) })
}

#[test]
fn group_acls_apply_on_brokers_and_controllers() {
    Runtime::new(2).unwrap().block_on(async {
        let (issuer, listener) = (Issuer::new(), "CONTROLLER://127.0.0.1:{port}");
        let controller = [("process.roles", "controller"), ("listeners", listener), ("advertised.listeners", listener)];
        let [_controller, node] = two_nodes(&issuer, &controller).await;
        grant(&node).await;
        let (member, security) = issuer.connect(&node, &["sales"]).await;
        create(&member, &["orders"]).await;
        for groups in [&[][..], &["Sales"], &["sales", "interns"]] {
            let (user, _) = issuer.connect(&node, groups).await;
            let deleted = user.delete_topics(&["orders".to_owned()]).await.unwrap().remove("orders").unwrap();
            assert_eq!(deleted.unwrap_err().code(), Some(ErrorCode::TopicAuthorizationFailed), "{groups:?}");
            assert_eq!(user.create_delegation_token(None, &[], None).await.is_err(), groups.contains(&"interns"));
        }
        let sees_topic = async || !member.list_topics().await.unwrap().is_empty();
        eventually("the member sees the topic", &sees_topic).await;
        security.set_bearer_token(issuer.token(&[]).into());
        eventually("the next token replaces the groups", async || !sees_topic().await).await;
    });
}

#[test]
fn a_group_cannot_be_denied_while_a_broker_ignores_groups() {
    Runtime::new(2).unwrap().block_on(async {
        let issuer = Issuer::new();
        let [_voter, node] = two_nodes(&issuer, &[]).await;
        let admin = Admin::connect(&login(&node, "PLAIN", "admin", "admin-secret")).await.unwrap();
        eventually("both brokers are known", async || admin.describe_cluster().await.unwrap().brokers.len() == 2).await;
        add(&admin, &[acl("sales", PermissionType::Allow)]).await;
        let error = admin.create_acls(&[acl("interns", PermissionType::Deny)]).await.unwrap().remove(0).unwrap_err();
        assert!(error.to_string().contains("broker 1 would ignore"), "{error}");
    });
}

#[test]
fn embedded_servers_accept_the_same_tokens() {
    let (issuer, stranger) = (&Issuer::new(), &Issuer::new());
    let listeners = [SERVERS[0].1, SERVERS[1].1, SERVERS[2].1, "ottla.http.listener"];
    let methods = listeners.map(|listener| format!("{listener}.authentication.method"));
    let mut properties = [issuer.properties(), vec![CLAIM]].concat();
    properties.extend(listeners.map(|listener| (listener, "127.0.0.1:0")));
    properties.extend(methods.iter().map(|method| (method.as_str(), "BASIC,BEARER")));
    with_node(&properties, |node| async move {
        eventually("the node is ready", async || address_of(&node, "REST proxy").is_some()).await;
        let [registry, proxy, sql] = SERVERS.map(|(server, _)| address_of(&node, server).unwrap());
        let admin = grant(&node).await;
        create(&admin, &["orders"]).await;
        let schema = json!({ "type": "record", "name": "order", "fields": [{ "name": "a", "type": "int" }] });
        let statement = "CREATE OR REPLACE STREAM s WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='AVRO');";
        for (server, request, body) in [
            (registry, "POST /subjects/orders-value/versions", json!({ "schema": schema.to_string() })),
            (proxy, "GET /topics/orders/partitions/0/offsets", Value::Null),
            (sql, "POST /ksql", json!({ "ksql": statement })),
            (address(&node).unwrap(), "GET /api/topics/orders/records", Value::Null),
        ] {
            for (login, statuses) in [
                (issuer.header(&["sales"]), 200..=200),
                // The proxy and the SQL server report a resource that the user cannot see as missing.
                (issuer.header(&["sales", "interns"]), 400..=404),
                (stranger.header(&["sales"]), 401..=401),
                (basic_authorization("admin:admin-secret"), 200..=200),
            ] {
                let answer = send_as(&login, server, request, &body).await;
                assert!(statuses.contains(&answer.status), "{request} {statuses:?}: {answer:?}");
            }
        }
        // Each request has a new token.
        let consumer = "DELETE /consumers/g/instances/c";
        for (groups, request, body, status) in [
            ("sales", "POST /consumers/g", r#"{"name":"c"}"#, 200),
            ("other", consumer, "", 404),
            ("sales", consumer, "", 204),
        ] {
            let login = issuer.header(&[groups]);
            let answer = ask(
                proxy,
                request,
                &[("Authorization", &login), ("Content-Type", "application/vnd.kafka.v2+json")],
                body,
            )
            .await;
            assert_eq!(answer.status, status, "{answer:?}");
        }
    });
}

#[test]
fn a_standalone_server_requires_one_of_its_roles() {
    with_node(&[], |node| async move {
        let issuer = Issuer::new();
        let (_registry, address) = Service::start(&format!(
            "schema-registry -b {} --set listeners=http://127.0.0.1:0 --set authentication.method=BEARER \
             --set authentication.roles=sales --set oauthbearer.jwks.endpoint.url={} \
             --set oauthbearer.expected.issuer=id --set oauthbearer.expected.audience=kafka",
            node.server.address(),
            issuer.url
        ))
        .await;
        let status = async |login: &str| send_as(login, address, "GET /", &Value::Null).await.status;
        eventually("a member is admitted", async || status(&issuer.header(&["sales"])).await == 200).await;
        for login in
            [issuer.header(&["other"]), Issuer::new().header(&["sales"]), basic_authorization("a:b"), String::new()]
        {
            assert_eq!(status(&login).await, 401);
        }
    });
}
