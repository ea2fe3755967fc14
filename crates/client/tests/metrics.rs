//! The metrics of clients, compared with what the brokers have seen.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt;
use ottla_client::{Admin, Cluster, Consumer, Delivery, ErrorCode, Producer, ProducerRecord, TopicPartition};
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::time;
use ottla_protocol::api::ApiKey;
use ottla_protocol::record_batch::HEADER_BYTES;

use crate::consumer::{config, simulate};
use crate::producer::producer;
use crate::support::mock::{Mock, TOPIC};

/// The encoded size of a record whose value has one byte.
const RECORD_BYTES: u64 = 8;

/// Sends records with a value of one byte, and flushes them.
async fn send(producer: &Producer, count: usize) -> Vec<Delivery> {
    let mut deliveries = Vec::new();
    for _ in 0..count {
        deliveries.push(producer.send(ProducerRecord::new(TOPIC, b"x").with_timestamp_ms(1)).await.expect("room"));
    }
    producer.flush().await;
    deliveries
}

fn partition() -> TopicPartition {
    TopicPartition::new(TOPIC, 0)
}

/// A consumer at the start of ten records. Each poll returns four.
async fn consumer(mock: &Mock, properties: &[(&str, &str)]) -> Consumer {
    mock.with(|s| s.append((0..10).map(|n| n.to_string()), 1));
    let common = [("auto.offset.reset", "earliest"), ("max.poll.records", "4"), ("enable.auto.commit", "false")];
    Consumer::connect(config(mock, &[&common[..], properties].concat())).await.expect("it connects")
}

#[test]
fn a_retried_batch_is_sent_twice_and_does_not_fail() {
    simulate(1, |mock| async move {
        let producer = producer(&mock, &[("linger.ms", "60000")]).await;
        mock.with(|s| s.txn_errors.insert(ApiKey::Produce, ErrorCode::NotEnoughReplicas));
        let _ = send(&producer, 3).await;
        let metrics = producer.metrics();
        assert_eq!((metrics.record_send_total, metrics.record_retry_total, metrics.record_error_total), (6, 3, 0));
        assert_eq!(metrics.batch_total, 2);
        assert_eq!(metrics.byte_total, 2 * (HEADER_BYTES as u64 + 3 * RECORD_BYTES));
        assert_eq!((metrics.record_queue_time.count, metrics.produce_throttle_time.count), (2, 2));
        assert_eq!(metrics.network.request_latency["Produce"].count, 2);
    });
}

#[test]
fn the_records_of_a_split_batch_do_not_fail() {
    simulate(1, |mock| async move {
        let producer = producer(&mock, &[("linger.ms", "60000")]).await;
        mock.with(|s| s.txn_errors.insert(ApiKey::Produce, ErrorCode::MessageTooLarge));
        let _ = send(&producer, 4).await;
        let metrics = producer.metrics();
        assert_eq!((metrics.batch_split_total, metrics.batch_total, metrics.record_error_total), (1, 3, 0));
    });
}

#[test]
fn records_that_the_broker_or_the_producer_rejects_are_errors() {
    simulate(1, |mock| async move {
        let producer = producer(&mock, &[("linger.ms", "60000"), ("max.request.size", "1000")]).await;
        mock.with(|s| s.txn_errors.insert(ApiKey::Produce, ErrorCode::TopicAuthorizationFailed));
        let _ = send(&producer, 3).await;
        assert_eq!(producer.metrics().record_error_total, 3);
        assert!(producer.send(ProducerRecord::new(TOPIC, &[b'x'; 1000])).await.is_err());
        assert_eq!(producer.metrics().record_error_total, 4);
    });
}

/// The batch expires during its second request, and again when that request has failed.
#[test]
fn records_that_expire_in_flight_are_errors_once() {
    simulate(1, |mock| async move {
        let properties = [("linger.ms", "100"), ("delivery.timeout.ms", "2000"), ("request.timeout.ms", "1500")];
        let producer = producer(&mock, &properties).await;
        mock.with(|s| s.silent.insert((1, ApiKey::Produce)));
        let _ = send(&producer, 3).await;
        assert_eq!(producer.metrics().record_error_total, 3);
        time::sleep(Duration::from_secs(10)).await;
        let metrics = producer.metrics();
        assert_eq!(metrics.record_error_total, 3);
        assert_eq!(metrics.buffer_available_bytes, metrics.buffer_total_bytes);
        assert_eq!(metrics.network.requests_in_flight, 0);
    });
}

#[test]
fn a_record_holds_buffer_memory_until_its_response() {
    simulate(1, |mock| async move {
        let producer = producer(&mock, &[("buffer.memory", "100"), ("max.block.ms", "1000")]).await;
        mock.with(|s| s.silent.insert((1, ApiKey::Produce)));
        let record = ProducerRecord::new(TOPIC, &[b'x'; 50]);
        let _ = producer.send(record).await.expect("room");
        assert!(producer.send(record).await.is_err());
        let metrics = producer.metrics();
        assert_eq!(metrics.buffer_total_bytes, 100);
        assert_eq!(metrics.buffer_available_bytes, 100 - record.size_at_most() as u64);
        assert_eq!((metrics.buffer_exhausted_total, metrics.record_error_total), (1, 1));
        assert!(producer.clone().close(Duration::from_millis(1)).await.is_err());
        assert_eq!(producer.metrics().record_error_total, 2);
    });
}

#[test]
fn lag_follows_the_position_and_ends_with_the_assignment() {
    simulate(1, |mock| async move {
        let mut consumer = consumer(&mock, &[]).await;
        let handle = consumer.metrics_handle();
        consumer.assign([partition()]);
        assert_eq!(handle.get().records_lag, BTreeMap::from([(partition(), None)]));
        assert_eq!(consumer.poll(TEST_TIMEOUT).await.expect("records").len(), 4);
        let metrics = handle.get();
        assert_eq!((metrics.records_consumed_total, metrics.bytes_consumed_total), (4, 4 * RECORD_BYTES));
        assert_eq!((metrics.assigned_partitions, metrics.records_lag_max()), (1, Some(6)));
        consumer.seek(&partition(), 11).expect("it is assigned");
        assert_eq!(consumer.metrics().records_lag_max(), Some(0));
        consumer.assign([]);
        assert!(handle.get().records_lag.is_empty());
        assert_eq!(handle.get().assigned_partitions, 0);
    });
}

#[test]
fn consumed_bytes_are_those_without_compression() {
    simulate(1, |mock| async move {
        mock.with(|s| s.is_compressed = true);
        let mut consumer = consumer(&mock, &[]).await;
        consumer.assign([partition()]);
        for _ in 0..10 {
            consumer.recv().await.expect("a record");
        }
        let metrics = consumer.metrics();
        assert_eq!((metrics.records_consumed_total, metrics.bytes_consumed_total), (10, 10 * RECORD_BYTES));
    });
}

#[test]
fn a_handle_works_beside_a_stream_and_after_the_consumer() {
    simulate(1, |mock| async move {
        mock.with(|s| s.fetch_errors.insert(1, ErrorCode::NotLeaderOrFollower));
        let mut consumer = consumer(&mock, &[]).await;
        consumer.assign([partition()]);
        let handle = consumer.metrics_handle();
        {
            let mut stream = pin!(consumer.stream());
            for _ in 0..10 {
                stream.next().await.expect("it does not end").expect("a record");
            }
            assert!(time::timeout(Duration::from_secs(1), stream.next()).await.is_err());
            let metrics = handle.get();
            assert_eq!((metrics.records_consumed_total, metrics.records_lag_max()), (10, Some(0)));
            assert_eq!(metrics.fetch_error_total, 1);
        }
        drop(consumer);
        let metrics = handle.get();
        assert_eq!((metrics.records_consumed_total, metrics.records_lag.len()), (10, 0));
    });
}

#[test]
fn a_member_counts_rebalances_commits_and_lost_partitions() {
    simulate(1, |mock| async move {
        let mut consumer = consumer(&mock, &[("group.id", "g")]).await;
        consumer.subscribe([TOPIC]).expect("there is a group.id");
        consumer.recv().await.expect("a record");
        consumer.commit().await.expect("it is a member");
        let metrics = consumer.metrics();
        assert_eq!((metrics.rebalance_total, metrics.commit_total, metrics.assigned_partitions), (1, 1, 1));
        assert_eq!(metrics.network.request_latency["JoinGroup"].count, 1, "joins have their own connection");
        mock.with(|s| (s.heartbeat, s.delayed_joins) = (Some(ErrorCode::UnknownMemberId), ["g".into()].into()));
        while !consumer.assignment().is_empty() {
            consumer.poll(Duration::from_millis(100)).await.expect("no error");
        }
        let metrics = consumer.metrics();
        assert_eq!((metrics.rebalance_total, metrics.partitions_lost_total, metrics.assigned_partitions), (1, 1, 0));
    });
}

#[test]
fn an_admin_client_counts_its_requests_and_open_connections() {
    simulate(1, |mock| async move {
        let admin = Admin::connect(&config(&mock, &[("client.id", "a")]).client).await.expect("it connects");
        mock.with(|s| s.delays.insert(1, Duration::from_millis(200)));
        admin.list_groups().await.expect("a list");
        let (metrics, requests) = (admin.metrics(), mock.with(|s| s.requests.len() as u64));
        assert_eq!(metrics.client_id, "a");
        assert_eq!((metrics.request_total, metrics.response_total), (requests, requests));
        assert_eq!(metrics.request_latency["ListGroups"].count, 1);
        assert!(metrics.request_latency["ListGroups"].max >= Duration::from_millis(200));
        assert_eq!(metrics.brokers[mock.bootstrap().as_str()].request_total, requests);
        assert_eq!(metrics.connection_count, 1);
        admin.cluster().close();
        let metrics = admin.metrics();
        assert_eq!((metrics.connection_count, metrics.connection_close_total, metrics.brokers.len()), (0, 1, 0));
    });
}

#[test]
fn clients_of_one_cluster_handle_count_separately() {
    simulate(1, |mock| async move {
        let config = config(&mock, &[]);
        let cluster = Cluster::connect(&config.client).await.expect("it connects");
        assert_eq!(Admin::with_cluster(cluster.clone()).metrics().request_total, 1);
        assert_eq!(Consumer::with_cluster(config, cluster).metrics().network.request_total, 0);
    });
}
