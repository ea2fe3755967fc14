//! `MongoSinkConnector`: records of topics as documents.
//!
//! ```text
//!   record ──document──> steps ──strategy──> model ──bulk──> MongoDB
//!                 └─────── capture ────────────┘      │
//!   dead letter queue, or the end of the task <───────┘
//! ```

mod blame;
mod bulk;
mod capture;
mod document;
mod id;
mod model;
mod namespace;
mod projection;
pub(super) mod properties;
mod rename;
mod series;
mod settings;
mod steps;
#[cfg(test)]
mod tests;
mod topics;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Errant, SinkRecord};
use ottla_connect_api::sink::{Progress, Sink, SinkBatch, SinkContext, SinkResult};
use ottla_connect_api::{DataError, ErrorClass, Work};
use ottla_env::time;

use super::client::{Access, Client};
use super::properties::Tolerance;
use crate::{unavailable, warnings};
use bulk::write;
use document::SinkDocument;
use id::Place;
use model::{Model, by_id};
use namespace::Namespace;
use settings::{Deletion, Settings, of_topic};
pub(super) use topics::check;

/// How long the task remembers topics and collections. An insert recreates a dropped time series as a plain collection.
const MAX_AGE: Duration = Duration::from_secs(if cfg!(test) { 0 } else { 10 });
/// With more time series the age grows in proportion, which limits the time that checks take.
const SERIES_PER_AGE: usize = 10;

/// Writes the documents of records, collection by collection.
#[derive(Debug)]
pub(super) struct MongoSinkTask {
    config: Config,
    client: Client,
    topics: BTreeMap<String, Arc<Settings>>,
    /// The time series collections that are known to exist.
    series: HashSet<Namespace>,
    cached_since: time::Instant,
    errant: Vec<Errant>,
    /// How many of the first records of the current batch are written or rejected.
    written: usize,
    /// Batches since the last wait.
    batches: u32,
}

/// The documents of a topic that go to one collection.
#[derive(Debug)]
struct Group {
    settings: Arc<Settings>,
    namespace: Namespace,
    models: Vec<(u64, Model)>,
}

impl MongoSinkTask {
    pub(super) fn new(config: Config) -> Result<Self, DataError> {
        Ok(Self {
            client: Client::for_writes(Access::new(&config)?),
            config,
            topics: BTreeMap::new(),
            series: HashSet::new(),
            cached_since: time::Instant::now(),
            errant: Vec::new(),
            written: 0,
            batches: 0,
        })
    }

    fn settings(&mut self, topic: &str) -> Result<Arc<Settings>, DataError> {
        if let Some(settings) = self.topics.get(topic) {
            return Ok(Arc::clone(settings));
        }
        let settings = Arc::new(Settings::new(&of_topic(&self.config, topic), topic)?);
        self.topics.insert(topic.to_owned(), Arc::clone(&settings));
        Ok(settings)
    }

    /// Fails, skips a record, or lets the worker decide.
    fn refuse(&mut self, settings: &Settings, number: u64, cause: DataError) -> Result<(), DataError> {
        match settings.tolerance {
            Tolerance::None => return Err(DataError::invalid_record(cause)),
            Tolerance::All => {
                tracing::warn!(%cause, "skipped a record");
                warnings::RECORD_SKIPPED.report("");
            }
            Tolerance::Worker => {
                let place = usize::try_from(number).unwrap_or(usize::MAX);
                self.errant.push(Errant { place, cause });
            }
        }
        Ok(())
    }

    async fn put_all(&mut self, records: Vec<SinkRecord>) -> Result<(), DataError> {
        if self.cached_since.elapsed() >= MAX_AGE * self.series.len().div_ceil(SERIES_PER_AGE).max(1) as u32 {
            self.topics.clear();
            self.series.clear();
            self.cached_since = time::Instant::now();
        }
        let mut groups: Vec<Group> = Vec::new();
        let mut places = HashMap::new();
        let (mut outcome, mut converted) = (Ok(()), 0);
        self.written = 0;
        for (number, record) in (0..).zip(records) {
            let settings = self.settings(&record.record.topic)?;
            let (topic, partition, offset) = (record.record.topic.clone(), record.partition, record.offset);
            match model(&settings, record) {
                Ok(None) => {}
                Ok(Some((namespace, model))) => {
                    let place = *places.entry((topic, namespace)).or_insert_with_key(|(_, namespace)| {
                        let (settings, namespace) = (Arc::clone(&settings), namespace.clone());
                        groups.push(Group { settings, namespace, models: Vec::new() });
                        groups.len() - 1
                    });
                    if let Some(group) = groups.get_mut(place) {
                        group.models.push((number, model));
                    }
                }
                // The earlier records are still written.
                Err(cause) if cause.class == ErrorClass::NeedsOperator => {
                    outcome = Err(cause.context(format_args!("offset {offset} of {topic}-{partition}")));
                    converted = usize::try_from(number).unwrap_or_default();
                    break;
                }
                Err(cause) => self.refuse(&settings, number, cause)?,
            }
        }
        for group in groups {
            self.write(group).await?;
        }
        self.written = converted;
        outcome
    }

    async fn write(&mut self, Group { settings, namespace, mut models }: Group) -> Result<(), DataError> {
        if let Some(series) = &settings.series {
            series.prepare(&mut self.client, &namespace, &mut self.series).await?;
        }
        while !models.is_empty() {
            let count = if settings.batch == 0 { models.len() } else { settings.batch.min(models.len()) };
            let rest = models.split_off(count);
            let batch = std::mem::replace(&mut models, rest);
            for (number, cause) in write(&mut self.client, &namespace, settings.is_ordered, batch).await? {
                self.refuse(&settings, number, cause)?;
            }
            self.batches = self.batches.saturating_add(1);
            if let Some((_, pause)) = settings.pause.filter(|(every, _)| self.batches >= *every) {
                self.batches = 0;
                time::sleep(pause).await;
            }
        }
        Ok(())
    }
}

/// What a record does, and where. `None` if it changes nothing.
fn model(settings: &Settings, record: SinkRecord) -> Result<Option<(Namespace, Model)>, DataError> {
    let SinkRecord { record, partition, offset } = record;
    let is_superseded = record.headers.iter().any(|(name, _)| name == unavailable::SUPERSEDED_HEADER);
    if settings.capture.is_none() && !settings.strategy.updates() {
        unavailable::check(&record)?;
    }
    let place = Place { topic: record.topic, partition, offset };
    let mut document = SinkDocument::new(record.key, record.value);
    let namespace = settings.mapper.namespace(&mut document)?;
    if let Some(capture) = settings.capture {
        let model = capture.model(&mut document, settings.captures_without_nulls, is_superseded)?;
        return Ok(model.map(|model| (namespace, model)));
    }
    for step in &settings.steps {
        step.apply(&mut document, &place, record.timestamp_ms)?;
    }
    let model = if document.has_value() {
        settings.strategy.model(&settings.id, &mut document, &place)?
    } else if !document.has_key() {
        return Err(DataError::new("the record has neither a key nor a value"));
    } else {
        match settings.deletion {
            None => {
                let cause = "the record has no value: to delete its document, use a document.id.strategy that reads \
                             the key and remove delete.on.null.values=false; or discard it with the Filter transformation and the RecordIsTombstone predicate";
                return Err(DataError::new(cause));
            }
            Some(Deletion::ById) => Model::Delete(by_id(settings.id.of(&mut document, &place)?)?),
            Some(Deletion::By(strategy)) => strategy.model(&settings.id, &mut document, &place)?,
        }
    };
    Ok(Some((namespace, model)))
}

impl Sink for MongoSinkTask {
    fn open(&mut self, context: &mut SinkContext) {
        self.client.guard.clone_from(&context.guard);
    }

    fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult> {
        Box::pin(async move {
            self.put_all(batch.records).await?;
            self.errant.sort_by_key(|errant| errant.place);
            Ok(Progress::default().with_rejected(std::mem::take(&mut self.errant)))
        })
    }

    fn written_before_error(&self) -> Option<usize> {
        // The worker has not yet received the rejections.
        Some(self.errant.iter().map(|errant| errant.place).fold(self.written, usize::min))
    }

    fn flush(&mut self) -> Work<'_, SinkResult> {
        // Every document is written when `put` returns.
        Box::pin(async { Ok(Progress::default()) })
    }
}
