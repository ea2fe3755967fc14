//! The empty transactions that precede output with old timestamps.

use ottla_client::admin::OffsetSpec;
use ottla_client::{ProducerRecord, TopicPartition, state_topic};
use ottla_streams::StreamsBuilder;
use ottla_streams::runtime::{Handlers, KafkaStreams};

use crate::support::{Cluster, PATIENCE, eventually, run, with_configured_node, with_node};

/// Copies one old record to the first of two partitions.
async fn copy(cluster: &Cluster) -> KafkaStreams {
    cluster.create("in", 1).await;
    cluster.create("out", 2).await;
    let producer = cluster.producer(&[]).await;
    let record = ProducerRecord::new("in", b"old").with_key(b"a").with_timestamp_ms(1);
    producer.send(record).await.unwrap().wait().await.unwrap();
    let (builder, mut config) = (StreamsBuilder::new(), cluster.config("app", &[]));
    builder.stream::<String, String>("in").to("out");
    config.retained_output = Some("out".to_owned());
    run(builder.build().unwrap(), config, Handlers::default()).await
}

async fn end(cluster: &Cluster, partition: i32) -> i64 {
    let tp = TopicPartition::new("out", partition);
    state_topic::offset(&cluster.admin().await, &tp, OffsetSpec::Latest).await.unwrap()
}

#[test]
fn only_a_partition_that_is_written_gets_a_marker() {
    with_node(async |cluster| {
        let streams = Box::pin(copy(&cluster)).await;
        Box::pin(eventually("a marker precedes the record", async || end(&cluster, 0).await == 2)).await;
        assert_eq!(end(&cluster, 1).await, 0);
        streams.close(PATIENCE).await.unwrap();
    });
}

#[test]
fn a_thread_reports_its_wait_for_a_transaction_coordinator_and_continues() {
    with_configured_node(&[("transaction.state.log.replication.factor", "3")], async |cluster| {
        let streams = Box::pin(copy(&cluster)).await;
        eventually("it is reported", async || streams.blocked().is_some_and(|cause| cause.contains("retention"))).await;
        Box::pin(eventually("the record is written", async || end(&cluster, 0).await == 1)).await;
        streams.close(PATIENCE).await.unwrap();
    });
}
