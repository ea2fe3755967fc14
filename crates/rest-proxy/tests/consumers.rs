//! Version 2: records there and back, and the life of an instance.

use ottla_env::polling::Polling;
use ottla_http::Method;
use serde_json::json;

use crate::support::{BINARY, JSON, V2, with_proxy};

#[test]
fn records_come_back_in_their_format() {
    with_proxy(&[], async |proxy| {
        proxy.create("orders", 2).await;
        let body = json!({ "records": [{ "key": "a", "value": { "n": 1.0 } }, { "value": [null], "partition": 0 }] });
        let (status, written) = proxy.post("/topics/orders", &body, JSON).await;
        assert_eq!((status, &written["offsets"][1]["partition"]), (200, &json!(0)), "{written}");
        assert_eq!(written["value_schema_id"], json!(null));
        let body = json!({ "records": [{ "key": "S2V5", "value": "S2Fma2E=" }] });
        let (status, written) = proxy.post("/topics/orders/partitions/1", &body, BINARY).await;
        assert_eq!((status, &written["offsets"][0]["partition"]), (200, &json!(1)), "{written}");

        let instance = proxy.consumer("g", "binary", &json!({})).await;
        let (status, _) = proxy.post(&format!("{instance}/subscription"), &json!({ "topics": ["orders"] }), V2).await;
        assert_eq!(status, 204);
        let records = proxy.records(&instance, 3, BINARY).await;
        let last = records.iter().find(|record| record["key"] == "S2V5").unwrap();
        assert_eq!(
            (&last["value"], &last["partition"], &last["topic"]),
            (&json!("S2Fma2E="), &json!(1), &json!("orders"))
        );
        assert_eq!(proxy.found(&format!("{instance}/subscription")).await, json!({ "topics": ["orders"] }));
        assert_eq!(proxy.found(&format!("{instance}/assignments")).await["partitions"].as_array().unwrap().len(), 2);

        // What was read is committed, and the next instance of the group has nothing to read.
        assert_eq!(proxy.post(&format!("{instance}/offsets"), &json!({}), V2).await.0, 200);
        assert_eq!(proxy.send(Method::DELETE, &instance, None, V2).await.0, 204);
        assert_eq!(proxy.get(&instance).await.0, 404);
        let second = proxy.consumer("g", "json", &json!({ "consumer.request.timeout.ms": 200 })).await;
        proxy.post(&format!("{second}/subscription"), &json!({ "topic_pattern": "ord.*" }), V2).await;
        while proxy.found(&format!("{second}/assignments")).await["partitions"] == json!([]) {
            assert_eq!(proxy.send(Method::GET, &format!("{second}/records"), None, JSON).await, (200, json!([])));
        }
        assert_eq!(proxy.send(Method::GET, &format!("{second}/records"), None, JSON).await, (200, json!([])));
        // A name that no topic can have is refused, and the instance goes on.
        let partitions = json!({ "partitions": [{ "topic": "a/b", "partition": 0 }] });
        for (path, body) in [("subscription", json!({ "topics": ["x".repeat(40_000)] })), ("assignments", partitions)] {
            assert_eq!(proxy.post(&format!("{second}/{path}"), &body, V2).await.1["error_code"], 422, "{path}");
        }
        assert_eq!(proxy.found(&format!("{second}/subscription")).await, json!({ "topics": ["orders"] }));
    });
}

#[test]
fn positions_and_bounds_are_the_clients_choice() {
    with_proxy(&[], async |proxy| {
        proxy.create("t", 1).await;
        let value = "x".repeat(100);
        let records: Vec<_> = (0..10).map(|n| json!({ "value": format!("{n}{value}") })).collect();
        assert_eq!(proxy.post("/topics/t", &json!({ "records": records }), JSON).await.0, 200);
        let instance = proxy.consumer("g", "json", &json!({ "auto.commit.enable": false })).await;
        let partition = json!({ "partitions": [{ "topic": "t", "partition": 0 }] });
        let seek = |place: &str| format!("{instance}/positions{place}");
        assert_eq!(proxy.post(&seek("/end"), &partition, V2).await.1["error_code"], 40903, "not assigned");
        assert_eq!(proxy.post(&format!("{instance}/assignments"), &partition, V2).await.0, 204);
        let subscribed = proxy.post(&format!("{instance}/subscription"), &json!({ "topics": ["t"] }), V2).await;
        assert_eq!(subscribed.1["error_code"], 40903, "partitions are assigned");

        // The response ends before the record that would exceed its bytes, which the next one has.
        for (max_bytes, offsets) in [(250, vec![0, 1]), (1, vec![2]), (250, vec![3, 4])] {
            let path = format!("{instance}/records?max_bytes={max_bytes}");
            let (_, records) = proxy.send(Method::GET, &path, None, JSON).await;
            let found: Vec<_> = records.as_array().unwrap().iter().map(|r| r["offset"].as_i64().unwrap()).collect();
            assert_eq!(found, offsets, "{max_bytes}");
        }
        let offset = json!({ "offsets": [{ "topic": "t", "partition": 0, "offset": 8 }] });
        assert_eq!(proxy.post(&seek(""), &offset, V2).await.0, 204);
        assert_eq!(proxy.records(&instance, 2, JSON).await[0]["offset"], 8);
        assert_eq!(proxy.post(&seek("/beginning"), &partition, V2).await.0, 204);
        assert_eq!(proxy.records(&instance, 10, JSON).await.len(), 10);

        // An offset in a commit is that of the last record that was read.
        assert_eq!(proxy.post(&format!("{instance}/offsets"), &offset, V2).await.0, 200);
        let asked = partition.to_string();
        let (_, committed) = proxy.send(Method::GET, &format!("{instance}/offsets"), Some(&asked), V2).await;
        assert_eq!(committed, json!({ "offsets": [{ "topic": "t", "partition": 0, "offset": 9, "metadata": "" }] }));
    });
}

#[test]
fn an_instance_that_nobody_uses_ends() {
    with_proxy(&[("consumer.instance.timeout.ms", "100")], async |proxy| {
        let instance = proxy.consumer("g", "binary", &json!({ "name": "own" })).await;
        assert!(instance.ends_with("/own"));
        let gone = async || proxy.get(&format!("{instance}/subscription")).await.1["error_code"] == 40403;
        // Each request restarts the timeout.
        let polling = Polling { interval: std::time::Duration::from_millis(150), ..Polling::DEFAULT };
        polling.until("the instance expires", gone).await;
        proxy.consumer("g", "binary", &json!({ "name": "own" })).await;
    });
}

#[test]
fn the_name_of_an_instance_is_unique() {
    with_proxy(&[], async |proxy| {
        proxy.consumer("g", "binary", &json!({ "name": "own" })).await;
        let again = proxy.post("/consumers/g", &json!({ "name": "own" }), V2).await;
        assert_eq!((again.0, &again.1["error_code"]), (409, &json!(40902)));
    });
}

#[test]
fn automatic_commits_cover_only_records_that_the_client_has() {
    let properties = [("consumer.auto.commit.interval.ms", "1"), ("fetch.min.bytes", "-1")];
    with_proxy(&properties, async |proxy| {
        proxy.create("t", 1).await;
        let partition = json!({ "partitions": [{ "topic": "t", "partition": 0 }] });
        let write = async || {
            let written = proxy.post("/topics/t", &json!({ "records": [{ "value": 1 }, { "value": 2 }] }), JSON).await;
            assert_eq!(written.0, 200);
        };
        // Reads the committed offset by another instance, whose own task is free.
        let observer = proxy.consumer("g", "json", &json!({})).await;
        let committed = async || {
            let asked = partition.to_string();
            let path = format!("{observer}/offsets");
            let (_, committed) = proxy.send(Method::GET, &path, Some(&asked), V2).await;
            committed["offsets"][0]["offset"].as_i64()
        };
        let instance = proxy.consumer("g", "json", &json!({ "consumer.request.timeout.ms": 3000 })).await;
        assert_eq!(proxy.post(&format!("{instance}/assignments"), &partition, V2).await.0, 204);
        write().await;
        assert_eq!(proxy.records(&instance, 2, JSON).await.len(), 2);
        assert_eq!(committed().await.unwrap_or(0), 0, "the response is complete, and its client may fail");
        assert_eq!(proxy.send(Method::GET, &format!("{instance}/records"), None, JSON).await, (200, json!([])));
        assert_eq!(committed().await, Some(2), "the next read commits the records of the last one");

        // A client that goes away leaves its records to the next response.
        write().await;
        let path = format!("{instance}/records");
        let left = proxy.send(Method::GET, &path, None, JSON);
        assert!(ottla_env::time::timeout(std::time::Duration::from_millis(600), left).await.is_err());
        assert_eq!(proxy.records(&instance, 2, JSON).await[0]["offset"], 2);
        assert_eq!(proxy.send(Method::DELETE, &instance, None, V2).await.0, 204);
        assert_eq!(committed().await, Some(4), "the end of an instance commits");
    });
}
