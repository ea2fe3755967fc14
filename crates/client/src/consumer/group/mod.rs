//! The membership of a consumer in its group, in either protocol.
//!
//! | `group.protocol` | who assigns partitions | module |
//! |---|---|---|
//! | `classic` | the leader, a member, between JoinGroup and SyncGroup | [`classic`] |
//! | `consumer` | the coordinator, in responses to heartbeats (KIP-848) | [`consumer`] |
//!
//! The consumer and its heartbeat task share the membership. Only the consumer revokes partitions, within `poll`.

pub(crate) mod classic;
pub(super) mod consumer;

use std::sync::Arc;
use std::time::Duration;

use ottla_env::{task, time};
use tokio::sync::{Notify, oneshot};

use super::flush::{Flush, Offsets};
use crate::connection::Boxed;
use crate::error::Error;
use crate::offsets::Committer;

/// The membership of a consumer in its group. Clones share the membership.
#[derive(Debug, Clone)]
pub(super) enum Membership {
    Classic(Arc<classic::Membership>),
    Consumer(Arc<consumer::Membership>),
}

impl Membership {
    /// The earliest time at which the coordinator can remove this member. `None` if it is not a member.
    pub(super) fn lease_expiry(&self) -> Option<time::Instant> {
        match self {
            Self::Classic(membership) => membership.lease_expiry(),
            Self::Consumer(membership) => membership.lease_expiry(),
        }
    }

    pub(super) fn stay_while_stable(&self) {
        match self {
            Self::Classic(membership) => membership.stay_while_stable(),
            Self::Consumer(membership) => membership.stay_while_stable(),
        }
    }

    /// Starts to send heartbeats.
    pub(super) fn start_heartbeats(&self) -> Heartbeats {
        let (membership, (stop, stopped)) = (self.clone(), oneshot::channel());
        task::spawn("consumer-heartbeat", async move {
            let heartbeats = async {
                match membership.clone() {
                    Self::Classic(membership) => Box::pin(membership.send_heartbeats()).await,
                    Self::Consumer(membership) => Box::pin(membership.send_heartbeats()).await,
                }
                std::future::pending().await
            };
            let leaves = tokio::select! {
                biased;
                leaves = stopped => leaves == Ok(true),
                never = heartbeats => never,
            };
            if leaves
                && !matches!(
                    time::timeout(LEAVE_TIMEOUT, membership.leave("the consumer was dropped")).await,
                    Ok(Ok(()))
                )
            {
                tracing::debug!("a dropped consumer could not leave its group");
            }
        });
        Heartbeats { stop: Some(stop), leaves_on_drop: true }
    }

    /// Records the time of the last poll, for `max.poll.interval.ms`.
    pub(super) fn touch(&self) {
        match self {
            Self::Classic(membership) => membership.touch(),
            Self::Consumer(membership) => membership.touch(),
        }
    }

    /// Wakes poll when a heartbeat response changes the state.
    pub(super) fn news(&self) -> &Notify {
        match self {
            Self::Classic(membership) => &membership.news,
            Self::Consumer(membership) => &membership.news,
        }
    }

    /// Returns whether the group has removed this member, and resets that.
    pub(super) fn take_lost(&self) -> bool {
        match self {
            Self::Classic(membership) => membership.take_lost(),
            Self::Consumer(membership) => membership.take_lost(),
        }
    }

    /// The identity for commits.
    ///
    /// # Errors
    /// When it is no member: its partitions may belong to others.
    pub(super) fn committer(&self) -> Result<Committer, Error> {
        match self {
            Self::Classic(membership) => membership.committer(),
            Self::Consumer(membership) => membership.committer(),
        }
    }

    /// Commits offsets as this member; retries for `default.api.timeout.ms`.
    pub(super) async fn commit(&self, offsets: &Offsets) -> Result<(), Error> {
        match self {
            Self::Classic(membership) => membership.commit(offsets).await,
            Self::Consumer(membership) => membership.commit(offsets).await,
        }
    }

    /// Leaves the group. A static member keeps its partitions until its session times out.
    pub(super) fn leave<'a>(&'a self, reason: &'a str) -> Boxed<'a, Result<(), Error>> {
        match self {
            Self::Classic(membership) => Box::pin(membership.leave(reason)),
            Self::Consumer(membership) => Box::pin(membership.leave()),
        }
    }
}

/// How long a dropped consumer tries to leave its group.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Stops the heartbeats when it is dropped. Their task then sends the leave request, because a destructor cannot wait.
pub(super) struct Heartbeats {
    stop: Option<oneshot::Sender<bool>>,
    pub(super) leaves_on_drop: bool,
}

impl Drop for Heartbeats {
    fn drop(&mut self) {
        if let Some(stop) = self.stop.take() {
            let _ = stop.send(self.leaves_on_drop);
        }
    }
}

/// Waits for the application's work on revoked partitions, at most `patience` for each, and adds its offsets to
/// `to_commit`.
async fn finish(flushes: Vec<Flush>, mut to_commit: Offsets, patience: Duration) -> Offsets {
    for flush in flushes {
        match time::timeout(patience, flush).await {
            Ok(offsets) => to_commit.extend(offsets),
            Err(_) => tracing::warn!("processing before a rebalance took longer than max.poll.interval.ms"),
        }
    }
    to_commit
}

/// Warns that other members get partitions without the last positions.
pub(super) fn warn_uncommitted(error: &Error) {
    tracing::warn!(%error, "offset commit before the rebalance failed; records may be read twice");
}

/// A duration as requests have it.
fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}
