//! Topics that no stream or table declares: their names, and the columns that their schemas or a sample give them.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::rights::{Actor, Operation};
use ottla_env::diagnostic::Diagnostic;
use ottla_env::{task, time};
use ottla_streams::runtime::work_memory;

use super::sample::{Progress, sample};
use super::snapshot::Snapshot;
use super::{is_off, positive};
use crate::ast::SourceKind;
use crate::catalog::{Schema, Source};
use crate::formats::{CAPTURED_TABLES, Captured, ReadError};
use crate::parser::{spellings, topic_names};
use crate::planner::Settings;
use crate::relational::Input;
use crate::scan::{Bounds, Inferred, SAMPLE_RECORDS};
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::policy::PULL_QUERIES;

const DEFAULT_SAMPLE: u64 = 10_000;
/// How long `DESCRIBE` samples a topic, and how many columns it lists.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(10);
const DESCRIBED_COLUMNS: usize = 100;

/// The columns of a topic.
pub(in crate::server) struct InferredTopic {
    pub(in crate::server) input: Input,
    /// The same without the types to which only a scan converts the fields of a schema.
    pub(in crate::server) stored: Source,
    pub(in crate::server) inferred: Inferred,
}

impl InferredTopic {
    /// What to add to the error of a query that may be meant for the events of a captured table.
    pub(super) fn events_hint(&self, statement: &str) -> Option<String> {
        self.inferred.captured.as_ref()?;
        let names = spellings(statement);
        let is_missing = |name: &str| names.contains_key(name) && self.stored.schema.find(name).is_none();
        ["AFTER", "BEFORE", "KEY", "OP", "PAYLOAD", "SOURCE", "TS_MS", "VALUE"]
            .into_iter()
            .any(is_missing)
            .then(|| format!(" {} is a captured table. {}", self.stored.topic.name, events_remedy()))
    }
}

fn events_remedy() -> String {
    format!("To read its change events, run SET '{CAPTURED_TABLES}'='false';")
}

fn sample_size(settings: &Settings) -> Result<u64, Fault> {
    match settings.get(SAMPLE_RECORDS) {
        None => Ok(DEFAULT_SAMPLE),
        Some("-1") => Ok(u64::MAX),
        Some(value) => positive(SAMPLE_RECORDS, value),
    }
}

impl Engine {
    /// The topic that a name in a statement means: in upper case, in lower case, or else as it was typed. Also returns
    /// a warning if another topic may have been meant.
    pub(in crate::server) async fn topic_of(
        &self,
        name: &str,
        statement: &str,
        actor: &Actor,
    ) -> Result<Option<(String, Option<Diagnostic>)>, Fault> {
        let (typed, mut names) = (spellings(statement).remove(name).flatten(), topic_names(name, statement));
        let found = self.admin.describe_topics(&names).await?;
        let is_there = |name: &String| {
            let exists = found.iter().any(|topic| *topic.name == **name && topic.error.is_none());
            exists && actor.sees(Operation::Describe, name)
        };
        names.retain(is_there);
        let Some((topic, others)) = names.split_first() else { return Ok(None) };
        let other = others.last().filter(|_| typed.as_ref() != Some(topic));
        let warning = other.map(|other| {
            Diagnostic::warning("ambiguous_name", topic, format!("The query reads the topic {topic}"))
                .with_remedy(format!("For the topic {other}, write `{other}` in backticks"))
        });
        Ok(Some((topic.clone(), warning)))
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
        self.infer_from((name, topic), &snapshot, (&Bounds::Any, &Progress::default()), settings).await
    }

    /// The same with a sample of the records within some bounds. The caller holds a reader's place.
    pub(super) async fn infer_from(
        self: &Arc<Self>,
        (name, topic): (&str, &str),
        snapshot: &Snapshot,
        (bounds, progress): (&Bounds, &Progress),
        settings: &Settings,
    ) -> Result<InferredTopic, Fault> {
        let sampled =
            Box::pin(sample(snapshot, sample_size(settings)?, bounds, (progress, &self.topic_checks.samples))).await?;
        let (engine, permit) = (Arc::clone(self), self.registry_permit(self.schemas.is_some()).await?);
        let (name, topic, settings) = (name.to_owned(), topic.to_owned(), settings.clone());
        let infer = move || {
            let _permit = permit;
            let (mut source, reader) = engine.topic_source(&settings, &name, &topic, &sampled)?;
            let event = sampled.event.as_deref().filter(|_| !is_off(&settings, CAPTURED_TABLES));
            let infer = |event| Captured::infer(&mut source, event, reader.as_deref(), engine.schemas.as_ref());
            let captured = work_memory::scope(|| event.map(infer).transpose()).map_err(|error| match error {
                ReadError::Registry(cause) => Fault::server(cause),
                cause => Fault::statement(format!("Cannot read {topic} as a table. {cause}. {}", events_remedy())),
            })?;
            if let Some(captured) = captured.flatten() {
                let input = Input { source: Arc::new(source.clone()), is_topic: true, hidden: Vec::new() };
                let inferred = Inferred { captured: Some(captured), ..Inferred::default() };
                return Ok(InferredTopic { input, stored: source, inferred });
            }
            let of_schema = reader.as_ref().map(|_| Vec::from_iter(source.schema.value().cloned()));
            let inferred = sampled.apply(&mut source, reader);
            source.kind = SourceKind::Stream;
            let mut stored = source.clone();
            if let Some(value) = of_schema {
                stored.schema = Schema::of(source.schema.key().cloned().collect(), value);
            }
            let input =
                Input { source: Arc::new(source.in_standard_sql()), is_topic: true, hidden: inferred.hidden.clone() };
            Ok(InferredTopic { input, stored, inferred })
        };
        task::blocking("topic columns", infer).await
    }
}
