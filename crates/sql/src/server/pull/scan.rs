//! Prepares the inputs of a pull query that are read from their topics, and starts the query.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::diagnostic::Diagnostic;
use ottla_env::task;
use ottla_env::time::Instant;
use ottla_http::Counted;
use tokio::sync::mpsc;

use super::index::Lookup;
use super::lag::Consistency;
use super::parallel::worker_count;
use super::plan::{Origin, Planned};
use super::run::{Input, Run};
use super::snapshot::{Cursor, Snapshot};
use super::view::ViewGuard;
use super::{Admission, Asked, MAX_WAITING, canceled};
use crate::ast::{Expression, SourceKind};
use crate::catalog::Source;
use crate::catalog::schema::ROWPARTITION;
use crate::formats::ReaderSchema;
use crate::planner::columns;
use crate::relational::{Batch, Reading};
use crate::scan::{Bounds, Options, Scan};
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::rest::{Item, Rows};
use crate::topology::{Row, view};

pub(super) const WINDOW_EXPIRY: &str = "window_expiry";

/// An input that is ready to be read.
pub(super) struct Prepared {
    pub(super) index: usize,
    pub(super) source: Arc<Source>,
    pub(super) reader: Option<Arc<ReaderSchema>>,
    pub(super) scan: Scan,
    pub(super) snapshot: Snapshot,
    /// The records that can match, if the index by key has found them all.
    pub(super) found: Option<VecDeque<Input>>,
    pub(super) guard: Option<ViewGuard>,
}

/// The inputs of a query: those whose rows are known, by their index, and those that must be read.
#[derive(Default)]
pub(super) struct Inputs {
    pub(super) rows: Vec<(usize, Vec<Row>)>,
    /// Counts the rows from indexes in the memory of the server.
    pub(super) counted: Vec<Counted>,
    scans: Vec<Prepared>,
}

impl Prepared {
    fn size(&self) -> u64 {
        if self.found.is_some() { 0 } else { self.snapshot.cursors.iter().map(Cursor::remaining).sum() }
    }
}

impl Engine {
    /// How long the query that writes a table retains its windows. May block on the schema registry.
    fn window_retention(&self, source: &Source) -> Result<Option<Duration>, Fault> {
        let state = self.journal.state();
        let writer = state.catalog.writers(&source.name).find_map(|id| state.queries.get(id));
        let Some(query) = writer.filter(|_| source.kind == SourceKind::Table && source.is_windowed()) else {
            return Ok(None);
        };
        Ok(view(&query.plan, &self.environment(&query.settings))?.and_then(|view| view.retention))
    }

    /// Warns unless each partition of a table's topic has the same newest window as the corresponding store.
    async fn expiry_warning(&self, table: &Source) -> Option<Diagnostic> {
        let cluster = self.admin.cluster();
        if let Some((running, view)) = self.keeper_of(table).await
            && !view.withholds_rows
            && let Ok(stores) = self.partitions(&running).await
            && let Ok(topic) = cluster.topic(&table.topic.name, false, cluster.config().default_api_timeout).await
            && usize::try_from(stores) == Ok(topic.partitions.len())
        {
            return None;
        }
        let message = format!(
            "The result may include expired windows or omit the oldest ones: it was read from the topic of {}, where \
             HAVING, EMIT FINAL or a different partition count changes when windows expire",
            table.name
        );
        Some(Diagnostic::warning(WINDOW_EXPIRY, &table.name, message))
    }

    /// Waits for the queries that write a topic, and takes a snapshot of it. With `filter`, offline partitions are
    /// accepted if it may exclude them.
    pub(super) async fn current_snapshot(
        self: &Arc<Self>,
        asked: Asked<'_>,
        (topic, filter): (&str, Option<&Expression>),
        consistency: Consistency,
        warnings: &mut Vec<Diagnostic>,
    ) -> Result<Snapshot, Fault> {
        let settings = self.settings(asked.session);
        Box::pin(self.check_valid_now(topic, asked.actor)).await?;
        warnings.extend(Box::pin(self.await_writers(topic, None, consistency, &settings, asked.actor)).await?);
        warnings.extend(Box::pin(self.warnings_of_others(topic, None, asked.login, None)).await);
        self.check_valid_after_wait(topic, asked.actor, warnings)?;
        let selects_partitions = filter.into_iter().flat_map(columns).any(|(_, name)| name == ROWPARTITION);
        Snapshot::take_with(self.admin.cluster(), topic, self.budget.memory(), selects_partitions).await
    }

    /// Removes the records that cannot match from a snapshot.
    pub(super) async fn restrict(
        &self,
        snapshot: &mut Snapshot,
        source: &Arc<Source>,
        reading: &Reading,
    ) -> Result<(), Fault> {
        let bounds = match reading.filter.clone() {
            None => Bounds::Any,
            Some(filter) => {
                let (source, functions) = (Arc::clone(source), Arc::clone(&self.functions));
                task::blocking("scan bounds", move || Bounds::new(&filter, Some(&source), &functions)).await
            }
        };
        snapshot.with_headers = source.topic.uses_registry() || source.schema.headers().next().is_some();
        snapshot.restrict(&bounds, source.kind == SourceKind::Table).await
    }

    async fn prepare_input(
        self: &Arc<Self>,
        asked: Asked<'_>,
        planned: &mut Planned,
        (index, inputs): (usize, &mut Inputs),
    ) -> Result<(), Fault> {
        let (source, reading) = (Arc::clone(&planned.inputs[index].source), planned.plan.reading(index));
        let mut guard = None;
        let (mut snapshot, inferred) = match std::mem::replace(&mut planned.origins[index], Origin::Read) {
            Origin::Topic(snapshot, inferred) => (*snapshot, Some(inferred)),
            Origin::Declared(view) if view.is_view() => {
                let taken = match Box::pin(self.look_up_in_index(asked, &view, &reading, planned)).await? {
                    Lookup::Found((rows, counted)) => {
                        inputs.rows.push((index, rows));
                        inputs.counted.push(counted);
                        return Ok(());
                    }
                    Lookup::Scan(taken) => self.check_table_scan(asked).map(|()| taken)?,
                };
                let (snapshot, own) = match taken {
                    Some(taken) => *taken,
                    None => Box::pin(self.view_snapshot(asked, &view, &mut planned.warnings)).await?,
                };
                guard = Some(own);
                (snapshot, None)
            }
            _ => {
                let consistency = if planned.is_ksqldb() { Consistency::Recent } else { Consistency::Complete };
                let topic = (source.topic.name.as_str(), reading.filter.as_ref());
                (Box::pin(self.current_snapshot(asked, topic, consistency, &mut planned.warnings)).await?, None)
            }
        };
        self.restrict(&mut snapshot, &source, &reading).await?;
        // The schema of a change event can be in a header.
        let is_captured = inferred.as_ref().is_some_and(|inferred| inferred.captured.is_some());
        snapshot.with_headers |= is_captured;
        let found =
            if inferred.is_some() && !is_captured { Box::pin(self.look_up(&source, &reading)).await } else { None };
        let reader = inferred.as_ref().and_then(|inferred| inferred.reader.clone());
        let workers = if found.is_some() { 0 } else { worker_count(&snapshot) };
        let permit = self.registry_permit(source.topic.uses_registry()).await?;
        let (engine, program, settings) =
            (Arc::clone(self), Arc::clone(&planned.program), self.settings(asked.session));
        let own = Arc::clone(&source);
        let compile = move || {
            let (_permit, retention) = (permit, engine.window_retention(&own)?);
            let options = Options { inferred, retention, workers };
            Ok::<_, Fault>(Scan::new((&reading, &program), &own, &engine.environment(&settings), options)?)
        };
        let scan = task::blocking("scan planning", compile).await?;
        let prepared = Prepared { index, source, reader, scan, snapshot, found, guard };
        Box::pin(self.add_warnings(asked, &prepared, planned)).await;
        inputs.scans.push(prepared);
        Ok(())
    }

    /// Adds the warnings about the queries that have written a snapshot, and about the snapshot itself.
    pub(super) async fn add_topic_warnings(
        &self,
        asked: Asked<'_>,
        topic: &str,
        snapshot: &Snapshot,
        warnings: &mut Vec<Diagnostic>,
    ) {
        warnings.extend(self.upstream_warnings(None, topic, asked.actor));
        warnings.extend(self.late_warnings(topic, asked.actor));
        Box::pin(self.update_view_warnings(topic, asked.actor, warnings)).await;
        warnings.extend(snapshot.warnings());
    }

    async fn add_warnings(self: &Arc<Self>, asked: Asked<'_>, input: &Prepared, planned: &mut Planned) {
        let (Prepared { index, source, scan, snapshot, .. }, warnings) = (input, &mut planned.warnings);
        self.add_topic_warnings(asked, &source.topic.name, snapshot, warnings).await;
        warnings.extend_from_slice(scan.warnings());
        if scan.expires_windows() {
            warnings.extend(Box::pin(self.expiry_warning(source)).await);
        }
        if source.kind == SourceKind::Table
            && snapshot.is_trimmed
            && self.is_only_compacted(&source.topic.name).await != Some(true)
        {
            let message = "The table was read from its topic, which may have lost rows to retention";
            warnings.push(Diagnostic::warning("topic_retention", &source.name, message));
        }
        if source.is_query_result && self.journal.state().catalog.writers(&source.name).next().is_none() {
            let message = format!("The result may be out of date: the query that wrote {} was terminated", source.name);
            warnings.push(Diagnostic::warning("upstream_terminated", &source.name, message));
        }
        if planned.inputs[*index].is_topic && source.kind == SourceKind::Stream {
            warnings.extend(self.compaction_warning(&source.topic.name).await);
        }
    }

    /// Prepares each input that the plan reads. The caller holds a reader's place.
    pub(super) async fn prepare_inputs(
        self: &Arc<Self>,
        asked: Asked<'_>,
        planned: &mut Planned,
    ) -> Result<Inputs, Fault> {
        let mut inputs = Inputs::default();
        for index in 0..planned.inputs.len() {
            if planned.plan.reads(index) && !matches!(planned.origins[index], Origin::System(_)) {
                Box::pin(self.prepare_input(asked, planned, (index, &mut inputs))).await?;
            }
        }
        inputs.scans.sort_by_key(Prepared::size);
        Ok(inputs)
    }

    /// Runs a query in a task of its own, which keeps its admission until it has sent the rows.
    pub(super) fn start(
        self: &Arc<Self>,
        asked: Asked<'_>,
        planned: Planned,
        Inputs { rows: known, counted, scans: inputs }: Inputs,
        mut admission: Admission,
    ) -> Result<Rows, Fault> {
        let memory = self.query_memory(&self.settings(asked.session))?;
        let ((sender, items), mut warnings) = (mpsc::channel(MAX_WAITING), Vec::new());
        for warning in &planned.warnings {
            warnings.extend((!warnings.contains(warning)).then(|| warning.clone()));
        }
        let rows = Rows {
            id: Some(admission.id.clone()),
            requires_warnings: !planned.is_ksqldb(),
            ..planned.rows(planned.columns(), warnings.clone(), items)
        };
        let run = Run {
            engine: Arc::clone(self),
            actor: asked.actor.clone(),
            sender: sender.clone(),
            warnings,
            total: inputs.iter().map(Prepared::size).sum(),
            skipped: Default::default(),
            reported: Instant::now(),
        };
        let serve = Box::pin(run.serve(Batch::new(&planned.plan, planned.program), memory, known, inputs));
        task::spawn("scan", async move {
            let outcome = tokio::select! {
                biased;
                () = sender.closed() => Err(canceled()),
                _ = admission.stopped.changed() => Err(canceled()),
                outcome = serve => outcome,
            };
            drop((admission, counted));
            // The client may have disconnected.
            let _ = sender.send(outcome.map_or_else(|fault| Item::Error(fault.message), Item::End)).await;
        });
        Ok(rows)
    }
}
