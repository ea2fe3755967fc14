//! `ottla sql-server`: a SQL server by itself, for any Kafka cluster.

use std::process::ExitCode;

use anyhow::Context as _;
use clap::Args;
use ottla_sql::server::{SqlConfig, SqlServer, start};

use super::audit::forward;
use super::service::{self, ServiceArgs};

/// Arguments of `ottla sql-server`.
#[derive(Debug, Args)]
pub(crate) struct SqlServerArgs {
    /// File of statements to run at startup; the server accepts no other statements
    #[arg(long, value_name = "FILE")]
    queries_file: Option<String>,
    #[command(flatten)]
    service: ServiceArgs,
}

pub(super) async fn run(args: SqlServerArgs) -> anyhow::Result<ExitCode> {
    service::run(begin(&args), SqlServer::urls, SqlServer::stop).await
}

async fn begin(args: &SqlServerArgs) -> anyhow::Result<SqlServer> {
    let mut config = SqlConfig::default();
    config.set("bootstrap.servers", "localhost:9092")?;
    config.set("client.id", "sql")?;
    let state_limits = super::service_memory::fit_sql();
    let settings = args.service.read("KSQL_")?;
    service::apply(&settings, |key, value| config.set(key, value))?;
    if service::lacks_service(&settings, "ksql.connect.url", &config.client) {
        config.connect_url.clear();
    }
    if let Some((on_disk, in_memory)) = state_limits.filter(|_| config.state_memory_max_bytes == u64::MAX) {
        let has_directory = config.properties.get("ksql.streams.state.dir").is_some_and(|path| !path.is_empty());
        config.state_memory_max_bytes = if has_directory { on_disk } else { in_memory };
    }
    if let Some(file) = &args.queries_file {
        config.set("ksql.queries.file", file)?;
    }
    config.listener.audit = forward::start(&config.client);
    let port = config.listener.port;
    start(config).await.with_context(|| format!("cannot start the server on port {port}"))
}
