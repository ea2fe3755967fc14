//! The console's JSON: the addresses of all [actions](catalog), below `/api`. The console checks the cluster and
//! the user of a request first.

mod audit;
mod context;
mod records;
mod request;
mod status;

use std::sync::Arc;

use hyper::{Method, StatusCode};
use ottla_actions::catalog::{self, Action, Effect, Server};
use ottla_actions::parameters::Arguments;
use ottla_actions::{Fault, Host as _};
use ottla_audit::{Kind, Outcome};
use ottla_http::{
    ApiError as _, Auditor, Incoming, Query, Reply, Request, header, header_text, json, read_body, stream,
    with_warnings,
};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::clusters::Visitor;
use crate::guard::Access;
use context::Context;
use records::LoadEffect;
use request::Given;

/// Most bytes of a request's body: a record of the usual `max.message.bytes`, written as JSON.
const MAX_BODY: usize = 4 << 20;

/// Parameters in the path of a request.
type Named<'p> = Vec<(&'static str, &'p str)>;

/// The console's JSON.
pub(crate) struct Api {
    cluster: Arc<Cluster>,
    access: Access,
}

impl Api {
    pub(crate) fn new(cluster: Arc<Cluster>, access: Access) -> Self {
        Self { cluster, access }
    }

    /// Handles a request. `path` is the path below `/api`. In a console for several clusters, `visitor` is the user.
    pub(crate) async fn answer(
        &self,
        path: &[&str],
        request: Request<Incoming>,
        visitor: Option<Arc<Visitor>>,
    ) -> Result<Reply, Fault> {
        let method = match *request.method() {
            Method::GET | Method::HEAD => "GET",
            Method::POST => "POST",
            _ => return Err(Fault::new(StatusCode::METHOD_NOT_ALLOWED, "expected GET or POST")),
        };
        if path.is_empty() && method == "GET" {
            return Ok(json(StatusCode::OK, &addresses()));
        }
        let (action, named) = self.find(method, path)?;
        let query = Query::parse(request.uri().query())?;
        let user = self.cluster.user(&request).await?;
        let name = visitor.as_ref().map_or(user.name.as_deref(), |visitor| visitor.user()).map(str::to_owned);
        let auditor = Auditor { log: self.cluster.node.audit_log(), user: name, ..Auditor::of(&request) };
        let is_read_only = self.access != Access::Full;
        let context = Arc::new(Context { cluster: Arc::clone(&self.cluster), user, visitor, is_read_only });
        let body = if method == "POST" { Some(body(request).await?) } else { None };
        let given = match &body {
            // Records have parameters of their own.
            _ if has_records(action) => Given::Body(b""),
            Some(body) => Given::Body(body),
            None => Given::Query(&query),
        };
        let arguments = request::arguments(action, &named, given);
        let written = body.as_deref().unwrap_or_default();
        let audited = audit::audited(action, arguments.as_ref().ok());
        let is_dry_run = arguments.as_ref().is_ok_and(|arguments| action.is_dry_run(arguments));
        let pending = auditor.begin((action.effect != Effect::Reads && !is_dry_run).then(|| audited.clone())).await;
        let run = async {
            let Some(visitor) = &context.visitor else {
                return act(&context, action, path, &query, written, arguments?).await;
            };
            let secrets = catalog::given_secrets(&context.scope(), action, arguments.as_ref().ok()).await;
            let (arguments, entry) = visitor.admit(action, arguments, secrets).await?;
            let outcome = act(&context, action, path, &query, written, arguments).await;
            let failure = match effect_of(&outcome) {
                Some(LoadEffect::Stopped(..)) => Some("not all records were written".to_owned()),
                _ => outcome.as_ref().err().map(ToString::to_string),
            };
            if let Some(entry) = entry {
                visitor.end(entry, failure).await;
            }
            outcome
        };
        let outcome = Box::pin(run).await;
        if outcome.as_ref().is_err_and(|fault| fault.status() == StatusCode::FORBIDDEN) {
            auditor.log.record(auditor.event(Kind::Denial, audited).with(Outcome::Denied, None));
        }
        match (pending, effect_of(&outcome)) {
            (Some(pending), Some(LoadEffect::Validated)) => pending.discard(),
            (Some(pending), Some(LoadEffect::Stopped(result, code))) => {
                pending.finish(result, code.map(ottla_client::ErrorCode::name));
                auditor.log.written().await;
            }
            (pending, _) => auditor.finish(pending, &outcome).await,
        }
        outcome.map_err(|fault| fault.explained(action))
    }

    /// The action of an address, with the parameters in its path.
    fn find<'p>(&self, method: &str, path: &[&'p str]) -> Result<(&'static Action, Named<'p>), Fault> {
        let found = |method| catalog::all().find_map(|action| Some((action, request::matches(action, method, path)?)));
        match found(method) {
            Some((action, _)) if self.access != Access::Full && !action.is_for_readers() => Err(Fault::new(
                StatusCode::FORBIDDEN,
                "the console is read-only (ottla.console.access, or read.only for the cluster)",
            )),
            Some(found) => Ok(found),
            None if method == "POST" && found("GET").is_some() => {
                Err(Fault::new(StatusCode::METHOD_NOT_ALLOWED, "this endpoint is read-only"))
            }
            None => Err(Fault::new(StatusCode::NOT_FOUND, "no such endpoint; see /api for a list")),
        }
    }
}

fn effect_of(outcome: &Result<Reply, Fault>) -> Option<LoadEffect> {
    outcome.as_ref().ok()?.extensions().get().copied()
}

/// Whether the body or the query of an action are records, or a search for them.
fn has_records(action: &Action) -> bool {
    action.run.is_none() && action.server == Server::Kafka
}

async fn act(
    context: &Arc<Context>,
    action: &Action,
    path: &[&str],
    query: &Query,
    written: &[u8],
    arguments: Arguments,
) -> Result<Reply, Fault> {
    let answer = match (action.name, path) {
        ("describe_console", _) => status::describe(context, &arguments),
        ("node_figures", _) => status::figures(context.observed()?, &arguments),
        ("node_health", _) => status::health(&context.cluster),
        ("list_client_metrics", _) => status::client_metrics(context)?,
        // The responses of these actions are streams of rows.
        ("select_rows", _) => {
            return Ok(stream("application/x-ndjson", catalog::rows(&context.scope(), &arguments).await?));
        }
        ("save_records", ["topics", topic, ..]) => return records::save(context.records()?, topic, query).await,
        ("read_records", ["topics", topic, ..]) => records::browse(&context.records()?, topic, query).await?,
        ("describe_record_schemas", ["topics", topic, ..]) => records::schemas(&context.records()?, topic).await?,
        ("produce_records", ["topics", topic, ..]) => records::produce(&context.records()?, topic, written).await?,
        ("load_records", ["topics", topic, ..]) => {
            let (answer, effect) = records::load(&context.records()?, topic, written).await?;
            let mut reply = json(StatusCode::OK, &answer);
            reply.extensions_mut().insert(effect);
            return Ok(reply);
        }
        _ => {
            let scope = Arc::new(context.scope());
            let answer = action.call(Arc::clone(&scope), arguments).await?;
            return Ok(with_warnings(json(StatusCode::OK, &answer), scope.diagnostics()));
        }
    };
    Ok(json(StatusCode::OK, &answer))
}

/// The addresses, for `/api` itself.
fn addresses() -> Value {
    let address = |action: &Action| {
        let (method, path) = action.method_and_path()?;
        Some(
            json!({ "address": format!("/api{path}"), "method": method, "name": action.name, "content": action.title }),
        )
    };
    catalog::all().filter_map(address).collect()
}

/// Reads a body of JSON. Other sites cannot send this type without a CORS preflight.
async fn body(request: Request<Incoming>) -> Result<ottla_http::Body, Fault> {
    if !header_text(&request, header::CONTENT_TYPE)
        .is_some_and(|content_type| content_type.starts_with("application/json"))
    {
        return Err(Fault::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "expected Content-Type: application/json"));
    }
    Ok(read_body(request.into_body(), MAX_BODY).await?)
}
