//! A standalone console manages Apache Kafka.

use ottla_env::task::Runtime;
use ottla_testkit::process::Program;
use serde_json::{Value, json};

use super::Console;
use crate::kafka;
use crate::support::http::get;
use crate::support::{Node, commit};

#[test]
#[ignore = "deep: starts Apache Kafka"]
fn the_console_manages_apache_kafka_and_names_what_it_lacks() {
    let Some(program) = kafka::server("the console's API with Apache Kafka") else { return };
    Runtime::new(2).unwrap().block_on(async {
        let node = Node::start_program(Program::Kafka(program), kafka::ONE_NODE).await;
        let console = Console::start(&node, "").await;
        console.post("/topics", json!({ "topic": "orders", "partitions": 1 })).await;
        console.shows("/topics/orders", "/partitions/0/end_offset", json!(0)).await;
        for (key, value) in [("a", "tea"), ("b", "milk"), ("a", "rice")] {
            console.post("/topics/orders/records", json!({ "key": key, "value": value })).await;
        }
        assert_eq!(console.values("orders").await, json!(["tea", "milk", "rice"]));
        assert_eq!(console.get("/topics/orders/keys/a").await["records"][0]["value"]["text"], "rice");
        console.confirm("/topics/orders/configs", json!({ "set": { "retention.ms": "3600000" } })).await;
        console.shows("/topics/orders", "/configs/retention.ms", json!("3600000")).await;

        commit(&node.admin().await, "kitchen", "orders", 1).await;
        console.shows("/groups/kitchen", "/partitions/0/lag", json!(2)).await;
        assert_eq!(console.get("/topics/orders/uses").await["groups"][0]["group"], "kitchen");
        let reset = console.confirm("/groups/kitchen/offsets", json!({ "to": "latest" })).await;
        assert_eq!(reset["moves"], json!([{ "topic": "orders", "partition": 0, "from": 1, "to": 3 }]));
        console.shows("/groups/kitchen", "/partitions/0/lag", json!(0)).await;
        let deleted = console.confirm("/topics/orders/delete-records", json!({ "offset": 2 })).await;
        assert_eq!(
            (&deleted["partitions"][0]["records"], console.values("orders").await),
            (&json!(2), json!(["rice"]))
        );
        console.post("/users", json!({ "user": "ada", "password": "secret" })).await;
        console.shows("/users", "/0/user", json!("ada")).await;

        let pages = "cluster brokers/1/configs log-dirs topics topics/orders/flow topics/orders/tiers traffic \
                     topics/orders/reassignments groups group-alerts groups/kitchen/configs quotas transactions \
                     open-transactions dead-letters delays links doctor search?contains=o";
        for page in pages.split(' ') {
            assert_ne!(console.get(&format!("/{page}")).await, Value::Null, "{page}");
        }
        let partition = console.get("/topics/orders/partitions/0").await;
        assert_eq!((&partition["start_offset"], &partition["high_watermark"]), (&json!(2), &json!(3)));
        assert!(
            partition["segments"].is_null() && partition["unknown"].to_string().contains("segments"),
            "{partition}"
        );
        let audit = get(console.address, "/api/audit").await;
        assert!(audit.status == 501 && audit.body.contains("Apache Kafka"), "{audit:?}");

        console.confirm("/groups/kitchen/delete", json!({})).await;
        console.confirm("/topics/orders/delete", json!({})).await;
        console.shows("/search?contains=orders&kind=topics", "/results/0/names", json!([])).await;
    });
}
