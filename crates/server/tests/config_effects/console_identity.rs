//! The console acts as its user, also if a private listener would give it more permissions.

use ottla_client::Admin;
use ottla_client::admin::acl::{Operation, ResourceType};
use ottla_client::admin::{ConfigChange, ConfigResource};
use ottla_env::fs;
use ottla_http::basic_authorization;
use serde_json::{Value, json};

use super::http_principals::{AUTHORIZER, add, allow, create, with_alice};
use super::sasl::{PLAIN, login};
use crate::support::http::{address, send_as};
use crate::support::{eventually, ottla, with_node};

const ANONYMOUS_SUPER_USER: [(&str, &str); 3] =
    [AUTHORIZER[0], ("super.users", "User:admin;User:ANONYMOUS"), ("ottla.http.listener", "127.0.0.1:0")];

#[test]
fn a_user_with_a_password_has_only_her_own_permissions() {
    for method in ["BASIC", "NONE"] {
        let listeners = [
            ("listeners", "CLIENTS://127.0.0.1:{port},INSIDE://127.0.0.1:0,CONTROLLER://127.0.0.1:{controller_port}"),
            ("advertised.listeners", "CLIENTS://127.0.0.1:{port},INSIDE://127.0.0.1:0"),
            ("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,INSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT"),
            ("inter.broker.listener.name", "INSIDE"),
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512"),
            PLAIN[2],
            ("ottla.http.listener.authentication.method", method),
        ];
        with_node(&[&listeners[..], &ANONYMOUS_SUPER_USER].concat(), |node| async move {
            eventually("the node is ready", async || address(&node).is_some()).await;
            let admin = Admin::connect(&login(&node, "PLAIN", "admin", "admin-secret")).await.unwrap();
            create(&admin, &["orders", "secret"]).await;
            add(&admin, &[allow("alice", Operation::Read, ResourceType::Topic, "orders")]).await;
            let change = [("min.insync.replicas".to_owned(), ConfigChange::Set("2".to_owned()))];
            admin.alter_configs(&ConfigResource::Topic("secret".to_owned()), &change, false).await.unwrap();
            let report = async |login: &str| {
                send_as(&basic_authorization(login), address(&node).unwrap(), "GET /api/doctor", &Value::Null).await
            };
            eventually("a finding names the topic", async || {
                report("admin:admin-secret").await.json()["findings"].to_string().contains("secret")
            })
            .await;
            let limited = report("alice:alice-secret").await;
            assert!(limited.status == 200 && !limited.body.contains("secret"), "{limited:?}");
            assert!(limited.json()["not_checked"].to_string().contains("configuration of broker"), "{limited:?}");
            assert!(limited.json()["summary"].to_string().contains("could not run"), "{limited:?}");
            for (login, request, body, status) in [
                ("alice:alice-secret", "GET /api/topics/secret/records", Value::Null, 403),
                ("alice:alice-secret", "POST /api/topics/orders/delete", json!({}), 403),
                ("alice:alice-secret", "GET /api/topics/orders/records", Value::Null, 200),
                ("admin:wrong", "POST /api/topics/orders/delete", json!({}), 401),
                ("admin:admin-secret", "POST /api/topics/orders/delete", json!({}), 200),
            ] {
                let answer = send_as(&basic_authorization(login), address(&node).unwrap(), request, &body).await;
                assert_eq!(answer.status, status, "{method} {login} {request}: {answer:?}");
            }
        });
    }
}

#[test]
fn a_user_whom_the_cluster_cannot_authenticate_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let (users, modules) = (dir.path().join("users"), dir.path().join("login.conf"));
    fs::write_atomically(&users, "carol: pw").unwrap();
    let module = format!("Console {{ PropertyFileLoginModule required file=\"{}\"; }};", users.display());
    fs::write_atomically(&modules, module).unwrap();
    let file = [
        ("ottla.http.listener.authentication.method", "BASIC"),
        ("ottla.http.listener.authentication.realm", "Console"),
        ("ottla.http.listener.java.security.auth.login.config", modules.to_str().unwrap()),
    ];
    with_node(&[file, ANONYMOUS_SUPER_USER].concat(), |node| async move {
        eventually("the node is ready", async || address(&node).is_some()).await;
        node.create("orders", &[]).await;
        let answer = send_as(
            &basic_authorization("carol:pw"),
            address(&node).unwrap(),
            "POST /api/topics/orders/delete",
            &json!({}),
        )
        .await;
        assert!(answer.status == 401 && answer.body.contains("cannot connect as carol"), "{answer:?}");
    });
}

#[test]
fn a_service_gets_only_the_credentials_with_its_prefix() {
    with_alice(|node, [registry, ..]| async move {
        let (url, server) = (format!("http://{registry}"), node.server.address().to_string());
        let list = |login: &str| ottla(["schema", "list", "-b", &server, "--schema-registry", &url, "-X", login]).code;
        let own = "schema.registry.basic.auth.user.info=admin:admin-secret";
        eventually("the registry accepts its login", async || list(own) == Some(0)).await;
        assert_eq!(list("connect.basic.auth.user.info=admin:admin-secret"), Some(1));
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
        assert_eq!(
            list(&format!(r#"sasl.jaas.config={module} required username="admin" password="admin-secret";"#)),
            Some(1)
        );
    });
}
