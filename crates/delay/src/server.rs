//! The standalone server: delivers for the configured targets of any Kafka cluster, and serves metrics.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ottla_client::{Admin, ClientConfig, Cluster};
use ottla_config::{ConfigError, properties};
use ottla_env::{random, time};
use ottla_http::{Handler, HttpConfig, HttpServer, Incoming, Reply, Request, StatusCode};
use ottla_metrics::Exposition;

use crate::checkpoint::HEARTBEAT;
use crate::error::Error;
use crate::service::Service;
use crate::topics::{self, Names};

properties! {
    /// The properties of a standalone server.
    #[non_exhaustive]
    pub struct Config {
        /// The listener for `/metrics` and `/healthz`.
        pub http: HttpConfig = HttpConfig::new(8084),
        /// The connection to the cluster.
        pub client: ClientConfig = ClientConfig::default(),
    }
    "ottla.delay.topics": List = "", High => topics: String,
        "Topics to which this server delivers delayed records.";
    "ottla.delay.memory.max.bytes": Long = none where AtLeast(1024), Low => max_bytes: usize as memory_max,
        "Memory for the index of waiting records. If it is not set, 96 MiB, or less with little memory.";
}

fn memory_max(text: &str) -> Result<usize, &'static str> {
    Ok(ottla_config::typed::optional(text)?.unwrap_or(96 << 20))
}

impl Config {
    /// Sets a property of the server, its listener or its client. The listener's `ssl.*` properties have the prefix
    /// `listeners.https.`, as in Kafka Connect.
    ///
    /// # Errors
    /// When the name is unknown or the value is invalid.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        let value = value.trim();
        let invalid = |expected: &str| ConfigError::Conflict(format!("invalid {name}: expected {expected}"));
        let of_listener = name.strip_prefix("listeners.https.").unwrap_or(name);
        if self.set_field(name, value)?.is_some()
            || !name.starts_with("ssl.") && self.http.set(of_listener, value).map_err(invalid)?
        {
            return Ok(());
        }
        self.client.set(name, value).map_err(|error| error.of_program(name, &[Self::ROWS, HttpConfig::ROWS]))
    }
}

/// A running standalone server.
#[derive(Debug)]
pub struct Server {
    http: HttpServer,
    targets: Arc<Targets>,
}

impl Server {
    /// Starts the server. The cluster does not have to be available yet.
    ///
    /// # Errors
    /// When the properties are invalid, or the listener cannot be bound.
    pub async fn start(mut config: Config) -> Result<Self, Error> {
        let names: Vec<Names> = Names::of_list(&config.topics).collect::<Result<_, _>>()?;
        if names.is_empty() {
            return Err(Error::Invalid("specify the targets with --topic or ottla.delay.topics".to_owned()));
        }
        let service = Service::new(format!("server {:08x}", random::next_u64() >> 32), config.max_bytes);
        let targets = Arc::new(Targets { admin: Admin::with_cluster(Cluster::lazy(&config.client)?), names, service });
        config
            .http
            .follow_brokers(&config.client.bootstrap_servers, config.client.security.has_credentials(), None)
            .map_err(|error| Error::Invalid(error.to_string()))?;
        let http = async { HttpServer::start("delay", config.http.addresses().await?, Arc::clone(&targets)).await };
        let http = http.await.map_err(|error| Error::Invalid(error.to_string()))?;
        Ok(Self { http, targets })
    }

    /// The URLs of the listeners.
    #[must_use]
    pub fn urls(&self) -> String {
        self.http.urls()
    }

    /// Shuts down gracefully.
    pub async fn stop(self) {
        self.targets.service.stop().await;
        self.http.stop().await;
    }
}

#[derive(Debug)]
struct Targets {
    admin: Admin,
    names: Vec<Names>,
    service: Service,
}

impl Handler for Targets {
    const NAME: Option<&'static str> = Some("delay server");

    async fn handle(&self, _: IpAddr, _: Request<Incoming>) -> Reply {
        ottla_http::text(StatusCode::NOT_FOUND, "this server has only /metrics and /healthz\n")
    }

    fn metrics(&self, out: &mut Exposition) {
        self.service.metrics(out);
    }

    /// Follows the partition counts of the waiting topics.
    async fn run(&self) {
        // Partition 0 is always assigned, so that its worker reports a missing topic or an unavailable cluster.
        let mut counts: BTreeMap<Names, usize> = self.names.iter().map(|names| (names.clone(), 1)).collect();
        loop {
            let mut partitions = BTreeSet::new();
            for (names, count) in &mut counts {
                if let Ok(Ok(Some(topic))) = time::timeout(HEARTBEAT, topics::find(&self.admin, &names.waiting)).await {
                    *count = topic.partitions.len();
                }
                partitions.extend((0..).take(*count).map(|partition| (names.clone(), partition)));
            }
            if let Err(error) = self.service.assign(self.admin.cluster().config(), &partitions) {
                tracing::error!(%error, "cannot start delayed delivery");
            }
            time::sleep(HEARTBEAT).await;
        }
    }
}
