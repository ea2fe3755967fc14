//! [`Health`]: tells the worker that a task is retrying or waiting without progress.

use std::sync::Arc;

use parking_lot::Mutex;

/// What keeps a task from making progress. Every task that retries without a limit reports it. Clones share the state.
#[derive(Debug, Clone, Default)]
pub struct Health(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    outages: u64,
    cause: Option<String>,
    /// Counts progress, and the ends of waits.
    steps: u64,
    awaited: Option<String>,
}

/// Ends a wait when it is dropped.
#[derive(Debug)]
struct Wait(Health);

impl Drop for Wait {
    fn drop(&mut self) {
        self.0.end_wait();
    }
}

impl Health {
    /// Begins an outage, or updates its cause.
    pub fn blocked(&self, cause: impl ToString) {
        let mut state = self.0.lock();
        state.outages += u64::from(state.cause.is_none());
        state.cause = Some(cause.to_string());
    }

    /// Ends the outage: the task has made progress, or has confirmed that there is nothing to do.
    pub fn working(&self) {
        let mut state = self.0.lock();
        state.cause = None;
        state.steps += 1;
    }

    /// Begins work without a timeout, such as a query. It may only be slow, so the worker reports it later than an
    /// outage. [`Self::working`] restarts that time.
    pub fn begin_wait(&self, cause: impl ToString) {
        self.0.lock().awaited = Some(cause.to_string());
    }

    /// Restarts the time of the wait, without ending an outage.
    pub fn extend_wait(&self) {
        self.0.lock().steps += 1;
    }

    /// Ends the wait.
    pub fn end_wait(&self) {
        let mut state = self.0.lock();
        state.awaited = None;
        state.steps += 1;
    }

    /// Begins a wait that ends when the result is dropped.
    #[must_use]
    pub fn wait(&self, cause: &str) -> impl Send + use<> {
        self.begin_wait(cause);
        Wait(self.clone())
    }

    /// A number that changes with each progress, and the cause of the current wait.
    #[must_use]
    pub fn awaited(&self) -> Option<(u64, String)> {
        let state = self.0.lock();
        Some((state.steps, state.awaited.clone()?))
    }

    /// The sequence number and the latest cause of the current outage.
    #[must_use]
    pub fn outage(&self) -> Option<(u64, String)> {
        let state = self.0.lock();
        Some((state.outages, state.cause.clone()?))
    }
}
