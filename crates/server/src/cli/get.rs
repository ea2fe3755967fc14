//! `ottla get`: the newest record of a key, all its records, or the newest one at a time.

use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap::{Args, ValueEnum};
use indicatif::ProgressBar;
use ottla_client::config::IsolationLevel;
use ottla_client::{ConsumerRecord, FoundKeys, KeyPartitions, KeyQuery, KeyReader};
use ottla_env::{fs, time};
use ottla_protocol::hex;
use ottla_records::Records;
use ottla_registry_client::lookup::{KeyForms, KeyPlan, Lookup};

use super::connect::ConnectArgs;
use super::consume::{Look, ShapeArgs, check_topics};
use super::units;
use crate::{exit, output};

/// The most records that `--all` and `--prefix` show without `--max-messages`.
const HISTORY: usize = 1_000;

/// How often the progress is shown.
const PROGRESS: Duration = Duration::from_millis(200);

/// Form of a key on the command line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum KeyForm {
    /// As displayed by `ottla consume`: text, a number, JSON matching the key schema, or hex digits prefixed with 0x.
    Shown,
    /// Plain text.
    Text,
    /// JSON; whitespace is ignored.
    Json,
    /// Hex-encoded bytes.
    Hex,
    /// Path of a file that contains the key bytes.
    File,
}

/// Get the newest record of a key
#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// Topic
    topic: String,
    /// Keys. Put -- before a key that starts with a dash
    #[arg(required = true, value_name = "KEY", allow_negative_numbers = true)]
    keys: Vec<String>,
    /// Format of KEY
    #[arg(long, value_enum, default_value = "shown", value_name = "FORM")]
    key_form: KeyForm,
    /// Show all records with the key, newest first
    #[arg(long, short = 'a')]
    all: bool,
    /// Show all keys that start with KEY. This scans the topic; use --since and --read-max to limit the scan
    #[arg(long, conflicts_with_all = ["all", "all_partitions"])]
    prefix: bool,
    /// Search only records at or after this time
    #[arg(long, value_name = "TIME", value_parser = units::timestamp)]
    since: Option<i64>,
    /// Show the latest record as of this time: Unix time or a UTC date, such as 2026-01-31
    #[arg(long, value_name = "TIME", value_parser = units::timestamp)]
    at: Option<i64>,
    /// Show at most this many records per key with --all, or this many keys with --prefix [default: 1000]
    #[arg(long, short = 'n', value_name = "N")]
    max_messages: Option<usize>,
    /// Search only this partition
    #[arg(long, short = 'p')]
    partition: Option<i32>,
    /// Search all partitions (default)
    #[arg(long, conflicts_with = "partition")]
    all_partitions: bool,
    /// Include records from open and aborted transactions
    #[arg(long)]
    read_uncommitted: bool,
    /// Maximum amount of data to scan per partition if the brokers have no key index
    #[arg(long, value_name = "SIZE", default_value = "256MB", value_parser = units::size)]
    read_max: i64,
    #[command(flatten)]
    shape: ShapeArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

impl GetArgs {
    /// The message for a key without a record. It names what was searched.
    fn not_found(&self, key: &str, is_complete: bool) -> String {
        let part = if is_complete { "" } else { "the searched part of " };
        let partition = self.partition.map(|partition| format!("-{partition}")).unwrap_or_default();
        let what = if self.prefix { "a key that starts with" } else { "the key" };
        let when = match (self.since, self.at) {
            (None, None) => "",
            (None, Some(_)) => " at that time",
            (Some(_), None) => " since that time",
            (Some(_), Some(_)) => " between these times",
        };
        format!("no record in {part}{}{partition} has {what} {key}{when}", self.topic)
    }

    fn query(&self) -> KeyQuery {
        let partitions = self.partition.filter(|_| !self.all_partitions).map_or(KeyPartitions::All, KeyPartitions::One);
        let is_all = self.read_uncommitted;
        KeyQuery {
            partitions,
            isolation_level: if is_all { IsolationLevel::ReadUncommitted } else { IsolationLevel::ReadCommitted },
            at_ms: self.at,
            since_ms: self.since,
            most: if self.all || self.prefix { self.max_messages.unwrap_or(HISTORY) } else { 1 },
            read_bytes_max: u64::try_from(self.read_max).unwrap_or(0),
            ..KeyQuery::default()
        }
    }
}

/// Finds the records for the keys of the command line, in their order.
async fn find(args: &GetArgs, records: &Records) -> anyhow::Result<FoundKeys> {
    let (topic, query, reader) = (&args.topic, args.query(), records.keys());
    if args.key_form == KeyForm::Shown && !args.prefix {
        let keys: Vec<&str> = args.keys.iter().map(String::as_str).collect();
        return Ok(records.look_up(topic, &keys, &query).await?);
    }
    let keys = args.keys.iter().map(|key| bytes_of(key, args.key_form)).collect::<anyhow::Result<Vec<_>>>()?;
    let (plan, is_exact) = (KeyPlan::default(), matches!(args.key_form, KeyForm::Hex | KeyForm::File));
    let mut lookup = Lookup::new(reader, topic, query, &plan);
    if !args.prefix {
        let keys = Vec::from_iter(keys.into_iter().map(|key| KeyForms::plain(vec![key], is_exact)));
        let mut found = lookup.search(&keys).await?;
        lookup.report_in(&mut found, "use --schema-registry without --key-form").await;
        return Ok(found);
    }
    let mut found = FoundKeys::default();
    for prefix in &keys {
        let more = lookup.search_prefix(prefix, is_exact).await?;
        found.records.extend(more.records);
        found.gaps.extend(more.gaps);
        found.is_truncated |= more.is_truncated;
    }
    lookup.report_in(&mut found, "--prefix compares bytes; use `ottla consume --where`").await;
    Ok(found)
}

pub(super) async fn run(args: GetArgs) -> anyhow::Result<ExitCode> {
    let look = Look::new(&args.shape, &args.connect)?;
    output::time_range(args.since, args.at);
    let admin = args.connect.admin().await?;
    check_topics(std::slice::from_ref(&args.topic), admin.cluster()).await?;
    let records = Records::new(&admin, look.decoder().clone());
    let (mut out, mut is_missing) = (Vec::new(), false);
    look.write_heading(&mut out);
    let result = watched(records.keys(), Box::pin(find(&args, &records))).await?;
    let warning = result.warning();
    for (key, found) in args.keys.iter().zip(&result.records) {
        is_missing |= found.first().is_none_or(|newest| newest.value.is_none() && !args.prefix);
        match found.first() {
            None => output::note(&args.not_found(key, warning.is_none())),
            Some(newest) if newest.value.is_none() && !args.prefix => output::note(&deleted(key, newest)),
            Some(_) => {}
        }
        // A tombstone has a line of its own only where other records have one, too.
        let is_shown = |record: &&ConsumerRecord| record.value.is_some() || args.all || args.shape.is_whole();
        for record in found.iter().filter(is_shown) {
            look.write(record, &mut out).await;
        }
    }
    let mut stdout = io::stdout().lock();
    stdout.write_all(&out)?;
    stdout.flush()?;
    result.diagnostics.iter().for_each(|diagnostic| output::note(&diagnostic.to_string()));
    if result.is_truncated && (args.all || args.prefix) {
        output::note("the result has reached --max-messages or 64 MB; there may be more records");
    }
    if let Some(warning) = warning {
        anyhow::bail!(warning);
    }
    Ok(ExitCode::from(if is_missing { exit::FAILURE } else { exit::DONE }))
}

/// Shows how much is read where the brokers have no index by key.
async fn watched<T>(reader: &KeyReader, search: impl Future<Output = T>) -> T {
    let mut search = std::pin::pin!(search);
    let mut progress: Option<ProgressBar> = None;
    let found = loop {
        tokio::select! {
            biased;
            found = &mut search => break found,
            () = time::sleep(PROGRESS) => {
                let bytes = reader.bytes_read();
                if bytes > 0 {
                    progress.get_or_insert_with(|| output::counter("bytes read", true)).set_position(bytes);
                }
            }
        }
    };
    if let Some(progress) = progress {
        progress.finish_and_clear();
    }
    found
}

fn deleted(name: &str, record: &ConsumerRecord) -> String {
    let when = units::moment(record.timestamp_ms);
    format!("the key {name} was deleted at {when}, by {} at offset {}", record.topic_partition(), record.offset)
}

/// The bytes of a key that is given on the command line.
fn bytes_of(key: &str, form: KeyForm) -> anyhow::Result<Vec<u8>> {
    Ok(match form {
        KeyForm::Shown | KeyForm::Text => key.as_bytes().to_vec(),
        KeyForm::Json => {
            let _: serde_json::Value = serde_json::from_str(key).with_context(|| format!("`{key}` is not JSON"))?;
            without_spaces(key).into_bytes()
        }
        KeyForm::Hex => hex::decode(key).with_context(|| format!("`{key}` is not an even number of hex digits"))?,
        KeyForm::File => fs::read(Path::new(key))?,
    })
}

/// Removes the white space between the parts of JSON. Fields keep their order, as the producer wrote them.
fn without_spaces(json: &str) -> String {
    let (mut in_string, mut is_escaped) = (false, false);
    let mut is_kept = |c: &char| {
        let is_end = *c == '"' && !is_escaped;
        is_escaped = in_string && *c == '\\' && !is_escaped;
        in_string ^= is_end;
        in_string || !c.is_ascii_whitespace()
    };
    json.chars().filter(|c| is_kept(c)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_text_json_or_bytes() {
        assert_eq!(bytes_of("a b", KeyForm::Text).unwrap(), b"a b");
        assert_eq!(bytes_of(r#"{ "z": 7, "a": "b \" c" }"#, KeyForm::Json).unwrap(), br#"{"z":7,"a":"b \" c"}"#);
        assert_eq!(bytes_of("00ff", KeyForm::Hex).unwrap(), [0, 255]);
        assert!(bytes_of("0", KeyForm::Hex).is_err() && bytes_of("{", KeyForm::Json).is_err());
    }
}
