//! A SQL server process and its HTTP client.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use ottla_env::task;
use ottla_http::{HttpClient, Request};
use ottla_sql::server::{SqlConfig, SqlStatus, start};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::Settings;
use super::model::Row;
use crate::servers::{Role, Server};
use crate::world::{World, seconds};

pub(super) struct SqlServer {
    pub(super) process: Arc<Server>,
    pub(super) address: String,
    pub(super) is_small: bool,
    /// The view from inside the current process.
    pub(super) status: Arc<Mutex<Arc<SqlStatus>>>,
    client: HttpClient,
}

impl SqlServer {
    pub(super) fn start(world: &'static World, settings: &Settings, id: i32) -> Arc<Self> {
        let (address, is_small) = (format!("sql-{id}:8088"), settings.small_server == Some(id));
        let url = format!("http://{address}");
        let mut config = SqlConfig { client: world.client_config(), ..SqlConfig::default() };
        for (name, value) in [
            ("listeners", url.as_str()),
            ("ksql.streams.auto.offset.reset", "earliest"),
            ("processing.guarantee", if settings.is_exactly_once { "exactly_once_v2" } else { "at_least_once" }),
            ("num.stream.threads", &settings.threads.to_string()),
            ("cache.max.bytes.buffering", &settings.cache_bytes.to_string()),
            ("ottla.sql.state.memory.max.bytes", if is_small { "1" } else { "100000000" }),
            // Fewer idle polls make a run cheaper.
            ("poll.ms", "500"),
        ] {
            config.set(name, value).expect("a property");
        }
        let status = Arc::<Mutex<Arc<SqlStatus>>>::default();
        let current = Arc::clone(&status);
        let process = Server::start(world, Role::Sql, id, move || {
            let config = SqlConfig { status: Arc::default(), ..config.clone() };
            *current.lock() = Arc::clone(&config.status);
            Box::pin(async {
                let server = start(config).await?;
                task::signal::terminate().await;
                server.stop().await;
                Ok(())
            })
        });
        Arc::new(Self { process, address, is_small, status, client: HttpClient::new(&url, None).expect("a URL") })
    }

    async fn post(&self, path: &str, sql: &str, timeout: Duration) -> anyhow::Result<Vec<Value>> {
        let request =
            Request::post(path).header("accept", "application/json").body(json!({ "sql": sql }).to_string().into())?;
        let response = Box::pin(self.client.request(request, timeout)).await;
        let (status, body) = response.with_context(|| self.address.clone())?;
        ensure!(status == 200, "{}: {}", self.address, String::from_utf8_lossy(&body));
        Ok(serde_json::from_slice(&body)?)
    }

    pub(super) async fn execute(&self, statement: &str, timeout: Duration) -> anyhow::Result<Value> {
        Ok(self.post("/ksql", statement, timeout).await?.pop().unwrap_or_default())
    }

    /// The rows of a pull query, and its warnings if it has any.
    pub(super) async fn select(&self, query: &str) -> anyhow::Result<(Vec<Row>, Option<Value>)> {
        let items = self.post("/query-stream", query, seconds(20)).await?;
        let (header, rows) = items.split_first().context("no header")?;
        let rows = serde_json::from_value(rows.into()).with_context(|| format!("{rows:?}"))?;
        Ok((rows, header.get("warnings").cloned()))
    }
}
