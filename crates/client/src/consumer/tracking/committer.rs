//! The task that sends all commits of a consumer that tracks records.
//!
//! It sends one request at a time and reads the offsets again for each attempt, so commits cannot be reordered. Callers
//! only wait for its result: one that is not polled, or is dropped, cannot block the others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::time::{self, Instant};
use ottla_env::watch;
use ottla_protocol::ErrorCode;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::tracker::Tracker;
use crate::TopicPartition;
use crate::cluster::Attempts;
use crate::consumer::flush::Offsets;
use crate::consumer::group::Membership;
use crate::coordinator::Coordinator;
use crate::error::Error;
use crate::offsets::{self, Committer};

/// Keeps the task from spinning with `auto.commit.interval.ms=0`.
const MIN_INTERVAL: Duration = Duration::from_millis(10);

/// The version and the offset of each partition. The version shows whether an offset is from before a seek.
type Progress = BTreeMap<TopicPartition, (u64, i64)>;

fn progress(tracker: &Tracker, offsets: &Offsets) -> Progress {
    offsets.iter().filter_map(|(tp, at)| Some((tp.clone(), (tracker.version(tp)?, at.offset)))).collect()
}

/// Delivers the result of one commit to all callers that wait for it: the offsets that it and the previous one have
/// stored. The previous one may have been the last commit of a revoked partition.
type Waiters = watch::Sender<Result<Arc<Progress>, Error>>;

fn no_waiters() -> Waiters {
    Waiters::new(Ok(Arc::default()))
}

/// What the consumer, its handles, its completions and the task share.
#[derive(Debug)]
pub(super) struct Shared {
    /// Taken before the locks of the membership and the cluster.
    pub(super) state: Mutex<State>,
    /// Wakes those who wait for the records of revoked partitions.
    pub(super) drained: Notify,
    requested: Notify,
}

#[derive(Debug)]
pub(super) struct State {
    pub(super) tracker: Tracker,
    /// The membership under which the partitions of the tracker were assigned; `None` for a manual assignment.
    pub(super) membership: Option<Membership>,
    /// The callers of the next commit; `None` when the consumer is closed.
    waiters: Option<Waiters>,
}

impl Shared {
    pub(super) fn new() -> Self {
        let state = State { tracker: Tracker::default(), membership: None, waiters: Some(no_waiters()) };
        Self { state: Mutex::new(state), drained: Notify::new(), requested: Notify::new() }
    }

    /// Fails all further commits, and releases the connections that the membership holds.
    pub(super) fn close(&self) {
        *self.state.lock() = State { tracker: Tracker::default(), membership: None, waiters: None };
    }

    /// Waits for a commit that begins after this call. Fails unless it stores the offsets that are finished now.
    pub(super) async fn commit(&self) -> Result<(), Error> {
        let (outcome, finished) = {
            let state = self.state.lock();
            (state.waiters.as_ref().map(Waiters::subscribe), progress(&state.tracker, &state.tracker.offsets()))
        };
        let mut outcome = outcome.ok_or(Error::Closed)?;
        self.requested.notify_one();
        outcome.changed().await.map_err(|_| Error::Closed)?;
        let stored = Result::clone(&outcome.borrow())?;
        let missing = finished.iter().find(|(tp, (version, offset))| {
            stored.get(tp).is_none_or(|(stored_version, stored)| stored_version < version || stored < offset)
        });
        let Some((tp, _)) = missing else { return Ok(()) };
        let why = "the consumer gave up the partition, or moved back in it, before its offset was committed";
        Err(Error::broker(tp.to_string(), ErrorCode::RebalanceInProgress.code(), Some(why)))
    }

    /// Waits until no revoked partition has a record in progress.
    pub(super) async fn drain(&self) {
        loop {
            let drained = self.drained.notified();
            let is_draining = self.state.lock().tracker.is_draining();
            if !is_draining {
                return;
            }
            drained.await;
        }
    }

    /// Commits on request, and after each `interval` if there is one, until the consumer is closed.
    pub(super) async fn run(self: Arc<Self>, coordinator: Arc<Coordinator>, interval: Option<Duration>) {
        let (mut committed_at, mut previous) = (Instant::now(), Progress::new());
        loop {
            let wait = interval.map(|interval| interval.saturating_sub(committed_at.elapsed()).max(MIN_INTERVAL));
            let is_automatic = tokio::select! {
                biased;
                () = self.requested.notified() => false,
                () = time::sleep(wait.unwrap_or_default()), if wait.is_some() => true,
            };
            let Some(waiters) = self.take_waiters() else { return };
            // The previous commit may have served the caller already.
            if !is_automatic && waiters.receiver_count() == 0 {
                continue;
            }
            committed_at = Instant::now();
            let outcome = self.commit_retrying(&coordinator).await.map(|stored| {
                let mut both = std::mem::replace(&mut previous, stored.clone());
                both.extend(stored);
                Arc::new(both)
            });
            if let Err(watch::error::SendError(Err(e))) = waiters.send(outcome) {
                tracing::warn!(error = %e, "the commit of finished records failed");
            }
        }
    }

    fn take_waiters(&self) -> Option<Waiters> {
        self.state.lock().waiters.as_mut().map(|waiters| std::mem::replace(waiters, no_waiters()))
    }

    /// Returns the offsets that were stored.
    async fn commit_retrying(&self, coordinator: &Coordinator) -> Result<Progress, Error> {
        use ErrorCode::{IllegalGeneration, RebalanceInProgress, StaleMemberEpoch};
        let mut attempts = Attempts::new(coordinator.cluster(), "committing offsets");
        loop {
            match attempts.run(self.commit_once(coordinator)).await {
                Ok(stored) => return Ok(stored),
                // Joins and heartbeats continue without a poll. They bring the new generation, or end the membership.
                Err(e) if matches!(e.code(), Some(IllegalGeneration | RebalanceInProgress | StaleMemberEpoch)) => {
                    attempts.wait_anyway(e).await?;
                }
                Err(e) => attempts.wait_after(e).await?,
            }
        }
    }

    async fn commit_once(&self, coordinator: &Coordinator) -> Result<Progress, Error> {
        if self.snapshot()?.is_none() {
            return Ok(Progress::new());
        }
        // Connecting can take so long that offsets from before belong to an earlier assignment or topic.
        coordinator.connection().await?;
        let Some((committer, offsets, progress)) = self.snapshot()? else { return Ok(Progress::new()) };
        offsets::commit(coordinator, &committer, &offsets).await?;
        Ok(progress)
    }

    /// The offsets to commit, if any, and the identity for them. One lock covers both, so a new generation never
    /// commits the partitions that an earlier one has lost.
    fn snapshot(&self) -> Result<Option<(Committer, Offsets, Progress)>, Error> {
        let state = self.state.lock();
        let offsets = state.tracker.offsets();
        if offsets.is_empty() {
            return Ok(None);
        }
        let committer = state.membership.as_ref().map_or_else(|| Ok(Committer::outsider()), Membership::committer)?;
        let progress = progress(&state.tracker, &offsets);
        Ok(Some((committer, offsets, progress)))
    }
}
