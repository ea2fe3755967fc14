//! Records into Redis, and entries of a stream into a topic, while server and worker are killed.

use std::collections::BTreeSet;

use ottla_connect_api::config::Config;
use ottla_connect_worker::runtime::Mode;
use serde_json::{Value, json};

use crate::support::{Node, config, eventually, get, with_node};
use crate::systems::redis::{Redis, RedisCluster};
use crate::systems::with_access;
use crate::systems::worker::KilledWorker;

const SINK: [(&str, &str); 8] = [
    ("name", "sink"),
    ("connector.class", "com.redis.kafka.connect.RedisSinkConnector"),
    ("topics", "orders"),
    ("transforms", "copy,take"),
    ("transforms.copy.type", "org.apache.kafka.connect.transforms.ValueToKey"),
    ("transforms.copy.fields", "id"),
    ("transforms.take.type", "org.apache.kafka.connect.transforms.ExtractField$Key"),
    ("transforms.take.field", "id"),
];

/// Versions of two orders.
async fn produce(node: &Node, versions: std::ops::Range<i32>) {
    let order = |version| ["a", "b"].map(|id| format!(r#"{{"id":"{id}","version":{version}}}"#));
    let orders: Vec<String> = versions.flat_map(order).collect();
    node.produce("orders", &orders.iter().map(String::as_str).collect::<Vec<_>>()).await;
}

#[test]
#[ignore = "deep: starts Redis"]
fn the_last_record_of_a_key_wins_though_server_and_worker_are_killed() {
    with_node(|node| async move {
        let Some(mut redis) = Redis::start().await else { return };
        let access = redis.access();
        let properties = with_access(&[&SINK[..], &[("redis.type", "HASH")]].concat(), &access);
        let has = async |redis: &Redis, version: i32| {
            eventually(&format!("version {version} is in Redis"), async || {
                ["orders:a", "orders:b"].iter().all(|key| redis.run(&["HGET", key, "version"]) == [version.to_string()])
            })
            .await;
        };
        produce(&node, 0..100).await;
        let worker = KilledWorker::start(&node, &properties);
        has(&redis, 99).await;
        redis.kill();
        produce(&node, 100..200).await;
        redis.run_again().await;
        has(&redis, 199).await;
        drop(worker);
        produce(&node, 200..300).await;
        let _worker = KilledWorker::start(&node, &properties);
        has(&redis, 299).await;
        eventually("Redis's own connector could go on", async || {
            let position = redis.run(&["GET", "com.redis.kafka.connect.sink.offset.orders.0"]);
            position.first().is_some_and(|position| position.contains(r#""offset":600"#))
        })
        .await;
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn records_that_redis_refuses_are_dead_letters() {
    with_node(|node| async move {
        let Some(redis) = Redis::start().await else { return };
        redis.run(&["SET", "orders:a", "a text has no fields"]);
        produce(&node, 0..2).await;
        let access = redis.access();
        let own = [
            ("redis.type", "HASH"),
            ("redis.key.ttl", "1000"),
            ("errors.tolerance", "all"),
            ("errors.deadletterqueue.topic.name", "letters"),
            ("value.converter", "org.apache.kafka.connect.json.JsonConverter"),
            ("value.converter.schemas.enable", "false"),
        ];
        let properties = with_access(&[&SINK[..], &own].concat(), &access);
        let connector = Config(config(&properties));
        let offsets = node.path("connect.offsets");
        let mode = Mode::Standalone(vec![connector]);
        let worker = node.worker(mode, &[("offset.storage.file.filename", &offsets)]).await;
        eventually("both records of the text are dead letters", async || node.records("letters").await.len() == 2)
            .await;
        assert_eq!(redis.run(&["HGET", "orders:b", "version"]), ["1"]);
        assert!(redis.run(&["TTL", "orders:b"])[0].parse::<i32>().unwrap() > 900);
        worker.stop().await;
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn a_wrong_password_fails_the_task() {
    with_node(|node| async move {
        let Some(redis) = Redis::start().await else { return };
        produce(&node, 0..1).await;
        let mut access = redis.access();
        access[2].1 = "wrong".to_owned();
        let connector = Config(config(&with_access(&SINK, &access)));
        let offsets = node.path("connect.offsets");
        let own = [
            ("offset.storage.file.filename", offsets.as_str()),
            ("value.converter", "org.apache.kafka.connect.json.JsonConverter"),
            ("value.converter.schemas.enable", "false"),
        ];
        let worker = node.worker(Mode::Standalone(vec![connector]), &own).await;
        eventually("the task has failed", async || {
            let status = get(worker.address(), "/connectors/sink/status").await.body;
            status["tasks"][0]["trace"].as_str().is_some_and(|trace| trace.contains("WRONGPASS"))
        })
        .await;
        worker.stop().await;
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn each_entry_of_a_stream_reaches_the_topic_though_server_and_worker_are_killed() {
    with_node(|node| async move {
        let Some(mut redis) = Redis::start().await else { return };
        let access = redis.access();
        let own = [
            ("name", "source"),
            ("connector.class", "com.redis.kafka.connect.RedisStreamSourceConnector"),
            ("redis.stream.name", "clicks"),
            ("topic", "redis.${stream}"),
        ];
        let properties = |tasks| with_access(&[&own[..], &[("tasks.max", tasks)]].concat(), &access);
        let add = |redis: &Redis, numbers: std::ops::Range<i32>| {
            let script = "for i = ARGV[1], ARGV[2] do redis.call('XADD', KEYS[1], '*', 'n', i) end";
            redis.run(&["EVAL", script, "1", "clicks", &numbers.start.to_string(), &(numbers.end - 1).to_string()]);
        };
        let numbers = async || -> BTreeSet<i32> {
            let values = node.values("redis.clicks").await;
            let number = |value: &String| {
                let value: Value = serde_json::from_str(value).unwrap();
                assert_eq!(value["stream"], "clicks");
                value["body"]["n"].as_str().unwrap().parse().unwrap()
            };
            values.iter().map(number).collect()
        };
        let has = async |count: i32| {
            eventually(&format!("{count} entries are in the topic"), async || numbers().await == (0..count).collect())
                .await;
        };
        add(&redis, 0..2_000);
        let worker = KilledWorker::start(&node, &properties("2"));
        has(2_000).await;
        redis.kill();
        redis.run_again().await;
        add(&redis, 2_000..4_000);
        // Some are read, and none is acknowledged for sure.
        eventually("some entries are read", async || numbers().await.len() > 2_000).await;
        drop(worker);
        add(&redis, 4_000..5_000);
        // Another task has read some, and the connector does not have it any more.
        let group = ["XREADGROUP", "GROUP", "connect-source", "consumer-1", "COUNT", "100"];
        assert!(!redis.run(&[&group[..], &["STREAMS", "clicks", ">"]].concat()).is_empty());
        let _worker = KilledWorker::start(&node, &properties("1"));
        has(5_000).await;
        eventually("all entries are acknowledged", async || {
            redis.run(&["XPENDING", "clicks", "connect-source"])[0] == "0"
        })
        .await;
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn entries_that_no_topic_takes_stay_with_the_group() {
    with_node(|node| async move {
        let Some(redis) = Redis::start().await else { return };
        redis.run(&["XADD", "clicks", "*", "n", "1"]);
        let access = redis.access();
        let own = [
            ("name", "source"),
            ("connector.class", "RedisStreamSource"),
            ("redis.stream.name", "clicks"),
            ("topic", "no topic has such a name"),
        ];
        let connector = Config(config(&with_access(&own, &access)));
        let offsets = node.path("connect.offsets");
        let mode = Mode::Standalone(vec![connector]);
        let worker = node.worker(mode, &[("offset.storage.file.filename", &offsets)]).await;
        eventually("the task has failed", async || {
            get(worker.address(), "/connectors/source/status").await.body["tasks"][0]["state"] == "FAILED"
        })
        .await;
        worker.stop().await;
        assert_eq!(redis.run(&["XPENDING", "clicks", "connect-source"])[0], "1");
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn keys_are_records_and_those_that_change() {
    with_node(|node| async move {
        let Some(mut redis) = Redis::start().await else { return };
        for command in [
            &["SET", "shop:text", "cup"][..],
            &["HSET", "shop:hash", "a", "1"],
            &["RPUSH", "shop:list", "x", "y"],
            &["ZADD", "shop:zset", "1.5", "m"],
            &["SET", "other", "x"],
        ] {
            redis.run(command);
        }
        let access = redis.access();
        let own = [
            ("name", "source"),
            ("connector.class", "com.redis.kafka.connect.RedisKeysSourceConnector"),
            ("redis.keys.pattern", "shop:*"),
            ("topic", "keys"),
        ];
        let _worker = KilledWorker::start(&node, &with_access(&own, &access));
        // The last value of each key.
        let values = async || {
            let mut values = serde_json::Map::new();
            for record in node.records("keys").await {
                let key = String::from_utf8(record.key.unwrap().to_vec()).unwrap();
                values.insert(key, record.value.map_or(Value::Null, |value| serde_json::from_slice(&value).unwrap()));
            }
            values
        };
        let of = |values: &serde_json::Map<String, Value>, key: &str, field: &str| values[key][field].clone();
        eventually("all keys are in the topic", async || values().await.len() == 4).await;
        let first = values().await;
        assert_eq!(of(&first, "shop:text", "string"), "cup");
        assert_eq!(of(&first, "shop:text", "ttl"), -1);
        assert_eq!(of(&first, "shop:hash", "hash"), json!({ "a": "1" }));
        assert_eq!(of(&first, "shop:list", "list"), json!(["x", "y"]));
        assert_eq!(of(&first, "shop:zset", "type"), "zset");
        redis.run(&["SET", "shop:text", "jug"]);
        redis.run(&["DEL", "shop:hash"]);
        eventually("the changes are in the topic", async || {
            let values = values().await;
            values["shop:text"]["string"] == "jug" && values["shop:hash"].is_null()
        })
        .await;
        redis.kill();
        redis.run_again().await;
        redis.run(&["SET", "shop:new", "x"]);
        eventually("a key after the restart is in the topic", async || values().await.contains_key("shop:new")).await;
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn keys_and_streams_of_a_cluster_are_found() {
    with_node(|node| async move {
        let Some(cluster) = RedisCluster::start().await else { return };
        let uri = format!("redis://127.0.0.1:{}", cluster.ports[0]);
        let access = [("redis.uri", uri.as_str()), ("redis.cluster", "true")];
        let orders: Vec<String> = (0..100).map(|id| format!(r#"{{"id":"{id}","version":1}}"#)).collect();
        node.produce("orders", &orders.iter().map(String::as_str).collect::<Vec<_>>()).await;
        let worker = KilledWorker::start(&node, &[&SINK[..], &[("redis.type", "HASH")], &access].concat());
        eventually("all orders are in their nodes", async || {
            (0..100).all(|id| cluster.run(&["HGET", &format!("orders:{id}"), "version"]) == ["1"])
        })
        .await;
        drop(worker);
        // Their slots are in different nodes.
        for (stream, topic) in [("foo", "first"), ("bar", "second"), ("hello", "third")] {
            cluster.run(&["XADD", stream, "*", "n", "1"]);
            let own = [
                ("name", topic),
                ("connector.class", "com.redis.kafka.connect.RedisStreamSourceConnector"),
                ("redis.stream.name", stream),
                ("topic", topic),
            ];
            let _worker = KilledWorker::start(&node, &[&own[..], &access].concat());
            eventually("the entry is in its topic", async || node.values(topic).await.len() == 1).await;
        }
    });
}
