//! `SHOW`, `ASSERT`, and what the other addresses list.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use ottla_client::Admin;
use ottla_client::rights::{Actor, Operation};
use ottla_config::secrets::is_secret;
use ottla_env::diagnostic::Diagnostic;
use ottla_env::time::{self, Instant};
use serde_json::{Value as Json, json};

use super::statements::{Request, entity};
use super::value::schema;
use super::{connectors, describe};
use crate::ast::{Assertion, Listing, Parsed, SourceKind};
use crate::server::access;
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::metastore::Metastore;
use crate::server::reports::Reports;
use crate::server::session;
use crate::server::warnings::objects;
use crate::value::Value;

/// Time that `ASSERT` waits without `TIMEOUT`.
const ASSERT_PATIENCE: Duration = Duration::from_secs(1);
const ASSERT_PAUSE: Duration = Duration::from_millis(50);
/// Groups whose offsets are fetched at the same time.
const GROUPS_AT_ONCE: usize = 16;

/// Answers `SHOW`.
pub(super) async fn answer(
    engine: &Engine,
    parsed: &Parsed,
    subject: Listing,
    is_extended: bool,
    request: &Request,
) -> Result<Json, Fault> {
    let (state, actor) = (engine.journal.state(), &request.actor);
    Ok(match subject {
        Listing::Views => {
            let visible = state.catalog.views().values().filter(|view| state.sees_view(actor, view));
            let views = Vec::from_iter(visible.map(|view| json!({ "name": view.name, "query": view.query.text })));
            entity("views", parsed, json!({ "views": views }))
        }
        Listing::Streams | Listing::Tables | Listing::MaterializedViews => {
            let kind = if subject == Listing::Streams { SourceKind::Stream } else { SourceKind::Table };
            if is_extended {
                return describe::sources(engine, actor, parsed, kind, true).await;
            }
            let list: Vec<Json> =
                describe::listed(&state, actor, parsed, kind).into_iter().map(describe::short).collect();
            match kind {
                SourceKind::Stream => entity("streams", parsed, json!({ "streams": list })),
                SourceKind::Table => entity("tables", parsed, json!({ "tables": list })),
            }
        }
        Listing::Queries if is_extended => {
            let reports = engine.reports(actor, request.login.as_deref()).await;
            let seen = state.queries.iter().filter(|(id, _)| state.sees_query(actor, id));
            let list: Vec<Json> =
                seen.map(|(_, query)| describe::query_description(engine, &reports, actor, query)).collect();
            let warnings = warnings(engine, &reports, actor, &state);
            entity("query_descriptions", parsed, json!({ "queryDescriptions": list, "warnings": warnings }))
        }
        Listing::Queries => {
            let reports = engine.reports(actor, request.login.as_deref()).await;
            let pushes = engine.pushes.texts(actor).into_iter().map(describe::running_push);
            let persistent = state.queries.keys().filter_map(|id| describe::running(&reports, actor, &state, id));
            let list: Vec<Json> = persistent.chain(pushes).collect();
            entity("queries", parsed, json!({ "queries": list, "warnings": warnings(engine, &reports, actor, &state) }))
        }
        Listing::Topics { all } => topics(engine, actor, parsed, all, is_extended).await?,
        Listing::Functions => {
            let list: Vec<Json> = engine
                .functions
                .functions()
                .map(|function| json!({ "name": function.name, "type": describe::function_type(&function), "category": function.category }))
                .collect();
            entity("function_names", parsed, json!({ "functions": list }))
        }
        Listing::Types => {
            let types: serde_json::Map<String, Json> =
                state.catalog.types().iter().map(|(name, sql_type)| (name.clone(), schema(sql_type))).collect();
            entity("type_list", parsed, json!({ "types": types }))
        }
        Listing::Variables => {
            let list: Vec<Json> =
                request.variables.iter().map(|(name, value)| json!({ "name": name, "value": value })).collect();
            entity("variables", parsed, json!({ "variables": list }))
        }
        Listing::Properties => properties(engine, parsed, request),
        Listing::Connectors { .. } | Listing::ConnectorPlugins => connectors::answer(engine, parsed, request).await?,
    })
}

/// Tells about queries that wait for a `RESUME`, why others cannot go on, and whose results are incomplete.
fn warnings(engine: &Engine, reports: &Reports, actor: &Actor, state: &Metastore) -> Vec<Json> {
    let seen = Vec::from_iter(state.queries.keys().filter(|id| state.sees_query(actor, id)));
    let failed = seen.iter().flat_map(|id| reports.warnings_of(id)).chain(reports.warnings.iter().cloned());
    let count = seen.iter().filter(|id| reports.states(id).any(|(_, status)| status == "STOPPED")).count();
    let message = format!(
        "{count} queries are stopped because the process crashed repeatedly soon after starting its queries. Use RESUME with a query ID to restart a query"
    );
    let stopped = (count > 0).then(|| Diagnostic::warning("queries_stopped", "", message).with_count(count as u64));
    let pushes = engine.pushes.texts(actor);
    let of_persistent = seen.iter().flat_map(|id| engine.event_time_warnings(id));
    let of_pushes = pushes.iter().flat_map(|(id, _)| engine.log.warnings_of(id, true));
    let outdated = seen.iter().filter_map(|id| {
        let query = &state.queries[*id];
        let (kind, other) = match query.plan.is_source_table() {
            true => (!query.settings.has_exact_defaults()).then_some(("table", "a scan of its topic"))?,
            false => query.plan.is_outdated_view().then_some(("view", "its query"))?,
        };
        let message = format!("{id} was planned by an earlier release, and can differ from {other}");
        let remedy = format!("Drop the {kind}, and create it again");
        Some(Diagnostic::warning("view_outdated", *id, message).with_remedy(remedy))
    });
    objects(stopped.into_iter().chain(failed).chain(outdated).chain(of_persistent).chain(of_pushes))
}

/// The topics of which a group has read something.
async fn topics_of_group(admin: &Admin, group: String) -> BTreeSet<String> {
    let offsets = admin.group_offsets(&group).await.unwrap_or_default();
    offsets.into_keys().map(|partition| partition.topic.to_string()).collect()
}

async fn topics(engine: &Engine, actor: &Actor, parsed: &Parsed, all: bool, is_extended: bool) -> Result<Json, Fault> {
    let mut views = engine.admin.list_topics().await?;
    views.retain(|view| actor.sees(Operation::Describe, &view.name));
    let is_shown = |name: &str| all || !engine.policy.is_hidden(name);
    let mut groups: BTreeMap<String, usize> = BTreeMap::new();
    let mut warnings = Vec::new();
    if is_extended {
        let listing = engine.admin.group_listing().await?;
        warnings.extend(listing.warning.map(|cause| Diagnostic::warning("list_incomplete", "", cause.to_string())));
        let listed = listing.items.into_iter();
        let asked = stream::iter(listed.map(|group| topics_of_group(&engine.admin, group.id)));
        let mut answers = asked.buffer_unordered(GROUPS_AT_ONCE);
        while let Some(topics) = answers.next().await {
            topics.into_iter().for_each(|topic| *groups.entry(topic).or_default() += 1);
        }
    }
    let topic = |view: &std::sync::Arc<ottla_client::cluster::TopicView>| {
        let replicas: Vec<usize> = view.partitions.iter().map(|partition| partition.replicas.len()).collect();
        let mut topic = json!({ "name": *view.name, "replicaInfo": replicas });
        if is_extended {
            let count = groups.get(&*view.name).copied().unwrap_or_default();
            topic["consumerCount"] = count.into();
            topic["consumerGroupCount"] = count.into();
        }
        topic
    };
    let list: Vec<Json> = views.iter().filter(|view| is_shown(&view.name)).map(topic).collect();
    let kind = if is_extended { "kafka_topics_extended" } else { "kafka_topics" };
    Ok(entity(kind, parsed, json!({ "topics": list, "warnings": objects(warnings) })))
}

fn properties(engine: &Engine, parsed: &Parsed, request: &Request) -> Json {
    let settings = engine.settings(&request.session);
    let server = &engine.config.properties;
    let list: Vec<Json> = settings
        .properties()
        .iter()
        .filter(|(name, value)| !is_secret(name, value))
        .map(|(name, value)| {
            let (scope, name) = match name.strip_prefix("ksql.streams.") {
                Some(name) => ("KAFKA_STREAMS", name),
                None => ("KSQL", name.as_str()),
            };
            let level = if server.contains_key(name) { "SERVER" } else { "QUERY" };
            json!({ "name": name, "scope": scope, "value": value, "editable": session::may_set(name), "level": level })
        })
        .collect();
    let overwritten: Vec<&String> = request.session.keys().collect();
    entity(
        "properties",
        parsed,
        json!({ "properties": list, "overwrittenProperties": overwritten, "defaultProperties": [] }),
    )
}

/// Waits until an assertion holds.
pub(super) async fn assert(
    engine: &Engine,
    actor: &Actor,
    parsed: &Parsed,
    assertion: &Assertion,
) -> Result<Json, Fault> {
    match assertion {
        Assertion::Topic { name, .. } => access::check(actor, Operation::Describe, [name.as_str()])?,
        Assertion::Schema { subject, .. } => access::check_subject(actor, subject.as_deref())?,
        _ => {}
    }
    let (Assertion::Topic { timeout, .. } | Assertion::Schema { timeout, .. }) = assertion else {
        return Err(Fault::statement("This assertion is supported only in tests"));
    };
    let deadline = Instant::now() + timeout.unwrap_or(ASSERT_PATIENCE);
    loop {
        match holds(engine, parsed, assertion).await {
            Ok(entity) => return Ok(entity),
            Err(fault) if Instant::now() >= deadline => return Err(fault),
            Err(_) => time::sleep(ASSERT_PAUSE).await,
        }
    }
}

async fn holds(engine: &Engine, parsed: &Parsed, assertion: &Assertion) -> Result<Json, Fault> {
    let failed = |message: String| Fault::new(41700, message);
    match assertion {
        Assertion::Topic { is_absent, name, properties, .. } => {
            let topics = engine.topics().await?;
            let found = topics.get(name);
            if found.is_some() == *is_absent {
                let does = if *is_absent { "exists" } else { "does not exist" };
                return Err(failed(format!("Topic {name} {does}")));
            }
            for (property, value) in properties {
                let wanted = match value {
                    Value::Integer(wanted) => i64::from(*wanted),
                    Value::Bigint(wanted) => *wanted,
                    _ => return Err(Fault::statement(format!("{property} must be a number"))),
                };
                let actual = found.map_or(0, |found| match property.as_str() {
                    "REPLICAS" => i64::from(found.replicas),
                    _ => i64::from(found.partitions),
                });
                if actual != wanted {
                    return Err(failed(format!(
                        "Topic {name} has {}={actual}, but the assertion requires {wanted}",
                        property.to_lowercase()
                    )));
                }
            }
            Ok(entity("assert_topic", parsed, json!({ "topicName": name, "exists": !is_absent })))
        }
        Assertion::Schema { is_absent, subject, id, .. } => {
            let Some(schemas) = engine.schemas.clone() else {
                return Err(Fault::new(42801, "The server has no schema registry: set ksql.schema.registry.url"));
            };
            let _permit = engine.registry_permit(true).await?;
            let exists = match (subject, *id) {
                (Some(subject), None) => schemas.latest(subject).await.map(|found| found.is_some()),
                (_, Some(id)) => schemas.schema(id).await.map(|found| found.is_some()),
                (None, None) => Ok(false),
            };
            let exists = exists.map_err(|error| Fault::server(error.message))?;
            if exists == *is_absent {
                let does = if exists { "exists" } else { "does not exist" };
                return Err(failed(format!("The asserted schema (subject {subject:?}, ID {id:?}) {does}")));
            }
            Ok(entity("assert_schema", parsed, json!({ "subject": subject, "id": id, "exists": exists })))
        }
        _ => Err(Fault::statement("This assertion is supported only in tests")),
    }
}
