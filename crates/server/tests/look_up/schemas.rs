//! A key with a schema is found, or the look-up says that it was not searched.

use serde_json::Value;

use super::*;

mod plans;
mod warnings;

const FOUND: &str = "~found~";
const HINT: &str = "were not searched";

impl Platform {
    /// Registers a schema and returns the bytes that precede its data.
    async fn schema(&self, subject: &str, schema_type: &str, schema: &str) -> Vec<u8> {
        let body = json!({ "schemaType": schema_type, "schema": schema });
        let answer = post(self.registry, &format!("/subjects/{subject}/versions"), &body).await;
        answer.json()["id"].as_u64().expect(&answer.body).to_be_bytes()[3..].to_vec()
    }

    async fn topic_with(&self, topic: &str, key: &[u8]) {
        self.node.create(topic, &[]).await;
        self.node.produce(ProducerRecord::new(topic, FOUND.as_bytes()).with_key(key)).await.unwrap();
    }

    async fn append(&self, topic: &str, key: &[u8], value: &[u8]) {
        self.node.produce(ProducerRecord::new(topic, value).with_key(key)).await.unwrap();
    }

    /// Checks the output of each look-up. A request is SQL, a path of the REST proxy or the arguments of `ottla get`.
    async fn assert_outputs(&self, cases: &[(&str, &str)]) {
        let (mut failures, text) = (Vec::new(), |ran: Ran| ran.stdout + &ran.stderr);
        for (request, expected) in cases {
            let output = if request.starts_with('/') {
                get(self.rest, &format!("/topics{request}")).await.body
            } else if request.contains("WHERE") {
                let select = format!("SELECT * FROM {request};");
                text(ottla(["sql", &format!("http://{}", self.sql), "--output", "JSON", "-e", &select]))
            } else {
                text(self.get(&request.split(' ').collect::<Vec<_>>()))
            };
            if !output.contains(expected) {
                failures.push(format!("{request}: {output}"));
            }
        }
        assert!(failures.is_empty(), "{failures:#?}");
    }
}

fn record(name: &str, fields: &[(&str, Value)]) -> Value {
    let fields: Vec<_> = fields.iter().map(|(name, of)| json!({ "name": name, "type": of })).collect();
    json!({ "type": "record", "name": name, "fields": fields })
}

#[test]
fn keys_are_found_in_any_branch_message_and_version() {
    with_platform(&[], async |platform| {
        let (id, number) = (("id", json!("int")), json!(["int", "long"]));
        let money = json!(["Eur", "Usd"].map(|name| record(name, &[("n", number.clone())])));
        let wide = record("K", &[("id", json!("long")), ("n", json!("double"))]);
        let object =
            json!({ "type": "object", "properties": { "a": { "type": "integer" }, "b": { "type": "integer" } } });
        let messages = "syntax = \"proto3\"; message A { int32 key = 1; } message B { int32 key = 2; }";
        let topics: [(&str, &str, String, &[u8]); 9] = [
            ("money", "AVRO", money.to_string(), &[2, 2, 14]),
            ("many", "AVRO", json!({ "type": "array", "items": number }).to_string(), &[6, 2, 2, 0, 2, 2, 2, 0]),
            ("rounded", "AVRO", json!(["long", "float"]).to_string(), &[2, 0, 0, 0x80, 0x4b]),
            ("wide", "AVRO", wide.to_string(), &[2, 0, 0, 0, 0, 0, 0, 0xf0, 0x3f]),
            ("tenant", "AVRO", record("K", &[id.clone(), ("t", json!(["null", "string"]))]).to_string(), &[2, 0]),
            ("js", "JSON", object.to_string(), br#"{"a":3,"b":4}"#),
            ("sparse", "JSON", object.to_string(), br#"{"a":3}"#),
            ("pb", "PROTOBUF", messages.to_owned(), &[2, 2, 16, 7]),
            ("nested", "PROTOBUF", messages.replace("} message", "message") + "}", &[4, 0, 0, 16, 7]),
        ];
        for (topic, schema_type, schema, data) in topics {
            let prefix = platform.schema(&format!("{topic}-key"), schema_type, &schema).await;
            platform.topic_with(topic, &[&prefix[..], data].concat()).await;
        }
        let key = [platform.schema("tenant-key", "AVRO", &record("K", &[id]).to_string()).await, vec![4]].concat();
        platform.node.produce(ProducerRecord::new("tenant", FOUND.as_bytes()).with_key(&key)).await.unwrap();
        let cases = [
            (r#"money {"n":7}"#, FOUND),
            (r#"money {"Usd":{"n":7}}"#, FOUND),
            (r#"money {"Eur":{"n":7}}"#, "no record in money"),
            ("many [1,1,1]", FOUND),
            ("many [1,1,1,1,1,1,1,1]", "no record in many"),
            ("many [1,1,1,1,1,1,1,1,1]", "more than 256"),
            ("rounded 16777217", "no record in rounded"),
            (r#"tenant {"id":1}"#, FOUND),
            (r#"tenant {"id":2,"t":null}"#, FOUND),
            (r#"tenant {"id":2,"t":"a"}"#, "no record in tenant"),
            (r#"pb {"key":7}"#, FOUND),
            ("/pb/keys/%7B%22key%22:7%7D?key_format=protobuf", FOUND),
            ("pb WHERE key = STRUCT(key := 7)", FOUND),
            (r#"nested {"key":7}"#, FOUND),
            ("nested WHERE key = 7", FOUND),
            ("wide WHERE key = STRUCT(id := 1, n := 1.0)", FOUND),
            ("wide WHERE key = STRUCT(id := 1)", "no common type"),
            ("js WHERE key = STRUCT(a := 3, b := 4)", FOUND),
            ("js WHERE STRUCT(a := 3, b := 4) = key", FOUND),
            ("sparse WHERE key = STRUCT(a := 3, b := CAST(NULL AS INT))", FOUND),
        ];
        platform.assert_outputs(&cases).await;
    });
}

#[test]
fn keys_that_were_not_searched_are_reported() {
    with_platform(&[], async |mut platform| {
        let id = platform.schema("sk-key", "AVRO", "\"string\"").await;
        platform.topic_with("sk", &[&id[..], b"\x084711"].concat()).await;
        platform.topic_with("unregistered", b"\0\0\0\x09\x09\x084711").await;
        platform.topic_with("longs", &20_000_000_i64.to_be_bytes()).await;
        platform.node.create("headed", &[]).await;
        let headers = [("__key_schema_id", Some(&id[..]))];
        let record = ProducerRecord { headers: &headers, ..ProducerRecord::new("headed", FOUND.as_bytes()) };
        platform.node.produce(record.with_key(b"\x084711")).await.unwrap();
        let cases = [
            ("sk 4711", FOUND),
            ("sk 4712", "no record in sk"),
            ("sk 47 --prefix", HINT),
            ("sk \"4711\" --key-form json", "without --key-form"),
            ("/sk/keys?prefix=47", HINT),
            ("/sk/keys?key=4711", "key_format=avro"),
            ("/sk/keys/4711", "key_format=avro"),
            ("/sk/keys/%224712%22?key_format=avro", "Key not found."),
            ("/longs/keys/20000000", FOUND),
            ("/longs/keys?key=1", "[]"),
            ("longs 1", "no record in longs"),
            ("headed 0x0834373131", FOUND),
        ];
        platform.assert_outputs(&cases).await;
        let ran = ottla(["get", "--bootstrap-server", &platform.node.server.address().to_string(), "sk", "4711"]);
        assert!(ran.stderr.contains("--schema-registry"), "{}", ran.stderr);
        for topic in ["unregistered", "headed"] {
            for (interface, answer) in platform.answers(topic, "4711").await {
                assert!(answer.contains(HINT), "{topic}, {interface}: {answer}");
            }
        }
    });
}

#[test]
fn a_miss_names_its_scope_if_only_unsampled_keys_have_a_value_schema() {
    with_platform(&[], async |platform| {
        let other = platform.schema("other-value", "AVRO", r#"{"type":"string","origin":"other"}"#).await;
        let own = [&platform.schema("typed-key", "AVRO", "\"string\"").await[..], b"\x02b"].concat();
        for (topic, newest) in [("typed", &own[..]), ("plain", b"b")] {
            platform.node.create(topic, &[]).await;
            platform.node.fill(topic, 100, 1).await;
            platform.append(topic, &[&other[..], b"\x02a"].concat(), FOUND.as_bytes()).await;
            platform.node.fill(topic, 100, 1).await;
            platform.node.produce(ProducerRecord::new(topic, FOUND.as_bytes()).with_key(newest)).await.unwrap();
        }
        platform.assert_outputs(&[("typed WHERE key = 'a'", FOUND), ("plain WHERE key = 'a'", "type BYTES")]).await;
        let list = get(platform.rest, "/topics/typed/keys?key=%22a%22&key_format=avro").await;
        assert!(list.body == "[]" && list.head.contains("subject typed-key"), "{list:?}");
        for (query, expected) in
            [("typed/records?key=a", FOUND), ("plain/records?key=a", "another subject"), ("plain/records?q=a", FOUND)]
        {
            let page = get(address(&platform.node).unwrap(), &format!("/api/topics/{query}")).await.body;
            assert!(page.contains(expected), "{query}: {page}");
        }
    });
}
