//! Requests and responses of groups: owned, in Kafka's words, without versions. A difference between versions is a
//! field here (such as [`JoinRequest::known_member_id_required`]), which the broker's handlers set.
//!
//! A [`GroupRequest`] can change a group. Its [`GroupResponse`] is an effect, perhaps of a later call. Reads call the
//! shard directly: [`OffsetFetchTopics`], [`DescribedGroup`], [`ListedGroup`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_protocol::{ErrorCode, Uuid};

use crate::transaction::Producer;

mod consumer;
mod streams;

pub use consumer::{
    ConsumerHeartbeatRequest, ConsumerHeartbeatResponse, DescribedConsumerGroup, DescribedConsumerMember, TopicFilter,
};
pub use streams::{
    CopartitionGroup, DescribedStreamsGroup, DescribedStreamsMember, EndpointPartitions, InternalTopic, StatusCode,
    StreamsHeartbeatRequest, StreamsHeartbeatResponse, Subtopology, TaskAssignment, TaskOffset, Tasks, Topology,
    UserEndpoint,
};

/// Member epoch of a heartbeat that joins a consumer group.
pub const JOIN_EPOCH: i32 = 0;
/// Member epoch of a heartbeat that leaves a consumer group.
pub const LEAVE_EPOCH: i32 = -1;
/// Member epoch of a heartbeat of a static member that leaves and will come back.
pub const LEAVE_STATIC_EPOCH: i32 = -2;

/// Partitions by topic id.
pub type Partitions = BTreeMap<Uuid, BTreeSet<i32>>;

/// Partitions of a topic, with its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareTopic {
    /// Name.
    pub name: String,
    /// Partitions.
    pub partitions: BTreeSet<i32>,
}

/// Partitions of a share group by topic id.
pub type ShareTopics = BTreeMap<Uuid, ShareTopic>;

/// Bytes that the coordinator forwards without decoding: subscriptions and assignments.
pub type Opaque = Arc<[u8]>;

/// A request that can change a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupRequest {
    /// JoinGroup.
    Join(JoinRequest),
    /// SyncGroup.
    Sync(SyncRequest),
    /// Heartbeat.
    Heartbeat(HeartbeatRequest),
    /// LeaveGroup.
    Leave(LeaveRequest),
    /// OffsetCommit.
    OffsetCommit(OffsetCommitRequest),
    /// TxnOffsetCommit. Its response is that of OffsetCommit.
    TxnOffsetCommit(TxnOffsetCommitRequest),
    /// OffsetDelete.
    OffsetDelete(OffsetDeleteRequest),
    /// DeleteGroups.
    Delete(DeleteGroupsRequest),
    /// ConsumerGroupHeartbeat.
    ConsumerHeartbeat(ConsumerHeartbeatRequest),
    /// ShareGroupHeartbeat.
    ShareHeartbeat(ShareHeartbeatRequest),
    /// A step of a change to the state of share partitions.
    ShareState(ShareStateRequest),
    /// StreamsGroupHeartbeat.
    StreamsHeartbeat(StreamsHeartbeatRequest),
}

/// The response to the [`GroupRequest`] of the same name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupResponse {
    /// JoinGroup.
    Join(JoinResponse),
    /// SyncGroup.
    Sync(SyncResponse),
    /// Heartbeat.
    Heartbeat(ErrorCode),
    /// LeaveGroup.
    Leave(LeaveResponse),
    /// OffsetCommit: topics and partitions in the order of the request.
    OffsetCommit(Vec<TopicResult>),
    /// OffsetDelete.
    OffsetDelete(OffsetDeleteResponse),
    /// DeleteGroups: a code per group, in the order of the request.
    Delete(Vec<(String, ErrorCode)>),
    /// ConsumerGroupHeartbeat.
    ConsumerHeartbeat(ConsumerHeartbeatResponse),
    /// ShareGroupHeartbeat.
    ShareHeartbeat(ConsumerHeartbeatResponse),
    /// A step of a change to the state of share partitions.
    ShareState(ShareStateResponse),
    /// StreamsGroupHeartbeat.
    StreamsHeartbeat(StreamsHeartbeatResponse),
}

/// A task of a group for the broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupAction {
    /// Ask the share coordinators to initialize these partitions, and report the end with
    /// [`ShareStateStep::Initialized`].
    InitializeShareState {
        /// Group.
        group: Arc<str>,
        /// Group epoch, which is the epoch of the new state.
        epoch: i32,
        /// Partitions.
        topics: ShareTopics,
    },
}

/// A protocol (for a consumer: a partition assignor) that a member supports, with its metadata (its subscription).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Protocol {
    /// Name, such as `range`.
    pub name: String,
    /// Metadata of the member for this protocol.
    pub metadata: Opaque,
}

/// JoinGroup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinRequest {
    /// Group.
    pub group_id: String,
    /// Member id; empty for a new member.
    pub member_id: String,
    /// `group.instance.id` of a static member (KIP-345).
    pub group_instance_id: Option<String>,
    /// Client id of the connection's request.
    pub client_id: String,
    /// Address of the client as Kafka writes it: `/127.0.0.1`.
    pub client_host: String,
    /// Session timeout.
    pub session_timeout_ms: i32,
    /// Rebalance timeout; version 0 has none and uses the session timeout.
    pub rebalance_timeout_ms: i32,
    /// Protocol type: `consumer`, `connect`, …
    pub protocol_type: String,
    /// Supported protocols, most preferred first.
    pub protocols: Vec<Protocol>,
    /// Version 4 and later: a new dynamic member first gets its id with MEMBER_ID_REQUIRED (KIP-394).
    pub known_member_id_required: bool,
    /// Version 9 and later: the response can tell the leader to keep the assignment (KIP-814).
    pub skip_assignment_supported: bool,
    /// Random bytes for a generated member id.
    pub random: Uuid,
}

/// Response to [`JoinRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinResponse {
    /// Code.
    pub error: ErrorCode,
    /// Generation; -1 without one.
    pub generation_id: i32,
    /// Protocol type of the group.
    pub protocol_type: Option<String>,
    /// The selected protocol.
    pub protocol_name: Option<String>,
    /// Member id of the leader; empty without one.
    pub leader: String,
    /// The leader must not assign again: SyncGroup returns the existing assignment.
    pub skip_assignment: bool,
    /// Member id.
    pub member_id: String,
    /// All members, for the leader only.
    pub members: Vec<JoinedMember>,
}

/// A member in the list that the leader receives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinedMember {
    /// Member id.
    pub member_id: String,
    /// `group.instance.id`.
    pub group_instance_id: Option<String>,
    /// Metadata for the selected protocol.
    pub metadata: Opaque,
}

/// SyncGroup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyncRequest {
    /// Group.
    pub group_id: String,
    /// Generation.
    pub generation_id: i32,
    /// Member id.
    pub member_id: String,
    /// `group.instance.id`.
    pub group_instance_id: Option<String>,
    /// Protocol type, if the version has it (KIP-559).
    pub protocol_type: Option<String>,
    /// Protocol, if the version has it (KIP-559).
    pub protocol_name: Option<String>,
    /// From the leader: assignment per member id.
    pub assignments: Vec<(String, Opaque)>,
}

/// Response to [`SyncRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyncResponse {
    /// Code.
    pub error: ErrorCode,
    /// Protocol type of the group.
    pub protocol_type: Option<String>,
    /// Protocol name of the group.
    pub protocol_name: Option<String>,
    /// Assignment of this member.
    pub assignment: Opaque,
}

/// Heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeartbeatRequest {
    /// Group.
    pub group_id: String,
    /// Generation.
    pub generation_id: i32,
    /// Member id.
    pub member_id: String,
    /// `group.instance.id`.
    pub group_instance_id: Option<String>,
}

/// LeaveGroup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaveRequest {
    /// Group.
    pub group_id: String,
    /// Members to remove.
    pub members: Vec<LeavingMember>,
    /// Why the first of them leaves, in the words of its client (KIP-800).
    pub reason: Option<String>,
}

/// A member to remove. An administrator names a static member by its instance id alone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeavingMember {
    /// Member id; empty for a removal by instance id.
    pub member_id: String,
    /// `group.instance.id`.
    pub group_instance_id: Option<String>,
}

/// Response to [`LeaveRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaveResponse {
    /// Error of the whole request.
    pub error: ErrorCode,
    /// Code per member, in the order of the request.
    pub members: Vec<(LeavingMember, ErrorCode)>,
}

/// OffsetCommit. The handler has resolved topic ids and answered unknown topics itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetCommitRequest {
    /// Group.
    pub group_id: String,
    /// Generation; -1 from clients that are not members.
    pub generation_id: i32,
    /// Member id; empty from clients that are not members.
    pub member_id: String,
    /// `group.instance.id`.
    pub group_instance_id: Option<String>,
    /// Retention of these offsets (versions 2 to 4); `None` for the broker's retention.
    pub retention_time_ms: Option<i64>,
    /// Since OffsetCommit 9 and TxnOffsetCommit 6: the client knows GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH. Older
    /// ones get ILLEGAL_GENERATION.
    pub group_id_not_found_supported: bool,
    /// Offsets to commit.
    pub topics: Vec<CommitTopic>,
}

impl OffsetCommitRequest {
    /// Whether the client says nothing of a member.
    pub(crate) fn names_nobody(&self) -> bool {
        self.generation_id == -1 && self.member_id.is_empty() && self.group_instance_id.is_none()
    }
}

/// TxnOffsetCommit: offsets that count once the transaction commits. Only newer clients are members of the group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TxnOffsetCommitRequest {
    /// The producer of the transaction.
    pub producer: Producer,
    /// The offsets.
    pub offsets: OffsetCommitRequest,
}

/// Offsets of a topic to commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitTopic {
    /// Name.
    pub name: String,
    /// Id; zero if not known.
    pub topic_id: Uuid,
    /// Offsets.
    pub partitions: Vec<CommitPartition>,
}

/// An offset to commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitPartition {
    /// Partition.
    pub partition: i32,
    /// Offset of the next record to read.
    pub offset: i64,
    /// Leader epoch of the last record read; -1 if not known.
    pub leader_epoch: i32,
    /// Metadata string of the client.
    pub metadata: String,
}

/// Error codes of a topic's partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicResult {
    /// Name.
    pub name: String,
    /// Id; zero if the request had none.
    pub topic_id: Uuid,
    /// Code per partition.
    pub partitions: Vec<(i32, ErrorCode)>,
}

/// OffsetDelete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetDeleteRequest {
    /// Group.
    pub group_id: String,
    /// Topics and partitions.
    pub topics: Vec<(String, Vec<i32>)>,
}

/// Response to [`OffsetDeleteRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetDeleteResponse {
    /// Error of the whole request.
    pub error: ErrorCode,
    /// Code per partition; empty when `error` is set.
    pub topics: Vec<TopicResult>,
}

/// DeleteGroups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteGroupsRequest {
    /// Group ids, all of this shard.
    pub groups: Vec<String>,
}

/// ShareGroupHeartbeat (KIP-932). A field is `None` if it did not change since the last heartbeat.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ShareHeartbeatRequest {
    /// Group.
    pub group_id: String,
    /// Member id.
    pub member_id: String,
    /// Member epoch; [`JOIN_EPOCH`] and [`LEAVE_EPOCH`] have a special meaning.
    pub member_epoch: i32,
    /// `client.rack`.
    pub rack_id: Option<String>,
    /// Client id of the connection's request.
    pub client_id: String,
    /// Address of the client as Kafka writes it: `/127.0.0.1`.
    pub client_host: String,
    /// Subscribed topics.
    pub topics: Option<Vec<String>>,
}

/// A step of a change to the state of share partitions. The broker asks the share coordinators between two steps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareStateRequest {
    /// Group.
    pub group_id: String,
    /// The step.
    pub step: ShareStateStep,
}

/// See [`ShareStateRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShareStateStep {
    /// The partitions will get new start offsets. Creates the group if necessary.
    Alter(ShareTopics),
    /// The share coordinators have initialized the partitions, or failed to.
    Initialized {
        /// Partitions.
        topics: ShareTopics,
        /// Whether they have state now.
        succeeded: bool,
    },
    /// The state of these topics will be deleted; `None` for all topics of the group.
    Delete(Option<Vec<Uuid>>),
    /// The share coordinators have deleted the state of these topics.
    Deleted(Vec<Uuid>),
}

/// Response to [`ShareStateRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareStateResponse {
    /// Code.
    pub error: ErrorCode,
    /// Error message.
    pub error_message: Option<String>,
    /// Group epoch.
    pub epoch: i32,
    /// Partitions whose state must be deleted.
    pub topics: ShareTopics,
}

/// Partitions to fetch; `None` for every partition with a committed offset.
pub type OffsetFetchTopics = Option<Vec<(String, Vec<i32>)>>;

/// Offsets of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchedTopic {
    /// Name.
    pub name: String,
    /// Offsets.
    pub partitions: Vec<FetchedOffset>,
}

/// A committed offset; offset -1 if there is none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchedOffset {
    /// Partition.
    pub partition: i32,
    /// Committed offset; -1 for none.
    pub offset: i64,
    /// Leader epoch that was committed; -1 for none.
    pub leader_epoch: i32,
    /// Metadata string of the client.
    pub metadata: String,
    /// Id of the topic when the offset was committed; zero if not known.
    pub topic_id: Uuid,
    /// UNSTABLE_OFFSET_COMMIT if the request wants stable offsets and an open transaction may change this one.
    pub error: ErrorCode,
}

impl FetchedOffset {
    /// No offset, with the reason if there is an error.
    #[must_use]
    pub fn none(partition: i32, error: ErrorCode) -> Self {
        Self { partition, offset: -1, leader_epoch: -1, metadata: String::new(), topic_id: Uuid::ZERO, error }
    }
}

/// One group of a DescribeGroups response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DescribedGroup {
    /// GROUP_ID_NOT_FOUND for a group that is not a classic one; versions before 6 report the state `Dead` instead.
    pub error: ErrorCode,
    /// Error message.
    pub error_message: Option<String>,
    /// Group.
    pub group_id: String,
    /// Kafka's name of the state.
    pub state: &'static str,
    /// Protocol type.
    pub protocol_type: String,
    /// Protocol name, while the group is stable.
    pub protocol_name: String,
    /// Members; metadata and assignment only while the group is stable.
    pub members: Vec<DescribedMember>,
}

/// A member in a DescribeGroups response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DescribedMember {
    /// Member id.
    pub member_id: String,
    /// `group.instance.id`.
    pub group_instance_id: Option<String>,
    /// Client id.
    pub client_id: String,
    /// Client host.
    pub client_host: String,
    /// Metadata for the group's protocol.
    pub metadata: Opaque,
    /// Assignment.
    pub assignment: Opaque,
}

/// One group of a ListGroups response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedGroup {
    /// Group.
    pub group_id: String,
    /// Protocol type; empty for a simple group.
    pub protocol_type: String,
    /// Kafka's name of the state.
    pub state: &'static str,
    /// Kafka's name of the group's type.
    pub group_type: &'static str,
    /// Number of members.
    pub members: usize,
}

impl GroupResponse {
    /// Turns the response into an error because its records were not committed. Parts with an error keep it.
    pub(crate) fn failed(self, error: ErrorCode) -> Self {
        let worse = |was: ErrorCode| if was.is_none() { error } else { was };
        match self {
            // The failed write also removes the group that knew the new member id, so the response must not carry the
            // id.
            Self::Join(r) if r.error == ErrorCode::MemberIdRequired => Self::Join(JoinResponse::error("", error)),
            Self::Join(r) => Self::Join(JoinResponse::error(&r.member_id, worse(r.error))),
            Self::Sync(r) => Self::Sync(SyncResponse::error(worse(r.error))),
            Self::Heartbeat(was) => Self::Heartbeat(worse(was)),
            Self::Leave(r) => Self::Leave(LeaveResponse { error: worse(r.error), members: Vec::new() }),
            Self::OffsetCommit(mut topics) => {
                topics.iter_mut().flat_map(|t| &mut t.partitions).for_each(|(_, was)| *was = worse(*was));
                Self::OffsetCommit(topics)
            }
            Self::OffsetDelete(r) => {
                Self::OffsetDelete(OffsetDeleteResponse { error: worse(r.error), topics: Vec::new() })
            }
            Self::ConsumerHeartbeat(r) => {
                let error_message = r.error_message;
                Self::ConsumerHeartbeat(ConsumerHeartbeatResponse::error(worse(r.error), error_message))
            }
            Self::ShareHeartbeat(r) => {
                let error_message = r.error_message;
                Self::ShareHeartbeat(ConsumerHeartbeatResponse::error(worse(r.error), error_message))
            }
            Self::StreamsHeartbeat(r) => {
                Self::StreamsHeartbeat(StreamsHeartbeatResponse::error(worse(r.error), r.error_message))
            }
            Self::ShareState(r) => Self::ShareState(ShareStateResponse { error: worse(r.error), ..r }),
            Self::Delete(groups) => Self::Delete(groups.into_iter().map(|(g, was)| (g, worse(was))).collect()),
        }
    }
}

impl JoinResponse {
    /// A response with an error only.
    #[must_use]
    pub fn error(member_id: &str, error: ErrorCode) -> Self {
        Self {
            error,
            generation_id: -1,
            protocol_type: None,
            protocol_name: None,
            leader: String::new(),
            skip_assignment: false,
            member_id: member_id.to_owned(),
            members: Vec::new(),
        }
    }
}

impl SyncResponse {
    /// A response with an error only.
    #[must_use]
    pub fn error(error: ErrorCode) -> Self {
        Self { error, protocol_type: None, protocol_name: None, assignment: Opaque::default() }
    }
}

impl LeaveRequest {
    /// The reason of the rebalance. It continues a sentence that begins with the members.
    pub(crate) fn departure(&self) -> String {
        self.reason.as_ref().map_or_else(|| "left".to_owned(), |reason| format!("left ({reason})"))
    }

    /// The response for a group that does not exist: UNKNOWN_MEMBER_ID for each member.
    pub(crate) fn unknown_members(&self) -> LeaveResponse {
        let unknown = |m: &LeavingMember| (m.clone(), ErrorCode::UnknownMemberId);
        LeaveResponse { error: ErrorCode::None, members: self.members.iter().map(unknown).collect() }
    }
}

impl OffsetCommitRequest {
    /// Returns the same code for every partition.
    pub(crate) fn all_partitions(&self, error: ErrorCode) -> Vec<TopicResult> {
        let codes = |topic: &CommitTopic| topic.partitions.iter().map(|p| (p.partition, error)).collect();
        self.topics
            .iter()
            .map(|topic| TopicResult { name: topic.name.clone(), topic_id: topic.topic_id, partitions: codes(topic) })
            .collect()
    }
}
