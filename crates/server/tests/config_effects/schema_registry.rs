//! The schema registry of a node, and others beside it.

use std::net::SocketAddr;

use ottla_client::{ProducerRecord, RangeReader, TopicPartition};
use ottla_http::HttpServer;
use ottla_schema_registry::{Level, Options, Policy, RegistryConfig, start_with_policy};
use serde_json::{Value, json};

use crate::support::http::{Answer, ask, get, post};
use crate::support::{Node, eventually, with_node};

const FREE_PORT: (&str, &str) = ("ottla.schema.registry.listener", "127.0.0.1:0");

/// The address of the node's registry, as the log of its last run has it.
pub(crate) fn address(node: &Node) -> Option<SocketAddr> {
    let log = node.server.log();
    let (_, rest) = log.rsplit_once("schema registry http://")?;
    rest.split([',', ' ', '\n']).next()?.parse().ok()
}

async fn put(address: SocketAddr, path: &str, body: &Value) -> Answer {
    ask(address, &format!("PUT {path}"), &[], &body.to_string()).await
}

fn schema(fields: &[&str]) -> Value {
    let fields: Vec<_> = fields.iter().map(|name| json!({ "name": name, "type": "int", "default": 0 })).collect();
    json!({ "schema": json!({ "type": "record", "name": "Order", "fields": fields }).to_string() })
}

#[test]
fn schema_registry_listener() {
    with_node(&[FREE_PORT], |mut node| async move {
        eventually("the address is logged", async || address(&node).is_some()).await;
        let http = address(&node).unwrap();
        assert_eq!(get(http, "/subjects").await.json(), json!([]));
        assert!(
            node.admin().await.list_topics().await.unwrap().is_empty(),
            "a registry without schemas needs no topic"
        );
        let registered = post(http, "/subjects/orders-value/versions", &schema(&["id"])).await;
        assert_eq!((registered.status, registered.json()), (200, json!({ "id": 1 })));
        let refused =
            json!({ "schema": r#"{"type":"record","name":"Order","fields":[{"name":"note","type":"string"}]}"# });
        let refused = post(http, "/subjects/orders-value/versions", &refused).await;
        assert_eq!((refused.status, &refused.json()["error_code"]), (409, &json!(40901)));
        let from_a_page = ask(http, "GET /subjects", &[("Origin", "http://example.com")], "").await;
        assert_eq!(from_a_page.status, 403);
        // A restart reads the schemas from the topic.
        node.server.restart().await;
        let starts = || node.server.log().matches("schema registry http://").count();
        eventually("the new address is logged", async || starts() == 2).await;
        let http = address(&node).unwrap();
        let found = get(http, "/subjects/orders-value/versions/latest").await.json();
        assert_eq!((&found["id"], &found["version"]), (&json!(1), &json!(1)));
    });
}

#[test]
fn properties_restrict_the_changes_of_a_registry() {
    const VERSIONS: &str = "/subjects/orders-value/versions";
    with_node(&[], |node| async move {
        let start = async |properties: &[(&str, &str)]| {
            let (mut config, mut policy, client) = (RegistryConfig::default(), Policy::default(), node.client());
            properties.iter().for_each(|(name, value)| config.set_with_policy(&mut policy, name, value).unwrap());
            let options = Options {
                listen: vec![([127, 0, 0, 1], 0).into()].into(),
                topic: config.topic,
                replication_factor: 1,
                compatibility_level: Level::None,
                client: Box::new(move || Some(client.clone())),
            };
            start_with_policy(options, None, policy).await.unwrap()
        };
        let strict = start(&[("mode.mutability", "false"), ("schema.providers.avro.validate.defaults", "true")]).await;
        assert_eq!(put(strict.address(), "/mode", &json!({ "mode": "IMPORT" })).await.json()["error_code"], 42205);
        assert_eq!(ask(strict.address(), "DELETE /mode/orders-value", &[], "").await.json()["error_code"], 42205);
        let invalid = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"int","default":"x"}]}"#;
        assert_eq!(post(strict.address(), VERSIONS, &json!({ "schema": invalid })).await.json()["error_code"], 42201);
        assert_eq!(post(strict.address(), VERSIONS, &schema(&["id"])).await.json()["id"], 1);

        let reader = start(&[("master.eligibility", "false")]).await;
        assert_eq!(post(reader.address(), VERSIONS, &schema(&["id"])).await.json()["id"], 1);
        assert_eq!(post(reader.address(), VERSIONS, &schema(&["id", "n"])).await.json()["error_code"], 50004);
        assert_eq!(get(reader.address(), VERSIONS).await.json(), json!([1]));
        reader.stop().await;
        strict.stop().await;
    });
}

/// Two registries that write at the same time give each schema an id of its own, and both know all of them.
#[test]
fn registries_share_their_topic() {
    with_node(&[FREE_PORT], |node| async move {
        eventually("the address is logged", async || address(&node).is_some()).await;
        let first = address(&node).unwrap();
        let client = node.client();
        let options = Options {
            listen: vec![([127, 0, 0, 1], 0).into()].into(),
            topic: "_schemas".to_owned(),
            replication_factor: 1,
            compatibility_level: Level::Backward,
            client: Box::new(move || Some(client.clone())),
        };
        let second = ottla_schema_registry::start(options).await.unwrap();
        // The second was asked before there was a topic, and sees what the first writes all the same.
        assert_eq!(get(second.address(), "/subjects").await.json(), json!([]));
        assert_eq!(put(first, "/config", &json!({ "compatibility": "FULL" })).await.status, 200);
        assert_eq!(get(second.address(), "/config").await.json(), json!({ "compatibilityLevel": "FULL" }));
        let register = async |registry: SocketAddr, names: &[&str]| {
            let mut ids = Vec::new();
            for name in names {
                let answer = post(registry, &format!("/subjects/{name}/versions"), &schema(&[name])).await;
                assert_eq!(answer.status, 200, "{answer:?}");
                ids.push(answer.json()["id"].as_i64().unwrap());
            }
            ids
        };
        let (mut ids, others) =
            tokio::join!(register(first, &["a", "b", "c", "d"]), register(second.address(), &["e", "f", "g", "h"]));
        ids.extend(others);
        ids.sort_unstable();
        assert_eq!(ids, (1..=8).collect::<Vec<i64>>());
        for registry in [first, second.address()] {
            for id in &ids {
                assert_eq!(get(registry, &format!("/schemas/ids/{id}")).await.status, 200);
            }
            assert_eq!(get(registry, "/subjects").await.json(), json!(["a", "b", "c", "d", "e", "f", "g", "h"]));
        }
        let metrics = get(second.address(), "/metrics").await.body;
        for sample in ["ottla_schema_registry_subjects 8", "ottla_schema_registry_schemas 8"] {
            assert!(metrics.lines().any(|line| line == sample), "{sample}\n{metrics}");
        }
        second.stop().await;
    });
}

#[test]
fn a_list_of_schemas_names_the_limit_that_fits() {
    with_node(&[FREE_PORT], |node| async move {
        eventually("the address is logged", async || address(&node).is_some()).await;
        let http = address(&node).unwrap();
        let base = json!({ "type": "record", "name": "B", "doc": "d".repeat(900_000), "fields": [] });
        assert_eq!(post(http, "/subjects/a/versions", &json!({ "schema": base.to_string() })).await.status, 200);
        let user = json!({ "type": "record", "name": "R", "fields": [{ "name": "b", "type": "B" }] }).to_string();
        let user = json!({ "schema": user, "references": [{ "name": "B", "subject": "a", "version": 1 }] });
        for number in 0..80 {
            assert_eq!(post(http, &format!("/subjects/s{number}/versions"), &user).await.status, 200);
        }
        let refusal = get(http, "/schemas?format=resolved").await.json();
        assert_eq!(refusal["error_code"], 42209);
        assert!(refusal["message"].as_str().unwrap().contains("limit=74,"), "{refusal}");
        assert_eq!(get(http, "/schemas?format=resolved&offset=74").await.json().as_array().unwrap().len(), 7);
    });
}

async fn standalone(node: &Node) -> HttpServer {
    let client = node.client();
    let options = Options {
        listen: vec![([127, 0, 0, 1], 0).into()].into(),
        topic: "_schemas".to_owned(),
        replication_factor: 1,
        compatibility_level: Level::None,
        client: Box::new(move || Some(client.clone())),
    };
    ottla_schema_registry::start(options).await.unwrap()
}

#[test]
fn reads_have_all_acknowledged_changes_or_a_warning() {
    with_node(&[], |mut node| async move {
        let (writer, reader) = (standalone(&node).await, standalone(&node).await);
        let read = async |path: &str, pointer: &str| {
            let answer = get(reader.address(), path).await;
            let warns = answer.head.to_lowercase().contains("ottla-warning: the response may be outdated");
            (answer.json().pointer(pointer).cloned().unwrap_or_default(), warns)
        };
        let has_gauge = async |value: u8| {
            let sample = format!("\nottla_schema_registry_topic_unreachable {value}");
            get(reader.address(), "/metrics").await.body.contains(&sample)
        };
        // Each read directly follows the registration that changes its result.
        let cases = [
            ("a", "f", "/subjects/a/versions/1", "/id", json!(1)),
            ("a", "g", "/subjects/a/versions", "/1", json!(2)),
            ("a", "h", "/subjects/a/versions/latest", "/version", json!(3)),
            ("b", "f", "/subjects", "/1", json!("b")),
            ("c", "f", "/schemas/ids/1/subjects", "/2", json!("c")),
            ("d", "f", "/schemas/ids/1/versions", "/3/subject", json!("d")),
        ];
        for (subject, field, path, pointer, expected) in &cases {
            let versions = format!("/subjects/{subject}/versions");
            assert_eq!(post(writer.address(), &versions, &schema(&[field])).await.status, 200);
            assert_eq!(read(path, pointer).await, (expected.clone(), false), "{path}");
        }
        node.server.kill().unwrap();
        for (_, _, path, pointer, expected) in &cases {
            assert_eq!(read(path, pointer).await, (expected.clone(), true), "{path}");
        }
        assert!(matches!(read("/schemas/ids/1", "/schema").await, (Value::String(_), false)));
        assert!(has_gauge(1).await);
        node.server.start().await.unwrap();
        eventually("the topic is reachable", async || has_gauge(0).await).await;
        assert_eq!(read("/subjects", "/3").await, (json!("d"), false));
        reader.stop().await;
        writer.stop().await;
    });
}

#[test]
fn a_deletion_by_another_registry_is_completed_without_a_request() {
    const OWN: &[u8] = br#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#;
    const OTHER: &[u8] = br#"{"subject":"a","version":1,"magic":1,"keytype":"SCHEMA"}"#;
    with_node(&[], |node| async move {
        let registry = standalone(&node).await;
        assert_eq!(post(registry.address(), "/subjects/a/versions", &schema(&["id"])).await.status, 200);
        node.produce(ProducerRecord { topic: "_schemas", key: Some(OTHER), ..Default::default() }).await.unwrap();
        let (reader, partition) = (RangeReader::new(node.admin().await.cluster()), TopicPartition::new("_schemas", 0));
        eventually("the original key has a tombstone", async || {
            let records = reader.read(&partition, 0..i64::MAX, 1 << 20, |_| true).await.unwrap().records;
            records.iter().any(|record| record.key.as_deref() == Some(OWN) && record.value.is_none())
        })
        .await;
        registry.stop().await;
    });
}

#[test]
fn a_running_registry_does_not_reuse_the_ids_of_a_deleted_topic() {
    with_node(&[], |node| async move {
        let registry = standalone(&node).await;
        assert_eq!(post(registry.address(), "/subjects/a/versions", &schema(&["a"])).await.json()["id"], 1);
        node.admin().await.delete_topics(&["_schemas".to_owned()]).await.unwrap();
        eventually("the schemas are gone", async || get(registry.address(), "/subjects").await.json() == json!([]))
            .await;
        assert_eq!(post(registry.address(), "/subjects/b/versions", &schema(&["b"])).await.json()["id"], 2);
        registry.stop().await;
    });
}

#[test]
fn lost_ids_are_reserved_without_a_request_once_the_topic_exists_again() {
    with_node(&[], |node| async move {
        let registry = standalone(&node).await;
        assert_eq!(post(registry.address(), "/subjects/a/versions", &schema(&["a"])).await.json()["id"], 1);
        node.admin().await.delete_topics(&["_schemas".to_owned()]).await.unwrap();
        eventually("the schemas are gone", async || get(registry.address(), "/subjects").await.json() == json!([]))
            .await;
        node.create("_schemas", &[("cleanup.policy", "compact")]).await;
        let (reader, partition) = (RangeReader::new(node.admin().await.cluster()), TopicPartition::new("_schemas", 0));
        eventually("the ID is reserved", async || {
            let read = reader.read(&partition, 0..i64::MAX, 1 << 20, |_| true).await;
            let records = read.map(|read| read.records).unwrap_or_default();
            let mut keys = records.iter().filter_map(|record| record.key.as_deref());
            keys.any(|key| String::from_utf8_lossy(key).contains("ottla-reserved-id:.:1"))
        })
        .await;
        registry.stop().await;
    });
}
