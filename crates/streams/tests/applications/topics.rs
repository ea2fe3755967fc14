//! Topics of the applications: what goes in, and what they have written.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::admin::OffsetSpec;
use ottla_client::{ConsumerRecord, ProducerRecord, TopicPartition};

use crate::applications::inputs::Application;
use crate::support::{Cluster, PATIENCE};

/// Writes the records of a part. Their seconds count from `base_ms` on.
pub(crate) async fn write(cluster: &Cluster, part: &str, base_ms: i64) {
    let producer = cluster.producer(&[]).await;
    for line in part.lines() {
        let [topic, key, second, value] = line.trim().splitn(4, ' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let record = ProducerRecord {
            topic,
            key: (key != "-").then_some(key.as_bytes()),
            value: (value != "-").then_some(value.as_bytes()),
            timestamp_ms: Some(base_ms + 1000 * second.parse::<i64>().unwrap()),
            ..ProducerRecord::default()
        };
        drop(producer.send(record).await.unwrap());
    }
    producer.close(PATIENCE).await.unwrap();
}

/// Whether an application has processed and committed all records of its sources, those of its internal topics too.
pub(crate) async fn has_processed_all(cluster: &Cluster, application: &Application, id: &str) -> bool {
    let admin = cluster.admin().await;
    // The offsets come first: what follows from the records up to them is in the internal topics by then.
    let committed = admin.group_offsets(id).await.unwrap_or_default();
    let out = format!("{id}-out");
    let is_internal =
        |name: &str| name.starts_with(&format!("{id}-")) && !name.ends_with("-changelog") && *name != *out;
    let is_source = |name: &str| application.topics().contains(&name) && !application.globals.contains(&name);
    let sources = partitions(cluster, |name| is_internal(name) || is_source(name)).await;
    let ends = ends(cluster, sources).await;
    ends.iter().all(|(tp, end)| committed.get(tp).map_or(0, |at| at.offset) == *end)
}

async fn partitions(cluster: &Cluster, is_wanted: impl Fn(&str) -> bool) -> Vec<TopicPartition> {
    let topics = cluster.admin().await.list_topics().await.unwrap();
    let wanted = topics.iter().filter(|topic| is_wanted(&topic.name));
    let partitions = wanted.flat_map(|topic| {
        topic.partitions.iter().map(move |found| TopicPartition::new(topic.name.clone(), found.partition))
    });
    partitions.collect()
}

/// The offsets after the last records.
async fn ends(cluster: &Cluster, partitions: Vec<TopicPartition>) -> BTreeMap<TopicPartition, i64> {
    let wanted = partitions.into_iter().map(|tp| (tp, OffsetSpec::Latest)).collect();
    let found = cluster.admin().await.list_offsets(&wanted).await.unwrap();
    found.into_iter().map(|(tp, end)| (tp, end.unwrap().offset)).collect()
}

/// The lines of a topic: partition, key, value, time and headers of each record. Records with the same key keep their
/// order.
type Lines = Vec<String>;

/// What an application has written: its output, and the changelogs of its stores. Names begin after the id.
pub(crate) async fn written(cluster: &Cluster, id: &str) -> BTreeMap<String, Lines> {
    let start = format!("{id}-");
    let is_wanted = |name: &str| name.starts_with(&start) && (name.ends_with("-changelog") || name.ends_with("-out"));
    let ends = ends(cluster, partitions(cluster, is_wanted).await).await;
    let mut consumer = cluster.reader(&[]).await;
    consumer.assign(ends.keys().cloned());
    let mut records: BTreeMap<String, Vec<ConsumerRecord>> = BTreeMap::new();
    for (tp, end) in &ends {
        records.entry(tp.topic[start.len()..].to_owned()).or_default();
        while *end > 0 && consumer.position(tp).is_none_or(|position| position < *end) {
            for record in consumer.poll(Duration::from_millis(50)).await.unwrap() {
                records.entry(record.topic[start.len()..].to_owned()).or_default().push(record);
            }
        }
    }
    records.into_iter().map(|(name, records)| (name.clone(), lines(&name, records))).collect()
}

fn lines(topic: &str, mut records: Vec<ConsumerRecord>) -> Lines {
    // The keys of a join's windows end with the number of the value, which begins at 1 again when Java starts.
    if topic.contains("KSTREAM-JOIN") {
        for key in records.iter_mut().filter_map(|record| record.key.as_mut()) {
            key.truncate(key.len().saturating_sub(4));
        }
    }
    records.sort_by_key(|record| (record.partition, record.key.clone()));
    // The buffer of `suppress` writes its changes with each commit, and with the time of the clock: only the rows at
    // the end are certain.
    if topic.contains("SUPPRESS") {
        let mut rows = BTreeMap::new();
        for record in records.into_iter().map(|record| ConsumerRecord { timestamp_ms: -1, ..record }) {
            rows.insert((record.partition, record.key.clone()), record);
        }
        records = rows.into_values().filter(|record| record.value.is_some()).collect();
    }
    records.iter().map(line).collect()
}

fn line(record: &ConsumerRecord) -> String {
    let text = |bytes: Option<&Bytes>| bytes.map_or("-".to_owned(), |bytes| format!("'{}'", bytes.escape_ascii()));
    let headers =
        record.headers.iter().map(|(name, value)| format!(" {}={}", name.escape_ascii(), text(value.as_ref())));
    let (key, value) = (text(record.key.as_ref()), text(record.value.as_ref()));
    format!("{} {key} {value} {}{}", record.partition, record.timestamp_ms, headers.collect::<String>())
}
