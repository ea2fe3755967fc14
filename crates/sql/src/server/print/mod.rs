//! `PRINT`: the records of a topic as lines of text, with the formats that they can have.

mod formats;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::config::{IsolationLevel, OffsetReset};
use ottla_client::rights::{Actor, Operation};
use ottla_client::{Consumer, ConsumerConfig, ConsumerRecord, TopicPartition};
use ottla_env::diagnostic::Diagnostics;
use ottla_env::memory::scaled;
use ottla_env::task;
use tokio::sync::mpsc;

use super::access;
use super::engine::Engine;
use super::fault::Fault;
use crate::time::{Moment, Pattern, Zone};
use formats::Formats;

/// Pieces that wait for their client.
const MAX_WAITING: usize = 16;
/// One wait for records.
const POLL: Duration = Duration::from_secs(1);

/// The clauses of the statement.
#[derive(Debug, Clone)]
pub(crate) struct Print {
    pub(crate) topic: String,
    pub(crate) from_beginning: bool,
    /// One record of so many is printed.
    pub(crate) interval: u32,
    pub(crate) limit: Option<u64>,
}

/// A line for the client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Line {
    /// The formats that the keys or values can have, or a warning.
    Formats(String),
    /// A record.
    Record(String),
    /// Why there are no more.
    Error(String),
}

/// Lines as text.
pub(crate) fn text(lines: Vec<Line>) -> Bytes {
    let line = |line| {
        let (Line::Formats(text) | Line::Record(text) | Line::Error(text)) = line;
        text + "\n"
    };
    lines.into_iter().map(line).collect::<String>().into()
}

impl Engine {
    /// Prints a topic until the limit is reached or the client has gone. `form` makes pieces of the lines.
    pub(crate) async fn print<T: Send + 'static>(
        self: &Arc<Self>,
        print: Print,
        actor: &Actor,
        form: fn(Vec<Line>) -> T,
    ) -> Result<mpsc::Receiver<T>, Fault> {
        access::check(actor, Operation::Read, [print.topic.as_str()])?;
        actor.record(Operation::Read, [&print.topic]);
        let topics = self.topics().await?;
        let Some(topic) = topics.get(&print.topic) else {
            let alike = topics.keys().filter(|name| name.eq_ignore_ascii_case(&print.topic));
            let hints: String = alike.map(|name| format!("\nA similar name is {name}.")).collect();
            return Err(Fault::statement(format!(
                "Topic '{}' does not exist, or the server may not list it. Check the case of its name.{hints}",
                print.topic
            )));
        };
        let mut config = ConsumerConfig::default();
        config.fetch_max_bytes = scaled(config.fetch_max_bytes as usize) as i32;
        // After a deletion, and in an added partition, reading continues at the first record.
        (config.auto_offset_reset, config.isolation_level) = (OffsetReset::Earliest, IsolationLevel::ReadCommitted);
        let place = self.readers.enter()?;
        let mut consumer = Consumer::with_cluster(config, self.admin.cluster().clone())
            .with_fetch_memory(self.queries.state.budget.input());
        consumer.assign((0..topic.partitions).map(|partition| TopicPartition::new(print.topic.as_str(), partition)));
        if !print.from_beginning {
            consumer.assignment().iter().try_for_each(|tp| consumer.seek_to_end(tp)).map_err(Fault::server)?;
        }
        let formats = [true, false].map(|is_key| Formats::new(is_key, self.schemas.clone()));
        let (sender, pieces) = mpsc::channel(MAX_WAITING);
        let ([key, value], actor) = (formats, actor.clone());
        task::spawn("print", async move {
            let _place = place;
            let told = [String::new(), String::new()];
            let mut printer = Printer { print, actor, key, value, seen: 0, printed: 0, told };
            if let Err(error) = printer.run(&mut consumer, &sender, form).await {
                // The client may have gone.
                let _ = sender.send(form(vec![Line::Error(error.to_string())])).await;
            }
        });
        Ok(pieces)
    }
}

struct Printer {
    print: Print,
    actor: Actor,
    key: Formats,
    value: Formats,
    seen: u64,
    printed: u64,
    /// The lines about the formats of keys and values, as they were printed last.
    told: [String; 2],
}

impl Printer {
    async fn run<T>(
        &mut self,
        consumer: &mut Consumer,
        client: &mpsc::Sender<T>,
        form: fn(Vec<Line>) -> T,
    ) -> Result<(), Fault> {
        while self.print.limit.is_none_or(|limit| self.printed < limit) {
            let (topic, gaps) = (self.print.topic.as_str(), Diagnostics::default());
            let count = consumer.cluster().view().topic(topic).map_or(0, |view| view.partitions.len());
            if count > consumer.assignment().len() {
                consumer.assign((0..).take(count).map(|partition| TopicPartition::new(topic, partition)));
            }
            let records = tokio::select! {
                biased;
                () = client.closed() => return Ok(()),
                records = gaps.scope(consumer.poll(POLL)) => records?,
            };
            access::check(&self.actor, Operation::Read, [self.print.topic.as_str()])?;
            let mut lines = Vec::from_iter(gaps.list().iter().map(|gap| Line::Formats(format!("Warning: {gap}"))));
            if !records.is_empty() {
                lines.extend(self.records(&records).await);
            }
            if !lines.is_empty() && client.send(form(lines)).await.is_err() {
                return Ok(());
            }
        }
        Ok(())
    }

    async fn records(&mut self, records: &[ConsumerRecord]) -> Vec<Line> {
        // All records first: a later one can rule out the format of an earlier one.
        for record in records {
            self.key.narrow(&record.headers, record.key.as_deref()).await;
            self.value.narrow(&record.headers, record.value.as_deref()).await;
        }
        let mut lines = Vec::new();
        let formats = [format!("Key format: {}", self.key), format!("Value format: {}", self.value)];
        for (told, line) in self.told.iter_mut().zip(formats) {
            if *told != line {
                lines.push(Line::Formats(line.clone()));
                *told = line;
            }
        }
        for record in records {
            let is_shown = self.seen.is_multiple_of(u64::from(self.print.interval.max(1)));
            self.seen += 1;
            if !is_shown || self.print.limit.is_some_and(|limit| self.printed >= limit) {
                continue;
            }
            self.printed += 1;
            let key = self.key.text(&record.headers, record.key.as_deref()).await;
            let value = self.value.text(&record.headers, record.value.as_deref()).await;
            let (time, partition) = (row_time(record.timestamp_ms), record.partition);
            lines.push(Line::Record(format!("rowtime: {time}, key: {key}, value: {value}, partition: {partition}")));
        }
        lines
    }
}

/// "2022/03/18 15:53:22.989 Z".
fn row_time(timestamp_ms: i64) -> String {
    let print = || Pattern::of("yyyy/MM/dd HH:mm:ss.SSS")?.print(&Moment::timestamp(timestamp_ms, &Zone::utc()));
    if timestamp_ms < 0 {
        "N/A".to_owned()
    } else {
        print().map_or_else(|_| "N/A".to_owned(), |time| format!("{time} Z"))
    }
}
