//! Records with schemas: each language, the ways to name a schema, and data that does not fit.

use ottla_env::polling::eventually;
use ottla_http::{Call, Method};
use serde_json::{Value, json};

use crate::support::{V2, with_proxy};

#[test]
fn records_of_each_language_come_back() {
    with_proxy(&[], async |proxy| {
        let avro = r#"{"type":"record","name":"User","fields":[{"name":"name","type":"string"},{"name":"age","type":["null","int"]}]}"#;
        let json_schema = r#"{"type":"object","required":["name"],"properties":{"name":{"type":"string"}}}"#;
        let protobuf = "syntax = \"proto3\"; message User { string name = 1; int32 age = 2; }";
        for (format, schema, value, wrong) in [
            ("avro", avro, json!({ "name": "Eva", "age": { "int": 7 } }), json!({ "name": 1 })),
            ("jsonschema", json_schema, json!({ "name": "Eva" }), json!({})),
            ("protobuf", protobuf, json!({ "name": "Eva", "age": 7 }), json!({ "age": "x" })),
        ] {
            let media_type = format!("application/vnd.kafka.{format}.v2+json");
            let cluster = proxy.create(format, 1).await;
            let topic = format!("/topics/{format}");
            let write = async |schema: Value, value: &Value| {
                let mut body = json!({ "records": [{ "value": value }] });
                body.as_object_mut().unwrap().extend(schema.as_object().unwrap().clone());
                proxy.post(&topic, &body, &media_type).await
            };
            let (status, written) = write(json!({ "value_schema": schema }), &value).await;
            assert_eq!(status, 200, "{written}");
            let id = written["value_schema_id"].as_i64().unwrap();
            assert_eq!(write(json!({ "value_schema_id": id.to_string() }), &value).await.0, 200);
            assert_eq!(write(json!({ "value_schema_id": id }), &wrong).await.0, 400, "{format}");
            assert_eq!(write(json!({ "value_schema_id": 666 }), &value).await.1["error_code"], 42207);
            assert_eq!(write(json!({}), &value).await.1["error_code"], 42202);
            // Version 3 takes the latest schema of the subject.
            let body = json!({ "value": { "data": value } });
            let (_, report) =
                proxy.post(&format!("{cluster}/topics/{format}/records"), &body, "application/json").await;
            assert_eq!((&report["value"]["schema_id"], &report["value"]["schema_version"]), (&json!(id), &json!(1)));
            assert_eq!(report["value"]["type"], format.to_uppercase());

            let instance = proxy.consumer(format, format, &json!({})).await;
            proxy.post(&format!("{instance}/subscription"), &json!({ "topics": [format] }), V2).await;
            let records = proxy.records(&instance, 3, &media_type).await;
            assert!(records.iter().all(|record| record["value"] == value), "{records:?}");
        }
    });
}

#[test]
fn a_deleted_schema_is_not_used_for_new_records() {
    with_proxy(&[], async |proxy| {
        let records = format!("{}/topics/t/records", proxy.create("t", 1).await);
        let registry = async |method, path: &str, body: Option<&str>| {
            proxy.registry.send(&Call { method, path, body, media_type: "application/json" }).await.unwrap().0
        };
        let ids = async || {
            let v2 = json!({ "value_schema": r#""long""#, "records": [{ "value": 1 }] });
            let (_, by_text) = proxy.post("/topics/t", &v2, "application/vnd.kafka.avro.v2+json").await;
            let v3 = json!({ "value": { "schema_version": 1, "data": 1 } });
            let (_, by_version) = proxy.post(&records, &v3, "application/json").await;
            json!([by_text["value_schema_id"], by_version["value"]["schema_id"]])
        };
        assert_eq!(ids().await, json!([1, 1]));
        for path in ["/subjects/t-value", "/subjects/t-value?permanent=true"] {
            assert_eq!(registry(Method::DELETE, path, None).await, 200);
        }
        let other = json!({ "schema": r#""int""# }).to_string();
        assert_eq!(registry(Method::POST, "/subjects/t-value/versions", Some(&other)).await, 200);
        eventually("the schema is registered again", async || ids().await == json!([3, 2])).await;
        assert_eq!(registry(Method::GET, "/schemas/ids/3", None).await, 200);
    });
}
