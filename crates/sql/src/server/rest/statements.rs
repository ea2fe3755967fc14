//! `/ksql`: executes statements one after the other, and answers with an element for each.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::rights::{Actor, Operation};
use ottla_env::diagnostic::{Diagnostic, Diagnostics};
use ottla_env::time;
use ottla_http::{ApiError as _, Auditor, StatusCode};
use ottla_journal::JournalError;
use serde_json::{Value as Json, json};

use super::{audit, describe, list};
use crate::ast::{Assertion, Description, Parsed, QueryChange, Statement};
use crate::parser::{Variables, parse, split};
use crate::server::access;
use crate::server::begin;
use crate::server::command::CommandId;
use crate::server::engine::{Engine, Session};
use crate::server::fault::Fault;
use crate::server::metastore::CommandStatus;
use crate::server::session;
use crate::server::warnings::objects;

/// Statements in a request.
const MAX_STATEMENTS: usize = 10_000;
/// Bytes of the answers after which a request runs no further statement.
const MAX_ANSWERS: usize = 8 << 20;
/// Bytes of the variables of a request.
const MAX_VARIABLES: usize = 4 << 20;

/// What holds for the statements of a request.
#[derive(Debug)]
pub(in crate::server) struct Request {
    pub(in crate::server) session: Session,
    pub(in crate::server) variables: Variables,
    /// The header `Authorization`.
    pub(in crate::server) login: Option<String>,
    /// The user.
    pub(in crate::server) actor: Actor,
}

/// Runs the statements of a request. `SET` and `DEFINE` hold until its end.
pub(in crate::server) async fn run(
    engine: &Arc<Engine>,
    text: &str,
    mut request: Request,
    auditor: &Auditor,
) -> Result<Json, Fault> {
    let statements = split(text).map_err(|error| Fault::statement(error.to_string()))?;
    if statements.len() > MAX_STATEMENTS {
        return Err(Fault::request(format!("A request is limited to {MAX_STATEMENTS} statements")));
    }
    let (mut entities, mut bytes) = (Vec::new(), 0);
    let warning = mirror_warning(engine).await;
    // SET and INSERT have no result, and clients count results, so their warnings go to another statement.
    let (mut ignored, conversions) = (Vec::new(), conversions());
    for statement in statements {
        let text = statement.to_owned();
        let refused = |fault: Fault, entities: &[Json]| fault.with_column_hint(&text).of_statement(&text, entities);
        if bytes > MAX_ANSWERS {
            let cause = format!(
                "The responses to the preceding statements reached the limit of {MAX_ANSWERS} bytes. Send this statement in a separate request"
            );
            return Err(refused(Fault::statement(cause), &entities));
        }
        // A type that a statement creates is known to the next one.
        let types = engine.journal.state().catalog.types().clone();
        let parsed = parse(&text, &types, &request.variables).map_err(|error| Fault::statement(error.to_string()));
        for parsed in parsed.map_err(|fault| refused(fault, &entities))? {
            let known = engine.journal.state();
            let pending = auditor.begin(audit::actions(&parsed, &known.catalog)).await;
            let mut entity = one(engine, &parsed, &mut request, &conversions).await;
            // Another server may have created what is missing.
            if entity.as_ref().is_err_and(|fault| fault.status() == StatusCode::BAD_REQUEST)
                && engine.has_news_since(&known).await
            {
                entity = one(engine, &parsed, &mut request, &conversions).await;
            }
            auditor.finish(pending, &entity).await;
            let mut entity = entity.map_err(|fault| refused(fault, &entities))?;
            if let Some(Json::Array(warnings)) = entity.as_mut().and_then(|entity| entity.get_mut("warnings")) {
                warnings.extend(objects(warning.clone()));
            }
            if let Statement::SetProperty { name, .. } = &parsed.statement {
                ignored.extend(objects(session::warning(name)));
            }
            bytes += entity.as_ref().map_or(0, |entity| entity.to_string().len());
            entities.extend(entity);
        }
    }
    let of_set = ignored.len();
    ignored.extend(objects(conversions.list()));
    match entities.last_mut().and_then(|entity| entity.get_mut("warnings")) {
        Some(Json::Array(warnings)) => warnings.append(&mut ignored),
        _ => entities.extend(ignored.into_iter().enumerate().map(|(index, mut warning)| {
            warning["@type"] = "warning_entity".into();
            warning["statementText"] = Json::from(if index < of_set { "SET" } else { "INSERT" });
            warning["warnings"] = json!([]);
            warning
        })),
    }
    Ok(entities.into())
}

/// Collects the converter warnings of a request, and passes them to the collection that logs each one once.
pub(super) fn conversions() -> Diagnostics {
    let logged = ottla_connect_api::warnings::diagnostics();
    Diagnostics::on_first(move |first| {
        if let Cow::Borrowed(code) = first.code {
            logged.report(code, &first.subject, |_| first.clone());
        }
    })
}

/// Explains the empty lists of a server whose command topic is a mirror topic, or has not been read.
async fn mirror_warning(engine: &Engine) -> Option<Diagnostic> {
    const TIMEOUT: Duration = Duration::from_secs(2);
    if engine.journal.is_read() {
        return None;
    }
    let Ok(refreshed) = time::timeout(TIMEOUT, engine.journal.refresh()).await else {
        let message = "Lists of streams, tables and queries may be incomplete: the command topic was not read in time";
        return Some(Diagnostic::warning("list_incomplete", "", message));
    };
    let error = refreshed.err()?;
    let message = format!("No streams, tables or queries are loaded, because {error}");
    matches!(error, JournalError::ReadOnly { .. }).then(|| Diagnostic::warning("read_only_command_topic", "", message))
}

/// Adds what all elements have.
pub(super) fn entity(kind: &str, parsed: &Parsed, mut members: Json) -> Json {
    if let Json::Object(members) = &mut members {
        members.insert("@type".to_owned(), kind.into());
        members.insert("statementText".to_owned(), parsed.text.as_str().into());
        members.entry("warnings").or_insert_with(|| json!([]));
    }
    members
}

async fn one(
    engine: &Arc<Engine>,
    parsed: &Parsed,
    request: &mut Request,
    conversions: &Diagnostics,
) -> Result<Option<Json>, Fault> {
    let properties = &request.session;
    Ok(match &parsed.statement {
        Statement::SetProperty { name, value, is_system: false } => {
            session::check_statement(name, value)?;
            request.session.insert(name.clone(), value.clone());
            None
        }
        Statement::UnsetProperty(name) => {
            request.session.remove(name);
            None
        }
        Statement::Define { name, value } => {
            request.variables.insert(name.clone(), value.clone());
            if request.variables.values().map(String::len).sum::<usize>() > MAX_VARIABLES {
                return Err(Fault::statement(format!(
                    "The variables of a request are limited to {MAX_VARIABLES} bytes"
                )));
            }
            None
        }
        Statement::Undefine(name) => {
            request.variables.remove(name);
            None
        }
        Statement::InsertValues(insert) => {
            conversions.scope(Box::pin(engine.insert(insert, properties, &request.actor))).await?;
            None
        }
        Statement::List { subject, is_extended } => {
            Some(list::answer(engine, parsed, *subject, *is_extended, request).await?)
        }
        Statement::Describe(Description::Function(name)) => Some(describe::function(engine, parsed, name)?),
        Statement::Describe(Description::Source { name, is_extended }) => {
            let description = describe::named(engine, parsed, name, *is_extended, request).await?;
            Some(entity("sourceDescription", parsed, json!({ "sourceDescription": description })))
        }
        Statement::Describe(Description::All { kind, is_extended }) => {
            Some(describe::sources(engine, &request.actor, parsed, *kind, *is_extended).await?)
        }
        Statement::ExplainQuery(id) => Some(describe::query(engine, request, parsed, id).await?),
        Statement::ExplainStatement(explained) => Some(describe::explain(engine, parsed, explained, request).await?),
        Statement::Assert(assertion @ (Assertion::Topic { .. } | Assertion::Schema { .. })) => {
            Some(list::assert(engine, &request.actor, parsed, assertion).await?)
        }
        Statement::CreateConnector { .. }
        | Statement::DropConnector { .. }
        | Statement::Describe(Description::Connector(_)) => {
            Some(super::connectors::answer(engine, parsed, request).await?)
        }
        Statement::Query(_) | Statement::Select(_) | Statement::Print { .. } => {
            return Err(Fault::other_endpoint(format!(
                "/ksql does not return rows. Send this statement to /query: {}",
                parsed.text
            )));
        }
        Statement::ChangeQuery { change: QueryChange::Terminate, query: Some(id) }
            if engine
                .pushes
                .texts(&request.actor)
                .iter()
                .any(|(own, _)| own.eq_ignore_ascii_case(id) && engine.close_push(own, &request.actor)) =>
        {
            let status = json!({ "status": "SUCCESS", "message": "Query terminated.", "queryId": null });
            let id = format!("terminate/{id}/execute");
            Some(entity(
                "currentStatus",
                parsed,
                json!({ "commandId": id, "commandStatus": status, "commandSequenceNumber": -1 }),
            ))
        }
        Statement::Assert(_) => {
            return Err(Fault::statement(format!(
                "{} is supported only in the command-line client",
                kind(&parsed.statement)
            )));
        }
        _ => {
            if let Statement::SetProperty { name, value, .. } = &parsed.statement {
                session::check_statement(name, value)?;
            }
            let before = engine.journal.state();
            let (id, status, ignored) = match engine.execute(parsed, properties, &request.actor).await {
                Ok(executed) => executed,
                Err(fault) => return Err(Box::pin(describe::with_topic_hint(engine, parsed, request, fault)).await),
            };
            let has_select = parsed.statement.starts_query();
            let query = status.query.as_deref().filter(|_| has_select);
            let after = engine.journal.state();
            let (read, written) = query.map(|id| after.topics_of(id)).unwrap_or_default();
            request.actor.record(Operation::Read, read);
            request.actor.record(Operation::Write, written);
            let warning = query.and_then(|query| begin::warning(&engine.journal.state(), query));
            // A replaced query continues at its committed offsets.
            let new = query.filter(|id| !before.queries.contains_key(*id));
            let warning = warning
                .or_else(|| begin::omission_warning(&engine.journal.state(), new?, &engine.settings(properties)));
            let mistakes =
                crate::planner::Mistakes::of_statement(&parsed.statement, &before.catalog, &engine.functions);
            let warnings = objects(warning.into_iter().chain(mistakes).chain(ignored));
            let message = json!({
                "commandId": id, "commandStatus": outcome(&status), "commandSequenceNumber": status.sequence,
                "warnings": warnings,
            });
            Some(entity("currentStatus", parsed, message))
        }
    })
}

fn outcome(status: &CommandStatus) -> Json {
    let state = if status.is_error { "ERROR" } else { "SUCCESS" };
    json!({ "status": state, "message": status.message, "queryId": status.query })
}

/// `/status` with the id of a command.
pub(super) fn status(engine: &Engine, id: &str, actor: &Actor) -> Result<Json, Fault> {
    let (state, id) = (engine.journal.state(), CommandId(id.to_owned()));
    let status = state.statuses.get(&id).filter(|status| access::sees_command(actor, &id, status));
    status.map(|status| outcome(status)).ok_or_else(|| Fault::new(40400, "No command has this ID"))
}

/// `/status`.
pub(super) fn all_statuses(engine: &Engine) -> Json {
    let state = engine.journal.state();
    let status = |status: &CommandStatus| if status.is_error { "ERROR" } else { "SUCCESS" };
    let statuses = state.statuses.iter().map(|(id, command)| (id.0.clone(), status(command).into()));
    json!({ "commandStatuses": statuses.collect::<serde_json::Map<String, Json>>() })
}

/// The name of a statement in error messages.
pub(super) fn kind(statement: &Statement) -> &'static str {
    match statement {
        Statement::Query(_) | Statement::Select(_) => "Query",
        Statement::CreateSource(_) | Statement::CreateAs(_) | Statement::CreateView(_) => "Create",
        Statement::InsertInto { .. } | Statement::InsertValues(_) => "Insert",
        Statement::List { .. } => "List",
        Statement::Describe(_) => "Describe",
        Statement::Print { .. } => "PrintTopic",
        Statement::Assert(_) => "Assert",
        _ => "Statement",
    }
}

impl Fault {
    /// The error of a statement, with the answers to those before it.
    pub(super) fn of_statement(mut self, text: &str, entities: &[Json]) -> Self {
        self.statement = Some((text.to_owned(), entities.to_vec()));
        self
    }
}
