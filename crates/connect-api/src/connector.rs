//! The traits of connectors. A [`Plugin`] makes a [`Connector`], which divides its work among tasks; the plugin makes
//! those too.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use ottla_schemas::json::Json;

use crate::config::{Config, ConfigKey, InvalidConfig, Unserved, effect};
use crate::data::Record;
use crate::position::CompactRecord;
use crate::sink::Sink;
use crate::{DataError, Health, History, HistoryTopic, Work};

/// The direction of a connector.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// From a system into topics.
    Source,
    /// From topics into a system.
    Sink,
}

/// A place in the source system, or a position there: what the connector likes, as JSON.
pub type SourceKey = BTreeMap<String, Json>;

/// A record from the source system. The worker writes none whose topic is empty, and stores its position all the same:
/// so a task tells that it has passed a part of the source without records.
#[derive(Debug, Clone, PartialEq)]
pub struct SourceRecord {
    /// The part of the system that it comes from, such as a file.
    pub source_partition: SourceKey,
    /// The position after it, from which another task goes on. It may be empty: then the worker stores that of a later
    /// record.
    pub source_offset: SourceKey,
    /// The record.
    pub record: Record,
}

/// The [`SourceRecord::source_offset`] that makes the worker delete the offset of the record's source partition.
/// Like any offset, it takes effect after the preceding records have been written.
#[doc(hidden)]
#[must_use]
pub fn offset_tombstone() -> &'static SourceKey {
    static TOMBSTONE: std::sync::LazyLock<SourceKey> =
        std::sync::LazyLock::new(|| [("ottla.tombstone".to_owned(), Json::Null)].into());
    &TOMBSTONE
}

/// A record of a topic.
#[derive(Debug, Clone, PartialEq)]
pub struct SinkRecord {
    /// The record.
    pub record: Record,
    /// Partition that it was read from.
    pub partition: i32,
    /// Offset.
    pub offset: i64,
}

/// The topic of consecutive records, before transformations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    /// The name of the topic.
    pub topic: Arc<str>,
    /// Changes when the topic is recreated. `None` if the cluster has no topic IDs.
    pub topic_id: Option<String>,
    /// The number of records.
    pub records: usize,
}

/// The offset of the next record to read, by topic and partition.
pub type Offsets = BTreeMap<(String, i32), i64>;

/// A record that the target system refuses (KIP-610).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Errant {
    /// Its index among the records that were [pending](crate::sink::Progress::pending) before the call, followed by
    /// those of the call's batch.
    pub place: usize,
    /// The cause.
    pub cause: DataError,
}

/// A class of connectors.
pub trait Plugin: Debug + Send + Sync {
    /// The name in `connector.class`: that of Kafka's Java class where there is one.
    fn class(&self) -> &'static str;
    /// The direction.
    fn direction(&self) -> Direction;
    /// The properties, beside those of every connector.
    fn properties(&self) -> &'static [ConfigKey];
    /// The beginnings of properties that have a name in them, such as that of a table.
    fn prefixes(&self) -> &'static [&'static str] {
        &[]
    }
    /// Properties of the Java class that are refused, or have no effect.
    fn unserved(&self) -> &'static [Unserved] {
        &[]
    }
    /// Whether the connector has a property.
    fn has(&self, name: &str) -> bool {
        self.properties().iter().any(|key| key.name == name)
            || self.prefixes().iter().any(|prefix| name.starts_with(prefix))
    }
    /// The properties of a configuration that the connector refuses. Their values may be secrets.
    fn refused(&self, config: &Config) -> Vec<InvalidConfig> {
        let unserved = config.0.iter().filter(|(name, _)| !self.has(name));
        let refused = unserved.filter_map(|(name, value)| {
            let advice = effect::find(self.unserved(), name)?.advice(value)?;
            Some(InvalidConfig { name: name.clone(), value: Some("[hidden]".to_owned()), cause: advice.to_owned() })
        });
        refused.collect()
    }
    /// What is wrong with a configuration beyond its single values.
    fn check(&self, config: &Config) -> Vec<InvalidConfig> {
        let _ = config;
        Vec::new()
    }
    /// Tries the login of a configuration whose values are right, before the worker takes it. Returns what the original
    /// refuses then. The worker gives it a few seconds.
    fn login<'a>(&'a self, config: &'a Config) -> Work<'a, Vec<InvalidConfig>> {
        let _ = config;
        Box::pin(async { Vec::new() })
    }
    /// Whether a source connector sends each record once if its positions are stored in the transactions of the records
    /// (KIP-618). `None` if the original does not tell.
    fn exactly_once(&self, config: &Config) -> Option<bool> {
        let _ = config;
        None
    }
    /// Checks the connector's stored offsets, as pairs of source partition and offset, before a source task with this
    /// configuration starts. An error fails the task without an automatic restart. It reports an offset that the task
    /// would miss or misread because its source has been renamed.
    fn check_offsets(&self, task: &Config, stored: &[(SourceKey, SourceKey)]) -> Result<(), DataError> {
        let _ = (task, stored);
        Ok(())
    }
    /// Whether the tasks of a source connector say where transactions end, in [`SourceTask::boundary`].
    fn defines_transactions(&self, config: &Config) -> bool {
        let _ = config;
        false
    }
    /// The class of the converter for keys, values and headers, unless the connector's configuration names one.
    /// `None` selects the worker's converters.
    fn default_converter(&self) -> Option<&'static str> {
        None
    }
    /// Recognizes the records of a source connector that are the changes of a table's rows. The worker creates their
    /// topics with compaction, so that retention deletes no current row, and never skips a record for lacking a key.
    fn row_changes(&self, config: &Config) -> Option<fn(&Record) -> bool> {
        let _ = config;
        None
    }
    /// The files and directories on the worker's machine that a connector with this configuration uses.
    fn files(&self, config: &Config) -> Vec<String> {
        let _ = config;
        Vec::new()
    }
    /// The properties that name a server without a URL, each with that of its port. The worker finds URLs by itself.
    fn servers(&self) -> &'static [(&'static str, &'static str)] {
        &[]
    }
    /// Makes a connector of a configuration that was checked. By default, as many tasks as `tasks.max` says have it.
    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(SameTasks::many(config)))
    }
    /// Makes a task. Every source connector defines it.
    fn source_task(&self, config: Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        let _ = (config, offsets);
        Err(DataError::new(format!("{} has no source tasks", self.class())))
    }
    /// Makes a task. Every sink connector defines it.
    fn sink(&self, config: Config) -> Result<Box<dyn Sink>, DataError> {
        let _ = config;
        Err(DataError::new(format!("{} has no sink tasks", self.class())))
    }
}

/// A running connector.
pub trait Connector: Debug + Send {
    /// The configurations of at most `max` tasks.
    fn task_configs(&mut self, max: usize) -> Work<'_, Result<Vec<Config>, DataError>>;
    /// Ends when the tasks need other configurations. The future may be dropped and asked for again.
    fn changed(&mut self) -> Work<'_, ()> {
        Box::pin(std::future::pending())
    }
}

/// A connector whose tasks have its own configuration.
#[derive(Debug)]
pub struct SameTasks {
    config: Config,
    most: usize,
}

impl SameTasks {
    /// One task, whatever `tasks.max` says.
    #[must_use]
    pub fn one(config: Config) -> Self {
        Self { config, most: 1 }
    }

    /// As many tasks as `tasks.max` says.
    #[must_use]
    pub fn many(config: Config) -> Self {
        Self { config, most: usize::MAX }
    }
}

impl Connector for SameTasks {
    fn task_configs(&mut self, max: usize) -> Work<'_, Result<Vec<Config>, DataError>> {
        Box::pin(async move { Ok(vec![self.config.clone(); max.min(self.most)]) })
    }
}

/// A connector whose tasks have its configuration, and a number each from 0 on.
#[derive(Debug)]
pub struct NumberedTasks {
    config: Config,
    name: &'static str,
}

impl NumberedTasks {
    /// As many tasks as `tasks.max` says. The property `name` has the number.
    #[must_use]
    pub fn new(config: Config, name: &'static str) -> Self {
        Self { config, name }
    }
}

impl Connector for NumberedTasks {
    fn task_configs(&mut self, max: usize) -> Work<'_, Result<Vec<Config>, DataError>> {
        let numbered = |number: usize| {
            let mut config = self.config.clone();
            config.0.insert(self.name.to_owned(), number.to_string());
            config
        };
        let configs = (0..max).map(numbered).collect();
        Box::pin(async { Ok(configs) })
    }
}

/// What the worker keeps for a source connector: the offsets, and topics of its own.
pub trait OffsetReader: Debug + Send + Sync {
    /// The position of a partition of the source; `None` before the first record.
    fn offset<'a>(&'a self, partition: &'a SourceKey) -> Work<'a, Result<Option<SourceKey>, DataError>>;
    /// The source partitions that have an offset.
    #[doc(hidden)]
    fn stored_partitions(&self) -> Work<'_, Result<Vec<SourceKey>, DataError>> {
        Box::pin(async { Ok(Vec::new()) })
    }
    /// Opens a topic that the connector keeps for itself; `None` if there are no topics.
    fn history(&self, topic: HistoryTopic) -> Work<'_, Result<Option<Box<dyn History>>, DataError>> {
        let _ = topic;
        Box::pin(async { Ok(None) })
    }
}

/// Limits that a worker sets for its connectors.
pub trait Guard: Debug + Send + Sync {
    /// Refuses a server that the configuration of a connector does not name, such as another node of a cluster.
    fn check<'a>(&'a self, host: &'a str, port: u16) -> Work<'a, Result<(), DataError>>;
    /// Refuses a local file that another server names, such as the location of a table in a catalog.
    fn check_file(&self, path: &str) -> Result<(), DataError> {
        let _ = path;
        Ok(())
    }
}

/// What happens to an open transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Boundary {
    /// Further records belong to it.
    #[default]
    None,
    /// Its records become visible.
    Commit,
    /// Its records are dropped. The task goes on after them.
    Abort,
}

/// Reads from the source system.
pub trait SourceTask: Debug + Send {
    /// Takes the guard that the task asks before it uses servers which others have named. It comes before the first
    /// poll.
    fn guard(&mut self, guard: Arc<dyn Guard>) {
        let _ = guard;
    }
    /// The handle through which the task reports its retries. The worker asks for it once.
    #[doc(hidden)]
    fn health(&self) -> Health {
        Health::default()
    }
    /// The next records, or none after a while. The future may be dropped without losing records.
    fn poll(&mut self) -> Work<'_, Result<Vec<SourceRecord>, DataError>>;
    /// As [`Self::poll`], with positions that records can share. The worker calls this method.
    #[doc(hidden)]
    fn poll_compact(&mut self) -> Work<'_, Result<Vec<CompactRecord>, DataError>> {
        let polling = self.poll();
        Box::pin(async move { Ok(polling.await?.into_iter().map(CompactRecord::from).collect()) })
    }
    /// What happens to the transaction with the records of the last poll, for `transaction.boundary=connector`.
    fn boundary(&mut self) -> Boundary {
        Boundary::None
    }
    /// Whether the offsets should be stored after the last poll, without waiting for the commit interval.
    #[doc(hidden)]
    fn wants_commit(&self) -> bool {
        false
    }
    /// Whether the error of the last poll stays until a user helps: the source lacks what follows the position, for
    /// example. The worker does not start the task again by itself then.
    fn needs_user(&self) -> bool {
        false
    }
    /// A record is in its topic, at this offset there. The worker reports the records of a partition in order, between
    /// two polls, and may leave out those without a position in the source.
    fn written(&mut self, source_partition: &SourceKey, source_offset: &SourceKey, offset: i64) {
        let _ = (source_partition, source_offset, offset);
    }
    /// A record that has an offset is in its topic for good, or was skipped, and those before it, too. The worker
    /// reports it between two polls, before it stores the offset.
    fn settled(&mut self, source_partition: &SourceKey, source_offset: &SourceKey) {
        let _ = (source_partition, source_offset);
    }
    /// The records of all polls until now are in their topics, and their offsets are stored.
    fn committed(&mut self) -> Work<'_, Result<(), DataError>> {
        Box::pin(async { Ok(()) })
    }
    /// The worker has stored a position: the records of the partition up to there are in their topics, or were skipped.
    fn stored(&mut self, source_partition: &SourceKey, source_offset: &SourceKey) {
        let _ = (source_partition, source_offset);
    }
    /// The task is not polled again: it closes its connections, and undoes what nobody needs after it.
    fn stop(&mut self) -> Work<'_, ()> {
        Box::pin(async {})
    }
}
