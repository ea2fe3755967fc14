//! [`Health`]: tells the worker that a task is retrying without progress.

use std::sync::Arc;

use parking_lot::Mutex;

/// What keeps a task from making progress. Every task that retries without a limit reports it. Clones share the state.
#[doc(hidden)]
#[derive(Debug, Clone, Default)]
pub struct Health(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    outages: u64,
    cause: Option<String>,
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
        self.0.lock().cause = None;
    }

    /// The sequence number and the latest cause of the current outage.
    #[must_use]
    pub fn outage(&self) -> Option<(u64, String)> {
        let state = self.0.lock();
        Some((state.outages, state.cause.clone()?))
    }
}
