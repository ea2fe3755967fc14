//! `kafka-transactions`: lists and describes transactions, finds and aborts hanging ones.

mod hanging;

use std::ffi::OsString;

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use ottla_client::{Admin, TopicPartition};
use ottla_env::time::wall_clock_ms;

use crate::connect::Connect;
use crate::options::{Exit, parse, words};
use crate::text::{join, listed, print, tabbed};

/// Describe transactions, abort hanging ones
#[derive(Debug, Parser)]
#[command(name = "kafka-transactions")]
struct Options {
    #[command(flatten)]
    connect: Connect,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List transactional IDs
    List {
        /// Only transactions that have been open for longer than this many milliseconds
        #[arg(long, value_name = "MS")]
        duration_filter: Option<i64>,
        /// Only transactional IDs that match this regular expression
        #[arg(long, value_name = "REGEX")]
        transactional_id_pattern: Option<String>,
    },
    /// Describe the transaction of a transactional ID
    Describe {
        /// Transactional ID
        #[arg(long)]
        transactional_id: String,
    },
    /// Describe the producers that have written to a partition
    DescribeProducers {
        /// Topic
        #[arg(long)]
        topic: String,
        /// Partition
        #[arg(long)]
        partition: i32,
        /// Ask the replica on this broker instead of the leader
        #[arg(long)]
        broker_id: Option<i32>,
    },
    /// Abort a hanging transaction
    Abort(hanging::Abort),
    /// Find hanging transactions
    FindHanging(hanging::Find),
}

pub(crate) async fn run(arguments: &[OsString]) -> anyhow::Result<()> {
    let options: Options = parse(arguments)?;
    let admin = options.connect.admin().await?;
    match &options.verb {
        Verb::List { duration_filter, transactional_id_pattern } => {
            list(&admin, *duration_filter, transactional_id_pattern.as_deref()).await
        }
        Verb::Describe { transactional_id } => describe(&admin, transactional_id).await,
        Verb::DescribeProducers { topic, partition, broker_id } => {
            describe_producers(&admin, topic, *partition, *broker_id).await
        }
        Verb::Abort(abort) => hanging::abort(&admin, abort).await,
        Verb::FindHanging(find) => hanging::find(&admin, find).await,
    }
}

async fn list(admin: &Admin, duration_ms: Option<i64>, pattern: Option<&str>) -> anyhow::Result<()> {
    let pattern = pattern.map(ottla_pattern::matcher).transpose()?;
    let mut rows = Vec::new();
    for found in listed(admin.transaction_listing().await?) {
        if pattern.as_ref().is_some_and(|pattern| !pattern.is_match(&found.transactional_id)) {
            continue;
        }
        if let Some(duration_ms) = duration_ms {
            let started_ms = admin.describe_transaction(&found.transactional_id).await?.started_ms;
            if started_ms.is_none_or(|started_ms| wall_clock_ms() - started_ms <= duration_ms) {
                continue;
            }
        }
        let (coordinator, producer) = (found.coordinator.to_string(), found.producer_id.to_string());
        rows.push(vec![found.transactional_id, coordinator, producer, found.state]);
    }
    print(&tabbed(&["TransactionalId", "Coordinator", "ProducerId", "TransactionState"], &rows))
}

async fn describe(admin: &Admin, transactional_id: &str) -> anyhow::Result<()> {
    let found = admin.describe_transaction(transactional_id).await.map_err(|error| {
        let why = words(&error.into());
        eprintln!("Failed to describe transaction state of transactional-id `{transactional_id}`: {why}");
        Exit(1)
    })?;
    let listed = admin.available_transactions().await?;
    let coordinator = listed.iter().find(|listed| listed.transactional_id == transactional_id);
    let or_none = |ms: Option<i64>| ms.map_or_else(|| "None".to_owned(), |ms| ms.to_string());
    let row = vec![
        coordinator.map_or(-1, |listed| listed.coordinator).to_string(),
        transactional_id.to_owned(),
        found.producer_id.to_string(),
        found.producer_epoch.to_string(),
        found.state,
        found.timeout_ms.to_string(),
        or_none(found.started_ms),
        or_none(found.started_ms.map(|ms| wall_clock_ms() - ms)),
        join(found.partitions, ","),
    ];
    let head = [
        "CoordinatorId",
        "TransactionalId",
        "ProducerId",
        "ProducerEpoch",
        "TransactionState",
        "TransactionTimeoutMs",
        "CurrentTransactionStartTimeMs",
        "TransactionDurationMs",
        "TopicPartitions",
    ];
    print(&tabbed(&head, &[row]))
}

async fn describe_producers(admin: &Admin, topic: &str, partition: i32, broker: Option<i32>) -> anyhow::Result<()> {
    let tp = TopicPartition::new(topic, partition);
    let producers = admin.describe_producers_in(topic, &[partition], broker).await.map_err(|error| {
        eprintln!("Failed to describe producers for partition {tp}: {}", words(&error.into()));
        Exit(1)
    })?;
    let producers = producers.get(&partition).with_context(|| format!("Partition {tp} does not exist"))?;
    let rows = producers.iter().map(|producer| {
        vec![
            producer.producer_id.to_string(),
            producer.producer_epoch.to_string(),
            producer.coordinator_epoch.to_string(),
            producer.last_sequence.to_string(),
            producer.last_timestamp_ms.to_string(),
            producer.transaction_start.map_or_else(|| "None".to_owned(), |offset| offset.to_string()),
        ]
    });
    let head = [
        "ProducerId",
        "ProducerEpoch",
        "LatestCoordinatorEpoch",
        "LastSequence",
        "LastTimestamp",
        "CurrentTransactionStartOffset",
    ];
    print(&tabbed(&head, &rows.collect::<Vec<_>>()))
}
