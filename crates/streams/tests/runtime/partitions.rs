//! Applications whose source topics gain partitions or are recreated.

use std::sync::Arc;

use ottla_client::{OffsetAndMetadata, ProducerRecord, TopicPartition};
use ottla_streams::StreamsBuilder;
use ottla_streams::runtime::{Handlers, KafkaStreams};
use parking_lot::Mutex;

use crate::support::{Cluster, PATIENCE, eventually, run, with_node, word_count};

async fn write(cluster: &Cluster, topic: &str, partition: i32, text: &str) {
    let producer = cluster.producer(&[]).await;
    let record = ProducerRecord::new(topic, text.as_bytes()).with_key(text.as_bytes()).with_partition(partition);
    producer.send(record).await.unwrap().wait().await.unwrap();
    producer.close(PATIENCE).await.unwrap();
}

async fn grow(cluster: &Cluster, topic: &str, partitions: i32) {
    let totals = [(topic.to_owned(), partitions)].into();
    cluster.admin().await.create_partitions(&totals).await.unwrap().remove(topic).unwrap().unwrap();
}

/// Collects the values of the topics `a` and `b`, which share their tasks, from their ends.
async fn collect(cluster: &Cluster, guarantee: &str, seen: &Arc<Mutex<Vec<String>>>) -> KafkaStreams {
    let (builder, seen) = (StreamsBuilder::new(), Arc::clone(seen));
    let merged = builder.stream::<String, String>("a").merge(&builder.stream("b"));
    merged.for_each(move |_, value| seen.lock().extend(value.cloned()));
    let config = cluster.config("app", &[("auto.offset.reset", "latest"), ("processing.guarantee", guarantee)]);
    run(builder.build().unwrap(), config, Handlers::default()).await
}

fn check_changes(guarantee: &str) {
    with_node(async |cluster| {
        let (seen, admin) = (Arc::default(), cluster.admin().await);
        let sees = async |text: &str| {
            let seen: &Arc<Mutex<Vec<String>>> = &seen;
            eventually(text, async || seen.lock().iter().any(|value| value == text)).await;
        };
        for (topic, partitions) in [("a", 2), ("b", 1)] {
            cluster.create(topic, partitions).await;
            write(&cluster, topic, partitions - 1, "before the first start").await;
        }
        let streams = collect(&cluster, guarantee, &seen).await;
        for (topic, partitions, text) in [("b", 2, "of an existing task"), ("a", 3, "of a new task")] {
            grow(&cluster, topic, partitions).await;
            write(&cluster, topic, partitions - 1, text).await;
            sees(text).await;
        }
        let last = TopicPartition::new("a", 2);
        eventually("it is committed", async || admin.group_offsets("app").await.unwrap().contains_key(&last)).await;
        streams.close(PATIENCE).await.unwrap();

        grow(&cluster, "b", 4).await;
        write(&cluster, "b", 3, "added while stopped").await;
        let streams = collect(&cluster, guarantee, &seen).await;
        sees("added while stopped").await;

        admin.delete_topics(&["a".to_owned()]).await.unwrap();
        cluster.create("a", 3).await;
        write(&cluster, "a", 1, "recreated").await;
        sees("recreated").await;
        eventually("it has recovered", async || streams.failure().is_none() && streams.lag() == Some(0)).await;
        assert!(!seen.lock().iter().any(|value| value == "before the first start"));
        streams.close(PATIENCE).await.unwrap();
    });
}

#[test]
fn newer_partitions_start_at_their_beginning() {
    check_changes("at_least_once");
}

#[test]
fn newer_partitions_start_at_their_beginning_with_transactions() {
    check_changes("exactly_once_v2");
}

#[test]
fn a_global_table_reads_an_added_partition() {
    with_node(async |cluster| {
        for topic in ["in", "global"] {
            cluster.create(topic, 1).await;
        }
        let (builder, joined) = (StreamsBuilder::new(), Arc::new(Mutex::new(None)));
        let (table, output) = (builder.global_table::<String, String>("global"), Arc::clone(&joined));
        let rows = builder.stream::<String, String>("in");
        let rows = rows.join_global(&table, |key, _| key.cloned(), |_, _, row: &String| row.clone());
        rows.for_each(move |_, row| *output.lock() = row.cloned());
        let _streams = run(builder.build().unwrap(), cluster.config("app", &[]), Handlers::default()).await;
        grow(&cluster, "global", 2).await;
        write(&cluster, "global", 1, "row").await;
        Box::pin(eventually("the row is joined", async || {
            write(&cluster, "in", 0, "row").await;
            joined.lock().as_deref() == Some("row")
        }))
        .await;
    });
}

#[test]
fn a_partition_that_an_earlier_version_has_not_committed_starts_at_its_end() {
    with_node(async |cluster| {
        let (seen, admin) = (Arc::<Mutex<Vec<String>>>::default(), cluster.admin().await);
        for topic in ["a", "b"] {
            cluster.create(topic, 2).await;
        }
        write(&cluster, "a", 1, "history").await;
        let offsets = [(TopicPartition::new("a", 0), OffsetAndMetadata::new(0))].into();
        admin.alter_group_offsets("app", &offsets).await.unwrap();
        let streams = collect(&cluster, "at_least_once", &seen).await;
        write(&cluster, "a", 1, "new").await;
        eventually("a record arrives", async || !seen.lock().is_empty()).await;
        assert_eq!(*seen.lock(), ["new"]);
        streams.close(PATIENCE).await.unwrap();
    });
}

/// The group stores the topology of its first member. Earlier versions declare no counts.
#[test]
fn partition_counts_are_fixed_only_after_a_source_has_changed() {
    with_node(async |cluster| {
        for topic in ["lines", "counts"] {
            cluster.create(topic, 1).await;
        }
        let mut config = cluster.config("app", &[]);
        config.keeps_internal_partitions = true;
        let counts = async |expected: i64| {
            let last = async || cluster.counts("counts").await.get("word").and_then(|counts| counts.last().copied());
            Box::pin(eventually("the word is counted", async || last().await == Some(expected))).await;
        };
        let streams = run(word_count(), config.clone(), Handlers::default()).await;
        write(&cluster, "lines", 0, "word").await;
        counts(1).await;
        streams.close(PATIENCE).await.unwrap();
        drop(streams);

        // An application that never fixes the counts shows that the group has none.
        grow(&cluster, "lines", 2).await;
        let earlier = KafkaStreams::new(word_count(), cluster.config("app", &[])).unwrap();
        earlier.start().unwrap();
        let differs = |error: String| error.contains("different number of partitions");
        eventually("it fails", async || earlier.error().is_some_and(|error| differs(error.to_string()))).await;
        drop(earlier);

        let streams = run(word_count(), config, Handlers::default()).await;
        write(&cluster, "lines", 1, "word").await;
        counts(2).await;
        assert_eq!((streams.failure().is_none(), streams.totals().failed_threads), (true, 0));
        streams.close(PATIENCE).await.unwrap();
    });
}
