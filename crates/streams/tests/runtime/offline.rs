//! An offline source partition holds back only the watermarks that depend on it. An offline sink partition
//! makes the thread that writes it wait.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_streams::runtime::{Handlers, KafkaStreams, State, StreamsConfig};
use ottla_streams::{EmitStrategy, StreamsBuilder, TimeWindows};
use ottla_testkit::fixture::QUICK_STREAMS_GROUPS;
use ottla_testkit::process::Server;
use parking_lot::Mutex;

use crate::support::{Cluster, PATIENCE, eventually, run, with_server};

#[test]
fn windows_over_other_topics_close_while_a_partition_is_offline() {
    check_outage(false);
}

#[test]
fn windows_over_other_topics_close_while_a_leader_hangs() {
    check_outage(true);
}

fn check_outage(hangs: bool) {
    let unfenced = [("ottla.failover.timeout.ms", "-1"), ("broker.session.timeout.ms", "600000")];
    with_server(if hangs { &unfenced[..] } else { &[] }, |first| async move {
        let cluster = Cluster::of(&first);
        let admin = cluster.admin().await;
        // The coordinator and all other partitions stay on the first node.
        admin.group_offsets("app").await.unwrap();
        cluster.create("healthy", 2).await;
        let mut second = first.add_broker(2, QUICK_STREAMS_GROUPS).await;
        // The key `a` belongs to partition 0.
        cluster.assign("partial", &[&[1], &[2]]).await;
        second.stop().await.unwrap();

        let (builder, closed) = (StreamsBuilder::new(), Arc::new(Mutex::new(BTreeSet::new())));
        for topic in ["partial", "healthy"] {
            let groups = builder.stream::<String, String>(topic).group_by(|_, value| value.cloned());
            let windows = groups.windowed_by(TimeWindows::of_size(Duration::from_millis(1)));
            let (counts, closed) = (windows.emit_strategy(EmitStrategy::OnWindowClose).count(), Arc::clone(&closed));
            counts.to_stream().for_each(move |_, _| _ = closed.lock().insert(topic));
        }
        let config = cluster.config("app", &[("watermark.enable", "true"), ("watermark.idle.ms", "0")]);
        let streams = run(builder.build().unwrap(), config, Handlers::default()).await;
        let status = || streams.event_time().unwrap();
        if hangs {
            eventually("the broker is missed", async || status().is_held_offline).await;
            second.start().await.unwrap();
            eventually("the broker answers", async || !status().is_held_offline).await;
            second.set_suspended(true).unwrap();
            eventually("the broker hangs", async || status().is_held_offline).await;
        }
        let closes = async |wanted: &str| {
            for topic in ["partial", "healthy"] {
                cluster.produce(topic, [("a", "group")]).await;
            }
            closed.lock().contains(wanted)
        };
        Box::pin(eventually("a window of the healthy topic closes", async || closes("healthy").await)).await;
        let offline = Some(TopicPartition::new("partial", 1));
        eventually("the partition is named", async || status().held_by == offline && status().is_held_offline).await;
        assert_eq!((status().error, closed.lock().contains("partial")), (None, false));
        match hangs {
            true => second.set_suspended(false).unwrap(),
            false => second.start().await.unwrap(),
        }
        Box::pin(eventually("the other windows close", async || closes("partial").await)).await;
        eventually("the warning ends", async || !status().is_held_offline).await;
    });
}

/// Creates the topics `in` and `out`, and returns the stopped broker that has the only replica of `out`.
async fn stop_sink(first: &Server, cluster: &Cluster) -> Server {
    let admin = cluster.admin().await;
    // The coordinator and all other partitions stay on the first node.
    admin.group_offsets("app").await.unwrap();
    cluster.create("in", 1).await;
    let mut second = first.add_broker(2, QUICK_STREAMS_GROUPS).await;
    cluster.assign("out", &[&[2]]).await;
    second.stop().await.unwrap();
    second
}

async fn count(config: StreamsConfig) -> KafkaStreams {
    let builder = StreamsBuilder::new();
    builder.stream::<String, String>("in").group_by_key().count().to_stream().to("out");
    run(builder.build().unwrap(), config, Handlers::default()).await
}

async fn waits_for_sink(streams: &KafkaStreams) {
    eventually("the thread waits", async || streams.blocked().is_some_and(|cause| cause.contains("out-0"))).await;
}

/// These expire before a thread reports a wait.
const SHORT_TIMEOUTS: [(&str, &str); 3] =
    [("producer.request.timeout.ms", "1000"), ("delivery.timeout.ms", "1500"), ("max.block.ms", "2500")];

#[test]
fn a_short_outage_of_a_sink_partition_is_reported_and_keeps_a_count_exact() {
    const RECORDS: usize = 100;
    with_server(&[], |first| async move {
        let cluster = Cluster::of(&first);
        let mut second = Box::pin(stop_sink(&first, &cluster)).await;
        // The output does not fit into the producer's buffer.
        let streams = count(cluster.config("app", &[("buffer.memory", "2000")])).await;
        cluster.produce("in", vec![("a", "1"); RECORDS]).await;
        waits_for_sink(&streams).await;
        second.start().await.unwrap();
        let (admin, source) = (cluster.admin().await, TopicPartition::new("in", 0));
        eventually("the records are committed", async || {
            admin.group_offsets("app").await.unwrap().get(&source).is_some_and(|at| at.offset == RECORDS as i64)
        })
        .await;
        eventually("it recovers", async || streams.blocked().is_none() && streams.failure().is_none()).await;
        assert_eq!(cluster.counts("out").await["a"].last(), Some(&(RECORDS as i64)));
        streams.close(PATIENCE).await.unwrap();
        assert_eq!((streams.state(), streams.totals().failed_threads), (State::NotRunning, 0));
    });
}

#[test]
fn an_application_closes_while_it_waits_for_an_offline_sink_partition() {
    with_server(&[], |first| async move {
        let cluster = Cluster::of(&first);
        let _second = Box::pin(stop_sink(&first, &cluster)).await;
        let streams = count(cluster.config("app", &[])).await;
        cluster.produce("in", [("a", "1")]).await;
        waits_for_sink(&streams).await;
        streams.close(PATIENCE).await.unwrap();
        assert_eq!((streams.state(), streams.totals().failed_threads), (State::NotRunning, 0));
    });
}

#[test]
fn timeouts_limit_the_wait_for_an_offline_sink_partition() {
    with_server(&[], |first| async move {
        let cluster = Cluster::of(&first);
        let _second = Box::pin(stop_sink(&first, &cluster)).await;
        let streams =
            count(cluster.config("app", &[&SHORT_TIMEOUTS[..], &[("task.timeout.ms", "5000")]].concat())).await;
        cluster.produce("in", [("a", "1")]).await;
        eventually("the application fails", async || streams.state() == State::Error).await;
    });
}
