//! Recovers a quorum that has lost the metadata logs of most voters (`ottla storage recover`).
//!
//! ```text
//!   surviving nodes ── end of each log ──> newest copy ──> one snapshot, in the directory of one voter
//!   lost voters ──> an empty directory that cannot start a new quorum
//! ```
//! The snapshot has a higher offset and epoch than any log of the old quorum. Every other replica therefore replaces
//! its log through the ordinary protocol, including one on an old disk that returns. Writing the snapshot is atomic,
//! and all earlier steps can be repeated.

mod log_copy;
mod nodes;
mod probe;
mod records;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_client::connection::Address;
use ottla_env::{fs, random, time};
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::config::broker_config::QuorumKind as Configured;
use ottla_metadata::records::MetadataRecord;
use ottla_security::ClientSecurity;
use ottla_storage::meta_properties::MetaProperties;
use ottla_storage::{LogDir, OpenError, OpenOptions};
use serde::Serialize;

use crate::error::ControllerError;
use crate::format::{self, FormatError, FormatOptions, KRAFT_VERSIONS, QuorumKind};
use crate::metadata_log::{METADATA_FOLDER, MetadataLog};
use crate::quorum_store::{self, EXISTING_QUORUM_FILE};
use crate::raft::{ElectionState, Endpoint, ReplicaKey, SnapshotId, Voter, VoterSet};
use crate::snapshot_file::{self, SnapshotHead};
pub use log_copy::LocalMetadata;
use log_copy::LogCopy;
pub use nodes::NodeState;
pub use probe::{LogEnd, QuorumReport, describe};
pub use records::Partitions;

/// The lost part of the log is assumed to have fewer records than this.
const OFFSET_GAP: i64 = 1_000_000_000;
/// The lost part of the log is assumed to have advanced no epoch of the quorum or of a partition this far.
const EPOCH_GAP: i32 = 100_000;

/// What the operator has specified.
#[derive(Debug)]
pub struct Recovery<'a> {
    /// The configuration of this node.
    pub config: &'a BrokerConfig,
    /// The cluster ID.
    pub cluster_id: String,
    /// The nodes whose metadata logs are permanently lost.
    pub lost: BTreeSet<i32>,
    /// Copies of the metadata log directories of other nodes.
    pub copies: Vec<PathBuf>,
    /// The controller listener of this node.
    pub endpoint: Endpoint,
    /// TLS and SASL of connections to controllers.
    pub controller_security: Option<Arc<ClientSecurity>>,
    /// TLS and SASL of connections to brokers.
    pub broker_security: Option<Arc<ClientSecurity>>,
}

/// Why a recovery is refused or has failed.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The recovery is unnecessary, or would lose more than necessary. The text includes the remedy.
    #[error("{0}")]
    Refused(String),
    /// A metadata log cannot be read or written.
    #[error(transparent)]
    Log(#[from] ControllerError),
    /// A directory cannot be formatted.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The metadata log directory cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// Another file operation failed. The error names the file.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

fn refuse<T>(reason: String) -> Result<T, RecoveryError> {
    Err(RecoveryError::Refused(reason))
}

/// What a recovery does on this node.
#[derive(Debug, Serialize)]
#[serde(tag = "action", rename_all = "snake_case")]
pub enum Plan {
    /// Formats a lost node, so that it copies the metadata from the recovered quorum.
    Format,
    /// Writes the metadata with which the quorum continues.
    Recover(Box<RecoveredQuorum>),
}

/// The state with which the quorum continues.
#[derive(Debug, Serialize)]
pub struct RecoveredQuorum {
    /// All known nodes.
    pub nodes: BTreeMap<i32, NodeState>,
    /// The node with the newest copy of the metadata log.
    pub source: i32,
    /// Timestamp of the last record of that copy; `None` if it ends with a snapshot.
    pub last_change_ms: Option<i64>,
    /// The voters before the recovery.
    pub voters: Vec<i32>,
    /// The voters after the recovery.
    pub new_voters: Vec<i32>,
    /// The effect on the partitions.
    pub partitions: Partitions,
    #[serde(skip)]
    snapshot: NewSnapshot,
}

#[derive(Debug)]
struct NewSnapshot {
    id: SnapshotId,
    kraft_version: i16,
    metadata_version: i16,
    records: Vec<MetadataRecord>,
}

impl Recovery<'_> {
    /// Returns the plan without changing any file. This node may be running.
    ///
    /// # Errors
    /// [`RecoveryError`].
    pub async fn plan(&self) -> Result<Plan, RecoveryError> {
        let (own, copies) = (self.config.node_id, self.read_copies()?);
        let newest = copies.iter().max_by_key(|(id, copy)| (copy.end, **id == own));
        let Some((source, newest)) = newest else { return self.plan_format() };
        let voters = self.voters(newest)?;
        let nodes = nodes::survey(self, &voters, &newest.image, &copies).await?;
        let voters: Vec<i32> = voters.into_keys().collect();
        nodes::check(own, &voters, &nodes, newest.end)?;
        let epoch = copies.values().map(|copy| copy.epoch).fold(newest.end.epoch, i32::max);
        let (records, partitions) = records::recover(&newest.image, &self.lost);
        let id = SnapshotId {
            end_offset: newest.end.offset.saturating_add(OFFSET_GAP),
            epoch: epoch.saturating_add(EPOCH_GAP),
        };
        let (kraft_version, metadata_version) = (newest.kraft_version, newest.image.features.metadata_version());
        Ok(Plan::Recover(Box::new(RecoveredQuorum {
            nodes,
            source: *source,
            last_change_ms: newest.last_change_ms,
            new_voters: if kraft_version > 0 { vec![own] } else { voters.clone() },
            voters,
            partitions,
            snapshot: NewSnapshot { id, kraft_version, metadata_version, records },
        })))
    }

    /// Computes the plan and executes it. This node must be stopped.
    ///
    /// # Errors
    /// [`RecoveryError`]. The call can be repeated.
    pub async fn execute(&self) -> Result<Plan, RecoveryError> {
        let locked = match LogDir::open(self.dir()) {
            Err(OpenError::NotFormatted(_)) => None,
            Err(OpenError::Locked(_)) => return refuse("this node is running: stop it first".to_owned()),
            opened => Some(opened?),
        };
        let plan = self.plan().await?;
        if self.lost.contains(&self.config.node_id) {
            self.format()?;
        }
        let dir = locked.map_or_else(|| LogDir::open(self.dir()), Ok)?;
        self.write(&dir, &plan)?;
        Ok(plan)
    }

    fn dir(&self) -> &Path {
        Path::new(&self.config.metadata_log_dir)
    }

    /// Reads the local log and the specified copies, by node ID. Omits a local log that is empty.
    fn read_copies(&self) -> Result<BTreeMap<i32, LogCopy>, RecoveryError> {
        let (own, mut copies) = (self.config.node_id, BTreeMap::new());
        for dir in std::iter::once(self.dir()).chain(self.copies.iter().map(PathBuf::as_path)) {
            let (is_own, path) = (dir == self.dir(), dir.display());
            let id = match MetaProperties::read(dir).map_err(FormatError::from)? {
                Some(meta) if meta.cluster_id != self.cluster_id || (is_own && meta.node_id != own) => {
                    return refuse(format!("{path} belongs to node {} of cluster {}", meta.node_id, meta.cluster_id));
                }
                Some(meta) => meta.node_id,
                None if is_own => own,
                None => return refuse(format!("{path} must contain meta.properties and {METADATA_FOLDER}")),
            };
            match (LogCopy::read(dir)?, is_own && self.lost.contains(&own)) {
                (None, true) => {}
                (None, false) => return refuse(format!("{path} has no metadata: if it is lost, add {id} to --lost")),
                (Some(_), true) => return refuse(format!("--lost includes this node, but {path} has a metadata log")),
                (Some(_), false) if copies.contains_key(&id) => {
                    return refuse(format!("{path} is a second copy of the metadata log of node {id}"));
                }
                (Some(copy), false) => drop(copies.insert(id, copy)),
            }
        }
        Ok(copies)
    }

    fn plan_format(&self) -> Result<Plan, RecoveryError> {
        let (own, Endpoint { host, port, .. }) = (self.config.node_id, &self.endpoint);
        let has_others = match &self.config.quorum {
            Configured::Static { voters } => voters.iter().any(|(id, _)| *id != own),
            Configured::Dynamic { bootstrap_servers } => {
                bootstrap_servers.iter().any(|s| s.host != *host || s.port != *port)
            }
        };
        if has_others {
            return Ok(Plan::Format);
        }
        refuse(
            "the configuration lists no other controller: list all controllers in controller.quorum.bootstrap.servers, \
             or specify a copy of a broker's metadata log with --from if this node was the only voter"
                .to_owned(),
        )
    }

    /// The voters of the old quorum, with their addresses.
    fn voters(&self, newest: &LogCopy) -> Result<BTreeMap<i32, Option<Address>>, RecoveryError> {
        let address = |host: &str, port| Address { host: host.to_owned(), port };
        let of_voter = |voter: &Voter| {
            let named = voter.endpoints.iter().find(|endpoint| endpoint.listener == self.endpoint.listener);
            (voter.key.id, named.or(voter.endpoints.first()).map(|e| address(&e.host, e.port)))
        };
        match (&newest.voters, &self.config.quorum) {
            (Some(voters), _) => Ok(voters.iter().map(of_voter).collect()),
            (None, Configured::Static { voters }) => {
                Ok(voters.iter().map(|(id, at)| (*id, Some(address(&at.host, at.port)))).collect())
            }
            (None, Configured::Dynamic { .. }) => {
                refuse("the quorum is static: set controller.quorum.voters".to_owned())
            }
        }
    }

    /// Formats the directories that are not formatted. The marker comes first, so that the node never starts without
    /// it.
    fn format(&self) -> Result<(), RecoveryError> {
        let folder = self.dir().join(METADATA_FOLDER);
        fs::create_private_dir_durably(self.dir())?;
        fs::create_dir_durably(&folder)?;
        fs::write_atomically(folder.join(EXISTING_QUORUM_FILE), "")?;
        let options = FormatOptions {
            cluster_id: self.cluster_id.clone(),
            node_id: self.config.node_id,
            log_dirs: self.config.log_dirs.iter().map(PathBuf::from).collect(),
            metadata_log_dir: self.dir().to_owned(),
            quorum: match self.config.quorum {
                Configured::Static { .. } => QuorumKind::Static,
                Configured::Dynamic { .. } => QuorumKind::NoInitialControllers,
            },
            release_version: None,
            features: BTreeMap::new(),
            scram: Vec::new(),
            ignore_formatted: true,
        };
        format::format(&options, time::wall_clock_ms(), &mut random::bytes16)?;
        Ok(())
    }

    /// Leaves the directory as after a fetched snapshot. The next start empties the log, which ends before the
    /// snapshot.
    fn write(&self, dir: &Arc<LogDir>, plan: &Plan) -> Result<(), ControllerError> {
        // Load the checkpoints, so that the entries of partitions remain.
        MetadataLog::recovery_point(dir)?;
        // Remove a torn append. Below a snapshot, a start would report it as corruption.
        let (loaded, checked) = log_copy::check(dir.path())?;
        let options =
            OpenOptions { recovery_point: checked.recovery_point, log_start_offset: loaded, ..OpenOptions::default() };
        let (segment_bytes, segment_ms) = (self.config.metadata_log_segment_bytes, self.config.metadata_log_segment_ms);
        let log = MetadataLog::open(dir, segment_bytes, segment_ms, options)?;
        log.truncate_to(checked.end_offset)?;
        log.sync()?;
        log.checkpoint_recovery_point()?;
        let Plan::Recover(quorum) = plan else { return log.close() };
        let NewSnapshot { id, kraft_version, metadata_version, ref records } = quorum.snapshot;
        let election = ElectionState { epoch: id.epoch, leader_id: None, voted: None };
        quorum_store::save_election(&log, &election, kraft_version, &quorum.new_voters, false)?;
        log.close()?;
        let voter = Voter {
            key: ReplicaKey::new(self.config.node_id, dir.directory_id()),
            endpoints: vec![self.endpoint.clone()],
            min_kraft_version: KRAFT_VERSIONS.0,
            max_kraft_version: KRAFT_VERSIONS.1,
        };
        let (now_ms, voters) = (time::wall_clock_ms(), Some(VoterSet::new([voter])));
        let head =
            SnapshotHead { id, timestamp_ms: now_ms, last_contained_log_timestamp_ms: now_ms, kraft_version, voters };
        Ok(snapshot_file::write(&log.path(), id, &snapshot_file::encode(&head, records, metadata_version)?)?)
    }
}
