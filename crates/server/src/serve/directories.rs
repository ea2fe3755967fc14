//! Checks the log directories before anything is opened in them, and formats those of a first start.
//!
//! ```text
//!   formatted    must belong to this node and to one cluster; an id that meta.properties lacks is added
//!   empty        refused if its disk is not mounted, or the node may not format it: see `Configuration::may_format`
//!   other files  refused
//!   unreadable   offline, as long as another one can be used
//! ```
//!
//! Nothing is written before all directories have passed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use ottla_controller::format::{self, DirectoryState, FormatOptions, QuorumKind};
use ottla_env::{fs, random, time};
use ottla_metadata::config::BrokerConfig;
use ottla_storage::meta_properties::MetaProperties;
use rustix::fs::Access;

use super::configuration::Configuration;
use super::founding::Founding;
use super::{mounts, unformatted};
use crate::formatting;

const METADATA_LOG: &str = "__cluster_metadata-0";

/// Cluster to which the directories belong.
#[derive(Debug, Clone)]
pub(super) struct Identity {
    pub(super) cluster_id: String,
    /// Whether all directories were empty.
    pub(super) is_first_start: bool,
}

/// The directories by their state.
#[derive(Debug, Default)]
struct Inspected {
    formatted: Vec<(PathBuf, MetaProperties)>,
    empty: Vec<PathBuf>,
    /// With the cause.
    unusable: Vec<(PathBuf, String)>,
}

/// Checks all directories and formats the empty ones. `founding` is called only if all are empty.
pub(super) fn prepare(configuration: &Configuration, founding: impl FnOnce() -> Founding) -> anyhow::Result<Identity> {
    let config = &configuration.broker;
    let Inspected { formatted, empty, unusable } = checked(configuration)?;
    for (dir, cause) in &unusable {
        tracing::error!("log directory {} is offline: {cause}", dir.display());
    }
    let directories = formatting::directories(config);
    if fs::inherit_owners(directories.iter().map(PathBuf::as_path)) {
        tracing::warn!(
            "running as root on the directories of another user; new files get the owner of their directory"
        );
    }
    let known = formatted.first().map(|(_, properties)| properties.cluster_id.clone());
    let is_first_start = known.is_none();
    let options = match known {
        // The metadata directory is formatted, so the kind of quorum does not matter any more.
        Some(cluster_id) => formatting::options(config, &cluster_id, QuorumKind::Static),
        None => {
            let founding = founding();
            let options = founding.options(config, &founding.cluster_id(configuration, &empty)?)?;
            if let Some(warning) = founding.loss(config, &empty) {
                tracing::warn!("{warning}");
            }
            options
        }
    };
    let cluster_id = options.cluster_id.clone();
    if !empty.is_empty() {
        format_empty(options, &unusable)?;
    }
    formatted.into_iter().try_for_each(|(dir, properties)| complete(&dir, properties))?;
    if let Some(path) = configuration.first_start_file.as_deref().filter(|path| fs::exists(path)) {
        let removed = fs::remove_file(path).and_then(|()| fs::sync_dir(path.with_file_name(".")));
        removed.context("cannot record the first start")?;
    }
    Ok(Identity { cluster_id, is_first_start })
}

/// Runs the checks of [`prepare`] without changing anything. Returns the directories that the node could not write,
/// including that of the audit log, with the cause.
pub(super) fn check(configuration: &Configuration) -> anyhow::Result<Vec<String>> {
    let unusable = checked(configuration)?.unusable.into_iter();
    let mut offline: Vec<String> = unusable.map(|(dir, cause)| format!("{}: {cause}", dir.display())).collect();
    let audit = Some(configuration.broker.audit_log()).filter(|audit| audit.is_enabled).map(|audit| audit.dir.into());
    for dir in BTreeSet::from_iter(formatting::directories(&configuration.broker).into_iter().chain(audit)) {
        let dir = std::path::absolute(dir)?;
        let nearest = dir.ancestors().find(|dir| fs::exists(dir)).unwrap_or(&dir);
        // The final dot fails for a regular file.
        if let Err(error) = rustix::fs::access(nearest.join("."), Access::WRITE_OK | Access::EXEC_OK) {
            offline.push(format!("{}: {error}", nearest.display()));
        }
    }
    offline.extend(formatting::directories(&configuration.broker).iter().find_map(|dir| inaccessible_log(dir)));
    Ok(offline)
}

/// The first file of a log that this user cannot open, with the cause. Files may be deleted meanwhile.
fn inaccessible_log(dir: &Path) -> Option<String> {
    let logs = fs::read_dir(dir).ok()?.into_iter().filter(|entry| entry.is_dir && entry.name.contains('-'));
    logs.map(|entry| dir.join(entry.name)).find_map(|log| {
        let files = fs::read_dir(&log).unwrap_or_default().into_iter().map(|entry| {
            let is_written = entry.name.ends_with(".log") || entry.name.ends_with("index");
            (log.join(entry.name), if is_written { Access::READ_OK | Access::WRITE_OK } else { Access::READ_OK })
        });
        let mut all = [(log.clone(), Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK)].into_iter().chain(files);
        all.find_map(|(path, access)| {
            let error = rustix::fs::access(&path, access).err().filter(|error| *error != rustix::io::Errno::NOENT)?;
            Some(format!("{}: {error}", path.display()))
        })
    })
}

fn checked(configuration: &Configuration) -> anyhow::Result<Inspected> {
    let config = &configuration.broker;
    let Inspected { formatted, empty, unusable } = inspect(config)?;
    let metadata = Path::new(&config.metadata_log_dir);
    super::second_cluster::check(config)?;
    check_owners(config, &formatted)?;
    check_zookeeper(metadata, &formatted)?;
    if !formatted.is_empty() && empty.iter().any(|dir| dir == metadata) {
        bail!(
            "metadata log directory {} is empty while others are formatted: restore its contents, or set \
             metadata.log.dir to the correct directory",
            metadata.display()
        );
    }
    if let Some((dir, point)) = empty.iter().find_map(|dir| Some((dir, mounts::missing_above(dir)?))) {
        bail!(
            "log directory {} is empty, and {}, which {} lists as a mount point, is not mounted: mount the disk, or \
             specify another directory in log.dirs",
            dir.display(),
            point.path.display(),
            point.named_in.display()
        );
    }
    // `CLUSTER_ID` allows a first start. It does not explain why one of several disks is empty.
    let may_add = configuration.auto_format.unwrap_or(configuration.file.is_none());
    if let Some((_, known)) = formatted.first().filter(|_| !empty.is_empty() && !may_add) {
        bail!(unformatted::some(configuration, &empty, &known.cluster_id));
    }
    Ok(Inspected { formatted, empty, unusable })
}

fn inspect(config: &BrokerConfig) -> anyhow::Result<Inspected> {
    let mut inspected = Inspected::default();
    for dir in formatting::directories(config) {
        match format::inspect(&dir) {
            Err(cause) if dir != Path::new(&config.metadata_log_dir) && cause.is_io() => {
                inspected.unusable.push((dir, cause.to_string()));
            }
            Err(cause) => return Err(cause.into()),
            Ok(DirectoryState::Empty) => inspected.empty.push(dir),
            Ok(DirectoryState::Formatted(properties)) => inspected.formatted.push((dir, properties)),
            Ok(DirectoryState::Foreign) => bail!(
                "log directory {} is not empty and has no meta.properties: it is not a log directory, or its \
                 meta.properties was lost; specify another directory in log.dirs, or restore the file",
                dir.display()
            ),
        }
    }
    Ok(inspected)
}

fn check_owners(config: &BrokerConfig, formatted: &[(PathBuf, MetaProperties)]) -> anyhow::Result<()> {
    for (dir, properties) in formatted {
        let (dir, node_id) = (dir.display(), properties.node_id);
        if node_id != config.node_id {
            bail!(
                "log directory {dir} belongs to node {node_id}, but node.id is {}: set node.id={node_id} or specify \
                 another directory in log.dirs",
                config.node_id
            );
        }
        if let Some((first, known)) = formatted.first().filter(|(_, first)| first.cluster_id != properties.cluster_id) {
            bail!(
                "log directory {dir} belongs to cluster {}, {} to cluster {}: all directories of a node must belong to the same cluster",
                properties.cluster_id,
                first.display(),
                known.cluster_id
            );
        }
    }
    Ok(())
}

/// Refuses the directories of a broker whose metadata is still in ZooKeeper: without it all partitions would be strays.
fn check_zookeeper(metadata: &Path, formatted: &[(PathBuf, MetaProperties)]) -> anyhow::Result<()> {
    if let Some((dir, _)) = formatted.iter().find(|(_, properties)| properties.version == 0)
        && !fs::exists(metadata.join(METADATA_LOG))
    {
        bail!(
            "log directory {} belongs to a ZooKeeper-mode broker, whose topic metadata is stored only in ZooKeeper: \
             migrate to KRaft with Kafka 3.9, then start Ottla with the directories of the migrated cluster",
            dir.display()
        );
    }
    Ok(())
}

/// Adds what older releases left out of `meta.properties`: the directory id came with Kafka 3.7, version 1 with KRaft.
fn complete(dir: &Path, properties: MetaProperties) -> anyhow::Result<()> {
    if properties.version == 1 && properties.directory_id.is_some() {
        return Ok(());
    }
    let directory_id = properties.directory_id.unwrap_or_else(formatting::random_id);
    tracing::info!("Rewriting {}/meta.properties with directory.id={directory_id}", dir.display());
    MetaProperties { version: 1, directory_id: Some(directory_id), ..properties }.write(dir)?;
    Ok(())
}

fn format_empty(mut options: FormatOptions, unusable: &[(PathBuf, String)]) -> anyhow::Result<()> {
    options.ignore_formatted = true;
    options.log_dirs.retain(|dir| unusable.iter().all(|(other, _)| other != dir));
    for sentence in format::format(&options, time::wall_clock_ms(), &mut random::bytes16)? {
        tracing::info!("{sentence}");
    }
    Ok(())
}
