//! `CREATE … AS SELECT` and `INSERT INTO … SELECT`: queries that write to a topic.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::query::{Analysis, Target, widens};
use super::step::{Operation, Step, named};
use super::with::{With, check_timestamp, text};
use super::{NewSchema, NewTopic, Plan, Planner, QueryPlan, upgrade};
use crate::ast::{CreateAs, Expression, Properties, Query, SourceKind};
use crate::catalog::schema::quoted;
use crate::catalog::{
    Change, Coding, QueryEntry, QueryKind, Schema, Source, StatementError, TimestampColumn, Topic, kind_name,
};
use crate::formats::{Format, FormatName, Layout, Part};
use crate::value::Value;

const PREFIXES: [&str; 4] = ["INSERTQUERY_", "CTAS_", "CSAS_", "CST_"];

fn refuse<T>(cause: impl Into<String>) -> Result<T, StatementError> {
    Err(StatementError::new(cause))
}

fn write(input: Step, name: &str, topic: &Topic, timestamp: Option<TimestampColumn>) -> Arc<Step> {
    let (kind, schema, key, window) = (input.kind, input.schema.clone(), topic.key.clone(), input.window);
    let operation = Operation::Sink { input: Box::new(input), topic: Box::new(topic.clone()), timestamp };
    Arc::new(Step { name: named(&[name]), kind, schema, key, window, operation })
}

fn sources(analysis: &Analysis<'_>) -> BTreeSet<String> {
    analysis.relations.all().iter().map(|relation| relation.source.name.clone()).collect()
}

/// The formats of a new topic: those of the clause, or else those of the first source.
fn layouts(
    planner: &Planner<'_>,
    create: &CreateAs,
    first: &Source,
    schema: &Schema,
    wraps: Option<bool>,
) -> Result<(Layout, Layout), StatementError> {
    let (properties, name) = (&create.properties, &create.name);
    let has_no_key = matches!(create.query.partition_by.as_slice(), [Expression::Literal(Value::Null)]);
    let named = Format::of(Part::Key, properties, None, name)?;
    let key = if has_no_key {
        if named.is_some_and(|format| format.name() != FormatName::None) {
            return refuse("The result has no key column, so it cannot have a key format.");
        }
        Format::from(FormatName::None)
    } else {
        let inherited = first.topic.key.format.name();
        let is_none = named.is_none() && inherited == FormatName::None && schema.key().next().is_some();
        let default = if is_none { planner.settings.key_format()? } else { inherited };
        let format = Format::of(Part::Key, properties, Some(default), name)?.unwrap_or_else(|| default.into());
        format.inheriting(&first.topic.key.format)
    };
    let default = first.topic.value.format.name();
    let value = Format::of(Part::Value, properties, Some(default), name)?.unwrap_or_else(|| default.into());
    let value = value.inheriting(&first.topic.value.format);
    let key = Layout::of_key(key, schema.key().cloned().collect());
    let value =
        Layout::of_value(value, schema.value().cloned().collect(), wraps, planner.settings.wraps_single_values())?;
    Ok((key, value))
}

fn new_topic(
    planner: &Planner<'_>,
    create: &CreateAs,
    with: &With,
    name: &str,
    first: &Source,
) -> Result<Option<NewTopic>, StatementError> {
    let Some(topics) = planner.topics else { return Ok(None) };
    let of_source = topics.get(&first.topic.name);
    let partitions = with.partitions.or_else(|| planner.settings.number("ksql.sink.partitions"));
    let replicas = with.replicas.or_else(|| planner.settings.number("ksql.sink.replicas"));
    let Some(partitions) = partitions.or(of_source.map(|topic| topic.partitions)) else {
        return refuse(format!("The source topic no longer exists: specify PARTITIONS for {name} in the WITH clause."));
    };
    let window = create.query.window;
    let policy = match (create.kind, window) {
        (SourceKind::Stream, _) => "delete",
        (SourceKind::Table, Some(_)) => "compact,delete",
        (SourceKind::Table, None) => "compact",
    };
    if policy == "compact" && with.retention_ms.is_some() {
        return refuse(
            "RETENTION_MS applies only to streams and windowed tables: other tables keep the latest row for each key.",
        );
    }
    let mut configs = BTreeMap::from([("cleanup.policy".to_owned(), policy.to_owned())]);
    let of_window =
        window.and_then(|window| window.retention).and_then(|retention| i64::try_from(retention.as_millis()).ok());
    if let Some(retention) = with.retention_ms.max(of_window) {
        configs.insert("retention.ms".to_owned(), retention.to_string());
    }
    let replicas = replicas.or(of_source.map(|topic| topic.replicas));
    Ok(Some(NewTopic { name: name.to_owned(), partitions, replicas, configs }))
}

/// Plans `CREATE … AS SELECT`.
pub(super) fn create_as(
    planner: &Planner<'_>,
    create: &CreateAs,
    text: &str,
    number: u64,
) -> Result<Plan, StatementError> {
    let (tools, name) = (planner.tools(), &create.name);
    let with = With::read(&create.properties, false)?;
    let analysis = Analysis::new(&tools, planner.catalog, &create.query, Some(Target { name, schema: None }))?;
    let result = analysis.steps()?;
    check_kind(create.kind, result.kind)?;
    let existing = planner.catalog.source(name);
    if let Some(existing) = existing
        && !create.or_replace
    {
        let (kind, found) = (kind_name(create.kind), kind_name(existing.kind));
        // ksqlDB's Java client recognizes the notice of `IF NOT EXISTS` by the prefix "Cannot add".
        if create.if_not_exists {
            return Ok(Plan::message(format!(
                "Cannot add {kind} {}: its name is taken by an existing {found}.",
                quoted(name)
            )));
        }
        return refuse(format!("Cannot add {kind} '{name}': its name is taken by an existing {found}"));
    }
    let Some(first) = analysis.relations.all().first() else { return refuse("A query requires a source.") };
    check_timestamp(with.timestamp.as_ref(), &result.schema)?;
    let (key, value) = layouts(planner, create, &first.source, &result.schema, with.wraps_single_value)?;
    tools.check_layouts([&key, &value])?;
    let topic = Topic {
        name: with.topic.clone().unwrap_or_else(|| format!("{}{name}", planner.settings.topic_prefix())),
        key: Coding { format: key.format.clone(), wrapping: key.wrapping },
        value: Coding { format: value.format.clone(), wrapping: value.wrapping },
        window: result.window,
    };
    let new_topic = new_topic(planner, create, &with, &topic.name, &first.source)?;
    let source = Source {
        name: name.clone(),
        kind: create.kind,
        schema: result.schema.clone(),
        topic: topic.clone(),
        timestamp: with.timestamp.clone(),
        is_query_result: true,
        is_read_only: false,
        text: text.to_owned(),
    };
    let mut steps = write(result, name, &topic, with.timestamp);
    let id = query_id(planner, create, number, &steps)?;
    let replaced = planner.catalog.writers(name).find_map(|id| Some(&*planner.catalog.queries().get(id)?.steps));
    if let Some(replaced) = replaced {
        // Stored commands must replay, including those that only an earlier release accepted.
        if planner.topics.is_some() {
            upgrade::check_subtraction(replaced, &steps)?;
        }
        upgrade::inherit_filters(replaced, Arc::make_mut(&mut steps));
    }
    let change = Change::Create { source: Box::new(source), or_replace: create.or_replace, if_not_exists: false };
    planner.catalog.clone().apply(&change)?;
    let schemas =
        [key, value].into_iter().filter(|layout| layout.format.name().infers_schema() && !layout.columns.is_empty());
    let schemas =
        schemas.map(|layout| NewSchema { topic: topic.name.clone(), layout, keeps_existing: false }).collect();
    let entry = QueryEntry::new(QueryKind::CreateAs, sources(&analysis), Some(name), &steps);
    let query = QueryPlan { id, entry: Some(entry), steps, limit: None };
    Ok(Plan { topic: new_topic, schemas, query: Some(query), ..Plan::change(change) })
}

fn check_kind(wanted: SourceKind, got: SourceKind) -> Result<(), StatementError> {
    if wanted == got {
        return Ok(());
    }
    let got = kind_name(got).to_uppercase();
    refuse(format!("The SELECT produces a {got}: use CREATE {got} … AS SELECT."))
}

/// A query that takes the place of another one keeps its id.
fn query_id(planner: &Planner<'_>, create: &CreateAs, number: u64, steps: &Step) -> Result<String, StatementError> {
    let writers: Vec<&str> = planner.catalog.writers(&create.name).collect();
    match writers.as_slice() {
        [] => {
            let prefix = if create.kind == SourceKind::Table { "CTAS" } else { "CSAS" };
            Ok(format!("{prefix}_{}_{number}", create.name.to_uppercase()))
        }
        [only] => {
            if let Some(old) = planner.catalog.queries().get(*only) {
                upgrade::check(&old.steps, steps)?;
            }
            Ok((*only).to_owned())
        }
        several => refuse(format!(
            "{} cannot be replaced because multiple queries write to it: {}",
            quoted(&create.name),
            several.join(", ")
        )),
    }
}

/// Plans `INSERT INTO … SELECT`.
pub(super) fn insert_into(
    planner: &Planner<'_>,
    target: &str,
    properties: &Properties,
    query: &Query,
    number: u64,
) -> Result<Plan, StatementError> {
    let tools = planner.tools();
    let Some(sink) = planner.catalog.source(target) else {
        return refuse(format!("Stream or table {} does not exist.", quoted(target)));
    };
    if sink.kind == SourceKind::Table {
        return refuse(format!("INSERT INTO requires a stream, but {target} is a table."));
    }
    if sink.schema.headers().next().is_some() {
        return refuse(format!("{target} has header columns, which queries cannot write."));
    }
    let analysis =
        Analysis::new(&tools, planner.catalog, query, Some(Target { name: target, schema: Some(&sink.schema) }))?;
    let result = analysis.steps()?;
    if result.kind != sink.kind {
        let (have, got) = (kind_name(sink.kind).to_uppercase(), kind_name(result.kind).to_uppercase());
        return refuse(format!("{target} is a {have}, but the SELECT produces a {got}."));
    }
    check_schema(&result.schema, &sink.schema)?;
    if sink.is_read_only {
        return refuse(format!("The {} {target} was created with SOURCE, so it is read-only.", kind_name(sink.kind)));
    }
    let id = match text(properties, "QUERY_ID") {
        Some(id) => own_id(planner, &id)?,
        None => format!("INSERTQUERY_{number}"),
    };
    let steps = write(result, target, &sink.topic, sink.timestamp.clone());
    let entry = QueryEntry::new(QueryKind::Insert, sources(&analysis), Some(target), &steps);
    Ok(Plan { query: Some(QueryPlan { id, entry: Some(entry), steps, limit: None }), ..Plan::default() })
}

/// The id that a statement gives its query.
fn own_id(planner: &Planner<'_>, id: &str) -> Result<String, StatementError> {
    let id = id.to_uppercase();
    if PREFIXES.iter().any(|prefix| id.starts_with(prefix)) {
        return refuse(format!(
            "QUERY_ID cannot begin with {}, as '{id}' does: these IDs are reserved for the server.",
            PREFIXES.join(", ")
        ));
    }
    if id.is_empty() || !id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
        return refuse(format!("QUERY_ID may contain only letters, digits and '_', but is '{id}'."));
    }
    if planner.catalog.queries().contains_key(&id) {
        return refuse(format!("Another query has the ID '{id}'. Choose a different QUERY_ID."));
    }
    Ok(id)
}

fn check_schema(result: &Schema, sink: &Schema) -> Result<(), StatementError> {
    let fits = result.columns().len() == sink.columns().len()
        && result.columns().iter().zip(sink.columns()).all(|(result, sink)| {
            result.field.name == sink.field.name
                && result.place == sink.place
                && widens(&result.field.sql_type, &sink.field.sql_type)
        });
    if fits {
        return Ok(());
    }
    refuse(format!("The columns of the SELECT do not match those of the stream.\nSELECT: {result}\nStream: {sink}"))
}
