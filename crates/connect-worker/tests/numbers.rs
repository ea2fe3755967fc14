//! A source of numbers: five a poll. Each task has a partition of its own, and goes on after the last number that the
//! worker has stored.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};
use ottla_connect_api::connector::{
    Boundary, Connector, Direction, OffsetReader, Plugin, SourceKey, SourceRecord, SourceTask,
};
use ottla_connect_api::data::{Data, Record, Value};
use ottla_connect_api::{DataError, Work};
use ottla_env::time;
use ottla_schemas::json::Json;
use parking_lot::Mutex;

/// Numbers of a poll.
const POLL: i64 = 5;

/// Numbers at which a task fails, each once.
pub(crate) static FAILS_AT: Mutex<Vec<i64>> = Mutex::new(Vec::new());

/// The class. Properties: `topic`, `first` and `last` (where it begins, and waits), `dropped` (a number whose
/// transaction is aborted), `password`, which has to be `right`, and `needs.user` (whether only a user can help after
/// an error).
#[derive(Debug)]
pub(crate) struct Numbers;

impl Plugin for Numbers {
    fn class(&self) -> &'static str {
        "Numbers"
    }

    fn direction(&self) -> Direction {
        Direction::Source
    }

    fn properties(&self) -> &'static [ConfigKey] {
        &[]
    }

    fn login<'a>(&'a self, config: &'a Config) -> Work<'a, Vec<InvalidConfig>> {
        let wrong = config.0.get("password").filter(|password| *password != "right");
        let refused = wrong.map(|_| InvalidConfig {
            name: "password".to_owned(),
            value: Some("[hidden]".to_owned()),
            cause: "the system refuses it".to_owned(),
        });
        Box::pin(async { refused.into_iter().collect() })
    }

    fn exactly_once(&self, _: &Config) -> Option<bool> {
        Some(true)
    }

    fn defines_transactions(&self, _: &Config) -> bool {
        true
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(Numbered(config)))
    }

    fn source_task(&self, config: Config, offsets: Arc<dyn OffsetReader>) -> Result<Box<dyn SourceTask>, DataError> {
        let number = |name: &str| config.0.get(name).and_then(|text| text.parse().ok());
        Ok(Box::new(NumbersTask {
            topic: config.0.get("topic").cloned().unwrap_or_default(),
            partition: [("task".to_owned(), Json::Number(number("task").unwrap_or(0).into()))].into(),
            first: number("first").unwrap_or(0),
            last: number("last").unwrap_or(i64::MAX),
            dropped: number("dropped").unwrap_or(-1),
            needs_user: config.0.contains_key("needs.user"),
            next: None,
            offsets,
        }))
    }
}

#[derive(Debug)]
struct Numbered(Config);

impl Connector for Numbered {
    fn task_configs(&mut self, max: usize) -> Work<'_, Result<Vec<Config>, DataError>> {
        let task = |number: usize| {
            let mut config = self.0.clone();
            config.0.insert("task".to_owned(), number.to_string());
            config
        };
        let tasks = (0..max).map(task).collect();
        Box::pin(async { Ok(tasks) })
    }
}

#[derive(Debug)]
struct NumbersTask {
    topic: String,
    partition: SourceKey,
    first: i64,
    last: i64,
    dropped: i64,
    needs_user: bool,
    /// The next number, once it is known.
    next: Option<i64>,
    offsets: Arc<dyn OffsetReader>,
}

impl SourceTask for NumbersTask {
    fn poll(&mut self) -> Work<'_, Result<Vec<SourceRecord>, DataError>> {
        Box::pin(async {
            let next = match self.next {
                Some(next) => next,
                None => match self.offsets.offset(&self.partition).await?.as_ref().and_then(|at| at.get("next")) {
                    Some(Json::Number(next)) => next.as_i64().unwrap(),
                    _ => self.first,
                },
            };
            if next > self.last {
                return std::future::pending().await;
            }
            time::sleep(Duration::from_millis(5)).await;
            let fails = |number: &i64| (next..next + POLL).contains(number);
            let failure = FAILS_AT.lock().iter().position(fails);
            if let Some(place) = failure {
                let number = FAILS_AT.lock().remove(place);
                return Err(DataError::new(format!("lost the connection at {number}")));
            }
            let record = |number: i64| SourceRecord {
                source_partition: self.partition.clone(),
                source_offset: [("next".to_owned(), Json::Number((number + 1).into()))].into(),
                record: Record {
                    topic: self.topic.clone(),
                    partition: Some(0),
                    key: Data::NULL,
                    value: Data { schema: None, value: Value::String(number.to_string()) },
                    timestamp_ms: None,
                    headers: Vec::new(),
                },
            };
            let records = (next..next + POLL).map(record).collect();
            self.next = Some(next + POLL);
            Ok(records)
        })
    }

    fn needs_user(&self) -> bool {
        self.needs_user
    }

    fn boundary(&mut self) -> Boundary {
        match self.next {
            Some(next) if (next - POLL..next).contains(&self.dropped) => Boundary::Abort,
            Some(next) if next % (2 * POLL) == 0 => Boundary::Commit,
            _ => Boundary::None,
        }
    }
}
