//! Pull queries. One that only filters a materialized table reads the stores of its query, as shown below. Keys of a
//! topic are looked up in the brokers' index: `topic.rs`. All other queries read the records of the topic: `scan.rs`.
//!
//! ```text
//!   WHERE ── keys ──┬── stores: tasks of this server ── rows ── the clauses of the query
//!                   └── forward: servers with the other tasks ── rows as text
//! ```

mod checks;
mod decimals;
mod declared;
mod encodings;
mod forward;
mod keys;
mod lag;
mod parallel;
mod relational;
mod routes;
mod run;
mod sample;
mod scan;
mod snapshot;
mod stores;
mod subqueries;
mod topic;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_client::rights::{Actor, Operation};
use ottla_env::diagnostic::{Diagnostic, Severity};
use ottla_env::task;
use ottla_env::time::{self, Instant};
use tokio::sync::mpsc;

use super::access;
use super::engine::{Engine, Session};
use super::fault::Fault;
use super::rest::{Form, Item, Rows};
use super::running::Running;
use crate::ast::{Parsed, PullClauses, Query, SourceKind};
use crate::catalog::schema::{ROWOFFSET, ROWPARTITION, is_window_bound};
use crate::catalog::{Column, Place, QueryKind, Source};
use crate::causes::Causes;
use crate::planner::{QueryPlan, Settings, UNCORRELATED, columns, is_plain};
use crate::server::log::ResultLog;
use crate::server::session::OPEN_WINDOWS;
use crate::server::waiting;
use crate::topology::{Environment, Selection, View};
use crate::types::Field;
use keys::{coerced, has_range, keys, names_key};
use lag::Consistency;
pub(super) use relational::parse_query;
use scan::{Origin, WINDOW_EXPIRY};
use stores::{CLOSE_TIME_UNKNOWN, LOST_OFFSETS, Wanted};

/// Rows of a response that wait for their client.
const MAX_WAITING: usize = 1_000;
/// Time for the query of a statement to start.
const START_PATIENCE: Duration = Duration::from_secs(5);
const START_PAUSE: Duration = Duration::from_millis(5);
/// Whether queries that name no key may read whole tables.
const TABLE_SCAN: &str = "ksql.query.pull.table.scan.enabled";
/// Whether range scans are allowed while table scans are not.
const RANGE_SCAN: &str = "ksql.query.pull.range.scan.enabled";
/// Whether pull queries may have `LIMIT`.
const LIMIT: &str = "ksql.query.pull.limit.clause.enabled";
/// Part of the error for a call whose arguments have the wrong types.
const NO_SIGNATURE: &str = "has no signature for";

/// A pull query with its request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Asked<'r> {
    pub(crate) parsed: &'r Parsed,
    pub(crate) clauses: &'r PullClauses,
    pub(crate) session: &'r Session,
    pub(crate) actor: &'r Actor,
    /// The header `Authorization`, which other servers want as well.
    pub(crate) login: Option<&'r str>,
    /// The form of the response.
    pub(crate) form: Form,
    /// Receives the progress of a scan until its columns are known.
    pub(crate) progress: Option<&'r mpsc::Sender<Item>>,
    /// The value of `NOW()` in all scans of the statement.
    pub(crate) now_ms: i64,
}

impl Engine {
    /// Finds what a query reads, and checks that the user may run it. An ambiguous name gives a warning.
    async fn origin(
        &self,
        asked: Asked<'_>,
        query: &Query,
        settings: &Settings,
    ) -> Result<(Origin, Option<Diagnostic>), Fault> {
        self.check_enabled(super::policy::PULL_QUERIES)?;
        asked.clauses.outer.iter().try_for_each(|(outer, _)| check(outer, settings))?;
        let (name, mut state) = (&query.from.source, self.journal.state());
        let is_lookup = query.filter.as_ref().is_some_and(names_key) && is_plain(query, asked.clauses, &self.functions);
        // Another server may just have created a stream with the name of its topic.
        if state.catalog.source(name).is_none() && !is_lookup && self.has_news_since(&state).await {
            state = self.journal.state();
        }
        let rights =
            if asked.actor.name().is_some() { " If it is a topic, check that you may describe it." } else { "" };
        let missing =
            || Fault::statement(format!("{name} does not exist.{rights}{}", state.catalog.alternatives(name, None)));
        let (origin, warning) = match state.catalog.source(name) {
            Some(source) => (Origin::Declared(Arc::clone(source)), None),
            None => {
                let (name, warning) =
                    self.topic_of(name, &asked.parsed.text, asked.actor).await?.ok_or_else(missing)?;
                (Origin::Topic { name, is_lookup }, warning)
            }
        };
        access::check(asked.actor, Operation::Read, [origin.topic()])?;
        check(query, settings)?;
        self.validate_access(Operation::Read, [origin.topic().to_owned()].into()).await?;
        asked.actor.record(Operation::Read, [origin.topic()]);
        Ok((origin, warning))
    }

    /// The columns of a scan, and a description of what it would read.
    pub(crate) async fn explain_scan(
        self: &Arc<Self>,
        asked: Asked<'_>,
        query: &Query,
    ) -> Result<(Vec<Column>, String), Fault> {
        let settings = self.settings(asked.session);
        for (inner, clauses) in &asked.clauses.scalars {
            if inner.has_source() {
                Box::pin(self.origin(Asked { clauses, ..asked }, inner, &settings)).await?;
            }
        }
        if !query.has_source() {
            return Ok((Vec::new(), "Query of one row without columns".to_owned()));
        }
        let (origin, _) = self.origin(asked, query, &settings).await?;
        // EXPLAIN reads no records: the console runs it for users who may not see them.
        if let Origin::Topic { name, .. } = &origin {
            return Ok((Vec::new(), format!("Query of topic {name}, whose columns are inferred when it runs")));
        }
        if !asked.clauses.scalars.is_empty() {
            return Ok((
                Vec::new(),
                format!("Scan of topic {}, planned after its subqueries have run", origin.topic()),
            ));
        }
        let (_place, mut plan) = (self.readers.enter()?, format!("Scan of topic {}", origin.topic()));
        let prepared = Box::pin(self.prepare_scan(asked, query, origin, &sample::Progress::default())).await?;
        for cursor in &prepared.snapshot.cursors {
            plan += &format!(
                "\n  partition {}: offsets {} to {}",
                cursor.partition,
                cursor.offsets.start,
                cursor.offsets.end - 1
            );
        }
        Ok((prepared.columns, plan))
    }

    /// Answers a pull query.
    pub(crate) async fn pull(self: &Arc<Self>, asked: Asked<'_>, query: &Query) -> Result<Rows, Fault> {
        if is_relational(query, asked.clauses) {
            return Box::pin(self.pull_relational(asked)).await;
        }
        if asked.clauses.scalars.is_empty() {
            return match self.pull_resolved(asked, query).await {
                // A plain query has ksqlDB's rules, which never convert arguments to a common type. A view does.
                Err(fault) if fault.message.contains(NO_SIGNATURE) && self.is_plain_and_declared(asked, query) => {
                    Box::pin(self.pull_relational(asked)).await.map_err(|_| fault)
                }
                rows => rows,
            };
        }
        match Box::pin(self.pull_with_subqueries(asked, query)).await {
            Err(fault) if fault.message.contains(UNCORRELATED) => Box::pin(self.pull_relational(asked)).await,
            rows => rows,
        }
    }

    fn is_plain_and_declared(&self, asked: Asked<'_>, query: &Query) -> bool {
        is_plain(query, asked.clauses, &self.functions)
            && self.journal.state().catalog.source(&query.from.source).is_some()
            && !asked.session.contains_key(forward::IS_FORWARDED)
    }

    /// Answers a pull query in which constants have replaced any scalar subqueries.
    async fn pull_resolved(self: &Arc<Self>, asked: Asked<'_>, query: &Query) -> Result<Rows, Fault> {
        if !query.has_source() {
            return Box::pin(self.scan_without_source(asked, query)).await;
        }
        let settings = self.settings(asked.session);
        let (origin, warning) = Box::pin(self.origin(asked, query, &settings)).await?;
        let mut rows = self.read_origin(asked, query, origin, settings).await?;
        rows.warnings.extend(warning);
        Ok(rows)
    }

    /// Chooses between a key lookup, the state stores and a scan.
    async fn read_origin(
        self: &Arc<Self>,
        asked: Asked<'_>,
        query: &Query,
        origin: Origin,
        settings: Settings,
    ) -> Result<Rows, Fault> {
        // Stores and key lookups do not return the position of a record.
        let uses_position = query
            .select_and_filter()
            .flat_map(columns)
            .any(|(_, name)| matches!(name.as_str(), ROWPARTITION | ROWOFFSET));
        match &origin {
            Origin::Topic { name, is_lookup: true }
                if !uses_position && !asked.session.contains_key(forward::IS_FORWARDED) =>
            {
                if let Some(mut rows) = Box::pin(self.look_up(asked, query, name.clone())).await? {
                    rows.warnings.extend(self.halted_writer(name, None, asked.actor));
                    return Ok(rows);
                }
            }
            Origin::Declared(table) if table.kind == SourceKind::Table => {
                if !uses_position
                    && is_plain(query, asked.clauses, &self.functions)
                    && let Some(keeper) = self.keeper_of(table).await
                {
                    return self.read_table(asked, query, table, keeper, settings).await;
                }
                check_table_scan(table, &settings)?;
            }
            _ => {}
        }
        // The server that forwarded the query wants only the rows in the stores of this one, where the name may already
        // refer to a stream or a topic.
        if asked.session.contains_key(forward::IS_FORWARDED) {
            return Err(Fault::statement(format!("Table `{}` has no state store on this server", query.from.source)));
        }
        Box::pin(self.scan(asked, query, origin)).await
    }

    /// Reads a materialized table from its stores, or from its topic if they cannot answer.
    async fn read_table(
        self: &Arc<Self>,
        asked: Asked<'_>,
        query: &Query,
        table: &Arc<Source>,
        keeper: (Arc<Running>, View),
        settings: Settings,
    ) -> Result<Rows, Fault> {
        if asked.session.contains_key(forward::IS_FORWARDED) {
            return self.read_stores(asked, query, table, keeper, settings).await;
        }
        let (may_scan, cannot_start) =
            (!is_off(&settings, TABLE_SCAN), keeper.0.streams.is_err() && !keeper.0.is_stopped);
        let scan = || Box::pin(self.scan(asked, query, Origin::Declared(Arc::clone(table))));
        match self.read_stores(asked, query, table, keeper, settings).await {
            Err(_) if may_scan && cannot_start => scan().await,
            Ok(rows) if may_scan && rows.warnings.iter().any(|warning| warning.code == CLOSE_TIME_UNKNOWN) => {
                drop(rows);
                let mut rows = scan().await.map_err(|fault| Fault {
                    message: format!("A scan is needed, because {LOST_OFFSETS}. {fault}"),
                    ..fault
                })?;
                // Every scan of such a table has this warning, which would fail the lookups of ksqlDB's clients.
                for warning in rows.warnings.iter_mut().filter(|warning| warning.code == WINDOW_EXPIRY) {
                    warning.severity = Severity::Advice;
                }
                Ok(rows)
            }
            rows => rows,
        }
    }

    /// Reads a table from the stores of the query that materializes it.
    async fn read_stores(
        self: &Arc<Self>,
        asked: Asked<'_>,
        query: &Query,
        source: &Source,
        (running, view): (Arc<Running>, View),
        settings: Settings,
    ) -> Result<Rows, Fault> {
        let (Asked { parsed, actor, .. }, state) = (asked, self.journal.state());
        let plan = state.plan(&coerced(parsed, &source.schema), &settings, None, 0)?;
        let plan = plan.query.ok_or_else(|| Fault::server("a SELECT has no query"))?;
        let columns = columns_of(&plan, source);
        let log = Arc::new(ResultLog::new(&self.log));
        let functions = self.functions.with_rules(settings.rules().for_plain_pull(false));
        let selection = Selection::new(
            &plan,
            &Environment { functions, log: Arc::clone(&log) as _, ..self.environment(&settings) },
        )?;
        let keys = query.filter.as_ref().and_then(|filter| keys(filter, &source.schema, functions));
        let is_range = !source.is_windowed()
            && !is_off(&settings, RANGE_SCAN)
            && query.filter.as_ref().is_some_and(|filter| has_range(filter, &source.schema));
        if keys.is_none() && !is_range && is_off(&settings, TABLE_SCAN) {
            return Err(Fault::statement(format!(
                "This query would scan the whole table. Specify the key in the WHERE clause, or set {TABLE_SCAN}=true"
            )));
        }
        let mut warnings = Vec::new();
        let (topic, keeper) = (&source.topic.name, Some(running.query.plan.id.as_str()));
        let is_forwarded = asked.session.contains_key(forward::IS_FORWARDED);
        if keys.is_some() {
            warnings.extend(self.halted_writer(topic, keeper, actor));
        }
        // A key lookup must not cost further requests, except in a new table.
        if !is_forwarded && warnings.is_empty() && (keys.is_none() || running.is_new.load(Ordering::Relaxed)) {
            warnings = Box::pin(self.await_writers(topic, keeper, Consistency::Recent, &settings, actor)).await?;
        }
        if !is_forwarded && keys.is_none() {
            warnings.extend(Box::pin(self.warnings_of_others(topic, keeper, asked.login, None)).await);
        }
        let limit = usize::try_from(query.limit.unwrap_or(u64::MAX)).unwrap_or(usize::MAX);
        let memory = self.budget.memory().clone();
        // The server that received the query decides for all servers, whose configurations may differ.
        let open_windows =
            if is_forwarded { asked.session.get(OPEN_WINDOWS).map(String::as_str) } else { settings.get(OPEN_WINDOWS) };
        let wanted = Arc::new(Wanted {
            omits_open_windows: view.is_final
                && open_windows.is_some_and(|text| text.trim().eq_ignore_ascii_case("false")),
            view,
            keys,
            selection,
            limit,
            memory,
            is_too_large: false.into(),
            warnings: Default::default(),
        });
        let (mut found, others) = self.rows_of(&running, &wanted, asked).await?;
        warnings.extend(std::mem::take(&mut *wanted.warnings.lock()));
        let (sender, items) = mpsc::channel(MAX_WAITING);
        task::spawn("pull query", async move {
            let summary = Item::summary((found.rows.len() + others.len()) as u64, &Causes::default());
            let own = std::mem::take(&mut found.rows).into_iter().map(Item::Row);
            for item in own.chain(others.into_iter().map(Item::Text)).take(limit).chain([summary]) {
                if sender.send(item).await.is_err() {
                    break;
                }
            }
            waiting::drained(&sender).await;
            drop(found);
        });
        warnings.extend(self.upstream_warnings(Some(&running.query.plan.id), &source.topic.name, actor));
        if !is_forwarded {
            warnings.extend(self.late_warnings(&source.topic.name, actor));
        }
        warnings.extend(log.warnings());
        let confirms_partitions = forward::requested_partitions(asked.session, &running.query)?.is_some();
        Ok(Rows { confirms_partitions, ..Rows::new(columns, warnings, items) })
    }

    /// The running query whose stores have a table.
    async fn keeper_of(&self, table: &Source) -> Option<(Arc<Running>, View)> {
        let state = self.journal.state();
        let is_source =
            |id: &&str| state.catalog.queries().get(*id).is_some_and(|query| query.kind == QueryKind::CreateSource);
        let ids = state.catalog.writers(&table.name).chain(state.catalog.readers(&table.name).filter(is_source));
        let began = Instant::now();
        for id in ids.filter(|_| !table.is_view()) {
            // The server may have read the statement, and not started its query yet.
            while self.queries.get(id).is_none() && began.elapsed() < START_PATIENCE {
                time::sleep(START_PAUSE).await;
            }
            if let Some(running) = self.queries.get(id)
                && let Some(view) = running.view.clone()
            {
                return Some((running, view));
            }
        }
        None
    }
}

/// The columns of a result. Those of the source's key stay columns of a key.
fn columns_of(plan: &QueryPlan, source: &Source) -> Vec<Column> {
    let is_key = |name: &str| source.schema.is_key(name) || source.is_windowed() && is_window_bound(name);
    let place = |name: &str| if is_key(name) { Place::Key } else { Place::Value };
    let column = |field: &Field| Column { field: field.clone(), place: place(&field.name) };
    plan.steps.schema.value().map(column).collect()
}

fn is_off(settings: &Settings, name: &str) -> bool {
    settings.get(name).is_some_and(|value| value.eq_ignore_ascii_case("false"))
}

fn check_table_scan(source: &Source, settings: &Settings) -> Result<(), Fault> {
    match source.kind == SourceKind::Table && is_off(settings, TABLE_SCAN) {
        true => Err(Fault::statement(format!("This query would scan the whole table. Set {TABLE_SCAN}=true"))),
        false => Ok(()),
    }
}

/// Whether a pull query needs the planner of materialized views.
pub(super) fn is_relational(query: &Query, clauses: &PullClauses) -> bool {
    let mut parts = clauses.outer.iter().chain(&clauses.scalars);
    query.relational_text().is_some()
        || !query.joins.is_empty()
        || parts.any(|(query, clauses)| is_relational(query, clauses))
}

/// Refuses what only push queries have.
fn check(query: &Query, settings: &Settings) -> Result<(), Fault> {
    const HINT: &str = "With EMIT CHANGES the statement runs as a push query, which allows this.";
    let refused =
        [(query.window.is_some(), "WINDOW clauses"), (!query.partition_by.is_empty(), "PARTITION BY clauses")];
    if let Some((_, what)) = refused.iter().find(|(is_there, _)| *is_there) {
        let other =
            if query.window.is_some() { " Or write FROM TUMBLE(source, ROWTIME, INTERVAL '1' HOUR)." } else { "" };
        return Err(Fault::statement(format!("{what} are not allowed in a pull query. {HINT}{other}")));
    }
    if query.limit.is_some() && is_off(settings, LIMIT) {
        return Err(Fault::statement(format!("A pull query cannot have a LIMIT while {LIMIT}=false. {HINT}")));
    }
    Ok(())
}
