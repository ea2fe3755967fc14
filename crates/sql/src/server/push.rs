//! Push queries: their topology runs here, as that of a persistent query, but without a group and without internal
//! topics. So a query starts at once, and leaves nothing behind.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::ClientConfig;
use ottla_client::rights::{Actor, Operation};
use ottla_env::diagnostic::Diagnostic;
use ottla_env::time::Instant;
use ottla_env::{task, watch};
use ottla_http::{Counted, Memory};
use ottla_streams::BoxError;
use ottla_streams::RecordCounts;
use ottla_streams::runtime::{LocalStreams, RuntimeError};
use ottla_streams::store::{StateBudget, StateFull, StateLimit};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::access;
use super::chains::intermediate_topics;
use super::engine::{Engine, Session};
use super::fault::Fault;
use super::log::{ResultLog, ServerLog};
use super::queries::streams_config;
use super::rest::{End, Item, Rows};
use super::waiting::{self, Peak};
use super::warnings::{count_warnings, prefixed};
use crate::ast::{Expression, Parsed, Statement};
use crate::catalog::schema::{WINDOWEND, WINDOWSTART};
use crate::catalog::{Column, Place};
use crate::causes::RECORDS_SKIPPED;
use crate::expression::ValueChecks;
use crate::formats::STANDARD_TEXT;

use crate::planner::{self, Step};
use crate::topology::{Environment, OutputRow, build_push_for};
use crate::types::Field;
use crate::value::Value;

/// Rows that wait for their client. The query reads no further while they do.
const MAX_WAITING: usize = 1_000;
/// The property with the memory of the server.
const MEMORY_MAX: &str = "memory.max.bytes";
/// One wait for records.
const POLL: Duration = Duration::from_millis(100);
/// How long the start of a query waits for the warnings of other servers.
const WARNINGS_WAIT: Duration = Duration::from_millis(200);

/// The minimum time between two reports of skipped records.
const COUNT_INTERVAL: Duration = Duration::from_secs(5);

/// The push queries and scans that run, with what ends them.
#[derive(Debug)]
pub(crate) struct PushQueries {
    running: Mutex<BTreeMap<String, RunningPush>>,
    next: AtomicU64,
    /// Bounds what one record makes of windows and repartitioned rows, before [`Push::tables`] sees it.
    budget: StateBudget,
}

#[derive(Debug)]
struct RunningPush {
    text: String,
    /// The user whose query it is.
    actor: Actor,
    stop: watch::Sender<bool>,
}

impl RunningPush {
    fn belongs_to(&self, actor: &Actor) -> bool {
        actor.name().is_none() || actor.name() == self.actor.name()
    }
}

impl PushQueries {
    /// No queries yet. Their tables may have as many bytes as the memory of the server.
    pub(crate) fn new(memory: &Memory) -> Self {
        let limit = StateLimit { bytes: memory.most() as u64, property: MEMORY_MAX.to_owned() };
        Self { running: Mutex::default(), next: AtomicU64::new(0), budget: StateBudget::new(limit.clone(), limit, 0) }
    }

    /// A number that makes the ID of a query unique.
    pub(super) fn next_number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    /// Lists a query until it is removed. The receiver changes when a user terminates it.
    pub(super) fn register(&self, id: &str, text: &str, actor: &Actor) -> watch::Receiver<bool> {
        let (stop, stopped) = watch::channel(false);
        self.running.lock().insert(id.to_owned(), RunningPush { text: text.to_owned(), actor: actor.clone(), stop });
        stopped
    }

    pub(super) fn remove(&self, id: &str) {
        self.running.lock().remove(id);
    }

    /// The ids and statements of the push queries that a user may end.
    pub(crate) fn texts(&self, actor: &Actor) -> Vec<(String, String)> {
        let running = self.running.lock();
        let own = running.iter().filter(|(_, push)| push.belongs_to(actor));
        own.map(|(id, push)| (id.clone(), push.text.clone())).collect()
    }
}

impl Engine {
    /// Starts a push query. Other servers receive `login` when they are asked for their warnings.
    pub(crate) async fn push(
        self: &Arc<Self>,
        parsed: &Parsed,
        session: &Session,
        actor: &Actor,
        login: Option<&str>,
    ) -> Result<Rows, Fault> {
        let mut session = session.clone();
        session.insert(STANDARD_TEXT.0.to_owned(), STANDARD_TEXT.1.to_owned());
        let (settings, topics) = (self.settings(&session), self.topics().await?);
        if let Statement::Query(query) = &parsed.statement {
            let (name, state) = (&query.from.source, self.journal.state());
            let is_topic = |topic: &String| topic.eq_ignore_ascii_case(name) && actor.sees(Operation::Describe, topic);
            if state.catalog.source(name).is_none() && topics.keys().any(is_topic) {
                let hint = state.catalog.alternatives(name, None);
                return Err(Fault::statement(format!(
                    "{name} does not exist.{hint} To follow the topic of this name, use CREATE STREAM or PRINT."
                )));
            }
        }
        let number = self.pushes.next_number();
        let plan = self.journal.state().plan_for(actor, parsed, &settings, Some(&topics), number)?;
        let plan = plan.query.ok_or_else(|| Fault::server("a SELECT has no query"))?;
        self.validate_access(Operation::Read, plan.topics()).await?;
        actor.record(Operation::Read, plan.topics());
        let column = |field: &Field| Column { field: field.clone(), place: Place::Value };
        let columns: Vec<Column> = plan.steps.schema.value().map(column).collect();
        let ((keys, shown), batch) = (without_aliases(&plan.steps), Arc::new(Mutex::new(Batch::default())));
        let (output, memory) = (Arc::clone(&batch), self.budget.memory().clone());
        let output = Arc::new(move |row| output.lock().add(item(row, &shown, &keys), &memory));
        let permit = self.registry_permit(!plan.schema_ids().is_empty()).await?;
        let log = ResultLog::new(&self.log);
        let checks = Arc::clone(&log.checks);
        let topology =
            build_push_for(&plan, &Environment { log: Arc::new(log), ..self.environment(&settings) }, output)?;
        drop(permit);
        let mut config = streams_config(&ClientConfig::default(), &settings, &settings.application_id(&plan.id));
        config.state_budget = self.pushes.budget.clone();
        let handlers = self.queries.handlers(&config);
        let place = self.readers.enter()?;
        let (sources, mut requests) = (plan.topics(), Vec::new());
        for topic in &sources {
            requests.push(self.warnings_of_others(topic, None, login, Some(WARNINGS_WAIT)));
        }
        let of_others = join_all(requests).await;
        // The client sees all rows that come after the header of the response.
        let streams = LocalStreams::open(&topology, &config, &handlers, self.admin.cluster()).await;
        let mut streams = streams.map_err(|error| match error {
            RuntimeError::Client(error) => error.into(),
            error => Fault::server(error),
        })?;
        streams.expect_complete(&intermediate_topics(&self.journal.state(), &plan)).map_err(Fault::server)?;
        let stopped = self.pushes.register(&plan.id, &parsed.text, actor);
        let (sender, items) = mpsc::channel(MAX_WAITING);
        let (actor, topics) = (actor.clone(), plan.topics());
        let tables = Peak::new(self.budget.memory());
        let left = plan.limit;
        let writers = self.writers_of(&topics, &actor);
        let mut known = Vec::from_iter(writers.iter().flat_map(|id| self.skipped_by(id, &actor)));
        let writers = writers.iter().map(|id| (id.clone(), self.may_read_sources(id, &actor), 0));
        let queries = writers.chain([(plan.id.clone(), true, 0)]).collect();
        let mut warnings =
            Warnings { log: Arc::clone(&self.log), checks, queries, counts: Vec::new(), counted_at: None };
        known.extend(warnings.take_new(RecordCounts::default()));
        known.extend(topics.iter().flat_map(|topic| self.late_warnings(topic, &actor)));
        // Several sources can have the same upstream query.
        for warning in of_others.into_iter().flatten() {
            if !known.contains(&warning) {
                known.push(warning);
            }
        }
        let mut push = Push { streams, batch, sender, stopped, left, actor, topics, tables, warnings };
        let (engine, id) = (Arc::clone(self), plan.id.clone());
        task::spawn("push query", async move {
            let _place = place;
            engine.log.diagnostics(&id).scope(push.run()).await;
            engine.pushes.remove(&id);
            engine.log.forget(&id);
        });
        Ok(Rows { id: Some(plan.id), is_pull: false, ..Rows::new(columns, known, items) })
    }

    /// The persistent queries that write these topics, directly or through other queries, and that the user may see.
    pub(super) fn writers_of(&self, topics: &BTreeSet<String>, actor: &Actor) -> BTreeSet<String> {
        let state = self.journal.state();
        let all = topics.iter().flat_map(|topic| self.queries.upstream.of(&state, topic).to_vec());
        all.filter(|id| state.sees_query(actor, id)).collect()
    }

    /// The warnings of the query that materializes a table, if any, and of the queries upstream of a topic.
    pub(super) fn upstream_warnings(&self, query: Option<&str>, topic: &str, actor: &Actor) -> Vec<Diagnostic> {
        let state = self.journal.state();
        let writers = self.queries.upstream.of(&state, topic);
        let warning = writers.iter().map(String::as_str).chain(query).filter(|id| self.log.has_warnings(id));
        let queries = BTreeSet::from_iter(warning.filter(|id| query == Some(*id) || state.sees_query(actor, id)));
        queries.iter().flat_map(|id| [self.warnings_of(id, actor), self.skipped_by(id, actor)].concat()).collect()
    }

    pub(super) fn may_read_sources(&self, id: &str, actor: &Actor) -> bool {
        let topics = self.journal.state().queries.get(id).map(|query| query.plan.topics());
        topics.is_some_and(|topics| topics.iter().all(|topic| actor.sees(Operation::Read, topic)))
    }

    /// What the aggregates and converters of a persistent query have reported.
    pub(super) fn warnings_of(&self, id: &str, actor: &Actor) -> Vec<Diagnostic> {
        self.log.warnings_of(id, self.may_read_sources(id, actor))
    }

    /// Warnings for the records that a persistent query has skipped. A cause can contain data of the query's sources.
    fn skipped_by(&self, id: &str, actor: &Actor) -> Vec<Diagnostic> {
        let (skipped, _) = self.log.causes_of(id);
        let warnings = match skipped.total() {
            0 => return Vec::new(),
            _ if self.may_read_sources(id, actor) => skipped.skip_warnings(),
            total => {
                vec![Diagnostic::warning(RECORDS_SKIPPED, "", format!("skipped records: {total}")).with_count(total)]
            }
        };
        let origin = format!("{id}, since this server started");
        warnings
            .into_iter()
            .map(|warning| Diagnostic { subject: id.to_owned(), ..prefixed(&origin, warning) })
            .collect()
    }

    /// Ends a push query of a user. Returns whether there was one.
    pub(crate) fn close_push(&self, id: &str, actor: &Actor) -> bool {
        let running = self.pushes.running.lock();
        running.get(id).is_some_and(|push| push.belongs_to(actor) && push.stop.send(true).is_ok())
    }
}

/// The names of the key's columns, and for each column of the result the name of the column that it shows.
fn without_aliases(steps: &Step) -> (Vec<String>, Vec<String>) {
    let keys = |step: &Step| step.schema.key().map(|field| field.name.clone()).collect();
    let planner::Operation::Select { input, columns, .. } = &steps.operation else {
        return (keys(steps), steps.schema.value().map(|field| field.name.clone()).collect());
    };
    let shown = |(alias, expression): &(String, Expression)| match expression {
        Expression::Column { name, .. } => name.clone(),
        _ => alias.clone(),
    };
    (keys(input), columns.iter().map(shown).collect())
}

/// A row for the client. One that a table has lost still shows its key. `shown` has a name for each of its columns.
fn item(OutputRow { key, window, row }: OutputRow, shown: &[String], keys: &[String]) -> Item {
    match row {
        Some(values) => Item::Row(values),
        None => {
            let value = |name: &String| {
                match (name.as_str(), window) {
                    (WINDOWSTART, Some(window)) => return Value::Bigint(window.start_ms),
                    (WINDOWEND, Some(window)) => return Value::Bigint(window.end_ms),
                    _ => {}
                }
                let place = keys.iter().position(|key| key == name);
                place.and_then(|place| key.get(place)).cloned().unwrap_or(Value::Null)
            };
            Item::Tombstone(shown.iter().map(value).collect())
        }
    }
}

/// Sends the last item, unless somebody ends the query first: the client may read no further.
async fn finish(sender: &mpsc::Sender<Item>, stopped: &mut watch::Receiver<bool>, last: Item) {
    tokio::select! {
        biased;
        // The client may have gone.
        _ = sender.send(last) => {}
        _ = stopped.changed() => {}
    }
}

struct Push {
    streams: LocalStreams,
    batch: Arc<Mutex<Batch>>,
    sender: mpsc::Sender<Item>,
    stopped: watch::Receiver<bool>,
    /// Rows until the limit.
    left: Option<u64>,
    actor: Actor,
    /// What the query reads, for as long as its user may.
    topics: BTreeSet<String>,
    /// Bytes that windows have left stay counted until the query ends.
    tables: Peak,
    warnings: Warnings,
}

/// The warnings of a push query and of the queries that write its sources. The client receives each once.
struct Warnings {
    log: Arc<ServerLog>,
    checks: Arc<ValueChecks>,
    /// Each with whether the user may read its sources, and the number of its warnings that were sent. The push query
    /// is the last.
    queries: Vec<(String, bool, usize)>,
    /// The last report of skipped records and errors, and its time.
    counts: Vec<Diagnostic>,
    counted_at: Option<Instant>,
}

impl Warnings {
    fn take_new(&mut self, records: RecordCounts) -> Vec<Diagnostic> {
        let mut new = self.checks.take();
        for (id, may_read, sent) in &mut self.queries {
            let all = self.log.warnings_of(id, *may_read);
            let earlier = std::mem::replace(sent, all.len());
            new.extend(all.into_iter().skip(earlier));
        }
        if let Some((own, ..)) = self.queries.last()
            && self.counted_at.is_none_or(|at| at.elapsed() >= COUNT_INTERVAL)
        {
            let (skipped, errors) = self.log.causes_of(own);
            let counts = [skipped.skip_warnings(), errors.error_warnings(), count_warnings(own, records)].concat();
            if counts != self.counts {
                new.extend(counts.iter().filter(|count| !self.counts.contains(count)).cloned());
                (self.counts, self.counted_at) = (counts, Some(Instant::now()));
            }
        }
        new
    }
}

/// The rows that a query has made, before it sends them.
#[derive(Default)]
struct Batch {
    /// Each with its bytes.
    items: Vec<(Item, usize)>,
    bytes: usize,
    /// The bytes beyond [`waiting::FREE`].
    counted: Counted,
    /// Why a row had no place. The query ends after the rows before it.
    refusal: Option<String>,
}

impl Batch {
    fn add(&mut self, item: Item, memory: &Memory) -> Result<(), BoxError> {
        let bytes = item.weight();
        let beyond = (self.bytes + bytes).saturating_sub(waiting::FREE).min(bytes);
        if let Err(refusal) = waiting::count(memory, &mut self.counted, beyond, "rows") {
            self.refusal = Some(refusal);
            // No `processing.exception.handler` skips this error, so no later row follows the refused one.
            let (bytes, property) = (memory.most() as u64, MEMORY_MAX.to_owned());
            return Err(StateFull::Budget { bytes, place: "in memory", property }.into());
        }
        self.bytes += bytes;
        self.items.push((item, bytes));
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.items.len() >= MAX_WAITING || self.bytes >= waiting::FREE / 2
    }
}

impl Push {
    /// Ends when the client has gone, or has all rows that it wanted.
    async fn run(&mut self) {
        let last = match self.serve().await {
            Ok(Some(end)) => Item::End(end),
            Ok(None) => return,
            Err(error) => Item::Error(error),
        };
        self.warnings.counted_at = None;
        for item in self.warnings.take_new(self.streams.record_counts()).into_iter().map(Item::from).chain([last]) {
            if *self.stopped.borrow() {
                return;
            }
            finish(&self.sender, &mut self.stopped, item).await;
        }
    }

    /// Returns why the query has ended, unless somebody has ended it.
    async fn serve(&mut self) -> Result<Option<End>, String> {
        while self.left != Some(0) {
            let is_busy = self.process()?;
            if !self.send().await? {
                return Ok(None);
            }
            // It reads no further while records wait.
            if is_busy || self.left == Some(0) {
                continue;
            }
            let polled = tokio::select! {
                biased;
                () = self.sender.closed() => return Ok(None),
                _ = self.stopped.changed() => return Ok(None),
                polled = self.streams.poll(POLL) => polled,
            };
            let topics = self.topics.iter().map(String::as_str);
            access::check(&self.actor, Operation::Read, topics).map_err(|fault| fault.message)?;
            polled.map_err(|error| error.to_string())?;
        }
        Ok(Some(End::Limit))
    }

    /// Processes records until there are enough rows for the client, or it has gone. Returns whether there were any.
    fn process(&mut self) -> Result<bool, String> {
        let (batch, sender, stopped) = (&self.batch, &self.sender, &self.stopped);
        let is_full = || batch.lock().is_full() || sender.is_closed() || *stopped.borrow();
        let is_busy = match self.streams.process(&is_full) {
            Ok(is_busy) => is_busy,
            Err(_) if batch.lock().refusal.is_some() => true,
            Err(RuntimeError::StateFull(_)) => return Err(waiting::refusal(&self.tables.memory, "tables")),
            Err(error) => return Err(error.to_string()),
        };
        self.tables.reach(self.streams.memory_bytes(), "tables")?;
        Ok(is_busy)
    }

    /// Sends the rows that are ready. Returns false if the client has gone, or somebody has ended the query.
    async fn send(&mut self) -> Result<bool, String> {
        let Batch { items, bytes, counted, refusal } = std::mem::take(&mut *self.batch.lock());
        let (sender, left) = (&self.sender, &mut self.left);
        let warnings = self.warnings.take_new(self.streams.record_counts());
        let sent = async {
            for warning in warnings {
                // A client that has gone is detected below.
                let _ = sender.send(warning.into()).await;
            }
            for (item, bytes) in items {
                if *left == Some(0) || !waiting::send(sender, item, bytes).await {
                    break;
                }
                *left = left.map(|left| left - 1);
            }
            if bytes > waiting::FREE {
                waiting::drained(sender).await;
            }
            drop(counted);
        };
        tokio::select! {
            biased;
            () = sent => {}
            // The client may read no further.
            _ = self.stopped.changed() => return Ok(false),
        }
        match refusal.filter(|_| self.left != Some(0)) {
            Some(refusal) => Err(refusal),
            None => Ok(!self.sender.is_closed() && !*self.stopped.borrow()),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::task::Runtime;

    use super::*;

    #[test]
    fn a_query_can_be_ended_while_its_client_reads_no_further() {
        Runtime::new(1).unwrap().block_on(async {
            let (sender, mut items) = mpsc::channel(1);
            let (stop, mut stopped) = watch::channel(false);
            finish(&sender, &mut stopped, Item::End(End::Limit)).await;
            stop.send(true).unwrap();
            finish(&sender, &mut stopped, Item::End(End::Complete)).await;
            assert!(matches!(items.recv().await, Some(Item::End(End::Limit))));
            assert!(items.try_recv().is_err(), "there was no place for it");
        });
    }
}
