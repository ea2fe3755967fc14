//! `kafka-transactions find-hanging | abort`: open transactions that no coordinator ends any more.

use anyhow::{Context as _, ensure};
use clap::Args;
use ottla_admin::transactions::{self, Partitions, Transaction};
use ottla_client::admin::ActiveProducer;
use ottla_client::{Admin, TopicPartition};
use ottla_env::time::wall_clock_ms;

use crate::text::{print, tabbed};

/// Flags of `abort`.
#[derive(Debug, Args)]
pub(super) struct Abort {
    /// Topic
    #[arg(long)]
    topic: String,
    /// Partition
    #[arg(long)]
    partition: i32,
    /// First offset of the transaction, as printed by find-hanging
    #[arg(long, value_name = "OFFSET")]
    start_offset: i64,
}

/// Flags of `find-hanging`.
#[derive(Debug, Args)]
pub(super) struct Find {
    /// Only the replicas on this broker
    #[arg(long)]
    broker_id: Option<i32>,
    /// Maximum transaction timeout in minutes; use the brokers' transaction.max.timeout.ms
    #[arg(long, value_name = "MINUTES", default_value_t = 15)]
    max_transaction_timeout: i64,
    /// Only this topic
    #[arg(long)]
    topic: Option<String>,
    /// Only this partition of the topic
    #[arg(long, requires = "topic")]
    partition: Option<i32>,
}

pub(super) async fn abort(admin: &Admin, options: &Abort) -> anyhow::Result<()> {
    let tp = TopicPartition::new(options.topic.as_str(), options.partition);
    let producers = admin.describe_producers_in(&options.topic, &[options.partition], None).await?;
    let is_it = |producer: &&ActiveProducer| producer.transaction_start == Some(options.start_offset);
    let producer = producers.get(&options.partition).into_iter().flatten().find(is_it);
    let producer = producer.with_context(|| {
        format!("Could not find any open transactions starting at offset {} on partition {tp}", options.start_offset)
    })?;
    Ok(admin.abort_hanging_transaction(&tp, producer).await?)
}

pub(super) async fn find(admin: &Admin, options: &Find) -> anyhow::Result<()> {
    ensure!(
        options.topic.is_some() || options.broker_id.is_some(),
        "The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search"
    );
    let now_ms = wall_clock_ms();
    let mut rows = Vec::new();
    let old = old_transactions(admin, options, now_ms).await?;
    for Transaction { tp, producer, .. } in old.into_iter().filter(Transaction::is_hanging) {
        rows.push(vec![
            tp.topic.to_string(),
            tp.partition.to_string(),
            producer.producer_id.to_string(),
            producer.producer_epoch.to_string(),
            producer.coordinator_epoch.to_string(),
            producer.transaction_start.unwrap_or(-1).to_string(),
            producer.last_timestamp_ms.to_string(),
            ((now_ms - producer.last_timestamp_ms) / 60_000).to_string(),
        ]);
    }
    let head = [
        "Topic",
        "Partition",
        "ProducerId",
        "ProducerEpoch",
        "CoordinatorEpoch",
        "StartOffset",
        "LastTimestamp",
        "Duration(min)",
    ];
    print(&tabbed(&head, &rows))
}

/// Producers whose transaction is open for longer than it may be.
async fn old_transactions(admin: &Admin, options: &Find, now_ms: i64) -> anyhow::Result<Vec<Transaction>> {
    if let Some(topic) = &options.topic {
        ottla_admin::report::view(admin, topic).await?;
    }
    let mut wanted = Partitions::new();
    for topic in admin.list_topics().await? {
        for p in &topic.partitions {
            if options.topic.as_deref().is_none_or(|name| name == &*topic.name)
                && options.partition.is_none_or(|partition| partition == p.partition)
                && options.broker_id.is_none_or(|broker| p.replicas.contains(&broker))
            {
                wanted.entry(topic.name.to_string()).or_default().push(p.partition);
            }
        }
    }
    if let (Some(topic), Some(partition)) = (&options.topic, options.partition) {
        let place = options.broker_id.map_or_else(String::new, |broker| format!(" on broker {broker}"));
        ensure!(!wanted.is_empty(), "Partition {topic}-{partition} does not exist{place}");
    }
    let mut found = transactions::in_partitions(admin, &wanted, options.broker_id).await?;
    found.retain(|t| now_ms - t.producer.last_timestamp_ms > options.max_transaction_timeout.saturating_mul(60_000));
    if let Some(error) = transactions::add_owners(admin, &mut found, options.broker_id).await? {
        eprintln!("WARN: Some of these transactions may be running or committed, because {error}");
    }
    Ok(found)
}
