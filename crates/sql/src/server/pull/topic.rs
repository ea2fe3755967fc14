//! Look-ups in a topic that no stream or table declares: `SELECT * FROM orders WHERE key = '4711';`
//!
//! ```text
//!   topic ── schema registry ── CREATE TABLE that no catalog gets ── keys of WHERE ── the brokers' index by key ── rows
//! ```
//! The column `KEY` has the key. A value has the columns of its schema, or the column `VALUE` with its text.
//! If sampled JSON values have a field `KEY`, the plan is to scan for that field unless a record key matches.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_client::rights::{Actor, Operation};
use ottla_client::{ConsumerRecord, KeyQuery, KeySample};
use ottla_connect_api::framing::Side;
use ottla_env::diagnostic::{Diagnostic, Diagnostics};
use ottla_env::task;
use ottla_http::Counted;
use ottla_registry_client::lookup::{KeyPlan, Lookup};
use tokio::sync::{OwnedSemaphorePermit, mpsc};

use super::decimals::{WideKey, has_decimal, widen};
use super::declared::Declared;
use super::encodings::{KeySerdes, text_forms};
use super::keys::{coerced, keys, mismatched_struct};
use super::{Asked, MAX_WAITING, columns_of};
use crate::ast::{ColumnRole, Parsed, Query, SelectItem, Statement};
use crate::catalog::schema::ROWTIME;
use crate::catalog::{Coding, Column, Source};
use crate::causes::Causes;
use crate::formats::{Access, FormatError, FormatName, Layout, MessageId, Part, ReaderSchema, RowSerde};
use crate::parser::spellings;
use crate::planner::{Planner, Settings};
use crate::scan::{KEY, Sample};
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::log::ResultLog;
use crate::server::rest::{Item, Rows};
use crate::server::waiting;
use crate::topology::{Environment, Key, Selection, ViewRow};
use crate::types::Field;
use crate::value::Value;

/// The most keys of a query.
const MAX_KEYS: usize = 1_000;
/// Number of keys whose records are in memory at the same time.
const KEYS_TOGETHER: usize = 64;

/// What `KEY` refers to in a query.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KeyColumn {
    RecordKey,
    /// The record key, or the value's field `KEY` if no record has any of the keys.
    RecordKeyThenField,
}

/// A topic as a table, with the plan of a query over it.
struct Planned {
    columns: Vec<Column>,
    selection: Selection,
    log: Arc<ResultLog>,
    wanted: Vec<Key>,
    key_column: KeyColumn,
    /// `None` for keys that are text.
    key: Option<KeySerdes>,
    value: Arc<RowSerde>,
    /// `None` for values that are text.
    reader: Option<Arc<ReaderSchema>>,
}

/// The rows of a lookup.
#[derive(Default)]
struct Found {
    rows: Vec<Vec<Value>>,
    counted: Counted,
    /// Whether no key has a record.
    is_miss: bool,
    warnings: Vec<Diagnostic>,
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
        let typed = spellings(statement).remove(name).flatten();
        let mut names = vec![name.to_owned(), name.to_ascii_lowercase()];
        names.dedup();
        names.extend(typed.clone().filter(|typed| !names.contains(typed)));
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

    /// Answers a pull query that names keys of a topic. Returns `None` if the query needs the columns of a scan.
    pub(super) async fn look_up(
        self: &Arc<Self>,
        asked: Asked<'_>,
        query: &Query,
        topic: String,
    ) -> Result<Option<Rows>, Fault> {
        let sample = self.keys.quick_sample(&topic).await;
        let (engine, parsed, settings) = (Arc::clone(self), asked.parsed.clone(), self.settings(asked.session));
        let (name, sampled) = (topic.clone(), sample.clone().unwrap_or_default());
        let permit = self.registry_permit(self.schemas.is_some()).await?;
        let planned = move || {
            let _permit = permit;
            engine.plan_lookup(&parsed, &settings, &name, &sampled)
        };
        let Some(planned) = task::blocking("topic as a table", planned).await? else { return Ok(None) };
        let plan = Box::pin(self.key_plan(&topic, sample.as_ref(), planned.key.is_some())).await?;
        let mut lookup = Lookup::new(&self.keys, &topic, KeyQuery::default(), &plan);
        let limit = usize::try_from(query.limit.unwrap_or(u64::MAX)).unwrap_or(usize::MAX);
        let Found { rows, counted, is_miss, mut warnings } =
            Box::pin(self.find_rows(&topic, &planned, &plan, &mut lookup, limit)).await?;
        if is_miss && planned.key_column == KeyColumn::RecordKeyThenField {
            return Ok(None);
        }
        if !is_miss {
            warnings.extend(self.compaction_warning(&topic, true).await);
        } else if planned.reader.is_none() {
            // The plan had no sample if the brokers were slow.
            if sample.is_none() && self.keys.sample(&topic).await?.has_key_field {
                return Ok(None);
            }
            warnings.extend(Box::pin(self.explain_miss(&topic)).await?);
        }
        let report = lookup.report().await?;
        if let Some(cause) = report.unsearched {
            return Err(Fault::statement(format!("A key was not found, but {cause}. CREATE STREAM can read them")));
        }
        warnings.retain(|own| report.warnings.iter().all(|other| other.code != own.code));
        let (sender, items) = mpsc::channel(MAX_WAITING);
        task::spawn("look-up", async move {
            let summary = Item::summary(rows.len() as u64, &Causes::default());
            for item in rows.into_iter().map(Item::Row).chain([summary]) {
                if sender.send(item).await.is_err() {
                    break;
                }
            }
            waiting::drained(&sender).await;
            drop(counted);
        });
        Ok(Some(Rows::new(planned.columns, [report.warnings, warnings].concat(), items)))
    }

    /// The schemas in which keys are searched. `is_typed` tells whether the key column has the type of `TOPIC-key`.
    async fn key_plan(&self, topic: &str, sample: Option<&KeySample>, is_typed: bool) -> Result<KeyPlan, Fault> {
        let mut plan = KeyPlan::default();
        let Some(registry) = &self.registry else { return Ok(plan) };
        if is_typed {
            plan = KeyPlan::resolve(registry, topic, sample).await.map_err(|error| Fault::server(error.message))?;
            plan.types.truncate(1);
        } else if sample.is_some_and(|sample| !sample.keys.is_empty()) {
            // Text keys do not depend on the registry, and the report names the schemas that were not searched.
            plan.types = KeyPlan::resolve(registry, topic, sample).await.unwrap_or_default().types;
        }
        plan.add_other_subjects(registry, topic, sample).await;
        Ok(plan)
    }

    /// Reads the latest record of each key until there are `limit` rows.
    async fn find_rows(
        &self,
        topic: &str,
        planned: &Planned,
        plan: &KeyPlan,
        lookup: &mut Lookup<'_>,
        limit: usize,
    ) -> Result<Found, Fault> {
        let Planned { selection, log, wanted, key_column, key, value, reader, .. } = planned;
        let (mut found, mut positions, conversions) = (Found::default(), BTreeSet::new(), Diagnostics::default());
        for together in wanted.chunks(KEYS_TOGETHER) {
            if found.rows.len() >= limit {
                break;
            }
            let forms = together.iter().map(|wanted| match key {
                Some(serdes) => serdes.forms(plan, topic, wanted),
                None => Ok(text_forms(plan, wanted)),
            });
            let forms = forms.collect::<Result<Vec<_>, Fault>>()?;
            for (wanted, newest) in together.iter().zip(lookup.search(&forms).await?.complete()?) {
                // An unreadable record after the limit is no error.
                let Some(record) = newest.into_iter().next().filter(|_| found.rows.len() < limit) else { continue };
                // Several texts, such as `7` and `007`, can match the same integer key.
                if !positions.insert((record.partition, record.offset)) {
                    continue;
                }
                if found.warnings.is_empty() && reader.is_none() {
                    found.warnings.extend(match key_column {
                        KeyColumn::RecordKey => record.value.as_deref().and_then(key_field_warning),
                        KeyColumn::RecordKeyThenField => Some(ambiguous_key_column()),
                    });
                }
                let permit = self.registry_permit(reader.is_some()).await?;
                let row = row_of(topic, wanted.clone(), record, value, permit, conversions.clone()).await?;
                let Some(row) = row.and_then(|row| selection.apply(&row)) else { continue };
                if !self.budget.memory().add(&mut found.counted, row.iter().map(Value::weight).sum()) {
                    return Err(Fault::server(
                        "The server does not have enough memory for the result: specify fewer keys, or try again",
                    ));
                }
                found.rows.push(row);
            }
        }
        if found.rows.len() >= limit {
            lookup.ignore_misses();
        }
        let of_schema = reader.as_ref().map(|reader| reader.warnings()).unwrap_or_default();
        let warnings = [log.warnings(), of_schema, conversions.list(), found.warnings].concat();
        Ok(Found { is_miss: positions.is_empty() && limit > 0, warnings, ..found })
    }

    /// Plans a query over a topic, as if there were a table. `None` if it needs a scan. The caller may block.
    fn plan_lookup(
        &self,
        parsed: &Parsed,
        settings: &Settings,
        topic: &str,
        sample: &KeySample,
    ) -> Result<Option<Planned>, Fault> {
        let Statement::Query(query) = &parsed.statement else { return Ok(None) };
        let state = self.journal.state();
        let planner = Planner { catalog: &state.catalog, functions: &self.functions, settings, topics: None };
        let key = sample.keys.first().and_then(|(_, key)| MessageId::of(Side::Key, key, &[]));
        let declared = self.declared(&planner, &query.from.source, topic, Access::Lookup, key.as_ref())?;
        if declared.reader.as_ref().is_none_or(|reader| reader.message.is_none()) {
            return self.plan_over(&planner, parsed, query, topic, sample, declared);
        }
        // The values of a Protobuf file with several messages have the columns of a scan, and a scan answers the
        // queries that a lookup rejects, such as those for binary keys.
        let Some(message) = sample.value.as_ref().and_then(|value| MessageId::of(Side::Value, value, &[])) else {
            return Ok(None);
        };
        let access = Access::Scan(Some(&message));
        let mut declared = self.declared(&planner, &query.from.source, topic, access, key.as_ref())?;
        if let (Statement::CreateSource(create), Some(reader)) = (&mut declared.create.statement, &declared.reader) {
            let columns = Vec::from_iter(create.columns.iter_mut().filter(|column| column.role == ColumnRole::Value));
            let fields = columns.iter().map(|one| Field { name: one.name.clone(), sql_type: one.sql_type.clone() });
            let fields = reader.with_times(&Vec::from_iter(fields));
            columns.into_iter().zip(fields).for_each(|(column, field)| column.sql_type = field.sql_type);
        }
        Ok(self.plan_over(&planner, parsed, query, topic, sample, declared).ok().flatten())
    }

    fn plan_over(
        &self,
        planner: &Planner<'_>,
        parsed: &Parsed,
        query: &Query,
        topic: &str,
        sample: &KeySample,
        Declared { mut create, reader, key_wrapping }: Declared,
    ) -> Result<Option<Planned>, Fault> {
        let name = &query.from.source;
        let declare = |create: &Parsed| {
            let mut catalog = planner.catalog.clone();
            planner.plan(create, 0)?.apply(&mut catalog)?;
            let table =
                catalog.source(name).cloned().ok_or_else(|| Fault::server("the topic cannot be read as a table"))?;
            Ok::<_, Fault>((catalog, table))
        };
        let (mut catalog, mut table) = declare(&create)?;
        let is_unknown = |(_, name): (Option<String>, String)| name != ROWTIME && table.schema.find(&name).is_none();
        if !table.schema.is_key(KEY) || query.select_and_filter().flat_map(crate::planner::columns).any(is_unknown) {
            return Ok(None);
        }
        let key_columns = table.schema.key().cloned().collect();
        let wide = self.wide_key(&table)?;
        if let Some(wide) = &wide
            && let Statement::CreateSource(source) = &mut create.statement
        {
            for column in source.columns.iter_mut().filter(|column| column.role == ColumnRole::PrimaryKey) {
                column.sql_type.clone_from(&wide.sql_type);
            }
            (catalog, table) = declare(&create)?;
        }
        let functions = self.functions.with_rules(planner.settings.rules().for_plain_pull(true));
        let plan = Planner { catalog: &catalog, functions, ..*planner }.plan(&coerced(parsed, &table.schema), 0)?;
        let plan = plan.query.ok_or_else(|| Fault::server("a SELECT has no query"))?;
        let Coding { format, wrapping } = table.topic.key.clone();
        let layout =
            Layout { part: Part::Key, format, wrapping: key_wrapping.unwrap_or(wrapping), columns: key_columns };
        let key = self.key_serdes(topic, layout, wide).map_err(unfit)?;
        let Coding { format, wrapping } = table.topic.value.clone();
        let layout = Layout { part: Part::Value, format, wrapping, columns: table.schema.value().cloned().collect() };
        let has_wildcard = query.select.iter().any(|item| matches!(item, SelectItem::All { .. }));
        let value = match &reader {
            Some(reader) => RowSerde::resolving(&layout, self.schemas.clone(), reader, &layout.columns, has_wildcard),
            None => layout.serde(None),
        };
        let (value, log) = (Arc::new(value.map_err(unfit)?), Arc::new(ResultLog::new(&self.log)));
        let environment = Environment { functions, log: Arc::clone(&log) as _, ..self.environment(planner.settings) };
        let selection = Selection::new(&plan, &environment)?;
        let Some(filter) = &query.filter else { return Ok(None) };
        if let Some(key) = mismatched_struct(filter, &table.schema) {
            return Err(Fault::statement(format!("The key of {topic} is a {key}: specify exactly these fields")));
        }
        let Some(wanted) = keys(filter, &table.schema, functions) else { return Ok(None) };
        if wanted.len() > MAX_KEYS {
            return Err(Fault::statement(format!("A lookup in the topic {topic} accepts up to {MAX_KEYS} keys.")));
        }
        let is_ambiguous = reader.is_none() && sample.has_key_field;
        let key_column = if is_ambiguous { KeyColumn::RecordKeyThenField } else { KeyColumn::RecordKey };
        Ok(Some(Planned { columns: columns_of(&plan, &table), selection, log, wanted, key_column, key, value, reader }))
    }

    /// `None` for keys that are text. It may block.
    fn key_serdes(&self, topic: &str, layout: Layout, wide: Option<WideKey>) -> Result<Option<KeySerdes>, FormatError> {
        let Layout { part, format, wrapping, columns } = layout;
        let Some(schemas) = self.schemas.as_ref().filter(|_| format.name().infers_schema()) else { return Ok(None) };
        let subject = part.subject(topic);
        // Without an id, the serializer would register a schema of its own for the key.
        let serde = |id, columns| {
            let format = format.clone().with_subject(&subject).with_schema_id(id);
            Layout { part, format, wrapping, columns }.serde(self.schemas.clone())
        };
        let missing = || FormatError::Registry(format!("The schema registry has no subject {subject}"));
        let latest = serde(task::wait(schemas.latest(&subject))?.ok_or_else(missing)?.0, columns)?;
        let earlier = wide.into_iter().flat_map(|wide| wide.earlier).map(|(id, column)| serde(id, vec![column]));
        Ok(Some(KeySerdes { latest, earlier: earlier.collect::<Result<_, _>>()? }))
    }

    /// The key column, if earlier versions of the key schema have wider decimals. It may block.
    fn wide_key(&self, table: &Source) -> Result<Option<WideKey>, Fault> {
        let applies = table.topic.key.format.name() == FormatName::Avro
            && table.schema.key().any(|column| has_decimal(&column.sql_type));
        let Some(schemas) = self.registry.as_deref().filter(|_| applies) else { return Ok(None) };
        let versions = task::wait(Box::pin(schemas.key_schemas(&table.topic.name)))
            .map_err(|error| Fault::server(error.message))?;
        widen(table, &versions.ids(), schemas)
    }
}

/// A warning if a JSON value has a field `KEY`, which a scan would compare instead of the record key.
fn key_field_warning(value: &[u8]) -> Option<Diagnostic> {
    // Most values need not be parsed.
    if !value.windows(5).any(|text| text.eq_ignore_ascii_case(br#""key""#)) {
        return None;
    }
    let mut sample = Sample::default();
    sample.add(None, Some(value));
    sample.has_key_field().then(ambiguous_key_column)
}

fn ambiguous_key_column() -> Diagnostic {
    Diagnostic::warning("ambiguous_name", KEY, "The query compares the record key, not the value's field KEY")
        .with_remedy("In a query that names other fields, KEY is the field and ROWKEY is the record key")
}

/// The row of a record, unless its key was deleted.
async fn row_of(
    topic: &str,
    key: Key,
    record: ConsumerRecord,
    value: &Arc<RowSerde>,
    permit: Option<OwnedSemaphorePermit>,
    conversions: Diagnostics,
) -> Result<Option<ViewRow>, Fault> {
    if record.value.is_none() {
        return Ok(None);
    }
    let (value, name, timestamp_ms) = (Arc::clone(value), topic.to_owned(), record.timestamp_ms);
    // The schema of the record may have to be fetched.
    let read = move || {
        let _permit = permit;
        conversions.sync_scope(|| value.deserialize_with_headers(&name, &record.headers, record.value.as_deref()))
    };
    let row = task::blocking("row", read).await;
    let row = row.map_err(|error| Fault::server(format!("The latest record for the key cannot be read: {error}")))?;
    Ok(row.map(|row| ViewRow { key, window: None, row, timestamp_ms }))
}

fn unfit(error: FormatError) -> Fault {
    Fault::statement(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::key_field_warning;

    #[test]
    fn only_a_top_level_key_field_is_ambiguous() {
        assert_eq!(key_field_warning(br#"{"n":1,"Key":"b"}"#).unwrap().code, "ambiguous_name");
        for value in [r#"{"n":1}"#, r#"{"n":"key"}"#, r#"{"n":{"key":1}}"#] {
            assert_eq!(key_field_warning(value.as_bytes()), None, "{value}");
        }
    }
}
