//! The reasons for which a segment may be deleted from remote storage, and for which tiered storage may raise the log
//! start offset. Each reason carries its evidence. Pure.
//!
//! A segment that the log does not know, an offset without segment metadata, and a topic that is absent from the
//! cluster metadata are not reasons: each of them can be the result of a lost disk.

/// The recorded state of a remote segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The copy was not recorded as finished, so no replica relies on it.
    Copying,
    /// The segment may be the only copy of its records.
    Copied,
    /// The start of its deletion is recorded.
    Deleting,
}

/// The metadata of a remote segment that the decisions need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Segment {
    /// Offset of the last record.
    pub end_offset: i64,
    /// Largest timestamp of the records.
    pub max_timestamp_ms: i64,
    /// The recorded state.
    pub state: State,
}

/// The time limit of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// `retention.ms`; negative for no limit.
    pub retention_ms: i64,
    /// The result of [`crate::LogDir::expiration_time`].
    pub now_ms: i64,
}

impl Retention {
    fn expires(self, segment: &Segment) -> bool {
        self.retention_ms >= 0 && self.now_ms.saturating_sub(segment.max_timestamp_ms) >= self.retention_ms
    }
}

/// Why a remote segment is deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeleteReason {
    /// All its records are below this log start offset of the leader.
    BelowLogStart(i64),
    /// It is not part of the log, and its newest record has expired.
    Expired(Retention),
    /// This process began the copy, and will not record it as finished.
    AbandonedCopy,
    /// Its copy is unfinished, and finished segments contain the same records.
    Superseded {
        /// The end of the contiguous finished segments, from the first record of this one.
        copied_to: i64,
    },
    /// An earlier deletion was interrupted.
    Resumed,
    /// This broker has replayed the `RemoveTopicRecord` of the topic ID.
    TopicDeleted {
        /// Whether the cluster metadata contains the ID again, as after a restore.
        exists_again: bool,
    },
    /// The topic has changed to `remote.storage.enable=false`.
    Disabled {
        /// `remote.log.delete.on.disable`.
        delete_on_disable: bool,
    },
}

impl DeleteReason {
    /// Whether the evidence permits the deletion of a segment.
    #[must_use]
    pub fn permits(self, segment: &Segment) -> bool {
        match self {
            Self::BelowLogStart(offset) => segment.end_offset < offset,
            Self::Expired(retention) => retention.expires(segment),
            Self::AbandonedCopy => segment.state == State::Copying,
            Self::Superseded { copied_to } => segment.state == State::Copying && segment.end_offset < copied_to,
            Self::Resumed => segment.state == State::Deleting,
            Self::TopicDeleted { exists_again } => !exists_again,
            Self::Disabled { delete_on_disable } => delete_on_disable,
        }
    }
}

/// Why the log start offset of a tiered log rises.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogStartReason {
    /// The oldest segment of the log has expired.
    RetentionTime(Segment, Retention),
    /// The log reaches `retention.bytes` even without its oldest segment.
    RetentionSize {
        /// The oldest segment.
        segment: Segment,
        /// The bytes that it adds to the log.
        bytes: u64,
        /// The bytes of the log above `retention.bytes`.
        excess: u64,
    },
    /// The log start offset was higher before, and this replica missed or lost the change.
    RaisedBefore {
        /// The end of a segment of the log whose deletion is recorded, or the start of the leader epoch history.
        recorded: i64,
        /// The first offset that a local segment or any finished remote segment contains.
        first_stored: i64,
    },
}

impl LogStartReason {
    /// The log start offset that the evidence permits.
    #[must_use]
    pub fn offset(self) -> Option<i64> {
        let after = |segment: Segment| segment.end_offset.saturating_add(1);
        match self {
            Self::RetentionTime(segment, retention) => retention.expires(&segment).then(|| after(segment)),
            Self::RetentionSize { segment, bytes, excess } => (excess > 0 && excess >= bytes).then(|| after(segment)),
            Self::RaisedBefore { recorded, first_stored } => Some(recorded.min(first_stored)),
        }
    }
}
