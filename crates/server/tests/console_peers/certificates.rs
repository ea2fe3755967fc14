//! A node's console acts as the user in a client certificate.

use ottla_client::Admin;
use ottla_client::admin::acl::{Operation, ResourceType};
use ottla_http::{Call, HttpClient, Method, SslConfig};
use serde_json::{Value, json};

use crate::config_effects::http_principals::{AUTHORIZER, add, allow, create};
use crate::config_effects::sasl::{PLAIN, SASL, login};
use crate::config_effects::tls::secured;
use crate::secured::certificates;
use crate::support::{eventually, ottla, with_node};

#[test]
fn a_user_with_a_certificate_has_only_her_own_permissions() {
    let root = tempfile::tempdir().unwrap();
    let directory = &root.path().join("ca");
    let [(_, key_store), (_, trusted)] = &certificates(directory, "127.0.0.1");
    for user in ["ada", "bob"] {
        let issued = ottla(["security".as_ref(), "issue".as_ref(), directory.as_os_str(), user.as_ref()]);
        assert_eq!(issued.code, Some(0), "{}", issued.stderr);
    }
    let console = [
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-512"),
        ("delegation.token.secret.key", "token-secret"),
        ("ottla.http.listener", "https://127.0.0.1:0"),
        ("ottla.http.listener.ssl.keystore.location", key_store.as_str()),
        ("ottla.http.listener.ssl.truststore.location", trusted.as_str()),
        ("ottla.http.listener.ssl.client.authentication", "REQUESTED"),
        ("ottla.http.listener.ssl.principal.mapping.rules", "RULE:^CN=(.*?)$/$1/"),
    ];
    with_node(&secured(SASL, &[&PLAIN[1..], &AUTHORIZER, &console].concat()), |node| async move {
        let admin = Admin::connect(&login(&node, "PLAIN", "admin", "admin-secret")).await.unwrap();
        create(&admin, &["orders", "payments"]).await;
        let of_bob = allow("bob", Operation::All, ResourceType::Topic, "payments");
        add(&admin, &[allow("ada", Operation::Read, ResourceType::Topic, "orders"), of_bob]).await;
        let log = node.server.log();
        let url = format!("https://{}", log.rsplit_once("https://").unwrap().1.split([',', ' ', '\n']).next().unwrap());
        let ask = async |user: Option<&str>, method: Method, path: &str| {
            let ssl = SslConfig::read(|name| match name {
                "ssl.truststore.location" => Some(trusted.clone()),
                "ssl.keystore.location" => user.map(|user| directory.join(format!("{user}.pem")).display().to_string()),
                _ => None,
            });
            let body = (method == Method::POST).then_some("{}");
            let call = Call { method, path, body, media_type: "application/json" };
            let (status, body) = HttpClient::with_ssl(&url, None, &ssl).unwrap().send(&call).await.unwrap();
            (status, serde_json::from_slice(&body).unwrap_or(Value::Null))
        };
        for (user, topic) in [("ada", "orders"), ("bob", "payments")] {
            eventually("each user sees one topic", async || {
                let (_, page) = ask(Some(user), Method::GET, "/api/topics?limit=9").await;
                page["topics"].as_array().is_some_and(|all| all.iter().map(|topic| &topic["name"]).eq([&json!(topic)]))
            })
            .await;
            assert_eq!(ask(Some(user), Method::GET, "/api/console").await.1["user"], user);
        }
        for (user, method, path, status) in [
            (None, Method::GET, "/api/topics/orders/records", 401),
            (Some("ada"), Method::GET, "/api/topics/orders/records", 200),
            (Some("ada"), Method::GET, "/api/topics/payments/records", 403),
            (Some("ada"), Method::POST, "/api/topics/orders/delete", 403),
            (Some("bob"), Method::POST, "/api/topics/payments/delete", 200),
        ] {
            let answer = ask(user, method, path).await;
            assert_eq!(answer.0, status, "{user:?} {path}: {answer:?}");
        }
    });
}
