//! [`Membership`]: this worker in the group of workers, which divides connectors and tasks among its members.
//!
//! ```text
//!   join with the units that run here ──> the leader divides all units ──> run those assigned, heartbeat
//!     ^ units have moved away, the cluster has others, or the group rebalances ──┘
//! ```
//!
//! A unit that moves is nobody's for one round: its old worker ends it before another one gets it. The others run on.
//! The protocol type is that of Kafka's workers, but the protocol is not, so that the group never has both kinds. With
//! `connect.protocol=eager` the members know a second protocol, which Kafka's workers know too. The group uses it while
//! one of them is there ([`eager`]).

mod divide;
mod eager;
mod protocol;
mod requests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Cluster, Error, ErrorCode};
use ottla_env::time::{self, Instant};
use tokio::sync::watch;

use super::config::WorkerConfig;
use super::journal::Journal;
use super::plan::{self, Assignment};
use super::state::Unit;
use requests::{Member, Requests};

/// Pause after a failed join.
const PAUSE: Duration = Duration::from_secs(1);
/// Pause while workers of Apache Kafka have the group.
const STANDBY: Duration = Duration::from_secs(5);

/// This worker in the group of workers, which divides connectors and tasks among its members.
#[derive(Debug)]
pub(crate) struct Membership {
    config: Arc<WorkerConfig>,
    journal: Journal,
    requests: Requests,
    assignment: watch::Sender<Assignment>,
    /// The units that run here, also those that end.
    running: watch::Receiver<BTreeSet<Unit>>,
    /// When the coordinator last knew this member.
    known_at: Instant,
    role: watch::Sender<Role>,
}

/// What this worker is in its group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Role {
    /// The generation of the group. Statuses name it, so that those of a worker that the group has lost do not count.
    pub(crate) generation: i32,
    pub(crate) fencer: Fencer,
}

/// Who fences the tasks that a source connector had before (KIP-618).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) enum Fencer {
    /// The worker that runs the connector.
    #[default]
    OfConnector,
    /// This worker leads those of Apache Kafka.
    Here,
    /// The leader of the group, by the URL of its REST interface.
    Leader(String),
}

/// Why a generation ends.
enum End {
    /// The member joins again, and keeps what it runs.
    Rejoin,
    /// Others may run its units already.
    Lost,
}

impl Membership {
    pub(crate) fn new(
        config: Arc<WorkerConfig>,
        cluster: &Cluster,
        journal: Journal,
        assignment: watch::Sender<Assignment>,
        running: watch::Receiver<BTreeSet<Unit>>,
        (url, role): (String, watch::Sender<Role>),
    ) -> Self {
        let requests = Requests::new(cluster, &config, url);
        Self { config, journal, requests, assignment, running, known_at: Instant::now(), role }
    }

    /// Takes part in the group until `stop` is true, and leaves it when no unit runs any more.
    pub(crate) async fn run(mut self, mut stop: watch::Receiver<bool>) {
        let mut member_id = String::new();
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => {}
            () = self.take_part(&mut member_id) => {}
        }
        let _ = self.running.wait_for(BTreeSet::is_empty).await;
        if let Err(error) = self.requests.leave(&member_id).await {
            tracing::debug!(%error, "failed to leave the group; the worker's session will expire");
        }
    }

    async fn take_part(&mut self, member_id: &mut String) {
        loop {
            let was_shared = self.role.borrow().fencer != Fencer::OfConnector;
            if was_shared {
                // Others get the units without a further round.
                self.lose().await;
            }
            let mut owned = self.running.borrow().clone();
            if let Assignment::Some(assigned) = &*self.assignment.borrow() {
                owned.extend(assigned.iter().cloned());
            }
            match self.join(member_id, &owned).await {
                Ok(member) => {
                    self.known_at = Instant::now();
                    if member.has_failed {
                        time::sleep(PAUSE).await;
                        continue;
                    }
                    self.assignment.send_replace(Assignment::Some(member.units.clone()));
                    if let End::Lost = self.stay(&member).await {
                        self.lose().await;
                    }
                }
                Err(error) => self.recover(&error, member_id).await,
            }
        }
    }

    async fn join(&mut self, member_id: &mut String, owned: &BTreeSet<Unit>) -> Result<Member, Error> {
        let joined = self.requests.join(member_id, owned, self.journal.offset()).await?;
        if joined.is_shared() && !owned.is_empty() {
            self.lose().await;
        }
        let member = self.requests.sync(&joined, &self.journal).await?;
        let fencer = match &member.leader_url {
            None => Fencer::OfConnector,
            Some(_) if joined.is_leader() => Fencer::Here,
            Some(url) => Fencer::Leader(url.clone()),
        };
        self.role.send_replace(Role { generation: member.generation, fencer });
        Ok(member)
    }

    /// Ends all units: other workers get them.
    async fn lose(&mut self) {
        self.assignment.send_replace(Assignment::Some(BTreeSet::new()));
        let _ = self.running.wait_for(BTreeSet::is_empty).await;
    }

    async fn recover(&mut self, error: &Error, member_id: &mut String) {
        match error.code() {
            Some(ErrorCode::MemberIdRequired | ErrorCode::RebalanceInProgress) => {}
            Some(ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration) => {
                member_id.clear();
                self.lose().await;
            }
            Some(ErrorCode::InconsistentGroupProtocol) => {
                tracing::warn!(
                    "Apache Kafka workers are running the connectors; this worker will take over when they stop"
                );
                self.lose().await;
                time::sleep(STANDBY).await;
            }
            _ => {
                tracing::warn!(%error, "cannot join the worker group");
                if self.known_at.elapsed() >= self.config.session_timeout {
                    self.lose().await;
                }
                time::sleep(PAUSE).await;
            }
        }
    }

    /// Heartbeats until the generation ends.
    async fn stay(&mut self, member: &Member) -> End {
        let mut state = self.journal.subscribe();
        loop {
            let news = async {
                loop {
                    let has_others = member
                        .divided
                        .as_ref()
                        .is_some_and(|divided| !plan::units(&state.borrow_and_update()).keys().eq(divided));
                    // What has ended here can begin elsewhere.
                    let has_ended = member.gives_up && self.running.borrow_and_update().is_subset(&member.units);
                    if has_others || has_ended {
                        return;
                    }
                    tokio::select! {
                        biased;
                        Ok(()) = state.changed() => {}
                        Ok(()) = self.running.changed() => {}
                        else => std::future::pending().await,
                    }
                }
            };
            if time::timeout(self.config.heartbeat_interval, news).await.is_ok() {
                return End::Rejoin;
            }
            let left = self.config.session_timeout.saturating_sub(self.known_at.elapsed());
            match time::timeout(left, self.requests.heartbeat(member)).await {
                Err(_) => return End::Lost,
                Ok(Ok(())) => self.known_at = Instant::now(),
                Ok(Err(error)) => match error.code() {
                    Some(ErrorCode::RebalanceInProgress) => return End::Rejoin,
                    Some(ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration | ErrorCode::FencedInstanceId) => {
                        return End::Lost;
                    }
                    _ if self.known_at.elapsed() >= self.config.session_timeout => return End::Lost,
                    _ => tracing::debug!(%error, "heartbeat failed"),
                },
            }
        }
    }
}
