//! Tiered storage (KIP-405): the leader copies closed segments to remote storage, and every replica serves consumers
//! from there. Kafka class: `RemoteLogManager`. `docs/develop/design/tiered-storage.md` draws the offsets.
//!
//! ```text
//!   tasks ──┬─ leader:   copy        closed segments below the last stable offset, in order
//!           │            expiration  segments beyond retention, and what failed copies left; moves the log start offset
//!           │            keys        the index by key of segments that this broker never had
//!           ├─ election: a replica that may have lost records continues after the last remote segment
//!           ├─ deleted_topics: deletes their segments, also after a restart
//!           ├─ disabled: finishes an interrupted deletion after a topic has left remote storage
//!           └─ follower: learns how far the leader has copied, so that local retention may delete
//!   Fetch ──────> fetch ──> segment ──> batches from remote storage or read_ahead, positions from index_cache
//!   ListOffsets ─> offsets
//!   DescribeLogDirs ─> status: size of the whole log, and why copies fail
//!   replica fetcher ─> aux_state: leader epochs and producers for a replica that starts after the remote segments
//!   DescribeLogDirs, metrics ─> problems
//! ```
//! Only `removal` deletes segments or raises the log start offset.
//! `lineage` and the plans in `copy` and `expiration` are pure. A broker without `remote.log.storage.system.enable` has
//! no [`RemoteLogManager`].

pub(crate) mod aux_state;
mod copy;
mod counters;
mod deleted_topics;
mod disabled;
mod election;
mod expiration;
pub(crate) mod fetch;
mod index_cache;
mod keys;
mod leading;
mod lineage;
mod metadata;
pub(crate) mod offsets;
mod positions;
pub(crate) mod problems;
mod read_ahead;
mod reads;
mod removal;
mod segment;
mod slots;
pub mod status;
pub(crate) mod tasks;

use std::path::Path;
use std::sync::Arc;

use ottla_env::collections::HashSet;
use ottla_env::throttle::Throttle;
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::{MetadataDelta, MetadataImage, MetadataPublisher};
use ottla_protocol::Uuid;
use ottla_remote_log::{RemoteLogMetadataError, RemoteStorageError, RemoteStorageManager};
use ottla_storage::{ReadError, StorageError};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::purgatory::Waiter;
pub use counters::RemoteLogCounters;
use deleted_topics::DeletedTopics;
pub use deleted_topics::StartupDeletions;
use index_cache::IndexCache;
pub use metadata::RemoteLogMetadata;
use ottla_storage::removal::remote::DeleteReason;
use problems::Problems;
use read_ahead::ReadAhead;
use reads::RemoteReads;
use slots::{DirectorySlots, Slots};

/// Copies closed segments to remote storage, deletes expired ones there, and reads them for consumers.
#[derive(Debug)]
pub struct RemoteLogManager {
    storage: Arc<dyn RemoteStorageManager>,
    metadata: Arc<dyn RemoteLogMetadata>,
    indexes: IndexCache,
    /// Counters.
    pub counters: RemoteLogCounters,
    checkpoints: DirectorySlots,
    /// Copies, including their local preparation.
    copies: DirectorySlots,
    /// The remote part of copies. It keeps their limit if that is lower than the number of log directories.
    uploads: Slots,
    expirations: Slots,
    readers: Slots,
    copy_throttle: Mutex<Throttle>,
    fetch_throttle: Mutex<Throttle>,
    /// Ids of the segments that this process is copying.
    copying: Mutex<HashSet<Uuid>>,
    reads: RemoteReads,
    ahead: ReadAhead,
    positions: positions::Positions,
    pub(crate) problems: Problems,
    deleted_topics: DeletedTopics,
    node_id: i32,
    /// Woken when partitions or topics may have changed.
    changed: Waiter,
    /// Notified when a leader has taken over a remote log.
    taken_over: Notify,
}

/// Why remote storage could not be used for a partition.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RemoteLogError {
    #[error(transparent)]
    Storage(#[from] RemoteStorageError),
    #[error(transparent)]
    Metadata(#[from] RemoteLogMetadataError),
    #[error("local log: {0}")]
    Log(#[from] StorageError),
    #[error("local log: {0}")]
    Read(#[from] ReadError),
    /// No remote segment has the offset.
    #[error("no remote segment contains offset {0}")]
    NotFound(i64),
    /// The bytes of a remote segment are not the batches that were copied.
    #[error("remote segment {id}: {reason}")]
    Corrupt { id: Uuid, reason: String },
    #[error("segment {0} contains records that predate leader epochs and cannot be copied")]
    NoLeaderEpochs(i64),
    #[error("{size} bytes of custom metadata exceed remote.log.metadata.custom.metadata.max.bytes")]
    CustomMetadataTooLarge { size: usize },
    #[error("remote segment {id} is kept, because the reason for its deletion does not apply: {reason:?}")]
    Kept { id: Uuid, reason: DeleteReason },
}

impl RemoteLogManager {
    /// A manager without partitions. Indexes are cached in a directory of the first log directory.
    #[must_use]
    pub fn new(
        config: &BrokerConfig,
        storage: Arc<dyn RemoteStorageManager>,
        metadata: Arc<dyn RemoteLogMetadata>,
    ) -> Arc<Self> {
        let burst_ms = |samples: i64, seconds: i64| u32::try_from(samples * seconds * 1_000).unwrap_or(u32::MAX);
        let copy_burst_ms = burst_ms(
            config.remote_log_manager_copy_quota_window_num,
            config.remote_log_manager_copy_quota_window_size_seconds,
        );
        let fetch_burst_ms = burst_ms(
            config.remote_log_manager_fetch_quota_window_num,
            config.remote_log_manager_fetch_quota_window_size_seconds,
        );
        let log_dir = config.log_dirs.first().map(String::as_str).unwrap_or_default();
        Arc::new(Self {
            ahead: ReadAhead::new(Arc::clone(&storage)),
            storage,
            metadata,
            indexes: IndexCache::new(Path::new(log_dir), config.remote_log_index_file_cache_ttl_ms),
            counters: RemoteLogCounters::default(),
            checkpoints: DirectorySlots::new(&config.log_dirs),
            copies: DirectorySlots::new(&config.log_dirs),
            uploads: Slots::default(),
            expirations: Slots::default(),
            readers: Slots::default(),
            copy_throttle: Mutex::new(Throttle::with_burst(copy_burst_ms)),
            fetch_throttle: Mutex::new(Throttle::with_burst(fetch_burst_ms)),
            copying: Mutex::default(),
            reads: RemoteReads::default(),
            positions: positions::Positions::default(),
            problems: Problems::default(),
            deleted_topics: DeletedTopics::load(Path::new(log_dir)),
            node_id: config.node_id,
            changed: Waiter::default(),
            taken_over: Notify::new(),
        })
    }

    /// Takes over the deletions that the node replayed before this manager became a publisher.
    #[doc(hidden)]
    pub fn adopt(&self, startup: &StartupDeletions) {
        self.deleted_topics.adopt(startup);
    }
}

impl MetadataPublisher for RemoteLogManager {
    fn name(&self) -> &str {
        "remote log manager"
    }

    fn publish(&self, delta: &MetadataDelta, _: &Arc<MetadataImage>) {
        self.deleted_topics.record(delta);
        let topics = delta.topics();
        if !topics.changed.is_empty() || !topics.deleted.is_empty() || !delta.configs().is_empty() {
            self.changed.wake();
        }
    }
}
