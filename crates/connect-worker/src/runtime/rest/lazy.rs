//! Requests to an embedded worker, which starts when a request needs it.

use std::time::Duration;

use ottla_env::{time, watch};
use ottla_http::{Answer, StatusCode};
use serde_json::json;
use tokio::sync::{Semaphore, SemaphorePermit, SetOnce};

use super::{Call, Ready, health};
use crate::runtime::fault::Fault;
use crate::runtime::journal::Scope;
use crate::runtime::{access, handover};

/// How long a request waits for the worker to start.
const START_TIMEOUT: Duration = Duration::from_secs(15);
/// Maximum number of concurrent requests; further ones wait.
const MAX_REQUESTS: u16 = 1024;

/// The state that an embedded worker shares with its requests.
#[derive(Debug)]
pub(crate) struct Lazy {
    /// Whether the configuration topic exists or a request needs the worker.
    pub(crate) is_wanted: watch::Sender<bool>,
    /// Why the last start failed.
    pub(crate) failure: watch::Sender<Option<String>>,
    pub(crate) stopping: SetOnce<()>,
    /// A handover takes all permits, so that no connector is created during or after it.
    requests: Semaphore,
}

impl Lazy {
    pub(crate) fn new(is_wanted: watch::Sender<bool>) -> Self {
        let requests = Semaphore::new(MAX_REQUESTS.into());
        Self { is_wanted, failure: watch::Sender::new(None), stopping: SetOnce::new(), requests }
    }

    /// Responds to the requests that do not start the worker, so that probes and listings create no topics.
    pub(super) async fn answer(&self, ready: &SetOnce<Ready>, call: &Call<'_>) -> Result<Option<Answer>, Fault> {
        let is_idle = !*self.is_wanted.borrow();
        Ok(match (call.method.as_str(), call.path) {
            ("GET", ["health"]) if !ready.initialized() => Some(health(is_idle)),
            ("GET", ["connectors"]) if is_idle && call.query.get("expand").is_some() => Some(Answer::ok(json!({}))),
            ("GET", ["connectors"]) if is_idle => Some(Answer::ok(json!([]))),
            ("POST", path) if path == handover::PATH => Some(self.release_port(ready).await?),
            _ => None,
        })
    }

    /// Starts the worker and waits for it. The caller keeps the permit until it has responded.
    pub(super) async fn admit(&self, ready: &SetOnce<Ready>, call: &Call<'_>) -> Result<SemaphorePermit<'_>, Fault> {
        let permit = self.requests.acquire().await.map_err(|_| Fault::stops())?;
        self.is_wanted.send_replace(true);
        let context = &self.started(ready).await?.context;
        // These requests create clients from a stored configuration, which may not have come through the REST API.
        if let ["connectors", name, "offsets" | "fence"] = call.path {
            context.journal.refresh(Scope::Connectors).await?;
            let state = context.journal.state();
            let (_, config) = state.connector(name).ok_or_else(|| Fault::no_connector(name))?;
            access::check(context, name, config).await?;
        }
        Ok(permit)
    }

    async fn started<'r>(&self, ready: &'r SetOnce<Ready>) -> Result<&'r Ready, Fault> {
        time::timeout(START_TIMEOUT, ready.wait()).await.map_err(|_| match &*self.failure.borrow() {
            Some(cause) => Fault::new(503, format!("The worker cannot start: {cause}")),
            None => Fault::new(503, "The worker is starting"),
        })
    }

    async fn release_port(&self, ready: &SetOnce<Ready>) -> Result<Answer, Fault> {
        let _all = self.requests.acquire_many(MAX_REQUESTS.into()).await.map_err(|_| Fault::stops())?;
        let is_wanted = *self.is_wanted.borrow();
        if is_wanted {
            let conflict = |fault: Fault| Fault::new(409, fault.message);
            let journal = &self.started(ready).await.map_err(conflict)?.context.journal;
            journal.refresh(Scope::Connectors).await.map_err(conflict)?;
            if journal.state().connectors().next().is_some() {
                return Err(Fault::new(409, "The embedded worker has connectors"));
            }
        }
        tracing::warn!(
            event = "connect_port_released",
            "another worker takes over the port of the embedded Connect worker, which stays off until the node restarts"
        );
        self.requests.close();
        let _ = self.stopping.set(());
        Ok(Answer { status: StatusCode::ACCEPTED, ..Answer::ok(json!({})) })
    }
}
