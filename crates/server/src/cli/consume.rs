//! `ottla consume`: reads records until it is stopped, or as far as the flags say.

mod damage;
mod fields;
mod last;
mod share;
mod view;

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::ops::Range;
use std::path::PathBuf;
use std::process::ExitCode;
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, ValueEnum};
use ottla_client::config::IsolationLevel;
use ottla_client::{Cluster, Consumer, Error, TopicPartition};
use ottla_env::time::Instant;
use ottla_records::export::FileFormat;

use super::connect::ConnectArgs;
use super::interrupts::Interrupts;
use super::record_format::{Columns, RecordFormat};
use super::silence::{Explanation, Silence, earlier_records_hint};
use super::units;
use crate::{exit, output};
pub(super) use view::Look;
use view::View;

/// One poll waits at most this long, so that ends and timeouts are noticed.
const POLL: Duration = Duration::from_millis(200);
/// Time limit for fetching the partition leaders after `--timeout` has expired.
const LEADER_CHECK: Duration = Duration::from_secs(5);
/// The default `metadata.max.age.ms` while following topics. It limits the time until a new partition is read.
const METADATA_MAX_AGE_MS: &str = "5000";

/// How records look.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Shape {
    /// The value, preceded by any requested columns.
    Text,
    /// One JSON object per line, as accepted by `ottla produce --json`.
    Json,
    /// CSV with the whole value in one column.
    Csv,
    /// CSV with a column for each field of the value (`ottla consume` only).
    CsvFields,
    /// Parquet with a column for each field of the value (`ottla consume` only).
    Parquet,
}

/// Read records of topics
#[derive(Debug, Args)]
pub(crate) struct ConsumeArgs {
    /// Topics
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,
    /// Consume as a member of this group, starting at its committed offsets
    #[arg(long, short = 'g')]
    group: Option<String>,
    /// Consume as a member of a share group, in which members share partitions and each record is delivered to one
    /// member
    #[arg(long, requires = "group", conflicts_with_all = ["from_beginning", "exit", "read_uncommitted"])]
    share: bool,
    /// Start at the earliest record; with a group, applies only to partitions without a committed offset
    #[arg(long, conflicts_with = "offset")]
    from_beginning: bool,
    /// Start position: an offset, -N for the last N records of each partition, `earliest`, `latest`, or @TIME (Unix
    /// time or a UTC date, such as @2026-01-31)
    #[arg(long, value_name = "WHERE", allow_hyphen_values = true, conflicts_with = "group")]
    offset: Option<Start>,
    /// Read only this partition; repeatable
    #[arg(long = "partition", short = 'p', conflicts_with = "group")]
    partitions: Vec<i32>,
    /// Show only records whose fields match a condition, such as "customer.city = 'Rome' AND offset > 100"
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// Stop after this many records
    #[arg(long, short = 'n', value_name = "N")]
    max_messages: Option<u64>,
    /// Stop after this many seconds, or a duration such as 5min, without a record
    #[arg(long, value_name = "SECONDS", value_parser = ottla_admin::date_time::seconds)]
    timeout: Option<Duration>,
    /// Exit at the end of the log instead of waiting for new records
    #[arg(long, short = 'e')]
    exit: bool,
    /// Include records from open and aborted transactions
    #[arg(long)]
    read_uncommitted: bool,
    #[command(flatten)]
    shape: ShapeArgs,
    /// File for -o csv-fields or -o parquet; it is created or replaced when the export is complete
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    output_file: Option<PathBuf>,
    #[command(flatten)]
    connect: ConnectArgs,
}

impl ConsumeArgs {
    /// Whether the command waits for new records in all partitions, without a group that assigns new partitions.
    fn follows_topics(&self) -> bool {
        self.group.is_none() && self.partitions.is_empty() && !self.exit
    }
}

/// Flags of how records look.
#[derive(Debug, Args)]
pub(super) struct ShapeArgs {
    /// Output format
    #[arg(long = "output", short = 'o', value_enum, default_value = "text", help_heading = "Output")]
    shape: Shape,
    /// Custom format: %t topic, %p partition, %o offset, %T timestamp, %k key, %s value, %K and %S their lengths, %h
    /// headers
    #[arg(long, short = 'f', value_name = "FORMAT", help_heading = "Output")]
    format: Option<String>,
    /// Schema registry URL, used to decode Avro, Protobuf and JSON Schema data to JSON. Pass credentials with -X
    /// schema.registry.basic.auth.user.info=USER:PASSWORD
    #[arg(long, value_name = "URL", help_heading = "Output")]
    schema_registry: Option<String>,
    /// Decode records of Kafka's internal topics to JSON, even if the output is not a terminal
    #[arg(long, help_heading = "Output")]
    decode: bool,
    /// Show keys
    #[arg(long, help_heading = "Output")]
    print_key: bool,
    /// Show timestamps
    #[arg(long, help_heading = "Output")]
    print_timestamp: bool,
    /// Show offsets
    #[arg(long, help_heading = "Output")]
    print_offset: bool,
    /// Show partitions
    #[arg(long, help_heading = "Output")]
    print_partition: bool,
    /// Show headers
    #[arg(long, help_heading = "Output")]
    print_headers: bool,
    /// Column separator
    #[arg(long, default_value = "\t", hide_default_value = true, help_heading = "Output")]
    key_separator: String,
}

impl ShapeArgs {
    /// Whether the format has separate fields for key and value: JSON or CSV.
    pub(super) fn is_whole(&self) -> bool {
        self.format.is_none() && self.shape != Shape::Text
    }

    /// The format, if it has a column for each field.
    fn file_format(&self) -> Option<FileFormat> {
        match self.shape {
            Shape::CsvFields => Some(FileFormat::Csv),
            Shape::Parquet => Some(FileFormat::Parquet),
            Shape::Text | Shape::Json | Shape::Csv => None,
        }
    }

    fn record_format(&self) -> anyhow::Result<RecordFormat> {
        if let Some(format) = &self.format {
            return RecordFormat::parse(format).map_err(anyhow::Error::msg);
        }
        let columns = Columns {
            timestamp: self.print_timestamp,
            partition: self.print_partition,
            offset: self.print_offset,
            headers: self.print_headers,
            key: self.print_key,
        };
        Ok(match self.shape {
            Shape::Json => RecordFormat::Json,
            Shape::Csv => RecordFormat::Csv,
            Shape::CsvFields | Shape::Parquet => anyhow::bail!("-o csv-fields and -o parquet require `ottla consume`"),
            Shape::Text => RecordFormat::columns(columns, &self.key_separator),
        })
    }
}

/// Where to begin in each partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Start {
    Earliest,
    Latest,
    Offset(i64),
    /// So many before the end.
    Last(i64),
    Timestamp(i64),
}

impl FromStr for Start {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = |_| format!("`{text}` is not an offset: expected a number, -N, earliest, latest or @TIME");
        Ok(match text {
            "earliest" | "beginning" => Self::Earliest,
            "latest" | "end" => Self::Latest,
            text => match text.strip_prefix('@') {
                Some(time) => Self::Timestamp(units::timestamp(time)?),
                None => match text.parse::<i64>().map_err(wrong)? {
                    n if n < 0 => Self::Last(n.saturating_neg()),
                    n => Self::Offset(n),
                },
            },
        })
    }
}

pub(super) async fn run(args: ConsumeArgs) -> anyhow::Result<ExitCode> {
    let mut view = View::new(&args)?;
    if let Some(Start::Timestamp(ms)) = args.offset {
        output::note(&format!("starting at {}", ottla_admin::date_time::Utc(ms)));
    }
    if let Some(group) = args.group.as_deref().filter(|_| args.share) {
        return share::run(&args, group, &mut view).await;
    }
    // Without a group, `begin` sets the positions, so a reset only follows a deletion and must not skip to the end.
    let reset = if args.from_beginning || args.group.is_none() { "earliest" } else { "latest" };
    let isolation = if args.read_uncommitted { "read_uncommitted" } else { "read_committed" };
    let mut defaults =
        vec![("auto.offset.reset", reset), ("isolation.level", isolation), ("allow.auto.create.topics", "false")];
    defaults.extend(args.group.as_deref().map(|group| ("group.id", group)));
    defaults.extend(
        (args.follows_topics() || args.group.is_some()).then_some(("metadata.max.age.ms", METADATA_MAX_AGE_MS)),
    );
    let config = args.connect.consumer(&defaults)?;
    let (limit, isolation) = (config.client.receive_message_max_bytes, config.isolation_level);
    let mut consumer = args.connect.announced(Consumer::connect(config)).await?;
    output::announced(|| format!("the metadata of {}", args.topics.join(", ")), async {
        check_topics(&args.topics, consumer.cluster()).await?;
        match args.group {
            Some(_) => consumer.subscribe(args.topics.iter().map(String::as_str))?,
            None => begin(&args, isolation, &mut consumer).await?,
        }
        anyhow::Ok(())
    })
    .await?;
    let assigned = Vec::from_iter(consumer.assignment());
    let existing = match args.shape.file_format() {
        Some(_) => ranges(&consumer, &assigned).await?,
        None if args.exit => ottla_env::time::timeout(LEADER_CHECK, ranges(&consumer, &assigned))
            .await
            .ok()
            .and_then(Result::ok)
            .unwrap_or_default(),
        None => BTreeMap::new(),
    };
    let interrupts = Interrupts::listen();
    let skips_by_default = args.group.is_none() && args.offset.is_none() && !args.from_beginning;
    let skipped = existing.values().fold(0, |sum: i64, range| sum.saturating_add(range.end - range.start));
    if let Some(hint) = earlier_records_hint(skipped).filter(|_| skips_by_default && args.exit) {
        output::note(&format!("starting at the end of the log; {hint}"));
    }
    let silence = Silence { group: args.group.clone(), limit, skips_by_default };
    tokio::select! {
        biased;
        () = interrupts.second() => {
            output::note("stopped immediately: the last offsets may not be committed");
            Ok(ExitCode::from(exit::CUT_SHORT))
        }
        read = async {
            let read = read(&args, &mut view, &mut consumer, &silence, &interrupts).await; view.warn();
            warn_of_open_transaction(&consumer, &existing);
            output::announced(|| "the final commit; press Ctrl-C twice to exit immediately".to_owned(), consumer.close()).await?;
            read
        } => read.and_then(|()| view.finish(&interrupts)),
    }
}

/// Warns if reading stopped at a last stable offset before the end of the records that existed at the start.
fn warn_of_open_transaction(consumer: &Consumer, existing: &BTreeMap<TopicPartition, Range<i64>>) {
    let open = existing.iter().find_map(|(tp, range)| {
        let stable = consumer.high_watermark(tp)?;
        (stable < range.end && consumer.position(tp)? >= stable).then_some((tp, stable))
    });
    if let Some((tp, offset)) = open {
        output::note(&format!(
            "warning: records from the start of an open transaction are not included (first at {tp} offset {offset})"
        ));
    }
}

/// Refuses a topic that does not exist, for which the consumer would wait.
pub(super) async fn check_topics(topics: &[String], cluster: &Cluster) -> anyhow::Result<()> {
    let admin = ottla_client::Admin::with_cluster(cluster.clone());
    for topic in admin.describe_topics(topics).await? {
        if topic.partitions.is_empty() {
            return Err(Error::broker(format!("topic {}", topic.name), topic.error.code(), None).into());
        }
    }
    Ok(())
}

/// Fails if the timeout may have expired because a selected partition cannot be read.
async fn check_leaders(args: &ConsumeArgs, cluster: &Cluster) -> anyhow::Result<()> {
    const INCOMPLETE: &str = "the output may be incomplete";
    let admin = ottla_client::Admin::with_cluster(cluster.clone());
    let Ok(Ok(topics)) = ottla_env::time::timeout(LEADER_CHECK, admin.describe_topics(&args.topics)).await else {
        anyhow::bail!("{INCOMPLETE}: no broker returned the partition leaders");
    };
    let is_selected = |p: i32| args.partitions.is_empty() || args.partitions.contains(&p);
    let mut offline = Vec::new();
    for topic in &topics {
        let partitions = topic.partitions.iter().filter(|p| p.leader < 0 && is_selected(p.partition));
        offline.extend(partitions.map(|p| format!("{}-{}", topic.name, p.partition)));
    }
    anyhow::ensure!(offline.is_empty(), "{INCOMPLETE}: no leader for {}", offline.join(", "));
    Ok(())
}

/// Assigns the partitions and seeks to the offsets of the flags.
async fn begin(args: &ConsumeArgs, isolation: IsolationLevel, consumer: &mut Consumer) -> anyhow::Result<()> {
    let patience = consumer.cluster().config().default_api_timeout;
    let mut partitions = Vec::new();
    for topic in &args.topics {
        let view = consumer.cluster().topic(topic, false, patience).await?;
        let wanted = |p: i32| args.partitions.is_empty() || args.partitions.contains(&p);
        let there: Vec<i32> = view.partitions.iter().map(|p| p.partition).collect();
        if let Some(missing) = args.partitions.iter().find(|p| !there.contains(p)) {
            anyhow::bail!("topic {topic} has no partition {missing}; valid partitions are 0 to {}", there.len() - 1);
        }
        partitions.extend(there.into_iter().filter(|p| wanted(*p)).map(|p| TopicPartition::new(topic.as_str(), p)));
    }
    let start = match args.offset {
        Some(start) => start,
        None if args.from_beginning => Start::Earliest,
        None => Start::Latest,
    };
    let ranges = match start {
        Start::Offset(_) | Start::Last(_) => ranges(consumer, &partitions).await?,
        Start::Earliest | Start::Latest | Start::Timestamp(_) => BTreeMap::new(),
    };
    if let Start::Offset(offset) = start {
        check_offset(offset, &ranges)?;
    }
    let last = match start {
        Start::Last(count) => last::offsets(consumer.cluster(), isolation, &ranges, count).await?,
        _ => BTreeMap::new(),
    };
    consumer.assign(partitions.iter().cloned());
    for tp in &partitions {
        let range = ranges.get(tp).cloned().unwrap_or_default();
        match start {
            Start::Earliest => consumer.seek_to_beginning(tp)?,
            Start::Latest => consumer.seek_to_end(tp)?,
            Start::Offset(offset) => consumer.seek(tp, offset.min(range.end).max(range.start))?,
            Start::Timestamp(ms) => consumer.seek_to_timestamp(tp, ms)?,
            Start::Last(_) => consumer.seek(tp, last.get(tp).copied().unwrap_or(range.start))?,
        }
    }
    Ok(())
}

/// Assigns the partitions that have appeared in the metadata, and reads them from their beginning.
fn assign_new_partitions(topics: &[String], consumer: &mut Consumer) -> Result<(), Error> {
    let (metadata, assigned) = (consumer.cluster().view(), consumer.assignment());
    let topics = topics.iter().filter_map(|name| metadata.topic(name));
    let all = topics.flat_map(|t| t.partitions.iter().map(move |p| TopicPartition::new(&*t.name, p.partition)));
    let new: Vec<TopicPartition> = all.filter(|tp| !assigned.contains(tp)).collect();
    if !new.is_empty() {
        consumer.assign(assigned.into_iter().chain(new.iter().cloned()));
    }
    new.iter().try_for_each(|tp| consumer.seek_to_beginning(tp))
}

/// The offsets that each partition has.
async fn ranges(
    consumer: &Consumer,
    partitions: &[TopicPartition],
) -> anyhow::Result<BTreeMap<TopicPartition, Range<i64>>> {
    let admin = ottla_client::Admin::with_cluster(consumer.cluster().clone());
    let ranges = ottla_admin::offsets::log_ranges(&admin, partitions).await?;
    Ok(partitions.iter().zip(ranges).map(|(tp, (start, end))| (tp.clone(), start..end)).collect())
}

/// Refuses an offset that no partition has reached: the consumer would begin at the end instead. Names the first
/// deleted one.
fn check_offset(offset: i64, ranges: &BTreeMap<TopicPartition, Range<i64>>) -> anyhow::Result<()> {
    let longest = ranges.iter().max_by_key(|(_, range)| range.end);
    if let Some((tp, range)) = longest.filter(|(_, range)| offset > range.end) {
        anyhow::bail!("no partition has offset {offset}: {tp} ends at {}", range.end);
    }
    if let Some((tp, range)) = ranges.iter().find(|(_, range)| offset < range.start) {
        output::note(&format!("{tp} starts at offset {}: earlier records have been deleted", range.start));
    }
    Ok(())
}

async fn read(
    args: &ConsumeArgs,
    view: &mut View,
    consumer: &mut Consumer,
    silence: &Silence,
    interrupts: &Interrupts,
) -> anyhow::Result<()> {
    let idle_limit = args.timeout;
    let progress = output::counter("records read", !io::stdout().is_terminal() || args.shape.file_format().is_some());
    let mut left = args.max_messages.unwrap_or(u64::MAX);
    let mut last_record = Instant::now();
    let mut out = Vec::new();
    let mut explanation: Option<Explanation> = None;
    let mut last_partition_check = Instant::now();
    let diagnostics = output::diagnostics();
    while left > 0 {
        if args.follows_topics() && last_partition_check.elapsed() >= POLL {
            assign_new_partitions(&args.topics, consumer)?;
            last_partition_check = Instant::now();
        }
        let records = tokio::select! {
            biased;
            () = interrupts.first() => break,
            records = diagnostics.scope(damage::poll(consumer, args.group.as_deref())) => records?,
        };
        if !records.is_empty() {
            last_record = Instant::now();
            explanation = None;
            let written = view.write(&records, left, &mut out, &progress).await;
            let passed = written.as_ref().map_or(0, |written| written.passed);
            // Only written records may be committed: seek back to the first unwritten one of each partition.
            for record in records.iter().skip(passed).rev() {
                consumer.seek(&record.topic_partition(), record.offset)?;
            }
            left -= written?.shown;
        } else if args.exit && is_at_end(consumer) {
            break;
        } else if idle_limit.is_some_and(|limit| last_record.elapsed() >= limit) {
            progress.finish_and_clear();
            return check_leaders(args, consumer.cluster()).await;
        } else if explanation.is_none() && last_record.elapsed() >= output::SILENCE {
            explanation = Some(silence.explain(consumer, left < args.max_messages.unwrap_or(u64::MAX)));
        }
    }
    progress.finish_and_clear();
    Ok(())
}

/// Whether every partition is read up to the end of what consumers may read.
fn is_at_end(consumer: &Consumer) -> bool {
    let assigned = consumer.assignment();
    !assigned.is_empty()
        && assigned.iter().all(|tp| match (consumer.position(tp), consumer.high_watermark(tp)) {
            (Some(position), Some(end)) => position >= end,
            _ => false,
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_beyond_every_end_is_refused() {
        let ranges = BTreeMap::from([(TopicPartition::new("t", 0), 0..4), (TopicPartition::new("t", 1), 2..9)]);
        assert_eq!(check_offset(99, &ranges).unwrap_err().to_string(), "no partition has offset 99: t-1 ends at 9");
        assert!(check_offset(9, &ranges).is_ok(), "the next record");
    }

    #[test]
    fn places_to_begin_at() {
        let parse = |text: &str| text.parse::<Start>();
        assert_eq!(parse("earliest"), Ok(Start::Earliest));
        assert_eq!(parse("12"), Ok(Start::Offset(12)));
        assert_eq!(parse("-5"), Ok(Start::Last(5)));
        assert_eq!(parse("@1799439401"), Ok(Start::Timestamp(1_799_439_401_000)));
        assert_eq!(parse("@1970-01-02"), Ok(Start::Timestamp(86_400_000)));
        assert!(parse("soon").is_err() && parse("@x").is_err());
    }
}
