//! What the application holds while it processes records concurrently: [`CommitHandle`] and [`Completion`].

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::time;

use super::committer::Shared;
use super::tracker::Pending;
use crate::TopicPartition;
use crate::error::Error;

/// Commits the finished records of a consumer from any task. See [`crate::Consumer::commit_handle`].
#[derive(Clone)]
pub struct CommitHandle {
    pub(super) shared: Arc<Shared>,
}

impl fmt::Debug for CommitHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CommitHandle").finish_non_exhaustive()
    }
}

impl CommitHandle {
    /// Commits each partition up to its first unfinished record, or up to its position if all records are finished.
    ///
    /// The consumer does not need to be polled meanwhile. Concurrent calls share one request, and a call during a
    /// rebalance is retried. Partitions that the consumer has given up before the call are omitted. The future may be
    /// dropped.
    ///
    /// # Errors
    /// [`Error::Closed`] after the consumer was closed or dropped. `UNKNOWN_MEMBER_ID` when the group has removed the
    /// consumer, which joins again when it is polled. `REBALANCE_IN_PROGRESS` when it gives up a partition during the
    /// call without a commit; the new owner reads these records again. Otherwise when the coordinator refuses, or
    /// retries fail for `default.api.timeout.ms`.
    pub async fn commit(&self) -> Result<(), Error> {
        self.shared.commit().await
    }

    /// The first unfinished record of each partition that has one. No commit passes these records.
    #[must_use]
    pub fn unfinished(&self) -> BTreeMap<TopicPartition, UnfinishedRecord> {
        let now_ms = time::monotonic_ms();
        let describe = |record: Pending| UnfinishedRecord {
            offset: record.at.offset,
            age: Duration::from_millis(u64::try_from(now_ms - record.returned_ms).unwrap_or(0)),
            is_dropped: record.is_dropped,
        };
        let state = self.shared.state.lock();
        state.tracker.unfinished().map(|(tp, record)| (tp.clone(), describe(record))).collect()
    }
}

/// A record that holds back the commits of its partition.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnfinishedRecord {
    /// Its offset.
    pub offset: i64,
    /// The time since the consumer returned it.
    pub age: Duration,
    /// Whether its [`Completion`] was dropped. The record must then be read again, after a seek or a new assignment.
    pub is_dropped: bool,
}

/// Marks one record as processed. No commit passes the record before [`Self::finish`] is called.
///
/// If this is dropped instead, also by a panic, the record stays unfinished, and
/// [`crate::Consumer::recv_tracked`] reports that.
#[must_use = "no commit passes the record until `finish` is called"]
pub struct Completion {
    pub(super) shared: Arc<Shared>,
    pub(super) tp: TopicPartition,
    pub(super) version: u64,
    pub(super) offset: i64,
    pub(super) is_finished: bool,
}

impl fmt::Debug for Completion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Completion").field("partition", &self.tp).field("offset", &self.offset).finish_non_exhaustive()
    }
}

impl Completion {
    /// Lets commits pass the record. Has no effect if the consumer has since given up the partition, or moved its
    /// position by a seek or a reset.
    pub fn finish(mut self) {
        self.is_finished = true;
        drop(self);
    }
}

impl Drop for Completion {
    fn drop(&mut self) {
        let is_drained = self.shared.state.lock().tracker.end(&self.tp, self.version, self.offset, self.is_finished);
        if is_drained {
            self.shared.drained.notify_waiters();
        }
    }
}
