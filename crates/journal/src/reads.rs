//! [`Reads`]: brings the state up to date before a read, or tells the reader that it may be outdated.
//!
//! One check runs at a time, and serves all reads that arrived before it began. While the topic is unreachable, the
//! checks continue and reads do not wait for them.

use std::time::Duration;

use ottla_client::Admin;
use ottla_client::admin::OffsetSpec;
use ottla_client::cluster::Lane;
use ottla_client::config::IsolationLevel;
use ottla_env::{time, watch};

use crate::journal::Position;
use crate::{Journal, JournalError, Replayed};

/// How long a check waits for the replicas to confirm the leader.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a check waits if the partition has no leader, or the leader refuses connections.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a check waits for a leader that may only be slow.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a check waits for records that are known to exist.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(30);
const BACKOFF: Duration = Duration::from_millis(100);

/// Whether the state has all changes that were acknowledged before a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freshness {
    /// It has all of them.
    Current,
    /// It has all records of the leader, but an in-sync replica did not respond and may have replaced that leader.
    Unconfirmed,
    /// The topic is unreachable.
    Unreachable,
}

type Outcome = Result<Freshness, JournalError>;

/// The reads of a journal. They wait for [`Self::run`].
#[derive(Debug)]
pub struct Reads {
    /// The number of reads so far.
    arrived: watch::Sender<u64>,
    /// The number of reads before the latest check, and its outcome.
    checked: watch::Sender<(u64, Outcome)>,
}

impl Default for Reads {
    fn default() -> Self {
        Self { arrived: watch::Sender::new(0), checked: watch::Sender::new((0, Ok(Freshness::Current))) }
    }
}

impl Reads {
    /// Waits until the state has all acknowledged changes, unless the topic is unreachable.
    ///
    /// # Errors
    /// When the topic is reachable, but its records cannot be read.
    pub async fn catch_up(&self) -> Result<Freshness, JournalError> {
        let (mut number, mut checked) = (0, self.checked.subscribe());
        self.arrived.send_modify(|arrived| {
            *arrived += 1;
            number = *arrived;
        });
        let wait = checked.wait_for(|(served, last)| *served >= number || matches!(last, Ok(Freshness::Unreachable)));
        wait.await.map_err(|_| JournalError::Stopped)?.1.clone()
    }

    /// Whether the latest check could not reach the topic.
    #[must_use]
    pub fn is_unreachable(&self) -> bool {
        matches!(self.checked.borrow().1, Ok(Freshness::Unreachable))
    }

    /// Serves the reads. It never returns.
    pub async fn run<S: Replayed>(&self, journal: &Journal<S>) {
        self.serve(|| Box::pin(check(journal))).await;
    }

    async fn serve<F: Future<Output = Outcome>>(&self, check: impl Fn() -> F) {
        let (mut served, mut arrived) = (0, self.arrived.subscribe());
        loop {
            if self.is_unreachable() {
                time::sleep(BACKOFF).await;
            } else if arrived.wait_for(|arrived| *arrived > served).await.is_err() {
                return;
            }
            served = *arrived.borrow();
            let outcome = check().await;
            self.checked.send_modify(|checked| *checked = (served, outcome));
        }
    }
}

/// Does not need the keeper, which may be busy with a write, if the topic has no new records.
async fn check<S: Replayed>(journal: &Journal<S>) -> Outcome {
    let Some(position) = journal.position() else { return journal.refresh().await.map(|()| Freshness::Current) };
    let probe = || unless_unreachable(Box::pin(last_stable_offset(&position)), || Box::pin(is_offline(&position)));
    let Some((end, freshness)) = probe().await else { return Ok(Freshness::Unreachable) };
    if end == position.offset {
        return Ok(freshness);
    }
    let outage = async {
        loop {
            time::sleep(ELECTION_TIMEOUT).await;
            if probe().await.is_none() {
                break;
            }
        }
    };
    tokio::select! {
        biased;
        replayed = replay_to(journal, end) => replayed.map(|()| freshness),
        () = outage => Ok(Freshness::Unreachable),
        () = time::sleep(REPLAY_TIMEOUT) => Err(JournalError::Slow(REPLAY_TIMEOUT)),
    }
}

async fn replay_to<S: Replayed>(journal: &Journal<S>, end: i64) -> Result<(), JournalError> {
    loop {
        journal.refresh().await?;
        if journal.position().is_none_or(|position| position.offset >= end) {
            return Ok(());
        }
        time::sleep(BACKOFF).await;
    }
}

/// Waits for a response, but only briefly if the leader is known to be offline.
async fn unless_unreachable<T, F: Future<Output = bool>>(
    response: impl Future<Output = Option<T>>,
    is_offline: impl Fn() -> F,
) -> Option<T> {
    let offline = async {
        time::sleep(ELECTION_TIMEOUT).await;
        while !is_offline().await {
            time::sleep(BACKOFF).await;
        }
    };
    tokio::select! {
        biased;
        response = response => response,
        _ = time::timeout(RESPONSE_TIMEOUT, offline) => None,
    }
}

async fn is_offline(Position { cluster, partition, .. }: &Position) -> bool {
    let Some((leader, _)) = cluster.view().leader(&partition.topic, partition.partition) else { return true };
    cluster.broker(Lane::General, leader).await.is_err()
}

/// A writer replays its change before it acknowledges it, so all acknowledged changes precede this offset.
async fn last_stable_offset(Position { cluster, partition, .. }: &Position) -> Option<(i64, Freshness)> {
    // A leader that has been replaced reports an outdated offset.
    let unconfirmed = cluster.confirm_leaders(&[&*partition.topic], CONFIRM_TIMEOUT).await.ok()?;
    let freshness = if unconfirmed.contains(partition) { Freshness::Unconfirmed } else { Freshness::Current };
    let admin = Admin::with_cluster(cluster.clone());
    let wanted = [(partition.clone(), OffsetSpec::Latest)].into();
    let mut found = admin.list_offsets_with(&wanted, IsolationLevel::ReadCommitted).await.ok()?;
    Some((found.remove(partition)?.ok()?.offset, freshness))
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::Ordering::Relaxed;
    use std::sync::atomic::{AtomicBool, AtomicU64};

    use ottla_env::sim::Sim;
    use ottla_env::task;
    use ottla_env::time::Instant;

    use super::Freshness::{Current, Unreachable};
    use super::*;

    /// A topic whose leader responds after some seconds.
    #[derive(Default)]
    struct Topic {
        reads: Reads,
        delay: AtomicU64,
        is_offline: AtomicBool,
        checks: AtomicU64,
    }

    impl Topic {
        async fn check(&self) -> Outcome {
            self.checks.fetch_add(1, Relaxed);
            let response = async {
                time::sleep(Duration::from_secs(self.delay.load(Relaxed))).await;
                Some(Current)
            };
            Ok(unless_unreachable(response, || std::future::ready(self.is_offline.load(Relaxed)))
                .await
                .unwrap_or(Unreachable))
        }

        /// Reads after some seconds. Also returns the seconds since the call.
        async fn read(&self, after: u64) -> (Freshness, u64) {
            let began = Instant::now();
            time::sleep(Duration::from_secs(after)).await;
            (self.reads.catch_up().await.expect("no check fails"), began.elapsed().as_secs())
        }
    }

    fn with_topic<F: Future<Output = ()> + Send + 'static>(delay: u64, scenario: impl FnOnce(Arc<Topic>) -> F) {
        Sim::new(0).run(async {
            let topic = Arc::new(Topic { delay: delay.into(), ..Topic::default() });
            // Only the timers of tasks are exact in a simulation.
            let scenario = task::spawn("scenario", scenario(Arc::clone(&topic)));
            let _reads = task::spawn("reads", async move { topic.reads.serve(|| topic.check()).await }).abort_on_drop();
            scenario.await.expect("the scenario passes");
        });
    }

    #[test]
    fn reads_of_a_slow_topic_share_the_first_check_that_begins_after_them() {
        with_topic(4, |topic| async move {
            let reads = tokio::join!(topic.read(0), topic.read(1), topic.read(2), topic.read(3));
            assert_eq!(reads, ((Current, 4), (Current, 8), (Current, 8), (Current, 8)));
            assert_eq!(topic.checks.load(Relaxed), 2);
        });
    }

    #[test]
    fn only_the_first_read_of_an_outage_waits_and_recovery_needs_no_read() {
        for (is_offline, wait) in [(true, 1), (false, 5)] {
            with_topic(1_000, |topic| async move {
                topic.is_offline.store(is_offline, Relaxed);
                assert_eq!(topic.read(0).await, (Unreachable, wait));
                assert_eq!(topic.read(60).await, (Unreachable, 60));
                topic.is_offline.store(false, Relaxed);
                topic.delay.store(2, Relaxed);
                assert_eq!(topic.read(10).await, (Current, 12));
            });
        }
    }
}
