//! A consumer with partitions of its own: fetches, replicas, truncated logs.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use ottla_client::{Consumer, ConsumerConfig, TopicPartition};
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::share::{Limits, Room, Share};
use ottla_env::task::{self, Runtime};
use ottla_env::time;
use ottla_protocol::ErrorCode;
use ottla_protocol::api::ApiKey;

use crate::support::mock::{Mock, TOPIC};
use crate::support::simulated;

pub(crate) fn run<F: Future<Output = ()>>(brokers: usize, scenario: impl FnOnce(Arc<Mock>) -> F) {
    Runtime::new(2).expect("a runtime").block_on(async {
        let mock = Mock::start(brokers).await;
        time::timeout(TEST_TIMEOUT, scenario(mock)).await.expect("it comes to an end");
    });
}

/// As [`run`], in simulated time.
pub(crate) fn simulate<F: Future<Output = ()>>(brokers: usize, scenario: impl FnOnce(Arc<Mock>) -> F) {
    simulated(async { scenario(Mock::start(brokers).await).await });
}

pub(crate) fn config(mock: &Mock, properties: &[(&str, &str)]) -> ConsumerConfig {
    let mut config = ConsumerConfig::default();
    config.set("bootstrap.servers", &mock.bootstrap()).expect("an address");
    config.set("retry.backoff.ms", "1").expect("a number");
    for (name, value) in properties {
        config.set(name, value).expect("a property");
    }
    config
}

async fn assigned(mock: &Mock, properties: &[(&str, &str)]) -> Consumer {
    let mut consumer = Consumer::connect(config(mock, properties)).await.expect("it connects");
    consumer.assign([TopicPartition::new(TOPIC, 0)]);
    consumer
}

async fn next(consumer: &mut Consumer) -> String {
    let record = consumer.recv().await.expect("a record");
    String::from_utf8(record.value.expect("a value").to_vec()).expect("text")
}

fn numbers(range: std::ops::Range<usize>) -> impl Iterator<Item = String> {
    range.map(|n| n.to_string())
}

#[test]
fn the_next_fetch_leaves_while_the_application_works() {
    run(1, |mock| async move {
        mock.with(|s| {
            s.append(numbers(0..10), 1);
            s.fetch_records = 3;
        });
        let mut consumer = assigned(&mock, &[("auto.offset.reset", "earliest"), ("max.poll.records", "1")]).await;
        let first = consumer.poll(TEST_TIMEOUT).await.expect("a record");
        assert_eq!(first.len(), 1);
        // Without another poll.
        mock.until("a fetch beyond the buffer", |s| s.fetched.contains(&(1, 3))).await;
    });
}

#[test]
fn a_slow_application_fetches_at_most_two_responses_ahead() {
    const RESPONSE_RECORDS: usize = 16;
    simulate(1, |mock| async move {
        mock.with(|s| {
            s.append(std::iter::repeat_n("x".repeat(100_000), 6 * RESPONSE_RECORDS), 1);
            s.fetch_records = RESPONSE_RECORDS;
        });
        let mut consumer = assigned(&mock, &[("auto.offset.reset", "earliest"), ("max.poll.records", "1")]).await;
        for taken in 0..3 * RESPONSE_RECORDS {
            assert_eq!(consumer.poll(TEST_TIMEOUT).await.expect("a record").len(), 1);
            time::sleep(Duration::from_secs(1)).await;
            let asked = mock.with(|s| s.fetched.iter().map(|(_, offset)| *offset).max()).expect("a fetch");
            assert!((taken..=taken + 2 * RESPONSE_RECORDS).contains(&(asked as usize)), "{asked} after {taken}");
        }
    });
}

#[test]
fn a_consumer_with_a_rack_fetches_from_the_replica_that_the_leader_names() {
    run(2, |mock| async move {
        mock.with(|s| {
            s.append(numbers(0..3), 1);
            s.preferred = Some(2);
        });
        let mut consumer = assigned(&mock, &[("auto.offset.reset", "earliest"), ("client.rack", "r")]).await;
        for expected in numbers(0..3) {
            assert_eq!(next(&mut consumer).await, expected);
        }
        assert!(mock.with(|s| s.fetched.contains(&(2, 0))));
        // The replica lags behind: the consumer asks the leader, and does not reset its position.
        mock.with(|s| {
            s.fetch_errors.insert(2, ErrorCode::OffsetOutOfRange);
            s.preferred = None;
        });
        while mock.with(|s| !s.fetch_errors.is_empty()) {
            assert!(consumer.poll(Duration::from_millis(5)).await.expect("no error").is_empty());
        }
        mock.with(|s| s.append(numbers(3..4), 1));
        assert_eq!(next(&mut consumer).await, "3");
    });
}

/// With `auto.offset.reset=latest` the consumer would skip the records of the new leader.
#[test]
fn after_an_unclean_election_a_consumer_continues_where_the_logs_diverge() {
    run(1, |mock| async move {
        mock.with(|s| s.append(numbers(0..5), 1));
        let mut consumer = assigned(&mock, &[("auto.offset.reset", "latest")]).await;
        consumer.seek_to_beginning(&TopicPartition::new(TOPIC, 0)).expect("assigned");
        for expected in numbers(0..5) {
            assert_eq!(next(&mut consumer).await, expected);
        }
        mock.with(|s| {
            s.log.truncate(3);
            s.append(["three", "four", "five"].map(str::to_owned), 2);
            s.leaders = vec![(1, 2)];
        });
        assert_eq!(next(&mut consumer).await, "three");
        assert_eq!(consumer.position(&TopicPartition::new(TOPIC, 0)), Some(4));
    });
}

#[test]
fn a_consumer_continues_at_a_leader_that_lacks_the_epoch_of_its_last_record() {
    run(1, |mock| async move {
        mock.with(|s| s.append(numbers(0..1), 2));
        let mut consumer = assigned(&mock, &[("auto.offset.reset", "earliest")]).await;
        assert_eq!(next(&mut consumer).await, "0");
        mock.with(|s| (s.log, s.leaders) = (vec![("older".into(), 1), ("next".into(), 3)], vec![(1, 3)]));
        assert_eq!(next(&mut consumer).await, "next");
    });
}

#[test]
fn a_stream_returns_the_records_in_order() {
    run(1, |mock| async move {
        mock.with(|s| s.append(numbers(0..20), 1));
        let mut consumer = assigned(&mock, &[("auto.offset.reset", "earliest")]).await;
        // On a task, as applications use it: all futures of a consumer are `Send`.
        let reading = task::spawn("reader", async move {
            let offsets: Vec<i64> = consumer.stream().take(20).map(|r| r.expect("a record").offset).collect().await;
            assert!(consumer.poll(Duration::from_millis(1)).await.expect("no error").is_empty());
            consumer.unsubscribe().await.expect("there is no subscription");
            assert!(consumer.commit().await.is_err(), "there is no group.id");
            consumer.close().await.expect("there is nothing to commit");
            offsets
        });
        assert_eq!(reading.await.expect("no panic"), (0..20).collect::<Vec<i64>>());
    });
}

#[test]
fn a_paused_partition_keeps_the_records_that_were_fetched() {
    run(1, |mock| async move {
        mock.with(|s| s.append(numbers(0..5), 1));
        let mut consumer = assigned(&mock, &[("auto.offset.reset", "earliest")]).await;
        assert_eq!(next(&mut consumer).await, "0");
        let tp = TopicPartition::new(TOPIC, 0);
        consumer.pause(&tp);
        assert!(consumer.poll(Duration::from_millis(5)).await.expect("no error").is_empty());
        assert_eq!(consumer.position(&tp), Some(1));
        consumer.resume(&tp);
        for expected in numbers(1..5) {
            assert_eq!(next(&mut consumer).await, expected);
        }
        assert!(!mock.with(|s| s.fetched.contains(&(1, 1))), "one fetch brought all");
    });
}

#[test]
fn a_partition_that_is_paused_during_a_fetch_keeps_its_records() {
    run(1, |mock| async move {
        mock.with(|s| {
            s.append(numbers(0..4), 1);
            s.fetch_records = 2;
        });
        let mut consumer = assigned(&mock, &[("auto.offset.reset", "earliest")]).await;
        assert_eq!(consumer.poll(TEST_TIMEOUT).await.expect("no error").len(), 2);
        mock.until("the next fetch", |s| s.fetched.contains(&(1, 2))).await;
        let tp = TopicPartition::new(TOPIC, 0);
        consumer.pause(&tp);
        assert!(consumer.poll(Duration::from_millis(20)).await.expect("no error").is_empty());
        consumer.resume(&tp);
        assert_eq!(next(&mut consumer).await, "2");
        assert_eq!(mock.with(|s| s.fetched.iter().filter(|fetch| **fetch == (1, 2)).count()), 1);
    });
}

#[test]
fn an_idle_consumer_gives_back_the_memory_that_others_wait_for() {
    let room = Room::new(4 << 20, 1, "a.property");
    let limits = Limits { blocking: 8, connections: 16, threads: 8 };
    let runtime = Runtime::with_share(2, Share::with_room("server", limits, room.clone())).expect("a runtime");
    runtime.block_on(async {
        let mock = Mock::start(1).await;
        let values = ["a", "b", "c"].map(|value| value.repeat(1 << 20));
        mock.with(|s| {
            s.append(values.clone(), 1);
            s.is_compressed = true;
        });
        let mut consumer = assigned(&mock, &[("auto.offset.reset", "earliest")]).await;
        for value in values {
            let read = time::timeout(TEST_TIMEOUT, next(&mut consumer)).await.expect("a record");
            assert!(read == value, "{}", &read[..1]);
            consumer.release_decompressed();
            assert!(room.take(usize::MAX).is_some(), "others have the whole room");
        }
    });
}

#[test]
fn a_record_that_was_put_back_comes_again_without_a_fetch() {
    run(1, |mock| async move {
        mock.with(|s| {
            s.append(numbers(0..6), 1);
            s.fetch_records = 3;
        });
        let mut consumer = assigned(&mock, &[("auto.offset.reset", "earliest")]).await;
        let tp = TopicPartition::new(TOPIC, 0);
        let first = consumer.recv().await.expect("a record");
        for expected in [1, 2] {
            let record = consumer.recv().await.expect("a record");
            assert_eq!(record.offset, expected);
            consumer.put_back(record).expect("the partition is assigned");
            assert_eq!(consumer.position(&tp), Some(expected));
            assert_eq!(next(&mut consumer).await, expected.to_string());
        }
        for expected in numbers(3..6) {
            assert_eq!(next(&mut consumer).await, expected);
        }
        assert!(!mock.with(|s| s.fetched.iter().any(|(_, offset)| [1, 2].contains(offset))), "it was in the buffer");
        // An earlier record is fetched again, with those after it.
        consumer.put_back(first).expect("the partition is assigned");
        assert_eq!([next(&mut consumer).await, next(&mut consumer).await], ["0", "1"]);
    });
}

#[test]
fn a_leader_that_does_not_answer_delays_only_its_own_partitions() {
    simulate(2, |mock| async move {
        mock.with(|s| {
            s.append(numbers(0..1), 1);
            s.leaders = vec![(1, 1), (2, 1)];
            s.silent.insert((2, ApiKey::ListOffsets));
        });
        let mut consumer = assigned(&mock, &[("auto.offset.reset", "earliest")]).await;
        consumer.assign([0, 1].map(|partition| TopicPartition::new(TOPIC, partition)));
        let started = time::Instant::now();
        assert_eq!(next(&mut consumer).await, "0");
        // request.timeout.ms is 30 seconds.
        assert!(started.elapsed() < Duration::from_secs(20));
    });
}

#[test]
fn each_reset_is_reported_with_its_new_position() {
    simulate(2, |mock| async move {
        mock.with(|s| {
            s.append(numbers(0..5), 1);
            s.leaders = vec![(1, 1), (2, 1)];
            s.fetch_errors = [1, 2].map(|broker| (broker, ErrorCode::OffsetOutOfRange)).into();
        });
        let mut consumer = assigned(&mock, &[("auto.offset.reset", "latest")]).await;
        let [first, second] = [0, 1].map(|partition| TopicPartition::new(TOPIC, partition));
        consumer.assign([first.clone(), second.clone()]);
        consumer.seek(&first, 2).expect("an assigned partition");
        consumer.seek(&second, 9).expect("an assigned partition");
        let reported = ottla_env::diagnostic::Diagnostics::default();
        assert!(reported.scope(consumer.poll(Duration::from_secs(5))).await.expect("no error").is_empty());
        let mut reported =
            Vec::from_iter(reported.list().into_iter().map(|d| (d.code.to_string(), d.subject, d.count)));
        reported.sort();
        let expected = [("records_deleted", first, 3), ("source_replaced", second, 1)];
        assert_eq!(reported, expected.map(|(code, tp, count)| (code.to_owned(), tp.to_string(), count)));
        assert_eq!(consumer.metrics().offsets_skipped_total, 3);
    });
}
