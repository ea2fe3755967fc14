//! The HTTP server: where it listens, and who may open the console.

use std::net::SocketAddr;

use ottla_client::ProducerRecord;
use ottla_env::net::TcpStream;
use ottla_env::{fs, time};
use ottla_http::{Call, HttpClient, Method, SslConfig};
use serde_json::json;

use crate::config_effects::tls::store;
use crate::secured::certificates;
use crate::support::http::{address, ask, get, post};
use crate::support::{PATIENCE, eventually, with_node};

const FREE_PORT: (&str, &str) = ("ottla.http.listener", "127.0.0.1:0");

/// Sends `GET` with HTTP/2, which has no header `Host`, and waits for a text in the response.
async fn has_over_http2(address: SocketAddr, path: &str, text: &str) {
    // The preface and empty settings; then the method, the scheme, the path and the authority in HPACK.
    let mut request = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
    let mut head = b"\x82\x86".to_vec();
    for (name, value) in [(0x04, path), (0x41, &*address.to_string())] {
        head.extend([name, u8::try_from(value.len()).unwrap()]);
        head.extend(value.as_bytes());
    }
    request.extend([0, 0, u8::try_from(head.len()).unwrap(), 1, 5, 0, 0, 0, 1]);
    request.extend(head);
    let stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(&request).await.unwrap();
    let (mut received, mut piece) = (Vec::new(), vec![0; 1 << 16]);
    let read = async {
        while !String::from_utf8_lossy(&received).contains(text) {
            let count = stream.read(&mut piece).await.unwrap();
            assert!(count > 0, "{}", String::from_utf8_lossy(&received));
            received.extend_from_slice(&piece[..count]);
        }
    };
    assert!(time::timeout(PATIENCE, read).await.is_ok(), "{path}: {}", String::from_utf8_lossy(&received));
}

#[test]
fn http_listener() {
    with_node(&[], |node| async move {
        eventually("the node is ready", async || node.server.log().contains("ready: listening on")).await;
        assert_eq!(address(&node), None, "a properties file names the listener");
    });
    with_node(&[FREE_PORT], |node| async move {
        eventually("the address is logged", async || address(&node).is_some()).await;
        let http = address(&node).unwrap();
        eventually("the node is ready", async || get(http, "/readyz").await.status == 200).await;
        assert_eq!((get(http, "/livez").await.status, get(http, "/healthz").await.status), (200, 200));
        node.create("orders", &[]).await;
        node.produce(ProducerRecord::new("orders", b"tea")).await.unwrap();
        // A request is counted once its response has been sent.
        for line in [
            "kafka_server_brokertopicmetrics_messagesin_total{topic=\"orders\"} 1",
            "kafka_server_brokertopicmetrics_messagesin_total 1",
            "kafka_controller_kafkacontroller_activecontrollercount 1",
            "kafka_topic_partition_current_offset{topic=\"orders\",partition=\"0\"} 1",
            "kafka_network_requestmetrics_totaltimems_count{request=\"Produce\"} 1",
        ] {
            eventually(line, async || get(http, "/metrics").await.body.lines().any(|other| other == line)).await;
        }
        eventually("all committed metadata is applied", async || {
            let body = get(http, "/metrics").await.body;
            let value = |name| body.lines().find_map(|line| line.strip_prefix(name)?.parse::<i64>().ok()).unwrap();
            value("kafka_server_brokermetadatametrics_last_applied_record_offset ") + 1
                == value("kafka_server_raftmetrics_high_watermark ")
        })
        .await;
        has_over_http2(http, "/metrics", "# TYPE ").await;
        has_over_http2(http, "/", "<title>Ottla").await;
    });
}

#[test]
fn memory_of_one_server() {
    let memory = [
        ("ottla.schema.registry.listener", "127.0.0.1:0"),
        ("ottla.schema.registry.listener.memory.max.bytes", "16777216"),
        FREE_PORT,
    ];
    with_node(&memory, |node| async move {
        eventually("the address is logged", async || address(&node).is_some()).await;
        let limit = |server: &str, bytes: &str| {
            format!("ottla_http_server_limit{{server=\"{server}\",resource=\"memory bytes\"}} {bytes}")
        };
        let lines = [limit("schema registry", "16777216"), limit("console", "268435456")];
        let http = address(&node).unwrap();
        let metrics = get(http, "/metrics").await.body;
        assert!(lines.iter().all(|line| metrics.lines().any(|other| other == line)), "{metrics}");
        let registry = crate::config_effects::schema_registry::address(&node).unwrap();
        let text = json!({ "type": "record", "name": "Wide", "doc": "x".repeat(900_000), "fields": [] }).to_string();
        let mut statuses = Vec::new();
        for number in 0..20 {
            let schema = json!({ "schema": text.replacen("Wide", &format!("Wide{number}"), 1) });
            statuses.push(post(registry, &format!("/subjects/s{number}/versions"), &schema).await.status);
        }
        assert_eq!((statuses[0], statuses[19]), (200, 422), "{statuses:?}");
        let in_use = "ottla_http_server_in_use{server=\"schema registry\",resource=\"memory bytes\"} ";
        let metrics = get(http, "/metrics").await.body;
        let requests = "ottla_http_requests_total{server=\"schema registry\",method=\"POST\",status=\"2xx\"} ";
        assert!(metrics.contains(requests) && metrics.contains("\nottla_schema_registry_subjects "), "{metrics}");
        let used = metrics.lines().find_map(|line| line.strip_prefix(in_use)?.parse::<f64>().ok());
        assert!(used.is_some_and(|used| (15_000_000.0..=16_777_216.0).contains(&used)), "schemas count: {used:?}");
    });
}

#[test]
fn console_access() {
    with_node(&[FREE_PORT, ("ottla.console.access", "read-only")], |node| async move {
        eventually("the address is logged", async || address(&node).is_some()).await;
        let http = address(&node).unwrap();
        node.create("orders", &[]).await;
        let refused = post(http, "/api/topics/orders/records", &json!({ "value": "tea" })).await;
        assert_eq!(refused.status, 403, "{refused:?}");
        assert_eq!(get(http, "/api/topics/orders").await.status, 200);
    });
    with_node(&[FREE_PORT, ("ottla.console.access", "none")], |node| async move {
        eventually("the address is logged", async || address(&node).is_some()).await;
        let http = address(&node).unwrap();
        assert_eq!((get(http, "/").await.status, get(http, "/api/cluster").await.status), (404, 404));
        assert_eq!(get(http, "/metrics").await.status, 200);
    });
}

#[test]
fn console_hosts() {
    with_node(&[FREE_PORT, ("ottla.console.hosts", "kafka.example.com")], |node| async move {
        eventually("the address is logged", async || address(&node).is_some()).await;
        let http = address(&node).unwrap();
        let under = async |host: &str| ask(http, "GET /", &[("Host", host)], "").await.status;
        assert_eq!((under("kafka.example.com:8080").await, under("other.example.com").await), (200, 403));
    });
}

/// Requests a path over HTTPS. `server` comes before its address in the log.
async fn status(log: &str, server: &str, path: &str, ssl: &[(&str, &str)]) -> std::io::Result<u16> {
    let (_, rest) = log.split_once(&format!("{server}https://")).unwrap();
    let url = format!("https://{}", rest.split([',', ' ', '\n']).next().unwrap());
    let ssl =
        SslConfig::read(|name| ssl.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned()));
    let call = Call { method: Method::GET, path, body: None, media_type: "application/json" };
    Ok(HttpClient::with_ssl(&url, None, &ssl).unwrap().send(&call).await?.0)
}

/// A server has the stores and rules of its listener. Its own key store hides the key of the node.
#[test]
fn https_of_one_server() {
    let root = tempfile::tempdir().unwrap();
    let [(_, own_store), (_, own_ca)] = certificates(&root.path().join("ca"), "127.0.0.1");
    let read = |name: &str| fs::read_to_string(store(name)).unwrap().trim().replace('\n', "\\n");
    let (key, chain, trusted) = (read("encrypted-key.pem"), read("broker.pem"), read("ca.pem"));
    let (jks, trust, ca) = (store("keytool.jks"), store("trust.jks"), store("ca.pem"));
    let jks = &*jks;
    let suite = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384";
    let properties = [
        ("ssl.keystore.key", &*key),
        ("ssl.keystore.certificate.chain", &chain),
        ("ssl.key.password", "key-secret"),
        ("ottla.http.listener", "https://127.0.0.1:0"),
        ("ottla.http.listener.ssl.keystore.location", &own_store),
        ("ottla.schema.registry.listener", "https://127.0.0.1:0"),
        ("ottla.schema.registry.listener.ssl.keystore.location", jks),
        ("ottla.schema.registry.listener.ssl.keystore.password", "store-secret"),
        ("ottla.schema.registry.listener.ssl.truststore.location", &trust),
        ("ottla.schema.registry.listener.ssl.truststore.password", "store-secret"),
        ("ottla.schema.registry.listener.ssl.client.auth", "required"),
        ("ottla.schema.registry.listener.ssl.enabled.protocols", "TLSv1.2"),
        ("ottla.schema.registry.listener.ssl.cipher.suites", suite),
        ("ottla.sql.listener", "https://127.0.0.1:0"),
        ("ottla.sql.listener.ssl.keystore.key", &key),
        ("ottla.sql.listener.ssl.keystore.certificate.chain", &chain),
        ("ottla.sql.listener.ssl.key.password", "key-secret"),
        ("ottla.sql.listener.ssl.truststore.certificates", &trusted),
        ("ottla.sql.listener.ssl.client.authentication", "REQUIRED"),
    ];
    with_node(&properties, |node| async move {
        eventually("the node is ready", async || node.server.log().contains("SQL https://")).await;
        let log = node.server.log();
        assert_eq!(status(&log, "", "/livez", &[("ssl.truststore.location", &own_ca)]).await.unwrap(), 200);
        let trusting = ("ssl.truststore.location", &*ca);
        assert!(status(&log, "", "/livez", &[trusting]).await.is_err(), "the key of the node");
        let owning = [trusting, ("ssl.keystore.location", jks), ("ssl.keystore.password", "store-secret")];
        for (server, path) in [("schema registry ", "/subjects"), ("SQL ", "/info")] {
            assert!(status(&log, server, path, &[trusting]).await.is_err(), "{server}without a certificate");
            assert_eq!(status(&log, server, path, &owning).await.unwrap(), 200, "{server}");
        }
        let other = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";
        for rule in [("ssl.enabled.protocols", "TLSv1.3"), ("ssl.cipher.suites", other)] {
            let client = [&owning[..], &[rule]].concat();
            assert!(status(&log, "schema registry ", "/subjects", &client).await.is_err(), "{rule:?}");
        }
    });
}

/// A server that asks one with a certificate of another host refuses it, unless the property is empty.
#[test]
fn names_in_certificates() {
    let root = tempfile::tempdir().unwrap();
    let [(_, key_store), (_, ca)] = certificates(&root.path().join("ca"), "other.example");
    let properties =
        [("ottla.http.listener", "https://127.0.0.1:0"), ("ottla.http.listener.ssl.keystore.location", &*key_store)];
    with_node(&properties, |node| async move {
        eventually("the address is logged", async || node.server.log().contains("https://")).await;
        let (log, trusting) = (node.server.log(), ("ssl.truststore.location", &*ca));
        assert!(status(&log, "", "/livez", &[trusting]).await.is_err());
        let lenient = [trusting, ("ssl.endpoint.identification.algorithm", "")];
        assert_eq!(status(&log, "", "/livez", &lenient).await.unwrap(), 200);
    });
}

/// All HTTP servers have the certificate of the node. The registry and the console want users, and the node's SQL
/// server reads schemas there all the same.
#[test]
fn https_and_users() {
    let root = tempfile::tempdir().unwrap();
    let [(_, key_store), (_, trusted)] = certificates(&root.path().join("ca"), "127.0.0.1");
    let path = |name: &str| root.path().join(name).display().to_string();
    let module = "org.eclipse.jetty.jaas.spi.PropertyFileLoginModule";
    fs::write_atomically(path("users"), "ada: secret,reader\nbob: secret\n").unwrap();
    fs::write_atomically(path("login"), format!("Registry {{ {module} required file=\"{}\"; }};", path("users")))
        .unwrap();
    let login = path("login");
    let properties = [
        ("ottla.http.listener", "https://127.0.0.1:0"),
        ("ottla.schema.registry.listener", "https://127.0.0.1:0"),
        ("ottla.sql.listener", "https://127.0.0.1:0"),
        ("ssl.keystore.location", &key_store),
        ("ottla.http.listener.authentication.method", "BASIC"),
        ("ottla.http.listener.authentication.realm", "Registry"),
        ("ottla.http.listener.java.security.auth.login.config", &login),
        ("ottla.schema.registry.listener.authentication.method", "BASIC"),
        ("ottla.schema.registry.listener.authentication.realm", "Registry"),
        ("ottla.schema.registry.listener.authentication.roles", "reader"),
        ("ottla.schema.registry.listener.authentication.skip.paths", "/schemas/types"),
        ("ottla.schema.registry.listener.java.security.auth.login.config", &login),
    ];
    with_node(&properties, |node| async move {
        eventually("the node is ready", async || node.server.log().contains("SQL https://")).await;
        let log = node.server.log();
        let ssl = SslConfig::read(|name| (name == "ssl.truststore.location").then(|| trusted.clone()));
        let ask = async |server: &str, login: &str, path: &str, body: Option<&str>| {
            let (_, rest) = log.split_once(&format!("{server}https://")).unwrap();
            let url = format!("https://{login}{}", rest.split([',', ' ', '\n']).next().unwrap());
            let client = HttpClient::with_ssl(&url, None, &ssl).unwrap();
            let method = if body.is_some() { Method::POST } else { Method::GET };
            let call = Call { method, path, body, media_type: "application/json" };
            let (status, body) = client.send(&call).await.unwrap();
            (status, String::from_utf8(body).unwrap())
        };
        // Orchestrators have no login.
        let paths = [("", "/livez"), ("", "/metrics"), ("ada:secret@", "/metrics")];
        for ((login, path), status) in paths.into_iter().zip([200, 401, 200]) {
            assert_eq!(ask("", login, path, None).await.0, status, "{login}{path}");
        }
        let create = "CREATE STREAM orders (id INT KEY, item STRING) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='AVRO', PARTITIONS=1);";
        let created = ask("SQL ", "", "/ksql", Some(&json!({ "ksql": create }).to_string())).await;
        assert_eq!(created.0, 200, "{created:?}");
        let subjects = async |login: &str| ask("schema registry ", login, "/subjects", None).await;
        assert_eq!(subjects("ada:secret@").await, (200, "[\"orders-value\"]".to_owned()));
        assert_eq!(
            (subjects("").await.0, subjects("ada:guess@").await.0, subjects("bob:secret@").await.0),
            (401, 401, 401)
        );
        assert_eq!(ask("schema registry ", "", "/schemas/types", None).await.0, 200);
    });
}

/// The REST proxy of a node reads schemas from a registry whose certificate it does not know, and its URLs have its own
/// scheme.
#[test]
fn https_of_the_rest_proxy() {
    let root = tempfile::tempdir().unwrap();
    let [(_, key_store), (_, trusted)] = certificates(&root.path().join("ca"), "127.0.0.1");
    let properties = [
        ("ottla.schema.registry.listener", "https://127.0.0.1:0"),
        ("ottla.rest.listener", "https://127.0.0.1:0"),
        ("ssl.keystore.location", &*key_store),
    ];
    with_node(&properties, |node| async move {
        eventually("the node is ready", async || node.server.log().contains("REST proxy https://")).await;
        let log = node.server.log();
        let (_, rest) = log.split_once("REST proxy ").unwrap();
        let url = rest.split([',', ' ', '\n']).next().unwrap();
        let ssl = SslConfig::read(|name| (name == "ssl.truststore.location").then(|| trusted.clone()));
        let client = HttpClient::with_ssl(url, None, &ssl).unwrap();
        let post = async |path: &str, media_type: &str, body: serde_json::Value| {
            let call = Call { method: Method::POST, path, body: Some(&body.to_string()), media_type };
            let (_, answer) = client.send(&call).await.unwrap();
            serde_json::from_slice::<serde_json::Value>(&answer).unwrap()
        };
        let created = post("/consumers/g", "application/vnd.kafka.v2+json", json!({})).await;
        assert!(created["base_uri"].as_str().is_some_and(|own| own.starts_with(url)), "{url}: {created}");
        let records = json!({ "value_schema": "\"int\"", "records": [{ "value": 7 }] });
        let written = post("/topics/numbers", "application/vnd.kafka.avro.v2+json", records).await;
        assert_eq!(written["offsets"][0]["offset"], 0, "{written}");
    });
}
