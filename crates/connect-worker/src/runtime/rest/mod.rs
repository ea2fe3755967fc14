//! The REST interface of Kafka Connect.

mod audit;
mod connectors;
mod lazy;
mod loggers;
mod metrics;
mod offsets;
mod plugins;
mod shown;

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use ottla_client::Admin;
use ottla_http::{
    Answer, Api, Auditor, Handler, Incoming, Method, Query, Reply, Request, StatusCode, preflight, read_body, respond,
};
use ottla_metrics::Exposition;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::sync::SetOnce;

use super::context::{Context, VERSION};
use super::fault::Fault;
pub(crate) use connectors::check;
pub(crate) use lazy::Lazy;

/// Most bytes of a request's body. A topic takes smaller records by default.
const MAX_BODY: usize = 8 << 20;
const JSON: &str = "application/json";

/// The REST interface of Kafka Connect.
#[derive(Debug)]
pub(crate) struct Rest {
    /// What requests need, once the worker has started.
    ready: SetOnce<Ready>,
    /// Present in an embedded worker.
    lazy: Option<Arc<Lazy>>,
    allowed_origin: String,
}

/// A worker that has started.
#[derive(Debug)]
pub(crate) struct Ready {
    pub(crate) context: Arc<Context>,
    pub(crate) admin: Admin,
    /// The id of the cluster, once a broker has told it.
    cluster_id: OnceLock<String>,
}

impl Ready {
    pub(crate) fn new(context: Arc<Context>, admin: Admin) -> Self {
        Self { context, admin, cluster_id: OnceLock::new() }
    }
}

/// A request.
struct Call<'r> {
    method: Method,
    path: &'r [&'r str],
    query: Query,
    body: &'r [u8],
}

impl Call<'_> {
    /// The body as JSON. A struct can also be an array of its fields, which [`audit`] must take into account.
    fn read<T: DeserializeOwned>(&self) -> Result<T, Fault> {
        serde_json::from_slice(self.body)
            .map_err(|error| Fault::new(400, format!("Cannot read the request body: {error}")))
    }
}

impl Rest {
    pub(crate) fn new(allowed_origin: &str, lazy: Option<Arc<Lazy>>) -> Arc<Self> {
        Arc::new(Self { ready: SetOnce::new(), lazy, allowed_origin: allowed_origin.to_owned() })
    }

    /// Begins to answer requests.
    pub(crate) fn start(&self, ready: Ready) {
        // A worker starts once.
        let _ = self.ready.set(ready);
    }
}

impl Api for Rest {
    type Error = Fault;
    const NO_PAGES: &'static str =
        "Cross-origin requests are rejected unless access.control.allow.origin allows the origin";

    fn allowed_origins(&self) -> &str {
        &self.allowed_origin
    }

    async fn answer(&self, path: &[&str], request: Request<Incoming>) -> Result<Reply, Fault> {
        let query = Query::parse(request.uri().query())?;
        let (method, auditor) = (request.method().clone(), Auditor::of(&request));
        let body = read_body(request.into_body(), MAX_BODY).await?;
        let call = Call { method, path, query, body: &body };
        let _permit = match &self.lazy {
            Some(lazy) => match lazy.answer(&self.ready, &call).await? {
                Some(answer) => return Ok(answer.reply(JSON)),
                None => Some(lazy.admit(&self.ready, &call).await?),
            },
            None => None,
        };
        let ready = match (self.ready.get(), path) {
            (Some(ready), _) => ready,
            (None, ["health"]) => return Ok(health(false).reply(JSON)),
            (None, _) => return Err(Fault::new(503, "The worker is starting")),
        };
        let pending = auditor.begin(audit::action(&call)).await;
        let result = route(ready, &call).await;
        auditor.finish(pending, &result).await;
        Ok(result?.reply(JSON))
    }
}

async fn route(ready: &Ready, call: &Call<'_>) -> Result<Answer, Fault> {
    match (call.method.as_str(), call.path) {
        ("GET", []) => about(ready).await,
        ("GET", ["health"]) => Ok(ready.context.problem().map_or_else(|| health(true), |problem| unhealthy(&problem))),
        (_, ["connectors", name, "offsets"]) => offsets::answer(ready, call, name).await,
        (_, ["connectors", ..]) => connectors::answer(ready, call).await,
        (_, ["connector-plugins", ..]) => plugins::answer(&ready.context, call).await,
        (_, ["admin", "loggers", ..]) => loggers::answer(call),
        (_, [] | ["health"]) => Err(Fault::no_method()),
        _ => Err(Fault::no_address()),
    }
}

impl Handler for Rest {
    const NAME: Option<&'static str> = Some("Connect worker");

    fn metrics(&self, out: &mut Exposition) {
        if let Some(ready) = self.ready.get() {
            metrics::write(&ready.context, out);
        }
    }

    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        respond(self, request).await
    }

    fn preflight(&self, request: &Request<Incoming>) -> Option<Reply> {
        preflight(self, request)
    }
}

async fn about(ready: &Ready) -> Result<Answer, Fault> {
    let id = match ready.cluster_id.get() {
        Some(id) => id.clone(),
        None => {
            let cluster = ready.admin.describe_cluster().await?;
            ready.cluster_id.get_or_init(|| cluster.cluster_id).clone()
        }
    };
    let commit = concat!("ottla-", env!("CARGO_PKG_VERSION"));
    Ok(Answer::ok(json!({ "version": VERSION, "commit": commit, "kafka_cluster_id": id })))
}

fn health(is_ready: bool) -> Answer {
    let (status, name, message) = match is_ready {
        true => (StatusCode::OK, "healthy", "The worker has started and is handling requests."),
        false => (StatusCode::SERVICE_UNAVAILABLE, "starting", "The worker is starting."),
    };
    Answer { status, ..Answer::ok(json!({ "status": name, "message": message })) }
}

fn unhealthy(problem: &str) -> Answer {
    let body = json!({ "status": "unhealthy", "message": problem });
    Answer { status: StatusCode::INTERNAL_SERVER_ERROR, ..Answer::ok(body) }
}
