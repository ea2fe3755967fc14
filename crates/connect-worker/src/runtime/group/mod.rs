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
mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Cluster, Error, ErrorCode};
use ottla_connect_api::connector::Direction;
use ottla_env::{time, watch};

use super::config::WorkerConfig;
use super::journal::Journal;
use super::lease::{Expired, WorkerLease};
use super::plan::{self, Assignment, Spec};
use super::plugins::Plugins;
use super::state::Unit;
use requests::{Member, Requests};
pub(crate) use session::lease_duration;
use session::{Session, takeover_delay};

/// Pause after a failed join.
const PAUSE: Duration = Duration::from_secs(1);
/// Pause while workers of Apache Kafka have the group.
const STANDBY: Duration = Duration::from_secs(5);

/// This worker in the group of workers, which divides connectors and tasks among its members.
#[derive(Debug)]
pub(crate) struct Membership {
    config: Arc<WorkerConfig>,
    plugins: Plugins,
    journal: Journal,
    requests: Requests,
    assignment: watch::Sender<Assignment>,
    /// The units that run here, also those that end.
    running: watch::Receiver<BTreeSet<Unit>>,
    /// When each unit of the group's last assignment may start.
    starts: BTreeMap<Unit, time::Instant>,
    session: Arc<Session>,
    /// Whether the worker has an assignment, which may be empty.
    is_member: bool,
    role: watch::Sender<Role>,
}

/// What this worker is in its group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Role {
    /// The generation of the group. Statuses name it, so that those of a worker that the group has lost do not count.
    pub(crate) generation: i32,
    pub(crate) is_leader: bool,
    pub(crate) fencer: Fencer,
    /// Why the group has refused this worker.
    pub(crate) refusal: Option<String>,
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

impl Membership {
    pub(crate) fn new(
        config: Arc<WorkerConfig>,
        plugins: Plugins,
        cluster: &Cluster,
        journal: Journal,
        assignment: watch::Sender<Assignment>,
        running: watch::Receiver<BTreeSet<Unit>>,
        (url, role, lease): (String, watch::Sender<Role>, WorkerLease),
    ) -> Self {
        let requests = Requests::new(cluster, &config, url);
        let session = Arc::new(Session::new(Arc::clone(&config), cluster, lease));
        Self {
            config,
            plugins,
            journal,
            requests,
            assignment,
            running,
            starts: BTreeMap::new(),
            session,
            is_member: false,
            role,
        }
    }

    /// Takes part in the group until `stop` is true, and leaves it when no unit runs any more.
    pub(crate) async fn run(mut self, mut stop: watch::Receiver<bool>) {
        let mut member_id = String::new();
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => {}
            () = self.take_part(&mut member_id) => {}
        }
        self.session.keep_alive(async { drop(self.running.wait_for(BTreeSet::is_empty).await) }).await;
        if let Err(error) = self.requests.leave(&member_id).await {
            tracing::debug!(%error, "failed to leave the group; the worker's session will expire");
        }
    }

    /// Returns if the group refuses this worker. It does not try again, because it could take over the group while the
    /// other workers restart.
    async fn take_part(&mut self, member_id: &mut String) {
        let session = Arc::clone(&self.session);
        loop {
            let is_member = self.is_member;
            let join = session.keep_alive(Box::pin(self.join_retrying(member_id)));
            let joined = if is_member { session.lease.hold(join).await.flatten() } else { join.await };
            let Ok(member) = joined else {
                self.lose().await;
                continue;
            };
            if let Some(cause) = &member.refusal {
                tracing::error!(cause, "the worker group has refused this worker");
                self.session.end();
                return self.release().await;
            }
            if session.lease.hold(self.stay(&member)).await.flatten().is_err() {
                self.lose().await;
            }
        }
    }

    async fn join_retrying(&mut self, member_id: &mut String) -> Result<Member, Expired> {
        loop {
            match self.join(member_id).await {
                Ok(member) if member.has_failed => time::sleep(PAUSE).await,
                Ok(member) => return Ok(member),
                Err(error) => self.recover(&error, member_id).await?,
            }
        }
    }

    async fn join(&mut self, member_id: &mut String) -> Result<Member, Error> {
        let was_shared = self.role.borrow().fencer != Fencer::OfConnector;
        if was_shared {
            // Others get the units without a further round.
            self.release().await;
        }
        let mut owned = self.running.borrow().clone();
        owned.extend(self.starts.keys().cloned());
        let joined = self.requests.join(member_id, &owned, &self.journal).await?;
        self.session.set_member(&joined, joined.is_leader());
        if joined.is_shared() && !owned.is_empty() {
            self.release().await;
        }
        let member = self.requests.sync(&joined, &self.journal).await?;
        self.session.confirm(&joined, member.synced_at).await?;
        let fencer = match &member.leader_url {
            None => Fencer::OfConnector,
            Some(_) if joined.is_leader() => Fencer::Here,
            Some(url) => Fencer::Leader(url.clone()),
        };
        let (generation, is_leader) = (member.generation, joined.is_leader());
        self.role.send_replace(Role { generation, is_leader, fencer, refusal: member.refusal.clone() });
        Ok(member)
    }

    fn assign(&self, units: &BTreeSet<Unit>) {
        if let Assignment::Some(before) = self.assignment.send_replace(Assignment::Some(units.clone()))
            && before != *units
        {
            let added: Vec<_> = units.difference(&before).map(Unit::to_string).collect();
            let removed: Vec<_> = before.difference(units).map(Unit::to_string).collect();
            let generation = self.role.borrow().generation;
            tracing::info!(generation, ?added, ?removed, "the worker's assignment has changed");
        }
    }

    /// Ends all units: other workers get them.
    async fn release(&mut self) {
        self.keep_only(BTreeSet::new()).await;
    }

    async fn keep_only(&mut self, kept: BTreeSet<Unit>) {
        self.starts.retain(|unit, _| kept.contains(unit));
        self.assign(&kept);
        let _ = self.running.wait_for(|running| running.is_subset(&kept)).await;
    }

    /// Whether a consumer group keeps two instances of this unit from writing the same partition. It does not for
    /// static members: the second instance would get the partitions while the lease of the first is still valid.
    fn has_own_lease(&self, spec: &Spec) -> bool {
        let is_sink = self.plugins.of(&spec.connector).is_ok_and(|plugin| plugin.direction() == Direction::Sink);
        spec.task.is_some() && is_sink && !self.config.has_static_consumers(&spec.connector)
    }

    /// Ends the lease and the units that depend on it, which other workers may already run. Sink tasks continue,
    /// because stopping them while the brokers are unreachable would discard their uncommitted offsets.
    async fn lose(&mut self) {
        self.session.end();
        if std::mem::take(&mut self.is_member) {
            let group = &self.config.group_id;
            tracing::warn!(group, "the worker's group session has expired; stopping its connectors and source tasks");
        }
        let mut kept = plan::own(&self.journal.state(), &self.assignment.borrow(), self.config.is_exactly_once);
        kept.retain(|_, (spec, _)| self.has_own_lease(spec));
        self.keep_only(kept.into_keys().collect()).await;
    }

    async fn recover(&mut self, error: &Error, member_id: &mut String) -> Result<(), Expired> {
        match error.code() {
            Some(ErrorCode::MemberIdRequired | ErrorCode::RebalanceInProgress) => {}
            Some(ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration) => {
                member_id.clear();
                return Err(Expired);
            }
            Some(ErrorCode::InconsistentGroupProtocol) if self.is_member => return Err(Expired),
            Some(ErrorCode::InconsistentGroupProtocol) => {
                tracing::warn!(
                    "Apache Kafka workers are running the connectors; this worker will take over when they stop"
                );
                self.release().await;
                self.session.stand_by();
                time::sleep(STANDBY).await;
            }
            _ => {
                tracing::warn!(%error, "cannot join the worker group");
                time::sleep(PAUSE).await;
            }
        }
        Ok(())
    }

    /// Applies an assignment, and sends heartbeats until the member must join again.
    async fn stay(&mut self, member: &Member) -> Result<(), Expired> {
        (self.is_member, self.requests.storage.is_accepted) = (true, true);
        let takeover_at = time::Instant::now() + takeover_delay(&self.config);
        let start = |unit: &Unit| (unit.clone(), self.starts.get(unit).copied().unwrap_or(takeover_at));
        self.starts = member.units.iter().map(start).collect();
        let (mut state, mut is_complete) = (self.journal.subscribe(), false);
        loop {
            if !is_complete {
                let now = time::Instant::now();
                let due: BTreeSet<_> =
                    self.starts.iter().filter(|(_, at)| **at <= now).map(|(unit, _)| unit.clone()).collect();
                is_complete = due.len() == self.starts.len();
                self.assign(&due);
            }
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
                return Ok(());
            }
            if let Err(error) = self.session.heartbeat(true).await {
                match error.code() {
                    Some(ErrorCode::RebalanceInProgress) => return Ok(()),
                    Some(ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration | ErrorCode::FencedInstanceId) => {
                        return Err(Expired);
                    }
                    _ => tracing::debug!(%error, "heartbeat failed"),
                }
            }
        }
    }
}
