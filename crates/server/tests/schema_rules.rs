//! No writer stores data that a rule of its schema should have checked, encrypted or masked.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::net::SocketAddr;

use ottla_client::admin::OffsetSpec;
use ottla_env::fs;
use serde_json::{Value, json};

use crate::audit::run;
use crate::config_effects::http_principals::{SERVERS, address_of};
use crate::support::http::{address, ask, get, post};
use crate::support::{Node, eventually, with_node};

const SCHEMA: &str = r#"{"type":"record","name":"P","fields":[{"name":"SSN","type":"string"}]}"#;

/// Writes one record with each writer, and returns their responses.
async fn write_all(node: &Node, [registry, proxy, sql]: [SocketAddr; 3], topic: &str, id: &Value) -> Vec<String> {
    let (value, directory) = (json!({ "SSN": "x" }), tempfile::tempdir().unwrap());
    let csv = directory.path().join("p.csv");
    fs::write_atomically(&csv, "SSN\nx\n").unwrap();
    let saved = json!({ "value": value, "value_schema_id": id });
    let flags = format!("--schema-registry http://{registry} -X schema.registry.ignored.rules=other,waived");
    let commands =
        [format!("{value} --schema"), format!("--schema --csv {}", csv.display()), format!("--json {saved}")];
    let mut responses =
        Vec::from(commands.map(|words| run(&node.server, "", &format!("produce {topic} {words} {flags}")).stderr));

    let v2 = json!({ "value_schema_id": id, "records": [{ "value": value }] }).to_string();
    let avro = [("Content-Type", "application/vnd.kafka.avro.v2+json")];
    responses.push(ask(proxy, &format!("POST /topics/{topic}"), &avro, &v2).await.json().to_string());
    let cluster = get(proxy, "/v3/clusters").await.json()["data"][0]["cluster_id"].as_str().unwrap().to_owned();
    let insert = format!(
        "CREATE STREAM s{id} WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='AVRO', VALUE_SCHEMA_ID={id}); INSERT INTO s{id} VALUES ('x');"
    );
    let form = json!({ "value": value.to_string(), "value_subject": format!("{topic}-value") });
    for (server, path, body) in [
        (proxy, format!("/v3/clusters/{cluster}/topics/{topic}/records"), json!({ "value": { "data": value } })),
        (sql, "/ksql".to_owned(), json!({ "ksql": insert })),
        (address(node).unwrap(), format!("/api/topics/{topic}/records"), form),
    ] {
        responses.push(format!("{:?}", post(server, &path, &body).await));
    }
    responses
}

#[test]
fn every_writer_refuses_a_rule_for_writing_unless_it_is_ignored() {
    let listeners =
        ["ottla.schema.registry.listener", "ottla.rest.listener", "ottla.sql.listener", "ottla.http.listener"];
    let mut properties = Vec::from(listeners.map(|name| (name, "127.0.0.1:0")));
    properties.push(("ottla.schema.registry.ignored.rules", "other,waived"));
    with_node(&properties, |node| async move {
        eventually("the node is ready", async || address_of(&node, "REST proxy").is_some()).await;
        let servers = SERVERS.map(|(name, _)| address_of(&node, name).unwrap());
        for (name, list, mut rule, is_refused) in [
            ("field", "domainRules", json!({ "type": "ENCRYPT" }), true),
            ("payload", "encodingRules", json!({ "type": "ENCRYPT_PAYLOAD", "mode": "WRITEREAD" }), true),
            ("mask", "domainRules", json!({ "type": "CEL_FIELD", "kind": "TRANSFORM", "mode": "WRITE" }), true),
            ("waived", "domainRules", json!({ "type": "ENCRYPT" }), false),
            ("off", "domainRules", json!({ "type": "ENCRYPT", "disabled": true }), false),
            ("reader", "domainRules", json!({ "type": "CEL_FIELD", "mode": "READ" }), false),
            ("adult", "domainRules", json!({ "type": "CEL", "kind": "CONDITION" }), true),
            ("other", "domainRules", json!({ "type": "CEL", "kind": "CONDITION" }), false),
        ] {
            node.create(name, &[]).await;
            rule["name"] = name.into();
            let body = json!({ "schema": SCHEMA, "ruleSet": { list: [rule] } });
            let registered = post(servers[0], &format!("/subjects/{name}-value/versions"), &body).await.json();
            let responses = write_all(&node, servers, name, &registered["id"]).await;
            let refusal = format!("has the rule {name} (");
            assert!(responses.iter().all(|text| text.contains(&refusal) == is_refused), "{responses:#?}");
            let expected = if is_refused { 0 } else { responses.len() as i64 };
            assert_eq!(node.offset(name, OffsetSpec::Latest).await, expected, "{responses:#?}");
        }
        assert!(node.server.log().contains("/dek-registry"));
    });
}
