//! `ottla rest-proxy`: a REST proxy by itself, for any Kafka cluster.

use std::process::ExitCode;

use ottla_rest_proxy::{RestConfig, RestProxy, start};

use super::audit::forward;
use super::service::{self, ServiceArgs};

const REGISTRY_URL: &str = "schema.registry.url";

pub(super) async fn run(args: ServiceArgs) -> anyhow::Result<ExitCode> {
    service::run(begin(&args), RestProxy::urls, RestProxy::stop).await
}

async fn begin(args: &ServiceArgs) -> anyhow::Result<RestProxy> {
    let mut config = RestConfig::default();
    config.set("bootstrap.servers", "localhost:9092")?;
    config.set("client.id", "rest-proxy")?;
    let settings = args.read("KAFKA_REST_")?;
    service::apply(&settings, |key, value| config.set(key, value))?;
    if service::lacks_service(&settings, REGISTRY_URL, &config.client) {
        config.set(REGISTRY_URL, "")?;
    }
    config.http.audit = forward::start(&config.client);
    Ok(start(config).await?)
}
