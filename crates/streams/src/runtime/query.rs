//! Interactive queries: reads of the stores of this instance, from async code.
//!
//! A thread answers between two records, so a query sees the store as it is after a whole record.

use std::sync::Arc;
use std::time::Duration;

use ottla_env::time;
use tokio::sync::oneshot;

use super::state::State;
use super::streams::KafkaStreams;
use super::thread::Query;
use crate::{BoxError, CloseTimes, StateStore, TaskId};

/// Why a store cannot be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum QueryError {
    /// The instance does not run.
    #[error("the application is {0}: its stores cannot be read")]
    NotRunning(State),
    /// The topology has no such store.
    #[error("the topology has no state store {0}")]
    UnknownStore(String),
    /// More queries wait than a thread accepts.
    #[error("too many queries are waiting for state store {0}")]
    Busy(String),
    /// The store has other types, or cannot be read.
    #[error("state store {store}: {cause}")]
    Store {
        /// Store.
        store: String,
        /// Cause.
        cause: BoxError,
    },
}

/// Which tasks answer a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Freshness {
    /// Active tasks that run.
    #[default]
    Active,
    /// Also standby tasks, and active ones that restore their stores. Their stores may be old.
    AllowStale,
}

type Answers<T> = Vec<Result<(TaskId, T), BoxError>>;

impl KafkaStreams {
    /// The time since the coordinator last confirmed that this instance owns its running tasks.
    #[doc(hidden)]
    #[must_use]
    pub fn unconfirmed_for(&self) -> Duration {
        let threads = self.supervised.application.threads.lock();
        let times = threads.values().filter_map(|thread| Some(thread.owner.as_ref()?.upgrade()?.confirmed_ms()));
        Duration::from_millis(times.min().map_or(0, |time_ms| time::wall_clock_ms().abs_diff(time_ms)))
    }

    /// Whether compaction may have removed tombstones before a running task had restored them.
    #[doc(hidden)]
    #[must_use]
    pub fn may_have_deleted_rows(&self) -> bool {
        self.supervised.application.threads.lock().values().any(|thread| thread.may_have_deleted_rows)
    }

    /// Reads a store. Each task of this instance that has it answers for its partition: the result is empty while other
    /// instances have them all.
    ///
    /// ```no_run
    /// # async fn f(streams: ottla_streams::runtime::KafkaStreams) -> Result<(), Box<dyn std::error::Error>> {
    /// use ottla_streams::runtime::Freshness;
    ///
    /// let word = "kafka".to_owned();
    /// let counts = streams
    ///     .query("counts", Freshness::Active, move |store| store.key_value::<String, i64>()?.get(&word))
    ///     .await?;
    /// let count = counts.into_iter().find_map(|(_, count)| count);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// When the instance does not run, there is no such store, or `read` fails.
    pub async fn query<T: Send + 'static>(
        &self,
        store: &str,
        freshness: Freshness,
        read: impl Fn(&StateStore) -> Result<T, BoxError> + Send + Sync + 'static,
    ) -> Result<Vec<(TaskId, T)>, QueryError> {
        self.query_with_close_time(store, freshness, move |store, _| read(store)).await
    }

    /// As [`Self::query`]. If the store's windows are emitted when they close, `read` also learns which of them
    /// have been emitted.
    #[doc(hidden)]
    pub async fn query_with_close_time<T: Send + 'static>(
        &self,
        store: &str,
        freshness: Freshness,
        read: impl Fn(&StateStore, CloseTimes) -> Result<T, BoxError> + Send + Sync + 'static,
    ) -> Result<Vec<(TaskId, T)>, QueryError> {
        let (application, state) = (&self.supervised.application, self.state());
        if !matches!(state, State::Running | State::Rebalancing) {
            return Err(QueryError::NotRunning(state));
        }
        let failed = |cause| QueryError::Store { store: store.to_owned(), cause };
        if let Ok(global) = application.globals.store(store) {
            let task = TaskId { subtopology: -1, partition: -1 };
            return Ok(vec![(task, read(&global, CloseTimes::default()).map_err(failed)?)]);
        }
        if application.topology.store(store).is_none() {
            return Err(QueryError::UnknownStore(store.to_owned()));
        }
        let threads: Vec<_> = self.supervised.queries.lock().values().cloned().collect();
        let (read, mut waiting) = (Arc::new(read), Vec::new());
        for thread in threads {
            let (answer, answered) = oneshot::channel();
            let query = query_of(store.to_owned(), freshness, Arc::clone(&read), answer);
            match thread.try_send(query) {
                Ok(()) => waiting.push(answered),
                Err(tokio::sync::mpsc::error::TrySendError::Full(_)) => return Err(QueryError::Busy(store.to_owned())),
                // The thread has ended, and its tasks move.
                Err(tokio::sync::mpsc::error::TrySendError::Closed(_)) => {}
            }
        }
        let mut found = Vec::new();
        for answered in waiting {
            for answer in answered.await.unwrap_or_default() {
                found.push(answer.map_err(failed)?);
            }
        }
        Ok(found)
    }
}

fn query_of<T: Send + 'static>(
    store: String,
    freshness: Freshness,
    read: Arc<impl Fn(&StateStore, CloseTimes) -> Result<T, BoxError> + Send + Sync + 'static>,
    answer: oneshot::Sender<Answers<T>>,
) -> Query {
    Box::new(move |tasks| {
        let stores = tasks.stores(&store, freshness == Freshness::AllowStale);
        let answers = stores.map(|(task, store)| Ok((task.id(), read(store, task.close_times(store))?))).collect();
        // Nobody waits for an answer whose query was dropped.
        let _ = answer.send(answers);
    })
}
