//! `ottla schema-registry`: a schema registry by itself, for any Kafka cluster.

use std::process::ExitCode;

use ottla_http::HttpServer;
use ottla_schema_registry::{Options, Policy, RegistryConfig, start_with_policy};

use super::audit::forward;
use super::service::{self, ServiceArgs};

pub(super) async fn run(args: ServiceArgs) -> anyhow::Result<ExitCode> {
    service::run(begin(&args), HttpServer::urls, HttpServer::stop).await
}

async fn begin(args: &ServiceArgs) -> anyhow::Result<HttpServer> {
    let (mut config, mut policy) = (RegistryConfig::default(), Policy::default());
    config.set("kafkastore.bootstrap.servers", "localhost:9092")?;
    config.set("kafkastore.client.id", "schema-registry")?;
    config.set("kafkastore.default.api.timeout.ms", "10000")?;
    args.apply("SCHEMA_REGISTRY_", |key, value| config.set_with_policy(&mut policy, key, value))?;
    config.http.audit = forward::start(&config.client);
    config.http.follow_brokers(&config.client.bootstrap_servers, config.client.security.has_credentials(), None)?;
    let RegistryConfig { http, topic, replication_factor, compatibility_level, client } = config;
    let listen = http.addresses().await?;
    let client = Box::new(move || Some(client.clone()));
    let options = Options { listen, topic, replication_factor, compatibility_level, client };
    Ok(start_with_policy(options, None, policy).await?)
}
