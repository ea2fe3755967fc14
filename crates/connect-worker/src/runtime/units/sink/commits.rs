//! Commits the offsets of what a sink task has written.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_client::{ErrorCode, OffsetAndMetadata, TopicPartition};

use super::{Offsets, Sink, TaskError, failed, task_offsets};

impl Sink<'_> {
    /// Finishes the deleted topics of these partitions, and returns them. Their offsets must not be committed, because
    /// a commit would apply to a new topic of the same name.
    pub(super) async fn finish_deleted(
        &mut self,
        partitions: impl Iterator<Item = &TopicPartition>,
    ) -> Result<BTreeSet<Arc<str>>, TaskError> {
        let topics = partitions.map(|partition| Arc::clone(&partition.topic)).collect();
        let deleted = self.topic_ids.deleted(&self.metadata, topics).await;
        for topic in &deleted {
            self.writes.run(self.task.finish_topic(topic)).await??;
        }
        Ok(deleted)
    }

    /// Commits the consumer's positions.
    async fn commit_positions(&mut self) -> Result<(), TaskError> {
        let mut assigned = self.consumer.assignment();
        let deleted = self.finish_deleted(assigned.iter()).await?;
        let outcome = if deleted.is_empty() {
            self.consumer.commit().await
        } else {
            // A broker with old metadata may only have seemed to lack the topic.
            self.is_dirty = true;
            assigned.retain(|partition| !deleted.contains(&partition.topic));
            let position = |tp: TopicPartition| self.consumer.position(&tp).map(|at| (tp, OffsetAndMetadata::new(at)));
            let positions = assigned.into_iter().filter_map(position).collect();
            self.consumer.commit_offsets(positions).await
        };
        self.judge_commit(outcome).map(drop)
    }

    /// The offsets that the task itself wants to commit.
    pub(super) fn offsets(&self) -> Option<Offsets> {
        let own = self.task.offsets()?.into_iter();
        let offset = |((topic, partition), offset): ((String, i32), i64)| {
            (TopicPartition::new(topic.as_str(), partition), OffsetAndMetadata::new(offset))
        };
        Some(own.map(offset).collect())
    }

    /// Writes what the task has kept, and commits the offsets after it.
    pub(super) async fn commit(&mut self) -> Result<(), TaskError> {
        self.flush().await?;
        let is_dirty = std::mem::take(&mut self.is_dirty);
        match self.offsets() {
            None if !is_dirty => Ok(()),
            None => self.commit_positions().await,
            Some(mut offsets) => {
                offsets.retain(|partition, offset| self.committed.get(partition) != Some(offset));
                self.commit_own(offsets).await.map(drop)
            }
        }
    }

    /// Commits what the task has written before the put of `count` records failed with `error`, and returns the error.
    pub(super) async fn commit_before_error(&mut self, count: usize, error: TaskError) -> TaskError {
        if let Some(written) = self.task.written_before_error().filter(|_| !self.keeps_offsets) {
            self.failure = Some(error.clone());
            let rewound = self.rewind_from(self.unjudged.len().saturating_sub(count.saturating_sub(written)));
            if let Err(error) = async {
                rewound?;
                self.commit_positions().await
            }
            .await
            {
                tracing::debug!(unit = %self.unit, %error, "failed to commit offsets after the task's error");
            }
        }
        error
    }

    /// Commits the offsets of a task that wants to know whether its partitions still belong to it.
    pub(super) async fn commit_if_wanted(&mut self) -> Result<(), TaskError> {
        if !self.task.wants_commit() {
            return Ok(());
        }
        self.close_lost().await?;
        let offsets = self.offsets().unwrap_or_default();
        if self.commit_own(offsets).await? {
            let progress = self.writes.run(self.task.finish_commit()).await??;
            self.apply(progress).await?;
        }
        Ok(())
    }

    /// Commits offsets of the task's own. Returns whether the group has them now.
    async fn commit_own(&mut self, mut offsets: Offsets) -> Result<bool, TaskError> {
        let assigned = self.consumer.assignment();
        let deleted = self.finish_deleted(offsets.keys()).await?;
        offsets.retain(|partition, _| assigned.contains(partition) && !deleted.contains(&partition.topic));
        if offsets.is_empty() {
            return Ok(false);
        }
        let outcome = self.consumer.commit_offsets(offsets.clone()).await;
        let is_committed = self.judge_commit(outcome)?;
        if is_committed {
            self.writes.run(self.task.committed(task_offsets(&offsets))).await??;
            self.recovery.committed(&offsets);
            self.committed.extend(offsets);
        }
        Ok(is_committed)
    }

    /// Returns whether a commit has succeeded. One that failed for now is repeated later.
    fn judge_commit(&mut self, outcome: Result<(), ottla_client::Error>) -> Result<bool, TaskError> {
        match outcome {
            Ok(()) => Ok(true),
            Err(error) if can_retry_commit(&error) => {
                tracing::debug!(unit = %self.unit, %error, "failed to commit offsets; will retry");
                self.is_dirty = true;
                Ok(false)
            }
            Err(error) => Err(failed(error).into()),
        }
    }
}

/// Whether the next poll or commit may succeed. If the group has removed the task, other tasks read the records again.
fn can_retry_commit(error: &ottla_client::Error) -> bool {
    error.is_retriable()
        || matches!(
            error.code(),
            Some(
                ErrorCode::RebalanceInProgress
                    | ErrorCode::UnknownMemberId
                    | ErrorCode::IllegalGeneration
                    | ErrorCode::StaleMemberEpoch
            )
        )
}
