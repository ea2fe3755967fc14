//! Pull queries. Each is planned as standard SQL, and each of its inputs then gets an access path:
//!
//! ```text
//!   plan ──┬── materialized: the stores of a ksqlDB table, if the query only filters and projects it
//!          ├── index: this server's copy of a materialized view, if the query names values of its columns
//!          ├── lookup: the brokers' index by key, if the query names keys of a topic
//!          └── scan: the records of a topic within the offsets that can match
//! ```

mod asked;
mod checks;
mod declared;
mod forward;
mod index;
mod keys;
mod lag;
mod lookup;
mod materialized;
mod parallel;
mod plan;
mod routes;
mod run;
mod sample;
mod sample_cache;
mod scan;
mod snapshot;
mod stores;
mod topic;
mod view;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use ottla_client::rights::Actor;
use ottla_env::diagnostic::Severity;
use ottla_env::watch;
use tokio::sync::OwnedSemaphorePermit;

use super::engine::{Engine, Session};
use super::fault::Fault;
use super::rest::Rows;
use super::running::Running;
use super::waiting::Peak;
use crate::ast::SourceKind;
use crate::catalog::schema::{ROWOFFSET, ROWPARTITION};
use crate::catalog::{Column, PlainView, Source};
use crate::planner::Settings;
use crate::relational;
use crate::scan::{MEMORY_MAX, Memory};
use crate::topology::View;
use crate::types::SqlType;
pub(crate) use asked::Asked;
pub(super) use index::{Indexes, PreparedLookup};
pub(super) use keys::constant;
use plan::{Named, Origin, Planned};
use sample::Progress;
pub(super) use sample_cache::SampleCache;
use scan::WINDOW_EXPIRY;
use stores::{CLOSE_TIME_UNKNOWN, LOST_OFFSETS};

/// Rows of a response that wait for their client.
const MAX_WAITING: usize = 1_000;
/// How often a query is planned again because a view has been replaced.
const MAX_REPLANS: usize = 3;
const DEFAULT_MEMORY: usize = 128 << 20;
/// Whether queries that name no key may read whole tables.
const TABLE_SCAN: &str = "ksql.query.pull.table.scan.enabled";

/// The place of a query among those that read records, and its entry in `SHOW QUERIES`.
struct Admission {
    engine: Arc<Engine>,
    id: String,
    stopped: watch::Receiver<bool>,
    _place: OwnedSemaphorePermit,
}

impl Drop for Admission {
    fn drop(&mut self) {
        self.engine.pushes.remove(&self.id);
    }
}

impl Admission {
    /// Runs work that precedes the first row, unless the query is terminated, and reports its progress.
    async fn prepare<T>(
        &mut self,
        asked: Asked<'_>,
        progress: &Progress,
        work: impl Future<Output = Result<T, Fault>>,
    ) -> Result<T, Fault> {
        tokio::select! {
            biased;
            done = work => done,
            _ = self.stopped.changed() => Err(canceled()),
            never = progress.report(asked.progress) => never,
        }
    }
}

impl Engine {
    /// Answers a pull query.
    pub(crate) fn pull<'a>(self: &'a Arc<Self>, asked: Asked<'a>) -> BoxFuture<'a, Result<Rows, Fault>> {
        Box::pin(async move {
            let mut replans = 0..MAX_REPLANS;
            loop {
                match self.pull_once(asked).await {
                    Err(fault) if fault.code == view::REPLACED && replans.next().is_some() => {}
                    outcome => return outcome,
                }
            }
        })
    }

    async fn pull_once(self: &Arc<Self>, asked: Asked<'_>) -> Result<Rows, Fault> {
        let (sources, progress) = (Box::pin(self.sources_of(asked)).await?, Progress::default());
        self.query_memory(&self.settings(asked.session))?;
        let name = match &sources.0[..] {
            [Named::Declared(source)] => format!("{}_", source.name),
            [Named::Topic(_, reference)] => format!("{}_", reference.name),
            _ => String::new(),
        };
        if sources.0.iter().any(|source| matches!(source, Named::Topic(..))) {
            let mut admission = self.admit(asked, &name)?;
            let planned =
                admission.prepare(asked, &progress, Box::pin(self.plan_pull(asked, sources, &progress))).await?;
            return Box::pin(self.scan(asked, planned, admission)).await;
        }
        let planned = Box::pin(self.plan_pull(asked, sources, &progress)).await?;
        let mut lacks_close_time = false;
        // Other servers send their rows in the forms of ksqlDB's API.
        let is_local = |running: &Running| running.streams.as_ref().is_ok_and(|streams| streams.endpoints().len() <= 1);
        let stores =
            self.stores_for(&planned).await.filter(|(_, (running, _))| !asked.is_postgres || is_local(running));
        if let Some((table, keeper)) = stores {
            let may_scan = !is_off(&self.settings(asked.session), TABLE_SCAN)
                && !asked.session.contains_key(forward::IS_FORWARDED);
            let cannot_start = keeper.0.streams.is_err() && !keeper.0.is_stopped;
            match Box::pin(self.read_stores(asked, &planned, &table, keeper)).await {
                Err(_) if may_scan && cannot_start => {}
                Ok(rows) if may_scan && rows.warnings.iter().any(|one| one.code == CLOSE_TIME_UNKNOWN) => {
                    lacks_close_time = true
                }
                rows => return rows,
            }
        }
        let rows = async { Box::pin(self.scan(asked, planned, self.admit(asked, &name)?)).await }.await;
        if !lacks_close_time {
            return rows;
        }
        let mut rows = rows.map_err(|fault| Fault {
            message: format!("A scan is needed, because {LOST_OFFSETS}. {fault}"),
            ..fault
        })?;
        // Every scan of such a table has this warning, which would fail the lookups of ksqlDB's clients.
        for warning in rows.warnings.iter_mut().filter(|warning| warning.code == WINDOW_EXPIRY) {
            warning.severity = Severity::Advice;
        }
        Ok(rows)
    }

    fn admit(self: &Arc<Self>, asked: Asked<'_>, name: &str) -> Result<Admission, Fault> {
        let (_place, id) = (self.readers.enter()?, format!("transient_{name}{}", self.pushes.next_number()));
        let stopped = self.pushes.register(&id, &format!("{};", asked.query.text), asked.actor);
        Ok(Admission { engine: Arc::clone(self), id, stopped, _place })
    }

    /// The table whose stores can answer a query, with the query that has them. Stores lack the positions of records.
    async fn stores_for(&self, planned: &Planned) -> Option<(Arc<Source>, (Arc<Running>, View))> {
        let [Origin::Declared(table)] = &planned.origins[..] else { return None };
        let is_position = |field: &crate::types::Field| matches!(field.name.as_str(), ROWPARTITION | ROWOFFSET);
        let fits = table.kind == SourceKind::Table
            && planned.plan.is_row_wise()
            && !planned.plan.fields_of(0).iter().any(is_position);
        Some((Arc::clone(table), if fits { self.keeper_of(table).await? } else { return None }))
    }

    /// Answers a query from the topics of its inputs.
    async fn scan(
        self: &Arc<Self>,
        asked: Asked<'_>,
        mut planned: Planned,
        mut admission: Admission,
    ) -> Result<Rows, Fault> {
        // The server that forwarded the query wants only the rows in the stores of this one, where the name may already
        // refer to a stream or a topic.
        if let Some(first) = planned
            .inputs
            .first()
            .filter(|_| asked.session.contains_key(forward::IS_FORWARDED) && planned.plan.reads(0))
        {
            return Err(Fault::statement(format!("Table `{}` has no state store on this server", first.source.name)));
        }
        if planned.inputs.iter().any(|input| input.source.kind == SourceKind::Table && !input.source.is_view()) {
            self.check_table_scan(asked)?;
        }
        let mut inputs =
            admission.prepare(asked, &Progress::default(), Box::pin(self.prepare_inputs(asked, &mut planned))).await?;
        let of_system = |origin: &Origin| if let Origin::System(table) = origin { Some(*table) } else { None };
        let tables = (&planned.plan, planned.origins.iter().map(of_system).collect());
        let rows = Box::pin(self.system_rows(tables, (asked.session, asked.actor), &mut planned.warnings));
        inputs.rows.extend(admission.prepare(asked, &Progress::default(), rows).await?);
        self.start(asked, planned, inputs, admission)
    }

    fn check_table_scan(&self, asked: Asked<'_>) -> Result<(), Fault> {
        match is_off(&self.settings(asked.session), TABLE_SCAN) {
            true => Err(Fault::statement(format!("This query would scan the whole table. Set {TABLE_SCAN}=true"))),
            false => Ok(()),
        }
    }

    /// The columns of a query's result, and the types of its parameters by their index.
    pub(in crate::server) async fn describe_pull(
        self: &Arc<Self>,
        asked: Asked<'_>,
    ) -> Result<(Vec<Column>, BTreeMap<usize, SqlType>), Fault> {
        let sources = Box::pin(self.sources_of(asked)).await?;
        let has_topic = sources.0.iter().any(|source| matches!(source, Named::Topic(..)));
        let _place = has_topic.then(|| self.readers.enter()).transpose()?;
        let planned = Box::pin(self.plan_pull(asked, sources, &Progress::default())).await?;
        Ok((planned.columns(), planned.plan.parameters))
    }

    /// The columns that the query of a plain view has now. This takes the permissions of that query.
    pub(in crate::server) async fn view_columns(
        self: &Arc<Self>,
        view: &PlainView,
        session: &Session,
        actor: &Actor,
    ) -> Result<Vec<Column>, Fault> {
        let (mut columns, _) = self.describe_pull(Asked::without_client(&view.query, session, actor)).await?;
        columns.iter_mut().zip(&view.columns).for_each(|(column, name)| column.field.name.clone_from(name));
        Ok(columns)
    }

    /// The columns of a query, the names of its sources, and its plan. `None` if it reads a topic: `EXPLAIN` reads no
    /// records, because the console runs it for users who may not see them.
    pub(crate) async fn explain_pull(
        self: &Arc<Self>,
        asked: Asked<'_>,
    ) -> Result<Option<(Vec<Column>, Vec<String>, String)>, Fault> {
        let sources = Box::pin(self.sources_of(asked)).await?;
        if sources.0.iter().any(|source| matches!(source, Named::Topic(..))) {
            return Ok(None);
        }
        let planned = Box::pin(self.plan_pull(asked, sources, &Progress::default())).await?;
        let names = Vec::from_iter(planned.inputs.iter().map(|input| input.source.name.clone()));
        let mut text = relational::explain(&planned.plan.describe(&names, false), false);
        if let Some((table, _)) = self.stores_for(&planned).await {
            let filter = planned.plan.reading(0).filter;
            let by_key =
                filter.and_then(|filter| keys::keys(&filter, &planned.inputs[0].source.schema, &self.functions));
            text += &format!(
                "{} in the state stores of {}",
                if by_key.is_some() { "Lookup by key" } else { "Scan" },
                table.name
            );
            return Ok(Some((planned.columns(), names, text)));
        }
        let _place = self.readers.enter()?;
        for (index, input) in planned.inputs.iter().enumerate().filter(|(index, _)| planned.plan.reads(*index)) {
            if let Some(lookup) = self.explain_lookup(&input.source, &planned.plan.reading(index)) {
                text += &lookup;
                continue;
            }
            let mut snapshot =
                snapshot::Snapshot::take(self.admin.cluster(), &input.source.topic.name, self.budget.memory()).await?;
            self.restrict(&mut snapshot, &input.source, &planned.plan.reading(index)).await?;
            text += &format!("Scan of topic {}\n", input.source.topic.name);
            for snapshot::Cursor { partition, offsets, .. } in &snapshot.cursors {
                text += &format!("  partition {partition}: offsets {} to {}\n", offsets.start, offsets.end - 1);
            }
        }
        Ok(Some((planned.columns(), names, text)))
    }

    /// The memory limit of a query. Only the server's configuration and `ALTER SYSTEM` can raise it.
    fn query_memory(&self, settings: &Settings) -> Result<Memory, Fault> {
        let limit = |settings: &Settings| match settings.get(MEMORY_MAX) {
            Some(value) => positive(MEMORY_MAX, value).map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX)),
            None => Ok(DEFAULT_MEMORY),
        };
        let (wanted, most) = (limit(settings)?, limit(&self.settings(&Default::default()))?);
        if wanted > most {
            return Err(Fault::request(format!(
                "{MEMORY_MAX}={wanted}: the maximum for a session is {most}. ALTER SYSTEM raises it"
            )));
        }
        let mut peak = Peak::new(self.budget.memory());
        Ok(Memory::new(wanted, Box::new(move |bytes: usize, what: &str| peak.reach(bytes, what))))
    }
}

fn canceled() -> Fault {
    Fault::server("The query was canceled")
}

fn positive(name: &str, value: &str) -> Result<u64, Fault> {
    value
        .trim()
        .parse()
        .ok()
        .filter(|number| *number > 0)
        .ok_or_else(|| Fault::request(format!("{name}={value}: expected a positive number")))
}

fn is_off(settings: &Settings, name: &str) -> bool {
    settings.get(name).is_some_and(|value| value.eq_ignore_ascii_case("false"))
}
