//! Pull queries of undeclared topics whose schemas have several versions.

use ottla_client::ProducerRecord;
use ottla_http::Method;
use serde_json::{Value as Json, json};

use crate::server::scans::{check, response};
use crate::server::support::{Node, Rest, eventually, with_runtime};

/// Creates a topic with one record for each version of its schema. The keys are `old` and `new`.
async fn topic(node: &Node, name: &str, schema_type: &str, versions: [(&str, &[u8]); 2]) {
    node.cluster.create(name, 1).await;
    let (registry, producer) = (Rest::new(&node.server.registry().await), node.cluster.producer(&[]).await);
    registry.send(Method::PUT, "/config", r#"{"compatibility":"NONE"}"#, "application/json").await;
    for (key, (schema, data)) in [b"old", b"new"].into_iter().zip(versions) {
        let body = json!({ "schemaType": schema_type, "schema": schema }).to_string();
        let (status, body) =
            registry.post(&format!("/subjects/{name}-value/versions"), &body, "application/json").await;
        assert_eq!(status, 200, "{body}");
        let id = serde_json::from_str::<Json>(&body).unwrap()["id"].as_u64().unwrap();
        let value = [&id.to_be_bytes()[3..], data].concat();
        producer.send(ProducerRecord::new(name, &value).with_key(key)).await.unwrap().await.unwrap();
    }
}

#[test]
fn old_records_get_the_latest_defaults_and_removed_fields_are_reported() {
    with_runtime(async || {
        let node = Node::start().await;
        let sql = node.cluster.sql(&[("ksql.schema.registry.url", &node.server.registry().await)]).await;
        let old = r#"{"type":"record","name":"R","fields":[{"name":"was","type":"int"},{"name":"gone","type":"int"},
            {"name":"ts","type":{"type":"long","logicalType":"timestamp-millis"}},
            {"name":"parts","type":{"type":"array","items":{"type":"record","name":"P","fields":[
                {"name":"x","type":"int"}]}}}]}"#;
        let new = r#"{"type":"record","name":"R","fields":[{"name":"n","aliases":["was"],"type":"int","default":9},
            {"name":"added","type":["string","null"],"default":"EUR"},{"name":"u","type":["int","string"],"default":4},
            {"name":"ts","type":{"type":"long","logicalType":"timestamp-micros"}},
            {"name":"parts","type":{"type":"array","items":{"type":"record","name":"P","fields":[
                {"name":"y","type":"int","default":7}]}}}]}"#;
        topic(&node, "av", "AVRO", [(old, &[2, 10, 6, 2, 2, 0]), (new, &[4, 2, 0, 2, 0xa2, 0x1f, 0])]).await;
        let old = r#"syntax = "proto3"; message M { int32 was = 1; int32 gone = 2; }"#;
        let new = r#"syntax = "proto3"; message M { int32 n = 1; int32 added = 3; optional int32 o = 4; }"#;
        topic(&node, "pb", "PROTOBUF", [(old, &[0, 8, 1, 16, 5]), (new, &[0, 8, 2])]).await;
        let old = r#"{"type":"object","properties":{"n":{"type":"integer"},"gone":{"type":"integer"}}}"#;
        let new =
            r#"{"type":"object","properties":{"n":{"type":"integer"},"added":{"type":"string","default":"EUR"}}}"#;
        topic(&node, "js", "JSON", [(old, br#"{"n":1,"gone":5}"#), (new, br#"{"n":2,"added":"USD"}"#)]).await;
        let times = r#"{"type":"object","properties":{"ts":{"type":["string","null"],"format":"date-time"},
            "f":{"type":"number","connect.type":"float32"}},"$schema":"https://json-schema.org/draft/2020-12/schema"}"#;
        let (early, late) = (br#"{"ts":"2026-01-01T01:00:00+05:00"}"#, br#"{"ts":"2025-12-31T23:00:00Z","f":19.99}"#);
        topic(&node, "times", "JSON", [(times, early), (times, late)]).await;
        let two = r#"syntax = "proto3"; message A { int32 a = 1; } message B { uint64 u = 1; }"#;
        let largest = [&[2, 2, 8][..], &[0xff; 9], &[1]].concat();
        topic(&node, "two", "PROTOBUF", [(two, &[0, 8, 1]), (two, &largest)]).await;
        let one = r#"syntax = "proto3"; message B { uint64 u = 1; }"#;
        topic(&node, "one", "PROTOBUF", [(one, &[0, 8, 1]), (one, &[&[0], &largest[2..]].concat())]).await;
        topic(&node, "words", "AVRO", [("\"string\"", b"\x02a"), ("\"string\"", b"\x02b")]).await;
        let extra = Json::from_iter((0..40).map(|number| (format!("x{number}"), number))).to_string();
        topic(&node, "extra", "JSON", [(new, br#"{"n":1,"more":2}"#), (new, extra.as_bytes())]).await;
        sql.execute("CREATE STREAM declared WITH (KAFKA_TOPIC='av', VALUE_FORMAT='AVRO');").await;
        let cases = [
            ("n, added, parts FROM av", r#"[1,"EUR",[{"Y":7}]][2,null,[]]"#),
            ("u FROM av LIMIT 1", r#"[{"INT":4,"STRING":null}]"#),
            ("ts FROM av", r#"["1970-01-01T00:00:00.003"]["1970-01-01T00:00:00.002001"]"#),
            ("n, added FROM av WHERE key = 'old'", r#"[1,"EUR"]"#),
            ("ts FROM av WHERE key = 'new'", r#"["1970-01-01T00:00:00.002001"]"#),
            ("added, ts FROM declared", r#"["EUR",3][null,2001]"#),
            ("n, added, o FROM pb", "[1,0,null][2,0,null]"),
            ("MAX(ts) FROM times", r#"["2025-12-31T23:00:00.000"]"#),
            ("COUNT(*) FROM times WHERE f = 19.99", "[1]"),
            ("MAX(u), SUM(u) FROM one", "[18446744073709551615,18446744073709551616]"),
            ("u FROM two WHERE key = 'new'", "[18446744073709551615]"),
            ("COUNT(u) FROM two", "[1]"),
            ("MAX(value) FROM words", r#"["b"]"#),
            ("COUNT(*) FROM words", "[2]"),
            ("* FROM words WHERE key = 'old'", r#"["old","a"]"#),
            ("n, added FROM js", r#"[1,"EUR"][2,"USD"]"#),
        ];
        check(&sql, json!({}), &cases).await;
        for (query, warning, is_expected) in [
            ("* FROM av", "latest schema: GONE, PARTS->X.", true),
            ("* FROM pb", "latest schema: GONE.", true),
            ("* FROM js WHERE key = 'old'", "latest schema: GONE.", true),
            ("MAX(ts) FROM av", "warnings", false),
            ("* FROM pb WHERE ROWOFFSET = 1", "warnings", false),
            ("n, n, n AS n_2 FROM av", r#"["N","N_2_2","N_2"]"#, true),
            ("* FROM extra LIMIT 1", "latest schema: MORE.", true),
            ("* FROM extra", "and others", true),
            ("n FROM extra", "warnings", false),
            ("MAX(u) FROM two", "another Protobuf message", true),
            ("SUM(n) FROM av", "warnings", false),
        ] {
            let body = response(&sql, query, &json!({})).await;
            assert_eq!(body.contains(warning), is_expected, "{query}\n{body}");
        }
        sql.server.stop().await;
    });
}

#[test]
fn a_default_or_a_time_unit_that_does_not_fit_fails_the_queries_that_use_it() {
    with_runtime(async || {
        let node = Node::start().await;
        let sql = node.cluster.sql(&[("ksql.schema.registry.url", &node.server.registry().await)]).await;
        let old = r#"{"type":"record","name":"R","fields":[{"name":"id","type":"int"},{"name":"ts","type":"long"}]}"#;
        let new = r#"{"type":"record","name":"R","fields":[{"name":"id","type":"int"},
            {"name":"ts","type":{"type":"long","logicalType":"timestamp-micros"}},
            {"name":"big","type":"long","default":3000000000},{"name":"small","type":"long","default":7},
            {"name":"clock","type":{"type":"long","logicalType":"time-micros"},"default":1500},
            {"name":"never","type":{"type":"long","logicalType":"timestamp-millis"},"default":9223372036854775807}]}"#;
        topic(&node, "av", "AVRO", [(old, &[2, 2]), (new, &[4, 2, 2, 2, 0, 2])]).await;
        let linked = r#"{"type":"record","name":"R","fields":[{"name":"id","type":"int"},
            {"name":"ts","type":{"type":"long","logicalType":"timestamp-millis"}},
            {"name":"n","type":"int","default":7},{"name":"next","type":["null","R"],"default":null}]}"#;
        topic(&node, "linked", "AVRO", [(old, &[2, 2]), (linked, &[4, 2, 2, 0])]).await;
        sql.execute("CREATE STREAM l (id INT, n INT) WITH (KAFKA_TOPIC='linked', VALUE_FORMAT='AVRO');").await;
        sql.execute("CREATE STREAM s (id INT, big INT, small INT) WITH (KAFKA_TOPIC='av', VALUE_FORMAT='AVRO');").await;
        let cases = [
            ("big FROM s", "the default of BIG"),
            ("* FROM s", "offset 0 of av"),
            ("id, small FROM s", "[1,7][2,1]"),
            ("ts FROM av", "its unit is unknown"),
            ("id, n FROM l", "[1,7][2,1]"),
            ("clock FROM av", "offset 0 of av"),
            ("never FROM av", "offset 0 of av"),
            ("id, big FROM av", "[1,3000000000][2,1]"),
        ];
        check(&sql, json!({}), &cases).await;
        sql.server.stop().await;
    });
}

#[test]
fn each_query_reports_the_data_that_its_converters_drop() {
    with_runtime(async || {
        let node = Node::start().await;
        let sql = node.cluster.sql(&[("ksql.schema.registry.url", &node.server.registry().await)]).await;
        let tags = json!({ "type": "object", "additionalProperties": { "type": "integer" } });
        let schema = json!({ "type": "object", "properties": { "tags": tags } }).to_string();
        topic(&node, "t", "JSON", [(schema.as_str(), br#"{"tags":{"a":1}}"#.as_slice()); 2]).await;
        sql.execute("CREATE STREAM s (tags STRUCT<>) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON_SR');").await;
        let (code, earliest) = (r#""code":"json_property_dropped""#, json!({ "auto.offset.reset": "earliest" }));
        for (query, is_reported) in [
            ("* FROM s", true),
            ("* FROM s", true),
            ("* FROM s EMIT CHANGES LIMIT 2", true),
            ("* FROM t", false),
            ("COUNT(*) FROM s", false),
        ] {
            let body = response(&sql, query, &earliest).await;
            assert_eq!(body.contains(code), is_reported, "{query}\n{body}");
        }
        sql.execute("SET 'auto.offset.reset'='earliest'; CREATE STREAM c WITH (FORMAT='JSON') AS SELECT * FROM s;")
            .await;
        eventually("the upstream warning", async || response(&sql, "* FROM c", &earliest).await.contains(code)).await;
        sql.server.stop().await;
    });
}
