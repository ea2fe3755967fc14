//! Requests and responses of consumer groups (KIP-848).

use std::fmt;
use std::sync::Arc;

use ottla_protocol::ErrorCode;

use super::Partitions;

/// Whether a principal may see a topic.
type IsVisible = dyn Fn(&str) -> bool + Send + Sync;
/// Runs work on another thread. Returns false if it has no place for the work now.
type Background = dyn Fn(Box<dyn FnOnce() + Send>) -> bool + Send + Sync;

/// Selects the topics that a principal may see. The default selects all.
#[derive(Clone, Default)]
pub struct TopicFilter {
    is_visible: Option<Arc<IsVisible>>,
    background: Option<Arc<Background>>,
}

impl TopicFilter {
    /// Selects the topics for whose names `is_visible` returns true.
    pub fn new(is_visible: impl Fn(&str) -> bool + Send + Sync + 'static) -> Self {
        Self { is_visible: Some(Arc::new(is_visible)), background: None }
    }

    /// Lets `run` do the searches for topics that may take long, on another thread. It returns false if it has no place
    /// for one now. Without it, the heartbeat does all searches.
    #[must_use]
    pub fn with_background(self, run: impl Fn(Box<dyn FnOnce() + Send>) -> bool + Send + Sync + 'static) -> Self {
        Self { background: Some(Arc::new(run)), ..self }
    }

    pub(crate) fn background(&self) -> Option<&Background> {
        self.background.as_deref()
    }

    pub(crate) fn selects(&self, topic: &str) -> bool {
        self.is_visible.as_ref().is_none_or(|is_visible| is_visible(topic))
    }
}

impl fmt::Debug for TopicFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_visible.is_some() { "TopicFilter(some)" } else { "TopicFilter(all)" })
    }
}

impl PartialEq for TopicFilter {
    fn eq(&self, other: &Self) -> bool {
        let address = |filter: &Self| filter.is_visible.as_ref().map(|f| Arc::as_ptr(f).cast::<()>());
        address(self) == address(other)
    }
}

impl Eq for TopicFilter {}

/// ConsumerGroupHeartbeat (KIP-848). A field is `None` if it did not change since the last heartbeat.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ConsumerHeartbeatRequest {
    /// Group.
    pub group_id: String,
    /// Member id.
    pub member_id: String,
    /// Member epoch; [`JOIN_EPOCH`](super::JOIN_EPOCH), [`LEAVE_EPOCH`](super::LEAVE_EPOCH) and
    /// [`LEAVE_STATIC_EPOCH`](super::LEAVE_STATIC_EPOCH) have a special meaning.
    pub member_epoch: i32,
    /// `group.instance.id` of a static member.
    pub instance_id: Option<String>,
    /// `client.rack`.
    pub rack_id: Option<String>,
    /// Time for the member to revoke partitions.
    pub rebalance_timeout_ms: Option<i32>,
    /// Client id of the connection's request.
    pub client_id: String,
    /// Address of the client as Kafka writes it: `/127.0.0.1`.
    pub client_host: String,
    /// Subscribed topics.
    pub topics: Option<Vec<String>>,
    /// Subscribed regular expression; empty for none.
    pub regex: Option<String>,
    /// The topics that a regular expression can match.
    pub visible_topics: TopicFilter,
    /// The assignor that the member prefers.
    pub assignor: Option<String>,
    /// Partitions that the member owns, by topic id.
    pub owned: Option<Partitions>,
}

/// Response to [`ConsumerHeartbeatRequest`] and [`ShareHeartbeatRequest`](super::ShareHeartbeatRequest).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerHeartbeatResponse {
    /// Code.
    pub error: ErrorCode,
    /// Error message.
    pub error_message: Option<String>,
    /// Member id.
    pub member_id: Option<String>,
    /// Member epoch for the next heartbeat.
    pub member_epoch: i32,
    /// Time until the next heartbeat.
    pub heartbeat_interval_ms: i32,
    /// Partitions that the member may use, by topic id; `None` if they did not change.
    pub assignment: Option<Partitions>,
}

/// One group of a ConsumerGroupDescribe or ShareGroupDescribe response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DescribedConsumerGroup {
    /// GROUP_ID_NOT_FOUND for a group that is not a consumer group.
    pub error: ErrorCode,
    /// Error message.
    pub error_message: Option<String>,
    /// Kafka's name of the state.
    pub state: &'static str,
    /// Group epoch.
    pub epoch: i32,
    /// Epoch of the target assignment.
    pub assignment_epoch: i32,
    /// The assignor of the group.
    pub assignor: String,
    /// Members.
    pub members: Vec<DescribedConsumerMember>,
}

/// A member in a ConsumerGroupDescribe or ShareGroupDescribe response. A share group has neither instance ids, regular
/// expressions nor target assignments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DescribedConsumerMember {
    /// Member id.
    pub member_id: String,
    /// `group.instance.id`.
    pub instance_id: Option<String>,
    /// `client.rack`.
    pub rack_id: Option<String>,
    /// Member epoch.
    pub epoch: i32,
    /// Client id.
    pub client_id: String,
    /// Client host.
    pub client_host: String,
    /// Subscribed topics.
    pub topics: Vec<String>,
    /// Subscribed regular expression; empty for none.
    pub regex: String,
    /// Partitions that the member may use, or has not revoked yet.
    pub assignment: Partitions,
    /// Partitions that the member shall get.
    pub target: Partitions,
    /// Whether the member uses the classic protocol.
    pub is_classic: bool,
}

impl ConsumerHeartbeatResponse {
    /// A response with an error only.
    #[must_use]
    pub fn error(error: ErrorCode, error_message: Option<String>) -> Self {
        let (member_epoch, heartbeat_interval_ms) = (0, 0);
        Self { error, error_message, member_id: None, member_epoch, heartbeat_interval_ms, assignment: None }
    }
}

impl DescribedConsumerGroup {
    /// A group that does not exist, or not with this type.
    pub(crate) fn not_found(message: String) -> Self {
        Self {
            error: ErrorCode::GroupIdNotFound,
            error_message: Some(message),
            state: "",
            epoch: 0,
            assignment_epoch: 0,
            assignor: String::new(),
            members: Vec::new(),
        }
    }
}
