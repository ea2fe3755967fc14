//! After an error that may pass: the tasks begin again at their committed offsets, with stores from their changelogs.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;

use ottla_env::{random, task, time};

use super::stall::Stall;
use super::{StreamThread, connect_collector};
use crate::runtime::error::{RuntimeError, ThreadError};
use crate::runtime::failure::Activity;
use crate::runtime::tasks::TaskPhase;
use crate::window::millis;
use crate::{StreamsError, TaskId};

impl StreamThread {
    /// Goes back to the last commit.
    ///
    /// # Errors
    /// When the error will come again, or there was no success for `task.timeout.ms`.
    pub(super) async fn recover(&mut self, error: ThreadError) -> Result<(), RuntimeError> {
        let rejoins = matches!(error, ThreadError::Rejoin(_));
        // Opening a corrupt store again deletes it.
        let is_corrupt = self.tasks.check_stores().is_err();
        let error = match error {
            ThreadError::Retry(error) | ThreadError::Rejoin(error) => error.into(),
            ThreadError::Fatal(error) if is_corrupt => error,
            ThreadError::Fatal(error) => return Err(error),
        };
        if self.stall == Stall::Abandoned {
            tracing::warn!(thread = self.number, %error, "stopping without a commit");
            self.drop_tasks(is_corrupt);
            return Ok(());
        }
        if self.has_timed_out() {
            return Err(error);
        }
        // A single restart is normal, for example after a rebalance, unless it ends a long wait.
        if self.failures.is_repeated() || self.stall == Stall::Reported {
            self.record_failure(&error);
        }
        tracing::warn!(thread = self.number, %error, rejoins, "restarting active tasks from their committed offsets");
        self.application.metrics.retries.add(1);
        self.drop_tasks(rejoins || is_corrupt);
        self.consumer.assign(self.tasks.running_partitions());
        let (mut waiter, collector) = self.waiter();
        let drain = async {
            collector.drain().await;
            Ok(())
        };
        let drained = waiter.wait(pin!(drain)).await;
        drop(waiter);
        if drained.is_err() || self.application.orders().stops {
            return Ok(());
        }
        if let Err(error) = self.abort().await {
            if self.stall == Stall::Abandoned {
                return Ok(());
            }
            tracing::info!(thread = self.number, %error, "failed to abort the transaction; a new producer will abort it");
            self.replace_producer().await?;
        }
        time::sleep(self.backoff.next(random::next_u64())).await;
        if rejoins {
            (self.assigned, self.unchecked, self.is_reconciled) = (None, None, true);
            self.member.rejoin();
        }
        Ok(())
    }

    /// Lets a series of failures end without a commit. `is_running`: all tasks of the thread run.
    pub(super) fn observe_progress(&mut self, is_running: bool) {
        let activity = if self.tasks.has(TaskPhase::Restoring) {
            Activity::Restoring
        } else if is_running && !self.tasks.is_dirty {
            Activity::Idle
        } else {
            Activity::Busy
        };
        self.failures.observe(time::monotonic_ms(), millis(self.application.config.commit_interval()), activity);
    }

    /// Marks the instance as failing until its tasks have passed their current offsets.
    pub(super) fn record_failure(&self, error: &RuntimeError) {
        // Otherwise, the report of another thread could end the failure before these tasks have restarted.
        self.application.threads.lock().entry(self.number).or_default().is_running = false;
        let positions = self.tasks.in_phase(TaskPhase::Running).flat_map(|(_, live)| live.sources.positions());
        let positions = positions.filter(|(tp, _)| !self.consumer.seems_recreated(tp));
        let offsets = positions.map(|(tp, next)| (tp.clone(), next.unwrap_or(-1)));
        self.application.failure.lock().record(error.clone(), offsets);
    }

    /// Commits the tasks whose processors have not failed. Without transactions, their output is already visible, and
    /// each restart would write it again.
    pub(super) async fn commit_other_tasks(&mut self, mut error: RuntimeError) {
        while !self.application.config.is_exactly_once()
            && let RuntimeError::Task(cause) = &error
            && let StreamsError::Processing(failed) = &**cause
            && self.tasks.live.contains_key(&failed.task)
        {
            task::blocking_here(|| self.tasks.close(&[failed.task].into()));
            let Err(ThreadError::Fatal(next)) = self.commit().await else { return };
            error = next;
        }
    }

    /// Drops active tasks with all that they did since the last commit, and `all` others.
    fn drop_tasks(&mut self, all: bool) {
        let dropped = self.tasks.live.iter().filter(|(_, live)| all || live.phase != TaskPhase::Standby);
        let dropped: BTreeSet<TaskId> = dropped.map(|(id, _)| *id).collect();
        task::blocking_here(|| self.tasks.close(&dropped));
        self.changelogs.remove(&dropped);
        (self.preparation, self.tasks.is_dirty, self.is_reconciled) = (None, false, false);
        self.tasks.has_advanced = false;
    }

    async fn replace_producer(&mut self) -> Result<(), RuntimeError> {
        let (application, member) = (Arc::clone(&self.application), Arc::clone(&self.member));
        self.collector = connect_collector(&application, self.number, &member, || !self.has_timed_out()).await?;
        Ok(())
    }
}
