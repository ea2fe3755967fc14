//! What connectors may use that the REST interface creates: [`files`] of the worker's machine, and [`urls`].
//!
//! Without these limits, a client of the REST interface could do everything that the worker can. They do not apply to
//! connectors that the worker's command line names, nor to connectors that run already. An embedded worker makes no
//! exceptions, because any client of its broker can write a connector to the configuration topic.

use std::sync::Arc;

use ottla_client::config::SecurityConfig;
use ottla_config::text::trimmed;
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Guard, Plugin};
use ottla_connect_api::{DataError, Work};

use super::config::WorkerConfig;
use super::context::Context;
use super::fault::Fault;
use super::{files, urls};

const FILE_SOURCE: &str = "org.apache.kafka.connect.file.FileStreamSourceConnector";
const ICEBERG: &str = "IcebergSinkConnector";
const ICEBERG_KEY: &str = "iceberg.catalog.s3.access-key-id";

/// Refuses a configuration whose connector would use what the worker does not allow, unless the connector uses it
/// already.
pub(crate) async fn check(context: &Context, name: &str, config: &Config) -> Result<(), Fault> {
    let plugin = context.plugins.of(config)?;
    let refused = |cause: String| Fault::new(400, cause);
    let resolved = context.providers.resolve(config).await.map_err(|error| refused(error.to_string()))?;
    let known = existing(context, name, plugin).await;
    check_resolved(&context.config, plugin, (config, &resolved), &known).await.map_err(refused)
}

/// Applies all limits, except to the files and addresses that `known` has in the same properties.
async fn check_resolved(
    worker: &WorkerConfig,
    plugin: &dyn Plugin,
    (config, resolved): (&Config, &Config),
    known: &Config,
) -> Result<(), String> {
    check_cloud_identity(worker, resolved)?;
    if let Some(remedy) = host_identity(plugin, resolved).filter(|_| worker.is_embedded && !worker.lends_cloud_identity)
    {
        return Err(format!(
            "The connector could use the credentials of the user who runs the server: {remedy}, or allow this with \
             `ottla server --set ottla.connect.connector.cloud.identity.enable=true`"
        ));
    }
    // A background process that reads its terminal is suspended, and the broker with it.
    if worker.is_embedded && plugin.class() == FILE_SOURCE && plugin.files(resolved).is_empty() {
        return Err("An embedded worker cannot read standard input: set the property `file`".to_owned());
    }
    let kept = files::kept(plugin, known, resolved);
    files::check(worker, plugin, (config, resolved), kept).map_err(|refusal| refusal.message)?;
    urls::check_connector(worker, plugin, resolved, known).await
}

/// Checks only files and programs. This precedes validation, because plugins open certificates to validate them.
/// Validation reports unknown classes and unresolved references.
pub(crate) async fn check_files(context: &Context, name: &str, config: &Config) -> Result<(), files::Refusal> {
    let (Ok(plugin), Ok(resolved)) = (context.plugins.of(config), context.providers.resolve(config).await) else {
        return Ok(());
    };
    let kept = files::kept(plugin, &existing(context, name, plugin).await, &resolved);
    files::check(&context.config, plugin, (config, &resolved), kept)
}

/// The resolved configuration of an existing connector. It is empty if the connector has another class, because
/// properties that this class ignores have not been checked.
async fn existing(context: &Context, name: &str, plugin: &dyn Plugin) -> Config {
    if context.config.is_embedded {
        return Config::default();
    }
    let stored = context.journal.state().connector(name).map(|(_, config)| config.clone());
    match stored.filter(|stored| context.plugins.of(stored).is_ok_and(|old| old.class() == plugin.class())) {
        Some(stored) => context.providers.resolve(&stored).await.unwrap_or_default(),
        None => Config::default(),
    }
}

/// Refuses to start a connector whose references, such as `${file:…}`, lead to something that the worker does not
/// allow. Their values may have changed since the connector was created.
pub(crate) async fn check_references(
    context: &Context,
    connector: &Config,
    config: &Config,
    resolved: &Config,
) -> Result<(), DataError> {
    if context.own_connectors.contains(connector) {
        return Ok(());
    }
    check_cloud_identity(&context.config, resolved).map_err(DataError::new)?;
    let plugin = context.plugins.of(connector).map_err(|fault| DataError::new(fault.message))?;
    if context.config.is_embedded {
        return check_resolved(&context.config, plugin, (config, resolved), &Config::default())
            .await
            .map_err(DataError::new);
    }
    let literal = files::named(plugin, config);
    files::check(&context.config, plugin, (config, resolved), literal)
        .map_err(|refusal| DataError::new(refusal.message))?;
    match context.config.allowed_urls {
        // Connectors of earlier releases go on.
        None => Ok(()),
        Some(_) => urls::check_connector(&context.config, plugin, resolved, config).await.map_err(DataError::new),
    }
}

/// Refuses a connector that selects a cloud identity of the worker's machine, or sends the worker's to other brokers.
/// A broker can reuse the token that it receives.
fn check_cloud_identity(worker: &WorkerConfig, config: &Config) -> Result<(), String> {
    let selecting = config.0.iter().find(|(name, value)| {
        let is_inherited = worker.has_cloud_identity && name.contains(".override.");
        SecurityConfig::selects_cloud_identity(name, value, is_inherited)
            || is_inherited && name.ends_with("bootstrap.servers")
    });
    match selecting {
        Some((name, _)) if !worker.lends_cloud_identity => Err(format!(
            "{name} would use the AWS or Azure identity of the worker's host: set \
             connector.cloud.identity.enable=true on the worker to allow this"
        )),
        _ => Ok(()),
    }
}

/// If a connector can fall back to the host's cloud credentials or Kerberos tickets, returns how to avoid that.
fn host_identity(plugin: &dyn Plugin, config: &Config) -> Option<&'static str> {
    let get = |name: &str| config.0.get(name).map_or("", |value| trimmed(value));
    let has = |name: &str| !get(name).is_empty();
    let uses_kerberos = config.0.iter().any(|(name, value)| {
        name.contains("sasl.mechanism") && value.to_uppercase().contains("GSSAPI")
            || name.ends_with("sasl.jaas.config") && value.contains("Krb5")
    });
    if uses_kerberos {
        return Some("use a SASL mechanism other than GSSAPI");
    }
    let (has_own, remedy) = match plugin.class().rsplit('.').next()? {
        "S3SinkConnector" | "S3SourceConnector" => (has("aws.access.key.id"), "set aws.access.key.id"),
        "GcsSinkConnector" => (has("gcs.credentials.json") || has("gcs.credentials.path"), "set gcs.credentials.json"),
        // A REST catalog can unset the connector's keys. A local warehouse gets keys in `without_host_identity`.
        ICEBERG => {
            let is_local = ["/", "file:"].iter().any(|start| get("iceberg.catalog.warehouse").starts_with(start));
            (
                (is_local || has(ICEBERG_KEY)) && get("iceberg.catalog.type").eq_ignore_ascii_case("hadoop"),
                "use a catalog of type hadoop with a local warehouse or iceberg.catalog.s3.access-key-id",
            )
        }
        _ => return None,
    };
    (!has_own).then_some(remedy)
}

/// Gives an embedded Iceberg task without S3 keys invalid ones. The metadata of a local table can name a bucket, which
/// the task would otherwise access with the host's credentials.
pub(crate) fn without_host_identity(worker: &WorkerConfig, plugin: &dyn Plugin, mut task: Config) -> Config {
    let lacks_key = task.0.get(ICEBERG_KEY).is_none_or(|key| trimmed(key).is_empty());
    if worker.is_embedded && !worker.lends_cloud_identity && plugin.class().ends_with(ICEBERG) && lacks_key {
        for name in [ICEBERG_KEY, "iceberg.catalog.s3.secret-access-key"] {
            task.0.insert(name.to_owned(), "not-configured".to_owned());
        }
    }
    task
}

/// The guard of a task. `own_files` are the files of its configuration, which have been checked already.
pub(crate) fn guard(context: &Context, connector: &Config, own_files: Vec<String>) -> Arc<dyn Guard> {
    let limits = (!context.own_connectors.contains(connector)).then(|| Arc::clone(&context.config));
    Arc::new(TaskGuard { limits, own_files })
}

/// The limits of a task, if it has any.
#[derive(Debug)]
struct TaskGuard {
    limits: Option<Arc<WorkerConfig>>,
    own_files: Vec<String>,
}

impl Guard for TaskGuard {
    fn check_file(&self, path: &str) -> Result<(), DataError> {
        match &self.limits {
            Some(worker)
                if !files::is_below(path, &worker.allowed_paths) && !files::is_below(path, &self.own_files) =>
            {
                Err(DataError::new(files::not_allowed(worker, path)))
            }
            _ => Ok(()),
        }
    }

    fn check<'a>(&'a self, host: &'a str, port: u16) -> Work<'a, Result<(), DataError>> {
        Box::pin(async move {
            match &self.limits {
                Some(worker) => urls::check_server(worker, host, port).await.map_err(DataError::new),
                None => Ok(()),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Plugins;

    #[test]
    fn a_local_iceberg_warehouse_runs_without_the_keys_of_the_host() {
        let plugin = Plugins::default().find(ICEBERG).unwrap();
        let local = [("type", "hadoop"), ("warehouse", "file:/lake")];
        let config = Config(local.map(|(name, value)| (format!("iceberg.catalog.{name}"), value.to_owned())).into());
        assert_eq!(host_identity(plugin, &config), None);
        let mut worker = WorkerConfig::default();
        assert_eq!(without_host_identity(&worker, plugin, config.clone()), config);
        worker.is_embedded = true;
        assert_eq!(without_host_identity(&worker, plugin, config).0[ICEBERG_KEY], "not-configured");
    }

    #[test]
    fn connectors_without_credentials_would_use_those_of_the_host() {
        for (class, properties, uses_host) in [
            ("S3SinkConnector", "aws.access.key.id= ", true),
            ("S3SourceConnector", "gcs.credentials.json={}", true),
            ("S3SinkConnector", "aws.access.key.id=a", false),
            ("GcsSinkConnector", "aws.access.key.id=a", true),
            ("GcsSinkConnector", "gcs.credentials.json={}", false),
            ("IcebergSinkConnector", "iceberg.catalog.type=hadoop", true),
            ("IcebergSinkConnector", "iceberg.catalog.type=rest,iceberg.catalog.s3.access-key-id=a", true),
            ("IcebergSinkConnector", "iceberg.catalog.type=hadoop,iceberg.catalog.s3.access-key-id=a", false),
            ("MirrorSourceConnector", "source.cluster.sasl.mechanism=gssapi", true),
            ("MirrorSourceConnector", "source.cluster.sasl.mechanism=PLAIN", false),
        ] {
            let pairs = properties.split(',').filter_map(|pair| pair.split_once('='));
            let config = Config(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect());
            let plugin = Plugins::default().find(class).unwrap();
            assert_eq!(host_identity(plugin, &config).is_some(), uses_host, "{class} {properties}");
        }
    }

    #[test]
    fn overrides_cannot_redirect_a_workload_identity() {
        for (name, value, is_allowed) in [
            ("bootstrap.servers", "other:9093", false),
            ("sasl.oauthbearer.scope", "other/.default", false),
            ("sasl.jaas.config", "OAuthBearerLoginModule required clientId=other;", false),
            ("linger.ms", "5", true),
        ] {
            let config = Config([(format!("producer.override.{name}"), value.to_owned())].into());
            let mut worker = WorkerConfig::default();
            assert_eq!(check_cloud_identity(&worker, &config), Ok(()));
            worker.set("sasl.oauthbearer.assertion.file", "pod.jwt").unwrap();
            assert_eq!(check_cloud_identity(&worker, &config).is_ok(), is_allowed, "{name}");
            worker.set("connector.cloud.identity.enable", "true").unwrap();
            assert_eq!(check_cloud_identity(&worker, &config), Ok(()));
        }
    }
}
