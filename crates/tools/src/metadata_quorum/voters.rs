//! `kafka-metadata-quorum add-controller | remove-controller` (KIP-853).

use std::collections::BTreeMap;
use std::path::Path;
use std::str::FromStr;

use anyhow::{Context as _, ensure};
use clap::Args;
use ottla_client::{Error, ErrorCode, Uuid};
use ottla_protocol::messages::add_raft_voter_request::{AddRaftVoterRequest, Listener};

use crate::connect::{Connect, read_properties};
use crate::text::{join, print};

/// Flags of `add-controller`.
#[derive(Debug, Args)]
pub(super) struct Add {
    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,
}

/// Flags of `remove-controller`.
#[derive(Debug, Args)]
pub(super) struct Remove {
    /// Node ID of the controller
    #[arg(long, short = 'i')]
    controller_id: i32,
    /// ID of the controller's metadata directory
    #[arg(long, short = 'd')]
    controller_directory_id: String,
    /// Only show what would be done
    #[arg(long)]
    dry_run: bool,
}

/// The controller that a properties file describes.
#[derive(Debug)]
struct Controller {
    id: i32,
    directory_id: Uuid,
    /// Listener name, host and port.
    endpoints: Vec<(String, String, u16)>,
}

impl Controller {
    fn of(properties: &BTreeMap<String, String>) -> anyhow::Result<Self> {
        let get = |key: &str| properties.get(key).map(|value| value.trim()).filter(|value| !value.is_empty());
        let needed = |key: &str| {
            get(key).with_context(|| {
                format!("{key} not found in configuration file. Is this a valid controller configuration file?")
            })
        };
        ensure!(
            needed("process.roles")?.contains("controller"),
            "process.roles did not contain 'controller' in configuration file. Is this a valid controller configuration file?"
        );
        let directory = get("metadata.log.dir").or_else(|| get("log.dirs")?.split(',').next());
        let directory = directory.context("Neither metadata.log.dir nor log.dirs were found")?;
        let mut listeners = BTreeMap::new();
        for key in ["listeners", "advertised.listeners"] {
            listeners.extend(get(key).unwrap_or_default().split(',').filter_map(endpoint));
        }
        let names = needed("controller.listener.names")?.split(',').map(|name| name.trim().to_uppercase());
        let endpoints = names.map(|name| {
            let found = listeners.get(&name).cloned();
            let found =
                found.with_context(|| format!("Cannot find information about controller listener name: {name}"));
            found.map(|(host, port)| (name, host, port))
        });
        Ok(Self {
            id: needed("node.id")?.parse().context("node.id is not a number")?,
            directory_id: directory_id(Path::new(directory))?,
            endpoints: endpoints.collect::<anyhow::Result<_>>()?,
        })
    }
}

/// Parses `NAME://HOST:PORT`; an empty host means this machine.
fn endpoint(text: &str) -> Option<(String, (String, u16))> {
    let (name, address) = text.trim().split_once("://")?;
    let (host, port) = address.rsplit_once(':')?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let host = if host.is_empty() { "localhost" } else { host };
    Some((name.to_uppercase(), (host.to_owned(), port.parse().ok()?)))
}

fn directory_id(directory: &Path) -> anyhow::Result<Uuid> {
    let meta = read_properties(&directory.join("meta.properties"))?;
    let id = meta.into_iter().find(|(key, _)| key == "directory.id");
    let (_, id) = id.with_context(|| format!("No directory id found in {}", directory.display()))?;
    Ok(Uuid::from_str(&id)?)
}

/// An IPv6 address in brackets, any other host as it is.
pub(super) fn host(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}

pub(super) async fn add(connect: &Connect, options: &Add) -> anyhow::Result<()> {
    let file = connect.command_config();
    let file = file.context(
        "You must supply the configuration file of the controller you are adding when using add-controller.",
    )?;
    let controller = Controller::of(&crate::client_file::read_resolved(file)?)?;
    if !options.dry_run {
        send(connect, &controller).await?;
    }
    let done = if options.dry_run { "DRY RUN of adding" } else { "Added" };
    let endpoints = controller.endpoints.iter().map(|(name, at, port)| format!("{name}://{}:{port}", host(at)));
    let (id, directory_id, endpoints) = (controller.id, controller.directory_id, join(endpoints, ", "));
    print(&format!("{done} controller {id} with directory id {directory_id} and endpoints: {endpoints}\n"))
}

async fn send(connect: &Connect, controller: &Controller) -> anyhow::Result<()> {
    let listener = |(name, host, port)| Listener { name, host, port, ..Default::default() };
    let endpoints = controller.endpoints.iter().map(|(name, host, port)| (name.as_str(), host.as_str(), *port));
    let request = AddRaftVoterRequest {
        cluster_id: None,
        timeout_ms: 30_000,
        voter_id: controller.id,
        voter_directory_id: controller.directory_id,
        listeners: endpoints.map(listener).collect(),
        ..Default::default()
    };
    let response = connect.admin_with_node_file().await?.cluster().any_broker().await?.send(&request).await?;
    let decoded = response.decode()?;
    if decoded.error_code != ErrorCode::None.code() {
        return Err(Error::broker(format!("voter {}", controller.id), decoded.error_code, decoded.error_message).into());
    }
    Ok(())
}

pub(super) async fn remove(connect: &Connect, options: &Remove) -> anyhow::Result<()> {
    let id = options.controller_id;
    ensure!(id >= 0, "Invalid negative --controller-id: {id}");
    let directory_id = Uuid::from_str(&options.controller_directory_id)
        .with_context(|| format!("Failed to parse --controller-directory-id: {}", options.controller_directory_id))?;
    if !options.dry_run {
        connect.admin().await?.remove_voter(id, directory_id).await?;
    }
    let done = if options.dry_run { "DRY RUN of removing " } else { "Removed " };
    print(&format!("{done} KRaft controller {id} with directory id {directory_id}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_of_a_properties_file_are_parsed() {
        let parsed = |text| endpoint(text).expect("valid");
        assert_eq!(parsed("controller://:9093"), ("CONTROLLER".to_owned(), ("localhost".to_owned(), 9093)));
        assert_eq!(parsed(" C://[::1]:1"), ("C".to_owned(), ("::1".to_owned(), 1)));
        assert_eq!((host("::1"), host("h")), ("[::1]".to_owned(), "h".to_owned()));
    }
}
