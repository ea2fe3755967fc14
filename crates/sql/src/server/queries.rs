//! [`Queries`]: runs the persistent queries of the metastore.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::{Admin, ClientConfig};
use ottla_connect_api::SchemaStore;
use ottla_env::error_class::DataError;
use ottla_env::{fs, task, time};
use ottla_journal::Journal;
use ottla_registry_client::Registry as RegistryClient;
use ottla_streams::runtime::{
    Handlers, KafkaStreams, ProductionExceptionResponse, RuntimeError, StreamsConfig, Totals, UncaughtExceptionResponse,
};
use ottla_streams::{Flow, HandlerResponse, StreamsError};
use parking_lot::Mutex;

use super::begin;
use super::chains::{intermediate_topics, output_topic, upstream_flows};
use super::clean_up::{clean_up, clean_up_all};
use super::command::STREAMS;
use super::config::{SqlConfig, StateMax};
use super::disk_guard::DiskGuard;
use super::log::ServerLog;
use super::metastore::{Metastore, PersistentQuery};
use super::new_topic::{NO_LIMIT, TIMESTAMP_LIMIT};
use super::policy;
use super::query_topics::{changelogs, repartitions, sources};
use super::replacement::{check_current, create_staging_topic};
use super::running::Running;
use super::schemas::Prefetch;
use super::starts::Starts;
use super::state::QueryState;
use super::threads::{Load, ThreadLimits, needs_single_thread};
use super::upstream::UpstreamCache;
use super::view_settings;
use crate::catalog::StatementError;
use crate::functions::Registry;
use crate::planner::{QueryPlan, Settings};
use crate::registry::QueryRegistry;
use crate::relational::STAGING_TOPIC;
use crate::topology::{AggregateError, Environment, build, report_volatile_groups, view};

/// Time for a query to commit when it ends.
const CLOSE_PATIENCE: Duration = Duration::from_secs(30);
const SCAN_PAUSE: Duration = Duration::from_millis(100);

/// Runs the persistent queries of the metastore.
pub(crate) struct Queries {
    running: Mutex<BTreeMap<String, Arc<Running>>>,
    pub(super) state: QueryState,
    disk_guard: DiskGuard,
    pub(super) upstream: UpstreamCache,
    handlers: Handlers,
    starts: Starts,
    pub(super) thread_limits: ThreadLimits,
    /// Whether the queries are those of a file, which nobody can resume.
    is_headless: bool,
    /// Id of the cluster. It is known before the first query starts.
    cluster: OnceLock<String>,
    /// Whether nothing is left of terminated queries.
    is_clean: AtomicBool,
    client: ClientConfig,
    /// Where other servers ask for the rows of this one.
    address: Option<(String, u16)>,
    /// Properties of this server that begin with `ksql.streams.`.
    streams: BTreeMap<String, String>,
    functions: Arc<Registry>,
    schemas: Option<Arc<dyn SchemaStore>>,
    /// `schemas`, with its concrete type.
    registry: Option<Arc<RegistryClient>>,
    prefetch: Prefetch,
    log: Arc<ServerLog>,
    journal: Journal<Metastore>,
}

impl fmt::Debug for Queries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Queries").finish_non_exhaustive()
    }
}

impl Queries {
    /// The queries of a server. Opens the directory of their state.
    pub(crate) fn new(
        config: &mut SqlConfig,
        functions: Arc<Registry>,
        registry: Option<Arc<RegistryClient>>,
        log: Arc<ServerLog>,
        journal: Journal<Metastore>,
    ) -> Self {
        let state = QueryState::open(config);
        let starts = Starts::read(state.starts());
        let is_headless = config.queries_file.is_some();
        let streams = config.properties.clone().into_iter().filter(|(name, _)| name.starts_with(STREAMS)).collect();
        let host = config.host();
        let address = host.rsplit_once(':').and_then(|(host, port)| Some((host.to_owned(), port.parse().ok()?)));
        let client = config.client.clone();
        let running = Mutex::default();
        let max_bytes = if let StateMax::Bytes(bytes) = config.state_max { Some(bytes) } else { None };
        Self {
            running,
            state,
            disk_guard: DiskGuard::new(max_bytes),
            upstream: UpstreamCache::default(),
            starts,
            thread_limits: ThreadLimits::of_server(config.state_memory_max_bytes),
            is_headless,
            handlers: policy::handlers(&config.properties),
            cluster: OnceLock::new(),
            is_clean: AtomicBool::new(false),
            client,
            address,
            streams,
            functions,
            schemas: registry.clone().map(|registry| registry as _),
            registry,
            prefetch: Prefetch::default(),
            log,
            journal,
        }
    }

    /// The error handlers of a query. `processing.exception.handler` skips only a row that does not fit its output.
    pub(super) fn handlers(&self, config: &StreamsConfig) -> Handlers {
        let skips = config.skips_failing_records;
        self.handlers.clone().on_processing_exception(move |_, cause| {
            let may_skip = cause.downcast_ref().is_some_and(DataError::is_invalid_record);
            if skips && may_skip { HandlerResponse::resume() } else { HandlerResponse::fail() }
        })
    }

    /// A query of this server.
    pub(crate) fn get(&self, id: &str) -> Option<Arc<Running>> {
        self.running.lock().get(id).cloned()
    }

    /// The id and the state of each query, and what it has done if it could start.
    pub(super) fn totals(&self) -> Vec<(String, &'static str, Option<Totals>)> {
        let totals = |running: &Running| running.streams.as_ref().ok().map(KafkaStreams::totals);
        // A clone of a query that ends would keep its stores open.
        let all = self.running.lock();
        all.iter().map(|(id, running)| (id.clone(), running.status(), totals(running))).collect()
    }

    /// A value of each started query that has one.
    pub(super) fn of_each<T>(&self, value: impl Fn(&KafkaStreams) -> Option<T>) -> Vec<(String, T)> {
        let all = self.running.lock();
        let found = all.iter().filter_map(|(id, running)| Some((id, value(running.streams.as_ref().ok()?)?)));
        found.map(|(id, value)| (id.clone(), value)).collect()
    }

    /// Tracks the offline and the recreated inputs of the queries. Never returns.
    pub(super) async fn watch_inputs(&self, admin: &Admin) {
        super::offline::watch(&self.running, admin.cluster(), &self.log).await;
    }

    /// Keeps the queries from filling the disks of the brokers. Never returns.
    pub(super) async fn guard_disks(&self, admin: &Admin) {
        self.disk_guard.watch(&self.running, admin).await;
    }

    /// Completes when a replaced query no longer waits for the scans of its view, so that [`Self::follow`] can end it.
    pub(super) async fn scans_ended(&self, metastore: &Metastore) {
        let waits = || {
            let all = self.running.lock();
            all.iter()
                .filter(|(id, _)| metastore.is_being_replaced(id))
                .map(|(_, running)| running.waits_for_scans())
                .min()
        };
        while let Some(all_wait) = waits() {
            time::sleep(SCAN_PAUSE).await;
            if !all_wait {
                return;
            }
        }
        std::future::pending().await
    }

    /// The states of all queries, in words of `SHOW QUERIES`.
    pub(crate) fn states(&self) -> Vec<&'static str> {
        self.running.lock().values().map(|running| running.status()).collect()
    }

    /// Starts, pauses and ends queries until they are those of the metastore. Returns whether all could start; the next
    /// call starts the others again.
    pub(crate) async fn follow(&self, metastore: &Metastore, admin: &Admin) -> bool {
        let is_current = |id: &String, running: &Arc<Running>| {
            metastore.queries.get(id).is_some_and(|query| Arc::ptr_eq(query, &running.query))
                || metastore.is_being_replaced(id) && running.waits_for_scans()
        };
        let ended: Vec<(String, Arc<Running>)> = {
            let mut running = self.running.lock();
            let ended = running.extract_if(.., |id, running| !is_current(id, running));
            ended.collect()
        };
        let ends = ended.iter().map(|(_, running)| self.end(running, admin, metastore));
        join_all(ends).await;
        // A query that takes the place of another one opens its stores.
        drop(ended);
        if !self.look_back(metastore, admin).await {
            return false;
        }
        let mut all_run = true;
        for (id, query) in &metastore.queries {
            let since = metastore.since.get(id).copied().unwrap_or_default();
            let known = self.get(id).filter(|running| running.stays(since, || self.starts.stops(since)));
            let running = match known {
                Some(running) => running,
                None => self.replace(metastore, admin, query, since).await,
            };
            match &running.streams {
                Ok(streams) => match metastore.paused.contains(id) {
                    true if !streams.is_paused() => streams.pause(),
                    false if streams.is_paused() => streams.resume(),
                    _ => {}
                },
                Err(_) => all_run &= running.is_stopped || query.is_switching(),
            }
        }
        let all = Vec::from_iter(metastore.queries.keys().filter_map(|id| self.get(id)));
        all.iter().for_each(|running| self.link(metastore, running));
        for running in all {
            let (group, settings) = (running.query.application(), self.settings_of(&running.query));
            if !Box::pin(running.standby.apply(admin, group, &settings)).await {
                return false;
            }
        }
        self.clean_up_ended(metastore, admin).await;
        all_run
    }

    /// Makes the watermark of a query follow the queries upstream of it.
    fn link(&self, metastore: &Metastore, running: &Running) {
        let flows_of = |writer: &PersistentQuery, topic: &str| {
            let (group, known) =
                (writer.application(), self.get(&writer.plan.id).and_then(|found| found.flows.clone()));
            let has_watermarks = streams_config(&self.client, &self.settings_of(writer), &group).watermark_enable;
            let unknown = || vec![Flow { group, output: topic.to_owned(), ..Flow::default() }];
            has_watermarks.then(|| known.unwrap_or_else(unknown))
        };
        if let Ok(streams) = &running.streams {
            streams.expect_complete(intermediate_topics(metastore, &running.query.plan));
            streams.set_upstream(|| upstream_flows(metastore, &running.query, flows_of));
        }
    }

    /// Deletes what is left of queries that were terminated when no server could do it. The next call tries again what
    /// has failed.
    async fn clean_up_ended(&self, metastore: &Metastore, admin: &Admin) {
        // The queries of a file have the ids of others in the cluster.
        if self.is_headless || self.is_clean.load(Ordering::Relaxed) {
            return;
        }
        match clean_up_all(admin, self.schemas.as_deref(), &metastore.ended).await {
            Ok(()) => self.is_clean.store(true, Ordering::Relaxed),
            Err(error) => tracing::warn!(%error, "cannot delete all internal topics and groups of terminated queries"),
        }
    }

    /// Looks at what earlier processes have left, before the first query starts. Returns false if the cluster does not
    /// answer.
    async fn look_back(&self, metastore: &Metastore, admin: &Admin) -> bool {
        let is_first = self.cluster.get().is_none();
        if is_first {
            match admin.describe_cluster().await {
                Ok(found) => drop(self.cluster.set(found.cluster_id)),
                Err(error) => {
                    tracing::warn!(%error, "cannot start queries yet");
                    return false;
                }
            }
        }
        let cluster = self.cluster.get().map_or("", String::as_str);
        task::blocking_here(|| {
            let is_own = self.starts.check(if self.is_headless { 0 } else { metastore.end() }, cluster);
            if is_first {
                let existing = metastore.queries.iter().filter(|_| is_own);
                self.state.sweep(&existing.map(|(id, query)| query.settings.application_id(id)).collect());
            }
        });
        true
    }

    /// Never returns. To be run beside the queries.
    pub(crate) async fn watch(&self) {
        self.starts.watch().await;
    }

    /// Ends all queries; other servers go on with them.
    pub(crate) async fn stop(&self) {
        task::blocking_here(|| self.starts.end());
        let running = std::mem::take(&mut *self.running.lock());
        join_all(running.values().map(|running| close(running))).await;
        self.state.release();
    }

    /// Starts a query in place of one that has ended, or could not start.
    async fn replace(
        &self,
        metastore: &Metastore,
        admin: &Admin,
        query: &Arc<PersistentQuery>,
        since: u64,
    ) -> Arc<Running> {
        let id = &query.plan.id;
        if query.is_switching() {
            let waiting = Arc::new(Running::new(query, since, Err("the view is switching to its result".to_owned())));
            self.running.lock().insert(id.clone(), Arc::clone(&waiting));
            return waiting;
        }
        let mut fetched = self.prefetch.run(self.schemas.as_ref(), query.plan.schema_ids()).await;
        if query.is_staged() && fetched.is_ok() {
            fetched = Box::pin(create_staging_topic(admin, query)).await.map_err(|error| error.to_string());
        }
        let load = Load { queries: metastore.queries.len(), additional: self.additional_threads_beside(id) };
        let settings = self.settings_of(query);
        let threads = Box::pin(self.thread_limits.choose(admin, &query.plan, &settings, load)).await;
        let is_retry = self.get(id).is_some_and(|earlier| earlier.streams.is_err() && !earlier.is_stopped);
        if !is_retry {
            // One that has ended has its stores open until it is dropped.
            let ended = self.running.lock().remove(id);
            drop(ended);
            report_volatile_groups(&query.plan, &query.settings, &self.log.diagnostics(id));
        }
        // The serdes of some formats ask the schema registry.
        let running = task::blocking_here(|| match self.starts.stops(since) {
            true if fetched.is_err() => Running::stopped(query, since),
            true => self.with_view(Running::stopped(query, since)),
            false => {
                if !is_retry {
                    self.starts.begin();
                }
                self.start(metastore, query, since, threads, fetched)
            }
        });
        let running = Arc::new(running);
        self.running.lock().insert(id.clone(), Arc::clone(&running));
        running
    }

    fn additional_threads_beside(&self, id: &str) -> usize {
        let all = self.running.lock();
        let others = all.values().filter(|running| running.query.plan.id != id && running.is_live());
        others.map(|running| running.additional_threads).sum()
    }

    /// Lets a query that does not run here forward pull queries. Its schemas must have been fetched.
    fn with_view(&self, running: Running) -> Running {
        let query = &running.query;
        let environment = self.environment(&query.settings);
        let topology = build(&query.plan, &environment).ok();
        let repartitions = topology.as_ref().map(|topology| repartitions(topology, &query.application()));
        let flows = topology.as_ref().map(|topology| topology.flows(&query.application()));
        let changelogs = topology.iter().flat_map(|topology| changelogs(topology, &query.application())).collect();
        let table = view(&query.plan, &environment).ok().flatten().zip(topology);
        let (sources, view) =
            table.map(|(view, topology)| (sources(&topology, &query.application(), view.store()), view)).unzip();
        Running { view, sources: sources.unwrap_or_default(), repartitions, changelogs, flows, ..running }
    }

    fn start(
        &self,
        metastore: &Metastore,
        query: &Arc<PersistentQuery>,
        since: u64,
        threads: Option<usize>,
        fetched: Result<(), String>,
    ) -> Running {
        let id = &query.plan.id;
        let has_schemas = fetched.is_ok();
        let started = fetched.and_then(|()| self.application(query, since, threads)).and_then(|running| {
            let streams = running.streams.as_ref().map_err(Clone::clone)?;
            self.link(metastore, &running);
            self.log.diagnostics(id).sync_scope(|| streams.start()).map_err(|error| error.to_string())?;
            Ok(running)
        });
        match started {
            Ok(running) => {
                tracing::info!(query = id, threads = 1 + running.additional_threads, "started a query");
                running
            }
            Err(error) => {
                tracing::error!(query = id, error, "cannot start a query");
                let failed = Running::new(query, since, Err(error));
                if has_schemas { self.with_view(failed) } else { failed }
            }
        }
    }

    fn environment<'a>(&'a self, settings: &'a Settings) -> Environment<'a> {
        Environment {
            functions: self.functions.with_rules(settings.rules()),
            settings,
            schemas: self.schemas.clone(),
            log: Arc::clone(&self.log) as _,
        }
    }

    /// Refuses a query that could not start.
    pub(crate) fn check(&self, plan: &QueryPlan, settings: &Settings) -> Result<(), StatementError> {
        task::blocking_here(|| build(plan, &self.environment(settings)))?;
        let mut config = streams_config(&self.client, settings, &settings.application_id(&plan.id));
        if plan.is_view() {
            view_settings::configure(&mut config, settings);
        }
        config.validate().map_err(|error| StatementError::new(error.to_string()))
    }

    /// The properties that a query runs with: its stored ones, and this server's defaults for Kafka Streams.
    pub(super) fn settings_of(&self, query: &PersistentQuery) -> Settings {
        let staging = query.is_staged().then(|| (STAGING_TOPIC.to_owned(), query.staging_topic()));
        self.streams.clone().into_iter().chain(query.settings.properties().clone()).chain(staging).collect()
    }

    fn application(&self, query: &Arc<PersistentQuery>, since: u64, threads: Option<usize>) -> Result<Running, String> {
        let (settings, id) = (&self.settings_of(query), &query.plan.id);
        let registry = self.registry.clone().filter(|_| query.plan.uses_registry()).map(QueryRegistry::new);
        let schemas = registry.clone().map(|registry| registry as _).or_else(|| self.schemas.clone());
        let environment = Environment { schemas, ..self.environment(settings) };
        let refused = |error: StatementError| error.to_string();
        let topology = build(&query.plan, &environment).map_err(refused)?;
        let topology = topology.retry_deserialization(super::running::is_registry_failure);
        let view = view(&query.plan, &environment).map_err(refused)?;
        let application = settings.application_id(id);
        let sources = view.as_ref().map(|view| sources(&topology, &application, view.store())).unwrap_or_default();
        let repartitions = Some(repartitions(&topology, &application));
        let changelogs = changelogs(&topology, &application);
        let mut config = streams_config(&self.client, settings, &application);
        config.application_server.clone_from(&self.address);
        config.state_budget = self.state.budget.clone();
        let disk = self.disk_guard.admit();
        config.throttle = Some(Arc::clone(&disk.throttle));
        config.latest_offsets = begin::read(settings, time::wall_clock_ms());
        config.initial_topics = begin::topics(settings);
        config.keeps_internal_partitions = true;
        config.retained_output = output_topic(&query.plan);
        if let Some(threads) = threads.filter(|_| !needs_single_thread(&query.plan, &topology)) {
            config.num_stream_threads = threads;
        }
        let additional_threads = config.num_stream_threads.saturating_sub(1);
        let mut handlers = self.handlers(&config).on_uncaught_exception(response_to);
        if query.plan.is_view() {
            view_settings::configure(&mut config, settings);
            view_settings::BEFORE_VIEW.get().into_iter().for_each(|prepare| prepare());
            // A record that is left out would make the view wrong for good.
            handlers = handlers.on_production_exception(|_, _| ProductionExceptionResponse::Fail);
            if !self.is_headless {
                let (journal, query) = (self.journal.clone(), Arc::clone(query));
                handlers = handlers.after_join(move || check_current(journal.clone(), Arc::clone(&query)));
            }
        }
        if let Some(registry) = registry.clone() {
            handlers = handlers.before_restart(move || Arc::clone(&registry).await_recovery());
        }
        let flows = Some(topology.flows(&application));
        let streams = KafkaStreams::with_handlers(topology, config, handlers).map_err(|error| error.to_string())?;
        Ok(Running {
            additional_threads,
            view,
            sources,
            repartitions,
            changelogs,
            flows,
            registry,
            disk: Some(disk),
            ..Running::new(query, since, Ok(streams))
        })
    }

    /// Ends a query. One that a statement has ended leaves no stores, no internal topics and no group.
    async fn end(&self, running: &Running, admin: &Admin, metastore: &Metastore) {
        let id = &running.query.plan.id;
        let (is_terminated, is_replaced) = (metastore.ended.contains_key(id), metastore.is_being_replaced(id));
        close(running).await;
        if running.query.is_staged() {
            self.is_clean.store(false, Ordering::Relaxed);
        }
        if !is_terminated && !is_replaced {
            return;
        }
        self.log.forget(&running.query.plan.id);
        // A later query with the same id would take the stores for its own.
        let application = running.query.application();
        if let Some(directory) = &self.state.directory_of(&application).filter(|path| fs::exists(path))
            && let Err(error) = task::blocking_here(|| fs::remove_dir_all(directory))
        {
            tracing::warn!(%error, directory = %directory.display(), "cannot delete the stores of a terminated query");
        }
        Box::pin(running.standby.remove(admin, &application)).await;
        if !is_terminated {
            return;
        }
        let schemas = self.schemas.as_deref().filter(|_| running.query.plan.uses_registry());
        if let Err(error) = clean_up(admin, schemas, &application).await {
            self.is_clean.store(false, Ordering::Relaxed);
            tracing::warn!(%error, application, "cannot delete the internal topics of a terminated query");
        }
    }
}

/// An aggregate would fail on the same row again, and each attempt would add the uncommitted rows before it once more.
fn response_to(error: &RuntimeError) -> UncaughtExceptionResponse {
    if let RuntimeError::Task(error) = error
        && let StreamsError::Processing(error) = &**error
        && error.cause.is::<AggregateError>()
    {
        return UncaughtExceptionResponse::ShutdownClient;
    }
    UncaughtExceptionResponse::ReplaceThread
}

async fn close(running: &Running) {
    if let Ok(streams) = &running.streams
        && let Err(error) = streams.close(CLOSE_PATIENCE).await
    {
        tracing::warn!(%error, query = running.query.plan.id, "a query did not stop in time");
    }
}

/// The application of a query: properties of the server, then those of `ksql.streams.`, then those of the session.
pub(super) fn streams_config(client: &ClientConfig, settings: &Settings, application: &str) -> StreamsConfig {
    let mut config = StreamsConfig::new(application);
    config.client = client.clone();
    (config.watermark_enable, config.reports_event_time) = (true, true);
    config.closes_across_partitions = settings.closes_across_partitions();
    // After a crash, the query resumes within seconds instead of after the session timeout. A client tag needs no
    // permission, and Apache Kafka ignores it.
    config.client_tags.insert("ottla.group.reconnect.ms".to_owned(), "2000".to_owned());
    if settings.has_exact_defaults() {
        config.processing_guarantee = ottla_streams::runtime::ProcessingGuarantee::ExactlyOnceV2;
    }
    let of_server = settings.properties().iter().filter_map(|(name, value)| Some((name.strip_prefix(STREAMS)?, value)));
    let of_session =
        settings.properties().iter().filter(|(name, _)| !name.starts_with("ksql.") && !name.starts_with("ottla.sql."));
    // The topology knows where its sources begin, and the group has the number of standby replicas.
    let all = of_server.chain(of_session.map(|(name, value)| (name.as_str(), value)));
    for (own, value) in all.filter(|(name, _)| !["auto.offset.reset", super::standby::NAME].contains(name)) {
        if let Err(error) = config.set(own, super::session::current(own, value)) {
            tracing::warn!(%error, application, "ignored a query property");
        }
    }
    // One record from a wrong clock would make all later ones late.
    let is_chosen = |property: &str| settings.properties().keys().any(|name| name.ends_with(property));
    if settings.has_exact_defaults() && config.watermark_enable && !is_chosen("watermark.future.ignore") {
        (config.watermark_future_ignore, config.prefers_stream_time) = (true, true);
    }
    // A transaction lasts for a commit interval, which was often chosen for queries without transactions.
    let interval_ms = config.commit_interval().as_millis();
    if settings.has_exact_defaults() && interval_ms > 5_000 && !is_chosen("transaction.timeout.ms") {
        let _ = config.set("producer.transaction.timeout.ms", &(interval_ms + 10_000).to_string());
    }
    if settings.has_latest_defaults() {
        config.topic_configs.entry(TIMESTAMP_LIMIT.to_owned()).or_insert_with(|| NO_LIMIT.to_owned());
    }
    config
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn properties_of_a_session_precede_those_of_the_server() {
        let properties = [
            ("ksql.streams.commit.interval.ms", "2000"),
            ("commit.interval.ms", "100"),
            ("ksql.streams.cache.max.bytes.buffering", "10000000"),
            ("ksql.streams.statestore.cache.max.bytes", "0"),
        ];
        let config = streams_config(&ClientConfig::default(), &properties.into_iter().collect(), "a");
        assert_eq!((config.commit_interval().as_millis(), config.statestore_cache_max_bytes), (100, 0));
    }
}
