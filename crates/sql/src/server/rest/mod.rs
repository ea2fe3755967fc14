//! The HTTP addresses of a server, as clients of ksqlDB know them.

mod audit;
mod cluster_status;
mod connectors;
mod describe;
mod expiry;
mod form;
mod inserts;
mod list;
mod preparation;
mod protobuf;
mod query;
mod select;
pub(super) mod statements;
mod value;
mod websocket;
mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use form::{Form, PARTITIONS_CONFIRMED, WITH_DIAGNOSTICS};
use ottla_audit::Action;
use ottla_client::rights::Actor;
use ottla_env::time;
use ottla_http::{
    Api, Auditor, Caller, Groups, Incoming, Method, Reply, Request, StatusCode, header, header_text, read_body, reply,
    stream,
};
pub(crate) use query::{End, Item, Rows};
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::access;
use super::engine::{Engine, Session};
use super::fault::Fault;
use super::{print, session};
use select::Selected;

/// Most bytes of a request's body: more than the parser takes.
const MAX_BODY: usize = 2 << 20;
/// `/healthcheck` reports Kafka as unhealthy if no broker responds within this time.
const HEALTH_PATIENCE: Duration = Duration::from_secs(2);
const JSON: &str = "application/json";
/// Paths without a login, as in ksqlDB.
pub(super) const OPEN_PATHS: [&str; 3] = ["/healthcheck", "/v1/metadata", "/v1/metadata/id"];

/// The HTTP addresses of a server, as clients of ksqlDB know them.
pub(crate) struct Rest {
    engine: Arc<Engine>,
}

/// The body of a request with statements.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Body {
    #[serde(alias = "sql")]
    ksql: String,
    #[serde(default)]
    streams_properties: Option<BTreeMap<String, Json>>,
    /// As `streams_properties`: some clients send both.
    #[serde(default)]
    properties: Option<BTreeMap<String, Json>>,
    #[serde(default)]
    session_variables: Option<BTreeMap<String, Json>>,
    #[serde(default)]
    command_sequence_number: Option<i64>,
}

fn texts(values: Option<BTreeMap<String, Json>>) -> BTreeMap<String, String> {
    let text = |value: Json| if let Json::String(text) = value { text } else { value.to_string() };
    values.unwrap_or_default().into_iter().map(|(name, value)| (name, text(value))).collect()
}

/// The properties that a request sets.
fn session(properties: Option<BTreeMap<String, Json>>) -> Result<Session, Fault> {
    let properties = texts(properties);
    properties.iter().try_for_each(|(name, value)| session::check(name, value))?;
    Ok(properties)
}

/// A client with its permissions. Its use of topics goes to the audit log.
pub(super) fn user_of(engine: &Engine, caller: &Caller, groups: Arc<[String]>, auditor: Auditor) -> Actor {
    Actor::new(engine.rights.as_ref(), caller.client())
        .with_groups(groups)
        .with_recorder(Arc::new(audit::TopicUse(auditor)))
}

/// The header `Authorization`.
fn login<B>(request: &Request<B>) -> Option<String> {
    header_text(request, header::AUTHORIZATION).map(str::to_owned)
}

fn read<T: serde::de::DeserializeOwned>(body: &[u8]) -> Result<T, Fault> {
    serde_json::from_slice(body)
        .map_err(|error| Fault::request(format!("Cannot read the request body as JSON: {error}")))
}

impl Body {
    fn session(&self) -> Result<Session, Fault> {
        let properties = [&self.streams_properties, &self.properties].into_iter().flatten().flatten();
        session(Some(properties.map(|(name, value)| (name.clone(), value.clone())).collect()))
    }
}

impl Rest {
    pub(crate) fn new(engine: Arc<Engine>) -> Self {
        Self { engine }
    }

    async fn info(&self) -> Result<Json, Fault> {
        let cluster = self.engine.admin.describe_cluster().await?.cluster_id;
        let service = &self.engine.config.service_id;
        let status = if self.engine.is_ready() { "RUNNING" } else { "INITIALIZING" };
        Ok(json!({ "KsqlServerInfo": {
            "version": env!("CARGO_PKG_VERSION"), "kafkaClusterId": cluster, "ksqlServiceId": service, "serverStatus": status,
        } }))
    }

    async fn cluster_id(&self) -> Result<Json, Fault> {
        let cluster = self.engine.admin.describe_cluster().await?.cluster_id;
        let clusters = json!({ "kafka-cluster": cluster, "ksql-cluster": self.engine.config.service_id });
        Ok(json!({ "id": "", "scope": { "path": [], "clusters": clusters } }))
    }

    async fn health(&self) -> Json {
        let described = time::timeout(HEALTH_PATIENCE, self.engine.admin.describe_cluster()).await;
        let kafka = matches!(described, Ok(Ok(_)));
        let metastore = self.engine.is_ready();
        json!({ "isHealthy": kafka && metastore, "details": {
            "metastore": { "isHealthy": metastore }, "kafka": { "isHealthy": kafka }, "commandRunner": { "isHealthy": metastore },
        }, "serverState": if metastore { "READY" } else { "INITIALIZING" } })
    }

    /// The user of a request.
    fn actor<B>(&self, request: &Request<B>) -> Actor {
        user_of(&self.engine, &Caller::of(request), Groups::of(request), Auditor::of(request))
    }

    async fn ksql(&self, request: Request<Incoming>) -> Result<Json, Fault> {
        let (login, actor, auditor) = (login(&request), self.actor(&request), Auditor::of(&request));
        let body: Body = read(&read_body(request.into_body(), MAX_BODY).await?)?;
        if body.command_sequence_number.is_some() {
            self.engine.journal.refresh().await?;
        }
        let (session, variables) = (body.session()?, texts(body.session_variables));
        statements::run(&self.engine, &body.ksql, statements::Request { session, variables, login, actor }, &auditor)
            .await
    }

    async fn query(&self, request: Request<Incoming>, accept: Option<&str>, default: Form) -> Result<Reply, Fault> {
        let (login, actor) = (login(&request), self.actor(&request));
        let expiry = expiry::Expiry::of(&request);
        let extensions = query::Extensions::of(request.uri().query());
        let body: Body = read(&read_body(request.into_body(), MAX_BODY).await?)?;
        let form = Form::of(accept, default);
        let (progress, mut reports) = tokio::sync::mpsc::channel(1);
        let (engine, user) = (Arc::clone(&self.engine), actor.clone());
        let mut start: preparation::Start = Box::pin(async move {
            body.select(&engine, &user, login.as_deref(), form, extensions.progress.then_some(&progress)).await
        });
        let selected = tokio::select! {
            biased;
            selected = &mut start => selected?,
            Some(first) = reports.recv() => {
                return Ok(preparation::reply(start, first, reports, form, extensions, self.engine.budget.memory()));
            }
        };
        match selected {
            Selected::Rows(rows) => {
                query::reply(
                    expiry.limit_rows(rows),
                    form,
                    extensions,
                    default == Form::Delimited,
                    self.engine.budget.memory(),
                )
                .await
            }
            Selected::Print(_) if matches!(form, Form::Array | Form::Protobuf) => {
                Err(Fault::new(40600, format!("PRINT requires the content type {}", Form::Delimited.media())))
            }
            Selected::Print(print) => {
                let pieces = self.engine.print(print, &actor, print::text).await?;
                Ok(stream(form.media(), expiry.limit(pieces, |error| print::text(vec![print::Line::Error(error)]))))
            }
        }
    }

    async fn terminate(&self, request: Request<Incoming>) -> Result<Json, Fault> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Terminate {
            /// Regular expressions of topics.
            #[serde(default)]
            delete_topic_list: Vec<String>,
        }
        access::check_server(&self.actor(&request))?;
        let auditor = Auditor::of(&request);
        let terminate: Terminate = read(&read_body(request.into_body(), MAX_BODY).await?)?;
        let action = Action::new("TerminateCluster", "SqlService", &self.engine.config.service_id);
        let pending = auditor.begin([action.with(json!({ "delete_topics": terminate.delete_topic_list }))]).await;
        let result = self.engine.terminate_cluster(&terminate.delete_topic_list, auditor.clone()).await;
        auditor.finish(pending, &result).await;
        let sequence = result?;
        let status = json!({ "status": "SUCCESS", "message": "The cluster is terminated.", "queryId": null });
        Ok(json!([{
            "@type": "currentStatus", "statementText": "TERMINATE CLUSTER;", "warnings": [], "commandSequenceNumber": sequence,
            "commandId": "cluster/TerminateCluster/terminate", "commandStatus": status,
        }]))
    }

    async fn close_query(&self, request: Request<Incoming>) -> Result<Json, Fault> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Close {
            query_id: String,
        }
        let actor = self.actor(&request);
        let close: Close = read(&read_body(request.into_body(), MAX_BODY).await?)?;
        if self.engine.close_push(&close.query_id, &actor) {
            return Ok(json!({}));
        }
        Err(Fault::request(format!("No running query has the ID {}", close.query_id)))
    }
}

impl Api for Rest {
    type Error = Fault;
    const NO_PAGES: &'static str =
        "Cross-origin requests are rejected unless access.control.allow.origin allows the origin";

    fn allowed_origins(&self) -> &str {
        &self.engine.config.allowed_origin
    }

    async fn answer(&self, path: &[&str], request: Request<Incoming>) -> Result<Reply, Fault> {
        let accept = header_text(&request, header::ACCEPT).map(str::to_owned);
        let has_statements = *request.method() == Method::POST || path == ["ws", "query"];
        if has_statements && self.engine.config.queries_file.is_some() {
            return Err(Fault::new(40300, "The server runs the statements in ksql.queries.file and accepts no others"));
        }
        // A server that has just started does not know the statements of the others yet.
        if has_statements && !self.engine.is_ready() {
            self.engine.journal.refresh().await?;
        }
        let json = |value: Json| reply(StatusCode::OK, JSON, value.to_string());
        match (request.method(), path) {
            (&Method::GET, [] | ["info"]) => self.info().await.map(json),
            (&Method::GET, ["v1", "metadata"]) => {
                let id = self.cluster_id().await?;
                Ok(json(json!({ "version": env!("CARGO_PKG_VERSION"), "clusterId": id })))
            }
            (&Method::GET, ["v1", "metadata", "id"]) => self.cluster_id().await.map(json),
            (&Method::GET, ["healthcheck"]) => Ok(json(self.health().await)),
            (&Method::GET, ["clusterStatus"]) => {
                let is_for_all = request.uri().query() != Some(cluster_status::OWN);
                let (login, actor) = (login(&request), self.actor(&request));
                Ok(json(cluster_status::answer(&self.engine, &actor, is_for_all, login.as_deref()).await))
            }
            (&Method::GET, ["clusterStatus", "warnings", topic, keeper @ ..]) => {
                let (keeper, query) = (keeper.first().copied(), request.uri().query());
                cluster_status::warnings(&self.engine, &self.actor(&request), topic, keeper, query).map(json)
            }
            (&Method::GET, ["status"]) => {
                access::check_server(&self.actor(&request))?;
                Ok(json(statements::all_statuses(&self.engine)))
            }
            (&Method::GET, ["status", id @ ..]) => {
                statements::status(&self.engine, &id.join("/"), &self.actor(&request)).map(json)
            }
            (&Method::GET, ["is_valid_property", name]) => {
                session::check_name(name)?;
                let mut valid = json(true.into());
                if let Some(warning) =
                    session::warning(name).and_then(|warning| header::HeaderValue::from_str(&warning.to_string()).ok())
                {
                    valid.headers_mut().insert("ottla-warning", warning);
                }
                Ok(valid)
            }
            (&Method::GET, ["ws", "query"]) => {
                let actor = self.actor(&request);
                websocket::answer(Arc::clone(&self.engine), actor, request)
            }
            (&Method::POST, ["ksql", "terminate"]) => self.terminate(request).await.map(json),
            (&Method::POST, ["ksql"]) => self.ksql(request).await.map(json),
            (&Method::POST, ["query"]) => self.query(request, accept.as_deref(), Form::Objects).await,
            (&Method::POST, ["query-stream"]) => self.query(request, accept.as_deref(), Form::Delimited).await,
            (&Method::POST, ["close-query"]) => self.close_query(request).await.map(json),
            (&Method::POST, ["inserts-stream"]) => {
                let form = Form::of(accept.as_deref(), Form::Delimited);
                let actor = self.actor(&request);
                inserts::answer(Arc::clone(&self.engine), actor, request, form).await
            }
            _ => Err(Fault::new(40400, "Not Found")),
        }
    }
}
