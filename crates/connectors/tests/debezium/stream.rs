//! [`Stream`]: a capture task whose offset and schema history survive a restart.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::Converter as _;
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{OffsetReader, Plugin, SourceKey, SourceTask};
use ottla_connect_api::converters::JsonConverter;
use ottla_connect_api::{DataError, History, HistoryTopic, Work};
use ottla_connectors::debezium::mysql::{MARIADB, MYSQL};
use ottla_connectors::debezium::postgres::PostgresSource;
use ottla_env::{fs, time};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::support::config;
use crate::systems::mysql::{Make, Mysql};
use crate::systems::postgres::Postgres;
use crate::systems::with_access;

#[derive(Debug, Clone, Default)]
pub(super) struct Stored {
    pub(super) offset: Option<SourceKey>,
    pub(super) history: Arc<Mutex<Vec<String>>>,
}

impl OffsetReader for Stored {
    fn offset<'a>(&'a self, _: &'a SourceKey) -> Work<'a, Result<Option<SourceKey>, DataError>> {
        Box::pin(async { Ok(self.offset.clone()) })
    }

    fn history(&self, _: HistoryTopic) -> Work<'_, Result<Option<Box<dyn History>>, DataError>> {
        Box::pin(async { Ok(Some(Box::new(self.clone()) as Box<dyn History>)) })
    }
}

impl History for Stored {
    fn read<'a>(&'a mut self, take: &'a mut (dyn FnMut(&[u8]) + Send)) -> Work<'a, Result<(), DataError>> {
        self.history.lock().iter().for_each(|text| take(text.as_bytes()));
        Box::pin(async { Ok(()) })
    }

    fn add(&mut self, texts: Vec<String>) -> Work<'_, Result<(), DataError>> {
        self.history.lock().extend(texts);
        Box::pin(async { Ok(()) })
    }
}

/// A change event as JSON. The key includes its schema.
#[derive(Debug)]
pub(super) struct Event {
    pub(super) key: Value,
    pub(super) value: Value,
    pub(super) is_superseded: bool,
}

/// Captures the tables `t`, `t1`, `t2` and so on. The task starts when events are requested.
pub(super) struct Stream {
    plugin: &'static dyn Plugin,
    config: Config,
    task: Option<Box<dyn SourceTask>>,
    pub(super) stored: Stored,
    stores_offsets: bool,
    directory: tempfile::TempDir,
}

impl Stream {
    /// Connects as a user with minimal privileges.
    pub(super) fn of_mysql(mysql: &Mysql) -> Self {
        mysql.run("CREATE USER reader IDENTIFIED BY 'secret'; GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reader");
        Self::new(if mysql.make == Make::Mysql { &MYSQL } else { &MARIADB }, &mysql.debezium())
    }

    pub(super) fn of_postgres(postgres: &Postgres) -> Self {
        postgres.run("CREATE ROLE reader LOGIN REPLICATION PASSWORD 'secret'; GRANT SELECT ON ALL TABLES IN SCHEMA public TO reader;
             CREATE PUBLICATION dbz_publication FOR ALL TABLES");
        Self::new(&PostgresSource, &postgres.debezium())
    }

    fn new(plugin: &'static dyn Plugin, access: &[(&'static str, String)]) -> Self {
        super::warnings::collect();
        let directory = tempfile::tempdir().unwrap();
        let signals = directory.path().join("signals").display().to_string();
        let own = [
            ("database.user", "reader"),
            ("database.password", "secret"),
            ("topic.prefix", "server"),
            ("table.include.list", r".*\.t\d*"),
            ("include.schema.changes", "false"),
            ("tombstones.on.delete", "false"),
            ("skipped.operations", "none"),
            ("snapshot.altered.tables", "false"),
            ("retriable.restart.connector.wait.ms", "100"),
            ("signal.enabled.channels", "file"),
            ("signal.file", signals.as_str()),
            ("signal.poll.interval.ms", "20"),
        ];
        let config = Config(config(&[&with_access(&[], access)[..], &own].concat()));
        Self { plugin, config, task: None, stored: Stored::default(), stores_offsets: true, directory }
    }

    pub(super) async fn stop(&mut self) {
        if let Some(mut task) = self.task.take() {
            task.stop().await;
        }
        fs::write_atomically(self.directory.path().join("signals"), "").unwrap();
    }

    pub(super) async fn set(&mut self, name: &str, value: &str) {
        self.stop().await;
        self.config.0.insert(name.to_owned(), value.to_owned());
    }

    pub(super) async fn unset(&mut self, name: &str) {
        self.stop().await;
        self.config.0.remove(name);
    }

    /// Signals a snapshot of a table.
    pub(super) fn snapshot(&self, table: &str, kind: &str) {
        let signal = json!({ "type": "execute-snapshot", "data": { "data-collections": [table], "type": kind } });
        fs::write_atomically(self.directory.path().join("signals"), signal.to_string()).unwrap();
    }

    async fn poll(&mut self, count: usize) -> Result<Vec<Event>, DataError> {
        let start = || self.plugin.source_task(self.config.clone(), Arc::new(self.stored.clone())).unwrap();
        let task = self.task.get_or_insert_with(start);
        let (converter, mut events) = (JsonConverter::new(&Config::default()).unwrap(), Vec::new());
        while events.len() < count {
            let polled = time::timeout(Duration::from_mins(1), task.poll()).await;
            for record in polled.unwrap_or_else(|_| panic!("expected {count} events, got {events:?}"))? {
                if self.stores_offsets && !record.source_offset.is_empty() {
                    task.stored(&record.source_partition, &record.source_offset);
                    self.stored.offset = Some(record.source_offset);
                }
                if !record.record.topic.is_empty() {
                    let is_superseded = record.record.headers.iter().any(|(name, _)| name == "__ottla.superseded");
                    let [key, mut value] = [record.record.key, record.record.value].map(|data| {
                        let bytes = converter.bytes_now(&data).unwrap().unwrap();
                        bytes.map_or(Value::Null, |bytes| serde_json::from_slice(&bytes).unwrap())
                    });
                    events.push(Event { key, value: value["payload"].take(), is_superseded });
                }
            }
        }
        Ok(events)
    }

    pub(super) async fn next(&mut self) -> Event {
        let [event] = self.poll(1).await.unwrap().try_into().unwrap();
        event
    }

    /// Asserts the operations and IDs of the next events, such as `c1 d2`.
    pub(super) async fn expect(&mut self, expected: &str) -> Vec<Event> {
        let events = self.poll(expected.split(' ').count()).await.unwrap();
        let short = |event: &Event| {
            let id = event.key["payload"].get("id").map(ToString::to_string).unwrap_or_default();
            format!("{}{id}", event.value["op"].as_str().unwrap())
        };
        assert_eq!(events.iter().map(short).collect::<Vec<_>>().join(" "), expected);
        events
    }

    /// Takes a snapshot of `t`, which has the row 1, and changes its key before an offset is stored.
    pub(super) async fn interrupted_snapshot(&mut self, run: impl Fn(&str)) {
        self.stores_offsets = false;
        self.expect("r1").await;
        self.stop().await;
        run("UPDATE t SET id = 9; ALTER TABLE t ADD extra INT");
        self.expect("d1 r9").await;
        self.stop().await;
        run("UPDATE t SET id = 1; ALTER TABLE t DROP extra");
        self.stores_offsets = true;
        self.expect("d1 d9 r1").await;
    }

    /// Asserts that the task emits no further event and waits for an operator, also after a restart.
    pub(super) async fn stops(&mut self, phrases: &[&str]) {
        for _ in 0..2 {
            let error = self.poll(1).await.unwrap_err();
            assert!(phrases.iter().all(|phrase| error.message.contains(phrase)), "{phrases:?}: {error}");
            assert!(!error.allows_restart() && self.task.as_ref().unwrap().needs_user(), "{error:?}");
            self.stop().await;
        }
    }

    /// Asserts that the task fails with these phrases, also after a restart.
    pub(super) async fn fails(&mut self, phrases: &[&str]) {
        for _ in 0..2 {
            let error = self.poll(usize::MAX).await.unwrap_err().message;
            assert!(phrases.iter().all(|phrase| error.contains(phrase)), "{phrases:?}: {error}");
            self.stop().await;
        }
    }
}
