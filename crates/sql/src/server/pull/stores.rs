//! Reads the stores of a table, once every partition has a task that runs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_client::rights::Actor;
use ottla_env::diagnostic::Diagnostic;
use ottla_env::time::{self, Instant};
use ottla_http::{Counted, Memory};
use ottla_streams::BoxError;
use ottla_streams::runtime::{Freshness, QueryError, TaskPhase};
use parking_lot::Mutex;

use super::forward::{IS_FORWARDED, requested_partitions};
use super::materialized::Selection;
use super::routes::{Routes, routes, unavailable};
use super::{Asked, TABLE_SCAN};
use crate::server::engine::Engine;
use crate::server::fault::{FAILED_EXPRESSION, Fault};
use crate::server::query_report::QueryReport;
use crate::server::running::{MAX_UNCONFIRMED, Running};
use crate::topology::{Key, Row, View};
use crate::value::Value;

/// Rows of a result that one partition of a store has at most.
const MAX_ROWS: usize = if cfg!(test) { 3 } else { 1_000_000 };
/// Time for tasks to start, move or restore their stores.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long one attempt of a key lookup waits for the threads of a query that is failing or waiting.
const THREAD_PATIENCE: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_millis(500);
/// The codes of the warnings about a server's stores.
pub(super) const DISCONNECTED: &str = "server_disconnected";
pub(super) const DELETED_ROWS: &str = "deleted_rows";
pub(super) const CLOSE_TIME_UNKNOWN: &str = "close_time_unknown";
pub(super) const LOST_OFFSETS: &str =
    "the offsets of the table's query were lost or reset, so it does not know which windows it has emitted";

/// What a query wants of a store.
pub(super) struct Wanted {
    pub(super) view: View,
    /// Whether only the windows that `EMIT FINAL` has emitted are read.
    pub(super) omits_open_windows: bool,
    /// None for all.
    pub(super) keys: Option<Vec<Key>>,
    pub(super) selection: Selection,
    /// Rows of the result at most.
    pub(super) limit: usize,
    /// The memory of all results of the server.
    pub(super) memory: Memory,
    /// Whether the result is too large. Another try would not help.
    pub(super) is_too_large: AtomicBool,
    /// The error of an expression.
    pub(super) failure: Mutex<Option<String>>,
    /// The warnings about the stores that the current attempt has read.
    pub(super) warnings: Mutex<Vec<Diagnostic>>,
}

impl Wanted {
    /// Whether the query wants one key, whose rows lie in one partition.
    pub(super) fn has_one_key(&self) -> bool {
        self.keys.as_ref().is_some_and(|keys| keys.len() == 1)
    }
}

/// Rows of a result, which count in the memory of the server until this is dropped.
#[derive(Debug, Default)]
pub(super) struct Found {
    pub(super) rows: Vec<Row>,
    counted: Vec<Counted>,
    /// The partitions that were read.
    partitions: BTreeSet<i32>,
    /// Whether they have one of the keys, even if the filter rejects its row.
    has_key: bool,
}

/// Why the rows of a task cannot be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Full {
    Rows,
    Memory,
}

impl Engine {
    /// The result's rows of a table: those in the stores of this server, and those of others as text. Waits while tasks
    /// start, move or restore their stores.
    pub(super) async fn rows_of(
        self: &Arc<Self>,
        running: &Running,
        wanted: &Arc<Wanted>,
        asked: Asked<'_>,
    ) -> Result<(Found, Vec<String>), Fault> {
        if let Some(partitions) = requested_partitions(asked.session, &running.query)? {
            return Ok((self.requested(running, wanted, &partitions, asked.actor).await?, Vec::new()));
        }
        let (began, mut pause) = (Instant::now(), PAUSE);
        loop {
            // A server on which the query has ended receives no assignments.
            let needs_reports = pause > PAUSE || !running.is_live();
            wanted.warnings.lock().clear();
            let failure = match self.stored(running, wanted, asked, needs_reports).await {
                Ok((_, _, Some(missing))) if !wanted.has_one_key() => unreadable(missing),
                Ok((rows, routes, missing)) => {
                    match self.rows_of_others(&running.query, &routes, wanted, asked).await {
                        // Once the key is found, the other partitions do not matter.
                        Ok(others) => match missing.filter(|_| others.is_empty()) {
                            Some(missing) => unreadable(missing),
                            None => return Ok((rows, others)),
                        },
                        Err(fault)
                            if self.others.have_gone(&Vec::from_iter(routes.keys().cloned()), Instant::now()) =>
                        {
                            return Err(fault);
                        }
                        Err(fault) => fault,
                    }
                }
                Err(fault) => fault,
            };
            let is_final = failure.code == FAILED_EXPRESSION || wanted.is_too_large.load(Ordering::Relaxed);
            if is_final || began.elapsed() > PATIENCE {
                return Err(failure);
            }
            time::sleep(pause).await;
            pause = MAX_PAUSE.min(pause * 2);
        }
    }

    /// The rows of exactly the partitions that another server has requested. That server retries after an error.
    async fn requested(
        &self,
        running: &Running,
        wanted: &Arc<Wanted>,
        partitions: &BTreeSet<i32>,
        actor: &Actor,
    ) -> Result<Found, Fault> {
        let found = read(running, Arc::clone(wanted), Some(partitions)).await?;
        let missing = partitions - &found.partitions;
        if missing.is_empty() || wanted.has_one_key() && found.has_key {
            return Ok(found);
        }
        Err(unreadable(unavailable(
            &running.query.plan.id,
            &missing,
            &[(&self.config.host(), &QueryReport::of(running, self.may_read_sources(&running.query.plan.id, actor)))],
        )))
    }

    /// The rows in the stores of this server, the servers that have the other partitions, and why some have none.
    async fn stored(
        self: &Arc<Self>,
        running: &Running,
        wanted: &Arc<Wanted>,
        asked: Asked<'_>,
        needs_reports: bool,
    ) -> Result<(Found, Routes, Option<String>), Fault> {
        let found = read(running, Arc::clone(wanted), None).await?;
        if wanted.has_one_key() && found.has_key {
            return Ok((found, Routes::new(), None));
        }
        if asked.session.contains_key(IS_FORWARDED) {
            // A server of an earlier version names no partitions. It asks only servers that it expects to have some.
            let mut tasks = running.streams.iter().flat_map(|streams| streams.tasks());
            let is_restoring = tasks.any(|task| matches!(task.phase, TaskPhase::Created | TaskPhase::Restoring));
            return match is_restoring || found.partitions.is_empty() {
                true => Err(unreadable("tasks are moving or restoring their stores")),
                false => Ok((found, Routes::new(), None)),
            };
        }
        let remote = &BTreeSet::from_iter(0..self.partitions(running).await?) - &found.partitions;
        if remote.is_empty() {
            return Ok((found, Routes::new(), None));
        }
        let (id, host) = (&running.query.plan.id, self.config.host());
        let others = needs_reports.then(|| self.recent_reports(asked.login));
        let own = (needs_reports && self.journal.state().sees_query(asked.actor, id))
            .then(|| QueryReport::of(running, self.may_read_sources(id, asked.actor)));
        let mut reports = Vec::from_iter(own.iter().map(|report| (host.as_str(), report)));
        reports.extend(others.iter().flatten().filter_map(|(host, queries)| Some((host.as_str(), queries.get(id)?))));
        let (routes, missing) = routes(running, &host, &remote, &reports);
        Ok((found, routes, missing))
    }

    /// The number of tasks that have a part of the table.
    pub(super) async fn partitions(&self, running: &Running) -> Result<i32, Fault> {
        let cluster = self.admin.cluster();
        let mut partitions = 0;
        for topic in &running.sources {
            let found = cluster.topic(topic, false, cluster.config().default_api_timeout).await?;
            partitions = partitions.max(i32::try_from(found.partitions.len()).unwrap_or(i32::MAX));
        }
        if partitions == 0 { Err(unreadable("its partitions are unknown")) } else { Ok(partitions) }
    }
}

fn unreadable(cause: impl std::fmt::Display) -> Fault {
    Fault::server(format!("The table cannot be read now: {cause}"))
}

/// Returns once a read has waited too long for a query that does not run. Its threads cannot answer while they
/// connect a producer, for example.
async fn until_halted(running: &Running) {
    time::sleep(THREAD_PATIENCE).await;
    while running.error().is_none() {
        time::sleep(MAX_PAUSE).await;
    }
}

/// Reads the rows of some keys, or all rows, from the tasks that run here, or from those of the partitions in `only`.
async fn read(running: &Running, wanted: Arc<Wanted>, only: Option<&BTreeSet<i32>>) -> Result<Found, Fault> {
    let Ok(streams) = &running.streams else { return Ok(Found::default()) };
    let store = wanted.view.store().to_owned();
    let (shared, unconfirmed) = (Arc::clone(&wanted), streams.unconfirmed_for());
    let found = streams.query_with_close_time(&store, Freshness::Active, move |store, times| {
        let (mut rows, mut counted, mut full, mut has_key) = (Vec::new(), Counted::default(), None, false);
        let mut may_omit_rows = false;
        wanted.view.read(store, wanted.keys.as_deref(), |found| {
            has_key = true;
            let is_visible = if wanted.omits_open_windows { wanted.view.is_emitted(&found, times) } else { Some(true) };
            let selected = (is_visible != Some(false)).then(|| wanted.selection.apply(&found)).transpose();
            let selected = selected.unwrap_or_else(|error| wanted.failure.lock().replace(error).and(None)).flatten();
            if is_visible.is_none() {
                may_omit_rows |= selected.is_some();
            } else if let Some(row) = selected {
                let bytes = row.iter().map(Value::weight).sum();
                full = match rows.len() {
                    MAX_ROWS.. => Some(Full::Rows),
                    _ if !wanted.memory.add(&mut counted, bytes) => Some(Full::Memory),
                    _ => None,
                };
                if full.is_none() {
                    rows.push(row);
                }
            }
            full.is_none() && rows.len() < wanted.limit && wanted.failure.lock().is_none()
        })?;
        wanted.is_too_large.fetch_or(full.is_some(), Ordering::Relaxed);
        match full {
            None => Ok((rows, counted, has_key, may_omit_rows)),
            Some(Full::Rows) => Err(BoxError::from(format!(
                "a pull query is limited to {MAX_ROWS} rows per partition: specify the key, or set a LIMIT"
            ))),
            Some(Full::Memory) => Err(BoxError::from(
                "the server does not have enough memory for the result: specify the key, set a LIMIT, or try again",
            )),
        }
    });
    let found = tokio::select! {
        biased;
        found = found => found,
        // The caller retries, and then reports the partitions as unavailable, with the cause.
        () = until_halted(running), if shared.keys.is_some() => Ok(Vec::new()),
    };
    let found = match found {
        Err(QueryError::NotRunning(_)) => Vec::new(),
        found => found.map_err(unreadable)?,
    };
    let (mut all, mut may_omit_any) = (Found::default(), false);
    for (task, (rows, counted, has_key, may_omit_rows)) in found {
        // A task that moves between two threads can answer in both.
        if only.is_none_or(|only| only.contains(&task.partition)) && all.partitions.insert(task.partition) {
            all.rows.extend(rows);
            all.counted.push(counted);
            all.has_key |= has_key;
            may_omit_any |= may_omit_rows;
        }
    }
    if may_omit_any {
        let message = format!("The result may omit closed windows: {LOST_OFFSETS}");
        let remedy = format!("Set {TABLE_SCAN}=true");
        shared.warnings.lock().push(Diagnostic::warning(CLOSE_TIME_UNKNOWN, "", message).with_remedy(remedy));
    }
    if !all.partitions.is_empty() {
        // The server may have lost or regained its connection during the read.
        if unconfirmed.max(streams.unconfirmed_for()) > MAX_UNCONFIRMED {
            let message = "The result may be out of date: the server cannot reach the group coordinator, and its \
                tasks may have moved";
            shared.warnings.lock().push(Diagnostic::warning(DISCONNECTED, "", message));
        }
        if streams.may_have_deleted_rows() {
            let message = "The result may contain deleted rows: restoring the state took longer than \
                delete.retention.ms of its changelog";
            let remedy = "Raise that value and restart the server";
            shared.warnings.lock().push(Diagnostic::warning(DELETED_ROWS, "", message).with_remedy(remedy));
        }
    }
    Ok(all)
}
