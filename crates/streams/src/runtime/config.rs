//! [`StreamsConfig`]: the properties of an application, by the names in Kafka Streams.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::config::{IsolationLevel, OffsetReset, providers};
use ottla_client::{ClientConfig, ConsumerConfig, ProducerConfig, TopicPartition};
use ottla_config::effect::{name_in_use, no_effect, refused, renamed};
use ottla_config::typed::{millis, optional};
use ottla_config::{ConfigError, Unserved, properties};
use ottla_env::memory::scaled;

use super::initial_topic::InitialTopic;
use super::throttle::Throttle;
use crate::event_time::TimeSettings;
use crate::store::StateBudget;

const JAVA: &str = "Java classes cannot be loaded";
const SERDES: &str = "serdes are specified in the topology";
const STORES: &str = "stores are specified in the topology";
const ASSIGNMENT: &str = "the coordinator assigns the tasks";
const METRICS: &str = "metrics are read with KafkaStreams::metrics";
const SOCKETS: &str = "the operating system sizes socket buffers";
const PRODUCTION: &str = "remove it: a task fails when a record cannot be written, and Java classes cannot be loaded";
const DEFAULT_PRODUCTION: &[&str] =
    &["org.apache.kafka.streams.errors.DefaultProductionExceptionHandler", "DefaultProductionExceptionHandler"];

/// Properties of Kafka Streams that the application cannot choose, or that have no effect.
const UNSERVED: &[Unserved] = &[
    renamed("cache.max.bytes.buffering", "statestore.cache.max.bytes"),
    renamed("default.deserialization.exception.handler", "deserialization.exception.handler"),
    refused(
        "acceptable.recovery.lag",
        &[],
        "set streams.acceptable.recovery.lag on the group, for example with kafka-configs",
    ),
    refused(
        "heartbeat.interval.ms",
        &[],
        "set streams.heartbeat.interval.ms on the group, for example with kafka-configs",
    ),
    refused("max.warmup.replicas", &[], "set streams.num.warmup.replicas on the group, for example with kafka-configs"),
    refused(
        "num.standby.replicas",
        &["0"],
        "set streams.num.standby.replicas on the group, for example with kafka-configs",
    ),
    refused(
        "probing.rebalance.interval.ms",
        &[],
        "set streams.task.offset.interval.ms on the group, for example with kafka-configs",
    ),
    refused(
        "rack.aware.assignment.tags",
        &[],
        "set streams.rack.aware.assignment.tags on the group, for example with kafka-configs",
    ),
    refused("session.timeout.ms", &[], "set streams.session.timeout.ms on the group, for example with kafka-configs"),
    refused("default.production.exception.handler", DEFAULT_PRODUCTION, PRODUCTION),
    refused("production.exception.handler", DEFAULT_PRODUCTION, PRODUCTION),
    refused("ensure.explicit.internal.resource.naming", &["false"], "remove it: internal topic names are not checked"),
    refused("group.protocol", &["streams"], "it must be streams: the coordinator assigns the tasks (KIP-1071)"),
    refused("processor.wrapper.class", &[], "remove it: Java classes cannot be loaded"),
    refused(
        "topology.optimization",
        &["none"],
        "remove it, and build the topology with StreamsBuilder::build_optimized",
    ),
    no_effect("allow.os.group.write.access", "state is owned by the user that runs the application"),
    no_effect("built.in.metrics.version", METRICS),
    no_effect("default.client.supplier", JAVA),
    no_effect("default.dsl.store", STORES),
    no_effect("default.key.serde", SERDES),
    no_effect("default.timestamp.extractor", "timestamp extractors are specified in the topology"),
    no_effect("default.value.serde", SERDES),
    no_effect("dsl.store.suppliers.class", STORES),
    no_effect("enable.metrics.push", METRICS),
    no_effect("log.summary.interval.ms", "threads log changes as they occur"),
    no_effect("metric.reporters", JAVA),
    no_effect("metrics.", METRICS),
    no_effect("rack.aware.assignment.", ASSIGNMENT),
    no_effect("receive.buffer.bytes", SOCKETS),
    no_effect("rocksdb.config.setter", JAVA),
    no_effect("send.buffer.bytes", SOCKETS),
    no_effect("task.assignor.class", ASSIGNMENT),
    no_effect("upgrade.from", "there is no earlier version"),
    no_effect(
        "windowstore.changelog.additional.retention.ms",
        "changelogs retain windows until they expire in their stores",
    ),
];

/// The names of [`StreamsConfig::group_instance_id`].
const INSTANCE_ID: [&str; 3] = ["group.instance.id", "consumer.group.instance.id", "main.consumer.group.instance.id"];

/// Time between two commits with `at_least_once`.
const COMMIT_INTERVAL: Duration = Duration::from_secs(30);
/// Time between two commits with `exactly_once_v2`: readers wait for them.
const COMMIT_INTERVAL_EXACTLY_ONCE: Duration = Duration::from_millis(100);

/// `batch.size` of a thread's producer. A thread writes the output of one task after another, and five batches of a
/// partition are in flight at most.
const PRODUCER_BATCH_BYTES: &str = "262144";

/// How often a record takes effect (`processing.guarantee`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ProcessingGuarantee {
    /// After a failure, records since the last commit are processed again.
    #[default]
    AtLeastOnce,
    /// Output, changelogs and offsets are committed in one transaction.
    ExactlyOnceV2,
}

/// How long a task waits for records of an empty partition before it processes those of the others
/// (`max.task.idle.ms`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TaskIdle {
    /// It does not wait (-1).
    Disabled,
    /// It waits for records that the broker has, then for this time.
    For(Duration),
}

properties! {
    /// The properties of an application, by the names in Kafka Streams.
    pub struct StreamsConfig {
        /// The connection to the cluster.
        pub client: ClientConfig = ClientConfig { client_id: String::new(), ..ClientConfig::default() },
        /// `client.tag.*`: tags by which the coordinator spreads standby tasks.
        pub client_tags: BTreeMap<String, String> = BTreeMap::new(),
        /// `topic.*`: configuration of internal topics.
        pub topic_configs: BTreeMap<String, String> = BTreeMap::new(),
        /// What the state takes of disk and memory, together with that of other applications.
        pub state_budget: StateBudget = StateBudget::default(),
        /// Where the application begins in sources that start at their end, if it was planned before it runs. Without
        /// an offset it begins at the end that a partition has when its task starts.
        pub latest_offsets: BTreeMap<TopicPartition, i64> = BTreeMap::new(),
        /// `main.consumer.group.instance.id`: a name that survives restarts. Threads add their numbers to it. The
        /// instance gets its tasks back if it returns before its session is over.
        pub group_instance_id: Option<String> = None,
        /// Whether `KafkaStreams::event_time` is updated even without `watermark.enable`.
        #[doc(hidden)]
        pub reports_event_time: bool = false,
        /// The source topics at the time of `latest_offsets`.
        #[doc(hidden)]
        pub initial_topics: BTreeMap<String, InitialTopic> = BTreeMap::new(),
        /// Whether repartition topics keep their partition counts when those of the sources change.
        #[doc(hidden)]
        pub keeps_internal_partitions: bool = false,
        /// Whether windows that emit on close also close by the timestamps of other partitions. No processor before
        /// them may hold records back or lower their timestamps, except for a stream-stream join.
        #[doc(hidden)]
        pub closes_across_partitions: bool = false,
        /// With `watermark.future.ignore`, whether a task with ordered input closes windows by its stream time until it
        /// meets a record from the future.
        #[doc(hidden)]
        pub prefers_stream_time: bool = false,
        /// An output topic whose `retention.ms` counts from the time of the write, even for old timestamps.
        #[doc(hidden)]
        pub retained_output: Option<String> = None,
        /// Limits what the application writes, and makes the writers of repartition topics wait for their readers.
        #[doc(hidden)]
        pub throttle: Option<Arc<Throttle>> = None,
        overrides: Vec<(Client, String, String)> = Vec::new(),
    }
    "application.id": String = none, High => application_id: String,
        "The group ID, and the prefix for internal topic names. Required.";
    "application.server": String = "", Low => application_server: Option<(String, u16)> as endpoint,
        "The `HOST:PORT` to which other instances send interactive queries for this instance.";
    "buffered.records.per.partition": Int = "1000" where AtLeast(1), Low => buffered_records_per_partition: usize,
        "A partition is paused while it has more than this number of buffered records.";
    "commit.interval.ms": Long = none where AtLeast(0), Low => commit_interval: Option<Duration> as interval,
        "Interval between commits. Defaults to 30000, or 100 with `exactly_once_v2` because consumers must wait for each commit.";
    "deserialization.exception.handler": Class = "LogAndFailExceptionHandler", Medium => skips_unreadable_records: bool as skips,
        "With `LogAndContinueExceptionHandler`, tasks skip records that cannot be deserialized.";
    "processing.exception.handler": Class = "LogAndFailProcessingExceptionHandler", Medium => skips_failing_records: bool as skips,
        "With `LogAndContinueProcessingExceptionHandler`, tasks skip records that cause a processor to fail.";
    "errors.dead.letter.queue.topic.name": String = none, Medium => dead_letter_queue: Option<String> as optional,
        "The topic for records that tasks cannot process.";
    "max.task.idle.ms": Long = "0" where AtLeast(-1), Medium => max_task_idle: TaskIdle as idle,
        "How long a task waits for records on an empty partition after it has caught up with the broker; -1 disables waiting.";
    "num.stream.threads": Int = "1" where AtLeast(1), Medium => num_stream_threads: usize,
        "The number of threads that process records.";
    "poll.ms": Long = "100" where AtLeast(0), Low => poll: Duration as millis,
        "The maximum time to wait for records.";
    "processing.guarantee": String = "at_least_once" where ExactlyOneOf(&["at_least_once", "exactly_once_v2"]), Medium => processing_guarantee: ProcessingGuarantee as guarantee,
        "The processing guarantee: at least once or exactly once.";
    "repartition.purge.interval.ms": Long = "30000" where AtLeast(0), Low => repartition_purge_interval: Duration as millis,
        "How often processed records of repartition topics are deleted.";
    "replication.factor": Int = "-1" where AtLeast(-1), High => replication_factor: Option<i16> as replicas,
        "Replication factor of internal topics; -1 for the broker default.";
    "statestore.cache.max.bytes": Long = "0" where AtLeast(0), Medium => statestore_cache_max_bytes: usize,
        "Size of the cache, across all threads, that buffers table updates until the next commit forwards the latest update for each key. With 0, every update is forwarded immediately.";
    "state.cleanup.delay.ms": Long = "600000" where AtLeast(0), Low => state_cleanup_delay: Duration as millis,
        "The delay before on-disk stores are deleted after their task has moved to another instance.";
    "state.dir": String = none, High => state_dir: Option<String> as optional,
        "The directory for on-disk stores, with a subdirectory for each application. By default, stores are kept in memory.";
    "task.timeout.ms": Long = "300000" where AtLeast(0), Medium => task_timeout: Duration as millis,
        "How long a task retries after transient errors before it fails.";
    "watermark.enable": Boolean = "false", Medium => watermark_enable: bool,
        "Closes a window only after every source partition has passed it, so that repartitioning makes no record late.";
    "watermark.idle.ms": Long = "30000" where AtLeast(0), Low => watermark_idle: Duration as millis,
        "A source partition that is fully processed and receives no record for this long no longer holds the watermark back.";
    "watermark.future.ms": Long = "3600000" where AtLeast(0), Low => watermark_future: Duration as millis,
        "A record whose timestamp is further ahead of the wall clock is counted as a future record.";
    "watermark.future.ignore": Boolean = "false", Low => watermark_future_ignore: bool,
        "Processes future records without advancing the watermark, so that they close no windows. Requires `watermark.enable`.";
}

/// The clients of an application.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Client {
    /// All that have the property.
    All,
    Producer,
    /// All consumers.
    Consumer,
    MainConsumer,
    RestoreConsumer,
    GlobalConsumer,
}

impl Client {
    const PREFIXES: [(&str, Self); 5] = [
        ("producer.", Self::Producer),
        ("consumer.", Self::Consumer),
        ("main.consumer.", Self::MainConsumer),
        ("restore.consumer.", Self::RestoreConsumer),
        ("global.consumer.", Self::GlobalConsumer),
    ];
}

impl StreamsConfig {
    /// The properties of an application with this id.
    #[must_use]
    pub fn new(application_id: &str) -> Self {
        Self { application_id: application_id.to_owned(), ..Self::default() }
    }

    /// Properties that the application cannot choose, or that have no effect.
    pub const UNSERVED: &'static [Unserved] = UNSERVED;

    /// Sets a property.
    ///
    /// # Errors
    /// When the property is unknown or refused, or its value is invalid.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        let value = value.trim();
        let Some(name) = name_in_use(&[UNSERVED], name, value)? else { return Ok(()) };
        match self.set_field(name, value)? {
            Some(_) => Ok(()),
            None => self.set_other(name, value),
        }
    }

    /// Sets properties, and resolves references such as `${env:PASSWORD}` with the `config.providers` among them.
    /// Use [`Self::set`] for untrusted properties, because providers read files and environment variables.
    ///
    /// # Errors
    /// Those of [`Self::set`], and when a reference cannot be resolved.
    pub fn set_with_providers(
        &mut self,
        properties: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Result<(), ConfigError> {
        providers::set_all(properties, |name, value| self.set(name, value))
    }

    fn set_other(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        if let Some(tag) = name.strip_prefix("client.tag.") {
            self.client_tags.insert(tag.to_owned(), value.to_owned());
            return Ok(());
        }
        if let Some(config) = name.strip_prefix("topic.") {
            self.topic_configs.insert(config.to_owned(), value.to_owned());
            return Ok(());
        }
        if INSTANCE_ID.contains(&name) {
            self.group_instance_id = Some(value.to_owned()).filter(|id| !id.is_empty());
            return Ok(());
        }
        for (prefix, client) in Client::PREFIXES {
            let Some(own) = name.strip_prefix(prefix) else { continue };
            // The producer has its own connections, and passes this timeout with each request.
            let is_separate = client == Client::Producer && own == "request.timeout.ms";
            if ClientConfig::names().contains(&own) && !is_separate {
                let cause = format!("{name} cannot be set: all clients of the application share {own}");
                return Err(ConfigError::Conflict(cause));
            }
            if let Some(cause) = fixed(client, own) {
                return Err(ConfigError::Conflict(format!("{name} cannot be set: {cause}")));
            }
            match client {
                Client::Producer => ProducerConfig::default().set(own, value)?,
                _ => ConsumerConfig::default().set(own, value)?,
            }
            self.overrides.push((client, own.to_owned(), value.to_owned()));
            return Ok(());
        }
        if self.set_of_clients(name, value)? {
            return Ok(());
        }
        self.client.set(name, value).map_err(|error| error.of_program(name, &[Self::ROWS]))
    }

    /// Sets a property without a prefix for all clients that have it. Returns whether any has.
    fn set_of_clients(&mut self, name: &str, value: &str) -> Result<bool, ConfigError> {
        if ClientConfig::names().contains(&name) {
            return Ok(false);
        }
        let owners = [(Client::Producer, ProducerConfig::names()), (Client::Consumer, ConsumerConfig::names())];
        let owners = owners.iter().filter(|(_, names)| names.contains(&name)).map(|(client, _)| *client);
        let owners: Vec<Client> = owners.collect();
        for client in &owners {
            if let Some(cause) = fixed(*client, name) {
                return Err(ConfigError::Conflict(format!("{name} cannot be set: {cause}")));
            }
            match client {
                Client::Producer => ProducerConfig::default().set(name, value)?,
                _ => ConsumerConfig::default().set(name, value)?,
            }
        }
        if !owners.is_empty() {
            self.overrides.push((Client::All, name.to_owned(), value.to_owned()));
        }
        Ok(!owners.is_empty())
    }

    /// The properties that were set for a client: those for it alone go before those for others too.
    fn overrides<'a>(&'a self, of: &'a [Client], names: &'a [&str]) -> impl Iterator<Item = (&'a str, &'a str)> {
        let of_client = move |wanted: &'a Client| {
            let those = self.overrides.iter().filter(move |(client, name, _)| {
                client == wanted && (*client != Client::All || names.contains(&name.as_str()))
            });
            those.map(|(_, name, value)| (name.as_str(), value.as_str()))
        };
        of.iter().flat_map(of_client)
    }

    /// Checks what a single property does not show.
    ///
    /// # Errors
    /// When there is no `application.id`, or it cannot begin the name of a topic.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        if self.application_id.is_empty() {
            return Err(ConfigError::Conflict(
                "application.id is missing: it specifies the application's group".into(),
            ));
        }
        if let Some(wrong) = self.application_id.chars().find(|c| !is_legal(*c)) {
            let id = &self.application_id;
            return Err(ConfigError::Conflict(format!(
                "application.id `{id}` contains `{wrong}`: topic names may contain only letters, digits, `.`, `_` and `-`"
            )));
        }
        if self.watermark_future_ignore && !self.watermark_enable {
            return Err(ConfigError::Conflict("watermark.future.ignore=true requires watermark.enable=true".into()));
        }
        let (producer, commit_interval) =
            (self.producer(self.is_exactly_once().then_some("id"))?, self.commit_interval());
        if self.is_exactly_once() && producer.transaction_timeout < commit_interval {
            let (timeout, interval) = (producer.transaction_timeout.as_millis(), commit_interval.as_millis());
            return Err(ConfigError::Conflict(format!(
                "commit.interval.ms={interval} exceeds producer.transaction.timeout.ms={timeout}: every transaction would time out"
            )));
        }
        producer.validate()
    }

    /// `commit.interval.ms`. The default depends on `processing.guarantee`.
    #[must_use]
    pub fn commit_interval(&self) -> Duration {
        let default = if self.is_exactly_once() { COMMIT_INTERVAL_EXACTLY_ONCE } else { COMMIT_INTERVAL };
        self.commit_interval.unwrap_or(default)
    }

    pub(crate) fn time_settings(&self, has_windows: bool) -> TimeSettings {
        let ignores_future = self.watermark_future_ignore;
        let future = if has_windows || ignores_future { self.watermark_future } else { Duration::MAX };
        TimeSettings { has_watermarks: self.watermark_enable, future_ms: crate::window::millis(future), ignores_future }
    }

    pub(crate) fn is_exactly_once(&self) -> bool {
        self.processing_guarantee == ProcessingGuarantee::ExactlyOnceV2
    }

    /// `max.poll.interval.ms` of the main consumer: the longest time that a thread works on records.
    pub(crate) fn max_poll_interval(&self) -> Result<Duration, ConfigError> {
        Ok(self.main_consumer()?.max_poll_interval)
    }

    /// Whether a property sets the producer's `buffer.memory`.
    pub(crate) fn sets_buffer_memory(&self) -> bool {
        const NAME: &str = "buffer.memory";
        self.overrides(&[Client::All, Client::Producer], &[NAME]).any(|(name, _)| name == NAME)
    }

    /// The properties of a thread's producer.
    pub(crate) fn producer(&self, transactional_id: Option<&str>) -> Result<ProducerConfig, ConfigError> {
        let mut config = ProducerConfig { client: self.client.clone(), ..ProducerConfig::default() };
        let full_buffer = config.buffer_memory;
        config.buffer_memory = scaled(full_buffer);
        config.set("linger.ms", "100")?;
        config.set("batch.size", PRODUCER_BATCH_BYTES)?;
        if let Some(id) = transactional_id {
            config.set("transactional.id", id)?;
            // Restoration of a task waits for an open transaction of its last owner.
            config.set("transaction.timeout.ms", "10000")?;
        }
        for (name, value) in self.overrides(&[Client::All, Client::Producer], &ProducerConfig::names()) {
            config.set(name, value)?;
        }
        // A reduced default buffer must still hold the largest record.
        if config.buffer_memory == scaled(full_buffer) {
            config.buffer_memory = config.buffer_memory.max(config.max_request_size.min(full_buffer));
        }
        Ok(config)
    }

    /// The properties of the consumer that reads the sources of tasks.
    pub(crate) fn main_consumer(&self) -> Result<ConsumerConfig, ConfigError> {
        self.consumer(Client::MainConsumer)
    }

    /// The properties of the consumer that reads changelogs.
    pub(crate) fn restore_consumer(&self) -> Result<ConsumerConfig, ConfigError> {
        self.consumer(Client::RestoreConsumer)
    }

    /// The properties of the consumer that reads the topics of global stores.
    pub(crate) fn global_consumer(&self) -> Result<ConsumerConfig, ConfigError> {
        self.consumer(Client::GlobalConsumer)
    }

    fn consumer(&self, client: Client) -> Result<ConsumerConfig, ConfigError> {
        let mut config = ConsumerConfig {
            client: self.client.clone(),
            enable_auto_commit: false,
            // A deleted source must not come back empty, with the default partition count.
            allow_auto_create_topics: false,
            max_poll_records: 1000,
            // In the output and in stores, an aborted record would look valid.
            isolation_level: IsolationLevel::ReadCommitted,
            auto_offset_reset: OffsetReset::Earliest,
            ..ConsumerConfig::default()
        };
        config.fetch_max_bytes = scaled(config.fetch_max_bytes as usize) as i32;
        for (name, value) in self.overrides(&[Client::All, Client::Consumer, client], &ConsumerConfig::names()) {
            config.set(name, value)?;
        }
        if self.is_exactly_once() && config.isolation_level != IsolationLevel::ReadCommitted {
            return Err(ConfigError::Conflict("exactly_once_v2 requires isolation.level=read_committed".into()));
        }
        if client != Client::MainConsumer {
            // `consumer.auto.offset.reset` is about sources: a store needs the whole topic.
            config.auto_offset_reset = OffsetReset::Earliest;
        }
        Ok(config)
    }
}

/// Why the application cannot choose a property of its clients.
fn fixed(client: Client, name: &str) -> Option<&'static str> {
    match (client, name) {
        (Client::Producer, "transactional.id" | "enable.idempotence") => {
            Some("it is determined by processing.guarantee")
        }
        (Client::Producer, _) => None,
        (_, "enable.auto.commit") => Some("commits are controlled by commit.interval.ms"),
        (_, "group.id") => Some("application.id is used as the group ID"),
        (Client::RestoreConsumer | Client::GlobalConsumer, "group.instance.id") => {
            Some("only the main consumer is a member of the group")
        }
        (Client::RestoreConsumer | Client::GlobalConsumer, "auto.offset.reset") => {
            Some("a store must read the entire topic")
        }
        _ => None,
    }
}

fn interval(text: &str) -> Result<Option<Duration>, &'static str> {
    if text.is_empty() { Ok(None) } else { millis(text).map(Some) }
}

fn idle(text: &str) -> Result<TaskIdle, &'static str> {
    if text == "-1" { Ok(TaskIdle::Disabled) } else { millis(text).map(TaskIdle::For) }
}

fn replicas(text: &str) -> Result<Option<i16>, &'static str> {
    match text.parse::<i16>() {
        Ok(-1) => Ok(None),
        Ok(factor) if factor > 0 => Ok(Some(factor)),
        _ => Err("expected a number greater than 0, or -1 for the broker default"),
    }
}

fn endpoint(text: &str) -> Result<Option<(String, u16)>, &'static str> {
    if text.is_empty() {
        return Ok(None);
    }
    let parts = text.rsplit_once(':').and_then(|(host, port)| Some((host.to_owned(), port.parse().ok()?)));
    parts.filter(|(host, _)| !host.is_empty()).map(Some).ok_or("expected host:port")
}

/// Whether a handler skips the record, by the end of the name of Kafka's class.
fn skips(text: &str) -> Result<bool, &'static str> {
    let class = text.rsplit('.').next().unwrap_or_default();
    let is = |beginning| class.starts_with(beginning) && class.ends_with("ExceptionHandler");
    match (is("LogAndContinue"), is("LogAndFail")) {
        (false, false) => Err("expected a Kafka Streams LogAndContinue... or LogAndFail...ExceptionHandler"),
        (continues, _) => Ok(continues),
    }
}

fn guarantee(text: &str) -> Result<ProcessingGuarantee, &'static str> {
    match text {
        "exactly_once_v2" => Ok(ProcessingGuarantee::ExactlyOnceV2),
        _ => Ok(ProcessingGuarantee::AtLeastOnce),
    }
}

#[cfg(test)]
mod tests;
