//! [`Journal`]: reads the state, and asks the keeper to change it.

use std::fmt;
use std::sync::Arc;

use ottla_client::{Cluster, TopicPartition};
use ottla_env::watch;
use tokio::sync::{mpsc, oneshot};

use crate::{Connect, Entry, JournalError, Keeper, Replayed, TopicOptions};

/// Requests that wait for the keeper. Further ones wait for their turn.
const MAX_WAITING: usize = 128;

/// The records of a change, and its result.
pub type Decided<T, E> = Result<(Vec<Entry>, T), E>;

/// A change that waits for the keeper. It may be decided several times.
pub(crate) trait Change<S>: Send {
    /// Whether nobody waits for the result.
    fn is_abandoned(&self) -> bool;
    /// The records, or `None` for a refusal.
    fn decide(&mut self, state: &S) -> Option<Vec<Entry>>;
    fn finish(self: Box<Self>, outcome: Result<(), JournalError>);
}

/// What the keeper is asked for.
pub(crate) enum Command<S> {
    /// Read to the end of the topic.
    Refresh(oneshot::Sender<Result<(), JournalError>>),
    Change(Box<dyn Change<S>>),
}

struct Pending<T, E, F> {
    decide: F,
    decided: Option<Result<T, E>>,
    done: oneshot::Sender<Result<T, E>>,
}

impl<S, T, E, F> Change<S> for Pending<T, E, F>
where
    T: Send,
    E: From<JournalError> + Send,
    F: FnMut(&S) -> Decided<T, E> + Send,
{
    fn is_abandoned(&self) -> bool {
        self.done.is_closed()
    }

    fn decide(&mut self, state: &S) -> Option<Vec<Entry>> {
        let (records, decided) = match (self.decide)(state) {
            Ok((records, result)) => (Some(records), Ok(result)),
            Err(refusal) => (None, Err(refusal)),
        };
        self.decided = Some(decided);
        records
    }

    fn finish(self: Box<Self>, outcome: Result<(), JournalError>) {
        let outcome = match outcome {
            Ok(()) => self.decided.unwrap_or_else(|| Err(JournalError::Stopped.into())),
            Err(error) => Err(error.into()),
        };
        // A client that has gone needs no answer.
        let _ = self.done.send(outcome);
    }
}

/// The newest state that was replayed, and how far the topic was read.
pub(crate) struct Published<S> {
    pub(crate) state: Arc<S>,
    /// `None` until the topic has been read to its end.
    pub(crate) position: Option<Position>,
}

/// The state includes all records of the partition before `offset`.
#[derive(Clone)]
pub(crate) struct Position {
    pub(crate) cluster: Cluster,
    pub(crate) partition: TopicPartition,
    pub(crate) offset: i64,
}

/// Reads the state, and asks the keeper to change it. Cheap to clone.
pub struct Journal<S> {
    published: watch::Receiver<Published<S>>,
    commands: mpsc::Sender<Command<S>>,
}

impl<S> Clone for Journal<S> {
    fn clone(&self) -> Self {
        Self { published: self.published.clone(), commands: self.commands.clone() }
    }
}

impl<S> fmt::Debug for Journal<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Journal").finish_non_exhaustive()
    }
}

impl<S: Replayed> Journal<S> {
    /// A journal with the state before the first record, and its keeper, which has to run. Nothing is read before the
    /// first request.
    #[must_use]
    pub fn new(topic: TopicOptions, transactional_id: String, initial: S, connect: Connect) -> (Self, Keeper<S>) {
        let (commands, waiting) = mpsc::channel(MAX_WAITING);
        let published = watch::Sender::new(Published { state: Arc::new(initial.clone()), position: None });
        let journal = Self { published: published.subscribe(), commands };
        (journal, Keeper::new(topic, transactional_id, initial, connect, published, waiting))
    }

    /// The newest state that was replayed.
    #[must_use]
    pub fn state(&self) -> Arc<S> {
        Arc::clone(&self.published.borrow().state)
    }

    /// Whether the topic was read to its end once.
    #[must_use]
    pub fn is_read(&self) -> bool {
        self.published.borrow().position.is_some()
    }

    /// Waits until the state differs from the one that this call or the last one returned. `None`: the keeper has
    /// ended.
    pub async fn changed(&mut self) -> Option<Arc<S>> {
        self.published.changed().await.ok()?;
        Some(Arc::clone(&self.published.borrow_and_update().state))
    }

    /// Waits until the state has all that other servers wrote before the call.
    ///
    /// # Errors
    /// When the topic cannot be read.
    pub async fn refresh(&self) -> Result<(), JournalError> {
        let (done, refreshed) = oneshot::channel();
        self.command(Command::Refresh(done)).await?;
        refreshed.await.map_err(|_| JournalError::Stopped)?
    }

    pub(crate) fn position(&self) -> Option<Position> {
        self.published.borrow().position.clone()
    }

    /// Decides a change on the newest state, writes its records, and returns when they are replayed.
    ///
    /// # Errors
    /// The refusal of `decide`, or why the records cannot be written.
    pub async fn change<T, E>(&self, decide: impl FnMut(&S) -> Decided<T, E> + Send + 'static) -> Result<T, E>
    where
        T: Send + 'static,
        E: From<JournalError> + Send + 'static,
    {
        let (done, outcome) = oneshot::channel();
        self.command(Command::Change(Box::new(Pending { decide, decided: None, done }))).await?;
        outcome.await.unwrap_or_else(|_| Err(JournalError::Stopped.into()))
    }

    async fn command(&self, command: Command<S>) -> Result<(), JournalError> {
        self.commands.send(command).await.map_err(|_| JournalError::Stopped)
    }
}
