//! `ottla produce`: a record for each line of standard input, or for each argument.
//!
//! ```text
//!   stdin thread ──lines──> send ──deliveries──> report
//! ```
//!
//! With a schema, each line is JSON. `input.rs` makes records of lines. Files and arguments are read twice: the
//! first pass validates them. With `--csv`, and for `ottla import`, `file.rs` supplies the records.
//!
//! Both queues are bounded, so a fast input waits for a slow cluster. The first record that fails ends the input;
//! the records in flight are still awaited and counted.

mod file;
mod hints;
pub(super) mod import;
mod input;
mod source;

use std::io::{self, IsTerminal, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context;
use clap::{Args, ValueEnum};
use ottla_client::admin::NewTopic;
use ottla_client::{Admin, Delivery, Error, ErrorCode, Producer, ProducerRecord};
use ottla_env::{task, time};
use ottla_records::import::{Incomplete, Options, Outcomes, existing_records};
use ottla_records::load::SizeLimits;
use tokio::sync::mpsc;

use super::connect::{ConnectArgs, key_value};
use super::interrupts::Interrupts;
use super::units::count;
use crate::{exit, output};
use file::FileArgs;
use input::{Input, Line};
use source::Source;

/// Groups of records that are sent and not yet acknowledged.
const DELIVERIES_AHEAD: usize = 32;
/// Time for the last records at the end of the input: more than `delivery.timeout.ms`, after which each has failed.
const CLOSE_PATIENCE: Duration = Duration::from_secs(130);
/// The same after a signal. Container runtimes kill a process after ten seconds.
const STOP_PATIENCE: Duration = Duration::from_secs(8);
/// Time to find out whether the topic exists.
const LOOK_UP_PATIENCE: Duration = Duration::from_secs(5);
/// The arguments that describe lines, and therefore conflict with a file.
const LINE_ARGUMENTS: [&str; 5] = ["records", "json", "key_separator", "key", "null_values"];

/// The deliveries of records that were sent together, each with the number of its line.
type Sent = Vec<(u64, Delivery)>;

/// When a record counts as written.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
enum AcksArg {
    /// Do not wait for an acknowledgment.
    #[value(name = "0")]
    None,
    /// Wait for the leader.
    #[value(name = "1")]
    Leader,
    /// Wait for all in-sync replicas.
    #[default]
    #[value(name = "all", alias = "-1")]
    All,
}

/// Write records: those of the command line, or one for each line of standard input
#[derive(Debug, Default, Args)]
#[command(mut_group("FileArgs", |group| group.requires("csv").conflicts_with_all(LINE_ARGUMENTS)))]
pub(crate) struct ProduceArgs {
    /// Topic
    topic: String,
    /// Records [default: the lines of standard input]
    #[arg(value_name = "RECORD")]
    records: Vec<String>,
    /// Separator between key and value; if omitted, each line is a value
    #[arg(long, short = 'K', value_name = "TEXT")]
    key_separator: Option<String>,
    /// Key for all records
    #[arg(long, short = 'k', conflicts_with = "key_separator")]
    key: Option<String>,
    /// Write empty values as null (tombstones on a compacted topic)
    #[arg(long, short = 'Z')]
    null_values: bool,
    /// Add a header to all records; repeatable
    #[arg(long = "header", short = 'H', value_name = "KEY=VALUE", value_parser = key_value)]
    headers: Vec<(String, String)>,
    #[command(flatten)]
    schemas: SchemaArgs,
    /// Parse each line as a JSON record with key, value and headers, as written by `ottla consume -o json` and
    /// `kcat -J`
    #[arg(long, conflicts_with_all = ["key_separator", "key", "null_values"])]
    #[arg(conflicts_with_all = ["schema", "key_schema", "message", "key_message"])]
    json: bool,
    /// With --json: keep the saved timestamps [default: the current time]
    #[arg(long)]
    keep_timestamps: bool,
    /// With --json: write each record to its saved partition
    #[arg(long, conflicts_with = "partition")]
    keep_partitions: bool,
    /// Partition for all records [default: chosen by key, like the Java producer]
    #[arg(long, short = 'p')]
    partition: Option<i32>,
    /// Required acknowledgments
    #[arg(long, value_enum, default_value = "all")]
    acks: AcksArg,
    /// Compression codec: none, gzip, snappy, lz4 or zstd
    #[arg(long, short = 'z', default_value = "none")]
    compression: String,
    /// Disable idempotence, so retries can duplicate or reorder records; implied by --acks 0 or 1
    #[arg(long)]
    no_idempotence: bool,
    /// Print the partition and offset of each record
    #[arg(long, short = 'v')]
    verbose: bool,
    /// Write each row of a CSV file as a JSON object, or with --schema in the topic's schema; see also `ottla import`
    /// [default: standard input]
    #[arg(long, value_name = "FILE", num_args = 0..=1, default_missing_value = "-", help_heading = file::HEADING)]
    #[arg(conflicts_with_all = LINE_ARGUMENTS)]
    csv: Option<PathBuf>,
    #[command(flatten)]
    file: Box<FileArgs>,
    // Set by `ottla import`, whose file is `csv` whatever its format.
    #[arg(skip)]
    import: Option<Box<Options>>,
    #[command(flatten)]
    connect: ConnectArgs,
}

// Flags that select schemas.
#[derive(Debug, Default, Args)]
struct SchemaArgs {
    /// Encode JSON values with the latest schema of this subject [default: TOPIC-value]
    #[arg(long, value_name = "SUBJECT", num_args = 0..=1, require_equals = true, default_missing_value = "")]
    schema: Option<String>,
    /// Encode JSON keys with the latest schema of this subject [default: TOPIC-key]
    #[arg(long, value_name = "SUBJECT", num_args = 0..=1, require_equals = true, default_missing_value = "")]
    key_schema: Option<String>,
    /// Protobuf message type for values [default: the type that the subject is named after, or the first type]
    #[arg(long, value_name = "NAME", requires = "schema")]
    message: Option<String>,
    /// Protobuf message type for keys
    #[arg(long, value_name = "NAME", requires = "key_schema")]
    key_message: Option<String>,
    /// Schema registry URL. Pass credentials with -X schema.registry.basic.auth.user.info=USER:PASSWORD [default:
    /// that of the profile, or http://localhost:8081]
    #[arg(long, value_name = "URL")]
    schema_registry: Option<String>,
}

/// Counts of a run, read by the last message even if the run is dropped.
#[derive(Debug, Default)]
struct Progress {
    sent: AtomicU64,
    written: AtomicU64,
    /// Whether the topic is missing, so that the first record creates it.
    creates_topic: AtomicBool,
    /// The records that the topic had before an import, if any.
    existing: OnceLock<String>,
}

impl Progress {
    fn written(&self) -> u64 {
        self.written.load(Ordering::Relaxed)
    }
}

pub(super) async fn run(args: ProduceArgs) -> anyhow::Result<ExitCode> {
    anyhow::ensure!(
        args.json || !(args.keep_timestamps || args.keep_partitions),
        "--keep-timestamps and --keep-partitions require --json"
    );
    anyhow::ensure!(
        args.csv.is_none() || args.schemas.key_schema.is_none() || args.file.key_column.is_some(),
        "--key-schema with a file requires --key-column"
    );
    let acks = match args.acks {
        AcksArg::None => "0",
        AcksArg::Leader => "1",
        AcksArg::All => "all",
    };
    let idempotent = args.acks == AcksArg::All && !args.no_idempotence;
    let idempotence = if idempotent { "true" } else { "false" };
    let defaults =
        [("acks", acks), ("compression.type", args.compression.as_str()), ("enable.idempotence", idempotence)];
    let producer = args.connect.announced(Producer::connect(args.connect.producer(&defaults)?)).await?;
    let reads_stdin = args.records.is_empty() && args.csv.as_deref().is_none_or(|path| path == Path::new("-"));
    if reads_stdin && io::stdin().is_terminal() {
        output::note("enter one record per line; press Ctrl-D to finish");
    }
    let (interrupts, progress) = (Interrupts::listen(), Arc::new(Progress::default()));
    tokio::select! {
        biased;
        () = interrupts.second() => {
            let (written, sent) = (progress.written(), progress.sent.load(Ordering::Relaxed));
            output::note(&format!("stopped immediately: {written} of {sent} records are confirmed written to {}", args.topic));
            Ok(ExitCode::from(exit::CUT_SHORT))
        }
        outcome = produce(&args, producer, &interrupts, &progress) => outcome,
    }
}

/// Sends all lines and waits for their deliveries.
async fn produce(
    args: &ProduceArgs,
    producer: Producer,
    interrupts: &Interrupts,
    progress: &Arc<Progress>,
) -> anyhow::Result<ExitCode> {
    let (deliveries, reported) = mpsc::channel(DELIVERIES_AHEAD);
    let is_typed = io::stdin().is_terminal() && args.csv.is_none();
    let report = task::spawn("produce-report", report(reported, args.verbose, is_typed, Arc::clone(progress)));
    let mut is_cut_short = false;
    let sent = tokio::select! {
        biased;
        () = interrupts.first() => {
            // At a terminal, Ctrl-C is one way to end the input.
            is_cut_short = !is_typed;
            Ok(())
        }
        sent = send_lines(args, &producer, deliveries, progress) => sent,
    };
    let waited_for =
        || format!("the last records to be written to {}; press Ctrl-C twice to exit immediately", args.topic);
    let closed = output::announced(waited_for, close(producer, interrupts)).await;
    let outcomes = report.await.context("delivery reporting stopped unexpectedly")?;
    let (topic, written) = (&args.topic, progress.written());
    // The first failure of a record is the cause of all others.
    if let Some(Incomplete { position, cause, summary }) = outcomes.incomplete(topic) {
        let cause = if matches!(cause, Error::Closed) { closed.err().unwrap_or(cause) } else { cause };
        return Err(anyhow::Error::new(cause).context(position).context(summary));
    }
    if written > 0 {
        let known = if written == 1 { "1 record was".to_owned() } else { format!("{written} records were") };
        sent.with_context(|| format!("{known} written to {topic} before this error"))?;
    } else {
        sent?;
    }
    closed?;
    if let Some(existing) = progress.existing.get().filter(|_| written > 0) {
        output::note(&format!("appended to {existing}"));
    }
    if !args.verbose {
        output::note(&format!(
            "{} written to {topic}",
            count(usize::try_from(written).unwrap_or(usize::MAX), "record")
        ));
    }
    if is_cut_short {
        output::note("interrupted by a signal; the rest of the input was not written");
        return Ok(ExitCode::from(exit::CUT_SHORT));
    }
    Ok(ExitCode::SUCCESS)
}

/// Waits for the deliveries, after a signal only for a short time.
async fn close(producer: Producer, interrupts: &Interrupts) -> Result<(), Error> {
    if !interrupts.any() {
        tokio::select! {
            biased;
            closed = producer.clone().close(CLOSE_PATIENCE) => return closed,
            () = interrupts.first() => {}
        }
    }
    producer.close(STOP_PATIENCE).await
}

/// Sends until the input ends or a record fails.
async fn send_lines(
    args: &ProduceArgs,
    producer: &Producer,
    deliveries: mpsc::Sender<Sent>,
    progress: &Progress,
) -> anyhow::Result<()> {
    let mut input = Input::new(args, producer.cluster()).await?;
    progress.creates_topic.store(is_missing(producer, &args.topic).await, Ordering::Relaxed);
    if let Some(path) = &args.csv {
        let reader = file::Reader {
            path: path.clone(),
            options: args.file.options(args.import.as_deref()),
            topic: args.topic.clone(),
            targets: input.targets(),
            limits: size_limits(args, producer).await?,
            headers: input.headers,
        };
        if args.import.is_some() && !args.file.dry_run && !progress.creates_topic.load(Ordering::Relaxed) {
            let admin = Admin::with_cluster(producer.cluster().clone());
            if let Some(existing) = existing_records(&admin, &args.topic).await {
                progress.existing.get_or_init(|| existing);
            }
        }
        return send_rows(args, producer, &deliveries, progress, reader).await;
    }
    let source = Source::new(&args.records, input.is_json());
    let is_validated = source.is_repeatable() && input.is_parsed();
    let mut count = 0;
    if is_validated {
        let limits = size_limits(args, producer).await?;
        count = validate(&source, &mut input, &limits)
            .await
            .with_context(|| format!("nothing was written to {}", args.topic))?;
    }
    let is_reversed = input.order.is_newest_first();
    if is_reversed {
        output::note("the input is ordered newest first; writing it oldest first");
    }
    let mut lines = source.lines(is_reversed)?;
    input.order = input::Order::default();
    let mut number = if is_reversed { count + 1 } else { 0 };
    loop {
        let batch = tokio::select! {
            biased;
            // The first failure closes the queue, and must be reported even if no further line comes.
            () = deliveries.closed() => return Ok(()),
            batch = lines.recv() => batch,
        };
        let Some(batch) = batch else { return Ok(()) };
        let batch = batch.context("cannot read standard input")?;
        let (mut records, mut invalid) = (Vec::with_capacity(batch.len()), None);
        for line in &batch {
            number = if is_reversed { number.saturating_sub(1) } else { number + 1 };
            let was_ordered = !input.order.has_descent;
            match input.record(number, line).await {
                Ok(record) => records.extend(record.map(|record| (number, record))),
                Err(error) => {
                    invalid = Some(error);
                    break;
                }
            }
            if was_ordered && input.order.has_descent {
                output::note(&format!(
                    "warning: line {number} is older than an earlier line for the same partition but is written after it"
                ));
            }
        }
        send(args, producer, &deliveries, progress, &records).await?;
        invalid.map_or(Ok(()), Err)?;
    }
}

/// Sends the records of a file until they end or a record fails.
async fn send_rows(
    args: &ProduceArgs,
    producer: &Producer,
    deliveries: &mpsc::Sender<Sent>,
    progress: &Progress,
    reader: file::Reader,
) -> anyhow::Result<()> {
    let headers = reader.headers.clone();
    let mut rows = reader.start()?;
    while !deliveries.is_closed() {
        let Some(batch) = rows.recv().await.context("reading the file stopped unexpectedly")?? else { break };
        if args.file.dry_run {
            write!(io::stdout(), "{}", String::from_iter(batch.iter().flat_map(|row| [&row.json, "\n"])))?;
            continue;
        }
        // An import does not depend on `auto.create.topics.enable`.
        if args.import.is_some() && progress.creates_topic.swap(false, Ordering::Relaxed) {
            create_topic(producer, &args.topic).await?;
        }
        let records = Vec::from_iter(batch.into_iter().map(|row| {
            let (key, value) = (row.key.map(Into::into), Some(row.value.into()));
            (row.line, Line { key, value, headers: headers.clone(), ..Line::default() })
        }));
        send(args, producer, deliveries, progress, &records).await?;
    }
    Ok(())
}

/// Sends the records of lines, unless an earlier record has failed. A line's number is 0 in a binary file.
async fn send(
    args: &ProduceArgs,
    producer: &Producer,
    deliveries: &mpsc::Sender<Sent>,
    progress: &Progress,
    lines: &[(u64, Line<'_>)],
) -> anyhow::Result<()> {
    let headers =
        Vec::from_iter(lines.iter().map(|(_, line)| {
            Vec::from_iter(line.headers.iter().map(|(name, value)| (name.as_str(), value.as_deref())))
        }));
    let records = Vec::from_iter(lines.iter().zip(&headers).map(|((_, line), headers)| ProducerRecord {
        topic: &args.topic,
        partition: args.partition.or(line.partition),
        key: line.key.as_deref(),
        value: line.value.as_deref(),
        headers,
        timestamp_ms: line.timestamp_ms,
    }));
    let mut next = 0;
    while let Some(&(number, _)) = lines.get(next) {
        // Reserve the place first: a record that was sent must be counted. The first failure closes the queue.
        let Ok(place) = deliveries.reserve().await else { break };
        let position = || match number {
            0 => format!("record {}", progress.sent.load(Ordering::Relaxed) + 1),
            line => format!("line {line}"),
        };
        let waited_for = || format!("{} to accept {}", args.topic, position());
        let sent = output::announced(waited_for, producer.send_some(&records[next..])).await.with_context(position)?;
        let is_first = progress.sent.fetch_add(sent.len() as u64, Ordering::Relaxed) == 0;
        if is_first && progress.creates_topic.load(Ordering::Relaxed) {
            output::note(&format!("created topic {}", args.topic));
        }
        let sent = Vec::from_iter(lines[next..].iter().map(|(number, _)| *number).zip(sent));
        next += sent.len();
        place.send(sent);
    }
    Ok(())
}

/// Whether the cluster reports that the topic does not exist.
async fn is_missing(producer: &Producer, topic: &str) -> bool {
    let (admin, names) = (Admin::with_cluster(producer.cluster().clone()), [topic.to_owned()]);
    let Ok(Ok(topics)) = time::timeout(LOOK_UP_PATIENCE, admin.describe_topics(&names)).await else { return false };
    topics.iter().any(|topic| topic.error == ErrorCode::UnknownTopicOrPartition)
}

/// Creates a topic with the cluster's defaults, unless another client has just done so.
async fn create_topic(producer: &Producer, topic: &str) -> anyhow::Result<()> {
    let admin = Admin::with_cluster(producer.cluster().clone());
    let new = [NewTopic { name: topic.to_owned(), ..NewTopic::default() }];
    match admin.create_topics(&new, false).await.and_then(|mut outcomes| outcomes.remove(topic).transpose()) {
        Ok(_) => output::note(&format!("created topic {topic}")),
        Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
        Err(error) => return Err(error).context(format!("nothing was written to {topic}")),
    }
    Ok(())
}

async fn size_limits(args: &ProduceArgs, producer: &Producer) -> anyhow::Result<SizeLimits> {
    let config = args.connect.producer(&[("compression.type", args.compression.as_str())])?;
    Ok(SizeLimits::new(&Admin::with_cluster(producer.cluster().clone()), &args.topic, &config).await)
}

/// Waits for deliveries in the order of sending, and counts them. The first failure closes the queue to new records.
async fn report(
    mut deliveries: mpsc::Receiver<Sent>,
    verbose: bool,
    is_typed: bool,
    progress: Arc<Progress>,
) -> Outcomes {
    let mut outcomes = Outcomes::default();
    // Created at the first delivery, so that it does not overwrite the messages of the validation.
    let mut counter = None;
    while let Some(sent) = deliveries.recv().await {
        for (line, delivery) in sent {
            match delivery.wait().await {
                Ok(at) => {
                    outcomes.add(line, None);
                    progress.written.store(outcomes.written(), Ordering::Relaxed);
                    if verbose {
                        output::note(&format!("{}-{} offset {}", at.topic, at.partition, at.offset));
                    }
                }
                Err(error) => {
                    deliveries.close();
                    outcomes.add(line, Some(error));
                }
            }
        }
        let counter = counter.get_or_insert_with(|| output::counter("records written", !verbose && !is_typed));
        counter.set_position(outcomes.written());
    }
    if let Some(counter) = counter {
        counter.finish_and_clear();
    }
    outcomes
}

/// Makes the records of all lines without sending them. Returns the number of lines.
async fn validate(source: &Source<'_>, input: &mut Input<'_>, limits: &SizeLimits) -> anyhow::Result<u64> {
    let (mut lines, mut number) = (source.lines(false)?, 0);
    while let Some(batch) = lines.recv().await {
        for line in batch.context("cannot read standard input")? {
            number += 1;
            let Some(record) = input.record(number, &line).await? else { continue };
            let checked = limits.check(record.key.as_deref(), record.value.as_deref(), &record.headers);
            checked.map_err(|cause| anyhow::anyhow!("line {number}: {cause}"))?;
        }
    }
    Ok(number)
}
