//! Timers and uncommitted writes of groups, and the context of a decision about them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::group::Group;
use crate::group::api::Opaque;
use crate::group::classic::Member;
use crate::group::offsets::{OffsetKey, PendingOffset};
use crate::group::records::Record;
use crate::group::shard::GroupShard;
use crate::runtime::{Token, WriteId};
use crate::transaction::Producer;

/// A timer of a shard. Timers name groups and members by id, so a timer of a removed one has no effect.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// The join phase of a group times out.
    Join(Arc<str>),
    /// Members that have not sent SyncGroup are removed.
    Sync(Arc<str>),
    /// The session of a member, or of a pending member id, times out.
    Member(Arc<str>, Arc<str>),
    /// A member of a consumer group has not revoked its partitions in time.
    Rebalance(Arc<str>, Arc<str>),
    /// A classic member of a consumer group has not sent JoinGroup again.
    ClassicJoin(Arc<str>, Arc<str>),
    /// A classic member of a consumer group has not sent SyncGroup.
    ClassicSync(Arc<str>, Arc<str>),
    /// Expired offsets are deleted.
    ExpireOffsets,
    /// The next offsets of deleted topics are deleted.
    DeletedTopics,
    /// The delay of the first rebalance of a streams group ends.
    FirstStreamsRebalance(Arc<str>),
}

/// Follow-up of a write, once it is committed or has failed.
#[derive(Debug)]
pub(crate) enum OnCommit {
    /// No follow-up.
    Nothing,
    /// Send the leader's assignment to the members.
    Assignment { group: Arc<str>, generation: i32, assignment: BTreeMap<Arc<str>, Opaque> },
    /// Answer a static member that replaced its old member id.
    StaticMember(Box<ReplacedMember>),
    /// Refuse the JoinGroup of a static member if its new member id is not written during a rebalance.
    MemberId { group: Arc<str>, member_id: Arc<str> },
    /// Restore these deleted groups if the write fails.
    Deleted(Vec<(Arc<str>, Group)>),
    /// Restore these pending offsets of a producer's transaction if the write fails.
    TransactionalOffsets { producer_id: i64, before: Vec<(OffsetKey, Option<PendingOffset>)> },
}

/// A static member that rejoined under a new member id (KIP-345).
#[derive(Debug)]
pub(crate) struct ReplacedMember {
    pub(crate) group: Arc<str>,
    /// The member with its old id, restored if the write fails.
    pub(crate) before: Member,
    pub(crate) new_id: Arc<str>,
    pub(crate) token: Token,
    /// Leader before the replacement; may be this member.
    pub(crate) leader_before: Option<Arc<str>>,
    pub(crate) skip_assignment_supported: bool,
}

/// Data of an uncommitted write.
#[derive(Debug)]
pub struct GroupWrite {
    pub(crate) on_commit: OnCommit,
    /// Offsets that the write changed.
    pub(crate) offsets: Vec<OffsetKey>,
    /// Groups that the write created.
    pub(crate) created: Vec<Arc<str>>,
    /// The consumer, share or streams group that the write changed.
    pub(crate) changed_group: Option<Arc<str>>,
}

/// Context of a decision about groups.
pub(crate) type Context<'a> = crate::shard::Context<'a, GroupShard>;

impl Context<'_> {
    /// Appends records. [`GroupShard::write`] applies them, too.
    pub(crate) fn write(&mut self, producer: Option<Producer>, records: &[Record], on_commit: OnCommit) -> WriteId {
        let write = GroupWrite { on_commit, offsets: Vec::new(), created: Vec::new(), changed_group: None };
        self.append(producer, records.iter().filter_map(Record::encode).collect(), write)
    }
}
