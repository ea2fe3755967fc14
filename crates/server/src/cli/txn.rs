//! `ottla txn list|explain|finish|abort`.

mod marker;
mod past;

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, Subcommand};
use ottla_client::admin::{ActiveProducer, DescribedTransaction, ListedTransaction};
use ottla_client::{Admin, TopicPartition};
use ottla_env::time;
use serde::Serialize;

use self::past::{Past, past};
use super::connect::ConnectArgs;
use super::units::duration;
use crate::output::{OutputArgs, Table, confirm};

/// A command for transactions.
#[derive(Debug, Subcommand)]
pub(crate) enum TxnCommand {
    /// List the transactional IDs and their states
    List(ListArgs),
    /// Show which open transactions are blocking `read_committed` consumers, and for how long
    Explain(ExplainArgs),
    /// Write the missing marker of a completed transaction, using the outcome recorded by its coordinator
    Finish(FinishArgs),
    /// Abort a partition's hanging transactions, which no coordinator will complete
    Abort(AbortArgs),
}

/// Flags of `list`.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Flags of `explain`.
#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// Topics; if omitted, all topics are searched
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Flags of `finish`.
#[derive(Debug, Args)]
pub(crate) struct FinishArgs {
    /// Topic
    #[arg(value_name = "TOPIC")]
    topic: String,
    /// Partition
    #[arg(value_name = "PARTITION")]
    partition: i32,
    /// Commit if the coordinator has no single known outcome for the records
    #[arg(long, conflicts_with = "abort")]
    commit: bool,
    /// Abort if the coordinator has no single known outcome for the records
    #[arg(long)]
    abort: bool,
    /// Write the marker without asking for confirmation
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Flags of `abort`.
#[derive(Debug, Args)]
pub(crate) struct AbortArgs {
    /// Topic
    #[arg(value_name = "TOPIC")]
    topic: String,
    /// Partition
    #[arg(value_name = "PARTITION")]
    partition: i32,
    /// Abort without asking for confirmation
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) async fn run(command: TxnCommand) -> anyhow::Result<ExitCode> {
    match command {
        TxnCommand::List(args) => list(args).await?,
        TxnCommand::Explain(args) => explain(args).await?,
        TxnCommand::Finish(args) => finish(args).await?,
        TxnCommand::Abort(args) => abort(args).await?,
    }
    Ok(ExitCode::SUCCESS)
}

#[derive(Serialize)]
struct Listed {
    transactional_id: String,
    coordinator: i32,
    producer_id: i64,
    state: String,
}

async fn list(args: ListArgs) -> anyhow::Result<()> {
    let listed = args.connect.admin().await?.list_transactions().await?.into_iter().map(|t| Listed {
        transactional_id: t.transactional_id,
        coordinator: t.coordinator,
        producer_id: t.producer_id,
        state: t.state,
    });
    let listed: Vec<Listed> = listed.collect();
    args.output.show(&listed, || {
        let mut table = Table::new(&["TRANSACTIONAL ID", "COORDINATOR", "PRODUCER ID", "STATE"]);
        for t in &listed {
            table.row([
                t.transactional_id.clone(),
                t.coordinator.to_string(),
                t.producer_id.to_string(),
                t.state.clone(),
            ]);
        }
        vec![table]
    })
}

/// An open transaction in a partition.
#[derive(Debug, Serialize)]
pub(super) struct Open {
    topic: String,
    pub(super) partition: i32,
    pub(super) first_offset: i64,
    producer_id: i64,
    /// Absent if no coordinator knows the producer.
    transactional_id: Option<String>,
    /// Age of the transaction, or of the producer's last record there.
    open_for_ms: Option<i64>,
    pub(super) explanation: String,
}

async fn explain(args: ExplainArgs) -> anyhow::Result<()> {
    let admin = args.connect.admin().await?;
    let topics = match args.topics.is_empty() {
        true => admin.list_topics().await?.iter().map(|topic| topic.name.to_string()).collect(),
        false => args.topics,
    };
    let open = open(&admin, &topics).await?;
    args.output.show(&open, || {
        if open.is_empty() {
            return vec![Table::new(&[]).titled("no transaction is open: read_committed consumers are not blocked")];
        }
        let mut table = Table::new(&["PARTITION", "READERS WAIT AT", "BECAUSE"]);
        for t in &open {
            table.row([format!("{}-{}", t.topic, t.partition), t.first_offset.to_string(), t.explanation.clone()]);
        }
        vec![table]
    })
}

/// The open transactions in some topics.
pub(super) async fn open(admin: &Admin, topics: &[String]) -> anyhow::Result<Vec<Open>> {
    let listed = admin.list_transactions().await?;
    let by_producer: BTreeMap<i64, &ListedTransaction> = listed.iter().map(|t| (t.producer_id, t)).collect();
    let mut open = Vec::new();
    for topic in topics {
        for (partition, producers) in admin.describe_producers(topic).await? {
            for producer in &producers {
                let Some(first_offset) = producer.transaction_start else { continue };
                let known = by_producer.get(&producer.producer_id).copied();
                let (open_for_ms, explanation) = reason(admin, topic, partition, producer, known).await?;
                open.push(Open {
                    topic: topic.clone(),
                    partition,
                    first_offset,
                    producer_id: producer.producer_id,
                    transactional_id: known.map(|t| t.transactional_id.clone()),
                    open_for_ms,
                    explanation,
                });
            }
        }
    }
    Ok(open)
}

/// How long a transaction is open, and who ends it.
async fn reason(
    admin: &Admin,
    topic: &str,
    partition: i32,
    producer: &ActiveProducer,
    known: Option<&ListedTransaction>,
) -> anyhow::Result<(Option<i64>, String)> {
    let now_ms = time::wall_clock_ms();
    let Some(known) = known else {
        let idle_ms = (producer.last_timestamp_ms >= 0).then_some(now_ms - producer.last_timestamp_ms);
        let since = idle_ms.map_or(String::new(), |ms| format!(" (last write {} ago)", duration(ms)));
        let id = producer.producer_id;
        let remedy = format!("no coordinator will complete it: `ottla txn abort {topic} {partition}`");
        return Ok((idle_ms, format!("a transaction of producer {id}{since} is open, and {remedy}")));
    };
    let id = &known.transactional_id;
    let described = admin.describe_transaction(id).await?;
    let tp = TopicPartition::new(topic, partition);
    let started_ms = match described.started_ms.filter(|_| described.state == "Ongoing") {
        Some(started_ms) if described.partitions.contains(&tp) => started_ms,
        _ => {
            return Ok((
                described.started_ms.map(|ms| now_ms - ms),
                lacks_marker(admin, id, &tp, producer, &described).await,
            ));
        }
    };
    let age_ms = now_ms - started_ms;
    let left_ms = i64::from(described.timeout_ms) - age_ms;
    let end = match left_ms > 0 {
        true => format!("its coordinator will abort it in {} unless it completes first", duration(left_ms)),
        false => "it has timed out, and its coordinator is aborting it".to_owned(),
    };
    Ok((Some(age_ms), format!("transaction {id} has been open for {}; {end}", duration(age_ms))))
}

/// Why a partition has records of a transaction that is not open.
async fn lacks_marker(
    admin: &Admin,
    id: &str,
    tp: &TopicPartition,
    producer: &ActiveProducer,
    described: &DescribedTransaction,
) -> String {
    let past = past(admin, id, tp, producer).await.unwrap_or(Past::Unknown);
    let decided = match &*described.state {
        "PrepareCommit" => "committed",
        "PrepareAbort" => "aborted",
        _ => {
            let flags = if past.commit().is_some() { "" } else { " with --commit or --abort" };
            let remedy = format!("`ottla txn finish {} {}`{flags} writes it", tp.topic, tp.partition);
            return format!("transaction {id} {}, but this partition is missing its marker: {remedy}", past.told());
        }
    };
    let is_mixed = past.commit().is_some_and(|commit| commit != (decided == "committed")) || past == Past::Mixed;
    let why = match described.producer_epoch {
        _ if is_mixed => {
            let remedy = format!("`ottla txn finish {} {}`", tp.topic, tp.partition);
            format!(
                "the partition also has records with a different outcome, so no single marker applies: resolve them with {remedy}"
            )
        }
        epoch if producer.producer_epoch > i32::from(epoch) => {
            format!(
                "the partition rejects it: the marker has epoch {epoch}, but the producer's records have epoch {}",
                producer.producer_epoch
            )
        }
        _ => "if this persists, check the coordinator's log".to_owned(),
    };
    format!("transaction {id} is {decided}, but its marker has not been written to this partition yet; {why}")
}

/// An open transaction in a partition, and the id that its producer has now.
struct Hanging {
    producer: ActiveProducer,
    owner: Option<ListedTransaction>,
}

/// The open transactions of a partition, without those that a coordinator ends.
async fn hanging(admin: &Admin, topic: &str, partition: i32) -> anyhow::Result<Vec<Hanging>> {
    let known = admin.list_transactions().await?;
    let producers = admin.describe_producers(topic).await?.remove(&partition);
    let Some(producers) = producers else { bail!("topic {topic} has no partition {partition}") };
    let mut hanging = Vec::new();
    for producer in producers.into_iter().filter(|p| p.transaction_start.is_some()) {
        let owner = known.iter().find(|t| t.producer_id == producer.producer_id).cloned();
        if let Some(owner) = owner.as_ref().filter(|owner| owner.state == "Ongoing") {
            bail!(
                "{topic}-{partition}: transaction {} is running: its coordinator will abort it when it times out",
                owner.transactional_id
            );
        }
        hanging.push(Hanging { producer, owner });
    }
    if hanging.is_empty() {
        bail!("{topic}-{partition} has no open transaction");
    }
    Ok(hanging)
}

#[derive(Serialize)]
struct Finished {
    topic: String,
    partition: i32,
    producer_id: i64,
    committed: bool,
}

async fn finish(args: FinishArgs) -> anyhow::Result<()> {
    let admin = args.connect.admin().await?;
    let tp = TopicPartition::new(args.topic.as_str(), args.partition);
    let wanted = (args.commit || args.abort).then_some(args.commit);
    for Hanging { producer, owner } in hanging(&admin, &args.topic, args.partition).await? {
        let Some(owner) = owner else {
            let remedy = format!("ottla txn abort {} {}", args.topic, args.partition);
            bail!(
                "{tp}: producer {} is unknown to all coordinators, so its records were never committed: `{remedy}`",
                producer.producer_id
            );
        };
        let id = owner.transactional_id;
        let past = past(&admin, &id, &tp, &producer).await?;
        let committed = match (past.commit(), wanted) {
            (Some(known), Some(wanted)) if known != wanted => bail!("{tp}: transaction {id} {}", past.told()),
            (Some(known), _) => known,
            (None, Some(wanted)) => wanted,
            (None, None) => bail!(
                "{tp}: transaction {id} {}: use --commit to make all its records since offset {} visible, or --abort to discard them",
                past.told(),
                producer.transaction_start.unwrap_or_default()
            ),
        };
        let verb = if committed { "Commit" } else { "Abort" };
        let question = format!(
            "{verb} all records of transaction {id} that are waiting for a marker in {tp}? It {}.",
            past.told()
        );
        confirm(&question, args.yes)?;
        marker::write(&admin, &tp, &producer, committed).await?;
        let producer_id = producer.producer_id;
        let finished = Finished { topic: args.topic.clone(), partition: args.partition, producer_id, committed };
        let done = if committed { "committed" } else { "aborted" };
        args.output.done(&finished, &format!("{done} the records of transaction {id} in {tp}"))?;
    }
    Ok(())
}

#[derive(Serialize)]
struct Aborted {
    topic: String,
    partition: i32,
    producer_id: i64,
}

async fn abort(args: AbortArgs) -> anyhow::Result<()> {
    let admin = args.connect.admin().await?;
    let AbortArgs { topic, partition, .. } = &args;
    let tp = TopicPartition::new(topic.as_str(), *partition);
    for Hanging { producer, owner } in hanging(&admin, topic, *partition).await? {
        if let Some(id) = owner.map(|owner| owner.transactional_id) {
            let past = past(&admin, &id, &tp, &producer).await?;
            if matches!(past, Past::Committed(_) | Past::LastCommitted(_) | Past::Mixed) {
                bail!(
                    "{tp}: transaction {id} {}: `ottla txn finish {topic} {partition}` writes the missing marker",
                    past.told()
                );
            }
            if past == Past::Unknown {
                crate::output::note(&format!("warning: transaction {id} {}, and may have committed", past.told()));
            }
        }
        let question = format!("Abort the transaction of producer {} in {topic}-{partition}?", producer.producer_id);
        confirm(&question, args.yes)?;
        admin.abort_hanging_transaction(&tp, &producer).await?;
        let aborted = Aborted { topic: topic.clone(), partition: *partition, producer_id: producer.producer_id };
        let sentence = format!("aborted the transaction of producer {} in {topic}-{partition}", producer.producer_id);
        args.output.done(&aborted, &sentence)?;
    }
    Ok(())
}
