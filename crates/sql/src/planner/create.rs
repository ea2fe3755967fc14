//! `CREATE STREAM` and `CREATE TABLE` with columns, and `ALTER`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::build::{select, source};
use super::step::named;
use super::walk::column;
use super::with::{With, check_timestamp};
use super::{NewSchema, NewTopic, Plan, Planner, QueryPlan, TopicDescription};
use crate::ast::{ColumnDefinition, ColumnRole, CreateSource, SourceKind};
use crate::catalog::schema::{HEADERS_TYPE, is_system_column, quoted};
use crate::catalog::{
    Change, Coding, Column, Place, QueryEntry, QueryKind, Schema, Source, StatementError, Topic, kind_name,
};
use crate::formats::{Format, Layout, Part, Wrapping};
use crate::types::{Field, SqlType};

fn refuse<T>(cause: impl Into<String>) -> Result<T, StatementError> {
    Err(StatementError::new(cause))
}

/// Checks the columns of a statement.
fn schema(kind: SourceKind, columns: &[ColumnDefinition]) -> Result<Schema, StatementError> {
    if columns.is_empty() {
        return refuse("The statement requires columns, or a format with a schema in the schema registry.");
    }
    let mut list = Vec::with_capacity(columns.len());
    for ColumnDefinition { name, sql_type, role } in columns {
        if is_system_column(name) {
            return refuse(format!("`{name}` is a reserved name: rename the column."));
        }
        if columns.iter().filter(|other| other.name == *name).count() > 1 {
            return refuse(format!("Two columns are named {}.", quoted(name)));
        }
        let place = match (role, kind) {
            (ColumnRole::Value, _) => Place::Value,
            (ColumnRole::Key, SourceKind::Stream) | (ColumnRole::PrimaryKey, SourceKind::Table) => Place::Key,
            (ColumnRole::Key, SourceKind::Table) => {
                return refuse(format!(
                    "Column {}: KEY is allowed only in a stream. Use PRIMARY KEY for a table.",
                    quoted(name)
                ));
            }
            (ColumnRole::PrimaryKey, SourceKind::Stream) => {
                return refuse(format!(
                    "Column {}: PRIMARY KEY is allowed only in a table. Use KEY for a stream.",
                    quoted(name)
                ));
            }
            (ColumnRole::Headers, _) if *sql_type != *HEADERS_TYPE => {
                return refuse(format!("A HEADERS column must have type {}, not {sql_type}.", *HEADERS_TYPE));
            }
            (ColumnRole::Header(key), _) if *sql_type != SqlType::Bytes => {
                return refuse(format!("A HEADER('{key}') column must have type BYTES, not {sql_type}."));
            }
            (ColumnRole::Headers, _) => Place::Headers,
            (ColumnRole::Header(key), _) => Place::Header(key.as_str().into()),
        };
        if place.is_header() && list.iter().any(|other: &Column| other.place == place || other.place == Place::Headers)
        {
            return refuse(match &place {
                Place::Header(key) => format!("Header '{key}' is already read by another column."),
                _ => "Another column already reads all headers.".to_owned(),
            });
        }
        list.push(Column { field: Field { name: name.clone(), sql_type: sql_type.clone() }, place });
    }
    Schema::declare(list)
        .map_err(|twice| StatementError::new(format!("Two columns are named {}.", quoted(&twice.field.name))))
}

/// The formats of a topic with columns.
fn topic(
    planner: &Planner<'_>,
    create: &CreateSource,
    with: &With,
    schema: &Schema,
) -> Result<(Topic, Vec<NewSchema>), StatementError> {
    let settings = planner.settings;
    let format = |part: Part, default, property: &str, config: &str| {
        Format::of(part, &create.properties, default, &create.name)?.ok_or_else(|| {
            StatementError::new(format!("No format is given. Add {property} to WITH, or set '{config}'."))
        })
    };
    let key = format(Part::Key, Some(settings.key_format()?), "KEY_FORMAT", "ksql.persistence.default.format.key")?;
    let value = format(Part::Value, settings.value_format()?, "VALUE_FORMAT", "ksql.persistence.default.format.value")?;
    let key = Layout::of_key(key, schema.key().cloned().collect());
    let value = Layout::of_value(
        value,
        schema.value().cloned().collect(),
        with.wraps_single_value,
        settings.wraps_single_values(),
    )?;
    let name = with.topic.clone().unwrap_or_default();
    let topic = Topic {
        name: name.clone(),
        key: Coding { format: key.format.clone(), wrapping: key.wrapping },
        value: Coding { format: value.format.clone(), wrapping: value.wrapping },
        window: with.window,
    };
    if topic.window.is_some() && key.columns.is_empty() {
        return refuse(
            "WINDOW_TYPE requires a KEY or PRIMARY KEY column, because the window is stored in the record key.",
        );
    }
    let schemas =
        [key, value].into_iter().map(|layout| NewSchema { topic: name.clone(), layout, keeps_existing: true });
    Ok((topic, schemas.collect()))
}

/// The topic that a statement creates, if there is none.
fn new_topic(planner: &Planner<'_>, kind: SourceKind, with: &With) -> Result<Option<NewTopic>, StatementError> {
    let Some(name) = with.topic.clone() else { return Ok(None) };
    let known: Option<&TopicDescription> = planner.topics.and_then(|topics| topics.get(&name));
    let partitions = match (known, with.partitions) {
        (Some(_), _) => return Ok(None),
        (None, Some(partitions)) => partitions,
        (None, None) if planner.topics.is_none() => return Ok(None),
        (None, None) => {
            return refuse(format!("Topic '{name}' does not exist. To create it, add PARTITIONS to the WITH clause."));
        }
    };
    let policy = if kind == SourceKind::Table { "compact" } else { "delete" };
    let mut configs = BTreeMap::from([("cleanup.policy".to_owned(), policy.to_owned())]);
    match (kind, with.retention_ms) {
        (SourceKind::Table, Some(_)) => {
            return refuse(
                "RETENTION_MS applies only to streams and windowed tables: other tables keep the latest row for each key.",
            );
        }
        (SourceKind::Stream, Some(retention)) => {
            configs.insert("retention.ms".to_owned(), retention.to_string());
        }
        _ => {}
    }
    Ok(Some(NewTopic { name, partitions, replicas: with.replicas, configs }))
}

/// Plans `CREATE STREAM` and `CREATE TABLE` with columns.
pub(super) fn plan(
    planner: &Planner<'_>,
    create: &CreateSource,
    text: &str,
    number: u64,
) -> Result<Plan, StatementError> {
    let kind = kind_name(create.kind);
    let name = &create.name;
    let with = With::read(&create.properties, true)?;
    let schema = schema(create.kind, &create.columns)?;
    let existing = planner.catalog.source(name);
    if let Some(existing) = existing
        && !create.or_replace
        && !create.if_not_exists
    {
        let found = kind_name(existing.kind);
        return refuse(format!("Cannot add {kind} '{name}': its name is taken by an existing {found}"));
    }
    if create.kind == SourceKind::Table && schema.key().next().is_none() {
        return refuse("A table requires a PRIMARY KEY column.");
    }
    if create.or_replace && (create.is_source || existing.is_some_and(|existing| existing.is_read_only)) {
        return refuse(format!(
            "Cannot add {kind} '{name}': a stream or table created with SOURCE cannot be replaced. DROP it first."
        ));
    }
    let new_topic = new_topic(planner, create.kind, &with)?;
    check_timestamp(with.timestamp.as_ref(), &schema)?;
    let (topic, schemas) = topic(planner, create, &with, &schema)?;
    planner.tools().check_layouts(schemas.iter().map(|schema| &schema.layout))?;
    let source = Source {
        name: name.clone(),
        kind: create.kind,
        schema,
        topic,
        timestamp: with.timestamp,
        is_query_result: false,
        is_read_only: create.is_source,
        text: text.to_owned(),
    };
    let query = match (create.is_source, create.kind) {
        (true, SourceKind::Table) if existing.is_none() => Some(materialize(planner, &source, number)?),
        _ => None,
    };
    let change =
        Change::Create { source: Box::new(source), or_replace: create.or_replace, if_not_exists: create.if_not_exists };
    planner.catalog.clone().apply(&change)?;
    if existing.is_some() && create.if_not_exists && !create.or_replace {
        return Ok(Plan::change(change));
    }
    let schemas = schemas
        .into_iter()
        .filter(|schema| schema.layout.format.name().infers_schema() && !schema.layout.columns.is_empty());
    Ok(Plan { topic: new_topic, schemas: schemas.collect(), query, ..Plan::change(change) })
}

/// The query that keeps a `SOURCE TABLE` for pull queries.
fn materialize(planner: &Planner<'_>, table: &Source, number: u64) -> Result<QueryPlan, StatementError> {
    let tools = planner.tools();
    let table = Arc::new(table.clone());
    let keys: Vec<String> = table.schema.key().map(|field| field.name.clone()).collect();
    let others = table.schema.value().chain(table.schema.headers().map(|column| &column.field));
    let columns = others.map(|field| (field.name.clone(), column(&field.name))).collect();
    let rows = source(&table, "KsqlTopic");
    let steps = Arc::new(select(&tools, rows, named(&["Project"]), &keys, columns, table.topic.value.format.clone())?);
    let entry = QueryEntry::new(QueryKind::CreateSource, BTreeSet::from([table.name.clone()]), None, &steps);
    Ok(QueryPlan { id: format!("CST_{}_{number}", table.name.to_uppercase()), entry: Some(entry), steps, limit: None })
}

/// Plans `ALTER … ADD COLUMN`.
pub(super) fn alter(
    planner: &Planner<'_>,
    kind: SourceKind,
    name: &str,
    columns: &[(String, SqlType)],
    text: &str,
) -> Result<Plan, StatementError> {
    let wanted = kind_name(kind);
    let Some(source) = planner.catalog.source(name) else {
        return refuse(format!("Stream or table {name} does not exist."));
    };
    if source.is_read_only {
        return refuse(format!(
            "Cannot alter {wanted} '{name}': it was created with SOURCE. DROP it, and create it again."
        ));
    }
    if source.kind != kind {
        let (found, wanted) = (kind_name(source.kind).to_uppercase(), wanted.to_uppercase());
        return refuse(format!("{name} is a {found}: use ALTER {found} instead of ALTER {wanted}."));
    }
    if source.is_query_result {
        return refuse(format!(
            "The columns of {name} are defined by a query: use CREATE OR REPLACE … AS SELECT to add columns."
        ));
    }
    let mut list = source.schema.declared().to_vec();
    for (name, sql_type) in columns {
        if source.schema.find(name).is_some() {
            return refuse(format!("Cannot add the column {}: it already exists.", quoted(name)));
        }
        list.push(Column { field: Field { name: name.clone(), sql_type: sql_type.clone() }, place: Place::Value });
    }
    let schema = Schema::declare(list).map_err(|twice| {
        StatementError::new(format!("Cannot add the column {}: it already exists.", quoted(&twice.field.name)))
    })?;
    let mut altered = Source { schema, text: format!("{}\n{text}", source.text), ..(**source).clone() };
    if altered.schema.value().count() > 1 {
        altered.topic.value.wrapping = Wrapping::Default;
    }
    let change = Change::Alter { source: Box::new(altered) };
    Ok(Plan::change(change))
}
