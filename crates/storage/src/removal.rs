//! The reasons for which records may be removed, and the evidence that each requires.
//!
//! Every deletion of a segment, truncation of a log and removal of a partition directory takes a [`Reason`]. Missing
//! information is not among them: a directory that cannot be identified or trusted is [set aside](Doubt) instead.

pub mod remote;

use std::ops::Range;
use std::path::Path;

use ottla_env::random;

use crate::error::StorageError;
use crate::file_names::{deleted_dir, stray_dir};

/// Why local records may be deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// They are at or above this high watermark, and the leader does not have them.
    Uncommitted(i64),
    /// They are at or above this recovery point, and follow an incomplete write.
    Unsynced(i64),
    /// They are below this log start offset, which retention or DeleteRecords has set here or on the leader.
    BelowLogStart(i64),
    /// Remote storage has all records below this offset.
    InRemoteStorage(i64),
    /// Synced segments with the result of their compaction replace them.
    Compacted,
    /// The leader has compacted their offsets, and no record of their epoch is left.
    CompactedOnLeader,
    /// This broker has another copy: the other log of a move or of a rebuild, or a `-stray` directory.
    Copied,
    /// A rebuild needs their disk space, and elections do not rely on this replica.
    SpaceForRebuild,
    /// A metadata record has deleted the topic, or assigned the replica to another broker.
    ReplicaRemoved,
    /// An operator has requested or enabled the unclean election of the leader.
    UncleanElection,
    /// The files contain no records.
    Empty,
    /// The owner of the log has its own rules: KRaft for the metadata log, and the source for a mirror topic.
    Owner,
}

/// Why a directory is renamed to `-stray`, where its records remain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// Its topic ID is unreadable, or the metadata assigns no such replica to this broker.
    NotInMetadata,
    /// It is one of the two logs of a rebuild.
    Rebuild,
    /// A leader lacks these committed records, and no unclean election is known.
    NotOnLeader,
}

impl Reason {
    /// Why a follower may truncate its log to `offset`. `None` if it must keep the records.
    #[must_use]
    pub fn of_truncation(offset: i64, committed: Range<i64>, is_unclean_election: bool) -> Option<Self> {
        if offset.max(committed.start) >= committed.end {
            return Some(Self::Uncommitted(committed.end));
        }
        is_unclean_election.then_some(Self::UncleanElection)
    }

    /// Checks that the evidence covers these offsets of the log at `path`.
    ///
    /// # Errors
    /// When it does not. That is a bug, and the caller must remove nothing.
    pub fn check(self, path: &Path, offsets: Range<i64>) -> Result<(), StorageError> {
        let is_covered = match self {
            Self::Uncommitted(from) | Self::Unsynced(from) => offsets.start >= from,
            Self::BelowLogStart(end) | Self::InRemoteStorage(end) => offsets.end <= end,
            Self::Empty => false,
            Self::Compacted
            | Self::CompactedOnLeader
            | Self::Copied
            | Self::SpaceForRebuild
            | Self::ReplicaRemoved
            | Self::UncleanElection
            | Self::Owner => true,
        };
        if !is_covered && !offsets.is_empty() {
            let reason = format!("bug, please report it: {self:?} does not allow the removal of offsets {offsets:?}");
            return Err(StorageError::Corrupt { path: path.to_owned(), reason });
        }
        tracing::debug!(event = "records_removed", path = %path.display(), ?offsets, reason = ?self, "removing records");
        Ok(())
    }

    /// The name under which a partition directory awaits its deletion.
    pub(crate) fn dir_name(self, topic: &str, partition: i32) -> String {
        tracing::debug!(event = "log_removed", topic, partition, reason = ?self, "removing a log");
        deleted_dir(topic, partition, random::bytes16())
    }
}

impl Doubt {
    /// The name under which the records are kept.
    pub(crate) fn dir_name(self, topic: &str, partition: i32) -> String {
        tracing::debug!(event = "log_set_aside", topic, partition, reason = ?self, "setting records aside");
        stray_dir(topic, partition, random::bytes16())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evidence_covers_only_its_offsets() {
        let allows = |reason: Reason| reason.check(Path::new("t-0"), 10..20).is_ok();
        for from in [Reason::Uncommitted, Reason::Unsynced] {
            assert!(allows(from(10)) && !allows(from(11)));
        }
        for below in [Reason::BelowLogStart, Reason::InRemoteStorage] {
            assert!(allows(below(20)) && !allows(below(19)));
        }
        assert!(!allows(Reason::Empty));
    }

    #[test]
    fn only_an_unclean_election_truncates_committed_records() {
        assert_eq!(Reason::of_truncation(20, 5..20, false), Some(Reason::Uncommitted(20)));
        assert_eq!(Reason::of_truncation(19, 5..20, false), None);
        assert_eq!(Reason::of_truncation(19, 5..20, true), Some(Reason::UncleanElection));
        assert_eq!(Reason::of_truncation(0, 20..20, false), Some(Reason::Uncommitted(20)));
    }
}
