//! Topics that take only records with registered schemas.

use std::net::SocketAddr;
use std::sync::Arc;

use ottla_client::admin::{ConfigChange, ConfigResource, OffsetSpec};
use ottla_client::{Error, ProducerRecord};
use ottla_env::net::TcpListener;
use ottla_env::{fs, task};
use ottla_protocol::{ErrorCode, hex};
use parking_lot::Mutex;
use serde_json::json;

use crate::config_effects::schema_registry::address;
use crate::config_effects::tls::store;
use crate::support::http::{ask, post};
use crate::support::{Node, eventually, ottla, with_node};

const REGISTRY: (&str, &str) = ("ottla.schema.registry.listener", "127.0.0.1:0");
const VALUES: (&str, &str) = ("confluent.value.schema.validation", "true");
const KEYS: (&str, &str) = ("confluent.key.schema.validation", "true");
const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];

/// The address of the node's registry.
async fn registry_of(node: &Node) -> SocketAddr {
    eventually("the address is logged", async || address(node).is_some()).await;
    address(node).unwrap()
}

/// Registers a record of this name, and returns its id.
async fn register(registry: SocketAddr, subject: &str, name: &str) -> i32 {
    let schema = json!({ "type": "record", "name": name, "fields": [] }).to_string();
    let answer = post(registry, &format!("/subjects/{subject}/versions"), &json!({ "schema": schema })).await;
    i32::try_from(answer.json()["id"].as_i64().unwrap_or_else(|| panic!("{answer:?}"))).unwrap()
}

/// Data with the id of its schema. The record of these tests has no fields.
fn framed(id: i32) -> Vec<u8> {
    [&[0], &id.to_be_bytes()[..]].concat()
}

/// Sends values in one batch, and returns the result of each.
async fn send(node: &Node, codec: &str, topic: &str, values: &[&[u8]]) -> Vec<Result<i64, Error>> {
    let producer = node.producer(&[("compression.type", codec), ("linger.ms", "1000")]).await;
    let mut deliveries = Vec::new();
    for value in values {
        deliveries.push(producer.send(ProducerRecord::new(topic, value)).await.unwrap());
    }
    producer.flush().await;
    let mut results = Vec::new();
    for delivery in deliveries {
        results.push(delivery.wait().await.map(|written| written.offset));
    }
    results
}

#[test]
fn records_need_a_registered_schema() {
    with_node(&[REGISTRY], |node| async move {
        let registry = registry_of(&node).await;
        let good = framed(register(registry, "orders-value", "Order").await);
        let elsewhere = framed(register(registry, "users-value", "User").await);
        node.create("orders", &[VALUES]).await;
        let described = node.admin().await.describe_configs(&ConfigResource::Topic("orders".to_owned())).await.unwrap();
        assert!(described.iter().any(|entry| entry.name == VALUES.0 && entry.value.as_deref() == Some("true")));
        let unknown = framed(99);
        for codec in CODECS {
            let written = send(&node, codec, "orders", &[&good, &good]).await;
            assert!(written.iter().all(Result::is_ok), "{codec}: {written:?}");
            for (bad, cause) in [
                (&b"{}"[..], "this value has no schema ID"),
                (&unknown[..], "the schema registry has no schema 99"),
                (&elsewhere[..], "schema 2 is not registered under that subject"),
            ] {
                let why = format!("topic orders requires values with a schema from the subject orders-value: {cause}");
                // The broker rejects the batch, and the producer then sends the valid record alone.
                let mut outcomes = send(&node, codec, "orders", &[&good, bad]).await;
                let refused = outcomes.pop().unwrap().unwrap_err();
                assert_eq!(refused.code(), Some(ErrorCode::InvalidRecord), "{codec}: {refused}");
                assert!(refused.to_string().contains(&why) && outcomes[0].is_ok(), "{codec}: {refused}");
            }
        }
        let count = 5 * i64::try_from(CODECS.len()).unwrap();
        assert_eq!(node.offset("orders", OffsetSpec::Latest).await, count);
        let tombstone = ProducerRecord { topic: "orders", key: Some(b"k"), ..ProducerRecord::default() };
        assert_eq!(node.produce(tombstone).await.unwrap().offset, count);
        // A header with the guid names the schema, too.
        let asks_for_guids = [("Confluent-Accept-Unknown-Properties", "true")];
        let version = ask(registry, "GET /subjects/orders-value/versions/1", &asks_for_guids, "").await.json();
        let guid = hex::decode(&version["guid"].as_str().unwrap().replace('-', "")).unwrap();
        let by_header = async |guid: &[u8]| {
            let header = [&[1], guid].concat();
            let headers = [("__value_schema_id", Some(&*header))];
            node.produce(ProducerRecord::new("orders", b"data").with_headers(&headers)).await
        };
        assert_eq!(by_header(&guid).await.unwrap().offset, count + 1);
        let refused = by_header(&[0xab; 16]).await.unwrap_err().to_string();
        assert!(refused.ends_with("no schema abababab-abab-abab-abab-abababababab"), "{refused}");
        // The command shows the cause, too.
        let produced = ottla(["produce", "orders", "tea", "-b", &node.server.address().to_string()]);
        assert_ne!(produced.code, Some(0));
        assert!(produced.stderr.contains("this value has no schema ID"), "{}", produced.stderr);
        // Without the property the topic takes everything again.
        let off = [(VALUES.0.to_owned(), ConfigChange::Delete)];
        node.admin().await.alter_configs(&ConfigResource::Topic("orders".to_owned()), &off, false).await.unwrap();
        let takes_all = async || node.produce(ProducerRecord::new("orders", b"{}")).await.is_ok();
        eventually("the broker applies the change", takes_all).await;
    });
}

#[test]
fn keys_and_other_subjects() {
    const BY_RECORD: &str = "io.confluent.kafka.serializers.subject.RecordNameStrategy";
    const BY_BOTH: &str = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy";
    with_node(&[REGISTRY], |node| async move {
        let registry = registry_of(&node).await;
        let key = framed(register(registry, "events-Id", "Id").await);
        let value = framed(register(registry, "Event", "Event").await);
        let configs = [
            VALUES,
            KEYS,
            ("confluent.value.subject.name.strategy", BY_RECORD),
            ("confluent.key.subject.name.strategy", BY_BOTH),
        ];
        node.create("events", &configs).await;
        let send = async |key: Option<&[u8]>, value: &[u8]| {
            node.produce(ProducerRecord { key, ..ProducerRecord::new("events", value) }).await
        };
        assert_eq!(send(Some(&key), &value).await.unwrap().offset, 0);
        assert_eq!(send(None, &value).await.unwrap().offset, 1);
        for (key, value, cause) in [
            (
                &b"k"[..],
                &value[..],
                "requires keys with a schema from the subject that is named after its record: this key has no",
            ),
            (
                &value[..],
                &value[..],
                "requires keys with a schema from the subject events-Event: schema 2 is not registered under that subject",
            ),
            (
                &key[..],
                &key[..],
                "requires values with a schema from the subject Id: schema 1 is not registered under that subject",
            ),
        ] {
            let refused = send(Some(key), value).await.unwrap_err();
            assert!(refused.to_string().contains(cause), "{refused}");
        }
        let own =
            node.try_create("own", Some(1), &[("confluent.value.subject.name.strategy", "com.example.Own")]).await;
        assert_eq!(own.unwrap_err().code(), Some(ErrorCode::InvalidConfig));
    });
}

/// Answers all requests: every schema is that of `orders-value`. Returns the address, and what the requests had in the
/// header `Authorization`.
async fn lenient_registry() -> (String, Arc<Mutex<Vec<String>>>) {
    let (socket, logins) =
        (TcpListener::bind(([127, 0, 0, 1], 0).into()).await.unwrap(), Arc::<Mutex<Vec<_>>>::default());
    let (address, seen) = (socket.local_addr().unwrap(), Arc::clone(&logins));
    task::spawn("registry", async move {
        while let Ok((stream, _)) = socket.accept().await {
            let mut request = vec![0; 4096];
            let n = stream.read(&mut request).await.unwrap();
            let request = String::from_utf8_lossy(&request[..n]).to_ascii_lowercase();
            let login = request.lines().find_map(|line| line.strip_prefix("authorization: "));
            seen.lock().extend(login.map(str::to_owned));
            let body = r#"[{"subject":"orders-value","version":1}]"#;
            let head = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n", body.len());
            stream.write_all(format!("{head}{body}").as_bytes()).await.unwrap();
        }
    });
    (address.to_string(), logins)
}

#[test]
fn a_registry_elsewhere() {
    with_node(&[], |node| async move {
        let refused = node.try_create("orders", Some(1), &[VALUES]).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::InvalidConfig));
        assert!(refused.to_string().contains("`confluent.schema.registry.url`"), "{refused}");
        let (registry, logins) = lenient_registry().await;
        let url = format!("http://{registry}");
        let basic =
            [("confluent.basic.auth.credentials.source", "USER_INFO"), ("confluent.basic.auth.user.info", "a:b")];
        let bearer =
            [("confluent.bearer.auth.credentials.source", "STATIC_TOKEN"), ("confluent.bearer.auth.token", "t")];
        for (login, expected) in [(basic, "basic ytpi"), (bearer, "bearer t")] {
            let node = Node::start(&[&[("confluent.schema.registry.url", &*url)], &login[..]].concat()).await;
            node.create("orders", &[VALUES]).await;
            assert_eq!(node.produce(ProducerRecord::new("orders", &framed(7))).await.unwrap().offset, 0);
            assert_eq!(std::mem::take(&mut *logins.lock()), [expected]);
        }
    });
}

/// The registry wants certificates of its clients.
#[test]
fn a_registry_with_tls() {
    let root = tempfile::tempdir().unwrap();
    let read = |name: &str| fs::read_to_string(store(name)).unwrap();
    let (pem, jks) = (root.path().join("client.pem").display().to_string(), store("keytool.jks"));
    fs::write_atomically(&pem, [read("encrypted-key.pem"), read("broker.pem")].concat()).unwrap();
    let (trust, ca) = (store("trust.jks"), store("ca.pem"));
    let (pem, jks, trust, ca) = (&*pem, &*jks, &*trust, &*ca);
    let properties = [
        ("ottla.schema.registry.listener", "https://127.0.0.1:0"),
        ("ottla.schema.registry.listener.ssl.keystore.location", jks),
        ("ottla.schema.registry.listener.ssl.keystore.password", "store-secret"),
        ("ottla.schema.registry.listener.ssl.truststore.location", ca),
        ("ottla.schema.registry.listener.ssl.client.auth", "required"),
    ];
    with_node(&properties, |registry| async move {
        let url = || {
            let log = registry.server.log();
            let (_, rest) = log.split_once("schema registry https://")?;
            Some(format!("https://{}", rest.split([',', ' ', '\n']).next()?))
        };
        eventually("the address is logged", async || url().is_some()).await;
        let url = url().unwrap();
        // The node itself needs no certificate.
        registry.create("orders", &[VALUES]).await;
        let with_java_stores = [
            ("confluent.ssl.truststore.location", trust),
            ("confluent.ssl.truststore.password", "store-secret"),
            ("confluent.ssl.keystore.location", jks),
            ("confluent.ssl.keystore.password", "store-secret"),
        ];
        let with_pem = [
            ("confluent.ssl.truststore.location", ca),
            ("confluent.ssl.keystore.location", pem),
            ("confluent.ssl.key.password", "key-secret"),
        ];
        let refuses_unknown = async |node: &Node| {
            let refused = node.produce(ProducerRecord::new("orders", &framed(7))).await.unwrap_err();
            assert!(refused.to_string().contains("the schema registry has no schema 7"), "{refused}");
        };
        refuses_unknown(&registry).await;
        for stores in [&with_java_stores[..], &with_pem[..]] {
            let node = Node::start(&[&[("confluent.schema.registry.url", &*url)], stores].concat()).await;
            node.create("orders", &[VALUES]).await;
            refuses_unknown(&node).await;
        }
    });
}
