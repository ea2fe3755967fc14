//! [`Session`]: sends a worker's heartbeats, and renews its lease with them.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::cluster::Lane;
use ottla_client::{Admin, Cluster, Error, ErrorCode};
use ottla_env::time::{self, Instant};
use ottla_protocol::messages::heartbeat_request::HeartbeatRequest;
use parking_lot::Mutex;

use super::requests::Joined;
use crate::runtime::config::WorkerConfig;
use crate::runtime::lease::WorkerLease;

/// For how long the lease outlasts the last heartbeat that found no rebalance. It must cover a rebalance that waits for
/// a failed worker, and the heartbeats before and after it.
fn rebalance_lease(config: &WorkerConfig) -> Duration {
    config.rebalance_timeout.max(config.rebalance_timeout.min(config.session_timeout) + config.heartbeat_interval * 2)
}

/// For how long a worker that a rebalance has removed can still hold its lease. Zero with the default timeouts.
pub(super) fn takeover_delay(config: &WorkerConfig) -> Duration {
    rebalance_lease(config).saturating_sub(config.rebalance_timeout)
}

/// The lease that a heartbeat grants in a stable group.
pub(crate) fn lease_duration(config: &WorkerConfig) -> Duration {
    rebalance_lease(config).min(config.session_timeout)
}

/// A worker's session with its group coordinator.
#[derive(Debug)]
pub(super) struct Session {
    config: Arc<WorkerConfig>,
    /// Has its own connections, because a pending join blocks later requests.
    admin: Admin,
    pub(super) lease: WorkerLease,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The member ID and generation for heartbeats.
    member: Option<(String, i32)>,
    /// The broker that accepted the last join or heartbeat.
    coordinator: Option<i32>,
    /// When the last request was sent that renewed the session.
    renewed_at: Instant,
    /// The same, for a request that found no rebalance in progress.
    stable_at: Instant,
    /// Whether the group waits for this member's assignment.
    is_assigning: bool,
}

impl Session {
    pub(super) fn new(config: Arc<WorkerConfig>, cluster: &Cluster, lease: WorkerLease) -> Self {
        let now = Instant::now();
        let state =
            Mutex::new(State { member: None, coordinator: None, renewed_at: now, stable_at: now, is_assigning: false });
        let session = Self { config, admin: Admin::with_cluster(cluster.with_own_connections()), lease, state };
        session.stand_by();
        session
    }

    /// Keeps a worker without units healthy for the duration of a join.
    pub(super) fn stand_by(&self) {
        self.lease.set_expiry(Instant::now() + self.config.session_timeout + rebalance_lease(&self.config));
    }

    pub(super) fn set_member(&self, joined: &Joined, is_assigning: bool) {
        let mut state = self.state.lock();
        (state.member, state.coordinator) = (Some((joined.id.clone(), joined.generation)), Some(joined.coordinator));
        state.is_assigning = is_assigning;
    }

    /// Obtains the lease for a new assignment. This takes a heartbeat, because JoinGroup and SyncGroup do not renew the
    /// session in a stable group.
    pub(super) async fn confirm(&self, joined: &Joined, synced_at: Instant) -> Result<(), Error> {
        self.set_member(joined, false);
        self.state.lock().stable_at = synced_at;
        match self.heartbeat(true).await {
            Err(error) if error.code() == Some(ErrorCode::RebalanceInProgress) => Ok(()),
            outcome => outcome,
        }
    }

    /// Ends the lease and the heartbeats.
    pub(super) fn end(&self) {
        self.state.lock().member = None;
        self.lease.set_expiry(Instant::now());
    }

    /// Renews the lease after the coordinator has accepted a heartbeat.
    fn renew(&self, sent_at: Instant, is_stable: bool) {
        let mut state = self.state.lock();
        state.renewed_at = state.renewed_at.max(sent_at);
        if is_stable {
            state.stable_at = state.renewed_at;
        }
        // The coordinator removes a member that does not complete a rebalance in time, despite its heartbeats.
        let limit = state.stable_at + rebalance_lease(&self.config);
        self.lease.set_expiry(limit.min(state.renewed_at + self.config.session_timeout));
    }

    /// Sends a heartbeat. `is_synced` is whether the member has the assignment of its generation.
    pub(super) async fn heartbeat(&self, is_synced: bool) -> Result<(), Error> {
        let Some((member_id, generation_id)) = self.state.lock().member.clone() else { return Ok(()) };
        let (group_id, known) = (&self.config.group_id, self.state.lock().coordinator.take());
        let coordinator = match known {
            Some(coordinator) => coordinator,
            None => self.admin.group_coordinator(group_id).await?.id,
        };
        let connection = self.admin.cluster().broker(Lane::Group, coordinator).await?;
        let request = HeartbeatRequest { group_id, generation_id, member_id: &member_id, ..Default::default() };
        let sent_at = Instant::now();
        let code = connection.send(&request).await?.decode()?.error_code;
        if code == 0 || code == ErrorCode::RebalanceInProgress.code() {
            self.state.lock().coordinator = Some(coordinator);
            self.renew(sent_at, is_synced && code == 0);
        }
        if code == 0 { Ok(()) } else { Err(Error::broker(format!("group {group_id}"), code, None)) }
    }

    /// A leader that cannot assign the units lets its session expire, so that another member can lead.
    fn should_resign(&self) -> bool {
        let state = self.state.lock();
        state.is_assigning && state.stable_at.elapsed() > rebalance_lease(&self.config) / 2
    }

    /// Sends heartbeats during a rebalance or a shutdown, in which tasks still need the lease.
    pub(super) async fn keep_alive<T>(&self, work: impl Future<Output = T>) -> T {
        let heartbeats = async {
            let mut last = self.state.lock().renewed_at;
            loop {
                time::sleep_until(last + self.config.heartbeat_interval).await;
                last = Instant::now();
                if !self.should_resign()
                    && let Err(error) = self.heartbeat(false).await
                {
                    tracing::debug!(%error, "heartbeat failed");
                }
            }
        };
        tokio::select! {
            biased;
            outcome = work => outcome,
            never = heartbeats => never,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_takeover_waits_for_a_lease_that_outlasts_the_rebalance_timeout() {
        for (session, rebalance, expected) in [(10, 60, [60, 0, 10]), (120, 60, [66, 6, 66]), (10, 0, [6, 6, 6])] {
            let mut config = WorkerConfig::default();
            [config.session_timeout, config.rebalance_timeout] = [session, rebalance].map(Duration::from_secs);
            assert_eq!([rebalance_lease, takeover_delay, lease_duration].map(|of| of(&config).as_secs()), expected);
        }
    }
}
