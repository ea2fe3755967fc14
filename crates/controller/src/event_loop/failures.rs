//! How the event loop reacts to failed nodes: it fences brokers, and replaces a quorum leader that has exited or
//! cannot apply metadata.

use ottla_env::time;
use ottla_metadata::image::BrokerRegistration;

use super::{EventLoop, Role};
use crate::brokers;
use crate::error::ControllerError;
use crate::failover::Failure;
use crate::raft::Event;
use crate::stall::Expected;
use crate::timeline::{Cause, Change};

/// The default of `log.dir.failure.timeout.ms`.
const LOAD_TIMEOUT_MS: i64 = 30_000;

impl EventLoop {
    /// Starts the broker sessions of a controller that becomes active.
    pub(super) fn start_sessions(&mut self, now_ms: i64) {
        let detector = self.failover.detector.lock();
        let sends_keepalives = |b: &BrokerRegistration| self.failover.timing.is_enabled && b.incarnation_id.is_custom();
        let may_run = |b: &BrokerRegistration| !sends_keepalives(b) || detector.knows((b.id, b.epoch));
        self.sessions.restart(&self.decided.image, may_run, now_ms);
        self.check_failures_at_ms = Some(now_ms);
    }

    /// Passes the verdicts of the failure detector to the sessions and to the Raft core.
    pub(super) async fn check_failures(&mut self) -> Result<(), ControllerError> {
        let (now_ms, committed) = (time::monotonic_ms(), self.loader.current());
        let is_active = matches!(self.role, Role::Active { .. });
        let cluster = if is_active { &self.decided.image.cluster } else { &committed.cluster };
        let unfenced: Vec<_> = cluster.brokers.values().filter(|b| !b.fenced).map(|b| (b.id, b.epoch)).collect();
        {
            let mut detector = self.failover.detector.lock();
            for (broker, failure) in detector.check(&unfenced, now_ms).into_iter().filter(|_| is_active) {
                self.sessions.on_failure(broker, failure, now_ms);
            }
            let next_ms = now_ms + self.failover.timing.interval().as_millis() as i64;
            self.check_failures_at_ms = (!detector.is_empty()).then_some(next_ms);
        }
        match self.driver.core().leader_id().filter(|id| self.failover.has_exited(*id)) {
            Some(by) => self.drive(Event::Refused { by }).await,
            None => Ok(()),
        }
    }

    /// When the leader of the quorum resigns if its loader makes no progress: publishers may wait for a disk of the
    /// broker. A new leader cannot decide anything without its loader. An active controller can, but with outdated ACLs
    /// and credentials; it waits longer, because a large change keeps the loaders of all voters busy.
    pub(super) fn resignation_deadline_ms(&self) -> Option<i64> {
        let core = self.driver.core();
        if !core.is_leader() || core.voters().latest().is_only(core.local()) {
            return None;
        }
        match self.role {
            Role::Claiming { load_to: Some(_), .. } => {
                let timeout_ms = self.stall_timeout_ms();
                self.lag.reaches_ms(timeout_ms).map(|at_ms| at_ms.max(self.elected_ms + timeout_ms))
            }
            Role::Active { .. } => self.load_due_ms(),
            Role::Claiming { .. } | Role::Inactive => None,
        }
    }

    pub(super) fn stall_timeout_ms(&self) -> i64 {
        self.failover.timing.stall_timeout.as_millis() as i64
    }

    /// When a loader that does not advance counts as failed.
    fn load_due_ms(&self) -> Option<i64> {
        let timeout_ms =
            self.options.config.as_ref().map_or(LOAD_TIMEOUT_MS, |config| config.log_dir_failure_timeout_ms);
        self.lag.reaches_ms(timeout_ms.max(self.stall_timeout_ms()))
    }

    /// Publishes the times from which the node can tell a stall. The next step begins by `step_ms`.
    pub(super) fn publish_expected(&self, step_ms: i64) {
        let (sync_began_ms, load_due_ms) = (self.driver.sync_began_ms(), self.load_due_ms());
        self.outputs.expected.send_replace(Expected { step_ms: Some(step_ms), sync_began_ms, load_due_ms });
    }

    /// Whether a refused connection to a node must not start an election: it is the leader, and a proxy in front of it
    /// may be restarting. A voter that has just started knows its leader only from its disk.
    pub(super) fn keeps_following(&self, node: i32) -> bool {
        let core = self.driver.core();
        let follows = core.is_voter() && core.leader_id() == Some(node) && self.catch_up_to.is_some();
        follows && !self.failover.has_exited(node)
    }

    /// Fences the brokers that have failed, or whose session has expired.
    pub(super) async fn fence_expired(&mut self, epoch: i32, now_ms: i64) -> Result<(), ControllerError> {
        let expired = self.sessions.expired(&self.decided.image, now_ms);
        for &node in &expired {
            let (cause, timeout_ms) = match self.sessions.failure(node) {
                Some(Failure::Exited) => ("its process has exited: the host refuses connections", None),
                Some(Failure::Silent { timeout_ms }) => {
                    ("it stopped sending keepalives and heartbeats", Some(timeout_ms))
                }
                None => ("its session has expired", Some(self.options.session_timeout_ms)),
            };
            tracing::info!(event = "broker_fenced", broker = node, timeout_ms, "fencing broker: {cause}");
            let records =
                self.decided.image.cluster.broker(node).map(|b| brokers::fence_among(&self.view(now_ms), b, &expired));
            let from = self.driver.core().log().end_offset();
            self.append(epoch, records.unwrap_or_default()).await?;
            let offsets = from..self.driver.core().log().end_offset();
            self.outputs.known.because(Cause {
                change: Change::BrokerFenced,
                node,
                epoch,
                offsets,
                text: cause.into(),
            });
        }
        if self.sessions.end_waits(&self.decided.image, now_ms) {
            self.elections.check_unclean(now_ms);
        }
        Ok(())
    }
}
