//! What the server does for materialized views beyond what it does for other persistent queries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_client::admin::{ConfigResource, OffsetSpec};
use ottla_client::rights::{Actor, Operation};
use ottla_client::{ErrorCode, TopicPartition};
use ottla_env::diagnostic::Diagnostic;
use ottla_env::task;
use ottla_env::time::{self, Instant};
use ottla_streams::runtime::{ProcessingGuarantee, StreamsConfig};

use super::command::STREAMS;
use super::config::DEFAULT_COMMIT_INTERVAL;
use super::engine::{Engine, Session};
use super::fault::Fault;
use super::metastore::PersistentQuery;
use super::pull::parse_query;
use super::{access, begin, clean_up, discovery};
use crate::ast::Parsed;
use crate::functions::{EXPRESSION_VERSION, LATEST_VERSION};
use crate::planner::{InferredTopics, Planner, Settings, Topics, VIEW_DEFINITION};
use crate::relational::{PLAN_VERSION, TopicColumns, source_names};

/// The properties that a view always has, each with the values that a session may set and the reason.
const REQUIRED: [(&str, &[&str], &str); 4] = [
    ("auto.offset.reset", &["earliest"], "reads its sources from the beginning"),
    ("processing.guarantee", &["exactly_once_v2", "exactly_once", "exactly_once_beta"], "must count each change once"),
    ("isolation.level", &["read_committed"], "reads only committed records"),
    (EXPRESSION_VERSION, &[LATEST_VERSION], "has the latest rules for expressions"),
];
/// The largest record of an internal topic. A row of a join can be larger than any record of its sources.
const MAX_INTERNAL_RECORD: &str = "8388608";
/// How long `DROP` waits for the servers to stop the view, so that none writes to its topic afterward.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
const STOP_INTERVAL: Duration = Duration::from_millis(50);
/// How long a listing waits for the progress of a view.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(2);
/// The offsets that a partition can be behind although it has no unprocessed record: transaction markers.
const MARKER_OFFSETS: i64 = 4;

/// The value of a Streams property, with or without its prefix.
fn streams_property<'s>(settings: &'s Settings, name: &str) -> Option<&'s str> {
    settings.get(name).or_else(|| settings.get(&format!("{STREAMS}{name}")))
}

/// Applies what a view requires, and its own defaults. `settings` includes those of the server.
pub(super) fn configure(config: &mut StreamsConfig, settings: &Settings) {
    config.processing_guarantee = ProcessingGuarantee::ExactlyOnceV2;
    config.retained_output = None;
    // Every stage delays a change by the commit interval, so ksqlDB's default of two seconds does not apply.
    if streams_property(settings, "commit.interval.ms") == Some(DEFAULT_COMMIT_INTERVAL)
        && settings.get("commit.interval.ms").is_none()
    {
        config.commit_interval = None;
    }
    // One record from a wrong clock would make all later ones late.
    config.watermark_future_ignore |=
        config.watermark_enable && streams_property(settings, "watermark.future.ignore").is_none();
    config.topic_configs.entry("max.message.bytes".to_owned()).or_insert_with(|| MAX_INTERNAL_RECORD.to_owned());
    if !settings.properties().keys().any(|name| name.ends_with("max.request.size")) {
        let _ = config.set("producer.max.request.size", MAX_INTERNAL_RECORD);
    }
}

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

fn view_session(session: &Session) -> Result<Session, Fault> {
    for (name, value) in session {
        let required =
            REQUIRED.iter().find(|(required, ..)| name == required || name.ends_with(&format!(".{required}")));
        if let Some((_, allowed, reason)) = required
            && !allowed.iter().any(|allowed| allowed.eq_ignore_ascii_case(value.trim()))
        {
            return Err(Fault::statement(format!(
                "{name}={value} does not apply to a materialized view, which {reason}. Run UNSET '{name}'; first."
            )));
        }
    }
    let fixed = [REQUIRED[0], REQUIRED[3]].map(|(name, allowed, _)| (name.to_owned(), allowed[0].to_owned()));
    Ok(session.clone().into_iter().chain(fixed).collect())
}

impl Engine {
    /// Plans the query of `CREATE MATERIALIZED VIEW`. Returns `None` for any other statement.
    pub(super) async fn define_view(
        self: &Arc<Self>,
        parsed: &Parsed,
        session: &Session,
        topics: &Topics,
        actor: &Actor,
    ) -> Result<Option<NewView>, Fault> {
        let (Some((create, text)), state) = (parsed.statement.as_view(), self.journal.state()) else { return Ok(None) };
        let mut view = NewView { session: view_session(session)?, definition: None, warnings: Vec::new() };
        if state.catalog.source(&create.name).is_some() {
            return Ok(Some(view));
        }
        let (syntax, settings, mut inferred) =
            (parse_query(text, &state).await?, self.settings(&view.session), InferredTopics::new());
        for name in source_names(&syntax) {
            if let Some(source) = state.catalog.source(&name) {
                // Errors of the plan can name its columns.
                access::check(actor, Operation::Read, [source.topic.name.as_str()])?;
            } else if let Some((topic, warning)) = self.topic_of(&name, text, actor).await? {
                access::check(actor, Operation::Read, [topic.as_str()])?;
                let found = Box::pin(self.infer_topic(&name, &topic, &settings)).await?;
                if let Some(note) = found.note {
                    return Err(Fault::statement(format!("Cannot infer the columns of the topic {topic}. {note}.")));
                }
                view.warnings.extend(warning);
                inferred.insert(name, (found.input, TopicColumns::new(&found.stored, found.json)));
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
            let definition = planner.define_view(&create, &syntax, inferred)?;
            Ok::<_, Fault>((definition.to_text()?, definition.plan.mistakes(&state.functions)))
        };
        let (definition, mistakes) = task::blocking("view planning", define).await?;
        view.warnings.extend(mistakes);
        Ok(Some(NewView { definition: Some(definition), ..view }))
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
                "These servers cannot run this materialized view: {}. Upgrade or stop them first.",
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
            let is_stopped = self.queries.get(id).is_none()
                && match self.admin.describe_streams_group(&group).await {
                    Ok(found) => found.members.is_empty(),
                    Err(error) => error.code() == Some(ErrorCode::GroupIdNotFound),
                };
            let cause = match is_stopped {
                true => clean_up::clean_up(&self.admin, None, &group).await.err()?.to_string(),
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

    /// How much of the records that existed at its creation a view has processed, unless it has processed all.
    pub(super) async fn history_percent(&self, query: &PersistentQuery) -> Option<i64> {
        let running =
            self.queries.get(&query.plan.id).filter(|running| running.reads_history.load(Ordering::Relaxed))?;
        let (history, stages) = (begin::read(&query.settings, 0), running.repartitions.as_ref()?);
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
