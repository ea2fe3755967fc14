//! `DESCRIBE` and `EXPLAIN`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::rights::{Actor, Operation};
use ottla_streams::runtime::TaskPhase;
use serde_json::{Value as Json, json};

use super::statements::{Request, entity};
use super::value::schema;
use crate::ast::Listing;
use crate::ast::{Parsed, SourceKind, Statement};
use crate::catalog::{Column, Place, PlainView, Source};
use crate::functions::Described;
use crate::planner::QueryPlan;
use crate::relational;
use crate::server::access;
use crate::server::engine::{Engine, Session};
use crate::server::fault::Fault;
use crate::server::metastore::{Metastore, PersistentQuery};
use crate::server::pull::Asked;
use crate::server::queries::streams_config;
use crate::server::reports::Reports;
use crate::server::running::Running;
use crate::server::warnings::objects;
use crate::topology::build;

fn kind(kind: SourceKind) -> &'static str {
    match kind {
        SourceKind::Stream => "STREAM",
        SourceKind::Table => "TABLE",
    }
}

/// A stream or table in a list.
pub(super) fn short(source: &Source) -> Json {
    let listed = json!({
        "type": kind(source.kind), "name": source.name, "topic": source.topic.name,
        "keyFormat": source.topic.key.format.name().to_string(), "valueFormat": source.topic.value.format.name().to_string(),
        "isWindowed": source.is_windowed(),
    });
    with_view_flag(listed, source)
}

/// ksqlDB's clients know only streams and tables, so a materialized view is a table with another member.
fn with_view_flag(mut description: Json, source: &Source) -> Json {
    if source.is_view() {
        description["isView"] = true.into();
    }
    description
}

/// Columns with their types.
pub(super) fn fields(columns: &[Column]) -> Vec<Json> {
    let field = |column: &Column| {
        let mut field = json!({ "name": column.field.name, "schema": schema(&column.field.sql_type) });
        match &column.place {
            Place::Key => field["type"] = "KEY".into(),
            Place::Headers => field["type"] = "HEADER".into(),
            Place::Header(key) => {
                field["type"] = "HEADER".into();
                field["headerKey"] = (**key).into();
            }
            Place::Value => {}
        }
        field
    };
    columns.iter().map(field).collect()
}

/// Ottla's console matches "does not run a ksql query", from this server and from ksqlDB.
const NOT_A_QUERY: &str = "Cannot EXPLAIN something that does not run a ksql query";

/// `DESCRIBE`.
async fn source(
    engine: &Engine,
    reports: &Reports,
    actor: &Actor,
    name: &str,
    is_extended: bool,
) -> Result<Json, Fault> {
    let state = engine.journal.state();
    let Some(source) = state.catalog.source(name) else {
        let hint = state.catalog.alternatives(name, None);
        return Err(Fault::statement(format!("Stream or table '{name}' does not exist.{hint}")));
    };
    access::check(actor, Operation::Describe, [source.topic.name.as_str()])?;
    let running =
        |ids: Vec<String>| ids.iter().filter_map(|id| self::running(reports, actor, &state, id)).collect::<Vec<Json>>();
    let readers = running(state.catalog.readers(name).map(str::to_owned).collect());
    let writers = running(state.catalog.writers(name).map(str::to_owned).collect());
    let (mut partitions, mut replication) = (0, 0);
    if is_extended && let Some(topic) = engine.topics().await?.get(&source.topic.name) {
        (partitions, replication) = (topic.partitions, topic.replicas);
    }
    let errors: u64 = state.catalog.readers(name).map(|id| engine.log.errors_of(id)).sum();
    let mut errors = Vec::from_iter((errors > 0).then(|| format!("processing errors: {errors}")));
    let seen_writers = engine.writers_of(&[source.topic.name.clone()].into(), actor);
    let warnings = |id: &String| [engine.warnings_of(id, actor), engine.event_time_warnings(id)].concat();
    errors.extend(seen_writers.iter().flat_map(warnings).map(|warning| warning.to_string()));
    let errors = if is_extended { errors.join("\n") } else { String::new() };
    let constraints: Vec<&String> =
        state.catalog.readers(name).filter_map(|id| state.catalog.queries().get(id)?.sink.as_ref()).collect();
    let description = json!({
        "name": source.name, "windowType": source.topic.window.map(|window| window.kind.to_string()),
        "readQueries": readers, "writeQueries": writers, "fields": fields(source.schema.columns()), "type": kind(source.kind),
        "timestamp": source.timestamp.as_ref().map(|column| column.name.as_str()).unwrap_or_default(),
        "statistics": "", "errorStats": errors, "extended": is_extended,
        "keyFormat": source.topic.key.format.name().to_string(), "valueFormat": source.topic.value.format.name().to_string(),
        "topic": source.topic.name, "partitions": partitions, "replication": replication, "statement": source.text,
        "queryOffsetSummaries": [], "sourceConstraints": constraints, "clusterStatistics": [], "clusterErrorStats": [],
    });
    Ok(with_view_flag(description, source))
}

async fn plain_view(
    engine: &Arc<Engine>,
    view: &PlainView,
    is_extended: bool,
    request: &Request,
) -> Result<Json, Fault> {
    let columns = engine.view_columns(view, &request.session, &request.actor).await?;
    Ok(json!({
        "name": view.name, "windowType": null, "readQueries": [], "writeQueries": [], "fields": fields(&columns),
        "type": "VIEW", "timestamp": "", "statistics": "", "errorStats": "", "extended": is_extended, "keyFormat": "",
        "valueFormat": "", "topic": "", "partitions": 0, "replication": 0, "statement": view.query.text,
        "queryOffsetSummaries": [], "sourceConstraints": [], "clusterStatistics": [], "clusterErrorStats": [],
    }))
}

/// `DESCRIBE` with a name. A topic is described in an error, because scripts use the statement to test whether a stream
/// or table exists.
pub(super) async fn named(
    engine: &Arc<Engine>,
    parsed: &Parsed,
    name: &str,
    is_extended: bool,
    request: &Request,
) -> Result<Json, Fault> {
    if let Some(view) = engine.journal.state().catalog.view(name) {
        return Box::pin(plain_view(engine, view, is_extended, request)).await;
    }
    let is_declared = engine.journal.state().catalog.source(name).is_some();
    let reports = engine.local_reports(&request.actor).await;
    let mut described = source(engine, &reports, &request.actor, name, is_extended).await;
    if !is_declared && let Err(fault) = &mut described {
        let settings = engine.settings(&request.session);
        if let Some(hint) = Box::pin(engine.topic_hint(name, &parsed.text, settings, &request.actor)).await {
            fault.message = format!("{}\n{hint}", fault.message);
        }
    }
    described
}

/// Explains the error of a persistent query that reads a topic without a stream or table.
pub(super) async fn with_topic_hint(
    engine: &Arc<Engine>,
    parsed: &Parsed,
    request: &Request,
    mut fault: Fault,
) -> Fault {
    let Statement::CreateAs(create) = &parsed.statement else { return fault };
    let (name, settings) = (&create.query.from.source, engine.settings(&request.session));
    if engine.journal.state().catalog.source(name).is_none()
        && let Some(hint) = engine.topic_hint(name, &parsed.text, settings, &request.actor).await
    {
        fault.message = format!(
            "{}\n{hint}\nA persistent query requires a declared source: CREATE STREAM `{name}` (COLUMNS) WITH \
             (KAFKA_TOPIC='TOPIC', VALUE_FORMAT='JSON');",
            fault.message
        );
    }
    fault
}

/// The streams, tables or materialized views that a statement lists for a user.
pub(super) fn listed<'s>(state: &'s Metastore, actor: &Actor, parsed: &Parsed, kind: SourceKind) -> Vec<&'s Source> {
    let only_views = matches!(parsed.statement, Statement::List { subject: Listing::MaterializedViews, .. });
    let of_kind = state.catalog.sources().filter(|source| source.kind == kind && (!only_views || source.is_view()));
    of_kind.filter(|source| access::sees(actor, source)).map(|source| &**source).collect()
}

/// `DESCRIBE STREAMS` and `DESCRIBE TABLES`.
pub(super) async fn sources(
    engine: &Engine,
    actor: &Actor,
    parsed: &Parsed,
    kind: SourceKind,
    is_extended: bool,
) -> Result<Json, Fault> {
    let state = engine.journal.state();
    let (reports, mut descriptions) = (engine.local_reports(actor).await, Vec::new());
    for name in listed(&state, actor, parsed, kind).into_iter().map(|source| &source.name) {
        descriptions.push(source(engine, &reports, actor, name, is_extended).await?);
    }
    Ok(entity("source_descriptions", parsed, json!({ "sourceDescriptions": descriptions })))
}

/// The state in a word that clients of ksqlDB know. ksqlDB omits a server that has not started the query.
fn known(status: &str) -> Option<&str> {
    match status {
        "STARTING" => None,
        "STOPPED" | "WAITING" => Some("ERROR"),
        status => Some(status),
    }
}

/// A query in a list, if the user sees it.
pub(super) fn running(reports: &Reports, actor: &Actor, state: &Metastore, id: &str) -> Option<Json> {
    let query = state.queries.get(id).filter(|_| state.sees_query(actor, id))?;
    let entry = state.catalog.queries().get(id)?;
    let topic = |name: &String| state.catalog.source(name).map(|source| source.topic.name.clone());
    let topics: Vec<String> = entry.sink.iter().filter_map(topic).collect();
    // Scripts compare `state` with `RUNNING:1`, so it and `statusCount` have the overall state, counted once.
    let counts = reports.counts(id);
    let (status, _) = *counts.first()?;
    let count = BTreeMap::from_iter(known(status).map(|status| (status, 1)));
    let mut listed = json!({
        "queryString": query.text, "sinks": entry.sink.iter().collect::<Vec<_>>(), "sinkKafkaTopics": topics, "id": id, "statusCount": count,
        "queryType": "PERSISTENT", "state": format!("{status}:1"), "serversByState": BTreeMap::from_iter(counts),
    });
    reports.restored_percent(id).into_iter().for_each(|percent| listed["restoredPercent"] = percent.into());
    reports.history.get(id).into_iter().for_each(|percent| listed["historyPercent"] = (*percent).into());
    Some(listed)
}

/// A push query in a list.
pub(super) fn running_push((id, text): (String, String)) -> Json {
    json!({
        "queryString": text, "sinks": [], "sinkKafkaTopics": [], "id": id, "statusCount": { "RUNNING": 1 }, "queryType": "PUSH",
        "state": "RUNNING:1", "serversByState": { "RUNNING": 1 },
    })
}

/// The tasks of a query on this server.
pub(super) fn tasks(running: &Running) -> Json {
    let tasks = running.streams.as_ref().map(|streams| streams.tasks()).unwrap_or_default();
    let partitions = |is_standby: bool| -> Vec<Json> {
        let of_phase = tasks.iter().filter(|task| (task.phase == TaskPhase::Standby) == is_standby);
        let partitions = of_phase.flat_map(|task| task.lags.keys());
        partitions.map(|partition| json!({ "topic": *partition.topic, "partition": partition.partition })).collect()
    };
    json!({
        "activeStores": [], "activePartitions": partitions(false), "standByStores": [], "standByPartitions": partitions(true),
    })
}

/// The description of a persistent query.
pub(super) fn query_description(engine: &Engine, reports: &Reports, actor: &Actor, query: &PersistentQuery) -> Json {
    let id = &query.plan.id;
    let state = engine.journal.state();
    let entry = state.catalog.queries().get(id).cloned();
    let (mut errors, mut tasks) = (Vec::new(), Vec::new());
    for (host, report) in reports.of(id) {
        errors.extend(
            report.error.iter().map(|error| json!({ "errorMessage": reports.located(host, error), "type": "UNKNOWN" })),
        );
        tasks.extend(report.tasks.iter().map(|task| {
            json!({ "taskId": task.id, "topicOffsets": [], "timeCurrentIdlingStarted": null, "host": host, "state": task.state })
        }));
    }
    let mut description = description(engine, &query.plan, &query.text, &query.settings.properties().clone());
    description["sinks"] = json!(entry.as_ref().and_then(|entry| entry.sink.clone()).into_iter().collect::<Vec<_>>());
    description["queryType"] = "PERSISTENT".into();
    description["queryErrors"] = errors.into();
    description["consumerGroupId"] = query.settings.application_id(id).into();
    description["tasksMetadata"] = tasks.into();
    reports.restored_percent(id).into_iter().for_each(|percent| description["restoredPercent"] = percent.into());
    reports.history.get(id).into_iter().for_each(|percent| description["historyPercent"] = (*percent).into());
    engine.describe_event_time(id, actor).into_iter().for_each(|found| description["eventTime"] = found);
    description["state"] = reports.counts(id).first().map(|(status, _)| *status).into();
    description["ksqlHostQueryStatus"] =
        reports.states(id).filter_map(|(host, status)| Some((host, known(status)?))).collect();
    description
}

fn description(engine: &Engine, plan: &QueryPlan, text: &str, session: &Session) -> Json {
    let settings = engine.settings(session);
    let topology = build(plan, &engine.environment(&settings)).map(|topology| topology.describe().to_string());
    // The result of a push query has no key.
    let is_shown = |column: &&Column| plan.entry.is_some() || column.place == Place::Value;
    let columns: Vec<Column> = plan.steps.schema.columns().iter().filter(is_shown).cloned().collect();
    let mut description = json!({
        "id": plan.id, "statementText": text, "windowType": plan.steps.window.map(|window| window.kind.to_string()),
        "fields": fields(&columns), "sources": plan.sources(), "sinks": [],
        "topology": topology.unwrap_or_else(|error| error.to_string()), "executionPlan": plan.explain(),
        "overriddenProperties": {}, "ksqlHostQueryStatus": {}, "queryType": "PUSH", "queryErrors": [], "tasksMetadata": [],
        "consumerGroupId": "", "state": null,
    });
    let has_watermark = streams_config(&engine.config.client, &settings, &plan.id).watermark_enable;
    if let Some(operators) = plan.view_operators(has_watermark) {
        (description["executionPlan"], description["operators"]) =
            (relational::explain(&operators, true).into(), json!(operators));
    }
    description
}

/// `EXPLAIN` with the id of a query, or the name of a view.
pub(super) async fn query(engine: &Arc<Engine>, request: &Request, parsed: &Parsed, id: &str) -> Result<Json, Fault> {
    let (state, actor) = (engine.journal.state(), &request.actor);
    if let Some(view) = state.catalog.view(id).filter(|view| state.sees_view(actor, view)) {
        let explained = Parsed { statement: Statement::Select(view.query.clone()), text: view.query.text.clone() };
        return Box::pin(explain(engine, parsed, &explained, request)).await;
    }
    let query = state.queries.get(id).or_else(|| state.view_query(id));
    let query = query.filter(|query| state.sees_query(actor, &query.plan.id)).map(Arc::clone);
    let query = query.ok_or_else(|| {
        match state.catalog.source(id).filter(|source| source.is_view() && access::sees(actor, source)) {
            Some(_) => Fault::statement(format!(
                "The query of the view {id} was terminated, or you may not describe its sources."
            )),
            None => Fault::statement(format!("No query has the ID {id}. SHOW QUERIES lists the IDs.")),
        }
    })?;
    let (id, reports) = (&query.plan.id, engine.reports(actor, request.login.as_deref()).await);
    let warnings =
        objects(reports.warnings.iter().cloned().chain(reports.warnings_of(id)).chain(engine.event_time_warnings(id)));
    let description = query_description(engine, &reports, actor, &query);
    Ok(entity("queryDescription", parsed, json!({ "queryDescription": description, "warnings": warnings })))
}

/// The description of a query without a topology.
fn scan_json(parsed: &Parsed, id: &str, columns: &[Column], sources: &BTreeSet<&String>, plan: &str) -> Json {
    json!({
        "id": id, "statementText": parsed.text, "windowType": null,
        "fields": fields(columns), "sources": sources, "sinks": [], "topology": "", "executionPlan": plan,
        "overriddenProperties": {}, "ksqlHostQueryStatus": {}, "queryType": "PULL", "queryErrors": [], "tasksMetadata": [],
        "consumerGroupId": "", "state": null,
    })
}

/// EXPLAIN reads no records, because the console runs it for users who may not see them.
fn without_plan(parsed: &Parsed) -> Json {
    let plan = "Query of topics, which is planned when it runs and their columns are inferred";
    scan_json(parsed, "transient_0", &[], &BTreeSet::new(), plan)
}

/// `EXPLAIN` with a statement.
pub(super) async fn explain(
    engine: &Arc<Engine>,
    parsed: &Parsed,
    explained: &Parsed,
    request: &Request,
) -> Result<Json, Fault> {
    if let Statement::Select(query) = &explained.statement {
        let asked = Asked::without_client(query, &request.session, &request.actor);
        let description = match Box::pin(engine.explain_pull(asked)).await? {
            Some((columns, sources, plan)) => {
                scan_json(explained, "transient_0", &columns, &sources.iter().collect(), &plan)
            }
            None => without_plan(explained),
        };
        return Ok(entity("queryDescription", parsed, json!({ "queryDescription": description })));
    }
    if !matches!(explained.statement, Statement::Query(_)) && !explained.statement.starts_query() {
        return Err(Fault::statement(NOT_A_QUERY));
    }
    if Box::pin(engine.infers_columns(explained, &request.actor)).await? {
        return Ok(entity("queryDescription", parsed, json!({ "queryDescription": without_plan(explained) })));
    }
    let topics = engine.topics().await?;
    let view = Box::pin(engine.define_view(explained, &request.session, &topics, &request.actor)).await?;
    let settings = view.map_or_else(|| engine.settings(&request.session), |view| view.settings(engine));
    let plan = engine.journal.state().plan_for(&request.actor, explained, &settings, Some(&topics), 0)?;
    let query = plan.query.ok_or_else(|| Fault::statement(NOT_A_QUERY))?;
    let _permit = engine.registry_permit(!query.schema_ids().is_empty()).await?;
    let description = description(engine, &query, &explained.text, &request.session);
    Ok(entity("queryDescription", parsed, json!({ "queryDescription": description })))
}

/// "SCALAR", "AGGREGATE" or "TABLE".
pub(super) fn function_type(function: &Described<'_>) -> &'static str {
    function.kind
}

/// `DESCRIBE FUNCTION`.
pub(super) fn function(engine: &Engine, parsed: &Parsed, name: &str) -> Result<Json, Fault> {
    let Some(function) = engine.functions.describe(name) else {
        return Err(Fault::statement(crate::functions::unknown(name)));
    };
    let signature = |signature: &crate::functions::Signature| {
        let argument = |(index, parameter): (usize, &crate::functions::Pattern)| {
            let is_variadic = signature.repeated == Some(index);
            json!({ "name": "", "type": parameter.to_string(), "description": "", "isVariadic": is_variadic })
        };
        let arguments: Vec<Json> = signature.parameters.iter().enumerate().map(argument).collect();
        json!({ "arguments": arguments, "returnType": signature.result.to_string(), "description": function.description })
    };
    let functions: Vec<Json> = function.signatures.iter().map(|found| signature(found)).collect();
    let members = json!({
        "name": function.name, "description": function.description, "author": "Ottla", "version": "", "path": "internal",
        "functions": functions, "type": function_type(&function),
    });
    Ok(entity("describe_function", parsed, members))
}
