//! Metrics of a broker that handled requests, and the time that a scrape takes.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::metrics;
use ottla_broker::quota::ClientQuotas;
use ottla_broker::request_times::Stage;
use ottla_env::polling::eventually;
use ottla_env::time;
use ottla_metadata::CommittedBatch;
use ottla_metadata::config::{BrokerConfig, Settings};
use ottla_metadata::records::{ClientQuotaRecord, EntityData, PartitionRecord};
use ottla_metrics::Exposition;
use ottla_protocol::api::ApiKey;
use ottla_protocol::frame;
use ottla_protocol::message::Message;
use ottla_protocol::messages::api_versions_request::ApiVersionsRequest;
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_protocol::writer::Writer;

use crate::support::{
    Client, Rig, TOPIC_ID, batch, fetch, fetched, produce, simulate_broker, simulate_quota, with_broker,
};

fn scrape(rig: &Rig) -> String {
    let mut out = Exposition::default();
    metrics::write(&rig.broker.server, Some(&rig.broker), &mut out);
    out.into_text()
}

/// The value of the series with this name and these labels.
pub(crate) fn value(rig: &Rig, series: &str) -> Option<f64> {
    scrape(rig).lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

fn series_count(rig: &Rig, name: &str) -> usize {
    scrape(rig).matches(&format!("\n{name}{{")).count()
}

#[test]
fn traffic_is_counted_for_the_broker_and_for_the_topic() {
    with_broker(&[1], &[], |rig| async move {
        let client = rig.connect().await;
        let records = batch("tea");
        client.send(9, 1, &produce(1, 100, &records)).await;
        client.receive().await;
        client.send(15, 2, &fetch(-1, -1, 0)).await;
        client.receive().await;
        send_as(&client, metrics::lag::CLIENT_ID, 15, &fetch(-1, -1, 0)).await;
        let text = scrape(&rig);
        let bytes = records.len();
        for line in [
            "kafka_server_brokertopicmetrics_messagesin_total 1".to_owned(),
            "kafka_server_brokertopicmetrics_messagesin_total{topic=\"t\"} 1".to_owned(),
            format!("kafka_server_brokertopicmetrics_bytesin_total{{topic=\"t\"}} {bytes}"),
            format!("kafka_server_brokertopicmetrics_bytesout_total{{topic=\"t\"}} {bytes}"),
            format!("kafka_log_log_size{{topic=\"t\",partition=\"0\"}} {bytes}"),
            "kafka_cluster_partition_underreplicated{topic=\"t\",partition=\"0\"} 0".to_owned(),
            "kafka_server_replicamanager_leadercount 1".to_owned(),
        ] {
            assert!(text.lines().any(|other| other == line), "{line} is missing in\n{text}");
        }
        assert!(!text.contains("FetchConsumer"));
        assert_eq!(value(&rig, "kafka_server_socket_server_metrics_connection_count"), Some(1.0));
        let total = rig.broker.server.counters.times.of(ApiKey::Produce, Stage::Total, 0).unwrap();
        assert_eq!(total.all.count(), 1);
    });
}

#[test]
fn fetches_of_consumers_and_followers_are_counted_together_and_apart() {
    simulate_broker(&[1, 2], &["ottla.metrics.names=confluent"], |rig| async move {
        let (client, reads) =
            (rig.connect().await, r#"kafka_server_brokertopicmetrics_totalfetchrequests_total{topic="t"}"#);
        assert_eq!(value(&rig, reads), None);
        for request in [fetch(-1, -1, 0), fetch(2, 102, 0), fetch(2, 102, 0)] {
            assert_eq!(fetched(&client, &request).await, (0, 0, 0, 0));
        }
        for (request, count) in [("Fetch", 3.0), ("FetchConsumer", 1.0), ("FetchFollower", 2.0)] {
            for name in ["requests_total", "remotetimems_count"] {
                let series = format!(r#"kafka_network_requestmetrics_{name}{{request="{request}"}}"#);
                assert_eq!(value(&rig, &series), Some(count), "{series}");
            }
        }
        assert_eq!(value(&rig, reads), Some(3.0));
    });
}

#[test]
fn every_refused_append_is_a_failure() {
    simulate_broker(&[1], &["message.max.bytes=200"], |rig| async move {
        let client = rig.connect().await;
        let mut from_the_future = BatchBuilder::new(BatchOptions::default());
        from_the_future.append(time::wall_clock_ms() + 86_400_000, None, Some(b"v"), &[]);
        for records in [batch("tea"), batch(&"x".repeat(1_000)), from_the_future.build()] {
            client.send(9, 1, &produce(1, 100, &records)).await;
            client.receive().await;
        }
        for labels in ["", r#"{topic="t"}"#] {
            let of =
                |name| value(&rig, &format!("kafka_server_brokertopicmetrics_{name}producerequests_total{labels}"));
            assert_eq!((of("total"), of("failed")), (Some(3.0), Some(2.0)));
        }
        assert_eq!(value(&rig, "kafka_server_replicamanager_atminisrpartitioncount"), Some(1.0));
    });
}

async fn connect_with(rig: &Rig, name: &str, version: &str) -> Client {
    let client = rig.connect().await;
    let request =
        ApiVersionsRequest { client_software_name: name, client_software_version: version, ..Default::default() };
    client.send(3, 1, &request).await;
    client.receive().await;
    client
}

#[test]
fn connections_are_counted_by_listener_and_for_the_most_frequent_libraries() {
    with_broker(&[1], &["ottla.metrics.names=confluent"], |rig| async move {
        let mut clients = vec![rig.connect_to_controller().await, connect_with(&rig, &"x".repeat(101), "1").await];
        for version in (0..120).chain([99, 99]) {
            clients.push(connect_with(&rig, "zeta", &version.to_string()).await);
        }
        let of = |name, labels: &str| value(&rig, &format!("kafka_server_socket_server_metrics_{name}{{{labels}}}"));
        let (plain, controller) = (r#"listener="PLAINTEXT""#, r#"listener="CONTROLLER""#);
        assert_eq!((of("connection_count", plain), of("connection_count", controller)), (Some(123.0), Some(1.0)));
        let of_library = |name, version| {
            of(
                "connections_software",
                &format!(r#"clientSoftwareName="{name}",clientSoftwareVersion="{version}",{plain}"#),
            )
        };
        assert_eq!((of_library("zeta", "99"), of_library("unknown", "unknown")), (Some(3.0), Some(1.0)));
        assert_eq!(series_count(&rig, "kafka_server_socket_server_metrics_connections_software"), 100);
        assert_eq!(value(&rig, r#"ottla_metrics_omitted{kind="client software"}"#), Some(22.0));
        clients.truncate(4);
        eventually("the connections have closed", async || of("connection_count", plain) == Some(3.0)).await;
        for (total, rate, count) in [
            ("connection_creation_total", "connection_creation_rate", 123.0),
            ("connection_close_total", "connection_close_rate", 120.0),
        ] {
            assert_eq!(of(total, plain), Some(count));
            assert!((count / 60.0..=count / 30.0).contains(&of(rate, plain).unwrap()), "{rate}");
        }
        assert_eq!(series_count(&rig, "kafka_server_socket_server_metrics_connections_software"), 4);
    });
}

#[test]
fn the_wait_for_a_connection_limit_is_counted() {
    simulate_broker(&[1], &["max.connection.creation.rate=1"], |rig| async move {
        let blocked = r#"kafka_network_acceptor_acceptorblockedpercent_count_total{listener="PLAINTEXT"}"#;
        connect_with(&rig, "a", "1").await;
        assert_eq!(value(&rig, blocked), Some(0.0));
        let began = time::Instant::now();
        for _ in 0..14 {
            connect_with(&rig, "a", "1").await;
        }
        let seconds = value(&rig, blocked).unwrap() / 1e9;
        assert!((1.0..=began.elapsed().as_secs_f64()).contains(&seconds), "{seconds}");
    });
}

/// Runs a scenario on a broker with a `producer_byte_rate` of 1,000 for one entity.
fn with_produce_quota<F: Future<Output = ()>>(kind: &str, name: Option<&str>, scenario: impl FnOnce(Rig) -> F) {
    let quotas = Arc::new(ClientQuotas::new(&BrokerConfig::from_settings(&Settings::first_run()).unwrap().0));
    simulate_quota(Arc::clone(&quotas) as _, &[1], |rig| async move {
        rig.loader.add_publisher(quotas);
        let entity = vec![EntityData { entity_type: kind.to_owned(), entity_name: name.map(str::to_owned) }];
        let quota = ClientQuotaRecord { entity, key: "producer_byte_rate".to_owned(), value: 1_000.0, remove: false };
        rig.loader.load_batches([CommittedBatch { last_offset: 11, epoch: 1, records: vec![quota.into()] }]).unwrap();
        scenario(rig).await;
    });
}

/// Sends a request with a client ID, and waits for the response. Returns the size of the request.
async fn send_as<'m, M: Message<'m>>(client: &Client, client_id: &str, version: i16, request: &M) -> f64 {
    let mut w = Writer::new();
    frame::encode_request(&mut w, M::API_KEY.unwrap(), version, 1, Some(client_id), request).unwrap();
    let bytes = w.into_bytes();
    client.stream.write_all(&bytes).await.unwrap();
    client.receive().await;
    (bytes.len() - 4) as f64
}

async fn produce_as(client: &Client, client_id: &str, bytes: usize) -> f64 {
    send_as(client, client_id, 9, &produce(1, 100, &batch(&"x".repeat(bytes)))).await
}

#[test]
fn quotas_report_rates_and_throttle_times_with_and_without_a_limit() {
    with_produce_quota("client-id", Some("bulk"), |rig| async move {
        let of = |name, id| value(&rig, &format!(r#"kafka_server_produce_{name}{{client_id="{id}"}}"#));
        let client = rig.connect().await;
        for (id, is_throttled) in [("other", false), ("bulk", true)] {
            let bytes = produce_as(&client, id, 15_000).await;
            // A new client is measured over ten seconds.
            assert!((of("byte_rate", id).unwrap() / (bytes / 10.0) - 1.0).abs() < 0.01, "{id}");
            let throttle_ms = of("throttle_time", id).unwrap();
            assert!(if is_throttled { (throttle_ms - (bytes - 10_000.0)).abs() < 1.0 } else { throttle_ms.is_nan() });
        }
        fetched(&rig.connect().await, &fetch(-1, -1, 0)).await;
        assert_eq!(series_count(&rig, "kafka_server_fetch_byte_rate"), 0, "no client has such a quota");
        time::sleep(Duration::from_secs(12)).await;
        assert!(of("byte_rate", "bulk") == Some(0.0) && of("throttle_time", "bulk").unwrap().is_nan());
    });
    with_produce_quota("user", Some("alice"), |rig| async move {
        produce_as(&rig.connect().await, "other", 1_000).await;
        assert!(value(&rig, r#"kafka_server_produce_byte_rate{user="ANONYMOUS"}"#).unwrap() > 100.0);
    });
}

#[test]
fn quotas_report_only_the_busiest_clients() {
    // Clients without a limit are measured only up to a bound of their own.
    for (limited, omitted) in [(None, 4_002.0..=4_002.0), (Some("nobody"), 2_900.0..=3_096.0)] {
        with_produce_quota("client-id", limited, |rig| async move {
            let client = rig.connect().await;
            produce_as(&client, "zeta", 5_000).await;
            produce_as(&client, &"x".repeat(257), 5_000).await;
            for id in 0..5_000 {
                produce_as(&client, &id.to_string(), 1).await;
            }
            assert_eq!(series_count(&rig, "kafka_server_produce_byte_rate"), 1_000);
            assert!(value(&rig, r#"kafka_server_produce_byte_rate{client_id="zeta"}"#).unwrap() > 400.0);
            assert!(!scrape(&rig).contains("xxx"));
            let left_out = value(&rig, r#"ottla_metrics_omitted{kind="client"}"#).unwrap();
            assert!(omitted.contains(&left_out), "{left_out}");
        });
    }
}

/// Processor time of this thread. The time that a busy machine gives to others does not count.
fn processor_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::try_from(time).expect("a processor time is not negative")
}

/// A build without optimization takes ten times as long as a release.
#[test]
fn a_scrape_of_many_partitions_is_quick() {
    with_broker(&[1], &[], |rig| async move {
        let partition = |partition_id| {
            let directories = vec![rig.broker.replicas.logs().log_dirs()[0].directory_id()];
            PartitionRecord {
                partition_id,
                topic_id: TOPIC_ID,
                replicas: vec![1],
                isr: vec![1],
                leader: 1,
                leader_epoch: 5,
                partition_epoch: 0,
                directories,
                ..PartitionRecord::default()
            }
            .into()
        };
        let records = (1..1_000).map(partition).collect();
        rig.loader.load_batches([CommittedBatch { last_offset: 2_000, epoch: 1, records }]).unwrap();
        let began = processor_time();
        let text = scrape(&rig);
        let took = processor_time() - began;
        assert_eq!(text.matches("\nkafka_log_log_size{").count(), 1_000);
        assert!(took.as_millis() < 500, "{took:?} for a thousand partitions");
    });
}
