//! Concurrent processing: tracks which records are finished, and commits only those.
//!
//! ```text
//!   recv_tracked ──begin──> tracker <──end── Completion
//!   poll loop ──positions──>   │
//!                              └──offsets──> committer task <── CommitHandle, timer, rebalance, close
//! ```
//!
//! A position reaches the tracker only after every record before it has. While records are tracked, the consumer's
//! other commits have no offsets, so the committer task is the only source of commits.

mod committer;
mod handle;
mod tracker;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, Stream};
use ottla_env::{task, time};

pub use handle::{CommitHandle, Completion, UnfinishedRecord};

use super::assignment::{PartitionState, Place, ResetTo};
use super::flush::{Flush, Offsets};
use super::group::warn_uncommitted;
use super::{Consumer, ConsumerRecord};
use crate::TopicPartition;
use crate::connection::Boxed;
use crate::error::Error;
use committer::Shared;
use tracker::Position;

/// How long a rebalance or a close waits for records in progress, and then for their commit.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The consumer's part of the tracking. Dropping it closes the handles.
pub(super) struct Tracking {
    shared: Arc<Shared>,
    /// The longest wait for the records of revoked partitions.
    pub(super) drain_timeout: Duration,
    _committer: task::AbortOnDrop,
}

impl Drop for Tracking {
    fn drop(&mut self) {
        self.shared.close();
    }
}

impl Tracking {
    pub(super) fn handle(&self) -> CommitHandle {
        CommitHandle { shared: Arc::clone(&self.shared) }
    }

    /// Calls `take_lost`, and removes all partitions if it returns true. No commit can come between the two.
    pub(super) fn clear_if(&self, take_lost: impl FnOnce() -> bool) -> bool {
        let mut state = self.shared.state.lock();
        let is_lost = take_lost();
        if is_lost {
            state.tracker.retain(|_, _| false);
            self.shared.drained.notify_waiters();
        }
        is_lost
    }

    /// Removes the other partitions without a commit.
    pub(super) fn retain(&self, keep: impl Fn(&TopicPartition) -> bool) {
        self.shared.state.lock().tracker.retain(|tp, _| keep(tp));
    }

    /// Refuses a seek to `place` that could pass an unfinished record.
    pub(super) fn check_seek(&self, tp: &TopicPartition, place: Place) -> Result<(), Error> {
        let offset = match place {
            Place::At { position, .. } => position,
            Place::Reset(ResetTo::Earliest) => return Ok(()),
            Place::Reset(_) | Place::Committed => i64::MAX,
        };
        let skipped = self.shared.state.lock().tracker.skipped_by(tp, offset);
        skipped.map_or(Ok(()), |first| {
            Err(Error::IllegalState(format!("{tp}: the seek could skip the unfinished record at offset {first}")))
        })
    }
}

/// Removes revoked partitions from the tracker when their rebalance continues, even if it has stopped waiting.
struct Release {
    shared: Arc<Shared>,
    versions: Vec<u64>,
}

impl Drop for Release {
    fn drop(&mut self) {
        self.shared.state.lock().tracker.release(&self.versions);
        self.shared.drained.notify_waiters();
    }
}

impl Release {
    async fn after_commit(self, timeout: Duration) -> Result<(), Error> {
        if time::timeout(timeout, self.shared.drain()).await.is_err() {
            tracing::warn!(?timeout, "giving up partitions with records in progress; they will be read again");
        }
        let outcome = time::timeout(timeout, self.shared.commit()).await;
        outcome.unwrap_or_else(|_| {
            Err(Error::Timeout { what: "committing offsets".to_owned(), after: timeout, last: None })
        })
    }
}

/// The version and the position of a partition that has a position.
fn position_of(state: &PartitionState) -> Option<(u64, Position)> {
    let Place::At { position, .. } = state.place else { return None };
    Some((state.version, Position { offset: position, leader_epoch: state.leader_epoch }))
}

impl Consumer {
    /// Returns a handle that commits from any task, also while [`Self::tracked_stream`] borrows the consumer.
    ///
    /// From the first call of this method or of [`Self::recv_tracked`] on, the consumer tracks its records:
    ///
    /// - No commit passes a record whose [`Completion`] is not finished. That includes automatic commits,
    ///   [`Self::commit`], and the commits of a rebalance and of [`Self::close`].
    /// - With `enable.auto.commit`, a rebalance and `close` wait for the records in progress and then commit. They wait
    ///   at most 10 seconds, or a third of `max.poll.interval.ms` if that is less.
    /// - [`Self::poll`], [`Self::recv`], [`Self::stream`] and [`Self::commit_offsets`] return an error, and so does a
    ///   seek that could skip an unfinished record.
    ///
    /// ```no_run
    /// use futures_util::TryStreamExt;
    ///
    /// # async fn process(_: &ottla_client::ConsumerRecord) {}
    /// # async fn f(mut consumer: ottla_client::Consumer) -> Result<(), ottla_client::Error> {
    /// let commits = &consumer.commit_handle()?;
    /// let work = consumer.tracked_stream().try_for_each_concurrent(16, |(record, completion)| async move {
    ///     process(&record).await;
    ///     completion.finish();
    ///     if let Err(error) = commits.commit().await {
    ///         eprintln!("records may be processed again: {error}");
    ///     }
    ///     Ok(())
    /// });
    /// work.await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// When there is no `group.id`.
    pub fn commit_handle(&mut self) -> Result<CommitHandle, Error> {
        if let Some(tracking) = &self.tracking {
            return Ok(tracking.handle());
        }
        let (coordinator, shared) = (self.group_coordinator()?, Arc::new(Shared::new()));
        let interval = self.config.enable_auto_commit.then_some(self.config.auto_commit_interval);
        let committer = task::spawn("consumer-commit", Arc::clone(&shared).run(coordinator, interval));
        // Both waits of a revocation must end before the rebalance timeout, which is `max.poll.interval.ms`.
        let drain_timeout = DRAIN_TIMEOUT.min(self.config.max_poll_interval / 3);
        self.tracking =
            Some(Tracking { shared: Arc::clone(&shared), drain_timeout, _committer: committer.abort_on_drop() });
        self.update_tracker();
        Ok(CommitHandle { shared })
    }

    /// As [`Self::recv`], but no commit passes the record until its [`Completion`] is finished. Records can be finished
    /// in any order and on any task. [`Self::commit_handle`] has the rules.
    ///
    /// # Errors
    /// As [`Self::poll`], and when there is no `group.id`. The first completion of a partition that is dropped causes
    /// one [`Error::IllegalState`], because that partition's commits stop at its record.
    pub async fn recv_tracked(&mut self) -> Result<(ConsumerRecord, Completion), Error> {
        let CommitHandle { shared } = self.commit_handle()?;
        let record = self.next_record().await?;
        let (tp, offset) = (record.topic_partition(), record.offset);
        let Some((version, next)) = self.assignment.get(&tp).and_then(position_of) else {
            return Err(Error::IllegalState(format!("{tp} has a record but no position")));
        };
        let at = Position { offset, leader_epoch: record.leader_epoch };
        let now_ms = time::monotonic_ms();
        shared.state.lock().tracker.begin(&tp, version, at, next, now_ms);
        Ok((record, Completion { shared, tp, version, offset, is_finished: false }))
    }

    /// The results of [`Self::recv_tracked`] as an endless stream. An error does not end it.
    pub fn tracked_stream(&mut self) -> impl Stream<Item = Result<(ConsumerRecord, Completion), Error>> + '_ {
        stream::unfold(self, |consumer| async move { Some((consumer.recv_tracked().await, consumer)) })
    }

    /// Refuses a call that would bypass the tracking.
    pub(super) fn check_untracked(&self, call: &str, instead: &str) -> Result<(), Error> {
        match self.tracking {
            None => Ok(()),
            Some(_) => Err(Error::IllegalState(format!("this consumer tracks its records: use {instead}, not {call}"))),
        }
    }

    /// Copies the membership and the positions to the tracker. Must not be called between taking a record from the
    /// buffer and adding it to the tracker.
    pub(super) fn update_tracker(&mut self) {
        let Some(shared) = self.tracking.as_ref().map(|tracking| Arc::clone(&tracking.shared)) else { return };
        let mut state = shared.state.lock();
        state.membership = self.group.as_ref().map(|group| group.membership.clone());
        let tracker = &mut state.tracker;
        tracker.retain(|tp, is_revoked| match is_revoked {
            true => self.group.is_some() && self.assignment.get(tp).is_none(),
            false => self.assignment.position(tp).is_some(),
        });
        for tp in self.assignment.partitions() {
            let Some((version, position)) = self.assignment.get(&tp).and_then(position_of) else { continue };
            // After a truncation, the log still has the records before the new position. Their completions no longer
            // count, so the unfinished ones are read again.
            if tracker.version(&tp) != Some(version)
                && let Some(first) = tracker.skipped_by(&tp, position.offset)
            {
                self.buffer.retain(|buffered| *buffered != tp);
                self.assignment.move_to(&tp, Place::At { position: first, fetch: first });
            }
            if let Some((version, position)) = self.assignment.get(&tp).and_then(position_of) {
                tracker.set_position(&tp, version, position);
                tracker.set_seems_recreated(&tp, self.seems_recreated(&tp));
            }
        }
    }

    /// For a position that is out of range: continues at the first unfinished record, which the log may still have and
    /// which a reset could skip. Returns whether there is one.
    pub(super) fn seek_to_unfinished(&mut self, tp: &TopicPartition, position: i64) -> bool {
        let tracking = self.tracking.as_ref().filter(|_| ResetTo::of(self.config.auto_offset_reset).is_some());
        let first = tracking.and_then(|tracking| tracking.shared.state.lock().tracker.skipped_by(tp, position));
        first.is_some_and(|first| self.seek(tp, first).is_ok())
    }

    /// The error for a completion that was dropped, unless it has been reported.
    pub(super) fn take_dropped(&self) -> Option<Error> {
        let (tp, offset) = self.tracking.as_ref()?.shared.state.lock().tracker.take_dropped()?;
        Some(Error::IllegalState(format!(
            "{tp}: the record at offset {offset} was dropped unfinished, and commits cannot pass it; seek to it or \
             restart the consumer"
        )))
    }

    /// Marks assigned partitions as revoked, and returns their finished offsets; `None` without tracking.
    pub(super) fn revoke_tracked(&mut self, gone: &BTreeSet<TopicPartition>) -> Option<Offsets> {
        self.update_tracker();
        let mut state = self.tracking.as_ref()?.shared.state.lock();
        gone.iter().for_each(|tp| state.tracker.revoke(tp));
        let mut offsets = state.tracker.offsets();
        offsets.retain(|tp, _| gone.contains(tp));
        Some(offsets)
    }

    /// The work that ends the tracking of revoked partitions: waits for their records, and commits. `None` if there is
    /// no such partition, or if the consumer does not commit them; in that case their tracking ends at once.
    pub(super) fn commit_revoked_records(&self) -> Option<Boxed<'static, Result<(), Error>>> {
        let shared = Arc::clone(&self.tracking.as_ref()?.shared);
        let versions = shared.state.lock().tracker.revoked();
        let release = Release { shared, versions };
        if release.versions.is_empty() || !(self.config.enable_auto_commit || self.listeners.has_revoke()) {
            return None;
        }
        Some(Box::pin(release.after_commit(self.tracking.as_ref()?.drain_timeout)))
    }

    /// [`Self::commit_revoked_records`] as the last work before a rebalance.
    pub(super) fn tracked_flush(&self) -> Option<Flush> {
        let commit = self.commit_revoked_records()?;
        Some(Box::pin(async move {
            if let Err(e) = commit.await {
                warn_uncommitted(&e);
            }
            Offsets::new()
        }))
    }
}
