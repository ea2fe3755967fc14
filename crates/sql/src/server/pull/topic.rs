//! Look-ups in a topic that no stream or table declares: `SELECT * FROM orders WHERE key = '4711';`
//!
//! ```text
//!   topic ── schema registry ── CREATE TABLE that no catalog gets ── keys of WHERE ── the brokers' index by key ── rows
//! ```
//! The column `KEY` has the key. A value has the columns of its schema, or the column `VALUE` with its text.
//! If no record has any of the keys, and the latest JSON value has a field `KEY`, the query scans for that field.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_client::ConsumerRecord;
use ottla_client::rights::{Actor, Operation};
use ottla_connect_api::{SchemaStore, StoredSchema};
use ottla_env::diagnostic::{Diagnostic, Diagnostics};
use ottla_env::task;
use ottla_http::Counted;
use ottla_registry_client::KeySchemas;
use ottla_schemas::SchemaType;
use tokio::sync::{OwnedSemaphorePermit, mpsc};

use super::decimals::{WideKey, has_decimal, widen};
use super::encodings::{Encodings, KeySerdes, Missing};
use super::keys::{coerced, keys, mismatched_struct};
use super::{Asked, MAX_WAITING, columns_of};
use crate::ast::{
    ColumnDefinition, ColumnRole, CreateSource, Parsed, Properties, Query, SelectItem, SourceKind, Statement,
};
use crate::catalog::schema::ROWTIME;
use crate::catalog::{Change, Coding, Source};
use crate::causes::Causes;
use crate::formats::{Access, FormatError, FormatName, Layout, Part, ReaderSchema, RowSerde};
use crate::functions::Rules;
use crate::parser::spellings;
use crate::planner::{Plan, Planner, Settings};
use crate::scan::{KEY, ROWKEY, Sample, VALUE};
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::log::ResultLog;
use crate::server::metastore::Metastore;
use crate::server::rest::{Item, Rows};
use crate::server::waiting;
use crate::topology::{Environment, Key, Selection, ViewRow};
use crate::types::SqlType;
use crate::value::Value;

/// The most keys of a query.
const MAX_KEYS: usize = 1_000;
/// Number of keys whose records are in memory at the same time.
const KEYS_TOGETHER: usize = 64;

/// A topic as a table, with the plan of a query over it.
struct Planned {
    table: Arc<Source>,
    plan: Plan,
    /// `None` for keys that are text.
    key: Option<KeySerdes>,
    value: RowSerde,
    reader: Option<Arc<ReaderSchema>>,
}

impl Engine {
    /// The topic that a name in a statement means: in upper case, in lower case, or else as it was typed. Also returns
    /// a warning if another topic may have been meant.
    pub(super) async fn topic_of(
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
        let settings = self.settings(asked.session);
        let (engine, state, name) = (Arc::clone(self), self.journal.state(), query.from.source.clone());
        let (parsed, of_statement, of_topic) = (asked.parsed.clone(), settings.clone(), topic.clone());
        let permit = self.registry_permit(self.schemas.is_some()).await?;
        let planned = move || {
            let _permit = permit;
            engine.plan_over(&state, &parsed, &of_statement, &name, &of_topic)
        };
        let Some(Planned { table, plan, key, value, reader }) = task::blocking("topic as a table", planned).await?
        else {
            return Ok(None);
        };
        let plan = plan.query.ok_or_else(|| Fault::server("a SELECT has no query"))?;
        let columns = columns_of(&plan, &table);
        let log = Arc::new(ResultLog::new(&self.log));
        let functions = self.functions.with_rules(Rules::Standard);
        let selection = Selection::new(
            &plan,
            &Environment { functions, log: Arc::clone(&log) as _, ..self.environment(&settings) },
        )?;
        if let Some(key) = query.filter.as_ref().and_then(|filter| mismatched_struct(filter, &table.schema)) {
            return Err(Fault::statement(format!("The key of {topic} is a {key}: specify exactly these fields")));
        }
        let wanted = query.filter.as_ref().and_then(|filter| keys(filter, &table.schema, self));
        let Some(wanted) = wanted else { return Ok(None) };
        if wanted.len() > MAX_KEYS {
            return Err(Fault::statement(format!("A lookup in the topic {topic} accepts up to {MAX_KEYS} keys.")));
        }
        let limit = usize::try_from(query.limit.unwrap_or(u64::MAX)).unwrap_or(usize::MAX);
        let (value, conversions) = (Arc::new(value), Diagnostics::default());
        let encodings = match key {
            Some(serdes) => Encodings::Subject(Box::new(serdes), Box::pin(self.key_schemas(&topic)).await?),
            None => Encodings::Text,
        };
        let (mut rows, mut counted, mut missing) = (Vec::new(), Counted::default(), 0);
        let (mut positions, mut ambiguity) = (BTreeSet::new(), None::<Diagnostic>);
        for together in wanted.chunks(KEYS_TOGETHER) {
            if rows.len() >= limit {
                break;
            }
            for (wanted, newest) in together.iter().zip(encodings.newest(&self.keys, &topic, together).await?) {
                // An unreadable record after the limit is no error.
                if rows.len() >= limit {
                    break;
                }
                let Some(record) = newest.into_iter().next() else {
                    missing += 1;
                    continue;
                };
                // Several texts, such as `7` and `007`, can match the same integer key.
                if !positions.insert((record.partition, record.offset)) {
                    continue;
                }
                if ambiguity.is_none() && table.topic.value.format.name() == FormatName::Kafka {
                    ambiguity = record.value.as_deref().and_then(key_field_warning);
                }
                let permit = self.registry_permit(table.topic.value.format.name().infers_schema()).await?;
                let found = row_of(&topic, wanted.clone(), record, &value, permit, conversions.clone()).await?;
                let Some(row) = found.and_then(|found| selection.apply(&found)) else { continue };
                if !self.budget.memory().add(&mut counted, row.iter().map(Value::weight).sum()) {
                    return Err(Fault::server(
                        "The server does not have enough memory for the result: specify fewer keys, or try again",
                    ));
                }
                rows.push(row);
            }
        }
        let missing = match missing {
            _ if rows.len() >= limit => Missing::None,
            0 => Missing::None,
            count if count < wanted.len() => Missing::Some,
            _ => Missing::All,
        };
        let mut warnings = Vec::from_iter(ambiguity);
        if missing != Missing::All {
            warnings.extend(self.compaction_warning(&topic, true).await);
        } else if table.topic.value.format.name() == FormatName::Kafka {
            let (has_key_field, open_transaction) = Box::pin(self.explain_miss(&topic)).await?;
            if has_key_field {
                return Ok(None);
            }
            warnings.extend(open_transaction);
        }
        encodings.check(&self.keys, &topic, missing).await?;
        let scope = if self.schemas.is_some() { encodings.warning(&self.keys, &topic, missing).await } else { None };
        let of_schema = reader.map(|reader| reader.warnings()).unwrap_or_default();
        let warnings = [Vec::from_iter(scope), log.warnings(), of_schema, conversions.list(), warnings].concat();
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
        Ok(Some(Rows::new(columns, warnings, items)))
    }

    /// All versions of a topic's key schema.
    async fn key_schemas(&self, topic: &str) -> Result<Arc<KeySchemas>, Fault> {
        let registry = crate::registry::client(&self.config.properties).map_err(|error| Fault::server(error.0))?;
        let registry = registry.ok_or_else(|| Fault::server("ksql.schema.registry.url is not set"))?;
        registry.key_schemas(topic).await.map_err(|error| Fault::server(error.0))
    }

    /// Plans a query over a topic, as if there were a table. The caller may block.
    fn plan_over(
        &self,
        state: &Metastore,
        parsed: &Parsed,
        settings: &Settings,
        name: &str,
        topic: &str,
    ) -> Result<Option<Planned>, Fault> {
        let planner = Planner { catalog: &state.catalog, functions: &self.functions, settings, topics: None };
        let (mut create, reader) = self.declared(&planner, name, topic, Access::Lookup)?;
        // Only a scan samples the records, which tell the message type.
        if reader.as_ref().is_some_and(|reader| reader.message.is_some()) {
            return Ok(None);
        }
        let declare = |create: &Parsed| {
            let mut catalog = state.catalog.clone();
            planner.plan(create, 0)?.apply(&mut catalog)?;
            let table =
                catalog.source(name).cloned().ok_or_else(|| Fault::server("the topic cannot be read as a table"))?;
            Ok::<_, Fault>((catalog, table))
        };
        let (mut catalog, mut table) = declare(&create)?;
        let is_unknown = |(_, name): (Option<String>, String)| name != ROWTIME && table.schema.find(&name).is_none();
        if let Statement::Query(query) = &parsed.statement
            && (!table.schema.is_key(KEY)
                || query.select_and_filter().flat_map(crate::planner::columns).any(is_unknown))
        {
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
        let functions = self.functions.with_rules(Rules::Standard);
        let plan = Planner { catalog: &catalog, functions, ..planner }.plan(&coerced(parsed, &table.schema), 0)?;
        let serde = |part: Part, coding: &Coding, columns, id: Option<i32>| {
            let subject = part.subject(topic);
            let mut format = coding.format.clone().with_subject(&subject);
            // Without an id, the serializer would register a schema of its own for the key.
            if let Some(id) = id {
                format = format.with_schema_id(id);
            } else if let Some(schemas) = self.schemas.as_ref().filter(|_| part == Part::Key) {
                let missing = || FormatError::Registry(format!("The schema registry has no subject {subject}"));
                format = format.with_schema_id(task::wait(schemas.latest(&subject))?.ok_or_else(missing)?.0);
            }
            Layout { part, format, wrapping: coding.wrapping, columns }.serde(self.schemas.clone())
        };
        let has_text = table.topic.key.format.name() == FormatName::Kafka;
        let key = if has_text {
            None
        } else {
            let latest = serde(Part::Key, &table.topic.key, key_columns, None).map_err(unfit)?;
            let earlier = wide.into_iter().flat_map(|wide| wide.earlier);
            let earlier = earlier.map(|(id, column)| serde(Part::Key, &table.topic.key, vec![column], Some(id)));
            Some(KeySerdes { latest, earlier: earlier.collect::<Result<Vec<_>, _>>().map_err(unfit)? })
        };
        let columns = table.schema.value().cloned().collect();
        let coding = &table.topic.value;
        let value = match (&reader, &parsed.statement) {
            (Some(reader), Statement::Query(query)) => {
                let has_wildcard = query.select.iter().any(|item| matches!(item, SelectItem::All { .. }));
                let layout =
                    Layout { part: Part::Value, format: coding.format.clone(), wrapping: coding.wrapping, columns };
                RowSerde::resolving(&layout, self.schemas.clone(), reader, &layout.columns, has_wildcard)
            }
            _ => serde(Part::Value, coding, columns, None),
        };
        Ok(Some(Planned { table, plan, key, value: value.map_err(unfit)?, reader }))
    }

    /// A topic as a table, with the columns of its schemas. The caller may block.
    pub(super) fn topic_source(
        &self,
        settings: &Settings,
        name: &str,
        topic: &str,
        access: Access<'_>,
    ) -> Result<(Source, Option<Arc<ReaderSchema>>), Fault> {
        let state = self.journal.state();
        let planner = Planner { catalog: &state.catalog, functions: &self.functions, settings, topics: None };
        let (create, reader) = self.declared(&planner, name, topic, access)?;
        match planner.plan(&create, 0)?.change {
            Some(Change::Create { source, .. }) => Ok((Source::clone(&source), reader)),
            _ => Err(Fault::server("the topic cannot be read as a table")),
        }
    }

    /// The key column, if earlier versions of the key schema have wider decimals. It may block.
    fn wide_key(&self, table: &Source) -> Result<Option<WideKey>, Fault> {
        let applies = table.topic.key.format.name() == FormatName::Avro
            && table.schema.key().any(|column| has_decimal(&column.sql_type));
        let Some(schemas) = self.schemas.as_deref().filter(|_| applies) else { return Ok(None) };
        let versions = task::wait(Box::pin(self.key_schemas(&table.topic.name)))?;
        widen(table, &versions.ids(), schemas)
    }

    /// The `CREATE TABLE` of a topic, with the columns that the schema registry has, and the schema of its values.
    fn declared(
        &self,
        planner: &Planner<'_>,
        name: &str,
        topic: &str,
        access: Access<'_>,
    ) -> Result<(Parsed, Option<Arc<ReaderSchema>>), Fault> {
        let mut properties = Properties::from([("KAFKA_TOPIC".to_owned(), Value::string(topic))]);
        let (mut columns, mut of_values) = (Vec::new(), None);
        for (part, property, column, role) in [
            (Part::Key, "KEY_FORMAT", KEY, ColumnRole::PrimaryKey),
            (Part::Value, "VALUE_FORMAT", VALUE, ColumnRole::Value),
        ] {
            let latest = latest_schema(self.schemas.as_deref(), part, topic)?;
            let format = latest.as_ref().map(|(format, _)| *format);
            if part == Part::Value {
                of_values = latest;
            }
            properties.insert(property.to_owned(), Value::string(format.unwrap_or(FormatName::Kafka).name()));
            if format.is_none() {
                columns.push(ColumnDefinition { name: column.to_owned(), sql_type: SqlType::String, role });
            }
        }
        let refused = |error: &dyn std::fmt::Display| {
            Fault::statement(format!(
                "Cannot infer the columns of the topic {topic}. Declare it with CREATE STREAM. {error}"
            ))
        };
        let reader = match of_values.zip(self.schemas.as_deref()) {
            Some(((format, stored), registry)) => {
                ReaderSchema::new(format, stored, access, registry).map_err(|error| refused(&error))?
            }
            None => None,
        };
        let is_unwrapped = reader.as_ref().is_some_and(|reader| reader.is_unwrapped);
        if is_unwrapped {
            properties.insert("WRAP_SINGLE_VALUE".to_owned(), Value::string("false"));
        }
        if let Some((message, _)) = reader.as_ref().and_then(|reader| reader.message.as_ref()) {
            properties.insert("VALUE_SCHEMA_FULL_NAME".to_owned(), Value::string(message));
        }
        let create = CreateSource {
            kind: SourceKind::Table,
            or_replace: false,
            if_not_exists: false,
            is_source: false,
            name: name.to_owned(),
            columns,
            properties,
        };
        let mut parsed = Parsed { statement: Statement::CreateSource(create), text: String::new() };
        if let Some(schemas) = &self.schemas {
            parsed = planner.complete(parsed, &**schemas).map_err(|error| refused(&error))?;
        }
        if let Statement::CreateSource(create) = &mut parsed.statement {
            let is_taken = create.columns.iter().any(|column| column.role == ColumnRole::Value && column.name == KEY);
            let name = if is_taken { ROWKEY } else { KEY };
            // The schema of a single value has no name for it.
            let key = create.columns.iter_mut().find(|column| column.role == ColumnRole::PrimaryKey);
            key.into_iter().for_each(|column| name.clone_into(&mut column.name));
            for column in create.columns.iter_mut().filter(|column| is_unwrapped && column.role == ColumnRole::Value) {
                VALUE.clone_into(&mut column.name);
            }
        }
        Ok((parsed, reader))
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
    sample.has_key_field().then(|| {
        Diagnostic::warning("ambiguous_name", KEY, "The query compares the record key, not the value's field KEY")
            .with_remedy("In a query that names other fields, KEY is the field and ROWKEY is the record key")
    })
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

/// A topic's latest schema for keys or values with its format, if there is one.
fn latest_schema(
    schemas: Option<&dyn SchemaStore>,
    part: Part,
    topic: &str,
) -> Result<Option<(FormatName, StoredSchema)>, Fault> {
    let Some(schemas) = schemas else { return Ok(None) };
    let latest = task::wait(schemas.latest(&part.subject(topic))).map_err(|error| Fault::server(error.0))?;
    Ok(latest.map(|(_, stored)| match stored.0 {
        SchemaType::Avro => (FormatName::Avro, stored),
        SchemaType::Json => (FormatName::JsonSr, stored),
        SchemaType::Protobuf => (FormatName::Protobuf, stored),
    }))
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
