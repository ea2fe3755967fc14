//! Saving and loading keeps the bytes and the order of records, and writing keeps the types that the writer chose.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::{Seek as _, Write as _};
use std::process::{Command, Stdio};

use ottla_client::ProducerRecord;
use ottla_client::admin::{NewTopic, OffsetSpec};
use ottla_protocol::{hex, varint};
use serde_json::{Value, json};

use crate::records::with_registry;
use crate::support::http::{get, post};
use crate::support::{Node, binary, eventually, ottla};

const EVENTS: &str = "syntax = \"proto3\"; package shop; message Created { string id = 1; } \
                      message Deleted { string id = 1; message Reason { string id = 1; } }";
const MESSAGES: [(&str, &[u8]); 3] =
    [("shop.Created", &[0]), ("shop.Deleted", &[2, 2]), ("shop.Deleted.Reason", &[4, 2, 0])];
const PRICES: &str = r#"{"type":"record","name":"Prices","fields":[
    {"name":"one","type":[{"type":"record","name":"Eur","fields":[{"name":"a","type":"int"}]},
                          {"type":"record","name":"Usd","fields":[{"name":"a","type":"int"}]}]},
    {"name":"more","type":{"type":"array","items":["Eur","Usd"]}}]}"#;

/// Generates schemas and data from a seed.
struct Generator(u64);

impl Generator {
    fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        self.0 ^ (self.0 >> 32)
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.bits() as usize % all.len()]
    }

    /// An Avro union whose branches overlap.
    fn union(&mut self, depth: u32) -> Value {
        let mut branches = ["null", "int", "long", "float", "double", "string", "bytes"].map(Value::from).to_vec();
        if depth > 0 {
            branches.push(json!({ "type": "array", "items": self.union(depth - 1) }));
            branches.push(json!({ "type": "map", "values": self.union(depth - 1) }));
            for _ in 0..3 {
                let fields = json!([{ "name": "a", "type": self.union(depth - 1) }]);
                branches.push(json!({ "type": "record", "name": format!("R{}", self.bits()), "fields": fields }));
            }
        }
        branches.sort_by_cached_key(|_| self.bits());
        branches.truncate(self.pick(&[3, 4, 6]));
        branches.into()
    }

    /// Appends a value of a union, and returns its JSON with named branches.
    fn avro(&mut self, union: &Value, out: &mut Vec<u8>) -> String {
        let index = self.bits() as usize % union.as_array().unwrap().len();
        varint::write(out, index as i64);
        let (branch, number) = (&union[index], self.bits().cast_signed() >> self.pick(&[0, 30, 60]));
        let kind = branch.as_str().or(branch["type"].as_str()).unwrap();
        let text = match kind {
            "null" => return "null".to_owned(),
            "int" | "long" => {
                let number = if kind == "int" { i64::from(number as i32) } else { number };
                varint::write(out, number);
                number.to_string()
            }
            "float" => {
                out.extend((number as f32 / 10.0).to_le_bytes());
                (number as f32 / 10.0).to_string()
            }
            "double" => {
                out.extend((number as f64 / 10.0).to_le_bytes());
                (number as f64 / 10.0).to_string()
            }
            "string" | "bytes" => {
                let text = self.pick(&["", "NaN", "0x00", "é\n"]);
                varint::write(out, text.len() as i64);
                out.extend(text.bytes());
                json!(if kind == "bytes" { format!("0x{}", hex::encode(text.as_bytes())) } else { text.to_owned() })
                    .to_string()
            }
            "array" => {
                out.push(4);
                let elements = [(); 2].map(|()| self.avro(&branch["items"], out));
                out.push(0);
                format!("[{}]", elements.join(","))
            }
            "map" => {
                let key = self.pick(&["a", "long", "~/"]);
                out.extend([2, 2 * key.len() as u8].into_iter().chain(key.bytes()));
                let value = self.avro(&branch["values"], out);
                out.push(0);
                format!("{{\"{key}\":{value}}}")
            }
            _ => format!("{{\"a\":{}}}", self.avro(&branch["fields"][0]["type"], out)),
        };
        format!("{{\"{}\":{text}}}", branch["name"].as_str().unwrap_or(kind))
    }
}

/// Registers a schema, and returns the prefix of its data.
pub(crate) async fn register(registry: &str, subject: &str, language: &str, schema: &str) -> Vec<u8> {
    let body = json!({ "schemaType": language, "schema": schema });
    let answer = post(registry.parse().unwrap(), &format!("/subjects/{subject}/versions"), &body).await;
    answer.json()["id"].as_u64().unwrap_or_else(|| panic!("{answer:?}")).to_be_bytes()[3..].to_vec()
}

pub(crate) fn command(node: &Node, registry: &str, words: &str) -> Command {
    let mut command = Command::new(binary());
    command.args(words.split(' ')).args([
        "-b",
        &node.server.address().to_string(),
        "--schema-registry",
        &format!("http://{registry}"),
    ]);
    command
}

/// Runs a command with a file as standard input. Returns all its output.
pub(crate) fn run(
    node: &Node,
    registry: &str,
    words: &str,
    input: impl AsRef<[u8]>,
) -> Result<(String, String), String> {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(input.as_ref()).unwrap();
    file.rewind().unwrap();
    let ran = command(node, registry, words).stdin(file).output().unwrap();
    let [stdout, stderr] = [ran.stdout, ran.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    if ran.status.success() { Ok((stdout, stderr)) } else { Err(stderr) }
}

/// The records of a topic without decoding, by partition and offset.
fn stored(node: &Node, topic: &str) -> Vec<Value> {
    let ran =
        ottla(["consume", topic, "--from-beginning", "-e", "-o", "json", "-b", &node.server.address().to_string()]);
    assert_eq!(ran.code, Some(0), "{}", ran.stderr);
    let mut records: Vec<Value> = ran.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    records.iter_mut().for_each(|record| record["topic"] = Value::Null);
    records.sort_by_key(|record| record["partition"].as_i64());
    records
}

fn values(node: &Node, topic: &str) -> Vec<Vec<u8>> {
    let bytes =
        |value: &Value| value.as_str().map_or_else(|| hex::decode(value["hex"].as_str().unwrap()).unwrap(), Vec::from);
    stored(node, topic).iter().map(|record| bytes(&record["value"])).collect()
}

#[test]
fn saving_and_loading_gives_the_same_bytes_in_the_same_order() {
    with_registry(|node, http, registry| async move {
        let topics =
            ["a", "b", "c"].map(|name| NewTopic { name: name.to_owned(), partitions: Some(3), ..NewTopic::default() });
        node.admin().await.create_topics(&topics, false).await.unwrap();
        let events = register(&registry, "events", "PROTOBUF", EVENTS).await;
        let any = register(&registry, "any", "JSON", r#"{"type":["object","null"]}"#).await;
        let producer = node.producer(&[]).await;
        for seed in 0..12 {
            let random = &mut Generator(seed);
            let union = random.union(2);
            let avro = register(&registry, &format!("s{seed}"), "AVRO", &union.to_string()).await;
            for i in 0..50 {
                let mut bytes = random.pick(&[&avro, &avro, &events, &any]).clone();
                if bytes == avro {
                    random.avro(&union, &mut bytes);
                } else if bytes == events {
                    bytes.extend(random.pick(&MESSAGES).1);
                    // Repeated, default and unknown fields.
                    (0..2).for_each(|_| bytes.extend(random.pick(&[&b""[..], b"\n\x017", b"\n\0", b"\x78\x01"])));
                } else {
                    bytes.extend(
                        random
                            .pick(&["null", "7", r#"{"a": "\u00fc"}"#, r#"{"a":9007199254740993.10,"a":1e999}"#])
                            .bytes(),
                    );
                }
                if i % 5 == 0 {
                    *bytes.last_mut().unwrap() = random.bits() as u8;
                }
                let header = [("__value_schema_id", Some(&bytes[..5]))];
                let (value, headers) = if i % 7 == 0 { (&bytes[5..], &header[..]) } else { (&bytes[..], &[][..]) };
                let (key, value) = (random.pick(&[None, Some(&*bytes)]), (i > 0).then_some(value));
                let (partition, timestamp_ms) =
                    (Some(random.pick(&[0, 1, 2])), Some(ottla_env::time::wall_clock_ms() - random.pick(&[0, 9_000])));
                drop(
                    producer
                        .send(ProducerRecord { topic: "a", partition, key, value, headers, timestamp_ms })
                        .await
                        .unwrap(),
                );
            }
        }
        producer.flush().await;
        let of_console = get(http, "/api/topics/a/records/file").await.body;
        let of_console: Vec<_> = of_console.lines().filter(|line| line.starts_with('{')).collect();
        run(&node, &registry, "produce b --json --keep-timestamps --keep-partitions", of_console.join("\n")).unwrap();
        let (of_command, _) = run(&node, &registry, "consume a --from-beginning -e -o json", "").unwrap();
        let body = json!({ "lines": of_command.lines().collect::<Vec<_>>(), "keep_timestamps": true, "keep_partitions": true });
        assert_eq!(
            post(http, "/api/topics/c/records/file", &body).await.json(),
            json!({ "written": 600, "error": null })
        );
        let original = stored(&node, "a");
        for copy in ["b", "c"].map(|topic| stored(&node, topic)) {
            assert_eq!(copy.len(), 600);
            copy.iter().zip(&original).for_each(|(copy, original)| assert_eq!(copy, original));
        }
        let newest = get(http, "/api/topics/a/records/file?partition=2&limit=2").await.body;
        let newest = newest.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()?.get("offset").cloned());
        assert_eq!(newest.collect::<Vec<_>>(), [598, 599].map(|i| original[i]["offset"].clone()));
    });
}

#[test]
fn the_branch_and_the_message_are_those_of_the_writer() {
    with_registry(|node, http, registry| async move {
        node.create("t", &[]).await;
        let mut expected = Vec::new();
        let write =
            async |body: Value| assert_eq!(post(http, "/api/topics/t/records", &body).await.status, 200, "{body}");
        for seed in 0..8 {
            let (random, subject) = (&mut Generator(seed), format!("s{seed}"));
            let union = random.union(2);
            let mut data = vec![register(&registry, &subject, "AVRO", &union.to_string()).await; 50];
            let lines: Vec<_> = data.iter_mut().map(|bytes| random.avro(&union, bytes)).collect();
            write(json!({ "value": lines[0], "value_subject": subject, "careful": true })).await;
            run(&node, &registry, &format!("produce t --schema={subject}"), lines[1..].join("\n")).unwrap();
            expected.extend(data);
        }
        let id = register(&registry, "t-value", "PROTOBUF", EVENTS).await;
        let offered = get(http, "/api/topics/t/schemas").await.json();
        for (i, (name, indexes)) in MESSAGES.into_iter().enumerate() {
            assert_eq!(offered["value"]["messages"][i]["name"], name);
            register(&registry, name, "PROTOBUF", EVENTS).await;
            run(&node, &registry, &format!("produce t --schema={name}"), "{}").unwrap();
            run(&node, &registry, &format!("produce t --schema --message {name}"), "{}").unwrap();
            write(json!({ "value": "{}", "value_subject": "t-value", "value_message": name })).await;
            expected.extend(vec![[&id, indexes].concat(); 3]);
        }
        assert!(
            run(&node, &registry, "produce t --schema --message X", "{}").unwrap_err().contains("it has shop.Created")
        );
        assert_eq!(values(&node, "t"), expected);
    });
}

#[test]
fn the_broker_validates_the_subject_of_each_message() {
    with_registry(|node, _, registry| async move {
        let strategy =
            ("confluent.value.subject.name.strategy", "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy");
        for ((registered, _), codec) in MESSAGES.into_iter().zip(["none", "lz4", "zstd"]) {
            node.create(codec, &[("confluent.value.schema.validation", "true"), strategy]).await;
            let id = register(&registry, &format!("{codec}-{registered}"), "PROTOBUF", EVENTS).await;
            let producer = node.producer(&[("compression.type", codec)]).await;
            for (name, indexes) in MESSAGES.into_iter().rev() {
                let named = [&id, indexes].concat();
                let header = [("__value_schema_id", Some(&*named))];
                for record in
                    [ProducerRecord::new(codec, &named), ProducerRecord::new(codec, b"").with_headers(&header)]
                {
                    let outcome = producer.send(record).await.unwrap().wait().await;
                    assert_eq!(outcome.is_ok(), name == registered, "{name}: {outcome:?}");
                    assert!(outcome.err().is_none_or(|error| error.to_string().contains(&format!("{codec}-{name}:"))));
                }
            }
        }
    });
}

#[test]
fn an_edited_line_is_written_as_edited_or_refused() {
    with_registry(|node, _, registry| async move {
        node.create("t", &[]).await;
        let prices = register(&registry, "prices", "AVRO", PRICES).await;
        let events = register(&registry, "events", "PROTOBUF", EVENTS).await;
        let mut expected =
            vec![[&*prices, &[2, 2, 4, 0, 4, 2, 6, 0]].concat(), [&*events, b"\x02\x02\n\x017\x78\x01"].concat()];
        for value in &expected {
            node.produce(ProducerRecord::new("t", value)).await.unwrap();
        }
        let (saved, _) = run(&node, &registry, "consume t --from-beginning -e -o json", "").unwrap();
        let (price, event) = saved.split_once('\n').unwrap();
        let load = |line: &str| run(&node, &registry, "produce t --json", line);
        for (from, to, data) in [
            (r#""one":{"a":1}"#, r#""one":{"a":5}"#, &[2, 10, 4, 0, 4, 2, 6, 0][..]),
            (r#""/one":"Usd""#, r#""/one":"Eur""#, &[0, 2, 4, 0, 4, 2, 6, 0]),
            (r#"{"a":2},{"a":3}"#, r#"{"Usd":{"a":3}}"#, &[2, 2, 2, 2, 6, 0]),
        ] {
            load(&price.replace(from, to)).unwrap();
            expected.push([&prices, data].concat());
        }
        assert!(load(&price.replace(r#"{"a":2},"#, "")).unwrap_err().contains("matches both Eur and Usd"));
        assert!(load(&event.replace("\"7\"", "\"8\"")).unwrap_err().contains("remove value_hex"));
        let without_branches = json!({ "value": { "one": { "a": 1 }, "more": [] }, "value_schema_id": prices[4] });
        assert!(load(&without_branches.to_string()).unwrap().1.contains("warning: line 1: the value matches both"));
        expected.push([&*prices, &[0, 2, 0]].concat());
        let without_message = json!({ "value": { "id": "7" }, "value_schema_id": events[4] });
        assert!(load(&without_message.to_string()).unwrap().1.contains("matches both shop.Created and shop.Deleted"));
        expected.push([&*events, b"\0\n\x017"].concat());
        assert_eq!(values(&node, "t"), expected);
    });
}

#[test]
fn files_are_validated_first_and_pipes_stream() {
    with_registry(|node, _, registry| async move {
        node.create("t", &[]).await;
        let load = |flags: &str, file: &[u8]| run(&node, &registry, &format!("produce t {flags}"), file);
        let refused = load("--json", b"{\"value\":\"a\"}\n\n{\"key\":\"k\"}\n").unwrap_err();
        assert!(refused.contains("nothing was written to t: line 3: the field \"value\" is missing"), "{refused}");
        assert!(
            load("--json --keep-partitions", br#"{"partition":9,"value":1}"#).unwrap_err().contains("no partition 9")
        );
        let mut live = command(&node, &registry, "produce t --json").stdin(Stdio::piped()).spawn().unwrap();
        let of_kcat = b"{\"ts\":5,\"headers\":[\"h\",\"1\",\"i\",null],\"key\":\"k\",\"payload\":\"\\u0000\xff\"}\n";
        live.stdin.as_mut().unwrap().write_all(of_kcat).unwrap();
        eventually("the line is written", async || node.offset("t", OffsetSpec::Latest).await == 1).await;
        assert!(live.wait().unwrap().success());
        load("-K,", "\u{feff}k,v\r\n \r\n".as_bytes()).unwrap();
        for end in ["\n", "\r\n", "\r"] {
            let [new, old] = [2, 1].map(|offset| json!({ "partition": 0, "offset": offset, "value": offset }));
            load("--json", format!("\u{feff}{new}{end} {end}{old}{end}").as_bytes()).unwrap();
        }
        assert_eq!(values(&node, "t").concat(), b"\0\xffv121212");
        let records = stored(&node, "t");
        assert_eq!((&records[0]["headers"], &records[1]["key"]), (&json!([["h", "1"], ["i", null]]), &json!("k")));
        assert!(load("-K,", b"k,v\rl,w\r").unwrap().1.contains("line 1 contains a CR"));
    });
}

#[test]
fn validation_refuses_the_sizes_that_writing_refuses() {
    with_registry(|node, http, registry| async move {
        node.create("t", &[("max.message.bytes", "1000")]).await;
        let lines = |bytes: usize| {
            [json!({ "value": "a" }), json!({ "value": "b", "headers": [["h", "x".repeat(bytes)]] })]
                .map(|line| line.to_string())
        };
        // A header value of 926 bytes gives a batch of 1,000.
        for (bytes, property) in [(927, "max.message.bytes"), (1_048_570, "max.request.size")] {
            let refused = run(&node, &registry, "produce t --json", lines(bytes).join("\n")).unwrap_err();
            assert!(refused.contains("nothing was written to t: line 2") && refused.contains(property), "{refused}");
            let body = json!({ "lines": lines(bytes), "validate_only": true });
            let answer = post(http, "/api/topics/t/records/file", &body).await;
            assert!(answer.body.contains(property), "{answer:?}");
        }
        let header = [("h", Some(&[b'x'; 927][..]))];
        assert!(node.produce(ProducerRecord::new("t", b"b").with_headers(&header)).await.is_err());
        run(&node, &registry, "produce t --json", lines(926).join("\n")).unwrap();
        run(&node, &registry, "produce t --json -z lz4", lines(5_000).join("\n")).unwrap();
        assert_eq!(values(&node, "t").concat(), b"abab");
    });
}

#[test]
fn a_saved_search_that_could_not_decode_records_is_incomplete() {
    with_registry(|node, http, _| async move {
        node.create("t", &[]).await;
        for value in [&b"\0\0\0\0\x63x"[..], br#"{"n":1}"#] {
            node.produce(ProducerRecord::new("t", value)).await.unwrap();
        }
        for query in ["1", "2", "1&from=earliest", "1&format=csv"] {
            let file = get(http, &format!("/api/topics/t/records/file?where=value.n%3D{query}")).await.body;
            assert!(file.contains("\"incomplete") && file.contains("could not decode"), "{query}: {file}");
        }
        assert!(!get(http, "/api/topics/t/records/file").await.body.contains("incomplete"));
    });
}
