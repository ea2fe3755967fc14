//! Errors that prevent the controller's start, or end it.

use std::path::PathBuf;

use ottla_metadata::loader::LoadError;
use ottla_protocol::writer::EncodeError;
use ottla_storage::{AppendError, ReadError, StorageError};

use crate::batches::BatchFault;
use crate::contacts::Stranger;
use crate::load_task::LoadFailure;
use crate::log_check::Loss;
use crate::raft::QuorumStateError;
use crate::snapshot_file::SnapshotError;

/// A fatal error of the controller. To continue could lose committed records, or vote twice in one epoch.
#[derive(Debug, thiserror::Error)]
pub enum ControllerError {
    /// Neither log nor configuration names voters.
    #[error(
        "the metadata directory belongs to a static quorum, so controller.quorum.voters must list its voters; it \
         must not be set for a directory that was formatted with --standalone"
    )]
    NoVoters,
    /// The only voter has this node's id and another directory id.
    #[error(
        "voter {0} of the quorum has this node's ID but a different metadata directory: this directory was \
         reformatted, or meta.properties was replaced"
    )]
    OtherDirectory(i32),
    /// A broker without the controller role has the id of a voter.
    #[error("node {0} is a voter of the metadata quorum, but process.roles does not include controller")]
    VoterWithoutRole(i32),
    /// A controller is not in `controller.quorum.voters`.
    #[error(
        "process.roles includes controller, but controller.quorum.voters lists only the nodes {voters:?}, not this node ({id})"
    )]
    NotAVoter {
        /// This node.
        id: i32,
        /// The voters.
        voters: Vec<i32>,
    },
    /// `quorum-state` is missing or older than the log, and the quorum has other voters.
    #[error(
        "{}: this voter has lost its vote: the file is missing or has epoch {epoch}, and the metadata log has epoch {last_epoch}. Restore \
         the file. Or remove this voter from the quorum, format an empty directory, and add the voter again",
        path.display()
    )]
    LostVote {
        /// Path of the file.
        path: PathBuf,
        /// Epoch in the file.
        epoch: i32,
        /// Last epoch of the log.
        last_epoch: i32,
    },
    /// `quorum-state` cannot be read.
    #[error(
        "{}: {source}. This node has lost its vote. If it is the only voter, remove the file: the epoch is then taken from the log. \
         If the quorum has other voters, remove this voter from the quorum, format an empty directory, and add the voter again",
        path.display()
    )]
    QuorumState {
        /// Path of the file.
        path: PathBuf,
        /// The cause.
        source: QuorumStateError,
    },
    /// Synced records are missing.
    #[error(transparent)]
    Lost(#[from] Loss),
    /// `partition.metadata` is damaged.
    #[error("{}: {reason}. Remove the file; the next startup recreates it, because the ID of the metadata topic never changes", path.display())]
    PartitionMetadata {
        /// Path of the file.
        path: PathBuf,
        /// The fault.
        reason: String,
    },
    /// The newest snapshot cannot be read.
    #[error(
        "{0}. This is the latest metadata snapshot, and the log before it may have been deleted. Replace the file \
         with an intact copy. If the log still extends back to an earlier snapshot (this is checked at startup), \
         move the file out of the directory"
    )]
    NewestSnapshot(SnapshotError),
    /// A file cannot be read or written.
    #[error("{}: {source}", path.display())]
    Io {
        /// Path of the file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The log cannot be opened, truncated or synced.
    #[error("metadata log: {0}")]
    Storage(#[from] StorageError),
    /// An append to the log failed.
    #[error("metadata log: {0}")]
    Append(#[from] AppendError),
    /// A read of the log failed.
    #[error("metadata log: {0}")]
    Read(#[from] ReadError),
    /// A batch of the log is damaged.
    #[error("metadata log: {0}")]
    Batch(#[from] BatchFault),
    /// A snapshot cannot be read or written.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// A record cannot be replayed on the metadata image.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// Controllers that this node asks belong to another cluster.
    #[error(
        "this node belongs to cluster {own}, but {}. All nodes of a cluster must have the same cluster ID, which is \
         stored in meta.properties in their log directories: set log.dirs to a directory of the correct cluster. If \
         this node has no data yet, empty the directory, and run `ottla storage format` with the cluster ID of the \
         other nodes",
        strangers.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    )]
    OtherCluster {
        /// Cluster id of this node.
        own: String,
        /// The controllers.
        strangers: Vec<Stranger>,
    },
    /// A record cannot be encoded.
    #[error("a metadata record cannot be encoded: {0}")]
    Encode(#[from] EncodeError),
    /// An invariant is broken.
    #[error("the metadata quorum cannot continue: {0}")]
    Broken(String),
}

impl From<LoadFailure> for ControllerError {
    fn from(failure: LoadFailure) -> Self {
        match failure {
            LoadFailure::Load(error) => Self::Load(error),
            LoadFailure::Read(cause) => Self::Broken(cause),
        }
    }
}

/// Whether a file or directory exists. A failure of the disk is an error.
pub(crate) fn exists(path: &std::path::Path) -> Result<bool, ControllerError> {
    ottla_env::fs::try_exists(path).map_err(|source| ControllerError::Io { path: path.to_owned(), source })
}
