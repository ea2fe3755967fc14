//! `ottla console`: a separate web console for any Kafka cluster.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context as _;
use clap::Args;
use ottla_actions::Servers;
use ottla_admin::endpoints::{CONNECT, Endpoints, SQL};
use ottla_audit::AuditLog;
use ottla_client::ClientConfig;
use ottla_client::connection::Address;
use ottla_config::Settings;
use ottla_console::{Access, Check, ClientMetrics, ConsoleConfig, Entrance, Figures, Node, Options, Probe};
use ottla_env::{fs, net};
use ottla_http::HttpServer;

use super::audit::forward;
use super::connect::ConnectArgs;
use super::servers::ServerArgs;
use super::service;

/// Run a web console for any Kafka cluster
#[derive(Debug, Args)]
pub(crate) struct ConsoleArgs {
    /// Properties file for a multi-cluster console with authentication and roles. Cannot be combined with other flags
    #[arg(
        value_name = "FILE",
        conflicts_with_all = [
            "listen", "port", "host", "read_only", "schema_registry", "connect_worker", "sql_server", "bootstrap_server",
            "command_config", "profile", "properties",
        ]
    )]
    file: Option<PathBuf>,
    /// Address to listen on. A non-loopback address also requires --host
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:8080")]
    listen: String,
    /// Port to listen on at localhost, instead of --listen
    #[arg(long, short = 'p', value_name = "PORT", conflicts_with = "listen")]
    port: Option<u16>,
    /// Host name that browsers on other machines use to reach the console; repeatable
    #[arg(long, value_name = "NAME")]
    host: Vec<String>,
    /// Reject all changes, including new records
    #[arg(long)]
    read_only: bool,
    #[command(flatten)]
    servers: ServerArgs,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: ConsoleArgs) -> anyhow::Result<ExitCode> {
    service::run(begin(&args), HttpServer::urls, HttpServer::stop).await
}

async fn begin(args: &ConsoleArgs) -> anyhow::Result<HttpServer> {
    if let Some(file) = &args.file {
        return begin_with(file).await;
    }
    let listen = args.port.map_or_else(|| args.listen.clone(), |port| format!("127.0.0.1:{port}"));
    let invalid = || format!("--listen {listen}: expected HOST:PORT");
    let Address { host, port } = Address::parse(&listen).with_context(invalid)?;
    let mut addresses = net::resolve(&host, port).await.with_context(|| format!("--listen {listen}"))?;
    // `localhost` may have an IPv4 and an IPv6 address; the console listens on IPv4, which most browsers try.
    addresses.sort_by_key(|address| !address.is_ipv4());
    let access = if args.read_only { Access::ReadOnly } else { Access::Full };
    let options = Options { listen: addresses.into(), access, console_hosts: args.host.clone() };
    let beside = Beside::new(args.servers.endpoints(&args.connect)?)?;
    Ok(ottla_console::start(options, Arc::new(beside)).await?)
}

/// Starts a console for the clusters of a properties file.
async fn begin_with(file: &Path) -> anyhow::Result<HttpServer> {
    let name = file.display().to_string();
    let mut settings = Settings::default();
    settings.add_file(&name, &fs::read(file).with_context(|| format!("cannot read {name}"))?)?;
    let mut config = ConsoleConfig::default();
    service::apply(&settings, |key, value| config.set(key, value))?;
    config.check().with_context(|| name.clone())?;
    let mut nodes: Vec<(String, Arc<dyn Node>)> = Vec::new();
    for (name, cluster) in config.clusters() {
        let endpoints = Endpoints { kafka: cluster.client.clone(), services: cluster.registry.clone() };
        let endpoints = endpoints.with_url(CONNECT, cluster.connect.as_deref()).with_url(SQL, cluster.sql.as_deref());
        let beside = Beside::new(endpoints).with_context(|| format!("cluster.{name}"))?;
        nodes.push((name.to_owned(), Arc::new(beside)));
    }
    Ok(ottla_console::start_clusters(&config, nodes).await?)
}

/// Replaces the node of the console: the data comes from the cluster only.
struct Beside {
    audit: AuditLog,
    endpoints: Endpoints,
    servers: Servers,
}

impl Beside {
    fn new(endpoints: Endpoints) -> anyhow::Result<Self> {
        Ok(Self { servers: Servers::of(&endpoints)?, audit: forward::start(&endpoints.kafka), endpoints })
    }
}

impl Node for Beside {
    fn metrics(&self) -> String {
        String::new()
    }

    fn check(&self, _: Probe) -> Vec<Check> {
        vec![Check { name: "console", ok: true, detail: "running".to_owned() }]
    }

    fn figures(&self) -> Figures {
        Figures::default()
    }

    fn entrance(&self) -> Option<Entrance> {
        None
    }

    fn client(&self) -> Option<ClientConfig> {
        Some(self.endpoints.kafka.clone())
    }

    fn schema_registry(&self) -> Option<String> {
        self.endpoints.services.get("schema.registry.url").cloned()
    }

    fn schema_registry_properties(&self) -> BTreeMap<String, String> {
        self.endpoints.registry_properties()
    }

    fn servers(&self) -> Servers {
        self.servers.clone()
    }

    fn audit_log(&self) -> AuditLog {
        self.audit.clone()
    }

    fn is_member(&self) -> bool {
        false
    }

    fn lag_trend(&self, _: &str) -> Vec<(i64, i64)> {
        Vec::new()
    }

    fn config_origins(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    fn client_metrics(&self) -> Vec<ClientMetrics> {
        Vec::new()
    }

    fn host_names(&self) -> Vec<String> {
        Vec::new()
    }

    fn node_id(&self) -> i32 {
        -1
    }
}
