//! What the properties ask for: [`SinkSettings`] and [`StreamSettings`].

use std::time::Duration;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};

use super::access::Access;
use super::properties as keys;

/// The property of all connectors that says whether records may fail.
const TOLERANCE: &str = "errors.tolerance";
/// The number of a task, which the connector gives to it.
pub(super) const TASK: &str = "task.id";
/// The property of all connectors with the number of their tasks.
const TASKS: &str = "tasks.max";
/// The longest time in which a read waits for entries. Acknowledgments wait for it.
const MAX_BLOCK_MS: i64 = 500;
/// The timeout of each `WAIT` with `redis.wait.timeout=0`. An unlimited one would exceed the timeout of the connection.
const WAIT_MS: i64 = 1_000;

fn is_tolerant(config: &Config) -> bool {
    config.0.get(TOLERANCE).is_some_and(|all| all.trim().eq_ignore_ascii_case("all"))
}

/// What records become.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Hash,
    Json,
    Text,
    Stream,
    List,
    Set,
    SortedSet,
    TimeSeries,
}

impl Kind {
    /// Whether all records of a topic go into one key.
    pub(super) fn is_collection(self) -> bool {
        !matches!(self, Self::Hash | Self::Json | Self::Text)
    }
}

/// Where records go.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub(super) kind: Kind,
    /// The key, or its first part. `${topic}` stands for the topic.
    pub(super) keyspace: String,
    pub(super) separator: String,
    /// Seconds after which keys expire.
    pub(super) ttl: Option<i64>,
}

/// The settings of a sink.
#[derive(Debug, Clone)]
pub(super) struct SinkSettings {
    pub(super) access: Access,
    pub(super) target: Target,
    /// Whether a batch becomes visible at once.
    pub(super) is_transactional: bool,
    /// The replicas that must have the records, and the milliseconds that they get.
    pub(super) replicas: Option<(i64, i64)>,
    /// Whether records that are refused are skipped.
    pub(super) is_tolerant: bool,
}

impl SinkSettings {
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let kind = match config.string(&keys::TYPE)?.to_ascii_uppercase().as_str() {
            "HASH" => Kind::Hash,
            "JSON" => Kind::Json,
            "STRING" => Kind::Text,
            "LIST" => Kind::List,
            "SET" => Kind::Set,
            "ZSET" => Kind::SortedSet,
            "TIMESERIES" => Kind::TimeSeries,
            _ => Kind::Stream,
        };
        let keyspace = config.string(&keys::KEYSPACE)?;
        if keyspace.is_empty() && kind.is_collection() {
            return Err(config.invalid(&keys::KEYSPACE, "required as the key of the collection"));
        }
        let is_transactional = config.boolean(&keys::TRANSACTIONS)?;
        if is_transactional && !matches!(kind, Kind::Stream | Kind::List | Kind::Set | Kind::SortedSet) {
            return Err(config.invalid(&keys::TRANSACTIONS, "only STREAM, LIST, SET and ZSET support transactions"));
        }
        if is_transactional && config.boolean(&keys::CLUSTER)? {
            return Err(
                config.invalid(&keys::TRANSACTIONS, "Redis Cluster does not support transactions across multiple keys")
            );
        }
        let wait_ms = Some(config.long(&keys::REPLICAS_TIMEOUT)?).filter(|ms| *ms > 0).unwrap_or(WAIT_MS);
        let replicas = (config.long(&keys::REPLICAS)?, wait_ms);
        let replicas = Some(replicas).filter(|(count, _)| *count > 0);
        let mut access = Access::new(config)?;
        // The server answers when the replicas have the records, or after this time.
        let wait = replicas.map_or(0, |(_, wait)| wait.unsigned_abs());
        access.timeout = access.timeout.saturating_add(Duration::from_millis(wait));
        Ok(Self {
            access,
            target: Target {
                kind,
                keyspace,
                separator: config.string(&keys::SEPARATOR)?,
                ttl: Some(config.long(&keys::TTL)?).filter(|seconds| *seconds > 0),
            },
            is_transactional,
            replicas,
            is_tolerant: is_tolerant(config),
        })
    }
}

/// The settings of a source of a stream.
#[derive(Debug, Clone)]
pub(super) struct StreamSettings {
    pub(super) access: Access,
    pub(super) stream: String,
    pub(super) topic: String,
    pub(super) group: String,
    pub(super) is_default_group: bool,
    pub(super) consumer: String,
    /// The id after which a new group begins.
    pub(super) start: String,
    /// Whether entries are acknowledged when they are in their topic, not before.
    pub(super) waits_for_topic: bool,
    pub(super) batch_size: usize,
    pub(super) block: Duration,
    /// Whether entries that a record cannot hold are skipped.
    pub(super) is_tolerant: bool,
    /// What the names of consumers have before and after the number of the task, if they have it.
    around_task: Option<(String, String)>,
    task: usize,
    tasks: usize,
}

impl StreamSettings {
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let text = |key: &ConfigKey| config.string(key);
        let stream = text(&keys::STREAM)?;
        let number = |name: &str| config.0.get(name).and_then(|number| number.trim().parse::<usize>().ok());
        let (task, consumer) = (number(TASK).unwrap_or(0), text(&keys::CONSUMER)?);
        let around_task = consumer.split_once("${task}");
        Ok(Self {
            access: Access::new(config)?,
            topic: text(&keys::TOPIC)?.replace("${stream}", &stream),
            stream,
            group: text(&keys::GROUP)?.replace("${connector}", config.0.get("name").map_or("", |name| name.trim())),
            is_default_group: !config.is_set(&keys::GROUP),
            around_task: around_task.map(|(before, after)| (before.to_owned(), after.to_owned())),
            consumer: consumer.replace("${task}", &task.to_string()),
            start: text(&keys::STREAM_OFFSET)?,
            waits_for_topic: !text(&keys::DELIVERY)?.eq_ignore_ascii_case("at-most-once"),
            batch_size: usize::try_from(config.int(&keys::BATCH_SIZE)?).unwrap_or(1),
            block: Duration::from_millis(config.long(&keys::BLOCK)?.clamp(1, MAX_BLOCK_MS).unsigned_abs()),
            is_tolerant: is_tolerant(config),
            task,
            tasks: number(TASKS).unwrap_or(1),
        })
    }

    /// Whether no other task reads the stream, so that its stored position is that of the group.
    pub(super) fn is_alone(&self) -> bool {
        self.tasks == 1
    }

    /// Whether this task looks after the entries of tasks that the connector no longer has.
    pub(super) fn is_first(&self) -> bool {
        self.task == 0
    }

    /// Whether a consumer was a task that the connector no longer has.
    pub(super) fn is_abandoned(&self, consumer: &str) -> bool {
        let Some((before, after)) = &self.around_task else { return false };
        let number = consumer.strip_prefix(before.as_str()).and_then(|rest| rest.strip_suffix(after.as_str()));
        number.and_then(|number| number.parse::<usize>().ok()).is_some_and(|number| number >= self.tasks)
    }
}

/// The settings of a source of keys.
#[derive(Debug, Clone)]
pub(super) struct KeysSettings {
    pub(super) access: Access,
    pub(super) topic: String,
    /// Which keys, with the wildcards of Redis.
    pub(super) pattern: String,
    pub(super) batch_size: usize,
    /// Whether all keys are read before those that change.
    pub(super) has_snapshot: bool,
    /// Whether keys that a record cannot hold are skipped.
    pub(super) is_tolerant: bool,
}

impl KeysSettings {
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        Ok(Self {
            access: Access::new(config)?,
            topic: config.string(&keys::KEYS_TOPIC)?,
            pattern: config.string(&keys::PATTERN)?,
            batch_size: usize::try_from(config.int(&keys::BATCH_SIZE)?).unwrap_or(1),
            has_snapshot: config.string(&keys::MODE)?.eq_ignore_ascii_case("live"),
            is_tolerant: is_tolerant(config),
        })
    }
}
