//! Logs the remedy when the quorum of an existing cluster has had no leader for a long time.

use ottla_protocol::error_code::ErrorCode;

use crate::raft::{RaftCore, Response};

/// Time until the first warning, and between two warnings.
const INTERVAL_MS: i64 = 30_000;

/// When the next warning is due, by the monotonic clock; `None` while there is a leader.
#[derive(Debug, Default)]
pub(crate) struct LeaderlessWarning(Option<i64>);

impl LeaderlessWarning {
    /// Follows the responses of other replicas. A replica without a leader sends requests continuously.
    pub(crate) fn on_response(&mut self, core: &RaftCore, response: Option<&Response>, now_ms: i64) {
        let is_from_leader = response.is_some_and(|response| {
            matches!(response, Response::Fetch(_) | Response::FetchSnapshot(_))
                && response.standing().error == ErrorCode::None
        });
        if is_from_leader || core.is_leader() || core.log().end_offset() == 0 {
            self.0 = None;
        } else if now_ms >= *self.0.get_or_insert(now_ms + INTERVAL_MS) {
            self.0 = Some(now_ms + INTERVAL_MS);
            let voters: Vec<i32> = core.voters().latest().iter().map(|voter| voter.key.id).collect();
            tracing::warn!(
                event = "quorum_without_leader",
                ?voters,
                "this node reaches no quorum leader; start the voters that are down, or use `ottla storage recover` if \
                 most of them have lost their disks"
            );
        }
    }
}
