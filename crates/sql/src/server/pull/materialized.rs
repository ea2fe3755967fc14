//! Pull queries that only filter and project a table that one of ksqlDB's queries materializes. They read its stores.
//!
//! ```text
//!   WHERE ── keys ──┬── stores: tasks of this server ── rows ── the operators of the query
//!                   └── forward: servers with the other tasks ── rows as text
//! ```

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_env::task;
use ottla_env::time::{self, Instant};
use tokio::sync::mpsc;

use super::keys::{has_range, keys};
use super::lag::Consistency;
use super::plan::Planned;
use super::stores::Wanted;
use super::{Asked, MAX_WAITING, TABLE_SCAN, forward, is_off};
use crate::catalog::schema::is_window_bound;
use crate::catalog::{Column, Place, QueryKind, Source};
use crate::causes::Causes;
use crate::relational::{Program, Reading};
use crate::server::engine::Engine;
use crate::server::fault::{FAILED_EXPRESSION, Fault};
use crate::server::rest::{Item, Rows};
use crate::server::running::Running;
use crate::server::session::OPEN_WINDOWS;
use crate::server::waiting;
use crate::topology::{Additions, Row, View, ViewRow};
use crate::value::Value;

/// Time for the query of a statement to start.
const START_PATIENCE: Duration = Duration::from_secs(5);
const START_PAUSE: Duration = Duration::from_millis(5);
/// Whether range scans are allowed while table scans are not.
const RANGE_SCAN: &str = "ksql.query.pull.range.scan.enabled";

/// Computes the result of a query for the rows of a store.
pub(super) struct Selection {
    additions: Additions,
    /// The positions of the fields that the query reads.
    fields: Vec<usize>,
    program: Arc<Program>,
}

impl Selection {
    fn new(planned: &Planned, source: &Source, reading: &Reading) -> Self {
        let all = source.schema.for_query(source.is_windowed());
        let fields =
            reading.fields.iter().filter_map(|name| all.value().position(|field| field.name == *name)).collect();
        Self { additions: Additions::new(source), fields, program: Arc::clone(&planned.program) }
    }

    /// `None` if the query does not want the row.
    pub(super) fn apply(&self, found: &ViewRow) -> Result<Option<Row>, String> {
        let row = self.additions.of_view(found);
        self.program.apply(self.fields.iter().map(|index| in_standard_sql(&row[*index])).collect())
    }
}

/// Replaces the values without parts, also within arrays, maps and structs.
fn replacing(value: &Value, replace: fn(&Value) -> Value) -> Value {
    let each = |all: &[Value]| all.iter().map(|one| replacing(one, replace)).collect();
    match value {
        Value::Array(all) => Value::Array(each(all)),
        Value::Struct(all) => Value::Struct(each(all)),
        Value::Map(all) => {
            Value::map(all.iter().map(|(key, value)| (replacing(key, replace), replacing(value, replace))))
        }
        plain => replace(plain),
    }
}

fn in_standard_sql(value: &Value) -> Value {
    replacing(value, |plain| {
        if let Value::Timestamp(ms) = plain { Value::Micros(ms.saturating_mul(1_000)) } else { plain.clone() }
    })
}

/// The filter rejects the row of a key whose microseconds this drops.
fn in_ksqldb(value: &Value) -> Value {
    replacing(value, |plain| {
        if let Value::Micros(micros) = plain { Value::Timestamp(micros.div_euclid(1_000)) } else { plain.clone() }
    })
}

/// The columns of a result. Those of the source's key stay columns of a key.
fn columns_of(planned: &Planned, source: &Source) -> Vec<Column> {
    let is_key = |name: &str| source.schema.is_key(name) || source.is_windowed() && is_window_bound(name);
    let keyed =
        |column: Column| if is_key(&column.field.name) { Column { place: Place::Key, ..column } } else { column };
    planned.columns().into_iter().map(keyed).collect()
}

impl Engine {
    /// Reads a table from the stores of the query that materializes it.
    pub(super) async fn read_stores(
        self: &Arc<Self>,
        asked: Asked<'_>,
        planned: &Planned,
        source: &Source,
        (running, view): (Arc<Running>, View),
    ) -> Result<Rows, Fault> {
        let (actor, settings, reading) = (asked.actor, self.settings(asked.session), planned.plan.reading(0));
        let (typed, filter) = (&planned.inputs[0].source, reading.filter.as_ref());
        let keys = filter.and_then(|filter| keys(filter, &typed.schema, &self.functions));
        let keys = keys.map(|keys| keys.iter().map(|key| key.iter().map(in_ksqldb).collect()).collect());
        let is_range = !source.is_windowed()
            && !is_off(&settings, RANGE_SCAN)
            && filter.is_some_and(|filter| has_range(filter, &source.schema));
        if keys.is_none() && !is_range && is_off(&settings, TABLE_SCAN) {
            return Err(Fault::statement(format!(
                "This query would scan the whole table. Specify the key in the WHERE clause, or set {TABLE_SCAN}=true"
            )));
        }
        let mut warnings = planned.warnings.clone();
        let (topic, keeper) = (&source.topic.name, Some(running.query.plan.id.as_str()));
        self.check_valid(topic, actor)?;
        let is_forwarded = asked.session.contains_key(forward::IS_FORWARDED);
        if keys.is_some() {
            warnings.extend(self.halted_writer(topic, keeper, actor));
        }
        // A key lookup must not cost further requests, except in a new table.
        if !is_forwarded
            && warnings.len() == planned.warnings.len()
            && (keys.is_none() || running.is_new.load(Ordering::Relaxed))
        {
            warnings.extend(Box::pin(self.await_writers(topic, keeper, Consistency::Recent, &settings, actor)).await?);
        }
        if !is_forwarded && keys.is_none() {
            warnings.extend(Box::pin(self.warnings_of_others(topic, keeper, asked.login, None)).await);
        }
        self.check_valid_after_wait(topic, actor, &warnings)?;
        let limit = usize::try_from(planned.plan.page.1.unwrap_or(u64::MAX)).unwrap_or(usize::MAX);
        let memory = self.budget.memory().clone();
        // The server that received the query decides for all servers, whose configurations may differ.
        let open_windows =
            if is_forwarded { asked.session.get(OPEN_WINDOWS).map(String::as_str) } else { settings.get(OPEN_WINDOWS) };
        let wanted = Arc::new(Wanted {
            omits_open_windows: view.is_final
                && open_windows.is_some_and(|text| text.trim().eq_ignore_ascii_case("false")),
            view,
            keys,
            selection: Selection::new(planned, source, &reading),
            failure: Default::default(),
            limit,
            memory,
            is_too_large: false.into(),
            warnings: Default::default(),
        });
        let (mut found, others) = self.rows_of(&running, &wanted, asked).await?;
        wanted.failure.lock().take().map_or(Ok(()), |message| Err(Fault::new(FAILED_EXPRESSION, message)))?;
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
        warnings.extend(planned.program.checks.take());
        let confirms_partitions = forward::requested_partitions(asked.session, &running.query)?.is_some();
        Ok(Rows { confirms_partitions, ..planned.rows(columns_of(planned, source), warnings, items) })
    }

    /// The running query whose stores have a table.
    pub(super) async fn keeper_of(&self, table: &Source) -> Option<(Arc<Running>, View)> {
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
