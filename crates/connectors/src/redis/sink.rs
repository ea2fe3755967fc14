//! [`RedisSinkTask`]: writes records with commands that do not wait for each other.
//!
//! ```text
//!   record ──commands──> pipeline ──> replies ──> written, refused, or retried
//! ```

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::Errant;
use ottla_connect_api::converters::JsonConverter;
use ottla_connect_api::sink::{Progress, Sink, SinkBatch, SinkContext, SinkResult};
use ottla_connect_api::{DataError, Health, Work};
use ottla_env::backoff::Backoff;
use ottla_env::time::{self, Instant};
use redis::{Arg, Cmd};
use serde_json::json;

use super::connection::{Reply, command, error, refusal};
use super::nodes::Nodes;
use super::settings::{Kind, SinkSettings};
use super::write::{Commands, Sample, commands};

/// Bytes of a pipeline. One with a single record may be longer.
const PIPELINE: usize = 1 << 20;
/// How long the task writes the same records again. The group of the task removes it after `max.poll.interval.ms`.
const PATIENCE: Duration = Duration::from_mins(2);
/// The first wait before records are written again. It doubles each time, up to the longest.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));

/// The error of a series that keeps its first sample of a time. Records that come again after a crash get it.
const KNOWN_TIME: &str = "TSDB: Error at upsert";
/// The error of deleting a sample from a series that does not exist.
const NO_SERIES: &str = "TSDB: the key does not exist";
/// The beginnings of the errors with which the JSON modules of Redis and Valkey reject a document.
const INVALID_JSON: [&str; 15] = [
    "EOF while parsing",
    "JSON lexer error",
    "LIMIT ",
    "SYNTAXERR",
    "control character",
    "expected ",
    "invalid escape",
    "invalid number",
    "invalid unicode",
    "key must be a string",
    "lone leading surrogate",
    "number out of range",
    "recursion limit exceeded",
    "trailing ",
    "unexpected end of hex escape",
];

/// Writes documents and nested values. A decimal in Base64 would lack its scale.
pub(super) fn json_converter() -> Result<JsonConverter, DataError> {
    JsonConverter::new(&Config::from([("schemas.enable", "false"), ("decimal.format", "NUMERIC")]))
}

/// The commands of a record, with its place among those that were put.
type Placed = (usize, Commands);

/// Writes records with commands that do not wait for each other.
#[derive(Debug)]
pub(super) struct RedisSinkTask {
    settings: SinkSettings,
    json: JsonConverter,
    nodes: Nodes,
    errant: Vec<Errant>,
    health: Health,
    /// The offsets after the last records of partitions since the last flush.
    offsets: BTreeMap<(String, i32), i64>,
}

impl RedisSinkTask {
    pub(super) fn new(settings: SinkSettings) -> Result<Self, DataError> {
        let json = json_converter()?;
        let nodes = Nodes::new(settings.access.clone(), None);
        Ok(Self { settings, json, nodes, errant: Vec::new(), health: Health::default(), offsets: BTreeMap::new() })
    }

    /// Writes all records, those of a key in their order, again while a server is out of reach.
    async fn write(&mut self, records: &[Placed]) -> Result<(), DataError> {
        let mut left: Vec<&Placed> = records.iter().collect();
        let (mut began, mut pause) = (Instant::now(), BACKOFF);
        while !left.is_empty() {
            let (written, error) = self.attempt(&left).await;
            if !written.is_empty() {
                self.health.working();
                (began, pause) = (Instant::now(), BACKOFF);
                let (mut written, mut places) = (written.into_iter().peekable(), 0..);
                left.retain(|_| places.next().is_none_or(|place| written.next_if_eq(&place).is_none()));
            }
            let Some(error) = error else { continue };
            // The next connection may lead to another server.
            self.nodes.forget();
            if !error.is_retriable() || began.elapsed() > PATIENCE {
                return Err(error);
            }
            self.health.blocked(&error);
            tracing::warn!(%error, "retrying the write to Redis in {} ms", pause.delay().as_millis());
            time::sleep(pause.advance()).await;
        }
        Ok(())
    }

    /// Sends the commands of the first records that have the same server. Returns the places of those that are done,
    /// and why others are not.
    async fn attempt(&mut self, records: &[&Placed]) -> (Vec<usize>, Option<DataError>) {
        if let Err(error) = self.nodes.learn().await {
            return (Vec::new(), Some(error));
        }
        let (node, places) = self.pipeline(records);
        let batch: Vec<&Placed> = places.iter().filter_map(|place| records.get(*place).copied()).collect();
        let mut replies = match self.send(node, &batch).await {
            Ok(replies) => replies.into_iter(),
            Err(error) => return (Vec::new(), Some(error)),
        };
        let (mut done, mut failed, mut failure) = (Vec::new(), HashSet::new(), None);
        for (index, (place, commands)) in places.into_iter().zip(batch) {
            let of_record: Vec<Reply> = replies.by_ref().take(commands.list.len()).collect();
            match of_record.iter().find_map(error) {
                // Later records of the slot are written again, too: the last one of a key has to win.
                _ if failed.contains(&commands.slot) => continue,
                None => {}
                Some(error) if commands.sample.is_none() && begins(&error, &[NO_SERIES]) => {}
                Some(error)
                    if let Some(sample) = &commands.sample
                        && begins(&error, &[KNOWN_TIME]) =>
                {
                    match self.check_stored(sample).await {
                        Ok(()) => {}
                        Err(cause) if cause.is_invalid_record() => self.errant.push(Errant { place: *place, cause }),
                        Err(error) => return (done, Some(error)),
                    }
                }
                Some(error) if is_invalid_record(self.settings.target.kind, &error) => {
                    self.errant.push(Errant { place: *place, cause: DataError::new(error) });
                }
                Some(error) => {
                    failed.insert(commands.slot);
                    failure.get_or_insert_with(|| self.nodes.refusal(error));
                    continue;
                }
            }
            done.push(index);
        }
        (done, failure)
    }

    /// Rejects a sample whose time is taken, unless the series has the same value, as after a redelivery.
    async fn check_stored(&mut self, Sample { series, time, value }: &Sample) -> Result<(), DataError> {
        let words = [b"TS.RANGE", series.as_slice(), time.as_bytes(), time.as_bytes()];
        let reply = self.nodes.run(&String::from_utf8_lossy(series), &words).await?;
        let stored = reply.as_sequence().and_then(|samples| samples.first()?.as_sequence()?.get(1));
        if stored.and_then(|stored| redis::from_redis_value_ref::<f64>(stored).ok()) == Some(*value) {
            return Ok(());
        }
        Err(DataError::invalid_record(format!(
            "the series has another sample with timestamp {time}; set its DUPLICATE_POLICY to choose between them"
        )))
    }

    /// The server of the first record, and the places of records for the same one.
    fn pipeline(&self, records: &[&Placed]) -> (usize, Vec<usize>) {
        let owner = |record: &&Placed| self.nodes.owner(record.1.slot);
        let node = records.first().map_or(0, owner);
        let (mut bytes, mut places) = (0, Vec::new());
        for (place, record) in records.iter().enumerate().filter(|(_, record)| owner(record) == node) {
            let words = record.1.list.iter().flat_map(Cmd::args_iter);
            bytes += words.map(|word| if let Arg::Simple(word) = word { word.len() } else { 0 }).sum::<usize>();
            if bytes > PIPELINE && !places.is_empty() {
                break;
            }
            places.push(place);
        }
        (node, places)
    }

    /// Sends the commands of a batch to a server, and returns a reply for each.
    async fn send(&mut self, node: usize, batch: &[&Placed]) -> Result<Vec<Reply>, DataError> {
        let (multi, exec) = (command(&[b"MULTI"]), command(&[b"EXEC"]));
        let mut commands: Vec<&Cmd> = batch.iter().flat_map(|(_, commands)| &commands.list).collect();
        if self.settings.is_transactional {
            commands.insert(0, &multi);
            commands.push(&exec);
        }
        // Otherwise each retry during a failover that is abandoned would add a copy of the batch.
        if !self.nodes.is_confirmed {
            self.nodes.confirm_primary().await?;
        }
        let replies = self.nodes.ask(node, &commands, self.settings.replicas).await?;
        self.nodes.confirm_primary().await?;
        if self.settings.is_transactional { executed(replies) } else { Ok(replies) }
    }
}

/// Whether an error reply has one of these beginnings. The rest of it can repeat the record's data.
fn begins(error: &str, beginnings: &[&str]) -> bool {
    let error = error.strip_prefix("ERR ").unwrap_or(error);
    beginnings.iter().any(|beginning| error.starts_with(beginning))
}

/// Whether an error reply is evidence about the record. Redis has no codes for most of these errors.
fn is_invalid_record(kind: Kind, error: &str) -> bool {
    // All records of a collection have the same key.
    begins(error, &["WRONGTYPE", "Existing key has wrong Redis type"]) && !kind.is_collection()
        || begins(error, &["invalid expire time", "string exceeds maximum allowed size"])
        || match kind {
            Kind::Json => begins(error, &INVALID_JSON),
            Kind::SortedSet => begins(error, &["value is not a valid float"]),
            Kind::TimeSeries => begins(error, &["TSDB: invalid", "TSDB: Timestamp"]),
            _ => false,
        }
}

/// The replies to the commands between MULTI and EXEC.
fn executed(mut replies: Vec<Reply>) -> Result<Vec<Reply>, DataError> {
    // A command that is refused before EXEC says more than EXEC itself.
    match (replies.iter().find_map(error), replies.pop()) {
        (Some(error), _) => Err(refusal(error)),
        (None, Some(Reply::Array(replies))) => Ok(replies),
        _ => Err(DataError::retriable("the server did not execute the transaction")),
    }
}

/// The key and the value with which Redis's own connector remembers its position, so that it can take over.
fn position(topic: &str, partition: i32, offset: i64) -> [String; 2] {
    let position = json!({ "topic": topic, "partition": partition, "offset": offset });
    [format!("com.redis.kafka.connect.sink.offset.{topic}.{partition}"), position.to_string()]
}

impl Sink for RedisSinkTask {
    fn open(&mut self, context: &mut SinkContext) {
        self.nodes.guard.clone_from(&context.guard);
        self.health = context.health.clone();
    }

    fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult> {
        let records = batch.records;
        Box::pin(async move {
            self.errant.clear();
            let mut writes = Vec::with_capacity(records.len());
            for (place, record) in records.iter().enumerate() {
                match commands(&self.settings.target, &self.json, &record.record) {
                    Ok(commands) => writes.extend(commands.map(|commands| (place, commands))),
                    Err(cause) => {
                        self.errant.push(Errant { place, cause });
                        // The task fails, and reads this record again.
                        if !self.settings.is_tolerant {
                            break;
                        }
                    }
                }
            }
            self.write(&writes).await?;
            self.errant.sort_by_key(|errant| errant.place);
            let failed = self.errant.first().filter(|_| !self.settings.is_tolerant);
            for record in records.into_iter().take(failed.map_or(usize::MAX, |errant| errant.place)) {
                self.offsets.insert((record.record.topic, record.partition), record.offset + 1);
            }
            Ok(Progress::default().with_rejected(std::mem::take(&mut self.errant)))
        })
    }

    fn written_before_error(&self) -> Option<usize> {
        Some(0)
    }

    fn flush(&mut self) -> Work<'_, SinkResult> {
        Box::pin(async move {
            for ((topic, partition), offset) in std::mem::take(&mut self.offsets) {
                let [key, value] = position(&topic, partition, offset);
                // Nobody needs it but Redis's own connector, and the user may lack the permission.
                if let Err(error) = self.nodes.run(&key, &[b"SET", key.as_bytes(), value.as_bytes()]).await {
                    tracing::debug!(%error, topic, partition, "failed to store the connector's offset in Redis");
                    if error.is_retriable() {
                        self.nodes.forget();
                        break;
                    }
                }
            }
            Ok(Progress::default())
        })
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::ErrorClass::{InvalidRecord, Retriable, Unclassified};

    use super::*;

    #[test]
    fn only_a_reply_about_the_record_rejects_it() {
        for (kind, reply, class) in [
            (Kind::Hash, "WRONGTYPE Operation against a key holding the wrong kind of value", InvalidRecord),
            (Kind::Json, "expected value at line 1 column 1", InvalidRecord),
            (Kind::SortedSet, "ERR value is not a valid float", InvalidRecord),
            (Kind::TimeSeries, "ERR TSDB: Timestamp is older than retention", InvalidRecord),
            (Kind::Text, "ERR invalid expire time in 'expire' command", InvalidRecord),
            (Kind::Stream, "WRONGTYPE Operation against a key holding the wrong kind of value", Unclassified),
            (Kind::Json, "ERR unknown command 'JSON.SET', with args beginning with: 'failed at line 7'", Unclassified),
            (Kind::Text, "NOPERM this user has no permissions", Unclassified),
            (Kind::Text, "ERR daily quota exceeded", Unclassified),
            (Kind::Text, "ERR max number of clients reached", Retriable),
            (Kind::Text, "OOM command not allowed", Retriable),
        ] {
            let found = if is_invalid_record(kind, reply) { InvalidRecord } else { refusal(reply.to_owned()).class };
            assert_eq!(found, class, "{reply}");
        }
    }
}
