//! Configures and formats a node that joins a cluster, for `ottla cluster join` and `ottla security join`.
//!
//! ```text
//!   running broker ───┐
//!   properties file ──┴──> template ──┐
//!   host, port, --rack, --set ────────┴──> properties ──> server.properties, formatted log directories
//! ```

mod properties;
mod services;
mod template;
#[cfg(test)]
mod tests;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use clap::Args;
use ottla_controller::format::{self, QuorumKind};
use ottla_env::{fs, random, time};
use ottla_metadata::config::{BrokerConfig, Settings};
use serde::{Deserialize, Serialize};

pub(super) use self::properties::{NewNode, is_loopback};
pub(super) use self::services::{client_address, split_listener};
pub(super) use self::template::Template;
use super::connect::key_value;
use crate::{formatting, free_ports};

/// Name of the properties file in the directory of a node.
const FILE: &str = "server.properties";

/// Flags that change the copied properties.
#[derive(Debug, Clone, Default, Args, Serialize, Deserialize)]
pub(super) struct Overrides {
    /// Rack or availability zone of the node; required if the other brokers have one
    #[arg(long, value_name = "RACK")]
    rack: Option<String>,
    /// Set a node property; repeatable
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    set: Vec<(String, String)>,
    /// Do not copy a property; repeatable
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
}

impl Overrides {
    pub(super) fn is_empty(&self) -> bool {
        self.rack.is_none() && self.set.is_empty() && self.unset.is_empty()
    }
}

/// Refuses a directory that has a node already.
pub(super) fn check_new(dir: &Path) -> anyhow::Result<()> {
    ensure!(!fs::exists(dir.join(FILE)), "{} already contains a {FILE}", dir.display());
    Ok(())
}

/// Parses and validates the text of a properties file.
fn config(text: &str) -> anyhow::Result<BrokerConfig> {
    let mut settings = Settings::empty();
    settings.add_file(FILE, text.as_bytes())?;
    // The text can contain overrides that a joining node has sent, so its references must not be resolved here.
    crate::config_providers::skip_references(&mut settings)?;
    Ok(BrokerConfig::from_settings(&settings)?.0)
}

/// Removes the copied HTTP listeners whose ports are in use, because the node could not start with them.
/// Adds a note for each copied listener.
pub(super) async fn without_taken_ports(
    text: &str,
    overrides: &Overrides,
    notes: &mut Vec<String>,
) -> anyhow::Result<String> {
    let config = config(text)?;
    let get = |name: &str| config.settings.get(name).map_or("", |setting| setting.value.as_str());
    // If the client listener cannot be bound here, the directory is for another machine.
    let runs_here = match client_address(get("listeners"), get("controller.listener.names")) {
        Some(address) => free_ports::probe(&address).await.is_ok(),
        None => false,
    };
    let mut lines: Vec<&str> = text.split_inclusive('\n').collect();
    for key in properties::HTTP_LISTENERS {
        let is_copied = overrides.set.iter().all(|(name, _)| name != key);
        let Some((_, address)) = split_listener(get(key)).filter(|_| is_copied) else { continue };
        if runs_here && free_ports::probe(&address).await.is_err_and(|error| error.kind() == ErrorKind::AddrInUse) {
            lines.retain(|line| line.split('=').next() != Some(key));
            notes.push(services::not_copied(key, &format!("{address} is in use")));
        } else {
            notes.push(format!("the new node also serves {key}={}", get(key)));
        }
    }
    Ok(lines.concat())
}

/// Formats the log directories and writes the properties file into `dir`. The properties refer to `dir` as
/// `final_dir`, which differs if the operator copies it to another machine.
pub(super) fn write(dir: &Path, final_dir: &Path, text: &str, cluster_id: &str) -> anyhow::Result<()> {
    let mut options = formatting::options(&config(text)?, cluster_id, QuorumKind::NoInitialControllers);
    // A formatted directory belongs to another node.
    options.ignore_formatted = false;
    let paths = options.log_dirs.iter_mut().chain([&mut options.metadata_log_dir]);
    for path in paths.filter(|path| dir != final_dir && **path != PathBuf::new()) {
        let Ok(relative) = path.strip_prefix(final_dir) else {
            anyhow::bail!("log directory {} is outside --path, so it cannot be formatted here", path.display());
        };
        *path = dir.join(relative);
    }
    fs::create_dir_all(dir)?;
    format::format(&options, time::wall_clock_ms(), &mut random::bytes16)?;
    Ok(fs::write_private(dir.join(FILE), text)?)
}
