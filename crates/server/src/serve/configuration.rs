//! Reads the settings of a node from file, environment and flags, and checks them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context as _, bail};
use ottla_env::diagnostic::Diagnostic;
use ottla_env::fs;
use ottla_metadata::config::{BrokerConfig, Settings};

use super::{ServerArgs, founding, secrets};
use crate::{config_providers, properties_file};

/// Whether a start formats empty log directories. Kafka has no such property, so its table does not list it.
pub(crate) const AUTO_FORMAT: &str = "ottla.auto.format.enable";
/// The environment variable of the same meaning.
const AUTO_FORMAT_VARIABLE: &str = "OTTLA_AUTO_FORMAT_ENABLE";
/// Names a file that allows one first start. The node deletes it as soon as its directories are formatted. The Debian
/// package and `ottla dev` use it, because they cannot format before the configuration is final.
pub(crate) const FIRST_START_VARIABLE: &str = "OTTLA_FIRST_START_FILE";

/// The prefix of `--set` flags for the embedded Connect worker.
pub(super) const CONNECT_PREFIX: &str = "ottla.connect.";

/// The configuration of a node.
#[derive(Debug)]
pub(super) struct Configuration {
    pub(super) broker: BrokerConfig,
    /// The properties file, if there is one.
    pub(super) file: Option<PathBuf>,
    /// Value of [`AUTO_FORMAT`].
    pub(super) auto_format: Option<bool>,
    /// Value of [`FIRST_START_VARIABLE`].
    pub(super) first_start_file: Option<PathBuf>,
    /// The properties of the embedded Connect worker, without [`CONNECT_PREFIX`].
    pub(super) connect: Vec<(String, String)>,
}

impl Configuration {
    /// Whether a start may format empty log directories. They can also mean that a disk is missing.
    pub(super) fn may_format(&self) -> bool {
        self.auto_format.unwrap_or_else(|| match &self.first_start_file {
            Some(path) => fs::exists(path),
            None => self.file.is_none() || founding::given_id().is_some(),
        })
    }
}

/// Loads the configuration and logs its warnings.
pub(super) fn load(args: &ServerArgs) -> anyhow::Result<Configuration> {
    let (configuration, warnings) = read(args)?;
    for warning in warnings {
        ottla_env::log_diagnostic!(&warning);
    }
    Ok(configuration)
}

/// Returns the configuration and its warnings.
pub(super) fn read(args: &ServerArgs) -> anyhow::Result<(Configuration, Vec<Diagnostic>)> {
    let file = args.file.as_ref().or(args.config.as_ref()).or(args.trial.as_ref());
    let settings = match file {
        None => Settings::first_run(),
        Some(path) => properties_file::read(path)?,
    };
    let mut variables = properties_file::variables(&["KAFKA_", "OTTLA_"])?;
    let first_start_file = variables.remove(FIRST_START_VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from);
    let variables = secrets::resolve(variables, |path| fs::read(path))?;
    let port = args.port.filter(|_| file.is_none());
    let (mut flags, mut connect) = (Vec::from_iter(port.map(listeners_on)), Vec::new());
    for flag in &args.set {
        match flag.trim_start().strip_prefix(CONNECT_PREFIX).and_then(|rest| rest.split_once('=')) {
            Some((name, value)) => connect.push((name.trim().to_owned(), value.trim().to_owned())),
            None => flags.push(flag.clone()),
        }
    }
    let (broker, warnings, auto_format) = merge(settings, variables, &flags)?;
    Ok((Configuration { broker, file: file.cloned(), auto_format, first_start_file, connect }, warnings))
}

/// Puts environment variables and flags on top of the lines of files, and checks the whole. Returns the configuration,
/// its warnings, and the value of [`AUTO_FORMAT`].
fn merge(
    mut settings: Settings,
    mut variables: BTreeMap<String, String>,
    flags: &[String],
) -> anyhow::Result<(BrokerConfig, Vec<Diagnostic>, Option<bool>)> {
    let variable = variables.remove(AUTO_FORMAT_VARIABLE).filter(|value| !value.is_empty());
    settings.add_environment(variables);
    let mut auto_format = variable.or_else(|| settings.get(AUTO_FORMAT).map(|setting| setting.value.clone()));
    for flag in flags {
        match flag.split_once('=') {
            Some((key, value)) if key.trim() == AUTO_FORMAT => auto_format = Some(value.to_owned()),
            _ => settings.add_flag(flag)?,
        }
    }
    refuse_zookeeper(&settings)?;
    let (broker, mut warnings) = config_providers::broker_config(settings).context("invalid configuration")?;
    warnings.retain(|warning| warning.subject != AUTO_FORMAT);
    Ok((broker, warnings, boolean(auto_format.as_deref())?))
}

/// `--port`: clients on this port, the controller on the next one.
fn listeners_on(port: u16) -> String {
    let controller = match port {
        0 => 0,
        u16::MAX => port - 1,
        _ => port + 1,
    };
    format!("listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}")
}

/// Refuses the properties file of a ZooKeeper-based broker with one sentence instead of one for each property.
fn refuse_zookeeper(settings: &Settings) -> anyhow::Result<()> {
    if let Some(setting) = settings.get("zookeeper.connect")
        && settings.get("process.roles").is_none()
    {
        bail!(
            "{}: `zookeeper.connect`: this file configures ZooKeeper mode, which Kafka 4 does not support. To keep \
             the cluster, migrate it to KRaft with Kafka 3.9 first. To create a new cluster, replace the property \
             with process.roles=broker,controller and configure a controller listener",
            setting.origin
        );
    }
    Ok(())
}

fn boolean(value: Option<&str>) -> anyhow::Result<Option<bool>> {
    match value.map(|value| value.trim().to_ascii_lowercase()).as_deref() {
        None => Ok(None),
        Some("true") => Ok(Some(true)),
        Some("false") => Ok(Some(false)),
        Some(other) => bail!("`{AUTO_FORMAT}`: invalid value `{other}`: expected true or false"),
    }
}

#[cfg(test)]
#[path = "compose_tests.rs"]
mod compose_tests;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_controller_listens_beside_the_port() {
        assert_eq!(listeners_on(9094), "listeners=PLAINTEXT://127.0.0.1:9094,CONTROLLER://127.0.0.1:9095");
        assert_eq!(listeners_on(u16::MAX), "listeners=PLAINTEXT://127.0.0.1:65535,CONTROLLER://127.0.0.1:65534");
        assert_eq!(listeners_on(0), "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0");
    }
}
