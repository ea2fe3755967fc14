//! Redis tasks with missing replicas, a busy server and binary data.

use std::collections::BTreeSet;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::Plugin;
use ottla_connect_api::data::Value;
use ottla_connectors::redis::{RedisKeysSource, RedisSink, RedisStreamSource};
use ottla_env::diagnostic::Diagnostics;
use ottla_env::task::Runtime;
use ottla_schemas::json::Json;

use crate::redis_failover::records;
use crate::support::{config, eventually, with_node};
use crate::systems::redis::Redis;
use crate::systems::sinks::RestWorker;
use crate::systems::with_access;
use crate::tasks::{poll, source};
use crate::testing::{batch, object, open, text};

fn with_redis(test: impl AsyncFnOnce(Redis)) {
    Runtime::new(2).unwrap().block_on(async {
        if let Some(redis) = Redis::start().await {
            test(redis).await;
        }
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn a_missing_replica_causes_no_duplicates() {
    with_redis(async |redis| {
        let own = [("redis.wait.replicas", "1"), ("redis.wait.timeout", "20")];
        let mut sink = open(&RedisSink, Config(config(&with_access(&own, &redis.access()))));
        let waits = || {
            let calls =
                |line: &String| line.strip_prefix("cmdstat_wait:calls=")?.split(',').next()?.parse::<u32>().ok();
            redis.run(&["INFO", "commandstats"]).iter().find_map(calls).unwrap_or_default()
        };
        // The replica is missing at the start of the task, and then lost between two batches.
        for (number, while_waiting) in [(0, "0"), (1, "2")] {
            let before = waits();
            let late_replica = async {
                eventually("WAIT times out repeatedly", async || waits() > before + 3).await;
                assert_eq!(redis.run(&["XLEN", "s"]), [while_waiting]);
                redis.replica().await
            };
            let (written, replica) = tokio::join!(sink.put(batch(records(&["s"], number..number + 1))), late_replica);
            written.unwrap();
            assert_eq!(replica.run(&["XLEN", "s"]), [(number + 1).to_string()]);
        }
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn the_scan_ends_while_keys_keep_changing() {
    with_redis(async |redis| {
        let write =
            |prefix| redis.run(&["EVAL", "for n = 1, 100 do redis.call('INCR', ARGV[1] .. n) end", "0", prefix]);
        write("old");
        let mut task = source(&RedisKeysSource, &with_access(&[("batch.size", "10")], &redis.access()), None);
        let mut keys = BTreeSet::new();
        eventually("all keys are read", async || {
            write("hot");
            keys.extend(poll(&mut *task).await.unwrap().iter().map(|record| format!("{:?}", record.record.key.value)));
            keys.len() == 200
        })
        .await;

        redis.run(&["CONFIG", "SET", "notify-keyspace-events", "AE"]);
        let refused = poll(&mut *source(&RedisKeysSource, &with_access(&[], &redis.access()), None)).await.unwrap_err();
        assert!(refused.message.contains("notify-keyspace-events"), "{refused}");
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn binary_data_fails_the_task_or_is_skipped() {
    with_redis(async |redis| {
        let script = r"redis.call('XADD', 's', '1-0', 'a', '\255'); redis.call('XADD', 's', '2-0', 'a', 'b');
                       redis.call('MSET', 'k1', '\255', 'k\255', 'b', 'k2', 'b')";
        redis.run(&["EVAL", script, "0"]);
        let task = |plugin: &dyn Plugin, own: &[(&str, &str)]| source(plugin, &with_access(own, &redis.access()), None);
        let stream = ("redis.stream.name", "s");
        let mut strict = task(&RedisStreamSource, &[stream]);
        let refused = poll(&mut *strict).await.unwrap_err();
        assert!(refused.message.contains("not valid UTF-8") && strict.needs_user(), "{refused}");
        let entries = poll(&mut *task(&RedisStreamSource, &[stream, ("errors.tolerance", "all")])).await.unwrap();
        let offset = ["offset", "stream", "database"].map(|name| entries[0].source_offset[name].as_str());
        assert_eq!(offset, ["2-0", "s", "1"].map(Some));

        for (pattern, cause) in [("k*", "not valid UTF-8"), ("s", "key s has the unsupported type stream")] {
            let mut strict = task(&RedisKeysSource, &[("redis.keys.pattern", pattern)]);
            let refused = poll(&mut *strict).await.unwrap_err();
            assert!(refused.message.contains(cause) && strict.needs_user(), "{refused}");
        }
        let mut keys = task(&RedisKeysSource, &[("errors.tolerance", "all")]);
        let [scanned] = <[_; 1]>::try_from(poll(&mut *keys).await.unwrap()).unwrap();
        assert_eq!(scanned.record.key.value, Value::String("k2".to_owned()));
        redis.run(&["SETBIT", "k3", "0", "1"]);
        redis.run(&["DEL", "k2"]);
        let [deleted] = <[_; 1]>::try_from(poll(&mut *keys).await.unwrap()).unwrap();
        assert_eq!((deleted.record.key.value, deleted.record.value.value), (scanned.record.key.value, Value::Null));
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn a_closed_idle_connection_loses_no_deletions() {
    with_redis(async |redis| {
        redis.run(&["EVAL", "for n = 1, 100 do redis.call('SET', n, n) end", "0"]);
        let mut task = source(&RedisKeysSource, &with_access(&[], &redis.access()), None);
        let mut read = async |count| {
            let mut values = Vec::new();
            while values.len() < count {
                values.extend(poll(&mut *task).await.unwrap().into_iter().map(|record| record.record.value.value));
            }
            values
        };
        read(100).await;
        // Like the server's idle timeout, this spares subscriptions.
        redis.run(&["CLIENT", "KILL", "TYPE", "normal"]);
        (1..=20).for_each(|key| _ = redis.run(&["DEL", &key.to_string()]));
        assert_eq!(read(20).await, vec![Value::Null; 20]);
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn tasks_are_failed_while_they_make_no_progress() {
    with_node(|node| async move {
        let Some(mut redis) = Redis::start().await else { return };
        let (worker, access) = (RestWorker::start(&node).await, redis.access());
        let shared = with_access(&[("ottla.task.stall.timeout.ms", "200")], &access);
        let keys = [("connector.class", RedisKeysSource.class()), ("topic", "keys"), ("redis.keys.pattern", "k*")];
        worker.put("source", &shared, &keys).await;
        worker.put("sink", &shared, &[("connector.class", RedisSink.class()), ("topics", "orders")]).await;
        redis.kill();
        node.produce("orders", &[r#"{"n":"1"}"#]).await;
        for name in ["source", "sink"] {
            assert!(worker.failure(name).await.contains("making no progress"));
        }
        redis.run_again().await;
        for name in ["source", "sink"] {
            eventually("the task recovers", async || worker.task(name).await["state"] == "RUNNING").await;
            assert!(worker.task(name).await["failures"].is_null(), "it was not restarted");
        }
        worker.stop().await;
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn batches_and_notifications_beyond_the_buffers_are_complete() {
    with_redis(async |redis| {
        // One pipeline holds 1 MiB.
        let (access, stream) = (redis.access(), "s".repeat(200));
        let mut task = source(&RedisKeysSource, &with_access(&[("redis.keys.pattern", "[0-9]*")], &access), None);
        let mut sink = open(&RedisSink, Config(config(&with_access(&[], &access))));
        sink.put(batch(records(&[&stream], 0..6_000))).await.unwrap();
        assert_eq!(redis.run(&["XLEN", &stream]), ["6000"]);

        // The source queues 10,000 notifications and 100,000 keys.
        redis.run(&["INCR", "1"]);
        eventually("the source has subscribed", async || !poll(&mut *task).await.unwrap().is_empty()).await;
        redis.run(&["EVAL", "for n = 1, 130000 do redis.call('INCR', n) end", "0"]);
        let mut keys = BTreeSet::new();
        eventually("all keys are read", async || {
            let polled = poll(&mut *task).await.unwrap().into_iter().map(|record| record.record.key.value);
            keys.extend(
                polled.filter_map(|key| if let Value::String(key) = key { key.parse::<u32>().ok() } else { None }),
            );
            keys.len() == 130_000
        })
        .await;
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn trimming_is_reported_only_if_it_removes_unread_entries() {
    with_redis(async |redis| {
        for (stream, kept, gaps) in [("a", "3", 0), ("b", "2", 1)] {
            (0..5).for_each(|_| drop(redis.run(&["XADD", stream, "*", "f", "v"])));
            redis.run(&["XGROUP", "CREATE", stream, "g", "0"]);
            redis.run(&["XREADGROUP", "GROUP", "g", "other", "COUNT", "2", "NOACK", "STREAMS", stream, ">"]);
            redis.run(&["XTRIM", stream, "MAXLEN", kept]);
            let own = [("redis.stream.name", stream), ("redis.stream.consumer.group", "g")];
            let mut task = source(&RedisStreamSource, &with_access(&own, &redis.access()), None);
            let reported = Diagnostics::default();
            reported.scope(poll(&mut *task)).await.unwrap();
            assert_eq!(reported.count("messages_missing"), gaps, "{stream}");
        }
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn each_connector_reads_the_whole_stream_from_its_own_position() {
    with_redis(async |redis| {
        (1..=5).for_each(|n| drop(redis.run(&["XADD", "s", &format!("{n}-0"), "f", "v"])));
        // Two tasks have read four entries in the shared group. One has not written the second.
        let shared = "kafka-consumer-group";
        redis.run(&["XGROUP", "CREATE", "s", shared, "0"]);
        redis.run(&["XREADGROUP", "GROUP", shared, "consumer-1", "COUNT", "4", "STREAMS", "s", ">"]);
        redis.run(&["XACK", "s", shared, "1-0", "3-0", "4-0"]);
        for (name, stored, first) in [("a", None, 1), ("b", None, 1), ("c", Some("4-0"), 2), ("d", Some("1-0"), 2)] {
            let own = [("name", name), ("redis.stream.name", "s"), ("tasks.max", "2")];
            let offset = stored.map(|id| [("offset".to_owned(), Json::String(id.to_owned()))].into());
            let mut task = source(&RedisStreamSource, &with_access(&own, &redis.access()), offset);
            let ids = poll(&mut *task).await.unwrap().into_iter().map(|record| record.record.key.value);
            assert_eq!(Vec::from_iter(ids), Vec::from_iter((first..=5).map(|n| text(&format!("{n}-0")))), "{name}");
        }
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn a_hash_has_the_values_of_its_row() {
    with_redis(async |redis| {
        let write = async |kind, members: &[(&str, Value)]| {
            let mut sink = open(&RedisSink, Config(config(&with_access(&[("redis.type", kind)], &redis.access()))));
            let mut row = records(&["t"], 0..1).remove(0);
            (row.record.key.value, row.record.value) = (text("k"), object(members));
            sink.put(batch([row])).await
        };
        write("HASH", &[("a", text("x")), ("body", text("long"))]).await.unwrap();
        write("HASH", &[("a", Value::Null), ("body", text("__debezium_unavailable_value"))]).await.unwrap();
        assert_eq!(redis.run(&["HGETALL", "t:k"]), ["body", "long"]);

        // A missing permission rejects no record, and the task restarts.
        redis.run(&["ACL", "SETUSER", "shop", "-hset"]);
        assert!(write("HASH", &[("e", text("WRONGTYPE"))]).await.unwrap_err().is_retriable());
    });
}
