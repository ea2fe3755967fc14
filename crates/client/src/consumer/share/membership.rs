//! The membership of a share consumer: a task sends heartbeats, and notes the assigned partitions.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::{random, task, time, watch};
use ottla_protocol::messages::share_group_heartbeat_request::ShareGroupHeartbeatRequest;
use ottla_protocol::{ErrorCode, Uuid};

use crate::config::ConsumerConfig;
use crate::coordinator::Coordinator;
use crate::error::Error;

/// Member epoch that joins the group.
const JOIN: i32 = 0;
/// Member epoch that leaves the group.
const LEAVE: i32 = -1;

/// What the heartbeats have told.
#[derive(Debug, Default)]
struct State {
    /// Partitions by topic id.
    partitions: Vec<(Uuid, i32)>,
    /// An error that a retry does not mend.
    failure: Option<Error>,
}

/// The membership of a share consumer in its group.
#[derive(Debug)]
pub(super) struct Membership {
    heartbeats: task::AbortOnDrop,
    coordinator: Arc<Coordinator>,
    member_id: Arc<str>,
    state: watch::Receiver<State>,
}

impl Membership {
    /// Starts to send heartbeats. The first one joins the group.
    pub(super) fn join(coordinator: Coordinator, topics: Vec<String>, config: &ConsumerConfig) -> Self {
        let coordinator = Arc::new(coordinator);
        let member_id: Arc<str> = Uuid::from_random_bytes(random::bytes16()).to_string().into();
        let (told, state) = watch::channel(State::default());
        let rack = Some(config.client.client_rack.clone()).filter(|rack| !rack.is_empty());
        let beat = beat(Arc::clone(&coordinator), Arc::clone(&member_id), topics, rack, told);
        Self { coordinator, member_id, state, heartbeats: task::spawn("share-heartbeat", beat).abort_on_drop() }
    }

    pub(super) fn member_id(&self) -> &Arc<str> {
        &self.member_id
    }

    /// The assigned partitions.
    pub(super) fn partitions(&self) -> Vec<(Uuid, i32)> {
        self.state.borrow().partitions.clone()
    }

    /// Why there are no more heartbeats.
    pub(super) fn failure(&self) -> Option<Error> {
        self.state.borrow().failure.clone()
    }

    /// Resolves when the assignment has changed, or the membership has failed.
    pub(super) async fn changed(&mut self) {
        if self.state.changed().await.is_err() {
            std::future::pending().await
        }
    }

    /// Leaves the group.
    pub(super) async fn leave(&self) -> Result<(), Error> {
        self.heartbeats.abort();
        let request = ShareGroupHeartbeatRequest {
            group_id: self.coordinator.group(),
            member_id: &self.member_id,
            member_epoch: LEAVE,
            ..ShareGroupHeartbeatRequest::default()
        };
        let attempt = || async {
            let response = self.coordinator.connection().await?.send(&request).await;
            let response = response.map_err(|e| self.coordinator.lost(e))?;
            self.coordinator.check(response.decode()?.error_code)
        };
        self.coordinator.leaving(attempt).await
    }
}

/// Sends heartbeats until the membership ends or fails.
async fn beat(
    coordinator: Arc<Coordinator>,
    member_id: Arc<str>,
    topics: Vec<String>,
    rack: Option<String>,
    told: watch::Sender<State>,
) {
    let (mut epoch, mut backoff) = (JOIN, coordinator.backoff());
    loop {
        let request = ShareGroupHeartbeatRequest {
            group_id: coordinator.group(),
            member_id: &member_id,
            member_epoch: epoch,
            rack_id: rack.as_deref().filter(|_| epoch == JOIN),
            subscribed_topic_names: (epoch == JOIN).then(|| topics.iter().map(String::as_str).collect()),
            ..ShareGroupHeartbeatRequest::default()
        };
        match send(&coordinator, &request).await {
            Ok((next_epoch, interval, partitions)) => {
                epoch = next_epoch;
                if let Some(partitions) = partitions {
                    told.send_modify(|state| state.partitions = partitions);
                }
                if told.borrow().partitions.is_empty() {
                    // The coordinator assigns partitions soon after a member has joined.
                    time::sleep(interval.min(backoff.next(random::next_u64()))).await;
                } else {
                    backoff.reset();
                    time::sleep(interval).await;
                }
            }
            Err(error) if matches!(error.code(), Some(ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId)) => {
                epoch = JOIN;
                told.send_modify(|state| state.partitions.clear());
            }
            Err(error) if error.is_retriable() => time::sleep(backoff.next(random::next_u64())).await,
            Err(error) => return told.send_modify(|state| state.failure = Some(error)),
        }
    }
}

/// Member epoch, time until the next heartbeat, and partitions if they changed.
type Answer = (i32, Duration, Option<Vec<(Uuid, i32)>>);

async fn send(coordinator: &Coordinator, request: &ShareGroupHeartbeatRequest<'_>) -> Result<Answer, Error> {
    let response = coordinator.connection().await?.send(request).await.map_err(|e| coordinator.lost(e))?;
    let decoded = response.decode()?;
    coordinator.check(decoded.error_code)?;
    let partitions = decoded.assignment.as_ref().map(|assignment| {
        let topics = assignment.topic_partitions.iter();
        topics.flat_map(|topic| topic.partitions.iter().map(|partition| (topic.topic_id, *partition))).collect()
    });
    let interval = Duration::from_millis(u64::try_from(decoded.heartbeat_interval_ms).unwrap_or(0));
    Ok((decoded.member_epoch, interval, partitions))
}
