//! The server: takes statements over HTTP, keeps them in a topic, and runs their queries. Clients of ksqlDB use it
//! unchanged.
//!
//! ```text
//!   rest ── Engine ─┬─ plans a statement, creates its topics, writes it to the command topic (journal)
//!                   ├─ Queries: runs what the Metastore has, replayed from the command topic
//!                   ├─ push: a query whose rows go to its client
//!   postgres ───────┴─ pull: reads topics, the stores of running queries, and the system tables
//! ```

mod access;
mod begin;
mod chains;
mod clean_up;
mod command;
mod config;
mod discovery;
mod disk_guard;
mod disk_rules;
mod engine;
mod event_time;
mod fault;
mod handler;
mod headless;
mod internal_topics;
mod log;
mod members;
mod metastore;
mod metrics;
mod new_topic;
mod offline;
mod others;
mod policy;
mod postgres;
mod print;
mod properties;
mod pull;
mod push;
mod queries;
mod query_report;
mod query_topics;
mod readers;
mod recreated;
mod replacement;
mod report_cache;
mod reports;
mod rest;
mod running;
mod schemas;
mod session;
mod standby;
mod starts;
mod state;
mod status;
mod system;
mod temporary;
mod terminate;
mod threads;
mod topic_checks;
mod upstream;
mod view_settings;
mod views;
mod waiting;
mod warnings;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

pub use config::{SqlConfig, StateMax};
pub use members::Members;
use ottla_env::net;
use ottla_http::{Bound, Budget, HttpServer, Listening, Service};
use ottla_journal::{Journal, Keeper, TopicOptions};

use crate::functions::Registry;
use engine::Engine;
use handler::Protocols;
use metastore::Metastore;
pub use postgres::POSTGRES_LISTENER;
use rest::OPEN_PATHS;
pub use status::{SqlFigures, SqlStatus};
#[doc(hidden)]
pub use view_settings::BEFORE_VIEW;

/// A running server.
#[derive(Debug)]
pub struct SqlServer {
    http: HttpServer,
    engine: Arc<Engine>,
}

/// Binds the address of the configuration, serves requests, and runs the queries of the command topic.
///
/// # Errors
/// When the address cannot be bound, or a property is wrong.
pub async fn start(mut config: SqlConfig) -> io::Result<SqlServer> {
    config.listener.follow_brokers(
        &config.client.bootstrap_servers,
        config.client.security.has_credentials(),
        config.advertised.as_deref(),
    )?;
    let mut sockets = config.listener.addresses().await?.with_open_paths(&OPEN_PATHS);
    if let Some((host, port)) = &config.postgres_listener {
        sockets = sockets.with_other_protocol(POSTGRES_LISTENER, net::resolve(host, *port).await?, false);
    }
    let listening = Listening::bind(sockets).await?;
    SqlServer::serve(config, listening).await
}

impl Service for SqlServer {
    const NAME: &'static str = "SQL server";
    const OPEN_PATHS: &'static [&'static str] = &OPEN_PATHS;
    type Config = SqlConfig;

    async fn serve(mut config: SqlConfig, listening: Listening) -> io::Result<Self> {
        if config.advertised.is_none() {
            config.advertised = between_servers(&config, listening.bound()).await;
        }
        let budget = Arc::clone(listening.budget());
        let make = move || {
            let (engine, keeper) = engine(config, budget)?;
            let engine = Arc::new(engine);
            engine.config.status.is_of(&engine);
            Ok(Arc::new(Protocols::new(engine, keeper)))
        };
        let (http, protocols) = HttpServer::serve("sql server", listening, make).await?;
        let server = Self { http, engine: Arc::clone(&protocols.engine) };
        if let Some(file) = server.engine.config.queries_file.clone()
            && let Err(fault) = server.engine.load(&file).await
        {
            server.stop().await;
            return Err(io::Error::other(format!("cannot run the statements of {file}: {}", fault.message)));
        }
        Ok(server)
    }

    async fn end(self) {
        self.stop().await;
    }
}

/// The URL by which other servers reach this one, if `ksql.advertised.listener` does not name it.
async fn between_servers(config: &SqlConfig, bound: &[Bound]) -> Option<String> {
    let (listener, bound) = config.listener.listeners().zip(bound).nth(config.listener.internal_place())?;
    let mut own = listener.clone();
    own.port = bound.address.port();
    if own.is_everywhere() {
        own.host = net::host_name().await;
    }
    Some(own.to_string())
}

fn engine(mut config: SqlConfig, budget: Arc<Budget>) -> io::Result<(Engine, Keeper<Metastore>)> {
    // Statements must not store the entry. A headless server has no command topic.
    let is_factor_explicit = config.properties.remove(config::REPLICAS).is_some() && config.queries_file.is_none();
    let functions = Registry::standard().map_err(io::Error::other)?.with_time_zone(config.time_zone.clone());
    let functions = Arc::new(functions);
    let registry = crate::registry::client(&config.properties).map_err(|error| io::Error::other(error.message))?;
    let configs = [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
    let min_isr = config.internal_min_isr.map(|least| ("min.insync.replicas".to_owned(), least.to_string()));
    let topic = TopicOptions {
        name: config.command_topic(),
        replication_factor: config.internal_replicas,
        configs: configs
            .into_iter()
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .chain(min_isr)
            .collect::<BTreeMap<_, _>>(),
    };
    let client = config.client.clone();
    let connect = Box::new(move || Some(client.clone()));
    let initial = Metastore::new(Arc::clone(&functions));
    let (journal, keeper) = Journal::new(topic, config.service_id.clone(), initial, connect);
    let keeper = keeper.with_explicit_factor(is_factor_explicit);
    Ok((Engine::new(config, budget, journal, functions, registry.map(Arc::new)).map_err(io::Error::other)?, keeper))
}

impl SqlServer {
    /// The bound address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.http.address()
    }

    /// The URLs of all listeners, for people.
    #[must_use]
    pub fn urls(&self) -> String {
        let postgres = self.postgres_address().map(|address| format!(", postgresql://{address}"));
        self.http.urls() + &postgres.unwrap_or_default()
    }

    /// The bound address for PostgreSQL clients.
    #[must_use]
    pub fn postgres_address(&self) -> Option<SocketAddr> {
        self.http.other_address()
    }

    /// Commits and ends the queries, which other servers continue.
    pub async fn stop(self) {
        self.engine.stop().await;
        self.http.stop().await;
    }
}
