//! Waits for the persistent queries that write what a pull query reads, and warns if they stay behind.
//!
//! A query commits an offset after it has written the output for it, on whichever server its task runs. So a result is
//! complete if each stage, from the first to the last, has committed the end offsets of its input.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::TopicPartition;
use ottla_client::admin::OffsetSpec;
use ottla_client::config::IsolationLevel;
use ottla_client::lag::{Lag, LagReader};
use ottla_client::rights::Actor;
use ottla_env::diagnostic::Diagnostic;
use ottla_env::time::{self, Instant};

use super::snapshot::CONFIRM_TIMEOUT;
use crate::planner::Settings;
use crate::server::begin;
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::metastore::{Metastore, PersistentQuery};
use crate::server::recreated;
use crate::server::reports::QUERY_FAILED;
use crate::server::session::LAG_WAIT;
use crate::server::upstream::upstream;

const DEFAULT_WAIT: Duration = Duration::from_secs(5);
/// The default for a new query, which must first join its group and create its topics.
const FIRST_WAIT: Duration = Duration::from_secs(15);
const MAX_WAIT: Duration = Duration::from_secs(3_600);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time for the brokers' responses, in addition to the wait.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The bytes that are fetched to distinguish records from transaction markers.
const FETCH_BYTES: usize = 256 << 10;
/// A lag within either limit is normal between two commits.
const NORMAL_RECORDS: i64 = 1_000;
const NORMAL_AGE_MS: i64 = 10_000;

/// How current a result must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Consistency {
    /// It reflects all input that existed when the query started.
    Complete,
    /// A normal lag is accepted, and only a new writer is awaited. Queries that ksqlDB has stay fast.
    Recent,
}

fn is_normal(lags: &[Lag], now_ms: i64) -> bool {
    let old = lags.iter().filter(|lag| lag.age_ms(now_ms).is_none_or(|age| age > NORMAL_AGE_MS));
    old.map(|lag| lag.records).sum::<i64>() <= NORMAL_RECORDS
}

fn stopped_warning(state: &Metastore, id: &str, status: &str, actor: &Actor) -> Diagnostic {
    let (subject, cause) = match state.sees_query(actor, id) {
        true => (id, format!("the query {id} is in the state {status}")),
        false => ("", "an upstream query is not running".to_owned()),
    };
    Diagnostic::warning("upstream_stopped", subject, format!("The result may be out of date: {cause}"))
}

/// How long a session wants to wait, if it says so.
fn chosen_wait(settings: &Settings) -> Result<Option<Duration>, Fault> {
    let Some(value) = settings.get(LAG_WAIT) else { return Ok(None) };
    let wait = value.trim().parse().ok().map(Duration::from_millis).filter(|wait| *wait <= MAX_WAIT);
    wait.map(Some).ok_or_else(|| Fault::request(format!("{LAG_WAIT}={value}: expected 0 to {}", MAX_WAIT.as_millis())))
}

impl Engine {
    /// Warns about an upstream query that is paused or has failed, without a request to the brokers.
    pub(super) fn halted_writer(&self, topic: &str, keeper: Option<&str>, actor: &Actor) -> Option<Diagnostic> {
        let state = self.journal.state();
        let writers = self.queries.upstream.of(&state, topic);
        let mut queries = writers.iter().map(String::as_str).chain(keeper);
        let (id, status) = queries.find_map(|id| Some((id, self.halted(&state, id)?)))?;
        Some(stopped_warning(&state, id, status, actor))
    }

    /// Refuses to read a topic that depends on a view which has the rows of a deleted topic, or has stopped at a
    /// record.
    pub(in crate::server) fn check_valid(&self, topic: &str, actor: &Actor) -> Result<(), Fault> {
        for id in self.queries.upstream.of(&self.journal.state(), topic).iter() {
            let Some(running) = self.queries.get(id) else { continue };
            let cause = match (running.invalid.get(), running.unreadable_record()) {
                (Some(cause), _) => cause.clone(),
                (None, Some(cause)) => format!("it cannot read a record: {cause}"),
                (None, None) => continue,
            };
            return Err(self.stopped_view(id, &cause, actor));
        }
        Ok(())
    }

    /// As [`Self::check_valid`], for a view that has stopped during a wait, or on the server of a warning.
    pub(super) fn check_valid_after_wait(
        &self,
        topic: &str,
        actor: &Actor,
        warnings: &[Diagnostic],
    ) -> Result<(), Fault> {
        self.check_valid(topic, actor)?;
        warnings
            .iter()
            .find(|warning| warning.code == QUERY_FAILED)
            .map_or(Ok(()), |failure| Err(Fault::statement(&failure.message)))
    }

    /// The cause can contain data of the view's sources.
    fn stopped_view(&self, id: &str, cause: &str, actor: &Actor) -> Fault {
        Fault::statement(match self.may_read_sources(id, actor) {
            true => format!("{id} has stopped, because {cause}"),
            false => {
                "A view that this query depends on has stopped. Only a reader of its sources sees the cause".to_owned()
            }
        })
    }

    /// As [`Self::check_valid`], also for a topic that was recreated since the last periodic check.
    pub(super) async fn check_valid_now(&self, topic: &str, actor: &Actor) -> Result<(), Fault> {
        self.check_valid(topic, actor)?;
        let state = self.journal.state();
        for id in self.queries.upstream.of(&state, topic).iter() {
            if let Some(query) = state.queries.get(id).filter(|query| query.plan.is_view())
                && let Some(cause) = recreated::check_view(self.admin.cluster(), &query.plan, &query.settings).await?
            {
                return Err(self.stopped_view(id, &cause, actor));
            }
        }
        Ok(())
    }

    /// The state of a query, if waiting for it is pointless.
    fn halted(&self, state: &Metastore, id: &str) -> Option<&'static str> {
        if state.paused.contains(id) {
            return Some("PAUSED");
        }
        // A resumed query may still be paused for a moment.
        self.queries.get(id).map(|running| running.status()).filter(|status| !matches!(*status, "RUNNING" | "PAUSED"))
    }

    /// Waits while a view upstream of a topic switches to its replacement.
    async fn await_switches(&self, topic: &str, wait: Duration) -> Arc<Metastore> {
        let began = Instant::now();
        loop {
            let state = self.journal.state();
            // The query starts on this server a moment after the switch has finished.
            let is_switching = |id: &String| {
                state.queries.get(id).is_some_and(|query| query.is_switching())
                    || self.queries.get(id).is_some_and(|running| running.query.is_staged())
            };
            if began.elapsed() >= wait.min(MAX_WAIT)
                || !self.queries.upstream.of(&state, topic).iter().any(is_switching)
            {
                return state;
            }
            time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Whether a query runs, and processes within a few seconds all that its sources and their writers have now.
    pub(in crate::server) async fn has_caught_up(&self, query: &PersistentQuery) -> bool {
        let (id, settings, actor) = (&query.plan.id, Settings::default(), Actor::server());
        let topics = query.plan.topics();
        for (topic, keeper) in topics.iter().map(|topic| (topic.as_str(), None)).chain([("", Some(id.as_str()))]) {
            let found = Box::pin(self.await_writers(topic, keeper, Consistency::Complete, &settings, &actor)).await;
            if !found.is_ok_and(|warnings| warnings.iter().all(|warning| !warning.code.starts_with("upstream_"))) {
                return false;
            }
        }
        self.queries.get(id).is_some_and(|running| running.status() == "RUNNING")
    }

    /// Waits for the queries upstream of a topic. Returns warnings about the first ones that do not catch up.
    pub(super) async fn await_writers(
        &self,
        topic: &str,
        keeper: Option<&str>,
        consistency: Consistency,
        settings: &Settings,
        actor: &Actor,
    ) -> Result<Vec<Diagnostic>, Fault> {
        let chosen = chosen_wait(settings)?;
        let state = Box::pin(self.await_switches(topic, chosen.unwrap_or(DEFAULT_WAIT))).await;
        let queries = upstream(&state, topic, keeper);
        // A new query's first commits need not cover all partitions and stages, so even a small lag can be all its
        // input.
        let is_new = |id: &str| self.queries.get(id).is_none_or(|running| running.is_new.load(Ordering::Relaxed));
        let recent =
            queries.keys().filter_map(|id| state.queries.get(*id)).filter(|query| begin::is_recent(&query.settings));
        let has_new = recent.clone().any(|query| is_new(&query.plan.id));
        let consistency = if has_new { Consistency::Complete } else { consistency };
        let visible = recent.filter(|query| state.sees_query(actor, &query.plan.id));
        let omissions = Vec::from_iter(
            visible
                .filter_map(|query| begin::omission_warning(&state, &query.plan.id, &self.queries.settings_of(query))),
        );
        let wait = chosen.unwrap_or(if has_new { FIRST_WAIT } else { DEFAULT_WAIT });
        let mut levels = BTreeMap::<usize, Vec<Writer<'_>>>::new();
        for (id, depth) in queries {
            let Some(query) = state.queries.get(id) else { continue };
            levels.entry(depth).or_default().push(Writer { engine: self, state: &state, query, consistency, wait });
        }
        while let Some((_, writers)) = levels.pop_last() {
            let mut checks = Vec::new();
            for writer in &writers {
                checks.push(writer.warning(actor));
            }
            let found = join_all(checks).await;
            let mut warnings = Vec::from_iter(found.into_iter().flatten());
            warnings.dedup();
            if !warnings.is_empty() {
                return Ok([warnings, omissions].concat());
            }
        }
        Ok(omissions)
    }
}

struct Writer<'a> {
    engine: &'a Engine,
    state: &'a Metastore,
    query: &'a PersistentQuery,
    consistency: Consistency,
    wait: Duration,
}

impl Writer<'_> {
    fn halted(&self) -> Option<&'static str> {
        self.engine.halted(self.state, &self.query.plan.id)
    }

    /// Returns the state of the query once it has an offline partition. No broker can report the end offset of such an
    /// input, and the query cannot commit records for such an output.
    async fn until_offline(&self) -> &'static str {
        let id = &self.query.plan.id;
        loop {
            let is_offline = self.engine.queries.get(id).is_some_and(|running| running.offline.lock().is_some());
            if is_offline && let Some(status) = self.halted() {
                return status;
            }
            time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn warning(&self, actor: &Actor) -> Option<Diagnostic> {
        let id = &self.query.plan.id;
        let lag = tokio::select! {
            biased;
            status = self.until_offline() => return Some(stopped_warning(self.state, id, status, actor)),
            lag = self.catch_up() => lag,
        };
        // Key lookups must not keep waiting for brokers that are unreachable.
        if lag.as_ref().map_or_else(|_| !begin::is_recent(&self.query.settings), |lag| *lag == 0)
            && let Some(running) = self.engine.queries.get(id)
        {
            running.is_new.store(false, Ordering::Relaxed);
        }
        let subject = if self.state.sees_query(actor, id) { id.as_str() } else { "" };
        let cause = match lag {
            // A query that has committed all its input can still fail to write the results of closed windows.
            Ok(0) if !matches!(self.halted(), Some("WAITING" | "ERROR")) => return None,
            _ if subject.is_empty() => "an upstream query may not have caught up".to_owned(),
            Ok(records) => match self.halted() {
                Some(status) => format!("the query {id} is in the state {status}, with a lag of {records}"),
                None => format!("the query {id} has not caught up, and has a lag of {records}"),
            },
            Err(fault) => format!("the lag of the query {id} is unknown: {fault}"),
        };
        Some(Diagnostic::warning("upstream_lag", subject, format!("The result may be incomplete: {cause}")))
    }

    /// The lag in records of the first stage that does not catch up, or 0.
    async fn catch_up(&self) -> Result<i64, Fault> {
        let sources = Vec::from_iter(self.query.plan.topics());
        let mut lag = self.stage(&sources).await?;
        let internal = if lag == 0 { self.repartitions().await? } else { Vec::new() };
        // A record passes each repartition topic at most once, but not necessarily in this order. A task of a view that
        // commits before it has finished its work sends itself another record.
        for _ in 0..internal.len() * if self.query.plan.is_view() { 2 } else { 1 } {
            if lag == 0 {
                lag = self.stage(&internal).await?;
            }
        }
        Ok(lag)
    }

    /// The query's repartition topics, which this server knows only after it has started the query.
    async fn repartitions(&self) -> Result<Vec<String>, Fault> {
        let began = Instant::now();
        loop {
            if let Some(running) = self.engine.queries.get(&self.query.plan.id) {
                return running.repartitions.clone().ok_or_else(|| Fault::server("it cannot start on this server"));
            }
            if began.elapsed() >= self.wait {
                return Err(Fault::server("it has not started on this server"));
            }
            time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn stage(&self, topics: &[String]) -> Result<i64, Fault> {
        let lag = time::timeout(self.wait + REQUEST_TIMEOUT, Box::pin(self.await_ends(topics))).await;
        lag.unwrap_or_else(|_| Err(Fault::server("the brokers did not respond in time")))
    }

    /// Waits until the query has committed the current end offsets of the topics. Returns the remaining lag.
    async fn await_ends(&self, topics: &[String]) -> Result<i64, Fault> {
        let (admin, began, group) = (&self.engine.admin, Instant::now(), self.query.application());
        let (mut wanted, mut ends) = (BTreeMap::new(), BTreeMap::new());
        let mut described = admin.describe_topics(topics).await?;
        while self.query.plan.is_view()
            && described.iter().any(|topic| topic.partitions.is_empty() && topic.name.starts_with(&group))
        {
            if began.elapsed() >= self.wait || self.halted().is_some() {
                return Err(Fault::server("it has not created its internal topics"));
            }
            time::sleep(POLL_INTERVAL).await;
            described = admin.describe_topics(topics).await?;
        }
        for topic in described {
            // A new query may not have created its repartition topics yet.
            if topic.partitions.is_empty() && !topic.name.starts_with(&group) {
                return Err(Fault::server(format!("the topic {} is unavailable", topic.name)));
            }
            for view in &topic.partitions {
                wanted.insert(TopicPartition::new(&*topic.name, view.partition), OffsetSpec::Latest);
            }
        }
        let mut existing = Vec::from_iter(wanted.keys().map(|partition| &*partition.topic));
        existing.dedup();
        if let Some(partition) = admin.cluster().confirm_leaders(&existing, CONFIRM_TIMEOUT).await?.first() {
            return Err(Fault::server(format!("a follower has not confirmed the leader of {partition}")));
        }
        for (partition, end) in admin.list_offsets(&wanted).await? {
            ends.insert(partition, end?.offset);
        }
        let (starts, reader) =
            (self.starts(&ends), LagReader::new(admin.cluster(), IsolationLevel::ReadCommitted, FETCH_BYTES));
        loop {
            let (committed, mut positions, mut has_committed) =
                (admin.group_offsets(&group).await?, starts.clone(), false);
            for (partition, position) in &mut positions {
                if let Some(found) = committed.get(&*partition) {
                    (*position, has_committed) = (found.offset, true);
                }
            }
            // Each task of a view's stage processes a first record, and may emit a row for it even without any input.
            let is_stage =
                |partition: &&TopicPartition| self.query.plan.is_view() && partition.topic.starts_with(&group);
            let has_begun = |partition: &&TopicPartition| committed.get(*partition).is_some_and(|at| at.offset > 0);
            let unstarted = ends.keys().filter(is_stage).filter(|partition| !has_begun(partition)).count() as i64;
            let mut lags = Vec::new();
            for ((partition, _), lag) in reader.read(positions, &ends).await {
                // The reader also counts records that were written during the wait.
                if lag.first.is_none_or(|first| Some(&first.offset) < ends.get(&partition)) {
                    lags.push(lag);
                }
            }
            let records = lags.iter().map(|lag| lag.records).sum::<i64>().max(unstarted);
            if records == 0 || self.halted().is_some() {
                return Ok(records);
            }
            if self.consistency == Consistency::Recent && has_committed {
                return Ok(if is_normal(&lags, time::wall_clock_ms()) { 0 } else { records });
            }
            if began.elapsed() >= self.wait {
                return Ok(records);
            }
            time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Where the query starts in partitions without a committed offset.
    fn starts(&self, ends: &BTreeMap<TopicPartition, i64>) -> Vec<(TopicPartition, i64)> {
        let (settings, names) = (&self.engine.queries.settings_of(self.query), self.query.plan.sources());
        let sources = names.iter().filter_map(|name| self.state.catalog.source(name));
        let latest = Vec::from_iter(sources.filter(|source| begin::is_latest(settings, source.kind)));
        // The stored offsets expire, but a query that does not run has not read beyond them.
        let planned = begin::read(settings, if self.halted().is_some() { 0 } else { time::wall_clock_ms() });
        let start = |(partition, end): (&TopicPartition, &i64)| {
            let is_latest = latest.iter().any(|source| *source.topic.name == *partition.topic);
            (partition.clone(), if is_latest { *planned.get(partition).unwrap_or(end) } else { 0 })
        };
        ends.iter().map(start).collect()
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::lag::UnreadRecord;

    use super::*;

    #[test]
    fn a_lag_is_normal_if_it_is_small_or_recent() {
        let lag = |records| Lag { records, first: Some(UnreadRecord { offset: 0, timestamp_ms: 0 }), ..Lag::default() };
        assert!(is_normal(&[lag(NORMAL_RECORDS)], NORMAL_AGE_MS + 1));
        assert!(is_normal(&[lag(NORMAL_RECORDS), lag(1)], NORMAL_AGE_MS));
        assert!(!is_normal(&[lag(NORMAL_RECORDS), lag(1)], NORMAL_AGE_MS + 1));
    }
}
