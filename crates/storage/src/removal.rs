//! The reasons for which records may be removed, and the evidence that each requires.
//!
//! Every deletion of a segment, truncation of a log and removal of a partition directory takes a [`Reason`]. Missing
//! information is not among them: a directory that cannot be identified or trusted is set aside instead.
//!
//! A reason covers a range of offsets, which its constructor derives from the evidence. No other code can create one.

mod evidence;
pub mod remote;

use std::ops::Range;
use std::path::Path;

use ottla_env::random;

use crate::error::StorageError;
use crate::file_names::{deleted_dir, stray_dir};

/// Values of the field in which a leader tells a follower why it may truncate committed records.
pub const UNCLEAN_ELECTION: &[u8] = &[1];
pub const COMPACTED_ON_LEADER: &[u8] = &[2];

/// Permission to delete the local records in a range of offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reason {
    /// Appears in log lines and errors.
    name: &'static str,
    start: i64,
    end: i64,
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
    /// Compaction has replaced these segments, and a copy of the files has brought them back.
    Stale,
    /// A repair has replaced this segment, and no replica could supply some of its corrupt records.
    Corrupt,
}

impl Reason {
    /// Covers no offset, and so only files without records.
    pub const EMPTY: Self = Self::new("empty", 0..0);

    const fn new(name: &'static str, offsets: Range<i64>) -> Self {
        Self { name, start: offsets.start, end: offsets.end }
    }

    /// The records are at or above this recovery point, and follow an incomplete write.
    pub(crate) fn unsynced(recovery_point: i64) -> Self {
        Self::new("unsynced", recovery_point..i64::MAX)
    }

    /// The records are below the log start offset of this log, its leader, or the source of a mirror topic.
    #[must_use]
    pub fn below_log_start(log_start_offset: i64) -> Self {
        Self::new("below the log start", i64::MIN..log_start_offset)
    }

    /// Remote storage has all records below `end`.
    pub(crate) fn in_remote_storage(end: i64) -> Self {
        Self::new("in remote storage", i64::MIN..end)
    }

    /// The leader has explained in `field` why it lacks the records from `divergence` on.
    #[must_use]
    pub fn of_leader(field: &[u8], divergence: i64) -> Option<Self> {
        match field {
            UNCLEAN_ELECTION => Self::unclean_election(true, divergence),
            COMPACTED_ON_LEADER => Some(Self::new("compacted on the leader", divergence..i64::MAX)),
            _ => None,
        }
    }

    /// The leader lacks the records from `divergence` on, and an operator has allowed its election.
    #[must_use]
    pub fn unclean_election(is_allowed: bool, divergence: i64) -> Option<Self> {
        is_allowed.then_some(Self::new("unclean election", divergence..i64::MAX))
    }

    /// The caller of a public method has named these offsets, as KRaft does for the metadata log. The broker uses none
    /// of those methods.
    pub(crate) fn requested(offsets: Range<i64>) -> Self {
        Self::new("requested", offsets)
    }

    pub(crate) fn covers(self, offsets: &Range<i64>) -> bool {
        offsets.is_empty() || self.start <= offsets.start && offsets.end <= self.end
    }

    /// Checks that the evidence covers these offsets of the log at `path`.
    ///
    /// # Errors
    /// When it does not. That is a bug, and the caller must remove nothing.
    pub fn check(self, path: &Path, offsets: Range<i64>) -> Result<(), StorageError> {
        if !self.covers(&offsets) {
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
        assert!(allows(Reason::unsynced(10)) && !allows(Reason::unsynced(11)));
        for below in [Reason::below_log_start, Reason::in_remote_storage] {
            assert!(allows(below(20)) && !allows(below(19)));
        }
        for field in [UNCLEAN_ELECTION, COMPACTED_ON_LEADER] {
            assert_eq!([10, 11].map(|at| Reason::of_leader(field, at).map(allows)), [Some(true), Some(false)]);
        }
        assert_eq!(Reason::of_leader(&[3], 0).or(Reason::unclean_election(false, 0)), None);
        assert!(!allows(Reason::EMPTY));
    }
}
