//! A producer against leaders that move, and brokers that do not answer.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_client::cluster::Lane;
use ottla_client::{Error, Producer, ProducerConfig, ProducerRecord};
use ottla_env::polling::eventually;
use ottla_env::{task, time};
use ottla_protocol::api::ApiKey;

use crate::consumer::{run, simulate};
use crate::support::mock::{Mock, TOPIC};

pub(crate) async fn producer(mock: &Mock, properties: &[(&str, &str)]) -> Producer {
    let mut config = ProducerConfig::default();
    config.set("bootstrap.servers", &mock.bootstrap()).expect("an address");
    config.set("linger.ms", "0").expect("a number");
    config.set("retry.backoff.ms", "1").expect("a number");
    for (name, value) in properties {
        config.set(name, value).expect("a property");
    }
    Producer::connect(config).await.expect("it connects")
}

/// With acks=0 an old leader can only close the connection. All records until the next refresh would be lost.
#[test]
fn with_acks_0_a_closed_connection_leads_to_the_new_leader() {
    run(2, |mock| async move {
        let producer = producer(&mock, &[("acks", "0")]).await;
        let _ = producer.send(ProducerRecord::new(TOPIC, b"first")).await.expect("room");
        mock.until("the first record", |s| s.produced.len() == 1).await;
        mock.with(|s| {
            s.closes_on_produce = BTreeSet::from([1]);
            s.leaders = vec![(2, 2)];
        });
        let _ = producer.send(ProducerRecord::new(TOPIC, b"lost")).await.expect("room");
        // A refresh may open the connection again between two looks; then its view has the new leader.
        let cluster = producer.cluster();
        eventually("the producer notices the closed connection", async || {
            cluster.ready(Lane::General, 1).is_none() || cluster.view().leader(TOPIC, 0) == Some((2, 2))
        })
        .await;
        let _ = producer.send(ProducerRecord::new(TOPIC, b"second")).await.expect("room");
        mock.until("the record at the new leader", |s| s.produced.contains(&(2, "second".to_owned()))).await;
    });
}

#[test]
fn a_close_that_runs_out_of_time_fails_the_records_of_all_handles() {
    run(1, |mock| async move {
        let producer = producer(&mock, &[]).await;
        mock.with(|s| s.silent = BTreeSet::from([(1, ApiKey::Produce)]));
        let other = producer.clone();
        let delivery = other.send(ProducerRecord::new(TOPIC, b"x")).await.expect("room");
        mock.until("the request", |s| s.count(ApiKey::Produce) == 1).await;
        assert!(matches!(producer.close(Duration::from_millis(1)).await, Err(Error::Timeout { .. })));
        assert!(matches!(delivery.wait().await, Err(Error::Closed)));
        assert!(other.send(ProducerRecord::new(TOPIC, b"y")).await.is_err());
    });
}

#[test]
fn a_record_for_a_partition_that_was_just_added_waits_for_metadata() {
    run(1, |mock| async move {
        let producer = producer(&mock, &[]).await;
        let _ = producer.send(ProducerRecord::new(TOPIC, b"x")).await.expect("room").wait().await;
        let sending = task::spawn("send", async move {
            producer.send(ProducerRecord::new(TOPIC, b"y").with_partition(1)).await.expect("room").wait().await
        });
        let refreshes = mock.with(|s| s.count(ApiKey::Metadata));
        mock.until("a refresh", |s| s.count(ApiKey::Metadata) > refreshes).await;
        mock.with(|s| s.leaders.push((1, 1)));
        let written = sending.await.expect("no panic").expect("written");
        assert_eq!(written.partition, 1);
    });
}

/// The time that `send` has waited is no part of `delivery.timeout.ms`.
#[test]
fn a_record_that_waited_for_metadata_has_its_whole_delivery_timeout() {
    simulate(1, |mock| async move {
        let producer = producer(&mock, &[("delivery.timeout.ms", "2000"), ("request.timeout.ms", "1500")]).await;
        let _ = producer.send(ProducerRecord::new(TOPIC, b"x")).await.expect("room").wait().await;
        let sending = task::spawn("send", async move {
            producer.send(ProducerRecord::new(TOPIC, b"y").with_partition(1)).await.expect("room").wait().await
        });
        time::sleep(Duration::from_millis(2_100)).await;
        mock.with(|s| s.leaders.push((1, 1)));
        let written = sending.await.expect("no panic").expect("written");
        assert_eq!(written.partition, 1);
    });
}

#[test]
fn send_waits_no_longer_than_max_block_ms() {
    simulate(1, |mock| async move {
        let producer = producer(&mock, &[("max.block.ms", "50")]).await;
        mock.with(|s| s.silent = BTreeSet::from([(1, ApiKey::Metadata)]));
        let started = time::Instant::now();
        let outcome = producer.send(ProducerRecord::new("unknown", b"x")).await;
        assert!(matches!(outcome, Err(Error::Timeout { .. })), "{outcome:?}");
        // request.timeout.ms is 30 seconds, default.api.timeout.ms 60.
        assert!(started.elapsed() < Duration::from_secs(20));
    });
}

/// The batch that lingers holds the memory.
#[test]
fn a_record_that_waits_for_memory_ends_the_linger_time() {
    run(1, |mock| async move {
        let producer = producer(&mock, &[("linger.ms", "600000"), ("buffer.memory", "100")]).await;
        let _ = producer.send(ProducerRecord::new(TOPIC, &[b'x'; 50])).await.expect("room");
        let _ = producer.send(ProducerRecord::new(TOPIC, &[b'y'; 50])).await.expect("room, once the first is written");
        assert_eq!(mock.with(|s| s.produced.len()), 1);
    });
}

/// The records do not fit into `buffer.memory` at once, and one is too large.
#[test]
fn each_of_the_records_that_are_sent_together_has_its_own_outcome() {
    run(1, |mock| async move {
        let producer = producer(&mock, &[("buffer.memory", "1000"), ("max.request.size", "100")]).await;
        let values = Vec::from_iter((0..600).map(|n| if n == 300 { "x".repeat(100) } else { n.to_string() }));
        let records = Vec::from_iter(values.iter().map(|value| ProducerRecord::new(TOPIC, value.as_bytes())));
        let (mut deliveries, mut refused, mut calls) = (Vec::new(), Vec::new(), 0);
        while let Some(rest) = records.get(deliveries.len() + refused.len()..).filter(|rest| !rest.is_empty()) {
            match producer.send_some(rest).await {
                Ok(some) => deliveries.extend(some),
                Err(_) => refused.push(deliveries.len()),
            }
            calls += 1;
        }
        assert!(refused == [300] && calls < 100, "{refused:?} in {calls} calls");
        for (offset, delivery) in (0..).zip(deliveries) {
            assert_eq!(delivery.wait().await.expect("written").offset, offset);
        }
        let written: Vec<String> = mock.with(|s| s.produced.drain(..).map(|(_, value)| value).collect());
        assert_eq!(written, [&values[..300], &values[301..]].concat());
    });
}

/// Records of a batch that are added at once have one delivery, and one that has to wait ends the call.
#[test]
fn records_that_are_ready_are_added_together() {
    run(1, |mock| async move {
        let producer = producer(&mock, &[("linger.ms", "60000"), ("max.request.size", "100")]).await;
        let records = [b"a".as_slice(), b"b", b"c", &[b'x'; 100], b"d"].map(|value| ProducerRecord::new(TOPIC, value));
        let first = producer.send(ProducerRecord::new(TOPIC, b"first")).await.expect("room");
        let sent = producer.send_ready(&records);
        assert_eq!(sent.records, 3, "the fourth is too large");
        let again = producer.send_ready(&records[4..]);
        assert_eq!((sent.deliveries.len(), again.records, again.deliveries.len()), (1, 1, 1));
        producer.flush().await;
        assert!(first.wait().await.is_ok());
        for (_, delivery) in sent.deliveries.into_iter().chain(again.deliveries) {
            assert!(delivery.wait().await.is_ok());
        }
        let written: Vec<String> = mock.with(|s| s.produced.drain(..).map(|(_, value)| value).collect());
        assert_eq!(written, ["first", "a", "b", "c", "d"]);
        assert!(producer.send(records[3]).await.is_err());
        producer.clone().close(Duration::from_secs(1)).await.expect("nothing waits");
        assert_eq!(producer.send_ready(&records).records, 0, "it is closed");
    });
}
