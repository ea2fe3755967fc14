//! All interfaces search the same schemas, and give the same warnings.

use super::*;

#[test]
fn keys_of_other_subjects_are_found_in_all_their_versions() {
    with_platform(&[], async |mut platform| {
        let mut order = record("Order", &[("id", json!("int"))]);
        let first = platform.schema("Order", "AVRO", &order.to_string()).await;
        order["doc"] = json!("second");
        let second = platform.schema("Order", "AVRO", &order.to_string()).await;
        let customer =
            platform.schema("Customer", "AVRO", &record("Customer", &[("id", json!("int"))]).to_string()).await;
        platform.node.create("t", &[]).await;
        // Only the first and the last of these records are sampled.
        for (schema, id, value) in
            [(&customer, 2, "~c1~"), (&first, 4, "~old~"), (&second, 4, "~o2~"), (&customer, 4, "~c2~")]
        {
            platform.append("t", &[&schema[..], &[id]].concat(), value.as_bytes()).await;
            platform.node.fill("t", 100, 1).await;
        }
        platform.append("t", &[&first[..], &[6]].concat(), b"~o3~").await;
        for (id, expected) in [(1, &["c1"][..]), (2, &["o2"]), (3, &["o3"]), (4, &[])] {
            let key = format!("{{\"id\":{id}}}");
            for (interface, answer) in platform.answers("t", &key).await {
                assert_eq!(values(&answer), expected, "{interface}: {answer}");
                let warns = id == 2 && !["Rust", "REST"].contains(&interface);
                assert_eq!(answer.contains("several forms"), warns, "{interface}: {answer}");
            }
        }
    });
}

#[test]
fn sql_finds_the_keys_of_any_protobuf_message() {
    with_platform(&[], async |platform| {
        let key = "message K { int64 id = 1; string zone = 2; }";
        let file =
            format!("syntax = \"proto3\"; package p; message A {{ bool b = 1; }} {key} message V {{ string s = 1; }}");
        let id = platform.schema("many-key", "PROTOBUF", &file).await;
        platform.schema("many-value", "PROTOBUF", &file).await;
        platform.node.create("many", &[]).await;
        let value = [&id[..], &[2, 4, 10, 7], FOUND.as_bytes()].concat();
        platform.append("many", &[&id[..], &[2, 2, 8, 7, 18, 1, b'a']].concat(), &value).await;
        platform.append("many", &[&id[..], &[2, 2, 8, 9]].concat(), &value).await;
        let id = platform.schema("one-key", "PROTOBUF", "syntax = \"proto3\"; message K { int32 id = 1; }").await;
        platform.topic_with("one", &[&id[..], &[0, 8, 7]].concat()).await;
        let cases = [
            ("many WHERE key = STRUCT(id := 7, zone := 'a')", FOUND),
            ("many WHERE key = STRUCT(id := 9, zone := '')", FOUND),
            ("many WHERE key = STRUCT(id := 7, zone := 'a') ORDER BY ROWOFFSET", FOUND),
            ("many WHERE key->zone = 'a'", FOUND),
            ("one WHERE key = STRUCT(id := 7)", FOUND),
            ("one WHERE key->id = 7", FOUND),
        ];
        platform.assert_outputs(&cases).await;
    });
}

#[test]
fn records_behind_an_open_transaction_are_reported() {
    with_platform(&[], async |mut platform| {
        let producer = platform.node.producer(&[("transactional.id", "open")]).await;
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        for index in ["always", "never"] {
            platform.node.create(index, &[("ottla.key.index", index)]).await;
            platform.append(index, b"a", b"~old~").await;
            platform.append(index, b"b", b"~old~").await;
            producer.send(ProducerRecord::new(index, b"~new~").with_key(b"c")).await.unwrap().await.unwrap();
            platform.append(index, b"a", b"~new~").await;
            for (key, warns) in [("a", true), ("b", index == "never"), ("c", true)] {
                let mut answers = platform.answers(index, key).await;
                answers[2].1 += &get(platform.rest, &format!("/topics/{index}/keys/{key}")).await.head;
                for (interface, answer) in &answers[1..] {
                    assert!(!answer.contains("~new~"), "{interface}: {answer}");
                    assert_eq!(answer.contains("transaction hides"), warns, "{index}, {key}, {interface}: {answer}");
                }
            }
            assert!(platform.get(&[index, "a", "--prefix"]).stderr.contains("transaction hides"));
            assert_eq!(platform.get(&[index, "a", "--read-uncommitted"]).stderr, "");
        }
        producer.commit_transaction().await.unwrap();
        eventually("the warning ends", async || platform.get(&["always", "a"]).stderr.is_empty()).await;
    });
}

#[test]
fn keys_of_unsampled_subjects_are_found() {
    with_platform(&[], async |mut platform| {
        let mut order = record("Order", &[("id", json!("int"))]);
        let own = platform.schema("typed-key", "AVRO", &order.to_string()).await;
        order["doc"] = json!("copied");
        let copied = platform.schema("source-key", "AVRO", &order.to_string()).await;
        let item = platform.schema("Item", "AVRO", &record("Item", &[("id", json!("int"))]).to_string()).await;
        let records = [(&own, 2, "~old~"), (&copied, 2, "~new~"), (&item, 4, "~item~")];
        for (topic, records) in [("typed", &records[..]), ("plain", &records[1..])] {
            platform.node.create(topic, &[]).await;
            platform.node.fill(topic, 100, 1).await;
            for (schema, id, value) in records {
                platform.append(topic, &[&schema[..], &[*id]].concat(), value.as_bytes()).await;
            }
            platform.node.fill(topic, 100, 1).await;
            for (id, expected) in [(1, &["new"][..]), (2, &["item"]), (3, &[])] {
                let key = format!("{{\"id\":{id}}}");
                // On a busy machine, the list of subjects can time out, and servers cache that failure.
                eventually(&format!("{key} in {topic} has the values {expected:?}"), async || {
                    let answers = platform.answers(topic, &key).await;
                    assert!(answers.iter().all(|(_, answer)| !answer.contains("several forms")), "{answers:?}");
                    answers.iter().all(|(_, answer)| values(answer) == expected)
                })
                .await;
            }
        }
    });
}

#[test]
fn a_java_long_is_not_mistaken_for_a_key_of_an_unsampled_subject() {
    with_platform(&[], async |platform| {
        let id = platform.schema("other-key", "AVRO", "\"string\"").await;
        platform.topic_with("longs", &1_i64.to_be_bytes()).await;
        platform.node.fill("longs", 100, 1).await;
        platform.append("longs", &[&id[..], b"\x0442"].concat(), FOUND.as_bytes()).await;
        platform.node.fill("longs", 100, 1).await;
        platform.assert_outputs(&[("longs 42", "no record in longs")]).await;
    });
}

#[test]
fn a_miss_may_be_incomplete_if_the_registry_has_too_many_key_schemas() {
    with_platform(&[], async |mut platform| {
        platform.node.create("_schemas", &[("cleanup.policy", "compact")]).await;
        let producer = platform.node.producer(&[]).await;
        for id in 1..=101 {
            let name = format!("K{id}");
            let key = json!({ "keytype": "SCHEMA", "subject": name, "version": 1 }).to_string();
            let value = json!({ "id": id, "schema": record(&name, &[("id", json!("int"))]).to_string() }).to_string();
            let record = ProducerRecord::new("_schemas", value.as_bytes()).with_key(key.as_bytes());
            drop(producer.send(record).await.unwrap());
        }
        producer.flush().await;
        platform.topic_with("t", b"a").await;
        for (interface, answer) in &platform.answers("t", r#"{"id":1}"#).await[1..] {
            assert!(answer.contains("may be incomplete"), "{interface}: {answer}");
        }
        assert_eq!(platform.get(&["t", "a"]).stderr, "");
    });
}

#[test]
fn an_unrelated_subject_with_too_many_encodings_only_adds_a_warning_to_a_miss() {
    with_platform(&[], async |mut platform| {
        let id = platform.schema("t-key", "AVRO", &record("K", &[("id", json!("int"))]).to_string()).await;
        let wide = "message W { int32 id = 1; int32 b = 2; int32 c = 3; int32 d = 4; int32 e = 5; int32 f = 6; }";
        let many = Vec::from_iter((0..257).map(|n| format!("message M{n} {{ int32 id = 1; }}"))).concat();
        platform.schema("other-key", "PROTOBUF", &format!("syntax = \"proto3\"; {wide} {many}")).await;
        platform.topic_with("t", &[&id[..], &[2]].concat()).await;
        eventually("a miss has the warning", async || {
            let answers = platform.answers("t", r#"{"id":2}"#).await;
            assert!(answers.iter().all(|(_, answer)| !answer.contains("matches more than")), "{answers:?}");
            answers.iter().any(|(_, answer)| answer.contains("too many encodings"))
        })
        .await;
        for (interface, answer) in platform.answers("t", r#"{"id":1}"#).await {
            let is_incomplete = answer.contains("too many encodings") || answer.contains("matches more than");
            assert!(answer.contains(FOUND) && !is_incomplete, "{interface}: {answer}");
        }
    });
}
