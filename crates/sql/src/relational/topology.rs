//! Runs a view as a Streams application: a sub-topology for each source topic, and one for each stage.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use ottla_client::TopicPartition;
use ottla_client::producer::partition_of_key;
use ottla_env::error_class::DataError;
use ottla_streams::batch::{BatchContext, BatchProcessor, BatchStage};
use ottla_streams::store::ByteEntries;
use ottla_streams::{BoxError, InputRecord, Topology};

use super::Definition;
use super::plan::{Kind, Plan, VERSION_FIELDS};
use super::run::{Dataflow, Effect, Gaps, Host, NoStore, Program, Store, TaskPlace};
use crate::ast::SourceKind;
use crate::catalog::{Source, StatementError, Topic};
use crate::causes::PROCESSING_ERROR;
use crate::expression::COMPARED_AS_TEXT;
use crate::formats::{Layout, Part, ReadError, RowSerde};
use crate::registry::reading_source;
use crate::scan::{Outcome as Read, ReaderSettings, Record, SKIP_UNREADABLE, SourceReader, located, skips_unreadable};
use crate::topology::{Environment, Logger, Outcome, Row};
use crate::types::Field;
use crate::value::Value;

type Result<T, E = BoxError> = std::result::Result<T, E>;

/// The entries of [`Gaps`] in the metadata of committed offsets.
const LAST_OFFSET: &str = "last-offset";
const LAST_TIMESTAMP: &str = "last-timestamp";

/// The property with a topic that receives the rows of a view in place of its own.
pub(crate) const STAGING_TOPIC: &str = "ksql.ottla.view.staging.topic";

/// What the tasks of a view share.
struct View {
    program: Arc<Program>,
    inputs: Vec<ViewSource>,
    stage_partitions: Vec<i32>,
    grace_ms: Option<i64>,
    created_ms: Option<i64>,
    /// The topic of the result, with the number of partitions that it had at first.
    output: (Arc<str>, i32),
    /// The view's own topic, whose subject has the schema of the values.
    own_topic: String,
    values: RowSerde,
    logger: Logger,
    fails_on_row_time: bool,
    skips_unreadable: bool,
    /// Where the source partitions ended when the view was created.
    history: BTreeMap<TopicPartition, i64>,
}

struct ViewSource {
    topic: String,
    /// Whether its records are the versions of a table's rows.
    is_table: bool,
    /// Whether it is a captured table. Only the events that precede the view can be skipped, for a snapshot replaces
    /// them.
    is_captured: bool,
    settings: ReaderSettings,
    /// Where each field that the plan reads is among those of the reader, followed by [`VERSION_FIELDS`].
    fields: Vec<usize>,
}

fn stage_topic(stage: usize) -> String {
    format!("stage-{stage}-repartition")
}

/// The topics that the operators after some first ones write, each with whether it carries event times.
fn outputs(plan: &Plan, result: &str, is_first: impl Fn(&Kind) -> bool) -> Vec<(String, bool)> {
    let (consumers, mut topics) = (plan.consumers(), BTreeMap::new());
    for (first, _) in plan.operators.iter().enumerate().filter(|(_, operator)| is_first(&operator.kind)) {
        let mut path = std::iter::successors(consumers[first], |(index, _)| consumers[*index]);
        let exchange = path.find_map(|(index, _)| match plan.operators[index].kind {
            Kind::Exchange { stage, carries_time, .. } => Some((stage_topic(stage), carries_time)),
            _ => None,
        });
        let (topic, carries_time) = exchange.unwrap_or((result.to_owned(), false));
        *topics.entry(topic).or_default() |= carries_time;
    }
    topics.into_iter().collect()
}

/// Builds the topology of a view. `sources` has one for each input of the definition.
pub(crate) fn build(
    mut definition: Definition,
    sources: &[&Source],
    output: &Topic,
    query: &str,
    environment: &Environment<'_>,
) -> Result<Topology, StatementError> {
    let view = Arc::new(View::new(&mut definition, sources, output, query, environment)?);
    let (plan, mut topology) = (&definition.plan, Topology::new());
    let mut add = |stage: BatchStage, reads: Reads| {
        let view = Arc::clone(&view);
        let supplier = move || Box::new(ViewTask::new(&view, &reads)) as Box<dyn BatchProcessor>;
        topology.add_batch_stage(stage, Arc::new(supplier)).map_err(|error| StatementError::new(error.to_string()))
    };
    let mut by_topic = BTreeMap::<&str, Vec<usize>>::new();
    view.inputs.iter().enumerate().for_each(|(index, input)| by_topic.entry(&input.topic).or_default().push(index));
    for (topic, inputs) in by_topic {
        // The coordinator requires a writer for each repartition topic, even for one that only an empty input feeds.
        let is_first = |kind: &Kind| match kind {
            Kind::Scan { input, .. } => inputs.contains(input),
            other => *other == Kind::Empty && inputs[0] == 0,
        };
        let outputs = outputs(plan, &view.output.0, is_first);
        let has_time = outputs.iter().any(|(_, carries_time)| *carries_time);
        let (name, topic) = (format!("source-{}", inputs[0]), topic.to_owned());
        let stage = BatchStage { name, topic, partitions: None, store: None, needs_watermark: false, outputs };
        add(stage, Reads::Source { inputs, has_time })?;
    }
    for (number, partitions) in view.stage_partitions.iter().enumerate() {
        let stage = BatchStage {
            name: format!("stage-{number}"),
            topic: stage_topic(number),
            partitions: Some(*partitions),
            store: Some(format!("stage-{number}")),
            needs_watermark: view.grace_ms.is_some() && view.program.closes_in(number),
            outputs: outputs(
                plan,
                &view.output.0,
                |kind| matches!(kind, Kind::Exchange { stage, .. } if *stage == number),
            ),
        };
        add(stage, Reads::Stage(number))?;
    }
    Ok(topology)
}

impl View {
    fn new(
        definition: &mut Definition,
        sources: &[&Source],
        output: &Topic,
        query: &str,
        environment: &Environment<'_>,
    ) -> Result<Self, StatementError> {
        let mut inputs = Vec::new();
        for (index, (source, input)) in sources.iter().zip(&mut definition.inputs).enumerate() {
            let all = definition.plan.fields_of(index);
            let version = |field: &Field| VERSION_FIELDS.iter().position(|(name, _)| *name == field.name);
            let reading = definition.plan.reading(index);
            let read = reading.fields.clone();
            let position = |field: &Field| match version(field) {
                Some(index) => read.len() + index,
                None => read.iter().position(|name| *name == field.name).unwrap_or(0),
            };
            let inferred = input.topic.as_mut().map(super::TopicColumns::take_inferred);
            let settings = ReaderSettings::new(definition.plan.typed(source), reading, inferred, environment)?;
            let (topic, is_table) = (source.topic.name.clone(), source.kind == SourceKind::Table);
            inputs.push(ViewSource {
                topic,
                is_table,
                is_captured: is_table && input.topic.is_some(),
                settings,
                fields: all.iter().map(position).collect(),
            });
        }
        let (format, wrapping) = (output.value.format.clone(), output.value.wrapping);
        let layout = Layout { part: Part::Value, format, wrapping, columns: definition.plan.fields() };
        Ok(Self {
            program: Arc::new(Program::new(
                &definition.plan,
                sources.len(),
                environment.functions,
                environment.settings.properties(),
            )?),
            inputs,
            stage_partitions: definition.stage_partitions(),
            grace_ms: definition.grace_ms,
            created_ms: definition.created_ms,
            output: (environment.settings.get(STAGING_TOPIC).unwrap_or(&output.name).into(), definition.partitions),
            own_topic: output.name.clone(),
            values: layout.serde(environment.schemas.clone())?.with_standard_text(),
            logger: Logger { log: Arc::clone(&environment.log), query: query.into(), step: "View".into() },
            fails_on_row_time: environment.settings.throws_on_invalid_timestamp(),
            skips_unreadable: definition.is_outdated() || skips_unreadable(environment.settings),
            history: crate::planner::history(environment.settings),
        })
    }
}

#[derive(Clone)]
enum Reads {
    /// The inputs over one topic. Its event time is that of the first stream among them.
    Source {
        inputs: Vec<usize>,
        has_time: bool,
    },
    Stage(usize),
}

struct ViewTask {
    view: Arc<View>,
    reads: Reads,
    /// `None` until the task has started.
    dataflow: Option<Dataflow>,
    readers: Vec<SourceReader>,
    stage_topics: Vec<Arc<str>>,
    /// The record that was read last: the rows of its inputs and its position, or the changes for a stage.
    rows: Vec<(usize, Row)>,
    position: (i32, i64),
    /// Where its source partition ended when the view was created.
    history_end: i64,
    /// Whether an input has left that record out.
    is_skipped: bool,
    gaps: Gaps,
    /// Since when the records that are missing before it can have waited, if it belongs to a table.
    waiting_since_ms: Option<i64>,
    changes: Bytes,
}

impl ViewTask {
    fn new(view: &Arc<View>, reads: &Reads) -> Self {
        Self {
            view: Arc::clone(view),
            reads: reads.clone(),
            dataflow: None,
            readers: Vec::new(),
            stage_topics: Vec::new(),
            rows: Vec::new(),
            position: (0, 0),
            history_end: 0,
            is_skipped: false,
            gaps: Gaps::default(),
            waiting_since_ms: None,
            changes: Bytes::new(),
        }
    }

    /// Calls the dataflow, and carries out its effects.
    fn drive(
        &mut self,
        context: &mut BatchContext<'_>,
        call: impl FnOnce(&mut Dataflow, &mut TaskHost<'_, '_>) -> Result<()>,
    ) -> Result<()> {
        let Some(dataflow) = &mut self.dataflow else { return Ok(()) };
        let mut host = TaskHost { view: &self.view, stage_topics: &self.stage_topics, context };
        call(dataflow, &mut host)?;
        for warning in self.view.program.checks.take() {
            ottla_connect_api::warnings::diagnostics().report(COMPARED_AS_TEXT, "", |_| warning);
        }
        host.carry_out(dataflow)
    }

    /// Reads a record for each input over its topic. An invalid record is left out of the inputs that cannot read it.
    fn read_source(&mut self, record: &InputRecord) -> Result<Option<i64>> {
        let (Reads::Source { inputs, has_time }, view) = (&self.reads, &*self.view) else { return Ok(None) };
        for index in &inputs[self.readers.len()..] {
            self.readers.push(view.inputs[*index].settings.reader().map_err(DataError::retriable)?);
        }
        let InputRecord { partition, offset, timestamp_ms, .. } = *record;
        let (key, value, headers) = (record.key.as_deref(), record.value.as_deref(), &record.headers[..]);
        let (mut times, mut invalid) = (Vec::new(), None);
        self.position = (partition, offset);
        self.rows.clear();
        for (index, reader) in inputs.iter().zip(&mut self.readers) {
            let (input, mut time_ms) = (&view.inputs[*index], None);
            let skip = |cause: &str| view.logger.deserialization(Outcome::Skipped, &input.topic, &[], cause);
            match reading_source(|| reader.read(&Record { partition, offset, timestamp_ms, key, value, headers })) {
                Ok(Read::Skipped(cause)) => skip(cause),
                Ok(read) => {
                    let version = [
                        Value::Boolean(matches!(read, Read::Tombstone)),
                        Value::Integer(partition),
                        Value::Bigint(timestamp_ms),
                    ];
                    let field = |index: &usize| reader.field(*index).unwrap_or_else(|beyond| &version[beyond]).clone();
                    self.rows.push((*index, input.fields.iter().map(field).collect()));
                    time_ms = if let Read::Row { time_ms } = read { time_ms } else { None };
                }
                Err(ReadError::Registry(cause)) => return Err(DataError::retriable(cause).into()),
                Err(ReadError::RowTime(cause)) if view.fails_on_row_time => {
                    return Err(DataError::needs_operator(cause).into());
                }
                Err(ReadError::RowTime(cause) | ReadError::Invalid(cause))
                    if !view.skips_unreadable || input.is_captured && offset >= self.history_end =>
                {
                    let remedy = format!(
                        "To skip such records, run SET '{SKIP_UNREADABLE}'='true'; and CREATE OR REPLACE MATERIALIZED VIEW"
                    );
                    let cause = located(&cause, &input.topic, self.position);
                    return Err(DataError::needs_operator(format!("{cause}. {remedy}")).into());
                }
                Err(ReadError::RowTime(cause)) => skip(&cause),
                Err(ReadError::Invalid(cause)) => {
                    skip(&cause);
                    invalid = Some(cause);
                }
                Err(ReadError::Mismatch(cause)) => {
                    let remedy = "The columns were inferred from a sample. Declare them with CREATE STREAM, and create the view again";
                    let cause = located(&cause, &input.topic, self.position);
                    return Err(DataError::needs_operator(format!("{cause}. {remedy}")).into());
                }
            }
            times.extend((*has_time && !input.is_table).then_some(time_ms));
        }
        if let Some(created_ms) = view.created_ms.filter(|_| inputs.iter().any(|index| view.inputs[*index].is_table)) {
            let since_ms = self.gaps.add(offset, timestamp_ms).map(|since_ms| since_ms.max(created_ms));
            self.waiting_since_ms = self.waiting_since_ms.or(since_ms);
        }
        self.is_skipped = self.rows.len() < inputs.len();
        match invalid.filter(|_| self.rows.is_empty()) {
            // The deserialization exception handler decides whether the view continues.
            Some(cause) => Err(DataError::invalid_record(cause).into()),
            // A record that existed at the creation of the view must not make another one late.
            None => {
                Ok(times.first().copied().flatten().map(|time_ms| if offset < self.history_end { 0 } else { time_ms }))
            }
        }
    }
}

impl BatchProcessor for ViewTask {
    fn start(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        let partitions = self.view.stage_partitions.clone();
        self.stage_topics = (0..partitions.len()).map(|stage| context.internal_topic(&stage_topic(stage))).collect();
        let stage = if let Reads::Stage(stage) = self.reads { Some(stage) } else { None };
        let place = TaskPlace { stage, partition: context.partition(), partitions };
        if let Reads::Source { inputs, .. } = &self.reads {
            let partition = TopicPartition::new(self.view.inputs[inputs[0]].topic.as_str(), context.partition());
            self.history_end = self.view.history.get(&partition).copied().unwrap_or(0);
        }
        self.gaps = Gaps(context.metadata(LAST_OFFSET).zip(context.metadata(LAST_TIMESTAMP)));
        self.dataflow = Some(Dataflow::new(Arc::clone(&self.view.program), Some(place)));
        self.drive(context, |dataflow, host| dataflow.restore(host))
    }

    fn read(&mut self, record: &InputRecord) -> Result<Option<i64>> {
        if let Reads::Stage(_) = self.reads {
            self.changes = record.value.clone().unwrap_or_default();
            return Ok(None);
        }
        self.read_source(record)
    }

    fn process(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        let Some(dataflow) = &mut self.dataflow else { return Ok(()) };
        match &self.reads {
            Reads::Stage(_) => dataflow.receive(&std::mem::take(&mut self.changes))?,
            Reads::Source { inputs, .. } => {
                if self.is_skipped {
                    context.count_skipped();
                }
                self.waiting_since_ms.take().into_iter().for_each(|since_ms| context.note_delay(since_ms));
                dataflow.set_origin(format_args!("{}-{}-{}", inputs[0], self.position.0, self.position.1));
                self.rows.drain(..).for_each(|(input, mut row)| dataflow.add(input, &mut row));
            }
        }
        self.drive(context, |dataflow, host| dataflow.run(host).map(drop))
    }

    fn resume(&mut self, context: &mut BatchContext<'_>, watermark_ms: Option<i64>) -> Result<bool> {
        let known = watermark_ms.filter(|watermark_ms| *watermark_ms >= 0).zip(self.view.grace_ms);
        let clock_ms = known.map_or(i64::MIN, |(watermark_ms, grace_ms)| watermark_ms - grace_ms);
        self.drive(context, |dataflow, host| {
            dataflow.raise_clock(clock_ms);
            dataflow.run(host).map(drop)
        })?;
        Ok(self.dataflow.as_ref().is_none_or(|dataflow| dataflow.clock_ms() >= clock_ms))
    }

    fn flush(&mut self, context: &mut BatchContext<'_>) -> Result<()> {
        if let Gaps(Some((offset, timestamp_ms))) = self.gaps {
            context.set_metadata(LAST_OFFSET, offset);
            context.set_metadata(LAST_TIMESTAMP, timestamp_ms);
        }
        self.drive(context, |dataflow, host| dataflow.flush(host))
    }

    fn is_busy(&self) -> bool {
        self.dataflow.as_ref().is_some_and(Dataflow::is_busy)
    }

    fn buffered_bytes(&self) -> usize {
        self.dataflow.as_ref().map_or(0, Dataflow::buffered_bytes)
    }
}

struct TaskHost<'h, 'c> {
    view: &'h View,
    stage_topics: &'h [Arc<str>],
    context: &'h mut BatchContext<'c>,
}

impl Store for TaskHost<'_, '_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        self.context.store().map_or(Ok(None), |store| store.get(key))
    }

    fn range(&self, from: &[u8], to: &[u8]) -> ByteEntries<'_> {
        match self.context.store() {
            Some(store) => store.range(Bound::Included(from), Bound::Excluded(to)),
            None => NoStore.range(from, to),
        }
    }
}

impl Host for TaskHost<'_, '_> {
    fn carry_out(&mut self, dataflow: &mut Dataflow) -> Result<()> {
        self.context.count_late(dataflow.take_late());
        for effect in dataflow.effects() {
            match effect {
                Effect::Write { key, value } => self.context.put(key, value)?,
                Effect::Send { stage, partition, value } => {
                    self.context.send((&self.stage_topics[stage], partition), None, Some(value.into()))?;
                }
                Effect::Record { key, row } => self.write_record(key, row.as_deref())?,
                Effect::Error { message, weight } => {
                    self.report("an expression has failed, and its value is null", &message, weight);
                }
                Effect::Change { .. } => {}
            }
        }
        Ok(())
    }
}

impl TaskHost<'_, '_> {
    fn write_record(&mut self, key: String, row: Option<&[Value]>) -> Result<()> {
        let view = self.view;
        let (topic, partitions) = &view.output;
        let value = match row.map(|row| view.values.serialize(&view.own_topic, row)).transpose() {
            Ok(value) => value.flatten().map(Bytes::from),
            Err(error) if error.is_registry_failure() => return Err(error.into()),
            // A tombstone, so that no outdated row stays under the key.
            Err(error) => {
                self.report("a row does not fit the value format, and is missing", &error.to_string(), 1);
                None
            }
        };
        // A key stays in its partition even if the topic gains others.
        self.context.send((topic, partition_of_key(key.as_bytes(), *partitions)), Some(key.into()), value)
    }

    /// Logs an error, and makes queries of the view warn about it until its rows are retracted.
    fn report(&mut self, effect: &'static str, cause: &str, rows: i64) {
        self.context.count_failed(rows);
        if rows < 0 {
            return;
        }
        self.view.logger.record_as(Outcome::Reported, &[], effect, Some(cause.to_owned()));
        ottla_connect_api::warnings::diagnostics()
            .report(PROCESSING_ERROR, effect, |first| first.with_message(format!("{effect}: {cause:.200}")));
    }
}
