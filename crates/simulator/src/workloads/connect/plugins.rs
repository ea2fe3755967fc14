//! A source that reads the change log, and a sink that upserts its rows.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::config::{Config, ConfigKey};
use ottla_connect_api::connector::{
    Connector, Direction, NumberedTasks, OffsetReader, Plugin, SinkRecord, SourceKey, SourceRecord, SourceTask,
};
use ottla_connect_api::data::{Data, Record, Value};
use ottla_connect_api::sink::{Progress, Sink, SinkBatch, SinkResult};
use ottla_connect_api::{DataError, Work};
use ottla_connect_worker::runtime::Plugins;
use ottla_env::{sim, time};
use serde_json::json;

use super::database::{Database, Instance, SHARDS, upsert};
use crate::laws::Law;

pub(super) const TOPIC: &str = "changes";

/// How the sinks of a run write.
#[derive(Debug, Clone, Copy)]
pub(super) struct Writes {
    /// The time until a write commits. A canceled write has no effect.
    pub(super) latency: Duration,
    /// A task buffers records until it has this many, or is flushed.
    pub(super) batch: usize,
}

#[derive(Debug, Clone, Copy)]
struct Class {
    direction: Direction,
    database: &'static Database,
    writes: Writes,
}

pub(super) fn all(database: &'static Database, writes: Writes) -> Plugins {
    let class = |direction| Box::leak(Box::new(Class { direction, database, writes })) as &dyn Plugin;
    Plugins(vec![class(Direction::Source), class(Direction::Sink)].leak())
}

fn number(config: &Config, name: &str) -> usize {
    config.0[name].parse().expect("a number")
}

impl Plugin for Class {
    fn class(&self) -> &'static str {
        if self.direction == Direction::Source { "ChangeSource" } else { "UpsertSink" }
    }

    fn direction(&self) -> Direction {
        self.direction
    }

    fn properties(&self) -> &'static [ConfigKey] {
        &[]
    }

    fn prefixes(&self) -> &'static [&'static str] {
        &["test."]
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(NumberedTasks::new(config, "test.task")))
    }

    fn source_task(&self, config: Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        let shards = (number(&config, "test.task")..SHARDS).step_by(number(&config, "tasks.max"));
        let next = shards.map(|shard| (shard, None)).collect();
        Ok(Box::new(Source { connection: Connection::new(self.database, &config), offsets, next }))
    }

    fn sink(&self, config: Config) -> Result<Box<dyn Sink>, DataError> {
        Ok(Box::new(UpsertSink {
            connection: Connection::new(self.database, &config),
            writes: self.writes,
            buffer: Vec::new(),
            last_writes: BTreeMap::new(),
        }))
    }
}

/// Registers a task with the database for as long as it exists.
#[derive(Debug)]
struct Connection {
    database: &'static Database,
    instance: Instance,
}

impl Connection {
    fn new(database: &'static Database, config: &Config) -> Self {
        let (task, variant) = (number(config, "test.task"), number(config, "test.variant"));
        let instance = Instance { connector: config.0["name"].clone(), task, variant, host: sim::place().0 };
        database.instances.lock().push(instance.clone());
        Self { database, instance }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let mut instances = self.database.instances.lock();
        let index = instances.iter().position(|instance| *instance == self.instance).expect("registered");
        instances.remove(index);
    }
}

#[derive(Debug)]
struct Source {
    connection: Connection,
    offsets: Arc<dyn OffsetReader>,
    /// The next change of each shard, once its stored offset has been read.
    next: BTreeMap<usize, Option<u64>>,
}

fn key(number: impl ToString) -> SourceKey {
    serde_json::from_value(json!({ "number": number.to_string() })).expect("an object")
}

fn record(shard: usize, change: u64) -> SourceRecord {
    let record = Record {
        topic: TOPIC.to_owned(),
        partition: Some(shard as i32),
        key: Data::NULL,
        value: Data { schema: None, value: Value::String(change.to_string()) },
        timestamp_ms: None,
        headers: Vec::new(),
    };
    SourceRecord { source_partition: key(shard), source_offset: key(change + 1), record }
}

impl SourceTask for Source {
    fn poll(&mut self) -> Work<'_, Result<Vec<SourceRecord>, DataError>> {
        Box::pin(async {
            time::sleep(Duration::from_millis(500)).await;
            for (shard, next) in self.next.iter_mut().filter(|(_, next)| next.is_none()) {
                let stored = self.offsets.offset(&key(shard)).await?;
                *next = stored.map_or(Some(0), |offset| offset["number"].as_str()?.parse().ok());
            }
            let (end, mut records) = (*self.connection.database.changes.lock(), Vec::new());
            for (shard, next) in &mut self.next {
                records.extend((next.replace(end).expect("a valid offset")..end).map(|change| record(*shard, change)));
            }
            Ok(records)
        })
    }
}

#[derive(Debug)]
struct UpsertSink {
    connection: Connection,
    writes: Writes,
    buffer: Vec<SinkRecord>,
    /// The write count of each open partition after this task's last write.
    last_writes: BTreeMap<i32, u64>,
}

impl UpsertSink {
    /// No other task may write to a partition between two writes of its owner.
    fn check_ownership(&mut self, partition: i32) {
        let Connection { database, instance } = &self.connection;
        let mut counts = database.write_counts.lock();
        let count = counts.entry((instance.connector.clone(), partition)).or_default();
        if self.last_writes.insert(partition, *count + 1).is_some_and(|own| own != *count) {
            Law::Safety
                .violated("two sink tasks write one partition", format_args!("{instance:?}, partition {partition}"));
        }
        *count += 1;
    }
}

impl Sink for UpsertSink {
    fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult> {
        self.buffer.extend(batch.records);
        if self.buffer.len() >= self.writes.batch { self.flush() } else { Box::pin(async { Ok(Progress::default()) }) }
    }

    fn close<'a>(&'a mut self, partitions: &'a [(String, i32)]) -> Work<'a, ()> {
        self.last_writes.retain(|own, _| partitions.iter().all(|(_, closed)| closed != own));
        Box::pin(async {})
    }

    fn flush(&mut self) -> Work<'_, SinkResult> {
        Box::pin(async {
            time::sleep(self.writes.latency).await;
            let mut targets = self.connection.database.targets.lock();
            let table = targets.entry(self.connection.instance.connector.clone()).or_default();
            for SinkRecord { record, partition, .. } in std::mem::take(&mut self.buffer) {
                self.check_ownership(partition);
                let Value::String(change) = record.value.value else {
                    return Err(DataError::new("not a string").into());
                };
                upsert(table, partition as usize, change.parse().expect("a number"));
            }
            Ok(Progress::default())
        })
    }
}
