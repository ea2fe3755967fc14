//! Plans and starts pull queries that read the records of a topic.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::rights::{Actor, Operation};
use ottla_env::diagnostic::Diagnostic;
use ottla_env::{task, time, watch};
use tokio::sync::{OwnedSemaphorePermit, mpsc};

use super::lag::Consistency;
use super::parallel::worker_count;
use super::run::Run;
use super::sample::{Progress, sample};
use super::snapshot::Snapshot;
use super::{Asked, MAX_WAITING, check};
use crate::ast::{NO_SOURCE, Query, SourceKind};
use crate::catalog::schema::{ROWOFFSET, ROWPARTITION, ROWTIME};
use crate::catalog::{Coding, Column, Place, Schema, Source, Topic};
use crate::formats::{FieldSpellings, Format, FormatName, InferredObject, ReaderSchema, Wrapping};
use crate::functions::CHECKED_SUMS;
use crate::planner::{ScanQuery, Settings, is_plain, with_resolved_times};
use crate::relational::Input;
use crate::scan::{Bounds, Inferred, KEY, MEMORY_MAX, Memory, Options, SAMPLE_RECORDS, Sample, Scan};
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::policy::{PULL_QUERIES, fails_on_deserialization};
use crate::server::rest::{End, Item, Rows};
use crate::server::waiting::Peak;
use crate::topology::view;
use crate::types::SqlType;

const DEFAULT_MEMORY: usize = 128 << 20;
const DEFAULT_SAMPLE: u64 = 10_000;
/// How long `DESCRIBE` samples a topic, and how many columns it lists.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(10);
const DESCRIBED_COLUMNS: usize = 100;
pub(super) const WINDOW_EXPIRY: &str = "window_expiry";

/// What a query reads.
pub(super) enum Origin {
    Declared(Arc<Source>),
    /// A topic without a stream or table. A key lookup sees only the latest record of each key.
    Topic {
        name: String,
        is_lookup: bool,
    },
}

impl Origin {
    pub(super) fn topic(&self) -> &str {
        match self {
            Self::Declared(source) => &source.topic.name,
            Self::Topic { name, .. } => name,
        }
    }
}

/// A scan that is ready to run.
pub(super) struct Prepared {
    source: Arc<Source>,
    reader: Option<Arc<ReaderSchema>>,
    scan: Scan,
    pub(super) snapshot: Snapshot,
    pub(super) columns: Vec<Column>,
    spellings: FieldSpellings,
}

/// The columns of a topic without a stream or table.
pub(in crate::server) struct InferredTopic {
    pub(in crate::server) input: Input,
    /// The same without the types to which only a scan converts the fields of a schema.
    pub(in crate::server) stored: Source,
    pub(in crate::server) json: Option<InferredObject>,
    /// Why the values have no fields, unless they are plain text.
    pub(in crate::server) note: Option<&'static str>,
}

/// Removes a scan from `SHOW QUERIES` when it is dropped.
pub(super) struct Listing {
    engine: Arc<Engine>,
    id: String,
}

impl Drop for Listing {
    fn drop(&mut self) {
        self.engine.pushes.remove(&self.id);
    }
}

fn canceled() -> Fault {
    Fault::server("The query was canceled")
}

/// What a query without `FROM` reads.
fn no_source() -> Source {
    let coding = Coding { format: Format::from(FormatName::None), wrapping: Wrapping::Default };
    Source {
        name: NO_SOURCE.to_owned(),
        kind: SourceKind::Stream,
        schema: Schema::default(),
        topic: Topic { name: NO_SOURCE.to_owned(), key: coding.clone(), value: coding, window: None },
        timestamp: None,
        is_query_result: false,
        is_read_only: true,
        text: String::new(),
    }
}

fn columns_of(scan: &Scan) -> Vec<Column> {
    scan.fields().iter().map(|field| Column { field: field.clone(), place: Place::Value }).collect()
}

/// Runs a query in a task of its own, which keeps `held` until it has sent the rows.
pub(super) fn start_task(
    sender: mpsc::Sender<Item>,
    serve: impl Future<Output = Result<End, Fault>> + Send + 'static,
    mut stopped: watch::Receiver<bool>,
    held: (Listing, OwnedSemaphorePermit),
) {
    let serve = Box::pin(serve);
    task::spawn("scan", async move {
        let outcome = tokio::select! {
            biased;
            () = sender.closed() => None,
            _ = stopped.changed() => None,
            outcome = serve => Some(outcome),
        };
        drop(held);
        let outcome = outcome.unwrap_or_else(|| Err(canceled()));
        // The client may have disconnected.
        let _ = sender.send(outcome.map_or_else(|fault| Item::Error(fault.message), Item::End)).await;
    });
}

fn uses_binary_key(query: &Query, source: &Source) -> bool {
    let is_binary = |name: &str| source.schema.key().any(|key| key.name == name && key.sql_type == SqlType::Bytes);
    query.select_and_filter().flat_map(crate::planner::columns).any(|(_, name)| is_binary(&name))
}

fn positive(name: &str, value: &str) -> Result<u64, Fault> {
    value
        .trim()
        .parse()
        .ok()
        .filter(|number| *number > 0)
        .ok_or_else(|| Fault::request(format!("{name}={value}: expected a positive number")))
}

fn sample_size(settings: &Settings) -> Result<u64, Fault> {
    match settings.get(SAMPLE_RECORDS) {
        None => Ok(DEFAULT_SAMPLE),
        Some("-1") => Ok(u64::MAX),
        Some(value) => positive(SAMPLE_RECORDS, value),
    }
}

impl Engine {
    /// The memory limit of a query. Only the server's configuration and `ALTER SYSTEM` can raise it.
    pub(super) fn scan_memory(&self, settings: &Settings) -> Result<Memory, Fault> {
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

    /// Describes the topic that a name without a stream or table refers to, if there is one.
    pub(crate) async fn topic_hint(
        self: &Arc<Self>,
        name: &str,
        statement: &str,
        settings: Settings,
        actor: &Actor,
    ) -> Option<String> {
        self.check_enabled(PULL_QUERIES).ok()?;
        let (topic, _) = time::timeout(DESCRIBE_TIMEOUT, self.topic_of(name, statement, actor)).await.ok()?.ok()??;
        let hint = format!("`{topic}` is a topic, which SELECT can query directly");
        // The names of JSON fields are record data.
        if actor.sees(Operation::Read, &topic)
            && let Ok(Ok(columns)) = time::timeout(DESCRIBE_TIMEOUT, self.topic_columns(name, &topic, &settings)).await
        {
            return Some(format!("{hint}. The columns in a sample of its records are:{columns}"));
        }
        Some(format!("{hint}."))
    }

    /// The columns of `SELECT *`, one per line.
    async fn topic_columns(self: &Arc<Self>, name: &str, topic: &str, settings: &Settings) -> Result<String, Fault> {
        let Input { source, hidden, .. } = self.infer_topic(name, topic, settings).await?.input;
        let mut columns = source.schema.columns().iter().filter(|column| !hidden.contains(&column.field.name.as_str()));
        let mut lines = Vec::from_iter(columns.by_ref().take(DESCRIBED_COLUMNS).map(ToString::to_string));
        let more = columns.count();
        lines.extend((more > 0).then(|| format!("and {more} more")));
        Ok(format!("\n  {}", lines.join("\n  ")))
    }

    /// Infers the columns of a topic from its schemas, or from a sample of its records.
    pub(in crate::server) async fn infer_topic(
        self: &Arc<Self>,
        name: &str,
        topic: &str,
        settings: &Settings,
    ) -> Result<InferredTopic, Fault> {
        let _place = self.readers.enter()?;
        let snapshot = Snapshot::take(self.admin.cluster(), topic, self.budget.memory()).await?;
        let sampled = sample(&snapshot, sample_size(settings)?, &Bounds::Any, &Progress::default()).await?;
        let (engine, permit) = (Arc::clone(self), self.registry_permit(self.schemas.is_some()).await?);
        let (name, topic, settings) = (name.to_owned(), topic.to_owned(), settings.clone());
        let infer = move || {
            let _permit = permit;
            let (mut source, reader) = engine.topic_source(&settings, &name, &topic, &sampled)?;
            let of_schema = reader.as_ref().map(|_| Vec::from_iter(source.schema.value().cloned()));
            let Inferred { object: json, hidden, note, .. } = sampled.apply(&mut source, reader);
            source.kind = SourceKind::Stream;
            let mut stored = source.clone();
            if let Some(value) = of_schema {
                stored.schema = Schema::of(source.schema.key().cloned().collect(), value);
            }
            Ok(InferredTopic { input: Input { source: Arc::new(source), is_topic: true, hidden }, stored, json, note })
        };
        task::blocking("topic columns", infer).await
    }

    pub(super) fn listing(self: &Arc<Self>, id: &str) -> Listing {
        Listing { engine: Arc::clone(self), id: id.to_owned() }
    }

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

    /// Whether ksqlDB has this query. Such a query keeps ksqlDB's errors.
    fn is_ksqldb(&self, asked: Asked<'_>, query: &Query, origin: &Origin) -> bool {
        matches!(origin, Origin::Declared(source) if source.kind == SourceKind::Stream)
            && is_plain(query, asked.clauses, &self.functions)
    }

    /// The bounds of a query over a topic whose columns are not known yet. Its plan reports an invalid condition.
    async fn topic_bounds(&self, query: &Query, now_ms: i64) -> Bounds {
        let is_position = |name: &str| matches!(name, ROWPARTITION | ROWOFFSET | ROWTIME);
        let filter = query
            .filter
            .as_ref()
            .filter(|filter| crate::planner::columns(filter).iter().any(|(_, name)| is_position(name)));
        let Some(filter) = filter.cloned() else { return Bounds::Any };
        let functions = Arc::clone(&self.functions);
        let bounds = move || {
            let resolved = with_resolved_times(&filter, now_ms);
            resolved.map_or(Bounds::Any, |filter| Bounds::new(&filter, None, &functions))
        };
        task::blocking("sample bounds", bounds).await
    }

    fn scan_settings(&self, asked: Asked<'_>) -> Settings {
        let mut session = asked.session.clone();
        session.insert(CHECKED_SUMS.0.to_owned(), CHECKED_SUMS.1.to_owned());
        self.settings(&session)
    }

    /// Adds the queries around the first one to its scan.
    fn enclose(&self, scan: &mut Scan, query: &ScanQuery<'_>, settings: &Settings) -> Result<(), Fault> {
        for outer in &query.clauses.outer {
            let plan = query.plan_outer(outer, scan.fields(), &self.functions, settings)?;
            scan.enclose(&plan, &self.environment(settings))?;
        }
        Ok(())
    }

    /// Plans a scan. The caller has checked the user's permission, and holds a reader's place.
    pub(super) async fn prepare_scan(
        self: &Arc<Self>,
        asked: Asked<'_>,
        query: &Query,
        origin: Origin,
        progress: &Progress,
    ) -> Result<Box<Prepared>, Fault> {
        let settings = self.scan_settings(asked);
        let memory = self.scan_memory(&settings)?;
        let is_ksqldb = self.is_ksqldb(asked, query, &origin);
        if is_ksqldb {
            self.journal.state().plan(asked.parsed, &settings, None, 0)?;
        }
        let selects_partitions =
            query.filter.iter().flat_map(crate::planner::columns).any(|(_, name)| name == ROWPARTITION);
        let mut snapshot =
            Snapshot::take_with(self.admin.cluster(), origin.topic(), self.budget.memory(), selects_partitions).await?;
        let (sampled, uses_registry) = match &origin {
            Origin::Declared(source) => (Sample::default(), source.topic.uses_registry()),
            Origin::Topic { .. } => {
                let bounds = self.topic_bounds(query, asked.now_ms).await;
                (Box::pin(sample(&snapshot, sample_size(&settings)?, &bounds, progress)).await?, self.schemas.is_some())
            }
        };
        let workers = worker_count(&snapshot);
        let permit = self.registry_permit(uses_registry).await?;
        let (engine, text, mut query, clauses) =
            (Arc::clone(self), asked.parsed.text.clone(), query.clone(), asked.clauses.clone());
        let now_ms = asked.now_ms;
        let plan = move || -> Result<(Arc<Source>, _, Scan, Bounds, _), Fault> {
            let _permit = permit;
            let (source, inferred) = match origin {
                Origin::Declared(source) => (source, None),
                Origin::Topic { name, is_lookup } => {
                    let (mut source, reader) = engine.topic_source(&settings, &query.from.source, &name, &sampled)?;
                    let inferred = sampled.apply(&mut source, reader);
                    super::keys::coerce(&mut query, &source.schema);
                    source.kind =
                        if is_lookup && source.schema.is_key(KEY) { SourceKind::Table } else { SourceKind::Stream };
                    (Arc::new(source), Some(inferred))
                }
            };
            let hidden = &inferred
                .as_ref()
                .map(|inferred| inferred.hidden.clone())
                .unwrap_or_else(|| Input::declared(&source).hidden);
            let query = ScanQuery {
                text: &text,
                query: &query,
                clauses: &clauses,
                source: &source,
                is_topic: inferred.is_some(),
                is_subquery: false,
                hidden,
                now_ms,
            };
            let plan = query.plan(&engine.functions, &settings).map_err(|error| {
                match inferred.as_ref().and_then(|inferred| inferred.note) {
                    Some(note) => Fault::statement(format!("{error} {note}.")),
                    None => Fault::from(error),
                }
            })?;
            let fails_on_invalid = fails_on_deserialization(&engine.config.properties);
            let reader = inferred.as_ref().and_then(|inferred| inferred.reader.clone());
            let mut spellings = FieldSpellings::default();
            inferred
                .iter()
                .flat_map(|inferred| &inferred.object)
                .for_each(|object| object.add_spellings(&mut spellings));
            let retention = engine.window_retention(&source)?;
            let options = Options { is_standard: !is_ksqldb, fails_on_invalid, inferred, memory, retention, workers };
            let mut scan =
                Scan::new(&plan, &source, &engine.environment(&settings), options).map_err(|mut error| {
                    if uses_binary_key(query.query, &source) {
                        error.0.push_str(
                            "\nINT_FROM_BYTES and BIGINT_FROM_BYTES read the integer keys of Java's serializers.",
                        );
                    }
                    error
                })?;
            engine.enclose(&mut scan, &query, &settings)?;
            let bounds = match &plan.filter {
                _ if !scan.needs_records() => Bounds::NONE,
                Some(filter) => Bounds::new(filter, Some(&*source), &engine.functions),
                None => Bounds::Any,
            };
            Ok((source, reader, scan, bounds, spellings))
        };
        let (source, reader, scan, bounds, spellings) = task::blocking("scan planning", plan).await?;
        snapshot.with_headers = source.topic.uses_registry() || source.schema.headers().next().is_some();
        snapshot.restrict(&bounds, source.kind == SourceKind::Table).await?;
        let columns = columns_of(&scan);
        Ok(Box::new(Prepared { source, reader, scan, snapshot, columns, spellings }))
    }

    /// Starts a scan. The caller has checked the user's permission.
    pub(super) async fn scan(self: &Arc<Self>, asked: Asked<'_>, query: &Query, origin: Origin) -> Result<Rows, Fault> {
        let place = self.readers.enter()?;
        let is_topic = matches!(origin, Origin::Topic { .. });
        let id = format!("transient_{}_{}", query.from.alias, self.pushes.next_number());
        let mut stopped = self.pushes.register(&id, &asked.parsed.text, asked.actor);
        let (listing, progress) = (self.listing(&id), Progress::default());
        let consistency =
            if self.is_ksqldb(asked, query, &origin) { Consistency::Recent } else { Consistency::Complete };
        let prepare = async {
            let settings = self.settings(asked.session);
            let mut warnings =
                Box::pin(self.await_writers(origin.topic(), None, consistency, &settings, asked.actor)).await?;
            warnings.extend(Box::pin(self.warnings_of_others(origin.topic(), None, asked.login, None)).await);
            Box::pin(self.prepare_scan(asked, query, origin, &progress)).await.map(|prepared| (prepared, warnings))
        };
        let (prepared, mut warnings) = tokio::select! {
            biased;
            prepared = prepare => prepared?,
            _ = stopped.changed() => return Err(canceled()),
            never = progress.report(asked.progress) => never,
        };
        let Prepared { source, reader, scan, snapshot, columns, spellings } = *prepared;
        warnings.extend(self.upstream_warnings(None, &source.topic.name, asked.actor));
        warnings.extend(self.late_warnings(&source.topic.name, asked.actor));
        Box::pin(self.update_view_warnings(&source.topic.name, asked.actor, &mut warnings)).await;
        warnings.extend(snapshot.warnings());
        warnings.extend(scan.plan_warnings().cloned());
        if scan.expires_windows() {
            warnings.extend(Box::pin(self.expiry_warning(&source)).await);
        }
        let is_table = source.kind == SourceKind::Table;
        if is_table && snapshot.is_trimmed && (source.is_read_only || source.is_query_result) {
            let message = "The table was read from its topic, which may have lost rows to retention";
            warnings.push(Diagnostic::warning("topic_retention", &source.name, message));
        }
        if source.is_query_result && self.journal.state().catalog.writers(&source.name).next().is_none() {
            let message = format!("The result may be out of date: the query that wrote {} was terminated", source.name);
            warnings.push(Diagnostic::warning("upstream_terminated", &source.name, message));
        }
        // A scan that replaces a key lookup reads its topic as a table.
        if is_topic {
            let warning = self.compaction_warning(&source.topic.name, is_table).await;
            warnings.extend(warning);
        }
        let (sender, items) = mpsc::channel(MAX_WAITING);
        let rows = Rows {
            id: Some(id),
            requires_warnings: scan.is_standard(),
            spellings,
            ..Rows::new(columns, warnings, items)
        };
        let run = Run { engine: Arc::clone(self), actor: asked.actor.clone(), source, reader, sender };
        start_task(run.sender.clone(), async move { run.serve(scan, Some(snapshot)).await }, stopped, (listing, place));
        Ok(rows)
    }

    /// Starts a query without `FROM`, which reads one row without columns. It follows the rules for topics.
    pub(super) async fn scan_without_source(self: &Arc<Self>, asked: Asked<'_>, query: &Query) -> Result<Rows, Fault> {
        self.check_enabled(PULL_QUERIES)?;
        let settings = self.scan_settings(asked);
        check(query, &settings)?;
        asked.clauses.outer.iter().try_for_each(|(outer, _)| check(outer, &settings))?;
        let (place, memory) = (self.readers.enter()?, self.scan_memory(&settings)?);
        let (engine, text, query, clauses) =
            (Arc::clone(self), asked.parsed.text.clone(), query.clone(), asked.clauses.clone());
        let now_ms = asked.now_ms;
        let plan = move || -> Result<(Arc<Source>, Scan), Fault> {
            let source = Arc::new(no_source());
            let query = ScanQuery {
                text: &text,
                query: &query,
                clauses: &clauses,
                source: &source,
                is_topic: true,
                is_subquery: true,
                hidden: &[],
                now_ms,
            };
            let (plan, inferred) = (query.plan(&engine.functions, &settings)?, Some(Inferred::default()));
            let options =
                Options { is_standard: true, fails_on_invalid: false, inferred, memory, retention: None, workers: 0 };
            let mut scan = Scan::new(&plan, &source, &engine.environment(&settings), options)?;
            engine.enclose(&mut scan, &query, &settings)?;
            Ok((source, scan))
        };
        let (source, scan) = task::blocking("scan planning", plan).await?;
        let id = format!("transient_{}", self.pushes.next_number());
        let stopped = self.pushes.register(&id, &asked.parsed.text, asked.actor);
        let listing = self.listing(&id);
        let ((sender, items), warnings) = (mpsc::channel(MAX_WAITING), scan.plan_warnings().cloned().collect());
        let rows = Rows { id: Some(id), requires_warnings: true, ..Rows::new(columns_of(&scan), warnings, items) };
        let run = Run { engine: Arc::clone(self), actor: asked.actor.clone(), source, reader: None, sender };
        start_task(run.sender.clone(), async move { run.serve(scan, None).await }, stopped, (listing, place));
        Ok(rows)
    }
}
