//! Records as people read and write them: in the console, and with `ottla consume` and `ottla produce`.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::net::SocketAddr;

use ottla_client::ProducerRecord;
use ottla_client::admin::NewTopic;
use ottla_env::fs;
use ottla_env::task::Runtime;
use ottla_testkit::process::free_port;
use serde_json::{Value, json};

use crate::support::http::{address, ask, get, post};
use crate::support::{Node, eventually, ottla, with_node};

const SCHEMA: &str = r#"{"type":"record","name":"Order","fields":[
    {"name":"amount","type":{"type":"bytes","logicalType":"decimal","precision":12,"scale":2}},
    {"name":"city","type":"string","default":"Rome"}]}"#;

/// A node with a console and a schema registry.
pub(crate) fn with_registry<F: Future<Output = ()>>(scenario: impl FnOnce(Node, SocketAddr, String) -> F) {
    let listeners = [("ottla.http.listener", "127.0.0.1:0"), ("ottla.schema.registry.listener", "http://127.0.0.1:0")];
    with_node(&listeners, |node| async move {
        let registry = |node: &Node| {
            let log = node.server.log();
            let (_, rest) = log.split_once("schema registry http://")?;
            Some(rest.split([',', ' ', '\n']).next()?.to_owned())
        };
        eventually("the addresses are logged", async || registry(&node).is_some()).await;
        let (http, registry) = (address(&node).unwrap(), registry(&node).unwrap());
        scenario(node, http, registry).await;
    });
}

async fn register(registry: &str, subject: &str) -> i64 {
    let path = format!("/subjects/{subject}/versions");
    let answer = post(registry.parse().unwrap(), &path, &json!({ "schema": SCHEMA })).await;
    answer.json()["id"].as_i64().unwrap()
}

#[test]
fn a_record_of_a_schema_is_entered_in_its_form_and_shown_decoded() {
    with_registry(|node, http, registry| async move {
        node.create("orders", &[]).await;
        let id = register(&registry, "orders-value").await;
        let schemas = get(http, "/api/topics/orders/schemas").await.json();
        assert_eq!((&schemas["key"], &schemas["value"]["id"]), (&Value::Null, &json!(id)), "{schemas}");
        assert_eq!(schemas["value"]["form"]["fields"][1]["default"], "Rome", "{schemas}");
        let write = async |value: &str, rest: Value| {
            let mut record = json!({ "key": "k", "value": value });
            record.as_object_mut().unwrap().extend(rest.as_object().unwrap().clone());
            post(http, "/api/topics/orders/records", &record).await
        };
        let wrong = write(r#"{"amount":"much"}"#, json!({ "value_subject": "orders-value" })).await;
        assert_eq!((wrong.status, &wrong.json()["field"]), (400, &json!("value.amount")), "{wrong:?}");
        assert_eq!(write(r#"{"amount":339.58}"#, json!({ "value_subject": "orders-value" })).await.status, 200);
        let text = write("tea", json!({ "careful": true })).await;
        assert_eq!((text.status, &text.json()["field"]), (409, &json!("value")), "{text:?}");
        assert_eq!(write("tea", json!({})).await.status, 200, "somebody is sure");
        let page = get(http, "/api/topics/orders/records?where=value.amount%20%3E%20339").await.json();
        let shown = json!({ "text": r#"{"amount":339.58,"city":"Rome"}"#, "schema_id": id });
        assert_eq!((&page["records"][0]["value"], &page["scanned"]), (&shown, &json!(2)), "{page}");
        let refused = get(http, "/api/topics/orders/records?where=amount").await;
        assert_eq!((refused.status, &refused.json()["field"]), (400, &json!("where")));
    });
}

#[test]
fn saved_records_are_written_again_and_spreadsheets_calculate_nothing() {
    with_registry(|node, http, registry| async move {
        for topic in ["orders", "copies"] {
            node.create(topic, &[]).await;
        }
        register(&registry, "orders-value").await;
        let (broker, url) = (node.server.address().to_string(), format!("http://{registry}"));
        let connected = ["-b", &broker, "--schema-registry", &url];
        let run = |args: &[&str]| ottla(args.iter().copied().chain(connected));
        let refused = run(&["produce", "orders", "{\"amount\":1.234}", "--schema"]);
        assert!(
            refused.stderr.contains("line 1: amount: expected a number with up to 12 digits"),
            "{}",
            refused.stderr
        );
        let written = run(&["produce", "orders", "{\"amount\":-5}", "--schema", "-k", "=1+1"]);
        assert_eq!(written.code, Some(0), "{}", written.stderr);
        let warned = run(&["produce", "orders", "<b>"]);
        assert!(warned.code == Some(0) && warned.stderr.contains("--schema to encode JSON"), "{}", warned.stderr);
        let csv = get(http, "/api/topics/orders/records/file?format=csv&from=earliest").await;
        assert!(csv.head.to_lowercase().contains("filename=\"orders.csv\""), "{csv:?}");
        assert!(csv.body.contains("\"'=1+1\",\"{\"\"amount\"\":-5.00,"), "{csv:?}");
        let saved = run(&["consume", "orders", "--from-beginning", "-e", "-o", "json"]).stdout;
        assert!(saved.contains(r#""value":{"amount":-5.00,"city":"Rome"},"value_schema_id":"#), "{saved}");
        let lines: Vec<&str> = saved.lines().collect();
        let loaded = post(http, "/api/topics/copies/records/file", &json!({ "lines": lines })).await.json();
        assert_eq!(loaded, json!({ "written": 2, "error": null }));
        let copies =
            run(&["consume", "copies", "--from-beginning", "-e", "--where", "value.amount < 0", "-f", "%k %s"]);
        assert_eq!(copies.stdout, r#"=1+1 {"amount":-5.00,"city":"Rome"}"#, "{}", copies.stderr);
        let broken = json!({ "lines": [lines[1], "{\"value\":"] });
        let loaded = post(http, "/api/topics/copies/records/file", &broken).await.json();
        assert_eq!((&loaded["written"], &loaded["error"]["line"]), (&json!(0), &json!(1)), "{loaded}");
        let headers = [("Content-Type", "text/plain")];
        assert_eq!(ask(http, "POST /api/topics/copies/records/file", &headers, "{}").await.status, 415);
    });
}

#[test]
fn a_search_for_a_key_reads_only_the_records_of_the_key() {
    with_registry(|node, http, _| async move {
        node.create("orders", &[("ottla.key.index", "always")]).await;
        let producer = node.producer(&[]).await;
        let mut deliveries = Vec::new();
        for i in 0..500 {
            let (key, value) = (format!("k{}", i % 100), format!("v{i}"));
            let record = ProducerRecord::new("orders", value.as_bytes()).with_key(key.as_bytes());
            deliveries.push(producer.send(record).await.unwrap());
        }
        for delivery in deliveries {
            delivery.wait().await.unwrap();
        }
        for (query, offsets) in [
            ("key=k7", &[407, 307, 207, 107, 7][..]),
            ("key=k7&from=offset&offset=200", &[207, 307, 407]),
            ("key=k7&limit=2&place=0:300", &[207, 107]),
            ("key=k", &[]),
        ] {
            let page = get(http, &format!("/api/topics/orders/records?{query}")).await.json();
            let found: Vec<i64> =
                page["records"].as_array().unwrap().iter().map(|record| record["offset"].as_i64().unwrap()).collect();
            assert_eq!(found, offsets, "{query}: {page}");
            assert!(page["scanned"].as_u64().unwrap() <= 5, "{query}: {page}");
        }
    });
}

#[test]
fn a_search_leaves_out_damaged_records_and_names_them() {
    Runtime::new(2).unwrap().block_on(async {
        let http = SocketAddr::from(([127, 0, 0, 1], free_port().await.unwrap()));
        let listener = http.to_string();
        let properties = [("ottla.http.listener", listener.as_str())];
        let mut node = Node::start(&properties).await;
        node.create("orders", &[]).await;
        for value in ["one", "two", "three", "four", "five"] {
            node.produce(ProducerRecord::new("orders", value.as_bytes())).await.unwrap();
        }
        node.server.stop().await.unwrap();
        let file = node.server.data().join("orders-0/00000000000000000000.log");
        let mut bytes = fs::read(&file).unwrap();
        for damaged in [&b"two"[..], b"four", b"five"] {
            let at = bytes.windows(damaged.len()).position(|part| part == damaged).unwrap();
            bytes[at] ^= 1;
        }
        fs::write_atomically(&file, bytes).unwrap();
        node.server.start().await.unwrap();
        eventually("the console is back", async || node.server.log().matches("ready: ").count() == 2).await;
        for (from, found) in [("latest", ["three", "one"]), ("earliest", ["one", "three"])] {
            let page = get(http, &format!("/api/topics/orders/records?from={from}")).await.json();
            let records = page["records"].as_array().unwrap_or_else(|| panic!("{page}"));
            assert_eq!(records.iter().map(|record| &record["value"]["text"]).collect::<Vec<_>>(), found, "{page}");
            let places = |damage: &Value| ["first_offset", "last_offset"].map(|name| damage[name].as_i64().unwrap());
            let damaged: Vec<_> = page["damaged"].as_array().unwrap().iter().map(places).collect();
            assert_eq!((damaged, &page["next"]), (vec![[1, 1], [3, 4]], &Value::Null), "{page}");
        }
    });
}

#[test]
fn the_newest_records_of_all_partitions_come_first_page_by_page() {
    with_registry(|node, http, _| async move {
        let topic = NewTopic { name: "events".to_owned(), partitions: Some(3), ..NewTopic::default() };
        node.admin().await.create_topics(&[topic], false).await.unwrap();
        let producer = node.producer(&[]).await;
        let mut deliveries = Vec::new();
        // The second partition has most records, and the third only old ones.
        for i in 0..3000_i64 {
            let partition = if i < 10 { 2 } else { i32::from(i % 10 != 0) };
            let value = format!("{{\"n\":{i},\"city\":\"{}\"}}", if i % 100 == 7 { "Rome" } else { "Oslo" });
            let record = ProducerRecord::new("events", value.as_bytes()).with_partition(partition);
            deliveries.push(producer.send(record.with_timestamp_ms(1_000_000 + i)).await.unwrap());
        }
        for delivery in deliveries {
            delivery.wait().await.unwrap();
        }
        let times = |page: &Value| -> Vec<i64> {
            let records = page["records"].as_array().unwrap();
            records.iter().map(|record| record["timestamp"].as_i64().unwrap() - 1_000_000).collect()
        };
        for (search, wanted) in [
            ("limit=7", (0..3000).rev().collect::<Vec<_>>()),
            ("limit=4&where=value.city%20%3D%20%27Rome%27", (0..30).rev().map(|i| i * 100 + 7).collect()),
            ("limit=9&q=rome&from=earliest", (0..30).map(|i| i * 100 + 7).collect()),
        ] {
            let (mut found, mut place) = (Vec::new(), String::new());
            while found.len() < wanted.len().min(60) {
                let page = get(http, &format!("/api/topics/events/records?{search}{place}")).await.json();
                found.extend(times(&page));
                let Some(next) = page["next"].as_str() else { break };
                place = format!("&place={next}");
            }
            assert_eq!(found, wanted[..found.len()], "{search}");
            assert!(found.len() >= wanted.len().min(60), "{search}: {}", found.len());
        }
    });
}

#[test]
fn records_of_internal_topics_have_names() {
    with_registry(|node, http, _| async move {
        node.create("orders", &[]).await;
        node.produce(ProducerRecord::new("orders", b"tea")).await.unwrap();
        let mut consumer = node.consumer("kitchen", &[("auto.offset.reset", "earliest")]).await;
        consumer.subscribe(["orders"]).unwrap();
        consumer.recv().await.unwrap();
        consumer.commit().await.unwrap();
        let search = "where=key.type%20%3D%20%27OffsetCommit%27%20AND%20key.group%20%3D%20%27kitchen%27";
        let page = get(http, &format!("/api/topics/__consumer_offsets/records?{search}")).await.json();
        let record = &page["records"][0];
        assert_eq!(
            record["key"]["text"], r#"{"type":"OffsetCommit","group":"kitchen","topic":"orders","partition":0}"#,
            "{page}"
        );
        assert!(record["value"]["text"].as_str().unwrap().contains(r#""offset":1"#), "{record}");
    });
}
