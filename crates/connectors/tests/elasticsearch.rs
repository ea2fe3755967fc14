//! The Elasticsearch and OpenSearch sinks against a real OpenSearch node.

use std::ops::Range;

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use ottla_http::Method;
use serde_json::json;

use crate::support::{Node, eventually, with_node};
use crate::systems::opensearch::OpenSearch;
use crate::systems::sinks::{DEAD_LETTERS, RestWorker, SHORT_SESSION, delete, produce_all};
use crate::systems::worker::KilledWorker;

const OPENSEARCH: (&str, &str) = ("connector.class", "io.aiven.kafka.connect.opensearch.OpensearchSinkConnector");
const ELASTICSEARCH: (&str, &str) =
    ("connector.class", "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector");

/// The scenarios share a node, because it starts slowly.
#[test]
#[ignore = "deep: starts OpenSearch"]
fn opensearch_gets_the_right_documents() {
    with_node(|node| async move {
        let Some(mut server) = OpenSearch::start().await else { return };
        let (worker, url) = (RestWorker::start(&node).await, server.url.clone());
        let sink = [OPENSEARCH, ("connection.url", url.as_str()), ("schema.ignore", "true"), ("batch.size", "100")];
        dates_near_1970_are_not_years(&node, &server, &worker, &sink).await;
        repeated_keys_and_records_are_no_errors(&node, &server, &worker, &sink).await;
        a_key_that_moves_is_updated_or_fails_the_task(&node, &server, &worker, &sink).await;
        a_data_stream_discards_only_equal_documents(&node, &worker, &sink).await;
        nulls_digits_and_deletes_are_kept(&node, &server, &worker, &sink).await;
        a_forbidden_write_is_no_dead_letter(&node, &server, &worker, &sink).await;
        a_recreated_topic_loses_no_records(&node, &server, &worker, &sink).await;
        worker.stop().await;
        crashes_lose_nothing(&node, &mut server, &sink).await;
    });
}

async fn produce(node: &Node, topic: &str, numbers: Range<i64>, keys: i64) {
    let records = numbers.map(|n| ((n % keys).to_string(), json!({"n": n}).to_string()));
    produce_all(&node.bootstrap(), topic, records).await;
}

async fn numbers(server: &OpenSearch, index: &str) -> Vec<i64> {
    let hits = server.search(index, &json!({"sort": "n"})).await;
    hits.iter().map(|hit| hit["_source"]["n"].as_i64().unwrap()).collect()
}

async fn dates_near_1970_are_not_years(node: &Node, server: &OpenSearch, worker: &RestWorker, sink: &[(&str, &str)]) {
    let fields = [("day", "int32", "Date"), ("time", "int32", "Time"), ("@timestamp", "int64", "Timestamp")];
    let fields = fields.map(|(field, kind, name)| {
        json!({"field": field, "type": kind, "name": format!("org.apache.kafka.connect.data.{name}")})
    });
    let payload = json!({"day": -5, "time": 1000, "@timestamp": 1_766_448_000_000_i64});
    let record = json!({"schema": {"type": "struct", "fields": fields}, "payload": payload}).to_string();
    let search = json!({
        "query": {"range": {"day": {"gte": "1969-12-01"}}},
        "docvalue_fields": [{"field": "day", "format": "date"}, {"field": "time", "format": "date_time"}],
    });
    for (name, is_stream) in [("dates", "false"), ("stream", "true")] {
        node.produce(name, &[&record]).await;
        let own = [
            ("topics", name),
            ("data.stream.enabled", is_stream),
            ("key.ignore", "true"),
            ("schema.ignore", "false"),
            ("value.converter", "org.apache.kafka.connect.json.JsonConverter"),
            ("value.converter.schemas.enable", "true"),
        ];
        worker.put(name, sink, &own).await;
        worker.commits(name, 1).await;
        let expected = json!({"day": ["1969-12-27"], "time": ["1970-01-01T00:00:01.000Z"]});
        assert_eq!(server.search(name, &search).await[0]["fields"], expected);
    }
}

async fn repeated_keys_and_records_are_no_errors(
    node: &Node,
    server: &OpenSearch,
    worker: &RestWorker,
    sink: &[(&str, &str)],
) {
    produce(node, "keys", 0..2000, 10).await;
    // For the later connectors, every record is a version conflict.
    for (name, own) in [("first", OPENSEARCH), ("second", OPENSEARCH), ("third", ELASTICSEARCH)] {
        worker.put(name, sink, &[("topics", "keys"), own]).await;
        worker.commits(name, 2000).await;
        assert_eq!(numbers(server, "keys").await, Vec::from_iter(1990..2000));
    }
}

/// Writes a record with the key `k`.
async fn send(node: &Node, topic: &str, partition: i32, value: Option<&str>) {
    let mut config = ProducerConfig::default();
    config.client.set("bootstrap.servers", &node.bootstrap()).unwrap();
    let producer = Producer::connect(config).await.unwrap();
    let (partition, value) = (Some(partition), value.map(str::as_bytes));
    let record = ProducerRecord { key: Some(b"k"), partition, value, ..ProducerRecord::new(topic, b"") };
    producer.send(record).await.unwrap().wait().await.unwrap();
}

async fn a_key_that_moves_is_updated_or_fails_the_task(
    node: &Node,
    server: &OpenSearch,
    worker: &RestWorker,
    sink: &[(&str, &str)],
) {
    node.create("moved", 2).await;
    worker.put("moved", sink, &[("topics", "moved")]).await;
    for (n, partition) in [(1, 0), (2, 0), (3, 1)] {
        send(node, "moved", partition, Some(&json!({"n": n}).to_string())).await;
        worker.commits("moved", n).await;
        assert_eq!(numbers(server, "moved").await, [n]);
    }
    send(node, "moved", 0, Some(r#"{"n":4}"#)).await;
    assert!(worker.failure("moved").await.contains("another partition"));
}

async fn a_data_stream_discards_only_equal_documents(node: &Node, worker: &RestWorker, sink: &[(&str, &str)]) {
    produce(node, "events", 0..2, 2).await;
    for name in ["events", "replay"] {
        worker.put(name, sink, &[("topics", "events"), ("data.stream.enabled", "true")]).await;
        worker.commits(name, 2).await;
    }
    produce(node, "events", 2..3, 2).await;
    assert!(worker.failure("events").await.contains("key.ignore=true"));
}

async fn nulls_digits_and_deletes_are_kept(
    node: &Node,
    server: &OpenSearch,
    worker: &RestWorker,
    sink: &[(&str, &str)],
) {
    let decimal = "org.apache.kafka.connect.data.Decimal";
    let fields = json!([
        {"field": "n", "type": "int32", "optional": true, "default": 7},
        {"field": "price", "type": "bytes", "name": decimal, "parameters": {"scale": "2"}},
    ]);
    let record =
        json!({"schema": {"type": "struct", "fields": fields}, "payload": {"n": null, "price": "f/////////8="}});
    send(node, "exact", 0, Some(&record.to_string())).await;
    let own = [
        ("topics", "exact"),
        ("schema.ignore", "false"),
        ("value.converter", "org.apache.kafka.connect.json.JsonConverter"),
        ("value.converter.replace.null.with.default", "false"),
    ];
    worker.put("exact", sink, &own).await;
    worker.commits("exact", 1).await;
    let query =
        json!({"query": {"bool": {"must": {"range": {"price": {"gt": 9e16}}}, "must_not": {"term": {"n": 7}}}}});
    assert_eq!(server.search("exact", &query).await[0]["_source"], json!({"n": null, "price": "92233720368547758.07"}));
    send(node, "exact", 0, None).await;
    worker.commits("exact", 2).await;
    assert!(server.search("exact", &json!({})).await.is_empty());
}

async fn a_recreated_topic_loses_no_records(
    node: &Node,
    server: &OpenSearch,
    worker: &RestWorker,
    sink: &[(&str, &str)],
) {
    for (name, ignores_key, expected) in [("keyed", "false", 40..50), ("keyless", "true", 0..50)] {
        produce(node, name, 0..20, 10).await;
        worker.put(name, sink, &[("topics", name), ("key.ignore", ignores_key)]).await;
        worker.commits(name, 20).await;
        // The first new topic is longer than the task's position, and the second is shorter.
        for (numbers, count) in [(20..45, 25), (45..50, 5)] {
            delete(node, name).await;
            produce(node, name, numbers, 10).await;
            worker.commits(name, count).await;
        }
        assert_eq!(numbers(server, name).await, Vec::from_iter(expected));
        let all = json!({"sort": "n", "seq_no_primary_term": name == "keyed"});
        let before = server.search(name, &all).await;
        worker.seek(name, name, 0).await;
        worker.commits(name, 5).await;
        assert_eq!(server.search(name, &all).await, before, "a replay changes nothing");
    }
    server.process.request(Method::PUT, "/keyed/_mapping", Some(r#"{"_meta": {"owner": "shop"}}"#)).await;
    worker.seek("keyed", "keyed", 0).await;
    assert!(worker.failure("keyed").await.contains("restore the topic IDs"));
}

/// A write block results in status 403, like a missing privilege.
async fn a_forbidden_write_is_no_dead_letter(
    node: &Node,
    server: &OpenSearch,
    worker: &RestWorker,
    sink: &[(&str, &str)],
) {
    server.process.request(Method::PUT, "/blocked", Some(r#"{"settings": {"index.blocks.write": true}}"#)).await;
    produce(node, "blocked", 0..1, 1).await;
    worker.put("blocked", sink, &[&[("topics", "blocked")][..], &DEAD_LETTERS].concat()).await;
    assert!(worker.failure("blocked").await.contains("FORBIDDEN"));
    assert_eq!(node.end("letters").await, 0);
}

async fn crashes_lose_nothing(node: &Node, server: &mut OpenSearch, sink: &[(&str, &str)]) {
    let sink = [sink, &[("name", "orders"), ("topics", "orders"), SHORT_SESSION]].concat();
    produce(node, "orders", 0..2000, i64::MAX).await;
    let worker = KilledWorker::start(node, &sink);
    eventually("some are indexed", async || !numbers(server, "orders").await.is_empty()).await;
    server.process.kill();
    produce(node, "orders", 2000..3000, i64::MAX).await;
    server.process.restart().await;
    drop(worker);
    let _worker = KilledWorker::start(node, &sink);
    eventually("the last is indexed", async || {
        !server.search("orders", &json!({"query": {"term": {"n": 2999}}})).await.is_empty()
    })
    .await;
    eventually("none is missing", async || numbers(server, "orders").await == Vec::from_iter(0..3000)).await;
}
