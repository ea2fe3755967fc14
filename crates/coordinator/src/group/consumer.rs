//! Consumer groups: the coordinator assigns partitions, and each member moves to its part on its own (KIP-848).
//!
//! ```text
//!   heartbeat ──> subscription changed? ──> group epoch + 1 ──> target assignment ──> this member's next assignment
//!                 topics changed?            (Assigning)         (Reconciling)         (Stable, once all have theirs)
//! ```
//!
//! | file | what happens |
//! |---|---|
//! | here | the group with its committed and its latest state |
//! | `state.rs` | the state, as records define it |
//! | `records.rs` | the records |
//! | `heartbeat.rs` | ConsumerGroupHeartbeat: join, update, reconcile |
//! | `leave.rs` | members that leave or are fenced, and their timeouts |
//! | `reconcile.rs` | the next assignment of a member |
//! | `assignor.rs` | the assignors `uniform` and `range` |
//! | `topics.rs` | hash of the subscribed topics, regular expressions |
//! | `searches.rs` | the searches of regular expressions, within a heartbeat or in the background |
//! | `classic_members.rs`, `embedded.rs` | members of the classic protocol: JoinGroup, SyncGroup, Heartbeat |
//! | `upgrade.rs` | a classic group becomes a consumer group |
//! | `describe.rs` | ConsumerGroupDescribe, ListGroups, checks of OffsetCommit and OffsetFetch |
//!
//! Only records change the state: a decision applies each record that it is about to write. If the append fails, the
//! group returns to its committed state and replays the other uncommitted writes.

pub mod assignor;
pub(crate) mod classic_members;
pub(crate) mod describe;
pub(crate) mod embedded;
pub(crate) mod heartbeat;
pub(crate) mod leave;
pub(crate) mod reconcile;
pub(crate) mod records;
mod searches;
pub(crate) mod state;
pub(crate) mod topics;
pub(crate) mod upgrade;

use std::sync::Arc;

use ottla_metadata::image::MetadataImage;
use ottla_protocol::ErrorCode;

use self::records::{Change, ConsumerRecord};
use self::state::{GroupState, State};
use crate::group::api::TopicFilter;
use crate::group::offsets::UnreadTopic;
use crate::group::rebalances::Rebalances;
use crate::group::records::Record;
use crate::group::replayed::Replayed;
use crate::runtime::{Now, WriteId};

/// Error of a request, with Kafka's message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) error: ErrorCode,
    pub(crate) message: String,
}

impl Refusal {
    pub(crate) fn new(error: ErrorCode, message: impl Into<String>) -> Self {
        Self { error, message: message.into() }
    }

    /// The message; none if it is empty.
    pub(crate) fn text(self) -> Option<String> {
        Some(self.message).filter(|message| !message.is_empty())
    }
}

/// Checks that the member holds its instance id.
pub(crate) fn check_holder(instance: &str, holder: Option<&Arc<str>>, id: &str) -> Result<(), Refusal> {
    match holder {
        None => Err(Refusal::new(ErrorCode::UnknownMemberId, format!("Instance id {instance} is unknown."))),
        Some(holder) if **holder != *id => {
            let message = format!("Static member {id} with instance id {instance} was fenced by member {holder}.");
            Err(Refusal::new(ErrorCode::FencedInstanceId, message))
        }
        Some(_) => Ok(()),
    }
}

/// A consumer group.
#[derive(Debug)]
pub(crate) struct ConsumerGroup {
    id: Arc<str>,
    state: Replayed<State>,
    /// The write that creates the group, until it is committed. Reads hide the group until then.
    pub(crate) created_by: Option<WriteId>,
    /// When the group epoch began, by the wall clock; `None` if the log does not tell.
    epoch_since_ms: Option<i64>,
    /// Offset of the metadata image that the hash of the topics was last compared with.
    topics_checked_at: Option<i64>,
    /// Offset of the metadata image, and time, at which the regular expressions were last resolved.
    regexes_resolved_at: Option<(i64, i64)>,
    /// The topics that the member with the last heartbeat may see. As in Kafka, it resolves the expressions for the
    /// group. `None` until the first ConsumerGroupHeartbeat.
    visible_topics: Option<TopicFilter>,
    searches: searches::Searches,
    pub(crate) rebalances: Rebalances,
}

impl ConsumerGroup {
    /// Creates a group without members.
    pub(crate) fn new(id: Arc<str>) -> Self {
        Self {
            id,
            state: Replayed::default(),
            created_by: None,
            epoch_since_ms: None,
            topics_checked_at: None,
            regexes_resolved_at: None,
            visible_topics: None,
            searches: searches::Searches::default(),
            rebalances: Rebalances::default(),
        }
    }

    pub(crate) fn id(&self) -> &Arc<str> {
        &self.id
    }

    /// The state after all writes.
    pub(crate) fn latest(&self) -> &State {
        self.state.latest()
    }

    /// The state after the committed writes.
    pub(crate) fn committed(&self) -> &State {
        self.state.committed()
    }

    /// Whether the group has no members.
    pub(crate) fn is_empty(&self) -> bool {
        self.latest().members.is_empty()
    }

    /// Replays a record of a log that is loaded. `timestamp_ms` is that of the record.
    pub(crate) fn load(&mut self, change: &Change, timestamp_ms: Option<i64>) {
        self.state.load(change);
        self.note_epoch(std::slice::from_ref(change), timestamp_ms);
    }

    fn note_epoch(&mut self, changes: &[Change], timestamp_ms: Option<i64>) {
        if changes.iter().any(|change| matches!(change, Change::Group(Some(_)))) {
            self.epoch_since_ms = timestamp_ms;
        }
    }

    /// Describes a topic that no member reads; `None` if members subscribe to it.
    pub(crate) fn unread(&self, topic: &str) -> Option<UnreadTopic> {
        let unread = UnreadTopic { has_members: !self.is_empty(), since_ms: self.epoch_since_ms };
        (!self.latest().is_subscribed_to(topic)).then_some(unread)
    }

    /// Notes the end of a rebalance once every member has its part of the target assignment.
    fn end_rebalance_if_done(&mut self, now: Now) {
        if self.rebalances.is_running() && matches!(self.latest().group_state(), GroupState::Empty | GroupState::Stable)
        {
            self.rebalances.end(now);
        }
    }

    /// Notes the write with changes that are applied already.
    pub(crate) fn written(&mut self, write: WriteId, changes: Vec<Change>, now: Now) {
        self.note_epoch(&changes, Some(now.wall_ms));
        self.state.written(write, changes);
    }

    /// Handles a committed write.
    pub(crate) fn commit(&mut self, write: WriteId) {
        self.state.commit(write);
        if self.created_by == Some(write) {
            self.created_by = None;
        }
    }

    /// Undoes a write that was not appended.
    pub(crate) fn undo(&mut self, write: WriteId) {
        self.state.undo(write);
        self.recheck_topics();
    }

    /// Undoes the changes that are in no write.
    pub(crate) fn discard_unwritten(&mut self) {
        self.state.discard_unwritten();
        self.recheck_topics();
    }

    fn recheck_topics(&mut self) {
        self.topics_checked_at = None;
        self.regexes_resolved_at = None;
    }

    /// Tombstones for all records of the group. Kafka replays the group's own one last.
    fn tombstones(&self) -> Vec<Change> {
        let state = self.state.latest();
        let members = || state.members.keys().cloned();
        let mut changes: Vec<Change> = members().map(|id| Change::Current(id, None)).collect();
        changes.extend(state.targets.keys().map(|id| Change::TargetMember(id.clone(), None)));
        changes.push(Change::Target(None));
        changes.extend(members().map(|id| Change::Member(id, None)));
        changes.extend(state.regexes.keys().map(|regex| Change::Regex(regex.clone(), None)));
        changes.extend([Change::PartitionMetadata(false), Change::Group(None)]);
        changes
    }

    /// [`Self::tombstones`] as records.
    pub(crate) fn deletion_records(&self) -> impl Iterator<Item = Record> {
        let record = |change| Record::Consumer(ConsumerRecord { group: self.id.clone(), change });
        self.tombstones().into_iter().map(record)
    }

    /// Whether the topics of the group can have changed since the last look.
    fn must_check_topics(&self, image: &MetadataImage) -> bool {
        self.topics_checked_at != Some(image.offset)
    }
}
