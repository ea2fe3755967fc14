//! The HTTP server of a node, if `ottla.http.listener` names one.

use std::sync::Arc;
use std::time::Duration;

use ottla_audit::AuditLog;
use ottla_broker::Broker;
use ottla_broker::lifecycle::BoundListener;
use ottla_broker::metrics::lag;
use ottla_broker::security::node_security::NodeSecurity;
use ottla_console::{Access, Options};
use ottla_env::task::JoinHandle;
use ottla_env::{supervisor, time, watch};
use ottla_http::HttpServer;
use ottla_metadata::config::BrokerConfig;

use crate::budgets::Budgets;
use crate::http_config::{http_config, served, sockets};
use crate::schema_registry;
use crate::status::Status;
use crate::users::ClusterUsers;

pub(crate) const KEY: &str = "ottla.http.listener";
/// Time between two signs of life of the worker threads.
const BEAT: Duration = Duration::from_secs(1);

/// The HTTP server of a node with its console, if one is configured.
#[derive(Debug)]
pub(crate) struct Http {
    status: Arc<Status>,
    users: Arc<ClusterUsers>,
    server: Option<HttpServer>,
    beating: Option<JoinHandle<()>>,
}

impl Http {
    /// Binds the listener and serves it.
    pub(crate) async fn start(
        config: &Arc<BrokerConfig>,
        budgets: &Arc<Budgets>,
        bound: &[BoundListener],
        security: &Arc<NodeSecurity>,
        audit: &AuditLog,
    ) -> anyhow::Result<Self> {
        let status = Arc::new(Status::new(config, budgets, bound, security, audit));
        let users = ClusterUsers::new(&status);
        status.set_users(&users);
        let Some(listener) = &config.ottla_http_listener else {
            return Ok(Self { status, users, server: None, beating: None });
        };
        let options = Options {
            listen: sockets(&http_config(config, KEY, listener)?, KEY, listener, &users)
                .await?
                .with_budget(budgets.of(KEY)),
            access: match config.ottla_console_access.as_deref() {
                Some("none") => Access::None,
                Some("read-only") => Access::ReadOnly,
                _ => Access::Full,
            },
            console_hosts: config.ottla_console_hosts.clone(),
        };
        let outcome = ottla_console::start(options, Arc::clone(&status) as _).await;
        let server = served(outcome, config, KEY, listener, "console and metrics")?;
        let beating = server.is_some().then(|| {
            let status = Arc::clone(&status);
            supervisor::spawn("heartbeat of workers", async move {
                loop {
                    status.beat();
                    time::sleep(BEAT).await;
                }
            })
        });
        Ok(Self { status, users, server, beating })
    }

    /// The URL that is served.
    pub(crate) fn url(&self) -> Option<String> {
        self.server.as_ref().map(HttpServer::urls)
    }

    pub(crate) fn status(&self) -> &Status {
        &self.status
    }

    /// The users of the cluster, for all HTTP servers.
    pub(crate) fn users(&self) -> &Arc<ClusterUsers> {
        &self.users
    }

    /// Takes over the broker, which serves clients from now on.
    pub(crate) fn set_broker(&self, broker: &Arc<Broker>, stopping: &watch::Receiver<bool>) {
        self.status.set_broker(broker);
        let (broker, mut stopping, has_metrics) = (Arc::clone(broker), stopping.clone(), self.server.is_some());
        supervisor::spawn("lag of groups", async move {
            // A node without metrics samples its groups only once a client has asked for their progress.
            if !has_metrics {
                tokio::select! {
                    biased;
                    _ = stopping.wait_for(|stop| *stop) => return,
                    () = broker.group_lags.requested() => {}
                }
            }
            let client = |broker: &Broker| schema_registry::client(broker, lag::CLIENT_ID);
            Box::pin(lag::run(broker, client, stopping)).await;
        });
    }

    pub(crate) async fn stop(self) {
        if let Some(server) = self.server {
            server.stop().await;
        }
        if let Some(beating) = self.beating {
            beating.abort();
        }
        self.status.audit.close().await;
    }
}
