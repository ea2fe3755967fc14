//! A look-up agrees with reading the whole topic, in every interface. `OTTLA_SEED` selects another history.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod schemas;

use std::collections::BTreeMap;
use std::net::SocketAddr;

use ottla_client::producer::partition_of_key;
use ottla_client::{ConsumerRecord, KeyQuery, ProducerRecord, RangeReader, TopicPartition};
use ottla_env::fs;
use ottla_http::path_segment;
use ottla_records::{Decoder, Records, Schemas};
use ottla_testkit::process::free_port;
use serde_json::json;

use crate::mcp::Client;
use crate::support::http::{address, get, post};
use crate::support::{Node, Ran, eventually, ottla};

const KEYS: u8 = 12;
/// The earliest timestamp of a record.
const START_MS: i64 = 1_000;

/// A node with all interfaces. Its clients stay connected, so their metadata becomes stale.
struct Platform {
    node: Node,
    registry: SocketAddr,
    rest: SocketAddr,
    sql: SocketAddr,
    records: Records,
    mcp: Client,
}

fn with_platform(extra: &[(&str, &str)], scenario: impl AsyncFnOnce(Platform)) {
    ottla_env::task::Runtime::new(2).unwrap().block_on(Box::pin(async {
        let free = async || SocketAddr::from(([127, 0, 0, 1], free_port().await.unwrap()));
        let (registry, rest, sql) = (free().await, free().await, free().await);
        let [registry_url, rest_url, sql_url] = [registry, rest, sql].map(|address| format!("http://{address}"));
        let listeners = [
            ("ottla.http.listener", "127.0.0.1:0"),
            ("ottla.schema.registry.listener", registry_url.as_str()),
            ("ottla.rest.listener", rest_url.as_str()),
            ("ottla.sql.listener", sql_url.as_str()),
            ("log.retention.ms", "-1"),
        ];
        let node = Node::start(&[&listeners[..], extra].concat()).await;
        eventually("the addresses are logged", async || node.server.log().contains("schema registry http")).await;
        eventually("the registry is ready", async || get(registry, "/subjects").await.status == 200).await;
        eventually("SQL is ready", async || ottla(["sql", &sql_url, "-e", "SHOW STREAMS;"]).code == Some(0)).await;
        let records =
            Records::new(&node.admin().await, Decoder::new(Schemas::at(&registry_url).unwrap().map(Into::into)));
        let mcp = Client::start(&node.server.address().to_string(), &["--schema-registry", &registry_url]);
        Box::pin(scenario(Platform { node, registry, rest, sql, records, mcp })).await;
    }));
}

impl Platform {
    fn get(&self, words: &[&str]) -> Ran {
        let (broker, registry) = (self.node.server.address().to_string(), format!("http://{}", self.registry));
        ottla([&["get", "--bootstrap-server", &broker, "--schema-registry", &registry], words].concat())
    }

    /// The output of each interface for the newest record of a key.
    async fn answers(&mut self, topic: &str, key: &str) -> [(&'static str, String); 5] {
        let format = if key.starts_with('{') { "avro" } else { "string" };
        let path = format!("/topics/{topic}/keys/{}", path_segment(key));
        let text = |ran: Ran| ran.stdout + &ran.stderr;
        let found = self.records.of_key(topic, key, &KeyQuery::default()).await;
        let tool = self.mcp.call("get_record", json!({ "topic": topic, "key": key }));
        [
            ("Rust", found.map_or_else(|error| error.to_string(), |found| values_of(&found))),
            ("get", text(self.get(&[topic, key]))),
            ("REST", get(self.rest, &format!("{path}?key_format={format}")).await.body),
            ("console", get(address(&self.node).unwrap(), &format!("/api{path}")).await.body),
            ("MCP", tool.get("structuredContent").unwrap_or(&tool).to_string()),
        ]
    }

    /// Registers a version of the key schema and returns its id. Version 1 adds a `doc`, version 2 a field.
    async fn register(&self, topic: &str, version: usize) -> u8 {
        let mut fields = vec![json!({ "name": "id", "type": "int" })];
        fields.extend((version == 2).then(|| json!({ "name": "region", "type": "string", "default": "a" })));
        let schema = json!({ "type": "record", "name": "K", "doc": version.to_string(), "fields": fields });
        let body = json!({ "schema": schema.to_string() });
        let answer = post(self.registry, &format!("/subjects/{topic}-key/versions"), &body).await;
        answer.json()["id"].as_u64().unwrap().try_into().unwrap()
    }

    /// Reads all records of each partition.
    async fn read(&self, topic: &str, partitions: i32) -> Vec<Vec<ConsumerRecord>> {
        let (reader, mut all) = (RangeReader::new(self.node.admin().await.cluster()), Vec::new());
        for partition in 0..partitions {
            let piece =
                reader.read(&TopicPartition::new(topic, partition), 0..i64::MAX, 1 << 20, |_| true).await.unwrap();
            assert!(piece.next_offset >= piece.end);
            all.push(piece.records);
        }
        all
    }

    async fn assert_incomplete(&mut self, topic: &str, key: &str, cause: &str) {
        for (interface, answer) in self.answers(topic, key).await {
            assert!(answer.contains("the lookup is incomplete") && answer.contains(cause), "{interface}: {answer}");
        }
    }

    async fn write(&self, topic: &str, partition: i32, key: &str, value: &str) {
        let record = ProducerRecord::new(topic, value.as_bytes()).with_key(key.as_bytes());
        self.node.produce(record.with_partition(partition)).await.unwrap();
    }
}

struct Random(u64);

impl Random {
    fn below(&mut self, n: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % n
    }

    /// The partition that Java (murmur2), librdkafka (CRC-32), sarama (FNV-1a) or kafka-go (round robin) chooses.
    fn partition(&mut self, key: &[u8], sequence: i32, count: i32) -> i32 {
        let crc = |crc: u32, byte: &u8| (0..8).fold(crc ^ u32::from(*byte), |c, _| (c >> 1) ^ ((c & 1) * 0xedb8_8320));
        let fnv = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(16_777_619);
        match self.below(4) {
            0 => partition_of_key(key, count),
            1 => (!key.iter().fold(!0, crc) % count.cast_unsigned()).cast_signed(),
            2 => (key.iter().fold(2_166_136_261, fnv).cast_signed() % count).abs(),
            _ => sequence % count,
        }
    }
}

/// The values in an output. Each is written between two tildes.
fn values(output: &str) -> Vec<&str> {
    output.split('~').skip(1).step_by(2).collect()
}

fn values_of(records: &[ConsumerRecord]) -> String {
    records.iter().filter_map(|record| record.value.as_deref()).map(String::from_utf8_lossy).collect()
}

fn places(records: &[ConsumerRecord]) -> Vec<(i32, i64)> {
    records.iter().map(|record| (record.partition, record.offset)).collect()
}

/// The records of a key in the order that the manual defines.
fn history(topic: &[Vec<ConsumerRecord>], encodings: &[Vec<u8>], query: &KeyQuery) -> Vec<ConsumerRecord> {
    let of_key = |partition: &Vec<ConsumerRecord>| -> Vec<ConsumerRecord> {
        let until = partition.iter().take_while(|record| query.at_ms.is_none_or(|at| record.timestamp_ms <= at));
        let range = until.skip_while(|record| query.since_ms.is_some_and(|since| record.timestamp_ms < since));
        range.filter(|record| encodings.iter().any(|key| record.key.as_deref() == Some(&key[..]))).cloned().collect()
    };
    let mut left: Vec<_> = topic.iter().map(of_key).collect();
    let newest =
        || left.iter_mut().max_by_key(|list| list.last().map(|last| (last.timestamp_ms, last.partition)))?.pop();
    std::iter::from_fn(newest).take(query.most).collect()
}

/// Adds partitions, a schema version and records in three rounds, and compares look-ups after each.
async fn check_history(platform: &mut Platform, seed: u64, index: &str, has_schema: bool) {
    let (topic, mut random, mut count) =
        (format!("{index}_{has_schema}"), Random(seed ^ ((index.len() as u64) << 32)), 1);
    platform.node.create(&topic, &[("ottla.key.index", index)]).await;
    // The last key is never written.
    let mut keys: Vec<Vec<Vec<u8>>> = vec![Vec::new(); usize::from(KEYS) + 1];
    for round in 0..3 {
        count += 1 + random.below(4) as i32;
        let grown = platform.node.admin().await.create_partitions(&BTreeMap::from([(topic.clone(), count)])).await;
        grown.unwrap().remove(&topic).unwrap().unwrap();
        let id = if has_schema { Some(platform.register(&topic, round).await) } else { None };
        for (n, encodings) in (0_u8..).zip(&mut keys) {
            let region: &[u8] = if round == 2 { b"\x02a" } else { b"" };
            encodings
                .push(id.map_or(format!("k{n:02}").into_bytes(), |id| [&[0, 0, 0, 0, id, 2 * n], region].concat()));
        }
        let (producer, mut deliveries) = (platform.node.producer(&[]).await, Vec::new());
        for sequence in 0..30 {
            let (key, value) =
                (&keys[random.below(KEYS.into())][random.below(round + 1)], format!("~{round}.{sequence}~"));
            let record = ProducerRecord {
                topic: &topic,
                partition: Some(random.partition(key, sequence, count)),
                key: Some(key),
                value: (random.below(5) > 0).then_some(value.as_bytes()),
                // Timestamps repeat and go backwards.
                timestamp_ms: Some(START_MS + (round * 4 + random.below(6)) as i64),
                ..ProducerRecord::default()
            };
            deliveries.push(producer.send(record).await.unwrap());
        }
        for delivery in deliveries {
            delivery.await.unwrap();
        }
        let (whole, context) = (platform.read(&topic, count).await, format!("seed {seed}, {topic}, round {round}"));
        for _ in 0..8 {
            let mut time = || (random.below(3) == 0).then(|| START_MS + random.below(14) as i64);
            let (at_ms, since_ms) = (time(), time());
            let query = KeyQuery { at_ms, since_ms, most: [1, 3, 100][random.below(3)], ..KeyQuery::default() };
            let found = platform.records.keys().search(&topic, &keys, &query).await.unwrap().complete().unwrap();
            for (n, key) in keys.iter().enumerate() {
                assert_eq!(places(&found[n]), places(&history(&whole, key, &query)), "{context}, key {n}, {query:?}");
            }
        }
        let newest: Vec<_> = keys.iter().map(|key| history(&whole, key, &KeyQuery::default())).collect();
        if !has_schema {
            let found = platform.get(&[&topic, "k", "--prefix"]).stdout;
            assert_eq!(values(&found), values(&values_of(&newest.concat())), "{context}");
        }
        for n in [(); 3].map(|()| random.below(keys.len())) {
            let region = if round == 2 { ", region := 'a'" } else { "" };
            let (key, literal) = match has_schema {
                true => (format!("{{\"id\":{n}}}"), format!("STRUCT(id := {n}{region})")),
                false => (format!("k{n:02}"), format!("'k{n:02}'")),
            };
            let [found, scanned] =
                [format!("key = {literal}"), format!("COALESCE(key = {literal}, FALSE)")].map(|filter| {
                    let select = format!("SELECT value FROM {topic} WHERE {filter} ORDER BY 1;");
                    let ran = ottla(["sql", &format!("http://{}", platform.sql), "-o", "csv", "-e", &select]);
                    assert_eq!(ran.code, Some(0), "{context}, {select} {}", ran.stderr);
                    ran.stdout
                });
            assert_eq!(found, scanned, "{context}, {key}");
            assert!(values(&values_of(&newest[n])).iter().all(|value| found.contains(*value)), "{context}, {key}");
            for (interface, answer) in platform.answers(&topic, &key).await {
                assert_eq!(values(&answer), values(&values_of(&newest[n])), "{context}, {key}, {interface}: {answer}");
            }
        }
    }
}

#[test]
fn a_look_up_agrees_with_reading_the_whole_topic() {
    let seed: u64 = std::env::var("OTTLA_SEED").map_or(1, |seed| seed.parse().unwrap());
    with_platform(&[], async |mut platform| {
        for (index, has_schema) in [("auto", false), ("always", true), ("never", true)] {
            check_history(&mut platform, seed, index, has_schema).await;
        }
    });
}

#[test]
fn limits_and_damaged_batches_are_reported() {
    with_platform(&[], async |mut platform| {
        for index in ["always", "auto", "never"] {
            platform.node.try_create(index, Some(2), &[("ottla.key.index", index)]).await.unwrap();
            platform.write(index, 0, "k", "old").await;
            platform.write(index, 1, "k", "damaged").await;
            platform.write(index, 1, "0xAB12", "wallet").await;
            let path = platform.node.server.data().join(format!("{index}-1/00000000000000000000.log"));
            let at = fs::read(&path).unwrap().windows(7).position(|bytes| bytes == b"damaged").unwrap();
            // This changes the key, which is two bytes before the value.
            fs::File::create_briefly(&path).unwrap().write_all_at(b"X", at as u64 - 2).unwrap();
            platform.assert_incomplete(index, "k", &format!("{index}-1")).await;
            let ran = platform.get(&[index, "k", "0xAB12"]);
            assert_eq!((ran.stdout.as_str(), ran.code), ("old\nwallet\n", Some(1)), "{index}: {}", ran.stderr);
        }
        assert!(platform.get(&["never", "absent"]).stderr.contains("the searched part of never"));

        platform.node.try_create("t", Some(3), &[]).await.unwrap();
        for partition in 0..3 {
            platform.write("t", partition, "k", "v").await;
        }
        assert!(
            platform
                .get(&["t", "k", "--at", "1970-01-02"])
                .stderr
                .contains("no record in t has the key k at that time")
        );
        for (limit, is_truncated) in [(2, true), (4, false)] {
            let (path, console) = (format!("/topics/t/keys/k?limit={limit}"), address(&platform.node).unwrap());
            let tool =
                platform.mcp.call("get_record", json!({ "topic": "t", "key": "k", "all": true, "limit": limit }));
            let reported = [
                platform.get(&["t", "k", "--all", "-n", &limit.to_string()]).stderr.contains("there may be more"),
                get(platform.rest, &path).await.body.ends_with(",\"truncated\":true}]"),
                get(console, &format!("/api{path}&all=1")).await.json()["is_truncated"] == true,
                tool.to_string().contains("The limit was reached"),
            ];
            assert_eq!(reported, [is_truncated; 4]);
        }
    });
}

#[test]
fn an_offline_partition_is_reported() {
    let disks = tempfile::tempdir().unwrap();
    let dirs = ["a", "b", "c", "d"].map(|name| disks.path().join(name));
    let list = dirs.each_ref().map(|dir| dir.display().to_string()).join(",");
    with_platform(&[("log.dirs", &list), ("replica.high.watermark.checkpoint.interval.ms", "50")], async |platform| {
        platform.node.try_create("t", Some(8), &[]).await.unwrap();
        for partition in 0..8 {
            platform.write("t", partition, "k", "v").await;
        }
        let lost = (0..8).find(|partition| fs::read_dir(dirs[3].join(format!("t-{partition}"))).is_ok()).unwrap();
        fs::rename(&dirs[3], disks.path().join("gone")).unwrap();
        let admin = platform.node.admin().await;
        eventually("a partition is offline", async || {
            admin.describe_topics(&["t".to_owned()]).await.unwrap()[0].partition(lost).unwrap().leader < 0
        })
        .await;
        let ran = platform.get(&["t", "k"]);
        assert_eq!((ran.stdout.as_str(), ran.code), ("v\n", Some(1)), "{}", ran.stderr);
        for part in ["the lookup is incomplete", &format!("t-{lost}"), "the partition is offline"] {
            assert!(ran.stderr.contains(part), "{}", ran.stderr);
        }
    });
}
