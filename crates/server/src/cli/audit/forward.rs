//! Sends the audit events of a standalone server to a broker of its cluster.

use std::io;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_audit::{AuditLog, Request};
use ottla_client::admin::audit;
use ottla_client::{ClientConfig, Cluster, Error};
use parking_lot::Mutex;
use serde_json::json;

const TIMEOUT: Duration = Duration::from_secs(10);

/// The logs of this process. A console has one for each cluster.
static LOGS: Mutex<Vec<AuditLog>> = Mutex::new(Vec::new());

/// Starts a log, which connects when it has the first event.
pub(in crate::cli) fn start(client: &ClientConfig) -> AuditLog {
    // The server reports invalid client properties itself, when it needs them.
    let cluster = Cluster::lazy(client).map_err(|error| error.to_string());
    let log = AuditLog::forwarding(move |lines| {
        let cluster = cluster.clone();
        async move { send(&cluster.map_err(io::Error::other)?, lines).await.map_err(io::Error::other) }
    });
    LOGS.lock().push(log.clone());
    log
}

/// A broker without an audit log is not an error: the events are also in the server's own log.
async fn send(cluster: &Cluster, lines: String) -> Result<(), Error> {
    let request = json!(Request::Append(lines)).to_string();
    audit::send(&cluster.any_broker().await?, request.as_bytes(), TIMEOUT).await.map(drop)
}

/// Sends the remaining events of all logs.
pub(in crate::cli) async fn close() {
    let logs = std::mem::take(&mut *LOGS.lock());
    join_all(logs.iter().map(AuditLog::close)).await;
}
