//! [`Engine`]: executes statements.
//!
//! A statement that changes something is planned, its topics and schemas are created, and its text is written to the
//! command topic. Every server plans it again when it reads it there, and runs its query.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_client::admin::NewTopic;
use ottla_client::rights::{Actor, Operation, Rights};
use ottla_client::{Admin, Cluster, ErrorCode, KeyReader, Producer, ProducerConfig, ProducerRecord};
use ottla_connect_api::SchemaStore;
use ottla_env::diagnostic::Diagnostic;
use ottla_env::{random, task, time, watch};
use ottla_http::Budget;
use ottla_journal::{Entry, Journal, JournalError};
use tokio::sync::Semaphore;

use super::access;
use super::begin::{self, BEGIN};
use super::command::{Command, CommandId, is_planned};
use super::config::SqlConfig;
use super::discovery::Membership;
use super::fault::Fault;
use super::log::ServerLog;
use super::metastore::{CommandStatus, Metastore};
use super::new_topic;
use super::others::Others;
use super::policy::{INSERT_VALUES, Policy};
use super::pull::Indexes;
use super::push::PushQueries;
use super::queries::Queries;
use super::readers::Readers;
use super::recreated;
use super::report_cache::ReportCache;
use super::schemas;
use super::topic_checks::TopicChecks;
use crate::ast::{InsertValues, Parsed, Statement};
use crate::functions::Registry;
use crate::planner::{Planner, Settings, TopicDescription, Topics, VIEW_DEFINITION};
use crate::topology::Environment;

/// Time for the queries to commit when the server stops.
const STOP_PATIENCE: Duration = Duration::from_secs(30);
/// Time for the cluster to answer a statement.
const CLUSTER_PATIENCE: Duration = Duration::from_secs(60);
/// Time between two looks for a command topic that does not exist yet.
const TOPIC_PAUSE: Duration = Duration::from_secs(1);
/// The longest wait for a change of the command topic.
const IDLE: Duration = Duration::from_secs(3600);
/// Time until a query that could not start is started again.
const RETRY_PAUSE: Duration = Duration::from_secs(15);
/// How long `INSERT INTO … VALUES` relies on the internal topics that the server has found.
const INTERNAL_TOPICS_AGE: Duration = Duration::from_secs(60);

/// Statements that change something at a time. Further ones wait, and are dropped when their clients leave.
const MAX_STATEMENTS: usize = 100;
/// Statements that use the schema registry at a time: half of the blocking tasks that a node allows its SQL server.
const MAX_REGISTRY_STATEMENTS: usize = 4;

/// The property with the most persistent queries of a service.
const ACTIVE_LIMIT: &str = "ksql.query.persistent.active.limit";
/// Persistent queries of a service that does not say how many. Each has threads and connections of its own.
const MAX_PERSISTENT: usize = 200;

/// The properties that a request sets.
pub(crate) type Session = BTreeMap<String, String>;

/// What the queries do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Running,
    Stopping,
    Stopped,
}

/// Why a command was not written.
enum CommandError {
    Refused(Fault),
    Journal(JournalError),
}

impl From<JournalError> for CommandError {
    fn from(error: JournalError) -> Self {
        Self::Journal(error)
    }
}

/// Executes statements.
pub(crate) struct Engine {
    pub(crate) config: SqlConfig,
    /// What the server may use of its process.
    pub(crate) budget: Arc<Budget>,
    pub(crate) journal: Journal<Metastore>,
    pub(crate) functions: Arc<Registry>,
    pub(crate) schemas: Option<Arc<dyn SchemaStore>>,
    /// The client behind `schemas`.
    pub(super) registry: Option<Arc<ottla_registry_client::Registry>>,
    pub(crate) queries: Queries,
    pub(crate) pushes: PushQueries,
    pub(crate) log: Arc<ServerLog>,
    pub(super) others: Others,
    pub(super) report_cache: ReportCache,
    pub(super) policy: Policy,
    /// What users may do; `None` if everybody may do everything.
    pub(crate) rights: Option<Arc<dyn Rights>>,
    pub(crate) admin: Admin,
    pub(crate) readers: Readers,
    /// Finds records by key in topics that no stream or table declares.
    pub(super) keys: KeyReader,
    pub(super) topic_checks: TopicChecks,
    pub(super) indexes: Indexes,
    producer: Producer,
    /// Places for statements: [`MAX_STATEMENTS`].
    places: Arc<Semaphore>,
    /// See [`Self::registry_permit`].
    pub(super) registry_permits: Arc<Semaphore>,
    phase: watch::Sender<Phase>,
    is_ready: AtomicBool,
    /// What the statements of `ksql.queries.file` have made.
    pub(super) headless: watch::Sender<Option<Arc<Metastore>>>,
}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Engine").field("config", &self.config).finish_non_exhaustive()
    }
}

impl Engine {
    pub(crate) fn new(
        mut config: SqlConfig,
        budget: Arc<Budget>,
        journal: Journal<Metastore>,
        functions: Arc<Registry>,
        registry: Option<Arc<ottla_registry_client::Registry>>,
    ) -> Result<Self, ottla_client::Error> {
        let cluster = Cluster::lazy(&config.client)?;
        let mut writer = ProducerConfig::default();
        writer.set("linger.ms", "0")?;
        let producer = Producer::with_cluster(writer, cluster.clone())?;
        let log = Arc::new(ServerLog::default());
        let queries =
            Queries::new(&mut config, Arc::clone(&functions), registry.clone(), Arc::clone(&log), journal.clone());
        let readers = Readers::new(budget.share());
        Ok(Self {
            indexes: Indexes::new(readers.limit),
            keys: KeyReader::new(&cluster),
            topic_checks: TopicChecks::default(),
            admin: Admin::with_cluster(cluster),
            readers,
            rights: config.rights.clone(),
            policy: Policy::new(&config.properties)?,
            config,
            pushes: PushQueries::new(budget.memory()),
            budget,
            journal,
            functions,
            schemas: registry.clone().map(|registry| registry as _),
            registry,
            queries,
            log,
            others: Others::default(),
            report_cache: ReportCache::default(),
            producer,
            places: Arc::new(Semaphore::new(MAX_STATEMENTS)),
            registry_permits: Arc::new(Semaphore::new(MAX_REGISTRY_STATEMENTS)),
            phase: watch::Sender::new(Phase::Running),
            is_ready: AtomicBool::new(false),
            headless: watch::Sender::new(None),
        })
    }

    /// Runs the queries of the metastore until the server stops.
    pub(crate) async fn run(self: &Arc<Self>) {
        let mut phases = self.phase.subscribe();
        let mut membership = Membership::new(&self.config.service_id, self.config.host(), self.config.command_topic());
        tokio::select! {
            biased;
            _ = phases.wait_for(|phase| *phase == Phase::Stopping) => {}
            () = self.follow() => {}
            () = self.queries.watch() => {}
            () = Box::pin(self.replace_views()) => {}
            () = Box::pin(self.delete_staging_topics()) => {}
            () = Box::pin(self.maintain_indexes()) => {}
            () = self.queries.watch_inputs(&self.admin) => {}
            () = self.queries.guard_disks(&self.admin) => {}
            () = membership.maintain(self.admin.cluster(), self.journal.clone()) => {}
        }
        futures_util::future::join(self.queries.stop(), membership.leave()).await;
        self.phase.send_replace(Phase::Stopped);
    }

    async fn follow(&self) {
        if self.config.queries_file.is_some() {
            let mut loaded = self.headless.subscribe();
            if let Ok(metastore) = loaded.wait_for(Option::is_some).await.map(|metastore| metastore.clone())
                && let Some(metastore) = metastore
            {
                self.is_ready.store(true, Ordering::Relaxed);
                while !self.queries.follow(&metastore, &self.admin).await {
                    time::sleep(RETRY_PAUSE).await;
                }
            }
            return std::future::pending().await;
        }
        let mut journal = self.journal.clone();
        loop {
            if !journal.is_read() {
                match journal.refresh().await {
                    Ok(()) | Err(JournalError::ReadOnly { .. }) => self.is_ready.store(true, Ordering::Relaxed),
                    Err(error) => tracing::warn!(%error, "cannot read the command topic"),
                }
            }
            let state = journal.state();
            // Another server creates the topic with its first statement.
            let mut pause = TOPIC_PAUSE;
            // The first statements alone would start queries that later ones terminate, and end those that are not read
            // yet.
            if journal.is_read() {
                // A statement may have read the topic after the refresh above had failed.
                self.is_ready.store(true, Ordering::Relaxed);
                let all_run = self.queries.follow(&state, &self.admin).await;
                pause = if all_run { IDLE } else { RETRY_PAUSE };
            }
            tokio::select! {
                biased;
                changed = time::timeout(pause, journal.changed()) => if let Ok(None) = changed { return },
                () = self.queries.scans_ended(&state) => {}
            }
        }
    }

    /// Whether the statements of other servers, or those of the file, are known.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_ready.load(Ordering::Relaxed)
    }

    /// Reads what other servers have written. Returns whether there was something that `known` does not have.
    pub(crate) async fn has_news_since(&self, known: &Arc<Metastore>) -> bool {
        self.journal.refresh().await.is_ok() && !Arc::ptr_eq(known, &self.journal.state())
    }

    /// The properties that hold for a statement.
    pub(crate) fn settings(&self, session: &Session) -> Settings {
        let system = self.journal.state().system.clone();
        self.config.properties.clone().into_iter().chain(system).chain(session.clone()).collect()
    }

    pub(crate) fn environment<'a>(&'a self, settings: &'a Settings) -> Environment<'a> {
        Environment {
            functions: self.functions.with_rules(settings.rules()),
            settings,
            schemas: self.schemas.clone(),
            log: Arc::clone(&self.log) as _,
        }
    }

    /// The topics of the cluster.
    pub(crate) async fn topics(&self) -> Result<Topics, Fault> {
        let views = self.admin.list_topics().await?;
        let description = |view: &Arc<ottla_client::cluster::TopicView>| TopicDescription {
            partitions: i32::try_from(view.partitions.len()).unwrap_or(i32::MAX),
            replicas: view.partitions.first().map_or(1, |first| i16::try_from(first.replicas.len()).unwrap_or(1)),
        };
        Ok(views.iter().map(|view| (view.name.to_string(), description(view))).collect())
    }

    /// Executes a statement that changes something. Returns its ID, its outcome and its warnings. The server goes on
    /// when the client leaves: a statement that ends halfway leaves topics behind.
    pub(crate) async fn execute(
        self: &Arc<Self>,
        parsed: &Parsed,
        session: &Session,
        actor: &Actor,
    ) -> Result<(CommandId, Arc<CommandStatus>, Vec<Diagnostic>), Fault> {
        // A view takes its permit once it has been planned, which needs permits for the topics that it infers.
        let needs_registry =
            parsed.statement.as_materialized_view().is_none() && self.needs_registry(parsed, &self.settings(session));
        let permit = self.registry_permit(needs_registry).await?;
        let place = Arc::clone(&self.places).acquire_owned().await.map_err(Fault::server)?;
        let (engine, parsed, session, actor) = (Arc::clone(self), parsed.clone(), session.clone(), actor.clone());
        let executed = task::spawn("statement", async move {
            let _held = (permit, place);
            engine.execute_here(&parsed, &session, actor).await
        });
        executed.await.map_err(Fault::server)?
    }

    fn needs_registry(&self, parsed: &Parsed, settings: &Settings) -> bool {
        let state = self.journal.state();
        let planner = Planner { catalog: &state.catalog, functions: &self.functions, settings, topics: None };
        self.schemas.is_some() && is_planned(&parsed.statement) && planner.needs_registry(parsed)
    }

    async fn execute_here(
        self: &Arc<Self>,
        parsed: &Parsed,
        session: &Session,
        actor: Actor,
    ) -> Result<(CommandId, Arc<CommandStatus>, Vec<Diagnostic>), Fault> {
        if let Statement::SetProperty { .. } = parsed.statement {
            access::check_server(&actor)?;
        }
        access::check_source(&actor, &parsed.statement)?;
        let unique = || format!("{:032x}", u128::from_be_bytes(random::bytes16()));
        let id = CommandId::of(&parsed.statement, unique)
            .ok_or_else(|| Fault::statement("The statement cannot be executed here"))?;
        let refreshed = time::timeout(CLUSTER_PATIENCE, self.journal.refresh()).await;
        refreshed.map_err(|_| self.silent_cluster())??;
        let topics = self.topics().await?;
        Box::pin(self.check_plain_view(parsed, session, &topics, &actor)).await?;
        let view = Box::pin(self.define_view(parsed, session, &topics, &actor)).await?;
        let settings = view.as_ref().map_or_else(|| self.settings(session), |view| view.settings(self));
        let session = view.as_ref().map_or(session, |view| &view.session);
        let _permit = self.registry_permit(view.is_some() && self.needs_registry(parsed, &settings)).await?;
        let parsed = self.complete(self.journal.state(), parsed, &settings, &actor).await?;
        let mut warning = new_topic::partitions_warning(&parsed.statement, &topics);
        self.check_count(&parsed.statement, &settings)?;
        let deleted = match is_planned(&parsed.statement) {
            true => self.prepare(&self.journal.state(), &parsed, &settings, &topics, &actor).await?,
            false => None,
        };
        let mut command =
            Command::new(parsed.text.clone(), session, settings.properties().clone()).with_latest_defaults();
        // The definition can contain any text, which must not be omitted as if it were a secret.
        command
            .original_properties
            .extend(settings.get(VIEW_DEFINITION).map(|text| (VIEW_DEFINITION.to_owned(), text.to_owned())));
        let dropped_view = match &parsed.statement {
            Statement::DropView { name, .. } => self.journal.state().view_query(name).cloned(),
            _ => None,
        };
        let has_select = parsed.statement.starts_query();
        if (has_select || matches!(parsed.statement, Statement::CreateSource(_)))
            && let Some(query) = self.journal.state().plan_for(&actor, &parsed, &settings, Some(&topics), 0)?.query
        {
            if has_select {
                // Rows that come after the answer count, also if the query starts later.
                let ends = begin::ends(&self.admin, &query, &topics).await;
                command.original_properties.extend(ends.map(|ends| (BEGIN.to_owned(), ends)));
                warning = Box::pin(new_topic::retention_warning(&self.admin, &query, &settings, &topics)).await;
            }
            let state = self.journal.state();
            let replaces = matches!(&parsed.statement, Statement::CreateAs(create) if create.or_replace);
            let replaced = state.queries.get(&query.id).filter(|_| replaces).map(|replaced| &*replaced.settings);
            command
                .original_properties
                .extend(Box::pin(recreated::property(self.admin.cluster(), &query, replaced)).await);
        }
        let subjects = schemas::subjects(&self.journal.state().catalog, deleted.as_slice(), &actor);
        let registry = if subjects.is_empty() { None } else { self.schemas_of(&actor)? };
        let (policy, statement) = (self.policy.clone(), parsed.statement.clone());
        let check = move |state: &Metastore| {
            match &parsed.statement {
                Statement::ChangeQuery { query, change } => {
                    state.check_change(&actor, query.as_deref())?;
                    state.changed_queries(*change, query.as_deref())?;
                }
                // Another statement may have changed what this one reads since it was prepared.
                statement if is_planned(statement) => {
                    policy
                        .check_plan(&state.plan_for(&actor, &parsed, &settings, Some(&topics), 0)?, &state.catalog)?;
                }
                _ => {}
            }
            Ok::<_, Fault>(())
        };
        self.write_command(&id, command, Arc::new(check)).await?;
        let status = self.journal.state().statuses.get(&id).cloned();
        let status = status.ok_or_else(|| Fault::server("the command is missing from the command topic"))?;
        if let Some(topic) = deleted.filter(|_| !status.is_error) {
            if let Some(query) = &dropped_view {
                warning = Box::pin(self.await_drop(query)).await;
            }
            let done =
                if dropped_view.is_some() { "The view was dropped, but delete what remains of it: " } else { "" };
            let explained = |fault: Fault| Fault { message: format!("{done}{}", fault.message), ..fault };
            self.delete_topics(&[topic]).await.map_err(explained)?;
            schemas::delete(registry, &subjects).await.map_err(explained)?;
        }
        match (&statement, &status.query) {
            (Statement::CreateIndex(create), _) => warning = Box::pin(self.await_index(&create.name)).await,
            (Statement::CreateView(create), Some(query)) if create.or_replace => {
                warning = self.await_replacement(query).await?.or(warning)
            }
            _ => {}
        }
        Ok((id, status, view.into_iter().flat_map(|view| view.warnings).chain(warning).collect()))
    }

    /// Writes a command if the newest state passes `check`. Omits start offsets that make its record too large.
    pub(super) async fn write_command(
        &self,
        id: &CommandId,
        mut command: Command,
        check: Arc<impl Fn(&Metastore) -> Result<(), Fault> + Send + Sync + 'static>,
    ) -> Result<(), Fault> {
        loop {
            let entry = Entry {
                key: serde_json::to_vec(id).map_err(Fault::server)?.into(),
                value: Some(serde_json::to_vec(&command).map_err(Fault::server)?.into()),
            };
            let check = Arc::clone(&check);
            let decide = move |state: &Metastore| match check(state) {
                Ok(()) => Ok((vec![entry.clone()], ())),
                Err(fault) => Err(CommandError::Refused(fault)),
            };
            match self.journal.change(decide).await {
                Ok(()) => return Ok(()),
                Err(CommandError::Journal(JournalError::TooLarge(error)))
                    if command.original_properties.contains_key(BEGIN) =>
                {
                    tracing::warn!(%error, "the start offsets of the new query do not fit in the command topic");
                    command.original_properties.remove(BEGIN);
                }
                Err(CommandError::Journal(error)) => return Err(error.into()),
                Err(CommandError::Refused(fault)) => return Err(fault),
            }
        }
    }

    /// The error of a statement while the cluster does not answer.
    pub(super) fn silent_cluster(&self) -> Fault {
        let servers = self.config.client.bootstrap_servers.join(",");
        Fault::server(format!(
            "The Kafka cluster at {servers} is not responding: check bootstrap.servers and try again"
        ))
    }

    /// Refuses a statement whose query would be one too many.
    fn check_count(&self, statement: &Statement, settings: &Settings) -> Result<(), Fault> {
        let most = settings.get(ACTIVE_LIMIT).and_then(|most| most.trim().parse().ok()).unwrap_or(MAX_PERSISTENT);
        if !statement.starts_query() || self.journal.state().queries.len() < most {
            return Ok(());
        }
        Err(Fault::statement(format!(
            "The service may run at most {most} persistent queries. TERMINATE other queries, or raise {ACTIVE_LIMIT}"
        )))
    }

    /// Creates the topics and schemas of a statement. Returns the topic that it deletes.
    pub(super) async fn prepare(
        &self,
        state: &Metastore,
        parsed: &Parsed,
        settings: &Settings,
        topics: &Topics,
        actor: &Actor,
    ) -> Result<Option<String>, Fault> {
        let plan = state.plan_for(actor, parsed, settings, Some(topics), 0)?;
        self.check_topics(&plan, &state.catalog).await?;
        if plan.query.as_ref().is_some_and(|query| query.is_view()) {
            let brokers = self.admin.describe_cluster().await?.brokers.len();
            self.queries.thread_limits.admit(state.queries.len(), brokers).map_err(Fault::statement)?;
            Box::pin(self.check_servers_run_views()).await?;
            if let Some(topic) = &plan.topic {
                Box::pin(self.check_view_topic(&topic.name, topics)).await?;
            }
        }
        if let Statement::InsertInto { target, .. } = &parsed.statement
            && let Some(sink) = state.catalog.source(target)
        {
            self.check_rules(sink).await?;
        }
        let check = || plan.query.as_ref().map_or(Ok(()), |query| self.queries.check(query, settings));
        // The serdes of some formats need the schemas of the statement.
        let needs_schemas = !plan.schemas.is_empty();
        if !needs_schemas {
            check()?;
        }
        let deleted = self.policy.deleted_topic(&plan, &state.catalog).cloned();
        if let Some(mut topic) = plan.topic {
            new_topic::complete(&self.admin, &parsed.statement, plan.query.as_ref(), &mut topic.configs).await?;
            let topic = NewTopic {
                name: topic.name,
                partitions: Some(topic.partitions),
                replication_factor: topic.replicas,
                configs: topic.configs,
                ..NewTopic::default()
            };
            let new = Some(topic.name.clone()).filter(|name| !topics.contains_key(name));
            self.admin.create_topic_if_missing(topic, false).await?;
            actor.record(Operation::Create, new);
        }
        if needs_schemas {
            self.register(plan.schemas, actor.clone()).await?;
            check()?;
        }
        Ok(deleted)
    }

    /// Deletes topics, as far as they exist.
    pub(super) async fn delete_topics(&self, topics: &[String]) -> Result<(), Fault> {
        for outcome in self.admin.delete_topics(topics).await?.into_values() {
            match outcome {
                Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {}
                outcome => outcome?,
            }
        }
        Ok(())
    }

    /// Writes the row of `INSERT INTO … VALUES`. Converters report to the diagnostics of the caller's scope.
    pub(crate) async fn insert(&self, insert: &InsertValues, session: &Session, actor: &Actor) -> Result<(), Fault> {
        let (state, settings) = (self.journal.state(), self.settings(session));
        let target = state.catalog.source(&insert.target).map(|source| source.topic.name.as_str());
        access::check(actor, Operation::Write, target)?;
        self.check_enabled(INSERT_VALUES)?;
        self.policy.internal.refresh(&self.admin, INTERNAL_TOPICS_AGE).await;
        self.policy.check_writable(target)?;
        let planner =
            Planner { catalog: &state.catalog, functions: &self.functions, settings: &settings, topics: None };
        let row = planner.new_row(insert)?;
        let (schemas, topic) = (self.schemas.clone(), row.source.topic.name.clone());
        let timestamp_ms = row.timestamp;
        let permit = self.registry_permit(row.source.topic.uses_registry()).await?;
        let conversions = ottla_connect_api::warnings::diagnostics();
        let serialize = move || {
            let _permit = permit;
            conversions.sync_scope(|| row.serialize(schemas))
        };
        let (key, value) = task::blocking("row", serialize).await?;
        let record = ProducerRecord {
            topic: &topic,
            key: key.as_deref(),
            value: value.as_deref(),
            timestamp_ms,
            ..ProducerRecord::default()
        };
        actor.record(Operation::Write, [&topic]);
        self.producer.send(record).await?.await?;
        Ok(())
    }

    /// Commits and ends the queries of this server.
    pub(crate) async fn stop(&self) {
        let mut phases = self.phase.subscribe();
        self.phase.send_if_modified(|phase| {
            let runs = *phase == Phase::Running;
            if runs {
                *phase = Phase::Stopping;
            }
            runs
        });
        let ended = async {
            let _ = phases.wait_for(|phase| *phase == Phase::Stopped).await;
            self.producer.flush().await
        };
        if time::timeout(STOP_PATIENCE, ended).await.is_err() {
            tracing::warn!("some queries did not stop in time");
        }
    }
}
