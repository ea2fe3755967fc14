//! The console's JSON of a running node: what a browser shows, asked for by its address.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_client::ProducerRecord;
use ottla_client::admin::NewTopic;
use serde_json::{Value, json};

use crate::support::http::{address, ask, get, post};
use crate::support::{Node, eventually, with_node};

fn with_console<F: Future<Output = ()>>(scenario: impl FnOnce(Node, std::net::SocketAddr) -> F) {
    with_node(&[("ottla.http.listener", "127.0.0.1:0")], |node| async move {
        eventually("the address is logged", async || address(&node).is_some()).await;
        let http = address(&node).unwrap();
        scenario(node, http).await;
    });
}

fn offsets(page: &Value) -> Vec<i64> {
    page["records"].as_array().unwrap().iter().map(|record| record["offset"].as_i64().unwrap()).collect()
}

#[test]
fn records_are_browsed_page_by_page_in_both_directions() {
    with_console(|node, http| async move {
        node.create("orders", &[]).await;
        let producer = node.producer(&[]).await;
        let mut last = None;
        for i in 0..120 {
            let (key, value) = (format!("key-{}", i % 10), format!("{{\"n\":{i}}}"));
            let record = ProducerRecord::new("orders", value.as_bytes()).with_key(key.as_bytes());
            last = Some(producer.send(record).await.unwrap());
        }
        last.unwrap().wait().await.unwrap();
        let newest = get(http, "/api/topics/orders/records?limit=50").await.json();
        assert_eq!(offsets(&newest), (70..120).rev().collect::<Vec<_>>(), "{newest}");
        let place = newest["next"].as_str().unwrap();
        let older = get(http, &format!("/api/topics/orders/records?limit=100&place={place}")).await.json();
        assert_eq!((offsets(&older), &older["next"]), ((0..70).rev().collect::<Vec<_>>(), &Value::Null));
        let from = get(http, "/api/topics/orders/records?from=offset&offset=115&limit=3").await.json();
        assert_eq!((offsets(&from), from["next"].as_str()), (vec![115, 116, 117], Some("0:118")));
        let keyed = get(http, "/api/topics/orders/records?key=key-3&from=earliest").await.json();
        assert_eq!(offsets(&keyed), (0..12).map(|i| i * 10 + 3).collect::<Vec<_>>());
        let found = get(http, "/api/topics/orders/records?q=%22N%22:117").await.json();
        assert_eq!((offsets(&found), found["scanned"].as_u64()), (vec![117], Some(120)));
        let future = get(http, "/api/topics/orders/records?from=time&time=2999-01-01").await.json();
        assert!(offsets(&future).is_empty());
        for wrong in ["place=x", "from=nowhere", "partition=9", "limit=many", "q=0xz"] {
            let answer = get(http, &format!("/api/topics/orders/records?{wrong}")).await;
            assert_eq!(answer.status, 400, "{wrong}: {answer:?}");
        }
    });
}

#[test]
fn a_small_batch_that_becomes_large_is_named_with_its_offset() {
    with_console(|node, http| async move {
        node.create("orders", &[]).await;
        let producer = node.producer(&[("compression.type", "zstd"), ("max.request.size", "33000000")]).await;
        for value in ["tea".to_owned(), "a".repeat(20 << 20)] {
            producer.send(ProducerRecord::new("orders", value.as_bytes())).await.unwrap().wait().await.unwrap();
        }
        let found = get(http, "/api/topics/orders/records?from=offset&offset=1").await.json();
        let damaged = &found["damaged"][0];
        assert_eq!((&damaged["partition"], &damaged["first_offset"]), (&0.into(), &1.into()), "{found}");
        assert!(damaged["cause"].as_str().unwrap().contains("message.max.bytes"), "{found}");
        let before = get(http, "/api/topics/orders/records?from=earliest&limit=1").await.json();
        assert_eq!(offsets(&before), [0], "{before}");
    });
}

#[test]
fn a_key_is_looked_up() {
    with_console(|node, http| async move {
        node.create("orders", &[]).await;
        for value in ["new", "paid"] {
            node.produce(ProducerRecord::new("orders", value.as_bytes()).with_key(b"a/b")).await.unwrap();
        }
        let newest = get(http, "/api/topics/orders/keys/a%2Fb").await.json();
        assert_eq!((offsets(&newest), &newest["records"][0]["value"]["text"]), (vec![1], &json!("paid")), "{newest}");
        let all = get(http, "/api/topics/orders/keys/a%2Fb?all=true").await.json();
        assert_eq!((offsets(&all), &all["is_deleted"]), (vec![1, 0], &json!(false)), "{all}");
        assert!(offsets(&get(http, "/api/topics/orders/keys/c").await.json()).is_empty());
        assert_eq!(get(http, "/api/topics/order/keys/c").await.status, 404);
    });
}

#[test]
fn a_record_is_written_as_it_is_sent() {
    with_console(|node, http| async move {
        node.create("orders", &[]).await;
        let record = json!({ "key": "<b>", "value": "grüße\n\"<script>", "headers": [["trace", "7"], ["none", null]] });
        let written = post(http, "/api/topics/orders/records", &record).await;
        assert_eq!(written.json()["offset"], 0, "{written:?}");
        post(http, "/api/topics/orders/records", &json!({ "key": "00ff", "value": null, "hex": true })).await;
        let page = get(http, "/api/topics/orders/records?from=earliest").await.json();
        let [text, tombstone] = page["records"].as_array().unwrap().as_slice() else { panic!("{page}") };
        assert_eq!(text["value"]["text"], "grüße\n\"<script>");
        assert_eq!(
            text["headers"],
            json!([{ "name": "trace", "value": { "text": "7" } }, { "name": "none", "value": null }])
        );
        assert_eq!((&tombstone["key"]["hex"], &tombstone["value"]), (&json!("00ff"), &Value::Null));
        let unknown = post(http, "/api/topics/order/records", &json!({ "value": "x" })).await;
        assert_eq!((unknown.status, node.admin().await.list_topics().await.unwrap().len()), (404, 1), "{unknown:?}");
    });
}

#[test]
fn every_page_has_its_json() {
    with_console(|node, http| async move {
        let topic = NewTopic { name: "orders".to_owned(), partitions: Some(3), ..NewTopic::default() };
        node.admin().await.create_topics(&[topic], false).await.unwrap();
        node.produce(ProducerRecord::new("orders", b"tea").with_partition(1)).await.unwrap();
        let mut consumer = node.consumer("kitchen", &[("auto.offset.reset", "earliest")]).await;
        consumer.subscribe(["orders"]).unwrap();
        consumer.recv().await.unwrap();
        consumer.commit().await.unwrap();
        let cluster = get(http, "/api/cluster").await.json();
        assert_eq!(
            (cluster["brokers"].as_array().unwrap().len(), cluster["unhealthy"].as_array().unwrap().len()),
            (1, 0)
        );
        let topics = get(http, "/api/topics").await.json();
        let orders = topics.as_array().unwrap().iter().find(|topic| topic["name"] == "orders").unwrap();
        assert_eq!((&orders["records"], &orders["partitions"]), (&json!(1), &json!(3)), "{orders}");
        assert!(orders["size_bytes"].as_i64().unwrap() > 60);
        let groups = get(http, "/api/groups").await.json();
        assert_eq!((&groups[0]["group"], &groups[0]["total_lag"]), (&json!("kitchen"), &json!(0)), "{groups}");
        let group = get(http, "/api/groups/kitchen").await.json();
        assert_eq!((&group["state"], &group["members"]), (&json!("Stable"), &json!(1)));
        let configs = get(http, "/api/brokers/1/configs").await.json();
        let own = configs.as_array().unwrap().iter().find(|config| config["name"] == "ottla.http.listener").unwrap();
        assert!(own["origin"].as_str().unwrap().contains("server.properties:"), "{own}");
        for path in [
            "",
            "/live",
            "/health",
            "/topics/orders",
            "/topics/orders/configs",
            "/log-dirs",
            "/transactions",
            "/clients",
        ] {
            let answer = get(http, &format!("/api{path}")).await;
            assert_eq!(answer.status, 200, "{path}: {answer:?}");
            answer.json();
        }
        for (path, status) in
            [("/api/nix", 404), ("/api/topics/nix", 404), ("/api/groups/nix", 404), ("/assets/nix", 404)]
        {
            assert_eq!(get(http, path).await.status, status, "{path}");
        }
        eventually("the lag is measured", async || {
            get(http, "/metrics")
                .await
                .body
                .contains("kafka_consumergroup_lag{consumergroup=\"kitchen\",topic=\"orders\",partition=\"1\"} 0")
        })
        .await;
    });
}

#[test]
fn pages_of_other_sites_reach_nothing() {
    with_console(|node, http| async move {
        node.create("orders", &[]).await;
        let json = ("Content-Type", "application/json");
        let write = async |headers: &[(&str, &str)]| {
            ask(http, "POST /api/topics/orders/records", headers, "{\"value\":\"x\"}").await.status
        };
        assert_eq!(write(&[json, ("Origin", "http://evil.example")]).await, 403);
        assert_eq!(write(&[json, ("Host", "evil.example")]).await, 403);
        assert_eq!(write(&[json, ("Sec-Fetch-Site", "cross-site")]).await, 403);
        assert_eq!(write(&[("Content-Type", "text/plain")]).await, 415, "forms need no permission for this type");
        assert_eq!(ask(http, "GET /metrics", &[("Host", "evil.example")], "").await.status, 403);
        let page = get(http, "/").await;
        assert!(page.head.contains("content-security-policy: default-src 'none'"), "{}", page.head);
        assert_eq!(node.offset("orders", ottla_client::admin::OffsetSpec::Latest).await, 0);
        assert_eq!(write(&[json]).await, 200);
    });
}

#[test]
fn topic_properties_take_units() {
    with_console(|node, http| async move {
        let topic = json!({ "topic": "orders", "configs": { "retention.ms": "8d" } });
        assert_eq!(post(http, "/api/topics", &topic).await.json()["created"], true);
        let altered = post(http, "/api/topics/orders/configs", &json!({ "set": { "retention.bytes": "1GiB" } })).await;
        assert_eq!(altered.json()["set"]["retention.bytes"], "1073741824", "{altered:?}");
        let server = node.server.address().to_string();
        let described = || crate::support::ottla(["topic", "describe", "orders", "-ojson", "-b", &server]).stdout;
        eventually("the retention is in milliseconds", async || described().contains("691200000")).await;
    });
}
