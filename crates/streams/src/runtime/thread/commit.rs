//! Commits what the tasks did: records and changelogs, then the offsets of the sources.
//!
//! With `exactly_once_v2` all of it is one transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Error, OffsetAndMetadata, TopicPartition};
use ottla_env::task;
use ottla_env::time::{self, Instant};
use ottla_protocol::ErrorCode;

use super::StreamThread;
use super::stall::Stall;
use crate::TaskId;
use crate::runtime::error::{RuntimeError, ThreadError};
use crate::runtime::stale::logged_stores;
use crate::runtime::tasks::{LiveTask, TaskPhase};
use crate::window::millis;

/// Time between two checkpoints of stores on disk: each waits for the disk.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(30);

impl StreamThread {
    pub(super) async fn commit_if_due(&mut self) -> Result<(), ThreadError> {
        let config = &self.application.config;
        // Watermarks and the writers of repartition topics wait for committed offsets.
        let (interval, is_awaited) = (config.commit_interval(), config.watermark_enable || config.throttle.is_some());
        if self.committed_at.elapsed() < interval {
            Ok(())
        } else if self.tasks.is_dirty {
            self.commit().await
        } else if self.is_purge_urgent() {
            // A held task would otherwise leave processed records in place until it may write again.
            self.tasks.has_advanced = true;
            Box::pin(self.commit()).await
        } else if is_awaited && self.progress_at.elapsed() >= interval {
            Box::pin(self.commit_progress()).await
        } else {
            Ok(())
        }
    }

    /// Commits a new watermark, or a position after transaction markers.
    async fn commit_progress(&mut self) -> Result<(), ThreadError> {
        let has_moved = |(_, live): (_, &LiveTask)| live.sources.has_moved(|tp| self.consumer.position(tp));
        if self.tasks.has_advanced || self.tasks.in_phase(TaskPhase::Running).any(has_moved) {
            // The results of the next record must not wait longer because of this commit.
            let committed_at = self.committed_at;
            self.tasks.has_advanced = true;
            self.commit().await?;
            (self.committed_at, self.progress_at) = (committed_at, Instant::now());
        }
        Ok(())
    }

    pub(super) async fn commit(&mut self) -> Result<(), ThreadError> {
        self.committed_at = Instant::now();
        let has_records = self.tasks.is_dirty;
        self.tasks.is_dirty |= std::mem::take(&mut self.tasks.has_advanced);
        if !self.tasks.is_dirty {
            return Ok(());
        }
        let mut output = task::blocking_here(|| self.tasks.prepare_commit()).map_err(ThreadError::Fatal)?;
        self.write(&mut output).await?;
        let offsets = self.offsets()?;
        if self.application.config.is_exactly_once() {
            Box::pin(self.commit_transaction(&offsets)).await?;
        } else {
            self.flush().await?;
            self.member.set_topic_ids(self.consumer.topic_ids());
            match Box::pin(self.commit_offsets(&offsets)).await {
                // The records are written. The next commit covers them too.
                Err(error) if error.is_retriable() && self.stall != Stall::Abandoned && !self.has_timed_out() => {
                    tracing::warn!(thread = self.number, %error, "failed to commit offsets; retrying");
                    return Ok(());
                }
                outcome => outcome?,
            }
        }
        self.purge_if_due(&offsets);
        self.report_counts();
        self.tasks.live.values_mut().for_each(|live| live.sources.record_commit(&offsets));
        self.tasks.is_dirty = false;
        self.failures.commit(time::monotonic_ms(), has_records, |tp| {
            // A standby task never reaches the position at which its active task failed.
            let active = self.tasks.live.values().filter(|live| live.phase != TaskPhase::Standby);
            let mut positions = active.flat_map(|live| live.sources.positions());
            positions.find(|(source, _)| *source == tp).map(|(_, next)| next.unwrap_or(-1))
        });
        self.backoff.reset();
        self.application.metrics.commits.add(1);
        Ok(())
    }

    async fn commit_offsets(&mut self, offsets: &BTreeMap<TopicPartition, OffsetAndMetadata>) -> Result<(), Error> {
        let member = Arc::clone(&self.member);
        let (mut waiter, _) = self.waiter();
        waiter.wait(pin!(member.commit(offsets))).await
    }

    /// Commits the transaction, unless a task began at outdated offsets. A replaced coordinator can still answer reads,
    /// so the first transaction of each task reads its offsets again from the coordinator that accepts the new ones.
    async fn commit_transaction(&mut self, offsets: &BTreeMap<TopicPartition, OffsetAndMetadata>) -> Result<(), Error> {
        let running = self.tasks.in_phase(TaskPhase::Running);
        let unconfirmed: Vec<_> = running.flat_map(|(_, live)| live.sources.unconfirmed()).cloned().collect();
        let group = self.member.group_metadata()?;
        let topic_ids = self.consumer.topic_ids();
        let (mut waiter, collector) = self.waiter();
        let current = waiter.wait(pin!(collector.send_offsets(offsets, &group, topic_ids, &unconfirmed))).await?;
        // A transaction without offsets does not contact the group coordinator.
        for (id, live) in self.tasks.live.iter_mut().filter(|_| !offsets.is_empty()) {
            if live.phase == TaskPhase::Running && !live.sources.confirm(&current) {
                self.member.forget_coordinator();
                let cause = "the task began at offsets that are no longer the committed ones";
                return Err(Error::broker(format!("task {id}"), ErrorCode::TransactionAbortable.code(), Some(cause)));
            }
        }
        let (mut waiter, collector) = self.waiter();
        waiter.wait(pin!(collector.commit())).await
    }

    /// Makes stores on disk durable from time to time, so that a restart after a crash reads only the rest of the
    /// changelogs, and when their write buffers are full.
    pub(super) async fn checkpoint_if_due(&mut self) -> Result<(), ThreadError> {
        let mut due = self.tasks.needing_checkpoint();
        if !due.is_empty() {
            self.commit().await?;
        }
        // Between a record and its commit, a store has changes that may be taken back.
        if self.tasks.is_dirty || self.tasks.has_advanced {
            return Ok(());
        }
        if self.checkpointed_at.elapsed() >= CHECKPOINT_INTERVAL {
            (due, self.checkpointed_at) = (self.tasks.live.keys().copied().collect(), Instant::now());
        }
        if due.is_empty() { Ok(()) } else { self.checkpoint(&due) }
    }

    /// Before tasks leave this thread.
    pub(super) async fn commit_and_checkpoint(&mut self, ids: &BTreeSet<TaskId>) -> Result<(), ThreadError> {
        self.commit().await?;
        self.checkpoint(ids)
    }

    /// Makes the stores of tasks durable. To be called after a commit, and before the next record.
    fn checkpoint(&mut self, ids: &BTreeSet<TaskId>) -> Result<(), ThreadError> {
        if self.application.disk.is_none() {
            return Ok(());
        }
        self.advance_sync_times();
        let mut checkpoint = |id: &TaskId| self.tasks.checkpoint(*id, self.synced.get(*id), &self.store_offsets(*id));
        task::blocking_here(|| ids.iter().try_for_each(&mut checkpoint)).map_err(ThreadError::Fatal)
    }

    /// The offset from which each store of a task would have to be restored, where it is known.
    fn store_offsets(&self, id: TaskId) -> BTreeMap<String, i64> {
        let Some(live) = self.tasks.live.get(&id) else { return BTreeMap::new() };
        let offset = |tp: &TopicPartition| match live.phase {
            // The changelog of a table can be its source topic.
            TaskPhase::Running => match live.sources.positions().find(|(source, _)| *source == tp) {
                Some((_, processed)) => processed,
                None => self.collector.written(tp).max(live.restored.get(tp).copied()),
            },
            TaskPhase::Standby | TaskPhase::Created | TaskPhase::Restoring => self.changelogs.position(tp),
        };
        let stores = logged_stores(&self.application, &live.task).into_iter();
        stores.filter_map(|store| Some((store.name, offset(&store.changelog)?))).collect()
    }

    /// Deletes the stores of a task that its changelogs do not explain. The task begins again with empty ones.
    pub(super) fn delete_stores(&mut self, id: TaskId) -> Result<(), ThreadError> {
        tracing::warn!(task = %id, "the on-disk state is newer than the changelogs, which were deleted; deleting the state as well");
        let ids = BTreeSet::from([id]);
        task::blocking_here(|| self.tasks.close(&ids));
        self.changelogs.remove(&ids);
        self.is_reconciled = false;
        let deleted = self.application.disk.as_ref().map_or(Ok(()), |disk| disk.remove(id).map(drop));
        deleted.map_err(|error| ThreadError::Fatal(RuntimeError::StateDirectory(Arc::new(error))))
    }

    fn offsets(&mut self) -> Result<BTreeMap<TopicPartition, OffsetAndMetadata>, ThreadError> {
        let consumer = &self.consumer;
        self.tasks.live.values_mut().for_each(|live| live.sources.identify(|tp| consumer.topic_identity(tp)));
        let mut offsets = BTreeMap::new();
        for (_, live) in self.tasks.in_phase(TaskPhase::Running) {
            for (tp, offset) in live.offsets(|tp| consumer.position(tp)) {
                if !consumer.seems_recreated(&tp) {
                    offsets.insert(tp, offset);
                } else if self.application.config.is_exactly_once() {
                    // Only the offsets of a transaction let the coordinator fence a member that has lost its tasks.
                    let subject = format!("offsets of the recreated topic {}", tp.topic);
                    return Err(Error::broker(subject, ErrorCode::TransactionAbortable.code(), None).into());
                }
            }
        }
        Ok(offsets)
    }

    /// Notes a failure. Returns whether the thread has failed again and again for `task.timeout.ms`.
    pub(super) fn has_timed_out(&mut self) -> bool {
        let positions = self.tasks.in_phase(TaskPhase::Running).flat_map(|(_, live)| live.sources.positions());
        let positions = positions.filter_map(|(tp, next)| Some((tp.clone(), next?)));
        self.failures.record(time::monotonic_ms(), positions) >= millis(self.application.config.task_timeout)
    }
}
