//! [`Stalls`]: reports a task as failed while it makes no progress.
//!
//! Monitoring tools know only Kafka's states, so no other state would be noticed. The task is not restarted, because it
//! would lose its backoff, and possibly a subscription that the source cannot replay.
//!
//! A task whose query is only slow stays `RUNNING`: a tool that restarts failed tasks would never let it finish.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_client::{Cluster, TopicPartition};
use ottla_config::secrets::Secrets;
use ottla_connect_api::Health;
use ottla_connect_api::warnings::Warning;
use ottla_env::time::{self, Instant};
use ottla_env::watch;
use parking_lot::Mutex;

use super::Wish;
use crate::runtime::context::Context;
use crate::runtime::state::{Target, Unit, UnitState};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The longest time between checks that a sink can read its partitions.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// An outage begins when a check has taken this long. The check itself fails only after `default.api.timeout.ms`.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout at first after an automatic restart, which is not progress.
const RESTART_TIMEOUT: Duration = Duration::from_secs(5);
/// A pending write or query may only be slow, so its timeout is this many times longer.
const PENDING_FACTOR: u32 = 5;

const WRITE_CANCELED: &str =
    "no write has completed since the task exceeded max.poll.interval.ms or lost its group session";
const SLOW_QUERY: Warning = Warning {
    code: "query_slow",
    message: "the source has waited for a query, a snapshot or an open transaction for five times ottla.task.stall.timeout.ms",
    remedy: "check the database for locks and open transactions, or raise the timeout",
};

/// What can keep a task from making progress.
#[derive(Debug, Default)]
pub(super) struct Stalls {
    /// The retries that the task reports, once it exists.
    pub(super) retries: OnceLock<Health>,
    /// The write that the worker is waiting for.
    pub(super) pending: Health,
    brokers: Health,
    /// The partitions of a sink.
    pub(super) assigned: Arc<Mutex<BTreeSet<TopicPartition>>>,
    /// The topics that a sink may not describe, and therefore cannot read.
    pub(super) denied: Mutex<BTreeSet<String>>,
    /// Whether a sink has made no progress since a canceled write.
    pub(super) is_recovering: AtomicBool,
    /// The state and the cause that [`Self::watch`] has detected.
    detected: Mutex<Option<(UnitState, String)>>,
    timeout: Duration,
}

/// The sequence number of an outage, and when it was first seen.
#[derive(Debug, Default)]
struct Timer(Option<(u64, Instant)>);

impl Timer {
    /// The cause of an outage that has lasted for the timeout.
    fn expired(&mut self, current: Option<(u64, String)>, timeout: Duration, now: Instant) -> Option<String> {
        let (outage, cause) = current?;
        self.0.take_if(|(known, _)| *known != outage);
        let (_, since) = self.0.get_or_insert((outage, now));
        (now.saturating_duration_since(*since) >= timeout).then_some(cause)
    }
}

impl Stalls {
    pub(super) fn new(timeout: Duration) -> Self {
        Self { timeout, ..Self::default() }
    }

    /// Waits for a write to the target system of a sink.
    pub(super) async fn write<T>(&self, write: impl Future<Output = T>) -> T {
        self.pending.blocked("a write to the target system has not completed");
        let outcome = write.await;
        self.pending.working();
        outcome
    }

    /// Checks that the brokers respond, and that the partitions of a sink have leaders.
    pub(super) async fn probe(&self, cluster: Cluster) -> Infallible {
        if self.timeout.is_zero() {
            std::future::pending::<()>().await;
        }
        loop {
            time::sleep((self.timeout / 3).clamp(CHECK_INTERVAL, PROBE_INTERVAL)).await;
            let assigned = Vec::from_iter(self.assigned.lock().iter().cloned());
            let mut check = Box::pin(ottla_client::leaders::check(&cluster, &assigned));
            let outcome = if let Ok(outcome) = time::timeout(PROBE_TIMEOUT, &mut check).await {
                outcome
            } else {
                if self.brokers.outage().is_none() {
                    self.brokers.blocked("no broker responds");
                }
                check.await
            };
            match outcome {
                Ok(()) => self.brokers.working(),
                Err(error) => self.brokers.blocked(error),
            }
        }
    }

    /// Forgets the detected stall. [`Self::watch`] reports it again if it continues.
    pub(super) fn reset(&self) {
        *self.detected.lock() = None;
    }

    /// Reports the most serious of the current conditions, so that the end of one does not hide another.
    pub(super) async fn report(&self, context: &Context, unit: &Unit) {
        let detected = self.detected.lock().clone();
        match detected {
            Some((UnitState::Failed, cause)) => context.report_stall(unit, &cause).await,
            _ if self.is_recovering.load(Ordering::Relaxed) => context.report_stall(unit, WRITE_CANCELED).await,
            slow => context.report(unit, UnitState::Running, slow.map(|(_, cause)| cause)).await,
        }
    }

    /// Updates the status of a task when a stall begins or ends.
    pub(super) async fn watch(
        &self,
        context: &Context,
        unit: &Unit,
        secrets: &Secrets,
        mut wishes: watch::Receiver<Wish>,
    ) -> Infallible {
        let [mut retries, mut pending, mut query, mut brokers] = <[Timer; 4]>::default();
        let (began, was_restarted) = (Instant::now(), context.failures.last(unit).is_some());
        loop {
            time::sleep(CHECK_INTERVAL).await;
            let has_changed = wishes.has_changed().unwrap_or(true);
            if *wishes.borrow_and_update() != Wish::Be(Target::Started) || has_changed {
                // The task reports its own state when it is paused or resumed.
                (retries, pending, query, brokers) = Default::default();
                self.reset();
                continue;
            }
            let now = Instant::now();
            let reported = self.detected.lock().as_ref().map(|(state, _)| *state);
            let is_suspect = was_restarted && (reported == Some(UnitState::Failed) || began.elapsed() < self.timeout);
            let timeout = if is_suspect { self.timeout.min(RESTART_TIMEOUT) } else { self.timeout };
            let cause = self.retries.get().and_then(|health| retries.expired(health.outage(), timeout, now));
            let write_timeout = match context.failures.is_write_canceled(unit) {
                true => timeout.min(RESTART_TIMEOUT),
                false => timeout.saturating_mul(PENDING_FACTOR),
            };
            let cause = cause.or(pending.expired(self.pending.outage(), write_timeout, now));
            // A query starts again after a restart, so it gets its full time.
            let awaited = self.retries.get().and_then(Health::awaited);
            let slow = query.expired(awaited, self.timeout.saturating_mul(PENDING_FACTOR), now);
            let cause = cause.or(brokers.expired(self.brokers.outage(), timeout, now));
            let state = cause.as_ref().map(|_| UnitState::Failed).or(slow.as_ref().map(|_| UnitState::Running));
            if reported == state {
                continue;
            }
            let cause = cause.or(slow).map(|cause| secrets.redact(&cause));
            match state {
                Some(UnitState::Failed) => tracing::error!(%unit, cause, "task is making no progress"),
                Some(_) => SLOW_QUERY.report(""),
                None if self.is_recovering.load(Ordering::Relaxed) => {}
                None => tracing::info!(%unit, "task is making progress again"),
            }
            *self.detected.lock() = state.zip(cause);
            self.report(context, unit).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_between_two_checks_restarts_the_timeout() {
        let (health, mut timer, start) = (Health::default(), Timer::default(), Instant::now());
        let mut check =
            |seconds| timer.expired(health.outage(), Duration::from_secs(10), start + Duration::from_secs(seconds));
        health.blocked("first");
        assert_eq!(check(0), None);
        health.blocked("second");
        assert_eq!(check(10).as_deref(), Some("second"));
        health.working();
        health.blocked("third");
        assert_eq!(check(20), None);
    }

    #[test]
    fn a_wait_expires_only_without_progress() {
        let (health, mut timer, start) = (Health::default(), Timer::default(), Instant::now());
        let mut check =
            |seconds| timer.expired(health.awaited(), Duration::from_secs(10), start + Duration::from_secs(seconds));
        let wait = health.wait("snapshot");
        assert_eq!(check(0), None);
        health.working();
        assert_eq!((check(10), check(20).as_deref()), (None, Some("snapshot")));
        drop(wait);
        assert_eq!((check(30), check(40)), (None, None));
    }
}
