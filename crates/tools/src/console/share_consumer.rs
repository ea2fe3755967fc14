//! `kafka-console-share-consumer`: prints records as a member of a share group.

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use ottla_client::{AcknowledgeType, ConsumerConfig, ShareConsumer};
use ottla_env::task::signal;
use ottla_env::time::Instant;

use super::format::Formatter;
use super::{Formatting, properties};
use crate::connect::Connect;
use crate::options::parse;

/// Longest wait of one poll.
const POLL: Duration = Duration::from_millis(100);

/// Print records of a share group
#[derive(Debug, Parser)]
#[command(name = "kafka-console-share-consumer")]
struct Options {
    #[command(flatten)]
    connect: Connect,
    /// Topic
    #[arg(long)]
    topic: String,
    /// Share group
    #[arg(long, default_value = "console-share-consumer")]
    group: String,
    /// Stop after this many records
    #[arg(long, value_name = "N")]
    max_messages: Option<u64>,
    /// Stop after this many milliseconds without a record
    #[arg(long, value_name = "MS")]
    timeout_ms: Option<u64>,
    /// Reject the records so that they are not redelivered
    #[arg(long, conflicts_with = "release")]
    reject: bool,
    /// Release the records for redelivery
    #[arg(long)]
    release: bool,
    /// Consumer property: key=value; repeatable
    #[arg(long, alias = "consumer-property", value_name = "PROPERTY")]
    command_property: Vec<String>,
    #[command(flatten)]
    formatting: Formatting,
    /// Consumer properties file; same as --command-config
    #[arg(long, value_name = "FILE", hide = true)]
    consumer_config: Option<PathBuf>,
}

pub(crate) async fn run(arguments: &[OsString]) -> anyhow::Result<()> {
    let mut options: Options = parse(arguments)?;
    let formatter = options.formatting.formatter()?;
    options.connect = options.connect.or_config(options.consumer_config.take());
    let given = properties(None, &options.command_property)?;
    let mut more: Vec<(&str, &str)> = given.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
    more.push(("group.id", &options.group));
    let mut config = ConsumerConfig::default();
    options.connect.configure("console-share-consumer", &more, |key, value| config.set(key, value))?;
    let mut consumer = ShareConsumer::connect(config, [options.topic.clone()]).await?;
    let mut count = 0;
    let read = tokio::select! {
        read = read(&options, &mut consumer, &formatter, &mut count) => read,
        () = signal::terminate() => Ok(()),
    };
    let closed = consumer.close().await;
    eprintln!("Processed a total of {count} messages");
    read?;
    Ok(closed?)
}

async fn read(
    options: &Options,
    consumer: &mut ShareConsumer,
    formatter: &Formatter,
    count: &mut u64,
) -> anyhow::Result<()> {
    let most = options.max_messages.unwrap_or(u64::MAX);
    let mut last = Instant::now();
    while *count < most {
        let records = consumer.poll(POLL).await?;
        let wanted = records.len().min(usize::try_from(most - *count).unwrap_or(usize::MAX));
        let mut out = Vec::new();
        for shared in records.iter().take(wanted) {
            formatter.write(&shared.record, Some(shared.delivery_count), &mut out);
        }
        let printed = io::stdout().write_all(&out).and_then(|()| io::stdout().flush());
        let taken = if printed.is_ok() { wanted } else { 0 };
        for (number, shared) in records.iter().enumerate() {
            // Another member gets the records that are not printed.
            let kind = match () {
                () if number >= taken || options.release => AcknowledgeType::Release,
                () if options.reject => AcknowledgeType::Reject,
                () => AcknowledgeType::Accept,
            };
            consumer.acknowledge(&shared.record, kind);
        }
        printed?;
        *count += taken as u64;
        if !records.is_empty() {
            last = Instant::now();
        } else if options.timeout_ms.is_some_and(|ms| last.elapsed() >= Duration::from_millis(ms)) {
            eprintln!("no record within {} ms", options.timeout_ms.unwrap_or_default());
            break;
        }
    }
    Ok(())
}
