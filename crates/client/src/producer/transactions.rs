//! Transactions of a producer (KIP-98, KIP-890).
//!
//! ```text
//!   New ──init──> Ready ──begin──> Open ──commit, abort──> Ending ──EndTxn──> Ready
//!                                   │ a record or an offset fails               ^
//!                                   └──────────────> Failed ──abort─────────────┘      any ──fenced──> Fenced
//! ```
//!
//! With `transaction.version` 2 the brokers add partitions to a transaction themselves, and each transaction has its
//! own producer epoch. With older versions the producer adds partitions before it writes to them.

mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_protocol::{ErrorCode, Uuid};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::Producer;
use super::accumulator::ProducerIdAndEpoch;
use crate::TopicPartition;
use crate::cluster::Cluster;
use crate::connection::Boxed;
use crate::consumer::{ConsumerGroupMetadata, OffsetAndMetadata};
use crate::coordinator::Coordinator;
use crate::error::Error;

/// What an application must do after an error of a transactional producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum TransactionRecovery {
    /// Repeat the same call. A commit may have succeeded, so it cannot be aborted.
    Retry,
    /// Abort the transaction, rewind the consumer, and process the records again in a new transaction.
    Abort,
    /// Close the producer: it is fenced, lacks a permission for its ID, or was used incorrectly.
    Fatal,
}

#[derive(Debug, Clone)]
enum Phase {
    New,
    Ready,
    Open,
    /// Only an abort is possible.
    Failed(Error),
    /// EndTxn is sent, or its outcome is unknown.
    Ending {
        commits: bool,
    },
    /// Another producer uses the `transactional.id`. Final.
    Fenced(Error),
}

impl Phase {
    fn recovery(&self, error: &Error) -> TransactionRecovery {
        use ErrorCode::{ClusterAuthorizationFailed, TransactionalIdAuthorizationFailed, UnsupportedVersion};
        let is_fatal = error.is_fenced() && !matches!(self, Self::Failed(_))
            || matches!(error, Error::Broker { code: ErrorCode::InvalidTxnState, .. })
            || matches!(error, Error::Closed | Error::Config(_))
            || matches!(
                error.code(),
                Some(ClusterAuthorizationFailed | TransactionalIdAuthorizationFailed | UnsupportedVersion)
            );
        match self {
            _ if is_fatal => TransactionRecovery::Fatal,
            Self::Fenced(_) => TransactionRecovery::Fatal,
            Self::Failed(_) => TransactionRecovery::Abort,
            _ if error.is_retriable() => TransactionRecovery::Retry,
            Self::Open => TransactionRecovery::Abort,
            Self::New | Self::Ready | Self::Ending { .. } => TransactionRecovery::Fatal,
        }
    }
}

#[derive(Debug)]
struct State {
    phase: Phase,
    producer: Option<ProducerIdAndEpoch>,
    /// Whether the cluster has `transaction.version` 2.
    is_version_2: bool,
    /// Partitions of this transaction that the coordinator knows.
    partitions: BTreeSet<(Arc<str>, i32)>,
    /// Whether the coordinator may know this transaction.
    started: bool,
    /// Whether a record has failed, so that the sequences of its partition have a gap.
    has_gap: bool,
}

/// The transactions of one `transactional.id`.
#[derive(Debug)]
pub(super) struct Transactions {
    id: String,
    timeout: Duration,
    /// The longest time of a call (`max.block.ms`).
    max_block: Duration,
    coordinator: Coordinator,
    state: Mutex<State>,
    /// One permit: its holder sends a request to the coordinator.
    turn: Semaphore,
}

impl Transactions {
    pub(super) fn new(cluster: &Cluster, id: &str, timeout: Duration, max_block: Duration) -> Self {
        let state = State {
            phase: Phase::New,
            producer: None,
            is_version_2: false,
            partitions: BTreeSet::new(),
            started: false,
            has_gap: false,
        };
        let coordinator = Coordinator::of_transactions(cluster.clone(), id);
        Self { id: id.to_owned(), timeout, max_block, coordinator, state: Mutex::new(state), turn: Semaphore::new(1) }
    }

    /// The `transactional.id`.
    pub(super) fn id(&self) -> &str {
        &self.id
    }

    pub(super) fn is_version_2(&self) -> bool {
        self.state.lock().is_version_2
    }

    /// The error of a transaction that can only be aborted.
    pub(super) fn failure(&self) -> Option<Error> {
        match &self.state.lock().phase {
            Phase::Failed(e) | Phase::Fenced(e) => Some(e.clone()),
            _ => None,
        }
    }

    /// Fails the open transaction after a record has failed.
    pub(super) fn fail(&self, error: &Error) {
        let mut state = self.state.lock();
        state.has_gap = true;
        if matches!(state.phase, Phase::Open) {
            state.phase = Phase::Failed(error.clone());
        }
    }

    /// Applies the error of a request to the coordinator.
    fn refused(&self, error: Error) -> Error {
        let mut state = self.state.lock();
        match state.phase {
            _ if requests::is_fenced(&error) => state.phase = Phase::Fenced(error.clone()),
            Phase::Open => state.phase = Phase::Failed(error.clone()),
            // Only an error code tells that the coordinator has not ended the transaction.
            Phase::Ending { .. } if error.code().is_some() => state.phase = Phase::Failed(error.clone()),
            _ => {}
        }
        error
    }

    fn check_open(&self) -> Result<(), Error> {
        match &self.state.lock().phase {
            Phase::Open => Ok(()),
            Phase::Failed(e) | Phase::Fenced(e) => Err(e.clone()),
            Phase::New | Phase::Ready | Phase::Ending { .. } => illegal("there is no open transaction"),
        }
    }

    /// Whether the open transaction takes records for all partitions, because the brokers add them. A record follows.
    pub(super) fn takes_all_partitions(&self) -> bool {
        let mut state = self.state.lock();
        let takes_all = matches!(state.phase, Phase::Open) && state.is_version_2;
        state.started |= takes_all;
        takes_all
    }

    /// Adds a partition to the open transaction before a record is written to it.
    pub(super) async fn add_partition(&self, topic: &Arc<str>, partition: i32) -> Result<(), Error> {
        self.check_open()?;
        let is_known = || {
            let mut state = self.state.lock();
            state.started |= state.is_version_2;
            state.is_version_2 || state.partitions.contains(&(Arc::clone(topic), partition))
        };
        if is_known() {
            return Ok(());
        }
        let _turn = self.turn.acquire().await.ok();
        if is_known() {
            return Ok(());
        }
        let added = self.send_add_partition(topic, partition).await;
        let mut state = self.state.lock();
        // With an error code the coordinator has added nothing. Without a response it may have.
        state.started |= added.as_ref().map_or_else(|e| e.code().is_none(), |()| true);
        if added.is_ok() {
            state.partitions.insert((Arc::clone(topic), partition));
        }
        drop(state);
        added.map_err(|e| self.refused(e))
    }

    /// Ends the transaction. Calls `begin_epoch` if the next transaction has another producer id or epoch.
    async fn end(&self, commits: bool, begin_epoch: impl FnOnce(ProducerIdAndEpoch)) -> Result<(), Error> {
        let _turn = self.turn.acquire().await.ok();
        let (started, has_gap) = {
            let mut state = self.state.lock();
            state.phase = Phase::Ending { commits };
            (state.started, state.has_gap)
        };
        let mut next = None;
        if started {
            next = self.send_end(commits).await.map_err(|e| self.refused(e))?;
        }
        if has_gap && next.is_none() {
            next = Some(self.send_init().await.map_err(|e| self.refused(e))?);
        }
        if let Some(producer) = next {
            begin_epoch(producer);
        }
        let mut state = self.state.lock();
        state.producer = next.or(state.producer);
        (state.phase, state.started, state.has_gap) = (Phase::Ready, false, false);
        state.partitions.clear();
        Ok(())
    }
}

fn illegal<T>(why: &str) -> Result<T, Error> {
    Err(Error::IllegalState(why.to_owned()))
}

/// Transactions, for a producer with a `transactional.id`: records and offsets of a transaction become visible to
/// consumers with `isolation.level=read_committed` together, or not at all.
///
/// ```no_run
/// # async fn f(producer: ottla_client::Producer, record: ottla_client::ProducerRecord<'_>) -> Result<(), ottla_client::Error> {
/// producer.init_transactions().await?;
/// producer.begin_transaction()?;
/// let _ = producer.send(record).await?;
/// if producer.commit_transaction().await.is_err() {
///     producer.abort_transaction().await?;
/// }
/// # Ok(())
/// # }
/// ```
impl Producer {
    fn transactions(&self) -> Result<&Transactions, Error> {
        let transactions = self.inner.shared.transactions.as_ref();
        transactions.ok_or_else(|| Error::IllegalState("transactions require a transactional.id".to_owned()))
    }

    /// Classifies the error that this producer has just returned. The result depends on the state of the transaction.
    #[must_use]
    pub fn transaction_recovery(&self, error: &Error) -> TransactionRecovery {
        self.transactions().map_or(TransactionRecovery::Fatal, |own| own.state.lock().phase.recovery(error))
    }

    /// Gets a producer id, fences earlier producers with the same `transactional.id`, and aborts their transaction.
    /// Call it once before the first transaction.
    ///
    /// # Errors
    /// When there is no `transactional.id`, or the coordinator refuses or does not answer within `max.block.ms`.
    pub async fn init_transactions(&self) -> Result<(), Error> {
        let transactions = self.transactions()?;
        let _turn = transactions.turn.acquire().await.ok();
        if !matches!(transactions.state.lock().phase, Phase::New) {
            return illegal("transactions are already initialized");
        }
        let producer = transactions.send_init().await.map_err(|e| transactions.refused(e))?;
        self.inner.shared.accumulator.lock().begin_epoch(producer);
        let mut state = transactions.state.lock();
        (state.phase, state.producer) = (Phase::Ready, Some(producer));
        Ok(())
    }

    /// Begins a transaction. All records until its end belong to it.
    ///
    /// # Errors
    /// When [`Self::init_transactions`] was not called, the last transaction has not ended, or this producer is fenced.
    pub fn begin_transaction(&self) -> Result<(), Error> {
        let mut state = self.transactions()?.state.lock();
        match &state.phase {
            Phase::Ready => {
                state.phase = Phase::Open;
                Ok(())
            }
            Phase::Fenced(e) => Err(e.clone()),
            Phase::New => illegal("call init_transactions first"),
            Phase::Open | Phase::Failed(_) | Phase::Ending { .. } => {
                illegal("the previous transaction has not completed")
            }
        }
    }

    /// Commits offsets of a consumer as part of the transaction. An offset is that of the next record to read. The
    /// consumer must have `enable.auto.commit=false`.
    ///
    /// # Errors
    /// When no transaction is open, the consumer is no member of its group any more, or a coordinator refuses. Then
    /// abort.
    pub async fn send_offsets_to_transaction(
        &self,
        offsets: &BTreeMap<TopicPartition, OffsetAndMetadata>,
        group: &ConsumerGroupMetadata,
    ) -> Result<(), Error> {
        self.send_offsets_by_topic_id(offsets, group, BTreeMap::new()).await
    }

    /// As [`Self::send_offsets_to_transaction`], but fails if a topic no longer has the given ID.
    #[doc(hidden)]
    pub async fn send_offsets_by_topic_id(
        &self,
        offsets: &BTreeMap<TopicPartition, OffsetAndMetadata>,
        group: &ConsumerGroupMetadata,
        topic_ids: BTreeMap<TopicPartition, Uuid>,
    ) -> Result<(), Error> {
        self.send_and_read_offsets(offsets, group, topic_ids, &[]).await.map(drop)
    }

    /// As [`Self::send_offsets_by_topic_id`], and returns the committed offsets of `to_read`. They come from the
    /// coordinator that has accepted the write, whereas a replaced coordinator can still answer a separate read.
    #[doc(hidden)]
    pub async fn send_and_read_offsets(
        &self,
        offsets: &BTreeMap<TopicPartition, OffsetAndMetadata>,
        group: &ConsumerGroupMetadata,
        topic_ids: BTreeMap<TopicPartition, Uuid>,
        to_read: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, OffsetAndMetadata>, Error> {
        let transactions = self.transactions()?;
        transactions.check_open()?;
        if offsets.is_empty() {
            return Ok(BTreeMap::new());
        }
        let _turn = transactions.turn.acquire().await.ok();
        transactions.state.lock().started = true;
        transactions.send_offsets(offsets, group, topic_ids, to_read).await.map_err(|e| transactions.refused(e))
    }

    /// Flushes and commits the transaction.
    ///
    /// # Errors
    /// When a record has failed or the coordinator refuses: then abort. After [`Error::Timeout`] the outcome is
    /// unknown: call it again.
    pub async fn commit_transaction(&self) -> Result<(), Error> {
        let transactions = self.transactions()?;
        if !matches!(transactions.state.lock().phase, Phase::Ending { commits: true }) {
            transactions.check_open()?;
            self.flush().await;
            transactions.check_open()?;
        }
        self.end_transaction(true).await
    }

    /// Aborts the transaction. Records that are not sent yet fail.
    ///
    /// # Errors
    /// When there is no transaction, this producer is fenced, or the coordinator does not answer. After
    /// [`Error::Timeout`] call it again.
    pub async fn abort_transaction(&self) -> Result<(), Error> {
        let transactions = self.transactions()?;
        match transactions.state.lock().phase.clone() {
            Phase::Open | Phase::Failed(_) | Phase::Ending { commits: false } => {}
            Phase::Fenced(e) => return Err(e),
            Phase::Ending { commits: true } => return illegal("the outcome of the commit is unknown: commit again"),
            Phase::New | Phase::Ready => return illegal("there is no open transaction"),
        }
        let aborted = Error::IllegalState("the transaction was aborted".to_owned());
        if self.inner.shared.accumulator.lock().fail_waiting(&aborted) {
            transactions.fail(&aborted);
        }
        self.flush().await;
        self.end_transaction(false).await
    }

    fn end_transaction(&self, commits: bool) -> Boxed<'_, Result<(), Error>> {
        let accumulator = &self.inner.shared.accumulator;
        Box::pin(
            async move { self.transactions()?.end(commits, |producer| accumulator.lock().begin_epoch(producer)).await },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::TransactionRecovery::{Abort, Fatal, Retry};
    use super::*;

    #[test]
    fn the_recovery_depends_on_the_phase() {
        let broker = |code: ErrorCode| Error::broker("t", code.code(), None);
        let timeout = Error::Timeout { what: "commit".to_owned(), after: Duration::ZERO, last: None };
        let (denied, fenced) =
            (broker(ErrorCode::TransactionalIdAuthorizationFailed), broker(ErrorCode::ProducerFenced));
        for (phase, error, expected) in [
            (Phase::New, &timeout, Retry),
            (Phase::Ending { commits: true }, &timeout, Retry),
            (Phase::Failed(timeout.clone()), &timeout, Abort),
            (Phase::Open, &broker(ErrorCode::TopicAuthorizationFailed), Abort),
            (Phase::Failed(denied.clone()), &denied, Fatal),
            (Phase::Failed(timeout.clone()), &broker(ErrorCode::InvalidTxnState), Fatal),
            (Phase::Fenced(fenced.clone()), &fenced, Fatal),
            (Phase::Ready, &Error::IllegalState(String::new()), Fatal),
        ] {
            assert_eq!(phase.recovery(error), expected, "{phase:?} {error}");
        }
    }
}
