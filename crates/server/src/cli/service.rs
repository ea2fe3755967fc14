//! What the commands have in common that run a server beside a cluster: their flags, start and stop.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use clap::Args;
use ottla_client::config::ConfigError;
use ottla_client::config::providers::Providers;
use ottla_config::Settings;
use ottla_config::settings::Origin;
use ottla_env::diagnostic::Diagnostic;
use ottla_env::{fs, log_diagnostic};
use ottla_metadata::config::warning::{CONFIGURATION_REMARK, UNKNOWN_PROPERTY};

use super::audit::forward;
use super::connect::key_value;
use super::interrupts::Interrupts;
use super::service_memory;
use crate::properties_file;

/// The arguments of a server: its properties file, and flags.
#[derive(Debug, Args)]
pub(crate) struct ServiceArgs {
    /// Properties file
    #[arg(value_name = "FILE", conflicts_with_all = ["config", "port"])]
    file: Option<PathBuf>,
    #[command(flatten)]
    flags: ServiceFlags,
}

/// The flags of all servers that run beside a cluster.
#[derive(Debug, Args)]
pub(crate) struct ServiceFlags {
    /// Properties file; same as the FILE argument
    #[arg(long, short = 'c', value_name = "FILE")]
    pub(super) config: Option<PathBuf>,
    /// Comma-separated bootstrap brokers [default: localhost:9092]
    #[arg(long, short = 'b', value_name = "HOST:PORT")]
    bootstrap_server: Option<String>,
    /// Client port. With a properties file, set `listeners` instead
    #[arg(long, short = 'p', value_name = "PORT", conflicts_with = "config")]
    port: Option<u16>,
    /// Set a property, overriding the file and environment variables; repeatable. Alias: `--override`
    #[arg(long = "set", alias = "override", value_name = "KEY=VALUE", value_parser = key_value)]
    set: Vec<(String, String)>,
}

impl ServiceArgs {
    /// Sets the properties, and logs warnings. `prefix` begins the environment variables of the server, as in
    /// Confluent's images.
    pub(super) fn apply(
        &self,
        prefix: &str,
        set: impl FnMut(&str, &str) -> Result<(), ConfigError>,
    ) -> anyhow::Result<()> {
        apply(&self.read(prefix)?, set)
    }

    /// Reads the properties from the file, the environment and the flags.
    pub(super) fn read(&self, prefix: &str) -> anyhow::Result<Settings> {
        self.flags.read(self.file.as_deref().or(self.flags.config.as_deref()), prefix)
    }
}

impl ServiceFlags {
    /// Reads the properties from the file, the environment and the flags.
    pub(super) fn read(&self, file: Option<&Path>, prefix: &str) -> anyhow::Result<Settings> {
        let mut settings = Settings::default();
        if let Some(path) = file {
            let name = path.display().to_string();
            let bytes = fs::read(path).with_context(|| format!("cannot read {name}"))?;
            settings.add_file(&name, &bytes)?;
        }
        settings.add_variables(prefix, properties_file::variables(&[prefix])?);
        let has_listeners = settings.get("listeners").is_some();
        let mut set = |key: &str, value: &str| settings.insert(key, value, Origin::Flag);
        if let Some(servers) = &self.bootstrap_server {
            set("bootstrap.servers", servers);
        }
        match self.port {
            // `port` has no effect beside the `listeners` of an environment variable.
            Some(port) if has_listeners => set("listeners", &format!("http://:{port}")),
            Some(port) => set("port", &port.to_string()),
            None => {}
        }
        self.set.iter().for_each(|(key, value)| set(key, value));
        Ok(settings)
    }
}

/// Whether a server must do without the service on localhost that is the default of a property, because its brokers
/// belong to another cluster.
#[cfg(any(feature = "rest-proxy", feature = "sql"))]
pub(super) fn lacks_service(settings: &Settings, property: &str, client: &ottla_client::ClientConfig) -> bool {
    settings.get(property).is_none() && !super::connect::local::are_default_brokers(&client.bootstrap_servers.join(","))
}

/// Passes the properties to `set` with their references resolved, and logs warnings.
pub(super) fn apply(
    settings: &Settings,
    mut set: impl FnMut(&str, &str) -> Result<(), ConfigError>,
) -> anyhow::Result<()> {
    let providers = Providers::of(settings)?;
    let mut set = |name: &str, value: &str| {
        if name == service_memory::MEMORY_MAX { service_memory::set(value) } else { set(name, value) }
    };
    let remarks = settings.apply(|name, value| match (providers.set(name, value, &mut set), settings.get(name)) {
        (Err(error @ ConfigError::Unknown { .. }), Some(setting)) if setting.origin != Origin::Flag => {
            log_diagnostic!(&Diagnostic::warning(UNKNOWN_PROPERTY, name, format!("{}: {error}", setting.origin)));
            Ok(())
        }
        (outcome, _) => outcome,
    })?;
    for remark in remarks {
        log_diagnostic!(&Diagnostic::warning(CONFIGURATION_REMARK, "", remark));
    }
    Ok(())
}

/// Runs a server until a signal comes.
pub(super) async fn run<S>(
    starting: impl Future<Output = anyhow::Result<S>>,
    urls: impl FnOnce(&S) -> String,
    stop: impl AsyncFnOnce(S),
) -> anyhow::Result<ExitCode> {
    let interrupts = Interrupts::listen();
    service_memory::fit();
    // A server can wait indefinitely for the brokers of a new cluster.
    let server = tokio::select! {
        biased;
        server = starting => server?,
        () = interrupts.first() => {
            forward::close().await;
            return Ok(ExitCode::SUCCESS);
        }
    };
    tracing::info!("ready: listening on {}", urls(&server));
    interrupts.first().await;
    tracing::info!("stopping");
    stop(server).await;
    forward::close().await;
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use crate::Ottla;

    #[test]
    fn all_servers_take_the_same_arguments() {
        let servers =
            ["server", "schema-registry", "rest-proxy", "sql-server", "connect distributed", "connect standalone"];
        for server in servers {
            for arguments in ["f", "f --set a=b --override c=d", "--config f --set a=b", "-c f", "--port 1", "-p 1"] {
                let line = format!("ottla {server} {arguments}");
                assert!(Ottla::try_parse_from(line.split(' ')).is_ok(), "{line}");
            }
            let line = format!("ottla {server} f --port 1");
            assert!(Ottla::try_parse_from(line.split(' ')).is_err(), "{line}");
        }
        for line in ["ottla connect standalone -c worker a.json b.json", "ottla sql-server f --queries-file q -b a:1"] {
            assert!(Ottla::try_parse_from(line.split(' ')).is_ok(), "{line}");
        }
    }
}
