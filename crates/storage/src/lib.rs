//! The partition log on disk, in Kafka's own format (`docs/develop/design/log-format.md` draws it).
//!
//! ```text
//!  log_manager ──> log ──> segments ──> segment ──> offset_index, time_index, transaction_index (entry_file)
//!       │           │                      └──────> batch_scan: reads a file batch header by batch header
//!       │           ├──> validator, producer_state, leader_epoch_cache, retention: pure decisions
//!       │           └──> loader ──> recovery, swap_files, manifest: open a log, repair it, detect losses
//!       ├──> cleaner: compaction; it swaps its segments in through the log
//!       │   scrubber: reads all segments in the background to find damage
//!       │   key_index: at which offsets the records of a key are
//!       │   removal: the reasons for which records may be deleted
//!       │   inspect: reads a log directory for tools, even while another process owns it
//!       │   remote_indexes: searches the indexes of remote segments
//!       └──> log_dir, meta_properties, checkpoint, clean_shutdown, inventory: the files of a log directory
//! ```
//! This crate knows offsets, epochs and batches. It knows no request, replica, group or quorum.
//!
//! It re-encodes a batch only if the topic's `compression.type` names another codec. Offset and leader epoch are
//! patched in place; LogAppendTime costs one checksum. It maps no file into memory, and reads return [`FileSlice`]s
//! instead of bytes.
//!
//! Nothing here is async. Appends and reads of recent data may run on a network task; everything else belongs on a
//! thread that may block.

mod access;
mod batch_reader;
mod batch_scan;
mod checked_text;
pub mod checkpoint;
mod clean_shutdown;
mod cleaner;
mod config;
mod disk_full;
mod disk_pool;
mod disk_space;
mod entry_file;
mod epoch_order;
mod error;
mod file_names;
pub mod inspect;
mod inventory;
mod key_hash;
mod key_index;
mod leader_epoch_cache;
mod loader;
mod log;
mod log_dir;
mod log_folder;
mod log_manager;
mod lost_offsets;
mod manifest;
pub mod meta_properties;
mod offset_index;
mod open_files;
mod parallel;
mod partition_metadata;
mod producer_snapshot;
mod producer_state;
mod recovery;
mod registration_file;
pub mod remote_indexes;
#[doc(hidden)]
pub mod removal;
mod retention;
mod scrubber;
mod segment;
mod segments;
mod slow_disk;
mod snapshot_files;
mod swap_files;
mod time_index;
mod transaction_index;
mod validator;

#[doc(hidden)]
pub use batch_scan::{AnyBatches, any_batches};
pub use cleaner::{CleanReport, Cleaned, CleanerConfig, CleanerStats};
pub use config::{CleanupPolicy, LogConfig, RemoteConfig, Reserve};
#[doc(hidden)]
pub use disk_pool::DiskPool;
#[doc(hidden)]
pub use disk_space::DiskSpace;
pub use error::{AppendError, CopyError, OpenError, ReadError, RecordError, StorageError};
pub use key_index::{KeyIndexing, KeyOffsets};
pub use leader_epoch_cache::{EpochEnd, EpochStart};
pub use loader::RecoveryReport;
#[doc(hidden)]
pub use log::MirrorBatches;
pub use log::{
    ActiveProducer, AppendInfo, ClosedSegment, Copied, KeyQuestion, KeyRecords, Log, LogReadResult, OpenOptions,
    RemoteState, SegmentData, TimestampAndOffset, Verification, find_timestamp,
};
#[doc(hidden)]
pub use log::{
    CompactedOffsets, LogEnd, RepairError, SegmentRepair, Supply, UncommittedTransactions, find_max_timestamp,
};
pub use log_dir::LogDir;
pub use log_manager::{
    AssignmentOf, ConfigOf, DirStatus, FoundLog, LogManager, LogManagerOptions, Placement, Promotion,
    ReplicaAssignment, WantedLog,
};
pub use open_files::LogFile;
#[doc(hidden)]
pub use scrubber::ScrubStats;
pub use segment::{DamagedRange, FileSlice, PickBuffers};
#[doc(hidden)]
pub use slow_disk::Adaptable;
pub use transaction_index::AbortedTransaction;
pub use validator::AppendOrigin;
