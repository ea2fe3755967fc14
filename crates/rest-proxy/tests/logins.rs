//! A proxy whose clients log in at the cluster.

use ottla_client::admin::{ConfigChange, ConfigResource};
use ottla_client::{Admin, Cluster};
use ottla_env::polling::Polling;
use ottla_env::task::Runtime;
use ottla_http::{Call, HttpClient, Method};
use ottla_rest_proxy::{RestConfig, start};
use ottla_testkit::fixture::ottla;
use ottla_testkit::process::Server;
use serde_json::json;

const USERS: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"admin\" \
                     password=\"admin-secret\" user_admin=\"admin-secret\" user_alice=\"alice-secret\" user_app=\"old\";";
const PROPERTIES: [(&str, &str); 9] = [
    ("listeners", "CLIENTS://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}"),
    ("advertised.listeners", "CLIENTS://127.0.0.1:{port}"),
    ("listener.security.protocol.map", "CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"),
    ("inter.broker.listener.name", "CLIENTS"),
    ("sasl.enabled.mechanisms", "PLAIN"),
    ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
    ("listener.name.clients.plain.sasl.jaas.config", USERS),
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("super.users", "User:admin;User:app"),
];

/// The proxy itself has no login, so each request has the permissions of its own.
#[test]
fn the_cluster_decides_by_the_login_of_a_request() {
    let Some(program) = ottla() else { return };
    Runtime::new(2).unwrap().block_on(async {
        let node = Server::listening(program, &PROPERTIES).await;
        let mut config = RestConfig::default();
        for (name, value) in [
            ("listeners", "http://127.0.0.1:0"),
            ("bootstrap.servers", &*node.address().to_string()),
            ("client.security.protocol", "SASL_PLAINTEXT"),
            ("client.sasl.mechanism", "PLAIN"),
            ("authentication.method", "BASIC"),
            ("confluent.rest.auth.propagate.method", "SASL"),
        ] {
            config.set(name, value).unwrap();
        }
        let mut client = config.client.clone();
        client.set("sasl.jaas.config", USERS).unwrap();
        let admin = Admin::with_cluster(Cluster::lazy(&client).unwrap());
        let proxy = start(config).await.unwrap();
        let send = async |login: &str, path: &str, body: Option<&str>| {
            let client = HttpClient::new(&format!("http://{login}@{}", proxy.address()), None).unwrap();
            let method = if body.is_some() { Method::POST } else { Method::GET };
            let call = Call { method, path, body, media_type: "application/vnd.kafka.json.v2+json" };
            let (status, body) = client.send(&call).await.unwrap();
            (status, serde_json::from_slice::<serde_json::Value>(&body).unwrap_or_default())
        };
        let records = json!({ "records": [{ "value": "tea" }] }).to_string();
        let written = send("admin:admin-secret", "/topics/orders", Some(&records)).await;
        assert_eq!((written.0, &written.1["offsets"][0]["offset"]), (200, &json!(0)), "{written:?}");
        assert_eq!(send("admin:admin-secret", "/topics", None).await, (200, json!(["orders"])));
        assert_eq!(send("alice:alice-secret", "/topics", None).await, (200, json!([])));
        assert_eq!(send("alice:alice-secret", "/topics/orders", Some(&records)).await.0, 403);
        for login in ["alice:admin-secret", "alice:", "bob:x"] {
            assert_eq!(send(login, "/topics", None).await.0, 401, "{login}");
        }

        // After a password change, the user's instance commits and leaves its group.
        let instance = "/consumers/g/instances/i";
        let first_offset = async |login: &str| {
            let settings = r#"{"name":"i","format":"json","auto.offset.reset":"earliest"}"#;
            assert_eq!(send(login, "/consumers/g", Some(settings)).await.0, 200);
            assert_eq!(send(login, &format!("{instance}/subscription"), Some(r#"{"topics":["orders"]}"#)).await.0, 204);
            let read = async || send(login, &format!("{instance}/records"), None).await.1[0]["offset"].as_i64();
            Polling::DEFAULT.find("a record", read).await
        };
        let status = async |login: &str| send(login, &format!("{instance}/subscription"), None).await.0;
        assert_eq!(first_offset("app:old").await, 0);
        assert_eq!(
            [status("app:new").await, status("alice:alice-secret").await, status("app:old").await],
            [401, 404, 200]
        );
        let change =
            ("listener.name.clients.plain.sasl.jaas.config".to_owned(), ConfigChange::Set(USERS.replace("old", "new")));
        admin.alter_configs(&ConfigResource::Broker(Some(1)), &[change], false).await.unwrap();
        Polling::DEFAULT.until("the new password", async || status("app:new").await == 404).await;
        assert_eq!(status("app:old").await, 401);
        assert_eq!(send("app:new", "/topics/orders", Some(&records)).await.0, 200);
        assert_eq!(first_offset("app:new").await, 1);
        proxy.stop().await;
    });
}
