//! What the server does for materialized views beyond what it does for other persistent queries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_client::admin::{ConfigResource, OffsetSpec};
use ottla_client::rights::{Actor, Operation};
use ottla_client::{ErrorCode, TopicPartition};
use ottla_env::diagnostic::{Diagnostic, Severity};
use ottla_env::task;
use ottla_env::time::{self, Instant};
use ottla_streams::RecordCounts;

use super::engine::{Engine, Session};
use super::fault::Fault;
use super::metastore::PersistentQuery;
use super::pull::Asked;
use super::view_settings::view_session;
use super::warnings::count_warnings;
use super::{access, clean_up, discovery};
use crate::ast::{Parsed, SourceKind, Statement};
use crate::catalog::{Catalog, Source};
use crate::causes::PROCESSING_ERROR;
use crate::parser::{Variables, parse};
use crate::planner::{
    ALLOW_INCOMPLETE, InferredTopics, Planner, Settings, Topics, VIEW_DEFINITION, accepts_incomplete_tables,
};
use crate::relational::{PLAN_VERSION, Reference, TopicColumns, references};

/// How long `DROP` waits for the servers to stop the view, so that none writes to its topic afterward.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
const STOP_INTERVAL: Duration = Duration::from_millis(50);
/// A shorter delay cannot have hidden a tombstone, because the log cleaner needs two passes to remove one.
const MIN_DELAY: Duration = Duration::from_secs(1);
/// How long a listing or a pull query waits for the offsets of a view.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(2);
/// The offsets that a partition can be behind although it has no unprocessed record: transaction markers.
const MARKER_OFFSETS: i64 = 4;

/// A new view that has been planned.
pub(super) struct NewView {
    /// The properties of its statement.
    pub(super) session: Session,
    /// The text of its definition, unless the name is taken.
    pub(super) definition: Option<String>,
    pub(super) warnings: Vec<Diagnostic>,
}

impl NewView {
    /// The settings with which the statement is planned.
    pub(super) fn settings(&self, engine: &Engine) -> Settings {
        let definition = self.definition.clone().map(|text| (VIEW_DEFINITION.to_owned(), text));
        engine.settings(&self.session).properties().clone().into_iter().chain(definition).collect()
    }
}

impl Engine {
    /// Whether a statement creates a view that reads a topic without a stream or table.
    pub(super) async fn infers_columns(&self, parsed: &Parsed, actor: &Actor) -> Result<bool, Fault> {
        let (Some(create), state) = (parsed.statement.as_materialized_view(), self.journal.state()) else {
            return Ok(false);
        };
        let mut names = references(&create.query, &state.catalog);
        names.retain(|reference| state.catalog.source(&reference.name).is_none());
        for Reference { name, text, .. } in &names {
            if self.topic_of(name, text, actor).await?.is_none() {
                return Err(Fault::statement(format!(
                    "{name} does not exist.{}",
                    state.catalog.alternatives(name, None)
                )));
            }
        }
        Ok(!names.is_empty())
    }

    /// Plans the query of `CREATE MATERIALIZED VIEW`. Returns `None` for any other statement.
    pub(super) async fn define_view(
        self: &Arc<Self>,
        parsed: &Parsed,
        session: &Session,
        topics: &Topics,
        actor: &Actor,
    ) -> Result<Option<NewView>, Fault> {
        let (Some(create), state) = (parsed.statement.as_materialized_view(), self.journal.state()) else {
            return Ok(None);
        };
        let mut view = NewView { session: view_session(session)?, definition: None, warnings: Vec::new() };
        let replaced = state.changed_view(&parsed.statement);
        if state.catalog.source(&create.name).is_some() && replaced.is_none() {
            return Ok(Some(view));
        }
        access::check(actor, Operation::Write, replaced.map(|view| view.topic.name.as_str()))?;
        let checks_history = replaced.is_some() && !accepts_incomplete_tables(create);
        let (settings, mut inferred) = (self.settings(&view.session), InferredTopics::new());
        for Reference { name, ref text, .. } in references(&create.query, &state.catalog) {
            if let Some(source) = state.catalog.source(&name) {
                // Errors of the plan can name its columns.
                access::check(actor, Operation::Read, [source.topic.name.as_str()])?;
                if !accepts_incomplete_tables(create) {
                    Box::pin(self.check_complete(source)).await?;
                }
                if checks_history && source.kind == SourceKind::Stream {
                    Box::pin(self.check_history(&source.topic.name)).await?;
                }
            } else if let Some((topic, warning)) = self.topic_of(&name, text, actor).await? {
                access::check(actor, Operation::Read, [topic.as_str()])?;
                if let Some(declared) = state.catalog.source(&name.to_uppercase()).filter(|one| one.topic.name == topic)
                {
                    let name = &declared.name;
                    return Err(Fault::statement(format!(
                        "The quoted name means the topic {topic}. To read {name}, write {name}."
                    )));
                }
                let found = Box::pin(self.infer_topic(&name, &topic, &settings)).await?;
                if found.inferred.captured.is_some() {
                    if !accepts_incomplete_tables(create) {
                        Box::pin(self.check_complete(&found.stored)).await?;
                    }
                } else if self.is_compacted(&topic).await.ok_or_else(|| self.silent_cluster())? {
                    return Err(Fault::statement(format!(
                        "The topic {topic} is compacted, so its old records can disappear. Declare it with CREATE TABLE \
                         to read the latest record of each key, or with CREATE STREAM to read all."
                    )));
                }
                if checks_history && found.stored.kind == SourceKind::Stream {
                    Box::pin(self.check_history(&topic)).await?;
                }
                if let Some(note) = found.inferred.note {
                    return Err(Fault::statement(format!("Cannot infer the columns of the topic {topic}. {note}.")));
                }
                view.warnings.extend(warning);
                inferred.insert(name, (found.input, TopicColumns::new(&found.stored, found.inferred)));
            }
        }
        let (create, topics) = (create.clone(), topics.clone());
        let define = move || {
            let planner = Planner {
                catalog: &state.catalog,
                functions: &state.functions,
                settings: &settings,
                topics: Some(&topics),
            };
            let mut definition = planner.define_view(&create, inferred)?;
            definition.created_ms = Some(time::wall_clock_ms());
            Ok::<_, Fault>((definition.to_text()?, definition.plan.mistakes(&state.functions)))
        };
        let (definition, mistakes) = task::blocking("view planning", define).await?;
        view.warnings.extend(mistakes);
        Ok(Some(NewView { definition: Some(definition), ..view }))
    }

    /// Refuses a table that may have lost rows: its topic is not compacted, and no longer starts at its first record.
    async fn check_complete(&self, source: &Source) -> Result<(), Fault> {
        let topic = &source.topic.name;
        if source.kind != SourceKind::Table
            || self.is_only_compacted(topic).await.ok_or_else(|| self.silent_cluster())?
        {
            return Ok(());
        }
        match self.offset_ranges(std::slice::from_ref(topic)).await?.iter().find(|(_, range)| range.start > 0) {
            None => Ok(()),
            Some((partition, range)) => Err(Fault::statement(format!(
                "The table {} may have lost rows: the first {} records of {partition} have been deleted. Write its rows \
                 again to a compacted topic, or create the view WITH ({ALLOW_INCOMPLETE}=true).",
                source.name, range.start
            ))),
        }
    }

    /// Refuses the replacement of a view over a stream that no longer has all its records.
    async fn check_history(&self, topic: &str) -> Result<(), Fault> {
        let is_compacted = self.is_compacted(topic).await.ok_or_else(|| self.silent_cluster())?;
        match is_compacted || self.offset_ranges(&[topic.to_owned()]).await?.values().any(|range| range.start > 0) {
            false => Ok(()),
            true => Err(Fault::statement(format!(
                "The replacement cannot read the whole history: retention or compaction has removed records of the \
                 topic {topic}. WITH ({ALLOW_INCOMPLETE}=true) accepts a result without them."
            ))),
        }
    }

    /// Whether no server runs the query of a group.
    pub(super) async fn has_no_members(&self, group: &str) -> Result<bool, ottla_client::Error> {
        match self.admin.describe_streams_group(group).await {
            Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => Ok(true),
            found => Ok(found?.members.is_empty()),
        }
    }

    /// The ID of the query of a materialized view that reads a plain view of this name.
    fn materialized_reader(&self, name: &str) -> Option<String> {
        let state = self.journal.state();
        let reads = |query: &PersistentQuery| {
            let parsed = parse(&query.text, state.catalog.types(), &Variables::new()).unwrap_or_default();
            let views = parsed.iter().filter_map(|parsed| parsed.statement.as_materialized_view());
            let direct = views.flat_map(|view| references(&view.query, &Catalog::default()));
            state.catalog.reaches(direct.map(|reference| reference.name), name)
        };
        let readers = state.queries.iter().filter(|(_, query)| query.plan.is_view() && reads(query));
        state.catalog.view(name).and_then(|_| readers.map(|(id, _)| id.clone()).next())
    }

    /// Refuses `CREATE VIEW` unless its query can be planned for the user.
    pub(super) async fn check_plain_view(
        self: &Arc<Self>,
        parsed: &Parsed,
        session: &Session,
        topics: &Topics,
        actor: &Actor,
    ) -> Result<(), Fault> {
        let Statement::CreateView(create) = &parsed.statement else { return Ok(()) };
        if create.is_materialized {
            return Ok(());
        }
        self.journal.state().check_view_change(actor, &parsed.statement, Some(topics))?;
        // The view would take the place of that topic in the queries of all users.
        if let Some(topic) = topics.keys().find(|topic| topic.eq_ignore_ascii_case(&create.name))
            && self.journal.state().catalog.source(&create.name).is_none()
            && self.journal.state().catalog.view(&create.name).is_none()
        {
            return Err(Fault::statement(format!("Cannot add view {}: it would hide the topic {topic}.", create.name)));
        }
        if let Some(reader) = self.materialized_reader(&create.name).filter(|_| !create.if_not_exists) {
            return Err(Fault::statement(format!(
                "Cannot replace view {}, because {reader} keeps its result.",
                create.name
            )));
        }
        Box::pin(self.check_servers_run_views()).await?;
        let (columns, _) = Box::pin(self.describe_pull(Asked::without_client(&create.query, session, actor))).await?;
        match create.columns.len() > columns.len() {
            true => Err(Fault::statement("The view has fewer columns than its statement lists.")),
            false => Ok(()),
        }
    }

    /// Refuses a view while a server of the service would ignore it.
    pub(super) async fn check_servers_run_views(&self) -> Result<(), Fault> {
        let versions = discovery::view_versions(&self.config.service_id, &self.admin).await;
        let versions = versions
            .map_err(|cause| Fault::server(format!("Cannot check that all servers can run the view: {cause}")))?;
        let older = Vec::from_iter(
            versions.iter().filter(|(_, version)| **version < PLAN_VERSION).map(|(host, _)| host.as_str()),
        );
        match older.is_empty() {
            true => Ok(()),
            false => Err(Fault::statement(format!(
                "These servers cannot run this view: {}. Upgrade or stop them first.",
                older.join(", ")
            ))),
        }
    }

    /// Refuses an existing topic for a view, unless it is empty and keeps the latest record of each key.
    pub(super) async fn check_view_topic(&self, topic: &str, topics: &Topics) -> Result<(), Fault> {
        if !topics.contains_key(topic) {
            return Ok(());
        }
        let refused = |cause| {
            Err(Fault::statement(format!("The topic {topic} exists, and {cause}. Delete it, or set KAFKA_TOPIC.")))
        };
        if self.offset_ranges(&[topic.to_owned()]).await?.values().any(|range| !range.is_empty()) {
            return refused("has records");
        }
        let configs = self.admin.describe_configs(&ConfigResource::Topic(topic.to_owned())).await?;
        let policy =
            configs.iter().find(|entry| entry.name == "cleanup.policy").and_then(|entry| entry.value.as_deref());
        if policy.map(str::trim) == Some("compact") { Ok(()) } else { refused("its cleanup.policy is not compact") }
    }

    /// The offsets that each partition of some topics has.
    async fn offset_ranges(&self, topics: &[String]) -> Result<BTreeMap<TopicPartition, std::ops::Range<i64>>, Fault> {
        let mut partitions = BTreeSet::new();
        for topic in self.admin.describe_topics(topics).await? {
            partitions.extend(topic.partitions.iter().map(|view| TopicPartition::new(&*topic.name, view.partition)));
        }
        let wanted = |spec| partitions.iter().map(|partition| (partition.clone(), spec)).collect();
        let (mut starts, mut ranges) = (self.admin.list_offsets(&wanted(OffsetSpec::Earliest)).await?, BTreeMap::new());
        for (partition, end) in self.admin.list_offsets(&wanted(OffsetSpec::Latest)).await? {
            let start = starts.remove(&partition).transpose()?.map_or(0, |start| start.offset);
            ranges.insert(partition, start..end?.offset);
        }
        Ok(ranges)
    }

    /// Waits until no server runs a dropped view any more, and deletes its internal topics and its group.
    pub(super) async fn await_drop(&self, query: &PersistentQuery) -> Option<Diagnostic> {
        let (id, group, began) = (&query.plan.id, query.application(), Instant::now());
        let cause = loop {
            let is_stopped = self.queries.get(id).is_none() && self.has_no_members(&group).await.unwrap_or(false);
            let cause = match is_stopped {
                true => match clean_up::clean_up(&self.admin, None, &group).await.err()? {
                    error if error.code() == Some(ErrorCode::GroupAuthorizationFailed) => break error.to_string(),
                    error => error.to_string(),
                },
                false => "a server has not stopped it yet".to_owned(),
            };
            if began.elapsed() >= STOP_TIMEOUT {
                break cause;
            }
            time::sleep(STOP_INTERVAL).await;
        };
        let message = format!("The internal topics and the group of {id} may remain for now: {cause}");
        Some(Diagnostic::warning("cleanup_pending", id, message))
    }

    /// Replaces what the servers remember about the views upstream of a topic by what these have committed.
    pub(super) async fn update_view_warnings(&self, topic: &str, actor: &Actor, warnings: &mut Vec<Diagnostic>) {
        let state = self.journal.state();
        for id in self.queries.upstream.of(&state, topic).iter() {
            let Some(view) = state.queries.get(id).filter(|query| query.plan.is_view()) else { continue };
            let is_visible = state.sees_query(actor, id);
            let name = if is_visible { id } else { "An upstream view" };
            let mut committed = match self.committed_warnings(view, name).await {
                Some(committed) => {
                    let (prefix, has) = (format!("{id}: "), |code: &str| committed.iter().any(|own| own.code == code));
                    warnings.retain(|known| {
                        let is_replaced = known.subject == *id && has(&known.code);
                        // The rows with errors can have been retracted since.
                        let is_retracted = known.code == PROCESSING_ERROR && !has(PROCESSING_ERROR);
                        !(known.message.starts_with(&prefix) && (is_replaced || is_retracted))
                    });
                    committed
                }
                None => {
                    let message = format!("{name}: the counts of its late and invalid records are unavailable");
                    vec![Diagnostic::warning("watermark_outdated", name, message)]
                }
            };
            if !is_visible {
                let others = self.warnings_of(id, actor).into_iter().filter(|other| other.code != PROCESSING_ERROR);
                committed.extend(others.filter(|other| other.severity != Severity::Advice).map(|other| Diagnostic {
                    message: format!("{name} has reported {}", other.code),
                    remedy: None,
                    ..other
                }));
                committed.iter_mut().for_each(|warning| warning.subject.clear());
            }
            warnings.append(&mut committed);
        }
    }

    /// The warnings for the counts in the offsets of a view. Each of its tasks reads one partition.
    async fn committed_warnings(&self, view: &PersistentQuery, name: &str) -> Option<Vec<Diagnostic>> {
        let offsets =
            time::timeout(PROGRESS_TIMEOUT, self.admin.group_offsets(&view.application())).await.ok()?.ok()?;
        let mut by_topic = BTreeMap::<&str, Vec<RecordCounts>>::new();
        for (partition, at) in &offsets {
            by_topic.entry(&partition.topic).or_default().push(RecordCounts::of_metadata(&at.metadata));
        }
        let mut warnings = count_warnings(name, by_topic.values().flatten().copied().sum());
        for (topic, counts) in by_topic {
            let delay = Duration::from_millis(counts.into_iter().sum::<RecordCounts>().delay_ms);
            if delay >= MIN_DELAY
                && let Some(found) = self.tombstone_warning(topic, delay).await
            {
                let message = format!(
                    "{name} may contain deleted rows: compaction has removed records of a table that it had not read for up \
                     to {} s, which exceeds delete.retention.ms",
                    delay.as_secs()
                );
                warnings.push(found.with_message(message).with_remedy("Run CREATE OR REPLACE MATERIALIZED VIEW"));
            }
        }
        Some(warnings)
    }

    /// How much of the records that existed at its creation a view has processed, unless it has processed all.
    pub(super) async fn history_percent(&self, query: &PersistentQuery) -> Option<i64> {
        let running =
            self.queries.get(&query.plan.id).filter(|running| running.reads_history.load(Ordering::Relaxed))?;
        let (history, stages) = (crate::planner::history(&query.settings), running.repartitions.as_ref()?);
        let read = async {
            let topics = Vec::from_iter(query.plan.topics().into_iter().chain(stages.iter().cloned()));
            Some((self.admin.group_offsets(&query.application()).await.ok()?, self.offset_ranges(&topics).await.ok()?))
        };
        let (committed, ranges) = time::timeout(PROGRESS_TIMEOUT, Box::pin(read)).await.ok()??;
        let mut sums = BTreeMap::<Option<&str>, (f64, f64)>::new();
        for (partition, range) in &ranges {
            let is_stage = stages.iter().any(|stage| **stage == *partition.topic);
            // The processed records of a stage are deleted.
            let range = if is_stage {
                0..range.end
            } else {
                range.start..history.get(partition).map_or(0, |end| range.end.min(*end))
            };
            let left = range.end - committed.get(partition).map_or(range.start, |at| at.offset.max(range.start));
            let is_done = left <= 0 || committed.contains_key(partition) && left <= MARKER_OFFSETS;
            let sum = sums.entry(is_stage.then_some(&*partition.topic)).or_default();
            *sum = (sum.0 + if is_done { 0.0 } else { left as f64 }, sum.1 + (range.end - range.start).max(0) as f64);
        }
        let done = |(left, total): &(f64, f64)| 1.0 - left / total.max(1.0);
        let percent = 100.0 * sums.values().map(done).product::<f64>();
        // A stage is always a little behind new records.
        let is_complete = percent >= 99.0 && sums.get(&None).is_none_or(|(left, _)| *left == 0.0);
        running.reads_history.store(!is_complete, Ordering::Relaxed);
        (!is_complete).then_some((percent as i64).min(99))
    }
}
