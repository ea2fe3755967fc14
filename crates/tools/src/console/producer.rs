//! `kafka-console-producer`: writes the lines of standard input.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::OsString;
use std::io::{self, IsTerminal as _, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use clap::Parser;
use ottla_client::{Delivery, Error, Producer, ProducerConfig, ProducerRecord};
use ottla_env::task;
use tokio::sync::mpsc;

use super::{is_true, properties};
use crate::connect::Connect;
use crate::options::parse;

/// The size of a read, and the batches of lines that are read ahead of the producer.
const READ_BYTES: usize = 64 << 10;
const BATCHES_AHEAD: usize = 4;
/// Records whose outcome is not known yet.
const DELIVERIES_AHEAD: usize = 10_000;
/// How long the last records may take.
const CLOSE_PATIENCE: Duration = Duration::from_secs(60);

/// Write the lines of standard input
#[derive(Debug, Parser)]
#[command(name = "kafka-console-producer")]
struct Options {
    #[command(flatten)]
    connect: Connect,
    /// Topic
    #[arg(long)]
    topic: String,
    /// Wait for each record to be acknowledged before sending the next
    #[arg(long)]
    sync: bool,
    /// none, gzip, snappy, lz4 or zstd; gzip if no value is given
    #[arg(long, value_name = "CODEC", num_args = 0..=1, default_missing_value = "gzip")]
    compression_codec: Option<String>,
    /// Sets the producer's acks
    #[arg(long, value_name = "ACKS")]
    request_required_acks: Option<String>,
    /// Sets the producer's batch.size
    #[arg(long, alias = "max-partition-memory-bytes", value_name = "BYTES")]
    batch_size: Option<String>,
    /// Sets the producer's linger.ms
    #[arg(long, value_name = "MS")]
    timeout: Option<String>,
    /// Sets the producer's max.block.ms
    #[arg(long, value_name = "MS")]
    max_block_ms: Option<String>,
    /// Sets the producer's buffer.memory
    #[arg(long, value_name = "BYTES")]
    max_memory_bytes: Option<String>,
    /// Sets the producer's retries
    #[arg(long, value_name = "N")]
    message_send_max_retries: Option<String>,
    /// Sets the producer's metadata.max.age.ms
    #[arg(long, value_name = "MS")]
    metadata_expiry_ms: Option<String>,
    /// Sets the producer's request.timeout.ms
    #[arg(long, value_name = "MS")]
    request_timeout_ms: Option<String>,
    /// Sets the producer's retry.backoff.ms
    #[arg(long, value_name = "MS")]
    retry_backoff_ms: Option<String>,
    /// Producer property: key=value; repeatable
    #[arg(long, alias = "producer-property", value_name = "PROPERTY")]
    command_property: Vec<String>,
    /// Reader property: parse.key, key.separator, parse.headers, null.marker, ...; repeatable
    #[arg(long, alias = "property", value_name = "PROPERTY")]
    reader_property: Vec<String>,
    /// Reader properties file
    #[arg(long, value_name = "FILE")]
    reader_config: Option<PathBuf>,
    /// Producer properties file; same as --command-config
    #[arg(long = "producer.config", value_name = "FILE", hide = true)]
    producer_config: Option<PathBuf>,
}

pub(crate) async fn run(arguments: &[OsString]) -> anyhow::Result<()> {
    let mut options: Options = parse(arguments)?;
    options.connect = options.connect.or_config(options.producer_config.take());
    let reader = Reader::new(&properties(options.reader_config.as_ref(), &options.reader_property)?)?;
    let producer = Producer::connect(config(&options)?).await?;
    let mut deliveries = VecDeque::new();
    let sent = send_lines(&options, &producer, &reader, &mut deliveries).await;
    let closed = producer.close(CLOSE_PATIENCE).await;
    for delivery in deliveries {
        tell_failure(delivery).await;
    }
    sent?;
    Ok(closed?)
}

async fn tell_failure(delivery: Delivery) {
    if let Err(error) = delivery.wait().await {
        tell(&error);
    }
}

/// As in Kafka's tool, a record that fails does not end the input.
fn tell(error: &Error) {
    eprintln!("Error when sending message: {error}");
}

fn config(options: &Options) -> anyhow::Result<ProducerConfig> {
    let given = properties(None, &options.command_property)?;
    let flags = [
        ("compression.type", &options.compression_codec),
        ("acks", &options.request_required_acks),
        ("batch.size", &options.batch_size),
        ("linger.ms", &options.timeout),
        ("max.block.ms", &options.max_block_ms),
        ("buffer.memory", &options.max_memory_bytes),
        ("retries", &options.message_send_max_retries),
        ("metadata.max.age.ms", &options.metadata_expiry_ms),
        ("request.timeout.ms", &options.request_timeout_ms),
        ("retry.backoff.ms", &options.retry_backoff_ms),
    ];
    let flags = flags.into_iter().filter_map(|(key, value)| Some((key, value.as_deref()?)));
    let more: Vec<(&str, &str)> =
        flags.chain(given.iter().map(|(key, value)| (key.as_str(), value.as_str()))).collect();
    let mut config = ProducerConfig::default();
    options.connect.configure("console-producer", &more, |key, value| config.set(key, value))?;
    Ok(config)
}

/// Sends until the input ends. Leaves the last deliveries in `deliveries`.
async fn send_lines(
    options: &Options,
    producer: &Producer,
    reader: &Reader,
    deliveries: &mut VecDeque<Delivery>,
) -> anyhow::Result<()> {
    let mut lines = stdin_lines()?;
    let mut number = 0_u64;
    while let Some(batch) = lines.recv().await {
        let mut parts = Vec::new();
        let split = batch?.into_iter().try_for_each(|line| {
            number += 1;
            parts.push(reader.split(str::from_utf8(&line)?, number)?);
            anyhow::Ok(())
        });
        // The lines before an invalid one are written.
        send(options, producer, &parts, deliveries).await?;
        split?;
    }
    Ok(())
}

async fn send(
    options: &Options,
    producer: &Producer,
    lines: &[Parts],
    deliveries: &mut VecDeque<Delivery>,
) -> anyhow::Result<()> {
    let headers = Vec::from_iter(lines.iter().map(|parts| {
        Vec::from_iter(parts.headers.iter().map(|(key, value)| (key.as_str(), value.as_deref().map(str::as_bytes))))
    }));
    let records = Vec::from_iter(lines.iter().zip(&headers).map(|(parts, headers)| ProducerRecord {
        key: parts.key.as_deref().map(str::as_bytes),
        value: parts.value.as_deref().map(str::as_bytes),
        headers,
        topic: &options.topic,
        ..ProducerRecord::default()
    }));
    if options.sync {
        for record in records {
            producer.send(record).await?.wait().await?;
        }
        return Ok(());
    }
    let mut next = 0;
    while next < records.len() {
        let sent = match producer.send_some(&records[next..]).await {
            Err(error @ Error::RecordTooLarge { .. }) => {
                tell(&error);
                next += 1;
                continue;
            }
            sent => sent?,
        };
        next += sent.len();
        deliveries.extend(sent);
        for delivery in deliveries.drain(..deliveries.len().saturating_sub(DELIVERIES_AHEAD)) {
            tell_failure(delivery).await;
        }
    }
    Ok(())
}

/// Reads lines in a thread, because a terminal can block for ever.
fn stdin_lines() -> anyhow::Result<mpsc::Receiver<io::Result<Vec<Vec<u8>>>>> {
    let (sender, receiver) = mpsc::channel(BATCHES_AHEAD);
    let is_terminal = io::stdin().is_terminal();
    let prompt = move || is_terminal.then(|| io::stdout().write_all(b">").and_then(|()| io::stdout().flush()));
    task::thread("stdin", move || {
        prompt();
        for batch in ottla_config::text::Lines::new(io::BufReader::with_capacity(READ_BYTES, io::stdin())).batches() {
            let is_last = batch.is_err();
            if sender.blocking_send(batch).is_err() || is_last {
                return;
            }
            prompt();
        }
    })?;
    Ok(receiver)
}

/// Splits lines as `org.apache.kafka.tools.LineMessageReader`.
#[derive(Debug)]
struct Reader {
    parses_key: bool,
    parses_headers: bool,
    ignores_errors: bool,
    key_separator: String,
    headers_delimiter: String,
    headers_separator: String,
    headers_key_separator: String,
    null_marker: Option<String>,
}

/// The parts of a line.
#[derive(Debug, PartialEq, Eq)]
struct Parts {
    key: Option<String>,
    value: Option<String>,
    headers: Vec<(String, Option<String>)>,
}

impl Reader {
    fn new(properties: &BTreeMap<String, String>) -> anyhow::Result<Self> {
        let get = |key: &str, default: &str| properties.get(key).map_or(default, String::as_str).to_owned();
        let reader = Self {
            parses_key: is_true(properties, "parse.key", false),
            parses_headers: is_true(properties, "parse.headers", false),
            ignores_errors: is_true(properties, "ignore.error", false),
            key_separator: get("key.separator", "\t"),
            headers_delimiter: get("headers.delimiter", "\t"),
            headers_separator: get("headers.separator", ","),
            headers_key_separator: get("headers.key.separator", ":"),
            null_marker: properties.get("null.marker").cloned(),
        };
        let marks = [&reader.headers_delimiter, &reader.headers_separator, &reader.headers_key_separator];
        let differ = marks[0] != marks[1] && marks[0] != marks[2] && marks[1] != marks[2];
        ensure!(differ, "headers.delimiter, headers.separator and headers.key.separator may not be equal");
        let is_mark = |null: &String| marks.contains(&null) || *null == reader.key_separator;
        ensure!(!reader.null_marker.as_ref().is_some_and(is_mark), "null.marker may not be equal to a separator");
        Ok(reader)
    }

    fn split(&self, line: &str, number: u64) -> anyhow::Result<Parts> {
        let part = |rest: &mut &str, wanted: bool, mark: &str, name: &str| -> anyhow::Result<Option<String>> {
            match wanted.then(|| rest.split_once(mark)).flatten() {
                Some((part, after)) => {
                    let part = part.to_owned();
                    *rest = &rest[rest.len() - after.len()..];
                    Ok(Some(part))
                }
                None if wanted && !self.ignores_errors => bail!("No {name} found on line number {number}: '{line}'"),
                None => Ok(None),
            }
        };
        let mut rest = line;
        let headers = part(&mut rest, self.parses_headers, &self.headers_delimiter, "headers delimiter")?;
        let key = part(&mut rest, self.parses_key, &self.key_separator, "key separator")?;
        let or_null = |text: String| Some(text).filter(|text| Some(text) != self.null_marker.as_ref());
        let headers = headers.and_then(or_null).map(|headers| self.headers(&headers, number)).transpose()?;
        Ok(Parts { key: key.and_then(or_null), value: or_null(rest.to_owned()), headers: headers.unwrap_or_default() })
    }

    fn headers(&self, text: &str, number: u64) -> anyhow::Result<Vec<(String, Option<String>)>> {
        let pair = |pair: &str| match pair.split_once(&self.headers_key_separator) {
            Some((key, value)) => {
                let value = Some(value.to_owned()).filter(|value| Some(value) != self.null_marker.as_ref());
                Ok((key.to_owned(), value))
            }
            None if self.ignores_errors => Ok((pair.to_owned(), None)),
            None => Err(pair.to_owned()),
        };
        let pairs: Result<Vec<_>, String> = text.split(&self.headers_separator).map(pair).collect();
        pairs
            .map_err(|pair| anyhow::anyhow!("No header key separator found in pair '{pair}' on line number {number}"))
            .context("the headers cannot be parsed")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(settings: &[&str], line: &str) -> anyhow::Result<Parts> {
        let settings: Vec<String> = settings.iter().map(|text| (*text).to_owned()).collect();
        Reader::new(&properties(None, &settings)?)?.split(line, 1)
    }

    #[test]
    fn a_line_has_headers_a_key_and_a_value() {
        let all = ["parse.headers=true", "parse.key=true", "null.marker=NULL"];
        let parts = split(&all, "h:1,i:NULL\tk\tv\tw").expect("valid");
        assert_eq!(parts.headers, [("h".to_owned(), Some("1".to_owned())), ("i".to_owned(), None)]);
        assert_eq!((parts.key.as_deref(), parts.value.as_deref()), (Some("k"), Some("v\tw")));
        assert_eq!(split(&all, "NULL\tk\tNULL").expect("valid").value, None);
        assert!(split(&["parse.key=true"], "no separator").is_err());
        assert_eq!(split(&["parse.key=true", "ignore.error=true"], "v").expect("valid").value.as_deref(), Some("v"));
        assert!(split(&["headers.separator=:"], "v").is_err());
    }
}
