//! Redis tasks during a Sentinel failover and a slot migration.

use std::ops::Range;
use std::sync::Arc;

use ottla_connect_api::connector::{Plugin, SinkRecord, SourceTask};
use ottla_connect_api::data::{Data, Value};
use ottla_connectors::redis::{RedisKeysSource, RedisSink, RedisStreamSource};
use ottla_env::task::Runtime;

use crate::support::eventually;
use crate::systems::redis::{Redis, RedisCluster};
use crate::systems::with_access;
use crate::testing::{self, Stored, batch, config, open};

fn body(number: i64) -> Value {
    Value::Map(vec![(Value::String("n".to_owned()), Value::String(number.to_string()))])
}

/// Each number as a record of each topic.
pub(crate) fn records(topics: &[&str], numbers: Range<i64>) -> Vec<SinkRecord> {
    let record = |topic: &str, offset| {
        let value = Data { schema: None, value: body(offset) };
        SinkRecord { record: testing::record(topic, Data::NULL, value), partition: 0, offset }
    };
    numbers.flat_map(|number| topics.iter().map(move |topic| record(topic, number))).collect()
}

/// Asserts that the next entries of a stream have these numbers.
async fn expect(task: &mut dyn SourceTask, numbers: Range<i64>) {
    let (expected, mut found): (Vec<_>, _) = (numbers.map(body).collect(), Vec::new());
    while found.len() < expected.len() {
        for record in task.poll().await.unwrap() {
            let Value::Struct(fields) = record.record.value.value else { panic!("an entry is a struct") };
            found.push(fields[1].clone());
        }
    }
    assert_eq!(found, expected);
}

#[test]
#[ignore = "deep: starts Redis"]
fn tasks_follow_a_sentinel_failover() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(mut primary) = Redis::start().await else { return };
        let replica = primary.replica().await;
        let (mut stopped, sentinel) = (primary.replica().await, primary.sentinel().await);
        stopped.kill();
        let mut access = primary.access();
        access[0].1 = format!("rediss-sentinel://localhost:{},localhost:{}/1#main", stopped.port, sentinel.port);
        let properties = |own| config(&with_access(&[own], &access));
        let source = |plugin: &dyn Plugin, own| plugin.source_task(properties(own), Arc::new(Stored(None))).unwrap();
        let mut sink = open(&RedisSink, properties(("redis.multiexec", "true")));
        let mut stream = source(&RedisStreamSource, ("redis.stream.name", "s"));
        let mut keys = source(&RedisKeysSource, ("redis.keys.pattern", "key:*"));
        let mut expect_key = async |key: &str| {
            let key = Value::String(key.to_owned());
            while !keys.poll().await.unwrap().iter().any(|record| record.record.key.value == key) {}
        };
        sink.put(batch(records(&["s"], 0..100))).await.unwrap();
        expect(&mut *stream, 0..100).await;
        primary.run(&["SET", "key:before", "1"]);
        expect_key("key:before").await;
        eventually("the replica is up to date and monitored", async || {
            replica.run(&["GET", "key:before"]) == ["1"]
                && sentinel.run(&["SENTINEL", "REPLICAS", "main"]).contains(&replica.port.to_string())
        })
        .await;
        primary.kill();
        sink.put(batch(records(&["s"], 100..200))).await.unwrap();
        expect(&mut *stream, 100..200).await;
        assert_eq!(replica.run(&["XLEN", "s"]), ["200"]);
        replica.run(&["SET", "key:after", "1"]);
        expect_key("key:after").await;
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn entries_are_written_once_and_in_order_while_their_slot_migrates() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(cluster) = RedisCluster::start().await else { return };
        let [from, to, _] = cluster.ports[..] else { panic!("a cluster has three nodes") };
        let run = |port, words: &[&str]| cluster.client(port, words).unwrap();
        let [from_id, to_id] = [from, to].map(|port| run(port, &["CLUSTER", "MYID"]).remove(0));
        let migrate = |key| run(from, &["MIGRATE", "127.0.0.1", &to.to_string(), key, "0", "60000"]);
        let uri = format!("redis://127.0.0.1:{from}");
        let properties = |own| config(&[("redis.uri", &uri), ("redis.cluster", "true"), own]);
        // The first node has all three, and two are in slot 5061.
        let streams = ["{bar}early", "{bar}late", "hello"];
        let mut sink = open(&RedisSink, properties(("redis.key.ttl", "1000")));
        let source =
            RedisStreamSource.source_task(properties(("redis.stream.name", streams[0])), Arc::new(Stored(None)));
        let mut source = source.unwrap();
        let mut transfer = async |numbers: Range<i64>| {
            sink.put(batch(records(&streams, numbers.clone()))).await.unwrap();
            expect(&mut *source, numbers).await;
        };
        transfer(0..50).await;
        run(to, &["CLUSTER", "SETSLOT", "5061", "IMPORTING", &from_id]);
        run(from, &["CLUSTER", "SETSLOT", "5061", "MIGRATING", &to_id]);
        migrate(streams[0]);
        transfer(50..100).await;
        migrate(streams[1]);
        for port in [to, from] {
            run(port, &["CLUSTER", "SETSLOT", "5061", "NODE", &to_id]);
        }
        transfer(100..150).await;
        for stream in streams {
            let lines = cluster.run(&["XRANGE", stream, "-", "+"]);
            let numbers: Vec<i64> = lines.iter().filter_map(|line| line.parse().ok()).collect();
            assert_eq!(numbers, (0..150).collect::<Vec<_>>(), "{stream}");
        }
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn a_planned_failover_loses_no_records() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(primary) = Redis::start().await else { return };
        let replica = primary.replica().await;
        let (mut first, sentinel) = (primary.sentinel().await, primary.sentinel().await);
        let mut access = primary.access();
        access[0].1 = format!("rediss-sentinel://localhost:{},localhost:{}/1#main", first.port, sentinel.port);
        let mut sink = open(&RedisSink, config(&with_access(&[], &access)));
        sink.put(batch(records(&["s"], 0..1))).await.unwrap();
        first.kill();
        sink.put(batch(records(&["s"], 1..2))).await.unwrap();
        assert_eq!(primary.run(&["XLEN", "s"]), ["2"], "the loss of a Sentinel causes no duplicate");
        eventually("the replica is up to date and monitored", async || {
            replica.run(&["XLEN", "s"]) == ["2"]
                && sentinel.run(&["SENTINEL", "REPLICAS", "main"]).contains(&"ok".to_owned())
        })
        .await;
        sentinel.run(&["SENTINEL", "FAILOVER", "main"]);
        // Sentinel disconnects the clients of the replica that it promotes.
        eventually("the replica is promoted", async || {
            replica.client(&["ROLE"]).is_some_and(|role| role[0] == "master")
        })
        .await;
        sink.put(batch(records(&["s"], 2..10))).await.unwrap();
        assert_eq!(replica.run(&["XLEN", "s"]), ["10"]);
    });
}

#[test]
#[ignore = "deep: starts Redis"]
fn a_failover_by_an_unlisted_sentinel_loses_no_records() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(primary) = Redis::start().await else { return };
        let replica = primary.replica().await;
        let (listed, other) = (primary.sentinel().await, primary.sentinel().await);
        eventually("the Sentinels know each other and the replica", async || {
            listed.run(&["SENTINEL", "SENTINELS", "main"]).contains(&other.port.to_string())
                && other.run(&["SENTINEL", "REPLICAS", "main"]).contains(&"ok".to_owned())
        })
        .await;
        let mut access = primary.access();
        access[0].1 = format!("rediss-sentinel://localhost:{}/1#main", listed.port);
        let mut sink = open(&RedisSink, config(&with_access(&[], &access)));
        sink.put(batch(records(&["s"], 0..1))).await.unwrap();
        eventually("the replica is up to date", async || replica.run(&["XLEN", "s"]) == ["1"]).await;
        other.run(&["SENTINEL", "FAILOVER", "main"]);
        eventually("the replica is promoted", async || {
            replica.client(&["ROLE"]).is_some_and(|role| role[0] == "master")
        })
        .await;
        sink.put(batch(records(&["s"], 1..10))).await.unwrap();
        assert_eq!(replica.run(&["XLEN", "s"]), ["10"]);
    });
}
